//! The requests that wait for one broker, and what it has accepted.

use std::collections::VecDeque;
use std::sync::Arc;

use decisions::failed_directories::OfflineReplicas;
use kafka_protocol::messages::LeaderAndIsrResponse;
use metadata_core::id::Offset;
use migration::propagate::{EnqueueOutcome, LeaderAndIsrRequest, QueueProgress, RequestType};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::task::AbortHandle;
use tokio::time::Instant;

use super::offline_replicas::update_offline_replicas;
use super::update_encoding::QueuedMessage;

/// Requests in order. Unless it is empty, the queue has at most `max` of them.
#[derive(Debug)]
pub(super) struct RequestQueue {
    state: Mutex<QueueState>,
    max: usize,
    request_queued: Notify,
    answer_received: Notify,
}

#[derive(Debug, Default)]
struct QueueState {
    requests: VecDeque<QueueEntry>,
    /// The oldest change that was turned away because the queue was full.
    oldest_deferred: Option<UnansweredRequest>,
    /// What was answered so far, without what is still in the queue.
    delivery: DeliveryState,
    /// The offset up to which everything was answered.
    answered_end: Option<Offset>,
    /// Whether the broker has refused any part of a request, or has reported a storage error.
    has_refused: bool,
    /// Whether a previous controller has sent the full state to the broker. This counts only once the broker has
    /// answered any request from this controller.
    has_inherited_full_state: bool,
}

#[derive(Debug)]
struct QueueEntry {
    message: Arc<QueuedMessage>,
    unanswered: UnansweredRequest,
}

impl RequestQueue {
    /// An empty queue. `taken` is the offset up to which the broker has accepted everything from another controller.
    pub(super) fn new(max: usize, taken: Option<Offset>) -> Self {
        let state =
            QueueState { answered_end: taken, has_inherited_full_state: taken.is_some(), ..QueueState::default() };
        Self { state: Mutex::new(state), max, request_queued: Notify::new(), answer_received: Notify::new() }
    }

    fn state(&self) -> MutexGuard<'_, QueueState> {
        self.state.lock()
    }

    /// Appends requests: all or none. They reflect the log up to `end`.
    pub(super) fn push(&self, messages: impl ExactSizeIterator<Item = QueuedMessage>, end: Offset) -> EnqueueOutcome {
        let mut state = self.state();
        let unanswered = UnansweredRequest { since: Instant::now(), end };
        if !state.requests.is_empty() && state.requests.len() + messages.len() > self.max {
            state.oldest_deferred.get_or_insert(unanswered);
            return EnqueueOutcome::Full;
        }
        state.oldest_deferred = None;
        state.requests.extend(messages.map(|message| QueueEntry { message: Arc::new(message), unanswered }));
        drop(state);
        self.request_queued.notify_one();
        EnqueueOutcome::Queued
    }

    /// The first request, once there is one. It stays in the queue.
    pub(super) async fn wait_for_first(&self) -> Arc<QueuedMessage> {
        loop {
            if let Some(first) = self.state().requests.front() {
                return Arc::clone(&first.message);
            }
            self.request_queued.notified().await;
        }
    }

    /// Records the offline replicas in the broker's response.
    pub(super) fn note_offline_replicas(&self, request: &LeaderAndIsrRequest, answer: &LeaderAndIsrResponse) {
        update_offline_replicas(&mut self.state().delivery.offline, request, answer);
    }

    /// Records that the broker could not access some replica, which counts as a refusal for two reasons. If this
    /// controller fails before the log shows the replica as lost, the next controller must ask again. And a deletion
    /// may have to be sent again once the broker is back with that disk.
    pub(super) fn note_storage_error(&self) {
        self.state().has_refused = true;
    }

    /// Removes `done` from the queue if it is still the first request. `refused` describes the parts of it that the
    /// broker has refused.
    pub(super) fn mark_answered(&self, done: &Arc<QueuedMessage>, refused: Vec<String>) {
        let mut state = self.state();
        if !state.requests.front().is_some_and(|first| Arc::ptr_eq(&first.message, done)) {
            return;
        }
        let Some(QueueEntry { unanswered, .. }) = state.requests.pop_front() else { return };
        if !refused.is_empty() {
            state.has_refused = true;
        }

        // The full state takes two requests: first UpdateMetadata, then LeaderAndIsr.
        match &**done {
            QueuedMessage::UpdateMetadata(_, update) if update.request_type() == RequestType::Full => {
                state.delivery.refused = refused
            }
            QueuedMessage::LeaderAndIsr(request) if request.request_type == RequestType::Full => {
                state.delivery.refused.extend(refused);
                state.delivery.answered_everything = true;
            }
            _ => {}
        }

        if state.has_inherited_full_state {
            state.delivery.answered_everything = true;
        }
        if state.delivery.answered_everything {
            state.delivery.delivered_end = Some(unanswered.end);
            // One change may take several requests.
            if state.requests.front().is_none_or(|next| next.unanswered.end != unanswered.end) {
                state.answered_end = Some(unanswered.end);
                self.answer_received.notify_waiters();
            }
        }
    }

    /// Returns once the broker has answered every request about the log up to `end` (exclusive).
    pub(super) async fn wait_for_answers(&self, end: Offset) {
        loop {
            let answered = self.answer_received.notified();
            if self.state().answered_end >= Some(end) {
                return;
            }
            answered.await;
        }
    }

    /// How far the broker has answered all requests; `None` until it is known to have the full state.
    pub(super) fn taken(&self) -> Option<QueueProgress> {
        let state = self.state();
        let is_fully_answered = state.requests.is_empty() && state.oldest_deferred.is_none();
        Some(QueueProgress { end: state.answered_end?, is_fully_answered, has_refused: state.has_refused })
    }

    /// What the broker has accepted.
    pub(super) fn delivery(&self) -> DeliveryState {
        let state = self.state();
        let unanswered = state.requests.front().map(|first| first.unanswered).or(state.oldest_deferred);
        DeliveryState { unanswered, ..state.delivery.clone() }
    }
}

