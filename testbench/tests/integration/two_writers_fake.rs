//! Brokers and clients of the log change the same settings, and then something fails: `docs/design/two-writers.md`. It
//! covers the whole path of a change, with an in-memory ZooKeeper and log.

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use decisions::ControllerResult;
use metadata_core::error::{Error, ErrorKind};
use metadata_core::id::TopicId;
use metadata_core::image::{ConfigResource, MetadataImage};
use metadata_core::log::MetadataLog;
use metadata_core::projection::StoreProjection;
use metadata_core::record::{
    ClientQuotaRecord, ConfigRecord, MetadataRecord, QuotaEntityData, RemoveAccessControlEntryRecord, RemoveTopicRecord,
};
use migration::gate::WriteClass;
use stand_ins::in_memory_cluster::{A_WHILE, InMemoryCluster, LeadingController, announce, create};
use store_zk::RecheckOutcome;
use zk_session::fake::FakeZooKeeper;
use zk_session::{SessionId, ZkAcl, ZkAclEntry, ZkOp, ZkPermissions};

fn retention(ms: u32) -> ConfigRecord {
    let name = "retention.ms".to_owned();
    let value = Some(ms.to_string());
    ConfigRecord { resource_type: 2, resource_name: "t".to_owned(), name, value, ..Default::default() }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum What {
    /// `retention.ms` of topic `t`, with this value.
    Retention(u32),
    /// Whether Eve is allowed an operation.
    Right(bool),
}

impl What {
    /// Makes the change as a ZooKeeper-mode broker does.
    fn by_a_broker(self, zookeeper: &FakeZooKeeper) {
        let [write, tell] = match self {
            Self::Retention(ms) => {
                let data = format!(r#"{{"version":1,"config":{{"retention.ms":"{ms}"}}}}"#);
                let told = announce("/config/changes/config_change_", r#"{"version":2,"entity_path":"topics/t"}"#);
                [ZkOp::set_data("/config/topics/t", data, None), told]
            }
            Self::Right(is_given) => {
                let entry = r#"{"principal":"User:eve","permissionType":"Allow","operation":"All","host":"*"}"#;
                let data = format!(r#"{{"version":1,"acls":[{}]}}"#, if is_given { entry } else { "" });
                let told = announce("/kafka-acl-changes/acl_changes_", "CLUSTER:kafka-cluster");
                [ZkOp::set_data("/kafka-acl/Cluster/kafka-cluster", data, None), told]
            }
        };
        zookeeper.foreign(vec![write]).expect("a broker's change");
        zookeeper.foreign(vec![tell]).expect("its announcement");
    }

    /// The records that a controller writes for it.
    fn records(self, image: &MetadataImage) -> Vec<MetadataRecord> {
        match self {
            Self::Retention(ms) => {
                vec![retention(ms).into()]
            }
            Self::Right(false) => {
                let ids = image.acls().iter().map(|(id, _)| id);
                ids.map(|id| RemoveAccessControlEntryRecord { id, ..Default::default() }.into()).collect()
            }
            Self::Right(true) => Vec::new(),
        }
    }

    fn is_in(self, image: &MetadataImage) -> bool {
        match self {
            Self::Retention(ms) => {
                let configs = image.config(&ConfigResource::topic("t"));
                configs.and_then(|configs| configs.get("retention.ms")) == Some(&ms.to_string())
            }
            Self::Right(is_given) => image.acls().is_empty() != is_given,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    Nothing,
    /// The leader dies, and another is elected.
    Death,
    /// The same, and the next leader has another version that can't continue where the first was.
    DeathAndUpgrade,
    /// The leader's session ends, and ZooKeeper is unreachable for a while.
    Outage,
    /// An operator repairs ZooKeeper.
    Repair,
}

impl Fault {
    const ALL: [Self; 5] = [Self::Nothing, Self::Death, Self::DeathAndUpgrade, Self::Outage, Self::Repair];
}

/// The cluster, with helpers for the tests.
struct Cluster(InMemoryCluster);

impl Deref for Cluster {
    type Target = InMemoryCluster;

    fn deref(&self) -> &InMemoryCluster {
        &self.0
    }
}

impl Cluster {
    /// A cluster with brokers without migration settings.
    async fn new() -> Self {
        Self::with(Vec::new(), true).await
    }

    async fn with(more: Vec<ZkOp>, brokers_write: bool) -> Self {
        Self(InMemoryCluster::with(more, brokers_write).await.expect("a governed cluster"))
    }

    async fn lead(&mut self) {
        self.0.lead().await.expect("another controller leads");
    }

    async fn die(&mut self) {
        self.0.die().await.expect("the leader dies");
    }

    fn led(&self) -> &LeadingController {
        self.0.find_leader().expect("a controller leads")
    }

    async fn in_step(&self) {
        self.0.wait_until_in_step().await.expect("both sides are equal");
    }

    async fn image(&self) -> MetadataImage {
        self.0.read_image().await.expect("both sides agree")
    }

    async fn suffer(&mut self, fault: Fault) {
        match fault {
            Fault::Nothing => {}
            Fault::Death => {
                self.die().await;
                self.lead().await;
            }
            Fault::DeathAndUpgrade => {
                self.die().await;
                let marker = self.zookeeper.node("/migration").expect("the marker").data;
                let marker = String::from_utf8_lossy(&marker).into_owned();
                let (before, _) = marker.split_once(r#""projection":"#).expect("the version of the plans");
                // An odd number marks a cluster with such brokers.
                let marker = format!(r#"{before}"projection":1001}}"#);
                self.zookeeper.foreign(vec![ZkOp::set_data("/migration", marker, None)]).expect("an older marker");
                self.lead().await;
            }
            Fault::Outage => {
                self.zookeeper.set_reachable(false);
                let sessions: Vec<SessionId> = self.zookeeper.sessions();
                for session in sessions {
                    self.zookeeper.expire(session);
                }
                tokio::time::sleep(A_WHILE).await;
                self.zookeeper.set_reachable(true);
            }
            Fault::Repair => self.led().handle.repair().await.expect("ZooKeeper is repaired"),
        }
    }

    /// Makes the change as a client of a controller does.
    async fn by_a_client(&self, what: What) {
        self.asked_for(|image| what.records(image)).await;
    }

    async fn asked_for(&self, records: impl Fn(&MetadataImage) -> Vec<MetadataRecord> + Send + Sync) {
        self.0.ask_for(records).await.expect("it is changed");
    }
}

#[tokio::test(start_paused = true)]
async fn the_last_change_of_either_writer_counts_whatever_fails_then() {
    let pairs = [[What::Retention(2), What::Retention(3)], [What::Right(true), What::Right(false)]];
    for [first, last] in pairs {
        for fault in Fault::ALL {
            for is_brokers_first in [true, false] {
                let mut cluster = Cluster::new().await;
                // Clients don't change access rights here, so a broker makes the change that comes first.
                if is_brokers_first || first == What::Right(true) {
                    first.by_a_broker(&cluster.zookeeper);
                } else {
                    cluster.by_a_client(first).await;
                }
                if is_brokers_first {
                    cluster.by_a_client(last).await;
                } else {
                    last.by_a_broker(&cluster.zookeeper);
                }
                cluster.suffer(fault).await;
                let image = cluster.image().await;
                assert!(last.is_in(&image), "{first:?}, {last:?}, {fault:?}, a broker first: {is_brokers_first}");
                let there = cluster.zookeeper.node("/config/topics/t").expect("the configs").data;
                assert_eq!(What::Retention(3).is_in(&image), String::from_utf8_lossy(&there).contains("\"3\""));
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn what_brokers_change_while_no_controller_leads_counts_until_a_client_changes_it() {
    let mut cluster = Cluster::new().await;
    cluster.die().await;
    What::Retention(2).by_a_broker(&cluster.zookeeper);
    cluster.lead().await;
    assert!(What::Retention(2).is_in(&cluster.image().await));
    cluster.die().await;
    What::Retention(4).by_a_broker(&cluster.zookeeper);
    cluster.lead().await;
    // The new leader has had no requests yet.
    cluster.by_a_client(What::Retention(5)).await;
    assert!(What::Retention(5).is_in(&cluster.image().await));
}

#[tokio::test(start_paused = true)]
async fn a_topic_of_a_broker_that_a_client_has_deleted_stays_deleted() {
    for fault in Fault::ALL {
        let mut cluster = Cluster::new().await;
        let topic = r#"{"version":3,"topic_id":"AQIDBAUGBwieN3m5f0p8Fg","partitions":{"0":[1]}}"#;
        let ops =
            vec![create("/config/topics/made", r#"{"version":1,"config":{}}"#), create("/brokers/topics/made", topic)];
        cluster.zookeeper.foreign(ops).expect("a broker's topic");
        let id = |cluster: &Cluster| -> Option<TopicId> { cluster.log.image().topics().id("made") };
        let taken_over = async {
            while id(&cluster).is_none() {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::time::timeout(A_WHILE, taken_over).await.expect("the log takes it over");
        // From here on, none of the leader's writes arrive.
        for session in cluster.zookeeper.sessions() {
            cluster.zookeeper.hold(session);
        }
        let decide = |image: &MetadataImage| {
            let removed =
                image.topics().id("made").map(|topic_id| RemoveTopicRecord { topic_id, ..Default::default() });
            Ok(ControllerResult { records: removed.into_iter().map(Into::into).collect(), answer: () })
        };
        cluster.led().writer.write(WriteClass::Administrative, decide).await.expect("it is deleted");
        if matches!(fault, Fault::Nothing | Fault::Repair) {
            for session in cluster.zookeeper.sessions() {
                cluster.zookeeper.release(session);
            }
        }
        cluster.suffer(fault).await;
        assert_eq!(cluster.image().await.topics().id("made"), None, "{fault:?}");
        assert!(cluster.zookeeper.node("/brokers/topics/made").is_none(), "{fault:?}");
    }
}

/// ZooKeeper was emptied, or restored from an old backup.
#[tokio::test(start_paused = true)]
async fn an_empty_zookeeper_empties_no_log() {
    let mut cluster = Cluster::new().await;
    let clients = 0..20;
    let quota = |client: i32| {
        create(&format!("/config/clients/c{client}"), r#"{"version":1,"config":{"producer_byte_rate":"1000.0"}}"#)
    };
    cluster.zookeeper.foreign(clients.clone().map(quota).collect()).expect("quotas");
    assert_eq!(cluster.image().await.quotas().len(), 20);
    cluster.die().await;
    let gone = clients.clone().map(|client| ZkOp::delete(format!("/config/clients/c{client}"), None));
    cluster.zookeeper.foreign(gone.collect()).expect("they are gone");
    cluster.lead().await;
    assert_eq!(cluster.image().await.quotas().len(), 20);
    let told = cluster.led().store.held_back();
    assert!(told.iter().any(|problem| problem.to_string().contains("20 no longer have any here")), "{told:?}");
    // Everything else continues, and a setting that a broker deletes and announces is gone.
    cluster.by_a_client(What::Retention(3)).await;
    What::Right(true).by_a_broker(&cluster.zookeeper);
    cluster.in_step().await;
    What::Right(false).by_a_broker(&cluster.zookeeper);
    let image = cluster.image().await;
    assert!(What::Right(false).is_in(&image) && image.quotas().len() == 20);
    let compared = cluster.led().store.compare(&image, 100).await.expect("a comparison");
    let paths: Vec<String> = compared.differences.into_iter().map(|difference| difference.entity).collect();
    assert_eq!(paths.len(), 20);
    let recheck = cluster.led().store.begin_recheck(paths).await.expect("another look");
    let image = cluster.image().await;
    let outcomes = cluster.led().store.finish_recheck(recheck, &image).await.expect("another look");
    let outcomes: Vec<RecheckOutcome> = outcomes.into_values().collect();
    assert_eq!(outcomes, [RecheckOutcome::Different; 20], "what is gone differs for as long as it is gone");
    cluster.zookeeper.foreign(clients.map(quota).collect()).expect("they are put back");
    assert_eq!(cluster.image().await.quotas().len(), 20);
    assert_eq!(cluster.led().store.held_back(), []);
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_has_caught_up_knows_what_is_held_back() {
    let cluster = Cluster::new().await;
    let repeated = r#"{"version":1,"config":{"log.cleanup.policy":"compact,compact"}}"#;
    let announcement = announce("/config/changes/config_change_", r#"{"version":2,"entity_path":"brokers/<default>"}"#);
    cluster.zookeeper.foreign(vec![create("/config/brokers/<default>", repeated), announcement]).expect("a default");
    assert_eq!(cluster.led().store.held_back(), []);
    cluster.led().handle.catch_up_with_brokers().await.expect("dual-write runs");
    assert_eq!(cluster.led().store.held_back().len(), 1);
}

fn quota(entity: &[(&str, &str)], key: &str, value: f64) -> MetadataRecord {
    let part = |(kind, name): &(&str, &str)| QuotaEntityData {
        entity_type: (*kind).to_owned(),
        entity_name: Some((*name).to_owned()),
        ..Default::default()
    };
    let entity = entity.iter().map(part).collect();
    ClientQuotaRecord { entity, key: key.to_owned(), value, ..Default::default() }.into()
}

/// A quota that no broker knows is copied, but can't be written to ZooKeeper again.
#[tokio::test(start_paused = true)]
async fn a_quota_that_no_broker_knows_keeps_no_change_waiting() {
    for brokers_write in [true, false] {
        let there = r#"{"version":1,"config":{"connection_creation_rate":"7","producer_byte_rate":"1"}}"#;
        let cluster = Cluster::with(vec![create("/config/users/u", there)], brokers_write).await;
        let records = cluster.log.image().position();
        cluster.asked_for(|_| vec![quota(&[("user", "u")], "producer_byte_rate", 2.0)]).await;
        let image = cluster.image().await;
        assert_eq!(image.position().end_offset.0 - records.end_offset.0, 1, "{brokers_write}: the change alone");
        let compared = cluster.led().store.compare(&image, 10).await.expect("a comparison");
        assert_eq!(compared.differences, [], "{brokers_write}");
    }
}

#[tokio::test(start_paused = true)]
async fn one_request_may_be_about_znodes_of_which_one_stands_below_the_other() {
    let cluster = Cluster::new().await;
    let user = ("user", "u");
    let client = ("client-id", "c");
    let records = vec![quota(&[user], "producer_byte_rate", 1.0), quota(&[user, client], "producer_byte_rate", 2.0)];
    cluster.asked_for(|_| records.clone()).await;
    assert_eq!(cluster.image().await.quotas().len(), 2);
    assert!(cluster.zookeeper.node("/config/users/u/clients/c").is_some());
}

/// The side that decided settings at the copy, ZooKeeper or the log, still does, whatever flags the next controller
/// has.
#[tokio::test(start_paused = true)]
async fn a_controller_with_other_flags_goes_on_as_the_cluster_was_taken_over() {
    for brokers_write in [true, false] {
        let mut cluster = Cluster::with(Vec::new(), brokers_write).await;
        if !brokers_write {
            // None of the leader's writes arrive, so only the log has what the client was told.
            for session in cluster.zookeeper.sessions() {
                cluster.zookeeper.hold(session);
            }
            cluster.by_a_client(What::Retention(2)).await;
        }
        cluster.die().await;
        if brokers_write {
            What::Retention(2).by_a_broker(&cluster.zookeeper);
        }
        cluster.0.brokers_write = !brokers_write;
        cluster.lead().await;
        let image = cluster.image().await;
        assert!(What::Retention(2).is_in(&image), "{brokers_write}");
        cluster.by_a_client(What::Retention(3)).await;
        let image = cluster.image().await;
        assert!(What::Retention(3).is_in(&image), "{brokers_write}");
        let compared = cluster.led().store.compare(&image, 10).await.expect("a comparison");
        assert_eq!(compared.differences, [], "{brokers_write}");
    }
}

/// Brokers never delete a znode with configs. If one is missing, a client's change of one config must not lose the
/// others.
#[tokio::test(start_paused = true)]
async fn a_change_puts_back_a_znode_that_was_lost() {
    let there = r#"{"version":1,"config":{"consumer_byte_rate":"7","producer_byte_rate":"1"}}"#;
    let cluster = Cluster::with(vec![create("/config/users/u", there)], true).await;
    let lost = ["/config/users/u", "/config/topics/t"];
    cluster.zookeeper.foreign(lost.map(|path| ZkOp::delete(path, None)).into()).expect("they are gone");
    cluster.asked_for(|_| vec![quota(&[("user", "u")], "producer_byte_rate", 2.0)]).await;
    let other = ConfigRecord { name: "segment.ms".to_owned(), value: Some("9".to_owned()), ..retention(1) };
    cluster.asked_for(|_| vec![other.clone().into()]).await;
    let image = cluster.image().await;
    assert_eq!(image.quotas().iter().map(|(_, quotas)| quotas.len()).sum::<usize>(), 2);
    assert_eq!(image.config(&ConfigResource::topic("t")).map(|configs| configs.len()), Some(2));
    let compared = cluster.led().store.compare(&image, 10).await.expect("a comparison");
    assert_eq!(compared.differences, []);
}

#[tokio::test(start_paused = true)]
async fn configs_without_a_topic_are_no_difference() {
    let left = create("/config/topics/gone", r#"{"version":1,"config":{"retention.ms":"1"}}"#);
    let cluster = Cluster::with(vec![left], true).await;
    let image = cluster.image().await;
    let compared = cluster.led().store.compare(&image, 10).await.expect("a comparison");
    assert_eq!(compared.differences, []);
}

/// An access list that another principal created and that only this principal can write.
#[tokio::test(start_paused = true)]
async fn a_znode_that_can_not_be_written_stops_nothing_else() {
    let read_only =
        ZkAcl::new(vec![ZkAclEntry { permissions: ZkPermissions::READ, scheme: "world".into(), id: "anyone".into() }]);
    let there = ZkOp::create("/config/users/u", r#"{"version":1,"config":{"producer_byte_rate":"1"}}"#, read_only);
    let cluster = Cluster::with(vec![there], true).await;
    let epoch = cluster.zookeeper.node("/controller_epoch").expect("the epoch").data;
    let records = |_: &MetadataImage| vec![quota(&[("user", "u")], "producer_byte_rate", 2.0)];
    let refused = cluster.0.ask_for(records).await.expect_err("ZooKeeper refuses it");
    assert!(refused.to_string().contains("refused"), "{refused}");
    cluster.by_a_client(What::Retention(3)).await;
    assert!(What::Retention(3).is_in(&cluster.image().await));
    assert_eq!(cluster.zookeeper.node("/controller_epoch").expect("the epoch").data, epoch, "it was claimed again");
}

#[tokio::test(start_paused = true)]
async fn a_change_is_acknowledged_only_if_zookeepers_position_with_it_is_committed() {
    let cluster = Cluster::new().await;
    for (ms, is_committed) in [(2, true), (3, false)] {
        let log = cluster.log.clone();
        let writer = cluster.led().writer.clone().committing_watermarks(Arc::new(move |end_offset| {
            assert!(What::Retention(ms).is_in(&log.image()) && end_offset == log.image().position().end_offset);
            let committed =
                is_committed.then_some(()).ok_or_else(|| Error::unknown(ErrorKind::Unavailable, "no quorum"));
            Box::pin(async { committed })
        }));
        let decide = |_: &MetadataImage| Ok(ControllerResult { records: vec![retention(ms).into()], answer: () });
        assert_eq!(writer.write(WriteClass::Settings, decide).await.is_ok(), is_committed);
    }
}
