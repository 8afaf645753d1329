//! MIG-5. An aborted copy leaves nothing visible.
//!
//! Source: KIP-868: the copy is one transaction, and the log shows none of it before its end.

use diagnostics::Failure;
use metadata_core::record::ZkMigrationState;

use super::{InvariantResult, SimInvariant};
use crate::truth::AppendStep;

pub(super) struct AbortedCopyIsInvisible;

impl SimInvariant for AbortedCopyIsInvisible {
    fn id(&self) -> &'static str {
        "MIG-5"
    }

    fn never(&self) -> &'static str {
        "the log shows metadata of the cluster although its state is that nothing was copied (KIP-868)"
    }

    fn append(&mut self, step: &AppendStep<'_>) -> InvariantResult {
        let copied = matches!(step.after.state(), ZkMigrationState::Migration | ZkMigrationState::PostMigration);
        // A batch that is a whole transaction is visible at once; the batches of the copy become visible together.
        let ends_later = step.batch.end_offset < step.after.extent.end_offset;
        if copied || ends_later || step.after.image.is_free_of_cluster_metadata() {
            return Ok(());
        }
        Err(Failure::failed(format!(
            "the log is in state {} at {} and has metadata of the cluster",
            step.after.state(),
            step.after.image.position()
        )))
    }
}
