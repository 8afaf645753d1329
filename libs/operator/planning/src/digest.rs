//! A count and a digest for each family of metadata (topics, partitions, configs and so on), so that a reader of the
//! report can compare the metadata before and after a migration.
//!
//! A digest covers what operators create: names, assignments, configs, quotas, access. It leaves out what brokers
//! change by themselves, such as leaders, in-sync replicas and epochs, and passwords, because a short digest could give
//! them away.

use std::collections::{BTreeMap, BTreeSet};

use kafka_config::is_password_key;
use metadata_core::id::AclId;
use metadata_core::image::{MetadataFamily, MetadataImage};
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::{AccessControlEntryRecord, ConfigRecord, MetadataRecord, PartitionRecord, VersionedRecord};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

/// A digest is shortened to this many bytes of its SHA-256 hash.
const DIGEST_BYTES: usize = 8;

/// The count and the digest of one family of metadata, before and after a migration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FamilyDigest {
    /// The family's name, such as `topics`.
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
    /// Returns an entry for each family that has records in either image.
    pub fn of(before: &MetadataImage, after: &MetadataImage) -> Vec<Self> {
        let mut summaries_before = summarize_families(before);
        let mut summaries_after = summarize_families(after);
        let families: BTreeSet<&'static str> = summaries_before.keys().chain(summaries_after.keys()).copied().collect();

        let mut digests = Vec::new();
        for family in families {
            let before = summaries_before.remove(family).unwrap_or_default();
            let after = summaries_after.remove(family).unwrap_or_default();
            digests.push(Self {
                family: family.to_owned(),
                count_before: before.count,
                count_after: after.count,
                digest_before: before.digest,
                digest_after: after.digest,
            });
        }
        digests
    }

    /// Whether the family is unchanged.
    pub fn same(&self) -> bool {
        (self.count_before, &self.digest_before) == (self.count_after, &self.digest_after)
    }
}

/// The count and the digest of one family's records in one image.
#[derive(Default)]
struct FamilySummary {
    count: u64,
    digest: String,
}

impl FamilySummary {
    fn of(mut record_hashes: Vec<[u8; 32]>) -> Self {
        // Sort, so that the order of the records does not matter.
        record_hashes.sort_unstable();
        let combined = record_hashes.iter().fold(Sha256::new(), |hasher, hash| hasher.chain_update(hash)).finalize();
        let digest = combined.iter().take(DIGEST_BYTES).map(|byte| format!("{byte:02x}")).collect();
        Self { count: record_hashes.len() as u64, digest }
    }
}

/// Returns the name of a record's family, and the record without the fields that a digest leaves out. Returns `None`
/// for records that no operator creates.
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

fn summarize_families(image: &MetadataImage) -> BTreeMap<&'static str, FamilySummary> {
    let mut hashes_by_family: BTreeMap<&'static str, Vec<[u8; 32]>> = BTreeMap::new();
    // Every image can be written at the highest metadata version.
    for VersionedRecord { record, version } in image.to_records_at(MetadataVersion::HIGHEST).into_iter().flatten() {
        let Some((family, record)) = strip_volatile_fields(record) else { continue };
        let mut bytes = Vec::new();
        if let Err(error) = (VersionedRecord { record, version }).encode(&mut bytes) {
            tracing::warn!(%error, family, "a record is left out of the digest");
        }
        hashes_by_family.entry(family).or_default().push(Sha256::digest(&bytes).into());
    }
    hashes_by_family.into_iter().map(|(family, hashes)| (family, FamilySummary::of(hashes))).collect()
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
        let changed: Vec<_> =
            FamilyDigest::of(&before, delta.image()).into_iter().filter(|digest| !digest.same()).collect();
        assert_eq!(changed.iter().map(|digest| digest.family.as_str()).collect::<Vec<_>>(), ["configs"], "{changed:?}");
    }
}
