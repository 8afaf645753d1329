//! Reads what the programs have left, without asking them.

use std::collections::BTreeSet;
use std::fs;

use cluster::{ClusterFixture as _, FIRST_CONTROLLER, TestCluster};
use data_directory::on_disk::LogOnDisk;
use diagnostics::Failure;
use kafka_config::Properties;
use metadata_core::id::NodeId;
use metadata_core::image::MetadataImage;
use metadata_core::projection::StoreProjection as _;
use metadata_core::shell_command;
use migration::rows::RowStore;

use super::MIRROR;
use super::sqlite::Sqlite;

pub(super) fn check_backup(cluster: &TestCluster<'_>) {
    let found =
        cluster.run.run_shell(&shell_command!("find data -name '*.backup' -size +0 -perm 600")).unwrap_or_default();
    cluster.run.check("a private backup is saved before the first restart", !found.is_empty(), found.trim());
}

pub(super) async fn check_placement(cluster: &TestCluster<'_>, created: &BTreeSet<String>) -> Result<(), Failure> {
    let mut partitions = cluster.client.read_metadata(cluster.pick_broker()?).await?.partitions;
    partitions.retain(|partition| created.contains(&partition.topic));
    let count = partitions.len();
    // The placer puts a broker last while it restarts.
    let place = |partition: i32, fenced: Option<i32>| {
        let mut ring = [0, 1, 2].map(|step| (partition + step) % 3);
        ring.sort_by_key(|broker| Some(*broker) == fenced);
        ring
    };
    let choices = [None, Some(0), Some(1), Some(2)];
    partitions.retain(|found| !choices.iter().any(|fenced| found.replicas == place(found.partition, *fenced)));
    let seen = format!("{count} partitions, of which these differ: {partitions:?}");
    cluster.run.check("every partition is where the placer has put it", count > 0 && partitions.is_empty(), seen);
    Ok(())
}

pub(super) fn check_marks(cluster: &TestCluster<'_>) -> Result<(), Failure> {
    let mut versions = Vec::new();
    for dir in cluster.brokers.iter().flat_map(|broker| &broker.log_dirs) {
        versions.push(Properties::read(&dir.join("meta.properties"))?.get("version").unwrap_or_default().to_owned());
    }
    cluster.run.check("no old file can start a broker", versions == ["1"; 3], format!("versions {versions:?}"));
    Ok(())
}

fn read_image(cluster: &TestCluster<'_>) -> Result<MetadataImage, Failure> {
    let log = LogOnDisk::read(&cluster.controllers.data_dir(NodeId(FIRST_CONTROLLER)), None);
    Ok(log.map_err(Failure::from_error)?.image)
}

/// Each program's file must go from offset 0 to the same commits without a gap, although one of them was killed.
pub(super) fn check_audit_logs(cluster: &TestCluster<'_>, created: &BTreeSet<String>) -> Result<(), Failure> {
    for id in cluster.controllers.ids() {
        let text =
            fs::read_to_string(cluster.run.folder.join(format!("audit-{id}.log"))).map_err(Failure::from_error)?;
        let mut faults = Vec::new();
        let mut expected = "0";
        for line in text.lines() {
            let mut offsets = line.split(' ');
            if offsets.next() != Some(expected) {
                faults.push(format!("no line begins at {expected}"));
            }
            expected = offsets.next().unwrap_or_default();
        }
        for topic in created {
            let count = text.matches(&format!("\"{topic}\"")).count();
            if count != 1 {
                faults.push(format!("{topic} is there {count} times"));
            }
        }
        let seen = format!("{} commits up to offset {expected}; faults: {faults:?}", text.lines().count());
        cluster.run.check(
            &format!("the feed of controller {id} has no gap and no repetition"),
            faults.is_empty(),
            seen,
        );
    }
    Ok(())
}

pub(super) async fn check_mirror(cluster: &TestCluster<'_>) -> Result<(), Failure> {
    let sqlite = Sqlite::open(cluster.run.folder.join(MIRROR)).map_err(Failure::from_error)?;
    let comparison = RowStore::new("sqlite", sqlite).compare(&read_image(cluster)?, 10).await;
    let comparison = comparison.map_err(Failure::from_error)?;
    let total = comparison.total();
    cluster.run.check(
        "the mirror ends equal to the log",
        total.compared > 0 && total.divergent == 0,
        format!("{comparison:?}"),
    );
    Ok(())
}
