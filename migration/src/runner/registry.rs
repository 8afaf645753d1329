//! The broker side of the runner: which brokers there are, their state, and the registrar that writes it into the log.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker_registry::{
    BrokerServiceKind, BrokerSessions, ClusterView, PresenceTracker, ProbeResult, ReadinessAssessment,
    RegistrationMethod, RegistrySettings, assess,
};
use futures::future::BoxFuture;
use metadata_core::brokers::BrokerPresence;
use metadata_core::error::{Error, Result};
use metadata_core::id::{IncarnationId, NodeId};
use metadata_core::image::MetadataImage;
use metadata_core::leadership::KraftLeadership;
use metadata_core::log::MetadataLog;
use metadata_core::record::ZkMigrationState;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::handle::TakeoverOrder;
use super::options::MigrationOptions;
use super::watches::{PresentBrokers, VoterAnnouncements, WatchState};
use crate::driver::{DriverDecision, LogFinding, MigrationDriver};
use crate::propagate::RequestReceiver;
use crate::registrar::{BrokerRegistrar, RegistrarInputs, RegistrarReport};

/// The brokers, for the loop and for the orders. Clones share their state.
#[derive(Clone)]
pub(super) struct BrokerRegistry {
    /// The brokers in `/brokers/ids`, or why they are unknown.
    pub(super) brokers: Arc<watch::Sender<WatchState<PresentBrokers>>>,
    /// What belongs to the present leadership; nothing while this controller does not lead.
    leader_sessions: Arc<Mutex<Option<LeaderSessions>>>,
    settings: Arc<watch::Sender<RegistrySettings>>,
    /// The same as `brokers`, in the form that the registrar needs.
    present: Arc<watch::Sender<Option<PresentBrokers>>>,
    /// Replicas by broker id, as of the last read of ZooKeeper's assignments.
    assigned: Arc<watch::Sender<BTreeMap<NodeId, u64>>>,
    service: BrokerServiceKind,
    /// Whether there is a channel, which probes brokers before the claim.
    has_channel: bool,
    /// The operator's order to take over, while it stands.
    order: Arc<watch::Sender<Option<TakeoverOrder>>>,
    /// Brokers to which requests can't be delivered, with the reason.
    delivery_failures: watch::Receiver<BTreeMap<NodeId, String>>,
}

/// What a leader knows about the brokers in addition to the log. It is discarded when the leadership ends, because
/// brokers may restart under another leader, and would then be judged by outdated facts.
struct LeaderSessions {
    leadership: KraftLeadership,
    /// The brokers' requests, reported by the controller that embeds the migration.
    sessions: watch::Sender<BrokerSessions>,
    /// The last probe of each broker, and the run that it concerns.
    probes: BTreeMap<NodeId, (IncarnationId, ProbeResult)>,
}

impl BrokerRegistry {
    /// `delivery_failures` are those of the channel to the brokers, if there is one.
    pub(super) fn new(
        options: &MigrationOptions,
        delivery_failures: Option<watch::Receiver<BTreeMap<NodeId, String>>>,
    ) -> Self {
        let settings = RegistrySettings {
            cluster_id: options.cluster_id.clone(),
            metadata_version: options.metadata_version,
            migration_enabled: options.migration_enable,
            inter_broker_listener: options.inter_broker_listener.clone(),
            controllers: Default::default(),
            register_by: match options.service {
                BrokerServiceKind::Served if options.relay_endpoints.is_empty() => RegistrationMethod::Request,
                BrokerServiceKind::Served | BrokerServiceKind::None | BrokerServiceKind::UnservedAccepted => {
                    RegistrationMethod::Presence
                }
            },
            elects_leaders: options.service == BrokerServiceKind::Served,
            holds_role: false,
            operator: options.operator.clone(),
        };
        Self {
            brokers: Arc::new(watch::Sender::new(WatchState::NotYet)),
            leader_sessions: Arc::default(),
            settings: Arc::new(watch::Sender::new(settings)),
            present: Arc::new(watch::Sender::new(None)),
            assigned: Arc::default(),
            service: options.service,
            has_channel: delivery_failures.is_some(),
            order: Arc::default(),
            delivery_failures: delivery_failures.unwrap_or_else(|| watch::channel(BTreeMap::new()).1),
        }
    }

