//! The claim table: from the content of three znodes and of our log it decides whether this controller may claim
//! ZooKeeper.

use std::collections::BTreeSet;

use metadata_core::error::{Error, ErrorKind};
use metadata_core::id::{KRaftLeaderEpoch, NodeId, Offset, Position, TimestampMs, ZkControllerEpoch, ZkVersion};
use metadata_core::leadership::{ClaimFollowUp, ExpectedContent, KraftLeadership};

/// The content of `/controller_epoch`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ObservedControllerEpoch {
    /// The epoch in its data.
    pub epoch: ZkControllerEpoch,
    /// The znode's version, which fences older controllers.
    pub zk_version: ZkVersion,
}

/// The content of `/controller`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ObservedController {
    /// The broker or controller that is registered.
    pub id: NodeId,
    /// The KRaft epoch of the registration; `None` for a broker, whose registration has -1 or no epoch.
    pub kraft_epoch: Option<KRaftLeaderEpoch>,
    /// The znode's version.
    pub zk_version: ZkVersion,
}

/// Identifies the quorum that wrote a marker, by its cluster and its log. A log that is formatted again gets a new
/// identity.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct QuorumIdentity {
    /// Kafka's cluster id.
    pub cluster_id: String,
    /// The identity of the log, created when it was formatted; empty for Kafka's own controllers.
    pub log_id: String,
}

impl QuorumIdentity {
    /// The identity of Kafka's own controllers, whose marker has no log id. Only a rollback uses it, never a claim.
    #[doc(hidden)]
    pub fn for_apache_kafka(cluster_id: &str) -> Self {
        Self { cluster_id: cluster_id.to_owned(), log_id: String::new() }
    }

    /// Whether this stands for Kafka's own controllers.
    #[doc(hidden)]
    pub fn is_apache_kafka(&self) -> bool {
        self.log_id.is_empty()
    }
}

/// Whether ZooKeeper's content is known to match the marker's position.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum SyncState {
    /// The log is a copy of ZooKeeper's content, and nothing has been written back to ZooKeeper since the copy. So any
    /// difference comes from other writers.
    Copied,
    /// A full sync is unfinished or has never run, or something was left out because it was too large for a request.
    Running,
    /// Like [`Self::Running`], but ZooKeeper also has changes by another controller, which the log has yet to take
    /// over.
    Overruling,
    /// The content matches the position, plus the first ops of the batch in progress.
    Done,
}

/// The last writer of a marker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MarkerWriter {
    /// The controller's id.
    pub id: NodeId,
    /// Its epoch.
    pub epoch: KRaftLeaderEpoch,
    /// When that epoch began in its log; `None` if its log did not show it.
    pub began: Option<TimestampMs>,
}

/// The content of `/migration`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObservedMarker {
    /// The znode's version.
    pub zk_version: ZkVersion,
    /// The quorum that wrote it; `None` for a marker of Kafka's own controllers.
    pub quorum: Option<QuorumIdentity>,
    /// The controller that wrote it last, if the marker names it.
    pub writer: Option<MarkerWriter>,
    /// End of the last batch that was written to ZooKeeper completely (exclusive).
    pub position: Position,
    /// The version of `/controller_epoch` after the last claim.
    pub epoch_zk_version: Option<ZkVersion>,
    /// Whether ZooKeeper's content is known.
    pub sync: SyncState,
    /// End of the batch in progress (exclusive).
    pub batch_end: Option<Offset>,
    /// How many ops of the batch in progress are in ZooKeeper already.
    pub next_op: u32,
    /// The version of the projection code that planned the batch's ops.
    pub projection: u32,
}

impl ObservedMarker {
    /// Whether a copy into a log was ever completed. As in Kafka, only an offset above 0 counts, because every log has
    /// a record at offset 0.
    pub(crate) fn copy_is_complete(&self) -> bool {
        self.position.last().is_some_and(|last| last > Offset(0))
    }

    /// Says that `/controller_epoch` has the version `present`, and not the one that this marker records.
    pub(crate) fn describe_epoch_change(&self, present: ZkVersion) -> String {
        let claimed = match self.epoch_zk_version {
            Some(version) => version.to_string(),
            None => "no version".to_owned(),
        };
        format!("/controller_epoch has version {present}, but our last claim left it at {claimed}")
    }
}

