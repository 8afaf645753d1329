//! Realistic changes, the same for the same seed.

use std::collections::BTreeMap;

use super::SplitMix64;
use crate::id::{
    AclId, BrokerEpoch, DirectoryId, LeaderEpoch, NodeId, Offset, PartitionEpoch, PartitionId, ProducerId, TimestampMs,
    TopicId,
};
use crate::image::{ConfigResource, ConfigResourceType, LeaderRecoveryState, MetadataDelta, MetadataImage};
use crate::metadata_version::MetadataVersion;
use crate::record::{
    AccessControlEntryRecord, BrokerEndpoint, BrokerRegistrationChangeRecord, ClientQuotaRecord, ConfigRecord,
    DelegationTokenRecord, FeatureLevelRecord, MetadataRecord, PartitionChangeRecord, PartitionRecord,
    ProducerIdsRecord, QuotaEntityData, RegisterBrokerRecord, RegisterControllerRecord, RemoveAccessControlEntryRecord,
    RemoveDelegationTokenRecord, RemoveTopicRecord, RemoveUserScramCredentialRecord, TopicRecord,
    UnregisterBrokerRecord, UserScramCredentialRecord, VersionedRecord, record_version,
};
use crate::uuid::Uuid;

/// Names of the kinds that have caused bugs: with characters that Kafka sanitizes, or with a special meaning in Kafka.
const USERS: [&str; 6] = ["alice", "CN=bob,OU=ops", "user/1@prod", "müller%20*~", "<default>", "a b"];
const CLIENTS: [&str; 3] = ["client-1", "client/1@domain", "*"];
const TOPIC_CONFIGS: [(&str, &str); 3] =
    [("retention.ms", "86400000"), ("cleanup.policy", "compact"), ("max.message.bytes", "1048588")];

// Kafka's codes in the records: `ScramMechanism`, `ResourceType`, `PatternType`, `AclOperation` and `AclPermissionType`.
const SCRAM_SHA_256: i8 = 1;
const SCRAM_SHA_512: i8 = 2;
const RESOURCE_TOPIC: i8 = 2;
const RESOURCE_GROUP: i8 = 3;
const PATTERN_LITERAL: i8 = 3;
const PATTERN_PREFIXED: i8 = 4;
const OPERATION_READ: i8 = 3;
const PERMISSION_DENY: i8 = 2;
const PERMISSION_ALLOW: i8 = 3;

/// The parts of a partition's state that only KRaft has.
#[derive(Clone, Copy, PartialEq, Eq)]
enum KraftPartitionField {
    Directories,
    EligibleLeaderReplicas,
}

/// A stream of changes that any Kafka controller could make and, unless configured otherwise, ZooKeeper can hold.
/// Deterministic: the changes depend only on the seed and the images.
#[derive(Debug, Clone)]
pub struct ChangeWorkload {
    seed: u64,
    random: SplitMix64,
    changes_made: u64,
    includes_kraft_only: bool,
}

impl ChangeWorkload {
    /// The workload of this seed.
    pub fn new(seed: u64) -> Self {
        Self { seed, random: SplitMix64(seed ^ 0x9e37_79b9_7f4a_7c15), changes_made: 0, includes_kraft_only: false }
    }

    /// The workload of this seed, including changes that only KRaft can hold: registrations, finalized features, log
    /// directories, eligible leader replicas. It needs a metadata version of [`MetadataVersion::V4_0_IV1`] or later.
    #[doc(hidden)]
    pub fn of_kraft(seed: u64) -> Self {
        Self { includes_kraft_only: true, ..Self::new(seed) }
    }

    /// Mixes the log's end offset (exclusive) into the random state, so that running a seed again on its own result gives
    /// different ids.
    #[doc(hidden)]
    pub fn at(mut self, end: Offset) -> Self {
        self.random.0 ^= Self::new(end.0.unsigned_abs()).next_u64();
        self
    }

    fn next_u64(&mut self) -> u64 {
        self.random.next_u64()
    }

    /// A number below `bound` (exclusive, at least 1).
    fn draw_below(&mut self, bound: usize) -> usize {
        let bound = u64::try_from(bound.max(1)).unwrap_or(u64::MAX);
        usize::try_from(self.next_u64() % bound).unwrap_or(0)
    }

