//! A cluster with years of debris. The operator does what `check` says, and nothing else.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use cluster::{
    ClusterFixture as _, ClusterSetup, CommandOutput, MessageCode, ScenarioRun, TestCluster, has_name, lay_out_release,
    list_commands, wait_until,
};
use diagnostics::Failure;
use kafka_protocol::messages::DeleteTopicsRequest;
use metadata_core::image::ConfigResourceType::{Broker, Topic};
use testbed::kafka::{TestedRelease, topic_name};
use tokio::time::sleep;
use zk_session::{ZkAcl, ZkOp};
use znodes::znode::path;

const CHECK: &str = "check --rehearse=false";
const GONE: usize = 3;
const DAY: Duration = Duration::from_secs(86_400);

/// The warnings that a healthy cluster of the test bench gets too, for example because its logs are in a temporary folder.
const OF_HEALTHY_CLUSTER: [&str; 5] =
    ["LOG_DIRECTORY_VOLATILE", "MONITORING_CHANGES", "NOT_CHECKED", "SESSION_CHANGES", "TOPICS_AUTO_CREATED"];

async fn delete_topic(cluster: &TestCluster<'_>, name: &str) -> Result<(), Failure> {
    let deletion = DeleteTopicsRequest::default().with_topic_names(vec![topic_name(name)]);
    cluster.client.forget_topic(name);
    cluster.client.ask_controller(0, &deletion, 4).await.map(drop)
}

async fn throttle(cluster: &TestCluster<'_>, topic: &str, bytes_per_second: &str) -> Result<(), Failure> {
    for side in ["leader", "follower"] {
        cluster.client.set_config(0, Topic, topic, &format!("{side}.replication.throttled.replicas"), "*").await?;
        for id in [0, 1] {
            let rate = format!("{side}.replication.throttled.rate");
            cluster.client.set_config(id, Broker, &id.to_string(), &rate, bytes_per_second).await?;
        }
    }
    Ok(())
}

/// Runs a command of ours with Kafka's tools on the PATH.
async fn run_tool(cluster: &TestCluster<'_>, command: &str) -> Result<(), Failure> {
    let run = cluster.run;
    let tools = cluster.run.folder.join("tools");
    if !tools.exists() {
        lay_out_release(&run.lab.install_kafka(TestedRelease::V3_9).await?, &tools)?;
    }
    run.step(command);
    let mut shell = tokio::process::Command::new("sh");
    shell.args(["-c", &format!("PATH=tools/bin:$PATH; {command}")]);
    super::programs::RunningApplication::start(run, "tool", &mut shell)?
        .finish()
        .await
        .map(|output| run.transcribe(output))
}

async fn neglect(cluster: &TestCluster<'_>) -> Result<(), Failure> {
    let client = &cluster.client;
    for (topic, replicas) in
        [("orders", &[0, 1, 2][..]), ("legacy", &[3, 1]), ("single", &[2]), ("moving", &[0, 1]), ("strict", &[0, 1, 2])]
    {
        cluster.fill_topic(topic, &[replicas], 20).await?;
    }
    client.create_topic(0, "orphan", &[&[3]]).await?;
    client.create_topic(0, "doomed", &[&[3, 0]]).await?;
    client.create_topic(0, "outdated", &[&[3, 2]]).await?;
    client.set_config(0, Topic, "strict", "min.insync.replicas", "3").await?;
    client.set_config(0, Topic, "orders", "message.timestamp.difference.max.ms", &DAY.as_millis().to_string()).await?;
    throttle(cluster, "orders", "10000").await?;
    // Brokers follow a reference in a dynamic config with the providers that are set beside it.
    let providers = r#"{"version":1,"config":{"config.providers":"file","config.providers.file.class":"org.apache.kafka.common.config.provider.FileConfigProvider"}}"#;
    cluster
        .zookeeper
        .write(vec![ZkOp::create(path::broker_config("<default>"), providers, ZkAcl::world_all())])
        .await?;

    cluster.run.step("broker 3 is lost while broker 2 is down, and then a deletion and a move get stuck");
    cluster.brokers[2].stop().await?;
    cluster.brokers[GONE].stop().await?;
    let marked = async || {
        _ = delete_topic(cluster, "doomed").await;
        cluster.zookeeper.list_children("/admin/delete_topics").await.is_ok_and(|topics| !topics.is_empty())
    };
    wait_until("the controller has taken the deletion", marked).await?;
    // Kafka refuses a move to a broker that is down, unless it comes through ZooKeeper.
    let stuck = r#"{"version":1,"partitions":[{"topic":"moving","partition":0,"replicas":[0,3]}]}"#;
    cluster.zookeeper.write(vec![ZkOp::create("/admin/reassign_partitions", stuck, ZkAcl::world_all())]).await
}

