//! Which directories on this machine are Apache Kafka's by now, and what an operator does about the rest.
//!
//! A directory that is still ours may lack the end of the log. If such directories are a majority, Kafka's controllers
//! could elect a leader among them and lose what was acknowledged last. So none of them is handed over by hand before
//! controllers with the complete log lead.

use std::path::PathBuf;
use std::time::Duration;

use diagnostics::{Failure, OperatorAction};
use tokio::time::{Instant, sleep};

use super::successor::KAFKA_PROPERTIES;
use crate::data_dir::describe_holder;
use crate::set_aside::is_handed_over;

/// How long controllers on this machine may take to stop and hand their directories over.
const GIVEN_WITHIN: Duration = Duration::from_secs(60);
/// A controller that released its directory this long ago has stopped, and will not hand it over any more.
const ENDED_AFTER: Duration = Duration::from_secs(2);
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// The directories on this machine, by owner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HandedOverDirectories {
    /// Directories that are Apache Kafka's.
    pub handed_over: Vec<PathBuf>,
    /// Directories that are still ours.
    pub ours: Vec<PathBuf>,
}

impl HandedOverDirectories {
    /// Sorts these directories by owner.
    pub fn of(directories: &[PathBuf]) -> Self {
        let (kafkas, ours) = directories.iter().cloned().partition(|dir| is_handed_over(dir));
        Self { handed_over: kafkas, ours }
    }

    /// Waits until all of them are Kafka's, or until the controllers of the rest have stopped without handing them
    /// over.
    pub async fn wait(directories: &[PathBuf]) -> Self {
        let began = Instant::now();
        let mut last_held = began;
        loop {
            let now = Self::of(directories);
            if now.ours.iter().any(|dir| describe_holder(dir).is_some()) {
                last_held = Instant::now();
            }
            if now.ours.is_empty() || last_held.elapsed() > ENDED_AFTER || began.elapsed() > GIVEN_WITHIN {
                return now;
            }
            sleep(LOOK_EVERY).await;
        }
    }

    /// Whether the directories that are Kafka's are enough for a leader, if there are no other controllers.
    pub fn is_majority(&self) -> bool {
        self.handed_over.len() > self.ours.len()
    }

    /// Fails with what to do, unless every directory is Kafka's.
    ///
    /// # Errors
    /// Some directory is still ours.
    pub fn check(&self) -> Result<(), Failure> {
        if self.ours.is_empty() {
            return Ok(());
        }
        let names = |dirs: &[PathBuf]| dirs.iter().map(|dir| dir.display().to_string()).collect::<Vec<_>>().join(", ");
        let left = names(&self.ours);
        let failure = Failure::failed(format!("handed over, except for {left}")).why(
            "the controller there was unreachable, or stopped before it was done: its log shows why (for example, a \
             full disk)",
        );
        let by_hand = |failure: Failure, when: &str| {
            self.ours.iter().fold(failure, |failure, dir| {
                failure
                    .next_by(OperatorAction::HandOverLeftBehind(dir.clone()), format!("{when} hand its directory over"))
            })
        };
        if !self.is_majority() {
            let failure = failure.next(
                "fix the problem that its log shows, and start every remaining controller as before: they finish the \
                 hand-over and stop; then run the same command again",
            );
            return Err(by_hand(failure, "if Kafka's controllers already lead on the other machines, stop it and"));
        }
        let starts = self.handed_over.iter().map(|dir| dir.join(KAFKA_PROPERTIES).display().to_string());
        let failure = starts.fold(failure, |failure, file| {
            failure.next(format!("start Kafka's controller now: bin/kafka-server-start.sh {file}"))
        });
        Err(by_hand(failure, "once they run, stop the remaining controller, fix the problem that its log shows, and"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failure(kafkas: usize, ours: usize) -> Option<String> {
        let dirs = |what: &str, count| (0..count).map(|number| PathBuf::from(format!("{what}-{number}"))).collect();
        let given = HandedOverDirectories { handed_over: dirs("kafkas", kafkas), ours: dirs("ours", ours) };
        given.check().err().map(|failure| format!("{failure:#}"))
    }

    #[test]
    fn the_advice_to_start_kafka_needs_a_majority_with_the_whole_log() {
        for (kafkas, ours, starts, first) in [
            (3, 0, None, ""),
            (2, 1, Some(true), "once they run"),
            (1, 2, Some(false), "on the other machines"),
            (0, 1, Some(false), "as before"),
        ] {
            let said = failure(kafkas, ours);
            let told = said.as_ref().map(|said| said.contains("kafka-server-start.sh kafkas-0"));
            assert_eq!(told, starts, "{said:?}");
            let said = said.unwrap_or_default();
            assert!(said.contains(first), "{said}");
            assert_eq!(said.matches("hand its directory over").count(), ours, "{said}");
        }
    }
}
