//! `cargo xtask interop`: Apache Kafka checks what we write, and we read what Kafka wrote.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Instant;

use clap::{Parser as _, Subcommand};
use cluster::InteropLab;
use diagnostics::{Failure, FailureFields};
use serde::Serialize;
use terminal::wording::FailureText as _;
use terminal::{InterruptSignal, Shell, VerbOutcome, VerbResult, columns};
use testbed::kafka::TestedRelease;
use testbed::repository_root;

use crate::interop::{CapturedFile, InteropPart, PartFindings, RunVerdict, capture};

#[derive(clap::Args)]
pub(crate) struct InteropArgs {
    /// The part to run; by default all parts that need no root, one after another
    #[command(subcommand)]
    part: Option<InteropCommand>,

    /// Only small clusters and Kafka 3.9: samples of `configurations`, `differential`, `faults`, `hostile`,
    /// `kafka-reads` and `kafka-tests`
    #[arg(long, global = true)]
    quick: bool,

    /// Print the names of the scenarios, and run nothing; docs/evidence/scenarios.md describes them
    #[arg(long, global = true)]
    list: bool,

    /// Test this build of zk2kraft, for example one from before a fix. Controllers that must take changes from the test
    /// bench are always those of this program [default: this program]
    #[arg(long, global = true, value_name = "PATH")]
    program: Option<PathBuf>,
}

#[derive(Subcommand)]
enum InteropCommand {
    /// Save znode trees that real ZooKeeper-mode clusters have made, for the tests of store-zk
    Capture(CaptureArgs),
    #[command(flatten)]
    Part(InteropPart),
}

#[derive(clap::Args)]
struct CaptureArgs {
    /// Only clusters of this release; may be repeated
    #[arg(long, value_name = "RELEASE")]
    kafka: Vec<TestedRelease>,

    /// Folder for the files; existing ones are replaced [default: libs/kafka/znodes/testdata/captured]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
}

const QUICK: &[&str] = &["configurations", "differential", "faults", "hostile", "kafka-reads", "kafka-tests"];

const ALL: &[&str] = &[
    "applications",
    "clients",
    "combined",
    "configurations",
    "differential",
    "faults",
    "hostile",
    "kafka-reads",
    "kinds",
    "offline",
    "online --kill-leaders --pause-leaders --outages",
    "reads-kafka",
];

#[derive(Serialize)]
struct PartReport {
    part: &'static str,
    result: RunVerdict,
    reasons: Vec<String>,
    seconds: f64,
    checks: BTreeMap<String, u64>,
    #[serde(flatten)]
    fields: FailureFields,
}

pub(crate) async fn run(InteropArgs { part, quick, list, program }: InteropArgs, shell: &Shell) -> VerbResult {
    let interrupt = InterruptSignal::listen()?;
    let parts = match part {
        Some(InteropCommand::Capture(_)) if list => return Err(Failure::usage("capture has no scenarios")),
        Some(InteropCommand::Capture(args)) => {
            return interrupt.run_unless_requested(capture_trees(&args, shell)).await;
        }
        Some(InteropCommand::Part(part)) => vec![part],
        None => parse_parts(if quick { QUICK } else { ALL })?,
    };
    // This also refuses wrong options before anything is started.
    let names = list_names(&parts, quick)?;
    if list {
        return Ok(names.iter().fold(VerbOutcome::done(), VerbOutcome::add_line).field("scenarios", &names));
    }
    let mut reports = Vec::new();
    for part in &parts {
        // Each part has its own place, so that none can depend on what another left behind.
        let lab = InteropLab::new(shell, program.as_deref())?;
        reports.push(interrupt.run_unless_requested(run_part(part, &lab, quick)).await?);
    }
    conclude(&reports)
}

fn parse_parts(lines: &[&str]) -> Result<Vec<InteropPart>, Failure> {
    let parse = |line: &&str| InteropPart::try_parse_from(["interop"].into_iter().chain(line.split(' ')));
    lines.iter().map(parse).collect::<Result<_, _>>().map_err(Failure::from_error)
}

