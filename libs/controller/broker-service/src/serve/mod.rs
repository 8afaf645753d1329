//! Answers requests: by reading the log, or by writing to it.

mod admin;
mod admission;
mod answer_observer;
mod banned_hosts;
mod controller_discovery;
mod features;
mod lifecycle;
mod login_service;
mod observer;
mod partitions;
mod permission;
mod relay_targets;
mod verified_brokers;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use broker_registry::{RegistrationRefusal, watched_czxid};
use decisions::ControllerResult;
use decisions::authorize::{AclAction, Operation};
use decisions::controller_listing::list_controller;
use decisions::failed_directories::offline_partitions;
use kafka_common::{ApiError, KafkaError};
use kafka_config::OldestRelease;
use kafka_protocol::messages::{DescribeQuorumResponse, EnvelopeRequest, EnvelopeResponse, UnregisterBrokerResponse};
use kafka_wire::client::ChannelSecurity;
use kafka_wire::convert::{node, text};
use kafka_wire::network::NetworkTransport;
use kafka_wire::server as wire;
use kafka_wire::server::{
    ClientLogin, ForwardedRequest, HostBan, ListenerLimits, ListenerPort, ListenerRefusal, ListenerSecurity, Request,
    RequestCaller, RequestHandler, Response, error_response,
};
use metadata_core::brokers::BrokerPresence;
use metadata_core::id::{BrokerEpoch, NodeId, TimestampMs};
use metadata_core::image::ListenerEndpoint;
use metadata_core::log::{MetadataLog, ObservedLog};
use metadata_core::record::ZkMigrationState;
use migration::MigrationHandle;
use migration::gate::WriteClass;

pub use self::admin::AdminOptions;
use self::admin::AdminService;
use self::admission::BrokerAdmission;
pub use self::answer_observer::AnswerObserver;
use self::banned_hosts::BannedHosts;
use self::controller_discovery::{DiscoveryLog, DiscoveryTrigger, RequestKind, delete_topics_of_prompts};
use self::features::api_versions;
use self::lifecycle::LifecycleService;
use self::login_service::LoginService;
use self::observer::ObserverService;
use self::partitions::PartitionService;
pub use self::partitions::{UncleanElections, live_zk_mode_brokers};
use self::relay_targets::RegisteredBrokers;
use self::verified_brokers::VerifiedBrokers;
use crate::channel::DeliveryMonitor;
use crate::proof::{BrokerEvidence, ObservedRequests, PartitionNames};
use crate::write::MetadataWriter;

/// The address at which brokers reach a controller.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AdvertisedListener {
    /// The listener's name: the first of `controller.listener.names`.
    pub listener: String,
    /// The host name or address.
    pub host: String,
    /// The TCP port.
    pub port: u16,
}

/// The addresses of all controllers, as in the brokers' `controller.quorum.voters`.
pub type AdvertisedVoters = BTreeMap<NodeId, AdvertisedListener>;

/// Returns a set of brokers that changes while the controller runs.
pub type CurrentBrokers = Arc<dyn Fn() -> BTreeSet<NodeId> + Send + Sync>;

/// The options for serving brokers.
#[derive(Clone)]
pub struct ServeOptions {
    /// This controller's id.
    pub node_id: NodeId,
    /// The cluster id.
    pub cluster_id: String,
    /// The addresses of all controllers.
    pub advertised: AdvertisedVoters,
    /// This controller's own flag, `zookeeper.metadata.migration.enable`.
    pub migration_enable: bool,
    /// A broker that has sent no heartbeat for this long is fenced: `broker.session.timeout.ms`.
    pub broker_session: Duration,
    /// Authorization and defaults for clients' requests.
    pub admin: AdminOptions,
    /// The network in which it listens.
    pub network: Arc<dyn NetworkTransport>,
    /// How the listener is secured.
    pub security: ListenerSecurity,
    /// The limits for connections.
    pub limits: ListenerLimits,
    /// The listeners at which it acts as one of the brokers, for brokers without migration settings and their clients.
    pub relay_endpoints: Option<RelayEndpoints>,
    /// What brokers in ZooKeeper mode have accepted, as shown by the migration's channel.
    pub deliveries: DeliveryMonitor,
    /// The brokers that the operator has left out of the takeover. They are served, but not made to prove that they work
    /// with this controller.
    pub left_out: CurrentBrokers,
    /// The brokers whose topic ids were never compared with the log's. While they have replicas, they are not registered
    /// in KRaft mode.
    pub uncompared: CurrentBrokers,
    /// The brokers whose listeners no longer answer as they did before the restart. Rebalancing gives them no
    /// partition.
    pub unreachable: CurrentBrokers,
    /// The oldest release among the brokers on ZooKeeper. It decides whether those in KRaft mode need the Java agent.
    pub oldest_release: OldestRelease,
    /// The observer that is notified of every response and refusal that a client gets.
    pub answer_observer: Arc<dyn AnswerObserver>,
}

