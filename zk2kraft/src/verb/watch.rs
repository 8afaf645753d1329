//! `zk2kraft status --follow` for the controllers of `--data-dir`: prints their state whenever it changes.

use std::time::Duration;

use clap::ValueEnum;
use control_protocol::StatusReport;
use data_directory::rollback_seal::RollbackSeal;
use deployment::fleet::{ControllersArgs, members_in};
use diagnostics::{Failure, FailureFields};
use migration::DriverState;
use serde_json::json;
use terminal::wording::{labelled_lines, name_state};
use terminal::{InterruptSignal, Shell, VerbOutcome, VerbResult};
use tokio::time::{Instant, sleep};

use super::directory;
use super::status::{StatusArgs, report_one};
use crate::cli::ZooKeeperTarget;
use crate::companion::{CompanionReport, CompanionStage};

/// The pause between two looks.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// How long `--until` waits while no controller answers. After a rollback none ever does, and the seals of controllers on
/// other machines can't be seen.
const NO_ANSWER_TIMEOUT: Duration = Duration::from_secs(300);

/// What can be waited for, in the order in which it comes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum WatchGoal {
    /// Every change goes to the log and to ZooKeeper
    DualWrite,
    /// The same, and every broker runs in KRaft mode
    BrokersInKraftMode,
    /// ZooKeeper is no longer needed
    Finalized,
}

impl WatchGoal {
    fn is_reached(self, stage: CompanionStage) -> bool {
        match self {
            Self::DualWrite => matches!(
                stage,
                CompanionStage::DualWrite | CompanionStage::BrokersInKraftMode | CompanionStage::Finalized
            ),
            Self::BrokersInKraftMode => matches!(stage, CompanionStage::BrokersInKraftMode | CompanionStage::Finalized),
            Self::Finalized => stage == CompanionStage::Finalized,
        }
    }
}

/// Why no later stage can be reached from this one, if that is so.
fn explain_dead_end(stage: CompanionStage) -> Option<&'static str> {
    match stage {
        CompanionStage::RolledBack => Some("the migration was rolled back"),
        CompanionStage::NotMigrating => Some("this log can't be used for a migration"),
        CompanionStage::WaitingForBrokers
        | CompanionStage::Copying
        | CompanionStage::DualWrite
        | CompanionStage::BrokersInKraftMode
        | CompanionStage::ZkGoverned
        | CompanionStage::Finalized => None,
    }
}

/// The result of one look.
struct WatchView {
    /// `None` if it is unknown.
    stage: Option<CompanionStage>,
    lines: Vec<String>,
}

pub(super) async fn run(args: StatusArgs, shell: &Shell) -> VerbResult {
    let interrupt = InterruptSignal::listen()?;
    let zookeeper = args.zookeeper.resolve(shell)?;
    let (mut last, mut answered) = (Vec::new(), Instant::now());
    loop {
        let looking = read_view(&args.controllers, zookeeper.as_ref());
        let view = tokio::select! {
            view = looking => view,
            () = interrupt.wait_until_requested() => return Ok(VerbOutcome::done().field("stage", serde_json::Value::Null)),
        };
        // The first look must succeed. Later ones may fail, for example while a controller restarts.
        let view = match view {
            Err(failure) if last.is_empty() => return Err(failure),
            Err(failure) if args.until.is_some() && answered.elapsed() >= NO_ANSWER_TIMEOUT => {
                return Err(Failure::blocked(format!(
                    "no controller has answered for {} s",
                    NO_ANSWER_TIMEOUT.as_secs()
                ))
                .why(failure.to_string())
                .next("run `status` on a controller's machine: it shows whether the migration was rolled back"));
            }
            Err(failure) => WatchView { stage: None, lines: vec![format!("the state is unknown: {failure}")] },
            Ok(view) => {
                answered = Instant::now();
                view
            }
        };
        let stage = view.stage.map(CompanionStage::name);
        if view.lines != last {
            view.lines.iter().for_each(|line| shell.print_with_time(line));
            let fields = json!({ "stage": stage, "told": &view.lines });
            shell.print_object(true, fields.as_object().cloned().unwrap_or_else(FailureFields::new));
            last = view.lines;
        }
        if let (Some(until), Some(stage)) = (args.until, view.stage) {
            if until.is_reached(stage) {
                return Ok(VerbOutcome::done().field("stage", stage.name()));
            }
            if let Some(why) = explain_dead_end(stage) {
                return Err(Failure::blocked("this stage can no longer be reached")
                    .why(why)
                    .next("for a new migration use a fresh --data-dir, and watch that one")
                    .field("stage", stage.name()));
            }
        }
        tokio::select! {
            () = sleep(LOOK_EVERY) => {}
            () = interrupt.wait_until_requested() => return Ok(VerbOutcome::done().field("stage", stage)),
        }
    }
}

