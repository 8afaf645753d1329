//! Sends brokers in ZooKeeper mode what `migration::propagate` plans, over Kafka's protocol: the port
//! [`BrokerChannel`].
//!
//! Each broker has its own queue and connection, with one request in flight, as in Kafka (`ControllerChannelManager`).
//! A request is retried until it is answered. A slow or dead broker does not delay the others: its queue is bounded,
//! and what changes while the queue is full is combined into one change later. Requests that are the same for all
//! brokers are encoded once (`update_encoding`).
//!
//! A broker's listener determines the security protocol; [`ChannelSecurity`] has the credentials. If either side
//! refuses the other, the next attempt follows after seconds, and later after minutes, so that no account gets locked.
//! [`BrokerChannel::watch_broker_errors`] always shows which brokers don't accept requests, and [`BrokerChannel::probe`] tries
//! each broker before the controller role is claimed.

mod broker_errors;
mod connection;
mod deletion;
mod delivery;
mod hosted_topics;
mod offline_replicas;
mod open_logs;
mod probe;
mod queue;
mod release;
mod requests;
mod topic_ids;
mod update_encoding;

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use broker_registry::ProbeResult;
use kafka_config::OldestRelease;
use kafka_wire::client::ChannelSecurity;
use metadata_core::brokers::AssignedTopics;
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::{NodeId, Offset};
use metadata_core::metadata_version::MetadataVersion;
use migration::propagate::{BrokerChannel, BrokerRequest, EnqueueOutcome, QueueProgress, RequestReceiver};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;

use self::broker_errors::ChannelErrors;
use self::connection::{BrokerRoute, LargeRequestLimiter, deliver};
pub use self::delivery::DeliveryMonitor;
use self::probe::ProbeCache;
pub use self::probe::SettingsRules;
pub use self::queue::{DeliveryState, UnansweredRequest};
use self::queue::{OpenQueue, RequestQueue};
use self::update_encoding::EncodingCache;

/// The newest version of InitProducerId that Kafka 2.8 supports.
pub(crate) const INIT_PRODUCER_ID_VERSION: i16 = 4;

/// The version of the Metadata request. Its response has the controller's id and the topic ids, and every broker from
/// 2.8 on supports it.
pub(crate) const METADATA_VERSION: i16 = 11;

/// The most requests that wait for one broker; an empty queue accepts any number. While a broker is busy with them,
/// changes accumulate.
const QUEUE_MAX: usize = 64;

/// A channel over TCP. Dropping it closes every queue.
#[derive(Debug, Default)]
pub struct TcpBrokerChannel {
    brokers: Arc<Mutex<BTreeMap<NodeId, OpenQueue>>>,
    security: Arc<ChannelSecurity>,
    metadata_version: Option<MetadataVersion>,
    oldest_release: OldestRelease,
    assigned: topic_ids::TopicIdSource,
    broker_errors: Arc<ChannelErrors>,
    probes: ProbeCache,
    encodings: EncodingCache,
    large_request_limiter: Arc<LargeRequestLimiter>,
}

impl TcpBrokerChannel {
    /// A channel without any queue yet.
    pub fn new(security: ChannelSecurity) -> Self {
        Self { security: Arc::new(security), ..Self::default() }
    }

    /// Sets the log's metadata version. A probe then also reports brokers whose release is so old that brokers in KRaft
    /// mode could not replicate from them at that version.
    #[must_use]
    pub fn with_metadata_version(self, metadata_version: MetadataVersion) -> Self {
        Self { metadata_version: Some(metadata_version), ..self }
    }

    /// Sets the oldest release that is served. Older brokers get no requests, and fail a probe.
    #[must_use]
    pub fn with_oldest_release(self, oldest_release: OldestRelease) -> Self {
        Self { oldest_release, ..self }
    }

    /// Shows what brokers have accepted. It stays up to date.
    pub fn deliveries(&self) -> DeliveryMonitor {
        DeliveryMonitor { brokers: Arc::downgrade(&self.brokers), broker_errors: Some(self.watch_broker_errors()) }
    }

    /// Sets the source of ZooKeeper's topic ids. A probe then also reports brokers that keep replicas of those topics
    /// under other ids.
    #[must_use]
    pub fn with_topics_of(self, zookeeper: Arc<dyn AssignedTopics>) -> Self {
        Self { assigned: topic_ids::TopicIdSource(Some(zookeeper)), ..self }
    }

    fn brokers(&self) -> MutexGuard<'_, BTreeMap<NodeId, OpenQueue>> {
        self.brokers.lock()
    }
}

#[async_trait]
impl BrokerChannel for TcpBrokerChannel {
    async fn probe(&self, receivers: &[RequestReceiver], own: NodeId) -> BTreeMap<NodeId, ProbeResult> {
        self.run_probes(receivers, own).await
    }

    fn expire_probes(&self) {
        self.probes.expire();
    }

    fn watch_broker_errors(&self) -> watch::Receiver<BTreeMap<NodeId, String>> {
        self.broker_errors.0.subscribe()
    }

    async fn open(&self, receiver: &RequestReceiver, taken: Option<Offset>) -> Result<()> {
        let queue = Arc::new(RequestQueue::new(QUEUE_MAX, taken));
        let security = Arc::clone(&self.security);
        let broker_errors = Arc::clone(&self.broker_errors);
        let route = BrokerRoute { receiver: receiver.clone(), security, oldest_release: self.oldest_release.clone() };
        let delivering = deliver(route, Arc::clone(&queue), broker_errors, Arc::clone(&self.large_request_limiter));
        let delivering = tokio::spawn(delivering).abort_handle();
        self.brokers().insert(receiver.id, OpenQueue { queue, delivering });
        Ok(())
    }

    async fn send(&self, receiver: NodeId, requests: Vec<BrokerRequest>, end: Offset) -> Result<EnqueueOutcome> {
        let brokers = self.brokers();
        let open = brokers.get(&receiver).ok_or_else(|| {
            Error::not_applied(ErrorKind::Conflict, format!("no queue is open for broker {receiver}"))
        })?;
        Ok(open.queue.push(requests.into_iter().map(|request| self.encodings.message(request)), end))
    }

    fn taken(&self) -> BTreeMap<NodeId, QueueProgress> {
        self.brokers().iter().filter_map(|(id, open)| Some((*id, open.queue.taken()?))).collect()
    }

    async fn list_topics(&self, receiver: &RequestReceiver) -> Result<migration::propagate::HostedTopics> {
        // Don't connect to a broker that is failing. Its queue already retries, with pauses that are long enough to
        // keep the account from being locked.
        if let Some(reason) = self.broker_errors.0.borrow().get(&receiver.id) {
            return Err(Error::not_applied(ErrorKind::Unavailable, reason.clone()));
        }
        let topics = hosted_topics::list_topics(receiver, &self.security).await;
        topics.map_err(|error| Error::not_applied(ErrorKind::Unavailable, error.to_string()))
    }

    async fn close(&self, receiver: NodeId) -> Result<()> {
        self.brokers().remove(&receiver);
        self.broker_errors.forget(receiver);
        Ok(())
    }
}

#[cfg(test)]
mod tests;
