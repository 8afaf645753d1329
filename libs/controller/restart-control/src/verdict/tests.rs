//! Histories of one topic with two partitions and one group, by default with a poll each second. A broker is restarted from second 60 to 80.

use std::sync::Arc;
use std::time::Duration;

use control_protocol::verdict::{ClientCoverage, ClientVerdict};
use diagnostics::AcceptedFindings;
use metadata_core::id::{NodeId, PartitionId};
use tokio::time::Instant;

use super::groups::GroupActivity;
use super::topics::{PartitionOffsets, TransactionStatus};
use super::watch::{ClientWatch, ClusterActivity, RollPosition};
use crate::periods::RestartPeriods;

const RESTART: std::ops::Range<i64> = 60..80;

/// An offset at each second.
type OffsetCurve = fn(i64) -> i64;

const STEADY: OffsetCurve = |at| at;
const IDLE: OffsetCurve = |_| 5;
const ENDS_AT_RESTART: OffsetCurve = |at| at.min(65);

#[derive(Clone, Copy)]
struct ClientHistory {
    writes: [OffsetCurve; 2],
    /// That of the first partition; `None` without transactions.
    last_stable: Option<OffsetCurve>,
    /// The group's offset in the first partition.
    commits: OffsetCurve,
    /// The same in the second one.
    other_commits: OffsetCurve,
    /// The second at which its members leave.
    has_members_until: i64,
    /// Whether the restarted broker leads the partitions, and coordinates the group.
    is_at_restarted_broker: bool,
    /// What the examinations find.
    status: TransactionStatus,
    /// The second from which the restarted broker answers.
    answers_from: i64,
    /// The seconds between two polls after the restart.
    poll_every: i64,
    /// The second at which the controller is started. It knows of no restart that began before.
    watched_from: i64,
}

const HEALTHY: ClientHistory = ClientHistory {
    writes: [STEADY; 2],
    last_stable: None,
    commits: |at| at / 5 * 5,
    other_commits: IDLE,
    has_members_until: i64::MAX,
    is_at_restarted_broker: true,
    status: TransactionStatus::Abandoned,
    answers_from: 0,
    poll_every: 1,
    watched_from: 0,
};

impl ClientHistory {
    /// The verdict at each second.
    fn judge(self, seconds: i64, accepted: &AcceptedFindings) -> Vec<ClientVerdict> {
        let start = Instant::now();
        let topic = Arc::<str>::from("t");
        let mut watch = ClientWatch::default();
        let mut restarts = RestartPeriods::default();
        let judge_at = |at: i64| {
            let now = start + Duration::from_secs(at.cast_unsigned());
            restarts.note(RESTART.contains(&at) && self.watched_from < RESTART.start, now);
            let roll = RollPosition { latest: (at > RESTART.start).then_some(NodeId(1)), has_remaining: true };
            let is_between_polls = at > RESTART.end && (at - RESTART.end - 1) % self.poll_every != 0;
            if at < self.watched_from || is_between_polls {
                return watch.judge(roll, &restarts, accepted, now);
            }
            let is_in_kraft_mode = self.is_at_restarted_broker && at >= RESTART.end;
            let offsets = (0..).zip(self.writes).map(|(number, writes)| {
                let last_stable = match self.last_stable {
                    Some(last_stable) if number == 0 => last_stable(at),
                    _ => writes(at),
                };
                (PartitionId(number), PartitionOffsets { high_watermark: writes(at), last_stable, is_in_kraft_mode })
            });
            let commits = (0..).zip([self.commits, self.other_commits]);
            let committed = Some(
                commits.map(|(number, commits)| ((Arc::clone(&topic), PartitionId(number)), commits(at))).collect(),
            );
            let has_members = at < self.has_members_until;
            let group = GroupActivity { is_asked: true, committed, has_members, is_in_kraft_mode };
            let seen = ClusterActivity {
                topics: [(Arc::clone(&topic), offsets.collect())].into(),
                groups: [("g".to_owned(), group)].into(),
                silent: (RESTART.start..self.answers_from).contains(&at).then_some(NodeId(1)).into_iter().collect(),
                ..ClusterActivity::default()
            };
            watch.note(seen, now, &restarts);
            let watched = watch.topics.get_mut("t").unwrap();
            if watched.has_unexamined_transaction(now) {
                watched.note_transactions(None, self.status, now);
            }
            watch.judge(roll, &restarts, accepted, now)
        };
        (0..seconds).map(judge_at).collect()
    }
}

/// The first second after the restart at which the verdict lets the roll go on, or names faults; and these.
fn find_outcome(verdicts: &[ClientVerdict]) -> (usize, Vec<String>) {
    let mut after = verdicts.iter().skip(80).enumerate();
    let (second, verdict) =
        after.find(|(_, verdict)| verdict.awaited.is_empty() || !verdict.faults.is_empty()).unwrap();
    (second, verdict.faults.iter().map(|fault| fault.accept.to_string()).collect())
}

