//! Brokers of Kafka 2.8 with two disks each, on their own release of ZooKeeper.

use controller::failure::Failure;
use store_zk::testkit::ZooKeeperRelease;

use super::cluster_in_use::{BROKERS, ClusterInUse, usual_spec};
use crate::harness::ScenarioRun;
use crate::kafka::{Properties, TestedRelease};

async fn begin(run: &ScenarioRun) -> Result<ClusterInUse<'_>, Failure> {
    let mut spec = usual_spec(run, ZooKeeperRelease::V3_5).await?;
    spec.brokers_of = Some(run.lab.install_kafka(TestedRelease::V2_8).await?);
    spec.extra.set("authorizer.class.name", "kafka.security.auth.SimpleAclAuthorizer");
    for id in 0..BROKERS {
        let disks = ["a", "b"].map(|disk| run.folder.join(format!("disk-{id}{disk}")).display().to_string());
        spec.own.insert(id, Properties::new().with("log.dirs", disks.join(",")));
    }
    ClusterInUse::begin(run, spec, &[], &[]).await
}

pub(super) async fn with_agent(run: &ScenarioRun) -> Result<(), Failure> {
    let in_use = begin(run).await?;
    let check = in_use.check().await?;
    let is_told = check.succeeded() && ["OLD_RELEASE", "CLIENTS_COUNTED"].iter().all(|code| check.text.contains(code));
    run.check("`check` names the release, and has the brokers' counts of requests", is_told, &check);
    in_use.finish().await
}

pub(super) async fn run_without_agent(run: &ScenarioRun) -> Result<(), Failure> {
    let mut in_use = begin(run).await?;
    in_use.machines.edit_file("\nagent = ", "\n# agent = ")?;
    let check = in_use.check().await?;
    run.check("with neither way `check` refuses", check.was_refused() && check.text.contains("AGENT_UNUSABLE"), &check);
    in_use.machines.use_interim_release().await?;
    let killed =
        in_use.machines.run_until(&mut in_use.cluster, &["migrate", "--yes"], Some("start_old_broker")).await?;
    run.check("`migrate` is killed while a broker is down", killed.is_none(), "at its first start");
    in_use.machines.drop_waiting_commands().await?;
    in_use.enter("after the upgrade", &["migrate", "--yes", "--until", "takeover"]).await?;
    let starts = Vec::from_iter(in_use.machines.broker_starts.values().copied());
    run.check("each broker was restarted once on ZooKeeper", starts == [1, 1], format_args!("{starts:?}"));
    in_use.finish().await
}
