//! `zk2kraft step takeover`: takes over brokers that run without migration settings.

use control_protocol::{ControlRequest, GoOrder, GoReport, describe_kept_topics};
use deployment::fleet::ControllersArgs;
use rollout::wording::describe_warnings;
use terminal::wording::counted;
use terminal::{Shell, VerbOutcome, VerbResult};

#[derive(clap::Args)]
pub struct TakeoverArgs {
    #[command(flatten)]
    pub(super) controllers: ControllersArgs,
    /// Give the brokers their own controller back unless all of them work with the new ones within this time
    #[arg(long, value_name = "SECONDS", default_value_t = GoOrder::default().within_seconds, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    within: u64,
    /// Only try it: take over, stay this long, then give the brokers their own controller back
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(..=86_400))]
    trial: Option<u64>,
    /// A broker that is down or known to be broken, and need not work with the new controllers; can be given several
    /// times
    #[arg(long, value_name = "ID")]
    without_broker: Vec<i32>,
    /// Check the brokers and read all metadata, show what would be done, and write nothing
    #[arg(long, conflicts_with = "trial")]
    dry_run: bool,
}

pub(crate) async fn run(args: TakeoverArgs, _shell: &Shell) -> VerbResult {
    let TakeoverArgs { controllers, within, trial, without_broker, dry_run } = args;
    let order = GoOrder { within_seconds: within, trial_seconds: trial, without: without_broker.into_iter().collect() };
    let request =
        if dry_run { ControlRequest::CheckGo { without: order.without } } else { ControlRequest::Go { order } };
    let report = controllers.send_takeover_request(&request).await?;
    let outcome = if dry_run { describe_dry_run(&report, within) } else { describe_report(&report, trial) };
    Ok(outcome.fields(terminal::fields_of(&report)).field("dry_run", dry_run))
}

fn describe_dry_run(report: &GoReport, within: u64) -> VerbOutcome {
    let ready = match report.brokers.len() {
        0 => "no broker was checked".to_owned(),
        count => format!("{} passed the checks", counted(count, "broker")),
    };
    let outcome = VerbOutcome::done()
        .add_line(format!("{ready}, and all metadata can be copied. Without --dry-run the controllers will"))
        .add_line("  1. take the controller role in ZooKeeper from the broker that has it,")
        .add_line("  2. copy the metadata into their log, and from then on write every change to both,")
        .add_line(format!(
            "  3. give the role back, unless every broker shows within {within} s that it works with them."
        ));
    describe_warnings(report).fold(outcome, VerbOutcome::add_line).add_line("Nothing was written.")
}

/// A warning for each broker that has proved nothing.
fn describe_skipped_brokers(report: &GoReport) -> impl Iterator<Item = String> {
    report
        .left_out
        .iter()
        .map(|id| format!("broker {id} is left out: it is not known whether it works with the new controllers"))
}

/// The brokers that have shown that they work with the new controllers, as the subject of a sentence.
fn describe_proven_brokers(report: &GoReport) -> String {
    match report.brokers.len() {
        0 => "no broker".to_owned(),
        count if count > 1 && report.left_out.is_empty() => format!("all {count} brokers"),
        count => counted(count, "broker"),
    }
}

fn describe_report(report: &GoReport, trial: Option<u64>) -> VerbOutcome {
    let proved = describe_proven_brokers(report);
    let warnings = describe_skipped_brokers(report).map(|why| format!("WARNING: {why}"));
    if let Some(seconds) = trial {
        let controller =
            report.rolled_back_to.map_or_else(String::new, |id| format!(": broker {id} is the controller"));
        let outcome = VerbOutcome::done().add_line(format!("{proved} worked with the new controllers for {seconds} s"));
        let kept = describe_kept_topics(report.marked_for_deletion.iter()).map(|why| format!("WARNING: {why}"));
        return warnings.chain(kept).fold(outcome, VerbOutcome::add_line)
            .add_line(format!("They have their own controller again{controller}. To take them over for good, run `zk2kraft step takeover` without --trial."));
    }
    let work = if report.brokers.len() > 1 { "work" } else { "works" };
    let outcome = VerbOutcome::done().add_line(format!(
        "DUAL_WRITE: {proved} {work} with the new controllers, and every change goes to ZooKeeper as well"
    ));
    let marked = report.marked_for_deletion.iter().map(|topic| {
        format!(
            "WARNING: topic {topic} was copied, although it is marked for deletion: `zk2kraft status` says what to do"
        )
    });
    let outcome = warnings
        .chain(marked)
        .fold(outcome, VerbOutcome::add_line)
        .add_line("Restart each broker once, into KRaft mode: `zk2kraft step brokers` does it for all of them.");
    let outcome =
        report.silent_controllers.iter().fold(outcome, |outcome, why| outcome.add_line(format!("WARNING: {why}")));
    match report.without_controller.iter().map(String::as_str).collect::<Vec<_>>().join(", ") {
        listeners if listeners.is_empty() => outcome,
        listeners => outcome.add_line(format!(
            "Restart the first one now: until it is back, clients at {listeners} can't create or delete topics, add partitions, or move them."
        )),
    }
}
