//! The requests that a controller sends to brokers in ZooKeeper mode, as plain values: LeaderAndIsr, UpdateMetadata and
//! StopReplica of Kafka 3.9. They are encoded with a Kafka protocol library, in the versions that the constants give.
//!
//! The fields that all three have in common are in [`RequestStamp`].

use std::collections::BTreeMap;
use std::sync::Arc;

use metadata_core::id::{BrokerEpoch, KRaftLeaderEpoch, LeaderEpoch, NodeId, PartitionId, TopicId, ZkControllerEpoch};
use metadata_core::image::{ListenerEndpoint, PartitionRegistration};
use metadata_core::leadership::{StoreFence, StoreLeadership};

/// The controller that sends a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ActingController {
    /// The active KRaft controller's own id, never another's, because brokers send their requests for the controller to
    /// it.
    pub id: NodeId,
    /// The claimed epoch in `/controller_epoch`: brokers refuse requests with a smaller one (STALE_CONTROLLER_EPOCH).
    pub zk_epoch: ZkControllerEpoch,
    /// The epoch of the metadata quorum: the controller epoch of each partition.
    pub kraft_epoch: KRaftLeaderEpoch,
}

impl ActingController {
    /// The controller of this leadership; `None` unless it holds a claim of ZooKeeper.
    pub fn of(leadership: &StoreLeadership) -> Option<Self> {
        match leadership.fence {
            StoreFence::ZooKeeper(claim) => {
                Some(Self { id: leadership.kraft.id, zk_epoch: claim.epoch, kraft_epoch: leadership.kraft.epoch })
            }
            _ => None,
        }
    }
}

/// Which kind of controller a broker in ZooKeeper mode expects: the flag `isKRaftController` of all three requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ControllerMode {
    /// A controller of a metadata quorum. A broker in migration mode knows the quorum, and can find its leader.
    KRaft,
    /// One of the brokers, as before the migration. A broker without migration settings knows nothing else: it looks
    /// for the controller among the live brokers, at the inter-broker listener (`MetadataCacheControllerNodeProvider`).
    ZooKeeper,
}

/// The sender of a request, and the registration of the broker that receives it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RequestStamp {
    /// `ControllerId` and `ControllerEpoch` of the request.
    pub controller: ActingController,
    /// Which kind of controller the receiver expects.
    pub mode: ControllerMode,
    /// `BrokerEpoch`: that of the receiver's registration. A restarted broker refuses an older one
    /// (STALE_BROKER_EPOCH). `None` is Kafka's -1: unknown, which the broker does not check.
    pub broker_epoch: Option<BrokerEpoch>,
}

/// Whether a request lists everything. A broker drops what a full request does not list, unless it takes us for a
/// controller in ZooKeeper mode; then it is sent, by name, what the log has removed from it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum RequestType {
    /// Changes only.
    Incremental,
    /// Everything: topics that are not listed, by id, were deleted.
    Full,
}

impl RequestType {
    /// The number in the request. (0, unknown, is never sent, because a full request of unknown type drops nothing.)
    pub fn code(self) -> i8 {
        match self {
            Self::Incremental => 1,
            Self::Full => 2,
        }
    }
}

/// A topic with some of its partitions. Shared between the requests to all brokers where it can be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicStates<P> {
    /// The topic's name.
    pub name: Arc<str>,
    /// The topic's id.
    pub id: TopicId,
    /// The partitions by number, ascending.
    pub partitions: Vec<P>,
}

/// Informs a broker of the partitions that it replicates (`LeaderAndIsrRequest`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaderAndIsrRequest {
    /// The sender and the receiver.
    pub stamp: RequestStamp,
    /// Full: a replica on the broker that is not listed, or has another topic id, is a stray and leaves service.
    pub request_type: RequestType,
    /// By topic id.
    pub topics: Vec<TopicStates<LeaderAndIsrPartition>>,
    /// The addresses of the leaders of these partitions, if they are registered and have the inter-broker listener.
    pub live_leaders: Vec<LiveLeader>,
}

impl LeaderAndIsrRequest {
    /// Kafka's api key.
    pub const API_KEY: i16 = 4;
    /// The version with `isKRaftController`, the lowest that may be used.
    pub const VERSION: i16 = 7;
}

/// A partition in a [`LeaderAndIsrRequest`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaderAndIsrPartition {
    /// The partition's number.
    pub partition: PartitionId,
    /// Replicas, ISR, leader, epochs. Its `directories` and eligible leaders are not sent.
    pub registration: Arc<PartitionRegistration>,
    /// Whether the broker has not had this replica before. A broker with an offline log directory creates no log for a
    /// replica that is not new, because its log may be in that directory.
    pub is_new: bool,
}

