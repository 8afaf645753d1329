//! The ports of a rollback: ZooKeeper's controller role is returned to the brokers in ZooKeeper mode.
//!
//! A migration that is not finalized can be rolled back. Only a little must then be removed from ZooKeeper (Kafka's
//! `docs/ops.html`, "Reverting to ZooKeeper mode during the migration"): the marker and the registration of our
//! controller. Kafka leaves this to the operator, and a forgotten step can lose metadata later (KAFKA-17146,
//! KAFKA-20488). Here it is planned ([`ControllerRole::plan_rollback`]) and then done in a single write or not at all
//! ([`ControllerRole::roll_back`]). [`RollbackKeeper`] keeps a copy of what was removed on our side, and ensures that
//! this log never claims again.

use async_trait::async_trait;

use crate::error::Result;
use crate::id::{KRaftLeaderEpoch, NodeId, Position, ZkControllerEpoch, ZkVersion};
use crate::image::MetadataImage;
use crate::leadership::LogExtent;
use crate::record::ZkMigrationState;

/// The state of our own log, as input for a plan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OwnLogState {
    /// The migration state in the log.
    pub state: ZkMigrationState,
    /// Whether it has no metadata of a cluster: no metadata version, no topic, nothing that a copy would add.
    pub empty: bool,
    /// The newest epoch that it knows.
    pub epoch: KRaftLeaderEpoch,
    /// Its epochs and its end.
    pub extent: LogExtent,
    /// The position (exclusive end) at which dual-write is paused, with every batch written completely. `None` if it is not
    /// paused, so that a batch may be half written.
    pub drained: Option<Position>,
    /// Whether a rollback of this log has already been finished.
    pub sealed: bool,
}

/// What was found in ZooKeeper: the state from which the rollback starts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum RollbackStartState {
    /// This log never took the role; at most, its controllers were provisioned.
    #[default]
    NothingTaken,
    /// A controller of this log holds the role, and has copied nothing yet.
    RoleHeld,
    /// The metadata is copied, and ZooKeeper was kept in step or was about to be.
    Migrating,
    /// The registration of a controller of this log exists, but no marker: a manual rollback was begun.
    ControllerLeft,
    /// The marker of this log exists, but we no longer hold the role: a manual rollback left the marker behind.
    MarkerLeft,
    /// Nothing of this log is left, but the next ZooKeeper-mode controller can't change some partitions.
    EpochTooLow,
    /// Nothing of this log is left.
    RolledBack,
}

impl RollbackStartState {
    /// All states.
    pub const ALL: [Self; 7] = [
        Self::NothingTaken,
        Self::RoleHeld,
        Self::Migrating,
        Self::ControllerLeft,
        Self::MarkerLeft,
        Self::EpochTooLow,
        Self::RolledBack,
    ];

    /// The name in reports.
    pub fn name(self) -> &'static str {
        match self {
            Self::NothingTaken => "NOTHING_TAKEN",
            Self::RoleHeld => "ROLE_HELD",
            Self::Migrating => "MIGRATING",
            Self::ControllerLeft => "CONTROLLER_LEFT",
            Self::MarkerLeft => "MARKER_LEFT",
            Self::EpochTooLow => "EPOCH_TOO_LOW",
            Self::RolledBack => "ROLLED_BACK",
        }
    }
}

/// A znode before it was removed or changed, including its metadata.
#[derive(Clone, PartialEq, Eq)]
pub struct ZnodeBackup {
    /// Its path, within the chroot.
    pub path: String,
    /// Its data.
    pub data: Vec<u8>,
    /// Its data version.
    pub zk_version: ZkVersion,
    /// The transaction that created it.
    pub czxid: i64,
    /// The transaction that last set its data.
    pub mzxid: i64,
    /// When it was created, in milliseconds since 1970.
    pub ctime_ms: i64,
    /// When its data was last set, in milliseconds since 1970.
    pub mtime_ms: i64,
    /// The session that it belongs to; 0 if it is permanent.
    pub ephemeral_owner: i64,
}

/// Shows only the length, like everything that contains data of ZooKeeper.
impl std::fmt::Debug for ZnodeBackup {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} v{} ({} bytes)", self.path, self.zk_version, self.data.len())
    }
}