/// Everything that a claim decision depends on.
#[derive(Debug, Clone)]
pub struct ZkFacts {
    /// `/controller_epoch`, if it exists.
    pub controller_epoch: Option<ObservedControllerEpoch>,
    /// `/controller`, if it exists.
    pub controller: Option<ObservedController>,
    /// `/migration`, if it exists.
    pub marker: Option<ObservedMarker>,
}

impl ZkFacts {
    /// Whether the quorum that wrote the marker still has the controller role. It loses the role if `/controller` is
    /// deleted, because a broker is then elected, which changes the version of `/controller_epoch`.
    pub fn is_role_as_claimed(&self) -> bool {
        let claimed = self.marker.as_ref().and_then(|marker| marker.epoch_zk_version);
        self.controller.is_some() && self.controller_epoch.is_some_and(|current| Some(current.zk_version) == claimed)
    }
}

/// What to do with `/controller` in the claim's multi.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ControllerStep {
    /// No controller is registered: create our registration.
    Create,
    /// Another node is registered: delete that registration at this version, then create ours.
    Replace(ZkVersion),
    /// The registration is already ours in this epoch (made in an earlier session, or by a claim whose response was
    /// lost): check that it still has this version.
    Keep(ZkVersion),
}

/// What to do with `/migration` in the claim's multi.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MarkerStep {
    /// Create it with nothing written yet.
    Create,
    /// Set it at this version.
    Set(ZkVersion),
}

/// A claim that may be attempted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClaimPlan {
    /// `/controller_epoch` must still have this version; the claim raises epoch and version by one.
    pub controller_epoch: ObservedControllerEpoch,
    /// What to do with `/controller`.
    pub controller: ControllerStep,
    /// What to do with `/migration`.
    pub marker: MarkerStep,
    /// What must follow the claim. Unless it is [`ClaimFollowUp::Resume`], the marker says that a sync is running.
    pub next: ClaimFollowUp,
    /// How far ZooKeeper is written (exclusive end).
    pub position: Position,
    /// Whether the claim overrules another controller, which has been active and whose changes the log lacks. The
    /// operator's permission to overrule does not by itself make this true.
    pub overrules: bool,
}

