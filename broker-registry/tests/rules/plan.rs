//! What the active controller writes, case by case.

use broker_registry::*;
use metadata_core::brokers::{BrokerListener, BrokerPresence};
use metadata_core::id::*;
use metadata_core::image::{FeatureRange, ListenerEndpoint};
use metadata_core::metadata_version::{MetadataVersion, MetadataVersionRange};
use metadata_core::record::{
    BrokerRegistrationChangeRecord, MetadataRecord, PartitionChangeRecord, PartitionRecord, TopicRecord,
    UnregisterBrokerRecord, VersionedRecord, ZkMigrationState,
};
use metadata_core::uuid::Uuid;

use crate::common::*;

const FENCED: Option<(bool, bool)> = Some((true, true));
const UNFENCED: Option<(bool, bool)> = Some((false, true));
const TOPIC: TopicId = TopicId(Uuid::from_u64_pair(5, 5));

#[test]
fn a_broker_in_zookeeper_is_registered_field_by_field_as_a_migrating_one() {
    let mut world = World::new();
    world.settings.operator.inter_broker_protocol = Some(MetadataVersionRange::only(MetadataVersion::V3_9_IV0));
    let ssl = BrokerListener { host: Some("::1".into()), port: 9093, security_protocol: "SASL_SSL".into() };
    let mut presence = znode(7, 5);
    presence.rack = Some("r1".into());
    presence.endpoints.insert("EXTERNAL".into(), ssl);
    world.watch(7, presence);
    let planned = plan_registrations(&world.view());
    let written = records(&planned.changes, Offset(40), MetadataVersion::V3_9_IV0);
    let [first, second] = written.as_slice() else { panic!("{written:?}") };
    let MetadataRecord::RegisterBroker(record) = &first.record else { panic!("{first:?}") };
    assert_eq!((first.version, record.broker_id, record.broker_epoch), (3, NodeId(7), BrokerEpoch(5)));
    assert_eq!(record.incarnation_id, watched_incarnation(5));
    assert!(record.is_migrating_zk_broker && record.fenced && !record.in_controlled_shutdown);
    assert_eq!((record.rack.as_deref(), record.log_dirs.as_slice()), (Some("r1"), [].as_slice()));
    let listeners: Vec<_> =
        record.end_points.iter().map(|e| (&*e.name, &*e.host, e.port, e.security_protocol)).collect();
    assert_eq!(listeners, [("EXTERNAL", "::1", 9093, 3), ("PLAINTEXT", "b7.example", 9092, 0)]);
    let features: Vec<_> =
        record.features.iter().map(|f| (&*f.name, f.min_supported_version, f.max_supported_version)).collect();
    assert_eq!(features, [("metadata.version", 21, 21)]);
    let MetadataRecord::BrokerRegistrationChange(change) = &second.record else { panic!("{second:?}") };
    assert_eq!(
        (second.version, change.broker_id, change.broker_epoch, change.fenced),
        (0, NodeId(7), BrokerEpoch(5), -1)
    );
}

#[test]
fn below_3_7_iv2_a_registration_has_no_directories_and_no_invented_features() {
    let mut world = World::at(MetadataVersion::V3_6_IV1, ZkMigrationState::PreMigration);
    world.come(1, 5);
    let written = records(&plan_registrations(&world.view()).changes, Offset(2), MetadataVersion::V3_6_IV1);
    let MetadataRecord::RegisterBroker(record) = &written[0].record else { panic!("{written:?}") };
    assert_eq!((written[0].version, record.features.len()), (2, 0));
}

#[test]
fn each_broker_of_an_append_gets_the_offset_of_its_own_record() {
    let mut world = World::new();
    for id in 1..=3 {
        world.ask(zk_request(id, 1)).unwrap();
    }
    let base = world.image.position().end_offset.0;
    world.settle();
    assert_eq!([1, 2, 3].map(|id| world.epoch(id).0), [base, base + 1, base + 2]);
}

/// Each step of a broker's life in ZooKeeper mode.
#[test]
fn the_life_of_a_broker_that_never_asks() {
    let mut world = World::new();
    world.come(1, 5);
    world.settle();
    assert_eq!(world.registered(1), UNFENCED);
    let first = world.epoch(1);
    // Its registration changes.
    let moved = ListenerEndpoint { host: "moved".into(), port: 9092, security_protocol: 0 };
    let mut presence = znode(1, 5);
    presence.endpoints.get_mut("PLAINTEXT").unwrap().host = Some("moved".into());
    world.watch(1, presence.clone());
    world.settle();
    assert_eq!((world.registered(1), world.epoch(1)), (UNFENCED, first), "the same process");
    assert_eq!(world.image.cluster().broker(NodeId(1)).unwrap().endpoints["PLAINTEXT"], moved);
    // Its session ends.
    world.leave(1);
    world.settle();
    assert_eq!((world.registered(1), world.epoch(1)), (FENCED, first));
    // The same znode is seen again, first unchanged, then changed in the meantime: the broker is unfenced.
    for presence in [presence, znode(1, 5)] {
        world.watch(1, presence);
        world.settle();
        assert_eq!((world.registered(1), world.epoch(1)), (UNFENCED, first));
        world.leave(1);
        world.settle();
        assert_eq!(world.registered(1), FENCED);
    }
    // It restarts without ever being seen as gone.
    world.come(1, 6);
    world.settle();
    assert!(world.registered(1) == UNFENCED && world.epoch(1) > first);
}

