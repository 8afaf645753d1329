//! The thread that owns the applied state, and its interface for openraft and the log.
//!
//! Applying writes files and replays records, so it has its own thread: a busy or slow disk never delays Raft's
//! heartbeats.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock, mpsc};
use std::thread::JoinHandle;

use kafka_log::damage::LogError;
use kafka_log::disk::{DiskContext, DiskError, DiskResult, FileSystem};
use kafka_log::layout::DirectoryLayout;
use kafka_log::lock::DirectoryLock;
use kafka_log::quorum_state::QuorumState;
use kafka_log::snapshot::list_snapshots;
use metadata_core::error::ErrorKind;
use metadata_core::id::{NodeId, Offset};
use metadata_core::image::MetadataImage;
use metadata_core::leadership::{LogExtent, ZkWatermark};
use tokio::sync::{oneshot, watch};

use super::apply::{ApplyError, SnapshotBase, StateMachine};
use super::proposal::ApplyOutcome;
use super::recent::RecentImages;
use super::types::{LogId, RaftEntry, RaftPayload, StoredMembership, node_id};
use super::view::AppliedView;
use crate::health::{LogHealth, StopReason};
use crate::map::QuorumMap;
use crate::raftlog::EntryError;
use crate::sidecar::StoredSnapshot;

/// Size limits at which the thread does more than apply entries. All of them are in bytes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MachineLimits {
    /// The sidecar is written after this many bytes of Raft's log, which is also the most that is applied again after a
    /// crash.
    pub(crate) sidecar_every: u64,
    /// A snapshot is due after this many bytes of Raft's log.
    pub(crate) snapshot_every: u64,
    /// Above this total, old snapshots and the segments before the oldest one are removed.
    pub(crate) retention: u64,
    /// Above this total, a hold is given up.
    pub(crate) hold: u64,
}

/// A request to the thread.
enum MachineJob {
    Apply(Vec<RaftEntry>, oneshot::Sender<Result<Vec<ApplyOutcome>, MachineError>>),
    State(oneshot::Sender<(Option<LogId>, StoredMembership)>),
    SnapshotBase(oneshot::Sender<SnapshotBase>),
    SnapshotWritten(StoredSnapshot, oneshot::Sender<Result<(), MachineError>>),
    SnapshotFailed(String, oneshot::Sender<()>),
    CurrentSnapshot(oneshot::Sender<Option<StoredSnapshot>>),
    Map(oneshot::Sender<QuorumMap>),
    Install(StoredSnapshot, Box<(MetadataImage, QuorumMap)>, oneshot::Sender<Result<(), MachineError>>),
    Hold(Offset),
    Close(oneshot::Sender<Result<(), MachineError>>),
}

/// The thread failed or was closed. [`LogHealth`] may have another reason, which came first.
#[derive(Debug, Clone)]
pub(crate) struct MachineError(pub(crate) StopReason);

impl From<MachineError> for std::io::Error {
    fn from(failed: MachineError) -> Self {
        Self::other(failed.0)
    }
}

/// Sends requests to the thread. Clones use the same thread.
#[derive(Debug, Clone)]
pub(crate) struct MachineHandle {
    jobs: mpsc::Sender<MachineJob>,
    health: LogHealth,
    /// Why the thread ended, if it failed. For example, a last snapshot may fail after the log was told to stop.
    failure: Arc<OnceLock<StopReason>>,
    pub(crate) disk: FileSystem,
    pub(crate) layout: DirectoryLayout,
    /// Held while a snapshot is written, which happens outside the thread.
    pub(crate) building: Arc<tokio::sync::Mutex<()>>,
}

/// What the thread works with.
pub(crate) struct MachineParts {
    pub(crate) state: StateMachine,
    pub(crate) disk: FileSystem,
    pub(crate) layout: DirectoryLayout,
    pub(crate) limits: MachineLimits,
    pub(crate) view: watch::Sender<AppliedView>,
    /// The watermark that this member knows. The thread raises it to the committed one.
    pub(crate) watermark: watch::Sender<Option<ZkWatermark>>,
    pub(crate) recent: Arc<RecentImages>,
    pub(crate) health: LogHealth,
    /// Publishes the last entry (inclusive) up to which the applied state is durable.
    pub(crate) durable: watch::Sender<Option<u64>>,
    /// Held by the thread, so that no other process opens the directory while it is still writing.
    pub(crate) lock: Arc<DirectoryLock>,
}

