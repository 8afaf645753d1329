//! Asks a broker something, at whichever of its listeners lets us in.

use std::time::Duration;

use checks::ClusterFacts;
use kafka_wire::client::resolve_endpoint;
use kafka_wire::error::ChannelError;
use metadata_core::id::NodeId;
use metadata_core::image::ListenerEndpoint;
use tokio::time::timeout;

/// How long a broker may take to answer one query.
const ANSWERED_WITHIN: Duration = Duration::from_secs(10);

/// Returns the first answer, or the reason why the last listener gave none.
pub(super) async fn ask_at_any_listener<T, F: Future<Output = Result<T, ChannelError>>>(
    facts: &ClusterFacts,
    id: NodeId,
    ask: impl Fn(ListenerEndpoint) -> F,
) -> Result<T, ChannelError> {
    let mut reason = ChannelError::transient("none of its listeners can be reached");
    for endpoint in list_endpoints(facts, id) {
        match limit_time(ask(endpoint)).await {
            Ok(answer) => return Ok(answer),
            Err(error) => reason = error,
        }
    }
    Err(reason)
}

pub(super) async fn limit_time<T>(asking: impl Future<Output = Result<T, ChannelError>>) -> Result<T, ChannelError> {
    let describe_timeout = |_| format!("it did not respond within {} s", ANSWERED_WITHIN.as_secs());
    timeout(ANSWERED_WITHIN, asking).await.map_err(describe_timeout)?
}

/// The endpoints to try: the listener that the controllers will use. If none is chosen yet, all reachable listeners,
/// with the inter-broker listener first.
fn list_endpoints(facts: &ClusterFacts, id: NodeId) -> Vec<ListenerEndpoint> {
    let Some(broker) = facts.zookeeper.registrations.get(&id) else { return Vec::new() };
    if let Some(chosen) = facts.controllers.inter_broker_listener.as_ref().and_then(|name| broker.endpoints.get(name)) {
        return resolve_endpoint(chosen).into_iter().collect();
    }

    let inter_broker = facts.brokers.settings.get(&id).map(|settings| settings.inter_broker_listener());
    let mut listeners = Vec::from_iter(&broker.endpoints);
    listeners.retain(|(_, endpoint)| {
        !facts.brokers.unreachable.iter().any(|(_, address, _)| *address == endpoint.to_string())
    });
    listeners.sort_by_key(|(name, _)| Some(*name) != inter_broker.as_ref());
    listeners.into_iter().filter_map(|(_, endpoint)| resolve_endpoint(endpoint).ok()).collect()
}
