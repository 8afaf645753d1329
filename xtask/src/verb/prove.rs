//! `cargo xtask prove`: scenarios with fixed seeds. Cargo-nextest runs them as `.config/nextest.toml` says.

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};

use crate::cargo::cargo;
use crate::dist::build_shipped_program;
use crate::git::find_tested_commit;
use crate::outcome::{TaskOutcome, note};
use crate::proof::{
    ScenarioNames, choose_for_changes, format_minutes, list_passed_at, list_still_proved, read_results,
};
use crate::repository_root;

/// Nextest counts in whole threads, but most scenarios need a part of a core. `.config/nextest.toml` says how many slots each one takes.
const SLOTS_PER_CORE: usize = 3;

const BESIDES_THE_SUM: &str = "Add the debug build, which `cargo xtask ci` shares: up to ten minutes on two cores. It makes the \
                               simulators slower, but two or three scenarios run at a time.";

#[derive(clap::Args)]
pub(crate) struct ProveArgs {
    /// Run only the scenarios with one of these texts in their name, for example sim:: or faults
    filters: Vec<String>,

    /// Run only the simulators, and the scenarios that testbench/changes.toml has for the changed files: those since a
    /// commit such as main, committed or not, or those of a range such as A..B or A^!. Implies --unoptimized
    #[arg(long, value_name = "COMMITS")]
    changed: Option<String>,

    /// Leave out those with this text in their name; may be repeated
    #[arg(long, value_name = "TEXT")]
    skip: Vec<String>,

    /// Run only this share of them, for example 2/4 on the second of four machines
    #[arg(long, value_name = "M/N", conflicts_with_all = ["record", "changed"])]
    shard: Option<String>,

    /// Print their names, and run nothing. With --changed, also print their recorded minutes
    #[arg(long)]
    list: bool,

    /// Write each result into docs/evidence/results.md, and leave out those that have passed at this commit. So a whole
    /// run can be done in parts
    #[arg(long)]
    record: bool,

    /// Go on with a recorded run that began at this commit, after fixes: also leave out what has passed since then, unless
    /// a later change calls for it
    #[arg(long, value_name = "COMMIT", requires = "record", conflicts_with_all = ["changed", "unoptimized"])]
    resume: Option<String>,

    /// Test the debug build of `cargo xtask ci`, in place of the program that we ship. It is too slow for the large fleet
    /// and for measurements
    #[arg(long)]
    unoptimized: bool,
}

impl ProveArgs {
    fn tests_shipped_program(&self) -> bool {
        !self.unoptimized && self.changed.is_none()
    }

    /// Whether the filters let this scenario run, as they do in nextest.
    fn admits(&self, name: &str) -> bool {
        let is_in_name = |text: &String| name.contains(text);
        let is_wanted = self.filters.is_empty() || self.filters.iter().any(is_in_name);
        is_wanted && !self.skip.iter().any(is_in_name)
    }

    /// The commit as the rows of this run name it.
    fn label(&self, commit: &str) -> String {
        if self.tests_shipped_program() { commit.to_owned() } else { format!("{commit} (debug)") }
    }
}

pub(crate) fn run(args: &ProveArgs) -> anyhow::Result<TaskOutcome> {
    let checkout = repository_root();
    let commit = if args.record { Some(find_tested_commit(&checkout)?) } else { None };
    let proved = match &commit {
        Some(commit) => list_proved(&checkout, args, commit)?,
        None => ScenarioNames::new(),
    };

    let mut filterset = format!("not ({})", format_filterset(&proved));
    if let Some(revisions) = &args.changed {
        let mut chosen = choose_for_changes(&checkout, revisions)?;
        chosen.retain(|name| args.admits(name) && !proved.contains(name));
        let table = format_minutes(&chosen, &read_results(&checkout)?);
        if args.list {
            return Ok(TaskOutcome::from_lines(table).add_line(BESIDES_THE_SUM).field("scenarios", &chosen));
        }
        note(table.join("\n"));
        filterset = format_filterset(&chosen);
    }

    let version = cargo().args(["nextest", "--version"]).output().context("cargo can't be run")?;
    ensure!(version.status.success(), "cargo-nextest is not installed: run `cargo install --locked cargo-nextest`");
    let mut nextest = build_nextest_command(args, &filterset);
    if !args.list {
        nextest.envs(commit.map(|commit| ("PROVE_COMMIT", args.label(&commit))));
        if args.tests_shipped_program() {
            nextest.env("PROVE_PROGRAM", build_shipped_program()?);
        }
    }

    let status = nextest.status().context("cargo-nextest can't be run")?;
    ensure!(status.success(), "the proof has failed: see above");
    Ok(TaskOutcome::default())
}

/// The scenarios that a recorded run at this commit leaves out. A pass of the program that we ship stands for one of
/// the debug build, but not the other way round.
fn list_proved(checkout: &Path, args: &ProveArgs, commit: &str) -> anyhow::Result<ScenarioNames> {
    let rows = read_results(checkout)?;
    let mut proved = list_passed_at(&rows, commit);
    proved.extend(list_passed_at(&rows, &args.label(commit)));
    if let Some(first) = &args.resume {
        proved.extend(list_still_proved(checkout, &rows, first)?);
    }
    Ok(proved)
}

/// Exactly these scenarios, in the language of nextest's `--filterset`.
fn format_filterset(names: &ScenarioNames) -> String {
    let tests: Vec<String> = names.iter().map(|name| format!("test(={name})")).collect();
    if tests.is_empty() { "none()".to_owned() } else { tests.join(" | ") }
}

fn build_nextest_command(args: &ProveArgs, filterset: &str) -> Command {
    let mut nextest = cargo();
    nextest.args(["nextest", if args.list { "list" } else { "run" }]);
    nextest.args(["--workspace", "--all-features", "--locked", "--test", "scenarios"]);
    nextest.args(["--profile", "prove", "--run-ignored", "only", "--filterset", filterset]);
    if !args.list {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        nextest.arg(format!("--test-threads={}", cores * SLOTS_PER_CORE));
        if args.tests_shipped_program() {
            nextest.args(["--cargo-profile", "optimized"]);
        }
        if args.record {
            // All of them may have passed already.
            nextest.arg("--no-tests=warn");
        }
    }
    if let Some(shard) = &args.shard {
        nextest.arg(format!("--partition=count:{shard}"));
    }
    nextest.arg("--").args(&args.filters);
    for text in &args.skip {
        nextest.args(["--skip", text]);
    }
    nextest
}
