//! Connects the parts of a controller, in the order in which they depend on each other: the checks before a start, the store, the
//! migration, the writer, the service for brokers, and the tasks beside them.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use broker_registry::{BrokerServiceKind, OperatorsSettings};
use broker_service::channel::{DeliveryMonitor, TcpBrokerChannel};
use broker_service::serve::{AdminOptions, BrokerServer, RelayEndpoints, ServeOptions};
use broker_service::write::{MetadataWriter, WriteLocks};
use data_directory::data_dir::DataDir;
use data_directory::hand_over::{HandOverRecord, reopen_log};
use diagnostics::Failure;
use kafka_config::OldestRelease;
use kafka_config::controller_config::keys;

use metadata_core::brokers::BrokerIds;
use metadata_core::metadata_version::MetadataVersionRange;
use migration::gate::{DivergenceBudget, Gate};
use migration::propagate::BrokerChannel;
use migration::{MigrationBuilder, MigrationHandle, MigrationOptions};
use restart_control::roll::{LeadershipKeeper, LedgerKeeper, RestartTracker};
use restart_control::verdict::ClientObserver;
use store_kraft::{QuorumLog, SupervisedTask};
use store_zk::{ControllerZnodeRegistration, ZkStore};
use tokio::sync::watch;

use super::end::{LifeStage, MigrationTask};
use super::{Controller, RollObservers, choose_bind_code};
use crate::changes::ChangeRules;
use crate::cluster_check::ClusterReader;
use crate::end_conditions::EndConditions;
use crate::monitoring::ScraperTracker;
use crate::options::{BrokerServiceOptions, ControllerOptions};
use crate::replica_counter::ReplicaCounter;
use crate::report::chronicle::StateChronicle;
use crate::report::client_requests::ClientRequestCounter;
use crate::report::measured_store::MeasuredStore;
use crate::report::tool_requests::ToolRequests;
use crate::rollback::{RollbackContext, follow_seal};
use crate::settings::SettingsCheck;
use crate::startup::access_lists::AccessListCheck;
use crate::startup::automatic_takeover::AutomaticTakeover;
use crate::startup::claim::CheckedStore;
use crate::startup::secret::{DeferredSecretCheck, SecretCheck, check_secret};
use crate::startup::start::{gather_start_facts, refuse_start};
use crate::takeover::TakeoverContext;
use crate::takeover_order::StoredOrder;
use crate::without_zookeeper::NoZooKeeper;
use crate::zookeeper_store::{is_migration_enabled, secret_of, store_options};

/// Starts a controller on a log that is open. If it fails or is dropped, its tasks are aborted, and the log stays open.
pub(super) async fn start_controller(
    log: Arc<dyn QuorumLog>,
    mut options: ControllerOptions,
    data_dir: DataDir,
) -> Result<Controller, Failure> {
    if let Some(interceptor) = &options.interceptor {
        options.connector = interceptor.connector(options.connector);
    }
    let settings_check = options.brokers.as_ref().map(|brokers| Arc::new(SettingsCheck::new(brokers)));
    let secret_check = check_start(log.as_ref(), &options, settings_check.as_deref()).await?;
    // A log that already has a metadata version keeps it.
    options.metadata_version = log.image().features().metadata_version().unwrap_or(options.metadata_version);

    let ledger = Arc::new(LedgerKeeper::new(Arc::clone(&log)));
    let observers = options.brokers.as_ref().map(|BrokerServiceOptions { channel, inter_broker_listener, .. }| {
        let shared_log = || Arc::<dyn QuorumLog>::clone(&log);
        let leadership = Arc::new(LeadershipKeeper::new(shared_log(), Arc::clone(&ledger)));
        let restarts =
            RestartTracker::new(channel.clone(), inter_broker_listener.clone(), log.raft_dir(), Arc::clone(&ledger));
        let clients =
            ClientObserver::new(shared_log(), Arc::clone(&leadership), channel.clone(), inter_broker_listener.clone());
        RollObservers { restarts: Arc::new(restarts), leadership, clients: Arc::new(clients) }
    });
    ControllerBuilder { log, options, data_dir, settings_check, observers, ledger }.build(secret_check).await
}

