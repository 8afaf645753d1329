//! Reads Kafka's znodes in bulk: many reads per request and a few requests in flight, so memory is bounded by what is
//! in flight.

mod load;
#[cfg(test)]
mod on_the_fake;
mod subtree;

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures::future::BoxFuture;
pub(crate) use load::{count_assigned_replicas, list_assigned_topics, load, load_named_topics};
use metadata_core::error::Result;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use zk_session::{NodeData, ReadOutcome, ZkCode, ZkError, ZkFuture, ZkRead, ZkSession};
use znodes::znode::Znode;

use crate::error::zk_error;

/// How many reads are in one request. Throughput no longer grows beyond a few hundred.
pub(crate) const READS_PER_REQUEST: usize = 500;

/// How many requests of one reader are in flight together, however many znodes are read. A request's timeout starts
/// when it is issued, so further requests must wait here.
const REQUESTS_IN_FLIGHT_MAX: usize = 8;

/// Counts the cost of reading since the store was created.
#[derive(Debug, Default)]
pub(crate) struct ReadCounters {
    requests: AtomicU64,
    znodes: AtomicU64,
    bytes: AtomicU64,
}

/// The values of `ReadCounters` at one moment.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[doc(hidden)]
pub struct ReadTotals {
    /// How many requests were sent, each of which is a round trip to ZooKeeper.
    pub requests: u64,
    /// How many znodes were read with their data.
    pub znodes: u64,
    /// How many bytes of data were received.
    pub bytes: u64,
}

impl ReadCounters {
    /// The totals so far.
    pub(crate) fn totals(&self) -> ReadTotals {
        let load = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        ReadTotals { requests: load(&self.requests), znodes: load(&self.znodes), bytes: load(&self.bytes) }
    }
}

/// Many answers, in the order of the requested paths; `None` for a node that doesn't exist.
pub(crate) type ManyFuture<T> = BoxFuture<'static, Result<Vec<Option<T>>>>;

/// Data and versions of many nodes.
pub(crate) type ZnodesFuture = ManyFuture<Znode>;

/// Bulk reads over one session.
#[derive(Clone)]
pub(crate) struct BulkReader {
    session: Arc<dyn ZkSession>,
    counters: Arc<ReadCounters>,
    request_permits: Arc<Semaphore>,
}

impl BulkReader {
    pub(crate) fn new(session: Arc<dyn ZkSession>, counters: Arc<ReadCounters>) -> Self {
        Self { session, counters, request_permits: Arc::new(Semaphore::new(REQUESTS_IN_FLIGHT_MAX)) }
    }

    /// The names of a node's children, sorted; none if the node doesn't exist.
    pub(crate) async fn children(&self, path: &str) -> Result<Vec<String>> {
        self.counters.requests.fetch_add(1, Ordering::Relaxed);
        match self.session.get_children(path).await {
            Ok(children) => Ok(children.names),
            Err(ZkError::Definite { code: ZkCode::NoNode, .. }) => Ok(Vec::new()),
            Err(error) => Err(zk_error(&format!("list of the children of {path}"), error)),
        }
    }

    /// The names of the children of many nodes, in their order; `None` for a node that doesn't exist.
    pub(crate) fn children_of(&self, paths: Vec<String>) -> ManyFuture<Vec<String>> {
        self.read(paths, ZkRead::Children, |_, outcome| match outcome {
            ReadOutcome::Children(names) => Some(names),
            ReadOutcome::Data(_) | ReadOutcome::Failed(_) => None,
        })
    }

    /// Data and versions of many nodes, in their order; `None` for a node that doesn't exist. As many requests as there
    /// is room for are issued before this returns, so the caller can start the next ones while it waits.
    pub(crate) fn nodes(&self, paths: Vec<String>) -> ZnodesFuture {
        self.read(paths, ZkRead::Data, |counters, outcome| count_and_take_data(counters, outcome).map(Znode::from))
    }