    /// Brokers that don't take what they are sent, to wait on.
    pub(super) fn delivery_failures(&self) -> watch::Receiver<BTreeMap<NodeId, String>> {
        self.delivery_failures.clone()
    }

    /// Records this controller's current leadership. Returns whether it is a new one, which has sessions of its own.
    pub(super) fn set_leadership(&self, leadership: Option<KraftLeadership>) -> bool {
        let mut leader = self.leader_sessions.lock();
        if leader.as_ref().map(|leader| leader.leadership) == leadership {
            return false;
        }
        *leader = leadership.map(|leadership| LeaderSessions {
            leadership,
            sessions: watch::Sender::new(BrokerSessions::new()),
            probes: BTreeMap::new(),
        });
        true
    }

    /// Changes the sessions of the present leadership. Changes are serialized, so that none is lost. `None` if this
    /// controller does not lead.
    pub(super) fn change_sessions<T>(&self, change: impl FnOnce(&mut BrokerSessions) -> T) -> Option<T> {
        let leader = self.leader_sessions.lock();
        let sender = &leader.as_ref()?.sessions;
        let mut sessions = sender.borrow().clone();
        let answer = change(&mut sessions);
        // Wake the receivers only on a change, so that a broker that is refused again and again wakes none.
        sender.send_if_modified(|present| {
            let has_changed = *present != sessions;
            *present = sessions;
            has_changed
        });
        Some(answer)
    }

    /// The sessions of the present leadership, to read or to wait on. Without a leadership there are none, and never
    /// will be.
    pub(super) fn sessions(&self) -> watch::Receiver<BrokerSessions> {
        let leader = self.leader_sessions.lock();
        match leader.as_ref() {
            Some(leader) => leader.sessions.subscribe(),
            None => watch::channel(BrokerSessions::new()).1,
        }
    }

    /// Records the brokers in `/brokers/ids`, or the failure to read them. Returns whether anything has changed.
    pub(super) fn update_brokers(&self, presence: &mut PresenceTracker, brokers: Result<PresentBrokers>) -> bool {
        match brokers {
            Ok(current) => {
                let changes = presence.update(current.clone());
                for change in &changes {
                    tracing::info!(?change, "/brokers/ids");
                }
                self.present.send_replace(Some(current.clone()));
                let before = self.brokers.send_replace(WatchState::Known(current));
                !changes.is_empty() || before.known().is_none()
            }
            Err(error) => {
                self.present.send_replace(None);
                WatchState::mark_lost(&self.brokers, &error, "/brokers/ids can't be watched at the moment");
                false
            }
        }
    }

    /// Forgets the brokers in `/brokers/ids`, which is no longer watched. Otherwise a broker that was last seen there
    /// would keep its own next process from registering.
    pub(super) fn forget_present(&self) {
        if self.present.send_if_modified(|present| present.take_if(|brokers| !brokers.is_empty()).is_some()) {
            self.brokers.send_replace(WatchState::NotYet);
        }
    }

    /// Records the ids of the controllers: the voters, and `own_id`, which is this controller's.
    pub(super) fn update_voters(&self, voters: &VoterAnnouncements, own_id: Option<NodeId>) {
        let controllers = voters.keys().copied().chain(own_id).collect();
        self.settings.send_if_modified(|settings| {
            let has_changed = settings.controllers != controllers;
            settings.controllers = controllers;
            has_changed
        });
    }

    /// Records whether our quorum may have the controller role in ZooKeeper.
    pub(super) fn set_holds_role(&self, holds_role: bool) {
        self.settings
            .send_if_modified(|settings| std::mem::replace(&mut settings.holds_role, holds_role) != holds_role);
    }

