//! The failure that an operator gets for an error of a store or of the log.

use diagnostics::{CHECK_CREDENTIALS, Failure, describe_error_chain};
use metadata_core::error::{Error, ErrorKind};

/// The failure for such an error, with its causes as reasons, and the exit code for its kind.
pub fn explain_store_error(error: Error) -> Failure {
    let mut messages = describe_error_chain(&error).into_iter();
    let what = messages.next().unwrap_or_default();
    let failure = match error.kind() {
        ErrorKind::Corrupt => Failure::damaged(what),
        ErrorKind::GovernedElsewhere => Failure::blocked(what),
        _ => Failure::failed(what),
    };
    failure.whys(messages)
}

/// The failure of a read from ZooKeeper.
pub fn zookeeper_read_failure(error: Error) -> Failure {
    let step = match error.kind() {
        ErrorKind::Unauthorized => CHECK_CREDENTIALS,
        _ => "check the log of the ZooKeeper server, then run the same command again",
    };
    explain_store_error(error).while_doing("can't read ZooKeeper").next(step)
}

#[cfg(test)]
mod tests {
    use diagnostics::ExitStatus;

    use super::*;

    #[test]
    fn kinds_of_errors_end_as_designed() {
        for (kind, exit) in [
            (ErrorKind::Corrupt, ExitStatus::Damaged),
            (ErrorKind::GovernedElsewhere, ExitStatus::Blocked),
            (ErrorKind::ControllerFenced, ExitStatus::Failed),
            (ErrorKind::Conflict, ExitStatus::Failed),
            (ErrorKind::Unavailable, ExitStatus::Failed),
            (ErrorKind::Unauthorized, ExitStatus::Failed),
            (ErrorKind::Invalid, ExitStatus::Failed),
            (ErrorKind::Unsupported, ExitStatus::Failed),
        ] {
            assert_eq!(explain_store_error(Error::not_applied(kind, "no")).exit(), exit, "{kind:?}");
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
