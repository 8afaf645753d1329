//! Paths: which znode is where, and the order in which a tree is walked.

use std::cmp::Ordering;
use std::fmt;

use metadata_core::id::{NodeId, PartitionId};

use super::acl::{PatternType, ResourceType};

/// `/controller`.
pub const CONTROLLER: &str = "/controller";
/// The child that [`CONTROLLER`] has while our controllers hold the role. ZooKeeper does not delete a znode with
/// children, so `delete /controller`, the usual way to get a new controller in ZooKeeper mode, fails.
pub const CONTROLLER_GUARD: &str = "/controller/zk2kraft";
/// `/controller_epoch`.
pub const CONTROLLER_EPOCH: &str = "/controller_epoch";
/// `/migration`.
pub const MIGRATION: &str = "/migration";
/// `/cluster/id`.
pub const CLUSTER_ID: &str = "/cluster/id";
/// `/feature`.
pub const FEATURE: &str = "/feature";
/// The parent of the running ZooKeeper-mode brokers.
pub const BROKER_IDS: &str = "/brokers/ids";
/// The parent of the topics.
pub const TOPICS: &str = "/brokers/topics";
/// The parent of the topics' configs.
pub(crate) const TOPIC_CONFIGS: &str = "/config/topics";
/// The parent of the brokers' configs.
pub const BROKER_CONFIGS: &str = "/config/brokers";
/// The parent of the users' quotas and credentials.
pub const USERS: &str = "/config/users";
/// The parent of the client ids' quotas.
pub const CLIENTS: &str = "/config/clients";
/// The parent of the IP addresses' quotas.
pub const IPS: &str = "/config/ips";
/// The parent of the topics that are being deleted.
pub const PENDING_DELETIONS: &str = "/admin/delete_topics";
/// The suffix that is appended to a request in [`PENDING_DELETIONS`] to keep it from being carried out. It can't be
/// confused with a topic's name, because Kafka allows no colon there.
const IGNORED_SUFFIX: &str = ":ignored";
/// A reassignment that an old tool has requested. Kafka deletes it when all of it is done.
pub const REASSIGNMENTS: &str = "/admin/reassign_partitions";
/// An election of preferred leaders that an old tool has requested.
pub const PREFERRED_ELECTION: &str = "/admin/preferred_replica_election";
/// The parent of the brokers' reports of failed log directories.
pub const LOG_DIR_EVENTS: &str = "/log_dir_event_notification";
/// The last block of producer ids.
pub const PRODUCER_IDS: &str = "/latest_producer_id_block";
/// The parent of the delegation tokens.
pub const TOKENS: &str = "/delegation_token/tokens";
/// The parent of config change notifications.
pub const CONFIG_CHANGES: &str = "/config/changes";
/// The parent of change notifications for literal access control resources.
pub const ACL_CHANGES: &str = "/kafka-acl-changes";
/// The parent of change notifications for prefixed access control resources.
pub const EXTENDED_ACL_CHANGES: &str = "/kafka-acl-extended-changes";
/// The parent of change notifications for delegation tokens.
pub const TOKEN_CHANGES: &str = "/delegation_token/token_changes";
/// The prefix of config change notifications.
pub const CONFIG_CHANGE_PREFIX: &str = "/config/changes/config_change_";
/// The prefix of change notifications for literal access control resources.
pub const ACL_CHANGE_PREFIX: &str = "/kafka-acl-changes/acl_changes_";
/// The prefix of change notifications for prefixed access control resources.
pub const EXTENDED_ACL_CHANGE_PREFIX: &str = "/kafka-acl-extended-changes/acl_changes_";
/// The prefix of change notifications for delegation tokens.
pub const TOKEN_CHANGE_PREFIX: &str = "/delegation_token/token_changes/token_change_";

const LITERAL_ACLS: &str = "/kafka-acl";
const PREFIXED_ACLS: &str = "/kafka-acl-extended/prefixed";

