//! A topic is deleted and created again, while its leader has not yet learned of the deletion.
//!
//! That broker would acknowledge the new topic's messages in the old topic's log, and its followers would copy the old
//! messages.

use std::ops::Range;
use std::time::Duration;

use cluster::{
    ClusterFixture as _, ClusterSetup, MessageCode, REACTION_MAX, SHORT_SESSION_MS, ScenarioRun, TestCluster,
    holds_within, includes_code, list_texts, wait_until,
};
use control_protocol::TakeoverRequest;
use diagnostics::Failure;
use kafka_protocol::messages::{DeleteTopicsRequest, UnregisterBrokerRequest};
use metadata_core::id::NodeId;
use serde_json::{Map, json};
use testbed::kafka::{check_code, topic_name};
use zk_session::{ZkAcl, ZkOp};
use znodes::znode::path;

/// A client creates the first again, and a broker the second.
const TOPICS: [&str; 2] = ["orders", "clicks"];

/// Its only replica is on the broker that is paused.
const SINGLE: &str = "single";

/// How often the leader is made busy, and with how many new partitions.
const BUSY_ROUNDS: usize = 2;
const BUSY_PARTITIONS: usize = 1_500;

/// Rounds of [`grow_log`], each with the length of its values: first enough bytes for a snapshot (20 MiB), and then
/// more records than a controller reads when it starts (200,000). One of several controllers counts those from its
/// newest snapshot, so it needs a second one.
const GROWTH: [(usize, usize); 3] = [(28, 200), (52, 3), (20, 200)];
const ABSENT_BROKERS: Range<i32> = 100..300;
const CONFIGS_PER_BROKER: usize = 20;

/// How often the leading controller is paused until a certain one of the two others has won.
const ELECTIONS_MAX: usize = 20;

/// Long enough for two deletions, and for a session to end.
const TRIAL_SECONDS: u64 = 15;

/// Much longer than a broker's topic takes to reach clients otherwise.
const WATCHED_FOR: Duration = Duration::from_secs(2);

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = start(run).await?;
    pause_leader_and_delete(run, &cluster, &TOPICS).await?;
    check_names_are_kept(run, &cluster).await
}

/// The deletion has not left the controller's queue when that controller is killed, and its successor has never seen
/// the topics.
pub(super) async fn run_with_restart(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = start(run).await?;
    pause_leader_and_delete(run, &cluster, &TOPICS).await?;
    restart_controllers(&cluster).await?;
    check_names_are_kept(run, &cluster).await
}

/// The paused broker is taken for dead. It could as well be cut off, together with its followers, and go on
/// acknowledging messages.
pub(super) async fn run_with_lost_session(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = TestCluster::start(run, with_short_sessions(3)).await?;
    cluster.take_over().await?;
    cluster.client.create_topic(1, SINGLE, &[&[0]]).await?;
    cluster.client.create_topic(1, TOPICS[0], &[&[0, 1]]).await?;
    cluster.client.create_topic(1, TOPICS[1], &[&[1, 2]]).await?;
    pause_leader_and_delete(run, &cluster, &[TOPICS[0], TOPICS[1], SINGLE]).await?;
    run.step("the leader loses its session");
    wait_for_lost_session(&cluster).await?;
    cluster.client.create_topic(1, TOPICS[1], &[&[1, 2]]).await?;
    cluster.client.write(1, TOPICS[1], 0, 100).await?;
    for topic in [TOPICS[0], SINGLE] {
        check_creation(run, &cluster, topic, Err("TopicAlreadyExists")).await?;
    }
    run.step("the leader goes on");
    cluster.brokers[0].signal("CONT")?;
    for topic in [TOPICS[0], SINGLE] {
        cluster.client.create_topic(1, topic, &[&[0]]).await?;
        cluster.client.write(1, topic, 0, 100).await?;
    }
    cluster.check_works().await
}

