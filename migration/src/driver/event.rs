//! What can happen to the driver: facts, never orders.

use broker_registry::ClaimReadiness;
use metadata_core::error::{Error, ErrorKind};
use metadata_core::id::KRaftLeaderEpoch;
use metadata_core::leadership::{ClaimFollowUp, KraftLeadership};
use metadata_core::store::{ClaimGrant, SyncReport};

use super::decision::DriverDecision;
use super::facts::DecisionFacts;

/// An event with the epoch of the order that it answers.
#[derive(Debug)]
pub(crate) struct DriverAnswer {
    /// The order's epoch. `None` for a change of leadership, which answers no order.
    pub(crate) epoch: Option<KRaftLeaderEpoch>,
    /// What happened.
    pub(crate) event: DriverEvent,
}

impl DriverAnswer {
    /// The event for a change of leadership. `now` is the new leadership, or `None` if this node does not lead.
    pub(crate) fn leadership(now: Option<KraftLeadership>) -> Self {
        let event = match now {
            Some(leadership) => DriverEvent::LeadershipGained(leadership),
            None => DriverEvent::LeadershipLost,
        };
        Self { epoch: None, event }
    }
}

/// A fact, with its data.
#[derive(Debug)]
pub(crate) enum DriverEvent {
    /// This node leads, in this epoch.
    LeadershipGained(KraftLeadership),
    /// Another node leads, or none.
    LeadershipLost,
    /// The facts for a decision were gathered.
    Surveyed(DecisionFacts),
    /// The first records of an empty log are committed.
    Bootstrapped,
    /// The brokers were judged.
    BrokersJudged(ClaimReadiness),
    /// Everything in ZooKeeper can be copied, and the brokers still allow the claim.
    Rehearsed,
    /// This controller holds ZooKeeper's controller role.
    Claimed(ClaimGrant),
    /// Everything was copied, and the log is in state MIGRATION.
    Copied,
    /// ZooKeeper is equal to the image.
    Synced(SyncReport),
    /// The full metadata is queued for every ZooKeeper-mode broker that is served.
    BrokersTold,
    /// Dual-write makes progress: ZooKeeper acknowledged a batch, or confirmed that it has everything.
    InStep,
    /// No controller has the flag any more, while this one dual-writes.
    FlagsGone,
    /// While this controller dual-writes, the set of controllers that disagree about the flag has changed. Holds one
    /// sentence for each of them, and is empty when all agree.
    FlagsDiffer(Vec<String>),
    /// The announced finalization is due, and was not called off.
    FinalizationDue,
    /// The migration is finalized: the log is in state POST_MIGRATION.
    Finalized,
    /// The migration could not be finalized, for these reasons.
    FinalizationRefused(Vec<String>),
    /// An order could not be carried out, or dual-write stopped.
    Failed(Error),
    /// Dual-write stopped because an operator wants ZooKeeper to be made equal to the log.
    RepairRequested,
    /// It is time to try again.
    RetryDue,
}

/// The kinds of events that the table tells apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[non_exhaustive]
pub(crate) enum EventKind {
    /// See `DriverEvent::LeadershipGained`.
    LeadershipGained,
    /// See `DriverEvent::LeadershipLost`.
    LeadershipLost,
    /// See `DriverEvent::Surveyed`: this is what was decided.
    Decided(DriverDecision),
    /// See `DriverEvent::Bootstrapped`.
    Bootstrapped,
    /// The brokers allow the claim.
    BrokersReady,
    /// The brokers don't allow the claim yet.
    BrokersWaiting,
    /// See `DriverEvent::Rehearsed`.
    Rehearsed,
    /// The brokers allow the claim, before or after the rehearsal, but this leader lacks the operator's order to take over.
    ReadyWithoutOrder,
    /// The decision is to resume the copy, but this leader lacks the operator's order to take over.
    InterruptedWithoutOrder,
    /// Claimed; the copy follows.
    ClaimedToCopy,
    /// Claimed; a full sync follows.
    ClaimedToSync,
    /// Claimed; dual-write goes on where it stopped.
    ClaimedToResume,
    /// See `DriverEvent::Copied`.
    Copied,
    /// See `DriverEvent::Synced`.
    Synced,
    /// See `DriverEvent::BrokersTold`.
    BrokersTold,
    /// Like `BrokersTold`, when no controller has the flag any more.
    BrokersToldToFinalize,
    /// See `DriverEvent::InStep`.
    InStep,
    /// See `DriverEvent::FlagsGone`.
    FlagsGone,
    /// See `DriverEvent::FlagsDiffer`.
    FlagsDiffer,
    /// See `DriverEvent::FinalizationDue`.
    FinalizationDue,
    /// See `DriverEvent::Finalized`.
    Finalized,
    /// See `DriverEvent::FinalizationRefused`.
    FinalizationRefused,
    /// A temporary failure: try the same step again.
    FailedForNow,
    /// A failure after which ZooKeeper must be claimed again.
    FailedClaim,
    /// A newer controller claimed ZooKeeper. Wait until this one learns of the election that it lost.
    Deposed,
    /// A failure that only an operator can fix.
    FailedForGood,
    /// Another controller was active in ZooKeeper.
    GovernedElsewhere,
    /// See `DriverEvent::RetryDue`.
    RetryDue,
}

impl DriverEvent {
    /// The kind that the table is looked up by.
    pub(crate) fn kind(&self) -> EventKind {
        match self {
            Self::LeadershipGained(_) => EventKind::LeadershipGained,
            Self::LeadershipLost => EventKind::LeadershipLost,
            Self::Surveyed(facts) => EventKind::Decided(facts.decision()),
            Self::Bootstrapped => EventKind::Bootstrapped,
            Self::BrokersJudged(ClaimReadiness::Ready { .. }) => EventKind::BrokersReady,
            Self::BrokersJudged(ClaimReadiness::Waiting(_)) => EventKind::BrokersWaiting,
            Self::Rehearsed => EventKind::Rehearsed,
            Self::Claimed(claimed) => match claimed.next {
                ClaimFollowUp::Copy => EventKind::ClaimedToCopy,
                ClaimFollowUp::FullSync => EventKind::ClaimedToSync,
                ClaimFollowUp::Resume => EventKind::ClaimedToResume,
            },
            Self::Copied => EventKind::Copied,
            Self::Synced(_) => EventKind::Synced,
            Self::BrokersTold => EventKind::BrokersTold,
            Self::InStep => EventKind::InStep,
            Self::FlagsGone => EventKind::FlagsGone,
            Self::FlagsDiffer(_) => EventKind::FlagsDiffer,
            Self::FinalizationDue => EventKind::FinalizationDue,
            Self::Finalized => EventKind::Finalized,
            Self::FinalizationRefused(_) => EventKind::FinalizationRefused,
            Self::Failed(error) => match error.kind() {
                ErrorKind::Conflict => EventKind::FailedClaim,
                ErrorKind::ControllerFenced => EventKind::Deposed,
                ErrorKind::GovernedElsewhere => EventKind::GovernedElsewhere,
                ErrorKind::Invalid | ErrorKind::Unsupported | ErrorKind::Corrupt => EventKind::FailedForGood,
                // Credentials are often repaired while we wait, so an order that was refused is retried, and the reason
                // is shown meanwhile.
                _ => EventKind::FailedForNow,
            },
            // A repair needs the same next step as a temporary failure: a new claim, followed by a full sync.
            Self::RepairRequested => EventKind::FailedForNow,
            Self::RetryDue => EventKind::RetryDue,
        }
    }
}
