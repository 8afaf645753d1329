//! The smaller families: configs, quotas, credentials, access control entries, delegation tokens, features.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::Bound;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};

use crate::id::{AclId, NodeId, TimestampMs};
use crate::metadata_version::MetadataVersion;
use crate::record::{
    AccessControlEntryRecord, ClientQuotaRecord, DelegationTokenRecord, UserScramCredentialRecord, ZkMigrationState,
};

/// What a config belongs to (Kafka: `ConfigResource`). The codes are Kafka's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum ConfigResourceType {
    /// A topic: code 2.
    Topic,
    /// A broker: code 4. The name `""` stands for all brokers.
    Broker,
    /// Client metrics (KIP-714): code 16. Does not exist in ZooKeeper.
    ClientMetrics,
    /// Consumer and share groups (KIP-848): code 32. Does not exist in ZooKeeper.
    Group,
    /// A code that this version of the library does not know. Kept, never interpreted.
    Unknown(i8),
}

impl ConfigResourceType {
    /// Kafka's code.
    pub fn code(self) -> i8 {
        match self {
            Self::Topic => 2,
            Self::Broker => 4,
            Self::ClientMetrics => 16,
            Self::Group => 32,
            Self::Unknown(code) => code,
        }
    }

    /// The type with this code.
    pub fn from_code(code: i8) -> Self {
        match code {
            2 => Self::Topic,
            4 => Self::Broker,
            16 => Self::ClientMetrics,
            32 => Self::Group,
            other => Self::Unknown(other),
        }
    }
}

/// One thing that has configs.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConfigResource {
    /// Its kind.
    pub resource_type: ConfigResourceType,
    /// Its name; `""` for the default of all brokers.
    pub name: Arc<str>,
}

impl ConfigResource {
    /// A topic's configs.
    pub fn topic(name: impl Into<Arc<str>>) -> Self {
        Self { resource_type: ConfigResourceType::Topic, name: name.into() }
    }

    /// A broker's configs; `None` for the default of all brokers.
    pub fn broker(id: Option<NodeId>) -> Self {
        let name = id.map(|id| id.to_string()).unwrap_or_default();
        Self { resource_type: ConfigResourceType::Broker, name: name.into() }
    }
}

/// The configs of one resource. Values may be passwords, so `Debug` shows the names alone.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct ConfigEntries(pub BTreeMap<String, String>);

impl fmt::Debug for ConfigEntries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

/// The subject of a quota: entity type (`user`, `client-id`, `ip`) to name, where `None` is the default of that type.
///
/// Ordered by user, so that all quotas of a user are adjacent
/// ([`MetadataImage::quotas_of_user`](super::MetadataImage::quotas_of_user)).
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct QuotaEntity(pub BTreeMap<Arc<str>, Option<Arc<str>>>);

impl Ord for QuotaEntity {
    fn cmp(&self, other: &Self) -> Ordering {
        self.user().cmp(&other.user()).then_with(|| self.0.cmp(&other.0))
    }
}

impl PartialOrd for QuotaEntity {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl QuotaEntity {
    /// The entity with these parts.
    pub fn of<'a>(parts: impl IntoIterator<Item = (&'a str, Option<&'a str>)>) -> Self {
        Self(parts.into_iter().map(|(kind, name)| (kind.into(), name.map(Into::into))).collect())
    }

    /// The user that the quota applies to; the inner `None` is the default user.
    pub fn user(&self) -> Option<Option<&str>> {
        self.0.get("user").map(Option::as_deref)
    }
}

impl From<&ClientQuotaRecord> for QuotaEntity {
    fn from(record: &ClientQuotaRecord) -> Self {
        Self::of(record.entity.iter().map(|part| (part.entity_type.as_str(), part.entity_name.as_deref())))
    }
}

/// The value of a quota. Two values are equal when their bits are, so that a NaN equals itself.
#[derive(Debug, Clone, Copy)]
pub struct QuotaValue(pub f64);

