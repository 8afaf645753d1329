//! What the record has of the builds, the trials, the takeovers and the rollbacks.

use std::time::Duration;

use diagnostics::{counted, format_duration};
use maud::{Html, html};
use rollout::record::{MigrationStep, RecordedEvent};

use super::page::{TIME_WITH_MINUTES, format_utc, table};

pub(super) fn render_events(events: &[RecordedEvent]) -> Html {
    html! {
        h2 { "Builds, trials and attempts" }
        @if events.is_empty() { p { "None is recorded." } } @else {
            (table(&["When", "Who", "What", "Result", "Build of zk2kraft"], &list_rows(events)))
        }
    }
}

fn list_rows(events: &[RecordedEvent]) -> Vec<[String; 5]> {
    let mut attempts = 0;
    let mut rows = Vec::new();
    for event in events {
        let what = match event.step {
            MigrationStep::Build => "the controllers get this build".to_owned(),
            MigrationStep::Trial { seconds } => format!("trial of {}", format_duration(Duration::from_secs(seconds))),
            MigrationStep::Takeover => {
                attempts += 1;
                format!("takeover: attempt {attempts}")
            }
            MigrationStep::Rollback => "rollback".to_owned(),
            MigrationStep::Cancellation => "the rollback is cancelled".to_owned(),
            MigrationStep::Finalization => "finalization".to_owned(),
        };
        let result = match &event.failure {
            Some(failure) => format!("✖ failed: {failure}"),
            None => "✔ done".to_owned(),
        };
        let when = format_utc(event.at_ms, TIME_WITH_MINUTES);
        rows.push([when, event.operator.clone(), what, result, event.build.to_string()]);
    }
    rows
}

/// The result of the last trial; `None` if there was none.
pub(super) fn describe_trial(events: &[RecordedEvent]) -> Option<String> {
    let mut trials = Vec::new();
    for event in events {
        if let MigrationStep::Trial { seconds } = event.step {
            trials.push((event, format_duration(Duration::from_secs(seconds))));
        }
    }

    let (last, length) = trials.pop()?;
    let occasion = format!("on {}, run by {}", format_utc(last.at_ms, TIME_WITH_MINUTES), last.operator);
    let result = match &last.failure {
        Some(failure) => format!("✖ Failed {occasion}: {failure}."),
        None => format!("✔ Passed {occasion}: the controllers were in charge for {length}."),
    };
    let earlier_failures = trials.iter().filter(|(event, _)| event.failure.is_some()).count();
    if earlier_failures == 0 {
        return Some(result);
    }
    Some(format!("{result} Before that, {} failed.", counted(earlier_failures, "trial")))
}

/// How many takeovers there were, and how the last one has ended; `None` if there was none.
pub(super) fn describe_attempts(events: &[RecordedEvent]) -> Option<String> {
    let is_takeover = |event: &RecordedEvent| event.step == MigrationStep::Takeover;
    let since_last = events.get(events.iter().rposition(is_takeover)?..)?;
    let last = since_last.first()?;
    let is_turn = |event: &&RecordedEvent| matches!(event.step, MigrationStep::Rollback | MigrationStep::Cancellation);
    let rollback = since_last.iter().rfind(is_turn).filter(|event| event.step == MigrationStep::Rollback);

    let ending = match (&last.failure, rollback) {
        (Some(failure), _) => format!("failed: {failure}"),
        (None, Some(rollback)) => format!("was rolled back on {}", format_utc(rollback.at_ms, TIME_WITH_MINUTES)),
        (None, None) => "no rollback of it is recorded".to_owned(),
    };
    let count = counted(events.iter().filter(|event| is_takeover(event)).count(), "takeover");
    Some(format!("▲ {count}. The latest was on {}, and {ending}.", format_utc(last.at_ms, TIME_WITH_MINUTES)))
}
