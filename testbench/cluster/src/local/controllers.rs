//! The controllers' processes, and what can happen to them.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs::{self, OpenOptions};
use std::path::PathBuf;
use std::process::Stdio;

use diagnostics::{CODES_FIELD, Failure};
use futures::future::try_join_all;
use kafka_config::QuorumVoters;
use kafka_config::controller_config::keys;
use local_process::ChildProcess;
use metadata_core::id::NodeId;
use metadata_core::shell_command;
use serde_json::Value;
use testbed::kafka::{KafkaInstallation, KafkaServer, Properties, ServerSpec};
use testbed::local_quorum::write_controller_file;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::codes::{find_printed_codes, has_name, includes_code, list_texts};
use crate::{ClusterSetup, ScenarioRun, ZooKeeperLink, failed, reserve_port};

/// The id of the first controller. Brokers have lower ids.
pub const FIRST_CONTROLLER: i32 = 3000;
/// The machines of three controllers. A single one is on `localhost`.
pub const HOSTS: [&str; 3] = ["127.0.0.2", "127.0.0.3", "127.0.0.4"];

/// A controller's ports, in the order that `zk2kraft.toml` gives them. Those for clients follow.
#[derive(Clone, Copy)]
enum ControllerPort {
    Quorum,
    Metrics,
    AmongBrokers,
    Own,
}

/// Enough for four listeners of clients.
const PORTS: u16 = 8;

/// The controllers, running or not: ours, and Kafka's once `migrate` has handed over.
pub struct TestControllers {
    /// The parent of their data directories.
    pub folder: PathBuf,
    /// Their way to ZooKeeper, which is the operator's too.
    pub link: ZooKeeperLink,
    /// What the operator adds to their files. Once those exist, use [`Self::set`].
    pub settings: Properties,
    /// Their machines.
    pub hosts: &'static [&'static str],
    /// Their addresses for brokers in KRaft mode.
    pub voters: QuorumVoters,
    /// What a shell runs before each start of ours. `$file` is the controller's file.
    pub prelude: String,
    /// The release with which Kafka's are started.
    pub kafka: KafkaInstallation,
    pub(super) first_port: u16,
    pub(super) has_relay: bool,
    root: PathBuf,
    program: PathBuf,
    ours: RefCell<BTreeMap<NodeId, ChildProcess>>,
    kafkas: RefCell<BTreeMap<NodeId, KafkaServer>>,
}

/// Returns the first of [`PORTS`] consecutive ones.
fn reserve_ports() -> Result<u16, Failure> {
    let mut reserved = 0..0;
    while reserved.len() < usize::from(PORTS) {
        let port = reserve_port()?;
        reserved = if port == reserved.end { reserved.start..port + 1 } else { port..port + 1 };
    }
    Ok(reserved.start)
}

fn list_addresses(hosts: &[&str], first_port: u16, port: ControllerPort) -> QuorumVoters {
    let addresses = hosts.iter().map(|host| format!("{host}:{}", first_port + port as u16));
    QuorumVoters((FIRST_CONTROLLER..).map(NodeId).zip(addresses).collect())
}

impl TestControllers {
    pub(super) fn new(
        run: &ScenarioRun,
        setup: &ClusterSetup,
        link: ZooKeeperLink,
        kafka: KafkaInstallation,
    ) -> Result<Self, Failure> {
        let hosts: &[&str] = match setup.controllers {
            1 => &["localhost"],
            3 => &HOSTS,
            count => return Err(Failure::usage(format!("a cluster has one controller or three, not {count}"))),
        };
        let first_port = reserve_ports()?;
        Ok(Self {
            folder: run.folder.join("data"),
            settings: setup.controller_settings.clone().with("zookeeper.connect", &link.connect_string),
            link,
            hosts,
            voters: list_addresses(hosts, first_port, ControllerPort::Own),
            prelude: String::new(),
            first_port,
            has_relay: !setup.uses_migration_mode,
            root: run.folder.clone(),
            program: run.lab.program().to_owned(),
            kafka,
            ours: RefCell::default(),
            kafkas: RefCell::default(),
        })
    }

