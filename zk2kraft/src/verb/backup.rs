//! `zk2kraft tool backup`: saves Kafka's part of a ZooKeeper to a file.

use std::path::PathBuf;

use deployment::setup::MigrationSetup;
use terminal::{Shell, VerbOutcome, VerbResult};

use super::output::OutputTarget;
use crate::backup;
use crate::cli::ZooKeeperArgs;

/// How many of the znodes that changed meanwhile are listed.
const SHOWN_MAX: usize = 10;

#[derive(clap::Args)]
pub struct BackupArgs {
    #[command(flatten)]
    zookeeper: ZooKeeperArgs,

    /// The file to create, or - for standard output. Only you can read the file, because it contains credentials
    #[arg(long, value_name = "FILE")]
    to: PathBuf,
}

pub(crate) async fn run(args: BackupArgs, shell: &Shell) -> VerbResult {
    let output = OutputTarget::begin_new(&args.to, shell)?;
    let setup = if args.zookeeper.is_named() { None } else { MigrationSetup::find()? };
    let zookeeper = match &setup {
        Some(setup) => ZooKeeperArgs::of_setup(setup).await?,
        None => args.zookeeper,
    };
    let zookeeper = zookeeper.open(shell)?;
    let (backup, moved) = backup::read_until_stable(&zookeeper).await?;
    let mut outcome = VerbOutcome::done();
    if !moved.is_empty() {
        outcome = outcome.add_line(format!(
            "{} znodes kept changing while they were read, so the backup may have them as of different moments:",
            moved.len()
        ));
        outcome = moved.iter().take(SHOWN_MAX).fold(outcome, |outcome, path| outcome.add_line(format!("  {path}")));
    }
    let place = zookeeper.connector.describe();
    let outcome = outcome
        .add_line(format!("backed up {} znodes of {place}; the backup is {output}", backup.znodes.len()))
        .field("znodes", backup.znodes.len())
        .field("changed_meanwhile", moved)
        .field("file", args.to.display().to_string());
    output.write(&backup.to_text(), outcome, shell)
}
