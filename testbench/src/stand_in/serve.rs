//! A broker's listener.

use std::io;
use std::sync::Arc;

use broker_service::KafkaError;
use bytes::{BufMut as _, Bytes, BytesMut};
use kafka_protocol::messages::{
    AllocateProducerIdsRequest, AllocateProducerIdsResponse, AlterPartitionRequest, AlterPartitionResponse, ApiKey,
    ApiVersionsRequest, ApiVersionsResponse, BrokerId, DescribeConfigsRequest, DescribeConfigsResponse, FetchRequest,
    FetchResponse, InitProducerIdRequest, InitProducerIdResponse, LeaderAndIsrResponse, MetadataRequest,
    MetadataResponse, RequestHeader, ResponseHeader, StopReplicaResponse, UpdateMetadataResponse,
};
use kafka_protocol::protocol::{Decodable as _, Encodable, HeaderVersion, Request};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::fault::How;
use super::memory::Memory;
use super::settings::{api_versions, describe};
use super::{Broker, told};

/// Requests of at least this many bytes are read one after the other, and outside the runtime's threads.
const LARGE: usize = 1 << 20;

/// Accepts connections until it is dropped, which also closes them.
pub(super) async fn serve(broker: Arc<Broker>, listener: TcpListener) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => if let Ok((stream, _)) = accepted {
                let broker = Arc::clone(&broker);
                connections.spawn(async move {
                    if let Err(error) = converse(&broker, stream).await {
                        tracing::debug!(broker = broker.id.0, %error, "a connection to a stand-in has ended");
                    }
                });
            },
            Some(_) = connections.join_next() => {}
        }
    }
}

/// Answers requests one after the other.
async fn converse(broker: &Arc<Broker>, mut stream: TcpStream) -> io::Result<()> {
    loop {
        let length = usize::try_from(stream.read_i32().await?).map_err(io::Error::other)?;
        let is_large = length > LARGE;
        let turn = match is_large {
            true => broker.world.large.acquire().await.ok(),
            false => None,
        };
        let mut frame = vec![0; length];
        stream.read_exact(&mut frame).await?;
        let asked = Asked::read(frame.into()).map_err(io::Error::other)?;
        let how = broker.memory().fault_in_answering(asked.api);
        match how {
            Some(How::Ignored) => {
                // All later requests on this connection are blocked.
                tokio::io::copy(&mut stream, &mut tokio::io::sink()).await?;
                return Ok(());
            }
            Some(How::Late(by)) => sleep(by).await,
            _ => {}
        }
        let tells = [ApiKey::UpdateMetadata, ApiKey::LeaderAndIsr, ApiKey::StopReplica].contains(&asked.api);
        let answer = match is_large {
            true => {
                let broker = Arc::clone(broker);
                tokio::task::spawn_blocking(move || asked.answer(&broker)).await.map_err(io::Error::other)?
            }
            false => asked.answer(broker),
        };
        drop(turn);
        if tells {
            broker.world.was_told();
        }
        stream.write_all(&answer.map_err(io::Error::other)?).await?;
    }
}

/// A request, not decoded yet.
struct Asked {
    api: ApiKey,
    version: i16,
    correlation_id: i32,
    body: Bytes,
}

impl Asked {
    fn read(mut frame: Bytes) -> Result<Self, String> {
        // Every version of the header begins with the request's key and version.
        let start = *frame.first_chunk::<4>().ok_or("a request without a header")?;
        let [k0, k1, v0, v1] = start;
        let (key, version) = (i16::from_be_bytes([k0, k1]), i16::from_be_bytes([v0, v1]));
        let api = ApiKey::try_from(key).map_err(|()| format!("request {key} is not known"))?;
        let header = RequestHeader::decode(&mut frame, api.request_header_version(version));
        let correlation_id = header.map_err(|error| format!("{api:?}: {error}"))?.correlation_id;
        Ok(Self { api, version, correlation_id, body: frame })
    }

