//! `cargo xtask fetch`: finds or downloads what tests need, before they run.

use clap::ValueEnum;
use diagnostics::Failure;
use terminal::{Shell, VerbOutcome, VerbResult};
use testbed::kafka::{KafkaInstallation, TestedRelease};
use zk_servers::{ZooKeeperRelease, find_zookeeper};

#[derive(clap::Args)]
pub(crate) struct FetchArgs {
    /// What to fetch
    #[arg(required = true)]
    what: Vec<FetchTarget>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum FetchTarget {
    /// The releases of ZooKeeper that are tested
    Zookeeper,
    /// The jars of Apache Kafka 3.9
    Kafka,
    /// The jars of Apache Kafka 4
    Kafka4,
}

pub(crate) fn run(args: &FetchArgs, shell: &Shell) -> VerbResult {
    let say = |line: &str| shell.note(line);
    for what in &args.what {
        let (found, missing) = match what {
            FetchTarget::Zookeeper => (
                ZooKeeperRelease::ALL
                    .into_iter()
                    .try_for_each(|it| find_zookeeper(it, &say).map(drop))
                    .map_err(Failure::from_error),
                "no ZooKeeper was found",
            ),
            FetchTarget::Kafka => (KafkaInstallation::find(TestedRelease::V3_9, &say).map(drop), "no Kafka was found"),
            FetchTarget::Kafka4 => (KafkaInstallation::find(TestedRelease::V4, &say).map(drop), "no Kafka was found"),
        };
        found.map_err(|reason| Failure::failed(missing).why(reason.to_string()))?;
    }
    Ok(VerbOutcome::done())
}
