//! A store whose load succeeds without some of its metadata loses none of it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use broker_registry::BrokerServiceKind;
use metadata_core::brokers::{AssignedReplicas, BrokerPresence};
use metadata_core::contract::{ChangeWorkload, MemLog, MemStore, StoreMutant};
use metadata_core::error::Result;
use metadata_core::id::{NodeId, Position, TimestampMs};
use metadata_core::image::{MetadataDelta, MetadataImage};
use metadata_core::record::{MetadataRecord, VersionedRecord, ZkMigrationState};
use metadata_core::store::{MetadataStore, StoreCapability};
use migration::{DriverState, Migration, MigrationHandle, MigrationOptions};

use crate::cluster::{CONTROLLER, Cluster, end, reach, zookeeper_content};
use crate::ports::{Calls, shared};

/// The store's records, without those that only a log has.
async fn load_metadata(store: &MemStore) -> Vec<VersionedRecord> {
    let mut records = Vec::new();
    store.load(&mut records).await.expect("the store is in memory");
    records.retain(|versioned| {
        !matches!(versioned.record, MetadataRecord::FeatureLevel(_) | MetadataRecord::ZkMigrationState(_))
    });
    records
}

/// Waits until the migration is blocked, and returns why. Nothing may have been written by then.
async fn wait_until_blocked(cluster: &Cluster, handle: &MigrationHandle) -> String {
    let status = reach(handle, |status| matches!(status.state, DriverState::Blocked | DriverState::DualWrite)).await;
    assert_eq!(status.state, DriverState::Blocked);
    assert_eq!(cluster.calls.count("full_sync"), 0);
    assert_eq!(status.log_state, ZkMigrationState::PreMigration);
    status.reason.expect("it says why").to_string()
}

