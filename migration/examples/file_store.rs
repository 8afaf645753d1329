//! A store that keeps a cluster's metadata in one file, and a whole migration out of it: `file_store FILE`.
//!
//! It needs no crate of this project but `migration`. Every write replaces the whole file under a lock, which is slow, and makes
//! each batch atomic and durable. The log is in memory, so use a file that does not exist yet.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::sync::Arc;

use migration::finalization::{FinalizationOutcome, FinalizeOptions};
use migration::log::{AppendRequest, MetadataLog as _};
use migration::metadata_core::contract::{ChangeWorkload, MemLog};
use migration::store::*;
use migration::{DriverState, Migration, MigrationOptions};
use serde::{Deserialize, Serialize};

/// The file's JSON.
#[derive(Default, Serialize, Deserialize)]
struct FileContent {
    /// The holder's id and epoch, when that epoch began, and the number of claims.
    claim: Option<(i32, i32, Option<i64>, u64)>,
    /// The epoch, and the end offset.
    position: (i32, i64),
    is_synced: bool,
    next_producer_id: Option<i64>,
    /// The metadata, in Kafka's encoding.
    records: Vec<Vec<u8>>,
}

impl FileContent {
    fn state(&self) -> StoreState {
        let claim = self.claim.map(|(id, epoch, began, count)| StoredClaim {
            holder: KraftLeadership { id: NodeId(id), epoch: KRaftLeaderEpoch(epoch) },
            epoch_began: began.map(TimestampMs),
            count,
        });
        let position = Position { epoch: KRaftLeaderEpoch(self.position.0), end_offset: Offset(self.position.1) };
        StoreState { claim, position, is_synced: self.is_synced }
    }

    fn set_position(&mut self, position: Position) {
        self.position = (position.epoch.0, position.end_offset.0);
    }

    fn set_metadata(&mut self, image: &MetadataImage) -> Result<()> {
        self.records = encode(image)?;
        self.next_producer_id = image.producer_id().map(|id| id.0);
        Ok(())
    }
}

fn encode(image: &MetadataImage) -> Result<Vec<Vec<u8>>> {
    // Metadata that has never been in a log has neither a version nor a state of migration.
    let version = image.features().metadata_version();
    let records = image.to_records_at(version.unwrap_or(MetadataVersion::LATEST_PRODUCTION)).map_err(invalid)?;
    let records = records
        .filter(|versioned| version.is_some() || !matches!(versioned.record, MetadataRecord::ZkMigrationState(_)));
    let encode_one = |record: VersionedRecord| {
        let mut bytes = Vec::new();
        record.encode(&mut bytes).map(|()| bytes).map_err(invalid)
    };
    records.map(encode_one).collect()
}

fn invalid(error: impl ToString) -> Error {
    Error::not_applied(ErrorKind::Invalid, error.to_string())
}

/// The store. Clones, and other processes, may use the same file.
#[derive(Clone)]
pub(crate) struct FileStore(pub(crate) PathBuf);

impl FileStore {
    fn read(&self) -> Result<FileContent> {
        match fs::read(&self.0) {
            Ok(bytes) => serde_json::from_slice(&bytes).map_err(|error| self.fail(ErrorKind::Corrupt, &error)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(FileContent::default()),
            Err(error) => Err(self.fail(ErrorKind::Unavailable, &error)),
        }
    }

    /// Reads, changes and writes the file under one lock, so that no claim comes between a check and its write.
    fn update<T>(&self, change: impl FnOnce(&mut FileContent) -> Result<T>) -> Result<T> {
        let lock = File::create(self.0.with_extension("lock")).and_then(|lock| lock.lock().map(|()| lock));
        let _lock = lock.map_err(|error| self.fail(ErrorKind::Unavailable, &error))?;
        let mut content = self.read()?;
        let result = change(&mut content)?;
        // The rename may have happened, so the outcome of a failure is unknown.
        self.write(&content).map_err(|error| Error::unknown(ErrorKind::Unavailable, error.to_string()))?;
        Ok(result)
    }

    fn write(&self, content: &FileContent) -> io::Result<()> {
        let folder = self.0.parent().ok_or(io::ErrorKind::InvalidInput)?;
        // Only its owner can read such a file, which matters because the metadata has secrets.
        let mut file = tempfile::NamedTempFile::new_in(folder)?;
        file.write_all(&serde_json::to_vec(content)?)?;
        file.as_file().sync_all()?;
        file.persist(&self.0)?;
        File::open(folder)?.sync_all()
    }

    fn fail(&self, kind: ErrorKind, error: &dyn std::error::Error) -> Error {
        Error::not_applied(kind, format!("{} can't be used: {error}", self.0.display()))
    }

    /// Writes metadata without a claim, as the cluster's former controller would.
    pub(crate) fn fill(&self, image: &MetadataImage) -> Result<()> {
        self.update(|content| content.set_metadata(image))
    }
}

#[async_trait]
impl MetadataStore for FileStore {
    fn capability(&self) -> StoreCapability {
        StoreCapability::new("file").with_transactions(false)
    }

    async fn load(&self, sink: &mut (dyn RecordSink + Send)) -> Result<Position> {
        let content = self.read()?;
        for chunk in content.records.chunks(500) {
            let records: Result<_> =
                chunk.iter().map(|bytes| VersionedRecord::decode(bytes).map_err(invalid)).collect();
            sink.accept(records?).await?;
        }
        Ok(content.state().position)
    }

    async fn read_position(&self) -> Result<Position> {
        Ok(self.read()?.state().position)
    }

