//! The map that is replicated beside the Kafka log.

use std::ops::Range;

use metadata_core::error::{ErrorKind, WriteOutcome};
use metadata_core::id::NodeId;
use metadata_core::log::MetadataLog as _;
use store_kraft::MapWriteOutcome::{Conflict, Full, Written};
use store_kraft::{KraftLog, MapChange, MapLimits, QuorumSeal};

use super::harness::*;
use super::wrong_messages::start_with_faulty_voter;

const LIMITS: MapLimits = MapLimits { entries_max: 250_000, bytes_max: 96 << 20 };

fn change(key: &str, replaces: Option<u64>) -> Vec<MapChange> {
    vec![MapChange::new(key, replaces, b"a value".to_vec())]
}

async fn add_clients(log: &KraftLog, numbers: Range<u64>) {
    let first_revision = log.applied_map().revision() + 1;
    let changes = numbers.map(|number| MapChange::new(format!("client/{number}"), None, vec![7; 150])).collect();
    assert_eq!(log.write_map(changes, LIMITS).await.unwrap(), Written { first_revision });
}

async fn wait_until_all_have_map_of(quorum: &Quorum, leader: &KraftLog) {
    let map = leader.applied_map();
    for (id, log) in quorum.logs() {
        until("it has the last write", || log.applied_map().revision() == map.revision()).await;
        assert_eq!(log.applied_map(), map, "{id}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_leader_writes_and_the_next_one_knows_every_revision() {
    let mut quorum = Quorum::of_three().await;
    let (leader, _) = quorum.leader().await;
    let own = leader.options().node_id;
    leader.set_ledger(b"back".to_vec()).await.unwrap();
    let (one, other) =
        tokio::join!(leader.write_map(change("a", None), LIMITS), leader.write_map(change("a", None), LIMITS));
    let outcomes = [one.unwrap(), other.unwrap()];
    assert!(outcomes.contains(&Written { first_revision: 1 }) && outcomes.contains(&Conflict), "{outcomes:?}");
    assert_eq!(leader.write_map(change("b", None), MapLimits { entries_max: 1, ..LIMITS }).await.unwrap(), Full);

    for (_, follower) in quorum.logs().filter(|(id, _)| *id != own) {
        let refused = follower.write_map(change("b", None), LIMITS).await.unwrap_err();
        assert_eq!((refused.kind(), refused.outcome()), (ErrorKind::ControllerFenced, WriteOutcome::NotApplied));
        assert_eq!(follower.read_map().await.unwrap_err().kind(), ErrorKind::ControllerFenced);
    }

    quorum.stop(own).await;
    let (next, _) = quorum.leader().await;
    assert_eq!(next.ledger(), Some(b"back".to_vec()));
    assert_eq!(next.write_map(change("a", None), LIMITS).await.unwrap(), Conflict);
    assert_eq!(next.write_map(change("a", Some(1)), LIMITS).await.unwrap(), Written { first_revision: 2 });
    quorum.start(own).await;
    wait_until_all_have_map_of(&quorum, &next).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_kafka_log_has_the_same_bytes_afterwards() {
    let mut quorum = Quorum::of(&[3000], &[3000]).await;
    let log = quorum.start(NodeId(3000)).await;
    let (_, epoch) = quorum.leader().await;
    let end = make_topics(&log, epoch, 0..3).await;
    // This makes the files complete up to here.
    log.take_snapshot().await.unwrap();
    let before = log_bytes(&quorum.dir_of(NodeId(3000)));
    add_clients(&log, 0..100).await;
    log.set_ledger(b"back".to_vec()).await.unwrap();
    assert_eq!(log.extent().end_offset, end);
    quorum.stop_all().await;
    assert!(!before.is_empty());
    assert_eq!(log_bytes(&quorum.dir_of(NodeId(3000))), before);
}

/// The map has more bytes than a message may have.
#[tokio::test(flavor = "multi_thread")]
async fn a_large_map_outlives_the_purge_and_a_restart_and_reaches_a_new_member_by_snapshot() {
    let first = NodeId(3000);
    let added = NodeId(3001);
    let mut quorum = Quorum::of(&[3000, 3001], &[3000]).await;
    quorum.tune = |options| options.snapshot_every = u64::MAX;
    let log = quorum.start(first).await;
    for from in (0..120_000).step_by(4_000) {
        add_clients(&log, from..from + 4_000).await;
    }
    log.set_ledger(b"back".to_vec()).await.unwrap();
    log.take_snapshot().await.unwrap();
    until("Raft's log is purged", || log.raft_dir().join("purged").exists()).await;
    // The map that is sent has this write, and so do the entries that follow the snapshot.
    assert_eq!(log.write_map(change("client/0", Some(1)), LIMITS).await.unwrap(), Written { first_revision: 120_001 });
    let map = log.applied_map();
    quorum.stop(first).await;

    let log = quorum.start(first).await;
    assert_eq!(log.read_map().await.unwrap(), map);
    quorum.start(added).await;
    log.add_voter(added, &quorum.port_of(added).to_string()).await.unwrap();
    add_clients(&log, 120_000..120_001).await;
    wait_until_all_have_map_of(&quorum, &log).await;

    let map = log.applied_map();
    quorum.stop_all().await;
    let alone = quorum.start(added).await;
    assert_eq!((alone.applied_map(), alone.ledger()), (map, Some(b"back".to_vec())));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_lags_gets_its_map_replaced_by_a_snapshot() {
    let mut quorum = Quorum::of_three().await;
    let (leader, epoch) = quorum.leader().await;
    let lagging = quorum.logs().map(|(id, _)| id).find(|id| *id != leader.options().node_id).unwrap();
    add_clients(&leader, 0..10).await;
    wait_until_all_have_map_of(&quorum, &leader).await;
    quorum.stop(lagging).await;

    for from in [10, 20] {
        add_clients(&leader, from..from + 10).await;
        leader.take_snapshot().await.unwrap();
    }
    until("Raft's log is purged", || leader.raft_dir().join("purged").exists()).await;
    let back = quorum.start(lagging).await;
    quorum.reaches(make_topics(&leader, epoch, 0..1).await).await;
    wait_until_all_have_map_of(&quorum, &leader).await;
    assert_eq!(["map-1", "map-2"].map(|name| back.raft_dir().join(name).exists()), [false, true]);
}

#[tokio::test(flavor = "multi_thread")]
async fn it_is_written_under_every_seal_but_a_final_one() {
    let mut quorum = Quorum::of(&[3000], &[3000]).await;
    let mut log = quorum.start(NodeId(3000)).await;
    for (seal, is_written) in [
        (QuorumSeal::RollbackBegun, true),
        (QuorumSeal::RolledBack, false),
        (QuorumSeal::HandOverBegun, true),
        (QuorumSeal::HandedOver, false),
        (QuorumSeal::HandOverUndone, true),
    ] {
        log.set_seal(Some(seal)).await.unwrap();
        // After a restart the leader of a sealed log is not active.
        quorum.stop_all().await;
        log = quorum.start(NodeId(3000)).await;
        let key = format!("{seal:?}");
        let written = log.write_map(change(&key, None), LIMITS).await.map(drop).map_err(|error| error.kind());
        assert_eq!(written, if is_written { Ok(()) } else { Err(ErrorKind::Invalid) }, "{seal:?}");
        assert_eq!(log.read_map().await.unwrap().get(&key).is_some(), is_written, "{seal:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_write_waits_while_a_voter_speaks_only_the_first_version() {
    // The highest version is the second number of an accepting answer to the first message.
    let (quorum, _older) = start_with_faulty_voter(|message: &mut Vec<u8>| {
        if message.starts_with(&[1, 9, 1, 0]) {
            message[5] = 1;
        }
    })
    .await;
    let older = NodeId(3002);
    let (leader, _) = quorum.leader().await;
    let is_heard = || leader.quorum().members.iter().any(|member| member.id == older && member.silent.is_some());
    until("the leader has heard from it", is_heard).await;

    let of_entry = leader.write_map(change("a", None), LIMITS).await.unwrap_err();
    let of_ledger = leader.set_ledger(b"back".to_vec()).await.unwrap_err();
    for refused in [of_entry, of_ledger] {
        assert_eq!((refused.kind(), refused.outcome()), (ErrorKind::Unavailable, WriteOutcome::NotApplied));
        assert!(refused.to_string().contains("controller 3002 runs an older zk2kraft"), "{refused}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_voter_that_is_down_does_not_hold_up_the_first_write() {
    let mut quorum = Quorum::of(&[3000, 3001, 3002], &[3000, 3001, 3002]).await;
    for id in ids(&[3000, 3001]) {
        quorum.start(id).await;
    }
    let (leader, _) = quorum.leader().await;
    assert_eq!(leader.write_map(change("a", None), LIMITS).await.unwrap(), Written { first_revision: 1 });
}
