//! A log as the store of a migration, and full syncs into it.

use std::sync::Arc;
use std::time::Duration;

use metadata_core::contract::{ChangeWorkload, leadership};
use metadata_core::id::{KRaftLeaderEpoch, NodeId, Offset, PartitionId, Position, TimestampMs, TopicId};
use metadata_core::image::{MetadataDelta, MetadataImage};
use metadata_core::leadership::ExpectedContent;
use metadata_core::log::{MetadataLog, RECORDS_PER_BATCH_MAX};
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::projection::StoreProjection;
use metadata_core::record::{ConfigRecord, PartitionRecord, VersionedRecord, ZkMigrationState};
use metadata_core::store::MetadataStore;
use metadata_core::uuid::Uuid;
use migration::finalization::{FinalizationOutcome, FinalizeOptions};
use migration::{DriverState, Migration, MigrationOptions};
use store_kraft::{KraftLog, KraftStore};

use super::common::*;

async fn append_changes(log: &KraftLog, seed: u64, count: usize) {
    let mut workload = ChangeWorkload::new(seed);
    for _ in 0..count {
        let image = log.image();
        log.append(at(epoch(log).await, image.position().end_offset.0, workload.draw_change(&image))).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_whole_migration_goes_from_one_log_into_another() {
    let source_dir = formatted();
    let source = Arc::new(open(source_dir.path()).await);
    source.bootstrap(MetadataVersion::V3_9_IV0, ZkMigrationState::None).await.unwrap();
    append_changes(&source, 1, 60).await;
    let original = source.image();

    let target_dir = formatted();
    let target = Arc::new(open(target_dir.path()).await);
    let store = Arc::new(KraftStore::new(Arc::<KraftLog>::clone(&source)));
    let builder = Migration::builder(MigrationOptions::new(CLUSTER), Arc::<KraftLog>::clone(&target), store);
    let (migration, handle) = builder.sole_voter(NODE).without_brokers().build().unwrap();
    let running = tokio::spawn(migration.run());
    let mut watched = handle.watch();
    let settled = watched.wait_for(|status| matches!(status.state, DriverState::DualWrite | DriverState::Blocked));
    let status = tokio::time::timeout(Duration::from_secs(120), settled).await.unwrap().unwrap().clone();
    assert_eq!(status.state, DriverState::DualWrite, "{:?}", status.reason);
    assert_eq!(status.sync.unwrap().deleted, 0);
    assert!(!original.topics().is_empty() && target.image().topics() == original.topics());
    assert_eq!(target.image().configs(), original.configs(), "the store's state is not copied");

    append_changes(&target, 2, 40).await;
    let outcome = handle.finalize(FinalizeOptions { despite_brokers: true, dry_run: false }).await.unwrap();
    assert!(matches!(outcome, FinalizationOutcome::Done(_)), "{outcome:?}");
    assert!(source.image().topics() == target.image().topics() && source.image().topics() != original.topics());
    assert_eq!(source.image().acls(), target.image().acls());

    handle.stop();
    running.await.unwrap().unwrap();
    source.shutdown().await.unwrap();
    target.shutdown().await.unwrap();
}

/// A topic with one config.
fn build_image(partitions: usize, end_offset: i64) -> MetadataImage {
    let config = ConfigRecord {
        resource_type: 2,
        resource_name: "topic-1".to_owned(),
        name: "retention.ms".to_owned(),
        value: Some("1".to_owned()),
        ..Default::default()
    };
    let mut delta = MetadataDelta::new(&MetadataImage::empty());
    delta.replay_all(&[topic(1), VersionedRecord::new(config, 0)]).unwrap();
    for partition_id in (0..).map(PartitionId).take(partitions) {
        let topic_id = TopicId(Uuid::from_u64_pair(7, 1));
        let partition = PartitionRecord { topic_id, partition_id, replicas: vec![NodeId(1)], ..Default::default() };
        delta.replay(&partition.into()).unwrap();
    }
    delta.apply(Position { epoch: KRaftLeaderEpoch(1), end_offset: Offset(end_offset) }, TimestampMs(0))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sync_writes_a_topic_larger_than_an_append_and_can_take_partitions_from_it() {
    let dir = formatted();
    let log = Arc::new(open(dir.path()).await);
    let store = KraftStore::new(Arc::<KraftLog>::clone(&log));
    let claimed = store.claim(&leadership(1, 1), &ExpectedContent::Nothing).await.unwrap();
    let mut writer = store.open_writer(claimed).await.unwrap();
    for image in [build_image(RECORDS_PER_BATCH_MAX + 5, 100), build_image(2, 200)] {
        assert!(store.compare(&image, 1).await.unwrap().total().divergent > 0);
        writer.full_sync(&image).await.unwrap();
        assert!(log.image().topics() == image.topics());
        assert_eq!(store.compare(&image, 1).await.unwrap().differences, []);
        assert_eq!(store.read_position().await.unwrap(), image.position());
    }
    log.shutdown().await.unwrap();
}
