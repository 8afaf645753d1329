//! A fuzzing entry point for the decoders of brokers' responses.

use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Message as _, Request as _};
use metadata_core::id::NodeId;

use super::link::BrokerLink;
use crate::scripted_stream::scripted_stream;

/// Sends the request with this API `key`, if it is one that we send, and reads `response`, which begins with its length.
pub async fn read_response(key: i16, version: i16, response: &[u8]) {
    let mut link = BrokerLink::new(scripted_stream(response));
    macro_rules! ask {
        ($($request:ident),+) => {
            $(if key == $request::KEY && ($request::VERSIONS.min..=$request::VERSIONS.max).contains(&version) {
                drop(link.ask(&$request::default(), version, NodeId(3000)).await);
            })+
        };
    }
    ask!(
        ApiVersionsRequest,
        DescribeAclsRequest,
        DescribeConfigsRequest,
        DescribeGroupsRequest,
        DescribeLogDirsRequest,
        DescribeQuorumRequest,
        DescribeTransactionsRequest,
        FetchRequest,
        InitProducerIdRequest,
        LeaderAndIsrRequest,
        ListGroupsRequest,
        ListOffsetsRequest,
        ListTransactionsRequest,
        MetadataRequest,
        OffsetFetchRequest,
        OffsetForLeaderEpochRequest,
        SaslAuthenticateRequest,
        SaslHandshakeRequest,
        StopReplicaRequest,
        UpdateMetadataRequest
    );
}