#[test]
fn while_the_watch_is_blind_no_broker_appears_or_vanishes() {
    let mut world = World::new();
    world.come(1, 5);
    world.settle();
    world.watched = None;
    assert_eq!(plan_registrations(&world.view()), RegistrationPlan::default());
}

#[test]
fn nothing_is_written_because_of_zookeeper_unless_a_migration_goes_on() {
    use ZkMigrationState::*;
    for (state, registered) in [(None, false), (PreMigration, true), (Migration, true), (PostMigration, false)] {
        let mut world = World::at(MetadataVersion::V3_9_IV0, state);
        world.come(1, 5);
        world.settle();
        assert_eq!(world.registered(1).is_some(), registered, "{state}");
        let mut world = World::at(MetadataVersion::V3_9_IV0, state);
        world.settings.migration_enabled = false;
        world.come(1, 5);
        world.settle();
        // Electing a controller without the flag does not end a migration, so brokers come and go as before.
        assert_eq!(world.registered(1).is_some(), state == Migration, "{state} without the flag");
        world.leave(1);
        world.settle();
        assert!(world.registered(1).is_none_or(|(fenced, _)| fenced), "{state} without the flag");
    }
    // A log without a metadata version would count as started if it contained anything.
    let mut world = World::new();
    world.image = metadata_core::image::MetadataImage::empty();
    world.come(1, 5);
    assert_eq!(plan_registrations(&world.view()), RegistrationPlan::default());
}

/// S4, S5, S41, S42, S43, S45, S10: a broker that joins late and does not fit is reported and can do no harm; one that
/// was registered before is fenced.
#[test]
fn an_unfit_broker_is_kept_out_or_fenced_and_named() {
    type Change = fn(&mut World, &mut BrokerPresence);
    let table: Vec<(&str, Change, &str)> = vec![
        ("another cluster", |_, p| p.cluster_id = Some("other".into()), "belongs to cluster other (from /brokers/ids)"),
        (
            "another cluster, as the operator says",
            |w, _| w.settings.operator.cluster_id = Some("other".into()),
            "belongs to cluster other (from the operator's settings)",
        ),
        (
            "another IBP",
            |_, p| p.metadata_versions = MetadataVersionRange::of_levels(20, 20),
            "inter.broker.protocol.version 3.8-IV0 (from /brokers/ids), but the controllers have metadata.version 3.9-IV0",
        ),
        (
            "another IBP, as the operator says",
            |w, _| w.settings.operator.inter_broker_protocol = MetadataVersionRange::of_levels(20, 20),
            "inter.broker.protocol.version 3.8-IV0 (from the operator's settings)",
        ),
        ("no such listener", |w, _| w.settings.inter_broker_listener = Some("INTERNAL".into()), "no listener INTERNAL"),
        ("a controller's id", |w, _| _ = w.settings.controllers.insert(NodeId(1001)), "its id is also a controller's"),
        (
            "a generated id",
            |w, _| w.settings.operator.ids_generated = Some(1),
            "has an id above 1000 that was generated",
        ),
        (
            "without the flag",
            |w, _| w.settings.register_by = RegistrationMethod::Request,
            "does not ask to be registered: start it with zookeeper.metadata.migration.enable",
        ),
        (
            "refused when it asked",
            |w, presence| {
                w.watch(1001, presence.clone());
                w.ask(RegistrationRequest { features: features(20), ..zk_request(1001, 1) }).unwrap_err();
            },
            "was refused registration with UNSUPPORTED_VERSION",
        ),
    ];
    for (name, change, reason) in table {
        for registered_before in [false, true] {
            let mut world = World::new();
            let mut presence = znode(1001, 5);
            if registered_before {
                world.watch(1001, presence.clone());
                world.settle();
            }
            change(&mut world, &mut presence);
            world.watch(1001, presence);
            world.settle();
            let expected = if registered_before { FENCED } else { None };
            assert_eq!(world.registered(1001), expected, "{name}");
            let reasons = world.kept_out(1001);
            assert!(reasons.iter().any(|found| found.to_string().contains(reason)), "{name}: {reasons:?}");
        }
    }
}

