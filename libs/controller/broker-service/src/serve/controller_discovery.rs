//! Makes brokers without migration settings find their controller, and prove it.
//!
//! Such a broker caches the address of the last controller that it asked, separately for ISRs and for producer ids, and
//! that address can be long outdated. As long as the broker at that address runs in ZooKeeper mode, it redirects the
//! caller. In KRaft mode it does not, so the caller would keep asking it: ISRs would not grow, and new producers would
//! get no ids. So each broker is made to send both requests while all brokers still run in ZooKeeper mode.
//!
//! Producer ids come first, because that request changes no partition. Once a broker has shown in that way that it
//! reaches this controller, it is *prompted*: made to ask for an ISR change ([`decisions::trigger_alter_partition`]).
//! That happens only once after each start. A broker with protocol 2.8 never asks for producer ids, so it is prompted
//! with an empty topic, and no existing ISR is touched. Brokers that the operator has left out are not asked anything.
//!
//! A broker with the forwarding agent names itself as the controller, and is given one request to forward. A broker
//! without it is asked again now and then, because the agent can be attached at any time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use broker_registry::watched_czxid;
use decisions::controller_listing::ClientRoute;
use decisions::elections::ClusterFitness;
use decisions::trigger_alter_partition::{MIN_INSYNC_REPLICAS, delete_proof_topics, plan_isr_prompts};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use kafka_config::ProtocolVersion;
use kafka_protocol::messages::{InitProducerIdRequest, ListPartitionReassignmentsRequest, MetadataRequest};
use kafka_wire::client::BrokerConnection;
use kafka_wire::client::keys::PROTOCOL_VERSION;
use kafka_wire::convert::node;
use kafka_wire::error::ChannelError;
use metadata_core::id::{BrokerEpoch, NodeId, TopicId};
use metadata_core::image::{ListenerEndpoint, MetadataImage};
use metadata_core::log::MetadataLog;
use metadata_core::record::ZkMigrationState;
use migration::gate::WriteClass;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use super::admin::generate_id;
use super::{CurrentBrokers, RelayEndpoints};
use crate::channel::{DeliveryMonitor, INIT_PRODUCER_ID_VERSION, METADATA_VERSION};
use crate::proof::ObservedRequests;
use crate::write::MetadataWriter;

/// How often to check which brokers have not asked yet.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How often a broker without the forwarding agent is asked whether it has got it.
const AGENT_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// How long a write waits while ZooKeeper is too far behind the log. After that, the next check tries again.
const WRITE_WAIT_MAX: Duration = Duration::from_secs(5);

/// The most producer ids that are used up to make a broker ask for more. It asks for a block of 1,000 once it has
/// handed out 900 of the last one, and may have prefetched another block (`RPCProducerIdManager`).
const PRODUCER_IDS_MAX: usize = 2_500;

/// The number of requests that are sent before the first response is read.
const PRODUCER_IDS_AT_ONCE: usize = 100;

/// How long the first requests for producer ids are put off while some brokers still lack the full state.
const FULL_STATE_WAIT_MAX: Duration = Duration::from_secs(5);

/// How often to check, during that wait, which brokers have the full state.
const FULL_STATE_POLL: Duration = Duration::from_millis(50);

/// The brokers that have to prove that they work with this controller, by whether they have accepted the full state.
struct InformedBrokers {
    /// The brokers that have accepted it.
    informed: Vec<(NodeId, BrokerEpoch, ListenerEndpoint)>,
    /// The number of brokers that have not accepted it yet.
    uninformed_count: usize,
}

/// What one run of a broker has proved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct RunEvidence {
    epoch: BrokerEpoch,
    requests: ObservedRequests,
    /// The `min.insync.replicas` that it reports for itself; `None` if none of its partitions may be used for a prompt.
    min_in_sync: Option<usize>,
    is_prompted: bool,
    /// When it was last asked which controller it names.
    asked_at: Option<Instant>,
}

impl RunEvidence {
    /// The entry for this run of broker `id`. An entry from an earlier run is reset.
    fn evidence_of(all: &mut BTreeMap<NodeId, Self>, id: NodeId, epoch: BrokerEpoch) -> &mut Self {
        let no_evidence = Self {
            epoch,
            requests: ObservedRequests::default(),
            min_in_sync: None,
            is_prompted: false,
            asked_at: None,
        };
        let evidence = all.entry(id).or_insert(no_evidence);
        if evidence.epoch != epoch {
            *evidence = no_evidence;
        }
        evidence
    }

