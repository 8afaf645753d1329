//! ZooKeeper has had another history than the log: a broker was the controller, or it was restored from a backup.

use std::assert_matches;
use std::sync::Arc;

use metadata_core::error::ErrorKind;
use metadata_core::id::{KRaftLeaderEpoch, LeaderEpoch, NodeId, Offset, PartitionEpoch, PartitionId};
use metadata_core::image::MetadataImage;
use metadata_core::leadership::{ClaimFollowUp, ExpectedContent, LogExtent};
use metadata_core::projection::StoreProjection;
use metadata_core::record::{
    PartitionChangeRecord, PartitionRecord, RegisterBrokerRecord, RemoveTopicRecord, VersionedRecord,
};
use metadata_core::store::{MetadataStore, StoreWriter};
use store_zk::ZkStore;
use zk_session::fake::{FakeZooKeeper, InjectedFault};
use zk_session::{ZkCode, ZkError, ZkOp};
use znodes::znode::path;
use znodes::znode::path::{CONTROLLER, CONTROLLER_GUARD};

use crate::fake_ahead::{copied, create, used};
use crate::fake_claims::{delete_controller, elect_broker};
use crate::records::{batch, config, new_leader, topic, topic_id};
use crate::story::{leader, options, options_with};

const STATE: &str = "/brokers/topics/orders/partitions/0/state";

fn extent(image: &MetadataImage) -> LogExtent {
    let epochs = vec![(KRaftLeaderEpoch(1), Offset(0))];
    LogExtent { epochs, end_offset: image.position().end_offset, ..LogExtent::default() }
}

