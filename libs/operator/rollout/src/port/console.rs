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

    /// Prints a line, with the time of day in front.
    fn print_event(&self, line: &str);

    /// Reports an event or a warning to a calling program, by its code in `docs/reference/codes.md`. The default does
    /// nothing.
    fn announce(&self, _code: &str) {}

    /// Asks a question, and fails with `not_done` unless the answer is yes.
    async fn confirm(&self, question: &str, not_done: &'static str) -> Result<(), Failure>;

    /// Returns once the operator has asked this run to stop.
    async fn wait_for_interrupt(&self);

    /// Keeps older builds out of the operator's folder, now that the controllers' machines have this one. The default does
    /// nothing.
    fn require_own_build(&self) -> Result<(), Failure> {
        Ok(())
    }

    /// Writes the report into the operator's folder, and returns the file's name.
    fn save_report(&self, page: &str) -> Result<String, Failure>;

    /// Adds these lines of the controllers' audit logs to the copy in the operator's folder, unless it already has
    /// them.
    fn save_audit_log(&self, lines: &[u8]) -> Result<(), Failure>;

    /// Replaces a file in the operator's folder at once. By default there is no folder.
    fn save_folder_file(&self, _name: &str, _content: &[u8]) -> Result<(), Failure> {
        Ok(())
    }

    /// Reads a file of that folder; `None` only if there is no such file.
    fn read_folder_file(&self, _name: &str) -> Result<Option<Vec<u8>>, Failure> {
        Ok(None)
    }
}
