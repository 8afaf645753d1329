//! What Kafka 4 would not start with is named before a broker is stopped, and what it does by default stays as it was.

use std::time::{Duration, Instant};

use cluster::{
    ClusterFixture as _, ClusterSetup, MessageCode, REACTION_MAX, ScenarioRun, TestCluster, holds_within,
    includes_code, wait_until,
};
use control_protocol::ControlRequest;
use control_protocol::roll::RollQuestion;
use diagnostics::Failure;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::{CreateTopicsRequest, DeleteTopicsRequest, DescribeConfigsRequest};
use metadata_core::id::NodeId;
use metadata_core::image::ConfigResourceType;
use serde_json::Value;
use testbed::kafka::{check_codes, topic_name};
use zk_session::{ZkAcl, ZkOp};

use super::programs::ClientPrograms;

const RESERVED: &str = "__cluster_metadata";

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    // With any list of reporters, even an empty one, Kafka 4 has no JmxReporter.
    let cluster = TestCluster::start(
        run,
        ClusterSetup::brokers(2).controllers(3).with_jmx().broker_setting("metric.reporters", ""),
    )
    .await?;
    cluster.fill_topic("orders", &[&[0, 1], &[1, 0]], 10).await?;
    cluster.client.create_topic(0, "clients", &[&[0, 1]]).await?;
    cluster.init().await?;
    check_before_takeover(&cluster).await?;
    cluster.migrate("--until takeover").await?;
    check_tiny_segments(&cluster).await?;

    let first = cluster.require("migrate --within 180").await?;
    let has_stopped = cluster.broker_starts().len() == 1 && first.has_announced(MessageCode::RestartJudged.about(0));
    run.check("`migrate` stops after the first broker, and shows its verdict on the clients", has_stopped, &first);
    let beans = cluster.brokers[0].read_beans("kafka.server:type=socket-server-metrics,*").await;
    let has_reporter = beans.as_ref().is_ok_and(|beans| beans.contains("failed-authentication-total"));
    let evidence = match beans {
        Ok(_) => "by its count of failed logins".to_owned(),
        Err(failure) => format!("{failure:#}"),
    };
    run.check("that broker still has JmxReporter", has_reporter, evidence);
    check_repeated_entry(&cluster).await?;
    run.step("the controller that was killed is started again");
    cluster.migrate("--until takeover").await?;
    set_segment_bytes(&cluster, "100000").await?;
    wait_until("the controllers see that", async || reports_tiny_segments(&cluster).await).await?;
    let back = cluster.attempt("rollback --yes").await?;
    let is_back = back.succeeded() && cluster.is_governed_by_broker().await;
    run.check("one command goes back from there, whatever Kafka 4 could not start with", is_back, back);
    set_segment_bytes(&cluster, "1048576").await?;

    cluster.migrate("").await?;
    let error = ClientPrograms::new(&cluster).act_once("librdkafka", "write-ahead").await?;
    run.check("a message stamped two hours ahead is taken", error.is_none(), error.as_deref().unwrap_or("it is"));
    check_freeze(&cluster).await?;
    cluster.check_works().await
}

/// The brokers' session in ZooKeeper lasted 40 s, and Kafka's default in KRaft mode is 9 s.
async fn check_freeze(cluster: &TestCluster<'_>) -> Result<(), Failure> {
    let sessions =
        cluster.run.run_shell("cat etc/controller-*.properties | grep '^broker.session.timeout.ms=' | xargs")?;
    cluster.run.check("Kafka's controllers get the session", sessions.matches("=40000").count() == 3, &sessions);
    cluster.wait_until_in_sync().await?;
    cluster.brokers[1].signal("STOP")?;
    let is_missing =
        async || !cluster.client.read_metadata(0).await.is_ok_and(|metadata| metadata.brokers.contains_key(&1));
    let was_fenced = holds_within(Duration::from_secs(15), is_missing).await;
    cluster.run.check("a broker may freeze for as long as before", !was_fenced, "for 15 s");
    cluster.brokers[1].signal("CONT")
}

