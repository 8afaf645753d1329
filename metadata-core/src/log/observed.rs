//! What followers that are not members of the quorum get: snapshots, and batches exactly as they are in the files. In
//! Kafka these are the brokers, which fetch as observers (KIP-595, KIP-630). They only get what is committed.

use std::fmt;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;

use super::MetadataLog;
use crate::error::Result;
use crate::id::{DirectoryId, KRaftLeaderEpoch, NodeId, Offset, Position};

/// A metadata log that brokers read. To serve them from your own log, implement this trait and [`MetadataLog`].
///
/// Any member can answer. Whether it must be the leader is up to the caller.
#[async_trait]
pub trait ObservedLog: MetadataLog {
    /// What a follower gets if its log ends at `follower`: see [`FetchOutcome`]. If there are batches, it gets at least one,
    /// and as many as fit into `bytes_max`. Uncommitted batches are never returned.
    ///
    /// # Errors
    /// `Corrupt`: damage, with the place. `Unavailable`: the log can't be read, or was stopped.
    async fn fetch(&self, follower: FollowerEnd, bytes_max: usize) -> Result<FetchOutcome>;

    /// A piece of a snapshot: at most `bytes_max` bytes from byte `position` (inclusive) on. `None` if the snapshot
    /// does not exist, or no longer exists. A position at or after the end returns no bytes.
    ///
    /// # Errors
    /// `Unavailable`: the snapshot can't be read.
    async fn fetch_snapshot(&self, id: SnapshotId, position: u64, bytes_max: usize) -> Result<Option<SnapshotPiece>>;

    /// Writes a snapshot that covers at least what is committed now, for [`Self::fetch`] to return. If the future is
    /// dropped, the snapshot is still completed.
    ///
    /// # Errors
    /// `Unavailable`: it can't be written. `Unavailable` or `Corrupt`: the log was stopped.
    async fn renew_snapshot(&self) -> Result<()>;

    /// The voters, as Kafka's tools show them (`DescribeQuorum`).
    fn voters(&self) -> Vec<VoterState>;
}

/// The state of a voter, as this member sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct VoterState {
    /// The voter's id.
    pub id: NodeId,
    /// The data directory by which it is known.
    pub directory_id: Option<DirectoryId>,
    /// The end of its log (exclusive), if it has reported it recently.
    pub end_offset: Option<Offset>,
    /// How long ago the last message came from it; zero for this member, `None` if there never was one.
    pub since_last_message: Option<Duration>,
}

/// Where a follower's log ends, according to its Fetch request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FollowerEnd {
    /// The offset that it needs next (inclusive), which is the end of its log.
    pub offset: Offset,
    /// The epoch of its last record; 0 if it has none.
    pub epoch: KRaftLeaderEpoch,
}

/// What a follower gets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FetchOutcome {
    /// The follower's log is a prefix of ours. It gets whole batches, byte for byte, starting with the one that
    /// contains the offset; none at the end of the log.
    Batches {
        /// The batches, one after the other.
        bytes: Bytes,
        /// Where the last of them ends (exclusive); if there are none, the requested offset.
        end_offset: Offset,
        /// The end of what was committed at the time of the request (exclusive): Kafka's high watermark.
        high_watermark: Offset,
    },
    /// The follower's log is not a prefix of ours: they diverge at the end of this epoch or earlier. The follower
    /// truncates its log there and fetches again.
    Diverging {
        /// The newest of our epochs that is not newer than the follower's last one.
        epoch: KRaftLeaderEpoch,
        /// Where that epoch ends in our log (exclusive).
        end_offset: Offset,
    },
    /// What the follower needs next is no longer in the log, so it must start with this snapshot.
    Snapshot(SnapshotId),
}

/// A piece of a snapshot's file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnapshotPiece {
    /// The size of the whole file, in bytes.
    pub size: u64,
    /// The bytes from the requested position on. They may end anywhere.
    pub bytes: Bytes,
}

/// Identifies a snapshot. It covers all records before `end_offset` (exclusive), and the last of them has `epoch`. This
/// is Kafka's `OffsetAndEpoch`, and the name of the snapshot's file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SnapshotId {
    /// The offset after the last record (exclusive).
    pub end_offset: Offset,
    /// The last record's epoch.
    pub epoch: KRaftLeaderEpoch,
}

impl SnapshotId {
    /// The position of the snapshot's image.
    pub fn position(self) -> Position {
        Position { epoch: self.epoch, end_offset: self.end_offset }
    }

    /// The snapshot with Kafka's file name `<end offset, 20 digits>-<epoch, 10 digits>.checkpoint`.
    #[doc(hidden)]
    pub fn from_file_name(name: &str) -> Option<Self> {
        let (end_offset, epoch) = name.strip_suffix(".checkpoint")?.split_once('-')?;
        let parse_number = |digits: &str, length| {
            if digits.len() != length || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
                return None;
            }
            digits.parse::<i64>().ok()
        };
        let epoch = i32::try_from(parse_number(epoch, 10)?).ok()?;
        Some(Self { end_offset: Offset(parse_number(end_offset, 20)?), epoch: KRaftLeaderEpoch(epoch) })
    }

    /// Kafka's file name of the snapshot.
    #[doc(hidden)]
    pub fn file_name(self) -> String {
        format!("{self}.checkpoint")
    }
}

impl From<Position> for SnapshotId {
    fn from(position: Position) -> Self {
        Self { end_offset: position.end_offset, epoch: position.epoch }
    }
}

impl fmt::Display for SnapshotId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:020}-{:010}", self.end_offset.0, self.epoch.0)
    }
}
