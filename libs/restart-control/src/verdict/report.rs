//! The verdict, as operators get it.

use checks::Acceptance;
use diagnostics::{Failure, OperatorAction, counted};
use serde::{Deserialize, Serialize};

/// Whether clients are served as they were before the last restart.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientVerdict {
    /// The broker that was last started in KRaft mode; `None` before the first.
    pub broker: Option<i32>,
    /// Whether the active controller has seen offsets both before and after that.
    pub is_compared: bool,
    /// Whether a broker is being restarted, so that there is no verdict yet.
    pub is_restarting: bool,
    /// How many topics are written steadily. Only these can be missed.
    pub steady_topics: usize,
    /// The same for groups that commit.
    pub steady_groups: usize,
    /// What the verdict still waits for, in sentences. Each ends within minutes, or becomes a fault.
    pub awaited: Vec<String>,
    /// What has stopped, and is not accepted.
    pub faults: Vec<ClientFault>,
    /// What could not be seen, and what was wrong before the first restart, in sentences.
    pub remarks: Vec<String>,
}

/// Something that clients did before a restart, and no longer do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientFault {
    /// What an operator has to accept to go on in spite of it.
    pub accept: Acceptance,
    /// A sentence that names the topic, the group or the request.
    pub cause: String,
}

/// How many faults a refusal spells out.
const SHOWN_MAX: usize = 10;

impl ClientVerdict {
    /// Checks that nothing has stopped.
    ///
    /// # Errors
    /// Blocked, with the faults.
    pub fn check(&self) -> Result<(), Failure> {
        if self.faults.is_empty() {
            return Ok(());
        }
        let after = self.broker.map(|id| format!(" the restart of broker {id}")).unwrap_or_default();
        let more = self.faults.len().checked_sub(SHOWN_MAX + 1).map(|more| format!("and {} more", more + 1));
        Err(Failure::blocked(format!("clients are not served as before{after}"))
            .whys(self.faults.iter().take(SHOWN_MAX).map(|it| it.cause.clone()).chain(more))
            .next("look at those clients, and at the logs of the old brokers too; this ends as soon as the clients work again")
            .next_by(OperatorAction::RollBack, "if the new release is the cause, go back")
            .next_by(OperatorAction::accept(self.faults.iter().map(|it| it.accept.clone())), "if it has another cause, go on"))
    }

    /// The verdict in a few words.
    pub fn summarize(&self) -> String {
        match (self.steady_topics, self.steady_groups) {
            _ if !self.faults.is_empty() => "NOT as before".to_owned(),
            _ if !self.awaited.is_empty() => format!("not known yet: {}", self.awaited.join("; ")),
            _ if !self.is_compared => "not compared".to_owned(),
            (0, 0) => "as before, but no topic or group is in steady use".to_owned(),
            (topics, groups) => {
                format!("as before ({} and {} in steady use)", counted(topics, "topic"), counted(groups, "group"))
            }
        }
    }
}