impl MachineHandle {
    /// Starts the thread.
    pub(crate) fn start(parts: MachineParts) -> Result<(Self, JoinHandle<()>), DiskError> {
        let (jobs, receiver) = mpsc::channel();
        let since_snapshot = parts.state.bytes_since_snapshot();
        let kept_from = find_retained_start(&parts.layout, parts.state.log.start())?;
        let snapshot_after = bytes_until_snapshot(&parts.layout, &parts.limits)?;
        let machine = Self {
            jobs,
            health: parts.health.clone(),
            failure: Arc::default(),
            disk: parts.disk.clone(),
            layout: parts.layout.clone(),
            building: Arc::default(),
        };

        let worker = MachineWorker {
            state: parts.state,
            disk: parts.disk,
            layout: parts.layout,
            limits: parts.limits,
            view: parts.view,
            watermark: parts.watermark,
            recent: parts.recent,
            health: parts.health,
            durable: parts.durable,
            failure: Arc::clone(&machine.failure),
            kept_from,
            since_sidecar: 0,
            since_snapshot,
            snapshot_after,
            snapshots_finished: 0,
            snapshots_failed: (0, String::new()),
            _lock: parts.lock,
        };
        worker.publish();

        let root = worker.layout.root().to_owned();
        let thread = std::thread::Builder::new().name("kraft-apply".to_owned());
        let thread = thread.spawn(move || worker.run(receiver));
        Ok((machine, thread.context("start the thread for", &root)?))
    }

    async fn ask<T>(&self, job: impl FnOnce(oneshot::Sender<T>) -> MachineJob) -> Result<T, MachineError> {
        let (answer, answered) = oneshot::channel();
        // Either fails only if the thread has ended: after a failure, or after `close`.
        self.jobs.send(job(answer)).map_err(|_| self.failed())?;
        answered.await.map_err(|_| self.failed())
    }

    fn failed(&self) -> MachineError {
        let closed = || StopReason { kind: ErrorKind::Unavailable, reason: "it was closed".to_owned() };
        MachineError(self.failure.get().cloned().or_else(|| self.health.stopped()).unwrap_or_else(closed))
    }

    pub(crate) async fn apply(&self, entries: Vec<RaftEntry>) -> Result<Vec<ApplyOutcome>, MachineError> {
        self.ask(|answer| MachineJob::Apply(entries, answer)).await?
    }

    /// The last applied entry and the membership.
    pub(crate) async fn read_state(&self) -> Result<(Option<LogId>, StoredMembership), MachineError> {
        self.ask(MachineJob::State).await
    }

    /// The state for a snapshot taken now.
    pub(crate) async fn read_snapshot_source(&self) -> Result<SnapshotBase, MachineError> {
        self.ask(MachineJob::SnapshotBase).await
    }

    /// Records a snapshot that has a durable file. Once this returns, Raft's log may be purged up to it.
    pub(crate) async fn note_snapshot_written(&self, snapshot: StoredSnapshot) -> Result<(), MachineError> {
        self.ask(|answer| MachineJob::SnapshotWritten(snapshot, answer)).await?
    }

    /// Records that a snapshot could not be written. The log continues without it.
    pub(crate) async fn note_snapshot_failed(&self, reason: String) -> Result<(), MachineError> {
        self.ask(|answer| MachineJob::SnapshotFailed(reason, answer)).await
    }

    /// The newest snapshot.
    pub(crate) async fn read_current_snapshot(&self) -> Result<Option<StoredSnapshot>, MachineError> {
        self.ask(MachineJob::CurrentSnapshot).await
    }

    /// The newest map.
    pub(crate) async fn read_map(&self) -> Result<QuorumMap, MachineError> {
        self.ask(MachineJob::Map).await
    }

    /// Replaces everything by a received snapshot that has a durable file.
    pub(crate) async fn install(
        &self,
        snapshot: StoredSnapshot,
        image: MetadataImage,
        map: QuorumMap,
    ) -> Result<(), MachineError> {
        self.ask(|answer| MachineJob::Install(snapshot, Box::new((image, map)), answer)).await?
    }

    /// Keeps the log from `offset` on (inclusive), and a snapshot at or before it.
    pub(crate) fn hold(&self, offset: Offset) {
        // If the thread has ended, it removes nothing, so the hold is not needed.
        let _ = self.jobs.send(MachineJob::Hold(offset));
    }

