//! Checks what a store says against what the driver knows itself. A store may be a plug-in, and what follows its answer
//! can't be undone: a full sync from a log that has copied nothing would delete all of its metadata.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use async_trait::async_trait;
use metadata_core::brokers::AssignedReplicas;
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::foreign_text::PrintableText;
use metadata_core::id::{KRaftLeaderEpoch, NodeId, Position, TimestampMs};
use metadata_core::image::{MetadataDelta, MetadataImage, ReplayError};
use metadata_core::leadership::{ClaimFollowUp, ExpectedContent};
use metadata_core::projection::StoreProjection;
use metadata_core::record::{MetadataRecord, VersionedRecord};
use metadata_core::store::{MetadataStore, RecordSink};
use parking_lot::Mutex;

/// Checks that the store asks for the copy if and only if the log has copied nothing.
///
/// # Errors
/// `Invalid`: the store breaks the contract of `MetadataStore::claim`.
pub(crate) fn check_claim_follow_up(expected: &ExpectedContent, next: ClaimFollowUp) -> Result<()> {
    let contradiction = match (expected.extent(), next) {
        (None, ClaimFollowUp::Copy) | (Some(_), ClaimFollowUp::Resume | ClaimFollowUp::FullSync) => return Ok(()),
        (None, ClaimFollowUp::Resume | ClaimFollowUp::FullSync) => {
            "the log has copied nothing yet, so this would delete the store's metadata"
        }
        (Some(_), ClaimFollowUp::Copy) => "the log already has everything, so this would undo its newer changes",
    };
    let message = format!(
        "the store asks for {next:?} after the claim, but {contradiction}. Its metadata is unchanged. The store is \
         faulty: run `metadata_core::contract_tests!` on it"
    );
    Err(Error::not_applied(ErrorKind::Invalid, message))
}

/// Checks that a store holds no metadata. Its load is ended at the first record.
///
/// # Errors
/// `Invalid`: it holds some. Or the error of the load.
pub(crate) async fn check_empty(store: &dyn MetadataStore) -> Result<()> {
    let mut sink = RefusingSink { has_refused: false };
    let loaded = store.load(&mut sink).await;
    // Decided here, because a faulty store may swallow the sink's error.
    if sink.has_refused {
        let message = format!("the store `{}` holds metadata that this log has not written", store.capability().name);
        return Err(Error::not_applied(ErrorKind::Invalid, message));
    }
    loaded.map(drop)
}

struct RefusingSink {
    has_refused: bool,
}

#[async_trait]
impl RecordSink for RefusingSink {
    async fn accept(&mut self, records: Vec<VersionedRecord>) -> Result<()> {
        // These are not a cluster's metadata: a log has them from its start.
        self.has_refused |= records.iter().any(|versioned| {
            !matches!(versioned.record, MetadataRecord::FeatureLevel(_) | MetadataRecord::ZkMigrationState(_))
        });
        if self.has_refused { Err(Error::not_applied(ErrorKind::Invalid, "the store is not empty")) } else { Ok(()) }
    }
}

/// How many copies in a row may differ from the store before the migration is blocked.
const DIFFERING_COPIES_MAX: u32 = 5;

/// How many of the entities that differ are named.
const DIFFERENCES_NAMED: usize = 5;

type ReplicasByBroker = BTreeMap<NodeId, u64>;

/// Checks what a copy has loaded against a second reading of the store, so that the full sync after the copy deletes nothing that
/// the copy has missed.
pub(crate) struct CopyCheck {
    projection: Arc<dyn StoreProjection>,
    assigned_replicas: Arc<dyn AssignedReplicas>,
    /// The last count that no copy has used yet, and the epoch in which it was made.
    unused_count: Mutex<Option<(KRaftLeaderEpoch, ReplicasByBroker)>>,
    differing_copies: AtomicU32,
}

impl CopyCheck {
    pub(crate) fn new(projection: Arc<dyn StoreProjection>, assigned_replicas: Arc<dyn AssignedReplicas>) -> Self {
        Self { projection, assigned_replicas, unused_count: Mutex::new(None), differing_copies: AtomicU32::new(0) }
    }

    /// Keeps a count from before the claim, so that the brokers don't wait for another one while they have no controller.
    pub(crate) fn keep_count(&self, epoch: KRaftLeaderEpoch, assigned: ReplicasByBroker) {
        *self.unused_count.lock() = Some((epoch, assigned));
    }

    /// Call this after the claim, and before the load.
    ///
    /// ZooKeeper is not compared as a whole, because that would double the time in which its brokers have no controller. Its first sync
    /// deletes no settings, so it is enough to count the replicas. That is done first, because brokers may still create topics.
    pub(crate) async fn begin(&self, epoch: KRaftLeaderEpoch, is_load_trusted: bool) -> Result<LoadedContent> {
        if !is_load_trusted {
            return Ok(LoadedContent::Metadata(Ok(Box::new(MetadataDelta::new(&MetadataImage::empty())))));
        }
        let kept = self.unused_count.lock().take();
        let assigned = match kept {
            Some((counted_in, assigned)) if counted_in == epoch => assigned,
            _ => self.assigned_replicas.count_assigned_replicas().await?,
        };
        Ok(LoadedContent::Replicas { assigned, loaded: BTreeMap::new() })
    }

