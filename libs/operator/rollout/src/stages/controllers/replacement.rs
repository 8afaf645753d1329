//! Replaces the program and the files of controllers, and puts the old ones back after any failure.
//!
//! Each machine keeps a copy of what it had until all have passed. So the next run can go on with an update that was interrupted,
//! and can still undo it.

use std::collections::BTreeSet;
use std::time::Duration;

use control_protocol::{ProgramBuild, StatusReport};
use diagnostics::Failure;
use metadata_core::id::NodeId;
use metadata_core::message_code::MessageCode;
use tokio::time::{Instant, sleep};

use crate::pending::{awaits_operator, change_together, combine_changes};
use crate::port::timed::{QUERY, WORK};
use crate::port::{DataDirState, OutdatedFiles};
use crate::survey::SurveyedMachine;
use crate::waits::POLL_INTERVAL;
use crate::wording::name_brokers;
use crate::{ControllerSurvey, Rollout};

/// How long the brokers have to show that they work with a leader that may just have been elected.
const BROKERS_SERVED_WITHIN: Duration = Duration::from_secs(45);

/// A machine, and its files that differ.
pub(super) type ChangedMachine<'a> = (&'a SurveyedMachine, &'a OutdatedFiles);

/// Which controllers get new files, and in which order.
pub(super) struct Replacement<'a> {
    /// The controllers as they were before this run changed any.
    pub(super) before: &'a ControllerSurvey,
    /// Those that are not part of the majority.
    pub(super) at_once: Vec<ChangedMachine<'a>>,
    /// The others, with the leader last.
    pub(super) in_turn: Vec<ChangedMachine<'a>>,
    /// Whether brokers may depend on the controllers.
    pub(super) has_migration: bool,
}

impl Replacement<'_> {
    /// Whether a machine has something to go back to. Before the takeover, other settings are simply tried.
    fn keeps_files_of(&self, machine: &SurveyedMachine) -> bool {
        machine.data_dir() == Some(DataDirState::Ours) && (self.has_migration || machine.has_older_build())
    }
}

/// The brokers that are not fenced, and whether each has shown that it works with this leader.
fn list_unfenced_brokers(leader: &StatusReport) -> Vec<(NodeId, bool)> {
    let is_served =
        |id: NodeId| leader.served.iter().flatten().any(|served| served.id == id.0 && served.lacks.is_empty());
    let works = |id| leader.modes.get(id).is_some_and(|mode| mode.is_migrated()) || is_served(id);
    leader.modes.list(|mode| !mode.is_fenced()).into_iter().map(|id| (id, works(id))).collect()
}

