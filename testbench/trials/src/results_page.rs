//! The page with the latest result of each scenario. It is committed, so that a whole `prove` can be run in parts, and
//! on several machines.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::PathBuf;

const INTRODUCTION: &str = "# The results of `prove`

`cargo xtask prove --record` writes this page. Each row has the latest result of a scenario, and the last commit that
had changed any code by then. Scenarios run side by side, so their seconds are not measurements. The CPU time leaves out
what runs in containers.";

const HEADING: &str = "| scenario | commit | seconds | CPU seconds | result |\n| --- | --- | --- | --- | --- |";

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
    pub(crate) cpu_seconds: u64,
}

impl ResultsPage {
    /// Whether the scenario has passed with this code.
    pub(crate) fn has_passed(&self, name: &str) -> bool {
        let text = File::open(&self.file).and_then(|file| file.lock_shared().and_then(|()| io::read_to_string(&file)));
        text.is_ok_and(|text| parse_rows(&text).get(name).is_some_and(|cells| self.is_pass(cells)))
    }

    /// Lists these scenarios as not run, unless they have a result. Removes all others of their verbs, because those no longer exist.
    pub(crate) fn list_exactly(&self, names: &[String]) -> io::Result<()> {
        let verb_of = |name: &str| name.split("::").next().map(str::to_owned);
        self.edit(|rows| {
            rows.retain(|row, _| names.contains(row) || names.iter().all(|name| verb_of(name) != verb_of(row)));
            for name in names {
                rows.entry(name.clone()).or_insert_with(|| "- | - | - | not run |".to_owned());
            }
        })
    }

    /// This row stays if the scenario is stopped, for example at its time limit.
    pub(crate) fn record_start(&self, name: &str) -> io::Result<()> {
        self.set_cells(name, "- | - | did not end")
    }

    pub(crate) fn record(&self, name: &str, ResultRow { remark, seconds, cpu_seconds }: &ResultRow) -> io::Result<()> {
        let remark = remark.replace(['|', '\n'], " ");
        self.set_cells(name, &format!("{seconds} | {cpu_seconds} | {remark}"))
    }

    fn set_cells(&self, name: &str, after_commit: &str) -> io::Result<()> {
        self.edit(|rows| _ = rows.insert(name.to_owned(), format!("{} | {after_commit} |", self.commit)))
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
            ("sim::passed", "new", "ok, a | b\nc", true),
            ("sim::stale", "old", "ok, 3 checks hold", false),
            ("sim::failed", "new", "FAILED", false),
            ("sim::removed", "new", "ok", false),
            ("twin::of-another-program", "new", "ok", true),
        ];
        for (name, commit, remark, _) in table {
            at(commit).record(name, &ResultRow { remark: remark.to_owned(), seconds: 7, cpu_seconds: 5 }).unwrap();
        }
        at("new").record_start("sim::stopped").unwrap();
        let names = ["passed", "stale", "failed", "stopped", "unseen"].map(|name| format!("sim::{name}"));
        at("new").list_exactly(&names).unwrap();
        for (name, _, _, counts) in table {
            assert_eq!(at("new").has_passed(name), counts, "{name}");
        }
        let text = fs::read_to_string(at("new").file).unwrap();
        for line in [
            "**2 of 6 scenarios have passed at commit new.**",
            "| `sim::stale` | old | 7 | 5 | ok, 3 checks hold |",
            "| `sim::stopped` | new | - | - | did not end |",
            "| `sim::unseen` | - | - | - | not run |",
        ] {
            assert!(text.lines().any(|written| written == line), "{line} is not in {text}");
        }
    }
}
