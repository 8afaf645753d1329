//! What the operator types.

use std::process::Stdio;

use diagnostics::Failure;
use futures::future::try_join_all;
use metadata_core::shell_command;
use testbed::kafka::TestedRelease;

use super::broker::LabBroker;
use super::cluster::{ClusterLayout, SharedCluster};
use super::machines::{DESK, lab_command};
use crate::command::ask_for_json;
use crate::{ClusterFixture, CommandOutput, MessageCode, RunningCommand, ScenarioRun, TrackingClient, wait_until};

/// The operator's folder.
pub const FOLDER: &str = "/root/migration";

/// A cluster during one case.
pub struct RolloutSite<'a> {
    /// The run of this case.
    pub run: &'a ScenarioRun,
    /// What the case shares with those before and after it.
    pub cluster: &'a SharedCluster,
}

/// The folder of the release that the cluster goes to.
pub fn new_release() -> String {
    format!("/opt/kafka_2.13-{}", TestedRelease::V4)
}

impl<'a> RolloutSite<'a> {
    /// The broker with this id.
    pub fn broker(&self, id: i32) -> LabBroker<'a> {
        LabBroker { cluster: self.cluster, id }
    }

    /// The brokers that the cluster began with.
    pub fn brokers(&self) -> impl Iterator<Item = LabBroker<'a>> {
        self.cluster.layout.brokers().into_iter().map(|id| self.broker(id))
    }

    /// Runs a verb of `testbench/lab/broker.sh` for every broker, and returns the outputs in the order of the ids.
    pub async fn ask_brokers(&self, words: &str) -> Result<Vec<String>, Failure> {
        try_join_all(self.brokers().map(async |broker| broker.ask(words).await)).await
    }

    /// Runs a script as root on a machine, and returns its output.
    pub async fn run_on(&self, host: &str, script: &str) -> Result<String, Failure> {
        self.cluster.machines.run_on(host, script).await
    }

    /// Puts a script in the place of a program, until the machine boots again.
    pub async fn replace_program(&self, host: &str, name: &str, script: &str) -> Result<(), Failure> {
        let install =
            format!("install /dev/stdin /run/{name} <<'END'\n{script}\nEND\nln -sf /run/{name} /usr/local/bin");
        self.run_on(host, &install).await.map(drop)
    }

    /// Types a command as one of several operators, whose folder has that name, and leaves it running.
    pub fn spawn_as(&self, operator: &str, words: &str) -> Result<RunningCommand<'a>, Failure> {
        let typed = format!("ZK2KRAFT_OPERATOR={operator} zk2kraft {}", ask_for_json(words));
        let command = lab_command(&["enter", DESK, &format!("cd {operator}; {typed}")]);
        RunningCommand::start(self.run, typed, command)
    }

    /// Types it at a terminal, and leaves its question open.
    pub async fn spawn_until_question(&self, words: &str) -> Result<RunningCommand<'a>, Failure> {
        let typed = format!("zk2kraft {}", ask_for_json(words));
        let script = shell_command!("cd {}; script --quiet --return --command {} /dev/null", FOLDER, typed);
        let mut command = lab_command(&["enter", DESK, &script]);
        command.stdin(Stdio::piped());
        let mut running = RunningCommand::start(self.run, typed, command)?;
        wait_until("it asks", async || running.has_announced(MessageCode::Question) || running.has_ended()).await?;
        if running.has_ended() {
            return Err(Failure::failed(format!("`{words}` did not ask")).why(running.finish().await?.to_string()));
        }
        Ok(running)
    }

    /// Afterwards broker 1 runs in KRaft mode.
    pub async fn go_half_way(&self) -> Result<(), Failure> {
        if !self.broker(1).runs(TestedRelease::V4).await? {
            self.migrate("--brokers 1").await?;
        }
        self.check_releases(&[1]).await
    }
}

impl<'a> ClusterFixture<'a> for RolloutSite<'a> {
    fn run(&self) -> &'a ScenarioRun {
        self.run
    }

    fn client(&self) -> &TrackingClient {
        &self.cluster.client
    }

    fn broker_ids(&self) -> Vec<i32> {
        self.cluster.layout.brokers()
    }

    fn is_initialized(&self) -> bool {
        self.cluster.is_migrating.get()
    }

    async fn finish(&self, command: RunningCommand<'a>) -> Result<CommandOutput, Failure> {
        command.finish().await
    }

    fn spawn(&self, words: &str) -> Result<RunningCommand<'a>, Failure> {
        let typed = format!("zk2kraft {}", ask_for_json(words));
        let command = lab_command(&["enter", DESK, &format!("cd {FOLDER}; {typed}")]);
        RunningCommand::start(self.run, typed, command)
    }

    /// These cases are about the commands themselves, so their success is a check.
    async fn require(&self, words: &str) -> Result<CommandOutput, Failure> {
        let output = self.attempt(words).await?;
        let screen = output.read_screen();
        let last_line = screen.trim_end().lines().last().unwrap_or_default();
        self.run.check(&format!("`{words}` succeeds"), output.succeeded(), last_line);
        output.require_success(words)
    }

    /// Types `init` in an empty folder.
    async fn init(&self) -> Result<(), Failure> {
        self.run_on(DESK, &format!("rm -rf {FOLDER}; mkdir {FOLDER}")).await?;
        let hosts = self.cluster.layout.controller_hosts().join(",");
        let release = new_release();
        let mode = if self.cluster.layout == ClusterLayout::MigrationMode { " --migration-mode" } else { "" };
        let reach = if self.cluster.layout.has_strict_login() { " --reach 'ssh admin@{host} sudo'" } else { "" };
        self.require(&format!("init --broker broker1 --controllers {hosts} --kafka {release} --yes{mode}{reach}"))
            .await?;
        self.cluster.is_migrating.set(true);
        Ok(())
    }

    /// Types `rollback`, and checks that its success is true.
    async fn roll_back(&self) -> Result<CommandOutput, Failure> {
        let output = self.require("rollback --yes").await?;
        self.check_is_on_zookeeper().await?;
        Ok(output)
    }
}
