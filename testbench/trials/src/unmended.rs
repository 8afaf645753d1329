//! Builds a program with `testbench/unmended.patch`, in `target/unmended`. The checkout itself is never patched.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use crate::{Failed, find_target_folder, repository_root};

/// A command for a build of `program` that lacks this fix. The fix is chosen when it runs, so one build serves all
/// tests of a list.
pub(crate) fn build_without(fix: &str, program: &Path) -> Result<Command, Failed> {
    static BUILT: OnceLock<Result<PathBuf, Failed>> = OnceLock::new();
    let mut command = Command::new(BUILT.get_or_init(|| build(program)).clone()?);
    command.env("UNMENDED", fix);
    Ok(command)
}

fn build(program: &Path) -> Result<PathBuf, Failed> {
    let package = program.file_name().ok_or("the program has no name")?;
    let folder = find_target_folder(program)?.join("unmended");
    let tree = folder.join("tree");
    let target = folder.join("target");
    copy_and_patch(&tree)?;
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.args(["build", "--locked", "--profile", "optimized", "--all-features", "--package"]).arg(package);
    run(cargo.arg("--target-dir").arg(&target).current_dir(&tree))?;
    // A program looks for Kafka's jars in the nearest target folder above it.
    fs::copy(target.join("optimized").join(package), folder.join(package))?;
    Ok(folder.join(package))
}

/// Makes `tree` a patched copy of the checkout, with its uncommitted changes.
fn copy_and_patch(tree: &Path) -> Result<(), Failed> {
    let git = |folder: &Path, line: &str| run(Command::new("git").args(line.split(' ')).current_dir(folder));
    if tree.exists() {
        fs::remove_dir_all(tree)?;
    }
    let files = git(repository_root(), "ls-files -z --cached --others --exclude-standard")?;
    for file in files.split('\0').filter(|file| repository_root().join(file).is_file()) {
        let copy = tree.join(file);
        fs::create_dir_all(copy.parent().unwrap_or(tree))?;
        fs::copy(repository_root().join(file), copy)?;
    }
    // In a mere folder of the checkout, `git apply` would skip every file, and succeed.
    git(tree, "init")?;
    git(tree, "apply testbench/unmended.patch").map(drop)
}

fn run(command: &mut Command) -> Result<String, Failed> {
    let output = command.output().map_err(|error| format!("{command:?} can't be run: {error}"))?;
    if !output.status.success() {
        return Err(format!("{command:?} has failed: {}", String::from_utf8_lossy(&output.stderr)).into());
    }
    Ok(String::from_utf8(output.stdout)?)
}

#[cfg(test)]
mod on_files {
    use super::*;

    #[test]
    fn the_patch_applies_to_the_copy_alone_and_each_of_its_fixes_has_a_test() {
        if !repository_root().join(".git").exists() {
            return println!("case patch: not run, it needs a git clone");
        }
        let tree = tempfile::tempdir_in(std::env::current_exe().unwrap().parent().unwrap()).unwrap();
        copy_and_patch(tree.path()).unwrap();
        let read = |root: &Path, file: &str| fs::read_to_string(root.join(file)).unwrap();
        let patch = read(tree.path(), "testbench/unmended.patch");
        for file in patch.lines().filter_map(|line| line.strip_prefix("+++ b/")) {
            assert!(read(tree.path(), file).contains("UNMENDED"), "{file} was not patched");
            assert!(!read(repository_root(), file).contains("UNMENDED"), "{file} is patched in the checkout");
        }
        let tests =
            ["sim", "."].map(|folder| read(tree.path(), &format!("testbench/{folder}/tests/scenarios.rs"))).concat();
        for fix in patch.split("it == ").skip(1).filter_map(|rest| rest.split([' ', ')']).next()) {
            assert!(tests.contains(fix), "no test takes out {fix}");
        }
    }
}
