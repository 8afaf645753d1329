//! A store with rows keeps the contract, and a change costs it the same however large the cluster is.

use std::sync::Arc;

use metadata_core::contract::{MemLog, StoreHarness, leadership};
use metadata_core::contract_tests;
use metadata_core::id::{PartitionId, TopicId};
use metadata_core::leadership::LogExtent;
use metadata_core::log::MetadataLog as _;
use metadata_core::record::{ConfigRecord, PartitionChangeRecord, PartitionRecord, RemoveTopicRecord, TopicRecord};
use metadata_core::uuid::Uuid;
use migration::finalization::{FinalizationOutcome, FinalizeOptions};
use migration::store::*;
use migration::{DriverState, Migration, MigrationOptions};

use crate::cluster::{CONTROLLER, end, reach, zookeeper_content};
use crate::memory_rows::{MemoryRows, Outage, Work};
use crate::ports::retention;

struct RowHarness {
    rows: MemoryRows,
    epoch: i32,
}

#[async_trait]
impl StoreHarness for RowHarness {
    async fn store(&mut self) -> Arc<dyn MetadataStore> {
        Arc::new(self.rows.open())
    }

    async fn elect_next_leader(&mut self) -> KraftLeadership {
        self.epoch += 1;
        leadership(3000 + self.epoch % 3, self.epoch)
    }

    async fn lose_answers(&mut self, count: usize) -> bool {
        self.rows.table().answers_to_lose = count;
        true
    }

    async fn fill(&mut self, metadata: &MetadataImage) -> Option<Arc<dyn StoreProjection>> {
        self.rows.open().fill(metadata).await.unwrap();
        Some(Arc::new(self.rows.open()))
    }
}

contract_tests!(contract, async { RowHarness { rows: MemoryRows::default(), epoch: 0 } });

const EPOCH: KRaftLeaderEpoch = KRaftLeaderEpoch(1);

fn topic_id(number: u64) -> TopicId {
    TopicId(Uuid::from_u64_pair(7, number))
}

/// The records of a topic with ten partitions.
fn create_topic(name: &str, number: u64) -> Vec<VersionedRecord> {
    let topic_id = topic_id(number);
    let mut records = vec![TopicRecord { name: name.to_owned(), topic_id, ..Default::default() }.into()];
    for partition_id in (0..10).map(PartitionId) {
        let replicas = vec![NodeId(1), NodeId(2)];
        records.push(
            PartitionRecord { topic_id, partition_id, isr: replicas.clone(), replicas, ..Default::default() }.into(),
        );
    }
    records
}

fn remove_topic(number: u64) -> VersionedRecord {
    RemoveTopicRecord { topic_id: topic_id(number), ..Default::default() }.into()
}

/// A claimed store that holds topics `t0`, `t1` and so on.
struct SyncedRows {
    rows: MemoryRows,
    writer: Box<dyn StoreWriter>,
    image: MetadataImage,
}

impl SyncedRows {
    async fn with_topics(count: u64) -> Self {
        let mut delta = MetadataDelta::new(&MetadataImage::empty());
        for number in 0..count {
            delta.replay_all(&create_topic(&format!("t{number}"), number)).unwrap();
        }
        let image = delta.apply(Position { epoch: EPOCH, end_offset: Offset(1000) }, TimestampMs(0));
        let rows = MemoryRows::default();
        rows.table().rows_per_batch_max = Some(1 << 20);
        let claimed = rows.open().claim(&leadership(3000, 1), &ExpectedContent::Nothing).await.unwrap();
        let mut writer = rows.open().open_writer(claimed).await.unwrap();
        writer.full_sync(&image).await.unwrap();
        Self { rows, writer, image }
    }

    async fn write(&mut self, records: Vec<VersionedRecord>) -> Result<Position> {
        let mut delta = MetadataDelta::new(&self.image);
        delta.replay_all(&records).unwrap();
        let end = Position { epoch: EPOCH, end_offset: self.image.position().end_offset.plus(1) };
        let after = delta.apply(end, TimestampMs(0));
        let before = std::mem::replace(&mut self.image, after.clone());
        self.writer.submit(MetadataBatch { txn: TransactionPart::None, records: records.into(), before, after }).await
    }

    async fn compare(&self) -> StoreComparison {
        self.rows.open().compare(&self.image, 3).await.unwrap()
    }
}

async fn measure_changes(topics: u64) -> Vec<Work> {
    let mut synced = SyncedRows::with_topics(topics).await;
    let election = PartitionChangeRecord {
        topic_id: topic_id(5),
        partition_id: PartitionId(3),
        leader: NodeId(2),
        ..Default::default()
    };
    let mut costs = Vec::new();
    for change in
        [vec![election.into()], vec![retention("t5", Some("1"))], create_topic("new", 1 << 30), vec![remove_topic(5)]]
    {
        synced.rows.table().work = Work::default();
        synced.write(change).await.unwrap();
        costs.push(synced.rows.table().work);
    }
    costs
}

#[tokio::test]
async fn a_change_costs_the_same_at_1_000_and_at_100_000_partitions() {
    let small = measure_changes(100).await;
    let calls_and_rows: Vec<_> = small.iter().map(|work| (work.calls, work.rows)).collect();
    assert_eq!(calls_and_rows, [(1, 2), (1, 2), (1, 12), (1, 13)], "one call, with the changed rows and the state");
    assert_eq!(measure_changes(10_000).await, small);
    println!("{small:?}");
}

#[tokio::test]
async fn a_topic_that_one_batch_replaces_or_renames_leaves_no_old_rows() {
    let mut synced = SyncedRows::with_topics(3).await;
    let mut smaller = create_topic("t1", 100);
    smaller.truncate(4);
    for change in [[vec![remove_topic(1)], smaller].concat(), create_topic("renamed", 2)] {
        synced.write(change).await.unwrap();
        assert_eq!(synced.compare().await.differences, []);
    }
}

