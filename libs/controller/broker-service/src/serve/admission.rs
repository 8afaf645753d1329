//! Which brokers may read the log, and register in KRaft mode, while a migration runs.
//!
//! A broker in KRaft mode sets aside every replica that its first metadata lacks, or has with another topic id. It does
//! that without waiting for its registration (`BrokerServer.startup`; seen with Kafka 4.4), so refusing the
//! registration alone protects nothing. Instead, **a broker gets the log only once it is registered in KRaft mode**,
//! and that registration is refused in these cases:
//!
//! | the broker | what it would set aside |
//! | --- | --- |
//! | starts before the copy | every replica, because the log has no topics yet |
//! | has replicas, and its topic ids were never compared | those with another id |
//! | already has a metadata log | topics that are missing in that log of an earlier attempt, which it would take for ours |
//!
//! Brokers with migration settings fetch the log too, and Kafka's controllers give it to them. We don't: they have no
//! use for it, and if they had it, we could not recognize the last case, because two attempts may have the same offsets
//! and epochs.
//!
//! While the cluster has brokers before Kafka 3.5, a broker in KRaft mode must also run with the Java agent, at every
//! start (`docs/guides/old-releases.md`). Otherwise it is not registered and stays fenced, so it neither leads a
//! partition nor coordinates a group.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use broker_registry::RegistrationRefusal;
use kafka_config::OldestRelease;
use metadata_core::id::NodeId;
use metadata_core::image::MetadataImage;
use metadata_core::record::ZkMigrationState;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep};

use super::CurrentBrokers;

/// The feature that the Java agent adds to a broker's registration. It is not written into the log.
pub(super) const AGENT_FEATURE: &str = "zk2kraft.agent";

/// A broker that has not asked for the log for this long is forgotten.
const APPLICANT_TTL: Duration = Duration::from_secs(300);

/// How long a registration waits for its broker's next request for the log. Brokers ask twice a second.
const FETCH_WAIT_MAX: Duration = Duration::from_secs(2);

/// How often a waiting registration checks for that request.
const ADMISSION_POLL: Duration = Duration::from_millis(20);

/// A broker that asks for the log, and is not registered in KRaft mode.
#[derive(Debug, Clone)]
struct LogApplicant {
    /// Whether the broker already has a metadata log: it has records, or knows a later leader epoch than this
    /// controller.
    has_a_log: bool,
    /// Why it was last turned away.
    refusal: Option<RegistrationRefusal>,
    last_fetch_at: Instant,
}

/// Applies this module's rules.
pub(super) struct BrokerAdmission {
    /// The brokers whose topic ids were never compared with the log's.
    uncompared: CurrentBrokers,
    /// The brokers that are known to be in `/brokers/ids`.
    in_zookeeper: CurrentBrokers,
    oldest_release: OldestRelease,
    applicants: Mutex<BTreeMap<NodeId, LogApplicant>>,
    /// When each broker was last refused because it lacks the agent.
    without_agent: Mutex<BTreeMap<NodeId, Instant>>,
}

/// Whether the registered run of a broker may read the log. Tools always may; they fetch with a negative id.
fn may_read(image: &MetadataImage, id: NodeId) -> bool {
    // Only the log's first records say whether it is for a migration. Until they exist, assume that it is, because a
    // waiting fetch would get them as soon as they are written.
    let may_be_migrating = image.features().metadata_version().is_none()
        || matches!(image.zk_migration_state(), ZkMigrationState::PreMigration | ZkMigrationState::Migration);
    let is_tool = id.0 < 0;
    let is_in_kraft_mode = image.cluster().broker(id).is_some_and(|broker| !broker.is_migrating_zk_broker);
    is_tool || !may_be_migrating || is_in_kraft_mode
}

