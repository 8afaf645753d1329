//! The checks, one by one.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use clap::ValueEnum;

use super::arrows::find_wrong_arrows;
use super::command_output;
use crate::cargo::{built_program, cargo, command, metadata};
use crate::git::read_tree_state;
use crate::outcome::note;
use crate::suite::{SuiteOptions, SuiteReport, SuiteScope, TestSuite};
use crate::{codegen, interface, repository_root};

/// The result of a stage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum StageResult {
    /// The stage passed, with a remark, which may be empty.
    Passed(String),
    /// The stage could not run, with the reason.
    NotRun(String),
    /// The stage failed: what failed, then the reasons.
    Failed(Vec<String>),
}

/// When a stage runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum StageLane {
    /// Stages that only compile, with the CPU time that the others leave.
    Compiler,
    /// Two of these run at a time.
    Main,
    /// Stages that run after all others, one at a time.
    End,
}

/// A check. The stages of one lane run in this order. The tests come first, so that the others use the time in which they wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum CiStage {
    /// The tests of `cargo xtask test`, and those of the test bench
    Tests,
    /// `cargo fmt --check`
    Format,
    /// Generated code and generated parts of documents are up to date
    Generated,
    /// No crate uses another one that it must not use
    Arrows,
    /// Licences, banned crates and sources, according to deny.toml
    Deny,
    /// ShellCheck has no complaints about any shell script
    Shellcheck,
    /// The linters of Python, Go and Java have no complaints about the files that are not in .ci/not-linted.txt
    Linters,
    /// Clippy has no complaints
    Clippy,
    /// The libraries build without optional features
    Features,
    /// rustdoc has no complaints
    Docs,
    /// The stable crates show only stable types, and every break since the last release is announced
    Interface,
    /// `cargo xtask interop rollout`: a cluster goes half-way, back, and to the end, over ssh and with systemd
    Rollout,
    /// The source tree is unchanged
    Tree,
}

impl CiStage {
    /// The stage's name, as typed and printed.
    pub(crate) fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }

    /// The lane in which it runs.
    pub(super) fn lane(self) -> StageLane {
        match self {
            Self::Clippy | Self::Features | Self::Docs | Self::Interface => StageLane::Compiler,
            // The rollout needs the machine to itself, because the program's own time limits apply to it. Beside the
            // tests, Java starts so slowly that `check` takes a machine for overloaded, and refuses it.
            Self::Rollout | Self::Tree => StageLane::End,
            _ => StageLane::Main,
        }
    }

    /// Whether `.ci/run` has it. Building and running the tests take all of its half an hour on two cores.
    pub(super) fn is_essential(self) -> bool {
        !matches!(self, Self::Features | Self::Docs | Self::Interface | Self::Rollout)
    }

    fn needs_the_tests(self) -> bool {
        matches!(self, Self::Generated | Self::Tests | Self::Rollout)
    }

    /// What it checks, as shown in the help.
    pub(super) fn describe(self) -> String {
        self.to_possible_value().and_then(|value| value.get_help().map(ToString::to_string)).unwrap_or_default()
    }
}

/// The state before the first stage.
pub(super) struct InitialState {
    /// The result of [`read_tree_state`].
    tree: anyhow::Result<String>,
    /// The tests, if a stage needs them. They are built before anything else is compiled, because cargo can't do both
    /// at once.
    suite: Option<TestSuite>,
}

impl InitialState {
    /// Builds what these stages need. `only_essential` leaves out the slowest tests, and `after_test` takes over the results of
    /// the last `cargo xtask test`.
    pub(super) async fn prepare(stages: &[CiStage], only_essential: bool, after_test: bool) -> anyhow::Result<Self> {
        let suite = if stages.iter().any(|stage| stage.needs_the_tests()) {
            let options = SuiteOptions { scope: SuiteScope::Workspace, filter: None, frozen_tree: true };
            let mut suite = TestSuite::build(options).await?;
            if after_test {
                suite.adopt_finished_run()?;
            }
            if only_essential {
                suite.leave_out_slowest().await?;
            }
            Some(suite)
        } else {
            None
        };
        Ok(Self { tree: read_tree_state(&repository_root()), suite })
    }

    /// Waits until the tests no longer need cargo. A check with low priority holds cargo's lock for as long as the machine is busy,
    /// which may be longer than a test program is allowed to take.
    pub(super) async fn wait_for_doc_tests(&self) {
        if let Some(suite) = &self.suite {
            // After an error the stage `tests` tries again, and reports it.
            _ = suite.finish_doc_tests().await;
        }
    }

