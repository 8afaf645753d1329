//! Adds the controller to a Metadata response that a broker in KRaft mode has written.
//!
//! Brokers in ZooKeeper mode send clients to the controller, but brokers in KRaft mode don't list it. If the controller
//! relayed their list unchanged, it would tell its own client that it does not exist. librdkafka then drops the
//! connection, and fails the pending request with `_DESTROY_BROKER`.
//!
//! librdkafka also begins each connection by asking for the list of brokers. For a client whose requests can't be
//! relayed, that would end the connection, so it could not even create a topic. So the controller answers that request
//! itself.

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use kafka_protocol::messages::metadata_response::MetadataResponseBroker;
use kafka_protocol::messages::{MetadataRequest, MetadataResponse, RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable as _, Encodable as _, HeaderVersion as _};
use metadata_core::codec::{SliceReader, put_uvarint};

use crate::guard::{CheckedBytes, decode_request};

/// The versions of the Metadata response that added the controller id, the cluster id, the throttle time, and the
/// flexible encoding.
const CONTROLLER_SINCE: i16 = 1;
const CLUSTER_ID_SINCE: i16 = 2;
const THROTTLE_SINCE: i16 = 3;
const FLEXIBLE_SINCE: i16 = 9;

/// The newest version that `kafka_protocol` can decode.
const DECODED_MAX: i16 = 12;
/// The newest version that is known to begin like [`DECODED_MAX`]: 13 only adds an error code at the end (KIP-1102).
const KNOWN_MAX: i16 = 13;

/// Rewrites the beginning of a Metadata response, so that it lists `controller` as a broker and names it as the
/// controller. A broker in KRaft mode may list it already, but names an arbitrary node as the controller.
///
/// `start` begins at the correlation id, and need not include the topics, which may be too large to decode. Returns
/// `None` if it ends too early, or the version is unknown.
pub(super) fn with_controller(start: &Bytes, version: i16, controller: &MetadataResponseBroker) -> Option<Bytes> {
    if version > KNOWN_MAX {
        return None;
    }
    let version = version.min(DECODED_MAX);
    let is_flexible = version >= FLEXIBLE_SINCE;

    let mut rest = start.clone();
    // Before the brokers come the correlation id, an empty list of tagged fields, and the throttle time.
    let throttle_bytes = if version >= THROTTLE_SINCE { 4 } else { 0 };
    let prefix = take(&mut rest, 4 + usize::from(is_flexible) + throttle_bytes)?;
    let count = if is_flexible { read_varint(&mut rest)?.checked_sub(1)? } else { rest.try_get_u32().ok()? };
    let mut brokers = Vec::new();
    for _ in 0..count {
        brokers.push(MetadataResponseBroker::decode(&mut rest, version).ok()?);
    }
    brokers.retain(|broker| broker.node_id != controller.node_id);

    let count = u32::try_from(brokers.len()).ok()?;
    let mut changed = prefix.to_vec();
    // The new list has one more entry, and a compact array's length is encoded plus one.
    if is_flexible {
        put_uvarint(&mut changed, count + 2)
    } else {
        changed.put_u32(count + 1)
    }
    for broker in &brokers {
        broker.encode(&mut changed, version).ok()?;
    }
    controller.encode(&mut changed, version).ok()?;

    // Copy the cluster id.
    if version >= CLUSTER_ID_SINCE {
        let mut after = rest.clone();
        let id_bytes = if is_flexible {
            read_varint(&mut after)?.saturating_sub(1) as usize
        } else {
            usize::try_from(after.try_get_i16().ok()?).unwrap_or(0)
        };
        let length_bytes = rest.len() - after.len();
        changed.put(take(&mut rest, length_bytes + id_bytes)?);
    }

    // Replace the controller id.
    if version >= CONTROLLER_SINCE {
        take(&mut rest, 4)?;
        changed.put_i32(controller.node_id.0);
    }

    changed.put(rest);
    Some(changed.into())
}

/// Returns the header if `frame` is a Metadata request for the brokers alone: no topics, and no authorized operations.
pub(super) fn read_request_for_brokers(frame: &Bytes) -> Option<RequestHeader> {
    // In version 0 an empty list means all topics.
    let version = super::metadata_version(frame).filter(|version| (1..=KNOWN_MAX).contains(version))?;
    let version = version.min(DECODED_MAX);

    let mut bytes = CheckedBytes::new(frame.clone());
    let header = RequestHeader::decode(&mut bytes, MetadataRequest::header_version(version)).ok()?;
    let request: MetadataRequest = decode_request(bytes.into_rest(), version).ok()?;
    if !request.topics?.is_empty() || request.include_cluster_authorized_operations {
        return None;
    }
    Some(header)
}

