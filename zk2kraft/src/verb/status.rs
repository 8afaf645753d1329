//! `zk2kraft status`: the state of a migration, from its process or from its directory.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use control_protocol::{BrokerModes, ControlRequest, NOT_RUNNING, StatusReport};
use controller::describe_rollback_seal;
use data_directory::data_dir::{DataDir, describe_holder};
use data_directory::hand_over::is_handed_over;
use data_directory::on_disk::{LogOnDisk, is_torn_end};
use deployment::fleet::{ControllerTarget, ControllersArgs, MemberView, RequestOutcome, members_in, query_fleet};
use deployment::setup::MigrationSetup;
use diagnostics::{Failure, run_blocking};
use metadata_core::id::TimestampMs;
use metadata_core::record::ZkMigrationState;
use migration::DriverState;
use rollout::RolloutOptions;
use terminal::wording::describe_status;
use terminal::{InterruptSignal, Shell, VerbOutcome, VerbResult, fields_of};

use super::{directory, watch};
use crate::cli::{AcceptArgs, ZooKeeperArgs};
use crate::companion::CompanionReport;
use crate::ports::MachinePorts;

#[derive(clap::Args)]
pub struct StatusArgs {
    #[command(flatten)]
    pub(super) controllers: ControllersArgs,

    /// Used only for Kafka's own controllers, because zk2kraft's know their ZooKeeper
    #[command(flatten)]
    pub(super) zookeeper: ZooKeeperArgs,
    /// Show it again whenever it changes, until Ctrl-C
    #[arg(long)]
    pub(super) follow: bool,
    /// Show all that the active controller reports, in place of the stages. With --data-dir that is all there is
    #[arg(long)]
    pub(super) details: bool,
    /// Follow the active controller, and exit with code 0 once it has reached this state
    #[arg(long, value_name = "STATE")]
    pub(super) until: Option<watch::WatchGoal>,
    #[command(flatten)]
    pub(super) accept: AcceptArgs,
}

/// The pause between two screens. Each costs a login or two on every machine.
const LOOK_EVERY: Duration = Duration::from_secs(5);