#[tokio::test(start_paused = true)]
async fn a_load_that_misses_any_one_record_deletes_nothing() {
    let mut delta = MetadataDelta::new(&MetadataImage::empty());
    delta.replay_all(&ChangeWorkload::new(7).draw_changes(&MetadataImage::empty(), 60).concat()).unwrap();
    let content = delta.apply(Position::START, TimestampMs(0));
    let before = load_metadata(&MemStore::holding(&content)).await;
    assert!(before.len() > 20, "one record is a small share of {}", before.len());
    for (index, missed) in before.iter().enumerate().rev() {
        let cluster = Cluster::holding(&content);
        // The rehearsal, and the first copy.
        cluster.calls.loads_short.store(2, Ordering::SeqCst);
        cluster.calls.missed_record.store(index, Ordering::SeqCst);
        let (handle, task) = cluster.start(BrokerServiceKind::None);
        cluster.log.elect(CONTROLLER);
        cluster.in_step(&handle).await;
        let after = load_metadata(&cluster.store).await;
        assert!(after == before, "record {index}, a {}, is lost", missed.record.name());
        end(handle, task).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_load_that_always_misses_a_record_blocks_the_migration() {
    let mut cluster = Cluster::new();
    cluster.store = MemStore::broken(StoreMutant::LoadStopsEarly);
    cluster.store.fill(&zookeeper_content());
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    let reason = wait_until_blocked(&cluster, &handle).await;
    assert!(reason.contains("`load` misses metadata"), "{reason}");
    assert!(cluster.store.image().same_metadata(&zookeeper_content()));
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn a_store_cannot_exempt_its_load_from_the_comparison() {
    let capability = StoreCapability::new("memory").with_checked_loads(true);
    let store = MemStore::broken(StoreMutant::LoadStopsEarly).declaring(capability);
    store.fill(&zookeeper_content());
    let log = MemLog::new();
    log.elect(CONTROLLER);
    let builder = Migration::builder(MigrationOptions::new("cluster"), Arc::new(log), Arc::new(store.clone()));
    let (migration, handle) = builder.sole_voter(CONTROLLER).without_brokers().build().unwrap();
    let task = tokio::spawn(migration.run());
    let status = reach(&handle, |status| matches!(status.state, DriverState::Blocked | DriverState::DualWrite)).await;
    assert_eq!(status.state, DriverState::Blocked);
    assert!(store.image().same_metadata(&zookeeper_content()));
    end(handle, task).await;
}

/// Counts the replicas in the store.
struct ReplicaCounter {
    store: MemStore,
    calls: Arc<Calls>,
    /// Replicas on each broker that are counted before the claim, and are gone after it.
    deleted_before_claim: u64,
    counts_after_claim: AtomicUsize,
}

#[async_trait]
impl AssignedReplicas for ReplicaCounter {
    async fn count_assigned_replicas(&self) -> Result<BTreeMap<NodeId, u64>> {
        let is_claimed = self.calls.count("claimed") > 0;
        self.counts_after_claim.fetch_add(usize::from(is_claimed), Ordering::SeqCst);
        let deleted = if is_claimed { 0 } else { self.deleted_before_claim };
        let mut counts = BTreeMap::new();
        for broker in list_replicas(&self.store) {
            *counts.entry(broker).or_insert(deleted) += 1;
        }
        Ok(counts)
    }
}

fn list_replicas(store: &MemStore) -> Vec<NodeId> {
    store.image().topics().all_partitions().flat_map(|(_, partition)| partition.replicas.clone()).collect()
}

/// A cluster whose store is checked as ZooKeeper is, and whose brokers all run.
fn counted_cluster(deleted_before_claim: u64) -> (Cluster, Arc<ReplicaCounter>) {
    let mut cluster = Cluster::new();
    cluster.store = cluster.store.declaring(StoreCapability::new("memory").with_checked_loads(true));
    let counter = Arc::new(ReplicaCounter {
        store: cluster.store.clone(),
        calls: Arc::clone(&cluster.calls),
        deleted_before_claim,
        counts_after_claim: AtomicUsize::new(0),
    });
    cluster.assigned_replicas = Arc::<ReplicaCounter>::clone(&counter);
    let brokers = list_replicas(&cluster.store).into_iter().map(|id| (id, BrokerPresence::in_zookeeper(1)));
    cluster.watch_reports(Ok(brokers.collect()));
    (cluster, counter)
}

#[tokio::test(start_paused = true)]
async fn brokers_without_a_controller_wait_for_a_count_only_if_replicas_seem_to_be_missing() {
    for (deleted_before_claim, counts_after_claim) in [(0, 0), (1, 1)] {
        let (cluster, counter) = counted_cluster(deleted_before_claim);
        let (handle, task) = cluster.start(BrokerServiceKind::UnservedAccepted);
        cluster.log.elect(CONTROLLER);
        cluster.in_step(&handle).await;
        assert_eq!(counter.counts_after_claim.load(Ordering::SeqCst), counts_after_claim);
        end(handle, task).await;
    }
}

#[tokio::test(start_paused = true)]
async fn zookeeper_is_not_read_twice_and_still_loses_no_partition() {
    for (short_loads, is_copied) in [(2, true), (usize::MAX, false)] {
        let (cluster, _) = counted_cluster(0);
        let before = load_metadata(&cluster.store).await;
        let missed = before.iter().rposition(|versioned| matches!(versioned.record, MetadataRecord::Partition(_)));
        cluster.calls.missed_record.store(missed.expect("there are partitions"), Ordering::SeqCst);
        cluster.calls.loads_short.store(short_loads, Ordering::SeqCst);

        let (handle, task) = cluster.start(BrokerServiceKind::UnservedAccepted);
        cluster.log.elect(CONTROLLER);
        if is_copied {
            cluster.in_step(&handle).await;
        } else {
            let reason = wait_until_blocked(&cluster, &handle).await;
            assert!(reason.contains("of the replicas in the store"), "{reason}");
        }
        let after = load_metadata(&cluster.store).await;
        let lost = Vec::from_iter(before.iter().filter(|record| !after.contains(record)));
        assert!(lost.is_empty(), "{lost:?}");
        assert_eq!(cluster.calls.count("compare"), 0);
        end(handle, task).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_comparison_of_nothing_confirms_no_copy() {
    let mut cluster = Cluster::new();
    cluster.store = MemStore::broken(StoreMutant::ComparesNothing);
    cluster.store.fill(&zookeeper_content());
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    let reason = wait_until_blocked(&cluster, &handle).await;
    assert!(reason.contains("has compared nothing"), "{reason}");
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn what_others_write_during_a_copy_is_copied_and_endless_writes_block() {
    for (writes, is_copied) in [(2, true), (usize::MAX, false)] {
        let cluster = Cluster::new();
        cluster.calls.written_before_comparisons.store(writes, Ordering::SeqCst);
        let (handle, task) = cluster.start(BrokerServiceKind::None);
        cluster.log.elect(CONTROLLER);
        if is_copied {
            cluster.in_step(&handle).await;
            let records = load_metadata(&cluster.store).await;
            assert!(records.contains(&shared("1", Some("1"))) && records.contains(&shared("2", Some("1"))));
        } else {
            let reason = wait_until_blocked(&cluster, &handle).await;
            assert!(reason.contains("others keep writing"), "{reason}");
        }
        end(handle, task).await;
    }
}
