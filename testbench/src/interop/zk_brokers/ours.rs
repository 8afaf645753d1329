//! Our controller next to the brokers: `migrate` as a child process, and the verbs that talk to it.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use controller::LogOnDisk;
use controller::failure::Failure;
use metadata_core::id::{BrokerEpoch, NodeId};
use metadata_core::image::BrokerRegistration;
use serde_json::Value;
use store_zk::client::ZkOp;
use store_zk::client::config::ZkClientConfig;
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep};

use super::super::{PASSWORD_ENCODER_SECRET, ZkModeCluster};
use crate::kafka::{Properties, tail};
use crate::own::{Counts, counted, end, finished, output, this_program, wait_for_dual_write, wait_for_status};

/// How long a controller may take to exit after a rollback.
const ENDS_WITHIN: Duration = Duration::from_secs(60);

/// How long it may take until a new broker is in the log.
const REGISTERED_WITHIN: Duration = Duration::from_secs(60);

const PAUSE: Duration = Duration::from_millis(100);

/// Our controller, in dual-write with a cluster's ZooKeeper. Dropping it kills it.
pub(in crate::interop) struct Ours {
    zookeeper: String,
    config: PathBuf,
    data_dir: PathBuf,
    said: PathBuf,
    arguments: Vec<String>,
    settings: Properties,
    child: Child,
}

impl Ours {
    /// Takes the controller's role from the cluster's brokers, copies the metadata, and continues in dual-write.
    pub(in crate::interop) async fn take_over(cluster: &ZkModeCluster) -> Result<Self, Failure> {
        Self::take_over_in(cluster, "ours").await
    }

    /// The same, with a data directory of this name.
    pub(in crate::interop) async fn take_over_in(cluster: &ZkModeCluster, name: &str) -> Result<Self, Failure> {
        Self::take_over_with(cluster, name, &["--unserved-brokers".to_owned()]).await
    }

    /// The same, as controller `id` that serves the brokers at this port.
    pub(in crate::interop) async fn serving(
        cluster: &ZkModeCluster,
        name: &str,
        id: i32,
        port: u16,
    ) -> Result<Self, Failure> {
        let listener = format!("localhost:{port}");
        let arguments = ["--node-id", &id.to_string(), "--broker-listener", &listener].map(str::to_owned);
        Self::take_over_with(cluster, name, &arguments).await
    }

    /// Starts controller `id` for brokers without migration settings, which it takes over on request ([`Self::go`]). It
    /// serves KRaft-mode brokers at `port`, and acts as a broker at `among_brokers`.
    pub(in crate::interop) fn without_settings(
        cluster: &ZkModeCluster,
        name: &str,
        id: i32,
        port: u16,
        among_brokers: u16,
    ) -> Result<Self, Failure> {
        let (listener, among_brokers) = (format!("localhost:{port}"), format!("{id}@localhost:{among_brokers}"));
        let arguments = ["--node-id", &id.to_string(), "--broker-listener", &listener, "--one-restart", &among_brokers];
        Self::started(cluster, name, &arguments.map(str::to_owned))
    }

    /// Waits until the controller's reasons for waiting contain all `parts`.
    pub(in crate::interop) async fn keeps_waiting_for(&mut self, parts: &[&str]) -> Result<(), Failure> {
        let says = |status: &Value| {
            let unready = status.get("unready").map(Value::to_string).unwrap_or_default();
            parts.iter().all(|part| unready.contains(part))
        };
        wait_for_status(&self.data_dir, &mut self.child, &format!("what it waits for: {parts:?}"), says).await
    }

    /// Waits until it has retried twice more.
    pub(in crate::interop) async fn tries_again(&mut self) -> Result<(), Failure> {
        let attempt = |status: &Value| status.get("attempt").and_then(Value::as_u64).unwrap_or_default();
        let before = attempt(&finished("status", self.command("status")?).await?);
        wait_for_status(&self.data_dir, &mut self.child, "another attempt", |now| attempt(now) > before + 1).await
    }

    /// Tells it to take over the brokers. The returned future ends when it has done so.
    pub(in crate::interop) fn go(&self) -> Result<impl Future<Output = Result<(), Failure>> + use<>, Failure> {
        let going = tokio::spawn(finished("go", self.command("go")?));
        Ok(async { going.await.map_err(|error| Failure::failed("`go` was not waited for").because(&error))?.map(drop) })
    }

    async fn take_over_with(cluster: &ZkModeCluster, name: &str, arguments: &[String]) -> Result<Self, Failure> {
        let mut ours = Self::started(cluster, name, arguments)?;
        let reached = wait_for_dual_write(&ours.data_dir, &mut ours.child).await;
        reached.map_err(|failure| failure.why(end_of(&ours.said)))?;
        Ok(ours)
    }

    fn started(cluster: &ZkModeCluster, name: &str, arguments: &[String]) -> Result<Self, Failure> {
        let place = |ending: &str| cluster.folder().join(format!("{name}{ending}"));
        let (config, data_dir, said) = (place(".properties"), place(""), place(".log"));
        let zookeeper = cluster.zookeeper_connect();
        let settings = cluster
            .controller_settings()
            .with("zookeeper.connect", &zookeeper)
            .with("zookeeper.session.timeout.ms", 30_000)
            .with("password.encoder.secret", PASSWORD_ENCODER_SECRET);
        let mut arguments = arguments.to_vec();
        for (flag, path) in [("--zookeeper-config", &config), ("--data-dir", &data_dir)] {
            arguments.extend([flag.to_owned(), path.display().to_string()]);
        }
        let child = start(&settings, &config, &arguments, &said)?;
        Ok(Self { zookeeper, config, data_dir, said, arguments, settings, child })
    }

