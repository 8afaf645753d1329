//! Checks of what has become of the cluster. They ask the machines and the brokers, never zk2kraft.

use diagnostics::Failure;
use futures::future::try_join_all;
use testbed::kafka::TestedRelease;

use super::site::RolloutSite;
use crate::{REACTION_MAX, STEP_MAX, holds_within};

/// Prints the process id of Kafka's controller, if one runs.
pub const FIND_KAFKA_CONTROLLER: &str = "pgrep --full 'kafka[.]Kafka /[a-z/]*/kafka-controller' || true";

/// The names of what a migration leaves on the machines for good, but a rollback must remove.
const KRAFT_FILES: [&str; 6] = [
    "kafka-controller*",
    "kafka-broker-[0-9]*",
    "*-kafka-release.conf",
    "server.properties?*",
    "kafka.service.d",
    "__cluster_metadata*",
];

impl RolloutSite<'_> {
    /// Checks that these brokers run Kafka 4, and the others their old release.
    pub async fn check_releases(&self, migrated: &[i32]) -> Result<(), Failure> {
        let mut wrong = Vec::new();
        for id in self.cluster.layout.brokers() {
            let release = if migrated.contains(&id) { TestedRelease::V4 } else { self.cluster.old_release };
            if !self.broker(id).runs(release).await? {
                wrong.push(id);
            }
        }
        let promise = format!("the brokers {migrated:?} run Kafka 4, and any other its old release");
        self.run.check(&promise, wrong.is_empty(), format_args!("exceptions: {wrong:?}"));
        Ok(())
    }

    /// Checks what the success of `rollback` promises. The next migration begins with `init` again.
    pub async fn check_is_on_zookeeper(&self) -> Result<(), Failure> {
        self.cluster.is_migrating.set(false);
        self.check_releases(&[]).await?;
        self.check_is_removed(&KRAFT_FILES).await?;
        self.check_has_controller().await;
        Ok(())
    }

    /// Checks what the success of the whole `migrate` promises.
    pub async fn check_is_finished(&self) -> Result<(), Failure> {
        self.check_releases(&self.cluster.layout.brokers()).await?;
        self.check_is_removed(&["migration"]).await?;
        let count = self.count_kafka_controllers().await?;
        self.run.check("all of Kafka's controllers run", count == 3, count);
        self.check_has_controller().await;
        Ok(())
    }

    /// Checks that each of these brokers has the service that attaches the forwarding agent to a new process.
    pub async fn check_agent_services(&self, brokers: &[i32]) -> Result<(), Failure> {
        let mut states = Vec::new();
        for id in brokers {
            states.push(self.broker(*id).run(&format!("systemctl is-active zk2kraft-forwarding-{id} || true")).await?);
        }
        let promise = format!("the brokers {brokers:?} have a service for the forwarding agent");
        self.run.check(&promise, states.iter().all(|state| state == "active"), states.join(", "));
        Ok(())
    }

    /// How many of Kafka's controllers run.
    pub async fn count_kafka_controllers(&self) -> Result<usize, Failure> {
        Ok(self.list_kafka_controllers().await?.iter().filter(|processes| !processes.is_empty()).count())
    }

    /// The process id of Kafka's controller on each of their machines, which is empty if none runs there.
    pub async fn list_kafka_controllers(&self) -> Result<Vec<String>, Failure> {
        try_join_all(self.cluster.layout.controller_hosts().map(|host| self.run_on(host, FIND_KAFKA_CONTROLLER))).await
    }

    /// Checks that `broker own-files` prints the same as before on each machine.
    pub async fn check_files_are(&self, before: &[String]) -> Result<(), Failure> {
        let after = self.ask_brokers("own-files").await?;
        let gone = self.find_missing_lines(before, &after);
        let new = self.find_missing_lines(&after, before);
        self.run.check(
            "the brokers' files are as before",
            after == before,
            format_args!("gone: {gone:?}, new: {new:?}"),
        );
        Ok(())
    }

    /// The lines that each broker's text has in `wanted`, but not in `found`.
    pub fn find_missing_lines(&self, wanted: &[String], found: &[String]) -> Vec<String> {
        let mut missing = Vec::new();
        for (broker, (wanted, found)) in self.brokers().zip(wanted.iter().zip(found)) {
            let lines = wanted.lines().filter(|line| !found.lines().any(|other| other == *line));
            missing.extend(lines.map(|line| format!("broker {}: {line}", broker.id)));
        }
        missing
    }

    /// Checks that no machine has a process, a service for the agent or a file of zk2kraft, or a file with one of these names.
    /// The copy of the record is not looked for, because it stays until the features are raised.
    async fn check_is_removed(&self, names: &[&str]) -> Result<(), Failure> {
        let names: String = names.iter().map(|name| format!(" -o -name '{name}'")).collect();
        // Kafka keeps the folders of a deleted topic for a minute.
        let script = format!(
            "find /etc /opt /usr/local /var/lib/kafka* -name '*zk2kraft*' ! -name '*-delete'{names} || true; pgrep --list-full zk2kraft || true; \
             systemctl list-units --plain --no-legend 'zk2kraft-forwarding-*'"
        );
        let mut left = Vec::new();
        for host in self.cluster.layout.hosts() {
            left.extend(self.run_on(host, &script).await?.lines().map(|line| format!("{host}: {line}")));
        }
        self.run.check("nothing of ours is left on the machines", left.is_empty(), format_args!("left: {left:?}"));
        Ok(())
    }

    /// Checks that a topic can be created, and that every broker takes part.
    pub async fn check_has_controller(&self) {
        let client = &self.cluster.client;
        let brokers = self.cluster.layout.brokers();
        let name = format!("after-{}-messages-{}-checks", client.acknowledged(), self.run.checks().len());
        let is_created =
            holds_within(STEP_MAX, async || client.create_topic(2, &name, &[&brokers]).await.is_ok()).await;
        let is_in_sync = holds_within(REACTION_MAX, async || self.cluster.is_in_sync().await).await;
        let seen = format!("created: {is_created}, in sync: {is_in_sync}");
        self.run.check("a new topic is created, and every replica is in sync", is_created && is_in_sync, seen);
    }

    /// Reads all that this cluster has acknowledged, which must be more than the count `before` the case.
    pub async fn check_messages(&self, before: usize) {
        let client = &self.cluster.client;
        let mut losses = Vec::new();
        // A new leader shows its last messages only once its followers have fetched them.
        let is_complete = holds_within(REACTION_MAX, async || {
            losses = client.find_losses(2).await;
            losses.is_empty()
        })
        .await;
        let all = client.acknowledged();
        let seen = format!("{all} acknowledged, {} in this case; losses: {losses:?}", all.saturating_sub(before));
        self.run.check("messages were acknowledged, and none is lost", is_complete && all > before, seen);
    }
}