async fn read_view(controllers: &ControllersArgs, zookeeper: Option<&ZooKeeperTarget>) -> Result<WatchView, Failure> {
    if let Some(dir) = directory::open_kafka_directory(controllers)? {
        let report = CompanionReport::read(&dir, zookeeper).await?;
        return Ok(WatchView { stage: Some(report.standing.stage), lines: report.headline() });
    }
    let status = report_one(&controllers.find_leader().await?).await?.report;
    let stage = if status.process.is_none() && is_rolled_back(controllers)? {
        Some(CompanionStage::RolledBack)
    } else {
        stage(&status)
    };
    Ok(WatchView { stage, lines: headline(&status) })
}

/// Whether a rollback is done. It checks all directories, because a controller that was down meanwhile has no seal.
fn is_rolled_back(controllers: &ControllersArgs) -> Result<bool, Failure> {
    let Some(data_dir) = controllers.local() else { return Ok(false) };
    let members = members_in(data_dir).into_iter().map(|member| member.data_dir);
    for dir in members.chain([data_dir.to_owned()]) {
        if RollbackSeal::read(&dir)?.is_some_and(|seal| seal.is_done()) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The stage of a migration by zk2kraft's controllers.
fn stage(status: &StatusReport) -> Option<CompanionStage> {
    if status.zookeeper_may_go {
        return Some(CompanionStage::Finalized);
    }
    Some(match status.driver_state? {
        DriverState::DualWrite
            if status.lag_records == Some(0) && status.brokers.is_empty() && status.modes.are_all_back() =>
        {
            CompanionStage::BrokersInKraftMode
        }
        DriverState::DualWrite if status.lag_records == Some(0) => CompanionStage::DualWrite,
        DriverState::ZkGoverned => CompanionStage::ZkGoverned,
        DriverState::Inactive | DriverState::Blocked => return None,
        DriverState::WaitForControllerQuorum | DriverState::WaitForBrokers => CompanionStage::WaitingForBrokers,
        _ => CompanionStage::Copying,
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
    use data_directory::data_dir::DataDir;
    use data_directory::rollback_seal::ROLLBACK_FILE;
    use diagnostics::ExitStatus;
    use metadata_core::id::NodeId;
    use metadata_core::metadata_version::MetadataVersion;

    use super::*;
    use crate::cli::ZooKeeperArgs;

    #[test]
    fn what_comes_later_counts_as_reached() {
        use CompanionStage::*;
        for (until, reached) in [
            (WatchGoal::DualWrite, &[DualWrite, BrokersInKraftMode, Finalized][..]),
            (WatchGoal::BrokersInKraftMode, &[BrokersInKraftMode, Finalized]),
            (WatchGoal::Finalized, &[Finalized]),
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
                let in_vain = explain_dead_end(stage).is_some();
                assert_eq!(in_vain, matches!(stage, NotMigrating | RolledBack), "{stage:?}");
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_stage_is_not_waited_for_for_ever_once_no_controller_answers() {
        let outer = tempfile::tempdir().unwrap();
        let data_dir = outer.path().join("d");
        DataDir::prepare(&data_dir, NodeId(3000), "c", MetadataVersion::LATEST_PRODUCTION).unwrap();
        let args = StatusArgs {
            controllers: ControllersArgs::from_local_dir(&data_dir),
            zookeeper: ZooKeeperArgs::default(),
            until: Some(WatchGoal::DualWrite),
            follow: true,
            details: false,
            accept: Default::default(),
        };
        let vanishes = async {
            sleep(LOOK_EVERY * 5 / 2).await;
            std::fs::remove_dir_all(&data_dir).unwrap();
        };
        let shell = Shell::new("status", true);
        let (watched, ()) = tokio::join!(tokio::time::timeout(NO_ANSWER_TIMEOUT * 2, run(args, &shell)), vanishes);
        let failure = watched.unwrap().unwrap_err();
        assert_eq!((failure.exit(), failure.what()), (ExitStatus::Blocked, "no controller has answered for 300 s"));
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
        assert!(!is_rolled_back(&ControllersArgs::from_local_dir(&down)).unwrap());
        for data_dir in [sealed, outer.path().to_owned()] {
            let args = StatusArgs {
                controllers: ControllersArgs::from_local_dir(&data_dir),
                zookeeper: ZooKeeperArgs::default(),
                until: Some(WatchGoal::DualWrite),
                follow: true,
                details: false,
                accept: Default::default(),
            };
            let failure = run(args, &Shell::new("status", true)).await.unwrap_err();
            assert_eq!(
                (failure.exit(), failure.reasons()),
                (ExitStatus::Blocked, &["the migration was rolled back".to_owned()][..])
            );
        }
    }
}
