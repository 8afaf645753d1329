//! The sentence and the message codes of each obstacle.

use std::fmt;

use diagnostics::Code;
use metadata_core::foreign_text::abbreviate_list;
use metadata_core::message_code::MessageCode;

use super::{FindingSummary, ListenerChange, LostOffsets, PartitionSample, RollObstacle};

impl RollObstacle {
    /// Its codes of `docs/reference/codes.md`. Most obstacles have none.
    pub fn list_codes(&self) -> Vec<String> {
        match self {
            Self::Throttled(partitions) => {
                partitions.named.iter().map(|name| MessageCode::ReplicationThrottled.about(name)).collect()
            }
            Self::RestartUnseen(id) => vec![MessageCode::RestartUnseen.about(id)],
            Self::RegistrationRefused { broker, code, .. } => vec![code.about(broker)],
            Self::StartBlocked(FindingSummary {
                code: code @ (Code::GateClosed | Code::ConfigRenamed | Code::QuotaLapses),
                ..
            }) => vec![code.name().to_owned()],
            _ => Vec::new(),
        }
    }
}

impl fmt::Display for RollObstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoBrokerRegistered => f.write_str("no broker is registered"),
            Self::BrokerNotRunning(id) => write!(f, "broker {id} has replicas, and is not running"),
            Self::BrokerFenced(id) => write!(f, "broker {id} is not back yet"),
            Self::BrokerShuttingDown(id) => write!(f, "broker {id} is shutting down"),
            Self::BrokerLeftZooKeeper(id) => write!(f, "broker {id} has left /brokers/ids"),
            Self::BrokerMayStillRun(id) => write!(f, "broker {id} has left /brokers/ids, but may still be running"),
            Self::Leaderless(partitions) => write!(f, "partitions without a leader: {partitions}"),
            Self::Reassigning(partitions) => write!(f, "partitions being reassigned: {partitions}"),
            Self::UnderReplicated(partitions) => write!(f, "under-replicated partitions: {partitions}"),
            Self::Throttled(partitions) => write!(
                f,
                "under-replicated partitions that a replication throttle slows down: {partitions} (`kafka-configs.sh` \
                 removes it: delete the topic's configs that end in .replication.throttled.replicas)"
            ),
            Self::TooFewReplicas(id, partitions) => write!(
                f,
                "while broker {id} is down, clients can't write to {partitions}, because there are too few replicas"
            ),
            Self::ProofTopicUndeleted(name) => {
                write!(f, "topic {name}, which the controllers created to test a broker, is not deleted yet")
            }
            Self::TopicIdsUncompared(id) => write!(
                f,
                "the takeover left broker {id} out, and its topic ids were never compared with the log's, or differ; in \
                 KRaft mode it would set aside every replica with another id"
            ),
            Self::BrokersUnknown => {
                f.write_str("it is unknown which brokers are alive, because ZooKeeper does not answer")
            }
            Self::BrokerUnserved { broker, lack } => write!(f, "broker {broker} {lack}"),
            Self::RestartUnseen(id) => {
                write!(f, "broker {id} may have been restarted: this controller waits for its next heartbeat")
            }
            Self::RegistrationRefused { broker, reason, .. } => write!(f, "broker {broker} {reason}"),
            Self::StartBlocked(finding) => write!(f, "{finding}: {}", finding.remedy),
            Self::ListenerWorse { broker, listener, change } => {
                write!(f, "listener {listener} of broker {broker} {change}")
            }
            Self::MessagesLost(id, offsets) => {
                write!(f, "broker {id} has lost messages of which it had the only in-sync replica: {offsets}")
            }
            Self::MessagesUnconfirmed(id, partitions) => {
                write!(f, "broker {id} has not shown yet that it still has the messages of {partitions}")
            }
            Self::LeadershipReturning(id) => write!(f, "broker {id} is regaining the leadership of its partitions"),
            Self::DualWriteStopped => f.write_str("dual-write is not running"),
            Self::MigrationHeldUp(reason) => f.write_str(reason),
        }
    }
}

impl fmt::Display for ListenerChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Gone => f.write_str("is gone"),
            Self::OtherAnswer(difference) => f.write_str(difference),
        }
    }
}

impl fmt::Display for FindingSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.subjects, self.cause)
    }
}

impl<T: fmt::Display> fmt::Display for PartitionSample<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&abbreviate_list(&self.named, self.named.len(), self.count))
    }
}

impl fmt::Display for LostOffsets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (offsets {} to {})", self.partition, self.first_inclusive, self.last_inclusive)
    }
}
