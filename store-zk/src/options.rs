//! The options of a store.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::SystemTime;

use fencing::{FixedQuorum, QuorumIdentity, QuorumMembership};
use metadata_core::id::{NodeId, TimestampMs, TopicId};
use metadata_core::leadership::ZkWatermark;
use metadata_core::metadata_version::MetadataVersion;
use tokio::sync::watch;
use zk_session::REQUEST_SIZE_MAX_DEFAULT;
use znodes::import::TopicConfigCheck;
use znodes::project::SettingsAuthority;
use znodes::znode::password::PasswordSecret;

use crate::chain::ControllerZnodeRegistration;

/// What a store needs to know about its cluster.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ZkStoreOptions {
    /// Our quorum.
    pub quorum: Arc<dyn QuorumMembership>,
    /// The log's metadata version, which determines what it can hold of ZooKeeper's content.
    pub metadata_version: MetadataVersion,
    /// `password.encoder.secret` of the brokers.
    #[doc(hidden)]
    pub secret: Option<PasswordSecret>,
    /// Whether a load gives an id to topics without one instead of refusing them: see `ZnodeImporter::with_topic_ids_of`.
    /// Only valid while no broker runs.
    #[doc(hidden)]
    pub derives_topic_ids: bool,
    /// Ids of topics without an id in their znode: see `ZnodeImporter::with_known_topic_ids`.
    #[doc(hidden)]
    pub known_topic_ids: Arc<BTreeMap<String, TopicId>>,
    /// Which values of topic configs brokers refuse: see `ZnodeImporter::with_topic_configs_checked_by`. By default
    /// nothing is checked.
    #[doc(hidden)]
    pub check_topic_config: TopicConfigCheck,
    /// `delete.topic.enable`: see `ZnodeImporter::with_topics_deleted`.
    #[doc(hidden)]
    pub delete_topics: bool,
    /// Whether brokers keep writing settings themselves after the claim. Brokers without migration settings do, because
    /// they take the claiming controller for one in ZooKeeper mode. ZooKeeper then decides the order of changes, and
    /// the store's writers offer [`SharedSettings`](metadata_core::store::SharedSettings).
    #[doc(hidden)]
    pub brokers_write: bool,
    /// How the claiming controller appears in `/brokers/ids`.
    #[doc(hidden)]
    pub registration: ControllerZnodeRegistration,
    /// `zookeeper.set.acl`: whether new znodes get access lists.
    #[doc(hidden)]
    pub secure: bool,
    /// The largest request that the servers accept, in bytes: their `jute.maxbuffer` minus a margin.
    pub request_size_max: usize,
    /// A full sync is refused if it would delete more than this share of ZooKeeper's topics (0 to 1). A share of 1
    /// allows everything.
    pub deletions_share_max: f64,
    /// Whether a full sync may settle a partition that has had one leader in the log and another in ZooKeeper, although
    /// one of them then truncates messages that it has acknowledged. Otherwise it fails, and names the partition.
    #[doc(hidden)]
    pub accepts_loss: bool,
    /// Returns the current time. It only matters for the age of change notifications.
    #[doc(hidden)]
    pub now: fn() -> TimestampMs,
    /// The highest epoch and position that ZooKeeper has confirmed. The store raises this watermark, and compares
    /// ZooKeeper with it at each claim to detect a restore from a backup. For that to work across elections and
    /// restarts, share it with the quorum and persist it.
    #[doc(hidden)]
    pub watermark: watch::Sender<Option<ZkWatermark>>,
}

impl ZkStoreOptions {
    /// Options with the defaults of Kafka and ZooKeeper: no secret, no access lists, 1 MiB requests; a sync may delete
    /// at most a fifth of the topics. The quorum never changes.
    pub fn new(quorum: QuorumIdentity, voters: BTreeSet<NodeId>) -> Self {
        Self::of(Arc::new(FixedQuorum::new(quorum, voters)))
    }

    /// Like [`Self::new`], but for a quorum whose members may change.
    pub fn of(quorum: Arc<dyn QuorumMembership>) -> Self {
        Self {
            quorum,
            metadata_version: MetadataVersion::LATEST_PRODUCTION,
            secret: None,
            derives_topic_ids: false,
            known_topic_ids: Arc::default(),
            check_topic_config: |_, _| Ok(()),
            delete_topics: true,
            brokers_write: false,
            registration: ControllerZnodeRegistration::default(),
            secure: false,
            request_size_max: REQUEST_SIZE_MAX_DEFAULT,
            deletions_share_max: 0.2,
            accepts_loss: false,
            now: system_time,
            watermark: watch::Sender::new(None),
        }
    }

    /// Who decides the settings in ZooKeeper.
    #[doc(hidden)]
    pub fn settings(&self) -> SettingsAuthority {
        if self.brokers_write { SettingsAuthority::InZooKeeper } else { SettingsAuthority::FromTheLog }
    }
}

/// The only place that reads the clock.
fn system_time() -> TimestampMs {
    SystemTime::now().into()
}
