//! A leader in ZooKeeper mode loses power, and is back before a controller has seen it gone.
//!
//! Kafka does not sync, so the end of the leader's log is lost. If it stays the leader, its followers cut off the same
//! messages. ZooKeeper's controller compares the brokers' epochs to notice such a restart (`processBrokerChange`).

use std::time::Duration;

use cluster::{ClusterFixture as _, ClusterSetup, CommandOutput, MessageCode, ScenarioRun, TestCluster, wait_until};
use diagnostics::Failure;
use metadata_core::id::PartitionId;
use serde_json::json;
use zk_session::ZkOp;
use znodes::znode::path;

/// The broker that loses power.
const LEADER: usize = 1;

/// Every reason for which a broker is turned away.
const REFUSALS: [MessageCode; 5] = [
    MessageCode::MetadataNotCopied,
    MessageCode::TopicIdsUncompared,
    MessageCode::MetadataLogOutdated,
    MessageCode::AgentMissing,
    MessageCode::RegistrationRefused,
];

/// Why no controller sees that the broker is gone.
#[derive(Clone, Copy)]
enum UnseenReason {
    CutOffFromZooKeeper,
    /// Only their watch on `/brokers/ids` is behind, which has a session of its own.
    DeafWatch,
    Dead,
    /// This broker is the controller, and is paused.
    PausedBroker(usize),
    /// The broker has migration settings, and is back before its session with the controllers expires. This other
    /// broker leaves the ISR meanwhile, so a request waits for the dead run.
    LastingSession(usize),
}

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = TestCluster::start(run, ClusterSetup::brokers(2)).await?;
    cluster.fill_topic("first", &[&[1, 0]], 500).await?;
    cluster.take_over().await?;
    restart_unseen(run, &mut cluster, "first", UnseenReason::Dead).await?;
    cluster.start_controllers().await?;
    check_follower_leads(run, &cluster, "first").await?;
    if !run.quick {
        cluster.migrate_broker(0, "").await?;
        cluster.fill_topic("second", &[&[1, 0]], 500).await?;
        restart_unseen(run, &mut cluster, "second", UnseenReason::CutOffFromZooKeeper).await?;
        cluster.controllers.link.heal();
        check_follower_leads(run, &cluster, "second").await?;
    }
    cluster.check_health().await;
    Ok(())
}

/// The operator answers the death of the controllers with `controller rollback`. The brokers' controller can't notice the restart.
pub(super) async fn run_with_rollback(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster =
        TestCluster::start(run, ClusterSetup::brokers(3).broker_setting("replica.lag.time.max.ms", "4000")).await?;
    cluster.fill_topic("first", &[&[1, 0, 2]], 500).await?;
    cluster.take_over().await?;
    cluster.migrate_broker(0, "").await?;

    restart_unseen(run, &mut cluster, "first", UnseenReason::Dead).await?;
    let refused = give_role_back(&cluster).await?;
    let names_both = names_the_restart(&refused) && refused.has_failed_with(MessageCode::BrokerInKraftMode.about(0));
    run.check(
        "`controller rollback` names the restart, and the broker in KRaft mode",
        refused.was_refused() && names_both,
        &refused,
    );
    // The refused command must not have hidden the restart from them.
    cluster.start_controllers().await?;
    cluster.check_works().await?;

    cluster.brokers[0].stop().await?;
    cluster.brokers[0].forget_metadata()?;
    // A leader that has never heard it in KRaft mode must let it go back too.
    cluster.start_controllers().await?;
    cluster.brokers[0].start().await?;
    cluster.wait_until_in_sync().await?;
    run.step(
        "the controllers lose ZooKeeper and broker 2 leaves the ISR, so `controller rollback` has that state to write",
    );
    cluster.controllers.link.cut();
    cluster.pause_until_out_of_sync(2, "first").await?;
    restart_unseen(run, &mut cluster, "first", UnseenReason::Dead).await?;
    cluster.brokers[2].signal("CONT")?;
    check_refusal_and_advice(run, &mut cluster).await
}

