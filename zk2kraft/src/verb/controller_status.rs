//! `zk2kraft controller status`: the state of one controller, from its process or from its directory.

use std::path::PathBuf;

use control_protocol::{ControlRequest, ask};
use controller_engine::read_status_on_disk;
use terminal::{Shell, VerbResult, fields_of};

use super::directory;
use super::status::describe_report;

#[derive(clap::Args)]
pub struct ControllerStatusArgs {
    /// The data directory of a controller on this machine
    #[arg(long, value_name = "DIR")]
    pub(super) data_dir: PathBuf,
}

pub(crate) async fn run(args: ControllerStatusArgs, shell: &Shell) -> VerbResult {
    if let Some(status) = ask(&args.data_dir, &ControlRequest::Status, |_| {}).await? {
        return Ok(describe_report(&status));
    }
    let status = read_status_on_disk(directory::open(&args.data_dir)?).await?;
    if let Some(damage) = status.damage {
        return Err(damage.fields(fields_of(&status.report)));
    }
    if status.has_torn_end {
        shell.note("the end of the log is torn, as after a kill: the controller repairs it at its next start");
    }
    Ok(describe_report(&status.report))
}
