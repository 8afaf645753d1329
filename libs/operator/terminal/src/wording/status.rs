//! The status of one controller.

use std::time::Duration;

use control_protocol::{
    HeldBackReport, IgnoredRequestReport, MemberReport, MirrorReport, NOT_RUNNING, QuorumReport, SILENT_MS,
    ServedReport, StatusReport,
};
use migration::DriverState;

use super::duration::format_millis;
use super::{describe_modes, format_duration};
use super::{describe_remedy, labelled_lines};
use crate::wording::{counted, ids};

/// How many entries of a long list are shown.
const SHOWN_MAX: usize = 10;

/// Everything in the status of one controller. `now_ms` counts from 1970.
pub fn describe_status(status: &StatusReport, now_ms: i64) -> Vec<String> {
    let mut lines = describe_state(status, now_ms);
    lines.extend(describe_log(status));
    lines.extend(describe_zookeeper_lag(status));
    lines.extend(describe_zookeeper_problems(status));
    lines.extend(status.mirrors.iter().flat_map(describe_mirror));
    lines.extend(describe_brokers(status));
    lines.extend(status.build.iter().map(|build| format!("this controller runs zk2kraft {build}")));
    lines
}

/// The migration's state, and why it stays there.
fn describe_state(status: &StatusReport, now_ms: i64) -> Vec<String> {
    let mut lines = vec![format!("{} (log: {})", name_state(status), status.migration_state)];
    if let Some(since) = status.since_ms {
        lines.push(format!("  for {}", format_millis(now_ms - since)));
    }
    if let Some(reason) = &status.reason {
        let reason = if status.waits_for_brokers { "the brokers, see below" } else { reason };
        lines.extend(labelled_lines("  why: ", reason));
    }
    lines.extend(status.remedies.iter().map(|remedy| format!("  next: {}", describe_remedy(remedy))));

    if status.attempt > 1 {
        lines.push(format!("  {} attempts so far", status.attempt));
    }
    if status.reason.is_some()
        && let Some(waiting) = status.waiting_ms
    {
        let next = match status.next_attempt_ms {
            Some(ms) => format!("next attempt in {}", format_millis(ms)),
            None => "no retry is planned".to_owned(),
        };
        lines.push(format!("  has been waiting for {}; {next}", format_millis(waiting)));
    }

    lines.extend(status.warnings.iter().flat_map(|warning| labelled_lines("  WARNING: ", warning)));
    if let Some(ms) = status.finalized_in_ms {
        lines.push(format!("  the migration will be finalized in {}, which can't be undone", format_millis(ms)));
    }
    if status.finalized {
        lines.push("the migration is finalized: ZooKeeper is no longer written to and can be shut down".to_owned());
    }
    lines.extend(describe_modes(&status.modes));
    lines
}

/// Which controller this is, where its log ends, and its quorum.
fn describe_log(status: &StatusReport) -> Vec<String> {
    let mut lines = vec![format!("cluster {}, node {}, {}", status.cluster_id, status.node_id, status.data_dir)];
    if let Some(zookeeper) = &status.zookeeper {
        lines.push(format!("ZooKeeper {zookeeper}"));
    }
    lines.push(format!(
        "log ends at offset {}, epoch {}; {}, {}",
        status.log_end_offset,
        status.log_epoch,
        counted(status.topics, "topic"),
        counted(status.partitions, "partition")
    ));
    lines.extend(status.quorum.iter().flat_map(describe_quorum));
    if let Some(claim) = &status.claim {
        lines.push(format!("holds ZooKeeper's controller role, with epoch {}", claim.zk_epoch));
    }
    lines
}

fn describe_zookeeper_lag(status: &StatusReport) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(lag) = status.lag_records {
        let line = match status.lag_ms {
            _ if lag == 0 => describe_completeness(status),
            Some(ms @ ..1000) => format!("ZooKeeper is {lag} records behind, the first of them {ms} ms old"),
            Some(ms) => format!("ZooKeeper is {lag} records behind, the first of them {} old", format_millis(ms)),
            None => format!("ZooKeeper is {lag} records behind"),
        };
        lines.push(line);
    }
    if let Some(closed) = status.gate.as_ref().and_then(|gate| gate.closed_ms) {
        let closed = format_duration(Duration::from_millis(closed));
        lines.push(format!("ZooKeeper is too far behind: administrative changes have had to wait for {closed}"));
    }
    lines
}

