use std::path::Path;

use bytes::{Buf as _, Bytes, BytesMut};
use diagnostics::ExitStatus;
use kafka_common::KafkaError;
use kafka_config::Properties;
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::{
    ApiKey, ApiVersionsResponse, BrokerId, DescribeQuorumResponse, FetchResponse, ResponseHeader,
    describe_quorum_response, fetch_response,
};
use kafka_protocol::protocol::{Encodable, HeaderVersion};
use kafka_wire::server::advertised_api_versions;
use metadata_core::id::{KRaftLeaderEpoch, Offset};
use metadata_core::metadata_version::MetadataVersion;
use store_kraft::{KraftLog, KraftLogOptions};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::*;
use crate::hand_over::HandOverRecord;

fn ids(ids: &[i32]) -> BTreeSet<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

#[test]
fn a_directory_follows_once_kafkas_controllers_lead_and_have_what_is_in_it() {
    use ZkMigrationState::{Migration, PostMigration};
    let silent = || ControllerProbe::NoAnswer("connection refused".to_owned());
    let leads = |log| ControllerProbe::KafkaLeader(ids(&[1, 2, 3]), log);
    let rows = [
        (PostMigration, vec![], Ok(())),
        (Migration, vec![], Err("nothing was handed over")),
        // It may have been unreachable since before the end, so what Kafka's log has counts.
        (PostMigration, vec![leads(LogComparison::ExtendsOurs), ControllerProbe::KafkaNonLeader], Ok(())),
        (Migration, vec![ControllerProbe::KafkaNonLeader, leads(LogComparison::ExtendsOurs)], Ok(())),
        (Migration, vec![leads(LogComparison::ExtendsOurs), silent()], Ok(())),
        (PostMigration, vec![leads(LogComparison::ExtendsOurs), ControllerProbe::Ours], Ok(())),
        (
            PostMigration,
            vec![leads(LogComparison::LacksOurEnd), ControllerProbe::KafkaNonLeader],
            Err("lacks records that are in this directory"),
        ),
        (
            Migration,
            vec![leads(LogComparison::LacksOurEnd), ControllerProbe::KafkaNonLeader],
            Err("lacks records that are in this directory"),
        ),
        (
            PostMigration,
            vec![leads(LogComparison::OfAnotherCluster), ControllerProbe::KafkaNonLeader],
            Err("leads another cluster"),
        ),
        (
            PostMigration,
            vec![ControllerProbe::KafkaLeader(ids(&[2]), LogComparison::ExtendsOurs), silent()],
            Err("by other voters"),
        ),
        // In the middle of dual-write, and of a hand-over.
        (Migration, vec![ControllerProbe::Ours, ControllerProbe::Ours], Err("none of Kafka's controllers leads")),
        (PostMigration, vec![ControllerProbe::Ours, ControllerProbe::Ours], Err("none of Kafka's controllers leads")),
        (
            Migration,
            vec![ControllerProbe::KafkaNonLeader, ControllerProbe::Ours],
            Err("none of Kafka's controllers leads"),
        ),
        (
            PostMigration,
            vec![ControllerProbe::KafkaNonLeader, ControllerProbe::KafkaNonLeader],
            Err("none of Kafka's controllers leads"),
        ),
        (PostMigration, vec![silent(), silent()], Err("none of Kafka's controllers leads")),
        (Migration, vec![silent(), silent()], Err("none of Kafka's controllers leads")),
    ];
    for (state, answers, expected) in rows {
        let here = LeftBehindDirectory {
            path: "/data".into(),
            node_id: NodeId(1),
            cluster_id: "c".to_owned(),
            end: Position { epoch: KRaftLeaderEpoch(3), end_offset: Offset(7) },
            state,
            voters: ids(&[1, 2, 3]),
        };
        let answers: BTreeMap<_, _> = (2..).map(NodeId).zip(answers).collect();
        match (assess_directory(&here, &answers), expected) {
            (Ok(()), Ok(())) => {}
            (Err(refused), Err(part)) => {
                assert_eq!(refused.exit(), ExitStatus::Blocked);
                let said = format!("{refused:#}");
                assert!(said.contains(part), "{state} {answers:?}: {said}");
                let started_as_before = said.contains("start the controller there as before");
                let may_be_ours = answers.is_empty() || answers.values().any(|answer| *answer == ControllerProbe::Ours);
                if part.starts_with("none") {
                    assert_eq!(started_as_before, may_be_ours || state == Migration, "{said}");
                    assert_eq!(said.contains("start Kafka's controllers"), !may_be_ours, "{said}");
                }
            }
            (judged, expected) => panic!("{state} {answers:?}: {judged:?}, not {expected:?}"),
        }
    }
}

/// What a controller answers with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum StandIn {
    Ours,
    Follower,
    Leader,
    /// A leader whose answer to a Fetch shows another end.
    LeaderWithoutTheEnd,
    LeaderOfAnotherCluster,
}

/// Starts one; returns its address.
async fn started(stand_in: StandIn) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream, stand_in));
        }
    });
    address
}

