//! `cargo xtask prove`: every scenario, with fixed seeds. Cargo-nextest runs them as `.config/nextest.toml` says.

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};

use crate::cargo::{cargo, command};
use crate::dist::build_shipped_program;
use crate::outcome::TaskOutcome;
use crate::repository_root;

/// Nextest counts in whole threads, but most scenarios need a part of a core. `.config/nextest.toml` says how many slots each one takes.
const SLOTS_PER_CORE: usize = 3;

#[derive(clap::Args)]
pub(crate) struct ProveArgs {
    /// Run only the scenarios with one of these texts in their name, for example sim:: or faults
    filters: Vec<String>,

    /// Leave out those with this text in their name; may be repeated
    #[arg(long, value_name = "TEXT")]
    skip: Vec<String>,

    /// Run only this share of them, for example 2/4 on the second of four machines
    #[arg(long, value_name = "M/N", conflicts_with = "record")]
    shard: Option<String>,

    /// Print their names, and run nothing
    #[arg(long)]
    list: bool,

    /// Write each result into docs/evidence/results.md, and leave out those that have passed with the same code. So a
    /// whole run can be done in parts
    #[arg(long, conflicts_with_all = ["list", "unoptimized"])]
    record: bool,

    /// Test the build of `cargo xtask ci`, in place of the program that we ship. It is too slow for the large fleet and for
    /// measurements
    #[arg(long)]
    unoptimized: bool,
}

pub(crate) fn run(args: &ProveArgs) -> anyhow::Result<TaskOutcome> {
    let version = cargo().args(["nextest", "--version"]).output().context("cargo can't be run")?;
    ensure!(version.status.success(), "cargo-nextest is not installed: run `cargo install --locked cargo-nextest`");

    let mut nextest = build_nextest_command(args);
    if args.record {
        nextest.env("PROVE_COMMIT", find_commit_of_code(&repository_root())?);
    }
    if !args.list && !args.unoptimized {
        nextest.env("PROVE_PROGRAM", build_shipped_program()?);
    }

    let status = nextest.status().context("cargo-nextest can't be run")?;
    ensure!(status.success(), "the proof has failed: see above");
    Ok(TaskOutcome::default())
}

fn build_nextest_command(args: &ProveArgs) -> Command {
    let mut nextest = cargo();
    nextest.args(["nextest", if args.list { "list" } else { "run" }]);
    nextest.args(["--workspace", "--all-features", "--locked", "--test", "scenarios"]);
    nextest.args(["--profile", "prove", "--run-ignored", "only"]);
    if !args.list {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        nextest.arg(format!("--test-threads={}", cores * SLOTS_PER_CORE));
    }
    if !args.list && !args.unoptimized {
        nextest.args(["--cargo-profile", "optimized"]);
    }
    if args.record {
        // All of them may have passed already.
        nextest.arg("--no-tests=warn");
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

/// The files that scenarios run, as git pathspecs. Documents are left out, because otherwise committing the results
/// would make them stale. The folders of integration tests are left out too, because no scenario runs them. Markdown
/// files among the sources count, because the runbooks are compiled into the program.
const TESTED_FILES: &str = ". :!docs :(exclude,glob)*.md :!*/README.md :!.ci :!.github :!xtask :!*/tests/*/*";

/// The last commit that changed one of [`TESTED_FILES`].
fn find_commit_of_code(checkout: &Path) -> anyhow::Result<String> {
    let changed = run_git(checkout, &format!("status --short -- {TESTED_FILES}"))?;
    ensure!(changed.is_empty(), "--record needs a commit to name: commit these changes first\n{changed}");
    run_git(checkout, &format!("log -1 --format=%h --abbrev=8 -- {TESTED_FILES}"))
}

fn run_git(checkout: &Path, line: &str) -> anyhow::Result<String> {
    let output = command("git").args(line.split(' ')).current_dir(checkout).output().context("git can't be run")?;
    ensure!(output.status.success(), "git {line}: {}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(String::from_utf8_lossy(&output.stdout).trim_end().to_owned())
}

#[cfg(test)]
mod on_files {
    use super::*;

    #[test]
    fn pages_keep_the_commit_and_uncommitted_code_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let checkout = folder.path();
        run_git(checkout, "init").unwrap();
        let commit = |file: &str| {
            std::fs::write(checkout.join(file), "").unwrap();
            let before = find_commit_of_code(checkout);
            run_git(checkout, "add .").unwrap();
            run_git(checkout, "-c user.name=a -c user.email=a@b -c commit.gpgsign=false commit -m it").unwrap();
            (before.map_err(|error| error.to_string()), find_commit_of_code(checkout).unwrap())
        };
        let (refused, first) = commit("a.rs");
        assert!(refused.unwrap_err().contains("a.rs"));
        assert_eq!(commit("results.md"), (Ok(first.clone()), first.clone()));
        std::fs::create_dir_all(checkout.join("library/src")).unwrap();
        assert_eq!(commit("library/README.md").1, first);
        let (_, second) = commit("library/src/runbook.md");
        assert_ne!(second, first, "a runbook is part of the program");
        assert_ne!(commit("b.sh").1, second);
    }
}
