//! Brokers behind queues, as a channel that a test can inspect.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use async_trait::async_trait;
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::{NodeId, Offset};
use metadata_core::image::MetadataImage;
use migration::propagate::{BrokerChannel, BrokerRequest, EnqueueOutcome, QueueProgress, RequestReceiver, RequestType};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::model::{Broker, cache_of, logs_of};

/// A channel to modelled brokers. Nothing is delivered until a test calls for it.
pub(crate) struct Cluster {
    room: usize,
    inner: Mutex<Inner>,
}

#[derive(Default)]
struct Inner {
    brokers: BTreeMap<NodeId, Broker>,
    queues: BTreeMap<NodeId, VecDeque<BrokerRequest>>,
    /// Where in the log each queued request ends, and what was taken, as in the real channel.
    ends: BTreeMap<NodeId, VecDeque<Offset>>,
    taken: BTreeMap<NodeId, Option<Offset>>,
    told_everything: BTreeSet<NodeId>,
    stopped: bool,
    stall_after: Option<usize>,
    image: MetadataImage,
}

impl Cluster {
    /// With room for this many requests in each queue.
    pub(crate) fn with_room(room: usize) -> Self {
        Self { room, inner: Mutex::default() }
    }

    fn inner(&self) -> parking_lot::MutexGuard<'_, Inner> {
        self.inner.lock()
    }

    /// Makes the cluster match the image: registered brokers run, and those that registered again have restarted.
    pub(crate) fn becomes(&self, image: &MetadataImage) {
        let mut inner = self.inner();
        for (id, registration) in image.cluster().brokers() {
            let broker = inner.brokers.entry(id).or_insert_with(|| Broker::new(id, registration.epoch));
            if broker.epoch() != registration.epoch {
                broker.restart(registration.epoch);
            }
        }
        inner.image = image.clone();
    }

    /// Delivers the first requests in a broker's queue, `count` at most.
    pub(crate) fn deliver(&self, id: NodeId, count: usize) {
        let mut inner = self.inner();
        let Inner { brokers, queues, image, stopped, ends, taken, told_everything, .. } = &mut *inner;
        if *stopped {
            return;
        }
        let Some(queue) = queues.get_mut(&id) else { return };
        for request in queue.drain(..count.min(queue.len())) {
            let registration = image.cluster().broker(id).expect("only registered brokers are told things");
            assert!(registration.is_migrating_zk_broker, "broker {id} runs in KRaft mode");
            assert!(!registration.fenced, "broker {id} is fenced");
            brokers.get_mut(&id).expect("it runs").receive(&request);
            if matches!(&request, BrokerRequest::LeaderAndIsr(update) if update.request_type == RequestType::Full) {
                told_everything.insert(id);
            }
            let ends = ends.entry(id).or_default();
            let end = ends.pop_front().expect("each request has an end");
            if told_everything.contains(&id) && ends.front() != Some(&end) {
                taken.insert(id, Some(end));
            }
        }
    }

    pub(crate) fn deliver_all(&self) {
        let ids: Vec<NodeId> = self.inner().queues.keys().copied().collect();
        for id in ids {
            self.deliver(id, usize::MAX);
        }
    }

    /// The controller dies, and all queues with it.
    pub(crate) fn dies(&self) {
        let mut inner = self.inner();
        (inner.queues, inner.ends, inner.taken) = Default::default();
    }

    /// What stands in the queues.
    pub(crate) fn queued(&self) -> BTreeMap<NodeId, Vec<BrokerRequest>> {
        let inner = self.inner();
        inner.queues.iter().map(|(id, queue)| (*id, queue.iter().cloned().collect())).collect()
    }

    /// The channel accepts no orders and delivers nothing, or works again with its previous queues.
    pub(crate) fn stop(&self, stopped: bool) {
        self.inner().stopped = stopped;
    }

    /// The next `calls` calls return, and the one after them never does.
    pub(crate) fn stall_after(&self, calls: usize) {
        self.inner().stall_after = Some(calls);
    }

    async fn may_stall(&self) {
        let stalls = {
            let mut inner = self.inner();
            let stalls = inner.stall_after == Some(0);
            inner.stall_after = inner.stall_after.and_then(|left| left.checked_sub(1));
            stalls
        };
        if stalls {
            std::future::pending::<()>().await;
        }
    }

    /// Inspects a broker, or changes what is on its disks.
    pub(crate) fn broker<T>(&self, id: i32, look: impl FnOnce(&mut Broker) -> T) -> T {
        look(self.inner().brokers.get_mut(&NodeId(id)).expect("it runs"))
    }

    /// Checks that every receiver has exactly the content of the image.
    pub(crate) fn assert_equals(&self, image: &MetadataImage) {
        let inner = self.inner();
        let expected = cache_of(image);
        let mut compared = 0;
        for (id, registration) in image.cluster().brokers() {
            if registration.is_migrating_zk_broker && !registration.fenced {
                let broker = &inner.brokers[&id];
                assert_eq!(broker.cache, expected, "the cache of broker {id}");
                assert_eq!(broker.logs, logs_of(image, id), "the logs of broker {id}");
                compared += 1;
            }
        }
        assert_eq!(inner.queues.len(), compared, "one queue for each broker that is told things");
    }

    /// All brokers, for a comparison with another cluster.
    pub(crate) fn copy_of(&self, id: NodeId) -> Broker {
        self.inner().brokers[&id].clone()
    }
}

