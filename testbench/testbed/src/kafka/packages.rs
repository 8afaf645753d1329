//! Kafka's clients in other languages than Java, from their own package managers.

use std::path::Path;
use std::process::Command;

use diagnostics::Failure;

use super::tail;

/// The Python package of librdkafka's makers that contains it.
pub const LIBRDKAFKA: PythonPackage = PythonPackage::current("confluent-kafka==2.16.2");

/// The tested release of kafkajs, as npm takes it.
pub const KAFKAJS: &str = "kafkajs@2.2.4";

/// The tested release of franz-go, a client in Go.
pub const FRANZ_GO_VERSION: &str = "v1.22.6";

/// A release of a client for Python, and the Python that runs it.
#[derive(Debug, Clone, Copy)]
pub struct PythonPackage {
    /// As pip takes it, such as `kafka-python==2.0.2`.
    requirement: &'static str,
    python_version: &'static str,
}

impl PythonPackage {
    /// A release that runs on the current Python.
    pub const fn current(requirement: &'static str) -> Self {
        Self { requirement, python_version: "3.15" }
    }

    /// A release that old clusters still have as a client. It needs a Python of its own time.
    pub const fn old(requirement: &'static str) -> Self {
        Self { requirement, python_version: "3.11" }
    }

    /// Returns a command for a Python that can import this package. Blocks while the package is fetched into `cache`, and calls
    /// `say` before that.
    ///
    /// # Errors
    /// That Python is not installed, or pip fails.
    pub fn prepare_python(self, cache: &Path, say: &dyn Fn(&str)) -> Result<tokio::process::Command, Failure> {
        let program = format!("python{}", self.python_version);
        let can_run = Command::new(&program).arg("--version").output().is_ok_and(|run| run.status.success());
        if !can_run {
            let failure = Failure::failed(format!("{} needs {program}, which can't be run", self.requirement));
            return Err(failure.next(format!("install Python {}, and put it on the PATH", self.python_version)));
        }

        let folder = cache.join(format!("{}-{program}", self.requirement.replace("==", "-")));
        if !folder.exists() {
            say(&format!("fetching {} with pip into {}", self.requirement, folder.display()));
            self.fetch(cache, &folder)?;
        }
        let mut python = tokio::process::Command::new(program);
        python.env("PYTHONPATH", folder);
        Ok(python)
    }

    fn fetch(self, cache: &Path, folder: &Path) -> Result<(), Failure> {
        let unfinished = tempfile::tempdir_in(cache).map_err(Failure::unwritten(cache))?;
        let mut pip = Command::new("python3");
        pip.args(["-m", "pip", "install", "--only-binary", ":all:", "--python-version", self.python_version]);
        pip.args([self.requirement, "--target"]).arg(unfinished.path());
        let failed = |why: String| {
            let failure = Failure::failed(format!("{} can't be fetched", self.requirement));
            failure.why(why).next("install pip for `python3` (on Debian: apt-get install python3-pip)")
        };
        let output = pip.output().map_err(|error| failed(error.to_string()))?;
        if !output.status.success() {
            return Err(failed(tail(&String::from_utf8_lossy(&output.stderr), 3)));
        }
        // Another process may have been faster.
        match std::fs::rename(unfinished.path(), folder) {
            Err(error) if !folder.exists() => Err(Failure::unwritten(folder)(error)),
            _ => Ok(()),
        }
    }
}

/// Runs `go` in a folder. It caches what it downloads and compiles.
pub async fn run_go(folder: &Path, arguments: &[&str]) -> Result<(), Failure> {
    let failed = |why: String| {
        Failure::failed("Go's clients can't be compiled").why(why).next("install Go 1.27: https://go.dev/dl")
    };
    let mut command = tokio::process::Command::new("go");
    let output = command.args(arguments).current_dir(folder).kill_on_drop(true).output().await;
    match output.map_err(|error| failed(format!("go: {error}")))? {
        output if output.status.success() => Ok(()),
        output => Err(failed(tail(&String::from_utf8_lossy(&output.stderr), 8))),
    }
}
