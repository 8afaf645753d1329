//! `zk2kraft step finalize`: the migration's last step.

use std::path::Path;
use std::sync::Arc;

use checks::{AcceptedFindings, Code};
use control_protocol::{ControlRequest, FinalizeReport, operator};
use controller::audit::AuditLog;
use controller::{Controller, ControllerOptions, inspect_cluster};
use data_directory::data_dir::DataDir;
use data_directory::on_disk::LogOnDisk;
use deployment::fleet::{ControllersArgs, RequestOutcome};
use deployment::setup::MigrationSetup;
use diagnostics::Failure;
use metadata_core::record::ZkMigrationState;
use rollout::RolloutOptions;
use rollout::wording::describe_finalization;
use terminal::{InterruptSignal, Shell, VerbOutcome, VerbResult, confirm};

use super::directory;
use crate::cli::{AcceptArgs, ZooKeeperArgs};
use crate::follow::{FollowEnd, FollowGoal, follow};
use crate::ports::MachinePorts;

#[derive(clap::Args)]
pub struct FinalizeArgs {
    #[command(flatten)]
    pub(super) controllers: ControllersArgs,

    /// Used only if no process holds the directory, because a running controller knows its ZooKeeper
    #[command(flatten)]
    zookeeper: ZooKeeperArgs,

    #[command(flatten)]
    accept: AcceptArgs,

    /// Check everything, show what would be done, and let the migration go on
    #[arg(long)]
    dry_run: bool,

    /// Don't ask for confirmation; required if standard input is not a terminal
    #[arg(long, conflicts_with = "dry_run")]
    yes: bool,
}

impl FinalizeArgs {
    fn list_accepted(&self) -> AcceptedFindings {
        self.accept.with_file(self.controllers.from_file.as_deref())
    }
}

pub(crate) async fn run(args: FinalizeArgs, shell: &Shell) -> VerbResult {
    let interrupt = InterruptSignal::listen()?;
    let leaves_brokers = args.list_accepted().covers_all(Code::BrokerLeftBehind);
    let setup = args.controllers.from_file.as_ref().filter(|_| !leaves_brokers);
    let setup = setup.map(|_| MigrationSetup::require().map(|it| args.accept.add_to(it)));
    let setup = setup.transpose()?;
    let ports = setup.as_ref().map(|it| MachinePorts::new(it, interrupt.clone(), shell));
    let rollout = ports.as_ref().map(|it| it.begin(RolloutOptions::default()));
    let mut report = attempt(&args, !args.yes || rollout.is_some(), &interrupt, shell).await?;
    if let Some(checked) = &report.checked {
        if let Some(rollout) = &rollout {
            rollout.survey().await.require_brokers_in_kraft_mode()?;
            interrupt.run_unless_requested(rollout.show_last_roll_call()).await?;
        }
        let mut lines = describe_finalization(checked);
        lines.extend(
            leaves_brokers
                .then(|| "WARNING: brokers that are not in KRaft mode will no longer get any metadata, and no roll call of the clients is taken".to_owned()),
        );
        if args.dry_run {
            let outcome = lines.into_iter().fold(VerbOutcome::done(), VerbOutcome::add_line);
            return Ok(outcome
                .add_line("This was a dry run: nothing was finalized.")
                .fields(terminal::fields_of(&report)));
        }
        if !args.yes {
            lines.iter().for_each(|line| shell.note(line));
            interrupt.run_unless_requested(confirm("Type yes to finalize it:", "nothing was finalized", shell)).await?;
        }
        if let Some(rollout) = &rollout {
            interrupt.run_unless_requested(rollout.prepare_finalization()).await?;
        }
        // Everything is checked again, because the question may have been on the screen for an hour.
        report = attempt(&args, false, &interrupt, shell).await?;
    }
    let said = if report.already { "already finalized" } else { "finalized" };
    let outcome = VerbOutcome::done()
        .add_line(format!("{said}: the log is in state POST_MIGRATION and ends at offset {}", report.end_offset))
        .add_line("ZooKeeper is no longer written to and can be shut down. This cannot be undone.");
    let fields = terminal::fields_of(&report);
    Ok(outcome.fields(fields))
}