#[test]
fn an_entry_that_can_not_be_understood_changes_nothing() {
    for malformed in
        [crate::common::unreadable(BrokerPresence::in_zookeeper(0)), crate::common::unreadable(znode(1, 5))]
    {
        let mut world = World::new();
        world.watch(1, malformed.clone());
        world.settle();
        assert_eq!(world.registered(1), None);
        world.come(1, 5);
        world.settle();
        world.watch(1, malformed);
        world.settle();
        assert_eq!(world.registered(1), UNFENCED, "a working broker continues");
        assert_eq!(world.kept_out(1), [UnreadyReason::Malformed("no port".into())]);
    }
}

#[test]
fn an_unreachable_listener_is_named() {
    for (host, port, protocol, reason) in [
        (None, 9092, "PLAINTEXT", "listener PLAINTEXT has no host"),
        (Some("h"), -1, "PLAINTEXT", "listener PLAINTEXT has port -1"),
        (Some("h"), 9092, "PLAIN", "unknown security protocol PLAIN"),
    ] {
        let mut world = World::new();
        let mut presence = znode(1, 5);
        let listener = BrokerListener { host: host.map(str::to_owned), port, security_protocol: protocol.into() };
        presence.endpoints.insert("PLAINTEXT".into(), listener);
        world.watch(1, presence);
        world.settle();
        assert_eq!(world.registered(1), None);
        assert!(world.kept_out(1)[0].to_string().contains(reason), "{:?}", world.kept_out(1));
    }
}

#[test]
fn a_broker_in_kraft_mode_stays_fenced_until_it_has_read_its_registration() {
    let mut world = World::at(MetadataVersion::V3_9_IV0, ZkMigrationState::Migration);
    world.ask(kraft_request(1, 1)).unwrap();
    world.settle();
    let epoch = world.epoch(1);
    for (offset, is_fenced) in [(epoch.0 - 1, true), (epoch.0, false)] {
        world.beat(1, BrokerHeartbeat { metadata_offset: Offset(offset), ..heartbeat(epoch) }).unwrap();
        world.settle();
        assert_eq!(world.registered(1), Some((is_fenced, false)), "at offset {offset}");
    }
}

/// A broker's own registration replaces that of the watch, which only reports from then on.
#[test]
fn a_broker_that_asks_is_its_own_source() {
    let mut world = World::new();
    world.come(1, 500);
    world.settle();
    let watched = world.epoch(1);
    world.ask(zk_request(1, 1)).unwrap();
    world.settle();
    assert_eq!(world.registered(1), FENCED, "until its first heartbeat");
    assert_ne!(world.epoch(1), watched);
    let own = world.epoch(1);
    world.beat(1, BrokerHeartbeat { metadata_offset: Offset(-1), ..heartbeat(own) }).unwrap();
    world.settle();
    assert_eq!(world.registered(1), UNFENCED, "in ZooKeeper mode it needs no log");
    let facts = BrokerRecordFacts::gather(NodeId(1), &world.view());
    assert_eq!(facts.registered.unwrap().source, metadata_core::brokers::BrokerSource::Registration);
    // Neither the end of its znode nor a new one changes anything any more.
    world.leave(1);
    assert_eq!(world.settle_once().changes, []);
    world.come(1, 9);
    assert_eq!(world.settle_once().changes, []);
    // Nor does a new active controller that has not heard any broker yet.
    world.sessions = BrokerSessions::new();
    world.leave(1);
    assert_eq!(world.settle_once().changes, []);
    // The end of its session does.
    world.sessions.expire(NodeId(1));
    world.settle();
    assert_eq!((world.registered(1), world.epoch(1)), (FENCED, own));
    world.come(1, 10);
    world.settle();
    assert_eq!(world.registered(1), FENCED, "the watch does not register a broker that could register itself");
    assert_eq!(world.kept_out(1), [UnreadyReason::MigrationFlagMissing]);
}

#[test]
fn heartbeats_fence_unfence_and_shut_down() {
    let mut world = World::at(MetadataVersion::V3_9_IV0, ZkMigrationState::Migration);
    world.ask(kraft_request(1, 1)).unwrap();
    world.settle();
    let epoch = world.epoch(1);
    let mut step = |heartbeat: BrokerHeartbeat| {
        world.beat(1, heartbeat).unwrap();
        world.settle();
        let broker = world.image.cluster().broker(NodeId(1)).unwrap();
        (broker.fenced, broker.in_controlled_shutdown)
    };
    assert_eq!(step(BrokerHeartbeat { want_fence: true, ..heartbeat(epoch) }), (true, false));
    assert_eq!(step(BrokerHeartbeat { want_shutdown: true, ..heartbeat(epoch) }), (true, false), "it leads nothing");
    assert_eq!(step(heartbeat(epoch)), (false, false));
    assert_eq!(step(BrokerHeartbeat { want_fence: true, ..heartbeat(epoch) }), (true, false));
    assert_eq!(step(heartbeat(epoch)), (false, false));
    assert_eq!(step(BrokerHeartbeat { want_shutdown: true, ..heartbeat(epoch) }), (true, false), "it may go at once");
}

