//! [`KraftLog`]: a controller's metadata log, which implements the port [`MetadataLog`].

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use fencing::{QuorumIdentity, QuorumMembership};
use kafka_log::MetaProperties;
use kafka_log::batch::BatchBuilder;
use kafka_log::disk::FileSystem;
use kafka_log::layout::DirectoryLayout;
use kafka_log::read::{below_start, read_batches};
use kafka_log::snapshot::{SnapshotReader, bootstrap_records, list_snapshots};
use kafka_log::writer::LogSegments;
use metadata_core::controllers::ControllerWatch;
use metadata_core::error::{Error, ErrorKind, Result, WriteOutcome};
use metadata_core::id::{DirectoryId, KRaftLeaderEpoch, NodeId, Offset, Position};
use metadata_core::image::MetadataImage;
use metadata_core::leadership::{LogExtent, ZkWatermark};
use metadata_core::log::{AppendRequest, LeaderAndEpoch, LogBatch, MetadataLog, RECORDS_PER_BATCH_MAX, in_transaction};
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::{VersionedRecord, ZkMigrationState};
use metadata_core::store::{TransactionPart, WriteReceipt};
use openraft::ReadPolicy;
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::TransferLeaderRequest;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;

use crate::clock::now;
use crate::codec::ByteBlob;
use crate::error::unavailable;
use crate::format;
use crate::format::DirectoryIdentity;
use crate::health::LogHealth;
pub use crate::open::RecoveryReport;
use crate::open::{self, LogThreads, PeerServices, StartedLog};
use crate::options::KraftLogOptions;
use crate::own_threads::OwnThreads;
use crate::peer::announcer::{OwnAnnouncement, QuorumControllers};
use crate::peer::message::{PeerAnnouncement, PeerRequest};
use crate::quorum::change::{MemberChanges, MembershipChanger, not_leader};
use crate::quorum::lease::confirmation_age;
use crate::quorum::machine::{MachineError, MachineHandle};
use crate::quorum::members::QuorumMembers;
use crate::quorum::proposal::{ProposedBatch, ProposedTxn};
use crate::quorum::propose::{CommitCounter, CommitTimes, ProposerMessage, QueuedAppend, active_epoch, fenced};
use crate::quorum::recent::RecentImages;
use crate::quorum::status::{QuorumMember, QuorumStatus};
use crate::quorum::types::{QuorumSeal, Raft, RaftMetrics, StandingOrder, StoredMembership, node_id};
use crate::quorum::view::AppliedView;
use crate::sidecar::Sidecar;
use crate::supervision::{SupervisedTask, TaskSupervisor};
use crate::watermark::WatermarkCommitter;

mod map;
mod serve;

/// Kafka's metadata log: a Raft log underneath, and a Kafka log directory on top.
///
/// - An append is acknowledged when a majority of the voters have synced it in Raft's log and it has been applied to
///   the Kafka log here.
/// - `__cluster_metadata-0` contains only committed batches, like that of a KRaft controller. After [`Self::shutdown`]
///   it is complete; after a crash its end may be torn, until the next open repairs it from Raft's log.
/// - Each term of a leader is an epoch of its own, with a LeaderChange batch. A quorum of one starts a new epoch at
///   each start.
/// - All members of a quorum have the same bytes at the same offsets, as far as their logs reach.
///
/// Dropping it without [`Self::shutdown`] is like a crash that loses no data. The directory's lock is released when the
/// writing threads have ended.
pub struct KraftLog {
    pub(crate) options: KraftLogOptions,
    pub(crate) directory_id: DirectoryId,
    pub(crate) layout: DirectoryLayout,
    pub(crate) health: LogHealth,
    pub(crate) recovery: RecoveryReport,
    pub(crate) segments: Arc<LogSegments>,
    pub(crate) view: watch::Receiver<AppliedView>,
    pub(crate) recent: Arc<RecentImages>,
    pub(crate) leadership: watch::Receiver<LeaderAndEpoch>,
    /// `None` once the log is shut down.
    pub(crate) appends: Mutex<Option<mpsc::UnboundedSender<ProposerMessage>>>,
    pub(crate) commits: Arc<CommitTimes>,
    pub(crate) raft: Raft,
    pub(crate) machine: MachineHandle,
    pub(crate) members: watch::Receiver<QuorumMembers>,
    pub(crate) announcement: OwnAnnouncement,
    /// The term in which this member is to resign its leadership.
    pub(crate) resigning: watch::Sender<Option<u64>>,
    pub(crate) changes: MemberChanges,
    /// The offset (inclusive) from which the log is kept for a store that lags behind.
    pub(crate) held: watch::Sender<Option<Offset>>,
    pub(crate) watermark: WatermarkCommitter,
    pub(crate) peers: Option<PeerServices>,
    pub(crate) supervisor: TaskSupervisor,
    pub(crate) tasks: Vec<SupervisedTask>,
    pub(crate) shutdown_handles: Mutex<Option<ShutdownHandles>>,
    /// The threads that Raft's tasks run on, once the log is open.
    pub(crate) threads: Option<OwnThreads>,
}

