//! A cluster whose servers are processes on this machine.

pub(crate) mod brokers;
mod by_hand;
pub(crate) mod controllers;
pub(crate) mod every_feature;
pub(crate) mod firewall;
pub(crate) mod installation;
pub(crate) mod requests;
mod services;
pub(crate) mod setup;
mod status;
pub(crate) mod watcher;
pub(crate) mod zookeeper;

use std::collections::BTreeMap;
use std::fs;
use std::process::Stdio;

use diagnostics::Failure;
use kafka_protocol::messages::ElectLeadersRequest;
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use testbed::kafka::{KafkaInstallation, TestedRelease, topic_name};
use tokio::process::Command;

use self::brokers::kill_together;
use crate::command::ask_for_json;
use crate::{
    ClusterFixture, ClusterSetup, CommandOutput, RunningCommand, ScenarioRun, TestBroker, TestControllers,
    TestZooKeeper, TrackingClient, lay_out_release, wait_until,
};

/// A cluster on this machine. Dropping it kills all its processes.
pub struct TestCluster<'a> {
    /// Its folder has all files, and the operator works there.
    pub run: &'a ScenarioRun,
    /// The brokers. For those of the setup the index is the id.
    pub brokers: Vec<TestBroker>,
    /// Its controllers, which `migrate` starts.
    pub controllers: TestControllers,
    /// Its ZooKeeper.
    pub zookeeper: TestZooKeeper,
    /// A client at the listener `PLAINTEXT`.
    pub client: TrackingClient,
    /// Whether each command and what it prints are shown as it runs. Then it gets no `--json`.
    pub is_shown: bool,
    /// The release that the brokers began with, and its tools.
    pub old_kafka: KafkaInstallation,
    setup: ClusterSetup,
    new_kafka: KafkaInstallation,
}

impl<'a> TestCluster<'a> {
    /// Starts ZooKeeper and the brokers, in ZooKeeper mode. The controllers are not started yet.
    pub async fn start(run: &'a ScenarioRun, setup: ClusterSetup) -> Result<Self, Failure> {
        let mut cluster = Self::prepare(run, setup).await?;
        cluster.start_brokers().await?;
        Ok(cluster)
    }

    /// Starts only ZooKeeper, so that single brokers can be changed before [`Self::start_brokers`].
    pub async fn prepare(run: &'a ScenarioRun, setup: ClusterSetup) -> Result<Self, Failure> {
        let old_kafka = setup.equip(run.lab.install_kafka(setup.release.unwrap_or(run.from)).await?);
        let new_kafka = setup.equip(run.lab.install_kafka(setup.target.unwrap_or(TestedRelease::V4)).await?);
        let zookeeper = TestZooKeeper {
            server: run.lab.start_zookeeper_with(setup.zookeeper, setup.zookeeper_users.clone()).await?,
            chroot: setup.chroot.clone(),
            login: setup.zookeeper_users.first().cloned(),
        };
        let controllers = TestControllers::new(run, &setup, zookeeper.open_link().await?, new_kafka.clone())?;
        let brokers = Vec::new();
        let client = TrackingClient::new(BTreeMap::new());
        let mut cluster =
            Self { run, brokers, controllers, zookeeper, client, is_shown: false, setup, old_kafka, new_kafka };
        for id in 0..cluster.setup.brokers {
            cluster.add_broker(id).await?;
        }
        lay_out_release(&cluster.new_kafka, &cluster.release_folder())?;
        fs::create_dir(cluster.requests_folder()).map_err(Failure::unwritten(&run.folder))?;
        Ok(cluster)
    }

    /// Prepares one more broker like the others, without starting it.
    pub async fn add_broker(&mut self, id: i32) -> Result<(), Failure> {
        let broker = TestBroker::new(self, id).await?;
        self.client.addresses.insert(id, broker.address.clone());
        self.brokers.push(broker);
        Ok(())
    }

    /// Starts all brokers at the same time, and waits until they know each other.
    pub async fn start_brokers(&mut self) -> Result<(), Failure> {
        self.run.step("the brokers start in ZooKeeper mode");
        for broker in &mut self.brokers {
            broker.launch()?;
        }
        for broker in &mut self.brokers {
            broker.wait_until_started().await?;
        }
        self.wait_until_in_sync().await
    }

    /// Starts these brokers at the same time, and waits until every broker is in sync.
    pub async fn start_together(&mut self, ids: &[usize]) -> Result<(), Failure> {
        for id in ids {
            self.brokers[*id].launch()?;
        }
        self.wait_until_in_sync().await
    }

