//! The state that brokers in one process share: which of them fetch, and the requests that all of them get.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use kafka_protocol::messages::BrokerId;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Semaphore;

use super::update_cache::UpdateCache;

/// Number of large requests that are read at the same time. A million partitions take 50 MB, and a hundred brokers
/// receive them at once.
const LARGE_AT_ONCE: usize = 4;

/// The epoch of a ZooKeeper-mode follower, which its leader does not know.
pub(super) const NO_EPOCH: i64 = -1;

#[derive(Debug)]
pub(super) struct StandInWorld {
    pub(super) hearsay: UpdateCache,
    pub(super) large: Semaphore,
    following: Mutex<Arc<BTreeMap<BrokerId, i64>>>,
    last_told: Mutex<Option<Instant>>,
}

impl Default for StandInWorld {
    fn default() -> Self {
        Self {
            hearsay: UpdateCache::default(),
            large: Semaphore::new(LARGE_AT_ONCE),
            following: Mutex::default(),
            last_told: Mutex::default(),
        }
    }
}

impl StandInWorld {
    fn lock(&self) -> MutexGuard<'_, Arc<BTreeMap<BrokerId, i64>>> {
        self.following.lock()
    }

    /// The brokers that currently fetch from their leaders, each with its epoch.
    pub(super) fn following(&self) -> Arc<BTreeMap<BrokerId, i64>> {
        Arc::clone(&self.lock())
    }

    /// A broker has taken in metadata from a controller, or from the log.
    pub(super) fn note_update(&self) {
        *self.last_told.lock() = Some(Instant::now());
    }

    pub(super) fn last_told(&self) -> Option<Instant> {
        *self.last_told.lock()
    }

    /// A broker starts to fetch.
    pub(super) fn note_following(&self, id: BrokerId, epoch: i64) {
        Arc::make_mut(&mut self.lock()).insert(id, epoch);
    }

    /// A broker stops fetching.
    pub(super) fn note_leaving(&self, id: BrokerId) {
        Arc::make_mut(&mut self.lock()).remove(&id);
    }
}
