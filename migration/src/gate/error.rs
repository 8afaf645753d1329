//! Why the gate did not let a write through.

use metadata_core::error::{Error, ErrorKind};

use super::admission::{DivergenceBudget, GateRefusal, LogPhase, WaitReason, WriteClass};

/// The gate did not let a write through. Nothing was written.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum GateError {
    /// The write is not allowed in this phase of the migration.
    #[error("{} writes are refused while the migration state is {phase}: {refusal}", class.name())]
    Refused {
        /// The class of the write.
        class: WriteClass,
        /// The phase of the migration.
        phase: LogPhase,
        /// The reason, and what to do.
        refusal: GateRefusal,
    },
    /// ZooKeeper did not catch up in time.
    #[error(
        "{} writes wait for ZooKeeper: {}, and at most {budget} are allowed; this one waited {waited_ms} ms, and the \
         gate has been closed for {closed_ms} ms; check the status for the reason, then try again",
        class.name(), describe_lag(*reason)
    )]
    TimedOut {
        /// The class of the write.
        class: WriteClass,
        /// Why it still had to wait.
        reason: WaitReason,
        /// The limits of the lag.
        budget: DivergenceBudget,
        /// How long this write waited, in milliseconds.
        waited_ms: u64,
        /// How long the gate had been closed by then, in milliseconds.
        closed_ms: u64,
    },
}

/// Describes ZooKeeper's lag, for the message of [`GateError::TimedOut`].
fn describe_lag(reason: WaitReason) -> String {
    match reason {
        WaitReason::OverBudget(lag) => format!("it is {lag} behind"),
        WaitReason::LagUnknown => "its lag is unknown".to_owned(),
    }
}

impl GateError {
    /// The error code in Kafka's protocol: NOT_CONTROLLER (41), INVALID_UPDATE_VERSION (95), REQUEST_TIMED_OUT (7).
    pub fn kafka_error_code(&self) -> i16 {
        match self {
            Self::Refused { refusal, .. } => refusal.kafka_error_code(),
            Self::TimedOut { .. } => 7,
        }
    }
}

impl From<GateError> for Error {
    /// Never applied. `Invalid` if a retry can't succeed, otherwise `Unavailable`.
    fn from(error: GateError) -> Self {
        let kind = match &error {
            GateError::Refused { refusal: GateRefusal::MetadataVersionFixed, .. } => ErrorKind::Invalid,
            GateError::Refused { .. } | GateError::TimedOut { .. } => ErrorKind::Unavailable,
        };
        Self::not_applied(kind, error.to_string())
    }
}
