//! A client as a child process. Its output is read line by line, and saved in files.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufRead as _, BufReader, PipeReader, Read as _, Seek as _, SeekFrom, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use diagnostics::Failure;
use local_process::ChildProcess;
use parking_lot::{Mutex, MutexGuard};
use testbed::kafka::tail;
use tokio::time::sleep;

use super::client_events::to_event;
use super::ledger::{ClientLedger, EventSource};
use super::message::ElapsedMillis;
use super::plan::{ClientSpec, WorkloadPlan};

/// Longer than any line that a client prints.
const LINE_MAX: u64 = 64 * 1024;

/// Pause between two checks.
const POLL: Duration = Duration::from_millis(100);

/// Number of lines that an error shows from a client's output.
const TAIL_LINES: usize = 12;

/// The ledger and the clock that all clients share.
#[derive(Clone)]
pub(super) struct SharedLedger {
    ledger: Arc<Mutex<ClientLedger>>,
    began: Instant,
}

impl SharedLedger {
    pub(super) fn new() -> Self {
        Self { ledger: Arc::default(), began: Instant::now() }
    }

    pub(super) fn now(&self) -> ElapsedMillis {
        ElapsedMillis(u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX))
    }

    pub(super) fn ledger(&self) -> MutexGuard<'_, ClientLedger> {
        self.ledger.lock()
    }
}

/// A running client. Dropping it kills it; its files stay.
pub(super) struct WorkloadClient {
    name: String,
    process: Option<ChildProcess>,
    reading: Option<JoinHandle<io::Result<()>>>,
    files: [PathBuf; 2],
}

impl WorkloadClient {
    pub(super) fn start(plan: &WorkloadPlan, spec: &ClientSpec, heard: &SharedLedger) -> Result<Self, Failure> {
        let name = spec.name.clone();
        let failed = |error: io::Error| Failure::failed(format!("can't start the client {name}")).because(&error);
        let mut arguments = spec.arguments.clone();
        if let Some((option, settings)) = &spec.settings {
            let file = spec.file(&plan.folder, "properties");
            settings.write(&file).map_err(failed)?;
            arguments.extend([(*option).to_owned(), file.display().to_string()]);
        }
        let java = plan.java();
        let java: Vec<&str> = java.iter().map(String::as_str).collect();
        let all = plan.kafka.arguments(spec.program, &java);
        let mut all = all.map_err(|why| Failure::failed(format!("can't start the client {name}")).because(&why))?;
        all.extend(arguments);
        let files = ["out", "err"].map(|ending| spec.file(&plan.folder, ending));
        let [out, err] = &files;
        let out = open_private_file(out).map_err(failed)?;
        let err = open_private_file(err).map_err(failed)?;
        let (reader, writer) = io::pipe().map_err(failed)?;
        let process = ChildProcess::spawn(plan.kafka.java(), &all, |command| {
            command.current_dir(&plan.folder).stdin(Stdio::null()).stdout(writer).stderr(err);
        });
        let process = process.map_err(failed)?;
        let source = spec.source;
        let heard = heard.clone();
        let reading = std::thread::Builder::new().name(name.clone());
        let reading = reading.spawn(move || read(reader, out, source, &heard)).map_err(failed)?;
        Ok(Self { name, process: Some(process), reading: Some(reading), files })
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// The exit status, if it ended by itself.
    pub(super) fn ended(&self) -> Option<ExitStatus> {
        self.process.as_ref().and_then(ChildProcess::poll_exit_status)
    }

    /// The end of its output.
    pub(super) fn last_words(&self) -> String {
        let end = |file: &PathBuf| tail(&String::from_utf8_lossy(&end_of(file).unwrap_or_default()), TAIL_LINES);
        self.files.iter().map(end).collect::<Vec<_>>().join("\n")
    }

    /// The failure for a client that ended too early.
    pub(super) fn ended_early(&self, status: ExitStatus) -> Failure {
        Failure::failed(format!("the client {} ended by itself ({status})", self.name)).why(self.last_words()).next(
            format!(
                "see its whole output in {}",
                self.files.each_ref().map(|file| file.display().to_string()).join(" and ")
            ),
        )
    }

    /// Waits until it has ended by itself and all its output was read.
    ///
    /// # Errors
    /// It takes too long, and is killed.
    pub(super) async fn wait_until_finished(&mut self, limit: Duration) -> Result<ExitStatus, Failure> {
        let deadline = Instant::now() + limit;
        loop {
            if let Some(status) = self.ended() {
                self.close()?;
                return Ok(status);
            }
            if Instant::now() > deadline {
                let words = self.last_words();
                self.close()?;
                let limit = limit.as_secs();
                return Err(
                    Failure::failed(format!("the client {} did not end within {limit} s", self.name)).why(words)
                );
            }
            sleep(POLL).await;
        }
    }

    /// Stops it (SIGTERM), and waits until all its output was read.
    ///
    /// # Errors
    /// It had ended by itself, or does not end in time and is killed.
    pub(super) async fn stop(&mut self, limit: Duration) -> Result<(), Failure> {
        if let Some(status) = self.ended() {
            return Err(self.ended_early(status));
        }
        if let Some(process) = &self.process {
            let asked = process.signal("TERM");
            asked.map_err(|error| Failure::failed(format!("can't stop the client {}", self.name)).because(&error))?;
        }
        self.wait_until_finished(limit).await.map(drop)
    }

    /// Releases the process, which closes the pipe, and waits for the last line.
    fn close(&mut self) -> Result<(), Failure> {
        drop(self.process.take());
        let read = match self.reading.take().map(JoinHandle::join) {
            Some(Ok(read)) => read,
            Some(Err(_)) => Err(io::Error::other("its reader has panicked")),
            None => Ok(()),
        };
        read.map_err(|error| Failure::failed(format!("can't read the output of client {}", self.name)).because(&error))
    }
}

/// Opens a file for appending that only its owner can read.
fn open_private_file(path: &PathBuf) -> io::Result<File> {
    OpenOptions::new().create(true).append(true).mode(0o600).open(path)
}

/// The last bytes of a file, which may be long.
fn end_of(path: &PathBuf) -> io::Result<Vec<u8>> {
    let mut file = fs::File::open(path)?;
    let length = file.metadata()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(LINE_MAX)))?;
    let mut bytes = Vec::new();
    file.take(LINE_MAX).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Reads lines until the pipe is closed. The timestamp of a line is when it was read.
fn read(pipe: PipeReader, mut out: File, source: EventSource, heard: &SharedLedger) -> io::Result<()> {
    let mut pipe = BufReader::new(pipe);
    let mut line = Vec::new();
    loop {
        line.clear();
        if pipe.by_ref().take(LINE_MAX).read_until(b'\n', &mut line)? == 0 {
            return Ok(());
        }
        let at = heard.now();
        let said = to_event(String::from_utf8_lossy(&line).trim_end());
        heard.ledger().add_event(source, at, said);
        out.write_all(&line)?;
    }
}
