//! `cargo xtask fetch`: finds or downloads what tests need, before they run.

use clap::ValueEnum;
use diagnostics::Failure;
use terminal::{Shell, VerbOutcome, VerbResult};
use testbed::kafka::{KafkaInstallation, TestedRelease};
use zk_servers::{ZooKeeperRelease, find_zookeeper};
use zk2kraft::program::VerbSet;

#[derive(clap::Subcommand)]
enum FetchVerb {
    /// Find or download what the tests need
    Fetch {
        /// What to fetch
        #[arg(required = true)]
        what: Vec<FetchTarget>,
    },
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

impl VerbSet for FetchVerb {
    const ABOUT: &str = "Downloads ZooKeeper and Kafka";

    fn run(self, shell: &Shell) -> VerbResult {
        let Self::Fetch { what } = self;
        fetch(&what, shell)
    }
}

fn main() -> std::process::ExitCode {
    zk2kraft::program::run::<FetchVerb>(testbed::PROGRAM_NAME)
}

fn fetch(targets: &[FetchTarget], shell: &Shell) -> VerbResult {
    let say = |line: &str| shell.note(line);
    for what in targets {
        let (found, missing) = match what {
            FetchTarget::Zookeeper => (
                ZooKeeperRelease::ALL
                    .into_iter()
                    .try_for_each(|release| find_zookeeper(release, &say).map(drop))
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
