//! The port to the brokers in ZooKeeper mode.

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use broker_registry::ProbeResult;
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::{BrokerEpoch, IncarnationId, NodeId, Offset};
use metadata_core::image::ListenerEndpoint;
use tokio::sync::watch;

use super::request::{BrokerRequest, ControllerMode};

/// A broker in ZooKeeper mode that requests are sent to: a registration, not just an id. After a restart it is another
/// receiver.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestReceiver {
    /// The broker's id.
    pub id: NodeId,
    /// The epoch of its registration; `None` if the registration has none.
    pub epoch: Option<BrokerEpoch>,
    /// Which kind of controller it expects.
    pub mode: ControllerMode,
    /// The id of the broker's process.
    pub incarnation_id: IncarnationId,
    /// The address of its inter-broker listener. `None` if it has no listener of that name; the channel then keeps the
    /// requests until the broker registers again.
    pub endpoint: Option<ListenerEndpoint>,
}

/// How far a broker has got with the requests in its queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QueueProgress {
    /// The broker has taken the log up to here (exclusive): it has answered every request up to this point, and was
    /// sent everything before.
    pub end: Offset,
    /// Whether no request is left unanswered.
    pub is_fully_answered: bool,
    /// Whether the broker has refused any request, so that it may lack some metadata.
    pub has_refused: bool,
}

/// What happened to requests that were handed over.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EnqueueOutcome {
    /// They are in the broker's queue.
    Queued,
    /// The broker has not answered enough of the earlier requests, so none of these is queued. Until it has, all
    /// changes are collected and sent later as one update, so that the cost of a slow broker is bounded by the metadata
    /// that it lacks.
    Full,
}

/// What a broker has on its disks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HostedTopics {
    /// The numbers of the partitions with a replica in a log directory that works, by topic.
    pub partitions: BTreeMap<String, BTreeSet<i32>>,
    /// Whether some log directory has failed, so that its replicas are unknown.
    pub has_offline_directory: bool,
}

/// Queues of requests, one for each broker, each sent in order.
///
/// Nothing here is durable: queued requests are lost with the channel. The next active controller then sends each
/// broker the full metadata (KIP-866), or only what it lacks if it is known how much the broker has
/// [`taken`](Self::taken). A stopped channel stays stopped. With a new one, `MetadataPropagator::note_claim` has every
/// broker sent the full metadata. No method that queues requests waits for a broker, because a slow one must not hold
/// up the others, nor the controller.
///
/// A [`StopReplicaRequest`](super::StopReplicaRequest) identifies topics by name on the wire, and a broker may have
/// replicas of another topic of that name, which was never deleted. An implementation makes sure that the replicas
/// belong to the topic with the given id, or does not send the request.
///
/// Requests are meant for one process of a broker. In [`ControllerMode::KRaft`], a restarted broker accepts requests
/// for its previous process until it has registered. It would then lead again, although it may have lost messages. An
/// implementation makes sure that such requests don't reach it.
///
/// An implementation sends each broker its requests one at a time, in the order of the calls and in the versions of the
/// request types, and repeats each until it is answered, whatever the answer: errors in answers are logged. Only a deletion
/// that is refused for an outdated epoch does not count as answered. Repeating
/// is safe because every request states how things are, not what to add. A broker that can't be reached is retried
/// until its queue is closed (Kafka: every 100 ms).
#[async_trait]
pub trait BrokerChannel: Send + Sync {
    /// Checks for each of these brokers whether the controller with the id `own` could serve it. The probe consists of
    /// requests that change nothing, sent over the same path as real ones. A recent result for the same process of a
    /// broker may be reused. This runs before anything is claimed, and a broker without a result prevents the claim.
    async fn probe(&self, receivers: &[RequestReceiver], own: NodeId) -> BTreeMap<NodeId, ProbeResult>;

    /// Makes the next [`Self::probe`] ask again every broker that has passed. A channel that repeats no results has
    /// nothing to do.
    fn expire_probes(&self) {}

    /// The brokers to which a probe or a real request could not be delivered, each with the reason. The reason is
    /// worded to follow "broker 1" in a sentence.
    fn watch_broker_errors(&self) -> watch::Receiver<BTreeMap<NodeId, String>>;

    /// Opens an empty queue for this broker. Whatever an earlier queue for the same id still held is never sent. If a
    /// request of that queue is under way, it is answered, or its connection closed, before the first request of the
    /// new queue is sent. `taken` is the offset up to which the broker has accepted everything from another controller.
    ///
    /// # Errors
    /// `Unavailable`: the channel has been stopped.
    async fn open(&self, receiver: &RequestReceiver, taken: Option<Offset>) -> Result<()>;

    /// Appends requests to the broker's queue, all or none. They cover the log up to `end` (exclusive). Returns as soon
    /// as they are queued. An empty queue takes any number of them, because they are what the broker lacks.
    ///
    /// # Errors
    /// `Unavailable`: the channel has been stopped. `Conflict`: no queue is open for the broker. None is queued then.
    async fn send(&self, receiver: NodeId, requests: Vec<BrokerRequest>, end: Offset) -> Result<EnqueueOutcome>;

    /// How far each broker has got with its queue. The next controller must send the full metadata to a broker that is
    /// missing from the result, or has refused a request. A deleted topic's name can't be reused while one of its
    /// brokers is missing from the result.
    fn taken(&self) -> BTreeMap<NodeId, QueueProgress> {
        BTreeMap::new()
    }

    /// Asks the broker for the topics of which it has a replica. This is called before a rollback, and if the broker
    /// may have missed a deletion that can no longer be read from the log. In the latter case no topic is created until
    /// it has answered.
    ///
    /// # Errors
    /// `Unavailable`: the broker can't be reached, refuses, or takes too long; or the channel can't ask, which is the default.
    async fn list_topics(&self, receiver: &RequestReceiver) -> Result<HostedTopics> {
        Err(Error::not_applied(
            ErrorKind::Unavailable,
            format!("this channel can't list the topics of broker {}", receiver.id),
        ))
    }

    /// Closes the queue; its remaining requests are never sent. A broker without a queue is not an error.
    ///
    /// # Errors
    /// `Unavailable`: the channel has been stopped.
    async fn close(&self, receiver: NodeId) -> Result<()>;
}
