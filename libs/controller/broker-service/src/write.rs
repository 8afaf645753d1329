//! The way into the log: every change is decided on the newest image and appended to it; if the log has grown in the
//! meantime, it is decided again. Every decision is reviewed here, by the controller's own rules and by the hooks.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use decisions::review::DecisionReview;
use decisions::{ControllerResult, versioned};
use futures::future::BoxFuture;
use kafka_common::{ApiError, KafkaError};
use kafka_wire::server::RequestCaller;
use metadata_core::error::{Error, ErrorKind, WriteOutcome};
use metadata_core::id::{KRaftLeaderEpoch, Offset, Position};
use metadata_core::image::MetadataImage;
use metadata_core::log::{AppendChunker, AppendRequest, LeaderAndEpoch, MetadataLog};
use metadata_core::record::{MetadataRecord, VersionedRecord, ZkMigrationState};
use metadata_core::store::TransactionPart;
use migration::gate::{Gate, GateError, WriteClass};
use migration::{LeaderAuthority, MigrationHandle, MigrationStatus};
use tokio::sync::{Mutex, watch};

use crate::hooks::{WriteHooks, WriteReview};

/// How often a write is decided again because the log has grown in the meantime.
const ATTEMPTS_MAX: u32 = 50;

/// How long an administrative write waits at the gate, whatever timeout its client specifies. The gate holds such
/// writes back while ZooKeeper is too far behind the log.
pub const GATE_WAIT_MAX: Duration = Duration::from_secs(30);

/// Serializes everything that writes on a controller's behalf. Holding [`Self::turn`] blocks all other writes. A
/// rollback holds it, for example, because later changes would never reach ZooKeeper, and messages would be lost if
/// ZooKeeper missed an acknowledged ISR change.
#[derive(Debug, Clone, Default)]
pub struct WriteLocks {
    /// Held while the log is written to.
    pub turn: Arc<Mutex<()>>,
    /// Held while settings are changed that brokers in ZooKeeper mode may change as well.
    settings: Arc<Mutex<()>>,
    /// Set while nothing may be written. A rollback or a hand-over sets it at its start, and clears it only if it is
    /// certain to have failed.
    pub closed: Arc<AtomicBool>,
    /// True while clients can't delete topics, because the controller role may have to go back to brokers that don't
    /// work with this controller. Those would not delete their replicas, and that would prevent the rollback.
    pub deletions_paused: watch::Sender<bool>,
    /// The number of unclean elections that were written: each may have lost messages.
    pub unclean_elections: Arc<AtomicU64>,
}

/// What a writer has to know about a write, apart from its decision.
#[derive(Debug, Clone, Copy)]
pub struct WriteRequest<'a> {
    /// Decides whether it has to wait at the gate.
    pub class: WriteClass,
    /// How long it may wait there, at most [`GATE_WAIT_MAX`].
    pub wait_max: Duration,
    /// The client that asks for it; `None` for the controller itself.
    pub caller: Option<&'a RequestCaller>,
    /// Whether it is only decided and reviewed, and not written.
    pub validate_only: bool,
}

impl<'a> WriteRequest<'a> {
    /// A write of this class that may wait for [`GATE_WAIT_MAX`].
    pub fn new(class: WriteClass, caller: Option<&'a RequestCaller>) -> Self {
        Self { class, wait_max: GATE_WAIT_MAX, caller, validate_only: false }
    }
}

/// A decision that was written, if anything had to be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommittedWrite<A> {
    /// The response.
    pub answer: A,
    /// The number of records.
    pub records: usize,
    /// The end of the log after these records (exclusive); without records, its end at the time of the decision.
    pub end: Position,
}

/// Why a write has failed. Nothing was written, except for [`Self::Log`], whose outcome says whether something may have
/// been. A client gets the [`KafkaError`] that this is converted to.
#[derive(Debug, thiserror::Error)]
pub enum MetadataWriteError {
    /// Another controller is the leader, or there is none.
    #[error("this controller does not lead")]
    NotLeading,
    /// The [`WriteLocks`] were closed, for example by a rollback.
    #[error("this controller no longer writes to the log")]
    Closed,
    /// Another controller may be active in ZooKeeper.
    #[error("another controller may be active in ZooKeeper")]
    InDoubt,
    /// The gate did not let the write through.
    #[error(transparent)]
    HeldBack(GateError),
    /// The decision itself failed, or its records were refused as a whole.
    #[error("{0}")]
    Undecided(ApiError),
    /// The log did not accept the records, or only the first ones if they need several appends, or the outcome is
    /// unknown.
    #[error(transparent)]
    Log(Error),
    /// Other writers were always faster.
    #[error("the log grew {ATTEMPTS_MAX} times between a decision and its append")]
    TooManyConflicts,
}

