//! MIG-2. No delta reaches ZooKeeper unless the driver's state allows dual-write.
//!
//! Source: KIP-866, the driver's states. Checked here: ZooKeeper gets no metadata from us before the log's state is
//! MIGRATION. The other half, that batches and syncs are only handed over in the right states, is checked at the port
//! (`store.rs`). The copy may raise the counter of producer ids, which only makes brokers skip some; MIG-14 judges
//! that.

use diagnostics::Failure;
use metadata_core::record::ZkMigrationState;
use zk_session::ZkOp;
use znodes::znode::path::PRODUCER_IDS;

use super::{InvariantResult, SimInvariant};
use crate::truth::MultiStep;

pub(super) struct NoDeltaBeforeItsTime;

impl SimInvariant for NoDeltaBeforeItsTime {
    fn id(&self) -> &'static str {
        "MIG-2"
    }

    fn never(&self) -> &'static str {
        "metadata of ours reaches ZooKeeper while the log is not in state MIGRATION, or out of a state that writes (KIP-866)"
    }

    fn check_multi(&mut self, step: &MultiStep<'_>) -> InvariantResult {
        let is_reservation = |op: &&ZkOp| op.path() == PRODUCER_IDS && !matches!(op, ZkOp::Check { .. });
        let content = step.content() - step.ops.iter().filter(is_reservation).count();
        if step.by.is_some() && content > 0 && step.log.state() != ZkMigrationState::Migration {
            return Err(Failure::failed(format!(
                "{content} ops of metadata were applied while the log is in state {}",
                step.log.state()
            )));
        }
        Ok(())
    }
}
