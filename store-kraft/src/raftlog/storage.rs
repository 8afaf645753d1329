//! Raft's log as openraft sees it.

use std::collections::Bound;
use std::fmt::Debug;
use std::io;
use std::ops::RangeBounds;
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;

use kafka_log::lock::DirectoryLock;
use metadata_core::error::ErrorKind;
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{LogState, OptionalSend, RaftLogReader};
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};

use super::open::OpenedRaftLog;
use super::table::{EntryError, RaftLogTable};
use super::writer::{self, WriterCommand};
use crate::health::LogHealth;
use crate::quorum::types::{LogId, RaftEntry, RaftTypes, RaftVote};

/// The maximum size of the groups in which entries are sent to other members; a larger entry is sent alone.
const REPLICATION_BYTES_MAX: u64 = 1 << 20;

/// Raft's log. Clones use the same log; its thread ends when the last of them is dropped.
#[derive(Debug, Clone)]
pub(crate) struct RaftLogStore {
    commands: mpsc::Sender<WriterCommand>,
    table: Arc<RaftLogTable>,
    vote: Arc<Mutex<Option<RaftVote>>>,
    health: LogHealth,
    /// The last entry (inclusive) up to which the applied state is durable. No later entry is purged.
    durable: Option<watch::Receiver<Option<u64>>>,
}

impl RaftLogStore {
    /// Starts the thread that owns the files of an opened log.
    ///
    /// # Errors
    /// The operating system can't start a thread.
    pub(crate) fn start(
        opened: OpenedRaftLog,
        health: LogHealth,
        lock: Arc<DirectoryLock>,
    ) -> io::Result<(Self, JoinHandle<()>)> {
        let OpenedRaftLog { files, state, vote, .. } = opened;
        let table = Arc::new(RaftLogTable::new(state));
        let (commands, receiver) = mpsc::channel();
        let writer_table = Arc::clone(&table);
        let writer_health = health.clone();
        let run = move || {
            writer::run(files, &writer_table, receiver, &writer_health);
            // No other process can open the directory while this thread may still write.
            drop(lock);
        };
        let thread = std::thread::Builder::new().name("raft-log".to_owned()).spawn(run)?;
        Ok((Self { commands, table, vote: Arc::new(Mutex::new(vote)), health, durable: None }, thread))
    }

    /// Makes a purge wait until the applied state that includes the purged entries is durable. openraft purges the log
    /// while a received snapshot is still being installed, and a crash in between would lose both the entries and their
    /// result.
    pub(crate) fn with_purge_limit(self, durable: watch::Receiver<Option<u64>>) -> Self {
        Self { durable: Some(durable), ..self }
    }

    #[cfg(test)]
    pub(super) fn stop_for_test(&self) {
        self.health.stop(ErrorKind::Unavailable, "a test says so");
    }

    /// The table through which entries can be read.
    pub(crate) fn table(&self) -> Arc<RaftLogTable> {
        Arc::clone(&self.table)
    }

    async fn run_command(&self, command: impl FnOnce(writer::WriterReply) -> WriterCommand) -> io::Result<()> {
        let (answer, answered) = oneshot::channel();
        self.commands.send(command(answer)).map_err(|_| stopped())?;
        answered.await.map_err(|_| stopped())?.map_err(io::Error::other)
    }
}

fn stopped() -> io::Error {
    io::Error::other("the thread that writes Raft's log has stopped")
}

/// The bounds of a range: inclusive start, exclusive end.
fn bounds(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let start = match range.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(start) => start.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(end) => end.saturating_add(1),
        Bound::Excluded(end) => *end,
        Bound::Unbounded => u64::MAX,
    };
    (start, end)
}

impl RaftLogReader<RaftTypes> for RaftLogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<RaftEntry>> {
        let (start, end) = bounds(&range);
        let present = self.table.existing_range(start, end);
        let recent: Option<Vec<RaftEntry>> = present.clone().map(|index| self.table.recent(index)).collect();
        if let Some(entries) = recent {
            return Ok(entries);
        }
        let table = Arc::clone(&self.table);
        let read = move || present.map(|index| table.read(index)).collect::<Result<Vec<_>, _>>();
        tokio::task::spawn_blocking(read).await?.map_err(|error| {
            let kind = match &error {
                EntryError::Disk(_) => ErrorKind::Unavailable,
                EntryError::Damage(_) | EntryError::Missing(_) => ErrorKind::Corrupt,
            };
            self.health.stop(kind, error.to_string());
            io::Error::other(error)
        })
    }

    async fn read_vote(&mut self) -> io::Result<Option<RaftVote>> {
        Ok(*self.vote.lock())
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<RaftEntry>> {
        let end = self.table.end_within(start, end, REPLICATION_BYTES_MAX);
        self.try_get_log_entries(start..end).await
    }
}

impl RaftLogStorage<RaftTypes> for RaftLogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<RaftTypes>> {
        let (last_purged_log_id, last_log_id) = self.table.ends();
        Ok(LogState { last_purged_log_id, last_log_id })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &RaftVote) -> io::Result<()> {
        self.run_command(|answer| WriterCommand::SaveVote(*vote, answer)).await?;
        *self.vote.lock() = Some(*vote);
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<RaftTypes>) -> io::Result<()>
    where
        I: IntoIterator<Item = RaftEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries = entries.into_iter().collect();
        // openraft may apply an entry as soon as this returns, and recovery relies on every applied entry being synced.
        self.run_command(|answer| WriterCommand::Append(entries, answer)).await?;
        callback.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        let after_last = last.map_or(0, |last| last.index + 1);
        let first_removed = self.table.existing_range(after_last, u64::MAX).start;
        self.run_command(|answer| WriterCommand::Truncate(first_removed, answer)).await
    }

    async fn purge(&mut self, log_id: LogId) -> io::Result<()> {
        if let Some(durable) = &mut self.durable {
            tokio::select! {
                waited = durable.wait_for(|durable| *durable >= Some(log_id.index)) => drop(waited.map_err(|_| stopped())?),
                stopped = self.health.wait() => return Err(io::Error::other(stopped)),
            }
        }
        self.run_command(|answer| WriterCommand::Purge(log_id, answer)).await
    }
}
