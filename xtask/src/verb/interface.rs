//! `cargo xtask interface`: checks the interface of the stable crates, and writes the files that it is compared with.

use crate::interface;
use crate::outcome::TaskOutcome;

#[derive(clap::Args)]
pub(crate) struct InterfaceArgs {
    /// Write all breaks since the last release into the list of announced ones
    #[arg(long)]
    announce: bool,

    /// From now on, compare with this commit as the last release
    #[arg(long, value_name = "COMMIT")]
    release: Option<String>,
}

pub(crate) async fn run(args: InterfaceArgs) -> anyhow::Result<TaskOutcome> {
    if let Some(commit) = &args.release {
        interface::save_release(commit).await?;
    }
    interface::check(args.announce).await
}
