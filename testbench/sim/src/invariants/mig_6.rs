//! MIG-6. PostMigration is final.
//!
//! Source: KIP-866, "Finalizing the migration": there is no rollback, and ZooKeeper may be switched off.

use diagnostics::Failure;
use metadata_core::record::ZkMigrationState;

use super::{InvariantResult, SimInvariant};
use crate::tamper::MultiKind;
use crate::truth::{AppendStep, MultiStep};

pub(super) struct PostMigrationIsFinal;

impl SimInvariant for PostMigrationIsFinal {
    fn id(&self) -> &'static str {
        "MIG-6"
    }

    fn never(&self) -> &'static str {
        "a log in state POST_MIGRATION goes to another state, or ZooKeeper is written after it (KIP-866)"
    }

    fn check_multi(&mut self, step: &MultiStep<'_>) -> InvariantResult {
        if step.by.is_some() && step.kind != MultiKind::Barrier && step.log.state() == ZkMigrationState::PostMigration {
            return Err(Failure::failed("ZooKeeper was written after the migration was finalized"));
        }
        Ok(())
    }

    fn append(&mut self, step: &AppendStep<'_>) -> InvariantResult {
        let before = step.before.state();
        let after = step.after.state();
        if before == ZkMigrationState::PostMigration && after != before {
            return Err(Failure::failed(format!("the log went from {before} to {after}")));
        }
        Ok(())
    }
}