async fn check_start(
    log: &dyn QuorumLog,
    options: &ControllerOptions,
    settings_check: Option<&SettingsCheck>,
) -> Result<SecretCheck, Failure> {
    let ControllerOptions { connector, settings, brokers, .. } = options;
    let image = log.image();
    let secret_check = check_secret(&image, secret_of(settings).as_ref(), connector.as_ref()).await?;
    if let Some(brokers) = brokers
        && let Some(settings_check) = settings_check
    {
        let mut facts = gather_start_facts(&image, connector, settings, &brokers.facts).await?;
        settings_check.add_answers_at_start(&mut facts, &image).await;
        refuse_start(&facts, &image, settings)?;
    }
    Ok(secret_check)
}

/// The inputs from which the parts of a [`Controller`] are built.
struct ControllerBuilder {
    log: Arc<dyn QuorumLog>,
    options: ControllerOptions,
    data_dir: DataDir,
    /// These two exist if the controller serves brokers.
    settings_check: Option<Arc<SettingsCheck>>,
    observers: Option<RollObservers>,
    ledger: Arc<LedgerKeeper>,
}

impl ControllerBuilder {
    async fn build(self, secret_check: SecretCheck) -> Result<Controller, Failure> {
        let store = Arc::new(self.build_store());
        let client_requests = Arc::new(self.load_request_counter());
        let measured = Arc::new(MeasuredStore::new(Arc::clone(&store), Arc::clone(&client_requests)));
        let brokers = if let Some(settings_check) = &self.settings_check
            && let Some(observers) = &self.observers
        {
            Some((Arc::clone(settings_check), Arc::clone(&observers.restarts)))
        } else {
            None
        };
        let end_conditions = Arc::new(EndConditions::new(
            Arc::clone(&self.log),
            Arc::clone(&store),
            Arc::clone(&self.ledger),
            brokers,
            &self.options,
        ));

        let (builder, deliveries) = self.assemble_migration(&store, &measured, &end_conditions, secret_check);
        let built = builder.build_with(|ports| match &self.options.interceptor {
            Some(interceptor) => interceptor.ports(ports),
            None => ports,
        });
        let (migration, handle) =
            built.map_err(|error| Failure::failed("the migration can't be started").because_of(error))?;
        let chronicle = StateChronicle::start(handle.watch());
        let tool_requests = ToolRequests::watch(self.build_store(), &self.log, handle.watch());
        let migration = MigrationTask::spawn(migration);

        let gate = Gate::over(&self.log.image(), DivergenceBudget::default());
        let write_locks = WriteLocks::default();
        let rollback_context = self.rollback_context(&store, &handle, &write_locks);
        let mut tasks = self.spawn_log_tasks(&rollback_context, &gate)?;
        let writer = self.build_writer(&gate, &write_locks, &handle);
        tasks.extend(self.spawn_broker_tasks(&writer));

        let serving = match &self.options.brokers {
            Some(brokers) => Some(self.serve(brokers, &handle, &writer, deliveries, &client_requests).await?),
            None => None,
        };
        tasks.push(self.log.attend("saving the counts of refusals", Arc::clone(&client_requests).keep_saved()));
        tasks.push(self.log.attend(
            "finishing a rollback",
            rollback_context.clone().finish_interrupted_rollbacks(StoredOrder::is_on_trial),
        ));

        let mut takeover = None;
        if self.takes_over()
            && let Some((serving, _)) = &serving
        {
            let context = TakeoverContext {
                own_id: self.data_dir.node_id,
                log: Arc::clone(&self.log),
                handle: handle.clone(),
                service: Arc::clone(&serving.service),
                rollback_context: rollback_context.clone(),
                outcome: Arc::new(watch::Sender::new(None)),
            };
            takeover = Some(Arc::clone(&context.outcome));
            tasks.push(self.log.attend("seeing a takeover through", context.run()));
        }

        Ok(Controller {
            rules: ChangeRules { admin: self.admin_settings(), serves: self.options.brokers.is_some() },
            relay_listeners: self
                .relay_endpoints()
                .iter()
                .flat_map(|relays| relays.listeners.keys().cloned())
                .collect(),
            gates: self.options.gates.clone(),
            reader: ClusterReader::of_options(&self.options, self.data_dir.node_id),
            mirrors: Default::default(),
            takeover,
            rollback_context,
            serving: parking_lot::Mutex::new(serving),
            log: self.log,
            store,
            measured,
            handle,
            chronicle,
            tool_requests,
            client_requests,
            migration,
            stage: watch::Sender::new(LifeStage::Running),
            gate,
            write_locks,
            writer,
            data_dir: self.data_dir,
            connector: self.options.connector,
            #[cfg(feature = "test-requests")]
            interceptor: self.options.interceptor,
            observers: self.observers,
            end_conditions,
            settings_check: self.settings_check,
            ledger: self.ledger,
            has_passed_audition: false.into(),
            scrapers: ScraperTracker::default(),
            successor: self.options.successor,
            settings: self.options.settings,
            _supervised_tasks: tasks,
        })
    }

