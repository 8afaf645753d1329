//! How long the migration has been in its present state.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use metadata_core::id::TimestampMs;
use migration::{DriverState, MigrationStatus};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinHandle;

/// Follows a migration and remembers when its state last changed. A state that lasts only a moment may be missed.
#[derive(Debug)]
pub(crate) struct StateChronicle {
    present: Arc<Mutex<CurrentState>>,
    task: JoinHandle<()>,
}

#[derive(Debug, Clone)]
struct CurrentState {
    state: DriverState,
    reason: Option<String>,
    /// When the state or the reason last changed.
    since: SystemTime,
    /// When the present state was entered.
    entered: Instant,
    /// The time spent in each state, apart from the time since `entered`.
    spent: BTreeMap<DriverState, Duration>,
}

impl CurrentState {
    fn follow(&mut self, state: DriverState, reason: Option<&str>, now: Instant, wall: SystemTime) {
        if self.state != state {
            *self.spent.entry(self.state).or_default() += now.saturating_duration_since(self.entered);
            self.entered = now;
        }
        // A retry reports the same reason again, which is not a change.
        if self.state != state || self.reason.as_deref() != reason {
            self.since = wall;
        }
        self.state = state;
        self.reason = reason.map(str::to_owned);
    }
}

impl StateChronicle {
    pub(crate) fn start(mut status: watch::Receiver<MigrationStatus>) -> Self {
        let first = CurrentState {
            state: status.borrow().state,
            reason: None,
            since: SystemTime::now(),
            entered: Instant::now(),
            spent: BTreeMap::new(),
        };
        let present = Arc::new(Mutex::new(first));
        let followed = Arc::clone(&present);
        let task = tokio::spawn(async move {
            loop {
                {
                    let status = status.borrow_and_update();
                    let mut present = followed.lock();
                    let reason = status.reason.as_ref().map(ToString::to_string);
                    present.follow(status.state, reason.as_deref(), Instant::now(), SystemTime::now());
                }
                if status.changed().await.is_err() {
                    return;
                }
            }
        });
        Self { present, task }
    }

    /// When the state, or the reason for staying in it, last changed, in milliseconds since 1970.
    pub(crate) fn since_ms(&self) -> i64 {
        let since = self.present.lock().since;
        TimestampMs::from(since).0
    }

    /// The total time spent in a state so far.
    pub(crate) fn spent_in(&self, state: DriverState) -> Duration {
        let present = self.present.lock();
        let before = present.spent.get(&state).copied().unwrap_or_default();
        before + if present.state == state { present.entered.elapsed() } else { Duration::ZERO }
    }
}

impl Drop for StateChronicle {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[cfg(test)]
mod tests {
    use std::time::UNIX_EPOCH;

    use super::*;

    #[test]
    fn since_is_when_state_or_reason_changed_last() {
        let start = Instant::now();
        let wall = UNIX_EPOCH;
        let mut present = CurrentState {
            state: DriverState::Inactive,
            reason: None,
            since: wall,
            entered: start,
            spent: BTreeMap::new(),
        };
        let at = |seconds| (start + Duration::from_secs(seconds), wall + Duration::from_secs(seconds));
        let follow = |present: &mut CurrentState, seconds, state, reason| {
            let (now, wall) = at(seconds);
            present.follow(state, reason, now, wall);
        };
        follow(&mut present, 3, DriverState::WaitForBrokers, None);
        follow(&mut present, 5, DriverState::WaitForBrokers, Some("broker 1"));
        follow(&mut present, 9, DriverState::WaitForBrokers, Some("broker 1"));
        assert_eq!(present.since, at(5).1);
        follow(&mut present, 10, DriverState::BecomeController, None);
        follow(&mut present, 11, DriverState::WaitForBrokers, None);
        follow(&mut present, 14, DriverState::BecomeController, None);
        assert_eq!(present.since, at(14).1);
        assert_eq!(present.spent[&DriverState::WaitForBrokers], Duration::from_secs(7 + 3));
        assert_eq!(present.spent[&DriverState::Inactive], Duration::from_secs(3));
    }
}
