//! Turns command lines of the test bench into named tests, which libtest-mimic lists, filters and runs.
//!
//! Each package with a program has a `tests/scenarios.rs` that fills a [`TrialList`]. A test runs the program as a
//! person would, in a process of its own, and has one of the [`judges`] read its JSON object. All of these tests take
//! long, so they are marked as ignored: CI runs those whose names begin with `quick::`, and `cargo xtask prove` the
//! others.

pub mod judges;
mod results_page;
mod unmended;
mod verb_run;

use std::path::Path;
use std::process::{Command, ExitCode};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

pub use libtest_mimic::Failed;
use libtest_mimic::{Arguments, Completion, Trial};

use self::judges::OutputJudge;
use self::results_page::{ResultRow, ResultsPage};
use self::verb_run::VerbRun;

/// The tests of one program.
pub struct TrialList {
    program: &'static Path,
    arguments: Arguments,
    trials: Vec<Trial>,
    /// Only with `prove --record`.
    page: Option<ResultsPage>,
}

/// How a test has ended, if it has not failed.
enum TrialEnd {
    /// With what it has shown.
    Passed(String),
    /// With what this machine lacks.
    NotRun(String),
}

impl TrialList {
    /// An empty list for the program at this path in cargo's target folder.
    pub fn new(program: &'static str) -> Self {
        let file = repository_root().join("docs/evidence/results.md");
        let page = std::env::var("PROVE_COMMIT").ok().map(|commit| ResultsPage { file, commit });
        Self { program: Path::new(program), arguments: Arguments::from_args(), trials: Vec::new(), page }
    }

    /// Adds a test in which `line`, the words after `cargo xtask`, must succeed and satisfy `judge`.
    pub fn add(&mut self, name: &str, line: &str, judge: OutputJudge) {
        let (program, line) = (self.program, line.to_owned());
        self.push(name, move |name| VerbRun::record(Command::new(program), &line, name)?.judge(Some(0), judge));
    }

    /// Adds a test in which `line` runs without a fix that `unmended.patch` names. It must end with `exit_code`, and
    /// `judge` must see that the fault was found.
    pub fn add_unmended(&mut self, fix: &'static str, line: &'static str, exit_code: i32, judge: OutputJudge) {
        let (program, verb) = (self.program, line.split(' ').next().unwrap_or_default());
        self.push(&format!("unmended::{fix}::{verb}"), move |name| {
            let run = VerbRun::record(unmended::build_without(fix, program)?, line, name)?;
            run.judge(Some(exit_code), judge)
        });
    }

