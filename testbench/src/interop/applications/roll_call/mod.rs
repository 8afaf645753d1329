//! Many applications on one cluster with SCRAM: `harms` that the roll call must name, and `healthy` changes that must not stop it.

pub(super) mod harms;
pub(super) mod healthy;

use std::fs;
use std::process::Stdio;

use cluster::{ClusterFixture as _, ScenarioRun, TestCluster, failed};
use diagnostics::Failure;
use testbed::kafka::packages::PythonPackage;
use testbed::kafka::{KafkaProgram, TestedRelease};

use super::programs::{RunningApplication, with_coordinators};

const LISTENER: &str = "CLIENTS";

/// The replicas of a topic with one partition on each broker.
const EVERYWHERE: &[&[i32]] = &[&[0, 1], &[1, 2], &[2, 0]];

/// Three brokers with JMX, an authorizer, and the users `app` and `intern` at [`LISTENER`]. Whatever has no ACL is allowed.
async fn start_cluster(run: &ScenarioRun) -> Result<TestCluster<'_>, Failure> {
    let scram = "org.apache.kafka.common.security.scram.ScramLoginModule required;";
    let setup = with_coordinators(3)
        .with_jmx()
        .listener(LISTENER)
        .broker_setting("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CLIENTS:SASL_PLAINTEXT")
        .broker_setting("sasl.enabled.mechanisms", "SCRAM-SHA-512")
        .broker_setting("listener.name.clients.scram-sha-512.sasl.jaas.config", scram)
        .broker_setting("authorizer.class.name", "kafka.security.authorizer.AclAuthorizer")
        .broker_setting("allow.everyone.if.no.acl.found", "true")
        .broker_setting("super.users", "User:ANONYMOUS")
        .broker_setting("auto.create.topics.enable", "false");
    let cluster = TestCluster::start(run, setup).await?;
    let tools = run.lab.install_kafka(TestedRelease::V3_9).await?;
    for user in ["app", "intern"] {
        let words = format!(
            "--bootstrap-server {} --alter --entity-type users --entity-name {user} --add-config SCRAM-SHA-512=[password=secret]",
            cluster.bootstrap()
        );
        let arguments = Vec::from_iter(words.split(' '));
        tools.run(KafkaProgram::Configs, &arguments, "").await.map_err(failed("a user can't be created"))?;
    }
    for (name, text) in [
        ("traffic.py", include_str!("../../../../python/traffic.py")),
        ("own_address.c", include_str!("../../../../python/own_address.c")),
    ] {
        let file = run.folder.join(name);
        fs::write(&file, text).map_err(Failure::unwritten(&file))?;
    }
    run.run_shell("cc -shared -fPIC -o own_address.so own_address.c -ldl")?;
    cluster.fill_topic("ledger", EVERYWHERE, 10).await?;
    cluster.init().await?;
    Ok(cluster)
}

/// A process of `testbench/python/traffic.py`.
struct TrafficSpec<'a> {
    /// The package with its librdkafka.
    package: PythonPackage,
    listener: &'a str,
    user: &'a str,
    /// The loopback address from which it connects.
    address: &'a str,
    roles: &'a [&'a str],
}

impl TrafficSpec<'_> {
    async fn start(&self, cluster: &TestCluster<'_>) -> Result<RunningApplication, Failure> {
        let run = cluster.run;
        let mut python = run.prepare_python(self.package).await?;
        python.args(["traffic.py", &cluster.bootstrap_at(self.listener)]).args(self.roles);
        python.env("LD_PRELOAD", run.folder.join("own_address.so"));
        python.env("OWN_ADDRESS", self.address).env("USER_NAME", self.user);
        let first_role = self.roles.first().and_then(|role| role.split('(').next()).unwrap_or_default();
        RunningApplication::start_with_input(
            run,
            &format!("{first_role}-{}", self.address),
            &mut python,
            Stdio::piped(),
        )
    }
}

/// Creates a file that roles wait for.
fn announce(run: &ScenarioRun, event: &str) -> Result<(), Failure> {
    run.step(format_args!("the applications are told: {event}"));
    let file = run.folder.join(event);
    fs::write(&file, "").map_err(Failure::unwritten(&file))
}
