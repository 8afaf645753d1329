//! The brokers to which a controller that acts as one of them relays requests.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use kafka_protocol::messages::metadata_response::MetadataResponseBroker;
use kafka_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse};
use metadata_core::id::NodeId;
use metadata_core::image::{Endpoint, MetadataImage};
use metadata_core::log::MetadataLog;
use migration::propagate::deputies;

use crate::Principal;
use crate::channel::{ChannelSecurity, ask_broker};
use crate::convert::text;
use crate::wire::{Neighbour, Neighbours};

/// The brokers in the log, at their inter-broker listener.
pub(super) struct RegisteredBrokers {
    log: Arc<dyn MetadataLog>,
    listener: String,
    /// This controller's id, and its address at that listener.
    own: (NodeId, Endpoint),
    security: ChannelSecurity,
    /// Counts up, so that requests are spread over all brokers.
    turn: AtomicUsize,
}

impl RegisteredBrokers {
    pub(super) fn new(
        log: Arc<dyn MetadataLog>,
        listener: String,
        own: (NodeId, Endpoint),
        security: ChannelSecurity,
    ) -> Self {
        Self { log, listener, own, security, turn: AtomicUsize::new(0) }
    }

    /// The brokers whose listener has the protocol of this controller's own. Anybody who can write to ZooKeeper can register
    /// another, and clients' passwords must not leave with less protection than they came with.
    fn candidates<'a>(&self, image: &'a MetadataImage) -> Vec<(NodeId, &'a Endpoint)> {
        let mut brokers = deputies(image, &self.listener);
        brokers.retain(|(_, endpoint)| endpoint.security_protocol == self.own.1.security_protocol);
        brokers
    }

    /// An unfenced broker, and its address.
    fn one(&self) -> Option<(NodeId, Endpoint)> {
        let image = self.log.image();
        let best = self.candidates(&image);
        let turn = self.turn.fetch_add(1, Ordering::Relaxed);
        best.get(turn.checked_rem(best.len())?).map(|(id, endpoint)| (*id, (*endpoint).clone()))
    }
}

#[async_trait]
impl Neighbours for RegisteredBrokers {
    async fn connect(&self) -> Result<Neighbour, String> {
        let (id, at) = self.one().ok_or("there is no broker that a request could be relayed to")?;
        let stream = self.security.connect_for_others(&at).await;
        let stream = stream.map_err(|why| format!("a request can't be relayed to broker {id}: {why}"))?;
        Ok(Neighbour { id, stream })
    }

    async fn api_versions(&self) -> Result<ApiVersionsResponse, String> {
        let (id, at) = self.one().ok_or("there is no broker whose requests could be looked up")?;
        let asked = ask_broker(&at, &self.security, NodeId::NONE, &ApiVersionsRequest::default(), 0).await;
        asked.map_err(|why| format!("broker {id} does not say which requests it supports: {why}"))
    }

    fn has_better(&self, than: NodeId) -> bool {
        let image = self.log.image();
        let best = self.candidates(&image);
        !best.is_empty() && best.iter().all(|(id, _)| *id != than)
    }

    async fn own_entry(&self) -> Option<MetadataResponseBroker> {
        let (id, Endpoint { host, port, .. }) = &self.own;
        let leads = self.log.leadership(None).await.ok()?.active;
        let is_listed =
            leads && self.log.image().cluster().brokers().any(|(_, it)| it.is_migrating_zk_broker && !it.fenced);
        let entry = MetadataResponseBroker::default().with_node_id(id.0.into());
        is_listed.then(|| entry.with_host(text(host)).with_port((*port).into()))
    }

    fn delegation_token_owner(&self, token_id: &str) -> Option<Principal> {
        let owner: Principal = self.log.image().tokens().get(token_id)?.owner.parse().ok()?;
        // Kafka keeps only the name (`ScramSaslServer`, `DefaultKafkaPrincipalBuilder`).
        Some(Principal::user(owner.name))
    }
}
