use std::collections::BTreeMap;

use diagnostics::Code;
use metadata_core::id::NodeId;
use metadata_core::message_code::MessageCode;

use super::RollObstacle::*;
use super::*;
use crate::verdict::{AwaitedEvidence, ClientVerdict};

const ONE: NodeId = NodeId(1);

fn partitions(count: usize) -> PartitionSample {
    (0..count).map(|number| format!("t-{number}")).collect()
}

fn lost_offsets() -> PartitionSample<LostOffsets> {
    [LostOffsets { partition: "t-9".to_owned(), first_inclusive: 0, last_inclusive: 199 }].into_iter().collect()
}

/// Every obstacle, with its sentence and its codes.
fn list_table() -> Vec<(RollObstacle, &'static str, &'static str)> {
    let worse = |change| ListenerWorse { broker: ONE, listener: "TLS".to_owned(), change };
    let refused =
        RegistrationRefused { broker: ONE, code: MessageCode::AgentMissing, reason: "has no agent".to_owned() };
    let finding = FindingSummary {
        code: Code::TooFewReplicas,
        subjects: "topic t".to_owned(),
        cause: "is odd".to_owned(),
        remedy: "fix it".to_owned(),
    };
    vec![
        (NoBrokerRegistered, "no broker is registered", ""),
        (BrokerNotRunning(ONE), "broker 1 has replicas, and is not running", ""),
        (BrokerFenced(ONE), "broker 1 is not back yet", ""),
        (BrokerShuttingDown(ONE), "broker 1 is shutting down", ""),
        (BrokerLeftZooKeeper(ONE), "broker 1 has left /brokers/ids", ""),
        (BrokerMayStillRun(ONE), "broker 1 has left /brokers/ids, but may still be running", ""),
        (Leaderless(partitions(1)), "partitions without a leader: t-0", ""),
        (Reassigning(partitions(2)), "partitions being reassigned: t-0, t-1", ""),
        (UnderReplicated(partitions(7)), "under-replicated partitions: t-0, t-1, t-2, t-3, t-4 and 2 more", ""),
        (
            Throttled(partitions(2)),
            "under-replicated partitions that a replication throttle slows down: t-0, t-1 (`kafka-configs.sh` removes \
             it: delete the topic's configs that end in .replication.throttled.replicas)",
            "REPLICATION_THROTTLED:t-0 REPLICATION_THROTTLED:t-1",
        ),
        (
            TooFewReplicas(ONE, partitions(1)),
            "while broker 1 is down, clients can't write to t-0, because there are too few replicas",
            "",
        ),
        (
            ProofTopicUndeleted("p".to_owned()),
            "topic p, which the controllers created to test a broker, is not deleted yet",
            "",
        ),
        (
            TopicIdsUncompared(ONE),
            "the takeover left broker 1 out, and its topic ids were never compared with the log's, or differ; in KRaft \
             mode it would set aside every replica with another id",
            "",
        ),
        (BrokersUnknown, "it is unknown which brokers are alive, because ZooKeeper does not answer", ""),
        (BrokerUnserved { broker: ONE, lack: "is silent".to_owned() }, "broker 1 is silent", ""),
        (
            RestartUnseen(ONE),
            "broker 1 may have been restarted: this controller waits for its next heartbeat",
            "RESTART_UNSEEN:1",
        ),
        (refused, "broker 1 has no agent", "AGENT_MISSING:1"),
        (StartBlocked(finding), "topic t: is odd: fix it", ""),
        (worse(ListenerChange::Gone), "listener TLS of broker 1 is gone", ""),
        (worse(ListenerChange::OtherAnswer("hangs".to_owned())), "listener TLS of broker 1 hangs", ""),
        (
            MessagesLost(ONE, lost_offsets()),
            "broker 1 has lost messages of which it had the only in-sync replica: t-9 (offsets 0 to 199)",
            "",
        ),
        (
            MessagesUnconfirmed(ONE, partitions(1)),
            "broker 1 has not shown yet that it still has the messages of t-0",
            "",
        ),
        (LeadershipReturning(ONE), "broker 1 is regaining the leadership of its partitions", ""),
        (DualWriteStopped, "dual-write is not running", ""),
        (MigrationHeldUp("no quorum".to_owned()), "no quorum", ""),
    ]
}

