//! A rollback over scripted ports: what is saved before what is written, and what a lost answer means.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use broker_registry::watched_incarnation;
use metadata_core::contract::MemLog;
use metadata_core::error::{Error, ErrorKind, Result, WriteOutcome};
use metadata_core::id::{IncarnationId, NodeId, TopicId, ZkControllerEpoch, ZkVersion};
use metadata_core::image::MetadataImage;
use metadata_core::log::{AppendRequest, MetadataLog as _};
use metadata_core::record::{
    PartitionRecord, RegisterBrokerRecord, RemoveTopicRecord, TopicRecord, VersionedRecord, ZkMigrationState,
};
use metadata_core::rollback::{
    ActiveZkController, BrokerRestart, ControllerRole, OwnLogState, PartitionSurvey, RaisedEpoch, RollbackKeeper,
    RollbackPlan, RollbackProgress, RollbackStartState,
};
use metadata_core::store::TransactionPart;
use metadata_core::uuid::Uuid;
use migration::rollback::{RollbackObjections, RollbackOptions, RollbackPorts, roll_back};
use parking_lot::Mutex;

/// The result of one attempt to write.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Answer {
    Done,
    /// Not applied: something has changed.
    Moved,
    /// Not applied: not allowed.
    Refused,
    /// No answer, and it happened.
    LostDone,
    /// No answer, and it did not happen.
    LostUndone,
}

/// Both ports, and the calls to them in order.
#[derive(Default)]
struct Script {
    told: Mutex<Vec<&'static str>>,
    answers: Mutex<Vec<Answer>>,
    rolled_back: Mutex<bool>,
    elected_after: Mutex<u32>,
    /// How many plans find ZooKeeper ahead of the log, while this log grows or does not.
    ahead: Mutex<u32>,
    growing: Option<MemLog>,
    restarts: Vec<BrokerRestart>,
}

impl Script {
    fn new(answers: &[Answer], elected_after: u32) -> Arc<Self> {
        let answers = Mutex::new(answers.iter().rev().copied().collect());
        Arc::new(Self { answers, elected_after: Mutex::new(elected_after), ..Self::default() })
    }

    fn tell(&self, what: &'static str) {
        self.told.lock().push(what);
    }

    fn told(&self) -> Vec<&'static str> {
        self.told.lock().clone()
    }
}

#[async_trait]
impl ControllerRole for Script {
    async fn plan_rollback(&self, _: &OwnLogState, _: &MetadataImage) -> Result<RollbackPlan> {
        {
            let mut ahead = self.ahead.lock();
            if *ahead > 0 {
                *ahead -= 1;
                if let Some(log) = &self.growing {
                    log.elect(NodeId(3000));
                }
                return Err(Error::not_applied(ErrorKind::Corrupt, "the marker is ahead of the log"));
            }
        }
        let held = !*self.rolled_back.lock();
        let raise =
            RaisedEpoch { present: ZkControllerEpoch(7), zk_version: ZkVersion(9), raised: ZkControllerEpoch(8) };
        Ok(RollbackPlan {
            start_state: if held { RollbackStartState::RoleHeld } else { RollbackStartState::NothingTaken },
            raise: held.then_some(raise),
            epoch_zk_version: Some(ZkVersion(9)),
            deleted: Vec::new(),
            epoch_znode: None,
            unfinished: None,
            position: None,
            partitions: PartitionSurvey::default(),
            restarts: self.restarts.clone(),
            marked_for_deletion: Vec::new(),
        })
    }

    async fn roll_back(&self, _: &RollbackPlan) -> Result<()> {
        self.tell("write");
        let answer = self.answers.lock().pop().unwrap_or(Answer::Done);
        if matches!(answer, Answer::Done | Answer::LostDone) {
            *self.rolled_back.lock() = true;
        }
        match answer {
            Answer::Done => Ok(()),
            Answer::Moved => Err(Error::not_applied(ErrorKind::Conflict, "moved")),
            Answer::Refused => Err(Error::not_applied(ErrorKind::Unauthorized, "no")),
            Answer::LostDone | Answer::LostUndone => Err(Error::unknown(ErrorKind::Unavailable, "no answer")),
        }
    }

