//! The checks of a report that both the controllers and the command line make.

use std::collections::BTreeSet;
use std::time::Duration;

use diagnostics::{Acceptance, AcceptedFindings, Code, Failure, OperatorAction};

use super::RollReport;

/// How long a broker's listener must refuse connections before the broker counts as down. A service manager that
/// restarts it by itself has done so by then.
pub const DOWN_AFTER: Duration = Duration::from_secs(10);

/// The refusal while a comparison of end offsets is missing.
pub const RETENTION_UNKNOWN: &str = "it is not known whether a restarted broker still has its messages";

/// Why a broker whose topic ids were never compared must wait.
pub fn never_compared(id: i32) -> String {
    format!(
        "the takeover left broker {id} out, and its topic ids were never compared with the log's, or differ; in KRaft mode \
         it would set aside every replica with another id"
    )
}

impl RollReport {
    /// Checks that no restart has lost messages.
    ///
    /// # Errors
    /// Blocked, with the partitions; or with the brokers of which that is not known.
    pub fn check_nothing_lost(&self) -> Result<(), Failure> {
        if self.lost.is_empty() && self.unmeasured.is_empty() {
            return Ok(());
        }
        if self.lost.is_empty() {
            return Err(Failure::blocked(RETENTION_UNKNOWN)
                .whys(self.unmeasured.iter().map(|id| {
                    format!(
                        "broker {id} has partitions without another in-sync replica, and the active controller has \
                         no end offsets of them from before the restart"
                    )
                }))
                .with_codes(self.unmeasured.iter().map(|id| Acceptance::new(Code::MessagesLost, id)))
                .next("check with kafka-get-offsets that these partitions are not empty, or shorter than before")
                .next_by(OperatorAction::accept_for(Code::MessagesLost, &self.unmeasured), "then go on"));
        }
        Err(Failure::blocked("a restarted broker has lost messages")
            .whys(self.lost.iter().cloned())
            .with_codes(self.lost_at.iter().map(|id| Acceptance::new(Code::MessagesLost, id)))
            .next("restart no other broker before you know why: check its log.dirs, and that its disks are mounted")
            .next("if the old directories still exist, stop the broker, put them back, and start it")
            .next_by(OperatorAction::accept_for(Code::MessagesLost, &self.lost_at), "or accept the loss"))
    }

    /// Checks that the topic ids of these brokers were compared.
    ///
    /// # Errors
    /// Blocked, with the ways out.
    pub fn check_compared(&self, is_meant: impl Fn(i32) -> bool) -> Result<(), Failure> {
        let reasons: Vec<_> = self.uncompared.iter().copied().filter(|id| is_meant(*id)).map(never_compared).collect();
        if reasons.is_empty() {
            return Ok(());
        }
        Err(Failure::blocked("a broker can't be started in KRaft mode yet")
            .whys(reasons)
            .next_by(
                OperatorAction::ShowStatus,
                "let it run with its old file where the controllers reach it, then see which ids differ",
            )
            .next("if it is gone for good, reassign its replicas, and delete the topics that only it had"))
    }

    /// Checks that brokers have not vanished together, which points to a fault of the network or of ZooKeeper. Brokers
    /// with a permit, those in `restarted` and those that were away at the takeover don't count. Up to `at_once` brokers may be
    /// down, as after an interrupted roll.
    ///
    /// # Errors
    /// Blocked, with the brokers.
    pub fn check_none_vanished(&self, restarted: &BTreeSet<i32>, at_once: usize) -> Result<(), Failure> {
        let is_explained =
            |id: &i32| self.permitted.contains_key(id) || restarted.contains(id) || self.uncompared.contains(id);
        let vanished: Vec<i32> = self.away.iter().copied().filter(|id| !is_explained(id)).collect();
        if vanished.len() < 2 || vanished.len() <= at_once && vanished.iter().all(|id| self.down.contains(id)) {
            return Ok(());
        }
        Err(Failure::blocked("several brokers have left /brokers/ids, so none is restarted")
            .why(format!("brokers {} are missing", vanished.iter().map(i32::to_string).collect::<Vec<_>>().join(", ")))
            .next("find out why; start those that are down with their old files")
            .next("run the same command again once they are back"))
    }

    /// Checks that a broker that has left `/brokers/ids` may be started in KRaft mode.
    ///
    /// # Errors
    /// Blocked: its topic ids were never compared, or it may still be running.
    pub fn check_start(&self, id: i32) -> Result<(), Failure> {
        self.check_compared(|other| other == id)?;
        if self.down.contains(&id) {
            return Ok(());
        }
        Err(Failure::blocked(format!("broker {id} has left /brokers/ids, but may still be running"))
            .why(format!("it counts as down once its listener has refused connections for {} s", DOWN_AFTER.as_secs()))
            .next("ask again in a moment; if its machine does not answer at all, start it with its old file"))
    }

    /// Why no broker that serves clients can be restarted into ZooKeeper mode now.
    pub fn list_obstacles_to_return(&self, accepted: &AcceptedFindings) -> Vec<String> {
        let is_accepted = accepted.covers_each(Code::ReplicaOutOfSync, &self.out_of_sync);
        // Whatever goes wrong only in KRaft mode or with the new release may be the very reason for going back.
        let counts = |it: &&String| !is_accepted && !self.start_blockers.contains(it) && !self.worse.contains(it);
        self.controller_obstacles.iter().chain(self.waiting_for.iter().filter(counts)).cloned().collect()
    }
}
