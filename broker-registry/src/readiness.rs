//! Whether the controller role may be claimed with these brokers.
//!
//! | brokers that are present | who serves them | replicas on absent brokers | result |
//! | --- | --- | --- | --- |
//! | none | no controller | none | ready: the cluster is empty |
//! | any | any | some | not ready: those brokers are missing |
//! | some | no controller | any | not ready: claiming would leave them without a controller |
//! | all registered, and each has passed a probe | a channel | none | ready |
//! | one that was not probed yet, or can't be reached | a channel | any | not ready |
//! | some not registered | a channel | any | not ready: those are named |
//! | any | no controller, with the operator's consent | any | ready, and the report keeps naming the unserved brokers |
//! | any | any | on a controller's id | not ready: that id is a broker's, alive or not |
//! | one of another cluster, or two with one id | any | any | not ready |
//! | one that does not accept the controller's requests | a channel | any | not ready |
//!
//! The operator may leave out a broker that is missing or can't be reached ([`ReadinessAssessment::leaving_out`]).
//! Whether the operator has ordered the takeover at all is not checked here, but in the table of `migration::driver`.

use std::collections::{BTreeMap, BTreeSet};

use metadata_core::brokers::{BrokerIncarnation, BrokerPresence};
use metadata_core::id::NodeId;
use metadata_core::record::ZkMigrationState;

use crate::facts::{BrokerRecordFacts, MetadataMode};
use crate::incarnation::watched_czxid;
use crate::obstacles::{find_registration_obstacles, id_was_generated};
use crate::reasons::{BrokerWarning, UnreadyBroker, UnreadyReason};
use crate::view::ClusterView;

/// What sends requests to the brokers in ZooKeeper mode once this controller holds the controller role.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum BrokerServiceKind {
    /// Nothing. Brokers in the cluster would no longer get leaders elected, so their presence blocks the claim.
    None,
    /// Nothing, and the operator has confirmed that this is intended here (`--unserved-brokers`).
    UnservedAccepted,
    /// A broker channel. It sends to registered brokers only, so every broker that is present must be registered.
    Served,
}

/// What a probe found out about one run of a broker. Each reason is a clause about the broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProbeResult {
    /// It accepts the controller's requests, and its settings and its topic ids allow a takeover.
    Passed,
    /// It could not be asked anything: the connection, the login or the first request failed.
    Unreachable(String),
    /// It accepts the controller's requests, but a later check failed, for example that of its topic ids.
    Failed(String),
}

/// The result of the assessment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClaimReadiness {
    /// The claim may go on.
    Ready {
        /// The number of brokers that are present and served.
        served: usize,
        /// Brokers that are present but not served, with the operator's consent.
        unserved: Vec<NodeId>,
    },
    /// The claim must wait, for these reasons, in the order of the brokers' ids; never empty.
    Waiting(Vec<UnreadyBroker>),
}

fn decide_readiness(waiting: Vec<UnreadyBroker>, present: Vec<NodeId>, service: BrokerServiceKind) -> ClaimReadiness {
    if !waiting.is_empty() {
        return ClaimReadiness::Waiting(waiting);
    }
    match service {
        BrokerServiceKind::Served => ClaimReadiness::Ready { served: present.len(), unserved: Vec::new() },
        BrokerServiceKind::None | BrokerServiceKind::UnservedAccepted => {
            ClaimReadiness::Ready { served: 0, unserved: present }
        }
    }
}

/// A broker and its readiness.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerReadiness {
    /// What is known about it, with sources.
    pub facts: BrokerRecordFacts,
    /// The number of its replicas in ZooKeeper's assignments.
    pub replicas: u64,
    /// Every reason why the migration waits for it.
    pub unready: Vec<UnreadyReason>,
    /// What the operator should know about it.
    pub warnings: Vec<BrokerWarning>,
}

/// All brokers and their readiness.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadinessAssessment {
    /// Whether the claim may go on.
    pub readiness: ClaimReadiness,
    /// Every broker that is present, registered, or has replicas, in the order of their ids.
    #[doc(hidden)]
    pub brokers: Vec<BrokerReadiness>,
    service: BrokerServiceKind,
}

impl ReadinessAssessment {
    /// Adds the reasons why brokers don't accept the controller's requests (`failures`). For use after the copy.
    #[must_use]
    #[doc(hidden)]
    pub fn with_delivery_failures(self, failures: &BTreeMap<NodeId, String>) -> Self {
        self.with_extra_reasons(|broker| {
            if !broker.facts.in_zookeeper {
                return None;
            }
            failures.get(&broker.facts.id).cloned().map(UnreadyReason::CannotBeServed)
        })
    }

