//! MIG-3. `/migration` never claims more than is committed, nor more than ZooKeeper contains.
//!
//! Source: `docs/design/write-chain.md`, 1 and 4: ZooKeeper contains exactly a prefix of the chain, and the marker has
//! its length. Kafka writes the marker separately from the changes, and retries both (L10, L11).

use diagnostics::Failure;

use super::{ComparisonCause, InvariantResult, SimInvariant, WholeStep, equal};
use crate::tamper::MultiKind;
use crate::truth::MultiStep;

pub(super) struct ExactPrefix;

impl SimInvariant for ExactPrefix {
    fn id(&self) -> &'static str {
        "MIG-3"
    }

    fn never(&self) -> &'static str {
        "the marker is ahead of the committed log, names content that ZooKeeper lacks, or stays behind what it holds (KIP-866)"
    }

    fn check_multi(&mut self, step: &MultiStep<'_>) -> InvariantResult {
        if step.by.is_none() {
            return Ok(());
        }
        if step.kind != MultiKind::Chain && step.content() > 0 {
            return Err(Failure::failed(format!("{} ops of metadata were applied without the marker", step.content())));
        }
        let Some(marker) = step.after.marker() else { return Ok(()) };
        let end = step.log.extent.end_offset;
        if step.kind != MultiKind::Barrier && !step.log.has(marker.position) {
            return Err(Failure::failed(format!(
                "the marker is at {}, but the log ends at {end} or has another epoch there",
                marker.position
            )));
        }
        match marker.chain.as_ref().and_then(|chain| chain.batch_end) {
            Some(under_way) if under_way > end => {
                Err(Failure::failed(format!("a batch up to {under_way} is under way and the log ends at {end}")))
            }
            _ => Ok(()),
        }
    }

    fn check_tree(&mut self, step: &WholeStep<'_>) -> InvariantResult {
        if step.by != ComparisonCause::Batch {
            return Ok(());
        }
        equal(step).map_err(|how| Failure::failed(format!("the marker is at {}, but {how}", step.at)))
    }
}
