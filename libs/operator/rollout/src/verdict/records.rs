//! The records about the clients in the operator's folder. Each broker has its own files, so that two concurrent
//! commands can't overwrite each other's baselines.
//!
//! A record that can't be read is never overwritten. A roll call warns and goes on without it, because `status` must
//! work, and a broker that is down must be started. But the steps that rely on the records save one first, and are
//! refused then: a restart into KRaft mode, the finalization, and the end of the migration. A rollback reads none.

use std::collections::BTreeMap;

use control_protocol::verdict::RollCall;
use control_protocol::{AuditEntry, ClientRequestCounts, explain_store_error};
use diagnostics::Failure;
use metadata_core::id::NodeId;
use metadata_core::stored_format::FormatVersion;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::baseline::{BrokerBaseline, ClusterBaseline};
use super::tally::BrokerHistory;
use crate::Rollout;
use crate::port::ClientReading;

/// The version of all these records.
const FORMAT: FormatVersion = FormatVersion(1);

/// Each controller's counts, by the name of its machine.
type ControllerCounts = BTreeMap<String, ClientRequestCounts>;

/// The two roll calls that the report keeps.
#[derive(Debug, Clone, Copy)]
pub(crate) enum KeptRollCall {
    BeforeFinalize,
    AfterFinish,
}

impl KeptRollCall {
    const ALL: [Self; 2] = [Self::BeforeFinalize, Self::AfterFinish];

    fn name_file(self) -> &'static str {
        match self {
            Self::BeforeFinalize => "roll-call-before-finalize.json",
            Self::AfterFinish => "roll-call-after-finish.json",
        }
    }

    fn describe(self) -> &'static str {
        match self {
            Self::BeforeFinalize => "roll call before finalize",
            Self::AfterFinish => "roll call after finish",
        }
    }
}

/// The file that keeps the [`ControllerCounts`] after the controllers are gone. Its keys are names, so version 1 has
/// no place for its number.
const CONTROLLERS: &str = "controllers.json";

fn name_baseline(id: NodeId) -> String {
    format!("broker-{id}-before.json")
}

fn name_history(id: NodeId) -> String {
    format!("broker-{id}-after.json")
}

/// `current`, and those of the `saved` counts that their controller has lost, which shows in that it has begun to count
/// again. They get a name of their own, so that they are not replaced.
fn keep_lost_counts(saved: ControllerCounts, current: &ControllerCounts) -> ControllerCounts {
    let mut all = current.clone();
    for (host, earlier) in saved {
        let has_begun_again = current.get(&host).is_some_and(|counts| counts.since != earlier.since);
        let is_empty = earlier == ClientRequestCounts { since: earlier.since, ..ClientRequestCounts::default() };
        if has_begun_again && !is_empty {
            all.insert(format!("{host} (counted from {})", earlier.since), earlier);
        }
    }
    all
}

