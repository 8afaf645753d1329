//! Checks that brokers keep their replicas under the topic ids that ZooKeeper has.
//!
//! If an old tool rewrites a topic's znode, it leaves out the id, and the next controller in ZooKeeper mode gives the
//! topic a new one (KAFKA-14190). Brokers continue to accept messages, so this can stay unnoticed until a consumer
//! connects. But a controller that uses the new id gets only INCONSISTENT_TOPIC_ID, and in KRaft mode brokers set such
//! a replica aside and create an empty one. So each broker is checked before anything is claimed.
//!
//! For the check, the controller sends a Fetch as if it were a follower. That needs no permission except ClusterAction,
//! which a controller must have, and reads no messages. A broker compares the ids before it looks up the follower
//! (`ReplicaManager.readFromLog` of Kafka 3.1 to 3.9).
//!
//! | the response | what it means |
//! | --- | --- |
//! | INCONSISTENT_TOPIC_ID | the id on the broker's disk differs from ZooKeeper's |
//! | UNKNOWN_TOPIC_ID | its controller has sent it an id that differs from the znode's, or no id yet |
//! | TOPIC_AUTHORIZATION_FAILED | the broker does not authorize the check |
//! | KAFKA_STORAGE_ERROR | the replica is on a disk that has failed, so its id can't be compared |
//! | anything else | the ids agree, or there is no replica to compare with |
//!
//! A Fetch has only ids, and the broker looks up their names itself. So this check passes if the znodes of two topics
//! have swapped ids. A Metadata request detects that for the topics that the controller may describe, because its
//! response has both names and ids.
//!
//! Before Kafka 3.1 a Fetch has no ids. Only LeaderAndIsr compares them there, and no broker may get one before the
//! claim. So those brokers are checked by the proof at the end of the takeover, which gives the controller role back if
//! the ids differ ([`describe_id_conflicts`]).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use kafka_common::KafkaError;
use kafka_config::BrokerRelease;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{FetchRequest, FetchResponse, LeaderAndIsrResponse, MetadataRequest, MetadataResponse};
use kafka_wire::client::BrokerLink;
use kafka_wire::convert::{broker, from_kafka, to_kafka, topic_name};
use kafka_wire::error::ChannelError;
use metadata_core::brokers::{AssignedTopic, AssignedTopics};
use metadata_core::foreign_text::abbreviate_list;
use metadata_core::id::{NodeId, PartitionId, TopicId};
use migration::propagate::LeaderAndIsrRequest;
use tokio::sync::OnceCell;

use super::METADATA_VERSION;
use super::connection::error_name;

/// The first version with topic ids. Every broker from 3.1 on supports it.
const FETCH_VERSION: i16 = 13;

/// Limits the size of a response, which has about 70 bytes for each partition.
const PARTITIONS_PER_REQUEST: usize = 5_000;

/// The number of topics of each kind that are named; the rest are only counted.
const NAMED_MAX: usize = 3;

/// The source of ZooKeeper's topic ids, if there is one.
#[derive(Clone, Default)]
pub(super) struct TopicIdSource(pub(super) Option<Arc<dyn AssignedTopics>>);

impl fmt::Debug for TopicIdSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Source").field(&self.0.is_some()).finish()
    }
}

/// The topics in ZooKeeper, read once for all brokers that are checked together.
pub(super) struct TopicIds {
    source: TopicIdSource,
    topics: OnceCell<Vec<AssignedTopic>>,
}

impl TopicIds {
    pub(super) fn of(source: &TopicIdSource) -> Arc<Self> {
        Arc::new(Self { source: source.clone(), topics: OnceCell::new() })
    }

    /// Checks all replicas that a broker should have.
    pub(super) async fn check_replicas(
        &self,
        link: &mut BrokerLink,
        controller_id: NodeId,
        broker_id: NodeId,
    ) -> Result<(), ChannelError> {
        let Some(source) = &self.source.0 else { return Ok(()) };
        let read = self.topics.get_or_try_init(|| source.list_assigned_topics());
        let topics = read.await.map_err(|error| format!("the ids of its topics can't be read: {error}"))?;
        if link.read_release(controller_id).await? < BrokerRelease::V3_1 {
            return Ok(());
        }

        let mut mismatches = find_mismatches(link, topics, controller_id, broker_id).await?;
        if !mismatches.unknown_ids.is_empty() {
            // Most of these topics were created or deleted since they were read. Those that still exist are checked
            // again.
            let mut remaining = source.list_assigned_topics().await.map_err(|error| error.to_string())?;
            remaining.retain(|topic| topic.id.is_some_and(|id| mismatches.unknown_ids.contains(&id)));
            mismatches.unknown_ids = find_mismatches(link, &remaining, controller_id, broker_id).await?.unknown_ids;
        }

        match mismatches.describe(topics, broker_id) {
            Some(reason) => Err(ChannelError::Transient(reason)),
            None => Ok(()),
        }
    }