    /// Their ids.
    pub fn ids(&self) -> impl Iterator<Item = NodeId> {
        self.voters.0.keys().copied()
    }

    /// The data directory of one of them.
    pub fn data_dir(&self, id: NodeId) -> PathBuf {
        self.folder.join(id.to_string())
    }

    /// The file from which ours is started.
    pub fn file_of(&self, id: NodeId) -> PathBuf {
        self.root.join(format!("etc/zk2kraft-{id}.properties"))
    }

    /// The file from which Kafka's is started, once it exists.
    pub fn kafkas_file_of(&self, id: NodeId) -> PathBuf {
        self.root.join(format!("etc/controller-{id}.properties"))
    }

    /// The file of the first of ours.
    pub fn file(&self) -> PathBuf {
        self.file_of(NodeId(FIRST_CONTROLLER))
    }

    fn log_file(&self, id: NodeId) -> PathBuf {
        self.root.join(format!("zk2kraft-{id}.log"))
    }

    /// What the latest run of one of ours has printed for `--json`.
    fn object_file(&self, id: NodeId) -> PathBuf {
        self.root.join(format!("zk2kraft-{id}.json"))
    }

    fn addresses(&self, port: ControllerPort) -> QuorumVoters {
        list_addresses(self.hosts, self.first_port, port)
    }

    /// Where the first controller stands in for this listener of the brokers.
    pub fn relay_address(&self, listener: &str) -> Result<String, Failure> {
        let file = Properties::read(&self.file())?;
        let first = file.get(&keys::relay(listener)).and_then(|voters| voters.split(['@', ',']).nth(1));
        first.map(str::to_owned).ok_or_else(|| Failure::failed(format!("the controllers don't listen at {listener}")))
    }

    /// Where one of them serves `/metrics` and `/health`.
    pub fn metrics_address(&self, id: NodeId) -> Option<String> {
        self.addresses(ControllerPort::Metrics).0.remove(&id)
    }

    /// Puts a line into their files, for their next start. `migrate` would restore the files.
    pub fn set(&mut self, key: &str, value: &str) -> Result<(), Failure> {
        self.edit_files(|file| file.set(key, value))
    }

    /// Takes one out.
    pub fn unset(&mut self, key: &str) -> Result<(), Failure> {
        self.edit_files(|file| file.remove(key))
    }

    fn edit_files(&mut self, edit: impl Fn(&mut Properties)) -> Result<(), Failure> {
        edit(&mut self.settings);
        for path in self.ids().map(|id| self.file_of(id)).filter(|file| file.exists()) {
            let mut file = Properties::read(&path)?;
            edit(&mut file);
            file.write(&path).map_err(Failure::unwritten(&path))?;
        }
        Ok(())
    }

    /// Writes the file of an operator who does without `init`.
    fn write_file(&self, id: NodeId) -> Result<(), Failure> {
        let mut file = self
            .settings
            .clone()
            .with(keys::NODE_ID, id)
            .with(keys::PEER_VOTERS, self.addresses(ControllerPort::Quorum))
            .with(keys::METRICS_LISTENER, &self.addresses(ControllerPort::Metrics).0[&id])
            .with(keys::LISTENERS, format!("CONTROLLER://{}", self.voters.0[&id]))
            .with(keys::VOTERS, &self.voters);
        if self.has_relay {
            let listener = self.settings.get(keys::INTER_BROKER_LISTENER).unwrap_or("PLAINTEXT");
            file.set(&keys::relay(listener), self.addresses(ControllerPort::AmongBrokers));
        }
        write_controller_file(&self.file_of(id), &file, &self.data_dir(id))
    }

