//! Follows a migration, and prints its progress.

use std::time::Duration;

use controller::failure::Failure;
use controller::{Controller, Ending, StatusReport, peak_resident_bytes, why_it_stopped};
use metadata_core::error::ErrorKind;
use metadata_core::id::NodeId;
use metadata_core::record::{MetadataRecord, TopicRecord};
use migration::{Decision, Reasons, State, Status};
use tokio::time::interval;

use crate::cli::{Interrupt, Progress, Shell};
use crate::wording::{describe_copy, labelled_lines};

/// How often to check the progress of states that don't report it.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// How long to follow a migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Until {
    /// Until every change goes to both sides, and ZooKeeper has them all.
    DualWrite,
    /// Until a stop is requested.
    Stopped,
}

/// Why following ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Followed {
    /// The state was reached.
    Reached,
    /// A stop was requested.
    Interrupted,
    /// There is nothing to follow: the migration is finalized.
    Finalized,
    /// The migration was rolled back.
    RolledBack,
    /// Apache Kafka's controllers take over.
    HandedOver,
}

/// Follows the migration as long as `until` says, or until it can't continue. `topics` is how many topics a copy will
/// find.
///
/// # Errors
/// The reason why the migration can't continue by itself.
pub async fn follow(
    controller: &Controller,
    until: Until,
    topics: u64,
    interrupt: &Interrupt,
    shell: &Shell,
) -> Result<Followed, Failure> {
    let mut status = controller.watch();
    let mut narrator = Narrator::new(topics, shell);
    let mut ended = Box::pin(controller.ended());
    let mut look = interval(LOOK_EVERY);
    let mut closed = false;
    loop {
        {
            let now = status.borrow_and_update();
            // The brokers get their own controller back before the failure is reported.
            let gives_back = now.state == State::Blocked
                && now.blocked_by != Some(ErrorKind::Corrupt)
                && controller.sees_a_takeover_through();
            if let Some(failure) = why_it_stopped(&now).filter(|_| !gives_back && !controller.is_rolling_back()) {
                return Err(failure);
            }
            for line in narrator.hear(&now) {
                shell.note(line);
            }
            if until == Until::DualWrite && now.decision == Some(Decision::Finalized) {
                return Ok(Followed::Finalized);
            }
            if until == Until::DualWrite && now.state == State::DualWrite && now.lag_records() == Some(0) {
                return Ok(Followed::Reached);
            }
        }
        tokio::select! {
            biased;
            () = interrupt.requested() => return Ok(Followed::Interrupted),
            over = controller.over() => return over.map(|ending| match ending {
                Ending::RolledBack => Followed::RolledBack,
                Ending::HandedOver => Followed::HandedOver,
            }),
            // If it closes, another branch reports why.
            changed = status.changed(), if !closed => closed = changed.is_err(),
            failure = &mut ended => return Err(failure),
            _ = look.tick() => narrator.look(controller.znodes_read(), || controller.znodes_expected()),
        }
    }
}

/// Turns statuses into lines, each printed once.
struct Narrator<'a> {
    topics: u64,
    shell: &'a Shell,
    state: Option<State>,
    reason: Option<Reasons>,
    unserved: Vec<NodeId>,
    copying: Option<Counted>,
    walking: Option<Counted>,
    /// Znodes read before the present state.
    read_before: Option<u64>,
}

/// A bar, and how far it has been moved.
struct Counted {
    bar: Progress,
    done: u64,
}

impl Counted {
    fn new(bar: Progress) -> Self {
        Self { bar, done: 0 }
    }

    /// A late report does not move the bar back.
    fn reach(&mut self, done: u64) {
        self.bar.advance(done.saturating_sub(self.done));
        self.done = self.done.max(done);
    }
}

impl<'a> Narrator<'a> {
    fn new(topics: u64, shell: &'a Shell) -> Self {
        Self {
            topics,
            shell,
            state: None,
            reason: None,
            unserved: Vec::new(),
            copying: None,
            walking: None,
            read_before: None,
        }
    }