#[async_trait]
impl BrokerChannel for Cluster {
    async fn probe(&self, _: &[RequestReceiver], _: NodeId) -> BTreeMap<NodeId, broker_registry::ProbeResult> {
        BTreeMap::new()
    }

    fn watch_broker_errors(&self) -> watch::Receiver<BTreeMap<NodeId, String>> {
        watch::channel(BTreeMap::new()).1
    }

    async fn open(&self, receiver: &RequestReceiver, taken: Option<Offset>) -> Result<()> {
        self.may_stall().await;
        let mut inner = self.inner();
        if inner.stopped {
            return Err(Error::not_applied(ErrorKind::Unavailable, "the channel has been stopped"));
        }
        assert_eq!(receiver.epoch, Some(inner.image.cluster().broker(receiver.id).expect("it is registered").epoch));
        inner.queues.insert(receiver.id, VecDeque::new());
        inner.ends.insert(receiver.id, VecDeque::new());
        inner.taken.insert(receiver.id, taken);
        match taken {
            Some(_) => inner.told_everything.insert(receiver.id),
            None => inner.told_everything.remove(&receiver.id),
        };
        Ok(())
    }

    async fn send(&self, receiver: NodeId, requests: Vec<BrokerRequest>, end: Offset) -> Result<EnqueueOutcome> {
        self.may_stall().await;
        let mut inner = self.inner();
        if inner.stopped {
            return Err(Error::not_applied(ErrorKind::Unavailable, "the channel has been stopped"));
        }
        let missing = || Error::not_applied(ErrorKind::Conflict, "no queue");
        let queue = inner.queues.get_mut(&receiver).ok_or_else(missing)?;
        if !queue.is_empty() && queue.len() + requests.len() > self.room {
            return Ok(EnqueueOutcome::Full);
        }
        let count = requests.len();
        queue.extend(requests);
        inner.ends.entry(receiver).or_default().extend(std::iter::repeat_n(end, count));
        Ok(EnqueueOutcome::Queued)
    }

    fn taken(&self) -> BTreeMap<NodeId, QueueProgress> {
        let inner = self.inner();
        let of = |(id, queue): (&NodeId, &VecDeque<BrokerRequest>)| {
            Some((
                *id,
                QueueProgress { end: inner.taken[id]?, is_fully_answered: queue.is_empty(), has_refused: false },
            ))
        };
        inner.queues.iter().filter_map(of).collect()
    }

    async fn close(&self, receiver: NodeId) -> Result<()> {
        self.may_stall().await;
        let mut inner = self.inner();
        if inner.stopped {
            return Err(Error::not_applied(ErrorKind::Unavailable, "the channel has been stopped"));
        }
        inner.queues.remove(&receiver);
        Ok(())
    }
}
