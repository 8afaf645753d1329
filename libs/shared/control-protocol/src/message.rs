//! The messages that go over the socket.

use std::collections::BTreeSet;

use diagnostics::{AcceptedFindings, Failure, FailureFields, NextStep, Recovery};
use kafka_config::kraft_mode::KafkaRelease;
use metadata_core::id::NodeId;
use metadata_core::message_code::MessageCode;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::TakeoverRequest;
use crate::record::{RecordChange, RecordCursor};
use crate::roll::{RollDirection, RollQuestion};

/// The version of this protocol. Another one is refused.
const VERSION: u32 = 1;

/// Longest request, including its line end, in bytes.
pub const REQUEST_BYTES_MAX: usize = 1 << 20;

/// Longest line of an answer, including its line end, in bytes.
pub(crate) const ANSWER_BYTES_MAX: usize = 64 << 20;

/// A request to a controller.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "ask", rename_all = "kebab-case", rename_all_fields = "kebab-case")]
pub enum ControlRequest {
    /// The controller's status. Answered at once, in every state.
    Status,
    /// A few figures, at a cost that does not grow with the cluster, so that they can be polled often.
    Health,
    /// Take over brokers that run without migration settings. Wait until they have shown that they work with the
    /// controllers, or until the controller role has gone back to a broker.
    TakeOver {
        /// How to take them over.
        order: TakeoverRequest,
        /// Whether the sender has just checked the cluster and seen to the backup, as the stage `takeover` does. Otherwise
        /// the controller does both.
        #[serde(default)]
        is_checked: bool,
    },
    /// A dry run of [`Self::TakeOver`]. It is a request of its own, because an older controller would ignore a new field, and
    /// take the brokers over.
    CheckTakeover {
        /// The brokers that `takeover` would leave out.
        without: BTreeSet<NodeId>,
    },
    /// Which brokers may be restarted into KRaft mode now. Answered at once.
    Roll(RollQuestion),
    /// Allow brokers to be restarted now, unless another operator is restarting some.
    AllowRestart {
        /// Which brokers, and what to accept.
        question: RollQuestion,
        /// Who restarts them, for other operators.
        by: String,
        /// How long the permit is valid, if less than the default of ten minutes is enough because it is renewed.
        valid_for: Option<std::time::Duration>,
    },
    /// Keep other operators out while a broker is restarted before the takeover.
    ReserveRestart {
        /// The broker's id.
        broker: NodeId,
        /// Who restarts it.
        by: String,
        /// For how long, unless the permit is renewed.
        valid_for: std::time::Duration,
    },
    /// Keep this operator's permits from expiring.
    RenewPermits {
        /// Who has them.
        by: String,
    },
    /// Record whether the cluster is being migrated or rolled back.
    SetDirection {
        /// The new direction.
        direction: RollDirection,
    },
    /// Forget a broker that is gone for good.
    RetireBroker {
        /// The broker's id.
        broker: NodeId,
    },
    /// Give up this operator's permits, because the restarts are over, or won't happen after all.
    ReturnPermits {
        /// Who has them.
        by: String,
    },
    /// What is known of a broker that is about to be restarted. The answer may contain passwords.
    BeforeRestart {
        /// The broker's id.
        broker: NodeId,
    },
    /// The next page of the record of the migration. Only the leader answers.
    ReadRecord {
        /// How far the sender has read.
        after: RecordCursor,
    },
    /// Change the record of the migration, unless another sender has changed one of these entries.
    WriteRecord {
        /// The id of the log from which the sender has read the revisions.
        log: String,
        /// The changes, each of another key.
        changes: Vec<RecordChange>,
    },
    /// Take the leadership, to show that these brokers work with this controller's new files. Give it up if one does not.
    Audition {
        /// The brokers that worked with the controllers before. Without any, the request is only recorded.
        brokers: BTreeSet<NodeId>,
    },
    /// Make a change.
    #[cfg(feature = "test-requests")]
    Change {
        /// The change.
        change: EncodedChange,
    },
    /// Make random changes of every kind that a controller makes, many in flight.
    #[cfg(feature = "test-requests")]
    Random {
        /// How many changes.
        count: u64,
        /// The seed that determines them, together with the present metadata.
        seed: u64,
    },
    /// Add a voter to the quorum.
    AddVoter {
        /// The id of the new voter.
        id: NodeId,
        /// The address that it listens on, `host:port`.
        address: String,
    },
    /// Remove a member of the quorum.
    RemoveVoter {
        /// The id of the member.
        id: NodeId,
    },
    /// Finalize the migration.
    Finalize {
        /// What the operator accepts.
        accepted: AcceptedFindings,
        /// Whether the sender has marked the log directories of every broker, so that none can start in ZooKeeper mode,
        /// as the stage `finalize` does. Otherwise `DIRECTORIES_UNMARKED` must be accepted.
        #[serde(default)]
        is_locked_out: bool,
    },
    /// A dry run of [`Self::Finalize`].
    CheckFinalize {
        /// What the operator accepts.
        accepted: AcceptedFindings,
    },
    /// Hand the log over to Apache Kafka's controllers, and stop.
    HandOver {
        /// The release that takes over.
        release: KafkaRelease,
        /// Whether to check only that it is possible, without handing over.
        dry_run: bool,
        /// What the operator accepts.
        accepted: AcceptedFindings,
    },
    /// Call off a hand-over that was begun and is not done.
    CallOffHandOver,
    /// Pause dual-write, and compare ZooKeeper with the image.
    Verify {
        /// How many differences to list; all are counted.
        differences_max: usize,
        /// Whether to show passwords and keys in clear text.
        show_secrets: bool,
    },
    /// Bring ZooKeeper in line with the log.
    Repair,
    /// Checks a rollback. Unlike its dry run, this ignores permits and holds up no change, so it can be asked at any time.
    CheckRollback,
    /// Give ZooKeeper's controller role back to the brokers, and stop.
    Rollback {
        /// Whether to make only the plan.
        dry_run: bool,
        /// How long live brokers may take to elect a controller.
        election_seconds: u64,
        /// Whether to leave behind brokers that run in KRaft mode.
        despite_brokers: bool,
    },
}

