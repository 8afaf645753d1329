//! Comparisons while brokers in ZooKeeper mode write, with an in-memory ZooKeeper and log. The brokers write at the worst
//! moment: after the log has taken over their changes, and before ZooKeeper is compared.

use std::assert_matches;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use async_trait::async_trait;
use broker_registry::BrokerServiceKind;
use fencing::QuorumIdentity;
use kafka_config::Properties;
use metadata_core::contract::MemLog;
use metadata_core::id::NodeId;
use metadata_core::projection::{StoreComparison, StoreProjection};
use migration::finalization::{FinalizationBlocker, FinalizationOutcome, FinalizeOptions};
use migration::{DriverState, MigrationBuilder, MigrationOptions};
use parking_lot::Mutex;
use store_zk::ZkStoreOptions;
use zk_session::fake::FakeZooKeeper;
use zk_session::{ZkAcl, ZkOp};

use super::*;

const CLUSTER: &str = "MkU3OEVBNTcwNTJENDM2Qg";
const TOPIC_CONFIG: &str = "/config/topics/t";
const STATE: &str = "/brokers/topics/t/partitions/0/state";
const ACL: &str = "/kafka-acl/Topic/t";

/// The store's comparison before a finalization, with a write just before it.
struct DisturbedProjection {
    store: Arc<ZkStore>,
    zookeeper: FakeZooKeeper,
    next_write: Mutex<Option<ZkOp>>,
}

#[async_trait]
impl StoreProjection for DisturbedProjection {
    async fn compare(&self, image: &MetadataImage, max: usize) -> metadata_core::error::Result<StoreComparison> {
        let write = self.next_write.lock().take();
        if let Some(write) = write {
            self.zookeeper.foreign(vec![write]).unwrap();
        }
        self.store.compare(image, max).await
    }
}

/// A cluster with the topic `t` in dual-write, whose brokers have no migration settings.
struct Cluster {
    zookeeper: FakeZooKeeper,
    log: MemLog,
    store: Arc<ZkStore>,
    projection: Arc<DisturbedProjection>,
    migration: MigrationHandle,
}

