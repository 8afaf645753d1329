//! The suite that any [`MetadataLog`] can run: it checks what the port's docs promise, case by case.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;

use async_trait::async_trait;

use super::cases::CaseOutcome;
use super::{BrokenPromise, failed_step};
use crate::error::{ErrorKind, WriteOutcome};
use crate::id::{KRaftLeaderEpoch, Offset, Position, TopicId};
use crate::image::MetadataImage;
use crate::log::{AppendRequest, LeaderAndEpoch, LogBatch, MetadataLog};
use crate::record::{
    BeginTransactionRecord, EndTransactionRecord, MetadataRecord, RemoveTopicRecord, TopicRecord, VersionedRecord,
};
use crate::store::TransactionPart;
use crate::uuid::Uuid;

/// An empty log for one case, with a way to elect leaders for it. Dropping it cleans up.
#[async_trait]
pub trait LogHarness: Send {
    /// The log, as a process that just started sees it.
    async fn log(&mut self) -> Arc<dyn MetadataLog>;

    /// Makes the log's own member the leader of a new epoch, and waits until it is active.
    async fn elect_next_leader(&mut self) -> LeaderAndEpoch;
}

/// Makes a module of tests, one for each case of the suite: `log_contract_tests!(memory, async { MyHarness::start().await })`.
///
/// The expression is evaluated for every case, inside a tokio runtime; it yields a
/// [`LogHarness`](crate::contract::LogHarness).
#[macro_export]
macro_rules! log_contract_tests {
    ($module:ident, $harness:expr) => {
        mod $module {
            #[allow(unused_imports, reason = "the harness expression may be self-contained")]
            use super::*;

            $crate::log_contract_tests!(@cases $harness;
                an_append_of_another_epoch_is_refused
                an_append_lands_where_it_is_expected_or_nowhere
                what_no_log_may_hold_is_refused
                a_transaction_is_seen_as_a_whole_at_its_end
                a_miscounted_transaction_leaves_no_trace
                a_transaction_that_contradicts_the_log_leaves_no_trace
                a_begin_discards_the_transaction_before_it
                the_next_leader_discards_an_open_transaction
                each_epoch_starts_where_its_leader_was_elected
                reads_are_bounded_and_go_to_the_end
                a_commit_wakes_a_caller_that_waits_for_it
                an_image_at_most_is_not_past_its_offset
                what_is_held_can_be_read
            );
        }
    };
    (@cases $harness:expr; $($case:ident)*) => {
        $(
            #[test]
            fn $case() {
                $crate::contract::run_log_case(stringify!($case), $harness);
            }
        )*

        #[test]
        fn every_case_of_the_suite_is_listed() {
            assert_eq!([$(stringify!($case)),*].as_slice(), $crate::contract::log_case_names().as_slice());
        }
    };
}

type LogCaseResult = Result<(), BrokenPromise>;
type LogCaseFunction = for<'a> fn(&'a mut dyn LogHarness) -> Pin<Box<dyn Future<Output = LogCaseResult> + Send + 'a>>;

struct LogCase {
    name: &'static str,
    run: LogCaseFunction,
}

macro_rules! cases {
    ($($name:ident),* $(,)?) => {
        const CASES: &[LogCase] = &[$(LogCase { name: stringify!($name), run: |harness| Box::pin($name(harness)) }),*];
    };
}

cases![
    an_append_of_another_epoch_is_refused,
    an_append_lands_where_it_is_expected_or_nowhere,
    what_no_log_may_hold_is_refused,
    a_transaction_is_seen_as_a_whole_at_its_end,
    a_miscounted_transaction_leaves_no_trace,
    a_transaction_that_contradicts_the_log_leaves_no_trace,
    a_begin_discards_the_transaction_before_it,
    the_next_leader_discards_an_open_transaction,
    each_epoch_starts_where_its_leader_was_elected,
    reads_are_bounded_and_go_to_the_end,
    a_commit_wakes_a_caller_that_waits_for_it,
    an_image_at_most_is_not_past_its_offset,
    what_is_held_can_be_read,
];

/// The names of all cases for logs, in order.
#[doc(hidden)]
pub fn log_case_names() -> Vec<&'static str> {
    CASES.iter().map(|case| case.name).collect()
}

/// Runs one case by name on the log of a harness, in a runtime of its own.
///
/// # Panics
/// When the log breaks the promise that the case is about, or there is no such case.
#[expect(clippy::panic, reason = "a test fails by panicking")]
#[doc(hidden)]
pub fn run_log_case<H: LogHarness>(name: &str, harness: impl Future<Output = H>) {
    if let Err(broken) = check_log_case(name, harness) {
        panic!("contract case {name}: {broken}");
    }
}

