//! The rollback table: from the content of ZooKeeper and of our log it decides how the controller role goes back to
//! the brokers.

use std::collections::BTreeSet;

use metadata_core::error::{Error, ErrorKind};
use metadata_core::id::{KRaftLeaderEpoch, NodeId, ZkControllerEpoch, ZkVersion};
use metadata_core::record::ZkMigrationState;
use metadata_core::rollback::{OwnLogState, RaisedEpoch, RollbackStartState};

use crate::claim::{
    ClaimRefusal, ObservedController, ObservedControllerEpoch, ObservedMarker, QuorumIdentity, SyncState, ZkFacts,
    check_in_log, check_own_marker,
};

/// The writes that a rollback consists of.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RollbackDecision {
    /// The state in which ZooKeeper was found.
    pub start_state: RollbackStartState,
    /// The new `/controller_epoch`, if it is raised.
    pub raise: Option<RaisedEpoch>,
    /// The version at which `/controller` is deleted.
    pub delete_controller: Option<ZkVersion>,
    /// The version at which `/migration` is deleted.
    pub delete_marker: Option<ZkVersion>,
    /// What is only half written in ZooKeeper. While this is set, the rollback must not be carried out.
    pub unfinished: Option<String>,
}

/// Why a rollback is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RollbackRefusal {
    /// The migration is finalized.
    #[error(
        "the migration is finalized (POST_MIGRATION): ZooKeeper is no longer updated, so rolling back would lose \
         every change made since then; it can't be rolled back"
    )]
    Finalized,
    /// The log belongs to a cluster that was never migrated.
    #[error(
        "the metadata log is in state {state} and holds metadata: it is not the log of a migration, so nothing can be \
         rolled back; check that this is the right data directory"
    )]
    NotAMigration {
        /// The migration state in the log.
        state: ZkMigrationState,
    },
    /// ZooKeeper was not written from this log, so a claim would be refused for the same reason.
    #[error(transparent)]
    NotOurs(ClaimRefusal),
    /// The role is held by a KRaft controller of another log, or by one of ours that is newer than this log.
    #[error(
        "/controller belongs to KRaft controller {holder} with epoch {holder_epoch}, and our log ({}) is in \
         epoch {own_epoch}: that controller is active in this ZooKeeper, so roll back with its data directory",
        voters(.ours)
    )]
    ForeignController {
        /// The controller that holds it.
        holder: NodeId,
        /// That controller's epoch.
        holder_epoch: KRaftLeaderEpoch,
        /// Our voters.
        ours: Vec<NodeId>,
        /// Our epoch.
        own_epoch: KRaftLeaderEpoch,
    },
    /// `/controller_epoch` does not exist.
    #[error(
        "/controller_epoch does not exist, so there is nothing to raise; the next controller would start at 1, below \
         the epochs in the partition states. Restore it with a number above {highest}, then run this again"
    )]
    NoControllerEpoch {
        /// The highest epoch found anywhere.
        highest: i64,
    },
    /// No epoch is left for the next controller.
    #[error(
        "/controller_epoch would have to be raised to {wanted}, but the next controller can only raise an epoch \
         between 0 and 2147483646; find out who wrote such an epoch into /controller_epoch or into a partition's \
         state, and correct it there"
    )]
    EpochOutOfRange {
        /// The epoch that it would need.
        wanted: i64,
    },
    /// Another controller was active while a change of ours was half written.
    #[error(
        "another controller has been active in ZooKeeper since this log was last written to it ({reason}), and \
         {unfinished}, which can't be finished now. Compare the most recently changed topics with the metadata log \
         (`dump-log`), repair them in ZooKeeper, then delete /migration by hand and run this again"
    )]
    GovernedElsewhere {
        /// The evidence for it, as shown to the operator.
        reason: String,
        /// What is only half written.
        unfinished: String,
    },
    /// A broker is registered, but no election took place.
    #[error(
        "broker {holder} is registered in /controller, but /controller_epoch is unchanged since our claim, so no \
         controller was elected: /controller was written by hand. Delete it, then run this again"
    )]
    NotElected {
        /// The broker that is registered.
        holder: NodeId,
    },
}

fn voters(ids: &[NodeId]) -> String {
    format!("voters {}", ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "))
}

impl RollbackRefusal {
    /// What the caller should do.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Finalized | Self::NotAMigration { .. } => ErrorKind::Unsupported,
            Self::NotOurs(refusal) => refusal.kind(),
            Self::ForeignController { .. }
            | Self::NoControllerEpoch { .. }
            | Self::EpochOutOfRange { .. }
            | Self::NotElected { .. } => ErrorKind::Invalid,
            Self::GovernedElsewhere { .. } => ErrorKind::GovernedElsewhere,
        }
    }
}

