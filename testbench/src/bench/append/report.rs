//! The report of `bench append`.

use serde::Serialize;
use zk2kraft::cli::columns;

use super::workload::EncodedBatches;
use super::{AppendArgs, AppendContestant};
use crate::bench::figures::{SampleSpread, ratios};
use crate::bench::machine::{MachineProfile, is_noisy};

/// Bytes in a MiB.
const MIB: f64 = 1_048_576.0;

/// The pairs of contestants whose throughput is compared.
const RATIOS: [(AppendContestant, AppendContestant); 5] = [
    (AppendContestant::Three, AppendContestant::One),
    (AppendContestant::One, AppendContestant::Disk),
    (AppendContestant::Three, AppendContestant::Disk),
    (AppendContestant::One, AppendContestant::DiskInGroups),
    (AppendContestant::Three, AppendContestant::DiskInGroups),
];

/// All measurements, and their conditions.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(crate) struct AppendReport {
    /// The machine that it ran on.
    pub(crate) machine: MachineProfile,
    /// Whether fdatasync returns before an acknowledgement. It always does.
    pub(crate) fsync: bool,
    pub(crate) rounds: u32,
    /// Number of batches per contestant and round.
    pub(crate) batches: u32,
    pub(crate) records_per_batch: u32,
    /// Number of batches that waited for their acknowledgement at the same time.
    pub(crate) in_flight: u32,
    /// Bytes of a record in its batch, including its share of the header.
    pub(crate) record_bytes: f64,
    /// Bytes of a batch.
    pub(crate) batch_bytes: f64,
    /// The throughput of each contestant.
    pub(crate) contestants: Vec<AppendThroughput>,
    /// The comparisons between contestants.
    pub(crate) ratios: Vec<ThroughputRatio>,
}

/// The throughput of one contestant.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(crate) struct AppendThroughput {
    pub(crate) contestant: &'static str,
    /// Acknowledged records per second.
    pub(crate) records_per_second: SampleSpread,
    /// Written MiB per second; each batch is counted once.
    pub(crate) mib_per_second: SampleSpread,
    #[serde(skip)]
    text: &'static str,
}

/// One contestant's throughput divided by another's, round by round.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(crate) struct ThroughputRatio {
    pub(crate) of: &'static str,
    pub(crate) to: &'static str,
    pub(crate) ratio: SampleSpread,
}

impl AppendReport {
    /// The report of a run. `took` has the seconds of each contestant in each round.
    pub(super) fn of(
        args: AppendArgs,
        machine: MachineProfile,
        encoded: &EncodedBatches,
        seconds: &[Vec<f64>],
    ) -> Self {
        let AppendArgs { batches, records_per_batch, in_flight, rounds } = args;
        let records = f64::from(batches) * f64::from(records_per_batch);
        let bytes = encoded.bytes() as f64;
        let per_second = |contestant: AppendContestant, amount: f64| -> Vec<f64> {
            let taken = seconds.get(contestant as usize).map(Vec::as_slice).unwrap_or_default();
            taken.iter().filter(|seconds| **seconds > 0.0).map(|seconds| amount / seconds).collect()
        };
        let throughput = |contestant: AppendContestant| {
            Some(AppendThroughput {
                contestant: contestant.name(),
                text: contestant.text(),
                records_per_second: SampleSpread::of(&per_second(contestant, records))?,
                mib_per_second: SampleSpread::of(&per_second(contestant, bytes / MIB))?,
            })
        };
        let ratio = |(of, to): (AppendContestant, AppendContestant)| {
            let ratio = SampleSpread::of(&ratios(&per_second(of, records), &per_second(to, records)))?;
            Some(ThroughputRatio { of: of.name(), to: to.name(), ratio })
        };
        Self {
            machine,
            fsync: true,
            rounds,
            batches,
            records_per_batch,
            in_flight,
            record_bytes: bytes / records,
            batch_bytes: bytes / f64::from(batches),
            contestants: AppendContestant::ALL.into_iter().filter_map(throughput).collect(),
            ratios: RATIOS.into_iter().filter_map(ratio).collect(),
        }
    }

