//! What the operator's folder keeps about the clients. Each broker has its own files, so that two commands at once lose no baseline.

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

/// What each controller has counted, by its machine. It outlasts the controllers.
const CONTROLLERS: &str = "controllers.json";

fn name_baseline(id: NodeId) -> String {
    format!("broker-{id}-before.json")
}

fn name_history(id: NodeId) -> String {
    format!("broker-{id}-after.json")
}

impl Rollout<'_> {
    /// A file that can't be understood counts as missing, which the roll call shows.
    fn load<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        serde_json::from_slice(&self.console.read_client_record(name)?).ok()
    }

    fn save(&self, name: &str, record: &impl Serialize) -> Result<(), Failure> {
        self.console.save_client_record(name, &serde_json::to_vec(record).map_err(Failure::from_error)?)
    }

    /// Keeps what a broker on ZooKeeper shows, and forgets what it has shown in KRaft mode before a rollback.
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

    /// It is kept as an entry of the audit log, with which it gets into the report.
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
