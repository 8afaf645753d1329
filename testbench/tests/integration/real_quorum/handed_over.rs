//! The log is handed over to Apache Kafka's controllers, and taken back.

use controller_engine::{HandOverOptions, ShutdownReason};
use data_directory::hand_over::{HandOverRecord, SuccessorConfig};
use diagnostics::ExitStatus;
use kafka_config::Properties;
use kafka_config::controller_config::{ControllerConfig, keys};
use kafka_config::kraft_mode::KafkaRelease;
use metadata_core::id::NodeId;

use super::trio::{From, IDS, PATIENCE, Trio};

/// Starts a controller that has the configuration of the Kafka controller that would replace it.
async fn start(trio: &mut Trio, id: NodeId) {
    let mut options = trio.options(id);
    let voters = "3000@localhost:9093,3001@localhost:9094,3002@localhost:9095";
    let file = Properties::new()
        .with(keys::PROCESS_ROLES, "controller")
        .with(keys::NODE_ID, id)
        .with(keys::LOG_DIRS, trio.data_dir(id).display())
        .with(keys::LISTENERS, "CONTROLLER://localhost:9093")
        .with(keys::VOTERS, voters)
        .with(keys::PEER_VOTERS, voters);
    options.successor = Some(SuccessorConfig::of(&ControllerConfig::of(file).unwrap()).unwrap());
    trio.start_with(id, options).await;
}

/// A finalized cluster with one topic.
async fn finalized(number: u64) -> (Trio, NodeId) {
    let mut trio = Trio::formed(number).await;
    for id in IDS {
        start(&mut trio, id).await;
    }
    let leader = trio.leader().await;
    let early = trio.of(leader).hand_over(KafkaRelease::V3_9, HandOverOptions::default()).await.unwrap_err();
    assert_eq!(early.exit(), ExitStatus::Blocked);
    assert!(format!("{early:#}").contains("finalize the migration first"), "{early}");
    trio.of(leader).finalize(&"BROKER_LEFT_BEHIND:*".parse().unwrap()).await.unwrap();
    trio.make(leader, "before").await.unwrap();
    (trio, leader)
}

#[tokio::test(flavor = "multi_thread")]
async fn every_controller_has_all_of_the_log_when_it_is_handed_over_and_can_take_it_back() {
    let (trio, leader) = finalized(441).await;
    let looked = trio
        .of(leader)
        .hand_over(KafkaRelease::V3_9, HandOverOptions { dry_run: true, ..HandOverOptions::default() })
        .await
        .unwrap();
    assert!(looked.dry_run && looked.left_behind.is_empty());
    trio.make(leader, "after the look").await.unwrap_err();
    trio.make(leader, "after-the-look").await.unwrap();

    let done = trio.of(leader).hand_over(KafkaRelease::V3_9, HandOverOptions::default()).await.unwrap();
    assert_eq!((&done.complete[..], done.left_behind.len()), (&IDS.map(|id| id.0)[..], 0));
    trio.make(leader, "too-late").await.unwrap_err();
    all_end(&trio, &IDS).await;
    let mut trio = trio.stopped().await;
    for id in IDS {
        let given = HandOverRecord::hand_over(&trio.data_dir(id)).unwrap();
        assert!(given.end_offset >= done.end_offset, "{id}: {given:?}");
        let refused = trio.refused(id).await;
        assert!(refused.to_string().contains("no zk2kraft controller may start"), "{refused}");
    }
    for id in &IDS[..2] {
        HandOverRecord::take_back(&trio.data_dir(*id)).unwrap();
        start(&mut trio, *id).await;
    }
    // A majority is enough to continue.
    let leader = acts_again(&trio, &IDS[..2]).await;
    trio.refused(IDS[2]).await;
    trio.of(leader).hand_over(KafkaRelease::V3_9, HandOverOptions::default()).await.unwrap();
    all_end(&trio, &IDS[..2]).await;
}

/// Waits until one of these is the active controller, and nothing is left of the cancelled hand-over.
async fn acts_again(trio: &Trio, ids: &[NodeId]) -> NodeId {
    let acts = async {
        loop {
            for id in ids {
                if trio.make(*id, "back-again").await.is_ok() {
                    return *id;
                }
            }
        }
    };
    let leader = tokio::time::timeout(PATIENCE, acts).await.unwrap();
    trio.until(leader, "nothing is left of it", |status| status.reason.is_none()).await;
    leader
}

async fn all_end(trio: &Trio, ids: &[NodeId]) {
    for id in ids {
        let ending = tokio::time::timeout(PATIENCE, trio.of(*id).wait_until_over()).await;
        assert_eq!(
            ending.unwrap_or_else(|_| panic!("{id} keeps running")).unwrap(),
            ShutdownReason::HandedOver,
            "{id}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_controller_out_of_reach_is_left_behind_and_is_one_of_them_again_once_it_is_undone() {
    let (trio, leader) = finalized(442).await;
    let away = IDS.into_iter().find(|id| *id != leader).unwrap();
    trio.cut(away, From::Peers);
    trio.make(leader, "without-it").await.unwrap();
    let done = trio.of(leader).hand_over("4.0".parse().unwrap(), HandOverOptions::default()).await.unwrap();
    assert_eq!(done.left_behind, [away.0]);
    let there: Vec<NodeId> = IDS.into_iter().filter(|id| *id != away).collect();
    assert_eq!(done.complete, there.iter().map(|id| id.0).collect::<Vec<_>>());
    all_end(&trio, &there).await;

    trio.repair(away, From::Peers);
    let mut trio = trio.stopped().await;
    for id in &there {
        HandOverRecord::hand_over(&trio.data_dir(*id)).unwrap();
    }
    for id in IDS {
        assert_eq!(HandOverRecord::take_back(&trio.data_dir(id)).unwrap(), id != away);
    }
    for id in IDS {
        start(&mut trio, id).await;
    }
    let leader = acts_again(&trio, &IDS).await;
    let end = trio.of(leader).read_status().await.log_end_offset;
    trio.until(away, "it has what it lacked", |status| status.log_end_offset >= end).await;
    // It still has its note, and knows from the start that the hand-over was undone.
    let follower = IDS.into_iter().find(|id| *id != leader).unwrap();
    trio.stop(follower).await;
    HandOverRecord::take_back(&trio.data_dir(follower)).unwrap();
    start(&mut trio, follower).await;
    trio.make(leader, "after-its-restart").await.unwrap();
    let end = trio.of(leader).read_status().await.log_end_offset;
    trio.until(follower, "it is back", |status| status.log_end_offset >= end).await;
    let again = trio.of(leader).hand_over(KafkaRelease::V3_9, HandOverOptions::default()).await.unwrap();
    assert!(again.left_behind.is_empty(), "{again:?}");
    all_end(&trio, &IDS).await;
}
