//! Reads a data directory that no process holds. Nothing is written, and no lock is taken.
//!
//! What is read is the Kafka log, which is complete after a clean stop. After a kill its end may be torn, and after the
//! loss of the machine it may lack acknowledged records that only the private log beside it has; the next start repairs both.

use std::fs;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};

use control_protocol::explain_store_error;
use diagnostics::{Failure, OperatorAction, run_blocking};
use kafka_log::batch::RecordBatch;
pub use kafka_log::layout::PARTITION_DIR;
use kafka_log::snapshot::list_snapshots;
use kafka_log::writer::list_segments;
use kafka_log::{DumpItem, DumpedBatch, FileDamage, LogDump, RecordContent};
use metadata_core::id::{KRaftLeaderEpoch, Offset, Position, TimestampMs};
use metadata_core::image::{ImageLoader, MetadataDelta, MetadataImage};
use metadata_core::leadership::LogExtent;
use metadata_core::log::LogBatch;
use metadata_core::record::{ControlRecord, VersionedRecord, ZkMigrationState, ZkMigrationStateRecord};

use crate::set_aside::is_handed_over;

/// How many bytes of a torn end are read at most. No batch is as large as this.
const TAIL_BYTES_MAX: u64 = 16 << 20;

/// A log as it was read.
#[derive(Debug, Clone)]
pub struct LogOnDisk {
    /// The image at the end, or at the position that was asked for.
    pub image: MetadataImage,
    /// End of the log (exclusive).
    pub end: Position,
    /// Where reading stopped before the end of the file, if it did.
    pub damage: Option<FileDamage>,
    /// Each epoch with the offset of its first record (inclusive), as far as the log goes back.
    epochs: Vec<(KRaftLeaderEpoch, Offset)>,
    partition_dir: PathBuf,
}

impl LogOnDisk {
    /// [`Self::read`], off the async threads, because it blocks on the disk.
    ///
    /// # Errors
    /// Those of [`Self::read`].
    pub async fn read_async(data_dir: &Path, at: Option<Offset>) -> Result<Self, Failure> {
        let data_dir = data_dir.to_owned();
        run_blocking("the log was not read", move || Self::read(&data_dir, at)).await
    }

    /// Reads the log of a data directory. With `at`, the image is the one at this offset (exclusive end), which
    /// requires a snapshot at or below it, or a log that begins at 0. Without `at`, the image of a directory that was
    /// handed over is always marked as finalized.
    ///
    /// # Errors
    /// The log can't be read, contradicts itself, or has no image at `at`.
    pub fn read(data_dir: &Path, at: Option<Offset>) -> Result<Self, Failure> {
        let dir = data_dir.join(PARTITION_DIR);
        let image = load_newest_snapshot(&dir, at)?;
        let mut end = image.position();
        let mut loader = ImageLoader::new(image);
        let mut image_at = if at == Some(end.end_offset) { Some(loader.image().clone()) } else { None };
        let mut damage = None;
        let mut epochs = Vec::new();

        let list = || list_segments(&dir).map_err(|error| explain_store_error(error.into()));
        if dir.exists() && !list()?.is_empty() {
            for item in LogDump::open(&dir).map_err(explain_store_error)? {
                let batch = match item.map_err(explain_store_error)? {
                    DumpItem::Batch(batch) => batch,
                    DumpItem::Damage(found) => {
                        damage = Some(found);
                        break;
                    }
                };
                if epochs.last().is_none_or(|(epoch, _)| *epoch < batch.header.epoch) {
                    epochs.push((batch.header.epoch, batch.header.base_offset));
                }
                // Skip the batches that the snapshot already contains.
                if batch.header.end_offset() <= end.end_offset {
                    continue;
                }

                replay(&mut loader, &batch)?;
                end = Position { epoch: batch.header.epoch, end_offset: batch.header.end_offset() };
                if at == Some(end.end_offset) {
                    image_at = Some(loader.image().clone());
                }
            }
        }

        let image = match at {
            Some(at) => image_at.ok_or_else(|| missing_image_failure(data_dir, at, end.end_offset))?,
            None if is_handed_over(data_dir) => mark_finalized(loader.image())?,
            None => loader.image().clone(),
        };
        Ok(Self { image, end, damage, epochs, partition_dir: dir })
    }