/// The stages of the migration in `zk2kraft.toml`.
async fn show_stages(follows: bool, accept: &AcceptArgs, shell: &Shell) -> VerbResult {
    let (setup, interrupt) = (accept.add_to(MigrationSetup::require()?), InterruptSignal::listen()?);
    let ports = MachinePorts::new(&setup, interrupt.clone(), shell);
    let (rollout, mut last) = (ports.begin(RolloutOptions::default()), Vec::new());
    let showing = async {
        loop {
            let survey = rollout.survey().await;
            let (mut lines, controller) = (rollout.describe(&survey), survey.require_controller());
            let outcome = VerbOutcome::done()
                .fields(survey.controllers.newest_status().map(fields_of).unwrap_or_default())
                .field("stage", survey.stage())
                .field("warning_codes", survey.list_warning_codes())
                .field("clients", survey.roll().map(|it| &it.clients))
                .field("can_be_undone", survey.controllers.can_be_undone());
            if !follows || survey.stage().is_none() {
                lines.iter().for_each(|line| shell.print_line(line));
                let clients = rollout.inquire_about_clients(&survey).await;
                let outcome = outcome.field("roll_call", rollout.read_latest_roll_call());
                return match controller.and(clients) {
                    Ok(()) => Ok(outcome),
                    Err(failure) => Err(failure.fields(outcome.into_fields().unwrap_or_default())),
                };
            }
            lines.extend(controller.as_ref().err().map(|failure| format!("WARNING: {failure}")));
            if lines != last {
                shell.print_with_time("");
                lines.iter().for_each(|line| shell.print_line(line));
                shell.print_object(controller.is_ok(), outcome.into_fields().unwrap_or_default());
                last = lines;
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    };
    tokio::select! {
        shown = showing => shown,
        () = interrupt.wait_until_requested() => Ok(VerbOutcome::printed()),
    }
}

pub(crate) async fn run(args: StatusArgs, shell: &Shell) -> VerbResult {
    if args.controllers.from_file.is_some() && !args.details && args.until.is_none() {
        return show_stages(args.follow, &args.accept, shell).await;
    }
    if args.follow || args.until.is_some() {
        return watch::run(args, shell).await;
    }
    if let Some(dir) = directory::open_kafka_directory(&args.controllers)? {
        let report = CompanionReport::read(&dir, args.zookeeper.resolve(shell)?.as_ref()).await?;
        let outcome = report.lines().into_iter().fold(VerbOutcome::done(), VerbOutcome::add_line);
        return Ok(outcome.fields(fields_of(&report)));
    }
    if let Some(folder) = args.controllers.local().filter(|folder| !members_in(folder).is_empty()) {
        return report_all(folder).await;
    }
    let status = report_one(&args.controllers.find_leader().await?).await?;
    if let Some(torn) = status.torn {
        shell.note(torn);
    }
    let status = status.report;
    let outcome = describe_status(&status, TimestampMs::from(SystemTime::now()).0)
        .into_iter()
        .fold(VerbOutcome::done(), VerbOutcome::add_line);
    Ok(outcome.fields(fields_of(&status)))
}

/// The status of one of zk2kraft's controllers.
pub(super) struct ControllerStatus {
    pub(super) report: StatusReport,
    /// A note that the end of the log is torn, if it is.
    torn: Option<&'static str>,
}

/// The status of one of zk2kraft's controllers: from its process or, if none runs, from its directory.
pub(super) async fn report_one(controller: &ControllerTarget) -> Result<ControllerStatus, Failure> {
    match controller.ask_if_running(&ControlRequest::Status, |_| {}).await? {
        RequestOutcome::Answer(report) => Ok(ControllerStatus { report, torn: None }),
        RequestOutcome::NotRunning(data_dir) => read_from_disk(data_dir).await,
    }
}

/// The status of several controllers on this machine: a line for each, and the leader's in full.
async fn report_all(folder: &Path) -> VerbResult {
    let view = query_fleet(folder).await;
    let leader = view.leader();
    let others = view.lines_without(leader.map(|(id, _)| id));
    let mut outcome = others.into_iter().fold(VerbOutcome::done(), VerbOutcome::add_line);
    let controllers: Vec<_> = view.members.iter().map(|(id, member)| member_fields(id.0, member)).collect();
    outcome = outcome.field("members", controllers);
    let Some((id, status)) = leader else {
        return Ok(outcome.field("leader", serde_json::Value::Null));
    };
    outcome = outcome.add_line("").field("leader", id.0);
    outcome = describe_status(status, TimestampMs::from(SystemTime::now()).0)
        .into_iter()
        .fold(outcome, VerbOutcome::add_line);
    Ok(outcome.fields(fields_of(status)))
}

fn member_fields(id: i32, member: &MemberView) -> serde_json::Value {
    let (driver_state, log_end_offset) = match member {
        MemberView::Answers(status) => (status.driver_state, Some(status.log_end_offset)),
        _ => (None, None),
    };
    serde_json::json!({
        "id": id, "driver_state": driver_state.map_or(NOT_RUNNING, DriverState::name), "log_end_offset": log_end_offset, "word": member.describe(),
    })
}

/// The status as far as the directory shows it.
async fn read_from_disk(data_dir: &Path) -> Result<ControllerStatus, Failure> {
    let found = read(data_dir.to_owned()).await?;
    let (DataDir { node_id, cluster_id, path, .. }, log) = found;
    let damage = damage_of(&log, &path);
    let torn = (log.damage.is_some() && damage.is_none())
        .then_some("the end of the log is torn, as after a kill: the controller repairs it at its next start");
    let image = &log.image;
    let report = StatusReport {
        driver_state: None,
        migration_state: image.zk_migration_state(),
        reason: Some(match (describe_holder(&path), describe_rollback_seal(&path)) {
            (_, None) if is_handed_over(&path) => {
                "handed over: Apache Kafka's controller continues with this log".to_owned()
            }
            (None, Some(sealed)) => sealed,
            (Some(_), _) => {
                "a process holds this data directory and does not answer: it is starting or stopping".to_owned()
            }
            (None, None) => {
                "no controller answers for this data directory: start it with `zk2kraft step controller FILE`"
                    .to_owned()
            }
        }),
        zookeeper_may_go: image.zk_migration_state() == ZkMigrationState::PostMigration,
        cluster_id,
        node_id: node_id.0,
        data_dir: path.display().to_string(),
        metadata_version: image.features().metadata_version().map(|version| version.to_string()),
        log_end_offset: log.end.end_offset.0,
        log_epoch: log.end.epoch.0,
        topics: image.topics().len() as u64,
        partitions: image.topics().partition_count() as u64,
        modes: BrokerModes::of(image),
        ..StatusReport::default()
    };
    match damage {
        None => Ok(ControllerStatus { report, torn }),
        Some(failure) => {
            let fields = fields_of(&report);
            Err(failure.fields(fields))
        }
    }
}

/// The damage that keeps a log from being read to its end; `None` if only its end is torn, as after a kill.
pub(super) fn damage_of(log: &LogOnDisk, data_dir: &Path) -> Option<Failure> {
    let damage = log.damage.as_ref().filter(|damage| !is_torn_end(damage))?;
    let path = data_dir.display();
    Some(Failure::damaged(format!("the log in {path} can't be read to its end")).because(damage).next(format!(
        "`zk2kraft tool dump-log {path}` shows what is intact; continue with the newest intact copy of the directory"
    )))
}

async fn read(data_dir: PathBuf) -> Result<(DataDir, LogOnDisk), Failure> {
    let reading = move || Ok((directory::open(&data_dir)?, LogOnDisk::read(&data_dir, None)?));
    run_blocking("the data directory was not read", reading).await
}
