//! The kinds of entries, with the key of each and the rule by which two versions of it are merged. Pure.

use control_protocol::record::{WATCH_KEY, WatchReport};
use control_protocol::{AuditEntry, ClientRequestCounts};
use metadata_core::id::NodeId;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{ClientIdentity, RecordedAcceptance, RecordedClient, RecordedEvent};
use crate::port::ClientReading;
use crate::verdict::{ClientTally, HandOverErrors, KeptRollCall};

/// Which of a broker's readings on ZooKeeper an entry has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum BaselineMoment {
    /// Before the attempt's first restart of any broker.
    First,
    /// Before this broker's own restart.
    Last,
}

/// One entry of the record. `follows_ms` is the time of the baseline after which a broker has counted something, and tells
/// the counts of this attempt from those of earlier ones.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum RecordEntry {
    Event(RecordedEvent),
    Acceptance(RecordedAcceptance),
    Client(RecordedClient),
    /// A client was left out, because the record has as many as it may.
    ClientsLeftOut,
    Baseline {
        broker: NodeId,
        moment: BaselineMoment,
        taken_ms: i64,
        reading: ClientReading,
    },
    /// What one process of a broker in KRaft mode has counted.
    Tally {
        broker: NodeId,
        process: String,
        follows_ms: i64,
        tally: ClientTally,
    },
    HandOver {
        broker: NodeId,
        follows_ms: i64,
        errors: HandOverErrors,
    },
    ControllerCounts {
        host: String,
        noted_ms: i64,
        counts: ClientRequestCounts,
    },
    RollCall {
        which: KeptRollCall,
        entry: AuditEntry,
    },
    Watch(WatchReport),
}

impl RecordEntry {
    /// The parts that users or clients have chosen are quoted, so that different entries can't have the same key.
    pub(crate) fn key(&self) -> String {
        match self {
            Self::Event(RecordedEvent { at_ms, operator, step, .. }) => {
                format!("event/{at_ms}/{}/{}", quote(&[operator]), step.name())
            }
            Self::Acceptance(RecordedAcceptance { acceptance, operator, reason, .. }) => {
                let reason = reason.as_deref().unwrap_or_default();
                format!("acceptance/{}", quote(&[&acceptance.to_string(), operator, reason]))
            }
            Self::Client(client) => name_client(&client.identity),
            Self::ClientsLeftOut => "clients-left-out".to_owned(),
            Self::Baseline { broker, moment: BaselineMoment::First, .. } => format!("baseline/{broker}/first"),
            Self::Baseline { broker, moment: BaselineMoment::Last, .. } => format!("baseline/{broker}/last"),
            Self::Tally { broker, process, .. } => format!("tally/{broker}/{process}"),
            Self::HandOver { broker, .. } => format!("hand-over/{broker}"),
            Self::ControllerCounts { host, counts, .. } => format!("controller/{}/{host}", counts.since),
            Self::RollCall { which: KeptRollCall::BeforeFinalize, .. } => "roll-call/before-finalize".to_owned(),
            Self::RollCall { which: KeptRollCall::AfterFinish, .. } => "roll-call/after-finish".to_owned(),
            Self::Watch(_) => WATCH_KEY.to_owned(),
        }
    }

    /// Adds what `other`, which has the same key, knows. If neither is the later one, this one stays, so that copies
    /// which all prefer the controllers' version stop changing it.
    pub(crate) fn merge(&mut self, other: &Self) {
        match (&mut *self, other) {
            (Self::Acceptance(own), Self::Acceptance(other)) => {
                own.at_ms = own.at_ms.min(other.at_ms);
                own.in_file_since_ms = own.in_file_since_ms.max(other.in_file_since_ms);
                own.withdrawn_ms = own.withdrawn_ms.max(other.withdrawn_ms);
            }
            (Self::Client(own), Self::Client(other)) => {
                own.first_read_ms = own.first_read_ms.min(other.first_read_ms);
                own.was_served |= other.was_served;
            }
            (Self::Tally { follows_ms, tally, .. }, Self::Tally { follows_ms: other_ms, tally: other, .. }) => {
                *follows_ms = (*follows_ms).max(*other_ms);
                tally.add_reading(other);
            }
            (Self::HandOver { follows_ms, errors, .. }, Self::HandOver { follows_ms: other_ms, errors: other, .. })
                if follows_ms == other_ms =>
            {
                errors.merge(other);
            }
            (Self::Watch(own), Self::Watch(other)) => {
                own.clients_harmed = own.clients_harmed.max(other.clients_harmed);
                own.rollback_would_work = own.rollback_would_work.max(other.rollback_would_work);
            }
            _ => {
                if other.find_time() > self.find_time() {
                    self.clone_from(other);
                }
            }
        }
    }

    /// The time by which the later of two versions is chosen, for the kinds that are replaced as a whole.
    fn find_time(&self) -> Option<i64> {
        match self {
            Self::Baseline { taken_ms: ms, .. }
            | Self::HandOver { follows_ms: ms, .. }
            | Self::ControllerCounts { noted_ms: ms, .. }
            | Self::RollCall { entry: AuditEntry { at_ms: ms, .. }, .. } => Some(*ms),
            _ => None,
        }
    }

    /// The entry as the controllers have it. They read the [`WatchReport`] themselves, so it has nothing around it.
    pub(crate) fn to_value(&self) -> serde_json::Result<Value> {
        match self {
            Self::Watch(report) => serde_json::to_value(report),
            _ => serde_json::to_value(self),
        }
    }

    pub(crate) fn from_value(key: &str, value: Value) -> serde_json::Result<Self> {
        if key == WATCH_KEY { serde_json::from_value(value).map(Self::Watch) } else { serde_json::from_value(value) }
    }
}

fn quote(parts: &[&str]) -> String {
    Vec::from_iter(parts.iter().map(|part| part.replace('%', "%25").replace('/', "%2F"))).join("/")
}

pub(super) fn name_client(identity: &ClientIdentity) -> String {
    match identity {
        ClientIdentity::Software(software) => {
            format!("software/{}", quote(&[&software.listener, &software.name, &software.version]))
        }
        ClientIdentity::Listed { software, user, address } => {
            format!("listed/{}", quote(&[&software.listener, &software.name, &software.version, user, address]))
        }
        ClientIdentity::Refused { refusal, client } => {
            format!("refused/{}", quote(&[refusal, client.as_deref().unwrap_or_default()]))
        }
    }
}
