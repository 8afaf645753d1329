//! Encodes an UpdateMetadata request once for all brokers, and keeps the bytes until it has been sent to all of them.
//! The request takes 50 MB for a million partitions, and differs only in the eight bytes of the broker epoch.

use std::ops::Range;
use std::sync::{Arc, Weak};

use bytes::{Bytes, BytesMut};
use kafka_protocol::protocol::Encodable as _;
use kafka_wire::error::ChannelError;
use metadata_core::id::NodeId;
use migration::propagate::{
    BrokerRequest, LeaderAndIsrRequest, RequestStamp, RequestType, StopReplicaRequest, UpdateMetadataRequest,
};
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use super::requests::{broker_epoch, update_metadata};

/// Where `BrokerEpoch` is in the body. Only the newest version has `IsKRaftController` before it.
fn epoch_range(version: i16) -> Range<usize> {
    if version == UpdateMetadataRequest::VERSION { 9..17 } else { 8..16 }
}

/// A request for all brokers of one kind, and its bytes once they are needed.
#[derive(Debug)]
pub(super) struct EncodedUpdate {
    request: UpdateMetadataRequest,
    /// The request, encoded in the version for brokers before Kafka 3.4.
    old_version_bytes: OnceCell<Bytes>,
    /// The request, encoded in the newest version.
    newest_version_bytes: OnceCell<Bytes>,
}

impl EncodedUpdate {
    /// Whether `request` differs from the encoded one at most in the broker epoch.
    fn can_be_shared_with(&self, request: &UpdateMetadataRequest) -> bool {
        let cached = &self.request;
        let has_same_content =
            Arc::ptr_eq(&cached.topics, &request.topics) && Arc::ptr_eq(&cached.live_brokers, &request.live_brokers);
        let has_same_sender =
            cached.stamp.controller == request.stamp.controller && cached.stamp.mode == request.stamp.mode;
        has_same_content && has_same_sender && cached.request_type == request.request_type
    }

    /// Whether the request has the full state, or only changes.
    pub(super) fn request_type(&self) -> RequestType {
        self.request.request_type
    }

    /// The body for the broker with this stamp, in three parts: the bytes before its epoch, the epoch, and the rest.
    pub(super) async fn encode_body_for(
        self: &Arc<Self>,
        stamp: RequestStamp,
        version: i16,
    ) -> Result<[Bytes; 3], ChannelError> {
        let encode = async || {
            let this = Arc::clone(self);
            // Encoding a large request on the async runtime would delay responses to brokers and operators.
            let encoding = tokio::task::spawn_blocking(move || this.encode(version));
            encoding.await.map_err(ChannelError::transient)?
        };
        let slot = if version == UpdateMetadataRequest::VERSION {
            &self.newest_version_bytes
        } else {
            &self.old_version_bytes
        };
        let bytes = slot.get_or_try_init(encode).await?;
        let Range { start, end } = epoch_range(version);
        let epoch = Bytes::copy_from_slice(&broker_epoch(stamp).to_be_bytes());
        Ok([bytes.slice(..start), epoch, bytes.slice(end..)])
    }

    fn encode(&self, version: i16) -> Result<Bytes, ChannelError> {
        let mut bytes = BytesMut::new();
        let encoded = update_metadata(&self.request).encode(&mut bytes, version);
        encoded.map_err(ChannelError::transient)?;
        Ok(bytes.freeze())
    }
}

/// The requests that are on their way to any broker.
#[derive(Debug, Default)]
pub(super) struct EncodingCache(Mutex<Vec<Weak<EncodedUpdate>>>);

impl EncodingCache {
    /// Turns a request into a message for one broker's queue. An UpdateMetadata shares its encoding with other brokers.
    pub(super) fn message(&self, request: BrokerRequest) -> QueuedMessage {
        match request {
            BrokerRequest::UpdateMetadata(request) => {
                QueuedMessage::UpdateMetadata(request.stamp, self.find_or_insert(request))
            }
            BrokerRequest::LeaderAndIsr(request) => QueuedMessage::LeaderAndIsr(request),
            BrokerRequest::StopReplica(request) => QueuedMessage::StopReplica(request),
        }
    }

