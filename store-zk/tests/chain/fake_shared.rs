//! Settings that brokers without migration settings keep writing while one of our controllers is active, on the
//! in-memory ZooKeeper.

use std::sync::Arc;
use std::time::Duration;

use metadata_core::error::ErrorKind;
use metadata_core::id::{KRaftLeaderEpoch, Offset};
use metadata_core::image::{ConfigResource, MetadataImage};
use metadata_core::leadership::{ClaimFollowUp, ExpectedContent, LogExtent};
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::projection::StoreProjection;
use metadata_core::record::{FeatureLevelRecord, MetadataRecord, RemoveTopicRecord, VersionedRecord};
use metadata_core::store::{EmptyConfigs, MetadataStore, StoreWriter};
use store_zk::ZkStore;
use zk_session::fake::{FakeZooKeeper, InjectedFault};
use zk_session::{CreateMode, ZkAcl, ZkOp};

use crate::fake_ahead::{copied, create, used};
use crate::fake_faults::chain_session;
use crate::records::{batch, config, remove_topic, topic};
use crate::story::{leader, options_with};

/// A cluster that was copied, with an active controller of ours and brokers that write settings.
struct GovernedCluster {
    zookeeper: FakeZooKeeper,
    store: ZkStore,
    image: MetadataImage,
    writer: Box<dyn StoreWriter>,
}

impl GovernedCluster {
    async fn new() -> Self {
        let (zookeeper, _) = used().await;
        let options = options_with(|options| options.brokers_write = true);
        let store = ZkStore::new(Arc::new(zookeeper.connector()), options);
        let (image, mut writer) = copied(&store).await;
        let synced = writer.full_sync(&image).await.expect("the sync");
        assert_eq!(synced.ahead, []);
        let mut this = Self { zookeeper, store, image, writer };
        assert_eq!(this.lacking(false).await, [], "a copy has everything");
        while this.is_noticed().await {}
        // A log always contains it, and tokens depend on it.
        let version = MetadataVersion::LATEST_PRODUCTION;
        let name = MetadataVersion::FEATURE_NAME.to_owned();
        let feature_level = version.level();
        this.write(vec![FeatureLevelRecord { name, feature_level, ..Default::default() }.into()]).await;
        this
    }

    async fn lacking(&mut self, everything: bool) -> Vec<VersionedRecord> {
        let settings = self.writer.shared_settings().expect("brokers write");
        settings.read_missing_records(&self.image, everything).await.expect("a read")
    }

    async fn find_empty_configs(&mut self) -> Vec<EmptyConfigs> {
        let settings = self.writer.shared_settings().expect("brokers write");
        settings.find_empty_configs(&self.image, vec!["new".into(), "other".into()]).await.expect("a read")
    }

    async fn restore_configs(&mut self, empty: Vec<EmptyConfigs>) {
        let settings = self.writer.shared_settings().expect("brokers write");
        settings.restore_configs(&self.image, empty).await.expect("the chain goes on");
    }

    async fn is_noticed(&mut self) -> bool {
        let noticed = self.writer.shared_settings().expect("brokers write").wait_for_foreign_write();
        tokio::time::timeout(Duration::from_secs(1), noticed).await.is_ok()
    }

    async fn write(&mut self, records: Vec<VersionedRecord>) {
        let batch = batch(&self.image, records);
        self.image = batch.after.clone();
        self.writer.submit(batch).await.expect("a batch that is written");
    }

    /// Changes settings as a client of the log does, until it succeeds. Returns how many times the log had to take
    /// something over first.
    async fn change(&mut self, records: Vec<VersionedRecord>) -> usize {
        for taken_over in 0.. {
            let change = batch(&self.image, records.clone());
            let settings = self.writer.shared_settings().expect("brokers write");
            let lacking = settings.change(&self.image, &change.after).await.expect("a change");
            if lacking.is_empty() {
                self.write(records).await;
                return taken_over;
            }
            self.write(lacking).await;
        }
        unreachable!("it is retried forever")
    }

    /// Lets the log take over what brokers have written, until nothing is left.
    async fn taken_over(&mut self) -> Vec<VersionedRecord> {
        let mut all = Vec::new();
        loop {
            let records = self.lacking(true).await;
            if records.is_empty() {
                return all;
            }
            all.extend(records.iter().cloned());
            self.write(records).await;
        }
    }

