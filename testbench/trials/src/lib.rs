//! Turns command lines of the test bench into named tests, which libtest-mimic lists, filters and runs.
//!
//! Each package with a program has a `tests/scenarios.rs` that fills a [`TrialList`]. A test runs the program as a
//! person would, in a process of its own, and has one of the [`judges`] read its JSON object. All of these tests take
//! long, so they are marked as ignored: CI runs those whose names begin with `quick::`, `cargo xtask explore` those that
//! begin with `explore::`, and `cargo xtask prove` the others.

pub mod judges;
mod results_page;
mod unmended;
mod verb_run;

use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

pub use libtest_mimic::Failed;
use libtest_mimic::{Arguments, Trial};
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike as _;

use self::judges::OutputJudge;
use self::results_page::{ResultRow, ResultsPage};
use self::verb_run::run_verb;

/// The tests of one program.
pub struct TrialList {
    program: &'static Path,
    arguments: Arguments,
    trials: Vec<Trial>,
    /// The names of the tests of `prove`, including those that have already passed.
    proof: Vec<String>,
    /// Only with `prove --record`.
    page: Option<ResultsPage>,
}

impl TrialList {
    /// An empty list for the program at this path in cargo's target folder.
    pub fn new(program: &'static str) -> Self {
        let file = repository_root().join("docs/evidence/results.md");
        let page = std::env::var("PROVE_COMMIT").ok().map(|commit| ResultsPage { file, commit });
        let arguments = Arguments::from_args();
        Self { program: Path::new(program), arguments, trials: Vec::new(), proof: Vec::new(), page }
    }

    /// Adds a test in which `line`, the words after `cargo xtask`, must succeed and satisfy `judge`.
    pub fn add(&mut self, name: &str, line: &str, judge: OutputJudge) {
        self.add_words(name, split(line), judge);
    }

    /// The same for a verb that takes `--program`. Under `prove` it gets the program that we ship.
    pub fn add_shipped(&mut self, name: &str, line: &str, judge: OutputJudge) {
        let mut words = split(line);
        if let Ok(shipped) = std::env::var("PROVE_PROGRAM") {
            words.extend(["--program".to_owned(), shipped]);
        }
        self.add_words(name, words, judge);
    }

    /// Adds `explore::NAME`, for a verb that takes `--seconds`. It gets its share of the time of `explore`.
    pub fn add_search(&mut self, name: &str, line: &str, judge: OutputJudge) {
        let seconds = std::env::var("EXPLORE_SECONDS").unwrap_or_else(|_| "60".to_owned());
        self.add(&format!("explore::{name}"), &format!("{line} --seconds {seconds}"), judge);
    }

    /// Adds a test in which `line` runs without a fix that `unmended.patch` names. It must end with `exit_code`, and
    /// `judge` must see that the fault was found.
    pub fn add_unmended(&mut self, fix: &'static str, line: &str, exit_code: i32, judge: OutputJudge) {
        let program = self.program;
        let words = split(line);
        let verb = words.first().cloned().unwrap_or_default();
        self.push(&format!("explore::unmended::{fix}::{verb}"), move |name| {
            run_verb(unmended::build_without(fix, program)?, &words, name, exit_code, judge)
        });
    }

    /// What `line` prints with `--list`, for example `faults failed-disk`.
    ///
    /// # Errors
    /// The program fails, or lists nothing.
    pub fn list_scenarios(&self, line: &str) -> Result<Vec<String>, Failed> {
        let output = Command::new(self.program).args(line.split(' ')).arg("--list").output()?;
        if !output.status.success() || output.stdout.is_empty() {
            return Err(format!("`{line} --list` has failed: {}", String::from_utf8_lossy(&output.stderr)).into());
        }
        Ok(String::from_utf8(output.stdout)?.lines().map(str::to_owned).collect())
    }

    /// Does what the command line of the test program says. It runs one test at a time, because only cargo-nextest knows which
    /// of them can share a machine.
    pub fn run(mut self) -> ExitCode {
        self.arguments.test_threads = Some(1);
        if let Some(page) = &self.page
            && self.arguments.list
            && let Err(error) = page.list_exactly(&self.proof)
        {
            eprintln!("docs/evidence/results.md can't be written: {error}");
            return ExitCode::FAILURE;
        }
        libtest_mimic::run(&self.arguments, self.trials).exit_code()
    }

    fn add_words(&mut self, name: &str, words: Vec<String>, judge: OutputJudge) {
        let program = self.program;
        self.push(name, move |name| run_verb(Command::new(program), &words, name, 0, judge));
    }

