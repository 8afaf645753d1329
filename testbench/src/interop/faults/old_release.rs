//! The traps beside brokers of Kafka 2.8 (`docs/guides/old-releases.md`).

use cluster::{
    ClusterFixture as _, ClusterSetup, MessageCode, REACTION_MAX, ScenarioRun, TestCluster, holds_within,
    includes_code, wait_until,
};
use diagnostics::Failure;
use kafka_protocol::messages::AlterReplicaLogDirsRequest;
use kafka_protocol::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use metadata_core::shell_command;
use testbed::kafka::{OffsetLedger, TestedRelease, topic_name};

use super::unanswered_rollback::fetch_producer_ids;

const OFFSETS: &str = "__consumer_offsets";

fn two_old_brokers() -> ClusterSetup {
    ClusterSetup::brokers(2).release(TestedRelease::V2_8)
}

/// Kafka 4.1 and later write committed offsets in a format that coordinators before 3.4.1 can't read. They then serve
/// the group as if it had none.
pub(super) async fn run_with_offsets(run: &ScenarioRun) -> Result<(), Failure> {
    let setup =
        two_old_brokers().setting("offsets.topic.num.partitions", "1").setting("offsets.topic.replication.factor", "2");
    let mut cluster = TestCluster::start(run, setup).await?;
    cluster.fill_topic("orders", &[&[0, 1]], 100).await?;
    cluster.client.create_topic(0, OFFSETS, &[&[0, 1]]).await?;
    let mut ledger = OffsetLedger::new(cluster.brokers.iter().map(|broker| broker.address.clone()).collect(), "orders");
    cluster.migrate_broker(0, "").await?;
    let lost = commit_and_hand_back(&cluster, &mut ledger).await?;
    run.check(
        "the old coordinator has the offset that the new one has written",
        lost.is_empty(),
        lost.first().map_or("it has", String::as_str),
    );
    cluster.brokers[0].start_in_kraft_mode().await?;
    cluster.check_works().await?;
    if run.quick {
        return Ok(());
    }

    run.step("the same with an agent that leaves the format of offsets alone");
    cluster.brokers[0].stop().await?;
    let libs = cluster.brokers[0].kraft_mode_release.folder().join("lib");
    cluster.brokers[0].install_agent()?;
    let agent = cluster.brokers[0].agent_folder();
    let sources = testbed::repository_root().join("libs/operator/deployment");
    let build = shell_command!(
        "cd {0} && cp -r {1}/agent {1}/build-jar.sh . && sed -i '/agent.writeOlderOffsets/d' agent/Agent.java && \
         sh build-jar.sh agent {2} && mv agent/agent.jar .",
        agent,
        sources,
        libs
    );
    run.run_shell(&build.to_string())?;
    cluster.brokers[0].start_in_kraft_mode().await?;
    let lost = commit_and_hand_back(&cluster, &mut ledger).await?;
    run.check(
        "then the offset is lost, so this scenario can fail",
        !lost.is_empty(),
        lost.first().map_or("it is there", String::as_str),
    );
    Ok(())
}

/// Commits at broker 0, stops that, and returns what broker 1 lacks.
async fn commit_and_hand_back(cluster: &TestCluster<'_>, ledger: &mut OffsetLedger) -> Result<Vec<String>, Failure> {
    cluster.elect_preferred_leader(OFFSETS, 0).await?;
    wait_until("the new broker acknowledges a commit", async || ledger.commit("billing", 0).await == Ok(0)).await?;
    cluster.run.step("the new broker stops, and the old one becomes the coordinator");
    cluster.brokers[0].stop().await?;
    let mut lost = Vec::new();
    wait_until("the old broker answers for the group", async || match ledger.find_losses("billing").await {
        Ok((1, losses)) => {
            lost = losses;
            true
        }
        _ => false,
    })
    .await?;
    Ok(lost)
}

/// With protocol 2.8 a broker takes its producer ids from ZooKeeper, without its controller. If the log hands out the
/// same ones, Kafka drops the messages of one of two producers as duplicates.
pub(super) async fn run_with_producer_ids(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = TestCluster::start(run, two_old_brokers()).await?;
    cluster.fill_topic("orders", &[&[0, 1]], 100).await?;
    let mut seen = std::collections::BTreeSet::new();
    let mut check = async |cluster: &TestCluster<'_>, when: &str| {
        let mut twice = 0;
        for id in [1, 0, 1] {
            twice += fetch_producer_ids(cluster, id)
                .await?
                .into_iter()
                .filter(|producer_id| !seen.insert(*producer_id))
                .count();
        }
        run.check(
            &format!("no producer id is handed out twice {when}"),
            twice == 0,
            format_args!("{twice} were, of {}", seen.len()),
        );
        Ok::<_, Failure>(())
    };
    check(&cluster, "on ZooKeeper").await?;
    cluster.migrate_broker(0, "").await?;
    check(&cluster, "half-way").await?;

    cluster.roll_back().await?;
    check(&cluster, "after the rollback").await?;

    cluster.migrate_broker(0, "").await?;
    check(&cluster, "in a second migration").await?;
    cluster.migrate("--until finalize").await?;
    check(&cluster, "after the finalization").await?;
    cluster.check_works().await
}

