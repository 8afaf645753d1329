//! The next step of a takeover: a table.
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

use migration::{Decision, State, Status};

use super::order::GoOrder;

/// How long the migration may wait after the order. Whatever has not passed by then needs an operator.
const WAITS_MAX: Duration = Duration::from_secs(60);

/// How long the copy may take, even for the largest cluster.
const COPIES_MAX: Duration = Duration::from_secs(3600);

/// ZooKeeper may become unreachable in between. Brokers then have to show everything again and get the full time for
/// it, but in all at most this many times that long.
const CLAIMS_MAX: u32 = 5;

/// What the migration does about a takeover.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Does {
    /// Waits for something that may pass.
    Waits,
    /// Rehearses the copy, claims, copies, or sends the metadata to the brokers.
    Copies,
    /// Writes every change to the log and to ZooKeeper.
    Writes,
    /// Can't go on by itself.
    Nothing,
}

impl Does {
    pub(crate) fn of(status: &Status) -> Self {
        match status.state {
            State::WaitForBrokers if status.reason.is_none() => Self::Copies,
            State::BecomeController
            | State::ZkMigration
            | State::SyncKRaftToZk
            | State::KRaftControllerToBrokerComm => Self::Copies,
            State::DualWrite => Self::Writes,
            State::Blocked | State::ZkGoverned => Self::Nothing,
            _ => Self::Waits,
        }
    }
}

/// Whether a new leader has only waited for its first look at ZooKeeper, or for the order after that look. If the role is
/// taken, such a leader gets its time anew once ZooKeeper answers, because only it knows which brokers were restarted
/// while they had no controller.
pub(crate) fn has_waited_for_zookeeper(status: &Status) -> bool {
    status.state == State::WaitForControllerQuorum && matches!(status.decision, None | Some(Decision::ResumeCopy))
}

/// How long a leader has spent on each. A failed attempt does not reset the time, so that retries come to an end.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Spent {
    /// Waiting and copying since the last dual-write.
    pub(crate) waiting: Duration,
    pub(crate) copying: Duration,
    /// Dual-write since the last claim, and in all.
    pub(crate) writing: Duration,
    pub(crate) ever_writing: Duration,
}

impl Spent {
    /// Adds the time since the last look.
    pub(crate) fn on(&mut self, does: Does, time: Duration) {
        match does {
            Does::Waits => self.waiting += time,
            Does::Copies => self.copying += time,
            Does::Writes => {
                self.ever_writing += time;
                *self = Self { writing: self.writing + time, ever_writing: self.ever_writing, ..Self::default() };
                return;
            }
            Does::Nothing => {}
        }
        self.writing = Duration::ZERO;
    }
}

/// The present state of a takeover.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Moment {
    pub(crate) does: Does,
    pub(crate) spent: Spent,
    /// What brokers have not shown yet, as sentences. Whatever is unknown counts as not shown.
    pub(crate) lacks: Vec<String>,
    /// How long ago the takeover was proved; `None` if it has not been.
    pub(crate) proved: Option<Duration>,
}

/// The next step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Step {
    /// Look again a little later.
    Wait,
    /// Every broker has shown that it works with this controller.
    Proved,
    /// The migration does not get as far as dual-write.
    GiveUp,
    /// The brokers get their own controller back, because they have not shown this with the present one; if the list is
    /// empty, because a trial is over.
    GiveBack(Vec<String>),
}

/// Decides the next step by the table above.
pub(crate) fn step(order: &GoOrder, moment: Moment) -> Step {
    let Moment { does, spent, lacks, proved } = moment;
    match (does, proved, order.trial()) {
        (Does::Nothing, ..) => Step::GiveUp,
        (Does::Waits, ..) if spent.waiting >= WAITS_MAX => Step::GiveUp,
        (Does::Copies, ..) if spent.copying >= COPIES_MAX => Step::GiveUp,
        (Does::Waits | Does::Copies, ..) => Step::Wait,
        (Does::Writes, Some(proved), Some(trial)) if proved >= trial => Step::GiveBack(lacks),
        (Does::Writes, Some(_), _) => Step::Wait,
        (Does::Writes, None, _) if lacks.is_empty() => Step::Proved,
        (Does::Writes, None, _)
            if spent.writing >= order.within() || spent.ever_writing >= order.within() * CLAIMS_MAX =>
        {
            Step::GiveBack(lacks)
        }
        (Does::Writes, None, _) => Step::Wait,
    }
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
            ("it can't go on", Does::Nothing, 0, Step::GiveUp),
            ("it waits", Does::Waits, 59, Step::Wait),
            ("it waits too long", Does::Waits, 60, Step::GiveUp),
            ("it copies", Does::Copies, 3599, Step::Wait),
            ("it copies too long", Does::Copies, 3600, Step::GiveUp),
        ] {
            let mut spent = Spent::default();
            spent.on(does, Duration::from_secs(seconds));
            for lacks in [lacks(), vec![]] {
                let moment = Moment { does, spent, lacks, proved: None };
                assert_eq!(step(&GoOrder::default(), moment), expected, "{what}");
            }
        }
    }

    #[test]
    fn each_row_of_the_table_while_both_sides_are_written() {
        let go = GoOrder::default();
        let trial = GoOrder { trial_seconds: Some(30), ..GoOrder::default() };
        let moment = |written: u64, lacks: &[String], proved: Option<u64>| Moment {
            does: Does::Writes,
            spent: Spent { writing: Duration::from_secs(written), ..Spent::default() },
            lacks: lacks.to_vec(),
            proved: proved.map(Duration::from_secs),
        };
        for (what, order, moment, expected) in [
            ("all have shown it", &go, moment(0, &[], None), Step::Proved),
            ("one has time left", &go, moment(59, &lacks(), None), Step::Wait),
            ("one has none left", &go, moment(60, &lacks(), None), Step::GiveBack(lacks())),
            ("all have shown it at the last moment", &go, moment(60, &[], None), Step::Proved),
            ("on trial, one has none left", &trial, moment(60, &lacks(), None), Step::GiveBack(lacks())),
            ("on trial, all have shown it", &trial, moment(9, &[], None), Step::Proved),
            ("the trial goes on", &trial, moment(90, &lacks(), Some(29)), Step::Wait),
            ("the trial is over", &trial, moment(90, &[], Some(30)), Step::GiveBack(vec![])),
            ("and one has stopped working", &trial, moment(90, &lacks(), Some(30)), Step::GiveBack(lacks())),
        ] {
            assert_eq!(step(order, moment), expected, "{what}");
        }
    }

    #[test]
    fn attempts_that_fail_again_and_again_come_to_an_end() {
        let second = Duration::from_secs(1);
        let mut spent = Spent::default();
        for _ in 0..10 {
            [Does::Waits, Does::Copies].into_iter().for_each(|does| spent.on(does, second));
        }
        assert_eq!(spent, Spent { waiting: second * 10, copying: second * 10, ..Spent::default() });
        spent.on(Does::Writes, second);
        assert_eq!(
            spent,
            Spent { writing: second, ever_writing: second, ..Spent::default() },
            "what it waited for has passed"
        );
        for _ in 0..299 {
            let moment = Moment { does: Does::Writes, spent, lacks: lacks(), proved: None };
            assert_eq!(step(&GoOrder::default(), moment), Step::Wait, "each claim has its own time");
            spent.on(Does::Waits, second);
            spent.on(Does::Writes, second);
        }
        let moment = Moment { does: Does::Writes, spent, lacks: lacks(), proved: None };
        assert_eq!(step(&GoOrder::default(), moment), Step::GiveBack(lacks()), "but not for ever");
    }
}
