//! The checks, one by one.

use std::path::PathBuf;

use clap::ValueEnum;

use super::arrows::wrong_arrows;
use super::captured::{self, Output, failed};
use super::trial::{self, Extent};
use crate::cargo::{cargo, command, metadata};
use crate::codegen;
use crate::outcome::note;
use crate::suite::{Options, Suite};
use crate::testbench;

/// The result of a stage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum End {
    /// The stage passed, with a remark, which may be empty.
    Passed(String),
    /// The stage could not run, with the reason.
    NotRun(String),
    /// The stage failed: what failed, then the reasons.
    Failed(Vec<String>),
}

/// Stages of one lane run one after the other, in parallel with those of the other lanes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Lane {
    /// Stages that only compile, with the CPU time that the others leave.
    Compiler,
    /// Stages that mostly wait for Kafka's servers to start and stop.
    Servers,
    /// Stages that run our own programs.
    Ours,
    /// Stages that run after all others.
    End,
}

/// A check, in the order of the run within its lane.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Stage {
    /// `cargo fmt --check`
    Format,
    /// Generated code and generated parts of documents are up to date
    Generated,
    /// No crate uses another one that it must not use
    Arrows,
    /// Licences, banned crates and sources, according to deny.toml
    Deny,
    /// Clippy has no complaints
    Clippy,
    /// The libraries build without optional features
    Features,
    /// rustdoc has no complaints
    Docs,
    /// Every test, as run by `cargo xtask test`
    Tests,
    /// `cargo xtask demo` finds no divergence, with a small cluster, and with three controllers and leaders that are
    /// killed
    Demo,
    /// `cargo xtask chaos`: random kills, some at specific steps of a migration, and no divergence at the end
    Chaos,
    /// `cargo xtask fleet`: ten stand-in brokers move from ZooKeeper mode to KRaft mode, and always have the metadata
    /// that they need
    Fleet,
    /// `cargo xtask interop`: Apache Kafka migrates the same content, reads our log, and starts from it
    Interop,
    /// `cargo xtask twin`: clients see the same in a migrated cluster as in one that stays on ZooKeeper
    Twin,
    /// `cargo xtask sim`: new histories, and those that once failed, break no rule
    Sim,
    /// The source tree is unchanged
    Tree,
}

impl Stage {
    /// The stage's name, as typed and printed.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Format => "format",
            Self::Generated => "generated",
            Self::Arrows => "arrows",
            Self::Deny => "deny",
            Self::Clippy => "clippy",
            Self::Features => "features",
            Self::Docs => "docs",
            Self::Tests => "tests",
            Self::Demo => "demo",
            Self::Chaos => "chaos",
            Self::Fleet => "fleet",
            Self::Interop => "interop",
            Self::Twin => "twin",
            Self::Sim => "sim",
            Self::Tree => "tree",
        }
    }

    /// The lane in which it runs.
    pub(super) fn lane(self) -> Lane {
        match self {
            Self::Clippy | Self::Features | Self::Docs => Lane::Compiler,
            Self::Interop | Self::Twin => Lane::Servers,
            Self::Tree => Lane::End,
            _ => Lane::Ours,
        }
    }

    fn runs_the_test_bench(self) -> bool {
        matches!(
            self,
            Self::Generated | Self::Demo | Self::Chaos | Self::Fleet | Self::Interop | Self::Twin | Self::Sim
        )
    }

    /// What it checks, as shown in the help.
    pub(super) fn what(self) -> String {
        self.to_possible_value().and_then(|value| value.get_help().map(ToString::to_string)).unwrap_or_default()
    }
}

/// The state before the first stage.
pub(super) struct Start {
    /// The result of [`tree_state`].
    tree: Result<String, String>,
    /// The test bench program, if a stage needs it.
    testbench: PathBuf,
    /// The tests, if they are to run. They are built before anything else is compiled, because cargo can't do both at
    /// once.
    suite: Option<anyhow::Result<Suite>>,
}

impl Start {
    /// Builds what these stages need.
    pub(super) async fn now(stages: &[Stage], extent: Extent) -> anyhow::Result<Self> {
        let testbench = match extent {
            Extent::Long => testbench::build_optimized()?,
            Extent::Short if stages.iter().any(|stage| stage.runs_the_test_bench()) => testbench::build()?,
            Extent::Short => testbench::of_the_tests(),
        };
        let suite = match stages.contains(&Stage::Tests) {
            true => Some(Suite::build(Options { filter: None, frozen_tree: true }).await),
            false => None,
        };
        Ok(Self { tree: tree_state().await, testbench, suite })
    }

