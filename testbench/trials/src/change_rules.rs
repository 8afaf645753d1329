//! Which scenarios a changed file calls for. `testbench/changes.toml` has the rules.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::Deserialize;

/// The parts of `interop`. Most have a catalog of scenarios in their `mod.rs`.
const PARTS: &str = "testbench/src/interop";

/// Files and folders with these names are not part of any program.
const ONLY_FOR_CARGO: [&str; 5] = ["clippy.toml", "examples", "testdata", "tests", "tests.rs"];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RulesFile {
    always: Vec<String>,
    without_scenarios: Vec<PathBuf>,
    scenarios: BTreeMap<PathBuf, Vec<String>>,
}

/// The rules of a checkout.
pub struct ChangeRules {
    checkout: PathBuf,
    /// The scenarios that run whatever has changed.
    pub always: Vec<String>,
    by_path: BTreeMap<PathBuf, Vec<String>>,
}

impl ChangeRules {
    /// The path of their file, relative to the root of the repository.
    pub const PATH: &str = "testbench/changes.toml";

    /// Reads the file, and adds a rule for each module that a catalog names: a changed scenario calls for itself.
    ///
    /// # Errors
    /// The file or a catalog can't be read, or a rule is empty.
    pub fn read(checkout: &Path) -> io::Result<Self> {
        let text = fs::read_to_string(checkout.join(Self::PATH))?;
        let file: RulesFile = toml::from_str(&text).map_err(io::Error::other)?;
        if let Some((path, _)) = file.scenarios.iter().find(|(_, names)| names.is_empty()) {
            return Err(io::Error::other(format!("the rule for {} names no scenario", path.display())));
        }

        let mut by_path = read_catalogs(checkout)?;
        by_path.extend(file.scenarios);
        by_path.extend(file.without_scenarios.into_iter().map(|path| (path, Vec::new())));
        Ok(Self { checkout: checkout.to_owned(), always: file.always, by_path })
    }

    /// The scenarios of the nearest rule above this file, or `None` if there is no rule. A crate does not inherit the
    /// rule of the folder around it, so that a new one has to get its own.
    pub fn find_scenarios(&self, file: &Path) -> Option<&[String]> {
        // Markdown among the sources is compiled into the program, for example the runbooks.
        let is_page = file.extension().is_some_and(|ending| ending == "md") && file.iter().all(|name| name != "src");
        for path in file.ancestors() {
            if let Some(names) = self.by_path.get(path) {
                return Some(names);
            }
            if is_page || ONLY_FOR_CARGO.iter().any(|name| path.ends_with(name)) {
                return Some(&[]);
            }
            if self.checkout.join(path).join("Cargo.toml").exists() {
                break;
            }
        }
        None
    }

    /// Every scenario that a rule names.
    pub(crate) fn names(&self) -> impl Iterator<Item = &String> {
        self.always.iter().chain(self.by_path.values().flatten())
    }
}

/// The scenarios in each module that has some.
fn read_catalogs(checkout: &Path) -> io::Result<BTreeMap<PathBuf, Vec<String>>> {
    let mut by_path: BTreeMap<PathBuf, Vec<String>> = BTreeMap::new();
    for entry in fs::read_dir(checkout.join(PARTS))? {
        let part = entry?.file_name().to_string_lossy().into_owned();
        let folder = Path::new(PARTS).join(&part);
        let catalog = checkout.join(&folder).join("mod.rs");
        if !catalog.exists() {
            continue;
        }
        for (name, module) in fs::read_to_string(catalog)?.split("scenario!(").skip(1).filter_map(parse_catalog_row) {
            let file_or_folder = [folder.join(format!("{module}.rs")), folder.join(module)];
            for path in file_or_folder.into_iter().filter(|path| checkout.join(path).exists()) {
                by_path.entry(path).or_default().push(format!("interop::{part}::{name}"));
            }
        }
    }
    Ok(by_path)
}

/// The name and the module in `"failed-disk", failed_disk::run)`.
fn parse_catalog_row(arguments: &str) -> Option<(&str, &str)> {
    let (name, story) = arguments.trim_start().strip_prefix('"')?.split_once("\",")?;
    let (module, _) = story.split([',', ')']).next()?.split_once("::")?;
    Some((name, module.trim()))
}

#[cfg(test)]
mod on_files {
    use std::process::Command;