/// The code, the cause and the remedy of each blocker and warning, by code. Those that differ only in their subject count once.
fn list_causes(check: &CommandOutput) -> BTreeSet<[String; 3]> {
    let findings = check.list_findings().into_iter().filter(|finding| finding["severity"] != "note");
    findings
        .map(|finding| ["code", "cause", "remedy"].map(|key| finding[key].as_str().unwrap_or_default().to_owned()))
        .collect()
}

fn list_codes_of_neglect(check: &CommandOutput) -> Vec<String> {
    let codes = list_causes(check).into_iter().map(|[code, ..]| code);
    codes.filter(|code| !OF_HEALTHY_CLUSTER.contains(&code.as_str())).collect()
}

/// Runs each command of each remedy. `BROKER_ABSENT` comes first, as on the screen.
async fn follow(cluster: &mut TestCluster<'_>, check: &CommandOutput) -> Result<(), Failure> {
    let mut done = Vec::new();
    for [code, cause, remedy] in &list_causes(check) {
        // That script has to wait for the takeover.
        if remedy.contains("--until takeover") {
            continue;
        }
        for command in [list_commands(cause), list_commands(remedy)].concat() {
            let is_for_tool = command.starts_with("kafka-") || command.starts_with("sh ");
            if !is_for_tool || done.contains(&command.to_owned()) {
                continue;
            }
            done.push(command.to_owned());
            let is_move = code == "BROKER_ABSENT" && command.contains("kafka-reassign-partitions");
            if is_move && has_name(remedy, &format!("broker.id={GONE}")) {
                run_beside_empty_broker(cluster, command).await?;
            } else {
                run_tool(cluster, command).await?;
            }
        }
    }
    Ok(())
}

async fn run_beside_empty_broker(cluster: &mut TestCluster<'_>, command: &str) -> Result<(), Failure> {
    cluster.run.step("an empty broker stands in for the one that is gone");
    let folder = cluster.brokers[GONE].log_dirs[0].clone();
    fs::remove_dir_all(&folder).map_err(Failure::from_error)?;
    cluster.brokers[GONE].start().await?;
    run_tool(cluster, command).await?;
    let is_partition = |name: String| name.rsplit_once('-').is_some_and(|(_, number)| number.parse::<u32>().is_ok());
    let is_empty = async || {
        !fs::read_dir(&folder)
            .into_iter()
            .flatten()
            .flatten()
            .any(|entry| is_partition(entry.file_name().display().to_string()))
    };
    wait_until("its folder has no partition", is_empty).await?;
    cluster.brokers[GONE].stop().await
}

async fn check_timestamp_limit(cluster: &TestCluster<'_>, promise: &str) {
    let refusal = cluster.client.try_write_aged(0, "orders", 0, 1, 3 * DAY).await.err();
    let is_limited = refusal.as_ref().is_some_and(|failure| failure.what().contains("InvalidTimestamp"));
    cluster.run.check(promise, is_limited, format_args!("{refusal:?}"));
}

