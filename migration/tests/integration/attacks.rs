//! Races with watches and requests: news between two steps, guards that were checked long ago, and ports that fail for
//! good.

use std::assert_matches;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use async_trait::async_trait;
use broker_registry::BrokerServiceKind;
use metadata_core::contract::{ChangeWorkload, MemStore, StoreMutant};
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::{BrokerEpoch, NodeId, Position, TimestampMs, ZkControllerEpoch};
use metadata_core::image::{MetadataDelta, MetadataImage};
use metadata_core::log::{AppendRequest, MetadataLog};
use metadata_core::record::{MetadataRecord, RegisterBrokerRecord, VersionedRecord, ZkMigrationState};
use metadata_core::rollback::{
    ActiveZkController, ControllerRole, OwnLogState, PartitionSurvey, RollbackKeeper, RollbackPlan, RollbackProgress,
    RollbackStartState,
};
use metadata_core::store::{StoreCapability, TransactionPart};
use migration::finalization::{FinalizationBlocker, FinalizationOutcome, FinalizeOptions};
use migration::rollback::{RollbackOptions, RollbackPorts, roll_back};
use migration::{DriverDecision, DriverState};

use crate::cluster::{CONTROLLER, Cluster, end, reach, voter, zookeeper_content};

/// A cluster in dual-write whose brokers all run in KRaft mode, with this controller restarted without the flag.
async fn leaving() -> Cluster {
    let mut cluster = Cluster::new();
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    cluster.brokers_register().await;
    cluster.in_step(&handle).await;
    end(handle, task).await;
    cluster.log.resign();
    cluster.options.migration_enable = false;
    cluster.voters.send_replace([voter(3000, Some(false)), voter(3001, Some(true))].into());
    cluster
}

/// The last flag is removed during the claim: after the decision, and before there is a dual-write to end.
#[tokio::test(start_paused = true)]
async fn the_last_flag_that_goes_during_the_claim_is_not_missed() {
    let cluster = leaving().await;
    cluster.calls.claiming.send_replace(false);
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    reach(&handle, |status| status.decision == Some(DriverDecision::DualWriteDisagreed)).await;
    cluster.voters.send_replace([voter(3000, Some(false)), voter(3001, Some(false))].into());
    let gone = (NodeId(3001), voter(3001, Some(false)).1);
    reach(&handle, |status| status.voters.get(&gone.0) == Some(&gone.1)).await;
    cluster.calls.claiming.send_replace(true);
    reach(&handle, |status| status.log_state == ZkMigrationState::PostMigration).await;
    end(handle, task).await;
}

/// More requests than the dual writer accepts at a time: the driver's own is repeated.
#[tokio::test(start_paused = true)]
async fn a_request_to_finalize_that_finds_no_room_is_made_again() {
    let cluster = leaving().await;
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    let held = handle.hold().await.expect("it stands still");
    let mut more = Vec::new();
    for _ in 0..12 {
        let handle = handle.clone();
        more.push(tokio::spawn(async move { handle.hold().await }));
    }
    // Requests that find no room are refused.
    for _ in 0..4 {
        let (refused, _, waiting) = futures::future::select_all(more).await;
        assert!(refused.expect("no panic").is_err());
        more = waiting;
    }
    cluster.voters.send_replace([voter(3000, Some(false)), voter(3001, Some(false))].into());
    reach(&handle, |status| status.decision == Some(DriverDecision::DualWriteToFinalize)).await;
    drop(held);
    for waiting in more {
        drop(waiting.await.expect("no panic"));
    }
    reach(&handle, |status| status.log_state == ZkMigrationState::PostMigration).await;
    end(handle, task).await;
}

