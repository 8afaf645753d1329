//! The record of a migration (`docs/design/record.md`): what all operators have seen, accepted and done.
//!
//! - `history` has the entries that people read, and `entry` all kinds with the rules for merging them;
//! - `acceptances` keeps it in step with what the operator accepts;
//! - `folder` reads and writes the copy in the operator's folder, and `sharing` those at the controllers. Only these two do IO.

mod acceptances;
mod entry;
mod folder;
mod history;
mod sharing;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use diagnostics::{AcceptedFindings, Failure};
use metadata_core::stored_format::{FormatVersion, UnreadableData};
use serde::{Deserialize, Serialize};

pub use self::acceptances::GivenAcceptance;
pub(crate) use self::entry::{BaselineMoment, RecordEntry};
pub use self::history::{ClientIdentity, MigrationStep, RecordedAcceptance, RecordedClient, RecordedEvent};
pub(crate) use self::sharing::{RecordKeeper, RecordReach};

const FORMAT: FormatVersion = FormatVersion(1);

/// The most clients that a record names. The rest of [`control_protocol::record::RECORD_ENTRIES_MAX`] is left for the
/// entries without which a migration can't go on.
pub const RECORDED_CLIENTS_MAX: usize = 200_000;

/// One copy of the record. Copies are only ever merged, so no operator can take away what another has added.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct MigrationRecord {
    entries: BTreeMap<String, RecordEntry>,
    client_count: usize,
}

/// A copy as a file.
#[derive(Serialize, Deserialize)]
struct RecordFile<E> {
    entries: Vec<E>,
    /// In a folder: what its `zk2kraft.toml` accepted when a command last ran there.
    #[serde(default)]
    accepted_here: AcceptedFindings,
}

impl MigrationRecord {
    /// Reads a copy.
    ///
    /// # Errors
    /// It is damaged, or of a newer format.
    pub fn parse(json: &[u8]) -> Result<Self, UnreadableData> {
        Ok(Self::parse_with_acceptances(json)?.0)
    }

    fn parse_with_acceptances(json: &[u8]) -> Result<(Self, AcceptedFindings), UnreadableData> {
        let RecordFile { entries, accepted_here } = FORMAT.parse_json(json)?;
        let mut record = Self::default();
        for entry in entries {
            record.adopt(entry);
        }
        Ok((record, accepted_here))
    }

    /// The text that [`Self::parse`] reads.
    ///
    /// # Errors
    /// An entry can't be written as JSON, which would be a bug.
    pub fn to_json(&self) -> Result<Vec<u8>, Failure> {
        self.to_json_with(AcceptedFindings::default())
    }

    fn to_json_with(&self, accepted_here: AcceptedFindings) -> Result<Vec<u8>, Failure> {
        let file = RecordFile { entries: self.entries.values().collect(), accepted_here };
        serde_json::to_vec(&FORMAT.stamp(&file)).map_err(Failure::from_error)
    }

    /// The steps that were taken, oldest first.
    pub fn list_events(&self) -> Vec<&RecordedEvent> {
        let mut events = Vec::new();
        for entry in self.list_below("event/") {
            if let RecordEntry::Event(event) = entry {
                events.push(event);
            }
        }
        events.sort_by_key(|event| event.at_ms);
        events
    }

    /// Everything that was ever accepted, oldest first.
    pub fn list_acceptances(&self) -> Vec<&RecordedAcceptance> {
        let mut acceptances = Vec::new();
        for entry in self.list_below("acceptance/") {
            if let RecordEntry::Acceptance(acceptance) = entry {
                acceptances.push(acceptance);
            }
        }
        acceptances.sort_by_key(|acceptance| acceptance.at_ms);
        acceptances
    }

    /// Every client that was seen or refused, in any attempt.
    pub fn list_clients(&self) -> Vec<&RecordedClient> {
        let mut clients = Vec::new();
        for entry in self.entries.values() {
            if let RecordEntry::Client(client) = entry {
                clients.push(client);
            }
        }
        clients
    }

    /// Whether there were more clients than [`RECORDED_CLIENTS_MAX`].
    pub fn has_left_out_clients(&self) -> bool {
        self.entries.contains_key(&RecordEntry::ClientsLeftOut.key())
    }

    /// Adds a step that has ended.
    pub fn add_event(&mut self, event: RecordedEvent) {
        self.add(RecordEntry::Event(event));
    }

    /// Adds an acceptance, or what is new about it.
    pub fn add_acceptance(&mut self, acceptance: RecordedAcceptance) {
        self.add(RecordEntry::Acceptance(acceptance));
    }

    /// Adds a client, or what is new about it.
    pub fn add_client(&mut self, client: RecordedClient) {
        let is_new = !self.entries.contains_key(&entry::name_client(&client.identity));
        if is_new && self.client_count >= RECORDED_CLIENTS_MAX {
            self.add(RecordEntry::ClientsLeftOut);
        } else {
            self.add(RecordEntry::Client(client));
        }
    }

    /// Whether the last takeover was not followed by a rollback.
    pub(crate) fn is_attempt_open(&self) -> bool {
        use MigrationStep::{Cancellation, Rollback, Takeover};
        let events = self.list_events().into_iter().filter(|event| event.failure.is_none());
        let mut steps = events.map(|event| event.step);
        let last = steps.rfind(|step| matches!(step, Takeover | Rollback | Cancellation));
        matches!(last, Some(Takeover | Cancellation))
    }

    /// The entries whose keys begin with `prefix`.
    pub(crate) fn list_below(&self, prefix: &str) -> impl Iterator<Item = &RecordEntry> {
        let from = self.entries.range(prefix.to_owned()..);
        from.take_while(move |(key, _)| key.starts_with(prefix)).map(|(_, entry)| entry)
    }

    /// Merges an entry into the one with its key.
    pub(crate) fn add(&mut self, entry: RecordEntry) {
        match self.entries.get_mut(&entry.key()) {
            Some(own) => own.merge(&entry),
            None => self.adopt(entry),
        }
    }

    /// As [`Self::add`], for an entry of a shared copy, which is preferred if neither version is the later one.
    fn adopt(&mut self, mut entry: RecordEntry) {
        let key = entry.key();
        match self.entries.get(&key) {
            Some(own) => entry.merge(own),
            None => self.client_count += usize::from(matches!(entry, RecordEntry::Client(_))),
        }
        self.entries.insert(key, entry);
    }
}
