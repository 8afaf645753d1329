//! Tests a disk that becomes full at any point in a log's life.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use fencing::QuorumMembership as _;
use kafka_log::disk::FileSystem;
use kafka_log::layout::DirectoryLayout;
use kafka_log::lock::DirectoryLock;
use metadata_core::error::{Error, ErrorKind, WriteOutcome};
use metadata_core::id::{NodeId, Offset};
use metadata_core::image::ConfigResource;
use metadata_core::log::{AppendRequest, MetadataLog};
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::{ConfigRecord, VersionedRecord};
use metadata_core::store::TransactionPart;

use crate::{KraftLog, KraftLogOptions, PeerOptions, QuorumTimeouts};

pub(crate) const NODE: NodeId = NodeId(1);

pub(crate) fn options(dir: &Path) -> KraftLogOptions {
    let mut options = KraftLogOptions::new(dir, NODE, "cluster");
    // Write sidecars and snapshots all the time, but use no cache: how sled reacts to a broken disk does not matter
    // here.
    options.sidecar_every = 500;
    options.snapshot_every = 2_000;
    options.cache = false;
    options
}

pub(crate) fn config(number: i64) -> VersionedRecord {
    let record = ConfigRecord {
        resource_type: 2,
        resource_name: format!("topic-{number}"),
        name: "retention.ms".into(),
        value: Some("1".repeat(100)),
        ..Default::default()
    };
    VersionedRecord::new(record, 0)
}

fn resource(number: i64) -> ConfigResource {
    ConfigResource::topic(format!("topic-{number}"))
}

/// What was acknowledged before the failure, and how it was reported.
struct ReportedFailure {
    acknowledged: Offset,
    /// The offset at which the first failed append would have been written.
    attempted: Offset,
    error: Error,
}

/// Appends until an append fails.
async fn append_until_full(disk: FileSystem, dir: &Path) -> ReportedFailure {
    let none = Offset(0);
    let log = match KraftLog::open_on(disk, options(dir)).await {
        Ok(log) => log,
        // Everything that was started has ended.
        Err(error) => {
            DirectoryLock::acquire(&DirectoryLayout::new(dir).lock()).unwrap();
            return ReportedFailure { acknowledged: none, attempted: none, error };
        }
    };

    let mut acknowledged = none;
    let epoch = log.extent().epochs.last().unwrap().0;
    let (attempted, error) = loop {
        let expected = log.extent().end_offset;
        let append = AppendRequest {
            epoch,
            expected: Some(expected),
            txn: TransactionPart::None,
            records: vec![config(expected.0)],
        };
        match log.append(append).await {
            Ok(position) => acknowledged = position.end_offset,
            Err(error) => break (expected, error),
        }
    };
    // Every caller learns that the log has stopped, and a shutdown afterwards does not hang.
    assert!(log.wait_for_leadership(None).await.is_err());
    assert!(log.shutdown().await.is_err());
    ReportedFailure { acknowledged, attempted, error }
}

#[tokio::test]
async fn a_full_disk_is_told_by_file_and_loses_nothing_that_was_acknowledged() {
    let mut outcomes = BTreeMap::new();
    for room in (0..14_000).step_by(487) {
        let dir = tempfile::tempdir().unwrap();
        KraftLog::format(dir.path(), NODE, "cluster", MetadataVersion::V3_9_IV0).unwrap();
        let ReportedFailure { acknowledged, attempted, error } =
            append_until_full(FileSystem::with_room(room), dir.path()).await;
        assert_eq!(error.kind(), ErrorKind::Unavailable, "room {room}: {error}");
        assert!(error.to_string().contains("make room"), "room {room}: {error}");
        assert!(error.to_string().contains(&dir.path().display().to_string()), "room {room}: {error}");

        let log = KraftLog::open(options(dir.path())).await.unwrap();
        for offset in 1..acknowledged.0 {
            assert!(log.image().config(&resource(offset)).is_some(), "room {room}: offset {offset} was acknowledged");
        }
        if attempted > Offset(0) {
            let applied = log.image().config(&resource(attempted.0)).is_some();
            assert!(!applied || error.outcome() == WriteOutcome::Unknown, "room {room}: {error}");
            *outcomes.entry(format!("{:?}", error.outcome())).or_insert(0) += 1;
        }
        log.shutdown().await.unwrap();
    }
    assert!(outcomes.contains_key("Unknown"), "{outcomes:?}");
}

#[tokio::test]
async fn a_snapshot_without_room_is_refused_by_file_and_the_log_goes_on() {
    let dir = tempfile::tempdir().unwrap();
    KraftLog::format(dir.path(), NODE, "cluster", MetadataVersion::V3_9_IV0).unwrap();
    let mut options = options(dir.path());
    options.snapshot_every = u64::MAX;
    options.sidecar_every = u64::MAX;
    // A snapshot repeats the records of the log, after a header.
    let disk = FileSystem::with_room(9_000);
    let log = KraftLog::open_on(disk, options.clone()).await.unwrap();
    let epoch = log.extent().epochs.last().unwrap().0;
    let append = |expected: i64| {
        log.append(AppendRequest {
            epoch,
            expected: Some(Offset(expected)),
            txn: TransactionPart::None,
            records: (0..20).map(|number| config(expected + number)).collect(),
        })
    };

    append(1).await.unwrap();
    let error = log.take_snapshot().await.unwrap_err();
    assert!(error.to_string().contains(".checkpoint.part") && error.to_string().contains("make room"), "{error}");
    assert_eq!(error.kind(), ErrorKind::Unavailable);
    assert!(log.wait_for_leadership(None).await.unwrap().active);
    // The partly written snapshot is deleted, so there is room again.
    let partition = dir.path().join("__cluster_metadata-0");
    let names = std::fs::read_dir(partition).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    assert_eq!(names.filter(|name| name.ends_with(".part")).collect::<Vec<_>>(), [""; 0]);
    let position = log.append(AppendRequest {
        epoch,
        expected: Some(Offset(21)),
        txn: TransactionPart::None,
        records: vec![config(21)],
    });
    assert_eq!(position.await.unwrap().end_offset, Offset(22));
    let _ = log.shutdown().await;
}