/// How long to wait for a snapshot before triggering it again.
const SNAPSHOT_RETRY: Duration = Duration::from_millis(100);

/// How long a leader waits for its successor before it stops.
const TRANSFERRED_WITHIN: Duration = Duration::from_secs(1);

/// How often, and for how long each time, a member tries to take the leadership. After a failed attempt the others need that time
/// for an ordinary election.
const LEADERSHIP_ATTEMPTS: usize = 3;
const ELECTED_WITHIN: Duration = Duration::from_secs(4);

/// What [`KraftLog::shutdown`] waits for.
pub(crate) struct ShutdownHandles {
    pub(crate) proposer: tokio::task::JoinHandle<()>,
    pub(crate) threads: LogThreads,
}

impl std::fmt::Debug for KraftLog {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("KraftLog").field("data_dir", &self.options.data_dir).finish_non_exhaustive()
    }
}

impl KraftLog {
    /// Formats `data_dir` as a data directory of `node_id` in `cluster_id`, as `kafka-storage format` does: it writes
    /// `meta.properties` with a random directory id, and `bootstrap.checkpoint` with the metadata version. It blocks on
    /// the disk.
    ///
    /// # Errors
    /// `Invalid`: the directory is already formatted or contains something else, the node id is negative, the cluster
    /// id is empty, or the metadata version is below 3.3-IV0, the first with which a log can start. `Unavailable`: the
    /// directory can't be written.
    pub fn format(
        data_dir: impl AsRef<Path>,
        node_id: NodeId,
        cluster_id: &str,
        metadata_version: MetadataVersion,
    ) -> Result<DirectoryIdentity> {
        let layout = DirectoryLayout::new(data_dir.as_ref());
        format::format(&FileSystem::default(), &layout, node_id, cluster_id, metadata_version)
            .map(DirectoryIdentity::of)
    }

    /// The name of a file or folder that prevents a directory from being formatted, because neither we nor the file
    /// system created it. The remains of an interrupted [`Self::format`] don't count.
    ///
    /// # Errors
    /// `Unavailable`: the directory can't be read.
    #[doc(hidden)]
    pub fn foreign_content(data_dir: impl AsRef<Path>) -> Result<Option<String>> {
        format::foreign_content(&DirectoryLayout::new(data_dir.as_ref()))
    }

    /// The content of a data directory's `meta.properties`, or `None` if it is not formatted.
    ///
    /// # Errors
    /// `Corrupt`: the `meta.properties` is malformed. `Unavailable`: it can't be read.
    pub fn properties(data_dir: impl AsRef<Path>) -> Result<Option<DirectoryIdentity>> {
        let properties = MetaProperties::read(&DirectoryLayout::new(data_dir.as_ref()).meta_properties())?;
        Ok(properties.map(DirectoryIdentity::of))
    }

    /// Opens a formatted data directory. If this is the only voter, it is the leader when this returns, and everything
    /// that was ever acknowledged has been applied. With more voters, wait for [`MetadataLog::wait_for_leadership`]
    /// before appending. Must be called within a tokio runtime with its timers enabled. Raft has its own threads, so
    /// other work on that runtime can't delay heartbeats.
    ///
    /// # Errors
    /// `Unavailable`: another process uses the directory, or it can't be read or written. `Invalid`: it is not
    /// formatted, belongs to another node or cluster, or belongs to a quorum of several voters while the options have
    /// no peers. `Corrupt`: damage, with the place; nothing was changed, except that torn ends from a crash were cut.
    pub async fn open(options: KraftLogOptions) -> Result<Self> {
        Self::open_on(FileSystem::default(), options).await
    }

    pub(crate) async fn open_on(disk: FileSystem, options: KraftLogOptions) -> Result<Self> {
        let threads = OwnThreads::start(options.node_id).map_err(unavailable)?;
        let StartedLog { mut log, is_only_voter } =
            threads.run(Box::pin(open::open(disk, options))).await.map_err(unavailable)??;
        log.threads = Some(threads);
        if !is_only_voter {
            return Ok(log);
        }
        match log.wait_until_active().await {
            Ok(()) => Ok(log),
            Err(error) => {
                // The reason is known. The threads must not outlive this call, because they hold the directory's lock.
                let _ = log.shutdown().await;
                Err(error)
            }
        }
    }

