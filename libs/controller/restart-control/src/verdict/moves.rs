//! When an offset was seen to move, and what that says about its clients.

use std::time::Duration;

use tokio::time::Instant;

use crate::periods::{BUSY_PAUSE_MAX, RestartPeriods};

/// How long the verdict waits after a restart for a busy offset to move. If the restarted broker refuses
/// its clients, they have tried by then.
const MOVE_AWAITED_FOR: Duration = Duration::from_secs(30);

/// What was seen of the clients behind an offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OffsetUsage {
    /// It was never seen to move.
    Idle,
    /// It has moved since the last restart.
    InUse,
    /// It was busy until the last restart, and may move again at any moment.
    Awaited,
    /// It has moved, but not since the last restart.
    Silent,
}

/// When one offset has moved. All times are those of polls, because an offset is only seen when it is polled.
#[derive(Debug, Clone)]
pub(super) struct OffsetMoves {
    /// The last poll that saw the offset.
    pub(super) seen_at: Instant,
    /// How many polls have seen it move.
    pub(super) count: u32,
    /// The poll that has seen its last move.
    moved_at: Instant,
    /// The poll before `moved_at`. The last move happened between the two.
    moved_after: Instant,
    /// The poll that has seen the move before the last.
    previously_moved_at: Instant,
}

impl OffsetMoves {
    /// An offset that is first seen `now`.
    pub(super) fn new(now: Instant) -> Self {
        Self { seen_at: now, count: 0, moved_at: now, moved_after: now, previously_moved_at: now }
    }

    pub(super) fn note(&mut self, has_moved: bool, now: Instant) {
        if has_moved {
            self.count = self.count.saturating_add(1);
            self.previously_moved_at = self.moved_at;
            self.moved_after = self.seen_at;
            self.moved_at = now;
        }
        self.seen_at = now;
    }

    pub(super) fn has_moved_twice_since(&self, moment: Instant) -> bool {
        self.previously_moved_at > moment
    }

    pub(super) fn judge(&self, restarts: &RestartPeriods, now: Instant) -> OffsetUsage {
        if self.count == 0 {
            return OffsetUsage::Idle;
        }
        let Some(restart) = restarts.last() else { return OffsetUsage::InUse };
        if self.moved_after >= restart.end {
            return OffsetUsage::InUse;
        }

        let was_busy = self.moved_at + BUSY_PAUSE_MAX >= restart.start;
        if was_busy && now < restart.end + MOVE_AWAITED_FOR { OffsetUsage::Awaited } else { OffsetUsage::Silent }
    }
}
