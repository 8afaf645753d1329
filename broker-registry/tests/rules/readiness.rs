//! Whether the migration may continue, and what the operator reads.

use broker_registry::*;
use metadata_core::brokers::BrokerSource;
use metadata_core::id::*;
use metadata_core::metadata_version::{MetadataVersion, MetadataVersionRange};
use metadata_core::record::ZkMigrationState;

use crate::common::*;

fn assessed(world: &World, assigned: &[(i32, u64)], service: BrokerServiceKind) -> ReadinessAssessment {
    let assigned = assigned.iter().map(|(id, count)| (NodeId(*id), *count)).collect();
    assess(&world.view(), &assigned, service)
}

fn waiting(world: &World, assigned: &[(i32, u64)], service: BrokerServiceKind) -> Vec<(i32, UnreadyReason)> {
    match assessed(world, assigned, service).readiness {
        ClaimReadiness::Ready { .. } => Vec::new(),
        ClaimReadiness::Waiting(unready) => unready.into_iter().map(|broker| (broker.id.0, broker.reason)).collect(),
    }
}

fn standing(world: &World, id: i32, service: BrokerServiceKind) -> BrokerReadiness {
    let brokers = assessed(world, &[], service).brokers;
    brokers.into_iter().find(|broker| broker.facts.id == NodeId(id)).expect("the broker is named")
}

/// The table at the top of `readiness.rs`, without a channel.
#[test]
fn who_is_there_and_who_has_replicas_decides_first() {
    let missing = |replicas| UnreadyReason::Missing { replicas };
    let taken = |replicas| UnreadyReason::HasTheControllersId { replicas };
    let word = BrokerServiceKind::UnservedAccepted;
    type Row<'a> = (&'a [i32], &'a [(i32, u64)], BrokerServiceKind, &'a [(i32, UnreadyReason)]);
    let table: [Row<'_>; 9] = [
        (&[], &[], BrokerServiceKind::None, &[]),
        (&[], &[(1, 3), (2, 1)], BrokerServiceKind::None, &[(1, missing(3)), (2, missing(1))]),
        (&[1], &[(1, 3)], BrokerServiceKind::None, &[(1, UnreadyReason::Unserved)]),
        (&[2], &[(1, 3)], BrokerServiceKind::None, &[(1, missing(3)), (2, UnreadyReason::Unserved)]),
        (&[2], &[(1, 3)], word, &[]),
        (&[], &[(1, 3)], word, &[]),
        (&[], &[(3000, 7)], word, &[(3000, taken(7))]),
        (&[1], &[(3000, 7)], word, &[(3000, taken(7))]),
        (&[3000], &[], word, &[(3000, taken(0))]),
    ];
    for (present, assigned, service, expected) in table {
        let mut world = World::new();
        for id in present {
            world.come(*id, 5);
        }
        assert_eq!(waiting(&world, assigned, service), expected, "{present:?} {assigned:?} {service:?}");
    }
}

#[test]
fn every_reason_names_the_broker_and_what_is_wrong() {
    let mut world = World::new();
    world.come(2, 5);
    let ClaimReadiness::Waiting(unready) = assessed(&world, &[(1, 3)], BrokerServiceKind::None).readiness else {
        panic!("two brokers are not ready");
    };
    let texts: Vec<_> = unready.iter().map(ToString::to_string).collect();
    assert_eq!(texts[0], "broker 1 has 3 replicas but is not in /brokers/ids: start it, or move its replicas away");
    assert!(texts[1].starts_with("broker 2 is alive"), "{}", texts[1]);
}

