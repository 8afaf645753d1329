//! How a run that has not failed ends. Only `Display` puts that into words, as the command's last line.

use std::fmt;

use control_protocol::RegisteredMode;
use control_protocol::roll::RollDirection;
use metadata_core::id::NodeId;

use crate::ClusterSurvey;
use crate::wording::{advise_on_absent_broker, name_brokers_with_verb};

/// Where `migrate` has left the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MigrationOutcome {
    /// These brokers are not known to be in the cluster, whatever the stage is.
    BrokersAbsent(Vec<NodeId>),
    /// A rollback has begun, and is not finished.
    RollingBack,
    /// It can go on, or be rolled back.
    Reversible,
    /// It can only go on.
    Finalized,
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
        let absent: Vec<_> = self
            .brokers
            .iter()
            .filter(|(id, state)| is_fenced(id) || !state.as_ref().is_ok_and(|state| state.is_running))
            .map(|(id, _)| *id)
            .collect();
        if !absent.is_empty() {
            return MigrationOutcome::BrokersAbsent(absent);
        }

        match self.stage() {
            None => MigrationOutcome::Complete,
            _ if self.direction() == RollDirection::Back => MigrationOutcome::RollingBack,
            _ if self.controllers.is_finalized() => MigrationOutcome::Finalized,
            _ => MigrationOutcome::Reversible,
        }
    }
}

impl fmt::Display for MigrationOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::BrokersAbsent(absent) => {
                write!(f, "{} not known to be in the cluster", name_brokers_with_verb(absent))?;
                match absent.first() {
                    Some(first) => write!(f, ": {}", advise_on_absent_broker(*first).text),
                    None => Ok(()),
                }
            }
            Self::RollingBack => f.write_str("a rollback has begun, and `zk2kraft rollback` finishes it"),
            Self::Reversible => f.write_str(
                "the cluster can stay like this for days; `zk2kraft migrate` goes on from here, and `zk2kraft rollback` goes back",
            ),
            Self::Finalized => f.write_str("`zk2kraft migrate` goes on from here"),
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
