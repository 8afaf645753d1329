//! Decides the next step of a takeover, by this table:
//!
//! | the migration | a broker has not shown everything | then |
//! | --- | --- | --- |
//! | can't go on by itself | | give the role back, or withdraw the order if nothing was taken yet |
//! | waits, for less than a minute | | wait |
//! | waits for longer | | as if it can't go on |
//! | copies, for less than an hour | | wait, because a large cluster takes its time |
//! | copies for longer | | as if it can't go on |
//! | dual-writes | none | the takeover is proved: the order is done, or the trial begins |
//! | has dual-written since the last claim for less than the limit | some | wait |
//! | has for longer, or five times as long over several claims | some | give the role back, for these reasons |
//! | dual-writes, proved on trial for less than the trial's time | | wait |
//! | dual-writes, proved on trial for longer | | give the role back: the trial is over |

use std::time::Duration;

use control_protocol::TakeoverRequest;
use migration::{DriverDecision, DriverState, MigrationStatus};

/// How long the migration may wait after the order. A problem that has not cleared by then needs an operator.
const WAITING_MAX: Duration = Duration::from_secs(60);

/// How long the copy may take, even for the largest cluster.
const COPYING_MAX: Duration = Duration::from_secs(3600);

/// If ZooKeeper becomes unreachable during the proof, it is claimed again, and the brokers get the full time for a new
/// proof. All attempts together may take at most this many times as long.
const CLAIMS_MAX: u32 = 5;

/// What the migration is doing during a takeover.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TakeoverActivity {
    /// Waits for a transient problem to clear.
    Waiting,
    /// Rehearses the copy, claims, copies, or sends the metadata to the brokers.
    Copying,
    /// Writes every change to the log and to ZooKeeper.
    DualWriting,
    /// Can't go on by itself.
    Stuck,
}

impl TakeoverActivity {
    pub(crate) fn of(status: &MigrationStatus) -> Self {
        match status.state {
            DriverState::WaitForBrokers if status.reason.is_none() => Self::Copying,
            DriverState::BecomeController
            | DriverState::ZkMigration
            | DriverState::SyncKRaftToZk
            | DriverState::KRaftControllerToBrokerComm => Self::Copying,
            DriverState::DualWrite => Self::DualWriting,
            DriverState::Blocked | DriverState::ZkGoverned => Self::Stuck,
            _ => Self::Waiting,
        }
    }
}

/// Whether a new leader has only been waiting for its first survey of ZooKeeper, or for the order after that survey. If
/// we already hold the controller role, such a leader does not roll back: its timeout starts over once ZooKeeper
/// answers. That is because only this leader can find out which brokers were restarted while they had no controller.
pub(crate) fn has_waited_for_zookeeper(status: &MigrationStatus) -> bool {
    status.state == DriverState::WaitForControllerQuorum
        && matches!(status.decision, None | Some(DriverDecision::ResumeCopy))
}

/// How long a leader has spent on each activity. A failed attempt does not reset the time, so that retries come to an end.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct TimeSpent {
    /// The time spent waiting since dual-write last ran.
    pub(crate) waiting: Duration,
    /// The time spent copying since dual-write last ran.
    pub(crate) copying: Duration,
    /// The time spent in dual-write since the last claim.
    pub(crate) writing: Duration,
    /// The time spent in dual-write over all claims.
    pub(crate) total_writing: Duration,
}

impl TimeSpent {
    /// Adds the time since the last check.
    pub(crate) fn add_time(&mut self, activity: TakeoverActivity, time: Duration) {
        match activity {
            TakeoverActivity::Waiting => {
                self.waiting += time;
                self.writing = Duration::ZERO;
            }
            TakeoverActivity::Copying => {
                self.copying += time;
                self.writing = Duration::ZERO;
            }
            TakeoverActivity::DualWriting => {
                self.writing += time;
                self.total_writing += time;
                self.waiting = Duration::ZERO;
                self.copying = Duration::ZERO;
            }
            TakeoverActivity::Stuck => self.writing = Duration::ZERO,
        }
    }
}

/// The present state of a takeover.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TakeoverState {
    pub(crate) activity: TakeoverActivity,
    pub(crate) spent: TimeSpent,
    /// What brokers have not shown yet, as sentences. Whatever is unknown counts as not shown.
    pub(crate) lacks: Vec<String>,
    /// How long ago the takeover was proved; `None` if it has not been.
    pub(crate) proved: Option<Duration>,
}

/// The next step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum TakeoverStep {
    /// Check again a little later.
    Wait,
    /// Every broker has shown that it works with this controller.
    Proved,
    /// The migration does not get as far as dual-write.
    GiveUp,
    /// Give the controller role back to the brokers. The list has the evidence that they have failed to give; if it is
    /// empty, a trial is over.
    RollBack(Vec<String>),
}

