//! Brokers create topics for a client while the role goes back to them, and still take our controller for a broker.

use std::time::Duration;

use cluster::{ClusterFixture as _, ClusterSetup, MessageCode, ScenarioRun, TestCluster, list_texts};
use diagnostics::Failure;
use tokio::time::sleep;
use znodes::znode::path;
use znodes::znode::topic::TopicZnode;

const BROKERS: i32 = 3;
const TOPIC_EVERY: Duration = Duration::from_millis(100);
const TOPICS: usize = 40;

/// How long the brokers' controller is kept from starting: less than its session in ZooKeeper lasts.
const PAUSE: Duration = Duration::from_secs(4);

/// With one replica, a partition on the controller never gets a leader.
pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = take_over(run, 1).await?;
    run.step("a client asks for new topics while `controller rollback` runs");
    tokio::try_join!(ask_for_topics(&cluster), cluster.require_at_leader("controller rollback"))?;
    check_topics(&cluster, 1).await?;
    cluster.check_works().await
}

/// With two replicas it lacks a copy. The controller is dead, so its log does not show that a broker has died too.
pub(super) async fn run_unseen(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = take_over(run, 2).await?;
    run.step("the controller is killed, and then broker 2");
    cluster.controllers.kill();
    cluster.kill_together(&[2]).await?;
    run.step("a client asks for new topics while `controller rollback` runs");
    let file = cluster.controllers.file().display().to_string();
    let rollback = format!("controller rollback --zookeeper-config {file}");
    let impatient = format!("{rollback} --election-seconds 10");
    let (_, first) = tokio::try_join!(ask_for_topics(&cluster), cluster.attempt_at_leader(&impatient))?;
    // A partition on the controller and on broker 2 has never had a leader, so Kafka's controller can't reassign it.
    let says_why = list_texts(&first.object()["troubles"]).iter().any(|trouble| trouble.contains("late-"));
    run.check("the rollback repairs every topic, or names those that it can't", first.succeeded() || says_why, &first);
    run.check(
        "its own requests are not taken for those of an old tool",
        !first.has_announced(MessageCode::RequestIgnored),
        &first,
    );
    cluster.brokers[2].start().await?;
    if !first.succeeded() {
        cluster.require_at_leader(&rollback).await?;
    }
    check_topics(&cluster, 2).await?;
    cluster.check_works().await
}

/// The brokers' controller needs long to start, as in a large cluster, and the topics are only created near the end of
/// that.
pub(super) async fn run_slow_election(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = take_over(run, 1).await?;
    run.step("the broker that is elected during `rollback` is paused at once");
    let TestCluster { brokers, zookeeper, client, .. } = &cluster;
    let pause = async {
        let elected = loop {
            if let Some(id) = zookeeper.read_controller().await.filter(|id| *id < BROKERS) {
                break id;
            }
        };
        let broker = &brokers[elected.unsigned_abs() as usize];
        broker.signal("STOP")?;
        sleep(PAUSE).await;
        for number in 0..BROKERS {
            client.ask_for_topic((elected + 1) % BROKERS, &format!("late-{number}")).await?;
        }
        broker.signal("CONT")
    };
    tokio::try_join!(pause, cluster.roll_back())?;
    check_topics(&cluster, 1).await?;
    cluster.check_works().await
}

async fn take_over(run: &ScenarioRun, replicas: usize) -> Result<TestCluster<'_>, Failure> {
    let setup = ClusterSetup::brokers(BROKERS).setting("num.partitions", "4");
    let cluster = TestCluster::start(run, setup.setting("default.replication.factor", &replicas.to_string())).await?;
    cluster.fill_topic("orders", &[&[0, 1, 2]], 100).await?;
    cluster.take_over().await?;
    Ok(cluster)
}

async fn ask_for_topics(cluster: &TestCluster<'_>) -> Result<(), Failure> {
    for number in 0..TOPICS {
        cluster.client.ask_for_topic(0, &format!("late-{number}")).await?;
        sleep(TOPIC_EVERY).await;
    }
    Ok(())
}

async fn check_topics(cluster: &TestCluster<'_>, replicas: usize) -> Result<(), Failure> {
    let mut names = cluster.zookeeper.list_children(path::TOPICS).await?;
    names.retain(|name| name.starts_with("late-"));
    let mut wrong = 0;
    for name in &names {
        let znode = cluster.zookeeper.get(&path::topic(name)).await?.unwrap_or_default().to_string();
        let znode = TopicZnode::decode(znode.as_bytes()).map_err(Failure::from_error)?;
        let mut all = znode.partitions.values().map(|partition| &partition.replicas);
        wrong += usize::from(!all.all(|ids| ids.len() == replicas && ids.iter().all(|id| id.0 < BROKERS)));
    }
    let seen = format!("{wrong} of {} topics have others", names.len());
    cluster.run.check("every replica is on a broker", wrong == 0 && !names.is_empty(), seen);
    Ok(())
}
