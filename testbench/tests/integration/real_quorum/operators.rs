//! What operators do with a quorum: mismatched flags, adding and removing voters.

use std::assert_matches;
use std::time::Duration;

use control_protocol::ControlRequest;
use control_protocol::roll::RollDirection;
use controller_engine::control::ControlHandler as _;
use controller_engine::{ProgressReporter, RollbackOrder};
use metadata_core::id::NodeId;
use metadata_core::record::ZkMigrationState;

use super::trio::{IDS, PATIENCE, Trio};

#[tokio::test(flavor = "multi_thread")]
async fn the_migration_begins_when_all_voters_have_the_flag_and_the_same_zookeeper() {
    let mut trio = Trio::formed(431).await;
    let mut without = trio.options(IDS[1]);
    without.settings.migration_enable = Some(false);
    let mut elsewhere = trio.options(IDS[2]);
    elsewhere.settings.secure_acls = true;
    trio.start(IDS[0]).await;
    trio.start_with(IDS[1], without).await;
    trio.start_with(IDS[2], elsewhere).await;
    // The leader waits, and reports for which controllers. Any of them may lead.
    let waits = async {
        loop {
            for id in IDS {
                let status = trio.of(id).read_status().await;
                if status.decision.as_deref() == Some("WAIT_FOR_CONTROLLERS") && status.reason.is_some() {
                    return (id, status);
                }
            }
            tokio::task::yield_now().await;
        }
    };
    let (id, status) = tokio::time::timeout(PATIENCE, waits).await.unwrap();
    let reason = status.reason.unwrap();
    assert!(IDS.iter().any(|other| *other != id && reason.contains(&other.to_string())), "{reason}");
    for id in IDS {
        let status = trio.of(id).read_status().await;
        assert_matches!(
            status.migration_state,
            ZkMigrationState::None | ZkMigrationState::PreMigration,
            "nothing is copied"
        );
    }
    for id in IDS {
        trio.stop(id).await;
    }
    for id in IDS {
        trio.start(id).await;
    }
    trio.leader().await;
    trio.settles().await;
    trio.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_voter_is_taken_out_and_the_rest_goes_on() {
    let mut trio = Trio::dual_writing(432).await;
    let leader = trio.leader().await;
    let gone = IDS.into_iter().find(|id| *id != leader).unwrap();
    let quorum = trio.of(leader).remove_voter(gone).await.unwrap();
    assert_eq!(quorum.members.len(), 2);
    trio.of(leader).remove_voter(NodeId(9)).await.unwrap_err();
    trio.stop(gone).await;
    trio.make(leader, "afterwards").await.unwrap();
    trio.settles().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_rollback_no_controller_of_the_quorum_claims_again() {
    let trio = Trio::dual_writing(433).await;
    let leader = trio.leader().await;
    trio.make(leader, "before").await.unwrap();
    let follower = IDS.into_iter().find(|id| *id != leader).unwrap();
    let order = RollbackOrder { dry_run: false, election_max: Duration::from_secs(1), despite_brokers: false };
    let error = trio.of(follower).roll_back(order).await.unwrap_err();
    assert!(error.to_string().contains("does not lead"), "{error}");
    let report = trio.of(leader).roll_back(order).await.unwrap();
    assert!(report.rolled_back && report.wrote, "{report:#?}");
    // The others learn of it, and stop as well.
    for id in IDS {
        tokio::time::timeout(PATIENCE, trio.of(id).wait_until_over()).await.unwrap().unwrap();
    }
    let session = trio.session().await;
    for path in ["/migration", "/controller"] {
        assert!(session.exists(path).await.unwrap().is_none(), "{path}");
    }
    let epoch = session.get_data("/controller_epoch").await.unwrap().stat.version;
    let trio = trio.stopped().await;
    for id in IDS {
        let refused = trio.refused(id).await;
        assert_eq!(refused.exit().code(), 3, "{refused}");
        assert!(refused.to_string().contains("no controller may start"), "{refused}");
    }
    assert_eq!(session.get_data("/controller_epoch").await.unwrap().stat.version, epoch, "there was no claim");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_zookeeper_that_went_back_in_time_is_noticed_by_former_followers_after_a_restart() {
    let mut trio = Trio::dual_writing(434).await;
    let leader = trio.leader().await;
    let session = trio.session().await;
    let backup = session.get_data("/migration").await.unwrap().data;
    trio.make(leader, "one").await.unwrap();
    let end = trio.of(leader).image().position().end_offset;
    let is_known =
        |id: &NodeId| trio.of(*id).zookeeper_watermark().is_some_and(|watermark| watermark.end_offset >= end);
    let all_know = async {
        while !IDS.iter().all(is_known) {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(PATIENCE, all_know).await.unwrap();
    trio = trio.stopped().await;
    session.multi(vec![zk_session::ZkOp::set_data("/migration", backup, None)]).await.unwrap();
    for id in IDS.into_iter().filter(|id| *id != leader) {
        trio.start(id).await;
    }
    let controller = trio.of(trio.leader().await);
    let is_named = |text: &str| text.contains("ZooKeeper went back in time");
    assert!(controller.read_status().await.warnings.iter().any(|warning| is_named(warning)));
    assert!(controller.health().unfit.is_some_and(|reason| is_named(&reason)));
    assert!(is_named(
        &controller.check_finalize(&"BROKER_LEFT_BEHIND:*".parse().unwrap()).await.unwrap_err().to_string()
    ));
    let order = RollbackOrder { dry_run: false, election_max: Duration::ZERO, despite_brokers: false };
    assert!(is_named(&controller.roll_back(order).await.unwrap_err().to_string()));

    controller.repair().await.unwrap();
    assert_eq!(controller.health().unfit, None);
    controller.finalize(&"BROKER_LEFT_BEHIND:*".parse().unwrap()).await.unwrap();
    assert_eq!(session.get_children("/controller").await.unwrap().names, [""; 0], "nothing of ours is left there");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_leader_knows_the_direction_and_the_open_permits() {
    let mut trio = Trio::dual_writing(438).await;
    let first = trio.leader().await;
    let by = "one@ops (process 7)".to_owned();
    let (reporter, _reports) = ProgressReporter::new();
    let permit = ControlRequest::ReserveRestart { broker: NodeId(77), by: by.clone(), valid_for: Duration::MAX };
    trio.of(first).handle(permit, &reporter).await.unwrap();
    trio.of(first).set_direction(RollDirection::Back).await.unwrap();
    trio.stop(first).await;
    let next = trio.of(trio.leader_among(&Vec::from_iter(IDS.into_iter().filter(|id| *id != first))).await);

    let refusal = next.finalize(&"BROKER_LEFT_BEHIND:*".parse().unwrap()).await.unwrap_err();
    assert!(refusal.to_string().contains("a rollback of this cluster has begun"), "{refusal}");
    let order = RollbackOrder { dry_run: false, election_max: Duration::ZERO, despite_brokers: false };
    assert_eq!(next.roll_back(order).await.unwrap_err().reasons(), [format!("{by} restarts broker 77")]);

    next.handle(ControlRequest::ReturnPermits { by }, &reporter).await.unwrap();
    next.set_direction(RollDirection::Forward).await.unwrap();
    next.finalize(&"BROKER_LEFT_BEHIND:*".parse().unwrap()).await.unwrap();
    assert_eq!(next.set_direction(RollDirection::Back).await.unwrap_err().what(), "there is no way back");
    trio.end().await;
}
