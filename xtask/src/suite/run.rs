//! Builds the test programs, and runs several at a time, which `cargo test` can't.

use std::cmp::Reverse;
use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use futures::{StreamExt as _, TryStreamExt as _};
use tokio::sync::{OnceCell, Semaphore};

use super::finished_run::FinishedRun;
use super::program::{SCENARIOS, run_program};
use super::results::{SuiteReport, TestEntry, TestResult};
use super::{duties, promises};
use crate::cargo::{TestBinary, built_program, cargo, command, parse_test_binary, target_folder};
use crate::outcome::note;
use crate::repository_root;

/// How many tests of a program run in parallel. Most of the slow ones only wait, for example for elections, sessions or
/// servers.
const THREADS: &str = "4";

/// How many programs run in parallel, including the doc tests. Two would leave a third of two cores idle.
const PROGRAMS_AT_ONCE: usize = 3;

/// The tests of a program that run in one process.
struct ProgramShare {
    /// Tells its output from that of the other shares.
    suffix: &'static str,
    arguments: &'static [&'static str],
}

const WHOLE: &[ProgramShare] = &[ProgramShare { suffix: "", arguments: &[] }];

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
    /// The results of the programs that need not run again.
    earlier_results: Vec<TestEntry>,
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
        // The longest begin first, because they would leave a core idle if they began last. After those that are known
        // to be long come the last folders, which are at the top of the dependency graph.
        programs
            .sort_by_cached_key(|program| Reverse((is_long(program), program.folder.clone(), program.name.clone())));

        let output_folder = target_folder().join("test-output");
        fs::create_dir_all(&output_folder).with_context(|| format!("{} can't be created", output_folder.display()))?;
        note(format_args!("what the tests print is kept in {}", output_folder.display()));
        let program_slots = Semaphore::new(PROGRAMS_AT_ONCE);
        let doc_results = OnceCell::new();
        Ok(Self { options, programs, output_folder, doc_results, program_slots, earlier_results: Vec::new() })
    }

    /// Takes over the results of the last `cargo xtask test`, so that its programs and the doc tests don't run again.
    ///
    /// # Errors
    /// There are no results for this source tree.
    pub(crate) fn adopt_finished_run(&mut self) -> anyhow::Result<()> {
        let finished = FinishedRun::load(&repository_root(), &self.output_folder)?;
        self.programs.retain(|program| !finished.programs.contains(&program.file));
        self.doc_results = OnceCell::from(Vec::new());
        self.earlier_results = finished.tests;
        Ok(())
    }

    /// Reports the tests of the slowest programs as not run. They are listed, so that a page can't name one that is gone.
    ///
    /// # Errors
    /// One of those programs can't be run.
    pub(crate) async fn leave_out_slowest(&mut self) -> anyhow::Result<()> {
        for program in Vec::from_iter(self.programs.extract_if(.., |program| is_left_to_whole_ci(program))) {
            let listed = read_output(self.command(&program, &["--list"])).await?;
            for name in listed.lines().filter_map(|line| line.strip_suffix(": test")) {
                self.earlier_results.push(TestEntry {
                    package: program.package.clone(),
                    binary: program.name.clone(),
                    name: name.to_owned(),
                    result: TestResult::left_to_whole_ci(),
                });
            }
        }
        Ok(())
    }

    /// Runs the doc tests, or waits for the run that has already begun. They are the only tests that need cargo's lock
    /// on the target folder.
    ///
    /// # Errors
    /// Cargo can't be run, or its output can't be saved.
    pub(crate) async fn finish_doc_tests(&self) -> anyhow::Result<&[TestEntry]> {
        let mut cargo = cargo_test(&self.options);
        cargo.args(["--doc", "--no-fail-fast", "--"]);
        Ok(self.doc_results.get_or_try_init(|| self.run_tests_of(cargo, "all-crates", "doc", "")).await?)
    }

    /// Runs all tests but the scenarios. Failed tests are in the report; an error means that there is no report.
    ///
    /// # Errors
    /// Something that the tests need is not available, or no test matches.
    pub(crate) async fn run(&self) -> anyhow::Result<SuiteReport> {
        let is_whole_product = self.options.scope == SuiteScope::Product && self.options.filter.is_none();
        if is_whole_product {
            let mut run = FinishedRun::begin(&repository_root(), &self.output_folder)?;
            run.programs.extend(self.programs.iter().map(|program| program.file.clone()));
            run.tests = self.run_programs().await?;
            run.save(&self.output_folder)?;
            return Ok(SuiteReport::of(&run.tests));
        }

        let mut tests = self.run_programs().await?;
        if self.options.scope == SuiteScope::Workspace {
            tests.extend(promises::check_document(&repository_root(), &tests));
            tests.extend(duties::check_document(&repository_root(), &tests));
        }
        Ok(SuiteReport::of(&tests))
    }

    async fn run_programs(&self) -> anyhow::Result<Vec<TestEntry>> {
        // A long run must not fail late for lack of a download. Tests that are chosen by name fetch what they need.
        if self.options.filter.is_none() {
            let fetched = read_output(built_program("fetch", &["fetch", "zookeeper", "kafka"])).await;
            fetched.context("the tests need a ZooKeeper and Kafka's jars, which can't be had")?;
        }

        let mut shares = Vec::new();
        for program in &self.programs {
            let choices = if self.options.filter.is_none() { list_shares(program) } else { WHOLE };
            shares.extend(choices.iter().map(|share| (program, share)));
        }
        let runs = futures::stream::iter(shares).map(|(program, share)| self.run_share(program, share));
        let runs = runs.buffer_unordered(PROGRAMS_AT_ONCE).try_concat();
        let (mut tests, doc_tests) = tokio::try_join!(runs, self.finish_doc_tests())?;
        tests.extend_from_slice(doc_tests);
        tests.extend_from_slice(&self.earlier_results);
        ensure!(
            !tests.is_empty(),
            "no test matches. If you have copied a name from a report, leave out its first two parts: the crate and the program"
        );
        Ok(tests)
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

    async fn run_share(&self, program: &TestBinary, share: &ProgramShare) -> anyhow::Result<Vec<TestEntry>> {
        let mut command = self.command(program, &["--test-threads", THREADS]);
        command.args(share.arguments);
        self.run_tests_of(command, &program.package, &program.name, share.suffix).await
    }

    async fn run_tests_of(
        &self,
        mut command: Command,
        package: &str,
        binary: &str,
        suffix: &str,
    ) -> anyhow::Result<Vec<TestEntry>> {
        command.args(&self.options.filter);
        let _slot = self.program_slots.acquire().await?;
        let started = Instant::now();
        let output = self.output_folder.join(format!("{package}.{binary}{suffix}"));
        let tests = run_program(command, package, binary, &output).await?;
        if !tests.is_empty() {
            note(format_args!(
                "{package} {binary}{suffix}: {} in {:.1?}",
                SuiteReport::of(&tests).format_totals(),
                started.elapsed()
            ));
        }
        Ok(tests)
    }
}

/// In one process the integration tests of the test bench would go on long after all others, and leave the cores idle
/// while they wait.
fn list_shares(program: &TestBinary) -> &'static [ProgramShare] {
    if program.package != "testbench" || program.name != "integration" {
        return WHOLE;
    }
    &[
        ProgramShare { suffix: ".takeover", arguments: &["real_takeover::"] },
        ProgramShare { suffix: ".others", arguments: &["--skip", "real_takeover::"] },
    ]
}

/// Whether the program takes minutes.
fn is_long(program: &TestBinary) -> bool {
    matches!((program.package.as_str(), program.name.as_str()), ("deployment", "lib") | ("testbench", "integration"))
}

/// Together these take as long as all tests of the product.
fn is_left_to_whole_ci(program: &TestBinary) -> bool {
    let name = (program.package.as_str(), program.name.as_str());
    matches!(name, ("testbench", "integration") | ("sim", "bin") | ("rollout-sim", "histories"))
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