async fn serve(mut stream: TcpStream, stand_in: StandIn) {
    while let Ok(length) = stream.read_i32().await {
        let mut frame = vec![0; usize::try_from(length).unwrap()];
        stream.read_exact(&mut frame).await.unwrap();
        let mut frame = Bytes::from(frame);
        let key = frame.get_i16();
        let version = frame.get_i16();
        let id = frame.get_i32();
        let answer = match ApiKey::try_from(key).unwrap() {
            ApiKey::ApiVersions => framed(id, version, &api_versions(stand_in)),
            ApiKey::DescribeQuorum => framed(id, version, &described(stand_in)),
            ApiKey::Fetch => framed(id, version, &fetched(stand_in)),
            other => panic!("{other:?} is not asked"),
        };
        stream.write_all(&answer).await.unwrap();
    }
}

fn framed<R: Encodable + HeaderVersion>(id: i32, version: i16, answer: &R) -> BytesMut {
    let mut body = BytesMut::new();
    ResponseHeader::default().with_correlation_id(id).encode(&mut body, R::header_version(version)).unwrap();
    answer.encode(&mut body, version).unwrap();
    let mut frame = BytesMut::from(&i32::try_from(body.len()).unwrap().to_be_bytes()[..]);
    frame.extend_from_slice(&body);
    frame
}

fn api_versions(stand_in: StandIn) -> ApiVersionsResponse {
    let vote = ApiVersion::default().with_api_key(ApiKey::Vote as i16);
    let kafkas = (stand_in != StandIn::Ours).then_some(vote);
    ApiVersionsResponse::default().with_api_keys(advertised_api_versions().chain(kafkas).collect())
}

fn described(stand_in: StandIn) -> DescribeQuorumResponse {
    let voter = |id| describe_quorum_response::ReplicaState::default().with_replica_id(BrokerId(id));
    let partition = describe_quorum_response::PartitionData::default();
    let partition = match stand_in {
        StandIn::Follower => partition.with_error_code(KafkaError::NotLeaderOrFollower.code()),
        _ => partition
            .with_leader_id(BrokerId(2))
            .with_leader_epoch(1000)
            .with_high_watermark(1000)
            .with_current_voters([1, 2, 3].map(voter).into()),
    };
    let topic = describe_quorum_response::TopicData::default().with_partitions(vec![partition]);
    DescribeQuorumResponse::default().with_topics(vec![topic])
}

fn fetched(stand_in: StandIn) -> FetchResponse {
    if stand_in == StandIn::LeaderOfAnotherCluster {
        return FetchResponse::default().with_error_code(KafkaError::InconsistentClusterId.code());
    }
    let mut partition = fetch_response::PartitionData::default().with_high_watermark(1000);
    if stand_in == StandIn::LeaderWithoutTheEnd {
        partition.diverging_epoch = fetch_response::EpochEndOffset::default().with_epoch(0).with_end_offset(1);
    }
    let topic = fetch_response::FetchableTopicResponse::default().with_partitions(vec![partition]);
    FetchResponse::default().with_responses(vec![topic])
}

/// A directory of controller 1 of three, whose migration has not ended.
async fn in_dual_write(dir: &Path) -> DataDir {
    KraftLog::format(dir, NodeId(1), "c", MetadataVersion::V3_9_IV0).unwrap();
    let log = KraftLog::open(KraftLogOptions::new(dir, NodeId(1), "c")).await.unwrap();
    log.bootstrap(MetadataVersion::V3_9_IV0, ZkMigrationState::Migration).await.unwrap();
    log.shutdown().await.unwrap();
    DataDir::read(dir).unwrap().unwrap()
}

fn kafkas_file(dir: &Path, voters: &str) {
    let file = Properties::new()
        .with("controller.listener.names", "CTRL")
        .with("listener.security.protocol.map", "CTRL:PLAINTEXT")
        .with(VOTERS, voters);
    file.write(&dir.join(KAFKA_PROPERTIES)).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn what_listens_at_the_others_addresses_must_be_kafkas_controllers_and_lead() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("d");
    let dir = in_dual_write(&path).await;
    let unwritten = check_left_behind(&dir).await.unwrap_err();
    assert!(unwritten.to_string().contains("does not say how the other controllers are reached"), "{unwritten}");

    for (second, third, expected) in [
        (StandIn::Ours, StandIn::Ours, Some("controller 2 is one of zk2kraft's")),
        (StandIn::Leader, StandIn::Follower, None),
        (StandIn::LeaderWithoutTheEnd, StandIn::Follower, Some("lacks records that are in this directory")),
        (StandIn::LeaderOfAnotherCluster, StandIn::Follower, Some("leads another cluster")),
    ] {
        let second = started(second).await;
        let third = started(third).await;
        kafkas_file(&path, &format!("1@127.0.0.1:1,2@{second},3@{third}"));
        let judged = check_left_behind(&dir).await;
        match (&judged, expected) {
            (Ok(()), None) => {}
            (Err(refused), Some(part)) => assert!(refused.to_string().contains(part), "{refused}"),
            _ => panic!("{judged:?}, not {expected:?}"),
        }
    }

    kafkas_file(&path, "1@127.0.0.1:1,2@127.0.0.1:1,3@127.0.0.1:1");
    let refused = check_left_behind(&dir).await.unwrap_err();
    assert!(refused.to_string().contains("controller 3: 127.0.0.1:1: "), "{refused}");

    // After a hand-over nothing is asked any more.
    HandOverRecord::hand_over(&path).unwrap();
    check_left_behind(&dir).await.unwrap();
}
