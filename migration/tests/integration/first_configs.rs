//! The configs that a topic is created with, and brokers in ZooKeeper mode that empty them: by accident before they know
//! the topic, or for a client afterwards.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use broker_registry::BrokerServiceKind;
use metadata_core::id::{BrokerEpoch, NodeId, TopicId};
use metadata_core::image::{ConfigResource, MetadataImage};
use metadata_core::log::{AppendRequest, MetadataLog};
use metadata_core::record::{PartitionRecord, RegisterBrokerRecord, TopicRecord, VersionedRecord};
use metadata_core::store::TransactionPart;
use metadata_core::uuid::Uuid;
use migration::MigrationHandle;
use tokio::time::sleep;

use crate::cluster::{CONTROLLER, Channel, Cluster};
use crate::ports::{retention, shared};

const TOPIC: &str = "new";

/// Less than any wait of the migration.
const MOMENT: Duration = Duration::from_millis(10);

/// More than any.
const LONG: Duration = Duration::from_secs(10);

/// A cluster in dual-write with one broker in ZooKeeper mode, which writes settings.
struct MigratingCluster {
    cluster: Cluster,
    channel: Arc<Channel>,
    handle: MigrationHandle,
}

impl MigratingCluster {
    async fn new() -> Self {
        let mut cluster = Cluster::holding(&MetadataImage::empty());
        let channel = Arc::new(Channel::default());
        cluster.channel = Some(Arc::clone(&channel));
        cluster.calls.shared.send_replace(Some(BTreeMap::new()));
        let (handle, _) = cluster.start(BrokerServiceKind::None);
        cluster.log.elect(CONTROLLER);
        cluster.in_step(&handle).await;
        let this = Self { cluster, channel, handle };
        let broker = RegisterBrokerRecord {
            broker_id: NodeId(4),
            broker_epoch: BrokerEpoch(1),
            is_migrating_zk_broker: true,
            fenced: false,
            ..Default::default()
        };
        this.append(vec![VersionedRecord::new(broker, 3)]).await;
        sleep(LONG).await;
        assert!(this.channel.sent.send_replace(0) > 0, "the broker is served");
        this
    }

    async fn append(&self, records: Vec<VersionedRecord>) {
        let epoch = self.cluster.log.wait_for_leadership(None).await.expect("the log runs").epoch;
        let expected = Some(self.cluster.log.image().position().end_offset);
        self.cluster
            .log
            .append(AppendRequest { epoch, expected, txn: TransactionPart::None, records })
            .await
            .expect("an append");
    }

    fn empty_configs(&self) {
        self.cluster.calls.emptied.lock().insert(TOPIC.into());
    }

    fn is_broker_told(&self) -> bool {
        *self.channel.sent.borrow() > 0
    }

    /// Whether the topic has its config in the log and in ZooKeeper, once they agree.
    async fn keeps_configs(&self) -> bool {
        sleep(LONG).await;
        self.cluster.in_step(&self.handle).await;
        let is_in_log = self.cluster.log.image().config(&ConfigResource::topic(TOPIC)).is_some();
        assert_eq!(is_in_log, self.cluster.calls.emptied.lock().is_empty());
        is_in_log
    }
}

fn creation(retention_ms: Option<&str>) -> Vec<VersionedRecord> {
    let topic_id = TopicId(Uuid::from_bytes([7; 16]));
    let topic = TopicRecord { name: TOPIC.to_owned(), topic_id, ..Default::default() };
    let replicas = vec![NodeId(4)];
    let isr = vec![NodeId(4)];
    let partition = PartitionRecord { topic_id, replicas, isr, leader: NodeId(4), ..Default::default() };
    let config = retention_ms.map(|value| retention(TOPIC, Some(value)));
    [VersionedRecord::new(topic, 0), VersionedRecord::new(partition, 0)].into_iter().chain(config).collect()
}

#[tokio::test(start_paused = true)]
async fn configs_that_are_emptied_before_any_broker_knows_the_topic_come_back() {
    for meanwhile in ["nothing", "a notification", "a comparison", "two lost writes"] {
        let migration = MigratingCluster::new().await;
        migration.append(creation(Some("-1"))).await;
        sleep(MOMENT).await;
        migration.empty_configs();
        match meanwhile {
            "a notification" => drop(migration.cluster.calls.shared.send_replace(Some(BTreeMap::new()))),
            "a comparison" => drop(migration.handle.hold().await.expect("dual writing stands still")),
            "two lost writes" => migration.cluster.calls.restores_lost.store(2, Ordering::SeqCst),
            _ => assert!(!migration.is_broker_told()),
        }
        assert!(migration.keeps_configs().await, "{meanwhile}");
        assert!(migration.is_broker_told(), "{meanwhile}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_that_has_the_turn_to_change_settings_does_not_make_the_log_take_the_accident_over() {
    let migration = MigratingCluster::new().await;
    let mut turn = migration.handle.wait_for_settings_turn().await.expect("the turn");
    migration.append(creation(Some("-1"))).await;
    migration.empty_configs();
    assert!(turn.change(vec![shared("1", Some("7"))]).await.expect("a change").is_some());
    drop(turn);
    assert!(migration.keeps_configs().await);
}

#[tokio::test(start_paused = true)]
async fn configs_that_are_removed_once_a_broker_knows_the_topic_stay_removed() {
    for is_zookeeper_slow in [false, true] {
        let migration = MigratingCluster::new().await;
        migration.cluster.calls.finding.send_replace(!is_zookeeper_slow);
        migration.append(creation(Some("60000"))).await;
        let mut sent = migration.channel.sent.subscribe();
        drop(tokio::time::timeout(LONG, sent.wait_for(|sent| *sent > 0)).await.expect("brokers don't wait for ever"));
        migration.empty_configs();
        migration.cluster.calls.finding.send_replace(true);
        assert!(!migration.keeps_configs().await, "slow: {is_zookeeper_slow}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_puts_nothing_back_because_the_last_one_may_have_told_the_brokers() {
    let migration = MigratingCluster::new().await;
    migration.handle.stop();
    sleep(LONG).await;
    migration.append(creation(Some("60000"))).await;
    migration.empty_configs();
    let cluster = Cluster { channel: None, ..migration.cluster };
    let (handle, _) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    assert!(!MigratingCluster { cluster, handle, channel: migration.channel }.keeps_configs().await);
}

#[tokio::test(start_paused = true)]
async fn a_tool_may_remove_the_configs_of_a_topic_that_it_has_just_created_in_zookeeper() {
    let migration = MigratingCluster::new().await;
    *migration.cluster.calls.created_by_tools.lock() = creation(Some("60000"));
    migration.cluster.calls.shared.send_replace(Some(BTreeMap::new()));
    sleep(MOMENT).await;
    assert!(migration.is_broker_told());
    migration.empty_configs();
    assert!(!migration.keeps_configs().await);
}

#[tokio::test(start_paused = true)]
async fn brokers_learn_of_a_topic_without_configs_at_once_even_if_zookeeper_does_not_answer() {
    let migration = MigratingCluster::new().await;
    let _paused = migration.handle.hold().await.expect("dual writing stands still");
    migration.append(creation(None)).await;
    sleep(MOMENT).await;
    assert!(migration.is_broker_told());
}