#[test]
fn a_broker_in_zookeeper_mode_stays_fenced_while_it_is_known_to_have_no_session_there() {
    type Event = fn(&mut World);
    let events: [Event; 2] = [|world| world.come(1, 9), |world| world.watched = None];
    for event in events {
        let mut world = World::at(MetadataVersion::V3_9_IV0, ZkMigrationState::Migration);
        world.come(2, 5);
        world.ask(zk_request(1, 1)).unwrap();
        world.settle();
        world.beat(1, heartbeat(world.epoch(1))).unwrap();
        let is_fenced = |world: &mut World| {
            world.settle();
            world.image.cluster().broker(NodeId(1)).unwrap().fenced
        };
        assert!(is_fenced(&mut world));
        event(&mut world);
        assert!(!is_fenced(&mut world));
    }
}

/// Brokers 1 to 3 are unfenced, and 1 leads a partition. Returns their epochs.
fn led_by_the_first(mut world: World, request: fn(i32, u64) -> RegistrationRequest) -> (World, [BrokerEpoch; 3]) {
    let version = world.view().metadata_version();
    let epochs = [1, 2, 3].map(|id| {
        world.ask(RegistrationRequest { features: features(version.level()), ..request(id, 1) }).unwrap();
        world.settle();
        let epoch = world.epoch(id);
        world.beat(id, heartbeat(epoch)).unwrap();
        world.settle();
        epoch
    });
    let replicas = vec![NodeId(1), NodeId(2)];
    let partition = PartitionRecord {
        topic_id: TOPIC,
        replicas: replicas.clone(),
        isr: replicas,
        leader: NodeId(1),
        ..Default::default()
    };
    let topic = TopicRecord { name: "orders".into(), topic_id: TOPIC, ..Default::default() };
    world.append(&[VersionedRecord::new(topic, 0), VersionedRecord::new(partition, 0)]);
    (world, epochs)
}

fn led_by(world: &mut World, leader: i32) {
    let change = PartitionChangeRecord { topic_id: TOPIC, leader: NodeId(leader), ..Default::default() };
    world.append(&[VersionedRecord::new(change, 0)]);
}

/// A leader may stop once all other brokers know the new leader, and is then fenced.
#[test]
fn a_broker_that_shuts_down_hands_over_and_goes_once_the_others_know() {
    let world = World::at(MetadataVersion::V3_9_IV0, ZkMigrationState::Migration);
    let (mut world, [first, second, third]) = led_by_the_first(world, kraft_request);
    let wants = BrokerHeartbeat { want_shutdown: true, ..heartbeat(first) };
    for _ in 0..2 {
        assert_eq!(world.beat(1, wants), Ok(Some(ShutdownProgress::MovingLeaders)));
        world.settle();
        assert_eq!(world.stands(1), (false, true));
    }
    led_by(&mut world, 2);
    let newest = world.image.position().last().unwrap();
    assert_eq!(world.beat(1, wants), Ok(Some(ShutdownProgress::LeadsNothing(newest))));
    // Later records don't concern its partitions.
    led_by(&mut world, 3);
    let knows = |epoch| BrokerHeartbeat { metadata_offset: newest, ..heartbeat(epoch) };
    world.beat(2, knows(second)).unwrap();
    assert_eq!(world.beat(1, wants), Ok(Some(ShutdownProgress::LeadsNothing(newest))), "broker 3 has not read it");
    world.settle();
    assert_eq!(world.stands(1), (false, true));
    world.beat(3, knows(third)).unwrap();
    assert_eq!(world.beat(1, wants), Ok(Some(ShutdownProgress::MayStop)));
    world.settle();
    assert_eq!(world.stands(1), (true, true));
    assert_eq!(world.beat(1, wants), Ok(Some(ShutdownProgress::MayStop)), "its answer was lost");
    elect(&mut world, 2, &[2]);
    // The next process need not wait for the session to end.
    assert_eq!(world.ask(kraft_request(1, 2)), Ok(()));
    world.settle();
    assert!(world.epoch(1) > first);
}

/// Brokers in ZooKeeper mode learn about leaders from requests; in a quiet log they seem to lag for ever.
#[test]
fn a_shutdown_does_not_wait_for_brokers_in_zookeeper_mode_to_read_the_log() {
    let mut world = World::at(MetadataVersion::V3_9_IV0, ZkMigrationState::Migration);
    for id in 1..=3 {
        world.come(id, 5);
    }
    let (mut world, [first, ..]) = led_by_the_first(world, zk_request);
    let wants = BrokerHeartbeat { want_shutdown: true, ..heartbeat(first) };
    assert_eq!(world.beat(1, wants), Ok(Some(ShutdownProgress::MovingLeaders)));
    world.settle();
    led_by(&mut world, 2);
    assert_eq!(world.beat(1, wants), Ok(Some(ShutdownProgress::MayStop)));
    world.settle();
    assert_eq!(world.stands(1), (true, true));
}