impl ControlRequest {
    /// Whether the request is finished even if the client disconnects. A request with several steps must not stop
    /// between two of them because of a Ctrl-C.
    pub fn survives_disconnect(&self) -> bool {
        match self {
            Self::Status
            | Self::Health
            | Self::CheckTakeover { .. }
            | Self::CheckFinalize { .. }
            | Self::CheckRollback
            | Self::Roll(_)
            | Self::RenewPermits { .. }
            | Self::BeforeRestart { .. }
            | Self::ReadRecord { .. }
            | Self::WriteRecord { .. }
            | Self::Verify { .. } => false,
            #[cfg(feature = "test-requests")]
            Self::Random { .. } => false,
            #[cfg(feature = "test-requests")]
            Self::Change { .. } => true,
            Self::TakeOver { .. }
            | Self::Audition { .. }
            | Self::AllowRestart { .. }
            | Self::ReserveRestart { .. }
            | Self::ReturnPermits { .. }
            | Self::SetDirection { .. }
            | Self::RetireBroker { .. }
            | Self::AddVoter { .. }
            | Self::RemoveVoter { .. }
            | Self::Finalize { .. }
            | Self::HandOver { .. }
            | Self::CallOffHandOver
            | Self::Repair
            | Self::Rollback { .. } => true,
        }
    }
}

/// A change of the metadata as JSON, which only the controller interprets. `Debug` does not show it, because it may contain secrets.
#[cfg(feature = "test-requests")]
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct EncodedChange(pub Value);

#[cfg(feature = "test-requests")]
impl std::fmt::Debug for EncodedChange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("EncodedChange")
    }
}

/// A request, and who sends it.
#[derive(Serialize, Deserialize)]
pub struct SignedRequest<R> {
    /// The name for the audit log. Scripts that speak the protocol themselves may leave it out.
    pub operator: Option<String>,
    #[serde(flatten)]
    /// What is asked for.
    pub request: R,
}

/// The result of a request for changes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ChangeReport {
    /// Changes that are in the log: acknowledged, and nothing can undo them.
    pub changes: u64,
    /// Records in them.
    pub records: u64,
    /// Offset of the last record (inclusive).
    pub last_offset: i64,
    /// What the change was, in a sentence; for one change only.
    pub summary: Option<String>,
    /// Seconds from the first append to the last acknowledgement.
    pub append_seconds: f64,
}

/// The progress of a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestProgress {
    /// How much is done so far.
    pub done: u64,
    /// How much there is in all, if that is known.
    pub total: Option<u64>,
    /// What is counted, for example `znodes`.
    pub unit: String,
}

/// A line of an answer.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "answer", rename_all = "kebab-case", rename_all_fields = "kebab-case")]
pub enum ControlResponse {
    /// Not done yet. Sent at least every few seconds, so that silence means that the controller is gone.
    Working {
        /// How far it is, if that is known.
        progress: Option<RequestProgress>,
    },
    /// The end, with the result.
    Done {
        /// The result.
        result: Value,
    },
    /// The end, with the failure.
    Failed {
        /// The exit code for the client's process.
        exit_code: u8,
        /// What was not done.
        what: String,
        /// Why.
        reasons: Vec<String>,
        /// The next steps.
        remedies: Vec<NextStep>,
        /// Values for programs.
        fields: FailureFields,
        /// The main code. A controller of 0.1.0 sends none.
        code: Option<String>,
        /// What a program should do. A controller of 0.1.0 sends none.
        recovery: Option<Recovery>,
    },
}

