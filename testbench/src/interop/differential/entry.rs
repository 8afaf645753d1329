//! A record in a form that can be compared: its identity and its content.

use metadata_core::record::{FieldValue, NamedFields, VersionedRecord};
use offline::log_dump::record_fields;
use serde_json::{Value, json};

/// A record in a log.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct ComparableRecord {
    /// The record, with the version in which it was written.
    pub(super) record: VersionedRecord,
    /// The size of its value in the log, in bytes.
    pub(super) size: usize,
}

impl ComparableRecord {
    /// Kafka's name for its type.
    pub(super) fn name(&self) -> &'static str {
        self.record.record.name()
    }

    /// What the record is about. Two records in a log with the same identity replace each other, except for access
    /// control entries, which are distinguished by their content.
    pub(super) fn identity(&self) -> String {
        let fields = self.record.fields();
        let identity: Vec<_> = match identifying(self.name()) {
            RecordIdentity::Fields(names) => fields.into_iter().filter(|(name, _)| names.contains(name)).collect(),
            RecordIdentity::AllBut(but) => fields.into_iter().filter(|(name, _)| *name != but).collect(),
        };
        let identity: Vec<_> = identity.into_iter().map(|(name, value)| (name, without_order(value))).collect();
        // Secrets are redacted here, and are not part of any identity.
        format!("{} {identity:?}", self.name())
    }

    /// The record as JSON, with redacted secrets.
    pub(super) fn object(&self) -> Value {
        let fields = record_fields(self.record.fields(), false);
        json!({"type": self.name(), "version": self.record.version, "data": fields})
    }
}

enum RecordIdentity {
    Fields(&'static [&'static str]),
    AllBut(&'static str),
}

/// Types that are not listed here have at most one record in a log.
fn identifying(name: &str) -> RecordIdentity {
    match name {
        "TOPIC_RECORD" | "FEATURE_LEVEL_RECORD" => RecordIdentity::Fields(&["name"]),
        "PARTITION_RECORD" => RecordIdentity::Fields(&["topicId", "partitionId"]),
        "CONFIG_RECORD" => RecordIdentity::Fields(&["resourceType", "resourceName", "name"]),
        "CLIENT_QUOTA_RECORD" => RecordIdentity::Fields(&["entity", "key"]),
        "USER_SCRAM_CREDENTIAL_RECORD" => RecordIdentity::Fields(&["name", "mechanism"]),
        "DELEGATION_TOKEN_RECORD" => RecordIdentity::Fields(&["tokenId"]),
        "ACCESS_CONTROL_ENTRY_RECORD" => RecordIdentity::AllBut("id"),
        _ => RecordIdentity::Fields(&[]),
    }
}

/// Sorts the parts of a quota's entity, whose order has no meaning.
fn without_order(value: FieldValue) -> FieldValue {
    match value {
        FieldValue::List(mut values) => {
            values.sort_by_key(|value| format!("{value:?}"));
            FieldValue::List(values)
        }
        other => other,
    }
}

/// Whether two values are identical, including floating-point numbers.
pub(super) fn same(one: &FieldValue, other: &FieldValue) -> bool {
    use FieldValue::{Double, List, Secret, Struct};
    match (one, other) {
        (Double(one), Double(other)) => one.to_bits() == other.to_bits(),
        (List(one), List(other)) => one.len() == other.len() && one.iter().zip(other).all(|(a, b)| same(a, b)),
        (Struct(one), Struct(other)) => same_fields(one, other),
        (Secret(one), Secret(other)) => same(one, other),
        (one, other) => one == other,
    }
}

pub(super) fn same_fields(one: &NamedFields, other: &NamedFields) -> bool {
    one.len() == other.len() && one.iter().zip(other).all(|((a, x), (b, y))| a == b && same(x, y))
}