/// A leader's address in a [`LeaderAndIsrRequest`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LiveLeader {
    /// The broker's id.
    pub id: NodeId,
    /// Its host, as registered.
    pub host: String,
    /// Its port.
    pub port: u16,
}

/// Informs a broker of the metadata that its clients may ask for (`UpdateMetadataRequest`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpdateMetadataRequest {
    /// The sender and the receiver.
    pub stamp: RequestStamp,
    /// Full: topics that are not listed, by id, are forgotten.
    pub request_type: RequestType,
    /// By topic id.
    pub topics: Arc<[TopicStates<UpdateMetadataPartition>]>,
    /// Every running broker, and this controller where it acts as a broker. A broker replaces its list with this
    /// one, so it is always complete.
    pub live_brokers: Arc<[LiveBroker]>,
}

impl UpdateMetadataRequest {
    /// Kafka's api key.
    pub const API_KEY: i16 = 6;
    /// The version with `isKRaftController`, the lowest that may be used.
    pub const VERSION: i16 = 8;
}

/// A partition in an [`UpdateMetadataRequest`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum UpdateMetadataPartition {
    /// The partition exists.
    Present {
        /// The partition's number.
        partition: PartitionId,
        /// Replicas, ISR, leader, epochs. The field `ZkVersion` is the partition epoch.
        registration: Arc<PartitionRegistration>,
        /// Replicas on brokers that are not running, or in a failed log directory.
        offline_replicas: Vec<NodeId>,
    },
    /// The partition was deleted: leader -2, leader epoch 0, version 0, and the claimed ZooKeeper epoch instead of the
    /// KRaft epoch.
    Deleted {
        /// The partition's number.
        partition: PartitionId,
        /// The replicas that it had.
        replicas: Vec<NodeId>,
        /// Those of them on brokers that are not running, or in a failed log directory.
        offline_replicas: Vec<NodeId>,
    },
}

impl UpdateMetadataPartition {
    /// The leader of a deleted partition (`LeaderAndIsr.LeaderDuringDelete`).
    pub const LEADER_DURING_DELETE: i32 = -2;

    /// The partition's number.
    pub fn partition(&self) -> PartitionId {
        match self {
            Self::Present { partition, .. } | Self::Deleted { partition, .. } => *partition,
        }
    }
}

/// A broker in an [`UpdateMetadataRequest`]. The entry does not show whether it runs in ZooKeeper mode.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LiveBroker {
    /// The broker's id.
    pub id: NodeId,
    /// All its listeners by name.
    pub endpoints: BTreeMap<String, ListenerEndpoint>,
    /// Its rack, if it has one.
    pub rack: Option<String>,
}

/// Informs a broker of replicas that it no longer has (`StopReplicaRequest`). They are always deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StopReplicaRequest {
    /// The sender and the receiver.
    pub stamp: RequestStamp,
    /// By topic id; the request itself carries only names.
    pub topics: Vec<TopicStates<StopReplicaPartition>>,
}

impl StopReplicaRequest {
    /// Kafka's api key.
    pub const API_KEY: i16 = 5;
    /// The version with `isKRaftController`, the lowest that may be used.
    pub const VERSION: i16 = 4;
}

/// A partition in a [`StopReplicaRequest`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StopReplicaPartition {
    /// The partition's number.
    pub partition: PartitionId,
    /// The leader epoch; `None` if the topic was deleted.
    pub leader_epoch: Option<LeaderEpoch>,
}

impl StopReplicaPartition {
    /// The leader epoch for a deleted topic (`LeaderAndIsr.EpochDuringDelete`): no broker compares it.
    pub const EPOCH_DURING_DELETE: i32 = -2;

    /// The number in the request.
    pub fn leader_epoch_code(self) -> i32 {
        match self.leader_epoch {
            Some(epoch) => epoch.0,
            None => Self::EPOCH_DURING_DELETE,
        }
    }
}

/// Any of the three requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BrokerRequest {
    /// See [`LeaderAndIsrRequest`].
    LeaderAndIsr(LeaderAndIsrRequest),
    /// See [`UpdateMetadataRequest`].
    UpdateMetadata(UpdateMetadataRequest),
    /// See [`StopReplicaRequest`].
    StopReplica(StopReplicaRequest),
}

impl BrokerRequest {
    /// The sender and the receiver.
    pub fn stamp(&self) -> RequestStamp {
        match self {
            Self::LeaderAndIsr(request) => request.stamp,
            Self::UpdateMetadata(request) => request.stamp,
            Self::StopReplica(request) => request.stamp,
        }
    }
}