fn state(leader: i32, leader_epoch: i32, isr: &str) -> String {
    format!(r#"{{"version":1,"controller_epoch":2,"leader":{leader},"leader_epoch":{leader_epoch},"isr":[{isr}]}}"#)
}

/// Copies the cluster, and adds `orders`, whose partition is led by broker 2 of 1, 2 and 3; both its epochs are 1.
async fn governed(store: &ZkStore) -> (MetadataImage, Box<dyn StoreWriter>) {
    let (mut image, mut writer) = copied(store).await;
    writer.full_sync(&image).await.expect("the first sync");
    for records in [topic(1, "orders", 1), vec![new_leader(1, 0, 2)]] {
        let batch = batch(&image, records);
        image = batch.after.clone();
        writer.submit(batch).await.expect("a batch");
    }
    (image, writer)
}

/// Syncs as the driver does, until ZooKeeper has nothing that the log lacks.
async fn sync(
    store: &ZkStore,
    writer: &mut dyn StoreWriter,
    mut image: MetadataImage,
    base: Option<&MetadataImage>,
) -> MetadataImage {
    for _ in 0..3 {
        let ahead = writer.overrule(&image, base).await.expect("a sync").ahead;
        if ahead.is_empty() {
            break;
        }
        image = batch(&image, ahead).after;
    }
    assert_eq!(store.compare(&image, 10).await.expect("a comparison").differences, []);
    image
}

async fn overrule(zookeeper: &FakeZooKeeper, store: &ZkStore, image: MetadataImage, ops: Vec<ZkOp>) -> MetadataImage {
    delete_controller(zookeeper);
    elect_broker(zookeeper);
    zookeeper.foreign(ops).expect("the broker's changes");
    let claimed = store.claim(&leader(2), &ExpectedContent::LogOverruling(extent(&image))).await.expect("the claim");
    let base = (claimed.position == image.position()).then(|| image.clone());
    sync(store, &mut *store.open_writer(claimed).await.expect("a writer"), image, base.as_ref()).await
}

/// The leader, the leader epoch, the partition epoch and the ISR of `orders`.
fn orders(image: &MetadataImage) -> (i32, i32, i32, Vec<i32>) {
    let partition = image.topics().partition(topic_id(1), PartitionId(0)).expect("the partition");
    let isr = partition.isr.iter().map(|id| id.0).collect();
    (partition.leader.unwrap_or(NodeId::NONE).0, partition.leader_epoch.0, partition.partition_epoch.0, isr)
}

#[tokio::test(start_paused = true)]
async fn controller_cannot_be_deleted_by_itself_until_the_migration_is_finalized() {
    for fault in [None, Some(InjectedFault::DropRequest), Some(InjectedFault::LoseReply)] {
        let (zookeeper, store) = used().await;
        let (image, mut writer) = governed(&store).await;
        let delete = || zookeeper.foreign(vec![ZkOp::delete(CONTROLLER, None)]);
        // The same leader again, then the next one; then the same after the child was removed by hand.
        for (epoch, is_removed) in [(1, false), (2, false), (2, true), (3, true)] {
            assert_matches!(delete(), Err(ZkError::Definite { code: ZkCode::NotEmpty, .. }), "before epoch {epoch}");
            if is_removed {
                zookeeper.foreign(vec![ZkOp::delete(CONTROLLER_GUARD, None)]).expect("by hand");
            }
            let claimed = store.claim(&leader(epoch), &ExpectedContent::Log(extent(&image))).await.expect("a claim");
            writer = store.open_writer(claimed).await.expect("a writer");
        }
        delete().expect_err("it has its child again");
        if let Some(fault) = fault {
            // The first multi is a barrier.
            zookeeper.fail_multi(1, fault);
        }
        writer.prepare_finalization().await.expect("the child is removed");
        writer.prepare_finalization().await.expect("there is nothing to remove");
        assert_eq!(writer.barrier().await.expect("the claim holds"), image.position());
        delete().expect("nothing of ours is left below it");
    }
}

#[tokio::test(start_paused = true)]
async fn a_full_sync_never_lowers_a_leader_epoch() {
    for (found, expected) in [(state(3, 7, "3"), (3, 8, 3, vec![3])), (state(3, 1, "3"), (2, 1, 1, vec![1, 2, 3]))] {
        let (zookeeper, store) = used().await;
        let (image, mut writer) = governed(&store).await;
        zookeeper.foreign(vec![ZkOp::set_data(STATE, found.clone(), None)]).expect("by hand");
        assert_eq!(orders(&sync(&store, &mut *writer, image, None).await), expected, "{found}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_batch_whose_repair_finds_a_higher_leader_epoch_is_not_acknowledged() {
    let (zookeeper, store) = used().await;
    let (image, mut writer) = governed(&store).await;
    let other = batch(&image, topic(2, "other", 1));
    writer.submit(other.clone()).await.expect("a batch");
    let lost = ZkOp::delete("/brokers/topics/other/partitions/0/state", None);
    zookeeper.foreign(vec![ZkOp::set_data(STATE, state(3, 7, "3"), None), lost]).expect("by hand");
    writer.submit(batch(&other.after, vec![new_leader(2, 0, 2)])).await.expect_err("the log lacks that leader");
    assert_eq!(zookeeper.node(STATE).expect("the state").data, state(3, 7, "3"));
}

#[tokio::test(start_paused = true)]
async fn overruling_keeps_the_leaders_and_isrs_that_brokers_have_followed() {
    for (what, found, expected) in [
        ("a new leader", state(3, 2, "1,3"), (3, 3, 3, vec![1, 3])),
        ("no leader", state(-1, 2, "2"), (-1, 3, 3, vec![2])),
        ("a smaller ISR", state(2, 1, "2"), (2, 2, 3, vec![2])),
        ("another leader in the same epoch", state(3, 1, "3"), (3, 2, 3, vec![3])),
    ] {
        let (zookeeper, store) = used().await;
        let (image, _) = governed(&store).await;
        let image = overrule(&zookeeper, &store, image, vec![ZkOp::set_data(STATE, found, None)]).await;
        assert_eq!(orders(&image), expected, "{what}");
    }
}

/// Changes the ISR of `orders` `changes` times, which ZooKeeper does not learn. Broker 2 stays its leader.
fn shrink_unseen(image: &MetadataImage, isr: &[i32], in_kraft_mode: &[i32], changes: usize) -> MetadataImage {
    let register =
        |id: &i32| VersionedRecord::new(RegisterBrokerRecord { broker_id: NodeId(*id), ..Default::default() }, 3);
    let isr = Some(isr.iter().copied().map(NodeId).collect());
    let topic_id = topic_id(1);
    let partition_id = PartitionId(0);
    let shrink = PartitionChangeRecord { topic_id, partition_id, leader: NodeId(2), isr, ..Default::default() };
    let records = in_kraft_mode.iter().map(register).chain(vec![VersionedRecord::new(shrink, 0); changes]);
    batch(image, records.collect()).after
}

#[tokio::test(start_paused = true)]
async fn a_partition_that_has_had_two_leaders_stops_the_sync_and_is_left_alone() {
    // Both sides had leader 2 of 1, 2 and 3, in leader epoch 1. With one change, the log's ISR is 2 and 3 in epoch 2.
    for (what, changes, in_kraft_mode, has_base, found, named) in [
        ("a leader that had dropped out", 1, &[2][..], true, state(1, 4, "1,3"), Some(1)),
        ("the same with a lower epoch", 1, &[2, 3], true, state(1, 1, "1"), Some(1)),
        ("a leader that had dropped out, and is down now", 1, &[2], true, state(-1, 4, "1"), Some(1)),
        ("a leader that may have followed one that had dropped out", 1, &[2], true, state(3, 4, "1,3"), Some(3)),
        ("the same without a base", 1, &[2], false, state(3, 4, "1,3"), Some(3)),
        ("a leader in the log's ISR, with a lower epoch", 3, &[2], true, state(3, 2, "1,3"), Some(3)),
        ("two leaders in ZooKeeper mode", 1, &[], true, state(1, 4, "1"), Some(1)),
        ("the same leader and ISR, after other leaders", 1, &[], true, state(2, 4, "2,3"), Some(2)),
        ("the same without a base", 1, &[], false, state(2, 4, "2,3"), Some(2)),
        ("a leader from before the common state", 0, &[], true, state(1, 0, "1,2,3"), Some(1)),
        ("the same change on both sides", 1, &[], true, state(2, 2, "2,3"), None),
        ("the log is one epoch ahead, as if it had taken that over", 4, &[], true, state(2, 4, "2,3"), Some(2)),
        ("the same without a base", 4, &[], false, state(2, 4, "2,3"), Some(2)),
        ("no leader, because all are in KRaft mode", 0, &[2, 3], true, state(-1, 4, "3"), None),
        ("a leader that has gone on to KRaft mode", 1, &[2, 3], true, state(-1, 4, "3"), Some(3)),
        ("only ZooKeeper has changed", 0, &[2], true, state(3, 4, "1,3"), None),
        ("the same without a base", 0, &[2], false, state(3, 4, "1,3"), Some(3)),
        ("only the log has changed", 1, &[], true, state(2, 1, "1,2,3"), None),
    ] {
        let (zookeeper, store) = used().await;
        let base = governed(&store).await.0;
        let image = shrink_unseen(&base, &[2, 3], in_kraft_mode, changes);
        delete_controller(&zookeeper);
        elect_broker(&zookeeper);
        zookeeper.foreign(vec![ZkOp::set_data(STATE, found.clone(), None)]).expect("the broker's change");
        // The second claim is that of a restart.
        for epoch in [2, 3] {
            let claimed =
                store.claim(&leader(epoch), &ExpectedContent::LogOverruling(extent(&image))).await.expect(what);
            assert_eq!(claimed.position, base.position(), "{what}");
            let mut writer = store.open_writer(claimed).await.expect("a writer");
            let refusal = writer.overrule(&image, has_base.then_some(&base)).await.err();
            assert_eq!(refusal.is_some(), named.is_some(), "{what}: {refusal:?}");
            let Some((refusal, theirs)) = refusal.zip(named) else { break };
            let leaders = format!("orders-0 (broker 2 in the log, broker {theirs} in ZooKeeper)");
            assert!(refusal.to_string().contains(&leaders), "{refusal}");
            assert_eq!(zookeeper.node(STATE).expect("the state").data, found, "{what}");
            let without_permission = store.claim(&leader(epoch + 1), &ExpectedContent::Log(extent(&image))).await;
            assert_eq!(without_permission.map_err(|error| error.kind()), Err(ErrorKind::GovernedElsewhere), "{what}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_partition_is_disputed_unless_it_is_proven_to_have_one_history() {
    let set = |state: String| vec![ZkOp::set_data(STATE, state, None)];
    let assignment = format!(r#"{{"version":3,"topic_id":"{}","partitions":{{"0":[1,2,3],"1":[3]}}}}"#, topic_id(1));
    let added = vec![
        ZkOp::set_data(path::topic("orders"), assignment, None),
        create("/brokers/topics/orders/partitions/1", ""),
        create("/brokers/topics/orders/partitions/1/state", &state(3, 4, "3")),
    ];
    let mut unnamed = Vec::new();
    // Both sides had leader 2 of 1, 2 and 3, in leader epoch 1. In the log, the first of these replicas leads in epoch 2, and all are in sync.
    for (what, partition, replicas, in_kraft_mode, has_base, ops) in [
        ("the old leader has left, and the znode is unchanged", 0, &[3][..], &[][..], true, vec![]),
        ("the old leader follows a replica that ZooKeeper doesn't know", 0, &[4, 2], &[], true, vec![]),
        ("a replica that ZooKeeper doesn't know counts as in sync", 0, &[2, 4], &[], true, vec![]),
        ("ZooKeeper waits for a broker in KRaft mode that has left", 0, &[4], &[2], true, set(state(-1, 4, "2"))),
        ("a reassignment, without a base", 0, &[4], &[], false, set(state(2, 4, "1,2,3"))),
        ("the same new leader, but the old one has led again", 0, &[3], &[], true, set(state(3, 2, "3"))),
        ("both sides have added it", 1, &[1], &[], true, added),
    ] {
        let (zookeeper, store) = used().await;
        let base = governed(&store).await.0;
        let replicas: Vec<_> = replicas.iter().copied().map(NodeId).collect();
        let own = PartitionRecord {
            topic_id: topic_id(1),
            partition_id: PartitionId(partition),
            leader: replicas[0],
            isr: replicas.clone(),
            replicas,
            leader_epoch: LeaderEpoch(2),
            partition_epoch: PartitionEpoch(2),
            ..Default::default()
        };
        let image = batch(&shrink_unseen(&base, &[], in_kraft_mode, 0), vec![VersionedRecord::new(own, 0)]).after;
        delete_controller(&zookeeper);
        elect_broker(&zookeeper);
        zookeeper.foreign(ops).expect(what);
        let claimed = store.claim(&leader(2), &ExpectedContent::LogOverruling(extent(&image))).await.expect(what);
        let mut writer = store.open_writer(claimed).await.expect("a writer");
        let synced = writer.overrule(&image, has_base.then_some(&base)).await;
        if !synced.is_err_and(|refusal| refusal.to_string().contains(&format!("orders-{partition} "))) {
            unnamed.push(what);
        }
    }
    assert!(unnamed.is_empty(), "{unnamed:#?}");
}

#[tokio::test(start_paused = true)]
async fn two_histories_are_disputed_even_if_they_end_in_the_same_state_and_epochs() {
    let (zookeeper, store) = used().await;
    let base = governed(&store).await.0;
    let image = shrink_unseen(&base, &[2, 3], &[], 2);
    delete_controller(&zookeeper);
    elect_broker(&zookeeper);
    let changes = [state(1, 2, "1,3"), state(2, 3, "2,3")].map(|state| ZkOp::set_data(STATE, state, None));
    zookeeper.foreign(changes.into()).expect("the broker's changes");
    let claimed = store.claim(&leader(2), &ExpectedContent::LogOverruling(extent(&image))).await.expect("the claim");
    let mut writer = store.open_writer(claimed).await.expect("a writer");
    // Without `/migration`, the base is the empty image, or none if the log was purged.
    for base in [Some(&base), Some(&MetadataImage::empty()), None] {
        let refusal = writer.overrule(&image, base).await.expect_err("broker 1 has led in between");
        assert!(refusal.to_string().contains("orders-0"), "{refusal}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_sync_does_not_dispute_what_it_has_imported_or_written_itself() {
    let new_topic = format!(r#"{{"version":3,"topic_id":"{}","partitions":{{"0":[3]}}}}"#, topic_id(2));
    // Each needs a second pass.
    for (op, leader_epoch) in
        [(ZkOp::set_data(STATE, state(3, 4, "1,3"), None), 5), (create(&path::topic("new"), &new_topic), 1)]
    {
        let faults =
            (0..5).flat_map(|at| [InjectedFault::DropRequest, InjectedFault::LoseReply].map(|fault| Some((at, fault))));
        for fault in faults.chain([None]) {
            let (zookeeper, store) = used().await;
            let base = governed(&store).await.0;
            let image = batch(&base, [topic(3, "unseen", 1), vec![new_leader(3, 0, 2)]].concat()).after;
            delete_controller(&zookeeper);
            elect_broker(&zookeeper);
            zookeeper.foreign(vec![op.clone()]).expect("the broker's change");
            let claimed =
                store.claim(&leader(2), &ExpectedContent::LogOverruling(extent(&image))).await.expect("the claim");
            let mut writer = store.open_writer(claimed).await.expect("a writer");
            if let Some((at, fault)) = fault {
                zookeeper.fail_multi(at, fault);
            }
            assert_eq!(orders(&sync(&store, &mut *writer, image, Some(&base)).await).1, leader_epoch, "{fault:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn if_the_loss_is_accepted_the_side_with_the_larger_isr_goes_on() {
    // The brokers in the log's ISR run in KRaft mode. Each change raises the leader epoch, which begins at 1.
    for (what, own_isr, changes, found, expected) in [
        ("ZooKeeper's, with the lower epoch", vec![2], 3, state(1, 2, "1,3"), (1, 5, vec![1, 3])),
        ("the log's, with the lower epoch", vec![2, 3], 1, state(1, 4, "1"), (2, 5, vec![2, 3])),
        ("the log's, with the higher epoch", vec![2, 3], 3, state(1, 2, "1"), (2, 4, vec![2, 3])),
        ("ZooKeeper has no leader", vec![2], 1, state(-1, 4, "3"), (2, 5, vec![2])),
        ("two of the same size", vec![2], 3, state(1, 4, "1"), (1, 5, vec![1])),
    ] {
        let (zookeeper, _) = used().await;
        let store = ZkStore::new(Arc::new(zookeeper.connector()), options_with(|options| options.accepts_loss = true));
        let image = shrink_unseen(&governed(&store).await.0, &own_isr, &own_isr, changes);
        let image = overrule(&zookeeper, &store, image, vec![ZkOp::set_data(STATE, found, None)]).await;
        let (leader, leader_epoch, _, isr) = orders(&image);
        assert_eq!((leader, leader_epoch, isr), expected, "{what}");
    }
}

#[tokio::test(start_paused = true)]
async fn overruling_keeps_the_topics_and_partitions_that_were_created_meanwhile() {
    let (zookeeper, store) = used().await;
    let (image, _) = governed(&store).await;
    let znode = |number, partitions| {
        format!(r#"{{"version":3,"topic_id":"{}","partitions":{{{partitions}}}}}"#, topic_id(number))
    };
    let ops = vec![
        ZkOp::set_data(path::topic("orders"), znode(1, r#""0":[1,2,3],"1":[3]"#), None),
        create(&path::topic("new"), &znode(2, r#""0":[3]"#)),
        create(&path::topic("leaving"), &znode(3, r#""0":[3]"#)),
        create(&path::pending_deletion("leaving"), ""),
        // It was deleted and created again.
        ZkOp::set_data(path::topic("t"), znode(4, r#""0":[3]"#), None),
    ];
    let image = overrule(&zookeeper, &store, image, ops).await;
    let topics = image.topics();
    assert_eq!(["new", "leaving", "t"].map(|name| topics.id(name)), [Some(topic_id(2)), None, Some(topic_id(4))]);
    assert_eq!((topics.partitions(topic_id(1)).count(), orders(&image)), (2, (2, 1, 1, vec![1, 2, 3])));
}

#[tokio::test(start_paused = true)]
async fn a_topic_that_the_log_has_created_unseen_is_not_replaced_by_zookeepers_of_the_same_name() {
    let deleted = VersionedRecord::new(RemoveTopicRecord { topic_id: topic_id(1), ..Default::default() }, 0);
    let of_broker = format!(r#"{{"version":3,"topic_id":"{}","partitions":{{"0":[3]}}}}"#, topic_id(3));
    for (name, records, ops) in [
        ("new", topic(2, "new", 1), vec![create(&path::topic("new"), &of_broker)]),
        ("orders", [vec![deleted], topic(2, "orders", 1)].concat(), vec![]),
    ] {
        let (zookeeper, store) = used().await;
        let base = governed(&store).await.0;
        let image = batch(&base, records).after;
        delete_controller(&zookeeper);
        elect_broker(&zookeeper);
        zookeeper.foreign(ops).expect("the broker's changes");
        let claimed =
            store.claim(&leader(2), &ExpectedContent::LogOverruling(extent(&image))).await.expect("the claim");
        let mut writer = store.open_writer(claimed).await.expect("a writer");
        let refusal = writer.overrule(&image, Some(&base)).await.expect_err(name);
        assert!(refusal.to_string().contains(&format!("every partition of {name}")), "{refusal}");
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_restore_a_topic_that_brokers_have_created_again_is_not_replaced_in_silence() {
    let of_broker = format!(r#"{{"version":3,"topic_id":"{}","partitions":{{"0":[3]}}}}"#, topic_id(3));
    for (name, accepts_loss) in [("new", false), ("new", true), ("t", false), ("t", true)] {
        let (zookeeper, _) = used().await;
        let store =
            ZkStore::new(Arc::new(zookeeper.connector()), options_with(|options| options.accepts_loss = accepts_loss));
        let (base, mut writer) = governed(&store).await;
        let marker = zookeeper.node(path::MIGRATION).expect("the marker").data;
        let creation = batch(&base, topic(2, "new", 1));
        writer.submit(creation.clone()).await.expect("a batch");
        writer.barrier().await.expect("it is confirmed");
        let restore = [(path::MIGRATION.to_owned(), marker), (path::topic(name), of_broker.clone().into())];
        zookeeper.foreign(restore.map(|(path, data)| ZkOp::set_data(path, data, None)).to_vec()).expect("a restore");
        delete_controller(&zookeeper);
        elect_broker(&zookeeper);
        let image = creation.after;
        let claimed =
            store.claim(&leader(2), &ExpectedContent::LogOverruling(extent(&image))).await.expect("the claim");
        assert!(store.is_restored());
        match store.open_writer(claimed).await.expect("a writer").overrule(&image, Some(&base)).await {
            Ok(report) => assert!(accepts_loss && report.ahead.is_empty(), "{report:?}"),
            Err(error) => {
                assert!(!accepts_loss && error.to_string().contains(&format!("every partition of {name} ")), "{error}");
            }
        }
        assert_eq!(zookeeper.node(&path::topic(name)).expect("the topic").data == of_broker, !accepts_loss);
    }
}

#[tokio::test(start_paused = true)]
async fn the_settings_of_a_zookeeper_that_went_back_in_time_stay_out_of_the_log_until_they_are_repaired() {
    let (zookeeper, _) = used().await;
    let shared = options_with(|options| options.brokers_write = true);
    let store_with = |options| ZkStore::new(Arc::new(zookeeper.connector()), options);
    let store = store_with(shared.clone());
    let (before, mut writer) = governed(&store).await;
    let paths = ["/config/topics/t", path::MIGRATION];
    let backup = paths.map(|path| ZkOp::set_data(path, zookeeper.node(path).expect("a znode").data, None));
    let change = batch(&before, vec![config(2, "t", "retention.ms", None)]);
    writer.shared_settings().expect("brokers write").change(&before, &change.after).await.expect("a change");
    writer.submit(change.clone()).await.expect("its batch");
    writer.barrier().await.expect("it is confirmed");
    assert!(!store.is_restored());
    zookeeper.foreign(backup.to_vec()).expect("the restore");

    // The first successor knows the watermark; the second only finds what the first has noted in the marker.
    let image = change.after.clone();
    let log = ExpectedContent::Log(extent(&change.after));
    let mut last = None;
    for (epoch, options) in [(2, shared), (3, options_with(|options| options.brokers_write = true))] {
        let store = store_with(options);
        let claimed = store.claim(&leader(epoch), &log).await.expect("a claim");
        assert_eq!((claimed.next, store.is_restored()), (ClaimFollowUp::Resume, true), "epoch {epoch}");
        let mut writer = store.open_writer(claimed).await.expect("a writer");
        if claimed.position == before.position() {
            writer.submit(change.clone()).await.expect("the batch again");
        }
        writer.full_sync(&image).await.expect("a sync that the operator has not asked for");
        assert_eq!(
            writer.shared_settings().expect("brokers write").read_missing_records(&image, true).await.expect("a read"),
            []
        );
        let differences = store.compare(&image, 10).await.expect("a comparison").differences;
        assert!(differences.iter().map(|difference| &difference.entity).eq(&paths), "{differences:?}");
        last = Some((store, writer));
    }
    let (store, mut writer) = last.expect("two successors");
    store.request_repair_after_restore();
    assert_eq!(sync(&store, &mut *writer, image.clone(), None).await.position(), image.position());
    assert!(!store.is_restored());
}

#[tokio::test(start_paused = true)]
async fn the_claim_after_a_restore_is_above_every_epoch_that_brokers_have_seen() {
    let (zookeeper, store) = used().await;
    let (image, _) = governed(&store).await;
    let backup = store_zk::backup::read_backup(&zookeeper.connector(), Default::default()).await.expect("a backup");
    let restored = FakeZooKeeper::holding(&backup);
    let log = extent(&image);
    let options = options();
    let mut epochs = Vec::new();
    for (zookeeper, epoch) in [(&zookeeper, 2), (&zookeeper, 3), (&restored, 4)] {
        let store = ZkStore::new(Arc::new(zookeeper.connector()), options.clone());
        let claimed = store.claim(&leader(epoch), &ExpectedContent::Log(log.clone())).await.expect("a claim");
        store.open_writer(claimed).await.expect("a writer").barrier().await.expect("it holds");
        epochs.push((zookeeper.node(path::CONTROLLER_EPOCH).expect("the epoch").data, store.is_restored()));
    }
    assert_eq!(epochs, [("3".into(), false), ("4".into(), false), ("5".into(), true)]);
}