/// The same, where the log has an ISR that ZooKeeper lacks. If the rollback writes it, it looks newer than the restart.
pub(super) async fn run_with_backlog(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster =
        TestCluster::start(run, ClusterSetup::brokers(3).broker_setting("replica.lag.time.max.ms", "4000")).await?;
    cluster.fill_topic("first", &[&[1, 2]], 500).await?;
    cluster.take_over().await?;
    hide_isr_from_zookeeper(run, &cluster).await?;
    restart_unseen(run, &mut cluster, "first", UnseenReason::Dead).await?;
    check_refusal_and_advice(run, &mut cluster).await
}

/// The brokers have migration settings, and their sessions with the controllers last longer than a restart. Until such
/// a broker is registered again, it takes every request that was meant for its previous run.
pub(super) async fn run_with_lasting_session(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = take_over_with_migration_settings(run, &[1, 0]).await?;
    restart_unseen(run, &mut cluster, "first", UnseenReason::Dead).await?;
    cluster.start_controllers().await?;
    cluster.wait_until_in_sync().await?;
    check_follower_leads(run, &cluster, "first").await?;

    cluster.fill_topic("second", &[&[1, 0, 2]], 500).await?;
    restart_unseen(run, &mut cluster, "second", UnseenReason::LastingSession(2)).await?;
    cluster.start_together(&[2]).await?;
    check_follower_leads(run, &cluster, "second").await
}

/// The same, where only the session of the dead run suggests that all is well: no request fails, and ZooKeeper gets the
/// ISR after the restart.
pub(super) async fn run_with_misleading_session(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = take_over_with_migration_settings(run, &[1, 2]).await?;
    hide_isr_from_zookeeper(run, &cluster).await?;
    restart_unseen(run, &mut cluster, "first", UnseenReason::CutOffFromZooKeeper).await?;
    cluster.controllers.link.heal();
    wait_until("ZooKeeper has the log's ISR", async || has_isr_in_zookeeper(&cluster, &[LEADER, 2]).await).await?;
    wait_until("the controllers see the brokers again", async || matches!(cluster.read_health().await, Some((200, _))))
        .await?;
    let permit = cluster.ask_for_permit(2).await?;
    let is_named = permit.was_refused_with(MessageCode::RestartUnseen.about(LEADER));
    run.check("there is no permit to restart the last good replica", is_named, &permit);
    check_refusal_and_advice(run, &mut cluster).await
}

/// Dual-write runs, so nothing shows that the controllers know less than ZooKeeper does.
pub(super) async fn run_with_deaf_watch(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = TestCluster::start(run, ClusterSetup::brokers(2)).await?;
    cluster.fill_topic("first", &[&[1, 0]], 500).await?;
    cluster.take_over().await?;
    restart_unseen(run, &mut cluster, "first", UnseenReason::DeafWatch).await?;
    let permit = cluster.ask_for_permit(0).await?;
    let is_named = permit.was_refused_with(MessageCode::RestartUnseen.about(LEADER));
    run.check("there is no permit to restart the last good replica", is_named, &permit);

    run.step("the controllers connect again");
    cluster.controllers.link.proxy.set_dropping_notifications(false);
    cluster.controllers.link.proxy.cut_all();
    check_follower_leads(run, &cluster, "first").await
}

/// Three brokers, and the topic `first` on these replicas.
async fn take_over_with_migration_settings<'a>(
    run: &'a ScenarioRun,
    replicas: &[i32],
) -> Result<TestCluster<'a>, Failure> {
    let setup = ClusterSetup::brokers(3).broker_setting("replica.lag.time.max.ms", "4000");
    let mut cluster = TestCluster::prepare(run, setup.setting("broker.session.timeout.ms", "40000")).await?;
    cluster.use_migration_settings();
    cluster.start_brokers().await?;
    cluster.fill_topic("first", &[replicas], 500).await?;
    // The brokers then ask before the log has its first records.
    cluster.controllers.link.proxy.set_delay(Duration::from_millis(300));
    cluster.start_controllers().await?;
    wait_until("the log has its first records", async || cluster.controllers.has_logged("WAIT_FOR_BROKERS")).await?;
    cluster.controllers.link.proxy.set_delay(Duration::ZERO);
    cluster.wait_for_dual_write().await?;
    let is_refused = REFUSALS.map(|code| cluster.controllers.has_logged_code(code));
    run.check("brokers that were waiting are not refused", !is_refused.contains(&true), format_args!("{is_refused:?}"));
    Ok(cluster)
}