    async fn read_active_controller(&self) -> Result<ActiveZkController> {
        let mut left = self.elected_after.lock();
        let elected = *left == 0;
        *left = left.saturating_sub(1);
        Ok(ActiveZkController {
            controller: elected.then_some((NodeId(2), None)),
            epoch: Some(ZkControllerEpoch(9)),
            marker: false,
            brokers: vec![NodeId(1), NodeId(2)],
        })
    }

    async fn read_partition_epoch_max(&self) -> Result<Option<ZkControllerEpoch>> {
        Ok(Some(ZkControllerEpoch(7)))
    }
}

#[async_trait]
impl RollbackKeeper for Script {
    async fn read_progress(&self) -> Result<RollbackProgress> {
        Ok(match self.told().last() {
            None | Some(&"abandon") => RollbackProgress::NotBegun,
            Some(&"seal") => RollbackProgress::Sealed,
            Some(_) => RollbackProgress::Begun,
        })
    }

    async fn begin(&self, _: &RollbackPlan) -> Result<()> {
        self.tell("begin");
        Ok(())
    }

    async fn abandon(&self) -> Result<()> {
        self.tell("abandon");
        Ok(())
    }

    async fn seal(&self, _: &RollbackPlan) -> Result<()> {
        self.tell("seal");
        Ok(())
    }
}

fn ports(script: &Arc<Script>) -> RollbackPorts {
    let role = Arc::<Script>::clone(script);
    let keeper = Arc::<Script>::clone(script);
    RollbackPorts { log: Arc::new(MemLog::new()), role, keeper }
}

fn options() -> RollbackOptions {
    RollbackOptions { election_max: Duration::from_secs(5), ..RollbackOptions::default() }
}

#[tokio::test(start_paused = true)]
async fn a_copy_is_kept_before_the_write_and_the_log_is_sealed_after_it() {
    for (answers, expected) in [
        (&[Answer::Done][..], &["begin", "write", "seal"][..]),
        (&[Answer::Moved, Answer::Done], &["begin", "write", "begin", "write", "seal"]),
        (&[Answer::LostUndone, Answer::Done], &["begin", "write", "begin", "write", "seal"]),
        // It happened: nothing is written twice.
        (&[Answer::LostDone], &["begin", "write", "seal"]),
        // The change may have been our own write, whose answer was lost.
        (
            &[Answer::LostUndone, Answer::Moved, Answer::LostDone],
            &["begin", "write", "begin", "write", "begin", "write", "seal"],
        ),
    ] {
        let script = Script::new(answers, 3);
        let done = roll_back(&ports(&script), None, options()).await.unwrap();
        assert_eq!(script.told(), expected, "{answers:?}");
        assert_eq!(
            (done.wrote, done.elected, done.plan.start_state),
            (true, Some(NodeId(2)), RollbackStartState::RoleHeld)
        );
        assert_eq!(done.describe_problems(), [] as [String; 0]);
        // A second run finds nothing to write.
        let again = roll_back(&ports(&script), None, options()).await.unwrap();
        assert_eq!((again.wrote, again.plan.start_state), (false, RollbackStartState::NothingTaken), "{answers:?}");
        assert_eq!(script.told().iter().filter(|call| **call == "write").count(), answers.len());
    }
}

