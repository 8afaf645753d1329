//! The terminal and the working directory.

use std::time::SystemTime;

use async_trait::async_trait;
use control_protocol::operator;
use diagnostics::Failure;
use metadata_core::id::TimestampMs;
use rollout::port::OperatorConsole;
use terminal::confirm;

use super::MachinePorts;

const REPORT: &str = "report.html";

#[async_trait(?Send)]
impl OperatorConsole for MachinePorts<'_> {
    fn name_run(&self) -> String {
        format!("{} (process {})", operator(), std::process::id())
    }

    fn name_operator(&self) -> String {
        operator()
    }

    fn read_clock(&self) -> TimestampMs {
        SystemTime::now().into()
    }

    fn print(&self, line: &str) {
        self.shell.print_line(line);
    }

    fn print_event(&self, line: &str) {
        self.shell.print_with_time(line);
    }

    fn announce(&self, code: &str) {
        self.shell.announce(code);
    }

    async fn confirm(&self, question: &str, not_done: &'static str) -> Result<(), Failure> {
        confirm(question, not_done, self.shell).await
    }

    async fn wait_for_interrupt(&self) {
        self.interrupt.wait_until_requested().await;
    }

    fn require_own_build(&self) -> Result<(), Failure> {
        self.setup.folder.require_own_build()
    }

    fn save_report(&self, page: &str) -> Result<String, Failure> {
        self.setup.folder.write_page(REPORT, page).map(|()| REPORT.to_owned())
    }

    fn save_audit_log(&self, lines: &[u8]) -> Result<(), Failure> {
        self.setup.folder.append_audit_log(lines)
    }

    fn save_folder_file(&self, name: &str, content: &[u8]) -> Result<(), Failure> {
        self.setup.folder.write_page(name, content)
    }

    fn read_folder_file(&self, name: &str) -> Result<Option<Vec<u8>>, Failure> {
        self.setup.folder.read_nested(name)
    }
}