    fn hear(&mut self, status: &Status) -> Vec<String> {
        let mut lines = Vec::new();
        if self.state != Some(status.state) {
            self.enter(status.state);
            lines.push(format!("{}: {}", status.state, crate::wording::explain_state(status.state, status.decision)));
        }
        if status.state == State::ZkMigration {
            self.copy(status);
        }
        if self.reason != status.reason {
            self.reason.clone_from(&status.reason);
            lines.extend(status.reason.iter().flat_map(|reason| labelled_lines("waiting: ", &reason.to_string())));
        }
        let new: Vec<_> = status.unserved.iter().filter(|id| !self.unserved.contains(id)).collect();
        if !new.is_empty() {
            let ids: Vec<_> = new.iter().map(ToString::to_string).collect();
            lines.push(format!("no controller serves the brokers {} any longer", ids.join(", ")));
        }
        self.unserved.clone_from(&status.unserved);
        lines
    }

    fn enter(&mut self, state: State) {
        self.state = Some(state);
        (self.copying, self.walking, self.read_before) = (None, None, None);
    }

    fn copy(&mut self, status: &Status) {
        let name = MetadataRecord::from(TopicRecord::default()).name();
        let topics = status.copy.by_type.get(name).copied().unwrap_or_default();
        let (total, shell) = (self.topics, self.shell);
        self.copying.get_or_insert_with(|| Counted::new(shell.progress("copy", "topics", total))).reach(topics);
    }

    /// Shows the progress of states that walk over ZooKeeper before there is anything else to count: the look before
    /// the copy, and the full sync. `znodes_read` counts everything that was ever read, `expected` estimates what a
    /// walk reads.
    fn look(&mut self, znodes_read: u64, expected: impl Fn() -> u64) {
        let (label, total) = match self.state {
            // The number of partitions is not known yet.
            Some(State::WaitForBrokers) if self.reason.is_none() => ("look", 0),
            Some(State::SyncKRaftToZk) => ("sync", expected()),
            // A state that waits for something looks again and again.
            _ => {
                (self.walking, self.read_before) = (None, None);
                return;
            }
        };
        let read = znodes_read.saturating_sub(*self.read_before.get_or_insert(znodes_read));
        if read > 0 {
            let shell = self.shell;
            let walking = self.walking.get_or_insert_with(|| Counted::new(shell.progress(label, "znodes", total)));
            walking.reach(read);
        }
    }
}

/// What was copied and synced, for people.
pub fn manifest(status: &StatusReport) -> Vec<String> {
    let mut lines: Vec<String> = status.copy.iter().flat_map(describe_copy).collect();
    if let Some(sync) = &status.sync {
        lines.push(format!(
            "synced ZooKeeper: {} compared, {} written, {} deleted, {:.1} s",
            sync.compared, sync.written, sync.deleted, sync.seconds
        ));
        lines.extend(sync.unrepresentable.iter().map(|what| format!("  ZooKeeper can't hold {what}")));
        lines.extend(sync.warnings.iter().map(|warning| format!("  {warning}")));
    }
    if let Some(peak) = peak_resident_bytes() {
        lines.push(format!("peak resident memory: {} MiB", peak >> 20));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_walk_is_counted_from_its_beginning_and_only_in_states_that_walk() {
        let shell = Shell::new("migrate", true);
        let mut narrator = Narrator::new(10, &shell);
        for (state, read, shown) in [
            (State::WaitForBrokers, 100, None),
            (State::WaitForBrokers, 130, Some(30)),
            (State::BecomeController, 140, None),
            (State::SyncKRaftToZk, 150, None),
            (State::SyncKRaftToZk, 175, Some(25)),
            (State::SyncKRaftToZk, 170, Some(25)),
            (State::DualWrite, 200, None),
        ] {
            if narrator.state != Some(state) {
                narrator.enter(state);
            }
            narrator.look(read, || 1_000);
            assert_eq!(narrator.walking.as_ref().map(|walking| walking.done), shown, "{state} {read}");
        }
        narrator.enter(State::WaitForBrokers);
        for (reason, read, shown) in [
            (None, 0, None),
            (None, 10, Some(10)),
            (Some("x"), 20, None),
            (Some("x"), 90, None),
            (None, 90, None),
            (None, 95, Some(5)),
        ] {
            narrator.reason = reason.map(|reason| reason.to_owned().into());
            narrator.look(read, || 1_000);
            assert_eq!(narrator.walking.as_ref().map(|walking| walking.done), shown, "{reason:?} {read}");
        }
    }
}
