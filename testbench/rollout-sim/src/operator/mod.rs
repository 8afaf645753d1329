//! An operator, who types a command until it succeeds.

mod advice;

use std::cell::RefCell;
use std::time::Duration;

use diagnostics::{Acceptance, Code, ExitStatus, Failure};
use metadata_core::id::NodeId;
use rollout::{MigrationOutcome, RollbackCompletion, Rollout, RolloutOptions, RolloutPorts, StageName};
use tokio::time::{Instant, sleep, sleep_until};

pub(crate) use self::advice::FollowedAdvice;
use self::advice::ReadAdvice;
use crate::ports::SimPorts;
use crate::rules::{RolloutRule, SuccessClaim};
use crate::world::SimWorld;

/// Advice that has not led to an end after this many commands is a circle.
const COMMANDS_MAX: usize = 25;
/// How long the operator waits before the next attempt, if a failure advises waiting for a permit to expire.
const WAITING_TIME: Duration = Duration::from_secs(120);
/// How often a command is repeated after its steps for the operator.
const ROUNDS_MAX: usize = 60;
const WITHIN: Duration = Duration::from_secs(150);
const SILENCE_MAX: Duration = Duration::from_secs(150);
/// A survey takes this long if its slowest call hangs, so what it reports may be this old.
const SURVEY_TIME_MAX: Duration = Duration::from_secs(605);
const TYPING_TIME: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TypedCommand {
    Migrate(StageName),
    /// `migrate --brokers 1,2`.
    MigrateHalfWay,
    Trial,
    Rollback,
    RollbackDespiteBrokers,
    Status,
    CancelRollback,
    ReplaceLog {
        id: i32,
        cancels_rollback: bool,
    },
    Retire(i32),
    StartControllers,
}

impl TypedCommand {
    pub(crate) const TO_THE_END: Self = Self::Migrate(StageName::Finish);
}

pub(crate) struct SimOperator<'a> {
    pub(crate) world: &'a RefCell<SimWorld>,
    pub(crate) name: &'static str,
    /// How long each question stays on the screen; `None` for `--yes`.
    pub(crate) hesitation: Option<Duration>,
}

