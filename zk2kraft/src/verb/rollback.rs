//! `zk2kraft rollback`: gives ZooKeeper back to its brokers.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use control_protocol::{ControlRequest, RollbackOrder, RollbackReport, operator};
use controller::audit::AuditLog;
use controller::control::ProgressReporter;
use controller::{ControllerOptions, PortInterceptor, check_nothing_to_roll_back, inspect_cluster, roll_back_on_disk};
use data_directory::data_dir::DataDir;
use deployment::fleet::{ControllerTarget, ControllersArgs, RequestOutcome};
use deployment::setup::MigrationSetup;
use diagnostics::Failure;
use metadata_core::rollback::RollbackStage;
use metadata_core::shell_command;
use rollout::{RolloutOptions, give_role_back_as_accepted};
use terminal::wording::describe_rollback;
use terminal::{InterruptSignal, Shell, VerbOutcome, VerbResult};

use super::directory;
use crate::cli::{AcceptArgs, ZooKeeperArgs};
use crate::companion;
use crate::ports::MachinePorts;

/// How long to wait for an election by default, in seconds.
const ELECTION_SECONDS: u64 = 30;

/// How to migrate again after a rollback.
const RETRY_HINT: &str = "for a new migration use new data directories, unless the brokers have no migration settings";
const KAFKA_RETRY_HINT: &str = "never start those controllers again, because they would migrate again from their old log: delete their metadata \
                           directories, and format them again for a new migration; on brokers before Kafka 3.7.1 delete __cluster_metadata-0, too, while they are stopped";

#[derive(clap::Args)]
pub struct RollbackArgs {
    #[command(flatten)]
    pub(super) controllers: ControllersArgs,

    /// Used only if no process holds the directory, because a running controller knows its ZooKeeper
    #[command(flatten)]
    zookeeper: ZooKeeperArgs,

    /// Print the plan, with the conditions before and after each step, and change nothing in ZooKeeper
    #[arg(long)]
    dry_run: bool,

    /// How long to wait for the live brokers to elect a controller, in seconds (at most an hour)
    #[arg(long, default_value_t = ELECTION_SECONDS, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(0..=3600))]
    election_seconds: u64,

    #[command(flatten)]
    accept: AcceptArgs,
    /// How long a broker may take, in seconds, until it is back and everything is in sync
    #[arg(long, value_name = "SECONDS", default_value_t = 1800, conflicts_with = "data_dir")]
    within: u64,
    /// Don't ask for confirmation; required if standard input is not a terminal
    #[arg(long, conflicts_with = "data_dir")]
    yes: bool,
}

/// Takes the cluster of `zk2kraft.toml` back, with its brokers.
async fn roll_back_cluster(args: &RollbackArgs, shell: &Shell) -> VerbResult {
    let (dry_run, setup) = (args.dry_run, args.accept.add_to(MigrationSetup::require()?));
    let ports = MachinePorts::new(&setup, InterruptSignal::listen()?, shell);
    let rollout = ports.begin(RolloutOptions {
        is_confirmed: args.yes,
        within: Duration::from_secs(args.within),
        election_timeout: Duration::from_secs(args.election_seconds),
        ..RolloutOptions::default()
    });
    let line = match dry_run {
        true => rollout.check_rollback().await.map(|()| "this was a dry run: nothing was changed".to_owned())?,
        false => rollout.roll_back().await?,
    };
    Ok(VerbOutcome::done()
        .field("dry_run", dry_run)
        .field("rolled_back", !dry_run)
        .field("returned", rollout.list_restarted())
        .add_line(line))
}

pub(crate) async fn run(
    args: RollbackArgs,
    interceptor: Option<Arc<dyn PortInterceptor>>,
    shell: &Shell,
) -> VerbResult {
    if args.controllers.from_file.is_some() {
        return roll_back_cluster(&args, shell).await;
    }
    let attempt =
        async |despite_brokers| roll_back_controllers(&args, despite_brokers, interceptor.clone(), shell).await;
    give_role_back_as_accepted(&args.accept.with_file(None), attempt).await
}

/// Only gives the controller role back, and leaves the brokers to the operator.
async fn roll_back_controllers(
    args: &RollbackArgs,
    despite_brokers: bool,
    interceptor: Option<Arc<dyn PortInterceptor>>,
    shell: &Shell,
) -> VerbResult {
    let RollbackArgs { dry_run, election_seconds, .. } = *args;
    let order = RollbackOrder { dry_run, election_max: Duration::from_secs(election_seconds), despite_brokers };
    if let Some(dir) = directory::open_kafka_directory(&args.controllers)? {
        let zookeeper = args.zookeeper.open(shell)?;
        let (reporter, _reports) = ProgressReporter::new();
        let report = companion::roll_back(&dir, &zookeeper, order, &reporter).await?;
        return conclude(
            &report,
            KAFKA_RETRY_HINT,
            &format_recheck_command(&args.controllers.data_dir, args, &report),
            shell,
        );
    }
    let leader = args.controllers.find_leader().await?;
    let request = ControlRequest::Rollback { dry_run, election_seconds, despite_brokers };
    let report = match leader.ask_if_running(&request, |_| {}).await? {
        RequestOutcome::Answer(report) => report,
        RequestOutcome::NotRunning(path) => {
            roll_back_standalone(path, &request, order, args, interceptor, shell).await?
        }
    };
    let look_again = match &leader {
        ControllerTarget::Local(path) => format_recheck_command(path, args, &report),
        ControllerTarget::Remote { host, .. } => {
            let path = Path::new(report.data_dir.as_deref().unwrap_or("DIR"));
            format!("on {host}, {}", format_recheck_command(path, args, &report))
        }
    };
    conclude(&report, RETRY_HINT, &look_again, shell)
}

