//! Delivers requests to one broker.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use kafka_common::KafkaError;
use kafka_config::OldestRelease;
use kafka_protocol::messages::{StopReplicaRequest, UpdateMetadataRequest};
use kafka_wire::client::{BrokerLink, ChannelSecurity};
use kafka_wire::convert::broker;
use kafka_wire::error::{ChannelError, RetryBackoff};
use metadata_core::id::NodeId;
use migration::propagate::{self, ControllerMode, RequestReceiver};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep};

use super::broker_errors::ChannelErrors;
use super::deletion::delete;
use super::open_logs::{OpenedLogs, send_leader_and_isr};
use super::queue::RequestQueue;
use super::release::{ControlVersions, check_release};
use super::requests::leader_and_isr;
use super::topic_ids;
use super::update_encoding::QueuedMessage;

/// Requests of more than this many bytes need a permit: see [`LargeRequestLimiter`].
const LARGE_REQUEST_BYTES: usize = 1 << 20;

/// The number of large requests that are sent at the same time. A hundred brokers with a million partitions get 5 GB.
/// If all of it were sent at once, every request would time out before it was complete, and the network would be busy
/// with retries for ever.
const CONCURRENT_LARGE_REQUESTS_MAX: usize = 8;

/// Limits how many large requests are sent at the same time.
#[derive(Debug)]
pub(super) struct LargeRequestLimiter(Semaphore);

impl Default for LargeRequestLimiter {
    fn default() -> Self {
        Self(Semaphore::new(CONCURRENT_LARGE_REQUESTS_MAX))
    }
}

impl LargeRequestLimiter {
    async fn acquire_for(&self, body: &[Bytes]) -> Option<SemaphorePermit<'_>> {
        let is_large = body.iter().map(Bytes::len).sum::<usize>() > LARGE_REQUEST_BYTES;
        if is_large { self.0.acquire().await.ok() } else { None }
    }
}

/// A broker, and what it takes to connect to it.
pub(super) struct BrokerRoute {
    pub(super) receiver: RequestReceiver,
    pub(super) security: Arc<ChannelSecurity>,
    pub(super) oldest_release: OldestRelease,
}

/// Delivers the requests in the queue, one at a time, each until it is answered. Never returns.
pub(super) async fn deliver(
    route: BrokerRoute,
    queue: Arc<RequestQueue>,
    errors: Arc<ChannelErrors>,
    large_request_limiter: Arc<LargeRequestLimiter>,
) {
    let receiver = &route.receiver;
    let mut link: Option<(BrokerLink, OpenedLogs)> = None;
    let mut backoff = RetryBackoff::default();
    let mut last_logged_reason = String::new();
    loop {
        let message = queue.wait_for_first().await;
        let outcome = try_deliver(&route, &mut link, &queue, &message, &large_request_limiter).await;
        errors.note(receiver.id, outcome.as_ref().map(drop));
        match outcome {
            Ok(refused) => {
                last_logged_reason.clear();
                backoff.note_success();
                queue.mark_answered(&message, refused);
            }
            Err(error) => {
                link = None;
                let reason = error.to_string();
                if reason != last_logged_reason {
                    tracing::warn!(broker = %receiver.id, reason, "a broker in ZooKeeper mode could not be reached; retrying");
                    last_logged_reason = reason;
                }
                sleep(backoff.pause_after(&error)).await;
            }
        }
    }
}

/// Sends one request, after connecting if necessary. Returns a description of each part that the broker refused.
async fn try_deliver(
    route: &BrokerRoute,
    link: &mut Option<(BrokerLink, OpenedLogs)>,
    queue: &RequestQueue,
    message: &QueuedMessage,
    large_request_limiter: &LargeRequestLimiter,
) -> Result<Vec<String>, ChannelError> {
    let usable = link.take().filter(|(link, _)| link.session_expires_at.is_none_or(|until| Instant::now() < until));
    let (link, opened_logs) = match usable {
        Some(usable) => link.insert(usable),
        None => link.insert((connect_to_registered_run(route, message.controller()).await?, OpenedLogs::default())),
    };

    let errors = send_message(route.receiver.id, link, opened_logs, queue, message, large_request_limiter).await?;
    if errors.codes.contains(&KafkaError::KafkaStorageError.code()) {
        queue.note_storage_error();
    }
    report_refusals(&route.receiver, message, errors)
}

