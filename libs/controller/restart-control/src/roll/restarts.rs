//! What a restart into KRaft mode must preserve: the settings with which a broker runs, how its listeners answer, and
//! the messages that only it has.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use control_protocol::roll::{
    ListenerChange, ListenerOutcome, MessageState, RestartBaseline, RollDirection, RollReport,
};
use diagnostics::{AcceptedFindings, Code, MissingFact};
use futures::future::join_all;
use kafka_config::BrokerRelease;
use kafka_config::kraft_mode::needed_at_start;
use kafka_wire::client::{
    BrokerSettings, ChannelSecurity, ListenerAnswer, ListenerProbe, PartitionName, read_end_offsets,
    read_start_settings, try_listener,
};
use kafka_wire::error::ChannelError;
use kafka_wire::network::NetworkTransport;
use metadata_core::id::{IncarnationId, NodeId};
use metadata_core::image::{BrokerRegistration, ListenerEndpoint, MetadataImage};
use metadata_core::log::MetadataLog;
use metadata_core::record::ZkMigrationState;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep, timeout};

use super::LedgerKeeper;
use super::downtime::{DowntimeTracker, is_refusing_connections};
use super::end_offset_files::EndOffsetFiles;
use super::end_offsets::{EndOffsets, LeaderEpochs, sole_replicas};

/// How often the listeners of fenced brokers are tried.
const TRIED_EVERY: Duration = Duration::from_secs(1);

/// How often end offsets are noted, besides just before a restart.
const NOTED_EVERY: Duration = Duration::from_secs(30);

/// Partitions that were empty so far are queried after every pause, because the loss of their first messages could
/// otherwise not be detected. The pause is `EMPTY_PAUSE_FACTOR` times as long as the last round took, but at least
/// `EMPTY_PAUSE` and at most `NOTED_EVERY`.
const EMPTY_PAUSE: Duration = Duration::from_secs(1);
const EMPTY_PAUSE_FACTOR: u32 = 20;

/// The pause after a failure is longer, because repeated logins with wrong credentials may lock an account.
const NOTED_AFTER_FAILURE: Duration = Duration::from_secs(300);

/// How long a broker may take to report end offsets.
const ANSWERED_WITHIN: Duration = Duration::from_secs(5);

/// How each listener answers after a restart, by its name.
type ListenerOutcomes = BTreeMap<String, ListenerOutcome>;

/// How the listeners of a broker answered.
#[derive(Clone)]
struct ListenerBaseline {
    /// The answers before the restart, of the listeners that can be compared.
    before: BTreeMap<String, ListenerAnswer>,
    /// Once the listeners have answered no worse than before: the broker's process, and the outcomes.
    proved: Option<(IncarnationId, ListenerOutcomes)>,
}

/// When one run of a broker is next asked about all its partitions, and whether it has failed to answer.
struct QuerySchedule {
    due: Instant,
    has_failed: bool,
}

/// Remembers how brokers were before their restart. Only the controller that was asked knows their listeners; end
/// offsets and downtimes are observed by every controller, so that the next leader has them too.
pub struct RestartTracker {
    ledger: Arc<LedgerKeeper>,
    security: ChannelSecurity,
    inter_broker_listener: String,
    listener_baselines: Mutex<BTreeMap<NodeId, ListenerBaseline>>,
    end_offsets: EndOffsetFiles,
    downtimes: Mutex<DowntimeTracker>,
}

impl RestartTracker {
    /// A tracker that keeps the end offsets in files in `folder`.
    pub fn new(
        security: ChannelSecurity,
        inter_broker_listener: String,
        folder: PathBuf,
        ledger: Arc<LedgerKeeper>,
    ) -> Self {
        Self {
            ledger,
            security,
            inter_broker_listener,
            listener_baselines: Mutex::default(),
            end_offsets: EndOffsetFiles::new(folder),
            downtimes: Mutex::default(),
        }
    }

    /// A warning for each file with end offsets that can't be read.
    pub fn describe_unreadable_files(&self) -> Vec<String> {
        self.end_offsets.describe_unreadable()
    }