impl From<MetadataWriteError> for KafkaError {
    fn from(why: MetadataWriteError) -> Self {
        match why {
            MetadataWriteError::NotLeading | MetadataWriteError::Closed | MetadataWriteError::InDoubt => {
                Self::NotController
            }
            MetadataWriteError::HeldBack(error) => {
                Self::of_code(error.kafka_error_code()).unwrap_or(Self::NotController)
            }
            MetadataWriteError::Undecided(refusal) => refusal.error,
            MetadataWriteError::Log(error) => match error.kind() {
                ErrorKind::Invalid | ErrorKind::Unsupported => Self::UnknownServerError,
                _ => Self::NotController,
            },
            MetadataWriteError::TooManyConflicts => Self::RequestTimedOut,
        }
    }
}

/// Returns once every later leader knows that ZooKeeper has had the log up to this offset (exclusive end).
pub type WatermarkCommit = Arc<dyn Fn(Offset) -> BoxFuture<'static, Result<(), Error>> + Send + Sync>;

/// The migration that a writer coordinates with.
#[derive(Clone)]
struct AttachedMigration {
    handle: MigrationHandle,
    /// Whether this controller takes over brokers without migration settings. Such brokers are known to write settings
    /// to ZooKeeper themselves, even before dual-write begins.
    takes_over: bool,
}

/// Writes decisions. Clones write to the same log, one at a time.
#[derive(Clone)]
pub struct MetadataWriter {
    log: Arc<dyn MetadataLog>,
    gate: Gate,
    locks: WriteLocks,
    migration: Option<AttachedMigration>,
    commit_watermark: Option<WatermarkCommit>,
    /// `None` if there are none.
    hooks: Option<WriteHooks>,
}

impl MetadataWriter {
    /// A writer to `log`, behind `gate`. The locks serialize it with other writers.
    pub fn new(log: Arc<dyn MetadataLog>, gate: Gate, locks: WriteLocks) -> Self {
        Self { log, gate, locks, migration: None, commit_watermark: None, hooks: None }
    }

    /// Coordinates changes of settings with brokers in ZooKeeper mode, which may change settings in ZooKeeper as well.
    /// While such brokers exist during dual-write, writes of [`WriteClass::Settings`] go through the migration, and a
    /// client gets its response once both ZooKeeper and the log have the change.
    ///
    /// The migration finds out whether such brokers exist when it begins to write to ZooKeeper. `takes_over` says that
    /// this controller takes over brokers without migration settings, which always change settings in ZooKeeper. In
    /// that case a client's change waits until the migration has begun to write.
    #[must_use]
    pub fn sharing_settings(self, migration: MigrationHandle, takes_over: bool) -> Self {
        Self { migration: Some(AttachedMigration { handle: migration, takes_over }), ..self }
    }

    /// Acknowledges a change of shared settings only after `commit` has returned. Before that, if ZooKeeper were
    /// restored from a backup without the change, the log would follow it, and a revoked permission would return.
    #[must_use]
    pub fn committing_watermarks(self, commit: WatermarkCommit) -> Self {
        Self { commit_watermark: Some(commit), ..self }
    }

    /// Lets `hooks` take part in the decisions.
    #[must_use]
    pub fn with_hooks(self, hooks: WriteHooks) -> Self {
        Self { hooks: if hooks.is_empty() { None } else { Some(hooks) }, ..self }
    }

    /// A writer for the controller's own duties, which no hook may prevent. For example, a policy that demands three
    /// replicas would otherwise veto the topics that prove a takeover.
    #[must_use]
    pub fn without_hooks(&self) -> Self {
        Self { hooks: None, ..self.clone() }
    }

    fn migration_handle(&self) -> Option<&MigrationHandle> {
        self.migration.as_ref().map(|migration| &migration.handle)
    }

    /// The migration, if settings have to be changed through it.
    fn migration_for_settings(&self) -> Option<&MigrationHandle> {
        let AttachedMigration { handle: migration, takes_over } = self.migration.as_ref()?;
        let is_shared = *takes_over || migration.watch().borrow().dual_write.shares_settings;
        if is_shared { Some(migration) } else { None }
    }

