//! The direction of a roll, and the refusals that the controllers and the command line share.

use std::time::Duration;

use diagnostics::{Failure, OperatorAction};
use serde::{Deserialize, Serialize};

/// How long a permit is valid, unless its holder asks for less. An operator who needs longer asks again.
pub const PERMIT_VALIDITY: Duration = Duration::from_secs(600);

/// The refusal of a restart while other operators have a permit. Each reason names one of them, and the broker.
pub fn refuse_concurrent_restart(reasons: Vec<String>) -> Failure {
    Failure::blocked("another broker is being restarted")
        .temporary()
        .whys(reasons)
        .next_by(OperatorAction::AwaitBroker, "wait until it is back")
        .next(format!(
            "if it is not restarted after all, its permit expires within {} minutes",
            PERMIT_VALIDITY.as_secs() / 60
        ))
}

/// Whether the cluster is being migrated or rolled back.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RollDirection {
    /// To KRaft.
    #[default]
    Forward,
    /// To ZooKeeper.
    Back,
}

impl RollDirection {
    /// Checks that a step in the direction `wanted` may be taken while the cluster's direction is `self`.
    ///
    /// # Errors
    /// Blocked, with the commands for either direction.
    pub fn require(self, wanted: Self) -> Result<(), Failure> {
        match (self, wanted) {
            (Self::Back, Self::Forward) => Err(Failure::blocked("a rollback of this cluster has begun")
                .next_by(OperatorAction::RollBack, "finish it")
                .next_by(OperatorAction::CancelRollback, "or call it off, and go on to KRaft")),
            (Self::Forward, Self::Back) => Err(Failure::blocked("another operator has called the rollback off")
                .next_by(OperatorAction::RollBack, "agree with that operator on a direction; to roll back anyway")),
            (Self::Forward, Self::Forward) | (Self::Back, Self::Back) => Ok(()),
        }
    }
}

/// The refusal of a rollback after the finalization.
pub fn refuse_way_back() -> Failure {
    Failure::blocked("there is no way back")
        .why("the migration is finalized")
        .next_by(OperatorAction::Migrate, "if it is not finished, go on to its end")
}
