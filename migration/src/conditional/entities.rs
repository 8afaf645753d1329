//! An image as entities, each with a key and the one record that recreates it (`docs/reference/formats.md`).

use std::collections::BTreeMap;
use std::fmt::{self, Display, Write as _};

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use metadata_core::id::{BrokerEpoch, NodeId, PartitionId, TopicId};
use metadata_core::image::{
    BrokerRegistration, ConfigResource, ConfigResourceType, MetadataFamily, MetadataImage, PartitionRegistration,
    QuotaEntity, TopicPartition,
};
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::{
    ClientQuotaRecord, ConfigRecord, FeatureLevelRecord, MetadataRecord, ProducerIdsRecord, QuotaEntityData,
    TopicRecord, VersionedRecord, ZkMigrationState,
};

/// The key of the next producer id.
pub(crate) const PRODUCER_IDS_KEY: &str = "producer-ids";

const MIGRATION_STATE_KEY: &str = "migration-state";

/// The first part of each key that has several.
const KINDS: [&str; 9] = ["acl", "broker", "config", "controller", "feature", "quota", "scram", "token", "topic"];

/// Stands for the default of all brokers, users, clients or addresses. No name is written like this, because `<` is escaped.
const DEFAULT_NAME: &str = "<default>";

/// What has happened to an entity.
#[derive(Debug)]
pub enum EntityChange {
    /// It was created or changed, and this record recreates it.
    Set(VersionedRecord),
    /// It was removed, and this record recreated it before.
    Removed(VersionedRecord),
}

/// The kind of entity that a key names; `None` if no entity has such a key.
pub(crate) fn find_kind(key: &str) -> Option<&'static str> {
    match key.split_once('/') {
        Some((first, _)) => KINDS.into_iter().find(|kind| *kind == first),
        None => [PRODUCER_IDS_KEY, MIGRATION_STATE_KEY].into_iter().find(|kind| *kind == key),
    }
}

/// Calls `visit` with the key of each entity that differs. It skips what the two images share, so its cost depends on the
/// change, and not on the number of partitions.
///
/// A topic comes before its partitions. If a topic is replaced by another of the same name, its keys are first removed, and then set.
pub fn visit_changes(before: &MetadataImage, after: &MetadataImage, visit: &mut dyn FnMut(String, EntityChange)) {
    let mut walk = ChangeWalk { before, after, visit };
    for family in MetadataFamily::ALL {
        match family {
            MetadataFamily::Features => walk.visit_features(),
            MetadataFamily::Registrations => walk.visit_registrations(),
            MetadataFamily::Topics => walk.visit_topics(),
            MetadataFamily::Configs => walk.visit_configs(),
            MetadataFamily::Quotas => walk.visit_quotas(),
            MetadataFamily::Credentials => walk.visit_credentials(),
            MetadataFamily::ProducerIds => walk.visit_producer_ids(),
            MetadataFamily::Acls => walk.visit_acls(),
            MetadataFamily::Tokens => walk.visit_tokens(),
        }
    }
}

struct ChangeWalk<'a> {
    before: &'a MetadataImage,
    after: &'a MetadataImage,
    visit: &'a mut dyn FnMut(String, EntityChange),
}

