//! A count and a digest for each family of metadata, so that a reader of the report can compare two states.
//!
//! A digest covers what operators create: names, assignments, configs, quotas, access. It leaves out what brokers
//! change by themselves, such as leaders, in-sync replicas and epochs, and passwords, because a short digest could give
//! them away.

use std::collections::BTreeMap;

use kafka_config::is_password_key;
use metadata_core::id::AclId;
use metadata_core::image::{MetadataFamily, MetadataImage};
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::{AccessControlEntryRecord, ConfigRecord, MetadataRecord, PartitionRecord, VersionedRecord};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

/// How many bytes of a digest are shown.
const SHOWN: usize = 8;

/// A family of metadata at two times.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FamilyDigest {
    /// The family's name.
    pub family: String,
    /// How many records it had before.
    pub count_before: u64,
    /// How many records it has after.
    pub count_after: u64,
    /// The digest before, in hexadecimal digits.
    pub digest_before: String,
    /// The digest after, in hexadecimal digits.
    pub digest_after: String,
}

impl FamilyDigest {
    /// Every family that either side has.
    pub fn of(before: &MetadataImage, after: &MetadataImage) -> Vec<Self> {
        let mut before = digests(before);
        let mut after = digests(after);
        let names: Vec<_> =
            before.keys().chain(after.keys()).copied().collect::<std::collections::BTreeSet<_>>().into_iter().collect();
        let family = |name: &str| {
            let (count_before, digest_before) = before.remove(name).unwrap_or_default();
            let (count_after, digest_after) = after.remove(name).unwrap_or_default();
            Self { family: name.to_owned(), count_before, count_after, digest_before, digest_after }
        };
        names.into_iter().map(family).collect()
    }

    /// Whether both sides are the same.
    pub fn same(&self) -> bool {
        (self.count_before, &self.digest_before) == (self.count_after, &self.digest_after)
    }
}

/// The name of a record's family, and the record without what changes by itself; `None` for records that no operator
/// creates.
fn strip_volatile_fields(record: MetadataRecord) -> Option<(&'static str, MetadataRecord)> {
    let name = match MetadataFamily::of(&record)? {
        MetadataFamily::Features | MetadataFamily::Registrations | MetadataFamily::ProducerIds => return None,
        MetadataFamily::Topics if matches!(record, MetadataRecord::Partition(_)) => "partitions",
        MetadataFamily::Topics => "topics",
        MetadataFamily::Configs => "configs",
        MetadataFamily::Quotas => "quotas",
        MetadataFamily::Credentials => "credentials",
        MetadataFamily::Acls => "access control entries",
        MetadataFamily::Tokens => "delegation tokens",
    };
    let record = match record {
        MetadataRecord::Partition(PartitionRecord { partition_id, topic_id, replicas, .. }) => {
            PartitionRecord { partition_id, topic_id, replicas, ..PartitionRecord::default() }.into()
        }
        MetadataRecord::Config(config) => {
            let value = if is_password_key(&config.name) { None } else { config.value.clone() };
            ConfigRecord { value, ..config }.into()
        }
        // Every log assigns its own ids.
        MetadataRecord::AccessControlEntry(entry) => AccessControlEntryRecord { id: AclId::default(), ..entry }.into(),
        other => other,
    };
    Some((name, record))
}

fn digests(image: &MetadataImage) -> BTreeMap<&'static str, (u64, String)> {
    let mut families: BTreeMap<&'static str, Vec<[u8; 32]>> = BTreeMap::new();
    // Every image can be written at the highest metadata version.
    for VersionedRecord { record, version } in image.to_records_at(MetadataVersion::HIGHEST).into_iter().flatten() {
        let Some((family, record)) = strip_volatile_fields(record) else { continue };
        let mut bytes = Vec::new();
        if let Err(error) = (VersionedRecord { record, version }).encode(&mut bytes) {
            tracing::warn!(%error, family, "a record is left out of the digest");
        }
        families.entry(family).or_default().push(Sha256::digest(&bytes).into());
    }
    let sum = |mut hashes: Vec<[u8; 32]>| {
        // Sort, so that the order of the records does not matter.
        hashes.sort_unstable();
        let whole = hashes.iter().fold(Sha256::new(), |whole, one| whole.chain_update(one)).finalize();
        let shown: String = whole.iter().take(SHOWN).map(|byte| format!("{byte:02x}")).collect();
        (hashes.len() as u64, shown)
    };
    families.into_iter().map(|(family, hashes)| (family, sum(hashes))).collect()
}

#[cfg(test)]
mod tests {
    use metadata_core::contract::ChangeWorkload;
    use metadata_core::image::MetadataDelta;

    use super::*;

    fn image(seed: u64, changes: usize) -> MetadataImage {
        let empty = MetadataImage::empty();
        let mut delta = MetadataDelta::new(&empty);
        for change in ChangeWorkload::new(seed).draw_changes(&empty, changes) {
            delta.replay_all(&change).unwrap();
        }
        delta.image().clone()
    }

    #[test]
    fn the_same_metadata_have_the_same_digests_and_a_change_shows_in_its_family() {
        let before = image(1, 300);
        assert!(FamilyDigest::of(&before, &before.clone()).iter().all(FamilyDigest::same));
        let mut delta = MetadataDelta::new(&before);
        let (topic, name) = before.topics().iter().next().unwrap();
        let config = ConfigRecord {
            resource_type: 2,
            resource_name: name.to_string(),
            name: "retention.ms".to_owned(),
            value: Some("77".to_owned()),
            ..ConfigRecord::default()
        };
        delta.replay(&config.into()).unwrap();
        // What brokers change by themselves doesn't count.
        let (partition, known) = before.topics().partitions(topic).next().unwrap();
        let moved = metadata_core::record::PartitionChangeRecord {
            topic_id: topic,
            partition_id: partition,
            isr: Some(known.replicas.iter().take(1).copied().collect()),
            ..Default::default()
        };
        delta.replay(&moved.into()).unwrap();
        let changed: Vec<_> = FamilyDigest::of(&before, delta.image()).into_iter().filter(|it| !it.same()).collect();
        assert_eq!(changed.iter().map(|it| it.family.as_str()).collect::<Vec<_>>(), ["configs"], "{changed:?}");
    }
}