/// As [`run_log_case`], but returns the result.
///
/// # Errors
/// The promise that the log breaks.
///
/// # Panics
/// When there is no such case.
#[expect(clippy::panic, reason = "a test fails by panicking")]
#[doc(hidden)]
pub fn check_log_case<H: LogHarness>(name: &str, harness: impl Future<Output = H>) -> Result<(), BrokenPromise> {
    let case = CASES.iter().find(|case| case.name == name).unwrap_or_else(|| panic!("there is no case {name}"));
    let passed = super::run_in_runtime(pin!(async {
        let mut harness = harness.await;
        (case.run)(&mut harness).await.map(|()| CaseOutcome::Passed)
    }));
    passed.map(drop)
}

macro_rules! ensure {
    ($condition:expr, $($text:tt)+) => {
        if !$condition {
            return Err(BrokenPromise(format!($($text)+)));
        }
    };
}

fn topic(number: u64) -> VersionedRecord {
    let topic_id = TopicId(Uuid::from_u64_pair(7, number));
    VersionedRecord::new(TopicRecord { name: format!("topic-{number}"), topic_id, ..Default::default() }, 0)
}

/// The removal of a topic that no image of the suite has.
fn unknown_topic_removal() -> VersionedRecord {
    let topic_id = TopicId(Uuid::from_u64_pair(8, 8));
    VersionedRecord::new(RemoveTopicRecord { topic_id, ..Default::default() }, 0)
}

fn begin_record() -> VersionedRecord {
    VersionedRecord::new(BeginTransactionRecord { name: Some("suite".to_owned()), ..Default::default() }, 0)
}

fn end_record() -> VersionedRecord {
    VersionedRecord::new(EndTransactionRecord::default(), 0)
}

/// A log with a leader.
struct ElectedLog {
    log: Arc<dyn MetadataLog>,
    epoch: KRaftLeaderEpoch,
}

impl ElectedLog {
    async fn elect_next_leader(harness: &mut dyn LogHarness) -> Self {
        let leader = harness.elect_next_leader().await;
        Self { log: harness.log().await, epoch: leader.epoch }
    }

    async fn end(&self) -> Result<Offset, BrokenPromise> {
        Ok(self.log.end().await.map_err(failed_step("end"))?.end_offset)
    }

    /// An append outside any transaction, at the offset `expected`.
    fn plain_append(&self, expected: Offset, records: Vec<VersionedRecord>) -> AppendRequest {
        AppendRequest { epoch: self.epoch, expected: Some(expected), txn: TransactionPart::None, records }
    }

    /// An append that is part of a transaction, and so expects no offset.
    fn transaction_append(&self, txn: TransactionPart, records: Vec<VersionedRecord>) -> AppendRequest {
        AppendRequest { epoch: self.epoch, expected: None, txn, records }
    }

    async fn expect_accepted(&self, append: AppendRequest) -> Result<Position, BrokenPromise> {
        self.log.append(append).await.map_err(failed_step("append"))
    }

    /// Appends a batch of a transaction, which must be accepted.
    async fn expect_part_accepted(
        &self,
        txn: TransactionPart,
        records: Vec<VersionedRecord>,
    ) -> Result<Position, BrokenPromise> {
        self.expect_accepted(self.transaction_append(txn, records)).await
    }

    /// Appends topics with these numbers, each in a batch of its own.
    async fn write(&self, numbers: std::ops::Range<u64>) -> LogCaseResult {
        for number in numbers {
            let expected = self.end().await?;
            let position = self.expect_accepted(self.plain_append(expected, vec![topic(number)])).await?;
            let end = Position { epoch: self.epoch, end_offset: expected.plus(1) };
            ensure!(position == end, "an append that ends at {end} was acknowledged at {position}");
        }
        Ok(())
    }

    /// The append must be refused with `kind`, certainly not applied, and the log must end where it did.
    async fn expect_refused(&self, what: &str, append: AppendRequest, kind: ErrorKind) -> LogCaseResult {
        let before = self.end().await?;
        match self.log.append(append).await {
            Ok(position) => return Err(BrokenPromise(format!("{what} was accepted, at {position}"))),
            Err(error) => ensure!(
                (error.kind(), error.outcome()) == (kind, WriteOutcome::NotApplied),
                "{what}: {}",
                failed_step("expected another refusal")(error)
            ),
        }
        let after = self.end().await?;
        ensure!(before == after, "{what} was refused, and moved the log's end from {before} to {after}");
        Ok(())
    }