    fn load_request_counter(&self) -> ClientRequestCounter {
        let controller_ids = self.options.brokers.iter().flat_map(|brokers| brokers.advertised.keys().copied());
        let log = Arc::clone(&self.log);
        let is_any_migrated = move || {
            let image = log.image();
            image.cluster().brokers().any(|(_, broker)| !broker.is_migrating_zk_broker)
        };
        ClientRequestCounter::load(&self.log.raft_dir(), self.options.serving.admin.topics.target)
            .with_hooks(&self.options.hooks)
            .with_cluster(controller_ids.collect(), is_any_migrated)
    }

    fn relay_endpoints(&self) -> Option<&RelayEndpoints> {
        self.options.brokers.as_ref()?.relay_endpoints.as_ref()
    }

    /// Whether brokers without migration settings are taken over.
    fn takes_over(&self) -> bool {
        self.relay_endpoints().is_some()
    }

    fn oldest_release(&self) -> OldestRelease {
        let log = Arc::clone(&self.log);
        if self.takes_over() {
            OldestRelease::new(move || StoredOrder::oldest_release(&*log))
        } else {
            OldestRelease::default()
        }
    }

    fn build_store(&self) -> ZkStore {
        let ControllerOptions { connector, settings, metadata_version, deletions_share_max, .. } = &self.options;
        let mut options =
            store_options(settings, Arc::<dyn QuorumLog>::clone(&self.log), *metadata_version, *deletions_share_max);
        // Brokers without migration settings write to ZooKeeper without asking a controller.
        options.brokers_write = self.takes_over();
        // A controller that serves brokers also copies topics that are marked for deletion. Otherwise a broker that is
        // down would keep its replicas of them: see `takeover::deletions`.
        if self.options.brokers.is_some() {
            options.delete_topics = false;
        }
        options.registration = ControllerZnodeRegistration {
            relays: self.relay_endpoints().map(RelayEndpoints::endpoints).unwrap_or_default(),
            oldest_release: self.oldest_release(),
        };
        options.watermark = self.log.zookeeper_watermark();
        options.accepts_loss = self.options.accepts_loss;
        ZkStore::new(Arc::clone(connector), options)
    }

    /// The migration's parts, and what its channel has delivered to the brokers.
    fn assemble_migration(
        &self,
        store: &Arc<ZkStore>,
        measured: &Arc<MeasuredStore>,
        end_conditions: &Arc<EndConditions>,
        secret_check: SecretCheck,
    ) -> (MigrationBuilder, DeliveryMonitor) {
        let ControllerOptions { connector, settings, brokers, .. } = &self.options;
        let log = || Arc::<dyn QuorumLog>::clone(&self.log);
        let channel = self.broker_channel(store);
        let deliveries = channel.as_ref().map(TcpBrokerChannel::deliveries).unwrap_or_default();

        let secret = match secret_check {
            SecretCheck::Passed => None,
            SecretCheck::Deferred => Some(DeferredSecretCheck {
                log: log(),
                secret: secret_of(settings),
                connector: Arc::clone(connector),
                has_passed: AtomicBool::new(false),
            }),
        };
        let lists = if brokers.is_some() {
            Some(AccessListCheck::new(log(), Arc::clone(connector), settings.clone()))
        } else {
            None
        };
        let automatic =
            if self.takes_over() { None } else { Some(AutomaticTakeover::new(&self.options, &self.data_dir)) };
        let checked = Arc::new(CheckedStore { inner: Arc::<MeasuredStore>::clone(measured), secret, lists, automatic });

        let broker_ids: Box<dyn BrokerIds> =
            if settings.names_zookeeper() { Box::new(store.broker_ids()) } else { Box::new(NoZooKeeper) };

        let builder = MigrationBuilder::new(self.migration_options(), log(), checked, Arc::<ZkStore>::clone(store))
            .voters(self.log.controllers())
            .brokers(broker_ids, Arc::new(ReplicaCounter(Arc::clone(store))))
            .channel(channel.map(|channel| Arc::new(channel) as Arc<dyn BrokerChannel>))
            .finalization_check(Some(Arc::<EndConditions>::clone(end_conditions)));
        (builder, deliveries)
    }