    /// The report as text, for people.
    pub(crate) fn lines(&self) -> Vec<String> {
        let mut lines = vec![
            format!(
                "append: {} batches of {} records ({:.0} bytes each, {:.0} a batch), {} in flight, {} rounds",
                self.batches, self.records_per_batch, self.record_bytes, self.batch_bytes, self.in_flight, self.rounds
            ),
            format!("  {}; every acknowledgement after fdatasync", self.machine.text()),
            String::new(),
        ];
        let mut rows = vec![["  ", "records/s", "(least to most)", "MiB/s"].map(str::to_owned)];
        rows.extend(self.contestants.iter().map(|it| {
            let SampleSpread { median, least, most } = it.records_per_second;
            let mib = format!("{:.1}", it.mib_per_second.median);
            [format!("  {}", it.text), format!("{median:.0}"), format!("({least:.0} to {most:.0})"), mib]
        }));
        lines.extend(columns(&rows, 1));
        lines.push(String::new());
        let mut rows = vec![["  ratio", "to", "", "(least to most)"].map(str::to_owned)];
        rows.extend(self.ratios.iter().map(|it| {
            let SampleSpread { median, least, most } = it.ratio;
            [format!("  {}", it.of), it.to.to_owned(), format!("{median:.3}"), format!("({least:.3} to {most:.3})")]
        }));
        lines.extend(columns(&rows, 2));
        let mut doubts = self.machine.doubts();
        if self.ratios.iter().any(|it| is_noisy(&it.ratio)) {
            doubts.push("the rounds differ a lot: the machine was probably busy with other work".to_owned());
        }
        lines.extend(doubts.into_iter().map(|doubt| format!("  note: {doubt}")));
        lines.push(format!(
            "  again: cargo xtask bench append --batches {} --records-per-batch {} --in-flight {} --rounds {}",
            self.batches, self.records_per_batch, self.in_flight, self.rounds
        ));
        lines
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::sync::Arc;

    use super::*;

    /// A run whose second round was slow for every contestant.
    pub(crate) fn a_report() -> AppendReport {
        let args = AppendArgs { batches: 2, records_per_batch: 10, in_flight: 2, rounds: 2 };
        let machine = MachineProfile { build: "release", cores: 2, filesystem: Some("ext4".to_owned()) };
        let seconds = [vec![1.0, 4.0], vec![0.5, 2.0], vec![2.0, 8.0], vec![4.0, 16.0]];
        AppendReport::of(args, machine, &EncodedBatches(Arc::from([vec![0; 1024], vec![0; 1024]])), &seconds)
    }

    #[test]
    fn a_busy_machine_changes_the_figures_and_not_the_ratios() {
        let report = a_report();
        assert_eq!((report.record_bytes, report.batch_bytes), (102.4, 1024.0));
        let found: Vec<_> = report.ratios.iter().map(|it| (it.of, it.to, it.ratio)).collect();
        let always = |ratio| SampleSpread { median: ratio, least: ratio, most: ratio };
        assert_eq!(
            found,
            [
                ("quorum_of_3", "quorum_of_1", always(0.5)),
                ("quorum_of_1", "disk", always(0.5)),
                ("quorum_of_3", "disk", always(0.25)),
                ("quorum_of_1", "disk_in_groups", always(0.25)),
                ("quorum_of_3", "disk_in_groups", always(0.125)),
            ]
        );
        let disk = report.contestants.first().unwrap();
        assert_eq!(disk.records_per_second, SampleSpread { median: 12.5, least: 5.0, most: 20.0 });
        let text = report.lines().join("\n");
        for part in ["2 batches of 10 records", "release build, 2 cores, ext4", "0.125", "--in-flight 2 --rounds 2"] {
            assert!(text.contains(part), "{text}");
        }
        assert!(!text.contains("note:"), "{text}");
    }
}