    /// Whether the log still has its first batch.
    pub(crate) fn begins_at_zero(&self) -> bool {
        self.epochs.first().is_some_and(|(_, first)| *first == Offset::ZERO)
    }

    /// Opens the segments again, at their first batch.
    pub(crate) fn open_cursor(&self) -> Result<BatchCursor, Failure> {
        Ok(BatchCursor {
            dump: LogDump::open(&self.partition_dir).map_err(explain_store_error)?,
            next: Offset::ZERO,
            end: self.end.end_offset,
        })
    }

    /// The log's epochs and its end.
    pub(crate) fn extent(&self) -> LogExtent {
        LogExtent { epochs: self.epochs.clone(), end_offset: self.end.end_offset, ..LogExtent::default() }
    }
}

/// Reads the batches of a [`LogOnDisk`] forwards, and keeps none of them.
pub(crate) struct BatchCursor {
    dump: LogDump,
    /// The batches before this offset have been passed.
    pub(crate) next: Offset,
    end: Offset,
}

impl BatchCursor {
    /// The batches from `from` (inclusive) on, until they have `records_max` records, or the log ends. Blocks on the disk.
    pub(crate) fn read_batches(&mut self, from: Offset, records_max: usize) -> Result<Vec<LogBatch>, Failure> {
        let wanted_records = i64::try_from(records_max.max(1)).unwrap_or(i64::MAX);
        let until = Offset(from.0.saturating_add(wanted_records)).min(self.end);

        let mut batches = Vec::new();
        while self.next < until {
            let Some(DumpItem::Batch(batch)) = self.dump.next().transpose().map_err(explain_store_error)? else {
                break;
            };
            self.next = batch.header.end_offset();
            if batch.header.base_offset >= from {
                batches.push(LogBatch {
                    base_offset: batch.header.base_offset,
                    end_offset: self.next,
                    epoch: batch.header.epoch,
                    timestamp: batch.header.timestamp,
                    records: decode_metadata(&batch)?.into(),
                });
            }
        }
        Ok(batches)
    }
}

/// Whether the file ends within a batch, because a write was interrupted or is still under way.
pub fn is_torn_end(damage: &FileDamage) -> bool {
    let mut tail = Vec::new();
    let read = fs::File::open(&damage.file).and_then(|mut file| {
        file.seek(SeekFrom::Start(damage.position))?;
        file.take(TAIL_BYTES_MAX).read_to_end(&mut tail)
    });
    if read.is_err() {
        return false;
    }
    match RecordBatch::parse(&tail) {
        // If the batch is complete by now, it was still being written when it was first read.
        Ok(_) => true,
        Err(flaw) => flaw.is_truncation(),
    }
}

/// Marks the image of a handed-over log as finalized. Kafka 4 leaves the migration state out of its snapshots, but only
/// a finalized log is ever handed over.
fn mark_finalized(image: &MetadataImage) -> Result<MetadataImage, Failure> {
    let state =
        ZkMigrationStateRecord { zk_migration_state: ZkMigrationState::PostMigration.code(), ..Default::default() };
    let mut delta = MetadataDelta::new(image);
    delta
        .replay(&state.into())
        .map_err(|error| Failure::failed("the log can't be read as finalized").because(&error))?;
    Ok(delta.apply(image.position(), image.timestamp()))
}

/// Whether the log no longer has the image at this offset, because a later snapshot has replaced its beginning.
pub(crate) fn is_cleaned_past(data_dir: &Path, at: Offset) -> bool {
    let dir = data_dir.join(PARTITION_DIR);
    let Ok(segments) = list_segments(&dir) else { return false };
    let Ok(snapshots) = list_snapshots(&dir) else { return false };
    !segments.contains(&Offset::ZERO) && snapshots.first().is_some_and(|oldest| oldest.end_offset > at)
}

fn replay(loader: &mut ImageLoader, batch: &DumpedBatch) -> Result<(), Failure> {
    let header = &batch.header;
    let records = decode_metadata(batch)?;
    loader
        .replay_batch(header.base_offset, header.end_offset(), header.epoch, header.timestamp, &records)
        .map_err(|error| inconsistent_log_failure(batch).because(&error))
}

