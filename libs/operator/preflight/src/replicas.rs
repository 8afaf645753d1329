//! Compares the brokers' log directories with the metadata that they will get in KRaft mode.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use deployment::restart::disks::BrokerLogs;
use kafka_log::{BrokerDir, MetaProperties, MetaPropertiesVersion, ReplicaDir};
use metadata_core::id::{DirectoryId, NodeId, PartitionId, TopicId};
use metadata_core::image::MetadataImage;
use metadata_core::uuid::Uuid;
use sha2::{Digest as _, Sha256};
use znodes::znode::path;

/// A log directory, and what KRaft needs in it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DirectoryConversion {
    /// The directory's path.
    pub dir: PathBuf,
    /// The id of its broker.
    pub broker: NodeId,
    /// The directory's id: its present one, or one derived from cluster, broker and path, so that two exports are
    /// identical.
    pub directory_id: DirectoryId,
    /// Whether its `meta.properties` is of version 1 and has an id already.
    pub is_done: bool,
    /// Whether it has no `meta.properties` yet, because no broker has used it.
    pub is_new: bool,
    /// How many replicas it holds.
    pub replicas: usize,
}

/// A replica without `partition.metadata`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicIdToWrite {
    /// The log directory.
    pub dir: PathBuf,
    /// The replica's directory in it.
    pub replica: String,
    /// The topic id to write.
    pub topic_id: TopicId,
}

/// The result of the comparison.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CheckedBrokers {
    /// Why no broker must start on these directories.
    pub problems: Vec<String>,
    /// Notes for the operator.
    pub notes: Vec<String>,
    /// Replicas that the metadata does not have: Kafka sets them aside when it starts.
    pub strays: Vec<String>,
    /// The broker of each entry in `strays`, in the same order.
    pub stray_brokers: Vec<NodeId>,
    /// The topics of those strays that are missing from the metadata altogether.
    pub lost_topics: BTreeSet<String>,
    /// Replicas whose `partition.metadata` is missing, so that Kafka in KRaft mode would set them aside, and go on with
    /// empty ones.
    pub without_topic_id: Vec<TopicIdToWrite>,
    /// Every directory, with its conversion.
    pub conversions: Vec<DirectoryConversion>,
    /// The directory of each replica.
    pub replica_directories: BTreeMap<(TopicId, PartitionId, NodeId), DirectoryId>,
}

/// Compares log directories with the metadata.
pub fn check_brokers(brokers: &[BrokerLogs], image: &MetadataImage, cluster_id: &str) -> CheckedBrokers {
    let mut checked = CheckedBrokers::default();
    let mut ids = BTreeMap::new();
    for broker in brokers {
        for dir in &broker.dirs {
            checked.check_directory(broker, dir, cluster_id, image, &mut ids);
        }
        checked.check_missing_logs(broker, image);
    }

    let given: BTreeSet<NodeId> = brokers.iter().map(|broker| broker.id).collect();
    let replicas = image.topics().all_partitions().flat_map(|(_, partition)| partition.replicas.iter().copied());
    let unnamed: BTreeSet<NodeId> = replicas.filter(|id| !given.contains(id)).collect();
    if !unnamed.is_empty() {
        let list = unnamed.iter().map(NodeId::to_string).collect::<Vec<_>>().join(", ");
        checked.notes.push(format!("these brokers have replicas, but none of their log directories was named: {list}"));
    }
    checked
}

/// The id of each topic in these log directories. A topic whose replicas disagree about its id is left out.
pub fn known_topic_ids(brokers: &[BrokerLogs]) -> BTreeMap<String, TopicId> {
    let mut ids_by_topic: BTreeMap<&str, BTreeSet<TopicId>> = BTreeMap::new();
    for replica in brokers.iter().flat_map(|broker| &broker.dirs).flat_map(|dir| &dir.replicas) {
        ids_by_topic.entry(&replica.topic).or_default().extend(replica.topic_id);
    }
    let only = |ids: BTreeSet<TopicId>| if ids.len() == 1 { ids.into_iter().next() } else { None };
    ids_by_topic.into_iter().filter_map(|(topic, ids)| Some((topic.to_owned(), only(ids)?))).collect()
}