    /// Starts one of ours, unless it runs.
    pub(super) fn launch_ours(&self, id: NodeId, flags: &[&str]) -> Result<(), Failure> {
        if self.runs(id) {
            return Ok(());
        }
        let start = shell_command!(r#"exec {} controller run "$file" --json --verbose"#, self.program);
        let script = format!("{}\n{start} {}", self.prelude, flags.join(" "));
        let log = OpenOptions::new().create(true).append(true).open(self.log_file(id));
        let process = log.and_then(|log| {
            let objects = fs::File::create(self.object_file(id))?;
            ChildProcess::spawn("sh", &["-c".to_owned(), script], |command| {
                command.env("file", self.file_of(id)).current_dir(&self.root);
                command.stdin(Stdio::null()).stdout(objects).stderr(log);
            })
        });
        self.ours.borrow_mut().insert(id, process.map_err(failed("a controller does not start"))?);
        Ok(())
    }

    /// Starts one of Kafka's with this file, unless it was started.
    pub fn launch_kafkas(&self, id: NodeId, file: PathBuf) -> Result<(), Failure> {
        self.launch_kafkas_with(id, file, None)
    }

    /// The same, with this value of the variable `CLASSPATH`.
    pub(super) fn launch_kafkas_with(
        &self,
        id: NodeId,
        file: PathBuf,
        class_path: Option<&str>,
    ) -> Result<(), Failure> {
        if self.kafkas.borrow().contains_key(&id) {
            return Ok(());
        }
        let kafka = match class_path {
            Some(entries) => self.kafka.clone().with_class_path_ahead(entries),
            None => self.kafka.clone(),
        };
        let spec = ServerSpec::new(&kafka, format!("controller-{id}"), &self.root, Properties::new());
        self.kafkas.borrow_mut().insert(id, KafkaServer::launch(ServerSpec { file: Some(file), ..spec })?);
        Ok(())
    }

    /// Waits until those of Kafka's that were launched have started.
    pub async fn wait_for_kafkas(&mut self) -> Result<(), Failure> {
        for server in self.kafkas.get_mut().values_mut() {
            server.wait_until_started().await?;
        }
        Ok(())
    }

    /// Stops some of Kafka's at the same time (SIGTERM), and waits for their end.
    pub async fn stop_kafkas(&mut self, is_chosen: impl Fn(NodeId) -> bool) -> Result<(), Failure> {
        let chosen = self.kafkas.get_mut().extract_if(.., |id, _| is_chosen(*id));
        try_join_all(chosen.map(async |(_, mut server)| server.stop().await)).await.map(drop)
    }

    /// What one of Kafka's has logged since its last start; `None` if it does not run.
    pub fn read_kafkas_log(&self, id: NodeId) -> Option<String> {
        self.kafkas.borrow().get(&id).map(KafkaServer::log)
    }

    fn launch_by_hand(&self, id: NodeId, flags: &[&str]) -> Result<(), Failure> {
        let kafkas_file = self.kafkas_file_of(id);
        if kafkas_file.exists() {
            return self.launch_kafkas(id, kafkas_file);
        }
        if !self.file_of(id).exists() {
            self.write_file(id)?;
        }
        self.launch_ours(id, flags)
    }

    /// Starts all of them by hand, with these additional flags, without waiting. Those that still run are killed first.
    pub fn launch(&self, flags: &[&str]) -> Result<(), Failure> {
        self.kill();
        for id in self.ids() {
            self.launch_by_hand(id, flags)?;
        }
        Ok(())
    }

    /// Kills some of them, unless they have ended, and starts them again.
    pub fn restart(&self, is_chosen: impl Fn(NodeId) -> bool) -> Result<(), Failure> {
        for id in self.ids().filter(|id| is_chosen(*id)) {
            self.kill_one(id);
            self.launch_by_hand(id, &[])?;
        }
        Ok(())
    }

    /// Kills all of them (SIGKILL).
    pub fn kill(&self) {
        for id in self.ids() {
            self.kill_one(id);
        }
    }

    /// Kills one of them.
    pub fn kill_one(&self, id: NodeId) {
        self.kill_ours(id);
        self.kafkas.borrow_mut().remove(&id);
    }

    pub(super) fn kill_ours(&self, id: NodeId) {
        self.ours.borrow_mut().remove(&id);
    }

    /// Sends one of them a signal by name, for example `STOP`.
    pub fn signal(&self, id: NodeId, signal: &str) -> Result<(), Failure> {
        if let Some(server) = self.kafkas.borrow().get(&id) {
            return server.signal(signal);
        }
        let ours = self.ours.borrow();
        let process = ours.get(&id).ok_or_else(|| Failure::failed(format!("controller {id} does not run")))?;
        process.signal(signal).map_err(failed("a controller gets no signal"))
    }

    fn runs(&self, id: NodeId) -> bool {
        self.ours.borrow().get(&id).is_some_and(|process| process.poll_exit_status().is_none())
    }

    /// Whether any of ours runs.
    pub fn has_ours(&self) -> bool {
        self.ids().any(|id| self.runs(id))
    }

    /// The exit codes of those of ours that have ended by themselves; `None` stands for a signal.
    pub fn exit_codes(&self) -> Vec<Option<i32>> {
        self.ours.borrow().values().filter_map(|process| Some(process.poll_exit_status()?.code())).collect()
    }

    /// Whether one of them has ended by itself, for a reason with this code.
    pub fn has_failed_with(&self, code: impl Display) -> bool {
        self.read_objects().iter().any(|object| includes_code(&list_texts(&object[CODES_FIELD]), &code))
    }

    /// The same for a reason with this name.
    pub fn blames(&self, name: &str) -> bool {
        self.read_objects().iter().any(|object| has_name(object["error"].as_str().unwrap_or_default(), name))
    }

    fn read_objects(&self) -> Vec<Value> {
        let printed: String = self.ids().filter_map(|id| fs::read_to_string(self.object_file(id)).ok()).collect();
        printed.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
    }

    /// Whether the log of one of them has a line with this code.
    pub fn has_logged_code(&self, code: impl Display) -> bool {
        self.logs().any(|log| includes_code(&find_printed_codes(&log), &code))
    }

    /// Whether it has this name, such as that of a state.
    pub fn has_logged(&self, name: &str) -> bool {
        self.logs().any(|log| has_name(&log, name))
    }

    /// How many warnings in their logs have this name or code. Warnings are logged without `--verbose` too.
    pub fn count_warnings(&self, name: &str) -> usize {
        self.logs().map(|log| log.lines().filter(|line| line.contains(" WARN ") && has_name(line, name)).count()).sum()
    }

    fn logs(&self) -> impl Iterator<Item = String> {
        self.ids().filter_map(|id| fs::read_to_string(self.log_file(id)).ok())
    }

    /// The ids of their processes.
    pub fn list_pids(&self) -> Vec<u32> {
        let ours = self.ours.borrow();
        let kafkas = self.kafkas.borrow();
        ours.values().map(ChildProcess::pid).chain(kafkas.values().filter_map(KafkaServer::pid)).collect()
    }

    /// The resident memory of one of them, in MiB.
    pub fn resident_mib(&self, id: NodeId) -> Option<u64> {
        let pid = self.ours.borrow().get(&id)?.pid().to_string();
        let output = std::process::Command::new("ps").args(["-o", "rss=", "-p", &pid]).output().ok()?;
        String::from_utf8(output.stdout).ok()?.trim().parse().ok().map(|kib: u64| kib / 1024)
    }

    /// The HTTP status of `/health` at one of them, and the body.
    pub(crate) async fn read_health(&self, id: NodeId) -> Option<(u16, String)> {
        let address = self.metrics_address(id)?;
        let mut stream = TcpStream::connect(&address).await.ok()?;
        let request = format!("GET /health HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await.ok()?;
        let mut response = String::new();
        stream.read_to_string(&mut response).await.ok()?;
        let (head, body) = response.split_once("\r\n\r\n")?;
        Some((head.split(' ').nth(1)?.parse().ok()?, body.trim().to_owned()))
    }
}
