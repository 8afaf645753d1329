//! The map that the quorum replicates beside the Kafka log: entries with revisions, and the ledger. Pure.
//!
//! | a write of entries | outcome |
//! | --- | --- |
//! | an entry's revision is not the one that its change names | `Conflict`, and nothing changes |
//! | the entries would exceed a limit | `Full`, and nothing changes |
//! | otherwise | `Written`: each change gets the next revision |
//!
//! The ledger has no key and a revision of its own, so no write of entries reaches it, and no limit counts it.
//! [`mod@file`] keeps the map on disk.

pub(crate) mod file;

use std::fmt;
use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::codec::ByteBlob;

/// The most bytes in one proposal, and so in one entry or ledger. A [`MapPart`] with both still fits into a message.
pub(crate) const PROPOSAL_BYTES_MAX: usize = 4 << 20;
/// A [`MapPart`] has at most this many bytes of entries, or one entry.
const PART_BYTES: usize = 1 << 20;
/// What an entry needs in a message besides its key and its value, at most.
const ENTRY_OVERHEAD: usize = 64;

/// An entry of a [`QuorumMap`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
pub struct MapEntry {
    key: String,
    revision: u64,
    value: ByteBlob,
}

impl MapEntry {
    /// Its key.
    pub fn key(&self) -> &str {
        &self.key
    }

    /// The revision of its last write.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Its content.
    pub fn value(&self) -> &[u8] {
        &self.value.0
    }

    fn bytes(&self) -> usize {
        self.key.len() + self.value.0.len()
    }
}

/// The write of one entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
pub struct MapChange {
    key: String,
    replaces: Option<u64>,
    value: ByteBlob,
}

impl MapChange {
    /// `replaces` is the revision that the entry must have now, or `None` if there must be no such entry.
    pub fn new(key: impl Into<String>, replaces: Option<u64>, value: Vec<u8>) -> Self {
        Self { key: key.into(), replaces, value: ByteBlob(value.into()) }
    }
}

/// How large the map may be after a write. The limits are part of each write, so that all members decide alike whatever
/// their builds are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
pub struct MapLimits {
    /// The most entries.
    pub entries_max: usize,
    /// The most bytes of keys and values together.
    pub bytes_max: usize,
}

/// The result of a write: see the table of the module.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
pub enum MapWriteOutcome {
    /// All changes were made.
    Written {
        /// The revision of the first change. The others have those that follow.
        first_revision: u64,
    },
    /// An entry has another revision than the writer has named.
    Conflict,
    /// The map would exceed a limit.
    Full,
}

/// A write, as an entry of Raft's log has it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum MapProposal {
    Entries { changes: Vec<MapChange>, limits: MapLimits },
    Ledger { replaces: Option<u64>, value: ByteBlob },
}

impl MapProposal {
    /// Its size in a message, at most.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::Entries { changes, .. } => {
                changes.iter().map(|change| change.key.len() + change.value.0.len() + ENTRY_OVERHEAD).sum()
            }
            Self::Ledger { value, .. } => value.0.len() + ENTRY_OVERHEAD,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct StoredLedger {
    revision: u64,
    value: ByteBlob,
}

/// A piece of the map, for its file or for another member. Only a map that has all of its parts is valid.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct MapPart {
    changed_at: u64,
    ledger: Option<StoredLedger>,
    entries: Vec<MapEntry>,
}

/// A part that does not continue the parts before it.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the revisions of the map's entries don't rise")]
pub(crate) struct DisorderedPart;

/// The map at one moment. A clone is cheap.
#[derive(Clone, Default, PartialEq, Eq)]
#[doc(hidden)]
pub struct QuorumMap {
    revisions: OrdMap<String, u64>,
    by_revision: OrdMap<u64, Arc<MapEntry>>,
    /// The bytes of all keys and values.
    bytes: usize,
    /// The revision of the last write of an entry, or 0.
    revision: u64,
    ledger: Option<StoredLedger>,
    /// The index of the last entry of Raft's log that has changed the map.
    changed_at: Option<u64>,
}

impl fmt::Debug for QuorumMap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a map of {} entries at revision {}", self.revisions.len(), self.revision)
    }
}

impl QuorumMap {
    /// The revision of the newest entry, or 0 if there is none.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// The entry with this key.
    pub fn get(&self, key: &str) -> Option<&MapEntry> {
        self.by_revision.get(self.revisions.get(key)?).map(Arc::as_ref)
    }