    /// Runs a verb of the test bench. `judge` gets the command as typed, and its output, which ends with the JSON
    /// object.
    pub(super) async fn run(&self, arguments: &[&str], judge: impl FnOnce(&str, &Output) -> End) -> End {
        let typed = format!("cargo xtask {}", arguments.join(" "));
        match captured::output(with(with(command(&self.testbench), arguments), &["--json"])).await {
            Ok(output) => judge(&typed, &output),
            Err(error) => End::Failed(vec![format!("{typed} can't be run: {error}")]),
        }
    }
}

/// Runs a stage.
pub(super) async fn run_stage(stage: Stage, extent: Extent, start: &Start) -> End {
    match stage {
        Stage::Format => format().await,
        Stage::Generated => generated(start).await,
        Stage::Arrows => arrows(),
        Stage::Deny => deny().await,
        Stage::Clippy => clippy().await,
        Stage::Features => features().await,
        Stage::Docs => docs().await,
        Stage::Tests => tests(start).await,
        Stage::Demo => trial::DEMO.run(extent, start).await,
        Stage::Chaos => trial::CHAOS.run(extent, start).await,
        Stage::Fleet => trial::FLEET.run(extent, start).await,
        Stage::Interop => trial::INTEROP.run(extent, start).await,
        Stage::Twin => trial::TWIN.run(extent, start).await,
        Stage::Sim => trial::SIM.run(extent, start).await,
        Stage::Tree => tree(&start.tree).await,
    }
}

fn with(mut command: std::process::Command, arguments: &[&str]) -> std::process::Command {
    command.args(arguments);
    command
}

/// A low-priority cargo command that does not write the lock file or report downloads.
fn yielding(arguments: &[&str]) -> std::process::Command {
    let cargo = cargo();
    let (verb, rest) = arguments.split_at(1.min(arguments.len()));
    let mut nice = command("nice");
    nice.args(["-n", "19"]).arg(cargo.get_program());
    with(with(with(nice, verb), &["--locked", "--quiet"]), rest)
}

async fn format() -> End {
    match captured::run(with(cargo(), &["fmt", "--all", "--check", "--", "-l"]), "cargo fmt --check").await {
        End::Failed(files) => {
            let advice = "these files are not formatted: run `cargo xtask fix`".to_owned();
            End::Failed([advice].into_iter().chain(files.into_iter().skip(1)).collect())
        }
        end => end,
    }
}

async fn generated(start: &Start) -> End {
    if let Err(error) = codegen::run(&codegen::Args { check: true }) {
        return End::Failed(told(&error));
    }
    start
        .run(
            &["bless", "--check"],
            |typed, output| if output.success { End::Passed(String::new()) } else { failed(typed, output) },
        )
        .await
}

fn arrows() -> End {
    let metadata = match metadata() {
        Ok(metadata) => metadata,
        Err(failure) => return End::Failed(told(&failure)),
    };
    match wrong_arrows(&metadata) {
        Ok(wrong) if wrong.is_empty() => End::Passed(String::new()),
        Ok(wrong) => End::Failed(wrong),
        Err(reason) => End::Failed(vec![reason]),
    }
}

async fn deny() -> End {
    let version = captured::output(with(cargo(), &["deny", "--version"])).await;
    if !version.is_ok_and(|output| output.success) {
        return End::Failed(vec!["cargo-deny is not installed: run `cargo install cargo-deny --locked`".to_owned()]);
    }
    let check = with(cargo(), &["deny", "--locked", "check", "licenses", "bans", "sources"]);
    match captured::run(check, "cargo deny check").await {
        End::Passed(_) => End::Passed("advisories not run: they need the network's database".to_owned()),
        end => end,
    }
}

/// `.ci/run` compiles the tests with clippy's own compiler, so cargo only repeats the warnings that it found.
async fn clippy() -> End {
    let wrapper = std::env::var_os("RUSTC_WORKSPACE_WRAPPER");
    if wrapper.is_none_or(|wrapper| wrapper != "clippy-driver") {
        let arguments = ["clippy", "--workspace", "--all-targets", "--all-features", "--", "-D", "warnings"];
        return captured::run(yielding(&arguments), "cargo clippy").await;
    }
    captured::run_without_warnings(yielding(&["test", "--workspace", "--all-features", "--no-run"]), "clippy").await
}

