//! One module per verb: its flags, and what it does with them.

mod backup;
mod connect;
mod controller;
mod defaults;
mod directory;
mod dump_log;
mod export;
mod finalize;
mod go;
mod hand_over;
mod help;
mod init;
mod manual;
mod next;
mod output;
mod plan;
mod preflight;
mod rehearse;
mod report;
mod restore;
mod roll;
mod rollback;
mod status;
mod verify;
mod voter;
mod wait;
mod watch;

use std::sync::Arc;

use ::controller::Interceptor;
use clap::Subcommand;

use crate::cli::{Outcome, Shell, VerbResult};
use crate::program::{Verbs, on_tokio};

pub use self::dump_log::record_fields;

/// The verbs of the command line.
#[derive(Subcommand)]
pub enum Verb {
    /// Ask the cluster how it is set up, and write zk2kraft.toml and a folder of secrets. Other verbs find them by themselves
    Init(init::Args),
    /// Find what would delay a migration, make it fail, or surprise you. Writes nothing anywhere
    Preflight(Box<preflight::PreflightArgs>),
    /// Rehearse the whole migration, rollback included, on an in-memory copy of your ZooKeeper. Writes nothing to
    /// ZooKeeper
    Rehearse(Box<rehearse::Args>),
    /// Show every step of the migration of this cluster, with its commands, and mark what is done
    Plan(Box<plan::Args>),
    /// Write a short report for those who approve the migration: what was found, rehearsed and done
    Report(Box<report::Args>),
    /// Save Kafka's part of a ZooKeeper to a file: data, versions, access lists
    Backup(backup::Args),
    /// Run a controller in the foreground: copy ZooKeeper's metadata into a log, then keep both in sync
    Controller(self::controller::Args),
    /// Take over brokers that run without migration settings, once the controllers are ready
    Go(go::Args),
    /// Show which broker can be restarted into KRaft mode now, and write its new configuration
    Next(next::Args),
    /// Wait until a broker is back in KRaft mode and everything is in sync
    Wait(wait::Args),
    /// Restart all brokers into KRaft mode with a command of yours, and wait for each
    Roll(Box<roll::Args>),
    /// Add controllers to a running quorum, or remove them
    Voter(voter::Args),
    /// Show the state of a migration
    Status(status::Args),
    /// Print a migration's state whenever it changes
    Watch(watch::Args),
    /// Compare ZooKeeper with the metadata log, znode by znode
    Verify(verify::Args),
    /// End the migration for good: ZooKeeper is no longer written to. This cannot be undone
    Finalize(finalize::Args),
    /// Hand the cluster over to Apache Kafka's own controllers. They continue with the same log, without zk2kraft
    HandOver(hand_over::Args),
    /// Go back to ZooKeeper, from any stage before the migration is finalized
    Rollback(rollback::Args),
    /// Put parts of a backup back into ZooKeeper
    Restore(restore::Args),
    /// Print every batch and record of a metadata log as JSON
    DumpLog(dump_log::Args),
    /// Turn a stopped ZooKeeper-mode cluster into directories that Kafka 3.9 and 4.x start from
    Export(export::Args),
    /// Connect a verb on another machine with the controller on this one
    Connect(connect::Args),
    /// Print completions for a shell
    Completions(manual::CompletionsArgs),
    /// Print the manual page
    Manual,
}

impl Verb {
    /// Runs the verb. `interceptor` stands between the controllers that it starts and their ports.
    ///
    /// # Errors
    /// The verb's own errors.
    pub fn run_with(mut self, interceptor: Option<Arc<dyn Interceptor>>, shell: &Shell) -> VerbResult {
        on_tokio(async { self.take_defaults().await.map(|()| Outcome::done()) })?;
        match self {
            Self::Init(args) => on_tokio(init::run(args, shell)),
            Self::Preflight(args) => on_tokio(preflight::run(*args, shell)),
            Self::Rehearse(args) => on_tokio(rehearse::run(*args, shell)),
            Self::Plan(args) => on_tokio(plan::run(*args, shell)),
            Self::Backup(args) => on_tokio(backup::run(args, shell)),
            Self::Controller(args) => on_tokio(self::controller::run(args, interceptor, shell)),
            Self::Go(args) => on_tokio(go::run(args, shell)),
            Self::Next(args) => on_tokio(next::run(args, shell)),
            Self::Wait(args) => on_tokio(wait::run(args, shell)),
            Self::Roll(args) => on_tokio(roll::run(*args, shell)),
            Self::Voter(args) => on_tokio(voter::run(args)),
            Self::Status(args) => on_tokio(status::run(args, shell)),
            Self::Watch(args) => on_tokio(watch::run(args, shell)),
            Self::Verify(args) => on_tokio(verify::run(args, shell)),
            Self::Finalize(args) => on_tokio(finalize::run(args, shell)),
            Self::HandOver(args) => on_tokio(hand_over::run(args, shell)),
            Self::Rollback(args) => on_tokio(rollback::run(args, interceptor, shell)),
            Self::Report(args) => on_tokio(report::run(*args, shell)),
            Self::Restore(args) => on_tokio(restore::run(args, shell)),
            Self::DumpLog(args) => on_tokio(dump_log::run(args, shell)),
            Self::Export(args) => on_tokio(export::run(args, shell)),
            Self::Connect(args) => on_tokio(connect::run(args)),
            Self::Completions(args) => manual::completions(&args),
            Self::Manual => manual::manual(),
        }
    }
}

impl Verbs for Verb {
    const ABOUT: &str = "Moves Apache Kafka clusters from ZooKeeper to KRaft while they run";

    fn with_help(command: clap::Command) -> clap::Command {
        help::with_examples(command)
    }

    fn run(self, shell: &Shell) -> VerbResult {
        self.run_with(None, shell)
    }
}
