//! Real Kafka servers: brokers in ZooKeeper mode or KRaft mode, and controllers.

use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use diagnostics::Failure;
use local_process::ChildProcess;
use tokio::time::{Instant, sleep};

use super::classes::ArchiveRecording;
use super::install::{KafkaInstallation, tail};
use super::release::KafkaProgram;
use super::{Properties, write_private};

/// How long a server may take to start, or to stop. Brokers that wait for their controller take longest.
const START_MAX: Duration = Duration::from_secs(120);
const STOP_MAX: Duration = Duration::from_secs(90);

/// Pause between two checks.
const POLL: Duration = Duration::from_millis(50);

/// What a server logs once it has started: a ZooKeeper-mode broker, and a KRaft-mode broker or controller.
const STARTED: [&str; 2] =
    ["started (kafka.server.KafkaServer)", "Kafka Server started (kafka.server.KafkaRaftServer)"];

/// Number of lines of the log that an error shows.
const TAIL_LINES: usize = 25;

/// How to start a server.
#[derive(Debug, Clone)]
pub struct ServerSpec {
    /// The release to run.
    pub kafka: KafkaInstallation,
    /// The base name of its files, `NAME.properties` and `NAME.log`.
    pub name: String,
    /// The folder for these files. It must exist.
    pub folder: PathBuf,
    /// The server's settings.
    pub properties: Properties,
    /// Largest Java heap, for example `256m`.
    pub heap: String,
    /// Additional Java options, which follow those for a quick start.
    pub java: Vec<String>,
    /// A configuration file to start with, as it is, instead of `properties`.
    pub file: Option<PathBuf>,
    /// Settings on its command line, as `KEY=VALUE`, which replace those in the file.
    pub overrides: Vec<String>,
    /// Additional environment variables.
    pub environment: Vec<(String, String)>,
}

/// A running server. Dropping it kills it (SIGKILL); its files stay.
pub struct KafkaServer {
    spec: ServerSpec,
    process: Option<ChildProcess>,
    recording: Option<ArchiveRecording>,
    /// Where the log of the current run begins.
    log_start: u64,
}

impl ServerSpec {
    /// A server with a small heap.
    pub fn new(kafka: &KafkaInstallation, name: impl Into<String>, folder: &Path, properties: Properties) -> Self {
        let heap = "256m".to_owned();
        let name = name.into();
        let folder = folder.to_owned();
        let kafka = kafka.clone();
        let java = Vec::new();
        let overrides = Vec::new();
        let environment = Vec::new();
        Self { kafka, name, folder, properties, heap, java, file: None, overrides, environment }
    }

    fn file(&self, ending: &str) -> PathBuf {
        self.folder.join(format!("{}.{ending}", self.name))
    }
}

impl KafkaServer {
    /// Starts a server and waits until its log reports that it has started.
    ///
    /// # Errors
    /// It can't be run, ended, or did not start within two minutes. The message contains the end of its log.
    pub async fn start(spec: ServerSpec) -> Result<Self, Failure> {
        let mut server = Self::launch(spec)?;
        server.wait_until_started().await.map(|()| server)
    }

    /// Starts a server without waiting for it.
    ///
    /// # Errors
    /// It can't be run, or its files can't be written.
    pub fn launch(spec: ServerSpec) -> Result<Self, Failure> {
        let mut server = Self { spec, process: None, recording: None, log_start: 0 };
        server.run()?;
        Ok(server)
    }

    fn run(&mut self) -> Result<(), Failure> {
        let spec = &self.spec;
        let in_folder = |error: io::Error| Failure::failed(format!("{}: {error}", spec.folder.display()));
        let config = spec.file("properties");
        let logging = spec.file("log4j");
        let log = spec.file("log");
        let config = match &spec.file {
            Some(file) => file.clone(),
            None => {
                spec.properties.write(&config).map_err(in_folder)?;
                config
            }
        };
        write_private(&logging, LOGGING).map_err(in_folder)?;
        let output = OpenOptions::new().create(true).append(true).mode(0o600).open(&log).map_err(in_folder)?;
        let errors = output.try_clone().map_err(in_folder)?;
        self.log_start = output.metadata().map_err(in_folder)?.len();
        let heap = format!("-Xmx{}", spec.heap);
        let logging = format!("-Dlog4j.configuration=file:{}", logging.display());
        let recording = spec.kafka.record_classes();
        let record = recording.as_ref().map(ArchiveRecording::option);
        let options = [&heap, &logging].into_iter().chain(&record).chain(&spec.java);
        let options: Vec<&str> = options.map(String::as_str).collect();
        let mut arguments = spec.kafka.arguments(KafkaProgram::Server, &options)?;
        arguments.push(config.display().to_string());
        arguments.extend(spec.overrides.iter().flat_map(|setting| ["--override".to_owned(), setting.clone()]));
        let process = ChildProcess::spawn(spec.kafka.java(), &arguments, |command| {
            command.envs(spec.environment.iter().map(|(name, value)| (name, value)));
            command.current_dir(&spec.folder).stdin(std::process::Stdio::null()).stdout(output).stderr(errors);
        });
        self.process =
            Some(process.map_err(|error| Failure::failed(format!("{} can't be run: {error}", spec.kafka.java())))?);
        self.recording = recording;
        Ok(())
    }