/// Checks each library as its users build it, because with all features enabled a missing `cfg` would not be noticed.
async fn features() -> End {
    let libraries = [
        "metadata-core",
        "kafka-config",
        "fencing",
        "broker-registry",
        "migration",
        "store-zk",
        "store-kraft",
        "broker-service",
        "checks",
        "controller",
        "zk2kraft",
    ];
    let mut arguments = vec!["check", "--no-default-features"];
    arguments.extend(libraries.iter().flat_map(|library| ["--package", library]));
    let libraries = captured::run_without_warnings(yielding(&arguments), "cargo check of the libraries").await;
    if !matches!(libraries, End::Passed(_)) {
        return libraries;
    }
    // The installed program must build without the features for tests.
    let installed =
        captured::run_without_warnings(yielding(&["check", "--package", "zk2kraft"]), "cargo check of zk2kraft").await;
    if !matches!(installed, End::Passed(_)) {
        return installed;
    }
    // As `cargo xtask demo` is built.
    let demo = yielding(&["check", "--package", "testbench", "--no-default-features"]);
    captured::run_without_warnings(demo, "cargo check of the demo").await
}

async fn docs() -> End {
    let mut docs = yielding(&["doc", "--workspace", "--no-deps", "--all-features"]);
    docs.env("RUSTDOCFLAGS", "-D warnings");
    captured::run(docs, "cargo doc").await
}

async fn tests(start: &Start) -> End {
    let suite = match &start.suite {
        Some(Ok(suite)) => suite,
        Some(Err(error)) => return End::Failed(told(error)),
        None => return End::NotRun("they were not built".to_owned()),
    };
    match suite.run().await {
        Ok(report) if report.failed() == 0 => {
            for line in report.lines() {
                note(line);
            }
            End::Passed(report.sum())
        }
        Ok(report) => End::Failed([report.sum()].into_iter().chain(report.lines()).collect()),
        Err(error) => End::Failed(told(&error)),
    }
}

/// An error and its causes, one per line.
fn told(error: &anyhow::Error) -> Vec<String> {
    error.chain().map(ToString::to_string).collect()
}

/// The state of the source tree, to compare with a later one, or why it can't be read.
pub(super) async fn tree_state() -> Result<String, String> {
    let mut state = String::new();
    for arguments in [["status", "--porcelain"].as_slice(), &["diff"]] {
        let mut git = command("git");
        git.args(arguments);
        match captured::output(git).await {
            Ok(output) if output.success => state.push_str(&output.stdout),
            Ok(output) => return Err(format!("git {}: {}", arguments.join(" "), output.stderr.trim())),
            Err(error) => return Err(format!("git can't be run: {error}")),
        }
    }
    Ok(state)
}

async fn tree(before: &Result<String, String>) -> End {
    match (before, tree_state().await) {
        (Ok(before), Ok(now)) if *before == now => End::Passed(String::new()),
        (Ok(before), Ok(now)) => {
            let known: Vec<&str> = before.lines().collect();
            let new = now.lines().filter(|line| !known.contains(line)).map(str::to_owned);
            End::Failed(["the checks have changed the tree".to_owned()].into_iter().chain(new).collect())
        }
        (Err(reason), _) => End::NotRun(reason.clone()),
        (_, Err(reason)) => End::NotRun(reason),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_changed_tree_is_told_by_what_changed() {
        let unlike = Ok("nothing like it\n".to_owned());
        let end = tree(&unlike).await;
        // Outside a checkout there is nothing to compare.
        assert!(
            matches!(&end, End::Failed(lines) if lines[0].contains("changed the tree"))
                || matches!(end, End::NotRun(_))
        );
        assert_eq!(tree(&Err("no git".to_owned())).await, End::NotRun("no git".to_owned()));
    }

    #[test]
    fn every_stage_says_what_it_checks_under_the_name_that_is_typed() {
        for stage in Stage::value_variants() {
            assert!(!stage.what().is_empty(), "{stage:?}");
            assert_eq!(stage.to_possible_value().unwrap().get_name(), stage.name());
        }
    }
}
