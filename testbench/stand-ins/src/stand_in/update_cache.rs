//! UpdateMetadata, whose content is the same for all brokers, except for eight bytes. A hundred brokers in one process
//! decode it once, and compute the resulting changes once.

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use diagnostics::Failure;
use kafka_protocol::messages::UpdateMetadataRequest;
use kafka_protocol::protocol::Decodable as _;
use parking_lot::Mutex;

use super::metadata::{CachedTopics, FULL, updated};

/// The newest version, and the only one that controllers of a metadata quorum send.
pub(super) const VERSION: i16 = 8;

/// The position of `BrokerEpoch` in that version, start (inclusive) and end (exclusive).
const EPOCH: (usize, usize) = (9, 17);

/// Number of requests to remember, with their bytes, because some brokers are slower than others.
const REMEMBERED_MAX: usize = 1000;
const REMEMBERED_BYTES_MAX: usize = 100 << 20;

#[derive(Debug)]
pub(super) struct DecodedUpdate {
    body: Bytes,
    request: UpdateMetadataRequest,
    /// The resulting topics of a broker that had none before.
    alone: OnceLock<CachedTopics>,
    /// Topics before and after the request.
    changed: Mutex<Vec<(CachedTopics, CachedTopics)>>,
}

impl DecodedUpdate {
    fn new(body: Bytes) -> Result<Self, Failure> {
        let request = UpdateMetadataRequest::decode(&mut body.clone(), VERSION);
        let request = request.map_err(|error| Failure::failed(format!("UpdateMetadata: {error}")))?;
        Ok(Self { body, request, alone: OnceLock::new(), changed: Mutex::default() })
    }

    /// The decoded request. Its `BrokerEpoch` is that of any of the brokers.
    pub(super) fn request(&self) -> &UpdateMetadataRequest {
        &self.request
    }

    /// The topics of a broker that had `before`, and has applied the request.
    pub(super) fn after(&self, before: &CachedTopics) -> CachedTopics {
        let mut changed = self.changed.lock();
        if let Some((_, after)) = changed.iter().find(|(known, _)| known.ptr_eq(before)) {
            return after.clone();
        }
        let after = match self.request._type {
            // Brokers that differed before are equal afterwards, and share the result.
            FULL if names_all(self.alone(), before) => self.alone().clone(),
            _ => updated(before.clone(), &self.request),
        };
        changed.push((before.clone(), after.clone()));
        after
    }

    fn alone(&self) -> &CachedTopics {
        self.alone.get_or_init(|| updated(CachedTopics::new(), &self.request))
    }

    fn is(&self, body: &[u8]) -> bool {
        let (start, end) = EPOCH;
        body.len() == self.body.len() && body[..start] == self.body[..start] && body[end..] == self.body[end..]
    }
}

/// Whether `topics` contains each partition of `before`.
fn names_all(topics: &CachedTopics, before: &CachedTopics) -> bool {
    before.iter().all(|(name, topic)| {
        let now = topics.get(name);
        now.is_some_and(|now| topic.partitions.keys().all(|number| now.partitions.contains_key(number)))
    })
}

/// The last requests.
#[derive(Debug, Default)]
pub(super) struct UpdateCache(Mutex<VecDeque<Arc<DecodedUpdate>>>);

impl UpdateCache {
    /// Reads a request without its header. Also returns the broker epoch in it.
    pub(super) fn read(&self, body: Bytes) -> Result<(i64, Arc<DecodedUpdate>), Failure> {
        let (start, end) = EPOCH;
        let epoch = body.get(start..end).and_then(|epoch| epoch.try_into().ok()).map(i64::from_be_bytes);
        let epoch = epoch.ok_or_else(|| Failure::failed("an UpdateMetadata without a broker epoch"))?;
        // Brokers that receive the same request meanwhile wait here, and then find it.
        let mut last = self.0.lock();
        if let Some(known) = last.iter().find(|known| known.is(&body)) {
            return Ok((epoch, Arc::clone(known)));
        }
        let told = Arc::new(DecodedUpdate::new(body)?);
        last.push_back(Arc::clone(&told));
        let bytes = |last: &VecDeque<Arc<DecodedUpdate>>| last.iter().map(|told| told.body.len()).sum::<usize>();
        while last.len() > REMEMBERED_MAX || last.len() > 1 && bytes(&last) > REMEMBERED_BYTES_MAX {
            last.pop_front();
        }
        Ok((epoch, told))
    }
}

#[cfg(test)]
pub(super) mod tests {
    use bytes::BytesMut;
    use kafka_protocol::protocol::Encodable as _;

    use super::*;

    fn body(request: &UpdateMetadataRequest) -> Bytes {
        let mut bytes = BytesMut::new();
        request.encode(&mut bytes, VERSION).unwrap();
        bytes.freeze()
    }

    /// Decodes a request as if it had been sent.
    pub(in super::super) fn told(request: &UpdateMetadataRequest) -> DecodedUpdate {
        DecodedUpdate::new(body(request)).unwrap()
    }

    #[test]
    fn what_differs_in_the_epoch_alone_is_decoded_once() {
        let hearsay = UpdateCache::default();
        let request = |controller_epoch, broker_epoch| {
            let request = UpdateMetadataRequest::default().with_controller_epoch(controller_epoch);
            hearsay.read(body(&request.with_broker_epoch(broker_epoch))).unwrap()
        };
        let (epoch, first) = request(3, 50);
        let (other_epoch, second) = request(3, 60);
        assert_eq!((epoch, other_epoch), (50, 60));
        assert!(Arc::ptr_eq(&first, &second));
        assert!(!Arc::ptr_eq(&first, &request(4, 50).1));
        assert!(hearsay.read(Bytes::from_static(&[0; 12])).is_err());
    }
}