#[tokio::test]
async fn a_write_that_arrives_after_the_barrier_changes_nothing() {
    let mut synced = SyncedRows::with_topics(1).await;
    let before = synced.image.position();
    synced.rows.table().delays_next = true;
    assert_eq!(synced.write(vec![remove_topic(0)]).await.unwrap_err().outcome(), WriteOutcome::Unknown);
    assert_eq!(synced.writer.barrier().await.unwrap(), before);
    let late = synced.rows.table().delayed.take().unwrap();
    assert!(!synced.rows.table().apply(late));
}

#[tokio::test]
async fn a_change_that_takes_several_batches_is_whole_or_followed_by_a_full_sync() {
    let mut synced = SyncedRows::with_topics(1).await;
    synced.rows.table().rows_per_batch_max = Some(4);
    synced.write(create_topic("whole", 1)).await.unwrap();
    assert_eq!(synced.compare().await.differences, []);

    synced.rows.table().commits_until_outage = Some((2, Outage::Fails));
    assert_eq!(synced.write(create_topic("half", 2)).await.unwrap_err().outcome(), WriteOutcome::Unknown);
    synced.rows.table().outage = None;
    assert!(synced.writer.barrier().await.is_err(), "no position describes the store");

    let log = LogExtent { epochs: vec![(EPOCH, Offset::ZERO)], end_offset: Offset(2000), ..Default::default() };
    let claimed = synced.rows.open().claim(&leadership(3001, 2), &ExpectedContent::Log(log)).await.unwrap();
    assert_eq!(claimed.next, ClaimFollowUp::FullSync);
    let report = synced.rows.open().open_writer(claimed).await.unwrap().full_sync(&synced.image).await.unwrap();
    assert_eq!((report.written, report.deleted), (5, 0));
    assert_eq!(synced.compare().await.differences, []);
}

#[tokio::test]
async fn rows_that_are_not_understood_stop_a_load_and_a_sync_and_stay() {
    type Damage = fn(&MemoryRows);
    let cases: [(Damage, ErrorKind); 4] = [
        (|rows| drop(rows.table().rows.insert("users/1".to_owned(), b"alice".to_vec())), ErrorKind::Invalid),
        (|rows| drop(rows.table().rows.insert("state".to_owned(), b"version=2".to_vec())), ErrorKind::Unsupported),
        (|rows| drop(rows.table().rows.insert("producer-ids".to_owned(), vec![9])), ErrorKind::Corrupt),
        (|rows| rows.table().scans_backwards = true, ErrorKind::Invalid),
    ];
    for (damage, expected) in cases {
        let mut synced = SyncedRows::with_topics(2).await;
        damage(&synced.rows);
        let before = synced.rows.table().rows.clone();
        assert_eq!(synced.rows.open().load(&mut Vec::new()).await.unwrap_err().kind(), expected);
        assert_eq!(synced.writer.full_sync(&MetadataImage::empty()).await.unwrap_err().kind(), expected);
        assert!(synced.rows.table().rows == before);
    }
}

#[tokio::test]
async fn a_comparison_counts_every_difference_lists_the_first_and_shows_no_secret() {
    let mut synced = SyncedRows::with_topics(1).await;
    let password = |value: &str| -> VersionedRecord {
        let name = "ssl.key.password".to_owned();
        ConfigRecord { resource_type: 4, name, value: Some(value.to_owned()), ..Default::default() }.into()
    };
    synced.write(vec![password("hunter2")]).await.unwrap();
    {
        let mut table = synced.rows.table();
        let value = table.rows.get_mut("config/broker/<default>/ssl.key.password").unwrap();
        value.clear();
        password("hunter3").encode(value).unwrap();
        table.rows.remove("topic/t0/1");
        table.rows.insert("topic/t0/2".to_owned(), b"hunter4".to_vec());
        table.rows.insert("users/1".to_owned(), b"hunter5".to_vec());
    }
    let comparison = synced.compare().await;
    assert_eq!((comparison.total().compared, comparison.total().divergent), (13, 4));
    let listed: Vec<_> = comparison.differences.iter().map(|difference| difference.entity.as_str()).collect();
    assert_eq!(listed, ["config/broker/<default>/ssl.key.password", "topic/t0/1", "topic/t0/2"]);
    assert!(!format!("{comparison:?}").contains("hunter"), "{comparison:?}");
}

#[tokio::test(start_paused = true)]
async fn a_migration_begins_with_rows_and_deletes_none() {
    let rows = MemoryRows::default();
    rows.open().fill(&zookeeper_content()).await.unwrap();
    assert_eq!(rows.open().fill(&zookeeper_content()).await.unwrap_err().kind(), ErrorKind::Invalid);
    let log = MemLog::new();
    log.elect(CONTROLLER);
    let builder = Migration::builder(MigrationOptions::new("cluster"), Arc::new(log.clone()), Arc::new(rows.open()));
    let (migration, handle) = builder.sole_voter(CONTROLLER).without_brokers().build().unwrap();
    let task = tokio::spawn(migration.run());
    let status = reach(&handle, |status| status.state == DriverState::DualWrite).await;
    assert_eq!(status.sync.unwrap().deleted, 0);
    assert!(log.image().topics() == zookeeper_content().topics());
    let outcome = handle.finalize(FinalizeOptions { despite_brokers: true, dry_run: false }).await.unwrap();
    assert!(matches!(outcome, FinalizationOutcome::Done(_)), "{outcome:?}");
    end(handle, task).await;
}
