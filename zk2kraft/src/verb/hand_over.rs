//! `zk2kraft step hand-over`: Apache Kafka's own controllers take over.

use std::path::{Path, PathBuf};
use std::time::Duration;

use control_protocol::{ControlRequest, HandOverOutcome, HandOverReport, RequestProgress, ask};
use data_directory::data_dir::describe_holder;
use data_directory::hand_over::{
    HandOverRecord, HandedOverDirectories, KAFKA_PROPERTIES, SET_ASIDE_DIR, check_left_behind, confirm_hand_over,
    is_handed_over,
};
use deployment::fleet::{ControllersArgs, find_leader_dir, members_in};
use diagnostics::Failure;
use kafka_config::kraft_mode::KafkaRelease;
use kafka_wire::client::ChannelSecurity;
use terminal::{Shell, VerbOutcome, VerbResult};

use super::directory;
use crate::cli::{AcceptArgs, read_channel_security};

#[derive(clap::Args)]
pub struct HandOverArgs {
    #[command(flatten)]
    pub(super) controllers: ControllersArgs,

    /// The release of Apache Kafka that takes over: 3.9, 4.0 or later
    #[arg(long, value_name = "RELEASE", required_unless_present_any = ["undo", "left_behind"])]
    to: Option<KafkaRelease>,

    /// Print what blocks the hand-over and what would be done, and change nothing
    #[arg(long)]
    dry_run: bool,

    #[command(flatten)]
    accept: AcceptArgs,

    /// Wait at most this many seconds for Kafka's controllers to take over, then check that every partition has its
    /// leader
    #[arg(long, value_name = "SECONDS", conflicts_with_all = ["undo", "dry_run"], value_parser = clap::value_parser!(u64).range(1..=86_400))]
    wait: Option<u64>,

    /// How to connect to brokers without a PLAINTEXT listener, for --wait: a file with Kafka's client settings, or that of one of our controllers
    #[arg(long, value_name = "FILE", requires = "wait")]
    broker_client_config: Option<PathBuf>,

    /// Take the directories back, as long as none of Kafka's controllers has started
    #[arg(long, conflicts_with_all = ["to", "dry_run", "left_behind"])]
    undo: bool,

    /// Hand over the directory of a controller that was unreachable when the others were handed over
    #[arg(long, conflicts_with_all = ["to", "dry_run"])]
    left_behind: bool,
}

pub(crate) async fn run(args: HandOverArgs, shell: &Shell) -> VerbResult {
    let Some(data_dir) = args.controllers.local() else { return hand_over_remotely(&args, shell).await };
    if args.undo {
        return undo(data_dir).await;
    }
    // A wrong file is reported before anything is changed.
    let security = read_channel_security(args.broker_client_config.as_deref())?;
    let waiting = args.wait.map(|seconds| SuccessorWait { within: Duration::from_secs(seconds), security });
    if args.left_behind {
        return hand_over_left_behind(data_dir).await;
    }
    let release =
        args.to.ok_or_else(|| Failure::usage("the release that takes over is missing").next("add --to RELEASE"))?;
    let before = HandedOverDirectories::of(&list_local_data_dirs(data_dir));
    if before.is_majority() {
        // The remaining controllers no longer have a majority, so they can't answer.
        before.check()?;
        return report_start(VerbOutcome::done().add_line("already handed over"), waiting, &before.handed_over, shell)
            .await;
    }
    let leader = find_leader_dir(data_dir).await?;
    directory::open(&leader)?;
    if is_handed_over(&leader) {
        before.check()?;
    }
    let request = ControlRequest::HandOver {
        release,
        dry_run: args.dry_run,
        accepted: args.accept.with_file(args.controllers.from_file.as_deref()),
    };
    let report =
        ask::<HandOverReport>(&leader, &request, make_scrape_wait_notifier(shell)).await?.ok_or_else(|| {
            Failure::failed("no controller answers")
                .why("only running controllers can make sure that all of them have the whole log")
                .next("start them as before, wait until `status` shows a leader, then run the same command again")
        })?;
    let local: Vec<PathBuf> =
        list_local_data_dirs(data_dir).into_iter().filter(|dir| is_complete(dir, &report)).collect();
    let outcome = conclude(&report);
    if args.dry_run {
        return Ok(outcome);
    }
    shell.note("zk2kraft's controllers are stopping, and leave their directories to Kafka's");
    HandedOverDirectories::wait(&local).await.check()?;
    report_start(outcome, waiting, &local, shell).await
}