/// A new active controller has heard no broker yet, and lets none stop before it has.
#[test]
fn a_new_controller_does_not_take_silence_for_knowledge() {
    let world = World::at(MetadataVersion::V3_9_IV0, ZkMigrationState::None);
    let (mut world, [first, second, third]) = led_by_the_first(world, kraft_request);
    let wants = BrokerHeartbeat { want_shutdown: true, ..heartbeat(first) };
    world.beat(1, wants).unwrap();
    world.settle();
    led_by(&mut world, 2);
    world.sessions = BrokerSessions::new();
    let newest = world.image.position().last().unwrap();
    assert_eq!(world.beat(1, wants), Ok(Some(ShutdownProgress::LeadsNothing(newest))));
    world.beat(2, BrokerHeartbeat { metadata_offset: newest, ..heartbeat(second) }).unwrap();
    assert_eq!(world.beat(1, wants), Ok(Some(ShutdownProgress::LeadsNothing(newest))));
    // A broker that is gone need not know.
    world.sessions.expire(NodeId(3));
    world.settle();
    assert!(world.epoch(3) == third && world.registered(3) == Some((true, false)));
    assert_eq!(world.beat(1, wants), Ok(Some(ShutdownProgress::MayStop)));
}

/// Below 3.3-IV3 no record shows a controlled shutdown: the broker is fenced, and its leaders move then.
#[test]
fn a_broker_that_shuts_down_where_no_record_says_so_is_fenced() {
    let world = World::at(MetadataVersion::V3_3_IV2, ZkMigrationState::None);
    let (mut world, [first, ..]) = led_by_the_first(world, kraft_request);
    world.beat(1, BrokerHeartbeat { want_shutdown: true, ..heartbeat(first) }).unwrap();
    world.settle();
    assert_eq!(world.registered(1), Some((true, false)));
}

#[test]
fn a_log_directory_that_failed_leaves_the_registration() {
    let mut world = World::at(MetadataVersion::V3_9_IV0, ZkMigrationState::None);
    let request = RegistrationRequest { log_dirs: vec![directory(1), directory(2)], ..kraft_request(1, 1) };
    world.ask(request).unwrap();
    world.settle();
    let epoch = world.epoch(1);
    world.beat(1, heartbeat(epoch)).unwrap();
    world.sessions.handle_failed_directories(NodeId(1), &[directory(2)]);
    world.settle();
    let registered = world.image.cluster().broker(NodeId(1)).unwrap();
    assert_eq!((&registered.directories[..], registered.epoch, registered.fenced), (&[directory(1)][..], epoch, false));
    // The next active controller goes by the log.
    world.sessions = BrokerSessions::new();
    world.beat(1, heartbeat(epoch)).unwrap();
    assert_eq!(world.settle_once().changes, []);
}

#[test]
fn a_broker_that_was_unregistered_stays_so_until_it_asks_again() {
    let mut world = World::at(MetadataVersion::V3_9_IV0, ZkMigrationState::None);
    world.ask(kraft_request(1, 1)).unwrap();
    world.settle();
    let epoch = world.epoch(1);
    world.beat(1, heartbeat(epoch)).unwrap();
    world.settle();
    let gone = UnregisterBrokerRecord { broker_id: NodeId(1), broker_epoch: epoch, ..Default::default() };
    world.append(&[VersionedRecord::new(gone, 0)]);
    world.settle();
    assert_eq!(world.registered(1), None, "its session is no reason to register it again");
    assert_eq!(world.beat(1, heartbeat(epoch)), Err(ResponseError::StaleBrokerEpoch));
    world.ask(kraft_request(1, 1)).unwrap();
    world.settle();
    assert!(world.registered(1).is_some() && world.epoch(1) > epoch);
}

#[test]
fn the_same_process_that_asks_again_keeps_its_epoch_and_another_does_not() {
    let mut world = World::new();
    world.come(1, 5);
    world.ask(zk_request(1, 1)).unwrap();
    world.settle();
    let epoch = world.epoch(1);
    world.beat(1, heartbeat(epoch)).unwrap();
    world.settle();
    world.ask(RegistrationRequest { rack: Some("r2".into()), ..zk_request(1, 1) }).unwrap();
    world.settle();
    assert_eq!((world.registered(1), world.epoch(1)), (UNFENCED, epoch));
    world.sessions.expire(NodeId(1));
    world.settle();
    world.ask(zk_request(1, 2)).unwrap();
    world.settle();
    assert!(world.epoch(1) > epoch && world.registered(1) == FENCED);
}