    /// Waits until it has started.
    ///
    /// # Errors
    /// As for [`start`](Self::start).
    pub async fn wait_until_started(&mut self) -> Result<(), Failure> {
        self.wait_for(|log| STARTED.iter().any(|line| log.contains(line)), START_MAX, "say that it has started").await
    }

    /// Waits until its log since the last start meets a condition. `what` describes it, as in "the server did not ...".
    ///
    /// # Errors
    /// It ended, or the time is over. The message contains the end of its log.
    pub async fn wait_for(
        &mut self,
        reached: impl Fn(&str) -> bool,
        limit: Duration,
        what: &str,
    ) -> Result<(), Failure> {
        let start = Instant::now();
        let deadline = Instant::now() + limit;
        loop {
            // Check this before the log, so that the last lines of a server that ended are read.
            let ended = self.ended();
            let log = self.log();
            if reached(&log) {
                return Ok(());
            }
            let name = format!("Kafka {} ({})", self.spec.kafka.release(), self.spec.name);
            if let Some(how) = ended {
                return Err(Failure::failed(format!(
                    "{name} ended ({how}) and did not {what}:\n{}",
                    tail(&log, TAIL_LINES)
                )));
            }
            if Instant::now() > deadline {
                let limit = limit.as_secs();
                return Err(Failure::failed(format!(
                    "{name} did not {what} within {limit} s:\n{}",
                    tail(&log, TAIL_LINES)
                )));
            }
            // A log may be long, and a caller that waits for long must not keep the machine busy by reading it.
            sleep(POLL.max(start.elapsed() / 20)).await;
        }
    }

    /// The log since the last start.
    pub fn log(&self) -> String {
        let bytes = fs::read(self.log_file()).unwrap_or_default();
        let start = usize::try_from(self.log_start).unwrap_or(usize::MAX);
        String::from_utf8_lossy(bytes.get(start..).unwrap_or_default()).into_owned()
    }

    /// The log file, which contains all runs.
    pub fn log_file(&self) -> PathBuf {
        self.spec.file("log")
    }

    /// The specification that it was started with.
    pub fn spec(&self) -> &ServerSpec {
        &self.spec
    }

    /// The process id, while it runs.
    pub fn pid(&self) -> Option<u32> {
        self.process.as_ref().map(ChildProcess::pid)
    }

    fn ended(&self) -> Option<String> {
        match &self.process {
            Some(process) => process.poll_exit_status().map(|status| status.to_string()),
            None => Some("it was stopped".to_owned()),
        }
    }

    /// Stops it (SIGTERM) and waits until it has ended.
    ///
    /// # Errors
    /// It still ran after 90 s and was killed, or it can't be signalled.
    pub async fn stop(&mut self) -> Result<(), Failure> {
        let process = self.process.take();
        let recording = self.recording.take();
        let Some(process) = process else { return Ok(()) };
        if process.poll_exit_status().is_some() {
            return Ok(());
        }
        process.signal("TERM").map_err(|error| Failure::failed(format!("{}: {error}", self.spec.name)))?;
        let deadline = Instant::now() + STOP_MAX;
        while process.poll_exit_status().is_none() {
            if Instant::now() > deadline {
                let limit = STOP_MAX.as_secs();
                return Err(Failure::failed(format!(
                    "{} did not stop within {limit} s and was killed",
                    self.spec.name
                )));
            }
            sleep(POLL).await;
        }
        if let Some(recording) = recording {
            recording.keep();
        }
        Ok(())
    }

    /// Sends a signal, given by name, for example `STOP`.
    ///
    /// # Errors
    /// It does not run.
    pub fn signal(&self, signal: &str) -> Result<(), Failure> {
        let process =
            self.process.as_ref().ok_or_else(|| Failure::failed(format!("{} does not run", self.spec.name)))?;
        process.signal(signal).map_err(|error| Failure::failed(format!("{}: {error}", self.spec.name)))
    }

    /// Kills the server with SIGKILL.
    pub fn kill(&mut self) {
        self.process = None;
        self.recording = None;
    }

    /// Starts it again with its current settings. If it runs, it is killed first.
    ///
    /// # Errors
    /// As for [`start`](Self::start).
    pub async fn restart(&mut self) -> Result<(), Failure> {
        self.kill();
        self.run()?;
        self.wait_until_started().await
    }
}

/// Java's logger, which writes to stdout.
const LOGGING: &str = "log4j.rootLogger=INFO, out
log4j.appender.out=org.apache.log4j.ConsoleAppender
log4j.appender.out.layout=org.apache.log4j.PatternLayout
log4j.appender.out.layout.ConversionPattern=[%d] %p %m (%c)%n
log4j.logger.org.apache.zookeeper=WARN
";
