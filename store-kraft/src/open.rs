//! Opens a data directory: verifies it, repairs it, and starts the log.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use kafka_log::damage::LogError;
use kafka_log::disk::FileSystem;
use kafka_log::layout::{DirectoryLayout, partition_metadata};
use kafka_log::lock::DirectoryLock;
use kafka_log::properties::random_directory_id;
use kafka_log::quorum_state::QuorumState;
use kafka_log::read::{batch_ending_at, replay};
use kafka_log::snapshot::{SnapshotReader, list_snapshots, remove_unfinished, write_snapshot};
use kafka_log::writer::{KnownLogState, LogSegments, SegmentWriter};
use kafka_log::{FileDamage, MetaProperties};
use metadata_core::error::{Error, ErrorKind, Result, WriteOutcome};
use metadata_core::id::{DirectoryId, KRaftLeaderEpoch, NodeId, Offset};
use metadata_core::image::MetadataImage;
use metadata_core::log::{LeaderAndEpoch, SnapshotId};
use openraft::async_runtime::WatchReceiver as _;
use parking_lot::Mutex;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};

use crate::cache::ImageCache;
use crate::error::unavailable;
use crate::format;
use crate::health::LogHealth;
use crate::kraft_log::{KraftLog, ShutdownHandles};
use crate::map::file::PersistentMap;
use crate::options::{KraftLogOptions, PeerOptions, SEGMENT_BYTES_MAX, SEGMENT_BYTES_MIN};
use crate::peer::announcer::{AnnouncementSource, OwnAnnouncement, announce};
use crate::peer::dialer::PeerDialer;
use crate::peer::incoming_snapshot::IncomingSnapshot;
use crate::peer::network::PeerNetwork;
use crate::peer::roster::{OwnIdentity, PeerRoster};
use crate::peer::security::TransportSecurity;
use crate::peer::server::{PeerServer, serve};
use crate::quorum::apply::{SidecarImages, StateMachine, epoch_of};
use crate::quorum::back_off::back_off;
use crate::quorum::change::MemberChanges;
use crate::quorum::config::raft_config;
use crate::quorum::lead::LeadershipTracker;
use crate::quorum::machine::{MachineHandle, MachineLimits, MachineParts};
use crate::quorum::members::QuorumMembers;
use crate::quorum::propose::{AppendProposer, CommitTimes};
use crate::quorum::recent::RecentImages;
use crate::quorum::types::{MemberAddress, Raft, RaftNodeId, StoredMembership, raft_id};
use crate::quorum::view::AppliedView;
use crate::raftlog::{self, OpenedRaftLog, RaftLogStore};
use crate::sidecar::{Sidecar, StoredSnapshot};
use crate::supervision::TaskSupervisor;
use crate::watermark::WatermarkCommitter;

/// The size at which a segment of Raft's log is closed.
const RAFT_SEGMENT_BYTES: u64 = 64 << 20;

/// What was found and repaired when the log was opened.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
#[doc(hidden)]
pub struct RecoveryReport {
    /// The end of Raft's log was torn by an interrupted append that was never acknowledged. It was cut.
    pub torn_raft_log: Option<FileDamage>,
    /// The end of the Kafka log was torn. It was cut and rewritten from Raft's log.
    pub torn_kafka_log: Option<FileDamage>,
    /// What was wrong with the newest snapshot, if it was written again from the log.
    pub rebuilt_snapshot: Option<String>,
    /// How many bytes of the Kafka log were cut, torn or not, and rewritten from Raft's log.
    pub rewritten_bytes: u64,
    /// The end (exclusive) of the image from which the log was replayed, instead of from its start.
    pub replayed_from: Offset,
    /// What was wrong with the cache, if it was set aside and is being rebuilt.
    pub cache: Option<String>,
}

/// Communication with the other controllers.
pub(crate) struct PeerServices {
    /// The address where this controller listens.
    pub(crate) listens_at: SocketAddr,
    pub(crate) dialer: Arc<PeerDialer>,
    pub(crate) roster: Arc<PeerRoster>,
    pub(crate) announcing: Arc<AnnouncementSource>,
}

/// The parts that communicate with peers, before Raft is started.
struct PeerSetup {
    listener: TcpListener,
    listens_at: SocketAddr,
    security: TransportSecurity,
    dialer: Arc<PeerDialer>,
    roster: Arc<PeerRoster>,
}

