//! `bench reads`: what it costs that ZooKeeper before 3.6 has no multi-read, when a whole cluster is read.

use std::sync::Arc;
use std::time::Instant;

use controller::failure::Failure;
use fencing::QuorumIdentity;
use metadata_core::id::NodeId;
use metadata_core::record::VersionedRecord;
use metadata_core::store::MetadataStore as _;
use serde::Serialize;
use store_zk::testkit::ZooKeeperRelease;
use store_zk::testkit::server::ServerOptions;
use store_zk::znode::password::PasswordSecret;
use store_zk::{ZkStore, ZkStoreOptions};
use zk2kraft::cli::{InterruptSignal, Shell, ZooKeeperArgs, columns};

use super::figures::{SampleSpread, ratios};
use super::machine::MachineProfile;
use crate::seed::{ClusterBlueprint, PASSWORD_ENCODER_SECRET, SeedOptions};
use crate::verb::seed::write_seed;
use crate::zookeeper::{HEAP, TICK, for_large_work, start_zookeeper};

/// The first has multi-reads, and the others are compared with it.
const RELEASES: [ZooKeeperRelease; 3] = [ZooKeeperRelease::V3_6, ZooKeeperRelease::V3_5, ZooKeeperRelease::V3_4];
const PARTITIONS: u32 = 200_000;
const PARTITIONS_PER_TOPIC: u32 = 10;
const ROUNDS: u32 = 3;

/// The size of the cluster, and how often it is read.
#[derive(Debug, Clone, Copy, clap::Args)]
pub(crate) struct ReadsArgs {
    /// Partitions of the cluster
    #[arg(long, default_value_t = PARTITIONS, value_name = "N", value_parser = clap::value_parser!(u32).range(10..=2_000_000))]
    partitions: u32,

    /// Number of times to read it from each release
    #[arg(long, default_value_t = ROUNDS, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
}

impl Default for ReadsArgs {
    fn default() -> Self {
        Self { partitions: PARTITIONS, rounds: ROUNDS }
    }
}

/// All measurements, and their conditions.
#[derive(Debug, Serialize)]
pub(crate) struct ReadsReport {
    machine: MachineProfile,
    partitions: u32,
    rounds: u32,
    servers: Vec<ServerReads>,
}

#[derive(Debug, Serialize)]
struct ServerReads {
    zookeeper: &'static str,
    read_ms: Option<SampleSpread>,
    /// That time divided by the one with multi-reads, round by round.
    ratio: Option<SampleSpread>,
}

impl ReadsReport {
    /// `times` has the milliseconds of each round, for each of [`RELEASES`].
    pub(crate) fn of(ReadsArgs { partitions, rounds }: ReadsArgs, times: &[Vec<f64>; 3]) -> Self {
        let server = |(release, own): (&ZooKeeperRelease, &Vec<f64>)| ServerReads {
            zookeeper: release.version(),
            read_ms: SampleSpread::of(own),
            ratio: SampleSpread::of(&ratios(own, &times[0])),
        };
        let servers = RELEASES.iter().zip(times).map(server).collect();
        Self { machine: MachineProfile::of(&std::env::temp_dir()), partitions, rounds, servers }
    }

    /// The report as text, for people.
    pub(crate) fn lines(&self) -> Vec<String> {
        let Self { machine, partitions, rounds, servers } = self;
        let text = |spread: Option<SampleSpread>, digits| spread.map_or_else(String::new, |it| it.text(digits));
        let mut rows = vec![["  ZooKeeper", "ms", "to multi-reads"].map(str::to_owned)];
        rows.extend(servers.iter().map(|it| [format!("  {}", it.zookeeper), text(it.read_ms, 0), text(it.ratio, 2)]));
        let head = [
            format!("reads: {partitions} partitions, {rounds} rounds"),
            format!("  {}", machine.text()),
            String::new(),
        ];
        let again = format!("  again: cargo xtask bench reads --partitions {partitions} --rounds {rounds}");
        head.into_iter().chain(columns(&rows, 1)).chain([again]).collect()
    }
}

/// Seeds the same cluster into each release, and reads them in turns.
///
/// # Errors
/// A server does not start, or the releases yield different records.
pub(crate) async fn run(args: ReadsArgs, interrupt: &InterruptSignal, shell: &Shell) -> Result<ReadsReport, Failure> {
    let topics = args.partitions.div_ceil(PARTITIONS_PER_TOPIC);
    let options =
        SeedOptions { topics, partitions_per_topic: PARTITIONS_PER_TOPIC, awkward: false, ..SeedOptions::default() };
    let blueprint = ClusterBlueprint::new(options).map_err(|error| Failure::usage(error.to_string()))?;
    let mut stores = Vec::new();
    for release in RELEASES {
        let options = ServerOptions { release, heap: HEAP.to_owned(), tick: TICK, ..ServerOptions::default() };
        let server = start_zookeeper(options, shell).await?;
        let zookeeper = for_large_work(ZooKeeperArgs::from_connect_string(server.address().parse()?).open(shell)?)?;
        let cluster_id = write_seed(&blueprint, &zookeeper, interrupt, shell).await?.cluster_id;
        let mut options =
            ZkStoreOptions::new(QuorumIdentity { cluster_id, log_id: String::new() }, [NodeId(3000)].into());
        options.secret = Some(PasswordSecret::new(PASSWORD_ENCODER_SECRET));
        stores.push((ZkStore::new(Arc::clone(&zookeeper.connector), options), server));
    }
    let (mut times, mut first) = (<[Vec<f64>; 3]>::default(), None);
    // Round 0 is not counted, because Java compiles the servers' code in it.
    for round in 0..=args.rounds {
        for ((store, _), times) in stores.iter().zip(&mut times) {
            let (began, mut records) = (Instant::now(), Vec::<VersionedRecord>::new());
            store.load(&mut records).await?;
            times.extend((round > 0).then(|| began.elapsed().as_secs_f64() * 1000.0));
            if *first.get_or_insert_with(|| records.clone()) != records {
                return Err(Failure::failed("the same cluster was read as different records"));
            }
        }
    }
    Ok(ReadsReport::of(args, &times))
}