    async fn read_all(&self) -> Result<Vec<LogBatch>, BrokenPromise> {
        self.log.read(Offset::ZERO, usize::MAX).await.map_err(failed_step("read"))
    }

    /// The log and its image must have exactly these topics, in this order.
    async fn check_topics(&self, numbers: &[u64]) -> LogCaseResult {
        self.end().await?;
        let name = |record: &VersionedRecord| match &record.record {
            MetadataRecord::Topic(topic) => Some(topic.name.clone()),
            _ => None,
        };
        let batches = self.read_all().await?;
        let found: Vec<String> = batches.iter().flat_map(|batch| batch.records.iter().filter_map(name)).collect();
        let expected: Vec<String> = numbers.iter().map(|number| format!("topic-{number}")).collect();
        ensure!(found == expected, "the log has {found:?}, expected {expected:?}");
        let image = self.log.image();
        let missing = expected.iter().find(|name| image.topics().id(name).is_none());
        ensure!(missing.is_none() && image.topics().len() == expected.len(), "the image has other topics than the log");
        Ok(())
    }
}

async fn an_append_of_another_epoch_is_refused(harness: &mut dyn LogHarness) -> LogCaseResult {
    let earlier = ElectedLog::elect_next_leader(harness).await;
    earlier.write(0..1).await?;
    let leader = ElectedLog::elect_next_leader(harness).await;
    ensure!(leader.epoch > earlier.epoch, "epoch {} came after epoch {}", leader.epoch, earlier.epoch);
    let end = leader.end().await?;
    for epoch in [earlier.epoch, KRaftLeaderEpoch(leader.epoch.0 + 1)] {
        let append = AppendRequest { epoch, ..leader.plain_append(end, vec![topic(1)]) };
        leader.expect_refused("an append of another epoch", append, ErrorKind::ControllerFenced).await?;
    }
    leader.write(2..3).await?;
    leader.check_topics(&[0, 2]).await
}

async fn an_append_lands_where_it_is_expected_or_nowhere(harness: &mut dyn LogHarness) -> LogCaseResult {
    let leader = ElectedLog::elect_next_leader(harness).await;
    leader.write(0..2).await?;
    let end = leader.end().await?;
    for wrong in [end.plus(-1), end.plus(1)] {
        let append = leader.plain_append(wrong, vec![topic(9)]);
        leader.expect_refused("an append for another offset", append, ErrorKind::Conflict).await?;
    }
    leader.write(2..3).await?;
    leader.check_topics(&[0, 1, 2]).await
}

async fn what_no_log_may_hold_is_refused(harness: &mut dyn LogHarness) -> LogCaseResult {
    let leader = ElectedLog::elect_next_leader(harness).await;
    let end_offset = leader.end().await?;
    for (what, append) in [
        ("an append of nothing", leader.plain_append(end_offset, Vec::new())),
        ("an append without an offset", leader.transaction_append(TransactionPart::None, vec![topic(1)])),
        (
            "a Begin with an offset",
            AppendRequest { txn: TransactionPart::Begin, ..leader.plain_append(end_offset, vec![begin_record()]) },
        ),
        (
            "a transaction that is not begun by a Begin",
            leader.transaction_append(TransactionPart::Begin, vec![topic(1)]),
        ),
        ("half a transaction", leader.plain_append(end_offset, vec![begin_record(), topic(1)])),
        ("a version that is none", leader.plain_append(end_offset, vec![VersionedRecord { version: 99, ..topic(1) }])),
        ("what contradicts the log", leader.plain_append(end_offset, vec![unknown_topic_removal()])),
    ] {
        leader.expect_refused(what, append, ErrorKind::Invalid).await?;
    }
    leader.expect_part_accepted(TransactionPart::Begin, vec![begin_record()]).await?;
    let with_offset = AppendRequest { txn: TransactionPart::In, ..leader.plain_append(end_offset, vec![topic(1)]) };
    leader.expect_refused("an offset within a transaction", with_offset, ErrorKind::Invalid).await?;
    // Refused appends do not count.
    leader.expect_part_accepted(TransactionPart::End { batches: 2 }, vec![topic(2), end_record()]).await?;
    leader.check_topics(&[2]).await
}

