//! DescribeConfigs for the controller's own id.
//!
//! Programs such as ksqlDB ask the first node in the list, or the controller, for a broker setting. So we ask a broker
//! for its own settings, and return them under the id that the client named.
//!
//! A request for the controller's loggers is redirected in the same way, so that the broker checks the authorization.
//! But the loggers are removed from the response, because a controller has none of Kafka's.

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::{DescribeConfigsRequest, DescribeConfigsResponse, RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable as _, Encodable as _, HeaderVersion as _};
use metadata_core::id::NodeId;
use metadata_core::image::ConfigResourceType;

use crate::convert::text;
use crate::guard::{CheckedBytes, decode_response};
use crate::server::{BROKER_LOGGER_RESOURCE, Request};

/// A broker's settings have 300 KiB with their documentation.
pub(super) const RESPONSE_BYTES_MAX: usize = 2 << 20;

/// Whether Kafka answers for this type of resource only at the node that is named (`ConfigHelper.describeConfigs`).
fn is_of_one_node(resource_type: i8) -> bool {
    resource_type == ConfigResourceType::Broker.code() || resource_type == BROKER_LOGGER_RESOURCE
}

fn names_node(resource: &DescribeConfigsResource, id: NodeId) -> bool {
    is_of_one_node(resource.resource_type) && *resource.resource_name == *id.to_string()
}

/// Whether the request asks for nothing but the settings of this node.
pub(super) fn is_only_about(request: &DescribeConfigsRequest, id: NodeId) -> bool {
    !request.resources.is_empty() && request.resources.iter().all(|resource| names_node(resource, id))
}

/// A request for the controller's settings, turned into one for a broker's.
pub(super) struct RedirectedRequest {
    /// What is sent to the broker.
    pub(super) frame: Bytes,
    version: i16,
    own_id: NodeId,
    broker: NodeId,
}

impl RedirectedRequest {
    /// Returns `None` unless `frame` asks for the settings of `own_id`. A request that also names the broker is not
    /// redirected, because the two results could not be told apart.
    pub(super) fn of(frame: &Bytes, own_id: NodeId, broker: NodeId) -> Option<Self> {
        let (context, Request::DescribeConfigs(mut request)) = Request::read(frame.clone()).ok()? else { return None };
        let asks_about = |id| request.resources.iter().any(|resource| names_node(resource, id));
        if !asks_about(own_id) || asks_about(broker) {
            return None;
        }

        for resource in request.resources.iter_mut().filter(|resource| names_node(resource, own_id)) {
            resource.resource_name = text(&broker.to_string());
        }

        let version = context.version;
        let mut bytes = BytesMut::new();
        let header_version = DescribeConfigsRequest::header_version(version);
        let header = RequestHeader::decode(&mut CheckedBytes::new(frame.clone()), header_version).ok()?;
        header.encode(&mut bytes, header_version).and_then(|()| request.encode(&mut bytes, version)).ok()?;
        Some(Self { frame: bytes.freeze(), version, own_id, broker })
    }

    /// The broker's response with the controller's id in it; `None` if it is incomplete.
    pub(super) fn rename_response(&self, response: &Bytes) -> Option<Bytes> {
        let header_version = DescribeConfigsResponse::header_version(self.version);
        let mut rest = CheckedBytes::new(response.clone());
        let header = ResponseHeader::decode(&mut rest, header_version).ok()?;
        let mut body = decode_response::<DescribeConfigsRequest>(rest.into_rest(), self.version).ok()?;

        let own_id = text(&self.own_id.to_string());
        let broker = text(&self.broker.to_string());
        for result in &mut body.results {
            if is_of_one_node(result.resource_type) && result.resource_name == broker {
                result.resource_name = own_id.clone();
                if result.resource_type == BROKER_LOGGER_RESOURCE {
                    result.configs.clear();
                }
                for config in &mut result.configs {
                    if matches!(config.name.as_str(), "broker.id" | "node.id") {
                        config.value = Some(own_id.clone());
                    }
                }
            }
        }

        let mut bytes = BytesMut::new();
        header.encode(&mut bytes, header_version).and_then(|()| body.encode(&mut bytes, self.version)).ok()?;
        Some(bytes.freeze())
    }
}