    /// The brokers in `image` for which a rule of [`broker_registry`] holds, for example [`broker_registry::has_run_ended`].
    /// `present` has the brokers in `/brokers/ids` if they were just read. Otherwise the watch there is believed.
    pub(super) fn brokers_where(
        &self,
        image: &MetadataImage,
        present: Option<&PresentBrokers>,
        rule: fn(NodeId, &ClusterView<'_>) -> bool,
    ) -> BTreeSet<NodeId> {
        let watched = self.present.borrow();
        let sessions = self.sessions();
        let sessions = sessions.borrow();
        let settings = self.settings.borrow();
        let view =
            ClusterView { image, watched: present.or(watched.as_ref()), sessions: &sessions, settings: &settings };
        image.cluster().brokers().map(|(id, _)| id).filter(|id| rule(*id, &view)).collect()
    }

    /// Takes the number of replicas of each broker.
    pub(super) fn update_assigned_replicas(&self, assigned: BTreeMap<NodeId, u64>) {
        self.assigned.send_replace(assigned);
    }

    /// Takes the results of a probe of these brokers.
    pub(super) fn record_probes(&self, receivers: &[RequestReceiver], mut results: BTreeMap<NodeId, ProbeResult>) {
        if let Some(leader) = self.leader_sessions.lock().as_mut() {
            for receiver in receivers {
                if let Some(result) = results.remove(&receiver.id) {
                    leader.probes.insert(receiver.id, (receiver.incarnation_id, result));
                }
            }
        }
    }

    /// Forgets the results of all probes but the failed ones, so that the claim waits for new results.
    pub(super) fn expire_probes(&self) {
        if let Some(leader) = self.leader_sessions.lock().as_mut() {
            leader.probes.retain(|_, (_, result)| matches!(result, ProbeResult::Failed(_)));
        }
    }

    /// Records the operator's order to take over; `None` withdraws it.
    pub(super) fn set_order(&self, order: Option<TakeoverOrder>) {
        self.order.send_replace(order);
    }

    /// Judges the brokers by everything that is known.
    pub(super) fn assess(
        &self,
        image: &MetadataImage,
        watched: Option<&BTreeMap<NodeId, BrokerPresence>>,
    ) -> ReadinessAssessment {
        let assessment = {
            let sessions = self.sessions();
            let settings = self.settings.borrow();
            let sessions = sessions.borrow();
            let view = ClusterView { image, watched, sessions: &sessions, settings: &settings };
            assess(&view, &self.assigned.borrow(), self.service)
        };
        if !self.has_channel || image.zk_migration_state() != ZkMigrationState::PreMigration {
            return assessment.with_delivery_failures(&self.delivery_failures.borrow());
        }
        let (probes, left_out) = self.probes_and_left_out(image);
        assessment.with_probes(&probes).leaving_out(&left_out)
    }

    /// The probe results for the broker processes that are registered in `image`, and the brokers that the operator's
    /// order leaves out. Both count only under the present leadership.
    fn probes_and_left_out(&self, image: &MetadataImage) -> (BTreeMap<NodeId, ProbeResult>, BTreeSet<NodeId>) {
        let leader = self.leader_sessions.lock();
        let Some(leader) = leader.as_ref() else { return Default::default() };
        let is_registered = |id, run| image.cluster().broker(id).is_some_and(|broker| broker.incarnation_id == run);
        let probes = leader.probes.iter().filter(|(id, (run, _))| is_registered(**id, *run));
        let order = self.order.borrow().clone().filter(|order| order.epoch == leader.leadership.epoch);
        (
            probes.map(|(id, (_, result))| (*id, result.clone())).collect(),
            order.map(|order| order.excluded_brokers).unwrap_or_default(),
        )
    }

    /// As [`Self::assess`], with the brokers that are present now; `None` while they are unknown.
    pub(super) fn assess_now(&self, image: &MetadataImage) -> Option<ReadinessAssessment> {
        self.brokers.borrow().known().map(|brokers| self.assess(image, Some(brokers)))
    }

    fn inputs(&self) -> RegistrarInputs {
        RegistrarInputs {
            watched: self.present.subscribe(),
            sessions: self.sessions(),
            settings: self.settings.subscribe(),
        }
    }

    /// The brokers in `/brokers/ids`; `None` while they are unknown.
    pub(super) fn present(&self) -> watch::Receiver<Option<PresentBrokers>> {
        self.present.subscribe()
    }

    /// The settings that the rules of [`broker_registry`] need.
    pub(super) fn settings(&self) -> RegistrySettings {
        self.settings.borrow().clone()
    }
}

/// The registrar of a leadership, while it runs.
pub(super) struct RunningRegistrar {
    leadership: KraftLeadership,
    work: Option<BoxFuture<'static, Error>>,
    report: watch::Receiver<RegistrarReport>,
}

impl RunningRegistrar {
    fn start(log: Arc<dyn MetadataLog>, leadership: KraftLeadership, registry: &BrokerRegistry) -> Self {
        let (registrar, report) = BrokerRegistrar::new(log, leadership, registry.inputs());
        Self { leadership, work: Some(Box::pin(registrar.run())), report }
    }

