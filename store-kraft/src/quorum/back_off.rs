//! After elections without a winner, each voter waits longer before the next.
//!
//! A vote needs disk syncs: two by the candidate and one by each voter. If these take longer than the election timeout
//! (for example on a shared disk, or a machine that is busy writing), the next candidate starts an election before the
//! votes for the last one have arrived, and so on for ever. Three controllers with disks that needed 250 ms for each
//! sync never elected a leader. Kafka's controllers have `controller.quorum.election.backoff.max.ms` for this.

use std::time::Duration;

use openraft::async_runtime::WatchReceiver as _;

use crate::quorum::types::Raft;

/// The maximum factor by which voters wait longer.
const BACKOFF_FACTOR_MAX: u32 = 4;

/// The elections that a voter has seen since it last knew a leader.
#[derive(Debug, Default)]
struct ElectionHistory {
    term: u64,
    /// The number of terms that began without a leader.
    leaderless_terms: u32,
}

impl ElectionHistory {
    /// The factor by which the voter must now wait longer before it becomes a candidate, if a new term has changed it.
    fn observe(&mut self, term: u64, has_leader: bool) -> Option<u32> {
        let is_new = term > self.term;
        self.term = term;
        if has_leader {
            self.leaderless_terms = 0;
        } else if is_new {
            self.leaderless_terms += 1;
        }
        // The first election is still in progress.
        if !is_new || self.leaderless_terms <= 1 {
            return None;
        }
        let factor = 1_u32.checked_shl(self.leaderless_terms - 1).unwrap_or(BACKOFF_FACTOR_MAX);
        Some(factor.min(BACKOFF_FACTOR_MAX))
    }
}

/// Delays this voter's next candidacy after elections without a winner. Runs until Raft stops. `election_timeout` is
/// the voter's normal election timeout, which differs between voters, so the delays differ too.
pub(crate) async fn back_off(raft: Raft, election_timeout: Duration) {
    let mut metrics = raft.metrics();
    let mut elections = ElectionHistory::default();
    loop {
        let (term, factor) = {
            let now = metrics.borrow_and_update();
            (now.current_term, elections.observe(now.current_term, now.current_leader.is_some()))
        };
        let goes_on = match factor {
            None => metrics.changed().await.is_ok(),
            Some(factor) => {
                raft.runtime_config().elect(false);
                let progress = metrics.wait_until(|now| now.current_term > term || now.current_leader.is_some());
                let is_running = match tokio::time::timeout(election_timeout * factor, progress).await {
                    Ok(progress) => progress.is_ok(),
                    Err(_elapsed) => true,
                };
                raft.runtime_config().elect(true);
                is_running
            }
        };
        if !goes_on {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_election_without_a_leader_makes_the_next_wait_longer() {
        let mut elections = ElectionHistory::default();
        let seen = [
            (7, true, None),
            // The leader is gone, and a first voter becomes a candidate.
            (8, false, None),
            (9, false, Some(2)),
            (9, false, None),
            (10, false, Some(4)),
            (11, false, Some(4)),
            (99, false, Some(4)),
            (99, true, None),
            (100, false, None),
            (101, false, Some(2)),
        ];
        for (term, has_leader, expected) in seen {
            assert_eq!(elections.observe(term, has_leader), expected, "{term} {has_leader}");
        }
    }
}
