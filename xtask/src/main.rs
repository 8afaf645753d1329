//! The tools for working on this repository. `cargo xtask VERB` starts `launcher`, which knows these verbs by name and
//! passes all others to the test bench.
//!
//! - `codegen` generates the record types of `metadata-core` from their table;
//! - `suite` runs every test and reports the result of each;
//! - `ci` runs every check;
//! - `interface` guards what the stable crates show;
//! - `proof` chooses the scenarios for a change, which `git` finds;
//! - `fuzz` runs the fuzzers;
//! - `dist` builds the release files;
//! - `verb` has a small module for each verb.

mod cargo;
mod ci;
mod codegen;
// The only code that is shared with the product: a link to a file without any dependencies. `cargo package` follows links.
#[expect(unreachable_pub, reason = "it is public where it comes from")]
mod columns;
mod dist;
mod fuzz;
mod git;
mod interface;
mod outcome;
#[cfg(test)]
mod plain_code;
mod proof;
mod suite;
mod verb;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Instant;

use clap::{Parser, Subcommand};

use self::outcome::{TaskOutcome, finish, wait_for_signal};
use self::verb::{ci as every_check, explore, fix, prove, test};

/// Tools for working on this repository.
///
/// All other verbs belong to the test bench: see `cargo xtask --help`.
#[derive(Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
struct XtaskCli {
    #[command(subcommand)]
    verb: XtaskVerb,

    /// Print one JSON object as the last line on stdout, and everything else on stderr
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Subcommand)]
enum XtaskVerb {
    /// Run the tests of the product, with a real ZooKeeper and Kafka's jars
    Test(test::TestArgs),
    /// Run every check, without changing any file
    Ci(every_check::CiArgs),
    /// Run the scenarios for a change, or all of them with the program that we ship, which takes hours
    Prove(prove::ProveArgs),
    /// Look for new faults for a given time: with new seeds, fuzzers, and all of Kafka's tests
    Explore(explore::ExploreArgs),
    /// Run the fuzzers, and report their coverage and findings
    Fuzz(fuzz::FuzzArgs),
    /// Format the code, regenerate generated files, and apply clippy's safe fixes
    Fix,
    /// Generate the record types from their table
    Codegen(codegen::CodegenArgs),
    /// Check the interface of the stable crates, announce its breaks, or record a release
    Interface(verb::interface::InterfaceArgs),
    /// Build the release files: a static program, an archive and a Debian package
    Dist,
}

impl XtaskVerb {
    fn name(&self) -> &'static str {
        match self {
            Self::Test(_) => "test",
            Self::Ci(_) => "ci",
            Self::Prove(_) => "prove",
            Self::Explore(_) => "explore",
            Self::Fuzz(_) => "fuzz",
            Self::Fix => "fix",
            Self::Codegen(_) => "codegen",
            Self::Interface(_) => "interface",
            Self::Dist => "dist",
        }
    }

    async fn run(self) -> anyhow::Result<TaskOutcome> {
        match self {
            Self::Test(args) => test::run(args).await,
            Self::Ci(args) => every_check::run(args).await,
            Self::Prove(args) => prove::run(&args),
            Self::Explore(args) => explore::run(args).await,
            Self::Fuzz(args) => fuzz::run(args).await,
            Self::Fix => fix::run(),
            Self::Codegen(args) => codegen::run(&args).map(|message| TaskOutcome::default().add_line(message)),
            Self::Interface(args) => verb::interface::run(args).await,
            Self::Dist => dist::run(),
        }
    }
}

#[tokio::main]
async fn main() -> ExitCode {
    let started = Instant::now();
    let XtaskCli { verb, json } = XtaskCli::parse();
    let name = verb.name();
    // Dropping the future also ends the processes that it started.
    let result = tokio::select! {
        result = verb.run() => result,
        () = wait_for_signal() => Err(anyhow::anyhow!("interrupted")),
    };
    finish(name, started, result, json)
}

/// The root of the repository.
fn repository_root() -> PathBuf {
    let crate_folder = Path::new(env!("CARGO_MANIFEST_DIR"));
    crate_folder.parent().unwrap_or(crate_folder).to_path_buf()
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn every_verb_is_in_the_reference() {
        XtaskCli::command().debug_assert();
        let text = std::fs::read_to_string(repository_root().join("testbench/README.md")).unwrap();
        let (_, tools) = text.split_once("\n## Verbs").unwrap();
        for verb in XtaskCli::command().get_subcommands() {
            assert!(
                tools.contains(&format!("| `{}", verb.get_name())),
                "testbench/README.md does not have {}",
                verb.get_name()
            );
        }
    }
}