impl From<RollbackRefusal> for Error {
    fn from(refusal: RollbackRefusal) -> Self {
        Self::not_applied(refusal.kind(), refusal.to_string())
    }
}

/// The holder of `/controller`.
#[derive(Clone, Copy)]
enum RoleHolderKind {
    Vacant,
    Broker(ObservedController),
    Ours(ObservedController),
    Foreign(ObservedController, KRaftLeaderEpoch),
}

impl RoleHolderKind {
    fn of(observed: Option<ObservedController>, own: &OwnLogState, voters: &BTreeSet<NodeId>) -> Self {
        match observed {
            None => Self::Vacant,
            Some(holder) => match holder.kraft_epoch {
                None => Self::Broker(holder),
                Some(epoch) if voters.contains(&holder.id) && epoch <= own.epoch => Self::Ours(holder),
                Some(epoch) => Self::Foreign(holder, epoch),
            },
        }
    }
}

/// The inputs that all rows of the table at [`decide_rollback`] share.
struct RollbackTable<'a> {
    /// `/controller_epoch`, if it exists.
    epoch: Option<ObservedControllerEpoch>,
    /// The highest controller epoch of either kind, in ZooKeeper or in our log.
    highest: i64,
    own: &'a OwnLogState,
}

/// The controller epoch that ZooKeeper needs after a rollback, so that brokers accept its controller again. It is above
/// both the highest ZooKeeper epoch and the highest KRaft epoch that they may have seen.
///
/// # Errors
/// [`RollbackRefusal::EpochOutOfRange`] if there is no such epoch.
pub fn choose_rollback_epoch(
    zookeeper: Option<ZkControllerEpoch>,
    kraft: Option<KRaftLeaderEpoch>,
) -> Result<ZkControllerEpoch, RollbackRefusal> {
    raise_above(find_highest_epoch(zookeeper, kraft))
}

fn find_highest_epoch(zookeeper: Option<ZkControllerEpoch>, kraft: Option<KRaftLeaderEpoch>) -> i64 {
    zookeeper.map(|epoch| epoch.0).max(kraft.map(|epoch| epoch.0)).unwrap_or_default().into()
}

fn raise_above(highest: i64) -> Result<ZkControllerEpoch, RollbackRefusal> {
    let wanted = highest + 1;
    let raised = i32::try_from(wanted).ok().filter(|raised| (0..i32::MAX).contains(raised));
    raised.map(ZkControllerEpoch).ok_or(RollbackRefusal::EpochOutOfRange { wanted })
}

