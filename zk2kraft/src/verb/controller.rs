//! `zk2kraft controller run`: runs a controller in the foreground.

use std::path::PathBuf;
use std::sync::Arc;

use clap::ValueEnum;
use control_protocol::StatusReport;
use controller::command_line::{build_controller, has_relays, inspect};
use controller::{ControllerConfig, RunOptions};
use controller_engine::{ControllerEnd, PortInterceptor, RunningController, peak_resident_bytes};
use data_directory::hand_over::KAFKA_PROPERTIES;
use diagnostics::Failure;
use serde_json::Value;
use terminal::wording::{describe_completeness, name_state};
use terminal::{InterruptSignal, Shell, VerbOutcome, VerbResult};

use crate::cli::raise_open_files_limit;
use crate::follow::{FollowEnd, FollowGoal, follow, manifest};

/// The field in the final JSON object that shows that the controller has handed over.
const HANDED_OVER: &str = "handed_over";

/// The field in the final JSON object that shows that the migration was rolled back.
const ROLLED_BACK: &str = "rolled_back";

const ASKED_FOR_ROLLBACK: &str =
    "`rollback` was requested, or the brokers did not work with the controllers after the takeover";

/// How an interrupted migration continues.
const GO_ON: &str = "to continue, run the same command again";

/// What to do after a rollback.
fn advise_after_rollback(config: &ControllerConfig) -> String {
    let next = if has_relays(config) { "run the same command again" } else { "set log.dirs to a new directory" };
    format!("the brokers have their own controller again; to try again, {next}")
}

#[derive(clap::Args)]
pub struct ControllerArgs {
    /// The controller's file, with Kafka's keys such as node.id and log.dirs, and ours: see docs/reference/cli/controller.md
    #[arg(value_name = "FILE")]
    file: PathBuf,

    /// Take over even if no controller will serve the brokers that are alive or have replicas
    ///
    /// Their partitions get no new leaders then. Meant for rehearsals on a copy of the ZooKeeper, never for a cluster
    /// in use.
    #[arg(long)]
    unserved_brokers: bool,

    /// Take over ZooKeeper even if it had another controller since this log was last written to it (state ZK_GOVERNED)
    ///
    /// The log first takes over the leaders, ISRs and new topics of that controller, and no broker is served until
    /// then. Topics that it deleted come back; if the brokers have migration settings, its changes of settings are lost. Give it to all
    /// controllers, and remove it afterwards: each process uses it once, if it leads within an hour of its start.
    #[arg(long)]
    overrule_zk_governed: bool,

    /// With --overrule-zk-governed: go on even if a partition may have had two leaders, of which one then loses messages
    #[arg(long, requires = "overrule_zk_governed")]
    despite_loss: bool,

