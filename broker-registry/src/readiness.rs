//! Whether the controller role may be claimed with these brokers.
//!
//! | brokers there | who serves them | replicas on absent brokers | verdict |
//! | --- | --- | --- | --- |
//! | none | no controller | none | ready: the cluster is empty |
//! | any | any | some | not ready: those brokers are missing |
//! | some | no controller | any | not ready: claiming would leave them without a controller |
//! | all registered | a channel | none, or on registered ones | ready |
//! | some not registered | a channel | any | not ready: those are named |
//! | any | no controller, and the operator knows | any | ready, and the report keeps naming the unserved brokers |
//! | any | any | on a controller's id | not ready: that id is a broker's, alive or not |
//! | one of another cluster, or two with one id | any | any | not ready |
//! | one that does not accept the controller's requests | a channel | any | not ready |

use std::collections::{BTreeMap, BTreeSet};

use metadata_core::brokers::BrokerPresence;
use metadata_core::id::NodeId;

use crate::facts::{BrokerFacts, BrokerMode};
use crate::obstacles::{id_was_generated, obstacles};
use crate::reasons::{BrokerWarning, UnreadyBroker, UnreadyReason};
use crate::view::ClusterView;

/// What sends requests to the brokers in ZooKeeper mode once this controller holds the controller role.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Service {
    /// Nothing. Brokers in the cluster would no longer get leaders elected, so their presence blocks the claim.
    None,
    /// Nothing, and the operator has confirmed that this is intended here (`--unserved-brokers`).
    NoneByOperatorsWord,
    /// A broker channel. It sends to registered brokers only, so every broker that is present must be registered.
    Served,
}

/// The result of the assessment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Readiness {
    /// The claim may go on.
    Ready {
        /// The number of brokers that are present and served.
        served: usize,
        /// Brokers that are present but not served, with the operator's consent.
        unserved: Vec<NodeId>,
    },
    /// It may not, for these reasons, in the order of the brokers' ids; never empty.
    Waiting(Vec<UnreadyBroker>),
}

fn verdict(waiting: Vec<UnreadyBroker>, present: Vec<NodeId>, service: Service) -> Readiness {
    match service {
        _ if !waiting.is_empty() => Readiness::Waiting(waiting),
        Service::Served => Readiness::Ready { served: present.len(), unserved: Vec::new() },
        Service::None | Service::NoneByOperatorsWord => Readiness::Ready { served: 0, unserved: present },
    }
}

/// A broker and its readiness.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerStanding {
    /// What is known about it, with sources.
    pub facts: BrokerFacts,
    /// The number of its replicas in ZooKeeper's assignments.
    pub replicas: u64,
    /// Every reason why the migration waits for it.
    pub unready: Vec<UnreadyReason>,
    /// What the operator should know about it.
    pub warnings: Vec<BrokerWarning>,
}

/// All brokers and their readiness.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Assessment {
    /// Whether the claim may go on.
    pub verdict: Readiness,
    /// Every broker that is present, registered, or has replicas, in the order of their ids.
    pub brokers: Vec<BrokerStanding>,
}

impl Assessment {
    /// The same, held back by brokers that don't accept the controller's requests, with the reasons: a claim would
    /// leave them without a controller.
    #[must_use]
    pub fn with_untold(self, untold: &BTreeMap<NodeId, String>) -> Self {
        self.held_back(|id| untold.get(&id).cloned().map(UnreadyReason::Untold))
    }

    /// The same until the operator runs `go`: every broker that could be taken over waits for that.
    #[must_use]
    pub fn awaiting_go(self) -> Self {
        let could_be = matches!(self.verdict, Readiness::Ready { .. });
        self.held_back(|_| could_be.then_some(UnreadyReason::AwaitsGo))
    }

    /// Whether the brokers could be taken over, and wait only for the operator's `go`.
    pub fn awaits_go(&self) -> bool {
        self.brokers.iter().any(|broker| broker.unready.contains(&UnreadyReason::AwaitsGo))
    }

    /// The same, with one more reason for each broker in ZooKeeper that has one.
    fn held_back(mut self, reason: impl Fn(NodeId) -> Option<UnreadyReason>) -> Self {
        let mut waiting = Vec::new();
        for it in self.brokers.iter_mut().filter(|it| it.facts.in_zookeeper) {
            let Some(reason) = reason(it.facts.id) else { continue };
            it.unready.push(reason.clone());
            waiting.push(UnreadyBroker { id: it.facts.id, reason });
        }
        match &mut self.verdict {
            Readiness::Waiting(others) => others.append(&mut waiting),
            Readiness::Ready { .. } if waiting.is_empty() => {}
            ready => *ready = Readiness::Waiting(waiting),
        }
        self
    }

