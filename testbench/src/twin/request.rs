//! The requests of clients. `testbench/java/twin` and `testbench/python/twin.py` get them as JSON; fields that are
//! `str` have the names of Kafka's constants.

use std::collections::BTreeMap;

use serde::Serialize;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ClientLibrary {
    Java,
    Librdkafka,
}

/// Who sends a request. A cluster without access control has only [`RequestUser::Anonymous`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RequestUser {
    /// A super user, at the listener between brokers.
    Anonymous,
    /// A super user, at the listener for clients, like the following ones.
    Admin,
    /// Begins with most rights.
    Alice,
    /// Begins with none.
    Bob,
}

/// The password with which every user logs in, whether or not a request has changed it.
pub(super) const PASSWORD: &str = "not-a-secret";

impl RequestUser {
    /// The name for SCRAM.
    pub(super) fn name(self) -> Option<&'static str> {
        match self {
            Self::Anonymous => None,
            Self::Admin => Some("admin"),
            Self::Alice => Some("alice"),
            Self::Bob => Some("bob"),
        }
    }
}

/// The replicas of each partition; empty to let the controller place them.
pub(super) type RequestedReplicas = Vec<Vec<i32>>;

#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub(super) enum TwinRequest {
    CreateTopic {
        topic: String,
        assignment: RequestedReplicas,
        partitions: Option<u32>,
        replication_factor: Option<u32>,
        configs: BTreeMap<&'static str, &'static str>,
        validate_only: bool,
    },
    DeleteTopic {
        topic: String,
    },
    AddPartitions {
        topic: String,
        total: u32,
        assignment: RequestedReplicas,
    },
    /// Without replicas it cancels a reassignment.
    Reassign {
        topic: String,
        partition: i32,
        replicas: Vec<i32>,
    },
    ElectLeader {
        topic: String,
        partition: i32,
        unclean: bool,
    },
    MoveReplica {
        topic: String,
        partition: i32,
        broker: i32,
        directory: String,
    },
    /// -1 stands for the high watermark.
    DeleteRecords {
        topic: String,
        partition: i32,
        before: i64,
    },
    /// The operation `REPLACE` is the request from before IncrementalAlterConfigs.
    AlterConfig {
        resource: &'static str,
        name: String,
        operation: &'static str,
        key: &'static str,
        value: Option<&'static str>,
    },
    AlterAcl {
        remove: bool,
        resource: &'static str,
        name: String,
        pattern: &'static str,
        principal: &'static str,
        operation: &'static str,
        permission: &'static str,
    },
    /// Without a name it is the default, and without a value a removal.
    AlterQuota {
        entity: &'static str,
        name: Option<&'static str>,
        key: &'static str,
        value: Option<&'static str>,
    },
    /// Without a password it is a removal.
    AlterPassword {
        user: &'static str,
        mechanism: &'static str,
        iterations: u32,
        password: Option<&'static str>,
    },
    CreateToken {},
    /// Renews or expires all tokens that the user can see.
    AlterTokens {
        expire: bool,
    },
    /// Idempotent, or in a transaction. Each message is a number that no other has.
    Produce {
        topic: String,
        partition: i32,
        messages: Vec<u64>,
        transactional_id: Option<&'static str>,
        abort: bool,
    },
    FenceProducer {
        transactional_id: &'static str,
    },
    /// Joins the group, reads to the end, commits, and leaves.
    Consume {
        group: &'static str,
        topic: String,
    },
    /// Without an offset it is a removal.
    AlterOffset {
        group: &'static str,
        topic: String,
        partition: i32,
        offset: Option<i64>,
    },
    DeleteGroup {
        group: &'static str,
    },
}

impl TwinRequest {
    /// The creation of a topic with these replicas.
    pub(super) fn creation(topic: &str, assignment: RequestedReplicas) -> Self {
        let topic = topic.to_owned();
        let configs = BTreeMap::new();
        Self::CreateTopic {
            topic,
            assignment,
            partitions: None,
            replication_factor: None,
            configs,
            validate_only: false,
        }
    }

    pub(super) fn topic(&self) -> Option<&str> {
        match self {
            Self::CreateTopic { topic, .. }
            | Self::DeleteTopic { topic }
            | Self::AddPartitions { topic, .. }
            | Self::Reassign { topic, .. }
            | Self::ElectLeader { topic, .. }
            | Self::MoveReplica { topic, .. }
            | Self::DeleteRecords { topic, .. }
            | Self::Produce { topic, .. }
            | Self::Consume { topic, .. }
            | Self::AlterOffset { topic, .. }
            | Self::AlterConfig { resource: "TOPIC", name: topic, .. } => Some(topic),
            _ => None,
        }
    }

    /// What it changes, as the questions about that begin.
    pub(super) fn subject(&self) -> String {
        match self {
            Self::AlterConfig { resource: "BROKER", .. } => "brokers".to_owned(),
            Self::AlterAcl { .. } => "acl".to_owned(),
            Self::AlterQuota { .. } => "quota".to_owned(),
            Self::AlterPassword { user, .. } => format!("user {user}"),
            Self::CreateToken {} | Self::AlterTokens { .. } => "token".to_owned(),
            Self::FenceProducer { transactional_id } => format!("transaction {transactional_id}"),
            Self::DeleteGroup { group } => format!("group {group}"),
            _ => format!("topic {}", self.topic().unwrap_or_default()),
        }
    }

    pub(super) fn is_only_in_java(&self) -> bool {
        match self {
            Self::AlterConfig { name, .. } => name.is_empty(),
            Self::Reassign { .. }
            | Self::MoveReplica { .. }
            | Self::AlterQuota { .. }
            | Self::CreateToken {}
            | Self::AlterTokens { .. }
            | Self::FenceProducer { .. }
            | Self::AlterOffset { .. } => true,
            _ => false,
        }
    }

    /// Whether its answer depends on which brokers have the replicas, even if all of them work.
    pub(super) fn depends_on_placement(&self) -> bool {
        matches!(self, Self::Reassign { .. } | Self::ElectLeader { .. })
    }

    /// Whether only the controller can carry it out.
    pub(super) fn changes_partitions(&self) -> bool {
        self.depends_on_placement()
            || matches!(self, Self::CreateTopic { .. } | Self::DeleteTopic { .. } | Self::AddPartitions { .. })
    }

    pub(super) fn uses_messages(&self) -> bool {
        matches!(self, Self::Produce { .. } | Self::Consume { .. } | Self::DeleteRecords { .. })
    }

    pub(super) fn transactional_id(&self) -> Option<&'static str> {
        match self {
            Self::Produce { transactional_id, .. } => *transactional_id,
            Self::FenceProducer { transactional_id } => Some(transactional_id),
            _ => None,
        }
    }

    /// Leaves out of an answer what differs between any two clusters.
    pub(super) fn normalize(&self, answer: String) -> String {
        // Any restart of its coordinator may forget a group without offsets.
        let removes = matches!(self, Self::DeleteGroup { .. } | Self::AlterOffset { offset: None, .. });
        if removes && answer == "GROUP_ID_NOT_FOUND" { "OK".to_owned() } else { answer }
    }
}
