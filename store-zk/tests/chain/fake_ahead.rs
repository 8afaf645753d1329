//! Writes by brokers and by a deposed controller after the copy has read ZooKeeper, on the in-memory one. They were
//! acknowledged, so they must get into the log.

use std::time::Duration;

use metadata_core::error::ErrorKind;
use metadata_core::id::{AclId, KRaftLeaderEpoch, Offset, Position, ProducerId, TimestampMs};
use metadata_core::image::{MetadataDelta, MetadataImage};
use metadata_core::leadership::{ClaimFollowUp, ExpectedContent, LogExtent};
use metadata_core::projection::StoreProjection;
use metadata_core::record::{MetadataRecord, ProducerIdsRecord, RemoveAccessControlEntryRecord, VersionedRecord};
use metadata_core::store::{MetadataStore, StoreWriter};
use metadata_core::uuid::Uuid;
use store_zk::ZkStore;
use zk_session::fake::FakeZooKeeper;
use zk_session::{ZkAcl, ZkOp};
use znodes::znode::path;

use crate::fake_faults::cluster;
use crate::records::batch;
use crate::story::leader;

const IDS: &str = "/latest_producer_id_block";

pub(crate) fn create(path: &str, data: &str) -> ZkOp {
    ZkOp::create(path, data.to_owned(), ZkAcl::world_all())
}

fn set(path: &str, data: &str) -> ZkOp {
    ZkOp::set_data(path, data.to_owned(), None)
}

