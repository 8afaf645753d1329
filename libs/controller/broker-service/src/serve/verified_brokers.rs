//! Finds out which of the brokers from `/brokers/ids` may be given clients' logins.
//!
//! A controller trusts the broker to which it relays a login, but any client that can write to ZooKeeper can register a
//! broker. So such a broker must first accept the controller's own login, and then confirm its broker id. That exposes
//! a fake registration that uses the address of a real broker. It does not stop a client that changes a real broker's
//! znode (`docs/guides/security.md`).

use std::collections::BTreeMap;

use broker_registry::watched_czxid;
use kafka_wire::client::{ChannelSecurity, verify_broker_id};
use kafka_wire::error::{ChannelError, RetryBackoff};
use metadata_core::id::{IncarnationId, NodeId};
use metadata_core::image::{BrokerRegistration, ListenerEndpoint, MetadataImage};
use tokio::sync::watch;
use tokio::time::Instant;

/// How far the test of one registration has come.
#[derive(Debug)]
enum VerificationState {
    Pending,
    Verified,
    Failed { retry_at: Instant, backoff: RetryBackoff },
}

type VerificationStates = BTreeMap<(NodeId, IncarnationId), VerificationState>;

pub(super) struct VerifiedBrokers {
    inter_broker_listener: String,
    security: ChannelSecurity,
    states: watch::Sender<VerificationStates>,
}

impl VerifiedBrokers {
    pub(super) fn new(inter_broker_listener: String, security: ChannelSecurity) -> Self {
        Self { inter_broker_listener, security, states: watch::Sender::default() }
    }

    /// The `candidates` that are verified, and so may be given logins. Starts to verify the others, and waits for them
    /// only as long as no candidate is verified.
    pub(super) async fn select(&self, image: &MetadataImage, candidates: &[NodeId]) -> Vec<NodeId> {
        let brokers: Vec<_> = candidates.iter().filter_map(|id| Some((*id, &**image.cluster().broker(*id)?))).collect();
        self.states.send_modify(|states| {
            states
                .retain(|(id, run), _| image.cluster().broker(*id).is_some_and(|broker| broker.incarnation_id == *run));
            for (id, broker) in &brokers {
                self.start_verification(states, *id, broker);
            }
        });

        let brokers_in_state = |states: &VerificationStates, is_wanted: fn(&VerificationState) -> bool| {
            let found =
                brokers.iter().filter(|(id, broker)| states.get(&(*id, broker.incarnation_id)).is_some_and(is_wanted));
            found.map(|(id, _)| *id).collect::<Vec<_>>()
        };
        let verified = |states: &VerificationStates| {
            brokers_in_state(states, |state| matches!(state, VerificationState::Verified))
        };
        let is_settled = |all: &VerificationStates| {
            !verified(all).is_empty()
                || brokers_in_state(all, |state| matches!(state, VerificationState::Pending)).is_empty()
        };
        self.states.subscribe().wait_for(is_settled).await.map(|all| verified(&all)).unwrap_or_default()
    }

    fn start_verification(&self, states: &mut VerificationStates, id: NodeId, broker: &BrokerRegistration) {
        let key = (id, broker.incarnation_id);
        // A broker that is not registered from a znode has registered at the controllers' listener, with its own login.
        if watched_czxid(broker.incarnation_id).is_none() {
            states.insert(key, VerificationState::Verified);
            return;
        }

        let backoff = match states.get_mut(&key) {
            None => RetryBackoff::default(),
            Some(VerificationState::Failed { retry_at, backoff }) if *retry_at <= Instant::now() => {
                std::mem::take(backoff)
            }
            Some(_) => return,
        };
        states.insert(key, VerificationState::Pending);

        let endpoint = broker.endpoints.get(&self.inter_broker_listener).cloned();
        let security = self.security.clone();
        let states = self.states.clone();
        tokio::spawn(async move {
            let state = run_verification(id, endpoint, &security, backoff).await;
            states.send_modify(|states| _ = states.insert(key, state));
        });
    }
}

async fn run_verification(
    id: NodeId,
    endpoint: Option<ListenerEndpoint>,
    security: &ChannelSecurity,
    mut backoff: RetryBackoff,
) -> VerificationState {
    let outcome = match endpoint {
        Some(endpoint) => verify_broker_id(&endpoint, id, security).await,
        None => Err(ChannelError::Refused("it lacks the listener between brokers".to_owned())),
    };
    let Err(error) = outcome else { return VerificationState::Verified };
    tracing::warn!("client logins are not relayed to broker {id}, because its identity could not be verified: {error}");
    VerificationState::Failed { retry_at: Instant::now() + backoff.pause_after(&error), backoff }
}