    /// Exit with code 0 once this state is reached: dual-write, when ZooKeeper has everything
    #[arg(long, value_name = "STATE")]
    until: Option<UntilState>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum UntilState {
    /// State DUAL_WRITE, and ZooKeeper lacks nothing
    DualWrite,
}

pub(crate) async fn run(
    args: ControllerArgs,
    interceptor: Option<Arc<dyn PortInterceptor>>,
    shell: &Shell,
) -> VerbResult {
    let interrupt = InterruptSignal::listen()?;
    raise_open_files_limit();
    loop {
        let config = ControllerConfig::read(&args.file).map_err(controller::Failure::into_diagnosis)?;
        let mut options = build_controller(config.clone(), interceptor.clone());
        options.unserved_brokers = args.unserved_brokers;
        options.overrule_zk_governed = args.overrule_zk_governed;
        options.accepts_loss = args.despite_loss;
        let started = attach_terminal(options, &interrupt, shell).start().await;
        let handle = started.map_err(controller::Failure::into_diagnosis)?;
        let controller = inspect(&handle);

        let follow_end = run_until_stopped(&args, &config, controller, &interrupt, shell).await;
        let (last_status, stopped) = controller.stop_with_status().await;
        let follow_end = follow_end.map_err(|failure| with_status(failure, &last_status))?;
        stopped?;
        if follow_end != FollowEnd::Ended(ControllerEnd::TrialOver) || args.until.is_some() {
            return build_final_outcome(&args, &config, follow_end, &last_status);
        }
        shell.print_line("the trial is over, and the brokers have their own controller again; waiting with a new log");
    }
}

/// Prints the notes of the start, and lets Ctrl-C stop the controller, even while it starts.
fn attach_terminal(options: RunOptions, interrupt: &InterruptSignal, shell: &Shell) -> RunOptions {
    let shell = shell.clone();
    let interrupt = interrupt.clone();
    options.with_notes(move |note| shell.note(note)).shutdown_on(async move { interrupt.wait_until_requested().await })
}

/// Follows the migration to the requested state, or until it is interrupted.
async fn run_until_stopped(
    args: &ControllerArgs,
    config: &ControllerConfig,
    controller: &RunningController,
    interrupt: &InterruptSignal,
    shell: &Shell,
) -> Result<FollowEnd, Failure> {
    let topics = controller.topics_at_start();
    let first_end = follow(controller, FollowGoal::DualWrite, topics, interrupt, shell).await?;
    if first_end == FollowEnd::Reached {
        for line in manifest(&controller.read_status().await) {
            shell.print_line(line);
        }
    }

    let is_over = matches!(first_end, FollowEnd::Interrupted | FollowEnd::Ended(_));
    if is_over || args.until.is_some() {
        return Ok(first_end);
    }

    if first_end == FollowEnd::Finalized {
        shell.print_line("finalized: this is an ordinary KRaft controller now; Ctrl-C stops it");
        return follow(controller, FollowGoal::Stopped, topics, interrupt, shell).await;
    }
    shell.print_line(format_args!(
        "dual-writing; `zk2kraft controller status --data-dir {}` shows the state, Ctrl-C stops it",
        config.data_dir().display()
    ));
    follow(controller, FollowGoal::Stopped, topics, interrupt, shell).await
}

fn build_final_outcome(
    args: &ControllerArgs,
    config: &ControllerConfig,
    follow_end: FollowEnd,
    status: &StatusReport,
) -> VerbResult {
    if matches!(follow_end, FollowEnd::Ended(ControllerEnd::RolledBack | ControllerEnd::TrialOver)) {
        return conclude_rollback(args, config, status);
    }
    if follow_end == FollowEnd::Ended(ControllerEnd::HandedOver) {
        return Ok(conclude_hand_over(config, status));
    }
    if follow_end == FollowEnd::Interrupted && args.until.is_some() {
        let failure = Failure::failed("stopped before DUAL_WRITE was reached").why("it was interrupted");
        return Err(with_status(failure.next(GO_ON), status));
    }
    if follow_end == FollowEnd::Finalized {
        let failure = Failure::blocked("DUAL_WRITE can no longer be reached")
            .why("the migration is finalized: ZooKeeper is no longer written to, whatever the configuration says")
            .next("leave out --until to run it as an ordinary KRaft controller");
        return Err(with_status(failure, status));
    }

    let summary = match follow_end {
        FollowEnd::Reached => format!("{}, and {}", name_state(status), describe_completeness(status)),
        FollowEnd::Interrupted | FollowEnd::Finalized | FollowEnd::Ended(_) => {
            format!("stopped in {}", name_state(status))
        }
    };
    let outcome = VerbOutcome::done().add_line(summary).add_line(GO_ON);
    let outcome = if status.taking_over { outcome.add_line(TAKEOVER_UNFINISHED) } else { outcome };
    Ok(outcome.fields(list_status_fields(status)))
}

/// The warning for a controller that is stopped during a takeover, because only running controllers give the role back.
const TAKEOVER_UNFINISHED: &str = "warning: a takeover or a trial is under way, and stopping does not give the controller \
    role back. Without a majority of these controllers the brokers may have no controller: start them again, and they \
    finish it; then `zk2kraft rollback` gives the role back at once";

/// The verb's result after a rollback. With `--until` it is a failure, because dual-write can no longer be reached.
fn conclude_rollback(args: &ControllerArgs, config: &ControllerConfig, status: &StatusReport) -> VerbResult {
    if args.until.is_some() {
        let failure = Failure::blocked("the migration was rolled back").why(ASKED_FOR_ROLLBACK);
        return Err(with_status(failure.next(advise_after_rollback(config)), status));
    }
    let outcome = VerbOutcome::done()
        .add_line(format!("rolled back, in {}", name_state(status)))
        .add_line(advise_after_rollback(config));
    let outcome = outcome.field(ROLLED_BACK, true);
    Ok(outcome.fields(list_status_fields(status)))
}

fn conclude_hand_over(config: &ControllerConfig, status: &StatusReport) -> VerbOutcome {
    let outcome = VerbOutcome::done()
        .add_line("handed over: this controller is done")
        .add_line(format!(
            "start Kafka's controller in its place: kafka-server-start.sh {}",
            config.data_dir().join(KAFKA_PROPERTIES).display()
        ))
        .field(HANDED_OVER, true);
    outcome.fields(list_status_fields(status))
}

fn with_status(failure: Failure, status: &StatusReport) -> Failure {
    failure.fields(list_status_fields(status))
}

/// The fields of the verb's object: those of `status`, and the memory that this process used.
fn list_status_fields(status: &StatusReport) -> Vec<(String, Value)> {
    let mut fields = terminal::fields_of(status);
    fields.push(("peak_resident_bytes".to_owned(), peak_resident_bytes().into()));
    fields
}
