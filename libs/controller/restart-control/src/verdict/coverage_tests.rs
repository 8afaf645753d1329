//! Histories of clusters with more topics or groups than one poll asks for.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use control_protocol::verdict::ClientVerdict;
use diagnostics::AcceptedFindings;
use kafka_wire::client::ListedGroup;
use metadata_core::id::{NodeId, PartitionId};
use tokio::time::Instant;

use super::groups::{CommittedOffsets, GroupActivity};
use super::topics::PartitionOffsets;
use super::watch::{ClientWatch, ClusterActivity, RollPosition};
use crate::periods::RestartPeriods;

const RESTART: std::ops::Range<u32> = 1..2;

/// Runs `poll` once a second, and returns the first verdict after the restart that waits for nothing, with its second.
fn await_verdict(mut poll: impl FnMut(&mut ClientWatch, u32, Instant) -> ClusterActivity) -> (u32, ClientVerdict) {
    let start = Instant::now();
    let roll = RollPosition { latest: Some(NodeId(1)), has_remaining: false };
    let mut watch = ClientWatch::default();
    let mut restarts = RestartPeriods::default();
    for at in 0..200 {
        let now = start + Duration::from_secs(at.into());
        restarts.note(RESTART.contains(&at), now);
        let seen = poll(&mut watch, at, now);
        watch.note(seen, now, &restarts);
        let verdict = watch.judge(roll, &restarts, &AcceptedFindings::default(), now);
        if at >= RESTART.end && verdict.awaited.is_empty() {
            return (at, verdict);
        }
    }
    panic!("the verdict has waited beyond its limit");
}

/// Groups without members, of which the busy ones have the last names.
fn make_groups(idle: usize, busy: usize) -> Vec<ListedGroup> {
    let idle = (0..idle).map(|number| format!("idle-{number}"));
    let busy = (0..busy).map(|number| format!("working-{number}"));
    idle.chain(busy).map(|name| ListedGroup { name, has_members: false }).collect()
}

/// Adds one broker's answer. `find_offset` gives `None` for a group that it refuses to describe.
fn answer_for_groups(
    watch: &ClientWatch,
    listed: &[ListedGroup],
    find_offset: impl Fn(&str) -> Option<i64>,
    seen: &mut ClusterActivity,
) {
    for group in listed {
        let activity =
            GroupActivity { has_members: group.has_members, is_in_kraft_mode: true, ..GroupActivity::default() };
        seen.groups.insert(group.name.clone(), activity);
    }
    let chosen = watch.choose_groups(listed);
    assert!(chosen.len() <= 2000);
    for name in chosen {
        let group = seen.groups.get_mut(name).unwrap();
        group.is_asked = true;
        group.committed =
            find_offset(name).map(|offset| CommittedOffsets::from([((Arc::from("t"), PartitionId(0)), offset)]));
    }
    seen.has_all_groups = true;
}

#[test]
fn five_busy_groups_are_served_among_any_number_of_idle_ones() {
    for (idle, brokers) in [(3000, 1), (100_000, 20)] {
        let groups = make_groups(idle, 5);
        let (_, verdict) = await_verdict(|watch, at, _| {
            let mut seen = ClusterActivity::default();
            let find_offset = |name: &str| Some(if name.starts_with("working") { i64::from(at / 2) } else { 1 });
            for listed in groups.chunks(groups.len().div_ceil(brokers)) {
                answer_for_groups(watch, listed, find_offset, &mut seen);
            }
            seen
        });
        assert_eq!(verdict.coverage.served_groups.count, 5);
        assert_eq!(verdict.coverage.idle_groups.count, idle);
        assert_eq!(verdict.coverage.unasked_groups.count, 0);
    }
}

#[test]
fn a_group_that_is_denied_is_not_asked_and_does_not_hold_up_the_verdict() {
    let groups = [ListedGroup { name: "secret".to_owned(), has_members: true }];
    let (second, verdict) = await_verdict(|watch, _, _| {
        let mut seen = ClusterActivity::default();
        answer_for_groups(watch, &groups, |_| None, &mut seen);
        seen
    });
    assert_eq!(second, 3);
    assert_eq!(verdict.coverage.unasked_groups.names, ["secret"]);
    assert_eq!(verdict.coverage.undecided_groups.names, ["secret"]);
    assert_eq!(verdict.coverage.idle_groups.count, 0);
}

#[test]
fn groups_that_are_created_all_the_time_do_not_hold_up_the_verdict() {
    let (second, verdict) = await_verdict(|watch, at, _| {
        let mut seen = ClusterActivity::default();
        answer_for_groups(watch, &make_groups(usize::try_from(at).unwrap(), 0), |_| Some(1), &mut seen);
        seen
    });
    // The group that has appeared at the end of the restart may be older, so it is read twice.
    assert_eq!(second, 7);
    assert_eq!(verdict.coverage.unasked_groups.count, 0);
}

#[test]
fn every_topic_gets_its_turn() {
    let sizes = BTreeMap::from_iter((0..30).map(|number| (Arc::<str>::from(format!("t{number:02}")), 10_000)));
    let (_, verdict) = await_verdict(|watch, at, now| {
        let mut seen = ClusterActivity::default();
        for name in watch.choose_topics(&sizes, now) {
            let end = if &*name == "t29" { i64::from(at) } else { 1 };
            let offsets = PartitionOffsets { high_watermark: end, last_stable: end, is_in_kraft_mode: true };
            seen.topics.insert(name, vec![(PartitionId(0), offsets)]);
        }
        assert_eq!(seen.topics.len(), 5);
        seen
    });
    assert_eq!(verdict.coverage.served_topics.names, ["t29"]);
    assert_eq!(verdict.coverage.idle_topics.count, 29);
}
