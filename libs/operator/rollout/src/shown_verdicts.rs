//! The verdicts on the clients that a run has shown, so that it does not repeat them.

use std::collections::{BTreeMap, BTreeSet};

use control_protocol::verdict::RollCall;
use metadata_core::id::NodeId;

use crate::port::ClientCounters;

/// What a run has said of the clients already.
#[derive(Default)]
pub(crate) struct ShownVerdicts {
    pub(crate) broker: Option<NodeId>,
    pub(crate) lines: BTreeSet<String>,
    pub(crate) latest: Option<RollCall>,
    /// The one before the point of no return, if it has let the migration go on.
    pub(crate) passed: Option<RollCall>,
    /// What each broker had counted at the latest one.
    pub(crate) counters: BTreeMap<NodeId, ClientCounters>,
}