    /// Returns the leadership in which this controller may write.
    ///
    /// # Errors
    /// NOT_CONTROLLER: another controller is the leader, or there is none, or the [`WriteLocks`] are closed, or a broker may
    /// be the controller in ZooKeeper.
    pub(crate) async fn check_leads(&self) -> Result<LeaderAndEpoch, KafkaError> {
        Ok(self.check_leadership().await?)
    }

    /// Waits until [`WriteLocks::deletions_paused`] is false.
    ///
    /// # Errors
    /// NOT_CONTROLLER, which makes the client try again, if that takes longer than `limit`.
    pub(crate) async fn wait_until_deletions_allowed(&self, limit: Duration) -> Result<(), KafkaError> {
        let mut paused = self.locks.deletions_paused.subscribe();
        let waited = tokio::time::timeout(limit, paused.wait_for(|is_paused| !is_paused)).await;
        waited.map(drop).map_err(|_| KafkaError::NotController)
    }

    async fn check_leadership(&self) -> Result<LeaderAndEpoch, MetadataWriteError> {
        match self.log.wait_for_leadership(None).await {
            // Checked before a write waits for its turn, because a rollback keeps the turn while ZooKeeper is silent.
            _ if self.locks.closed.load(Ordering::SeqCst) => Err(MetadataWriteError::Closed),
            Ok(current) if current.active && self.is_in_doubt() => Err(MetadataWriteError::InDoubt),
            Ok(current) if current.active => Ok(current),
            _ => Err(MetadataWriteError::NotLeading),
        }
    }

    fn is_in_doubt(&self) -> bool {
        self.migration_handle()
            .is_some_and(|migration| migration.watch().borrow().authority == LeaderAuthority::InDoubt)
    }

    /// Returns once the leader of `epoch` has checked whether a broker is the controller in ZooKeeper.
    async fn wait_for_authority(&self, epoch: KRaftLeaderEpoch) {
        let is_migrating = self.log.image().zk_migration_state() == ZkMigrationState::Migration;
        if !is_migrating {
            return;
        }
        let Some(migration) = self.migration_handle() else { return };
        let is_checked = |status: &MigrationStatus| {
            status.leadership.is_some_and(|leadership| leadership.epoch >= epoch)
                && status.authority != LeaderAuthority::Unchecked
        };
        // If the migration was stopped, the write locks are closed, so the error can be ignored.
        drop(migration.watch().wait_for(is_checked).await);
    }

    /// If a write of this class may create a topic, waits until the leader of `epoch` knows which topics earlier
    /// leaders have deleted.
    async fn wait_for_deleted_topics(&self, class: WriteClass, epoch: KRaftLeaderEpoch) {
        let is_migrating = self.log.image().zk_migration_state() == ZkMigrationState::Migration;
        if is_migrating
            && class == WriteClass::Administrative
            && let Some(migration) = self.migration_handle()
        {
            migration.deleted_topics().wait_for_history(epoch).await;
        }
    }

    /// Decides on the newest image, writes the result, and returns once it is committed. `decide` may be called again,
    /// if another writer was faster. A refusal, or a result without records, is returned only once the quorum has
    /// confirmed that this controller still leads.
    ///
    /// # Errors
    /// - Any error of `decide`.
    /// - NOT_CONTROLLER: this controller is not the leader, may not write any more, or has not finished the copy. If it
    ///   lost the leadership during the write, the change may have been written. The client should ask the next leader.
    /// - REQUEST_TIMED_OUT: the write waited too long at the gate.
    /// - UNKNOWN_SERVER_ERROR: the log refuses the records. If they need several appends, the first ones may be in the
    ///   log.
    /// - TOPIC_ALREADY_EXISTS or REQUEST_TIMED_OUT: the records create a topic, and a broker in ZooKeeper mode may still
    ///   serve a deleted one of that name.
    /// - POLICY_VIOLATION or UNKNOWN_SERVER_ERROR: a policy has vetoed one of the changes, or has failed.
    pub async fn write<A>(
        &self,
        class: WriteClass,
        decide: impl Fn(&MetadataImage) -> Result<ControllerResult<A>, KafkaError>,
    ) -> Result<A, KafkaError> {
        self.write_within(class, GATE_WAIT_MAX, decide).await
    }

