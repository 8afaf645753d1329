//! A connection to a broker, secured or not, with one request at a time.

use std::io;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use kafka_config::BrokerRelease;
use kafka_protocol::messages::{ApiKey, RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable as _, HeaderVersion, Request};
use metadata_core::id::NodeId;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::SemaphorePermit;
use tokio::time::{Instant, timeout};

use crate::convert::text;
use crate::error::ChannelError;
use crate::frame::encode_frame;
use crate::guard::decode_response;
use crate::network::ConnectionStream;

/// A broker responds within this time, or the request is retried (Kafka: `controller.socket.timeout.ms`).
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// A broker that takes longer than this to receive a request loses its large-request permit, so that others need not wait.
const PERMIT_HOLD_MAX: Duration = Duration::from_secs(5);

/// The default for responses that have an entry for each partition.
const PARTITIONS_BYTES_MAX: usize = 16 << 20;

/// The largest of the other responses has all settings of a broker, in about 100 KiB.
const SMALL_RESPONSE_BYTES_MAX: usize = 2 << 20;

/// A step of a login has a few hundred bytes.
const SASL_RESPONSE_BYTES_MAX: usize = 64 << 10;

/// A connection to a broker, with one request at a time.
pub struct BrokerLink {
    stream: Box<dyn ConnectionStream>,
    correlation_id: i32,
    /// When the SASL session ends, after which the broker accepts no more requests (`connections.max.reauth.ms`).
    pub session_expires_at: Option<Instant>,
    /// How long to wait for a response.
    pub response_timeout: Duration,
    /// The limit for responses that have an entry for each partition.
    pub(super) partitions_bytes_max: usize,
    /// The broker's release, cached after the first request. It can't change, because a restart ends the connection.
    pub(super) release: Option<BrokerRelease>,
}

impl BrokerLink {
    /// Sends over a stream that is already connected, with the default limits.
    pub fn new(stream: Box<dyn ConnectionStream>) -> Self {
        Self {
            stream,
            correlation_id: 0,
            session_expires_at: None,
            response_timeout: RESPONSE_TIMEOUT,
            partitions_bytes_max: PARTITIONS_BYTES_MAX,
            release: None,
        }
    }

    /// Sends a request, and reads the response.
    ///
    /// # Errors
    /// No response arrived in time, or it can't be read. The connection can't be used any more.
    pub async fn ask<R>(&mut self, request: &R, version: i16, own_id: NodeId) -> Result<R::Response, ChannelError>
    where
        R: Request,
        R::Response: Decodable + HeaderVersion,
    {
        let mut answers = self.ask_pipelined(std::slice::from_ref(request), version, own_id).await?;
        answers.pop().ok_or_else(|| ChannelError::Transient("it sent no response".to_owned()))
    }

    /// Sends all requests before it reads the first response, which saves a round trip for each.
    ///
    /// # Errors
    /// As [`Self::ask`]. Some of the requests may have taken effect.
    pub(super) async fn ask_pipelined<R>(
        &mut self,
        requests: &[R],
        version: i16,
        own_id: NodeId,
    ) -> Result<Vec<R::Response>, ChannelError>
    where
        R: Request,
        R::Response: Decodable + HeaderVersion,
    {
        let time_limit = self.response_timeout;
        let exchange = async {
            let mut expected_id = self.correlation_id;
            for request in requests {
                self.correlation_id = self.correlation_id.wrapping_add(1);
                let frame = encode_request(request, version, self.correlation_id, own_id)?;
                let written = self.stream.write_all(&frame).await;
                self.detect_tls_alert(written).await?;
            }
            // TLS may buffer what was written.
            let written = self.stream.flush().await;
            self.detect_tls_alert(written).await?;

            let mut answers = Vec::new();
            for _ in requests {
                expected_id = expected_id.wrapping_add(1);
                answers.push(parse_response::<R>(self.read::<R>().await?, version, expected_id)?);
            }
            Ok(answers)
        };
        limit_time::<R, _>(time_limit, exchange).await
    }