/// The content of the directory, verified and repaired.
pub(crate) struct RecoveredDirectory {
    layout: DirectoryLayout,
    directory_id: DirectoryId,
    lock: Arc<DirectoryLock>,
    pub(crate) raft_log: OpenedRaftLog,
    pub(crate) sidecar: Sidecar,
    log: SegmentWriter,
    pub(crate) images: SidecarImages,
    pub(crate) map: PersistentMap,
    pub(crate) cache: Option<Arc<ImageCache>>,
    pub(crate) recovery: RecoveryReport,
}

/// A log whose threads and tasks are running.
pub(crate) struct StartedLog {
    pub(crate) log: KraftLog,
    /// Whether this controller is the only voter, now or once the quorum is formed.
    pub(crate) is_only_voter: bool,
}

/// Opens the log.
pub(crate) async fn open(disk: FileSystem, options: KraftLogOptions) -> Result<StartedLog> {
    // Listen first: if that fails, nothing has been changed.
    let listener = match &options.peers {
        Some(peers) => Some((listen(peers).await?, load_transport_security(peers)?)),
        None => None,
    };
    let recover = {
        let disk = disk.clone();
        let options = options.clone();
        move || recover_directory(&disk, &options)
    };
    let recovered = tokio::task::spawn_blocking(recover).await.map_err(unavailable)?;
    let recovered = recovered.map_err(|error| add_rebuild_advice(error, &options))?;
    start(disk, options, listener, recovered).await
}

/// Adds to a `Corrupt` error how to rebuild this controller from the others, if it has peers. The advice warns against
/// an old copy of the directory, because a voter must never forget its votes and acknowledgements.
fn add_rebuild_advice(error: Error, options: &KraftLogOptions) -> Error {
    if error.kind() != ErrorKind::Corrupt || options.peers.is_none() {
        return error;
    }
    let id = options.node_id;
    let dir = options.data_dir.display();
    let damage = std::error::Error::source(&error).and_then(|source| source.downcast_ref::<FileDamage>());
    let what = match damage {
        Some(damage) => damage.to_string(),
        None => error.to_string(),
    };
    let message = format!(
        "{what}; the other controllers go on without this one. To rebuild it, remove controller {id} from the quorum, set \
         {dir} aside, start the controller on a new data directory so that it waits to be added, and add it. Do not put an \
         older copy of the directory in its place: it lacks records that this controller acknowledged, and the quorum could \
         lose them"
    );
    Error::not_applied(ErrorKind::Corrupt, message)
}

async fn listen(peers: &PeerOptions) -> Result<TcpListener> {
    peers.timeouts.check()?;
    // In the stored membership a space ends the address, so the log could not be read again.
    if let Some(address) = peers.voters.values().find(|address| address.contains(' ')) {
        return Err(Error::not_applied(
            ErrorKind::Invalid,
            format!("the voter's address {address:?} contains a space"),
        ));
    }
    TcpListener::bind(peers.listen.as_str()).await.map_err(|error| {
        let message =
            format!("can't listen for other controllers at {}: {error}; choose another address", peers.listen);
        Error::not_applied(ErrorKind::Unavailable, message).with_source(error)
    })
}

fn load_transport_security(peers: &PeerOptions) -> Result<TransportSecurity> {
    match &peers.security {
        crate::options::PeerSecurity::Plaintext => Ok(TransportSecurity::Plaintext),
        #[cfg(feature = "tls")]
        crate::options::PeerSecurity::Tls(files) => {
            Ok(TransportSecurity::Tls(crate::peer::tls::PeerIdentity::read(files)?))
        }
    }
}