    async fn wait_until_active(&self) -> Result<()> {
        let mut leadership = self.leadership.clone();
        let own = self.options.node_id;
        // No new leader becomes active on a sealed log, so there it is enough to be elected.
        let leads_sealed_log = |present: &LeaderAndEpoch| present.leader == Some(own) && self.is_sealed();
        let waited = leadership.wait_for(|present| present.active || leads_sealed_log(present));
        tokio::select! {
            waited = waited => waited.map(drop).map_err(|_| self.health.error(WriteOutcome::NotApplied)),
            stopped = self.health.wait() => Err(stopped.error(WriteOutcome::NotApplied)),
        }
    }

    /// What was repaired when the log was opened.
    #[doc(hidden)]
    pub fn recovery(&self) -> &RecoveryReport {
        &self.recovery
    }

    /// Whether the last [`hold`](MetadataLog::hold) was given up, because the log would have exceeded
    /// [`KraftLogOptions::hold_bytes`]. The store that lags behind then needs a full sync. A hold survives a restart.
    #[doc(hidden)]
    pub fn hold_given_up(&self) -> bool {
        self.view.borrow().hold_given_up
    }

    /// The offset (inclusive) from which this member keeps the log for a store that lags behind. It was set by a call
    /// on this member or received from the leader.
    #[doc(hidden)]
    pub fn held(&self) -> Option<Offset> {
        *self.held.borrow()
    }

    /// The furthest position that ZooKeeper has confirmed to any leader of this log, as far as this member knows. The
    /// leader's store raises it through this sender. A new value is committed at once, but at most four times a second.
    #[doc(hidden)]
    pub fn zookeeper_watermark(&self) -> watch::Sender<Option<ZkWatermark>> {
        self.watermark.known.clone()
    }

    /// Waits until the store has raised [`Self::zookeeper_watermark`] to `end_offset` (exclusive end), and commits it.
    /// From then on, every leader notices if ZooKeeper is behind that position. There is no time limit.
    ///
    /// # Errors
    /// `Unavailable`, with an unknown outcome: this member no longer leads, or the log has stopped.
    #[doc(hidden)]
    pub async fn commit_watermark(&self, end_offset: Offset) -> Result<()> {
        self.watermark.commit_up_to(end_offset).await
    }

    /// The options with which the log was opened.
    #[doc(hidden)]
    pub fn options(&self) -> &KraftLogOptions {
        &self.options
    }

    /// Writes the first records of an empty log in one append: Begin "Bootstrap records", the metadata version, the
    /// migration state, and End. Below 3.6-IV1 there is no transaction (`ActivationRecordsGenerator.java`). A migration
    /// starts with [`ZkMigrationState::PreMigration`], which the metadata version must support.
    ///
    /// # Errors
    /// `Conflict`: the log already has records. `Invalid`: the metadata version is too low for a migration. Otherwise
    /// as [`MetadataLog::append`].
    pub async fn bootstrap(&self, metadata_version: MetadataVersion, state: ZkMigrationState) -> Result<Position> {
        let epoch = self.leadership.borrow().epoch;
        let position = self.end().await?;
        // LeaderChange batches of leaders that wrote nothing else don't count.
        if !self.is_free_of_records().await? {
            let message = format!("the log has records already; it ends at {position}");
            return Err(Error::not_applied(ErrorKind::Conflict, message));
        }
        if state == ZkMigrationState::PreMigration && !metadata_version.supports_zk_migration_start() {
            let minimum = MetadataVersion::V3_6_IV1;
            let message = format!("a migration needs metadata version {minimum} or later, not {metadata_version}");
            return Err(Error::not_applied(ErrorKind::Invalid, message));
        }

        let mut records = bootstrap_records(metadata_version);
        if metadata_version.supports_zk_migration_state() {
            records.push(VersionedRecord::new(state.to_record(), 0));
        }
        if metadata_version.supports_zk_migration_start() {
            records = in_transaction("Bootstrap records", records);
        }
        self.append(AppendRequest { epoch, expected: Some(position.end_offset), txn: TransactionPart::None, records })
            .await
    }

