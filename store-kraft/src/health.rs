//! Records why a log stopped. The first reason is kept.

use metadata_core::error::{Error, ErrorKind, WriteOutcome};
use tokio::sync::watch;

/// Why a log stopped.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub(crate) struct StopReason {
    pub(crate) kind: ErrorKind,
    pub(crate) reason: String,
}

impl StopReason {
    /// The error for a call on the stopped log.
    pub(crate) fn error(&self, outcome: WriteOutcome) -> Error {
        let message = format!("the metadata log has stopped: {}", self.reason);
        match outcome {
            WriteOutcome::NotApplied => Error::not_applied(self.kind, message),
            WriteOutcome::Unknown => Error::unknown(self.kind, message),
        }
    }
}

/// Whether a log is still running. Clones refer to the same log.
#[derive(Debug, Clone)]
pub(crate) struct LogHealth(watch::Sender<Option<StopReason>>);

impl LogHealth {
    pub(crate) fn new() -> Self {
        Self(watch::Sender::new(None))
    }

    /// Records why the log stops. Only the first reason is kept, because later ones follow from it.
    pub(crate) fn stop(&self, kind: ErrorKind, reason: impl Into<String>) {
        self.0.send_if_modified(|stopped| {
            if stopped.is_some() {
                return false;
            }
            *stopped = Some(StopReason { kind, reason: reason.into() });
            true
        });
    }

    /// The reason, if it has stopped.
    pub(crate) fn stopped(&self) -> Option<StopReason> {
        self.0.borrow().clone()
    }

    /// Waits until it has stopped.
    pub(crate) async fn wait(&self) -> StopReason {
        let mut watch = self.0.subscribe();
        match watch.wait_for(Option::is_some).await.ok().and_then(|stopped| stopped.clone()) {
            Some(stopped) => stopped,
            // The sender lives in `self`, so this is never reached.
            None => std::future::pending().await,
        }
    }

    /// The error for a call that was made after the log stopped, or while it is stopping for a reason that is not known
    /// yet.
    pub(crate) fn error(&self, outcome: WriteOutcome) -> Error {
        let unknown = || StopReason { kind: ErrorKind::Unavailable, reason: "it is shutting down".to_owned() };
        self.stopped().unwrap_or_else(unknown).error(outcome)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_reason_stays() {
        let health = LogHealth::new();
        assert_eq!(health.stopped(), None);
        health.stop(ErrorKind::Corrupt, "first");
        health.stop(ErrorKind::Unavailable, "second");
        let error = health.error(WriteOutcome::Unknown);
        assert_eq!((error.kind(), error.outcome()), (ErrorKind::Corrupt, WriteOutcome::Unknown));
        assert!(error.to_string().contains("first"), "{error}");
    }
}