impl Cluster {
    async fn start() -> Self {
        let zookeeper = FakeZooKeeper::new();
        for container in path::containers() {
            write(&zookeeper, &container, "");
        }
        write(&zookeeper, "/brokers/ids", "");
        write(&zookeeper, "/controller_epoch", "1");
        write(&zookeeper, "/cluster/id", &format!(r#"{{"version":"1","id":"{CLUSTER}"}}"#));
        write(&zookeeper, TOPIC_CONFIG, &config("retention.ms", 1));
        write(
            &zookeeper,
            "/brokers/topics/t",
            r#"{"version":3,"topic_id":"AQIDBAUGBwieN3m5f0p8FQ","partitions":{"0":[1]}}"#,
        );

        let id = NodeId(3000);
        let quorum = QuorumIdentity { cluster_id: CLUSTER.into(), log_id: "log".into() };
        let mut options = ZkStoreOptions::new(quorum, [id].into());
        options.brokers_write = true;
        let store = Arc::new(ZkStore::new(Arc::new(zookeeper.connector()), options));
        let projection = Arc::new(DisturbedProjection {
            store: Arc::clone(&store),
            zookeeper: zookeeper.clone(),
            next_write: Mutex::default(),
        });
        let log = MemLog::new();
        let mut options = MigrationOptions::new(CLUSTER);
        options.service = BrokerServiceKind::UnservedAccepted;
        let builder = MigrationBuilder::new(
            options,
            Arc::new(log.clone()),
            Arc::<ZkStore>::clone(&store),
            Arc::<DisturbedProjection>::clone(&projection),
        );
        let builder = builder.sole_voter(id).brokers(Box::new(store.broker_ids()), Arc::<ZkStore>::clone(&store));
        let (running, migration) = builder.build().unwrap();
        tokio::spawn(running.run());
        log.elect(id);
        let mut status = migration.watch();
        let dual_write =
            status.wait_for(|status| status.state == DriverState::DualWrite && status.dual_write.confirmed);
        tokio::time::timeout(Duration::from_secs(600), dual_write).await.unwrap().unwrap();
        Self { zookeeper, log, store, projection, migration }
    }

    /// Compares, and calls `disturb` at the start of each pause with the number of that pause, from 1.
    async fn verify(&self, disturb: impl Fn(&FakeZooKeeper, u32)) -> VerifyReport {
        let properties = Properties::parse("zookeeper.connect=z:1").unwrap();
        let settings = ZkSettings::from_properties(&properties, &|_| Ok(String::new())).unwrap();
        let connector = self.zookeeper.connector();
        let target = ComparisonTarget { store: &self.store, connector: &connector, settings: &settings };
        let pauses = AtomicU32::new(0);
        let pause = || async {
            let held = self.migration.hold().await.unwrap();
            disturb(&self.zookeeper, pauses.fetch_add(1, Ordering::Relaxed) + 1);
            Ok(held)
        };
        let showing = ComparisonDetail { differences_max: 100, secrets: false };
        let (reporter, _reports) = ProgressReporter::new();
        compare_during_dual_write(target, &self.log, &self.migration, pause, showing, &reporter).await.unwrap()
    }
}

/// Sets a znode, or creates it and its parents.
fn write(zookeeper: &FakeZooKeeper, path: &str, data: &str) {
    if zookeeper.node(path).is_some() {
        zookeeper.foreign(vec![ZkOp::set_data(path, data.to_owned(), None)]).unwrap();
        return;
    }
    let (parent, _) = path.rsplit_once('/').unwrap();
    if !parent.is_empty() && zookeeper.node(parent).is_none() {
        write(zookeeper, parent, "");
    }
    zookeeper.foreign(vec![ZkOp::create(path, data.to_owned(), ZkAcl::world_all())]).unwrap();
}

fn delete(zookeeper: &FakeZooKeeper, path: &str) {
    zookeeper.foreign(vec![ZkOp::delete(path, None)]).unwrap();
}

fn config(name: &str, value: impl std::fmt::Display) -> String {
    format!(r#"{{"version":1,"config":{{"{name}":"{value}"}}}}"#)
}

fn acl(user: u32) -> String {
    let entry = format!(r#"{{"principal":"User:u{user}","permissionType":"Allow","operation":"Read","host":"*"}}"#);
    format!(r#"{{"version":1,"acls":[{entry}]}}"#)
}

fn differing_paths(report: &VerifyReport) -> Vec<&str> {
    report.differences.iter().map(|difference| difference.path.as_str()).collect()
}

#[track_caller]
fn assert_agreement(report: &VerifyReport) {
    assert_eq!(differing_paths(report), [""; 0]);
    assert_eq!(report.changing, [""; 0]);
    assert_eq!(report.total.divergent, 0);
}

#[tokio::test(start_paused = true)]
async fn settings_that_brokers_never_stop_changing_are_equal_if_the_log_follows() {
    let cluster = Cluster::start().await;
    let change_all = |zookeeper: &FakeZooKeeper, pause: u32| {
        let value = 5000 + pause;
        let credential = format!("salt=YQ==,stored_key=Yg==,server_key=Yw==,iterations={value}");
        write(zookeeper, TOPIC_CONFIG, &config("retention.ms", value));
        write(zookeeper, "/config/brokers/1", &config("log.retention.ms", value));
        write(zookeeper, "/config/clients/c", &config("producer_byte_rate", value));
        write(zookeeper, "/config/ips/10.0.0.1", &config("connection_creation_rate", value));
        write(zookeeper, "/config/users/u", &config("SCRAM-SHA-256", credential));
        write(zookeeper, "/config/users/v/clients/c", &config("producer_byte_rate", value));
        write(zookeeper, ACL, &acl(value));
    };
    assert_agreement(&cluster.verify(change_all).await);
    assert_eq!(cluster.store.held_back(), [], "the log can hold all of them");
}

#[tokio::test(start_paused = true)]
async fn an_access_list_that_comes_and_goes_is_equal_if_the_log_follows() {
    let cluster = Cluster::start().await;
    let toggle = |zookeeper: &FakeZooKeeper, pause: u32| match zookeeper.node(ACL) {
        Some(_) => delete(zookeeper, ACL),
        None => write(zookeeper, ACL, &acl(pause)),
    };
    assert_agreement(&cluster.verify(toggle).await);
}

#[tokio::test(start_paused = true)]
async fn a_topic_that_a_broker_creates_during_the_comparison_is_not_a_difference() {
    let cluster = Cluster::start().await;
    let create_topic = |zookeeper: &FakeZooKeeper, pause: u32| {
        write(zookeeper, &format!("/config/topics/new-{pause}"), &config("retention.ms", 1));
        write(zookeeper, &format!("/brokers/topics/new-{pause}"), r#"{"version":1,"partitions":{"0":[1]}}"#);
    };
    assert_agreement(&cluster.verify(create_topic).await);
    assert!(cluster.log.image().topics().id("new-1").is_some());
}

#[tokio::test(start_paused = true)]
async fn producer_ids_that_a_broker_takes_during_the_comparison_are_not_a_difference() {
    let cluster = Cluster::start().await;
    let take_block = |zookeeper: &FakeZooKeeper, _| {
        let last: serde_json::Value =
            serde_json::from_slice(&zookeeper.node(path::PRODUCER_IDS).unwrap().data).unwrap();
        let end: i64 = last["block_end"].as_str().unwrap().parse().unwrap();
        let block = format!(r#"{{"version":1,"broker":1,"block_start":"{}","block_end":"{}"}}"#, end + 1, end + 1000);
        write(zookeeper, path::PRODUCER_IDS, &block);
    };
    assert_agreement(&cluster.verify(take_block).await);
}

#[tokio::test(start_paused = true)]
async fn what_a_broker_leaves_of_a_removed_quota_is_not_a_difference() {
    let cluster = Cluster::start().await;
    write(&cluster.zookeeper, "/config/users/u/clients/c", r#"{"version":1,"config":{}}"#);
    assert_agreement(&cluster.verify(|_, _| {}).await);
}

#[tokio::test(start_paused = true)]
async fn what_the_log_does_not_take_over_differs_although_other_settings_keep_changing() {
    let cluster = Cluster::start().await;
    delete(&cluster.zookeeper, TOPIC_CONFIG);
    write(&cluster.zookeeper, STATE, r#"{"version":1,"leader":7,"leader_epoch":9,"controller_epoch":1,"isr":[7]}"#);
    write(&cluster.zookeeper, "/brokers/topics/malformed", "?");
    let report = cluster.verify(|zookeeper, pause| write(zookeeper, ACL, &acl(pause))).await;
    assert_eq!(differing_paths(&report), ["/brokers/topics/malformed", STATE, TOPIC_CONFIG]);
    assert_eq!(report.total.divergent, 3);
    assert_eq!(report.changing, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_znode_that_keeps_changing_and_never_reaches_the_log_is_reported_as_not_compared() {
    let cluster = Cluster::start().await;
    let undisturbed = cluster.verify(|_, _| {}).await;
    let malformed = "/brokers/topics/malformed";
    let report = cluster.verify(|zookeeper, pause| write(zookeeper, malformed, &format!("?{pause}"))).await;
    assert_eq!(report.changing, [malformed]);
    assert_eq!(report.differences, []);
    assert_eq!(report.total.divergent, 0);
    assert_eq!(report.total.compared, undisturbed.total.compared);
}

#[tokio::test(start_paused = true)]
async fn a_change_in_flight_prevents_the_finalization_until_the_log_has_it() {
    let cluster = Cluster::start().await;
    let options = FinalizeOptions { despite_brokers: true, dry_run: false };
    *cluster.projection.next_write.lock() = Some(ZkOp::set_data(TOPIC_CONFIG, config("retention.ms", 2), None));
    let blocker = FinalizationBlocker::Divergent { znodes: 1, first: vec![TOPIC_CONFIG.to_owned()] };
    assert_eq!(cluster.migration.finalize(options).await.unwrap(), FinalizationOutcome::Refused(vec![blocker]));
    let second = cluster.migration.finalize(options).await.unwrap();
    assert_matches!(second, FinalizationOutcome::Done(_));
}