    /// The channel for requests to brokers in ZooKeeper mode; `None` if this controller serves no brokers.
    fn broker_channel(&self, store: &Arc<ZkStore>) -> Option<TcpBrokerChannel> {
        let brokers = self.options.brokers.as_ref()?;
        let rules = self.settings_check.clone()?;
        let channel = TcpBrokerChannel::new(brokers.channel.clone())
            .with_settings_rules(rules)
            .with_oldest_release(self.oldest_release())
            .with_metadata_version(self.options.metadata_version)
            .with_topics_of(Arc::<ZkStore>::clone(store));
        Some(channel)
    }

    fn migration_options(&self) -> MigrationOptions {
        let options = &self.options;
        let cluster_id = &self.data_dir.cluster_id;
        // In a takeover the operator need not state `inter.broker.protocol.version`, because the brokers are asked
        // directly.
        let protocol = if self.takes_over() { Some(options.metadata_version) } else { options.inter_broker_protocol };

        let mut migration = MigrationOptions::new(cluster_id);
        migration.migration_enable = is_migration_enabled(&options.settings);
        migration.metadata_version = options.metadata_version;
        migration.service = match &options.brokers {
            Some(_) => BrokerServiceKind::Served,
            None if options.unserved_brokers => BrokerServiceKind::UnservedAccepted,
            None => BrokerServiceKind::None,
        };

        migration.registers_brokers = options.registers_brokers;
        migration.overrule_zk_governed = options.overrule_zk_governed;
        migration.zookeeper_fingerprint = options.zookeeper_fingerprint();
        migration.inter_broker_listener = options.brokers.as_ref().map(|brokers| brokers.inter_broker_listener.clone());
        migration.relay_endpoints = self.relay_endpoints().map(RelayEndpoints::endpoints).unwrap_or_default();

        migration.operator = OperatorsSettings {
            // The id in /cluster/id, which every broker compares with its own.
            cluster_id: Some(cluster_id.clone()),
            inter_broker_protocol: protocol.map(MetadataVersionRange::only),
            ..OperatorsSettings::default()
        };
        migration
    }

    fn rollback_context(&self, store: &Arc<ZkStore>, handle: &MigrationHandle, turns: &WriteLocks) -> RollbackContext {
        RollbackContext {
            log: Arc::clone(&self.log),
            store: Arc::clone(store),
            handle: handle.clone(),
            turns: turns.clone(),
            data_dir: self.data_dir.clone(),
            connector: Arc::clone(&self.options.connector),
            interceptor: self.options.interceptor.clone(),
            outcome: watch::Sender::new(None),
        }
    }

    /// Starts the tasks that follow the log: one reacts to its seal, one feeds the gate, and one reopens the log if a
    /// hand-over was undone.
    fn spawn_log_tasks(&self, rollback_context: &RollbackContext, gate: &Gate) -> Result<Vec<SupervisedTask>, Failure> {
        let log = &self.log;
        let path = &self.data_dir.path;
        let RollbackContext { outcome, turns, handle, .. } = rollback_context;
        let is_taken_back = HandOverRecord::read(path)?.is_some_and(|record| record.taken_back);
        let following_seal =
            follow_seal(Arc::clone(log), path.clone(), outcome.clone(), Arc::clone(&turns.closed), is_taken_back);
        let mut tasks = vec![log.attend("following the log's seal", following_seal)];
        if is_taken_back {
            tasks.push(log.attend("opening the log again", reopen_log(Arc::clone(log), path.clone())));
        }

        let status = handle.watch();
        let followed = Arc::<dyn QuorumLog>::clone(log);
        let gate = gate.clone();
        // This task ends when the migration or the log stops.
        tasks.push(log.attend("feeding the gate", async move {
            let ended = gate.follow(status, followed).await;
            tracing::debug!(%ended, "nothing feeds the gate any more");
        }));
        Ok(tasks)
    }

