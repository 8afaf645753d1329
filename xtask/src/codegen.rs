//! `cargo xtask codegen`: generates the record types of `metadata-core` from their table.
//!
//! [`table`] reads the table, [`rust`] generates Rust code from it; neither does any I/O. This module reads and writes
//! the files, and runs rustfmt on the code.

mod rust;
mod table;

use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context as _, anyhow, bail, ensure};

use crate::repository_root;

/// The path of the table, relative to the root of the repository.
const TABLE: &str = "metadata-core/schema/metadata-records.txt";
/// The generated file.
const GENERATED: &str = "metadata-core/src/record/generated.rs";

#[derive(clap::Args)]
pub(crate) struct CodegenArgs {
    /// Write nothing; fail if the generated file is out of date
    #[arg(long)]
    pub(crate) check: bool,
}

/// Returns a message about what was done.
pub(crate) fn run(args: &CodegenArgs) -> anyhow::Result<String> {
    let root = repository_root();
    let fresh = generate(&root)?;
    let path = root.join(GENERATED);
    let present = std::fs::read_to_string(&path).unwrap_or_default();
    if present == fresh {
        return Ok(format!("{GENERATED} is up to date"));
    }
    if args.check {
        bail!("{GENERATED} is out of date with {TABLE}: run `cargo xtask codegen`");
    }

    std::fs::write(&path, fresh).with_context(|| format!("{GENERATED} can't be written"))?;
    Ok(format!("{GENERATED} written"))
}

/// The expected content of the generated file.
fn generate(root: &Path) -> anyhow::Result<String> {
    let path = root.join(TABLE);
    let text = std::fs::read_to_string(&path).with_context(|| format!("{TABLE} can't be read"))?;
    let table = table::parse(&text).map_err(|error| anyhow!("{TABLE}: {error}"))?;
    rustfmt(root, &rust::write(&table, TABLE))
}

/// Formats the code with rustfmt and the repository's settings.
fn rustfmt(root: &Path, code: &str) -> anyhow::Result<String> {
    let mut child = Command::new("rustfmt")
        .args(["--edition", "2024", "--emit", "stdout", "--config-path"])
        .arg(root)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .context("rustfmt can't be run: install it with `rustup component add rustfmt`")?;
    // The pipe must be closed at the end of the statement, otherwise rustfmt would wait for more input.
    child.stdin.take().context("rustfmt has no standard input")?.write_all(code.as_bytes())?;
    let output = child.wait_with_output()?;
    ensure!(output.status.success(), "rustfmt refused the generated code ({}): a bug of the generator", output.status);
    Ok(String::from_utf8(output.stdout)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_generated_file_is_what_the_table_gives() {
        let root = repository_root();
        let present = std::fs::read_to_string(root.join(GENERATED)).unwrap();
        assert!(present == generate(&root).unwrap(), "{GENERATED} is stale: run `cargo xtask codegen`");
    }
}
