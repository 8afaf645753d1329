//! A seeded cluster, and the binary that works on it.

use std::fs;
use std::path::PathBuf;
use std::process::{Child, Command, Output, Stdio};
use std::sync::Arc;
use std::time::Duration;

use control_protocol::{ChangeReport, ControlRequest, FinalizeReport, TakeoverReport, TakeoverRequest};
use controller_engine::change::MetadataChange;
use diagnostics::{ExitStatus, Failure};
use kafka_config::Properties;
use serde::de::DeserializeOwned;
use serde_json::Value;
use stand_ins::change::{make_change, make_random_changes};
use stand_ins::seed;
use stand_ins::seed::{ClusterBlueprint, HeldBrokers, PASSWORD_ENCODER_SECRET, SeedManifest, SeedOptions};
use tempfile::TempDir;
use terminal::{InterruptSignal, ProgressDisplay};
use testbed::ask_leader;
use testbed::local_quorum::write_controller_file;
use tokio::time::{Instant, sleep};
use zk_servers::server::{ServerOptions, ZkServer};
use zk_servers::{start_shared_server, unique_path};
use zk_session::config::{Secret, ZkClientConfig, ZkCredentials};
use zk_session::{ZkConnector, ZkSession};

/// How long a test waits for any event.
const PATIENCE: Duration = Duration::from_secs(60);

/// In most of these clusters the brokers are only znodes, without processes.
const UNSERVED: &[&str] = &["--unserved-brokers"];

/// Credentials that a secured cluster is seeded with.
pub(crate) fn owner() -> ZkCredentials {
    ZkCredentials { user: "kafka".into(), password: Secret::new("kafkas-own") }
}

/// A cluster in its own path of the shared ZooKeeper, and a folder for its files.
pub(crate) struct Cluster {
    pub(crate) place: String,
    pub(crate) manifest: SeedManifest,
    pub(crate) blueprint: ClusterBlueprint,
    folder: TempDir,
    client: ZkClientConfig,
}

/// The result of a run of the binary.
#[derive(Debug)]
pub(crate) struct FinishedRun {
    pub(crate) code: Option<i32>,
    /// The last line on stdout, if it is JSON.
    pub(crate) object: Value,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl From<Output> for FinishedRun {
    fn from(output: Output) -> Self {
        let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
        let stdout = text(output.stdout);
        let stderr = text(output.stderr);
        let object = stdout.lines().last().and_then(|line| serde_json::from_str(line).ok()).unwrap_or_default();
        Self { code: output.status.code(), object, stdout, stderr }
    }
}

/// Checks that a request was refused, with these words.
#[track_caller]
pub(crate) fn assert_blocked<T: std::fmt::Debug>(answer: &Result<T, Failure>, words: &str) {
    let is_so = |failure: &Failure| failure.exit() == ExitStatus::Blocked && format!("{failure:#}").contains(words);
    assert!(answer.as_ref().is_err_and(is_so), "{words}: {answer:#?}");
}

/// An unused path in the shared ZooKeeper, which does not exist yet.
pub(crate) async fn place() -> String {
    format!("{}{}", start_shared_server().await.unwrap().address(), unique_path())
}

/// Runs `cargo xtask` to its end, outside the async runtime.
pub(crate) async fn xtask(arguments: &[&str]) -> FinishedRun {
    let arguments = testbed::typed(arguments);
    let run = move || Command::new(env!("CARGO_BIN_EXE_testbench")).args(arguments).output().unwrap();
    tokio::task::spawn_blocking(run).await.unwrap().into()
}

/// Runs `cargo xtask`, and kills it as soon as the condition holds, unless it has ended by then.
pub(crate) async fn kill_when(arguments: &[&str], mut is_so: impl AsyncFnMut() -> bool) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_testbench"));
    let mut child =
        command.args(testbed::typed(arguments)).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let deadline = Instant::now() + PATIENCE;
    while child.try_wait().unwrap().is_none() && !is_so().await {
        assert!(Instant::now() < deadline, "{arguments:?} does not come to the point");
        sleep(Duration::from_millis(2)).await;
    }
    // The kill fails if it has already ended.
    drop(child.kill());
    child.wait().unwrap();
}

impl Cluster {
    pub(crate) async fn seeded(number: u64) -> Self {
        Self::seeded_as(number, None).await
    }

    /// With credentials the znodes get the ACLs of `zookeeper.set.acl`.
    pub(crate) async fn seeded_as(number: u64, owner: Option<ZkCredentials>) -> Self {
        Self::seeded_at(place().await, number, owner).await
    }