async fn a_transaction_is_seen_as_a_whole_at_its_end(harness: &mut dyn LogHarness) -> LogCaseResult {
    let leader = ElectedLog::elect_next_leader(harness).await;
    let start = leader.end().await?;
    for append in [
        leader.transaction_append(TransactionPart::Begin, vec![begin_record(), topic(0)]),
        leader.transaction_append(TransactionPart::In, vec![topic(1)]),
    ] {
        let position = leader.expect_accepted(append).await?;
        ensure!(position.end_offset == start, "what is not visible yet moved the end from {start} to {position}");
        leader.check_topics(&[]).await?;
    }
    // A batch outside the transaction is visible at once, and comes before the transaction in the log.
    leader.write(7..8).await?;
    leader.check_topics(&[7]).await?;
    let position =
        leader.expect_part_accepted(TransactionPart::End { batches: 3 }, vec![topic(2), end_record()]).await?;
    ensure!(position.end_offset == start.plus(6), "the transaction ends at {position}, not 6 past {start}");
    leader.check_topics(&[7, 0, 1, 2]).await
}

async fn a_miscounted_transaction_leaves_no_trace(harness: &mut dyn LogHarness) -> LogCaseResult {
    let leader = ElectedLog::elect_next_leader(harness).await;
    for batches in [2, 4] {
        leader.expect_part_accepted(TransactionPart::Begin, vec![begin_record()]).await?;
        leader.expect_part_accepted(TransactionPart::In, vec![topic(0)]).await?;
        let wrong = leader.transaction_append(TransactionPart::End { batches }, vec![end_record()]);
        leader.expect_refused("an End that counts otherwise", wrong, ErrorKind::Conflict).await?;
        let late = leader.transaction_append(TransactionPart::End { batches: 3 }, vec![end_record()]);
        leader.expect_refused("an End of what is over", late, ErrorKind::Conflict).await?;
    }
    let without_begin = leader.transaction_append(TransactionPart::In, vec![topic(1)]);
    leader.expect_refused("a batch of no transaction", without_begin, ErrorKind::Conflict).await?;
    leader.check_topics(&[]).await
}

async fn a_transaction_that_contradicts_the_log_leaves_no_trace(harness: &mut dyn LogHarness) -> LogCaseResult {
    let leader = ElectedLog::elect_next_leader(harness).await;
    leader.expect_part_accepted(TransactionPart::Begin, vec![begin_record(), topic(0)]).await?;
    leader.expect_part_accepted(TransactionPart::In, vec![unknown_topic_removal()]).await?;
    let ending = leader.transaction_append(TransactionPart::End { batches: 3 }, vec![end_record()]);
    leader.expect_refused("a transaction that contradicts the log", ending, ErrorKind::Conflict).await?;
    leader.write(1..2).await?;
    leader.check_topics(&[1]).await
}

async fn a_begin_discards_the_transaction_before_it(harness: &mut dyn LogHarness) -> LogCaseResult {
    let leader = ElectedLog::elect_next_leader(harness).await;
    leader.expect_part_accepted(TransactionPart::Begin, vec![begin_record(), topic(0)]).await?;
    leader.expect_part_accepted(TransactionPart::In, vec![topic(1)]).await?;
    leader.expect_part_accepted(TransactionPart::Begin, vec![begin_record(), topic(2)]).await?;
    leader.expect_part_accepted(TransactionPart::End { batches: 2 }, vec![end_record()]).await?;
    leader.check_topics(&[2]).await
}

async fn the_next_leader_discards_an_open_transaction(harness: &mut dyn LogHarness) -> LogCaseResult {
    let leader = ElectedLog::elect_next_leader(harness).await;
    leader.expect_part_accepted(TransactionPart::Begin, vec![begin_record(), topic(0)]).await?;
    let leader = ElectedLog::elect_next_leader(harness).await;
    let ending = leader.transaction_append(TransactionPart::End { batches: 2 }, vec![end_record()]);
    leader.expect_refused("an End of the leader before", ending, ErrorKind::Conflict).await?;
    leader.check_topics(&[]).await
}

async fn each_epoch_starts_where_its_leader_was_elected(harness: &mut dyn LogHarness) -> LogCaseResult {
    let mut starts = Vec::new();
    let mut log_end = Offset::ZERO;
    for round in 0..3 {
        let leader = ElectedLog::elect_next_leader(harness).await;
        starts.push((leader.epoch, log_end));
        let present = leader.log.wait_for_leadership(None).await.map_err(failed_step("leadership"))?;
        ensure!(present.active && present.epoch == leader.epoch, "the leader of epoch {} is not active", leader.epoch);
        leader.write(round..round + 1).await?;
        log_end = leader.end().await?;
        let extent = leader.log.extent();
        ensure!(extent.epochs == starts, "the epochs are {:?}, expected {starts:?}", extent.epochs);
        ensure!(extent.end_offset == log_end, "the extent ends at {}, the log at {log_end}", extent.end_offset);
        let epochs: Vec<_> = leader.read_all().await?.iter().map(|batch| extent.epoch_at(batch.base_offset)).collect();
        let written: Vec<_> = leader.read_all().await?.iter().map(|batch| Some(batch.epoch)).collect();
        ensure!(epochs == written, "the extent tells other epochs than the batches: {epochs:?}, {written:?}");
    }
    Ok(())
}

