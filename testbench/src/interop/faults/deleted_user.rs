//! One of several SCRAM users is deleted, and then a broker starts in KRaft mode.
//!
//! If it reads the removal together with the copy, it may lose all other users (`ScramDelta.apply`). That happens if
//! the deleted one comes first in a Java hash table, as `frank` does here.

use cluster::{ClusterFixture as _, ClusterSetup, ScenarioRun, TestCluster, failed, wait_until};
use diagnostics::Failure;
use kafka_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kafka_protocol::messages::{AlterUserScramCredentialsRequest, DescribeUserScramCredentialsRequest};
use kafka_protocol::protocol::StrBytes;
use testbed::kafka::check_codes;

const KEPT: [&str; 5] = ["alice", "bob", "carol", "dave", "erin"];
const DELETED: &str = "frank";
const SHA_256: i8 = 1;

/// The user is deleted before the brokers' restarts, so the removal comes from ZooKeeper.
pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = prepare(run).await?;
    delete_user(&cluster).await?;
    cluster.migrate_broker(0, "").await?;
    check_users(run, &cluster).await
}

/// It is deleted by Kafka's controller, before a broker has written a snapshot.
pub(super) async fn run_after_hand_over(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = prepare(run).await?;
    cluster.migrate("--until hand-over").await?;
    delete_user(&cluster).await?;
    cluster.brokers[0].stop().await?;
    cluster.brokers[0].start_in_kraft_mode().await?;
    check_users(run, &cluster).await
}

async fn prepare(run: &ScenarioRun) -> Result<TestCluster<'_>, Failure> {
    let cluster = TestCluster::start(run, ClusterSetup::brokers(2)).await?;
    cluster.fill_topic("orders", &[&[0, 1], &[1, 0]], 10).await?;
    let upsertion = |name| {
        let credential = ScramCredentialUpsertion::default().with_name(StrBytes::from_static_str(name));
        credential
            .with_mechanism(SHA_256)
            .with_iterations(4096)
            .with_salt(vec![1; 16].into())
            .with_salted_password(vec![2; 32].into())
    };
    let users = KEPT.into_iter().chain([DELETED]).map(upsertion).collect();
    alter(&cluster, AlterUserScramCredentialsRequest::default().with_upsertions(users)).await?;
    cluster.take_over().await.map(|()| cluster)
}

async fn delete_user(cluster: &TestCluster<'_>) -> Result<(), Failure> {
    let deletion =
        ScramCredentialDeletion::default().with_name(StrBytes::from_static_str(DELETED)).with_mechanism(SHA_256);
    alter(cluster, AlterUserScramCredentialsRequest::default().with_deletions(vec![deletion])).await?;
    wait_until("the user is gone", async || list_users(cluster).await.is_ok_and(|users| users == KEPT)).await
}

async fn alter(cluster: &TestCluster<'_>, request: AlterUserScramCredentialsRequest) -> Result<(), Failure> {
    let response = cluster.client.ask_controller(0, &request, 0).await;
    response
        .and_then(|response| check_codes(response.results.iter().map(|result| result.error_code)))
        .map_err(failed("users can't be changed"))
}

/// The users that broker 0 knows, sorted.
async fn list_users(cluster: &TestCluster<'_>) -> Result<Vec<String>, Failure> {
    let response = cluster.client.ask(0, &DescribeUserScramCredentialsRequest::default().with_users(None), 0).await?;
    let mut users: Vec<_> = response.results.iter().map(|result| result.user.to_string()).collect();
    users.sort();
    Ok(users)
}

async fn check_users(run: &ScenarioRun, cluster: &TestCluster<'_>) -> Result<(), Failure> {
    let users = list_users(cluster).await?;
    run.check("the broker knows every user but the deleted one", users == KEPT, format_args!("it knows {users:?}"));
    cluster.check_works().await
}