    /// Starts the tasks that keep asking the brokers, if any are served.
    fn spawn_broker_tasks(&self, writer: &MetadataWriter) -> Vec<SupervisedTask> {
        let log = || Arc::<dyn QuorumLog>::clone(&self.log);
        let mut tasks = Vec::new();
        if let Some(RollObservers { restarts, leadership, clients }) = &self.observers {
            tasks.push(self.log.attend("observing the brokers", Arc::clone(restarts).observe(log())));
            let returning = Arc::clone(leadership).run(Arc::clone(restarts), writer.clone());
            tasks.push(self.log.attend("returning partitions", returning));
            tasks.push(self.log.attend("observing the clients", Arc::clone(clients).run()));
        }
        if let Some(settings_check) = &self.settings_check {
            tasks.push(self.log.attend("comparing settings", Arc::clone(settings_check).watch(log())));
        }
        tasks
    }

    /// Brokers and operators share one writer, so that a rollback keeps both from changing anything.
    fn build_writer(&self, gate: &Gate, turns: &WriteLocks, handle: &MigrationHandle) -> MetadataWriter {
        let log = Arc::clone(&self.log);
        let writer = MetadataWriter::new(Arc::<dyn QuorumLog>::clone(&log), gate.clone(), turns.clone());
        let writer = writer.with_hooks(self.options.hooks.clone());
        writer.sharing_settings(handle.clone(), self.takes_over()).committing_watermarks(Arc::new(move |end| {
            let log = Arc::clone(&log);
            Box::pin(async move { log.commit_watermark(end).await })
        }))
    }

    fn admin_settings(&self) -> AdminOptions {
        let mut admin = self.options.serving.admin.clone();
        admin.topics.controller = Some(self.data_dir.node_id);
        admin.controllers =
            self.options.brokers.iter().flat_map(|brokers| brokers.advertised.keys().copied()).collect();
        admin
    }

    /// Begins to answer brokers, and their clients.
    async fn serve(
        &self,
        brokers: &BrokerServiceOptions,
        handle: &MigrationHandle,
        writer: &MetadataWriter,
        deliveries: DeliveryMonitor,
        client_requests: &Arc<ClientRequestCounter>,
    ) -> Result<(BrokerServer, SupervisedTask), Failure> {
        let log_for_left_out = Arc::clone(&self.log);
        let log_for_uncompared = Arc::clone(&self.log);
        let leadership = self.observers.as_ref().map(|observers| Arc::clone(&observers.leadership));

        let options = ServeOptions {
            node_id: self.data_dir.node_id,
            cluster_id: self.data_dir.cluster_id.clone(),
            advertised: brokers.advertised.clone(),
            migration_enable: is_migration_enabled(&self.options.settings),
            broker_session: self.options.serving.broker_session,
            admin: self.admin_settings(),
            network: brokers.channel.network(),
            security: brokers.security.clone(),
            limits: self.options.serving.limits,
            relay_endpoints: brokers.relay_endpoints.clone(),
            deliveries,
            left_out: Arc::new(move || {
                StoredOrder::of(&*log_for_left_out)
                    .map(|order| order.exempt_from_proof(&log_for_left_out.image()))
                    .unwrap_or_default()
            }),
            uncompared: Arc::new(move || StoredOrder::uncompared_brokers(&*log_for_uncompared)),
            unreachable: Arc::new(move || {
                leadership.as_ref().map(|keeper| keeper.list_unreachable_brokers()).unwrap_or_default()
            }),
            oldest_release: self.oldest_release(),
            answer_observer: Arc::<ClientRequestCounter>::clone(client_requests),
        };
        let log = Arc::<dyn QuorumLog>::clone(&self.log);

        let serving = BrokerServer::start(log, handle.clone(), writer.clone(), &brokers.listen, options).await;
        let (serving, following) = serving.map_err(|error| {
            let key = match &error.broker_listener {
                None => format!("{} and {}", keys::LISTENERS, keys::VOTERS),
                Some(name) => keys::relay(name),
            };
            let step = match error.reason.kind() {
                std::io::ErrorKind::AddrInUse => format!("free that address, or choose another one in {key}"),
                _ => format!("choose an address of this machine in {key}"),
            };
            Failure::failed("can't listen for brokers")
                .classify(choose_bind_code(&error.reason))
                .because(&error)
                .with_source(error.reason)
                .next(step)
        })?;
        Ok((serving, self.log.attend("following the brokers", following)))
    }
}