/// Says once what the controller waits for. It reports no other progress in a hand-over.
fn make_scrape_wait_notifier(shell: &Shell) -> impl FnMut(RequestProgress) {
    let mut note = Some(format!(
        "waiting until Prometheus has seen the finalization, so that it raises no alert: {} s at most",
        controller::monitoring::SCRAPE_EXPECTED_WITHIN.as_secs()
    ));
    move |_| note.take().into_iter().for_each(|note| shell.note(note))
}

/// Has the controllers on other machines hand over.
async fn hand_over_remotely(args: &HandOverArgs, shell: &Shell) -> VerbResult {
    let (Some(release), None) = (args.to, args.wait) else {
        return Err(Failure::usage("--wait, --undo and --left-behind work on a controller's files")
            .next("run this on the machine of a controller, with its directory as --data-dir"));
    };
    let request = ControlRequest::HandOver {
        release,
        dry_run: args.dry_run,
        accepted: args.accept.with_file(args.controllers.from_file.as_deref()),
    };
    let outcome = conclude(
        &args.controllers.find_leader().await?.ask_with_progress(&request, make_scrape_wait_notifier(shell)).await?,
    );
    if args.dry_run {
        return Ok(outcome);
    }
    Ok(outcome
        .add_line(format!("on each machine, once zk2kraft has stopped there, start Kafka's controller with {KAFKA_PROPERTIES} in the controller's directory"))
        .add_line("the cluster has no controller until a majority runs; `step hand-over --wait` on one of the machines checks the result"))
}

/// How long to wait for Kafka's controllers, and how to connect to brokers then.
struct SuccessorWait {
    within: Duration,
    security: ChannelSecurity,
}

/// Lists what to start and, with --wait, reports the result.
async fn report_start(
    outcome: VerbOutcome,
    waiting: Option<SuccessorWait>,
    local: &[PathBuf],
    shell: &Shell,
) -> VerbResult {
    let (Some(SuccessorWait { within, security }), Some(directory)) = (waiting, local.first()) else {
        return Ok(add_start_instructions(outcome, local));
    };
    let files = list_kafka_config_files(local);
    shell.note("waiting for Kafka's controllers: start those that don't run yet");
    for file in &files {
        shell.note(format_args!("  bin/kafka-server-start.sh {file}"));
    }
    let found = confirm_hand_over(directory, &security, within).await?;
    let HandOverOutcome { leader, epoch, led_after_seconds, partitions, partitions_online } = &found;
    let outcome = outcome
        .add_line(format!("Kafka's controller {leader} leads in epoch {epoch}, after {led_after_seconds:.1} s"))
        .add_line(format!("{partitions_online} of {partitions} partitions have a leader, as before"))
        .add_line(format!("you can delete {SET_ASIDE_DIR} in each controller's directory now"))
        .field("start", files);
    Ok(outcome.fields(terminal::fields_of(&found)))
}

/// The data directories at `path`: itself, or those of several controllers below it.
fn list_local_data_dirs(path: &Path) -> Vec<PathBuf> {
    let members = members_in(path);
    if members.is_empty() { vec![path.to_owned()] } else { members.into_iter().map(|member| member.data_dir).collect() }
}

fn is_complete(dir: &Path, report: &HandOverReport) -> bool {
    let found = data_directory::data_dir::DataDir::read(dir).ok().flatten();
    found.is_some_and(|found| report.complete.contains(&found.node_id.0))
}