impl ChangeWalk<'_> {
    /// Reports an entity if it differs. `describe` returns its key and its record.
    fn report<T: PartialEq>(
        &mut self,
        old: Option<T>,
        new: Option<T>,
        describe: impl FnOnce(T) -> (String, VersionedRecord),
    ) {
        if old == new {
            return;
        }
        if let Some(new) = new {
            let (key, record) = describe(new);
            (self.visit)(key, EntityChange::Set(record));
        } else if let Some(old) = old {
            let (key, record) = describe(old);
            (self.visit)(key, EntityChange::Removed(record));
        }
    }

    fn visit_features(&mut self) {
        let describe = |name: &str, feature_level: i16| {
            let record = FeatureLevelRecord { name: name.to_owned(), feature_level, ..Default::default() };
            (format!("feature/{}", KeyPart(name)), VersionedRecord::new(record, 0))
        };
        let before = self.before.features();
        let after = self.after.features();
        self.report(before.metadata_version(), after.metadata_version(), |version| {
            describe(MetadataVersion::FEATURE_NAME, version.level())
        });
        for (name, old, new) in diff_shared(before.finalized(), after.finalized()) {
            self.report(old, new, |level| describe(name, *level));
        }

        let stated = |state| if state == ZkMigrationState::None { None } else { Some(state) };
        self.report(stated(before.zk_migration_state()), stated(after.zk_migration_state()), |state| {
            (MIGRATION_STATE_KEY.to_owned(), VersionedRecord::new(state.to_record(), 0))
        });
    }

    fn visit_registrations(&mut self) {
        let before = self.before.cluster();
        let after = self.after.cluster();
        if before == after {
            return;
        }
        let old_brokers = before.brokers().chain(before.listed_controllers());
        let new_brokers = after.brokers().chain(after.listed_controllers());
        for (id, (old, new)) in pair_up(old_brokers, new_brokers) {
            self.report(old, new, |broker| (format!("broker/{id}"), build_broker_record(id, broker)));
        }
        for (id, (old, new)) in pair_up(before.controllers(), after.controllers()) {
            self.report(old, new, |controller| {
                (format!("controller/{id}"), VersionedRecord::new(controller.to_record(id), 0))
            });
        }
    }

    fn visit_topics(&mut self) {
        let before = self.before.topics();
        let after = self.after.topics();
        for (topic_id, old_name, _) in diff_shared(before.names(), after.names()) {
            let Some(name) = old_name else { continue };
            self.report(Some(name), None, |name| describe_topic(name, *topic_id));
            for (partition, old) in before.partitions(*topic_id) {
                self.report(Some(old), None, |old| describe_partition(name, *topic_id, partition, old));
            }
        }
        for (topic_id, _, new_name) in diff_shared(before.names(), after.names()) {
            let Some(name) = new_name else { continue };
            self.report(None, Some(name), |name| describe_topic(name, *topic_id));
            for (partition, new) in after.partitions(*topic_id) {
                self.report(None, Some(new), |new| describe_partition(name, *topic_id, partition, new));
            }
        }

        // The partitions of the topics that have stayed.
        for (key, old, new) in diff_shared(before.partition_map(), after.partition_map()) {
            let TopicPartition { topic_id, partition } = *key;
            if let Some(name) = after.name(topic_id)
                && before.name(topic_id) == Some(name)
            {
                self.report(old, new, |state| describe_partition(name, topic_id, partition, state));
            }
        }
    }

    fn visit_configs(&mut self) {
        for (resource, old, new) in diff_shared(self.before.configs(), self.after.configs()) {
            let old = old.into_iter().flat_map(|entries| &entries.0);
            let new = new.into_iter().flat_map(|entries| &entries.0);
            for (name, (old, new)) in pair_up(old, new) {
                self.report(old, new, |value| describe_config(resource, name, value));
            }
        }
    }

    fn visit_quotas(&mut self) {
        for (entity, old, new) in diff_shared(self.before.quotas(), self.after.quotas()) {
            let old = old.into_iter().flat_map(|entries| entries.iter());
            let new = new.into_iter().flat_map(|entries| entries.iter());
            for (name, (old, new)) in pair_up(old, new) {
                self.report(old, new, |value| describe_quota(entity, name, value.0));
            }
        }
    }

    fn visit_credentials(&mut self) {
        for (key, old, new) in diff_shared(self.before.scram(), self.after.scram()) {
            let mechanism = match key.mechanism {
                1 => "SCRAM-SHA-256".to_owned(),
                2 => "SCRAM-SHA-512".to_owned(),
                code => code.to_string(),
            };
            self.report(old, new, |credential| {
                let record = VersionedRecord::new(credential.to_record(key), 0);
                (format!("scram/{}/{mechanism}", KeyPart(&key.user)), record)
            });
        }
    }

    fn visit_producer_ids(&mut self) {
        self.report(self.before.producer_id(), self.after.producer_id(), |next_producer_id| {
            let record = ProducerIdsRecord {
                broker_id: NodeId::NONE,
                broker_epoch: BrokerEpoch(-1),
                next_producer_id,
                ..Default::default()
            };
            (PRODUCER_IDS_KEY.to_owned(), VersionedRecord::new(record, 0))
        });
    }

    fn visit_acls(&mut self) {
        for (id, old, new) in diff_shared(self.before.acls().entry_map(), self.after.acls().entry_map()) {
            self.report(old, new, |entry| (format!("acl/{id}"), VersionedRecord::new(entry.to_record(*id), 0)));
        }
    }

    fn visit_tokens(&mut self) {
        for (id, old, new) in diff_shared(self.before.tokens(), self.after.tokens()) {
            self.report(old, new, |token| {
                (format!("token/{}", KeyPart(id)), VersionedRecord::new(token.to_record(id), 0))
            });
        }
    }
}

