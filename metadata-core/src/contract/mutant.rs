//! The promises that a store can break. Each case of the suite names those that it checks, and fails on each of them.

use crate::image::{MetadataDelta, MetadataImage};
use crate::metadata_version::MetadataVersion;
use crate::record::MetadataRecord;

/// A family of metadata of which entries can be deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum DeletableFamily {
    /// Topics and their partitions.
    Topics,
    /// Configs of any resource.
    Configs,
    /// Client quotas.
    Quotas,
    /// SCRAM credentials.
    Scram,
    /// Access control entries.
    Acls,
    /// Delegation tokens.
    Tokens,
}

/// Metadata that only KRaft has: a lossless store must hold it too.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum KraftOnly {
    /// Brokers and controllers.
    Registrations,
    /// Finalized features besides the metadata version.
    Features,
    /// Eligible leader replicas.
    Elr,
    /// The log directories of replicas.
    Directories,
}

/// One bug, built into [`MemStore`](super::MemStore) on purpose.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum StoreMutant {
    /// The first claim asks for a full sync, which would replace the store's metadata with an empty log.
    FirstClaimSyncs,
    /// The first claim asks to resume, although nothing was copied.
    FirstClaimResumes,
    /// The claim of a later leader asks for another copy.
    LaterClaimCopies,
    /// A comparison looks at nothing, and so finds no difference.
    ComparesNothing,
    /// A comparison counts the entities, but finds no difference.
    ComparisonOverlooksDifferences,
    /// A batch is acknowledged, but its change is missing.
    LastRecordLost,
    /// The last record is missing when the store is loaded.
    LoadStopsEarly,
    /// An error of the sink does not end the load.
    SinkErrorSwallowed,
    /// A batch is applied regardless of the store's position.
    ExpectedPositionIgnored,
    /// A writer goes on after a newer leader has claimed.
    FencingForgotten,
    /// An older epoch can claim.
    OldEpochMayClaim,
    /// Another node can claim with the same epoch.
    RivalMayClaim,
    /// A store that is ahead of the log can be claimed.
    AheadOfLogMayClaim,
    /// A survey claims the store.
    SurveyClaims,
    /// A survey does not report that a newer leader holds the store, or that the store is ahead of the log.
    SurveyOverlooksTheHolder,
    /// Another copy of the log, with the same epochs, can claim.
    AnotherCopyMayClaim,
    /// Claiming again as the same leader leaves the first writer alive.
    ReclaimDoesNotFence,
    /// The claim is checked when a batch is submitted, not when it is written.
    LateWritesLand,
    /// A receipt is still open when that of a later batch has resolved.
    ReceiptsOutOfOrder,
    /// A batch whose outcome was unknown is written behind the barrier.
    UnknownLandsLater,
    /// The batches of an open transaction can be seen.
    TransactionVisibleEarly,
    /// A transaction is written although batches of it are missing.
    IncompleteTransactionLands,
    /// Batches are applied in the wrong order.
    OrderReversed,
    /// A batch behind a failed one is applied.
    HoleAfterFailure,
    /// A failed batch is acknowledged.
    FailureAcknowledged,
    /// Dropping a receipt cancels its batch.
    DroppedReceiptCancels,
    /// A barrier returns before everything submitted is settled.
    BarrierDoesNotWait,
    /// A sync rewrites equal entries.
    SyncAlwaysWrites,
    /// A sync reports success and changes nothing.
    SyncDoesNothing,
    /// A sync mistakes a recreated topic for the previous one of that name.
    SyncKeepsOldId,
    /// A sync lowers the next producer id, and does not report it.
    SyncLowersProducerIds,
    /// A sync that found the store ahead of the log counts as finished.
    SyncAheadIsFinished,
    /// A store becomes the mirror of any log, whatever it holds.
    DedicatedToAnyLog,
    /// Deletions in this family are not applied.
    DeletesForgotten(DeletableFamily),
    /// A store that claims to be lossless loses this kind of metadata.
    Loses(KraftOnly),
}

