use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use metadata_core::contract::MemLog;
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::{BrokerEpoch, NodeId, Offset, Position, ZkControllerEpoch, ZkVersion};
use metadata_core::leadership::{ClaimFollowUp, KraftLeadership, StoreLeadership, ZkClaim};
use metadata_core::log::AppendRequest;
use metadata_core::record::{
    BrokerEndpoint, MetadataRecord, PartitionRecord, RegisterBrokerRecord, RemoveTopicRecord, TopicRecord,
    VersionedRecord, ZkMigrationState,
};
use metadata_core::store::TransactionPart;
use parking_lot::Mutex;

use super::*;
use crate::propagate::HostedTopics;
use crate::propagate::{
    BrokerRequest, EnqueueOutcome, QueueProgress, RequestReceiver, RequestType, TopicCreationError,
};

const OWN: NodeId = NodeId(3000);

/// A log of the calls to the channel, as text.
#[derive(Default)]
struct RecordedChannel {
    words: Mutex<Vec<String>>,
    /// How many sends fail first.
    failures: Mutex<usize>,
    /// How far each broker has answered.
    answers: Mutex<BTreeMap<NodeId, QueueProgress>>,
    /// The topics of every broker.
    topics: Mutex<BTreeSet<String>>,
}

impl RecordedChannel {
    fn say(&self, word: String) {
        self.words.lock().push(word);
    }

    fn take(&self) -> Vec<String> {
        std::mem::take(&mut self.words.lock())
    }

    async fn until(&self, count: usize) -> Vec<String> {
        while self.words.lock().len() < count {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        self.take()
    }
}

#[async_trait]
impl BrokerChannel for RecordedChannel {
    async fn probe(&self, _: &[RequestReceiver], _: NodeId) -> BTreeMap<NodeId, broker_registry::ProbeResult> {
        BTreeMap::new()
    }

    fn watch_broker_errors(&self) -> watch::Receiver<BTreeMap<NodeId, String>> {
        watch::channel(BTreeMap::new()).1
    }

    async fn open(&self, receiver: &RequestReceiver, _: Option<Offset>) -> Result<()> {
        self.say(format!("open {}", receiver.id));
        Ok(())
    }

    async fn send(&self, receiver: NodeId, requests: Vec<BrokerRequest>, _: Offset) -> Result<EnqueueOutcome> {
        {
            let mut failures = self.failures.lock();
            if *failures > 0 {
                *failures -= 1;
                return Err(Error::not_applied(ErrorKind::Unavailable, "not now"));
            }
        }
        for request in requests {
            let (what, stamp, full) = match &request {
                BrokerRequest::UpdateMetadata(request) => {
                    ("update", request.stamp, request.request_type == RequestType::Full)
                }
                BrokerRequest::LeaderAndIsr(request) => {
                    ("lead", request.stamp, request.request_type == RequestType::Full)
                }
                BrokerRequest::StopReplica(request) => ("stop", request.stamp, false),
            };
            let full = if full { "everything" } else { "a change" };
            self.say(format!("{what} {receiver}: {full} in epoch {}", stamp.controller.zk_epoch));
        }
        Ok(EnqueueOutcome::Queued)
    }

    fn taken(&self) -> BTreeMap<NodeId, QueueProgress> {
        self.answers.lock().clone()
    }

    async fn list_topics(&self, _: &RequestReceiver) -> Result<HostedTopics> {
        let partitions = self.topics.lock().iter().map(|name| (name.clone(), [0].into())).collect();
        Ok(HostedTopics { partitions, has_offline_directory: false })
    }