/// The parent of [`PREFIXED_ACLS`](acl_root). Kafka has no other znode below it.
pub const EXTENDED_ACLS: &str = "/kafka-acl-extended";

/// The parent of the directories of access control resources, one for each resource type.
pub fn acl_root(pattern: PatternType) -> &'static str {
    match pattern {
        PatternType::Literal => LITERAL_ACLS,
        PatternType::Prefixed => PREFIXED_ACLS,
    }
}

/// The roots of all of Kafka's znodes, in the order of a walk. Everything else in a ZooKeeper is ignored.
pub const ROOTS: [&str; 17] = [
    "/admin",
    "/brokers",
    "/cluster",
    "/config",
    "/consumers",
    CONTROLLER,
    CONTROLLER_EPOCH,
    "/delegation_token",
    FEATURE,
    "/isr_change_notification",
    LITERAL_ACLS,
    ACL_CHANGES,
    EXTENDED_ACLS,
    EXTENDED_ACL_CHANGES,
    PRODUCER_IDS,
    LOG_DIR_EVENTS,
    MIGRATION,
];

/// `/brokers/topics/T`.
pub fn topic(topic: &str) -> String {
    format!("{TOPICS}/{topic}")
}

/// `/brokers/ids/N`.
pub fn broker(id: NodeId) -> String {
    format!("{BROKER_IDS}/{id}")
}

/// `/brokers/topics/T/partitions`.
pub fn partitions(topic: &str) -> String {
    format!("{TOPICS}/{topic}/partitions")
}

/// `/brokers/topics/T/partitions/P`.
pub fn partition(topic: &str, partition: PartitionId) -> String {
    format!("{TOPICS}/{topic}/partitions/{partition}")
}

/// `/brokers/topics/T/partitions/P/state`.
pub fn partition_state(topic: &str, partition: PartitionId) -> String {
    format!("{TOPICS}/{topic}/partitions/{partition}/state")
}

/// `/config/topics/T`.
pub fn topic_config(topic: &str) -> String {
    format!("{TOPIC_CONFIGS}/{topic}")
}

/// `/admin/delete_topics/T`.
pub fn pending_deletion(topic: &str) -> String {
    format!("{PENDING_DELETIONS}/{topic}")
}

/// `/admin/delete_topics/T:ignored`.
pub fn ignored_deletion(topic: &str) -> String {
    format!("{PENDING_DELETIONS}/{topic}{IGNORED_SUFFIX}")
}

/// `/config/brokers/N`; `znode` is the id or [`DEFAULT`](super::name::DEFAULT).
pub fn broker_config(znode: &str) -> String {
    format!("{BROKER_CONFIGS}/{znode}")
}

/// `/config/users/U`; `znode` is sanitised or [`DEFAULT`](super::name::DEFAULT), as in all paths below.
pub fn user(znode: &str) -> String {
    format!("{USERS}/{znode}")
}

/// `/config/users/U/clients`.
pub fn user_clients(znode: &str) -> String {
    format!("{USERS}/{znode}/clients")
}

/// `/config/users/U/clients/C`.
pub(crate) fn user_client(user: &str, client: &str) -> String {
    format!("{USERS}/{user}/clients/{client}")
}

/// `/config/clients/C`.
pub fn client(znode: &str) -> String {
    format!("{CLIENTS}/{znode}")
}

/// `/config/ips/I`.
pub fn ip(znode: &str) -> String {
    format!("{IPS}/{znode}")
}

/// The directory of the resources of one type.
pub fn acl_directory(pattern: PatternType, resource: ResourceType) -> String {
    format!("{}/{}", acl_root(pattern), resource.directory())
}

/// The znode of one access control resource.
pub fn acl(pattern: PatternType, resource: ResourceType, name: &str) -> String {
    format!("{}/{name}", acl_directory(pattern, resource))
}

/// `/delegation_token/tokens/<id>`.
pub(crate) fn token(id: &str) -> String {
    format!("{TOKENS}/{id}")
}

