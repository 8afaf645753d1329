//! When an offset was read and seen to move, and what that says about its clients.

use std::time::Duration;

use tokio::time::Instant;

use crate::periods::{BUSY_PAUSE_MAX, RestartPeriods};

/// For how long after a restart a busy offset must be seen to stand still. If the restarted broker refuses its clients,
/// they have tried by then.
const MOVE_AWAITED_FOR: Duration = Duration::from_secs(30);

/// How long after a restart the verdict waits for readings. What has not been read by then is "not asked".
pub(super) const READINGS_AWAITED_FOR: Duration = Duration::from_secs(120);

/// How far apart two readings must be to call an offset idle. By default a consumer commits this often.
const IDLE_SPAN_MIN: Duration = Duration::from_secs(5);

/// For how long after its last move an offset is read before others.
const PREFERRED_FOR: Duration = Duration::from_secs(600);

/// What was seen of the clients behind an offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OffsetUsage {
    /// It was read often enough, and never seen to move.
    Idle,
    /// It has moved since the last restart.
    InUse,
    /// It has moved, but two readings since the last restart show no move.
    Silent,
    /// The readings are too few to tell.
    NotAsked,
}

/// When one offset has moved. All times are those of polls, because an offset is only seen when it is polled.
#[derive(Debug, Clone)]
pub(super) struct OffsetMoves {
    /// The first poll that saw the offset; `None` if none has.
    first_seen_at: Option<Instant>,
    /// The last poll that saw the offset.
    pub(super) seen_at: Instant,
    /// The poll before that one.
    previously_seen_at: Instant,
    /// How many polls have seen it move.
    pub(super) count: u32,
    /// The poll that has seen its last move.
    pub(super) moved_at: Instant,
    /// The poll before `moved_at`. The last move happened between the two.
    moved_after: Instant,
    /// The poll that has seen the move before the last.
    previously_moved_at: Instant,
}

impl OffsetMoves {
    /// An offset that has not been read yet.
    pub(super) fn new(now: Instant) -> Self {
        Self {
            first_seen_at: None,
            seen_at: now,
            previously_seen_at: now,
            count: 0,
            moved_at: now,
            moved_after: now,
            previously_moved_at: now,
        }
    }

    /// Records one reading.
    pub(super) fn note(&mut self, has_moved: bool, now: Instant) {
        self.first_seen_at.get_or_insert(now);
        if has_moved {
            self.count = self.count.saturating_add(1);
            self.previously_moved_at = self.moved_at;
            self.moved_after = self.seen_at;
            self.moved_at = now;
        }
        self.previously_seen_at = self.seen_at;
        self.seen_at = now;
    }

    pub(super) fn has_moved_twice_since(&self, moment: Instant) -> bool {
        self.previously_moved_at > moment
    }

    pub(super) fn has_moved_lately(&self) -> bool {
        self.count > 0 && self.seen_at - self.moved_at < PREFERRED_FOR
    }

    pub(super) fn judge(&self, restarts: &RestartPeriods) -> OffsetUsage {
        let end = restarts.last().map(|restart| restart.end);
        if self.count == 0 {
            let is_read_twice = self.first_seen_at.is_some_and(|first| self.seen_at - first >= IDLE_SPAN_MIN);
            let is_current = end.is_none_or(|end| self.seen_at >= end);
            return if is_read_twice && is_current { OffsetUsage::Idle } else { OffsetUsage::NotAsked };
        }
        let Some(end) = end else { return OffsetUsage::InUse };
        if self.moved_after >= end {
            return OffsetUsage::InUse;
        }

        // A move that the first reading after the restart has found may have come after it. Then only a pause that a
        // busy client would not make is evidence.
        let has_stopped = self.moved_at < end || self.seen_at - self.moved_at >= BUSY_PAUSE_MAX;
        if self.previously_seen_at >= end && has_stopped { OffsetUsage::Silent } else { OffsetUsage::NotAsked }
    }

    /// Whether it was busy until the last restart, and the readings don't show yet whether it still is.
    pub(super) fn is_awaited(&self, restarts: &RestartPeriods, now: Instant) -> bool {
        let Some(restart) = restarts.last() else { return false };
        let was_busy = self.count > 0 && self.moved_at + BUSY_PAUSE_MAX >= restart.start;
        if !was_busy || now >= restart.end + READINGS_AWAITED_FOR {
            return false;
        }
        match self.judge(restarts) {
            OffsetUsage::Idle | OffsetUsage::InUse => false,
            OffsetUsage::Silent => self.seen_at < restart.end + MOVE_AWAITED_FOR,
            OffsetUsage::NotAsked => true,
        }
    }
}
