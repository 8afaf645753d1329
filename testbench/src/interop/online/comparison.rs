//! Compares several runs: what each phase and each failure cost, with our controllers and with Kafka's.

use serde::Serialize;
use terminal::columns;

use super::phase::MigrationPhase;
use super::report::{OnlineReport, PhaseReport};

/// The cost of a phase with one kind of controllers. Each figure is the highest of several runs.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub(super) struct PhaseCost {
    phase: String,
    controllers: String,
    runs: usize,
    entered_seconds: f64,
    elected_ms: Option<u64>,
    resumed_ms: Option<u64>,
    produce_pause_ms: u64,
    consume_pause_ms: u64,
    committed_pause_ms: u64,
    /// Number of problems, in all runs together.
    broken: usize,
}

/// The cost of a whole migration for its operators. Each figure is the highest of several runs.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub(super) struct MigrationCost {
    controllers: String,
    /// Number of restarts of the broker that was restarted most often.
    restarts: usize,
    /// Duration of the steps themselves, without the checks that the script makes between them.
    minutes: f64,
    produce_pause_ms: u64,
    consume_pause_ms: u64,
}

impl MigrationCost {
    fn add(&mut self, report: &OnlineReport) {
        let steps = || report.phases.iter().filter(|phase| phase.name != MigrationPhase::ZooKeeper.name());
        self.restarts = self.restarts.max(report.restarts);
        self.minutes = self.minutes.max(steps().map(|phase| phase.entered_seconds).sum::<f64>() / 60.0);
        self.produce_pause_ms = self.produce_pause_ms.max(steps().map(|step| step.produce_pause_ms).max().unwrap_or(0));
        self.consume_pause_ms = self.consume_pause_ms.max(steps().map(|step| step.consume_pause_ms).max().unwrap_or(0));
    }
}

impl PhaseCost {
    fn add(&mut self, phase: &PhaseReport) {
        self.runs += 1;
        self.entered_seconds = self.entered_seconds.max(phase.entered_seconds);
        self.elected_ms = self.elected_ms.max(phase.elected_ms);
        self.resumed_ms = self.resumed_ms.max(phase.resumed_ms);
        self.produce_pause_ms = self.produce_pause_ms.max(phase.produce_pause_ms);
        self.consume_pause_ms = self.consume_pause_ms.max(phase.consume_pause_ms);
        self.committed_pause_ms = self.committed_pause_ms.max(phase.committed_pause_ms);
        self.broken += phase.broken.len();
    }
}

/// Each name once, in the order of their first appearance.
fn distinct<'a>(names: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let mut distinct = Vec::new();
    for name in names {
        if !distinct.contains(&name) {
            distinct.push(name);
        }
    }
    distinct
}

/// The totals for each kind of controllers.
pub(super) fn totals(reports: &[OnlineReport]) -> Vec<MigrationCost> {
    let sides = distinct(reports.iter().map(|report| report.controllers.as_str()));
    let total = |side: &str| {
        let mut total = MigrationCost { controllers: side.to_owned(), ..MigrationCost::default() };
        for report in reports.iter().filter(|report| report.controllers == side) {
            total.add(report);
        }
        total
    };
    sides.into_iter().map(total).collect()
}

/// A table with a row for each kind of controllers.
pub(super) fn total_lines(totals: &[MigrationCost]) -> Vec<String> {
    let head = ["controllers", "restarts of a broker", "minutes", "produce ms", "consume ms"].map(str::to_owned);
    let rows = totals.iter().map(|total| {
        [
            total.controllers.clone(),
            total.restarts.to_string(),
            format!("{:.1}", total.minutes),
            total.produce_pause_ms.to_string(),
            total.consume_pause_ms.to_string(),
        ]
    });
    columns(&std::iter::once(head).chain(rows).collect::<Vec<_>>(), 1)
}

/// The costs of every phase that was reached, grouped by phase.
pub(super) fn costs(reports: &[OnlineReport]) -> Vec<PhaseCost> {
    let phases = distinct(reports.iter().flat_map(|report| &report.phases).map(|phase| phase.name.as_str()));
    let sides = distinct(reports.iter().map(|report| report.controllers.as_str()));
    let mut costs = Vec::new();
    for phase in phases {
        for side in &sides {
            let mut cost =
                PhaseCost { phase: phase.to_owned(), controllers: (*side).to_owned(), ..PhaseCost::default() };
            let of_side = reports.iter().filter(|report| report.controllers == *side);
            for step in of_side.flat_map(|report| &report.phases).filter(|step| step.name == phase) {
                cost.add(step);
            }
            costs.push(cost);
        }
    }
    costs
}

