//! `bench failover`: the time from the leader's death to the next dual-write, in clusters of several sizes.
//!
//! Two times are measured separately because they are independent. The election depends on its timeouts, not on the
//! size of the cluster. The takeover lasts from the election of a new leader until a change that was made there is in
//! ZooKeeper. It depends on what was in progress when the old leader died, and must not grow with the cluster.

mod cluster;
pub(crate) mod report;
mod takeover;
pub(crate) mod watch;

use std::collections::BTreeSet;

use crate::zookeeper::{for_large_work, open_or_start, within};

pub(crate) use self::report::FailoverReport;
use controller::failure::Failure;
use zk2kraft::cli::{InterruptSignal, Shell, ZooKeeperArgs};

use super::create_folder;
use super::machine::MachineProfile;

/// Number of controllers in each cluster.
const CONTROLLERS: i32 = 3;
/// Number of partitions in the small and in the large cluster.
const PARTITIONS: [u32; 2] = [1_000, 100_000];
/// Number of kills in each cluster.
const ROUNDS: u32 = 3;
/// Number of random changes before each kill.
const CHANGES: u64 = 100;
/// With a hundred times the partitions, the takeover may by default take this many times as long: a factor of 2 because
/// more memory and a larger ZooKeeper are slower, and 1.5 for the noise of a few rounds.
const GROWTH_MAX: f64 = 3.0;

/// What to measure, and which growth is acceptable.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct FailoverArgs {
    #[command(flatten)]
    pub(crate) zookeeper: ZooKeeperArgs,

    /// Partitions of each cluster, at least 10
    #[arg(long, value_delimiter = ',', default_values_t = PARTITIONS, value_name = "N,..",
          value_parser = clap::value_parser!(u32).range(10..=10_000_000))]
    pub(crate) partitions: Vec<u32>,

    /// Number of times to kill the leader in each cluster
    #[arg(long, default_value_t = ROUNDS, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) rounds: u32,

    /// Fail if the takeover in the largest cluster takes more than this many times as long as in the smallest one
    #[arg(long, default_value_t = GROWTH_MAX, value_name = "RATIO")]
    pub(crate) growth_max: f64,
}

impl Default for FailoverArgs {
    fn default() -> Self {
        Self {
            zookeeper: ZooKeeperArgs::default(),
            partitions: PARTITIONS.into(),
            rounds: ROUNDS,
            growth_max: GROWTH_MAX,
        }
    }
}

/// Runs all clusters, the smallest first.
///
/// # Errors
/// There is no ZooKeeper, its path is not empty, or the controllers did not reach an expected state.
pub(crate) async fn run(
    args: &FailoverArgs,
    interrupt: &InterruptSignal,
    shell: &Shell,
) -> Result<FailoverReport, Failure> {
    let (zookeeper, _server) = open_or_start(&args.zookeeper, shell).await?;
    let zookeeper = for_large_work(zookeeper)?;
    let folder = create_folder()?;
    let machine = MachineProfile::of(folder.path());
    let mut sizes = Vec::new();
    for partitions in args.partitions.iter().copied().collect::<BTreeSet<_>>() {
        let place = within(&zookeeper, &format!("bench-{partitions}"))?;
        let below = folder.path().join(partitions.to_string());
        let measured = cluster::measure(partitions, args.rounds, &place, &below, interrupt, shell).await;
        let measured = measured.map_err(|failure| {
            failure
                .while_doing(format!("the cluster of {partitions} partitions"))
                .field("sizes", serde_json::to_value(&sizes).unwrap_or_default())
        })?;
        sizes.push(measured);
    }
    Ok(FailoverReport::of(args, machine, sizes))
}
