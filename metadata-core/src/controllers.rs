//! The port that reports what the controllers of the quorum announce about themselves.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use async_trait::async_trait;

use crate::error::Result;
use crate::id::{BrokerEpoch, NodeId, Offset, ZkControllerEpoch};
use crate::metadata_version::MetadataVersionRange;

/// A digest of the ZooKeeper settings of a controller. Two controllers that would run the migration against different
/// ZooKeepers, or with different settings, have different digests.
///
/// It is sent to other controllers and printed in reports, so it must not be made of secrets: a short password could be
/// guessed from its digest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ZooKeeperFingerprint([u8; 32]);

impl ZooKeeperFingerprint {
    /// The fingerprint with this digest. All controllers must compute it in the same way.
    #[doc(hidden)]
    pub const fn of_digest(digest: [u8; 32]) -> Self {
        Self(digest)
    }

    /// The digest.
    #[doc(hidden)]
    pub const fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

impl fmt::Display for ZooKeeperFingerprint {
    /// The first eight digits: enough to see that two differ.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [a, b, c, d, ..] = self.0;
        write!(f, "{:08x}", u32::from_be_bytes([a, b, c, d]))
    }
}

impl fmt::Debug for ZooKeeperFingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// What a controller announces about itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ControllerAnnouncement {
    /// Whether it was started with `zookeeper.metadata.migration.enable`.
    pub migration_enabled: bool,
    /// The levels of `metadata.version` that it supports.
    pub metadata_versions: MetadataVersionRange,
    /// Its ZooKeeper settings; `None` if it has none or does not announce them (Kafka's controllers don't).
    pub zookeeper_fingerprint: Option<ZooKeeperFingerprint>,
    /// Whether it reached ZooKeeper at the last attempt; `None` if it has not tried or does not announce it.
    pub zookeeper_reachable: Option<bool>,
    /// The settings that would affect its decisions as the leader, such as `num.partitions`. They are normalized, and
    /// leave out secrets and settings that have their default value.
    pub settings: BTreeMap<String, String>,
}

/// How far brokers in ZooKeeper mode have acknowledged the active controller's requests.
#[derive(Debug, Clone, PartialEq, Eq)]
#[doc(hidden)]
pub struct PropagationProgress {
    /// The ZooKeeper controller epoch under which the requests were sent.
    pub zk_epoch: ZkControllerEpoch,
    /// For each broker: the epoch of its registration, and the offset up to which it has acknowledged changes (exclusive).
    pub brokers: BTreeMap<NodeId, (BrokerEpoch, Offset)>,
}

/// Informs the other controllers of changes while this one runs.
#[doc(hidden)]
pub trait PeerAnnouncer: Send + Sync {
    /// Announces whether this controller reaches ZooKeeper.
    fn announce_zookeeper_reachable(&self, reachable: bool);

    /// Announces how far brokers have acknowledged this controller's requests, so that the next active controller can
    /// send them only what they lack.
    fn announce_progress(&self, progress: PropagationProgress) {
        let _ = progress;
    }

    /// The last progress that this controller has received from the previous active controller. It may be outdated,
    /// because brokers may have acknowledged more since.
    fn previous_leader_progress(&self) -> Option<PropagationProgress> {
        None
    }
}

/// A stream of what the voters announce.
#[async_trait]
pub trait ControllerWatch: Send {
    /// Every voter of the quorum, including this process, with its announcement: at once on the first call, then after
    /// each change. A voter that has announced nothing, or can't be reached, is listed with `None`, which counts as not
    /// ready. The voters are those of the log itself, never a list in a configuration. States in between may be
    /// skipped; the last one never is. Dropping the future before it resolves loses nothing.
    ///
    /// Kafka: `QuorumFeatures.reasonAllControllersZkMigrationNotReady`, which uses a static list that may be empty.
    ///
    /// # Errors
    /// `Unavailable`; calling again continues, starting with the present state.
    async fn next_announcements(&mut self) -> Result<BTreeMap<NodeId, Option<ControllerAnnouncement>>>;

    /// Where this controller makes its own announcements; `None` if there is no other controller to receive them, as in
    /// a quorum of one.
    #[doc(hidden)]
    fn announcer(&self) -> Option<Arc<dyn PeerAnnouncer>> {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fingerprint_is_shown_short_and_compared_whole() {
        let mut digest = [0; 32];
        digest[0] = 0xab;
        let one = ZooKeeperFingerprint::of_digest(digest);
        digest[31] = 1;
        let other = ZooKeeperFingerprint::of_digest(digest);
        assert_eq!((one.to_string(), format!("{other:?}")), ("ab000000".into(), "ab000000".into()));
        assert_ne!(one, other);
    }
}
