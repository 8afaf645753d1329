//! `zk2kraft step verify`: compares ZooKeeper with the metadata log, znode by znode.

use std::path::Path;
use std::sync::Arc;

use controller::control::{Reporter, Request};
use controller::failure::{Failure, Fields};
use controller::{
    Compared, DirectoryHold, LogOnDisk, Showing, SyncedReport, VerifyReport, compare, look_first, zk_store,
};
use metadata_core::id::Position;
use metadata_core::store::MetadataStore as _;

use super::{directory, status};
use crate::cli::{Outcome, Shell, ShownProgress, VerbResult, ZooKeeperArgs, showing as shown_while};
use crate::companion;
use crate::fleet::{Asked, ControllersArgs, Place};
use crate::wording::describe_comparison;

/// How to make ZooKeeper equal to the log again.
const OF_OURS: &str = "to make ZooKeeper equal to the log again, run `step verify --mend` while a controller runs";
const OF_KAFKAS: &str = "to make ZooKeeper equal to the log again, restart the active one of Kafka's controllers: the next one does it when it takes over";

#[derive(clap::Args)]
pub struct Args {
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

pub(crate) async fn run(args: Args, shell: &Shell) -> VerbResult {
    if let Some(dir) = directory::kafkas(&args.controllers)? {
        if args.mend {
            return Err(only_by_a_controller());
        }
        let zookeeper = args.zookeeper.open(shell)?;
        let showing = Showing { differences_max: args.differences, secrets: args.show_secrets };
        let (reporter, reports) = Reporter::new();
        let comparing = companion::compare(&dir, &zookeeper, showing, &reporter);
        let report = shown_while(comparing, reports, ShownProgress::new(shell, "verify", "znodes")).await?;
        return conclude(&report, OF_KAFKAS, shell);
    }
    let leader = args.controllers.leader().await?;
    let report = match by_controller(&leader, &args, shell).await? {
        Asked::Answer(report) if args.mend && report.total.divergent > 0 => {
            mended(&leader, &args, &report, shell).await?
        }
        Asked::Answer(report) => report,
        Asked::NotRunning(_) if args.mend => return Err(only_by_a_controller()),
        Asked::NotRunning(path) => by_itself(path, &args, shell).await?,
    };
    conclude(&report, OF_OURS, shell)
}

async fn by_controller<'a>(leader: &'a Place, args: &Args, shell: &Shell) -> Result<Asked<'a, VerifyReport>, Failure> {
    let request = Request::Verify { differences_max: args.differences, show_secrets: args.show_secrets };
    let mut told = ShownProgress::new(shell, "verify", "znodes");
    leader.ask_if_running(&request, |progress| told.hear(&progress)).await
}

fn only_by_a_controller() -> Failure {
    Failure::failed("nothing was mended")
        .why("none of zk2kraft's controllers runs here, and only they may write")
        .next("start the controller, then run the same command again")
}

/// Shows the differences, has the controller correct them, and compares again.
async fn mended(leader: &Place, args: &Args, before: &VerifyReport, shell: &Shell) -> Result<VerifyReport, Failure> {
    describe_comparison(before).iter().for_each(|line| shell.say(line));
    let synced = leader.ask::<SyncedReport>(&Request::Mend).await?;
    shell.say(format_args!("mended: {} written, {} deleted", synced.written, synced.deleted));
    match by_controller(leader, args, shell).await? {
        Asked::Answer(report) => Ok(report),
        Asked::NotRunning(_) => Err(only_by_a_controller()),
    }
}