    fn find_or_insert(&self, request: UpdateMetadataRequest) -> Arc<EncodedUpdate> {
        let mut all = self.0.lock();
        all.retain(|encoded| encoded.strong_count() > 0);
        let known = all.iter().filter_map(Weak::upgrade).find(|encoded| encoded.can_be_shared_with(&request));
        known.unwrap_or_else(|| {
            let encoded = Arc::new(EncodedUpdate {
                request,
                old_version_bytes: OnceCell::new(),
                newest_version_bytes: OnceCell::new(),
            });
            all.push(Arc::downgrade(&encoded));
            encoded
        })
    }
}

/// A request that is queued for a broker.
#[derive(Debug)]
pub(super) enum QueuedMessage {
    UpdateMetadata(RequestStamp, Arc<EncodedUpdate>),
    LeaderAndIsr(LeaderAndIsrRequest),
    StopReplica(StopReplicaRequest),
}

impl QueuedMessage {
    /// The controller that sends it.
    pub(super) fn controller(&self) -> NodeId {
        let stamp = match self {
            Self::UpdateMetadata(stamp, _) => stamp,
            Self::LeaderAndIsr(request) => &request.stamp,
            Self::StopReplica(request) => &request.stamp,
        };
        stamp.controller.id
    }

    pub(super) fn name(&self) -> &'static str {
        match self {
            Self::UpdateMetadata(..) => "UpdateMetadata",
            Self::LeaderAndIsr(_) => "LeaderAndIsr",
            Self::StopReplica(_) => "StopReplica",
        }
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::id::{BrokerEpoch, KRaftLeaderEpoch, ZkControllerEpoch};
    use migration::propagate::{ActingController, ControllerMode, LiveBroker, TopicStates, UpdateMetadataPartition};

    use super::*;

    type Topics = Arc<[TopicStates<UpdateMetadataPartition>]>;

    fn request(topics: &Topics, live_brokers: &Arc<[LiveBroker]>, epoch: i64) -> UpdateMetadataRequest {
        let controller =
            ActingController { id: NodeId(3000), zk_epoch: ZkControllerEpoch(5), kraft_epoch: KRaftLeaderEpoch(7) };
        UpdateMetadataRequest {
            stamp: RequestStamp { controller, mode: ControllerMode::ZooKeeper, broker_epoch: Some(BrokerEpoch(epoch)) },
            request_type: RequestType::Full,
            topics: Arc::clone(topics),
            live_brokers: Arc::clone(live_brokers),
        }
    }

    #[tokio::test]
    async fn what_all_are_told_is_encoded_once_and_each_gets_its_own_epoch() {
        let encodings = EncodingCache::default();
        let topics = Topics::from([]);
        let live = Arc::from([]);
        let mut bodies = Vec::new();
        let mut kept = Vec::new();
        for (epoch, version) in [(50, 8), (60, 8), (70, 7)] {
            let request = request(&topics, &live, epoch);
            let QueuedMessage::UpdateMetadata(stamp, encoded) =
                encodings.message(BrokerRequest::UpdateMetadata(request.clone()))
            else {
                panic!("it is one")
            };
            let mut whole = BytesMut::new();
            update_metadata(&request).encode(&mut whole, version).unwrap();
            let body = encoded.encode_body_for(stamp, version).await.unwrap();
            assert_eq!(body.concat(), whole, "as if it were encoded for this broker alone");
            bodies.push(body);
            kept.push(encoded);
        }
        assert_eq!(bodies[0][2].as_ptr(), bodies[1][2].as_ptr());
        drop(kept);
        let another = encodings.find_or_insert(request(&Topics::from([]), &live, 50));
        assert_eq!(encodings.0.lock().len(), 1, "a request that every broker got is dropped");
        drop(another);
    }
}
