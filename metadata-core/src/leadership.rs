//! Proof of the right to write. A writer can't be created without it. What really keeps others out is the check that
//! the server makes on each write; these types only make it hard to forget that check.

use std::collections::BTreeMap;

use crate::id::{KRaftLeaderEpoch, NodeId, TimestampMs, ZkControllerEpoch, ZkVersion};

/// The leadership of the metadata quorum, as observed from the log: node `id` leads in `epoch`, and the log has
/// applied the first entry of that epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct KraftLeadership {
    /// The active controller.
    pub id: NodeId,
    /// Its epoch: Raft's term.
    pub epoch: KRaftLeaderEpoch,
}

/// The claimed ZooKeeper controller role: the state of `/controller_epoch` after our claim.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[doc(hidden)]
pub struct ZkClaim {
    /// The text of `/controller_epoch`: used in partition states and in requests to ZooKeeper-mode brokers.
    pub epoch: ZkControllerEpoch,
    /// The znode's version. Every write checks it, so that writes of a deposed controller fail.
    pub epoch_zk_version: ZkVersion,
}

/// The highest epoch and position that ZooKeeper is known to have confirmed. Neither ever decreases in ZooKeeper,
/// unless it is restored from a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[doc(hidden)]
pub struct ZkWatermark {
    /// The highest value of `/controller_epoch` after a claim.
    pub epoch: ZkControllerEpoch,
    /// The highest position of the marker (exclusive end).
    pub end_offset: crate::id::Offset,
}

impl ZkWatermark {
    /// Raises each number of `known` to at least this one's. Returns whether that changed anything.
    pub fn raise(self, known: &mut Option<Self>) -> bool {
        let other = known.unwrap_or(self);
        let raised = Self { epoch: self.epoch.max(other.epoch), end_offset: self.end_offset.max(other.end_offset) };
        known.replace(raised) != Some(raised)
    }
}

/// What makes a store refuse the writes of earlier leaders.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum StoreFence {
    /// ZooKeeper's version check of `/controller_epoch`.
    #[doc(hidden)]
    ZooKeeper(ZkClaim),
    /// What another store checks, as a number that only it understands, for example a lease, a revision, or the version
    /// of a row.
    Token(u128),
}

/// The right to write to a store: the leadership of the quorum, and the fence that the store returned for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct StoreLeadership {
    /// The leadership of the quorum.
    pub kraft: KraftLeadership,
    /// What fences the leader's predecessors in this store.
    pub fence: StoreFence,
}

/// What a candidate for leadership of a store knows from its own log. The store compares this with its own state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExpectedContent {
    /// Nothing was copied yet (log state PRE_MIGRATION). A store that was already written from a log is refused,
    /// because that must have been another log.
    Nothing,
    /// The log has the metadata (log state MIGRATION) and ends as given. A store that is ahead of it, or on another
    /// branch of it, is refused.
    Log(LogExtent),
    /// As [`ExpectedContent::Log`], but with the operator's permission to claim a store in which another controller was active
    /// since. The full sync that follows reports that controller's leaders, ISRs and new topics as
    /// [`ahead`](crate::store::SyncReport::ahead), and discards its other changes.
    LogOverruling(LogExtent),
}

impl ExpectedContent {
    /// The extent of the log, if it has the metadata.
    pub fn extent(&self) -> Option<&LogExtent> {
        match self {
            Self::Nothing => None,
            Self::Log(extent) | Self::LogOverruling(extent) => Some(extent),
        }
    }

    /// Drops the operator's permission to overrule, which applies only to the first claim.
    #[must_use]
    #[doc(hidden)]
    pub fn without_overruling(self) -> Self {
        match self {
            Self::LogOverruling(extent) => Self::Log(extent),
            other => other,
        }
    }
}

/// The epochs of a log and where it ends; Kafka's `leader-epoch-checkpoint` as a value.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LogExtent {
    /// Each epoch with the offset of its first record (inclusive), ascending.
    pub epochs: Vec<(KRaftLeaderEpoch, crate::id::Offset)>,
    /// End of the committed log: exclusive.
    pub end_offset: crate::id::Offset,
    /// When epochs began: the time in the LeaderChange record that each starts with. If two copies of one log both
    /// continued, they have the same epochs and can be distinguished only by this. An epoch is missing if the log does
    /// not reach back to that record; a log that keeps no such times leaves this empty.
    pub epoch_start_times: BTreeMap<KRaftLeaderEpoch, TimestampMs>,
}

impl LogExtent {
    /// The epoch of the record at `offset` (inclusive), or `None` past the end or before the first epoch.
    pub fn epoch_at(&self, offset: crate::id::Offset) -> Option<KRaftLeaderEpoch> {
        if offset >= self.end_offset {
            return None;
        }
        self.epochs.iter().rev().find(|(_, start)| *start <= offset).map(|(epoch, _)| *epoch)
    }
}

/// What must follow a successful claim.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClaimFollowUp {
    /// The store was never written from a log: copy its metadata into the log.
    Copy,
    /// Continue with the changes after the store's position. A batch may be half written, which the writer handles.
    Resume,
    /// The store can't be resumed: make it equal to the image with
    /// [`full_sync`](crate::store::StoreWriter::full_sync) before any change is submitted.
    FullSync,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::Offset;

    #[test]
    fn the_epoch_at_an_offset_is_the_last_one_that_started_there_or_before() {
        let extent = LogExtent {
            epochs: vec![(KRaftLeaderEpoch(1), Offset(0)), (KRaftLeaderEpoch(4), Offset(10))],
            end_offset: Offset(20),
            ..LogExtent::default()
        };
        assert_eq!(extent.epoch_at(Offset(0)), Some(KRaftLeaderEpoch(1)));
        assert_eq!(extent.epoch_at(Offset(9)), Some(KRaftLeaderEpoch(1)));
        assert_eq!(extent.epoch_at(Offset(10)), Some(KRaftLeaderEpoch(4)));
        assert_eq!(extent.epoch_at(Offset(19)), Some(KRaftLeaderEpoch(4)));
        assert_eq!(extent.epoch_at(Offset(20)), None);
    }
}
