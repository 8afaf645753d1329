//! MIG-10. A multi of a batch contains exactly the next ops of the batch's plan.
//!
//! Source: `docs/design/write-chain.md`, 4: a repeated create fails the multi, a repeated set changes a version, and an
//! omitted op loses a change. So a successor continues exactly at `next_op`.

use diagnostics::Failure;
use fencing::SyncState;
use metadata_core::id::{Offset, Position, ZkControllerEpoch};
use metadata_core::image::MetadataImage;
use zk_session::ZkOp;
use znodes::project::{ProjectionContext, SettingsAuthority, project};
use znodes::znode::marker::MigrationMarker;

use super::{InvariantResult, SimInvariant};
use crate::tamper::MultiKind;
use crate::truth::MultiStep;

/// The number of ops before those of the plan, in a multi of the chain.
const OPS_BEFORE: usize = 3;

/// Only the paths of the plan are compared, because the data contains the claimed epoch.
pub(super) struct MultiFollowsPlan {
    settings: SettingsAuthority,
    /// Another client has written since, so an op may be planned again or left out.
    disturbed: bool,
}

impl MultiFollowsPlan {
    pub(super) fn of(settings: SettingsAuthority) -> Self {
        Self { settings, disturbed: false }
    }
}

fn paths(before: &MetadataImage, after: &MetadataImage, notify: bool, settings: SettingsAuthority) -> Vec<String> {
    let context = ProjectionContext { zk_epoch: ZkControllerEpoch(0), secret: None, secure: false, notify, settings };
    project(before, after, &context).ops.iter().map(|planned| planned.op.path().to_string()).collect()
}

fn synced(marker: &MigrationMarker) -> bool {
    marker.chain.as_ref().is_some_and(|chain| chain.sync == SyncState::Done)
}

/// The position of the chain, the end of the current batch, and the number of its ops that are done.
fn place(marker: &MigrationMarker) -> (Position, Option<Offset>, u32) {
    let chain = marker.chain.as_ref();
    (marker.position, chain.and_then(|chain| chain.batch_end), chain.map_or(0, |chain| chain.next_op))
}

impl SimInvariant for MultiFollowsPlan {
    fn id(&self) -> &'static str {
        "MIG-10"
    }

    fn never(&self) -> &'static str {
        "a multi of a batch repeats an op of the plan, leaves one out or miscounts them, or a claim moves the chain (write-chain 4)"
    }

    fn check_multi(&mut self, step: &MultiStep<'_>) -> InvariantResult {
        if step.by.is_none() {
            self.disturbed = true;
        }
        let Some(before) = step.before.marker() else { return Ok(()) };
        let Some(after) = step.after.marker() else { return Ok(()) };
        if step.kind == MultiKind::Claim && synced(before) && synced(after) && place(before) != place(after) {
            return Err(Failure::failed(format!(
                "a claim moved the chain from {:?} to {:?}",
                place(before),
                place(after)
            )));
        }
        if step.kind != MultiKind::Chain || self.disturbed || !synced(before) || !synced(after) {
            return Ok(());
        }
        let Some(from) = &before.chain else { return Ok(()) };
        let Some(to) = &after.chain else { return Ok(()) };
        let end = to.batch_end.unwrap_or(after.position.end_offset);
        if end == before.position.end_offset {
            // Old notifications are removed.
            return Ok(());
        }
        let image = (step.image_at)(before.position.end_offset);
        let next = (step.image_at)(end);
        let Some((image, next)) = image.zip(next) else {
            return Err(Failure::failed(format!(
                "a batch goes from {} to {end}, but the log has no such batch",
                before.position
            )));
        };
        let written: Vec<&str> = step.ops.iter().skip(OPS_BEFORE).map(ZkOp::path).collect();
        let begun = if from.batch_end.is_some() { from.next_op } else { 0 };
        let fits = |notify: bool| {
            let plan = paths(&image, &next, notify, self.settings);
            let first = usize::try_from(begun).unwrap_or(usize::MAX);
            let last = first.saturating_add(written.len());
            let counted = match to.batch_end {
                Some(_) => usize::try_from(to.next_op) == Ok(last),
                None => last == plan.len(),
            };
            counted
                && plan.get(first..last).is_some_and(|ops| ops.iter().map(String::as_str).eq(written.iter().copied()))
        };
        let known = if from.batch_end.is_some() { Some(from.notify) } else { to.batch_end.map(|_| to.notify) };
        let does_fit = match known {
            Some(notify) => fits(notify),
            None => fits(false) || fits(true),
        };
        if does_fit {
            return Ok(());
        }
        Err(Failure::failed(format!(
            "{} ops were written from op {begun} of the batch from {} to {end} on, but they are not the plan's: {}",
            written.len(),
            before.position,
            written.iter().take(4).copied().collect::<Vec<_>>().join(", ")
        )))
    }
}