/// Logs the errors in a broker's response, and returns a description of each part of the request that it refused.
fn report_refusals(
    receiver: &RequestReceiver,
    message: &QueuedMessage,
    errors: ResponseErrors,
) -> Result<Vec<String>, ChannelError> {
    let ResponseErrors { codes, id_conflicts } = errors;
    let top_level_code = codes.first().copied().unwrap_or_default();
    check_authorized(top_level_code)?;
    for error in describe_errors(&codes) {
        // Sending the request again would not help. Later changes are still sent. Kafka's controller also only logs it.
        tracing::warn!(broker = %receiver.id, request = message.name(), error, "a broker in ZooKeeper mode refuses a request");
    }

    // These two errors are reported elsewhere, with the names of the partitions or topics that they concern.
    let described_separately = [KafkaError::KafkaStorageError, KafkaError::InconsistentTopicId].map(KafkaError::code);
    let refused: Vec<i16> = codes.into_iter().filter(|code| !described_separately.contains(code)).collect();
    let refused = describe_errors(&refused).into_iter().map(|error| format!("{error} ({})", message.name()));
    Ok(refused.chain(id_conflicts).collect())
}

/// Fails if this error code shows that the broker does not authorize the controller at all.
pub(super) fn check_authorized(code: i16) -> Result<(), ChannelError> {
    if code == KafkaError::ClusterAuthorizationFailed.code() {
        let reason = "it responds with CLUSTER_AUTHORIZATION_FAILED: name the controllers' user in the brokers' \
                      super.users, or allow it ClusterAction on the cluster";
        return Err(ChannelError::Refused(reason.to_owned()));
    }
    Ok(())
}

pub(super) async fn connect(
    receiver: &RequestReceiver,
    security: &ChannelSecurity,
    controller_id: NodeId,
) -> Result<BrokerLink, ChannelError> {
    let endpoint = receiver.endpoint.as_ref();
    let endpoint =
        endpoint.ok_or_else(|| "its registration lacks the listener at which controllers reach it".to_owned())?;
    security.for_endpoint(endpoint)?.connect(controller_id).await
}

/// Connects to a broker, and makes sure that it will refuse requests that are meant for an earlier run of it.
///
/// Brokers recognize such requests by the broker epoch. But a broker with migration settings has no epoch until it is
/// registered, and meanwhile accepts every request (`ZkBrokerEpochManager.isBrokerEpochStale`). After a power cut it
/// would then lead again with a shorter log. So we first send an outdated epoch, which the broker must refuse. One
/// check is enough for the whole connection, because a connection can't outlive the broker's process.
async fn connect_to_registered_run(route: &BrokerRoute, controller_id: NodeId) -> Result<BrokerLink, ChannelError> {
    let BrokerRoute { receiver, security, oldest_release } = route;
    let mut link = connect(receiver, security, controller_id).await?;
    check_release(link.read_release(controller_id).await?, oldest_release)?;
    if receiver.mode == ControllerMode::KRaft
        && let Some(epoch) = receiver.epoch
    {
        let outdated = StopReplicaRequest::default().with_is_k_raft_controller(true).with_broker_epoch(epoch.0 - 1);
        if send_empty_stop_replica(&mut link, outdated, controller_id).await? != KafkaError::StaleBrokerEpoch.code() {
            let reason = "it has been restarted, and is registered again once the session of its previous run has \
                          expired (broker.session.timeout.ms)";
            return Err(ChannelError::Transient(reason.to_owned()));
        }
    }
    Ok(link)
}

