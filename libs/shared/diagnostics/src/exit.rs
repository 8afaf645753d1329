//! How a process exits.

use std::process::ExitCode;

/// The exit codes, which scripts rely on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum ExitStatus {
    /// Done.
    Done = 0,
    /// Failed: something that was needed is missing, refused or unreachable.
    Failed = 1,
    /// Wrong usage: nothing was tried.
    Usage = 2,
    /// Blocked: it could be done, but must not be done now. Every reason is listed.
    Blocked = 3,
    /// The two sides differ.
    Divergent = 4,
    /// Data is damaged, or an invariant is broken. An operator must investigate.
    Damaged = 5,
    /// Nothing is wrong, but the next step is the operator's. The same command goes on afterwards.
    AwaitsOperator = 6,
}

impl ExitStatus {
    /// The exit code as a number.
    pub fn code(self) -> u8 {
        self as u8
    }
}

impl From<ExitStatus> for ExitCode {
    fn from(exit: ExitStatus) -> Self {
        Self::from(exit.code())
    }
}
