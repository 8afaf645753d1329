//! Asks a broker which topics it has on its disks (DescribeLogDirs).
//!
//! A Metadata request would not do, because a broker drops a deleted topic from its metadata before it stops leading
//! it.

use kafka_protocol::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use kafka_wire::client::{BrokerLink, ChannelSecurity};
use kafka_wire::error::ChannelError;
use metadata_core::id::NodeId;
use migration::propagate::{HostedTopics, RequestReceiver};

use super::connection::{PROBE_TIMEOUT, connect};

/// The version of DescribeLogDirs. Every broker from 2.8 on supports it.
const VERSION: i16 = 2;

pub(super) async fn list_topics(
    receiver: &RequestReceiver,
    security: &ChannelSecurity,
) -> Result<HostedTopics, ChannelError> {
    let mut link = connect(receiver, security, NodeId::NONE).await?;
    link.response_timeout = PROBE_TIMEOUT;
    read_topics(&link.ask(&DescribeLogDirsRequest::default().with_topics(None), VERSION, NodeId::NONE).await?)
}

/// Checks that the broker would answer [`list_topics`]. The request names no topics, so that the response is small.
pub(super) async fn check_describe_right(link: &mut BrokerLink, controller_id: NodeId) -> Result<(), ChannelError> {
    let request = DescribeLogDirsRequest::default().with_topics(Some(Vec::new()));
    read_topics(&link.ask(&request, VERSION, controller_id).await?).map(drop)
}

/// Collects the partitions in the response. An offline directory has an error code and lists no partitions. A broker
/// that denies the request lists no directory at all (`KafkaApis.handleDescribeLogDirsRequest`).
fn read_topics(response: &DescribeLogDirsResponse) -> Result<HostedTopics, ChannelError> {
    if response.results.is_empty() {
        return Err(ChannelError::Transient(
            "the controllers' user lacks Describe on the cluster: with kafka-acls.sh, allow that, and remove any ACL that denies it".to_owned(),
        ));
    }
    let has_offline_directory = response.results.iter().any(|directory| directory.error_code != 0);
    let mut hosted = HostedTopics { has_offline_directory, ..HostedTopics::default() };
    let topics = response.results.iter().flat_map(|directory| &directory.topics);
    for topic in topics.filter(|topic| !topic.partitions.is_empty()) {
        let numbers = topic.partitions.iter().map(|partition| partition.partition_index);
        hosted.partitions.entry(topic.name.to_string()).or_default().extend(numbers);
    }
    Ok(hosted)
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::describe_log_dirs_response::{
        DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
    };
    use kafka_wire::convert::topic_name;

    use super::*;

    #[test]
    fn a_broker_that_lists_no_directory_has_refused() {
        let topic = |name, numbers: &[i32]| {
            let partitions = numbers
                .iter()
                .map(|number| DescribeLogDirsPartition::default().with_partition_index(*number))
                .collect();
            DescribeLogDirsTopic::default().with_name(topic_name(name)).with_partitions(partitions)
        };
        let read = |directories: Vec<Vec<DescribeLogDirsTopic>>| {
            let results = directories.into_iter().map(|topics| DescribeLogDirsResult::default().with_topics(topics));
            read_topics(&DescribeLogDirsResponse::default().with_results(results.collect()))
                .ok()
                .map(|hosted| hosted.partitions)
        };
        assert_eq!(read(vec![]), None);
        assert_eq!(read(vec![vec![]]), Some([].into()));
        let two = read(vec![vec![topic("a", &[0]), topic("elsewhere", &[])], vec![topic("a", &[2])]]);
        assert_eq!(two, Some([("a".to_owned(), [0, 2].into())].into()));
        for (code, is_offline) in [(0, false), (56, true)] {
            let results =
                vec![DescribeLogDirsResult::default(), DescribeLogDirsResult::default().with_error_code(code)];
            let hosted = read_topics(&DescribeLogDirsResponse::default().with_results(results)).unwrap();
            assert_eq!(hosted.has_offline_directory, is_offline);
        }
    }
}
