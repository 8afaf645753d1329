//! What a kind of error says about a client. Pure.

use crate::port::FAILED_LOGIN;

/// How a kind of error is judged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ErrorClass {
    /// The ordinary answer to a question, however often it comes.
    Answer,
    /// Also an ordinary answer, but old releases gave it without an error code, and an application may rely on that.
    ChangedAnswer,
    /// Any restart or rebalance causes it, and clients recover by themselves. It only counts as harm if it is frequent
    /// and lasts.
    Routine,
    /// Clients retry the request. It only counts as harm if it keeps coming.
    Retriable,
    /// The client's request has failed, so a single one counts as harm. Errors that we don't know are in this class
    /// too.
    Refusal,
}

/// The kinds of [`ErrorClass::Answer`], matched as suffixes.
const ANSWERS: [&str; 10] = [
    // There was nothing to do. In ZooKeeper mode only the controller gave these answers.
    "CreatePartitions.INVALID_PARTITIONS",
    "CreateTopics.TOPIC_ALREADY_EXISTS",
    "DeleteTopics.UNKNOWN_TOPIC_OR_PARTITION",
    "ElectLeaders.ELECTION_NOT_NEEDED",
    // A client tries a newer request first, and then uses the old one (KIP-511, KIP-848).
    "ApiVersions.UNSUPPORTED_VERSION",
    "GroupDescribe.GROUP_ID_NOT_FOUND",
    "GroupDescribe.UNSUPPORTED_VERSION",
    // Every new member gets this first (KIP-394).
    "JoinGroup.MEMBER_ID_REQUIRED",
    // A client subscribes to telemetry again (KIP-714).
    "PushTelemetry.UNKNOWN_SUBSCRIPTION_ID",
    "PushTelemetry.THROTTLING_QUOTA_EXCEEDED",
];

/// Old releases describe a group that does not exist as dead or empty (KIP-1043).
const CHANGED_ANSWERS: [&str; 2] = ["DescribeGroups.GROUP_ID_NOT_FOUND", "OffsetFetch.GROUP_ID_NOT_FOUND"];

/// The kinds of [`ErrorClass::Routine`], matched as suffixes. Kafka does not call the last two groups retriable,
/// because the client must do more than repeat its request.
const ROUTINE: [&str; 33] = [
    // A leader or a coordinator has moved, or is not ready yet.
    ".COORDINATOR_LOAD_IN_PROGRESS",
    ".COORDINATOR_NOT_AVAILABLE",
    ".FENCED_LEADER_EPOCH",
    ".LEADER_NOT_AVAILABLE",
    ".NETWORK_EXCEPTION",
    ".NOT_CONTROLLER",
    ".NOT_COORDINATOR",
    ".NOT_ENOUGH_REPLICAS",
    ".NOT_ENOUGH_REPLICAS_AFTER_APPEND",
    ".NOT_LEADER_OR_FOLLOWER",
    ".OFFSET_NOT_AVAILABLE",
    ".PREFERRED_LEADER_NOT_AVAILABLE",
    ".REPLICA_NOT_AVAILABLE",
    ".REQUEST_TIMED_OUT",
    ".UNKNOWN_LEADER_EPOCH",
    // A topic is being created or deleted.
    ".UNKNOWN_TOPIC_OR_PARTITION",
    "Fetch.INCONSISTENT_TOPIC_ID",
    "Fetch.UNKNOWN_TOPIC_ID",
    // A fetch session begins anew, or a transaction is being ended.
    ".FETCH_SESSION_ID_NOT_FOUND",
    ".FETCH_SESSION_TOPIC_ID_ERROR",
    ".INVALID_FETCH_SESSION_EPOCH",
    ".CONCURRENT_TRANSACTIONS",
    ".UNSTABLE_OFFSET_COMMIT",
    // A member joins its group again.
    ".FENCED_MEMBER_EPOCH",
    ".ILLEGAL_GENERATION",
    ".REBALANCE_IN_PROGRESS",
    ".STALE_MEMBER_EPOCH",
    ".UNKNOWN_MEMBER_ID",
    // A producer sends its batches again, a consumer looks for its position, or a broker has been restarted.
    ".DUPLICATE_SEQUENCE_NUMBER",
    ".OUT_OF_ORDER_SEQUENCE_NUMBER",
    ".UNKNOWN_PRODUCER_ID",
    "Fetch.OFFSET_OUT_OF_RANGE",
    ".STALE_BROKER_EPOCH",
];

