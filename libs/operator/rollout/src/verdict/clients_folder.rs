//! Imports the folder `clients`, in which release 0.1.0 has kept its readings. They get the time 0, so that everything
//! which a later release has recorded counts as newer. Pure.

use control_protocol::AuditEntry;
use diagnostics::Failure;
use metadata_core::id::NodeId;
use metadata_core::stored_format::{FormatVersion, UnreadableData};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::baseline::BrokerBaseline;
use super::records::{ControllerCounts, KeptRollCall};
use super::tally::{BrokerHistory, ClientTally, HandOverErrors};
use crate::record::{BaselineMoment, MigrationRecord, RecordEntry};

const FORMAT: FormatVersion = FormatVersion(1);

#[derive(Deserialize)]
struct HistoryFile {
    /// The sum of the broker's earlier processes, if `has_gap`.
    ended: ClientTally,
    /// The process that `current` belongs to; empty before the first reading.
    process: String,
    current: ClientTally,
    has_gap: bool,
    #[serde(default)]
    hand_over: HandOverErrors,
}

fn read_file<T: DeserializeOwned>(
    name: &str,
    read: &impl Fn(&str) -> Result<Option<Vec<u8>>, Failure>,
    explain: &impl Fn(&str, &UnreadableData) -> Failure,
) -> Result<Option<T>, Failure> {
    let name = format!("clients/{name}.json");
    read(&name)?.map(|json| FORMAT.parse_json(&json).map_err(|why| explain(&name, &why))).transpose()
}

impl MigrationRecord {
    /// `read` returns a file of the operator's folder, and `explain` the failure for one that can't be parsed.
    pub(crate) fn import_clients_folder(
        &mut self,
        brokers: &[NodeId],
        read: impl Fn(&str) -> Result<Option<Vec<u8>>, Failure>,
        explain: impl Fn(&str, &UnreadableData) -> Failure,
    ) -> Result<(), Failure> {
        for id in brokers {
            if let Some(BrokerBaseline { first, last }) = read_file(&format!("broker-{id}-before"), &read, &explain)? {
                if let Some(first) = first {
                    self.add_baseline(*id, BaselineMoment::First, (0, 0), first);
                }
                self.add_baseline(*id, BaselineMoment::Last, (0, 0), last);
            }
            let file: Option<HistoryFile> = read_file(&format!("broker-{id}-after"), &read, &explain)?;
            if let Some(file) = file.filter(|file| !file.process.is_empty()) {
                let mut processes = std::collections::BTreeMap::from([(file.process, file.current)]);
                if file.has_gap {
                    processes.insert("earlier".to_owned(), file.ended);
                }
                self.add_history_after(*id, &BrokerHistory { processes, hand_over: file.hand_over }, 0);
            }
        }

        let counts: Option<ControllerCounts> = read_file("controllers", &read, &explain)?;
        for (host, counts) in counts.unwrap_or_default() {
            self.add(RecordEntry::ControllerCounts { host, noted_ms: 0, counts });
        }
        for (which, name) in [
            (KeptRollCall::BeforeFinalize, "roll-call-before-finalize"),
            (KeptRollCall::AfterFinish, "roll-call-after-finish"),
        ] {
            if let Some(entry) = read_file::<AuditEntry>(name, &read, &explain)? {
                self.add(RecordEntry::RollCall { which, entry });
            }
        }
        Ok(())
    }
}
