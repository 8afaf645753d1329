//! MIG-7. Epochs and offsets never decrease.
//!
//! Source: KIP-866 (a KRaft controller takes over only with a higher epoch), KIP-595 (terms), idea 3.

use diagnostics::Failure;

use super::{InvariantResult, SimInvariant};
use crate::truth::{AppendStep, MultiStep};

pub(super) struct MonotonicEpochs;

impl SimInvariant for MonotonicEpochs {
    fn id(&self) -> &'static str {
        "MIG-7"
    }

    fn never(&self) -> &'static str {
        "a write of ours lowers /controller_epoch, the KRaft epoch in /controller or the marker, or the log goes back (KIP-595)"
    }

    fn check_multi(&mut self, step: &MultiStep<'_>) -> InvariantResult {
        if step.by.is_none() {
            return Ok(());
        }
        let before = step.before;
        let after = step.after;
        if let Some((from, _)) = before.epoch
            && let Some((to, _)) = after.epoch
            && to < from
        {
            return Err(Failure::failed(format!("/controller_epoch went from {from} to {to}")));
        }
        let kraft = |controller: &Option<_>| (*controller).and_then(|(_, epoch)| epoch);
        if let Some(from) = kraft(&before.controller)
            && let Some(to) = kraft(&after.controller)
            && to < from
        {
            return Err(Failure::failed(format!("the KRaft epoch in /controller went from {from} to {to}")));
        }
        match (before.marker(), after.marker()) {
            (Some(from), Some(to)) if to.position < from.position => {
                Err(Failure::failed(format!("/migration went from {} to {}", from.position, to.position)))
            }
            _ => Ok(()),
        }
    }

    fn append(&mut self, step: &AppendStep<'_>) -> InvariantResult {
        let before = step.before.image.position();
        let after = step.after.image.position();
        let goes_on = after.end_offset > before.end_offset && after.epoch >= before.epoch;
        if goes_on { Ok(()) } else { Err(Failure::failed(format!("the log went from {before} to {after}"))) }
    }
}
