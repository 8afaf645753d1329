//! Creates, extends and deletes topics.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use decisions::assignment::ManualAssignment;
use decisions::authorize::{AclAction, Operation};
use decisions::create_partitions::NewPartitions;
use decisions::create_topics::{CreatedTopic, NewTopic};
use decisions::elections::ClusterFitness;
use decisions::mutation_quota::MutationCharge;
use decisions::review::DecisionReview;
use decisions::{ControllerResult, create_partitions, create_topics, delete_topics};
use kafka_common::{ApiError, KafkaError};
use kafka_config::definitions::InheritedConfigs;
use kafka_protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::create_topics_response::{CreatableTopicConfigs, CreatableTopicResult};
use kafka_protocol::messages::delete_topics_response::DeletableTopicResult;
use kafka_protocol::messages::{
    CreatePartitionsRequest, CreatePartitionsResponse, CreateTopicsRequest, CreateTopicsResponse, DeleteTopicsRequest,
    DeleteTopicsResponse, TopicName,
};
use kafka_wire::convert::{from_kafka, node, text, to_kafka, topic_name};
use kafka_wire::server::RequestCaller;
use metadata_core::id::{PartitionId, TopicId};
use metadata_core::image::MetadataImage;

use super::mutations::RequestQuota;
use super::{AdminService, DELIVERY_WAIT_MAX, code_and_message, generate_id, topic_denied};

/// How long a deletion waits for the proof at the end of the takeover, which usually takes a few seconds. It must be
/// less than the 30 seconds that clients wait for a response.
const DELETION_WAIT_MAX: Duration = Duration::from_secs(10);

impl AdminService {
    pub(in crate::serve) async fn create_topics(
        &self,
        caller: &RequestCaller,
        request: &CreateTopicsRequest,
        version: i16,
    ) -> Result<CreateTopicsResponse, KafkaError> {
        let may_create_any = self.allows(caller, &AclAction::on_cluster(Operation::Create));
        let may_create = |topic: &&CreatableTopic| {
            may_create_any || self.authorize(caller, AclAction::on_topic(Operation::Create, &topic.name))
        };
        let (allowed, denied): (Vec<_>, Vec<_>) = request.topics.iter().partition(may_create);
        for topic in &allowed {
            self.log_allowed(caller, "CreateTopics", AclAction::on_topic(Operation::Create, &topic.name));
        }
        let wanted: Vec<NewTopic> = allowed.into_iter().map(new_topic).collect::<Result<_, _>>()?;

        let knows_throttling_error = version >= 6;
        let quota = self.mutations.quota_for(&self.log.image(), caller, knows_throttling_error);
        let deleted = self.migration.deleted_topics();
        let names = wanted.iter().map(|topic| &*topic.name).collect::<Vec<_>>();
        // Give brokers a moment to delete earlier topics with these names. A name that stays taken is refused below.
        _ = tokio::time::timeout(DELIVERY_WAIT_MAX, deleted.wait_until_free(&names, &self.log.image())).await;

        let decide = |fitness: &ClusterFitness<'_>, charge: MutationCharge<'_>, review: &dyn DecisionReview| {
            create_topics::create_topics(fitness, &self.topic_defaults(), &wanted, charge, review)
        };
        let outcomes = self.write_charged(caller, &quota, request.timeout_ms, request.validate_only, decide).await?;

        let denied =
            denied.into_iter().map(|topic| (topic.name.to_string(), Err(topic_denied(Operation::Create, &topic.name))));
        let outcomes = wanted.into_iter().map(|topic| topic.name).zip(outcomes).chain(denied);
        let image = self.log.image();
        let inherited = self.options.topics.inherited(&image);

        let result = |(name, outcome): (String, Result<CreatedTopic, ApiError>)| {
            let (code, message) = code_and_message(&outcome);
            let result = CreatableTopicResult::default()
                .with_name(topic_name(&name))
                .with_error_code(code)
                .with_error_message(message)
                .with_configs(None);
            let Ok(created) = outcome else { return result.with_configs(Some(Vec::new())) };
            let result = if request.validate_only && version < 7 {
                result
            } else {
                result.with_topic_id(to_kafka(created.id.0))
            };
            if !self.allows(caller, &AclAction::on_topic(Operation::DescribeConfigs, &name)) {
                let result = result.with_configs(Some(Vec::new()));
                return result.with_topic_config_error_code(KafkaError::TopicAuthorizationFailed.code());
            }
            result
                .with_num_partitions(created.partitions)
                .with_replication_factor(created.replication_factor)
                .with_configs(Some(effective_configs(inherited, &created.configs)))
        };
        let response = CreateTopicsResponse::default().with_throttle_time_ms(quota.throttle_time_ms());
        Ok(response.with_topics(outcomes.map(result).collect()))
    }

