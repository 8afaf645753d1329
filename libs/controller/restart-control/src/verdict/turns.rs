//! Decides which topics or groups one poll asks for, so that its cost is bounded and each of them gets its turn.

use std::time::Duration;

use tokio::time::Instant;

/// After this many polls without an answer, the verdict no longer waits for one.
pub(super) const MISSES_MAX: u32 = 3;

/// For how long a topic or group that was just created may be unread without being reported. Some clusters create them
/// all the time, and would never have a complete round.
const NEW_FOR: Duration = Duration::from_secs(60);

/// When a topic or group was last asked for, and with what success.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Turn {
    asked_at: Option<Instant>,
    /// How often it was asked for since the last answer, including a poll that is under way.
    unanswered: u32,
    /// When it appeared, if it is known not to have existed at the poll before.
    created_at: Option<Instant>,
}

impl Turn {
    pub(super) fn new(created_at: Option<Instant>) -> Self {
        Self { created_at, ..Self::default() }
    }

    pub(super) fn note_question(&mut self, now: Instant) {
        self.asked_at = Some(now);
        self.unanswered = self.unanswered.saturating_add(1);
    }

    pub(super) fn note_answer(&mut self) {
        self.unanswered = 0;
    }

    pub(super) fn is_answered(&self) -> bool {
        self.unanswered <= MISSES_MAX
    }

    pub(super) fn is_new(&self, now: Instant) -> bool {
        self.created_at.is_some_and(|created_at| now - created_at < NEW_FOR)
    }
}

/// A topic or group that a poll could ask for.
pub(super) struct TurnCandidate<T> {
    pub(super) name: T,
    pub(super) turn: Turn,
    /// How much of the budget it takes.
    pub(super) cost: usize,
    pub(super) is_busy: bool,
}

/// The names to ask for, in that order. Busy ones come first, and have half of the budget to themselves. The rest goes to
/// those that have waited longest. The last one may exceed the budget, so that none is too large to be read.
pub(super) fn choose_turns<T>(mut candidates: Vec<TurnCandidate<T>>, budget: usize) -> Vec<T> {
    candidates.sort_by_key(|candidate| candidate.turn.asked_at);
    let mut chosen = Vec::new();
    let mut others = Vec::new();
    let mut spent = 0;
    for candidate in candidates {
        if candidate.is_busy && spent < budget / 2 {
            spent += candidate.cost;
            chosen.push(candidate.name);
        } else {
            others.push(candidate);
        }
    }
    for candidate in others {
        if spent >= budget {
            break;
        }
        spent += candidate.cost;
        chosen.push(candidate.name);
    }
    chosen
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The choices of three polls among six names, with a budget of four.
    fn choose_three_times(cost: usize, is_busy: fn(usize) -> bool) -> Vec<Vec<usize>> {
        let start = Instant::now();
        let mut turns = [Turn::default(); 6];
        let mut choices = Vec::new();
        for second in 0..3 {
            let describe = |name: usize| TurnCandidate { name, turn: turns[name], cost, is_busy: is_busy(name) };
            let chosen = choose_turns((0..6).map(describe).collect(), 4);
            for name in &chosen {
                turns[*name].note_question(start + Duration::from_secs(second));
            }
            choices.push(chosen);
        }
        choices
    }

    #[test]
    fn busy_ones_come_first_and_keep_no_other_from_its_turn() {
        assert_eq!(choose_three_times(1, |name| name == 5), [[5, 0, 1, 2], [5, 3, 4, 0], [5, 1, 2, 0]]);
        assert_eq!(choose_three_times(1, |name| name < 5), [[0, 1, 2, 3], [4, 0, 5, 1], [2, 3, 0, 1]]);
    }

    #[test]
    fn one_that_exceeds_the_budget_gets_a_poll_of_its_own() {
        assert_eq!(choose_three_times(9, |_| false), [[0], [1], [2]]);
    }
}