    /// Whether it is to be asked which controller it names, and made to send what it has not sent yet.
    fn is_due_for_query(&self, controller_id: NodeId, now: Instant) -> bool {
        let is_recent = self.asked_at.is_some_and(|time| now < time + AGENT_CHECK_INTERVAL);
        let is_route_known = self.requests.is_forwarding() || (self.requests.is_relayed(controller_id) && is_recent);
        !is_route_known || !self.requests.producer_ids
    }

    /// Whether the broker reaches this controller, has not asked it to change an ISR, and was not prompted yet.
    fn is_due_for_prompt(&self) -> bool {
        let reaches_controller = self.requests.reported_controller.is_some() && self.requests.producer_ids;
        reaches_controller && !self.requests.isr && !self.is_prompted
    }
}

/// A kind of request to the controller.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RequestKind {
    Isr,
    ProducerIds,
    Forwarded,
}

/// Records which requests each broker has sent to this controller.
#[derive(Default)]
pub(super) struct DiscoveryLog(Mutex<BTreeMap<NodeId, RunEvidence>>);

impl DiscoveryLog {
    fn all(&self) -> MutexGuard<'_, BTreeMap<NodeId, RunEvidence>> {
        self.0.lock()
    }

    /// Records that a broker has sent a request of this kind, and that it has succeeded.
    pub(super) fn note_request(&self, id: NodeId, epoch: BrokerEpoch, kind: RequestKind) {
        let mut all = self.all();
        let requests = &mut RunEvidence::evidence_of(&mut all, id, epoch).requests;
        match kind {
            RequestKind::Isr => requests.isr = true,
            RequestKind::ProducerIds => requests.producer_ids = true,
            RequestKind::Forwarded => requests.has_forwarded = true,
        }
    }

    /// What this run of a broker has proved.
    pub(super) fn read_requests(&self, id: NodeId, epoch: BrokerEpoch) -> ObservedRequests {
        self.all()
            .get(&id)
            .filter(|evidence| evidence.epoch == epoch)
            .map(|evidence| evidence.requests)
            .unwrap_or_default()
    }

    /// How the clients of the running brokers in `image` reach controller `controller_id`.
    pub(super) fn read_client_route(&self, image: &MetadataImage, controller_id: NodeId) -> ClientRoute {
        let running = image.cluster().brokers().filter(|(_, broker)| broker.is_migrating_zk_broker && !broker.fenced);
        let all = Vec::from_iter(running.map(|(id, broker)| self.read_requests(id, broker.epoch)));
        if all.iter().any(|requests| requests.names_itself) {
            ClientRoute::Forwarded
        } else if !all.is_empty() && all.iter().all(|requests| requests.is_relayed(controller_id)) {
            ClientRoute::Relayed
        } else {
            ClientRoute::Unknown
        }
    }

    /// Applies `change` to the evidence for this run of a broker.
    fn note(&self, id: NodeId, epoch: BrokerEpoch, change: impl FnOnce(&mut RunEvidence)) {
        change(RunEvidence::evidence_of(&mut self.all(), id, epoch));
    }

    /// Those of `brokers` that are due to be prompted for an ISR change, each with its `min.insync.replicas`.
    fn due_for_prompt(&self, brokers: &[(NodeId, BrokerEpoch, ListenerEndpoint)]) -> BTreeMap<NodeId, Option<usize>> {
        let all = self.all();
        let mut due = BTreeMap::new();
        for (id, epoch, _) in brokers {
            if let Some(evidence) = all.get(id)
                && evidence.epoch == *epoch
                && evidence.is_due_for_prompt()
            {
                due.insert(*id, evidence.min_in_sync);
            }
        }
        due
    }
}

/// Makes brokers send requests to this controller.
pub(super) struct DiscoveryTrigger<'a> {
    pub(super) controller_id: NodeId,
    pub(super) log: &'a Arc<dyn MetadataLog>,
    pub(super) writer: &'a MetadataWriter,
    pub(super) relays: &'a RelayEndpoints,
    pub(super) deliveries: &'a DeliveryMonitor,
    pub(super) discoveries: &'a DiscoveryLog,
    pub(super) left_out: &'a CurrentBrokers,
}

