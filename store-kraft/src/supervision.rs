//! Tasks that a controller can't work without.

use std::future::Future;

use metadata_core::error::ErrorKind;
use tokio::task::AbortHandle;

use crate::health::LogHealth;
use crate::quorum::types::Raft;

/// A task that the controller can't work without. Dropping this aborts it.
#[derive(Debug)]
#[doc(hidden)]
pub struct SupervisedTask(AbortHandle);

impl SupervisedTask {
    pub(crate) fn end(&self) {
        self.0.abort();
    }
}

impl From<AbortHandle> for SupervisedTask {
    fn from(task: AbortHandle) -> Self {
        Self(task)
    }
}

impl Drop for SupervisedTask {
    fn drop(&mut self) {
        self.end();
    }
}

/// Starts such tasks for a log.
#[derive(Clone)]
pub(crate) struct TaskSupervisor {
    pub(crate) health: LogHealth,
    pub(crate) raft: Raft,
}

impl TaskSupervisor {
    /// Runs `task`; `what` describes it in messages. If it panics, the log stops and another controller takes over.
    /// Otherwise this controller would remain the leader while the task's work is no longer done.
    pub(crate) fn attend(&self, what: &'static str, task: impl Future<Output = ()> + Send + 'static) -> SupervisedTask {
        let supervisor = self.clone();
        let task = tokio::spawn(task);
        let attended = SupervisedTask(task.abort_handle());
        drop(tokio::spawn(async move {
            // A task that was aborted is no longer needed.
            let panicked = task.await.err().filter(tokio::task::JoinError::is_panic);
            if let Some(panic) = panicked {
                supervisor.health.stop(ErrorKind::Unavailable, format!("{what} has failed: {panic}"));
                let _ = supervisor.raft.shutdown().await;
            }
        }));
        attended
    }
}
