//! The controllers are cut off from ZooKeeper, and an operator removes `/controller` to get a controller again.
//!
//! Meanwhile a follower has dropped out of an ISR, which ZooKeeper does not know. The broker that becomes the
//! controller makes it the leader, and later moves the partition on to a broker that the log has in its ISR. So
//! ZooKeeper's last state looks harmless, but only the broker in KRaft mode still has the messages of that time.

use cluster::{
    ClusterFixture as _, ClusterSetup, MessageCode, REACTION_MAX, ScenarioRun, TestCluster, failed, holds_within,
    wait_until,
};
use diagnostics::Failure;
use testbed::files::copy_folder;

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster =
        TestCluster::start(run, ClusterSetup::brokers(3).broker_setting("replica.lag.time.max.ms", "4000")).await?;
    cluster.fill_topic("orders", &[&[0, 2, 1]], 100).await?;
    cluster.migrate_broker(0, "").await?;
    cluster.elect_preferred_leader("orders", 0).await?;

    run.step("the controller loses ZooKeeper, and broker 2 drops out of the ISR");
    cluster.controllers.link.cut();
    cluster.pause_until_out_of_sync(2, "orders").await?;
    cluster.client.write(0, "orders", 0, 200).await?;

    run.step("deleteall /controller; broker 2 leads, and after its restart broker 1");
    cluster.controllers.kill();
    // Otherwise broker 2 would catch up before it is elected.
    cluster.brokers[0].signal("STOP")?;
    cluster.brokers[2].signal("CONT")?;
    cluster.zookeeper.delete_controller().await?;
    wait_until("broker 2 leads", async || read_leader(&cluster).await == Some(2)).await?;
    cluster.client.write(1, "orders", 0, 50).await?;
    cluster.brokers[2].restart().await?;
    wait_until("broker 1 leads", async || read_leader(&cluster).await == Some(1)).await?;
    cluster.brokers[0].signal("CONT")?;
    cluster.controllers.link.heal();

    overrule(run, &cluster, &MessageCode::PartitionDisputed.about("orders-0")).await
}

/// The same, where each side creates a topic of the same name, on a broker of its own.
pub(super) async fn run_with_twin_topics(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = TestCluster::start(run, ClusterSetup::brokers(2)).await?;
    cluster.migrate_broker(0, "").await?;

    run.step("the controller loses ZooKeeper, and creates a topic on broker 0");
    cluster.controllers.link.cut();
    cluster.fill_topic("orders", &[&[0]], 200).await?;

    run.step("deleteall /controller; broker 1 creates a topic of that name too");
    cluster.controllers.kill();
    // It has heard of the topic, and forgets it only with a restart.
    cluster.brokers[1].kill(&cluster.zookeeper).await?;
    cluster.zookeeper.delete_controller().await?;
    cluster.brokers[1].start().await?;
    wait_until("broker 1 is the controller", async || cluster.zookeeper.read_controller().await == Some(1)).await?;
    cluster.client.create_topic(1, "orders", &[&[1]]).await?;
    cluster.client.write(1, "orders", 0, 50).await?;
    cluster.controllers.link.heal();

    overrule(run, &cluster, &MessageCode::TopicDisputed.about("orders")).await
}

/// Each side raises the leader epoch once, so the follower finds nothing to truncate.
pub(super) async fn run_with_same_epoch(run: &ScenarioRun) -> Result<(), Failure> {
    let setup = ClusterSetup::brokers(2).setting("auto.leader.rebalance.enable", "false");
    let mut cluster = TestCluster::start(run, setup).await?;
    cluster.fill_topic("orders", &[&[1, 0]], 100).await?;
    cluster.migrate_broker(0, "").await?;
    cluster.require("tool verify").await?;

    run.step("the controller loses ZooKeeper, and broker 1, which leads, stops");
    cluster.controllers.link.cut();
    cluster.brokers[1].stop().await?;
    cluster.client.write(0, "orders", 0, 20).await?;

    run.step("deleteall /controller; broker 1 starts, and leads too");
    cluster.controllers.kill();
    cluster.zookeeper.delete_controller().await?;
    cluster.brokers[1].start().await?;
    wait_until("broker 1 leads", async || read_leader(&cluster).await == Some(1)).await?;
    cluster.client.write(1, "orders", 0, 20).await?;
    cluster.controllers.link.heal();
    let read_last_epoch = |id: usize| {
        let file = cluster.brokers[id].find_replica_dir("orders-0").ok()?.join("leader-epoch-checkpoint");
        std::fs::read_to_string(file).ok()?.lines().last().map(str::to_owned)
    };
    let epochs = [0, 1].map(read_last_epoch);
    run.check(
        "both have written in the same epoch",
        epochs[0].is_some() && epochs[0] == epochs[1],
        format_args!("{epochs:?}"),
    );

    overrule(run, &cluster, &MessageCode::PartitionDisputed.about("orders-0")).await?;
    run.step("the broker of the other side leads");
    cluster.client.reassign(1, "orders", &[0, 1]).await?;
    cluster.elect_preferred_leader("orders", 0).await?;
    cluster.check_works().await
}

