//! One faulty broker, for each kind of fault: the takeover is reverted, and the message names the broker and what it
//! failed to do.

use std::convert::Infallible;
use std::panic::AssertUnwindSafe;
use std::time::Duration;

use control_protocol::roll::RollQuestion;
use control_protocol::{ControlRequest, TakeoverReport, TakeoverRequest};
use diagnostics::{ExitStatus, Failure};
use futures::{FutureExt as _, StreamExt as _, stream};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::ApiKey::{
    self, AllocateProducerIds, AlterPartition, ApiVersions, DescribeConfigs, InitProducerId, LeaderAndIsr, Metadata,
    StopReplica, UpdateMetadata,
};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::{CreateTopicsRequest, DeleteTopicsRequest, TopicName};
use kafka_protocol::protocol::StrBytes;
use metadata_core::id::NodeId;
use parking_lot::Mutex;
use serde_json::json;
use stand_ins::stand_in::FaultBehaviour::{Feigned, Ignored, Refused};
use stand_ins::stand_in::{FaultBehaviour, FaultTrigger};
use testbed::kafka::KafkaConnection;
use tokio::time::sleep;
use zk_session::{ZkAcl, ZkOp};

use super::old_cluster::{OldCluster, until};
use crate::harness::assert_blocked;

/// The broker that misbehaves.
const FAULTY: i32 = 2;

/// How long brokers get in these trials. A refusal names only the first act that is missing, and on
/// a busy machine that may be one before the faulty act. Such a row is repeated with the longer limit.
const LIMITS: [Duration; 2] = [Duration::from_secs(5), Duration::from_secs(40)];

/// Answers that come this long after the limit, when the controllers have stopped.
const LATE: FaultBehaviour = FaultBehaviour::Late(Duration::from_secs(15));

/// Number of clusters that run at the same time. They spend most of the time waiting.
const AT_ONCE: usize = 8;

/// The fault in the answer to a request, and the act that is then missing, as the message names it. Requests that are
/// sent before the takeover come first.
///
/// Not included: `Fetch`, which no controller sends to a ZooKeeper-mode broker, and refused or ignored `StopReplica`,
/// which only shows once a topic is deleted.
const FAULTS: [(ApiKey, &[FaultBehaviour], &str); 9] = [
    (ApiVersions, &[Ignored, LATE, Refused], "ApiVersions"),
    (DescribeConfigs, &[Ignored, LATE, Refused], "DescribeConfigs"),
    (StopReplica, &[Ignored, LATE], "StopReplica"),
    (Metadata, &[Ignored, LATE, Refused], "Metadata"),
    (UpdateMetadata, &[Ignored, LATE, Refused], "UpdateMetadata"),
    (LeaderAndIsr, &[Ignored, LATE, Refused], "LeaderAndIsr"),
    (AlterPartition, &[Ignored, LATE, Refused, Feigned], "AlterPartition"),
    (AllocateProducerIds, &[Ignored, LATE, Refused, Feigned], "AllocateProducerIds"),
    (InitProducerId, &[Ignored, LATE, Refused, Feigned], "AllocateProducerIds"),
];

/// Requests that are acknowledged but not carried out. Another act reveals this.
const FEIGNED: [(ApiKey, &str); 2] = [(UpdateMetadata, "Metadata"), (LeaderAndIsr, "AlterPartition")];

fn faults() -> Vec<(FaultTrigger, &'static str)> {
    let plain = FAULTS.iter().flat_map(|(request, all, act)| all.iter().map(|how| (*request, *how, *act)));
    let feigned = FEIGNED.iter().map(|(request, act)| (*request, Feigned, *act));
    plain.chain(feigned).map(|(request, how, act)| (FaultTrigger { request, how }, act)).collect()
}

/// Whether a request belongs to the checks before the role is taken.
fn is_asked_before(request: ApiKey) -> bool {
    matches!(request, ApiVersions | DescribeConfigs | StopReplica)
}

/// Orders the takeover while a client creates topics. Returns the result, and the acknowledged topics.
async fn take_over(old: &OldCluster, order: TakeoverRequest) -> (Result<TakeoverReport, Failure>, Vec<String>) {
    let acknowledged = Mutex::new(Vec::new());
    let ended = tokio::select! {
        ended = old.cluster.take_over(order) => ended,
        never = create_topics(&old.controller_at, &acknowledged) => match never {},
    };
    (ended, acknowledged.into_inner())
}

