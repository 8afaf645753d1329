//! The leader's lease: openraft refuses proposals unless a majority has confirmed the leader within the last election timeout.

use std::time::Duration;

use openraft::async_runtime::WatchReceiver as _;
use openraft::{Instant as _, ServerState};

use super::types::{Raft, RaftMetrics};

/// How long ago a majority confirmed that this member leads. `None` if it does not lead, or has not been confirmed yet.
pub(crate) fn confirmation_age(metrics: &RaftMetrics) -> Option<Duration> {
    metrics.last_quorum_acked.map(|at| at.into_inner().elapsed())
}

/// Whether this member leads, and its lease will last while a proposal is handed over.
pub(crate) fn has_lease(raft: &Raft, metrics: &RaftMetrics) -> bool {
    let is_alone = metrics.membership_config.voter_ids().eq([metrics.id]);
    let is_recent = |age| age < Duration::from_millis(raft.config().election_timeout_min);
    metrics.state == ServerState::Leader && (is_alone || confirmation_age(metrics).is_some_and(is_recent))
}

/// Gives a leader whose followers are slow one more election timeout to be confirmed, so that a proposal does not fail although the
/// leadership goes on. A new leader also waits for its first commit, before which it may not change the members.
pub(crate) async fn wait_for_lease(raft: &Raft) {
    let mut metrics = raft.metrics();
    let has_committed =
        |now: &RaftMetrics| now.local_committed.is_some_and(|log_id| log_id.leader_id.term == now.current_term);
    let is_decided = |now: &RaftMetrics| now.state != ServerState::Leader || has_lease(raft, now) && has_committed(now);
    if !is_decided(&metrics.borrow_watched()) {
        let patience = Duration::from_millis(raft.config().election_timeout_max);
        // The proposal itself reports whatever is still wrong.
        _ = tokio::time::timeout(patience, metrics.wait_until(is_decided)).await;
    }
}
