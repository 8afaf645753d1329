//! MIG-8. No controller leaves ZK_GOVERNED by itself.
//!
//! Source: idea 6: a ZooKeeper-mode controller may have made changes since, so only an operator can end that state.
//! Kafka has no such state and overwrites the changes.

use diagnostics::Failure;
use metadata_core::record::ZkMigrationState;

use super::{InvariantResult, SimInvariant};
use crate::tamper::MultiKind;
use crate::truth::MultiStep;

pub(super) struct GovernedIsKept;

impl SimInvariant for GovernedIsKept {
    fn id(&self) -> &'static str {
        "MIG-8"
    }

    fn never(&self) -> &'static str {
        "after the copy, we write to ZooKeeper although another controller has been active since our last write (idea 6)"
    }

    fn check_multi(&mut self, step: &MultiStep<'_>) -> InvariantResult {
        if step.kind == MultiKind::Barrier {
            return Ok(());
        }
        let Some((node, _)) = step.by else { return Ok(()) };
        let copied = step.log.state() == ZkMigrationState::Migration;
        if copied && step.before.is_governed_elsewhere(step.voters) {
            return Err(Failure::failed(format!(
                "node {node} wrote to ZooKeeper although another controller is active: {:?}",
                step.before
            )));
        }
        Ok(())
    }
}
