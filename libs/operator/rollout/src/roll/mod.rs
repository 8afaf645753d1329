//! The rolling restart, or *roll*, that all stages share. It repeats four things:
//!
//! 1. `watch` reads the cluster, the machines and the clock into a [`RollSituation`];
//! 2. `phase` derives one [`BrokerPhase`] for each broker;
//! 3. `plan` derives the next step from the phases;
//! 4. this file takes that step. For a restart, `turn` derives the new file, gets a permit, and has the machine switch.
//!
//! Nothing is remembered between two runs, so a roll can be stopped at any point and started again, on any machine.

mod advice;
mod cluster_view;
mod pace;
mod phase;
mod plan;
mod progress;
mod situation;
#[cfg(test)]
mod tests;
mod turn;
mod wait_reason;
mod watch;

use std::cell::Cell;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use control_protocol::roll::{RollDirection, RollQuestion};
use diagnostics::{ExitStatus, Failure};
use futures::future::join;
use metadata_core::id::NodeId;
use tokio::time::{Instant, sleep};

use self::phase::OwnTurn;
pub(crate) use self::phase::{BrokerPhase, SESSION_ENDS_WITHIN};
pub(crate) use self::plan::{RollStep, plan_next_step};
use self::progress::RollProgress;
pub(crate) use self::situation::RollSituation;
pub(crate) use self::wait_reason::WaitReason;
use self::watch::RollWatch;
use crate::Rollout;
use crate::waits::WaitTracker;
use crate::wording::name_brokers_with_verb;

/// The pause between two polls is `PAUSE_FACTOR` times as long as the last poll took, but between `PAUSE_MIN` and
/// `PAUSE_MAX`. It grows because the controller may have to go through many partitions for each poll.
const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_FACTOR: u32 = 10;
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// How long to retry something that should work at once, such as reading a file over a bad connection.
const RETRY_TIMEOUT: Duration = Duration::from_secs(120);

/// What the brokers run after a roll. [`crate::port::SwitchTarget`] describes each.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RollGoal {
    Migration,
    Kraft,
    ZooKeeper,
    Plain,
}

impl RollGoal {
    fn is_backwards(self) -> bool {
        matches!(self, Self::ZooKeeper | Self::Plain)
    }

    /// Completes "is being restarted".
    fn describe(self) -> &'static str {
        match self {
            Self::Migration => "with migration settings",
            Self::Kraft => "into KRaft mode",
            Self::ZooKeeper => "in ZooKeeper mode",
            Self::Plain => "without migration settings",
        }
    }
}

/// Who is the cluster's controller during a roll, and therefore knows whether a broker can be restarted safely.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RollAuthority {
    OurControllers,
    ZooKeeper,
}

/// The outcome of one [`RollStep`].
enum StepOutcome {
    /// The roll is over.
    Done,
    /// Something has changed, so the next step is decided at once.
    Advanced,
    /// The roll must wait until this obstacle is gone.
    HeldUp(Failure),
}

/// One rolling restart.
pub(crate) struct BrokerRoll<'a> {
    rollout: &'a Rollout<'a>,
    goal: RollGoal,
    authority: RollAuthority,
    question: RollQuestion,
    stops_after_first_broker: bool,
    /// The name under which this roll holds its permits.
    holder: String,
    /// Whether this roll may be holding a permit: it has asked for one, and has not returned it.
    has_permit: Cell<bool>,
}

impl<'a> BrokerRoll<'a> {
    pub(crate) fn new(rollout: &'a Rollout<'a>, goal: RollGoal, authority: RollAuthority) -> Self {
        let direction = if goal.is_backwards() { RollDirection::Back } else { RollDirection::Forward };
        // The operator can accept messages that were lost before this run, and the stage takes care of that. A loss
        // during this roll always stops it, so that acceptance is removed here.
        let accepted = rollout.accepted().without(diagnostics::Code::MessagesLost);
        let question = RollQuestion { direction, accepted, ..rollout.options.restarts.clone() };
        Self {
            rollout,
            goal,
            authority,
            question,
            stops_after_first_broker: false,
            holder: rollout.name_permit_holder(direction),
            has_permit: Cell::new(false),
        }
    }

    /// Makes the roll end as soon as one broker is back.
    pub(crate) fn stop_after_first_broker(&mut self) {
        self.stops_after_first_broker = true;
        self.question.at_once = 1;
    }

    /// Restarts one broker after the other, or several of one rack at the same time, until all are back.
    ///
    /// # Errors
    /// A broker was not restarted, or is not back in time; no further one is restarted then. Or the operator has asked
    /// for a stop.
    pub(crate) async fn run(&self) -> Result<(), Failure> {
        let mut watch = RollWatch::new(self);
        let result = tokio::select! {
            biased;
            result = self.restart_all(&mut watch) => result,
            never = self.run_background_tasks() => match never {},
        };
        // If the controllers can't see a restart yet, its permit is all that keeps other operators out. It is then left
        // to expire.
        if watch.situation().are_restarts_visible() {
            self.return_permits().await;
        }
        result
    }

    /// Runs beside the restarts, however long their calls take: renews the permits, and acknowledges Ctrl-C.
    async fn run_background_tasks(&self) -> Infallible {
        let answer_interrupt = async {
            self.rollout.console.wait_for_interrupt().await;
            self.rollout
                .console
                .print_event("stopping as soon as every restarted broker is back; press Ctrl-C again to leave at once");
        };
        join(self.keep_permits(), answer_interrupt).await.0
    }

