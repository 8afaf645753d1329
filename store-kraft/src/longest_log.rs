//! Tests that a member with a shorter log neither wins nor disturbs an election.

use std::collections::BTreeMap;

use fencing::QuorumMembership as _;
use metadata_core::id::NodeId;
use metadata_core::log::{AppendRequest, MetadataLog as _};
use metadata_core::store::TransactionPart;

use crate::full_disk::{config, three_voters, wait_for};
use crate::{KraftLog, KraftLogOptions};

async fn start_all(options: &BTreeMap<NodeId, KraftLogOptions>) -> BTreeMap<NodeId, KraftLog> {
    let mut logs = BTreeMap::new();
    for (id, options) in options {
        logs.insert(*id, KraftLog::open(options.clone()).await.unwrap());
    }
    logs
}

fn leads(logs: &BTreeMap<NodeId, KraftLog>) -> Option<NodeId> {
    logs.iter().find(|(_, log)| log.voters().len() == 3 && log.active().is_some()).map(|(id, _)| *id)
}

async fn append_one(log: &KraftLog) {
    let epoch = log.active().unwrap();
    let expected = Some(log.extent().end_offset);
    log.append(AppendRequest { epoch, expected, txn: TransactionPart::None, records: vec![config(1)] }).await.unwrap();
}

/// The leader dies, and the first candidate lacks its last entries.
#[tokio::test(flavor = "multi_thread")]
async fn a_candidate_with_a_shorter_log_costs_no_epoch() {
    let dir = tempfile::tempdir().unwrap();
    let options = three_voters(dir.path());
    let mut logs = start_all(&options).await;
    let leader = wait_for(|| leads(&logs)).await;
    let [shorter, longer] = options.keys().copied().filter(|id| *id != leader).collect::<Vec<_>>()[..] else {
        panic!()
    };
    logs.remove(&shorter).unwrap().shutdown().await.unwrap();
    append_one(&logs[&leader]).await;

    let epoch = logs[&leader].active().unwrap();
    logs[&longer].raft.runtime_config().elect(false);
    logs.remove(&leader).unwrap().shutdown().await.unwrap();
    logs.insert(shorter, KraftLog::open(options[&shorter].clone()).await.unwrap());
    tokio::time::sleep(options[&shorter].peers.as_ref().unwrap().timeouts.election_max * 3).await;
    assert_eq!(logs[&shorter].quorum().epoch, epoch);
    logs[&longer].raft.runtime_config().elect(true);
    assert_eq!(wait_for(|| leads(&logs)).await, longer);
    for (_, log) in logs {
        log.shutdown().await.unwrap();
    }
}

/// A removed member no longer hears from the others, lacks entries, and asks for votes again and again.
#[tokio::test(flavor = "multi_thread")]
async fn a_removed_voter_does_not_depose_the_leader() {
    let dir = tempfile::tempdir().unwrap();
    let logs = start_all(&three_voters(dir.path())).await;
    let leader = wait_for(|| leads(&logs)).await;
    let removed = *logs.keys().find(|id| **id != leader).unwrap();
    let epoch = logs[&leader].active();
    logs[&leader].remove_voter(removed).await.unwrap();
    append_one(&logs[&leader]).await;
    for _ in 0..3 {
        logs[&removed].raft.trigger().elect(false).await.unwrap();
        append_one(&logs[&leader]).await;
    }
    assert_eq!(logs[&leader].active(), epoch);
    for (_, log) in logs {
        log.shutdown().await.unwrap();
    }
}