    /// [`Self::write`] with a limit for the wait at the gate, at most [`GATE_WAIT_MAX`].
    ///
    /// # Errors
    /// As [`Self::write`].
    pub async fn write_within<A>(
        &self,
        class: WriteClass,
        wait_max: Duration,
        decide: impl Fn(&MetadataImage) -> Result<ControllerResult<A>, KafkaError>,
    ) -> Result<A, KafkaError> {
        let request = WriteRequest { wait_max, ..WriteRequest::new(class, None) };
        Ok(self.write_for_client(request, |image, _| decide(image)).await?.answer)
    }

    /// [`Self::try_write`] with the error that a client gets.
    pub(crate) async fn write_for_client<A>(
        &self,
        request: WriteRequest<'_>,
        decide: impl Fn(&MetadataImage, &dyn DecisionReview) -> Result<ControllerResult<A>, KafkaError>,
    ) -> Result<CommittedWrite<A>, KafkaError> {
        self.try_write(request, decide).await.map_err(report_write_error)
    }

    /// [`Self::write`] for the controller's own periodic duties. No hook is asked about them. No client waits for them
    /// either, so a decision without records needs no confirmation from the quorum.
    pub(crate) async fn write_unprompted<A>(
        &self,
        class: WriteClass,
        decide: impl Fn(&MetadataImage) -> Result<ControllerResult<A>, KafkaError>,
    ) -> Result<A, KafkaError> {
        let leadership = self.check_leads().await?;
        let writing =
            self.review_and_append(leadership, WriteRequest::new(class, None), None, |image, _| decide(image));
        Ok(writing.await.map_err(report_write_error)?.answer)
    }

    /// [`Self::write`] for a request with several items, and for callers that need the position or the exact reason for a
    /// failure.
    ///
    /// `decide` should show the records of each item to the review, so that a refused item fails alone. If it does not, a
    /// refusal fails the whole write.
    ///
    /// # Errors
    /// See [`MetadataWriteError`].
    pub async fn try_write<A>(
        &self,
        request: WriteRequest<'_>,
        decide: impl Fn(&MetadataImage, &dyn DecisionReview) -> Result<ControllerResult<A>, KafkaError>,
    ) -> Result<CommittedWrite<A>, MetadataWriteError> {
        let leadership = self.check_leadership().await?;
        let hooks = if is_essential(request.class) { None } else { self.hooks.as_ref() };
        let written = self.review_and_append(leadership, request, hooks, decide).await;
        if matches!(written, Ok(CommittedWrite { records: 0, .. }) | Err(MetadataWriteError::Undecided(_))) {
            self.confirm_leadership(leadership).await?;
        }
        written
    }

    /// Asks the policies about records that they will not see when they are written, because their class is essential.
    ///
    /// # Errors
    /// A policy has vetoed them, or has failed.
    pub(crate) async fn ask_policies(
        &self,
        caller: Option<&RequestCaller>,
        image: &MetadataImage,
        records: &[MetadataRecord],
    ) -> Result<(), ApiError> {
        let decide =
            |_: &MetadataImage, _: &dyn DecisionReview| Ok(ControllerResult { records: records.to_vec(), answer: () });
        let review = WriteReview::new(self.hooks.as_ref(), caller, None);
        review.consult(image, &decide).await;
        review.decide(image, &decide)?.map(drop).ok_or_else(|| KafkaError::UnknownServerError.into())
    }

    /// Asks the quorum to confirm that this controller still leads in the epoch of `leadership`. An append confirms
    /// that anyway, so this is for answers without records.
    ///
    /// A leader that was paused and replaced would otherwise give final answers from an old image. It might say that no
    /// ACL matches a deletion, or that a topic is unknown, after which a broker never asks for that ISR change again
    /// (`Partition.handleAlterPartitionError`).
    pub(crate) async fn confirm_leadership(&self, leadership: LeaderAndEpoch) -> Result<(), MetadataWriteError> {
        self.log.end().await.map_err(|_| MetadataWriteError::NotLeading)?;
        if self.check_leadership().await?.epoch == leadership.epoch {
            Ok(())
        } else {
            Err(MetadataWriteError::NotLeading)
        }
    }