/// The restarted controller does not find the deletion, because it begins with a snapshot that was written later.
pub(super) async fn run_with_long_log(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = forget_deletion(run).await?;
    run.step("the leader goes on");
    cluster.brokers[0].signal("CONT")?;
    cluster.client.create_topic(1, "other", &[&[0, 1]]).await?;
    let mut answer = Ok(());
    let is_released = holds_within(WATCHED_FOR, async || {
        answer = cluster.client.try_create_topic(1, SINGLE, &[&[0]]).await.map_err(|failure| failure.to_string());
        answer != Err("TopicAlreadyExists".to_owned())
    });
    run.check("the name stays taken", !is_released.await, format_args!("{answer:?}"));
    if answer.is_ok() {
        cluster.client.write(1, SINGLE, 0, 100).await?;
    }
    require_rollback_refused(run, &cluster).await?;
    cluster.migrate_broker(0, "").await?;
    create_again(&cluster).await
}

/// The same, but the paused broker never comes back, and an empty one takes its id.
pub(super) async fn run_with_replaced_broker(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = forget_deletion(run).await?;
    run.step("the leader is replaced by a broker with an empty disk");
    cluster.brokers[0].kill(&cluster.zookeeper).await?;
    let disk = &cluster.brokers[0].log_dirs[0];
    std::fs::remove_dir_all(disk).map_err(Failure::unwritten(disk))?;
    cluster.brokers[0].start().await?;
    create_again(&cluster).await
}

/// Two of three controllers have forgotten the deletion, and one of them leads while the broker returns. Then the third
/// takes over.
pub(super) async fn run_with_informed_standby(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = delete_behind_leader(run, with_short_sessions(2).controllers(3)).await?;
    run.step("the log grows, and two controllers are restarted");
    grow_log(&cluster, &GROWTH).await?;
    let informed = cluster.require_leader().await?;
    cluster.controllers.signal(informed, "STOP")?;
    cluster.controllers.restart(|id| id != informed)?;
    wait_until("one of them leads, and has noticed the gap", async || {
        let others = cluster.controllers.voters.0.keys().filter(|id| **id != informed);
        let statuses = futures::future::join_all(others.map(|id| cluster.read_status_of(id.0))).await;
        statuses
            .iter()
            .any(|status| includes_code(&list_texts(&status["warning_codes"]), MessageCode::TopicCreationBlocked))
    })
    .await?;
    cluster.controllers.signal(informed, "CONT")?;
    run.step("the leader goes on");
    cluster.brokers[0].signal("CONT")?;
    cluster.client.create_topic(1, "other", &[&[0, 1]]).await?;
    let is_deleted = holds_within(WATCHED_FOR, async || !has_old_replica(&cluster)).await;
    run.check("a controller with a gap leaves the replica", !is_deleted, format_args!("deleted: {is_deleted}"));
    run.step("the third controller takes over");
    let mut paused = None;
    for _ in 0..ELECTIONS_MAX {
        let mut leader = informed;
        wait_until("a controller leads", async || {
            for id in cluster.controllers.voters.0.keys().filter(|id| Some(**id) != paused) {
                if cluster.read_status_of(id.0).await["driver_state"] == "DUAL_WRITE" {
                    leader = *id;
                    return true;
                }
            }
            false
        })
        .await?;
        paused.map_or(Ok(()), |id| cluster.controllers.signal(id, "CONT"))?;
        if leader == informed {
            check_old_replica_goes(run, &cluster).await;
            return create_again(&cluster).await;
        }
        // One that is restarted instead may be back before the others notice.
        cluster.controllers.signal(leader, "STOP")?;
        paused = Some(leader);
    }
    Err(Failure::failed(format!("controller {informed} has lost {ELECTIONS_MAX} elections")))
}