impl PartialEq for QuotaValue {
    fn eq(&self, other: &Self) -> bool {
        self.0.to_bits() == other.0.to_bits()
    }
}

impl Eq for QuotaValue {}

impl Hash for QuotaValue {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.to_bits().hash(state);
    }
}

/// The quotas of one entity, by key.
pub type QuotaEntries = BTreeMap<Arc<str>, QuotaValue>;

/// A user's credential of one mechanism.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ScramKey {
    /// The user.
    pub user: Arc<str>,
    /// Kafka's code: 1 SCRAM-SHA-256, 2 SCRAM-SHA-512.
    pub mechanism: i8,
}

/// The derived keys of a SCRAM credential. They don't contain the password, but are secrets all the same.
#[derive(Clone, PartialEq, Eq)]
#[doc(hidden)]
pub struct ScramCredential {
    /// Salt.
    pub salt: Vec<u8>,
    /// Stored key.
    pub stored_key: Vec<u8>,
    /// Server key.
    pub server_key: Vec<u8>,
    /// Iterations of the hash.
    pub iterations: i32,
}

impl fmt::Debug for ScramCredential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ScramCredential {{ iterations: {}, keys: [redacted] }}", self.iterations)
    }
}

impl ScramCredential {
    pub(super) fn from_record(record: &UserScramCredentialRecord) -> (ScramKey, Self) {
        (
            ScramKey { user: record.name.as_str().into(), mechanism: record.mechanism },
            Self {
                salt: record.salt.clone(),
                stored_key: record.stored_key.clone(),
                server_key: record.server_key.clone(),
                iterations: record.iterations,
            },
        )
    }

    /// The record that recreates this credential.
    pub fn to_record(&self, key: &ScramKey) -> UserScramCredentialRecord {
        UserScramCredentialRecord {
            unknown_tags: Default::default(),
            name: key.user.to_string(),
            mechanism: key.mechanism,
            salt: self.salt.clone(),
            stored_key: self.stored_key.clone(),
            server_key: self.server_key.clone(),
            iterations: self.iterations,
        }
    }
}

/// The resources that an access control entry applies to (Kafka: `ResourcePattern`). The codes are Kafka's.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ResourcePattern {
    /// 2 TOPIC, 3 GROUP, 4 CLUSTER, 5 TRANSACTIONAL_ID, 6 DELEGATION_TOKEN, 7 USER.
    pub resource_type: i8,
    /// Name or prefix.
    pub name: Arc<str>,
    /// 3 LITERAL, 4 PREFIXED.
    pub pattern_type: i8,
}

/// One access control entry.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AccessControlEntry {
    /// The resources that it applies to.
    pub pattern: ResourcePattern,
    /// The principal, for example `User:alice`.
    pub principal: Arc<str>,
    /// The client's host; `*` for any.
    pub host: Arc<str>,
    /// Kafka's code of the operation, 2 ALL to 14 DESCRIBE_TOKENS.
    pub operation: i8,
    /// 2 DENY, 3 ALLOW.
    pub permission_type: i8,
}

impl AccessControlEntry {
    fn is_host_specific(&self) -> bool {
        &*self.host != "*"
    }
}

impl From<&AccessControlEntryRecord> for AccessControlEntry {
    fn from(record: &AccessControlEntryRecord) -> Self {
        Self {
            pattern: ResourcePattern {
                resource_type: record.resource_type,
                name: record.resource_name.as_str().into(),
                pattern_type: record.pattern_type,
            },
            principal: record.principal.as_str().into(),
            host: record.host.as_str().into(),
            operation: record.operation,
            permission_type: record.permission_type,
        }
    }
}

impl AccessControlEntry {
    /// The record that recreates this entry.
    #[doc(hidden)]
    pub fn to_record(&self, id: AclId) -> AccessControlEntryRecord {
        AccessControlEntryRecord {
            unknown_tags: Default::default(),
            id,
            resource_type: self.pattern.resource_type,
            resource_name: self.pattern.name.to_string(),
            pattern_type: self.pattern.pattern_type,
            principal: self.principal.to_string(),
            host: self.host.to_string(),
            operation: self.operation,
            permission_type: self.permission_type,
        }
    }
}