#[tokio::test(start_paused = true)]
async fn what_was_certainly_not_written_is_abandoned_and_what_may_have_been_is_not() {
    let refused = Script::new(&[Answer::Refused], 0);
    let error = roll_back(&ports(&refused), None, options()).await.unwrap_err();
    assert_eq!((error.kind(), error.outcome()), (ErrorKind::Unauthorized, WriteOutcome::NotApplied));
    assert_eq!(refused.told(), ["begin", "write", "abandon"]);

    let silent = Script::new(&[Answer::LostUndone; 20], 0);
    let error = roll_back(&ports(&silent), None, options()).await.unwrap_err();
    assert_eq!(error.outcome(), WriteOutcome::Unknown, "{error}");
    assert!(!silent.told().contains(&"abandon") && !silent.told().contains(&"seal"), "{:?}", silent.told());

    let moving = Script::new(&[Answer::Moved; 20], 0);
    let error = roll_back(&ports(&moving), None, options()).await.unwrap_err();
    assert_eq!((error.kind(), error.outcome()), (ErrorKind::Unavailable, WriteOutcome::NotApplied), "{error}");
    assert_eq!(moving.told().last(), Some(&"abandon"));
}

#[tokio::test(start_paused = true)]
async fn a_missing_election_is_reported_with_the_time_waited() {
    let script = Script::new(&[Answer::Done], u32::MAX);
    let done = roll_back(&ports(&script), None, options()).await.unwrap();
    assert_eq!(done.elected, None);
    let troubles = done.describe_problems();
    assert!(troubles[0].contains("5.0 s") && troubles[0].contains("2 are alive"), "{troubles:?}");
    assert!(script.told().contains(&"seal"), "it is given back all the same");
}

/// The brokers 1 and 2 are in `/brokers/ids`.
#[tokio::test(start_paused = true)]
async fn no_broker_in_kraft_mode_is_left_behind() {
    let register = |id, fenced, is_migrating_zk_broker| RegisterBrokerRecord {
        broker_id: NodeId(id),
        fenced,
        is_migrating_zk_broker,
        ..Default::default()
    };
    for (registered, despite_brokers, refused) in [
        (register(3, false, false), false, true),
        (register(3, false, false), true, false),
        // It may only be paused.
        (register(3, true, false), false, true),
        (RegisterBrokerRecord { in_controlled_shutdown: true, ..register(3, true, false) }, false, false),
        (register(3, false, true), false, false),
        // The broker returned to ZooKeeper mode.
        (register(2, false, false), false, false),
    ] {
        let case = format!("{registered:?}, {despite_brokers}");
        let log = MemLog::new();
        let epoch = log.elect(NodeId(3000)).epoch;
        let expected = Some(log.end().await.unwrap().end_offset);
        let records = vec![VersionedRecord::new(registered, 2)];
        log.append(AppendRequest { epoch, expected, txn: TransactionPart::None, records }).await.unwrap();
        let script = Script::new(&[Answer::Done], 0);
        let ports = RollbackPorts { log: Arc::new(log), ..ports(&script) };
        let options = RollbackOptions { despite_brokers, ..options() };
        let done = roll_back(&ports, None, options).await;
        assert_eq!(done.as_ref().err().map(Error::kind), refused.then_some(ErrorKind::Unsupported), "{case}");
        assert_eq!(script.told().is_empty(), refused, "{case}");
        if refused {
            script.tell("begin");
            assert!(roll_back(&ports, None, options).await.unwrap().wrote, "it was judged before: {case}");
        } else {
            // A second run only reports what was done.
            let options = RollbackOptions { despite_brokers: false, ..options };
            assert!(!roll_back(&ports, None, options).await.unwrap().wrote, "{case}");
        }
    }
}