/// Creates topics one by one, and records those that the controller acknowledged.
async fn create_topics(at: &str, acknowledged: &Mutex<Vec<String>>) -> Infallible {
    let mut number = 0;
    loop {
        number += 1;
        sleep(Duration::from_millis(100)).await;
        let name = format!("meanwhile-{number}");
        let topic = CreatableTopic::default()
            .with_name(TopicName(StrBytes::from_string(name.clone())))
            .with_num_partitions(1)
            .with_replication_factor(1);
        let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(5_000);
        let answer = match KafkaConnection::open(at).await {
            Ok(mut connection) => connection.ask(&request, 7).await,
            Err(reason) => Err(reason),
        };
        if answer.is_ok_and(|answer| answer.topics.iter().all(|topic| topic.error_code == 0)) {
            acknowledged.lock().push(name);
        }
    }
}

async fn epoch(old: &OldCluster) -> i32 {
    let node = old.cluster.session().await.get_data("/controller_epoch").await.unwrap();
    str::from_utf8(&node.data).unwrap().parse().unwrap()
}

/// Checks that the brokers have their own controller again, and that ZooKeeper has every acknowledged topic.
async fn is_taken_back(old: &OldCluster, acknowledged: &[String]) {
    old.govern_themselves().await;
    let there = old.cluster.session().await.get_children("/brokers/topics").await.unwrap().names;
    let lost: Vec<_> = acknowledged.iter().filter(|name| !there.contains(name)).collect();
    assert!(lost.is_empty(), "acknowledged, and not in ZooKeeper: {lost:?}");
}

/// Tests one row of the table. Returns how many topics were created meanwhile.
async fn is_found(number: u64, fault: FaultTrigger, act: &str) -> usize {
    let broker = format!("broker {FAULTY}");
    let mut refusals = Vec::new();
    for limit in LIMITS {
        let (ended, created) = take_over_in_vain(number, fault, limit).await;
        if ended.reasons().iter().any(|reason| reason.contains(&broker) && reason.contains(act)) {
            return created;
        }
        refusals.push(ended);
    }
    panic!("{fault:?}, so {act} is missing: {refusals:#?}");
}

/// Checks that a takeover with this fault is taken back. Returns the refusal, and how many topics were created meanwhile.
async fn take_over_in_vain(number: u64, mut fault: FaultTrigger, limit: Duration) -> (Failure, usize) {
    if let FaultBehaviour::Late(delay) = &mut fault.how {
        *delay += limit;
    }
    let old = OldCluster::start(number, 0).await;
    old.brokers.set_fault(FAULTY, Some(fault));
    let before = epoch(&old).await;
    let controller = old.controller().await;
    let (ended, acknowledged) =
        take_over(&old, TakeoverRequest { within_seconds: limit.as_secs(), ..TakeoverRequest::default() }).await;
    let ended = ended.unwrap_err();
    assert_eq!(ended.exit(), ExitStatus::Blocked, "{fault:?}: {ended:#?}");
    if !is_asked_before(fault.request) {
        controller.ends().await;
        assert!(epoch(&old).await > before);
    }
    is_taken_back(&old, &acknowledged).await;
    (ended, acknowledged.len())
}

#[tokio::test]
async fn a_broker_that_does_not_do_its_part_is_named_with_it_and_the_takeover_is_taken_back() {
    let trials = stream::iter((100..).zip(faults())).map(async |(number, (fault, act))| {
        // A row that fails must not hide the others.
        (fault, AssertUnwindSafe(is_found(number, fault, act)).catch_unwind().await.ok())
    });
    let all: Vec<(FaultTrigger, Option<usize>)> = trials.buffer_unordered(AT_ONCE).collect().await;
    let failed: Vec<_> = all.iter().filter(|(_, created)| created.is_none()).map(|(fault, _)| fault).collect();
    assert!(failed.is_empty(), "{} of {}: {failed:#?}", failed.len(), all.len());
    assert!(all.iter().any(|(_, created)| *created > Some(0)), "nothing was changed meanwhile");
}

/// The broker would keep its replicas, so the role could not go back.
#[tokio::test]
async fn no_topic_is_deleted_while_a_broker_has_not_done_its_part() {
    let old = OldCluster::start(6, 0).await;
    old.brokers.set_fault(FAULTY, Some(FaultTrigger { request: LeaderAndIsr, how: Ignored }));
    let topics = old.cluster.session().await.get_children("/brokers/topics").await.unwrap().names;
    let names = topics.iter().map(|name| TopicName(StrBytes::from_string(name.clone()))).collect();
    let request = DeleteTopicsRequest::default().with_topic_names(names).with_timeout_ms(5_000);
    let _controller = old.controller().await;
    let deleting = async {
        let status = async || old.cluster.get("status", &[]).await;
        until("the role is taken", async || status().await["driver_state"] == "DUAL_WRITE").await;
        KafkaConnection::open(&old.controller_at).await?.ask(&request, 5).await
    };
    let order = TakeoverRequest { within_seconds: 15, ..TakeoverRequest::default() };
    let (ended, answer) = tokio::join!(old.cluster.take_over(order), deleting);
    let codes: Vec<_> = answer.unwrap().responses.iter().map(|result| result.error_code).collect();
    assert_eq!(codes, vec![ResponseError::NotController.code(); topics.len()]);
    let ended = ended.unwrap_err();
    assert!(ended.details()["rolled_back_to"].is_number(), "{ended:#?}");
    is_taken_back(&old, &topics).await;
}