    /// Completes the Kafka log and ends the thread.
    pub(crate) async fn close(&self) -> Result<(), MachineError> {
        self.ask(MachineJob::Close).await?
    }
}

struct MachineWorker {
    state: StateMachine,
    disk: FileSystem,
    layout: DirectoryLayout,
    limits: MachineLimits,
    view: watch::Sender<AppliedView>,
    watermark: watch::Sender<Option<ZkWatermark>>,
    recent: Arc<RecentImages>,
    health: LogHealth,
    durable: watch::Sender<Option<u64>>,
    failure: Arc<OnceLock<StopReason>>,
    /// The log can be replayed from this offset on (inclusive): all later batches exist, and so does an image to start
    /// from.
    kept_from: Offset,
    /// How many bytes of Raft's log were applied since the sidecar was written.
    since_sidecar: u64,
    /// How many bytes of Raft's log were applied since the newest snapshot, including those that never got into the
    /// Kafka log: a snapshot allows them to be purged.
    since_snapshot: u64,
    /// The next snapshot is due after this many bytes.
    snapshot_after: u64,
    snapshots_finished: u64,
    snapshots_failed: (u64, String),
    _lock: Arc<DirectoryLock>,
}

impl MachineWorker {
    fn run(mut self, jobs: mpsc::Receiver<MachineJob>) {
        for job in jobs {
            // The caller may have been cancelled in the meantime, so a failure to answer is ignored.
            match job {
                MachineJob::Apply(entries, answer) => {
                    let applied = self.apply(entries);
                    let _ = answer.send(self.report(applied));
                }
                MachineJob::State(answer) => {
                    let _ = answer.send((self.state.applied(), self.state.membership().clone()));
                }
                MachineJob::SnapshotBase(answer) => {
                    let _ = answer.send(self.state.snapshot_base());
                }
                MachineJob::SnapshotWritten(snapshot, answer) => {
                    let noted = self.note_snapshot_written(snapshot);
                    let _ = answer.send(self.report(noted));
                }
                MachineJob::SnapshotFailed(reason, answer) => {
                    tracing::error!(%reason, "a snapshot could not be written; the log goes on without it");
                    // Try again once another `snapshot_after` bytes have been applied.
                    self.since_snapshot = 0;
                    self.snapshots_failed = (self.snapshots_failed.0 + 1, reason);
                    self.publish();
                    let _ = answer.send(());
                }
                MachineJob::CurrentSnapshot(answer) => {
                    let _ = answer.send(self.state.snapshot.clone());
                }
                MachineJob::Map(answer) => {
                    let _ = answer.send(self.state.map.current.clone());
                }
                MachineJob::Install(snapshot, content, answer) => {
                    let (image, map) = *content;
                    let installed = self.install(snapshot, image, map);
                    let _ = answer.send(self.report(installed));
                }
                MachineJob::Hold(offset) => {
                    let held = self.hold(offset);
                    // The next request gets the error.
                    let _ = self.report(held);
                }
                MachineJob::Close(answer) => {
                    let closed = self.save();
                    let _ = answer.send(self.report(closed));
                    return;
                }
            }
            // After a failure nothing more is written, because the content of the files is no longer certain.
            if self.failure.get().is_some() {
                return;
            }
        }
    }

    /// Passes on a success. After an error it stops the log, and makes the thread end.
    fn report<T>(&mut self, result: Result<T, ApplyError>) -> Result<T, MachineError> {
        result.map_err(|error| {
            let kind = match &error {
                ApplyError::Log(LogError::Damage(_))
                | ApplyError::Entry(EntryError::Damage(_) | EntryError::Missing(_)) => ErrorKind::Corrupt,
                _ => ErrorKind::Unavailable,
            };
            let reason = error.to_string();
            tracing::error!(%reason, "the metadata log stops");
            self.health.stop(kind, reason.clone());
            let failure = StopReason { kind, reason };
            MachineError(self.failure.get_or_init(|| failure).clone())
        })
    }

