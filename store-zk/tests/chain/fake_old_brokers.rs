//! What the chain does for brokers of Kafka 2.8, on the in-memory ZooKeeper.

use std::sync::Arc;

use kafka_config::BrokerRelease;
use metadata_core::id::{KRaftLeaderEpoch, Offset};
use metadata_core::image::ListenerEndpoint;
use metadata_core::leadership::{ExpectedContent, LogExtent};
use metadata_core::producer_ids::ReservedRange;
use metadata_core::rollback::ControllerRole;
use metadata_core::store::MetadataStore;
use store_zk::{ControllerZnodeRegistration, ZkStore};
use zk_session::fake::{FakeZooKeeper, InjectedFault};
use zk_session::{ZkAcl, ZkOp};
use znodes::znode::path;
use znodes::znode::producer_ids::ProducerIdBlock;

use crate::fake_ahead::{copied, used};
use crate::fake_faults::cluster;
use crate::fake_rollback::plan;
use crate::story::{Story, leader, options_with};

fn counter(zookeeper: &FakeZooKeeper) -> i64 {
    let node = zookeeper.node(path::PRODUCER_IDS).expect("the znode");
    ProducerIdBlock::decode(Some(&node.data)).expect("a block").map_or(0, |block| block.next().0)
}

#[tokio::test(start_paused = true)]
async fn a_range_is_only_given_once_the_counter_has_passed_it_whatever_is_lost() {
    for (fault, number) in [(None, 1), (Some(InjectedFault::DropRequest), 1), (Some(InjectedFault::LoseReply), 3)] {
        let (zookeeper, _) = used().await;
        let store = ZkStore::new(Arc::new(zookeeper.connector()), options_with(|options| options.brokers_write = true));
        let (image, mut writer) = copied(&store).await;
        writer.full_sync(&image).await.expect("the sync");
        // The first multi is a barrier.
        if let Some(fault) = fault {
            zookeeper.fail_multi(1, fault);
        }
        let range = match writer.reserve_producer_ids(None).await {
            Ok(range) => range,
            Err(_) => {
                let epochs = vec![(KRaftLeaderEpoch(1), Offset(0))];
                let end_offset = image.position().end_offset;
                let log = ExpectedContent::Log(LogExtent { epochs, end_offset, ..LogExtent::default() });
                let claimed = store.claim(&leader(9), &log).await.expect("the next claim");
                writer = store.open_writer(claimed).await.expect("its writer");
                writer.reserve_producer_ids(None).await.expect("a reservation")
            }
        };
        let range = range.expect("a range");
        assert_eq!((range.first().0 >> 40, counter(&zookeeper)), (number, range.end().0), "{fault:?}");

        let taken = ProducerIdBlock { broker: None, first: range.end().0, last: range.end().0 + 999 };
        zookeeper.foreign(vec![ZkOp::set_data(path::PRODUCER_IDS, taken.encode(), None)]).expect("a broker's block");
        assert_eq!(writer.reserve_producer_ids(Some(range.first())).await.expect("a read"), None, "the log keeps it");
        let last = writer.reserve_producer_ids(None).await.expect("the one for the finalization");
        assert!(last.map(ReservedRange::first) > Some(taken.next()), "{fault:?}");
    }
}

#[tokio::test]
async fn the_controller_is_in_the_list_of_brokers_only_for_kafka_2_8_and_never_after_a_rollback() {
    for (release, is_listed) in [(BrokerRelease::V2_8, true), (BrokerRelease::V3_0, false)] {
        let (zookeeper, _) = cluster().await;
        let relays =
            [("IN".to_owned(), ListenerEndpoint { host: "c".into(), port: 9092, security_protocol: 0 })].into();
        let registration = ControllerZnodeRegistration { relays, oldest_release: release.into() };
        let store =
            ZkStore::new(Arc::new(zookeeper.connector()), options_with(|options| options.registration = registration));
        let story = Story::new(31, 10);
        let own = path::broker(leader(7).id);
        let mut writer = story.begin(&store, 7).await;
        story.tell(&mut *writer).await.expect("the story");
        assert_eq!(zookeeper.node(&own).is_some_and(|node| node.stat.ephemeral_owner != 0), is_listed, "{release}");
        // Its earlier session still has the entry.
        let _successor = store.claim(&leader(8), &story.log()).await.expect("a second claim");
        assert_eq!(zookeeper.node(&own).is_some(), is_listed, "{release}");
        assert!(!store.read_active_controller().await.expect("a read").brokers.contains(&leader(7).id));
        let planned = plan(&store, &story, 8, true).await;
        let obstacle = "/migration/obstacle";
        zookeeper.foreign(vec![ZkOp::create(obstacle, "", ZkAcl::world_all())]).expect("a znode below the marker");
        store.roll_back(&planned).await.expect_err("the marker can't be deleted");
        assert_eq!(zookeeper.node(&own).is_some(), is_listed, "{release}: after a rollback that has failed");
        zookeeper.foreign(vec![ZkOp::delete(obstacle, None)]).expect("its removal");
        store.roll_back(&planned).await.expect("a rollback");
        assert_eq!(zookeeper.node(&own), None, "{release}");
    }
}