impl Rollout<'_> {
    /// Reads a record; `None` if there is none.
    fn read<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, Failure> {
        let record = self.console.read_client_record(name).map(|json| FORMAT.parse_json(&json));
        record.transpose().map_err(|why| {
            let step =
                "delete that file, and run the same command again; the roll call then lacks what it had recorded";
            explain_store_error(why.at(format!("clients/{name} in your folder"))).next(why.choose_step(step))
        })
    }

    /// Reads a record for a roll call, which goes on without one that can't be read.
    fn load<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        self.read(name).unwrap_or_else(|failure| {
            self.console.print(&format!("WARNING: {failure:#}"));
            None
        })
    }

    /// Reads a record as a `T`, and returns what this build has understood of it, with its name.
    fn reread<T: Serialize + DeserializeOwned>(&self, name: &str) -> Result<Option<(String, Value)>, Failure> {
        let Some(record) = self.read::<T>(name)? else { return Ok(None) };
        Ok(Some((name.to_owned(), serde_json::to_value(record).map_err(Failure::from_error)?)))
    }

    /// Reads all records about the clients, by the names of their files.
    ///
    /// # Errors
    /// One is damaged, or of a newer format.
    pub fn read_client_records(&self) -> Result<BTreeMap<String, Value>, Failure> {
        let mut records = BTreeMap::from_iter(self.reread::<ControllerCounts>(CONTROLLERS)?);
        for id in self.brokers.call_locally(|port| port.list_brokers()) {
            records.extend(self.reread::<BrokerBaseline>(&name_baseline(id))?);
            records.extend(self.reread::<BrokerHistory>(&name_history(id))?);
        }
        for which in KeptRollCall::ALL {
            records.extend(self.reread::<AuditEntry>(which.name_file())?);
        }
        Ok(records)
    }

    /// Saves a record with its version, unless that would replace one that can't be read.
    fn save<T: Serialize + DeserializeOwned>(&self, name: &str, record: &T) -> Result<(), Failure> {
        self.read::<T>(name)?;
        self.write(name, &FORMAT.stamp(record))
    }

    fn write(&self, name: &str, record: &impl Serialize) -> Result<(), Failure> {
        self.console.save_client_record(name, &serde_json::to_vec(record).map_err(Failure::from_error)?)
    }

    /// Saves the reading of a broker in ZooKeeper mode as its baseline. Its history in KRaft mode, which an attempt
    /// that was rolled back may have left, is cleared.
    pub(crate) fn save_baseline(
        &self,
        id: NodeId,
        reading: ClientReading,
        is_any_migrated: bool,
    ) -> Result<(), Failure> {
        self.read_client_records()?;
        let first = if is_any_migrated {
            self.load::<BrokerBaseline>(&name_baseline(id)).and_then(|baseline| baseline.first)
        } else {
            self.save_controller_counts(&BTreeMap::new())?;
            Some(reading.clone())
        };
        self.save(&name_baseline(id), &BrokerBaseline { first, last: reading })?;
        self.save_history(id, &BrokerHistory::default())
    }

    pub(super) fn load_baseline(&self) -> ClusterBaseline {
        let mut baseline = ClusterBaseline::default();
        for id in self.brokers.call_locally(|port| port.list_brokers()) {
            if let Some(broker) = self.load(&name_baseline(id)) {
                baseline.add(id, &broker);
            }
        }
        baseline
    }

    pub(super) fn load_history(&self, id: NodeId) -> BrokerHistory {
        self.load(&name_history(id)).unwrap_or_default()
    }

    pub(super) fn save_history(&self, id: NodeId, history: &BrokerHistory) -> Result<(), Failure> {
        self.save(&name_history(id), history)
    }

    pub(super) fn load_controller_counts(&self) -> ControllerCounts {
        self.load(CONTROLLERS).unwrap_or_default()
    }

    pub(super) fn save_controller_counts(&self, counts: &ControllerCounts) -> Result<(), Failure> {
        let saved = self.read(CONTROLLERS)?.unwrap_or_default();
        self.write(CONTROLLERS, &keep_lost_counts(saved, counts))
    }

    /// Saves a roll call in the format of an audit log entry, so that it reaches the report together with the audit
    /// log.
    pub(crate) fn save_roll_call(&self, which: KeptRollCall, roll_call: RollCall) -> Result<(), Failure> {
        self.read_client_records()?;
        let entry = AuditEntry {
            build: Some(control_protocol::ProgramBuild::own().clone()),
            at_ms: self.console.read_clock().0,
            operator: self.console.name_operator(),
            command: which.describe().to_owned(),
            brokers: Vec::new(),
            result: Some(super::wording::summarize(&roll_call)),
            roll_call: Some(roll_call),
        };
        self.save(which.name_file(), &entry)
    }

    pub(super) fn load_roll_call(&self, which: KeptRollCall) -> Option<RollCall> {
        self.load::<AuditEntry>(which.name_file())?.roll_call
    }

    /// The kept roll calls as lines of an audit log.
    pub(crate) fn read_roll_call_entries(&self) -> Vec<u8> {
        let mut lines = Vec::new();
        for which in KeptRollCall::ALL {
            if self.load_roll_call(which).is_some() {
                lines.push(b'\n');
                lines.extend(self.console.read_client_record(which.name_file()).unwrap_or_default());
            }
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use control_protocol::RequestTally;

    use super::*;

    #[test]
    fn counts_that_a_controller_has_lost_are_kept() {
        let counts = |since, count| {
            let refused = [("login".to_owned(), RequestTally { count, ..RequestTally::default() })].into();
            ControllerCounts::from([("c1".to_owned(), ClientRequestCounts { since, refused, ..Default::default() })])
        };
        assert_eq!(keep_lost_counts(counts(5, 1), &counts(5, 2)), counts(5, 2));
        let kept = keep_lost_counts(counts(5, 7), &counts(9, 1));
        assert!(kept.values().map(|counts| counts.refused["login"].count).eq([1, 7]));
        assert_eq!(keep_lost_counts(kept, &ControllerCounts::new()), ControllerCounts::new(), "a new attempt");
    }
}
