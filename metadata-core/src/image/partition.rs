//! One partition in an image.

use super::RecordConflict;
use crate::id::{DirectoryId, LeaderEpoch, NodeId, PartitionEpoch, TopicId};
use crate::record::{NO_LEADER_CHANGE, PartitionChangeRecord, PartitionRecord};

/// Whether a partition's leader was elected from the ISR or not (KIP-704).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum LeaderRecoveryState {
    /// The log is complete: the leader came from the ISR, or has finished recovering.
    #[default]
    Recovered,
    /// An unclean election happened and the leader has not recovered yet.
    Recovering,
}

impl LeaderRecoveryState {
    /// The byte in records and the number in the partition's znode.
    #[doc(hidden)]
    pub fn code(self) -> i8 {
        match self {
            Self::Recovered => 0,
            Self::Recovering => 1,
        }
    }

    /// The state with this code, if there is one.
    #[doc(hidden)]
    pub fn from_code(code: i8) -> Option<Self> {
        match code {
            0 => Some(Self::Recovered),
            1 => Some(Self::Recovering),
            _ => None,
        }
    }
}

/// Kafka's `PartitionRegistration`: replicas, leader and epochs. It takes 136 bytes on a 64-bit machine, plus an
/// allocation for each list that is not empty, which determines the size of an image of a million partitions.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartitionRegistration {
    /// Replicas in preferred order: the first is the preferred leader.
    pub replicas: Box<[NodeId]>,
    /// In-sync replicas.
    pub isr: Box<[NodeId]>,
    /// Replicas that a running reassignment will remove; also among `replicas`.
    pub removing_replicas: Box<[NodeId]>,
    /// Replicas that a running reassignment has added; also among `replicas`.
    pub adding_replicas: Box<[NodeId]>,
    /// The log directory of each replica, in the order of `replicas`. Empty means that all are
    /// [`DirectoryId::MIGRATING`], as everything copied from ZooKeeper is.
    pub directories: Box<[DirectoryId]>,
    /// Eligible leader replicas (KIP-966).
    pub elr: Box<[NodeId]>,
    /// The last known eligible leader replicas (KIP-966).
    pub last_known_elr: Box<[NodeId]>,
    /// The leader, if there is one.
    pub leader: Option<NodeId>,
    /// Raised by each leader election, also when the same leader is elected.
    pub leader_epoch: LeaderEpoch,
    /// Raised by each change of this registration.
    pub partition_epoch: PartitionEpoch,
    /// Whether the leader still recovers from an unclean election.
    pub leader_recovery_state: LeaderRecoveryState,
}

/// The directories as an image stores them: empty if all are MIGRATING, so that "unknown" has only one form. A list
/// that is not empty must have one directory for each replica.
fn normalize_directories(
    directories: &[DirectoryId],
    replica_count: usize,
) -> Result<Box<[DirectoryId]>, RecordConflict> {
    if !directories.is_empty() && directories.len() != replica_count {
        return Err(RecordConflict::DirectoryCount(directories.len(), replica_count));
    }
    let are_all_unknown = directories.iter().all(|id| *id == DirectoryId::MIGRATING);
    if are_all_unknown {
        return Ok(Box::default());
    }
    Ok(directories.into())
}

fn parse_recovery_state(code: i8) -> Result<LeaderRecoveryState, RecordConflict> {
    LeaderRecoveryState::from_code(code).ok_or(RecordConflict::UnknownCode("leader recovery state", code.into()))
}

impl PartitionRegistration {
    /// Whether a reassignment of its replicas is under way.
    pub fn is_being_reassigned(&self) -> bool {
        !self.adding_replicas.is_empty() || !self.removing_replicas.is_empty()
    }

    /// The brokers whose replica is in a log directory that has failed ([`DirectoryId::LOST`]).
    #[doc(hidden)]
    pub fn lost_replicas(&self) -> impl Iterator<Item = NodeId> {
        let placed = self.replicas.iter().zip(&self.directories);
        placed.filter(|(_, directory)| **directory == DirectoryId::LOST).map(|(id, _)| *id)
    }

