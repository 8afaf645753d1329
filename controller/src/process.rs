//! The controller itself: everything wired together, started and stopped.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, SystemTime};

use broker_registry::{OperatorsSettings, Service};
use broker_service::channel::TcpBrokerChannel;
use broker_service::serve::{AmongBrokers, BrokerService, ServeOptions, Serving, alive};
use broker_service::write::{MetadataWriter, Turns};
use fencing::Quorum;
use kafka_config::controller_config::keys;
use kafka_config::definitions::ConfigDefs;
use metadata_core::error::{Error, ErrorKind, Outcome};
use metadata_core::id::{NodeId, TimestampMs};
use metadata_core::image::MetadataImage;
use metadata_core::leadership::{Fence, ZkWatermark};
use metadata_core::metadata_version::{MetadataVersion, MetadataVersionRange};
use metadata_core::record::ZkMigrationState;
use migration::finalization::{Finalization, FinalizeOptions};
use migration::gate::{DivergenceBudget, Gate, GateStatus};
use migration::propagate::BrokerChannel;
use migration::{Held, Migration, MigrationHandle, MigrationOptions, Ports, State, Status};
use store_kraft::{Attended, KraftLog, QuorumLog};
use store_zk::client::ZkConnector;
use store_zk::client::config::ZkSettings;
use store_zk::project::Projector;
use store_zk::{ZkStore, ZkStoreOptions};
use tokio::sync::{Mutex, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};

use crate::assigned::Assigned;
use crate::before::access_lists::AccessListCheck;
use crate::before::claim::CheckedFirst;
use crate::before::secret::{SecretCheck, SecretOwed, check_secret, secret_of};
use crate::before::start::{gather_start_facts, refuse_start};
use crate::change::Change;
use crate::changes::{self, Rules};
use crate::compare::{Compared, Showing, compare, context, estimate};
use crate::control::{ChangesMade, Reporter};
use crate::directory::data_dir::{DataDir, who_holds};
use crate::end_conditions::EndConditions;
use crate::failure::Failure;
use crate::hand_over::quorum_seal::open_again;
use crate::hand_over::{HandedOver, Successor};
use crate::monitoring::Scrapers;
use crate::options::ControllerOptions;
use crate::quorum::{QuorumReport, lead, members_unchanged, why_nobody_leads};
use crate::report::chronicle::Chronicle;
use crate::report::measured::Measured;
use crate::report::modes::BrokerModes;
use crate::report::refusal::reasons_of;
use crate::report::tool_requests::ToolRequests;
use crate::report::{
    BrokerReport, ClaimReport, ControllerReport, CopyReport, FinalizeChecks, FinalizeReport, GateReport, StatusReport,
    SyncedReport, UnreadyReport, VerifyReport,
};
use crate::roll::{Permits, Restarts};
use crate::rollback::seal::Seal;
use crate::rollback::{GivingBack, follow_seal};
use crate::settings::SettingsCheck;
use crate::takeover::{Standing, Takeover, Verdict};

/// How long dual-write may take to settle what is in flight, before a comparison gives up.
const SETTLE_MAX: Duration = Duration::from_secs(60);
/// How many settings are compared again, because brokers may change them during a comparison.
const CHANGING_MAX: usize = 10_000;
/// How often they are compared again. A setting that a broker changes every few milliseconds still differs then.
const LOOKS_AT_SETTINGS: u32 = 10;

/// How long it may take to bring ZooKeeper in line with the log.
const MEND_MAX: Duration = Duration::from_secs(1800);

/// Checks the value of a topic's config as brokers do, for imports.
pub fn check_topic_config(name: &str, value: &str) -> Result<(), String> {
    ConfigDefs::topic().check_value(name, value).map_err(|reason| reason.to_string())
}

/// The store of a ZooKeeper, as a controller of `quorum` sees it. Nothing is opened yet.
pub fn zk_store(
    connector: Arc<dyn ZkConnector>,
    settings: &ZkSettings,
    quorum: Arc<dyn Quorum>,
    metadata_version: MetadataVersion,
    deletions_share_max: Option<f64>,
) -> ZkStore {
    ZkStore::new(connector, store_options(settings, quorum, metadata_version, deletions_share_max))
}

fn store_options(
    settings: &ZkSettings,
    quorum: Arc<dyn Quorum>,
    metadata_version: MetadataVersion,
    deletions_share_max: Option<f64>,
) -> ZkStoreOptions {
    let defaults = ZkStoreOptions::of(quorum);
    ZkStoreOptions {
        metadata_version,
        secret: secret_of(settings),
        check_topic_config,
        delete_topics: settings.delete_topics,
        secure: settings.secure_acls,
        deletions_share_max: deletions_share_max.unwrap_or(defaults.deletions_share_max),
        ..defaults
    }
}

/// This controller's migration flag: on, unless the configuration turns it off.
pub(crate) fn enabled(settings: &ZkSettings) -> bool {
    settings.migration_enable.unwrap_or(true)
}

