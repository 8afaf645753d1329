//! The part of the migration's record that a page needs. Its size does not grow with the number of clients.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use checks::AcceptedRisk;
use control_protocol::explain_store_error;
use diagnostics::Failure;
use metadata_core::stored_format::UnreadableData;
use rollout::record::{ClientIdentity, MigrationRecord, RecordedAcceptance, RecordedEvent};
use serde::Serialize;

use super::MigrationReport;

/// How many refused clients are named, and how many kinds of software that were never served.
const NAMED_MAX: usize = 200;
/// How many of those who run such software are named.
const OWNERS_NAMED_MAX: usize = 5;

/// What the record says.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct RecordSummary {
    /// The builds, trials, takeovers and rollbacks, oldest first.
    pub events: Vec<RecordedEvent>,
    /// Every acceptance, oldest first.
    pub acceptances: Vec<RecordedAcceptance>,
    /// The first of the clients that were refused.
    pub refused: Vec<RecordedRefusal>,
    /// How many were refused in all.
    pub refused_count: usize,
    /// The first kinds of named software that the new release was not seen to serve.
    pub never_served: Vec<NeverServedSoftware>,
    /// How many such kinds there are in all.
    pub never_served_count: usize,
    /// How many kinds of named software it has served.
    pub served_count: usize,
    /// How many combinations of software, user and address the brokers' agents have listed.
    pub listed_count: usize,
}

/// A client that the migrated cluster has refused in any attempt.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct RecordedRefusal {
    /// The kind of refusal, such as `login`.
    pub refusal: String,
    /// Its user or its address; `None` if neither is known.
    pub client: Option<String>,
    /// When a command first read of it, in milliseconds since 1970.
    pub first_read_ms: i64,
}

/// Software that has used the cluster, and that the new release was not seen to serve at any listener.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct NeverServedSoftware {
    /// Its name and version.
    pub software: String,
    /// The first of those who run it, as in "User:alice at 10.0.0.7".
    pub owners: Vec<String>,
    /// How many of them are known.
    pub owner_count: usize,
}

impl RecordSummary {
    fn of(record: &MigrationRecord) -> Self {
        let mut summary = Self {
            events: record.list_events().into_iter().cloned().collect(),
            acceptances: record.list_acceptances().into_iter().cloned().collect(),
            ..Self::default()
        };

        let mut served = BTreeSet::new();
        let mut owners = BTreeMap::<String, BTreeSet<String>>::new();
        for recorded in record.list_clients() {
            match &recorded.identity {
                ClientIdentity::Software(software) if !software.is_named() => {}
                ClientIdentity::Software(software) if recorded.was_served => _ = served.insert(software.describe()),
                ClientIdentity::Software(software) if record.is_old_brokers_software(software) => {}
                ClientIdentity::Software(software) => _ = owners.entry(software.describe()).or_default(),
                ClientIdentity::Listed { software, user, address } => {
                    summary.listed_count += 1;
                    if software.is_named() {
                        owners.entry(software.describe()).or_default().insert(format!("{user} at {address}"));
                    }
                }
                ClientIdentity::Refused { refusal, client } => summary.refused.push(RecordedRefusal {
                    refusal: refusal.clone(),
                    client: client.clone(),
                    first_read_ms: recorded.first_read_ms,
                }),
            }
        }

        summary.refused_count = summary.refused.len();
        summary.refused.sort_by_key(|refused| refused.first_read_ms);
        summary.refused.truncate(NAMED_MAX);

        owners.retain(|software, _| !served.contains(software));
        summary.served_count = served.len();
        summary.never_served_count = owners.len();
        for (software, all) in owners.into_iter().take(NAMED_MAX) {
            let owner_count = all.len();
            let owners = all.into_iter().take(OWNERS_NAMED_MAX).collect();
            summary.never_served.push(NeverServedSoftware { software, owners, owner_count });
        }
        summary
    }
}

impl MigrationReport {
    /// Adds what the record says. A plan gains the risks that stand in a colleague's file, and a report every risk that
    /// was ever accepted.
    pub fn add_record(&mut self, record: &MigrationRecord) {
        let summary = RecordSummary::of(record);
        let has_begun = self.migration.is_some();
        for recorded in summary.acceptances.iter().filter(|recorded| has_begun || recorded.is_standing()) {
            let name = recorded.acceptance.to_string();
            if self.accepted.iter().all(|risk| risk.name != name) {
                let meaning = recorded.acceptance.code().meaning().to_owned();
                self.accepted.push(AcceptedRisk { name, meaning, findings: Vec::new() });
            }
        }
        self.record = Some(summary);
    }

    /// [`Self::add_record`] from a copy of the record. This function blocks while it reads the file.
    ///
    /// # Errors
    /// It can't be read, or is not a record.
    pub fn add_record_file(&mut self, file: &Path) -> Result<(), Failure> {
        let json = fs::read(file).map_err(|error| UnreadableData::Inaccessible(error.to_string()));
        let record = json.and_then(|json| MigrationRecord::parse(&json)).map_err(|why| {
            explain_store_error(why.at(file.display()))
                .next(why.choose_step("copy record.json from the folder of the migration again"))
        })?;
        self.add_record(&record);
        Ok(())
    }
}
