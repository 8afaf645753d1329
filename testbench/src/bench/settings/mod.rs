//! `bench settings`: what a change of settings costs while brokers without migration settings also write them, with few
//! and with many quotas.
//!
//! Everything is in memory, and the time stands still except during computation, so only the controller's own work is
//! measured. With a real ZooKeeper, the round trips would hide it.

pub(crate) mod report;

use std::collections::BTreeSet;
use std::time::Instant;

use controller::failure::Failure;
use metadata_core::image::{MetadataImage, QuotaEntity};
use metadata_core::log::MetadataLog as _;
use metadata_core::record::{ClientQuotaRecord, MetadataRecord, QuotaEntityData};
use store_zk::client::ZkOp;
use zk2kraft::cli::Shell;

use self::report::{SettingsReport, SettingsResult};
use super::machine::MachineProfile;
use crate::in_memory_cluster::{InMemoryCluster, announce, create};

/// Number of users with a quota, in the small and in the large cluster.
const QUOTAS: [u32; 2] = [1_000, 50_000];
/// Number of changes by brokers in each round. The controller takes all of them over at once.
const CHANGES: u32 = 1_000;
/// There is one change by clients of the controller for this many changes by brokers, one after the other.
const BY_CLIENTS: u32 = 10;
const ROUNDS: u32 = 3;
/// The accepted growth for fifty times the quotas, because trees are deeper and caches are colder.
const GROWTH_MAX: f64 = 3.0;

/// Number of znodes to create in each multi.
const ZNODES_PER_MULTI: usize = 1_000;

/// The sizes, and which growth is acceptable.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct SettingsArgs {
    /// Users with a quota in each cluster, at least as many as --changes
    #[arg(long, value_delimiter = ',', default_values_t = QUOTAS, value_name = "N,..")]
    pub(crate) quotas: Vec<u32>,

    /// Quotas that brokers change before the controller reads them; clients of the controller change a tenth as many
    #[arg(long, default_value_t = CHANGES, value_name = "N", value_parser = clap::value_parser!(u32).range(10..))]
    pub(crate) changes: u32,

    /// Number of rounds in each cluster
    #[arg(long, default_value_t = ROUNDS, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) rounds: u32,

    /// Fail if a change in the largest cluster takes more than this many times as long as in the smallest one
    #[arg(long, default_value_t = GROWTH_MAX, value_name = "RATIO")]
    pub(crate) growth_max: f64,
}

impl Default for SettingsArgs {
    fn default() -> Self {
        Self { quotas: QUOTAS.into(), changes: CHANGES, rounds: ROUNDS, growth_max: GROWTH_MAX }
    }
}

/// Runs all clusters, the smallest first.
///
/// # Errors
/// A change was not made.
pub(crate) async fn run(args: SettingsArgs, shell: &Shell) -> Result<SettingsReport, Failure> {
    if args.quotas.iter().any(|quotas| *quotas < args.changes) {
        return Err(Failure::usage("there are fewer --quotas than --changes").next("name at least as many quotas"));
    }
    let sizes = args.quotas.iter().copied().collect::<BTreeSet<_>>();
    let mut measured = Vec::new();
    for quotas in sizes {
        shell.print_line(format!("{quotas} quotas"));
        let (changes, rounds) = (args.changes, args.rounds);
        // Its runtime has its own time.
        let size = tokio::task::spawn_blocking(move || run_in_paused_time(measure(quotas, changes, rounds))).await;
        measured.push(size.map_err(|error| Failure::failed("the measurement has ended").because(&error))??);
    }
    Ok(SettingsReport::of(&args, MachineProfile::of(&std::env::temp_dir()), measured))
}

fn run_in_paused_time(work: impl Future<Output = Result<SettingsResult, Failure>>) -> Result<SettingsResult, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    runtime.map_err(|error| Failure::failed("no runtime can be built").because(&error))?.block_on(work)
}

fn user(number: u32) -> String {
    format!("user-{number}")
}

fn quota(bytes: u32) -> String {
    format!(r#"{{"version":1,"config":{{"producer_byte_rate":"{bytes}.0"}}}}"#)
}

fn is_in(image: &MetadataImage, number: u32, bytes: u32) -> bool {
    let quotas = image.quotas().get(&QuotaEntity::of([("user", Some(&*user(number)))]));
    quotas.and_then(|quotas| quotas.get("producer_byte_rate")).is_some_and(|value| value.0 == f64::from(bytes))
}

async fn measure(quotas: u32, changes: u32, rounds: u32) -> Result<SettingsResult, Failure> {
    let cluster = InMemoryCluster::with(Vec::new(), true).await?;
    let path = |number| format!("/config/users/{}", user(number));
    let made: Vec<ZkOp> = (0..quotas).map(|number| create(&path(number), &quota(1))).collect();
    let refused = |error| Failure::failed("the in-memory ZooKeeper refuses a change").because(&error);
    for ops in made.chunks(ZNODES_PER_MULTI) {
        cluster.zookeeper.foreign(ops.to_vec()).map_err(refused)?;
    }
    // After this the log has all quotas, and what follows is measured from here.
    cluster.read_image().await?;
    let (mut by_brokers, mut by_clients) = (Vec::new(), Vec::new());
    for bytes in (2..).take(usize::try_from(rounds).unwrap_or_default()) {
        let changed = (0..changes).map(|number| number * (quotas / changes));
        for number in changed.clone() {
            cluster.zookeeper.foreign(vec![ZkOp::set_data(path(number), quota(bytes), None)]).map_err(refused)?;
            let told = format!(r#"{{"version":2,"entity_path":"users/{}"}}"#, user(number));
            cluster.zookeeper.foreign(vec![announce("/config/changes/config_change_", &told)]).map_err(refused)?;
        }
        let began = Instant::now();
        while !changed.clone().all(|number| is_in(&cluster.log.image(), number, bytes)) {
            cluster.wait_until_in_step().await?;
        }
        by_brokers.push(began.elapsed().as_secs_f64() * 1000.0);

        let began = Instant::now();
        let changed = changed.step_by(usize::try_from(BY_CLIENTS).unwrap_or_default());
        for number in changed.clone() {
            cluster.ask_for(|_| vec![change(number, bytes + 1000)]).await?;
        }
        by_clients.push(began.elapsed().as_secs_f64() * 1000.0);
        if !changed.clone().all(|number| is_in(&cluster.log.image(), number, bytes + 1000)) {
            return Err(Failure::failed("a change was acknowledged, and the log does not have it"));
        }
    }
    Ok(SettingsResult::of(quotas, changes, changes.div_ceil(BY_CLIENTS), &by_brokers, &by_clients))
}

fn change(number: u32, bytes: u32) -> MetadataRecord {
    let entity_name = Some(user(number));
    let entity = vec![QuotaEntityData { entity_type: "user".to_owned(), entity_name, ..Default::default() }];
    ClientQuotaRecord { entity, key: "producer_byte_rate".to_owned(), value: f64::from(bytes), ..Default::default() }
        .into()
}
