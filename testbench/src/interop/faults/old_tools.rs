//! Tools from before Kafka 3.0 write their requests into ZooKeeper while our controllers govern.
//!
//! They get no answer, and expect the controller to watch these znodes. Ours creates a topic that is written this way.
//! It carries out none of the other requests, so it must name each, and not let ZooKeeper go while one is left.

use cluster::{ClusterFixture as _, ClusterSetup, REACTION_MAX, ScenarioRun, TestCluster, holds_within, wait_until};
use diagnostics::Failure;
use serde_json::{Value, json};
use zk_session::{ZkAcl, ZkOp};

const DELETION: &str = "/admin/delete_topics/doomed";
const IGNORED_DELETION: &str = "/admin/delete_topics/doomed:ignored";
const REASSIGNMENT: &str = "/admin/reassign_partitions";
const ELECTION: &str = "/admin/preferred_replica_election";
const GROWN: &str = "/brokers/topics/grown";

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = TestCluster::start(run, ClusterSetup::brokers(2)).await?;
    for topic in ["doomed", "moved", "grown"] {
        cluster.fill_topic(topic, &[&[0, 1]], 100).await?;
    }
    cluster.take_over().await?;
    let before = cluster.client.read_metadata(0).await?.partitions;

    run.step("old tools create and delete a topic, add a partition, move one, and ask for an election");
    let create = |path: &str, data: Value| ZkOp::create(path, data.to_string(), ZkAcl::world_all());
    let mut grown = cluster.zookeeper.get(GROWN).await?.unwrap_or_default();
    grown["partitions"]["1"] = json!([1, 0]);
    let requests = vec![
        create("/config/topics/created", json!({ "version": 1, "config": {} })),
        create("/brokers/topics/created", json!({ "version": 1, "partitions": { "0": [1, 0] } })),
        ZkOp::create(DELETION, "", ZkAcl::world_all()),
        ZkOp::set_data(GROWN, grown.to_string(), None),
        create(
            REASSIGNMENT,
            json!({ "version": 1, "partitions": [{ "topic": "moved", "partition": 0, "replicas": [1] }] }),
        ),
        create(ELECTION, json!({ "version": 1, "partitions": [{ "topic": "moved", "partition": 0 }] })),
    ];
    cluster.zookeeper.write(requests).await?;

    let written = cluster.client.write(0, "created", 0, 100).await;
    let seen = match &written {
        Ok(()) => "100 acknowledged".to_owned(),
        Err(failure) => failure.to_string(),
    };
    run.check("the new topic takes writes", written.is_ok(), seen);
    let all = [IGNORED_DELETION, ELECTION, REASSIGNMENT, GROWN];
    check_ignored(run, &cluster, "`status` names every other request as ignored", &all).await;
    let after = cluster.client.read_metadata(0).await?.partitions;
    let changed: Vec<_> =
        after.iter().filter(|partition| partition.topic != "created" && !before.contains(partition)).collect();
    let is_unchanged = changed.is_empty() && before.iter().all(|partition| after.contains(partition));
    run.check("none of them is half carried out", is_unchanged, format_args!("{} partitions differ", changed.len()));
    let finalize = cluster.ask_about_early_finalization().await;
    let names_them = finalize.was_refused() && all.iter().all(|path| finalize.mentions(path));
    run.check("the finalization is refused, with their paths", names_them, &finalize);

    run.step("the operator withdraws the requests, as `status` advises");
    cluster
        .zookeeper
        .write([IGNORED_DELETION, ELECTION, REASSIGNMENT].map(|path| ZkOp::delete(path, None)).into())
        .await?;
    cluster.require("tool verify --repair").await?;
    check_ignored(run, &cluster, "`status` no longer names them", &[]).await;
    let finalize = cluster.ask_about_early_finalization().await;
    run.check("it is no longer refused", finalize.succeeded(), &finalize);
    cluster.check_works().await
}

/// The role goes back without `rollback`, as in "Without a data directory" of `docs/guides/going-back.md`.
pub(super) async fn run_with_rollback_by_hand(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = TestCluster::start(run, ClusterSetup::brokers(2)).await?;
    cluster.fill_topic("doomed", &[&[0, 1]], 100).await?;
    cluster.take_over().await?;
    run.step("an old tool deletes the topic, and clients go on writing to it");
    cluster.zookeeper.write(vec![ZkOp::create(DELETION, "", ZkAcl::world_all())]).await?;
    check_ignored(run, &cluster, "`status` names the request as ignored", &[IGNORED_DELETION]).await;
    cluster.client.write(0, "doomed", 0, 100).await?;

    run.step("the controller is lost, and its znodes are deleted");
    cluster.controllers.kill();
    cluster.zookeeper.write(vec![ZkOp::delete("/migration", None)]).await?;
    cluster.zookeeper.delete_controller().await?;
    let is_idle =
        async || cluster.zookeeper.list_children("/admin/delete_topics").await.is_ok_and(|topics| topics.is_empty());
    wait_until("the brokers' controller has removed the request", is_idle).await?;
    cluster.check_works().await
}

/// Checks that `status` comes to list exactly these paths, which are sorted.
async fn check_ignored(run: &ScenarioRun, cluster: &TestCluster<'_>, promise: &str, expected: &[&str]) {
    let mut listed = Vec::new();
    let is_listed = holds_within(REACTION_MAX, async || {
        let status = cluster.read_status().await;
        let requests = status["ignored_requests"].as_array().into_iter().flatten();
        listed = requests.filter_map(|request| request["path"].as_str()).map(str::to_owned).collect();
        listed.sort();
        status["driver_state"] == "DUAL_WRITE" && listed == expected
    })
    .await;
    run.check(promise, is_listed, format_args!("it lists {listed:?}"));
}