    /// The entries that were written after the revision `after`, oldest first: as many as fit into `bytes_max`, but at
    /// least one.
    pub fn list_after(&self, after: u64, bytes_max: usize) -> Vec<&MapEntry> {
        let mut listed: Vec<&MapEntry> = Vec::new();
        let mut bytes = 0;
        for (_, entry) in self.by_revision.range(after.saturating_add(1)..) {
            bytes += entry.bytes() + ENTRY_OVERHEAD;
            if bytes > bytes_max && !listed.is_empty() {
                break;
            }
            listed.push(Arc::as_ref(entry));
        }
        listed
    }

    /// The ledger, once one has been written.
    pub fn ledger(&self) -> Option<&[u8]> {
        self.ledger.as_ref().map(|ledger| &ledger.value.0[..])
    }

    /// Makes all of the changes, or none.
    pub fn write(&mut self, changes: &[MapChange], limits: MapLimits) -> MapWriteOutcome {
        let first_revision = self.revision + 1;
        let mut changed = self.clone();
        for (revision, change) in (first_revision..).zip(changes) {
            if changed.revisions.get(change.key.as_str()).copied() != change.replaces {
                return MapWriteOutcome::Conflict;
            }
            changed.put(MapEntry { key: change.key.clone(), revision, value: change.value.clone() });
        }
        if changed.revisions.len() > limits.entries_max || changed.bytes > limits.bytes_max {
            return MapWriteOutcome::Full;
        }
        *self = changed;
        MapWriteOutcome::Written { first_revision }
    }

    fn put(&mut self, entry: MapEntry) {
        if let Some(revision) = self.revisions.insert(entry.key.clone(), entry.revision)
            && let Some(replaced) = self.by_revision.remove(&revision)
        {
            self.bytes -= replaced.bytes();
        }
        self.bytes += entry.bytes();
        self.revision = entry.revision;
        self.by_revision.insert(entry.revision, Arc::new(entry));
    }

    pub(crate) fn ledger_revision(&self) -> Option<u64> {
        self.ledger.as_ref().map(|ledger| ledger.revision)
    }

    /// Whether a write has ever succeeded. Until then no file and no message may show that there is a map.
    pub(crate) fn is_in_use(&self) -> bool {
        self.changed_at.is_some()
    }

    /// Applies the entry `index` of Raft's log. Returns `None` if the map has it already: a snapshot brings the leader's
    /// newest map, which may be ahead of the rest of the snapshot.
    pub(crate) fn apply(&mut self, index: u64, proposal: &MapProposal) -> Option<MapWriteOutcome> {
        if self.changed_at >= Some(index) {
            return None;
        }
        let outcome = match proposal {
            MapProposal::Entries { changes, limits } => self.write(changes, *limits),
            MapProposal::Ledger { replaces, .. } if *replaces != self.ledger_revision() => MapWriteOutcome::Conflict,
            MapProposal::Ledger { replaces, value } => {
                let revision = replaces.unwrap_or(0) + 1;
                self.ledger = Some(StoredLedger { revision, value: value.clone() });
                MapWriteOutcome::Written { first_revision: revision }
            }
        };
        if matches!(outcome, MapWriteOutcome::Written { .. }) {
            self.changed_at = Some(index);
        }
        Some(outcome)
    }

    /// The parts that bring a map at the revision `after` up to this one. There are none if the map is not in use.
    pub(crate) fn list_parts(&self, after: u64) -> impl Iterator<Item = MapPart> {
        let mut next = Some(after);
        std::iter::from_fn(move || {
            let changed_at = self.changed_at?;
            let entries: Vec<MapEntry> = self.list_after(next?, PART_BYTES).into_iter().cloned().collect();
            next = entries.last().map(MapEntry::revision).filter(|last| *last < self.revision);
            Some(MapPart { changed_at, ledger: self.ledger.clone(), entries })
        })
    }

    /// Adds the next of the parts that [`Self::list_parts`] has returned.
    pub(crate) fn add_part(&mut self, part: MapPart) -> Result<(), DisorderedPart> {
        for entry in part.entries {
            if entry.revision <= self.revision {
                return Err(DisorderedPart);
            }
            self.put(entry);
        }
        self.ledger = part.ledger;
        self.changed_at = Some(part.changed_at);
        Ok(())
    }

    /// The size of all entries in parts, at most.
    fn stored_bytes(&self) -> usize {
        self.bytes + self.revisions.len() * ENTRY_OVERHEAD
    }
}

