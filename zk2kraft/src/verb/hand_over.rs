//! `zk2kraft controller hand-over`: what the hand-over to Apache Kafka's controllers needs in one directory. `migrate`
//! orders the hand-over itself.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::ArgGroup;
use control_protocol::{ControlRequest, HandOverOutcome, ask};
use data_directory::data_dir::describe_holder;
use data_directory::hand_over::{
    HandOverRecord, KAFKA_PROPERTIES, SET_ASIDE_DIR, check_left_behind, confirm_hand_over, is_handed_over,
};
use diagnostics::{Failure, OperatorAction};
use kafka_config::Properties;
use kafka_config::controller_config::keys::INTER_BROKER_LISTENER;
use preflight::read_channel_security;
use terminal::{Shell, VerbOutcome, VerbResult};

use super::directory;

#[derive(clap::Args)]
#[command(group(ArgGroup::new("task").required(true).args(["wait", "undo", "left_behind"])))]
pub struct HandOverArgs {
    /// The data directory of a controller on this machine
    #[arg(long, value_name = "DIR")]
    pub(super) data_dir: PathBuf,

    /// Wait at most this many seconds for Kafka's controllers to take over, then check that every partition has its
    /// leader
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(1..=86_400))]
    wait: Option<u64>,

    /// How to connect to brokers without a PLAINTEXT listener, for --wait: a file with Kafka's client settings, or that of one of our controllers
    #[arg(long, value_name = "FILE", conflicts_with_all = ["undo", "left_behind"])]
    broker_client_config: Option<PathBuf>,

    /// Take the directory back, as long as none of Kafka's controllers has started; or have the active controller call
    /// off a hand-over that is under way
    #[arg(long)]
    undo: bool,

    /// Hand over the directory of a controller that was unreachable when the others were handed over
    #[arg(long)]
    left_behind: bool,
}

pub(crate) async fn run(args: HandOverArgs, shell: &Shell) -> VerbResult {
    match args.wait {
        Some(seconds) => wait_for_kafka(&args, Duration::from_secs(seconds), shell).await,
        None if args.undo => undo(&args.data_dir).await,
        None => hand_over_left_behind(&args.data_dir).await,
    }
}

/// The inter-broker listener that the file names. The file of one of our controllers names one, but a client's does
/// not.
fn read_inter_broker_listener(file: &Path) -> Option<String> {
    Properties::read(file).ok()?.get(INTER_BROKER_LISTENER).map(str::to_uppercase)
}

async fn wait_for_kafka(args: &HandOverArgs, within: Duration, shell: &Shell) -> VerbResult {
    let path = &args.data_dir;
    let security = read_channel_security(args.broker_client_config.as_deref())?;
    directory::open(path)?;
    if !is_handed_over(path) {
        return Err(Failure::blocked(format!("{} was not handed over", path.display()))
            .next_by(OperatorAction::HandOver, "hand the log over first"));
    }

    shell.note("waiting for Kafka's controllers: start those that don't run yet, here with");
    shell.note(format_args!("  bin/kafka-server-start.sh {}", path.join(KAFKA_PROPERTIES).display()));
    let listener = args.broker_client_config.as_deref().and_then(read_inter_broker_listener);
    let found = confirm_hand_over(path, &security, listener.as_deref(), within).await?;

    let HandOverOutcome { leader, epoch, led_after_seconds, partitions, partitions_online } = &found;
    Ok(VerbOutcome::done()
        .add_line(format!("Kafka's controller {leader} leads in epoch {epoch}, after {led_after_seconds:.1} s"))
        .add_line(format!("{partitions_online} of {partitions} partitions have a leader, as before"))
        .add_line(format!("you can delete {SET_ASIDE_DIR} in each controller's directory now"))
        .fields(terminal::fields_of(&found)))
}

/// Calls off a hand-over that is under way, or takes the directory back.
async fn undo(path: &Path) -> VerbResult {
    if describe_holder(path).is_some() {
        return match ask::<()>(path, &ControlRequest::CallOffHandOver, |_| {}).await? {
            Some(()) => Ok(VerbOutcome::done().add_line("called off: zk2kraft's controllers continue")),
            None => {
                Err(Failure::blocked(format!("{} is in use, but not by one of zk2kraft's controllers", path.display()))
                    .next("if Apache Kafka runs there, keep it running: there is no way back once it has started"))
            }
        };
    }
    directory::open(path)?;
    HandOverRecord::check_take_back(path)?;
    if HandOverRecord::read(path)?.is_none() {
        return Err(Failure::failed(format!("{} was not handed over", path.display()))
            .why("it was left behind, or nothing was handed over at all")
            .next("start its controller as before; if it exits because it only then learns of the hand-over, run this again"));
    }

    let is_taken_back = HandOverRecord::take_back(path)?;
    let result = if is_taken_back { "taken back" } else { "was not handed over" };
    Ok(VerbOutcome::done()
        .add_line(format!("{result}: {}", path.display()))
        .add_line("once this is done for a majority of the controllers, start them as before: they take over again")
        .field("taken_back", is_taken_back))
}

async fn hand_over_left_behind(path: &Path) -> VerbResult {
    check_left_behind(&directory::open(path)?).await?;
    HandOverRecord::hand_over(path)?;
    let file = path.join(KAFKA_PROPERTIES).display().to_string();
    Ok(VerbOutcome::done()
        .add_line(
            "the directory is Kafka's now: start Kafka's controller there, and it copies what it lacks from the others",
        )
        .add_line(format!("  bin/kafka-server-start.sh {file}"))
        .field("start", file))
}