/// The brokers in ZooKeeper mode without migration settings that get requests from this controller, and their
/// addresses.
fn brokers_without_migration_flag(
    image: &MetadataImage,
    listener: &str,
) -> Vec<(NodeId, BrokerEpoch, ListenerEndpoint)> {
    if image.zk_migration_state() != ZkMigrationState::Migration {
        return Vec::new();
    }
    let served = image.cluster().brokers().filter(|(_, broker)| {
        !broker.fenced && !broker.in_controlled_shutdown && watched_czxid(broker.incarnation_id).is_some()
    });
    served.filter_map(|(id, broker)| Some((id, broker.epoch, broker.endpoints.get(listener)?.clone()))).collect()
}

impl DiscoveryTrigger<'_> {
    /// Periodically makes brokers send their missing requests, while this controller leads. Runs until it is dropped.
    pub(super) async fn watch(&self) {
        let mut attempts = FuturesUnordered::new();
        let mut in_progress = BTreeSet::new();
        let mut has_waited = false;
        let mut ticks = tokio::time::interval(CHECK_INTERVAL);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                Some(id) = attempts.next() => {
                    in_progress.remove(&id);
                    continue;
                }
                _ = ticks.tick() => {}
            }
            if self.writer.check_leads().await.is_err() {
                // The next leader may have another address. The brokers will find it, because this one responds that it
                // is not the controller.
                self.discoveries.all().clear();
                attempts.clear();
                in_progress.clear();
                has_waited = false;
                continue;
            }

            // A broker that has not heard of this controller yet would ask the old one.
            let brokers = if has_waited { self.list_informed().informed } else { self.wait_until_all_informed().await };
            if !brokers.is_empty() {
                has_waited = true;
            }
            self.prompt(&brokers).await;
            self.delete_unneeded_topics().await;

            for (id, epoch, endpoint) in brokers {
                let evidence = *RunEvidence::evidence_of(&mut self.discoveries.all(), id, epoch);
                if evidence.is_due_for_query(self.controller_id, Instant::now()) && in_progress.insert(id) {
                    attempts.push(self.trigger_producer_id_request(id, epoch, endpoint));
                }
            }
        }
    }

    /// The brokers that have the full state. If some have it and others don't, this waits a while for the others.
    async fn wait_until_all_informed(&self) -> Vec<(NodeId, BrokerEpoch, ListenerEndpoint)> {
        let mut brokers = self.list_informed();
        let began = Instant::now();
        while !brokers.informed.is_empty() && brokers.uninformed_count > 0 && began.elapsed() < FULL_STATE_WAIT_MAX {
            // A hundred brokers hand out 100,000 producer ids before all of them have asked. That load must not
            // delay the full state, which partitions with a new leader are waiting for.
            tokio::time::sleep(FULL_STATE_POLL).await;
            brokers = self.list_informed();
        }
        brokers.informed
    }

    /// Tries to make a broker ask for producer ids, and returns `id` when the attempt has ended. If the attempt has
    /// failed, the next check tries again.
    async fn trigger_producer_id_request(&self, id: NodeId, epoch: BrokerEpoch, endpoint: ListenerEndpoint) -> NodeId {
        if let Err(reason) = self.query_and_drain_producer_ids(id, epoch, &endpoint).await {
            tracing::debug!(broker = %id, %reason, "a broker can't be made to ask for producer ids now");
        }
        id
    }

    /// The brokers that have to prove that they work with this controller.
    fn brokers_to_prove(&self) -> Vec<(NodeId, BrokerEpoch, ListenerEndpoint)> {
        let left_out = (self.left_out)();
        let mut brokers = brokers_without_migration_flag(&self.log.image(), &self.relays.inter_broker_listener);
        brokers.retain(|(id, ..)| !left_out.contains(id));
        brokers
    }

    fn list_informed(&self) -> InformedBrokers {
        let deliveries = self.deliveries.snapshot();
        let is_informed = |id: &NodeId| deliveries.get(id).is_some_and(|delivery| delivery.answered_everything);
        let (informed, others): (Vec<_>, Vec<_>) =
            self.brokers_to_prove().into_iter().partition(|(id, ..)| is_informed(id));
        InformedBrokers { informed, uninformed_count: others.len() }
    }

    /// Prompts each of `brokers` that is due, so that it asks for an ISR change.
    async fn prompt(&self, brokers: &[(NodeId, BrokerEpoch, ListenerEndpoint)]) {
        let image = self.log.image();
        let left_out = (self.left_out)();
        let deliveries = self.deliveries.snapshot();
        let alive = || {
            let brokers = image.cluster().brokers();
            brokers.filter(|(id, broker)| !broker.fenced && !broker.in_controlled_shutdown && !left_out.contains(id))
        };
        let is_alone = alive().count() == 1;
        for (id, epoch, _) in brokers {
            self.discoveries.note(*id, *epoch, |evidence| evidence.requests.is_alone = is_alone);
        }

        let due = self.discoveries.due_for_prompt(brokers);
        if due.is_empty() || is_alone {
            return;
        }

        let keeps_up = |id| {
            deliveries.get(&id).is_some_and(|delivery| delivery.answered_everything && delivery.last_error.is_none())
        };
        let followers =
            alive().filter(|(id, broker)| !broker.is_migrating_zk_broker || keeps_up(*id)).map(|(id, _)| id).collect();
        let Ok(topic_id) = generate_id().map(TopicId) else { return };
        let decide = |image: &MetadataImage| {
            Ok(plan_isr_prompts(&ClusterFitness { image, in_zookeeper: None }, &due, &followers, topic_id))
        };
        // If the outcome is unknown, a second prompt may follow. It does not touch the ISR that the first has shrunk.
        match self.writer.without_hooks().write_within(WriteClass::Administrative, WRITE_WAIT_MAX, decide).await {
            Ok(prompted) => {
                for (id, epoch, _) in brokers.iter().filter(|(id, ..)| prompted.contains(id)) {
                    self.discoveries.note(*id, *epoch, |evidence| evidence.is_prompted = true);
                }
            }
            Err(error) => tracing::debug!(%error, "brokers were not prompted"),
        }
    }

    /// Deletes the empty topics that were created for prompts, once they are no longer needed.
    async fn delete_unneeded_topics(&self) {
        let awaited = self
            .brokers_to_prove()
            .into_iter()
            .filter(|(id, epoch, _)| !self.discoveries.read_requests(*id, *epoch).isr);
        delete_topics_of_prompts(self.log.as_ref(), self.writer, &awaited.map(|(id, ..)| id).collect()).await;
    }

    /// Asks a broker which controller it names to clients, and for its `min.insync.replicas`. Then uses up producer
    /// ids until the broker asks for more. Wasting them is harmless, because they have 64 bits.
    async fn query_and_drain_producer_ids(
        &self,
        id: NodeId,
        epoch: BrokerEpoch,
        endpoint: &ListenerEndpoint,
    ) -> Result<(), ChannelError> {
        let mut connection = BrokerConnection::open(endpoint, &self.relays.channel, self.controller_id).await?;
        let no_topics = MetadataRequest::default().with_topics(Some(Vec::new())).with_allow_auto_topic_creation(false);
        let answer = connection.ask(&no_topics, METADATA_VERSION).await?;
        let named = node(answer.controller_id);
        if named == id {
            // Its answer proves nothing, because a broker that still takes itself for the controller gives one too.
            connection.ask(&ListPartitionReassignmentsRequest::default().with_topics(Some(Vec::new())), 0).await?;
        }
        let note_named = |evidence: &mut RunEvidence| {
            evidence.requests.reported_controller = Some(named);
            evidence.requests.names_itself = named == id;
            evidence.asked_at = Some(Instant::now());
        };
        let known = self.discoveries.read_requests(id, epoch);
        if known.reported_controller.is_some() && known.producer_ids {
            self.discoveries.note(id, epoch, note_named);
            return Ok(());
        }

        let min_in_sync = connection.read_setting(id, MIN_INSYNC_REPLICAS).await?.and_then(|value| value.parse().ok());
        let protocol = connection.read_setting(id, PROTOCOL_VERSION).await?;
        // Before protocol 3.0 a broker takes producer ids from ZooKeeper, and never asks the controller for them.
        let takes_ids_from_zookeeper =
            protocol.as_deref().and_then(ProtocolVersion::parse).is_some_and(ProtocolVersion::is_before_3_0);
        self.discoveries.note(id, epoch, |evidence| {
            note_named(evidence);
            if takes_ids_from_zookeeper {
                evidence.requests.producer_ids = true;
            }
            evidence.min_in_sync = if takes_ids_from_zookeeper { None } else { min_in_sync };
        });

        let request = InitProducerIdRequest::default().with_transactional_id(None).with_transaction_timeout_ms(60_000);
        for _ in 0..PRODUCER_IDS_MAX / PRODUCER_IDS_AT_ONCE {
            if self.discoveries.read_requests(id, epoch).producer_ids {
                return Ok(());
            }
            let requests = vec![request.clone(); PRODUCER_IDS_AT_ONCE];
            let answers = connection.ask_pipelined(&requests, INIT_PRODUCER_ID_VERSION).await?;
            if let Some(refused) = answers.iter().find(|answer| answer.error_code != 0) {
                // It is waiting for more ids, or does not authorize us.
                return Err(ChannelError::transient(format!("error {}", refused.error_code)));
            }
        }
        Err(ChannelError::transient(format!("it has handed out {PRODUCER_IDS_MAX} and not asked for more")))
    }
}