/// Where ZooKeeper and the log differ, and what others have written to ZooKeeper.
fn describe_zookeeper_problems(status: &StatusReport) -> Vec<String> {
    let mut lines = Vec::new();
    lines.extend(status.unrepresentable.iter().take(SHOWN_MAX).map(|what| format!("  ZooKeeper can't hold {what}")));
    if status.unrepresentable_count > SHOWN_MAX as u64 {
        lines.push("  ... (`status --json` lists more)".to_owned());
    }

    for HeldBackReport { path, reason, next } in status.held_back.iter().take(SHOWN_MAX) {
        lines.push(format!("HELD BACK in ZooKeeper, where brokers in KRaft mode don't see it: {path}: {reason}"));
        lines.push(format!("  next: {next}"));
    }
    if !status.held_back.is_empty() {
        lines.push(
            "  if a config is still listed afterwards, set it to a short value with `kafka-configs`, then delete it"
                .to_owned(),
        );
    }
    if status.held_back_count > SHOWN_MAX as u64 {
        lines
            .push(format!("  ... and {} more (`status --json` lists them)", status.held_back_count - SHOWN_MAX as u64));
    }

    for IgnoredRequestReport { path, reason, next } in status.ignored_requests.iter().take(SHOWN_MAX) {
        let next = describe_remedy(next);
        lines.push(format!("IGNORED: {path}: {reason}"));
        lines.push(format!("  next: {next}"));
    }
    if status.ignored_requests.len() > SHOWN_MAX {
        lines
            .push(format!("  ... and {} more (`status --json` lists them)", status.ignored_requests.len() - SHOWN_MAX));
    }

    if status.hold_given_up {
        lines.push("the log no longer reaches back to ZooKeeper's position: a full sync will follow".to_owned());
    }
    if status.foreign_writes > 0 {
        lines.push(format!("ANOTHER CLIENT WRITES TO ZOOKEEPER: noticed {} times", status.foreign_writes));
    }
    lines
}

fn describe_mirror(mirror: &MirrorReport) -> Vec<String> {
    let lag = match mirror.lag_records {
        None => String::new(),
        Some(0) => ", has everything".to_owned(),
        Some(lag) => format!(", {} behind", counted(lag, "record")),
    };
    let mut lines = vec![format!("mirror {}: {}{lag}", mirror.name, mirror.state)];
    if let Some(error) = &mirror.last_error {
        lines.extend(labelled_lines("  why: ", error));
    }
    if let Some(divergent @ 1..) = mirror.divergent {
        lines.push(format!("  WARNING: its last comparison with the log found {}", counted(divergent, "difference")));
    }
    lines
}

fn describe_brokers(status: &StatusReport) -> Vec<String> {
    let mut lines = Vec::new();
    // `/brokers/ids` is only read by a running controller.
    if status.process.is_some() {
        lines.push(format!("brokers in /brokers/ids: {}", ids(status.brokers.iter().map(|broker| broker.id))));
    }
    for broker in &status.brokers {
        if let Some(reason) = &broker.malformed {
            lines.push(format!("  broker {} has a malformed registration: {reason}", broker.id));
        }
    }

    lines.extend(
        status.served.iter().flatten().flat_map(ServedReport::list_obstacles).map(|obstacle| format!("  {obstacle}")),
    );
    for broker in &status.unready {
        lines.extend(broker.reasons.iter().map(|reason| format!("  broker {} {reason}", broker.id)));
        lines.extend(broker.warnings.iter().map(|warning| format!("  WARNING: broker {} {warning}", broker.id)));
    }
    if !status.unserved_brokers.is_empty() {
        lines.push(format!(
            "NO CONTROLLER SERVES BROKERS {}: no leaders are elected for their partitions, and they see changes \
                 only in ZooKeeper",
            ids(status.unserved_brokers.iter().copied())
        ));
    }
    lines
}

/// The state to print: the driver's, or FINALIZED if nothing is left to do after the finalization.
pub fn name_state(status: &StatusReport) -> &str {
    let is_over = status.finalized && status.process.is_some();
    if is_over {
        return "FINALIZED";
    }
    status.driver_state.map_or(NOT_RUNNING, DriverState::name)
}

