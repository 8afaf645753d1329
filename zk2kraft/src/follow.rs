//! Follows a migration, and prints its progress.

use std::pin::pin;
use std::time::Duration;

use control_protocol::StatusReport;
use controller_engine::{Controller, ControllerEnd, peak_resident_bytes};
use diagnostics::Failure;
use metadata_core::id::NodeId;
use metadata_core::record::{MetadataRecord, TopicRecord};
use migration::{DriverDecision, DriverState, MigrationStatus, WaitReasons};
use terminal::wording::{describe_copy, explain_state, labelled_lines};
use terminal::{InterruptSignal, ProgressDisplay, Shell};
use tokio::time::interval;

/// How often to check the progress of states that don't report it.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// How long to follow a migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FollowGoal {
    /// Until every change goes to both sides, and ZooKeeper has them all.
    DualWrite,
    /// Until a stop is requested.
    Stopped,
}

/// Why following ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FollowEnd {
    /// The state was reached.
    Reached,
    /// A stop was requested.
    Interrupted,
    /// There is nothing to follow: the migration is finalized.
    Finalized,
    /// The controller has nothing left to do.
    Ended(ControllerEnd),
}

/// Follows the migration as long as `until` says, or until it can't continue. `topics` is how many topics a copy will
/// find.
///
/// # Errors
/// The reason why the migration can't continue by itself.
pub async fn follow(
    controller: &Controller,
    until: FollowGoal,
    topics: u64,
    interrupt: &InterruptSignal,
    shell: &Shell,
) -> Result<FollowEnd, Failure> {
    let mut status = controller.watch();
    let mut narrator = StatusNarrator::new(topics, shell);
    let mut end = pin!(controller.wait_for_end());
    let mut ticks = interval(POLL_INTERVAL);
    let mut is_channel_closed = false;
    loop {
        tokio::select! {
            biased;
            () = interrupt.wait_until_requested() => return Ok(FollowEnd::Interrupted),
            end = &mut end => return end.map(FollowEnd::Ended),
            // If the channel closes, the branch for `end` reports why.
            changed = status.changed(), if !is_channel_closed => is_channel_closed = changed.is_err(),
            _ = ticks.tick() => narrator.show_walk_progress(controller.znodes_read(), || controller.znodes_expected()),
        }

        let current = status.borrow_and_update();
        for line in narrator.narrate(&current) {
            shell.note(line);
        }
        if until == FollowGoal::DualWrite && current.decision == Some(DriverDecision::Finalized) {
            return Ok(FollowEnd::Finalized);
        }
        if until == FollowGoal::DualWrite && current.state == DriverState::DualWrite && current.lag_records() == Some(0)
        {
            return Ok(FollowEnd::Reached);
        }
    }
}

/// Turns statuses into lines, each printed once.
struct StatusNarrator<'a> {
    topics: u64,
    shell: &'a Shell,
    state: Option<DriverState>,
    reason: Option<WaitReasons>,
    unserved: Vec<NodeId>,
    copy_bar: Option<CountingBar>,
    walk_bar: Option<CountingBar>,
    /// Znodes read before the present state.
    read_before: Option<u64>,
}

/// A bar, and how far it has been moved.
struct CountingBar {
    bar: ProgressDisplay,
    done: u64,
}

impl CountingBar {
    fn new(bar: ProgressDisplay) -> Self {
        Self { bar, done: 0 }
    }

    /// A late report does not move the bar back.
    fn advance_to(&mut self, done: u64) {
        self.bar.advance(done.saturating_sub(self.done));
        self.done = self.done.max(done);
    }
}

impl<'a> StatusNarrator<'a> {
    fn new(topics: u64, shell: &'a Shell) -> Self {
        Self {
            topics,
            shell,
            state: None,
            reason: None,
            unserved: Vec::new(),
            copy_bar: None,
            walk_bar: None,
            read_before: None,
        }
    }