/// Comparing a large ZooKeeper takes long. Brokers that start meanwhile count.
#[tokio::test(start_paused = true)]
async fn a_broker_that_registers_during_the_comparison_forbids_finalization() {
    let cluster = Cluster::new();
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    cluster.brokers_register().await;
    cluster.in_step(&handle).await;
    cluster.calls.comparing.send_replace(false);
    let asker = handle.clone();
    let asked = tokio::spawn(async move { asker.finalize(FinalizeOptions::default()).await });
    cluster.calls.called_again("compare").await;

    let end_offset = cluster.log.image().position().end_offset;
    let epoch = cluster.log.wait_for_leadership(None).await.expect("the log runs").epoch;
    let broker = RegisterBrokerRecord {
        broker_id: NodeId(77),
        broker_epoch: BrokerEpoch(end_offset.0),
        is_migrating_zk_broker: true,
        fenced: false,
        ..Default::default()
    };
    let records = vec![VersionedRecord::new(broker, 2)];
    let append = AppendRequest { epoch, expected: Some(end_offset), txn: TransactionPart::None, records };
    cluster.log.append(append).await.expect("registered");
    cluster.calls.comparing.send_replace(true);

    let answer = asked.await.expect("no panic").expect("an answer");
    let left = FinalizationBlocker::RegisteredInZooKeeperMode { id: NodeId(77), fenced: false };
    assert_eq!(answer, FinalizationOutcome::Refused(vec![left]));
    assert_eq!(cluster.log.image().zk_migration_state(), ZkMigrationState::Migration);
    end(handle, task).await;
}

/// If another controller's flag is removed while waiting for the brokers or reading ZooKeeper, this is noticed before
/// anything is claimed.
#[tokio::test(start_paused = true)]
async fn a_flag_that_goes_before_the_claim_keeps_it_from_being_made() {
    let cluster = Cluster::new();
    cluster.voters.send_replace([voter(3000, Some(true)), voter(3001, Some(true))].into());
    cluster.calls.loading.send_replace(false);
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    cluster.calls.called("load").await;
    let gone = voter(3001, Some(false));
    cluster.voters.send_replace([voter(3000, Some(true)), gone.clone()].into());
    reach(&handle, |status| status.voters.get(&gone.0) == Some(&gone.1)).await;
    cluster.calls.loading.send_replace(true);
    let status = reach(&handle, |status| status.reason.is_some()).await;
    assert_eq!(
        (status.state, status.decision),
        (DriverState::WaitForControllerQuorum, Some(DriverDecision::WaitForControllers))
    );
    assert_eq!(cluster.calls.count("claim"), 0);

    cluster.voters.send_replace([voter(3000, Some(true)), voter(3001, Some(true))].into());
    cluster.in_step(&handle).await;
    end(handle, task).await;
}

/// Without news of the voters, nothing is started or finished, but what runs goes on.
#[tokio::test(start_paused = true)]
async fn unreadable_voters_keep_a_migration_from_starting_but_not_from_going_on() {
    let cluster = Cluster::new();
    cluster.calls.voters_failing.store(usize::MAX, Ordering::SeqCst);
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    let status = reach(&handle, |status| status.waiting.as_ref().is_some_and(|wait| wait.next_attempt.is_some())).await;
    assert_eq!(
        (status.state, status.decision),
        (DriverState::WaitForControllerQuorum, Some(DriverDecision::WaitForControllers))
    );
    assert!(status.reason.as_ref().is_some_and(|reason| reason.contains("not available")), "{:?}", status.reason);
    assert_eq!(cluster.calls.count("claim"), 0);
    cluster.calls.voters_failing.store(0, Ordering::SeqCst);
    cluster.voters.send_replace([voter(3000, Some(true))].into());
    cluster.in_step(&handle).await;
    end(handle, task).await;
    cluster.log.resign();

    cluster.calls.voters_failing.store(usize::MAX, Ordering::SeqCst);
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    let status = handle.watch().borrow().clone();
    assert_eq!(status.decision, Some(DriverDecision::DualWriteDisagreed));
    assert!(status.warnings.iter().any(|warning| warning.contains("not available")), "{:?}", status.warnings);
    end(handle, task).await;
}