/// The operator takes the broker for gone, which frees the name, but it returns.
pub(super) async fn run_with_unregistered_broker(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = TestCluster::start(run, with_short_sessions(3)).await?;
    cluster.take_over().await?;
    // Only a broker in KRaft mode forwards the request.
    cluster.migrate_broker(2, "").await?;
    cluster.client.create_topic(1, SINGLE, &[&[0]]).await?;
    wait_until("the leader has its replica", async || has_old_replica(&cluster)).await?;
    pause_leader_and_delete(run, &cluster, &[SINGLE]).await?;
    wait_for_lost_session(&cluster).await?;
    run.step("the leader is unregistered, and the topic is created on another broker");
    let answer = cluster.client.ask(2, &UnregisterBrokerRequest::default(), 0).await?;
    check_code(answer.error_code)?;
    cluster.client.create_topic(1, SINGLE, &[&[1]]).await?;
    cluster.client.write(1, SINGLE, 0, 100).await?;
    run.step("the leader goes on");
    cluster.brokers[0].signal("CONT")?;
    check_old_replica_goes(run, &cluster).await;
    cluster.check_works().await
}

/// A broker creates the topic automatically while its name is taken, and the controller is restarted during that time.
pub(super) async fn run_with_postponed_topic(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = delete_behind_leader(run, with_short_sessions(2)).await?;
    run.step("a client asks for the topic");
    wait_until("a broker has written it into ZooKeeper", async || {
        cluster.client.ask_for_topic(1, SINGLE).await.is_ok() && cluster.zookeeper.has(&path::topic(SINGLE)).await
    })
    .await?;
    for is_restarted in [false, true] {
        if is_restarted {
            run.step("the controller is restarted");
            restart_controllers(&cluster).await?;
        }
        let is_served = async || cluster.client.read_partition(1, SINGLE, 0).await.is_ok();
        let is_early = holds_within(WATCHED_FOR, is_served).await;
        run.check("clients don't get it yet", !is_early, if is_early { "they do" } else { "they don't" });
        cluster.client.create_topic(1, &format!("other-{is_restarted}"), &[&[1]]).await?;
        cluster.check_health().await;
    }
    run.step("the leader goes on");
    cluster.brokers[0].signal("CONT")?;
    cluster.client.write(1, SINGLE, 0, 100).await?;
    cluster.require("tool verify").await?;
    cluster.check_works().await
}

/// The brokers' own controller would never send the deletion, so the rollback must wait for that broker.
pub(super) async fn run_with_rollback(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = delete_behind_leader(run, with_short_sessions(2)).await?;
    require_rollback_refused(run, &cluster).await?;
    run.step("the controller is stopped");
    cluster.controllers.kill();
    require_rollback_refused(run, &cluster).await?;
    run.step("the leader goes on");
    cluster.brokers[0].signal("CONT")?;
    wait_until("it is back", async || cluster.zookeeper.has(&cluster.brokers[0].znode()).await).await?;
    require_rollback_refused(run, &cluster).await?;
    restart_controllers(&cluster).await?;
    cluster.wait_until_in_sync().await?;
    cluster.roll_back().await?;
    check_old_replica_goes(run, &cluster).await;
    create_again(&cluster).await
}

/// The same at the end of a trial, where no operator has ordered the rollback.
pub(super) async fn run_with_trial(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = TestCluster::start(run, with_short_sessions(2)).await?;
    cluster.fill_topic(SINGLE, &[&[0]], 50).await?;
    cluster.migrate("--until controllers").await?;
    let trial =
        cluster.spawn_takeover(TakeoverRequest { trial_seconds: Some(TRIAL_SECONDS), ..TakeoverRequest::default() });
    cluster.wait_for_dual_write().await?;
    // A deletion waits until the takeover is proved.
    cluster.client.create_topic(1, "probe", &[&[1]]).await?;
    delete(&cluster, &["probe"]).await?;
    pause_leader_and_delete(run, &cluster, &[SINGLE]).await?;
    cluster.client.forget_topic(SINGLE);
    let output = trial.finish().await;
    let is_refused = output.was_refused_with(MessageCode::DeletedReplicaKept.about(format_args!("0/{SINGLE}")));
    run.check("the trial does not end, and names the broker", is_refused, &output);
    let warnings = cluster.read_status().await["warnings"].to_string();
    run.check("`status` says so", cluster.warns_of(MessageCode::RoleNotReturned).await, &warnings);
    run.step("the leader goes on");
    cluster.brokers[0].signal("CONT")?;
    wait_until("the role has gone back", async || cluster.is_governed_by_broker().await).await?;
    check_old_replica_goes(run, &cluster).await;
    create_again(&cluster).await
}

