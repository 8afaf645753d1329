//! The report of `bench settings`, and its verdict.

use serde::Serialize;
use zk2kraft::cli::columns;

use super::SettingsArgs;
use crate::bench::figures::{SampleSpread, growth};
use crate::bench::machine::MachineProfile;

/// All measurements, and their conditions.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(crate) struct SettingsReport {
    /// The machine that it ran on.
    pub(crate) machine: MachineProfile,
    /// Number of rounds in each cluster.
    pub(crate) rounds: u32,
    /// The clusters, the smallest first.
    pub(crate) sizes: Vec<SettingsResult>,
    /// The median cost of a change in the largest cluster divided by that in the smallest, for brokers or clients,
    /// whichever is larger; `None` if there is only one size.
    pub(crate) growth: Option<f64>,
    /// The largest acceptable growth.
    pub(crate) growth_max: f64,
    #[serde(skip)]
    asked: Vec<u32>,
}

/// A cluster, and the cost of changes there.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(crate) struct SettingsResult {
    /// Number of users with a quota.
    pub(crate) quotas: u32,
    /// Number of changes by brokers in each round.
    pub(crate) changes_by_brokers: u32,
    pub(crate) changes_by_clients: u32,
    /// Computing time until the log had the brokers' changes, in milliseconds.
    pub(crate) by_brokers_ms: Option<SampleSpread>,
    /// Computing time until the clients' changes were acknowledged, in milliseconds.
    pub(crate) by_clients_ms: Option<SampleSpread>,
}

impl SettingsResult {
    pub(super) fn of(
        quotas: u32,
        changes_by_brokers: u32,
        changes_by_clients: u32,
        by_brokers: &[f64],
        by_clients: &[f64],
    ) -> Self {
        let (by_brokers_ms, by_clients_ms) = (SampleSpread::of(by_brokers), SampleSpread::of(by_clients));
        Self { quotas, changes_by_brokers, changes_by_clients, by_brokers_ms, by_clients_ms }
    }
}

impl SettingsReport {
    pub(super) fn of(args: &SettingsArgs, machine: MachineProfile, sizes: Vec<SettingsResult>) -> Self {
        let grown = |of: fn(&SettingsResult) -> Option<SampleSpread>| {
            let medians: Vec<_> =
                sizes.iter().filter_map(|size| Some((size.quotas.into(), of(size)?.median))).collect();
            growth(&medians)
        };
        let growth = [grown(|size| size.by_brokers_ms), grown(|size| size.by_clients_ms)];
        Self {
            machine,
            rounds: args.rounds,
            growth: growth.into_iter().flatten().reduce(f64::max),
            growth_max: args.growth_max,
            asked: args.quotas.clone(),
            sizes,
        }
    }

    /// Every result that is not acceptable; empty if all are.
    pub(crate) fn complaints(&self) -> Vec<String> {
        let beyond = self.growth.filter(|growth| *growth > self.growth_max);
        let complaint = beyond.map(|growth| {
            format!(
                "a change of settings costs more in a larger cluster: {growth:.1} times as much in the largest as in the smallest, and \
                 {:.1} times is the most (--growth-max)",
                self.growth_max
            )
        });
        complaint.into_iter().collect()
    }

    /// The report as text, for people.
    pub(crate) fn lines(&self) -> Vec<String> {
        let mut lines = vec![
            format!("settings: {} rounds in each cluster, in memory", self.rounds),
            format!("  {}", self.machine.text()),
            String::new(),
        ];
        let mut rows = vec![["  quotas", "changes by brokers", "ms", "by clients", "ms"].map(str::to_owned)];
        let text = |spread: Option<SampleSpread>| spread.map_or_else(String::new, |spread| spread.text(0));
        rows.extend(self.sizes.iter().map(|size| {
            [
                format!("  {}", size.quotas),
                size.changes_by_brokers.to_string(),
                text(size.by_brokers_ms),
                size.changes_by_clients.to_string(),
                text(size.by_clients_ms),
            ]
        }));
        lines.extend(columns(&rows, 1));
        lines.push("  each as median (least to most), for all changes of a round together".to_owned());
        if let Some(growth) = self.growth {
            lines.push(format!("  growth: {growth:.2} (at most {:.2})", self.growth_max));
        }
        let quotas: Vec<_> = self.asked.iter().map(ToString::to_string).collect();
        let changes = self.sizes.first().map(|size| size.changes_by_brokers).unwrap_or_default();
        lines.push(format!(
            "  again: cargo xtask bench settings --quotas {} --changes {changes} --rounds {} --growth-max {}",
            quotas.join(","),
            self.rounds,
            self.growth_max
        ));
        lines
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// A run of two clusters, with these times for changes by brokers.
    pub(crate) fn a_report(small: f64, large: f64) -> SettingsReport {
        let machine = MachineProfile { build: "release", cores: 2, filesystem: Some("ext4".to_owned()) };
        let size = |quotas, ms| SettingsResult::of(quotas, 1000, 100, &[ms], &[10.0]);
        SettingsReport::of(&SettingsArgs::default(), machine, vec![size(1_000, small), size(50_000, large)])
    }

    #[test]
    fn a_cost_that_grows_with_the_cluster_is_complained_of() {
        for (small, large, complaints) in [(50.0, 50.0, 0), (50.0, 150.0, 0), (50.0, 151.0, 1), (500.0, 50.0, 0)] {
            let report = a_report(small, large);
            assert_eq!(report.complaints().len(), complaints, "{small} {large}: {:?}", report.growth);
        }
    }

    #[test]
    fn the_table_has_a_line_for_each_cluster() {
        let text = a_report(50.0, 75.0).lines().join("\n");
        for part in ["50000", "75 (75 to 75)", "growth: 1.50 (at most 3.00)", "--quotas 1000,50000 --changes 1000"] {
            assert!(text.contains(part), "{text}");
        }
    }
}
