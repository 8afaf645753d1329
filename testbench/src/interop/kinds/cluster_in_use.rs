//! The way that every kind of cluster goes.

use std::path::PathBuf;

use controller::failure::Failure;
use kafka_config::jaas::PLAIN_MODULE;
use store_zk::client::config::{Secret, ZkCredentials};
use store_zk::testkit::ZooKeeperRelease;

use super::rights::{PASSWORD, PlainLogins};
use crate::harness::{CommandOutput, LocalMachines, ScenarioRun};
use crate::interop::online::workload::{ClientWorkload, WorkloadPlan};
use crate::interop::{ClusterSpec, ZkModeCluster};
use crate::kafka::{KafkaInstallation, Properties, TestedRelease};

pub(super) const BROKERS: i32 = 2;

/// The logins at a listener with PLAIN. Brokers are `kafka`.
pub(super) fn plain_logins() -> String {
    let users = ["kafka", "admin", "root", "guest"].map(|name| format!(" user_{name}=\"{PASSWORD}\"")).concat();
    format!("{PLAIN_MODULE} required username=\"kafka\" password=\"{PASSWORD}\"{users};")
}

/// Two brokers with ACLs, which log in at each other.
pub(super) async fn usual_spec(run: &ScenarioRun, zookeeper: ZooKeeperRelease) -> Result<ClusterSpec, Failure> {
    let mut spec = ClusterSpec::new(&run.lab.install_kafka(TestedRelease::V3_9).await?, BROKERS);
    (spec.zookeeper, spec.chroot, spec.has_jmx) = (zookeeper, "/kafka".to_owned(), true);
    spec.extra = Properties::new()
        .with("offsets.topic.replication.factor", BROKERS)
        .with("transaction.state.log.replication.factor", BROKERS)
        .with("inter.broker.listener.name", "SASL_PLAINTEXT")
        .with("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-512")
        .with("sasl.mechanism.inter.broker.protocol", "PLAIN")
        .with("listener.name.sasl_plaintext.plain.sasl.jaas.config", plain_logins())
        .with("super.users", "User:ANONYMOUS;User:kafka;User:admin;User:CN=localhost");
    Ok(spec)
}

/// A cluster in use, for which `init` has run.
pub(super) struct ClusterInUse<'a> {
    run: &'a ScenarioRun,
    workload: ClientWorkload,
    pub(super) machines: LocalMachines<'a>,
    pub(super) cluster: ZkModeCluster,
    pub(super) users: PlainLogins,
}

impl<'a> ClusterInUse<'a> {
    /// Both releases get these Java options and these jars.
    pub(super) async fn begin(
        run: &'a ScenarioRun,
        mut spec: ClusterSpec,
        java: &[String],
        jars: &[PathBuf],
    ) -> Result<Self, Failure> {
        let install = async |release| {
            Ok::<_, Failure>(run.lab.install_kafka(release).await?.with_options(java).with_plugins(jars))
        };
        let from = spec.brokers_of.as_ref().map_or(run.from, KafkaInstallation::release);
        let (old, new) = (install(from).await?, install(TestedRelease::V4).await?);
        let has_acls = spec.extra.get("authorizer.class.name").is_none_or(|class| class.starts_with("kafka.security."));
        spec.brokers_of = Some(old.clone());
        let inside = |name| run.folder.join(name).display().to_string();
        let mut cluster = ZkModeCluster::start(&run.lab, &inside("cluster"), spec).await?;
        let plan = WorkloadPlan {
            kafka: cluster.kafka().clone(),
            folder: run.lab.create_folder(&inside("clients"))?,
            sasl_bootstrap: cluster.sasl_bootstrap(),
            plain_bootstrap: cluster.bootstrap(),
            user: ZkCredentials { user: "worker".to_owned(), password: Secret::new(PASSWORD) },
            issued: None,
            topics: "work".to_owned(),
            messages_per_second: 100,
            messages_per_round: 1000,
            transaction_size: 20,
        };
        if has_acls { plan.prepare(4, 2).await } else { plan.prepare_without_acls(4, 2).await }?;
        let workload = ClientWorkload::start(plan).await?;
        workload.begin_phase("all the way");
        let mut machines = LocalMachines::with_installations(run, old, new)?;
        let file = cluster.folder().join("broker-0.properties");
        machines.init(&mut cluster, &file).await?;
        Ok(Self { run, workload, machines, users: PlainLogins::at(&cluster.sasl_bootstrap()), cluster })
    }

    pub(super) async fn check(&self) -> Result<CommandOutput, Failure> {
        self.machines.operator.run(&["check", "--rehearse=false"]).await
    }

    /// Types a verb, and checks in the stage that it leads to who can change what.
    pub(super) async fn enter(&mut self, stage: &str, verb: &[&str]) -> Result<(), Failure> {
        self.run.step(format_args!("zk2kraft {}", verb.join(" ")));
        self.machines.require(&mut self.cluster, verb).await?;
        self.users.check_rights(self.run, stage).await;
        self.workload.check_running()
    }

    /// Goes half-way and back, and then until the last broker runs in KRaft mode.
    pub(super) async fn restart_brokers(&mut self) -> Result<(), Failure> {
        self.users.check_rights(self.run, "on ZooKeeper").await;
        self.enter("after the takeover", &["migrate", "--yes", "--until", "takeover"]).await?;
        self.enter("half-way", &["migrate", "--yes", "--brokers", "0"]).await?;
        self.enter("back on ZooKeeper", &["rollback", "--yes"]).await?;
        self.machines.broker_starts.clear();
        self.enter("with all brokers in KRaft mode", &["migrate", "--yes", "--until", "brokers"]).await
    }

    /// Goes on from there, and evaluates every message.
    pub(super) async fn hand_over(mut self) -> Result<(), Failure> {
        self.enter("with Kafka's controllers", &["migrate", "--yes"]).await?;
        self.cluster.zookeeper.kill();
        let starts = Vec::from_iter(self.machines.broker_starts.values().copied());
        let is_done = starts == [1, 1] && !self.machines.has_our_controller();
        self.run.check(
            "each broker was restarted once, and our controllers are gone",
            is_done,
            format_args!("{starts:?}"),
        );
        let clients = self.workload.stop().await?;
        let (messages, transactions) = (&clients.judgement.plain, clients.counts.transactions);
        let seen = format!(
            "{} of {} are there, {transactions} transactions {}",
            messages.stored,
            messages.acknowledged,
            clients.broken.join("; ")
        );
        self.run.check("every acknowledged message is there once", clients.broken.is_empty(), seen.trim_end());
        Ok(())
    }

    /// The whole way.
    pub(super) async fn finish(mut self) -> Result<(), Failure> {
        self.restart_brokers().await?;
        self.hand_over().await
    }
}