#[cfg(test)]
mod tests {
    use super::MapWriteOutcome::{Conflict, Full, Written};
    use super::*;

    const LIMITS: MapLimits = MapLimits { entries_max: 3, bytes_max: 10 };

    fn change(key: &str, replaces: Option<u64>, value: &str) -> MapChange {
        MapChange::new(key, replaces, value.into())
    }

    fn entries(changes: Vec<MapChange>) -> MapProposal {
        MapProposal::Entries { changes, limits: LIMITS }
    }

    fn ledger(replaces: Option<u64>, value: &'static str) -> MapProposal {
        MapProposal::Ledger { replaces, value: ByteBlob(value.into()) }
    }

    #[test]
    fn a_write_is_made_completely_or_not_at_all() {
        let mut before = QuorumMap::default();
        assert_eq!(
            before.write(&[change("a", None, "1"), change("b", None, "2")], LIMITS),
            Written { first_revision: 1 }
        );
        let written = Written { first_revision: 3 };
        for (what, changes, expected) in [
            ("a new key and a known one", vec![change("c", None, ""), change("a", Some(1), "x")], written),
            ("the key exists", vec![change("c", None, ""), change("a", None, "x")], Conflict),
            ("another revision", vec![change("a", Some(2), "x")], Conflict),
            ("the key is missing", vec![change("c", Some(1), "x")], Conflict),
            ("an entry too many", vec![change("c", None, ""), change("d", None, "")], Full),
            ("exactly full, without the replaced value", vec![change("a", Some(1), "1234567")], written),
            ("a byte too many", vec![change("a", Some(1), "12345678")], Full),
        ] {
            let mut map = before.clone();
            assert_eq!(map.write(&changes, LIMITS), expected, "{what}");
            assert_eq!(map == before, expected != written, "{what}");
        }
    }

    #[test]
    fn entries_are_listed_in_the_order_of_their_last_writes() {
        let mut map = QuorumMap::default();
        map.write(&[change("a", None, "1"), change("b", None, "2"), change("c", None, "3")], LIMITS);
        map.write(&[change("a", Some(1), "4")], LIMITS);
        let keys =
            |after, bytes_max| String::from_iter(map.list_after(after, bytes_max).into_iter().map(MapEntry::key));
        assert_eq!([keys(0, 999), keys(2, 999), keys(4, 999), keys(u64::MAX, 999)], ["bca", "ca", "", ""]);
        assert_eq!([keys(0, 0), keys(0, 2 * (2 + ENTRY_OVERHEAD))], ["b", "bc"]);
    }

    #[test]
    fn the_ledger_is_apart_from_the_entries_and_their_limits() {
        let mut map = QuorumMap::default();
        assert_eq!(map.apply(1, &ledger(None, "more than ten bytes")), Some(Written { first_revision: 1 }));
        assert_eq!(map.apply(2, &entries(vec![change("ledger", None, "1234")])), Some(Written { first_revision: 1 }));
        assert_eq!(map.apply(3, &ledger(None, "from an old reading")), Some(Conflict));
        assert_eq!(map.apply(4, &ledger(Some(1), "back")), Some(Written { first_revision: 2 }));
        assert_eq!((map.ledger(), map.revision()), (Some(&b"back"[..]), 1));
    }

    #[test]
    fn a_map_that_was_sent_ahead_of_its_snapshot_skips_what_it_has() {
        let log = [
            entries(vec![change("a", Some(1), "x")]),
            entries(vec![change("a", None, "1")]),
            ledger(None, "back"),
            entries(vec![change("a", Some(1), "2")]),
        ];
        let replay = |mut map: QuorumMap, count: usize| {
            for (index, proposal) in (0..).zip(log.iter().take(count)) {
                map.apply(index, proposal);
            }
            map
        };
        for sent_after in 0..=log.len() {
            let sent = replay(QuorumMap::default(), sent_after);
            let mut received = QuorumMap::default();
            for part in sent.list_parts(0) {
                received.add_part(part).unwrap();
            }
            assert_eq!(received, sent);
            assert_eq!(replay(received, log.len()), replay(QuorumMap::default(), log.len()), "{sent_after}");
        }
    }

    #[test]
    fn a_part_that_comes_twice_is_refused() {
        let mut map = QuorumMap::default();
        map.apply(1, &entries(vec![change("a", None, "1")]));
        let part = map.list_parts(0).next().unwrap();
        assert_eq!(map.add_part(part), Err(DisorderedPart));
    }
}
