//! Imports a topic: its id, its configs and its partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use metadata_core::id::{DirectoryId, LeaderEpoch, NodeId, PartitionEpoch, PartitionId, TopicId, ZkControllerEpoch};
use metadata_core::image::{LeaderRecoveryState, TOPIC_NAME_LENGTH_MAX};
use metadata_core::record::{MetadataRecord, PartitionRecord, TopicRecord, VersionedRecord};
use metadata_core::uuid::Uuid;
use sha2::{Digest as _, Sha256};

use super::findings::ImportFault;
use super::{ImportRemedy, ZnodeImporter, check_size};
use crate::znode::partition::PartitionState;
use crate::znode::topic::{ReplicaAssignment, TopicZnode, has_observers};
use crate::znode::{MalformedData, Znode, path};

/// The znodes of one topic.
#[derive(Debug, Clone, Copy)]
pub struct TopicZnodes<'a> {
    /// The topic's name.
    pub name: &'a str,
    /// `/brokers/topics/T`; `None` if it was deleted after it was listed.
    pub topic: Option<&'a Znode>,
    /// `/config/topics/T`, if it exists.
    pub config: Option<&'a Znode>,
    /// `/brokers/topics/T/partitions/P/state` of each partition that has one. Partitions that are not listed in the
    /// topic are ignored.
    pub states: &'a BTreeMap<PartitionId, Znode>,
    /// Partitions without a state although `/brokers/topics/T/partitions/P` exists: their state was lost. If that znode
    /// is missing too, the partition is new, and the controller has not created it yet.
    pub stateless: &'a BTreeSet<PartitionId>,
}

impl ZnodeImporter {
    /// Returns the records of one topic: the topic, its configs by name, its partitions by number. If the topic is
    /// pending for deletion, call [`ZnodeImporter::note_pending_deletion`] instead.
    ///
    /// A topic with any problem gives no records; all its problems are recorded.
    pub fn import_topic(&mut self, znodes: &TopicZnodes<'_>) -> Vec<VersionedRecord> {
        let Some(znode) = znodes.topic else {
            self.note_deleted_meanwhile(znodes.name);
            return Vec::new();
        };

        let problems_before = self.findings.problem_count();
        let topic_path = path::topic(znodes.name);
        if znodes.name.chars().count() > TOPIC_NAME_LENGTH_MAX {
            self.findings.warn_unsupported(
                &topic_path,
                format!(
                    "the topic's name has more than {TOPIC_NAME_LENGTH_MAX} characters: it is copied, and works, but in KRaft mode \
                     `kafka-topics.sh --describe` fails for all topics while it exists; copy its messages into a topic \
                     with a shorter name, then delete it"
                ),
            );
        }
        let mut topic_and_states = std::iter::once(znode).chain(znodes.states.values());
        if let Some(vendors) = &mut self.vendors
            && topic_and_states.any(|znode| znode.content().is_some_and(has_observers))
        {
            vendors.note_observers(&topic_path);
        }

        let topic = match self.decode_topic(znodes.name, znode, &topic_path) {
            Ok((topic_id, topic)) => Some((topic_id, topic)),
            Err(fault) => {
                self.findings.add_problem(&topic_path, fault);
                None
            }
        };
        let configs = match znodes.config {
            Some(znode) => {
                let config_path = path::topic_config(znodes.name);
                let step = self.import_topic_config(znodes.name, &config_path, znode);
                self.unwrap_or_report(&config_path, step)
            }
            None => Vec::new(),
        };
        let partitions = match &topic {
            Some((topic_id, topic)) => self.import_partitions(znodes, *topic_id, topic),
            None => Vec::new(),
        };

        let record = topic.map(|(topic_id, _)| {
            MetadataRecord::from(TopicRecord { name: znodes.name.to_owned(), topic_id, ..Default::default() })
        });
        if let Some(Err(reason)) = record.as_ref().map(check_size) {
            self.findings.add_problem(&topic_path, reason.with_remedy(ImportRemedy::RestoreTopic));
        }
        let records: Vec<_> = record.into_iter().chain(configs).chain(partitions).collect();
        let has_problems = self.findings.problem_count() != problems_before;
        let records = if has_problems { Vec::new() } else { records };
        self.finish_step(&topic_path, Ok(records))
    }

    /// Records that a whole topic was left out because it was deleted after it was listed.
    pub fn note_deleted_meanwhile(&mut self, topic: &str) {
        self.findings.warn(path::topic(topic), "the topic was deleted while ZooKeeper was read, and is not copied");
    }

    /// Records that a topic was deleted and created again while it was read, so that the data is a mix of both.
    pub fn note_recreated_meanwhile(&mut self, topic: &str) {
        let reason = "the topic was deleted and created again while it was read".to_owned();
        self.findings.add_problem(path::topic(topic), ImportFault { reason, remedy: ImportRemedy::ReadAgain });
    }

