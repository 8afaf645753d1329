//! Brokers of Kafka 2.8 with two disks each and a control plane listener, on the releases of ZooKeeper that have no multi-reads.

use cluster::{ClusterFixture as _, ClusterSetup, ScenarioRun, TestCluster};
use diagnostics::Failure;
use testbed::kafka::TestedRelease;
use zk_servers::ZooKeeperRelease;

use super::cluster_in_use::{ClusterInUse, usual_setup};
use super::control_plane;
use crate::interop::issuer::TestKdc;

fn describe_cluster(zookeeper: ZooKeeperRelease) -> ClusterSetup {
    usual_setup(TestedRelease::V2_8, zookeeper)
        .broker_setting("authorizer.class.name", "kafka.security.auth.SimpleAclAuthorizer")
        .log_dirs(2)
}

pub(super) async fn run_with_mtls(run: &ScenarioRun) -> Result<(), Failure> {
    let setup = control_plane::add_listener_with_mtls(run, describe_cluster(ZooKeeperRelease::V3_4))?;
    let in_use = ClusterInUse::begin(TestCluster::start(run, setup).await?).await?;
    control_plane::sign_certificates(run)?;
    control_plane::check_relay_is_required(&in_use).await?;

    let check = in_use.cluster.attempt("check --rehearse=false --json").await?;
    let is_told = check.succeeded() && ["OLD_RELEASE", "CLIENTS_COUNTED"].iter().all(|code| check.has_finding(code));
    run.check("`check` names the release, and has the brokers' counts of requests", is_told, &check);
    in_use.finish().await
}

pub(super) async fn run_with_kerberos(run: &ScenarioRun) -> Result<(), Failure> {
    let kdc = TestKdc::start(&run.lab.create_folder("kdc")?).await?;
    let setup = control_plane::add_listener_with_kerberos(&kdc, describe_cluster(ZooKeeperRelease::V3_5));
    let in_use = ClusterInUse::begin(TestCluster::start(run, setup).await?).await?;
    control_plane::issue_keytabs(&kdc, &in_use.cluster)?;

    in_use.cluster.edit_file("\nagent = ", "\n# agent = ")?;
    let check = in_use.check().await?;
    run.check("without the agent `check` refuses", check.was_refused_with("AGENT_UNUSABLE"), &check);
    in_use.cluster.edit_file("\n# agent = ", "\nagent = ")?;
    in_use.finish().await
}