/// The entries that differ, with the old and the new value. The parts that the two maps share are not looked at.
fn diff_shared<'a, K: Ord, V: PartialEq>(
    before: &'a OrdMap<K, V>,
    after: &'a OrdMap<K, V>,
) -> impl Iterator<Item = (&'a K, Option<&'a V>, Option<&'a V>)> {
    before.diff(after).map(|item| match item {
        DiffItem::Add(key, new) => (key, None, Some(new)),
        DiffItem::Update { old: (key, old), new: (_, new) } => (key, Some(old), Some(new)),
        DiffItem::Remove(key, old) => (key, Some(old), None),
    })
}

/// The old and the new value of each key of two short lists.
fn pair_up<K: Ord, V>(
    before: impl Iterator<Item = (K, V)>,
    after: impl Iterator<Item = (K, V)>,
) -> BTreeMap<K, (Option<V>, Option<V>)> {
    let mut pairs: BTreeMap<_, _> = before.map(|(key, old)| (key, (Some(old), None))).collect();
    for (key, new) in after {
        pairs.entry(key).or_insert((None, None)).1 = Some(new);
    }
    pairs
}

// Each record has the lowest version that holds all of it. So its bytes depend neither on the cluster's metadata version nor on
// the release of this crate, and an upgrade rewrites no row.

fn build_broker_record(id: NodeId, broker: &BrokerRegistration) -> VersionedRecord {
    let highest = MetadataVersion::HIGHEST.register_broker_record_version();
    let holds_all = |version: &i16| BrokerRegistration::from(&broker.to_record(id, *version)) == *broker;
    let version = (0..highest).find(holds_all).unwrap_or(highest);
    VersionedRecord::new(broker.to_record(id, version), version)
}

fn describe_topic(name: &str, topic_id: TopicId) -> (String, VersionedRecord) {
    let record = TopicRecord { name: name.to_owned(), topic_id, ..Default::default() };
    (format!("topic/{}", KeyPart(name)), VersionedRecord::new(record, 0))
}

fn describe_partition(
    topic: &str,
    topic_id: TopicId,
    partition: PartitionId,
    state: &PartitionRegistration,
) -> (String, VersionedRecord) {
    let has_eligible_leaders = !state.elr.is_empty() || !state.last_known_elr.is_empty();
    let version = if has_eligible_leaders { 2 } else { i16::from(!state.directories.is_empty()) };
    let record = VersionedRecord::new(state.to_record(topic_id, partition, version), version);
    (format!("topic/{}/{partition}", KeyPart(topic)), record)
}

fn describe_config(resource: &ConfigResource, name: &str, value: &str) -> (String, VersionedRecord) {
    let owner = KeyPart(&resource.name);
    let owner = match resource.resource_type {
        ConfigResourceType::Topic => format!("topic/{owner}"),
        ConfigResourceType::Broker if resource.name.is_empty() => format!("broker/{DEFAULT_NAME}"),
        ConfigResourceType::Broker => format!("broker/{owner}"),
        ConfigResourceType::ClientMetrics => format!("client-metrics/{owner}"),
        ConfigResourceType::Group => format!("group/{owner}"),
        other => format!("{}/{owner}", other.code()),
    };
    let record = ConfigRecord {
        resource_type: resource.resource_type.code(),
        resource_name: resource.name.to_string(),
        name: name.to_owned(),
        value: Some(value.to_owned()),
        ..Default::default()
    };
    (format!("config/{owner}/{}", KeyPart(name)), VersionedRecord::new(record, 0))
}

