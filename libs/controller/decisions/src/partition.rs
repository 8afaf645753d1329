//! The change of one partition: its ISR, its leader, and what follows from both (`PartitionChangeBuilder`).

use metadata_core::id::{DirectoryId, NodeId};
use metadata_core::image::{LeaderRecoveryState, MetadataImage, PartitionRegistration, TopicPartition};
use metadata_core::record::{NO_LEADER_CHANGE, PartitionChangeRecord};

/// The log directory of a new replica, as Kafka's controller sets it (`ClusterControlManager.defaultDir`): the broker's
/// directory if it has only one, UNASSIGNED if it has several, MIGRATING if it has reported none.
pub(crate) fn new_directory(image: &MetadataImage, broker: NodeId) -> DirectoryId {
    match image.cluster().broker(broker).map(|broker| broker.directories.as_slice()) {
        None | Some([]) => DirectoryId::MIGRATING,
        Some([only]) => *only,
        Some(_) => DirectoryId::UNASSIGNED,
    }
}

/// The directories of a new partition's replicas for its record: empty if none is known, or if the metadata version
/// does not support them (KIP-858).
pub(crate) fn new_directories(image: &MetadataImage, replicas: &[NodeId]) -> Vec<DirectoryId> {
    let directories: Vec<_> = replicas.iter().map(|id| new_directory(image, *id)).collect();
    let is_any_known = directories.iter().any(|id| *id != DirectoryId::MIGRATING);
    let has_directories = image.metadata_version_or_lowest().partition_record_version() >= 1;
    if is_any_known && has_directories { directories } else { Vec::new() }
}

/// Which replicas may become leader (Kafka: `PartitionChangeBuilder.Election`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ElectionScope {
    /// The current leader if possible, otherwise the first in-sync replica that can lead.
    Online,
    /// The first replica if possible, otherwise as [`Self::Online`].
    Preferred,
    /// As [`Self::Online`], but if no in-sync replica can lead, the first other one that can: messages may be lost.
    Unclean,
}

/// The result of an election in one partition.
struct ElectedLeader {
    /// `None` if no replica may lead.
    leader: Option<NodeId>,
    /// Whether the leader is a replica that was not in sync.
    is_unclean: bool,
}

/// What each broker may do at the moment.
pub(crate) trait BrokerFitness: Send + Sync {
    /// Whether a broker may become a leader.
    fn may_lead(&self, id: NodeId) -> bool;

    /// Whether a broker that leads or is in sync may remain so.
    fn may_stay(&self, id: NodeId) -> bool {
        self.may_lead(id)
    }

    /// The log directory for a new replica on this broker.
    fn directory(&self, id: NodeId) -> DirectoryId;

    /// Whether records can contain log directories, which depends on the metadata version (KIP-858).
    fn has_directories(&self) -> bool;
}

/// A change of a partition. Begin with [`Self::of`], set the new values, and call [`build`](Self::build).
pub(crate) struct PartitionChangeBuilder<'a> {
    place: TopicPartition,
    current: &'a PartitionRegistration,
    fitness: &'a dyn BrokerFitness,
    /// Which replicas may become leader.
    pub(crate) election: ElectionScope,
    /// The in-sync replicas. If it is empty, the partition has no leader, and the ISR in the log is unchanged.
    pub(crate) isr: Vec<NodeId>,
    /// All replicas.
    pub(crate) replicas: Vec<NodeId>,
    /// The replicas that are being added.
    pub(crate) adding: Vec<NodeId>,
    /// The replicas that are being removed.
    pub(crate) removing: Vec<NodeId>,
    /// Whether the leader has recovered from an unclean election.
    pub(crate) recovery: LeaderRecoveryState,
    /// Whether the leader epoch is raised when the ISR shrinks, and with every change of the assignment. This is needed
    /// while there are brokers in ZooKeeper mode, for two reasons:
    ///
    /// - Their followers rely on the leader epoch to truncate their logs (KAFKA-15021).
    /// - A leader of Kafka 3.5, or one without migration settings, ignores every change without a new leader epoch
    ///   (`ReplicaManager.becomeLeaderOrFollower`). New replicas would never get in sync, and the leader could no
    ///   longer change the ISR, because its partition epoch would be outdated.
    pub(crate) raise_epoch_for_old_brokers: bool,
}

impl<'a> PartitionChangeBuilder<'a> {
    /// A builder that starts from the partition's current state, `current`, with nothing changed.
    pub(crate) fn of(
        place: TopicPartition,
        current: &'a PartitionRegistration,
        fitness: &'a dyn BrokerFitness,
    ) -> Self {
        Self {
            place,
            current,
            fitness,
            election: ElectionScope::Online,
            isr: current.isr.to_vec(),
            replicas: current.replicas.to_vec(),
            adding: current.adding_replicas.to_vec(),
            removing: current.removing_replicas.to_vec(),
            recovery: current.leader_recovery_state,
            raise_epoch_for_old_brokers: false,
        }
    }

