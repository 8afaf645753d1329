//! The simulator: the real driver, runner, write chain, fencing rules and registry of several controllers, in virtual
//! time, with a model of ZooKeeper and one of the quorum's log.
//!
//! A *history* depends only on its seed. It begins with a phase with faults. Then the faults stop, and the migration
//! must finish or report what prevents it. After each step the `invariants` are checked, and the first violation ends
//! the history.
//!
//! - `world` has the nodes and advances the time; `traffic` carries out requests one by one, in any order between
//!   sessions; `brokers` get producer ids, register and are restarted; `chance` draws the faults; `mistake` has the
//!   operator's mistakes; `finish` is the end.
//! - `writers`: brokers and clients that change the same settings, in histories of [`HistoryKind::TwoWriters`]; `setting`: the
//!   settings.
//! - `session`, `quorum`, `store`: the ports. Each call may be late, lost, or the last one of its process.
//! - `truth`: the real state; `invariants`: what must never happen.
//! - `messages`: histories of [`HistoryKind::Messages`], with their own world and rules.
//! - `mutant`, `tamper`: known bugs, injected on purpose. A simulator that does not find them proves nothing.

use diagnostics::Failure;

mod brokers;
mod chance;
mod content;
mod dispatch;
mod finish;
mod invariants;
mod messages;
mod mistake;
mod mutant;
mod net;
mod process;
mod quorum;
mod rollout;
mod seeds;
mod session;
mod store;
mod tamper;
mod trace;
mod traffic;
mod truth;
mod verb;
mod world;
mod writers;

#[cfg(test)]
mod tests;

pub(crate) use mutant::SimMutant;
pub(crate) use trace::EventCoverage;

/// The kind of a history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum HistoryKind {
    /// Once everything is copied, only the log.
    OneWriter,
    /// Brokers without migration settings also keep changing settings and creating topics.
    TwoWriters,
    /// Whole controllers migrate brokers that have messages.
    Messages,
}

/// The allocator of the installed program, which is faster than the C library's.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    zk2kraft::program::run::<dispatch::SimVerb>(testbed::PROGRAM_NAME)
}

/// The events that a run of any length must have covered.
pub(crate) fn kinds(with_messages: bool) -> Vec<&'static str> {
    if with_messages { messages::kinds().collect() } else { chance::KINDS.into_iter().chain(writers::KINDS).collect() }
}

/// The result of a history.
#[derive(Debug, Clone)]
pub(crate) struct HistoryResult {
    pub(crate) seed: u64,
    pub(crate) play: HistoryKind,
    /// A hash that changes if anything in the history does.
    pub(crate) digest: u64,
    pub(crate) events: u64,
    /// The duration in virtual time, in milliseconds.
    pub(crate) virtual_ms: u128,
    pub(crate) coverage: EventCoverage,
    /// How it ended, in a word.
    pub(crate) end: String,
    /// The violated invariant, if any.
    pub(crate) broken: Option<InvariantViolation>,
    pub(crate) last: Vec<String>,
}

/// A violated invariant, and how it was violated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct InvariantViolation {
    pub(crate) id: &'static str,
    pub(crate) never: &'static str,
    pub(crate) how: String,
}

/// Runs one history from start to end, in its own runtime.
///
/// # Errors
/// The runtime or the initial cluster can't be created.
pub(crate) fn run(seed: u64, play: HistoryKind, mutant: Option<SimMutant>) -> Result<HistoryResult, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .map_err(|error| Failure::failed(format!("no runtime for a history: {error}")))?;
    match play {
        HistoryKind::Messages => runtime.block_on(messages::run(seed)),
        _ => runtime.block_on(async { world::SimWorld::new(seed, play, mutant).await?.run_history().await }),
    }
}

/// Every invariant: its id and what it forbids.
pub(crate) fn rules() -> Vec<(&'static str, &'static str)> {
    let of_metadata = invariants::all(znodes::project::SettingsAuthority::FromTheLog);
    let of_metadata = of_metadata.iter().map(|rule| (rule.id(), rule.never()));
    of_metadata.chain(messages::MessageRule::ALL.map(messages::MessageRule::describe)).collect()
}
