//! `/brokers/topics/T`: the topic's id and the replicas of its partitions (Kafka: `TopicZNode`).

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use metadata_core::id::{NodeId, PartitionId, TopicId};

use super::MalformedData;
use super::json::{JsonObject, ObjectWriter};

/// The replicas of one partition.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ReplicaAssignment {
    /// All replicas in preferred order, including those of a reassignment in progress.
    pub replicas: Vec<NodeId>,
    /// Replicas that a reassignment in progress adds.
    pub adding: Vec<NodeId>,
    /// Replicas that a reassignment in progress removes.
    pub removing: Vec<NodeId>,
}

/// The content of a topic's znode, in any version. The `version` key is ignored, as in Kafka.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TopicZnode {
    /// The topic's id. It is missing if the topic was created with an inter-broker protocol below 2.8 and no later
    /// controller has added it.
    pub topic_id: Option<TopicId>,
    /// The assignment of each partition.
    pub partitions: BTreeMap<PartitionId, ReplicaAssignment>,
    /// Partitions that have a reassignment but are not listed. Kafka ignores them too.
    pub unlisted: BTreeSet<PartitionId>,
}

type ReplicasByPartition = BTreeMap<PartitionId, Vec<NodeId>>;

/// Decodes the map under `key`, from partition numbers to lists of brokers.
fn decode_replica_map(json: &JsonObject, key: &str) -> Result<ReplicasByPartition, MalformedData> {
    let Some(map) = json.opt_object(key)? else { return Ok(ReplicasByPartition::new()) };
    let lists = map.ints_map().map_err(|error| MalformedData::new(format!("in `{key}`: {error}")))?;

    let mut replicas = ReplicasByPartition::new();
    for (partition, ids) in lists {
        // Only the canonical spelling is accepted, because `1` and `01` would be two keys for the same partition.
        let number = match partition.parse::<i32>() {
            Ok(number) if number >= 0 && number.to_string() == partition => number,
            _ => return Err(MalformedData::new(format!("in `{key}`: {partition:?} is not a partition number"))),
        };
        replicas.insert(PartitionId(number), ids.into_iter().map(NodeId).collect());
    }
    Ok(replicas)
}

impl TopicZnode {
    /// Decodes versions 1 to 3. For reassignments of partitions that are not listed, only the partition numbers are
    /// kept.
    ///
    /// # Errors
    /// The data is not a JSON object, has a value of the wrong type, or has an invalid topic id. Kafka treats broken
    /// JSON as "no id".
    pub fn decode(data: &[u8]) -> Result<Self, MalformedData> {
        let json = JsonObject::parse(data)?;
        let topic_id = match json.opt_string("topic_id")? {
            None => None,
            Some(text) => {
                Some(TopicId(text.parse().map_err(|error| MalformedData::new(format!("in `topic_id`: {error}")))?))
            }
        };

        let mut adding = decode_replica_map(&json, "adding_replicas")?;
        let mut removing = decode_replica_map(&json, "removing_replicas")?;
        let partitions: BTreeMap<PartitionId, ReplicaAssignment> = decode_replica_map(&json, "partitions")?
            .into_iter()
            .map(|(partition, replicas)| {
                let assignment = ReplicaAssignment {
                    replicas,
                    adding: adding.remove(&partition).unwrap_or_default(),
                    removing: removing.remove(&partition).unwrap_or_default(),
                };
                (partition, assignment)
            })
            .collect();
        let unlisted = adding.into_keys().chain(removing.into_keys()).collect();
        Ok(Self { topic_id, partitions, unlisted })
    }

    /// Encodes the znode's data as version 3: always with all three maps, and with the id if there is one.
    pub fn encode(&self) -> Bytes {
        let partitions = self.partitions.iter().map(|(partition, assignment)| {
            let lists = AssignmentRef {
                replicas: &assignment.replicas,
                adding: &assignment.adding,
                removing: &assignment.removing,
            };
            (*partition, lists)
        });
        encode(self.topic_id, partitions)
    }
}

/// Whether the data of a topic, or of a partition's state, names observers, which are replicas that Confluent Server
/// keeps out of the in-sync replicas. Their format is not documented: any key that ends in `observers` counts, unless
/// its value is empty.
pub(crate) fn has_observers(data: &[u8]) -> bool {
    const KEY: &str = "observers";
    // Avoid parsing: most clusters have no observers, and there may be millions of partitions.
    let is_named = data.windows(KEY.len()).any(|part| part == KEY.as_bytes());
    is_named && JsonObject::parse(data).is_ok_and(|json| json.has_content_at(|key| key.ends_with(KEY)))
}

/// A borrowed [`ReplicaAssignment`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct AssignmentRef<'a> {
    pub(crate) replicas: &'a [NodeId],
    pub(crate) adding: &'a [NodeId],
    pub(crate) removing: &'a [NodeId],
}

