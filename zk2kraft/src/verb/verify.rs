//! `zk2kraft tool verify`: compares ZooKeeper with the metadata log, znode by znode.

use std::path::{Path, PathBuf};

use control_protocol::{ControlRequest, SyncedReport, VerifyReport, ask};
use controller_engine::control::ProgressReporter;
use controller_engine::{ComparisonDetail, compare_on_disk};
use deployment::controller_client::ControllerClient;
use deployment::setup::MigrationSetup;
use diagnostics::{Failure, FailureFields, OperatorAction};
use serde::de::DeserializeOwned;
use terminal::wording::describe_comparison;
use terminal::{Shell, ShownProgress, VerbOutcome, VerbResult, show_while};

use super::directory;
use crate::cli::ZooKeeperArgs;

#[derive(clap::Args)]
#[command(mut_arg("zookeeper", |flag| flag.requires("data_dir")))]
#[command(mut_arg("zookeeper_config", |flag| flag.requires("data_dir")))]
pub struct VerifyArgs {
    /// The data directory of a controller on this machine, which need not run. By default the active controller of
    /// zk2kraft.toml is asked
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,

    /// Used only if no process holds the directory, because a running controller knows its ZooKeeper
    #[command(flatten)]
    zookeeper: ZooKeeperArgs,

    /// Show at most this many of the znodes that differ; all are counted
    #[arg(long, default_value_t = 100, value_name = "N")]
    differences: usize,

    /// Show passwords and keys in the differences
    #[arg(long)]
    show_secrets: bool,

    /// Show the differences, have the running controller correct them in ZooKeeper, and compare again
    #[arg(long)]
    repair: bool,
}

/// The controller that compares.
enum ComparingController<'a> {
    Active(Box<ControllerClient>),
    InDirectory(&'a Path),
}

impl ComparingController<'_> {
    /// Returns `None` if no controller runs in the directory.
    async fn ask<T: DeserializeOwned>(&self, request: &ControlRequest, shell: &Shell) -> Result<Option<T>, Failure> {
        let mut shown = ShownProgress::new(shell, "verify", "znodes");
        let show = |progress| shown.update(&progress);
        match self {
            Self::Active(client) => client.ask_with_progress(request, show).await.map(Some),
            Self::InDirectory(data_dir) => ask(data_dir, request, show).await,
        }
    }
}

pub(crate) async fn run(args: VerifyArgs, shell: &Shell) -> VerbResult {
    let controller = match &args.data_dir {
        Some(data_dir) => ComparingController::InDirectory(data_dir),
        None => ComparingController::Active(Box::new(ControllerClient::new(&MigrationSetup::require()?.file))),
    };
    let request = ControlRequest::Verify { differences_max: args.differences, show_secrets: args.show_secrets };
    let mut report = match (controller.ask(&request, shell).await?, &args.data_dir) {
        (Some(report), _) => report,
        (None, Some(data_dir)) if !args.repair => compare_with_directory(data_dir, &args, shell).await?,
        (None, _) => return Err(refuse_repair()),
    };

    if args.repair && report.total.divergent > 0 {
        for line in describe_comparison(&report) {
            shell.print_line(line);
        }
        let synced: SyncedReport = controller.ask(&ControlRequest::Repair, shell).await?.ok_or_else(refuse_repair)?;
        shell.print_line(format_args!("repaired: {} written, {} deleted", synced.written, synced.deleted));
        report = controller.ask(&request, shell).await?.ok_or_else(refuse_repair)?;
    }
    conclude(&report, shell)
}

fn refuse_repair() -> Failure {
    Failure::failed("nothing was repaired")
        .why("none of zk2kraft's controllers runs here, and only they may write")
        .next("start the controller, then run the same command again")
}

async fn compare_with_directory(path: &Path, args: &VerifyArgs, shell: &Shell) -> Result<VerifyReport, Failure> {
    let data_dir = directory::open(path)?;
    let options = directory::build_options(&args.zookeeper, path, shell)?;
    let detail = ComparisonDetail { differences_max: args.differences, secrets: args.show_secrets };
    let (reporter, reports) = ProgressReporter::new();
    let comparing = compare_on_disk(&options, &data_dir, detail, &reporter);
    show_while(comparing, reports, ShownProgress::new(shell, "verify", "znodes")).await
}