    /// Adds a reason to wait for every broker in `/brokers/ids` that has not passed a probe. For use before the copy.
    /// `probes` has the last result for each registered run of a broker. If a broker with replicas has failed a probe
    /// and then disappeared, that failure is still reported.
    #[must_use]
    #[doc(hidden)]
    pub fn with_probes(self, probes: &BTreeMap<NodeId, ProbeResult>) -> Self {
        self.with_extra_reasons(|broker| match (broker.facts.in_zookeeper, probes.get(&broker.facts.id)) {
            (true, Some(ProbeResult::Unreachable(why))) => Some(UnreadyReason::Unreachable(why.clone())),
            (is_present, Some(ProbeResult::Failed(why))) if is_present || broker.replicas > 0 => {
                Some(UnreadyReason::CannotBeServed(why.clone()))
            }
            // A broker that can't be registered is not probed, and has a better reason already.
            (true, None) if broker.unready.is_empty() => Some(UnreadyReason::NotProbed),
            _ => None,
        })
    }

    /// Stops waiting for the brokers in `left_out` if they are missing or can't be reached; those reasons become
    /// warnings. A running broker that has failed a probe still prevents the claim, because it could harm others: with
    /// an old protocol, for example, it would hand out producer ids twice.
    #[must_use]
    #[doc(hidden)]
    pub fn leaving_out(mut self, left_out: &BTreeSet<NodeId>) -> Self {
        for broker in self.brokers.iter_mut().filter(|broker| left_out.contains(&broker.facts.id)) {
            let is_present = broker.facts.in_zookeeper;
            let waived = broker.unready.extract_if(.., |reason| {
                let is_failure_of_absent_broker = !is_present && matches!(reason, UnreadyReason::CannotBeServed(_));
                reason.is_absence() || is_failure_of_absent_broker
            });
            broker.warnings.extend(waived.map(BrokerWarning::LeftOut));
        }
        self.reassess()
    }

    /// Adds the reason that `reason` returns for each broker, if any.
    fn with_extra_reasons(mut self, reason: impl Fn(&BrokerReadiness) -> Option<UnreadyReason>) -> Self {
        for broker in &mut self.brokers {
            broker.unready.extend(reason(broker));
        }
        self.reassess()
    }

    fn reassess(self) -> Self {
        Self::of(self.brokers, self.service)
    }

    fn of(brokers: Vec<BrokerReadiness>, service: BrokerServiceKind) -> Self {
        let waiting = brokers
            .iter()
            .flat_map(|broker| {
                broker.unready.iter().map(|reason| UnreadyBroker { id: broker.facts.id, reason: reason.clone() })
            })
            .collect();
        let present = brokers.iter().filter(|broker| broker.facts.in_zookeeper).map(|broker| broker.facts.id).collect();
        Self { readiness: decide_readiness(waiting, present, service), brokers, service }
    }

    /// The brokers that still run in ZooKeeper mode, as far as is known, in the order of their ids: finalization must
    /// wait for them. Brokers that are known only by their replicas count too.
    #[doc(hidden)]
    pub fn in_zookeeper_mode(&self) -> Vec<NodeId> {
        let is_in_kraft_mode =
            |facts: &BrokerRecordFacts| facts.mode.is_some_and(|mode| mode.value == MetadataMode::KRaft);
        let brokers =
            self.brokers.iter().filter(|broker| broker.facts.in_zookeeper || !is_in_kraft_mode(&broker.facts));
        brokers.map(|broker| broker.facts.id).collect()
    }
}

/// Judges everything that is known: which brokers are present, which are registered, which have replicas (assignments
/// are the only lasting list of brokers in ZooKeeper), and whether each may be registered. Don't call it while
/// `/brokers/ids` can't be read.
///
/// Every broker is listed with every reason; reasons that the operator has waived become warnings.
pub fn assess(
    view: &ClusterView<'_>,
    assigned: &BTreeMap<NodeId, u64>,
    service: BrokerServiceKind,
) -> ReadinessAssessment {
    let watched = view.watched.into_iter().flat_map(|brokers| brokers.keys().copied());
    let registered = view.image.cluster().brokers().map(|(id, _)| id);
    let ids: BTreeSet<_> =
        watched.chain(registered).chain(view.sessions.ids()).chain(assigned.keys().copied()).collect();

    let brokers: Vec<_> = ids
        .into_iter()
        .map(|id| assess_broker(id, view, assigned.get(&id).copied().unwrap_or_default(), service))
        .collect();
    ReadinessAssessment::of(brokers, service)
}