/// Compares without a controller: ZooKeeper with the log on disk, up to the position that `/migration` has.
async fn by_itself(path: &Path, args: &Args, shell: &Shell) -> Result<VerifyReport, Failure> {
    let data_dir = directory::open(path)?;
    // Held until the end, because a controller that starts meanwhile would write to both sides.
    let _hold = DirectoryHold::take(path)?;
    let zookeeper = directory::zookeeper(&args.zookeeper, path, shell).await?;
    let seen = look_first(zookeeper.connector.as_ref()).await?;
    directory::of_one_cluster(&data_dir, &seen)?;
    let whole = LogOnDisk::read_async(path, None).await?;
    let version = whole.image.metadata_version_or_lowest();
    let store = zk_store(Arc::clone(&zookeeper.connector), &zookeeper.settings, data_dir.quorum(), version, None);
    let position = store.position().await.map_err(Failure::from)?;
    if position.last().is_none() {
        return Err(Failure::failed("there is nothing to compare with")
            .why("ZooKeeper was never written from this log, according to /migration")
            .next("start the controller"));
    }
    if let Some(failure) = status::damage_of(&whole, path).filter(|_| position.end_offset > whole.end.end_offset) {
        return Err(failure);
    }
    if position.end_offset > whole.end.end_offset {
        return Err(Failure::damaged("ZooKeeper is ahead of the log")
            .why(format!("ZooKeeper is at {position}, the log on disk ends at {}", whole.end))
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
    let (reporter, reports) = Reporter::new();
    let compared = Compared { store: &store, connector: zookeeper.connector.as_ref(), settings: &zookeeper.settings };
    let showing = Showing { differences_max: args.differences, secrets: args.show_secrets };
    let comparing = compare(compared, &log.image, whole.end.end_offset.0, showing, &reporter);
    let report = shown_while(comparing, reports, ShownProgress::new(shell, "verify", "znodes")).await?;
    stood_still(position, store.position().await.map_err(Failure::from)?)?;
    Ok(report)
}

/// Refuses the result if ZooKeeper was written during the comparison.
fn stood_still(before: Position, after: Position) -> Result<(), Failure> {
    if before == after {
        return Ok(());
    }
    Err(Failure::blocked("ZooKeeper was written during the comparison, so there is no result")
        .why(format!("/migration was at {before} before and is at {after} now: a controller is running somewhere"))
        .next("run `zk2kraft step verify` with the --data-dir of that controller"))
}

/// The verdict. It always has all counts, because "divergent 0" means little if hardly anything was compared.
pub(super) fn conclude(report: &VerifyReport, mend: &str, shell: &Shell) -> VerbResult {
    let fields: Fields = crate::cli::fields_of(report).into_iter().collect();
    let total = report.total;
    let verdict = format!(
        "compared {} znodes at offset {}: divergent {}, masked {}, ignored {}",
        total.compared, report.offset, total.divergent, total.masked, total.ignored
    );
    if total.divergent == 0 {
        let outcome = describe_comparison(report).into_iter().fold(Outcome::done(), Outcome::say).say(verdict);
        let outcome = match report.behind_records {
            0 => outcome.say("ZooKeeper and the log agree"),
            behind => outcome.say(format!("dual-write is behind: the log has {behind} records after that offset")),
        };
        return Ok(outcome.fields(fields));
    }
    for line in describe_comparison(report) {
        shell.say(line);
    }
    let failure = Failure::divergent(verdict).next(format!("find out what wrote there; {mend}"));
    Err(failure.fields(fields))
}

#[cfg(test)]
mod tests {
    use controller::failure::Exit;
    use controller::{DifferenceReport, FamilyReport};

    use super::*;
    use crate::wording::FailureText as _;

    fn report(divergent: u64) -> VerifyReport {
        let total = FamilyReport { compared: 10, masked: 2, ignored: 3, divergent };
        VerifyReport {
            offset: 7,
            behind_records: 0,
            total,
            families: [("topics".to_owned(), total)].into(),
            differences: vec![DifferenceReport { path: "/a".into(), expected: None, found: Some("x".into()) }],
            ignored_requests: Vec::new(),
            unknown: Vec::new(),
            unrepresentable: Vec::new(),
        }
    }

    #[test]
    fn the_verdict_comes_with_all_counts() {
        let shell = Shell::new("verify", false);
        let outcome = conclude(&report(0), OF_OURS, &shell).unwrap();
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
        stood_still(at(7), at(7)).unwrap();
        assert_eq!(stood_still(at(7), at(8)).unwrap_err().exit(), Exit::Blocked);
    }

    #[test]
    fn a_divergence_ends_with_its_own_code_and_the_znodes() {
        let failure = conclude(&report(1), OF_OURS, &Shell::new("verify", true)).unwrap_err();
        assert_eq!(failure.exit(), Exit::Divergent);
        let fields = failure.to_object();
        assert_eq!((&fields["divergent"], &fields["differences"][0]["path"]), (&1.into(), &"/a".into()));
    }
}
