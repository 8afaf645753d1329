//! Tests that the voter with the longest log is elected as soon as any voter starts an election.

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
    let (epoch, expected) = (log.active().unwrap(), Some(log.extent().end_offset));
    log.append(AppendRequest { epoch, expected, txn: TransactionPart::None, records: vec![config(1)] }).await.unwrap();
}

/// The leader dies, and the first candidate lacks its last entries. In this test, the other voter's election timeout is
/// too long to wait for.
#[tokio::test(flavor = "multi_thread")]
async fn who_refuses_a_shorter_log_stands_for_election_itself() {
    let dir = tempfile::tempdir().unwrap();
    let options = three_voters(dir.path());
    let mut logs = start_all(&options).await;
    let leader = wait_for(|| leads(&logs)).await;
    let [shorter, longer] = options.keys().copied().filter(|id| *id != leader).collect::<Vec<_>>()[..] else {
        panic!()
    };
    logs.remove(&shorter).unwrap().shutdown().await.unwrap();
    append_one(&logs[&leader]).await;

    logs[&longer].raft.runtime_config().elect(false);
    logs.remove(&leader).unwrap().shutdown().await.unwrap();
    logs.insert(shorter, KraftLog::open(options[&shorter].clone()).await.unwrap());
    assert_eq!(wait_for(|| leads(&logs)).await, longer);
    for (_, log) in logs {
        log.shutdown().await.unwrap();
    }
}

/// A removed member no longer hears from the others, lacks entries, and becomes a candidate again and again.
#[tokio::test(flavor = "multi_thread")]
async fn who_was_removed_deposes_nobody() {
    let dir = tempfile::tempdir().unwrap();
    let logs = start_all(&three_voters(dir.path())).await;
    let leader = wait_for(|| leads(&logs)).await;
    let removed = *logs.keys().find(|id| **id != leader).unwrap();
    let epoch = logs[&leader].active();
    logs[&leader].remove_voter(removed).await.unwrap();
    append_one(&logs[&leader]).await;
    let term = |id| logs[&id].raft.metrics().borrow().vote.leader_id().term;
    let before = term(removed);
    wait_for(|| (term(removed) > before + 3).then_some(())).await;
    assert_eq!(logs[&leader].active(), epoch);
    for (_, log) in logs {
        log.shutdown().await.unwrap();
    }
}
