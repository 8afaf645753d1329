//! The third-party crates in the program: their licences and notices, and a software bill of materials (CycloneDX 1.5).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs;
use std::path::Path;

use anyhow::Context as _;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{NAME, run_for_output};
use crate::cargo::cargo;
use crate::repository_root;

/// How the names of licence and notice files begin, in lower case.
const NOTICE_FILES: [&str; 5] = ["licence", "license", "copying", "copyright", "notice"];

const INTRODUCTION: &str = "\
The program contains the crates below, unchanged. Their sources are in Rust's public registry, under these names and versions.
It also contains Rust's standard library (MIT OR Apache-2.0) and the C library musl (MIT).
";

/// A third-party crate that is compiled into the program.
pub(super) struct ThirdParty {
    name: String,
    version: String,
    /// The SHA-256 of its package in the registry, which cargo checks after the download.
    sha256: String,
    /// An SPDX expression.
    license: String,
    /// The content of its licence and notice files.
    notices: Vec<String>,
}

/// `Cargo.lock`, which has the checksums that `cargo metadata` leaves out.
#[derive(Deserialize)]
struct LockFile {
    package: Vec<LockedPackage>,
}

#[derive(Deserialize)]
struct LockedPackage {
    name: String,
    version: String,
    checksum: Option<String>,
}

impl LockFile {
    fn read() -> anyhow::Result<Self> {
        let text = fs::read_to_string(repository_root().join("Cargo.lock")).context("Cargo.lock can't be read")?;
        toml::from_str(&text).context("Cargo.lock can't be parsed")
    }

    fn find_checksum(&self, name: &str, version: &str) -> anyhow::Result<String> {
        let package = self.package.iter().find(|package| package.name == name && package.version == version);
        let checksum = package.and_then(|package| package.checksum.clone());
        checksum.with_context(|| format!("Cargo.lock has no checksum for {name} {version}"))
    }
}

/// The crates that the program has for this target, by name. Those that only run while it is built are left out.
pub(super) fn list_third_parties(target: &str) -> anyhow::Result<Vec<ThirdParty>> {
    let mut tree = cargo();
    tree.args(["tree", "--locked", "--package", NAME, "--target", target]);
    let tree = run_for_output(tree.args(["--edges", "normal,no-proc-macro", "--prefix", "none"]), "cargo tree")?;
    let mut used = BTreeSet::new();
    for line in tree.lines() {
        // For example "bytes v1.10.1 (*)".
        if let [name, version, ..] = line.split(' ').collect::<Vec<_>>()[..] {
            used.insert((name, version.trim_start_matches('v')));
        }
    }

    let mut metadata = cargo();
    metadata.args(["metadata", "--locked", "--format-version", "1", "--all-features", "--filter-platform", target]);
    let metadata: Value = serde_json::from_str(&run_for_output(&mut metadata, "cargo metadata")?)?;
    let packages = metadata["packages"].as_array().context("cargo metadata lists no packages")?;
    let lock_file = LockFile::read()?;

    let mut third_parties = Vec::new();
    for (name, version) in used {
        let package = packages.iter().find(|package| package["name"] == name && package["version"] == version);
        let package = package.with_context(|| format!("cargo metadata lacks {name} {version}"))?;
        let is_ours = package["source"].is_null();
        if !is_ours {
            third_parties.push(read_third_party(package, &lock_file)?);
        }
    }
    Ok(third_parties)
}

fn read_third_party(package: &Value, lock_file: &LockFile) -> anyhow::Result<ThirdParty> {
    let text = |key: &str| package[key].as_str().with_context(|| format!("{} has no {key}", package["name"]));
    let mut files = Vec::new();
    for entry in fs::read_dir(Path::new(text("manifest_path")?).with_file_name(""))? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
        if path.is_file() && NOTICE_FILES.iter().any(|start| name.starts_with(start)) {
            files.push(path);
        }
    }
    files.sort();

    let read = |path| Ok(String::from_utf8_lossy(&fs::read(path)?).trim().to_owned());
    let name = text("name")?;
    let version = text("version")?;
    Ok(ThirdParty {
        name: name.to_owned(),
        version: version.to_owned(),
        sha256: lock_file.find_checksum(name, version)?,
        // Old manifests have a slash for OR.
        license: text("license")?.split('/').map(str::trim).collect::<Vec<_>>().join(" OR "),
        notices: files.into_iter().map(read).collect::<anyhow::Result<_>>()?,
    })
}

