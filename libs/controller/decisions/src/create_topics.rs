//! New topics (`ReplicationControlManager.createTopics`).

use std::collections::BTreeMap;

use kafka_common::{ApiError, KafkaError};
use kafka_config::ProtocolVersion;
use kafka_config::definitions::{InheritedConfigs, RemoteStorage};
use kafka_config::kraft_mode::TargetRelease;
use metadata_core::hooks::{PlacementRequest, UsableBroker};
use metadata_core::id::{LeaderEpoch, NodeId, PartitionEpoch, PartitionId, TopicId};
use metadata_core::image::{ConfigResource, MetadataImage};
use metadata_core::record::{MetadataRecord, PartitionRecord, TopicRecord};

use super::ControllerResult;
use super::alter_configs::{config_record, new_topic_configs};
use super::assignment::{self, ManualAssignment};
use super::elections::ClusterFitness;
use super::mutation_quota::MutationCharge;
use super::partition::{BrokerFitness as _, new_directories};
use super::review::{self, DecisionReview};
use super::topic_name::TakenNames;

/// The number of partitions in a request that does not specify one (Kafka: `CreateTopicsRequest.NO_NUM_PARTITIONS`).
const NO_NUM_PARTITIONS: i32 = -1;

/// The replication factor in a request that does not specify one (Kafka: `CreateTopicsRequest.NO_REPLICATION_FACTOR`).
const NO_REPLICATION_FACTOR: i16 = -1;

/// Defaults for topics that are created without these values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicDefaults {
    /// `num.partitions`, at least 1.
    pub partitions: i32,
    /// `default.replication.factor`, at least 1.
    pub replication_factor: i16,
    /// Whether topics may use remote storage: `remote.log.storage.system.enable`.
    pub remote_storage: RemoteStorage,
    /// The release that must be able to start with every config that clients set.
    pub target: TargetRelease,
    /// The newest `message.format.version` that every broker on ZooKeeper can read; `None` if any will do.
    pub newest_message_format: Option<ProtocolVersion>,
    /// This controller's id: topics inherit its dynamic configs, where those apply to topics.
    pub controller: Option<NodeId>,
    /// The brokers' configs that topics inherit, as in the controller's configuration file, for example
    /// `log.retention.hours`.
    pub configs: BTreeMap<String, String>,
}

impl Default for TopicDefaults {
    /// Kafka's defaults: 1 partition, 1 replica, and no remote storage.
    fn default() -> Self {
        Self {
            partitions: 1,
            replication_factor: 1,
            remote_storage: RemoteStorage::Disabled,
            target: TargetRelease::default(),
            newest_message_format: None,
            controller: None,
            configs: BTreeMap::new(),
        }
    }
}

impl TopicDefaults {
    /// The configs that a topic has if it sets none of its own.
    pub fn inherited<'a>(&'a self, image: &'a MetadataImage) -> InheritedConfigs<'a> {
        InheritedConfigs::of(image, self.controller, &self.configs)
    }
}

/// A topic to be created.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewTopic {
    /// Its name.
    pub name: String,
    /// The id that it gets, which must be unused.
    pub id: TopicId,
    /// The number of partitions; -1 for the default, or if replicas are assigned.
    pub partitions: i32,
    /// The number of replicas; -1 for the default, or if replicas are assigned.
    pub replication_factor: i16,
    /// The replicas of each partition, if they are assigned by hand.
    pub assignments: Vec<ManualAssignment>,
    /// Configs by name.
    pub configs: Vec<(String, Option<String>)>,
}

/// A topic that was created.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreatedTopic {
    /// Its id.
    pub id: TopicId,
    /// The number of its partitions.
    pub partitions: i32,
    /// The number of replicas of its first partition.
    pub replication_factor: i16,
    /// The configs that it was created with.
    pub configs: BTreeMap<String, String>,
}

/// The result for each topic, in the order of the request.
pub type TopicCreationResults = Vec<Result<CreatedTopic, ApiError>>;

/// Decides about all topics of a request. A refused one does not affect the others.
pub fn create_topics(
    fitness: &ClusterFitness<'_>,
    defaults: &TopicDefaults,
    wanted: &[NewTopic],
    charge: MutationCharge<'_>,
    review: &dyn DecisionReview,
) -> ControllerResult<TopicCreationResults> {
    let brokers = UsableBroker::list(fitness.image);
    let taken = TakenNames::of(fitness.image.topics());
    super::decide_each(
        wanted,
        |topic| topic.name.clone(),
        |topic| {
            taken.check(&topic.name)?;
            create_topic(fitness, &brokers, defaults, topic, charge, review)
        },
    )
}