    /// Calls `run` with the built tests, prints its report, and turns that into the result of a stage.
    async fn test(&self, run: impl AsyncFnOnce(&TestSuite) -> anyhow::Result<SuiteReport>) -> StageResult {
        let Some(suite) = &self.suite else { return StageResult::Failed(vec!["the tests were not built".to_owned()]) };
        let report = match run(suite).await {
            Ok(report) => report,
            Err(error) => return StageResult::Failed(format_chain(&error)),
        };

        for line in report.lines() {
            note(command_output::without_hosts(&line));
        }
        if report.failed() > 0 {
            StageResult::Failed(vec![report.format_totals()])
        } else {
            StageResult::Passed(report.format_totals())
        }
    }
}

/// Runs a stage.
pub(super) async fn run_stage(stage: CiStage, start: &InitialState) -> StageResult {
    match stage {
        CiStage::Format => check_format().await,
        CiStage::Generated => check_generated().await,
        CiStage::Arrows => check_arrows(),
        CiStage::Deny => run_cargo_deny().await,
        CiStage::Shellcheck => check_scripts().await,
        CiStage::Linters => run_linters().await,
        CiStage::Clippy => run_clippy().await,
        CiStage::Features => check_features().await,
        CiStage::Docs => build_docs().await,
        CiStage::Interface => check_interface().await,
        CiStage::Tests => start.test(TestSuite::run).await,
        CiStage::Rollout if !is_root_on_debian() => StageResult::NotRun(
            "it needs root on Debian; elsewhere try `cargo xtask interop rollout --quick`".to_owned(),
        ),
        CiStage::Rollout => start.test(async |suite| suite.run_scenarios("rollout", "quick::", None).await).await,
        CiStage::Tree => check_tree(&start.tree),
    }
}

/// On such a machine `.ci/run --all` installs what containers need, so the tests with containers must not be skipped.
fn is_root_on_debian() -> bool {
    let is_root = std::fs::metadata("/proc/self").is_ok_and(|process| process.uid() == 0);
    is_root && Path::new("/etc/debian_version").exists()
}

fn with_arguments(mut command: std::process::Command, arguments: &[&str]) -> std::process::Command {
    command.args(arguments);
    command
}

/// A low-priority cargo command that does not write the lock file or report downloads.
fn low_priority_cargo(arguments: &[&str]) -> std::process::Command {
    let cargo = cargo();
    let (verb, rest) = arguments.split_at(1.min(arguments.len()));
    let mut nice = command("nice");
    nice.args(["-n", "19"]).arg(cargo.get_program());
    nice.args(verb).args(["--locked", "--quiet"]).args(rest);
    nice
}

async fn check_format() -> StageResult {
    match command_output::run(with_arguments(cargo(), &["fmt", "--all", "--check", "--", "-l"]), "cargo fmt --check")
        .await
    {
        StageResult::Failed(files) => {
            let advice = "these files are not formatted: run `cargo xtask fix`".to_owned();
            StageResult::Failed([advice].into_iter().chain(files.into_iter().skip(1)).collect())
        }
        result => result,
    }
}

async fn check_generated() -> StageResult {
    if let Err(error) = codegen::run(&codegen::CodegenArgs { check: true }) {
        return StageResult::Failed(format_chain(&error));
    }
    command_output::run(built_program("testbench", &["bless", "--check"]), "cargo xtask bless --check").await
}

fn check_arrows() -> StageResult {
    let metadata = match metadata() {
        Ok(metadata) => metadata,
        Err(failure) => return StageResult::Failed(format_chain(&failure)),
    };
    match find_wrong_arrows(&metadata) {
        Ok(wrong) if wrong.is_empty() => StageResult::Passed(String::new()),
        Ok(wrong) => StageResult::Failed(wrong),
        Err(reason) => StageResult::Failed(vec![reason.to_string()]),
    }
}

async fn run_cargo_deny() -> StageResult {
    let version = command_output::capture_output(with_arguments(cargo(), &["deny", "--version"])).await;
    if !version.is_ok_and(|output| output.succeeded()) {
        return StageResult::Failed(vec![
            "cargo-deny is not installed: run `cargo install cargo-deny --locked`".to_owned(),
        ]);
    }
    let check = with_arguments(cargo(), &["deny", "--locked", "check", "licenses", "bans", "sources"]);
    match command_output::run(check, "cargo deny check").await {
        StageResult::Passed(_) => {
            StageResult::Passed("advisories not run: they need the network's database".to_owned())
        }
        result => result,
    }
}

async fn check_scripts() -> StageResult {
    match command_output::capture_output(with_arguments(
        command("git"),
        &["ls-files", "*.sh", ".ci/run", ":!testbench/frozen"],
    ))
    .await
    {
        Ok(listed) if listed.succeeded() => {
            let scripts: Vec<&str> = listed.stdout.lines().collect();
            command_output::run(with_arguments(command("shellcheck"), &scripts), "shellcheck").await
        }
        _ => StageResult::NotRun("git can't list the scripts".to_owned()),
    }
}