/// Finalizes the migration, or only checks that it can be.
async fn attempt(
    args: &FinalizeArgs,
    dry_run: bool,
    interrupt: &InterruptSignal,
    shell: &Shell,
) -> Result<FinalizeReport, Failure> {
    let accepted = args.list_accepted();
    let request =
        if dry_run { ControlRequest::CheckFinalize { accepted } } else { ControlRequest::Finalize { accepted } };
    let leader = interrupt.run_unless_requested(args.controllers.find_leader()).await?;
    // Ctrl-C does not stop the controller, so its answer is awaited.
    match leader.ask_if_running(&request, |_| {}).await? {
        RequestOutcome::Answer(report) => Ok(report),
        RequestOutcome::NotRunning(data_dir) => {
            let opened = directory::open(data_dir)?;
            if let Some(report) = check_log_alone(data_dir).await? {
                return Ok(report);
            }
            if dry_run {
                return Err(Failure::blocked(format!("no controller runs in {}", data_dir.display()))
                    .why("checking needs one, and one that starts writes to ZooKeeper")
                    .next("start the controller, then run this again; or finalize without a question, with --yes"));
            }
            AuditLog::of(data_dir)
                .record_around(Some(operator()), &request, finalize_standalone(args, opened, interrupt, shell))
                .await
        }
    }
}

/// Judges by the log alone where that is enough: a finalized migration needs no ZooKeeper, and one that has copied
/// nothing is refused, because an operator who runs `finalize` does not expect it to start a migration.
async fn check_log_alone(data_dir: &Path) -> Result<Option<FinalizeReport>, Failure> {
    let Ok(log) = LogOnDisk::read_async(data_dir, None).await else {
        // Torn or damaged: opening it for writing repairs it, or fails with the reason.
        return Ok(None);
    };
    assess(log.image.zk_migration_state(), log.end.end_offset.0)
}

fn assess(state: ZkMigrationState, end_offset: i64) -> Result<Option<FinalizeReport>, Failure> {
    match state {
        ZkMigrationState::PostMigration => Ok(Some(FinalizeReport { end_offset, already: true, checked: None })),
        ZkMigrationState::Migration => Ok(None),
        ZkMigrationState::None | ZkMigrationState::PreMigration | ZkMigrationState::Zk => {
            Err(Failure::blocked("there is no migration to finalize")
                .why(format!("the log is in state {state}: nothing was copied into it"))
                .next("start the controllers first; finalize once it dual-writes and all brokers run in KRaft mode"))
        }
    }
}

/// Runs a controller until ZooKeeper has everything, and the log has the end of the migration.
async fn finalize_standalone(
    args: &FinalizeArgs,
    data_dir: DataDir,
    interrupt: &InterruptSignal,
    shell: &Shell,
) -> Result<FinalizeReport, Failure> {
    let zookeeper = directory::require_zookeeper(&args.zookeeper, &data_dir.path, shell).await?;
    let seen = interrupt.run_unless_requested(inspect_cluster(zookeeper.connector.as_ref())).await?;
    directory::check_same_cluster(&data_dir, &seen)?;
    let options = ControllerOptions::new(Arc::clone(&zookeeper.connector), zookeeper.settings.clone());
    let controller = Controller::start(options, data_dir).await?;
    let finalized = async {
        match follow(&controller, FollowGoal::DualWrite, seen.topics, interrupt, shell).await? {
            FollowEnd::Interrupted | FollowEnd::RolledBack | FollowEnd::HandedOver => {
                Err(Failure::failed("interrupted").why("nothing was finalized"))
            }
            FollowEnd::Reached | FollowEnd::Finalized => controller.finalize(&args.list_accepted()).await,
        }
    };
    let finalized = finalized.await;
    let stopped = controller.stop().await;
    let report = finalized?;
    stopped?;
    Ok(report)
}

#[cfg(test)]
mod tests {
    use diagnostics::ExitStatus;
    use metadata_core::id::NodeId;
    use metadata_core::metadata_version::MetadataVersion;

    use super::*;

    #[test]
    fn the_log_alone_says_what_is_over_and_what_has_not_begun() {
        let judged = |state| assess(state, 7).map_err(|failure| failure.exit());
        assert_eq!(
            judged(ZkMigrationState::PostMigration),
            Ok(Some(FinalizeReport { end_offset: 7, already: true, checked: None }))
        );
        assert_eq!(judged(ZkMigrationState::Migration), Ok(None));
        for state in [ZkMigrationState::None, ZkMigrationState::PreMigration] {
            assert_eq!(judged(state), Err(ExitStatus::Blocked), "{state}");
        }
    }

    /// This needs no ZooKeeper.
    #[tokio::test]
    async fn a_directory_without_a_migration_is_refused_before_anything_starts() {
        let outer = tempfile::tempdir().unwrap();
        let data_dir = outer.path().join("d");
        DataDir::prepare(&data_dir, NodeId(3000), "cluster", MetadataVersion::V3_9_IV0).unwrap();
        let args = FinalizeArgs {
            controllers: ControllersArgs::from_local_dir(&data_dir),
            zookeeper: ZooKeeperArgs::default(),
            accept: AcceptArgs::default(),
            dry_run: false,
            yes: true,
        };
        let refused = run(args, &Shell::new("finalize", true)).await.unwrap_err();
        assert_eq!(refused.exit(), ExitStatus::Blocked, "{refused}");
    }
}