impl StoreMutant {
    /// All bugs.
    pub const ALL: [Self; 43] = [
        Self::DedicatedToAnyLog,
        Self::FirstClaimSyncs,
        Self::FirstClaimResumes,
        Self::LaterClaimCopies,
        Self::ComparesNothing,
        Self::ComparisonOverlooksDifferences,
        Self::LastRecordLost,
        Self::LoadStopsEarly,
        Self::SinkErrorSwallowed,
        Self::ExpectedPositionIgnored,
        Self::FencingForgotten,
        Self::OldEpochMayClaim,
        Self::RivalMayClaim,
        Self::AheadOfLogMayClaim,
        Self::SurveyClaims,
        Self::SurveyOverlooksTheHolder,
        Self::AnotherCopyMayClaim,
        Self::ReclaimDoesNotFence,
        Self::LateWritesLand,
        Self::ReceiptsOutOfOrder,
        Self::UnknownLandsLater,
        Self::TransactionVisibleEarly,
        Self::IncompleteTransactionLands,
        Self::OrderReversed,
        Self::HoleAfterFailure,
        Self::FailureAcknowledged,
        Self::DroppedReceiptCancels,
        Self::BarrierDoesNotWait,
        Self::SyncAlwaysWrites,
        Self::SyncDoesNothing,
        Self::SyncKeepsOldId,
        Self::SyncLowersProducerIds,
        Self::SyncAheadIsFinished,
        Self::DeletesForgotten(DeletableFamily::Topics),
        Self::DeletesForgotten(DeletableFamily::Configs),
        Self::DeletesForgotten(DeletableFamily::Quotas),
        Self::DeletesForgotten(DeletableFamily::Scram),
        Self::DeletesForgotten(DeletableFamily::Acls),
        Self::DeletesForgotten(DeletableFamily::Tokens),
        Self::Loses(KraftOnly::Registrations),
        Self::Loses(KraftOnly::Features),
        Self::Loses(KraftOnly::Elr),
        Self::Loses(KraftOnly::Directories),
    ];

    /// What a store with this bug holds after a batch that leads from one image to the other.
    pub(super) fn after_batch(self, before: &MetadataImage, after: &MetadataImage) -> MetadataImage {
        match self {
            Self::LastRecordLost => before.clone(),
            Self::DeletesForgotten(family) => {
                let kept = records(before).filter(|record| family_of(record) == Some(family));
                rebuild_image(kept.chain(records(after)), after)
            }
            Self::Loses(lost) => {
                rebuild_image(records(after).filter_map(|record| remove_kraft_only(record, lost)), after)
            }
            _ => after.clone(),
        }
    }

    /// What a store with this bug holds after a sync.
    pub(super) fn after_sync(self, before: &MetadataImage, after: &MetadataImage) -> MetadataImage {
        let old_id = |id| after.topics().name(id).and_then(|name| before.topics().id(name)).unwrap_or(id);
        match self {
            Self::SyncDoesNothing => before.clone(),
            Self::SyncKeepsOldId => {
                let kept = records(after).map(|mut record| {
                    match &mut record {
                        MetadataRecord::Topic(topic) => topic.topic_id = old_id(topic.topic_id),
                        MetadataRecord::Partition(partition) => partition.topic_id = old_id(partition.topic_id),
                        _ => {}
                    }
                    record
                });
                rebuild_image(kept, after)
            }
            Self::LastRecordLost => after.clone(),
            other => other.after_batch(before, after),
        }
    }
}

fn records(image: &MetadataImage) -> impl Iterator<Item = MetadataRecord> + '_ {
    // The highest version holds every image.
    image.to_records_at(MetadataVersion::HIGHEST).into_iter().flatten().map(|record| record.record)
}

/// Builds an image from `records`, at the position of `original`. Records that can't be replayed are skipped, because
/// the image is meant to be wrong.
fn rebuild_image(records: impl Iterator<Item = MetadataRecord>, original: &MetadataImage) -> MetadataImage {
    let mut delta = MetadataDelta::new(&MetadataImage::empty());
    for record in records {
        drop(delta.replay(&record));
    }
    delta.apply(original.position(), original.timestamp())
}

fn family_of(record: &MetadataRecord) -> Option<DeletableFamily> {
    match record {
        MetadataRecord::Topic(_) | MetadataRecord::Partition(_) => Some(DeletableFamily::Topics),
        MetadataRecord::Config(_) => Some(DeletableFamily::Configs),
        MetadataRecord::ClientQuota(_) => Some(DeletableFamily::Quotas),
        MetadataRecord::UserScramCredential(_) => Some(DeletableFamily::Scram),
        MetadataRecord::AccessControlEntry(_) => Some(DeletableFamily::Acls),
        MetadataRecord::DelegationToken(_) => Some(DeletableFamily::Tokens),
        _ => None,
    }
}

/// The record without the metadata of the kind `lost`; `None` if the whole record is of that kind.
fn remove_kraft_only(mut record: MetadataRecord, lost: KraftOnly) -> Option<MetadataRecord> {
    match (lost, &mut record) {
        (KraftOnly::Registrations, MetadataRecord::RegisterBroker(_) | MetadataRecord::RegisterController(_)) => None,
        (KraftOnly::Features, MetadataRecord::FeatureLevel(level)) if level.name != MetadataVersion::FEATURE_NAME => {
            None
        }
        (KraftOnly::Elr, MetadataRecord::Partition(partition)) => {
            partition.eligible_leader_replicas = None;
            partition.last_known_elr = None;
            Some(record)
        }
        (KraftOnly::Directories, MetadataRecord::Partition(partition)) => {
            partition.directories.clear();
            Some(record)
        }
        _ => Some(record),
    }
}