/// The broker had the only replica of a deleted topic. The brokers 1 and 2 are in `/brokers/ids`. A refusal is given by the numbers of
/// brokers that it names, and of those that it calls silent.
#[tokio::test(start_paused = true)]
async fn without_a_controller_no_broker_is_trusted_to_have_deleted_its_replica() {
    let register = |fenced, is_migrating_zk_broker| {
        Some(RegisterBrokerRecord { fenced, is_migrating_zk_broker, ..Default::default() })
    };
    for (what, id, registered, despite_brokers, expected) in [
        ("it has run all the time", 2, register(false, true), false, Err((1, 1))),
        ("it is down", 3, register(true, true), false, Err((1, 0))),
        ("it has returned since the controller stopped", 2, register(true, true), false, Err((1, 0))),
        ("it has left KRaft mode since the controller stopped", 2, register(false, false), false, Err((1, 1))),
        ("it may just have died in KRaft mode", 3, register(false, false), false, Err((1, 1))),
        ("no broker was ever registered", 3, None, false, Err((1, 0))),
        ("the operator overrides that", 3, register(true, true), true, Ok(1)),
    ] {
        let broker_id = NodeId(id);
        let topic_id = TopicId(Uuid::from_u64_pair(1, 1));
        let replicas = vec![broker_id];
        let isr = vec![broker_id];
        let mut copy = vec![
            VersionedRecord::new(TopicRecord { name: "t".to_owned(), topic_id, ..Default::default() }, 0),
            VersionedRecord::new(
                PartitionRecord { topic_id, replicas, isr, leader: broker_id, ..Default::default() },
                0,
            ),
            VersionedRecord::new(ZkMigrationState::Migration.to_record(), 0),
        ];
        copy.extend(registered.map(|record| VersionedRecord::new(RegisterBrokerRecord { broker_id, ..record }, 2)));
        let log = MemLog::new();
        let epoch = log.elect(NodeId(3000)).epoch;
        for records in [copy, vec![VersionedRecord::new(RemoveTopicRecord { topic_id, ..Default::default() }, 0)]] {
            let expected = Some(log.end().await.unwrap().end_offset);
            log.append(AppendRequest { epoch, expected, txn: TransactionPart::None, records }).await.unwrap();
        }
        let script = Script::new(&[Answer::Done], 0);
        let ports = RollbackPorts { log: Arc::new(log), ..ports(&script) };
        let result = roll_back(&ports, None, RollbackOptions { despite_brokers, ..options() }).await;
        let count =
            |objections: &RollbackObjections| (objections.leftover_replicas.len(), objections.silent_brokers.len());
        let found = result.map(|done| done.leftover_replicas.len()).map_err(|error| count(&read_objections(&error)));
        assert_eq!(found, expected, "{what}");
        // An earlier call was interrupted before its write, or after its seal.
        for progress in ["begin", "seal"] {
            script.tell(progress);
            let resumed = roll_back(&ports, None, options()).await.unwrap();
            assert!(
                resumed.was_begun_before && resumed.leftover_replicas.contains_key(&broker_id),
                "{what}: {progress}"
            );
        }
    }
}

#[test]
fn each_silent_broker_is_named_with_its_own_reason() {
    let mut objections = RollbackObjections::default();
    objections.silent_brokers =
        [(1, "timeout"), (2, "denied"), (3, "timeout")].map(|(id, why)| (NodeId(id), why.to_owned())).into();
    assert!(objections.to_string().contains(": 2 (denied), 1, 3 (timeout)."), "{objections}");
}

#[tokio::test(start_paused = true)]
async fn a_restart_that_no_controller_has_seen_keeps_the_role_from_going_back() {
    for (despite_brokers, has_begun) in [(false, false), (false, true), (true, false)] {
        let restart = BrokerRestart { id: NodeId(2), czxid: 50, shares_older_isr: true };
        let script = Arc::new(Script { restarts: vec![restart], ..Script::default() });
        if has_begun {
            script.tell("begin");
        }
        let before = script.told();
        let done = roll_back(&ports(&script), None, RollbackOptions { despite_brokers, ..options() }).await;
        let refusal = done.err().map(|error| (error.kind(), read_objections(&error).unseen_restarts == [NodeId(2)]));
        assert_eq!(refusal, (!despite_brokers).then_some((ErrorKind::Unsupported, true)));
        assert_eq!(script.told() == before, !despite_brokers);
    }
}