/// The result. It always has all counts, because "divergent 0" means little if hardly anything was compared.
fn conclude(report: &VerifyReport, shell: &Shell) -> VerbResult {
    let fields: FailureFields = terminal::fields_of(report).into_iter().collect();
    let total = report.total;
    let summary = format!(
        "compared {} znodes at offset {}: divergent {}, masked {}, ignored {}",
        total.compared, report.offset, total.divergent, total.masked, total.ignored
    );

    if total.divergent == 0 && report.changing.is_empty() {
        let mut outcome = VerbOutcome::done();
        for line in describe_comparison(report) {
            outcome = outcome.add_line(line);
        }
        let outcome = outcome.add_line(summary);
        let outcome = match report.behind_records {
            0 => outcome.add_line("ZooKeeper and the log agree"),
            behind => outcome.add_line(format!("dual-write is behind: the log has {behind} records after that offset")),
        };
        return Ok(outcome.fields(fields));
    }

    for line in describe_comparison(report) {
        shell.print_line(line);
    }
    if total.divergent == 0 {
        let failure = Failure::blocked("some znodes could not be compared, because brokers kept changing them")
            .why(summary)
            .next("run the same command again, if possible while clients don't change them");
        return Err(failure.fields(fields));
    }
    let failure = Failure::divergent(summary).next_by(
        OperatorAction::Repair,
        "find out what wrote there; then, while a controller runs, make ZooKeeper equal to the log again",
    );
    Err(failure.fields(fields))
}

#[cfg(test)]
mod tests {
    use control_protocol::{DifferenceReport, FamilyReport};
    use diagnostics::ExitStatus;
    use terminal::wording::FailureText as _;

    use super::*;

    fn report(divergent: u64) -> VerifyReport {
        let total = FamilyReport { compared: 10, masked: 2, ignored: 3, divergent };
        VerifyReport {
            offset: 7,
            behind_records: 0,
            total,
            families: [("topics".to_owned(), total)].into(),
            differences: vec![DifferenceReport { path: "/a".into(), expected: None, found: Some("x".into()) }],
            changing: Vec::new(),
            ignored_requests: Vec::new(),
            unknown: Vec::new(),
            unrepresentable: Vec::new(),
        }
    }

    #[test]
    fn the_result_comes_with_all_counts() {
        let shell = Shell::new("verify", false);
        let outcome = conclude(&report(0), &shell).unwrap();
        assert_eq!(outcome.text().last().unwrap(), "ZooKeeper and the log agree");
        assert_eq!(
            outcome.text()[outcome.text().len() - 2],
            "compared 10 znodes at offset 7: divergent 0, masked 2, ignored 3"
        );
        let fields = outcome.into_fields().unwrap();
        for (key, expected) in [("compared", 10), ("masked", 2), ("ignored", 3), ("divergent", 0)] {
            assert_eq!(
                (&fields[key], &fields["families"]["topics"][key]),
                (&expected.into(), &expected.into()),
                "{key}"
            );
        }
    }

    #[test]
    fn a_znode_that_kept_changing_is_neither_agreement_nor_a_divergence() {
        for (divergent, exit) in [(0, ExitStatus::Blocked), (1, ExitStatus::Divergent)] {
            let report = VerifyReport { changing: vec!["/b".into()], ..report(divergent) };
            let failure = conclude(&report, &Shell::new("verify", true)).unwrap_err();
            assert_eq!(failure.exit(), exit);
            assert_eq!(failure.to_object()["changing"][0], "/b");
        }
    }

    #[test]
    fn a_divergence_ends_with_its_own_code_and_the_znodes() {
        let failure = conclude(&report(1), &Shell::new("verify", true)).unwrap_err();
        assert_eq!(failure.exit(), ExitStatus::Divergent);
        let fields = failure.to_object();
        assert_eq!((&fields["divergent"], &fields["differences"][0]["path"]), (&1.into(), &"/a".into()));
    }
}