/// The broker has been down since before the takeover, and the log has no trace of it once its replica is reassigned.
pub(super) async fn run_with_drained_broker(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = TestCluster::start(run, with_short_sessions(2)).await?;
    cluster.fill_topic(SINGLE, &[&[1, 0]], 50).await?;
    cluster.brokers[0].stop().await?;
    cluster.start_controllers().await?;
    cluster.order_takeover_without(0).await.require_success()?;
    run.step("its replica is reassigned, the controller is restarted, and the topic is deleted");
    cluster.client.reassign(1, SINGLE, &[1]).await?;
    restart_controllers(&cluster).await?;
    delete(&cluster, &[SINGLE]).await?;
    cluster.client.forget_topic(SINGLE);
    require_rollback_refused(run, &cluster).await?;
    cluster.brokers[0].start().await?;
    check_old_replica_goes(run, &cluster).await;
    cluster.require_at_leader("controller rollback").await?;
    create_again(&cluster).await
}

/// The brokers' own controller has begun the deletion, and waits for a broker that is down. The operator withdraws the mark, and
/// has another controller elected, because the first one no longer shows the topic.
pub(super) async fn run_with_pending_deletion(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = TestCluster::start(run, with_short_sessions(2)).await?;
    cluster.fill_topic(SINGLE, &[&[1, 0]], 50).await?;
    cluster.brokers[0].stop().await?;
    run.step("the topic is marked for deletion");
    let mark = path::pending_deletion(SINGLE);
    cluster.zookeeper.write(vec![ZkOp::create(&*mark, "", ZkAcl::world_all())]).await?;
    cluster.client.forget_topic(SINGLE);
    cluster.start_controllers().await?;
    let output = cluster.order_takeover_without(0).await;
    run.check(
        "the takeover is refused, with the path of the znode",
        output.was_refused() && output.mentions(&mark),
        &output,
    );
    if output.was_refused() {
        cluster.zookeeper.write(vec![ZkOp::delete(&*mark, None), ZkOp::delete(path::CONTROLLER, None)]).await?;
        wait_until("the topic is back", async || cluster.client.read_partition(1, SINGLE, 0).await.is_ok()).await?;
        cluster.order_takeover_without(0).await.require_success()?;
        delete(&cluster, &[SINGLE]).await?;
    }
    require_rollback_refused(run, &cluster).await?;
    cluster.brokers[0].start().await?;
    check_old_replica_goes(run, &cluster).await;
    create_again(&cluster).await
}

/// The same with migration settings, and the broker that is down has no other replica. Kafka's controllers would not
/// wait for it.
pub(super) async fn run_in_migration_mode(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = TestCluster::prepare(run, with_short_sessions(2)).await?;
    cluster.use_migration_settings();
    cluster.start_brokers().await?;
    cluster.fill_topic("kept", &[&[1]], 50).await?;
    cluster.fill_topic(SINGLE, &[&[1, 0]], 50).await?;
    cluster.brokers[0].kill(&cluster.zookeeper).await?;
    run.step("the topic is marked for deletion");
    cluster.zookeeper.write(vec![ZkOp::create(path::pending_deletion(SINGLE), "", ZkAcl::world_all())]).await?;
    cluster.client.forget_topic(SINGLE);
    cluster.start_controllers().await?;
    let is_claimed = holds_within(WATCHED_FOR * 8, async || cluster.is_dual_writing().await).await;
    run.check("the controllers wait for that broker", !is_claimed, &cluster.read_status().await["reason"]);
    if !is_claimed {
        cluster.brokers[0].start().await?;
        cluster.wait_for_dual_write().await?;
        if cluster.zookeeper.has(&path::topic(SINGLE)).await {
            run.step("the claim came before the end of the deletion, which is repeated");
            delete(&cluster, &[SINGLE]).await?;
        }
    }
    cluster.require_at_leader("controller rollback").await?;
    if is_claimed {
        cluster.brokers[0].start().await?;
    }
    check_old_replica_goes(run, &cluster).await;
    create_again(&cluster).await
}