/// The clients' requests that a broker in KRaft mode forwards to the controller (`ApiKeys.forwardable`).
const FORWARDED: [&str; 18] = [
    "AlterClientQuotas",
    "AlterConfigs",
    "AlterPartitionReassignments",
    "AlterUserScramCredentials",
    "CreateAcls",
    "CreateDelegationToken",
    "CreatePartitions",
    "CreateTopics",
    "DeleteAcls",
    "DeleteTopics",
    "DescribeQuorum",
    "ElectLeaders",
    "ExpireDelegationToken",
    "IncrementalAlterConfigs",
    "ListPartitionReassignments",
    "RenewDelegationToken",
    "UnregisterBroker",
    "UpdateFeatures",
];

/// Whether a broker gives this error while there is no ready controller. It turns any error of an Envelope into
/// UNKNOWN_SERVER_ERROR, such as that of a controller whose authorizer is still loading.
pub(super) fn comes_without_controller(kind: &str) -> bool {
    let Some((request, error)) = kind.split_once('.') else { return false };
    FORWARDED.contains(&request) && matches!(error, "UNKNOWN_SERVER_ERROR" | "REQUEST_TIMED_OUT")
}

/// Whether a kind that one of our controllers has counted stands for a connection that it has closed.
pub(super) fn is_closed_connection(kind: &str) -> bool {
    kind.ends_with(".NETWORK_EXCEPTION")
}

/// The class of a kind such as `login`, `Produce.v2` or `Produce.INVALID_RECORD`.
pub(super) fn classify(kind: &str) -> ErrorClass {
    if CHANGED_ANSWERS.contains(&kind) {
        return ErrorClass::ChangedAnswer;
    }
    if ANSWERS.iter().any(|ending| kind.ends_with(ending)) {
        return ErrorClass::Answer;
    }
    if ROUTINE.iter().any(|ending| kind.ends_with(ending)) {
        return ErrorClass::Routine;
    }
    match kind.split_once('.').and_then(|(_, error)| kafka_common::is_retriable(error)) {
        Some(true) => ErrorClass::Retriable,
        Some(false) | None => ErrorClass::Refusal,
    }
}

/// Whether a right was denied.
pub(super) fn is_denial(kind: &str) -> bool {
    kind.ends_with("_AUTHORIZATION_FAILED")
}

/// Whether a broker logs this kind with its client: a failed login, a denied right or a refused version.
pub(super) fn is_logged(kind: &str) -> bool {
    kind == FAILED_LOGIN || is_denial(kind) || is_refused_version(kind)
}

pub(super) fn is_refused_version(kind: &str) -> bool {
    kind.contains(".v")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whatever_is_not_known_to_pass_is_a_refusal() {
        for (kind, expected) in [
            ("login", ErrorClass::Refusal),
            ("Produce.v2", ErrorClass::Refusal),
            ("Produce.TOPIC_AUTHORIZATION_FAILED", ErrorClass::Refusal),
            ("Produce.AN_ERROR_OF_KAFKA_5", ErrorClass::Refusal),
            ("OffsetCommit.GROUP_ID_NOT_FOUND", ErrorClass::Refusal),
            ("OffsetCommit.UNKNOWN_TOPIC_ID", ErrorClass::Retriable),
            ("Fetch.UNKNOWN_TOPIC_ID", ErrorClass::Routine),
            ("Heartbeat.REBALANCE_IN_PROGRESS", ErrorClass::Routine),
            ("ConsumerGroupDescribe.GROUP_ID_NOT_FOUND", ErrorClass::Answer),
            ("CreateTopics.TOPIC_ALREADY_EXISTS", ErrorClass::Answer),
            ("DescribeGroups.GROUP_ID_NOT_FOUND", ErrorClass::ChangedAnswer),
        ] {
            assert_eq!(classify(kind), expected, "{kind}");
        }
    }

    #[test]
    fn kafka_has_every_listed_error() {
        for kind in ANSWERS.iter().chain(&CHANGED_ANSWERS).chain(&ROUTINE) {
            assert!(kafka_common::is_retriable(kind.split_once('.').unwrap().1).is_some(), "{kind}");
        }
    }
}