/// All access control entries, by id and by pattern.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct AclsImage {
    entries: OrdMap<AclId, Arc<AccessControlEntry>>,
    by_pattern: OrdMap<ResourcePattern, OrdSet<AclId>>,
    /// For each principal, the number of its entries that apply to one host only.
    host_entry_counts: OrdMap<Arc<str>, usize>,
}

impl AclsImage {
    /// How many entries there are.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Whether any entry applies to one host only. It takes constant time.
    #[doc(hidden)]
    pub fn has_host_specific_entry(&self) -> bool {
        !self.host_entry_counts.is_empty()
    }

    /// Whether any entry of exactly this principal, such as `User:alice` or `User:*`, applies to one host only.
    #[doc(hidden)]
    pub fn has_host_specific_entry_for(&self, principal: &str) -> bool {
        self.host_entry_counts.contains_key(principal)
    }

    /// One entry.
    pub fn get(&self, id: AclId) -> Option<&Arc<AccessControlEntry>> {
        self.entries.get(&id)
    }

    /// All entries, by id.
    pub fn iter(&self) -> impl Iterator<Item = (AclId, &Arc<AccessControlEntry>)> {
        self.entries.iter().map(|(id, entry)| (*id, entry))
    }

    /// The patterns that have entries, in order.
    #[doc(hidden)]
    pub fn patterns(&self) -> impl Iterator<Item = &ResourcePattern> {
        self.by_pattern.keys()
    }

    /// The entries for one pattern, in the order of their ids.
    #[doc(hidden)]
    pub fn entries_for_pattern(
        &self,
        pattern: &ResourcePattern,
    ) -> impl Iterator<Item = (AclId, &Arc<AccessControlEntry>)> {
        self.by_pattern
            .get(pattern)
            .into_iter()
            .flat_map(|ids| ids.iter())
            .filter_map(|id| self.entries.get(id).map(|entry| (*id, entry)))
    }

    /// The patterns of a resource type whose name is a prefix of `name`, the longest first, regardless of their pattern
    /// types.
    ///
    /// The time must stay linear in the length of `name`, because a client chooses it before it is authorized. So each
    /// step looks at the preceding pattern in the map. If that is not a prefix of `name`, the search skips to the
    /// prefix that the two share (as in Kafka's `StandardAuthorizerData.checkSection`).
    #[doc(hidden)]
    pub fn find_prefix_patterns(&self, resource_type: i8, name: &str) -> Vec<&ResourcePattern> {
        // The key that sorts after all patterns with this name.
        let last_key_named = |name: &str| ResourcePattern { resource_type, name: name.into(), pattern_type: i8::MAX };
        let mut found = Vec::new();
        let mut end = Bound::Included(last_key_named(name));
        loop {
            let preceding = self.by_pattern.range((Bound::Unbounded, end)).next_back().map(|(pattern, _)| pattern);
            let Some(pattern) = preceding.filter(|pattern| pattern.resource_type == resource_type) else {
                return found;
            };
            end = if name.starts_with(&*pattern.name) {
                found.push(pattern);
                Bound::Excluded(pattern.clone())
            } else {
                let shared = name.chars().zip(pattern.name.chars()).take_while(|(one, other)| one == other);
                Bound::Included(last_key_named(&shared.map(|(one, _)| one).collect::<String>()))
            };
        }
    }

    /// The pattern map, for a cheap difference between two images, because they share what is equal. (Ids are
    /// permanent, so a pattern whose ids are equal has equal entries.)
    #[doc(hidden)]
    pub fn pattern_map(&self) -> &OrdMap<ResourcePattern, OrdSet<AclId>> {
        &self.by_pattern
    }