#[test]
fn with_a_channel_brokers_must_be_registered() {
    let mut world = World::new();
    world.come(1, 5);
    world.come(2, 5);
    let not_yet = vec![(1, UnreadyReason::NotRegistered), (2, UnreadyReason::NotRegistered)];
    assert_eq!(waiting(&world, &[(1, 3)], BrokerServiceKind::Served), not_yet);
    world.settle();
    let readiness = assessed(&world, &[(1, 3)], BrokerServiceKind::Served).readiness;
    assert_eq!(readiness, ClaimReadiness::Ready { served: 2, unserved: vec![] });
    // S48: a third broker is known only by its replicas.
    assert_eq!(
        waiting(&world, &[(1, 3), (7, 4)], BrokerServiceKind::Served),
        [(7, UnreadyReason::Missing { replicas: 4 })]
    );
    // Unlike in Kafka, it is not enough that a broker was registered once.
    world.leave(1);
    world.settle();
    assert_eq!(waiting(&world, &[(1, 3)], BrokerServiceKind::Served), [(1, UnreadyReason::Missing { replicas: 3 })]);
    // Nor that an earlier run of it is.
    world.come(1, 6);
    assert_eq!(waiting(&world, &[(1, 3)], BrokerServiceKind::Served), [(1, UnreadyReason::NotRegistered)]);
}

/// Brokers 1 and 2 have replicas, and were registered.
#[test]
fn no_claim_with_no_broker_there_one_missing_or_one_not_yet_asked() {
    use ProbeResult::{Failed, Passed};
    use UnreadyReason::{CannotBeServed, NotProbed, Unreachable};
    let missing = || UnreadyReason::Missing { replicas: 3 };
    let ids = || "other ids".to_owned();
    let silence = || "no answer".to_owned();
    let silent = || Some(ProbeResult::Unreachable(silence()));
    // Which brokers have left, the probe of broker 2, which are left out, and what the claim waits for.
    type Row<'a> = (&'a str, &'a [i32], Option<ProbeResult>, &'a [i32], Vec<(i32, UnreadyReason)>);
    let rows: [Row<'_>; 12] = [
        ("both have passed", &[], Some(Passed), &[], vec![]),
        ("no broker is there", &[1, 2], Some(Passed), &[], vec![(1, missing()), (2, missing())]),
        ("one is missing", &[2], Some(Passed), &[], vec![(2, missing())]),
        ("it had failed", &[2], Some(Failed(ids())), &[], vec![(2, missing()), (2, CannotBeServed(ids()))]),
        ("it is left out", &[2], Some(Failed(ids())), &[2], vec![]),
        ("the other one is left out", &[2], Some(Passed), &[1], vec![(2, missing())]),
        ("one was not asked yet", &[], None, &[], vec![(2, NotProbed)]),
        ("and is left out", &[], None, &[2], vec![(2, NotProbed)]),
        ("one can't be reached", &[], silent(), &[], vec![(2, Unreachable(silence()))]),
        ("and is left out", &[], silent(), &[2], vec![]),
        ("one runs and has failed", &[], Some(Failed(ids())), &[], vec![(2, CannotBeServed(ids()))]),
        ("and is left out", &[], Some(Failed(ids())), &[2], vec![(2, CannotBeServed(ids()))]),
    ];
    for (what, gone, of_two, left_out, expected) in rows {
        let mut world = World::new();
        for id in [1, 2] {
            world.come(id, 5);
        }
        world.settle();
        for id in gone {
            world.leave(*id);
        }
        world.settle();
        let probes = [(NodeId(1), Passed)].into_iter().chain(of_two.map(|result| (NodeId(2), result))).collect();
        let assessment = assessed(&world, &[(1, 3), (2, 3)], BrokerServiceKind::Served).with_probes(&probes);
        let reasons = match assessment.leaving_out(&left_out.iter().copied().map(NodeId).collect()).readiness {
            ClaimReadiness::Ready { .. } => Vec::new(),
            ClaimReadiness::Waiting(unready) => {
                unready.into_iter().map(|broker| (broker.id.0, broker.reason)).collect()
            }
        };
        assert_eq!(reasons, expected, "{what}, left out: {left_out:?}");
    }
}

