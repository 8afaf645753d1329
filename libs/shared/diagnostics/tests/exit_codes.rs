//! The exit code of each kind of failure.

#![cfg(test)]

use diagnostics::*;
use metadata_core::error::ErrorKind;

#[test]
fn codes_are_those_that_scripts_rely_on() {
    let codes = [
        ExitStatus::Done,
        ExitStatus::Failed,
        ExitStatus::Usage,
        ExitStatus::Blocked,
        ExitStatus::Divergent,
        ExitStatus::Damaged,
    ];
    assert_eq!(codes.map(ExitStatus::code), [0, 1, 2, 3, 4, 5]);
}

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
        assert_eq!(ExitStatus::from(kind), exit, "{kind:?}");
    }
}