    fn pick<'a, T: ?Sized>(&mut self, from: &[&'a T]) -> Option<&'a T> {
        from.get(self.draw_below(from.len())).copied()
    }

    fn draw_uuid(&mut self) -> Uuid {
        // The high half is never 0, because such ids are reserved.
        Uuid::from_u64_pair(self.next_u64() | 1 << 62, self.next_u64())
    }

    /// One of the brokers 1 to 6.
    fn draw_broker(&mut self) -> NodeId {
        NodeId(i32::try_from(self.draw_below(6)).unwrap_or(0) + 1)
    }

    /// One of `names`, or in one case of four `None`, which stands for the default entity.
    fn draw_entity_name(&mut self, names: &[&str]) -> Option<String> {
        let name = self.pick(names);
        if self.draw_below(4) == 0 {
            return None;
        }
        name.map(str::to_owned)
    }

    /// Three consecutive brokers out of 1 to 6, wrapping around.
    fn draw_replicas(&mut self) -> Vec<NodeId> {
        let first = i32::try_from(self.draw_below(6)).unwrap_or(0);
        (0..3).map(|n| NodeId((first + n) % 6 + 1)).collect()
    }

    /// The next change on `image`: one to a dozen records that belong together.
    pub fn draw_change(&mut self, image: &MetadataImage) -> Vec<VersionedRecord> {
        self.changes_made += 1;
        if self.includes_kraft_only && self.draw_below(3) == 0 {
            let records = self.draw_kraft_only_change(image);
            return records.into_iter().map(|record| at_version(record, MetadataVersion::V4_0_IV1)).collect();
        }
        let kind = self.draw_below(20);
        let records = match kind {
            0..=3 => self.create_topic(image),
            4..=8 => self.change_partition(image),
            9 => self.delete_topic(image),
            10 => self.grow_topic(image),
            11 | 12 => self.change_config(image),
            13 | 14 => self.change_quota(),
            15 => self.change_scram(image),
            16 | 17 => self.change_acl(image),
            18 => self.change_token(image),
            _ => vec![self.advance_producer_ids(image)],
        };
        let records = if records.is_empty() { self.create_topic(image) } else { records };
        records.into_iter().map(at_latest_version).collect()
    }

    /// `count` changes, each based on the image after the previous ones.
    pub fn draw_changes(&mut self, image: &MetadataImage, count: usize) -> Vec<Vec<VersionedRecord>> {
        let mut delta = MetadataDelta::new(image);
        let mut changes = Vec::with_capacity(count);
        while changes.len() < count {
            let change = self.draw_change(delta.image());
            // Each change is drawn for the current image, so replay can only fail if the generator has a bug.
            if delta.replay_all(&change).is_ok() {
                changes.push(change);
            }
        }
        changes
    }

    /// A name that no other change of any workload uses.
    fn draw_topic_name(&mut self) -> String {
        let kind = self.draw_below(8);
        let prefix = match kind {
            0 => "__internal",
            1 => &"long".repeat(50),
            2 => "dots.and_underscores",
            _ => "topic",
        };
        format!("{prefix}-{:x}-{}", self.seed, self.changes_made)
    }

    fn draw_partition(&mut self, topic_id: TopicId, partition: i32) -> MetadataRecord {
        let replicas = self.draw_replicas();
        PartitionRecord {
            partition_id: PartitionId(partition),
            topic_id,
            isr: replicas.clone(),
            leader: replicas.first().copied().unwrap_or(NodeId::NONE),
            replicas,
            leader_epoch: LeaderEpoch(0),
            partition_epoch: PartitionEpoch(0),
            ..PartitionRecord::default()
        }
        .into()
    }

    fn create_topic(&mut self, image: &MetadataImage) -> Vec<MetadataRecord> {
        let mut name = self.draw_topic_name();
        while image.topics().id(&name).is_some() {
            // The same seed was run on this image before.
            self.changes_made += 1;
            name = self.draw_topic_name();
        }
        let topic_id = TopicId(self.draw_uuid());
        let mut records =
            vec![MetadataRecord::from(TopicRecord { name: name.clone(), topic_id, ..TopicRecord::default() })];
        if self.draw_below(3) == 0 {
            records.push(config_record(ConfigResource::topic(name), "retention.ms", Some("60000")));
        }
        for partition in 0..=i32::try_from(self.draw_below(6)).unwrap_or(0) {
            records.push(self.draw_partition(topic_id, partition));
        }
        records
    }

    fn draw_topic(&mut self, image: &MetadataImage) -> Option<TopicId> {
        let index = self.draw_below(image.topics().len());
        image.topics().iter().nth(index).map(|(id, _)| id)
    }

    fn grow_topic(&mut self, image: &MetadataImage) -> Vec<MetadataRecord> {
        let Some(topic_id) = self.draw_topic(image) else { return Vec::new() };
        let next = image.topics().partitions(topic_id).map(|(id, _)| id.0 + 1).max().unwrap_or(0);
        vec![self.draw_partition(topic_id, next)]
    }

    fn delete_topic(&mut self, image: &MetadataImage) -> Vec<MetadataRecord> {
        let Some(topic_id) = self.draw_topic(image) else { return Vec::new() };
        vec![RemoveTopicRecord { topic_id, ..RemoveTopicRecord::default() }.into()]
    }

    fn change_partition(&mut self, image: &MetadataImage) -> Vec<MetadataRecord> {
        let Some(topic_id) = self.draw_topic(image) else { return Vec::new() };
        let partitions: Vec<_> = image.topics().partitions(topic_id).collect();
        let Some((partition_id, present)) = partitions.get(self.draw_below(partitions.len())) else {
            return Vec::new();
        };
        let mut change =
            PartitionChangeRecord { topic_id, partition_id: *partition_id, ..PartitionChangeRecord::default() };
        match self.draw_below(4) {
            0 => {
                change.isr =
                    Some(present.replicas.iter().take(1 + self.draw_below(present.replicas.len())).copied().collect())
            }
            1 => change.leader = present.isr.get(self.draw_below(present.isr.len())).copied().unwrap_or(NodeId::NONE),
            2 => {
                // A reassignment: three new replicas join, the old ones are to leave.
                let target = self.draw_replicas();
                let adding: Vec<_> = target.iter().filter(|id| !present.replicas.contains(id)).copied().collect();
                let removing: Vec<_> = present.replicas.iter().filter(|id| !target.contains(id)).copied().collect();
                let replicas: Vec<_> = target.iter().chain(&removing).copied().collect();
                if !present.directories.is_empty() {
                    change.directories = Some(vec![DirectoryId::UNASSIGNED; replicas.len()]);
                }
                change.replicas = Some(replicas);
                change.adding_replicas = Some(adding);
                change.removing_replicas = Some(removing);
            }
            _ => {
                change.leader = NodeId::NONE;
                change.leader_recovery_state = LeaderRecoveryState::Recovered.code();
            }
        }
        vec![change.into()]
    }

    fn change_config(&mut self, image: &MetadataImage) -> Vec<MetadataRecord> {
        let (name, value) = TOPIC_CONFIGS.get(self.draw_below(TOPIC_CONFIGS.len())).copied().unwrap_or(("", ""));
        if self.draw_below(3) == 0 {
            let broker = if self.draw_below(2) == 0 { Some(self.draw_broker()) } else { None };
            let value = (self.draw_below(4) != 0).then_some("3");
            return vec![config_record(ConfigResource::broker(broker), "log.cleaner.threads", value)];
        }
        let Some(topic) = self.draw_topic(image).and_then(|id| image.topics().name(id)) else { return Vec::new() };
        let value = (self.draw_below(4) != 0).then_some(value);
        vec![config_record(ConfigResource::topic(topic.clone()), name, value)]
    }

    fn change_quota(&mut self) -> Vec<MetadataRecord> {
        let user = self.draw_entity_name(&USERS);
        let client = self.draw_entity_name(&CLIENTS);
        let (entity, key, value): (BTreeMap<&str, Option<String>>, _, _) = match self.draw_below(4) {
            0 => ([("user", user)].into(), "producer_byte_rate", 1_048_576.0),
            1 => ([("client-id", client)].into(), "request_percentage", 58.58),
            2 => ([("user", user), ("client-id", client)].into(), "consumer_byte_rate", 2048.0),
            _ => ([("ip", Some("10.0.0.1".to_owned()))].into(), "connection_creation_rate", 12.0),
        };
        let entity = entity.into_iter().map(|(kind, name)| QuotaEntityData {
            entity_type: kind.to_owned(),
            entity_name: name,
            ..QuotaEntityData::default()
        });
        let remove = self.draw_below(4) == 0;
        let record = ClientQuotaRecord {
            entity: entity.collect(),
            key: key.to_owned(),
            value: if remove { 0.0 } else { value },
            remove,
            ..ClientQuotaRecord::default()
        };
        vec![record.into()]
    }

    /// Removes an existing credential in one case of three, and otherwise sets one.
    fn change_scram(&mut self, image: &MetadataImage) -> Vec<MetadataRecord> {
        let index = self.draw_below(image.scram().len().max(1) * 3);
        if let Some((key, _)) = image.scram().iter().nth(index) {
            let record = RemoveUserScramCredentialRecord {
                name: key.user.to_string(),
                mechanism: key.mechanism,
                ..RemoveUserScramCredentialRecord::default()
            };
            return vec![record.into()];
        }
        let bytes = |random: u64| random.to_be_bytes().repeat(4);
        let record = UserScramCredentialRecord {
            name: self.pick(&USERS).unwrap_or("alice").to_owned(),
            mechanism: if self.draw_below(2) == 0 { SCRAM_SHA_256 } else { SCRAM_SHA_512 },
            salt: bytes(self.next_u64()),
            stored_key: bytes(self.next_u64()),
            server_key: bytes(self.next_u64()),
            iterations: 4096,
            ..UserScramCredentialRecord::default()
        };
        vec![record.into()]
    }

    /// Removes an existing ACL in one case of three, and otherwise adds one.
    fn change_acl(&mut self, image: &MetadataImage) -> Vec<MetadataRecord> {
        let index = self.draw_below(image.acls().len().max(1) * 3);
        if let Some((id, _)) = image.acls().iter().nth(index) {
            return vec![RemoveAccessControlEntryRecord { id, ..RemoveAccessControlEntryRecord::default() }.into()];
        }
        let prefixed = self.draw_below(3) == 0;
        let record = AccessControlEntryRecord {
            id: AclId(self.draw_uuid()),
            resource_type: if self.draw_below(2) == 0 { RESOURCE_TOPIC } else { RESOURCE_GROUP },
            resource_name: format!("team-{}", self.draw_below(4)),
            pattern_type: if prefixed { PATTERN_PREFIXED } else { PATTERN_LITERAL },
            // Entries differ in the principal, because ZooKeeper keeps a set, in which two equal ones would be one.
            principal: format!("User:{}-{}", self.pick(&USERS).unwrap_or("alice"), self.changes_made),
            host: "*".to_owned(),
            operation: OPERATION_READ,
            permission_type: if self.draw_below(5) == 0 { PERMISSION_DENY } else { PERMISSION_ALLOW },
            ..AccessControlEntryRecord::default()
        };
        vec![record.into()]
    }

    /// Removes an existing token in one case of two, and otherwise adds one.
    fn change_token(&mut self, image: &MetadataImage) -> Vec<MetadataRecord> {
        let index = self.draw_below(image.tokens().len().max(1) * 2);
        if let Some((token_id, _)) = image.tokens().iter().nth(index) {
            let record = RemoveDelegationTokenRecord {
                token_id: token_id.to_string(),
                ..RemoveDelegationTokenRecord::default()
            };
            return vec![record.into()];
        }
        let record = DelegationTokenRecord {
            owner: "User:alice".to_owned(),
            requester: "User:bob".to_owned(),
            renewers: vec!["User:carol".to_owned()],
            issue_timestamp: TimestampMs(1_729_500_000_000),
            max_timestamp: TimestampMs(1_730_104_800_000),
            expiration_timestamp: TimestampMs(1_729_586_400_000),
            token_id: self.draw_uuid().to_string(),
            ..DelegationTokenRecord::default()
        };
        vec![record.into()]
    }

    fn draw_kraft_only_change(&mut self, image: &MetadataImage) -> Vec<MetadataRecord> {
        let id = self.draw_broker();
        match self.draw_below(6) {
            0 => match image.cluster().broker(id) {
                Some(present) if self.draw_below(4) == 0 => {
                    let broker_epoch = present.epoch;
                    vec![UnregisterBrokerRecord { broker_id: id, broker_epoch, ..Default::default() }.into()]
                }
                Some(present) => vec![
                    BrokerRegistrationChangeRecord {
                        broker_id: id,
                        broker_epoch: present.epoch,
                        // Kafka's codes: -1 unfences the broker, 1 fences it.
                        fenced: if present.fenced { -1 } else { 1 },
                        log_dirs: vec![DirectoryId(self.draw_uuid())],
                        ..Default::default()
                    }
                    .into(),
                ],
                None => vec![self.register_broker(id)],
            },
            1 => vec![self.register_broker(id)],
            2 => vec![
                RegisterControllerRecord {
                    controller_id: NodeId(3000 + id.0),
                    zk_migration_ready: self.draw_below(2) == 0,
                    ..Default::default()
                }
                .into(),
            ],
            3 => vec![
                FeatureLevelRecord {
                    name: "group.version".to_owned(),
                    feature_level: i16::try_from(self.draw_below(4)).unwrap_or(0),
                    ..Default::default()
                }
                .into(),
            ],
            4 => self.change_partition_of_kraft(image, KraftPartitionField::Directories),
            _ => self.change_partition_of_kraft(image, KraftPartitionField::EligibleLeaderReplicas),
        }
    }

    fn register_broker(&mut self, id: NodeId) -> MetadataRecord {
        RegisterBrokerRecord {
            broker_id: id,
            broker_epoch: BrokerEpoch(i64::try_from(self.changes_made).unwrap_or(0)),
            is_migrating_zk_broker: self.draw_below(2) == 0,
            end_points: vec![BrokerEndpoint {
                name: "PLAINTEXT".to_owned(),
                host: format!("host{id}"),
                port: 9092,
                ..Default::default()
            }],
            log_dirs: vec![DirectoryId(self.draw_uuid())],
            ..Default::default()
        }
        .into()
    }

    fn change_partition_of_kraft(&mut self, image: &MetadataImage, field: KraftPartitionField) -> Vec<MetadataRecord> {
        let Some(topic_id) = self.draw_topic(image) else { return vec![self.register_broker(NodeId(1))] };
        let partitions: Vec<_> = image.topics().partitions(topic_id).collect();
        let Some((partition_id, present)) = partitions.get(self.draw_below(partitions.len())) else {
            return Vec::new();
        };
        let mut change =
            PartitionChangeRecord { topic_id, partition_id: *partition_id, ..PartitionChangeRecord::default() };
        if field == KraftPartitionField::Directories {
            change.directories = Some(present.replicas.iter().map(|_| DirectoryId(self.draw_uuid())).collect());
        } else {
            change.eligible_leader_replicas = Some(present.replicas.iter().take(self.draw_below(3)).copied().collect());
            change.last_known_elr = Some(present.replicas.iter().take(self.draw_below(3)).copied().collect());
        }
        vec![change.into()]
    }

    fn advance_producer_ids(&mut self, image: &MetadataImage) -> MetadataRecord {
        let present = image.producer_id().unwrap_or(ProducerId(0));
        ProducerIdsRecord {
            broker_id: NodeId(1),
            broker_epoch: BrokerEpoch(-1),
            next_producer_id: ProducerId(present.0 + 1000),
            ..ProducerIdsRecord::default()
        }
        .into()
    }
}

/// The record in the version for the newest metadata version of Kafka 3.9.
pub(super) fn at_latest_version(record: impl Into<MetadataRecord>) -> VersionedRecord {
    at_version(record.into(), MetadataVersion::LATEST_PRODUCTION)
}

/// The record as a cluster at this metadata version writes it.
pub(super) fn at_version(record: MetadataRecord, metadata_version: MetadataVersion) -> VersionedRecord {
    let version = record_version(&record, metadata_version);
    VersionedRecord { record, version }
}

fn config_record(resource: ConfigResource, name: &str, value: Option<&str>) -> MetadataRecord {
    debug_assert!(resource.resource_type != ConfigResourceType::ClientMetrics);
    ConfigRecord {
        resource_type: resource.resource_type.code(),
        resource_name: resource.name.to_string(),
        name: name.to_owned(),
        value: value.map(str::to_owned),
        ..ConfigRecord::default()
    }
    .into()
}
