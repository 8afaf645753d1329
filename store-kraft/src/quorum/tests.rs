//! Runs openraft's own test suite for stores, and tests behaviour of the state machine that only other members can
//! trigger.

use std::collections::BTreeMap;
use std::sync::Arc;

use kafka_log::batch::BatchBuilder;
use kafka_log::disk::FileSystem;
use kafka_log::epochs::EpochCheckpoint;
use kafka_log::layout::DirectoryLayout;
use kafka_log::lock::DirectoryLock;
use kafka_log::writer::{KnownLogState, SegmentWriter};
use metadata_core::error::ErrorKind;
use metadata_core::id::{KRaftLeaderEpoch, NodeId, Offset, Position, TimestampMs};
use metadata_core::image::{MetadataDelta, MetadataImage};
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::{NoOpRecord, VersionedRecord};
use openraft::testing::log::{StoreBuilder, Suite};
use openraft::{ChangeMembers, StorageError};
use tokio::sync::watch;

use super::apply::{SidecarImages, StateMachine};
use super::machine::{MachineError, MachineHandle, MachineLimits, MachineParts};
use super::proposal::{ApplyOutcome, ProposedBatch, ProposedTxn, RaftProposal};
use super::types::{MemberAddress, QuorumSeal, RaftEntry, RaftMembership, RaftPayload, RaftTypes, log_id};
use super::view::AppliedView;
use crate::codec::ByteBlob;
use crate::health::LogHealth;
use crate::map::file::PersistentMap;
use crate::map::{MapProposal, QuorumMap};
use crate::open::check_reaches_applied;
use crate::raftlog::{OpenedRaftLog, RaftLogStore, StoredLogId};
use crate::sidecar::{Sidecar, SnapshotSource, StoredSnapshot};
use crate::{KraftLog, KraftLogOptions, StandingOrder};

struct Builder;

impl StoreBuilder<RaftTypes, RaftLogStore, MachineHandle, tempfile::TempDir> for Builder {
    async fn build(&self) -> Result<(tempfile::TempDir, RaftLogStore, MachineHandle), StorageError<RaftTypes>> {
        Ok(built(FileSystem::default(), LogHealth::new()))
    }
}

/// A new log without Raft running on it.
fn built(disk: FileSystem, health: LogHealth) -> (tempfile::TempDir, RaftLogStore, MachineHandle) {
    let dir = tempfile::tempdir().unwrap();
    let layout = DirectoryLayout::new(dir.path());
    disk.create_dir(&layout.partition()).unwrap();
    disk.create_dir(&layout.raft()).unwrap();
    let lock = Arc::new(DirectoryLock::acquire(&layout.lock()).unwrap());
    let kept = KnownLogState { end: 0.into(), epochs: &EpochCheckpoint::EMPTY, restarted_at: 0.into() };
    let (log, _) = SegmentWriter::open(&disk, &layout.partition(), 1 << 20, kept).unwrap();
    // Small segments, so that purging and truncating affect several.
    let opened = OpenedRaftLog::open(&disk, &layout.raft(), 100).unwrap();
    let (raft_log, _) = RaftLogStore::start(opened, health.clone(), Arc::clone(&lock)).unwrap();
    let images = SidecarImages { end: MetadataImage::empty(), before: MetadataImage::empty() };
    let parts = MachineParts {
        watermark: watch::Sender::new(None),
        state: StateMachine::new(Sidecar::default(), log, images, PersistentMap::default(), raft_log.table()),
        disk,
        layout,
        limits: MachineLimits { sidecar_every: 1, snapshot_every: 1 << 20, retention: 1 << 20, hold: 1 << 20 },
        view: watch::Sender::new(AppliedView::default()),
        recent: Arc::default(),
        health,
        durable: watch::Sender::new(None),
        lock,
    };
    let (machine, _) = MachineHandle::start(parts).unwrap();
    (dir, raft_log, machine)
}