    /// A watch on what all voters announce about themselves, through which a migration waits for the controllers. The
    /// voters are those of Raft's membership.
    pub fn controllers(&self) -> impl ControllerWatch + use<> {
        QuorumControllers {
            own: self.options.node_id,
            announcement: self.announcement.clone(),
            members: self.members.clone(),
            roster: self.peers.as_ref().map(|peers| Arc::clone(&peers.roster)),
            health: self.health.clone(),
            last_reported: None,
        }
    }

    /// The state of the quorum, as this member sees it.
    #[doc(hidden)]
    pub fn quorum(&self) -> QuorumStatus {
        let LeaderAndEpoch { leader, epoch, .. } = *self.leadership.borrow();
        let members = self.members.borrow().clone();
        let mut peer_statuses = self.peers.as_ref().map(|peers| peers.roster.describe_members()).unwrap_or_default();
        let own = self.options.node_id;

        let described = members.all.iter().map(|(id, member)| {
            let known_directory = self.peers.as_ref().and_then(|peers| peers.roster.directory_of(*id));
            let mut described = QuorumMember {
                id: *id,
                address: member.address.clone(),
                directory_id: member.directory_id.or(known_directory),
                voter: members.voters.contains(id),
                end_offset: None,
                silent: None,
                announcement: None,
            };
            if *id == own {
                described.end_offset = Some(self.extent().end_offset);
                described.silent = Some(Duration::ZERO);
                described.announcement = Some(self.announcement.now());
            } else if let Some(peer) = peer_statuses.remove(id).flatten() {
                described.end_offset = peer.announced.as_ref().map(|announced| announced.position().end_offset);
                described.silent = Some(peer.silent);
                described.announcement = peer.announced.as_ref().and_then(PeerAnnouncement::announcement);
            }
            described
        });
        let members = described.collect::<Vec<_>>();

        let metrics = self.raft.metrics().borrow_watched().clone();
        let voter_count = members.iter().filter(|member| member.voter).count();
        let confirmed = if voter_count > 1 { confirmation_age(&metrics) } else { None };
        // Before the first election openraft has a vote for this member, which it has never cast.
        let vote = &metrics.vote.leader_id;
        let voted_for = if vote.term > 0 { Some(node_id(vote.voted_for)) } else { None };
        QuorumStatus { own, leader, epoch, voted_for, members, confirmed }
    }

    /// Counts the appends of this member that were committed since it was opened.
    #[doc(hidden)]
    pub fn commits(&self) -> CommitCounter {
        self.commits.so_far()
    }

    /// The log's own id, which is the same on all members: the id of its first leader's data directory. `None` until
    /// there has been a leader.
    #[doc(hidden)]
    pub fn log_id(&self) -> Option<DirectoryId> {
        self.members.borrow().log_id()
    }

    /// The log's id in a data directory that no process is using; `None` if the directory never belonged to a log.
    /// If the process was killed just after the log got its id, that id may be missing.
    ///
    /// # Errors
    /// `Corrupt`: the file is damaged, with the place. `Unavailable`: it can't be read.
    #[doc(hidden)]
    pub fn log_id_in(data_dir: impl AsRef<Path>) -> Result<Option<DirectoryId>> {
        let sidecar = Sidecar::read(&DirectoryLayout::new(data_dir.as_ref()).raft())?;
        let members =
            sidecar.map(|sidecar| QuorumMembers::from(StoredMembership::from(sidecar.membership).membership()));
        Ok(members.and_then(|members| members.log_id()))
    }

    /// The address where this controller listens for others, if it does.
    #[doc(hidden)]
    pub fn listens_at(&self) -> Option<SocketAddr> {
        self.peers.as_ref().map(|peers| peers.listens_at)
    }

    /// Adds a voter while the quorum is running. Controller `id` must already be running and waiting to be added: it
    /// was started on a new data directory, with peers but without voters. It first receives the log, which may take
    /// minutes, and then becomes a voter. Kafka: KIP-853.
    ///
    /// # Errors
    /// Not applied: `ControllerFenced`: another controller, which is named, is the leader; `Invalid`: this controller
    /// does not listen, or `id` is its own; `Conflict`: it is already a voter, or another change is in progress;
    /// `Unavailable`: it can't be reached, refuses, or does not receive the log in time, in which case it may be a
    /// member without a vote. Unknown: `Unavailable`: the change was not committed in time.
    #[doc(hidden)]
    pub async fn add_voter(&self, id: NodeId, address: &str) -> Result<()> {
        let probe = match &self.peers {
            Some(peers) => peers.announcing.now(),
            None => PeerAnnouncement::new(&self.announcement.now(), self.image().position(), None, None),
        };
        self.membership_changer()?.add(id, address, PeerRequest::Announce(probe)).await
    }