/// Decides a rollback. `partition_epoch_max` is the highest controller epoch in a partition's state.
///
/// "Ours" is a KRaft registration of one of our voters that is not newer than our log. The same table serves for taking
/// the role back from Kafka's own controllers. Their marker has no log id and no version of `/controller_epoch`, and
/// counts as completely written; `/controller` then shows whether a broker is the active controller. The first row that
/// fits decides:
///
/// | log | `/migration` | `/controller` | `/controller_epoch` | decision |
/// | --- | --- | --- | --- | --- |
/// | POST_MIGRATION | any | any | any | refuse: finalized |
/// | has metadata and no migration | any | any | any | refuse: not of a migration |
/// | sealed | none, or not ours | any | any | given back |
/// | any | of another quorum, or not written by us | any | any | refuse: foreign marker |
/// | any | ours | our own id, newer than our log | any | refuse: the log is an old copy |
/// | any | any | KRaft, not ours | any | refuse: another log's controller |
/// | any | none | ours | absent | refuse: no epoch to raise |
/// | any | none | ours | any | delete `/controller`, raise |
/// | MIGRATION | none | absent | below a partition's | raise |
/// | MIGRATION | none | absent, or a broker's | any | given back |
/// | any other | none | absent, or a broker's | any | nothing taken |
/// | any other | ours, something written | any | any | refuse: the marker is ahead of the log |
/// | MIGRATION | ours, not in our log | any | any | refuse: the marker is ahead of the log |
/// | any | ours | any | absent | refuse: no epoch to raise |
/// | any | ours | a broker's | as the marker says | refuse: governed elsewhere |
/// | any | ours | ours, or absent | as the marker says | delete both, raise; first finish what is half written |
/// | any | ours, half written | any | other version | refuse: governed elsewhere |
/// | any | ours, whole | a broker's | other version | delete the marker |
/// | any | ours, whole | ours, or absent | other version | delete both, raise |
///
/// If the role is held in state MIGRATION, the caller first pauses the write chain at the end of a batch, and decides
/// again with that position. The new epoch is above all epochs in partition states and in our log, but low enough that
/// a controller can still be elected.
///
/// # Errors
/// The refusal in the first row that matches.
pub fn decide_rollback(
    facts: &ZkFacts,
    partition_epoch_max: Option<ZkControllerEpoch>,
    own: &OwnLogState,
    quorum: &QuorumIdentity,
    voters: &BTreeSet<NodeId>,
) -> Result<RollbackDecision, RollbackRefusal> {
    match own.state {
        ZkMigrationState::PostMigration => return Err(RollbackRefusal::Finalized),
        ZkMigrationState::None if own.empty => {}
        state @ (ZkMigrationState::None | ZkMigrationState::Zk) => {
            return Err(RollbackRefusal::NotAMigration { state });
        }
        ZkMigrationState::PreMigration | ZkMigrationState::Migration => {}
    }

    let holder = RoleHolderKind::of(facts.controller, own, voters);
    let marker_check = facts.marker.as_ref().map(|marker| match marker.quorum {
        None if quorum.is_apache_kafka() => Ok(()),
        _ => check_own_marker(marker, quorum),
    });

    // A later migration may use the same node ids with another log. So once our log is sealed, only our own marker
    // proves that anything in ZooKeeper is still ours.
    if own.sealed && !matches!(marker_check, Some(Ok(()))) {
        return Ok(RollbackDecision::nothing(RollbackStartState::RolledBack));
    }
    if let Some(Err(foreign)) = marker_check {
        return Err(RollbackRefusal::NotOurs(foreign));
    }
    if let RoleHolderKind::Foreign(holder, holder_epoch) = holder {
        return Err(foreign_controller(holder.id, holder_epoch, facts.marker.is_some(), own, voters));
    }

    let highest = find_highest_epoch(
        facts.controller_epoch.map(|observed| observed.epoch).max(partition_epoch_max),
        facts.controller.and_then(|controller| controller.kraft_epoch).max(Some(own.epoch)),
    );
    let table = RollbackTable { epoch: facts.controller_epoch, highest, own };
    match &facts.marker {
        None => table.without_marker(holder, partition_epoch_max),
        Some(marker) => table.with_marker(marker, holder),
    }
}

/// The refusal for a `/controller` that is held by a KRaft controller of another quorum, or by one that is newer than
/// our log.
fn foreign_controller(
    id: NodeId,
    holder_epoch: KRaftLeaderEpoch,
    marker_is_ours: bool,
    own: &OwnLogState,
    voters: &BTreeSet<NodeId>,
) -> RollbackRefusal {
    if marker_is_ours && voters.contains(&id) {
        return RollbackRefusal::NotOurs(ClaimRefusal::OldCopy { id, holder_epoch, own_epoch: own.epoch });
    }
    let ours = voters.iter().copied().collect();
    RollbackRefusal::ForeignController { holder: id, holder_epoch, ours, own_epoch: own.epoch }
}

impl RollbackDecision {
    /// A decision to write nothing.
    fn nothing(start_state: RollbackStartState) -> Self {
        Self { start_state, raise: None, delete_controller: None, delete_marker: None, unfinished: None }
    }
}

