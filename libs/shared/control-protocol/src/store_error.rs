//! The failure that an operator gets for an error of a store or of the log.

use diagnostics::{CHECK_CREDENTIALS, Failure, FailureCode, describe_error_chain};
use metadata_core::error::{Error, ErrorKind, WriteOutcome};

/// The failure for such an error, with its causes as reasons, and the exit code, code and recovery for its kind. The error is its
/// source.
pub fn explain_store_error(error: Error) -> Failure {
    let mut messages = describe_error_chain(&error).into_iter();
    let what = messages.next().unwrap_or_default();
    let failure = match error.kind() {
        ErrorKind::Corrupt => Failure::damaged(what),
        ErrorKind::GovernedElsewhere => Failure::blocked(what),
        _ => Failure::failed(what),
    };
    let mut failure = failure.whys(messages).classify(choose_code(error.kind()));
    if error.outcome() == WriteOutcome::Unknown {
        failure = failure.with_main_code(FailureCode::OutcomeUnknown);
    }
    failure.with_source(error)
}

fn choose_code(kind: ErrorKind) -> FailureCode {
    match kind {
        ErrorKind::ControllerFenced => FailureCode::NotLeader,
        ErrorKind::GovernedElsewhere => FailureCode::ZkGoverned,
        ErrorKind::Conflict => FailureCode::StoreConflict,
        ErrorKind::Unavailable => FailureCode::StoreUnavailable,
        ErrorKind::Unauthorized => FailureCode::CredentialsRefused,
        ErrorKind::Invalid => FailureCode::StoreRefused,
        ErrorKind::Unsupported => FailureCode::StoreUnsupported,
        ErrorKind::Corrupt => FailureCode::Damaged,
        _ => FailureCode::Failed,
    }
}

/// The failure of a read from ZooKeeper.
pub fn zookeeper_read_failure(error: Error) -> Failure {
    let kind = error.kind();
    let step = match kind {
        ErrorKind::Unauthorized => CHECK_CREDENTIALS,
        _ => "check the log of the ZooKeeper server, then run the same command again",
    };
    let failure = explain_store_error(error).while_doing("can't read ZooKeeper").next(step);
    if kind == ErrorKind::Unavailable { failure.classify(FailureCode::ZookeeperUnreachable) } else { failure }
}

#[cfg(test)]
mod tests {
    use std::error::Error as _;

    use diagnostics::ExitStatus;
    use diagnostics::Recovery::{AskOperator, GiveUp, Wait};

    use super::*;

    #[test]
    fn kinds_of_errors_end_as_designed() {
        for (kind, exit, code, recovery) in [
            (ErrorKind::Corrupt, ExitStatus::Damaged, "DAMAGED", GiveUp),
            (ErrorKind::GovernedElsewhere, ExitStatus::Blocked, "ZK_GOVERNED", AskOperator),
            (ErrorKind::ControllerFenced, ExitStatus::Failed, "NOT_LEADER", Wait),
            (ErrorKind::Conflict, ExitStatus::Failed, "STORE_CONFLICT", Wait),
            (ErrorKind::Unavailable, ExitStatus::Failed, "STORE_UNAVAILABLE", Wait),
            (ErrorKind::Unauthorized, ExitStatus::Failed, "CREDENTIALS_REFUSED", AskOperator),
            (ErrorKind::Invalid, ExitStatus::Failed, "STORE_REFUSED", GiveUp),
            (ErrorKind::Unsupported, ExitStatus::Failed, "STORE_UNSUPPORTED", GiveUp),
        ] {
            for (error, code) in
                [(Error::not_applied(kind, "no"), code), (Error::unknown(kind, "no"), "OUTCOME_UNKNOWN")]
            {
                let failure = explain_store_error(error);
                assert_eq!((failure.exit(), failure.code().as_str(), failure.recovery()), (exit, code, recovery));
                let source = failure.source().and_then(|source| source.downcast_ref::<Error>());
                assert_eq!(source.map(Error::kind), Some(kind));
            }
        }
    }

    #[test]
    fn causes_are_told_once_and_in_words() {
        let io = std::io::Error::new(std::io::ErrorKind::NotFound, "no such thing");
        let inner = Error::not_applied(ErrorKind::Unavailable, "the log can't be read: no such thing").with_source(io);
        let outer = Error::not_applied(ErrorKind::Corrupt, "can't open the store").with_source(inner);
        assert_eq!(describe_error_chain(&outer), ["can't open the store", "the log can't be read: no such thing"]);
        let failure = explain_store_error(outer);
        assert_eq!((failure.exit(), failure.what()), (ExitStatus::Damaged, "can't open the store"));
        assert_eq!(failure.reasons(), ["the log can't be read: no such thing"]);
    }
}
