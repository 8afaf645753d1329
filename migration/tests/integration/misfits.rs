//! Brokers that do not fit: before the copy they prevent it, after it they affect no other broker. Each is named.

use std::collections::BTreeMap;

use broker_registry::{BrokerHeartbeat, BrokerServiceKind, RegistrationRequest};
use metadata_core::brokers::BrokerPresence;
use metadata_core::id::{BrokerEpoch, DirectoryId, IncarnationId, NodeId};
use metadata_core::image::FeatureRange;
use metadata_core::log::MetadataLog;
use metadata_core::metadata_version::{MetadataVersion, MetadataVersionRange};
use metadata_core::record::ZkMigrationState;
use metadata_core::uuid::Uuid;
use migration::{DriverState, MigrationHandle};

use crate::cluster::{CONTROLLER, Cluster, end, reach};

/// A broker whose znode looks like that of a broker that fits.
fn znode() -> BrokerPresence {
    BrokerPresence::in_zookeeper(1)
}

fn of_another_cluster() -> BrokerPresence {
    let mut presence = znode();
    presence.cluster_id = Some("another".into());
    presence
}

fn of_another_version() -> BrokerPresence {
    let old = MetadataVersionRange::only(MetadataVersion::V3_6_IV1);
    let mut presence = znode();
    presence.metadata_versions = Some(old);
    presence
}

/// S41, S42, S10: regardless of the operator's setting for unserved brokers.
#[tokio::test(start_paused = true)]
async fn nothing_is_claimed_while_a_broker_would_mix_up_clusters_versions_or_ids() {
    for (id, presence, texts) in [
        (4, of_another_cluster(), ["broker 4", "cluster another", "to cluster:"]),
        (5, of_another_version(), ["broker 5", "3.6-IV1", "3.9-IV0"]),
        (CONTROLLER.0, znode(), ["broker 3000", "also a controller's", "another node id"]),
    ] {
        let cluster = Cluster::new();
        cluster.watch_reports(Ok([(NodeId(1), znode()), (NodeId(id), presence)].into()));
        let (handle, task) = cluster.start(BrokerServiceKind::UnservedAccepted);
        cluster.log.elect(CONTROLLER);
        let status = reach(&handle, |status| status.reason.is_some()).await;
        let reason = status.reason.map(|reason| reason.to_string()).unwrap_or_default();
        assert!(texts.iter().all(|text| reason.contains(text)), "{reason}");
        assert!(!reason.contains("broker 1 "), "the broker that fits is not named: {reason}");
        assert_eq!((status.state, status.log_state), (DriverState::WaitForBrokers, ZkMigrationState::PreMigration));
        assert_eq!(cluster.calls.count("claim"), 0);
        cluster.watch_reports(Ok([(NodeId(1), znode())].into()));
        cluster.in_step(&handle).await;
        end(handle, task).await;
    }
}

fn asks(id: i32) -> RegistrationRequest {
    let number = u64::from(id.unsigned_abs());
    RegistrationRequest {
        id: NodeId(id),
        incarnation_id: IncarnationId(Uuid::from_u64_pair(0x4000, number)),
        is_migrating_zk_broker: true,
        cluster_id: "cluster".into(),
        listeners: BTreeMap::new(),
        features: [(MetadataVersion::FEATURE_NAME.to_owned(), FeatureRange { min: 21, max: 21 })].into(),
        log_dirs: vec![DirectoryId(Uuid::from_u64_pair(7, number))],
        rack: None,
    }
}

/// Registers a broker that fits, and sends its heartbeat. Returns its epoch.
async fn joins(cluster: &Cluster, handle: &MigrationHandle, id: i32) -> BrokerEpoch {
    handle.register_broker(asks(id)).expect("it fits");
    let log = cluster.log.clone();
    let registered = move |log: &metadata_core::contract::MemLog| {
        log.image().cluster().broker(NodeId(id)).map(|broker| (broker.epoch, broker.fenced))
    };
    reach(handle, move |_| registered(&log).is_some()).await;
    let (epoch, _) = registered(&cluster.log).expect("it is registered");
    let metadata_offset = cluster.log.image().position().end_offset;
    let heartbeat = BrokerHeartbeat { epoch, metadata_offset, want_fence: false, want_shutdown: false };
    handle.handle_broker_heartbeat(NodeId(id), heartbeat).expect("its epoch is the log's");
    let log = cluster.log.clone();
    reach(handle, move |_| registered(&log) == Some((epoch, false))).await;
    epoch
}

/// S4, S5, S40: a broker that starts during dual-write, and does not fit or does not know of KRaft.
#[tokio::test(start_paused = true)]
async fn an_unfit_broker_that_joins_late_leads_nothing_stops_nothing_and_is_named() {
    let cluster = Cluster::new();
    let (handle, task) = cluster.start(BrokerServiceKind::Served);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    cluster.watch_reports(Ok([(NodeId(11), znode())].into()));
    let epoch = joins(&cluster, &handle, 11).await;

    let late = [(11, znode()), (12, znode()), (13, of_another_cluster()), (14, of_another_version())];
    cluster.watch_reports(Ok(late.map(|(id, presence)| (NodeId(id), presence)).into()));
    // It sends a request, and has several directories, one of which belongs to another broker.
    let copied = RegistrationRequest { id: NodeId(15), ..asks(11) };
    let refused = handle.register_broker(copied).expect_err("a copied disk");
    assert!(refused.to_string().contains("which belongs to broker 11"), "{refused}");

    let named = |status: &migration::MigrationStatus, id: i32| {
        let brokers = status.assessment.iter().flat_map(|assessment| &assessment.brokers);
        let standing = brokers.filter(|broker| broker.facts.id == NodeId(id)).flat_map(|broker| &broker.unready);
        standing.map(ToString::to_string).collect::<Vec<_>>().join("; ")
    };
    let status = reach(&handle, move |status| !named(status, 14).is_empty()).await;
    for (id, text) in [
        (12, "does not ask to be registered: start it with zookeeper.metadata.migration.enable"),
        (13, "belongs to cluster another"),
        (14, "inter.broker.protocol.version 3.6-IV1"),
    ] {
        assert!(named(&status, id).contains(text), "broker {id}: {:?}", status.assessment);
        // A broker that is not registered can't lead a partition, and is sent nothing.
        assert!(cluster.log.image().cluster().broker(NodeId(id)).is_none(), "broker {id} is registered");
    }
    assert_eq!(named(&status, 11), "", "broker 11 is as it was");

    cluster.change(3, 50).await;
    cluster.in_step(&handle).await;
    let status = handle.watch().borrow().clone();
    assert_eq!((status.state, status.reason, status.attempt), (DriverState::DualWrite, None, 0));
    let image = cluster.log.image();
    let first = image.cluster().broker(NodeId(11)).expect("it stays registered");
    assert_eq!((first.epoch, first.fenced), (epoch, false));
    // A broker that was fixed is accepted.
    cluster.watch_reports(Ok([(NodeId(11), znode()), (NodeId(12), znode())].into()));
    joins(&cluster, &handle, 12).await;
    end(handle, task).await;
}