async fn has_isr_in_zookeeper(cluster: &TestCluster<'_>, isr: &[usize]) -> bool {
    let state = cluster.zookeeper.get(&path::partition_state("first", PartitionId(0))).await;
    matches!(state, Ok(Some(state)) if state["isr"] == json!(isr))
}

/// Leaves the topic `first`, on brokers 1 and 2, with both in the log's ISR, and only the leader in ZooKeeper's.
async fn hide_isr_from_zookeeper(run: &ScenarioRun, cluster: &TestCluster<'_>) -> Result<(), Failure> {
    cluster.pause_until_out_of_sync(2, "first").await?;
    wait_until("ZooKeeper has that ISR", async || has_isr_in_zookeeper(cluster, &[LEADER]).await).await?;
    run.step("the controllers lose ZooKeeper, and broker 2 returns to the ISR");
    cluster.controllers.link.cut();
    cluster.brokers[2].signal("CONT")?;
    cluster.wait_until_in_sync().await
}

/// The operator has also deleted `/migration`, as a rollback by hand begins: once before the copy, and once after it.
pub(super) async fn run_without_marker(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = TestCluster::start(run, ClusterSetup::brokers(2)).await?;
    let delete_marker = || vec![ZkOp::delete(path::MIGRATION, None)];
    cluster.fill_topic("first", &[&[1, 0]], 500).await?;
    cluster.migrate("--until controllers").await?;
    let go = cluster.go_until_claimed().await?;
    restart_unseen(run, &mut cluster, "first", UnseenReason::Dead).await?;
    go.finish().await;
    run.step("delete /migration, and the controller starts again");
    cluster.zookeeper.write(delete_marker()).await?;
    cluster.controllers.link.heal();
    cluster.controllers.launch(&[])?;
    let has_refused = || cluster.controllers.has_logged_code(MessageCode::RestartUnseen.about(LEADER));
    wait_until("it decides", async || {
        has_refused() || cluster.is_governed_by_broker().await || cluster.is_dual_writing().await
    })
    .await?;
    if !run.check("it neither copies nor gives the role back", has_refused(), "see its log") {
        return cluster.check_works().await;
    }
    run.step(format_args!("as it advises, broker {LEADER} is killed, and started after the role has gone back"));
    cluster.brokers[LEADER].kill(&cluster.zookeeper).await?;
    wait_until("broker 0 is the controller", async || cluster.zookeeper.read_controller().await == Some(0)).await?;
    cluster.brokers[LEADER].start().await?;
    cluster.check_works().await?;

    cluster.controllers.kill();
    cluster.fill_topic("second", &[&[1, 0]], 500).await?;
    cluster.take_over().await?;
    restart_unseen(run, &mut cluster, "second", UnseenReason::Dead).await?;
    run.step("delete /migration");
    cluster.zookeeper.write(delete_marker()).await?;
    check_refusal_and_advice(run, &mut cluster).await
}

/// Kafka alone: the brokers' controller is dead, but its session lasts. Its successor takes the brokers as they are. A
/// rollback ends with the same kind of election, so it can't protect a broker that returns at that very moment either.
pub(super) async fn run_with_kafkas_failover(run: &ScenarioRun) -> Result<(), Failure> {
    const CONTROLLER: usize = 2;
    let mut cluster = TestCluster::prepare(run, ClusterSetup::brokers(3)).await?;
    cluster.brokers[CONTROLLER].start().await?;
    cluster.start_together(&[0, 1]).await?;
    cluster.fill_topic("first", &[&[1, 0]], 500).await?;
    restart_unseen(run, &mut cluster, "first", UnseenReason::PausedBroker(CONTROLLER)).await?;
    cluster.brokers[CONTROLLER].kill(&cluster.zookeeper).await?;
    cluster.brokers[CONTROLLER].start().await?;
    cluster.wait_until_in_sync().await?;
    let lost = cluster.client.write_off_losses(0, "first", 0).await?;
    run.check("Kafka's own failover misses the restart", lost > 0, format_args!("{lost} messages are lost"));
    Ok(())
}

