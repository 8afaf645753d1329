//! Moves partitions, and elects leaders on request.

use std::collections::BTreeSet;

use decisions::elect_leaders::{ElectionType, elect_leaders};
use decisions::elections::ClusterFitness;
use decisions::reassign::{PartitionReassignment, reassign};
use decisions::review::DecisionReview;
use kafka_common::{ApiError, KafkaError};
use kafka_protocol::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use kafka_protocol::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use kafka_protocol::messages::list_partition_reassignments_response::{
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, ElectLeadersRequest, ElectLeadersResponse,
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
};
use kafka_wire::convert::{brokers, node, topic_name};
use kafka_wire::server::RequestCaller;
use metadata_core::id::PartitionId;
use migration::gate::WriteClass;

use super::{AdminService, code_and_message};

impl AdminService {
    pub(in crate::serve) async fn reassign(
        &self,
        caller: &RequestCaller,
        request: &AlterPartitionReassignmentsRequest,
    ) -> Result<AlterPartitionReassignmentsResponse, KafkaError> {
        let mut wanted = Vec::new();
        for topic in &request.topics {
            wanted.extend(topic.partitions.iter().map(|asked| PartitionReassignment {
                topic: topic.name.to_string(),
                partition: PartitionId(asked.partition_index),
                target: asked.replicas.as_ref().map(|ids| ids.iter().copied().map(node).collect()),
            }));
        }

        let unclean = self.options.unclean_elections.by_default;
        let decide =
            |fitness: &ClusterFitness<'_>, review: &dyn DecisionReview| Ok(reassign(fitness, &wanted, unclean, review));
        let mut outcomes = self.write_within(caller, request.timeout_ms, false, decide).await?.into_iter();

        let mut responses = Vec::new();
        for topic in &request.topics {
            let partition = |(partition, outcome): (i32, Result<(), ApiError>)| {
                let (code, message) = code_and_message(&outcome);
                ReassignablePartitionResponse::default()
                    .with_partition_index(partition)
                    .with_error_code(code)
                    .with_error_message(message)
            };
            let indexes = topic.partitions.iter().map(|asked| asked.partition_index);
            let partitions = indexes.zip(&mut outcomes).map(partition).collect();
            responses
                .push(ReassignableTopicResponse::default().with_name(topic.name.clone()).with_partitions(partitions));
        }
        Ok(AlterPartitionReassignmentsResponse::default().with_error_message(None).with_responses(responses))
    }

    pub(in crate::serve) async fn list_reassignments(
        &self,
        request: &ListPartitionReassignmentsRequest,
    ) -> Result<ListPartitionReassignmentsResponse, KafkaError> {
        // Never answer from an outdated image, because an empty list tells a script that a broker can be retired.
        let leadership = self.writer.check_leads().await?;
        self.writer.confirm_leadership(leadership).await?;

        let image = self.log.image();
        let wanted: Option<BTreeSet<(&str, i32)>> = request.topics.as_ref().map(|topics| {
            topics
                .iter()
                .flat_map(|topic| topic.partition_indexes.iter().map(|index| (topic.name.as_str(), *index)))
                .collect()
        });

        let mut topics = Vec::new();
        for (name, topic_id) in image.topics().iter_by_name() {
            let is_wanted =
                |partition: PartitionId| wanted.as_ref().is_none_or(|wanted| wanted.contains(&(name, partition.0)));
            let ongoing = image
                .topics()
                .partitions(topic_id)
                .filter(|(partition, registration)| registration.is_being_reassigned() && is_wanted(*partition));
            let partitions: Vec<_> = ongoing
                .map(|(partition, registration)| {
                    OngoingPartitionReassignment::default()
                        .with_partition_index(partition.0)
                        .with_replicas(brokers(&registration.replicas))
                        .with_adding_replicas(brokers(&registration.adding_replicas))
                        .with_removing_replicas(brokers(&registration.removing_replicas))
                })
                .collect();
            if !partitions.is_empty() {
                topics
                    .push(OngoingTopicReassignment::default().with_name(topic_name(name)).with_partitions(partitions));
            }
        }
        Ok(ListPartitionReassignmentsResponse::default().with_error_message(None).with_topics(topics))
    }

    pub(in crate::serve) async fn elect_leaders(
        &self,
        caller: &RequestCaller,
        request: &ElectLeadersRequest,
    ) -> Result<ElectLeadersResponse, KafkaError> {
        let wanted = match request.election_type {
            0 => ElectionType::Preferred,
            1 => ElectionType::Unclean,
            _ => return Err(KafkaError::InvalidRequest),
        };
        let named: Option<Vec<(String, PartitionId)>> = request.topic_partitions.as_ref().map(|topics| {
            let partitions = topics
                .iter()
                .flat_map(|topic| topic.partitions.iter().map(|partition| (topic.topic.to_string(), *partition)));
            partitions.map(|(topic, partition)| (topic, PartitionId(partition))).collect()
        });

        let decide =
            |fitness: &ClusterFitness<'_>, _: &dyn DecisionReview| Ok(elect_leaders(fitness, wanted, named.as_deref()));
        // Partitions may be unavailable, so an election must not wait for ZooKeeper to catch up, as other changes do.
        let written = self.write(caller, WriteClass::LeaderAndIsr, i32::MAX, false, decide).await?;
        let outcomes = self.answer_after_delivery(written).await;

        let mut results: Vec<ReplicaElectionResult> = Vec::new();
        for (topic, partition, outcome) in outcomes {
            let (code, message) = code_and_message(&outcome);
            let result = PartitionResult::default()
                .with_partition_id(partition.0)
                .with_error_code(code)
                .with_error_message(message);
            match results.iter_mut().rfind(|listed| **listed.topic == *topic) {
                Some(listed) => listed.partition_result.push(result),
                None => results.push(
                    ReplicaElectionResult::default().with_topic(topic_name(&topic)).with_partition_result(vec![result]),
                ),
            }
        }
        Ok(ElectLeadersResponse::default().with_replica_election_results(results))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use kafka_config::OldestRelease;
    use metadata_core::contract::{MemLog, MemStore};
    use metadata_core::id::NodeId;
    use metadata_core::log::MetadataLog;
    use migration::gate::{DivergenceBudget, Gate};
    use migration::{Migration, MigrationOptions};

    use super::*;
    use crate::channel::DeliveryMonitor;
    use crate::serve::AdminOptions;
    use crate::write::{MetadataWriter, WriteLocks};

    fn leading_service(log: &MemLog) -> AdminService {
        let own = NodeId(3000);
        log.elect(own);
        let shared = || Arc::new(log.clone());
        let builder = Migration::builder(MigrationOptions::new("cluster"), shared(), Arc::new(MemStore::new()));
        let (_, migration) = builder.sole_voter(own).without_brokers().build().unwrap();
        let gate = Gate::over(&log.image(), DivergenceBudget::default());
        let writer = MetadataWriter::new(shared(), gate, WriteLocks::default());
        let deliveries = DeliveryMonitor::default();
        let options = AdminOptions::default();
        AdminService::new(shared(), migration, writer, deliveries, options, OldestRelease::default())
    }

    #[tokio::test]
    async fn only_a_confirmed_leader_says_that_no_reassignment_is_under_way() {
        let log = MemLog::new();
        let service = leading_service(&log);
        let request = ListPartitionReassignmentsRequest::default().with_topics(None);
        assert_eq!(service.list_reassignments(&request).await.unwrap().topics, []);
        log.fail_confirmations();
        assert_eq!(service.list_reassignments(&request).await, Err(KafkaError::NotController));
    }
}
