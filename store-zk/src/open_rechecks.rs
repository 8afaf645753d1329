//! Tracks the rechecks that are under way (see `recheck.rs`), so that the write chain can give each a copy of the
//! settings that it reads for the log.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use znodes::project::ProjectedEntity;
use znodes::znode::Znode;

/// For each entity of one recheck, its settings as the chain last read them for the log; `None` if the chain has not
/// read them yet.
pub(crate) type FollowedSettings = Mutex<BTreeMap<ProjectedEntity, Option<BTreeMap<String, Znode>>>>;

/// The rechecks that have begun and not finished.
#[derive(Default)]
pub(crate) struct OpenRechecks(Mutex<Vec<Weak<FollowedSettings>>>);

impl OpenRechecks {
    /// Stores the settings that were just read in every open recheck that includes `entity`.
    pub(crate) fn note_read(&self, entity: &ProjectedEntity, settings: &BTreeMap<String, Znode>) {
        for followed in self.0.lock().iter().filter_map(Weak::upgrade) {
            if let Some(last_read) = followed.lock().get_mut(entity) {
                *last_read = Some(settings.clone());
            }
        }
    }

    /// Registers a recheck, and forgets those that have been dropped.
    pub(crate) fn add(&self, followed: &Arc<FollowedSettings>) {
        let mut open = self.0.lock();
        open.retain(|other| other.strong_count() > 0);
        open.push(Arc::downgrade(followed));
    }
}
