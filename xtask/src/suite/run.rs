//! Builds the test programs, and runs several at a time, which `cargo test` can't.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use futures::{StreamExt as _, TryStreamExt as _};
use tokio::sync::{OnceCell, Semaphore};

use super::program::{SCENARIOS, run_program};
use super::results::{SuiteReport, TestEntry};
use super::{duties, promises};
use crate::cargo::{TestBinary, built_program, cargo, command, parse_test_binary, target_folder};
use crate::outcome::note;
use crate::repository_root;

/// How many tests of a program run in parallel. Most of the slow ones only wait, for example for elections, sessions or
/// servers.
const THREADS: &str = "4";

/// How many programs run in parallel, including the doc tests. Two would leave a third of two cores idle.
const PROGRAMS_AT_ONCE: usize = 3;

/// Which test programs are built.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SuiteScope {
    /// Those of the workspace's default members.
    Product,
    /// All of them.
    Workspace,
    /// Only those with scenarios, with optimization.
    OptimizedScenarios,
}

/// Which tests to run, and how.
#[derive(Debug, Clone)]
pub(crate) struct SuiteOptions {
    pub(crate) scope: SuiteScope,
    /// Only run tests with this text in their path.
    pub(crate) filter: Option<String>,
    /// Don't change the source tree: write no lock file, and save no failing cases of property tests.
    pub(crate) frozen_tree: bool,
}

/// Test programs that are already built.
pub(crate) struct TestSuite {
    options: SuiteOptions,
    programs: Vec<TestBinary>,
    output_folder: PathBuf,
    doc_results: OnceCell<Vec<TestEntry>>,
    program_slots: Semaphore,
}

impl TestSuite {
    /// Builds the test programs.
    ///
    /// # Errors
    /// The build fails, or the folder for the tests' output can't be created.
    pub(crate) async fn build(options: SuiteOptions) -> anyhow::Result<Self> {
        note("building the tests");
        let mut build = cargo_test(&options);
        build.args(["--no-run", "--message-format=json-render-diagnostics"]);
        let messages = read_output(build).await.context("the tests can't be built")?;

        let mut programs: Vec<_> = messages.lines().filter_map(parse_test_binary).collect();
        // Start with the last folders, which are at the top of the dependency graph. Their tests take longest, and
        // would leave a core idle if they began last.
        programs.sort_by(|a, b| (&b.folder, &b.name).cmp(&(&a.folder, &a.name)));

        let output_folder = target_folder().join("test-output");
        fs::create_dir_all(&output_folder).with_context(|| format!("{} can't be created", output_folder.display()))?;
        note(format_args!("what the tests print is kept in {}", output_folder.display()));
        let program_slots = Semaphore::new(PROGRAMS_AT_ONCE);
        Ok(Self { options, programs, output_folder, doc_results: OnceCell::new(), program_slots })
    }

    /// Runs the doc tests, or waits for the run that has already begun. They are the only tests that need cargo's lock
    /// on the target folder.
    ///
    /// # Errors
    /// Cargo can't be run, or its output can't be saved.
    pub(crate) async fn finish_doc_tests(&self) -> anyhow::Result<&[TestEntry]> {
        let mut cargo = cargo_test(&self.options);
        cargo.args(["--doc", "--no-fail-fast", "--"]);
        Ok(self.doc_results.get_or_try_init(|| self.run_tests_of(cargo, "all-crates", "doc")).await?)
    }

    /// Runs all tests but the scenarios. Failed tests are in the report; an error means that there is no report.
    ///
    /// # Errors
    /// Something that the tests need is not available, or no test matches.
    pub(crate) async fn run(&self) -> anyhow::Result<SuiteReport> {
        // A long run must not fail late for lack of a download. Tests that are chosen by name fetch what they need.
        if self.options.filter.is_none() {
            let fetched = read_output(built_program("fetch", &["fetch", "zookeeper", "kafka"])).await;
            fetched.context("the tests need a ZooKeeper and Kafka's jars, which can't be had")?;
        }

        let (alone, together): (Vec<_>, Vec<_>) = self.programs.iter().partition(|program| must_run_alone(program));
        let runs = futures::stream::iter(together).map(|program| self.run_test_binary(program));
        let runs = runs.buffer_unordered(PROGRAMS_AT_ONCE).try_concat();
        let (mut tests, doc_tests) = tokio::try_join!(runs, self.finish_doc_tests())?;
        tests.extend_from_slice(doc_tests);
        for program in alone {
            tests.extend(self.run_test_binary(program).await?);
        }
        ensure!(
            !tests.is_empty(),
            "no test matches. If you have copied a name from a report, leave out its first two parts: the crate and the program"
        );

        if self.options.scope == SuiteScope::Workspace {
            tests.extend(promises::check_document(&repository_root(), &tests));
            tests.extend(duties::check_document(&repository_root(), &tests));
        }
        Ok(SuiteReport::of(&tests))
    }