    fn is_going_back(&self) -> bool {
        self.ledger.read().is_ok_and(|ledger| ledger.direction() == RollDirection::Back)
    }

    /// Whether a broker runs in the mode that the cluster is moving to. Its end offsets are noted before that, and
    /// compared afterwards.
    fn is_in_target_mode(&self, image: &MetadataImage, id: NodeId) -> bool {
        image
            .cluster()
            .broker(id)
            .is_some_and(|broker| !broker.fenced && broker.is_migrating_zk_broker == self.is_going_back())
    }

    fn lock_listener_baselines(&self) -> MutexGuard<'_, BTreeMap<NodeId, ListenerBaseline>> {
        self.listener_baselines.lock()
    }

    /// Observes the brokers in ZooKeeper mode during dual-write: which are down, and how far the partitions are written
    /// that only one of them has. Runs until it is dropped.
    pub async fn observe(self: Arc<Self>, log: Arc<dyn MetadataLog>) {
        let network = self.security.network();
        let downtimes = async {
            loop {
                let image = log.image();
                let tried = list_brokers_during_dual_write(&image)
                    .into_iter()
                    .filter(|(_, broker)| broker.is_migrating_zk_broker && broker.fenced)
                    .map(async |(id, _)| {
                        let is_refusing = is_refusing_connections(&*network, self.endpoint(&image, id)?).await;
                        if is_refusing { Some(id) } else { None }
                    });
                let refusing = join_all(tried.collect::<Vec<_>>()).await;
                self.downtimes.lock().record(refusing.into_iter().flatten(), Instant::now());
                drop(image);
                sleep(TRIED_EVERY).await;
            }
        };
        tokio::join!(downtimes, self.observe_end_offsets(log.as_ref()));
    }

    async fn observe_end_offsets(&self, log: &dyn MetadataLog) {
        let mut schedules: BTreeMap<(NodeId, IncarnationId), QuerySchedule> = BTreeMap::new();
        loop {
            let image = log.image();
            let began = Instant::now();
            let running = list_brokers_during_dual_write(&image).into_iter().filter(|(_, broker)| !broker.fenced);
            let mut running: Vec<_> = running.map(|(id, broker)| (id, broker.incarnation_id)).collect();
            schedules.retain(|run, _| running.contains(run));

            // It is too late to measure a broker that was already restarted. But if it has no entry, and is not the
            // only in-sync replica of any partition, it gets an empty entry below, unless that would hide an unreadable one.
            let measured: BTreeSet<NodeId> = self.end_offsets.load_all().await.keys().copied().collect();
            let had_entry = |id: &NodeId| measured.contains(id) || self.end_offsets.is_unreadable(*id);
            running.retain(|(id, _)| !self.is_in_target_mode(&image, *id) || !had_entry(id));
            let mut epochs_by_broker = if running.is_empty() { BTreeMap::new() } else { sole_replicas(&image) };

            for run @ (id, _) in running {
                if let Some(epochs) = epochs_by_broker.remove(&id) {
                    let schedule = schedules.entry(run).or_insert(QuerySchedule { due: began, has_failed: false });
                    self.note_due_end_offsets(&image, id, epochs, schedule, began).await;
                } else if !measured.contains(&id) {
                    // An update that changes nothing creates the empty entry.
                    self.end_offsets.update(id, |_| {}).await;
                }
            }

            drop(image);
            sleep((began.elapsed() * EMPTY_PAUSE_FACTOR).clamp(EMPTY_PAUSE, NOTED_EVERY)).await;
        }
    }

    /// Asks a broker for end offsets: for all of `epochs` if that is due at `began`, the start of this round, and
    /// otherwise only for the partitions that were empty so far.
    async fn note_due_end_offsets(
        &self,
        image: &MetadataImage,
        id: NodeId,
        mut epochs: LeaderEpochs,
        schedule: &mut QuerySchedule,
        began: Instant,
    ) {
        let is_due = began >= schedule.due;
        if self.is_in_target_mode(image, id) || (schedule.has_failed && !is_due) {
            return;
        }

        if is_due {
            *schedule = QuerySchedule { due: began + NOTED_EVERY, has_failed: false };
        } else if let Some(known) = self.end_offsets.load_all().await.get(&id) {
            epochs = known.still_empty(image, epochs);
        }
        if epochs.is_empty() {
            return;
        }

        if let Err(reason) = self.note_end_offsets(image, id, &epochs).await {
            tracing::debug!(broker = %id, %reason, "end offsets were not noted");
            *schedule = QuerySchedule { due: began + NOTED_AFTER_FAILURE, has_failed: true };
        }
    }

    /// Whether a broker's listener has refused every connection for some time.
    pub fn is_down(&self, id: NodeId) -> bool {
        self.downtimes.lock().is_down(id)
    }

    fn endpoint<'a>(&self, image: &'a MetadataImage, id: NodeId) -> Option<&'a ListenerEndpoint> {
        image.cluster().broker(id)?.endpoints.get(&self.inter_broker_listener)
    }

    async fn read_ends(
        &self,
        image: &MetadataImage,
        id: NodeId,
        epochs: &LeaderEpochs,
    ) -> Result<BTreeMap<PartitionName, i64>, ChannelError> {
        let endpoint = self
            .endpoint(image, id)
            .ok_or_else(|| ChannelError::transient(format!("it has no listener {}", self.inter_broker_listener)))?;
        let timed_out = |_| format!("it did not respond within {} s", ANSWERED_WITHIN.as_secs());
        timeout(ANSWERED_WITHIN, read_end_offsets(endpoint, &self.security, epochs)).await.map_err(timed_out)?
    }

    /// Reads and records a broker's end offsets. Returns the number of partitions for which it has reported none.
    async fn note_end_offsets(
        &self,
        image: &MetadataImage,
        id: NodeId,
        epochs: &LeaderEpochs,
    ) -> Result<usize, ChannelError> {
        let ends = self.read_ends(image, id, epochs).await;
        match ends.as_ref().ok().filter(|ends| !ends.is_empty()) {
            Some(ends) => self.end_offsets.update(id, |known| known.record(image, epochs, ends)).await,
            None => self.end_offsets.forget_if_empty(id).await,
        }
        Ok(epochs.len().saturating_sub(ends?.len()))
    }

    /// Fails with the reason if the end offsets of some of the partitions could not be noted.
    async fn note_all_end_offsets(
        &self,
        image: &MetadataImage,
        id: NodeId,
        epochs: &LeaderEpochs,
    ) -> Result<(), String> {
        match self.note_end_offsets(image, id, epochs).await {
            Ok(0) => Ok(()),
            Ok(unknown) => Err(format!("it has none for {unknown} of them")),
            Err(why) => Err(why.to_string()),
        }
    }

    /// Compares the end offsets of restarted brokers with those from before, and adds the result to `report`. A broker
    /// that has shown that it has lost nothing is not compared again.
    pub async fn compare_end_offsets(&self, image: &MetadataImage, report: &mut RollReport) {
        let (restarted, unmeasured) = {
            let known = self.end_offsets.load_all().await;
            let restarted = known
                .iter()
                .filter(|(id, _)| self.is_in_target_mode(image, **id))
                .map(|(id, ends)| (*id, ends.clone()));
            // Missing measurements must never block a rollback.
            let is_unknown =
                |id: &NodeId| !self.is_going_back() && self.is_in_target_mode(image, *id) && !known.contains_key(id);
            let mut unmeasured: BTreeSet<_> =
                list_brokers_during_dual_write(image).into_iter().map(|(id, _)| id).filter(is_unknown).collect();
            // A missing measurement matters only for a broker that is the only in-sync replica of some partition, or
            // may have been according to a file that can't be read.
            if !unmeasured.is_empty() {
                let sole = sole_replicas(image);
                unmeasured.retain(|id| sole.contains_key(id) || self.end_offsets.is_unreadable(*id));
            }
            (restarted.collect::<Vec<_>>(), unmeasured)
        };

        for id in unmeasured {
            report.broker_mut(id).messages = MessageState::Unmeasured;
        }

        for (id, before) in restarted {
            let mut ends = BTreeMap::new();
            for (leader, epochs) in before.epochs_by_leader(image) {
                match self.read_ends(image, leader, &epochs).await {
                    Ok(more) => ends.extend(more),
                    Err(reason) => tracing::debug!(broker = %leader, %reason, "end offsets can't be compared now"),
                }
            }
            let messages = before.compare(image, &ends);
            if messages == MessageState::Kept {
                self.end_offsets.update(id, |known| *known = EndOffsets::default()).await;
            }
            report.broker_mut(id).messages = messages;
        }
    }

    /// Discards the baseline of each restarted broker for which the operator accepts changed listeners or lost
    /// messages.
    pub async fn accept(&self, image: &MetadataImage, accepted: &AcceptedFindings) {
        let is_changed = |id| running_kraft_broker(image, id).is_some() && accepted.covers(Code::ListenerChanged, id);
        self.lock_listener_baselines().retain(|id, _| !is_changed(*id));

        let brokers = image.cluster().brokers().map(|(id, _)| id);
        let restarted = Vec::from_iter(
            brokers.filter(|id| accepted.covers(Code::MessagesLost, id) && self.is_in_target_mode(image, *id)),
        );
        for id in restarted {
            self.end_offsets.update(id, |known| *known = EndOffsets::default()).await;
        }
    }

    /// Whether a broker runs in ZooKeeper mode, and [`Self::record_baseline`] has not looked at it yet.
    pub fn lacks_baseline(&self, image: &MetadataImage, id: NodeId) -> bool {
        let is_to_restart =
            image.cluster().broker(id).is_some_and(|broker| broker.is_migrating_zk_broker && !broker.fenced);
        is_to_restart && !self.lock_listener_baselines().contains_key(&id)
    }

    /// Looks at a broker that may be restarted next, and remembers its listeners and its end offsets. A
    /// broker that does not run can't be asked. `controller` is the controller's configuration.
    pub async fn record_baseline(
        &self,
        image: &MetadataImage,
        id: NodeId,
        controller: Result<String, MissingFact>,
        old_release: Option<BrokerRelease>,
    ) -> RestartBaseline {
        let needed_at_start = needed_at_start(image, id);
        let replicas_to_check =
            if old_release == Some(BrokerRelease::V2_8) { list_replica_names(image, id) } else { BTreeSet::new() };
        let metadata_level = image.features().metadata_version().map(|version| version.level());

        let registered = image.cluster().broker(id);
        let endpoint = registered.and_then(|broker| broker.endpoints.get(&self.inter_broker_listener));
        let Some(broker) = registered.filter(|broker| !broker.fenced) else {
            let started_with = Err(MissingFact::new("the broker is not running"));
            return RestartBaseline {
                needed_at_start,
                started_with,
                controller,
                silent: Vec::new(),
                old_release,
                replicas_to_check,
                metadata_level,
            };
        };

        let started_with = match endpoint {
            Some(endpoint) => read_start_settings(endpoint, id, &self.security).await.map_err(MissingFact::new),
            None => Err(MissingFact::new(format!("it has no listener {}", self.inter_broker_listener))),
        };

        let settings = BrokerSettings::of(
            started_with.iter().flatten().filter_map(|(key, value)| Some((&**key, value.as_deref()?))),
        );
        let choose_probe = |listener: &String| (listener.clone(), ListenerProbe::of_settings(&settings, listener));
        let expected = broker.endpoints.keys().map(choose_probe).collect();
        let mut before = try_listeners(&*self.security.network(), broker, &expected).await;

        // A sentence for each thing that can't be compared after the restart.
        let mut silent = Vec::new();
        for (listener, answer) in &before {
            if !answer.is_comparable()
                && let Some(refusal) = &answer.refusal
            {
                silent
                    .push(format!("listener {listener} of broker {id} can't be compared after the restart: {refusal}"));
            }
        }
        before.retain(|_, answer| answer.is_comparable());
        if broker.is_migrating_zk_broker {
            self.lock_listener_baselines().insert(id, ListenerBaseline { before, proved: None });
        }

        if !self.is_in_target_mode(image, id)
            && let Some(epochs) = sole_replicas(image).remove(&id)
            && let Err(why) = self.note_all_end_offsets(image, id, &epochs).await
        {
            silent.push(format!(
                "the end offsets of partitions that only broker {id} has can't be compared after the restart: {why}"
            ));
        }

        RestartBaseline {
            needed_at_start,
            started_with,
            controller,
            silent,
            old_release,
            replicas_to_check,
            metadata_level,
        }
    }

    /// Tries the listeners of restarted brokers, and adds the result to `report`. Once a broker's process has answered
    /// as before, it is not tried again.
    pub async fn check_listeners(&self, image: &MetadataImage, report: &mut RollReport) {
        let restarted: Vec<_> = {
            let baselines = self.lock_listener_baselines();
            let back = baselines
                .iter()
                .filter_map(|(id, baseline)| Some((*id, running_kraft_broker(image, *id)?.clone(), baseline.clone())));
            back.collect()
        };

        for (id, broker, baseline) in restarted {
            let outcomes = match baseline.proved {
                Some((incarnation, outcomes)) if incarnation == broker.incarnation_id => outcomes,
                _ => {
                    let known = baseline.before.iter();
                    let expected = known.map(|(name, answer)| (name.clone(), ListenerProbe::repeating(answer)));
                    let now = try_listeners(&*self.security.network(), &broker, &expected.collect()).await;
                    let outcomes = compare_listeners(&baseline.before, &now);
                    let is_worse = outcomes.values().any(|outcome| matches!(outcome, ListenerOutcome::Worse(_)));
                    if !is_worse && let Some(baseline) = self.lock_listener_baselines().get_mut(&id) {
                        baseline.proved = Some((broker.incarnation_id, outcomes.clone()));
                    }
                    outcomes
                }
            };
            report.broker_mut(id).listeners = Some(outcomes);
        }
    }
}