    /// Checks that a broker knows each topic's name under the id that its znode has. Call [`Self::check_replicas`] first, which
    /// reads the znodes.
    pub(super) async fn compare_names(&self, link: &mut BrokerLink, controller_id: NodeId) -> Result<(), ChannelError> {
        let topics = self.topics.get().map(Vec::as_slice).unwrap_or_default();

        // Ask for a limited number of partitions at a time, so that no response gets too large.
        let mut partitions = 0;
        let chunks = topics.split_inclusive(|topic| {
            partitions += topic.replicas.len();
            let is_full = partitions >= PARTITIONS_PER_REQUEST;
            if is_full {
                partitions = 0;
            }
            is_full
        });
        let mut misnamed = Vec::new();
        for chunk in chunks {
            let named =
                chunk.iter().map(|topic| MetadataRequestTopic::default().with_name(Some(topic_name(&topic.name))));
            let request =
                MetadataRequest::default().with_topics(Some(named.collect())).with_allow_auto_topic_creation(false);
            misnamed.extend(known_under_other_ids(chunk, &link.ask(&request, METADATA_VERSION, controller_id).await?));
        }

        if misnamed.is_empty() {
            return Ok(());
        }
        Err(ChannelError::Transient(format!(
            "the znodes of these topics have other ids than the brokers use for them: {}. Write the id from \
             partition.metadata in a topic's directory into its znode as \"topic_id\" before any other controller is \
             elected: docs/guides/troubleshooting.md has the commands",
            format_topic_list(misnamed.into_iter())
        )))
    }
}

/// The topics whose id in the response differs from the id in their znode. Each is returned with the znode's id.
fn known_under_other_ids<'a>(topics: &'a [AssignedTopic], answer: &MetadataResponse) -> Vec<(&'a str, TopicId)> {
    let described = answer.topics.iter().filter(|topic| !topic.topic_id.is_nil());
    let known: BTreeMap<&str, TopicId> = described
        .filter_map(|topic| Some((topic.name.as_ref()?.as_str(), TopicId(from_kafka(topic.topic_id)))))
        .collect();
    let with_ids = topics.iter().filter_map(|topic| Some((&*topic.name, topic.id?)));
    with_ids.filter(|(name, id)| known.get(name).is_some_and(|known| known != id)).collect()
}

/// Checks a broker's replicas of these topics.
async fn find_mismatches(
    link: &mut BrokerLink,
    topics: &[AssignedTopic],
    controller_id: NodeId,
    broker_id: NodeId,
) -> Result<TopicIdMismatches, ChannelError> {
    let mut mismatches = TopicIdMismatches::default();
    for request in build_fetch_requests(topics, controller_id, broker_id) {
        let answer = link.ask(&request, FETCH_VERSION, controller_id).await?;
        mismatches.record_response(&answer)?;
    }
    Ok(mismatches)
}

/// The Fetch requests that cover all replicas of a broker whose topics have an id.
fn build_fetch_requests(topics: &[AssignedTopic], controller_id: NodeId, broker_id: NodeId) -> Vec<FetchRequest> {
    let mut replicas = Vec::new();
    for (id, topic) in topics.iter().filter_map(|topic| Some((topic.id?, topic))) {
        let of_topic = topic.replicas.iter().filter(|(_, brokers)| brokers.contains(&broker_id));
        replicas.extend(of_topic.map(|(partition, _)| (id, *partition)));
    }

    let requests = replicas.chunks(PARTITIONS_PER_REQUEST).map(|chunk| {
        let topics = chunk.chunk_by(|(one, _), (other, _)| one == other).filter_map(|of_topic| {
            let partition = |(_, partition): &(_, PartitionId)| {
                // No log reaches this offset.
                FetchPartition::default().with_partition(partition.0).with_fetch_offset(i64::MAX)
            };
            let (id, _) = of_topic.first()?;
            let partitions = of_topic.iter().map(partition).collect();
            Some(FetchTopic::default().with_topic_id(to_kafka(id.0)).with_partitions(partitions))
        });
        // A session epoch of -1 opens no fetch session, and a wait of 0 makes the broker answer at once.
        let request = FetchRequest::default().with_replica_id(broker(controller_id)).with_session_epoch(-1);
        request.with_max_wait_ms(0).with_min_bytes(0).with_topics(topics.collect())
    });
    requests.collect()
}