    /// Runs the scenarios with `choice` in their name, one at a time. `label` names the output's files.
    /// Searches go on for `search_time`.
    ///
    /// # Errors
    /// A program can't be run, or no scenario matches.
    pub(crate) async fn run_scenarios(
        &self,
        label: &str,
        choice: &str,
        search_time: Option<Duration>,
    ) -> anyhow::Result<SuiteReport> {
        let mut tests = Vec::new();
        for program in self.programs.iter().filter(|program| program.name == SCENARIOS) {
            let mut command = self.command(program, &[choice, "--ignored", "--color", "never"]);
            if let Some(time) = search_time {
                command.env("EXPLORE_SECONDS", time.as_secs().to_string());
            }
            let output = self.output_folder.join(format!("{}.{SCENARIOS}.{label}", program.package));
            tests.extend(run_program(command, &program.package, SCENARIOS, &output).await?);
        }
        ensure!(!tests.is_empty(), "no scenario matches {choice}");
        Ok(SuiteReport::of(&tests))
    }

    fn command(&self, program: &TestBinary, arguments: &[&str]) -> Command {
        let mut command = command(&program.file);
        command.args(arguments).current_dir(&program.folder).env("CARGO_MANIFEST_DIR", &program.folder);
        if self.options.frozen_tree {
            command.env("PROPTEST_DISABLE_FAILURE_PERSISTENCE", "true");
        }
        command
    }

    async fn run_test_binary(&self, program: &TestBinary) -> anyhow::Result<Vec<TestEntry>> {
        let command = self.command(program, &["--test-threads", THREADS]);
        self.run_tests_of(command, &program.package, &program.name).await
    }

    async fn run_tests_of(&self, mut command: Command, package: &str, binary: &str) -> anyhow::Result<Vec<TestEntry>> {
        command.args(&self.options.filter);
        let _slot = self.program_slots.acquire().await?;
        let started = Instant::now();
        let output = self.output_folder.join(format!("{package}.{binary}"));
        let tests = run_program(command, package, binary, &output).await?;
        if !tests.is_empty() {
            note(format_args!(
                "{package} {binary}: {} in {:.1?}",
                SuiteReport::of(&tests).format_totals(),
                started.elapsed()
            ));
        }
        Ok(tests)
    }
}

/// These programs run many shell scripts, each in a session of its own. Where Linux shares the CPU between sessions,
/// they leave so little to the other programs that a ZooKeeper does not start in time.
fn must_run_alone(program: &TestBinary) -> bool {
    matches!((program.package.as_str(), program.name.as_str()), ("deployment", "lib") | ("testbench", "integration"))
}

fn cargo_test(options: &SuiteOptions) -> Command {
    let mut cargo = cargo();
    let choice: &[&str] = match options.scope {
        SuiteScope::Product => &[],
        SuiteScope::Workspace => &["--workspace"],
        SuiteScope::OptimizedScenarios => &["--workspace", "--test", SCENARIOS, "--profile", "optimized"],
    };
    cargo.args(["test", "--all-features"]).args(choice);
    if options.frozen_tree {
        cargo.arg("--locked");
    }
    cargo
}

/// The standard output of a command that must succeed. Its standard error is shown.
async fn read_output(mut command: Command) -> anyhow::Result<String> {
    let name = command.stdin(Stdio::null()).stdout(Stdio::piped()).get_program().display().to_string();
    let child = tokio::process::Command::from(command).kill_on_drop(true).spawn();
    let output = child.with_context(|| format!("{name} can't be run"))?.wait_with_output().await?;
    ensure!(output.status.success(), "{name} has failed: see above");
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