    /// The record; `None` if nothing changes.
    pub(crate) fn build(mut self) -> Option<PartitionChangeRecord> {
        let current = self.current;
        self.complete_reassignment();
        let mut record = PartitionChangeRecord {
            partition_id: self.place.partition,
            topic_id: self.place.topic_id,
            ..PartitionChangeRecord::default()
        };

        let ElectedLeader { leader, is_unclean } = self.elect();
        if leader != current.leader {
            record.leader = leader.unwrap_or(NodeId::NONE);
            if is_unclean && let Some(leader) = leader {
                self.isr = vec![leader];
                self.recovery = LeaderRecoveryState::Recovering;
            }
        }

        let shrinks_isr = !self.isr.is_empty() && current.isr.iter().any(|id| !self.isr.contains(id));
        let removes_replica = current.replicas.iter().any(|id| !self.replicas.contains(id));
        let changes_replicas = self.replicas[..] != current.replicas[..];
        let changes_adding = self.adding[..] != current.adding_replicas[..];
        let changes_removing = self.removing[..] != current.removing_replicas[..];
        let changes_assignment = changes_replicas || changes_adding || changes_removing;
        let raises_for_old_brokers = self.raise_epoch_for_old_brokers && (shrinks_isr || changes_assignment);
        if record.leader == NO_LEADER_CHANGE && (removes_replica || raises_for_old_brokers) {
            // The same leader, but in a new epoch.
            record.leader = current.leader.unwrap_or(NodeId::NONE);
        }

        if !self.isr.is_empty() && self.isr[..] != current.isr[..] {
            record.isr = Some(self.isr.clone());
        }
        if changes_replicas {
            if self.fitness.has_directories() {
                record.directories = Some(self.directories());
            }
            record.replicas = Some(self.replicas);
        }
        if changes_removing {
            record.removing_replicas = Some(self.removing);
        }
        if changes_adding {
            record.adding_replicas = Some(self.adding);
        }
        if self.recovery != current.leader_recovery_state {
            record.leader_recovery_state = self.recovery.code();
        }

        let empty = PartitionChangeRecord {
            partition_id: record.partition_id,
            topic_id: record.topic_id,
            ..PartitionChangeRecord::default()
        };
        if record == empty { None } else { Some(record) }
    }

    /// A reassignment is complete once all target replicas are in sync, including those that were replicas before
    /// (KAFKA-15665). Otherwise the partition could end with fewer copies than it had.
    fn complete_reassignment(&mut self) {
        if self.adding.is_empty() && self.removing.is_empty() {
            return;
        }
        let stays = |id: &NodeId| !self.removing.contains(id);
        let replicas: Vec<NodeId> = self.replicas.iter().copied().filter(stays).collect();
        if replicas.is_empty() || replicas.iter().any(|id| !self.isr.contains(id)) {
            return;
        }
        self.isr.retain(|id| replicas.contains(id));
        self.replicas = replicas;
        self.adding.clear();
        self.removing.clear();
    }

    /// Chooses the leader, by the rules of [`ElectionScope`].
    fn elect(&self) -> ElectedLeader {
        let in_sync = |id: &NodeId| self.isr.contains(id);
        let may_lead = |id: &NodeId| self.fitness.may_lead(*id);
        let staying_leader =
            self.current.leader.filter(|id| in_sync(id) && self.replicas.contains(id) && self.fitness.may_stay(*id));

        let preferred = self.replicas.first().copied().filter(|id| in_sync(id) && may_lead(id));
        if self.election == ElectionScope::Preferred && preferred.is_some() {
            return ElectedLeader { leader: preferred, is_unclean: false };
        }

        let clean = staying_leader.or_else(|| self.replicas.iter().copied().find(|id| in_sync(id) && may_lead(id)));
        if clean.is_some() || self.election != ElectionScope::Unclean {
            return ElectedLeader { leader: clean, is_unclean: false };
        }

        let unclean = self.replicas.iter().copied().find(may_lead);
        ElectedLeader { leader: unclean, is_unclean: unclean.is_some() }
    }

    /// The directory of each replica after the change. Existing replicas keep theirs.
    fn directories(&self) -> Vec<DirectoryId> {
        let present = self.current.directories_per_replica();
        let directory_of = |id: &NodeId| {
            let place = self.current.replicas.iter().position(|replica| replica == id);
            place.and_then(|place| present.get(place).copied()).unwrap_or_else(|| self.fitness.directory(*id))
        };
        self.replicas.iter().map(directory_of).collect()
    }
}

#[cfg(test)]
mod tests;