/// How `/controller_epoch` is raised.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RaisedEpoch {
    /// The present value.
    pub present: ZkControllerEpoch,
    /// The version of the znode.
    pub zk_version: ZkVersion,
    /// The new value: above every controller epoch in a partition state, and above every KRaft epoch of our log. A
    /// ZooKeeper-mode controller does not touch a partition whose stored epoch is above its own (KAFKA-20488).
    pub raised: ZkControllerEpoch,
}

/// A summary of all partition states in ZooKeeper.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PartitionSurvey {
    /// How many states there are.
    pub states: u64,
    /// The highest controller epoch in any of them.
    pub epoch_max: Option<ZkControllerEpoch>,
    /// How many have a znode version above the partition epoch in our image. Their brokers know the lower one.
    pub version_above: u64,
    /// How many have a znode version below the partition epoch in our image. Brokers that know the higher epoch ignore
    /// the next controller's requests.
    pub version_below: u64,
    /// The first few mismatches of either kind, a sentence each.
    pub mismatch_examples: Vec<String>,
}

/// A broker restart that happened while the brokers had no controller of their own. If its machine lost power, the
/// broker may lack messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BrokerRestart {
    /// The broker.
    pub id: NodeId,
    /// The transaction that created its znode in `/brokers/ids`.
    pub czxid: i64,
    /// Whether the broker is still in an ISR that has other members too, and that was written before the restart.
    pub shares_older_isr: bool,
}

/// The plan of a rollback, based on one consistent read of ZooKeeper.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RollbackPlan {
    /// The state that was found.
    pub start_state: RollbackStartState,
    /// How `/controller_epoch` is raised, if it must be.
    pub raise: Option<RaisedEpoch>,
    /// The version that `/controller_epoch` must still have.
    pub epoch_zk_version: Option<ZkVersion>,
    /// The znodes to delete, each at its version.
    pub deleted: Vec<ZnodeBackup>,
    /// `/controller_epoch` as it is now.
    pub epoch_znode: Option<ZnodeBackup>,
    /// Why this plan can't be carried out yet: as far as can be seen, ZooKeeper is not exactly at a batch boundary.
    pub unfinished: Option<String>,
    /// ZooKeeper's position according to the marker (exclusive end); `None` without one.
    pub position: Option<Position>,
    /// The summary of the partition states.
    pub partitions: PartitionSurvey,
    /// The brokers that have registered in ZooKeeper since our first claim, or all of them if ZooKeeper no longer shows when
    /// that was. Empty unless the plan removes our `/controller`.
    pub restarts: Vec<BrokerRestart>,
    /// Topics that are marked for deletion in ZooKeeper, and were served all the same. Their marks are removed first, because the next
    /// controller would delete what clients have written since, even if that is a new topic with the same name.
    pub marked_for_deletion: Vec<String>,
}

impl RollbackPlan {
    /// Whether there is anything to write.
    pub fn has_writes(&self) -> bool {
        self.raise.is_some() || !self.deleted.is_empty()
    }

    /// Whether dual-write must pause before the write, because the role is ours and the log, which is in `state`, has
    /// changes for ZooKeeper.
    pub fn must_drain(&self, state: ZkMigrationState) -> bool {
        state == ZkMigrationState::Migration
            && matches!(self.start_state, RollbackStartState::Migrating | RollbackStartState::ControllerLeft)
    }
}

/// The controller that is active in ZooKeeper.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ActiveZkController {
    /// The holder of `/controller`, with its KRaft epoch; no epoch for a broker in ZooKeeper mode.
    pub controller: Option<(NodeId, Option<KRaftLeaderEpoch>)>,
    /// The value of `/controller_epoch`.
    pub epoch: Option<ZkControllerEpoch>,
    /// Whether there is a marker, of any log.
    pub marker: bool,
    /// The brokers in `/brokers/ids`.
    pub brokers: Vec<NodeId>,
}

impl ActiveZkController {
    /// The broker in ZooKeeper mode that is the controller.
    pub fn elected_broker(&self) -> Option<NodeId> {
        match self.controller {
            Some((id, None)) => Some(id),
            _ => None,
        }
    }
}

