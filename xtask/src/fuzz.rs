//! `cargo xtask fuzz`: builds the fuzzers with `cargo fuzz`, runs each for a while, and reports what it has reached.

use std::fs;
use std::io::Write as _;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures::{StreamExt as _, TryStreamExt as _};
use serde::Serialize;

use crate::cargo::{cargo, command, target_folder};
use crate::columns::columns;
use crate::outcome::{TaskOutcome, note};
use crate::repository_root;

/// No input may take longer than this many seconds. The slowest valid ones hash a password, in a tenth of that.
const TIMEOUT_FLAG: &str = "-timeout=5";

#[derive(clap::Args)]
pub(crate) struct FuzzArgs {
    /// Run only these targets
    targets: Vec<String>,
    /// How long each target runs, unless it finds something earlier
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u32).range(1..))]
    seconds: u32,
    /// Add the inputs that reach new code to fuzz/kept, so that every test run has them
    #[arg(long)]
    keep: bool,
}

/// What libFuzzer says about one run.
#[derive(Debug, PartialEq, Serialize)]
struct FuzzReport {
    target: String,
    executions: u64,
    /// The edges of the control flow that were reached by the corpus, and by the end of the run. Libraries count too.
    edges_at_start: Option<u64>,
    edges_at_end: Option<u64>,
    /// The file with the input that has failed.
    finding: Option<String>,
}

impl FuzzReport {
    fn parse(target: &str, log: &str) -> Self {
        let word_after = |line: &str, key: &str| Some(line.split_once(key)?.1.split_whitespace().next()?.to_owned());
        let last = |key: &str| log.lines().rev().find_map(|line| word_after(line, key));
        let number = |key: &str| last(key)?.parse().ok();
        Self {
            target: target.to_owned(),
            executions: number("number_of_executed_units:").unwrap_or_default(),
            edges_at_start: number("INITED cov:"),
            edges_at_end: number(" cov:"),
            finding: last("Test unit written to "),
        }
    }

    fn row(&self) -> [String; 5] {
        let edges = |count: Option<u64>| match count {
            Some(count) => count.to_string(),
            None => "-".to_owned(),
        };
        let finding = self.finding.clone().unwrap_or_else(|| "none".to_owned());
        [
            self.target.clone(),
            finding,
            self.executions.to_string(),
            edges(self.edges_at_start),
            edges(self.edges_at_end),
        ]
    }
}

pub(crate) async fn run(args: FuzzArgs) -> anyhow::Result<TaskOutcome> {
    let known = list_targets()?;
    for target in &args.targets {
        ensure!(known.contains(target), "there is no target {target}: choose from {}", known.join(", "));
    }

    let programs = build()?;
    let targets = if args.targets.is_empty() { &known } else { &args.targets };
    let runs = futures::stream::iter(targets).map(|target| run_target(&programs, target, &args));
    let reports: Vec<FuzzReport> = runs.buffered(count_cores()).try_collect().await?;

    let heading = ["target", "finding", "executions", "edges at the start", "at the end"].map(str::to_owned);
    let rows: Vec<_> = [heading].into_iter().chain(reports.iter().map(FuzzReport::row)).collect();
    let outcome = TaskOutcome::from_lines(columns(&rows, 2));
    let outcome = outcome.field("seconds_each", args.seconds).field("targets", &reports);
    for FuzzReport { target, finding, .. } in &reports {
        if let Some(file) = finding {
            let failure = format!("an input has failed: `cargo run -p fuzz --bin {target} {file}` repeats it");
            return Ok(outcome.failed(failure));
        }
    }
    Ok(outcome)
}

/// Runs every target, so that together they take about this long.
pub(crate) async fn run_all_within(time: Duration) -> anyhow::Result<TaskOutcome> {
    let rounds = list_targets()?.len().div_ceil(count_cores()).max(1);
    let seconds = u32::try_from((time / u32::try_from(rounds)?).as_secs())?.max(1);
    run(FuzzArgs { targets: Vec::new(), seconds, keep: false }).await
}

fn count_cores() -> usize {
    std::thread::available_parallelism().map_or(1, NonZeroUsize::get)
}

fn list_targets() -> anyhow::Result<Vec<String>> {
    let output = cargo().args(["fuzz", "list"]).output().context("cargo can't be run")?;
    ensure!(output.status.success(), "`cargo fuzz list` fails: install it with `cargo install --locked cargo-fuzz`");
    Ok(String::from_utf8_lossy(&output.stdout).lines().map(str::to_owned).collect())
}

