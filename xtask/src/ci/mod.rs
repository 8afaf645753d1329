//! Every check that the repository must pass; `.ci/run` has the essential ones. None of them writes to the source tree.
//!
//! - [`stage`]: the checks;
//! - [`arrows`]: which crate may use which;
//! - [`command_output`]: commands with output that is shown only if they fail, without the hosts of registries.

mod arrows;
pub(crate) mod command_output;
mod stage;

use std::time::Instant;

use futures::StreamExt as _;
use serde::Serialize;

pub(crate) use self::stage::CiStage;
use self::stage::{InitialState, StageLane, StageResult, run_stage};
use crate::columns::columns;
use crate::outcome::{TaskOutcome, note};

const PASSED: &str = "passed";
const FAILED: &str = "FAILED";

/// A row of the table.
#[derive(Debug, Clone, PartialEq, Serialize)]
struct StageRow {
    stage: String,
    result: &'static str,
    minutes: f64,
    detail: String,
}

/// Runs these stages, even if some fail, and prints the table. With `only_essential` it lists the others as not run.
/// With `after_test` it does not repeat the tests of the last `cargo xtask test`.
///
/// # Errors
/// A stage needs the tests, but they can't be built, or the results of `cargo xtask test` don't fit.
pub(crate) async fn run(stages: &[CiStage], only_essential: bool, after_test: bool) -> anyhow::Result<TaskOutcome> {
    let initial_state = InitialState::prepare(stages, only_essential, after_test).await?;
    let run_started = Instant::now();

    let run_one = async |stage: CiStage| {
        let started = Instant::now();
        if only_essential && !stage.is_essential() {
            let reason = format!("CI has no time for it: type `cargo xtask ci {}`", stage.name());
            return row(stage, StageResult::NotRun(reason), started);
        }
        note(format_args!("== {}: {}", stage.name(), stage.describe()));
        row(stage, run_stage(stage, &initial_state).await, started)
    };
    let run_lane = |lane: StageLane, parallel_stages| {
        let stages = stages.iter().copied().filter(move |stage| stage.lane() == lane);
        futures::stream::iter(stages).map(&run_one).buffer_unordered(parallel_stages).collect::<Vec<_>>()
    };

    let compile = async {
        if stages.contains(&CiStage::Tests) {
            initial_state.wait_for_doc_tests().await;
        }
        run_lane(StageLane::Compiler, 1).await
    };
    let (compiler_rows, main_rows) = tokio::join!(compile, run_lane(StageLane::Main, 2));
    let rows = [compiler_rows, main_rows, run_lane(StageLane::End, 1).await].concat();
    Ok(report(&rows, minutes_since(run_started)))
}

fn row(stage: CiStage, stage_result: StageResult, started: Instant) -> StageRow {
    let (result, detail) = match stage_result {
        StageResult::Passed(detail) => (PASSED, detail),
        StageResult::NotRun(reason) => ("not run", reason),
        StageResult::Failed(lines) => {
            for line in &lines {
                note(line);
            }
            (FAILED, lines.first().cloned().unwrap_or_default())
        }
    };
    StageRow { stage: stage.name(), result, minutes: minutes_since(started), detail }
}

/// The minutes since `start`, rounded to a tenth.
fn minutes_since(start: Instant) -> f64 {
    (start.elapsed().as_secs_f64() / 6.0).round() / 10.0
}

fn report(rows: &[StageRow], minutes: f64) -> TaskOutcome {
    let failed: Vec<_> = rows.iter().filter(|row| row.result == FAILED).map(|row| row.stage.as_str()).collect();
    let outcome = TaskOutcome::from_lines(format_table(rows)).field("stages", rows);
    // This is less than the sum, because some stages ran in parallel.
    let outcome = outcome.add_line(format!("{minutes:.1} minutes from beginning to end"));
    if failed.is_empty() { outcome } else { outcome.failed(format!("failed: {}", failed.join(", "))) }
}

fn format_table(rows: &[StageRow]) -> Vec<String> {
    let mut table = vec![["stage", "result", "minutes"].map(str::to_owned)];
    table.extend(rows.iter().map(|row| [row.stage.clone(), row.result.to_owned(), format!("{:.1}", row.minutes)]));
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
        StageRow { stage: stage.to_owned(), result, minutes: 1.26, detail: detail.to_owned() }
    }

    #[test]
    fn the_table_names_stages_results_and_minutes() {
        let rows = [row("format", "passed", ""), row("tests", "FAILED", "1 tests failed")];
        let expected =
            ["stage   result  minutes", "format  passed      1.3", "tests   FAILED      1.3  1 tests failed"];
        assert_eq!(format_table(&rows), expected);
    }

    #[test]
    fn one_failed_stage_fails_the_whole() {
        let passed = report(&[row("format", "passed", "")], 1.0);
        assert_eq!((passed.failure, passed.fields["stages"].as_array().unwrap().len()), (None, 1));
        let failed = report(&[row("format", "passed", ""), row("tests", "FAILED", "")], 1.0);
        assert_eq!(failed.failure.as_deref(), Some("failed: tests"));
    }
}