impl SimOperator<'_> {
    /// Types `goal`, and whatever its failures advise, until it is reached, or the way back is closed and the end is.
    pub(crate) async fn pursue(&self, mut goal: TypedCommand) {
        let mut command = goal;
        let mut attempts = 0;
        while attempts < COMMANDS_MAX {
            // No advice can lead to an end while a colleague keeps going the other way.
            if !self.world.borrow().has_busy_colleague {
                attempts += 1;
            }
            let result = self.type_command(command).await;
            _ = self.type_command(TypedCommand::Status).await;
            if result.as_ref().is_err_and(|failure| ReadAdvice::of(failure).asks_for_patience()) {
                sleep(WAITING_TIME).await;
            }
            command = match result {
                Ok(true) if command == goal => return,
                Ok(true) if (command, goal) == (TypedCommand::RollbackDespiteBrokers, TypedCommand::Rollback) => return,
                Ok(_) => goal,
                Err(failure) => match self.read_advice(&failure) {
                    Some((FollowedAdvice::NoWayBack, forward)) => {
                        goal = forward;
                        goal
                    }
                    Some((_, advised)) => advised,
                    None => goal,
                },
            };
            sleep(TYPING_TIME).await;
        }
        self.world
            .borrow_mut()
            .violate(RolloutRule::EndIsReached, format!("{goal:?} has not succeeded after {COMMANDS_MAX} commands"));
    }

    fn read_advice(&self, failure: &Failure) -> Option<(FollowedAdvice, TypedCommand)> {
        let world = &mut *self.world.borrow_mut();
        if failure.remedies().is_empty() {
            world.violate(RolloutRule::EndIsReached, format!("this failure has no next step: {failure}"));
        }
        let advice = ReadAdvice::of(failure);
        advice.repair(world);
        let is_bold = world.random.bool();
        advice.find_command(world, is_bold).inspect(|(advice, _)| world.cover(advice, ""))
    }

    /// Returns whether the command has done all that it was typed for. It has not if it was killed, or has stopped
    /// after the first broker.
    pub(crate) async fn type_command(&self, command: TypedCommand) -> Result<bool, Failure> {
        for _ in 0..ROUNDS_MAX {
            match self.type_once(command).await {
                Err(failure) if failure.exit() == ExitStatus::AwaitsOperator => {}
                result => return result,
            }
        }
        // The playbook gives up too. The next attempt may follow other advice.
        Ok(false)
    }

    /// Takes the steps that the command leaves to the operator, too.
    async fn type_once(&self, command: TypedCommand) -> Result<bool, Failure> {
        let name = format!("{} {}", self.name, self.world.borrow().calls);
        let ports = SimPorts::new(self.world, name.clone(), self.hesitation.unwrap_or_default());
        let note = |what: String| {
            if command != TypedCommand::Status {
                self.world.borrow_mut().note(format_args!("{name} {what}"));
            }
        };
        note(format!("$ {command:?}"));
        let watch_silence = async {
            while ports.last_line.get().elapsed() < SILENCE_MAX {
                sleep_until(ports.last_line.get() + SILENCE_MAX).await;
            }
            self.world
                .borrow_mut()
                .violate(RolloutRule::NoSilence, format!("{command:?} has printed nothing for {SILENCE_MAX:?}"));
        };
        let result = tokio::select! {
            biased;
            () = ports.wait_until_killed() => Ok(false),
            () = watch_silence => Ok(false),
            result = Box::pin(self.run(command, &ports)) => result,
        };
        match &result {
            Ok(_) => note("ends".to_owned()),
            Err(failure) => note(format!("fails: {failure:#}")),
        }
        if command != TypedCommand::Status {
            self.world.borrow_mut().failures.extend(result.as_ref().err().map(Failure::exit));
        }
        let has_steps = result.as_ref().is_err_and(|failure| failure.exit() == ExitStatus::AwaitsOperator);
        // Now and then the steps have waited for a review, and the command is run again first.
        if has_steps && self.world.borrow_mut().random.u8(..4) > 0 {
            ports.take_operator_steps().await.inspect_err(|failure| note(format!("a step fails: {failure:#}")))?;
        }
        result
    }

    async fn run(&self, command: TypedCommand, ports: &SimPorts<'_>) -> Result<bool, Failure> {
        let mut options =
            RolloutOptions { is_confirmed: self.hesitation.is_none(), within: WITHIN, ..RolloutOptions::default() };
        match command {
            TypedCommand::MigrateHalfWay => {
                options.restarts.among = self
                    .world
                    .borrow()
                    .brokers
                    .iter()
                    .take(2)
                    .filter(|(_, broker)| broker.has_replicas)
                    .map(|(id, _)| NodeId(*id))
                    .collect()
            }
            TypedCommand::RollbackDespiteBrokers => {
                options.restarts.accepted = [Code::BrokerLeftBehind, Code::ReplicaOutOfSync]
                    .map(|code| Acceptance::new(code, '*'))
                    .into_iter()
                    .collect();
                self.world.borrow_mut().accepts_pauses = true;
            }
            TypedCommand::Trial => options.trial_seconds = Some(1),
            TypedCommand::CancelRollback => options.cancels_rollback = true,
            TypedCommand::ReplaceLog { id, cancels_rollback } => {
                options.lost_logs = vec![NodeId(id)];
                options.cancels_rollback = cancels_rollback;
            }
            _ => {}
        }
        let route = self.world.borrow().route.clone();
        let began = Instant::now();
        let rollout = Rollout::new(
            route,
            options,
            RolloutPorts { brokers: ports, controllers: ports, leader: ports, cluster: ports, console: ports },
        );
        let until = match command {
            TypedCommand::Retire(id) => return rollout.retire_broker(NodeId(id)).await.map(|()| true),
            TypedCommand::Status => {
                rollout.survey().await.require_controller()?;
                self.check_claim(SuccessClaim::HasController, began);
                return Ok(true);
            }
            TypedCommand::Rollback | TypedCommand::RollbackDespiteBrokers => {
                let outcome = rollout.roll_back().await?;
                self.check_claim(SuccessClaim::HasController, began);
                if outcome == RollbackCompletion::Complete {
                    self.check_claim(SuccessClaim::IsRolledBack, began);
                }
                return Ok(true);
            }
            TypedCommand::StartControllers => StageName::Controllers,
            TypedCommand::Migrate(until) => until,
            _ => StageName::Finish,
        };

        let survey = rollout.migrate(until).await?;
        self.check_claim(SuccessClaim::HasController, began);
        if survey.summarize() == MigrationOutcome::Complete {
            self.check_claim(SuccessClaim::IsMigrated, began);
        }
        let is_at_goal = survey.stage().is_none_or(|stage| stage > until);
        Ok(is_at_goal || !matches!(command, TypedCommand::Migrate(_)))
    }

    /// Checks that a success was true at some time while the command that has reported it was looking.
    fn check_claim(&self, claim: SuccessClaim, began: Instant) {
        let world = &mut *self.world.borrow_mut();
        *world.coverage.entry(format!("{claim:?}")).or_default() += 1;
        if world.last_true.get(&claim).is_none_or(|at| *at < began || at.elapsed() > SURVEY_TIME_MAX) {
            world.violate(RolloutRule::SuccessIsTrue, format!("{claim:?} was reported, and is not true"));
        }
    }
}