fn create_topic(
    fitness: &ClusterFitness<'_>,
    brokers: &[UsableBroker],
    defaults: &TopicDefaults,
    topic: &NewTopic,
    charge: MutationCharge<'_>,
    review: &dyn DecisionReview,
) -> Result<(Vec<MetadataRecord>, CreatedTopic), ApiError> {
    let image = fitness.image;
    let configs = new_topic_configs(image, defaults, &topic.configs)?;
    let replicas = if topic.assignments.is_empty() {
        review::place(review, &placement_request(defaults, topic)?, brokers)?
    } else {
        if topic.partitions != NO_NUM_PARTITIONS || topic.replication_factor != NO_REPLICATION_FACTOR {
            let why = "with assigned replicas, the numbers of partitions and of replicas must be -1";
            return Err(ApiError::new(KafkaError::InvalidRequest, why));
        }
        assignment::check_consecutive(image, &topic.assignments, 0, None)?
    };
    let partition_count = replicas.len();

    let mut records: Vec<MetadataRecord> =
        vec![TopicRecord { name: topic.name.clone(), topic_id: topic.id, ..TopicRecord::default() }.into()];
    let resource = ConfigResource::topic(topic.name.as_str());
    records.extend(configs.iter().map(|(key, value)| config_record(&resource, key, Some(value.clone()))));

    let replication_factor = match replicas.first() {
        Some(first) => i16::try_from(first.len()).unwrap_or(i16::MAX),
        None => 0,
    };
    let created = CreatedTopic {
        id: topic.id,
        partitions: i32::try_from(partition_count).unwrap_or(i32::MAX),
        replication_factor,
        configs,
    };
    for (number, replicas) in (0..).zip(replicas) {
        records.push(new_partition(fitness, topic.id, PartitionId(number), replicas)?);
    }
    review.admit(&records)?;
    charge(partition_count)?;
    Ok((records, created))
}

/// What is to be placed, if the replicas are not assigned by hand.
fn placement_request(defaults: &TopicDefaults, topic: &NewTopic) -> Result<PlacementRequest, ApiError> {
    let replicas = match topic.replication_factor {
        NO_REPLICATION_FACTOR => defaults.replication_factor,
        1.. => topic.replication_factor,
        other => {
            let why = format!("a partition can't have {other} replicas: ask for 1 or more, or -1 for the default");
            return Err(ApiError::new(KafkaError::InvalidReplicationFactor, why));
        }
    };
    let partitions = match topic.partitions {
        NO_NUM_PARTITIONS => defaults.partitions,
        1.. => topic.partitions,
        other => {
            let why =
                format!("topic {} can't have {other} partitions: ask for 1 or more, or -1 for the default", topic.name);
            return Err(ApiError::new(KafkaError::InvalidPartitions, why));
        }
    };

    // Check the limit first, so that a huge number of partitions is refused before any work is done.
    let partitions = usize::try_from(partitions).unwrap_or(usize::MAX);
    super::check_record_count(partitions)?;
    let replicas = usize::try_from(replicas).unwrap_or_default();
    Ok(PlacementRequest::new(&topic.name, topic.id, 0..partitions, replicas))
}

/// A new partition: its live replicas are in sync, and the first of them leads.
///
/// # Errors
/// INVALID_REPLICA_ASSIGNMENT: no broker of the replicas is alive.
pub(super) fn new_partition(
    fitness: &ClusterFitness<'_>,
    topic_id: TopicId,
    partition_id: PartitionId,
    replicas: Vec<NodeId>,
) -> Result<MetadataRecord, ApiError> {
    let isr: Vec<NodeId> = replicas.iter().copied().filter(|id| fitness.may_lead(*id)).collect();
    let Some(leader) = isr.first().copied() else {
        let why = format!("every broker that partition {partition_id} is assigned to is fenced or shutting down");
        return Err(ApiError::new(KafkaError::InvalidReplicaAssignment, why));
    };
    let record = PartitionRecord {
        partition_id,
        topic_id,
        isr,
        leader,
        leader_epoch: LeaderEpoch(0),
        partition_epoch: PartitionEpoch(0),
        directories: new_directories(fitness.image, &replicas),
        replicas,
        ..PartitionRecord::default()
    };
    Ok(record.into())
}
