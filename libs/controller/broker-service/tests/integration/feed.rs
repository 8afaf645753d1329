//! The feed of what a writer has committed to a real log.

use std::collections::BTreeMap;
use std::net::TcpListener;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use broker_service::write::{MetadataWriter, WriteLocks};
use decisions::ControllerResult;
use decisions::alter_configs::config_record;
use metadata_core::error::ErrorKind;
use metadata_core::hooks::Change;
use metadata_core::id::{NodeId, TopicId};
use metadata_core::image::ConfigResource;
use metadata_core::log::MetadataLog as _;
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::{MetadataRecord, TopicRecord, ZkMigrationState};
use metadata_core::uuid::Uuid;
use migration::feed::ChangeFeed;
use migration::gate::{DivergenceBudget, Gate, WriteClass};
use store_kraft::{KraftLog, KraftLogOptions, PeerOptions};
use tokio::time::{sleep, timeout};

const CLUSTER: &str = "ZcQrXrnVQj-xXqg6iQ0pGg";
const PATIENCE: Duration = Duration::from_secs(60);

fn formatted(folder: &Path, id: i32) -> KraftLogOptions {
    KraftLog::format(folder, NodeId(id), CLUSTER, MetadataVersion::V3_9_IV0).unwrap();
    KraftLogOptions::new(folder, NodeId(id), CLUSTER)
}

async fn open(options: &KraftLogOptions) -> Arc<KraftLog> {
    Arc::new(KraftLog::open(options.clone()).await.unwrap())
}

async fn bootstrap(log: &KraftLog) {
    log.bootstrap(MetadataVersion::V3_9_IV0, ZkMigrationState::None).await.unwrap();
}

fn follow(log: &Arc<KraftLog>, offset: i64) -> ChangeFeed {
    ChangeFeed::new(Arc::<KraftLog>::downgrade(log), offset)
}

async fn write(log: &Arc<KraftLog>, records: Vec<MetadataRecord>) {
    let gate = Gate::over(&log.image(), DivergenceBudget::default());
    let writer = MetadataWriter::new(Arc::<KraftLog>::clone(log), gate, WriteLocks::default());
    let decide = |_: &_| Ok(ControllerResult { records: records.clone(), answer: () });
    writer.write(WriteClass::Administrative, decide).await.unwrap();
}

async fn create(log: &Arc<KraftLog>, number: u64) {
    let topic_id = TopicId(Uuid::from_u64_pair(3, number));
    write(log, vec![TopicRecord { name: format!("t{number}"), topic_id, ..Default::default() }.into()]).await;
}

/// The name of the next topic that is created. There must be no gap up to it.
async fn next_topic(feed: &mut ChangeFeed) -> Result<String, ErrorKind> {
    loop {
        let expected = feed.offset();
        let committed = timeout(PATIENCE, feed.next()).await.unwrap().map_err(|error| error.kind())?;
        assert_eq!((committed.offset(), committed.next_offset()), (expected, feed.offset()));
        if let [Change::CreateTopic(topic)] = committed.changes() {
            return Ok(topic.name().to_owned());
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_feed_ends_with_its_log_and_the_next_resumes_across_a_snapshot_and_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let options = formatted(folder.path(), 3000);
    let log = open(&options).await;
    bootstrap(&log).await;
    let mut feed = follow(&log, 0);
    create(&log, 1).await;
    assert_eq!(next_topic(&mut feed).await.unwrap(), "t1");
    let saved = feed.offset();
    create(&log, 2).await;
    log.take_snapshot().await.unwrap();
    create(&log, 3).await;
    log.shutdown().await.unwrap();
    for expected in [Ok("t2".to_owned()), Ok("t3".to_owned()), Err(ErrorKind::Unavailable)] {
        assert_eq!(next_topic(&mut feed).await, expected);
    }

    let log = open(&options).await;
    create(&log, 4).await;
    let mut resumed = follow(&log, saved);
    for expected in ["t2", "t3", "t4"] {
        assert_eq!(next_topic(&mut resumed).await.unwrap(), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_feeds_do_not_keep_the_directory_of_a_dropped_log_locked() {
    let folder = tempfile::tempdir().unwrap();
    let options = formatted(folder.path(), 3000);
    let log = open(&options).await;
    bootstrap(&log).await;
    create(&log, 1).await;
    let mut waiting = tokio::task::JoinSet::new();
    for _ in 0..3 {
        let mut feed = follow(&log, 0);
        next_topic(&mut feed).await.unwrap();
        waiting.spawn(async move { next_topic(&mut feed).await });
    }
    drop(log);
    assert_eq!(waiting.join_all().await, vec![Err(ErrorKind::Unavailable); 3]);
    let reopening = async {
        while KraftLog::open(options.clone()).await.is_err() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(PATIENCE, reopening).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_offset_that_retention_has_removed_is_an_error() {
    let folder = tempfile::tempdir().unwrap();
    let mut options = formatted(folder.path(), 3000);
    options.segment_bytes = 0;
    options.retention_bytes = 0;
    options.cache = false;
    let log = open(&options).await;
    bootstrap(&log).await;
    create(&log, 1).await;
    let mut slow = follow(&log, 0);
    next_topic(&mut slow).await.unwrap();

    // Only a full segment of 8 MiB is removed, and only together with an older snapshot.
    log.take_snapshot().await.unwrap();
    let config = |number| config_record(&ConfigResource::topic("t1"), &format!("c{number}"), Some("v".repeat(32_000)));
    for _ in 0..10 {
        write(&log, (0..32).map(config).collect()).await;
    }
    log.take_snapshot().await.unwrap();
    let mut late = follow(&log, slow.offset());
    assert_eq!(next_topic(&mut slow).await, Err(ErrorKind::Conflict));
    assert_eq!(next_topic(&mut late).await, Err(ErrorKind::Conflict));
    assert!(late.skip_to_end().unwrap().topics().id("t1").is_some());
    create(&log, 2).await;
    assert_eq!(next_topic(&mut late).await.unwrap(), "t2");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_offset_from_the_leader_resumes_on_a_follower() {
    let folder = tempfile::tempdir().unwrap();
    let reserved = [3000, 3001].map(|id| (NodeId(id), TcpListener::bind("127.0.0.1:0").unwrap()));
    let voters = BTreeMap::from(reserved.map(|(id, listener)| (id, listener.local_addr().unwrap().to_string())));
    let mut logs = Vec::new();
    for (id, address) in &voters {
        let mut options = formatted(&folder.path().join(id.to_string()), id.0);
        options.peers = Some(PeerOptions::new(address, voters.clone()));
        logs.push(open(&options).await);
    }
    let electing = async {
        while !logs[0].wait_for_leadership(None).await.unwrap().active {
            logs.reverse();
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(PATIENCE, electing).await.unwrap();

    let [leader, follower] = &logs[..] else { panic!("two members") };
    bootstrap(leader).await;
    create(leader, 1).await;
    let mut on_leader = follow(leader, 0);
    assert_eq!(next_topic(&mut on_leader).await.unwrap(), "t1");
    let mut on_follower = follow(follower, on_leader.offset());
    create(leader, 2).await;
    assert_eq!(next_topic(&mut on_follower).await.unwrap(), "t2");
}