    /// The entry map, for a cheap difference between two images.
    #[doc(hidden)]
    pub fn entry_map(&self) -> &OrdMap<AclId, Arc<AccessControlEntry>> {
        &self.entries
    }

    pub(super) fn insert(&mut self, id: AclId, entry: AccessControlEntry) {
        self.remove(id);
        let mut ids = self.by_pattern.get(&entry.pattern).cloned().unwrap_or_default();
        ids.insert(id);
        self.by_pattern.insert(entry.pattern.clone(), ids);
        if entry.is_host_specific() {
            *self.host_entry_counts.entry(Arc::clone(&entry.principal)).or_default() += 1;
        }
        self.entries.insert(id, Arc::new(entry));
    }

    pub(super) fn remove(&mut self, id: AclId) -> Option<Arc<AccessControlEntry>> {
        let entry = self.entries.remove(&id)?;
        // Decrement the principal's count. It is only put back if it stays above 0.
        if entry.is_host_specific()
            && let Some(count @ 2..) = self.host_entry_counts.remove(&entry.principal)
        {
            self.host_entry_counts.insert(Arc::clone(&entry.principal), count - 1);
        }
        let mut ids = self.by_pattern.get(&entry.pattern).cloned().unwrap_or_default();
        ids.remove(&id);
        if ids.is_empty() {
            self.by_pattern.remove(&entry.pattern);
        } else {
            self.by_pattern.insert(entry.pattern.clone(), ids);
        }
        Some(entry)
    }
}

/// A delegation token (KIP-48). Its HMAC is stored nowhere: servers derive it from the id and their secret key.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct DelegationToken {
    /// The owner, for example `User:alice`.
    pub owner: Arc<str>,
    /// The principal that requested it.
    pub requester: Arc<str>,
    /// The principals that may renew it.
    pub renewers: Vec<Arc<str>>,
    /// When it was created.
    pub issue_timestamp: TimestampMs,
    /// When it can no longer be renewed.
    pub max_timestamp: TimestampMs,
    /// When it expires unless renewed.
    pub expiration_timestamp: TimestampMs,
}

impl DelegationToken {
    pub(crate) fn from_record(record: &DelegationTokenRecord) -> Self {
        Self {
            owner: record.owner.as_str().into(),
            requester: record.requester.as_str().into(),
            renewers: record.renewers.iter().map(|renewer| renewer.as_str().into()).collect(),
            issue_timestamp: record.issue_timestamp,
            max_timestamp: record.max_timestamp,
            expiration_timestamp: record.expiration_timestamp,
        }
    }

    /// The record that recreates this token.
    #[doc(hidden)]
    pub fn to_record(&self, token_id: &str) -> DelegationTokenRecord {
        DelegationTokenRecord {
            unknown_tags: Default::default(),
            owner: self.owner.to_string(),
            requester: self.requester.to_string(),
            renewers: self.renewers.iter().map(|renewer| renewer.to_string()).collect(),
            issue_timestamp: self.issue_timestamp,
            max_timestamp: self.max_timestamp,
            expiration_timestamp: self.expiration_timestamp,
            token_id: token_id.to_owned(),
        }
    }
}

/// Feature levels, and the migration state of the cluster.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct FeaturesImage {
    pub(super) metadata_version: Option<MetadataVersion>,
    pub(super) finalized: OrdMap<Arc<str>, i16>,
    pub(super) zk_migration_state: ZkMigrationState,
}

impl FeaturesImage {
    /// The metadata version, `None` before the first record that sets it.
    pub fn metadata_version(&self) -> Option<MetadataVersion> {
        self.metadata_version
    }

    /// Finalized features by name, without the metadata version.
    #[doc(hidden)]
    pub fn finalized(&self) -> &OrdMap<Arc<str>, i16> {
        &self.finalized
    }

    /// The migration state in the log; `NONE` when no record set it.
    pub fn zk_migration_state(&self) -> ZkMigrationState {
        self.zk_migration_state
    }
}
