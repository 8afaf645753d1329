use metadata_core::id::BrokerEpoch;
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::{
    BrokerRegistrationChangeRecord, ConfigRecord, FeatureLevelRecord, PartitionRecord, RegisterBrokerRecord,
};

use super::*;
use crate::testkit::{broker, found, ids, image, partition, then};

fn fenced(id: i32, fenced: bool) -> MetadataRecord {
    BrokerRegistrationChangeRecord {
        broker_id: NodeId(id),
        broker_epoch: BrokerEpoch(id.into()),
        fenced: if fenced { 1 } else { -1 },
        ..BrokerRegistrationChangeRecord::default()
    }
    .into()
}

fn shutting_down(id: i32) -> MetadataRecord {
    BrokerRegistrationChangeRecord {
        broker_id: NodeId(id),
        broker_epoch: BrokerEpoch(id.into()),
        in_controlled_shutdown: 1,
        ..BrokerRegistrationChangeRecord::default()
    }
    .into()
}

fn unclean(resource_type: i8, name: &str, value: &str) -> MetadataRecord {
    ConfigRecord {
        resource_type,
        resource_name: name.into(),
        name: UNCLEAN_ELECTION_ENABLE.into(),
        value: Some(value.into()),
        ..ConfigRecord::default()
    }
    .into()
}

/// Brokers 1 to 3, and two partitions.
fn cluster(state: ZkMigrationState) -> MetadataImage {
    let brokers = [1, 2, 3].map(|id| MetadataRecord::from(broker(id)));
    let partitions = [partition(0, &[1, 2, 3], &[1, 2, 3], 1).into(), partition(1, &[2, 3], &[2, 3], 2).into()];
    image(state, brokers.into_iter().chain(partitions))
}

/// The image after all changes that are due.
fn settled(image: &MetadataImage, in_zookeeper: Option<&BTreeSet<NodeId>>) -> MetadataImage {
    let fitness = ClusterFitness { image, in_zookeeper };
    let due = elections(&fitness, false, usize::MAX);
    let one_by_one =
        image.topics().all_partitions().filter_map(|(place, now)| decide_election(&fitness, false, place, now));
    assert_eq!(due, one_by_one.map(MetadataRecord::from).collect::<Vec<_>>());
    let settled = then(image, &due);
    let again = elections(&ClusterFitness { image: &settled, in_zookeeper }, false, usize::MAX);
    assert_eq!(again, [], "once they are written, nothing more is due");
    settled
}

fn leads(image: &MetadataImage, number: i32) -> (Option<NodeId>, Vec<NodeId>) {
    let partition = found(image, number);
    (partition.leader, partition.isr.to_vec())
}

#[test]
fn a_fenced_broker_leads_nothing_and_is_in_sync_nowhere_and_comes_back() {
    let before = cluster(ZkMigrationState::PostMigration);
    assert_eq!(elections(&ClusterFitness { image: &before, in_zookeeper: None }, false, usize::MAX), []);
    let without = settled(&then(&before, &[fenced(1, true)]), None);
    assert_eq!(leads(&without, 0), (Some(NodeId(2)), ids(&[2, 3])));
    assert_eq!(leads(&without, 1), (Some(NodeId(2)), ids(&[2, 3])), "it had nothing there");
    let none = settled(&then(&without, &[fenced(2, true), fenced(3, true)]), None);
    assert_eq!(leads(&none, 0).0, None);
    assert_eq!(leads(&none, 1).0, None);
    let one = settled(&then(&none, &[fenced(3, false)]), None);
    let last = leads(&none, 0).1;
    assert_eq!(leads(&one, 0).0, last.contains(&NodeId(3)).then_some(NodeId(3)), "only the last replica in sync");
    let all = settled(&then(&one, &[fenced(1, false), fenced(2, false)]), None);
    assert!(leads(&all, 0).0.is_some() && leads(&all, 1).0.is_some());
}

#[test]
fn a_broker_that_shuts_down_or_is_unregistered_hands_over() {
    let before = cluster(ZkMigrationState::None);
    let going = settled(&then(&before, &[shutting_down(2)]), None);
    assert_eq!(leads(&going, 1), (Some(NodeId(3)), ids(&[3])));
    let unregistered = crate::unregister::unregister(&before, NodeId(2)).unwrap();
    let gone = settled(&then(&before, &unregistered.records), None);
    assert_eq!(leads(&gone, 0), (Some(NodeId(1)), ids(&[1, 3])));
}

