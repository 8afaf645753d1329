//! How regularly an offset moves. Only one that has moved steadily can be missed, so idle topics and jobs with pauses raise no alarm.

use std::time::Duration;

use tokio::time::Instant;

use super::RestartPeriods;

/// The longest pause of an offset that counts as steady.
pub(super) const PAUSE_MAX: Duration = Duration::from_secs(15);

/// How often it must have been seen to move.
pub(super) const MOVES_MIN: u32 = 8;

/// For how long it must have gone without a pause, unless it has had none since the watch began.
pub(super) const STEADY_AFTER: Duration = Duration::from_secs(3600);

/// How long it may stand still after a restart. By default a group notices a dead member after 45 s, and a transaction is aborted after 70.
pub(super) const PATIENCE: Duration = Duration::from_secs(90);

/// How much longer the verdict waits for an offset that no broker reports.
pub(super) const UNSEEN_AFTER: Duration = Duration::from_secs(45);

/// How an offset fares after the last restart, from the best to the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum OffsetState {
    /// It moves, or was not expected to.
    AsBefore,
    /// No broker has reported it for too long.
    Unseen,
    /// It is too early to say.
    Awaited,
    /// It has stood still for this long.
    Stopped(Duration),
}

impl OffsetState {
    /// The state of an offset that should have moved `since` then, and had not when it was last seen.
    pub(super) fn of_standstill(since: Instant, seen_at: Instant, now: Instant) -> Self {
        match seen_at.saturating_duration_since(since) {
            still if still >= PATIENCE => Self::Stopped(still),
            _ if now.saturating_duration_since(since) < PATIENCE + UNSEEN_AFTER => Self::Awaited,
            _ => Self::Unseen,
        }
    }
}

/// The moments are those of the looks that have seen something.
#[derive(Debug, Clone)]
pub(super) struct Cadence {
    pub(super) moved_at: Instant,
    moved_before: Instant,
    pub(super) seen_at: Instant,
    /// Since its last long pause.
    pub(super) moves: u32,
    steady_from: Instant,
}

impl Cadence {
    /// An offset that is first seen `now`, and counts as steady at `steady_from` at the earliest.
    pub(super) fn new(now: Instant, steady_from: Instant) -> Self {
        Self { moved_at: now, moved_before: now, seen_at: now, moves: 0, steady_from }
    }

    /// That of one of the offsets whose sum this is, which is first seen to move `now`.
    pub(super) fn start_part(&self, now: Instant) -> Self {
        Self::new(now, self.steady_from)
    }

    /// A pause that a restart explains does not make it irregular, because the next restart would not be judged by it then.
    pub(super) fn note(&mut self, has_moved: bool, now: Instant, restarts: &RestartPeriods) {
        if has_moved {
            let pause = self.pause();
            let is_explained = || {
                restarts.is_any_between(self.moved_at, now)
                    || pause >= PATIENCE && restarts.may_have_caused(self.moved_at)
            };
            if pause > PAUSE_MAX && !(self.is_steady() && is_explained()) {
                self.mark_irregular(now);
            } else {
                self.moves = self.moves.saturating_add(1);
            }
            (self.moved_before, self.moved_at) = (self.moved_at, now);
        }
        self.seen_at = now;
    }

    pub(super) fn mark_irregular(&mut self, now: Instant) {
        (self.moves, self.steady_from) = (1, now + STEADY_AFTER);
    }

    /// For how long it was seen to stand still.
    pub(super) fn pause(&self) -> Duration {
        self.seen_at - self.moved_at
    }

    pub(super) fn is_steady(&self) -> bool {
        self.moves >= MOVES_MIN && self.moved_at >= self.steady_from
    }

    /// Whether it is steady, and in use now.
    pub(super) fn is_active(&self) -> bool {
        self.is_steady() && self.pause() <= PAUSE_MAX
    }

    /// Whether it moves, but with pauses that are too long for it to be missed.
    pub(super) fn is_slow(&self) -> bool {
        self.moves > 0 && !self.is_steady() && !self.is_undecided()
    }

    /// Whether a few more looks may show it to be steady.
    pub(super) fn is_undecided(&self) -> bool {
        (1..MOVES_MIN).contains(&self.moves) && self.pause() <= PAUSE_MAX && self.moved_at >= self.steady_from
    }

    /// The first move that is seen after a moment may have happened before it.
    pub(super) fn has_moved_twice_since(&self, moment: Instant) -> bool {
        self.moved_before > moment
    }

    pub(super) fn judge(&self, restarts: &RestartPeriods, now: Instant) -> OffsetState {
        match restarts.last_end() {
            Some(end) if self.is_steady() && restarts.may_have_caused(self.moved_at) => {
                match self.has_moved_twice_since(end) && self.pause() <= PAUSE_MAX {
                    true => OffsetState::AsBefore,
                    false => OffsetState::of_standstill(self.moved_at.max(end), self.seen_at, now),
                }
            }
            _ => OffsetState::AsBefore,
        }
    }
}