    pub(in crate::serve) async fn create_partitions(
        &self,
        caller: &RequestCaller,
        request: &CreatePartitionsRequest,
        version: i16,
    ) -> Result<CreatePartitionsResponse, KafkaError> {
        let mut wanted = Vec::new();
        let mut results = Vec::new();
        let result = |name: &str, outcome: &Result<(), ApiError>| {
            let (code, message) = code_and_message(outcome);
            CreatePartitionsTopicResult::default()
                .with_name(topic_name(name))
                .with_error_code(code)
                .with_error_message(message)
        };
        for topic in &request.topics {
            if !self.authorize_request(caller, "CreatePartitions", AclAction::on_topic(Operation::Alter, &topic.name)) {
                results.push(result(&topic.name, &Err(topic_denied(Operation::Alter, &topic.name))));
                continue;
            }
            let assignments = topic.assignments.as_ref();
            let nodes = |ids: &[kafka_protocol::messages::BrokerId]| ids.iter().copied().map(node).collect::<Vec<_>>();
            wanted.push(NewPartitions {
                name: topic.name.to_string(),
                total: topic.count,
                assignments: assignments.map(|all| all.iter().map(|one| nodes(&one.broker_ids)).collect()),
            });
        }

        let knows_throttling_error = version >= 3;
        let quota = self.mutations.quota_for(&self.log.image(), caller, knows_throttling_error);
        let decide = |fitness: &ClusterFitness<'_>, charge: MutationCharge<'_>, review: &dyn DecisionReview| {
            create_partitions::create_partitions(fitness, &wanted, charge, review)
        };
        let outcomes = self.write_charged(caller, &quota, request.timeout_ms, request.validate_only, decide).await?;
        results.extend(wanted.iter().zip(&outcomes).map(|(growth, outcome)| result(&growth.name, outcome)));
        let response = CreatePartitionsResponse::default().with_throttle_time_ms(quota.throttle_time_ms());
        Ok(response.with_results(results))
    }

