//! The verbs of `cargo xtask`.

use clap::Subcommand;
use zk2kraft::cli::{Shell, VerbResult};
use zk2kraft::program::{VerbSet, on_tokio};

#[cfg(feature = "trials")]
use crate::trial::{self, TrialVerb};
use crate::verb::{demo, seed};

/// The verbs of `cargo xtask`, except for the tools in `xtask`.
#[derive(Subcommand)]
pub(crate) enum TestbenchVerb {
    /// Migrate a generated cluster from start to dual-write, and check every znode of it
    Demo(demo::DemoArgs),
    #[command(flatten)]
    Operators(zk2kraft::ProgramVerb),
    /// Write a realistic ZooKeeper-mode cluster into an empty ZooKeeper path
    Seed(seed::SeedArgs),
    #[cfg(feature = "trials")]
    #[command(flatten)]
    Trial(TrialVerb),
}

impl VerbSet for TestbenchVerb {
    const ABOUT: &str = "Runs, tries and proves the migration from ZooKeeper to KRaft. For work on the repository there are also \
                         `cargo xtask test`, `ci`, `prove`, `fix` and `codegen`";

    fn run(self, shell: &Shell) -> VerbResult {
        match self {
            Self::Demo(args) => on_tokio(demo::run(args, shell)),
            #[cfg(feature = "trials")]
            Self::Operators(verb) => trial::fated(verb, shell),
            #[cfg(not(feature = "trials"))]
            Self::Operators(verb) => verb.run(shell),
            Self::Seed(args) => on_tokio(seed::run(args, shell)),
            #[cfg(feature = "trials")]
            Self::Trial(trial) => trial.run(shell),
        }
    }
}

/// The name that operators call the program by.
pub(crate) const NAME: &str = "cargo xtask";

#[cfg(test)]
mod tests {
    use zk2kraft::program::command_line;

    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        command_line::<TestbenchVerb>(NAME).debug_assert();
    }
}
