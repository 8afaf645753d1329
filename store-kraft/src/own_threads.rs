//! The threads that only Raft uses.
//!
//! A leader that has not been confirmed by a majority for some seconds loses its leadership, and its successor has to
//! send everything to every broker again. So work that grows with the cluster never runs on the threads for heartbeats,
//! votes and appends: requests of brokers and operators are processed on the threads of the program that opened the
//! log.

use std::io;

use metadata_core::id::NodeId;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::task::JoinError;

/// Two, so that one thread can communicate with the other controllers while the other encodes an entry of 8 MiB.
const THREADS: usize = 2;

/// Dropping this ends the threads and the tasks on them.
pub(crate) struct OwnThreads {
    handle: Handle,
    /// `None` only while it is being dropped.
    runtime: Option<Runtime>,
}

impl OwnThreads {
    pub(crate) fn start(own: NodeId) -> io::Result<Self> {
        let mut threads = Builder::new_multi_thread();
        threads.worker_threads(THREADS).thread_name(format!("raft-{own}")).enable_all();
        threads.build().map(|runtime| Self { handle: runtime.handle().clone(), runtime: Some(runtime) })
    }

    /// Runs `work` and all tasks that it starts on these threads. It fails if `work` panics.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, JoinError> {
        self.handle.spawn(work).await
    }
}

impl Drop for OwnThreads {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            // This may be dropped on a thread of another runtime, which must not block.
            runtime.shutdown_background();
        }
    }
}