/// The brokers' own controller begins two deletions while the order waits for broker 2, and can't finish them because
/// broker 0 is down. One topic is deleted and created again, and the other is used as it is, with an emptied replica
/// and an old one. Both marks are left in ZooKeeper.
pub(super) async fn run_with_deletion_after_order(run: &ScenarioRun) -> Result<(), Failure> {
    let used = TOPICS[0];
    let mut cluster = TestCluster::start(run, with_short_sessions(3)).await?;
    cluster.fill_topic("kept", &[&[1, 2]], 50).await?;
    for topic in [SINGLE, used] {
        cluster.fill_topic(topic, &[&[1, 0]], 50).await?;
    }
    cluster.brokers[0].stop().await?;
    cluster.brokers[2].stop().await?;
    cluster.start_controllers().await?;
    let go = cluster.spawn_takeover(TakeoverRequest { without: [NodeId(0)].into(), ..TakeoverRequest::default() });
    // The order has broker 1 probed again, and it would fail that probe if it had already dropped the topics.
    wait_until("the order waits only for broker 2", async || list_awaited_brokers(&cluster).await == [2]).await?;
    run.step("the topics are deleted");
    delete(&cluster, &[SINGLE, used]).await?;
    for topic in [SINGLE, used] {
        cluster.client.forget_topic(topic);
        let is_emptied = async || cluster.brokers[1].find_replica_dir(&format!("{topic}-0")).is_err();
        wait_until("the running broker has deleted its replica", is_emptied).await?;
    }
    cluster.brokers[2].start().await?;
    let marked = go.finish().await.require_success()?.marked_for_deletion;
    run.check("the report of the takeover names them", marked.iter().eq([used, SINGLE]), format_args!("{marked:?}"));
    if cluster.client.try_create_topic(1, used, &[&[1, 0]]).await.is_ok() {
        run.step("the name was given to a new topic");
    } else {
        delete(&cluster, &[SINGLE]).await?;
    }
    cluster.client.write(1, used, 0, 100).await?;
    cluster.brokers[0].start().await?;
    check_old_replica_goes(run, &cluster).await;
    create_again(&cluster).await?;
    run.step("the broker with the old replica leads");
    cluster.brokers[1].restart().await?;
    cluster.check_works().await?;
    cluster.require_at_leader("controller rollback").await?;
    let is_idle =
        async || cluster.zookeeper.list_children("/admin/delete_topics").await.is_ok_and(|topics| topics.is_empty());
    wait_until("no deletion is under way", is_idle).await?;
    cluster.check_works().await
}

/// The broker can't be started before the rollback: the other half of the refusal's advice.
pub(super) async fn run_with_forced_rollback(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = delete_behind_leader(run, with_short_sessions(2)).await?;
    require_rollback_refused(run, &cluster).await?;
    run.step("it is rolled back despite the broker, whose replica is removed by hand");
    cluster.brokers[0].kill(&cluster.zookeeper).await?;
    let output = cluster.require_at_leader("controller rollback --accept=BROKER_LEFT_BEHIND:* --json").await?.object();
    let named = &output["leftover_replicas"];
    run.check("its report names the replica", *named == json!({ "0": [SINGLE] }), named);
    wait_until("the controller ends", async || !cluster.controllers.exit_codes().is_empty()).await?;
    let zookeeper = cluster.zookeeper.server.address();
    let again =
        cluster.require_at_leader(&format!("controller rollback --zookeeper {zookeeper} --json")).await?.object();
    let named = &again["leftover_replicas"];
    run.check("so does a second run, in case that report was lost", named["0"] == json!([SINGLE]), named);
    let replica = cluster.brokers[0].find_replica_dir(&format!("{SINGLE}-0"))?;
    std::fs::remove_dir_all(&replica).map_err(Failure::unwritten(&replica))?;
    cluster.brokers[0].start().await?;
    create_again(&cluster).await
}

