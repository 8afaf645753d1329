//! Sends Kafka requests over TCP, one at a time. It implements only the part of the protocol that is used with real
//! Kafka.

use std::net::Ipv4Addr;
use std::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use diagnostics::Failure;
use kafka_config::split_address;
use kafka_protocol::messages::{RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable as _, Encodable as _, HeaderVersion as _, Request, StrBytes};
use kafka_wire::network::{ConnectionStream, NetworkTransport, TcpTransport};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpSocket;
use tokio::time::timeout;

/// How long to wait for an answer.
const ANSWER_MAX: Duration = Duration::from_secs(30);

/// Largest accepted answer, in bytes.
const ANSWER_SIZE_MAX: usize = 16 << 20;

/// The client id in our requests.
const CLIENT_ID: &str = "xtask-interop";

/// The listener at `host:port` on this machine, without TLS or a login.
pub fn loopback_endpoint(address: &str) -> Result<metadata_core::image::ListenerEndpoint, Failure> {
    let (_, port) = split_address(address).ok_or_else(|| Failure::failed("it is not host:port"))?;
    Ok(metadata_core::image::ListenerEndpoint { host: "localhost".to_owned(), port, security_protocol: 0 })
}

/// The loopback interface, with connections that come from this address, such as 127.0.0.9.
#[derive(Debug)]
pub struct LoopbackFrom(pub Ipv4Addr);

#[async_trait::async_trait]
impl NetworkTransport for LoopbackFrom {
    async fn connect(&self, _: &str, port: u16) -> std::io::Result<Box<dyn ConnectionStream>> {
        let socket = TcpSocket::new_v4()?;
        socket.bind((self.0, 0).into())?;
        let stream = socket.connect((Ipv4Addr::LOCALHOST, port).into()).await?;
        stream.set_nodelay(true)?;
        Ok(Box::new(stream))
    }

    async fn listen(&self, address: &str) -> std::io::Result<Box<dyn kafka_wire::network::NetworkListener>> {
        TcpTransport.listen(address).await
    }
}

/// A connection to a broker or a controller.
pub struct KafkaConnection {
    stream: Box<dyn ConnectionStream>,
    correlation_id: i32,
}

impl KafkaConnection {
    /// Connects without TLS or authentication.
    ///
    /// # Errors
    /// There is no connection within half a minute.
    pub async fn open(address: &str) -> Result<Self, Failure> {
        Self::open_in(&TcpTransport, address).await
    }

    /// The same from another address of the loopback interface, to a server on this machine.
    pub async fn open_from(source: Ipv4Addr, address: &str) -> Result<Self, Failure> {
        Self::open_in(&LoopbackFrom(source), address).await
    }

    /// The same in any network.
    pub async fn open_in(network: &dyn NetworkTransport, address: &str) -> Result<Self, Failure> {
        let failed = |reason: String| Failure::failed(format!("no connection with {address}: {reason}"));
        let (host, port) = split_address(address).ok_or_else(|| failed("it is not host:port".to_owned()))?;
        let connecting = network.connect(host, port);
        let stream = match timeout(ANSWER_MAX, connecting).await {
            Ok(connected) => connected.map_err(|error| failed(error.to_string()))?,
            Err(_) => return Err(failed(format!("none within {} s", ANSWER_MAX.as_secs()))),
        };
        Ok(Self::over(stream))
    }

    /// A connection over a stream that is open already.
    pub fn over(stream: Box<dyn ConnectionStream>) -> Self {
        Self { stream, correlation_id: 0 }
    }

    /// The stream, for bytes that no correct client sends.
    pub fn into_stream(self) -> Box<dyn ConnectionStream> {
        self.stream
    }