impl RollbackTable<'_> {
    /// The rows of the table in which `/migration` does not exist.
    fn without_marker(
        &self,
        holder: RoleHolderKind,
        partition_epoch_max: Option<ZkControllerEpoch>,
    ) -> Result<RollbackDecision, RollbackRefusal> {
        let is_migrating = self.own.state == ZkMigrationState::Migration;
        let is_epoch_too_low =
            self.epoch.is_some_and(|observed| partition_epoch_max.is_some_and(|highest| highest > observed.epoch));
        match holder {
            RoleHolderKind::Ours(holder) => Ok(RollbackDecision {
                raise: Some(self.raise()?),
                delete_controller: Some(holder.zk_version),
                unfinished: self.without_position(),
                ..RollbackDecision::nothing(RollbackStartState::ControllerLeft)
            }),
            RoleHolderKind::Vacant if is_migrating && is_epoch_too_low => Ok(RollbackDecision {
                raise: Some(self.raise()?),
                ..RollbackDecision::nothing(RollbackStartState::EpochTooLow)
            }),
            _ if is_migrating => Ok(RollbackDecision::nothing(RollbackStartState::RolledBack)),
            _ => Ok(RollbackDecision::nothing(RollbackStartState::NothingTaken)),
        }
    }

    /// The rows of the table in which `/migration` is ours.
    fn with_marker(
        &self,
        marker: &ObservedMarker,
        holder: RoleHolderKind,
    ) -> Result<RollbackDecision, RollbackRefusal> {
        let is_migrating = self.own.state == ZkMigrationState::Migration;
        if !is_migrating && marker.copy_is_complete() {
            let reason = "but this log has copied nothing yet".to_owned();
            return Err(RollbackRefusal::NotOurs(ClaimRefusal::AheadOfLog { marker: marker.position, reason }));
        }
        if is_migrating {
            check_in_log(marker, &self.own.extent).map_err(RollbackRefusal::NotOurs)?;
        }
        let Some(epoch) = self.epoch else {
            return Err(RollbackRefusal::NoControllerEpoch { highest: self.highest });
        };

        let start_state = if is_migrating { RollbackStartState::Migrating } else { RollbackStartState::RoleHeld };
        let marker_deletion =
            RollbackDecision { delete_marker: Some(marker.zk_version), ..RollbackDecision::nothing(start_state) };
        let our_controller_version = match holder {
            RoleHolderKind::Ours(holder) => Some(holder.zk_version),
            _ => None,
        };
        let unfinished =
            if is_migrating && marker.quorum.is_some() { self.describe_partial_write(marker) } else { None };

        // Our marker records the version of `/controller_epoch` after the claim. Kafka's marker does not, so there the
        // claim holds as long as one of the quorum's voters is registered.
        let claim_holds = match (marker.quorum.is_some(), marker.epoch_zk_version) {
            (true, claimed) => claimed == Some(epoch.zk_version),
            (false, _) => our_controller_version.is_some(),
        };
        if claim_holds {
            if let RoleHolderKind::Broker(holder) = holder {
                return Err(RollbackRefusal::NotElected { holder: holder.id });
            }
            return Ok(RollbackDecision {
                raise: Some(self.raise()?),
                delete_controller: our_controller_version,
                unfinished,
                ..marker_deletion
            });
        }

        // Our claim no longer holds, so another controller may have been active since.
        if let Some(unfinished) = unfinished {
            let reason = marker.describe_epoch_change(epoch.zk_version);
            return Err(RollbackRefusal::GovernedElsewhere { reason, unfinished });
        }
        let raise = match holder {
            // A broker is the active controller. Raising the epoch would fence it, because each of its writes checks
            // the version of `/controller_epoch`.
            RoleHolderKind::Broker(_) => None,
            _ => Some(self.raise()?),
        };
        Ok(RollbackDecision {
            start_state: RollbackStartState::MarkerLeft,
            raise,
            delete_controller: our_controller_version,
            ..marker_deletion
        })
    }

    /// Describes what is only half written in ZooKeeper; `None` if nothing is.
    ///
    /// If dual-write is paused, its position counts instead of the marker's sync state. That is because the writer
    /// leaves out entities that are too large to send, and the marker then shows a running sync for as long as they
    /// exist.
    fn describe_partial_write(&self, marker: &ObservedMarker) -> Option<String> {
        if let Some(end) = marker.batch_end {
            return Some(format!(
                "{} ops of the batch up to offset {end} are written, but not all of them",
                marker.next_op
            ));
        }

        if let Some(paused_at) = self.own.drained {
            if paused_at == marker.position {
                return None;
            }
            return Some(format!("dual-write is paused at {paused_at}, but /migration is at {}", marker.position));
        }

        // The first full sync leaves the marker at the start until it ends, so the position does not show whether it
        // has begun.
        if marker.sync != SyncState::Done {
            return Some("a full sync is unfinished or still has to run".to_owned());
        }
        None
    }

    /// Why a rollback without a marker must wait: until dual-write is paused, nothing shows how far ZooKeeper was
    /// written.
    fn without_position(&self) -> Option<String> {
        if self.own.state == ZkMigrationState::Migration && self.own.drained.is_none() {
            return Some("/migration is gone, so it is unknown how far ZooKeeper was written".to_owned());
        }
        None
    }

    /// The write that raises `/controller_epoch` above every epoch that brokers may have seen.
    fn raise(&self) -> Result<RaisedEpoch, RollbackRefusal> {
        let epoch = self.epoch.ok_or(RollbackRefusal::NoControllerEpoch { highest: self.highest })?;
        Ok(RaisedEpoch { present: epoch.epoch, zk_version: epoch.zk_version, raised: raise_above(self.highest)? })
    }
}

#[cfg(test)]
mod tests;