/// How a controller acts as one of the brokers.
#[derive(Debug, Clone)]
pub struct RelayEndpoints {
    /// The brokers' `inter.broker.listener.name`, in upper case.
    pub inter_broker_listener: String,
    /// Listeners by the name of the brokers' listener, in upper case: the one between brokers, and those for clients at
    /// which the controller can also be reached.
    pub listeners: BTreeMap<String, RelayListener>,
    /// The credentials for connections to brokers.
    pub channel: ChannelSecurity,
}

/// A controller's listener that stands in for one of the brokers' listeners.
#[derive(Debug, Clone)]
pub struct RelayListener {
    /// The address that it advertises, with the security protocol of the brokers' listener.
    pub endpoint: ListenerEndpoint,
    /// The address at which it listens, `host:port`, if that differs from the advertised one.
    pub bound_address: Option<String>,
    /// Whether the brokers use a custom principal builder at that listener, so that we know a client only by its login.
    pub has_custom_principal_builder: bool,
    /// Its certificate, if the protocol uses TLS, and its keytab, if clients use Kerberos. Its users are ignored, because
    /// brokers check passwords.
    pub security: ListenerSecurity,
    /// Whether clients authenticate with mTLS. Then nothing can be relayed to a broker, which would have to see their
    /// certificates. The controller then answers only the requests that are meant for a controller. On any other
    /// request it closes the connection, so that the client turns to a broker.
    pub uses_mtls: bool,
}

impl RelayEndpoints {
    /// The addresses, by the name of the listener.
    pub fn endpoints(&self) -> BTreeMap<String, ListenerEndpoint> {
        self.listeners.iter().map(|(name, listener)| (name.clone(), listener.endpoint.clone())).collect()
    }
}

/// Kafka's id of this protocol (`SecurityProtocol`). Protocols with this id or a higher one use SASL.
const SASL_PLAINTEXT: i16 = 2;

/// How often the leader checks that it is listed among the brokers. A broker is unfenced one heartbeat after its
/// registration, and should list the controller by then.
const LISTING_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// Answers the requests of brokers.
pub struct BrokerService {
    log: Arc<dyn MetadataLog>,
    options: ServeOptions,
    admission: Arc<BrokerAdmission>,
    observers: ObserverService,
    lifecycle: LifecycleService,
    partitions: PartitionService,
    admin: AdminService,
    writer: MetadataWriter,
    discoveries: DiscoveryLog,
    banned_hosts: BannedHosts,
    migration: MigrationHandle,
}

impl BrokerService {
    /// Serves the brokers of a log that `migration` drives. It does nothing until requests arrive, or [`Self::run`] is
    /// called.
    pub fn new(
        log: Arc<dyn ObservedLog>,
        migration: MigrationHandle,
        writer: MetadataWriter,
        options: ServeOptions,
    ) -> Self {
        let watched = migration.watch_live_brokers();
        let in_zookeeper =
            Arc::new(move || watched.borrow().iter().flat_map(|brokers| brokers.keys().copied()).collect());
        let admission = Arc::new(BrokerAdmission::new(
            Arc::clone(&options.uncompared),
            in_zookeeper,
            options.oldest_release.clone(),
        ));
        let observers = ObserverService::new(Arc::clone(&log), Arc::clone(&admission), &options);
        let log: Arc<dyn MetadataLog> = log;
        Self {
            observers,
            lifecycle: LifecycleService::new(
                Arc::clone(&log),
                migration.clone(),
                writer.clone(),
                Arc::clone(&admission),
            ),
            partitions: PartitionService::new(
                Arc::clone(&log),
                migration.clone(),
                writer.clone(),
                options.admin.unclean_elections,
            ),
            admin: AdminService::new(
                Arc::clone(&log),
                migration.clone(),
                writer.clone(),
                options.deliveries.clone(),
                options.admin.clone(),
                options.oldest_release.clone(),
            ),
            migration,
            writer,
            discoveries: DiscoveryLog::default(),
            banned_hosts: BannedHosts::new(options.admin.brokers_address_limits.clone()),
            admission,
            log,
            options,
        }
    }

