//! What administrators do once a migration has ended.

use diagnostics::Failure;

use super::site::RolloutSite;
use crate::{ClusterFixture as _, REACTION_MAX, STEP_MAX, holds_within};

const REMOVE_ZOOKEEPER: &str = "systemctl stop zookeeper
    rm -rf /etc/systemd/system/{,*.wants/}zookeeper.service /var/lib/zookeeper; systemctl daemon-reload";

impl RolloutSite<'_> {
    /// Restarts each broker, removes ZooKeeper, runs configuration management and reboots. The messages are counted
    /// after each case.
    pub async fn spend_day_after(&self) -> Result<(), Failure> {
        let layout = self.cluster.layout;
        let machines = &self.cluster.machines;
        let client = &self.cluster.client;
        self.run.step("the day after: each broker is restarted");
        let before = self.list_kafka_controllers().await?;
        for broker in self.brokers() {
            broker.restart().await?;
        }
        let after = self.list_kafka_controllers().await?;
        self.run.check("Kafka's controllers keep running", after == before, format_args!("{before:?}, then {after:?}"));
        self.check_zookeeper_can_go().await?;

        self.run.step("ZooKeeper is removed, and configuration management runs");
        let before = self.ask_brokers("pid").await?;
        for host in layout.zookeeper_hosts() {
            self.run_on(host, REMOVE_ZOOKEEPER).await?;
        }
        let after = self.ask_brokers("pid").await?;
        self.run.check("the brokers keep running", after == before, format_args!("{before:?}, then {after:?}"));
        self.converge().await?;

        self.run.step("all machines are rebooted at once");
        machines.power_off(&layout.hosts()).await?;
        let before = client.acknowledged();
        machines.power_on(&layout.hosts()).await?;
        self.ask_brokers("after-boot").await?;
        let is_back = holds_within(STEP_MAX, async || self.cluster.is_in_sync().await).await
            && holds_within(REACTION_MAX, async || client.acknowledged() > before).await;
        let seen = format!("{before} acknowledged, then {}", client.acknowledged());
        self.run.check("the cluster comes back, and takes messages", is_back, seen);
        self.check_is_finished().await?;
        self.require("status").await?;
        self.check_zookeeper_can_go().await
    }

    /// Runs configuration management on one machine after another, and returns what it has corrected.
    pub async fn converge(&self) -> Result<Vec<String>, Failure> {
        let mut corrected = Vec::new();
        for broker in self.brokers() {
            corrected.extend(broker.ask("converge").await?.lines().map(|line| format!("broker {}: {line}", broker.id)));
            self.cluster.wait_until_in_sync().await?;
        }
        Ok(corrected)
    }

    async fn check_zookeeper_can_go(&self) -> Result<(), Failure> {
        let output = self.attempt("check").await?;
        let object = output.object();
        let is_unused = object["zookeeper"]["holds"].as_array().is_some_and(Vec::is_empty);
        let holds = output.succeeded() && is_unused && object["old_release"]["holds"].is_array();
        self.run.check("`check` says that ZooKeeper can go, and whether the old release can", holds, output);
        Ok(())
    }
}
