//! `zk2kraft step verify`: compares ZooKeeper with the metadata log, znode by znode.

use std::path::Path;
use std::sync::Arc;

use control_protocol::{ControlRequest, SyncedReport, VerifyReport};
use controller::control::ProgressReporter;
use controller::{ComparisonDetail, ComparisonTarget, compare, inspect_cluster, zk_store};
use data_directory::data_dir::DirectoryHold;
use data_directory::on_disk::LogOnDisk;
use deployment::fleet::{ControllerTarget, ControllersArgs, RequestOutcome};
use diagnostics::{Failure, FailureFields};
use metadata_core::id::Position;
use metadata_core::store::MetadataStore as _;
use terminal::wording::describe_comparison;
use terminal::{Shell, ShownProgress, VerbOutcome, VerbResult, show_while as shown_while};

use super::{directory, status};
use crate::cli::ZooKeeperArgs;
use crate::companion;

/// How to make ZooKeeper equal to the log again.
const MEND_HINT: &str = "to make ZooKeeper equal to the log again, run `step verify --mend` while a controller runs";
const KAFKA_MEND_HINT: &str = "to make ZooKeeper equal to the log again, restart the active one of Kafka's controllers: the next one does it when it takes over";

#[derive(clap::Args)]
pub struct VerifyArgs {
    #[command(flatten)]
    pub(super) controllers: ControllersArgs,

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
    mend: bool,
}

pub(crate) async fn run(args: VerifyArgs, shell: &Shell) -> VerbResult {
    if let Some(dir) = directory::open_kafka_directory(&args.controllers)? {
        if args.mend {
            return Err(mend_needs_controller_failure());
        }
        let zookeeper = args.zookeeper.open(shell)?;
        let showing = ComparisonDetail { differences_max: args.differences, secrets: args.show_secrets };
        let (reporter, reports) = ProgressReporter::new();
        let comparing = companion::compare(&dir, &zookeeper, showing, &reporter);
        let report = shown_while(comparing, reports, ShownProgress::new(shell, "verify", "znodes")).await?;
        return conclude(&report, KAFKA_MEND_HINT, shell);
    }
    let leader = args.controllers.find_leader().await?;
    let report = match verify_by_controller(&leader, &args, shell).await? {
        RequestOutcome::Answer(report) if args.mend && report.total.divergent > 0 => {
            mend_differences(&leader, &args, &report, shell).await?
        }
        RequestOutcome::Answer(report) => report,
        RequestOutcome::NotRunning(_) if args.mend => return Err(mend_needs_controller_failure()),
        RequestOutcome::NotRunning(path) => verify_standalone(path, &args, shell).await?,
    };
    conclude(&report, MEND_HINT, shell)
}

async fn verify_by_controller<'a>(
    leader: &'a ControllerTarget,
    args: &VerifyArgs,
    shell: &Shell,
) -> Result<RequestOutcome<'a, VerifyReport>, Failure> {
    let request = ControlRequest::Verify { differences_max: args.differences, show_secrets: args.show_secrets };
    let mut told = ShownProgress::new(shell, "verify", "znodes");
    leader.ask_if_running(&request, |progress| told.update(&progress)).await
}

fn mend_needs_controller_failure() -> Failure {
    Failure::failed("nothing was mended")
        .why("none of zk2kraft's controllers runs here, and only they may write")
        .next("start the controller, then run the same command again")
}

/// Shows the differences, has the controller correct them, and compares again.
async fn mend_differences(
    leader: &ControllerTarget,
    args: &VerifyArgs,
    before: &VerifyReport,
    shell: &Shell,
) -> Result<VerifyReport, Failure> {
    describe_comparison(before).iter().for_each(|line| shell.print_line(line));
    let synced = leader.ask::<SyncedReport>(&ControlRequest::Mend).await?;
    shell.print_line(format_args!("mended: {} written, {} deleted", synced.written, synced.deleted));
    match verify_by_controller(leader, args, shell).await? {
        RequestOutcome::Answer(report) => Ok(report),
        RequestOutcome::NotRunning(_) => Err(mend_needs_controller_failure()),
    }
}