    /// Adds a test for each scenario of the part that `line` runs. The chosen ones share their clusters, so the first
    /// of them runs them all, and each reads its own result.
    ///
    /// # Errors
    /// As for [`Self::list_scenarios`].
    pub fn add_sharing(&mut self, group: &'static str, line: &str) -> Result<(), Failed> {
        let listed = self.list_scenarios(line)?;
        let cases = listed.iter().filter_map(|it| it.split_once(' ')).map(|(_, case)| case);
        let chosen: Vec<_> = cases.clone().filter(|case| self.is_chosen(&format!("{group}::{case}"))).collect();
        let (program, shared) = (self.program, Arc::new((format!("{line} {}", chosen.join(" ")), OnceLock::new())));
        for case in cases.map(str::to_owned) {
            let shared = Arc::clone(&shared);
            self.push(&format!("{group}::{case}"), move |_| {
                let (line, run) = &*shared;
                let run = run.get_or_init(|| VerbRun::record(Command::new(program), line, group));
                run.as_ref().map_err(Failed::clone)?.judge(None, |object| judges::check_scenario(object, &case))
            });
        }
        Ok(())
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

    /// Does what the command line of the test program says. By default one test runs at a time, because each can keep
    /// a machine busy.
    pub fn run(mut self) -> ExitCode {
        self.arguments.test_threads.get_or_insert(1);
        let names = self.trials.iter().map(Trial::name).filter(|name| !name.starts_with("quick::"));
        if let Some(Err(error)) = self.page.as_ref().map(|page| page.add_missing(names)) {
            eprintln!("docs/evidence/results.md can't be written: {error}");
            return ExitCode::FAILURE;
        }
        libtest_mimic::run(&self.arguments, self.trials).exit_code()
    }

    fn is_chosen(&self, name: &str) -> bool {
        !self.arguments.is_filtered_out(&Trial::test(name, || Ok(())).with_ignored_flag(true))
            && !self.page.as_ref().is_some_and(|page| page.has_passed(name))
    }

    fn push(&mut self, name: &str, test: impl FnOnce(&str) -> Result<TrialEnd, Failed> + Send + 'static) {
        let (own_name, shows_output, page) = (name.to_owned(), self.arguments.show_output, self.page.clone());
        // Decided now, as it is for the cases that share a run.
        let has_passed = page.as_ref().is_some_and(|page| page.has_passed(name));
        let build = self.program.parent().and_then(Path::file_name).unwrap_or_default().display().to_string();
        let trial = Trial::ignorable_test(name, move || {
            if has_passed {
                return Ok(Completion::ignored_with("it has already passed with this code"));
            }
            let started = Instant::now();
            let (result, remark) = match test(&own_name) {
                Ok(TrialEnd::Passed(shown)) => (Ok(Completion::Completed), format!("ok, {shown}")),
                Ok(TrialEnd::NotRun(reason)) => (Ok(Completion::ignored_with(&reason)), format!("not run, {reason}")),
                Err(failed) => (Err(failed), "FAILED".to_owned()),
            };
            let seconds = started.elapsed().as_secs();
            if shows_output {
                eprintln!("{own_name} ({seconds} s): {remark}");
            }
            if let Some(page) = page {
                page.record(&own_name, &ResultRow { remark, seconds, build })?;
            }
            result
        });
        self.trials.push(trial.with_ignored_flag(true));
    }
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

    /// Returns how many tests passed, failed and did not run, and the calls of the program.
    fn run(filter: &str, fill: impl FnOnce(&mut TrialList)) -> ([u64; 3], String) {
        let target = tempfile::tempdir().unwrap();
        let program = target.path().join("debug/bench");
        fs::create_dir(target.path().join("debug")).unwrap();
        std::os::unix::fs::symlink(concat!(env!("CARGO_MANIFEST_DIR"), "/src/fake_bench.sh"), &program).unwrap();
        let arguments = Arguments::from_iter(format!("it --ignored --logfile /dev/null {filter}").split(' '));
        let mut list = TrialList { program: program.leak(), arguments, trials: Vec::new(), page: None };
        fill(&mut list);
        let end = libtest_mimic::run(&list.arguments, list.trials);
        let calls = fs::read_to_string(target.path().join("debug/bench.calls")).unwrap();
        ([end.num_passed, end.num_failed, end.num_ignored], calls)
    }

    #[test]
    fn the_chosen_cases_share_one_run_and_each_has_its_own_result() {
        let (counts, calls) = run("--skip unwanted", |list| list.add_sharing("lab", "cases").unwrap());
        assert_eq!((counts, calls.as_str()), ([1, 2, 0], "cases --list\ncases good bad unreached --json\n"));
    }

    #[test]
    fn a_recorded_run_repeats_only_what_has_not_passed_at_its_commit() {
        let folder = tempfile::tempdir().unwrap();
        for (commit, called) in [("a", "good bad"), ("a", "bad"), ("b", "good bad")] {
            let (_, calls) = run("--skip unwanted --skip unreached", |list| {
                list.page = Some(ResultsPage { file: folder.path().join("results.md"), commit: commit.to_owned() });
                list.add_sharing("lab", "cases").unwrap();
            });
            assert_eq!(calls, format!("cases --list\ncases {called} --json\n"), "at {commit}");
        }
    }

    #[test]
    fn a_test_needs_its_exit_code_and_its_judge_and_is_excused_only_for_lack_of_machines() {
        let counts = |line, judge| run("one", |list| list.add("one", line, judge)).0;
        assert_eq!(counts("succeed", |_| Some(String::new())), [1, 0, 0]);
        assert_eq!(counts("succeed", |_| None), [0, 1, 0]);
        assert_eq!(counts("cases", |_| Some(String::new())), [0, 1, 0]);
        assert_eq!(counts("rootless", |_| None), [0, 0, 1]);
    }
}