/// S76: of two live brokers with one id, at most one is unfenced.
#[test]
fn a_kraft_broker_with_the_id_of_a_live_zookeeper_broker_is_fenced() {
    for heard in [true, false] {
        let mut world = World::at(MetadataVersion::V3_9_IV0, ZkMigrationState::Migration);
        world.ask(kraft_request(1, 1)).unwrap();
        world.settle();
        world.beat(1, heartbeat(world.epoch(1))).unwrap();
        world.settle();
        assert_eq!(world.registered(1), Some((false, false)));
        if !heard {
            world.sessions = BrokerSessions::new();
            world.settings.register_by = RegistrationMethod::Request;
        }
        world.come(1, 5);
        assert_eq!(world.kept_out(1), [UnreadyReason::DuplicateId], "reported");
        world.settle();
        assert_eq!(world.registered(1), Some((true, false)), "fenced, but not replaced by the watch");
        // Its heartbeats continue: it stays fenced for as long as the other one is alive.
        world.beat(1, heartbeat(world.epoch(1))).unwrap();
        world.settle();
        assert_eq!(world.registered(1), Some((true, false)));
        world.leave(1);
        world.settle();
        assert_eq!(world.registered(1), Some((false, false)), "the duplicate is gone");
    }
}

/// A broker of another cluster was configured with our controllers' addresses, or a configuration was copied: the
/// broker that really has that id keeps working.
#[test]
fn a_registration_under_another_brokers_id_does_that_broker_no_harm() {
    let elsewhere = |request: RegistrationRequest| {
        let endpoint = ListenerEndpoint { host: "elsewhere".into(), port: 9092, security_protocol: 0 };
        RegistrationRequest { listeners: [("PLAINTEXT".to_owned(), endpoint)].into(), ..request }
    };
    for (stranger, error) in [
        (elsewhere(RegistrationRequest { cluster_id: "other".into(), ..zk_request(1, 9) }), 104),
        (elsewhere(RegistrationRequest { features: features(20), ..zk_request(1, 9) }), 35),
        (RegistrationRequest { cluster_id: "other".into(), ..kraft_request(1, 9) }, 104),
        (kraft_request(1, 9), 101),
    ] {
        for has_session in [false, true] {
            let mut world = World::at(MetadataVersion::V3_9_IV0, ZkMigrationState::Migration);
            world.come(1, 5);
            world.settle();
            if has_session {
                world.ask(zk_request(1, 1)).unwrap();
                world.settle();
                world.beat(1, heartbeat(world.epoch(1))).unwrap();
                world.settle();
            }
            let epoch = world.epoch(1);
            let refused = world.ask(stranger.clone()).unwrap_err().error().code();
            assert!(refused == error || has_session && refused == 101, "{refused}");
            world.settle();
            assert_eq!((world.registered(1), world.epoch(1)), (UNFENCED, epoch), "{stranger:?}");
            assert_eq!(world.kept_out(1), [], "{stranger:?}");
            let assessed = assess(&world.view(), &Default::default(), BrokerServiceKind::Served);
            assert_eq!(assessed.readiness, ClaimReadiness::Ready { served: 1, unserved: vec![] });
            let shown = |warning: &BrokerWarning| matches!(warning, BrokerWarning::Refused(_));
            assert!(assessed.brokers[0].warnings.iter().any(shown), "{:?}", assessed.brokers);
        }
    }
}

/// A broker that goes back to ZooKeeper mode registers again once the session of its KRaft process has ended.
#[test]
fn a_broker_may_go_to_kraft_mode_and_back() {
    let mut world = World::at(MetadataVersion::V3_9_IV0, ZkMigrationState::Migration);
    world.come(1, 5);
    world.settle();
    world.leave(1);
    world.ask(kraft_request(1, 1)).unwrap();
    world.settle();
    assert_eq!(world.registered(1), Some((true, false)));
    world.sessions.expire(NodeId(1));
    world.come(1, 6);
    world.ask(zk_request(1, 2)).unwrap();
    world.settle();
    assert_eq!(world.registered(1), FENCED);
}

/// A request that was valid when it was sent may no longer be when the registration is written.
#[test]
fn a_request_is_judged_again_when_it_is_written() {
    let mut world = World::at(MetadataVersion::V3_9_IV0, ZkMigrationState::Migration);
    world.ask(zk_request(1, 1)).unwrap();
    world.append(&[VersionedRecord::new(ZkMigrationState::PostMigration.to_record(), 0)]);
    world.settle();
    assert_eq!(world.registered(1), None);
    assert_eq!(
        world.kept_out(1),
        [UnreadyReason::Refused(RegistrationRefusal::NoMigration(ZkMigrationState::PostMigration))]
    );
}

#[test]
fn below_3_3_iv2_the_older_records_fence() {
    let mut world = World::at(MetadataVersion::from_level(5).unwrap(), ZkMigrationState::None);
    let features = [("metadata.version".to_owned(), FeatureRange { min: 1, max: 21 })].into();
    world.ask(RegistrationRequest { features, ..kraft_request(1, 1) }).unwrap();
    world.settle();
    world.beat(1, heartbeat(world.epoch(1))).unwrap();
    world.settle();
    assert_eq!(world.registered(1), Some((false, false)));
    world.sessions.expire(NodeId(1));
    world.settle();
    assert_eq!(world.registered(1), Some((true, false)));
}