    /// Removes a member while the quorum is running. It must not be restarted with its old data directory; the same id
    /// can be added again with a new one. A leader can remove itself, and leads until the change is committed.
    ///
    /// # Errors
    /// As [`Self::add_voter`]; `Conflict`: it is not a member; `Invalid`: it is the only voter.
    #[doc(hidden)]
    pub async fn remove_voter(&self, id: NodeId) -> Result<()> {
        self.membership_changer()?.remove(id).await
    }

    /// Runs a task that this controller needs as long as it may lead. If the task panics, the log stops as if its disk
    /// had failed, and another controller takes over. `what` describes the task's purpose. Dropping the returned value
    /// aborts it.
    #[doc(hidden)]
    pub fn attend(&self, what: &'static str, task: impl Future<Output = ()> + Send + 'static) -> SupervisedTask {
        self.supervisor.attend(what, task)
    }

    /// The folder of Raft's own log. A program may keep small files there that belong to this log, and must be moved or
    /// deleted with it.
    #[doc(hidden)]
    pub fn raft_dir(&self) -> std::path::PathBuf {
        self.layout.raft()
    }

    /// Whether the log is sealed by a rollback or a hand-over, so that no new leader becomes active on it.
    #[doc(hidden)]
    pub fn is_sealed(&self) -> bool {
        self.members.borrow().sealed()
    }

    /// The last seal, or the fact that it was undone.
    #[doc(hidden)]
    pub fn seal(&self) -> Option<QuorumSeal> {
        self.members.borrow().seal()
    }

    /// Returns once the seal differs from `known`.
    ///
    /// # Errors
    /// `Unavailable` or `Corrupt`: the log was stopped.
    #[doc(hidden)]
    pub async fn seal_changed(&self, known: Option<QuorumSeal>) -> Result<Option<QuorumSeal>> {
        let mut members = self.members.clone();
        tokio::select! {
            waited = members.wait_for(|members| members.seal() != known) => {
                waited.map(|members| members.seal()).map_err(|_| self.health.error(WriteOutcome::NotApplied))
            }
            stopped = self.health.wait() => Err(stopped.error(WriteOutcome::NotApplied)),
        }
    }

    /// Seals the log for all members, or unseals it. Once this returns, every later leader sees the change. Only the
    /// leader can do it, even one that is not active because the log is sealed.
    ///
    /// # Errors
    /// As [`Self::remove_voter`].
    #[doc(hidden)]
    pub async fn set_seal(&self, seal: Option<QuorumSeal>) -> Result<()> {
        self.membership_changer()?.seal(seal).await
    }

    /// The order that every leader must carry out, if there is one.
    #[doc(hidden)]
    pub fn standing_order(&self) -> Option<StandingOrder> {
        self.members.borrow().order().cloned()
    }

    /// Sets an order for every later leader, or withdraws it. Once this returns, each of them sees the change. Only the
    /// leader can do it.
    ///
    /// # Errors
    /// As [`Self::remove_voter`].
    #[doc(hidden)]
    pub async fn set_standing_order(&self, order: Option<StandingOrder>) -> Result<()> {
        self.membership_changer()?.order(order).await
    }

    /// Waits for at most `within` until the members in `of` have everything in this leader's Raft log. Returns all
    /// members that have it by then, including this one.
    #[doc(hidden)]
    pub async fn wait_until_replicated(&self, of: &BTreeSet<NodeId>, within: Duration) -> BTreeSet<NodeId> {
        let mut metrics = self.raft.metrics();
        let last_index = metrics.borrow_watched().last_log_index;
        let own = self.options.node_id;
        let list_up_to_date = |current: &RaftMetrics| -> BTreeSet<NodeId> {
            let others = current.replication.iter().flatten();
            let complete = others.filter(|(_, matched)| matched.map(|matched| matched.index) >= last_index);
            complete.map(|(id, _)| node_id(*id)).chain([own]).collect()
        };
        // A member that is not up to date in time is missing from the result.
        let _ =
            tokio::time::timeout(within, metrics.wait_until(|current| list_up_to_date(current).is_superset(of))).await;
        list_up_to_date(&metrics.borrow_watched())
    }

    /// Checks that this member is the active leader, or leads a sealed log.
    fn check_leads(&self) -> Result<()> {
        let own = self.options.node_id;
        let LeaderAndEpoch { leader, active, .. } = *self.leadership.borrow();
        let leads_sealed_log = leader == Some(own) && self.is_sealed();
        if !active && !leads_sealed_log {
            return Err(not_leader(leader.filter(|leader| *leader != own)));
        }
        Ok(())
    }