/// Checks a registration in KRaft mode by this module's table. `has_a_log` is `None` if the broker has not fetched yet.
fn check_kraft_mode(
    image: &MetadataImage,
    id: NodeId,
    has_a_log: Option<bool>,
    uncompared: &BTreeSet<NodeId>,
) -> Result<(), RegistrationRefusal> {
    if may_read(image, id) {
        return Ok(());
    }
    // The registrar refuses this too, but it may only decide after the copy. By then the next rule would have been
    // checked against an image without topics.
    if image.zk_migration_state() == ZkMigrationState::PreMigration {
        return Err(RegistrationRefusal::NotBeforeTheCopy);
    }
    if uncompared.contains(&id) && image.topics().tally().brokers().any(|with_replicas| with_replicas == id) {
        return Err(RegistrationRefusal::TopicIdsNotCompared);
    }
    match has_a_log {
        Some(false) => Ok(()),
        Some(true) => Err(RegistrationRefusal::LogOfAnotherAttempt),
        None => Err(RegistrationRefusal::LogNotRequested),
    }
}

impl BrokerAdmission {
    pub(super) fn new(uncompared: CurrentBrokers, in_zookeeper: CurrentBrokers, oldest_release: OldestRelease) -> Self {
        Self { uncompared, in_zookeeper, oldest_release, applicants: Mutex::default(), without_agent: Mutex::default() }
    }