    /// Sends a request in the given version and waits for its answer, which has the same version.
    ///
    /// # Errors
    /// There is no answer within half a minute, or it can't be read. The connection can't be used afterwards.
    pub async fn ask<R: Request>(&mut self, request: &R, version: i16) -> Result<R::Response, Failure> {
        self.correlation_id += 1;
        let frame = request_frame(request, version, self.correlation_id)?;
        let asking = async {
            self.stream.write_all(&frame).await?;
            let size = usize::try_from(self.stream.read_i32().await?).unwrap_or(usize::MAX);
            if size > ANSWER_SIZE_MAX {
                return Ok(Err(Failure::failed(format!("an answer of {size} bytes"))));
            }
            let mut answer = vec![0; size];
            self.stream.read_exact(&mut answer).await?;
            Ok::<_, std::io::Error>(Ok(Bytes::from(answer)))
        };
        let key = R::KEY;
        match timeout(ANSWER_MAX, asking).await {
            Ok(Ok(answer)) => response::<R>(answer?, version, self.correlation_id),
            Ok(Err(error)) => Err(Failure::failed(format!("request {key}: {error}"))),
            Err(_) => Err(Failure::failed(format!("request {key}: no answer within {} s", ANSWER_MAX.as_secs()))),
        }
    }
}

/// Encodes a request with its length and header.
pub fn request_frame<R: Request>(request: &R, version: i16, correlation_id: i32) -> Result<Bytes, Failure> {
    let key = R::KEY;
    let failed = |error: &dyn std::fmt::Display| {
        Failure::failed(format!("request {key} can't be encoded in version {version}: {error}"))
    };
    let header = RequestHeader::default()
        .with_request_api_key(key)
        .with_request_api_version(version)
        .with_correlation_id(correlation_id)
        .with_client_id(Some(StrBytes::from_static_str(CLIENT_ID)));
    let mut content = BytesMut::new();
    header.encode(&mut content, R::header_version(version)).map_err(|error| failed(&error))?;
    request.encode(&mut content, version).map_err(|error| failed(&error))?;
    let mut frame = BytesMut::with_capacity(4 + content.len());
    frame.put_i32(i32::try_from(content.len()).map_err(|error| failed(&error))?);
    frame.put(content);
    Ok(frame.freeze())
}

fn response<R: Request>(mut answer: Bytes, version: i16, correlation_id: i32) -> Result<R::Response, Failure> {
    let key = R::KEY;
    let failed =
        |error: &dyn std::fmt::Display| Failure::failed(format!("the answer to request {key} can't be read: {error}"));
    let header = ResponseHeader::decode(&mut answer, R::Response::header_version(version));
    let header = header.map_err(|error| failed(&error))?;
    if header.correlation_id != correlation_id {
        return Err(failed(&format_args!("it is the answer to {}", header.correlation_id)));
    }
    let response = R::Response::decode(&mut answer, version).map_err(|error| failed(&error))?;
    match answer.remaining() {
        0 => Ok(response),
        rest => Err(failed(&format_args!("{rest} bytes too many"))),
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::BrokerRegistrationRequest;

    use super::*;

    /// An answer from Kafka 3.9.2, with broker epoch 18.
    const ANSWER: [u8; 20] = [0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 18, 0];

    #[test]
    fn a_request_has_its_length_and_a_flexible_header() {
        let frame = request_frame(&BrokerRegistrationRequest::default(), 4, 7).unwrap();
        assert_eq!(frame.len(), 4 + usize::try_from(i32::from_be_bytes(frame[..4].try_into().unwrap())).unwrap());
        let header = [&[0, 62, 0, 4, 0, 0, 0, 7, 0, 13][..], CLIENT_ID.as_bytes(), &[0]].concat();
        assert_eq!(frame[4..4 + header.len()], header);
    }

    #[test]
    fn an_answer_is_read_whole_and_only_if_it_is_the_one_waited_for() {
        let read = |bytes: &[u8], id| response::<BrokerRegistrationRequest>(Bytes::copy_from_slice(bytes), 4, id);
        let answer = read(&ANSWER, 1).unwrap();
        assert_eq!((answer.error_code, answer.broker_epoch), (0, 18));
        assert!(read(&ANSWER, 2).unwrap_err().to_string().contains("it is the answer to 1"));
        assert!(read(&ANSWER[..19], 1).is_err());
        assert!(read(&[&ANSWER[..], &[0]].concat(), 1).unwrap_err().to_string().contains("1 bytes too many"));
        assert!(read(&[], 1).is_err());
    }
}
