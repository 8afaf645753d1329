//! Commits offsets for groups, remembers which were acknowledged, and asks the groups' coordinators for them again.

use std::collections::BTreeMap;

use diagnostics::Failure;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::{FindCoordinatorRequest, GroupId, OffsetCommitRequest, OffsetFetchRequest};
use kafka_protocol::protocol::StrBytes;

use super::KafkaConnection;
use crate::kafka::{check_code, topic_name};

/// The offsets of groups in one topic. Each commit has a higher offset than all before it.
pub struct OffsetLedger {
    brokers: Vec<String>,
    topic: String,
    last_offset: i64,
    /// The last acknowledged offset, by group and partition.
    acknowledged: BTreeMap<String, BTreeMap<i32, i64>>,
}

impl OffsetLedger {
    /// `brokers` are addresses without a login.
    pub fn new(brokers: Vec<String>, topic: &str) -> Self {
        Self { brokers, topic: topic.to_owned(), last_offset: 0, acknowledged: BTreeMap::new() }
    }

    /// The id of a group's coordinator, and a connection to it.
    async fn find_coordinator(&self, group: &str) -> Result<(i32, KafkaConnection), Failure> {
        let request = FindCoordinatorRequest::default().with_key(StrBytes::from_string(group.to_owned()));
        let ask = async |address: &String| {
            let found = KafkaConnection::open(address).await?.ask(&request, 2).await?;
            check_code(found.error_code)?;
            Ok((found.node_id.0, KafkaConnection::open(&format!("{}:{}", found.host.as_str(), found.port)).await?))
        };
        let mut answer = Err(Failure::failed("there is no broker"));
        for address in &self.brokers {
            answer = ask(address).await;
            if answer.is_ok() {
                break;
            }
        }
        answer
    }

    /// Tries one commit, and returns the coordinator that has acknowledged it.
    pub async fn commit(&mut self, group: &str, partition: i32) -> Result<i32, Failure> {
        self.last_offset += 1;
        let offset = OffsetCommitRequestPartition::default()
            .with_partition_index(partition)
            .with_committed_offset(self.last_offset);
        let topic =
            OffsetCommitRequestTopic::default().with_name(topic_name(&self.topic)).with_partitions(vec![offset]);
        let request = OffsetCommitRequest::default().with_group_id(group_id(group)).with_topics(vec![topic]);
        let (id, mut coordinator) = self.find_coordinator(group).await?;
        let response = coordinator.ask(&request, 7).await?;
        check_code(
            response
                .topics
                .iter()
                .flat_map(|topic| &topic.partitions)
                .next()
                .ok_or_else(|| Failure::failed("the response has no partition"))?
                .error_code,
        )?;
        self.acknowledged.entry(group.to_owned()).or_default().insert(partition, self.last_offset);
        Ok(id)
    }

    /// Asks once. Returns the coordinator, and a sentence for each partition whose offset is lower than the
    /// acknowledged one. It may be higher, by a commit whose answer has not come.
    pub async fn find_losses(&self, group: &str) -> Result<(i32, Vec<String>), Failure> {
        let acknowledged = self.acknowledged.get(group).cloned().unwrap_or_default();
        let partitions = acknowledged.keys().copied().collect();
        let topic =
            OffsetFetchRequestTopic::default().with_name(topic_name(&self.topic)).with_partition_indexes(partitions);
        let request = OffsetFetchRequest::default().with_group_id(group_id(group)).with_topics(Some(vec![topic]));
        let (id, mut coordinator) = self.find_coordinator(group).await?;
        let response = coordinator.ask(&request, 5).await?;
        check_code(response.error_code)?;
        let mut stored = BTreeMap::new();
        for partition in response.topics.iter().flat_map(|topic| &topic.partitions) {
            check_code(partition.error_code)?;
            stored.insert(partition.partition_index, partition.committed_offset);
        }
        let loss = |(partition, offset): (i32, i64)| {
            let stored = stored.get(&partition).copied().unwrap_or(-1);
            (stored < offset).then(|| {
                format!("{group} has committed {offset} in partition {partition}, and broker {id} has {stored}")
            })
        };
        Ok((id, acknowledged.into_iter().filter_map(loss).collect()))
    }
}

fn group_id(name: &str) -> GroupId {
    GroupId(StrBytes::from_string(name.to_owned()))
}
