//! The checks of `.ci/run`: every check that the repository must pass. None of them writes to the source tree.
//!
//! - [`stage`]: the checks;
//! - [`trial`]: those that run our own verbs, for minutes in CI and for an hour by hand (`cargo xtask prove`);
//! - [`arrows`]: which crate may use which;
//! - [`command_output`]: commands with output that is shown only if they fail, without the hosts of registries.

mod arrows;
mod command_output;
mod stage;
mod trial;

use std::time::Instant;

use serde::Serialize;

pub(crate) use self::stage::CiStage;
use self::stage::{InitialState, StageLane, StageResult, run_stage};
pub(crate) use self::trial::RunLength;
use crate::columns::columns;
use crate::outcome::{TaskOutcome, note};

const PASSED: &str = "passed";
const FAILED: &str = "FAILED";

/// A row of the table.
#[derive(Debug, Clone, PartialEq, Serialize)]
struct StageRow {
    stage: &'static str,
    result: &'static str,
    minutes: f64,
    detail: String,
}

/// Runs all of these stages, even if some fail, and prints the table.
///
/// # Errors
/// The test bench can't be built, but a stage needs it.
pub(crate) async fn run(stages: &[CiStage], extent: RunLength) -> anyhow::Result<TaskOutcome> {
    let start = InitialState::prepare(stages, extent).await?;
    let began = Instant::now();
    let run = async |lane: StageLane| {
        let mut rows = Vec::new();
        for stage in stages.iter().copied().filter(|stage| stage.lane() == lane) {
            note(format_args!("== {}: {}", stage.name(), stage.what()));
            let started = Instant::now();
            let end = run_stage(stage, extent, &start).await;
            rows.push(row(stage, end, started));
        }
        rows
    };
    let compile = async {
        start.wait_for_doc_tests().await;
        run(StageLane::Compiler).await
    };
    let (compiled, served, own) = tokio::join!(compile, run(StageLane::Servers), run(StageLane::Ours));
    let last = run(StageLane::End).await;
    let rows: Vec<StageRow> = [compiled, own, served, last].into_iter().flatten().collect();
    Ok(report(&rows, minutes(began)))
}

fn row(stage: CiStage, end: StageResult, started: Instant) -> StageRow {
    let (result, detail) = match end {
        StageResult::Passed(detail) => (PASSED, detail),
        StageResult::NotRun(reason) => ("not run", reason),
        StageResult::Failed(lines) => {
            for line in &lines {
                note(line);
            }
            (FAILED, lines.first().cloned().unwrap_or_default())
        }
    };
    StageRow { stage: stage.name(), result, minutes: minutes(started), detail }
}

/// The minutes since then, rounded to a tenth.
fn minutes(since: Instant) -> f64 {
    (since.elapsed().as_secs_f64() / 6.0).round() / 10.0
}

fn report(rows: &[StageRow], minutes: f64) -> TaskOutcome {
    let failed: Vec<_> = rows.iter().filter(|row| row.result == FAILED).map(|row| row.stage).collect();
    let outcome = table(rows).into_iter().fold(TaskOutcome::default(), TaskOutcome::add_line).field("stages", rows);
    // This is less than the sum, because some stages ran in parallel.
    let outcome = outcome.add_line(format!("{minutes:.1} minutes from beginning to end"));
    if failed.is_empty() { outcome } else { outcome.failed(format!("failed: {}", failed.join(", "))) }
}

fn table(rows: &[StageRow]) -> Vec<String> {
    let mut table = vec![["stage", "result", "minutes"].map(str::to_owned)];
    table.extend(rows.iter().map(|row| [row.stage.to_owned(), row.result.to_owned(), format!("{:.1}", row.minutes)]));
    let mut lines = columns(&table, 2);
    for (line, row) in lines.iter_mut().skip(1).zip(rows).filter(|(_, row)| !row.detail.is_empty()) {
        line.push_str("  ");
        line.push_str(&row.detail);
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(stage: &'static str, result: &'static str, detail: &str) -> StageRow {
        StageRow { stage, result, minutes: 1.26, detail: detail.to_owned() }
    }

    #[test]
    fn the_table_names_stages_results_and_minutes() {
        let rows = [row("format", "passed", ""), row("tests", "FAILED", "1 tests failed")];
        let expected =
            ["stage   result  minutes", "format  passed      1.3", "tests   FAILED      1.3  1 tests failed"];
        assert_eq!(table(&rows), expected);
    }

    #[test]
    fn one_failed_stage_fails_the_whole() {
        let passed = report(&[row("format", "passed", "")], 1.0);
        assert_eq!((passed.failure, passed.fields["stages"].as_array().unwrap().len()), (None, 1));
        let failed = report(&[row("format", "passed", ""), row("tests", "FAILED", "")], 1.0);
        assert_eq!(failed.failure.as_deref(), Some("failed: tests"));
    }
}
