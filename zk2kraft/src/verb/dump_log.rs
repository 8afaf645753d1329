//! `zk2kraft tool dump-log`: every batch and record of a metadata log, as JSON.

use std::io::{self, BufWriter, Write as _};
use std::path::PathBuf;

use control_protocol::is_held;
use diagnostics::run_blocking;
use offline::log_dump::dump_log;
use serde_json::json;
use terminal::{Shell, VerbOutcome, VerbResult};

#[derive(clap::Args)]
pub struct DumpLogArgs {
    /// A data directory, its __cluster_metadata-0, or a single .log or .checkpoint file
    #[arg(value_name = "PATH")]
    path: PathBuf,

    /// Show credentials and the values of configs
    #[arg(long)]
    show_secrets: bool,
}

pub(crate) async fn run(args: DumpLogArgs, shell: &Shell) -> VerbResult {
    // If a controller is running, an incomplete last batch is not damage. That is checked before the log is read,
    // because the controller may stop in between.
    let is_controller_running = is_held(&args.path).await;
    let dumping = move || {
        let mut out = BufWriter::new(io::stdout().lock());
        let dumped = dump_log(&args.path, args.show_secrets, is_controller_running, &mut out);
        // A failure to flush is ignored, because the pipe may be closed.
        drop(out.flush());
        dumped
    };
    let summary = run_blocking("the log was not dumped", dumping).await?;

    for file in &summary.files_being_written {
        shell.note(format_args!("{} is being written: its last batch is still incomplete", file.display()));
    }
    shell.note(format_args!("{} batches, {} records", summary.batches, summary.records));
    let outcome = VerbOutcome::done().field("batches", summary.batches).field("records", summary.records);
    Ok(outcome.field("damage", json!([])).field("unknown", json!([])))
}

#[cfg(test)]
mod tests {
    use terminal::wording::FailureText as _;

    use super::*;

    #[test]
    fn the_fields_of_a_damaged_log_stand_in_the_reference() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("00000000000000000000.log");
        std::fs::write(&file, "short").unwrap();
        let fields = dump_log(&file, false, false, &mut io::sink()).unwrap_err().to_object();
        crate::documents::assert_fields_are_documented(fields.keys().map(String::as_str));
    }
}