    /// In its own server, which the test can stop and start.
    pub(crate) async fn seeded_on_its_own(number: u64) -> (Self, ZkServer) {
        let server = ZkServer::start(ServerOptions::default()).await.unwrap();
        (Self::seeded_at(server.address(), number, None).await, server)
    }

    async fn seeded_at(place: String, number: u64, owner: Option<ZkCredentials>) -> Self {
        let options = SeedOptions { topics: 20, partitions_per_topic: 3, seed: number, ..SeedOptions::default() };
        Self::seeded_with(place, options, owner).await
    }

    pub(crate) async fn seeded_with(place: String, options: SeedOptions, owner: Option<ZkCredentials>) -> Self {
        let blueprint = ClusterBlueprint::new(options).unwrap();
        let secure = owner.is_some();
        let client = ZkClientConfig { digest: owner, ..ZkClientConfig::from_connect_string(&place).unwrap() };
        seed::ensure_chroot(&client, secure).await.unwrap();
        let session = client.connector().unwrap().connect().await.unwrap();
        let hidden = ProgressDisplay::hidden();
        let never = InterruptSignal::never();
        let manifest = seed::write(session.as_ref(), &blueprint, secure, &hidden, &never).await.unwrap();
        let cluster = Self { place, manifest, blueprint, folder: tempfile::tempdir().unwrap(), client };
        let properties =
            format!("zookeeper.connect={}\npassword.encoder.secret={PASSWORD_ENCODER_SECRET}\n", cluster.place);
        fs::write(cluster.file("kafka.properties"), properties).unwrap();
        cluster
    }

    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(crate) fn path(&self, name: &str) -> String {
        self.file(name).to_str().unwrap().to_owned()
    }

    pub(crate) fn data_dir(&self) -> String {
        self.path("data")
    }

    pub(crate) async fn connector(&self) -> Arc<dyn ZkConnector> {
        self.client.connector().unwrap()
    }

    pub(crate) async fn session(&self) -> Arc<dyn ZkSession> {
        self.connector().await.connect().await.unwrap()
    }

    pub(crate) async fn hold_brokers(&self) -> HeldBrokers {
        HeldBrokers::register(self.connector().await.as_ref(), self.blueprint.brokers().collect(), false).await.unwrap()
    }

    /// Writes the file of a controller with this cluster's settings, and returns the arguments that start it. `more`
    /// has flags, and lines for the file, such as `node.id=2`.
    pub(crate) fn controller_arguments(&self, more: &[&str]) -> Vec<String> {
        let (lines, flags): (Vec<&str>, Vec<&str>) = more.iter().partition(|word| word.contains('='));
        let shared = fs::read_to_string(self.file("kafka.properties")).unwrap();
        let settings = Properties::parse(&format!("{shared}\n{}", lines.join("\n"))).unwrap();
        let file = self.path("controller.properties");
        let data_dir = self.data_dir();
        write_controller_file(file.as_ref(), &settings, settings.get("log.dirs").unwrap_or(&data_dir).as_ref())
            .unwrap();
        ["controller", "run", &file, "--json"].into_iter().chain(flags).map(str::to_owned).collect()
    }

    /// Runs a controller to its end.
    pub(crate) async fn migrate(&self, more: &[&str]) -> FinishedRun {
        xtask(&self.controller_arguments(more).iter().map(String::as_str).collect::<Vec<_>>()).await
    }

    /// Runs `tool verify` or a verb of `controller` on the data directory, with `--json`.
    pub(crate) async fn ask(&self, verb: &str, more: &[&str]) -> FinishedRun {
        let data_dir = self.data_dir();
        let group = if verb == "verify" { "tool" } else { "controller" };
        let flags = [group, verb, "--json"].into_iter().chain(more.iter().copied()).chain(["--data-dir", &data_dir]);
        xtask(&flags.collect::<Vec<_>>()).await
    }

    /// Sends a request to the socket of the running controller.
    pub(crate) async fn request<T: DeserializeOwned>(&self, request: ControlRequest) -> Result<T, Failure> {
        ask_leader(&self.file("data"), &request).await
    }

    pub(crate) async fn take_over(&self, order: TakeoverRequest) -> Result<TakeoverReport, Failure> {
        self.request(ControlRequest::TakeOver { order, is_checked: true }).await
    }

    pub(crate) async fn check_takeover(&self) -> Result<TakeoverReport, Failure> {
        self.request(ControlRequest::CheckTakeover { without: [].into() }).await
    }

