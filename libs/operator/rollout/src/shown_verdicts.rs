//! The verdicts on the clients that a run has shown, so that it does not repeat them.

use std::collections::{BTreeMap, BTreeSet};

use control_protocol::verdict::RollCall;
use metadata_core::id::NodeId;

use crate::port::ClientCounters;

/// What a run has already printed about the clients.
#[derive(Default)]
pub(crate) struct ShownVerdicts {
    /// The broker whose restart has had its final verdict.
    pub(crate) broker: Option<NodeId>,
    /// The "not seen" lines and the warnings that have been printed.
    pub(crate) lines: BTreeSet<String>,
    /// The most recent roll call.
    pub(crate) latest: Option<RollCall>,
    /// The roll call before the finalization, if it has allowed the migration to go on.
    pub(crate) passed: Option<RollCall>,
    /// Each broker's counters at the most recent roll call.
    pub(crate) counters: BTreeMap<NodeId, ClientCounters>,
}