async fn run_linters() -> StageResult {
    if !repository_root().join(".git").exists() {
        return StageResult::NotRun("it needs a git clone".to_owned());
    }
    command_output::run(command(repository_root().join(".ci/lint.sh")), ".ci/lint.sh").await
}

/// `.ci/run` compiles the tests with clippy's own compiler, so cargo only repeats the warnings that it found.
async fn run_clippy() -> StageResult {
    let wrapper = std::env::var_os("RUSTC_WORKSPACE_WRAPPER");
    if wrapper.is_none_or(|wrapper| wrapper != "clippy-driver") {
        let arguments = ["clippy", "--workspace", "--all-targets", "--all-features", "--", "-D", "warnings"];
        return command_output::run(low_priority_cargo(&arguments), "cargo clippy").await;
    }
    command_output::run_without_warnings(
        low_priority_cargo(&["test", "--workspace", "--all-features", "--no-run"]),
        "clippy",
    )
    .await
}

/// Checks each library as its users build it, because with all features enabled a missing `cfg` would not be noticed.
async fn check_features() -> StageResult {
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
    ];

    let packages = libraries.map(|library| format!("{}{library}", crate::cargo::PACKAGE_PREFIX));
    let mut arguments = vec!["check", "--no-default-features", "--package", "zk2kraft"];
    arguments.extend(packages.iter().flat_map(|package| ["--package", package]));
    // The installed program must build without the features for tests, and the demos as `cargo xtask demo` builds them.
    for arguments in [
        arguments.as_slice(),
        &["check", "--package", "zk2kraft"],
        &["check", "--package", "demo"],
        &["check", "--package", "tour"],
    ] {
        let mut check = low_priority_cargo(arguments);
        // Clippy has its own stage, and would only slow this one down.
        check.env_remove("RUSTC_WORKSPACE_WRAPPER");
        let result = command_output::run_without_warnings(check, &format!("cargo {}", arguments.join(" "))).await;
        if !matches!(result, StageResult::Passed(_)) {
            return result;
        }
    }
    StageResult::Passed(String::new())
}

async fn build_docs() -> StageResult {
    let mut docs = low_priority_cargo(&["doc", "--workspace", "--no-deps", "--all-features"]);
    // Clippy has already seen the code with these features.
    docs.env("RUSTDOCFLAGS", "-D warnings").env_remove("RUSTC_WORKSPACE_WRAPPER");
    command_output::run(docs, "cargo doc").await
}

async fn check_interface() -> StageResult {
    let outcome = match interface::check(false).await {
        Ok(outcome) => outcome,
        Err(error) => return StageResult::Failed(format_chain(&error)),
    };
    for line in &outcome.lines {
        note(line);
    }
    match outcome.failure {
        Some(failure) => StageResult::Failed(vec![failure]),
        None => StageResult::Passed(String::new()),
    }
}

/// An error and its causes, one per line.
fn format_chain(error: &anyhow::Error) -> Vec<String> {
    error.chain().flat_map(|cause| cause.to_string().lines().map(str::to_owned).collect::<Vec<_>>()).collect()
}

fn check_tree(before: &anyhow::Result<String>) -> StageResult {
    match (before, read_tree_state(&repository_root())) {
        (Ok(before), Ok(now)) if *before == now => StageResult::Passed(String::new()),
        (Ok(before), Ok(now)) => {
            let known: Vec<&str> = before.lines().collect();
            let new = now.lines().filter(|line| !known.contains(line)).map(str::to_owned);
            StageResult::Failed(["the checks have changed the tree".to_owned()].into_iter().chain(new).collect())
        }
        (Err(reason), _) => StageResult::NotRun(reason.to_string()),
        (_, Err(reason)) => StageResult::NotRun(reason.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use anyhow::anyhow;

    use super::*;

    #[test]
    fn a_changed_tree_is_told_by_what_changed() {
        let unlike = Ok("nothing like it\n".to_owned());
        let result = check_tree(&unlike);
        // Outside a checkout there is nothing to compare.
        assert!(
            matches!(&result, StageResult::Failed(lines) if lines[0].contains("changed the tree"))
                || matches!(result, StageResult::NotRun(_))
        );
        assert_eq!(check_tree(&Err(anyhow!("no git"))), StageResult::NotRun("no git".to_owned()));
    }

    #[test]
    fn every_stage_says_what_it_checks_under_the_name_that_is_typed() {
        for stage in CiStage::value_variants() {
            assert!(!stage.describe().is_empty(), "{stage:?}");
            assert_eq!(stage.to_possible_value().unwrap().get_name(), stage.name());
        }
    }
}