async fn check_before_takeover(cluster: &TestCluster<'_>) -> Result<(), Failure> {
    let TestCluster { run, zookeeper, client, .. } = cluster;
    // Brokers have refused to create a topic of that name only since Kafka 3.4.
    let assignment = r#"{"version":3,"partitions":{"0":[0,1]},"adding_replicas":{},"removing_replicas":{}}"#;
    let create = |path: &str, data: &str| ZkOp::create(path, data.to_owned(), ZkAcl::world_all());
    zookeeper
        .write(vec![create(&format!("/brokers/topics/{RESERVED}"), assignment), create("/CruiseControlBrokerList", "")])
        .await?;
    let directory = cluster.brokers[0].log_dirs[0].join(format!("{RESERVED}-0"));
    wait_until("the topic has a directory", async || directory.join("partition.metadata").exists()).await?;
    run.run_shell(
        "cp broker-1.properties original && echo replica.selector.class=com.example.Selector >> broker-1.properties",
    )?;
    let check = cluster.attempt("check --rehearse=false").await?;
    run.run_shell("cp original broker-1.properties")?;
    run.check("a class that the new release lacks is a blocker", check.was_refused_with("CLASS_MISSING:1"), &check);
    run.check("so is a topic with the name of the metadata log", check.was_refused_with("TOPIC_NAME_RESERVED"), &check);
    let is_named = check.has_finding("ZOOKEEPER_TOOL") && check.mentions("kafka.broker.failure.detection.enable");
    run.check("Cruise Control is named before the takeover", is_named, &check);
    run.check("no advice is about that topic's directories", !check.mentions(&format!("{RESERVED}-0")), &check);

    let delete = DeleteTopicsRequest::default().with_topic_names(vec![topic_name(RESERVED)]).with_timeout_ms(30_000);
    let deleted = client.ask_controller(0, &delete, 4).await?;
    check_codes(deleted.responses.iter().map(|topic| topic.error_code))?;
    wait_until("its directory is gone", async || !directory.exists()).await
}

async fn check_tiny_segments(cluster: &TestCluster<'_>) -> Result<(), Failure> {
    let run = cluster.run;
    let config = CreatableTopicConfig::default().with_name("segment.bytes".into()).with_value(Some("100000".into()));
    let topic =
        CreatableTopic::default().with_name(topic_name("tiny")).with_num_partitions(1).with_replication_factor(2);
    let create =
        CreateTopicsRequest::default().with_topics(vec![topic.with_configs(vec![config])]).with_timeout_ms(30_000);
    let answer = cluster.client.ask_controller(0, &create, 5).await?;
    let codes: Vec<_> = answer.topics.iter().map(|topic| topic.error_code).collect();
    let is_refused = codes == [ResponseError::InvalidConfig.code()];
    run.check("the controllers refuse segments that Kafka 4 refuses", is_refused, format_args!("error {codes:?}"));
    // The verdict on the clients counts that refusal too.
    cluster.accept("CLIENTS_REFUSED:CreateTopics.INVALID_CONFIG@127.0.0.1")?;

    set_segment_bytes(cluster, "100000").await?;
    let is_named = async || reports_tiny_segments(cluster).await;
    run.check(
        "`status` names those that a broker has written",
        holds_within(REACTION_MAX, is_named).await,
        "topic orders",
    );
    let migrate = cluster.attempt("migrate --within 3").await?;
    let has_waited = migrate.was_refused() && migrate.mentions("segment.bytes") && cluster.broker_starts().is_empty();
    run.check("no broker is restarted meanwhile", has_waited, migrate);
    set_segment_bytes(cluster, "1048576").await
}

