//! All verbs for trials, except `demo`.

use std::sync::Arc;

use clap::Subcommand;
use controller::PortInterceptor;
use zk2kraft::cli::{Shell, VerbResult};
use zk2kraft::program::on_tokio;

use crate::crash_points::{CrashInterceptor, CrashPlan};
use crate::verb::{bench, bless, change, chaos, fetch, fleet, interop, kraft_controller, sim, twin, zookeeper};

#[derive(Subcommand)]
pub(crate) enum TrialVerb {
    /// Kill migrate at random moments, run it again, and compare the result
    Chaos(chaos::ChaosArgs),
    /// Simulate the whole migration in virtual time, inject every kind of fault, and check the invariants
    Sim(sim::SimArgs),
    /// Have Apache Kafka check what we write, and read what it wrote
    Interop(interop::InteropArgs),
    /// Migrate a real cluster while its twin stays on ZooKeeper, do the same to both, and compare what clients see
    Twin(twin::TwinArgs),
    /// Compare the log with the bare disk, and a failover in a large cluster with one in a small cluster
    Bench(bench::BenchArgs),
    /// Take a large cluster of stand-in brokers all the way to KRaft mode, and measure it
    Fleet(fleet::Args),
    /// Change metadata through a running controller
    Change(Box<change::ChangeArgs>),
    /// Regenerate the files that tests compare with
    Bless(bless::BlessArgs),
    /// Find or download what the tests need
    Fetch(fetch::FetchArgs),
    /// Run a controller for a cluster that was created in KRaft mode, without any ZooKeeper, until Ctrl-C
    KraftController(kraft_controller::KraftControllerArgs),
    /// Run a real ZooKeeper in the foreground, until Ctrl-C
    Zookeeper(zookeeper::ServerArgs),
}

impl TrialVerb {
    pub(crate) fn run(self, shell: &Shell) -> VerbResult {
        match self {
            Self::Chaos(args) => on_tokio(chaos::run(args, shell)),
            Self::Sim(args) => sim::run(&args, shell),
            Self::Interop(args) => on_tokio(interop::run(args, shell)),
            Self::Twin(args) => on_tokio(twin::run(args, shell)),
            Self::Bench(args) => on_tokio(bench::run(args, shell)),
            Self::Fleet(args) => on_tokio(fleet::run(args, shell)),
            Self::Change(args) => on_tokio(change::run(*args, shell)),
            Self::Bless(args) => bless::run(&args),
            Self::Fetch(args) => fetch::run(&args, shell),
            Self::KraftController(args) => on_tokio(kraft_controller::run(args, shell)),
            Self::Zookeeper(args) => on_tokio(zookeeper::run(args, shell)),
        }
    }
}

/// Runs one of the operators' verbs. The process may have been told to kill itself at a certain step.
pub(crate) fn fated(verb: zk2kraft::ProgramVerb, shell: &Shell) -> VerbResult {
    let fate = CrashPlan::from_environment()?;
    verb.run_with(fate.map(|fate| Arc::new(CrashInterceptor(fate)) as Arc<dyn PortInterceptor>), shell)
}
