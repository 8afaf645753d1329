//! `cargo xtask fetch`: finds or downloads what tests need, before they run.

use clap::ValueEnum;
use controller::failure::Failure;
use store_zk::testkit::{ZooKeeperRelease, find_zookeeper};
use zk2kraft::cli::{Outcome, Shell, VerbResult};

use crate::kafka::{Kafka, Release};

#[derive(clap::Args)]
pub(crate) struct Args {
    /// What to fetch
    #[arg(required = true)]
    what: Vec<What>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum What {
    /// The releases of ZooKeeper that are tested
    Zookeeper,
    /// The jars of Apache Kafka 3.9
    Kafka,
    /// The jars of Apache Kafka 4
    Kafka4,
}

pub(crate) fn run(args: &Args, shell: &Shell) -> VerbResult {
    let say = |line: &str| shell.note(line);
    for what in &args.what {
        let (found, missing) = match what {
            What::Zookeeper => (
                ZooKeeperRelease::ALL.into_iter().try_for_each(|it| find_zookeeper(it, &say).map(drop)),
                "no ZooKeeper was found",
            ),
            What::Kafka => (Kafka::find(Release::V3_9, &say).map(drop), "no Kafka was found"),
            What::Kafka4 => (Kafka::find(Release::V4, &say).map(drop), "no Kafka was found"),
        };
        found.map_err(|reason| Failure::failed(missing).why(reason.to_string()))?;
    }
    Ok(Outcome::done())
}
