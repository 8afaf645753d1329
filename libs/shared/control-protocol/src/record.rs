//! How the record of the migration travels (`docs/design/record.md`). To the controllers it is a map from keys to JSON.
//! Each write gives its entry the next revision, so a reader can ask for what has changed, and a writer must name the
//! revision that it replaces.

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The most entries that a record may have.
pub const RECORD_ENTRIES_MAX: usize = 250_000;
/// The most bytes that its keys and values may have together.
pub const RECORD_BYTES_MAX: usize = 96 << 20;
/// The most bytes that the keys and values of one write may have together, so that the request fits into a line.
pub const RECORD_WRITE_BYTES_MAX: usize = 768 << 10;

/// The key of the entry with the latest [`WatchReport`], which is the only one that the controllers read.
pub const WATCH_KEY: &str = "watch";

/// How far a reader has got.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordCursor {
    /// The id of the controllers' log. Revisions begin again in a new log, as after a trial.
    pub log: String,
    /// The reader has every entry up to this revision (inclusive). The first revision is 1.
    pub revision: u64,
}

/// An entry, as the controllers have it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct StoredRecordEntry {
    /// Its key.
    pub key: String,
    /// The revision of its last write.
    pub revision: u64,
    /// Its content.
    pub value: Value,
}

/// The entries that were written after a cursor, oldest first. If that cursor is of another log, they begin with the
/// first.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct RecordPage {
    /// As many as fit into one answer.
    pub entries: Vec<StoredRecordEntry>,
    /// Where the next page begins.
    pub next: RecordCursor,
    /// Whether there is no next page yet.
    pub is_last: bool,
}

/// The write of one entry.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RecordChange {
    /// Its key.
    pub key: String,
    /// The revision that the entry must have now; `None` if there must be no such entry.
    pub replaces: Option<u64>,
    /// Its new content.
    pub value: Value,
}

/// The result of a write. Either all of its changes are made, or none.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "outcome", rename_all = "snake_case")]
pub enum RecordWriteOutcome {
    /// A majority has the changes.
    Written {
        /// The revision of the first change. The others have those that follow.
        first_revision: u64,
    },
    /// An entry has another revision than the writer has named, or the log is another one.
    Conflict,
    /// The record would exceed [`RECORD_ENTRIES_MAX`] or [`RECORD_BYTES_MAX`].
    Full,
}

/// An answer that was true at one moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct DatedAnswer {
    /// When it was found, in milliseconds since 1970, by the operator's clock.
    pub at_ms: i64,
    /// The answer.
    pub is_true: bool,
}

/// What the last `status` has found, for the controllers' metrics. A question that it could not answer keeps its earlier
/// answer, whose age then grows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatchReport {
    /// Whether the roll call shows harm that is not accepted.
    pub clients_harmed: Option<DatedAnswer>,
    /// Whether every step of a rollback that can be tried has passed.
    pub rollback_would_work: Option<DatedAnswer>,
}
