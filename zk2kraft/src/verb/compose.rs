//! `zk2kraft compose`: turns brokers in a compose file into nodes of Kafka 4, during a short stop.

use std::path::PathBuf;

use terminal::{InterruptSignal, Shell, VerbResult, confirm};

use crate::cli::AcceptArgs;
use crate::compose::{ConversionRequest, SavedConversion, prepare_conversion};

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
    /// After the start: compare settings, topics, rights and end offsets with those from before the stop
    #[arg(long, conflicts_with_all = ["services", "image", "dry_run", "undo"])]
    verify: bool,
    /// Put the volumes back as they were, unless Kafka has started in KRaft mode
    #[arg(long, conflicts_with_all = ["services", "image", "dry_run"])]
    undo: bool,
}

pub(crate) async fn run(args: ComposeArgs, shell: &Shell) -> VerbResult {
    match args {
        ComposeArgs { verify: true, .. } => SavedConversion::require()?.verify(shell).await,
        ComposeArgs { undo: true, .. } => SavedConversion::require()?.undo().await,
        _ => convert(args, shell).await,
    }
}

async fn convert(args: ComposeArgs, shell: &Shell) -> VerbResult {
    let ComposeArgs { services, image, broker_client_config, dry_run, yes, accept, .. } = args;
    let image = image.unwrap_or_default();
    let request = ConversionRequest { services, image, broker_client_config, accepted: accept.with_file(None) };
    let interrupt = InterruptSignal::listen()?;
    let conversion = match SavedConversion::find_interrupted().await? {
        Some(interrupted) => interrupted,
        None => interrupt.run_unless_requested(prepare_conversion(&request, shell)).await?,
    };
    if dry_run {
        return Ok(terminal::VerbOutcome::done()
            .add_line("this was a dry run: only the folder kraft was written")
            .field("dry_run", true));
    }
    if !yes {
        let question = "Type yes to stop the brokers, and to convert their volumes:";
        interrupt.run_unless_requested(confirm(question, "no broker was stopped", shell)).await?;
    }
    conversion.convert(shell).await
}
