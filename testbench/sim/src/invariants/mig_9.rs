//! MIG-9. The log never has two copies.
//!
//! Source: KIP-866: the state goes from NONE through PRE_MIGRATION and MIGRATION to POST_MIGRATION, and never back. A
//! copy whose acknowledgement was lost is not repeated.

use diagnostics::Failure;
use metadata_core::record::{MetadataRecord, ZkMigrationState};

use super::{InvariantResult, SimInvariant};
use crate::truth::AppendStep;

#[derive(Default)]
pub(super) struct OneCopy {
    copies: u32,
}

/// The position of a state in that order.
fn rank(state: ZkMigrationState) -> u8 {
    match state {
        ZkMigrationState::None => 0,
        ZkMigrationState::PreMigration => 1,
        ZkMigrationState::Migration => 2,
        _ => 3,
    }
}

impl SimInvariant for OneCopy {
    fn id(&self) -> &'static str {
        "MIG-9"
    }

    fn never(&self) -> &'static str {
        "the log holds two copies of ZooKeeper, or its migration state goes back (KIP-866)"
    }

    fn append(&mut self, step: &AppendStep<'_>) -> InvariantResult {
        let copied = MetadataRecord::from(ZkMigrationState::Migration.to_record());
        self.copies += u32::from(step.batch.records.iter().any(|record| record.record == copied));
        if self.copies > 1 {
            return Err(Failure::failed(format!("the copy at {} is the second one", step.batch.base_offset)));
        }
        let before = step.before.state();
        let after = step.after.state();
        if rank(after) < rank(before) {
            Err(Failure::failed(format!("the log went from {before} to {after}")))
        } else {
            Ok(())
        }
    }
}
