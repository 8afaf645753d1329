//! One module per verb: its flags, and what it does with them.

mod agent;
mod backup;
mod brokers;
mod check;
mod compose;
mod connect;
mod controller;
mod defaults;
mod directory;
mod dump_log;
mod export;
mod finalize;
mod hand_over;
mod help;
mod init;
mod listen;
mod manual;
mod migrate;
mod next;
mod output;
mod rehearse;
mod report;
mod restore;
mod retire;
mod rollback;
mod status;
mod takeover;
mod verify;
mod voter;
mod wait;
mod watch;

use std::sync::Arc;

use ::controller::PortInterceptor;
use clap::Subcommand;
use rollout::StageName;
use terminal::{Shell, VerbOutcome, VerbResult};

pub use self::dump_log::record_fields;
use crate::program::{VerbSet, on_tokio};

/// The verbs of the command line.
#[derive(Subcommand)]
pub enum ProgramVerb {
    /// Ask the cluster how it is set up, and write zk2kraft.toml and its secrets
    Init(init::InitArgs),
    /// Find what is in the way, rehearse, and write the plan. Changes nothing in the cluster
    Check(Box<check::CheckVerbArgs>),
    /// Migrate the cluster, from whichever stage it is in. Asks before it takes over or finalizes
    Migrate(migrate::MigrateArgs),
    /// Show how far the migration is, and whether it can still be undone
    Status(status::StatusArgs),
    /// Go the whole way back to ZooKeeper, from any stage before the migration is finalized
    Rollback(rollback::RollbackArgs),
    /// Write a short report for those who approve the migration: what was found, rehearsed and done
    Report(Box<report::ReportArgs>),
    /// Turn the brokers of a compose file into nodes of Kafka 4, during a short stop
    Compose(compose::ComposeArgs),
    /// Turn a stopped ZooKeeper-mode cluster into directories that Kafka 3.9 and 4.x start from
    Export(export::ExportArgs),
    /// Do a single step of the migration, for your own scripts and playbooks
    #[command(subcommand)]
    Step(StepVerb),
    /// Backups, the quorum's members, and other rare tools
    #[command(subcommand)]
    Tool(ToolVerb),
}

/// The single steps of a migration, in their order.
#[derive(Subcommand)]
pub enum StepVerb {
    /// Bring this program and the files to the controllers' machines, and start the controllers there
    StartControllers,
    /// Run a controller in the foreground: copy ZooKeeper's metadata into a log, then keep both in sync
    Controller(self::controller::ControllerArgs),
    /// Take over brokers that run without migration settings, once the controllers are ready
    Takeover(takeover::TakeoverArgs),
    /// Restart all brokers into KRaft mode, and wait for each
    Brokers(Box<brokers::RollArgs>),
    /// Forget a broker that is gone for good, so that no stage waits for it
    Retire(retire::RetireArgs),
    /// Show which broker can be restarted into KRaft mode now, and write its new configuration
    Next(next::NextArgs),
    /// Wait until a broker is back in KRaft mode and everything is in sync
    Wait(wait::WaitArgs),
    /// Compare ZooKeeper with the metadata log, znode by znode
    Verify(verify::VerifyArgs),
    /// End the migration for good: ZooKeeper is no longer written to. This cannot be undone
    Finalize(finalize::FinalizeArgs),
    /// Stop our controllers, and leave their log to Apache Kafka's own, which you start yourself
    HandOver(hand_over::HandOverArgs),
    /// Hand the log over unless that is done, start Kafka's controllers as a service, and check the cluster
    StartKafka,
    /// Raise metadata.version, write report.html, and remove zk2kraft from the controllers' machines
    Finish,
}

/// Tools that a usual migration does not need by name.
#[derive(Subcommand)]
pub enum ToolVerb {
    /// Rehearse the whole migration, rollback included, on an in-memory copy of your ZooKeeper. Writes nothing to
    /// ZooKeeper
    Rehearse(Box<rehearse::RehearseArgs>),
    /// Save Kafka's part of a ZooKeeper to a file: data, versions, access lists
    Backup(backup::BackupArgs),
    /// Put parts of a backup back into ZooKeeper
    Restore(restore::RestoreArgs),
    /// Build the Java agent that new brokers need beside Kafka 2.8 to 3.4, if `migrate` does not restart them
    Agent(agent::AgentArgs),
    /// Add controllers to a running quorum, or remove them
    Voter(voter::VoterArgs),
    /// Print every batch and record of a metadata log as JSON
    DumpLog(dump_log::DumpLogArgs),
    /// Connect a verb on another machine with the controller on this one
    Connect(connect::ConnectArgs),
    /// Accept connections for five minutes, so that `check` can try the firewalls
    Listen(listen::ListenArgs),
    /// Print completions for a shell
    Completions(manual::CompletionsArgs),
    /// Print the manual page
    Manual,
}

impl StepVerb {
    fn run(self, interceptor: Option<Arc<dyn PortInterceptor>>, shell: &Shell) -> VerbResult {
        match self {
            Self::StartControllers => on_tokio(migrate::run_stage(StageName::Controllers, shell)),
            Self::Controller(args) => on_tokio(self::controller::run(args, interceptor, shell)),
            Self::Takeover(args) => on_tokio(takeover::run(args, shell)),
            Self::Brokers(args) => on_tokio(brokers::run(*args, shell)),
            Self::Retire(args) => on_tokio(retire::run(args, shell)),
            Self::Next(args) => on_tokio(next::run(args, shell)),
            Self::Wait(args) => on_tokio(wait::run(args, shell)),
            Self::Verify(args) => on_tokio(verify::run(args, shell)),
            Self::Finalize(args) => on_tokio(finalize::run(args, shell)),
            Self::HandOver(args) => on_tokio(hand_over::run(args, shell)),
            Self::StartKafka => on_tokio(migrate::run_stage(StageName::HandOver, shell)),
            Self::Finish => on_tokio(migrate::run_stage(StageName::Finish, shell)),
        }
    }
}

impl ToolVerb {
    fn run(self, shell: &Shell) -> VerbResult {
        match self {
            Self::Rehearse(args) => on_tokio(rehearse::run(*args, shell)),
            Self::Backup(args) => on_tokio(backup::run(args, shell)),
            Self::Restore(args) => on_tokio(restore::run(args, shell)),
            Self::Agent(args) => agent::run(&args),
            Self::Voter(args) => on_tokio(voter::run(args)),
            Self::DumpLog(args) => on_tokio(dump_log::run(args, shell)),
            Self::Connect(args) => on_tokio(connect::run(args)),
            Self::Listen(args) => on_tokio(listen::run(args, shell)),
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
    pub fn run_with(mut self, interceptor: Option<Arc<dyn PortInterceptor>>, shell: &Shell) -> VerbResult {
        on_tokio(async { self.take_defaults().await.map(|()| VerbOutcome::done()) })?;
        match self {
            Self::Init(args) => on_tokio(init::run(args, shell)),
            Self::Check(args) => on_tokio(check::run(*args, shell)),
            Self::Migrate(args) => on_tokio(migrate::run(args, shell)),
            Self::Status(args) => on_tokio(status::run(args, shell)),
            Self::Rollback(args) => on_tokio(rollback::run(args, interceptor, shell)),
            Self::Report(args) => on_tokio(report::run(*args, shell)),
            Self::Compose(args) => on_tokio(compose::run(args, shell)),
            Self::Export(args) => on_tokio(export::run(args, shell)),
            Self::Step(step) => step.run(interceptor, shell),
            Self::Tool(tool) => tool.run(shell),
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