    /// `test` returns what it has shown.
    fn push(&mut self, name: &str, test: impl FnOnce(&str) -> Result<String, Failed> + Send + 'static) {
        if !name.starts_with("quick::") && !name.starts_with("explore::") {
            self.proof.push(name.to_owned());
        }
        if self.page.as_ref().is_some_and(|page| page.has_passed(name)) {
            return;
        }
        let own_name = name.to_owned();
        let shows_output = self.arguments.show_output;
        let page = self.page.clone();
        let trial = Trial::test(name, move || {
            if let Some(page) = &page {
                page.record_start(&own_name)?;
            }
            let (result, row) = measure(|| test(&own_name))?;
            if shows_output {
                eprintln!("{own_name} ({} s): {}", row.seconds, row.remark);
            }
            if let Some(page) = &page {
                page.record(&own_name, &row)?;
            }
            result
        });
        self.trials.push(trial.with_ignored_flag(true));
    }
}

fn split(line: &str) -> Vec<String> {
    line.split(' ').map(str::to_owned).collect()
}

/// Runs a test, and returns its result with its row of the page.
fn measure(test: impl FnOnce() -> Result<String, Failed>) -> Result<(Result<(), Failed>, ResultRow), Failed> {
    let started = Instant::now();
    let cpu_time_before = read_cpu_time()?;
    let result = test();
    let remark = match &result {
        Ok(shown) => format!("ok, {shown}"),
        Err(_) => "FAILED".to_owned(),
    };
    let cpu_seconds = read_cpu_time()?.saturating_sub(cpu_time_before).as_secs();
    Ok((result.map(drop), ResultRow { remark, seconds: started.elapsed().as_secs(), cpu_seconds }))
}

/// The CPU time of all processes that this one has waited for, and of those that they have waited for.
fn read_cpu_time() -> Result<Duration, Failed> {
    let usage = getrusage(UsageWho::RUSAGE_CHILDREN)?;
    let milliseconds = (usage.user_time() + usage.system_time()).num_milliseconds();
    Ok(Duration::from_millis(milliseconds.unsigned_abs()))
}

fn repository_root() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."))
}

/// Cargo's target folder, given a program such as `target/debug/sim`.
fn find_target_folder(program: &Path) -> Result<&Path, Failed> {
    Ok(program.ancestors().nth(2).ok_or("the program is not in cargo's target folder")?)
}

#[cfg(test)]
mod on_files {
    use std::fs;

    use super::*;

    /// Returns how many tests passed and failed, and the calls of the program.
    fn run(page: Option<ResultsPage>, fill: impl FnOnce(&mut TrialList)) -> ([u64; 2], String) {
        let target = tempfile::tempdir().unwrap();
        let program = target.path().join("debug/bench");
        fs::create_dir(target.path().join("debug")).unwrap();
        std::os::unix::fs::symlink(concat!(env!("CARGO_MANIFEST_DIR"), "/src/fake_bench.sh"), &program).unwrap();
        let arguments = Arguments::from_iter("it --ignored --test-threads 1 --logfile /dev/null".split(' '));
        let mut list = TrialList { program: program.leak(), arguments, trials: Vec::new(), proof: Vec::new(), page };
        fill(&mut list);
        let end = libtest_mimic::run(&list.arguments, list.trials);
        let calls = fs::read_to_string(target.path().join("debug/bench.calls")).unwrap();
        ([end.num_passed, end.num_failed], calls)
    }

    #[test]
    fn a_recorded_run_repeats_only_what_has_not_passed_at_its_commit() {
        let folder = tempfile::tempdir().unwrap();
        let both = "succeed --json\nfail --json\n";
        for (commit, expected) in [("a", both), ("a", "fail --json\n"), ("b", both)] {
            let page = ResultsPage { file: folder.path().join("results.md"), commit: commit.to_owned() };
            let (_, calls) = run(Some(page), |list| {
                list.add("lab::good", "succeed", |_| Some(String::new()));
                list.add("lab::bad", "fail", |_| Some(String::new()));
            });
            assert_eq!(calls, expected, "at {commit}");
        }
    }

    #[test]
    fn a_test_needs_its_exit_code_and_its_judge() {
        let counts = |line, judge| run(None, |list| list.add("one", line, judge)).0;
        assert_eq!(counts("succeed", |_| Some(String::new())), [1, 0]);
        assert_eq!(counts("succeed", |_| None), [0, 1]);
        assert_eq!(counts("fail", |_| Some(String::new())), [0, 1]);
    }
}