    /// Does the work that no request triggers: ends the sessions of silent brokers, moves leaders away from fenced
    /// ones, restores preferred leaders, and deletes expired delegation tokens. Runs until it is dropped, or the log
    /// has stopped.
    pub async fn run(&self) {
        let admin = &self.options.admin;
        let brokers =
            async { tokio::join!(self.lifecycle.watch(self.options.broker_session), self.partitions.watch()) };
        tokio::select! {
            _ = brokers => {}
            () = self.admin.sweep_expired_tokens() => {}
            () = self.partitions.balance_leaders(admin.leader_balance_every, admin.leader_imbalance_percent, &self.options.unreachable) => {}
            () = self.partitions.track_failed_directories(&self.options.deliveries) => {}
            () = self.trigger_discovery() => {}
            () = self.keep_listed() => {}
        }
    }

    /// Keeps this controller listed among the brokers in the log, as [`list_controller`] decides. Runs until it is
    /// dropped.
    async fn keep_listed(&self) {
        let relays = self.options.relay_endpoints.as_ref().map(RelayEndpoints::endpoints).unwrap_or_default();
        let own_id = self.options.node_id;
        let decide =
            |image: &_| list_controller(image, own_id, &relays, self.discoveries.read_client_route(image, own_id));
        loop {
            tokio::time::sleep(LISTING_CHECK_INTERVAL).await;
            if !decide(&self.log.image()).is_empty() {
                let writing = self.writer.write_unprompted(WriteClass::BrokerLifecycle, |image| {
                    Ok(ControllerResult { records: decide(image), answer: () })
                });
                // On a follower this fails, which is fine. The leader tries again at the next check.
                _ = writing.await;
            }
        }
    }

    async fn trigger_discovery(&self) {
        let Some(relays) = &self.options.relay_endpoints else { return std::future::pending().await };
        let Self { log, writer, discoveries, .. } = self;
        let ServeOptions { node_id, deliveries, left_out, .. } = &self.options;
        DiscoveryTrigger { controller_id: *node_id, log, writer, relays, deliveries, discoveries, left_out }
            .watch()
            .await;
    }

    /// How long a broker may send no heartbeat before it is fenced.
    pub fn broker_session(&self) -> Duration {
        self.options.broker_session
    }

    /// Deletes the topics that were created for the proof, before the brokers get their own controller back. If that
    /// fails they stay, empty, until the next takeover.
    pub async fn abandon_proof(&self) {
        delete_topics_of_prompts(self.log.as_ref(), &self.writer, &BTreeSet::new()).await;
    }

    /// The brokers that this controller has kept out of KRaft mode in the last minutes, because they would set replicas
    /// aside, or lack the agent.
    pub fn refused_registrations(&self) -> BTreeMap<NodeId, RegistrationRefusal> {
        self.admission.refusals()
    }

    /// Removes a broker's registration, as Kafka's request UnregisterBroker does.
    ///
    /// # Errors
    /// This controller does not lead, there is no such broker, or a policy refuses. After a timeout it may have been
    /// removed all the same.
    pub async fn unregister_broker(&self, id: NodeId) -> Result<(), ApiError> {
        self.lifecycle.unregister(None, id).await?
    }