/// The containers that always exist, in the order of a walk: those that every ZooKeeper-mode broker and KRaft
/// controller creates at startup (Kafka: `KafkaZkClient.createTopLevelPaths`), and those that the brokers' authorizer
/// and token manager create. Kafka's migration doesn't create the latter, so its writes fail if access control or
/// tokens were never used before.
pub fn containers() -> impl Iterator<Item = String> {
    let fixed = |paths: &'static [&'static str]| paths.iter().map(|path| (*path).to_owned());
    let directories =
        |pattern| sorted_resource_types().into_iter().map(move |resource| acl_directory(pattern, resource));
    fixed(&[
        "/admin",
        PENDING_DELETIONS,
        "/brokers",
        BROKER_IDS,
        "/brokers/seqid",
        TOPICS,
        "/config",
        BROKER_CONFIGS,
        CONFIG_CHANGES,
        CLIENTS,
        IPS,
        TOPIC_CONFIGS,
        USERS,
        "/consumers",
        "/delegation_token",
        TOKEN_CHANGES,
        TOKENS,
        "/isr_change_notification",
        LITERAL_ACLS,
    ])
    .chain(directories(PatternType::Literal))
    .chain(fixed(&[ACL_CHANGES, EXTENDED_ACLS, PREFIXED_ACLS]))
    .chain(directories(PatternType::Prefixed))
    .chain(fixed(&[EXTENDED_ACL_CHANGES, PRODUCER_IDS, LOG_DIR_EVENTS]))
}

/// The resource types in the order of their directories' names.
pub(crate) fn sorted_resource_types() -> [ResourceType; 6] {
    let mut types = ResourceType::ALL;
    types.sort_by_key(|resource| resource.directory());
    types
}

/// Compares two paths in the order of a walk: a node before its children, and children by the bytes of their names.
/// This is not the order of the texts: `/a/b` comes before `/a-b`.
pub fn walk_order(one: &str, other: &str) -> Ordering {
    one.split('/').cmp(other.split('/'))
}