#[tokio::test]
async fn openrafts_suite_for_stores_passes() {
    Suite::test_all(Builder).await.unwrap();
}

/// The member received a snapshot of epoch 7, and then an append of that epoch.
#[tokio::test]
async fn a_member_goes_on_in_the_epoch_of_the_snapshot_that_it_was_sent() {
    let (_dir, _raft_log, machine) = built(FileSystem::default(), LogHealth::new());
    let position = Position { epoch: KRaftLeaderEpoch(7), end_offset: Offset(40) };
    let image = MetadataDelta::new(&MetadataImage::empty()).apply(position, TimestampMs(5));
    let applied = Some(StoredLogId { term: 7, index: 12 });
    let base = SnapshotSource { applied, membership: Default::default(), position: position.into(), watermark: None };
    machine.install(StoredSnapshot { base }, image, QuorumMap::default()).await.unwrap();

    let mut batch = BatchBuilder::data(TimestampMs(6));
    let mut frame = Vec::new();
    VersionedRecord::new(NoOpRecord::default(), 0).encode(&mut frame).unwrap();
    batch.push(&frame).unwrap();
    let batch = ByteBlob(batch.finish(Offset(0), KRaftLeaderEpoch(0)).into());
    let batch = ProposedBatch { expected: Some(40), txn: ProposedTxn::None, batch };
    let payload = RaftPayload::Normal(RaftProposal::Append { epoch: 7, batches: vec![batch] });
    let answers = machine.apply(vec![RaftEntry { log_id: log_id(7, 13), payload }]).await.unwrap();
    let end = Position { epoch: KRaftLeaderEpoch(7), end_offset: Offset(41) };
    assert_eq!(answers, [ApplyOutcome::Batches(vec![Ok(end.into())])]);
    assert_eq!(machine.read_snapshot_source().await.unwrap().image.position(), end);
}