    fn decode_topic(
        &mut self,
        name: &str,
        znode: &Znode,
        topic_path: &str,
    ) -> Result<(TopicId, TopicZnode), ImportFault> {
        let topic = TopicZnode::decode(znode.data.as_deref().unwrap_or_default())
            .map_err(|error| error.with_remedy(ImportRemedy::RestoreTopic))?;

        let id_fault = |reason: String| MalformedData::new(reason).with_remedy(ImportRemedy::RestoreTopicId);
        let id_on_brokers = self.known_topic_ids.get(name).copied();
        let derive_id = || self.cluster_id.as_ref().map(|cluster_id| derived_topic_id(cluster_id, name));
        let fallback_id = if topic.topic_id.is_none() { id_on_brokers.or_else(derive_id) } else { None };
        if let Some(topic_id) = fallback_id {
            let origin = if id_on_brokers.is_some() { ", the one in its directories on the brokers" } else { "" };
            self.findings
                .warn(topic_path, format!("the topic has no id, so it is copied with the id {topic_id}{origin}"));
        }
        let topic_id = topic.topic_id.or(fallback_id).ok_or_else(|| id_fault("the topic has no id".to_owned()))?;
        if topic_id.0.is_zero() {
            return Err(id_fault("the topic's id is zero, which Kafka reserves".to_owned()));
        }
        if let Some(other) = self.topic_ids.insert(topic_id, Arc::from(name)).filter(|other| **other != *name) {
            return Err(id_fault(format!("topic {other:?} has the same id {topic_id}")));
        }

        let replicas = topic.partitions.values().flat_map(|assignment| assignment.replicas.iter().copied());
        self.manifest.replicas.extend(replicas.filter(|id| id.0 >= 0));
        for partition in &topic.unlisted {
            let reason =
                format!("partition {partition} is being reassigned but is not listed: the reassignment is not copied");
            self.findings.warn(topic_path, reason);
        }
        for (partition, assignment) in &topic.partitions {
            if let Err(ImportFault { reason, remedy }) = check_assignment(assignment) {
                let reason = format!("partition {partition}: {reason}");
                self.findings.add_problem(topic_path, ImportFault { reason, remedy });
            }
        }
        Ok((topic_id, topic))
    }

    fn import_partitions(
        &mut self,
        znodes: &TopicZnodes<'_>,
        topic_id: TopicId,
        topic: &TopicZnode,
    ) -> Vec<MetadataRecord> {
        let mut records = Vec::with_capacity(topic.partitions.len());
        for (partition, assignment) in &topic.partitions {
            let state_path = path::partition_state(znodes.name, *partition);
            let state = match znodes.states.get(partition) {
                Some(znode) => PartitionState::decode(znode.data.as_deref().unwrap_or_default())
                    .and_then(|state| check_state(&state).map(|()| (state, PartitionEpoch(znode.version.0)))),
                None if znodes.stateless.contains(partition) => {
                    Err(MalformedData::new("the partition has lost its state"))
                }
                None => {
                    self.findings.warn(
                        &state_path,
                        "the partition has no state; it is copied with its first replica as leader and leader epoch 0",
                    );
                    Ok((initial_state(assignment), PartitionEpoch(0)))
                }
            };

            match state {
                Ok((state, epoch)) => {
                    for id in find_non_replica_members(&state, assignment) {
                        let reason = format!("broker {id} is the leader or in sync, but is not a replica");
                        self.findings.warn(&state_path, reason);
                    }
                    records.push(partition_record(topic_id, *partition, assignment, &state, epoch));
                }
                Err(reason) => self.findings.add_problem(state_path, reason.with_remedy(ImportRemedy::RestoreState)),
            }
        }
        records
    }
}

/// The id for a topic that has none: always the same for the same cluster and name. It is never a reserved id, and its
/// text never begins with a dash.
pub fn derived_topic_id(cluster_id: &str, name: &str) -> TopicId {
    let mut hash = Sha256::new();
    for text in ["store-zk topic without an id", cluster_id, name] {
        hash.update((text.len() as u64).to_be_bytes());
        hash.update(text);
    }
    TopicId(Uuid::of_hash(hash.finalize().into()))
}

/// Checks what Kafka assumes about an assignment, because one that was written by hand may violate it.
fn check_assignment(assignment: &ReplicaAssignment) -> Result<(), ImportFault> {
    let ReplicaAssignment { replicas, adding, removing } = assignment;
    // Each list with its name in messages, and its key in the topic's znode.
    let lists = [
        ("replicas", "partitions", replicas),
        ("adding replicas", "adding_replicas", adding),
        ("removing replicas", "removing_replicas", removing),
    ];
    let no_replicas = || MalformedData::new("it has no replicas").with_remedy(ImportRemedy::RestoreTopic);
    let distinct_valid_brokers = |list: &[NodeId]| -> Vec<NodeId> {
        let mut seen = BTreeSet::new();
        list.iter().copied().filter(|id| id.0 >= 0 && seen.insert(*id)).collect()
    };

    for (name, key, list) in lists {
        let Err(reason) = check_brokers(name, list) else { continue };
        let brokers = distinct_valid_brokers(list);
        if key == "partitions" && brokers.is_empty() {
            return Err(no_replicas());
        }
        return Err(reason.with_remedy(ImportRemedy::SetBrokers { key, brokers }));
    }
    if replicas.is_empty() { Err(no_replicas()) } else { Ok(()) }
}

