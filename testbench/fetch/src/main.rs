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
    for target in targets {
        match target {
            FetchTarget::Zookeeper => fetch_zookeepers(&say)?,
            FetchTarget::Kafka => fetch_kafka(TestedRelease::V3_9, &say)?,
            FetchTarget::Kafka4 => fetch_kafka(TestedRelease::V4, &say)?,
        }
    }
    Ok(VerbOutcome::done())
}

fn fetch_zookeepers(say: &dyn Fn(&str)) -> Result<(), Failure> {
    for release in ZooKeeperRelease::ALL {
        if let Err(reason) = find_zookeeper(release, say) {
            return Err(Failure::failed("no ZooKeeper was found").why(reason.to_string()));
        }
    }
    Ok(())
}

fn fetch_kafka(release: TestedRelease, say: &dyn Fn(&str)) -> Result<(), Failure> {
    match KafkaInstallation::find(release, say) {
        Ok(_) => Ok(()),
        Err(reason) => Err(Failure::failed("no Kafka was found").why(reason.to_string())),
    }
}