    fn membership_changer(&self) -> Result<MembershipChanger<'_>> {
        self.check_leads()?;
        let own = self.options.node_id;
        let configured = self.options.peers.as_ref().and_then(|peers| peers.voters.get(&own).cloned());
        let listens_at = self.listens_at().map(|at| at.to_string());
        Ok(MembershipChanger {
            raft: &self.raft,
            own,
            own_address: configured.or(listens_at).unwrap_or_default(),
            dialer: self.peers.as_ref().map(|peers| &peers.dialer),
            members: self.members.clone(),
            changes: &self.changes,
            health: &self.health,
        })
    }

    /// Whether the log contains only LeaderChange batches.
    async fn is_free_of_records(&self) -> Result<bool> {
        let mut from = self.view.borrow().start;
        if from > Offset::ZERO {
            return Ok(false);
        }
        loop {
            let batches = self.read(from, RECORDS_PER_BATCH_MAX).await?;
            let Some(last) = batches.last() else { return Ok(true) };
            if batches.iter().any(|batch| !batch.records.is_empty()) {
                return Ok(false);
            }
            from = last.end_offset;
        }
    }

    /// Takes a snapshot now, and purges Raft's log up to it. While a transaction is open, the snapshot has the state
    /// before its Begin. Returns the position that the snapshot covers.
    ///
    /// # Errors
    /// `Unavailable`: the snapshot can't be written, and the log goes on without it. `Unavailable` or `Corrupt`: the
    /// log has stopped, now or earlier.
    #[doc(hidden)]
    pub async fn take_snapshot(&self) -> Result<Position> {
        let stopped_error = || self.health.error(WriteOutcome::NotApplied);
        let mut view = self.view.clone();
        let wanted = self.machine.read_snapshot_source().await.map_err(|_| stopped_error())?.base.applied;
        loop {
            let (finished, failures) = {
                let view = view.borrow_and_update();
                (view.snapshots_finished, view.snapshots_failed.0)
            };
            let newest = self.machine.read_current_snapshot().await.map_err(|_| stopped_error())?;
            if let Some(newest) = newest.filter(|newest| newest.base.applied >= wanted) {
                return Ok(newest.id().position());
            }
            self.raft.trigger().snapshot().await.map_err(|_| stopped_error())?;
            tokio::select! {
                waited = view.wait_for(|view| view.snapshots_finished > finished || view.snapshots_failed.0 > failures) => {
                    let view = waited.map_err(|_| stopped_error())?;
                    if view.snapshots_failed.0 > failures {
                        return Err(Error::not_applied(ErrorKind::Unavailable, view.snapshots_failed.1.clone()));
                    }
                }
                stopped = self.health.wait() => return Err(stopped.error(WriteOutcome::NotApplied)),
                // openraft ignores a trigger while it is still processing the previous snapshot.
                () = tokio::time::sleep(SNAPSHOT_RETRY) => {}
            }
        }
    }

    /// Stands for election although there is a leader, and returns whether this member is the active leader afterwards.
    ///
    /// The election is that of a transfer, in which the voters don't wait for the leader's lease to end. Nothing relies on that
    /// lease: reads are confirmed by a majority, and writes are fenced by their epoch.
    #[doc(hidden)]
    pub async fn take_leadership(&self) -> bool {
        let mut leadership = self.leadership.clone();
        // The voters refuse a member that lacks the leader's newest entry.
        for _ in 0..LEADERSHIP_ATTEMPTS {
            if leadership.borrow().active {
                return true;
            }
            let (vote, own) = {
                let metrics = self.raft.metrics();
                let metrics = metrics.borrow_watched();
                (metrics.vote, metrics.id)
            };
            _ = self.raft.handle_transfer_leader(TransferLeaderRequest::new(vote, own, None)).await;
            _ = tokio::time::timeout(ELECTED_WITHIN, leadership.wait_for(|now| now.active)).await;
        }
        leadership.borrow().active
    }

    /// Passes the leadership to another voter, so that this one can be stopped without the pause of an election timeout. Returns once
    /// that voter leads, or after a second. Does nothing if this member is not the active leader, is the only voter, or the log is sealed.
    #[doc(hidden)]
    pub async fn transfer_leadership(&self) {
        let mut leadership = self.leadership.clone();
        let LeaderAndEpoch { epoch, active, .. } = *leadership.borrow();
        if active && !self.is_sealed() && self.voters().len() > 1 {
            self.resign(epoch);
            let has_successor = leadership.wait_for(|now| now.epoch > epoch && now.leader.is_some());
            _ = tokio::time::timeout(TRANSFERRED_WITHIN, has_successor).await;
        }
    }

    /// Stops the log: earlier appends are completed, and everything is synced. Afterwards the Kafka log is complete,
    /// and the directory's lock is free. A second call does nothing.
    ///
    /// # Errors
    /// `Unavailable` or `Corrupt`: the log had already stopped for another reason, or the last sync failed. No
    /// acknowledged record is lost.
    pub async fn shutdown(&self) -> Result<()> {
        let handles = self.shutdown_handles.lock().take();
        let Some(ShutdownHandles { proposer, threads }) = handles else { return Ok(()) };
        // Without a sender, the proposer ends once all appends are answered.
        self.appends.lock().take();
        let _ = proposer.await;

        let stopped_before = self.health.stopped();
        self.health.stop(ErrorKind::Unavailable, "it was shut down");
        let _ = self.raft.shutdown().await;
        for task in &self.tasks {
            task.end();
        }

        // A snapshot in progress is completed, and no other is started.
        let _building = self.machine.building.lock().await;
        let closed = self.machine.close().await;
        let (image, start) = {
            let view = self.view.borrow();
            (view.image.clone(), view.start)
        };
        let segments = Arc::clone(&self.segments);
        threads.join(move |cache| open::store_image(cache, &segments, start, image)).await;
        match (stopped_before, closed) {
            (Some(stopped), _) => Err(stopped.error(WriteOutcome::NotApplied)),
            (None, Err(MachineError(stopped))) => Err(stopped.error(WriteOutcome::NotApplied)),
            (None, Ok(())) => Ok(()),
        }
    }

    /// Checks an append and encodes it. Returns its epoch, its number of records, and the batch to propose.
    fn prepare(append: AppendRequest) -> Result<(KRaftLeaderEpoch, usize, ProposedBatch)> {
        let invalid = |message: String| Error::not_applied(ErrorKind::Invalid, message);
        append.check()?;
        let AppendRequest { epoch, expected, txn, records } = append;
        let mut builder = BatchBuilder::data(now());
        let mut frame = Vec::new();
        for record in &records {
            frame.clear();
            let name = record.record.name();
            record.encode(&mut frame).map_err(|error| invalid(format!("{name} can't be encoded: {error}")))?;
            builder.push(&frame).map_err(|full| invalid(format!("the records are too many for one batch: {full}")))?;
        }
        let batch = builder.finish(Offset::ZERO, KRaftLeaderEpoch(0));
        let expected = expected.map(|offset| offset.0);
        let batch = ProposedBatch { expected, txn: ProposedTxn::from(txn), batch: ByteBlob(batch.into()) };
        Ok((epoch, records.len(), batch))
    }

    /// The epoch in which this member leads and may append, if it does.
    #[cfg(test)]
    pub(crate) fn active(&self) -> Option<KRaftLeaderEpoch> {
        active_epoch(*self.leadership.borrow())
    }

    fn submit(&self, message: ProposerMessage) -> Result<()> {
        let appends = self.appends.lock();
        let sent = appends.as_ref().is_some_and(|appends| appends.send(message).is_ok());
        if sent { Ok(()) } else { Err(self.health.error(WriteOutcome::NotApplied)) }
    }
}