/// Replicas and topics whose ids differ, or can't be compared.
#[derive(Debug, Default)]
struct TopicIdMismatches {
    /// Replicas that the broker keeps on disk under a different topic id.
    on_disks: BTreeSet<(TopicId, PartitionId)>,
    /// Replicas in a failed log directory, whose ids can't be compared.
    offline: BTreeSet<(TopicId, PartitionId)>,
    /// Ids from ZooKeeper that the broker does not know.
    unknown_ids: BTreeSet<TopicId>,
}

impl TopicIdMismatches {
    fn record_response(&mut self, answer: &FetchResponse) -> Result<(), ChannelError> {
        if answer.error_code != 0 {
            return Err(format!("it responds to Fetch with {}", error_name(answer.error_code)).into());
        }
        for topic in &answer.responses {
            let id = TopicId(from_kafka(topic.topic_id));
            for partition in &topic.partitions {
                let replica = (id, PartitionId(partition.partition_index));
                match KafkaError::of_code(partition.error_code) {
                    Some(KafkaError::InconsistentTopicId) => drop(self.on_disks.insert(replica)),
                    Some(KafkaError::KafkaStorageError) => drop(self.offline.insert(replica)),
                    Some(KafkaError::UnknownTopicId) => drop(self.unknown_ids.insert(id)),
                    Some(KafkaError::TopicAuthorizationFailed) => {
                        let reason = "it does not let the controllers check its topic ids: name the controllers' user \
                                      in the brokers' super.users, or allow it ClusterAction on the cluster";
                        return Err(ChannelError::Refused(reason.to_owned()));
                    }
                    _ => {}
                }
            }
        }
        Ok(())
    }

    /// What differs and what to do, as a clause for a message about the broker. `None` if nothing differs.
    fn describe(&self, topics: &[AssignedTopic], broker: NodeId) -> Option<String> {
        let with_ids = || topics.iter().filter_map(|topic| Some((topic, topic.id?)));
        let replicas = || {
            with_ids().flat_map(move |(topic, id)| {
                let hosted = topic.replicas.iter().filter(move |(_, brokers)| brokers.contains(&broker));
                hosted.map(move |(partition, _)| (&topic.name, (id, *partition)))
            })
        };
        let list_replicas = |among: &BTreeSet<(TopicId, PartitionId)>| {
            let found = replicas().filter(|(_, replica)| among.contains(replica));
            format_topic_list(found.map(|(name, (id, partition))| (format!("{name}-{partition}"), id)))
        };

        if !self.on_disks.is_empty() {
            let differing: BTreeSet<TopicId> = self.on_disks.iter().map(|(id, _)| *id).collect();
            let agrees = |replica| !self.on_disks.contains(&replica) && !self.offline.contains(&replica);
            let others_agree = replicas().any(|(_, replica)| differing.contains(&replica.0) && agrees(replica));
            let advice = if others_agree {
                "Other partitions of such a topic have the znode's id, so don't change its znode"
            } else {
                "Only if partition.metadata has the same id in every replica of a topic, on all brokers, write \
                 that id into its znode"
            };
            return Some(format!(
                "it keeps these partitions under other topic ids than their znodes have: {}. Their messages would \
                 become inaccessible. {advice}: docs/guides/troubleshooting.md has the commands for a znode and for single \
                 replicas",
                list_replicas(&self.on_disks)
            ));
        }

        if !self.offline.is_empty() {
            return Some(format!(
                "a log directory has failed, so the topic ids of these partitions can't be compared: {}. Replace the \
                 disk, and restart the broker",
                list_replicas(&self.offline)
            ));
        }
        if self.unknown_ids.is_empty() {
            return None;
        }
        let unknown = with_ids().filter(|(_, id)| self.unknown_ids.contains(id));
        Some(format!(
            "it knows these topics under other ids than their znodes have, or does not know them yet: {}. If this \
             persists, delete /controller in ZooKeeper before the takeover: the next controller reads the ids again",
            format_topic_list(unknown.map(|(topic, id)| (&topic.name, id)))
        ))
    }
}