    /// The brokers that were refused in the last minutes because they lack the agent.
    fn without_agent(&self) -> MutexGuard<'_, BTreeMap<NodeId, Instant>> {
        let mut refused = self.without_agent.lock();
        refused.retain(|_, asked| asked.elapsed() < APPLICANT_TTL);
        refused
    }

    /// Checks whether a broker that asks to be registered in KRaft mode has the agent, if it needs it.
    ///
    /// # Errors
    /// The broker needs the agent, and was started without it.
    pub(super) fn check_agent(&self, id: NodeId, has_agent: bool) -> Result<(), RegistrationRefusal> {
        if has_agent || !self.oldest_release.get().needs_agent() {
            self.without_agent().remove(&id);
            return Ok(());
        }
        self.without_agent().insert(id, Instant::now());
        Err(RegistrationRefusal::AgentMissing)
    }

    /// Whether the process that fetches with this broker id gets the log.
    ///
    /// A broker that has gone back to ZooKeeper mode fetches while the log still has its fenced registration from KRaft
    /// mode. It is recognized by its znode, which it creates before its first fetch.
    pub(super) fn may_fetch(&self, image: &MetadataImage, id: NodeId) -> bool {
        let is_fenced = image.cluster().broker(id).is_some_and(|broker| broker.fenced);
        let is_back_in_zookeeper_mode = || is_fenced && (self.in_zookeeper)().contains(&id);
        may_read(image, id) && !is_back_in_zookeeper_mode()
    }

    fn applicants(&self) -> MutexGuard<'_, BTreeMap<NodeId, LogApplicant>> {
        self.applicants.lock()
    }

    /// Notes a request for the log.
    pub(super) fn note_fetch(&self, image: &MetadataImage, id: NodeId, has_a_log: bool) {
        let now = Instant::now();
        let mut applicants = self.applicants();
        let before = applicants.remove(&id);
        if may_read(image, id) {
            return;
        }
        if before.is_none() {
            applicants.retain(|_, applicant| now.duration_since(applicant.last_fetch_at) < APPLICANT_TTL);
        }

        let refusal = match before.filter(|before| before.has_a_log == has_a_log) {
            Some(before) => before.refusal,
            // Don't wait for a registration request to report this. A broker that knows a later epoch follows none of
            // our leaders, and so never sends one.
            None if has_a_log => {
                let refusal = RegistrationRefusal::LogOfAnotherAttempt;
                tracing::warn!(code = %refusal.code().about(id), broker = %id, %refusal, "a broker does not get the log");
                Some(refusal)
            }
            None => None,
        };
        applicants.insert(id, LogApplicant { has_a_log, refusal, last_fetch_at: now });
    }

    /// Checks a request to be registered in KRaft mode. It waits for the broker's next request for the log, because the
    /// last one may be from the process that ran in ZooKeeper mode.
    ///
    /// # Errors
    /// A case in this module's table applies; or the broker has not fetched in time, and will ask again.
    pub(super) async fn check_kraft_mode(&self, image: &MetadataImage, id: NodeId) -> Result<(), RegistrationRefusal> {
        let began = Instant::now();
        let uncompared = (self.uncompared)();
        loop {
            let has_a_log = self
                .applicants()
                .get(&id)
                .filter(|applicant| applicant.last_fetch_at >= began)
                .map(|applicant| applicant.has_a_log);
            let outcome = check_kraft_mode(image, id, has_a_log, &uncompared);
            if outcome != Err(RegistrationRefusal::LogNotRequested) || began.elapsed() >= FETCH_WAIT_MAX {
                self.applicants().entry(id).and_modify(|applicant| applicant.refusal = outcome.clone().err());
                return outcome;
            }
            sleep(ADMISSION_POLL).await;
        }
    }

    /// The brokers that were turned away in the last minutes, and why.
    pub(super) fn refusals(&self) -> BTreeMap<NodeId, RegistrationRefusal> {
        let applicants = self.applicants();
        let recent = applicants.iter().filter(|(_, applicant)| applicant.last_fetch_at.elapsed() < APPLICANT_TTL);
        let mut refusals: BTreeMap<_, _> =
            recent.filter_map(|(id, applicant)| Some((*id, applicant.refusal.clone()?))).collect();
        refusals.extend(self.without_agent().keys().map(|id| (*id, RegistrationRefusal::AgentMissing)));
        refusals
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use RegistrationRefusal::{LogNotRequested, LogOfAnotherAttempt, NotBeforeTheCopy, TopicIdsNotCompared};
    use ZkMigrationState::{Migration, PostMigration, PreMigration};
    use decisions::testkit::{broker, image, partition};
    use metadata_core::record::RegisterBrokerRecord;

    use super::*;

    /// How a broker is registered.
    #[derive(Debug, Clone, Copy)]
    enum Entry {
        Missing,
        InZooKeeperMode,
        InKraftMode,
    }

    /// Broker 7 has a replica.
    fn cluster(state: ZkMigrationState, id: i32, entry: Entry) -> MetadataImage {
        let old = RegisterBrokerRecord { is_migrating_zk_broker: true, ..broker(id) };
        let registration = match entry {
            Entry::Missing => None,
            Entry::InZooKeeperMode => Some(old),
            Entry::InKraftMode => Some(broker(id)),
        };
        image(state, registration.map(Into::into).into_iter().chain([partition(0, &[7], &[7], -1).into()]))
    }

    #[test]
    fn only_a_broker_that_is_registered_in_kraft_mode_gets_the_log() {
        for (state, entry, expected) in [
            (PreMigration, Entry::Missing, false),
            (PreMigration, Entry::InZooKeeperMode, false),
            (Migration, Entry::Missing, false),
            (Migration, Entry::InZooKeeperMode, false),
            (Migration, Entry::InKraftMode, true),
            (PostMigration, Entry::Missing, true),
        ] {
            let image = cluster(state, 7, entry);
            assert_eq!(may_read(&image, NodeId(7)), expected, "{state} {entry:?}");
            assert!(may_read(&image, NodeId::NONE));
        }
        assert!(!may_read(&MetadataImage::empty(), NodeId(7)), "its first records may begin a migration");
    }

    #[test]
    fn a_broker_that_has_gone_back_does_not_get_the_log_of_its_run_in_kraft_mode() {
        let admission =
            BrokerAdmission::new(Arc::new(BTreeSet::new), Arc::new(|| [NodeId(7)].into()), OldestRelease::default());
        for (id, expected) in [(7, false), (8, true)] {
            let stopped = image(Migration, [RegisterBrokerRecord { fenced: true, ..broker(id) }.into()]);
            assert_eq!(admission.may_fetch(&stopped, NodeId(id)), expected, "broker {id}");
        }
    }

    #[test]
    fn a_broker_that_would_set_replicas_aside_is_not_registered_in_kraft_mode() {
        let empty = Some(false);
        let full = Some(true);
        for (what, id, state, entry, has_a_log, is_uncompared, expected) in [
            ("an ordinary restart", 7, Migration, Entry::InZooKeeperMode, empty, false, None),
            ("nothing is copied", 7, PreMigration, Entry::Missing, empty, false, Some(NotBeforeTheCopy)),
            ("it was down at the takeover", 7, Migration, Entry::Missing, empty, true, Some(TopicIdsNotCompared)),
            ("it has run with other ids", 7, Migration, Entry::InZooKeeperMode, empty, true, Some(TopicIdsNotCompared)),
            ("it has no replicas", 8, Migration, Entry::Missing, empty, true, None),
            ("it has got its replicas in KRaft mode", 7, Migration, Entry::InKraftMode, full, true, None),
            (
                "a log from before a rollback",
                7,
                Migration,
                Entry::InZooKeeperMode,
                full,
                false,
                Some(LogOfAnotherAttempt),
            ),
            ("its log is unknown", 7, Migration, Entry::InZooKeeperMode, None, false, Some(LogNotRequested)),
            ("there is no ZooKeeper mode any more", 7, PostMigration, Entry::Missing, full, true, None),
        ] {
            let uncompared = is_uncompared.then_some(NodeId(id)).into_iter().collect();
            let outcome = check_kraft_mode(&cluster(state, id, entry), NodeId(id), has_a_log, &uncompared);
            assert_eq!(outcome.err(), expected, "{what}");
        }
    }

    #[test]
    fn beside_old_brokers_one_without_the_agent_is_refused_and_reported_until_it_has_it() {
        use kafka_config::BrokerRelease::{V3_4, V3_5};
        let id = NodeId(7);
        assert_eq!(admission(V3_5.into()).check_agent(id, false), Ok(()));
        let admission = admission(V3_4.into());
        assert_eq!(admission.check_agent(id, false), Err(RegistrationRefusal::AgentMissing));
        assert_eq!(admission.refusals(), [(id, RegistrationRefusal::AgentMissing)].into());
        assert_eq!((admission.check_agent(id, true), admission.refusals()), (Ok(()), BTreeMap::new()));
    }

    fn admission(oldest_release: OldestRelease) -> BrokerAdmission {
        BrokerAdmission::new(Arc::new(BTreeSet::new), Arc::new(BTreeSet::new), oldest_release)
    }

    #[test]
    fn a_foreign_log_is_reported_until_the_broker_comes_without_it() {
        let admission = admission(OldestRelease::default());
        let id = NodeId(7);
        let image = cluster(Migration, 7, Entry::InZooKeeperMode);
        admission.note_fetch(&image, id, true);
        assert_eq!(admission.refusals(), [(id, LogOfAnotherAttempt)].into());
        admission.note_fetch(&image, id, false);
        assert_eq!(admission.refusals(), BTreeMap::new());
    }

    #[tokio::test(start_paused = true)]
    async fn what_an_earlier_process_had_says_nothing_about_the_one_that_registers() {
        for (has_a_log, expected) in
            [(Some(false), None), (Some(true), Some(LogOfAnotherAttempt)), (None, Some(LogNotRequested))]
        {
            let admission = admission(OldestRelease::default());
            let id = NodeId(7);
            let image = cluster(Migration, 7, Entry::InZooKeeperMode);
            admission.note_fetch(&image, id, false);
            sleep(Duration::from_secs(10)).await;
            let fetches = async {
                sleep(Duration::from_millis(500)).await;
                if let Some(has_a_log) = has_a_log {
                    admission.note_fetch(&image, id, has_a_log);
                }
            };
            assert_eq!(tokio::join!(admission.check_kraft_mode(&image, id), fetches).0.err(), expected);
        }
    }
}
