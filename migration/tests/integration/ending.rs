//! Starting and finishing a migration over the in-memory log and store: the controllers' flags, finalization, and what
//! comes after it.

use std::assert_matches;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use broker_registry::BrokerServiceKind;
use metadata_core::error::ErrorKind;
use metadata_core::id::{NodeId, Position};
use metadata_core::image::LISTED_CONTROLLER_EPOCH;
use metadata_core::log::{AppendRequest, MetadataLog};
use metadata_core::record::{RegisterBrokerRecord, VersionedRecord, ZkMigrationState};
use metadata_core::store::TransactionPart;
use migration::finalization::{FinalizationBlocker, FinalizationCheck, FinalizationOutcome, FinalizeOptions};
use migration::{DriverDecision, DriverState, MigrationOptions};

use crate::cluster::{CONTROLLER, Cluster, broker, end, reach, voter};
use crate::ports::Calls;

#[tokio::test(start_paused = true)]
async fn a_migration_starts_only_once_every_controller_has_the_flag() {
    let cluster = Cluster::new();
    for told in [None, Some(false)] {
        cluster.voters.send_replace([voter(3000, Some(true)), voter(3001, Some(true)), voter(3002, told)].into());
        let (handle, task) = cluster.start(BrokerServiceKind::None);
        cluster.log.elect(CONTROLLER);
        let status = reach(&handle, |status| status.reason.is_some()).await;
        assert_eq!(
            (status.state, status.log_state),
            (DriverState::WaitForControllerQuorum, ZkMigrationState::PreMigration)
        );
        let waiting = status.waiting.expect("it waits");
        assert!(waiting.reason.contains("controller 3002"), "{}", waiting.reason);
        let next =
            reach(&handle, |status| status.waiting.as_ref().is_some_and(|wait| wait.next_attempt.is_some())).await;
        assert!(next.waiting.is_some_and(|now| now.since == waiting.since), "since the first reason");
        assert_eq!(cluster.calls.count("claim"), 0);
        end(handle, task).await;
        cluster.log.resign();
    }
    cluster.voters.send_replace([voter(3000, Some(true)), voter(3001, Some(true))].into());
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    end(handle, task).await;
}

