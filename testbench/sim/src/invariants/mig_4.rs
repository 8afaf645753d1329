//! MIG-4. After the copy and after a full sync both sides are equal, except for declared losses.
//!
//! Source: KIP-866, idea 1: ZooKeeper contains `project(image)`, without what it can't represent.

use diagnostics::Failure;
use fencing::SyncState;

use super::{ComparisonCause, InvariantResult, SimInvariant, WholeStep, equal};
use crate::tamper::MultiKind;
use crate::truth::{ClaimTruth, MultiStep};

pub(super) struct SidesAgree;

impl SimInvariant for SidesAgree {
    fn id(&self) -> &'static str {
        "MIG-4"
    }

    fn never(&self) -> &'static str {
        "a copy or a full sync ends, or a migration has finished, and ZooKeeper differs from the image (KIP-866)"
    }

    fn check_multi(&mut self, step: &MultiStep<'_>) -> InvariantResult {
        let sync =
            |decisive: &ClaimTruth| decisive.marker().and_then(|marker| marker.chain.as_ref()).map(|chain| chain.sync);
        let before = sync(step.before);
        let after = sync(step.after);
        if step.by.is_some()
            && step.kind == MultiKind::Claim
            && (before, after) == (Some(SyncState::Running), Some(SyncState::Done))
        {
            return Err(Failure::failed("a claim calls a sync done that was interrupted"));
        }
        Ok(())
    }

    fn check_tree(&mut self, step: &WholeStep<'_>) -> InvariantResult {
        let what = match step.by {
            ComparisonCause::Batch => return Ok(()),
            ComparisonCause::Sync => "the sync",
            ComparisonCause::Copy => "the copy",
        };
        equal(step).map_err(|how| Failure::failed(format!("{what} is done at {}, and {how}", step.at)))
    }
}
