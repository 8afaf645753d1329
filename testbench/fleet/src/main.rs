//! `cargo xtask fleet`: takes a large cluster of stand-in brokers all the way from ZooKeeper mode to KRaft mode.
//!
//! Most costs that grow with a cluster are proportional to brokers times partitions, which three brokers never show.
//! Here a hundred of them hold their znodes, receive all metadata, send the requests that brokers send, die and
//! restart, on one machine. A run does not fail because it is slow. It fails if a broker does not have the state of the
//! log, if leadership is lost without a kill, or if a partition stays without a leader.
//!
//! - [`report`]: the figures, and what is wrong with them;
//! - [`curve`]: how they grow with the cluster;
//! - `controllers`: ours, or Apache Kafka's own, tested with the same brokers;
//! - `journey`: the steps, each with a check at its end;
//! - `soak`: an optional long phase in which topics are created and deleted;
//! - `ports` and `brokers`: the fleet as the stages of [`rollout`] see it;
//! - `check_times`: how long `check` and `status` take, by the number of machines.

mod brokers;
mod check_times;
mod controllers;
mod curve;
mod dispatch;
mod journey;
mod ports;
mod report;
mod soak;

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;

use diagnostics::Failure;
use preflight::ZooKeeperTarget;
use stand_ins::seed::{ClusterBlueprint, SeedOptions, write_seed};
use stand_ins::stand_in::StandIns;
use terminal::{InterruptSignal, Shell, VerbOutcome, VerbResult};
use testbed::ControllerKind;
use testbed::zookeeper::{HEAP, TICK, for_large_work, start_zookeeper};
use zk_servers::server::{ServerOptions, ZkServer};
use zk2kraft::cli::ZooKeeperArgs;

use self::controllers::FleetControllers;
use self::journey::{FleetMigration, PATIENCE_AT_FIRST};
use self::report::FleetReport;

/// Number of partitions per topic.
const PARTITIONS_PER_TOPIC: u32 = 10;

/// The allowed number of brokers.
const BROKERS: RangeInclusive<i64> = 3..=1000;
const PARTITIONS: RangeInclusive<i64> = 10..=10_000_000;

/// The size of a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ClusterSize {
    brokers: u32,
    partitions: u32,
}

impl FromStr for ClusterSize {
    type Err = Failure;

    fn from_str(text: &str) -> Result<Self, Failure> {
        let size = text.split_once('x').and_then(|(brokers, partitions)| {
            let within = |text: &str, range: &RangeInclusive<i64>| {
                text.parse::<u32>().ok().filter(|number| range.contains(&i64::from(*number)))
            };
            Some(Self { brokers: within(brokers, &BROKERS)?, partitions: within(partitions, &PARTITIONS)? })
        });
        size.ok_or_else(|| {
            let (b, brokers) = BROKERS.into_inner();
            let (p, partitions) = PARTITIONS.into_inner();
            Failure::failed(format!(
                "give {b} to {brokers} brokers, an x, and {p} to {partitions} partitions, as in 10x10000"
            ))
        })
    }
}

/// The size of the cluster, and how far it is migrated.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct FleetArgs {
    /// Number of brokers; their ids begin at 1
    #[arg(long, default_value_t = 10, value_name = "N", value_parser = clap::value_parser!(u32).range(BROKERS))]
    pub(crate) brokers: u32,

    /// Number of partitions, with three replicas each, rounded up to topics of ten. Kafka's two internal topics are
    /// added
    #[arg(long, default_value_t = 10_000, value_name = "N", value_parser = clap::value_parser!(u32).range(PARTITIONS))]
    pub(crate) partitions: u32,

    /// Migrate several clusters, one after the other, given as brokers x partitions: `10x10000,100x200000`. A table
    /// shows how the figures grow
    #[arg(long, value_name = "NxN", value_delimiter = ',', conflicts_with_all = ["brokers", "partitions"])]
    pub(crate) sizes: Vec<ClusterSize>,

    /// Write a chart to this file (SVG) that shows how long brokers take to be up to date, by the size of the cluster
    #[arg(long, value_name = "FILE", requires = "sizes")]
    pub(crate) picture: Option<PathBuf>,

    /// The controllers that take over; may be repeated, to run one after another. With Kafka's, the brokers have
    /// migration settings from the start
    #[arg(long, value_enum, default_values_t = [ControllerKind::Ours], value_name = "WHOSE")]
    pub(crate) controllers: Vec<ControllerKind>,

    /// Create and delete topics for N minutes after the takeover, and check that the controllers' disk use stays within
    /// its limits
    #[arg(long, value_name = "MINUTES", value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub(crate) hold: Option<u32>,

    /// Restart at most N brokers, and don't finalize [default: restart all]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) restarts: Option<u32>,

    /// Migrate nothing: time `check` and `status` for three brokers and for --brokers, on simulated machines that
    /// answer after 200 ms. Fails if they take more than three times as long
    #[arg(long, conflicts_with_all = ["partitions", "sizes", "controllers", "hold", "restarts"])]
    checks: bool,

    /// The build of zk2kraft that runs our controllers, such as an installed one [default: this program]
    #[arg(long, value_name = "FILE")]
    pub(crate) program: Option<PathBuf>,
}

/// The allocator of the installed program, because this one measures its controllers.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    zk2kraft::program::run::<dispatch::FleetVerb>(testbed::PROGRAM_NAME)
}