/// Compares without a controller: ZooKeeper with the log on disk, up to the position that `/migration` has.
async fn verify_standalone(path: &Path, args: &VerifyArgs, shell: &Shell) -> Result<VerifyReport, Failure> {
    let data_dir = directory::open(path)?;
    // Held until the end, because a controller that starts meanwhile would write to both sides.
    let _hold = DirectoryHold::take(path)?;
    let zookeeper = directory::require_zookeeper(&args.zookeeper, path, shell).await?;
    let seen = inspect_cluster(zookeeper.connector.as_ref()).await?;
    directory::check_same_cluster(&data_dir, &seen)?;
    let full_log = LogOnDisk::read_async(path, None).await?;
    let version = full_log.image.metadata_version_or_lowest();
    let store = zk_store(Arc::clone(&zookeeper.connector), &zookeeper.settings, data_dir.quorum(), version, None);
    let position = store.read_position().await.map_err(Failure::from)?;
    if position.last().is_none() {
        return Err(Failure::failed("there is nothing to compare with")
            .why("ZooKeeper was never written from this log, according to /migration")
            .next("start the controller"));
    }
    if let Some(failure) = status::damage_of(&full_log, path).filter(|_| position.end_offset > full_log.end.end_offset)
    {
        return Err(failure);
    }
    if position.end_offset > full_log.end.end_offset {
        return Err(Failure::damaged("ZooKeeper is ahead of the log")
            .why(format!("ZooKeeper is at {position}, the log on disk ends at {}", full_log.end))
            .next(
                "if the machine lost power, start the controller once; otherwise find the newest copy of the data directory",
            ));
    }
    let log = LogOnDisk::read_async(path, Some(position.end_offset)).await?;
    if log.image.position().epoch != position.epoch {
        return Err(Failure::damaged("ZooKeeper was written from another branch of the log")
            .why(format!("ZooKeeper is at {position}, the log has {}", log.image.position()))
            .next("find the newest copy of the data directory"));
    }
    let (reporter, reports) = ProgressReporter::new();
    let compared =
        ComparisonTarget { store: &store, connector: zookeeper.connector.as_ref(), settings: &zookeeper.settings };
    let showing = ComparisonDetail { differences_max: args.differences, secrets: args.show_secrets };
    let comparing = compare(compared, &log.image, full_log.end.end_offset.0, showing, &reporter);
    let report = shown_while(comparing, reports, ShownProgress::new(shell, "verify", "znodes")).await?;
    check_unchanged(position, store.read_position().await.map_err(Failure::from)?)?;
    Ok(report)
}

/// Refuses the result if ZooKeeper was written during the comparison.
fn check_unchanged(before: Position, after: Position) -> Result<(), Failure> {
    if before == after {
        return Ok(());
    }
    Err(Failure::blocked("ZooKeeper was written during the comparison, so there is no result")
        .why(format!("/migration was at {before} before and is at {after} now: a controller is running somewhere"))
        .next("run `zk2kraft step verify` with the --data-dir of that controller"))
}

/// The verdict. It always has all counts, because "divergent 0" means little if hardly anything was compared.
pub(super) fn conclude(report: &VerifyReport, mend: &str, shell: &Shell) -> VerbResult {
    let fields: FailureFields = terminal::fields_of(report).into_iter().collect();
    let total = report.total;
    let verdict = format!(
        "compared {} znodes at offset {}: divergent {}, masked {}, ignored {}",
        total.compared, report.offset, total.divergent, total.masked, total.ignored
    );
    if total.divergent == 0 && report.changing.is_empty() {
        let outcome =
            describe_comparison(report).into_iter().fold(VerbOutcome::done(), VerbOutcome::add_line).add_line(verdict);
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
            .why(verdict)
            .next("run the same command again, if possible while clients don't change them");
        return Err(failure.fields(fields));
    }
    let failure = Failure::divergent(verdict).next(format!("find out what wrote there; {mend}"));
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
    fn the_verdict_comes_with_all_counts() {
        let shell = Shell::new("verify", false);
        let outcome = conclude(&report(0), MEND_HINT, &shell).unwrap();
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
    fn a_zookeeper_that_moved_meanwhile_gives_no_result() {
        use metadata_core::id::{KRaftLeaderEpoch, Offset};
        let at = |offset| Position::after(Offset(offset), KRaftLeaderEpoch(1));
        check_unchanged(at(7), at(7)).unwrap();
        assert_eq!(check_unchanged(at(7), at(8)).unwrap_err().exit(), ExitStatus::Blocked);
    }

    #[test]
    fn a_znode_that_kept_changing_is_neither_agreement_nor_a_divergence() {
        for (divergent, exit) in [(0, ExitStatus::Blocked), (1, ExitStatus::Divergent)] {
            let report = VerifyReport { changing: vec!["/b".into()], ..report(divergent) };
            let failure = conclude(&report, MEND_HINT, &Shell::new("verify", true)).unwrap_err();
            assert_eq!(failure.exit(), exit);
            assert_eq!(failure.to_object()["changing"][0], "/b");
        }
    }

    #[test]
    fn a_divergence_ends_with_its_own_code_and_the_znodes() {
        let failure = conclude(&report(1), MEND_HINT, &Shell::new("verify", true)).unwrap_err();
        assert_eq!(failure.exit(), ExitStatus::Divergent);
        let fields = failure.to_object();
        assert_eq!((&fields["divergent"], &fields["differences"][0]["path"]), (&1.into(), &"/a".into()));
    }
}