    /// Makes another controller of the quorum the leader.
    async fn led_by(&mut self, epoch: i32) {
        let end_offset = self.image.position().end_offset;
        let epochs = vec![(KRaftLeaderEpoch(1), Offset(0))];
        let log = ExpectedContent::Log(LogExtent { epochs, end_offset, ..LogExtent::default() });
        let claimed = self.store.claim(&leader(epoch), &log).await.expect("the successor's claim");
        assert_eq!(claimed.next, ClaimFollowUp::Resume);
        self.writer = self.store.open_writer(claimed).await.expect("its writer");
    }

    async fn assert_in_step(&self, what: &str) {
        let compared = self.store.compare(&self.image, 10).await.expect("a comparison");
        assert_eq!(compared.differences, [], "{what}");
    }
}

fn set(path: &str, data: &str) -> ZkOp {
    ZkOp::set_data(path, data.to_owned(), None)
}

fn told(prefix: &str, data: &str) -> ZkOp {
    let path = prefix.to_owned();
    let data = data.to_owned().into();
    ZkOp::Create { path, data, acl: ZkAcl::world_all(), mode: CreateMode::PersistentSequential }
}

fn config_told(entity: &str) -> ZkOp {
    told("/config/changes/config_change_", &format!(r#"{{"version":2,"entity_path":"{entity}"}}"#))
}

fn configs(pairs: &[(&str, &str)]) -> String {
    let pairs: Vec<_> = pairs.iter().map(|(name, value)| format!(r#""{name}":"{value}""#)).collect();
    format!(r#"{{"version":1,"config":{{{}}}}}"#, pairs.join(","))
}

const ACL: &str =
    r#"{"version":1,"acls":[{"principal":"User:b","permissionType":"Deny","operation":"Read","host":"*"}]}"#;
const TOKEN: &str = r#"{"version":3,"owner":"User%3Aalice","tokenRequester":"User%3Aalice","renewers":[],"issueTimestamp":1729500000000,"maxTimestamp":1730104800000,"expiryTimestamp":1729586400000,"tokenId":"w2bZ9iV2T9W0k0Z3dCkO3A"}"#;

/// A broker's write, its notification to the other brokers, and the number of records that result.
fn writes() -> Vec<(&'static str, ZkOp, ZkOp, usize)> {
    let prefixed = r#"{"version":1,"resourceType":"TOPIC","name":"pay","patternType":"PREFIXED"}"#;
    let changed = configs(&[("retention.ms", "2"), ("segment.bytes", "5")]);
    let bytes = configs(&[("producer_byte_rate", "1000.0")]);
    vec![
        ("a topic's configs", set("/config/topics/t", &changed), config_told("topics/t"), 2),
        ("a config that goes", set("/config/topics/t", &configs(&[])), config_told("topics/t"), 1),
        (
            "a new broker config",
            create("/config/brokers/2", &configs(&[("num.io.threads", "2")])),
            config_told("brokers/2"),
            1,
        ),
        ("a user that goes", ZkOp::delete("/config/users/u", None), config_told("users/u"), 1),
        ("a client id's quota", set("/config/clients/c", &bytes), config_told("clients/c"), 2),
        (
            "an address",
            create("/config/ips/10.0.0.1", &configs(&[("connection_creation_rate", "9")])),
            config_told("ips/10.0.0.1"),
            1,
        ),
        ("an access list", set("/kafka-acl/Topic/t", ACL), told("/kafka-acl-changes/acl_changes_", "TOPIC:t"), 2),
        (
            "a prefixed one",
            create("/kafka-acl-extended/prefixed/Topic/pay", ACL),
            told("/kafka-acl-extended-changes/acl_changes_", prefixed),
            1,
        ),
        (
            "a token",
            create("/delegation_token/tokens/w2bZ9iV2T9W0k0Z3dCkO3A", TOKEN),
            told("/delegation_token/token_changes/token_change_", "w2bZ9iV2T9W0k0Z3dCkO3A"),
            1,
        ),
    ]
}

#[tokio::test(start_paused = true)]
async fn what_a_broker_writes_and_tells_the_others_is_told() {
    for (what, write, tell, records) in writes() {
        let mut governed = GovernedCluster::new().await;
        governed.zookeeper.foreign(vec![write]).expect("the write");
        governed.zookeeper.foreign(vec![tell]).expect("the notification");
        assert!(governed.is_noticed().await);
        let lacking = governed.lacking(false).await;
        assert_eq!(lacking.len(), records, "{what}: {lacking:?}");
        governed.write(lacking).await;
        assert_eq!(governed.lacking(false).await, [], "{what}: once is enough");
        governed.assert_in_step(what).await;
    }
}

/// A broker that crashes in between notifies no other broker.
#[tokio::test(start_paused = true)]
async fn an_unannounced_write_is_found_by_a_full_read_and_by_the_next_leader() {
    for (what, write, _, records) in writes() {
        let mut governed = GovernedCluster::new().await;
        governed.zookeeper.foreign(vec![write]).expect("the write");
        assert_eq!(governed.lacking(false).await, [], "{what}");
        assert_eq!(governed.lacking(true).await.len(), records, "{what}");

        governed.led_by(2).await;
        assert!(governed.is_noticed().await);
        let lacking = governed.lacking(false).await;
        assert_eq!(lacking.len(), records, "{what}");
        governed.write(lacking).await;
        governed.assert_in_step(what).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_right_that_is_revoked_and_granted_again_gets_another_id() {
    let mut governed = GovernedCluster::new().await;
    let mut ids = Vec::new();
    for entries in [ACL, r#"{"version":1,"acls":[]}"#, ACL] {
        governed.zookeeper.foreign(vec![set("/kafka-acl/Topic/t", entries)]).expect("the broker's write");
        ids.extend(governed.taken_over().await.into_iter().filter_map(|versioned| match versioned.record {
            MetadataRecord::AccessControlEntry(entry) => Some(entry.id),
            _ => None,
        }));
    }
    assert!(ids.len() == 2 && ids[0] != ids[1], "{ids:?}");
}

/// Creates the topics `new` and `other` with a config. A broker then empties that of `new`, without a notification.
async fn emptied() -> GovernedCluster {
    let mut governed = GovernedCluster::new().await;
    for (id, name) in [(7, "new"), (8, "other")] {
        governed.write([topic(id, name, 1), vec![config(2, name, "retention.ms", Some("-1"))]].concat()).await;
    }
    governed.zookeeper.foreign(vec![set("/config/topics/new", &configs(&[]))]).expect("the broker's write");
    governed
}

#[tokio::test(start_paused = true)]
async fn emptied_configs_are_found_and_put_back_with_a_notification_whichever_request_is_lost() {
    for fault in [None, Some(InjectedFault::DropRequest), Some(InjectedFault::LoseReply)] {
        let mut governed = emptied().await;
        let notifications =
            |cluster: &GovernedCluster| cluster.zookeeper.node("/config/changes").expect("it exists").stat.num_children;
        let before = notifications(&governed);
        let mut empty = governed.find_empty_configs().await;
        assert_eq!(empty.iter().map(|config| &*config.topic).collect::<Vec<_>>(), ["new"]);
        if let Some(fault) = fault {
            governed.zookeeper.fail_multi(0, fault);
        }
        for _ in 0..2 {
            governed.restore_configs(empty).await;
            empty = governed.find_empty_configs().await;
        }
        assert_eq!(notifications(&governed), before + 1, "{fault:?}: brokers may have read the empty config");
        governed.assert_in_step(&format!("{fault:?}")).await;
    }
}

#[tokio::test(start_paused = true)]
async fn configs_that_were_written_since_they_were_found_empty_are_not_put_back() {
    for written in [configs(&[]), configs(&[("segment.ms", "5")])] {
        let mut governed = emptied().await;
        let empty = governed.find_empty_configs().await;
        governed.zookeeper.foreign(vec![set("/config/topics/new", &written)]).expect("a client's change");
        governed.restore_configs(empty).await;
        assert_eq!(data(&governed, "/config/topics/new"), written);
    }
}

#[tokio::test(start_paused = true)]
async fn a_topic_that_a_broker_creates_is_told_and_its_id_kept() {
    let with_id = r#"{"version":3,"topic_id":"AQIDBAUGBwieN3m5f0p8Fg","partitions":{"0":[1,2],"1":[2,1]}}"#;
    let without = r#"{"version":1,"partitions":{"0":[1,2],"1":[2,1]}}"#;
    for (data, id) in [(with_id, Some("AQIDBAUGBwieN3m5f0p8Fg")), (without, None)] {
        let mut governed = GovernedCluster::new().await;
        let configs = configs(&[("cleanup.policy", "compact")]);
        governed.zookeeper.foreign(vec![create("/config/topics/new", &configs)]).expect("its configs");
        assert_eq!(governed.lacking(true).await, [], "configs of no topic");
        governed.zookeeper.foreign(vec![create("/brokers/topics/new", data)]).expect("the topic");
        assert!(governed.is_noticed().await);
        let lacking = governed.lacking(false).await;
        let names: Vec<_> = lacking.iter().map(|record| record.record.name()).collect();
        assert_eq!(names, ["TOPIC_RECORD", "CONFIG_RECORD", "PARTITION_RECORD", "PARTITION_RECORD"]);
        let MetadataRecord::Topic(topic) = &lacking[0].record else { panic!("{lacking:?}") };
        assert!(id.is_none_or(|id| topic.topic_id.to_string() == id));
        governed.write(lacking).await;
        assert_eq!(governed.lacking(true).await, []);
        governed.assert_in_step(data).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_topic_is_not_taken_for_a_new_one_as_long_as_it_has_its_mark() {
    for keeps_mark in [true, false] {
        let mut governed = GovernedCluster::new().await;
        let data = r#"{"version":3,"topic_id":"AQIDBAUGBwieN3m5f0p8Fg","partitions":{"0":[1]}}"#;
        let mut ops = vec![create("/brokers/topics/old", data), create("/admin/delete_topics/old", "")];
        // A mark with a child can't be renamed.
        ops.extend(keeps_mark.then(|| create("/admin/delete_topics/old/child", "")));
        governed.zookeeper.foreign(ops).expect("the topic, and its deletion");
        while governed.is_noticed().await {}
        assert_eq!(governed.lacking(true).await.is_empty(), keeps_mark);
    }
}

/// A broker reads a config, changes it and writes it back, at any moment of a change that comes from the log.
#[tokio::test(start_paused = true)]
async fn of_two_changes_at_the_same_moment_both_are_kept() {
    for carried_out_before in 0.. {
        let mut governed = GovernedCluster::new().await;
        let zookeeper = governed.zookeeper.clone();
        let session = chain_session(&zookeeper);
        zookeeper.hold(session);
        let mut changing = Box::pin(governed.change(vec![config(2, "t", "segment.bytes", Some("5"))]));
        let mut carried_out = 0;
        loop {
            tokio::select! {
                biased;
                _ = &mut changing => break,
                // The paused clock only advances when no task can run.
                () = tokio::time::sleep(Duration::from_millis(1)) => {
                    if carried_out == carried_out_before {
                        let node = zookeeper.node("/config/topics/t").expect("the topic's configs");
                        let has_ours = String::from_utf8_lossy(&node.data).contains("segment.bytes");
                        let theirs = [("retention.ms", "2"), ("segment.bytes", "5")];
                        let theirs = configs(if has_ours { &theirs } else { &theirs[..1] });
                        zookeeper.foreign(vec![set("/config/topics/t", &theirs)]).expect("a broker's write");
                    }
                    if zookeeper.held(session) > 0 {
                        zookeeper.release_some(session, 1);
                        carried_out += 1;
                    }
                }
            }
        }
        drop(changing);
        zookeeper.release(session);
        if carried_out <= carried_out_before {
            assert!(carried_out > 3, "it is read, written and read again");
            return;
        }
        governed.taken_over().await;
        let kept = governed.image.config(&ConfigResource::topic("t")).expect("the topic's configs").clone();
        let expected = [("retention.ms", "2"), ("segment.bytes", "5")];
        assert_eq!(kept, expected.map(|(name, value)| (name.to_owned(), value.to_owned())).into());
        governed.assert_in_step(&format!("after {carried_out_before} of {carried_out} requests")).await;
    }
}

/// A broker may create the same thing as the log.
#[tokio::test(start_paused = true)]
async fn a_topic_that_both_create_is_the_log_s() {
    let mut governed = GovernedCluster::new().await;
    let data = r#"{"version":3,"topic_id":"AQIDBAUGBwieN3m5f0p8Fg","partitions":{"0":[1]}}"#;
    let ops = vec![create("/config/topics/both", &configs(&[])), create("/brokers/topics/both", data)];
    governed.zookeeper.foreign(ops).expect("a broker's topic");
    governed.write(topic(9, "both", 2)).await;
    governed.taken_over().await;
    governed.assert_in_step("both").await;
    governed.write(vec![remove_topic(9)]).await;
    assert_eq!(governed.lacking(true).await, []);
    governed.assert_in_step("neither").await;
}

#[tokio::test(start_paused = true)]
async fn what_is_asked_for_elsewhere_is_refused() {
    let mut governed = GovernedCluster::new().await;
    let elsewhere = batch(&governed.image, vec![config(2, "t", "segment.bytes", Some("5"))]).after;
    let settings = governed.writer.shared_settings().expect("brokers write");
    for refused in
        [settings.read_missing_records(&elsewhere, true).await, settings.change(&elsewhere, &governed.image).await]
    {
        assert_eq!(refused.expect_err("ZooKeeper is not there").kind(), ErrorKind::Conflict);
    }
}

const LIST: &str = "leader.replication.throttled.replicas";

fn data(governed: &GovernedCluster, path: &str) -> String {
    let znode = governed.zookeeper.node(path).expect("it is there");
    String::from_utf8_lossy(&znode.data).into_owned()
}

/// What the log can't hold, by path: the content that a broker writes, and a part of the reported reason.
fn not_for_a_log() -> Vec<(&'static str, String, &'static str)> {
    let long = "0:1,".repeat(8_250);
    vec![
        ("/config/topics/t", configs(&[("retention.ms", "1"), (LIST, &long)]), LIST),
        ("/config/brokers/1", configs(&[("log.cleaner.threads", "1"), ("ssl.key.password", "?")]), "ssl.key.password"),
        ("/config/users/u", "{".to_owned(), "JSON"),
        ("/kafka-acl/Topic/t", ACL.replace("User:b", &format!("User:{long}")), "33005 bytes"),
    ]
}

#[tokio::test(start_paused = true)]
async fn what_no_log_can_hold_stays_as_it_is_while_all_else_goes_on_and_is_told_until_it_is_repaired() {
    for (path, written, reason) in not_for_a_log() {
        let mut governed = GovernedCluster::new().await;
        governed.zookeeper.foreign(vec![create("/brokers/ids/1", "{}")]).expect("a broker in ZooKeeper mode");
        let before = data(&governed, path);
        governed.zookeeper.foreign(vec![set(path, &written)]).expect("a broker's write");
        governed.zookeeper.foreign(vec![set("/config/clients/c", &configs(&[]))]).expect("another one");
        assert_eq!(governed.taken_over().await.len(), 1, "{path}: the other one");
        let told = governed.store.held_back();
        assert_eq!(told.iter().map(|problem| &*problem.path).collect::<Vec<_>>(), [path]);
        assert!(told[0].to_string().contains(reason), "{}", told[0]);
        assert!(data(&governed, path) == written, "{path} is changed");

        // The next leader finds it again, and a sync leaves it alone too.
        governed.led_by(2).await;
        assert_eq!(governed.store.held_back(), []);
        governed.writer.full_sync(&governed.image).await.expect("a sync");
        assert_eq!(governed.taken_over().await, []);
        assert!(data(&governed, path) == written, "{path} is changed by a sync");
        assert_eq!(governed.store.held_back().len(), 1);

        // It doesn't count as a difference, and it is repaired where it was written.
        governed.assert_in_step(path).await;
        governed.zookeeper.foreign(vec![set(path, &before)]).expect("it is repaired");
        assert_eq!((governed.taken_over().await, governed.store.held_back()), (vec![], vec![]));
        governed.assert_in_step(path).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_other_configs_of_a_znode_go_on_both_ways_beside_one_that_is_held_back() {
    let long = "0:1,".repeat(8_250);
    let mut governed = GovernedCluster::new().await;
    let theirs = configs(&[("retention.ms", "2"), (LIST, &long)]);
    governed.zookeeper.foreign(vec![set("/config/topics/t", &theirs)]).expect("a broker's write");
    let [taken] = &governed.taken_over().await[..] else { panic!("one change") };
    assert_eq!(*taken, config(2, "t", "retention.ms", Some("2")));
    governed.change(vec![config(2, "t", "segment.bytes", Some("5"))]).await;
    let both = configs(&[(LIST, &long), ("retention.ms", "2"), ("segment.bytes", "5")]);
    assert_eq!(data(&governed, "/config/topics/t"), both);
    assert_eq!((governed.taken_over().await, governed.store.held_back().len()), (vec![], 1));

    // A client may also set it through the log.
    governed.change(vec![config(2, "t", LIST, Some("*"))]).await;
    assert_eq!((governed.taken_over().await, governed.store.held_back()), (vec![], vec![]));
    governed.assert_in_step("a client's word").await;
}

#[tokio::test(start_paused = true)]
async fn a_topic_that_a_broker_creates_is_taken_over_without_the_config_that_no_log_can_hold() {
    let mut governed = GovernedCluster::new().await;
    let theirs = configs(&[("cleanup.policy", "compact"), (LIST, &"0:1,".repeat(8_250))]);
    let topic = r#"{"version":3,"topic_id":"AQIDBAUGBwieN3m5f0p8Fg","partitions":{"0":[1,2]}}"#;
    let ops = vec![create("/config/topics/new", &theirs), create("/brokers/topics/new", topic)];
    governed.zookeeper.foreign(ops).expect("the topic");
    let names: Vec<_> = governed.taken_over().await.iter().map(|record| record.record.name()).collect();
    assert_eq!(names, ["TOPIC_RECORD", "CONFIG_RECORD", "PARTITION_RECORD"]);
    assert_eq!(governed.store.held_back().len(), 1);
    assert!(data(&governed, "/config/topics/new").contains(LIST));

    // A topic that can't be read at all is held back completely, and reported.
    governed.zookeeper.foreign(vec![create("/brokers/topics/odd", "{")]).expect("another one");
    assert_eq!(governed.taken_over().await, []);
    let told = governed.store.held_back();
    assert_eq!(
        told.iter().map(|problem| &*problem.path).collect::<Vec<_>>(),
        ["/config/topics/new", "/brokers/topics/odd"]
    );
    governed.zookeeper.foreign(vec![ZkOp::delete("/brokers/topics/odd", None)]).expect("it goes");
    let topic_id = governed.image.topics().id("new").expect("it is there");
    governed.write(vec![RemoveTopicRecord { topic_id, ..Default::default() }.into()]).await;
    assert_eq!((governed.taken_over().await, governed.store.held_back()), (vec![], vec![]));
    governed.assert_in_step("both are gone").await;
}

/// While no controller runs, brokers may change more than fits into one append.
#[tokio::test(start_paused = true)]
async fn thousands_of_changes_are_told_at_once() {
    let mut governed = GovernedCluster::new().await;
    let quotas = (0..10_050)
        .map(|number| create(&format!("/config/clients/c{number}"), &configs(&[("producer_byte_rate", "1000.0")])));
    governed.zookeeper.foreign(quotas.collect()).expect("the brokers' writes");
    assert_eq!(governed.taken_over().await.len(), 10_050);
    governed.assert_in_step("all of them").await;
}

/// A broker that has read a znode before, and checks `/controller` as Kafka does from 3.7 on, doesn't write it back.
#[tokio::test(start_paused = true)]
async fn a_change_keeps_brokers_from_writing_back_what_they_had_read() {
    let mut governed = GovernedCluster::new().await;
    let read = governed.zookeeper.node("/controller").expect("a controller").stat.version;
    governed.change(vec![config(2, "t", "segment.bytes", Some("5"))]).await;
    let late = vec![ZkOp::check("/controller", read), set("/config/topics/t", &configs(&[("retention.ms", "2")]))];
    assert!(governed.zookeeper.foreign(late).is_err());
    assert!(data(&governed, "/config/topics/t").contains("segment.bytes"));
    // The active controller is the same as before.
    governed.led_by(2).await;
}
