//! The port that compares a projection of the log, entity by entity, with what it should contain.

use std::collections::BTreeMap;

use async_trait::async_trait;

use crate::error::Result;
use crate::image::MetadataImage;

/// Counts of one family of entities.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct FamilyCounts {
    /// Entities whose content was compared.
    pub compared: u64,
    /// How many of these had a part that may differ and was excluded from the comparison.
    pub masked: u64,
    /// Entities that do not belong to the projection and were not compared, for example notifications.
    pub ignored: u64,
    /// Entities that differ, are missing, or should not be there.
    pub divergent: u64,
}

/// One entity that differs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EntityDifference {
    /// Its name in the store, for example the path of a znode.
    pub entity: String,
    /// The expected value, with secrets redacted; `None` if the entity should not exist.
    pub expected: Option<String>,
    /// The value found, with secrets redacted; `None` if the entity is missing.
    pub actual: Option<String>,
}

/// The result of a comparison. "Divergent 0" is meaningless without the other counts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StoreComparison {
    /// Counts by family.
    pub families: BTreeMap<String, FamilyCounts>,
    /// The first differences, in the order of their paths; at most the limit asked for.
    pub differences: Vec<EntityDifference>,
    /// Paths under the roots that are not understood, and were therefore not compared.
    pub unknown: Vec<String>,
    /// Paths of requests that a tool has left in the store for its controller, and that are not carried out.
    pub ignored_requests: Vec<String>,
}

impl StoreComparison {
    /// The counts of all families together.
    pub fn total(&self) -> FamilyCounts {
        self.families.values().fold(FamilyCounts::default(), |sum, family| FamilyCounts {
            compared: sum.compared + family.compared,
            masked: sum.masked + family.masked,
            ignored: sum.ignored + family.ignored,
            divergent: sum.divergent + family.divergent,
        })
    }
}

/// A store whose content is determined by the image.
#[async_trait]
pub trait StoreProjection: Send + Sync {
    /// Walks **everything** under the projection's roots and compares it with `image`. Reads only. At most
    /// `differences_max` differences are listed; all are counted. A migration is not finalized after a comparison that
    /// has counted nothing as compared, unless the image is empty.
    ///
    /// An image that was built from the store's own load must compare as equal, even before the first full sync. That
    /// is how a migration confirms its copy. Only [ZooKeeper](crate::store::StoreCapability::checks_loads) is exempt.
    ///
    /// # Errors
    /// `Unavailable`, `Unauthorized`. A malformed entity is a difference, not an error.
    async fn compare(&self, image: &MetadataImage, differences_max: usize) -> Result<StoreComparison>;
}