    /// What each live broker in ZooKeeper mode has proved to this controller. Only the leader collects such evidence.
    /// `None` before everything is copied, and while it is unknown which brokers are alive.
    pub fn evidence(&self) -> Option<BTreeMap<NodeId, BrokerEvidence>> {
        let image = self.log.image();
        if image.zk_migration_state() != ZkMigrationState::Migration {
            return None;
        }
        let alive = self.migration.watch_live_brokers().borrow().clone()?;
        let mut deliveries = self.options.deliveries.snapshot();
        let left_out = (self.options.left_out)();

        let mut evidence_for = |id: NodeId, presence: &BrokerPresence| {
            let broker = image.cluster().broker(id).filter(|broker| broker.is_migrating_zk_broker && !broker.fenced);
            let Some(broker) = broker else { return BrokerEvidence::default() };
            let is_from_znode = watched_czxid(broker.incarnation_id).is_some();
            let observed_requests = if is_from_znode {
                let requests = self.discoveries.read_requests(id, broker.epoch);
                Some(ObservedRequests { is_left_out: left_out.contains(&id), ..requests })
            } else {
                None
            };

            let delivery = deliveries.remove(&id);
            let answered = delivery.as_ref().map(|delivery| delivery.offline.clone()).unwrap_or_default();
            let offline = offline_partitions(&image, id, &answered);
            let has_failed = presence.log_dir_failures > 0 || !offline.is_empty();
            let failed_directory = has_failed.then(|| PartitionNames::of(&image, &offline));
            BrokerEvidence { delivery, observed_requests, failed_directory }
        };
        Some(alive.iter().map(|(id, presence)| (*id, evidence_for(*id, presence))).collect())
    }