    /// Like [`Self::nodes`], but also returns whether each node has children.
    pub(crate) fn nodes_with_children(&self, paths: Vec<String>) -> ManyFuture<(Znode, bool)> {
        self.read(paths, ZkRead::Data, |counters, outcome| {
            count_and_take_data(counters, outcome).map(|node| {
                let has_children = node.stat.num_children > 0;
                (node.into(), has_children)
            })
        })
    }

    /// Like [`Self::nodes`], but with each node's whole stat.
    pub(crate) fn nodes_with_stats(&self, paths: Vec<String>) -> ManyFuture<NodeData> {
        self.read(paths, ZkRead::Data, count_and_take_data)
    }

    fn read<T: Send + 'static>(
        &self,
        paths: Vec<String>,
        request: fn(String) -> ZkRead,
        convert: fn(&ReadCounters, ReadOutcome) -> Option<T>,
    ) -> ManyFuture<T> {
        let mut requests =
            ReadRequests { reader: self.clone(), request, unissued: paths.into_iter(), issued: VecDeque::new() };
        requests.issue();
        let counters = Arc::clone(&self.counters);
        Box::pin(async move {
            let mut found = Vec::with_capacity(requests.unissued.len());
            while let Some(IssuedRead { paths, answer, _permit }) = requests.take_oldest() {
                let outcomes = answer.await.map_err(|error| zk_error("read of many znodes", error))?;
                for (path, outcome) in paths.into_iter().zip(outcomes) {
                    match outcome {
                        // Any refusal other than "no node" must not look like a missing node.
                        ReadOutcome::Failed(code) if code != ZkCode::NoNode => {
                            return Err(zk_error("read of a znode", ZkError::definite(code, path)));
                        }
                        outcome => found.push(convert(&counters, outcome)),
                    }
                }
            }
            Ok(found)
        })
    }
}

/// The requests that one bulk read is split into, in the order of its paths.
struct ReadRequests {
    reader: BulkReader,
    request: fn(String) -> ZkRead,
    unissued: std::vec::IntoIter<String>,
    issued: VecDeque<IssuedRead>,
}

struct IssuedRead {
    paths: Vec<String>,
    answer: ZkFuture<Vec<ReadOutcome>>,
    /// The request's permit, which is released once its answer has been handled. `None` for a request beyond the limit.
    _permit: Option<OwnedSemaphorePermit>,
}

impl ReadRequests {
    /// Issues as many requests as there is room for.
    fn issue(&mut self) {
        while self.unissued.len() > 0
            && let Ok(permit) = Arc::clone(&self.reader.request_permits).try_acquire_owned()
        {
            self.issue_one(Some(permit));
        }
    }

    /// Takes the oldest request, for the caller to wait for. If other reads hold all the permits, one request is issued
    /// beyond the limit, because those reads may be awaited only after this one.
    fn take_oldest(&mut self) -> Option<IssuedRead> {
        self.issue();
        if self.issued.is_empty() && self.unissued.len() > 0 {
            self.issue_one(None);
        }
        self.issued.pop_front()
    }

    fn issue_one(&mut self, permit: Option<OwnedSemaphorePermit>) {
        let paths: Vec<String> = self.unissued.by_ref().take(READS_PER_REQUEST).collect();
        self.reader.counters.requests.fetch_add(1, Ordering::Relaxed);
        let answer = self.reader.session.multi_read(paths.iter().cloned().map(self.request).collect());
        self.issued.push_back(IssuedRead { paths, answer, _permit: permit });
    }
}

fn count_and_take_data(counters: &ReadCounters, outcome: ReadOutcome) -> Option<NodeData> {
    match outcome {
        ReadOutcome::Data(node) => {
            counters.znodes.fetch_add(1, Ordering::Relaxed);
            counters.bytes.fetch_add(node.data.len() as u64, Ordering::Relaxed);
            Some(node)
        }
        ReadOutcome::Children(_) | ReadOutcome::Failed(_) => None,
    }
}
