//! Lets the test bench append records that no client's request has decided.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use broker_service::write::{GATE_WAIT_MAX, WriteLocks};
use diagnostics::Failure;
use metadata_core::error::Error;
use metadata_core::id::KRaftLeaderEpoch;
use metadata_core::log::MetadataLog;
use migration::gate::{Gate, WriteClass};
use tokio::sync::MutexGuard;

use crate::changes::{append_failure, check_ready, gate_failure, writes_closed_failure};

/// The log, with the gate and the write lock that guard it. A writer may hold the lock for many changes, so that it can
/// predict their offsets. It must release the lock before it waits at the gate, because it would otherwise block
/// changes that the gate lets through.
pub struct LogEntrance {
    /// The controller's log.
    pub log: Arc<dyn MetadataLog>,
    /// Decides what may be written now.
    pub gate: Gate,
    /// Lets one writer in at a time.
    pub turns: WriteLocks,
}

impl LogEntrance {
    /// The epoch in which to append. Fails on a standby, and before the copy.
    pub async fn check_ready(&self) -> Result<KRaftLeaderEpoch, Failure> {
        check_ready(self.log.as_ref()).await
    }

    /// Takes the write lock. Fails after a rollback or a hand-over.
    pub async fn take_turn(&self) -> Result<MutexGuard<'_, ()>, Failure> {
        let turn = self.turns.turn.lock().await;
        if self.turns.closed.load(Ordering::SeqCst) { Err(writes_closed_failure()) } else { Ok(turn) }
    }

    /// Whether a change could pass the gate without waiting. Fails if the gate refuses changes.
    pub fn is_open(&self) -> Result<bool, Failure> {
        Ok(self.gate.try_pass(WriteClass::Administrative).map_err(gate_failure)?.is_some())
    }

    /// Waits at the gate. Fails if it refuses changes, or stays closed for too long.
    pub async fn wait(&self) -> Result<(), Failure> {
        self.gate.pass(WriteClass::Administrative, GATE_WAIT_MAX).await.map(drop).map_err(gate_failure)
    }

    /// The failure for an error of an append, as for any other change.
    pub fn explain_error(error: Error) -> Failure {
        append_failure(error)
    }
}