/// The controller role of a ZooKeeper, with what is needed to give it back.
///
/// Implementation: `store_zk::ZkStore`.
#[async_trait]
pub trait ControllerRole: Send + Sync {
    /// Reads the role, the marker and all partition states after a barrier, and returns how to give the role back.
    /// `image` is our log's image at ZooKeeper's position; partition epochs are compared with it. Nothing is written,
    /// and the plan is valid only until one of its znodes changes.
    ///
    /// # Errors
    /// A refusal, with its reason and what to do. `Unsupported`: the migration is finalized, or the log belongs to
    /// none. `Invalid`: the marker or a registration belongs to another log, `/controller_epoch` can't be raised, or a
    /// znode can't be parsed. `GovernedElsewhere`: another controller was active in ZooKeeper after us, while a batch
    /// of ours was half written. `Corrupt`: ZooKeeper holds more than our log. `Unavailable`, `Unauthorized` as usual.
    async fn plan_rollback(&self, own: &OwnLogState, image: &MetadataImage) -> Result<RollbackPlan>;

    /// Carries out a plan: in **one** write, at the versions in the plan, it sets `/controller_epoch` and deletes the
    /// marker and `/controller`. On return it is durable, every claim of ours is void, and any write of ours that is
    /// still under way fails. A plan that writes nothing succeeds at once.
    ///
    /// # Errors
    /// `Conflict`, not applied: something in the plan has changed, or the plan is unfinished; plan again. `Unavailable`
    /// with `WriteOutcome::Unknown`: it happened as a whole or not at all; plan again to find out
    /// ([`RollbackStartState::RolledBack`]). `Unauthorized` as usual.
    async fn roll_back(&self, plan: &RollbackPlan) -> Result<()>;

    /// The present controller and marker. Linearizable.
    ///
    /// # Errors
    /// `Unavailable`, `Unauthorized`; `Invalid` if a znode can't be parsed.
    async fn read_active_controller(&self) -> Result<ActiveZkController>;

    /// The highest controller epoch in any partition state; `None` if there is none.
    ///
    /// # Errors
    /// As [`Self::read_active_controller`].
    async fn read_partition_epoch_max(&self) -> Result<Option<ZkControllerEpoch>>;
}

/// How far a rollback of this log has come, according to its [`RollbackKeeper`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RollbackProgress {
    /// None was begun, or it was abandoned.
    NotBegun,
    /// [`RollbackKeeper::begin`] was called, so the role may have been given back.
    Begun,
    /// [`RollbackKeeper::seal`] was called.
    Sealed,
}

/// Stores the progress of a rollback beside the log, with a backup of the znodes that it changes. Each method is durable on return.
#[async_trait]
pub trait RollbackKeeper: Send + Sync {
    /// What has been recorded so far, also by an earlier process.
    ///
    /// # Errors
    /// The record can't be read.
    async fn read_progress(&self) -> Result<RollbackProgress>;

    /// The brokers that were left out of the takeover, and have not worked with this controller since. The log may have no trace of them,
    /// although their disks still have replicas. The default is none.
    fn list_absent_brokers(&self) -> Vec<NodeId> {
        Vec::new()
    }

    /// Stores a copy of what the plan removes, and the fact that a rollback has begun. From then on no controller may
    /// start on this log until the rollback is finished or [abandoned](Self::abandon), because one whose log is in
    /// state PRE_MIGRATION would claim again.
    ///
    /// # Errors
    /// The copy can't be written. Nothing has been given back then.
    async fn begin(&self, plan: &RollbackPlan) -> Result<()>;

    /// Forgets a rollback that was begun but certainly wrote nothing.
    ///
    /// # Errors
    /// The record can't be written.
    async fn abandon(&self) -> Result<()>;

    /// Seals the log forever: no controller may claim with it again. What [`Self::begin`] stored stays.
    ///
    /// # Errors
    /// The seal can't be written. The role has been given back all the same; run the rollback again.
    async fn seal(&self, plan: &RollbackPlan) -> Result<()>;
}
