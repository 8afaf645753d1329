//! The brokers have settings that only a controller acts on, and the controllers' file lacks them.
//!
//! A client asks the same three questions under ZooKeeper's controller, under ours, and under Kafka 4's. The last time
//! is after the upgrade of `metadata.version`, which makes the controller's `min.insync.replicas` that of the cluster.

use cluster::{
    ClusterFixture as _, ClusterSetup, REACTION_MAX, ScenarioRun, TestCluster, failed, holds_within, wait_until,
};
use diagnostics::Failure;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::{CreateTopicsRequest, DeleteTopicsRequest};
use testbed::kafka::{check_code, check_codes, topic_name};

const SETTINGS: [(&str, &str); 4] = [
    ("default.replication.factor", "2"),
    ("delete.topic.enable", "false"),
    ("min.insync.replicas", "2"),
    ("num.partitions", "4"),
];

/// Of CreateTopics and DeleteTopics: Kafka 3.9 and 4 both support it, and it returns the numbers of a new topic.
const VERSION: i16 = 5;
const TIMEOUT_MS: i32 = 30_000;

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let setup = SETTINGS.iter().fold(ClusterSetup::brokers(2), |setup, (key, value)| setup.broker_setting(key, value));
    let mut cluster = TestCluster::start(run, setup).await?;
    cluster.fill_topic("orders", &[&[0, 1]], 100).await?;
    ask_questions(run, &mut cluster, SettingsStage::BeforeGo).await?;

    cluster.migrate("--until controllers").await?;
    for (key, _) in SETTINGS {
        cluster.controllers.unset(key)?;
    }
    cluster.start_controllers().await?;
    run.step("takeover, with a file that lacks the lines");
    let go = cluster.order_takeover().await;
    let shown = |(key, value): &(&str, &str)| go.mentions(&format!("{key}={value}"));
    if run.check("the takeover is refused, with the lines to add", go.was_refused() && SETTINGS.iter().all(shown), &go)
    {
        cluster.take_over().await?;
    }
    cluster.wait_until_in_sync().await?;
    ask_questions(run, &mut cluster, SettingsStage::AfterGo).await?;

    cluster.migrate("--until brokers").await?;
    // With another value for one of the other settings the controller would refuse to start.
    run.step("the controller is restarted with another num.partitions");

    cluster.controllers.set("num.partitions", "1")?;
    restart_controllers(&cluster).await?;
    let is_unhealthy = holds_within(REACTION_MAX, async || matches!(cluster.read_health().await, Some((503, _)))).await;
    let is_named = cluster.read_status().await["warnings"].to_string().contains("num.partitions=4");
    let seen = format!("503: {is_unhealthy}, named: {is_named}");
    run.check("/health is 503, and `status` shows the lines", is_unhealthy && is_named, seen);
    let finalize = cluster.ask_about_finalization().await;
    run.check(
        "the finalization is refused",
        finalize.was_refused() && finalize.mentions("num.partitions=4"),
        &finalize,
    );
    cluster.controllers.set("num.partitions", "4")?;
    restart_controllers(&cluster).await?;

    run.step("hand-over to Kafka 4, and the upgrade of metadata.version");
    cluster.migrate("").await?;
    cluster.wait_until_in_sync().await?;
    ask_questions(run, &mut cluster, SettingsStage::OnKafka4).await?;
    cluster.check_works().await
}

async fn restart_controllers(cluster: &TestCluster<'_>) -> Result<(), Failure> {
    cluster.start_controllers().await?;
    cluster.wait_for_dual_write().await
}

#[derive(Clone, Copy)]
enum SettingsStage {
    BeforeGo,
    AfterGo,
    OnKafka4,
}

/// Creates a topic without numbers, deletes it, and writes to another one while it has too few replicas.
async fn ask_questions(run: &ScenarioRun, cluster: &mut TestCluster<'_>, stage: SettingsStage) -> Result<(), Failure> {
    let when = match stage {
        SettingsStage::BeforeGo => "before the takeover",
        SettingsStage::AfterGo => "after the takeover",
        SettingsStage::OnKafka4 => "on Kafka 4",
    };
    run.step(format_args!("the three questions {when}"));
    let name = topic_name(&when.replace(' ', "-"));
    let topic = CreatableTopic::default().with_name(name.clone()).with_num_partitions(-1).with_replication_factor(-1);
    let create = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(TIMEOUT_MS);
    let created = cluster.client.ask_controller(0, &create, VERSION).await?;
    let created = created.topics.first().ok_or_else(|| Failure::failed("the response has no topic"))?;
    check_code(created.error_code).map_err(failed("a topic can't be created"))?;
    let numbers = (created.num_partitions, created.replication_factor);
    let seen = format!("partitions: {}, replicas: {}", numbers.0, numbers.1);
    run.check(&format!("{when}, a new topic has the brokers' defaults"), numbers == (4, 2), seen);

    let delete = DeleteTopicsRequest::default().with_topic_names(vec![name]).with_timeout_ms(TIMEOUT_MS);
    let deleted = cluster.client.ask_controller(0, &delete, VERSION).await?;
    let refusal = check_codes(deleted.responses.iter().map(|topic| topic.error_code)).err();
    let seen = refusal.as_ref().map_or("it was deleted", Failure::what);
    run.check(&format!("{when}, a deletion is refused"), seen == "TopicDeletionDisabled", seen);

    cluster.brokers[1].stop().await?;
    let is_alone =
        async || cluster.client.read_partition(0, "orders", 0).await.is_ok_and(|partition| partition.isr == [0]);
    wait_until("broker 0 is the only replica in sync", is_alone).await?;
    let refusal = cluster.client.try_write(0, "orders", 0, 100).await.err();
    let seen = refusal.as_ref().map_or("100 messages were acknowledged with one copy", Failure::what);
    run.check(&format!("{when}, a write with one replica is refused"), seen == "NotEnoughReplicas", seen);
    match stage {
        SettingsStage::BeforeGo | SettingsStage::AfterGo => cluster.brokers[1].start().await?,
        SettingsStage::OnKafka4 => cluster.brokers[1].start_in_kraft_mode().await?,
    }
    cluster.wait_until_in_sync().await
}
