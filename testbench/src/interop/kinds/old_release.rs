//! Brokers of Kafka 2.8 with two disks each, on their own release of ZooKeeper.

use cluster::{ClusterFixture as _, ScenarioRun, TestCluster};
use diagnostics::Failure;
use testbed::kafka::TestedRelease;
use zk_servers::ZooKeeperRelease;

use super::cluster_in_use::{ClusterInUse, usual_setup};

async fn begin(run: &ScenarioRun) -> Result<ClusterInUse<'_>, Failure> {
    let setup = usual_setup(TestedRelease::V2_8, ZooKeeperRelease::V3_5)
        .broker_setting("authorizer.class.name", "kafka.security.auth.SimpleAclAuthorizer");
    ClusterInUse::begin(TestCluster::start(run, setup.log_dirs(2)).await?).await
}

pub(super) async fn with_agent(run: &ScenarioRun) -> Result<(), Failure> {
    let in_use = begin(run).await?;

    let check = in_use.cluster.attempt("check --rehearse=false --json").await?;
    let is_told = check.succeeded() && ["OLD_RELEASE", "CLIENTS_COUNTED"].iter().all(|code| check.has_finding(code));
    run.check("`check` names the release, and has the brokers' counts of requests", is_told, &check);
    in_use.finish().await
}

pub(super) async fn run_without_agent(run: &ScenarioRun) -> Result<(), Failure> {
    let mut in_use = begin(run).await?;
    in_use.cluster.edit_file("\nagent = ", "\n# agent = ")?;
    let check = in_use.check().await?;
    run.check("with neither way `check` refuses", check.was_refused_with("AGENT_UNUSABLE"), &check);
    in_use.cluster.use_interim_release().await?;
    let killed = in_use.cluster.kill_at("migrate --yes", "start_old_broker").await?;
    run.check("`migrate` is killed while a broker is down", killed.is_none(), "at its first start");
    in_use.cluster.drop_waiting_commands().await?;
    in_use.enter("after the upgrade", "migrate --yes --until takeover").await?;
    let starts = in_use.cluster.broker_starts();
    run.check("each broker was restarted once on ZooKeeper", starts == [1, 1], format_args!("{starts:?}"));
    in_use.finish().await
}