/// Why a data directory was not opened. `of_several`: it belongs to one of several controllers.
pub(crate) fn not_opened(error: Error, path: &Path, of_several: bool) -> Failure {
    if let Some(holder) = who_holds(path) {
        return holder;
    }
    if error.kind() == ErrorKind::Unavailable {
        let source = std::error::Error::source(&error).and_then(|source| source.downcast_ref::<std::io::Error>());
        let step = match source.map(std::io::Error::kind) {
            Some(std::io::ErrorKind::AddrInUse) => "free that port, or choose another one in zk2kraft.quorum.listener",
            _ => "fix the problem, then start it again",
        };
        return Failure::from(error).while_doing("the controller can't start").next(step);
    }
    let path = path.display();
    let what_is_sound = format!("`zk2kraft dump-log {path}` shows what is sound (for a snapshot, give it the file)");
    let step = match error.kind() {
        // The error says how to rebuild one of several controllers. A copy of its directory must not take part again.
        ErrorKind::Corrupt if of_several => what_is_sound,
        ErrorKind::Corrupt => {
            format!(
                "{what_is_sound}; go on with the newest sound copy, or without one as docs/cli/rollback.md says for lost directories"
            )
        }
        _ => "check --data-dir".to_owned(),
    };
    Failure::from(error).while_doing(format!("can't open the data directory {path}")).next(step)
}

/// Refuses a data directory that was rolled back or handed over. `of_several`: it belongs to one of several controllers.
fn check_not_ended(path: &Path, of_several: bool) -> Result<(), Failure> {
    Seal::check(path, of_several)?;
    HandedOver::check(path)
}

/// A running controller.
pub struct Controller {
    pub(crate) log: Arc<dyn QuorumLog>,
    pub(crate) store: Arc<ZkStore>,
    pub(crate) measured: Arc<Measured>,
    pub(crate) handle: MigrationHandle,
    pub(crate) chronicle: Chronicle,
    tool_requests: ToolRequests,
    running: Mutex<Option<JoinHandle<metadata_core::error::Result<()>>>>,
    /// Decides what may be written now.
    gate: Gate,
    /// Lets one writer in at a time. Closed while this controller itself rolls back or hands over, and afterwards.
    pub(crate) turns: Turns,
    writer: MetadataWriter,
    pub(crate) rules: Rules,
    /// The brokers' listeners at which clients find this controller as if it were a broker.
    pub(crate) found_at: BTreeSet<String>,
    pub(crate) data_dir: DataDir,
    pub(crate) connector: Arc<dyn ZkConnector>,
    /// Everything that a rollback needs.
    pub(crate) giving_back: GivingBack,
    /// How the takeover of brokers without migration settings ended; `None` if this controller can't take any over.
    pub(crate) takeover: Option<Arc<watch::Sender<Option<Verdict>>>>,
    /// How brokers were before their restart; `None` if this controller serves none.
    pub(crate) restarts: Option<Arc<Restarts>>,
    /// Compares this controller's settings with the brokers'; `None` if it serves none.
    pub(crate) settings_check: Option<Arc<SettingsCheck>>,
    /// Which brokers operators are about to restart.
    pub(crate) permits: Permits,
    /// The clients of `/metrics` that a hand-over waits for.
    pub(crate) scrapers: Scrapers,
    /// The Apache Kafka controller that would replace this one.
    pub(crate) successor: Option<Successor>,
    settings: ZkSettings,
    _attended: [Option<Attended>; 7],
    /// Answers brokers, until the controller stops.
    serving: std::sync::Mutex<Option<(Serving, Attended)>>,
}

impl Controller {
    /// Opens the log, waits until it leads, and starts the migration. Must be called within a tokio runtime.
    ///
    /// # Errors
    /// The directory is in use, damaged, or can't be read; a rollback sealed it; the log holds passwords that could not
    /// be written to ZooKeeper; or it is to serve a cluster with access control entries, and
    /// `authorizer.class.name` is not set.
    pub async fn start(options: ControllerOptions, data_dir: DataDir) -> Result<Self, Failure> {
        check_not_ended(&data_dir.path, options.peers.is_some())?;
        Self::open(options, data_dir).await
    }

    /// [`Self::start`] on a log that is open already, and announces [`ControllerOptions::announcement`]. Only small files
    /// are kept in `data_dir`, and [`ControllerOptions::peers`] is not used.
    ///
    /// # Errors
    /// As [`Self::start`].
    pub async fn start_on(
        log: Arc<dyn QuorumLog>,
        options: ControllerOptions,
        data_dir: DataDir,
    ) -> Result<Self, Failure> {
        check_not_ended(&data_dir.path, log.quorum().members.len() > 1)?;
        Self::run_on(log, options, data_dir).await
    }