/// The command that checks the result of a rollback. It names the ZooKeeper, because no controller runs any longer that
/// knows it.
fn format_recheck_command(path: &Path, args: &RollbackArgs, report: &RollbackReport) -> String {
    let command = shell_command!("zk2kraft rollback --data-dir {} --zookeeper {}", path, report.zookeeper);
    match &args.zookeeper.zookeeper_config {
        Some(file) => format!("`{}`", shell_command!("{} --zookeeper-config {}", command, file)),
        None => {
            format!(
                "`{command}`, with a controller's file as --zookeeper-config if ZooKeeper requires TLS or authentication"
            )
        }
    }
}

/// Rolls back without a controller.
async fn roll_back_standalone(
    path: &Path,
    request: &ControlRequest,
    order: RollbackOrder,
    args: &RollbackArgs,
    interceptor: Option<Arc<dyn PortInterceptor>>,
    shell: &Shell,
) -> Result<RollbackReport, Failure> {
    let zookeeper = directory::require_zookeeper(&args.zookeeper, path, shell).await?;
    let seen = inspect_cluster(zookeeper.connector.as_ref()).await?;
    let mut options = ControllerOptions::new(Arc::clone(&zookeeper.connector), zookeeper.settings.clone());
    options.interceptor = interceptor;
    let Some(data_dir) = DataDir::read(path)? else {
        return check_nothing_to_roll_back(&options, &seen.cluster_id, path).await;
    };
    directory::check_same_cluster(&data_dir, &seen)?;
    AuditLog::of(path).record_around(Some(operator()), request, roll_back_on_disk(options, data_dir, order)).await
}

/// The outcome, or a failure if the cluster is not healthy.
fn conclude(report: &RollbackReport, retry_hint: &str, look_again: &str, shell: &Shell) -> VerbResult {
    let fields = terminal::fields_of(report);
    if report.troubles.is_empty() {
        let outcome = describe_rollback(report)
            .into_iter()
            .fold(VerbOutcome::done(), VerbOutcome::add_line)
            .add_line(verdict(report, retry_hint));
        return Ok(outcome.fields(fields));
    }
    for line in describe_rollback(report) {
        shell.print_line(line);
    }
    let failure = Failure::failed("the controller role was given back, but the cluster is not healthy")
        .whys(report.troubles.clone());
    let first = match report.elected {
        None => "start a broker in ZooKeeper mode, or restart one: it is elected when it registers",
        Some(_) => {
            "start each broker that is down, and give the controller time to start: it logs `Ready to serve as the new controller`"
        }
    };
    let failure = failure.next(first).next(format!("then check again: {look_again}"));
    Err(failure.fields(fields))
}

fn verdict(report: &RollbackReport, retry_hint: &str) -> String {
    match (report.dry_run, report.rolled_back, report.wrote) {
        (true, true, _) => "already rolled back: nothing is left to do".to_owned(),
        (true, false, _) => "this is the plan; nothing was written to ZooKeeper".to_owned(),
        (false, true, true) => format!("rolled back; {retry_hint}"),
        (false, true, false) if report.stage == RollbackStage::NothingTaken && report.data_dir.is_none() => {
            format!("there was nothing to roll back; {retry_hint}")
        }
        (false, true, false) if report.stage == RollbackStage::NothingTaken => {
            format!("there was nothing to roll back, and the data directory is sealed; {retry_hint}")
        }
        (false, true, false) => format!("already rolled back; {retry_hint}"),
        (false, false, _) => "there is nothing to roll back: ZooKeeper holds no trace of a migration".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use diagnostics::ExitStatus;
    use terminal::wording::FailureText as _;

    use super::*;

    #[test]
    fn a_cluster_without_a_controller_is_a_failure_that_says_how_long() {
        let report = RollbackReport {
            rolled_back: true,
            wrote: true,
            zookeeper: "zk:1/kafka".to_owned(),
            troubles: vec!["no broker became the controller within 30.0 s, though 2 are alive".to_owned()],
            ..RollbackReport::default()
        };
        let args = RollbackArgs {
            accept: AcceptArgs::default(),
            controllers: ControllersArgs::from_local_dir(Path::new("/my dir")),
            zookeeper: ZooKeeperArgs::default(),
            dry_run: false,
            election_seconds: 30,
            within: 1,
            yes: false,
        };
        let again = format_recheck_command(&args.controllers.data_dir, &args, &report);
        let failure = conclude(&report, RETRY_HINT, &again, &Shell::new("rollback", true)).unwrap_err();
        assert_eq!(failure.exit(), ExitStatus::Failed);
        assert!(failure.lines().join("\n").contains("within 30.0 s"));
        // The controller that knew the ZooKeeper has ended.
        let command = "`zk2kraft rollback --data-dir '/my dir' --zookeeper zk:1/kafka`";
        assert!(failure.lines().join("\n").contains(command), "{:?}", failure.lines());
        assert_eq!(failure.to_object()["rolled_back"], true);
    }

    #[test]
    fn the_fields_stand_in_the_reference() {
        let value = serde_json::to_value(RollbackReport::default()).unwrap();
        let fields: Vec<String> = value.as_object().unwrap().keys().cloned().collect();
        crate::documents::assert_fields_are_documented(fields.iter().map(String::as_str));
    }
}