fn assess_broker(id: NodeId, view: &ClusterView<'_>, replicas: u64, service: BrokerServiceKind) -> BrokerReadiness {
    let facts = BrokerRecordFacts::gather(id, view);
    let mut reasons = match view.present(id) {
        Some(presence) => reasons_for_present_broker(id, presence, view, service),
        None => reasons_for_absent_broker(&facts, view, replicas),
    };

    // A clash with a controller's id is judged again here, because it also concerns absent brokers, and because only
    // here is the number of replicas known.
    let is_controller = view.settings.controllers.contains(&id);
    reasons.retain(|reason| !matches!(reason, UnreadyReason::HasTheControllersId { .. }));
    let is_broker = facts.in_zookeeper || facts.registered.is_some() || replicas > 0;
    if is_controller && is_broker {
        reasons.push(UnreadyReason::HasTheControllersId { replicas });
    }

    let is_waived =
        |reason: &UnreadyReason| service == BrokerServiceKind::UnservedAccepted && reason.is_waived_when_unserved();
    let (waived, mut unready): (Vec<_>, Vec<_>) = reasons.into_iter().partition(is_waived);
    let mut warnings: Vec<_> = waived.into_iter().map(BrokerWarning::Waived).collect();

    // Any client can use a broker's id. So an unauthorized request may explain why a broker is not ready, but must
    // never be the only reason.
    if let Some(principal) = view.sessions.unauthorized(id).map(str::to_owned) {
        if !unready.is_empty() {
            unready.push(UnreadyReason::Unauthorized { principal });
        } else if !facts.in_zookeeper {
            warnings.push(BrokerWarning::Unauthorized { principal });
        }
    }
    if facts.in_zookeeper {
        warnings.extend(collect_warnings(&facts, view));
    }
    BrokerReadiness { facts, replicas, unready, warnings }
}

fn reasons_for_present_broker(
    id: NodeId,
    presence: &BrokerPresence,
    view: &ClusterView<'_>,
    service: BrokerServiceKind,
) -> Vec<UnreadyReason> {
    let mut reasons = find_registration_obstacles(id, presence, view);
    if service != BrokerServiceKind::Served {
        reasons.push(UnreadyReason::Unserved);
    } else if reasons.is_empty() && !is_registered(id, presence, view) {
        reasons.push(UnreadyReason::NotRegistered);
    }
    reasons
}

/// Whether the log has this run of a broker in ZooKeeper mode, and not only an earlier one.
fn is_registered(id: NodeId, presence: &BrokerPresence, view: &ClusterView<'_>) -> bool {
    let registered = view.image.cluster().broker(id).filter(|registration| registration.is_migrating_zk_broker);
    registered.is_some_and(|registration| {
        watched_czxid(registration.incarnation_id)
            .is_none_or(|czxid| presence.incarnation == BrokerIncarnation::Znode { czxid })
    })
}

/// The reasons to wait for a broker that is not in `/brokers/ids`. It matters only if it has replicas.
///
/// Before the copy, the migration always waits for such a broker, because a broker that is down can't be probed. After
/// the copy it is enough, as in Kafka, that the broker was registered once, because it gets its requests when it
/// returns.
fn reasons_for_absent_broker(facts: &BrokerRecordFacts, view: &ClusterView<'_>, replicas: u64) -> Vec<UnreadyReason> {
    let is_before_copy = view.image.zk_migration_state() == ZkMigrationState::PreMigration;
    let is_missing = replicas > 0 && (is_before_copy || facts.registered.is_none());
    if is_missing { vec![UnreadyReason::Missing { replicas }] } else { Vec::new() }
}

/// The warnings about a broker in `/brokers/ids`: facts that can't be determined, and another process that uses its id.
fn collect_warnings(facts: &BrokerRecordFacts, view: &ClusterView<'_>) -> Vec<BrokerWarning> {
    let metadata_version = view.metadata_version();
    let mut warnings = Vec::new();
    // A broker with a session has the migration flag set, and brokers refuse to combine that flag with a generated id.
    if !facts.has_session && id_was_generated(facts.id, view).is_none() {
        warnings.push(BrokerWarning::PerhapsGeneratedId {
            reserved_max: view.settings.operator.effective_reserved_max_id(),
        });
    }
    if facts.metadata_versions.is_none() {
        warnings.push(BrokerWarning::MetadataVersionUnknown { expected: metadata_version });
    }
    if facts.log_dirs.is_none() && !metadata_version.supports_directories() {
        warnings.push(BrokerWarning::DirectoriesUnknown { metadata_version });
    }
    if let Some(refused) = view.sessions.refused(facts.id)
        && view.genuine_refused_request(facts.id).is_none()
    {
        warnings.push(BrokerWarning::Refused(refused.refusal.clone()));
    }
    warnings
}