/// Why a claim is not attempted.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ClaimRefusal {
    /// `/controller_epoch` does not exist.
    #[error(
        "/controller_epoch does not exist, so no ZooKeeper-mode Kafka controller ever ran here; \
         check ZooKeeper's address and chroot"
    )]
    NoKafkaCluster,
    /// `/controller_epoch` holds a number that can't be raised, or that no controller could have written.
    #[error(
        "/controller_epoch holds {epoch}, but a claim can only raise an epoch between 0 and 2147483646; no controller \
         wrote that: restore the epoch of the last controller (it is in the partition states as controller_epoch)"
    )]
    EpochOutOfRange {
        /// The epoch that it holds.
        epoch: ZkControllerEpoch,
    },
    /// A newer KRaft controller holds `/controller`.
    #[error(
        "/controller belongs to KRaft controller {holder} with epoch {holder_epoch}, which is not older than \
         ours ({own_epoch}); this controller was deposed"
    )]
    Fenced {
        /// The controller that holds it.
        holder: NodeId,
        /// That controller's epoch.
        holder_epoch: KRaftLeaderEpoch,
        /// Our epoch.
        own_epoch: KRaftLeaderEpoch,
    },
    /// A newer controller of our quorum wrote the marker.
    #[error(
        "/migration was written by controller {writer} in epoch {writer_epoch}, which is not older than ours \
         ({own_epoch}); this controller was deposed"
    )]
    NewerMarker {
        /// The controller that wrote it.
        writer: NodeId,
        /// The epoch in which it wrote.
        writer_epoch: KRaftLeaderEpoch,
        /// Our epoch.
        own_epoch: KRaftLeaderEpoch,
    },
    /// A KRaft controller holds `/controller`, but there is no marker to show which quorum it belongs to, or which
    /// broker restarts it has seen.
    #[error(
        "/controller belongs to KRaft controller {holder} with epoch {holder_epoch}, but /migration is missing or empty: it was \
         deleted, or a controller of another log claimed this ZooKeeper. Stop all controllers. If a broker's machine has \
         been down since that claim, kill the broker, and start it only after the next step. Run `deleteall \
         /controller`, then try again"
    )]
    ControllerWithoutMarker {
        /// The controller that holds it.
        holder: NodeId,
        /// That controller's epoch.
        holder_epoch: KRaftLeaderEpoch,
    },
    /// This node itself claimed ZooKeeper, in an epoch that our log has never seen.
    #[error(
        "ZooKeeper was claimed by this same node ({id}) with epoch {holder_epoch}, but our log has only reached epoch \
         {own_epoch}; the data directory is an old copy. Nothing was written: start the controller on its newest data \
         directory"
    )]
    OldCopy {
        /// Our own id.
        id: NodeId,
        /// The epoch with which it claimed.
        holder_epoch: KRaftLeaderEpoch,
        /// Our epoch.
        own_epoch: KRaftLeaderEpoch,
    },
    /// The marker was written by a controller whose log has the same epochs, but is not ours.
    #[error(
        "/migration was written by node {writer} in epoch {epoch}, which began at {theirs} (ms since 1970), but in \
         our log that epoch began at {ours}: two copies of one data directory have both been in use. Nothing was \
         written: continue with the directory that wrote ZooKeeper last, and set this one aside"
    )]
    AnotherCopy {
        /// The node that wrote it.
        writer: NodeId,
        /// The epoch in which it wrote.
        epoch: KRaftLeaderEpoch,
        /// When that epoch began in the writer's log.
        theirs: TimestampMs,
        /// When it began in our log.
        ours: TimestampMs,
    },
    /// The marker belongs to another quorum.
    #[error(
        "another migration of this cluster has begun\n/migration was written by {writer}, not by this quorum (cluster \
         {}, log {}). Nothing was written.\n\
         Continue with the data directory of that migration; if its disk is full, move the directory to a larger one.\n\
         To end that migration, roll it back with its directory; if that is lost, see \"Without a data \
         directory\" in docs/guides/going-back.md",
        ours.cluster_id, ours.log_id
    )]
    ForeignMarker {
        /// The writer, as shown to the operator.
        writer: String,
        /// The identity of our quorum.
        ours: QuorumIdentity,
    },
    /// The marker's position is beyond the end of our log.
    #[error(
        "/migration says that ZooKeeper holds everything up to {marker}, {reason}; the data directory may be an old \
         copy. Nothing was written: start the controller on its newest data directory"
    )]
    AheadOfLog {
        /// The marker's position.
        marker: Position,
        /// How our log differs.
        reason: String,
    },
    /// A controller in ZooKeeper mode has been active since our quorum last wrote to ZooKeeper.
    #[error(
        "another controller has been active in ZooKeeper since this quorum last wrote to it ({reason}), so it may \
         hold changes that the metadata log lacks; state ZK_GOVERNED does not end by itself"
    )]
    GovernedElsewhere {
        /// The evidence for it, as shown to the operator.
        reason: String,
    },
}

impl ClaimRefusal {
    /// What the caller should do.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::NoKafkaCluster
            | Self::EpochOutOfRange { .. }
            | Self::ForeignMarker { .. }
            | Self::ControllerWithoutMarker { .. } => ErrorKind::Invalid,
            Self::Fenced { .. } | Self::NewerMarker { .. } => ErrorKind::ControllerFenced,
            Self::AheadOfLog { .. } | Self::OldCopy { .. } | Self::AnotherCopy { .. } => ErrorKind::Corrupt,
            Self::GovernedElsewhere { .. } => ErrorKind::GovernedElsewhere,
        }
    }
}

impl From<ClaimRefusal> for Error {
    fn from(refusal: ClaimRefusal) -> Self {
        Self::not_applied(refusal.kind(), refusal.to_string())
    }
}