    /// [`Self::start`] for the rollback itself: also in a directory that a rollback has sealed.
    pub(crate) async fn open(options: ControllerOptions, data_dir: DataDir) -> Result<Self, Failure> {
        let opened = KraftLog::open(options.log_options(&data_dir)).await;
        let log = opened.map_err(|error| not_opened(error, &data_dir.path, options.peers.is_some()))?;
        let recovery = log.recovery();
        for damage in [&recovery.torn_raft_log, &recovery.torn_kafka_log].into_iter().flatten() {
            tracing::info!("{damage}: it was cut off, and nothing that was acknowledged is lost");
        }
        if let Some(reason) = &recovery.cache {
            tracing::warn!("the cache in the data directory is rebuilt: {reason}");
        }
        Self::run_on(Arc::new(log), options, data_dir).await
    }

    async fn run_on(log: Arc<dyn QuorumLog>, options: ControllerOptions, data_dir: DataDir) -> Result<Self, Failure> {
        let ControllerOptions {
            connector,
            settings,
            metadata_version,
            unserved_brokers,
            registers_brokers,
            overrule_zk_governed,
            accepts_loss,
            inter_broker_protocol,
            deletions_share_max,
            peers: _,
            brokers,
            serving: answering,
            successor,
            interceptor,
        } = options;
        let connector = match &interceptor {
            Some(interceptor) => interceptor.connector(connector),
            None => connector,
        };
        let secret = secret_of(&settings);
        let settings_check = brokers.as_ref().map(|brokers| Arc::new(SettingsCheck::new(brokers)));
        let checked = async {
            let image = log.image();
            let looked = check_secret(&image, secret.as_ref(), connector.as_ref()).await?;
            if let (Some(brokers), Some(settings_check)) = (&brokers, &settings_check) {
                let mut facts = gather_start_facts(&image, &connector, &settings, &brokers.facts).await?;
                settings_check.add_answers_at_start(&mut facts, &image).await;
                refuse_start(&facts, &image, &settings)?;
            }
            Ok::<_, Failure>(looked)
        };
        let looked = match checked.await {
            Ok(looked) => looked,
            Err(failure) => {
                if let Err(error) = log.shutdown().await {
                    tracing::error!(%error, "the log did not close cleanly");
                }
                return Err(failure);
            }
        };
        // A log that already has a metadata version keeps it.
        let metadata_version = log.image().features().metadata_version().unwrap_or(metadata_version);
        let quorum = Arc::<dyn QuorumLog>::clone(&log);
        let among_brokers = brokers.as_ref().and_then(|brokers| brokers.among_brokers.as_ref());
        let takes_over = among_brokers.is_some();
        let found_at = among_brokers.iter().flat_map(|among_brokers| among_brokers.listeners.keys().cloned()).collect();
        let store_options = ZkStoreOptions {
            // Brokers without migration settings write to ZooKeeper without asking a controller.
            brokers_write: among_brokers.is_some(),
            watermark: log.zookeeper_watermark(),
            accepts_loss,
            ..store_options(&settings, quorum, metadata_version, deletions_share_max)
        };
        let store = Arc::new(ZkStore::new(Arc::clone(&connector), store_options.clone()));
        let measured = Arc::new(Measured::new(Arc::clone(&store)));
        let channel = brokers.as_ref().zip(settings_check.clone()).map(|(brokers, rules)| {
            let channel = TcpBrokerChannel::new(brokers.channel.clone()).with_settings_rules(rules);
            channel.at(metadata_version).with_topics_of(Arc::<ZkStore>::clone(&store))
        });
        let deliveries = channel.as_ref().map(TcpBrokerChannel::deliveries).unwrap_or_default();
        let restarts = brokers
            .as_ref()
            .map(|it| Arc::new(Restarts::new(it.channel.clone(), it.inter_broker_listener.clone(), log.raft_dir())));
        let conditions = EndConditions { log: Arc::clone(&log), brokers: settings_check.clone().zip(restarts.clone()) };
        let mut ports = Ports {
            log: Arc::<dyn QuorumLog>::clone(&log),
            zookeeper: Arc::<Measured>::clone(&measured),
            projection: Arc::<ZkStore>::clone(&store),
            controllers: log.controllers(),
            broker_ids: Box::new(store.broker_ids()),
            assigned_replicas: Arc::new(Assigned(Arc::clone(&store))),
            channel: channel.map(|channel| Arc::new(channel) as Arc<dyn BrokerChannel>),
            finalization_check: Some(Arc::new(conditions)),
        };
        let owed = (looked == SecretCheck::NotYet).then(|| SecretOwed {
            log: Arc::<dyn QuorumLog>::clone(&log),
            secret,
            connector: Arc::clone(&connector),
            fits: AtomicBool::new(false),
        });
        let lists = brokers
            .is_some()
            .then(|| AccessListCheck::new(Arc::<dyn QuorumLog>::clone(&log), Arc::clone(&connector), settings.clone()));
        ports.zookeeper = Arc::new(CheckedFirst { inner: ports.zookeeper, secret: owed, lists });
        if let Some(interceptor) = &interceptor {
            ports = interceptor.ports(ports);
        }
        let service = match &brokers {
            Some(_) => Service::Served,
            None if unserved_brokers => Service::NoneByOperatorsWord,
            None => Service::None,
        };
        let options = MigrationOptions {
            migration_enable: enabled(&settings),
            metadata_version,
            service,
            registers_brokers,
            overrule_zk_governed,
            zookeeper_fingerprint: Some(settings.fingerprint()),
            inter_broker_listener: brokers.as_ref().map(|brokers| brokers.inter_broker_listener.clone()),
            among_brokers: among_brokers.map(AmongBrokers::endpoints).unwrap_or_default(),
            operator: OperatorsSettings {
                // The id in /cluster/id, which every broker compares with its own.
                cluster_id: Some(data_dir.cluster_id.clone()),
                inter_broker_protocol: match among_brokers {
                    // Brokers are asked directly for what matters about it.
                    Some(_) => Some(MetadataVersionRange::only(metadata_version)),
                    None => inter_broker_protocol.map(MetadataVersionRange::only),
                },
                ..OperatorsSettings::default()
            },
            ..MigrationOptions::new(&data_dir.cluster_id)
        };
        let (migration, handle) = Migration::new(ports, options);
        let chronicle = Chronicle::start(handle.watch());
        let requests_store = ZkStore::new(Arc::clone(&connector), store_options);
        let tool_requests = ToolRequests::watch(requests_store, &log, handle.watch());
        let running = Mutex::new(Some(tokio::spawn(migration.run())));
        let gate = Gate::over(&log.image(), DivergenceBudget::default());
        let over = watch::Sender::new(None);
        let turns = Turns::default();
        let opens_again = HandedOver::read(&data_dir.path)?.is_some_and(|noted| noted.taken_back);
        let sealed =
            follow_seal(Arc::clone(&log), data_dir.path.clone(), over.clone(), Arc::clone(&turns.closed), opens_again);
        let following_seal = log.attend("following the log's seal", sealed);
        let opening_again = opens_again
            .then(|| log.attend("opening the log again", open_again(Arc::clone(&log), data_dir.path.clone())));
        let (status, followed, fed) = (handle.watch(), Arc::<dyn QuorumLog>::clone(&log), gate.clone());
        // This ends with the migration or the log.
        let feeding_gate = log.attend("feeding the gate", async move {
            let ended = fed.follow(status, followed).await;
            tracing::debug!(%ended, "nothing feeds the gate any more");
        });
        // A rollback keeps brokers from changing anything, as it does operators.
        let writer = MetadataWriter::new(Arc::<dyn QuorumLog>::clone(&log), gate.clone(), turns.clone());
        let committing = Arc::clone(&log);
        let writer = writer.sharing_settings(handle.clone(), takes_over).committing_watermarks(Arc::new(move |end| {
            let log = Arc::clone(&committing);
            Box::pin(async move { log.commit_watermark(end).await })
        }));
        let mut admin = answering.admin;
        admin.topics.controller = Some(data_dir.node_id);
        admin.controllers = brokers.iter().flat_map(|brokers| brokers.advertised.keys().copied()).collect();
        let rules = Rules { admin: admin.clone(), serves: brokers.is_some() };
        let observing = restarts
            .clone()
            .map(|restarts| log.attend("observing the brokers", restarts.observe(Arc::<dyn QuorumLog>::clone(&log))));
        let comparing_settings =
            settings_check.clone().map(|check| log.attend("comparing settings", check.watch(Arc::clone(&log))));
        let serving = match brokers {
            Some(brokers) => {
                let (ordered, compared) = (Arc::clone(&log), Arc::clone(&log));
                let options = ServeOptions {
                    node_id: data_dir.node_id,
                    cluster_id: data_dir.cluster_id.clone(),
                    advertised: brokers.advertised,
                    migration_enable: enabled(&settings),
                    broker_session: answering.broker_session,
                    admin,
                    network: brokers.channel.network(),
                    security: brokers.security,
                    limits: answering.limits,
                    among_brokers: brokers.among_brokers,
                    deliveries,
                    left_out: Arc::new(move || {
                        Standing::of(&*ordered).map(|it| it.left_alone(&ordered.image())).unwrap_or_default()
                    }),
                    uncompared: Arc::new(move || {
                        Standing::uncompared_brokers(&*compared).into_iter().map(NodeId).collect()
                    }),
                };
                let observed = Arc::<dyn QuorumLog>::clone(&log);
                let serving = Serving::start(observed, handle.clone(), writer.clone(), &brokers.listen, options).await;
                let (serving, following) = serving.map_err(|error| {
                    let key = match &error.in_place_of {
                        None => format!("{} and {}", keys::LISTENERS, keys::VOTERS),
                        Some(name) => keys::relay(name),
                    };
                    let step = match error.reason.kind() {
                        std::io::ErrorKind::AddrInUse => format!("free that address, or choose another one in {key}"),
                        _ => format!("choose an address of this machine in {key}"),
                    };
                    Failure::failed("can't listen for brokers").because(&error).next(step)
                })?;
                Some((serving, log.attend("following the brokers", following)))
            }
            None => None,
        };
        let giving_back = GivingBack {
            log: Arc::clone(&log),
            store: Arc::clone(&store),
            handle: handle.clone(),
            turns: turns.clone(),
            data_dir: data_dir.clone(),
            connector: Arc::clone(&connector),
            interceptor,
            over,
        };
        let finishing = log.attend("finishing a rollback", giving_back.clone().finish_interrupted_rollbacks());
        let verdict = Arc::new(watch::Sender::new(None));
        let takeover = serving.as_ref().filter(|_| takes_over).map(|(serving, _)| Takeover {
            own: data_dir.node_id,
            log: Arc::clone(&log),
            handle: handle.clone(),
            service: Arc::clone(&serving.service),
            giving_back: giving_back.clone(),
            verdict: Arc::clone(&verdict),
        });
        let taking_over = takeover.map(|takeover| log.attend("seeing a takeover through", takeover.see_through()));
        Ok(Self {
            takeover: taking_over.is_some().then_some(verdict),
            giving_back,
            serving: std::sync::Mutex::new(serving),
            log,
            store,
            measured,
            handle,
            chronicle,
            tool_requests,
            running,
            gate,
            turns,
            writer,
            rules,
            found_at,
            data_dir,
            connector,
            restarts,
            settings_check,
            permits: Permits::default(),
            scrapers: Scrapers::default(),
            successor,
            settings,
            _attended: [
                Some(following_seal),
                Some(feeding_gate),
                Some(finishing),
                opening_again,
                taking_over,
                observing,
                comparing_settings,
            ],
        })
    }

