//! `bench append`: batches of records, each acknowledged once it is on the disk.
//!
//! In every round, four contestants write the same batches, one after the other. Each round begins with another
//! contestant, so that a temporary load on the machine affects all of them. The bare disk runs twice: with a sync for
//! each batch, which is the best that a log without group commit could do, and with a sync for as many batches as are
//! in flight, which no log can beat.

mod disk;
mod quorum;
pub(crate) mod report;
mod workload;

use std::time::Duration;

use self::quorum::InProcessQuorum;
pub(crate) use self::report::AppendReport;
use controller::failure::Failure;
use zk2kraft::cli::Shell;

use self::workload::BatchGenerator;
use super::create_folder;
use super::machine::MachineProfile;

/// Maximum number of records in a run. They take about a gigabyte of memory.
const RECORDS_MAX: u64 = 2_000_000;

/// Number of batches per contestant and round.
const BATCHES: u32 = 2000;
const RECORDS_PER_BATCH: u32 = 100;
/// Number of batches that wait for their acknowledgement at the same time.
const IN_FLIGHT: u32 = 64;
const ROUNDS: u32 = 3;

/// How much to write, and how.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::Args)]
pub(crate) struct AppendArgs {
    /// Number of batches that each contestant writes per round
    #[arg(long, default_value_t = BATCHES, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) batches: u32,

    /// Records in each batch
    #[arg(long, default_value_t = RECORDS_PER_BATCH, value_name = "N",
          value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub(crate) records_per_batch: u32,

    /// Number of batches that wait for their acknowledgement at the same time
    #[arg(long, default_value_t = IN_FLIGHT, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub(crate) in_flight: u32,

    /// Number of rounds; every contestant runs once in each
    #[arg(long, default_value_t = ROUNDS, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) rounds: u32,
}

impl Default for AppendArgs {
    fn default() -> Self {
        Self { batches: BATCHES, records_per_batch: RECORDS_PER_BATCH, in_flight: IN_FLIGHT, rounds: ROUNDS }
    }
}

impl AppendArgs {
    fn check(&self) -> Result<(), Failure> {
        let records = u64::from(self.batches) * u64::from(self.records_per_batch);
        if records <= RECORDS_MAX {
            return Ok(());
        }
        Err(Failure::usage(format!("{records} records are too many: they must all fit into memory"))
            .next(format!("take at most {RECORDS_MAX}, --batches times --records-per-batch")))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AppendContestant {
    /// The bare disk, with a sync for each batch.
    Disk,
    /// The bare disk, with a sync for as many batches as are in flight.
    DiskInGroups,
    /// A quorum of one voter.
    One,
    /// A quorum of three voters, all in this process and on this disk, over TCP on the loopback.
    Three,
}

impl AppendContestant {
    const ALL: [Self; 4] = [Self::Disk, Self::DiskInGroups, Self::One, Self::Three];

    /// The name in reports.
    fn name(self) -> &'static str {
        match self {
            Self::Disk => "disk",
            Self::DiskInGroups => "disk_in_groups",
            Self::One => "quorum_of_1",
            Self::Three => "quorum_of_3",
        }
    }

    fn text(self) -> &'static str {
        match self {
            Self::Disk => "bare disk, a sync for each batch",
            Self::DiskInGroups => "bare disk, a sync for all that are in flight",
            Self::One => "quorum of 1",
            Self::Three => "quorum of 3, on one disk and one machine",
        }
    }

    /// The order of the contestants in a round.
    fn order(round: u32) -> [Self; 4] {
        let mut order = Self::ALL;
        order.rotate_left(round as usize % Self::ALL.len());
        order
    }
}

/// Runs all rounds.
///
/// # Errors
/// A usage error if there are too many records. Otherwise, the disk can't be written, or a quorum lost its leader.
pub(crate) async fn run(args: AppendArgs, shell: &Shell) -> Result<AppendReport, Failure> {
    args.check()?;
    let machine = MachineProfile::of(create_folder()?.path());
    let batches = BatchGenerator::new(args.batches, args.records_per_batch);
    let encoded = batches.encode()?;
    let mut seconds = vec![Vec::new(); AppendContestant::ALL.len()];
    let progress = shell.progress("bench append", "turns", u64::from(args.rounds) * AppendContestant::ALL.len() as u64);
    for round in 0..args.rounds {
        for contestant in AppendContestant::order(round) {
            let took = turn(contestant, args, &batches, &encoded).await.map_err(|failure| {
                failure.while_doing(format!("round {} of {}, {}", round + 1, args.rounds, contestant.text()))
            })?;
            if let Some(taken) = seconds.get_mut(contestant as usize) {
                taken.push(took.as_secs_f64());
            }
            progress.advance(1);
        }
    }
    drop(progress);
    Ok(AppendReport::of(args, machine, &encoded, &seconds))
}

/// Runs one contestant. Returns the time from the first append to the last acknowledgement.
async fn turn(
    contestant: AppendContestant,
    args: AppendArgs,
    batches: &BatchGenerator,
    encoded: &workload::EncodedBatches,
) -> Result<Duration, Failure> {
    let folder = create_folder()?;
    let in_flight = args.in_flight as usize;
    match contestant {
        AppendContestant::Disk => disk::write(folder.path(), encoded.clone(), 1).await,
        AppendContestant::DiskInGroups => disk::write(folder.path(), encoded.clone(), in_flight).await,
        AppendContestant::One => {
            InProcessQuorum::start_one(folder.path()).await?.write(batches.records(), in_flight).await
        }
        AppendContestant::Three => {
            InProcessQuorum::start_three(folder.path()).await?.write(batches.records(), in_flight).await
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_round_begins_with_another_contestant() {
        let firsts: Vec<_> = (0..5).map(|round| AppendContestant::order(round)[0]).collect();
        assert_eq!(firsts[..4], AppendContestant::ALL);
        assert_eq!(firsts[4], AppendContestant::ALL[0]);
    }

    #[test]
    fn more_records_than_memory_holds_are_refused() {
        assert!(AppendArgs::default().check().is_ok());
        let args = AppendArgs { batches: 20_001, ..AppendArgs::default() };
        assert_eq!(args.check().unwrap_err().exit(), controller::failure::ExitStatus::Usage);
    }

    mod on_files {
        use super::*;

        #[tokio::test]
        async fn every_contestant_writes_everything() {
            let args = AppendArgs { batches: 5, records_per_batch: 3, in_flight: 2, rounds: 1 };
            let report = run(args, &Shell::new("test", false)).await.unwrap();
            let names: Vec<_> = report.contestants.iter().map(|it| it.contestant).collect();
            assert_eq!(names, AppendContestant::ALL.map(AppendContestant::name), "each has a throughput");
            assert_eq!(report.ratios.len(), 5);
        }
    }
}
