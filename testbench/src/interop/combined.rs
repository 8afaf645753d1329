//! Stopped brokers become nodes with both roles. No container runs: `KafkaDockerWrapper`, with which the image of
//! Apache Kafka begins, turns the variables that `export` has printed into the file.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use cluster::{ClusterFixture as _, ClusterSetup, CommandOutput, ScenarioRun, TestCluster, failed};
use controller::failure::Failure;
use kafka_config::kraft_mode::PASSWORD_PLACEHOLDER;
use kafka_protocol::messages::UnregisterBrokerRequest;
use serde_json::Value;
use store_kraft::log::BACKUP;
use testbed::kafka::{
    KafkaConnection, KafkaInstallation, KafkaProgram, KafkaServer, Properties, ServerSpec, TestedRelease,
};
use testbed::reserve_port;

use super::boot::BootedCluster;
use super::scenario::{ScenarioCatalog, scenario};
use super::source::SourceCluster;

pub(super) const COMBINED: ScenarioCatalog = ScenarioCatalog {
    name: "combined",
    scenarios: &[
        scenario!("one-of-3-9", convert, TestedRelease::V3_9, 1, "confluent"),
        scenario!("three-of-2-4", convert, TestedRelease::V2_4, 3, "apache"),
        scenario!("interrupted", interrupt),
    ],
    sample: &["interrupted"],
};

type EnvironmentVariables = BTreeMap<String, String>;

/// The containers of a cluster, by the brokers' ids from 0.
struct ClusterContainers<'a> {
    run: &'a ScenarioRun,
    variables: Vec<EnvironmentVariables>,
    /// The addresses of their controllers.
    addresses: Vec<String>,
    export: Vec<String>,
}

impl<'a> ClusterContainers<'a> {
    /// `prefix` is that of the old image's variables, and `image` the new one.
    fn new(cluster: &TestCluster<'a>, prefix: &str, image: &str) -> Result<Self, Failure> {
        let spell = |key: &str| {
            format!("{prefix}{}", key.replace('_', "__").replace('-', "___").replace('.', "_").to_uppercase())
        };
        let run = cluster.run;
        let mut this = Self { run, variables: Vec::new(), addresses: Vec::new(), export: Vec::new() };
        let zookeeper = &cluster.zookeeper.connect_string();
        this.export =
            ["export", "--combined", "--env", image, "--zookeeper", zookeeper, "--json"].map(str::to_owned).into();
        let mut voters = Vec::new();
        for (id, settings) in cluster.brokers.iter().map(|it| &it.settings).enumerate() {
            let variables: EnvironmentVariables =
                settings.iter().map(|(key, value)| (spell(key), value.to_owned())).collect();
            let (text, file): (String, _) =
                (variables.iter().map(|(name, it)| format!("{name}={it}\n")).collect(), format!("{id}.env"));
            fs::write(run.folder.join(&file), text).map_err(Failure::unwritten(&run.folder))?;
            this.export.push(format!("--broker-env={id}={file}"));
            this.variables.push(variables);
            this.addresses.push(format!("localhost:{}", reserve_port()?));
            voters.push(format!("{id}@{}", this.addresses[id]));
        }
        this.export.push(format!("--quorum-voters={}", voters.join(",")));
        Ok(this)
    }

    async fn export(&self, cluster: &TestCluster<'_>, flags: &str) -> Result<CommandOutput, Failure> {
        cluster.attempt(&format!("{} {flags}", testbed::typed(&self.export).join(" "))).await
    }

    async fn require_export(&self, cluster: &TestCluster<'_>, flags: &str) -> Result<Value, Failure> {
        Ok(self.export(cluster, flags).await?.require_success("export")?.object())
    }

    /// Changes a container's variables as `export` has said, and returns the file that the image makes of them.
    async fn configure(&self, id: usize, exported: &Value, kafka: &KafkaInstallation) -> Result<PathBuf, Failure> {
        let (old, changes) = (&self.variables[id], &exported["environments"][id.to_string()]);
        let mut new = old.clone();
        new.retain(|name, _| !changes["remove"].as_array().is_some_and(|all| all.iter().any(|it| it == name)));
        for (name, value) in changes["set"].as_object().into_iter().flatten() {
            let value = value.as_str().unwrap_or_default().replace(PASSWORD_PLACEHOLDER, "nodes-secret");
            let former = value.strip_prefix("(the value of ").and_then(|it| old.get(it.trim_end_matches(')')));
            new.insert(name.clone(), former.cloned().unwrap_or(value));
        }
        let folder = self.run.folder.join(format!("container-{id}"));
        self.run.run_shell(&format!(
            "mkdir -p container-{id}/default container-{id}/mounted && cd container-{id}/default && touch server.properties && \
             echo '{{Configuration: {{Loggers: {{Root: {{}}}}}}}}' | tee log4j2.yaml >tools-log4j2.yaml"
        ))?;
        let mut wrapper = tokio::process::Command::new(kafka.java());
        wrapper.args(kafka.arguments(KafkaProgram::DockerWrapper, &[])?).envs(new).current_dir(&folder);
        wrapper
            .args("setup --default-configs-dir default --mounted-configs-dir mounted --final-configs-dir .".split(' '));
        let output = wrapper
            .output()
            .await
            .map_err(|error| Failure::failed("KafkaDockerWrapper can't be run").because(&error))?;
        let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        // The image's script goes on in both cases.
        match output.status.success() || said.contains("already formatted") {
            true => Ok(folder.join("server.properties")),
            false => Err(Failure::failed("KafkaDockerWrapper has failed").why(said)),
        }
    }
}

