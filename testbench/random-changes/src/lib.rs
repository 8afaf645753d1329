//! Random changes of every kind that a controller makes, for tests and measurements.

use std::collections::VecDeque;
use std::time::Instant;

use controller_engine::{ChangeReport, LogEntrance, PortInterceptor, ProgressReporter};
use diagnostics::Failure;
use futures::future::BoxFuture;
use metadata_core::contract::ChangeWorkload;
use metadata_core::error::Error;
use metadata_core::id::Offset;
use metadata_core::image::{MetadataDelta, MetadataImage};
use metadata_core::log::AppendRequest;
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::{VersionedRecord, record_version};
use metadata_core::store::{TransactionPart, WriteReceipt};

/// How many changes may wait for their answer.
const IN_FLIGHT_MAX: usize = 256;
/// How many changes are made between two progress reports.
const REPORT_EVERY: u64 = 50;

/// The lowest metadata version at which random changes can be made: they contain delegation tokens.
const fn random_changes_min_version() -> MetadataVersion {
    MetadataVersion::V3_6_IV2
}

/// Has a controller answer requests for random changes.
pub struct RandomChanges;

impl PortInterceptor for RandomChanges {
    fn make_random_changes<'a>(
        &self,
        entrance: &'a LogEntrance,
        count: u64,
        seed: u64,
        reporter: &'a ProgressReporter,
    ) -> Option<BoxFuture<'a, Result<ChangeReport, Failure>>> {
        Some(Box::pin(make_random(entrance, count, seed, reporter)))
    }
}

/// A change in flight.
struct PendingChange {
    receipt: WriteReceipt,
    records: u64,
}

/// Makes `count` random changes, many in flight: each is decided on the image that the ones before it will have made.
/// While they have to wait at the gate, other writers get their turn.
///
/// # Errors
/// The first change that failed, with what was made before it.
pub async fn make_random(
    entrance: &LogEntrance,
    count: u64,
    seed: u64,
    reporter: &ProgressReporter,
) -> Result<ChangeReport, Failure> {
    let log = &entrance.log;
    let epoch = entrance.check_ready().await?;
    entrance.wait().await?;
    let mut one_at_a_time = entrance.take_turn().await?;
    let image = log.image();
    let version = image.metadata_version_or_lowest();
    if version < random_changes_min_version() {
        return Err(Failure::failed("no random changes can be made")
            .why(format!("they contain delegation tokens, and the log is at metadata version {version}"))
            .next(format!(
                "start a migration with zk2kraft.metadata.version={} or newer",
                random_changes_min_version()
            )));
    }
    let mut made = ChangeReport {
        changes: 0,
        records: 0,
        last_offset: image.position().end_offset.0 - 1,
        summary: None,
        append_seconds: 0.0,
    };
    let start = Instant::now();
    let mut source = ChangeSource::new(image, seed);
    let mut sent: VecDeque<PendingChange> = VecDeque::new();
    let mut failed = None;
    let mut asked = 0;
    while failed.is_none() && (asked < count || !sent.is_empty()) {
        let open = entrance.is_open().map_err(|failure| add_progress_to_failure(failure, &made))?;
        if asked < count && sent.is_empty() && !open {
            drop(one_at_a_time);
            entrance.wait().await.map_err(|failure| add_progress_to_failure(failure, &made))?;
            one_at_a_time = entrance.take_turn().await?;
            source.go_on_from(log.image());
            continue;
        }
        if asked < count && sent.len() < IN_FLIGHT_MAX && open {
            let (expected, records) = source.draw_change(version)?;
            let number = records.len() as u64;
            let receipt =
                log.append(AppendRequest { epoch, expected: Some(expected), txn: TransactionPart::None, records });
            sent.push_back(PendingChange { receipt, records: number });
            asked += 1;
            continue;
        }
        failed = settle_first(&mut sent, &mut made).await;
        if made.changes.is_multiple_of(REPORT_EVERY) {
            reporter.report(made.changes, Some(count), "changes");
            // Other tasks on the same thread get a turn, however fast the log answers.
            tokio::task::yield_now().await;
        }
    }
    made.append_seconds = start.elapsed().as_secs_f64();
    match failed {
        None => Ok(made),
        // Later changes were decided on the failed one, so they are refused as well. Their answers are not needed.
        Some(error) => Err(add_progress_to_failure(LogEntrance::explain_error(error), &made)),
    }
}

