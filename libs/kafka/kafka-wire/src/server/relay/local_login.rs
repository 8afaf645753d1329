//! Clients that authenticate with a certificate or a Kerberos ticket. Neither can be passed on to a broker, so nothing
//! is relayed for them.

use bytes::{BufMut as _, Bytes, BytesMut};
use kafka_protocol::messages::describe_log_dirs_response::DescribeLogDirsResult;
use kafka_protocol::messages::{
    ApiKey, ApiVersionsResponse, DescribeLogDirsResponse, ListGroupsResponse, ListTransactionsResponse,
};
use kafka_protocol::protocol::{Encodable, HeaderVersion, Message};
use tokio::io::{AsyncRead, AsyncWrite};

use super::own_settings::is_only_about;
use super::scope::RequestScope;
use super::{
    RelayTargets, RequestTarget, assumed_versions, is_controller_api, merge_api_versions,
    refuse_if_brokers_classes_needed, route_request,
};
use crate::convert::text;
use crate::error::ConnectionError;
use crate::server::connection::RequestExchange;
use crate::server::{Request, RequestCaller, Response};

/// Answers the requests that are meant for a controller. Any other request ends the connection, so that the client
/// retries at a broker. In particular, no client can read the metadata log here.
///
/// ApiVersions still lists all requests of a broker, because Kafka's clients give up for good if the first server that
/// they reach lacks one that they need. `versions` is the broker's list, if it was fetched before the login.
pub(in crate::server) async fn serve_without_relaying<S: AsyncRead + AsyncWrite + Unpin>(
    mut exchange: RequestExchange<'_, S>,
    mut caller: RequestCaller,
    versions: Option<ApiVersionsResponse>,
    relay_targets: &dyn RelayTargets,
) -> Result<(), ConnectionError> {
    while let Some(frame) = exchange.read_frame(Some(&caller)).await? {
        if let Some(response) = answer_without_broker(&frame.bytes, relay_targets).await {
            exchange.send_raw_response(&response).await?;
            continue;
        }

        let bytes = frame.bytes.clone();
        let decoded = exchange.decode(frame).await.inspect_err(|_| match route_request(&bytes, true) {
            RequestTarget::Controller => exchange.note_unserved(&bytes, Some(&caller)),
            RequestTarget::Brokers => exchange.note_not_relayed(&bytes, &caller),
        });
        let Some(pending) = decoded? else { continue };

        match &pending.request {
            Request::ApiVersions(_) => {
                let theirs = match &versions {
                    Some(theirs) => theirs.clone(),
                    // Answer even if no broker is reachable: the caller may be the last live broker, which is shutting
                    // down.
                    None => relay_targets.fetch_api_versions().await.unwrap_or_else(|_| assumed_versions()),
                };
                exchange.answer(&pending.response_context, &Response::ApiVersions(merge_api_versions(theirs))).await?;
            }
            Request::DescribeConfigs(request) if is_only_about(request, relay_targets.own_id()) => {
                exchange.serve(&mut caller, pending).await?;
            }
            Request::Envelope(_) if relay_targets.is_between_brokers() => exchange.serve(&mut caller, pending).await?,
            request if is_controller_api(request.key()) => {
                refuse_if_brokers_classes_needed(request, &caller.principal, relay_targets)
                    .inspect_err(|_| exchange.note_not_relayed(&bytes, &caller))?;
                exchange.serve(&mut caller, pending).await?;
            }
            request => {
                exchange.note_not_relayed(&bytes, &caller);
                return Err(ConnectionError::new(format!("{} is for a broker", request.name())));
            }
        }
    }
    Ok(())
}

/// Whether `frame` asks only for this node's settings. If it can't be relayed, the controller answers it itself.
pub(super) fn asks_for_own_settings(frame: &Bytes, relay_targets: &dyn RelayTargets) -> bool {
    if RequestScope::of_frame(frame) != RequestScope::Settings {
        return false;
    }
    let Ok((_, Request::DescribeConfigs(request))) = Request::read(frame.clone()) else { return false };
    is_only_about(&request, relay_targets.own_id())
}

/// The response to a request for a broker, if it needs no authorization and the controller can answer it alone.
pub(super) async fn answer_without_broker(frame: &Bytes, relay_targets: &dyn RelayTargets) -> Option<BytesMut> {
    match super::listing::read_request_for_brokers(frame) {
        Some(header) => super::listing::encode_response(&header, &relay_targets.list_brokers().await?),
        None => empty_list(frame),
    }
}

/// The response, if `frame` asks for a list that tools collect from every node. A controller has no groups, transactions
/// or replicas.
pub(super) fn empty_list(frame: &[u8]) -> Option<BytesMut> {
    fn encode_list<R: Encodable + HeaderVersion + Message>(
        list: &R,
        version: i16,
        correlation_id: &[u8],
    ) -> Option<BytesMut> {
        // Kafka 4 has a newer version of ListTransactions, but its response is the same as in the newest one we know.
        let version = version.clamp(R::VERSIONS.min, R::VERSIONS.max);
        let mut answer = BytesMut::from(correlation_id);
        if R::header_version(version) > 0 {
            // No tagged fields in the header.
            answer.put_u8(0);
        }
        list.encode(&mut answer, version).ok().map(|()| answer)
    }

    if RequestScope::of_frame(frame) != RequestScope::NodeInventory {
        return None;
    }

    let (key, rest) = frame.split_first_chunk()?;
    let (version, rest) = rest.split_first_chunk()?;
    let version = i16::from_be_bytes(*version);
    let correlation_id = rest.get(..4)?;
    match ApiKey::try_from(i16::from_be_bytes(*key)).ok()? {
        ApiKey::ListGroups => encode_list(&ListGroupsResponse::default(), version, correlation_id),
        ApiKey::ListTransactions => encode_list(&ListTransactionsResponse::default(), version, correlation_id),
        ApiKey::DescribeLogDirs => {
            // Kafka's clients take a response without any directory for a refusal.
            let directory = DescribeLogDirsResult::default().with_log_dir(text("(controller)"));
            encode_list(&DescribeLogDirsResponse::default().with_results(vec![directory]), version, correlation_id)
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use kafka_protocol::protocol::Decodable as _;

    use super::*;

    #[test]
    fn lists_that_tools_collect_from_every_broker_are_answered_and_nothing_else() {
        let asked =
            |key: ApiKey, version: u8| empty_list(&[0, key as u8, 0, version, 0, 0, 0, 7]).map(BytesMut::freeze);
        assert_eq!(asked(ApiKey::ListGroups, 0).unwrap()[..], [0, 0, 0, 7, 0, 0, 0, 0, 0, 0]);
        assert_eq!(asked(ApiKey::ListTransactions, 2).unwrap(), asked(ApiKey::ListTransactions, 1).unwrap());
        let directories =
            DescribeLogDirsResponse::decode(&mut asked(ApiKey::DescribeLogDirs, 4).unwrap().slice(5..), 4);
        assert_matches!(&directories.unwrap().results[..], [only] if only.topics.is_empty());
        assert_eq!((asked(ApiKey::Metadata, 1), empty_list(&[0, 16, 0])), (None, None));
    }
}
