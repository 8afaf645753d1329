//! Asks a broker which topics it has on its disks (DescribeLogDirs).
//!
//! Metadata would not do: a broker drops a deleted topic from it before it stops leading that topic.

use kafka_protocol::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use metadata_core::id::NodeId;
use migration::propagate::{HostedTopics, RequestReceiver};

use super::connection::connect;
use super::error::ChannelError;
use super::probe::PROBE_TIMEOUT;
use super::security::ChannelSecurity;

/// Every broker from 2.8 on supports it.
const VERSION: i16 = 2;

pub(super) async fn list_topics(
    receiver: &RequestReceiver,
    security: &ChannelSecurity,
) -> Result<HostedTopics, ChannelError> {
    let mut link = connect(receiver, security, NodeId::NONE).await?;
    link.response_timeout = PROBE_TIMEOUT;
    read_topics(&link.ask(&DescribeLogDirsRequest::default().with_topics(None), VERSION, NodeId::NONE).await?)
}

/// A directory that is offline has an error, and lists nothing. A broker that refuses lists no directory at all
/// (`KafkaApis.handleDescribeLogDirsRequest`).
fn read_topics(response: &DescribeLogDirsResponse) -> Result<HostedTopics, ChannelError> {
    if response.results.is_empty() {
        return Err(ChannelError::Transient(
            "the controllers' user needs the right Describe on the cluster".to_owned(),
        ));
    }
    let topics = response.results.iter().flat_map(|directory| &directory.topics);
    Ok(HostedTopics {
        names: topics.filter(|it| !it.partitions.is_empty()).map(|it| it.name.to_string()).collect(),
        has_offline_directory: response.results.iter().any(|directory| directory.error_code != 0),
    })
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::describe_log_dirs_response::{
        DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
    };

    use super::*;
    use crate::convert::topic_name;

    #[test]
    fn a_broker_that_lists_no_directory_has_refused() {
        let topic = |name, count| {
            let partitions = vec![DescribeLogDirsPartition::default(); count];
            DescribeLogDirsTopic::default().with_name(topic_name(name)).with_partitions(partitions)
        };
        let read = |directories: Vec<Vec<DescribeLogDirsTopic>>| {
            let results = directories.into_iter().map(|it| DescribeLogDirsResult::default().with_topics(it));
            read_topics(&DescribeLogDirsResponse::default().with_results(results.collect())).ok().map(|it| it.names)
        };
        assert_eq!(read(vec![]), None);
        assert_eq!(read(vec![vec![]]), Some([].into()));
        let two = read(vec![vec![topic("a", 1), topic("elsewhere", 0)], vec![topic("b", 2)]]);
        assert_eq!(two, Some(["a", "b"].map(str::to_owned).into()));
        for (code, is_offline) in [(0, false), (56, true)] {
            let results =
                vec![DescribeLogDirsResult::default(), DescribeLogDirsResult::default().with_error_code(code)];
            let hosted = read_topics(&DescribeLogDirsResponse::default().with_results(results)).unwrap();
            assert_eq!(hosted.has_offline_directory, is_offline);
        }
    }
}