/// Adds the changes made so far to a failure.
fn add_progress_to_failure(failure: Failure, made: &ChangeReport) -> Failure {
    failure.field("made", serde_json::to_value(made).unwrap_or_default())
}

async fn settle_first(sent: &mut VecDeque<PendingChange>, made: &mut ChangeReport) -> Option<Error> {
    let PendingChange { receipt, records } = sent.pop_front()?;
    match receipt.await {
        Ok(position) => {
            made.changes += 1;
            made.records += records;
            made.last_offset = position.end_offset.0 - 1;
            None
        }
        Err(error) => Some(error),
    }
}

/// The stream of random changes.
struct ChangeSource {
    workload: ChangeWorkload,
    image: MetadataDelta,
    end: Offset,
}

impl ChangeSource {
    fn new(image: MetadataImage, seed: u64) -> Self {
        let end = image.position().end_offset;
        Self { workload: ChangeWorkload::new(seed).at(end), image: MetadataDelta::new(&image), end }
    }

    /// Goes on from this image, if other writers have changed the log meanwhile. Everything sent so far has been
    /// answered.
    fn go_on_from(&mut self, image: MetadataImage) {
        let end = image.position().end_offset;
        if end != self.end {
            self.image = MetadataDelta::new(&image);
            self.end = end;
        }
    }

