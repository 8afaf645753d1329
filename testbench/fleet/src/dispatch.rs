//! The verb of this program, and those of the processes that it starts.

use clap::Subcommand;
use terminal::{Shell, VerbResult};
use zk2kraft::program::{VerbSet, on_tokio};

use crate::{FleetArgs, run};

#[derive(Subcommand)]
pub(crate) enum FleetVerb {
    /// Take a large cluster of stand-in brokers all the way to KRaft mode, and measure it
    Fleet(FleetArgs),
    #[command(flatten)]
    Operators(zk2kraft::ProgramVerb),
}

impl VerbSet for FleetVerb {
    const ABOUT: &str = "Measures the migration of large clusters";

    fn run(self, shell: &Shell) -> VerbResult {
        match self {
            Self::Fleet(args) => on_tokio(run(args, shell)),
            Self::Operators(verb) => verb.run(shell),
        }
    }
}

#[test]
fn the_reference_has_every_verb_and_every_flag() {
    testbed::reference::assert_verbs_are_documented::<FleetVerb>();
}