/// The broker answers the deletion, but its replica is on a disk that has failed, and later returns.
pub(super) async fn run_with_failed_disk(run: &ScenarioRun) -> Result<(), Failure> {
    let (mut cluster, disk) = delete_from_failed_disk(run).await?;
    require_rollback_refused(run, &cluster).await?;
    run.step("the controller is stopped, so that the broker can't be asked");
    cluster.controllers.kill();
    require_rollback_refused(run, &cluster).await?;
    restart_controllers(&cluster).await?;
    restore_disk(run, &mut cluster, &disk).await?;
    // The new run of the broker is sent the deletion again.
    check_old_replica_goes(run, &cluster).await;
    cluster.roll_back().await?;
    create_again(&cluster).await
}

/// The same, but the topic is created again during the migration, with a replica on that broker, which then has to
/// lead.
pub(super) async fn run_with_returned_disk(run: &ScenarioRun) -> Result<(), Failure> {
    let (mut cluster, disk) = delete_from_failed_disk(run).await?;
    restore_disk(run, &mut cluster, &disk).await?;
    run.step("the topic is created again");
    cluster.client.create_topic(1, SINGLE, &[&[1, 0]]).await?;
    cluster.client.write(1, SINGLE, 0, 100).await?;
    cluster.check_works().await?;
    run.step("the other broker is restarted, and then that one in KRaft mode");
    cluster.brokers[1].restart().await?;
    cluster.check_works().await?;
    cluster.migrate_broker(0, "").await?;
    cluster.check_works().await
}

/// Returns the path of the disk too.
async fn delete_from_failed_disk(run: &ScenarioRun) -> Result<(TestCluster<'_>, String), Failure> {
    let mut cluster = TestCluster::start(run, with_short_sessions(2).log_dirs(2)).await?;
    cluster.take_over().await?;
    cluster.client.create_topic(1, SINGLE, &[&[0]]).await?;
    cluster.client.write(1, SINGLE, 0, 50).await?;
    let replica = cluster.brokers[0].find_replica_dir(&format!("{SINGLE}-0"))?;
    let disk = replica.parent().unwrap_or(&replica).display().to_string();
    run.step("the disk of the only replica fails, and the topic is deleted");
    run.run_shell(&format!("mv {disk} away && touch {disk}"))?;
    cluster.brokers[0].wait_for_log("Stopping serving logs in dir").await?;
    delete(&cluster, &[SINGLE]).await?;
    cluster.client.forget_topic(SINGLE);
    Ok((cluster, disk))
}

async fn restore_disk(run: &ScenarioRun, cluster: &mut TestCluster<'_>, disk: &str) -> Result<(), Failure> {
    run.step("the broker is restarted with that disk");
    cluster.brokers[0].kill(&cluster.zookeeper).await?;
    run.run_shell(&format!("rm {disk} && mv away {disk}"))?;
    cluster.brokers[0].start().await
}

async fn require_rollback_refused(run: &ScenarioRun, cluster: &TestCluster<'_>) -> Result<(), Failure> {
    let output = cluster
        .attempt_at_leader(&format!("controller rollback --zookeeper {}", cluster.zookeeper.server.address()))
        .await?;
    let is_refused = output.has_failed_with(MessageCode::DeletedReplicaKept.about(format_args!("0/{SINGLE}")));
    run.check("`controller rollback` is refused, and names the broker and the topic", is_refused, &output);
    if output.succeeded() { Err(Failure::failed("the role has gone back")) } else { Ok(()) }
}

/// The brokers that keep the controller from taking over.
async fn list_awaited_brokers(cluster: &TestCluster<'_>) -> Vec<i64> {
    let status = cluster.read_status().await;
    let unready = status["unready"].as_array().into_iter().flatten();
    let awaited = unready.filter(|broker| !list_texts(&broker["reasons"]).is_empty());
    awaited.filter_map(|broker| broker["id"].as_i64()).collect()
}

fn has_old_replica(cluster: &TestCluster<'_>) -> bool {
    cluster.brokers[0].find_replica_dir(&format!("{SINGLE}-0")).is_ok()
}