/// Decides the next step by the table above.
pub(crate) fn decide_next_step(order: &TakeoverRequest, state: TakeoverState) -> TakeoverStep {
    let TakeoverState { activity, spent, lacks, proved } = state;
    match activity {
        TakeoverActivity::Stuck => return TakeoverStep::GiveUp,
        TakeoverActivity::Waiting if spent.waiting >= WAITING_MAX => return TakeoverStep::GiveUp,
        TakeoverActivity::Copying if spent.copying >= COPYING_MAX => return TakeoverStep::GiveUp,
        TakeoverActivity::Waiting | TakeoverActivity::Copying => return TakeoverStep::Wait,
        TakeoverActivity::DualWriting => {}
    }

    if let Some(time_since_proof) = proved {
        let is_trial_over = order.trial().is_some_and(|trial| time_since_proof >= trial);
        return if is_trial_over { TakeoverStep::RollBack(lacks) } else { TakeoverStep::Wait };
    }
    if lacks.is_empty() {
        return TakeoverStep::Proved;
    }

    let is_proof_overdue = spent.writing >= order.within() || spent.total_writing >= order.within() * CLAIMS_MAX;
    if is_proof_overdue { TakeoverStep::RollBack(lacks) } else { TakeoverStep::Wait }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lacks() -> Vec<String> {
        vec!["broker 2 has not".to_owned()]
    }

    #[test]
    fn each_row_of_the_table_before_both_sides_are_written() {
        for (what, does, seconds, expected) in [
            ("it can't go on", TakeoverActivity::Stuck, 0, TakeoverStep::GiveUp),
            ("it waits", TakeoverActivity::Waiting, 59, TakeoverStep::Wait),
            ("it waits too long", TakeoverActivity::Waiting, 60, TakeoverStep::GiveUp),
            ("it copies", TakeoverActivity::Copying, 3599, TakeoverStep::Wait),
            ("it copies too long", TakeoverActivity::Copying, 3600, TakeoverStep::GiveUp),
        ] {
            let mut spent = TimeSpent::default();
            spent.add_time(does, Duration::from_secs(seconds));
            for lacks in [lacks(), vec![]] {
                let moment = TakeoverState { activity: does, spent, lacks, proved: None };
                assert_eq!(decide_next_step(&TakeoverRequest::default(), moment), expected, "{what}");
            }
        }
    }

    #[test]
    fn each_row_of_the_table_while_both_sides_are_written() {
        let go = TakeoverRequest::default();
        let trial = TakeoverRequest { trial_seconds: Some(30), ..TakeoverRequest::default() };
        let moment = |written: u64, lacks: &[String], proved: Option<u64>| TakeoverState {
            activity: TakeoverActivity::DualWriting,
            spent: TimeSpent { writing: Duration::from_secs(written), ..TimeSpent::default() },
            lacks: lacks.to_vec(),
            proved: proved.map(Duration::from_secs),
        };
        for (what, order, moment, expected) in [
            ("all have shown it", &go, moment(0, &[], None), TakeoverStep::Proved),
            ("one has time left", &go, moment(59, &lacks(), None), TakeoverStep::Wait),
            ("one has none left", &go, moment(60, &lacks(), None), TakeoverStep::RollBack(lacks())),
            ("all have shown it at the last moment", &go, moment(60, &[], None), TakeoverStep::Proved),
            ("on trial, one has none left", &trial, moment(60, &lacks(), None), TakeoverStep::RollBack(lacks())),
            ("on trial, all have shown it", &trial, moment(9, &[], None), TakeoverStep::Proved),
            ("the trial goes on", &trial, moment(90, &lacks(), Some(29)), TakeoverStep::Wait),
            ("the trial is over", &trial, moment(90, &[], Some(30)), TakeoverStep::RollBack(vec![])),
            ("and one has stopped working", &trial, moment(90, &lacks(), Some(30)), TakeoverStep::RollBack(lacks())),
        ] {
            assert_eq!(decide_next_step(order, moment), expected, "{what}");
        }
    }

    #[test]
    fn attempts_that_fail_again_and_again_come_to_an_end() {
        let second = Duration::from_secs(1);
        let mut spent = TimeSpent::default();
        for _ in 0..10 {
            spent.add_time(TakeoverActivity::Waiting, second);
            spent.add_time(TakeoverActivity::Copying, second);
        }
        assert_eq!(spent, TimeSpent { waiting: second * 10, copying: second * 10, ..TimeSpent::default() });
        spent.add_time(TakeoverActivity::DualWriting, second);
        assert_eq!(
            spent,
            TimeSpent { writing: second, total_writing: second, ..TimeSpent::default() },
            "what it waited for has passed"
        );
        for _ in 0..299 {
            let moment = TakeoverState { activity: TakeoverActivity::DualWriting, spent, lacks: lacks(), proved: None };
            assert_eq!(
                decide_next_step(&TakeoverRequest::default(), moment),
                TakeoverStep::Wait,
                "each claim has its own time"
            );
            spent.add_time(TakeoverActivity::Waiting, second);
            spent.add_time(TakeoverActivity::DualWriting, second);
        }
        let moment = TakeoverState { activity: TakeoverActivity::DualWriting, spent, lacks: lacks(), proved: None };
        assert_eq!(
            decide_next_step(&TakeoverRequest::default(), moment),
            TakeoverStep::RollBack(lacks()),
            "but not for ever"
        );
    }
}
