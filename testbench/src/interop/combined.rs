//! Stopped brokers become nodes with both roles, with the settings that `export --combined` has printed.

use std::path::PathBuf;

use cluster::{ClusterFixture as _, ClusterSetup, CommandOutput, MessageCode, ScenarioRun, TestCluster, failed};
use diagnostics::Failure;
use kafka_config::BrokerConfig;
use kafka_config::kraft_mode::PASSWORD_PLACEHOLDER;
use kafka_log::BACKUP;
use kafka_protocol::messages::UnregisterBrokerRequest;
use serde_json::Value;
use testbed::kafka::{KafkaConnection, KafkaServer, Properties, ServerSpec, TestedRelease};
use testbed::reserve_port;

use super::boot::BootedCluster;
use super::scenario::{ScenarioCatalog, scenario};
use super::source::SourceCluster;

pub(super) const COMBINED: ScenarioCatalog = ScenarioCatalog {
    name: "combined",
    scenarios: &[
        scenario!("one-of-3-9", convert, TestedRelease::V3_9, 1),
        scenario!("three-of-2-4", convert, TestedRelease::V2_4, 3),
        scenario!("interrupted", interrupt),
    ],
    sample: &["interrupted"],
};

/// The nodes that the brokers become, by their ids from 0.
struct CombinedNodes<'a> {
    run: &'a ScenarioRun,
    old_settings: Vec<Properties>,
    /// The addresses of their controllers.
    addresses: Vec<String>,
    export: Vec<String>,
}

impl<'a> CombinedNodes<'a> {
    fn new(cluster: &TestCluster<'a>) -> Result<Self, Failure> {
        let old_settings = Vec::from_iter(cluster.brokers.iter().map(|broker| broker.settings.clone()));
        let addresses: Vec<_> = old_settings
            .iter()
            .map(|_| Ok(format!("localhost:{}", reserve_port()?)))
            .collect::<Result<_, Failure>>()?;
        let voters =
            Vec::from_iter(addresses.iter().enumerate().map(|(id, address)| format!("{id}@{address}"))).join(",");
        let files = (0..addresses.len()).map(|id| format!("--broker-config=broker-{id}.properties"));
        let flags = [
            "export",
            "--combined",
            "--zookeeper",
            &cluster.zookeeper.connect_string(),
            "--json",
            "--quorum-voters",
            &voters,
        ];
        Ok(Self {
            run: cluster.run,
            export: flags.map(str::to_owned).into_iter().chain(files).collect(),
            old_settings,
            addresses,
        })
    }

    async fn export(&self, cluster: &TestCluster<'_>, flags: &str) -> Result<CommandOutput, Failure> {
        cluster.attempt(&format!("{} {flags}", testbed::typed(&self.export).join(" "))).await
    }

    async fn require_export(&self, cluster: &TestCluster<'_>, flags: &str) -> Result<Value, Failure> {
        Ok(self.export(cluster, flags).await?.require_success("export")?.object())
    }

    /// Writes the file that `export` has printed for a node, with the secrets of the old one.
    fn configure(&self, id: usize, exported: &Value) -> Result<PathBuf, Failure> {
        let secrets = BrokerConfig::from(self.old_settings[id].clone()).without_zookeeper();
        let mut new = Properties::new();
        let lines = exported["proposed"][format!("node {id}")].as_array().into_iter().flatten();
        for (key, value) in lines.filter_map(|line| line.as_str()?.split_once('=')) {
            let value = if value == "[redacted]" { secrets.get(key).unwrap_or(value) } else { value };
            new.set(key, value.replace(PASSWORD_PLACEHOLDER, "nodes-secret"));
        }
        let file = self.run.folder.join(format!("node-{id}-printed.properties"));
        new.write(&file).map_err(Failure::unwritten(&file))?;
        Ok(file)
    }
}

/// A cluster with every kind of metadata. It goes back once before it goes on.
async fn convert(run: &ScenarioRun, old: TestedRelease, brokers: i32) -> Result<(), Failure> {
    let new = run.lab.install_kafka(TestedRelease::V4).await?;
    let mut source = SourceCluster::start(run, old, &new, brokers, 6).await?;
    let mut combined = CombinedNodes::new(&source.cluster)?;
    let alive = combined.export(&source.cluster, "").await?;
    run.check("a cluster that runs is refused", alive.was_refused(), "it is");
    combined.export.push("--zookeeper-config=broker-0.properties".to_owned());

    source.cluster.stop_brokers().await?;
    // Kafka deletes its lock file when it stops.
    let list_files = || {
        source.digest_files().map(|all| Vec::from_iter(all.into_iter().filter(|(path, _)| !path.ends_with(".lock"))))
    };
    let files = list_files()?;
    combined.require_export(&source.cluster, "").await?;
    combined.require_export(&source.cluster, "--undo").await?;
    run.check("after --undo every file is as before", list_files()? == files, format_args!("{} files", files.len()));

    let exported = combined.require_export(&source.cluster, "").await?;
    source.cluster.zookeeper.server.kill();
    let mut nodes = Vec::new();
    for id in 0..source.cluster.brokers.len() {
        let spec = ServerSpec::new(&new, format!("node-{id}"), &run.folder, Properties::new());
        let file = Some(combined.configure(id, &exported)?);
        nodes.push(KafkaServer::launch(ServerSpec { file, ..spec }).map_err(failed("a node does not start"))?);
    }
    let booted = BootedCluster::wait_for_nodes(nodes, &source.cluster, &new).await?;
    let differences = booted.find_differences(&source.expected(&exported), &source.made).await?;
    let shown: usize = source.before.counts().values().sum();
    let messages: usize = source.made.messages.values().map(Vec::len).sum();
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
        KafkaConnection::open(&combined.addresses[0]).await?.ask(&UnregisterBrokerRequest::default(), 0).await
    }
    .await;
    run.check("the controller answers no client without a login", stranger.is_err(), format_args!("{stranger:?}"));
    let late = combined.export(&source.cluster, "--undo").await?;
    run.check("it can no longer be undone", late.was_refused_with(MessageCode::MetadataLogUsed), "it is refused");
    Ok(())
}

/// The two states that a kill can leave.
async fn interrupt(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = TestCluster::start(run, ClusterSetup::brokers(2)).await?;
    cluster.fill_topic("before", &[&[0, 1], &[1, 0]], 100).await?;
    // Only the broker that is left unconverted can lead it.
    cluster.fill_topic("alone", &[&[1]], 100).await?;
    let combined = CombinedNodes::new(&cluster)?;
    let export_until = async |cluster: &TestCluster<'_>, converted: usize| {
        cluster.stop_brokers().await?;
        let exported = combined.require_export(cluster, "").await?;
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
    let exported = export_until(&cluster, 1).await?;
    let new = run.lab.install_kafka(TestedRelease::V4).await?;
    cluster.zookeeper.server.kill();
    for (id, broker) in cluster.brokers.iter().enumerate() {
        broker.launch_release(&new, Some(combined.configure(id, &exported)?))?;
    }
    cluster.wait_until_in_sync().await?;
    cluster.check_works().await
}