pub(crate) fn recover_directory(disk: &FileSystem, options: &KraftLogOptions) -> Result<RecoveredDirectory> {
    let layout = DirectoryLayout::new(&options.data_dir);
    let path = layout.meta_properties();
    let not_formatted = || {
        let message =
            format!("{} is not a data directory: it has no meta.properties; format it first", layout.root().display());
        Error::not_applied(ErrorKind::Invalid, message)
    };
    if !path.is_file() {
        return Err(not_formatted());
    }

    let lock = Arc::new(DirectoryLock::acquire(&layout.lock())?);
    let properties = MetaProperties::read(&path)?.ok_or_else(not_formatted)?;
    properties.check_owner(&path, options.node_id, &options.cluster_id)?;
    refuse_foreign_log(&layout)?;

    for dir in [layout.partition(), layout.raft()] {
        disk.create_dir(&dir)?;
        remove_unfinished(disk, &dir)?;
    }
    check_topic_id(disk, &layout)?;
    if !layout.empty_snapshot().is_file() {
        disk.create(&layout.empty_snapshot())?;
    }
    let sidecar = read_sidecar(disk, &layout)?;

    let segment_bytes = options.segment_bytes.clamp(SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX);
    let epochs = sidecar.epochs();
    let mut raft_log = OpenedRaftLog::open(disk, &layout.raft(), RAFT_SEGMENT_BYTES)?;
    check_reaches_applied(&layout, &sidecar, &raft_log)?;
    check_vote(&layout, &raft_log, options.peers.is_some())?;
    check_no_foreign_leader(&layout, &raft_log)?;
    let map = PersistentMap::read(&layout.raft(), sidecar.map)?;
    map.remove_obsolete_files(disk, &layout.raft())?;
    let known_state =
        KnownLogState { end: Offset(sidecar.end_offset), epochs: &epochs, restarted_at: Offset(sidecar.restarted_at) };
    let (log, cut) = SegmentWriter::open(disk, &layout.partition(), segment_bytes, known_state)?;

    let mut recovery = RecoveryReport::default();
    if let Some(torn) = raft_log.torn.take() {
        tracing::warn!(bytes = torn.bytes, "Raft's log was torn and is cut: {}", torn.place);
        recovery.torn_raft_log = Some(torn.place);
    }
    if let Some(cut) = cut {
        recovery.rewritten_bytes = cut.bytes;
        if let Some(torn) = &cut.torn {
            tracing::warn!(bytes = cut.bytes, "the Kafka log was torn and is written again from Raft's log: {torn}");
        }
        recovery.torn_kafka_log = cut.torn;
    }
    if let Some(snapshot) = &sidecar.snapshot {
        recovery.rebuilt_snapshot = rebuild_if_damaged(disk, &layout, &log, snapshot.id())?;
    }

    let cache = open_cache(options, &layout, &lock, &mut recovery);
    let images = rebuild_images(&layout, &sidecar, &log, cache.as_deref(), &mut recovery).inspect_err(|_| {
        // The cache's thread keeps the directory locked.
        if let Some(cache) = &cache {
            cache.close();
        }
    })?;

    let directory_id = match properties.directory_id {
        Some(id) => id,
        None => {
            // Files of old Kafka versions have no directory id. From now on, the other controllers identify this one by
            // it.
            let new_id = random_directory_id()?;
            MetaProperties { directory_id: Some(new_id), ..properties }.write(disk, &path)?;
            new_id
        }
    };
    Ok(RecoveredDirectory { layout, directory_id, lock, raft_log, sidecar, log, images, map, cache, recovery })
}

/// Checks that `partition.metadata` names the metadata topic, and writes the file if it is missing. Kafka refuses the
/// directory of another topic, so we must not write to one.
fn check_topic_id(disk: &FileSystem, layout: &DirectoryLayout) -> Result<()> {
    let path = layout.partition_metadata();
    let expected = partition_metadata();
    match std::fs::read_to_string(&path) {
        Ok(found) if found.split_whitespace().eq(expected.split_whitespace()) => Ok(()),
        Ok(_) => {
            let message =
                format!("{} does not belong to the metadata topic; use another data directory", path.display());
            Err(Error::not_applied(ErrorKind::Invalid, message))
        }
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(disk.replace(&path, expected.as_bytes())?),
        Err(error) => Err(unavailable(format!("can't read {}: {error}", path.display()))),
    }
}

/// Refuses a directory that has a Kafka log but no sidecar. This program did not write that log, so it must not change
/// it.
fn refuse_foreign_log(layout: &DirectoryLayout) -> Result<()> {
    if Sidecar::read(&layout.raft())?.is_some() || !format::holds_a_log(layout)? {
        return Ok(());
    }
    let log = layout.partition();
    let sidecar = Sidecar::path(&layout.raft());
    let message = format!(
        "{} holds a log, but {} is missing: another program wrote it, or the directory is incomplete; use another data \
         directory, or restore this one from a backup",
        log.display(),
        sidecar.display()
    );
    Err(Error::not_applied(ErrorKind::Invalid, message))
}

