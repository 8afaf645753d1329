//! A migration over the in-memory log and store: from an empty log to dual-write, through failures and restarts.

use std::assert_matches;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use broker_registry::{BrokerHeartbeat, BrokerServiceKind, RegistrationRequest, ResponseError};
use metadata_core::contract::{MemLog, leadership};
use metadata_core::error::ErrorKind;
use metadata_core::id::{DirectoryId, IncarnationId, NodeId, Offset, Position, ProducerId, TimestampMs};
use metadata_core::image::{
    ConfigResource, ConfigResourceType, FeatureRange, ListenerEndpoint, MetadataDelta, MetadataImage,
};
use metadata_core::leadership::ExpectedContent;
use metadata_core::log::{AppendRequest, MetadataLog};
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::{
    ConfigRecord, MetadataRecord, PartitionChangeRecord, ProducerIdsRecord, VersionedRecord, ZkMigrationState,
};
use metadata_core::store::{MetadataStore, TransactionPart};
use metadata_core::uuid::Uuid;
use migration::{DriverState, LeaderAuthority, MigrationHandle};

use crate::cluster::{CONTROLLER, Channel, Cluster, broker, end, reach, zookeeper_content};
use crate::ports::{Calls, shared, shared_in};

#[tokio::test(start_paused = true)]
async fn everything_is_copied_in_one_transaction_and_later_changes_follow() {
    let cluster = Cluster::new();
    let before = cluster.store.image();
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    reach(&handle, |status| status.state == DriverState::DualWrite).await;
    let image = cluster.log.image();
    assert_eq!(image.zk_migration_state(), ZkMigrationState::Migration);
    assert_eq!(image.topics(), before.topics());
    assert_eq!(image.tokens(), before.tokens());
    cluster.change(1, 200).await;
    cluster.in_step(&handle).await;
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn a_restarted_controller_goes_on_without_copying_again() {
    let cluster = Cluster::new();
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    reach(&handle, |status| status.state == DriverState::DualWrite).await;
    cluster.change(1, 50).await;
    end(handle, task).await;
    // Changes without a dual-write, as if the process had died right after its last append.
    cluster.change(2, 50).await;
    cluster.log.resign();

    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    assert_eq!(handle.watch().borrow().copy.records, 0, "a restart must not copy");
    assert_eq!(handle.watch().borrow().sync, None, "nor sync, when it can resume");
    end(handle, task).await;
}

/// What may happen to a controller at any moment.
#[derive(Debug, Clone, Copy)]
enum Interruption {
    NewEpoch,
    LeadershipLost,
    Killed,
}

#[tokio::test(start_paused = true)]
async fn whatever_happens_at_whichever_call_the_migration_ends_in_step() {
    for interruption in [Interruption::NewEpoch, Interruption::LeadershipLost, Interruption::Killed] {
        let mut interrupted = Vec::new();
        for number in 1.. {
            let mut cluster = Cluster { calls: Calls::stopping_at(number), ..Cluster::new() };
            let (mut handle, mut task) = cluster.start(BrokerServiceKind::None);
            cluster.log.elect(CONTROLLER);
            let undisturbed = async {
                reach(&handle, |status| status.state == DriverState::DualWrite).await;
                cluster.change(1, 5).await;
                cluster.in_step(&handle).await;
            };
            let stopped = tokio::select! {
                call = cluster.calls.stopped() => Some(call),
                () = undisturbed => None,
            };
            let Some(call) = stopped else {
                end(handle, task).await;
                break;
            };
            interrupted.push(call);
            match interruption {
                Interruption::NewEpoch => {}
                Interruption::LeadershipLost => {
                    cluster.log.resign();
                    reach(&handle, |status| status.state == DriverState::Inactive).await;
                }
                Interruption::Killed => {
                    task.abort();
                    assert!(task.await.is_err_and(|error| error.is_cancelled()));
                    cluster.calls = Calls::new();
                    (handle, task) = cluster.start(BrokerServiceKind::None);
                }
            }
            cluster.log.elect(CONTROLLER);
            cluster.in_step(&handle).await;
            cluster.change(2, 5).await;
            cluster.in_step(&handle).await;
            let batches = cluster.log.read(Offset::ZERO, usize::MAX).await.expect("the log is read");
            let records = batches.iter().flat_map(|batch| batch.records.iter());
            let copies =
                records.filter(|versioned| versioned.record == ZkMigrationState::Migration.to_record().into()).count();
            assert_eq!(copies, 1, "{interruption:?} at call {number}, {interrupted:?}");
            end(handle, task).await;
        }
        for call in
            ["survey", "accept", "claim", "claimed", "writer", "append", "barrier", "full_sync", "synced", "submit"]
        {
            assert!(interrupted.contains(&call), "{interruption:?} never came at {call}: {interrupted:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn lost_answers_of_the_log_never_lose_a_change_or_copy_half() {
    for lost in 1..8 {
        let cluster = Cluster::new();
        cluster.log.lose_replies(lost);
        let (handle, task) = cluster.start(BrokerServiceKind::None);
        cluster.log.elect(CONTROLLER);
        cluster.in_step(&handle).await;
        assert_eq!(cluster.log.image().topics(), zookeeper_content().topics(), "{lost} answers lost");
        end(handle, task).await;
    }
}

#[tokio::test(start_paused = true)]
async fn batches_that_zookeeper_did_not_answer_are_written_after_a_new_claim() {
    let cluster = Cluster::new();
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    reach(&handle, |status| status.state == DriverState::DualWrite).await;
    for failures in 1..5 {
        cluster.store.fail_batches(failures);
        cluster.change(100 + failures as u64, 20).await;
        cluster.in_step(&handle).await;
    }
    end(handle, task).await;
}

/// Everything that a copy writes is in one transaction, together with the record that marks it as complete, exactly
/// once.
async fn is_one_transaction(cluster: &Cluster) {
    let batches = cluster.log.read(Offset::ZERO, usize::MAX).await.expect("the log is read");
    let records: Vec<_> =
        batches.iter().flat_map(|batch| batch.records.iter()).map(|versioned| &versioned.record).collect();
    let places = |wanted: fn(&MetadataRecord) -> bool| -> Vec<usize> {
        records.iter().enumerate().filter(|(_, record)| wanted(record)).map(|(at, _)| at).collect()
    };
    let marks = places(|record| *record == ZkMigrationState::Migration.to_record().into());
    let [mark] = marks.as_slice() else { panic!("{} marks", marks.len()) };
    let begin =
        places(|record| matches!(record, MetadataRecord::BeginTransaction(_))).into_iter().rfind(|at| at < mark);
    let end = places(|record| matches!(record, MetadataRecord::EndTransaction(_))).into_iter().find(|at| at > mark);
    let begin = begin.expect("a Begin before the mark");
    let end = end.expect("an End behind it");
    let topics = places(|record| matches!(record, MetadataRecord::Topic(_)));
    assert_eq!(topics.len(), zookeeper_content().topics().len(), "every topic once");
    assert!(topics.iter().all(|at| (begin..end).contains(at)), "{begin} {topics:?} {end}");
    assert!(
        places(|record| matches!(record, MetadataRecord::BeginTransaction(_)))
            .iter()
            .all(|at| !(begin + 1..end).contains(at))
    );
}

#[tokio::test(start_paused = true)]
async fn the_copy_and_the_mark_that_it_is_complete_are_one_transaction() {
    let cluster = Cluster::new();
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    is_one_transaction(&cluster).await;
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn whichever_append_is_refused_nothing_is_copied_outside_the_transaction() {
    let mut appends = 1;
    let mut number = 0;
    while number < appends {
        number += 1;
        let cluster = Cluster::new();
        cluster.calls.append_refused.store(number, Ordering::SeqCst);
        let (handle, task) = cluster.start(BrokerServiceKind::None);
        cluster.log.elect(CONTROLLER);
        cluster.in_step(&handle).await;
        assert_eq!(cluster.log.image().topics(), zookeeper_content().topics(), "append {number} was refused");
        is_one_transaction(&cluster).await;
        if number == 1 {
            appends = cluster.calls.count("append");
        }
        end(handle, task).await;
    }
    assert!(appends > 2, "the Begin and the End were among them: {appends}");
}

#[tokio::test(start_paused = true)]
async fn what_is_copied_is_read_after_the_claim() {
    let cluster = Cluster::new();
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    let journal = cluster.calls.journal();
    let claimed = journal.iter().position(|call| *call == "claimed").expect("a claim");
    // The rehearsal comes first, and nothing of it is kept.
    let loads: Vec<_> = journal.iter().enumerate().filter(|(_, call)| **call == "load").map(|(at, _)| at).collect();
    assert_matches!(loads.as_slice(), [look, copy] if *look < claimed && claimed < *copy, "{journal:?}");
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn a_leader_elected_while_zookeeper_is_away_goes_on_once_it_is_back() {
    let cluster = Cluster::new();
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    cluster.calls.claims_failing.store(usize::MAX, Ordering::SeqCst);
    for _ in 0..3 {
        cluster.log.resign();
        reach(&handle, |status| status.state == DriverState::Inactive).await;
        let epoch = cluster.log.elect(CONTROLLER).epoch;
        let elected =
            |status: &migration::MigrationStatus| status.leadership.is_some_and(|leadership| leadership.epoch == epoch);
        let status = reach(&handle, |status| elected(status) && status.attempt >= 4).await;
        assert_eq!((status.blocked_by, status.claimed), (Some(ErrorKind::Unavailable), None));
    }
    cluster.change(1, 20).await;
    cluster.calls.claims_failing.store(0, Ordering::SeqCst);
    cluster.in_step(&handle).await;
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn unserved_live_brokers_hold_the_claim_back_until_they_leave() {
    let cluster = Cluster::new();
    cluster.watch_reports(broker(1));
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    let status = reach(&handle, |status| status.reason.is_some()).await;
    assert_eq!(status.state, DriverState::WaitForBrokers);
    assert!(status.reason.is_some_and(|reason| reason.contains("broker 1")), "the broker is named");
    assert_eq!(status.claimed, None);
    cluster.watch_reports(Ok(BTreeMap::new()));
    cluster.in_step(&handle).await;
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn by_the_operators_word_unserved_brokers_are_named_and_do_not_block() {
    let cluster = Cluster::new();
    cluster.watch_reports(broker(4));
    let (handle, task) = cluster.start(BrokerServiceKind::UnservedAccepted);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    assert_eq!(handle.watch().borrow().unserved, vec![NodeId(4)]);
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn a_store_that_another_log_has_written_blocks_and_says_why() {
    let first = Cluster::new();
    let (handle, task) = first.start(BrokerServiceKind::None);
    first.log.elect(CONTROLLER);
    reach(&handle, |status| status.state == DriverState::DualWrite).await;
    end(handle, task).await;

    // A freshly formatted log over the same store, which still has the first log's marker (G9).
    let before = first.store.image();
    let second = Cluster { log: MemLog::new(), ..first };
    second.log.elect(NodeId(1));
    second.log.elect(NodeId(1));
    let (handle, task) = second.start(BrokerServiceKind::None);
    second.log.elect(CONTROLLER);
    let status = reach(&handle, |status| status.state == DriverState::Blocked).await;
    assert!(status.reason.is_some_and(|reason| reason.contains("not in the log")));
    let after = second.store.image();
    assert!(after.same_metadata(&before) && after.position() == before.position(), "the store was written");
    end(handle, task).await;
}

/// A rival's claim is noticed even if there is no change whose write would fail.
#[tokio::test(start_paused = true)]
async fn a_controller_that_is_deposed_while_it_is_idle_does_not_go_on_as_one() {
    let cluster = Cluster::new();
    cluster.log.elect(CONTROLLER);
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    reach(&handle, |status| status.state == DriverState::DualWrite && status.lag_records() == Some(0)).await;
    let rival = leadership(4000, 99);
    cluster.store.claim(&rival, &ExpectedContent::Log(cluster.log.extent())).await.expect("a rival claims");
    let status = reach(&handle, |status| status.state != DriverState::DualWrite).await;
    assert!(status.claimed.is_none(), "{status:?}");
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn what_cannot_be_copied_is_found_before_anything_is_claimed() {
    let cluster = Cluster::new();
    cluster.calls.loads_refused.store(1, Ordering::SeqCst);
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    let status = reach(&handle, |status| status.state == DriverState::Blocked).await;
    assert!(status.reason.is_some_and(|reason| reason.contains("/brokers/topics/odd")));
    assert_eq!(cluster.calls.count("claim"), 0);
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn a_watch_that_fails_is_the_reason_and_no_broker_is_taken_for_absent() {
    let cluster = Cluster::new();
    cluster.watch_reports(Err(ErrorKind::Unauthorized));
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    let status = reach(&handle, |status| status.reason.is_some()).await;
    assert_eq!((status.state, status.blocked_by), (DriverState::WaitForBrokers, Some(ErrorKind::Unauthorized)));
    assert!(status.reason.is_some_and(|reason| reason.contains("/brokers/ids") && reason.contains("the watch failed")));
    assert_eq!(cluster.calls.count("claim"), 0);
    cluster.watch_reports(Ok(BTreeMap::new()));
    cluster.in_step(&handle).await;
    assert_eq!(handle.watch().borrow().reason, None);
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn brokers_that_come_during_an_outage_hold_the_claim_back() {
    let cluster = Cluster::new();
    cluster.calls.claims_failing.store(1, Ordering::SeqCst);
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    reach(&handle, |status| status.attempt > 0).await;
    // After the outage, the brokers' earlier state is not trusted.
    cluster.watch_reports(Err(ErrorKind::Unavailable));
    reach(&handle, |status| status.reason.as_ref().is_some_and(|reason| reason.contains("the watch failed"))).await;
    cluster.watch_reports(broker(1));
    let status =
        reach(&handle, |status| status.reason.as_ref().is_some_and(|reason| reason.contains("broker 1"))).await;
    assert_eq!((status.state, status.claimed), (DriverState::WaitForBrokers, None));
    assert_eq!(cluster.calls.count("claim"), 1, "only the one before the outage");
    cluster.watch_reports(Ok(BTreeMap::new()));
    cluster.in_step(&handle).await;
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn brokers_that_come_while_everything_is_looked_at_hold_the_claim_back() {
    let cluster = Cluster::new();
    cluster.calls.loading.send_replace(false);
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    while cluster.calls.count("load") == 0 {
        tokio::task::yield_now().await;
    }
    cluster.watch_reports(broker(1));
    reach(&handle, |status| status.brokers.contains_key(&NodeId(1))).await;
    cluster.calls.loading.send_replace(true);
    let status = reach(&handle, |status| status.reason.is_some()).await;
    assert!(status.reason.is_some_and(|reason| reason.contains("broker 1")));
    assert_eq!((status.state, cluster.calls.count("claim")), (DriverState::WaitForBrokers, 0));
    cluster.watch_reports(Ok(BTreeMap::new()));
    cluster.in_step(&handle).await;
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn the_lag_and_unserved_brokers_are_reported_while_zookeeper_cannot_be_written() {
    let cluster = Cluster::new();
    cluster.watch_reports(broker(4));
    let (handle, task) = cluster.start(BrokerServiceKind::UnservedAccepted);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    assert_eq!(handle.watch().borrow().lag_records(), Some(0));
    let before = cluster.log.image().position().end_offset;
    cluster.store.fail_batches(usize::MAX);
    cluster.change(3, 20).await;
    let lacking = cluster.log.image().position().end_offset.0 - before.0;
    let told = |status: &migration::MigrationStatus| {
        assert_eq!((status.lag_records(), &status.unserved), (Some(lacking), &vec![NodeId(4)]), "{}", status.state);
    };
    // Claims succeed but batches fail: that is not progress, and the pauses grow.
    told(&reach(&handle, |status| status.attempt == 4 && status.state == DriverState::BecomeController).await);
    cluster.calls.claims_failing.store(usize::MAX, Ordering::SeqCst);
    let status = reach(&handle, |status| status.attempt == 8 && status.claimed.is_none()).await;
    assert_eq!(status.blocked_by, Some(ErrorKind::Unavailable));
    told(&status);
    cluster.store.fail_batches(0);
    cluster.calls.claims_failing.store(0, Ordering::SeqCst);
    cluster.in_step(&handle).await;
    let status = reach(&handle, |status| status.reason.is_none()).await;
    assert_eq!((status.lag_records(), status.attempt), (Some(0), 0));
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn a_failure_is_forgotten_when_zookeeper_confirms_that_it_has_everything() {
    let cluster = Cluster::new();
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    cluster.store.fail_batches(1);
    cluster.calls.claims_failing.store(2, Ordering::SeqCst);
    cluster.change(3, 1).await;
    reach(&handle, |status| status.attempt == 3).await;
    let status = reach(&handle, |status| status.reason.is_none()).await;
    assert_eq!((status.state, status.attempt), (DriverState::DualWrite, 0));
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn going_on_after_a_failure_uses_the_image_at_hand() {
    let cluster = Cluster::new();
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    for seed in 0..5 {
        cluster.store.fail_batches(1);
        cluster.change(seed, 10).await;
        cluster.in_step(&handle).await;
    }
    assert_eq!(cluster.calls.count("image_at_most"), 0, "{:?}", cluster.calls.journal());
    end(handle, task).await;

    // A new process has no image. The batches that it replays must not be purged meanwhile.
    cluster.log.resign();
    let cluster = Cluster { calls: Calls::new(), ..cluster };
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    let journal = cluster.calls.journal();
    let first =
        |call| journal.iter().position(|name| *name == call).unwrap_or_else(|| panic!("no {call}: {journal:?}"));
    assert!(first("claimed") < first("hold") && first("hold") < first("image_at_most"), "{journal:?}");
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn dual_writing_stands_still_when_asked_however_much_the_log_has() {
    let cluster = Cluster::new();
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    cluster.change(1, 20).await;
    let asked_at = cluster.log.image().position().end_offset;
    cluster.calls.growing.store(2_000, Ordering::SeqCst);
    let held = handle.hold().await.expect("dual writing stands still");
    assert!(cluster.store.image().same_metadata(&held.image));
    assert!(held.image.position().end_offset >= asked_at, "what was in the log when it was asked for is there");
    let left = cluster.calls.growing.load(Ordering::SeqCst);
    assert!(left > 1_000, "the request had to wait for the end of the load: {left} of it are left");
    drop(held);
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn large_records_are_copied_in_appends_that_the_log_takes() {
    let mut delta = MetadataDelta::new(&MetadataImage::empty());
    for number in 0..2_000 {
        let config = ConfigRecord {
            resource_type: ConfigResourceType::Broker.code(),
            resource_name: "1".into(),
            name: format!("listener.name.l{number}.sasl.jaas"),
            value: Some("x".repeat(5_000)),
            ..ConfigRecord::default()
        };
        delta.replay(&config.into()).expect("the record fits");
    }
    let cluster = Cluster::holding(&delta.apply(Position::START, TimestampMs(0)));
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    let reached = reach(&handle, |status| matches!(status.state, DriverState::DualWrite | DriverState::Blocked)).await;
    assert_eq!((reached.state, reached.reason), (DriverState::DualWrite, None));
    assert_eq!(reached.copy.by_type.get("CONFIG_RECORD"), Some(&2_000));
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn a_broker_in_zookeeper_is_in_the_log_while_it_is_there_and_fenced_when_it_goes() {
    let cluster = Cluster::new();
    cluster.watch_reports(broker(4));
    let (handle, task) = cluster.start(BrokerServiceKind::UnservedAccepted);
    cluster.log.elect(CONTROLLER);
    let registered = |fenced| {
        let log = cluster.log.clone();
        move |_: &migration::MigrationStatus| {
            log.image()
                .cluster()
                .broker(NodeId(4))
                .is_some_and(|broker| broker.is_migrating_zk_broker && broker.fenced == fenced)
        }
    };
    reach(&handle, registered(false)).await;
    cluster.in_step(&handle).await;
    let status = handle.watch().borrow().clone();
    let standing = status.assessment.expect("who is there is known").brokers;
    assert!(
        standing.iter().any(|broker| broker.facts.id == NodeId(4) && broker.facts.registered.is_some()),
        "{standing:?}"
    );
    cluster.watch_reports(Ok(BTreeMap::new()));
    reach(&handle, registered(true)).await;
    // Brokers are registered even while ZooKeeper is unavailable.
    cluster.store.fail_batches(usize::MAX);
    cluster.calls.claims_failing.store(usize::MAX, Ordering::SeqCst);
    cluster.watch_reports(broker(4));
    reach(&handle, registered(false)).await;
    cluster.store.fail_batches(0);
    cluster.calls.claims_failing.store(0, Ordering::SeqCst);
    cluster.in_step(&handle).await;
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn a_controller_that_only_runs_for_a_rollback_registers_no_broker() {
    let mut cluster = Cluster::new();
    cluster.options.registers_brokers = false;
    cluster.watch_reports(broker(4));
    let (handle, task) = cluster.start(BrokerServiceKind::UnservedAccepted);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    assert_eq!(cluster.log.image().cluster().broker(NodeId(4)), None);
    end(handle, task).await;
}

/// The registration request of broker `id` in ZooKeeper mode.
fn asks(id: i32) -> RegistrationRequest {
    RegistrationRequest {
        id: NodeId(id),
        incarnation_id: IncarnationId(Uuid::from_u64_pair(4, 4)),
        is_migrating_zk_broker: true,
        cluster_id: "cluster".into(),
        listeners: BTreeMap::new(),
        features: [(MetadataVersion::FEATURE_NAME.to_owned(), FeatureRange { min: 21, max: 21 })].into(),
        log_dirs: vec![DirectoryId(Uuid::from_u64_pair(7, 7))],
        rack: None,
    }
}

/// A new leader that can't reach ZooKeeper: the brokers depend on the log, and register and leave.
#[tokio::test(start_paused = true)]
async fn brokers_in_kraft_mode_come_and_go_though_a_new_leader_has_never_reached_zookeeper() {
    // Refused at once, or never answered.
    for (failing, surveying) in [(usize::MAX, true), (0, false)] {
        come_and_go_without_zookeeper(failing, surveying).await;
    }
}

async fn come_and_go_without_zookeeper(failing: usize, surveying: bool) {
    let cluster = Cluster::new();
    cluster.migrated().await;
    cluster.calls.surveys_failing.store(failing, Ordering::SeqCst);
    cluster.calls.surveying.send_replace(surveying);
    cluster.watch_reports(Err(ErrorKind::Unavailable));
    let (handle, task) = cluster.start(BrokerServiceKind::Served);
    cluster.log.elect(CONTROLLER);
    let registered = |fenced| {
        let log = cluster.log.clone();
        move |_: &migration::MigrationStatus| {
            log.image().cluster().broker(NodeId(4)).is_some_and(|broker| broker.fenced == fenced)
        }
    };
    reach(&handle, |status| status.leadership.is_some()).await;
    handle.register_broker(RegistrationRequest { is_migrating_zk_broker: false, ..asks(4) }).expect("it may");
    reach(&handle, registered(true)).await;
    let epoch = cluster.log.image().cluster().broker(NodeId(4)).expect("it is registered").epoch;
    let metadata_offset = cluster.log.image().position().end_offset;
    let heartbeat = BrokerHeartbeat { epoch, metadata_offset, want_fence: false, want_shutdown: false };
    handle.handle_broker_heartbeat(NodeId(4), heartbeat).expect("its epoch is the log's");
    reach(&handle, registered(false)).await;
    handle.note_session_ended(NodeId(4));
    let status = reach(&handle, registered(true)).await;
    assert_eq!((status.decision, status.state), (None, DriverState::WaitForControllerQuorum));
    cluster.watch_reports(Ok(BTreeMap::new()));
    cluster.calls.surveys_failing.store(0, Ordering::SeqCst);
    cluster.calls.surveying.send_replace(true);
    cluster.in_step(&handle).await;
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn what_others_have_changed_in_zookeeper_since_the_copy_is_in_the_log_before_anybody_is_told() {
    let cluster = Cluster::new();
    let next_producer_id = ProducerId(zookeeper_content().producer_id().map_or(0, |next| next.0) + 2_000);
    let config = ConfigRecord {
        resource_type: ConfigResourceType::Broker.code(),
        resource_name: "1".into(),
        name: "log.cleaner.threads".into(),
        value: Some("7".into()),
        ..Default::default()
    };
    let ids = ProducerIdsRecord { next_producer_id, ..Default::default() };
    *cluster.calls.ahead.lock() = vec![VersionedRecord::new(ids, 0), VersionedRecord::new(config.clone(), 0)];
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    for image in [cluster.log.image(), cluster.store.image()] {
        assert_eq!(image.producer_id(), Some(next_producer_id));
        let broker = ConfigResource { resource_type: ConfigResourceType::Broker, name: "1".into() };
        let configs = image.configs().get(&broker).expect("the broker has configs");
        assert_eq!(configs.0.get(&config.name), config.value.as_ref());
    }
    assert_eq!(cluster.calls.count("full_sync"), 2);
    end(handle, task).await;
}

/// Until then brokers have no controller, and comparing a large ZooKeeper takes a minute.
#[tokio::test(start_paused = true)]
async fn brokers_are_told_while_zookeeper_is_compared_with_the_copy() {
    let mut cluster = Cluster::holding(&MetadataImage::empty());
    let channel = Arc::new(Channel::default());
    cluster.channel = Some(Arc::clone(&channel));
    cluster.watch_reports(broker(4));
    cluster.calls.syncing.send_replace(false);
    let (handle, task) = cluster.start(BrokerServiceKind::Served);
    cluster.log.elect(CONTROLLER);
    reach(&handle, |status| status.reason.is_some()).await;
    handle.register_broker(asks(4)).expect("it may");
    reach(&handle, |status| status.state == DriverState::SyncKRaftToZk).await;
    let image = cluster.log.image();
    let registered = image.cluster().broker(NodeId(4)).expect("it is registered");
    let heartbeat = BrokerHeartbeat {
        epoch: registered.epoch,
        metadata_offset: image.position().end_offset,
        want_fence: false,
        want_shutdown: false,
    };
    handle.handle_broker_heartbeat(NodeId(4), heartbeat).expect("its epoch is the log's");
    let mut sent = channel.sent.subscribe();
    let told = tokio::time::timeout(Duration::from_secs(60), sent.wait_for(|sent| *sent > 0)).await;
    drop(told.expect("it is told").expect("the sender is ours"));
    assert_eq!(handle.watch().borrow().state, DriverState::SyncKRaftToZk);
    // Ids that the previous controller may still hand out are skipped.
    assert!(cluster.log.image().producer_id() >= Some(ProducerId(1_000_000)));
    tokio::time::sleep(Duration::from_secs(60)).await;
    let before = *sent.borrow_and_update();

    cluster.calls.syncing.send_replace(true);
    cluster.in_step(&handle).await;
    assert_eq!(*sent.borrow(), before, "the broker is told everything once");
    end(handle, task).await;
}

/// Until then the log lacks the leaders and ISRs that the other controller has chosen.
#[tokio::test(start_paused = true)]
async fn while_another_controller_is_overruled_no_broker_is_served_before_the_end_of_the_sync() {
    let mut cluster = Cluster::holding(&MetadataImage::empty());
    cluster.migrated().await;
    let channel = Arc::new(Channel::default());
    cluster.channel = Some(Arc::clone(&channel));
    cluster.options.overrule_zk_governed = true;
    cluster.watch_reports(broker(4));
    cluster.calls.syncing.send_replace(false);
    let (handle, task) = cluster.start(BrokerServiceKind::Served);
    cluster.log.elect(CONTROLLER);
    reach(&handle, |status| status.state == DriverState::SyncKRaftToZk).await;
    handle.register_broker(asks(4)).expect("it may");
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!(handle.watch().borrow().authority, LeaderAuthority::InDoubt);
    assert_eq!(cluster.log.image().cluster().broker(NodeId(4)), None);

    cluster.calls.syncing.send_replace(true);
    reach(&handle, |status| status.authority == LeaderAuthority::Assumed && status.state == DriverState::DualWrite)
        .await;
    reach(&handle, |_| cluster.log.image().cluster().broker(NodeId(4)).is_some()).await;
    assert!(cluster.log.image().producer_id() >= Some(ProducerId(1_000_000)));
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn a_follower_does_not_keep_its_permission_to_overrule_for_days() {
    let mut cluster = Cluster::holding(&MetadataImage::empty());
    cluster.migrated().await;
    cluster.options.overrule_zk_governed = true;
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    tokio::time::sleep(Duration::from_secs(2 * 3600)).await;
    let syncs = cluster.calls.count("full_sync");
    cluster.log.elect(CONTROLLER);
    reach(&handle, |status| status.state == DriverState::DualWrite).await;
    assert_eq!(cluster.calls.count("full_sync"), syncs, "it has only resumed");
    end(handle, task).await;
}

/// Brokers that have a controller report ISR changes all the time.
#[tokio::test(start_paused = true)]
async fn what_others_have_changed_is_taken_over_although_leaders_change_meanwhile() {
    let cluster = Cluster::new();
    let next_producer_id = ProducerId(zookeeper_content().producer_id().map_or(0, |next| next.0) + 2_000);
    let ids = ProducerIdsRecord { next_producer_id, ..Default::default() };
    *cluster.calls.ahead.lock() = vec![VersionedRecord::new(ids, 0)];
    cluster.calls.syncing.send_replace(false);
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    cluster.calls.called("full_sync").await;
    let epoch = cluster.log.wait_for_leadership(None).await.expect("the log runs").epoch;
    for _ in 0..3 {
        let image = cluster.log.image();
        let (key, is) = image.topics().all_partitions().next().expect("there are some");
        let change = PartitionChangeRecord {
            topic_id: key.topic_id,
            partition_id: key.partition,
            isr: Some(is.isr.to_vec()),
            ..Default::default()
        };
        let expected = Some(image.position().end_offset);
        let records = vec![VersionedRecord::new(change, 0)];
        cluster
            .log
            .append(AppendRequest { epoch, expected, txn: TransactionPart::None, records })
            .await
            .expect("it is appended");
    }
    cluster.calls.syncing.send_replace(true);
    cluster.in_step(&handle).await;
    assert_eq!(cluster.log.image().producer_id(), Some(next_producer_id));
    assert_eq!(cluster.calls.count("full_sync"), 2, "one that finds it, and one that finds nothing more");
    end(handle, task).await;
}

/// Changes a shared setting as a client does: it retries until the change is confirmed.
async fn changed(handle: &MigrationHandle, value: &str) {
    loop {
        match handle.wait_for_settings_turn().await {
            Ok(mut turn) => {
                while let Ok(answer) = turn.change(vec![shared("1", Some(value))]).await {
                    if answer.is_some() {
                        return;
                    }
                }
            }
            Err(_) => tokio::time::sleep(Duration::from_millis(10)).await,
        }
    }
}

/// Brokers without migration settings write configs into ZooKeeper during dual-write, and clients may change the same
/// ones right after it.
#[tokio::test(start_paused = true)]
async fn what_brokers_and_clients_change_is_in_the_log_in_the_order_of_zookeeper_wherever_a_leader_dies() {
    let mut interrupted = Vec::new();
    for number in 1.. {
        let mut cluster = Cluster { calls: Calls::new(), ..Cluster::new() };
        cluster.migrated().await;
        cluster.calls = Calls::stopping_at(number);
        cluster.calls.shared.send_replace(Some([("1".to_owned(), "7".to_owned())].into()));
        let (mut handle, mut task) = cluster.start(BrokerServiceKind::None);
        cluster.log.elect(CONTROLLER);
        let mut is_changed = false;
        let stopped = {
            let undisturbed = async {
                changed(&handle, "8").await;
                is_changed = true;
                cluster.in_step(&handle).await;
            };
            tokio::select! {
                call = cluster.calls.stopped() => Some(call),
                () = undisturbed => None,
            }
        };
        if let Some(call) = stopped {
            interrupted.push(call);
            task.abort();
            assert!(task.await.is_err_and(|error| error.is_cancelled()));
            let there = cluster.calls.shared.borrow().clone();
            cluster.calls = Calls::new();
            cluster.calls.shared.send_replace(there);
            (handle, task) = cluster.start(BrokerServiceKind::None);
            cluster.log.elect(CONTROLLER);
            cluster.in_step(&handle).await;
            drop(handle.hold().await.expect("dual writing stands still"));
        }
        let there = cluster.calls.shared.borrow().clone().expect("brokers write");
        assert_eq!(shared_in(&cluster.log.image()), there, "killed at call {number}: {stopped:?}");
        assert!(!is_changed || there["1"] == "8", "killed at call {number}: {stopped:?}");
        let batches = cluster.log.read(Offset::ZERO, usize::MAX).await.expect("the log is read");
        let records: Vec<_> = batches.iter().flat_map(|batch| batch.records.iter()).collect();
        let count = |value: &str| records.iter().filter(|record| ***record == shared("1", Some(value))).count();
        assert!(count("7") <= 1 && count("8") <= 1, "killed at call {number}: {stopped:?}");
        end(handle, task).await;
        if stopped.is_none() {
            assert_eq!((count("7"), count("8")), (1, 1));
            break;
        }
    }
    for call in ["claimed", "writer", "barrier", "lacking", "append", "submit", "change", "changed"] {
        assert!(interrupted.contains(&call), "no process died at {call}: {interrupted:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn more_changes_of_brokers_than_one_append_holds_leave_the_controller_dual_writing() {
    let there: BTreeMap<String, String> = (0..10_050).map(|number| (number.to_string(), "7".to_owned())).collect();
    // While ZooKeeper is synced after the copy, and later.
    for ahead in [true, false] {
        let cluster = Cluster::new();
        if ahead {
            let records = there.iter().map(|(broker, value)| shared(broker, Some(value)));
            *cluster.calls.ahead.lock() = records.collect();
        } else {
            cluster.calls.shared.send_replace(Some(there.clone()));
        }
        let (handle, task) = cluster.start(BrokerServiceKind::None);
        cluster.log.elect(CONTROLLER);
        let mut image = cluster.log.image();
        while shared_in(&image).len() < there.len() {
            cluster.log.wait_for_commit(image.position().end_offset).await.expect("the log runs");
            image = cluster.log.image();
        }
        cluster.in_step(&handle).await;
        assert_eq!(handle.watch().borrow().state, DriverState::DualWrite);
        assert_eq!(shared_in(&cluster.store.image()), there);
        end(handle, task).await;
    }
}

/// Even while brokers write all the time, a comparison that needs dual-write to pause gets its turn after one look.
#[tokio::test(start_paused = true)]
async fn brokers_that_write_all_the_time_keep_no_comparison_waiting() {
    let cluster = Cluster::new();
    cluster.calls.shared.send_replace(Some(BTreeMap::new()));
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    let calls = Arc::clone(&cluster.calls);
    let writing = tokio::spawn(async move {
        for number in 0..u64::MAX {
            calls.shared.send_replace(Some([("1".to_owned(), number.to_string())].into()));
            tokio::task::yield_now().await;
        }
    });
    for _ in 0..10 {
        drop(handle.hold().await.expect("dual writing stands still"));
    }
    writing.abort();
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn where_brokers_are_served_each_must_ask_to_be_registered_before_anything_is_claimed() {
    let cluster = Cluster::holding(&MetadataImage::empty());
    cluster.watch_reports(broker(4));
    let (handle, task) = cluster.start(BrokerServiceKind::Served);
    cluster.log.elect(CONTROLLER);
    let status = reach(&handle, |status| status.reason.is_some()).await;
    assert_eq!(status.state, DriverState::WaitForBrokers);
    assert!(status.reason.is_some_and(|reason| reason.contains("broker 4") && reason.contains("does not ask")));

    let mut request = RegistrationRequest { cluster_id: "another".into(), ..asks(4) };
    assert_eq!(
        handle.register_broker(request.clone()).map_err(|refusal| refusal.error()),
        Err(ResponseError::InconsistentClusterId)
    );
    request.cluster_id = "cluster".into();
    handle.register_broker(request.clone()).expect("it may");
    cluster.in_step(&handle).await;
    let registered = cluster.log.image().cluster().broker(NodeId(4)).cloned().expect("it is in the log");
    assert_eq!(registered.incarnation_id, request.incarnation_id);
    assert!(registered.is_migrating_zk_broker && registered.fenced, "until its heartbeat asks for more");
    let heartbeat = BrokerHeartbeat {
        epoch: registered.epoch,
        metadata_offset: cluster.log.image().position().end_offset,
        want_fence: false,
        want_shutdown: false,
    };
    handle.handle_broker_heartbeat(NodeId(4), heartbeat).expect("its epoch is the log's");
    let log = cluster.log.clone();
    reach(&handle, move |_| log.image().cluster().broker(NodeId(4)).is_some_and(|broker| !broker.fenced)).await;
    handle.note_session_ended(NodeId(4));
    let log = cluster.log.clone();
    reach(&handle, move |_| log.image().cluster().broker(NodeId(4)).is_some_and(|broker| broker.fenced)).await;
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn nothing_is_claimed_before_every_broker_has_taken_a_request_over_the_way_that_will_serve_it() {
    let mut cluster = Cluster::holding(&MetadataImage::empty());
    let channel = Arc::new(Channel::default());
    let why = "its listener is SASL_PLAINTEXT, but no user is configured";
    channel.deaf.lock().insert(NodeId(4), why.to_owned());
    cluster.channel = Some(Arc::clone(&channel));
    cluster.watch_reports(broker(4));
    let (handle, task) = cluster.start(BrokerServiceKind::Served);
    cluster.log.elect(CONTROLLER);
    reach(&handle, |status| status.reason.is_some()).await;
    handle.register_broker(asks(4)).expect("it may");
    let told = |status: &migration::MigrationStatus| status.reason.as_ref().is_some_and(|reason| reason.contains(why));
    let status = reach(&handle, told).await;
    assert_eq!((status.state, cluster.calls.count("claim")), (DriverState::WaitForBrokers, 0));
    let standing = &status.assessment.expect("the brokers are known").brokers[0];
    assert!(standing.unready.iter().any(|reason| reason.to_string().contains(why)), "{standing:?}");

    channel.deaf.lock().clear();
    cluster.in_step(&handle).await;
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn a_broker_that_may_not_read_the_log_is_named_with_whom_it_asks_as() {
    let cluster = Cluster::holding(&MetadataImage::empty());
    cluster.watch_reports(broker(4));
    let (handle, task) = cluster.start(BrokerServiceKind::Served);
    cluster.log.elect(CONTROLLER);
    reach(&handle, |status| status.reason.is_some()).await;
    // A broker that is otherwise unknown is not kept in the report.
    handle.note_unauthorized(NodeId(5), "User:mallory".to_owned());
    handle.note_unauthorized(NodeId(4), "User:ANONYMOUS".to_owned());
    let says =
        |status: &migration::MigrationStatus, text| status.reason.as_ref().is_some_and(|reason| reason.contains(text));
    let status = reach(&handle, |status| says(status, "User:ANONYMOUS")).await;
    assert!(says(&status, "super.users") && !says(&status, "mallory"), "{:?}", status.reason);
    handle.register_broker(asks(4)).expect("it may now");
    cluster.in_step(&handle).await;
    end(handle, task).await;
}

/// A log may show what the new leader wrote before it reports the new leader.
#[tokio::test(start_paused = true)]
async fn what_a_newer_leader_wrote_is_not_written_by_one_that_has_not_heard_of_it() {
    let cluster = Cluster::new();
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    let before = cluster.store.image().position();
    cluster.calls.news.send_replace(false);
    cluster.log.elect(NodeId(3001));
    cluster.change(5, 20).await;
    let status = reach(&handle, |status| status.state != DriverState::DualWrite).await;
    assert_eq!((status.state, status.blocked_by), (DriverState::BecomeController, Some(ErrorKind::ControllerFenced)));
    reach(&handle, |status| status.attempt >= 3).await;
    assert_eq!(cluster.store.image().position(), before, "the newer leader's to write");
    cluster.log.elect(CONTROLLER);
    cluster.calls.news.send_replace(true);
    cluster.in_step(&handle).await;
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn the_word_to_take_brokers_over_holds_until_it_is_taken_back_or_the_claim_is_made() {
    let mut cluster = Cluster::holding(&MetadataImage::empty());
    cluster.channel = Some(Arc::new(Channel::default()));
    let at = ListenerEndpoint { host: "h".to_owned(), port: 9092, security_protocol: 0 };
    cluster.options.relay_endpoints = [("PLAINTEXT".to_owned(), at)].into();
    let channel = cluster.channel.clone().expect("it is there");
    channel.deaf.lock().insert(NodeId(4), "it is asleep".to_owned());
    cluster.watch_reports(broker(4));
    let (handle, task) = cluster.start(BrokerServiceKind::Served);
    cluster.log.elect(CONTROLLER);
    let waits_for = async |what: &str| {
        reach(&handle, |status| {
            status.state == DriverState::WaitForBrokers
                && status.reason.as_ref().is_some_and(|reason| reason.contains(what))
        })
        .await;
    };
    let take_over = async || {
        let epoch = handle.watch().borrow().leadership.expect("it leads").epoch;
        handle.take_over(epoch, [].into()).await
    };
    waits_for("asleep").await;
    take_over().await.expect("it runs");
    assert_eq!(handle.cancel_takeover().await.expect("it runs"), DriverState::WaitForBrokers);

    // The obstacle is gone, but nothing happens without the operator's order.
    channel.deaf.lock().clear();
    waits_for("is ordered").await;
    tokio::time::sleep(std::time::Duration::from_secs(3600)).await;
    assert_eq!(handle.watch().borrow().state, DriverState::WaitForBrokers);

    take_over().await.expect("it runs");
    reach(&handle, |status| status.state == DriverState::DualWrite).await;
    assert_eq!(handle.cancel_takeover().await.expect("it runs"), DriverState::DualWrite, "too late");
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn brokers_that_leave_zookeeper_are_not_taken_over_without_the_operators_order() {
    let mut cluster = Cluster::holding(&MetadataImage::empty());
    cluster.channel = Some(Arc::new(Channel::default()));
    let at = ListenerEndpoint { host: "h".to_owned(), port: 9092, security_protocol: 0 };
    cluster.options.relay_endpoints = [("PLAINTEXT".to_owned(), at)].into();
    cluster.watch_reports(broker(4));
    let (handle, task) = cluster.start(BrokerServiceKind::Served);
    cluster.log.elect(CONTROLLER);
    reach(&handle, |status| status.awaits_takeover()).await;
    cluster.watch_reports(Ok(BTreeMap::new()));
    tokio::time::sleep(std::time::Duration::from_secs(600)).await;
    assert_eq!((handle.watch().borrow().state, cluster.calls.count("claim")), (DriverState::WaitForBrokers, 0));
    end(handle, task).await;
}