    /// Like [`Self::ask`], for a request whose body is already encoded. `permit` allows a large request to be sent.
    /// It is released as soon as the request is written, or earlier if writing takes too long.
    pub async fn ask_encoded<R>(
        &mut self,
        body: &[Bytes],
        permit: Option<SemaphorePermit<'_>>,
        version: i16,
        own_id: NodeId,
    ) -> Result<R::Response, ChannelError>
    where
        R: Request,
        R::Response: Decodable + HeaderVersion,
    {
        let time_limit = self.response_timeout;
        let exchange = async {
            self.correlation_id = self.correlation_id.wrapping_add(1);
            let header = encode_header::<R>(version, self.correlation_id, own_id)?;
            let length = header.len() + body.iter().map(Bytes::len).sum::<usize>();
            let length = u32::try_from(length).map_err(|error| error.to_string())?;

            let written = {
                let writing = async {
                    self.stream.write_all(&length.to_be_bytes()).await?;
                    self.stream.write_all(&header).await?;
                    for part in body {
                        self.stream.write_all(part).await?;
                    }
                    self.stream.flush().await
                };
                tokio::pin!(writing);
                let result_in_time = timeout(PERMIT_HOLD_MAX, &mut writing).await;
                drop(permit);
                match result_in_time {
                    Ok(written) => written,
                    Err(_) => writing.await,
                }
            };
            self.detect_tls_alert(written).await?;

            parse_response::<R>(self.read::<R>().await?, version, self.correlation_id)
        };
        limit_time::<R, _>(time_limit, exchange).await
    }

    /// Passes on the result of a write, but replaces its error with the broker's TLS alert if there is one.
    ///
    /// A broker that refuses our certificate sends an alert and closes the connection. A write in progress then fails
    /// with an error that does not say why, but the alert can still be read.
    async fn detect_tls_alert(&mut self, written: io::Result<()>) -> Result<(), ChannelError> {
        let Err(error) = written else { return Ok(()) };
        match self.stream.read_u8().await.map_err(ChannelError::from) {
            Err(alert @ ChannelError::Refused(_)) => Err(alert),
            _ => Err(error.into()),
        }
    }

    /// Reads a response, without its length.
    async fn read<R: Request>(&mut self) -> Result<Bytes, ChannelError> {
        let length = self.stream.read_u32().await?;
        if length as usize > self.limit_for::<R>() {
            return Err("its response is larger than any valid one".to_owned().into());
        }

        // The buffer grows with what arrives, not with what is announced.
        let mut bytes = Vec::new();
        let received = (&mut self.stream).take(length.into()).read_to_end(&mut bytes).await?;
        if received < length as usize {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }
        Ok(bytes.into())
    }

    /// The largest response to `R` that is accepted. It is kept low, because decoding takes up to twenty times the
    /// size.
    fn limit_for<R: Request>(&self) -> usize {
        use ApiKey::{
            DescribeLogDirs, Fetch, LeaderAndIsr, ListGroups, ListOffsets, Metadata, OffsetFetch, OffsetForLeaderEpoch,
            SaslAuthenticate, SaslHandshake, StopReplica,
        };
        match ApiKey::try_from(R::KEY) {
            Ok(
                DescribeLogDirs | Fetch | LeaderAndIsr | ListGroups | ListOffsets | Metadata | OffsetFetch
                | OffsetForLeaderEpoch | StopReplica,
            ) => self.partitions_bytes_max,
            Ok(SaslHandshake | SaslAuthenticate) => SASL_RESPONSE_BYTES_MAX,
            _ => SMALL_RESPONSE_BYTES_MAX,
        }
    }
}

/// Applies the time limit to `asking`.
async fn limit_time<R: Request, T>(
    time_limit: Duration,
    asking: impl Future<Output = Result<T, ChannelError>>,
) -> Result<T, ChannelError> {
    timeout(time_limit, asking).await.unwrap_or_else(|_| {
        let name = match ApiKey::try_from(R::KEY) {
            Ok(key) => format!("{key:?}"),
            Err(()) => format!("request {}", R::KEY),
        };
        Err(ChannelError::Transient(format!("it did not respond to {name} within {} s", time_limit.as_secs())))
    })
}

