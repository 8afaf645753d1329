//! Builds the test programs and runs them, two at a time.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, anyhow, bail, ensure};
use futures::StreamExt as _;
use tokio::process::Command;
use tokio::sync::OnceCell;

use super::libtest::{parse, parse_list};
use super::results::{SuiteReport, TestEntry, TestResult, classify_result, join};
use super::{duties, promises};
use crate::cargo::{TestBinary, cargo, command, target_folder, test_binary};
use crate::outcome::note;
use crate::{repository_root, testbench};

/// A test program that runs longer than this hangs. The slowest takes a few minutes on two cores.
const PROGRAM_LIMIT: Duration = Duration::from_secs(20 * 60);

/// How many tests of a program run in parallel. Most of the slow ones only wait, for example for elections, sessions or
/// servers.
const THREADS: &str = "4";

/// How many test programs run in parallel.
const PROGRAMS_AT_ONCE: usize = 2;

/// The doc tests, which cargo runs itself, count as another program of each crate.
const DOC: &str = "doc";

/// Which tests to run, and how.
#[derive(Debug, Clone, Default)]
pub(crate) struct SuiteOptions {
    /// Only run tests with this text in their path.
    pub(crate) filter: Option<String>,
    /// Don't change the source tree: write no lock file, and save no failing cases of property tests.
    pub(crate) frozen_tree: bool,
}

/// A test program and the names of its tests.
struct TestProgram {
    binary: TestBinary,
    tests: Vec<String>,
}

/// All test programs, already built, with the tests to run.
pub(crate) struct TestSuite {
    options: SuiteOptions,
    programs: Vec<TestProgram>,
    output_folder: PathBuf,
    doc_results: OnceCell<Vec<TestEntry>>,
}

impl TestSuite {
    /// Builds the test programs.
    ///
    /// # Errors
    /// The build fails, or the folder for the tests' output can't be created.
    pub(crate) async fn build(options: SuiteOptions) -> anyhow::Result<Self> {
        note("building the tests");
        let programs = build_programs(&options).await?;
        let output_folder = target_folder().join("test-output");
        fs::create_dir_all(&output_folder).with_context(|| cannot_write(&output_folder))?;
        Ok(Self { options, programs, output_folder, doc_results: OnceCell::new() })
    }

    /// Runs the doc tests, or waits for the run that has already begun. They are the only tests that need cargo's lock on the
    /// target folder.
    ///
    /// # Errors
    /// Cargo can't be run, or its output can't be saved.
    pub(crate) async fn finish_doc_tests(&self) -> anyhow::Result<&[TestEntry]> {
        let run = async || {
            let started = Instant::now();
            let ended = run_doc_tests(&self.options, &self.output_folder).await?;
            report_progress("all crates", DOC, &ended, started);
            anyhow::Ok(ended)
        };
        Ok(self.doc_results.get_or_try_init(run).await?)
    }

    /// Runs the tests. Failed tests are in the report; an error means that there is no report.
    ///
    /// # Errors
    /// Something that the tests need is not available, or no test matches.
    pub(crate) async fn run(&self) -> anyhow::Result<SuiteReport> {
        let Self { options, programs, output_folder, .. } = self;
        // Tests that are selected by name fetch what they need themselves.
        if options.filter.is_none() {
            get_ready().await?;
        }

        let run = async |program: &TestProgram| {
            let started = Instant::now();
            let ended = run_program(program, options, output_folder).await?;
            report_progress(&program.binary.package, &program.binary.name, &ended, started);
            anyhow::Ok(ended)
        };
        let programs = async {
            let mut tests = Vec::new();
            let mut running = futures::stream::iter(programs.iter().map(run)).buffer_unordered(PROGRAMS_AT_ONCE);
            while let Some(ended) = running.next().await {
                tests.extend(ended?);
            }
            anyhow::Ok(tests)
        };
        let (mut tests, documented) = tokio::try_join!(programs, self.finish_doc_tests())?;
        tests.extend_from_slice(documented);
        if tests.is_empty() {
            match &options.filter {
                Some(filter) => bail!("no test has {filter} in its path"),
                None => bail!("there are no tests"),
            }
        }
        if options.filter.is_none() {
            tests.extend(promises::account(&repository_root(), &tests));
            tests.extend(duties::account(&repository_root(), &tests));
        }
        note(format_args!("what the tests printed: {}", output_folder.display()));
        Ok(SuiteReport::of(&tests))
    }
}

