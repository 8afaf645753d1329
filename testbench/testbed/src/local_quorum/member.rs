//! One controller process.

use std::fs::{File, OpenOptions};
use std::path::Path;
use std::process::{ExitStatus, Stdio};

use diagnostics::Failure;
use local_process::ChildProcess;

/// A controller that runs, or has ended by itself. Dropping it kills it.
pub struct MemberProcess {
    process: ChildProcess,
}

impl MemberProcess {
    /// Starts `program`, and appends its log to the file `log`.
    pub(super) fn start(program: &Path, arguments: &[String], log: &Path) -> Result<Self, Failure> {
        let not_started = |error: &std::io::Error| Failure::failed("can't start a controller process").because(error);
        let said = log.with_extension("json");
        let errors = OpenOptions::new().create(true).append(true).open(log).map_err(|error| not_started(&error))?;
        let output = File::create(&said).map_err(|error| not_started(&error))?;
        let program = program.to_str().ok_or_else(|| {
            Failure::failed("can't start a controller process").why("the path of this program is not UTF-8")
        })?;
        let process = ChildProcess::spawn(program, arguments, |command| {
            // A process group of its own, because Ctrl-C is for the parent process, which stops it cleanly.
            std::os::unix::process::CommandExt::process_group(command, 0);
            command.stdin(Stdio::null()).stdout(output).stderr(errors);
        })
        .map_err(|error| not_started(&error))?;
        Ok(Self { process })
    }

    /// The controller's process id.
    pub fn pid(&self) -> u32 {
        self.process.pid()
    }

    pub(super) fn signal(&self, signal: &str) -> Result<(), Failure> {
        self.process
            .signal(signal)
            .map_err(|error| Failure::failed(format!("can't send SIG{signal} to a controller")).because(&error))
    }

    /// How it ended, if it ended by itself.
    pub fn ended(&self) -> Option<ExitStatus> {
        self.process.poll_exit_status()
    }
}