    /// The cluster's present metadata.
    pub fn image(&self) -> MetadataImage {
        self.log.image()
    }

    /// The migration's status, to look at or to wait on.
    pub fn watch(&self) -> watch::Receiver<Status> {
        self.handle.watch()
    }

    /// Returns when the migration has ended by itself, because the log has stopped.
    pub async fn ended(&self) -> Failure {
        let mut status = self.watch();
        while status.changed().await.is_ok() {}
        let running = self.running.lock().await.take();
        match running {
            None => std::future::pending().await,
            Some(running) => match running.await {
                Ok(Err(error)) => Failure::from(error).while_doing("the controller has stopped"),
                Ok(Ok(())) => std::future::pending().await,
                Err(error) => Failure::damaged("the controller has stopped")
                    .because(&error)
                    .next("report this, with the lines above it"),
            },
        }
    }

    /// Stops the controller: what is in flight is given up or settled, the log is synced and closed, and the directory
    /// is released.
    ///
    /// # Errors
    /// The log had stopped before, or could not be synced. Nothing that was acknowledged is lost.
    pub async fn stop(&self) -> Result<(), Failure> {
        self.stand_still().await;
        self.log.shutdown().await.map_err(|error| Failure::from(error).while_doing("the log did not close cleanly"))
    }

