//! What each broker in ZooKeeper mode has accepted of the requests sent to it.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use metadata_core::id::{NodeId, Offset};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use super::queue::{DeliveryState, OpenQueue, RequestQueue};

/// Shows what a [`TcpBrokerChannel`](super::TcpBrokerChannel) has delivered. It is empty by default, and after the
/// channel was dropped.
#[derive(Debug, Clone, Default)]
pub struct DeliveryMonitor {
    pub(super) brokers: Weak<Mutex<BTreeMap<NodeId, OpenQueue>>>,
    pub(super) broker_errors: Option<watch::Receiver<BTreeMap<NodeId, String>>>,
}

impl DeliveryMonitor {
    /// The state of each broker that currently gets requests.
    pub fn snapshot(&self) -> BTreeMap<NodeId, DeliveryState> {
        let last_error_of = |id| self.broker_errors.as_ref()?.borrow().get(&id).cloned();
        self.queues()
            .into_iter()
            .map(|(id, queue)| (id, DeliveryState { last_error: last_error_of(id), ..queue.delivery() }))
            .collect()
    }

    /// Returns once the brokers know the log up to `end` (exclusive), or after `wait_max`. It does not wait for a
    /// broker that has already left a request unanswered for longer than `wait_max`.
    pub(crate) async fn wait_until_delivered(&self, end: Offset, wait_max: Duration) {
        let deadline = Instant::now() + wait_max;
        for (_, queue) in self.queues() {
            let deadline = match queue.delivery().unanswered {
                Some(oldest) => deadline.min(oldest.since + wait_max),
                None => deadline,
            };
            drop(timeout_at(deadline, queue.wait_for_answers(end)).await);
        }
    }

    fn queues(&self) -> Vec<(NodeId, Arc<RequestQueue>)> {
        let Some(brokers) = self.brokers.upgrade() else { return Vec::new() };
        let brokers = brokers.lock();
        brokers.iter().map(|(id, open)| (*id, Arc::clone(&open.queue))).collect()
    }
}
