//! One module per verb: its flags, and what it does with them.

mod backup;
mod check;
mod compose;
mod connect;
mod controller;
mod controller_rollback;
mod controller_status;
mod directory;
mod dump_log;
mod export;
mod hand_over;
mod help;
mod init;
mod listen;
mod manual;
mod migrate;
mod output;
mod report;
mod restore;
mod retire;
mod rollback;
mod status;
mod verify;

use std::sync::Arc;

use clap::Subcommand;
use controller_engine::PortInterceptor;
use terminal::{Shell, VerbResult};

use crate::program::{VerbSet, on_tokio};

/// The verbs of the command line.
#[derive(Subcommand)]
pub enum ProgramVerb {
    /// Ask the cluster how it is set up, and write zk2kraft.toml and its secrets
    Init(init::InitArgs),
    /// Find what blocks the migration, rehearse it, and write the plan. Changes nothing in the cluster
    Check(Box<check::CheckVerbArgs>),
    /// Migrate the cluster, from whichever stage it is in. Asks before it takes over or finalizes
    Migrate(migrate::MigrateArgs),
    /// Show how far the migration is, and whether it can still be undone
    Status(status::StatusArgs),
    /// Roll the cluster back to ZooKeeper, from any stage before the migration is finalized
    Rollback(rollback::RollbackArgs),
    /// Forget a broker that is gone for good, so that no stage waits for it
    Retire(retire::RetireArgs),
    /// Turn the brokers of a compose file into nodes of Kafka 4, during a short stop
    Compose(compose::ComposeArgs),
    /// Turn a stopped ZooKeeper-mode cluster into directories that Kafka 3.9 and 4.x start from
    Export(export::ExportArgs),
    /// Backups, a comparison of ZooKeeper with the log, and other rare tools
    #[command(subcommand)]
    Tool(ToolVerb),
    /// What `migrate` runs on a controller's machine, and the rollback for emergencies
    #[command(subcommand, hide = true)]
    Controller(ControllerVerb),
}

/// Tools that a usual migration does not need by name.
#[derive(Subcommand)]
pub enum ToolVerb {
    /// Compare ZooKeeper with the metadata log, znode by znode
    Verify(verify::VerifyArgs),
    /// Save Kafka's part of a ZooKeeper to a file: data, versions, access lists
    Backup(backup::BackupArgs),
    /// Put parts of a backup back into ZooKeeper
    Restore(restore::RestoreArgs),
    /// Print every batch and record of a metadata log as JSON
    DumpLog(dump_log::DumpLogArgs),
    /// Print completions for a shell
    Completions(manual::CompletionsArgs),
    /// Print the manual page
    Manual,
}

/// The verbs for a controller's machine. Each is about one controller there.
#[derive(Subcommand)]
pub enum ControllerVerb {
    /// Run a controller in the foreground: copy ZooKeeper's metadata into a log, then keep both in sync
    Run(self::controller::ControllerArgs),
    /// Show what a controller reports, or what its directory has if it does not run
    Status(controller_status::ControllerStatusArgs),
    /// In an emergency, give the controller role back to the brokers. No broker is restarted
    Rollback(controller_rollback::ControllerRollbackArgs),
    /// Check a hand-over to Apache Kafka's controllers, complete it for this directory, or undo it
    HandOver(hand_over::HandOverArgs),
    /// Write the report on what was done, from a controller's log
    Report(Box<report::ReportArgs>),
    /// Connect standard input and output with a controller's socket, for a command on another machine
    Connect(connect::ConnectArgs),
    /// Accept connections for five minutes, so that `check` can test the firewalls
    Listen(listen::ListenArgs),
}

impl ControllerVerb {
    /// The data directory that the verb may write to, or whose socket it uses.
    fn data_dir(&self) -> Option<&std::path::Path> {
        match self {
            Self::Status(args) => Some(&args.data_dir),
            Self::Rollback(args) => Some(&args.data_dir),
            Self::HandOver(args) => Some(&args.data_dir),
            Self::Connect(args) => Some(&args.data_dir),
            Self::Run(_) | Self::Report(_) | Self::Listen(_) => None,
        }
    }

    fn run(self, interceptor: Option<Arc<dyn PortInterceptor>>, shell: &Shell) -> VerbResult {
        if let Some(data_dir) = self.data_dir() {
            crate::cli::become_directory_owner(data_dir)?;
        }
        match self {
            Self::Run(args) => on_tokio(self::controller::run(args, interceptor, shell)),
            Self::Status(args) => on_tokio(controller_status::run(args, shell)),
            Self::Rollback(args) => on_tokio(controller_rollback::run(args, interceptor, shell)),
            Self::HandOver(args) => on_tokio(hand_over::run(args, shell)),
            Self::Report(args) => on_tokio(report::run(*args, shell)),
            Self::Connect(args) => on_tokio(connect::run(args)),
            Self::Listen(args) => on_tokio(listen::run(args, shell)),
        }
    }
}

impl ToolVerb {
    fn run(self, shell: &Shell) -> VerbResult {
        match self {
            Self::Verify(args) => on_tokio(verify::run(args, shell)),
            Self::Backup(args) => on_tokio(backup::run(args, shell)),
            Self::Restore(args) => on_tokio(restore::run(args, shell)),
            Self::DumpLog(args) => on_tokio(dump_log::run(args, shell)),
            Self::Completions(args) => manual::completions(&args),
            Self::Manual => manual::manual(),
        }
    }
}

impl ProgramVerb {
    /// Runs the verb. `interceptor` stands between the controllers that it starts and their ports.
    ///
    /// # Errors
    /// The verb's own errors.
    pub fn run_with(self, interceptor: Option<Arc<dyn PortInterceptor>>, shell: &Shell) -> VerbResult {
        match self {
            Self::Init(args) => on_tokio(init::run(args, shell)),
            Self::Check(args) => on_tokio(check::run(*args, shell)),
            Self::Migrate(args) => on_tokio(migrate::run(args, shell)),
            Self::Status(args) => on_tokio(status::run(args, shell)),
            Self::Rollback(args) => on_tokio(rollback::run(args, shell)),
            Self::Retire(args) => on_tokio(retire::run(args, shell)),
            Self::Compose(args) => on_tokio(compose::run(args, shell)),
            Self::Export(args) => on_tokio(export::run(args, shell)),
            Self::Tool(tool) => tool.run(shell),
            Self::Controller(verb) => verb.run(interceptor, shell),
        }
    }
}

impl VerbSet for ProgramVerb {
    const ABOUT: &str = "Moves Apache Kafka clusters from ZooKeeper to KRaft while they run";

    fn with_help(command: clap::Command) -> clap::Command {
        help::with_examples(command)
    }

    fn run(self, shell: &Shell) -> VerbResult {
        self.run_with(None, shell)
    }
}