/// S49: every broker is reported with every reason.
#[test]
fn every_reason_of_every_broker_is_named() {
    let mut world = World::new();
    world.settings.inter_broker_listener = Some("INTERNAL".into());
    let mut odd = znode(1, 5);
    odd.cluster_id = Some("other".into());
    odd.metadata_versions = MetadataVersionRange::of_levels(20, 20);
    world.watch(1, odd);
    world.come(3000, 5);
    let reasons = waiting(&world, &[(7, 4), (3000, 2)], BrokerServiceKind::Served);
    let texts: Vec<_> = reasons.iter().map(|(id, reason)| format!("broker {id} {reason}")).collect();
    assert_eq!(
        texts,
        [
            "broker 1 belongs to cluster other (from /brokers/ids), but the controllers belong to \
             MkU3OEVBNTcwNTJENDM2Qg: correct one of the two",
            "broker 1 has inter.broker.protocol.version 3.8-IV0 (from /brokers/ids), but the controllers have \
         metadata.version 3.9-IV0: make the two equal, or at least 3.0 for one restart",
            "broker 1 has no listener INTERNAL, which the controllers need to reach it: set their inter.broker.listener.name to one that every broker has",
            "broker 7 has 4 replicas but is not in /brokers/ids: start it, or move its replicas away",
            "broker 3000 has no listener INTERNAL, which the controllers need to reach it: set their inter.broker.listener.name to one that every broker has",
            "broker 3000 is a broker with 2 replicas, but its id is also a controller's: choose another node id",
        ]
    );
}

/// Reasons that only concern serving brokers can be waived by the operator, and are shown all the same.
#[test]
fn the_operators_word_waives_what_concerns_serving_alone() {
    let word = BrokerServiceKind::UnservedAccepted;
    let mut world = World::new();
    let mut old = znode(1, 5);
    old.metadata_versions = MetadataVersionRange::of_levels(-1, -1);
    world.watch(1, old);
    // In migration mode a broker must have the log's version; one that is taken over as it is needs any version from
    // 3.0 on.
    for (register_by, said) in [
        (
            RegistrationMethod::Request,
            "older than 3.0-IV1 (from /brokers/ids), but the controllers have metadata.version 3.9-IV0",
        ),
        (RegistrationMethod::Presence, "2.6 or older, as its entry in /brokers/ids shows: set it to 3.0 or later"),
    ] {
        world.settings.register_by = register_by;
        assert_eq!(waiting(&world, &[(7, 4)], word), []);
        let warnings = standing(&world, 1, word).warnings;
        let said = format!("has inter.broker.protocol.version {said}");
        assert!(warnings.iter().any(|warning| warning.to_string().contains(&said)), "{warnings:?}");
    }
    // Reasons that protect against mixing up two clusters, or against a wrong version, are not waived.
    let mut foreign = znode(2, 5);
    foreign.cluster_id = Some("other".into());
    world.watch(2, foreign);
    let mut behind = znode(3, 5);
    behind.metadata_versions = MetadataVersionRange::of_levels(20, 20);
    world.watch(3, behind);
    let ids: Vec<_> = waiting(&world, &[], word).into_iter().map(|(id, _)| id).collect();
    assert_eq!(ids, [2, 3]);
}

/// A report names the source of each fact; an unknown fact is a warning.
#[test]
fn each_fact_has_its_source() {
    let mut world = World::new();
    world.come(1, 5);
    world.come(2, 5);
    world.settings.operator.cluster_id = Some(CLUSTER.into());
    world.ask(zk_request(2, 1)).unwrap();
    world.settle();
    let watched = standing(&world, 1, BrokerServiceKind::Served);
    let asked = standing(&world, 2, BrokerServiceKind::Served);
    let sources = |broker: &BrokerReadiness| {
        (
            broker.facts.mode.map(|fact| fact.source),
            broker.facts.cluster_id.as_ref().map(|fact| fact.source),
            broker.facts.metadata_versions.map(|fact| fact.source),
            broker.facts.migration_flag.map(|fact| (fact.value, fact.source)),
            broker.facts.log_dirs.map(|fact| (fact.value, fact.source)),
        )
    };
    use BrokerSource::*;
    assert_eq!(sources(&watched), (Some(ZooKeeper), Some(OperatorsSettings), None, None, None));
    let registration = Some(Registration);
    let expected = (registration, registration, registration, Some((true, Registration)), Some((1, Registration)));
    assert_eq!(sources(&asked), expected);
    let unknown = BrokerWarning::MetadataVersionUnknown { expected: MetadataVersion::V3_9_IV0 };
    assert_eq!((watched.warnings, asked.warnings), (vec![unknown], vec![]));
    world.settings.operator.inter_broker_protocol = Some(MetadataVersionRange::only(MetadataVersion::V3_9_IV0));
    assert_eq!(sources(&standing(&world, 1, BrokerServiceKind::Served)).2, Some(OperatorsSettings));
}