fn missing_image_failure(data_dir: &Path, at: Offset, end_offset: Offset) -> Failure {
    Failure::failed(format!("there is no image at offset {at} in {}", data_dir.display()))
        .why(format!("the log ends at offset {end_offset}, and no batch ends at {at}"))
        .next("start the controller once: it repairs what a crash left behind, and brings ZooKeeper up to date")
}

fn inconsistent_log_failure(batch: &DumpedBatch) -> Failure {
    Failure::damaged(format!("{} is inconsistent at offset {}", batch.file.display(), batch.header.base_offset))
        .next_by(OperatorAction::DumpLog(batch.file.clone()), "inspect it")
        .next("restore the data directory from a backup")
}

/// The metadata records of a batch; none in a batch of control records.
fn decode_metadata(batch: &DumpedBatch) -> Result<Vec<VersionedRecord>, Failure> {
    let mut records = Vec::with_capacity(batch.records.len());
    for record in &batch.records {
        match &record.content {
            Ok(RecordContent::Metadata(metadata)) => records.push(metadata.clone()),
            Ok(RecordContent::Control(_)) => {}
            Err(error) => return Err(inconsistent_log_failure(batch).because(error)),
        }
    }
    Ok(records)
}

/// The image of the newest snapshot at or below `at`, or the empty one.
fn load_newest_snapshot(dir: &Path, at: Option<Offset>) -> Result<MetadataImage, Failure> {
    let snapshots = list_snapshots(dir).unwrap_or_default();
    let newest = snapshots.into_iter().rfind(|id| at.is_none_or(|at| id.end_offset <= at));
    let Some(id) = newest else { return Ok(MetadataImage::empty()) };

    let path = dir.join(id.file_name());
    let empty = MetadataImage::empty();
    let mut delta = MetadataDelta::new(&empty);
    let mut time = TimestampMs(0);
    for item in LogDump::open(&path).map_err(explain_store_error)? {
        let batch = match item.map_err(explain_store_error)? {
            DumpItem::Batch(batch) => batch,
            DumpItem::Damage(damage) => {
                return Err(Failure::damaged(format!("the snapshot {} can't be read", path.display()))
                    .because(&damage)
                    .next("start the controller: it writes the snapshot again if its log reaches back far enough"));
            }
        };
        for record in &batch.records {
            if let Ok(RecordContent::Control(ControlRecord::SnapshotHeader(header))) = &record.content {
                time = header.last_contained_log_timestamp;
            }
        }
        delta
            .replay_all(&decode_metadata(&batch)?)
            .map_err(|error| inconsistent_log_failure(&batch).because(&error))?;
    }
    Ok(delta.apply(id.position(), time))
}

#[cfg(test)]
mod tests {
    use metadata_core::contract::ChangeWorkload;
    use metadata_core::id::NodeId;
    use metadata_core::log::{AppendRequest, MetadataLog as _};
    use metadata_core::metadata_version::MetadataVersion;
    use metadata_core::store::TransactionPart;
    use store_kraft::{KraftLog, KraftLogOptions};

    use super::*;

    const FIRST_SEGMENT: &str = "00000000000000000000.log";

    const CLUSTER: &str = "a-cluster";

    async fn open(dir: &Path) -> KraftLog {
        KraftLog::open(KraftLogOptions::new(dir, NodeId(3000), CLUSTER)).await.unwrap()
    }

