//! The requests that a broker sends to its controller: for ISR changes, and for producer ids.

use std::sync::Arc;
use std::time::Duration;

use diagnostics::Failure;
use kafka_common::KafkaError;
use kafka_protocol::messages::{
    AllocateProducerIdsRequest, AlterPartitionRequest, ApiKey, ApiVersionsRequest, ControlledShutdownRequest,
};
use kafka_protocol::protocol::Request;
use testbed::kafka::KafkaConnection;
use tokio::time::sleep;

use super::StandInBroker;
use super::fault::FaultBehaviour;

/// How often a broker checks whether it needs to send a request. Followers fetch every half second, which shows that
/// they keep up.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// Requests the ISR changes that the broker wants. Never returns.
pub(super) async fn request_isr_changes(broker: Arc<StandInBroker>) {
    loop {
        sleep(LOOK_EVERY).await;
        let following = broker.world.following();
        let wanted = {
            let memory = broker.memory();
            memory.replicas.wanted(|id| following.contains_key(&id) && memory.metadata.lists(id))
        };
        if wanted.is_empty() {
            continue;
        }
        let request = |epoch| {
            let request = AlterPartitionRequest::default().with_broker_id(broker.id).with_broker_epoch(epoch);
            request.with_topics(wanted)
        };
        match ask(&broker, ApiKey::AlterPartition, request, |answer| answer.error_code).await {
            Ok(Some(answer)) => broker.memory().replicas.apply_altered(&answer),
            Ok(None) => {}
            Err(reason) => tracing::debug!(broker = broker.id.0, %reason, "a stand-in got no ISR"),
        }
    }
}

/// Requests producer ids before the broker runs out of them. Never returns.
pub(super) async fn request_producer_ids(broker: Arc<StandInBroker>) {
    loop {
        sleep(LOOK_EVERY).await;
        if !broker.memory().producer_ids.wants_more() {
            continue;
        }
        let request = |epoch| AllocateProducerIdsRequest::default().with_broker_id(broker.id).with_broker_epoch(epoch);
        match ask(&broker, ApiKey::AllocateProducerIds, request, |answer| answer.error_code).await {
            Ok(Some(answer)) => {
                let start = answer.producer_id_start.0;
                broker.memory().producer_ids.take(start..start + i64::from(answer.producer_id_len));
            }
            Ok(None) => {}
            Err(reason) => tracing::debug!(broker = broker.id.0, %reason, "a stand-in got no producer ids"),
        }
    }
}

/// Sends a request to the last used controller, or else to the one in the broker's metadata. `None` if it sends
/// nothing, or knows no controller.
async fn ask<R: Request>(
    broker: &StandInBroker,
    api: ApiKey,
    request: impl FnOnce(i64) -> R,
    error_code: fn(&R::Response) -> i16,
) -> Result<Option<R::Response>, Failure> {
    let how = broker.memory().fault_in(api);
    match how {
        Some(FaultBehaviour::Ignored) => return Ok(None),
        Some(FaultBehaviour::Late(by)) => sleep(by).await,
        _ => {}
    }
    let (at, epoch, controllers) = {
        let memory = broker.memory();
        let epoch = if how == Some(FaultBehaviour::Refused) { 0 } else { memory.epoch };
        (memory.whom_to_ask(R::KEY), epoch, memory.controllers.clone())
    };
    if let Some(controllers) = controllers {
        return controllers.ask(&mut None, &request(epoch), R::VERSIONS.max, error_code).await.map(Some);
    }
    let Some(at) = at else { return Ok(None) };
    let answer = answer_at(&at, &request(epoch)).await;
    let code = answer.as_ref().map_or(KafkaError::NotController.code(), error_code);
    let goes_on = code != KafkaError::NotController.code() || how == Some(FaultBehaviour::Feigned);
    broker.memory().remember(R::KEY, goes_on.then_some(at));
    if code == 0 || answer.is_err() { answer.map(Some) } else { Err(Failure::failed(format!("error {code}"))) }
}

/// Sends one request over a new connection. Like all of Kafka's clients, a broker first asks for the supported
/// requests.
async fn answer_at<R: Request>(at: &str, request: &R) -> Result<R::Response, Failure> {
    let mut connection = KafkaConnection::open(at).await?;
    let known = connection.ask(&ApiVersionsRequest::default(), 0).await?;
    let known = known.api_keys.iter().find(|api| api.api_key == R::KEY);
    let version = known
        .map(|api| api.max_version.min(R::VERSIONS.max))
        .ok_or_else(|| Failure::failed(format!("{at} does not serve it")))?;
    connection.ask(request, version).await
}

/// `controlled.shutdown.max.retries`, and `controlled.shutdown.retry.backoff.ms`.
const SHUT_DOWN_RETRIES: u32 = 3;
const SHUT_DOWN_AGAIN: Duration = Duration::from_secs(5);

/// Asks the controller for permission to shut down, as often as a real broker does (`KafkaServer.controlledShutdown`).
///
/// # Errors
/// The permission is denied, or there is no answer, with the reason.
pub(super) async fn to_shut_down(broker: &StandInBroker) -> Result<(), Failure> {
    for _ in 0..SHUT_DOWN_RETRIES {
        match shut_down_once(broker).await {
            Ok(()) => return Ok(()),
            Err(reason) => tracing::warn!(broker = broker.id.0, %reason, "a stand-in may not shut down yet"),
        }
        sleep(SHUT_DOWN_AGAIN).await;
    }
    shut_down_once(broker).await
}

/// It looks up the controller each time.
async fn shut_down_once(broker: &StandInBroker) -> Result<(), Failure> {
    let (at, epoch) = {
        let memory = broker.memory();
        (memory.metadata.controller_address(), memory.epoch)
    };
    let at = at.ok_or_else(|| Failure::failed("it knows no controller"))?;
    let request = ControlledShutdownRequest::default().with_broker_id(broker.id).with_broker_epoch(epoch);
    let answer = answer_at(&at, &request).await?;
    match (answer.error_code, answer.remaining_partitions.len()) {
        (0, 0) => Ok(()),
        (code, remaining) => Err(Failure::failed(format!("error {code}, and it still leads {remaining} partitions"))),
    }
}