fn conclude(report: &HandOverReport) -> VerbOutcome {
    let HandOverReport { release, end_offset, .. } = report;
    let ids = |ids: &[i32]| ids.iter().map(i32::to_string).collect::<Vec<_>>().join(", ");
    let mut outcome = VerbOutcome::done();
    if report.dry_run {
        outcome = outcome.add_line(format!("Kafka {release} can take over; nothing was changed"));
    } else {
        outcome = outcome
            .add_line(format!("handed over to Kafka {release}: the log ends at offset {end_offset}"))
            .add_line(format!("controllers with the whole log: {}", ids(&report.complete)));
    }
    for note in &report.notes {
        outcome = outcome.add_line(format!("note: {note}"));
    }
    if !report.left_behind.is_empty() {
        outcome = outcome.add_line(format!(
            "unreachable: controllers {}; leave them stopped until Kafka's controllers have taken over, then run `zk2kraft step hand-over --left-behind \
             --data-dir DIR` there, and start Kafka on it as on the others",
            ids(&report.left_behind)
        ));
    }
    outcome.fields(terminal::fields_of(report))
}

/// The configuration files of Kafka's controllers on this machine.
fn list_kafka_config_files(directories: &[PathBuf]) -> Vec<String> {
    directories.iter().map(|dir| dir.join(KAFKA_PROPERTIES).display().to_string()).collect()
}

/// Lists what to start now.
fn add_start_instructions(outcome: VerbOutcome, directories: &[PathBuf]) -> VerbOutcome {
    let files = list_kafka_config_files(directories);
    let mut outcome =
        outcome.add_line("start all of Kafka's controllers now: the cluster has no controller until a majority runs");
    for file in &files {
        outcome = outcome.add_line(format!("  bin/kafka-server-start.sh {file}"));
    }
    outcome
        .add_line(format!("on other machines use the same file, {KAFKA_PROPERTIES}, in the controller's directory there"))
        .add_line(format!(
            "once they have taken over, you can delete {SET_ASIDE_DIR} in each directory; until one of them has started, --undo takes it back"
        ))
        .field("start", files)
}

/// Calls off a hand-over that is under way, or takes the directories back.
async fn undo(path: &Path) -> VerbResult {
    let directories = list_local_data_dirs(path);
    if directories.iter().any(|dir| describe_holder(dir).is_some()) {
        let leader = find_leader_dir(path).await?;
        return match ask::<()>(&leader, &ControlRequest::CallOffHandOver, |_| {}).await? {
            Some(()) => Ok(VerbOutcome::done().add_line("called off: zk2kraft's controllers continue")),
            None => Err(Failure::blocked(format!(
                "{} is in use, but not by one of zk2kraft's controllers",
                leader.display()
            ))
            .next("if Apache Kafka runs there, keep it running: there is no way back once it has started")),
        };
    }
    let (mut taken_back, mut ours) = (Vec::new(), Vec::new());
    // All or none.
    let mut handed_over = false;
    for dir in &directories {
        directory::open(dir)?;
        HandOverRecord::check_take_back(dir)?;
        handed_over |= HandOverRecord::read(dir)?.is_some();
    }
    if !handed_over {
        return Err(Failure::failed(format!("{} was not handed over", path.display()))
            .why("it was left behind, or nothing was handed over at all")
            .next("start its controller as before; if it exits because it only then learns of the hand-over, run this again"));
    }
    for dir in &directories {
        let names = if HandOverRecord::take_back(dir)? { &mut taken_back } else { &mut ours };
        names.push(dir.display().to_string());
    }
    let mut outcome = VerbOutcome::done();
    for (what, names) in [("taken back", &taken_back), ("was not handed over", &ours)] {
        if !names.is_empty() {
            outcome = outcome.add_line(format!("{what}: {}", names.join(", ")));
        }
    }
    Ok(outcome
        .add_line("once this is done for a majority of the controllers, start them as before: they take over again")
        .field("taken_back", taken_back))
}

async fn hand_over_left_behind(path: &Path) -> VerbResult {
    check_left_behind(&directory::open(path)?).await?;
    HandOverRecord::hand_over(path)?;
    let files = list_kafka_config_files(&[path.to_owned()]);
    Ok(VerbOutcome::done()
        .add_line(
            "the directory is Kafka's now: start Kafka's controller there, and it copies what it lacks from the others",
        )
        .add_line(format!("  bin/kafka-server-start.sh {}", files.join(" ")))
        .field("start", files))
}