/// How complete ZooKeeper is once no change is in flight, in words.
pub fn describe_completeness(status: &StatusReport) -> String {
    match status.unrepresentable_count {
        0 => "ZooKeeper has everything".to_owned(),
        1 => "ZooKeeper has everything but 1 thing that it can't hold".to_owned(),
        count => format!("ZooKeeper has everything but {count} things that it can't hold"),
    }
}

/// What a driver state means, in words.
pub fn explain_state(state: migration::DriverState, decision: Option<migration::DriverDecision>) -> &'static str {
    use migration::DriverState as S;
    match state {
        S::Inactive if decision == Some(migration::DriverDecision::Finalized) => {
            "the migration is finalized; ZooKeeper is no longer written to and can be shut down"
        }
        S::Inactive if decision == Some(migration::DriverDecision::PlainKRaft) => {
            "a KRaft cluster that has nothing to migrate"
        }
        S::Inactive => "this controller does not lead",
        S::WaitForControllerQuorum => "reading the log",
        S::WaitForBrokers => "checking the brokers, and whether everything can be copied",
        S::BecomeController => "taking the controller role in ZooKeeper",
        S::ZkMigration => "copying ZooKeeper into the log",
        S::SyncKRaftToZk => "bringing ZooKeeper in line with the log",
        S::KRaftControllerToBrokerComm => "sending all metadata to the brokers in ZooKeeper mode",
        S::DualWrite => "every change goes to the log and to ZooKeeper",
        S::Blocked => "blocked",
        S::ZkGoverned => "another controller was active in ZooKeeper",
        _ => "",
    }
}

/// A line for the quorum, and one for each member; none for a quorum of one.
fn describe_quorum(quorum: &QuorumReport) -> Vec<String> {
    if quorum.members.len() < 2 {
        return Vec::new();
    }
    let leader = match quorum.leader {
        Some(leader) => format!("controller {leader} leads in epoch {}", quorum.epoch),
        None => format!("no leader; epoch {}", quorum.epoch),
    };
    let mut lines =
        vec![format!("quorum: {leader}{}", if quorum.majority { "" } else { "; NO MAJORITY can be reached" })];
    lines.extend(quorum.members.iter().map(describe_member));
    lines
}