/// Reads the sidecar. A directory that was formatted by Kafka's own tool does not have one yet.
fn read_sidecar(disk: &FileSystem, layout: &DirectoryLayout) -> Result<Sidecar> {
    if let Some(sidecar) = Sidecar::read(&layout.raft())? {
        return Ok(sidecar);
    }
    format::write_sidecar(disk, layout)?;
    Ok(Sidecar::default())
}

/// Checks that Raft's log reaches the last applied entry. Whatever was applied was committed, and therefore synced, so
/// a Raft log that ends earlier has lost acknowledged entries.
///
/// The exception is a log that was replaced by a received snapshot, if the process was stopped before the log was
/// purged. openraft then purges the rest now.
pub(crate) fn check_reaches_applied(
    layout: &DirectoryLayout,
    sidecar: &Sidecar,
    raft_log: &OpenedRaftLog,
) -> Result<()> {
    let last = raft_log.last().map(|last| last.index);
    let was_replaced_by_snapshot = sidecar.snapshot.as_ref().is_some_and(|StoredSnapshot { base }| {
        base.applied == sidecar.applied && base.position.end_offset == sidecar.restarted_at
    });
    if was_replaced_by_snapshot {
        return Ok(());
    }
    match sidecar.applied {
        Some(applied) if last.is_none_or(|last| last < applied.index) => {
            let last = match last {
                Some(last) => format!("it ends with entry {last}"),
                None => "it is empty".to_owned(),
            };
            let reason = format!("entry {} of Raft's log was applied, but {last}", applied.index);
            Err(FileDamage { file: layout.raft(), position: 0, offset: None, reason }.into())
        }
        _ => Ok(()),
    }
}

/// Checks that the saved vote fits Raft's log. A node saves its vote in a term before it writes an entry of that term.
/// A node that forgot its vote could vote twice in a term, or start a term again in which it was already the leader.
///
/// In a quorum of one, the first entry is written before the first vote. So a vote without entries is damage: the log
/// would have no members, and the election would never end. With peers it is not, because a node that is not a member
/// yet may have voted for another.
fn check_vote(layout: &DirectoryLayout, raft_log: &OpenedRaftLog, has_peers: bool) -> Result<()> {
    let vote_term = raft_log.term();
    let (file, reason) = match raft_log.last().map(|last| last.leader_id.term) {
        None if vote_term > 0 && !has_peers => {
            (layout.raft(), format!("the vote is of term {vote_term}, and Raft's log has lost all of its entries"))
        }
        Some(entry_term) if entry_term > vote_term => {
            let reason =
                format!("Raft's log has an entry of term {entry_term}, but the vote is lost or of term {vote_term}");
            (raftlog::vote_path(&layout.raft()), reason)
        }
        _ => return Ok(()),
    };
    Err(FileDamage { file, position: 0, offset: None, reason }.into())
}

/// Refuses a directory that one of Kafka's KRaft controllers has taken over. That controller may have written records
/// that Raft's log does not contain, and that we would cut. It is recognized by the epoch that it stores in
/// `quorum-state` before it writes any record.
fn check_no_foreign_leader(layout: &DirectoryLayout, raft_log: &OpenedRaftLog) -> Result<()> {
    let path = layout.quorum_state();
    let Some(epoch) = QuorumState::read_epoch(&path)? else { return Ok(()) };
    let known = epoch_of(raft_log.term());
    if epoch <= known {
        return Ok(());
    }
    let message = format!(
        "{} has epoch {epoch}, but this controller has only seen {known}: another controller went on with this log; let \
         it continue, or restore the data directory from a backup",
        path.display()
    );
    Err(Error::not_applied(ErrorKind::Invalid, message))
}

fn open_cache(
    options: &KraftLogOptions,
    layout: &DirectoryLayout,
    lock: &Arc<DirectoryLock>,
    recovery: &mut RecoveryReport,
) -> Option<Arc<ImageCache>> {
    if !options.cache {
        return None;
    }
    let (cache, trouble) = ImageCache::open(&layout.cache(), Arc::clone(lock));
    recovery.cache = trouble;
    cache.map(Arc::new)
}

