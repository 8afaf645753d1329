//! The rows of the roll call about topics and groups, and the counts of what has no row. Pure.

use control_protocol::verdict::ClientAnswer::{NotAsked, NotSeen, Served};
use control_protocol::verdict::RowSubject::{Broker, Group, Other, Partition, Topic};
use control_protocol::verdict::{
    ClientAnswer, ClientCoverage, ClientVerdict, NameSample, RollCall, RollCallRow, RowSubject,
};
use diagnostics::{Acceptance, Code, counted};

use super::rows::{ClientEvidence, RollCallOccasion};

const UNLISTED_GROUPS: &str = "the groups there, because the controller has no current list of them";

/// For example "2 topics and 1 group"; `None` if there are neither.
fn count_topics_and_groups(topics: usize, groups: usize) -> Option<String> {
    let mut parts = Vec::new();
    for (count, noun) in [(topics, "topic"), (groups, "group")] {
        if count > 0 {
            parts.push(counted(count, noun));
        }
    }
    if parts.is_empty() { None } else { Some(parts.join(" and ")) }
}

/// What must be accepted to go on without these groups. If the sample lacks some names, only `*` covers them.
fn list_acceptances(groups: &NameSample) -> Vec<Acceptance> {
    if groups.count > groups.names.len() {
        return vec![Acceptance::new(Code::GroupStalled, '*')];
    }
    let mut acceptances = Vec::new();
    for name in &groups.names {
        // A group's name may be empty or have any character, but an acceptance must be typed, and a comma ends it.
        let typable =
            name.split(|character: char| character == ',' || character.is_control()).next().unwrap_or_default();
        let is_whole = !name.is_empty() && typable == name.as_str();
        let thing = if is_whole { name.clone() } else { format!("{typable}*") };
        acceptances.push(Acceptance::new(Code::GroupStalled, thing));
    }
    acceptances
}

/// The rows for what could hide a stalled group. They stop the finalization.
pub(super) fn list_undecided(coverage: &ClientCoverage) -> Vec<RollCallRow> {
    let ClientCoverage { undecided_groups, unasked_brokers, .. } = coverage;
    let mut rows = Vec::new();
    if undecided_groups.count > 0 {
        let detail = "there are members, and it is not known whether they have stalled";
        let row = RollCallRow::new(NotSeen, Group, undecided_groups.clone(), detail);
        rows.push(RollCallRow { accept: list_acceptances(undecided_groups), ..row });
    }
    if unasked_brokers.count > 0 {
        let row = RollCallRow::new(NotAsked, Broker, unasked_brokers.clone(), UNLISTED_GROUPS);
        rows.push(RollCallRow { accept: vec![Acceptance::new(Code::GroupStalled, '*')], ..row });
    }
    rows
}

impl ClientEvidence {
    pub(super) fn judge_usage(&self, occasion: RollCallOccasion) -> Vec<RollCallRow> {
        let make_remark = |text: String| RollCallRow::new(NotSeen, Other, NameSample::default(), text);
        let Some(ClientVerdict { coverage, unseen, remarks, .. }) = &self.verdict else {
            return vec![make_remark("topics and groups, which are no longer watched after finalize".to_owned())];
        };

        let lists: [(ClientAnswer, RowSubject, &NameSample, &str); 8] = [
            (Served, Topic, &coverage.served_topics, "written at the new release"),
            (Served, Group, &coverage.served_groups, "committed at the new release"),
            (NotSeen, Topic, &coverage.silent_topics, "written before the last restart, and not since"),
            (NotSeen, Partition, &coverage.silent_partitions, "written before the last restart, and not since"),
            (
                NotSeen,
                Group,
                &coverage.silent_groups,
                "no new offset since the last restart, although there are members",
            ),
            (NotSeen, Group, &coverage.empty_groups, "no new offset since the last restart, and no members"),
            (NotAsked, Topic, &coverage.unasked_topics, "the offsets were not read often enough to tell"),
            (NotAsked, Group, &coverage.unasked_groups, "the offsets were not read often enough to tell"),
        ];
        let mut rows = Vec::new();
        for (answer, subject, names, detail) in lists {
            rows.push(RollCallRow::new(answer, subject, names.clone(), detail));
        }

        let is_last = occasion == RollCallOccasion::Finalization;
        for (groups, detail) in [
            (&coverage.stalled_groups, "stalled: there are members and new messages, but no new offset is committed"),
            (&coverage.partly_stuck_groups, "commits, but not for every partition that has new messages"),
        ] {
            let accept = if is_last { list_acceptances(groups) } else { Vec::new() };
            rows.push(RollCallRow { accept, ..RollCallRow::new(NotSeen, Group, groups.clone(), detail) });
        }
        if is_last {
            rows.extend(list_undecided(coverage));
        } else {
            // After a restart a stalled group is undecided for a while, and may look idle meanwhile.
            let with_row = [&coverage.served_groups, &coverage.silent_groups, &coverage.unasked_groups];
            let has_row = |name: &&String| with_row.iter().any(|groups| groups.names.contains(name));
            let undecided = coverage.undecided_groups.names.iter().filter(|name| !has_row(name)).collect();
            rows.push(RollCallRow::new(
                NotAsked,
                Group,
                undecided,
                "not read for long enough to tell whether the members have stalled",
            ));
            rows.push(RollCallRow::new(NotAsked, Broker, coverage.unasked_brokers.clone(), UNLISTED_GROUPS));
        }

        if let Some(things) = count_topics_and_groups(coverage.topics_on_zookeeper, coverage.groups_on_zookeeper) {
            rows.push(make_remark(format!("{things}: only in use at brokers on ZooKeeper since the last restart")));
        }
        rows.extend(unseen.iter().chain(remarks).cloned().map(make_remark));
        rows
    }