/// A broker without migration settings never registers itself. It uses the transaction that created its znode as its
/// epoch, and so must the log: with any other epoch its replicas would never get in sync (KIP-903).
#[test]
fn a_broker_without_migration_settings_is_known_by_its_own_epoch_there_and_back() {
    let mut world = World::at(MetadataVersion::V3_9_IV0, ZkMigrationState::Migration);
    for czxid in [0x1_0000_0005, 0x1_0000_0009] {
        world.come(1, czxid);
        world.settle();
        assert_eq!((world.epoch(1), world.registered(1)), (BrokerEpoch(czxid), Some((false, true))));
    }
    // It is restarted in KRaft mode, and stopped later.
    world.leave(1);
    world.settle();
    world.ask(kraft_request(1, 1)).unwrap();
    world.settle();
    let own = world.epoch(1);
    world.beat(1, heartbeat(own)).unwrap();
    world.settle();
    assert_eq!(world.registered(1), Some((false, false)));
    // Back in ZooKeeper mode, it is a second broker with its id as long as the first may be alive.
    world.come(1, 0x1_0000_0100);
    world.settle();
    assert_eq!((world.epoch(1), world.registered(1)), (own, Some((true, false))));
    assert_eq!(world.kept_out(1), [UnreadyReason::DuplicateId]);
    world.sessions.expire(NodeId(1));
    world.settle();
    assert_eq!((world.epoch(1), world.registered(1)), (BrokerEpoch(0x1_0000_0100), Some((false, true))));
    assert!(world.kept_out(1).is_empty());
}

/// Brokers 1 and 2 without migration settings, and a partition with both in sync that broker 1 leads.
fn taken_over() -> World {
    let mut world = World::at(MetadataVersion::V3_9_IV0, ZkMigrationState::Migration);
    world.come(1, 5);
    world.come(2, 6);
    world.settle();
    let topic = TopicRecord { name: "orders".into(), topic_id: TOPIC, ..Default::default() };
    let both = vec![NodeId(1), NodeId(2)];
    let partition =
        PartitionRecord { topic_id: TOPIC, replicas: both.clone(), isr: both, leader: NodeId(1), ..Default::default() };
    world.append(&[VersionedRecord::new(topic, 0), VersionedRecord::new(partition, 0)]);
    world
}

fn elect(world: &mut World, leader: i32, isr: &[i32]) {
    let isr = Some(isr.iter().copied().map(NodeId).collect());
    let change = PartitionChangeRecord { topic_id: TOPIC, leader: NodeId(leader), isr, ..Default::default() };
    world.append(&[VersionedRecord::new(change, 0)]);
}

#[test]
fn a_restart_that_no_controller_saw_takes_the_previous_run_out_of_its_partitions_first() {
    type Restart = fn(&mut World);
    let restarts: [(&str, Restart); 3] = [
        ("in ZooKeeper mode", |world| world.come(1, 9)),
        ("with migration settings", |world| {
            world.come(1, 9);
            world.ask(zk_request(1, 1)).unwrap();
        }),
        ("in KRaft mode while ZooKeeper can't be read", |world| {
            world.watched = None;
            world.ask(kraft_request(1, 1)).unwrap();
        }),
    ];
    for (how, restart) in restarts {
        for (leader, isr, is_registered) in
            [(1, &[1, 2][..], false), (2, &[1, 2], false), (2, &[2], true), (-1, &[1], true)]
        {
            let mut world = taken_over();
            assert!(!has_run_ended(NodeId(1), &world.view()));
            restart(&mut world);
            world.settle();
            assert_eq!((world.registered(1), world.epoch(1)), (FENCED, BrokerEpoch(5)), "{how}");
            assert_eq!([1, 2].map(|id| has_run_ended(NodeId(id), &world.view())), [true, false], "{how}");
            elect(&mut world, leader, isr);
            world.settle();
            assert_eq!(world.epoch(1) != BrokerEpoch(5), is_registered, "{how}: leader {leader}, ISR {isr:?}");
            assert_eq!(has_run_ended(NodeId(1), &world.view()), !is_registered, "{how}");
        }
    }
}