/// The last missing flag starts the migration at once, without a new election.
#[tokio::test(start_paused = true)]
async fn a_flag_that_arrives_starts_it() {
    let cluster = Cluster::new();
    cluster.voters.send_replace([voter(3000, Some(true)), voter(3001, None)].into());
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    reach(&handle, |status| status.reason.is_some()).await;
    cluster.voters.send_replace([voter(3000, Some(true)), voter(3001, Some(true))].into());
    cluster.in_step(&handle).await;
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn an_election_without_the_flag_neither_finalizes_nor_stops_dual_writing_while_another_has_it() {
    let mut cluster = Cluster::new();
    cluster.migrated().await;
    cluster.options.migration_enable = false;
    cluster.voters.send_replace([voter(3000, Some(false)), voter(3001, Some(true))].into());
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    cluster.change(5, 20).await;
    cluster.in_step(&handle).await;
    let status = handle.watch().borrow().clone();
    assert_eq!(status.decision, Some(DriverDecision::DualWriteDisagreed));
    assert!(status.warnings.iter().any(|warning| warning.contains("controller 3001 has")), "{:?}", status.warnings);
    assert_eq!(status.log_state, ZkMigrationState::Migration);

    // The last flag is removed. Brokers that are not in KRaft mode still prevent finalization, and are named.
    cluster.voters.send_replace([voter(3000, Some(false)), voter(3001, Some(false))].into());
    let status = reach(&handle, |status| status.reason.is_some()).await;
    assert!(status.reason.is_some_and(|reason| reason.contains("not registered in KRaft mode")));
    assert_eq!((status.state, status.log_state), (DriverState::DualWrite, ZkMigrationState::Migration));
    cluster.brokers_register().await;
    let status = reach(&handle, |status| status.log_state == ZkMigrationState::PostMigration).await;
    assert!(status.warnings.is_empty());
    reach(&handle, |status| status.state == DriverState::Inactive).await;
    end(handle, task).await;
}

/// The flag may be missing on all controllers by mistake. An operator who restores it in time has lost nothing.
#[tokio::test(start_paused = true)]
async fn an_unrequested_finalization_is_announced_and_a_flag_calls_it_off() {
    let mut cluster = Cluster::new();
    cluster.migrated().await;
    cluster.options.migration_enable = false;
    let without = || [voter(3000, Some(false)), voter(3001, Some(false))].into();
    cluster.voters.send_replace([voter(3000, Some(false)), voter(3001, Some(true))].into());
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    cluster.brokers_register().await;
    cluster.voters.send_replace(without());
    for flag in [Some(true), None] {
        let announced = reach(&handle, |status| status.finalizes_at.is_some()).await;
        assert!(announced.warnings.iter().any(|warning| warning.contains("call it off")), "{:?}", announced.warnings);
        // An unchanged announcement does not shorten the wait.
        cluster.voters.send_replace(without());
        tokio::time::sleep(cluster.options.finalize_after / 2).await;
        cluster.voters.send_replace([voter(3000, Some(false)), voter(3001, flag)].into());
        reach(&handle, |status| status.finalizes_at.is_none()).await;
        tokio::time::sleep(cluster.options.finalize_after * 10).await;
        assert_eq!(cluster.log.image().zk_migration_state(), ZkMigrationState::Migration);
        cluster.voters.send_replace(without());
    }
    reach(&handle, |status| status.log_state == ZkMigrationState::PostMigration).await;
    end(handle, task).await;
}

/// Objects while it is set.
struct Objector(AtomicBool);

#[async_trait]
impl FinalizationCheck for Objector {
    async fn find_objections(&self, _: FinalizeOptions) -> Vec<String> {
        self.0.load(Ordering::SeqCst).then(|| "not yet".to_owned()).into_iter().collect()
    }
}

#[tokio::test(start_paused = true)]
async fn the_applications_check_holds_for_an_operator_and_for_the_removal_of_the_flags() {
    let mut cluster = Cluster::new();
    cluster.migrated().await;
    let objector = Arc::new(Objector(AtomicBool::new(true)));
    cluster.finalization_check = Some(Arc::<Objector>::clone(&objector));
    cluster.options.migration_enable = false;
    cluster.voters.send_replace([voter(3000, Some(false))].into());
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    cluster.brokers_register().await;
    let refusal = FinalizationOutcome::Refused(vec![FinalizationBlocker::Objection("not yet".to_owned())]);
    assert_eq!(handle.finalize(FinalizeOptions::default()).await.unwrap(), refusal);
    tokio::time::sleep(cluster.options.finalize_after * 10).await;
    let status = handle.watch().borrow().clone();
    assert_eq!(status.log_state, ZkMigrationState::Migration);
    assert!(format!("{:?} {:?}", status.reason, status.warnings).contains("not yet"), "{status:?}");
    objector.0.store(false, Ordering::SeqCst);
    reach(&handle, |status| status.log_state == ZkMigrationState::PostMigration).await;
    end(handle, task).await;
}

/// Objects, and remembers that it was asked.
#[derive(Default)]
struct Witness(AtomicBool);

#[async_trait]
impl FinalizationCheck for Witness {
    async fn find_objections(&self, _: FinalizeOptions) -> Vec<String> {
        self.0.store(true, Ordering::SeqCst);
        vec!["not yet".to_owned()]
    }
}

#[tokio::test(start_paused = true)]
async fn the_applications_check_waits_for_a_look_at_what_brokers_have_written() {
    for has_flag in [true, false] {
        let mut cluster = Cluster::new();
        cluster.migrated().await;
        let witness = Arc::new(Witness::default());
        cluster.finalization_check = Some(Arc::<Witness>::clone(&witness));
        cluster.options.migration_enable = has_flag;
        cluster.voters.send_replace([voter(3000, Some(has_flag))].into());
        let (handle, task) = cluster.start(BrokerServiceKind::None);
        cluster.log.elect(CONTROLLER);
        cluster.in_step(&handle).await;
        cluster.brokers_register().await;
        // While it is paused, the dual writer looks at nothing.
        let paused = handle.hold().await.expect("dual-write runs");
        let operator = handle.clone();
        let asked = has_flag.then(|| tokio::spawn(async move { operator.finalize(FinalizeOptions::default()).await }));
        tokio::time::sleep(cluster.options.finalize_after * 2).await;
        assert!(!witness.0.load(Ordering::SeqCst), "flag {has_flag}");
        drop(paused);
        tokio::time::sleep(cluster.options.finalize_after * 2).await;
        assert!(witness.0.load(Ordering::SeqCst), "flag {has_flag}");
        drop(asked);
        end(handle, task).await;
    }
}

#[tokio::test(start_paused = true)]
async fn by_the_operators_word_it_is_finalized_and_zookeeper_is_written_no_more() {
    let cluster = Cluster::new();
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    cluster.change(1, 30).await;
    cluster.brokers_register().await;
    let done = handle.finalize(FinalizeOptions::default()).await.expect("it is finalized");
    let FinalizationOutcome::Done(end_position) = done else { panic!("refused: {done:?}") };
    let status = reach(&handle, |status| status.state == DriverState::Inactive).await;
    assert_eq!((status.log_state, status.decision), (ZkMigrationState::PostMigration, Some(DriverDecision::Finalized)));
    assert_eq!(status.unserved, vec![], "no broker counts as unserved once ZooKeeper is not needed");
    // ZooKeeper lacks only POST_MIGRATION, with the Begin and the End of its transaction.
    let zookeeper = cluster.store.image();
    assert_eq!(zookeeper.position().end_offset.plus(3), end_position.end_offset);

    let written = cluster.calls.journal().len();
    cluster.change(2, 30).await;
    // A second request is not an error, and does nothing.
    let again = handle.finalize(FinalizeOptions::default()).await.expect("it is");
    assert_matches!(again, FinalizationOutcome::Done(_));
    end(handle, task).await;

    // After a restart nothing happens either, whatever the settings are, even if ZooKeeper is gone for good.
    cluster.calls.surveys_failing.store(usize::MAX, Ordering::SeqCst);
    cluster.log.resign();
    for flag in [true, false] {
        cluster.voters.send_replace([voter(3000, Some(flag))].into());
        let mut options = MigrationOptions::new("cluster");
        options.migration_enable = flag;
        let (handle, task) = Cluster { options, ..cluster.clone() }.start(BrokerServiceKind::None);
        cluster.log.elect(CONTROLLER);
        let status = reach(&handle, |status| status.decision.is_some()).await;
        assert_eq!((status.state, status.reason), (DriverState::Inactive, None), "flag {flag}");
        assert_matches!(&*status.warnings, [one] if one.contains("finalized"));
        end(handle, task).await;
        cluster.log.resign();
    }
    let journal = cluster.calls.journal();
    let of_zookeeper = |call: &&&str| ["survey", "claim", "writer", "submit", "barrier", "full_sync"].contains(*call);
    assert_eq!(journal[written..].iter().filter(of_zookeeper).count(), 0, "{:?}", &journal[written..]);
    assert!(cluster.store.image().position() == zookeeper.position());
}

#[tokio::test(start_paused = true)]
async fn finalization_is_refused_with_every_reason_and_dual_writing_goes_on() {
    let cluster = Cluster::new();
    cluster.watch_reports(broker(4));
    let (handle, task) = cluster.start(BrokerServiceKind::UnservedAccepted);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    cluster.voters.send_replace([voter(3000, Some(true)), voter(3001, Some(true)), voter(3002, None)].into());
    reach(&handle, |status| status.voters.len() == 3).await;
    let asked = handle.finalize(FinalizeOptions::default()).await.expect("an answer");
    let FinalizationOutcome::Refused(blockers) = asked else { panic!("finalized") };
    assert!(blockers.contains(&FinalizationBlocker::AliveInZooKeeper(NodeId(4))), "{blockers:?}");
    // Other controllers may keep the flag: the operator's request is enough.
    assert!(!blockers.iter().any(|blocker| matches!(blocker, FinalizationBlocker::Controller(_))), "{blockers:?}");
    assert!(blockers.iter().any(|blocker| matches!(blocker, FinalizationBlocker::NotMigrated { .. })), "{blockers:?}");

    // The guard on brokers can be overruled, the one on divergence can't.
    cluster.voters.send_replace([voter(3000, Some(true))].into());
    reach(&handle, |status| status.voters.len() == 1).await;
    cluster.calls.differing.store(1, Ordering::SeqCst);
    let despite_brokers = FinalizeOptions { despite_brokers: true, dry_run: false };
    let asked = handle.finalize(despite_brokers).await.expect("an answer");
    let divergent = FinalizationBlocker::Divergent { znodes: 1, first: vec![] };
    assert_eq!(asked, FinalizationOutcome::Refused(vec![divergent]));

    // A dry run has the same guards, and dual-write goes on after it.
    let dry_run = FinalizeOptions { dry_run: true, ..despite_brokers };
    cluster.calls.differing.store(1, Ordering::SeqCst);
    assert_eq!(handle.finalize(dry_run).await.expect("an answer"), asked);
    let asked = handle.finalize(dry_run).await.expect("an answer");
    assert_matches!(asked, FinalizationOutcome::Possible { .. });
    cluster.change(3, 20).await;
    cluster.in_step(&handle).await;
    assert_eq!(cluster.log.image().zk_migration_state(), ZkMigrationState::Migration);

    let done = handle.finalize(despite_brokers).await.expect("an answer");
    assert_matches!(done, FinalizationOutcome::Done(_));
    // Nothing would show when broker 4 leaves ZooKeeper, and it could never register in KRaft mode.
    let mut present = handle.watch_live_brokers();
    let is_forgotten =
        tokio::time::timeout(std::time::Duration::from_secs(60), present.wait_for(Option::is_none)).await.is_ok();
    assert!(is_forgotten, "broker 4 still counts as alive in ZooKeeper");
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn no_controller_is_listed_as_a_broker_after_the_finalization() {
    let cluster = Cluster::new();
    let (handle, task) = cluster.start(BrokerServiceKind::UnservedAccepted);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    let listed =
        RegisterBrokerRecord { broker_id: NodeId(3000), broker_epoch: LISTED_CONTROLLER_EPOCH, ..Default::default() };
    let Position { epoch, end_offset } = cluster.log.image().position();
    let append = AppendRequest {
        epoch,
        expected: Some(end_offset),
        txn: TransactionPart::None,
        records: vec![VersionedRecord::new(listed, 0)],
    };
    cluster.log.append(append).await.expect("it is appended");
    assert_eq!(cluster.log.image().cluster().listed_controllers().count(), 1);
    let done = handle.finalize(FinalizeOptions { despite_brokers: true, dry_run: false }).await.expect("an answer");
    assert_matches!(done, FinalizationOutcome::Done(_));
    assert_eq!(cluster.log.image().cluster().listed_controllers().count(), 0);
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn it_is_finalized_at_exactly_what_zookeeper_has_however_much_the_log_grows() {
    let cluster = Cluster::new();
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    cluster.calls.growing.store(40, Ordering::SeqCst);
    let done = handle.finalize(FinalizeOptions { despite_brokers: true, dry_run: false }).await.expect("an answer");
    let FinalizationOutcome::Done(position) = done else { panic!("{done:?}") };
    assert_eq!(cluster.store.image().position().end_offset.plus(3), position.end_offset);
    let image = cluster.log.image();
    assert!(cluster.store.image().topics() == image.topics() && cluster.store.image().configs() == image.configs());
    end(handle, task).await;
}

/// S63: a topic was created in the log before the copy.
#[tokio::test(start_paused = true)]
async fn a_log_that_holds_metadata_already_is_never_copied_into() {
    let cluster = Cluster::new();
    cluster.watch_reports(broker(1));
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    reach(&handle, |status| status.state == DriverState::WaitForBrokers && status.reason.is_some()).await;
    end(handle, task).await;
    cluster.change(4, 30).await;
    let before = cluster.log.image();
    assert!(!before.topics().is_empty());
    cluster.log.resign();

    cluster.watch_reports(Ok(Default::default()));
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    let status = reach(&handle, |status| status.state == DriverState::Blocked).await;
    assert_eq!(
        (status.decision, status.log_state),
        (Some(DriverDecision::RefuseFilledLog), ZkMigrationState::PreMigration)
    );
    assert!(status.reason.is_some_and(|reason| reason.contains("freshly formatted directory")));
    end(handle, task).await;
    assert!(cluster.log.image().same_metadata(&before));
    assert_eq!(cluster.calls.count("claim"), 0);
}

/// An outage of ZooKeeper before the first claim is waited out, and reported.
#[tokio::test(start_paused = true)]
async fn a_zookeeper_that_cannot_be_asked_is_asked_again() {
    for kind in [1, 7] {
        let cluster = Cluster::new();
        cluster.calls.surveys_failing.store(kind, Ordering::SeqCst);
        let (handle, task) = cluster.start(BrokerServiceKind::None);
        cluster.log.elect(CONTROLLER);
        let status = reach(&handle, |status| status.attempt == u32::try_from(kind).expect("small")).await;
        assert_eq!(
            (status.state, status.blocked_by),
            (DriverState::WaitForControllerQuorum, Some(ErrorKind::Unavailable))
        );
        cluster.in_step(&handle).await;
        end(handle, task).await;
    }
}

/// If the answer is lost, it is unknown whether the write happened. In either case the next decision is made on the
/// log.
#[tokio::test(start_paused = true)]
async fn a_finalization_whose_answer_is_lost_is_known_by_the_log() {
    let cluster = Cluster::new();
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    cluster.log.lose_replies(1);
    let lost = handle
        .finalize(FinalizeOptions { despite_brokers: true, dry_run: false })
        .await
        .expect_err("the answer was lost");
    assert_eq!(lost.outcome(), metadata_core::error::WriteOutcome::Unknown, "{lost}");
    let status = reach(&handle, |status| status.state == DriverState::Inactive).await;
    assert_eq!((status.decision, status.log_state), (Some(DriverDecision::Finalized), ZkMigrationState::PostMigration));
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn nothing_is_finalized_from_any_other_state() {
    let cluster = Cluster::new();
    cluster.watch_reports(broker(1));
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    for _ in 0..2 {
        let refused = handle
            .finalize(FinalizeOptions { despite_brokers: true, dry_run: false })
            .await
            .expect_err("nothing is copied");
        assert_eq!(refused.kind(), ErrorKind::Unavailable, "{refused}");
        cluster.log.elect(CONTROLLER);
        reach(&handle, |status| status.state == DriverState::WaitForBrokers && status.reason.is_some()).await;
    }
    assert_eq!(cluster.log.image().zk_migration_state(), ZkMigrationState::PreMigration);
    end(handle, task).await;
}

#[tokio::test(start_paused = true)]
async fn a_new_cluster_without_the_flag_becomes_a_plain_one_and_asks_no_zookeeper() {
    let mut cluster = Cluster::new();
    cluster.options.migration_enable = false;
    cluster.voters.send_replace([voter(3000, Some(false))].into());
    cluster.calls.surveys_failing.store(usize::MAX, Ordering::SeqCst);
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    let status = reach(&handle, |status| status.decision == Some(DriverDecision::PlainKRaft)).await;
    assert_eq!((status.state, status.reason, status.log_state), (DriverState::Inactive, None, ZkMigrationState::None));
    assert_matches!(&*status.warnings, [one] if one.contains("created in KRaft mode"));
    assert!(cluster.log.image().features().metadata_version().is_some(), "it was bootstrapped");
    end(handle, task).await;
    assert_eq!(cluster.calls.count("survey"), 0);

    // With the flag, later: refused with a message, and the process goes on.
    cluster.log.resign();
    cluster.voters.send_replace([voter(3000, Some(true))].into());
    let cluster = Cluster { calls: Calls::new(), options: MigrationOptions::new("cluster"), ..cluster };
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    let status = reach(&handle, |status| status.state == DriverState::Blocked).await;
    assert!(status.reason.is_some_and(|reason| reason.contains("created in KRaft mode")));
    assert_eq!(cluster.calls.count("survey"), 0);
    end(handle, task).await;
}
