use control_protocol::{MemberReport, ProgramBuild, QuorumReport, StatusReport};
use metadata_core::record::ZkMigrationState;

use super::*;
use crate::port::ControllerState;

/// A machine for each letter. In upper case its controller runs, and `L` leads; with it `change` is applied to their
/// status.
pub(crate) fn survey(letters: &str, change: impl Fn(&mut StatusReport)) -> ClusterSurvey {
    use DataDirState::{Absent, HandedOver, KafkaInCharge, KafkaStarted, KafkaStopped, Ours, RolledBack};
    let leader = letters.find('L').map(|at| 3000 + i32::try_from(at).unwrap());
    let machine = |(id, letter): (i32, char)| {
        let data_dir = match letter {
            '-' | '?' => Absent,
            'r' => RolledBack,
            'h' => HandedOver,
            'd' => KafkaStopped,
            's' => KafkaStarted,
            'k' | '.' => KafkaInCharge,
            _ => Ours,
        };
        let member = |id| MemberReport {
            id,
            address: String::new(),
            voter: true,
            end_offset: None,
            lag_records: None,
            silent_ms: Some(0),
        };
        let quorum =
            QuorumReport { leader, epoch: 1, voter: true, majority: true, members: (3000..3003).map(member).collect() };
        let mut status =
            StatusReport { quorum: Some(quorum), build: Some(ProgramBuild::own().clone()), ..StatusReport::default() };
        change(&mut status);
        let status = letter.is_ascii_uppercase().then(|| Box::new(status));
        let state = ControllerState { data_dir, has_program: letter != '.', status, ..ControllerState::default() };
        let state = if letter == '?' { Err(Failure::failed("no route")) } else { Ok(state) };
        SurveyedMachine { id: NodeId(id), host: format!("c{}", id - 2999), state }
    };
    let controllers = ControllerSurvey { machines: (3000..).zip(letters.chars()).map(machine).collect() };
    ClusterSurvey {
        route: MigrationRoute {
            cluster: "id".to_owned(),
            release: "kafka_2.13-4.4.0".to_owned(),
            ..MigrationRoute::default()
        },
        modes: controllers.newest_status().map(|status| Ok(status.modes.clone())),
        roll: Some(Ok(RollReport::default())),
        controllers,
        zookeeper: None,
        health: None,
        features: None,
        brokers: BTreeMap::new(),
        lacking_agent: BTreeSet::new(),
    }
}

pub(crate) fn copy(status: &mut StatusReport, in_kraft_mode: &[i32], remaining: &[i32]) {
    status.migration_state = ZkMigrationState::Migration;
    let migrated = in_kraft_mode.iter().map(|id| (NodeId(*id), RegisteredMode::InKraftMode));
    status.modes = migrated.chain(remaining.iter().map(|id| (NodeId(*id), RegisteredMode::OnZooKeeper))).collect();
}

#[test]
fn a_stage_is_done_only_if_the_machines_show_it() {
    use crate::StageName::{Brokers, CleanUp, Controllers, Finalize, Finish, HandOver, Takeover};
    type Change = fn(&mut StatusReport);
    let waiting: Change = |_| {};
    let half_way: Change = |status| copy(status, &[1], &[2]);
    let rolled: Change = |status| copy(status, &[1, 2], &[]);
    let on_trial: Change = |status| {
        copy(status, &[], &[1]);
        status.taking_over = true;
    };
    let finalized: Change = |status| status.finalized = true;
    for (letters, change, stage, can_be_undone) in [
        ("---", waiting, Some(Controllers), Some(true)),
        ("--?", waiting, Some(Controllers), None),
        ("rrr", waiting, Some(Controllers), Some(true)),
        ("ooo", waiting, Some(Controllers), None),
        ("LFo", waiting, Some(Controllers), Some(true)),
        ("LFF", waiting, Some(Takeover), Some(true)),
        ("LFF", on_trial, Some(Takeover), Some(true)),
        ("L?F", half_way, Some(Brokers), Some(true)),
        ("Foo", half_way, Some(Brokers), None),
        ("LFF", rolled, Some(Finalize), Some(true)),
        ("Foo", finalized, Some(HandOver), Some(false)),
        ("hoo", waiting, Some(HandOver), Some(false)),
        ("sss", waiting, Some(HandOver), Some(false)),
        ("kkh", waiting, Some(HandOver), Some(false)),
        ("ddd", waiting, Some(HandOver), Some(false)),
        ("kk-", waiting, Some(HandOver), Some(false)),
        ("..?", waiting, Some(HandOver), Some(false)),
        ("kks", waiting, Some(CleanUp), Some(false)),
        ("..k", waiting, Some(CleanUp), Some(false)),
        ("...", waiting, Some(Finish), Some(false)),
    ] {
        let survey = survey(letters, change);
        assert_eq!((survey.stage(), survey.controllers.can_be_undone()), (stage, can_be_undone), "{letters}");
    }
}

#[test]
fn the_migration_is_complete_only_if_kafka_has_shown_raised_features() {
    use crate::MigrationOutcome::{AwaitingFeatures, Complete, Finalized, WithWayBack};
    use crate::StageName::{CleanUp, Finish};
    for (letters, features, stage, outcome) in [
        ("...", Ok(FeatureState::Raised), None, Complete),
        ("...", Ok(FeatureState::Reversible), Some(Finish), WithWayBack),
        ("...", Ok(FeatureState::Unraised), Some(Finish), AwaitingFeatures),
        ("...", Err(Failure::failed("timed out")), Some(Finish), Finalized),
        // Release 0.1.0 raised the features first, and may have been interrupted then.
        ("..k", Ok(FeatureState::Raised), Some(CleanUp), Finalized),
    ] {
        let survey = ClusterSurvey { features: Some(features), ..survey(letters, |_| {}) };
        assert_eq!((survey.stage(), survey.summarize()), (stage, outcome), "{letters} {:?}", survey.features);
    }
}

#[test]
fn a_cluster_has_a_controller_only_if_one_was_seen() {
    let zookeeper = |has_migration, controller| Ok(ZooKeeperState { has_migration, controller, registered: [].into() });
    for (letters, sealed, zookeeper, has_controller) in [
        ("---", false, zookeeper(false, Some(NodeId(1))), true),
        ("---", false, zookeeper(false, None), false),
        ("---", false, Err(Failure::failed("no route")), false),
        ("LFo", false, zookeeper(true, None), true),
        ("LFF", true, zookeeper(true, None), false),
        ("Foo", false, zookeeper(true, None), false),
        ("hhh", false, zookeeper(false, Some(NodeId(1))), false),
        ("kd?", false, zookeeper(true, None), false),
        ("kkd", false, zookeeper(true, None), true),
    ] {
        let change = |status: &mut StatusReport| {
            copy(status, &[1], &[2]);
            status.sealed = sealed;
        };
        let survey = ClusterSurvey { zookeeper: Some(zookeeper), ..survey(letters, change) };
        assert_eq!(survey.require_controller().is_ok(), has_controller, "{letters}");
    }
}