    /// The frame with the answer.
    fn answer(self, broker: &Broker) -> Result<Bytes, String> {
        if self.api == ApiKey::UpdateMetadata {
            return self.update_metadata(broker);
        }
        let memory = &mut *broker.memory();
        let error = KafkaError::UnknownServerError.code();
        match self.api {
            ApiKey::ApiVersions => {
                let refusal = ApiVersionsResponse::default().with_error_code(error);
                self.reply(memory, refusal, |_, _: &ApiVersionsRequest| api_versions())
            }
            ApiKey::DescribeConfigs => self.reply(
                memory,
                // This answer only has errors for each resource.
                DescribeConfigsResponse::default(),
                |memory, request: &DescribeConfigsRequest| describe(memory.own, request),
            ),
            ApiKey::Metadata => {
                // And this one only has errors for each topic.
                let refusal = MetadataResponse::default().with_controller_id(BrokerId(-1));
                self.reply(memory, refusal, |memory, request: &MetadataRequest| memory.metadata.answer(request))
            }
            ApiKey::Fetch => {
                let refusal = FetchResponse::default().with_error_code(error);
                self.reply(memory, refusal, |_, _: &FetchRequest| FetchResponse::default())
            }
            ApiKey::InitProducerId => {
                let refusal = InitProducerIdResponse::default().with_error_code(error);
                self.reply(memory, refusal, |memory, _: &InitProducerIdRequest| memory.init_producer_id())
            }
            ApiKey::LeaderAndIsr => {
                self.reply(memory, LeaderAndIsrResponse::default().with_error_code(error), Memory::leader_and_isr)
            }
            ApiKey::StopReplica => {
                self.reply(memory, StopReplicaResponse::default().with_error_code(error), Memory::stop_replica)
            }
            ApiKey::AlterPartition => {
                let refusal = AlterPartitionResponse::default().with_error_code(error);
                self.reply(memory, refusal, |memory, _: &AlterPartitionRequest| memory.alter_partition())
            }
            ApiKey::AllocateProducerIds => {
                let refusal = AllocateProducerIdsResponse::default().with_error_code(error);
                self.reply(memory, refusal, |memory, _: &AllocateProducerIdsRequest| memory.allocate_producer_ids())
            }
            other => Err(format!("a stand-in does not answer {other:?}")),
        }
    }

    /// All brokers get the same content, which takes long to decode.
    fn update_metadata(self, broker: &Broker) -> Result<Bytes, String> {
        if self.version != told::VERSION {
            return Err(format!("a stand-in only supports UpdateMetadata in version {}", told::VERSION));
        }
        let (epoch, told) = broker.world.hearsay.read(self.body.clone())?;
        let refusal = UpdateMetadataResponse::default().with_error_code(KafkaError::UnknownServerError.code());
        self.respond(&mut broker.memory(), refusal, |memory| memory.update_metadata(epoch, &told))
    }

    fn reply<R: Request>(
        mut self,
        memory: &mut Memory,
        refusal: R::Response,
        answer: impl FnOnce(&mut Memory, &R) -> R::Response,
    ) -> Result<Bytes, String> {
        let request = R::decode(&mut self.body, self.version);
        let request = request.map_err(|error| format!("{:?} in version {}: {error}", self.api, self.version))?;
        self.respond(memory, refusal, |memory| answer(memory, &request))
    }

    fn respond<A: Encodable + HeaderVersion>(
        self,
        memory: &mut Memory,
        refusal: A,
        answer: impl FnOnce(&mut Memory) -> A,
    ) -> Result<Bytes, String> {
        let failed = |error: &dyn std::fmt::Display| format!("{:?} in version {}: {error}", self.api, self.version);
        let response = match memory.fault_in_answering(self.api) {
            Some(How::Refused) => refusal,
            // Its changes are discarded with the copy.
            Some(How::Feigned) => answer(&mut memory.clone()),
            _ => answer(memory),
        };
        let mut content = BytesMut::new();
        let header = ResponseHeader::default().with_correlation_id(self.correlation_id);
        let written = header.encode(&mut content, A::header_version(self.version));
        written.and_then(|()| response.encode(&mut content, self.version)).map_err(|error| failed(&error))?;
        let mut frame = BytesMut::with_capacity(4 + content.len());
        frame.put_i32(i32::try_from(content.len()).map_err(|error| failed(&error))?);
        frame.put(content);
        Ok(frame.freeze())
    }
}