    /// Adds what is counted for the headline, or in place of a row.
    pub(super) fn add_counts(&self, mut roll_call: RollCall) -> RollCall {
        for broker in self.brokers.values() {
            let log = broker.reading.as_ref().ok().and_then(|reading| reading.log.as_ref().ok());
            if !log.is_some_and(|log| log.reaches_start) {
                roll_call.logs_unread += 1;
            }
        }

        let Some(ClientVerdict { coverage, .. }) = &self.verdict else { return roll_call };
        roll_call.groups_stalled = coverage.stalled_groups.count + coverage.partly_stuck_groups.count;
        roll_call.idle_topics = coverage.idle_topics.clone();
        roll_call.idle_groups = coverage.idle_groups.clone();
        if let Some(things) = count_topics_and_groups(coverage.idle_topics.count, coverage.idle_groups.count) {
            roll_call.evidence.push(format!("{things} stayed idle while the controllers watched"));
        }
        roll_call
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn take_roll_call(coverage: &ClientCoverage, occasion: RollCallOccasion, accepted: &str) -> RollCall {
        let verdict = ClientVerdict { coverage: coverage.clone(), ..ClientVerdict::default() };
        let evidence = ClientEvidence { verdict: Some(verdict), ..ClientEvidence::default() };
        evidence.take_roll_call(occasion, &accepted.parse().unwrap())
    }

    fn list_blockers(coverage: &ClientCoverage, occasion: RollCallOccasion, accepted: &str) -> String {
        let roll_call = take_roll_call(coverage, occasion, accepted);
        let blocking = roll_call.rows.iter().filter(|row| row.is_blocking());
        Vec::from_iter(blocking.flat_map(|row| &row.accept).map(ToString::to_string)).join(",")
    }

    fn make_names(count: usize) -> NameSample {
        (0..count).map(|number| format!("g{number}")).collect()
    }

    #[test]
    fn idle_topics_and_groups_are_counted_and_have_no_row() {
        let coverage =
            ClientCoverage { idle_topics: make_names(1), idle_groups: make_names(3000), ..ClientCoverage::default() };
        let roll_call = take_roll_call(&coverage, RollCallOccasion::Finalization, "");
        assert!(roll_call.rows.iter().all(|row| ![Topic, Group].contains(&row.subject)));
        let sentence = "1 topic and 3000 groups stayed idle while the controllers watched".to_owned();
        assert!(roll_call.evidence.contains(&sentence));
        assert_eq!(roll_call.idle_topics, coverage.idle_topics);
        assert_eq!(roll_call.idle_groups, coverage.idle_groups);
    }

    #[test]
    fn a_group_that_may_have_stalled_does_not_hide_among_the_idle_ones() {
        let empty = ClientCoverage::default;
        let coverage = ClientCoverage { idle_groups: make_names(2), undecided_groups: make_names(1), ..empty() };
        let rows = take_roll_call(&coverage, RollCallOccasion::Inquiry, "").rows;
        assert!(rows.iter().any(|row| row.answer == NotAsked && row.things == make_names(1)), "{rows:?}");
    }

    #[test]
    fn only_the_finalization_is_stopped_by_a_group_that_has_stalled_or_may_have() {
        let empty = ClientCoverage::default;
        let stalled = |stalled_groups| ClientCoverage { stalled_groups, ..empty() };
        for (coverage, needed) in [
            (ClientCoverage { silent_groups: make_names(1), empty_groups: make_names(1), ..empty() }, ""),
            (ClientCoverage { unasked_topics: make_names(1), unasked_groups: make_names(1), ..empty() }, ""),
            (stalled(make_names(2)), "GROUP_STALLED:g0,GROUP_STALLED:g1"),
            (stalled(make_names(201)), "GROUP_STALLED:*"),
            (stalled(NameSample::from_iter(["a,b", "c\nd"])), "GROUP_STALLED:a*,GROUP_STALLED:c*"),
            (stalled(NameSample::from_iter([""])), "GROUP_STALLED:*"),
            (ClientCoverage { partly_stuck_groups: make_names(1), ..empty() }, "GROUP_STALLED:g0"),
            (ClientCoverage { undecided_groups: make_names(1), ..empty() }, "GROUP_STALLED:g0"),
            (ClientCoverage { unasked_brokers: NameSample::from_iter(["1"]), ..empty() }, "GROUP_STALLED:*"),
        ] {
            assert_eq!(list_blockers(&coverage, RollCallOccasion::Inquiry, ""), "");
            assert_eq!(list_blockers(&coverage, RollCallOccasion::Finalization, ""), needed);
            assert_eq!(list_blockers(&coverage, RollCallOccasion::Finalization, "GROUP_STALLED:other"), needed);
            assert_eq!(list_blockers(&coverage, RollCallOccasion::Finalization, needed), "");
        }
    }
}