/// The partition moves to broker 0, and the other controller gives it back to broker 1 without any write to its znodes.
pub(super) async fn run_with_unseen_reassignment(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = TestCluster::start(run, ClusterSetup::brokers(2)).await?;
    cluster.fill_topic("orders", &[&[1]], 100).await?;
    cluster.take_over().await?;
    cluster.require("tool verify").await?;

    run.step("the controller loses ZooKeeper, and moves the partition to broker 0");
    cluster.controllers.link.cut();
    cluster.client.reassign(0, "orders", &[0]).await?;
    wait_until("broker 1 has no replica", async || cluster.brokers[1].find_replica_dir("orders-0").is_err()).await?;
    cluster.client.write(0, "orders", 0, 20).await?;

    run.step("deleteall /controller; broker 1 leads again");
    cluster.controllers.kill();
    cluster.zookeeper.delete_controller().await?;
    wait_until("broker 1 leads", async || read_leader(&cluster).await == Some(1)).await?;
    cluster.client.write(1, "orders", 0, 30).await?;
    cluster.controllers.link.heal();

    overrule(run, &cluster, &MessageCode::PartitionDisputed.about("orders-0")).await
}

/// Follows the advice for `orders-0`, of which brokers 0 and 1 each have messages that the other lacks.
async fn overrule(run: &ScenarioRun, cluster: &TestCluster<'_>, dispute: &str) -> Result<(), Failure> {
    run.step("the controller starts with --overrule-zk-governed");
    let codes = exit_codes_with(cluster, &["--overrule-zk-governed"]).await?;
    let is_named = cluster.controllers.has_logged_code(dispute) && cluster.controllers.blames("orders");
    let is_refused = codes == [Some(3)] && is_named;
    if !run.check("it stops with 3, and names the partition", is_refused, format_args!("{codes:?}")) {
        return cluster.check_works().await;
    }
    let codes = exit_codes_with(cluster, &[]).await?;
    if !run.check("a start without the flag does not get around that", codes == [Some(3)], format_args!("{codes:?}")) {
        return cluster.check_works().await;
    }

    run.step("both replicas are saved, the loss is accepted, and what is missing is produced again");
    let copies = [0, 1].map(|id| run.folder.join(format!("saved-from-broker-{id}")));
    for (broker, copy) in cluster.brokers.iter().zip(&copies) {
        copy_folder(&broker.find_replica_dir("orders-0")?, copy).map_err(Failure::unwritten(copy))?;
    }
    cluster.controllers.launch(&["--overrule-zk-governed", "--despite-loss"])?;
    cluster.wait_for_dual_write().await?;
    cluster.wait_until_in_sync().await?;
    cluster.client.write(1, "orders", 0, 1).await?;
    copy_replicas_again(cluster).await?;
    let again = cluster.client.produce_again(1, "orders", 0, &copies).await.map_err(failed("nothing was recovered"))?;
    run.check("the refusal was not a false alarm", again > 0, format_args!("{again} messages were only in the copies"));
    cluster.check_works().await
}

/// Assigns `orders-0` to its leader alone, and then as before.
async fn copy_replicas_again(cluster: &TestCluster<'_>) -> Result<(), Failure> {
    let before = cluster.client.read_partition(1, "orders", 0).await?;
    for replicas in [before.leader.as_slice(), &before.replicas] {
        cluster.client.reassign(1, "orders", replicas).await?;
        wait_until("exactly these brokers have a replica", async || {
            let mut brokers = (0..).zip(&cluster.brokers);
            brokers.all(|(id, broker)| broker.find_replica_dir("orders-0").is_ok() == replicas.contains(&id))
        })
        .await?;
    }
    cluster.wait_until_in_sync().await
}

/// Starts the controller with these flags, and returns its exit code; none if it goes on.
async fn exit_codes_with(cluster: &TestCluster<'_>, flags: &[&str]) -> Result<Vec<Option<i32>>, Failure> {
    cluster.controllers.launch(flags)?;
    holds_within(REACTION_MAX, async || {
        !cluster.controllers.exit_codes().is_empty() || cluster.is_dual_writing().await
    })
    .await;
    Ok(cluster.controllers.exit_codes())
}

/// The leader, as broker 1 shows it.
async fn read_leader(cluster: &TestCluster<'_>) -> Option<i32> {
    cluster.client.read_partition(1, "orders", 0).await.ok()?.leader
}