/// The image at the log's end, and the one before an open transaction. Both are replayed from the newest suitable
/// snapshot or cached image.
fn rebuild_images(
    layout: &DirectoryLayout,
    sidecar: &Sidecar,
    log: &SegmentWriter,
    cache: Option<&ImageCache>,
    recovery: &mut RecoveryReport,
) -> Result<SidecarImages> {
    let offset_before_begin = sidecar.transaction.as_ref().map(|open| Offset(open.before.position.end_offset));
    let latest = offset_before_begin.unwrap_or(log.end());
    let base = match load_cached(log, cache, latest, recovery) {
        Some(image) => image,
        None => load_newest_snapshot(layout, log, latest)?,
    };
    recovery.replayed_from = base.position().end_offset;

    let mut at_begin = base.clone();
    let end = replay(log.segments(), &layout.partition(), base, log.end(), |image| {
        if Some(image.position().end_offset) == offset_before_begin {
            at_begin = image.clone();
        }
    })?;
    Ok(SidecarImages { end, before: at_begin })
}

/// The cached image, if it belongs to this log and does not end after `latest` (exclusive end).
fn load_cached(
    log: &SegmentWriter,
    cache: Option<&ImageCache>,
    latest: Offset,
    recovery: &mut RecoveryReport,
) -> Option<MetadataImage> {
    let cache = cache?;
    let mark_of = |position| batch_ending_at(&log.segments(), log.start(), position);
    match cache.load(latest, mark_of) {
        Ok(image) => image,
        Err(trouble) => {
            tracing::warn!(%trouble, "the cached image is not used");
            recovery.cache = Some(trouble.to_string());
            None
        }
    }
}

/// Writes a snapshot again from the log if its file is damaged or missing, and returns what was wrong. The cache would be enough
/// to start, but brokers and other controllers get this file, and would fail on it while this controller seems healthy.
fn rebuild_if_damaged(
    disk: &FileSystem,
    layout: &DirectoryLayout,
    log: &SegmentWriter,
    id: SnapshotId,
) -> Result<Option<String>> {
    // The snapshot of an empty log has no content.
    if id.end_offset == Offset::ZERO {
        return Ok(None);
    }
    let dir = layout.partition();
    let Err(damage) = SnapshotReader::open(&dir.join(id.file_name())).and_then(SnapshotReader::verify) else {
        return Ok(None);
    };

    // If there is no earlier image to replay from, return the snapshot's damage, because that is what the operator
    // needs to know.
    let from_the_start = || (log.start() == Offset::ZERO).then(MetadataImage::empty);
    let earlier = load_newest_snapshot(layout, log, id.end_offset.plus(-1)).ok().or_else(from_the_start);
    let Some(earlier) = earlier else { return Err(damage.into()) };

    let image = replay(log.segments(), &dir, earlier, id.end_offset, |_| {})?;
    if image.position() != id.position() {
        return Err(damage.into());
    }
    write_snapshot(disk, &dir, &image).map_err(unavailable)?;
    tracing::warn!("a snapshot was written again from the log; check the disk: {damage}");
    Ok(Some(damage.to_string()))
}

fn load_newest_snapshot(layout: &DirectoryLayout, log: &SegmentWriter, latest: Offset) -> Result<MetadataImage> {
    let dir = layout.partition();
    let usable = |end: Offset| end >= log.start() && end <= latest;
    let newest = list_snapshots(&dir)?.into_iter().rev().find(|id| usable(id.end_offset));
    if let Some(id) = newest {
        let reader = SnapshotReader::open(&dir.join(id.file_name()))?;
        return Ok(reader.load(id.position())?);
    }
    if log.start() == Offset::ZERO {
        return Ok(MetadataImage::empty());
    }
    let reason = format!("the log starts here, and there is no snapshot to begin with up to offset {latest}");
    Err(LogError::from(FileDamage { file: dir, position: 0, offset: Some(log.start()), reason }).into())
}

/// A random number by which other controllers distinguish this process from an earlier one with the same id.
fn draw_incarnation() -> Result<u64> {
    let mut bytes = [0; 8];
    getrandom::fill(&mut bytes).map_err(unavailable)?;
    Ok(u64::from_be_bytes(bytes))
}

