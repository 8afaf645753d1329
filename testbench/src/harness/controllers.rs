//! Our controllers: `zk2kraft step controller`, each a process.

use std::collections::BTreeMap;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use controller::failure::Failure;
use kafka_config::QuorumVoters;
use kafka_config::controller_config::keys;
use metadata_core::id::NodeId;
use metadata_core::shell_command;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::run::ScenarioRun;
use super::zookeeper::{TestZooKeeper, ZooKeeperLink};
use crate::interop::lab::reserve_port;
use crate::kafka::Properties;
use crate::local_quorum::{LocalQuorum, LocalQuorumSpec};

/// The id of the first controller. Brokers have lower ids.
pub(crate) const FIRST_CONTROLLER: i32 = 3000;

/// The controllers, running or not.
pub(crate) struct TestControllers {
    /// The folder with their data directories and logs: the `--data-dir` of the verbs.
    pub(crate) folder: PathBuf,
    /// Their way to ZooKeeper.
    pub(crate) link: ZooKeeperLink,
    /// What their files have in common at their next start.
    pub(crate) settings: Properties,
    program: PathBuf,
    /// Their addresses for brokers in KRaft mode.
    pub(crate) voters: QuorumVoters,
    /// Their addresses in place of the listener between brokers, with the host name `localhost`; `None` if the brokers have migration settings.
    among_brokers: Option<QuorumVoters>,
    fleet: Option<LocalQuorum>,
}

impl TestControllers {
    pub(super) async fn new(
        run: &ScenarioRun,
        zookeeper: &TestZooKeeper,
        count: i32,
        more: &Properties,
    ) -> Result<Self, Failure> {
        let addresses = |host: &str| {
            let address = |id| Ok((NodeId(id), format!("{host}:{}", reserve_port()?)));
            (FIRST_CONTROLLER..FIRST_CONTROLLER + count).map(address).collect::<Result<BTreeMap<_, _>, Failure>>()
        };
        let link = zookeeper.open_link().await?;
        Ok(Self {
            folder: run.folder.join("controllers"),
            settings: more.clone().with("zookeeper.connect", link.proxy.address()),
            link,
            program: run.program.clone(),
            voters: QuorumVoters(addresses("127.0.0.1")?),
            among_brokers: Some(QuorumVoters(addresses("localhost")?)),
            fleet: None,
        })
    }

    /// Leaves out the relay from their next start on.
    pub(crate) fn expect_migration_settings(&mut self) {
        self.among_brokers = None;
    }

    /// Where the first controller stands in for the brokers' listener.
    pub(crate) fn first_address_among_brokers(&self) -> Result<String, Failure> {
        let first = self.among_brokers.as_ref().and_then(|voters| voters.0.values().next());
        first.cloned().ok_or_else(|| Failure::failed("the controllers don't listen among the brokers"))
    }

    /// The file with [`Self::settings`].
    pub(crate) fn file(&self) -> PathBuf {
        self.folder.with_extension("properties")
    }

    /// Has a shell run `script` before each later start. `$3` is the controller's file.
    pub(crate) fn precede_with(&mut self, script: &str) -> Result<(), Failure> {
        let wrapper = self.folder.with_extension("sh");
        let text = format!("#!/bin/sh\n{script}\n{}\n", shell_command!(r#"exec {} "$@""#, self.program));
        std::fs::write(&wrapper, text)
            .and_then(|()| std::fs::set_permissions(&wrapper, Permissions::from_mode(0o700)))
            .map_err(Failure::unwritten(&wrapper))?;
        self.program = wrapper;
        Ok(())
    }

    /// Starts all of them with these additional flags, without waiting. Those that still run are killed first.
    pub(crate) fn launch(&mut self, flags: &[&str]) -> Result<(), Failure> {
        self.kill();
        let file = self.file();
        let mut settings = self.settings.clone().with(keys::METRICS_LISTENER, "127.0.0.1:0");
        if let Some(addresses) = &self.among_brokers {
            settings
                .set(&keys::relay(self.settings.get(keys::INTER_BROKER_LISTENER).unwrap_or("PLAINTEXT")), addresses);
        }
        settings.write(&file).map_err(Failure::unwritten(&file))?;
        self.fleet = Some(LocalQuorum::start(LocalQuorumSpec {
            program: self.program.clone(),
            folder: self.folder.clone(),
            ids: self.voters.0.keys().copied().collect(),
            settings,
            flags: ["--verbose"].iter().chain(flags).map(|&it| it.to_owned()).collect(),
            brokers: Some(self.voters.clone()),
        })?);
        Ok(())
    }

    /// Kills all of them (SIGKILL).
    pub(crate) fn kill(&mut self) {
        self.fleet = None;
    }

    /// Kills some of them, unless they have ended, and starts them again as they were started before.
    pub(crate) fn restart(&mut self, is_chosen: impl Fn(NodeId) -> bool) -> Result<(), Failure> {
        let fleet = self.fleet.as_mut().ok_or_else(not_started)?;
        self.voters.0.keys().filter(|id| is_chosen(**id)).try_for_each(|id| {
            fleet.kill(*id);
            fleet.start_member(*id)
        })
    }

    /// Sends one of them a signal by name, for example `STOP`.
    pub(crate) fn signal(&self, id: NodeId, signal: &str) -> Result<(), Failure> {
        self.fleet.as_ref().ok_or_else(not_started)?.signal(id, signal)
    }

    /// The exit codes of those that have ended by themselves; `None` stands for a signal.
    pub(crate) fn exit_codes(&self) -> Vec<Option<u8>> {
        let members = self.fleet.iter().flat_map(|fleet| fleet.members().values());
        members.filter_map(|member| Some(member.ended()?.code().and_then(|code| u8::try_from(code).ok()))).collect()
    }

    /// Whether the log of one of them has this text.
    pub(crate) fn has_logged(&self, text: &str) -> bool {
        self.logs().any(|log| log.contains(text))
    }

    /// How many warnings in their logs have this text. Warnings are logged without `--verbose` too.
    pub(crate) fn count_warnings(&self, text: &str) -> usize {
        self.logs().map(|log| log.lines().filter(|line| line.contains(" WARN ") && line.contains(text)).count()).sum()
    }

    fn logs(&self) -> impl Iterator<Item = String> {
        let files = self.fleet.iter().flat_map(|fleet| self.voters.0.keys().map(|id| fleet.log_file(*id)));
        files.filter_map(|file| std::fs::read_to_string(file).ok())
    }

    /// The resident memory of one of them, in MiB.
    pub(crate) fn resident_mib(&self, id: NodeId) -> Option<u64> {
        let pid = self.fleet.as_ref()?.members().get(&id)?.pid().to_string();
        let output = std::process::Command::new("ps").args(["-o", "rss=", "-p", &pid]).output().ok()?;
        String::from_utf8(output.stdout).ok()?.trim().parse().ok().map(|kib: u64| kib / 1024)
    }

    /// Where one of them serves `/metrics` and `/health`.
    pub(crate) fn metrics_address(&self, id: NodeId) -> Option<String> {
        let log = std::fs::read_to_string(self.fleet.as_ref()?.log_file(id)).ok()?;
        Some(log.rsplit_once("metrics at http://")?.1.split_once('/')?.0.to_owned())
    }

    /// The HTTP status of `/health` at one of them, and the body.
    pub(super) async fn read_health(&self, id: NodeId) -> Option<(u16, String)> {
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

fn not_started() -> Failure {
    Failure::failed("the controllers were not started")
}
