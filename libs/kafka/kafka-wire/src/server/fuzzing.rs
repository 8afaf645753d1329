//! Fuzzing entry points for the server, which run whole connections with scripted input.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::LazyLock;

use async_trait::async_trait;
use connection_slots::{ConnectionSlot, ConnectionSlots};
use kafka_common::{KafkaError, KafkaPrincipal};
use kafka_protocol::messages::metadata_response::MetadataResponseBroker;
use kafka_protocol::messages::{ApiVersionsResponse, MetadataResponse};
use metadata_core::id::NodeId;
use metadata_core::secret::Secret;
use parking_lot::Mutex;

use super::connection::{RequestExchange, authenticate_and_serve};
use super::lanes::RequestLanes;
use super::login::OwnLogin;
use super::principal_rules::PrincipalRules;
use super::{
    ForwardedRequest, ListenerLimits, RelayTargets, Request, RequestCaller, RequestHandler, Response,
    UpstreamConnection,
};
use crate::error::ConnectionError;
use crate::network::ConnectionStream;
use crate::scripted_stream::scripted_stream;
use crate::server::error_response;

const CLIENT: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 1);

/// Opens envelopes, and refuses every request.
struct RefusingService;

#[async_trait]
impl RequestHandler for RefusingService {
    async fn answer(&self, _: &RequestCaller, request: Request, version: i16) -> Response {
        let refusal = KafkaError::ClusterAuthorizationFailed;
        if let Request::Envelope(envelope) = &request
            && let Ok(forwarded) = ForwardedRequest::open(envelope.clone())
        {
            return Response::Envelope(forwarded.wrap_response(&error_response(
                &forwarded.request,
                refusal,
                forwarded.version(),
            )));
        }
        error_response(&request, refusal, version)
    }

    fn has_cluster_action(&self, _: &RequestCaller) -> bool {
        false
    }
}

/// A fake broker. It has one scripted stream for each connection that will be opened, in reverse order.
struct ScriptedBroker(Mutex<Vec<Box<dyn ConnectionStream>>>);

#[async_trait]
impl RelayTargets for ScriptedBroker {
    fn own_id(&self) -> metadata_core::id::NodeId {
        metadata_core::id::NodeId(3000)
    }

    async fn connect(&self) -> Result<UpstreamConnection, ConnectionError> {
        let stream = self.0.lock().pop();
        Ok(UpstreamConnection {
            id: NodeId(1),
            stream: stream.ok_or_else(|| ConnectionError::new("the script has no further connection"))?,
        })
    }

    async fn fetch_api_versions(&self) -> Result<ApiVersionsResponse, ConnectionError> {
        Err(ConnectionError::new("the script has no versions"))
    }

    fn has_better_broker(&self, _: NodeId) -> bool {
        false
    }

    fn may_authorize_by_host(&self, user: Option<&KafkaPrincipal>) -> bool {
        user.is_some_and(|user| user.name == "owner")
    }

    fn needs_broker_plugin(&self, _: &Request, user: &KafkaPrincipal) -> bool {
        user.name == "owner"
    }

    async fn list_brokers(&self) -> Option<MetadataResponse> {
        Some(MetadataResponse::default().with_controller_id(3000.into()))
    }

    async fn describe_self(&self) -> Option<MetadataResponseBroker> {
        Some(MetadataResponseBroker::default().with_node_id(3000.into()))
    }

    fn delegation_token_owner(&self, token_id: &str) -> Option<KafkaPrincipal> {
        if token_id == "token" { Some(KafkaPrincipal::user("owner")) } else { None }
    }
}

fn scripted_exchange<'a>(
    client: &[u8],
    slot: &'a ConnectionSlot,
    lanes: &'a RequestLanes,
) -> (RequestExchange<'a, Box<dyn ConnectionStream>>, RequestCaller) {
    let stream = scripted_stream(client);
    let idle_max = ListenerLimits::default().idle_max;
    let principal = KafkaPrincipal::anonymous();
    let caller = RequestCaller { address: CLIENT, principal, token_authenticated: false, client_id: String::new() };
    let service = &RefusingService;
    let exchange =
        RequestExchange { stream, address: CLIENT, idle_max, slot, lanes, service, ticket_end: None, ban: None };
    (exchange, caller)
}

/// Decodes a frame without its length.
pub fn decode_request(frame: &[u8]) -> Option<Request> {
    Request::read(frame.to_vec().into()).ok().map(|(_, request)| request)
}

/// Serves a `client` at the controllers' own listener. With `requires_login` it must log in as `alice` with the password `secret`.
pub async fn serve_connection(client: &[u8], requires_login: bool) {
    let Ok((slot, _)) = ConnectionSlots::new(1, 1).take(CLIENT.ip()) else { return };
    let lanes = RequestLanes::default();
    let (exchange, caller) = scripted_exchange(client, &slot, &lanes);
    let login = OwnLogin::Plain([("alice".to_owned(), Secret::new("secret"))].into_iter().collect());
    let login = requires_login.then_some(&login);
    drop(authenticate_and_serve(exchange, caller, login).await);
}

/// Serves a `client` at a relay listener with SASL. `broker` has the bytes that a broker sends on each connection that
/// the controller opens: the first relays the client's requests, and the second asks who owns an OAuth token.
pub async fn relay_connection(client: &[u8], broker: [&[u8]; 2]) {
    let Ok((slot, _)) = ConnectionSlots::new(1, 1).take(CLIENT.ip()) else { return };
    let lanes = RequestLanes::default();
    let (exchange, caller) = scripted_exchange(client, &slot, &lanes);
    let broker = ScriptedBroker(Mutex::new(broker.into_iter().rev().map(scripted_stream).collect()));
    drop(super::relay::relay(exchange, caller, true, None, &broker).await);
}

/// The user of a certificate in DER, by rules of the kind that Kafka's documentation suggests.
pub fn map_certificate(certificate: &[u8]) -> Option<String> {
    static RULES: LazyLock<Result<PrincipalRules, kafka_config::ConfigError>> = LazyLock::new(|| {
        PrincipalRules::parse("RULE:^CN=(.*?),OU=(.*?),O=.*$/$1@$2/L,RULE:^.*CN=([a-z.]*).*$/$1/U,DEFAULT")
    });
    RULES.as_ref().ok()?.name_of(&super::subject::subject(certificate)?)
}
