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

const BESIDES_THE_SUM: &str = "Two or three of them run at a time. Before that, what has changed is compiled twice: with \
                               optimization for the simulators, and as for `cargo xtask ci`. On two cores each of these builds \
                               takes ten minutes or more the first time.";

/// What scenarios run with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TestedBuild {
    /// The program that we ship, and an optimized test bench.
    Shipped,
    /// The simulators alone, optimized as in [`Self::Shipped`]. A debug build would make them up to 25 times as slow.
    Simulators,
    /// The build of `cargo xtask ci`.
    Debug,
}

impl TestedBuild {
    fn cargo_arguments(self) -> &'static [&'static str] {
        match self {
            Self::Shipped => &["--workspace", "--cargo-profile", "optimized"],
            Self::Simulators => &["--package", "sim", "--cargo-profile", "optimized"],
            Self::Debug => &["--workspace"],
        }
    }

    /// The commit as the results of this build name it.
    fn label(self, commit: &str) -> String {
        if self == Self::Debug { format!("{commit} (debug)") } else { commit.to_owned() }
    }
}

#[derive(clap::Args)]
pub(crate) struct ProveArgs {
    /// Run only the scenarios with one of these texts in their name, for example sim:: or faults
    filters: Vec<String>,

    /// Run only the simulators, and the scenarios that testbench/changes.toml has for the changed files: those since a
    /// commit such as main, committed or not, or those of a range such as A..B or A^!. The scenarios get the debug build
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
    /// The build for all but the simulators of --changed.
    fn main_build(&self) -> TestedBuild {
        if self.unoptimized || self.changed.is_some() { TestedBuild::Debug } else { TestedBuild::Shipped }
    }

    /// Whether the filters let this scenario run, as they do in nextest.
    fn admits(&self, name: &str) -> bool {
        let is_in_name = |text: &String| name.contains(text);
        let is_wanted = self.filters.is_empty() || self.filters.iter().any(is_in_name);
        is_wanted && !self.skip.iter().any(is_in_name)
    }
}

pub(crate) fn run(args: &ProveArgs) -> anyhow::Result<TaskOutcome> {
    let checkout = repository_root();
    let commit = if args.record { Some(find_tested_commit(&checkout)?) } else { None };
    let proved = match &commit {
        Some(commit) => list_proved(&checkout, args, commit)?,
        None => ScenarioNames::new(),
    };

    let parts = if let Some(revisions) = &args.changed {
        let mut chosen = choose_for_changes(&checkout, revisions)?;
        chosen.retain(|name| args.admits(name));
        ensure!(!chosen.is_empty(), "the filters leave none of the scenarios for this change");
        chosen.retain(|name| !proved.contains(name));
        let table = format_minutes(&chosen, &read_results(&checkout)?);
        if args.list {
            return Ok(TaskOutcome::from_lines(table).add_line(BESIDES_THE_SUM).field("scenarios", &chosen));
        }
        note(table.join("\n"));
        divide_by_build(chosen, args.unoptimized)
    } else {
        vec![(args.main_build(), format!("not ({})", format_filterset(&proved)))]
    };

    let version = cargo().args(["nextest", "--version"]).output().context("cargo can't be run")?;
    ensure!(version.status.success(), "cargo-nextest is not installed: run `cargo install --locked cargo-nextest`");
    let mut has_passed = true;
    for (build, filterset) in parts {
        let mut nextest = build_nextest_command(args, build, &filterset);
        if !args.list {
            nextest.envs(commit.as_deref().map(|commit| ("PROVE_COMMIT", build.label(commit))));
            if build == TestedBuild::Shipped {
                nextest.env("PROVE_PROGRAM", build_shipped_program()?);
            }
        }
        let status = nextest.status().context("cargo-nextest can't be run")?;
        has_passed &= status.success();
    }
    ensure!(has_passed, "the proof has failed: see above");
    Ok(TaskOutcome::default())
}

/// Each build that these scenarios need, with a filterset of those that it runs.
fn divide_by_build(names: ScenarioNames, unoptimized: bool) -> Vec<(TestedBuild, String)> {
    let (simulators, others): (ScenarioNames, _) =
        names.into_iter().partition(|name| name.starts_with("sim::") && !unoptimized);
    let parts = [(TestedBuild::Simulators, simulators), (TestedBuild::Debug, others)];
    let needed = parts.into_iter().filter(|(_, names)| !names.is_empty());
    needed.map(|(build, names)| (build, format_filterset(&names))).collect()
}

/// The scenarios that a recorded run at this commit leaves out. A pass of the program that we ship stands for one of
/// the debug build, but not the other way round.
fn list_proved(checkout: &Path, args: &ProveArgs, commit: &str) -> anyhow::Result<ScenarioNames> {
    let rows = read_results(checkout)?;
    let mut proved = list_passed_at(&rows, commit);
    proved.extend(list_passed_at(&rows, &args.main_build().label(commit)));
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

fn build_nextest_command(args: &ProveArgs, build: TestedBuild, filterset: &str) -> Command {
    let mut nextest = cargo();
    if args.list {
        nextest.args(["nextest", "list"]).args(TestedBuild::Debug.cargo_arguments());
    } else {
        nextest.args(["nextest", "run"]).args(build.cargo_arguments());
    }
    nextest.args(["--all-features", "--locked", "--test", "scenarios"]);
    nextest.args(["--profile", "prove", "--run-ignored", "only", "--filterset", filterset]);
    if !args.list {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        nextest.arg(format!("--test-threads={}", cores * SLOTS_PER_CORE));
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_a_change_only_the_simulators_are_optimized_and_nothing_is_built_in_vain() {
        let divide =
            |names: &str, unoptimized| divide_by_build(names.split(' ').map(str::to_owned).collect(), unoptimized);
        let simulators = (TestedBuild::Simulators, "test(=sim::a) | test(=sim::b)".to_owned());
        let others = (TestedBuild::Debug, "test(=demo::a)".to_owned());
        assert_eq!(divide("sim::a demo::a sim::b", false), [simulators.clone(), others]);
        assert_eq!(divide("sim::a sim::b", false), [simulators]);
        assert_eq!(divide("sim::a", true), [(TestedBuild::Debug, "test(=sim::a)".to_owned())]);
    }
}