    /// The service that answers brokers, if there is one.
    pub(crate) fn service(&self) -> Option<Arc<BrokerService>> {
        let serving = self.serving.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        serving.as_ref().map(|(serving, _)| Arc::clone(&serving.service))
    }

    /// Stops serving brokers, and stops writing.
    pub(crate) async fn stand_still(&self) {
        self.serving.lock().unwrap_or_else(std::sync::PoisonError::into_inner).take();
        self.handle.stop();
        if let Some(running) = self.running.lock().await.take() {
            match running.await {
                Ok(Ok(())) => {}
                Ok(Err(error)) => tracing::debug!(%error, "the migration ended"),
                Err(error) => tracing::error!(%error, "the migration ended"),
            }
        }
    }

    /// The most that ZooKeeper has confirmed, as far as this controller knows. A ZooKeeper with less counts as restored
    /// from a backup.
    pub fn zookeeper_watermark(&self) -> Option<ZkWatermark> {
        *self.log.zookeeper_watermark().borrow()
    }

    /// Znodes read from ZooKeeper so far, for whatever reason.
    pub fn znodes_read(&self) -> u64 {
        self.store.read_totals().znodes
    }

    /// About how many znodes are read by a walk over everything in the log.
    pub fn znodes_expected(&self) -> u64 {
        estimate(&self.log.image())
    }

    /// The age of the first record that ZooKeeper lacks, in milliseconds: 0 if it lacks none, `None` if that is not
    /// known.
    async fn lag_ms(&self, status: &Status) -> Option<i64> {
        let from = match status.lag_records()? {
            0 => return Some(0),
            _ => status.zookeeper_at?.end_offset,
        };
        let first = self.log.read(from, 1).await.ok()?.first()?.timestamp;
        Some(age(first, SystemTime::now()))
    }

    /// What the operator must know if ZooKeeper went back in time. Only the leader's knowledge is current.
    pub(crate) fn restore_warning(&self, status: &Status) -> Option<String> {
        (status.leadership.is_some() && self.store.is_restored()).then(|| store_zk::RESTORED.to_owned())
    }

