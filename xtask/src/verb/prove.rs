//! `cargo xtask prove`: the long runs, started by hand before a large piece of work is finished.

use std::path::Path;

use anyhow::{Context as _, ensure};

use crate::cargo::command;
use crate::outcome::TaskOutcome;
use crate::repository_root;
use crate::suite::{SuiteOptions, TestSuite};

#[derive(clap::Args)]
pub(crate) struct ProveArgs {
    /// Run only the scenarios with this text in their name, for example sim::, faults or unmended
    filter: Option<String>,

    /// Leave out those with this text in their name; may be repeated
    #[arg(long, value_name = "TEXT")]
    skip: Vec<String>,

    /// Print their names, and run nothing
    #[arg(long)]
    list: bool,

    /// Write each result into docs/evidence/results.md, and leave out those that have passed with the same code. So a
    /// whole run can be done in parts
    #[arg(long, conflicts_with = "list")]
    record: bool,

    /// Use the build of `cargo xtask test`. It is too slow for the large fleet and for measurements
    #[arg(long)]
    unoptimized: bool,
}

pub(crate) async fn run(args: ProveArgs) -> anyhow::Result<TaskOutcome> {
    let cargo_arguments: &[&str] = match args.list || args.unoptimized {
        true => &["--test", "scenarios"],
        false => &["--test", "scenarios", "--profile", "optimized"],
    };
    let recorded_commit = args.record.then(|| find_commit_of_code(&repository_root())).transpose()?;
    let suite =
        TestSuite::build(SuiteOptions { filter: None, frozen_tree: true, cargo_arguments, recorded_commit }).await?;
    let skipped = args.skip.iter().map(String::as_str).chain(["quick::"]);
    let choice: Vec<_> = skipped.flat_map(|text| ["--skip", text]).chain(args.filter.as_deref()).collect();
    if args.list {
        let names = suite.list_scenarios(&choice).await?;
        return Ok(names.iter().fold(TaskOutcome::default(), TaskOutcome::add_line).field("scenarios", &names));
    }
    Ok(suite.run_scenarios("prove", &choice).await?.to_outcome())
}

/// The files that scenarios run, as git takes them. Pages are left out, or committing the results would make them stale.
const TESTED_FILES: &str = ". :!docs :!*.md :!.ci :!xtask";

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
        assert_ne!(commit("b.sh").1, first);
    }
}