    /// The brokers that still run in ZooKeeper mode, as far as is known, in the order of their ids: finalization must
    /// wait for them. Brokers that are known only by their replicas count too.
    pub fn in_zookeeper_mode(&self) -> Vec<NodeId> {
        let kraft = |facts: &BrokerFacts| facts.mode.is_some_and(|mode| mode.value == BrokerMode::KRaft);
        let brokers = self.brokers.iter().filter(|it| it.facts.in_zookeeper || !kraft(&it.facts));
        brokers.map(|it| it.facts.id).collect()
    }
}

/// Judges everything that is known: which brokers are present, which are registered, which have replicas (assignments
/// are the only lasting list of brokers in ZooKeeper), and whether each may be registered. Total and pure. Don't call
/// it while `/brokers/ids` can't be read.
///
/// Every broker is listed with every reason; reasons that the operator has waived become warnings.
pub fn assess(view: &ClusterView<'_>, assigned: &BTreeMap<NodeId, u64>, service: Service) -> Assessment {
    let watched = view.watched.into_iter().flat_map(|brokers| brokers.keys().copied());
    let registered = view.image.cluster().brokers().map(|(id, _)| id);
    let ids: BTreeSet<_> =
        watched.chain(registered).chain(view.sessions.ids()).chain(assigned.keys().copied()).collect();
    let brokers: Vec<_> =
        ids.into_iter().map(|id| standing(id, view, assigned.get(&id).copied().unwrap_or_default(), service)).collect();
    let waiting = brokers
        .iter()
        .flat_map(|it| it.unready.iter().map(|reason| UnreadyBroker { id: it.facts.id, reason: reason.clone() }))
        .collect();
    let present = view.watched.into_iter().flat_map(|brokers| brokers.keys().copied()).collect();
    Assessment { verdict: verdict(waiting, present, service), brokers }
}

fn standing(id: NodeId, view: &ClusterView<'_>, replicas: u64, service: Service) -> BrokerStanding {
    let facts = BrokerFacts::gather(id, view);
    let mut reasons = match view.present(id) {
        Some(presence) => reasons_of_present(id, presence, &facts, view, service),
        None => reasons_of_absent(&facts, view, replicas),
    };
    let controller = view.settings.controllers.contains(&id);
    reasons.retain(|reason| !matches!(reason, UnreadyReason::HasTheControllersId { .. }));
    if controller && (facts.in_zookeeper || facts.registered.is_some() || replicas > 0) {
        reasons.push(UnreadyReason::HasTheControllersId { replicas });
    }
    let waived = |reason: &UnreadyReason| service == Service::NoneByOperatorsWord && reason.is_waived_when_unserved();
    let (waived, unready): (Vec<_>, Vec<_>) = reasons.into_iter().partition(waived);
    let mut warnings: Vec<_> = waived.into_iter().map(BrokerWarning::Waived).collect();
    if facts.in_zookeeper {
        warnings.extend(doubts(&facts, view));
    }
    BrokerStanding { facts, replicas, unready, warnings }
}

fn reasons_of_present(
    id: NodeId,
    presence: &BrokerPresence,
    facts: &BrokerFacts,
    view: &ClusterView<'_>,
    service: Service,
) -> Vec<UnreadyReason> {
    let mut reasons = obstacles(id, presence, view);
    if service != Service::Served {
        reasons.push(UnreadyReason::Unserved);
    } else if reasons.is_empty() && !facts.registered.is_some_and(|it| it.is_migrating_zk_broker) {
        reasons.push(UnreadyReason::NotRegistered);
    }
    reasons
}

/// As in Kafka, a registered broker is enough, fenced or not: brokers that are down now get their requests when they
/// return.
fn reasons_of_absent(facts: &BrokerFacts, view: &ClusterView<'_>, replicas: u64) -> Vec<UnreadyReason> {
    let missing = replicas > 0 && facts.registered.is_none();
    let missing = missing.then_some(UnreadyReason::Missing { replicas });
    let principal = view.sessions.asks_in_vain(facts.id).map(str::to_owned);
    missing.into_iter().chain(principal.map(|principal| UnreadyReason::MayNotRead { principal })).collect()
}

/// What can't be determined about a broker in `/brokers/ids`.
fn doubts(facts: &BrokerFacts, view: &ClusterView<'_>) -> Vec<BrokerWarning> {
    let metadata_version = view.metadata_version();
    let mut doubts = Vec::new();
    // A broker that sent a registration request has the flag set, and brokers refuse that combined with a generated id.
    if !facts.has_session && id_was_generated(facts.id, view).is_none() {
        doubts.push(BrokerWarning::PerhapsGeneratedId { reserved_max: view.settings.operator.reserved_max() });
    }
    if facts.metadata_versions.is_none() {
        doubts.push(BrokerWarning::MetadataVersionUnknown { expected: metadata_version });
    }
    if facts.log_dirs.is_none() && !metadata_version.supports_directories() {
        doubts.push(BrokerWarning::DirectoriesUnknown { metadata_version });
    }
    let claimed = view.sessions.refused(facts.id).filter(|_| view.refused_itself(facts.id).is_none());
    doubts.extend(claimed.map(|it| BrokerWarning::Refused(it.refusal.clone())));
    doubts
}
