//! The verb of this program, and those of the processes that it starts.

use std::sync::Arc;

use clap::Subcommand;
use random_changes::RandomChanges;
use terminal::{Shell, VerbResult};
use zk2kraft::program::{VerbSet, on_tokio};

use crate::{DemoArgs, run};

#[derive(Subcommand)]
pub(crate) enum DemoVerb {
    /// Migrate a generated cluster from start to dual-write, and check every znode of it
    #[command(after_help = "`cargo xtask demo --to-kafka` takes a small real cluster all the way to Apache Kafka 4.")]
    Demo(DemoArgs),
    #[command(flatten)]
    Operators(zk2kraft::ProgramVerb),
}

impl VerbSet for DemoVerb {
    const ABOUT: &str = "Shows a migration";

    fn run(self, shell: &Shell) -> VerbResult {
        match self {
            Self::Demo(args) => on_tokio(run(args, shell)),
            Self::Operators(verb) => verb.run_with(Some(Arc::new(RandomChanges)), shell),
        }
    }
}

#[test]
fn the_reference_has_every_verb_and_every_flag() {
    testbed::reference::assert_verbs_are_documented::<DemoVerb>();
}
