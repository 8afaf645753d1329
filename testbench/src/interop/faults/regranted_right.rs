//! A script revokes a right and grants it again through a broker in ZooKeeper mode, and then revokes another one.
//! Meanwhile a broker in KRaft mode pauses, so it reads all three changes at once.
//!
//! If the first right returns with its old id, that broker's authorizer fails on the duplicate, and keeps the second
//! right.

use cluster::{
    ClusterFixture as _, ClusterSetup, REACTION_MAX, ScenarioRun, TestCluster, failed, holds_within, wait_until,
};
use diagnostics::Failure;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::{CreateAclsRequest, DeleteAclsRequest};
use kafka_protocol::protocol::StrBytes;
use testbed::kafka::acl::{ALLOW, ANY, LITERAL, READ, TOPIC, describe_all};
use tokio::time::{Duration, sleep};

/// Longer than a fetch waits, and than the log takes to follow ZooKeeper.
const MOMENT: Duration = Duration::from_millis(700);

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let setup = ClusterSetup::brokers(2)
        .relaying_clients()
        .broker_setting("authorizer.class.name", "kafka.security.authorizer.AclAuthorizer")
        .broker_setting("super.users", "User:ANONYMOUS");
    let cluster = TestCluster::start(run, setup).await?;
    cluster.fill_topic("orders", &[&[0, 1], &[1, 0]], 10).await?;
    cluster.migrate_broker(0, "").await?;
    // More than one, because the broker applies them in the order of a hash table.
    let kept = users("kept", 8);
    let revoked = users("revoked", 8);
    grant(&cluster, &[kept.clone(), revoked.clone()].concat()).await?;
    wait_until("broker 0 has the rights", async || {
        list_holders(&cluster).await.is_ok_and(|holders| holders.len() == 16)
    })
    .await?;

    run.step("broker 0 pauses while rights change");
    cluster.brokers[0].signal("STOP")?;
    sleep(MOMENT).await;
    revoke(&cluster, &kept).await?;
    sleep(MOMENT).await;
    grant(&cluster, &kept).await?;
    revoke(&cluster, &revoked).await?;
    sleep(MOMENT).await;
    cluster.brokers[0].signal("CONT")?;
    let mut seen = Ok(Vec::new());
    let is_right = holds_within(REACTION_MAX, async || {
        seen = list_holders(&cluster).await;
        seen.as_ref() == Ok(&kept)
    })
    .await;
    run.check("the revoked rights are gone on the broker in KRaft mode", is_right, format_args!("{seen:?}"));
    cluster.check_works().await
}

fn users(name: &str, count: u8) -> Vec<StrBytes> {
    (0..count).map(|number| StrBytes::from_string(format!("User:{name}-{number}"))).collect()
}

async fn grant(cluster: &TestCluster<'_>, users: &[StrBytes]) -> Result<(), Failure> {
    let entry = AclCreation::default()
        .with_resource_type(TOPIC)
        .with_resource_name("orders".into())
        .with_resource_pattern_type(LITERAL)
        .with_host("*".into())
        .with_operation(READ)
        .with_permission_type(ALLOW);
    let entries = users.iter().map(|user| entry.clone().with_principal(user.clone())).collect();
    let request = CreateAclsRequest::default().with_creations(entries);
    cluster.client.ask(1, &request, 1).await.map(drop).map_err(failed("rights can't be granted"))
}

async fn revoke(cluster: &TestCluster<'_>, users: &[StrBytes]) -> Result<(), Failure> {
    let filter = DeleteAclsFilter::default()
        .with_resource_type_filter(ANY)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(ANY)
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY);
    let filters = users.iter().map(|user| filter.clone().with_principal_filter(Some(user.clone()))).collect();
    let request = DeleteAclsRequest::default().with_filters(filters);
    cluster.client.ask(1, &request, 1).await.map(drop).map_err(failed("rights can't be revoked"))
}

/// The users who have a right according to the authorizer of broker 0, sorted.
async fn list_holders(cluster: &TestCluster<'_>) -> Result<Vec<StrBytes>, Failure> {
    let response = cluster.client.ask(0, &describe_all(), 1).await?;
    let mut users: Vec<_> =
        response.resources.into_iter().flat_map(|resource| resource.acls).map(|acl| acl.principal).collect();
    users.sort();
    Ok(users)
}
