//! The page with the latest result of each scenario. It is committed, so that a whole `prove` can be run in parts, and
//! on several machines.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::PathBuf;

const INTRODUCTION: &str = "# The results of `prove`

`cargo xtask prove --record` writes this page. Each row has the latest result of a scenario, and the last commit that
had changed any code by then. Cases that share a cluster run together, and the first of them shows their whole time.";

const HEADING: &str = "| scenario | commit | build | seconds | result |\n| --- | --- | --- | --- | --- |";

/// The cells of each row after the first, by the scenario's name.
type TableRows = BTreeMap<String, String>;

#[derive(Debug, Clone)]
pub(crate) struct ResultsPage {
    pub(crate) file: PathBuf,
    /// The code that is being tested.
    pub(crate) commit: String,
}

pub(crate) struct ResultRow {
    /// Begins with `ok` if the scenario has passed.
    pub(crate) remark: String,
    pub(crate) seconds: u64,
    /// The folder of cargo's profile, for example `debug`.
    pub(crate) build: String,
}

impl ResultsPage {
    /// Whether the scenario has passed with this code.
    pub(crate) fn has_passed(&self, name: &str) -> bool {
        let text = File::open(&self.file).and_then(|file| file.lock_shared().and_then(|()| io::read_to_string(&file)));
        text.is_ok_and(|text| parse_rows(&text).get(name).is_some_and(|cells| self.is_pass(cells)))
    }

    /// Lists these scenarios as not run, unless they have a result.
    pub(crate) fn add_missing<'a>(&self, names: impl Iterator<Item = &'a str>) -> io::Result<()> {
        self.edit(|rows| {
            for name in names {
                rows.entry(name.to_owned()).or_insert_with(|| "- | - | - | not run |".to_owned());
            }
        })
    }

    pub(crate) fn record(&self, name: &str, ResultRow { remark, seconds, build }: &ResultRow) -> io::Result<()> {
        let remark = remark.replace(['|', '\n'], " ");
        self.edit(|rows| {
            _ = rows.insert(name.to_owned(), format!("{} | {build} | {seconds} | {remark} |", self.commit))
        })
    }

    /// Holds a lock meanwhile, because several parts may run side by side.
    fn edit(&self, change: impl FnOnce(&mut TableRows)) -> io::Result<()> {
        let mut file = File::options().read(true).append(true).create(true).open(&self.file)?;
        file.lock()?;
        let mut text = String::new();
        file.read_to_string(&mut text)?;
        let mut rows = parse_rows(&text);
        change(&mut rows);
        fs::write(&self.file, self.render(&rows))
    }

    fn is_pass(&self, cells: &str) -> bool {
        matches!(cells.split(" | ").collect::<Vec<_>>()[..], [commit, _, _, remark] if commit == self.commit && remark.starts_with("ok"))
    }

    fn render(&self, rows: &TableRows) -> String {
        let passed = rows.values().filter(|cells| self.is_pass(cells)).count();
        let sum = format!("**{passed} of {} scenarios have passed at commit {}.**", rows.len(), self.commit);
        let table: String = rows.iter().map(|(name, cells)| format!("| `{name}` | {cells}\n")).collect();
        format!("{INTRODUCTION}\n\n{sum}\n\n{HEADING}\n{table}")
    }
}

fn parse_rows(text: &str) -> TableRows {
    let rows = text.lines().filter_map(|line| line.strip_prefix("| `")?.split_once("` | "));
    rows.map(|(name, cells)| (name.to_owned(), cells.to_owned())).collect()
}

#[cfg(test)]
mod on_files {
    use super::*;

    #[test]
    fn only_a_pass_at_the_same_commit_counts_and_every_scenario_has_a_row() {
        let folder = tempfile::tempdir().unwrap();
        let at = |commit: &str| ResultsPage { file: folder.path().join("results.md"), commit: commit.to_owned() };
        let table = [
            ("passed", "new", "ok, a | b\nc", true),
            ("stale", "old", "ok, 3 checks hold", false),
            ("failed", "new", "FAILED", false),
            ("excused", "new", "not run, it needs root", false),
        ];
        for (name, commit, remark, _) in table {
            at(commit)
                .record(name, &ResultRow { remark: remark.to_owned(), seconds: 7, build: "debug".into() })
                .unwrap();
        }
        at("new").add_missing(["passed", "unseen"].into_iter()).unwrap();
        for (name, _, _, counts) in table {
            assert_eq!(at("new").has_passed(name), counts, "{name}");
        }
        let text = fs::read_to_string(at("new").file).unwrap();
        for line in [
            "**1 of 5 scenarios have passed at commit new.**",
            "| `stale` | old | debug | 7 | ok, 3 checks hold |",
            "| `unseen` | - | - | - | not run |",
        ] {
            assert!(text.lines().any(|it| it == line), "{line} is not in {text}");
        }
    }
}
