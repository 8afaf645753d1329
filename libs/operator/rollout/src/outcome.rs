//! How a run that has not failed ends. Only `Display` puts that into words, as the command's last line.

use std::fmt;

use control_protocol::RegisteredMode;
use control_protocol::roll::RollDirection;
use diagnostics::{Failure, NextStep};
use metadata_core::id::NodeId;

use crate::port::FeatureState;
use crate::wording::{advise_on_absent_broker, describe_unreadable_broker, name_brokers_with_verb};
use crate::{ClusterSurvey, StageName};

/// Where `migrate` has left the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MigrationOutcome {
    /// These brokers are not known to be in the cluster, whatever the stage is. The advice is for the first.
    BrokersAbsent(Vec<NodeId>, NextStep),
    /// A broker is in the cluster, but its machine can't be read.
    MachineUnreadable(Failure),
    /// A rollback has begun, and is not finished.
    RollingBack,
    /// It can go on, or be rolled back.
    Reversible,
    /// It can only go on.
    Finalized,
    /// Only Apache Kafka runs, and its features are not raised, so it can go back to Kafka 3.9.
    WithWayBack,
    /// Only Apache Kafka runs, and its features are not raised. There is no older release to go back to.
    AwaitingFeatures,
    /// Every stage is done, and only Apache Kafka runs.
    Complete,
}

/// Where `rollback` has left the cluster, which runs on ZooKeeper in either case.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RollbackCompletion {
    /// Every broker is back, and nothing of ours is left.
    Complete,
    /// Some brokers need attention, and a warning was printed for each.
    WithWarnings,
}

impl ClusterSurvey {
    /// The outcome of a run that has gone forwards, and has ended with this survey.
    pub fn summarize(&self) -> MigrationOutcome {
        let is_fenced = |id: &NodeId| {
            self.modes.iter().flatten().any(|modes| modes.get(*id).is_some_and(RegisteredMode::is_fenced))
        };
        let is_running = |id: &NodeId| match self.brokers.get(id) {
            Some(Ok(state)) => state.is_running,
            Some(Err(_)) | None => self.has_session(*id),
        };
        let absent: Vec<_> = self.brokers.keys().copied().filter(|id| is_fenced(id) || !is_running(id)).collect();
        if let Some(first) = absent.first() {
            let advice = advise_on_absent_broker(*first, is_running(first));
            return MigrationOutcome::BrokersAbsent(absent, advice);
        }
        for (id, state) in &self.brokers {
            if let Err(failure) = state {
                return MigrationOutcome::MachineUnreadable(describe_unreadable_broker(*id, failure, true));
            }
        }

        match self.stage() {
            None => MigrationOutcome::Complete,
            Some(StageName::Finish) => match self.features() {
                Some(FeatureState::Reversible) => MigrationOutcome::WithWayBack,
                Some(FeatureState::Unraised) => MigrationOutcome::AwaitingFeatures,
                Some(FeatureState::Raised) | None => MigrationOutcome::Finalized,
            },
            _ if self.direction() == RollDirection::Back => MigrationOutcome::RollingBack,
            _ if self.controllers.is_finalized() => MigrationOutcome::Finalized,
            _ => MigrationOutcome::Reversible,
        }
    }
}

impl fmt::Display for MigrationOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::BrokersAbsent(absent, advice) => {
                write!(f, "{} not known to be in the cluster: {}", name_brokers_with_verb(absent), advice.text)
            }
            Self::MachineUnreadable(failure) => write!(f, "{failure:#}"),
            Self::RollingBack => f.write_str("a rollback has begun, and `zk2kraft rollback` finishes it"),
            Self::Reversible => f.write_str(
                "the cluster can stay like this for days; `zk2kraft migrate` goes on from here, and `zk2kraft rollback` goes back",
            ),
            Self::Finalized => f.write_str("`zk2kraft migrate` goes on from here"),
            Self::WithWayBack => f.write_str(
                "the cluster runs nothing but Apache Kafka, and the runbook's way back to Kafka 3.9 is open. Once your rarest job has run, `zk2kraft migrate` raises the features, which closes it",
            ),
            Self::AwaitingFeatures => {
                f.write_str("the cluster runs nothing but Apache Kafka, and `zk2kraft migrate` raises its features")
            }
            Self::Complete => f.write_str(
                "the cluster runs nothing but Apache Kafka. `zk2kraft check` says whether ZooKeeper and the old release can go",
            ),
        }
    }
}

impl fmt::Display for RollbackCompletion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Complete => "the cluster runs on ZooKeeper, and zk2kraft is removed from its machines",
            Self::WithWarnings => "the cluster runs on ZooKeeper, except as the warnings say",
        })
    }
}
