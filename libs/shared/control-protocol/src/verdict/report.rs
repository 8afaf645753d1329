//! The verdict, as operators get it.

use diagnostics::{Acceptance, Failure, OperatorAction};
use metadata_core::id::NodeId;
use serde::{Deserialize, Serialize};

use super::{AwaitedEvidence, ClientCoverage};

/// What the active controller knows of the clients after the last restart. It does not include refused requests,
/// because those can be seen only on the brokers' machines.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientVerdict {
    /// The broker that was last started in KRaft mode; `None` before the first.
    pub broker: Option<NodeId>,
    /// Whether the active controller has seen offsets both before and after that broker's restart.
    pub is_compared: bool,
    /// Whether a broker is being restarted, so that there is no verdict yet.
    pub is_restarting: bool,
    /// Which topics and groups were seen in use.
    pub coverage: ClientCoverage,
    /// What the verdict still waits for. Each ends within minutes, or becomes a fault.
    pub awaited: Vec<AwaitedEvidence>,
    /// The transactions and coordinators that hang, unless the operator has accepted them.
    pub faults: Vec<ClientFault>,
    /// What could not be seen, each with the reason.
    pub unseen: Vec<String>,
    /// What was wrong before the first restart, in sentences.
    pub remarks: Vec<String>,
}

/// A transaction or a coordinator that holds clients up.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientFault {
    /// What an operator has to accept to go on in spite of it.
    pub accept: Acceptance,
    /// A sentence that names the topic or the broker.
    pub cause: String,
}

/// How many faults a refusal spells out.
const SHOWN_MAX: usize = 10;

impl ClientVerdict {
    /// Checks that nothing hangs.
    ///
    /// # Errors
    /// Blocked, with the faults.
    pub fn check(&self) -> Result<(), Failure> {
        if self.faults.is_empty() {
            return Ok(());
        }

        let restart = match self.broker {
            Some(id) => format!("the restart of broker {id}"),
            None => "a restart".to_owned(),
        };
        let mut causes: Vec<_> = self.faults.iter().take(SHOWN_MAX).map(|fault| fault.cause.clone()).collect();
        if self.faults.len() > SHOWN_MAX {
            causes.push(format!("and {} more", self.faults.len() - SHOWN_MAX));
        }

        Err(Failure::blocked(format!("clients are held up after {restart}"))
            .whys(causes)
            .with_codes(self.faults.iter().map(|fault| &fault.accept))
            .next("look at those clients, and at the logs of the old brokers too; this ends as soon as the clients work again")
            .next_by(OperatorAction::RollBack, "if the new release is the cause, go back")
            .next_by(OperatorAction::accept(self.faults.iter().map(|fault| fault.accept.clone())), "if it has another cause, go on"))
    }
}