    /// The present status of this controller.
    pub async fn status(&self) -> StatusReport {
        let status = self.watch().borrow().clone();
        let lag_ms = self.lag_ms(&status).await;
        let image = self.log.image();
        let end = image.position();
        let quorum = self.log.quorum();
        let leads = quorum.leader == Some(self.data_dir.node_id);
        let claim = status.claimed.and_then(|claimed| match claimed.leadership.fence {
            Fence::ZooKeeper(zk) => Some(ClaimReport {
                zk_epoch: zk.epoch.0,
                zk_version: zk.epoch_zk_version.0,
                kraft_epoch: claimed.leadership.kraft.epoch.0,
            }),
            _ => None,
        });
        let report = StatusReport {
            driver_state: status.state.to_string(),
            migration_state: image.zk_migration_state().to_string(),
            reason: self
                .why_sealed()
                .or(status.reason.as_ref().map(ToString::to_string))
                .or_else(|| why_nobody_leads(&quorum)),
            decision: status.decision.map(|decision| decision.to_string()),
            warnings: self.with_setting_differences(
                self.restore_warning(&status).into_iter().chain(status.warnings.iter().cloned()).collect(),
            ),
            since_ms: Some(self.chronicle.since_ms()),
            waiting_ms: status.waiting.as_ref().map(|waiting| millis(waiting.since.elapsed())),
            next_attempt_ms: status
                .waiting
                .as_ref()
                .and_then(|waiting| waiting.next_attempt)
                .map(|at| millis(at.saturating_duration_since(Instant::now()))),
            zookeeper_may_go: image.zk_migration_state() == ZkMigrationState::PostMigration,
            finalized_in_ms: status.finalizes_at.map(|at| millis(at.saturating_duration_since(Instant::now()))),
            attempt: status.attempt,
            cluster_id: self.data_dir.cluster_id.clone(),
            node_id: self.data_dir.node_id.0,
            data_dir: self.data_dir.path.display().to_string(),
            process: Some(std::process::id()),
            zookeeper: Some(self.connector.describe()),
            metadata_version: image.features().metadata_version().map(|version| version.to_string()),
            log_end_offset: end.end_offset.0,
            log_epoch: end.epoch.0,
            lag_records: status.lag_records(),
            lag_ms,
            claim,
            dual_write_records: status.dual_write.records,
            // Only the leader writes, and knows about ZooKeeper.
            gate: leads.then(|| gate_report(self.gate())),
            unrepresentable: Vec::new(),
            unrepresentable_count: 0,
            held_back: Vec::new(),
            held_back_count: 0,
            ignored_requests: self.tool_requests.reports(),
            foreign_writes: self.store.foreign_writes(),
            hold_given_up: self.log.hold_given_up(),
            copy: CopyReport::of(
                &status,
                self.measured.times(),
                self.store.last_import(),
                self.chronicle.spent_in(State::ZkMigration).as_secs_f64(),
            ),
            sync: status
                .sync
                .as_ref()
                .map(|sync| SyncedReport::of(sync, self.chronicle.spent_in(State::SyncKRaftToZk).as_secs_f64())),
            topics: image.topics().len() as u64,
            partitions: image.topics().partition_count() as u64,
            brokers: status
                .brokers
                .iter()
                .map(|(id, broker)| BrokerReport {
                    id: id.0,
                    endpoints: broker.endpoints.iter().map(|(name, at)| (name.clone(), at.to_string())).collect(),
                    rack: broker.rack.clone(),
                    malformed: broker.malformed.clone(),
                })
                .collect(),
            modes: BrokerModes::of(&image),
            taking_over: !self.is_proved(),
            served: self.served(),
            unready: unready(&status),
            unserved_brokers: status.unserved.iter().map(|id| id.0).collect(),
            controllers: status
                .voters
                .iter()
                .map(|(id, told)| ControllerReport {
                    id: id.0,
                    migration_enabled: told.as_ref().map(|told| told.migration_enabled),
                    metadata_versions: told.as_ref().map(|told| told.metadata_versions.to_string()),
                    zookeeper_fingerprint: told
                        .as_ref()
                        .and_then(|told| told.zookeeper_fingerprint)
                        .map(|fingerprint| fingerprint.to_string()),
                })
                .collect(),
            quorum: Some(QuorumReport::of(&quorum, end.end_offset.0)),
        };
        if report.lag_records.is_none() {
            return report;
        }
        let mut lost = Projector::new(&image, &context(&self.settings)).unrepresentable();
        lost.extend(self.store.left_out());
        report.lacking(&lost).holding_back(&self.store.held_back())
    }