async fn run(args: FleetArgs, shell: &Shell) -> VerbResult {
    let interrupt = InterruptSignal::listen()?;
    if args.checks {
        return interrupt.run_unless_requested(check_times::compare(&args, &interrupt, shell)).await;
    }
    let fleets = interrupt.run_unless_requested(measure_fleets(&args, &interrupt, shell)).await?;
    if let Some(picture) = &args.picture {
        curve::draw(&fleets, picture).map_err(|reason| {
            Failure::failed(format!("can't write {}", picture.display()))
                .because(&reason)
                .next("the figures are in the output")
        })?;
    }
    let table = if args.sizes.is_empty() { Vec::new() } else { curve::table(&fleets) };
    let outcome = report::lines(&fleets).into_iter().chain(table).fold(VerbOutcome::done(), VerbOutcome::add_line);
    Ok(outcome.field("fleets", serde_json::to_value(&fleets).unwrap_or_default()))
}

/// Runs the whole migration for each cluster size and each kind of controllers.
///
/// # Errors
/// A migration did not finish; the failure contains what was measured until then. If several sizes are tried, Kafka's
/// controllers may fail, because that is a result too.
async fn measure_fleets(
    args: &FleetArgs,
    interrupt: &InterruptSignal,
    shell: &Shell,
) -> Result<Vec<FleetReport>, Failure> {
    let one_size = [ClusterSize { brokers: args.brokers, partitions: args.partitions }];
    let sizes = if args.sizes.is_empty() { &one_size[..] } else { &args.sizes };
    let mut fleets = Vec::new();
    for (size, whose) in sizes.iter().flat_map(|size| args.controllers.iter().map(move |whose| (*size, *whose))) {
        let (report, went) = migrate_one(whose, size, args, interrupt, shell).await?;
        fleets.push(report);
        match went {
            Err(failure) if whose == ControllerKind::Kafkas && !args.sizes.is_empty() => {
                shell.note(format_args!("Kafka's controllers did not finish: {failure}"));
            }
            Err(failure) => {
                for line in report::lines(&fleets) {
                    shell.print_line(line);
                }
                return Err(failure.field("fleets", serde_json::to_value(&fleets).unwrap_or_default()));
            }
            Ok(()) => {}
        }
    }
    Ok(fleets)
}

/// The measurements, and whether the migration finished.
type FleetOutcome = (FleetReport, Result<(), Failure>);

async fn migrate_one(
    whose: ControllerKind,
    size: ClusterSize,
    args: &FleetArgs,
    interrupt: &InterruptSignal,
    shell: &Shell,
) -> Result<FleetOutcome, Failure> {
    let StandInCluster { folder, zookeeper, _server, brokers, partitions } =
        start_cluster(size, interrupt, shell).await?;
    let report = FleetReport::of(whose, size.brokers, partitions);
    let controllers =
        FleetControllers::start(whose, args.program.as_deref(), &zookeeper, folder.path(), &brokers).await?;
    let mut journey = FleetMigration { brokers, controllers, report, shell, patience: PATIENCE_AT_FIRST };
    let went = journey.go_all_the_way(args.hold, args.restarts.map(|count| count as usize)).await;
    journey.controllers.stop().await;
    Ok((journey.report, went))
}

/// Stand-in brokers on a ZooKeeper of their own.
struct StandInCluster {
    brokers: Arc<StandIns>,
    partitions: u64,
    zookeeper: ZooKeeperTarget,
    _server: ZkServer,
    folder: tempfile::TempDir,
}

async fn start_cluster(
    ClusterSize { brokers, partitions }: ClusterSize,
    interrupt: &InterruptSignal,
    shell: &Shell,
) -> Result<StandInCluster, Failure> {
    let folder = tempfile::Builder::new().prefix("xtask-fleet-").tempdir().map_err(|error| {
        Failure::failed("can't create a temporary folder").because(&error).next("check the space and TMPDIR")
    })?;
    let (zookeeper, _server) = start_fleet_zookeeper(shell).await?;
    let options = SeedOptions {
        topics: partitions.div_ceil(PARTITIONS_PER_TOPIC),
        partitions_per_topic: PARTITIONS_PER_TOPIC,
        brokers,
        awkward: false,
        ..SeedOptions::default()
    };
    let blueprint = ClusterBlueprint::new(options).map_err(|error| Failure::usage(error.to_string()))?;
    let seeded = write_seed(&blueprint, &zookeeper, interrupt, shell).await?;
    shell.note(format_args!("starting {brokers} brokers with {} partitions", seeded.partitions));
    let brokers = StandIns::start(zookeeper.connector.clone(), brokers.cast_signed(), 0).await?;
    Ok(StandInCluster { brokers: Arc::new(brokers), partitions: seeded.partitions, zookeeper, _server, folder })
}

async fn start_fleet_zookeeper(shell: &Shell) -> Result<(ZooKeeperTarget, ZkServer), Failure> {
    let options = ServerOptions { heap: HEAP.to_owned(), tick: TICK, ..ServerOptions::default() };
    let server = start_zookeeper(options, shell).await?;
    let args = ZooKeeperArgs::from_connect_string(server.address().parse()?);
    Ok((for_large_work(args.open(shell)?)?, server))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_is_brokers_and_partitions_and_nothing_out_of_range() {
        assert_eq!("100x200000".parse(), Ok(ClusterSize { brokers: 100, partitions: 200_000 }));
        for text in ["", "100", "2x100", "100x9", "100x1x1", "-5x100", "1001x100"] {
            let refused = text.parse::<ClusterSize>().unwrap_err();
            assert!(
                refused.to_string().contains("3 to 1000 brokers") && refused.to_string().contains("10x10000"),
                "{refused}"
            );
        }
    }
}