impl CheckedBrokers {
    fn check_directory(
        &mut self,
        logs: &BrokerLogs,
        dir: &BrokerDir,
        cluster_id: &str,
        image: &MetadataImage,
        ids: &mut BTreeMap<DirectoryId, PathBuf>,
    ) {
        let path = dir.path.display();
        let broker = logs.id;
        if let Some(holder) = &dir.held_by {
            self.problems.push(format!("{path} is in use by {holder}: stop the broker"));
        }
        if dir.has_metadata_log {
            self.problems.push(format!(
                "{path} holds a metadata log (__cluster_metadata-0), which an earlier migration left: move it away, unless you have a topic of that name"
            ));
        }

        let default_properties =
            MetaProperties { node_id: broker, cluster_id: cluster_id.to_owned(), directory_id: None };
        let (version, properties) = match &dir.properties {
            Some((version, properties)) => (*version, properties),
            None if dir.is_unused() => (MetaPropertiesVersion::V0, &default_properties),
            None => {
                self.problems.push(format!(
                    "{path} has no meta.properties, so its broker is unknown: if it is broker {broker}, write the file with the lines \
                     version=0, broker.id={broker} and cluster.id={cluster_id}"
                ));
                return;
            }
        };

        if properties.node_id != broker {
            self.problems.push(format!(
                "{path} belongs to broker {}, not to broker {broker}: name only what is on this machine, and export on each",
                properties.node_id
            ));
        }
        if properties.cluster_id != cluster_id && !properties.cluster_id.is_empty() {
            let other = &properties.cluster_id;
            self.problems.push(format!(
                "{path} belongs to cluster {other}, but ZooKeeper to cluster {cluster_id}: check that --zookeeper \
                 names this broker's ZooKeeper; if that has lost its data, delete {} there, and put a backup back \
                 with `zk2kraft tool restore`",
                path::CLUSTER_ID
            ));
        }

        let directory_id = properties.directory_id.unwrap_or_else(|| derived_id(cluster_id, broker, &path.to_string()));
        if let Some(other) = ids.insert(directory_id, dir.path.clone()) {
            self.problems.push(format!(
                "{path} has the same directory.id as {}: remove that line from meta.properties of the one that is a \
                 copy",
                other.display()
            ));
        }
        self.conversions.push(DirectoryConversion {
            dir: dir.path.clone(),
            broker,
            directory_id,
            is_done: version == MetaPropertiesVersion::V1 && properties.directory_id.is_some(),
            is_new: dir.properties.is_none(),
            replicas: dir.replicas.len(),
        });
        for marked in &dir.marked {
            self.notes.push(format!("{path}/{marked} is not an active replica: Kafka decides what happens to it"));
        }
        self.check_replicas(logs, dir, directory_id, image);
    }

    fn check_replicas(&mut self, logs: &BrokerLogs, dir: &BrokerDir, directory_id: DirectoryId, image: &MetadataImage) {
        let path = dir.path.display();
        let broker = logs.id;
        for replica in &dir.replicas {
            let name = replica.name();
            let metadata_id = image.topics().id(&replica.topic);
            if let Some(in_log) = replica.topic_id
                && let Some(in_metadata) = metadata_id
                && in_log != in_metadata
            {
                self.check_other_id(logs, replica, &format!("{path}/{name}"), (in_log, in_metadata), image);
                continue;
            }

            let is_assigned = |topic_id: &TopicId| {
                let partition = image.topics().partition(*topic_id, replica.partition);
                partition.is_some_and(|partition| partition.replicas.contains(&broker))
            };
            let Some(topic_id) = metadata_id.filter(is_assigned) else {
                self.strays.push(format!("{path}/{name}"));
                self.stray_brokers.push(broker);
                if metadata_id.is_none() {
                    self.lost_topics.insert(replica.topic.clone());
                }
                continue;
            };

            if replica.topic_id.is_none() {
                let dir = dir.path.clone();
                self.without_topic_id.push(TopicIdToWrite { dir, replica: name.clone(), topic_id });
            }
            if let Some(other) = self.replica_directories.insert((topic_id, replica.partition, broker), directory_id)
                && other != directory_id
            {
                self.problems.push(format!(
                    "{path}/{name} is in another directory of broker {broker}, too: move away the one with the older \
                     messages"
                ));
            }
        }
    }

