//! `zk2kraft controller rollback`: gives the controller role back, and leaves the brokers to the operator.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use control_protocol::{ControlRequest, RollbackOrder, RollbackReport, ask, describe_rollback, operator};
use controller_engine::audit::AuditLog;
use controller_engine::{PortInterceptor, check_nothing_to_roll_back, inspect_cluster, roll_back_on_disk};
use data_directory::data_dir::DataDir;
use diagnostics::Failure;
use metadata_core::rollback::RollbackStartState;
use metadata_core::shell_command;
use rollout::give_role_back_as_accepted;
use terminal::{Shell, VerbOutcome, VerbResult};

use super::directory;
use super::rollback::RoleReturnArgs;
use crate::cli::{AcceptArgs, ZooKeeperArgs};

/// How to migrate again after a rollback.
const RETRY_HINT: &str = "if the brokers have migration settings, a new migration needs new data directories";

#[derive(clap::Args)]
pub struct ControllerRollbackArgs {
    /// The data directory of a controller on this machine
    #[arg(long, value_name = "DIR")]
    pub(super) data_dir: PathBuf,

    /// Used only if no process holds the directory, because a running controller knows its ZooKeeper
    #[command(flatten)]
    zookeeper: ZooKeeperArgs,

    #[command(flatten)]
    role_return: RoleReturnArgs,
    #[command(flatten)]
    accept: AcceptArgs,
}

pub(crate) async fn run(
    args: ControllerRollbackArgs,
    interceptor: Option<Arc<dyn PortInterceptor>>,
    shell: &Shell,
) -> VerbResult {
    let attempt = async |despite_brokers| give_role_back(&args, despite_brokers, interceptor.clone(), shell).await;
    let report = give_role_back_as_accepted(&args.accept.flag_only(), attempt).await?;
    conclude(&report, &format_recheck_command(&args.data_dir, &args.zookeeper, &report), shell)
}

/// Asks the controller, or does the work itself if none runs.
async fn give_role_back(
    args: &ControllerRollbackArgs,
    despite_brokers: bool,
    interceptor: Option<Arc<dyn PortInterceptor>>,
    shell: &Shell,
) -> Result<RollbackReport, Failure> {
    let path = &args.data_dir;
    let RoleReturnArgs { dry_run, election_seconds, .. } = args.role_return;
    let request = ControlRequest::Rollback { dry_run, election_seconds, despite_brokers };
    if let Some(report) = ask(path, &request, |_| {}).await? {
        return Ok(report);
    }

    let mut options = directory::build_options(&args.zookeeper, path, shell)?;
    options.interceptor = interceptor;
    let Some(data_dir) = DataDir::read(path)? else {
        let cluster = inspect_cluster(options.connector.as_ref()).await?;
        return check_nothing_to_roll_back(&options, &cluster.cluster_id, path).await;
    };
    let order = RollbackOrder { dry_run, election_max: Duration::from_secs(election_seconds), despite_brokers };
    AuditLog::of(path).record_around(Some(operator()), &request, roll_back_on_disk(options, data_dir, order)).await
}

/// The command that checks the result of a rollback. It names the ZooKeeper, because no controller runs any longer that
/// knows it.
fn format_recheck_command(path: &Path, zookeeper: &ZooKeeperArgs, report: &RollbackReport) -> String {
    let command = shell_command!("zk2kraft controller rollback --data-dir {} --zookeeper {}", path, report.zookeeper);
    match &zookeeper.zookeeper_config {
        Some(file) => format!("`{}`", shell_command!("{} --zookeeper-config {}", command, file)),
        None => {
            format!(
                "`{command}`, with a controller's file as --zookeeper-config if ZooKeeper requires TLS or authentication"
            )
        }
    }
}

/// The outcome, or a failure if the cluster is not healthy.
fn conclude(report: &RollbackReport, recheck_command: &str, shell: &Shell) -> VerbResult {
    let fields = terminal::fields_of(report);
    if report.troubles.is_empty() {
        let mut outcome = VerbOutcome::done();
        for line in describe_rollback(report) {
            outcome = outcome.add_line(line);
        }
        return Ok(outcome.add_line(summarize(report)).fields(fields));
    }

    for line in describe_rollback(report) {
        shell.print_line(line);
    }
    let failure = Failure::failed("the controller role was given back, but the cluster is not healthy")
        .whys(report.troubles.clone());
    let first_step = match report.elected {
        None => "start a broker in ZooKeeper mode, or restart one: it is elected when it registers",
        Some(_) => {
            "start each broker that is down, and give the controller time to start: it logs `Ready to serve as the new controller`"
        }
    };
    let failure = failure.next(first_step).next(format!("then check again: {recheck_command}"));
    Err(failure.fields(fields))
}

fn summarize(report: &RollbackReport) -> String {
    if report.dry_run {
        let summary = if report.rolled_back {
            "already rolled back: nothing is left to do"
        } else {
            "this is the plan; nothing was written to ZooKeeper"
        };
        return summary.to_owned();
    }
    if !report.rolled_back {
        return "there is nothing to roll back: ZooKeeper holds no trace of a migration".to_owned();
    }

    if report.wrote {
        format!("rolled back; {RETRY_HINT}")
    } else if report.start_state != RollbackStartState::NothingTaken {
        format!("already rolled back; {RETRY_HINT}")
    } else if report.data_dir.is_some() {
        format!("there was nothing to roll back, and the data directory is sealed; {RETRY_HINT}")
    } else {
        format!("there was nothing to roll back; {RETRY_HINT}")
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
        let again = format_recheck_command(Path::new("/my dir"), &ZooKeeperArgs::default(), &report);
        let failure = conclude(&report, &again, &Shell::new("rollback", true)).unwrap_err();
        assert_eq!(failure.exit(), ExitStatus::Failed);
        assert!(failure.lines().join("\n").contains("within 30.0 s"));
        // The controller that knew the ZooKeeper has ended.
        let command = "`zk2kraft controller rollback --data-dir '/my dir' --zookeeper zk:1/kafka`";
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