/// Each list of a coverage that is not empty, with its names.
fn describe_coverage(coverage: &ClientCoverage) -> String {
    let lists = [
        ("served", &coverage.served_topics),
        ("silent", &coverage.silent_topics),
        ("silent", &coverage.silent_partitions),
        ("idle", &coverage.idle_topics),
        ("unasked", &coverage.unasked_topics),
        ("served", &coverage.served_groups),
        ("stalled", &coverage.stalled_groups),
        ("partly stuck", &coverage.partly_stuck_groups),
        ("silent", &coverage.silent_groups),
        ("empty", &coverage.empty_groups),
        ("idle", &coverage.idle_groups),
        ("unasked", &coverage.unasked_groups),
    ];
    let named = lists.iter().flat_map(|(label, list)| list.names.iter().map(move |name| format!("{label} {name}")));
    Vec::from_iter(named).join(", ")
}

#[test]
fn silence_is_named_and_is_not_a_fault() {
    let silent = ClientHistory { commits: ENDS_AT_RESTART, ..HEALTHY };
    let rows = [
        ("all goes on", HEALTHY, 5, "served t, served g"),
        ("it does so only at old brokers", ClientHistory { is_at_restarted_broker: false, ..HEALTHY }, 5, ""),
        ("the broker answers late", ClientHistory { answers_from: 110, ..HEALTHY }, 30, "served t, served g"),
        ("it never does", ClientHistory { answers_from: 999, ..HEALTHY }, 45, "served t, served g"),
        ("nothing is in use", ClientHistory { writes: [IDLE; 2], commits: IDLE, ..HEALTHY }, 0, "idle t, idle g"),
        ("a job ends", ClientHistory { writes: [ENDS_AT_RESTART; 2], ..silent }, 30, "silent t, silent g"),
        (
            "it has ended well before the restart",
            ClientHistory { writes: [|at| at.min(30); 2], commits: IDLE, ..HEALTHY },
            1,
            "silent t, idle g",
        ),
        (
            "one partition takes no writes",
            ClientHistory { writes: [STEADY, ENDS_AT_RESTART], ..HEALTHY },
            10,
            "served t, silent t-1, served g",
        ),
        (
            "a producer has paused before",
            ClientHistory { writes: [|at| if at < 50 { at.min(10) } else { at.min(65) }; 2], commits: IDLE, ..HEALTHY },
            30,
            "silent t, idle g",
        ),
        (
            "its last write is only seen after the restart",
            ClientHistory { writes: [|at| at.min(80); 2], commits: IDLE, ..HEALTHY },
            30,
            "silent t, idle g",
        ),
        ("the consumer dies", silent, 30, "served t, silent g"),
        ("it leaves in good order", ClientHistory { has_members_until: 65, ..silent }, 1, "served t, empty g"),
        (
            "it commits without being a member",
            ClientHistory { has_members_until: 0, ..HEALTHY },
            5,
            "served t, served g",
        ),
        ("it commits every 30 s", ClientHistory { commits: |at| at / 30 * 30, ..HEALTHY }, 10, "served t, served g"),
    ];
    for (what, history, second, coverage) in rows {
        let verdicts = history.judge(300, &AcceptedFindings::default());
        assert_eq!(find_outcome(&verdicts).0, second, "{what}");
        assert_eq!(describe_coverage(&verdicts[80 + second].coverage), coverage, "{what}");
        assert!(verdicts.iter().all(|verdict| verdict.faults.is_empty()), "{what}");
    }
}

#[test]
fn the_verdict_waits_for_slow_polls_and_never_calls_a_busy_client_silent() {
    let busy = ClientHistory {
        writes: [|at| if at < 90 { at.min(65) } else { at }; 2],
        commits: |at| if at < 90 { at.min(65) } else { at },
        ..HEALTHY
    };
    let ended = ClientHistory { writes: [ENDS_AT_RESTART; 2], commits: ENDS_AT_RESTART, ..HEALTHY };
    let rows = [
        ("they are back at the third poll", ClientHistory { poll_every: 40, ..busy }, 41, "served t, served g"),
        ("they have ended", ClientHistory { poll_every: 40, ..ended }, 41, "silent t, silent g"),
    ];
    for (what, history, second, coverage) in rows {
        let verdicts = history.judge(300, &AcceptedFindings::default());
        assert_eq!(find_outcome(&verdicts).0, second, "{what}");
        assert_eq!(describe_coverage(&verdicts[80 + second].coverage), coverage, "{what}");
        assert_eq!(describe_coverage(&verdicts[80].coverage), "unasked t, unasked g", "{what}");
    }
}