    fn narrate(&mut self, status: &MigrationStatus) -> Vec<String> {
        let mut lines = Vec::new();
        if self.state != Some(status.state) {
            self.enter(status.state);
            lines.push(format!("{}: {}", status.state, explain_state(status.state, status.decision)));
        }
        if status.state == DriverState::ZkMigration {
            self.show_copy_progress(status);
        }
        if self.reason != status.reason {
            self.reason.clone_from(&status.reason);
            lines.extend(status.reason.iter().flat_map(|reason| labelled_lines("waiting: ", &reason.to_string())));
        }

        let newly_unserved: Vec<_> = status.unserved.iter().filter(|id| !self.unserved.contains(id)).collect();
        if !newly_unserved.is_empty() {
            let ids: Vec<_> = newly_unserved.iter().map(ToString::to_string).collect();
            lines.push(format!("no controller serves the brokers {} any longer", ids.join(", ")));
        }
        self.unserved.clone_from(&status.unserved);
        lines
    }

    fn enter(&mut self, state: DriverState) {
        self.state = Some(state);
        self.copy_bar = None;
        self.walk_bar = None;
        self.read_before = None;
    }

    fn show_copy_progress(&mut self, status: &MigrationStatus) {
        let name = MetadataRecord::from(TopicRecord::default()).name();
        let topics = status.copy.by_type.get(name).copied().unwrap_or_default();
        let total = self.topics;
        let shell = self.shell;
        self.copy_bar
            .get_or_insert_with(|| CountingBar::new(shell.progress("copy", "topics", total)))
            .advance_to(topics);
    }

    /// Shows the progress of states that walk over ZooKeeper before there is anything else to count: the scan before
    /// the copy, and the full sync. `znodes_read` counts everything that was ever read, `expected` estimates what a
    /// walk reads.
    fn show_walk_progress(&mut self, znodes_read: u64, expected: impl Fn() -> u64) {
        let (label, total) = match self.state {
            // The number of partitions is not known yet.
            Some(DriverState::WaitForBrokers) if self.reason.is_none() => ("scan", 0),
            Some(DriverState::SyncKRaftToZk) => ("sync", expected()),
            // Show no progress in the other states, because one that waits for something reads ZooKeeper again and
            // again.
            _ => {
                self.walk_bar = None;
                self.read_before = None;
                return;
            }
        };
        let read = znodes_read.saturating_sub(*self.read_before.get_or_insert(znodes_read));
        if read > 0 {
            let shell = self.shell;
            let walk_bar =
                self.walk_bar.get_or_insert_with(|| CountingBar::new(shell.progress(label, "znodes", total)));
            walk_bar.advance_to(read);
        }
    }
}

/// Lines for the operator about what was copied and synced.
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
        let mut narrator = StatusNarrator::new(10, &shell);
        for (state, read, shown) in [
            (DriverState::WaitForBrokers, 100, None),
            (DriverState::WaitForBrokers, 130, Some(30)),
            (DriverState::BecomeController, 140, None),
            (DriverState::SyncKRaftToZk, 150, None),
            (DriverState::SyncKRaftToZk, 175, Some(25)),
            (DriverState::SyncKRaftToZk, 170, Some(25)),
            (DriverState::DualWrite, 200, None),
        ] {
            if narrator.state != Some(state) {
                narrator.enter(state);
            }
            narrator.show_walk_progress(read, || 1_000);
            assert_eq!(narrator.walk_bar.as_ref().map(|walk_bar| walk_bar.done), shown, "{state} {read}");
        }
        narrator.enter(DriverState::WaitForBrokers);
        for (reason, read, shown) in [
            (None, 0, None),
            (None, 10, Some(10)),
            (Some("x"), 20, None),
            (Some("x"), 90, None),
            (None, 90, None),
            (None, 95, Some(5)),
        ] {
            narrator.reason = reason.map(|reason| reason.to_owned().into());
            narrator.show_walk_progress(read, || 1_000);
            assert_eq!(narrator.walk_bar.as_ref().map(|walk_bar| walk_bar.done), shown, "{reason:?} {read}");
        }
    }
}