fn check_brokers(name: &str, list: &[NodeId]) -> Result<(), MalformedData> {
    if let Some(id) = list.iter().find(|id| id.0 < 0) {
        return Err(MalformedData::new(format!("{id} among its {name} is not a broker id")));
    }
    let mut sorted = list.to_vec();
    sorted.sort();
    match sorted.array_windows::<2>().find(|[one, next]| one == next) {
        Some([id, _]) => Err(MalformedData::new(format!("broker {id} is listed twice among its {name}"))),
        None => Ok(()),
    }
}

/// Checks a partition's state for errors that no controller would make: a negative leader epoch, or an invalid ISR.
fn check_state(state: &PartitionState) -> Result<(), MalformedData> {
    if state.leader_epoch.0 < 0 {
        return Err(MalformedData::new(format!("`leader_epoch` is {}, below 0", state.leader_epoch)));
    }
    check_brokers("in-sync replicas (`isr`)", &state.isr)
}

/// The leader and the ISR members that are not among the assigned replicas. That can happen briefly during a
/// reassignment.
fn find_non_replica_members(state: &PartitionState, assignment: &ReplicaAssignment) -> BTreeSet<NodeId> {
    let members = state.isr.iter().copied().chain(state.leader);
    members.filter(|id| !assignment.replicas.contains(id)).collect()
}

/// The state that Kafka assumes for a partition without one.
fn initial_state(assignment: &ReplicaAssignment) -> PartitionState {
    PartitionState {
        leader: assignment.replicas.first().copied(),
        leader_epoch: LeaderEpoch(0),
        controller_epoch: ZkControllerEpoch(0),
        isr: assignment.replicas.clone(),
        leader_recovery_state: LeaderRecoveryState::Recovered,
    }
}

fn partition_record(
    topic_id: TopicId,
    partition_id: PartitionId,
    assignment: &ReplicaAssignment,
    state: &PartitionState,
    partition_epoch: PartitionEpoch,
) -> MetadataRecord {
    PartitionRecord {
        partition_id,
        topic_id,
        replicas: assignment.replicas.clone(),
        isr: state.isr.clone(),
        removing_replicas: assignment.removing.clone(),
        adding_replicas: assignment.adding.clone(),
        leader: state.leader.unwrap_or(NodeId::NONE),
        leader_recovery_state: state.leader_recovery_state.code(),
        leader_epoch: state.leader_epoch,
        partition_epoch,
        directories: Vec::<DirectoryId>::new(),
        ..Default::default()
    }
    .into()
}

#[cfg(test)]
mod tests {
    use metadata_core::id::ZkVersion;
    use metadata_core::metadata_version::MetadataVersion;

    use super::*;
    use crate::import::ImportContext;

    #[test]
    fn a_topic_without_an_id_gets_one_only_where_it_is_asked_for() {
        let context = ImportContext { secret: None, metadata_version: MetadataVersion::V3_9_IV0 };
        let topic = Znode { data: Some(r#"{"version":1,"partitions":{"0":[1]}}"#.into()), version: ZkVersion(0) };
        let znodes = TopicZnodes {
            name: "t",
            topic: Some(&topic),
            config: None,
            states: &BTreeMap::new(),
            stateless: &BTreeSet::new(),
        };
        let mut refuses = ZnodeImporter::new(context.clone());
        assert!(refuses.import_topic(&znodes).is_empty());
        assert_eq!(refuses.findings().problem_count(), 1);
        let mut gives = ZnodeImporter::new(context).with_topic_ids_of("ours");
        let records = gives.import_topic(&znodes);
        let MetadataRecord::Topic(record) = &records[0].record else { panic!("{records:?}") };
        assert_eq!(record.topic_id, derived_topic_id("ours", "t"));
        assert_eq!((records.len(), gives.findings().problem_count()), (2, 0));
        let said = gives.findings().warnings().iter().any(|warning| warning.reason.contains("has no id"));
        assert!(said, "{:?}", gives.findings().warnings());
    }

    #[test]
    fn derived_ids_depend_on_cluster_and_name() {
        // Pinned, because ids that were derived once are in the directories of brokers.
        assert_eq!(derived_topic_id("ours", "t").to_string(), "Zjt3QEWXiYKfD2rBJDoesw");
        let ids = [("ours", "t"), ("ours", "u"), ("our", "st")].map(|(cluster, name)| derived_topic_id(cluster, name));
        assert_eq!(BTreeSet::from(ids).len(), 3);
        assert!((0..300).all(|number| !derived_topic_id("c", &number.to_string()).to_string().starts_with('-')));
    }
}