    /// Makes one change. Returns when it is committed; ZooKeeper follows. An administrative change waits while
    /// ZooKeeper is too far behind, for 30 s at most.
    ///
    /// # Errors
    /// The change breaks a rule, or can't be made now.
    pub async fn change(&self, change: &Change) -> Result<ChangesMade, Failure> {
        lead(&*self.log).await?;
        changes::ready(self.log.as_ref()).await?;
        let there = |image: &MetadataImage| match self.rules.serves {
            true => alive(&self.handle, image),
            false => self.watch().borrow().brokers.keys().copied().collect(),
        };
        changes::make(&self.writer, &self.rules, there, change).await
    }

    /// Makes random changes, many in flight.
    ///
    /// # Errors
    /// The first change that failed.
    #[cfg(feature = "test-requests")]
    pub async fn random_changes(&self, count: u64, seed: u64, reporter: &Reporter) -> Result<ChangesMade, Failure> {
        lead(&*self.log).await?;
        if self.takeover.is_some() {
            return Err(Failure::failed(
                "no random changes can be made: these controllers take over brokers without migration settings",
            )
            .why("brokers in ZooKeeper mode decide settings, and random ones in the log would be reverted")
            .next("make changes with Kafka's tools, through any broker"));
        }
        let entrance = crate::random_changes::Entrance { gate: self.gate.clone(), turns: self.turns.clone() };
        crate::random_changes::make_random(self.log.as_ref(), &entrance, count, seed, reporter).await
    }

    /// Adds a controller that waits to be added to the voters of the quorum. Returns the new state of the quorum.
    ///
    /// # Errors
    /// This controller does not lead, the other can't be reached or refuses, or it is not known whether it was added.
    pub async fn add_voter(&self, id: NodeId, address: &str) -> Result<QuorumReport, Failure> {
        lead(&*self.log).await?;
        self.log.add_voter(id, address).await.map_err(members_unchanged)?;
        Ok(self.quorum())
    }

    /// Removes a member of the quorum. Returns the new state of the quorum.
    ///
    /// # Errors
    /// This controller does not lead, it is not a member or the only voter, or it is not known whether it was removed.
    pub async fn remove_voter(&self, id: NodeId) -> Result<QuorumReport, Failure> {
        lead(&*self.log).await?;
        self.log.remove_voter(id).await.map_err(members_unchanged)?;
        Ok(self.quorum())
    }

    pub(crate) fn quorum(&self) -> QuorumReport {
        QuorumReport::of(&self.log.quorum(), self.log.image().position().end_offset.0)
    }

    /// The figures of the gate before the log.
    pub fn gate(&self) -> GateStatus {
        self.gate.status()
    }

    /// Finalizes the migration.
    ///
    /// # Errors
    /// Blocked, with every reason; or it is unknown whether it happened. A finalization can't be undone.
    pub async fn finalize(&self, despite_brokers: bool) -> Result<FinalizeReport, Failure> {
        self.finalize_with(FinalizeOptions { despite_brokers, dry_run: false }).await
    }

    /// Checks everything that [`Self::finalize`] checks, and lets the migration go on.
    ///
    /// # Errors
    /// Blocked, with every reason.
    pub async fn check_finalize(&self, despite_brokers: bool) -> Result<FinalizeReport, Failure> {
        self.finalize_with(FinalizeOptions { despite_brokers, dry_run: true }).await
    }

    async fn finalize_with(&self, options: FinalizeOptions) -> Result<FinalizeReport, Failure> {
        lead(&*self.log).await?;
        if !self.is_proved() {
            return Err(Failure::blocked(
                "the migration can't be finalized yet: the brokers have not shown that they work with the new \
                 controllers",
            )
            .next("`zk2kraft go` returns once they have, or once they have their own controller back"));
        }
        let already = self.log.image().zk_migration_state() == ZkMigrationState::PostMigration;
        let asked = self.handle.finalize(options).await;
        let asked = asked.map_err(|error| {
            let status = self.watch().borrow().clone();
            let what = match error.outcome() {
                Outcome::NotApplied => "the migration is not finalized",
                Outcome::Unknown => "it is not known whether the migration is finalized",
            };
            Failure::from(error)
                .while_doing(what)
                .whys(reasons_of(&status))
                .next("see `status` for the reason, and wait for DUAL_WRITE")
        })?;
        match asked {
            Finalization::Done(end) => {
                Ok(FinalizeReport { end_offset: end.end_offset.0, already: already || options.dry_run, checked: None })
            }
            Finalization::Possible { compared } => {
                let image = self.log.image();
                let checked = FinalizeChecks {
                    cluster_id: self.data_dir.cluster_id.clone(),
                    zookeeper: self.connector.describe(),
                    compared,
                    modes: BrokerModes::of(&image),
                    out_of_step: self.quorum().out_of_step(),
                };
                Ok(FinalizeReport { end_offset: image.position().end_offset.0, already, checked: Some(checked) })
            }
            Finalization::Refused(blockers) => {
                Err(Failure::blocked("the migration can't be finalized yet, and dual-write goes on")
                    .whys(self.restore_warning(&self.watch().borrow()))
                    .whys(blockers.iter().map(ToString::to_string))
                    .next("fix these problems, then run the same command again"))
            }
        }
    }

