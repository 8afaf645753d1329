//! The page with the latest result of each scenario. It is committed, so that a whole `prove` can be run in parts, and
//! on several machines. A row changes only when its own scenario runs.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

const INTRODUCTION: &str = "# The results of `prove`

`cargo xtask prove --record` writes this page. Each row has the latest result of a scenario, and the commit that was
tested. `(debug)` marks a run with a debug build in place of the program that we ship. Every try that has failed, or was
stopped before its end, stays in the row with its commit.

The times are those of the latest pass. Scenarios run side by side, so their seconds are not measurements. The CPU time
leaves out what runs in containers.";

const HEADING: &str =
    "| scenario | commit | seconds | CPU seconds | failed tries | result |\n| --- | --- | --- | --- | --- | --- |";

/// A cell without a value.
const EMPTY: &str = "-";

/// The rows of the page, by the scenario's name.
pub type ResultRows = BTreeMap<String, ResultRow>;

/// What is known of one scenario.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResultRow {
    /// The commit of the latest try, followed by `(debug)` if that was not the program that we ship.
    pub commit: Option<String>,
    /// How long the latest pass took.
    pub time: Option<RunTime>,
    /// The commit of each try that did not pass, oldest first.
    pub failed_tries: Vec<String>,
    /// Begins with `ok` if the latest try has passed.
    pub remark: String,
}

/// How long a scenario took.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RunTime {
    /// From its beginning to its end.
    pub seconds: u64,
    /// The CPU time of its processes.
    pub cpu_seconds: u64,
}

impl Default for ResultRow {
    fn default() -> Self {
        Self { commit: None, time: None, failed_tries: Vec::new(), remark: "not run".to_owned() }
    }
}

impl ResultRow {
    /// The commit of the latest try, if that has passed.
    pub fn passed_at(&self) -> Option<&str> {
        if self.remark.starts_with("ok") { self.commit.as_deref() } else { None }
    }

    /// Reads a line of the table, and returns the scenario's name too.
    fn parse(line: &str) -> Option<(String, Self)> {
        let cells: Vec<&str> = line.strip_circumfix("| ", " |")?.split(" | ").collect();
        let [name, commit, seconds, cpu_seconds, failed_tries, remark] = cells[..] else { return None };
        let time = match seconds {
            EMPTY => None,
            _ => Some(RunTime { seconds: seconds.parse().ok()?, cpu_seconds: cpu_seconds.parse().ok()? }),
        };
        let row = Self {
            commit: (commit != EMPTY).then(|| commit.to_owned()),
            time,
            failed_tries: failed_tries.split(", ").filter(|commit| *commit != EMPTY).map(str::to_owned).collect(),
            remark: remark.to_owned(),
        };
        Some((name.trim_matches('`').to_owned(), row))
    }

    fn format(&self, name: &str) -> String {
        let commit = self.commit.as_deref().unwrap_or(EMPTY);
        let time = match self.time {
            Some(RunTime { seconds, cpu_seconds }) => format!("{seconds} | {cpu_seconds}"),
            None => format!("{EMPTY} | {EMPTY}"),
        };
        let failed_tries = if self.failed_tries.is_empty() { EMPTY.to_owned() } else { self.failed_tries.join(", ") };
        format!("| `{name}` | {commit} | {time} | {failed_tries} | {} |\n", self.remark)
    }
}

/// The page in a checkout.
#[derive(Debug, Clone)]
pub struct ResultsPage {
    file: PathBuf,
}

impl ResultsPage {
    /// Its path, relative to the root of the repository.
    pub const PATH: &str = "docs/evidence/results.md";

    /// The page below this root.
    pub fn of(checkout: &Path) -> Self {
        Self { file: checkout.join(Self::PATH) }
    }

    /// Reads all rows.
    ///
    /// # Errors
    /// The page or one of its rows can't be read.
    pub fn read(&self) -> io::Result<ResultRows> {
        let file = File::open(&self.file)?;
        file.lock_shared()?;
        parse_rows(&io::read_to_string(&file)?)
    }

    /// Lists these scenarios as not run, unless they have a row. Removes all others of their verbs, because those no longer exist.
    pub(crate) fn list_exactly(&self, names: &[String]) -> io::Result<()> {
        self.edit(|rows| {
            rows.retain(|row, _| !crate::is_missing_from(names, row));
            for name in names {
                rows.entry(name.clone()).or_default();
            }
        })
    }

    /// Counts the try as failed until its end is recorded, because it may be stopped, for example at its time limit.
    pub(crate) fn record_start(&self, name: &str, commit: &str) -> io::Result<()> {
        self.edit(|rows| {
            let row = rows.entry(name.to_owned()).or_default();
            row.commit = Some(commit.to_owned());
            row.failed_tries.push(format!("{commit} stopped"));
            row.remark = "did not end".to_owned();
        })
    }