async fn set_up_peers(
    disk: &FileSystem,
    options: &KraftLogOptions,
    layout: &DirectoryLayout,
    directory_id: DirectoryId,
    (listener, security): (TcpListener, TransportSecurity),
) -> Result<PeerSetup> {
    let listens_at = listener.local_addr().map_err(unavailable)?;
    let own = OwnIdentity {
        cluster_id: options.cluster_id.clone(),
        node_id: options.node_id,
        directory_id: Some(directory_id),
        incarnation: draw_incarnation()?,
        ended_logs: options.peers.iter().flat_map(|peers| &peers.ended_logs).copied().collect(),
    };
    let disk = disk.clone();
    let raft_dir = layout.raft();
    let roster =
        tokio::task::spawn_blocking(move || PeerRoster::open(&disk, &raft_dir, own)).await.map_err(unavailable)??;
    let roster = Arc::new(roster);
    let configured = options.peers.as_ref().map(|peers| peers.voters.clone()).unwrap_or_default();
    let dialer = Arc::new(PeerDialer::new(Arc::clone(&roster), security.clone(), configured));
    Ok(PeerSetup { listener, listens_at, security, dialer, roster })
}

async fn start(
    disk: FileSystem,
    options: KraftLogOptions,
    listener: Option<(TcpListener, TransportSecurity)>,
    recovered: RecoveredDirectory,
) -> Result<StartedLog> {
    let RecoveredDirectory { layout, directory_id, lock, raft_log, sidecar, log, images, map, cache, recovery } =
        recovered;
    let own = raft_id(options.node_id);
    let health = LogHealth::new();
    let segments = log.segments();
    let mut threads = LogThreads { cache: cache.clone(), ..LogThreads::default() };
    let timeouts = options.peers.as_ref().map(|peers| peers.timeouts).unwrap_or_default();
    let applied_members = QuorumMembers::from(StoredMembership::from(sidecar.membership.clone()).membership());
    let config = match raft_config(&options, &applied_members.voters) {
        Ok(config) => Arc::new(config),
        Err(error) => return Err(threads.abandon_start(error).await),
    };

    let peer_setup = match listener {
        None => None,
        Some(listener) => match set_up_peers(&disk, &options, &layout, directory_id, listener).await {
            Ok(setup) => Some(setup),
            Err(error) => return Err(threads.abandon_start(error).await),
        },
    };

    let (raft_log, thread) = match RaftLogStore::start(raft_log, health.clone(), Arc::clone(&lock)) {
        Ok(started) => started,
        Err(error) => return Err(threads.abandon_start(unavailable(error)).await),
    };
    threads.raft_log = Some(thread);

    // The log's id is the one that was committed, not one that was only written here.
    let committed_log_id = applied_members.log_id();
    let durable = watch::Sender::new(sidecar.applied.map(|applied| applied.index));
    let raft_log = raft_log.with_purge_limit(durable.subscribe());
    let held = watch::Sender::new(sidecar.hold.map(Offset));
    let watermark = watch::Sender::new(None);
    let state = StateMachine::new(sidecar, log, images, map, raft_log.table());
    let view = watch::Sender::new(AppliedView::default());
    let view_receiver = view.subscribe();

    let limits = MachineLimits {
        sidecar_every: options.sidecar_every,
        snapshot_every: options.snapshot_every,
        retention: options.retention_bytes,
        hold: options.hold_bytes,
    };
    let recent = Arc::new(RecentImages::default());
    let parts = MachineParts {
        state,
        disk,
        layout: layout.clone(),
        limits,
        view,
        watermark: watermark.clone(),
        recent: Arc::clone(&recent),
        health: health.clone(),
        durable,
        lock,
    };

    let (machine, thread) = match MachineHandle::start(parts) {
        Ok(started) => started,
        Err(error) => {
            drop(raft_log);
            return Err(threads.abandon_start(error.into()).await);
        }
    };
    threads.applying = Some(thread);

    let configured = configured_members(&options);
    let network =
        PeerNetwork { dialer: peer_setup.as_ref().map(|setup| Arc::clone(&setup.dialer)), health: health.clone() };
    let election_timeout = Duration::from_millis(config.election_timeout_max);
    let raft = match start_raft(own, config, network, raft_log, machine.clone(), &configured).await {
        Ok(raft) => raft,
        Err(error) => {
            // The error of the thread that failed has more details than Raft's.
            let error = match health.stopped() {
                Some(stopped) => stopped.error(WriteOutcome::NotApplied),
                None => error,
            };
            drop(machine);
            return Err(threads.abandon_start(error).await);
        }
    };

    let initial = LeaderAndEpoch { leader: None, epoch: KRaftLeaderEpoch(0), active: false };
    let (leadership, leadership_receiver) = watch::channel(initial);
    let members = QuorumMembers::from(raft.metrics().borrow_watched().membership_config.membership());
    let (members, members_receiver) = watch::channel(members);
    let is_only_voter = {
        let current = members_receiver.borrow();
        let voters: Vec<_> =
            if current.all.is_empty() { configured.keys().collect() } else { current.voters.iter().collect() };
        voters == [&options.node_id]
    };
    if let Some(setup) = &peer_setup {
        let current = members_receiver.borrow();
        let members = if current.all.is_empty() { &configured } else { &current.all };
        setup.roster.set_members(members, committed_log_id);
    }

    let resigning = watch::Sender::new(None);
    let changes = MemberChanges::new(raft.clone());
    let leadership_tracker = LeadershipTracker {
        raft: raft.clone(),
        own: options.node_id,
        health: health.clone(),
        view: view_receiver.clone(),
        leadership,
        members,
        roster: peer_setup.as_ref().map(|setup| Arc::clone(&setup.roster)),
        configured,
        unconfirmed_max: timeouts.unconfirmed_max(),
        directory_id,
        resigning: resigning.subscribe(),
        committed_log_id,
        changes: changes.clone(),
    };

    let (appends, arriving) = mpsc::unbounded_channel();
    let commits = Arc::new(CommitTimes::default());
    let proposer = AppendProposer {
        raft: raft.clone(),
        health: health.clone(),
        leadership: leadership_receiver.clone(),
        arriving,
        commits: Arc::clone(&commits),
    };

    let announcement = OwnAnnouncement::new(options.announcement.clone());
    let supervisor = TaskSupervisor { health: health.clone(), raft: raft.clone() };
    let watermark = WatermarkCommitter { raft: raft.clone(), view: view_receiver.clone(), known: watermark };
    let mut tasks = vec![
        supervisor.attend("tracking the leader", leadership_tracker.run()),
        supervisor.attend("committing ZooKeeper's position", watermark.clone().run()),
        supervisor.attend("election backoff", back_off(raft.clone(), election_timeout)),
    ];
    if let Some(cache) = cache.clone() {
        let follow = update_cache_after_snapshots(cache, Arc::clone(&segments), view_receiver.clone());
        tasks.push(supervisor.attend("caching the image", follow));
    }

    let peers = peer_setup.map(|setup| {
        let PeerSetup { listener, listens_at, security, dialer, roster } = setup;
        let announcing = Arc::new(AnnouncementSource {
            announcement: announcement.clone(),
            view: view_receiver.clone(),
            leadership: leadership_receiver.clone(),
            held: held.clone(),
            machine: machine.clone(),
        });
        let server = PeerServer {
            raft: raft.clone(),
            roster: Arc::clone(&roster),
            dialer: Arc::clone(&dialer),
            announcing: Arc::clone(&announcing),
            security,
            snapshot: IncomingSnapshot::default(),
        };
        tasks.push(supervisor.attend("answering other controllers", serve(listener, Arc::new(server))));
        let announce = announce(Arc::clone(&dialer), Arc::clone(&announcing));
        tasks.push(supervisor.attend("sending announcements to other controllers", announce));
        PeerServices { listens_at, dialer, roster, announcing }
    });

    let proposer = tokio::spawn(proposer.run());
    let shutdown_handles = ShutdownHandles { proposer, threads };

    let log = KraftLog {
        options,
        directory_id,
        layout,
        health,
        recovery,
        segments,
        view: view_receiver,
        recent,
        leadership: leadership_receiver,
        appends: Mutex::new(Some(appends)),
        commits,
        raft,
        machine,
        members: members_receiver,
        announcement,
        resigning,
        changes,
        held,
        watermark,
        peers,
        supervisor,
        tasks,
        shutdown_handles: Mutex::new(Some(shutdown_handles)),
        threads: None,
    };
    Ok(StartedLog { log, is_only_voter })
}

