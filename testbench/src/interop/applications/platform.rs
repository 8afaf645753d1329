//! Kafka Streams with exactly-once, Connect with MirrorMaker 2 and tiered storage go half-way, back, and to the end. Kafka 2.8 has
//! no tiered storage.

use std::convert::Infallible;
use std::fs;
use std::path::Path;
use std::time::Duration;

use cluster::{
    ClusterFixture as _, ClusterSetup, STEP_MAX, ScenarioRun, TestCluster, holds_within, reserve_port, wait_until,
};
use diagnostics::{Failure, run_blocking};
use metadata_core::image::ConfigResourceType::Topic;
use testbed::kafka::compiler::{compile, compiler_artifact};
use testbed::kafka::{Properties, TestedRelease};
use tokio::process::Command;
use tokio::time::sleep;
use zk_servers::{JAVA_QUICK_START, MavenArtifact, class_path, find_java_17, maven_jars};

use super::programs::{RunningApplication, read_committed, with_coordinators};

const SOURCES: [(&str, &str); 2] = [
    ("Counting.java", include_str!("../../../java/platform/Counting.java")),
    ("FolderStorage.java", include_str!("../../../java/platform/FolderStorage.java")),
];

const EVENTS: &str = "events";
const COPIES: [&str; 2] = ["counted", "own.events"];

/// Compiles our classes into `classes`, and returns the class path of the applications.
async fn build_applications(run: &ScenarioRun) -> Result<String, Failure> {
    let folder = run.folder.clone();
    let shell = run.lab.shell().clone();
    let names = ["kafka-streams", "connect-runtime", "connect-mirror", "kafka-storage-api"];
    let mut artifacts =
        Vec::from(names.map(|name| MavenArtifact::new("org.apache.kafka", name, TestedRelease::V3_9.version())));
    artifacts.push(compiler_artifact());
    run_blocking("the applications were not compiled", move || {
        let jars =
            class_path(&maven_jars("applications", &artifacts, &|line| shell.note(line)).map_err(Failure::from_error)?);
        let java = find_java_17().map_err(Failure::from_error)?;
        compile(&java, &jars, &SOURCES, &folder).map(|classes| format!("{jars}:{}", classes.display()))
    })
    .await
}

fn start_java(
    run: &ScenarioRun,
    name: &str,
    class_path: &str,
    arguments: &[&str],
) -> Result<RunningApplication, Failure> {
    let java = find_java_17().map_err(Failure::from_error)?;
    RunningApplication::start(
        run,
        name,
        Command::new(java).args(JAVA_QUICK_START).args(["-cp", class_path]).args(arguments),
    )
}

/// A worker of a distributed Connect, which mirrors the events within the cluster, exactly once.
async fn start_mirror(cluster: &TestCluster<'_>, class_path: &str) -> Result<RunningApplication, Failure> {
    let run = cluster.run;
    let bootstrap = cluster.bootstrap();
    let port = reserve_port()?;
    let mut worker = Properties::new()
        .with("bootstrap.servers", &bootstrap)
        .with("group.id", "connect")
        .with("listeners", format!("http://127.0.0.1:{port}"))
        .with("exactly.once.source.support", "enabled")
        .with("plugin.discovery", "service_load");
    for side in ["key", "value"] {
        worker.set(&format!("{side}.converter"), "org.apache.kafka.connect.converters.ByteArrayConverter");
    }
    for kind in ["config", "offset", "status"] {
        worker.set(&format!("{kind}.storage.topic"), format!("connect-{kind}"));
        worker.set(&format!("{kind}.storage.replication.factor"), 2);
    }
    for kind in ["offset", "status"] {
        worker.set(&format!("{kind}.storage.partitions"), 1);
    }
    let file = run.folder.join("connect.properties");
    worker.write(&file).map_err(Failure::unwritten(&file))?;
    let connect = start_java(
        run,
        "connect",
        class_path,
        &["org.apache.kafka.connect.cli.ConnectDistributed", "connect.properties"],
    )?;
    let connector = serde_json::json!({
        "connector.class": "org.apache.kafka.connect.mirror.MirrorSourceConnector", "topics": EVENTS, "replication.factor": "2",
        "source.cluster.alias": "own", "source.cluster.bootstrap.servers": bootstrap, "target.cluster.bootstrap.servers": bootstrap,
        "consumer.isolation.level": "read_committed", "offset-syncs.topic.replication.factor": "2",
        "sync.topic.acls.enabled": "false", "sync.topic.configs.enabled": "false",
    });
    let put = format!(
        "curl -sf -m 20 -X PUT -H 'Content-Type: application/json' -d '{connector}' http://127.0.0.1:{port}/connectors/mirror/config"
    );
    wait_until("Connect takes the connector", async || run.run_shell(&put).is_ok()).await.map(|()| connect)
}