    async fn restart_all(&self, watch: &mut RollWatch<'_>) -> Result<(), Failure> {
        let mut waits = WaitTracker::begin(Instant::now());
        let within = self.rollout.options.within;
        let mut failing_since = None;
        let mut progress = RollProgress::new(self.rollout.console);
        loop {
            let began = Instant::now();
            let polled = watch.poll_cluster().await;
            let pause = (began.elapsed() * PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX);

            let outcome = match polled {
                Ok(()) => self.take_steps(watch, &mut progress, began, &mut failing_since).await?,
                Err(failure) => StepOutcome::HeldUp(self.tolerate_outage(failure).await?),
            };
            match outcome {
                StepOutcome::Done => return Ok(()),
                StepOutcome::Advanced => {
                    waits = WaitTracker::begin(Instant::now());
                    failing_since = None;
                }
                StepOutcome::HeldUp(obstacle) => {
                    self.rollout.keep_waiting(&mut waits, obstacle, within)?;
                    sleep(pause).await;
                }
            }
        }
    }

    /// Takes the planned steps until the cluster has to be polled again. `began` is when the last poll began, and
    /// `failing_since` is when the preparation of this turn first failed.
    async fn take_steps(
        &self,
        watch: &mut RollWatch<'_>,
        progress: &mut RollProgress<'_>,
        began: Instant,
        failing_since: &mut Option<Instant>,
    ) -> Result<StepOutcome, Failure> {
        if self.authority == RollAuthority::OurControllers {
            let situation = watch.situation();
            situation.cluster.report.direction.require(self.question.direction)?;
            progress.warn_of_new_certificates(&situation.cluster.report);
            // Clients reach a broker as soon as it is registered, long before its replicas are in sync.
            if self.goal == RollGoal::ZooKeeper {
                let mut registered = situation.list_turns(OwnTurn::is_open);
                registered.retain(|id| situation.place_of(*id).is_on_zookeeper());
                self.rollout.attach_after_return(registered).await;
            }
        }

        loop {
            let phases = watch.read_phases();
            match plan_next_step(watch.situation(), &phases)? {
                RollStep::ReadMachines(ids) => watch.read_machines(ids).await,
                RollStep::ReadOrder => watch.read_order().await,
                RollStep::JudgeClients => {
                    self.rollout.judge_restart(&watch.situation().cluster.report, progress.last_return).await?;
                    watch.note_judged_clients();
                }
                RollStep::EndTurn(ids) => {
                    watch.note_turn(&ids, OwnTurn::Back);
                    progress.announce_return(&ids, watch.situation());
                    self.return_permits().await;
                }
                RollStep::LeaveBehind(id, failure) => self.leave_behind(&[id].into(), &failure, watch),
                RollStep::Restart(ids) => return self.restart(&ids, watch, progress, began, failing_since).await,
                RollStep::Wait(reasons) => return Ok(StepOutcome::HeldUp(watch.situation().explain_wait(&reasons))),
                RollStep::Stop => return Err(watch.situation().describe_interruption()),
                RollStep::Done => return Ok(StepOutcome::Done),
            }
        }
    }

    async fn restart(
        &self,
        ids: &BTreeSet<NodeId>,
        watch: &mut RollWatch<'_>,
        progress: &mut RollProgress<'_>,
        began: Instant,
        failing_since: &mut Option<Instant>,
    ) -> Result<StepOutcome, Failure> {
        if self.authority == RollAuthority::OurControllers {
            self.rollout.attach_before_restart().await;
        }
        let failure = match self.prepare_turn(ids, watch).await {
            Ok(Some(turn)) => {
                if watch.situation().list_turns(OwnTurn::is_open).is_empty() {
                    progress.begin_turn();
                }
                if let Err(failure) = self.take_turn(turn, watch).await {
                    let failure = watch.situation().allow_leaving_behind(ids, failure)?;
                    self.leave_behind(ids, &failure, watch);
                }
                return Ok(StepOutcome::Advanced);
            }
            Ok(None) => return Ok(StepOutcome::Advanced),
            Err(failure) => failure,
        };

        // A refusal is waited out like any other obstacle. Other failures are only retried for `RETRY_TIMEOUT`.
        if failure.exit() != ExitStatus::Blocked {
            let first_failure = failing_since.get_or_insert(began);
            if first_failure.elapsed() >= RETRY_TIMEOUT {
                let failure = watch.situation().allow_leaving_behind(ids, failure.clone())?;
                self.leave_behind(ids, &failure, watch);
            }
        }
        Ok(StepOutcome::HeldUp(failure))
    }

    fn leave_behind(&self, ids: &BTreeSet<NodeId>, failure: &Failure, watch: &mut RollWatch<'_>) {
        self.rollout.console.print_event(&format!("WARNING: {} left behind: {failure}", name_brokers_with_verb(ids)));
        watch.note_turn(ids, OwnTurn::Abandoned);
    }

    /// Returns `Ok(failure)` if the roll should wait and poll again, and an error if waiting can't help.
    async fn tolerate_outage(&self, failure: Failure) -> Result<Failure, Failure> {
        if failure.exit() == ExitStatus::Usage || self.rollout.is_interrupted() {
            return Err(failure);
        }
        if self.authority == RollAuthority::OurControllers
            && self.rollout.survey_controllers().await.has_majority(|dir| dir != crate::port::DataDirState::Ours)
        {
            return Err(Failure::blocked("another operator has rolled back or handed over meanwhile")
                .next("look at `zk2kraft status`, then run the same command again"));
        }
        Ok(failure)
    }
}
