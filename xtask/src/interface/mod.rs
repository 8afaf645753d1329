//! Guards the interface of the stable crates.
//!
//! - [`rustdoc`]: the description of a crate, as it is now and as it was released;
//! - [`visible`]: what users see of it, and which types its signatures must not name;
//! - [`breaks`]: what cargo-semver-checks finds, and whether that was announced.

mod breaks;
mod rustdoc;
mod visible;

use std::collections::BTreeSet;
use std::fs;

use anyhow::Context as _;

pub(crate) use self::rustdoc::save_release;
use self::visible::{InterfaceSize, StableInterface};
use crate::cargo::metadata;
use crate::columns::columns;
use crate::outcome::TaskOutcome;
use crate::repository_root;

/// The folders of the crates that `docs/reference/stability.md` calls stable.
const STABLE_CRATES: [&str; 7] =
    ["metadata-core", "fencing", "broker-registry", "migration", "store-zk", "store-kraft", "controller"];

/// The breaks since the last release that the changelog announces.
const ANNOUNCED_BREAKS: &str = "xtask/interface/announced-breaks.txt";

/// The name of a crate in code.
fn library_name(folder: &str) -> String {
    folder.replace('-', "_")
}

/// Counts what the stable crates show, and fails for a signature that we can't keep or a break that is not announced. With
/// `announce` it first writes all breaks that it finds into the list.
///
/// # Errors
/// A crate can't be described, or cargo-semver-checks can't compare it.
pub(crate) async fn check(announce: bool) -> anyhow::Result<TaskOutcome> {
    let current = rustdoc::describe_current().await?;
    let released = rustdoc::unpack_release().await?;
    let unstable_crates = list_unstable_crates()?;
    let interface = StableInterface::of(current.iter().map(|described| &described.json), &unstable_crates)?;
    let released_interface = StableInterface::of(released.iter().map(|described| &described.json), &unstable_crates)?;

    let mut found = BTreeSet::new();
    for (before, now) in released.iter().zip(&current) {
        found.extend(breaks::find(before, now).await?);
    }
    let list = repository_root().join(ANNOUNCED_BREAKS);
    if announce {
        fs::write(&list, breaks::format_list(&found))
            .with_context(|| format!("{ANNOUNCED_BREAKS} can't be written"))?;
    }
    let announced = fs::read_to_string(&list).with_context(|| format!("{ANNOUNCED_BREAKS} can't be read"))?;

    let mut outcome = TaskOutcome::from_lines(format_sizes(&interface.sizes, &released_interface.sizes));
    let mut failures = Vec::new();
    if !interface.leaks.is_empty() {
        failures.push("a visible signature names a type that is not stable: wrap the type, or hide the item");
        outcome.lines.extend(interface.leaks);
    }
    let disagreements = breaks::compare_with_list(&found, &announced);
    if !disagreements.is_empty() {
        failures
            .push("the breaks are not those announced: undo them, or see \"The stable interface\" in CONTRIBUTING.md");
        outcome.lines.extend(disagreements);
    }
    Ok(if failures.is_empty() { outcome } else { outcome.failed(failures.join("; ")) })
}

/// Our internal crates, and `imbl`, which we want to be able to replace.
fn list_unstable_crates() -> anyhow::Result<BTreeSet<String>> {
    let metadata = metadata()?;
    let packages = metadata["packages"].as_array().context("cargo metadata lists no packages")?;
    let ours = packages.iter().filter(|package| package["source"].is_null());
    let targets = ours.filter_map(|package| package["targets"].as_array()).flatten();
    let libraries = targets.filter(|target| target["kind"][0] == "lib").filter_map(|target| target["name"].as_str());

    let mut names: BTreeSet<_> = libraries.chain(["imbl"]).map(str::to_owned).collect();
    for folder in STABLE_CRATES {
        names.remove(&library_name(folder));
    }
    Ok(names)
}

fn format_sizes(now: &[InterfaceSize], released: &[InterfaceSize]) -> Vec<String> {
    let row = |name: &str, now: &[InterfaceSize], released: &[InterfaceSize]| {
        let cell = |count: fn(&InterfaceSize) -> usize| {
            format!("{} ({})", now.iter().map(count).sum::<usize>(), released.iter().map(count).sum::<usize>())
        };
        [name.to_owned(), cell(|size| size.items), cell(|size| size.methods), cell(|size| size.traits)]
    };
    let mut table = vec![["visible now (released)", "items", "methods", "traits"].map(str::to_owned)];
    for ((name, now), released) in STABLE_CRATES.iter().zip(now).zip(released) {
        table.push(row(name, &[*now], &[*released]));
    }
    table.push(row("all", now, released));
    columns(&table, 2)
}