    async fn close(&self, receiver: NodeId) -> Result<()> {
        self.say(format!("close {receiver}"));
        Ok(())
    }
}

async fn append(log: &MemLog, record: impl Into<MetadataRecord>, version: i16) {
    let epoch = log.wait_for_leadership(None).await.unwrap().epoch;
    let expected = Some(log.image().position().end_offset);
    let records = vec![VersionedRecord::new(record, version)];
    log.append(AppendRequest { epoch, expected, txn: TransactionPart::None, records }).await.unwrap();
}

async fn claimed(log: &MemLog, zk_epoch: i32) -> ClaimGrant {
    let epoch = log.wait_for_leadership(None).await.unwrap().epoch;
    let claim = ZkClaim { epoch: ZkControllerEpoch(zk_epoch), epoch_zk_version: ZkVersion(zk_epoch) };
    let leadership = StoreLeadership { kraft: KraftLeadership { id: OWN, epoch }, fence: StoreFence::ZooKeeper(claim) };
    ClaimGrant::new(leadership, Position::START, ClaimFollowUp::Resume)
}

/// A log that this controller leads, with broker 1 in ZooKeeper mode.
async fn led() -> MemLog {
    let log = MemLog::new();
    log.elect(OWN);
    let end_point = BrokerEndpoint { name: "PLAINTEXT".into(), host: "h".into(), port: 9092, ..Default::default() };
    let broker = RegisterBrokerRecord {
        broker_id: NodeId(1),
        broker_epoch: BrokerEpoch(1),
        is_migrating_zk_broker: true,
        fenced: false,
        end_points: vec![end_point],
        ..Default::default()
    };
    append(&log, broker, 3).await;
    log
}

fn telling(log: &MemLog, channel: &Arc<RecordedChannel>) -> PropagationHandle {
    telling_with(log, channel, DeletedTopics::expecting_images())
}

/// What the active controller has last announced to the others.
#[derive(Default)]
struct SharedProgress(Mutex<Option<PropagationProgress>>);

impl PeerAnnouncer for SharedProgress {
    fn announce_zookeeper_reachable(&self, _: bool) {}

    fn announce_progress(&self, taken: PropagationProgress) {
        *self.0.lock() = Some(taken);
    }