    /// Decides until the hooks have approved exactly what is appended. They are asked while no lock is held, so the image
    /// may change meanwhile, and with it the decision.
    async fn review_and_append<A>(
        &self,
        leadership: LeaderAndEpoch,
        request: WriteRequest<'_>,
        hooks: Option<&WriteHooks>,
        decide: impl Fn(&MetadataImage, &dyn DecisionReview) -> Result<ControllerResult<A>, KafkaError>,
    ) -> Result<CommittedWrite<A>, MetadataWriteError> {
        let WriteRequest { class, wait_max, caller, validate_only } = request;
        tokio::select! {
            biased;
            () = async {
                self.wait_for_authority(leadership.epoch).await;
                self.wait_for_deleted_topics(class, leadership.epoch).await;
            } => {}
            () = self.wait_until_deposed(leadership) => return Err(MetadataWriteError::NotLeading),
        }

        let review = WriteReview::new(hooks, caller, self.migration_handle().map(MigrationHandle::deleted_topics));
        let reviewed = |image: &MetadataImage| {
            let decided = review.decide(image, &decide).map_err(MetadataWriteError::Undecided)?;
            let Some(ControllerResult { records, answer }) = decided else { return Ok(ControllerResult::answer(None)) };
            Ok(ControllerResult { records: if validate_only { Vec::new() } else { records }, answer: Some(answer) })
        };
        for _ in 0..ATTEMPTS_MAX {
            if review.has_hooks() {
                // Hooks are not asked about a write that the gate refuses, as it does before the copy.
                self.gate.try_pass(class).map_err(MetadataWriteError::HeldBack)?;
                review.consult(&self.log.image(), &decide).await;
            }
            let CommittedWrite { answer, records, end } =
                self.decide_and_append(leadership, class, wait_max, &reviewed).await?;
            if let Some(answer) = answer {
                return Ok(CommittedWrite { answer, records, end });
            }
        }
        Err(MetadataWriteError::TooManyConflicts)
    }

    async fn decide_and_append<A>(
        &self,
        leadership: LeaderAndEpoch,
        class: WriteClass,
        wait_max: Duration,
        decide: &impl Fn(&MetadataImage) -> Result<ControllerResult<A>, MetadataWriteError>,
    ) -> Result<CommittedWrite<A>, MetadataWriteError> {
        let via_migration = if class == WriteClass::Settings { self.migration_for_settings() } else { None };
        if self.gate.try_pass(class).map_err(MetadataWriteError::HeldBack)?.is_none() {
            if via_migration.is_none() {
                // The gate is closed, but a request that changes nothing need not wait. A broker forwards one request
                // at a time, so waiting would delay those behind it.
                let image = self.log.image();
                let ControllerResult { records, answer } = decide(&image)?;
                if records.is_empty() {
                    return Ok(CommittedWrite { answer, records: 0, end: image.position() });
                }
            }
            tokio::select! {
                biased;
                passed = self.gate.pass(class, wait_max.min(GATE_WAIT_MAX)) => passed.map_err(MetadataWriteError::HeldBack)?,
                () = self.wait_until_deposed(leadership) => return Err(MetadataWriteError::NotLeading),
            };
        }

        // Settings that brokers may change too are written to ZooKeeper first.
        if let Some(migration) = via_migration {
            let changed = async {
                let written = self.change_settings(migration, decide).await?;
                let end_offset = written.as_ref().map(|written| written.end.end_offset);
                if let Some(end_offset) = end_offset
                    && let Some(commit) = &self.commit_watermark
                {
                    commit(end_offset).await.map_err(MetadataWriteError::Log)?;
                }
                Ok::<_, MetadataWriteError>(written)
            };
            let written = tokio::select! {
                biased;
                written = changed => written?,
                () = self.wait_until_deposed(leadership) => return Err(MetadataWriteError::NotLeading),
                () = tokio::time::sleep(wait_max.min(GATE_WAIT_MAX)) => return Err(MetadataWriteError::Log(zookeeper_timeout_error())),
            };
            if let Some(written) = written {
                return Ok(written);
            }
        }

        let _turn = self.locks.turn.lock().await;
        for _ in 0..ATTEMPTS_MAX {
            let epoch = self.check_leadership().await?.epoch;
            let image = self.log.image();
            let ControllerResult { records, answer } = decide(&image)?;
            let count = records.len();
            let unclean = count_unclean_elections(&records, &image);
            match self.append(epoch, image.position(), versioned(records, &image)).await {
                Ok(end) => {
                    self.locks.unclean_elections.fetch_add(unclean, Ordering::Relaxed);
                    return Ok(CommittedWrite { answer, records: count, end });
                }
                Err(error) if error.kind() == ErrorKind::Conflict && error.outcome() == WriteOutcome::NotApplied => {
                    // Another writer's records came first. The image will soon contain them.
                    self.log.end().await.map_err(MetadataWriteError::Log)?;
                }
                Err(error) => return Err(MetadataWriteError::Log(error)),
            }
        }
        Err(MetadataWriteError::TooManyConflicts)
    }

