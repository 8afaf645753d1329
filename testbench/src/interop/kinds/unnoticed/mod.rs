//! Admin clients of several libraries, behind a firewall that opens only the brokers' ports, notice no stage of a migration.

mod clients;
mod firewall;
mod secured;
mod steady_client;

use std::fs;

use cluster::{
    AgentOrder, ClusterFixture as _, REACTION_MAX, ScenarioRun, TestBroker, TestCluster, holds_within, wait_until,
};
use diagnostics::Failure;
use futures::future::join_all;
use metadata_core::image::ConfigResourceType;

use self::clients::AdminClients;
use self::secured::{SCALERS_HOST, SecuredBrokers, TOPIC_PREFIX};
use self::steady_client::{StageEvents, SteadyClient};
use super::listed_nodes::check_real_controller_is_named;

const CHANGES_AT_ONCE: usize = 20;
const ROUNDS_OF_CHANGES: u32 = 6;

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let brokers = SecuredBrokers::start(run).await?;
    let cluster = &brokers.cluster;
    let clients = AdminClients::prepare(&brokers).await?;
    let steady = SteadyClient::new(&clients);
    let story = UnnoticedStory { cluster, clients: &clients, steady: &steady };
    let ended = tokio::select! {
        ended = story.play() => ended,
        never = steady.keep_trying() => match never {},
        never = cluster.client.write_steadily("orders", 3) => match never {},
    };
    // These also show what the clients have met in a story that could not go on.
    steady.check(run);
    let firewall = clients.check_firewall().await;
    let works = cluster.check_works().await;
    ended.and(firewall).and(works)
}

struct UnnoticedStory<'a> {
    cluster: &'a TestCluster<'a>,
    clients: &'a AdminClients<'a>,
    steady: &'a SteadyClient<'a>,
}