/// Every crate with its licence, and then each distinct text with the crates that have it.
pub(super) fn format_notices(crates: &[ThirdParty]) -> String {
    let mut text = format!("{INTRODUCTION}\n");
    let mut by_notice = BTreeMap::<&str, Vec<&str>>::new();
    for ThirdParty { name, version, license, notices, .. } in crates {
        let remark = if notices.is_empty() { " (its package has no file with the terms)" } else { "" };
        _ = writeln!(text, "{name} {version}: {license}{remark}");
        for notice in notices {
            by_notice.entry(notice).or_default().push(name);
        }
    }
    for (notice, names) in by_notice {
        _ = write!(text, "\n{}\n{}\n\n{notice}\n", "=".repeat(80), names.join(", "));
    }
    text
}

/// The bill of materials of this version of the program. It has no time and no serial number, so that it can be reproduced.
pub(super) fn format_sbom(version: &str, program_sha256: &str, crates: &[ThirdParty]) -> String {
    let hashes = |sha256: &str| json!([{"alg": "SHA-256", "content": sha256}]);
    let component = |ThirdParty { name, version, sha256, license, .. }: &ThirdParty| {
        let purl = format!("pkg:cargo/{name}@{}", version.replace('+', "%2B"));
        json!({
            "type": "library",
            "name": name,
            "version": version,
            "purl": purl,
            "hashes": hashes(sha256),
            "licenses": [{"expression": license}],
        })
    };
    let sbom = json!({
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {
            "component": {"type": "application", "name": NAME, "version": version, "hashes": hashes(program_sha256)},
        },
        "components": crates.iter().map(component).collect::<Vec<_>>(),
    });
    format!("{sbom:#}\n")
}

#[cfg(test)]
mod on_files {
    use super::*;
    use crate::dist::{find_cargo_home, hash_file};

    #[test]
    fn the_programs_crates_are_listed_with_their_terms_and_those_for_tests_are_not() {
        let crates = list_third_parties(&format!("{}-unknown-linux-musl", std::env::consts::ARCH)).unwrap();
        let sbom: Value = serde_json::from_str(&format_sbom("1.2.3", "", &crates)).unwrap();
        let has = |name: &str| sbom["components"].as_array().unwrap().iter().any(|component| component["name"] == name);
        assert_eq!(["openraft", "mimalloc", "proptest", "zk2kraft-migration"].map(has), [true, true, false, false]);
        let notices = format_notices(&crates);
        assert!(
            notices.contains(": MPL-2.0") && notices.contains("Mozilla Public License"),
            "imbl's terms are missing"
        );
    }

    #[test]
    fn the_hash_of_each_crate_is_that_of_the_package_that_cargo_has_downloaded() {
        let crates = list_third_parties(&format!("{}-unknown-linux-musl", std::env::consts::ARCH)).unwrap();
        let sbom: Value = serde_json::from_str(&format_sbom("1.2.3", "", &crates)).unwrap();
        let Ok(registries) = fs::read_dir(find_cargo_home().unwrap().join("registry/cache")) else {
            return println!("case hashes: not run, cargo has downloaded no packages");
        };
        let registries: Vec<_> = registries.map(|entry| entry.unwrap().path()).collect();
        for (third_party, component) in crates.iter().zip(sbom["components"].as_array().unwrap()) {
            let name = format!("{}-{}.crate", third_party.name, third_party.version);
            let package = registries.iter().map(|registry| registry.join(&name)).find(|path| path.exists()).unwrap();
            assert_eq!(component["hashes"][0]["content"], hash_file(&package).unwrap(), "{name}");
        }
    }
}
