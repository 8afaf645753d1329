//! Raft's own log: private, and synced before anything is acknowledged.
//!
//! | file in `raft/` | content |
//! | --- | --- |
//! | `%020d.entries` | a segment: [frames](frame) of entries; the index of the first one is in the name |
//! | `synced` | how far the last segment is known to be synced, overwritten in place: see [`synced`] |
//! | `vote` | the vote |
//! | `purged` | the last entry that was removed because a snapshot covers it |
//! | `map-GENERATION` | the map, which outlives the purged entries: see [`crate::map::file`] |
//!
//! # Torn or damaged
//!
//! After a power failure, the end of the last segment may contain anything. The flush that was in progress was not
//! acknowledged, so it may be dropped. Any other invalid data is damage: acknowledged entries are lost, and a voter
//! that continued without them could elect a leader that lacks committed records. The two cases are distinguished by
//! these positions in the last segment:
//!
//! ```text
//! mark <= synced <= start of the last flush <= end of the file
//! ```
//!
//! - A flush is written only after the previous one was synced. Each frame contains the position at which its flush
//!   started, so a valid frame at the start of a flush proves that everything before it was synced.
//! - `mark` is written after each sync, without a sync of its own: it may lag behind, but is never ahead.
//! - A frame with a valid checksum and an unreadable entry, for example from a later version, was written that way and
//!   is never treated as torn.
//!
//! So invalid bytes at `p` are a torn flush, and are cut and reported, if `mark <= p` and no later flush starts after
//! `p`. Otherwise, and in every segment except the last, they are damage, and the log is not opened. A segment is begun
//! only after the previous one was synced.
//!
//! `openraft` uses the log through [`storage::RaftLogStore`]. One thread owns the files ([`writer`]), so workers of the
//! async runtime never wait for a disk.

mod entry;
mod frame;
mod open;
pub(crate) mod storage;
mod synced;
mod table;
mod writer;

pub(crate) use entry::{StoredLastMembership, StoredLogId, decode as decode_entry, encode as encode_entry};
pub(crate) use open::OpenedRaftLog;
pub(crate) use storage::RaftLogStore;
pub(crate) use table::{EntryError, RaftLogTable};
pub(crate) use writer::{StoredVote, vote_path};

#[cfg(test)]
mod tests;