    /// Stops the brokers that run, one by one. ZooKeeper keeps running.
    pub async fn stop_brokers(&self) -> Result<(), Failure> {
        for broker in self.brokers.iter().filter(|broker| broker.is_started()) {
            broker.stop().await?;
        }
        Ok(())
    }

    /// The `bootstrap.servers` for the listener `PLAINTEXT`.
    pub fn bootstrap(&self) -> String {
        self.bootstrap_at("PLAINTEXT")
    }

    /// The same for another listener.
    pub fn bootstrap_at(&self, listener: &str) -> String {
        Vec::from_iter(self.brokers.iter().filter_map(|broker| broker.address_at(listener))).join(",")
    }

    /// Kills these brokers, so that a controller sees all of them leave at once.
    pub async fn kill_together(&self, ids: &[usize]) -> Result<(), Failure> {
        kill_together(ids.iter().map(|id| &self.brokers[*id]), &self.zookeeper).await
    }

    /// Has broker `id` lead the first partition of a topic again, of which it is the preferred leader.
    pub async fn elect_preferred_leader(&self, topic: &str, id: i32) -> Result<(), Failure> {
        let partition = TopicPartitions::default().with_topic(topic_name(topic)).with_partitions(vec![0]);
        let election = ElectLeadersRequest::default().with_topic_partitions(Some(vec![partition]));
        wait_until(&format!("broker {id} leads {topic} again"), async || {
            self.client.ask(id, &election, 1).await.is_ok()
                && self.client.read_partition(id, topic, 0).await.is_ok_and(|partition| partition.leader == Some(id))
        })
        .await?;
        self.wait_until_in_sync().await
    }

    /// Pauses broker `id` until it has dropped out of the ISR of a topic's first partition, as broker 0 shows it. That
    /// takes `replica.lag.time.max.ms`. The broker stays paused.
    pub async fn pause_until_out_of_sync(&self, id: usize, topic: &str) -> Result<(), Failure> {
        self.brokers[id].signal("STOP")?;
        // A follower only lags once there is something to fetch.
        self.client.write(0, topic, 0, 1).await?;
        let id = self.brokers[id].id;
        let has_left =
            async || self.client.read_partition(0, topic, 0).await.is_ok_and(|partition| !partition.isr.contains(&id));
        wait_until(&format!("the ISR lacks broker {id}"), has_left).await
    }

    fn command(&self) -> Command {
        let mut command = Command::new(self.run.lab.program());
        command.current_dir(&self.run.folder).stdin(Stdio::null()).kill_on_drop(true);
        command
    }
}

impl<'a> ClusterFixture<'a> for TestCluster<'a> {
    fn run(&self) -> &'a ScenarioRun {
        self.run
    }

    fn client(&self) -> &TrackingClient {
        &self.client
    }

    fn broker_ids(&self) -> Vec<i32> {
        self.brokers.iter().map(|broker| broker.id).collect()
    }

    fn is_initialized(&self) -> bool {
        self.migration_file().exists()
    }

    async fn init(&self) -> Result<(), Failure> {
        if self.is_initialized() {
            fs::remove_file(self.migration_file()).map_err(Failure::unwritten(&self.migration_file()))?;
        }
        self.attempt(&format!("{} --yes", self.init_words())).await?.require_success("init")?;
        self.adapt_migration_file()
    }

    fn spawn(&self, words: &str) -> Result<RunningCommand<'a>, Failure> {
        let words = if self.is_shown { words.to_owned() } else { ask_for_json(words) };
        let mut command = self.command();
        let typed = format!("zk2kraft {words}");
        command.args(shlex::split(&words).ok_or_else(|| Failure::failed(format!("`{typed}` lacks a quotation mark")))?);
        if self.is_shown {
            self.run.lab.shell().print_line("");
            self.run.lab.shell().print_line(format_args!("$ {typed}"));
        }
        RunningCommand::start(self.run, typed, command)
    }

    async fn finish(&self, mut command: RunningCommand<'a>) -> Result<CommandOutput, Failure> {
        self.serve_until(&mut command, None).await?;
        command.finish().await
    }

    fn pick_broker(&self) -> Result<i32, Failure> {
        let running = self.brokers.iter().find(|broker| broker.is_started());
        running.map(|broker| broker.id).ok_or_else(|| Failure::failed("no broker runs"))
    }
}