/// Deletes the empty topics that were created for prompts, except those that one of the `awaited` brokers still needs.
pub(super) async fn delete_topics_of_prompts(
    log: &dyn MetadataLog,
    writer: &MetadataWriter,
    awaited: &BTreeSet<NodeId>,
) {
    let decide = |image: &MetadataImage| Ok(delete_proof_topics(image, awaited));
    if !delete_proof_topics(&log.image(), awaited).records.is_empty()
        && let Err(error) =
            writer.without_hooks().write_within(WriteClass::Administrative, WRITE_WAIT_MAX, decide).await
    {
        tracing::debug!(%error, "the topics of prompts were not deleted");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_is_asked_until_it_forwards_and_now_and_then_if_it_has_no_agent() {
        let own = NodeId(3000);
        let asked_at = Instant::now();
        let relayed = ObservedRequests { reported_controller: Some(own), producer_ids: true, ..Default::default() };
        let named = ObservedRequests { reported_controller: Some(NodeId(1)), names_itself: true, ..relayed };
        for (what, requests, later, is_due) in [
            ("just asked", relayed, Duration::ZERO, false),
            ("asked a while ago", relayed, AGENT_CHECK_INTERVAL, true),
            ("nothing forwarded", named, Duration::ZERO, true),
            ("it forwards", ObservedRequests { has_forwarded: true, ..named }, AGENT_CHECK_INTERVAL, false),
            ("no producer ids", ObservedRequests { producer_ids: false, ..relayed }, Duration::ZERO, true),
        ] {
            let epoch = BrokerEpoch(5);
            let evidence =
                RunEvidence { epoch, requests, min_in_sync: None, is_prompted: false, asked_at: Some(asked_at) };
            assert_eq!(evidence.is_due_for_query(own, asked_at + later), is_due, "{what}");
        }
    }

    #[test]
    fn a_run_of_a_broker_is_prompted_once_and_only_after_it_has_asked_for_producer_ids() {
        let evidence = DiscoveryLog::default();
        let id = NodeId(1);
        let epoch = BrokerEpoch(5);
        let due = |epoch| {
            evidence.due_for_prompt(&[(
                id,
                epoch,
                ListenerEndpoint { host: "h".into(), port: 1, security_protocol: 0 },
            )])
        };
        assert!(due(epoch).is_empty(), "it was not asked yet");
        evidence.note(id, epoch, |broker| {
            broker.requests.reported_controller = Some(NodeId(3000));
            broker.min_in_sync = Some(2);
        });
        assert!(due(epoch).is_empty(), "it may be unable to reach the controller");
        evidence.note_request(id, epoch, RequestKind::ProducerIds);
        assert_eq!(due(epoch), [(id, Some(2))].into());
        assert!(due(BrokerEpoch(9)).is_empty(), "another run has proved nothing");
        assert_eq!(evidence.read_requests(id, BrokerEpoch(9)), ObservedRequests::default());
        evidence.note(id, epoch, |broker| broker.is_prompted = true);
        assert!(due(epoch).is_empty(), "once is enough");
    }
}