async fn check_old_replica_goes(run: &ScenarioRun, cluster: &TestCluster<'_>) {
    let is_deleted = holds_within(REACTION_MAX, async || !has_old_replica(cluster)).await;
    run.check(
        "the broker deletes the old replica",
        is_deleted,
        if is_deleted { "it has" } else { "it is still there" },
    );
}

async fn create_again(cluster: &TestCluster<'_>) -> Result<(), Failure> {
    cluster.client.create_topic(1, SINGLE, &[&[0]]).await?;
    cluster.client.write(1, SINGLE, 0, 100).await?;
    cluster.check_works().await
}

async fn restart_controllers(cluster: &TestCluster<'_>) -> Result<(), Failure> {
    cluster.start_controllers().await?;
    cluster.wait_for_dual_write().await
}

fn with_short_sessions(brokers: i32) -> ClusterSetup {
    ClusterSetup::brokers(brokers).broker_setting("zookeeper.session.timeout.ms", SHORT_SESSION_MS)
}

async fn wait_for_lost_session(cluster: &TestCluster<'_>) -> Result<(), Failure> {
    let is_dropped = async || cluster.zookeeper.lacks(&cluster.brokers[0].znode()).await;
    wait_until("ZooKeeper has dropped the leader", is_dropped).await
}

/// A cluster in which [`SINGLE`] was deleted, while broker 0 is paused and has lost its session.
async fn delete_behind_leader(run: &ScenarioRun, setup: ClusterSetup) -> Result<TestCluster<'_>, Failure> {
    let cluster = TestCluster::start(run, setup).await?;
    cluster.fill_topic("kept", &[&[0, 1], &[1, 0]], 100).await?;
    cluster.take_over().await?;
    cluster.client.create_topic(1, SINGLE, &[&[0]]).await?;
    wait_until("the leader has its replica", async || has_old_replica(&cluster)).await?;
    pause_leader_and_delete(run, &cluster, &[SINGLE]).await?;
    wait_for_lost_session(&cluster).await?;
    Ok(cluster)
}

/// A cluster whose controller does not know that [`SINGLE`] was deleted, while broker 0 is paused and fenced.
async fn forget_deletion(run: &ScenarioRun) -> Result<TestCluster<'_>, Failure> {
    let cluster = delete_behind_leader(run, with_short_sessions(2)).await?;
    run.step("the log grows, and the controller is restarted");
    grow_log(&cluster, &GROWTH[..2]).await?;
    restart_controllers(&cluster).await?;
    check_creation(run, &cluster, "early", Err("RequestTimedOut")).await?;
    let warnings = cluster.read_status().await["warnings"].to_string();
    run.check("`status` says so", cluster.warns_of(MessageCode::TopicCreationBlocked.about(0)).await, &warnings);
    Ok(cluster)
}

/// Changes the configs of brokers that don't exist. Each `tool verify` takes them into the log.
async fn grow_log(cluster: &TestCluster<'_>, growth: &[(usize, usize)]) -> Result<(), Failure> {
    let lengths = growth.iter().copied().flat_map(|(rounds, length)| std::iter::repeat_n(length, rounds));
    for (round, length) in lengths.enumerate() {
        let configs = (0..CONFIGS_PER_BROKER).map(|key| (format!("k{key}"), format!("{round:0length$}").into()));
        let data = json!({ "version": 1, "config": configs.collect::<Map<_, _>>() }).to_string();
        let write = |id| match (format!("/config/brokers/{id}"), round) {
            (znode, 0) => ZkOp::create(znode, data.clone(), ZkAcl::world_all()),
            (znode, _) => ZkOp::set_data(znode, data.clone(), None),
        };
        cluster.zookeeper.write(ABSENT_BROKERS.map(write).collect()).await?;
        cluster.require("tool verify").await?;
    }
    Ok(())
}