/// S26: right after the copy all brokers are fenced, and keep leading.
#[test]
fn a_fenced_broker_in_zookeeper_mode_that_is_there_keeps_what_it_has() {
    let migrating = |id| {
        let record =
            metadata_core::record::RegisterBrokerRecord { is_migrating_zk_broker: true, fenced: true, ..broker(id) };
        MetadataRecord::from(record)
    };
    let partition = partition(0, &[1, 2], &[1, 2], 1).into();
    let copied = image(ZkMigrationState::Migration, [migrating(1), migrating(2), partition]);
    let there = |there: &[i32]| ids(there).into_iter().collect::<BTreeSet<_>>();
    assert_eq!(leads(&settled(&copied, None), 0), (Some(NodeId(1)), ids(&[1, 2])), "while it can't be determined");
    assert_eq!(leads(&settled(&copied, Some(&there(&[1, 2]))), 0), (Some(NodeId(1)), ids(&[1, 2])));
    // Its successor must be unfenced.
    assert_eq!(leads(&settled(&copied, Some(&there(&[2]))), 0), (None, ids(&[2])));
    let unfenced = then(&copied, &[fenced(2, false)]);
    assert_eq!(leads(&settled(&unfenced, Some(&there(&[2]))), 0), (Some(NodeId(2)), ids(&[2])));
}

/// ZooKeeper is down when a broker in ZooKeeper mode dies: its silence here is enough.
#[test]
fn a_broker_in_zookeeper_mode_that_fell_silent_leads_nothing_whether_or_not_zookeeper_answers() {
    let migrating = |id| MetadataRecord::from(RegisterBrokerRecord { is_migrating_zk_broker: true, ..broker(id) });
    let partition = partition(0, &[1, 2], &[1, 2], 1).into();
    let both = image(ZkMigrationState::Migration, [migrating(1), migrating(2), broker(3).into(), partition]);
    let one = then(&both, &[fenced(1, true)]);
    let led = |there: Option<&[i32]>, silent: &[i32]| {
        let there = there.map(|there| ids(there).into_iter());
        let alive = alive_in_zookeeper(&one, there, |id| silent.contains(&id.0));
        leads(&settled(&one, Some(&alive)), 0)
    };
    let before = (Some(NodeId(1)), ids(&[1, 2]));
    let after = (Some(NodeId(2)), ids(&[2]));
    assert_eq!(led(None, &[]), before, "fenced, but perhaps alive");
    assert_eq!(led(Some(&[1, 2]), &[]), before);
    assert_eq!(led(None, &[1]), after);
    assert_eq!(led(Some(&[1, 2]), &[1]), after);
    assert_eq!(led(Some(&[2]), &[]), after);
}

#[test]
fn unclean_leaders_are_for_topics_that_say_so() {
    // Partition 1 lost both, and 3 last.
    let without = settled(&then(&cluster(ZkMigrationState::None), &[fenced(2, true)]), None);
    let lost = settled(&then(&without, &[fenced(3, true)]), None);
    assert_eq!(leads(&lost, 1), (None, ids(&[3])));
    let lost = then(&lost, &[fenced(2, false)]);
    let table = [
        (vec![], None),
        (vec![unclean(2, "orders", "true")], Some(2)),
        (vec![unclean(2, "other", "true")], None),
        (vec![unclean(4, "", "true")], Some(2)),
        (vec![unclean(4, "", "true"), unclean(2, "orders", "false")], None),
        (vec![unclean(2, "orders", "TRUE")], Some(2)),
        (vec![unclean(2, "orders", "true ")], Some(2)),
        (vec![unclean(4, "", " true\r")], Some(2)),
    ];
    for (configs, leader) in table {
        let now = settled(&then(&lost, &configs), None);
        assert_eq!(leads(&now, 1).0, leader.map(NodeId), "{configs:?}");
    }
    // The controller's file counts if the log has no setting.
    let by_file = |image: &MetadataImage| elections(&ClusterFitness { image, in_zookeeper: None }, true, 9).len();
    assert_eq!((by_file(&lost), by_file(&then(&lost, &[unclean(2, "orders", "false")]))), (1, 0));
}