    /// The next change and the offset at which it must land (inclusive).
    fn draw_change(&mut self, version: MetadataVersion) -> Result<(Offset, Vec<VersionedRecord>), Failure> {
        let change: Vec<_> = self
            .workload
            .draw_change(self.image.image())
            .into_iter()
            .map(|VersionedRecord { record, .. }| VersionedRecord { version: record_version(&record, version), record })
            .collect();
        self.image.replay_all(&change).map_err(|error| {
            Failure::failed("the next random change does not fit this metadata")
                .because(&error)
                .next("try another seed, and report this one")
        })?;
        let expected = self.end;
        self.end = expected.plus(i64::try_from(change.len()).unwrap_or(i64::MAX));
        Ok((expected, change))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::sync::Arc;

    use diagnostics::ExitStatus;
    use kafka_log::snapshot::bootstrap_records;
    use metadata_core::contract::MemLog;
    use metadata_core::id::NodeId;
    use metadata_core::log::MetadataLog as _;
    use metadata_core::record::{MetadataRecord, ZkMigrationState};
    use migration::gate::{DivergenceBudget, Gate, GateObservation, LogPhase, StoreLag};

    use super::*;

    fn entrance(log: &MemLog, records: u64) -> LogEntrance {
        let seen = GateObservation { phase: LogPhase::of(&log.image()), lag: Some(StoreLag { records, ms: 0 }) };
        let gate = Gate::new(seen, DivergenceBudget { lag_records_max: 100, lag_ms_max: 1000 });
        LogEntrance { log: Arc::new(log.clone()), gate, turns: Default::default() }
    }

    async fn log(state: ZkMigrationState, version: MetadataVersion) -> MemLog {
        let log = MemLog::new();
        let epoch = log.elect(NodeId(3000)).epoch;
        let records = [bootstrap_records(version), vec![VersionedRecord::new(state.to_record(), 0)]].concat();
        let expected = Some(log.end().await.unwrap().end_offset);
        log.append(AppendRequest { epoch, expected, txn: TransactionPart::None, records }).await.unwrap();
        log
    }

    #[tokio::test]
    async fn none_is_made_before_the_copy_or_while_zookeeper_is_too_far_behind() {
        let (reporter, _reports) = ProgressReporter::new();
        let empty = MemLog::new();
        empty.elect(NodeId(3000));
        let early = make_random(&entrance(&empty, 0), 1, 1, &reporter).await.unwrap_err();
        assert_eq!(early.exit(), ExitStatus::Blocked);
        assert!(empty.image().topics().is_empty());

        let log = log(ZkMigrationState::Migration, MetadataVersion::V3_9_IV0).await;
        let behind = entrance(&log, 101);
        let (held, ()) = tokio::join!(make_random(&behind, 10, 1, &reporter), async {
            while behind.gate.status().waiting == 0 {
                tokio::task::yield_now().await;
            }
            behind.gate.update(GateObservation { phase: LogPhase::PreMigration, lag: None });
        });
        assert_eq!(held.unwrap_err().exit(), ExitStatus::Blocked);
    }

    #[tokio::test]
    async fn they_follow_from_the_seed() {
        let (reporter, _reports) = ProgressReporter::new();
        let mut images = Vec::new();
        for _ in 0..2 {
            let log = log(ZkMigrationState::Migration, MetadataVersion::V3_9_IV0).await;
            let made = make_random(&entrance(&log, 0), 500, 7, &reporter).await.unwrap();
            assert_eq!(made.changes, 500);
            assert_eq!(made.last_offset + 1, log.end().await.unwrap().end_offset.0);
            // The same seed again goes on: no name and no id is made twice.
            make_random(&entrance(&log, 0), 500, 7, &reporter).await.unwrap();
            let batches = log.read(Offset(0), usize::MAX).await.unwrap();
            let records = batches.iter().flat_map(|batch| batch.records.iter()).map(|record| &record.record);
            let ids: Vec<_> = records
                .filter_map(|record| match record {
                    MetadataRecord::Topic(topic) => Some(topic.topic_id),
                    _ => None,
                })
                .collect();
            assert_eq!(ids.iter().collect::<BTreeSet<_>>().len(), ids.len(), "no topic id is ever given twice");
            images.push(log.image());
        }
        assert!(images[0].same_metadata(&images[1]));
        assert!(!images[0].topics().is_empty());
    }

    #[tokio::test]
    async fn they_need_a_log_that_can_hold_them() {
        let (reporter, _reports) = ProgressReporter::new();
        let old = log(ZkMigrationState::Migration, MetadataVersion::V3_6_IV1).await;
        let failure = make_random(&entrance(&old, 0), 1, 1, &reporter).await.unwrap_err();
        assert!(failure.to_string().contains("3.6-IV1"), "{failure}");
        let least = log(ZkMigrationState::Migration, random_changes_min_version()).await;
        assert_eq!(make_random(&entrance(&least, 0), 200, 1, &reporter).await.unwrap().changes, 200);
    }

    #[tokio::test]
    async fn those_that_had_to_wait_go_on_after_what_was_written_meanwhile() {
        let log = log(ZkMigrationState::Migration, MetadataVersion::V3_9_IV0).await;
        let entrance = entrance(&log, 0);
        let lag = |records| GateObservation { phase: LogPhase::Migration, lag: Some(StoreLag { records, ms: 0 }) };
        let (reporter, mut reports) = ProgressReporter::new();
        let (made, ()) = tokio::join!(make_random(&entrance, 1000, 1, &reporter), async {
            // Some are made; then ZooKeeper is too far behind.
            reports.recv().await.unwrap();
            entrance.gate.update(lag(101));
            while entrance.gate.status().waiting == 0 {
                tokio::task::yield_now().await;
            }
            // Another writer appends, without the gate.
            let image = log.image();
            let epoch = log.wait_for_leadership(None).await.unwrap().epoch;
            let records = ChangeWorkload::new(99).draw_change(&image);
            let expected = Some(image.position().end_offset);
            log.append(AppendRequest { epoch, expected, txn: TransactionPart::None, records }).await.unwrap();
            entrance.gate.update(lag(100));
        });
        let made = made.unwrap();
        assert_eq!(made.changes, 1000);
        assert_eq!(made.last_offset + 1, log.end().await.unwrap().end_offset.0);
        assert_eq!(entrance.gate.status().waited, 1);
    }
}
