//! One run of one scenario.

use std::cell::{Cell, RefCell};
use std::fmt::Display;
use std::fs::OpenOptions;
use std::io::Write as _;
use std::path::PathBuf;
use std::process::Command;
use std::time::Instant;

use diagnostics::{Failure, run_blocking};
use serde::Serialize;
use testbed::kafka::TestedRelease;
use testbed::kafka::packages::PythonPackage;

use crate::InteropLab;

/// The file with every step, every command and its output.
const TRANSCRIPT: &str = "transcript.log";

/// A promise that a scenario has checked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ScenarioCheck {
    /// What must be true, for example "no acknowledged message is lost".
    pub promise: String,
    /// Whether it was.
    pub holds: bool,
    /// What was seen, for example "500 of 1000 lost".
    pub seen: String,
}

/// The surroundings of a scenario, and what it has found so far.
pub struct ScenarioRun {
    /// Its releases of Kafka, and its output.
    pub lab: InteropLab,
    /// The folder for the data and the logs of all processes.
    pub folder: PathBuf,
    /// Whether this is the sample for CI.
    pub quick: bool,
    /// The release of brokers on ZooKeeper, unless the scenario chooses one.
    pub from: TestedRelease,
    /// Whether steps are only written into the transcript.
    is_quiet: bool,
    began: Instant,
    /// How many verbs were typed. Each has a file for its output.
    pub commands: Cell<u32>,
    checks: RefCell<Vec<ScenarioCheck>>,
}

impl ScenarioRun {
    /// Begins a run of the program that `parent` tests. It gets a temporary folder of its own, so that no run can depend on what
    /// another has left behind.
    ///
    /// # Errors
    /// The folder can't be created.
    pub fn new(parent: &InteropLab, name: &str, quick: bool) -> Result<Self, Failure> {
        let lab = InteropLab::new(parent.shell(), Some(parent.program()))?;
        let folder = lab.create_folder(name)?;
        Ok(Self {
            lab,
            folder,
            quick,
            from: TestedRelease::V3_9,
            is_quiet: false,
            began: Instant::now(),
            commands: Cell::new(0),
            checks: RefCell::default(),
        })
    }

    /// The same with brokers of another release than 3.9.
    pub fn starting_from(self, from: TestedRelease) -> Self {
        Self { from, ..self }
    }

    /// Returns a command for a Python that can import `package`.
    ///
    /// # Errors
    /// That Python is not installed, or the package can't be fetched.
    pub async fn prepare_python(&self, package: PythonPackage) -> Result<tokio::process::Command, Failure> {
        let shell = self.lab.shell().clone();
        let cache = self.lab.install_kafka(TestedRelease::V3_9).await?.folder().to_owned();
        let prepare = move || package.prepare_python(&cache, &|line| shell.note(line));
        run_blocking("a client for Python is missing", prepare).await
    }

    /// Keeps its steps off stderr, because other runs go on beside it.
    pub fn quiet(self) -> Self {
        Self { is_quiet: true, ..self }
    }

    /// Announces a step, on stderr and in the transcript.
    pub fn step(&self, what: impl Display) {
        if !self.is_quiet {
            self.lab.note(format_args!("{:4.0} s  {what}", self.seconds()));
        }
        self.transcribe(what);
    }

    /// Records whether a promise holds, and what was seen. Returns `holds`, because the scenario goes on either way:
    /// what follows a broken promise shows the harm.
    pub fn check(&self, promise: &str, holds: bool, seen: impl Display) -> bool {
        self.step(format_args!("{}: {promise} ({seen})", if holds { "holds" } else { "BROKEN" }));
        self.checks.borrow_mut().push(ScenarioCheck { promise: promise.to_owned(), holds, seen: seen.to_string() });
        holds
    }

    /// The checks so far.
    pub fn checks(&self) -> Vec<ScenarioCheck> {
        self.checks.borrow().clone()
    }

    /// The time since the run began.
    pub fn seconds(&self) -> f64 {
        self.began.elapsed().as_secs_f64()
    }

    /// Runs a script in the folder, and returns its output.
    ///
    /// # Errors
    /// It fails.
    pub fn run_shell(&self, script: &str) -> Result<String, Failure> {
        let failed = || Failure::failed(format!("`{script}` has failed"));
        let output = Command::new("sh").args(["-c", script]).current_dir(&self.folder).output();
        match output.map_err(|error| failed().because(&error))? {
            output if output.status.success() => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
            output => Err(failed().why(String::from_utf8_lossy(&output.stderr).into_owned())),
        }
    }

    /// Adds to the transcript.
    pub fn transcribe(&self, text: impl Display) {
        let file = OpenOptions::new().create(true).append(true).open(self.folder.join(TRANSCRIPT));
        if let Err(error) = file.and_then(|mut file| writeln!(file, "[{:5.1}] {text}", self.seconds())) {
            self.lab.note(format_args!("can't write {TRANSCRIPT}: {error}"));
        }
    }

    /// Moves the folder to a place where it outlives the run, and returns that place.
    ///
    /// # Errors
    /// It can't be moved.
    pub fn keep_folder(&self, name: &str) -> std::io::Result<PathBuf> {
        let kept = tempfile::TempDir::with_prefix(format!("{name}-"))?.keep();
        std::fs::rename(&self.folder, &kept).map(|()| kept)
    }
}