#[test]
fn what_is_not_read_within_two_minutes_is_not_asked() {
    let ended = ClientHistory { writes: [|at| at.min(80); 2], commits: |at| at.min(80), poll_every: 999, ..HEALTHY };
    let verdicts = ended.judge(300, &AcceptedFindings::default());
    assert_eq!(find_outcome(&verdicts).0, 120);
    assert_eq!(describe_coverage(&verdicts[200].coverage), "unasked t, unasked g");
    assert_eq!(verdicts[200].coverage.undecided_groups.names, ["g"]);
}

#[test]
fn a_group_has_stalled_only_with_members_and_new_messages() {
    let stopped = ClientHistory { commits: ENDS_AT_RESTART, ..HEALTHY };
    let rebooted = ClientHistory { watched_from: 100, ..stopped };
    let slow: OffsetCurve = |at| if at < 200 { at.min(100) } else { (at - 200) / 150 * 150 + 200 };
    let rows = [
        ("it has stopped", stopped, 200, "stalled g", 0),
        ("it may only be slow", stopped, 130, "silent g", 1),
        (
            "it stops long after the restart",
            ClientHistory { commits: |at| at.min(200), ..HEALTHY },
            300,
            "stalled g",
            0,
        ),
        ("no message has come", ClientHistory { writes: [ENDS_AT_RESTART; 2], ..stopped }, 200, "silent g", 0),
        ("its job has ended", ClientHistory { has_members_until: 70, ..stopped }, 200, "empty g", 0),
        ("it has never committed", ClientHistory { commits: IDLE, ..HEALTHY }, 200, "idle g", 0),
        ("it commits once a minute", ClientHistory { commits: |at| at / 60 * 60, ..HEALTHY }, 239, "served g", 0),
        ("it has paused for almost as long before", ClientHistory { commits: slow, ..HEALTHY }, 340, "served g", 0),
        ("the controller has just been started", rebooted, 102, "unasked g", 1),
        ("it sees new messages come", rebooted, 130, "idle g", 1),
        ("they stay uncommitted", rebooted, 200, "stalled g", 0),
        ("it sees none come", ClientHistory { writes: [|_| 99; 2], ..rebooted }, 200, "idle g", 0),
        ("it sees commits", ClientHistory { watched_from: 100, ..HEALTHY }, 200, "served g", 0),
    ];
    for (what, history, second, expected, undecided) in rows {
        let coverage = history.judge(second + 1, &AcceptedFindings::default()).pop().unwrap().coverage;
        assert_eq!(describe_coverage(&coverage).rsplit(", ").next(), Some(expected), "{what}");
        assert_eq!(coverage.undecided_groups.count, undecided, "{what}");
    }
}

#[test]
fn a_group_that_leaves_new_messages_alone_is_not_called_served() {
    let stuck = ClientHistory { other_commits: ENDS_AT_RESTART, ..HEALTHY };
    let rows = [
        ("it reads both partitions", ClientHistory { other_commits: STEADY, ..HEALTHY }, "served g"),
        ("it lags behind", ClientHistory { other_commits: |at| at / 2, ..HEALTHY }, "served g"),
        ("it has stopped reading one", stuck, "partly stuck g"),
        ("its members have left since", ClientHistory { has_members_until: 150, ..stuck }, "served g"),
        ("it has done so long ago", HEALTHY, "served g"),
        ("only a marker follows there", ClientHistory { writes: [STEADY, |at| at.min(66)], ..stuck }, "served g"),
        (
            "it has gone on",
            ClientHistory { other_commits: |at| if at < 150 { at.min(65) } else { at }, ..HEALTHY },
            "served g",
        ),
    ];
    for (what, history, expected) in rows {
        let verdict = history.judge(200, &AcceptedFindings::default()).pop().unwrap();
        let coverage = describe_coverage(&verdict.coverage);
        assert_eq!(coverage.rsplit(", ").next(), Some(expected), "{what}");
    }
}