/// The partitions that have a replica on broker `id`, each as `orders-3`.
fn list_replica_names(image: &MetadataImage, id: NodeId) -> BTreeSet<String> {
    let topics = image.topics();
    let on_broker = topics.all_partitions().filter(|(_, partition)| partition.replicas.contains(&id));
    on_broker.filter_map(|(key, _)| Some(format!("{}-{}", topics.name(key.topic_id)?, key.partition))).collect()
}

/// The registered brokers during dual-write; none before and afterwards.
fn list_brokers_during_dual_write(image: &MetadataImage) -> Vec<(NodeId, &Arc<BrokerRegistration>)> {
    if image.zk_migration_state() != ZkMigrationState::Migration {
        return Vec::new();
    }
    image.cluster().brokers().collect()
}

/// The broker, if it is back in KRaft mode.
fn running_kraft_broker(image: &MetadataImage, id: NodeId) -> Option<&BrokerRegistration> {
    let broker = image.cluster().broker(id)?;
    if broker.fenced || broker.is_migrating_zk_broker { None } else { Some(broker) }
}

/// How each listener that could be tried before a restart answers now.
fn compare_listeners(
    before: &BTreeMap<String, ListenerAnswer>,
    now: &BTreeMap<String, ListenerAnswer>,
) -> ListenerOutcomes {
    let compare = |listener: &String, before: &ListenerAnswer| {
        let Some(now) = now.get(listener) else { return ListenerOutcome::Worse(ListenerChange::Gone) };
        match now.worse_than(before) {
            Some(difference) => ListenerOutcome::Worse(ListenerChange::OtherAnswer(difference)),
            None if now.has_other_certificate(before) => ListenerOutcome::NewCertificate,
            None => ListenerOutcome::AsBefore,
        }
    };
    before.iter().map(|(listener, before)| (listener.clone(), compare(listener, before))).collect()
}

/// Tries the listeners that are `expected`, each with its probe.
async fn try_listeners(
    network: &dyn NetworkTransport,
    broker: &BrokerRegistration,
    expected: &BTreeMap<String, ListenerProbe>,
) -> BTreeMap<String, ListenerAnswer> {
    let wanted = broker.endpoints.iter().filter_map(|(name, endpoint)| Some((name, endpoint, expected.get(name)?)));
    let tried =
        wanted.map(async |(name, endpoint, probe)| (name.clone(), try_listener(network, endpoint, probe).await));
    join_all(tried).await.into_iter().collect()
}