    /// Records the end of the try that was started last. `shown` is what a pass has shown, or `None` after a failure.
    pub(crate) fn record_end(&self, name: &str, shown: Option<&str>, time: RunTime) -> io::Result<()> {
        self.edit(|rows| {
            let row = rows.entry(name.to_owned()).or_default();
            row.failed_tries.pop();
            if let Some(shown) = shown {
                row.time = Some(time);
                row.remark = format!("ok, {}", shown.replace(['|', '\n'], " "));
            } else {
                row.failed_tries.extend(row.commit.clone());
                row.remark = "FAILED".to_owned();
            }
        })
    }

    /// Holds a lock meanwhile, because several parts may run side by side.
    fn edit(&self, change: impl FnOnce(&mut ResultRows)) -> io::Result<()> {
        let file = File::options().read(true).append(true).create(true).open(&self.file)?;
        file.lock()?;
        let mut rows = parse_rows(&io::read_to_string(&file)?)?;
        change(&mut rows);
        fs::write(&self.file, render(&rows))
    }
}

fn parse_rows(text: &str) -> io::Result<ResultRows> {
    let parse = |line| ResultRow::parse(line).ok_or_else(|| io::Error::other(format!("this row is damaged: {line}")));
    text.lines().filter(|line| line.starts_with("| `")).map(parse).collect()
}

fn render(rows: &ResultRows) -> String {
    let table: String = rows.iter().map(|(name, row)| row.format(name)).collect();
    format!("{INTRODUCTION}\n\n{}\n\n{HEADING}\n{table}", summarize(rows))
}

/// How many scenarios have passed, at which commits, and how many have ever failed.
fn summarize(rows: &ResultRows) -> String {
    let mut passes_by_commit: BTreeMap<&str, usize> = BTreeMap::new();
    for commit in rows.values().filter_map(ResultRow::passed_at) {
        *passes_by_commit.entry(commit).or_default() += 1;
    }
    let passed: usize = passes_by_commit.values().sum();
    let shares: Vec<String> = passes_by_commit.iter().map(|(commit, count)| format!("{count} at {commit}")).collect();
    let commits = if shares.is_empty() { String::new() } else { format!(": {}", shares.join(", ")) };
    let with_failures = rows.values().filter(|row| !row.failed_tries.is_empty()).count();
    format!("**{passed} of {} scenarios have passed{commits}.** Rows with failed tries: {with_failures}.", rows.len())
}

#[cfg(test)]
mod on_files {
    use super::*;

    const TIME: RunTime = RunTime { seconds: 7, cpu_seconds: 5 };

    #[test]
    fn each_row_keeps_its_own_commit_and_its_failed_tries() {
        let folder = tempfile::tempdir().unwrap();
        let page = ResultsPage { file: folder.path().join("results.md") };
        for (name, commit, shown) in [
            ("sim::earlier", "old", Some("a | b\nc")),
            ("sim::second-try", "new", None),
            ("sim::second-try", "new", Some("3 checks hold")),
            ("sim::broken", "old", Some("3 checks hold")),
            ("sim::broken", "new (debug)", None),
            ("sim::removed", "new", Some("3 checks hold")),
            ("twin::of-another-program", "new", Some("3 checks hold")),
        ] {
            page.record_start(name, commit).unwrap();
            page.record_end(name, shown, if shown.is_some() { TIME } else { RunTime { seconds: 1, ..TIME } }).unwrap();
        }
        page.record_start("sim::stopped", "old").unwrap();
        page.record_start("sim::stopped", "new").unwrap();
        let names = ["earlier", "second-try", "broken", "stopped", "unseen"].map(|name| format!("sim::{name}"));
        page.list_exactly(&names).unwrap();

        let expected = format!(
            "{INTRODUCTION}

**3 of 6 scenarios have passed: 2 at new, 1 at old.** Rows with failed tries: 3.

{HEADING}
| `sim::broken` | new (debug) | 7 | 5 | new (debug) | FAILED |
| `sim::earlier` | old | 7 | 5 | - | ok, a   b c |
| `sim::second-try` | new | 7 | 5 | new | ok, 3 checks hold |
| `sim::stopped` | new | - | - | old stopped, new stopped | did not end |
| `sim::unseen` | - | - | - | - | not run |
| `twin::of-another-program` | new | 7 | 5 | - | ok, 3 checks hold |
"
        );
        assert_eq!(fs::read_to_string(&page.file).unwrap(), expected);
    }

    #[test]
    fn a_damaged_row_is_named_and_not_overwritten() {
        let folder = tempfile::tempdir().unwrap();
        let page = ResultsPage { file: folder.path().join("results.md") };
        let damaged = "| `sim::one` | old | seven | 5 | - | ok |\n";
        fs::write(&page.file, damaged).unwrap();
        let error = page.record_start("sim::two", "new").unwrap_err();
        assert_eq!(error.to_string(), format!("this row is damaged: {}", damaged.trim_end()));
        assert_eq!(fs::read_to_string(&page.file).unwrap(), damaged);
    }

    #[test]
    fn the_committed_page_says_what_its_rows_say() {
        let page = ResultsPage::of(crate::repository_root());
        assert_eq!(fs::read_to_string(&page.file).unwrap(), render(&page.read().unwrap()));
    }
}