    fn apply(&mut self, entries: Vec<RaftEntry>) -> Result<Vec<ApplyOutcome>, ApplyError> {
        let mut answers = Vec::with_capacity(entries.len());
        let mut members_changed = false;
        let migration_state = self.state.image().zk_migration_state();
        let ledger_revision = self.state.map.current.ledger_revision();
        for entry in entries {
            let bytes = entry_bytes(&entry);
            self.since_sidecar += bytes;
            self.since_snapshot += bytes;
            members_changed |= matches!(entry.payload, RaftPayload::Membership(_));
            let answer = self.state.apply(entry)?;
            if let ApplyOutcome::Started(_) = answer {
                self.write_quorum_state()?;
            }
            answers.push(answer);
        }

        // Save a change of the members at once, because it is rare, and other code reads the members from the sidecar.
        // Save a new migration state too, because a controller that restarts without a leader applies nothing, and must
        // still know whether its log has the copy. The same goes for the direction in the ledger.
        let has_new_migration_state = self.state.image().zk_migration_state() != migration_state;
        let has_new_ledger = self.state.map.current.ledger_revision() != ledger_revision;
        if members_changed
            || has_new_migration_state
            || has_new_ledger
            || self.since_sidecar >= self.limits.sidecar_every
        {
            self.save()?;
        }
        self.publish();
        Ok(answers)
    }

    /// Records a new leader in Kafka's files `quorum-state` and `leader-epoch-checkpoint`.
    fn write_quorum_state(&self) -> Result<(), ApplyError> {
        let Some(started) = self.state.started() else { return Ok(()) };
        let voters: Vec<NodeId> = self.state.membership().membership().voter_ids().map(node_id).collect();
        let state = QuorumState::new(Some(started.leader), started.epoch, &voters);
        state.write(&self.disk, &self.layout.quorum_state())?;
        Ok(self.state.log.epochs().write(&self.disk, &self.layout.leader_epoch_checkpoint())?)
    }

    /// Syncs the Kafka log and the map, then writes the sidecar.
    fn save(&mut self) -> Result<(), ApplyError> {
        self.state.log.sync()?;
        let raft_dir = self.layout.raft();
        let has_obsolete_map_file = self.state.map.save(&self.disk, &raft_dir)?;
        self.state.sidecar().write(&self.disk, &raft_dir)?;
        if has_obsolete_map_file {
            self.state.map.remove_obsolete_files(&self.disk, &raft_dir)?;
        }
        self.durable.send_replace(self.state.applied().map(|applied| applied.index));
        self.state.log.epochs().write(&self.disk, &self.layout.leader_epoch_checkpoint())?;
        self.since_sidecar = 0;
        Ok(())
    }

    fn note_snapshot_written(&mut self, snapshot: StoredSnapshot) -> Result<(), ApplyError> {
        let newer = self.state.snapshot.as_ref().is_none_or(|present| present.base.applied <= snapshot.base.applied);
        if newer {
            self.state.snapshot = Some(snapshot);
        }
        self.save()?;
        self.since_snapshot = 0;
        self.snapshot_after = bytes_until_snapshot(&self.layout, &self.limits)?;
        self.snapshots_finished += 1;
        self.enforce_retention()?;
        self.publish();
        Ok(())
    }

    fn install(&mut self, snapshot: StoredSnapshot, image: MetadataImage, map: QuorumMap) -> Result<(), ApplyError> {
        self.recent.clear();
        self.state.install(snapshot, image, map);
        self.save()?;
        self.state.log.remove_replaced()?;
        self.since_snapshot = 0;
        self.snapshot_after = bytes_until_snapshot(&self.layout, &self.limits)?;
        self.kept_from = find_retained_start(&self.layout, self.state.log.start())?;
        self.publish();
        Ok(())
    }

    /// Keeps the log from `offset` on, for a store that lags behind. The first hold is saved at once. Later ones can
    /// wait for the next sidecar, because after a crash an older hold only keeps more of the log.
    fn hold(&mut self, offset: Offset) -> Result<(), ApplyError> {
        self.recent.forget_before(offset);
        let first = self.state.hold.replace(offset).is_none();
        if first {
            self.save()?;
        }
        if self.hold_given_up() != self.view.borrow().hold_given_up {
            self.publish();
        }
        Ok(())
    }

    /// Whether anything after the hold was removed.
    fn hold_given_up(&self) -> bool {
        self.state.hold.is_some_and(|hold| hold < self.kept_from)
    }