/// The members of a new quorum: only this controller, unless the options have others.
fn configured_members(options: &KraftLogOptions) -> BTreeMap<NodeId, MemberAddress> {
    match &options.peers {
        None => BTreeMap::from([(options.node_id, MemberAddress::default())]),
        Some(peers) => peers.voters.iter().map(|(id, address)| (*id, MemberAddress::at(address))).collect(),
    }
}

/// Stores the image after each snapshot.
async fn update_cache_after_snapshots(
    cache: Arc<ImageCache>,
    segments: Arc<LogSegments>,
    mut view: watch::Receiver<AppliedView>,
) {
    let mut finished = view.borrow().snapshots_finished;
    while view.wait_for(|view| view.snapshots_finished > finished).await.is_ok() {
        let (image, start) = {
            let view = view.borrow_and_update();
            finished = view.snapshots_finished;
            (view.image.clone(), view.start)
        };
        let cache = Arc::clone(&cache);
        let segments = Arc::clone(&segments);
        // Finding the batch reads the log. If it fails, no image is cached.
        let _ = tokio::task::spawn_blocking(move || store_image(&cache, &segments, start, image)).await;
    }
}

/// Stores an image if its last batch is in the log.
pub(crate) fn store_image(cache: &ImageCache, segments: &Arc<LogSegments>, start: Offset, image: MetadataImage) {
    if let Some(mark) = batch_ending_at(segments, start, image.position()) {
        cache.store(image, mark);
    }
}