pub(super) async fn run(run: &ScenarioRun, release: TestedRelease) -> Result<(), Failure> {
    let setup = ClusterSetup::brokers(4).release(release).demanding_spare_replicas();
    let mut setup = setup.setting("auto.leader.rebalance.enable", "false");
    let is_kafka_2 = release == TestedRelease::V2_8;
    if is_kafka_2 {
        setup = setup.broker_setting("quota.producer.default", "104857600");
    }
    let mut cluster = TestCluster::start(run, setup).await?;
    neglect(&cluster).await?;
    cluster.brokers[2].start().await?;
    let has_caught_up =
        async || cluster.client.read_partition(0, "strict", 0).await.is_ok_and(|partition| partition.isr.len() == 3);
    wait_until("broker 2 is in sync", has_caught_up).await?;
    cluster.init().await?;

    let first = cluster.attempt(CHECK).await?;
    let codes = list_codes_of_neglect(&first);
    let mut expected = vec!["BROKER_ABSENT", "CONFIG_RENAMED", "NOT_COPIED"];
    if is_kafka_2 {
        expected.push("QUOTA_LAPSES");
    }
    expected.extend(["THROTTLE_LEFT", "TOO_FEW_REPLICAS", "TOO_FEW_REPLICAS"]);
    run.check("each cause has one finding", first.was_refused() && codes == expected, format_args!("{codes:?}"));
    run.check(
        "it names the topic that needs all its replicas",
        first.was_refused_with("TOO_FEW_REPLICAS:strict"),
        &first,
    );
    follow(&mut cluster, &first).await?;
    cluster.brokers.truncate(GONE);
    cluster.wait_until_in_sync().await?;

    let acceptance = if is_kafka_2 { " --accept CONFIG_RENAMED:orders" } else { "" };
    let second = cluster.attempt(&format!("{CHECK}{acceptance}")).await?;
    if !run.check("the second `check` passes", second.succeeded() && list_codes_of_neglect(&second).is_empty(), &second)
    {
        return Ok(());
    }
    if is_kafka_2 {
        cluster.migrate(&format!("--until takeover{acceptance}")).await?;
        cluster.wait_until_in_sync().await?;
        cluster.check_refusal("migrate --yes --within 15", "CONFIG_RENAMED").await?;
        run_tool(&cluster, "sh remedies/rename-configs.sh").await?;
    }
    cluster.migrate("--until brokers").await?;
    check_timestamp_limit(&cluster, "restarted brokers keep the limit on timestamps").await;
    cluster.migrate("").await?;
    check_timestamp_limit(&cluster, "Kafka 4 keeps the limit on timestamps").await;
    let report = fs::read_to_string(run.folder.join("report.html")).unwrap_or_default();
    let missing = Vec::from_iter(
        ["metadata.version", "What no longer counts", "-stray"].into_iter().filter(|text| !report.contains(text)),
    );
    run.check(
        "the report has the features, what no longer counts, and what remains",
        missing.is_empty(),
        format_args!("it lacks {missing:?}"),
    );
    cluster.check_works().await
}

/// The operator has ignored the warning.
pub(super) async fn run_with_throttle(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = TestCluster::start(run, ClusterSetup::brokers(2)).await?;
    cluster.fill_topic("orders", &[&[1, 0]], 20).await?;
    throttle(&cluster, "orders", "100").await?;
    cluster.init().await?;
    let writing = async {
        loop {
            _ = cluster.client.try_write(1, "orders", 0, 50).await;
            sleep(Duration::from_millis(100)).await;
        }
    };
    let story = async {
        let migrate = cluster.attempt("migrate --yes --within 30").await?;
        let is_named = migrate.was_refused_with(MessageCode::ReplicationThrottled.about("orders-0"));
        run.check("the wait names the throttle", is_named, &migrate);
        run_tool(&cluster, "sh remedies/remove-throttles.sh").await?;
        cluster.migrate("--until brokers").await
    };
    tokio::select! {
        ended = story => ended?,
        () = writing => {}
    }
    cluster.check_works().await
}

/// The metadata and the disks are read at different times.
pub(super) async fn run_with_changing_topics(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = TestCluster::start(run, ClusterSetup::brokers(2)).await?;
    cluster.fill_topic("orders", &[&[0, 1], &[1, 0]], 20).await?;
    let stray = cluster.brokers[1].log_dirs[0].join("forgotten-0");
    fs::create_dir(&stray).map_err(Failure::unwritten(&stray))?;
    cluster.init().await?;
    let changing = async {
        for number in 0.. {
            cluster.client.create_topic(0, &format!("passing-{number}"), &[&[0, 1]]).await?;
            if number >= 3 {
                delete_topic(&cluster, &format!("passing-{}", number - 3)).await?;
            }
            sleep(Duration::from_millis(200)).await;
        }
        Ok(())
    };
    let story = async {
        for round in 1..=3 {
            let check = cluster.attempt(CHECK).await?;
            let strays = Vec::from_iter(
                check.select_findings("STRAY_REPLICA").iter().map(|finding| finding["subject"].to_string()),
            );
            let is_true =
                strays.iter().any(|stray| stray.contains("forgotten-0")) && !strays.concat().contains("passing");
            run.check(
                &format!("`check` {round} passes, and names only the true stray"),
                check.succeeded() && is_true,
                &check,
            );
        }
        Ok(())
    };
    tokio::select! {
        ended = story => ended,
        ended = changing => ended,
    }
}