/// Decides a claim of ZooKeeper.
///
/// The caller must read the facts in one multi-read after a barrier, so that they are consistent and up to date. A
/// `/migration` without data counts as missing. The first row that matches decides:
///
/// | `/controller_epoch` | `/controller` | `/migration` | log | decision |
/// | --- | --- | --- | --- | --- |
/// | absent | any | any | any | refuse: no Kafka cluster |
/// | negative, or 2147483647 | any | any | any | refuse: the epoch can't be raised |
/// | any | any | of another quorum, or not written by us | any | refuse: foreign marker |
/// | any | our own id with a KRaft epoch above ours | ours | any | refuse: the log is an old copy |
/// | any | our own id with a KRaft epoch above ours | none | MIGRATION | refuse: the log is an old copy |
/// | any | any | ours, by our own id in an epoch above ours | any | refuse: the log is an old copy |
/// | any | any | ours, of an epoch that began at another time in our log | MIGRATION | refuse: another copy of the log |
/// | any | any KRaft epoch | none | PRE_MIGRATION | refuse: a controller without its marker |
/// | any | KRaft epoch above ours, or ours with another id | any | any | refuse: fenced |
/// | any | any | ours, by another id in an epoch above ours or in ours | any | refuse: fenced |
/// | any | any | none | PRE_MIGRATION | claim, create the marker, copy |
/// | any | any | ours, nothing written yet | PRE_MIGRATION | claim, copy again |
/// | any | any | ours, something written | PRE_MIGRATION | refuse: the marker is ahead of the log |
/// | any | KRaft epoch of one of our voters | none | MIGRATION | claim, create the marker, full sync |
/// | any | anything else | none | MIGRATION | refuse: governed elsewhere |
/// | other version than the marker's | any | ours | MIGRATION | refuse: governed elsewhere |
/// | as the marker says | any | ours, an earlier leader has not finished overruling | MIGRATION | refuse: governed elsewhere |
/// | as the marker says | any | ours, nothing written yet | MIGRATION | claim, full sync |
/// | as the marker says | any | ours, not in our log | MIGRATION | refuse: the marker is ahead of the log |
/// | as the marker says | any | ours, sync running or other planning code | MIGRATION | claim, full sync |
/// | as the marker says | any | ours, in our log | MIGRATION | claim, resume |
///
/// If the operator overrules ([`ExpectedContent::LogOverruling`]), the rows that end with "governed elsewhere", and "claim,
/// resume", end with "claim, full sync" instead; all others stay as they are.
///
/// `own` is this controller's id and epoch, and `voters` are the ids of our quorum's voters. `projection` is the
/// version of our planning code, which turns changes of the log into operations on znodes.
///
/// # Errors
/// The refusal in the first row that matches.
pub fn decide_claim(
    facts: &ZkFacts,
    own: &KraftLeadership,
    expected: &ExpectedContent,
    quorum: &QuorumIdentity,
    voters: &BTreeSet<NodeId>,
    projection: u32,
) -> Result<ClaimPlan, ClaimRefusal> {
    let controller_epoch = facts.controller_epoch.ok_or(ClaimRefusal::NoKafkaCluster)?;
    if !(0..i32::MAX).contains(&controller_epoch.epoch.0) {
        return Err(ClaimRefusal::EpochOutOfRange { epoch: controller_epoch.epoch });
    }

    if let Some(marker) = &facts.marker {
        check_own_marker(marker, quorum)?;
    }
    check_newest_log(facts, own, expected)?;
    let writer = facts.marker.as_ref().and_then(|marker| marker.writer);
    check_same_log(writer, own, expected)?;

    // Our controllers create the marker in the same multi as their claim. So at the first claim, a KRaft controller
    // without a marker belongs to another quorum, or its marker was deleted.
    let is_first_claim = matches!(expected, ExpectedContent::Nothing) && facts.marker.is_none();
    if is_first_claim
        && let Some(holder) = facts.controller
        && let Some(holder_epoch) = holder.kraft_epoch
    {
        return Err(ClaimRefusal::ControllerWithoutMarker { holder: holder.id, holder_epoch });
    }

    let controller = controller_step(facts.controller, own)?;
    check_newest_leader(writer, own)?;

    let governed_by_us = check_governed_by_us(facts, controller_epoch, own, voters);
    let is_overruling_unfinished = facts.marker.as_ref().is_some_and(|marker| marker.sync == SyncState::Overruling);
    let overrules = match expected {
        ExpectedContent::Nothing => false,
        ExpectedContent::Log(_) => governed_by_us.map(|()| is_overruling_unfinished)?,
        ExpectedContent::LogOverruling(_) => governed_by_us.is_err() || is_overruling_unfinished,
    };

    let (next, position) = match (expected, &facts.marker) {
        (ExpectedContent::Nothing, None) => (ClaimFollowUp::Copy, Position::START),
        (ExpectedContent::Nothing, Some(marker)) if !marker.copy_is_complete() => {
            (ClaimFollowUp::Copy, Position::START)
        }
        (ExpectedContent::Nothing, Some(marker)) => {
            return Err(ClaimRefusal::AheadOfLog {
                marker: marker.position,
                reason: "but this log has copied nothing yet".to_owned(),
            });
        }
        (ExpectedContent::Log(_) | ExpectedContent::LogOverruling(_), None) => {
            (ClaimFollowUp::FullSync, Position::START)
        }
        (ExpectedContent::LogOverruling(extent), Some(marker)) => {
            check_in_log(marker, extent)?;
            (ClaimFollowUp::FullSync, marker.position)
        }
        (ExpectedContent::Log(extent), Some(marker)) => {
            check_in_log(marker, extent)?;
            let can_resume =
                marker.sync == SyncState::Done && marker.projection == projection && marker.position != Position::START;
            let next = if can_resume { ClaimFollowUp::Resume } else { ClaimFollowUp::FullSync };
            (next, marker.position)
        }
    };

    let marker = match &facts.marker {
        Some(marker) => MarkerStep::Set(marker.zk_version),
        None => MarkerStep::Create,
    };
    Ok(ClaimPlan { controller_epoch, controller, marker, next, position, overrules })
}