#[cfg(test)]
pub(super) mod tests {
    use metadata_core::id::{NodeId, PartitionId, TopicId};
    use metadata_core::record::{
        AccessControlEntryRecord, ClientQuotaRecord, ConfigRecord, MetadataRecord, PartitionRecord, QuotaEntityData,
        TopicRecord,
    };
    use metadata_core::uuid::Uuid;

    use super::*;

    pub(crate) fn entry(record: impl Into<MetadataRecord>) -> ComparableRecord {
        let record = VersionedRecord::new(record, 0);
        let mut bytes = Vec::new();
        record.encode(&mut bytes).unwrap();
        ComparableRecord { record, size: bytes.len() }
    }

    pub(crate) fn topic(name: &str, id: u64) -> TopicRecord {
        TopicRecord { name: name.into(), topic_id: TopicId(Uuid::from_u64_pair(0, id)), ..Default::default() }
    }

    pub(crate) fn partition(topic: u64, partition: i32) -> PartitionRecord {
        PartitionRecord {
            topic_id: TopicId(Uuid::from_u64_pair(0, topic)),
            partition_id: PartitionId(partition),
            replicas: vec![NodeId(1), NodeId(2)],
            isr: vec![NodeId(1)],
            leader: NodeId(1),
            ..Default::default()
        }
    }

    pub(crate) fn acl(principal: &str, id: u64) -> AccessControlEntryRecord {
        AccessControlEntryRecord {
            id: metadata_core::id::AclId(Uuid::from_u64_pair(9, id)),
            principal: principal.into(),
            ..Default::default()
        }
    }

    #[test]
    fn what_a_record_says_is_no_part_of_what_it_is_about() {
        let mut moved = partition(1, 0);
        moved.leader = NodeId(2);
        assert_eq!(entry(partition(1, 0)).identity(), entry(moved).identity());
        assert_ne!(entry(partition(1, 0)).identity(), entry(partition(1, 1)).identity());
        assert_ne!(entry(partition(1, 0)).identity(), entry(partition(2, 0)).identity());
        assert_eq!(entry(topic("a", 1)).identity(), entry(topic("a", 2)).identity());
        assert_eq!(entry(acl("User:a", 1)).identity(), entry(acl("User:a", 2)).identity());
        assert_ne!(entry(acl("User:a", 1)).identity(), entry(acl("User:b", 1)).identity());
    }

    #[test]
    fn the_parts_of_an_entity_have_no_order() {
        let part = |kind: &str| QuotaEntityData { entity_type: kind.into(), ..Default::default() };
        let quota = |kinds: [&str; 2]| ClientQuotaRecord { entity: kinds.map(part).into(), ..Default::default() };
        assert_eq!(entry(quota(["user", "client-id"])).identity(), entry(quota(["client-id", "user"])).identity());
        assert_ne!(entry(quota(["user", "client-id"])).identity(), entry(quota(["user", "ip"])).identity());
    }

    #[test]
    fn no_secret_is_shown() {
        let config = ConfigRecord {
            name: "ssl.key.password".into(),
            resource_name: "1".into(),
            value: Some("hunter2".into()),
            ..Default::default()
        };
        let entry = entry(config);
        assert!(!entry.object().to_string().contains("hunter2"));
        assert!(!entry.identity().contains("hunter2"));
        assert!(!format!("{entry:?}").contains("hunter2"));
    }

    #[test]
    fn numbers_are_the_same_only_to_the_bit() {
        assert!(same(&FieldValue::Double(f64::NAN), &FieldValue::Double(f64::NAN)));
        assert!(!same(&FieldValue::Double(0.0), &FieldValue::Double(-0.0)));
        let list = |value| FieldValue::List(vec![FieldValue::Int(1), FieldValue::Int(value)]);
        assert!(same(&list(2), &list(2)) && !same(&list(2), &list(3)));
        let secret = |text: &str| FieldValue::Secret(Box::new(FieldValue::Text(text.to_owned())));
        assert!(same(&secret("a"), &secret("a")) && !same(&secret("a"), &secret("b")));
    }
}