/// Broker 1 has the only copy and is down, and a reassignment adds broker 2.
#[test]
fn an_empty_replica_is_elected_only_when_zookeepers_controller_would_elect_it() {
    let setup = [fenced(1, true), unclean(2, "orders", "true"), partition(0, &[1], &[1], -1).into()];
    let offline = then(&cluster(ZkMigrationState::Migration), &setup);
    let moving = PartitionRecord { adding_replicas: ids(&[2]), ..partition(0, &[1, 2], &[1], -1) };
    let registered = RegisterBrokerRecord { fenced: true, broker_epoch: BrokerEpoch(99), ..broker(1) };
    for (event, records, is_periodic, leader) in [
        ("nothing", vec![], false, None),
        ("broker 1 registers again", vec![registered.into()], false, None),
        ("broker 1 is back", vec![fenced(1, false)], false, Some(1)),
        ("another broker goes", vec![fenced(3, true)], false, Some(2)),
        ("another broker comes", vec![broker(4).into()], false, Some(2)),
        ("the config is set", vec![unclean(4, "", "true")], false, Some(2)),
        ("the periodic check", vec![], true, Some(2)),
    ] {
        let mut elections = ElectionScanner::default();
        assert_eq!(elections.find_due(&ClusterFitness { image: &offline, in_zookeeper: None }, false, 9), []);
        let image = then(&then(&offline, &[moving.clone().into()]), &records);
        if is_periodic {
            elections.reconsider_leaderless();
        }
        let fitness = ClusterFitness { image: &image, in_zookeeper: None };
        let due = elections.find_due(&fitness, false, 9);
        assert_eq!(leads(&then(&image, &due), 0).0, leader.map(NodeId), "{event}");
        assert_eq!(elections.find_due(&fitness, false, 9), due, "{event}: the first attempt was not written");
    }
}

#[test]
fn no_more_than_fit_into_an_append_at_once() {
    let before = then(&cluster(ZkMigrationState::None), &[fenced(2, true)]);
    assert_eq!(elections(&ClusterFitness { image: &before, in_zookeeper: None }, false, 1).len(), 1);
    assert_eq!(elections(&ClusterFitness { image: &before, in_zookeeper: None }, false, 9).len(), 2);
}

/// Broker 1 has two log directories, and the second one fails.
#[test]
fn a_replica_in_a_failed_log_directory_is_as_one_on_a_broker_that_is_away() {
    let directory = |number| DirectoryId(metadata_core::uuid::Uuid::from_u64_pair(9, number));
    let only = |directories: &[u64]| RegisterBrokerRecord {
        log_dirs: directories.iter().copied().map(directory).collect(),
        ..broker(1)
    };
    let at = |number, place| PartitionRecord {
        directories: vec![directory(place), directory(2)],
        ..partition(number, &[1, 2], &[1, 2], 1)
    };
    let unknown = PartitionRecord {
        directories: vec![DirectoryId::UNASSIGNED, DirectoryId::MIGRATING],
        ..partition(2, &[1, 2], &[1, 2], 1)
    };
    let records = |first: RegisterBrokerRecord| {
        let brokers: [MetadataRecord; 2] = [first.into(), broker(2).into()];
        brokers.into_iter().chain([at(0, 1).into(), at(1, 7).into(), unknown.clone().into()])
    };
    let both = image(ZkMigrationState::None, records(only(&[1, 7])));
    assert!(elections(&ClusterFitness { image: &both, in_zookeeper: None }, false, 10).is_empty());
    let one = image(ZkMigrationState::None, records(only(&[1])));
    let after = then(&one, &elections(&ClusterFitness { image: &one, in_zookeeper: None }, false, 10));
    let led = |number| (found(&after, number).leader.unwrap().0, found(&after, number).isr.len());
    assert_eq!([led(0), led(1), led(2)], [(1, 2), (2, 1), (1, 2)]);
}

