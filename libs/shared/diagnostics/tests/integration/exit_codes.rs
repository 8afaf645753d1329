//! The exit code of each kind of failure.

use diagnostics::*;

#[test]
fn codes_are_those_that_scripts_rely_on() {
    let codes = [
        ExitStatus::Done,
        ExitStatus::Failed,
        ExitStatus::Usage,
        ExitStatus::Blocked,
        ExitStatus::Divergent,
        ExitStatus::Damaged,
        ExitStatus::AwaitsOperator,
    ];
    assert_eq!(codes.map(ExitStatus::code), [0, 1, 2, 3, 4, 5, 6]);
}
