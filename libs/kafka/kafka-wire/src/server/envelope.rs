//! Requests that brokers forward for their clients (KIP-590): an Envelope contains the whole request and the client's
//! identity.

use std::net::{IpAddr, SocketAddr};

use bytes::{Buf as _, Bytes};
use kafka_common::{KafkaError, KafkaPrincipal};
use kafka_protocol::messages::{DefaultPrincipalData, EnvelopeRequest, EnvelopeResponse};
use kafka_protocol::protocol::Decodable as _;

use super::api::{Request, Response, ResponseContext};
use super::connection::RequestCaller;
use super::refusal::ListenerRefusal;
use crate::guard::CheckedBytes;

/// The version of the encoded principal.
const PRINCIPAL_VERSION: i16 = 0;

/// A request that was forwarded.
#[derive(Debug)]
pub struct ForwardedRequest {
    response_context: ResponseContext,
    /// The request.
    pub request: Request,
    /// The client that sent it.
    pub caller: RequestCaller,
}

impl ForwardedRequest {
    /// Opens an envelope.
    ///
    /// # Errors
    /// INVALID_REQUEST: the envelope has no client address, or contains a request that is never forwarded.
    /// UNSUPPORTED_VERSION: the request can't be read, for whatever reason; the broker then knows that the envelope
    /// itself was valid (`EnvelopeUtils`). PRINCIPAL_DESERIALIZATION_FAILURE: the principal can't be read.
    pub fn open(envelope: EnvelopeRequest) -> Result<Self, KafkaError> {
        let ip = decode_address(&envelope.client_host_address).ok_or(KafkaError::InvalidRequest)?;
        let ForwardedIdentity { principal, token_authenticated } =
            envelope.request_principal.and_then(decode_identity).ok_or(KafkaError::PrincipalDeserializationFailure)?;
        let (response_context, request) = Request::read(envelope.request_data).map_err(|error| {
            tracing::info!(%error, "a forwarded request can't be answered");
            KafkaError::UnsupportedVersion
        })?;
        if !request.is_forwarded() {
            return Err(KafkaError::InvalidRequest);
        }

        let client_id = response_context.client_id.clone();
        let caller = RequestCaller { address: SocketAddr::new(ip, 0), principal, token_authenticated, client_id };
        Ok(Self { response_context, request, caller })
    }

    /// Describes the client and the request in an envelope that [`Self::open`] refuses with UNSUPPORTED_VERSION.
    /// Returns `None` if the request is not one that clients send.
    pub fn describe_unserved(envelope: &EnvelopeRequest) -> Option<ListenerRefusal> {
        let identity = decode_identity(envelope.request_principal.clone()?)?;
        let ip = decode_address(&envelope.client_host_address)?;
        ListenerRefusal::of_unserved(&envelope.request_data, ip, Some(&identity.principal))
    }

    /// The version of the request.
    pub fn version(&self) -> i16 {
        self.response_context.version
    }

    /// Wraps the response in an envelope.
    pub fn wrap_response(&self, answer: &Response) -> EnvelopeResponse {
        match answer.frame(&self.response_context) {
            // The frame without its length.
            Ok(frame) => EnvelopeResponse::default().with_response_data(Some(frame.slice(4..))),
            Err(reason) => {
                tracing::error!(request = self.request.name(), %reason, "a response can't be encoded");
                EnvelopeResponse::default()
                    .with_error_code(KafkaError::UnknownServerError.code())
                    .with_response_data(None)
            }
        }
    }
}

fn decode_address(bytes: &[u8]) -> Option<IpAddr> {
    <[u8; 4]>::try_from(bytes).map(IpAddr::from).or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()
}

/// Who the client is, according to the broker that forwards its request.
struct ForwardedIdentity {
    principal: KafkaPrincipal,
    /// Whether the client authenticated with a delegation token.
    token_authenticated: bool,
}

/// Decodes a principal in the format of `DefaultKafkaPrincipalBuilder`.
fn decode_identity(mut bytes: Bytes) -> Option<ForwardedIdentity> {
    if bytes.try_get_i16().ok()? != PRINCIPAL_VERSION {
        return None;
    }
    let mut bytes = CheckedBytes::new(bytes);
    let data = DefaultPrincipalData::decode(&mut bytes, PRINCIPAL_VERSION).ok()?;
    // An empty name is allowed, because a certificate may have an empty subject and identify its owner in other fields.
    if bytes.remaining() != 0 || data._type.is_empty() {
        return None;
    }
    let principal = KafkaPrincipal { kind: data._type.to_string(), name: data.name.to_string() };
    Some(ForwardedIdentity { principal, token_authenticated: data.token_authenticated })
}