    /// Stops the controller and restarts it with additional settings.
    pub(in crate::interop) async fn restart_with(&mut self, more: &[(&str, &str)]) -> Result<(), Failure> {
        end(&mut self.child).await;
        for (key, value) in more {
            self.settings.set(key, value);
        }
        self.child = start(&self.settings, &self.config, &self.arguments, &self.said)?;
        Ok(())
    }

    fn command(&self, verb: &str) -> Result<Command, Failure> {
        let mut command = this_program(verb)?;
        command.arg("--data-dir").arg(&self.data_dir);
        Ok(command)
    }

    /// Waits until our log has a live broker in ZooKeeper mode, with a registration after `earlier`. Returns its epoch.
    pub(in crate::interop) async fn registered(
        &self,
        id: NodeId,
        earlier: Option<BrokerEpoch>,
    ) -> Result<BrokerEpoch, Failure> {
        let deadline = Instant::now() + REGISTERED_WITHIN;
        loop {
            let found = LogOnDisk::read(&self.data_dir, None)?.image.cluster().broker(id).cloned();
            let is_new = |it: &BrokerRegistration| earlier.is_none_or(|earlier| it.epoch > earlier);
            if let Some(it) = found.as_ref().filter(|it| it.is_migrating_zk_broker && !it.fenced && is_new(it)) {
                return Ok(it.epoch);
            }
            if Instant::now() > deadline {
                return Err(Failure::failed(format!("broker {id} runs, and is not registered in our log"))
                    .why(format!("the log has {found:?}, its registration before was {earlier:?}"))
                    .why(end_of(&self.said)));
            }
            sleep(PAUSE).await;
        }
    }

    /// Makes a change, given as arguments of `change`.
    pub(in crate::interop) async fn change(&self, words: &[String]) -> Result<(), Failure> {
        let mut command = self.command("change")?;
        command.args(words);
        finished(&format!("change {}", words.join(" ")), command).await.map(drop)
    }

    /// Compares every znode. Returns the counts, and the JSON output if both sides are not equal.
    pub(in crate::interop) async fn verify(&self) -> Result<(Counts, Option<Value>), Failure> {
        let mut command = self.command("verify")?;
        command.arg("--zookeeper-config").arg(&self.config);
        let (status, object) = output(command).await?;
        let counts = counted(&object);
        match counts {
            Some(counts) if status.success() && counts.compared > 0 && counts.divergent == 0 => Ok((counts, None)),
            Some(counts) => Ok((counts, Some(object))),
            None => Err(Failure::failed(format!("verify counted nothing ({status})")).why(object.to_string())),
        }
    }

    pub(in crate::interop) async fn finalize(&self) -> Result<(), Failure> {
        let mut command = self.command("finalize")?;
        command.arg("--yes");
        command.arg("--zookeeper-config").arg(&self.config);
        finished("finalize", command).await.map(drop)
    }

    /// Rolls back, with the running controller, or with only the verb after the controller was killed. Returns the
    /// verb's JSON output once the controller has ended, successfully if it was not killed.
    pub(in crate::interop) async fn roll_back(mut self, killed_first: bool) -> Result<Value, Failure> {
        if killed_first {
            end(&mut self.child).await;
        }
        let mut command = self.command("rollback")?;
        command.arg("--zookeeper-config").arg(&self.config).args(["--election-seconds", "120"]);
        let object = finished("rollback", command).await?;
        if !killed_first {
            let ended = tokio::time::timeout(ENDS_WITHIN, self.child.wait()).await;
            let ended = ended.map_err(|_| Failure::failed("the controller that was rolled back does not end"))?;
            let status = ended.map_err(|error| Failure::failed("can't watch migrate").because(&error))?;
            if !status.success() {
                return Err(Failure::failed(format!("the controller that was rolled back ended with {status}"))
                    .why(end_of(&self.said)));
            }
        }
        Ok(object)
    }

    /// Stops our controller and removes its claim from ZooKeeper, as an operator does for a manual rollback: a broker
    /// becomes the controller again, with the state in ZooKeeper.
    pub(in crate::interop) async fn go_back(mut self) -> Result<(), Failure> {
        end(&mut self.child).await;
        let session = ZkClientConfig::from_connect_string(&self.zookeeper)?.connector()?.connect().await?;
        session.multi(vec![ZkOp::delete("/controller/zk2kraft", None), ZkOp::delete("/controller", None)]).await?;
        // The session also expires by itself.
        drop(session.close().await);
        Ok(())
    }
}

/// Starts `migrate` with a configuration file of these settings.
fn start(settings: &Properties, config: &Path, arguments: &[String], said: &Path) -> Result<Child, Failure> {
    let unwritten = |file: &Path, error| Failure::failed(format!("can't write {}", file.display())).because(&error);
    settings.write(config).map_err(|error| unwritten(config, error))?;
    let log = OpenOptions::new().create(true).append(true).mode(0o600).open(said);
    let log = log.map_err(|error| unwritten(said, error))?;
    let mut command = this_program("migrate")?;
    command.args(arguments).stdout(Stdio::null()).stderr(log);
    command.spawn().map_err(|error| Failure::failed("can't start migrate").because(&error))
}

/// The end of a program's output.
fn end_of(file: &Path) -> String {
    tail(&fs::read_to_string(file).unwrap_or_default(), 8)
}
