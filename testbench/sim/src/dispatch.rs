//! The verb of this program.

use clap::Subcommand;
use terminal::{Shell, VerbResult};
use zk2kraft::program::VerbSet;

use crate::verb::{SimArgs, run};

#[derive(Subcommand)]
pub(crate) enum SimVerb {
    /// Simulate the whole migration in virtual time, inject every kind of fault, and check the invariants
    Sim(SimArgs),
}

impl VerbSet for SimVerb {
    const ABOUT: &str = "Simulates migrations";

    fn run(self, shell: &Shell) -> VerbResult {
        match self {
            Self::Sim(args) => run(&args, shell),
        }
    }
}

#[test]
fn the_reference_has_every_verb_and_every_flag() {
    testbed::reference::assert_verbs_are_documented::<SimVerb>();
}