/// Builds the fuzzers, and returns their folder. They have no sanitizer, because that needs a nightly compiler, and our
/// code has no `unsafe` for it to check.
fn build() -> anyhow::Result<PathBuf> {
    let folder = target_folder().join("fuzz");
    let host = command("rustc").args(["--print", "host-tuple"]).output().context("rustc can't be run")?;
    let host = String::from_utf8_lossy(&host.stdout).trim().to_owned();

    let mut build = cargo();
    build.args([
        "fuzz",
        "build",
        "--sanitizer",
        "none",
        "--strip-dead-code",
        "--codegen-units",
        "16",
        "--target",
        &host,
    ]);
    build.arg("--target-dir").arg(&folder).env("CARGO_PROFILE_RELEASE_OPT_LEVEL", "1");
    ensure!(
        build.status().context("cargo can't be run")?.success(),
        "the fuzzers can't be built; they need a C++ compiler"
    );
    Ok(folder.join(host).join("release"))
}

async fn run_target(programs: &Path, target: &str, args: &FuzzArgs) -> anyhow::Result<FuzzReport> {
    note(format_args!("{target}: fuzzing for {} s", args.seconds));
    let corpus = format!("fuzz/corpus/{target}/");
    let artifacts = format!("fuzz/artifacts/{target}/");
    fs::create_dir_all(repository_root().join(&artifacts))?;

    let program = programs.join(target);
    let time_flag = format!("-max_total_time={}", args.seconds);
    let artifacts_flag = format!("-artifact_prefix={artifacts}");
    let FuzzerRun { has_passed, log } =
        run_fuzzer(&program, &[&time_flag, &artifacts_flag, "-print_final_stats=1", &corpus]).await?;

    let log_file = format!("{artifacts}last.log");
    fs::write(repository_root().join(&log_file), &log)?;
    let report = FuzzReport::parse(target, &log);
    ensure!(has_passed || report.finding.is_some(), "{target} has stopped without a finding: see {log_file}");

    if args.keep {
        keep_new_inputs(&program, target, &corpus)
            .await
            .with_context(|| format!("the inputs of {target} can't be kept"))?;
    }
    Ok(report)
}

/// One finished run of a fuzzer.
struct FuzzerRun {
    /// Whether the fuzzer exited successfully.
    has_passed: bool,
    log: String,
}

async fn run_fuzzer(program: &Path, arguments: &[&str]) -> anyhow::Result<FuzzerRun> {
    let mut fuzzer = tokio::process::Command::from(command(program));
    let output = fuzzer.arg(TIMEOUT_FLAG).args(arguments).kill_on_drop(true).output().await;
    let output = output.with_context(|| format!("{} can't be run", program.display()))?;
    Ok(FuzzerRun { has_passed: output.status.success(), log: String::from_utf8_lossy(&output.stderr).into_owned() })
}

/// Appends the fewest inputs that reach the edges which the seeds and the kept inputs don't reach.
async fn keep_new_inputs(program: &Path, target: &str, corpus: &str) -> anyhow::Result<()> {
    let merged = format!("fuzz/artifacts/{target}/merged");
    let folder = repository_root().join(&merged);
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    fs::create_dir(&folder)?;

    let is_known = |file: &fs::DirEntry| file.file_name().to_string_lossy().starts_with("start-");
    for file in fs::read_dir(repository_root().join(corpus))?.flatten().filter(is_known) {
        fs::copy(file.path(), folder.join(file.file_name()))?;
    }

    let FuzzerRun { has_passed, log } =
        run_fuzzer(program, &["-set_cover_merge=1", "-use_counters=0", &merged, corpus]).await?;
    ensure!(has_passed, "libFuzzer says: {log}");

    let mut kept = fs::File::options().append(true).open(repository_root().join(format!("fuzz/kept/{target}.txt")))?;
    for file in fs::read_dir(&folder)?.flatten().filter(|file| !is_known(file)) {
        writeln!(kept, "{}", STANDARD.encode(fs::read(file.path())?))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_has_the_first_and_the_last_coverage_and_the_failed_input() {
        let log = "#41\tINITED cov: 310 ft: 500\n#977\tNEW    cov: 325 ft: 520\n\
                   artifact_prefix='a/'; Test unit written to a/crash-07\nstat::number_of_executed_units: 1204\n";
        assert_eq!(FuzzReport::parse("jaas", log).row(), ["jaas", "a/crash-07", "1204", "310", "325"]);
        assert_eq!(FuzzReport::parse("jaas", "").row(), ["jaas", "none", "0", "-", "-"]);
    }
}
