//! The operator's terminal and folder.

use async_trait::async_trait;
use diagnostics::Failure;
use metadata_core::id::TimestampMs;

/// The operator who has typed the command.
#[async_trait(?Send)]
pub trait OperatorConsole {
    /// The name under which this run holds permits. No other run has the same.
    fn name_run(&self) -> String;

    /// The operator, as the audit log has it.
    fn name_operator(&self) -> String;

    /// The time of day.
    fn read_clock(&self) -> TimestampMs;

    /// Prints a line.
    fn print(&self, line: &str);

    /// Prints a line after the time of day.
    fn print_event(&self, line: &str);

    /// Names an event or a warning for a program, with a code of `docs/reference/codes.md`. By default no program listens.
    fn announce(&self, _code: &str) {}

    /// Asks a question, and fails with `not_done` unless the answer is yes.
    async fn confirm(&self, question: &str, not_done: &'static str) -> Result<(), Failure>;

    /// Returns once the operator has asked this run to stop.
    async fn wait_for_interrupt(&self);

    /// Writes the report into the operator's folder, and returns the file's name.
    fn save_report(&self, page: &str) -> Result<String, Failure>;

    /// Keeps those lines of the controllers' audit logs that the operator's folder lacks.
    fn save_audit_log(&self, lines: &[u8]) -> Result<(), Failure>;

    /// Keeps a record about the clients in the operator's folder, in place of the one with that name.
    fn save_client_record(&self, name: &str, json: &[u8]) -> Result<(), Failure>;

    /// Such a record, if it is there.
    fn read_client_record(&self, name: &str) -> Option<Vec<u8>>;
}
