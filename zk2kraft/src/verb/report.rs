//! `zk2kraft controller report`: a page on what was done in a migration, from a controller's data directory.

use std::path::PathBuf;

use checks::group_findings;
use diagnostics::{Failure, run_blocking};
use planning::report::{MigrationReport, page};
use preflight::{mention_accepted_risks, summarize_by_severity};
use terminal::{InterruptSignal, Shell, VerbOutcome, VerbResult, fields_of};

use super::output::OutputTarget;
use crate::cli::AcceptArgs;

#[derive(clap::Args)]
pub struct ReportArgs {
    /// The data directory of a controller on this machine
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,

    /// Copies of audit.jsonl from the directories of the other controllers: each has who did what while it was the
    /// leader
    #[arg(long, value_name = "FILE", num_args = 1..)]
    audit_log: Vec<PathBuf>,

    /// A copy of record.json from the folder of the migration: it has the trials, the attempts, the acceptances and the
    /// clients
    #[arg(long, value_name = "FILE")]
    record: Option<PathBuf>,

    /// What you call the cluster, for the heading of the page
    #[arg(long, value_name = "NAME")]
    name: Option<String>,

    #[command(flatten)]
    accept: AcceptArgs,

    /// The HTML file to write, replaced if it exists; or - for standard output
    #[arg(long, value_name = "FILE")]
    to: PathBuf,
}

pub(crate) async fn run(args: ReportArgs, shell: &Shell) -> VerbResult {
    let ReportArgs { data_dir, audit_log, record, name, accept, to } = args;
    let output = OutputTarget::begin(&to, shell)?;
    let reading = move || -> Result<MigrationReport, Failure> {
        let mut report = MigrationReport::of_directory(&data_dir, &audit_log, accept.flag_only())?;
        if let Some(file) = &record {
            report.add_record_file(file)?;
        }
        Ok(report)
    };
    let mut report =
        InterruptSignal::listen()?.run_unless_requested(run_blocking("the log was not read", reading)).await?;
    report.name = name;
    let findings = summarize_by_severity(&group_findings(&report.findings)) + &mention_accepted_risks(&report.accepted);
    let outcome =
        VerbOutcome::done().add_line(format!("{findings}; the report is {output}")).fields(fields_of(&report));
    output.write(&page(&report), outcome, shell)
}