impl QuorumMembership for KraftLog {
    /// The log's id: see [`KraftLog::log_id`]. A leader always has one; until then, the id of this data directory is
    /// used.
    fn identity(&self) -> QuorumIdentity {
        let log_id = self.log_id().unwrap_or(self.directory_id).to_string();
        QuorumIdentity { cluster_id: self.options.cluster_id.clone(), log_id }
    }

    fn voters(&self) -> BTreeSet<NodeId> {
        self.members.borrow().voters.clone()
    }
}

#[async_trait]
impl MetadataLog for KraftLog {
    async fn wait_for_leadership(&self, known: Option<LeaderAndEpoch>) -> Result<LeaderAndEpoch> {
        if let Some(stopped) = self.health.stopped() {
            return Err(stopped.error(WriteOutcome::NotApplied));
        }
        let mut leadership = self.leadership.clone();
        tokio::select! {
            waited = leadership.wait_for(|present| known != Some(*present)) => {
                waited.map(|present| *present).map_err(|_| self.health.error(WriteOutcome::NotApplied))
            }
            stopped = self.health.wait() => Err(stopped.error(WriteOutcome::NotApplied)),
        }
    }

    fn append(&self, append: AppendRequest) -> WriteReceipt {
        if let Some(stopped) = self.health.stopped() {
            return WriteReceipt::refused(stopped.error(WriteOutcome::NotApplied));
        }
        let active = active_epoch(*self.leadership.borrow());
        if active.is_some_and(|active| active != append.epoch) {
            return WriteReceipt::refused(fenced(append.epoch, active));
        }

        let (epoch, records, batch) = match Self::prepare(append) {
            Ok(prepared) => prepared,
            Err(error) => return WriteReceipt::refused(error),
        };

        let (answer, answered) = oneshot::channel();
        let queued = QueuedAppend { epoch, records, batch, since: Instant::now(), answer };
        if let Err(error) = self.submit(ProposerMessage::Append(queued)) {
            return WriteReceipt::refused(error);
        }
        let health = self.health.clone();
        WriteReceipt::new(async move { answered.await.unwrap_or_else(|_| Err(health.error(WriteOutcome::Unknown))) })
    }