/// Finds or fetches what the tests need, so that a long run does not fail late because of it.
async fn get_ready() -> anyhow::Result<()> {
    let mut fetch = Command::from(command(testbench::of_the_tests()));
    fetch.args(["fetch", "zookeeper", "kafka"]).stdin(Stdio::null()).stdout(Stdio::null()).kill_on_drop(true);
    let fetched = fetch.status().await.context("the test bench can't be run")?;
    ensure!(fetched.success(), "the tests need a ZooKeeper and Kafka's jars, which can't be had: see above");
    Ok(())
}

fn report_progress(package: &str, binary: &str, ended: &[TestEntry], started: Instant) {
    let seconds = started.elapsed().as_secs_f64();
    note(format_args!("{package} {binary}: {} in {seconds:.1} s", SuiteReport::of(ended).sum()));
}

fn cannot_write(file: &Path) -> String {
    format!("{} can't be written", file.display())
}

/// `cargo test` for all tests of the workspace.
fn cargo_test(options: &SuiteOptions) -> std::process::Command {
    let mut cargo = cargo();
    cargo.args(["test", "--workspace", "--all-features"]);
    if options.frozen_tree {
        cargo.args(["--locked"]).env("PROPTEST_DISABLE_FAILURE_PERSISTENCE", "true");
    }
    cargo
}

/// Builds every test program and lists its tests. Programs without tests to run are left out.
async fn build_programs(options: &SuiteOptions) -> anyhow::Result<Vec<TestProgram>> {
    let mut build = Command::from(cargo_test(options));
    build.args(["--no-run", "--message-format=json-render-diagnostics"]);
    let cannot_run_cargo = "cargo can't be run";
    let build = build.stdin(Stdio::null()).stdout(Stdio::piped()).kill_on_drop(true).spawn();
    let built = build.context(cannot_run_cargo)?.wait_with_output().await.context(cannot_run_cargo)?;
    ensure!(built.status.success(), "the tests can't be built: fix the errors that cargo shows above");
    let mut programs = Vec::new();
    for binary in String::from_utf8_lossy(&built.stdout).lines().filter_map(test_binary) {
        let mut list = Command::from(command(&binary.file));
        list.args(["--list", "--format", "terse"]).args(&options.filter).current_dir(&binary.folder);
        let listed = list.kill_on_drop(true).output().await;
        let listed = listed.with_context(|| format!("{} can't be run", binary.file.display()))?;
        if !listed.status.success() {
            let why = String::from_utf8_lossy(&listed.stderr).trim().to_owned();
            return Err(anyhow!(why).context(format!("{} can't list its tests", binary.file.display())));
        }
        let tests = parse_list(&String::from_utf8_lossy(&listed.stdout));
        if !tests.is_empty() {
            programs.push(TestProgram { binary, tests });
        }
    }
    // Start with the last packages, which are at the top of the dependency graph. Their tests start whole clusters, and
    // should not run alone at the end.
    programs.sort_by(|a, b| (&b.binary.package, &b.binary.name).cmp(&(&a.binary.package, &a.binary.name)));
    Ok(programs)
}

async fn run_program(program: &TestProgram, options: &SuiteOptions, folder: &Path) -> anyhow::Result<Vec<TestEntry>> {
    let TestBinary { package, name, file, folder: home } = &program.binary;
    let mut run = Command::from(command(file));
    run.args(&options.filter).args(["--show-output", "--test-threads", THREADS]);
    run.current_dir(home).env("CARGO_MANIFEST_DIR", home);
    if options.frozen_tree {
        run.env("PROPTEST_DISABLE_FAILURE_PERSISTENCE", "true");
    }
    let ended = run_captured(run, folder, &format!("{package}.{name}")).await?;
    let mut tests = join(package, name, program.tests.clone(), parse(&ended.stdout), &ended.how);
    require_failure(&mut tests, &ended, package, name);
    Ok(tests)
}

/// cargo runs the doc tests crate by crate; a test's name starts with the crate's folder.
async fn run_doc_tests(options: &SuiteOptions, folder: &Path) -> anyhow::Result<Vec<TestEntry>> {
    let mut run = Command::from(cargo_test(options));
    run.args(["--doc", "--no-fail-fast", "--"]).args(&options.filter).arg("--show-output");
    let ended = run_captured(run, folder, DOC).await?;
    let printed = parse(&ended.stdout);
    let unnamed = printed.announced.saturating_sub(printed.finished.len());
    let mut tests: Vec<TestEntry> = printed
        .finished
        .iter()
        .map(|test| {
            let (package, name) = test.name.split_once('/').unwrap_or(("", &test.name));
            TestEntry {
                package: package.to_owned(),
                binary: DOC.to_owned(),
                name: name.to_owned(),
                account: classify_result(test),
            }
        })
        .collect();
    if unnamed > 0 {
        let reason = format!("{unnamed} doc tests did not end: rustdoc {}\n{}", ended.how, ended.stderr);
        tests.push(whole_program("all-crates", DOC, reason));
    }
    require_failure(&mut tests, &ended, "all-crates", DOC);
    Ok(tests)
}