async fn reads_are_bounded_and_go_to_the_end(harness: &mut dyn LogHarness) -> LogCaseResult {
    let leader = ElectedLog::elect_next_leader(harness).await;
    let start = leader.end().await?;
    leader.write(0..6).await?;

    let mut next = Offset::ZERO;
    for batch in leader.read_all().await? {
        ensure!(batch.base_offset == next, "a batch starts at {}, expected {next}", batch.base_offset);
        next = batch.end_offset;
    }
    let end = leader.end().await?;
    ensure!(next == end, "what was read ends at {next}, the log at {end}");

    for (from, records_max, batches) in [(start, 3, 3), (start, 0, 1), (start, 1, 1), (end.plus(-1), 9, 1), (end, 9, 0)]
    {
        let read = leader.log.read(from, records_max).await.map_err(failed_step("read"))?;
        let count = read.len();
        ensure!(count == batches, "{records_max} records from {from} on are {count} batches, expected {batches}");
        ensure!(read.first().is_none_or(|first| first.base_offset == from), "a read from {from} on starts elsewhere");
    }
    Ok(())
}

async fn a_commit_wakes_a_caller_that_waits_for_it(harness: &mut dyn LogHarness) -> LogCaseResult {
    let leader = ElectedLog::elect_next_leader(harness).await;
    let seen = leader.end().await?;
    let mut waiting = leader.log.wait_for_commit(seen);
    let waits = poll_fn(|context| Poll::Ready(waiting.as_mut().poll(context).is_pending())).await;
    ensure!(waits, "a caller that has seen {seen}, where the log ends, does not wait for more");
    leader.write(0..1).await?;
    let committed = waiting.await.map_err(failed_step("committed"))?;
    ensure!(committed > seen, "a caller that has seen {seen} got {committed}");
    let committed = leader.log.wait_for_commit(Offset::ZERO).await.map_err(failed_step("committed"))?;
    ensure!(committed == seen.plus(1), "the log ends at {}, told was {committed}", seen.plus(1));
    Ok(())
}

async fn an_image_at_most_is_not_past_its_offset(harness: &mut dyn LogHarness) -> LogCaseResult {
    let leader = ElectedLog::elect_next_leader(harness).await;
    leader.write(0..4).await?;
    let end = leader.end().await?;
    for offset in (0..=end.0).map(Offset) {
        let found = read_leader_image(&leader.log, offset).await?;
        let position = found.position();
        ensure!(position.end_offset <= offset, "the image at most at {offset} is at {position}");
        // It must be a state that the log was in: replaying the rest leads to the present one.
        let topics = found.topics().len();
        let batches = leader.log.read(position.end_offset, usize::MAX).await.map_err(failed_step("read"))?;
        let rest: usize = batches.iter().map(|batch| batch.records.len()).sum();
        ensure!(topics + rest == 4, "{topics} topics at {position} and {rest} records behind it are not 4");
    }
    let newest = read_leader_image(&leader.log, end.plus(9)).await?;
    ensure!(newest.position().end_offset == end, "the newest image is at {}, the log ends at {end}", newest.position());
    Ok(())
}

async fn read_leader_image(log: &Arc<dyn MetadataLog>, offset: Offset) -> Result<MetadataImage, BrokenPromise> {
    let image = log.read_image_at_most(offset).await.map_err(failed_step("image_at_most"))?;
    image.ok_or_else(|| BrokenPromise(format!("a log that starts at 0 has no image at most at {offset}")))
}

async fn what_is_held_can_be_read(harness: &mut dyn LogHarness) -> LogCaseResult {
    let leader = ElectedLog::elect_next_leader(harness).await;
    leader.write(0..2).await?;
    let held = leader.end().await?;
    leader.log.hold(held);
    leader.write(2..5).await?;
    leader.log.hold(held);
    let leader = ElectedLog::elect_next_leader(harness).await;
    let image = read_leader_image(&leader.log, held).await?;
    let batches = leader.log.read(image.position().end_offset, usize::MAX).await.map_err(failed_step("read"))?;
    let records: usize = batches.iter().map(|batch| batch.records.len()).sum();
    ensure!(image.topics().len() + records == 5, "what is held from {held} on can't be replayed");
    Ok(())
}
