//! The results of the last whole `cargo xtask test`, which `cargo xtask ci --after-test` takes over.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use serde::{Deserialize, Serialize};

use super::results::TestEntry;
use crate::git::read_tree_state;

const FILE: &str = "product.json";

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct FinishedRun {
    /// The source tree before the first test, if this is a git clone.
    tree: Option<String>,
    /// Their names have a hash of their features, so a program that was built differently is not among them.
    pub(super) programs: Vec<PathBuf>,
    pub(super) tests: Vec<TestEntry>,
}

impl FinishedRun {
    /// A run without results yet. The previous one is removed, so that it can't stand for one that does not end.
    pub(super) fn begin(checkout: &Path, folder: &Path) -> anyhow::Result<Self> {
        if let Err(error) = fs::remove_file(folder.join(FILE)) {
            ensure!(error.kind() == ErrorKind::NotFound, "the previous results can't be removed: {error}");
        }
        Ok(Self { tree: read_tree_state(checkout).ok(), programs: Vec::new(), tests: Vec::new() })
    }

    pub(super) fn save(&self, folder: &Path) -> anyhow::Result<()> {
        fs::write(folder.join(FILE), serde_json::to_vec(self)?).context("the results can't be saved")
    }

    /// # Errors
    /// There is no such run, or the source tree has changed since it began, be it by a test or by an edit.
    pub(super) fn load(checkout: &Path, folder: &Path) -> anyhow::Result<Self> {
        let saved = fs::read(folder.join(FILE)).context("`cargo xtask test` has not run to its end")?;
        let run: Self = serde_json::from_slice(&saved).context("the results of `cargo xtask test` can't be read")?;
        let tree = read_tree_state(checkout).ok();
        ensure!(run.tree == tree, "the source tree has changed since `cargo xtask test` began: see `git status`");
        Ok(run)
    }
}

#[cfg(test)]
mod on_files {
    use super::*;
    use crate::git::ScratchCheckout;

    #[test]
    fn results_count_only_for_the_tree_that_was_tested() {
        let checkout = ScratchCheckout::new();
        checkout.commit("a.rs");
        let folder = tempfile::tempdir().unwrap();
        let begin = || FinishedRun::begin(checkout.path(), folder.path()).unwrap();
        let load = || FinishedRun::load(checkout.path(), folder.path()).map(drop).map_err(|error| error.to_string());

        let changes: [&dyn Fn(); 3] =
            [&|| checkout.write("a.rs", "edited"), &|| checkout.write("b.rs", ""), &|| _ = checkout.commit("c.rs")];
        for change in changes {
            let run = begin();
            assert_eq!(load().unwrap_err(), "`cargo xtask test` has not run to its end");
            run.save(folder.path()).unwrap();
            assert_eq!(load(), Ok(()));
            change();
            assert!(load().unwrap_err().starts_with("the source tree has changed"));
        }
    }
}