    /// Returns once this controller no longer leads in the epoch of `leadership`.
    async fn wait_until_deposed(&self, leadership: LeaderAndEpoch) {
        let mut known = leadership;
        while let Ok(current) = self.log.wait_for_leadership(Some(known)).await
            && current.active
            && current.epoch == leadership.epoch
        {
            known = current;
        }
    }

    /// Changes settings in ZooKeeper first, and then in the log; `None` if ZooKeeper is no longer written to.
    async fn change_settings<A>(
        &self,
        migration: &MigrationHandle,
        decide: &impl Fn(&MetadataImage) -> Result<ControllerResult<A>, MetadataWriteError>,
    ) -> Result<Option<CommittedWrite<A>>, MetadataWriteError> {
        let _settings_lock = self.locks.settings.lock().await;
        if self.log.image().zk_migration_state() != ZkMigrationState::Migration {
            return Ok(None);
        }
        let mut turn = migration.wait_for_settings_turn().await.map_err(MetadataWriteError::Log)?;
        for _ in 0..ATTEMPTS_MAX {
            if self.locks.closed.load(Ordering::SeqCst) {
                return Err(MetadataWriteError::Closed);
            }
            let image = self.log.image();
            let ControllerResult { records, answer } = decide(&image)?;
            let count = records.len();
            if let Some(end) = turn.change(versioned(records, &image)).await.map_err(MetadataWriteError::Log)? {
                return Ok(Some(CommittedWrite { answer, records: count, end }));
            }
        }
        Err(MetadataWriteError::TooManyConflicts)
    }

    /// Appends records at `end`, in several appends if they don't fit into one. Returns the new end of the log.
    async fn append(
        &self,
        epoch: KRaftLeaderEpoch,
        mut end: Position,
        records: Vec<VersionedRecord>,
    ) -> metadata_core::error::Result<Position> {
        for records in AppendChunker::split_into_appends(records)? {
            let append = AppendRequest { epoch, expected: Some(end.end_offset), txn: TransactionPart::None, records };
            end = self.log.append(append).await?;
        }
        Ok(end)
    }
}

/// Whether partitions, producers or brokers are unavailable while such a write waits. No hook is asked about these.
fn is_essential(class: WriteClass) -> bool {
    matches!(class, WriteClass::LeaderAndIsr | WriteClass::ProducerIds | WriteClass::BrokerLifecycle)
}

fn report_write_error(error: MetadataWriteError) -> KafkaError {
    if matches!(error, MetadataWriteError::Log(_) | MetadataWriteError::TooManyConflicts) {
        tracing::warn!(error = migration::error_chain(&error), "a change was not written");
    }
    error.into()
}

fn zookeeper_timeout_error() -> Error {
    let message =
        "ZooKeeper did not respond in time: while brokers run in ZooKeeper mode, settings are changed there first";
    Error::unknown(ErrorKind::Unavailable, message)
}

/// The number of partitions whose new leader was not in sync, as Kafka counts them (`ControllerMetricsChanges`).
fn count_unclean_elections(records: &[MetadataRecord], image: &MetadataImage) -> u64 {
    let is_unclean = |record: &&MetadataRecord| {
        let MetadataRecord::PartitionChange(change) = record else { return false };
        let before = || image.topics().partition(change.topic_id, change.partition_id);
        // A negative value means no leader, or no change. Most records have one, and need no lookup in the image.
        change.leader.0 >= 0 && before().is_some_and(|before| !before.isr.contains(&change.leader))
    };
    records.iter().filter(is_unclean).count() as u64
}

#[cfg(test)]
mod tests {
    use decisions::testkit;
    use metadata_core::contract::MemLog;
    use metadata_core::hooks::{Change, Requester, Veto};
    use metadata_core::id::NodeId;
    use metadata_core::log::RECORDS_PER_BATCH_MAX;
    use metadata_core::record::{PartitionChangeRecord, TopicRecord};
    use metadata_core::uuid::Uuid;
    use migration::gate::DivergenceBudget;

    use super::*;

    async fn led() -> (MemLog, MetadataWriter, WriteLocks) {
        let log = MemLog::new();
        let epoch = log.elect(NodeId(3000)).epoch;
        let image = testkit::image(metadata_core::record::ZkMigrationState::None, []);
        let records = image.to_records().unwrap().collect();
        let append = AppendRequest {
            epoch,
            expected: Some(log.image().position().end_offset),
            txn: TransactionPart::None,
            records,
        };
        log.append(append).await.unwrap();
        let turns = WriteLocks::default();
        let gate = Gate::over(&log.image(), DivergenceBudget::default());
        (log.clone(), MetadataWriter::new(Arc::new(log), gate, turns.clone()), turns)
    }

