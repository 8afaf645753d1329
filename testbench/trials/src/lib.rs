//! Turns command lines of the test bench into named tests, which libtest-mimic lists, filters and runs.
//!
//! Each package with a program has a `tests/scenarios.rs` that fills a [`TrialList`]. A test runs the program as a
//! person would, in a process of its own, and has one of the [`judges`] read its JSON object. All of these tests take
//! long, so they are marked as ignored: `cargo xtask ci` runs those whose names begin with `quick::`, `cargo xtask explore` those that
//! begin with `explore::`, and `cargo xtask prove` the others.
//!
//! [`ResultsPage`] keeps what `prove` has found, and [`ChangeRules`] says which scenarios a change calls for.

mod change_rules;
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

pub use self::change_rules::ChangeRules;
use self::judges::OutputJudge;
pub use self::results_page::{ResultRow, ResultRows, ResultsPage, RunTime};
use self::verb_run::run_verb;

/// Where `prove --record` writes the results, and the commit that it names there.
#[derive(Clone)]
struct ResultsRecord {
    page: ResultsPage,
    commit: String,
}

/// The tests of one program.
pub struct TrialList {
    program: &'static Path,
    arguments: Arguments,
    trials: Vec<Trial>,
    /// The names of the tests of `prove`.
    proof: Vec<String>,
    /// Only with `prove --record`.
    record: Option<ResultsRecord>,
}

impl TrialList {
    /// An empty list for the program at this path in cargo's target folder.
    pub fn new(program: &'static str) -> Self {
        let page = ResultsPage::of(repository_root());
        let record = std::env::var("PROVE_COMMIT").ok().map(|commit| ResultsRecord { page, commit });
        let arguments = Arguments::from_args();
        Self { program: Path::new(program), arguments, trials: Vec::new(), proof: Vec::new(), record }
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
        if let Some(record) = &self.record
            && self.arguments.list
            && let Err(error) = record.page.list_exactly(&self.proof)
        {
            eprintln!("{} can't be written: {error}", ResultsPage::PATH);
            return ExitCode::FAILURE;
        }
        // Only this program knows its scenarios. This test is quick, so it runs with the ordinary ones.
        let test = Trial::test("every_scenario_that_a_rule_names_exists", move || check_rules(&self.proof));
        self.trials.push(test);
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
        let own_name = name.to_owned();
        let shows_output = self.arguments.show_output;
        let record = self.record.clone();
        let trial = Trial::test(name, move || {
            if let Some(record) = &record {
                record.page.record_start(&own_name, &record.commit)?;
            }
            let (result, time) = measure(|| test(&own_name))?;
            let shown = result.as_deref().ok();
            if shows_output {
                eprintln!("{own_name} ({} s): {}", time.seconds, shown.unwrap_or("FAILED"));
            }
            if let Some(record) = &record {
                record.page.record_end(&own_name, shown, time)?;
            }
            result.map(drop)
        });
        self.trials.push(trial.with_ignored_flag(true));
    }
}

fn split(line: &str) -> Vec<String> {
    line.split(' ').map(str::to_owned).collect()
}

/// The first part of a scenario's name. All scenarios of a verb are in one program.
fn verb_of(name: &str) -> &str {
    name.split_once("::").map_or(name, |(verb, _)| verb)
}

/// Whether the program that has these scenarios should have one of this name too, but does not.
fn is_missing_from(scenarios: &[String], name: &str) -> bool {
    let is_of_this_program = scenarios.iter().any(|scenario| verb_of(scenario) == verb_of(name));
    is_of_this_program && scenarios.iter().all(|scenario| scenario != name)
}

fn check_rules(scenarios: &[String]) -> Result<(), Failed> {
    let rules = ChangeRules::read(repository_root())?;
    let missing: Vec<_> = rules.names().filter(|name| is_missing_from(scenarios, name)).collect();
    if !missing.is_empty() {
        return Err(format!("{} names scenarios that don't exist: {missing:?}", ChangeRules::PATH).into());
    }
    Ok(())
}

/// Runs a test, and returns its result with the time that it took.
fn measure<T>(test: impl FnOnce() -> T) -> Result<(T, RunTime), Failed> {
    let started = Instant::now();
    let cpu_time_before = read_cpu_time()?;
    let result = test();
    let cpu_seconds = read_cpu_time()?.saturating_sub(cpu_time_before).as_secs();
    Ok((result, RunTime { seconds: started.elapsed().as_secs(), cpu_seconds }))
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
    fn run(record: Option<ResultsRecord>, fill: impl FnOnce(&mut TrialList)) -> ([u64; 2], String) {
        let target = tempfile::tempdir().unwrap();
        let program = target.path().join("debug/bench");
        fs::create_dir(target.path().join("debug")).unwrap();
        std::os::unix::fs::symlink(concat!(env!("CARGO_MANIFEST_DIR"), "/src/fake_bench.sh"), &program).unwrap();
        let arguments = Arguments::from_iter("it --ignored --test-threads 1 --logfile /dev/null".split(' '));
        let mut list = TrialList { program: program.leak(), arguments, trials: Vec::new(), proof: Vec::new(), record };
        fill(&mut list);
        let end = libtest_mimic::run(&list.arguments, list.trials);
        let calls = fs::read_to_string(target.path().join("debug/bench.calls")).unwrap();
        ([end.num_passed, end.num_failed], calls)
    }

    #[test]
    fn a_pass_at_the_second_try_is_recorded_as_such() {
        let checkout = tempfile::tempdir().unwrap();
        fs::create_dir_all(checkout.path().join("docs/evidence")).unwrap();
        let page = ResultsPage::of(checkout.path());
        for (commit, line) in [("first", "fail"), ("second", "succeed")] {
            let record = ResultsRecord { page: page.clone(), commit: commit.to_owned() };
            let (_, calls) = run(Some(record), |list| list.add("lab::one", line, |_| Some("it holds".to_owned())));
            assert_eq!(calls, format!("{line} --json\n"));
        }
        let row = &page.read().unwrap()["lab::one"];
        assert_eq!(row.passed_at(), Some("second"));
        assert_eq!(row.failed_tries, ["first"]);
    }

    #[test]
    fn a_program_notices_a_rule_that_names_a_scenario_which_it_lacks() {
        let scenarios = ["sim::machines", "sim::messages", "sim::metadata"].map(str::to_owned);
        check_rules(&scenarios).unwrap();
        let failure = check_rules(&scenarios[1..]).unwrap_err();
        assert!(failure.message().unwrap().ends_with(r#"don't exist: ["sim::machines"]"#), "{failure:?}");
    }

    #[test]
    fn a_test_needs_its_exit_code_and_its_judge() {
        let counts = |line, judge| run(None, |list| list.add("one", line, judge)).0;
        assert_eq!(counts("succeed", |_| Some(String::new())), [1, 0]);
        assert_eq!(counts("succeed", |_| None), [0, 1]);
        assert_eq!(counts("fail", |_| Some(String::new())), [0, 1]);
    }
}