    /// Answers a request that was not forwarded.
    ///
    /// # Errors
    /// The request has failed as a whole.
    async fn answer_direct(
        &self,
        caller: &RequestCaller,
        request: &Request,
        version: i16,
    ) -> Result<Response, KafkaError> {
        if let Some(operation) = permission::required_cluster_operation(request)
            && !self.admin.authorize_request(caller, request.name(), AclAction::on_cluster(operation))
        {
            return Err(self.report_unauthorized(caller, request, version));
        }

        let Self { observers, lifecycle, partitions, admin, .. } = self;
        let response = match request {
            Request::ApiVersions(_) => {
                Response::ApiVersions(api_versions(&self.log.image(), self.options.migration_enable, version))
            }
            Request::Fetch(request) => Response::Fetch(observers.fetch(request, version).await),
            Request::FetchSnapshot(request) => Response::FetchSnapshot(observers.fetch_snapshot(request).await),
            Request::DescribeQuorum(request) => {
                Response::DescribeQuorum(observers.describe_quorum(request, version).await)
            }
            Request::DescribeCluster(request) => {
                let mut answer = observers.describe_cluster(request, version).await;
                if request.include_cluster_authorized_operations && answer.error_code == 0 {
                    answer.cluster_authorized_operations = admin.operations_on_cluster(caller);
                }
                Response::DescribeCluster(answer)
            }
            Request::DescribeConfigs(request) => {
                Response::DescribeConfigs(admin.describe_configs(caller, request, version, self.options.node_id))
            }
            Request::DescribeAcls(request) => Response::DescribeAcls(admin.describe_acls(request)?),
            Request::BrokerRegistration(request) => Response::BrokerRegistration(lifecycle.register(request).await),
            Request::BrokerHeartbeat(request) => Response::BrokerHeartbeat(lifecycle.handle_heartbeat(request).await),
            Request::ControlledShutdown(request) => Response::ControlledShutdown(lifecycle.shut_down(request).await?),
            Request::UnregisterBroker(request) => {
                let mut answer = UnregisterBrokerResponse::default();
                if let Err(refusal) = lifecycle.unregister(Some(caller), NodeId(request.broker_id.0)).await? {
                    answer.error_code = refusal.error.code();
                    answer.error_message = Some(text(&refusal.message));
                }
                Response::UnregisterBroker(answer)
            }
            Request::AlterPartition(request) => {
                let answer = partitions.alter(request, version).await;
                // Only an accepted change counts as evidence, because if a broker is always refused, its ISRs never
                // grow.
                let mut changes = answer.topics.iter().flat_map(|topic| &topic.partitions);
                if answer.error_code == 0 && changes.any(|change| change.error_code == 0) {
                    self.discoveries.note_request(
                        node(request.broker_id),
                        BrokerEpoch(request.broker_epoch),
                        RequestKind::Isr,
                    );
                }
                Response::AlterPartition(answer)
            }
            Request::AssignReplicasToDirs(request) => {
                Response::AssignReplicasToDirs(partitions.assign_directories(request).await)
            }
            Request::AllocateProducerIds(request) => {
                let answer = partitions.allocate_producer_ids(request).await;
                if answer.error_code == 0 {
                    self.discoveries.note_request(
                        node(request.broker_id),
                        BrokerEpoch(request.broker_epoch),
                        RequestKind::ProducerIds,
                    );
                }
                Response::AllocateProducerIds(answer)
            }
            Request::CreateTopics(request) => {
                Response::CreateTopics(admin.create_topics(caller, request, version).await?)
            }
            Request::DeleteTopics(request) => {
                Response::DeleteTopics(admin.delete_topics(caller, request, version).await?)
            }
            Request::CreatePartitions(request) => {
                Response::CreatePartitions(admin.create_partitions(caller, request, version).await?)
            }
            Request::AlterConfigs(request) => Response::AlterConfigs(admin.alter_configs(caller, request).await?),
            Request::IncrementalAlterConfigs(request) => {
                Response::IncrementalAlterConfigs(admin.incremental_alter_configs(caller, request).await?)
            }
            Request::AlterPartitionReassignments(request) => {
                Response::AlterPartitionReassignments(admin.reassign(caller, request).await?)
            }
            Request::ListPartitionReassignments(request) => {
                Response::ListPartitionReassignments(admin.list_reassignments(request).await?)
            }
            Request::ElectLeaders(request) => Response::ElectLeaders(admin.elect_leaders(caller, request).await?),
            Request::AlterClientQuotas(request) => {
                Response::AlterClientQuotas(admin.alter_quotas(caller, request).await?)
            }
            Request::AlterUserScramCredentials(request) => {
                Response::AlterUserScramCredentials(admin.alter_scram(caller, request).await?)
            }
            Request::CreateAcls(request) => Response::CreateAcls(admin.create_acls(caller, request).await?),
            Request::DeleteAcls(request) => Response::DeleteAcls(admin.delete_acls(caller, request).await?),
            Request::CreateDelegationToken(request) => {
                Response::CreateDelegationToken(admin.create_token(caller, request, version).await?)
            }
            Request::RenewDelegationToken(request) => {
                Response::RenewDelegationToken(admin.renew_token(caller, request).await?)
            }
            Request::ExpireDelegationToken(request) => {
                Response::ExpireDelegationToken(admin.expire_token(caller, request).await?)
            }
            Request::UpdateFeatures(request) => {
                Response::UpdateFeatures(admin.update_features(caller, request, version).await?)
            }
            // Authentication is either complete or not needed, so these are not expected here.
            Request::SaslHandshake(_) | Request::SaslAuthenticate(_) => return Err(KafkaError::IllegalSaslState),
            // An envelope can't contain another one.
            Request::Envelope(_) => return Err(KafkaError::InvalidRequest),
        };
        Ok(response)
    }

    /// The error for a caller that lacks a permission on the cluster. If the request names a broker, the caller is also
    /// noted for the report about that broker.
    fn report_unauthorized(&self, caller: &RequestCaller, request: &Request, version: i16) -> KafkaError {
        let (id, reads_log) = match request {
            Request::BrokerRegistration(request) => (node(request.broker_id), false),
            Request::Fetch(request) => (observer::replica_of(request, version), true),
            Request::FetchSnapshot(request) => (node(request.replica_id), true),
            _ => return KafkaError::ClusterAuthorizationFailed,
        };
        // Otherwise the migration would wait for a broker with the wrong user without a visible reason.
        self.migration.note_unauthorized(id, caller.principal.to_string());
        // On CLUSTER_AUTHORIZATION_FAILED, Kafka's Raft client ends its process, and with it the broker. On
        // BROKER_NOT_AVAILABLE it waits and retries (`KafkaRaftClient.handleTopLevelError`).
        if reads_log { KafkaError::BrokerNotAvailable } else { KafkaError::ClusterAuthorizationFailed }
    }

