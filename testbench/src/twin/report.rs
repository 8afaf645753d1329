//! What the histories have done, and what they have found.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::Serialize;

use super::difference::AnswerDifference;
use super::history::TwinHistory;
use super::pair::StopCause;

/// The most differences of a history that are printed; the JSON object has all.
const SHOWN_MAX: usize = 8;

/// How often each thing happened, by group and name.
#[derive(Debug, Default, Serialize)]
pub(super) struct EventTally(BTreeMap<&'static str, BTreeMap<String, u64>>);

impl EventTally {
    pub(super) fn add(&mut self, group: &'static str, name: impl Into<String>, count: u64) {
        *self.0.entry(group).or_default().entry(name.into()).or_default() += count;
    }
}

#[derive(Debug, Serialize)]
pub(crate) struct TwinReport {
    first_seed: u64,
    pub(crate) histories: usize,
    counts: EventTally,
    pub(crate) failures: Vec<FailedHistory>,
}

/// A history that has a difference, or could not go on.
#[derive(Debug, Serialize)]
pub(crate) struct FailedHistory {
    pub(super) seed: u64,
    /// The configuration that the brokers' files were drawn from.
    configuration: String,
    /// The number of its last step; 0 for the start.
    pub(super) step: usize,
    action: String,
    pub(super) differences: Vec<AnswerDifference>,
    /// Why it could not go on, if it has no differences.
    stopped_by: Vec<String>,
    logs: Vec<PathBuf>,
    pub(super) replay: String,
}

impl TwinReport {
    pub(super) fn new(first_seed: u64) -> Self {
        Self { first_seed, histories: 0, counts: EventTally::default(), failures: Vec::new() }
    }

    pub(super) fn add(&mut self, tally: EventTally, failure: Option<FailedHistory>) {
        self.histories += 1;
        self.failures.extend(failure);
        for (group, counts) in tally.0 {
            for (name, count) in counts {
                self.counts.add(group, name, count);
            }
        }
    }

    pub(crate) fn summary(&self) -> Vec<String> {
        let held = self.histories - self.failures.len();
        let mut lines = vec![format!("{held} of {} histories hold, from seed {} on", self.histories, self.first_seed)];
        for (group, counts) in &self.counts.0 {
            let counts: Vec<_> = counts.iter().map(|(name, count)| format!("{name} {count}")).collect();
            lines.push(format!("{group}: {}", counts.join(", ")));
        }
        lines.into_iter().chain(self.failures.iter().flat_map(FailedHistory::lines)).collect()
    }
}

impl FailedHistory {
    pub(super) fn new(history: &TwinHistory, step: usize, stop: StopCause, logs: Vec<PathBuf>, replay: String) -> Self {
        let action = history.steps.iter().find(|(number, _)| *number == step);
        let action = match action {
            Some((_, action)) => format!("{action:?}"),
            None => "the start".to_owned(),
        };
        let (differences, stopped_by) = match stop {
            StopCause::Differences(differences) => (differences, Vec::new()),
            StopCause::Failure(failure) => {
                (Vec::new(), [failure.what().to_owned()].into_iter().chain(failure.reasons().to_vec()).collect())
            }
        };
        let seed = history.seed;
        let configuration = history.settings.source.clone();
        Self { seed, configuration, step, action, differences, stopped_by, logs, replay }
    }

    pub(super) fn shares_a_difference_with(&self, other: &Self) -> bool {
        self.differences
            .iter()
            .any(|own| other.differences.iter().any(|difference| difference.question == own.question))
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let Self { seed, configuration, step, action, differences, .. } = self;
        let verdict = if differences.is_empty() { "could not go on" } else { "differs" };
        let more = differences.len().checked_sub(SHOWN_MAX + 1).map(|more| format!("and {} more", more + 1));
        let reasons =
            differences.iter().take(SHOWN_MAX).map(ToString::to_string).chain(more).chain(self.stopped_by.clone());
        let logs: Vec<_> = self.logs.iter().map(|folder| folder.display().to_string()).collect();
        let details = reasons.chain([format!("logs: {}", logs.join(", ")), format!("replay: {}", self.replay)]);
        let head = format!("seed {seed} ({configuration}) {verdict} at step {step}: {action}");
        [head].into_iter().chain(details.map(|line| format!("  {line}"))).collect()
    }
}
