//! Histories of one topic with two partitions and one group, by default with a look each second. A broker is restarted from second 60 to 80.

use std::sync::Arc;
use std::time::Duration;

use checks::AcceptedFindings;
use metadata_core::id::{NodeId, PartitionId};
use tokio::time::Instant;

use super::topics::{PartitionOffsets, TransactionStatus};
use super::watch::{ClientWatch, ClusterActivity, RollPosition};
use super::{ClientVerdict, RestartPeriods};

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
    /// The group's offset in the first partition, and in the second.
    commits: OffsetCurve,
    other_commits: OffsetCurve,
    /// What the examinations find.
    status: TransactionStatus,
    has_paused_before: bool,
    /// The second from which the restarted broker answers. Both partitions are on others.
    answers_from: i64,
    /// The seconds between two looks after the restart.
    look_every: i64,
}

const HEALTHY: ClientHistory = ClientHistory {
    writes: [STEADY; 2],
    last_stable: None,
    commits: |at| at / 5 * 5,
    other_commits: IDLE,
    status: TransactionStatus::Abandoned,
    has_paused_before: false,
    answers_from: 0,
    look_every: 1,
};

impl ClientHistory {
    /// The verdict at each second.
    fn judge(self, seconds: i64, accepted: &AcceptedFindings) -> Vec<ClientVerdict> {
        let (start, topic) = (Instant::now(), Arc::<str>::from("t"));
        let (mut watch, mut restarts) = (ClientWatch::default(), RestartPeriods::default());
        let judge_at = |at: i64| {
            let now = start + Duration::from_secs(at.cast_unsigned());
            restarts.note(RESTART.contains(&at), now);
            let roll = RollPosition { latest: (at > RESTART.start).then_some(NodeId(1)), has_remaining: true };
            if at > RESTART.end && (at - RESTART.end - 1) % self.look_every != 0 {
                return watch.judge(roll, &restarts, accepted, now);
            }
            let offsets = (0..).zip(self.writes).map(|(number, writes)| {
                let last_stable = self.last_stable.filter(|_| number == 0).unwrap_or(writes)(at);
                (PartitionId(number), PartitionOffsets { high_watermark: writes(at), last_stable })
            });
            let commits = (0..).zip([self.commits, self.other_commits]);
            let committed = commits.map(|(number, it)| ((Arc::clone(&topic), PartitionId(number)), it(at))).collect();
            let seen = ClusterActivity {
                topics: [(Arc::clone(&topic), offsets.collect())].into(),
                groups: [("g".to_owned(), Some(committed))].into(),
                silent: (RESTART.start..self.answers_from).contains(&at).then_some(NodeId(1)).into_iter().collect(),
                ..ClusterActivity::default()
            };
            watch.note(seen, |_| true, now, &restarts);
            let watched = watch.topics.get_mut("t").unwrap();
            if let Some(silent) = watched.find_unexamined_silence(&restarts, now) {
                watched.note_history(&silent, self.has_paused_before, now);
            }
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
    let (second, verdict) = after.find(|(_, it)| it.awaited.is_empty() || !it.faults.is_empty()).unwrap();
    (second, verdict.faults.iter().map(|it| it.accept.to_string()).collect())
}

#[test]
fn the_verdict_names_what_has_stopped_and_nothing_else() {
    use TransactionStatus::{Ongoing, Unknown};
    let (held, silent) = (
        ClientHistory { last_stable: Some(ENDS_AT_RESTART), ..HEALTHY },
        ClientHistory { commits: ENDS_AT_RESTART, ..HEALTHY },
    );
    let ended = ClientHistory { writes: [ENDS_AT_RESTART; 2], ..silent };
    let short = ClientHistory { last_stable: Some(|at| at - 1), commits: IDLE, ..HEALTHY };
    let hanging = ClientHistory { last_stable: Some(|at| (at - 1).min(82)), ..short };
    let rows: [(&str, ClientHistory, usize, &[&str]); 24] = [
        ("all goes on", HEALTHY, 10, &[]),
        ("the broker answers late", ClientHistory { answers_from: 110, ..HEALTHY }, 30, &[]),
        ("it never does", ClientHistory { answers_from: 999, ..HEALTHY }, 45, &[]),
        ("nothing is in use", ClientHistory { writes: [IDLE; 2], commits: IDLE, ..HEALTHY }, 0, &[]),
        ("short transactions", ClientHistory { last_stable: Some(|at| at - 1), ..HEALTHY }, 10, &[]),
        ("the producer dies, so the group has nothing to read", ended, 90, &["WRITES_STOPPED:t"]),
        (
            "one partition takes no writes",
            ClientHistory { writes: [STEADY, ENDS_AT_RESTART], ..HEALTHY },
            90,
            &["WRITES_STOPPED:t"],
        ),
        ("a job ends, as it did yesterday", ClientHistory { has_paused_before: true, ..ended }, 1, &[]),
        (
            "a job with a pause during the watch",
            ClientHistory { writes: [|at| at.clamp(30, 65); 2], commits: IDLE, ..HEALTHY },
            0,
            &[],
        ),
        (
            "a producer moves on to another partition",
            ClientHistory { writes: [ENDS_AT_RESTART, |at| at.max(65)], ..silent },
            2,
            &[],
        ),
        ("the consumer dies", silent, 90, &["COMMITS_STOPPED:g"]),
        ("it reads only one partition", ClientHistory { other_commits: STEADY, ..silent }, 90, &["COMMITS_STOPPED:g"]),
        ("it reads both", ClientHistory { other_commits: STEADY, ..HEALTHY }, 5, &[]),
        ("a job has read its backlog", ClientHistory { commits: |at| 10 * at.min(65), ..HEALTHY }, 2, &[]),
        (
            "a marker is missing, which stops the group too",
            ClientHistory { commits: ENDS_AT_RESTART, ..held },
            90,
            &["TRANSACTION_HANGS:t"],
        ),
        ("transactions end until the producer has found the new coordinator", hanging, 93, &["TRANSACTION_HANGS:t"]),
        ("that is seen after 10 s", ClientHistory { look_every: 10, ..hanging }, 101, &["TRANSACTION_HANGS:t"]),
        ("it is seen after 31 s", ClientHistory { look_every: 31, ..hanging }, 125, &["TRANSACTION_HANGS:t"]),
        ("they go on after that", short, 7, &[]),
        ("they do, with a look every 31 s", ClientHistory { look_every: 31, ..short }, 63, &[]),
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
            10,
            &[],
        ),
        ("a transaction has hung for weeks", ClientHistory { last_stable: Some(|_| -1), ..HEALTHY }, 10, &[]),
    ];
    for (what, history, second, faults) in rows {
        let outcome = find_outcome(&history.judge(300, &AcceptedFindings::default()));
        assert_eq!(outcome, (second, faults.iter().map(ToString::to_string).collect()), "{what}");
    }
}

#[test]
fn a_fault_ends_when_the_client_works_again_or_is_accepted() {
    let history = ClientHistory { commits: |at| if at < 200 { at.min(65) } else { at }, ..HEALTHY };
    let verdicts = history.judge(210, &AcceptedFindings::default());
    assert!(verdicts[199].check().is_err());
    assert_eq!(verdicts[209].summarize(), "as before (1 topic and 1 group in steady use)");
    assert_eq!(find_outcome(&history.judge(210, &"COMMITS_STOPPED:g".parse().unwrap())), (2, Vec::new()));
}

#[test]
fn days_later_only_a_transaction_counts() {
    const ENDS_LATE: OffsetCurve = |at| at.min(1000);
    let faults = |history: ClientHistory| history.judge(1200, &AcceptedFindings::default()).pop().unwrap().faults.len();
    assert_eq!(faults(ClientHistory { writes: [ENDS_LATE; 2], commits: ENDS_LATE, ..HEALTHY }), 0);
    assert_eq!(faults(ClientHistory { last_stable: Some(ENDS_LATE), ..HEALTHY }), 1);
}

#[test]
fn the_first_restart_waits_until_the_watch_knows_what_is_steady() {
    let ready_at = |history: ClientHistory| {
        history.judge(60, &AcceptedFindings::default()).iter().position(|it| it.awaited.is_empty())
    };
    assert_eq!(ready_at(ClientHistory { writes: [IDLE; 2], commits: IDLE, ..HEALTHY }), Some(5));
    assert_eq!(ready_at(HEALTHY), Some(40));
    let hanging = ClientHistory { last_stable: Some(|_| -1), commits: IDLE, ..HEALTHY };
    assert_eq!(ready_at(hanging), Some(16));
    assert!(
        hanging.judge(100, &AcceptedFindings::default())[99].remarks[0].starts_with("a transaction has hung in t-0")
    );
}

#[test]
fn slow_looks_make_the_first_restart_wait_longer_and_not_know_less() {
    let (start, restarts, accepted) = (Instant::now(), RestartPeriods::default(), AcceptedFindings::default());
    for look_every in [1, 6, 13] {
        let mut watch = ClientWatch::default();
        let judge_at = |at: i64| {
            let now = start + Duration::from_secs(at.cast_unsigned());
            if at % look_every == 0 {
                let offsets = vec![(PartitionId(0), PartitionOffsets { high_watermark: at, last_stable: at })];
                let seen = ClusterActivity { topics: [(Arc::from("t"), offsets)].into(), ..ClusterActivity::default() };
                watch.note(seen, |_| true, now, &restarts);
            }
            watch.judge(RollPosition { latest: None, has_remaining: true }, &restarts, &accepted, now)
        };
        let first = (0..200).map(judge_at).find(|it| it.awaited.is_empty());
        assert_eq!(first.map(|it| it.steady_topics), Some(1), "a look every {look_every} s");
    }
}

#[test]
fn checkpoints_that_are_minutes_apart_raise_no_alarm_under_coordinators_of_2_8() {
    let last_stable: OffsetCurve = |at| if at < 150 { -1 } else { at / 150 * 150 - 1 };
    let history = ClientHistory { last_stable: Some(last_stable), status: TransactionStatus::Unknown, ..HEALTHY };
    assert_eq!(history.judge(500, &AcceptedFindings::default()).iter().position(|it| !it.faults.is_empty()), None);
}

#[test]
fn a_group_that_commits_too_rarely_to_be_missed_is_named() {
    let remarks = |history: ClientHistory| history.judge(100, &AcceptedFindings::default()).pop().unwrap().remarks;
    assert!(remarks(HEALTHY).is_empty());
    assert!(
        remarks(ClientHistory { commits: |at| at / 30 * 30, ..HEALTHY })[0].starts_with("not seen: whether group g")
    );
}