impl ControlResponse {
    /// The end of a request that has failed.
    pub fn failed(failure: &Failure) -> Self {
        Self::Failed {
            exit_code: failure.exit().code(),
            what: failure.what().to_owned(),
            reasons: failure.reasons().to_vec(),
            remedies: failure.remedies().to_vec(),
            fields: failure.details().clone(),
            code: Some(failure.code()),
            recovery: Some(failure.recovery()),
        }
    }

    /// The end of the request, or `None` while it is under way.
    pub(crate) fn into_result(self) -> Option<Result<Value, Failure>> {
        match self {
            Self::Working { .. } => None,
            Self::Done { result } => Some(Ok(result)),
            Self::Failed { exit_code, what, reasons, remedies, fields, code, recovery } => {
                let mut failure = Failure::with_exit_code(exit_code, what).whys(reasons).fields(fields);
                for remedy in remedies {
                    failure = failure.next(remedy);
                }
                if let Some(code) = code {
                    failure = failure.with_main_code(code);
                }
                if let Some(recovery) = recovery {
                    failure = failure.with_recovery(recovery);
                }
                Some(Err(failure))
            }
        }
    }
}

/// The line with which a proxy between a client and a controller fails a request that it can't pass on.
///
/// # Errors
/// The failure's fields can't be written as JSON.
pub fn write_failure_line(failure: &Failure) -> Result<Vec<u8>, Failure> {
    to_line(&ControlResponse::failed(failure))
}

/// A message and the version of the protocol.
#[derive(Serialize, Deserialize)]
struct VersionedMessage<T> {
    v: u32,
    #[serde(flatten)]
    message: T,
}

/// A message as a line.
///
/// # Errors
/// The message can't be written as JSON.
pub fn to_line(message: &impl Serialize) -> Result<Vec<u8>, Failure> {
    let mut line = serde_json::to_vec(&VersionedMessage { v: VERSION, message })
        .map_err(|error| Failure::failed("a message can't be written as JSON").because(&error))?;
    line.push(b'\n');
    Ok(line)
}

/// A line as a message. Errors quote nothing of the line, because it may contain secrets.
///
/// # Errors
/// The line is not such a message, or has another version.
pub fn from_line<T: DeserializeOwned>(line: &[u8]) -> Result<T, Failure> {
    let invalid_message = |reason: String| describe_unreadable("this is not a message of the control protocol", reason);

    let value: Value = serde_json::from_slice(line)
        .map_err(|error| invalid_message(format!("not JSON: {:?} at column {}", error.classify(), error.column())))?;
    match value.get("v").and_then(Value::as_u64) {
        Some(version) if version == u64::from(VERSION) => {}
        Some(version) => return Err(invalid_message(format!("its version is {version}, expected {VERSION}"))),
        None => return Err(invalid_message("it has no version `v`".to_owned())),
    }

    let message: Result<VersionedMessage<T>, _> = serde_json::from_value(value);
    message
        .map(|versioned| versioned.message)
        .map_err(|_| invalid_message("its fields are not those of version 1".to_owned()))
}

/// The failure for a message that has arrived, and can't be read.
pub(crate) fn describe_unreadable(what: &str, reason: String) -> Failure {
    Failure::failed(what)
        .why(reason)
        .next("compare `zk2kraft --version` on both sides: the newer build can update the controllers")
        .with_code(MessageCode::AnswerUnreadable)
}

#[cfg(test)]
mod tests {
    use diagnostics::FailureCode;

    use super::*;

    fn read_failure(line: &[u8]) -> Failure {
        from_line::<ControlResponse>(line).unwrap().into_result().unwrap().unwrap_err()
    }

    #[test]
    fn a_failure_arrives_with_its_code_and_its_recovery() {
        for failure in [
            Failure::failed("no").classify(FailureCode::NotLeader).field("leader", 1),
            Failure::failed("no").with_main_code("OF_A_LATER_RELEASE").with_recovery(Recovery::GiveUp),
            Failure::blocked("no").with_code("BROKER_ABSENT:1").temporary(),
            Failure::damaged("no"),
        ] {
            assert_eq!(read_failure(&write_failure_line(&failure).unwrap()), failure);
        }
    }

    #[test]
    fn a_failure_of_the_first_release_gets_them_from_what_it_has() {
        let failure = read_failure(
            br#"{"v":1,"answer":"failed","exit-code":3,"what":"no","reasons":[],"remedies":[],"fields":{"codes":["BROKER_ABSENT:1"]}}"#,
        );
        assert_eq!((failure.code().as_str(), failure.recovery()), ("BROKER_ABSENT", Recovery::AskOperator));
    }
}
