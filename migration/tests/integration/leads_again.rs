//! A controller that leads, loses the leadership, keeps running, and leads again: what it knew of the brokers the first
//! time no longer counts.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use broker_registry::{BrokerHeartbeat, BrokerServiceKind, RegistrationRequest, ResponseError};
use metadata_core::contract::ChangeWorkload;
use metadata_core::id::{BrokerEpoch, DirectoryId, IncarnationId, NodeId};
use metadata_core::image::{BrokerRegistration, FeatureRange};
use metadata_core::log::{AppendRequest, MetadataLog};
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::{BrokerRegistrationChangeRecord, MetadataRecord, VersionedRecord};
use metadata_core::store::TransactionPart;
use metadata_core::uuid::Uuid;
use migration::MigrationHandle;

use crate::cluster::{CONTROLLER, Cluster, end, reach};

const BROKER: NodeId = NodeId(4);

/// The registration request of the broker's process number `run`, in KRaft mode.
fn asks(run: u64) -> RegistrationRequest {
    RegistrationRequest {
        id: BROKER,
        incarnation_id: IncarnationId(Uuid::from_u64_pair(4, run)),
        is_migrating_zk_broker: false,
        cluster_id: "cluster".into(),
        listeners: BTreeMap::new(),
        features: [(MetadataVersion::FEATURE_NAME.to_owned(), FeatureRange { min: 1, max: 21 })].into(),
        log_dirs: vec![DirectoryId(Uuid::from_u64_pair(7, 7))],
        rack: None,
    }
}

fn registered(cluster: &Cluster) -> BrokerRegistration {
    cluster.log.image().cluster().broker(BROKER).expect("it is registered").as_ref().clone()
}

fn heartbeat(cluster: &Cluster, epoch: BrokerEpoch) -> BrokerHeartbeat {
    let metadata_offset = cluster.log.image().position().end_offset;
    BrokerHeartbeat { epoch, metadata_offset, want_fence: false, want_shutdown: false }
}

/// The controller leads, and the broker's first process is registered with it and unfenced.
async fn leads(cluster: &Cluster, handle: &MigrationHandle) {
    cluster.log.elect(CONTROLLER);
    cluster.in_step(handle).await;
    handle.register_broker(asks(1)).expect("it may");
    let log = cluster.log.clone();
    reach(handle, move |_| log.image().cluster().broker(BROKER).is_some()).await;
    handle
        .handle_broker_heartbeat(BROKER, heartbeat(cluster, registered(cluster).epoch))
        .expect("its epoch is the log's");
    let log = cluster.log.clone();
    reach(handle, move |_| log.image().cluster().broker(BROKER).is_some_and(|broker| !broker.fenced)).await;
}

/// Another controller leads for a while, and writes these records about the broker.
async fn another_leads(
    cluster: &Cluster,
    handle: &MigrationHandle,
    record: impl FnOnce(BrokerRegistration, BrokerEpoch) -> MetadataRecord,
) {
    cluster.log.resign();
    reach(handle, |status| status.leadership.is_none()).await;
    let epoch = cluster.log.elect(NodeId(3001)).epoch;
    let end = cluster.log.image().position().end_offset;
    let records = vec![VersionedRecord::new(record(registered(cluster), BrokerEpoch(end.0)), 2)];
    let appended =
        cluster.log.append(AppendRequest { epoch, expected: Some(end), txn: TransactionPart::None, records });
    // The test log has a single member, so any leader in it is this controller, which must not notice.
    cluster.log.resign();
    appended.await.expect("the other leads");
    tokio::time::sleep(Duration::from_secs(1)).await;
}

#[tokio::test(start_paused = true)]
async fn a_broker_that_was_restarted_under_another_leader_stays_registered() {
    let cluster = Cluster::new();
    cluster.migrated().await;
    let (handle, task) = cluster.start(BrokerServiceKind::Served);
    leads(&cluster, &handle).await;
    another_leads(&cluster, &handle, |_, epoch| asks(2).to_registration(epoch, false).to_record(BROKER, 2).into())
        .await;
    let restarted = registered(&cluster);
    assert_eq!((restarted.incarnation_id, restarted.fenced), (asks(2).incarnation_id, false));

    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(registered(&cluster), restarted, "its first process is gone");
    handle.handle_broker_heartbeat(BROKER, heartbeat(&cluster, restarted.epoch)).expect("it is the registered process");
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn a_session_that_ended_in_an_earlier_leadership_says_nothing_now() {
    let cluster = Cluster::new();
    cluster.migrated().await;
    let (handle, task) = cluster.start(BrokerServiceKind::Served);
    leads(&cluster, &handle).await;
    handle.note_session_ended(BROKER);
    let log = cluster.log.clone();
    reach(&handle, move |_| log.image().cluster().broker(BROKER).is_some_and(|broker| broker.fenced)).await;
    assert!(handle.ended_broker_runs(&cluster.log.image()).contains(&BROKER));
    another_leads(&cluster, &handle, |now, _| {
        let unfences = -1;
        BrokerRegistrationChangeRecord {
            broker_id: BROKER,
            broker_epoch: now.epoch,
            fenced: unfences,
            ..Default::default()
        }
        .into()
    })
    .await;

    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert!(
        !registered(&cluster).fenced && !handle.ended_broker_runs(&cluster.log.image()).contains(&BROKER),
        "there was no report of it since it leads again"
    );
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn a_follower_keeps_no_sessions() {
    let cluster = Cluster::new();
    cluster.migrated().await;
    let (handle, task) = cluster.start(BrokerServiceKind::Served);
    leads(&cluster, &handle).await;
    cluster.log.resign();
    reach(&handle, |status| status.leadership.is_none()).await;
    let beat = handle.handle_broker_heartbeat(BROKER, heartbeat(&cluster, registered(&cluster).epoch));
    assert_eq!(beat, Err(ResponseError::NotController));
    assert_eq!(handle.register_broker(asks(2)).map_err(|refusal| refusal.error()), Err(ResponseError::NotController));
    end(handle, task).await;
}

/// The controller was behind, and received a snapshot instead of the missing records, so there are no batches to
/// continue with from ZooKeeper's position.
#[tokio::test(start_paused = true)]
async fn whose_log_begins_behind_what_zookeeper_has_makes_them_equal() {
    let cluster = Cluster::new();
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    cluster.log.resign();
    reach(&handle, |status| status.leadership.is_none()).await;

    let epoch = cluster.log.elect(NodeId(3001)).epoch;
    let image = cluster.log.image();
    let expected = Some(image.position().end_offset);
    let records = ChangeWorkload::new(5).draw_change(&image);
    let appended = cluster.log.append(AppendRequest { epoch, expected, txn: TransactionPart::None, records });
    cluster.log.resign();
    appended.await.expect("the other leads");
    cluster.calls.begins_at.store(cluster.log.image().position().end_offset.0, Ordering::SeqCst);

    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    end(handle, task).await;
}
