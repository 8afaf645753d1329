//! What git knows about a checkout.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};

use crate::cargo::command;

/// Everything but the pages that report on a proof, as git pathspecs. Otherwise committing the results of one part
/// would give the next part another commit. Other pages count, because scenarios run the commands in some of them.
const TESTED_FILES: &str = ". :!docs/evidence :(exclude,glob)*.md";

/// Runs git with the words of this line, and returns its output.
fn run_git(checkout: &Path, line: &str) -> anyhow::Result<String> {
    let output = command("git").args(line.split(' ')).current_dir(checkout).output().context("git can't be run")?;
    ensure!(output.status.success(), "git {line}: {}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(String::from_utf8_lossy(&output.stdout).trim_end().to_owned())
}

/// The state of the source tree, to compare with a later one.
pub(crate) fn read_tree_state(checkout: &Path) -> anyhow::Result<String> {
    let parts = ["rev-parse HEAD", "status --porcelain", "diff HEAD"].map(|line| run_git(checkout, line));
    Ok(parts.into_iter().collect::<anyhow::Result<Vec<_>>>()?.join("\n"))
}

/// The last commit up to `revision` that changed one of [`TESTED_FILES`].
fn find_tested_commit_at(checkout: &Path, revision: &str) -> anyhow::Result<String> {
    run_git(checkout, &format!("rev-list -1 --abbrev-commit --abbrev=8 {revision} -- {TESTED_FILES}"))
}

/// The commit that a result gets now.
///
/// # Errors
/// Code has changed since, so there is no commit to name.
pub(crate) fn find_tested_commit(checkout: &Path) -> anyhow::Result<String> {
    let changed = run_git(checkout, &format!("status --short -- {TESTED_FILES}"))?;
    ensure!(changed.is_empty(), "--record needs a commit to name: commit these changes first\n{changed}");
    find_tested_commit_at(checkout, "HEAD")
}

/// The commits that results have got since `first` was checked out.
pub(crate) fn list_tested_commits(checkout: &Path, first: &str) -> anyhow::Result<Vec<String>> {
    let later = run_git(checkout, &format!("rev-list --abbrev-commit --abbrev=8 {first}..HEAD --"))?;
    let mut commits = vec![find_tested_commit_at(checkout, first)?];
    commits.extend(later.lines().map(str::to_owned));
    Ok(commits)
}

/// The files that a range of commits has changed. For a single commit, those that have changed since this checkout
/// branched off from it, whether or not they are committed. A file that has moved is listed under both names.
pub(crate) fn list_changed_files(checkout: &Path, revisions: &str) -> anyhow::Result<Vec<PathBuf>> {
    let diff = "diff --name-only --no-renames -z";
    let is_range = revisions.contains("..") || revisions.ends_with("^!");
    let names = if is_range {
        run_git(checkout, &format!("{diff} {revisions} --"))?
    } else {
        let tracked = run_git(checkout, &format!("{diff} --merge-base {revisions} --"))?;
        tracked + &run_git(checkout, "ls-files -z --others --exclude-standard")?
    };
    Ok(names.split_terminator('\0').map(PathBuf::from).collect())
}

/// A repository for tests.
#[cfg(test)]
pub(crate) struct ScratchCheckout(tempfile::TempDir);

#[cfg(test)]
impl ScratchCheckout {
    pub(crate) fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        run_git(folder.path(), "init").unwrap();
        Self(folder)
    }

    pub(crate) fn path(&self) -> &Path {
        self.0.path()
    }

    pub(crate) fn write(&self, file: &str, text: &str) {
        let file = self.path().join(file);
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(file, text).unwrap();
    }

    /// Commits everything, with a new empty file, and returns the commit.
    pub(crate) fn commit(&self, file: &str) -> String {
        self.write(file, "");
        run_git(self.path(), "add .").unwrap();
        run_git(self.path(), "-c user.name=a -c user.email=a@b -c commit.gpgsign=false commit -m change").unwrap();
        run_git(self.path(), "rev-parse --short=8 HEAD").unwrap()
    }
}

#[cfg(test)]
mod on_files {
    use super::*;

    #[test]
    fn the_evidence_keeps_the_commit_and_uncommitted_code_is_refused() {
        let checkout = ScratchCheckout::new();
        let first = checkout.commit("a.rs");
        for page in ["docs/evidence/results.md", "CHANGELOG.md"] {
            checkout.commit(page);
            assert_eq!(find_tested_commit(checkout.path()).unwrap(), first, "{page}");
        }
        for file in ["library/src/runbook.md", "docs/tutorial.md", "xtask/src/dist.rs"] {
            checkout.write(file, "");
            assert!(find_tested_commit(checkout.path()).unwrap_err().to_string().contains("commit these"), "{file}");
            assert_eq!(checkout.commit(file), find_tested_commit(checkout.path()).unwrap(), "{file}");
        }
    }

    #[test]
    fn changes_since_a_commit_include_what_is_not_committed_and_a_range_does_not() {
        let checkout = ScratchCheckout::new();
        let first = checkout.commit("a.rs");
        let second = checkout.commit("b.rs");
        let third = checkout.commit("c d.rs");
        checkout.write("a.rs", "edited");
        checkout.write("new/e.rs", "");
        for (revisions, expected) in [
            (second.clone(), vec!["a.rs", "c d.rs", "new/e.rs"]),
            (format!("{first}..{third}"), vec!["b.rs", "c d.rs"]),
            (format!("{second}^!"), vec!["b.rs"]),
        ] {
            let expected: Vec<_> = expected.into_iter().map(PathBuf::from).collect();
            assert_eq!(list_changed_files(checkout.path(), &revisions).unwrap(), expected, "{revisions}");
        }
        assert!(list_changed_files(checkout.path(), "a.rs").is_err(), "a file is not a commit");
    }
}
