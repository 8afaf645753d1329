//! The frames of a request to a broker, and of its response.

use bytes::{BufMut as _, Bytes, BytesMut};
use diagnostics::Failure;
use kafka_protocol::messages::{ApiKey, RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable as _, Encodable, HeaderVersion, Request};

/// A request, not decoded yet.
pub struct RequestFrame {
    /// The kind of request.
    pub api: ApiKey,
    pub(super) version: i16,
    correlation_id: i32,
    pub(super) body: Bytes,
}

impl RequestFrame {
    /// Reads the header of a frame, which is without its length.
    pub fn read(mut frame: Bytes) -> Result<Self, Failure> {
        // Every version of the header begins with the request's key and version.
        let start = *frame.first_chunk::<4>().ok_or_else(|| Failure::failed("a request without a header"))?;
        let [k0, k1, v0, v1] = start;
        let key = i16::from_be_bytes([k0, k1]);
        let version = i16::from_be_bytes([v0, v1]);
        let api = ApiKey::try_from(key).map_err(|()| Failure::failed(format!("request {key} is not known")))?;
        let header = RequestHeader::decode(&mut frame, api.request_header_version(version));
        let correlation_id = header.map_err(|error| Failure::failed(format!("{api:?}: {error}")))?.correlation_id;
        Ok(Self { api, version, correlation_id, body: frame })
    }

    fn failed(&self, error: impl std::fmt::Display) -> Failure {
        Failure::failed(format!("{:?} in version {}: {error}", self.api, self.version))
    }

    /// Decodes the request, and returns the frame of the response that `answer` gives.
    pub fn answer<R: Request>(mut self, answer: impl FnOnce(R) -> R::Response) -> Result<Bytes, Failure> {
        let request = R::decode(&mut self.body, self.version).map_err(|error| self.failed(error))?;
        self.frame(&answer(request))
    }

    /// The frame of a response to this request, with its length.
    pub(super) fn frame<A: Encodable + HeaderVersion>(&self, response: &A) -> Result<Bytes, Failure> {
        let mut content = BytesMut::new();
        let header = ResponseHeader::default().with_correlation_id(self.correlation_id);
        let written = header.encode(&mut content, A::header_version(self.version));
        written.and_then(|()| response.encode(&mut content, self.version)).map_err(|error| self.failed(error))?;
        let mut frame = BytesMut::with_capacity(4 + content.len());
        frame.put_i32(i32::try_from(content.len()).map_err(|error| self.failed(error))?);
        frame.put(content);
        Ok(frame.freeze())
    }
}