/// For example `differential` and `faults failed-disk`.
fn list_names(parts: &[InteropPart], quick: bool) -> Result<Vec<String>, Failure> {
    let mut names = Vec::new();
    for part in parts {
        match part.list_scenarios(quick)?.as_slice() {
            [] => names.push(part.name().to_owned()),
            scenarios => names.extend(scenarios.iter().map(|scenario| format!("{} {scenario}", part.name()))),
        }
    }
    Ok(names)
}

async fn run_part(part: &InteropPart, lab: &InteropLab, quick: bool) -> Result<PartReport, Failure> {
    lab.note(format_args!("{}:", part.name()));
    let started = Instant::now();
    let findings = part.run(lab, quick).await.unwrap_or_else(|failure| {
        let mut findings = PartFindings::new();
        for line in failure.lines() {
            findings.add_not_run(line);
        }
        findings
    });
    for line in findings.lines() {
        lab.shell().print_line(line);
    }
    Ok(PartReport {
        part: part.name(),
        result: findings.verdict(),
        reasons: [findings.what_is_broken(), &findings.list_not_run()].concat(),
        seconds: started.elapsed().as_secs_f64().round(),
        checks: findings.checks().clone(),
        fields: findings.fields().clone(),
    })
}

fn conclude(reports: &[PartReport]) -> VerbResult {
    let mut lines = Vec::new();
    for PartReport { part, result, reasons, seconds, .. } in reports {
        lines.push(format!("{part}: {}, after {:.1} minutes", <&str>::from(*result), seconds / 60.0));
        lines.extend(reasons.iter().map(|reason| format!("{part}: {reason}")));
    }
    let failing: Vec<_> =
        reports.iter().filter(|report| report.result != RunVerdict::Holds).map(|report| report.part).collect();
    if failing.is_empty() {
        return Ok(lines.into_iter().fold(VerbOutcome::done(), VerbOutcome::add_line).field("parts", reports));
    }
    Err(Failure::failed(format!("these parts failed: {}", failing.join(", "))).whys(lines).field("parts", reports))
}

#[derive(Serialize)]
struct CapturedObject {
    file: String,
    bytes: u64,
    znodes: u64,
    families: BTreeMap<String, u64>,
}

impl From<&CapturedFile> for CapturedObject {
    fn from(captured: &CapturedFile) -> Self {
        Self {
            file: captured.file.display().to_string(),
            bytes: captured.bytes,
            znodes: captured.znodes(),
            families: captured.families.iter().map(|(family, count)| (family.to_string(), *count)).collect(),
        }
    }
}

async fn capture_trees(args: &CaptureArgs, shell: &Shell) -> VerbResult {
    if args.kafka.contains(&TestedRelease::V4) {
        return Err(Failure::usage(format!("Kafka {} has no ZooKeeper mode", TestedRelease::V4))
            .next("choose an earlier release, for example --kafka 3.9"));
    }
    let releases =
        if args.kafka.is_empty() { vec![TestedRelease::V3_9, TestedRelease::V2_4] } else { args.kafka.clone() };
    let out = args.out.clone().unwrap_or_else(|| repository_root().join("libs/kafka/znodes/testdata/captured"));
    let captured = capture(&InteropLab::new(shell, None)?, &releases, &out).await?;
    let objects: Vec<_> = captured.iter().map(CapturedObject::from).collect();
    let head = ["file", "znodes", "KiB"].map(str::to_owned);
    let rows = captured.iter().map(|capture| {
        [
            capture.file.display().to_string(),
            capture.znodes().to_string(),
            format!("{:.0}", capture.bytes as f64 / 1024.0),
        ]
    });
    let table = columns(&std::iter::once(head).chain(rows).collect::<Vec<_>>(), 1);
    let outcome = VerbOutcome::done().field("captured", objects);
    Ok(table.into_iter().fold(outcome, VerbOutcome::add_line))
}
