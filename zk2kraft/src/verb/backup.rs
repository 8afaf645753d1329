//! `zk2kraft tool backup`: saves Kafka's part of a ZooKeeper to a file.

use std::path::PathBuf;

use deployment::setup::MigrationSetup;
use diagnostics::Failure;
use preflight::{ZooKeeperSource, ZooKeeperTarget, backup};
use terminal::{Shell, VerbOutcome, VerbResult};

use super::output::OutputTarget;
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

    /// Replace every password and credential, so that you can send the file with a bug report. It can be checked with `check --from`, but not restored
    #[arg(long)]
    without_secrets: bool,
}

pub(crate) async fn run(args: BackupArgs, shell: &Shell) -> VerbResult {
    let output = OutputTarget::begin_new(&args.to, shell)?;
    let zookeeper = open_zookeeper(&args.zookeeper, shell).await?;
    let (mut backup, changed_paths) = backup::read_until_stable(&zookeeper).await?;
    if args.without_secrets {
        backup = backup.without_secrets();
    }

    let mut outcome = VerbOutcome::done();
    if !changed_paths.is_empty() {
        outcome = outcome.add_line(format!(
            "{} znodes kept changing while they were read, so the backup may have them as of different moments:",
            changed_paths.len()
        ));
        for path in changed_paths.iter().take(SHOWN_MAX) {
            outcome = outcome.add_line(format!("  {path}"));
        }
    }

    let place = zookeeper.connector.describe();
    let outcome = outcome
        .add_line(format!("backed up {} znodes of {place}; the backup is {output}", backup.znodes.len()))
        .field("znodes", backup.znodes.len())
        .field("changed_meanwhile", changed_paths)
        .field("file", args.to.display().to_string());
    output.write(&backup.to_text(), outcome, shell)
}

/// The ZooKeeper of the flags, or else that of `zk2kraft.toml`.
async fn open_zookeeper(flags: &ZooKeeperArgs, shell: &Shell) -> Result<ZooKeeperTarget, Failure> {
    if !flags.is_named()
        && let Some(setup) = MigrationSetup::find()?
    {
        return ZooKeeperSource::of_setup(&setup).await?.open();
    }
    flags.open(shell)
}