    async fn survey(&self, leadership: &KraftLeadership, expected: &ExpectedContent) -> Result<ClaimSurvey> {
        self.read()?.state().survey(leadership, expected)
    }

    async fn claim(&self, leadership: &KraftLeadership, expected: &ExpectedContent) -> Result<ClaimGrant> {
        self.update(|content| {
            let mut state = content.state();
            let grant = state.claim(leadership, expected)?;
            content.claim = state.claim.map(|claim| {
                (claim.holder.id.0, claim.holder.epoch.0, claim.epoch_began.map(|offset| offset.0), claim.count)
            });
            Ok(grant)
        })
    }

    async fn open_writer(&self, grant: ClaimGrant) -> Result<Box<dyn StoreWriter>> {
        Ok(Box::new(FileWriter { store: self.clone(), grant, has_failed: false }))
    }
}

#[async_trait]
impl StoreProjection for FileStore {
    /// Compares the whole file as one entity.
    async fn compare(&self, image: &MetadataImage, _differences_max: usize) -> Result<StoreComparison> {
        let divergent = u64::from(self.read()?.records != encode(image)?);
        let counts = FamilyCounts { compared: 1, divergent, ..FamilyCounts::default() };
        Ok(StoreComparison { families: [("file".to_owned(), counts)].into(), ..StoreComparison::default() })
    }
}

struct FileWriter {
    store: FileStore,
    grant: ClaimGrant,
    /// After a failed batch all later ones must fail too, until the next barrier.
    has_failed: bool,
}

#[async_trait]
impl StoreWriter for FileWriter {
    async fn wait_until_ready(&mut self) -> Result<()> {
        Ok(())
    }

    fn submit(&mut self, batch: MetadataBatch) -> WriteReceipt {
        let result = self.store.update(|content| {
            let state = content.state();
            state.check_fence(&self.grant)?;
            if self.has_failed || state.position != batch.expected() {
                let message = format!("a batch for {} does not follow what the file has", batch.expected());
                return Err(Error::not_applied(ErrorKind::Conflict, message));
            }
            content.set_metadata(&batch.after)?;
            content.set_position(batch.end());
            Ok(batch.end())
        });
        self.has_failed = result.is_err();
        WriteReceipt::ready(result)
    }

    async fn barrier(&mut self) -> Result<Position> {
        // Writing the file again makes a write durable whose outcome was unknown.
        let position =
            self.store.update(|content| content.state().check_fence(&self.grant).map(|()| content.state().position))?;
        self.has_failed = false;
        Ok(position)
    }

    async fn full_sync(&mut self, image: &MetadataImage) -> Result<SyncReport> {
        self.has_failed = false;
        self.store.update(|content| {
            content.state().check_fence(&self.grant)?;
            let mut report = SyncReport::default();
            report.compared = 1;
            // Producer ids that were handed out must never be handed out again, so the log has to take them over first.
            let ahead = content.next_producer_id.map(ProducerId).filter(|next| Some(*next) > image.producer_id());
            let ahead = ahead.map(|next_producer_id| ProducerIdsRecord { next_producer_id, ..Default::default() });
            report.ahead.extend(ahead.map(|record| VersionedRecord::new(record, 0)));
            content.is_synced = report.ahead.is_empty();
            if content.is_synced {
                report.written = u64::from(content.records != encode(image)?);
                content.set_metadata(image)?;
                content.set_position(image.position());
            }
            Ok(report)
        })
    }
}

/// Fills the file with made-up metadata, copies that into a log, writes ten more changes to both, and finalizes. Returns the log's
/// metadata.
#[expect(clippy::disallowed_methods, reason = "a program starts tasks")]
pub(crate) async fn migrate(store: FileStore) -> std::result::Result<MetadataImage, Box<dyn std::error::Error>> {
    let node = NodeId(3000);
    let log = MemLog::new();
    let mut workload = ChangeWorkload::new(1);
    let mut delta = MetadataDelta::new(&MetadataImage::empty());
    delta.replay_all(&workload.draw_changes(&MetadataImage::empty(), 30).concat())?;
    store.fill(&delta.apply(Position::START, TimestampMs(0)))?;

    let epoch = log.elect(node).epoch;
    let builder = Migration::builder(MigrationOptions::new("example"), Arc::new(log.clone()), Arc::new(store));
    let (migration, handle) = builder.sole_voter(node).without_brokers().build()?;
    let running = tokio::spawn(migration.run());
    let status = handle
        .watch()
        .wait_for(|status| status.state == DriverState::DualWrite || status.blocked_by.is_some())
        .await?
        .clone();
    if status.blocked_by.is_some()
        && let Some(reason) = status.reason
    {
        return Err(reason.to_string().into());
    }

    for _ in 0..10 {
        let image = log.image();
        let expected = Some(image.position().end_offset);
        let records = workload.draw_change(&image);
        log.append(AppendRequest { epoch, expected, txn: TransactionPart::None, records }).await?;
    }
    // The brokers that the topics name don't exist, so none of them is left behind.
    let outcome = handle.finalize(FinalizeOptions { despite_brokers: true, dry_run: false }).await?;
    handle.stop();
    running.await??;
    match outcome {
        FinalizationOutcome::Done(_) => Ok(log.image()),
        refused => Err(format!("the migration was not finalized: {refused:?}").into()),
    }
}

#[tokio::main]
async fn main() -> std::result::Result<(), Box<dyn std::error::Error>> {
    let file = std::env::args().nth(1).ok_or("usage: file_store FILE")?;
    let image = migrate(FileStore(std::path::absolute(file)?)).await?;
    Ok(writeln!(io::stdout(), "finalized, with {} topics in the log", image.topics().len())?)
}
