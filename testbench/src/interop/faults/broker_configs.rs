//! A client changes the configs of all brokers, and happens to pick our controller for that, as it may pick any broker.

use cluster::{
    ClusterFixture as _, ClusterSetup, REACTION_MAX, ScenarioRun, TestCluster, change_of_all_brokers, holds_within,
};
use diagnostics::Failure;

/// A config of single brokers, one that is not dynamic, a step that is too large for a thread pool, and a valid change.
const CHANGES: [(&str, &str); 4] = [
    ("listener.name.plaintext.ssl.key.password", "not-a-secret"),
    ("num.partitions", "5"),
    ("num.io.threads", "500"),
    ("log.retention.ms", "172800000"),
];

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = TestCluster::start(run, ClusterSetup::brokers(2).relaying_clients()).await?;
    cluster.fill_topic("orders", &[&[0, 1]], 100).await?;
    let before = ask_controller(&cluster).await?;
    cluster.take_over().await?;
    let after = ask_controller(&cluster).await?;
    run.check("each change is answered as before", after == before, format_args!("codes {before:?}, then {after:?}"));
    let agrees = async || cluster.attempt("tool verify").await.is_ok_and(|output| output.succeeded());
    run.check("ZooKeeper and the log agree", holds_within(REACTION_MAX, agrees).await, "according to `tool verify`");
    cluster.check_works().await
}

/// The error code for each change.
async fn ask_controller(cluster: &TestCluster<'_>) -> Result<Vec<i16>, Failure> {
    let mut codes = Vec::new();
    for (name, value) in CHANGES {
        let request = change_of_all_brokers(name, value);
        let response = cluster.client.ask_controller(0, &request, 1).await?;
        codes.extend(response.responses.iter().map(|result| result.error_code));
    }
    Ok(codes)
}
