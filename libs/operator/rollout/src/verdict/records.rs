//! The records about the clients in the operator's folder. Each broker has its own files, so that two concurrent
//! commands can't overwrite each other's baselines.

use std::collections::BTreeMap;

use control_protocol::verdict::RollCall;
use control_protocol::{AuditEntry, ClientRequestCounts};
use diagnostics::Failure;
use metadata_core::id::NodeId;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::baseline::{BrokerBaseline, ClusterBaseline};
use super::tally::BrokerHistory;
use crate::Rollout;
use crate::port::ClientReading;

/// The two roll calls that the report keeps.
#[derive(Debug, Clone, Copy)]
pub(crate) enum KeptRollCall {
    BeforeFinalize,
    AfterFinish,
}

impl KeptRollCall {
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

/// The file with each controller's counts, by the name of its machine. It keeps them after the controllers are gone.
const CONTROLLERS: &str = "controllers.json";

fn name_baseline(id: NodeId) -> String {
    format!("broker-{id}-before.json")
}

fn name_history(id: NodeId) -> String {
    format!("broker-{id}-after.json")
}

impl Rollout<'_> {
    /// Loads a record. A file that can't be parsed counts as missing, which the roll call then reports.
    fn load<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        serde_json::from_slice(&self.console.read_client_record(name)?).ok()
    }

    fn save(&self, name: &str, record: &impl Serialize) -> Result<(), Failure> {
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

    pub(super) fn load_controller_counts(&self) -> BTreeMap<String, ClientRequestCounts> {
        self.load(CONTROLLERS).unwrap_or_default()
    }

    pub(super) fn save_controller_counts(&self, counts: &BTreeMap<String, ClientRequestCounts>) -> Result<(), Failure> {
        self.save(CONTROLLERS, counts)
    }

    /// Saves a roll call in the format of an audit log entry, so that it reaches the report together with the audit
    /// log.
    pub(crate) fn save_roll_call(&self, which: KeptRollCall, roll_call: RollCall) -> Result<(), Failure> {
        let entry = AuditEntry {
            at_ms: self.console.read_clock().0,
            operator: self.console.name_operator(),
            command: which.describe().to_owned(),
            brokers: Vec::new(),
            result: Some(super::wording::summarize(&roll_call).to_owned()),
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
        for which in [KeptRollCall::BeforeFinalize, KeptRollCall::AfterFinish] {
            if self.load_roll_call(which).is_some() {
                lines.push(b'\n');
                lines.extend(self.console.read_client_record(which.name_file()).unwrap_or_default());
            }
        }
        lines
    }
}
