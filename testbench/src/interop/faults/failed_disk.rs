//! One of the two disks of a broker in ZooKeeper mode fails after the takeover.
//!
//! The broker keeps running, and only leaves a note in `/log_dir_event_notification`. If its dead replicas stay in the
//! ISRs, the restart of the other broker makes them the only members, and the good copies are truncated to nothing once
//! the disk is replaced.

use std::fs;

use cluster::{ClusterFixture as _, ClusterSetup, REACTION_MAX, ScenarioRun, TestCluster, holds_within};
use diagnostics::Failure;

/// What a broker logs once it has given up a log directory (`LogManager.handleLogDirFailure`).
const GIVEN_UP: &str = "Stopping serving logs in dir";

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    // A broker notices the failure when it next writes this checkpoint.
    let setup =
        ClusterSetup::brokers(2).log_dirs(2).broker_setting("replica.high.watermark.checkpoint.interval.ms", "500");
    let mut cluster = TestCluster::start(run, setup).await?;
    // Each replica goes to the disk that has fewer, so `spared` is alone on its disk.
    cluster.fill_topic("led", &[&[1, 0]], 1000).await?;
    cluster.fill_topic("spared", &[&[1, 0]], 1000).await?;
    cluster.fill_topic("followed", &[&[0, 1]], 1000).await?;
    cluster.take_over().await?;

    run.step("a disk of broker 1 fails");
    let mut disk = cluster.brokers[1].find_replica_dir("led-0")?;
    disk.pop();
    let is_affected = |topic: &&str| disk.join(format!("{topic}-0")).exists();
    let (affected, spared): (Vec<_>, Vec<_>) = ["led", "spared", "followed"].into_iter().partition(is_affected);
    let broken = fs::rename(&disk, run.folder.join("failed-disk")).and_then(|()| fs::write(&disk, ""));
    broken.map_err(Failure::unwritten(&disk))?;
    cluster.brokers[1].wait_for_log(GIVEN_UP).await?;

    let mut shown = Vec::new();
    let have_left = holds_within(REACTION_MAX, async || {
        shown = cluster.client.read_metadata(0).await.map(|seen| seen.partitions).unwrap_or_default();
        let without_broker_1 = shown.iter().filter(|partition| partition.leader == Some(0) && partition.isr == [0]);
        without_broker_1.filter(|partition| affected.contains(&partition.topic.as_str())).count() == affected.len()
    })
    .await;
    let seen = shown.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ");
    run.check("the replicas on that disk lose their leadership and leave the ISRs", have_left, &seen);
    let stay = shown
        .iter()
        .filter(|partition| spared.contains(&partition.topic.as_str()) && partition.isr.contains(&1))
        .count();
    run.check("the replicas on the other disk stay in the ISRs", stay > 0 && stay == spared.len(), &seen);
    let status = cluster.attempt("status --details").await?;
    run.check("`status` names a partition on that disk", status.mentions("led-0"), &status);

    if check_restart_is_refused(&cluster, "`migrate` does not restart the broker with the only good copies").await? {
        let written = cluster.client.write(0, "led", 0, 10).await;
        let seen = match &written {
            Ok(()) => "10 acknowledged".to_owned(),
            Err(failure) => failure.to_string(),
        };
        run.check("clients can write while the disk is broken", written.is_ok(), seen);
        cluster.start_controllers().await?;
        let names_it = async || cluster.read_status().await.to_string().contains("led-0");
        let is_known = holds_within(REACTION_MAX, names_it).await;
        run.check("the next controller knows of the disk too", is_known, "according to its status");
        cluster.wait_for_dual_write().await?;
        check_restart_is_refused(&cluster, "and allows no restart either").await?;
    }

    run.step("the disk is replaced with an empty one, and broker 1 is restarted");
    cluster.brokers[1].stop().await?;
    fs::remove_file(&disk).map_err(Failure::unwritten(&disk))?;
    cluster.brokers[1].start().await?;
    cluster.check_works().await?;
    let migrate = cluster.attempt("migrate --yes --brokers 1").await?;
    run.check("the roll can go on", migrate.succeeded(), &migrate);
    cluster.check_health().await;
    Ok(())
}

/// Returns whether broker 0 was left alone.
async fn check_restart_is_refused(cluster: &TestCluster<'_>, promise: &str) -> Result<bool, Failure> {
    let migrate = cluster.attempt("migrate --yes --brokers 0 --within 10").await?;
    let is_left_alone = cluster.broker_starts().is_empty();
    cluster.run.check(promise, is_left_alone && migrate.was_refused() && migrate.blames("led-0"), &migrate);
    Ok(is_left_alone)
}