/// Sends a StopReplica request that names no partitions, and returns the error code of the response.
///
/// # Errors
/// There is no response, or the controller is not authorized, which Kafka checks first (`KafkaApis.handleStopReplicaRequest`).
pub(super) async fn send_empty_stop_replica(
    link: &mut BrokerLink,
    request: StopReplicaRequest,
    controller_id: NodeId,
) -> Result<i16, ChannelError> {
    let request = request.with_controller_id(broker(controller_id));
    let version = ControlVersions::read(link, controller_id).await?.stop_replica;
    let code = link.ask(&request, version, controller_id).await?.error_code;
    check_authorized(code).map(|()| code)
}

/// The errors in a broker's response.
struct ResponseErrors {
    /// The error code of the response, and those of its partitions.
    codes: Vec<i16>,
    /// A clause that names the topics whose replicas the broker keeps under other topic ids, if there are any.
    id_conflicts: Option<String>,
}

/// Sends a request, and reads the response.
async fn send_message(
    broker_id: NodeId,
    link: &mut BrokerLink,
    opened_logs: &mut OpenedLogs,
    queue: &RequestQueue,
    message: &QueuedMessage,
    large_request_limiter: &LargeRequestLimiter,
) -> Result<ResponseErrors, ChannelError> {
    let controller_id = message.controller();
    let mut id_conflicts = None;
    let codes = match message {
        QueuedMessage::LeaderAndIsr(request) => {
            let answer = send_leader_and_isr(link, opened_logs, broker_id, &mut leader_and_isr(request)).await?;
            queue.note_offline_replicas(request, &answer);
            id_conflicts = topic_ids::describe_id_conflicts(&answer, request);
            if let Some(reason) = &id_conflicts {
                tracing::warn!(broker = %broker_id, reason, "a broker refuses requests for replicas under other topic ids");
            }
            let known_epoch = known_epoch_error_code(request.stamp);
            let partitions = answer.topics.iter().flat_map(|topic| &topic.partition_errors);
            let mut codes = vec![answer.error_code];
            codes.extend(partitions.map(|partition| partition.error_code).filter(|code| Some(*code) != known_epoch));
            codes
        }
        QueuedMessage::UpdateMetadata(stamp, encoded) => {
            let version = ControlVersions::read(link, controller_id).await?.update_metadata;
            let body = encoded.encode_body_for(*stamp, version).await?;
            let permit = large_request_limiter.acquire_for(&body).await;
            let answer = link.ask_encoded::<UpdateMetadataRequest>(&body, permit, version, controller_id);
            vec![answer.await?.error_code]
        }
        QueuedMessage::StopReplica(request) => delete(broker_id, link, opened_logs, request).await?,
    };
    Ok(ResponseErrors { codes, id_conflicts })
}

/// The error code that a broker returns for a partition whose leader epoch it already knows, if it takes the sender for
/// a controller in ZooKeeper mode. That error is harmless: it means only that the broker has nothing to do.
fn known_epoch_error_code(stamp: propagate::RequestStamp) -> Option<i16> {
    match stamp.mode {
        ControllerMode::ZooKeeper => Some(KafkaError::StaleControllerEpoch.code()),
        ControllerMode::KRaft => None,
    }
}

/// The name of each error in `codes`, with a count if it repeats.
fn describe_errors(codes: &[i16]) -> Vec<String> {
    let mut counted: BTreeMap<i16, usize> = BTreeMap::new();
    for code in codes.iter().filter(|code| **code != 0) {
        *counted.entry(*code).or_default() += 1;
    }
    let describe = |(code, count): (i16, usize)| {
        let name = error_name(code);
        if count > 1 { format!("{name}, {count} times") } else { name }
    };
    counted.into_iter().map(describe).collect()
}

/// Kafka's name for an error code, or its number if it is unknown.
pub(super) fn error_name(code: i16) -> String {
    match KafkaError::of_code(code) {
        Some(error) => error.to_string(),
        None => format!("error {code}"),
    }
}

/// How long a probe waits for each of the broker's responses.
pub(super) const PROBE_TIMEOUT: Duration = Duration::from_secs(15);