fn describe_member(member: &MemberReport) -> String {
    let voter = if member.voter { "" } else { ", does not vote" };
    let state = match (member.end_offset, member.lag_records, member.silent_ms) {
        (Some(end), Some(0), _) => format!("log ends at {end}"),
        (Some(end), Some(lag), _) => format!("log ends at {end}, {lag} records behind"),
        (_, _, Some(silent @ ..SILENT_MS)) => {
            format!("heard from {silent} ms ago, but has not reported where its log ends")
        }
        (_, _, Some(silent)) => format!("SILENT for {} s", silent / 1000),
        _ => "was never heard from".to_owned(),
    };
    format!("  controller {} at {}: {state}{voter}", member.id, member.address)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use control_protocol::{BrokerModes, BrokerReport, ClaimReport, ControllerReport, GateReport, UnreadyReport};

    use metadata_core::record::ZkMigrationState;

    use super::*;

    fn member(id: i32, end: Option<i64>, own_end: i64) -> MemberReport {
        MemberReport {
            id,
            address: format!("h:{id}"),
            voter: id != 3,
            end_offset: end,
            lag_records: end.map(|end| own_end - end),
            silent_ms: (id != 2).then_some(17_100),
        }
    }

    #[test]
    fn a_status_names_unserved_brokers() {
        let status = StatusReport {
            build: None,
            direction: control_protocol::roll::RollDirection::Forward,
            sealed: false,
            on_trial: false,
            remedies: Vec::new(),
            waits_for_brokers: false,
            modes: BrokerModes::default(),
            taking_over: false,
            driver_state: Some(DriverState::DualWrite),
            migration_state: ZkMigrationState::Migration,
            reason: Some("one\ntwo".into()),
            decision: Some("DUAL_WRITE".into()),
            warnings: vec!["controller 7 lacks it".into()],
            waiting_ms: Some(61_000),
            next_attempt_ms: Some(2_000),
            finalized_in_ms: Some(59_000),
            finalized: false,
            warning_codes: Vec::new(),
            since_ms: Some(0),
            attempt: 3,
            cluster_id: "c".into(),
            node_id: 3000,
            data_dir: "/d".into(),
            process: Some(1),
            zookeeper: Some("zk:1".into()),
            metadata_version: Some("3.9-IV0".into()),
            log_end_offset: 10,
            log_epoch: 1,
            lag_records: Some(2),
            lag_ms: Some(5),
            claim: Some(ClaimReport { zk_epoch: 7, zk_version: 7, kraft_epoch: 1 }),
            dual_write_records: 0,
            gate: Some(GateReport {
                lag_records_max: 1,
                lag_ms_max: 1,
                closed_ms: Some(65_000),
                waiting: 0,
                waited: 0,
                timed_out: 0,
                zookeeper_blocking_kraft_ms: 0,
            }),
            unrepresentable: Vec::new(),
            unrepresentable_count: 0,
            held_back: Vec::new(),
            held_back_count: 0,
            ignored_requests: vec![IgnoredRequestReport {
                path: "/admin/delete_topics/orders".into(),
                reason: "a tool that writes to ZooKeeper has asked to delete topic orders".into(),
                next: "delete the znode".into(),
            }],
            client_requests: Default::default(),
            foreign_writes: 0,
            hold_given_up: false,
            copy: None,
            sync: None,
            topics: 1,
            partitions: 2,
            brokers: vec![BrokerReport {
                id: 1,
                endpoints: BTreeMap::new(),
                rack: None,
                malformed: Some("no port".into()),
            }],
            relayed_brokers: Default::default(),
            served: Some(vec![
                ServedReport { id: 1, ..ServedReport::default() },
                ServedReport { id: 3, lacks: vec!["has not asked".into()], ..ServedReport::default() },
            ]),
            unready: vec![UnreadyReport {
                id: 2,
                registered: Some(7),
                fenced: Some(true),
                replicas: 3,
                reasons: vec!["is not registered".into()],
                warnings: vec!["has an odd id".into()],
            }],
            unserved_brokers: vec![1, 2],
            controllers: vec![ControllerReport {
                id: 3000,
                migration_enabled: Some(true),
                metadata_versions: None,
                zookeeper_fingerprint: None,
            }],
            quorum: None,
            mirrors: Vec::new(),
        };
        let lines = describe_status(&status, 3_725_000);
        for expected in [
            "DUAL_WRITE (log: MIGRATION)",
            "  for 1 h 2 min",
            "  why: one",
            "       two",
            "  has been waiting for 1 min 1 s; next attempt in 2 s",
            "  WARNING: controller 7 lacks it",
            "ZooKeeper is too far behind: administrative changes have had to wait for 1 min 5 s",
            "ZooKeeper is 2 records behind, the first of them 5 ms old",
            "  broker 1 has a malformed registration: no port",
            "  broker 3 has not asked",
            "IGNORED: /admin/delete_topics/orders: a tool that writes to ZooKeeper has asked to delete topic orders",
            "  broker 2 is not registered",
            "  WARNING: broker 2 has an odd id",
        ] {
            assert!(lines.iter().any(|line| line == expected), "{expected}: {lines:#?}");
        }
        for (process, state) in [(Some(1), "FINALIZED (log: POST_MIGRATION)"), (None, "INACTIVE (log: POST_MIGRATION)")]
        {
            let driver_state = Some(DriverState::Inactive);
            let migration_state = ZkMigrationState::PostMigration;
            let over = StatusReport { driver_state, migration_state, finalized: true, process, ..status.clone() };
            assert_eq!(describe_status(&over, 0)[0], state);
        }
        let waits = StatusReport {
            reason: Some("broker 2 is not registered".to_owned()),
            waits_for_brokers: true,
            ..status.clone()
        };
        assert!(describe_status(&waits, 3_725_000).iter().any(|line| line == "  why: the brokers, see below"));
        assert!(lines.last().unwrap().starts_with("NO CONTROLLER SERVES BROKERS 1, 2:"));
        let status = StatusReport { lag_records: Some(0), ..status };
        assert!(describe_status(&status, 0).contains(&"ZooKeeper has everything".to_owned()));
        let unrepresentable = (0..100).map(|number| format!("topic {number}: too large")).collect();
        let status = StatusReport { unrepresentable, unrepresentable_count: 120, ..status };
        let lines = describe_status(&status, 0);
        for expected in [
            "ZooKeeper has everything but 120 things that it can't hold",
            "  ZooKeeper can't hold topic 9: too large",
            "  ... (`status --json` lists more)",
        ] {
            assert!(lines.iter().any(|line| line == expected), "{expected}: {lines:#?}");
        }
        assert!(!lines.iter().any(|line| line.contains("topic 10")));
        let held_back = |number: i32| HeldBackReport {
            path: format!("/config/topics/t{number}"),
            reason: "`plugin`: too long".to_owned(),
            next: "delete it".to_owned(),
        };
        let status = StatusReport { held_back: (0..12).map(held_back).collect(), held_back_count: 12, ..status };
        let lines = describe_status(&status, 0);
        for expected in [
            "HELD BACK in ZooKeeper, where brokers in KRaft mode don't see it: /config/topics/t9: `plugin`: too long",
            "  next: delete it",
            "  ... and 2 more (`status --json` lists them)",
        ] {
            assert!(lines.iter().any(|line| line == expected), "{expected}: {lines:#?}");
        }
        let json = serde_json::to_string(&status).unwrap();
        assert_eq!(serde_json::from_str::<StatusReport>(&json).unwrap(), status);
    }

    #[test]
    fn each_mirror_has_its_state_its_lag_and_its_trouble() {
        let mirror = |name: &str, state: &str, lag_records| MirrorReport {
            name: name.to_owned(),
            state: state.to_owned(),
            lag_records,
            last_error: None,
            divergent: Some(0),
        };
        let mirrors = vec![
            mirror("a", "STANDBY", None),
            MirrorReport { divergent: Some(2), ..mirror("b", "FOLLOWING", Some(0)) },
            MirrorReport { last_error: Some("the disk is full".to_owned()), ..mirror("c", "RETRYING", Some(1)) },
        ];
        let status = StatusReport { mirrors, ..StatusReport::default() };
        let lines = describe_status(&status, 0);
        assert_eq!(
            lines[lines.len() - 5..],
            [
                "mirror a: STANDBY",
                "mirror b: FOLLOWING, has everything",
                "  WARNING: its last comparison with the log found 2 differences",
                "mirror c: RETRYING, 1 record behind",
                "  why: the disk is full",
            ]
        );
        let json = serde_json::to_string(&status).unwrap();
        assert_eq!(serde_json::from_str::<StatusReport>(&json).unwrap(), status);
    }

    #[test]
    fn the_members_are_told_a_line_each() {
        let mut report = QuorumReport {
            leader: Some(1),
            epoch: 4,
            voter: true,
            majority: true,
            members: vec![member(0, Some(40), 40), member(1, Some(30), 40), member(2, None, 40), member(3, None, 40)],
        };
        let just_heard = MemberReport { silent_ms: Some(80), ..member(3, None, 40) };
        assert_eq!(
            describe_quorum(&report),
            [
                "quorum: controller 1 leads in epoch 4",
                "  controller 0 at h:0: log ends at 40",
                "  controller 1 at h:1: log ends at 30, 10 records behind",
                "  controller 2 at h:2: was never heard from",
                "  controller 3 at h:3: SILENT for 17 s, does not vote",
            ]
        );
        report.members = vec![
            MemberReport { silent_ms: Some(0), ..member(0, Some(40), 40) },
            MemberReport { silent_ms: Some(11_200), ..member(1, Some(40), 40) },
            member(2, None, 40),
            just_heard,
        ];
        assert_eq!(
            report.describe_silent_members(),
            [
                "controller 1 at h:1 has sent nothing for 11 s: check its log, and start it",
                "controller 2 at h:2 has never sent anything: check its log, and start it",
            ]
        );
        assert!(describe_quorum(&report)[4].contains("heard from 80 ms ago"), "{:?}", describe_quorum(&report));
        report.leader = None;
        report.majority = false;
        assert_eq!(describe_quorum(&report)[0], "quorum: no leader; epoch 4; NO MAJORITY can be reached");
        report.members.truncate(1);
        assert_eq!(describe_quorum(&report), [""; 0], "a quorum of one has nothing to report");
    }

    #[test]
    fn a_broker_that_is_down_is_named() {
        use control_protocol::RegisteredMode::{FencedInKraftMode, OnZooKeeper};
        let modes = [(1, FencedInKraftMode), (2, OnZooKeeper), (10, OnZooKeeper)];
        let line = describe_modes(&modes.into_iter().map(|(id, mode)| (id.into(), mode)).collect());
        assert_eq!(line.unwrap(), "1 of 3 brokers in KRaft mode; still to be restarted: 2, 10; down or starting: 1");
        assert_eq!(describe_modes(&BrokerModes::default()), None);
    }
}
