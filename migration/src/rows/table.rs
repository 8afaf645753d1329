//! Reads and writes the rows of a [`KeyValueStore`], and checks what it answers.

use std::time::Duration;

use async_trait::async_trait;
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::foreign_text::{PrintableText, excerpt};
use metadata_core::image::MetadataImage;
use metadata_core::projection::StoreComparison;
use metadata_core::record::{MetadataRecord, VersionedRecord};
use metadata_core::store::{MetadataBatch, RecordSink};

use super::{KeyValueStore, RowBatch};
use crate::conditional::comparison::encode_changes;
use crate::conditional::entities::{PRODUCER_IDS_KEY, find_kind};
use crate::conditional::{ConditionalBackend, PlannedSync, RowComparer, encode_rows};
use crate::time_limit::{read_within, write_within};

const STATE_KEY: &str = "state";

const ROWS_PER_SCAN: usize = 1000;

/// The time limit of each call of the backend.
const CALL_MAX: Duration = Duration::from_secs(30);

/// Rows by key: the new value, or `None` to delete the row.
type RowWrites = Vec<(String, Option<Vec<u8>>)>;

pub(super) struct RowTable {
    name: &'static str,
    backend: Box<dyn KeyValueStore>,
}

impl RowTable {
    pub(super) fn new(name: &'static str, backend: Box<dyn KeyValueStore>) -> Self {
        Self { name, backend }
    }

    pub(super) async fn fill(&self, image: &MetadataImage) -> Result<()> {
        let refusal = || Error::not_applied(ErrorKind::Invalid, format!("the store `{}` is not empty", self.name));
        if !read_within(CALL_MAX, self.backend.scan("", 1)).await?.is_empty() {
            return Err(refusal());
        }
        for writes in self.split(encode_changes(&MetadataImage::empty(), image)?) {
            if !self.write(None, writes).await? {
                return Err(refusal());
            }
        }
        Ok(())
    }

    pub(super) async fn compare(&self, image: &MetadataImage, differences_max: usize) -> Result<StoreComparison> {
        let mut comparer = RowComparer::new(image, differences_max)?;
        let mut from = String::new();
        while let Some(rows) = self.read_page(&mut from).await? {
            for (key, value) in rows {
                comparer.compare(&key, &value);
            }
        }
        Ok(comparer.finish())
    }

    /// The next rows from the key `from` on (inclusive), without the state; `None` at the end. Moves `from` past them.
    async fn read_page(&self, from: &mut String) -> Result<Option<Vec<(String, Vec<u8>)>>> {
        let mut rows = read_within(CALL_MAX, self.backend.scan(from, ROWS_PER_SCAN)).await?;
        let Some((first, _)) = rows.first() else { return Ok(None) };
        // In another order, for example that of a database's collation, rows would be skipped or read for ever.
        if first.as_str() < from.as_str() || !rows.is_sorted_by(|(earlier, _), (later, _)| earlier < later) {
            let message = format!("the store `{}` does not scan its keys in the order of their bytes", self.name);
            return Err(Error::not_applied(ErrorKind::Invalid, message));
        }
        if let Some((last, _)) = rows.last() {
            // The next printable key. The very next one ends with a zero byte, which many databases refuse in text.
            *from = format!("{last} ");
        }
        rows.retain(|(key, _)| key != STATE_KEY);
        Ok(Some(rows))
    }

    fn check_own(&self, key: &str) -> Result<()> {
        if find_kind(key).is_some() {
            return Ok(());
        }
        let key = PrintableText(excerpt(key));
        let message = format!("the store `{}` has the row `{key}`, which is not Kafka's metadata", self.name);
        Err(Error::not_applied(ErrorKind::Invalid, message))
    }

    fn decode(&self, key: &str, value: &[u8]) -> Result<VersionedRecord> {
        VersionedRecord::decode(value).map_err(|error| {
            let message = format!("the row `{}` of the store `{}` is damaged", PrintableText(excerpt(key)), self.name);
            Error::not_applied(ErrorKind::Corrupt, message).with_source(error)
        })
    }

    /// Divides writes into batches that leave room for the state. Deletions come first.
    fn split(&self, writes: impl IntoIterator<Item = (String, Option<Vec<u8>>)>) -> Vec<RowWrites> {
        let room = self.backend.rows_per_batch_max().saturating_sub(1).max(1);
        let (deletes, puts): (RowWrites, RowWrites) = writes.into_iter().partition(|(_, value)| value.is_none());
        let mut writes = deletes.into_iter().chain(puts).peekable();
        let mut parts = Vec::new();
        while writes.peek().is_some() {
            parts.push(writes.by_ref().take(room).collect());
        }
        parts
    }

    async fn write(&self, expected_state: Option<&[u8]>, writes: RowWrites) -> Result<bool> {
        let mut batch = RowBatch {
            condition_key: STATE_KEY.to_owned(),
            condition_value: expected_state.map(<[u8]>::to_vec),
            puts: Vec::new(),
            deletes: Vec::new(),
        };
        for (key, value) in writes {
            match value {
                Some(value) => batch.puts.push((key, value)),
                None => batch.deletes.push(key),
            }
        }
        write_within(CALL_MAX, self.backend.commit(batch)).await
    }
}

#[async_trait]
impl ConditionalBackend for RowTable {
    type Part = RowWrites;

    async fn read_state(&self) -> Result<Option<Vec<u8>>> {
        read_within(CALL_MAX, self.backend.get(STATE_KEY)).await
    }

    async fn commit(&self, expected: Option<&[u8]>, state: &str, mut part: RowWrites) -> Result<bool> {
        part.push((STATE_KEY.to_owned(), Some(state.as_bytes().to_vec())));
        self.write(expected, part).await
    }

    /// The order of the keys is one in which the records can be replayed, because a topic's key begins those of its partitions.
    async fn load(&self, sink: &mut (dyn RecordSink + Send)) -> Result<()> {
        let mut from = String::new();
        while let Some(rows) = self.read_page(&mut from).await? {
            let mut records = Vec::new();
            for (key, value) in rows {
                self.check_own(&key)?;
                records.push(self.decode(&key, &value)?);
            }
            if !records.is_empty() {
                sink.accept(records).await?;
            }
        }
        Ok(())
    }

    fn plan_batch(&self, batch: &MetadataBatch) -> Result<Vec<RowWrites>> {
        Ok(self.split(encode_changes(&batch.before, &batch.after)?))
    }

    async fn plan_sync(&self, image: &MetadataImage) -> Result<PlannedSync<RowWrites>> {
        let mut puts = encode_rows(image)?;
        let mut deletes = Vec::new();
        let mut compared = 0;
        let mut next_producer_id = None;
        let mut from = String::new();
        while let Some(rows) = self.read_page(&mut from).await? {
            for (key, value) in rows {
                self.check_own(&key)?;
                compared += 1;
                if key == PRODUCER_IDS_KEY
                    && let MetadataRecord::ProducerIds(ids) = self.decode(&key, &value)?.record
                {
                    next_producer_id = Some(ids.next_producer_id);
                }
                match puts.get(&key) {
                    Some(expected) if *expected == value => drop(puts.remove(&key)),
                    Some(_) => {}
                    None => deletes.push((key, None)),
                }
            }
        }

        let written = puts.len() as u64;
        let deleted = deletes.len() as u64;
        let parts = self.split(deletes.into_iter().chain(puts.into_iter().map(|(key, value)| (key, Some(value)))));
        Ok(PlannedSync { parts, compared, written, deleted, next_producer_id })
    }
}