    /// Handles a log whose topic id differs from that of the topic with the same name in the metadata. Either it is
    /// left over from an earlier topic, or it is this topic's only log on the broker, and the id in ZooKeeper is wrong.
    fn check_other_id(
        &mut self,
        logs: &BrokerLogs,
        replica: &ReplicaDir,
        path: &str,
        (in_log, in_metadata): (TopicId, TopicId),
        image: &MetadataImage,
    ) {
        let is_in_sync = image
            .topics()
            .partition(in_metadata, replica.partition)
            .is_some_and(|partition| partition.isr.contains(&logs.id));
        let same_partition = |other: &&ReplicaDir| other.topic == replica.topic && other.partition == replica.partition;
        let mut partition_logs = logs.dirs.iter().flat_map(|dir| &dir.replicas).filter(same_partition);
        let has_other_log = partition_logs.any(|other| other.topic_id != Some(in_log));
        if !is_in_sync || has_other_log {
            self.problems.push(format!(
                "{path} has topic id {in_log}, but the topic of that name has id {in_metadata}: it is the log of an earlier topic; \
                 move it away"
            ));
            return;
        }

        // The log exists, although under another id, so `check_missing_logs` must not report it as well.
        self.replica_directories.insert((in_metadata, replica.partition, logs.id), DirectoryId::UNASSIGNED);
        let problem = format!(
            "{} has id {in_metadata}, but the brokers keep its messages under id {in_log}: set \"topic_id\" in that znode to \
             \"{in_log}\"",
            path::topic(&replica.topic)
        );
        if !self.problems.contains(&problem) {
            self.problems.push(problem);
        }
    }

    /// Reports each in-sync replica that has no log: it has lost its messages, or is in a directory that the operator
    /// did not name.
    fn check_missing_logs(&mut self, broker: &BrokerLogs, image: &MetadataImage) {
        for (key, partition) in image.topics().all_partitions() {
            if partition.isr.contains(&broker.id)
                && !self.replica_directories.contains_key(&(key.topic_id, key.partition, broker.id))
            {
                let topic = image.topics().name(key.topic_id).map_or("", |name| name);
                self.problems.push(format!(
                    "broker {} is in sync for {topic}-{}, but none of its named directories has that replica: name all of its \
                     log.dirs",
                    broker.id, key.partition
                ));
            }
        }
    }
}

/// The new id of a log directory that has none.
fn derived_id(cluster_id: &str, broker: NodeId, path: &str) -> DirectoryId {
    derive_directory_id(&["broker's log directory", cluster_id, &broker.to_string(), path])
}