    fn previous_leader_progress(&self) -> Option<PropagationProgress> {
        self.0.lock().clone()
    }
}

fn telling_with(log: &MemLog, channel: &Arc<RecordedChannel>, deleted_topics: DeletedTopics) -> PropagationHandle {
    start_propagation(log, channel, deleted_topics, None)
}

fn start_propagation(
    log: &MemLog,
    channel: &Arc<RecordedChannel>,
    deleted_topics: DeletedTopics,
    announcer: Option<Arc<dyn PeerAnnouncer>>,
) -> PropagationHandle {
    let (telling, work) = PropagationHandle::new(
        Arc::new(log.clone()),
        Arc::<RecordedChannel>::clone(channel),
        "PLAINTEXT".to_owned(),
        BTreeMap::new(),
        PropagationSources {
            elected: watch::channel(Some(KRaftLeaderEpoch(i32::MAX))).1,
            present: watch::channel(None).1,
            announcer,
            disclosure: TopicDisclosure::default(),
            deleted_topics,
        },
    );
    drop(tokio::spawn(work));
    telling
}

#[tokio::test]
async fn after_a_claim_everything_is_told_and_then_what_changes_until_another_leads() {
    let log = led().await;
    let channel = Arc::<RecordedChannel>::default();
    let telling = telling(&log, &channel);
    tokio::time::sleep(Duration::from_millis(20)).await;
    assert_eq!(channel.take(), Vec::<String>::new(), "no broker is sent anything before the claim");

    telling.clone().send_full_update(claimed(&log, 5).await).await;
    assert_eq!(channel.take(), ["open 1", "update 1: everything in epoch 5", "lead 1: everything in epoch 5"]);

    // A change needs neither an order of the driver nor ZooKeeper.
    let another = RegisterBrokerRecord { broker_id: NodeId(2), fenced: false, ..Default::default() };
    append(&log, another, 3).await;
    assert_eq!(channel.until(1).await, ["update 1: a change in epoch 5"]);
    append(&log, TopicRecord { name: "t".into(), ..Default::default() }, 0).await;

    telling.clone().send_full_update(claimed(&log, 6).await).await;
    let again = channel.take();
    assert!(again.ends_with(&["lead 1: everything in epoch 6".to_owned()]), "{again:?}");

    telling.stop();
    assert_eq!(channel.until(1).await, ["close 1"]);
    telling.stop();
    let broker = RegisterBrokerRecord { broker_id: NodeId(3), fenced: false, ..Default::default() };
    append(&log, broker, 3).await;
    tokio::time::sleep(Duration::from_millis(20)).await;
    assert_eq!(channel.take(), Vec::<String>::new());
    // Elected again, it starts over.
    telling.clone().send_full_update(claimed(&log, 9).await).await;
    assert_eq!(channel.take()[..2], ["open 1", "update 1: everything in epoch 9"]);
}

#[tokio::test(start_paused = true)]
async fn a_channel_that_fails_is_tried_again_before_the_brokers_count_as_told() {
    let log = led().await;
    let channel = Arc::<RecordedChannel>::default();
    *channel.failures.lock() = 3;
    telling(&log, &channel).send_full_update(claimed(&log, 5).await).await;
    let words = channel.take();
    assert_eq!(words.iter().filter(|word| word.starts_with("lead 1: everything")).count(), 1, "{words:?}");
}

/// Such a broker knows the topics, and sends requests to the new controller at once. A broker that starts knows none,
/// and would report to clients that there are none.
#[tokio::test(start_paused = true)]
async fn a_broker_that_another_controller_has_told_of_topics_hears_first_who_the_new_one_is() {
    let log = MemLog::new();
    let channel = Arc::<RecordedChannel>::default();
    let registered = |id, epoch| RegisterBrokerRecord {
        broker_id: NodeId(id),
        broker_epoch: BrokerEpoch(epoch),
        is_migrating_zk_broker: true,
        fenced: false,
        ..Default::default()
    };
    let telling = telling(&log, &channel);
    log.elect(NodeId(OWN.0 + 1));
    append(&log, registered(1, 10), 3).await;
    append(&log, registered(2, 20), 3).await;
    tokio::time::sleep(PAUSE).await;
    log.elect(OWN);
    append(&log, registered(2, 21), 3).await;
    tokio::time::sleep(PAUSE).await;
    let everything = |id, epoch| ["update", "lead"].map(|what| format!("{what} {id}: everything in epoch {epoch}"));
    telling.clone().send_full_update(claimed(&log, 5).await).await;
    let words = channel.take();
    let first = ["open 1".to_owned(), "update 1: a change in epoch 5".to_owned()];
    assert_eq!(words, [&first[..], &everything(1, 5), &["open 2".to_owned()], &everything(2, 5)].concat());
    // It knows this controller by now.
    telling.clone().send_full_update(claimed(&log, 6).await).await;
    assert_eq!(channel.take()[..3], [&first[..1], &everything(1, 6)].concat());
}

/// A log in migration, whose broker 1 has no migration settings.
async fn led_without_migration_settings() -> MemLog {
    let log = led().await;
    let broker = RegisterBrokerRecord {
        broker_id: NodeId(1),
        broker_epoch: BrokerEpoch(2),
        incarnation_id: broker_registry::watched_incarnation(2),
        is_migrating_zk_broker: true,
        fenced: false,
        ..Default::default()
    };
    append(&log, broker, 3).await;
    append(&log, ZkMigrationState::Migration.to_record(), 0).await;
    log
}

async fn create_topic(log: &MemLog) {
    append(log, TopicRecord { name: "t".into(), ..Default::default() }, 0).await;
    append(log, PartitionRecord { replicas: vec![NodeId(1)], isr: vec![NodeId(1)], ..Default::default() }, 0).await;
}

#[tokio::test(start_paused = true)]
async fn a_controller_that_has_started_since_a_deletion_sends_it_and_keeps_the_name() {
    let log = led_without_migration_settings().await;
    let channel = Arc::<RecordedChannel>::default();
    create_topic(&log).await;
    append(&log, RemoveTopicRecord::default(), 0).await;
    let deleted_topics = DeletedTopics::expecting_images();
    let telling = telling_with(&log, &channel, deleted_topics.clone());
    deleted_topics.wait_for_history(log.image().position().epoch).await;
    assert_eq!(deleted_topics.check_name("t", &log.image()), Err(TopicCreationError::BeingDeleted));
    telling.send_full_update(claimed(&log, 5).await).await;
    assert_eq!(channel.take().last().unwrap(), "stop 1: a change in epoch 5");
}

#[tokio::test]
async fn a_topic_that_came_and_went_under_another_leader_is_found() {
    for stays_standby in [false, true] {
        let log = led_without_migration_settings().await;
        let mut departures = ReplicaDepartures::default();
        let deleted_topics = DeletedTopics::expecting_images();
        follow_history(&log, &log.image(), &mut departures, &deleted_topics).await;
        if !stays_standby {
            log.elect(NodeId(OWN.0 + 1));
        }
        create_topic(&log).await;
        append(&log, RemoveTopicRecord::default(), 0).await;
        if stays_standby {
            log.resign();
        } else {
            log.elect(OWN);
        }
        follow_history(&log, &log.image(), &mut departures, &deleted_topics).await;
        assert_eq!(deleted_topics.check_name("t", &log.image()), Err(TopicCreationError::BeingDeleted));
        assert_eq!(deleted_topics.check_name("u", &log.image()), Ok(()));
    }
}

/// The standby has seen a deletion. The leader has started since then, and its log begins later.
#[tokio::test(start_paused = true)]
async fn an_answer_to_a_leader_that_missed_a_deletion_does_not_free_the_name_on_a_standby() {
    for (has_replica, expected) in [(true, Err(TopicCreationError::BeingDeleted)), (false, Ok(()))] {
        let log = led_without_migration_settings().await;
        let channel = Arc::<RecordedChannel>::default();
        let progress = Arc::<SharedProgress>::default();
        let of_standby = DeletedTopics::expecting_images();
        create_topic(&log).await;
        let standby = start_propagation(&log, &channel, of_standby.clone(), Some(progress.clone()));
        tokio::time::sleep(PAUSE).await;
        append(&log, RemoveTopicRecord::default(), 0).await;
        tokio::time::sleep(PAUSE).await;
        log.purge();

        channel.topics.lock().extend(has_replica.then(|| "t".to_owned()));
        let all = QueueProgress { end: log.image().position().end_offset, is_fully_answered: true, has_refused: false };
        channel.answers.lock().insert(NodeId(1), all);
        let leader = start_propagation(&log, &channel, DeletedTopics::expecting_images(), Some(progress));
        leader.clone().send_full_update(claimed(&log, 5).await).await;
        tokio::time::sleep(2 * ANNOUNCED_EVERY).await;
        leader.stop();
        tokio::time::sleep(PAUSE).await;

        channel.answers.lock().clear();
        channel.take();
        standby.send_full_update(claimed(&log, 6).await).await;
        assert_eq!(of_standby.check_name("t", &log.image()), expected);
        let words = channel.take();
        assert!(!has_replica || words.iter().any(|word| word.starts_with("stop 1")), "{words:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_broker_is_asked_for_its_topics_if_the_log_does_not_tell_of_a_deletion() {
    for is_damaged in [false, true] {
        let log = led_without_migration_settings().await;
        let channel = Arc::<RecordedChannel>::default();
        create_topic(&log).await;
        append(&log, RemoveTopicRecord::default(), 0).await;
        channel.topics.lock().insert("t".to_owned());
        if is_damaged {
            log.fail_reads()
        } else {
            log.purge()
        }
        let deleted_topics = DeletedTopics::expecting_images();
        let telling = telling_with(&log, &channel, deleted_topics.clone());
        telling.clone().send_full_update(claimed(&log, 5).await).await;
        let image = log.image();
        let check = |name| deleted_topics.check_name(name, &image);
        assert_matches!(check("u"), Err(TopicCreationError::TopicsUnknown { .. }));

        let all = QueueProgress { end: image.position().end_offset, is_fully_answered: true, has_refused: false };
        channel.answers.lock().insert(NodeId(1), all);
        tokio::time::sleep(PAUSE).await;
        assert_eq!((check("t"), check("u")), (Err(TopicCreationError::StrayReplica(NodeId(1))), Ok(())));
        assert!(!channel.take().iter().any(|word| word.starts_with("stop")), "nothing is deleted by inference");

        channel.topics.lock().clear();
        deleted_topics.wait_until_free(&["t"], &image).await;
    }
}

/// Paused time passes only once there is nothing else to do, so every step of the log has been seen.
#[tokio::test(start_paused = true)]
async fn what_is_deleted_under_another_leader_is_told_by_the_next_one() {
    let log = led_without_migration_settings().await;
    let channel = Arc::<RecordedChannel>::default();
    create_topic(&log).await;
    let telling = telling(&log, &channel);
    tokio::time::sleep(PAUSE).await;
    append(&log, RemoveTopicRecord::default(), 0).await;
    tokio::time::sleep(PAUSE).await;
    for epoch in [5, 6] {
        telling.clone().send_full_update(claimed(&log, epoch).await).await;
        let words = channel.take();
        let stops = format!("stop 1: a change in epoch {epoch}");
        assert_eq!(words.last(), Some(&stops), "{words:?}");
        telling.stop();
        assert_eq!(channel.until(1).await, ["close 1"]);
    }
}