    /// Removes old snapshots and the segments before the oldest one, while they exceed the limit
    /// (`KafkaMetadataLog.cleanSnapshots`). The newest snapshot is always kept.
    fn enforce_retention(&mut self) -> Result<(), ApplyError> {
        let dir = self.layout.partition();
        let mut snapshots = list_snapshots(&dir)?.into_iter().peekable();
        let size = |path: PathBuf| std::fs::metadata(path).map_or(0, |metadata| metadata.len());
        let mut total = self.state.log.segments().bytes();
        total += list_snapshots(&dir)?.iter().map(|id| size(dir.join(id.file_name()))).sum::<u64>();

        while total > self.limits.retention {
            let Some(oldest) = snapshots.next() else { break };
            let Some(next) = snapshots.peek() else { break };
            if !self.may_remove_below(next.end_offset, total) {
                break;
            }
            let path = dir.join(oldest.file_name());
            total = total.saturating_sub(size(path.clone()));
            self.disk.remove(&path)?;
            let before = self.state.log.segments().bytes();
            self.state.log.remove_before(next.end_offset)?;
            self.kept_from = find_retained_start(&self.layout, self.state.log.start())?;
            total = total.saturating_sub(before - self.state.log.segments().bytes());
        }
        Ok(())
    }

    /// Whether the hold allows removing what is before `offset` (exclusive). A hold that was given up allows
    /// everything.
    fn may_remove_below(&self, offset: Offset, total: u64) -> bool {
        let Some(hold) = self.state.hold.filter(|hold| (self.kept_from..offset).contains(hold)) else { return true };
        let limit = self.limits.hold;
        if total <= limit {
            return false;
        }
        tracing::warn!(%hold, total, limit, "the log is no longer kept for the store that lags behind: it needs a full sync");
        true
    }

    fn publish(&self) {
        let image = self.state.image().clone();
        self.recent.keep(&image);
        let log = &self.state.log;
        let epochs = log.epochs().as_slice().to_vec();
        let epoch_start_times = log.epoch_start_times().clone();
        let extent = LogExtent { epochs, end_offset: log.end(), epoch_start_times };

        // The watermark is published before the view, because the view makes a new leader active, and that leader's
        // first claim must compare ZooKeeper with the committed watermark.
        if let Some(committed) = self.state.watermark {
            self.watermark.send_if_modified(|known| committed.raise(known));
        }
        self.view.send_replace(AppliedView {
            image,
            start: self.state.log.start(),
            extent,
            started: self.state.started(),
            snapshots_finished: self.snapshots_finished,
            snapshots_failed: self.snapshots_failed.clone(),
            snapshot_due: self.since_snapshot >= self.snapshot_after,
            hold_given_up: self.hold_given_up(),
            watermark: self.state.watermark,
            map: self.state.map.current.clone(),
        });
    }
}

/// How many bytes of Raft's log may be written before the next snapshot: the configured number, or half the size of the
/// last one. Writing 150 MB for every 20 MiB of changes would keep the controllers of a large cluster busy with little
/// else.
fn bytes_until_snapshot(layout: &DirectoryLayout, limits: &MachineLimits) -> DiskResult<u64> {
    let dir = layout.partition();
    let newest = list_snapshots(&dir)?.last().map(|id| dir.join(id.file_name()));
    let size = newest.and_then(|path| std::fs::metadata(path).ok()).map_or(0, |metadata| metadata.len());
    Ok(limits.snapshot_every.max(size / 2))
}

/// The offset (inclusive) from which a log that starts at `start` can be replayed: that of its oldest snapshot, or of
/// the empty image.
fn find_retained_start(layout: &DirectoryLayout, start: Offset) -> DiskResult<Offset> {
    if start == Offset::ZERO {
        return Ok(start);
    }
    let snapshots = list_snapshots(&layout.partition())?;
    // Without a snapshot, nothing can be replayed.
    Ok(snapshots.into_iter().map(|id| id.end_offset).find(|end| *end >= start).unwrap_or(Offset(i64::MAX)))
}

/// The approximate size of an entry: that of its batches or its write of the map, or a small constant for any other kind.
fn entry_bytes(entry: &RaftEntry) -> u64 {
    use super::proposal::RaftProposal;
    match &entry.payload {
        RaftPayload::Normal(RaftProposal::Append { batches, .. }) => {
            batches.iter().map(|batch| batch.batch.0.len() as u64).sum()
        }
        RaftPayload::Normal(RaftProposal::Map(proposal)) => proposal.bytes() as u64,
        _ => 64,
    }
}