/// A table with a row for each phase. Each cell has a figure for each kind of controllers.
pub(super) fn lines(costs: &[PhaseCost]) -> Vec<String> {
    let sides = distinct(costs.iter().map(|cost| cost.controllers.as_str()));
    let head = ["phase", "runs", "s", "elected ms", "resumed ms", "produce ms", "consume ms", "committed ms", "broken"];
    let mut rows = vec![head.map(str::to_owned)];
    for of_phase in costs.chunks(sides.len().max(1)) {
        let cell = |figure: &dyn Fn(&PhaseCost) -> String| {
            let one = |cost: &PhaseCost| if cost.runs == 0 { "-".to_owned() } else { figure(cost) };
            of_phase.iter().map(one).collect::<Vec<_>>().join(" / ")
        };
        let optional = |ms: Option<u64>| match ms {
            Some(ms) => ms.to_string(),
            None => "-".to_owned(),
        };
        rows.push([
            of_phase.first().map(|cost| cost.phase.clone()).unwrap_or_default(),
            cell(&|cost| cost.runs.to_string()),
            cell(&|cost| format!("{:.1}", cost.entered_seconds)),
            cell(&|cost| optional(cost.elected_ms)),
            cell(&|cost| optional(cost.resumed_ms)),
            cell(&|cost| cost.produce_pause_ms.to_string()),
            cell(&|cost| cost.consume_pause_ms.to_string()),
            cell(&|cost| cost.committed_pause_ms.to_string()),
            cell(&|cost| cost.broken.to_string()),
        ]);
    }
    let title = format!("all runs, the longest of each figure: {}", sides.join(" / "));
    std::iter::once(title).chain(columns(&rows, 1)).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::{ControllerKind, OnlineOptions};
    use super::*;

    fn report(whose: ControllerKind, phases: &[(&str, f64, Option<u64>, usize)]) -> OnlineReport {
        let phase = |&(name, entered_seconds, elected_ms, broken): &(&str, f64, Option<u64>, usize)| PhaseReport {
            entered_seconds,
            elected_ms,
            broken: vec!["x".to_owned(); broken],
            ..PhaseReport::new(name.to_owned())
        };
        let options = OnlineOptions { whose, one_restart: false, ..OnlineOptions::default() };
        OnlineReport::new(options, phases.iter().map(phase).collect(), None, None, &[], Duration::ZERO, 0)
    }

    #[test]
    fn each_phase_has_the_longest_figures_of_each_side_and_says_who_did_not_come_to_it() {
        let reports = [
            report(ControllerKind::Ours, &[("a", 1.0, None, 0), ("a, killed", 2.0, Some(7), 0), ("b", 1.0, None, 0)]),
            report(ControllerKind::Kafkas, &[("a", 4.0, None, 0), ("a, killed", 9.0, Some(80), 2)]),
            report(ControllerKind::Ours, &[("a", 3.0, None, 0), ("a, killed", 1.0, Some(9), 1), ("b", 0.5, None, 0)]),
        ];
        let lines = lines(&costs(&reports));
        let cells =
            |line: &str| line.split("  ").map(str::trim).filter(|cell| !cell.is_empty()).map(str::to_owned).collect();
        let told: Vec<Vec<String>> = lines.iter().skip(2).map(|line| cells(line)).collect();
        assert!(lines[0].ends_with("ours / Kafka's"), "{}", lines[0]);
        assert_eq!(told[0][..4], ["a", "2 / 1", "3.0 / 4.0", "- / -"]);
        assert_eq!(told[1][..4], ["a, killed", "2 / 1", "2.0 / 9.0", "9 / 80"]);
        assert_eq!(told[1].last().map(String::as_str), Some("1 / 2"));
        assert_eq!(told[2][..3], ["b", "2 / -", "1.0 / -"]);
    }

    #[test]
    fn a_total_is_that_of_the_steps_of_the_longest_run() {
        let run = |restarts, seconds: &[f64]| {
            let phases = ["zookeeper", "a", "b"].into_iter().zip(seconds);
            let phases: Vec<_> = phases.map(|(name, seconds)| (name, *seconds, None, 0)).collect();
            let mut report = report(ControllerKind::Ours, &phases);
            report.restarts = restarts;
            report
        };
        let totals = totals(&[run(1, &[600.0, 60.0, 60.0]), run(2, &[0.0, 30.0, 60.0])]);
        assert_eq!((totals.len(), totals[0].restarts, totals[0].minutes), (1, 2, 2.0));
        assert!(total_lines(&totals)[1].contains("2.0"));
    }

    #[test]
    fn runs_of_one_side_alone_have_one_figure_in_a_cell() {
        let reports = [1.0, 2.0].map(|seconds| report(ControllerKind::Ours, &[("a", seconds, None, 0)]));
        assert!(lines(&costs(&reports)).iter().all(|line| !line.contains(" / ")));
    }
}