/// Generated ids: certain if the counter is known, a warning if it is not.
#[test]
fn a_generated_id_blocks_where_it_is_sure() {
    for (id, generated, max, unready, doubted) in [
        (1000, None, None, false, false),
        (1001, None, None, false, true),
        (1001, Some(0), None, false, false),
        (1001, Some(1), None, true, false),
        (1002, Some(1), None, false, false),
        (1001, Some(1), Some(2000), false, false),
        (11, None, Some(10), false, true),
        (i32::MAX, None, Some(-1), false, true),
    ] {
        let mut world = World::new();
        world.settings.operator.ids_generated = generated;
        world.settings.operator.reserved_broker_max_id = max.map(NodeId);
        world.come(id, 5);
        world.settle();
        let broker = standing(&world, id, BrokerServiceKind::Served);
        let case = format!("{id} {generated:?} {max:?}: {broker:?}");
        let reason = |found: &UnreadyReason| matches!(found, UnreadyReason::GeneratedId { .. });
        let doubt = |warning: &BrokerWarning| matches!(warning, BrokerWarning::PerhapsGeneratedId { .. });
        assert_eq!(
            (broker.unready.iter().any(reason), broker.warnings.iter().any(doubt)),
            (unready, doubted),
            "{case}"
        );
        assert_eq!(world.registered(id).is_some(), !unready, "{case}");
    }
}

/// S43, S45: below 3.7-IV2 the znode does not show log directories, which is reported.
#[test]
fn unknown_directories_are_a_doubt_where_only_one_is_allowed() {
    for (version, doubted) in [(MetadataVersion::V3_6_IV1, true), (MetadataVersion::V3_7_IV2, false)] {
        let mut world = World::at(version, ZkMigrationState::PreMigration);
        world.come(1, 5);
        let warnings = standing(&world, 1, BrokerServiceKind::Served).warnings;
        let doubt = BrokerWarning::DirectoriesUnknown { metadata_version: version };
        assert_eq!(warnings.contains(&doubt), doubted, "{version}");
    }
}

/// S76 in the report: the ZooKeeper broker is fine, and the other process with its id is shown.
#[test]
fn a_refused_claim_on_a_brokers_id_is_shown() {
    let mut world = World::at(MetadataVersion::V3_9_IV0, ZkMigrationState::Migration);
    world.come(1, 5);
    world.settle();
    world.ask(kraft_request(1, 1)).unwrap_err();
    world.settle();
    let broker = standing(&world, 1, BrokerServiceKind::Served);
    assert_eq!((broker.unready.as_slice(), world.registered(1)), ([].as_slice(), Some((false, true))));
    let shown: Vec<_> = broker.warnings.iter().map(ToString::to_string).collect();
    assert!(shown.iter().any(|warning| warning.contains("DUPLICATE_BROKER_REGISTRATION")), "{shown:?}");
}

/// S48, S50: what finalization waits for.
#[test]
fn who_still_runs_in_zookeeper_mode_is_computed_from_all_sources() {
    let mut world = World::at(MetadataVersion::V3_9_IV0, ZkMigrationState::Migration);
    world.come(1, 5);
    world.settle();
    world.leave(1);
    world.settle();
    world.come(2, 5);
    world.ask(kraft_request(3, 3)).unwrap();
    world.settle();
    let ids: Vec<_> = assessed(&world, &[(3, 1), (4, 2)], BrokerServiceKind::Served).in_zookeeper_mode();
    // 1 was registered and is down, 2 is alive, 3 is in KRaft mode, and 4 is known only by its replicas.
    assert_eq!(ids, [1, 2, 4].map(NodeId));
}