/// The kind of znode at a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ZnodeKind<'p> {
    /// A node that only has children, see [`containers`]; also `/cluster`.
    Container,
    /// [`CONTROLLER`].
    Controller,
    /// [`CONTROLLER_GUARD`].
    ControllerGuard,
    /// [`CONTROLLER_EPOCH`].
    ControllerEpoch,
    /// [`MIGRATION`].
    Migration,
    /// [`CLUSTER_ID`].
    ClusterId,
    /// `/brokers/ids/N`.
    BrokerId(&'p str),
    /// `/brokers/topics/T`.
    Topic(&'p str),
    /// `/brokers/topics/T/partitions`.
    Partitions(&'p str),
    /// `/brokers/topics/T/partitions/P`.
    Partition(&'p str, PartitionId),
    /// `/brokers/topics/T/partitions/P/state`.
    PartitionState(&'p str, PartitionId),
    /// `/config/topics/T`.
    TopicConfig(&'p str),
    /// `/config/brokers/N`.
    BrokerConfig(&'p str),
    /// `/config/users/U`.
    User(&'p str),
    /// `/config/users/U/clients`.
    UserClients(&'p str),
    /// `/config/users/U/clients/C`.
    UserClient(&'p str, &'p str),
    /// `/config/clients/C`.
    Client(&'p str),
    /// `/config/ips/I`.
    Ip(&'p str),
    /// `/config/changes/config_change_…`.
    ConfigChange,
    /// `/admin/delete_topics/T`.
    PendingDeletion(&'p str),
    /// `/admin/delete_topics/T:ignored`: such a request, renamed so that no controller carries it out.
    IgnoredDeletion(&'p str),
    /// `/admin/reassign_partitions`: a request of an old tool. Reassignments in progress are in the topics.
    Reassignment,
    /// `/admin/preferred_replica_election`: a request of an old tool.
    PreferredElection,
    /// `/isr_change_notification/…`: a notification from a leader to a ZooKeeper-mode controller.
    IsrChange,
    /// `/log_dir_event_notification/…`: a notification from a broker to a ZooKeeper-mode controller.
    LogDirEvent,
    /// [`PRODUCER_IDS`].
    ProducerIds,
    /// One access control resource.
    Acl(PatternType, ResourceType, &'p str),
    /// `/kafka-acl-changes/…` or `/kafka-acl-extended-changes/…`.
    AclChange,
    /// `/delegation_token/tokens/<id>`.
    Token(&'p str),
    /// `/delegation_token/token_changes/…`.
    TokenChange,
    /// [`FEATURE`].
    Feature,
    /// Anything below `/consumers`, which was used by consumers before 0.9.
    OldConsumer,
    /// A znode that is not Kafka's.
    Unknown,
}

impl<'p> ZnodeKind<'p> {
    /// Returns the kind of znode at `path`. Every path has one: those that are not Kafka's are [`ZnodeKind::Unknown`].
    pub fn of(path: &'p str) -> Self {
        let Some(path) = path.strip_prefix('/') else { return Self::Unknown };
        // The longest path that Kafka uses has six parts, so one that does not fit here is not classified by its parts.
        let mut parts = [""; 7];
        let mut count = 0;
        for part in path.split('/') {
            match parts.get_mut(count) {
                Some(slot) if !part.is_empty() => *slot = part,
                // Old consumers stored offsets at deeper paths than any other.
                None if path.starts_with("consumers/") => return Self::OldConsumer,
                _ => return Self::Unknown,
            }
            count += 1;
        }
        Self::of_parts(parts.get(..count).unwrap_or_default())
    }

    fn of_parts(parts: &[&'p str]) -> Self {
        match *parts {
            ["admin" | "brokers" | "cluster" | "config" | "consumers" | "delegation_token"]
            | ["kafka-acl" | "kafka-acl-changes" | "kafka-acl-extended" | "kafka-acl-extended-changes"]
            | ["isr_change_notification" | "log_dir_event_notification"]
            | ["admin", "delete_topics"]
            | ["brokers", "ids" | "seqid" | "topics"]
            | ["config", "brokers" | "changes" | "clients" | "ips" | "topics" | "users"]
            | ["delegation_token", "tokens" | "token_changes"]
            | ["kafka-acl-extended", "prefixed"] => Self::Container,
            ["controller"] => Self::Controller,
            ["controller", "zk2kraft"] => Self::ControllerGuard,
            ["controller_epoch"] => Self::ControllerEpoch,
            ["migration"] => Self::Migration,
            ["feature"] => Self::Feature,
            ["latest_producer_id_block"] => Self::ProducerIds,
            ["cluster", "id"] => Self::ClusterId,
            ["admin", "reassign_partitions"] => Self::Reassignment,
            ["admin", "preferred_replica_election"] => Self::PreferredElection,
            ["admin", "delete_topics", name] => match name.strip_suffix(IGNORED_SUFFIX) {
                Some(topic) => Self::IgnoredDeletion(topic),
                None => Self::PendingDeletion(name),
            },
            ["brokers", "ids", id] => Self::BrokerId(id),
            ["brokers", "topics", ref topic @ ..] => Self::of_topic(topic),
            ["config", "topics", topic] => Self::TopicConfig(topic),
            ["config", "brokers", broker] => Self::BrokerConfig(broker),
            ["config", "users", user] => Self::User(user),
            ["config", "users", user, "clients"] => Self::UserClients(user),
            ["config", "users", user, "clients", client] => Self::UserClient(user, client),
            ["config", "clients", client] => Self::Client(client),
            ["config", "ips", ip] => Self::Ip(ip),
            ["config", "changes", _] => Self::ConfigChange,
            ["isr_change_notification", _] => Self::IsrChange,
            ["log_dir_event_notification", _] => Self::LogDirEvent,
            ["kafka-acl", ref acl @ ..] => Self::of_acl(PatternType::Literal, acl),
            ["kafka-acl-extended", "prefixed", ref acl @ ..] => Self::of_acl(PatternType::Prefixed, acl),
            ["kafka-acl-changes" | "kafka-acl-extended-changes", _] => Self::AclChange,
            ["delegation_token", "tokens", id] => Self::Token(id),
            ["delegation_token", "token_changes", _] => Self::TokenChange,
            ["consumers", ..] => Self::OldConsumer,
            _ => Self::Unknown,
        }
    }

    fn of_topic(parts: &[&'p str]) -> Self {
        let parse_partition = |text: &str| {
            let id = text.parse().ok().map(PartitionId)?;
            let is_canonical = id.0 >= 0 && id.to_string() == text;
            if is_canonical { Some(id) } else { None }
        };
        match *parts {
            [topic] => Self::Topic(topic),
            [topic, "partitions"] => Self::Partitions(topic),
            [topic, "partitions", partition] if let Some(id) = parse_partition(partition) => Self::Partition(topic, id),
            [topic, "partitions", partition, "state"] if let Some(id) = parse_partition(partition) => {
                Self::PartitionState(topic, id)
            }
            _ => Self::Unknown,
        }
    }

    fn of_acl(pattern: PatternType, parts: &[&'p str]) -> Self {
        let resource = parts.first().and_then(|directory| ResourceType::from_directory(directory));
        match (resource, parts) {
            (Some(_), [_]) => Self::Container,
            (Some(resource), [_, name]) => Self::Acl(pattern, resource, name),
            _ => Self::Unknown,
        }
    }

    /// Whether the znode contains settings: configs, quotas, credentials, access control entries, or a delegation
    /// token. Brokers write them whichever controller is active, and don't check its epoch (Kafka: `AdminZkClient`,
    /// `AclAuthorizer`).
    pub fn is_setting(&self) -> bool {
        self.has_properties() || matches!(self, Self::Acl(..) | Self::Token(_))
    }

    /// Whether the znode contains a config: names with values, of a topic, broker, user, client id or IP address.
    pub fn has_properties(&self) -> bool {
        matches!(
            self,
            Self::TopicConfig(_)
                | Self::BrokerConfig(_)
                | Self::User(_)
                | Self::UserClient(..)
                | Self::Client(_)
                | Self::Ip(_)
        )
    }

    /// The family of the znode.
    pub fn family(&self) -> ZnodeFamily {
        match self {
            Self::Container => ZnodeFamily::Containers,
            Self::Controller | Self::ControllerEpoch => ZnodeFamily::Controller,
            Self::Migration | Self::ControllerGuard => ZnodeFamily::Migration,
            Self::ClusterId => ZnodeFamily::ClusterId,
            Self::BrokerId(_) => ZnodeFamily::BrokerIds,
            Self::Topic(_) | Self::Partitions(_) | Self::Partition(..) => ZnodeFamily::Topics,
            Self::PartitionState(..) => ZnodeFamily::PartitionStates,
            Self::TopicConfig(_) => ZnodeFamily::TopicConfigs,
            Self::BrokerConfig(_) => ZnodeFamily::BrokerConfigs,
            Self::User(_) | Self::UserClients(_) | Self::UserClient(..) => ZnodeFamily::Users,
            Self::Client(_) => ZnodeFamily::Clients,
            Self::Ip(_) => ZnodeFamily::Ips,
            Self::ConfigChange | Self::AclChange | Self::TokenChange => ZnodeFamily::Notifications,
            Self::PendingDeletion(_) => ZnodeFamily::PendingDeletions,
            Self::IgnoredDeletion(_) | Self::Reassignment | Self::PreferredElection => ZnodeFamily::AdminRequests,
            Self::IsrChange | Self::LogDirEvent => ZnodeFamily::BrokerEvents,
            Self::ProducerIds => ZnodeFamily::ProducerIds,
            Self::Acl(..) => ZnodeFamily::Acls,
            Self::Token(_) => ZnodeFamily::DelegationTokens,
            Self::Feature => ZnodeFamily::Features,
            Self::OldConsumer => ZnodeFamily::OldConsumers,
            Self::Unknown => ZnodeFamily::Unknown,
        }
    }
}

/// Znodes that are treated alike. Reports use the names of `Display`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ZnodeFamily {
    /// Nodes that only have children.
    Containers,
    /// Topics with their assignments.
    Topics,
    /// The leaders and in-sync replicas of partitions.
    PartitionStates,
    /// Topic configs.
    TopicConfigs,
    /// Broker configs.
    BrokerConfigs,
    /// Quotas and credentials of users, quotas of users with client ids.
    Users,
    /// Quotas of client ids.
    Clients,
    /// Quotas of IP addresses.
    Ips,
    /// The producer id block.
    ProducerIds,
    /// Access control entries.
    Acls,
    /// Delegation tokens.
    DelegationTokens,
    /// Topics that are being deleted. There are none once ZooKeeper is projected.
    PendingDeletions,
    /// The active controller.
    Controller,
    /// The marker of the migration.
    Migration,
    /// The cluster's id.
    ClusterId,
    /// Running brokers.
    BrokerIds,
    /// Change notifications to brokers.
    Notifications,
    /// Notifications from brokers to a ZooKeeper-mode controller.
    BrokerEvents,
    /// Requests of old tools.
    AdminRequests,
    /// Finalized features.
    Features,
    /// Data of consumers before 0.9.
    OldConsumers,
    /// Znodes that are not Kafka's.
    Unknown,
}

impl ZnodeFamily {
    /// Whether the image determines the family's znodes. Other families are neither written nor compared.
    pub(crate) fn is_projected(self) -> bool {
        matches!(
            self,
            Self::Containers
                | Self::Topics
                | Self::PartitionStates
                | Self::TopicConfigs
                | Self::BrokerConfigs
                | Self::Users
                | Self::Clients
                | Self::Ips
                | Self::ProducerIds
                | Self::Acls
                | Self::DelegationTokens
                | Self::PendingDeletions
        )
    }

    /// The family's name in reports.
    pub fn name(self) -> &'static str {
        match self {
            Self::Containers => "containers",
            Self::Topics => "topics",
            Self::PartitionStates => "partition-states",
            Self::TopicConfigs => "topic-configs",
            Self::BrokerConfigs => "broker-configs",
            Self::Users => "users",
            Self::Clients => "clients",
            Self::Ips => "ips",
            Self::ProducerIds => "producer-ids",
            Self::Acls => "acls",
            Self::DelegationTokens => "delegation-tokens",
            Self::PendingDeletions => "pending-deletions",
            Self::Controller => "controller",
            Self::Migration => "migration",
            Self::ClusterId => "cluster-id",
            Self::BrokerIds => "broker-ids",
            Self::Notifications => "notifications",
            Self::BrokerEvents => "broker-events",
            Self::AdminRequests => "admin-requests",
            Self::Features => "features",
            Self::OldConsumers => "old-consumers",
            Self::Unknown => "unknown",
        }
    }
}

impl fmt::Display for ZnodeFamily {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn every_path_of_kafka_has_its_place() {
        use ZnodeKind::*;
        let cases = [
            ("/controller", Controller),
            (CONTROLLER_GUARD, ControllerGuard),
            ("/controller_epoch", ControllerEpoch),
            ("/migration", Migration),
            ("/cluster", Container),
            ("/cluster/id", ClusterId),
            ("/brokers/ids/1", BrokerId("1")),
            ("/brokers/seqid", Container),
            ("/brokers/topics/t", Topic("t")),
            ("/brokers/topics/t/partitions", Partitions("t")),
            ("/brokers/topics/partitions/partitions/0/state", PartitionState("partitions", PartitionId(0))),
            ("/brokers/topics/t/partitions/12", Partition("t", PartitionId(12))),
            ("/brokers/topics/t/partitions/x", Unknown),
            ("/brokers/topics/t/partitions/-1/state", Unknown),
            ("/brokers/topics/t/partitions/007", Unknown),
            ("/brokers/topics/t/other", Unknown),
            ("/config/topics/t", TopicConfig("t")),
            ("/config/topics/t/u", Unknown),
            ("/config/brokers/<default>", BrokerConfig("<default>")),
            ("/config/users/u", User("u")),
            ("/config/users/u/clients", UserClients("u")),
            ("/config/users/clients/clients/c", UserClient("clients", "c")),
            ("/config/clients/c", Client("c")),
            ("/config/ips/i", Ip("i")),
            ("/config/changes/config_change_0000000001", ConfigChange),
            ("/config/client-metrics", Unknown),
            ("/admin/delete_topics/t", PendingDeletion("t")),
            ("/admin/delete_topics/t:ignored", IgnoredDeletion("t")),
            ("/admin/reassign_partitions", Reassignment),
            ("/admin/preferred_replica_election", PreferredElection),
            ("/isr_change_notification/isr_change_0000000001", IsrChange),
            ("/log_dir_event_notification/log_dir_event_0000000001", LogDirEvent),
            ("/latest_producer_id_block", ProducerIds),
            ("/kafka-acl/Topic", Container),
            ("/kafka-acl/Topic/a", Acl(PatternType::Literal, ResourceType::Topic, "a")),
            ("/kafka-acl/topic/a", Unknown),
            ("/kafka-acl/Topic/a/b", Unknown),
            ("/kafka-acl-extended/prefixed/User/a", Acl(PatternType::Prefixed, ResourceType::User, "a")),
            ("/kafka-acl-extended/PREFIXED/User/a", Unknown),
            ("/kafka-acl-changes/acl_changes_0000000001", AclChange),
            ("/kafka-acl-extended-changes/acl_changes_0000000001", AclChange),
            ("/delegation_token/tokens/t", Token("t")),
            ("/delegation_token/token_changes/token_change_0000000001", TokenChange),
            ("/feature", Feature),
            ("/consumers", Container),
            ("/consumers/g/offsets/t/0", OldConsumer),
            ("/consumers/a/b/c/d/e/f/g/h", OldConsumer),
            ("/zookeeper/quota", Unknown),
            ("/", Unknown),
            ("", Unknown),
            ("//controller", Unknown),
            ("/controller/", Unknown),
            ("/a/b/c/d/e/f/g/h/i", Unknown),
        ];
        for (path, place) in cases {
            assert_eq!(ZnodeKind::of(path), place, "{path}");
        }
    }

    #[test]
    fn containers_are_recognised_and_in_the_order_of_a_walk() {
        let paths: Vec<String> = containers().collect();
        for path in &paths {
            let expected = if path == PRODUCER_IDS { ZnodeKind::ProducerIds } else { ZnodeKind::Container };
            assert_eq!(ZnodeKind::of(path), expected, "{path}");
        }
        assert!(paths.is_sorted_by(|a, b| walk_order(a, b) == Ordering::Less), "{paths:?}");
        assert!(ROOTS.is_sorted_by(|a, b| walk_order(a, b) == Ordering::Less));
        for path in &paths {
            assert!(ROOTS.iter().any(|root| path == root || path.starts_with(&format!("{root}/"))), "{path}");
        }
    }

    #[test]
    fn a_walk_visits_children_before_the_next_sibling() {
        assert_eq!(walk_order("/a/b", "/a-b"), Ordering::Less);
        assert_eq!(walk_order("/a", "/a/b"), Ordering::Less);
        assert_eq!(walk_order("/a/b", "/a/b"), Ordering::Equal);
    }

    proptest! {
        #[test]
        fn any_text_has_a_place(path: String) {
            let _ = ZnodeKind::of(&path).family();
        }
    }
}