fn with_tiered_storage(setup: ClusterSetup, folder: &Path) -> ClusterSetup {
    let settings = Properties::new()
        .with("remote.log.storage.system.enable", true)
        .with("remote.log.storage.manager.class.name", "platform.FolderStorage")
        .with("remote.log.storage.manager.class.path", format!("{}/classes/", folder.display()))
        .with("rsm.config.folder", folder.join("remote").display())
        .with("remote.log.metadata.manager.listener.name", "PLAINTEXT")
        .with("rlmm.config.remote.log.metadata.topic.replication.factor", 2)
        .with("rlmm.config.remote.log.metadata.topic.min.isr", 1)
        .with("rlmm.config.remote.log.metadata.topic.num.partitions", 1)
        .with("remote.log.manager.task.interval.ms", 2000)
        .with("log.retention.check.interval.ms", 2000);
    setup.broker_settings(&settings)
}

async fn write_events(cluster: &TestCluster<'_>) -> Infallible {
    loop {
        for partition in 0..2 {
            _ = cluster.client.try_write(1, EVENTS, partition, 2).await;
            sleep(Duration::from_millis(250)).await;
        }
    }
}

/// Nothing is written meanwhile.
async fn check_copies(cluster: &TestCluster<'_>, when: &str) -> Result<(), Failure> {
    let events = read_committed(cluster, EVENTS).await?;
    let run = cluster.run;
    let acknowledged = cluster.client.acknowledged();
    run.check(
        &format!("{when} every event can be read"),
        events.len() >= acknowledged && acknowledged > 0,
        format_args!("{} of {acknowledged}", events.len()),
    );
    for topic in COPIES {
        let mut copies = Vec::new();
        holds_within(STEP_MAX, async || {
            copies = read_committed(cluster, topic).await.unwrap_or_default();
            copies.len() >= events.len()
        })
        .await;
        run.check(
            &format!("{when} {topic} has each of them once"),
            copies == events,
            format_args!("{} of {}", copies.len(), events.len()),
        );
    }
    Ok(())
}

pub(super) async fn run(run: &ScenarioRun, release: TestedRelease) -> Result<(), Failure> {
    let class_path = build_applications(run).await?;
    let is_tiered = !release.needs_agent();
    let remote = run.folder.join("remote");
    fs::create_dir(&remote).map_err(Failure::unwritten(&remote))?;
    let setup = with_coordinators(2).release(release);
    let cluster =
        TestCluster::start(run, if is_tiered { with_tiered_storage(setup, &run.folder) } else { setup }).await?;
    cluster.fill_topic(EVENTS, &[&[0, 1], &[1, 0]], 10).await?;
    cluster.client.create_topic(0, COPIES[0], &[&[1, 0]]).await?;
    if is_tiered {
        let tiering = [("remote.storage.enable", "true"), ("local.retention.ms", "20000"), ("segment.ms", "15000")];
        for (name, value) in tiering {
            cluster.client.set_config(0, Topic, EVENTS, name, value).await?;
        }
    }
    let streams = start_java(run, "streams", &class_path, &["platform.Counting", &cluster.bootstrap()])?;
    let _connect = start_mirror(&cluster, &class_path).await?;
    check_copies(&cluster, "on ZooKeeper").await?;
    cluster.init().await?;
    for (when, commands) in [
        ("after the rollback", &["migrate --yes --brokers 0", "rollback --yes"][..]),
        ("at the end", &["migrate --yes"]),
    ] {
        for words in commands {
            tokio::select! {
                output = cluster.require(words) => drop(output?),
                never = write_events(&cluster) => match never {},
            }
        }
        check_copies(&cluster, when).await?;
    }
    run.check(
        "Streams has not failed",
        streams.count_lines("state ERROR") + streams.count_lines("state PENDING") == 0,
        streams.read_output().lines().last().unwrap_or_default(),
    );
    if is_tiered {
        let is_local = cluster.brokers[0].find_replica_dir("events-0")?.join("00000000000000000000.log").exists();
        run.check(
            "the first events came from the remote storage",
            !is_local,
            format_args!("it has {} files", fs::read_dir(&remote).into_iter().flatten().count()),
        );
    }
    Ok(())
}
