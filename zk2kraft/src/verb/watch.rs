//! `zk2kraft status --follow` for the controllers of `--data-dir`: prints their state whenever it changes.

use std::time::Duration;

use clap::ValueEnum;
use controller::failure::{Failure, Fields};
use controller::{Seal, StatusReport};
use migration::State;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::directory;
use super::status::{Args, of_one};
use crate::cli::{Interrupt, Outcome, Shell, VerbResult, ZooKeeper};
use crate::companion::{CompanionReport, Stage};
use crate::fleet::{ControllersArgs, members_in};
use crate::wording::{labelled_lines, name_state};

/// The pause between two looks.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// How long `--until` waits while no controller answers. After a rollback none ever does, and the seals of controllers on
/// other machines can't be seen.
const UNKNOWN_MAX: Duration = Duration::from_secs(300);

/// What can be waited for, in the order in which it comes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Until {
    /// Every change goes to the log and to ZooKeeper
    DualWrite,
    /// The same, and every broker runs in KRaft mode
    BrokersInKraftMode,
    /// ZooKeeper is no longer needed
    Finalized,
}

impl Until {
    fn is_reached(self, stage: Stage) -> bool {
        match self {
            Self::DualWrite => matches!(stage, Stage::DualWrite | Stage::BrokersInKraftMode | Stage::Finalized),
            Self::BrokersInKraftMode => matches!(stage, Stage::BrokersInKraftMode | Stage::Finalized),
            Self::Finalized => stage == Stage::Finalized,
        }
    }
}

/// Why no later stage can be reached from this one, if that is so.
fn why_in_vain(stage: Stage) -> Option<&'static str> {
    match stage {
        Stage::RolledBack => Some("the migration was rolled back"),
        Stage::NotMigrating => Some("this log can't be used for a migration"),
        Stage::WaitingForBrokers
        | Stage::Copying
        | Stage::DualWrite
        | Stage::BrokersInKraftMode
        | Stage::ZkGoverned
        | Stage::Finalized => None,
    }
}

/// The result of one look.
struct View {
    /// `None` if it is unknown.
    stage: Option<Stage>,
    lines: Vec<String>,
}

pub(super) async fn run(args: Args, shell: &Shell) -> VerbResult {
    let interrupt = Interrupt::listen()?;
    let zookeeper = args.zookeeper.named(shell)?;
    let (mut last, mut answered) = (Vec::new(), Instant::now());
    loop {
        let looking = look(&args.controllers, zookeeper.as_ref());
        let view = tokio::select! {
            view = looking => view,
            () = interrupt.requested() => return Ok(Outcome::done().field("stage", serde_json::Value::Null)),
        };
        // The first look must succeed. Later ones may fail, for example while a controller restarts.
        let view = match view {
            Err(failure) if last.is_empty() => return Err(failure),
            Err(failure) if args.until.is_some() && answered.elapsed() >= UNKNOWN_MAX => {
                return Err(Failure::blocked(format!("no controller has answered for {} s", UNKNOWN_MAX.as_secs()))
                    .why(failure.to_string())
                    .next("run `status` on a controller's machine: it shows whether the migration was rolled back"));
            }
            Err(failure) => View { stage: None, lines: vec![format!("the state is unknown: {failure}")] },
            Ok(view) => {
                answered = Instant::now();
                view
            }
        };
        let stage = view.stage.map(Stage::name);
        if view.lines != last {
            view.lines.iter().for_each(|line| shell.say_with_time(line));
            let fields = json!({ "stage": stage, "told": &view.lines });
            shell.object(true, fields.as_object().cloned().unwrap_or_else(Fields::new));
            last = view.lines;
        }
        if let (Some(until), Some(stage)) = (args.until, view.stage) {
            if until.is_reached(stage) {
                return Ok(Outcome::done().field("stage", stage.name()));
            }
            if let Some(why) = why_in_vain(stage) {
                return Err(Failure::blocked("this stage can no longer be reached")
                    .why(why)
                    .next("for a new migration use a fresh --data-dir, and watch that one")
                    .field("stage", stage.name()));
            }
        }
        tokio::select! {
            () = sleep(LOOK_EVERY) => {}
            () = interrupt.requested() => return Ok(Outcome::done().field("stage", stage)),
        }
    }
}

async fn look(controllers: &ControllersArgs, zookeeper: Option<&ZooKeeper>) -> Result<View, Failure> {
    if let Some(dir) = directory::kafkas(controllers)? {
        let report = CompanionReport::read(&dir, zookeeper).await?;
        return Ok(View { stage: Some(report.standing.stage), lines: report.headline() });
    }
    let status = of_one(&controllers.leader().await?).await?.report;
    let stage =
        if status.process.is_none() && is_rolled_back(controllers)? { Some(Stage::RolledBack) } else { stage(&status) };
    Ok(View { stage, lines: headline(&status) })
}

