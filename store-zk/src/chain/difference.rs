//! Turns the difference between two versions of some znodes into metadata records.

use std::collections::BTreeMap;

use metadata_core::id::AclId;
use metadata_core::image::{AccessControlEntry, MetadataImage, QuotaEntity, QuotaValue};
use metadata_core::record::{
    ClientQuotaRecord, ConfigRecord, MetadataRecord, RemoveAccessControlEntryRecord, RemoveDelegationTokenRecord,
    RemoveUserScramCredentialRecord, VersionedRecord,
};
use metadata_core::uuid::Uuid;
use sha2::{Digest as _, Sha256};
use znodes::import::{ImportContext, ImportError, ZnodeImporter};
use znodes::znode::Znode;
use znodes::znode::path::ZnodeKind;

/// The records that change an image with the content of `from` into one with the content of `to`.
///
/// # Errors
/// One of the two can't be imported.
pub(super) fn difference<'z>(
    from: impl IntoIterator<Item = (&'z str, &'z Znode)>,
    to: impl IntoIterator<Item = (&'z str, &'z Znode)>,
    image: &MetadataImage,
    context: &ImportContext,
) -> Result<Vec<VersionedRecord>, ImportError> {
    // Both go through the same importer, so that differences in form alone don't count.
    let mut before = by_subject(from, context)?;
    let mut records = Vec::new();
    for (subject, record) in by_subject(to, context)? {
        // What is left in `before` after this loop is not in `to`, so it has to be removed.
        if before.remove(&subject).as_ref() != Some(&record) && !image_has_quota(image, &record.record) {
            records.push(with_unused_id(record, image));
        }
    }
    records.extend(before.into_values().flat_map(|record| removals(&record.record, image)));
    Ok(records)
}

/// Gives an access control entry an id that it has never had in this log. An id must not be reused, because a broker in
/// KRaft mode may read in one go that an id was removed and added again. It then takes the entry for a duplicate, and
/// skips all other ACL changes that it has read along with it (`AclPublisher`).
fn with_unused_id(mut record: VersionedRecord, image: &MetadataImage) -> VersionedRecord {
    if let MetadataRecord::AccessControlEntry(entry) = &mut record.record {
        let hash =
            Sha256::new().chain_update(entry.id.0.as_bytes()).chain_update(image.position().end_offset.0.to_be_bytes());
        entry.id = AclId(Uuid::of_hash(hash.finalize().into()));
    }
    record
}

/// Whether the znode at `path` holds settings.
pub(super) fn is_setting(path: &str) -> bool {
    ZnodeKind::of(path).is_setting()
}

/// Whether `record` sets a quota that the image already has. That happens for a copied quota that no broker supports:
/// it is in the image, but is never written back to a znode.
fn image_has_quota(image: &MetadataImage, record: &MetadataRecord) -> bool {
    let MetadataRecord::ClientQuota(set) = record else { return false };
    let quotas = image.quotas().get(&QuotaEntity::from(set));
    quotas.and_then(|quotas| quotas.get(&*set.key)) == Some(&QuotaValue(set.value))
}

/// Imports znodes, and returns each record under a key for what it sets, such as one config of one topic. The key is
/// the encoded record that would remove it.
fn by_subject<'z>(
    znodes: impl IntoIterator<Item = (&'z str, &'z Znode)>,
    context: &ImportContext,
) -> Result<BTreeMap<Vec<u8>, VersionedRecord>, ImportError> {
    let mut importer = ZnodeImporter::new(context.clone());
    let records: Vec<_> = znodes.into_iter().flat_map(|(path, znode)| importer.import_znode(path, znode)).collect();
    importer.finish()?;
    let subject = |record: &VersionedRecord| {
        let mut subject = Vec::new();
        let removal = VersionedRecord { record: removal(&record.record)?, version: 0 };
        removal.encode(&mut subject).ok().map(|()| subject)
    };
    Ok(records.into_iter().filter_map(|record| Some((subject(&record)?, record))).collect())
}

/// The records that remove from the image what `record` has set. An ACL is looked up by its content, because ZooKeeper
/// doesn't know the id that it has in the image.
fn removals(record: &MetadataRecord, image: &MetadataImage) -> Vec<VersionedRecord> {
    let removals: Vec<MetadataRecord> = match record {
        MetadataRecord::AccessControlEntry(set) => {
            let entry = AccessControlEntry::from(set);
            let equal_entries = image.acls().entries_for_pattern(&entry.pattern).filter(|(_, other)| ***other == entry);
            equal_entries.map(|(id, _)| RemoveAccessControlEntryRecord { id, ..Default::default() }.into()).collect()
        }
        record => removal(record).into_iter().collect(),
    };
    removals.into_iter().map(|record| VersionedRecord { record, version: 0 }).collect()
}

/// The record that removes what this one has set. It is the same for all records about the same subject.
fn removal(record: &MetadataRecord) -> Option<MetadataRecord> {
    let removal = match record {
        MetadataRecord::Config(set) => ConfigRecord { value: None, ..set.clone() }.into(),
        MetadataRecord::ClientQuota(set) => ClientQuotaRecord { value: 0.0, remove: true, ..set.clone() }.into(),
        MetadataRecord::UserScramCredential(set) => {
            RemoveUserScramCredentialRecord { name: set.name.clone(), mechanism: set.mechanism, ..Default::default() }
                .into()
        }
        MetadataRecord::AccessControlEntry(set) => {
            RemoveAccessControlEntryRecord { id: set.id, ..Default::default() }.into()
        }
        MetadataRecord::DelegationToken(set) => {
            RemoveDelegationTokenRecord { token_id: set.token_id.clone(), ..Default::default() }.into()
        }
        _ => return None,
    };
    Some(removal)
}