    pub(super) fn report(&self) -> RegistrarReport {
        self.report.borrow().clone()
    }

    /// Starts or stops the registrar as needed. A leader registers brokers if its decision concerns a migration, from
    /// the log's first records on. (So does Kafka.)
    pub(super) fn start_or_stop(
        running: Option<Self>,
        log: &Arc<dyn MetadataLog>,
        driver: &MigrationDriver,
        registry: &BrokerRegistry,
    ) -> Option<Self> {
        let serves_brokers = registry.service == BrokerServiceKind::Served;
        let finding = LogFinding::of(&log.image());
        let should_register = match driver.decision {
            Some(decision) => registers_after(decision, serves_brokers),
            None => serves_brokers && driver.failure_kind.is_some() && registers_without_decision(finding),
        };
        if !should_register {
            return None;
        }
        let leadership = driver.leadership?;
        match running {
            Some(running) if running.leadership == leadership => Some(running),
            _ if registers_in(finding, serves_brokers) => Some(Self::start(Arc::clone(log), leadership, registry)),
            _ => None,
        }
    }
}

/// Whether brokers are registered in a log in this state. They never are before its first record. After the migration,
/// and in a cluster that never had one, they are only if this controller serves brokers.
fn registers_in(log: LogFinding, serves_brokers: bool) -> bool {
    match log {
        LogFinding::Pre | LogFinding::Migration => true,
        LogFinding::Born | LogFinding::Post => serves_brokers,
        LogFinding::Empty | LogFinding::PreFilled => false,
    }
}

/// Whether brokers are registered although the survey of ZooKeeper, which decides, has failed. Once everything is copied
/// they depend on the log: a broker that dies must be fenced, and one that starts must be let in, for as long as
/// ZooKeeper is unavailable.
///
/// No broker is registered before the first survey of ZooKeeper, nor if that survey found another controller or newer
/// metadata: such a log may lack topics, and a KRaft broker that starts with it sets their replicas aside as strays.
fn registers_without_decision(log: LogFinding) -> bool {
    log == LogFinding::Migration
}

/// Whether a leader that has made this decision registers brokers.
fn registers_after(decision: DriverDecision, serves_brokers: bool) -> bool {
    match decision {
        DriverDecision::Finalized | DriverDecision::PlainKRaft => serves_brokers,
        DriverDecision::WaitForControllers
        | DriverDecision::WaitForBrokers
        | DriverDecision::ResumeCopy
        | DriverDecision::DualWrite
        | DriverDecision::DualWriteDisagreed
        | DriverDecision::DualWriteToFinalize => true,
        DriverDecision::LookAtZooKeeper
        | DriverDecision::BootstrapKRaft
        | DriverDecision::BootstrapMigration
        | DriverDecision::Deposed
        | DriverDecision::ZkGoverned
        | DriverDecision::RefuseBornInKRaft
        | DriverDecision::RefuseFilledLog
        | DriverDecision::RefuseFrozen
        | DriverDecision::RefuseMarker
        | DriverDecision::RefuseOldCopy => false,
    }
}

/// Runs the registrar. Returns when its report has changed, or when it has ended. Never resolves while there is none.
pub(super) async fn drive_registrar(registering: &mut Option<RunningRegistrar>) {
    let Some(RunningRegistrar { work, report, .. }) = registering else { return std::future::pending().await };
    let ended = async {
        match work {
            Some(work) => work.await,
            None => std::future::pending().await,
        }
    };
    tokio::select! {
        biased;
        changed = report.changed() => {
            if changed.is_err() {
                // It has ended and reported the reason.
                std::future::pending::<()>().await;
            }
            return;
        }
        error = ended => {
            // The leadership or the log was lost, which the loop learns from the log itself.
            tracing::debug!(error = crate::failure::chain(&error), "registering ended");
        }
    }
    *work = None;
}