fn config(name: &str, value: &str) -> String {
    format!(r#"{{"version":1,"config":{{"{name}":"{value}"}}}}"#)
}

fn acl(principal: &str) -> String {
    let entry = format!(r#"{{"principal":"{principal}","permissionType":"Deny","operation":"Read","host":"*"}}"#);
    format!(r#"{{"version":1,"acls":[{entry}]}}"#)
}

fn ids(first: i64) -> String {
    format!(r#"{{"version":1,"broker":1,"block_start":"{first}","block_end":"{}"}}"#, first + 999)
}

/// A cluster of brokers in ZooKeeper mode, with one item of each kind that brokers write themselves.
pub(crate) async fn used() -> (FakeZooKeeper, ZkStore) {
    let (zookeeper, store) = cluster().await;
    let there = ["/brokers", "/brokers/ids", "/brokers/topics"];
    let containers = path::containers().filter(|path| !there.contains(&path.as_str()));
    zookeeper.foreign(containers.map(|path| create(&path, "")).collect()).expect("Kafka's containers");
    let topic = r#"{"version":3,"topic_id":"AQIDBAUGBwieN3m5f0p8FQ","partitions":{}}"#;
    let znodes = vec![
        create("/brokers/topics/t", topic),
        create("/config/topics/t", &config("retention.ms", "1")),
        create("/config/brokers/1", &config("log.cleaner.threads", "1")),
        create("/config/users/u", &config("request_percentage", "1.0")),
        create("/config/clients/c", &config("request_percentage", "1.0")),
        create("/kafka-acl/Topic/t", &acl("User:a")),
        set(IDS, &ids(0)),
    ];
    zookeeper.foreign(znodes).expect("the cluster's znodes");
    (zookeeper, store)
}

fn replayed(image: &MetadataImage, records: &[VersionedRecord]) -> MetadataImage {
    let mut delta = MetadataDelta::new(image);
    delta.replay_all(records).expect("records that fit");
    let end_offset = Offset(image.position().end_offset.0.max(10) + records.len() as i64);
    delta.apply(Position { epoch: KRaftLeaderEpoch(1), end_offset }, TimestampMs(0))
}

/// Claims ZooKeeper and copies it.
pub(crate) async fn copied(store: &ZkStore) -> (MetadataImage, Box<dyn StoreWriter>) {
    let claimed = store.claim(&leader(1), &ExpectedContent::Nothing).await.expect("the claim");
    let writer = store.open_writer(claimed).await.expect("the writer");
    let mut records = Vec::new();
    store.load(&mut records).await.expect("what is there");
    (replayed(&MetadataImage::empty(), &records), writer)
}

/// Syncs until ZooKeeper has nothing that the log lacks. Returns how many records the log took over.
async fn in_step(writer: &mut dyn StoreWriter, image: &mut MetadataImage) -> usize {
    let mut taken = 0;
    loop {
        let report = writer.full_sync(image).await.expect("the sync");
        assert_eq!(report.warnings, [] as [String; 0]);
        if report.ahead.is_empty() {
            return taken;
        }
        taken += report.ahead.len();
        *image = replayed(image, &report.ahead);
    }
}

fn data(zookeeper: &FakeZooKeeper, path: &str) -> Option<String> {
    zookeeper.dump().get(path).map(|node| String::from_utf8_lossy(&node.data).into_owned())
}

#[tokio::test(start_paused = true)]
async fn what_brokers_change_after_the_copy_has_read_it_is_kept() {
    let changes: [(Vec<ZkOp>, usize, &str, Option<String>); 8] = [
        (vec![], 0, "/config/topics/t", Some(config("retention.ms", "1"))),
        (
            vec![set("/config/topics/t", &config("retention.ms", "2"))],
            1,
            "/config/topics/t",
            Some(config("retention.ms", "2")),
        ),
        // One config is removed, another one is added.
        (
            vec![set("/config/brokers/1", &config("num.io.threads", "2"))],
            2,
            "/config/brokers/1",
            Some(config("num.io.threads", "2")),
        ),
        (
            vec![create("/config/brokers/2", &config("num.io.threads", "2"))],
            1,
            "/config/brokers/2",
            Some(config("num.io.threads", "2")),
        ),
        (vec![ZkOp::delete("/config/users/u", None)], 1, "/config/users/u", None),
        (vec![set("/kafka-acl/Topic/t", &acl("User:b"))], 2, "/kafka-acl/Topic/t", Some(acl("User:b"))),
        (vec![ZkOp::delete("/kafka-acl/Topic/t", None)], 1, "/kafka-acl/Topic/t", None),
        (vec![set(IDS, &ids(5000))], 1, IDS, Some(ids(5000))),
    ];
    for (ops, records, path, expected) in changes {
        let (zookeeper, store) = used().await;
        let (mut image, mut writer) = copied(&store).await;
        zookeeper.foreign(ops).expect("the change");
        assert_eq!(in_step(&mut *writer, &mut image).await, records, "{path}");
        assert_eq!(data(&zookeeper, path), expected);
        let compared = store.compare(&image, 10).await.expect("a comparison");
        assert_eq!(compared.differences, [], "{path}");
    }
}

/// The leader that made the copy crashes before its first sync is complete. Until then the log has not reported any
/// change to a client.
#[tokio::test(start_paused = true)]
async fn what_brokers_change_before_the_first_sync_is_done_is_kept_by_the_next_leader_too() {
    let (zookeeper, store) = used().await;
    let (mut image, writer) = copied(&store).await;
    drop(writer);
    let changes = vec![set("/config/topics/t", &config("retention.ms", "2")), ZkOp::delete("/kafka-acl/Topic/t", None)];
    zookeeper.foreign(changes).expect("the changes");
    for epoch in 2..5 {
        let epochs = vec![(KRaftLeaderEpoch(1), Offset(0))];
        let log = ExpectedContent::Log(LogExtent { epochs, end_offset: Offset(1000), ..LogExtent::default() });
        let claimed = store.claim(&leader(epoch), &log).await.expect("the successor's claim");
        assert_eq!(claimed.next, ClaimFollowUp::FullSync);
        let mut writer = store.open_writer(claimed).await.expect("its writer");
        if epoch < 4 {
            // This one crashes too, after a sync that found something.
            assert_eq!(writer.full_sync(&image).await.expect("a sync").ahead.len(), 2);
            continue;
        }
        assert_eq!(in_step(&mut *writer, &mut image).await, 2);
        assert_eq!(data(&zookeeper, "/config/topics/t"), Some(config("retention.ms", "2")));
        assert!(image.acls().is_empty());
    }
}

/// ZooKeeper doesn't store the ids of access control entries, and entries created by clients have random ones.
#[tokio::test(start_paused = true)]
async fn an_entry_that_a_broker_deletes_goes_by_the_id_that_the_log_gave_it() {
    let (zookeeper, store) = used().await;
    let (image, mut writer) = copied(&store).await;
    let (old, entry) = image.acls().iter().next().expect("the entry of User:a");
    let new = AclId(Uuid::from_u64_pair(7, 7));
    let removal = |id| VersionedRecord::new(RemoveAccessControlEntryRecord { id, ..Default::default() }, 0);
    let mut image = replayed(&image, &[removal(old), VersionedRecord::new(entry.to_record(new), 0)]);
    zookeeper.foreign(vec![ZkOp::delete("/kafka-acl/Topic/t", None)]).expect("the deletion");
    assert_eq!(in_step(&mut *writer, &mut image).await, 1);
    assert!(image.acls().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_dies_before_the_log_has_it_leaves_a_sync_to_be_done() {
    let (zookeeper, store) = used().await;
    let (image, mut writer) = copied(&store).await;
    zookeeper.foreign(vec![set(IDS, &ids(5000))]).expect("the change");
    assert_eq!(writer.full_sync(&image).await.expect("the sync").ahead.len(), 1);
    drop(writer);
    let epochs = vec![(KRaftLeaderEpoch(1), Offset(0))];
    let log = ExpectedContent::Log(LogExtent { epochs, end_offset: Offset(1000), ..LogExtent::default() });
    let claimed = store.claim(&leader(2), &log).await.expect("the successor's claim");
    assert_eq!(claimed.next, ClaimFollowUp::FullSync);
}

/// A controller that doesn't know yet that it was deposed may hand out a block at any moment of a sync.
#[tokio::test(start_paused = true)]
async fn ids_handed_out_while_a_sync_runs_are_told_by_it() {
    // The log has as many ids as ZooKeeper, or more, which the sync then writes.
    for known in [1000, 2000] {
        told_by_a_sync(known).await;
    }
}

async fn told_by_a_sync(known: i64) {
    for carried_out_before in 0.. {
        let (zookeeper, store) = used().await;
        let (mut image, mut writer) = copied(&store).await;
        in_step(&mut *writer, &mut image).await;
        let allocated = ProducerIdsRecord { next_producer_id: known.into(), ..Default::default() };
        image = replayed(&image, &[VersionedRecord::new(allocated, 0)]);
        let sessions = zookeeper.sessions();
        for session in &sessions {
            zookeeper.hold(*session);
        }
        let mut carried_out = 0;
        let mut sync = writer.full_sync(&image);
        let report = loop {
            tokio::select! {
                biased;
                report = &mut sync => break report.expect("the sync"),
                // The paused clock only advances when no task can run.
                () = tokio::time::sleep(Duration::from_millis(1)) => {
                    if carried_out == carried_out_before {
                        zookeeper.foreign(vec![set(IDS, &ids(known))]).expect("a block of the deposed one");
                    }
                    if let Some(waits) = sessions.iter().find(|session| zookeeper.held(**session) > 0) {
                        zookeeper.release_some(*waits, 1);
                        carried_out += 1;
                    }
                }
            }
        };
        if carried_out <= carried_out_before {
            assert!(carried_out > 10, "a sync reads and writes more than {carried_out} times");
            return;
        }
        let [VersionedRecord { record: MetadataRecord::ProducerIds(ids), .. }] = report.ahead.as_slice() else {
            panic!("written after {carried_out_before} of {carried_out} requests, and told: {:?}", report.ahead)
        };
        assert_eq!(ids.next_producer_id, ProducerId(known + 1000));
        assert_eq!(data(&zookeeper, IDS), Some(self::ids(known)), "the next one to hand out ids must see these");
    }
}

/// `ZkProducerIdManager` only checks the version of the znode, so a controller that was paused while it was deposed
/// hands out a block when it resumes.
#[tokio::test(start_paused = true)]
async fn ids_that_a_deposed_controller_hands_out_late_are_not_handed_out_again() {
    for at_once in [false, true] {
        let (zookeeper, store) = used().await;
        let (mut image, mut writer) = copied(&store).await;
        in_step(&mut *writer, &mut image).await;
        let allocated = |next: i64| ProducerIdsRecord { next_producer_id: next.into(), ..Default::default() }.into();
        if !at_once {
            let first = batch(&image, vec![allocated(2000)]);
            image = first.after.clone();
            writer.submit(first).await.expect("a block of ours");
        }
        let (late, next) = if at_once { (1000, 2000) } else { (2000, 3000) };
        zookeeper.foreign(vec![set(IDS, &ids(late))]).expect("a block of the deposed one");
        let refused = writer.submit(batch(&image, vec![allocated(next)])).await.expect_err("that block is in use");
        assert_eq!(refused.kind(), ErrorKind::Conflict, "{refused}");
        assert_eq!(data(&zookeeper, IDS), Some(ids(late)));

        let epochs = vec![(KRaftLeaderEpoch(1), Offset(0))];
        let log = ExpectedContent::Log(LogExtent { epochs, end_offset: Offset(1000), ..LogExtent::default() });
        let claimed = store.claim(&leader(1), &log).await.expect("the next claim");
        assert_eq!(claimed.next, ClaimFollowUp::FullSync);
        let mut writer = store.open_writer(claimed).await.expect("the next writer");
        let ahead = writer.full_sync(&image).await.expect("the sync").ahead;
        let [VersionedRecord { record: MetadataRecord::ProducerIds(ids), .. }] = ahead.as_slice() else {
            panic!("{ahead:?}")
        };
        assert_eq!(ids.next_producer_id, ProducerId(late + 1000));
    }
}