    pub(in crate::serve) async fn delete_topics(
        &self,
        caller: &RequestCaller,
        request: &DeleteTopicsRequest,
        version: i16,
    ) -> Result<DeleteTopicsResponse, KafkaError> {
        if !self.options.delete_topics {
            // Clients that use an old version do not know the error.
            let error = if version < 3 { KafkaError::InvalidRequest } else { KafkaError::TopicDeletionDisabled };
            return Err(error);
        }

        let image = self.log.image();
        let may_delete_any = self.allows(caller, &AclAction::on_cluster(Operation::Delete));
        let is_allowed =
            |operation, name: &str| may_delete_any || self.authorize(caller, AclAction::on_topic(operation, name));
        let asked = TopicsToDelete::of(request, &image, is_allowed);
        for name in asked.found.values() {
            self.log_allowed(caller, "DeleteTopics", AclAction::on_topic(Operation::Delete, name));
        }
        let ids: Vec<TopicId> = asked.found.keys().copied().collect();
        if !ids.is_empty() {
            // A broker forwards one request at a time, and the proof needs one too. It sends this one again.
            let limit = if caller.is_forwarded() { Duration::ZERO } else { DELETION_WAIT_MAX };
            self.writer.wait_until_deletions_allowed(limit).await?;
        }

        let knows_throttling_error = version >= 5;
        let quota = self.mutations.quota_for(&image, caller, knows_throttling_error);
        let decide = |fitness: &ClusterFitness<'_>, charge: MutationCharge<'_>, review: &dyn DecisionReview| {
            delete_topics::delete_topics(fitness.image, &ids, charge, review)
        };
        let outcomes = self.write_charged(caller, &quota, request.timeout_ms, false, decide).await?;

        let result = |name: Option<TopicName>, id: Option<TopicId>, outcome: &Result<(), ApiError>| {
            let (code, message) = code_and_message(outcome);
            let id = id.map(|id| to_kafka(id.0)).unwrap_or_default();
            DeletableTopicResult::default()
                .with_name(name)
                .with_topic_id(id)
                .with_error_code(code)
                .with_error_message(message)
        };

        let deleted = asked.found.iter().zip(&outcomes);
        let deleted = deleted.map(|((id, name), outcome)| result(Some(topic_name(name)), Some(*id), outcome));
        let failed = asked.failed.into_iter();
        let failed = failed.map(|(name, id, refused)| result(name.as_deref().map(topic_name), id, &Err(refused)));

        // Sorted by name, or by id if there is no name, so that the order reveals nothing about topics that the client
        // may not see.
        let mut responses: Vec<_> = deleted.chain(failed).collect();
        responses.sort_by(|one, other| (&one.name, one.topic_id).cmp(&(&other.name, other.topic_id)));
        let response = DeleteTopicsResponse::default().with_throttle_time_ms(quota.throttle_time_ms());
        Ok(response.with_responses(responses))
    }

    /// Decides and writes within a client's quota. A repeated decision is charged once, and one that is not written is
    /// not charged.
    async fn write_charged<A>(
        &self,
        caller: &RequestCaller,
        quota: &RequestQuota<'_>,
        timeout_ms: i32,
        validate_only: bool,
        decide: impl Fn(&ClusterFitness<'_>, MutationCharge<'_>, &dyn DecisionReview) -> ControllerResult<A>,
    ) -> Result<A, KafkaError> {
        let decide = |fitness: &ClusterFitness<'_>, review: &dyn DecisionReview| {
            quota.refund();
            Ok(decide(fitness, &|partitions| quota.charge(partitions), review))
        };
        let written = self.write_within(caller, timeout_ms, validate_only, decide).await;
        written.inspect_err(|_| quota.refund())
    }
}

fn new_topic(topic: &CreatableTopic) -> Result<NewTopic, KafkaError> {
    let assignments = topic.assignments.iter().map(|assignment| ManualAssignment {
        partition: PartitionId(assignment.partition_index),
        replicas: assignment.broker_ids.iter().copied().map(node).collect(),
    });
    let config = |config: &kafka_protocol::messages::create_topics_request::CreatableTopicConfig| {
        (config.name.to_string(), config.value.as_ref().map(|value| value.to_string()))
    };
    Ok(NewTopic {
        name: topic.name.to_string(),
        id: TopicId(generate_id()?),
        partitions: topic.num_partitions,
        replication_factor: topic.replication_factor,
        assignments: assignments.collect(),
        configs: topic.configs.iter().map(config).collect(),
    })
}

fn effective_configs(inherited: InheritedConfigs<'_>, own: &BTreeMap<String, String>) -> Vec<CreatableTopicConfigs> {
    let configs = inherited.with_own(Some(own)).map(|(def, value, source)| {
        CreatableTopicConfigs::default()
            .with_name(text(def.name))
            .with_value(value.as_deref().map(text))
            .with_config_source(source as i8)
    });
    configs.collect()
}

