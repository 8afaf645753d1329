//! A store with one row for each entity, on any database that has keys and an atomic batch: `use migration::rows::*`.
//!
//! Implement [`KeyValueStore`], and [`RowStore`] does the rest. It can be a controller's [mirror](crate::mirror), or the store
//! that a [`Migration`](crate::Migration) begins with.
//!
//! **The rows contain secrets:** SCRAM credentials, and the passwords in brokers' configs in clear text. Protect the database, its
//! connections and its backups as you protect a controller's data directory.
//!
//! ```
//! use std::collections::BTreeMap;
//!
//! use migration::rows::*;
//! use tokio::sync::Mutex;
//!
//! #[derive(Default)]
//! struct InMemory(Mutex<BTreeMap<String, Vec<u8>>>);
//!
//! #[async_trait]
//! impl KeyValueStore for InMemory {
//!     async fn get(&self, key: &str) -> Result<Option<Vec<u8>>> {
//!         Ok(self.0.lock().await.get(key).cloned())
//!     }
//!
//!     async fn scan(&self, from: &str, limit: usize) -> Result<Vec<(String, Vec<u8>)>> {
//!         let rows = self.0.lock().await;
//!         Ok(rows.range(from.to_owned()..).take(limit).map(|(key, value)| (key.clone(), value.clone())).collect())
//!     }
//!
//!     async fn commit(&self, batch: RowBatch) -> Result<bool> {
//!         let mut rows = self.0.lock().await;
//!         if rows.get(&batch.condition_key) != batch.condition_value.as_ref() {
//!             return Ok(false);
//!         }
//!         for key in &batch.deletes {
//!             rows.remove(key);
//!         }
//!         rows.extend(batch.puts);
//!         Ok(true)
//!     }
//! }
//!
//! let store = RowStore::new("memory", InMemory::default());
//! ```

mod table;

use std::fmt;

pub use async_trait::async_trait;
pub use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::image::MetadataImage;
use metadata_core::projection::{StoreComparison, StoreProjection};
use metadata_core::store::MetadataStore as _;

use self::table::RowTable;
use crate::conditional::ConditionalStore;

/// A table of keys and values that belongs to one [`RowStore`]. Keys are printable ASCII, and case matters.
///
/// Each read must see every batch that was committed before it began, also by another process. A call that takes longer than
/// 30 seconds is dropped, and counts as failed with an unknown outcome. The messages of errors appear in the status and in the log, so
/// they must not contain values or credentials.
#[async_trait]
pub trait KeyValueStore: Send + Sync + 'static {
    /// The value of a row; `None` if there is no such row.
    ///
    /// # Errors
    /// [`ErrorKind::Unavailable`] if it may work later. A failed read is never an absent row.
    async fn get(&self, key: &str) -> Result<Option<Vec<u8>>>;

    /// The first rows whose keys are at least `from` (inclusive), in the order of the keys' bytes. It may return fewer than `limit`
    /// rows, but none only if there is none.
    ///
    /// # Errors
    /// As for [`Self::get`].
    async fn scan(&self, from: &str, limit: usize) -> Result<Vec<(String, Vec<u8>)>>;

    /// Checks the batch's condition and makes all of its writes, in one atomic and durable step. Returns `false` if the condition does
    /// not hold; nothing is written then.
    ///
    /// # Errors
    /// Use [`Error::not_applied`] only if it is certain that nothing was or will be written. Otherwise use [`Error::unknown`], for
    /// example if the connection is lost, and don't try again: the [`RowStore`] finds out what has happened.
    async fn commit(&self, batch: RowBatch) -> Result<bool>;

    /// The most rows that one batch may put and delete together (inclusive), at least 2. For etcd's default settings that is 128.
    /// A larger change takes several batches, so a reader may see part of it for a moment.
    fn rows_per_batch_max(&self) -> usize {
        10_000
    }
}

/// Writes that happen together, and only if one row has the expected value. No key occurs twice among them.
#[derive(Clone)]
#[non_exhaustive]
pub struct RowBatch {
    /// The key of the row that is checked.
    pub condition_key: String,
    /// The value that this row must have before the batch; `None` if it must not exist.
    pub condition_value: Option<Vec<u8>>,
    /// The rows to create or replace.
    pub puts: Vec<(String, Vec<u8>)>,
    /// The keys of the rows to delete, if they exist.
    pub deletes: Vec<String>,
}

/// Shows no values, because they may be secrets.
impl fmt::Debug for RowBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let puts: Vec<_> = self.puts.iter().map(|(key, _)| key).collect();
        f.debug_struct("RowBatch").field("puts", &puts).field("deletes", &self.deletes).finish_non_exhaustive()
    }
}

/// A [`MetadataStore`](crate::store::MetadataStore) and [`StoreProjection`] on a [`KeyValueStore`]. Clones are the same store.
///
/// Each entity is one row. Its key is readable, such as `topic/orders/0` or `config/topic/orders/retention.ms`, and its value is the
/// record that recreates it, which [`VersionedRecord::decode`](crate::store::VersionedRecord::decode) reads. **The values include
/// credentials and passwords.** A change writes only the rows that differ, and the row `state`, which has the format's version, the
/// position and the claim. Several processes may open the same table, because each write is fenced by that row.
///
/// A row whose key names no entity is never changed. It fails a load and a full sync, and is a difference in a comparison.
#[derive(Clone)]
pub struct RowStore(ConditionalStore<RowTable>);

impl RowStore {
    /// A store in `backend`, which reports and errors call `name`. Nothing is read or written yet.
    pub fn new(name: &'static str, backend: impl KeyValueStore) -> Self {
        Self(ConditionalStore::new(name, RowTable::new(name, Box::new(backend))))
    }

    /// Writes the metadata of `image` into an empty store that was never claimed, so that a migration can begin with it.
    ///
    /// # Errors
    /// `Invalid`: the store has rows. Or the error of the backend; empty the store then, before you try again.
    pub async fn fill(&self, image: &MetadataImage) -> Result<()> {
        self.0.backend().fill(image).await
    }
}

impl fmt::Debug for RowStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RowStore").field("name", &self.capability().name).finish_non_exhaustive()
    }
}

crate::forward_to_conditional_store!(RowStore);

#[async_trait]
impl StoreProjection for RowStore {
    async fn compare(&self, image: &MetadataImage, differences_max: usize) -> Result<StoreComparison> {
        self.0.backend().compare(image, differences_max).await
    }
}
