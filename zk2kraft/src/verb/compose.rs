//! `zk2kraft compose`: turns brokers in a compose file into nodes of Kafka 4, during a short stop.

use std::path::{Path, PathBuf};

use deployment::machine::begin_record;
use diagnostics::Failure;
use offline::compose::{ConversionRequest, FOLDER, SavedConversion, WORK_FOLDER, prepare_conversion};
use terminal::{InterruptSignal, Shell, VerbOutcome, VerbResult, confirm};

use crate::cli::AcceptArgs;

#[derive(clap::Args)]
pub struct ComposeArgs {
    /// The services of all brokers
    #[arg(value_name = "SERVICE", required_unless_present_any = ["verify", "undo"])]
    services: Vec<String>,
    /// The image that they will run, such as apache/kafka:4.4.0
    #[arg(long, value_name = "IMAGE", required_unless_present_any = ["verify", "undo"])]
    image: Option<String>,
    /// How to log in at the listener between brokers, if not as they do: a file with Kafka's client settings, and with PEM files for TLS
    #[arg(long, value_name = "FILE")]
    broker_client_config: Option<PathBuf>,
    /// Check everything that can be known while the brokers run, and stop none
    #[arg(long)]
    dry_run: bool,
    /// Don't ask before the stop; required if standard input is not a terminal
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    accept: AcceptArgs,
    /// After the start: compare settings, topics, ACLs and end offsets with those from before the stop
    #[arg(long, conflicts_with_all = ["services", "image", "dry_run", "undo"])]
    verify: bool,
    /// Put the compose files and the volumes back as they were, unless Kafka has started in KRaft mode
    #[arg(long, conflicts_with_all = ["services", "image", "dry_run"])]
    undo: bool,
}

pub(crate) async fn run(args: ComposeArgs, shell: &Shell) -> VerbResult {
    begin_record(Path::new(FOLDER));
    if args.verify {
        let verified = SavedConversion::require()?.verify(&|line| shell.print_line(line)).await?;
        return Ok(VerbOutcome::done()
            .add_line(format!("as before: {}", verified.summary))
            .add_line(format!("you can remove ZooKeeper, its volumes and the folder {WORK_FOLDER}"))
            .add_line(format!("next: {}", verified.upgrade))
            .field("upgrade", &verified.upgrade));
    }
    if args.undo {
        let conversion = SavedConversion::require()?;
        let start = conversion.project.render_start();
        conversion.undo().await?;
        return Ok(VerbOutcome::done()
            .add_line("the compose files and the volumes are as they were")
            .add_line(format!("next: {start}")));
    }
    convert(args, shell).await
}

async fn convert(args: ComposeArgs, shell: &Shell) -> VerbResult {
    let ComposeArgs { services, image, broker_client_config, dry_run, yes, accept, .. } = args;
    let image = image.unwrap_or_default();
    let request = ConversionRequest { services, image, broker_client_config, accepted: accept.flag_only() };
    let interrupt = InterruptSignal::listen()?;
    let print = |line: &str| shell.print_line(line);

    let conversion = match SavedConversion::find_interrupted().await? {
        Some(_) if dry_run => {
            return Err(Failure::blocked("the brokers are stopped, because a conversion was interrupted")
                .next("run this command without --dry-run to finish it, or `zk2kraft compose --undo` to revert it"));
        }
        Some(interrupted) => interrupted,
        None => interrupt.run_unless_requested(prepare_conversion(&request, &print)).await?,
    };

    if dry_run {
        return Ok(VerbOutcome::done()
            .add_line("this was a dry run: only the folder kraft was written")
            .field("dry_run", true));
    }
    if !yes {
        let question = "Type yes to stop the brokers, to convert their volumes, and to change their services:";
        interrupt.run_unless_requested(confirm(question, "no broker was stopped", shell)).await?;
    }

    let files = conversion.name_files();
    let start = conversion.start.clone();
    conversion.convert(&print).await?;
    Ok(VerbOutcome::done()
        .add_line(format!("converted the volumes, and changed {files}; keep the folder {FOLDER}"))
        .add_line(format!(
            "next: {start}; then zk2kraft compose --verify. Until the nodes have started, `zk2kraft compose --undo` reverts the conversion"
        ))
        .field("start", start))
}