/// The topics that a request wants to delete, checked in the order of `ControllerApis.deleteTopics`, so that a refusal
/// does not reveal names or ids of topics that the client may not see.
#[derive(Default)]
struct TopicsToDelete {
    /// The names of the topics that exist and may be deleted, by id.
    found: BTreeMap<TopicId, String>,
    /// The refused topics, each with the name and id that the response may show, and the error.
    failed: Vec<(Option<String>, Option<TopicId>, ApiError)>,
}

impl TopicsToDelete {
    fn of(request: &DeleteTopicsRequest, image: &MetadataImage, is_allowed: impl Fn(Operation, &str) -> bool) -> Self {
        let invalid = |why: &str| ApiError::new(KafkaError::InvalidRequest, why);
        let denied = || ApiError::new(KafkaError::TopicAuthorizationFailed, "not allowed: Delete");
        let mut asked = Self::default();
        let mut names = DistinctAndRepeated::default();
        let mut ids = DistinctAndRepeated::default();

        for name in &request.topic_names {
            names.add(name.to_string());
        }
        for topic in &request.topics {
            let id = TopicId(from_kafka(topic.topic_id));
            let name = topic.name.as_ref().map(|name| name.to_string());
            match (name, topic.topic_id.is_nil()) {
                (None, true) => asked.failed.push((None, None, invalid("a topic has neither a name nor an id"))),
                (Some(name), true) => names.add(name),
                (None, false) => ids.add(id),
                (Some(name), false) => {
                    asked.failed.push((Some(name), Some(id), invalid("specify the topic's name or its id, not both")));
                }
            }
        }

        let twice = || invalid("this topic is in the request twice");
        asked.failed.extend(names.twice.into_iter().map(|name| (Some(name), None, twice())));
        asked.failed.extend(ids.twice.iter().map(|id| (None, Some(*id), twice())));

        for id in ids.once {
            match image.topics().name(id) {
                None => {
                    let why = format!("there is no topic with id {id}");
                    asked.failed.push((None, Some(id), ApiError::new(KafkaError::UnknownTopicId, why)));
                }
                Some(name) if is_allowed(Operation::Delete, name) => {
                    asked.found.insert(id, name.to_string());
                }
                Some(name) => {
                    let visible_name =
                        if is_allowed(Operation::Describe, name) { Some(name.to_string()) } else { None };
                    asked.failed.push((visible_name, Some(id), denied()));
                }
            }
        }

        for name in names.once {
            if !is_allowed(Operation::Describe, &name) {
                asked.failed.push((Some(name), None, denied()));
                continue;
            }
            let Some(id) = image.topics().id(&name) else {
                let why = format!("there is no topic {name:?}");
                asked.failed.push((Some(name), None, ApiError::new(KafkaError::UnknownTopicOrPartition, why)));
                continue;
            };
            if !is_allowed(Operation::Delete, &name) {
                asked.failed.push((Some(name), None, denied()));
            } else if ids.twice.contains(&id) || asked.found.contains_key(&id) {
                asked.found.remove(&id);
                asked.failed.push((Some(name), Some(id), invalid("its id is in the request too")));
            } else {
                asked.found.insert(id, name);
            }
        }
        asked
    }
}

/// Sorts items into those that were added once, and those that were added more often.
struct DistinctAndRepeated<T> {
    once: BTreeSet<T>,
    twice: BTreeSet<T>,
}

impl<T> Default for DistinctAndRepeated<T> {
    fn default() -> Self {
        Self { once: BTreeSet::new(), twice: BTreeSet::new() }
    }
}

impl<T: Ord> DistinctAndRepeated<T> {
    fn add(&mut self, item: T) {
        if self.twice.contains(&item) {
            return;
        }
        match self.once.take(&item) {
            Some(before) => self.twice.insert(before),
            None => self.once.insert(item),
        };
    }
}