impl Rollout<'_> {
    /// Installs the new files, starts the controllers, and has each one that was replaced show that the brokers work with it.
    ///
    /// # Errors
    /// Any of that fails. The machines then have their old program and files again, or the failure says which don't.
    pub(super) async fn replace_controllers(&self, replacement: &Replacement<'_>) -> Result<(), Failure> {
        let mut touched = replacement.before.select(|state| state.has_kept_files);
        let mut working = BTreeSet::new();
        match self.replace_and_test(replacement, &mut touched, &mut working).await {
            Ok(()) => change_together(touched.iter().map(|machine| self.discard_kept_files(machine))).await,
            Err(failure) if touched.is_empty() || awaits_operator(&failure) => Err(failure),
            Err(failure) => Err(self.undo_replacement(&failure, &touched, &working).await),
        }
    }

    /// Adds each machine to `touched` once it has kept its files, and moves it to the end while it is worked on. `working` gets the
    /// brokers that must work with each new controller.
    async fn replace_and_test<'a>(
        &self,
        replacement: &Replacement<'a>,
        touched: &mut Vec<&'a SurveyedMachine>,
        working: &mut BTreeSet<NodeId>,
    ) -> Result<(), Failure> {
        let Replacement { at_once, in_turn, .. } = replacement;
        let touch = |touched: &mut Vec<&'a SurveyedMachine>, machine: &'a SurveyedMachine| {
            touched.retain(|other| other.id != machine.id);
            touched.push(machine);
        };

        for (machine, _) in at_once.iter().filter(|(machine, _)| replacement.keeps_files_of(machine)) {
            self.keep_files(machine).await?;
            touch(touched, machine);
        }
        change_together(at_once.iter().map(|(machine, files)| self.install_controller(machine, files))).await?;
        self.start_controllers().await?;
        if touched.is_empty() && in_turn.is_empty() {
            return Ok(());
        }

        *working = self.list_working_brokers(None).await?;
        let mut untested = touched.clone();
        untested.retain(|machine| in_turn.iter().all(|(other, _)| other.id != machine.id));
        for machine in untested {
            touch(touched, machine);
            self.audition(machine, working).await?;
        }

        for (machine, files) in in_turn {
            // Another controller may have gone down meanwhile, and the majority then needs this one.
            self.start_controllers().await?;
            match self.keep_files(machine).await {
                // The operator can take both steps in one round.
                Err(failure) if awaits_operator(&failure) => {
                    return self.stop_controller(machine).await.and(Err(failure));
                }
                kept => kept?,
            }
            touch(touched, machine);
            self.install_controller(machine, files).await?;
            self.start_controllers().await?;
            self.audition(machine, working).await?;
        }
        Ok(())
    }

    async fn audition(
        &self,
        SurveyedMachine { id, host, .. }: &SurveyedMachine,
        brokers: &BTreeSet<NodeId>,
    ) -> Result<(), Failure> {
        self.controllers
            .call(format!("the test of the controller on {host}"), WORK, |port| port.audition(*id, brokers))
            .await?;
        if !brokers.is_empty() {
            let brokers = name_brokers(&Vec::from_iter(brokers.iter().copied()));
            self.console.print_event(&format!("controller {id} has served {brokers} with its new files"));
        }
        Ok(())
    }

    /// The brokers that work with the leader, once `expected` do, or else all that are not fenced. It stops waiting for that after
    /// a while, because new files may be the cure for a broker that does not.
    ///
    /// # Errors
    /// No leader was seen in that time, so it is not known which brokers to test with.
    async fn list_working_brokers(&self, expected: Option<&BTreeSet<NodeId>>) -> Result<BTreeSet<NodeId>, Failure> {
        let deadline = Instant::now() + BROKERS_SERVED_WITHIN;
        let mut last_seen = Err(Failure::failed("no controller leads").next("run the same command again"));
        loop {
            let controllers = self.survey_controllers().await;
            match controllers.leader() {
                Some(leader) if leader.sealed || !controllers.is_in_charge() => return Ok(BTreeSet::new()),
                Some(leader) => {
                    let unfenced = list_unfenced_brokers(leader);
                    let working = BTreeSet::from_iter(unfenced.iter().filter(|(_, works)| *works).map(|(id, _)| *id));
                    let is_complete = match expected {
                        Some(expected) => working.is_superset(expected),
                        None => working.len() == unfenced.len(),
                    };
                    if is_complete {
                        return Ok(working);
                    }
                    last_seen = Ok(working);
                }
                None => {}
            }
            if Instant::now() > deadline {
                return last_seen;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Puts the old program and files back. Returns the failure of the whole run.
    async fn undo_replacement(
        &self,
        cause: &Failure,
        touched: &[&SurveyedMachine],
        working: &BTreeSet<NodeId>,
    ) -> Failure {
        self.console.print_event(&format!("{}, so the controllers get their old program and files back", cause.what()));
        let explain = |what: &str| Failure::blocked(what).why(cause.what()).whys(cause.reasons().iter().cloned());
        let advice = format!(
            "undo any change in zk2kraft.toml or in secrets/; if there was none, go on with the program that you used before, and \
             report this fault of the build {}",
            ProgramBuild::own()
        );

        match self.restore_in_turn(touched).await {
            Ok(()) => {}
            Err(failure) if awaits_operator(&failure) => {
                return explain("the controllers' new files don't work")
                    .next("take the steps above, which put the old ones back; after each machine, wait until `zk2kraft status` shows its controller")
                    .next(advice)
                    .with_code(MessageCode::UpdateFailed);
            }
            Err(failure) => {
                return explain("the update of the controllers has failed, and could not be undone")
                    .why(format!("while the old files were put back, {failure}"))
                    .next("fix that, then run the same command again: it tests the new files once more, and can still put the old ones back")
                    .with_code(MessageCode::UpdateFailed);
            }
        }

        let failure = explain("the update of the controllers has failed, so their old program and files were put back")
            .with_code(MessageCode::UpdateUndone);
        let working_again = self.list_working_brokers(Some(working)).await.unwrap_or_default();
        let silent = Vec::from_iter(working.difference(&working_again).copied());
        if silent.is_empty() {
            return failure
                .next("if a machine or a broker has failed meanwhile, fix that, then run the same command again")
                .next(advice);
        }
        failure
            .why(format!("with the old ones too, the active controller has no contact with {}", name_brokers(&silent)))
            .next("so the update may not be the cause: see `zk2kraft status`, and the log of such a broker")
    }

    /// Those that are not part of the majority come first, and then the one that was worked on last. A part of the majority is
    /// stopped only when the quorum is complete.
    async fn restore_in_turn(&self, touched: &[&SurveyedMachine]) -> Result<(), Failure> {
        let majority = self.find_majority().await.unwrap_or_default();
        let mut machines = Vec::from_iter(touched.iter().rev());
        machines.sort_by_key(|machine| majority.contains(&machine.id));

        let mut restored = Ok(());
        for SurveyedMachine { id, host, .. } in machines {
            if restored.is_ok() && majority.contains(id) {
                self.start_controllers().await?;
            }
            let what = format!("the old program and files to be put back on {host}");
            match self.controllers.call(what, WORK, |port| port.restore_kept_files(*id)).await {
                Err(failure) if awaits_operator(&failure) => restored = Err(failure),
                result => result?,
            }
        }
        if restored.is_ok() {
            self.start_controllers().await?;
        }
        let discarded = change_together(touched.iter().map(|machine| self.discard_kept_files(machine))).await;
        combine_changes([restored, discarded])
    }

    async fn keep_files(&self, SurveyedMachine { id, host, .. }: &SurveyedMachine) -> Result<(), Failure> {
        self.controllers
            .call(format!("the copy of the old files on {host}"), 2 * QUERY, |port| port.keep_files(*id))
            .await
    }

    async fn discard_kept_files(&self, SurveyedMachine { id, host, .. }: &SurveyedMachine) -> Result<(), Failure> {
        self.controllers
            .call(format!("the removal of the old files on {host}"), QUERY, |port| port.discard_kept_files(*id))
            .await
    }
}
