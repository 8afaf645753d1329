//! What brokers in ZooKeeper mode are sent while a KRaft controller leads them (KIP-866).
//!
//! A broker in ZooKeeper mode does not read the metadata log; its controller sends it the metadata. So a controller
//! that takes the role over from ZooKeeper has to send the same three requests as the ZooKeeper-mode controller did.
//! The migration remembers what each broker was sent, and plans from images; the port [`BrokerChannel`] sends.
//!
//! | what happened | UpdateMetadata | LeaderAndIsr | StopReplica |
//! | --- | --- | --- | --- |
//! | a new claim: after an election, the copy, a lost session | to all, FULL | to all, FULL | none |
//! | a new claim, when it is known what the last controller sent | who the controller is; what has changed since | what has changed | what was removed |
//! | a broker registers, restarts, is unfenced, comes back to ZooKeeper mode | to it FULL; to the others the list of brokers | to it, FULL | none |
//! | a broker's queue could not be written to | to it, FULL | to it, FULL | none |
//! | a broker has not taken enough of what it was sent | later, all that changed since, as one change | the same | the same |
//! | a broker is registered or unregistered | the list of brokers to all; partitions with replicas there | none | none |
//! | a partition changes | the partition to all | to its replicas | to replicas that left it |
//! | a topic is deleted | leader -2 to all | none | to its replicas, epoch -2 |
//! | anything else | none | none | none |
//!
//! A broker that takes this controller for one in ZooKeeper mode drops nothing because of a FULL request. After that
//! request it is sent, by name, what the log has removed from it while it was unreachable: see `departures`.
//!
//! Receivers are the registered, migrating, unfenced brokers, never a KRaft broker. A broker that is registered because
//! its znode exists, and not because it asked, has no migration settings: it takes us for a controller in ZooKeeper
//! mode ([`ControllerMode`]), and finds us in the list of brokers. A broker gets its requests in this order: the list
//! of brokers and deletions (UpdateMetadata), StopReplica, LeaderAndIsr, UpdateMetadata. So it knows the address of a
//! leader before it has to follow it, and a topic that was deleted and recreated under the same name is removed before
//! the new one arrives, because StopReplica contains only names.
//!
//! Differences from Kafka 3.9 (gaps G11 to G15):
//!
//! - Kafka's first full UpdateMetadata is of type UNKNOWN, after which a broker keeps deleted topics until the second.
//!   We send only one, of type FULL.
//! - Kafka sends no LeaderAndIsr to a broker without replicas, which then never drops its stray replicas. We send such
//!   a broker an empty FULL one.
//! - A full request makes brokers drop topics, never single partitions. That is how the brokers work; metadata logs
//!   never drop single partitions either. If one does, the incremental requests say so.
//! - For a deleted topic, Kafka lists the online replicas as offline. We list the offline ones, and also send
//!   partitions whose replicas go on- or offline without any other change.
//! - Kafka always sets `isNew`. We set it only for a replica that the broker did not have before.
//! - Kafka lists a fenced broker as live, so clients keep trying one that is down. We list it only while it leads
//!   partitions: right after the copy all brokers are fenced, and clients must be able to find them meanwhile.

mod channel;
mod deleted_topics;
mod departures;
mod history;
mod inherited;
mod plan;
mod propagator;
mod proxy_brokers;
mod request;
mod stray_replicas;

pub use channel::{BrokerChannel, EnqueueOutcome, HostedTopics, QueueProgress, RequestReceiver};
pub use deleted_topics::{DeletedTopics, TopicCreationError};
pub(crate) use deleted_topics::{DeletionSummary, is_migrating};
pub(crate) use departures::ReplicaDepartures;
pub(crate) use history::follow_history;
pub use inherited::InheritedProgress;
pub(crate) use plan::{in_zookeeper_mode, is_running};
pub use propagator::{ChannelOrder, MetadataPropagator, PropagationReport};
pub use proxy_brokers::best_suited_brokers;
pub use request::{
    ActingController, BrokerRequest, ControllerMode, LeaderAndIsrPartition, LeaderAndIsrRequest, LiveBroker,
    LiveLeader, RequestStamp, RequestType, StopReplicaPartition, StopReplicaRequest, TopicStates,
    UpdateMetadataPartition, UpdateMetadataRequest,
};
pub(crate) use stray_replicas::{ListingError, find_stray_replicas};