/// The warnings in a status describe the present, not the moment when this controller was elected.
#[tokio::test(start_paused = true)]
async fn a_warning_about_the_flags_comes_and_goes_with_them() {
    let cluster = Cluster::new();
    cluster.voters.send_replace([voter(3000, Some(true)), voter(3001, Some(true))].into());
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    for _ in 0..2 {
        cluster.voters.send_replace([voter(3000, Some(true)), voter(3001, Some(false))].into());
        let status = reach(&handle, |status| !status.warnings.is_empty()).await;
        assert_eq!(status.decision, Some(DriverDecision::DualWriteDisagreed));
        assert!(status.warnings[0].contains("controller 3001"), "{:?}", status.warnings);
        cluster.voters.send_replace([voter(3000, Some(true)), voter(3001, Some(true))].into());
        let status = reach(&handle, |status| status.warnings.is_empty()).await;
        assert_eq!((status.state, status.decision), (DriverState::DualWrite, Some(DriverDecision::DualWrite)));
    }
    assert_eq!(cluster.calls.count("claim"), 1);
    end(handle, task).await;
}

/// A role that is ours and complete, until the log says that the migration is over.
struct Role;

#[async_trait]
impl ControllerRole for Role {
    async fn plan_rollback(&self, own: &OwnLogState, _: &MetadataImage) -> Result<RollbackPlan> {
        if own.state == ZkMigrationState::PostMigration {
            return Err(Error::not_applied(ErrorKind::Unsupported, "there is no way back"));
        }
        Ok(RollbackPlan {
            start_state: RollbackStartState::Migrating,
            raise: None,
            epoch_zk_version: None,
            deleted: Vec::new(),
            epoch_znode: None,
            unfinished: None,
            position: None,
            partitions: PartitionSurvey::default(),
            restarts: Vec::new(),
            marked_for_deletion: Vec::new(),
        })
    }

    async fn roll_back(&self, _: &RollbackPlan) -> Result<()> {
        Err(Error::not_applied(ErrorKind::Invalid, "nothing may be given back after the end"))
    }

    async fn read_active_controller(&self) -> Result<ActiveZkController> {
        Err(Error::not_applied(ErrorKind::Invalid, "this must not be called"))
    }

    async fn read_partition_epoch_max(&self) -> Result<Option<ZkControllerEpoch>> {
        Ok(None)
    }
}

#[async_trait]
impl RollbackKeeper for Role {
    async fn read_progress(&self) -> Result<RollbackProgress> {
        Ok(RollbackProgress::NotBegun)
    }

    async fn begin(&self, _: &RollbackPlan) -> Result<()> {
        Ok(())
    }

    async fn abandon(&self) -> Result<()> {
        Ok(())
    }

    async fn seal(&self, _: &RollbackPlan) -> Result<()> {
        Err(Error::not_applied(ErrorKind::Invalid, "nothing may be sealed"))
    }
}

/// A rollback after a finalization is refused at once, and does not wait for dual-write.
#[tokio::test(start_paused = true)]
async fn a_rollback_behind_a_finalization_is_refused_as_such() {
    let cluster = Cluster::new();
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    cluster.calls.comparing.send_replace(false);
    let asker = handle.clone();
    let finalizing =
        tokio::spawn(async move { asker.finalize(FinalizeOptions { despite_brokers: true, dry_run: false }).await });
    cluster.calls.called_again("compare").await;
    let role = Arc::new(Role);
    let keeper = Arc::new(Role);
    let ports = RollbackPorts { log: Arc::new(cluster.log.clone()), role, keeper };
    let asker = handle.clone();
    let going_back = tokio::spawn(async move { roll_back(&ports, Some(&asker), RollbackOptions::default()).await });
    // So that its request to pause comes after the finalization.
    for _ in 0..100 {
        tokio::task::yield_now().await;
    }
    cluster.calls.comparing.send_replace(true);
    assert_matches!(finalizing.await.expect("no panic"), Ok(FinalizationOutcome::Done(_)));
    let refused = going_back.await.expect("no panic").expect_err("it is over");
    assert_eq!(refused.kind(), ErrorKind::Unsupported, "{refused}");
    end(handle, task).await;
}