    /// Answers a forwarded request. If this controller does not lead, the broker learns it from the envelope, and asks
    /// the next one.
    async fn answer_forwarded(&self, caller: &RequestCaller, envelope: EnvelopeRequest) -> EnvelopeResponse {
        let refused =
            |error: KafkaError| EnvelopeResponse::default().with_error_code(error.code()).with_response_data(None);
        if !self.admin.authorize(caller, AclAction::on_cluster(Operation::ClusterAction)) {
            self.note_refusal(ListenerRefusal::of_envelope(KafkaError::ClusterAuthorizationFailed, caller));
            return refused(KafkaError::ClusterAuthorizationFailed);
        }

        let forwarded = match ForwardedRequest::open(envelope.clone()) {
            Ok(forwarded) => forwarded,
            Err(error) => {
                let unserved = match error {
                    KafkaError::UnsupportedVersion => ForwardedRequest::describe_unserved(&envelope),
                    _ => None,
                };
                self.note_refusal(unserved.unwrap_or_else(|| ListenerRefusal::of_envelope(error, caller)));
                return refused(error);
            }
        };

        let ForwardedRequest { request, caller: client, .. } = &forwarded;
        tracing::debug!(principal = %client.principal, request = request.name(), "forwarded");
        let answer = match self.answer_direct(client, request, forwarded.version()).await {
            // The client must not get this error: the broker finds the leader, and retries
            // (`RequestChannel.buildResponseSend`).
            Ok(Response::DescribeQuorum(answer)) if is_not_leader_response(&answer) => {
                return refused(KafkaError::NotController);
            }
            Ok(answer) => answer,
            Err(KafkaError::NotController) => return refused(KafkaError::NotController),
            Err(error) => error_response(request, error, forwarded.version()),
        };
        self.note_answer(client, request, forwarded.version(), &answer);
        self.note_forwarding_broker(caller);
        forwarded.wrap_response(&answer)
    }

    /// The forwarding agent has its broker's id as its client id.
    fn note_forwarding_broker(&self, caller: &RequestCaller) {
        if let Ok(id) = caller.client_id.parse().map(NodeId)
            && let Some(broker) = self.log.image().cluster().broker(id)
            && broker.is_migrating_zk_broker
        {
            self.discoveries.note_request(id, broker.epoch, RequestKind::Forwarded);
        }
    }

    /// Shows an answer to the observer, if it is for a client.
    fn note_answer(&self, caller: &RequestCaller, request: &Request, version: i16, answer: &Response) {
        if request.is_sent_by_clients() && !self.is_part_of_cluster(caller) {
            self.options.answer_observer.note_answer(caller, request, version, answer);
        }
    }

    /// Whether the caller is a broker, a controller or our own program acting for itself, for example a broker that
    /// creates `__consumer_offsets`. Such a caller has its node id as its client id.
    fn is_part_of_cluster(&self, caller: &RequestCaller) -> bool {
        let Ok(id) = caller.client_id.parse().map(NodeId) else { return false };
        let is_node = id == NodeId::NONE
            || self.options.advertised.contains_key(&id)
            || self.log.image().cluster().broker(id).is_some();
        is_node && self.has_cluster_action(caller)
    }
}

/// Whether the response says that this controller is not the quorum's leader.
fn is_not_leader_response(answer: &DescribeQuorumResponse) -> bool {
    let mut partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.any(|partition| partition.error_code == KafkaError::NotLeaderOrFollower.code())
}

/// A [`BrokerService`] behind a listener. Dropping it closes the listener and every connection.
pub struct BrokerServer {
    /// The address at which it listens.
    pub address: SocketAddr,
    /// The service that answers.
    pub service: Arc<BrokerService>,
    _ports: Vec<ListenerPort>,
}