/// Whether a refusal names the restart of that broker, and of no other.
fn names_the_restart(refused: &CommandOutput) -> bool {
    let mut codes = refused.list_failure_codes();
    codes.retain(|code| code.starts_with(MessageCode::RestartUnseen.name()));
    codes == [MessageCode::RestartUnseen.about(LEADER)]
}

async fn give_role_back(cluster: &TestCluster<'_>) -> Result<CommandOutput, Failure> {
    cluster.attempt_at_leader(&format!("controller rollback --zookeeper {}", cluster.zookeeper.server.address())).await
}

async fn check_refusal_and_advice(run: &ScenarioRun, cluster: &mut TestCluster<'_>) -> Result<(), Failure> {
    let refused = give_role_back(cluster).await?;
    let is_named = refused.was_refused() && names_the_restart(&refused);
    if run.check("the restart alone refuses `controller rollback`", is_named, &refused) {
        run.step(format_args!("as it advises, broker {LEADER} is killed, and started after the rollback"));
        cluster.brokers[LEADER].kill(&cluster.zookeeper).await?;
        let done = give_role_back(cluster).await?;
        run.check("then it succeeds", done.succeeded(), &done);
        cluster.brokers[LEADER].start().await?;
    }
    cluster.check_works().await
}

async fn check_follower_leads(run: &ScenarioRun, cluster: &TestCluster<'_>, topic: &str) -> Result<(), Failure> {
    cluster.wait_for_dual_write().await?;
    cluster.check_works().await?;
    let after = cluster.client.read_partition(0, topic, 0).await?;
    run.check("the follower has become the leader", after.leader == Some(0), after);
    Ok(())
}

async fn restart_unseen(
    run: &ScenarioRun,
    cluster: &mut TestCluster<'_>,
    topic: &str,
    blindness: UnseenReason,
) -> Result<(), Failure> {
    let before = cluster.client.read_partition(0, topic, 0).await?;
    if before.leader != Some(cluster.brokers[LEADER].id) || before.isr.len() < 2 {
        return Err(Failure::failed(format!("broker {LEADER} should lead, with a follower")).why(before.to_string()));
    }
    let synced_end = cluster.brokers[LEADER].read_synced_end(&format!("{topic}-0"))?;
    cluster.client.write(0, topic, 0, 500).await?;

    match blindness {
        UnseenReason::Dead => {
            run.step("the controllers die");
            cluster.controllers.kill();
        }
        UnseenReason::CutOffFromZooKeeper => {
            run.step("the controllers lose ZooKeeper");
            cluster.controllers.link.cut();
        }
        UnseenReason::DeafWatch => {
            run.step("the controllers' watches no longer fire");
            cluster.controllers.link.proxy.set_dropping_notifications(true);
        }
        UnseenReason::PausedBroker(id) => {
            run.step(format_args!("broker {id}, the controller, stops answering"));
            cluster.brokers[id].signal("STOP")?;
        }
        UnseenReason::LastingSession(_) => {}
    }
    run.step(format_args!("broker {LEADER} loses power and the last 500 messages of {topic}-0, and starts again"));
    cluster.brokers[LEADER].kill(&cluster.zookeeper).await?;
    synced_end.truncate()?;
    if let UnseenReason::LastingSession(follower) = blindness {
        cluster.brokers[follower].stop().await?;
    }
    cluster.brokers[LEADER].launch()?;
    let znode = cluster.brokers[LEADER].znode();
    wait_until("the broker is back in ZooKeeper", async || cluster.zookeeper.has(&znode).await).await
}
