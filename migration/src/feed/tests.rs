use futures::FutureExt as _;
use metadata_core::contract::MemLog;
use metadata_core::id::{NodeId, TopicId};
use metadata_core::log::AppendRequest;
use metadata_core::record::{
    AbortTransactionRecord, BeginTransactionRecord, ConfigRecord, EndTransactionRecord, TopicRecord, VersionedRecord,
};
use metadata_core::store::TransactionPart;
use metadata_core::uuid::Uuid;

use super::*;

/// A log whose offset 0 begins the leader's epoch.
fn led() -> Arc<MemLog> {
    let log = MemLog::new();
    log.elect(NodeId(3000));
    Arc::new(log)
}

fn follow(log: &Arc<MemLog>, offset: i64) -> ChangeFeed {
    ChangeFeed::new(Arc::<MemLog>::downgrade(log), offset)
}

fn topic(number: u64) -> VersionedRecord {
    let topic_id = TopicId(Uuid::from_u64_pair(3, number));
    VersionedRecord::new(TopicRecord { name: format!("t{number}"), topic_id, ..Default::default() }, 0)
}

async fn append_part(log: &MemLog, txn: TransactionPart, records: Vec<VersionedRecord>) {
    let epoch = log.wait_for_leadership(None).await.unwrap().epoch;
    let expected = (txn == TransactionPart::None).then(|| log.extent().end_offset);
    log.append(AppendRequest { epoch, expected, txn, records }).await.unwrap();
}

async fn append(log: &MemLog, records: Vec<VersionedRecord>) {
    append_part(log, TransactionPart::None, records).await;
}

/// The next item's offsets, and how many changes it has; `None` if none comes.
async fn next(feed: &mut ChangeFeed) -> Option<Result<(i64, i64, usize), ErrorKind>> {
    let item = tokio::time::timeout(Duration::from_secs(5), feed.next()).await.ok()?;
    Some(item.map(|item| (item.offset(), item.next_offset(), item.changes().len())).map_err(|error| error.kind()))
}

#[tokio::test(start_paused = true)]
async fn a_feed_begins_only_where_an_item_does() {
    let log = led();
    append(&log, vec![topic(1), topic(2)]).await;
    append(&log, vec![topic(3)]).await;
    for (offset, expected) in [
        (-1, Some(Err(ErrorKind::Invalid))),
        (0, Some(Ok((0, 1, 0)))),
        (1, Some(Ok((1, 3, 2)))),
        (2, Some(Err(ErrorKind::Invalid))),
        (3, Some(Ok((3, 4, 1)))),
        (4, None),
        (5, None),
    ] {
        assert_eq!(next(&mut follow(&log, offset)).await, expected, "{offset}");
    }

    let mut inside = follow(&log, 2);
    for attempt in 0..2 {
        assert_eq!(next(&mut inside).await, Some(Err(ErrorKind::Invalid)), "{attempt}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_is_behind_the_offset_is_waited_for() {
    let log = led();
    log.resign();
    let mut feed = follow(&log, 3);
    assert_eq!(next(&mut feed).await, None);
    log.elect(NodeId(3000));
    append(&log, vec![topic(1)]).await;
    append(&log, vec![topic(2)]).await;
    log.resign();
    assert_eq!(next(&mut feed).await, Some(Ok((3, 4, 1))));
}

#[tokio::test(start_paused = true)]
async fn a_transaction_is_one_item_however_many_reads_it_takes() {
    let log = led();
    let mut feed = follow(&log, 1);
    let topics = |from: u64| (from..from + 600).map(topic);
    let begin = VersionedRecord::new(BeginTransactionRecord::default(), 0);
    append_part(&log, TransactionPart::Begin, [begin].into_iter().chain(topics(1)).collect()).await;
    assert_eq!(next(&mut feed).await, None);
    let end = VersionedRecord::new(EndTransactionRecord::default(), 0);
    append_part(&log, TransactionPart::End { batches: 2 }, topics(1000).chain([end]).collect()).await;
    assert_eq!(next(&mut feed).await, Some(Ok((1, 1203, 1200))));
}

/// Our logs have none, but one that Kafka's controllers have written may.
#[test]
fn an_aborted_transaction_has_no_records() {
    let begin = VersionedRecord::new(BeginTransactionRecord::default(), 0);
    let abort = VersionedRecord::new(AbortTransactionRecord::default(), 0);
    let mut replay = FeedReplay::after(MetadataImage::empty());
    replay.batches.push_back(LogBatch {
        base_offset: Offset(0),
        end_offset: Offset(5),
        epoch: Default::default(),
        timestamp: Default::default(),
        records: [topic(1), begin, topic(2), abort, topic(3)].into(),
    });
    let (_, records) = replay.advance().unwrap().unwrap();
    assert_eq!(records, [topic(1).record, topic(3).record]);
}

#[tokio::test(start_paused = true)]
async fn what_the_log_no_longer_has_is_skipped_only_on_request() {
    let log = led();
    let mut slow = follow(&log, 0);
    assert_eq!(next(&mut slow).await, Some(Ok((0, 1, 0))));
    append(&log, vec![topic(1)]).await;
    log.purge();
    append(&log, vec![topic(2)]).await;

    let mut late = follow(&log, 1);
    for feed in [&mut slow, &mut late] {
        for _ in 0..2 {
            assert_eq!(next(feed).await, Some(Err(ErrorKind::Conflict)));
        }
        assert_eq!(feed.skip_to_end().unwrap().topics().len(), 2);
    }
    append(&log, vec![topic(3)]).await;
    assert_eq!(next(&mut slow).await, Some(Ok((3, 4, 1))));
}

#[tokio::test(start_paused = true)]
async fn a_waiting_feed_does_not_keep_the_log_and_ends_with_it() {
    let log = led();
    let weak = Arc::downgrade(&log);
    let mut feed = follow(&log, 1);
    let mut waiting = std::pin::pin!(feed.next());
    assert!(waiting.as_mut().now_or_never().is_none());
    drop(log);
    assert_eq!(weak.strong_count(), 0);
    assert_eq!(waiting.await.unwrap_err().kind(), ErrorKind::Unavailable);
}

#[tokio::test(start_paused = true)]
async fn values_of_configs_are_hidden_until_it_is_known_which_are_secret() {
    let log = led();
    let value = Some("hunter2".to_owned());
    let config = ConfigRecord { resource_type: 4, name: "a".into(), value, ..Default::default() };
    append(&log, vec![VersionedRecord::new(config, 0)]).await;
    let shows_value = async |mut feed: ChangeFeed| format!("{:?}", feed.next().await.unwrap()).contains("hunter2");
    assert!(!shows_value(follow(&log, 1)).await);
    assert!(shows_value(follow(&log, 1).hiding_configs(|_, _| false)).await);
}
