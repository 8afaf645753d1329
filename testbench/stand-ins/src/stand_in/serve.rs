//! A broker's listener.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use diagnostics::Failure;
use kafka_common::KafkaError;
use kafka_protocol::messages::{
    AllocateProducerIdsRequest, AllocateProducerIdsResponse, AlterPartitionRequest, AlterPartitionResponse, ApiKey,
    ApiVersionsRequest, ApiVersionsResponse, BrokerId, DescribeConfigsRequest, DescribeConfigsResponse,
    DescribeLogDirsRequest, DescribeLogDirsResponse, FetchRequest, FetchResponse, InitProducerIdRequest,
    InitProducerIdResponse, LeaderAndIsrResponse, MetadataRequest, MetadataResponse, StopReplicaResponse,
    UpdateMetadataResponse,
};
use kafka_protocol::protocol::Request;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::fault::FaultBehaviour;
use super::frame::RequestFrame;
use super::memory::BrokerMemory;
use super::{StandInBroker, update_cache};

/// Requests of at least this many bytes are read one after the other, and outside the runtime's threads.
const LARGE: usize = 1 << 20;

/// Accepts connections until it is dropped, which also closes them.
pub(super) async fn serve(broker: Arc<StandInBroker>, listener: TcpListener) {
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
async fn converse(broker: &Arc<StandInBroker>, mut stream: TcpStream) -> io::Result<()> {
    loop {
        let length = usize::try_from(stream.read_i32().await?).map_err(io::Error::other)?;
        let is_large = length > LARGE;
        let turn = if is_large { broker.world.large.acquire().await.ok() } else { None };
        let mut frame = vec![0; length];
        stream.read_exact(&mut frame).await?;
        let asked = RequestFrame::read(frame.into()).map_err(io::Error::other)?;
        let how = broker.memory().fault_in_answering(asked.api);
        match how {
            Some(FaultBehaviour::Ignored) => {
                // All later requests on this connection are blocked.
                tokio::io::copy(&mut stream, &mut tokio::io::sink()).await?;
                return Ok(());
            }
            Some(FaultBehaviour::Late(by)) => sleep(by).await,
            _ => {}
        }
        let tells = [ApiKey::UpdateMetadata, ApiKey::LeaderAndIsr, ApiKey::StopReplica].contains(&asked.api);
        let answer = if is_large {
            let broker = Arc::clone(broker);
            tokio::task::spawn_blocking(move || asked.answer_for(&broker)).await.map_err(io::Error::other)?
        } else {
            asked.answer_for(broker)
        };
        drop(turn);
        if tells {
            broker.world.note_update();
        }
        stream.write_all(&answer.map_err(io::Error::other)?).await?;
    }
}

impl RequestFrame {
    /// The frame with the answer.
    fn answer_for(self, broker: &StandInBroker) -> Result<Bytes, Failure> {
        if self.api == ApiKey::UpdateMetadata {
            return self.update_metadata(broker);
        }
        let memory = &mut *broker.memory();
        let error = KafkaError::UnknownServerError.code();
        match self.api {
            ApiKey::ApiVersions => {
                let refusal = ApiVersionsResponse::default().with_error_code(error);
                self.reply(memory, refusal, |memory, _: &ApiVersionsRequest| memory.description.list_versions())
            }
            ApiKey::DescribeConfigs => self.reply(
                memory,
                // This answer only has errors for each resource.
                DescribeConfigsResponse::default(),
                |memory, request: &DescribeConfigsRequest| memory.description.list_settings(memory.own, request),
            ),
            ApiKey::DescribeLogDirs => {
                self.reply(memory, DescribeLogDirsResponse::default(), |memory, _: &DescribeLogDirsRequest| {
                    memory.replicas.describe()
                })
            }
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
            ApiKey::LeaderAndIsr => self.reply(
                memory,
                LeaderAndIsrResponse::default().with_error_code(error),
                BrokerMemory::handle_leader_and_isr,
            ),
            ApiKey::StopReplica => {
                self.reply(memory, StopReplicaResponse::default().with_error_code(error), BrokerMemory::stop_replica)
            }
            ApiKey::AlterPartition => {
                let refusal = AlterPartitionResponse::default().with_error_code(error);
                self.reply(memory, refusal, |memory, _: &AlterPartitionRequest| memory.alter_partition())
            }
            ApiKey::AllocateProducerIds => {
                let refusal = AllocateProducerIdsResponse::default().with_error_code(error);
                self.reply(memory, refusal, |memory, _: &AllocateProducerIdsRequest| memory.allocate_producer_ids())
            }
            other => Err(Failure::failed(format!("a stand-in does not answer {other:?}"))),
        }
    }

    /// All brokers get the same content, which takes long to decode.
    fn update_metadata(self, broker: &StandInBroker) -> Result<Bytes, Failure> {
        if self.version != update_cache::VERSION {
            return Err(Failure::failed(format!(
                "a stand-in only supports UpdateMetadata in version {}",
                update_cache::VERSION
            )));
        }
        let (epoch, told) = broker.world.hearsay.read(self.body.clone())?;
        let refusal = UpdateMetadataResponse::default().with_error_code(KafkaError::UnknownServerError.code());
        self.frame(&respond(self.api, &mut broker.memory(), refusal, |memory| memory.update_metadata(epoch, &told)))
    }

    fn reply<R: Request>(
        self,
        memory: &mut BrokerMemory,
        refusal: R::Response,
        answer: impl FnOnce(&mut BrokerMemory, &R) -> R::Response,
    ) -> Result<Bytes, Failure> {
        let api = self.api;
        self.answer(|request: R| respond(api, memory, refusal, |memory| answer(memory, &request)))
    }
}

/// The response of a broker that may have a fault.
fn respond<A>(api: ApiKey, memory: &mut BrokerMemory, refusal: A, answer: impl FnOnce(&mut BrokerMemory) -> A) -> A {
    match memory.fault_in_answering(api) {
        Some(FaultBehaviour::Refused) => refusal,
        // Its changes are discarded with the copy.
        Some(FaultBehaviour::Feigned) => answer(&mut memory.clone()),
        _ => answer(memory),
    }
}