impl UnnoticedStory<'_> {
    async fn play(&self) -> Result<(), Failure> {
        self.restart_plainly().await?;
        self.steady.begin("on ZooKeeper", StageEvents::CALM);
        self.clients.brokers.init().await?;
        self.look_at_clients().await?;
        self.go_on_and_back().await?;
        self.go_to_the_end().await
    }

    /// What an operator does for any change of the brokers' settings. zk2kraft has not touched the cluster yet.
    async fn restart_plainly(&self) -> Result<(), Failure> {
        for broker in &self.cluster.brokers {
            self.cluster.run.step(format_args!("a plain rolling restart: broker {}", broker.id));
            broker.stop().await?;
            self.start_old_broker(broker).await?;
        }
        Ok(())
    }

    async fn start_old_broker(&self, broker: &TestBroker) -> Result<(), Failure> {
        broker.launch_release(&broker.zookeeper_mode_release, Some(broker.zookeeper_mode_file()))?;
        self.cluster.wait_until_in_sync().await
    }

    /// The first list only begins to remember the clients.
    async fn look_at_clients(&self) -> Result<(), Failure> {
        const LIST: &str = "check --rehearse=false --list-clients clients.csv";
        self.cluster.attempt(LIST).await?;
        self.clients.check_all("on ZooKeeper").await?;
        self.cluster.attempt(LIST).await?;
        let list = fs::read_to_string(self.cluster.run.folder.join("clients.csv")).unwrap_or_default();
        let row = list.lines().find(|row| row.contains("User:scaler") && row.contains(SCALERS_HOST));
        self.cluster.run.check("`check` lists a client with its user and address", row.is_some(), row.unwrap_or(&list));
        Ok(())
    }

    /// Types a command, and then tries every client.
    async fn enter(&self, stage: &str, words: &str, events: StageEvents) -> Result<(), Failure> {
        self.steady.begin(&format!("`{words}`"), events);
        self.cluster.require(words).await?;
        self.cluster.wait_until_in_sync().await?;
        if events.moves_role {
            check_real_controller_is_named(self.cluster, stage).await;
        }
        self.check_calm_stage(stage).await
    }

    async fn check_calm_stage(&self, stage: &str) -> Result<(), Failure> {
        self.steady.begin(stage, StageEvents::CALM);
        self.clients.check_all(stage).await
    }

    async fn go_on_and_back(&self) -> Result<(), Failure> {
        let cluster = self.cluster;
        self.enter("after a trial", "migrate --yes --trial 5", StageEvents::CALM.moving_role()).await?;
        cluster.wait_until_controllers_wait_again().await?;

        self.enter("after the takeover", "migrate --yes --until takeover", StageEvents::CALM).await?;
        // As on a machine with systemd, they run until the end of the rollback, in which broker 0 needs its own.
        let _watchers = cluster.start_watchers(&AgentOrder::Forward(cluster.controllers.ids().collect())).await?;
        self.change_configs_at_once().await?;
        self.kill_old_broker().await?;
        self.enter("after the first restart", "migrate --yes --brokers 0", StageEvents::restart_of(0)).await?;
        self.kill_leader().await?;
        self.enter("after the rollback", "rollback --yes", StageEvents::restart_of(0).moving_role()).await
    }

    /// The first command takes over again.
    async fn go_to_the_end(&self) -> Result<(), Failure> {
        for id in 0..self.cluster.brokers.len() {
            let stage = format!("with broker {id} in KRaft mode");
            self.enter(&stage, &format!("migrate --yes --brokers {id}"), StageEvents::restart_of(id)).await?;
        }
        self.enter("after the finalization", "migrate --yes --until finalize", StageEvents::CALM).await?;
        self.enter("after the hand-over", "migrate --yes --until hand-over", StageEvents::CALM).await
    }

    /// A broker that writes these into ZooKeeper itself now and then loses a race with the controller.
    async fn change_configs_at_once(&self) -> Result<(), Failure> {
        const CONFIG: &str = "segment.jitter.ms";
        let TestCluster { run, client, zookeeper, .. } = self.cluster;
        let mut topics = zookeeper.list_children("/brokers/topics").await?;
        topics.retain(|topic| topic.starts_with(TOPIC_PREFIX));
        topics.truncate(CHANGES_AT_ONCE);

        let mut failures = Vec::new();
        for round in 1..=ROUNDS_OF_CHANGES {
            let value = round.to_string();
            let routes = topics.iter().zip(self.cluster.broker_ids().into_iter().cycle());
            let changes =
                routes.map(|(topic, via)| client.set_config(via, ConfigResourceType::Topic, topic, CONFIG, &value));
            failures.extend(join_all(changes).await.into_iter().filter_map(Result::err));
        }
        let holds = failures.is_empty() && topics.len() == CHANGES_AT_ONCE;
        let seen = format!("{ROUNDS_OF_CHANGES} times {} topics; failures: {failures:?}", topics.len());
        run.check("concurrent changes of topics' configs all succeed", holds, seen);

        let last = ROUNDS_OF_CHANGES.to_string();
        let mut lacking = Vec::new();
        let are_stored = holds_within(REACTION_MAX, async || {
            lacking.clear();
            for topic in &topics {
                let znode = zookeeper.get(&format!("/config/topics/{topic}")).await.ok().flatten();
                if znode.unwrap_or_default()["config"][CONFIG] != last.as_str() {
                    lacking.push(topic.clone());
                }
            }
            lacking.is_empty()
        })
        .await;
        run.check("ZooKeeper has the last value of each", are_stored, format_args!("exceptions: {lacking:?}"));
        Ok(())
    }

    /// No command is typed: its watcher attaches the agent while the new process starts.
    async fn kill_old_broker(&self) -> Result<(), Failure> {
        let cluster = self.cluster;
        let broker = &cluster.brokers[2];
        cluster.run.step("broker 2 is killed, and starts again in ZooKeeper mode");
        self.steady.begin("the unplanned restart", StageEvents::restart_of(2));
        broker.kill(&cluster.zookeeper).await?;
        let is_gone = async || cluster.client.read_metadata(0).await.is_ok_and(|seen| !seen.brokers.contains_key(&2));
        wait_until("broker 2 is no longer listed", is_gone).await?;
        self.start_old_broker(broker).await?;
        self.check_calm_stage("after an unplanned restart").await
    }

    /// The clients don't wait for the next leader.
    async fn kill_leader(&self) -> Result<(), Failure> {
        let cluster = self.cluster;
        let leader = cluster.require_leader().await?;
        cluster.run.step(format_args!("controller {leader} leads, and is killed"));
        self.steady.begin("the change of the leader", StageEvents::CALM);
        cluster.controllers.kill_one(leader);
        self.clients.check_all("while the leader changes").await?;
        cluster.controllers.restart(|id| id == leader)?;
        cluster.wait_for_dual_write().await
    }
}
