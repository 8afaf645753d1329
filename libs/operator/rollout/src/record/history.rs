//! The entries of the record that people read: what was done, what was accepted, and which clients were seen.

use checks::ClientSoftware;
use control_protocol::ProgramBuild;
use diagnostics::Acceptance;
use serde::{Deserialize, Serialize};

/// A step of the migration that was taken.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedEvent {
    /// When, in milliseconds since 1970, by the operator's clock.
    pub at_ms: i64,
    /// Who took it, for example `root@ops1`.
    pub operator: String,
    /// The build with which it was taken.
    pub build: ProgramBuild,
    /// Which step it was.
    pub step: MigrationStep,
    /// Why it failed; `None` if it succeeded.
    pub failure: Option<String>,
}

/// The steps that the record has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum MigrationStep {
    /// The controllers have got this event's build, at their installation or in an update.
    Build,
    /// A trial of the takeover.
    Trial {
        /// How long the controllers were to stay in charge.
        seconds: u64,
    },
    /// A takeover, with which an attempt begins.
    Takeover,
    /// The beginning of a rollback, which ends an attempt unless it is cancelled.
    Rollback,
    /// The last rollback was cancelled, so its attempt goes on.
    Cancellation,
    /// The point of no return.
    Finalization,
}

impl MigrationStep {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Build => "build",
            Self::Trial { .. } => "trial",
            Self::Takeover => "takeover",
            Self::Rollback => "rollback",
            Self::Cancellation => "cancellation",
            Self::Finalization => "finalization",
        }
    }
}

/// One operator's consent to a finding.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedAcceptance {
    /// What was accepted.
    pub acceptance: Acceptance,
    /// Who gave it.
    pub operator: String,
    /// Why; `None` if the operator gave no reason.
    pub reason: Option<String>,
    /// When it was first given, in milliseconds since 1970.
    pub at_ms: i64,
    /// When it was last put into `zk2kraft.toml`; `None` if it was only given for single commands.
    pub in_file_since_ms: Option<i64>,
    /// When it was last taken out of that file.
    pub withdrawn_ms: Option<i64>,
}

impl RecordedAcceptance {
    /// Whether it is in an operator's `zk2kraft.toml` now.
    pub fn is_standing(&self) -> bool {
        self.in_file_since_ms > self.withdrawn_ms
    }
}

/// A client, as far as the source that has shown it can tell clients apart.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum ClientIdentity {
    /// Software at a listener, from the brokers' metrics.
    Software(ClientSoftware),
    /// One user with one kind of software at one address, from the agent's list.
    Listed {
        /// The software and the listener.
        software: ClientSoftware,
        /// Its principal, such as `User:alice`.
        user: String,
        /// Its IP address.
        address: String,
    },
    /// A client that the migrated cluster has refused in a new way.
    Refused {
        /// The kind of refusal, such as `login` or `Produce.v2`.
        refusal: String,
        /// Its user or its address; `None` if neither is known.
        client: Option<String>,
    },
}

/// A client that was seen in any attempt.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedClient {
    /// Which one.
    pub identity: ClientIdentity,
    /// When a command first read of it, in milliseconds since 1970; 0 if that was a command of release 0.1.0.
    pub first_read_ms: i64,
    /// Whether the new release was seen to serve it. That is only known of software.
    pub was_served: bool,
}