    async fn end(&self) -> Result<Position> {
        let (answer, answered) = oneshot::channel();
        self.submit(ProposerMessage::Barrier(answer))?;
        answered.await.map_err(|_| self.health.error(WriteOutcome::NotApplied))?;
        if self.leadership.borrow().active {
            let confirmed = self.raft.ensure_linearizable(ReadPolicy::ReadIndex).await;
            confirmed.map_err(|error| {
                if let Some(stopped) = self.health.stopped() {
                    return stopped.error(WriteOutcome::NotApplied);
                }
                let message = format!("this controller can't confirm that it still leads: {error}");
                Error::not_applied(ErrorKind::Unavailable, message)
            })?;
        }
        Ok(self.image().position())
    }

    fn extent(&self) -> LogExtent {
        self.view.borrow().extent.clone()
    }

    async fn wait_for_commit(&self, end_offset: Offset) -> Result<Offset> {
        let mut view = self.view.clone();
        tokio::select! {
            waited = view.wait_for(|view| view.extent.end_offset > end_offset) => {
                waited.map(|view| view.extent.end_offset).map_err(|_| self.health.error(WriteOutcome::NotApplied))
            }
            stopped = self.health.wait() => Err(stopped.error(WriteOutcome::NotApplied)),
        }
    }

    async fn read(&self, from: Offset, records_max: usize) -> Result<Vec<LogBatch>> {
        let (start, end) = {
            let view = self.view.borrow();
            (view.start, view.extent.end_offset)
        };
        if from < start {
            return Err(below_start(from, start));
        }
        let segments = Arc::clone(&self.segments);
        let read = tokio::task::spawn_blocking(move || read_batches(segments, from, end, records_max)).await;
        let read = read.map_err(|error| Error::not_applied(ErrorKind::Unavailable, error.to_string()))?;
        // The segment may have been removed while it was being read.
        let start = self.view.borrow().start;
        if from < start {
            return Err(below_start(from, start));
        }
        Ok(read?)
    }

    async fn read_image_at_most(&self, end_offset: Offset) -> Result<Option<MetadataImage>> {
        let (image, start) = {
            let view = self.view.borrow();
            (view.image.clone(), view.start)
        };
        if image.position().end_offset <= end_offset {
            return Ok(Some(image));
        }
        if let Some(recent) =
            self.recent.newest_at_or_before(end_offset).filter(|recent| recent.position().end_offset >= start)
        {
            return Ok(Some(recent));
        }

        let dir = self.layout.partition();
        let load = move || {
            let newest = list_snapshots(&dir)?.into_iter().rev().find(|id| id.end_offset <= end_offset);
            let Some(id) = newest.filter(|id| id.end_offset >= start) else {
                return Ok((start == Offset::ZERO).then(MetadataImage::empty));
            };
            let reader = SnapshotReader::open(&dir.join(id.file_name()))?;
            Ok::<_, Error>(Some(reader.load(id.position())?))
        };
        let loaded = tokio::task::spawn_blocking(load).await;
        loaded.map_err(|error| Error::not_applied(ErrorKind::Unavailable, error.to_string()))?
    }

    fn image(&self) -> MetadataImage {
        self.view.borrow().image.clone()
    }

    fn hold(&self, end_offset: Offset) {
        self.held.send_replace(Some(end_offset));
        self.machine.hold(end_offset);
    }

    fn resign(&self, epoch: KRaftLeaderEpoch) {
        if self.members.borrow().voters.len() > 1 {
            self.resigning.send_replace(u64::try_from(epoch.0).ok());
        }
    }
}
