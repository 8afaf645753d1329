//! MIG-1. At most one effective writer per controller epoch.
//!
//! Source: KIP-866 ("at most one active controller") and `docs/design/write-chain.md`, 6: every new session makes a new
//! claim, so an epoch of `/controller_epoch` belongs to one session. If another session writes under it, fencing has
//! failed.

use std::collections::BTreeMap;

use diagnostics::Failure;
use metadata_core::id::NodeId;
use zk_session::SessionId;

use super::{InvariantResult, SimInvariant};
use crate::tamper::MultiKind;
use crate::truth::MultiStep;

/// Which session claimed which version of `/controller_epoch`.
#[derive(Default)]
pub(super) struct OneWriter {
    claims: BTreeMap<i32, (NodeId, SessionId)>,
}

impl SimInvariant for OneWriter {
    fn id(&self) -> &'static str {
        "MIG-1"
    }

    fn never(&self) -> &'static str {
        "two sessions write under one controller epoch, or one writes under an epoch that it did not claim (KIP-866)"
    }

    fn check_multi(&mut self, step: &MultiStep<'_>) -> InvariantResult {
        let Some(writer) = step.by else { return Ok(()) };
        match step.kind {
            MultiKind::Claim => {
                if let Some((_, version)) = step.after.epoch {
                    self.claims.insert(version.0, writer);
                }
                Ok(())
            }
            MultiKind::Barrier => Ok(()),
            MultiKind::Chain | MultiKind::Other => {
                let Some((_, version)) = step.before.epoch else {
                    return Err(Failure::failed(format!("node {} wrote where no controller epoch is", writer.0)));
                };
                let claimant = match self.claims.get(&version.0) {
                    Some(claimant) if *claimant == writer => return Ok(()),
                    Some((node, session)) => format!("session {session} of node {node}"),
                    None => "none of our controllers".to_owned(),
                };
                let (node, session) = writer;
                Err(Failure::failed(format!(
                    "session {session} of node {node} wrote under version {version} of /controller_epoch, which was claimed by {claimant}"
                )))
            }
        }
    }
}