#[cfg(test)]
mod tests {
    use bytes::{BufMut as _, BytesMut};
    use kafka_protocol::messages::{DeleteTopicsRequest, DeleteTopicsResponse, FetchRequest, RequestHeader};
    use kafka_protocol::protocol::{Encodable as _, HeaderVersion as _, StrBytes};

    use super::*;

    fn who(name: &str) -> Bytes {
        let mut bytes = BytesMut::new();
        bytes.put_i16(0);
        let data = DefaultPrincipalData::default()
            .with_type(StrBytes::from_static_str("User"))
            .with_name(StrBytes::from_string(name.to_owned()))
            .with_token_authenticated(true);
        data.encode(&mut bytes, 0).unwrap();
        bytes.freeze()
    }

    fn inner<R: kafka_protocol::protocol::Request>(request: &R, version: i16) -> Bytes {
        let header = RequestHeader::default()
            .with_request_api_key(R::KEY)
            .with_request_api_version(version)
            .with_correlation_id(9)
            .with_client_id(None);
        let mut bytes = BytesMut::new();
        header.encode(&mut bytes, R::header_version(version)).unwrap();
        request.encode(&mut bytes, version).unwrap();
        bytes.freeze()
    }

    fn envelope(data: Bytes) -> EnvelopeRequest {
        EnvelopeRequest::default()
            .with_request_data(data)
            .with_request_principal(Some(who("alice")))
            .with_client_host_address(Bytes::from_static(&[10, 0, 0, 7]))
    }

    #[test]
    fn a_client_is_answered_as_it_asked_whatever_the_version() {
        for version in 1..=6 {
            let forwarded = ForwardedRequest::open(envelope(inner(&DeleteTopicsRequest::default(), version))).unwrap();
            assert_eq!(forwarded.version(), version);
            assert_eq!(forwarded.caller.principal, KafkaPrincipal::user("alice"));
            assert_eq!(forwarded.caller.address.ip().to_string(), "10.0.0.7");
            assert!(forwarded.caller.token_authenticated);
            let answer = Response::DeleteTopics(DeleteTopicsResponse::default());
            let closed = forwarded.wrap_response(&answer);
            let mut body = closed.response_data.unwrap();
            let header = kafka_protocol::messages::ResponseHeader::decode(
                &mut body,
                DeleteTopicsResponse::header_version(version),
            );
            assert_eq!(header.unwrap().correlation_id, 9);
            assert_eq!(DeleteTopicsResponse::decode(&mut body, version).unwrap(), DeleteTopicsResponse::default());
        }
    }

    #[test]
    fn an_envelope_that_is_none_says_what_is_wrong() {
        let sound = || envelope(inner(&DeleteTopicsRequest::default(), 6));
        let request = inner(&DeleteTopicsRequest::default(), 6);
        let mut unknown_version = BytesMut::from(&request[..]);
        unknown_version[3] = 99;
        let cases = [
            (envelope(Bytes::new()), KafkaError::UnsupportedVersion),
            (envelope(request.slice(..request.len() - 1)), KafkaError::UnsupportedVersion),
            (envelope(unknown_version.freeze()), KafkaError::UnsupportedVersion),
            // These are never forwarded, because a client could act as a broker.
            (envelope(inner(&FetchRequest::default(), 17)), KafkaError::InvalidRequest),
            (envelope(inner(&EnvelopeRequest::default(), 0)), KafkaError::InvalidRequest),
            (sound().with_client_host_address(Bytes::from_static(&[1, 2, 3])), KafkaError::InvalidRequest),
            (sound().with_request_principal(None), KafkaError::PrincipalDeserializationFailure),
            (
                sound().with_request_principal(Some(Bytes::from_static(&[0, 1]))),
                KafkaError::PrincipalDeserializationFailure,
            ),
        ];
        for (at, (envelope, expected)) in cases.into_iter().enumerate() {
            assert_eq!(ForwardedRequest::open(envelope).unwrap_err(), expected, "case {at}");
        }
        let nameless = ForwardedRequest::open(sound().with_request_principal(Some(who("")))).unwrap();
        assert_eq!(nameless.caller.principal, KafkaPrincipal::user(""), "a certificate's subject may be empty");
    }
}
