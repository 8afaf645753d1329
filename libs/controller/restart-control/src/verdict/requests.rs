//! The requests by which a controller sees what clients do. None of them returns a message.

use std::collections::BTreeMap;
use std::sync::Arc;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::{
    ApiVersionsRequest, DescribeTransactionsRequest, GroupId, ListTransactionsRequest, OffsetFetchRequest,
    OffsetFetchResponse,
};
use kafka_protocol::protocol::{Request as _, StrBytes};
use kafka_wire::client::{BrokerConnection, PartitionName};
pub(super) use kafka_wire::client::{ListedOffsets, OffsetKind, PartitionsByTopic, list_offsets};
use kafka_wire::error::ChannelError;
use metadata_core::id::PartitionId;

use super::groups::CommittedOffsets;

/// Every broker from 2.8 to 4.x supports this version. The requests about transactions exist only since 3.0.
const OFFSET_FETCH: i16 = 7;

/// From Kafka 3.0 on, one request can ask for many groups (KIP-709).
const BATCHED_OFFSET_FETCH: i16 = 8;

/// The other requests are sent in their first version.
const FIRST_VERSION: i16 = 0;

/// How many transactions one request describes.
const DESCRIBED_MAX: usize = 100;

fn to_str_bytes(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// The offsets of each group, or Kafka's code for why they are not known.
type FetchedOffsets = BTreeMap<String, Result<CommittedOffsets, i16>>;

async fn supports(broker: &mut BrokerConnection, key: i16, version: i16) -> Result<bool, ChannelError> {
    let versions = broker.ask(&ApiVersionsRequest::default(), FIRST_VERSION).await?;
    Ok(versions.api_keys.iter().any(|api| api.api_key == key && api.max_version >= version))
}

pub(super) async fn can_batch_groups(broker: &mut BrokerConnection) -> Result<bool, ChannelError> {
    supports(broker, OffsetFetchRequest::KEY, BATCHED_OFFSET_FETCH).await
}

/// Asks for these groups in one round trip. Unless the broker `can_batch` them, that takes a request for each.
pub(super) async fn fetch_offsets(
    broker: &mut BrokerConnection,
    groups: &[&str],
    can_batch: bool,
) -> Result<FetchedOffsets, ChannelError> {
    if can_batch {
        let request = build_batched_request(groups);
        return Ok(read_batched_response(&broker.ask(&request, BATCHED_OFFSET_FETCH).await?));
    }

    let mut requests = Vec::new();
    for group in groups {
        requests.push(OffsetFetchRequest::default().with_group_id(GroupId(to_str_bytes(group))).with_topics(None));
    }
    let responses = broker.ask_pipelined(&requests, OFFSET_FETCH).await?;
    let mut fetched = FetchedOffsets::new();
    for (group, response) in groups.iter().zip(&responses) {
        fetched.insert((*group).to_owned(), read_single_response(response));
    }
    Ok(fetched)
}

fn build_batched_request(groups: &[&str]) -> OffsetFetchRequest {
    let mut request = OffsetFetchRequest::default();
    for group in groups {
        let id = GroupId(to_str_bytes(group));
        request.groups.push(OffsetFetchRequestGroup::default().with_group_id(id).with_topics(None));
    }
    request
}

fn read_batched_response(response: &OffsetFetchResponse) -> FetchedOffsets {
    let mut fetched = FetchedOffsets::new();
    for group in &response.groups {
        let mut offsets = CommittedOffsets::new();
        for topic in &group.topics {
            let partitions =
                topic.partitions.iter().map(|one| (one.partition_index, one.committed_offset, one.error_code));
            add_offsets(&mut offsets, topic.name.as_str(), partitions);
        }
        let answer = if group.error_code == 0 { Ok(offsets) } else { Err(group.error_code) };
        fetched.insert(group.group_id.to_string(), answer);
    }
    fetched
}

fn read_single_response(response: &OffsetFetchResponse) -> Result<CommittedOffsets, i16> {
    if response.error_code != 0 {
        return Err(response.error_code);
    }
    let mut offsets = CommittedOffsets::new();
    for topic in &response.topics {
        let partitions = topic.partitions.iter().map(|one| (one.partition_index, one.committed_offset, one.error_code));
        add_offsets(&mut offsets, topic.name.as_str(), partitions);
    }
    Ok(offsets)
}

/// Adds the partitions that have an offset. Each is given as its number, its offset and an error code.
fn add_offsets(offsets: &mut CommittedOffsets, topic: &str, partitions: impl Iterator<Item = (i32, i64, i16)>) {
    let topic = Arc::<str>::from(topic);
    for (number, offset, error_code) in partitions {
        if error_code == 0 && offset >= 0 {
            offsets.insert((Arc::clone(&topic), PartitionId(number)), offset);
        }
    }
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
    if !supports(broker, ListTransactionsRequest::KEY, FIRST_VERSION).await? {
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

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::TopicName;
    use kafka_protocol::messages::offset_fetch_response::{
        OffsetFetchResponseGroup, OffsetFetchResponsePartitions, OffsetFetchResponseTopics,
    };
    use kafka_protocol::protocol::Encodable as _;

    use super::*;

    #[test]
    fn one_request_asks_for_all_topics_of_several_groups() {
        let mut bytes = Vec::<u8>::new();
        build_batched_request(&["a", "b"]).encode(&mut bytes, BATCHED_OFFSET_FETCH).unwrap();
        // Two groups, each with its name, null for its topics, and no tags. Then `require_stable`, and no tags.
        assert_eq!(bytes, [3, 2, b'a', 0, 0, 2, b'b', 0, 0, 0, 0]);
    }

    #[test]
    fn the_error_of_one_group_does_not_hide_the_offsets_of_another() {
        let partition = |number, offset| {
            OffsetFetchResponsePartitions::default().with_partition_index(number).with_committed_offset(offset)
        };
        let topic = OffsetFetchResponseTopics::default()
            .with_name(TopicName(to_str_bytes("t")))
            .with_partitions(vec![partition(0, 7), partition(1, -1)]);
        let group = |name: &str| OffsetFetchResponseGroup::default().with_group_id(GroupId(to_str_bytes(name)));
        let groups = vec![group("denied").with_error_code(30), group("read").with_topics(vec![topic])];

        let fetched = read_batched_response(&OffsetFetchResponse::default().with_groups(groups));
        assert_eq!(fetched["denied"], Err(30));
        assert_eq!(fetched["read"], Ok(CommittedOffsets::from([((Arc::from("t"), PartitionId(0)), 7)])));
    }
}
