//! `cargo xtask fix`: applies all automatic fixes.

use std::process::Stdio;

use anyhow::{Context as _, ensure};

use crate::cargo::cargo;
use crate::codegen;
use crate::outcome::{TaskOutcome, note};

pub(crate) fn run() -> anyhow::Result<TaskOutcome> {
    note(codegen::run(&codegen::CodegenArgs { check: false })?);
    // clippy only applies safe fixes. They may need reformatting, so formatting comes last.
    let clippy =
        ["clippy", "--fix", "--workspace", "--all-targets", "--all-features", "--allow-dirty", "--allow-staged"];
    for arguments in [clippy.as_slice(), &["fmt", "--all"]] {
        let typed = format!("cargo {}", arguments.join(" "));
        note(&typed);
        // Cargo's output is for people, while stdout may be read by a program.
        let status = cargo().args(arguments).stdout(Stdio::null()).status().context("cargo can't be run")?;
        ensure!(status.success(), "{typed} failed: fix the errors that cargo shows above");
    }
    Ok(TaskOutcome::default().add_line("fixed what could be fixed; `cargo xtask ci` shows what is left"))
}