/// Topics or partitions with their topic ids; only the first ones are named.
pub(super) fn format_topic_list(topics: impl Iterator<Item = (impl fmt::Display, TopicId)>) -> String {
    let names: Vec<_> = topics.map(|(name, id)| format!("{name} ({id})")).collect();
    abbreviate_list(&names, NAMED_MAX, names.len())
}

/// Describes the topics that the broker has refused because it keeps their replicas under other topic ids, and what to
/// do, as a clause for a message about the broker. This happens for example if it was down when the other brokers were
/// checked. The replicas stay as they are.
pub(super) fn describe_id_conflicts(answer: &LeaderAndIsrResponse, request: &LeaderAndIsrRequest) -> Option<String> {
    let refused = answer.topics.iter().filter(|topic| {
        topic.partition_errors.iter().any(|partition| partition.error_code == KafkaError::InconsistentTopicId.code())
    });
    let refused: BTreeSet<TopicId> = refused.map(|topic| TopicId(from_kafka(topic.topic_id))).collect();
    if refused.is_empty() {
        return None;
    }
    let named = request.topics.iter().filter(|topic| refused.contains(&topic.id));
    Some(format!(
        "it keeps its replicas of these topics under other ids than the log has: {}. They are kept, but the broker \
         refuses the controller's requests for them. Don't restart it into KRaft mode, where it would set them aside: \
         roll the migration back, correct the ids as docs/guides/troubleshooting.md describes, and start again",
        format_topic_list(named.map(|topic| (&*topic.name, topic.id)))
    ))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
    use kafka_protocol::messages::leader_and_isr_response::{LeaderAndIsrPartitionError, LeaderAndIsrTopicError};
    use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
    use metadata_core::id::{KRaftLeaderEpoch, ZkControllerEpoch};
    use metadata_core::uuid::Uuid;
    use migration::propagate::{ActingController, ControllerMode, RequestStamp, RequestType, TopicStates};

    use super::*;

    const OWN: NodeId = NodeId(3000);

    fn id(of: u64) -> TopicId {
        TopicId(Uuid::from_u64_pair(1, of))
    }

    /// A topic with partitions on brokers 1 and 2.
    fn topic(of: u64, partitions: i32) -> AssignedTopic {
        let replicas = (0..partitions).map(|number| (PartitionId(number), vec![NodeId(1), NodeId(2)])).collect();
        AssignedTopic { name: format!("topic-{of}"), id: Some(id(of)), replicas }
    }

    #[test]
    fn a_broker_is_asked_for_each_of_its_replicas_once() {
        let mut topics: Vec<_> = (0..90).map(|of| topic(of, 100)).collect();
        topics.push(AssignedTopic { id: None, ..topic(90, 1) });
        topics.push(AssignedTopic { replicas: [(PartitionId(0), vec![NodeId(3)])].into(), ..topic(91, 1) });
        let asked = |of| {
            let mut asked = Vec::new();
            for request in build_fetch_requests(&topics, OWN, NodeId(of)) {
                let of_request = request.topics.iter().flat_map(|topic| {
                    topic.partitions.iter().map(|partition| (from_kafka(topic.topic_id), partition.partition))
                });
                let before = asked.len();
                asked.extend(of_request);
                assert!(asked.len() - before <= PARTITIONS_PER_REQUEST);
                assert_eq!(request.replica_id, broker(OWN), "no consumer, which would need other rights");
            }
            asked
        };
        let expected: Vec<_> = (0..90).flat_map(|of| (0..100).map(move |partition| (id(of).0, partition))).collect();
        assert_eq!(asked(2), expected);
        assert_eq!(asked(3), [(id(91).0, 0)]);
        assert_eq!(asked(4), []);
    }

    #[test]
    fn topics_are_named_whose_ids_differ_and_what_to_do() {
        let topics: Vec<_> = (1..=5).map(|of| topic(of, 2)).collect();
        // The codes for partitions 0 and 1 of each topic.
        type Codes<'a> = &'a [(u64, [i16; 2])];
        let answer = |codes: Codes<'_>| {
            let topics = codes.iter().map(|(of, codes)| {
                let partition = |(index, code): (i32, &i16)| {
                    PartitionData::default().with_partition_index(index).with_error_code(*code)
                };
                let partitions = (0..).zip(codes).map(partition).collect();
                FetchableTopicResponse::default().with_topic_id(to_kafka(id(*of).0)).with_partitions(partitions)
            });
            FetchResponse::default().with_responses(topics.collect())
        };
        let other = 103;
        let unknown = 100;
        let not_leader = 6;
        let offline = 56;
        let cases: [(Codes<'_>, &[&str]); 7] = [
            (&[(1, [0, 0]), (2, [0, not_leader])], &[]),
            (
                &[(2, [other, other])],
                &["topic-2-0 (AAAAAAAAAAEAAAAAAAAAAg), topic-2-1 (", "Only if partition.metadata"],
            ),
            (&[(2, [0, other])], &["have: topic-2-1 (AAAAAAAAAAEAAAAAAAAAAg). ", "don't change its znode"]),
            (&[(3, [0, offline])], &["a log directory has failed", "compared: topic-3-1 ("]),
            (&[(2, [0, unknown])], &["topic-2 (", "or does not know them yet", "delete /controller"]),
            (&[(1, [0, unknown]), (2, [0, other])], &["than their znodes have: topic-2-1 ("]),
            (&[(1, [other; 2]), (2, [other; 2]), (3, [other, 0])], &["topic-2-0 (", " and 2 more"]),
        ];
        for (codes, parts) in cases {
            let mut others = TopicIdMismatches::default();
            others.record_response(&answer(codes)).unwrap();
            let named = others.describe(&topics, NodeId(1));
            assert_eq!(named.is_some(), !parts.is_empty(), "{codes:?}: {named:?}");
            let named = named.unwrap_or_default();
            assert!(parts.iter().all(|part| named.contains(part)), "{codes:?}: {named}");
        }
        let refused = TopicIdMismatches::default().record_response(&answer(&[(1, [0, 29])])).unwrap_err();
        assert_matches!(&refused, ChannelError::Refused(reason) if reason.contains("ClusterAction"));
        let failed =
            TopicIdMismatches::default().record_response(&FetchResponse::default().with_error_code(42)).unwrap_err();
        assert_matches!(failed, ChannelError::Transient(_));
    }

    #[test]
    fn topics_whose_znodes_have_each_others_ids_are_found() {
        let described = |of: u64, id: TopicId| {
            let name = topic_name(&format!("topic-{of}"));
            MetadataResponseTopic::default().with_name(Some(name)).with_topic_id(to_kafka(id.0))
        };
        let undescribed = described(4, TopicId(Uuid::from_u64_pair(0, 0))).with_error_code(29);
        let answer = vec![described(1, id(2)), described(2, id(1)), described(3, id(3)), undescribed];
        let topics: Vec<_> = (1..=4).map(|of| topic(of, 1)).collect();
        let found = known_under_other_ids(&topics, &MetadataResponse::default().with_topics(answer));
        assert_eq!(found, [("topic-1", id(1)), ("topic-2", id(2))]);
    }

    #[test]
    fn a_broker_that_refuses_a_topic_for_its_id_is_told_of_by_name() {
        let controller = ActingController { id: OWN, zk_epoch: ZkControllerEpoch(1), kraft_epoch: KRaftLeaderEpoch(1) };
        let topic = |of| TopicStates { name: format!("topic-{of}").into(), id: id(of), partitions: Vec::new() };
        let request = LeaderAndIsrRequest {
            stamp: RequestStamp { controller, mode: ControllerMode::ZooKeeper, broker_epoch: None },
            request_type: RequestType::Full,
            topics: vec![topic(1), topic(2)],
            live_leaders: Vec::new(),
        };
        let told = |code| {
            let errors = [0, code].map(|code| LeaderAndIsrPartitionError::default().with_error_code(code));
            let topic = LeaderAndIsrTopicError::default().with_topic_id(to_kafka(id(2).0));
            let answer = LeaderAndIsrResponse::default().with_topics(vec![topic.with_partition_errors(errors.into())]);
            describe_id_conflicts(&answer, &request)
        };
        assert_eq!([told(0), told(KafkaError::StaleControllerEpoch.code())], [None, None]);
        let told = told(KafkaError::InconsistentTopicId.code()).unwrap();
        assert!(told.contains("topic-2 (") && !told.contains("topic-1"), "{told}");
    }
}
