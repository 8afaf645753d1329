//! The results of the scenarios.

use std::path::PathBuf;

use cluster::ScenarioCheck;
use diagnostics::Failure;
use serde::Serialize;
use terminal::columns;

use crate::interop::findings::{PartFindings, RunVerdict};

/// What one scenario has shown.
#[derive(Debug, Serialize)]
pub(super) struct ScenarioReport {
    scenario: &'static str,
    result: RunVerdict,
    seconds: f64,
    checks: Vec<ScenarioCheck>,
    /// Why it did not run to its end.
    stopped_by: Option<String>,
    /// The folder with the transcript and the logs, which is only kept if the scenario does not hold.
    pub(super) logs: Option<PathBuf>,
}

impl ScenarioReport {
    pub(super) fn new(
        scenario: &'static str,
        checks: Vec<ScenarioCheck>,
        stopped_by: Option<Failure>,
        seconds: f64,
    ) -> Self {
        let unchecked = || checks.is_empty().then(|| "it has checked nothing".to_owned());
        let stopped_by = stopped_by.map(|failure| failure.to_string()).or_else(unchecked);
        let result = RunVerdict::of(checks.iter().all(|check| check.holds), stopped_by.is_none());
        Self { scenario, result, seconds: seconds.round(), checks, stopped_by, logs: None }
    }

    pub(super) fn holds(&self) -> bool {
        self.result == RunVerdict::Holds
    }

    fn row(&self) -> [String; 4] {
        let held = self.checks.iter().filter(|check| check.holds).count();
        let result = <&str>::from(self.result);
        let checks = format!("{held} of {}", self.checks.len());
        [self.scenario.to_owned(), result.to_owned(), checks, self.seconds.to_string()]
    }
}

/// A table of the scenarios, with every check that failed and everything that did not run.
pub(super) fn findings(reports: &[ScenarioReport]) -> PartFindings {
    let mut findings = PartFindings::new();
    let head = ["scenario", "result", "checks that hold", "seconds"].map(str::to_owned);
    let rows: Vec<_> = std::iter::once(head).chain(reports.iter().map(ScenarioReport::row)).collect();
    for line in columns(&rows, 2) {
        findings.add_line(line);
    }
    for ScenarioReport { scenario, checks, stopped_by, logs, .. } in reports {
        for ScenarioCheck { promise, holds, seen } in checks {
            findings.check(promise, *holds, format!("{scenario}: not true: {promise} ({seen})"));
        }
        if let Some(reason) = stopped_by {
            findings.add_not_run(format!("{scenario} did not run to its end: {reason}"));
        }
        if let Some(folder) = logs {
            findings.add_line(format!("{scenario}: the transcript and the logs are in {}", folder.display()));
        }
    }
    findings.add_field("scenarios", reports);
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scenario_holds_only_if_it_ran_to_its_end_and_checked_something() {
        use RunVerdict::{Broken, Holds, NotRun};
        let rows: [(&[bool], bool, RunVerdict); 5] = [
            (&[true, true], false, Holds),
            (&[true, false], false, Broken),
            (&[false], true, Broken),
            (&[true], true, NotRun),
            (&[], false, NotRun),
        ];
        for (checks, is_stopped, expected) in rows {
            let check = |&holds| ScenarioCheck { promise: "it works".to_owned(), holds, seen: String::new() };
            let stopped_by = is_stopped.then(|| Failure::failed("no Java"));
            let report = ScenarioReport::new("story", checks.iter().map(check).collect(), stopped_by, 1.0);
            assert_eq!(report.result, expected, "{checks:?}");
            assert_eq!(findings(&[report]).verdict(), expected, "{checks:?}");
        }
    }
}