/// The brokers would keep its replicas, and nothing would hold its name.
#[tokio::test]
async fn a_topic_that_is_marked_for_deletion_just_before_the_claim_is_copied() {
    let old = OldCluster::start(7, 0).await;
    old.brokers.set_fault(FAULTY, Some(FaultTrigger { request: ApiVersions, how: Refused }));
    let session = old.cluster.session().await;
    let topics = session.get_children("/brokers/topics").await.unwrap().names;
    let mark = format!("/admin/delete_topics/{}", topics.iter().max().unwrap());
    let _controller = old.controller().await;
    let status = async || old.cluster.get("status", &[]).await;
    let marking = async {
        until("the order stands", async || status().await["taking_over"] == true).await;
        session.multi(vec![ZkOp::create(&*mark, "", ZkAcl::world_all())]).await.unwrap();
        old.brokers.set_fault(FAULTY, None);
    };
    tokio::join!(old.cluster.take_over(TakeoverRequest::default()), marking).0.unwrap();
    let there = session.get_children("/brokers/topics").await.unwrap().names;
    assert!(topics.iter().all(|name| there.contains(name)), "{there:?}");
    let renamed = format!("{mark}:ignored");
    until("the request is named", async || status().await["ignored_requests"][0]["path"] == *renamed).await;
}

#[tokio::test]
async fn a_trial_is_taken_back_though_all_is_well() {
    let old = OldCluster::start(3, 0).await;
    let before = epoch(&old).await;
    let _controller = old.controller().await;
    let (ended, acknowledged) =
        take_over(&old, TakeoverRequest { trial_seconds: Some(2), ..TakeoverRequest::default() }).await;
    ended.unwrap();
    assert!(epoch(&old).await > before);
    is_taken_back(&old, &acknowledged).await;
    let waits_again = async {
        while old.cluster.ask("status", &[]).await.object["driver_state"] != "WAIT_FOR_BROKERS" {
            tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(std::time::Duration::from_secs(120), waits_again).await.expect("the controller waits again");
}

#[tokio::test]
async fn a_broker_that_is_left_out_by_name_need_not_do_its_part() {
    let old = OldCluster::start(4, 0).await;
    old.brokers.set_fault(FAULTY, Some(FaultTrigger { request: AlterPartition, how: Ignored }));
    let _controller = old.controller().await;
    let report = old
        .cluster
        .take_over(TakeoverRequest { without: [NodeId(FAULTY)].into(), ..TakeoverRequest::default() })
        .await
        .unwrap();
    assert_eq!((report.brokers, report.left_out), (vec![1, 3], vec![FAULTY]));
    assert_ne!(old.brokers.asks_at(FAULTY, AllocateProducerIds).as_ref(), Some(&old.controller_at), "it is left alone");
}

#[tokio::test]
async fn a_broker_that_is_down_blocks_go_unless_it_is_named_and_is_then_not_started_in_kraft_mode() {
    let old = OldCluster::start(5, 0).await;
    let controller = old.controller().await;
    old.cluster.check_takeover().await.unwrap();
    let gone = ZkOp::delete(format!("/brokers/ids/{FAULTY}"), None);
    old.cluster.session().await.multi(vec![gone]).await.unwrap();
    until("the broker is missed", async || old.cluster.get("status", &[]).await["modes"]["fenced"] == json!([FAULTY]))
        .await;
    assert_blocked(&old.cluster.check_takeover().await, "is not in /brokers/ids");

    old.cluster
        .request::<TakeoverReport>(ControlRequest::CheckTakeover { without: [NodeId(FAULTY)].into() })
        .await
        .unwrap();
    old.cluster
        .take_over(TakeoverRequest { without: [NodeId(FAULTY)].into(), ..TakeoverRequest::default() })
        .await
        .unwrap();
    controller.kill().await;
    let _next_leader = old.controller_that(|status| status["driver_state"] == "DUAL_WRITE").await;
    let accepted = "TOO_FEW_REPLICAS:*".parse().unwrap();
    let question = RollQuestion { among: [NodeId(FAULTY)].into(), accepted, ..RollQuestion::default() };
    let permit = ControlRequest::AllowRestart { question, by: "a".to_owned(), valid_for: None };
    assert_blocked(&old.cluster.request::<()>(permit).await, "were never compared");
}