    /// Checks that the load has missed nothing. `position` is the position that the load returned.
    ///
    /// # Errors
    /// `Unavailable` if they differ, so that the copy is made again, because the brokers have no controller until a
    /// copy has succeeded. `Invalid` once [`DIFFERING_COPIES_MAX`] copies in a row have differed. Or the error of the
    /// comparison.
    pub(crate) async fn confirm(&self, loaded: LoadedContent, position: Position) -> Result<()> {
        let Some(difference) = self.find_difference(loaded, position).await? else {
            self.differing_copies.store(0, Ordering::Relaxed);
            return Ok(());
        };
        let copies = self.differing_copies.fetch_add(1, Ordering::Relaxed) + 1;
        if copies < DIFFERING_COPIES_MAX {
            let message = format!("{difference}. Its metadata is unchanged, and the copy is made again");
            return Err(Error::not_applied(ErrorKind::Unavailable, message));
        }
        self.differing_copies.store(0, Ordering::Relaxed);
        let message = format!(
            "none of {copies} copies could be confirmed: {difference}. Its metadata is unchanged. If others keep writing into \
             the store, stop them until the copy is done. Otherwise its `load` misses metadata, or its `compare` is faulty: run \
             `metadata_core::contract_tests!` on it"
        );
        Err(Error::not_applied(ErrorKind::Invalid, message))
    }

    async fn find_difference(&self, loaded: LoadedContent, position: Position) -> Result<Option<String>> {
        let image = match loaded {
            LoadedContent::Metadata(Ok(delta)) => delta.apply(position, TimestampMs(0)),
            LoadedContent::Metadata(Err(error)) => {
                return Ok(Some(format!("the store has returned records that don't fit together ({error})")));
            }
            LoadedContent::Replicas { assigned, loaded } => {
                if count_missing_replicas(&assigned, &loaded) == 0 {
                    return Ok(None);
                }
                // A topic may have been deleted or reassigned since the count.
                let assigned = self.assigned_replicas.count_assigned_replicas().await?;
                let missing = count_missing_replicas(&assigned, &loaded);
                return Ok((missing > 0).then(|| format!("the copy lacks {missing} of the replicas in the store")));
            }
        };
        let comparison = self.projection.compare(&image, DIFFERENCES_NAMED).await?;
        let total = comparison.total();
        if total.compared == 0 && !image.is_free_of_cluster_metadata() {
            return Ok(Some("the store has compared nothing with the copy".to_owned()));
        }
        if total.divergent == 0 {
            return Ok(None);
        }
        let mut difference = format!("the store differs from the copy in {} of its entities", total.divergent);
        let names: Vec<_> = comparison.differences.iter().map(|differing| differing.entity.as_str()).collect();
        if !names.is_empty() {
            difference = format!("{difference} ({})", PrintableText(names.join(", ")));
        }
        Ok(Some(difference))
    }
}

fn count_missing_replicas(assigned: &ReplicasByBroker, loaded: &ReplicasByBroker) -> u64 {
    assigned.iter().map(|(broker, count)| count.saturating_sub(loaded.get(broker).copied().unwrap_or(0))).sum()
}

/// What a load has returned so far.
pub(crate) enum LoadedContent {
    /// All of it, or the first record that could not be replayed, for example a partition whose topic was missed.
    Metadata(Result<Box<MetadataDelta>, ReplayError>),
    /// How many replicas the store had before the load, and how many it has returned.
    Replicas { assigned: ReplicasByBroker, loaded: ReplicasByBroker },
}

impl LoadedContent {
    pub(crate) fn add(&mut self, records: &[VersionedRecord]) {
        match self {
            Self::Metadata(Ok(delta)) => {
                if let Err(error) = delta.replay_all(records) {
                    *self = Self::Metadata(Err(error));
                }
            }
            Self::Metadata(Err(_)) => {}
            Self::Replicas { loaded, .. } => {
                for versioned in records {
                    let MetadataRecord::Partition(partition) = &versioned.record else { continue };
                    for broker in &partition.replicas {
                        *loaded.entry(*broker).or_default() += 1;
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::leadership::LogExtent;

    use super::*;

    #[test]
    fn the_copy_follows_exactly_the_claim_of_a_log_that_has_copied_nothing() {
        let allowed = |expected: ExpectedContent| {
            [ClaimFollowUp::Copy, ClaimFollowUp::Resume, ClaimFollowUp::FullSync]
                .map(|next| check_claim_follow_up(&expected, next).is_ok())
        };
        assert_eq!(allowed(ExpectedContent::Nothing), [true, false, false]);
        assert_eq!(allowed(ExpectedContent::Log(LogExtent::default())), [false, true, true]);
        assert_eq!(allowed(ExpectedContent::LogOverruling(LogExtent::default())), [false, true, true]);
    }
}