/// Refuses the claim if another controller may have written to ZooKeeper since our quorum last did.
fn check_governed_by_us(
    facts: &ZkFacts,
    controller_epoch: ObservedControllerEpoch,
    own: &KraftLeadership,
    voters: &BTreeSet<NodeId>,
) -> Result<(), ClaimRefusal> {
    let Some(marker) = &facts.marker else { return check_held_by_us(facts.controller, voters) };
    // The leader that began to overrule another controller may continue without the operator's permission. It used up
    // that permission in its first claim, and may have to claim again after a lost session.
    let is_written_by_this_leader =
        marker.writer.is_some_and(|writer| (writer.id, writer.epoch) == (own.id, own.epoch));
    let reason = if marker.epoch_zk_version != Some(controller_epoch.zk_version) {
        marker.describe_epoch_change(controller_epoch.zk_version)
    } else if marker.sync == SyncState::Overruling && !is_written_by_this_leader {
        "an earlier leader began to overrule it, and did not finish".to_owned()
    } else {
        return Ok(());
    };
    Err(ClaimRefusal::GovernedElsewhere { reason })
}

/// Refuses the claim if our log is an old copy of the log with which this node registered in `/controller`.
///
/// The epochs of a log only rise, and each start of this controller begins a new one. So if `/controller` has our own
/// id with a higher epoch than ours, it was written from a later state of this same log.
fn check_newest_log(facts: &ZkFacts, own: &KraftLeadership, expected: &ExpectedContent) -> Result<(), ClaimRefusal> {
    let Some(ObservedController { id, kraft_epoch: Some(holder_epoch), .. }) = facts.controller else { return Ok(()) };
    // The caller has already refused foreign markers. Without a marker, our log can only have claimed before if the
    // metadata has been copied into it.
    let may_have_claimed_before = facts.marker.is_some() || expected.extent().is_some();
    if may_have_claimed_before && id == own.id && holder_epoch > own.epoch {
        return Err(ClaimRefusal::OldCopy { id, holder_epoch, own_epoch: own.epoch });
    }
    Ok(())
}

/// Refuses a marker that was written from another copy of our log.
///
/// If a data directory is copied and both copies are used, they go through different epochs with the same numbers. Only
/// the times at which those epochs began tell the copies apart.
fn check_same_log(
    writer: Option<MarkerWriter>,
    own: &KraftLeadership,
    expected: &ExpectedContent,
) -> Result<(), ClaimRefusal> {
    let Some(MarkerWriter { id, epoch, began }) = writer else { return Ok(()) };
    if id == own.id && epoch > own.epoch {
        return Err(ClaimRefusal::OldCopy { id, holder_epoch: epoch, own_epoch: own.epoch });
    }
    let Some(extent) = expected.extent() else { return Ok(()) };
    match (began, extent.epoch_start_times.get(&epoch)) {
        (Some(theirs), Some(&ours)) if theirs != ours => {
            Err(ClaimRefusal::AnotherCopy { writer: id, epoch, theirs, ours })
        }
        _ => Ok(()),
    }
}