impl BrokerServer {
    /// Listens at `listen` (`host:port`) and serves brokers. Must be called within a tokio runtime.
    ///
    /// The second value is [`BrokerService::run`]: spawn it, and stop the controller if it panics. Without it, silent
    /// brokers keep their partitions.
    ///
    /// # Errors
    /// The controller can't listen at an address, which the error names.
    pub async fn start(
        log: Arc<dyn ObservedLog>,
        migration: MigrationHandle,
        writer: MetadataWriter,
        listen: &str,
        options: ServeOptions,
    ) -> Result<(Self, impl Future<Output = ()> + Send + 'static), BindError> {
        let security = options.security.clone();
        let limits = options.limits;
        let relays = options.relay_endpoints.clone();
        let network = Arc::clone(&options.network);
        let service = Arc::new(BrokerService::new(log, migration, writer, options));
        let clone_service = || Arc::<BrokerService>::clone(&service);
        let port = wire::listen(&*network, listen, clone_service(), limits, security).await;
        let port = port.map_err(|reason| BindError { address: listen.to_owned(), broker_listener: None, reason })?;
        let address = port.address;
        let mut ports = vec![port];

        let verified = relays
            .as_ref()
            .map(|relays| Arc::new(VerifiedBrokers::new(relays.inter_broker_listener.clone(), relays.channel.clone())));
        for (name, listener) in relays.iter().flat_map(|relays| &relays.listeners) {
            let RelayListener { endpoint, bound_address, has_custom_principal_builder, security, uses_mtls } = listener;
            let bind_address = bound_address.clone().unwrap_or_else(|| format!("{}:{}", endpoint.host, endpoint.port));
            let channel = relays.as_ref().map(|relays| relays.channel.clone()).unwrap_or_default();
            let log = Arc::clone(&service.log);
            let login = if *uses_mtls {
                ClientLogin::Certificate
            } else if endpoint.security_protocol >= SASL_PLAINTEXT {
                ClientLogin::Sasl
            } else {
                ClientLogin::None
            };
            let verified = if matches!(login, ClientLogin::Sasl) { verified.clone() } else { None };
            let targets =
                Arc::new(RegisteredBrokers::new(log, name.clone(), listener, channel, verified, &service.options));

            let handler: Arc<dyn RequestHandler> =
                if *has_custom_principal_builder { Arc::new(LoginService(clone_service())) } else { clone_service() };
            let port =
                wire::listen_as_relay(&*network, &bind_address, handler, limits, security.clone(), login, targets)
                    .await;
            ports.push(port.map_err(|reason| BindError {
                address: bind_address,
                broker_listener: Some(name.clone()),
                reason,
            })?);
        }

        let running = Arc::clone(&service);
        Ok((Self { address, service, _ports: ports }, async move { running.run().await }))
    }
}

/// An address at which the controller can't listen.
#[derive(Debug, thiserror::Error)]
#[error("{address}: {reason}")]
pub struct BindError {
    /// The address, `host:port`.
    pub address: String,
    /// The brokers' listener that it stands in for; `None` for the controllers' own.
    pub broker_listener: Option<String>,
    /// The operating system's error.
    pub reason: std::io::Error,
}

#[async_trait]
impl RequestHandler for BrokerService {
    async fn answer(&self, caller: &RequestCaller, request: Request, version: i16) -> Response {
        tracing::trace!(address = %caller.address, request = request.name(), version, "asked");
        match request {
            Request::Envelope(envelope) => Response::Envelope(self.answer_forwarded(caller, envelope).await),
            request => {
                let answer = self.answer_direct(caller, &request, version).await;
                let answer = answer.unwrap_or_else(|error| error_response(&request, error, version));
                self.note_answer(caller, &request, version, &answer);
                answer
            }
        }
    }

    fn has_cluster_action(&self, caller: &RequestCaller) -> bool {
        self.admin.allows(caller, &AclAction::on_cluster(Operation::ClusterAction))
    }

    async fn find_ban(&self, address: IpAddr, is_relay: bool) -> Option<HostBan> {
        self.banned_hosts.find_ban(&self.log.image(), address, is_relay).await
    }

    fn note_refusal(&self, refusal: ListenerRefusal) {
        self.options.answer_observer.note_refusal(refusal);
    }
}

fn now() -> TimestampMs {
    SystemTime::now().into()
}