/// Kafka 4 would ignore that default, and delete the messages of compacted topics.
async fn check_repeated_entry(cluster: &TestCluster<'_>) -> Result<(), Failure> {
    let set =
        async |value| cluster.client.set_config(1, ConfigResourceType::Broker, "", "log.cleanup.policy", value).await;
    let resource = DescribeConfigsResource::default().with_resource_type(ConfigResourceType::Topic.code());
    let resource =
        resource.with_resource_name("orders".into()).with_configuration_keys(Some(vec!["cleanup.policy".into()]));
    let describe = DescribeConfigsRequest::default().with_resources(vec![resource]);
    let has_policy = async |policy: &str| {
        let answer = cluster.client.ask(0, &describe, 4).await;
        answer.is_ok_and(|answer| {
            answer
                .results
                .iter()
                .flat_map(|result| &result.configs)
                .any(|config| config.value.as_deref() == Some(policy))
        })
    };
    set("compact").await?;
    wait_until("broker 0 compacts", async || has_policy("compact").await).await?;
    set("compact,compact").await?;
    let is_named = async || cluster.read_status().await["held_back"].to_string().contains("[compact]");
    let holds = holds_within(REACTION_MAX, is_named).await && has_policy("compact").await;
    cluster.run.check("a default that Kafka 4 would ignore is named, and the previous one stays", holds, "compact");
    let dry_run = cluster.attempt("migrate --dry-run").await?;
    let is_awaited = dry_run.was_refused() && dry_run.blames("log.cleanup.policy");
    cluster.run.check("no broker that has it is restarted", is_awaited, dry_run);
    let finalize = cluster.ask_about_early_finalization().await;
    let is_refused = finalize.was_refused() && finalize.mentions("log.cleanup.policy");
    cluster.run.check("it holds the finalization back too", is_refused, finalize);
    check_new_leader(cluster).await?;
    set("delete").await?;
    wait_until("the next one arrives", async || has_policy("delete").await).await
}

/// A new leader is in DUAL_WRITE some milliseconds before it has read what brokers wrote, so it is asked without a
/// pause.
async fn check_new_leader(cluster: &TestCluster<'_>) -> Result<(), Failure> {
    let TestCluster { run, controllers, .. } = cluster;
    let leader = cluster.require_leader().await?;
    controllers.kill_one(leader);
    let ask_until_answered = async |request: ControlRequest| {
        let deadline = Instant::now() + REACTION_MAX;
        for id in
            controllers.voters.0.keys().filter(|id| **id != leader).cycle().take_while(|_| Instant::now() < deadline)
        {
            match control_protocol::ask::<Value>(&controllers.data_dir(*id), &request, drop).await {
                Ok(Some(_)) => return Err("it was allowed"),
                Err(refusal) if refusal.reasons().concat().contains("log.cleanup.policy") => return Ok(()),
                // That reason passes with the next heartbeat, so it must not be the only one.
                Err(refusal) if includes_code(&refusal.list_codes(), MessageCode::RestartMustWait) => {
                    return Err("it only has to wait");
                }
                Ok(None) | Err(_) => {}
            }
        }
        Err("no controller has named the setting")
    };
    let question = RollQuestion {
        among: [NodeId(1)].into(),
        accepted: "TOO_FEW_REPLICAS:*".parse().map_err(Failure::from_error)?,
        ..RollQuestion::default()
    };
    let (permit, finalization) = tokio::join!(
        ask_until_answered(ControlRequest::AllowRestart { question, by: "an operator".to_owned(), valid_for: None }),
        ask_until_answered(ControlRequest::CheckFinalize {
            accepted: "BROKER_LEFT_BEHIND:*".parse().map_err(Failure::from_error)?
        }),
    );
    for (promise, answer) in [("a new leader allows no restart either", permit), ("nor the finalization", finalization)]
    {
        run.check(promise, answer.is_ok(), answer.err().unwrap_or("from its election on"));
    }
    Ok(())
}

async fn reports_tiny_segments(cluster: &TestCluster<'_>) -> bool {
    cluster.read_status().await["warnings"].to_string().contains("segment.bytes")
}

async fn set_segment_bytes(cluster: &TestCluster<'_>, bytes: &'static str) -> Result<(), Failure> {
    // Broker 1 writes this itself while it is in ZooKeeper mode.
    cluster.client.set_config(1, ConfigResourceType::Topic, "orders", "segment.bytes", bytes).await
}