/// Broker 2 has registered in transaction 50. ZooKeeper has no older ISR of it, but the log may be ahead of ZooKeeper.
#[tokio::test(start_paused = true)]
async fn a_restart_is_also_unseen_if_the_log_has_an_isr_of_another_run() {
    const TOPIC: TopicId = TopicId(Uuid::from_bytes([7; 16]));
    let watched = |czxid| RegisterBrokerRecord {
        broker_id: NodeId(2),
        incarnation_id: watched_incarnation(czxid),
        is_migrating_zk_broker: true,
        fenced: false,
        ..Default::default()
    };
    let by_itself = RegisterBrokerRecord { incarnation_id: IncarnationId(TOPIC.0), ..watched(0) };
    let in_kraft_mode = RegisterBrokerRecord { is_migrating_zk_broker: false, ..by_itself.clone() };
    for (what, registered, isr, has_begun, is_named) in [
        ("the log has this run", watched(50), &[2, 1][..], false, false),
        ("it has the previous run", watched(10), &[2, 1], false, true),
        ("which is the only member", watched(10), &[2], false, false),
        ("which has left the ISR", watched(10), &[1, 3], false, false),
        ("it has a run in KRaft mode", in_kraft_mode, &[2, 1], false, true),
        ("it has no run", RegisterBrokerRecord { broker_id: NodeId(1), ..watched(50) }, &[2, 1], false, true),
        ("no controller can ask which run it has", by_itself.clone(), &[2, 1], false, true),
        ("one did when the rollback began", by_itself, &[2, 1], true, false),
    ] {
        let isr: Vec<_> = isr.iter().copied().map(NodeId).collect();
        let partition = PartitionRecord { topic_id: TOPIC, replicas: isr.clone(), isr, ..Default::default() };
        let topic = TopicRecord { name: "orders".into(), topic_id: TOPIC, ..Default::default() };
        let records = vec![
            VersionedRecord::new(registered, 2),
            VersionedRecord::new(topic, 0),
            VersionedRecord::new(partition, 0),
        ];
        let log = MemLog::new();
        let epoch = log.elect(NodeId(3000)).epoch;
        let expected = Some(log.end().await.unwrap().end_offset);
        log.append(AppendRequest { epoch, expected, txn: TransactionPart::None, records }).await.unwrap();
        let restart = BrokerRestart { id: NodeId(2), czxid: 50, shares_older_isr: false };
        let script = Arc::new(Script { restarts: vec![restart], ..Script::default() });
        if has_begun {
            script.tell("begin");
        }
        let done = roll_back(&RollbackPorts { log: Arc::new(log), ..ports(&script) }, None, options()).await;
        let refusal = done.err().map(|error| read_objections(&error).unseen_restarts == [NodeId(2)]);
        assert_eq!(refusal, is_named.then_some(true), "{what}");
    }
}

/// While a migration runs, ZooKeeper gets records that were appended after the log was read.
#[tokio::test(start_paused = true)]
async fn a_log_that_grew_during_the_look_is_not_one_that_is_behind() {
    let log = MemLog::new();
    for (growing, ahead, done) in [(true, 3, true), (false, 1, false), (true, 1_000, false)] {
        let script = Script { growing: growing.then(|| log.clone()), ahead: Mutex::new(ahead), ..Script::default() };
        let script = Arc::new(script);
        let ports = RollbackPorts { log: Arc::new(log.clone()), ..ports(&script) };
        let result = roll_back(&ports, None, options()).await;
        assert_eq!(
            result.as_ref().map(|report| report.wrote).map_err(Error::kind),
            if done { Ok(true) } else { Err(ErrorKind::Corrupt) }
        );
        assert_eq!(script.told().contains(&"write"), done, "growing {growing}, {ahead} times ahead");
    }
}

fn read_objections(error: &Error) -> RollbackObjections {
    std::error::Error::source(error).and_then(|source| source.downcast_ref()).cloned().unwrap_or_default()
}