/// If a program failed although all of its tests passed, the program as a whole counts as failed.
fn require_failure(tests: &mut Vec<TestEntry>, ended: &ProgramExit, package: &str, binary: &str) {
    let explained = tests.iter().any(|test| matches!(test.account, TestResult::Failed(_)));
    if !ended.success && !explained {
        tests.push(whole_program(package, binary, format!("the program {}\n{}", ended.how, ended.stderr)));
    }
}

fn whole_program(package: &str, binary: &str, reason: String) -> TestEntry {
    TestEntry {
        package: package.to_owned(),
        binary: binary.to_owned(),
        name: "(the program as a whole)".to_owned(),
        account: TestResult::Failed(reason),
    }
}

/// How a program ended, and its output.
struct ProgramExit {
    success: bool,
    /// A phrase to follow "the program".
    how: String,
    stdout: String,
    stderr: String,
}

/// Runs a program with its output redirected to files, which are kept for later inspection.
async fn run_captured(mut program: Command, folder: &Path, name: &str) -> anyhow::Result<ProgramExit> {
    let [out, err] = ["stdout", "stderr"].map(|stream| folder.join(format!("{name}.{stream}.txt")));
    let [out_file, err_file] = [&out, &err].map(File::create);
    let (out_file, err_file) =
        (out_file.with_context(|| cannot_write(&out))?, err_file.with_context(|| cannot_write(&err))?);
    program.stdin(Stdio::null()).stdout(out_file).stderr(err_file).kill_on_drop(true);
    let mut child = program.spawn().with_context(|| format!("{name} can't be run"))?;
    let status = tokio::time::timeout(PROGRAM_LIMIT, child.wait()).await;
    let (success, how) = match status {
        Ok(status) => {
            let status = status.with_context(|| format!("{name} was lost"))?;
            (status.success(), describe(status))
        }
        Err(_) => {
            // It either has already ended, or is killed now.
            drop(child.kill().await);
            (false, format!("was stopped after {} minutes", PROGRAM_LIMIT.as_secs() / 60))
        }
    };
    let read = |file: &Path| {
        let bytes = fs::read(file).with_context(|| format!("{} can't be read", file.display()))?;
        anyhow::Ok(String::from_utf8_lossy(&bytes).into_owned())
    };
    Ok(ProgramExit { success, how, stdout: read(&out)?, stderr: read(&err)? })
}

/// For example, `ended with exit status: 101`.
fn describe(status: ExitStatus) -> String {
    format!("ended with {status}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell_command(script: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        command
    }

    #[tokio::test]
    async fn what_a_program_says_is_kept_and_its_end_is_told() {
        let folder = tempfile::tempdir().unwrap();
        let ended = run_captured(shell_command("echo out; echo err >&2; exit 3"), folder.path(), "x").await.unwrap();
        assert_eq!((ended.success, ended.stdout.as_str(), ended.stderr.as_str()), (false, "out\n", "err\n"));
        assert_eq!(ended.how, "ended with exit status: 3");
        assert_eq!(fs::read_to_string(folder.path().join("x.stderr.txt")).unwrap(), "err\n");
        let killed = run_captured(shell_command("kill -ABRT $$"), folder.path(), "y").await.unwrap();
        assert!(killed.how.contains("signal"), "{}", killed.how);
    }

    #[test]
    fn a_program_that_fails_without_a_failed_test_has_failed_as_a_whole() {
        let ended = |success| ProgramExit {
            success,
            how: "ended".to_owned(),
            stdout: String::new(),
            stderr: "oops".to_owned(),
        };
        let test = |account| TestEntry {
            package: "fencing".to_owned(),
            binary: "lib".to_owned(),
            name: "a".to_owned(),
            account,
        };
        for (success, account, failed) in [
            (true, TestResult::Passed, 0),
            (false, TestResult::Passed, 1),
            (false, TestResult::Failed("no".to_owned()), 1),
        ] {
            let mut tests = vec![test(account)];
            require_failure(&mut tests, &ended(success), "fencing", "lib");
            assert_eq!(SuiteReport::of(&tests).failed(), failed);
        }
    }
}