    use super::*;
    use crate::{ResultsPage, repository_root, verb_of};

    fn read_rules(rules: &str) -> (tempfile::TempDir, io::Result<ChangeRules>) {
        let checkout = tempfile::tempdir().unwrap();
        let catalog = r#"scenario!("one", disks::run), scenario!(
            "two", disks::run_twice, Disk::Lost), scenario!("three", run, Disk::Lost)"#;
        for (file, text) in [
            (ChangeRules::PATH, rules),
            ("testbench/src/interop/faults/mod.rs", catalog),
            ("testbench/src/interop/faults/disks.rs", ""),
            ("testbench/src/interop/boot.rs", ""),
            ("testbench/new/Cargo.toml", ""),
        ] {
            let file = checkout.path().join(file);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, text).unwrap();
        }
        let rules = ChangeRules::read(checkout.path());
        (checkout, rules)
    }

    #[test]
    fn the_nearest_rule_decides() {
        let (_checkout, rules) = read_rules(
            r#"always = []
            without_scenarios = ["store/src/fake"]
            [scenarios]
            "store" = ["whole"]
            "store/src/chain" = ["chain", "order"]
            "store/testdata/golden" = ["golden"]
            "docs/tutorial.md" = ["tutorial"]
            "testbench" = ["bench"]"#,
        );
        let rules = rules.unwrap();
        for (file, expected) in [
            ("store/Cargo.toml", Some("whole")),
            ("store/src/chain/mod.rs", Some("chain order")),
            ("store/src/chained.rs", Some("whole")),
            ("store/src/fake/mod.rs", Some("")),
            ("store/src/chain/tests.rs", Some("")),
            ("store/tests/chain/main.rs", Some("")),
            ("store/testdata/golden/a.txt", Some("golden")),
            ("store/README.md", Some("")),
            ("store/src/runbook.md", Some("whole")),
            ("docs/tutorial.md", Some("tutorial")),
            ("testbench/src/interop/faults/disks.rs", Some("interop::faults::one interop::faults::two")),
            ("testbench/src/interop/faults/mod.rs", Some("bench")),
            ("testbench/new/src/lib.rs", None),
            ("stores/src/lib.rs", None),
        ] {
            let found = rules.find_scenarios(Path::new(file)).map(|names| names.join(" "));
            assert_eq!(found.as_deref(), expected, "{file}");
        }
    }

    #[test]
    fn an_empty_rule_is_refused() {
        let (_checkout, rules) = read_rules("always = []\nwithout_scenarios = []\nscenarios = { store = [] }");
        assert_eq!(rules.err().unwrap().to_string(), "the rule for store names no scenario");
    }

    #[test]
    fn every_file_has_a_rule_and_every_rule_a_file() {
        let root = repository_root();
        if !root.join(".git").exists() {
            return println!("case files: not run, it needs a git clone");
        }
        let rules = ChangeRules::read(root).unwrap();
        let listed = Command::new("git").args(["ls-files", "-z"]).current_dir(root).output().unwrap();
        let files = String::from_utf8(listed.stdout).unwrap();
        assert!(files.contains("Cargo.toml"), "{}", String::from_utf8_lossy(&listed.stderr));

        let lacks_rule = |file: &&str| rules.find_scenarios(Path::new(file)).is_none();
        let without_rule: Vec<&str> = files.split_terminator('\0').filter(lacks_rule).collect();
        assert!(without_rule.is_empty(), "add a rule to {} for {without_rule:#?}", ChangeRules::PATH);
        let gone: Vec<_> = rules.by_path.keys().filter(|path| !root.join(path).exists()).collect();
        assert!(gone.is_empty(), "{} has rules for paths that don't exist: {gone:#?}", ChangeRules::PATH);
    }

    /// Each program with scenarios checks the names of its own verbs, so none would notice a misspelt verb.
    #[test]
    fn every_rule_names_verbs_that_have_scenarios() {
        let rules = ChangeRules::read(repository_root()).unwrap();
        let rows = ResultsPage::of(repository_root()).read().unwrap();
        let strangers: Vec<_> =
            rules.names().filter(|name| rows.keys().all(|row| verb_of(row) != verb_of(name))).collect();
        assert!(strangers.is_empty(), "{} names scenarios that don't exist: {strangers:#?}", ChangeRules::PATH);
    }
}