/// The disk fills up during shutdown: the reported reason must be the disk, not the shutdown.
#[tokio::test]
async fn a_last_sync_that_fails_is_told_by_file() {
    let dir = tempfile::tempdir().unwrap();
    KraftLog::format(dir.path(), NODE, "cluster", MetadataVersion::V3_9_IV0).unwrap();
    let disk = FileSystem::with_room(1 << 20);
    let log = KraftLog::open_on(disk.clone(), options(dir.path())).await.unwrap();
    disk.fill();
    let error = log.shutdown().await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Unavailable);
    assert!(error.to_string().contains("sidecar.tmp") && error.to_string().contains("make room"), "{error}");
    KraftLog::open(options(dir.path())).await.unwrap().shutdown().await.unwrap();
}

/// Formats the directories of three voters, and returns the options to open each with.
pub(crate) fn three_voters(dir: &Path) -> BTreeMap<NodeId, KraftLogOptions> {
    let ids = [NodeId(3000), NodeId(3001), NodeId(3002)];
    // Below the range that is used for outgoing connections.
    static TAKEN: AtomicUsize = AtomicUsize::new(0);
    let first = usize::try_from(std::process::id()).unwrap() * 7 + TAKEN.fetch_add(1, Ordering::Relaxed) * 100;
    let mut free = (30_000..32_000u16).cycle().skip(first % 2_000);
    let mut address = || {
        let port = free.find(|port| std::net::TcpListener::bind(("127.0.0.1", *port)).is_ok()).unwrap();
        format!("127.0.0.1:{port}")
    };

    let voters: BTreeMap<_, _> = ids.map(|id| (id, address())).into();
    let opened = ids.map(|id| {
        let data_dir = dir.join(id.to_string());
        KraftLog::format(&data_dir, id, "cluster", MetadataVersion::V3_9_IV0).unwrap();
        let mut peers = PeerOptions::new(&voters[&id], voters.clone());
        peers.timeouts = QuorumTimeouts {
            heartbeat: Duration::from_millis(100),
            election_min: Duration::from_millis(300),
            election_max: Duration::from_millis(600),
        };
        let mut options = KraftLogOptions::new(&data_dir, id, "cluster");
        options.peers = Some(peers);
        (id, options)
    });
    opened.into()
}

/// One of three controllers, the leader or a follower, runs out of disk space.
#[tokio::test(flavor = "multi_thread")]
async fn a_voter_with_a_full_disk_stops_and_the_others_go_on() {
    for the_leader in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let mut members = BTreeMap::new();
        for (id, options) in three_voters(dir.path()) {
            let disk = FileSystem::with_room(1 << 30);
            members.insert(id, (disk.clone(), KraftLog::open_on(disk, options).await.unwrap()));
        }
        let leads = |members: &BTreeMap<NodeId, (FileSystem, KraftLog)>| {
            members.iter().find(|(_, (_, log))| log.voters().len() == 3 && log.active().is_some()).map(|(id, _)| *id)
        };
        let leader = wait_for(|| leads(&members)).await;
        let full = if the_leader { leader } else { *members.keys().find(|id| **id != leader).unwrap() };

        members[&full].0.fill();
        // Append until it stops.
        let mut number = 0;
        let mut acknowledged = Vec::new();
        while members[&full].1.wait_for_leadership(None).await.is_ok() {
            let Some(leader) = leads(&members) else { continue };
            let log = &members[&leader].1;
            let Some(epoch) = log.active() else { continue };
            let expected = log.extent().end_offset;
            number += 1;
            let append = AppendRequest {
                epoch,
                expected: Some(expected),
                txn: TransactionPart::None,
                records: vec![config(number)],
            };
            if log.append(append).await.is_ok() {
                acknowledged.push(number);
            }
        }
        let (_, stopped) = members.remove(&full).unwrap();
        let error = stopped.shutdown().await.unwrap_err();
        assert!(error.to_string().contains("make room"), "{error}");

        let next = wait_for(|| leads(&members)).await;
        let log = &members[&next].1;
        let append = AppendRequest {
            epoch: log.active().unwrap(),
            expected: Some(log.extent().end_offset),
            txn: TransactionPart::None,
            records: vec![config(10_000)],
        };
        log.append(append).await.unwrap();
        for number in acknowledged {
            assert!(log.image().config(&resource(number)).is_some(), "{number} was acknowledged");
        }
        for (_, (_, log)) in members {
            log.shutdown().await.unwrap();
        }
    }
}

/// Waits until `find` returns a value.
pub(crate) async fn wait_for<T>(find: impl Fn() -> Option<T>) -> T {
    let finding = async {
        loop {
            if let Some(found) = find() {
                return found;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), finding).await.unwrap()
}
