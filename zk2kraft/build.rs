//! Sets `ZK2KRAFT_VERSION`, which `--version` prints: the package's version, and the commit with its time if this is a
//! git clone. `ProgramBuild` reads that text, and orders builds by it.

use std::path::Path;
use std::process::Command;

const PACKAGE_VERSION: &str = env!("CARGO_PKG_VERSION");

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    match find_commit() {
        Some(commit) => println!("cargo::rustc-env=ZK2KRAFT_VERSION={PACKAGE_VERSION} ({commit})"),
        None => println!("cargo::rustc-env=ZK2KRAFT_VERSION={PACKAGE_VERSION}"),
    }
}

fn find_commit() -> Option<String> {
    // Sources that were unpacked into another project's clone must not get that project's commit.
    if !Path::new("../.git").exists() {
        return None;
    }

    // The reflog grows with each commit. Cargo would run this script at every build if it watched a missing file.
    for name in ["HEAD", "logs/HEAD"] {
        let path = run_git(&["rev-parse", "--git-path", name])?;
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    run_git(&[
        "log",
        "-1",
        "--no-show-signature",
        "--abbrev=8",
        "--date=format-local:%Y-%m-%dT%H:%M:%SZ",
        "--format=%h, %cd",
    ])
}

fn run_git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).env("TZ", "UTC").output().ok()?;
    if !output.status.success() {
        return None;
    }
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