    async fn change(log: &KraftLog, seed: u64, count: usize) {
        let epoch = log.wait_for_leadership(None).await.unwrap().epoch;
        for records in ChangeWorkload::new(seed).draw_changes(&log.image(), count) {
            let expected = Some(log.image().position().end_offset);
            log.append(AppendRequest { epoch, expected, txn: TransactionPart::None, records }).await.unwrap();
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn what_lies_there_is_what_the_log_had_at_every_batch() {
        let outer = tempfile::tempdir().unwrap();
        let dir = outer.path().join("data");
        KraftLog::format(&dir, NodeId(3000), CLUSTER, MetadataVersion::V3_9_IV0).unwrap();
        let unused = LogOnDisk::read(&dir, None).unwrap();
        assert_eq!(unused.end, Position::START);

        let log = open(&dir).await;
        log.bootstrap(MetadataVersion::V3_9_IV0, ZkMigrationState::PreMigration).await.unwrap();
        change(&log, 1, 40).await;
        let earlier = log.image();
        change(&log, 2, 40).await;
        log.take_snapshot().await.unwrap();
        change(&log, 3, 40).await;
        let newest = log.image();
        let content =
            |read: Vec<LogBatch>| read.into_iter().map(|batch| (batch.base_offset, batch.records)).collect::<Vec<_>>();
        let batches = content(log.read(Offset::ZERO, usize::MAX).await.unwrap());
        log.shutdown().await.unwrap();

        let found = LogOnDisk::read(&dir, None).unwrap();
        assert_eq!((found.end, found.damage), (newest.position(), None));
        assert_eq!((found.image.position(), found.image.timestamp()), (newest.position(), newest.timestamp()));
        assert!(found.image.same_metadata(&newest));
        let found = LogOnDisk::read(&dir, Some(earlier.position().end_offset)).unwrap();
        assert!(found.image.same_metadata(&earlier) && found.image.position() == earlier.position());
        assert_eq!(found.end, newest.position());

        // Forwards, with a leap, and back again.
        let at_rest = crate::at_rest::LogAtRest::from(found);
        let middle = earlier.position().end_offset;
        let first = at_rest.read(Offset::ZERO, 1).await.unwrap();
        assert_eq!(first.len(), 1);
        for from in [first[0].end_offset, Offset::ZERO, middle, newest.position().end_offset] {
            let expected = batches.iter().filter(|batch| batch.0 >= from).take(1).cloned().collect::<Vec<_>>();
            assert_eq!(content(at_rest.read(from, 1).await.unwrap()), expected, "{from}");
        }
        assert_eq!(content(at_rest.read(Offset::ZERO, usize::MAX).await.unwrap()), batches);

        let past = newest.position().end_offset.plus(1);
        assert!(LogOnDisk::read(&dir, Some(past)).unwrap_err().to_string().contains("there is no image"));
    }

    #[test]
    fn an_image_is_gone_once_nothing_before_it_is_left() {
        const EARLIER: &str = "00000000000000000010-0000000001.checkpoint";
        const LATER: &str = "00000000000000000090-0000000002.checkpoint";
        const SEGMENT: &str = "00000000000000000005.log";
        for (files, expected) in [
            (&[FIRST_SEGMENT][..], false),
            (&[FIRST_SEGMENT, LATER], false),
            (&[SEGMENT, EARLIER, LATER], false),
            (&[SEGMENT], false),
            (&[SEGMENT, LATER], true),
        ] {
            let data_dir = tempfile::tempdir().unwrap();
            let dir = data_dir.path().join(PARTITION_DIR);
            fs::create_dir(&dir).unwrap();
            for name in files {
                fs::write(dir.join(name), "").unwrap();
            }
            assert_eq!(is_cleaned_past(data_dir.path(), Offset(10)), expected, "{files:?}");
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_torn_end_is_reported_and_what_is_before_it_counts() {
        let outer = tempfile::tempdir().unwrap();
        let dir = outer.path().join("data");
        KraftLog::format(&dir, NodeId(3000), CLUSTER, MetadataVersion::V3_9_IV0).unwrap();
        let log = open(&dir).await;
        log.bootstrap(MetadataVersion::V3_9_IV0, ZkMigrationState::PreMigration).await.unwrap();
        change(&log, 1, 5).await;
        let before = log.image();
        change(&log, 2, 1).await;
        log.shutdown().await.unwrap();

        let segment = dir.join(PARTITION_DIR).join(FIRST_SEGMENT);
        let length = fs::metadata(&segment).unwrap().len();
        fs::File::options().write(true).open(&segment).unwrap().set_len(length - 3).unwrap();
        let found = LogOnDisk::read(&dir, None).unwrap();
        assert!(found.damage.as_ref().is_some_and(is_torn_end));
        assert!(found.image.same_metadata(&before), "{:?} {:?}", found.end, before.position());
    }
}