#[test]
fn each_obstacle_has_its_sentence_and_its_codes() {
    for (obstacle, sentence, codes) in list_table() {
        assert_eq!(obstacle.to_string(), sentence);
        assert_eq!(obstacle.list_codes().join(" "), codes, "{obstacle:?}");
    }
}

/// Broker 1 has come back with a lost listener and lost messages, and the takeover has left broker 2 out.
fn build_troubled_report() -> RollReport {
    let listeners = BTreeMap::from([
        ("A".to_owned(), ListenerOutcome::AsBefore),
        ("B".to_owned(), ListenerOutcome::NewCertificate),
        ("C".to_owned(), ListenerOutcome::Worse(ListenerChange::Gone)),
    ]);
    let restarted = RollBroker {
        listeners: Some(listeners),
        messages: MessageState::Lost { offsets: lost_offsets(), unconfirmed: Some(partitions(1)) },
        ..RollBroker::at(RollPlace::InKraftMode)
    };
    let left_out = RollBroker {
        permit_holder: Some("one@ops".to_owned()),
        sync: ReplicaSync::OutOfSync,
        topic_ids: TopicIdState::Uncompared,
        unavailable: Some(partitions(7)),
        ..RollBroker::at(RollPlace::Down)
    };
    RollReport {
        direction: RollDirection::Back,
        dual_write: DualWriteState::Stopped { reasons: vec!["no quorum".to_owned()] },
        brokers: [(ONE, restarted), (NodeId(2), left_out)].into(),
        cluster_obstacles: vec![BrokerFenced(NodeId(2)), LeadershipReturning(ONE)],
        next_group: [NodeId(2)].into(),
        clients: ClientVerdict {
            broker: Some(ONE),
            awaited: vec![AwaitedEvidence::BrokerAnswer(ONE)],
            ..ClientVerdict::default()
        },
    }
}

#[test]
fn the_state_of_a_broker_is_an_obstacle_and_a_changed_listener_never_blocks_the_way_back() {
    let report = build_troubled_report();
    let mut expected = vec![
        BrokerFenced(NodeId(2)),
        TopicIdsUncompared(NodeId(2)),
        ListenerWorse { broker: ONE, listener: "C".to_owned(), change: ListenerChange::Gone },
        MessagesLost(ONE, lost_offsets()),
        MessagesUnconfirmed(ONE, partitions(1)),
        LeadershipReturning(ONE),
    ];
    assert_eq!(report.list_obstacles(), expected);

    let of_controllers = vec![DualWriteStopped, MigrationHeldUp("no quorum".to_owned())];
    let list_to_return = |accepted: &str| report.list_obstacles_to_return(&accepted.parse().unwrap());
    assert_eq!(list_to_return("REPLICA_OUT_OF_SYNC:2"), of_controllers);
    expected.remove(2);
    assert_eq!(list_to_return("REPLICA_OUT_OF_SYNC:1"), [of_controllers, expected].concat());
}

#[test]
fn a_report_is_read_back_from_json() {
    let cluster_obstacles = list_table().into_iter().map(|(obstacle, ..)| obstacle).collect();
    let report = RollReport { cluster_obstacles, ..build_troubled_report() };
    let text = serde_json::to_string(&report).unwrap();
    assert_eq!(serde_json::from_str::<RollReport>(&text).unwrap(), report);

    // A client reads an answer as a value first.
    let value: serde_json::Value = serde_json::from_str(&text).unwrap();
    assert_eq!(value["brokers"]["2"]["place"], "down");
    assert_eq!(value["clients"]["broker"], 1);
    assert_eq!(serde_json::from_value::<RollReport>(value).unwrap(), report);
}
