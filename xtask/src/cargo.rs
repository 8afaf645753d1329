//! Calls cargo from a program that cargo itself runs.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, ensure};
use serde_json::Value;

use crate::repository_root;

/// A command that runs at the root of the repository, with the environment of a shell.
pub(crate) fn command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    command.current_dir(repository_root());
    command
}

/// Cargo, at the root of the repository: the same one that runs this program, if any.
pub(crate) fn cargo() -> Command {
    command(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
}

/// A call of a program that was built together with the tests, so that nothing is compiled twice.
pub(crate) fn built_program(name: &str, arguments: &[&str]) -> Command {
    let mut command = command(target_folder().join("debug").join(name));
    command.args(arguments);
    command
}

/// Cargo's target folder: `CARGO_TARGET_DIR`, otherwise `target`.
pub(crate) fn target_folder() -> PathBuf {
    let configured = std::env::var_os("CARGO_TARGET_DIR").filter(|folder| !folder.is_empty());
    // A relative path is relative to the root, where cargo is started.
    repository_root().join(configured.unwrap_or_else(|| "target".into()))
}

/// A library's package name is this prefix, followed by the name of its folder.
pub(crate) const PACKAGE_PREFIX: &str = "zk2kraft-";

/// The packages of the workspace and all of their dependencies, with all features, as printed by `cargo metadata`.
///
/// # Errors
/// Cargo can't be run, or fails, for example because `Cargo.lock` is out of date.
pub(crate) fn metadata() -> anyhow::Result<Value> {
    let output = cargo()
        .args(["metadata", "--format-version", "1", "--all-features", "--locked", "--quiet"])
        .output()
        .context("cargo can't be run")?;
    ensure!(output.status.success(), "cargo metadata failed: {}", String::from_utf8_lossy(&output.stderr).trim());
    serde_json::from_slice(&output.stdout).context("the output of cargo metadata is not understood")
}

/// A test program that cargo has built.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TestBinary {
    /// The crate that it tests.
    pub(crate) package: String,
    /// `lib` or `bin` for unit tests, otherwise the name of the file or folder in `tests`.
    pub(crate) name: String,
    /// The path of the program.
    pub(crate) file: PathBuf,
    /// The crate's folder, in which cargo would run it.
    pub(crate) folder: PathBuf,
}

/// Reads one line of what `cargo test --no-run --message-format=json` prints; `None` for everything but a test program.
pub(crate) fn parse_test_binary(line: &str) -> Option<TestBinary> {
    let message: Value = serde_json::from_str(line).ok()?;
    let is_test = message["reason"] == "compiler-artifact" && message["profile"]["test"] == true;
    if !is_test {
        return None;
    }

    let file = message["executable"].as_str()?;
    let folder = Path::new(message["manifest_path"].as_str()?).parent()?;
    let kind = message["target"]["kind"][0].as_str()?;
    let name = if kind == "test" { message["target"]["name"].as_str()? } else { kind };
    Some(TestBinary {
        package: folder.file_name()?.to_str()?.to_owned(),
        name: name.to_owned(),
        file: PathBuf::from(file),
        folder: folder.to_path_buf(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_program_is_told_from_other_artifacts() {
        let message = |test: bool, kind: &str, executable: Value| {
            serde_json::json!({
                "reason": "compiler-artifact", "manifest_path": "/repo/store-zk/Cargo.toml",
                "target": {"kind": [kind], "name": "client_suite"}, "profile": {"test": test}, "executable": executable,
            })
            .to_string()
        };
        let binary = |name: &str| TestBinary {
            package: "store-zk".to_owned(),
            name: name.to_owned(),
            file: PathBuf::from("/repo/target/x"),
            folder: PathBuf::from("/repo/store-zk"),
        };
        let file = || "/repo/target/x".into();
        assert_eq!(parse_test_binary(&message(true, "test", file())), Some(binary("client_suite")));
        assert_eq!(parse_test_binary(&message(true, "lib", file())), Some(binary("lib")));
        assert_eq!(parse_test_binary(&message(false, "bin", file())), None);
        assert_eq!(parse_test_binary(&message(true, "lib", Value::Null)), None);
        assert_eq!(parse_test_binary(r#"{"reason":"build-finished","success":true}"#), None);
        assert_eq!(parse_test_binary("warning: no JSON"), None);
    }
}
