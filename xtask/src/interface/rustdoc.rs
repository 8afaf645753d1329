//! Rustdoc's JSON of the stable crates.
//!
//! That of the last release is committed. So the check needs no history, which a shallow clone lacks, and does not
//! compile the release's dependencies.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};

use super::{STABLE_CRATES, library_name};
use crate::cargo::{PACKAGE_PREFIX, cargo, command, target_folder};
use crate::ci::command_output::read_output;
use crate::repository_root;

/// Has a compressed file for each crate, and the file `commit`.
const RELEASE_FOLDER: &str = "xtask/interface/release";

/// Takes the place of every file name, so that moving code changes no finding.
pub(super) const NO_FILE: &str = "FILE";

/// A crate, in rustdoc's JSON.
pub(super) struct CrateDescription {
    pub(super) name: &'static str,
    pub(super) file: PathBuf,
    pub(super) json: Value,
}

/// Describes the stable crates of this checkout.
pub(super) async fn describe_current() -> anyhow::Result<Vec<CrateDescription>> {
    // For doc tests, cargo gives rustdoc the libraries that the tests were built with. `cargo doc` would compile every
    // dependency once more.
    let mut doc_tests = cargo();
    doc_tests.args(["test", "--doc", "--all-features", "--locked", "--quiet"]);
    describe(doc_tests, "current").await
}

/// Describes the stable crates at a commit, and saves that as the last release.
///
/// # Errors
/// The clone does not have the commit, or it can't be compiled.
pub(crate) async fn save_release(revision: &str) -> anyhow::Result<()> {
    let mut resolve = command("git");
    resolve.args(["rev-parse", "--verify", "--end-of-options", &format!("{revision}^{{commit}}")]);
    let advice = format!("{revision} is not a commit here: in a shallow clone, run `git fetch --unshallow`");
    let commit = read_output(resolve, "git rev-parse").await.context(advice)?;

    let source = make_empty_folder("source")?;
    let mut extract = command("sh");
    extract.args(["-c", r#"git archive "$0" | tar -x -m -C "$1""#, commit.trim()]).arg(&source);
    read_output(extract, "git archive").await?;

    let mut docs = cargo();
    docs.args(["doc", "--no-deps", "--lib", "--all-features", "--locked", "--quiet"]);
    docs.args(STABLE_CRATES.map(|folder| format!("--package={PACKAGE_PREFIX}{folder}")));
    docs.current_dir(&source).env("CARGO_TARGET_DIR", target_folder());

    let folder = repository_root().join(RELEASE_FOLDER);
    fs::create_dir_all(&folder)?;
    for described in describe(docs, "release").await? {
        let mut compress = command("sh");
        compress.args(["-c", r#"gzip -9 -n < "$0" > "$1""#]).arg(&described.file).arg(locate_release(described.name));
        read_output(compress, "gzip").await?;
    }
    Ok(fs::write(folder.join("commit"), commit)?)
}

/// The stable crates as [`save_release`] has saved them.
pub(super) async fn unpack_release() -> anyhow::Result<Vec<CrateDescription>> {
    let folder = make_empty_folder("release")?;
    let mut crates = Vec::new();
    for name in STABLE_CRATES {
        let mut unpack = command("gzip");
        unpack.arg("-dc").arg(locate_release(name));
        let text = read_output(unpack, "gzip").await?;
        let file = locate_json(&folder, name);
        fs::write(&file, &text)?;
        crates.push(CrateDescription { name, file, json: serde_json::from_str(&text)? });
    }
    Ok(crates)
}

fn locate_release(name: &str) -> PathBuf {
    repository_root().join(RELEASE_FOLDER).join(format!("{name}.json.gz"))
}

fn locate_json(folder: &Path, name: &str) -> PathBuf {
    folder.join(format!("{}.json", library_name(name)))
}

fn make_empty_folder(name: &str) -> anyhow::Result<PathBuf> {
    let folder = target_folder().join("interface").join(name);
    if folder.exists() {
        fs::remove_dir_all(&folder).with_context(|| format!("{} can't be removed", folder.display()))?;
    }
    fs::create_dir_all(&folder).with_context(|| format!("{} can't be created", folder.display()))?;
    Ok(folder)
}

/// Runs a cargo command that calls rustdoc, with our script in rustdoc's place.
async fn describe(mut cargo: Command, folder_name: &str) -> anyhow::Result<Vec<CrateDescription>> {
    let folder = make_empty_folder(folder_name)?;
    cargo.env("RUSTDOC", repository_root().join("xtask/interface/rustdoc.sh"));
    cargo.env("INTERFACE_CRATES", STABLE_CRATES.map(library_name).join(" ")).env("INTERFACE_FOLDER", &folder);
    read_output(cargo, "rustdoc").await?;

    let mut crates = Vec::new();
    for name in STABLE_CRATES {
        let file = locate_json(&folder, name);
        let bytes = fs::read(&file).with_context(|| format!("rustdoc has not described {name}"))?;
        let mut json = serde_json::from_slice(&bytes)?;
        reduce(&mut json).with_context(|| format!("rustdoc's JSON of {name} is not understood"))?;
        fs::write(&file, json.to_string())?;
        crates.push(CrateDescription { name, file, json });
    }
    Ok(crates)
}

/// Removes what is not a part of the interface: comments, paths of this machine, and the implementations that other
/// crates have for all types. They are most of the file.
fn reduce(json: &mut Value) -> anyhow::Result<()> {
    let index = json["index"].as_object_mut().context("it has no index")?;
    ensure!(!index.is_empty(), "its index is empty");
    let is_blanket = |item: &Value| item["crate_id"] == 0 && !item["inner"]["impl"]["blanket_impl"].is_null();
    let blanket_ids: BTreeSet<u64> =
        index.values().filter(|item| is_blanket(item)).filter_map(|item| item["id"].as_u64()).collect();
    index.retain(|_, item| !is_blanket(item));

    for item in index.values_mut() {
        item["docs"] = Value::Null;
        item["links"] = json!({});
        item["span"] = json!({"filename": NO_FILE, "begin": [0, 0], "end": [0, 0]});
        for content in item["inner"].as_object_mut().into_iter().flat_map(|inner| inner.values_mut()) {
            for list in ["impls", "implementations"] {
                if let Some(Value::Array(ids)) = content.get_mut(list) {
                    ids.retain(|id| !id.as_u64().is_some_and(|id| blanket_ids.contains(&id)));
                }
            }
        }
    }
    for other in json["external_crates"].as_object_mut().context("it lists no other crates")?.values_mut() {
        other["path"] = json!("");
    }
    Ok(())
}