    #[test]
    fn a_leader_that_was_not_in_sync_is_counted() {
        let image = testkit::image(ZkMigrationState::None, [testkit::partition(0, &[1, 2], &[1], 1).into()]);
        let (place, _) = image.topics().all_partitions().next().unwrap();
        let change = |leader| -> MetadataRecord {
            let topic_id = place.topic_id;
            let partition_id = place.partition;
            let leader = NodeId(leader);
            PartitionChangeRecord { topic_id, partition_id, leader, ..PartitionChangeRecord::default() }.into()
        };
        for (leader, count) in [(2, 1), (1, 0), (-1, 0), (-2, 0)] {
            assert_eq!(count_unclean_elections(&[change(leader), topic(1)], &image), count, "{leader}");
        }
    }

    fn topic(number: u64) -> MetadataRecord {
        let topic_id = metadata_core::id::TopicId(Uuid::from_u64_pair(3, number));
        TopicRecord { name: format!("t{number}"), topic_id, ..TopicRecord::default() }.into()
    }

    async fn add(writer: &MetadataWriter, number: u64) -> Result<u64, KafkaError> {
        let decide = |_: &MetadataImage| Ok(ControllerResult { records: vec![topic(number)], answer: number });
        writer.write(WriteClass::LeaderAndIsr, decide).await
    }

    #[tokio::test]
    async fn a_held_turn_delays_other_writes_and_a_closed_one_refuses_them() {
        let (log, writer, turns) = led().await;
        assert_eq!(add(&writer, 1).await, Ok(1));
        let held = turns.turn.lock().await;
        let end = log.image().position().end_offset;
        let waiting = tokio::spawn({
            let writer = writer.clone();
            async move { add(&writer, 2).await }
        });
        tokio::time::sleep(Duration::from_millis(50)).await;
        assert_eq!(log.image().position().end_offset, end);
        turns.closed.store(true, Ordering::SeqCst);
        assert_eq!(add(&writer, 3).await, Err(KafkaError::NotController), "it does not wait for the turn");
        drop(held);
        assert_eq!(waiting.await.unwrap(), Err(KafkaError::NotController), "it was closed meanwhile");
        turns.closed.store(false, Ordering::SeqCst);
        assert_eq!(add(&writer, 2).await, Ok(2));
    }

    #[tokio::test]
    async fn what_is_decided_on_an_old_image_is_decided_anew() {
        let (log, writer, _) = led().await;
        let epoch = log.wait_for_leadership(None).await.unwrap().epoch;
        let first = std::sync::atomic::AtomicBool::new(true);
        let other = log.clone();
        let decide = |image: &MetadataImage| {
            if first.swap(false, Ordering::SeqCst) {
                // Another writer comes between the decision and its append.
                let records = versioned(vec![topic(8)], image);
                let expected = Some(image.position().end_offset);
                drop(other.append(AppendRequest { epoch, expected, txn: TransactionPart::None, records }));
            }
            Ok(ControllerResult { records: vec![topic(9)], answer: image.topics().len() })
        };
        let seen = writer.write(WriteClass::LeaderAndIsr, decide).await.unwrap();
        assert_eq!(seen, 2, "the written decision was based on the other writer's topic");
        assert_eq!(log.image().topics().len(), 3);
    }

    #[tokio::test]
    async fn what_one_append_does_not_hold_is_written_in_several() {
        let (log, writer, _) = led().await;
        let before = log.image().topics().len();
        let count = 2 * RECORDS_PER_BATCH_MAX + 1;
        let decide =
            |_: &MetadataImage| Ok(ControllerResult { records: (0..count as u64).map(topic).collect(), answer: "all" });
        assert_eq!(writer.write(WriteClass::LeaderAndIsr, decide).await, Ok("all"));
        assert_eq!(log.image().topics().len(), before + count);
    }

