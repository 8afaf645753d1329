//! The requests by which a controller sees what clients do. None of them returns a message.

use std::sync::Arc;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::{
    ApiVersionsRequest, DescribeTransactionsRequest, GroupId, ListTransactionsRequest, OffsetFetchRequest,
};
use kafka_protocol::protocol::{Request as _, StrBytes};
use kafka_wire::client::{BrokerConnection, PartitionName};
pub(super) use kafka_wire::client::{ListedOffsets, OffsetKind, PartitionsByTopic, list_offsets};
use kafka_wire::error::ChannelError;
use metadata_core::id::PartitionId;

use super::groups::CommittedOffsets;

/// Every broker from 2.8 to 4.x supports this version. The requests about transactions exist only since 3.0.
const OFFSET_FETCH: i16 = 7;

/// The other requests are sent in their first version.
const FIRST_VERSION: i16 = 0;

/// How many transactions one request describes.
const DESCRIBED_MAX: usize = 100;

fn to_str_bytes(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// A group's offsets, or Kafka's code for why they are not known.
pub(super) async fn fetch_offsets(
    broker: &mut BrokerConnection,
    group: &str,
) -> Result<Result<CommittedOffsets, i16>, ChannelError> {
    let request = OffsetFetchRequest::default().with_group_id(GroupId(to_str_bytes(group))).with_topics(None);
    let fetched = broker.ask(&request, OFFSET_FETCH).await?;
    if fetched.error_code != 0 {
        return Ok(Err(fetched.error_code));
    }

    let offsets = fetched.topics.iter().flat_map(|topic| {
        let name: Arc<str> = topic.name.as_str().into();
        let known =
            topic.partitions.iter().filter(|partition| partition.error_code == 0 && partition.committed_offset >= 0);
        known.map(move |partition| {
            ((Arc::clone(&name), PartitionId(partition.partition_index)), partition.committed_offset)
        })
    });
    Ok(Ok(offsets.collect()))
}

fn ongoing_transactions_request() -> ListTransactionsRequest {
    ListTransactionsRequest::default().with_state_filters(vec![to_str_bytes("Ongoing")])
}

pub(super) async fn is_loading_transactions(broker: &mut BrokerConnection) -> Result<bool, ChannelError> {
    let listed = broker.ask(&ongoing_transactions_request(), FIRST_VERSION).await?;
    Ok(listed.error_code == ResponseError::CoordinatorLoadInProgress.code())
}

/// The partitions of the coordinator's ongoing transactions that began before this time, in milliseconds since 1970; `None` if it
/// can't list them.
pub(super) async fn list_partitions_in_transactions(
    broker: &mut BrokerConnection,
    began_before: i64,
) -> Result<Option<Vec<PartitionName>>, ChannelError> {
    // Kafka 2.8 would log an error for a request that it lacks, and close the connection.
    let versions = broker.ask(&ApiVersionsRequest::default(), FIRST_VERSION).await?;
    if !versions.api_keys.iter().any(|api| api.api_key == ListTransactionsRequest::KEY) {
        return Ok(None);
    }

    let listed = broker.ask(&ongoing_transactions_request(), FIRST_VERSION).await?;
    if listed.error_code != 0 {
        return Ok(None);
    }

    let mut partitions = Vec::new();
    for chunk in listed.transaction_states.chunks(DESCRIBED_MAX) {
        let ids = chunk.iter().map(|transaction| transaction.transactional_id.clone()).collect();
        let request = DescribeTransactionsRequest::default().with_transactional_ids(ids);
        let described = broker.ask(&request, FIRST_VERSION).await?;
        let ongoing =
            described.transaction_states.iter().filter(|transaction| *transaction.transaction_state == *"Ongoing");
        let old_enough = ongoing.filter(|transaction| transaction.transaction_start_time_ms < began_before);
        for topic in old_enough.flat_map(|transaction| &transaction.topics) {
            partitions
                .extend(topic.partitions.iter().map(|number| (topic.topic.as_str().into(), PartitionId(*number))));
        }
    }
    Ok(Some(partitions))
}