/// Refuses a leader that has been deposed, according to the marker. `/controller` would show that too, but it can be
/// deleted by hand.
fn check_newest_leader(writer: Option<MarkerWriter>, own: &KraftLeadership) -> Result<(), ClaimRefusal> {
    match writer {
        Some(MarkerWriter { id, epoch, .. }) if epoch > own.epoch || (epoch == own.epoch && id != own.id) => {
            Err(ClaimRefusal::NewerMarker { writer: id, writer_epoch: epoch, own_epoch: own.epoch })
        }
        _ => Ok(()),
    }
}

/// Decides what to do with `/controller`, or refuses if a KRaft controller that is not older than us holds it.
fn controller_step(holder: Option<ObservedController>, own: &KraftLeadership) -> Result<ControllerStep, ClaimRefusal> {
    let Some(holder) = holder else { return Ok(ControllerStep::Create) };
    match holder.kraft_epoch {
        Some(epoch) if epoch == own.epoch && holder.id == own.id => Ok(ControllerStep::Keep(holder.zk_version)),
        Some(epoch) if epoch >= own.epoch => {
            Err(ClaimRefusal::Fenced { holder: holder.id, holder_epoch: epoch, own_epoch: own.epoch })
        }
        // An older KRaft controller, or a broker: any KRaft epoch beats any ZooKeeper epoch.
        Some(_) | None => Ok(ControllerStep::Replace(holder.zk_version)),
    }
}

/// Refuses a marker that our quorum did not write.
pub(crate) fn check_own_marker(marker: &ObservedMarker, ours: &QuorumIdentity) -> Result<(), ClaimRefusal> {
    let writer = match &marker.quorum {
        Some(quorum) if quorum == ours => return Ok(()),
        Some(other) => format!("cluster {}, log {}", other.cluster_id, other.log_id),
        None => "one of Apache Kafka's KRaft controllers".to_owned(),
    };
    Err(ClaimRefusal::ForeignMarker { writer, ours: ours.clone() })
}

/// For a ZooKeeper without a marker: refuses unless one of our voters holds `/controller` as a KRaft controller.
fn check_held_by_us(holder: Option<ObservedController>, voters: &BTreeSet<NodeId>) -> Result<(), ClaimRefusal> {
    let reason = match holder {
        Some(ObservedController { id, kraft_epoch: Some(_), .. }) if voters.contains(&id) => return Ok(()),
        Some(ObservedController { id, .. }) => format!("/migration is gone and node {id} holds /controller"),
        None => "/migration and /controller are gone".to_owned(),
    };
    Err(ClaimRefusal::GovernedElsewhere { reason })
}

/// Refuses a marker whose position, or whose batch in progress, is not in our log.
pub(crate) fn check_in_log(
    marker: &ObservedMarker,
    extent: &metadata_core::leadership::LogExtent,
) -> Result<(), ClaimRefusal> {
    let ahead = |reason: String| ClaimRefusal::AheadOfLog { marker: marker.position, reason };
    if let Some(last) = marker.position.last() {
        match extent.epoch_at(last) {
            Some(epoch) if epoch == marker.position.epoch => {}
            Some(epoch) => return Err(ahead(format!("but in our log offset {last} is of epoch {epoch}"))),
            // The marker is older than the snapshot that our log begins with. The epochs can't be compared, but the log
            // is not behind. If it tries to resume, it finds no image at that position, and does a full sync.
            None if extent
                .epochs
                .first()
                .is_some_and(|(first, start)| last < *start && marker.position.epoch <= *first) => {}
            None => return Err(ahead(format!("but our log ends before offset {}", extent.end_offset))),
        }
    }

    match marker.batch_end {
        Some(end) if end > extent.end_offset => {
            Err(ahead(format!("with a batch up to {end} in progress, but our log ends before {}", extent.end_offset)))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests;
