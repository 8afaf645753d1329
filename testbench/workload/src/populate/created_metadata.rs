//! The created metadata, as data for later checks.

use std::collections::BTreeMap;

/// Everything that was created. It has no `Debug`, because it contains passwords.
#[derive(Clone, Default)]
pub struct CreatedMetadata {
    /// The topics, without Kafka's own.
    pub topics: Vec<PopulatedTopic>,
    /// The values of the messages in each topic, in the order in which they were sent. Topics with messages from other
    /// sources have no entry.
    pub messages: BTreeMap<String, Vec<String>>,
    /// The consumer group that has consumed all messages, by topic.
    pub groups: BTreeMap<String, String>,
    /// Users with SCRAM credentials for both mechanisms.
    pub users: Vec<PopulatedUser>,
    /// Dynamic settings of brokers.
    pub broker_configs: Vec<PopulatedBrokerConfig>,
    /// Quotas of all kinds of entities.
    pub quotas: Vec<PopulatedQuota>,
    /// Entities whose quota was removed.
    pub former: Vec<PopulatedQuota>,
    /// The access control lists.
    pub grants: Vec<AclGrant>,
    /// The delegation tokens.
    pub tokens: Vec<PopulatedToken>,
    /// Transactional ids with committed transactions in the topic `transactions`.
    pub transactional_ids: Vec<String>,
}

impl CreatedMetadata {
    /// All access control entries, sorted.
    pub fn acl_entries(&self) -> Vec<CreatedAcl> {
        let mut entries: Vec<_> = self.grants.iter().flat_map(AclGrant::entries).collect();
        entries.sort();
        entries
    }
}

/// A created topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PopulatedTopic {
    /// The topic's name.
    pub name: String,
    /// The replicas of each partition.
    pub replicas: Vec<Vec<i32>>,
    /// The initial number of partitions; the others were added later.
    pub created_with: usize,
    /// The topic's own configs.
    pub configs: BTreeMap<String, String>,
}

/// A user with SCRAM credentials.
#[derive(Clone)]
pub struct PopulatedUser {
    /// The user's name.
    pub name: String,
    /// The password, which is the same for both mechanisms.
    pub password: String,
    /// The iterations of SCRAM-SHA-256 and of SCRAM-SHA-512.
    pub iterations: (u32, u32),
}

/// A dynamic config of a broker.
#[derive(Clone)]
pub struct PopulatedBrokerConfig {
    /// The broker's id, or `None` for the default of all brokers.
    pub broker: Option<i32>,
    /// The config's key.
    pub key: String,
    /// The value; passwords are in plain text.
    pub value: String,
}

/// The entity that a quota applies to.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum QuotaSubject {
    /// A user; `None` is the default.
    User(Option<String>),
    /// A client id; `None` is the default.
    Client(Option<String>),
    /// A user with a client id.
    UserClient(Option<String>, Option<String>),
    /// An IP address; `None` is the default.
    Ip(Option<String>),
}

/// The quotas of an entity.
#[derive(Debug, Clone, PartialEq)]
pub struct PopulatedQuota {
    /// The entity that they apply to.
    pub entity: QuotaSubject,
    /// The quotas' keys and values.
    pub values: BTreeMap<String, f64>,
}

/// The kinds of resources that access can be granted to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum GrantResource {
    /// A topic, by name.
    Topic,
    /// A consumer group, by id.
    Group,
    /// The cluster as a whole.
    Cluster,
    /// A transactional id of a producer.
    TransactionalId,
    /// A delegation token, by id.
    DelegationToken,
    /// A user, since Kafka 3.3.
    User,
}

/// How the name of a resource is matched.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum GrantPattern {
    /// The exact name; `*` matches every name.
    Literal,
    /// A prefix of names.
    Prefixed,
}

/// What one call of Kafka's tool grants and denies: each operation on each resource, for each principal from each host.
#[derive(Debug, Clone)]
pub struct AclGrant {
    /// The resources' kinds and names.
    pub resources: Vec<(GrantResource, String)>,
    /// How the names are matched.
    pub pattern: GrantPattern,
    /// The operations in Kafka's spelling, for example `DescribeConfigs`.
    pub operations: Vec<String>,
    /// The principals and hosts that are allowed.
    pub allow: (Vec<String>, Vec<String>),
    /// The principals and hosts that are denied.
    pub deny: (Vec<String>, Vec<String>),
}

/// An access control entry.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct CreatedAcl {
    /// The kind of resource.
    pub resource: GrantResource,
    /// The resource's name.
    pub name: String,
    /// How the name is matched.
    pub pattern: GrantPattern,
    /// The principal that it applies to.
    pub principal: String,
    /// The host that requests come from.
    pub host: String,
    /// The operation in Kafka's spelling, for example `DescribeConfigs`.
    pub operation: String,
    /// Whether it allows or denies the operation.
    pub allow: bool,
}

/// A created delegation token.
#[derive(Clone)]
pub struct PopulatedToken {
    /// The token's id.
    pub id: String,
    /// The token's secret.
    pub hmac: String,
    /// The token's owner, for example `User:alice`.
    pub owner: String,
    /// The user that requested it.
    pub requester: String,
    /// The users that may renew it.
    pub renewers: Vec<String>,
    /// Whether it was renewed.
    pub renewed: bool,
}
