//! Whether a broker answers with some error far more often than before its restart. Pure.
//!
//! Every restart causes errors, such as NOT_LEADER_OR_FOLLOWER. They are told from harmful ones not by a list, but because they end.

use std::collections::BTreeMap;

use crate::port::{ErrorCount, ErrorCounts};

/// An error is frequent if it comes this many times as often as before, and at least this often per second.
const TIMES_AS_OFTEN: f64 = 10.0;
const RATE_MIN: f64 = 0.5;

/// These say that there was nothing to do. On ZooKeeper only the controller gave them, so another broker has no count to compare with.
const NOTHING_TO_DO: [&str; 4] = [
    "CreatePartitions.INVALID_PARTITIONS",
    "CreateTopics.TOPIC_ALREADY_EXISTS",
    "DeleteTopics.UNKNOWN_TOPIC_OR_PARTITION",
    "ElectLeaders.ELECTION_NOT_NEEDED",
];

/// The errors that may be frequent, each with its number per second.
pub(super) type SuspectErrors = BTreeMap<String, f64>;

/// Per second. The average since the start stands in while Kafka has no recent rate yet.
fn find_rate(counts: &ErrorCounts, kind: &str) -> f64 {
    let ErrorCount { count, recent_rate } = counts.by_kind.get(kind).copied().unwrap_or_default();
    recent_rate.max(count as f64 / counts.uptime.as_secs_f64().max(1.0))
}

fn is_frequent(before: &ErrorCounts, kind: &str, rate: f64) -> bool {
    rate >= RATE_MIN.max(TIMES_AS_OFTEN * find_rate(before, kind))
}

/// Admin clients first describe a group with the requests of Kafka 4, such as ConsumerGroupDescribe. An error makes them use the old one
/// (KIP-848), so a lag monitor causes one for each group at each look.
fn is_fallback(kind: &str) -> bool {
    ["GroupDescribe.GROUP_ID_NOT_FOUND", "GroupDescribe.UNSUPPORTED_VERSION"].iter().any(|it| kind.ends_with(it))
}

/// Those that were frequent lately, by a single reading.
pub(super) fn find_suspects(before: &ErrorCounts, now: &ErrorCounts) -> SuspectErrors {
    let rates = now
        .by_kind
        .keys()
        .filter(|kind| !is_fallback(kind) && !NOTHING_TO_DO.contains(&kind.as_str()))
        .map(|kind| (kind.clone(), find_rate(now, kind)));
    rates.filter(|(kind, rate)| is_frequent(before, kind, *rate)).collect()
}

/// Keeps those that were frequent between two readings too.
pub(super) fn keep_lasting(suspects: &mut SuspectErrors, before: &ErrorCounts, [earlier, later]: [&ErrorCounts; 2]) {
    let seconds = later.uptime.saturating_sub(earlier.uptime).as_secs_f64().max(1.0);
    suspects.retain(|kind, rate| {
        let [earlier, later] = [earlier, later].map(|it| it.by_kind.get(kind).map_or(0, |it| it.count));
        *rate = later.saturating_sub(earlier) as f64 / seconds;
        is_frequent(before, kind, *rate)
    });
}

/// A sentence about a frequent error.
pub(super) fn describe_error(id: i32, before: &ErrorCounts, kind: &str, rate: f64) -> String {
    let what = match kind.split_once('.') {
        Some((request, error)) => format!("answers {request} with {error}"),
        None => format!("refuses a {kind}"),
    };
    format!(
        "broker {id} {what} {:.0} times a minute, and did so {:.0} times before",
        rate * 60.0,
        find_rate(before, kind) * 60.0
    )
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn neither_a_lag_monitor_nor_a_client_that_keeps_creating_its_topic_is_a_suspect() {
        let kinds = [
            "ConsumerGroupDescribe.GROUP_ID_NOT_FOUND",
            "CreateTopics.TOPIC_ALREADY_EXISTS",
            "OffsetCommit.GROUP_ID_NOT_FOUND",
        ];
        let by_kind = kinds.map(|it| (it.to_owned(), ErrorCount { count: 100, recent_rate: 5.0 }));
        let suspects =
            find_suspects(&ErrorCounts::default(), &ErrorCounts { by_kind: by_kind.into(), ..Default::default() });
        assert!(suspects.keys().eq(["OffsetCommit.GROUP_ID_NOT_FOUND"]));
    }

    #[test]
    fn an_error_counts_if_it_is_new_or_far_more_frequent_and_lasts() {
        let counts = |seconds, count| ErrorCounts {
            uptime: Duration::from_secs(seconds),
            by_kind: [("Produce.X".to_owned(), ErrorCount { count, recent_rate: 0.0 })].into(),
        };
        // The count in 1,000 s before the restart, and 20 and 30 s after it.
        for (what, [before, first, second], expected) in [
            ("it is new", [0, 40, 60], true),
            ("it ended with the restart", [0, 400, 400], false),
            ("it is rare", [0, 2, 3], false),
            ("it was there before", [1000, 40, 60], false),
            ("it was far rarer before", [100, 40, 60], true),
        ] {
            let (before, first) = (counts(1000, before), counts(20, first));
            let mut suspects = find_suspects(&before, &first);
            keep_lasting(&mut suspects, &before, [&first, &counts(30, second)]);
            assert_eq!(!suspects.is_empty(), expected, "{what}");
        }
    }
}
