//! MIG-12. No controller believes that ZooKeeper contains more than it does.
//!
//! Source: idea 4. A controller's own status decides when a migration can be finalized, and which images are kept.

use diagnostics::Failure;

use super::{BeliefStep, InvariantResult, SimInvariant};

pub(super) struct NoUnfoundedBelief;

impl SimInvariant for NoUnfoundedBelief {
    fn id(&self) -> &'static str {
        "MIG-12"
    }

    fn never(&self) -> &'static str {
        "a controller considers a batch written that ZooKeeper's marker never reached (idea 4)"
    }

    fn check_belief(&mut self, step: &BeliefStep) -> InvariantResult {
        if step.store_position <= step.furthest {
            return Ok(());
        }
        Err(Failure::failed(format!(
            "node {} reports that ZooKeeper is at {}, but the marker was never beyond {}",
            step.node, step.store_position, step.furthest
        )))
    }
}
