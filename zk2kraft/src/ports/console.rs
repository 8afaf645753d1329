//! The terminal and the working directory.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::Path;
use std::time::SystemTime;

use async_trait::async_trait;
use control_protocol::operator;
use diagnostics::Failure;
use metadata_core::id::TimestampMs;
use rollout::port::OperatorConsole;
use terminal::confirm;

use super::MachinePorts;

const REPORT: &str = "report.html";

/// The folder with the records about the clients.
const CLIENTS: &str = "clients";

/// Refuses a folder with a record that this user can't open, for example because root has written it. It would count as
/// missing, and be replaced.
fn check_readable(folder: &Path) -> Result<(), Failure> {
    for path in fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()) {
        if path.extension().is_some_and(|extension| extension == "json")
            && let Err(error) = File::open(&path)
            && (error.kind() != ErrorKind::NotFound || path.is_symlink())
        {
            return Err(Failure::failed(format!("{} in your folder can't be read", path.display()))
                .because(&error)
                .next("give it to the user who runs zk2kraft, then run the same command again"));
        }
    }
    Ok(())
}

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

    fn save_client_record(&self, name: &str, json: &[u8]) -> Result<(), Failure> {
        check_readable(Path::new(CLIENTS))?;
        self.setup.folder.write_nested(&format!("{CLIENTS}/{name}"), json)
    }

    fn read_client_record(&self, name: &str) -> Option<Vec<u8>> {
        // A record that can't be opened makes `save_client_record` fail.
        self.setup.folder.read_nested(&format!("{CLIENTS}/{name}")).ok().flatten()
    }
}
