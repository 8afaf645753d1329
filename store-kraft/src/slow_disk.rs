//! Tests that controllers with slow disks can elect a leader.

use std::collections::BTreeMap;
use std::time::Duration;

use fencing::QuorumMembership as _;
use kafka_log::disk::FileSystem;
use metadata_core::id::NodeId;

use crate::KraftLog;
use crate::full_disk::{three_voters, wait_for};

/// A vote takes four syncs, which is longer than the time after which the first voter becomes a candidate again.
#[tokio::test(flavor = "multi_thread")]
async fn voters_whose_votes_take_longer_than_an_election_wait_for_them() {
    let dir = tempfile::tempdir().unwrap();
    let mut logs = BTreeMap::new();
    for (id, options) in three_voters(dir.path()) {
        let slow = FileSystem::slow(Duration::from_millis(100));
        logs.insert(id, KraftLog::open_on(slow, options).await.unwrap());
    }
    let leads = |logs: &BTreeMap<NodeId, KraftLog>| {
        logs.iter().find(|(_, log)| log.voters().len() == 3 && log.active().is_some()).map(|(id, _)| *id)
    };
    let first = wait_for(|| leads(&logs)).await;
    logs.remove(&first).unwrap().shutdown().await.unwrap();
    wait_for(|| leads(&logs)).await;
    for (_, log) in logs {
        log.shutdown().await.unwrap();
    }
}