/// Whether a rollback is done. It checks all directories, because a controller that was down meanwhile has no seal.
fn is_rolled_back(controllers: &ControllersArgs) -> Result<bool, Failure> {
    let Some(data_dir) = controllers.local() else { return Ok(false) };
    let members = members_in(data_dir).into_iter().map(|member| member.data_dir);
    for dir in members.chain([data_dir.to_owned()]) {
        if Seal::read(&dir)?.is_some_and(|seal| seal.is_done()) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The stage of a migration by zk2kraft's controllers.
fn stage(status: &StatusReport) -> Option<Stage> {
    if status.zookeeper_may_go {
        return Some(Stage::Finalized);
    }
    Some(match status.driver_state? {
        State::DualWrite
            if status.lag_records == Some(0) && status.brokers.is_empty() && status.modes.are_all_back() =>
        {
            Stage::BrokersInKraftMode
        }
        State::DualWrite if status.lag_records == Some(0) => Stage::DualWrite,
        State::ZkGoverned => Stage::ZkGoverned,
        State::Inactive | State::Blocked => return None,
        State::WaitForControllerQuorum | State::WaitForBrokers => Stage::WaitingForBrokers,
        _ => Stage::Copying,
    })
}

/// The part of a status whose changes are worth printing: no times and no counts.
fn headline(status: &StatusReport) -> Vec<String> {
    let mut lines = vec![format!("{} (log: {})", name_state(status), status.migration_state)];
    lines.extend(status.reason.iter().flat_map(|reason| labelled_lines("  waits: ", reason)));
    lines.extend(status.warnings.iter().flat_map(|warning| labelled_lines("  WARNING: ", warning)));
    let ids: Vec<_> = status.brokers.iter().map(|broker| broker.id.to_string()).collect();
    if !ids.is_empty() {
        lines.push(format!("  brokers in ZooKeeper mode: {}", ids.join(", ")));
    }
    lines
}

#[cfg(test)]
mod on_files {
    use controller::failure::Exit;
    use controller::{DataDir, ROLLBACK_FILE};
    use metadata_core::id::NodeId;
    use metadata_core::metadata_version::MetadataVersion;

    use super::*;
    use crate::cli::ZooKeeperArgs;

    #[test]
    fn what_comes_later_counts_as_reached() {
        use Stage::*;
        for (until, reached) in [
            (Until::DualWrite, &[DualWrite, BrokersInKraftMode, Finalized][..]),
            (Until::BrokersInKraftMode, &[BrokersInKraftMode, Finalized]),
            (Until::Finalized, &[Finalized]),
        ] {
            for stage in [
                NotMigrating,
                WaitingForBrokers,
                Copying,
                DualWrite,
                BrokersInKraftMode,
                ZkGoverned,
                RolledBack,
                Finalized,
            ] {
                assert_eq!(until.is_reached(stage), reached.contains(&stage), "{until:?} {stage:?}");
                let in_vain = why_in_vain(stage).is_some();
                assert_eq!(in_vain, matches!(stage, NotMigrating | RolledBack), "{stage:?}");
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_stage_is_not_waited_for_for_ever_once_no_controller_answers() {
        let outer = tempfile::tempdir().unwrap();
        let data_dir = outer.path().join("d");
        DataDir::prepare(&data_dir, NodeId(3000), "c", MetadataVersion::LATEST_PRODUCTION).unwrap();
        let args = Args {
            controllers: ControllersArgs::here(&data_dir),
            zookeeper: ZooKeeperArgs::default(),
            until: Some(Until::DualWrite),
            follow: true,
            details: false,
        };
        let vanishes = async {
            sleep(LOOK_EVERY * 5 / 2).await;
            std::fs::remove_dir_all(&data_dir).unwrap();
        };
        let shell = Shell::new("status", true);
        let (watched, ()) = tokio::join!(tokio::time::timeout(UNKNOWN_MAX * 2, run(args, &shell)), vanishes);
        let failure = watched.unwrap().unwrap_err();
        assert_eq!((failure.exit(), failure.what()), (Exit::Blocked, "no controller has answered for 300 s"));
    }

    #[tokio::test]
    async fn nothing_is_waited_for_in_a_directory_that_was_rolled_back() {
        let outer = tempfile::tempdir().unwrap();
        let [sealed, down] = [3000, 3001].map(|id| {
            let data_dir = outer.path().join(format!("controller-{id}"));
            DataDir::prepare(&data_dir, NodeId(id), "c", MetadataVersion::LATEST_PRODUCTION).unwrap();
            data_dir
        });
        let seal =
            r#"{"version":1,"begun_ms":1,"done_ms":2,"stage":"MIGRATING","raised_to":8,"voters":[3000],"kept":[]}"#;
        std::fs::write(sealed.join(ROLLBACK_FILE), seal).unwrap();
        assert!(!is_rolled_back(&ControllersArgs::here(&down)).unwrap());
        for data_dir in [sealed, outer.path().to_owned()] {
            let args = Args {
                controllers: ControllersArgs::here(&data_dir),
                zookeeper: ZooKeeperArgs::default(),
                until: Some(Until::DualWrite),
                follow: true,
                details: false,
            };
            let failure = run(args, &Shell::new("status", true)).await.unwrap_err();
            assert_eq!(
                (failure.exit(), failure.reasons()),
                (Exit::Blocked, &["the migration was rolled back".to_owned()][..])
            );
        }
    }
}
