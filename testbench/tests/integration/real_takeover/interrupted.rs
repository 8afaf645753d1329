//! A takeover that is disturbed in the middle still leaves the cluster with a controller.

use std::time::Duration;

use control_protocol::TakeoverRequest;
use kafka_protocol::messages::ApiKey::{AlterPartition, ApiVersions};
use serde_json::Value;
use stand_ins::stand_in::FaultBehaviour::Ignored;
use stand_ins::stand_in::FaultTrigger;
use tokio::time::sleep;
use zk_session::ZkOp;

use super::old_cluster::{CONTROLLER, OldCluster, until};
use crate::harness::assert_blocked;

/// The broker that is disturbed.
const FAULTY: i32 = 2;

/// Waits until the new controller has claimed the role. Most often it has copied nothing by then.
async fn is_claimed(old: &OldCluster) {
    let session = old.cluster.session().await;
    loop {
        let node = session.get_data("/controller").await.ok();
        let named = node.and_then(|node| serde_json::from_slice::<Value>(&node.data).ok());
        if named.is_some_and(|named| named["brokerid"] == CONTROLLER) {
            return;
        }
        sleep(Duration::from_millis(1)).await;
    }
}

#[tokio::test]
async fn a_broker_that_is_gone_has_not_shown_that_it_works_with_the_new_controllers() {
    let old = OldCluster::start(20, 0).await;
    // It must not pass all checks before it is gone.
    old.brokers.set_fault(FAULTY, Some(FaultTrigger { request: AlterPartition, how: Ignored }));
    let controller = old.controller().await;
    let goes_away = async {
        // A broker that leaves before the copy does not take part in the takeover.
        until("the broker uses the new controller", async || old.brokers.governed_by(CONTROLLER).contains(&FAULTY))
            .await;
        let gone = ZkOp::delete(format!("/brokers/ids/{FAULTY}"), None);
        old.cluster.session().await.multi(vec![gone]).await.unwrap();
    };
    let order = TakeoverRequest { within_seconds: 5, ..TakeoverRequest::default() };
    let (ended, ()) = tokio::join!(old.cluster.take_over(order), goes_away);
    assert_blocked(&ended, "broker 2 has left /brokers/ids");
    controller.ends().await;
    old.govern_themselves().await;
}

#[tokio::test]
async fn a_claim_that_no_later_leader_can_go_on_with_is_given_back() {
    let old = OldCluster::start(21, 0).await;
    let controller = old.controller().await;
    let dies = async {
        is_claimed(&old).await;
        controller.kill().await;
    };
    let (ended, ()) = tokio::join!(old.cluster.take_over(TakeoverRequest::default()), dies);
    ended.unwrap_err();
    old.brokers.set_fault(FAULTY, Some(FaultTrigger { request: ApiVersions, how: Ignored }));
    // The log has the command, and the broker can't be asked whether it can be taken over.
    old.controller_that(|status| !status["driver_state"].is_null()).await.ends().await;
    old.govern_themselves().await;
}

#[tokio::test]
async fn a_trial_that_is_under_way_can_be_made_one_for_good() {
    let old = OldCluster::start(22, 0).await;
    let _controller = old.controller().await;
    let for_good = async {
        old.are_governed().await;
        // The trial has succeeded by now, or will in a moment.
        sleep(Duration::from_secs(2)).await;
        old.cluster.take_over(TakeoverRequest::default()).await
    };
    let order = TakeoverRequest { trial_seconds: Some(3600), ..TakeoverRequest::default() };
    let (trial, for_good) = tokio::join!(old.cluster.take_over(order), for_good);
    assert_blocked(&trial, "taken them over permanently");
    assert_eq!(for_good.unwrap().rolled_back_to, None);
}
