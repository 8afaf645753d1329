//! The way that every kind of cluster goes.

use cluster::{ClusterFixture as _, ClusterSetup, CommandOutput, SASL_LISTENER, TestCluster};
use diagnostics::Failure;
use kafka_config::jaas::PLAIN_MODULE;
use testbed::kafka::TestedRelease;
use workload::clients::{ClientWorkload, WorkloadPlan, brokers_for_clients};
use zk_servers::ZooKeeperRelease;

use super::rights::{PASSWORD, PlainLogins};

/// The logins at a listener with PLAIN. Brokers are `kafka`.
pub(super) fn plain_logins() -> String {
    let users = ["kafka", "admin", "root", "guest"].map(|name| format!(" user_{name}=\"{PASSWORD}\"")).concat();
    format!("{PLAIN_MODULE} required username=\"kafka\" password=\"{PASSWORD}\"{users};")
}

/// Two brokers with ACLs, which log in at each other.
pub(super) fn usual_setup(release: TestedRelease, zookeeper: ZooKeeperRelease) -> ClusterSetup {
    with_logins_between_brokers(brokers_for_clients(2, release).zookeeper(zookeeper))
}

/// The setup must have [`SASL_LISTENER`].
pub(super) fn with_logins_between_brokers(setup: ClusterSetup) -> ClusterSetup {
    setup
        .broker_setting("inter.broker.listener.name", SASL_LISTENER)
        .broker_setting("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-512")
        .broker_setting("sasl.mechanism.inter.broker.protocol", "PLAIN")
        .broker_setting("listener.name.sasl_plaintext.plain.sasl.jaas.config", &plain_logins())
        .broker_setting("super.users", "User:ANONYMOUS;User:kafka;User:admin;User:CN=localhost")
}

/// A cluster in use, for which `init` has run.
pub(super) struct ClusterInUse<'a> {
    workload: ClientWorkload,
    pub(super) cluster: TestCluster<'a>,
    pub(super) users: PlainLogins,
}

impl<'a> ClusterInUse<'a> {
    /// Starts the clients of a cluster that runs.
    pub(super) async fn begin(cluster: TestCluster<'a>) -> Result<Self, Failure> {
        let authorizer = cluster.brokers[0].settings.get("authorizer.class.name");
        let has_acls = authorizer.is_some_and(|class| class.starts_with("kafka.security."));
        let tools = cluster.run.lab.install_kafka(TestedRelease::V3_9).await?;
        let plan = WorkloadPlan::light(&cluster, tools, "worker", PASSWORD)?;
        if has_acls { plan.prepare(4, 2).await } else { plan.prepare_without_acls(4, 2).await }?;
        let workload = ClientWorkload::start(plan).await?;
        workload.begin_phase("all the way");
        cluster.init().await?;
        // A user without rights is refused on purpose in every stage.
        cluster.accept("CLIENTS_REFUSED:*")?;
        Ok(Self { workload, users: PlainLogins::at(&cluster.bootstrap_at(SASL_LISTENER)), cluster })
    }

    pub(super) async fn check(&self) -> Result<CommandOutput, Failure> {
        self.cluster.attempt("check --rehearse=false").await
    }

    /// Types a command, and checks in the stage that it leads to who can change what.
    pub(super) async fn enter(&mut self, stage: &str, words: &str) -> Result<(), Failure> {
        self.cluster.require(words).await?;
        self.users.check_rights(&self.cluster, stage).await;
        self.workload.check_running()
    }

    /// Goes on until one of the two brokers runs in KRaft mode.
    pub(super) async fn go_half_way(&mut self) -> Result<(), Failure> {
        self.users.check_rights(&self.cluster, "on ZooKeeper").await;
        self.cluster.take_broker_starts();
        self.enter("after the takeover", "migrate --yes --until takeover").await?;
        self.enter("half-way", "migrate --yes --brokers 0").await
    }

    pub(super) async fn go_back(&mut self) -> Result<(), Failure> {
        self.enter("back on ZooKeeper", "rollback --yes").await?;
        self.cluster.take_broker_starts();
        Ok(())
    }

    /// Goes on until the last broker runs in KRaft mode.
    pub(super) async fn restart_brokers(&mut self) -> Result<(), Failure> {
        self.enter("with all brokers in KRaft mode", "migrate --yes --until brokers").await
    }

    /// Goes on from there, and evaluates every message.
    pub(super) async fn hand_over(mut self) -> Result<(), Failure> {
        self.enter("with Kafka's controllers", "migrate --yes").await?;
        self.cluster.zookeeper.server.kill();
        let run = self.cluster.run;
        let starts = self.cluster.broker_starts();
        let is_done = starts == [1, 1] && !self.cluster.controllers.has_ours();
        run.check("each broker was restarted once, and our controllers are gone", is_done, format_args!("{starts:?}"));
        let clients = self.workload.stop().await?;
        let messages = &clients.judgement.plain;
        let transactions = clients.counts.transactions;
        let seen = format!(
            "{} of {} are there, {transactions} transactions {}",
            messages.stored,
            messages.acknowledged,
            clients.broken.join("; ")
        );
        run.check("every acknowledged message is there once", clients.broken.is_empty(), seen.trim_end());
        Ok(())
    }

    /// Goes half-way, back, and to the end.
    pub(super) async fn finish(mut self) -> Result<(), Failure> {
        self.go_half_way().await?;
        self.go_back().await?;
        self.restart_brokers().await?;
        self.hand_over().await
    }
}