/// An id that depends on all of `parts` and nothing else: not reserved, and without a leading `-`.
pub fn derive_directory_id(parts: &[&str]) -> DirectoryId {
    let mut hash = Sha256::new();
    for part in ["zk2kraft export"].iter().chain(parts) {
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    DirectoryId(Uuid::of_hash(hash.finalize().into()))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use metadata_core::id::{Position, TimestampMs};
    use metadata_core::image::MetadataDelta;
    use metadata_core::record::{PartitionRecord, TopicRecord, VersionedRecord};

    use super::*;

    const TOPIC: TopicId = TopicId(Uuid::from_u64_pair(1, 1));

    /// Topic `t` with partitions 0 and 1 on brokers 1 and 2, the second in sync on broker 2 alone.
    fn image() -> MetadataImage {
        let partition = |partition, isr: &[i32]| {
            let replicas = vec![NodeId(1), NodeId(2)];
            let isr = isr.iter().copied().map(NodeId).collect();
            let partition_id = PartitionId(partition);
            VersionedRecord::new(
                PartitionRecord { topic_id: TOPIC, partition_id, replicas, isr, ..Default::default() },
                0,
            )
        };
        let topic = TopicRecord { name: "t".into(), topic_id: TOPIC, ..Default::default() };
        let records = [VersionedRecord::new(topic, 0), partition(0, &[1, 2]), partition(1, &[2])];
        let mut delta = MetadataDelta::new(&MetadataImage::empty());
        for record in records {
            delta.replay(&record.record).unwrap();
        }
        delta.apply(Position::START, TimestampMs(0))
    }

    fn replica(topic: &str, partition: i32, topic_id: Option<TopicId>) -> ReplicaDir {
        ReplicaDir { topic: topic.into(), partition: PartitionId(partition), topic_id }
    }

    fn dir(path: &str, replicas: Vec<ReplicaDir>) -> BrokerDir {
        let properties = MetaProperties { node_id: NodeId(1), cluster_id: "ours".into(), directory_id: None };
        BrokerDir {
            path: path.into(),
            properties: Some((MetaPropertiesVersion::V0, properties)),
            held_by: None,
            replicas,
            marked: Vec::new(),
            has_metadata_log: false,
        }
    }

    fn sound(path: &str) -> BrokerDir {
        dir(path, vec![replica("t", 0, Some(TOPIC)), replica("t", 1, Some(TOPIC))])
    }

    fn judge(dirs: Vec<BrokerDir>) -> CheckedBrokers {
        check_brokers(&[BrokerLogs { id: NodeId(1), dirs }], &image(), "ours")
    }

    #[test]
    fn sound_directories_are_converted_and_their_replicas_placed() {
        let judged = judge(vec![sound("/a")]);
        assert_eq!((judged.problems.as_slice(), judged.strays.as_slice()), (&[][..], &[][..]));
        let [conversion] = judged.conversions.as_slice() else { panic!("{judged:?}") };
        assert!(!conversion.is_done && !conversion.directory_id.is_reserved());
        assert_eq!(judged.replica_directories.len(), 2);
        assert!(judged.replica_directories.values().all(|id| *id == conversion.directory_id));
        assert!(judged.notes[0].ends_with(": 2"), "{:?}", judged.notes);
        assert_eq!(judge(vec![sound("/a")]), judged, "the same directories give the same ids");
    }

    #[test]
    fn a_directory_that_was_converted_keeps_its_id() {
        let own = derive_directory_id(&["x"]);
        let mut converted = sound("/a");
        let (_, properties) = converted.properties.take().unwrap();
        converted.properties =
            Some((MetaPropertiesVersion::V1, MetaProperties { directory_id: Some(own), ..properties }));
        let judged = judge(vec![converted]);
        assert!(judged.conversions[0].is_done && judged.problems.is_empty());
        assert_eq!(judged.conversions[0].directory_id, own);
    }

    #[test]
    fn everything_that_would_stop_a_broker_is_told() {
        let other = TopicId(Uuid::from_u64_pair(1, 2));
        type Spoil = fn(&mut BrokerDir);
        let rows: [(&str, Spoil); 5] = [
            ("in use by process 7", |dir| dir.held_by = Some("process 7".into())),
            ("holds a metadata log", |dir| dir.has_metadata_log = true),
            ("broker.id=1 and cluster.id=ours", |dir| dir.properties = None),
            ("belongs to broker 2", |dir| dir.properties.as_mut().unwrap().1.node_id = NodeId(2)),
            ("delete /cluster/id there, and put a backup back", |dir| {
                dir.properties.as_mut().unwrap().1.cluster_id = "theirs".into()
            }),
        ];
        for (expected, spoil) in rows {
            let mut spoilt = sound("/a");
            spoil(&mut spoilt);
            let judged = judge(vec![spoilt]);
            assert!(judged.problems[0].contains(expected), "{:?}", judged.problems);
        }
        // Not in sync for t-1, and in sync for t-0, whose log is in the other directory.
        let earlier = [replica("t", 1, Some(other)), replica("t", 0, Some(other))];
        for earlier in earlier {
            let judged = judge(vec![dir("/a", vec![earlier]), dir("/b", vec![replica("t", 0, Some(TOPIC))])]);
            assert!(judged.problems[0].contains("of an earlier topic"), "{:?}", judged.problems);
        }
        let live = judge(vec![dir("/a", vec![replica("t", 0, Some(other))])]);
        assert_matches!(&*live.problems, [one] if one.contains(&format!("to \"{other}\"")));
        let lost = judge(vec![dir("/a", vec![replica("t", 1, Some(TOPIC))])]);
        assert!(lost.problems[0].contains("in sync for t-0"), "{:?}", lost.problems);
        let twice = judge(vec![sound("/a"), dir("/b", vec![replica("t", 0, Some(TOPIC))])]);
        assert!(twice.problems[0].contains("is in another directory"), "{:?}", twice.problems);
    }

    #[test]
    fn a_new_directory_becomes_the_brokers() {
        let mut new = dir("/new", Vec::new());
        new.properties = None;
        let judged = judge(vec![sound("/a"), new]);
        assert_eq!(judged.problems, Vec::<String>::new());
        assert!(judged.conversions[1].is_new && !judged.conversions[1].is_done);
    }

    #[test]
    fn a_topic_has_the_id_that_all_its_directories_have() {
        let other = TopicId(Uuid::from_u64_pair(1, 2));
        let logs = |replicas| [BrokerLogs { id: NodeId(1), dirs: vec![dir("/a", replicas)] }];
        let agreed =
            known_topic_ids(&logs(vec![replica("t", 0, Some(TOPIC)), replica("t", 1, None), replica("u", 0, None)]));
        assert_eq!(agreed, [("t".to_owned(), TOPIC)].into());
        assert!(known_topic_ids(&logs(vec![replica("t", 0, Some(TOPIC)), replica("t", 1, Some(other))])).is_empty());
    }

    #[test]
    fn a_replica_out_of_sync_may_be_missing() {
        let judged = judge(vec![dir("/a", vec![replica("t", 0, Some(TOPIC))])]);
        assert_eq!(judged.problems, Vec::<String>::new());
        assert_eq!(judged.replica_directories.len(), 1);
    }

    #[test]
    fn strays_and_missing_topic_ids_are_listed() {
        let replicas = vec![
            replica("t", 0, None),
            replica("t", 1, Some(TOPIC)),
            replica("t", 9, Some(TOPIC)),
            replica("gone", 0, None),
        ];
        let judged = judge(vec![dir("/a", replicas)]);
        assert_eq!(judged.strays, ["/a/t-9", "/a/gone-0"]);
        assert_eq!(judged.lost_topics, ["gone".to_owned()].into());
        let expected = TopicIdToWrite { dir: "/a".into(), replica: "t-0".into(), topic_id: TOPIC };
        assert_eq!(judged.without_topic_id, [expected]);
        assert_eq!(judged.problems, Vec::<String>::new());
    }

    #[test]
    fn ids_depend_on_every_part() {
        let ids: BTreeSet<_> = [
            derived_id("a", NodeId(1), "/x"),
            derived_id("a", NodeId(1), "/y"),
            derived_id("a", NodeId(2), "/x"),
            derived_id("b", NodeId(1), "/x"),
        ]
        .into();
        assert_eq!(ids.len(), 4);
        for number in 0..200 {
            assert!(!derive_directory_id(&[&number.to_string()]).0.to_string().starts_with('-'));
        }
    }
}