    /// The registration in a [`PartitionRecord`].
    ///
    /// # Errors
    /// The record contradicts itself or the partition; the error says how.
    pub(crate) fn from_record(record: &PartitionRecord) -> Result<Self, RecordConflict> {
        Ok(Self {
            replicas: record.replicas.as_slice().into(),
            isr: record.isr.as_slice().into(),
            removing_replicas: record.removing_replicas.as_slice().into(),
            adding_replicas: record.adding_replicas.as_slice().into(),
            directories: normalize_directories(&record.directories, record.replicas.len())?,
            elr: record.eligible_leader_replicas.as_deref().unwrap_or_default().into(),
            last_known_elr: record.last_known_elr.as_deref().unwrap_or_default().into(),
            leader: record.leader.known(),
            leader_epoch: record.leader_epoch,
            partition_epoch: record.partition_epoch,
            leader_recovery_state: parse_recovery_state(record.leader_recovery_state)?,
        })
    }

    /// The record that recreates this partition. Fields that `version` lacks are left out: directories below 1, eligible
    /// leader replicas below 2.
    #[doc(hidden)]
    pub fn to_record(&self, topic_id: TopicId, partition: crate::id::PartitionId, version: i16) -> PartitionRecord {
        let elr =
            |replicas: &[NodeId]| if version >= 2 && !replicas.is_empty() { Some(replicas.to_vec()) } else { None };
        PartitionRecord {
            unknown_tags: Default::default(),
            partition_id: partition,
            topic_id,
            replicas: self.replicas.to_vec(),
            isr: self.isr.to_vec(),
            removing_replicas: self.removing_replicas.to_vec(),
            adding_replicas: self.adding_replicas.to_vec(),
            leader: self.leader.unwrap_or(NodeId::NONE),
            leader_recovery_state: self.leader_recovery_state.code(),
            leader_epoch: self.leader_epoch,
            partition_epoch: self.partition_epoch,
            directories: if version >= 1 { self.directories_per_replica() } else { Vec::new() },
            eligible_leader_replicas: elr(&self.elr),
            last_known_elr: elr(&self.last_known_elr),
        }
    }

    /// The directory of each replica, in their order.
    #[doc(hidden)]
    pub fn directories_per_replica(&self) -> Vec<DirectoryId> {
        if self.directories.is_empty() {
            vec![DirectoryId::MIGRATING; self.replicas.len()]
        } else {
            self.directories.to_vec()
        }
    }

    /// This registration with a change merged in (Kafka: `PartitionRegistration.merge`). The partition epoch is
    /// incremented by every record, even an empty one, and the leader epoch by every record that names a leader, even
    /// the present one.
    ///
    /// # Errors
    /// The record contradicts itself or the partition; the error says how.
    #[doc(hidden)]
    pub fn merge(&self, change: &PartitionChangeRecord) -> Result<Self, RecordConflict> {
        let changed_or = |changed: &Option<Vec<NodeId>>, present: &[NodeId]| -> Box<[NodeId]> {
            changed.as_deref().unwrap_or(present).into()
        };
        let replicas = changed_or(&change.replicas, &self.replicas);
        let directories = match &change.directories {
            Some(directories) => normalize_directories(directories, replicas.len())?,
            None if self.directories.is_empty() || replicas.len() == self.replicas.len() => self.directories.clone(),
            None => return Err(RecordConflict::DirectoriesMissing),
        };
        let names_leader = change.leader != NO_LEADER_CHANGE;
        Ok(Self {
            isr: changed_or(&change.isr, &self.isr),
            removing_replicas: changed_or(&change.removing_replicas, &self.removing_replicas),
            adding_replicas: changed_or(&change.adding_replicas, &self.adding_replicas),
            elr: changed_or(&change.eligible_leader_replicas, &self.elr),
            last_known_elr: changed_or(&change.last_known_elr, &self.last_known_elr),
            leader: if names_leader { change.leader.known() } else { self.leader },
            leader_epoch: LeaderEpoch(self.leader_epoch.0.wrapping_add(i32::from(names_leader))),
            partition_epoch: PartitionEpoch(self.partition_epoch.0.wrapping_add(1)),
            leader_recovery_state: match change.leader_recovery_state {
                // Kafka's code for "no change".
                -1 => self.leader_recovery_state,
                code => parse_recovery_state(code)?,
            },
            replicas,
            directories,
        })
    }
}