#[test]
fn leader_epochs_are_raised_on_shrinking_for_brokers_that_need_it() {
    let level = |version: MetadataVersion| {
        let name = MetadataVersion::FEATURE_NAME.to_owned();
        FeatureLevelRecord { name, feature_level: version.level(), ..FeatureLevelRecord::default() }.into()
    };
    for (state, version, raises) in [
        (ZkMigrationState::None, MetadataVersion::V3_3_IV3, true),
        (ZkMigrationState::None, MetadataVersion::V3_9_IV0, false),
        (ZkMigrationState::PreMigration, MetadataVersion::V3_9_IV0, true),
        (ZkMigrationState::Migration, MetadataVersion::V3_9_IV0, true),
        (ZkMigrationState::PostMigration, MetadataVersion::V3_9_IV0, false),
    ] {
        assert_eq!(raises_epoch_for_old_brokers(&image(state, [level(version)])), raises, "{state} at {version}");
    }
}

#[test]
fn what_was_seen_before_makes_no_difference_to_the_elections() {
    use crate::testkit::{image, partition};

    let [first, second] = [1, 2].map(|id| DirectoryId(metadata_core::uuid::Uuid::from_u64_pair(7, id)));
    let broker = |id, fenced, log_dirs: &[DirectoryId]| -> MetadataRecord {
        RegisterBrokerRecord { broker_id: NodeId(id), fenced, log_dirs: log_dirs.to_vec(), ..Default::default() }.into()
    };
    let brokers = [broker(1, false, &[first, second]), broker(1, false, &[second]), broker(1, true, &[first, second])];
    let partitions: [(i32, &[i32], i32); 5] =
        [(0, &[1, 2], 1), (0, &[1, 2], 2), (0, &[2], 2), (0, &[1], -1), (1, &[1], 1)];
    let mut images = Vec::new();
    for (one, (number, isr, leader)) in brokers.iter().flat_map(|one| partitions.map(|partition| (one, partition))) {
        let mut partition = partition(number, &[1, 2], isr, leader);
        partition.directories = vec![first, DirectoryId::UNASSIGNED];
        images.push(image(ZkMigrationState::Migration, [one.clone(), broker(2, false, &[]), partition.into()]));
    }
    let mut remembering = ElectionScanner::default();
    let mut found = 0;
    for image in images.iter().flat_map(|before| images.iter().flat_map(move |after| [before, after])) {
        let fitness = ClusterFitness { image, in_zookeeper: None };
        let each =
            image.topics().all_partitions().filter_map(|(place, now)| decide_election(&fitness, false, place, now));
        let expected: Vec<MetadataRecord> = each.map(Into::into).collect();
        found += expected.len();
        assert_eq!(remembering.find_due(&fitness, false, 9), expected);
    }
    assert!(found > 100, "{found}");
}

#[test]
fn elections_are_looked_for_as_soon_as_an_unclean_one_is_allowed() {
    let before = cluster(ZkMigrationState::Migration);
    let retention = ConfigRecord {
        resource_type: 2,
        resource_name: "orders".into(),
        name: "retention.ms".into(),
        value: Some("1".into()),
        ..ConfigRecord::default()
    };
    let with_configs = then(&before, &[retention.clone().into()]);
    for (what, before, record, expected) in [
        ("for a topic", &before, unclean(2, "orders", "true"), true),
        ("for a topic with other configs", &with_configs, unclean(2, "orders", "true"), true),
        ("for all brokers", &before, unclean(4, "", "true"), true),
        ("a broker is fenced", &before, fenced(1, true), true),
        ("another config", &before, retention.into(), false),
    ] {
        assert_eq!(may_need_elections(before, &then(before, &[record])), expected, "{what}");
    }
}

#[test]
fn a_reassignment_that_was_copied_just_before_its_end_is_finished() {
    let moving = |number, isr: &[i32]| PartitionRecord {
        adding_replicas: ids(&[2]),
        removing_replicas: ids(&[1]),
        ..partition(number, &[2, 1], isr, 1)
    };
    let copied = then(&cluster(ZkMigrationState::Migration), &[moving(0, &[1, 2]).into(), moving(1, &[1]).into()]);
    let after = settled(&copied, None);
    assert_eq!((leads(&after, 0), &*found(&after, 0).replicas), ((Some(NodeId(2)), ids(&[2])), &*ids(&[2])));
    assert_eq!(found(&after, 1), found(&copied, 1), "its new replica is not in sync yet");

    let not_heard_yet = RegisterBrokerRecord { fenced: true, is_migrating_zk_broker: true, ..broker(2) };
    let early = then(&copied, &[not_heard_yet.into()]);
    assert_eq!(found(&settled(&early, None), 0), found(&copied, 0), "not at the price of its leader");
}
