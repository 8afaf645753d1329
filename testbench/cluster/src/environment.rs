//! The environment of a run: a folder, the releases of Kafka, and the output.

use std::path::{Path, PathBuf};
use std::time::Duration;

use diagnostics::{Failure, run_blocking};
use tempfile::TempDir;
use terminal::Shell;
use testbed::kafka::{KafkaInstallation, KafkaProgram, TestedRelease};
use testbed::subprocess::find_tested_program;
use testbed::zookeeper::start_zookeeper;
use tokio::time::{Instant, sleep};
use zk_servers::ZooKeeperRelease;
use zk_servers::server::{ServerOptions, ZkServer};
use zk_session::config::ZkCredentials;

/// The environment of one run. Its folder is deleted with it.
pub struct InteropLab {
    shell: Shell,
    folder: TempDir,
    program: PathBuf,
}

impl InteropLab {
    /// Creates a temporary folder, for a test of the build of zk2kraft at `program`, or else of the one in this program.
    ///
    /// # Errors
    /// `program` is not a file, or the folder can't be created.
    pub fn new(shell: &Shell, program: Option<&Path>) -> Result<Self, Failure> {
        let program = std::path::absolute(find_tested_program(program)?).map_err(Failure::from_error)?;
        let folder = TempDir::with_prefix("interop-");
        let folder = folder.map_err(|error| Failure::failed("can't make a temporary folder").because(&error))?;
        Ok(Self { shell: shell.clone(), folder, program })
    }

    /// The build of zk2kraft that is tested.
    pub fn program(&self) -> &Path {
        &self.program
    }

    /// Reports the current step on stderr.
    pub fn note(&self, line: impl std::fmt::Display) {
        self.shell.note(line);
    }

    /// The output of the program.
    pub fn shell(&self) -> &Shell {
        &self.shell
    }

    /// Creates a folder with this name.
    ///
    /// # Errors
    /// It can't be created, or exists already.
    pub fn create_folder(&self, name: &str) -> Result<PathBuf, Failure> {
        let folder = self.folder.path().join(name);
        let made = std::fs::create_dir(&folder);
        made.map_err(|error| Failure::failed(format!("can't make {}", folder.display())).because(&error))?;
        Ok(folder)
    }

    /// The root of all folders.
    pub fn path(&self) -> &Path {
        self.folder.path()
    }

    /// A release of Kafka, which is downloaded if it is missing.
    ///
    /// # Errors
    /// Java or Maven is missing, or the download fails, with what to do.
    pub async fn install_kafka(&self, release: TestedRelease) -> Result<KafkaInstallation, Failure> {
        let shell = self.shell.clone();
        let none = move |reason| Failure::failed(format!("there is no Kafka {release} to ask")).because(&reason);
        run_blocking("can't look for Kafka", move || {
            KafkaInstallation::find(release, &|line| shell.note(line)).map_err(none)
        })
        .await
    }

    /// A new, empty ZooKeeper.
    ///
    /// # Errors
    /// It can't be found or started.
    pub async fn start_zookeeper(&self) -> Result<ZkServer, Failure> {
        self.start_zookeeper_with(ZooKeeperRelease::default(), Vec::new()).await
    }

    /// A new, empty ZooKeeper of this release, to which these users can authenticate.
    ///
    /// # Errors
    /// It can't be found or started.
    pub async fn start_zookeeper_with(
        &self,
        release: ZooKeeperRelease,
        sasl: Vec<ZkCredentials>,
    ) -> Result<ZkServer, Failure> {
        // Sessions of real brokers need up to 60 s to survive on a busy machine.
        let tick = std::time::Duration::from_secs(3);
        start_zookeeper(ServerOptions { release, tick, sasl, ..ServerOptions::default() }, &self.shell).await
    }
}

/// Turns a reason into a failure.
pub fn failed<E: std::fmt::Display>(what: &str) -> impl Fn(E) -> Failure + '_ {
    move |reason| Failure::failed(what).why(reason.to_string())
}

/// Each of Kafka's controllers reports its supported versions to the leader three fetch timeouts after it has begun to
/// follow (`FollowerState.java`).
const VOTERS_KNOWN_WITHIN: Duration = Duration::from_secs(60);

fn not_raised(reason: impl std::fmt::Display) -> Failure {
    Failure::failed("metadata.version is not raised").why(reason.to_string())
}

/// For example `4.4`.
fn release_line(kafka: &KafkaInstallation) -> &'static str {
    let version = kafka.release().version();
    version.rsplit_once('.').map_or(version, |(line, _)| line)
}

/// Raises metadata.version to the newest of a release. Returns the new version.
pub async fn raise_metadata_version(kafka: &KafkaInstallation, bootstrap: &str) -> Result<String, Failure> {
    let upgrade = ["--bootstrap-server", bootstrap, "upgrade", "--release-version", release_line(kafka)];
    let deadline = Instant::now() + VOTERS_KNOWN_WITHIN;
    while let Err(reason) = kafka.run(KafkaProgram::Features, &upgrade, "").await {
        if !reason.to_string().contains("not all of the voters support it") || Instant::now() > deadline {
            return Err(not_raised(reason));
        }
        sleep(Duration::from_secs(1)).await;
    }
    read_metadata_version(kafka, bootstrap).await
}

/// Returns metadata.version, which must be the newest of this release.
pub async fn read_metadata_version(kafka: &KafkaInstallation, bootstrap: &str) -> Result<String, Failure> {
    let line = release_line(kafka);
    let shown = kafka
        .run(KafkaProgram::Features, &["--bootstrap-server", bootstrap, "describe"], "")
        .await
        .map_err(not_raised)?;
    let level = shown.lines().find(|line| line.contains("metadata.version"));
    let level = level.and_then(|line| line.split("FinalizedVersionLevel: ").nth(1)?.split_whitespace().next());
    match level {
        Some(level) if level.starts_with(line) => Ok(level.to_owned()),
        other => Err(not_raised(format!("it is {}", other.unwrap_or("unknown")))),
    }
}
