//! The verbs of `cargo xtask` that are not a program of their own.

use clap::Subcommand;
use stand_ins::seed;
use terminal::{Shell, VerbResult};
use zk2kraft::program::{VerbSet, on_tokio};

use crate::verb::{add_user, bless, interop, kraft_controller, twin, zookeeper};

#[derive(Subcommand)]
pub(crate) enum TestbenchVerb {
    #[command(flatten)]
    Operators(zk2kraft::ProgramVerb),
    /// Write a realistic ZooKeeper-mode cluster into an empty ZooKeeper path
    Seed(seed::verb::SeedArgs),
    /// Have Apache Kafka check what we write, and read what it wrote
    Interop(interop::InteropArgs),
    /// Migrate a real cluster while its twin stays on ZooKeeper, do the same to both, and compare what clients see
    Twin(twin::TwinArgs),
    /// Give a SCRAM credential to a user of a cluster without brokers
    #[command(hide = true)]
    AddUser(add_user::AddUserArgs),
    /// Regenerate the files that tests compare with
    Bless(bless::BlessArgs),
    /// Run a controller for a cluster that was created in KRaft mode, without any ZooKeeper, until Ctrl-C
    KraftController(kraft_controller::KraftControllerArgs),
    /// Run a real ZooKeeper in the foreground, until Ctrl-C
    Zookeeper(zookeeper::ServerArgs),
}

impl VerbSet for TestbenchVerb {
    const ABOUT: &str = "Runs, tries and proves the migration from ZooKeeper to KRaft. There are also `cargo xtask demo`, \
                         `sim`, `chaos`, `fleet` and `fetch`, and for work on the repository `test`, `ci`, `prove`, `explore`, \
                         `fuzz`, `fix`, `codegen` and `dist`";

    fn run(self, shell: &Shell) -> VerbResult {
        match self {
            Self::Operators(verb) => verb.run_with(Some(crash_points::read_interceptor()?), shell),
            Self::Seed(args) => on_tokio(seed::verb::run(args, shell)),
            Self::Interop(args) => on_tokio(interop::run(args, shell)),
            Self::Twin(args) => on_tokio(twin::run(args, shell)),
            Self::AddUser(args) => on_tokio(add_user::run(args)),
            Self::Bless(args) => bless::run(&args),
            Self::KraftController(args) => on_tokio(kraft_controller::run(args, shell)),
            Self::Zookeeper(args) => on_tokio(zookeeper::run(args, shell)),
        }
    }
}