/// What a broker has accepted under the current claim of ZooKeeper.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DeliveryState {
    /// Whether it has answered both full requests: UpdateMetadata for all partitions, and LeaderAndIsr for its own
    /// replicas. It is enough if it gave these answers to the previous active controller, and any answer to this one.
    pub answered_everything: bool,
    /// What it refused of those two requests: the names of Kafka's errors, and the topics whose replicas it keeps under
    /// other topic ids. Empty if it has accepted everything.
    pub refused: Vec<String>,
    /// The offset up to which the newest answered request reflects the log (exclusive).
    pub delivered_end: Option<Offset>,
    /// The oldest unanswered request.
    pub unanswered: Option<UnansweredRequest>,
    /// Why it does not accept requests, as a clause for a message about this broker.
    pub last_error: Option<String>,
    /// Its replicas in log directories that have failed.
    pub offline: OfflineReplicas,
}

/// A request that a broker has not answered yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UnansweredRequest {
    /// When it was queued.
    pub since: Instant,
    /// The offset up to which it reflects the log (exclusive).
    pub end: Offset,
}

/// A queue, and the task that delivers it.
#[derive(Debug)]
pub(super) struct OpenQueue {
    pub(super) queue: Arc<RequestQueue>,
    pub(super) delivering: AbortHandle,
}

impl Drop for OpenQueue {
    fn drop(&mut self) {
        // This also closes the connection.
        self.delivering.abort();
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::id::{KRaftLeaderEpoch, NodeId, ZkControllerEpoch};
    use migration::propagate::{
        ActingController, BrokerRequest, ControllerMode, RequestStamp, StopReplicaRequest, UpdateMetadataRequest,
    };

    use super::super::update_encoding::EncodingCache;
    use super::*;

    fn stamp() -> RequestStamp {
        let controller =
            ActingController { id: NodeId(3000), zk_epoch: ZkControllerEpoch(5), kraft_epoch: KRaftLeaderEpoch(2) };
        RequestStamp { controller, mode: ControllerMode::ZooKeeper, broker_epoch: None }
    }

    /// The full state: the live brokers first, then the rest.
    fn everything() -> Vec<BrokerRequest> {
        let stamp = stamp();
        let update = |request_type| {
            let topics = Arc::new([]);
            let live_brokers = Arc::new([]);
            BrokerRequest::UpdateMetadata(UpdateMetadataRequest { stamp, request_type, topics, live_brokers })
        };
        let request_type = RequestType::Full;
        let lead = LeaderAndIsrRequest { stamp, request_type, topics: Vec::new(), live_leaders: Vec::new() };
        vec![update(RequestType::Incremental), update(RequestType::Full), BrokerRequest::LeaderAndIsr(lead)]
    }

    #[tokio::test]
    async fn a_broker_has_taken_what_it_has_answered_and_no_more() {
        let queue = RequestQueue::new(4, None);
        let encodings = EncodingCache::default();
        assert_eq!(queue.delivery(), DeliveryState::default());
        let push = |requests: Vec<BrokerRequest>, end| {
            queue.push(requests.into_iter().map(|request| encodings.message(request)), Offset(end))
        };
        push(everything(), 7);
        let small = || BrokerRequest::StopReplica(StopReplicaRequest { stamp: stamp(), topics: Vec::new() });
        push(vec![small()], 9);
        let seen = |answered_everything, told: Option<i64>, waits: Option<i64>| {
            let now = queue.delivery();
            assert_eq!((now.answered_everything, now.delivered_end), (answered_everything, told.map(Offset)));
            assert_eq!(now.unanswered.map(|unanswered| unanswered.end), waits.map(Offset));
            now.refused
        };
        seen(false, None, Some(7));
        queue.mark_answered(&queue.wait_for_first().await, vec!["0".to_owned()]);
        assert!(seen(false, None, Some(7)).is_empty(), "the live brokers alone don't count");
        queue.mark_answered(&queue.wait_for_first().await, vec!["A".to_owned()]);
        assert_eq!(seen(false, None, Some(7)), ["A"], "half of it");
        let second = queue.wait_for_first().await;
        queue.mark_answered(&second, vec!["B".to_owned()]);
        queue.mark_answered(&second, Vec::new());
        assert_eq!(seen(true, Some(7), Some(9)), ["A", "B"], "one answer counts once");
        queue.mark_answered(&queue.wait_for_first().await, vec!["C".to_owned()]);
        assert_eq!(seen(true, Some(9), None), ["A", "B"], "a change is sent again with the next one");
        let change = || vec![small(); 3];
        push(change(), 15);
        assert_eq!(push(change(), 16), EnqueueOutcome::Full);
        for _ in 0..3 {
            queue.mark_answered(&queue.wait_for_first().await, Vec::new());
        }
        seen(true, Some(15), Some(16));
        push(change(), 16);
        seen(true, Some(15), Some(16));
    }
}
