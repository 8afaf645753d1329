//! The status of the migration.

use std::collections::BTreeMap;

use broker_registry::ReadinessAssessment;
use metadata_core::brokers::BrokerPresence;
use metadata_core::controllers::ControllerAnnouncement;
use metadata_core::id::{NodeId, Position};
use metadata_core::image::MetadataImage;
use metadata_core::leadership::KraftLeadership;
use metadata_core::record::ZkMigrationState;
use metadata_core::store::{ClaimGrant, SyncReport};
use tokio::time::Instant;

use crate::authority::LeaderAuthority;
use crate::copy::CopyProgress;
use crate::driver::{DriverDecision, DriverState};
use crate::dual_write::DualWriteProgress;
use crate::registrar::RegistrarReport;
use crate::wait_cause::{WaitCause, WaitReasons};

/// The state of the migration at one moment. Published on every change; a reader sees the newest.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct MigrationStatus {
    /// The driver's state.
    pub state: DriverState,
    /// Since when the driver has been in this state.
    pub since: Instant,
    /// The last decision under this leadership; `None` before the first.
    #[doc(hidden)]
    pub decision: Option<DriverDecision>,
    /// The migration state in the log.
    pub log_state: ZkMigrationState,
    /// End of the committed log (exclusive).
    pub log_end: Position,
    /// The store's last known position: as of the last claim, sync or acknowledged batch of this process.
    pub store_position: Option<Position>,
    /// This controller's leadership, while it leads.
    pub leadership: Option<KraftLeadership>,
    /// Whether the leader may serve brokers. It is always assumed unless the log is in state MIGRATION.
    #[doc(hidden)]
    pub authority: LeaderAuthority,
    /// Whether the brokers' own controller is known to be deposed, even if this leader has no claim at the moment.
    pub holds_role: bool,
    /// The present claim of ZooKeeper.
    #[doc(hidden)]
    pub claimed: Option<ClaimGrant>,
    /// Why the migration is waiting; `None` while it makes progress.
    pub reason: Option<WaitReasons>,
    /// `reason` again, with the time since when the migration waits, and that of its next attempt.
    #[doc(hidden)]
    pub waiting: Option<WaitCause>,
    /// What an operator should fix although the migration goes on, a sentence each.
    pub warnings: Vec<String>,
    /// The kind of the failure in `reason`; `None` when the reason is a finding, not a failure.
    pub blocked_by: Option<metadata_core::error::ErrorKind>,
    /// Failures in a row.
    #[doc(hidden)]
    pub attempt: u32,
    /// When the migration is finalized automatically because no controller has the flag; `None` unless that is
    /// announced.
    #[doc(hidden)]
    pub finalizes_at: Option<Instant>,
    /// The last copy of this process.
    pub copy: CopyProgress,
    /// The last full sync of this process.
    pub sync: Option<SyncReport>,
    /// The progress of dual-write since it began.
    pub dual_write: DualWriteProgress,
    /// The brokers in `/brokers/ids`.
    pub brokers: BTreeMap<NodeId, BrokerPresence>,
    /// The state of each broker, judged by everything that is known of it; `None` while the brokers are unknown.
    #[doc(hidden)]
    pub assessment: Option<ReadinessAssessment>,
    /// What the registrar has done under this leadership, and which brokers it keeps out; `None` without a registrar.
    #[doc(hidden)]
    pub registrar: Option<RegistrarReport>,
    /// The voters of the quorum, each with its announcement; empty while they are unknown.
    #[doc(hidden)]
    pub voters: BTreeMap<NodeId, Option<ControllerAnnouncement>>,
    /// Live brokers that have had no controller since we took the role, whether or not we can write now.
    pub unserved: Vec<NodeId>,
    /// Whether this controller serves brokers in ZooKeeper mode, so that it is worth waiting for them.
    #[doc(hidden)]
    pub serves_brokers: bool,
}

impl MigrationStatus {
    /// Whether the copy begins, or goes on, only once the takeover is ordered.
    pub fn awaits_takeover(&self) -> bool {
        self.reason.as_ref().is_some_and(|reason| reason.awaits_takeover)
    }

    /// The status of a migration that has not begun to run.
    pub(crate) fn first(image: &MetadataImage, now: Instant) -> Self {
        Self {
            state: DriverState::Inactive,
            since: now,
            decision: None,
            log_state: image.zk_migration_state(),
            log_end: image.position(),
            store_position: None,
            leadership: None,
            authority: LeaderAuthority::Unchecked,
            claimed: None,
            reason: None,
            waiting: None,
            warnings: Vec::new(),
            blocked_by: None,
            attempt: 0,
            finalizes_at: None,
            copy: CopyProgress::default(),
            sync: None,
            dual_write: DualWriteProgress::default(),
            brokers: BTreeMap::new(),
            assessment: None,
            registrar: None,
            voters: BTreeMap::new(),
            unserved: Vec::new(),
            serves_brokers: false,
            holds_role: false,
        }
    }

    /// How many records of the log ZooKeeper lacks. It is available once everything is copied, whatever the driver is
    /// doing, even while it can't write. `None` while ZooKeeper's position is unknown, as on every follower, because
    /// the leader keeps writing.
    pub fn lag_records(&self) -> Option<i64> {
        if self.leadership.is_none() || self.log_state != ZkMigrationState::Migration {
            return None;
        }
        let position = self.store_position?;
        Some((self.log_end.end_offset.0 - position.end_offset.0).max(0))
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::id::{KRaftLeaderEpoch, Offset};

    use super::*;

    #[tokio::test]
    #[expect(clippy::disallowed_methods, reason = "a status says since when it is so, which matters to no case here")]
    async fn a_controller_that_no_longer_leads_does_not_know_how_far_zookeeper_is() {
        let at = |end_offset| Position { end_offset: Offset(end_offset), epoch: KRaftLeaderEpoch(1) };
        let leadership = Some(KraftLeadership { id: NodeId(1), epoch: KRaftLeaderEpoch(1) });
        let mut status = MigrationStatus::first(&MetadataImage::empty(), Instant::now());
        status.log_state = ZkMigrationState::Migration;
        status.log_end = at(9);
        status.store_position = Some(at(4));
        for (leadership, lag) in [(leadership, Some(5)), (None, None)] {
            status.leadership = leadership;
            assert_eq!(status.lag_records(), lag);
        }
    }
}
