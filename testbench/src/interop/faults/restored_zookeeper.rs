//! ZooKeeper is restored from a backup that was made before a right was revoked. All controllers lose power the
//! moment that the revocation is acknowledged, and the one that has led stays down at first.
//!
//! Brokers in ZooKeeper mode write access control entries to ZooKeeper themselves, so the log follows what it finds
//! there. It must not follow a ZooKeeper that has gone back in time, or the revoked right returns.

use std::fs;
use std::time::Duration;

use cluster::{
    ClusterFixture as _, ClusterSetup, MessageCode, REACTION_MAX, ScenarioRun, TestCluster, failed, holds_within,
    wait_until,
};
use diagnostics::Failure;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};
use kafka_protocol::protocol::StrBytes;
use testbed::files::copy_folder;
use testbed::kafka::acl::{ALLOW, LITERAL, READ, TOPIC};
use tokio::time::sleep;

/// Long enough for the controllers to have nothing left to save.
const QUIET_FOR: Duration = Duration::from_secs(2);

const PRINCIPAL: &str = "User:mallory";
const ZNODE: &str = "/kafka-acl/Topic/payments";

const ACLS_VERSION: i16 = 2;

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let setup = ClusterSetup::brokers(1)
        .controllers(3)
        .broker_setting("authorizer.class.name", "kafka.security.authorizer.AclAuthorizer")
        .broker_setting("super.users", "User:ANONYMOUS");
    let mut cluster = TestCluster::start(run, setup).await?;
    cluster.fill_topic("payments", &[&[0]], 100).await?;
    grant(&cluster, PRINCIPAL).await?;
    wait_until("the right is granted", async || is_granted_by_broker(&cluster).await == Some(true)).await?;

    // A broker in ZooKeeper mode could not connect to a ZooKeeper that is older than what it has seen.
    cluster.migrate_broker(0, "").await?;

    run.step("ZooKeeper is backed up, and then the right is revoked");
    let data = cluster.zookeeper.server.folder().join("data/version-2");
    let backup = run.folder.join("backup");
    let leader = cluster.require_leader().await?;
    sleep(QUIET_FOR).await;
    // Right after another change, controllers are in no hurry to save what ZooKeeper has confirmed.
    grant(&cluster, "User:alice").await?;
    copy_folder(&data, &backup).map_err(Failure::unwritten(&backup))?;
    revoke(&cluster).await?;
    for id in cluster.controllers.ids() {
        cluster.controllers.signal(id, "KILL")?;
    }
    check_revoked(run, "the right is revoked in ZooKeeper", is_granted_in_zookeeper(&cluster).await);

    run.step("the controllers have died, and ZooKeeper is restored");
    cluster.zookeeper.server.kill();
    fs::remove_dir_all(&data).map_err(Failure::unwritten(&data))?;
    copy_folder(&backup, &data).map_err(Failure::unwritten(&data))?;
    fs::remove_dir_all(&backup).map_err(Failure::unwritten(&backup))?;
    let restarted = cluster.zookeeper.server.restart().await;
    restarted.map_err(|error| Failure::failed("ZooKeeper does not start again").because(&error))?;
    cluster.controllers.restart(|id| id != leader)?;
    let is_named = holds_within(REACTION_MAX, async || {
        cluster.is_dual_writing().await && cluster.warns_of(MessageCode::ZookeeperRestored).await
    })
    .await;
    let warnings = cluster.read_status().await["warnings"].to_string();
    run.check("`status` says that ZooKeeper went back in time", is_named, format_args!("warnings {warnings}"));
    cluster.controllers.restart(|id| id == leader)?;
    let verify = cluster.attempt("tool verify").await?;
    run.check("`tool verify` names the difference", !verify.succeeded() && verify.mentions("payments"), &verify);
    let finalize = cluster.ask_about_finalization().await;
    run.check("the finalization is refused", finalize.was_refused(), &finalize);
    check_revoked(run, "the broker does not grant the right again", is_granted_by_broker(&cluster).await);

    if is_named {
        run.step("`tool verify --repair`, as the warning advises");
        cluster.require("tool verify --repair").await?;
        check_revoked(run, "the right is revoked in ZooKeeper again", is_granted_in_zookeeper(&cluster).await);
        cluster.check_health().await;
        let finalize = cluster.attempt("migrate --yes --until finalize").await?;
        run.check("the migration can be finalized", finalize.succeeded(), &finalize);
        check_revoked(run, "the right stays revoked", is_granted_by_broker(&cluster).await);
    }
    cluster.check_works().await
}

fn check_revoked(run: &ScenarioRun, promise: &str, is_granted: Option<bool>) {
    let seen = is_granted.map_or("no answer", |is_granted| if is_granted { "it is granted" } else { "it is revoked" });
    run.check(promise, is_granted == Some(false), seen);
}

async fn grant(cluster: &TestCluster<'_>, principal: &'static str) -> Result<(), Failure> {
    let right = AclCreation::default()
        .with_resource_type(TOPIC)
        .with_resource_name(StrBytes::from_static_str("payments"))
        .with_resource_pattern_type(LITERAL)
        .with_principal(StrBytes::from_static_str(principal))
        .with_host(StrBytes::from_static_str("*"))
        .with_operation(READ)
        .with_permission_type(ALLOW);
    let request = CreateAclsRequest::default().with_creations(vec![right]);
    cluster.client.ask(0, &request, ACLS_VERSION).await.map(drop).map_err(failed("the right is not granted"))
}

async fn revoke(cluster: &TestCluster<'_>) -> Result<(), Failure> {
    let right = DeleteAclsFilter::default()
        .with_resource_type_filter(TOPIC)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(LITERAL)
        .with_principal_filter(Some(StrBytes::from_static_str(PRINCIPAL)))
        .with_host_filter(None)
        .with_operation(READ)
        .with_permission_type(ALLOW);
    let request = DeleteAclsRequest::default().with_filters(vec![right]);
    cluster.client.ask(0, &request, ACLS_VERSION).await.map(drop).map_err(failed("the right is not revoked"))
}

async fn is_granted_by_broker(cluster: &TestCluster<'_>) -> Option<bool> {
    let request = DescribeAclsRequest::default()
        .with_resource_type_filter(TOPIC)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(LITERAL)
        .with_principal_filter(Some(StrBytes::from_static_str(PRINCIPAL)))
        .with_host_filter(None)
        .with_operation(READ)
        .with_permission_type(ALLOW);
    let response = cluster.client.ask(0, &request, ACLS_VERSION).await.ok()?;
    (response.error_code == 0).then_some(!response.resources.is_empty())
}

async fn is_granted_in_zookeeper(cluster: &TestCluster<'_>) -> Option<bool> {
    Some(cluster.zookeeper.get(ZNODE).await.ok()?.is_some_and(|rights| rights.to_string().contains(PRINCIPAL)))
}
