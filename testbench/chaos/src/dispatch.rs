//! The verb of this program, and those of the processes that it starts.

use clap::Subcommand;
use stand_ins::seed;
use terminal::{Shell, VerbResult};
use zk2kraft::program::{VerbSet, on_tokio};

use crate::{ChaosArgs, run};

#[derive(Subcommand)]
pub(crate) enum ChaosVerb {
    /// Kill migrate at random moments, run it again, and compare the result
    Chaos(ChaosArgs),
    /// Write a realistic ZooKeeper-mode cluster into an empty ZooKeeper path
    Seed(seed::verb::SeedArgs),
    #[command(flatten)]
    Operators(zk2kraft::ProgramVerb),
}

impl VerbSet for ChaosVerb {
    const ABOUT: &str = "Kills controllers during a migration";

    fn run(self, shell: &Shell) -> VerbResult {
        match self {
            Self::Chaos(args) => on_tokio(run(args, shell)),
            Self::Seed(args) => on_tokio(seed::verb::run(args, shell)),
            Self::Operators(verb) => verb.run_with(Some(crash_points::read_interceptor()?), shell),
        }
    }
}

#[test]
fn the_reference_has_every_verb_and_every_flag() {
    testbed::reference::assert_verbs_are_documented::<ChaosVerb>();
}