/// A broker in KRaft mode without the agent could not replicate, and would write offsets that the old ones can't read.
pub(super) async fn run_without_agent(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = TestCluster::start(run, two_old_brokers().log_dirs(2)).await?;
    cluster.fill_topic("orders", &[&[0, 1], &[1, 0]], 100).await?;
    cluster.init().await?;
    let takeover = cluster.require("migrate --yes --until takeover").await?;
    let is_told = takeover.mentions("agent") && takeover.mentions("docs/guides/old-releases.md");
    run.check("`migrate` names the agent", is_told, &takeover);
    cluster.wait_until_in_sync().await?;
    let files =
        cluster.brokers.iter().flat_map(|broker| ["orders-0", "orders-1"].map(|name| broker.find_replica_dir(name)));
    let lacking = files.filter(|dir| !dir.as_ref().is_ok_and(|dir| dir.join("partition.metadata").exists())).count();
    run.check(
        "after the takeover every replica has its topic's id on disk",
        lacking == 0,
        format_args!("{lacking} lack it"),
    );

    let restart = cluster.prepare_restart_by_hand(0).await?;
    cluster.brokers[0].stop().await?;
    let log = run.run_shell("cat broker-0.log")?;
    run.check(
        "Kafka 2.8 finds our controller for its controlled shutdown",
        log.contains("Controlled shutdown succeeded"),
        "by its log",
    );

    run.step("the broker starts in KRaft mode without the agent");
    let plain = run.lab.install_kafka(TestedRelease::V4).await?;
    let file = cluster.brokers[0].kraft_mode_file();
    cluster.brokers[0].launch_release(&plain, Some(file))?;
    let reason = MessageCode::AgentMissing.about(0);
    let is_logged = holds_within(2 * REACTION_MAX, async || cluster.controllers.has_logged_code(&reason)).await;
    let codes = restart.list_waiting_codes().await?;
    let is_named = is_logged && includes_code(&codes, &reason);
    run.check("the controller's log and its report say why it is turned away", is_named, format_args!("{codes:?}"));
    let seen = cluster.client.read_metadata(1).await?;
    let is_harmless =
        !seen.brokers.contains_key(&0) && seen.partitions.iter().all(|partition| partition.leader == Some(1));
    run.check(
        "clients don't see it, and it leads nothing",
        is_harmless,
        format_args!("brokers {:?}", seen.brokers.keys()),
    );

    run.step("and with it");
    cluster.brokers[0].kill(&cluster.zookeeper).await?;
    cluster.brokers[0].start_in_kraft_mode().await?;
    restart.wait_until_back().await?;

    run.step("it goes back, and forward again with new ids for its disks");
    cluster.brokers[0].stop().await?;
    cluster.brokers[0].forget_metadata()?;
    cluster.brokers[0].start().await?;
    cluster.wait_until_in_sync().await?;
    cluster.migrate_broker_by_hand(0).await?;
    cluster.migrate_broker_by_hand(1).await?;
    cluster.order_finalization().await.require_success()?;
    run.step("after the finalization it starts without the agent");
    cluster.brokers[0].stop().await?;
    let file = cluster.brokers[0].kraft_mode_file();
    cluster.brokers[0].launch_release(&plain, Some(file))?;
    cluster.brokers[0].wait_until_started().await?;
    cluster.check_works().await
}

/// Kafka 2.8 moves a replica to another disk without its `partition.metadata`. Kafka 4 would set that replica aside.
pub(super) async fn run_with_moved_replica(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = TestCluster::start(run, two_old_brokers().log_dirs(2)).await?;
    cluster.fill_topic("single", &[&[0]], 100).await?;
    cluster.take_over().await?;
    run.step("the only replica is moved to the broker's other disk");
    let before = cluster.brokers[0].find_replica_dir("single-0")?;
    let disk = cluster.brokers[0].log_dirs.iter().find(|dir| !before.starts_with(dir)).cloned().unwrap_or_default();
    let topic = AlterReplicaLogDirTopic::default().with_name(topic_name("single")).with_partitions(vec![0]);
    let target = AlterReplicaLogDir::default().with_path(disk.display().to_string().into()).with_topics(vec![topic]);
    cluster.client.ask(0, &AlterReplicaLogDirsRequest::default().with_dirs(vec![target]), 1).await?;
    wait_until("it is there", async || disk.join("single-0").exists() && !before.exists()).await?;
    let migrate = cluster.attempt("migrate --yes --brokers 0 --within 10").await?;
    let is_refused = !migrate.succeeded() && cluster.broker_starts().is_empty();
    run.check("`migrate` refuses, and names the replica", is_refused && migrate.blames("single-0"), &migrate);

    run.step("the controller is restarted, as the refusal advises");
    cluster.start_controllers().await?;
    wait_until("the replica has its id again", async || disk.join("single-0/partition.metadata").exists()).await?;
    cluster.migrate_broker(0, "").await?;
    cluster.check_works().await
}