/// The header of a request. The client id is the controller's node id, as in Kafka.
fn encode_header<R: Request>(version: i16, correlation_id: i32, own_id: NodeId) -> Result<BytesMut, ChannelError> {
    let header = RequestHeader::default()
        .with_request_api_key(R::KEY)
        .with_request_api_version(version)
        .with_correlation_id(correlation_id)
        .with_client_id(Some(text(&own_id.to_string())));
    let mut bytes = BytesMut::new();
    header.encode(&mut bytes, R::header_version(version)).map_err(ChannelError::transient)?;
    Ok(bytes)
}

/// Encodes a request as a frame: length, header and body.
fn encode_request<R: Request>(
    request: &R,
    version: i16,
    correlation_id: i32,
    own_id: NodeId,
) -> Result<Bytes, ChannelError> {
    let header = encode_header::<R>(version, correlation_id, own_id)?;
    encode_frame(|frame| {
        frame.extend_from_slice(&header);
        request.encode(frame, version).map_err(crate::error::ConnectionError::new)
    })
    .map_err(ChannelError::from)
}

fn parse_response<R: Request>(
    mut bytes: Bytes,
    version: i16,
    correlation_id: i32,
) -> Result<R::Response, ChannelError> {
    let unreadable = |reason: String| ChannelError::Transient(format!("its response can't be read: {reason}"));
    let header = ResponseHeader::decode(&mut bytes, R::Response::header_version(version));
    let header = header.map_err(|error| unreadable(error.to_string()))?;
    if header.correlation_id != correlation_id {
        return Err(unreadable(format!("it has correlation id {} instead of {correlation_id}", header.correlation_id)));
    }
    decode_response::<R>(bytes, version).map_err(|error| unreadable(error.to_string()))
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::metadata_response::{MetadataResponsePartition, MetadataResponseTopic};
    use kafka_protocol::messages::{DescribeConfigsRequest, MetadataRequest, MetadataResponse};

    use super::*;
    use crate::convert::topic_name;

    const VERSION: i16 = 12;

    fn answer_of(response: &MetadataResponse) -> Bytes {
        let framed = encode_frame(|frame| {
            let header = ResponseHeader::default().with_correlation_id(7);
            let written = header.encode(frame, MetadataResponse::header_version(VERSION));
            written.and_then(|()| response.encode(frame, VERSION)).map_err(crate::error::ConnectionError::new)
        });
        framed.unwrap().slice(4..)
    }

    /// A request with this many fields is refused.
    #[test]
    fn a_broker_that_knows_seventy_thousand_partitions_is_understood() {
        let partition = |index| MetadataResponsePartition::default().with_partition_index(index);
        let topic = MetadataResponseTopic::default().with_partitions((0..70_000).map(partition).collect());
        let response = MetadataResponse::default().with_topics(vec![topic.with_name(Some(topic_name("orders")))]);
        assert_eq!(parse_response::<MetadataRequest>(answer_of(&response), VERSION, 7), Ok(response));
    }

    #[test]
    fn an_answer_that_claims_more_than_it_has_takes_no_memory() {
        let whole = answer_of(&MetadataResponse::default());
        // Correlation id, tags of the header, throttle time, and then the number of brokers.
        let claim = [&whole[..9], &[0xff, 0xff, 0xff, 0xff, 0x0f]].concat();
        let refused = parse_response::<MetadataRequest>(claim.into(), VERSION, 7).unwrap_err();
        assert!(refused.to_string().starts_with("its response can't be read"), "{refused}");
    }

    #[tokio::test]
    async fn only_a_response_about_partitions_may_be_large() {
        let announcing = || {
            let length = u32::try_from(SMALL_RESPONSE_BYTES_MAX + 1).unwrap().to_be_bytes();
            BrokerLink::new(Box::new(tokio::io::join(io::Cursor::new(length), tokio::io::sink())))
        };
        let is_too_large = |error: ChannelError| error.to_string().contains("larger than any valid one");
        let settings = DescribeConfigsRequest::default();
        assert!(is_too_large(announcing().ask(&settings, 1, NodeId(1)).await.unwrap_err()));
        let topics = MetadataRequest::default();
        assert!(!is_too_large(announcing().ask(&topics, VERSION, NodeId(1)).await.unwrap_err()));
        let replicas = kafka_protocol::messages::DescribeLogDirsRequest::default();
        assert!(!is_too_large(announcing().ask(&replicas, 2, NodeId(1)).await.unwrap_err()));
    }
}