/// Of two requests at the same time, one is answered after the work is already done.
#[tokio::test(start_paused = true)]
async fn two_who_finalize_at_once_are_both_told_that_it_is_done() {
    let cluster = Cluster::new();
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    let finalize = || handle.finalize(FinalizeOptions { despite_brokers: true, dry_run: false });
    let (one, other) = tokio::join!(finalize(), finalize());
    for answer in [one, other] {
        assert_matches!(answer, Ok(FinalizationOutcome::Done(_)));
    }
    end(handle, task).await;
}

fn over_a_broken_store(mutant: StoreMutant) -> Cluster {
    let store = MemStore::broken(mutant);
    store.fill(&zookeeper_content());
    Cluster { store, ..Cluster::new() }
}

#[tokio::test(start_paused = true)]
async fn a_store_that_asks_to_skip_the_copy_is_not_claimed_and_keeps_its_metadata() {
    for mutant in [StoreMutant::FirstClaimSyncs, StoreMutant::FirstClaimResumes] {
        let cluster = over_a_broken_store(mutant);
        let (handle, task) = cluster.start(BrokerServiceKind::None);
        cluster.log.elect(CONTROLLER);
        let status =
            reach(&handle, |status| matches!(status.state, DriverState::Blocked | DriverState::DualWrite)).await;
        assert!(cluster.store.image().same_metadata(&zookeeper_content()), "{mutant:?}");
        assert_eq!((status.state, cluster.calls.count("claim")), (DriverState::Blocked, 0), "{mutant:?}");
        assert!(status.reason.is_some_and(|reason| reason.to_string().contains("has copied nothing")));
        end(handle, task).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_comparison_of_nothing_does_not_let_the_migration_be_finalized() {
    let mut cluster = over_a_broken_store(StoreMutant::ComparesNothing);
    // Otherwise the copy would not be confirmed.
    cluster.store = cluster.store.declaring(StoreCapability::new("memory").with_checked_loads(true));
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    cluster.log.elect(CONTROLLER);
    cluster.in_step(&handle).await;
    for dry_run in [true, false] {
        let answer = handle.finalize(FinalizeOptions { despite_brokers: true, dry_run }).await.expect("an answer");
        assert_eq!(answer, FinalizationOutcome::Refused(vec![FinalizationBlocker::NothingCompared]));
    }
    end(handle, task).await;
}

/// A controller that is restarted after the claim has no rehearsal to compare the copy with.
#[tokio::test(start_paused = true)]
async fn a_store_that_returns_no_records_for_the_copy_is_not_emptied() {
    // Without producer ids, because a sync would stop at those.
    let mut records = ChangeWorkload::new(7).draw_changes(&MetadataImage::empty(), 100).concat();
    records.retain(|versioned| !matches!(versioned.record, MetadataRecord::ProducerIds(_)));
    let mut delta = MetadataDelta::new(&MetadataImage::empty());
    delta.replay_all(&records).unwrap();
    let content = delta.apply(Position::START, TimestampMs(0));
    for (empty_loads, is_restarted) in [(1, false), (3, false), (1, true)] {
        let cluster = Cluster::holding(&content);
        cluster.calls.claiming.send_replace(false);
        let (mut handle, mut task) = cluster.start(BrokerServiceKind::None);
        cluster.log.elect(CONTROLLER);
        cluster.calls.called("claim").await;
        cluster.calls.loading.send_replace(false);
        cluster.calls.claiming.send_replace(true);
        reach(&handle, |status| status.state == DriverState::ZkMigration).await;
        if is_restarted {
            end(handle, task).await;
            cluster.log.resign();
            (handle, task) = cluster.start(BrokerServiceKind::None);
            cluster.log.elect(CONTROLLER);
        }
        cluster.calls.loads_empty.store(empty_loads, Ordering::SeqCst);
        cluster.calls.loading.send_replace(true);
        cluster.in_step(&handle).await;
        let topics = cluster.store.image().topics().len();
        assert_eq!(topics, content.topics().len(), "{empty_loads} empty loads, restarted: {is_restarted}");
        end(handle, task).await;
    }
}