    /// Pauses dual-write, and compares every znode with the image that ZooKeeper then holds.
    ///
    /// # Errors
    /// Dual-write is not running, or ZooKeeper can't be accessed. A difference is not an error.
    pub async fn verify(&self, showing: Showing, reporter: &Reporter) -> Result<VerifyReport, Failure> {
        lead(&*self.log).await?;
        let mut held = self.held_for_comparison().await?;
        let zookeeper = Compared { store: &self.store, connector: self.connector.as_ref(), settings: &self.settings };
        let everything = Showing { differences_max: showing.differences_max.max(CHANGING_MAX), ..showing };
        let log_end = self.log.image().position().end_offset.0;
        let mut report = compare(zookeeper, &held.image, log_end, everything, reporter).await?;
        for _ in 0..LOOKS_AT_SETTINGS {
            // Brokers in ZooKeeper mode may have written these since dual-write was paused.
            let changing = report.settings_that_differ();
            if changing.is_empty() || !self.handle.watch().borrow().dual_write.shares_settings {
                break;
            }
            drop(held);
            held = self.held_for_comparison().await?;
            let differ = self.store.settings_that_differ(&held.image, &changing).await.map_err(|error| {
                Failure::from(error).while_doing("can't compare what brokers have changed meanwhile")
            })?;
            report.leave_out(&(&changing - &differ));
        }
        report.differences.truncate(showing.differences_max);
        Ok(report)
    }

    async fn held_for_comparison(&self) -> Result<Held, Failure> {
        let held = timeout(SETTLE_MAX, self.handle.hold()).await.map_err(|_| {
            Failure::failed("can't compare now")
                .why(format!("dual-write did not settle within {} s", SETTLE_MAX.as_secs()))
                .next("see `status` for the reason, then try again")
        })?;
        held.map_err(|error| {
            Failure::from(error)
                .while_doing("can't compare now")
                .next("see `status` for the reason, and wait for DUAL_WRITE")
        })
    }
}

impl Controller {
    /// Brings ZooKeeper in line with the log, whatever other clients have written there; if it went back in time, also
    /// the settings that it otherwise decides. Returns what was compared and written.
    ///
    /// # Errors
    /// Dual-write is not running, or ZooKeeper can't be accessed.
    pub async fn mend(&self) -> Result<SyncedReport, Failure> {
        lead(&*self.log).await?;
        self.store.request_repair_after_restore();
        let mended = timeout(MEND_MAX, self.handle.mend()).await.unwrap_or_else(|_| {
            let message = format!("it took longer than {} minutes", MEND_MAX.as_secs() / 60);
            Err(Error::not_applied(ErrorKind::Unavailable, message))
        });
        mended.map_err(|error| {
            Failure::from(error)
                .while_doing("ZooKeeper is not in line with the log yet")
                .next("see `status` for the reason; the controller corrects ZooKeeper as soon as it can")
        })?;
        Ok(self.status().await.sync.unwrap_or_default())
    }
}

/// Every broker that keeps the migration waiting or has warnings, by id. Only the leader knows about all brokers.
fn unready(status: &Status) -> Vec<UnreadyReport> {
    let assessment = status.assessment.as_ref().filter(|_| status.leadership.is_some());
    let standings = assessment.into_iter().flat_map(|assessment| &assessment.brokers);
    let worth_a_word = standings.filter(|it| !it.unready.is_empty() || !it.warnings.is_empty());
    worth_a_word
        .map(|it| UnreadyReport {
            id: it.facts.id.0,
            registered: it.facts.registered.map(|registered| registered.epoch.0),
            fenced: it.facts.registered.map(|registered| registered.fenced),
            replicas: it.replicas,
            reasons: it.unready.iter().map(ToString::to_string).collect(),
            warnings: it.warnings.iter().map(ToString::to_string).collect(),
        })
        .collect()
}

fn gate_report(gate: GateStatus) -> GateReport {
    GateReport {
        lag_records_max: gate.budget.lag_records_max,
        lag_ms_max: gate.budget.lag_ms_max,
        closed_ms: gate.closed_ms,
        waiting: gate.waiting,
        waited: gate.waited,
        timed_out: gate.timed_out,
        zookeeper_blocking_kraft_ms: gate.zookeeper_blocking_kraft_ms,
    }
}

fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

fn age(of: TimestampMs, now: SystemTime) -> i64 {
    TimestampMs::from(now).0.saturating_sub(of.0).max(0)
}

#[cfg(test)]
mod tests {
    use std::time::UNIX_EPOCH;

    use super::*;

    #[test]
    fn a_record_is_as_old_as_the_time_since_it_was_written() {
        let now = UNIX_EPOCH + Duration::from_millis(86_400_000);
        assert_eq!(age(TimestampMs(86_399_950), now), 50);
        assert_eq!(age(TimestampMs(0), now), 86_400_000);
        assert_eq!(age(TimestampMs(86_400_001), now), 0, "clocks differ");
    }
}
