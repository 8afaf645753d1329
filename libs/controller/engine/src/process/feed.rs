//! The feed of a controller's committed changes.

use std::sync::Arc;

use kafka_config::definitions::is_sensitive;
use migration::feed::ChangeFeed;
use store_kraft::QuorumLog;

use super::Controller;

impl Controller {
    /// The committed changes from `offset` (inclusive) on, whether this controller leads or not. The feed does not keep the
    /// controller alive, and ends when it stops.
    pub fn changes_from(&self, offset: i64) -> ChangeFeed {
        ChangeFeed::new(Arc::<dyn QuorumLog>::downgrade(&self.log), offset).hiding_configs(is_sensitive)
    }
}
