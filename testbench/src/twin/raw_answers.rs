//! What the brokers answer to requests that are sent only once. A client library repeats some requests and treats
//! several errors alike, which hides differences that other libraries pass on to their applications.

use std::collections::BTreeSet;

use cluster::{REACTION_MAX, TrackingClient, holds_within};
use diagnostics::Failure;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{
    CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest, DescribeClusterRequest, ElectLeadersRequest,
    ListPartitionReassignmentsRequest, MetadataRequest,
};
use testbed::kafka::{KafkaConnection, topic_name};

use super::clients::AnswerMap;
use super::history::BROKERS;

pub(super) const RAW_CLIENT: &str = "a client without retries";
pub(super) const AUTOMATIC_CREATION: &str = "Metadata for a new topic";

const TIMEOUT_MS: i32 = 20_000;

/// The requests for one broker, and for the controller that it names.
pub(super) struct RawProbe {
    broker: i32,
    automatic_topic: String,
    requested_topic: String,
}

impl RawProbe {
    /// Each `round` has topics of its own, because a cluster may forbid deletions.
    pub(super) fn new(round: usize, broker: i32) -> Self {
        let automatic_topic = format!("raw-automatic-{round}-{broker}");
        let requested_topic = format!("raw-requested-{round}-{broker}");
        Self { broker, automatic_topic, requested_topic }
    }

    /// The topics that it may leave behind.
    pub(super) fn topics(&self) -> [&str; 2] {
        [self.automatic_topic.as_str(), self.requested_topic.as_str()]
    }

    /// `creates_topics` is the brokers' `auto.create.topics.enable`.
    pub(super) async fn send(&self, client: &TrackingClient, creates_topics: bool) -> Result<AnswerMap, Failure> {
        let mut answers = AnswerMap::new();
        let mut note = |about: &str, answer: String| {
            answers.insert(format!("broker {}: {about}", self.broker), answer);
        };

        let metadata = client.read_metadata(self.broker).await?;
        note("nodes in Metadata", list_nodes(metadata.brokers.keys().copied()));
        note("controller in Metadata", describe_controller(metadata.controller.unwrap_or(-1)));

        let cluster = client.ask(self.broker, &DescribeClusterRequest::default(), 0).await?;
        note("DescribeCluster", name_errors([cluster.error_code]));
        note("nodes in DescribeCluster", list_nodes(cluster.brokers.iter().map(|node| node.broker_id.0)));
        note("controller in DescribeCluster", describe_controller(cluster.controller_id.0));

        let topic = MetadataRequestTopic::default().with_name(Some(topic_name(&self.automatic_topic)));
        let request = MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(true);
        let response = client.ask(self.broker, &request, 9).await?;
        note(AUTOMATIC_CREATION, name_errors(response.topics.iter().map(|topic| topic.error_code)));
        if creates_topics {
            let exists = async || client.read_partition(self.broker, &self.automatic_topic, 0).await.is_ok();
            let is_created = holds_within(REACTION_MAX, exists).await;
            note("whether that topic is created", is_created.to_string());
        }

        let address = metadata.controller.and_then(|id| metadata.brokers.get(&id));
        if let Some(address) = address {
            for (about, answer) in self.ask_controller(KafkaConnection::open(address).await?).await? {
                note(about, answer);
            }
        }
        Ok(answers)
    }

    /// Takes a topic from its creation to its deletion, and deletes the automatic one too.
    async fn ask_controller(&self, mut controller: KafkaConnection) -> Result<Vec<(&'static str, String)>, Failure> {
        let name = || topic_name(&self.requested_topic);
        let mut answers = Vec::new();

        let topic = CreatableTopic::default().with_name(name()).with_num_partitions(1).with_replication_factor(3);
        let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(TIMEOUT_MS);
        let response = controller.ask(&request, 5).await?;
        answers.push(("CreateTopics", name_errors(response.topics.iter().map(|topic| topic.error_code))));

        let topic = CreatePartitionsTopic::default().with_name(name()).with_count(2).with_assignments(None);
        let request = CreatePartitionsRequest::default().with_topics(vec![topic]).with_timeout_ms(TIMEOUT_MS);
        let response = controller.ask(&request, 2).await?;
        answers.push(("CreatePartitions", name_errors(response.results.iter().map(|topic| topic.error_code))));

        let topic = TopicPartitions::default().with_topic(name()).with_partitions(vec![0]);
        let request = ElectLeadersRequest::default().with_topic_partitions(Some(vec![topic]));
        let response = controller.ask(&request.with_timeout_ms(TIMEOUT_MS), 2).await?;
        let partitions = response.replica_election_results.iter().flat_map(|topic| &topic.partition_result);
        let codes = partitions.map(|partition| partition.error_code).chain([response.error_code]);
        answers.push(("ElectLeaders", name_errors(codes)));

        let response = controller.ask(&ListPartitionReassignmentsRequest::default(), 0).await?;
        answers.push(("ListPartitionReassignments", name_errors([response.error_code])));

        let names = Vec::from(self.topics().map(topic_name));
        let request = DeleteTopicsRequest::default().with_topic_names(names).with_timeout_ms(TIMEOUT_MS);
        let response = controller.ask(&request, 4).await?;
        answers.push(("DeleteTopics", name_errors(response.responses.iter().map(|topic| topic.error_code))));
        Ok(answers)
    }
}

/// Sorted, because a broker lists them in any order.
fn list_nodes(ids: impl Iterator<Item = i32>) -> String {
    let mut ids = Vec::from_iter(ids);
    ids.sort_unstable();
    format!("{ids:?}")
}

/// Each cluster elects another broker, so it only matters whether the controller is one.
fn describe_controller(id: i32) -> String {
    if (0..BROKERS).contains(&id) { "a broker".to_owned() } else { format!("node {id}") }
}

/// The different outcomes in a response, in the order of the alphabet.
fn name_errors(codes: impl IntoIterator<Item = i16>) -> String {
    let name = |code: i16| match ResponseError::try_from_code(code) {
        Some(error) => format!("{error:?}"),
        None => "OK".to_owned(),
    };
    let names: BTreeSet<String> = codes.into_iter().map(name).collect();
    Vec::from_iter(names).join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_differs_between_any_two_clusters_is_left_out() {
        for (one, other, is_same) in [
            (list_nodes([2, 0, 1].into_iter()), list_nodes(0..3), true),
            (list_nodes([0, 1, 2, 3000].into_iter()), list_nodes(0..3), false),
            (describe_controller(0), describe_controller(2), true),
            (describe_controller(0), describe_controller(3000), false),
            (describe_controller(0), describe_controller(-1), false),
            (name_errors([0, 3]), name_errors([3, 0]), true),
            (name_errors([5]), name_errors([3]), false),
            (name_errors([0]), name_errors([]), false),
        ] {
            assert_eq!(one == other, is_same, "{one} and {other}");
        }
    }
}