#[test]
fn a_broker_is_unheard_until_this_leader_has_had_a_heartbeat_of_its_registered_run() {
    let mut world = World::at(MetadataVersion::V3_9_IV0, ZkMigrationState::Migration);
    world.come(2, 5);
    world.ask(kraft_request(1, 1)).unwrap();
    world.settle();
    let unheard = |world: &World| [1, 2].map(|id| is_unheard(NodeId(id), &world.view()));
    world.beat(1, heartbeat(world.epoch(1))).unwrap();
    world.settle();
    assert_eq!(unheard(&world), [false, false], "broker 2 sends no heartbeats");
    world.sessions = BrokerSessions::new();
    assert_eq!(unheard(&world), [true, false], "under a new leader");
    world.beat(1, heartbeat(world.epoch(1))).unwrap();
    assert_eq!(unheard(&world), [false, false]);
    world.ask(kraft_request(1, 2)).unwrap_err();
    assert_eq!(unheard(&world), [true, false], "another run has asked since");
    world.beat(1, heartbeat(world.epoch(1))).unwrap();
    assert_eq!(unheard(&world), [false, false]);
    world.sessions.expire(NodeId(1));
    world.settle();
    assert_eq!(unheard(&world), [false, false], "a fenced broker is known to be away");
}

#[test]
fn the_registered_run_is_current_only_while_nothing_suggests_a_restart() {
    use RunState::{Current, Ended, Unheard};
    type Event = fn(&mut World);
    let beat: Event = |world| _ = world.beat(1, heartbeat(world.epoch(1)));
    let new_znode: Event = |world| world.come(1, 9);
    let no_znode: Event = |world| world.watched = None;
    let new_leader: Event = |world| world.sessions = BrokerSessions::new();
    let expiry: Event = |world| world.sessions.expire(NodeId(1));
    let other_process: Event = |world| drop(world.ask(zk_request(1, 2)));
    let histories: [(&str, &[Event], [RunState; 2]); 10] = [
        ("nothing", &[], [Current, Current]),
        ("ZooKeeper can't be read", &[no_znode], [Current, Current]),
        ("a new leader", &[new_leader], [Current, Unheard]),
        ("which hears it", &[new_leader, beat], [Current, Current]),
        ("a new znode", &[new_znode], [Ended, Unheard]),
        ("which the same process has created", &[new_znode, beat], [Ended, Current]),
        ("another process asks", &[other_process], [Ended, Unheard]),
        ("while this one lives", &[other_process, beat], [Ended, Current]),
        ("a session expires", &[expiry], [Current, Ended]),
        ("and there is no znode to go by", &[expiry, no_znode], [Ended, Ended]),
    ];
    for (what, events, [from_znode, by_itself]) in histories {
        for (asks, expected) in [(false, from_znode), (true, by_itself)] {
            let mut world = World::at(MetadataVersion::V3_9_IV0, ZkMigrationState::Migration);
            world.come(1, 5);
            if asks {
                world.ask(zk_request(1, 1)).unwrap();
            }
            world.settle();
            beat(&mut world);
            world.settle();
            for event in events {
                event(&mut world);
            }
            let id = NodeId(1);
            let view = world.view();
            let znode = view.present(id).map(|broker| broker.incarnation);
            let state = RunState::of(id, view.registered(id).unwrap(), znode, view.sessions);
            assert_eq!(state, expected, "{what}; it has asked to be registered: {asks}");
            assert_eq!((has_run_ended(id, &view), is_unheard(id, &view)), (state == Ended, state != Current), "{what}");
        }
    }
}

/// ZooKeeper was down while the broker was restarted, so the znode of its previous run has not expired yet.
#[test]
fn a_new_leader_does_not_take_an_old_znode_for_a_return_from_kraft_mode() {
    let mut world = World::at(MetadataVersion::V3_9_IV0, ZkMigrationState::Migration);
    world.ask(kraft_request(1, 1)).unwrap();
    world.settle();
    world.come(1, 5);
    world.sessions = BrokerSessions::new();
    world.settle();
    assert_eq!(world.registered(1), Some((true, false)), "its next heartbeat may still come");
    world.sessions.expire(NodeId(1));
    world.settle();
    assert_eq!(world.registered(1), UNFENCED);
}

#[test]
fn a_restart_during_the_copy_is_remembered_until_the_partitions_are_in_the_log() {
    for (holds_role, expected) in [(false, (UNFENCED, BrokerEpoch(9))), (true, (FENCED, BrokerEpoch(5)))] {
        let mut world = World::new();
        world.come(1, 5);
        world.settle();
        world.settings.holds_role = holds_role;
        world.come(1, 9);
        world.settle();
        assert_eq!((world.registered(1), world.epoch(1)), expected);
    }
}

#[test]
fn a_broker_that_changes_its_listeners_while_it_shuts_down_gets_no_partitions_back() {
    let mut world = taken_over();
    let shuts_down = BrokerRegistrationChangeRecord {
        broker_id: NodeId(1),
        broker_epoch: BrokerEpoch(5),
        in_controlled_shutdown: 1,
        ..Default::default()
    };
    world.append(&[VersionedRecord::new(shuts_down, 1)]);
    let mut moved = znode(1, 5);
    moved.endpoints.get_mut("PLAINTEXT").unwrap().port = 9093;
    world.watch(1, moved);
    assert_eq!(world.settle_once().changes.len(), 1);
    assert_eq!(world.stands(1), (false, true));
}