/// A cluster with every kind of metadata. It goes back once before it goes on.
async fn convert(run: &ScenarioRun, old: TestedRelease, brokers: i32, image: &str) -> Result<(), Failure> {
    let new = run.lab.install_kafka(TestedRelease::V4).await?;
    let mut source = SourceCluster::start(run, old, &new, brokers, 6).await?;
    let mut containers = ClusterContainers::new(&source.cluster, "KAFKA_", image)?;
    let alive = containers.export(&source.cluster, "").await?;
    run.check("a cluster that runs is refused", alive.was_refused(), "it is");
    containers.export.push("--zookeeper-config=broker-0.properties".to_owned());

    source.cluster.stop_brokers().await?;
    // Kafka deletes its lock file when it stops.
    let list_files = || {
        source.digest_files().map(|all| Vec::from_iter(all.into_iter().filter(|(path, _)| !path.ends_with(".lock"))))
    };
    let files = list_files()?;
    containers.require_export(&source.cluster, "").await?;
    containers.require_export(&source.cluster, "--undo").await?;
    run.check("after --undo every file is as before", list_files()? == files, format_args!("{} files", files.len()));

    let exported = containers.require_export(&source.cluster, "").await?;
    source.cluster.zookeeper.server.kill();
    let mut nodes = Vec::new();
    for id in 0..source.cluster.brokers.len() {
        let spec = ServerSpec::new(&new, format!("node-{id}"), &run.folder, Properties::new());
        let file = Some(containers.configure(id, &exported, &new).await?);
        nodes.push(KafkaServer::launch(ServerSpec { file, ..spec }).map_err(failed("a node does not start"))?);
    }
    let booted = BootedCluster::wait_for_nodes(nodes, &source.cluster, &new).await?;
    let differences = booted.find_differences(&source.expected(&exported), &source.made).await?;
    let (shown, messages): (usize, usize) =
        (source.before.counts().values().sum(), source.made.messages.values().map(Vec::len).sum());
    let seen = format!("{shown} things that tools show, {messages} messages {}", differences.join("; "));
    run.check(
        "Kafka 4 has the metadata, the logins, the offsets and the messages",
        differences.is_empty(),
        seen.trim_end(),
    );
    let strays = run.run_shell("find broker-*-disk-* -name '*-stray'")?;
    let written = exported["without_topic_id"].as_array().map_or(0, Vec::len);
    run.check("no replica is set aside", strays.is_empty(), format_args!("{written} topic ids were written {strays}"));
    let stranger = async {
        KafkaConnection::open(&containers.addresses[0]).await?.ask(&UnregisterBrokerRequest::default(), 0).await
    }
    .await;
    run.check("the controller answers no client without a login", stranger.is_err(), format_args!("{stranger:?}"));
    let late = containers.export(&source.cluster, "--undo").await?;
    run.check(
        "it can no longer be undone",
        late.was_refused() && late.text.contains("has been written to"),
        "it is refused",
    );
    Ok(())
}

/// The two states that a kill can leave, from Bitnami's variables to Apache's.
async fn interrupt(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = TestCluster::start(run, ClusterSetup::brokers(2)).await?;
    cluster.fill_topic("before", &[&[0, 1], &[1, 0]], 100).await?;
    // Only the broker that is left unconverted can lead it.
    cluster.fill_topic("alone", &[&[1]], 100).await?;
    let containers = ClusterContainers::new(&cluster, "KAFKA_CFG_", "apache")?;
    let export_until = async |cluster: &TestCluster<'_>, converted: usize| {
        cluster.stop_brokers().await?;
        let exported = containers.require_export(cluster, "").await?;
        for id in converted..2 {
            run.run_shell(&format!("cd broker-{id}-disk-0 && cp {BACKUP} meta.properties"))?;
        }
        Ok::<_, Failure>(exported)
    };
    run.step("the export ends before the first meta.properties, and the old release starts");
    export_until(&cluster, 0).await?;
    cluster.start_together(&[0, 1]).await?;
    cluster.fill_topic("meanwhile", &[&[0, 1]], 100).await?;
    cluster.check_works().await?;

    run.step("it is repeated, ends after the first meta.properties, and the new release starts");
    let (exported, new) = (export_until(&cluster, 1).await?, run.lab.install_kafka(TestedRelease::V4).await?);
    cluster.zookeeper.server.kill();
    for (id, broker) in cluster.brokers.iter().enumerate() {
        broker.launch_release(&new, Some(containers.configure(id, &exported, &new).await?))?;
    }
    cluster.wait_until_in_sync().await?;
    cluster.check_works().await
}