/// Encodes a topic without building a [`TopicZnode`] first.
pub(crate) fn encode<'a>(
    topic_id: Option<TopicId>,
    partitions: impl Iterator<Item = (PartitionId, AssignmentRef<'a>)> + Clone,
) -> Bytes {
    let add_partition = |map: ObjectWriter, partition: PartitionId, ids: &[NodeId]| {
        map.ints(&partition.to_string(), ids.iter().map(|id| id.0))
    };
    // Only partitions with a reassignment are listed here.
    let reassigned = |ids: fn(&AssignmentRef<'a>) -> &'a [NodeId]| {
        let running = partitions.clone().filter(|(_, lists)| !ids(lists).is_empty());
        running.fold(ObjectWriter::new(), |map, (partition, lists)| add_partition(map, partition, ids(&lists)))
    };
    let json = ObjectWriter::new().int("version", 3);
    let json = match topic_id {
        Some(id) => json.string("topic_id", &id.to_string()),
        None => json,
    };
    let replicas = partitions
        .clone()
        .fold(ObjectWriter::new(), |map, (partition, lists)| add_partition(map, partition, lists.replicas));
    json.object("partitions", replicas)
        .object("adding_replicas", reassigned(|lists| lists.adding))
        .object("removing_replicas", reassigned(|lists| lists.removing))
        .finish()
}

#[cfg(test)]
mod tests {
    use super::*;
    use metadata_core::uuid::Uuid;

    fn ids(list: &[i32]) -> Vec<NodeId> {
        list.iter().copied().map(NodeId).collect()
    }

    #[test]
    fn all_three_versions_are_read() {
        let one = TopicZnode::decode(br#"{"version":1,"partitions":{"0":[1,2],"11":[]}}"#).unwrap();
        assert_eq!(one.topic_id, None);
        assert_eq!(one.partitions[&PartitionId(0)].replicas, ids(&[1, 2]));
        assert_eq!(one.partitions[&PartitionId(11)], ReplicaAssignment::default());

        let two = TopicZnode::decode(
            br#"{"removing_replicas":{"0":[1]},"partitions":{"0":[3,1,2]},"adding_replicas":{"0":[3],"9":[4]},"version":2}"#,
        )
        .unwrap();
        let expected = ReplicaAssignment { replicas: ids(&[3, 1, 2]), adding: ids(&[3]), removing: ids(&[1]) };
        assert_eq!(two.partitions, BTreeMap::from([(PartitionId(0), expected)]));
        assert_eq!(two.unlisted, BTreeSet::from([PartitionId(9)]));

        let three =
            TopicZnode::decode(br#"{"version":3,"topic_id":"AAAAAAAAAAAAAAAAAAAABw","partitions":{}}"#).unwrap();
        assert_eq!(three.topic_id, Some(TopicId(Uuid::from_u64_pair(0, 7))));
    }

    #[test]
    fn missing_and_null_maps_are_empty() {
        let topic = TopicZnode::decode(br#"{"partitions":null,"topic_id":null,"future":{"key":1}}"#).unwrap();
        assert_eq!(topic, TopicZnode::default());
    }

    #[test]
    fn observers_are_noticed_whatever_their_format() {
        for (data, expected) in [
            (r#"{"partitions":{"0":[1,2,3]},"observers":{"0":[3]}}"#, true),
            (r#"{"partitions":{"0":[1,2,3]},"target_observers":[{"partition":0,"replicas":[3]}]}"#, true),
            (r#"{"leader":1,"isr":[1],"observers":[3]}"#, true),
            (r#"{"partitions":{"0":[1]},"observers":{},"target_observers":null}"#, false),
            (r#"{"partitions":{"0":[1]},"observers":{"0":[],"1":[]}}"#, false),
            (r#"{"partitions":{"0":[1]}}"#, false),
            ("observers", false),
        ] {
            assert_eq!(has_observers(data.as_bytes()), expected, "{data}");
        }
    }

    #[test]
    fn partitions_are_written_in_the_order_of_their_numbers() {
        let topic = TopicZnode {
            topic_id: Some(TopicId(Uuid::from_u64_pair(0, 7))),
            partitions: BTreeMap::from([
                (PartitionId(10), ReplicaAssignment { replicas: ids(&[1]), ..Default::default() }),
                (
                    PartitionId(2),
                    ReplicaAssignment { replicas: ids(&[2, 1, 3]), adding: ids(&[3]), removing: ids(&[1]) },
                ),
            ]),
            unlisted: BTreeSet::new(),
        };
        let json = topic.encode();
        assert_eq!(
            json,
            "{\"version\":3,\"topic_id\":\"AAAAAAAAAAAAAAAAAAAABw\",\"partitions\":{\"2\":[2,1,3],\"10\":[1]},\
             \"adding_replicas\":{\"2\":[3]},\"removing_replicas\":{\"2\":[1]}}"
        );
        assert_eq!(TopicZnode::decode(&json), Ok(topic));
    }

    #[test]
    fn what_is_wrong_is_said() {
        let cases = [
            (r#"{"partitions":{"x":[1]}}"#, "partition number"),
            (r#"{"partitions":{"-1":[1]}}"#, "partition number"),
            (r#"{"partitions":{"0":[1],"00":[2]}}"#, "\"00\" is not a partition number"),
            (r#"{"partitions":{"+0":[1]}}"#, "partition number"),
            (r#"{"partitions":{"-0":[1]}}"#, "partition number"),
            (r#"{"partitions":{"01":[1]}}"#, "partition number"),
            (r#"{"partitions":{"1":[1]},"adding_replicas":{"01":[1]}}"#, "in `adding_replicas`"),
            (r#"{"partitions":{"4294967296":[1]}}"#, "partition number"),
            (r#"{"partitions":{"0":[1.5]}}"#, "`0`"),
            (r#"{"partitions":{"0":{}}}"#, "`0`"),
            (r#"{"partitions":[]}"#, "`partitions`"),
            (r#"{"partitions":{},"topic_id":"short"}"#, "`topic_id`"),
            (r#"{"partitions":{},"topic_id":7}"#, "`topic_id`"),
            ("", "no data"),
            ("{", "not JSON"),
        ];
        for (json, reason) in cases {
            let error = TopicZnode::decode(json.as_bytes()).unwrap_err().to_string();
            assert!(error.contains(reason), "{json}: {error}");
        }
    }
}