fn describe_quota(entity: &QuotaEntity, name: &str, value: f64) -> (String, VersionedRecord) {
    let mut owners = Vec::new();
    let mut record = ClientQuotaRecord { key: name.to_owned(), value, ..Default::default() };
    for (kind, owner) in &entity.0 {
        owners.push(match owner {
            Some(owner) => format!("{}={}", KeyPart(kind), KeyPart(owner)),
            None => format!("{}={DEFAULT_NAME}", KeyPart(kind)),
        });
        record.entity.push(QuotaEntityData {
            entity_type: kind.to_string(),
            entity_name: owner.as_deref().map(str::to_owned),
            ..Default::default()
        });
    }
    let record = VersionedRecord::new(MetadataRecord::from(record), 0);
    (format!("quota/{}/{}", owners.join(","), KeyPart(name)), record)
}

/// A name as part of a key. Bytes that a topic's name can't have are written as in a URL, so that different entities never have the same key.
struct KeyPart<'a>(&'a str);

impl Display for KeyPart<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for byte in self.0.bytes() {
            if byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-') {
                f.write_char(char::from(byte))?;
            } else {
                write!(f, "%{byte:02X}")?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use metadata_core::record::UserScramCredentialRecord;

    use super::*;

    #[test]
    fn keys_are_readable_and_no_name_can_imitate_another() {
        let config = |resource, name| describe_config(&resource, name, "secret").0;
        let quota = |parts: &[(&str, Option<&str>)]| describe_quota(&QuotaEntity::of(parts.to_vec()), "rate", 1.0).0;
        for (key, expected) in [
            (describe_topic("my.orders_1-a", TopicId::default()).0, "topic/my.orders_1-a"),
            (describe_topic("orders/0", TopicId::default()).0, "topic/orders%2F0"),
            (config(ConfigResource::topic("orders"), "retention.ms"), "config/topic/orders/retention.ms"),
            (config(ConfigResource::broker(None), "a"), "config/broker/<default>/a"),
            (config(ConfigResource::broker(Some(NodeId(1))), "ä%\n"), "config/broker/1/%C3%A4%25%0A"),
            (quota(&[("user", Some("alice")), ("client-id", None)]), "quota/client-id=<default>,user=alice/rate"),
            (quota(&[("user", Some("<default>"))]), "quota/user=%3Cdefault%3E/rate"),
            (quota(&[("client-id", Some("a,user=b"))]), "quota/client-id=a%2Cuser%3Db/rate"),
        ] {
            assert_eq!(key, expected);
            assert!(find_kind(&key).is_some(), "{key}");
        }
        for foreign in ["", "state", "topic", "topics/orders", "producer-ids/1"] {
            assert_eq!(find_kind(foreign), None, "{foreign}");
        }
    }

    #[test]
    fn a_credential_is_found_by_user_and_mechanism() {
        let credential = UserScramCredentialRecord { name: "alice".to_owned(), mechanism: 2, ..Default::default() };
        let mut delta = metadata_core::image::MetadataDelta::new(&MetadataImage::empty());
        delta.replay(&credential.into()).unwrap();
        let mut keys = Vec::new();
        visit_changes(&MetadataImage::empty(), delta.image(), &mut |key, _| keys.push(key));
        assert_eq!(keys, ["scram/alice/SCRAM-SHA-512"]);
    }

    thread_local!(static COMPARISONS: Cell<usize> = const { Cell::new(0) });

    #[derive(Clone)]
    struct CountedValue(u32);

    impl PartialEq for CountedValue {
        fn eq(&self, other: &Self) -> bool {
            COMPARISONS.set(COMPARISONS.get() + 1);
            self.0 == other.0
        }
    }

    #[test]
    fn one_changed_entry_is_found_without_looking_at_the_others() {
        let before: OrdMap<u32, CountedValue> = (0..100_000).map(|key| (key, CountedValue(key))).collect();
        let after = before.update(50_000, CountedValue(0));
        assert_eq!(diff_shared(&before, &after).count(), 1);
        assert!(COMPARISONS.get() < 200, "{} comparisons", COMPARISONS.get());
    }
}