/// Starts Raft, and forms the quorum if it is new. If it fails, Raft has stopped.
async fn start_raft(
    own: RaftNodeId,
    config: Arc<openraft::Config>,
    network: PeerNetwork,
    raft_log: RaftLogStore,
    machine: MachineHandle,
    configured: &BTreeMap<NodeId, MemberAddress>,
) -> Result<Raft> {
    let has_peers = network.dialer.is_some();
    let election_timeout = Duration::from_millis(config.election_timeout_max);
    let raft = Raft::new(own, config, network, raft_log, machine).await.map_err(unavailable)?;
    let started = start_voting(&raft, own, has_peers, election_timeout, configured).await;
    if let Err(error) = started {
        let _ = raft.shutdown().await;
        return Err(error);
    }
    Ok(raft)
}

/// Forms the quorum if it is new, and this controller is one of its voters. Otherwise checks that a controller without
/// peers is the only voter.
async fn start_voting(
    raft: &Raft,
    own: RaftNodeId,
    has_peers: bool,
    election_timeout: Duration,
    configured: &BTreeMap<NodeId, MemberAddress>,
) -> Result<()> {
    let members: BTreeMap<_, _> = configured.iter().map(|(id, member)| (raft_id(*id), member.clone())).collect();
    if raft.is_initialized().await.map_err(unavailable)? {
        let voters: Vec<_> = raft.metrics().borrow_watched().membership_config.voter_ids().collect();
        if !has_peers && voters != [own] {
            let ids = voters.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
            let message = format!(
                "this log belongs to a quorum with the voters {ids}: configure this controller's listener and the voters' addresses"
            );
            return Err(Error::not_applied(ErrorKind::Invalid, message));
        }
        return Ok(());
    }

    // A new quorum of one elects itself when it is initialized. A quorum of several is initialized by its first voter.
    // The others wait and then do the same, in case the first one is not running.
    let Some(rank) = members.keys().position(|id| *id == own) else { return Ok(()) };
    if rank == 0 {
        return raft.initialize(members).await.map_err(unavailable);
    }
    let raft = raft.clone();
    let wait = election_timeout.saturating_mul(u32::try_from(rank).unwrap_or(u32::MAX));
    drop(tokio::spawn(async move {
        tokio::time::sleep(wait).await;
        if let Ok(false) = raft.is_initialized().await
            && let Err(error) = raft.initialize(members).await
        {
            tracing::debug!(%error, "the quorum was formed meanwhile");
        }
    }));
    Ok(())
}

/// The threads of a log. They hold the directory's lock, so stopping the log must wait for them.
#[derive(Default)]
pub(crate) struct LogThreads {
    raft_log: Option<JoinHandle<()>>,
    applying: Option<JoinHandle<()>>,
    cache: Option<Arc<ImageCache>>,
}

impl LogThreads {
    /// Waits until all threads have ended. All handles to Raft's log and to the state machine must have been dropped or
    /// closed. `before_cache_closes` is called just before the cache is closed, and may store an image in it.
    pub(crate) async fn join(self, before_cache_closes: impl FnOnce(&ImageCache) + Send + 'static) {
        let join = tokio::task::spawn_blocking(move || {
            for thread in [self.applying, self.raft_log].into_iter().flatten() {
                let _ = thread.join();
            }
            if let Some(cache) = self.cache {
                before_cache_closes(&cache);
                cache.close();
            }
        });
        let _ = join.await;
    }

    /// Waits until all threads have ended, and returns `error`, so that a failed start leaves the directory unlocked.
    async fn abandon_start(self, error: Error) -> Error {
        self.join(|_| ()).await;
        error
    }
}