/// The write was already on its way when the leader sealed the log.
#[tokio::test]
async fn a_write_of_the_map_that_follows_a_final_seal_is_refused() {
    let (_dir, _raft_log, machine) = built(FileSystem::default(), LogHealth::new());
    let member = MemberAddress { seal: Some(QuorumSeal::HandedOver), ..MemberAddress::at("h:1") };
    let seal = RaftPayload::Membership(RaftMembership::from(BTreeMap::from([(1, member)])));
    let write = RaftProposal::Map(MapProposal::Ledger { replaces: None, value: ByteBlob::default() });
    let entries = vec![
        RaftEntry { log_id: log_id(1, 0), payload: seal },
        RaftEntry { log_id: log_id(1, 1), payload: RaftPayload::Normal(write) },
    ];
    assert_eq!(machine.apply(entries).await.unwrap(), [ApplyOutcome::Nothing, ApplyOutcome::Ended]);
    assert_eq!(machine.read_map().await.unwrap(), QuorumMap::default());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_ledger_of_the_first_release_counts_until_a_new_one_is_written() {
    let dir = tempfile::tempdir().unwrap();
    let node = NodeId(3000);
    KraftLog::format(dir.path(), node, "cluster", MetadataVersion::LATEST_PRODUCTION).unwrap();
    let options = KraftLogOptions::new(dir.path(), node, "cluster");
    let log = KraftLog::open(options.clone()).await.unwrap();
    let leaving = log.changes.spawn_change(|membership| {
        let with_ledger =
            |member: &MemberAddress| MemberAddress { ledger: StandingOrder::new("old"), ..member.clone() };
        Some(ChangeMembers::SetNodes(membership.nodes().map(|(id, member)| (*id, with_ledger(member))).collect()))
    });
    leaving.await.unwrap().unwrap();
    log.shutdown().await.unwrap();
    assert_eq!(Sidecar::read(&log.raft_dir()).unwrap().unwrap().map, None, "that release can still read the sidecar");

    for (found, written) in [("old", "new"), ("new", "newer")] {
        let log = KraftLog::open(options.clone()).await.unwrap();
        assert_eq!(log.ledger(), Some(found.as_bytes().to_vec()));
        log.set_ledger(written.into()).await.unwrap();
        log.shutdown().await.unwrap();
    }
}

/// A last snapshot fails after the log was told to stop.
#[tokio::test]
async fn what_asks_after_a_failure_is_told_the_failure() {
    let disk = FileSystem::with_room(1 << 20);
    let health = LogHealth::new();
    let (_dir, _raft_log, machine) = built(disk.clone(), health.clone());
    health.stop(ErrorKind::Unavailable, "it was shut down");
    disk.fill();
    machine.note_snapshot_written(StoredSnapshot::default()).await.unwrap_err();
    let MachineError(stopped) = machine.close().await.unwrap_err();
    assert_eq!(stopped.kind, ErrorKind::Unavailable);
    assert!(stopped.reason.contains("sidecar.tmp"), "{stopped}");
}

/// A process that was killed between the two steps has the snapshot, but still the old Raft log, which openraft purges
/// when it starts. Without an installed snapshot, the same state means lost entries.
#[tokio::test]
async fn a_log_that_ends_before_a_snapshot_that_was_installed_has_lost_nothing() {
    let (dir, _raft_log, machine) = built(FileSystem::default(), LogHealth::new());
    let position = Position { epoch: KRaftLeaderEpoch(7), end_offset: Offset(40) };
    let image = MetadataDelta::new(&MetadataImage::empty()).apply(position, TimestampMs(5));
    let base = SnapshotSource {
        watermark: None,
        applied: Some(StoredLogId { term: 7, index: 12 }),
        membership: Default::default(),
        position: position.into(),
    };
    machine.install(StoredSnapshot { base }, image, QuorumMap::default()).await.unwrap();
    machine.close().await.unwrap();
    let layout = DirectoryLayout::new(dir.path());
    let mut sidecar = Sidecar::read(&layout.raft()).unwrap().unwrap();
    let reopened = OpenedRaftLog::open(&FileSystem::default(), &layout.raft(), 100).unwrap();
    check_reaches_applied(&layout, &sidecar, &reopened).unwrap();
    sidecar.restarted_at = 0;
    assert_eq!(check_reaches_applied(&layout, &sidecar, &reopened).unwrap_err().kind(), ErrorKind::Corrupt);
}

/// For example, a new leader names the members while an operator begins a rollback: the rollback's seal must be kept.
#[tokio::test(flavor = "multi_thread")]
async fn a_change_of_the_members_takes_nothing_back_that_came_before_it() {
    let dir = tempfile::tempdir().unwrap();
    let node = NodeId(3000);
    let cluster = "ZcQrXrnVQj-xXqg6iQ0pGg";
    KraftLog::format(dir.path(), node, cluster, MetadataVersion::LATEST_PRODUCTION).unwrap();
    let log = KraftLog::open(KraftLogOptions::new(dir.path(), node, cluster)).await.unwrap();
    let set = |change: fn(&mut MemberAddress)| {
        log.changes.spawn_change(move |membership| {
            let mut members: BTreeMap<_, _> = membership.nodes().map(|(id, member)| (*id, member.clone())).collect();
            for member in members.values_mut() {
                change(member);
            }
            Some(ChangeMembers::SetNodes(members))
        })
    };
    // Both changes are requested before either is made.
    let changes =
        [set(|member| member.seal = Some(QuorumSeal::RollbackBegun)), set(|member| member.address = "there:1".into())];
    for change in changes {
        change.await.unwrap().unwrap();
    }
    let made = log.changes.spawn_change(|membership| {
        assert!(membership.nodes().all(|(_, member)| member.seal.is_some() && member.address == "there:1"));
        None
    });
    made.await.unwrap().unwrap();
    log.shutdown().await.unwrap();
}