#[test]
fn only_a_transaction_that_hangs_is_a_fault() {
    use TransactionStatus::{Ongoing, Unknown};
    let held = ClientHistory { last_stable: Some(ENDS_AT_RESTART), ..HEALTHY };
    let short = ClientHistory { last_stable: Some(|at| at - 1), commits: IDLE, ..HEALTHY };
    let hanging = ClientHistory { last_stable: Some(|at| (at - 1).min(82)), ..short };
    let rows: [(&str, ClientHistory, usize, &[&str]); 11] = [
        ("short transactions", ClientHistory { last_stable: Some(|at| at - 1), ..HEALTHY }, 7, &[]),
        (
            "a marker is missing, which stops the group too",
            ClientHistory { commits: ENDS_AT_RESTART, ..held },
            90,
            &["TRANSACTION_HANGS:t"],
        ),
        ("transactions end until the producer has found the new coordinator", hanging, 93, &["TRANSACTION_HANGS:t"]),
        ("that is seen after 10 s", ClientHistory { poll_every: 10, ..hanging }, 101, &["TRANSACTION_HANGS:t"]),
        ("it is seen after 31 s", ClientHistory { poll_every: 31, ..hanging }, 125, &["TRANSACTION_HANGS:t"]),
        ("they go on after that", short, 7, &[]),
        ("they do, with a poll every 31 s", ClientHistory { poll_every: 31, ..short }, 63, &[]),
        (
            "a marker is missing under coordinators of 2.8",
            ClientHistory { status: Unknown, ..held },
            90,
            &["TRANSACTION_HANGS:t"],
        ),
        ("a long transaction", ClientHistory { status: Ongoing, ..held }, 76, &[]),
        (
            "checkpoints every 30 s",
            ClientHistory { last_stable: Some(|at| at / 30 * 30 - 1), status: Unknown, ..HEALTHY },
            5,
            &[],
        ),
        ("a transaction has hung for weeks", ClientHistory { last_stable: Some(|_| -1), ..HEALTHY }, 5, &[]),
    ];
    for (what, history, second, faults) in rows {
        let outcome = find_outcome(&history.judge(300, &AcceptedFindings::default()));
        assert_eq!(outcome, (second, faults.iter().map(ToString::to_string).collect()), "{what}");
    }
}

#[test]
fn a_fault_ends_when_the_transaction_does_or_is_accepted() {
    let history = ClientHistory { last_stable: Some(|at| if at < 200 { at.min(65) } else { at }), ..HEALTHY };
    let verdicts = history.judge(210, &AcceptedFindings::default());
    assert!(verdicts[199].check().is_err());
    assert!(verdicts[209].check().is_ok());
    assert_eq!(find_outcome(&history.judge(210, &"TRANSACTION_HANGS:t".parse().unwrap())), (5, Vec::new()));
}

#[test]
fn a_transaction_that_hangs_long_after_the_restart_is_a_fault_too() {
    let history = ClientHistory { last_stable: Some(|at| at.min(1000)), ..HEALTHY };
    assert_eq!(history.judge(1200, &AcceptedFindings::default()).pop().unwrap().faults.len(), 1);
}

#[test]
fn the_first_restart_waits_until_the_watch_knows_which_transactions_end() {
    let ready_at = |history: ClientHistory| {
        history.judge(60, &AcceptedFindings::default()).iter().position(|verdict| verdict.awaited.is_empty())
    };
    assert_eq!(ready_at(HEALTHY), Some(5));
    let hanging = ClientHistory { last_stable: Some(|_| -1), commits: IDLE, ..HEALTHY };
    assert_eq!(ready_at(hanging), Some(16));
    assert!(
        hanging.judge(100, &AcceptedFindings::default())[99].remarks[0].starts_with("a transaction has hung in t-0")
    );
}

#[test]
fn slow_looks_make_the_first_restart_wait_longer_and_not_know_less() {
    let start = Instant::now();
    let restarts = RestartPeriods::default();
    let accepted = AcceptedFindings::default();
    for poll_every in [1, 6, 13] {
        let mut watch = ClientWatch::default();
        let judge_at = |at: i64| {
            let now = start + Duration::from_secs(at.cast_unsigned());
            if at % poll_every == 0 {
                let offsets = vec![(
                    PartitionId(0),
                    PartitionOffsets { high_watermark: at, last_stable: at, is_in_kraft_mode: false },
                )];
                let seen = ClusterActivity { topics: [(Arc::from("t"), offsets)].into(), ..ClusterActivity::default() };
                watch.note(seen, now, &restarts);
            }
            watch.judge(RollPosition { latest: None, has_remaining: true }, &restarts, &accepted, now)
        };
        let first = (0..200).map(judge_at).find(|verdict| verdict.awaited.is_empty());
        assert_eq!(first.map(|verdict| verdict.coverage.topics_on_zookeeper), Some(1), "a poll every {poll_every} s");
    }
}

#[test]
fn checkpoints_that_are_minutes_apart_raise_no_alarm_under_coordinators_of_2_8() {
    let last_stable: OffsetCurve = |at| if at < 150 { -1 } else { at / 150 * 150 - 1 };
    let history = ClientHistory { last_stable: Some(last_stable), status: TransactionStatus::Unknown, ..HEALTHY };
    assert_eq!(
        history.judge(500, &AcceptedFindings::default()).iter().position(|verdict| !verdict.faults.is_empty()),
        None
    );
}