/// No broker is paused: the leader lags because it has just been given many replicas.
pub(super) async fn run_with_busy_leader(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = start(run).await?;
    for round in 0..BUSY_ROUNDS {
        let name = format!("again-{round}");
        run.step(format_args!("{name} is deleted and created again right after a large topic"));
        cluster.client.create_topic(0, &name, &[&[0]]).await?;
        wait_until("both brokers know it", async || cluster.client.read_partition(1, &name, 0).await.is_ok()).await?;
        cluster.client.create_topic(1, &format!("large-{round}"), &vec![&[0][..]; BUSY_PARTITIONS]).await?;
        delete(&cluster, &[&name]).await?;
        // The name is free only when the leader has worked through the large topic, which takes long on a busy machine.
        wait_until("it is created again", async || cluster.client.create_topic(1, &name, &[&[0]]).await.is_ok())
            .await?;
        cluster.client.write(1, &name, 0, 100).await?;
    }
    cluster.check_works().await
}

async fn start(run: &ScenarioRun) -> Result<TestCluster<'_>, Failure> {
    let cluster = TestCluster::start(run, ClusterSetup::brokers(2)).await?;
    cluster.fill_topic("kept", &[&[0, 1], &[1, 0]], 100).await?;
    cluster.take_over().await?;
    for topic in TOPICS {
        cluster.client.create_topic(1, topic, &[&[0, 1]]).await?;
    }
    Ok(cluster)
}

async fn pause_leader_and_delete(run: &ScenarioRun, cluster: &TestCluster<'_>, topics: &[&str]) -> Result<(), Failure> {
    run.step("the leader is paused, and the topics are deleted");
    cluster.brokers[0].signal("STOP")?;
    delete(cluster, topics).await
}

async fn delete(cluster: &TestCluster<'_>, topics: &[&str]) -> Result<(), Failure> {
    let names = topics.iter().copied().map(topic_name).collect();
    let deletion = DeleteTopicsRequest::default().with_topic_names(names).with_timeout_ms(10_000);
    cluster.client.ask_controller(1, &deletion, 5).await?;
    wait_until("the other broker knows that", async || cluster.client.read_partition(1, topics[0], 0).await.is_err())
        .await
}

async fn check_creation(
    run: &ScenarioRun,
    cluster: &TestCluster<'_>,
    name: &str,
    expected: Result<(), &str>,
) -> Result<(), Failure> {
    let answer = cluster.client.try_create_topic(1, name, &[&[1, 0]]).await;
    let answer = answer.as_ref().copied().map_err(Failure::what);
    let holds = answer == expected;
    run.check(&format!("the creation of {name} gets {expected:?}"), holds, format_args!("{answer:?}"));
    Ok(())
}

async fn check_names_are_kept(run: &ScenarioRun, cluster: &TestCluster<'_>) -> Result<(), Failure> {
    check_creation(run, cluster, TOPICS[0], Err("TopicAlreadyExists")).await?;
    check_creation(run, cluster, "other", Ok(())).await?;
    wait_until("a broker has written the other one into ZooKeeper", async || {
        cluster.client.ask_for_topic(1, TOPICS[1]).await.is_ok() && cluster.zookeeper.has(&path::topic(TOPICS[1])).await
    })
    .await?;
    let is_served = async || cluster.client.read_partition(1, TOPICS[1], 0).await.is_ok();
    let is_early = holds_within(WATCHED_FOR, is_served).await;
    run.check("clients don't get that one yet", !is_early, if is_early { "they do" } else { "they don't" });

    run.step("the leader goes on");
    cluster.brokers[0].signal("CONT")?;
    wait_until("clients get the topic that the broker has created", async || {
        cluster.client.read_partition(1, TOPICS[1], 0).await.is_ok()
    })
    .await?;
    cluster.fill_topic(TOPICS[0], &[&[0, 1]], 100).await?;
    for topic in TOPICS {
        let state = cluster.zookeeper.get(&format!("{}/partitions/0/state", path::topic(topic))).await?;
        let epoch = state.and_then(|state| state["leader_epoch"].as_i64());
        run.check(&format!("{topic} begins above the old leader epoch"), epoch > Some(0), format_args!("{epoch:?}"));
    }
    cluster.check_works().await
}
