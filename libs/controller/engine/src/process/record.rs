//! The record of the migration, which the controllers keep for operators in the quorum's map.

use std::collections::BTreeSet;

use control_protocol::explain_store_error;
use control_protocol::record::{
    RECORD_BYTES_MAX, RECORD_ENTRIES_MAX, RECORD_WRITE_BYTES_MAX, RecordChange, RecordCursor, RecordPage,
    RecordWriteOutcome, StoredRecordEntry,
};
use diagnostics::{Failure, run_blocking};
use serde_json::Value;
use store_kraft::{MapChange, MapLimits, MapWriteOutcome, QuorumMap};

use super::Controller;
use crate::quorum::wait_until_leading;

/// About how large a page may be.
const PAGE_BYTES_MAX: usize = 8 << 20;

const LIMITS: MapLimits = MapLimits { entries_max: RECORD_ENTRIES_MAX, bytes_max: RECORD_BYTES_MAX };

impl Controller {
    /// The next page of the record.
    ///
    /// # Errors
    /// This controller does not lead.
    pub(super) async fn read_record(&self, after: RecordCursor) -> Result<RecordPage, Failure> {
        wait_until_leading(&*self.log).await?;
        let map = self.log.read_map().await.map_err(explain_store_error)?;
        let log = self.log.identity().log_id;
        run_blocking("the record of the migration was not read", move || read_page(&map, log, &after, PAGE_BYTES_MAX))
            .await
    }

    /// Makes all of the changes or none. `log` is the id of the log from which the sender has their revisions.
    ///
    /// # Errors
    /// This controller does not lead, the write is malformed, the log has ended, or an update of the controllers is
    /// unfinished. If the quorum has not answered, the changes may have been made all the same.
    pub(super) async fn write_record(
        &self,
        log: &str,
        changes: Vec<RecordChange>,
    ) -> Result<RecordWriteOutcome, Failure> {
        let changes = encode_changes(changes)?;
        wait_until_leading(&*self.log).await?;
        if self.log.identity().log_id != log {
            return Ok(RecordWriteOutcome::Conflict);
        }
        Ok(match self.log.write_map(changes, LIMITS).await.map_err(explain_store_error)? {
            MapWriteOutcome::Written { first_revision } => RecordWriteOutcome::Written { first_revision },
            MapWriteOutcome::Conflict => RecordWriteOutcome::Conflict,
            MapWriteOutcome::Full => RecordWriteOutcome::Full,
        })
    }
}

/// The page after a cursor, from the map of the log with the id `log`.
fn read_page(map: &QuorumMap, log: String, after: &RecordCursor, bytes_max: usize) -> Result<RecordPage, Failure> {
    // A cursor can only be ahead if the controllers were restored from older copies, and then it says nothing.
    let is_of_this_log = after.log == log && after.revision <= map.revision();
    let mut revision = if is_of_this_log { after.revision } else { 0 };
    let mut entries = Vec::new();
    for entry in map.list_after(revision, bytes_max) {
        revision = entry.revision();
        let value: Value = serde_json::from_slice(entry.value()).map_err(|error| {
            Failure::damaged(format!("revision {revision} of the record of the migration is not JSON")).because(&error)
        })?;
        entries.push(StoredRecordEntry { key: entry.key().to_owned(), revision, value });
    }
    Ok(RecordPage { entries, next: RecordCursor { log, revision }, is_last: revision == map.revision() })
}

fn encode_changes(changes: Vec<RecordChange>) -> Result<Vec<MapChange>, Failure> {
    let mut keys = BTreeSet::new();
    let mut bytes = 0;
    let mut encoded = Vec::new();
    for RecordChange { key, replaces, value } in changes {
        if !keys.insert(key.clone()) {
            return Err(Failure::usage("a write of the record has the same key twice"));
        }
        let json = value.to_string().into_bytes();
        bytes += key.len() + json.len();
        encoded.push(MapChange::new(key, replaces, json));
    }
    if bytes > RECORD_WRITE_BYTES_MAX {
        return Err(Failure::usage(format!(
            "a write of the record has {bytes} bytes, and at most {RECORD_WRITE_BYTES_MAX} are allowed"
        )));
    }
    Ok(encoded)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn create(key: &str, value: Value) -> RecordChange {
        RecordChange { key: key.to_owned(), replaces: None, value }
    }

    #[test]
    fn a_page_goes_on_after_its_cursor_if_that_is_of_this_log() {
        let mut map = QuorumMap::default();
        map.write(&encode_changes(Vec::from(["a", "b", "c"].map(|key| create(key, json!(1))))).unwrap(), LIMITS);
        for (log, revision, bytes_max, keys, next, is_last) in [
            ("ours", 0, 999, "abc", 3, true),
            ("ours", 1, 1, "b", 2, false),
            ("ours", 2, 1, "c", 3, true),
            ("ours", 3, 999, "", 3, true),
            ("ours", 4, 999, "abc", 3, true),
            ("other", 2, 999, "abc", 3, true),
        ] {
            let after = RecordCursor { log: log.to_owned(), revision };
            let page = read_page(&map, "ours".to_owned(), &after, bytes_max).unwrap();
            let found = String::from_iter(page.entries.iter().map(|entry| entry.key.as_str()));
            assert_eq!((found.as_str(), page.is_last), (keys, is_last), "{after:?}");
            assert_eq!(page.next, RecordCursor { log: "ours".to_owned(), revision: next }, "{after:?}");
        }
    }

    #[test]
    fn a_write_has_each_key_once_and_a_bounded_size() {
        assert!(encode_changes(vec![create("a", json!(1)), create("a", json!(2))]).is_err());
        // The key and the quotes take three bytes.
        let of_size = |bytes: usize| encode_changes(vec![create("a", Value::String("x".repeat(bytes - 3)))]);
        assert!(of_size(RECORD_WRITE_BYTES_MAX).is_ok());
        assert!(of_size(RECORD_WRITE_BYTES_MAX + 1).is_err());
    }
}