    /// Finalizes although the brokers, which are only znodes, are not in KRaft mode.
    pub(crate) async fn finalize_without_brokers(&self) -> Result<FinalizeReport, Failure> {
        self.request(ControlRequest::Finalize {
            accepted: "BROKER_LEFT_BEHIND:*".parse().unwrap(),
            is_locked_out: false,
        })
        .await
    }

    /// Asks the running controller for a change.
    pub(crate) async fn change(&self, change: MetadataChange) -> Result<ChangeReport, Failure> {
        make_change(&self.file("data"), change).await
    }

    pub(crate) async fn change_at_random(&self, count: u64, seed: u64) -> Result<ChangeReport, Failure> {
        make_random_changes(&self.file("data"), count, seed).await
    }

    /// Like [`Self::ask`], but it must succeed.
    pub(crate) async fn get(&self, verb: &str, more: &[&str]) -> Value {
        let ended = self.ask(verb, more).await;
        assert_eq!(ended.code, Some(0), "{verb} {more:?}: {ended:#?}");
        ended.object
    }
}

/// A controller in the background. Dropping it kills it, so that a failed test leaves nothing behind.
pub(crate) struct RunningController<'a> {
    cluster: &'a Cluster,
    child: Child,
}

impl<'a> RunningController<'a> {
    /// Starts it, and waits until it is in DUAL_WRITE.
    pub(crate) async fn start(cluster: &'a Cluster) -> Self {
        Self::start_with(cluster, &[]).await
    }

    /// Starts it with additional flags.
    pub(crate) async fn start_with(cluster: &'a Cluster, flags: &[&str]) -> Self {
        Self::start_until(cluster, &[UNSERVED, flags].concat(), |status| status["driver_state"] == "DUAL_WRITE").await
    }

    /// Starts a controller whose migration is finalized, and waits until it leads.
    pub(crate) async fn start_finalized(cluster: &'a Cluster) -> Self {
        Self::start_until(cluster, UNSERVED, |status| status["decision"] == "FINALIZED").await
    }

    /// Starts a controller that has copied everything but can't reach ZooKeeper, and waits until it reports this.
    pub(crate) async fn start_without_zookeeper(cluster: &'a Cluster) -> Self {
        Self::start_until(cluster, UNSERVED, |status| status["driver_state"] == "WAIT_FOR_CONTROLLER_QUORUM").await
    }

    /// Starts a controller with these flags, and waits until its `status` meets the condition.
    pub(crate) async fn start_until(cluster: &'a Cluster, flags: &[&str], reached: impl Fn(&Value) -> bool) -> Self {
        let log = fs::File::options().create(true).append(true).open(cluster.file("migrate.log")).unwrap();
        let child = Command::new(env!("CARGO_BIN_EXE_testbench"))
            .args(cluster.controller_arguments(flags))
            .stdout(Stdio::piped())
            .stderr(log)
            .spawn()
            .unwrap();
        let mut running = Self { cluster, child };
        let deadline = Instant::now() + PATIENCE;
        loop {
            let status = cluster.ask("status", &[]).await;
            if reached(&status.object) {
                return running;
            }
            let log = || fs::read_to_string(cluster.file("migrate.log")).unwrap_or_default();
            assert!(running.child.try_wait().unwrap().is_none(), "the controller has ended: {}", log());
            assert!(Instant::now() < deadline, "{:#?}\n{}", status.object, log());
            sleep(Duration::from_millis(50)).await;
        }
    }

    fn signal(&self, signal: &str) {
        assert!(Command::new("kill").args([signal, &self.child.id().to_string()]).status().unwrap().success());
    }

    /// Kills it with SIGKILL.
    pub(crate) async fn kill(mut self) {
        self.signal("-KILL");
        self.child.wait().unwrap();
    }

    /// Stops it, and returns its final output.
    pub(crate) async fn stop(self) -> FinishedRun {
        self.signal("-TERM");
        self.ends().await
    }

    /// Waits until it ends for another reason, and returns its final output.
    pub(crate) async fn ends(mut self) -> FinishedRun {
        let child = std::mem::replace(&mut self.child, Command::new("true").spawn().unwrap());
        let output = tokio::task::spawn_blocking(move || child.wait_with_output().unwrap()).await.unwrap();
        let mut ended = FinishedRun::from(output);
        ended.stderr = fs::read_to_string(self.cluster.file("migrate.log")).unwrap();
        ended
    }
}

impl Drop for RunningController<'_> {
    fn drop(&mut self) {
        // Both fail only if it has already ended.
        drop(self.child.kill());
        drop(self.child.wait());
    }
}