/// Encodes a Metadata response with its header.
pub(super) fn encode_response(request: &RequestHeader, response: &MetadataResponse) -> Option<BytesMut> {
    let version = request.request_api_version.min(DECODED_MAX);
    let mut bytes = BytesMut::new();
    let header = ResponseHeader::default().with_correlation_id(request.correlation_id);
    header.encode(&mut bytes, MetadataResponse::header_version(version)).ok()?;
    response.encode(&mut bytes, version).ok()?;
    if request.request_api_version > DECODED_MAX {
        // Version 13 inserts an error code before the final count of tagged fields. Both are zero, so appending two
        // zero bytes gives the same result.
        bytes.put_i16(0);
    }
    Some(bytes)
}

fn take(bytes: &mut Bytes, count: usize) -> Option<Bytes> {
    if bytes.len() < count {
        return None;
    }
    Some(bytes.split_to(count))
}

fn read_varint(bytes: &mut Bytes) -> Option<u32> {
    let mut reader = SliceReader::new(bytes);
    let value = reader.uvarint().ok()?;
    let length = reader.offset();
    bytes.advance(length);
    Some(value)
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
    use kafka_protocol::messages::{BrokerId, MetadataResponse, ResponseHeader, TopicName};
    use kafka_protocol::protocol::Message as _;

    use super::*;
    use crate::convert::text;

    fn broker(id: i32) -> MetadataResponseBroker {
        MetadataResponseBroker::default().with_node_id(BrokerId(id)).with_host(text("host")).with_port(id)
    }

    fn response(brokers: impl Iterator<Item = i32>, controller: i32, version: i16) -> Bytes {
        let response = MetadataResponse::default()
            .with_brokers(brokers.map(broker).collect())
            .with_cluster_id((version >= CLUSTER_ID_SINCE).then(|| text("cluster")))
            .with_controller_id(BrokerId(if version >= CONTROLLER_SINCE { controller } else { -1 }))
            .with_topics(vec![MetadataResponseTopic::default().with_name(Some(TopicName(text("orders"))))]);
        let mut bytes = BytesMut::new();
        ResponseHeader::default()
            .with_correlation_id(7)
            .encode(&mut bytes, MetadataResponse::header_version(version))
            .unwrap();
        response.encode(&mut bytes, version).unwrap();
        bytes.freeze()
    }

    #[test]
    fn the_controller_is_added_in_every_version_and_nothing_else_changes() {
        for version in 0..=MetadataResponse::VERSIONS.max {
            // With 126 the compact length gets another byte.
            for count in [0, 3, 126] {
                let expected = response((0..count).chain([3000]), 3000, version);
                assert_eq!(
                    with_controller(&response(0..count, 1, version), version, &broker(3000)),
                    Some(expected.clone())
                );
                let listed = response([3000].into_iter().chain(0..count), 1, version);
                assert_eq!(with_controller(&listed, version, &broker(3000)), Some(expected));
            }
        }
    }

    #[test]
    fn the_version_that_librdkafka_asks_kafka_4_for_is_understood_and_a_later_one_is_left_alone() {
        let theirs = response(0..3, 1, 12);
        let expected = response([0, 1, 2, 3000].into_iter(), 3000, 12);
        assert_eq!([13, 14].map(|version| with_controller(&theirs, version, &broker(3000))), [Some(expected), None]);
    }

    #[test]
    fn version_13_has_an_error_code_before_the_tagged_fields() {
        let encode = |version| {
            let header = RequestHeader::default().with_request_api_version(version);
            encode_response(&header, &MetadataResponse::default().with_brokers(vec![broker(3000)])).unwrap()
        };
        let older = encode(12);
        let (fields, tags) = older.split_at(older.len() - 1);
        assert_eq!(encode(13), [fields, &0_i16.to_be_bytes(), tags].concat());
    }

    #[test]
    fn only_the_beginning_is_needed_and_less_is_left_alone() {
        let whole = response(0..3, 1, 12);
        let expected = response([0, 1, 2, 3000].into_iter(), 3000, 12);
        let changed = (0..whole.len()).filter_map(|length| {
            Some([with_controller(&whole.slice(..length), 12, &broker(3000))?, whole.slice(length..)].concat())
        });
        let changed: Vec<_> = changed.collect();
        assert!(!changed.is_empty() && changed.iter().all(|listed| *listed == expected));
    }
}
