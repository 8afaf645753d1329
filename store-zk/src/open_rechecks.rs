//! The rechecks that are under way, which get the settings that are read for the log.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use znodes::project::ProjectedEntity;
use znodes::znode::Znode;

/// The settings of the entities of one recheck, as they were last read for the log; `None` until they are.
pub(crate) type FollowedSettings = Mutex<BTreeMap<ProjectedEntity, Option<BTreeMap<String, Znode>>>>;

/// The rechecks that have begun and not finished.
#[derive(Default)]
pub(crate) struct OpenRechecks(Mutex<Vec<Weak<FollowedSettings>>>);

impl OpenRechecks {
    /// Gives them the settings that were read for the log.
    pub(crate) fn note_read(&self, entity: &ProjectedEntity, settings: &BTreeMap<String, Znode>) {
        for followed in self.0.lock().iter().filter_map(Weak::upgrade) {
            if let Some(last_read) = followed.lock().get_mut(entity) {
                *last_read = Some(settings.clone());
            }
        }
    }

    pub(crate) fn add(&self, followed: &Arc<FollowedSettings>) {
        let mut open = self.0.lock();
        open.retain(|other| other.strong_count() > 0);
        open.push(Arc::downgrade(followed));
    }
}