    #[tokio::test(start_paused = true)]
    async fn at_the_gate_waits_only_what_changes_something_and_as_long_as_its_client() {
        let log = MemLog::new();
        let epoch = log.elect(NodeId(3000)).epoch;
        let image = testkit::image(metadata_core::record::ZkMigrationState::Migration, []);
        let records = image.to_records().unwrap().collect();
        let append = AppendRequest {
            epoch,
            expected: Some(log.image().position().end_offset),
            txn: TransactionPart::None,
            records,
        };
        log.append(append).await.unwrap();
        // It is unknown which position ZooKeeper has reached.
        let gate = Gate::over(&log.image(), DivergenceBudget::default());
        let writer = MetadataWriter::new(Arc::new(log.clone()), gate, WriteLocks::default());
        let end = log.image().position();
        let write = async |records: Vec<MetadataRecord>, wait_max, answered_within| {
            let decide = |_: &MetadataImage| Ok(ControllerResult { records: records.clone(), answer: () });
            let writing = writer.write_within(WriteClass::Administrative, wait_max, decide);
            tokio::time::timeout(Duration::from_secs(answered_within), writing).await.ok()
        };
        let timed_out = Some(Err(KafkaError::RequestTimedOut));
        let client = Duration::from_secs(5);
        assert_eq!(write(vec![], client, 1).await, Some(Ok(())));
        assert_eq!((write(vec![topic(1)], client, 4).await, write(vec![topic(1)], client, 6).await), (None, timed_out));
        assert_eq!(write(vec![topic(1)], Duration::ZERO, 1).await, timed_out);
        assert_eq!(write(vec![topic(1)], Duration::MAX, GATE_WAIT_MAX.as_secs() + 1).await, timed_out);
        let refuse = |_: &MetadataImage| Err::<ControllerResult<()>, _>(KafkaError::InvalidRequest);
        assert_eq!(writer.write(WriteClass::Administrative, refuse).await, Err(KafkaError::InvalidRequest));
        assert_eq!(log.image().position(), end);
    }

    /// A broker forwards one request at a time, so all behind it would wait as well.
    #[tokio::test(start_paused = true)]
    async fn a_client_that_waits_for_zookeeper_hears_at_once_that_another_leads() {
        let (log, _, _) = led().await;
        let lag = Some(migration::gate::StoreLag { records: u64::MAX, ms: 0 });
        let phase = migration::gate::LogPhase::Migration;
        let gate = Gate::new(migration::gate::GateObservation { phase, lag }, DivergenceBudget::default());
        let writer = MetadataWriter::new(Arc::new(log.clone()), gate.clone(), WriteLocks::default());
        let decide = |_: &MetadataImage| Ok(ControllerResult { records: vec![topic(1)], answer: () });
        let (refused, ()) = tokio::join!(writer.write(WriteClass::Administrative, decide), async {
            while gate.status().waiting == 0 {
                tokio::task::yield_now().await;
            }
            log.elect(NodeId(3001));
        });
        assert_eq!(refused, Err(KafkaError::NotController));
        assert_eq!(gate.status().timed_out, 0);
    }

    #[tokio::test]
    async fn a_replaced_leader_neither_refuses_nor_says_that_there_is_nothing_to_do() {
        for answer in [Ok(()), Err(KafkaError::UnknownTopicId)] {
            let (log, writer, _) = led().await;
            let decide = |_: &MetadataImage| {
                log.elect(NodeId(3001));
                answer.map(|answer| ControllerResult { records: Vec::new(), answer })
            };
            assert_eq!(writer.write(WriteClass::Settings, decide).await, Err(KafkaError::NotController), "{answer:?}");
        }
    }

    #[tokio::test]
    async fn a_decision_that_ignores_the_review_is_vetoed_too_unless_it_is_a_duty_of_the_controller() {
        let (log, writer, _) = led().await;
        let mut hooks = WriteHooks::default();
        hooks.add_policy(Arc::new(|_: &Change, _: &Requester| Err(Veto::new("no"))));
        let writer = writer.with_hooks(hooks);
        let create =
            |number| move |_: &MetadataImage| Ok(ControllerResult { records: vec![topic(number)], answer: () });
        let class = WriteClass::Administrative;
        assert_eq!(writer.write(class, create(1)).await, Err(KafkaError::PolicyViolation));
        assert_eq!(log.image().topics().id("t1"), None);
        assert_eq!(writer.without_hooks().write(class, create(2)).await, Ok(()));
        assert_eq!(writer.write_unprompted(class, create(3)).await, Ok(()));
        assert_eq!(writer.write(WriteClass::LeaderAndIsr, create(4)).await, Ok(()));
    }

    #[tokio::test]
    async fn who_does_not_lead_writes_nothing() {
        let (log, writer, _) = led().await;
        log.resign();
        assert_eq!(add(&writer, 1).await, Err(KafkaError::NotController));
    }
}
