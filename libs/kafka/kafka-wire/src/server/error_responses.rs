//! The response to a request that failed as a whole. The error is repeated for each topic, partition or resource in it.

use kafka_common::KafkaError;
use kafka_protocol::messages::*;
use kafka_protocol::protocol::StrBytes;

use crate::convert::text;
use crate::server::{Request, Response};

/// Builds the response that fails all of `request` with `error`. `version` is the version of the request.
pub fn error_response(request: &Request, error: KafkaError, version: i16) -> Response {
    let code: i16 = error.code();
    let message: Option<StrBytes> = Some(text(error.name()));
    match request {
        Request::Fetch(_) => Response::Fetch(FetchResponse::default().with_error_code(code)),
        Request::ApiVersions(_) => Response::ApiVersions(ApiVersionsResponse::default().with_error_code(code)),
        Request::SaslHandshake(_) => Response::SaslHandshake(SaslHandshakeResponse::default().with_error_code(code)),
        Request::SaslAuthenticate(_) => {
            let response = SaslAuthenticateResponse::default().with_error_code(code).with_error_message(message);
            Response::SaslAuthenticate(response)
        }
        Request::DescribeQuorum(_) => Response::DescribeQuorum(DescribeQuorumResponse::default().with_error_code(code)),
        Request::AlterPartition(_) => Response::AlterPartition(AlterPartitionResponse::default().with_error_code(code)),
        Request::Envelope(_) => {
            Response::Envelope(EnvelopeResponse::default().with_error_code(code).with_response_data(None))
        }
        Request::FetchSnapshot(_) => Response::FetchSnapshot(FetchSnapshotResponse::default().with_error_code(code)),
        Request::BrokerRegistration(_) => {
            Response::BrokerRegistration(BrokerRegistrationResponse::default().with_error_code(code))
        }
        Request::BrokerHeartbeat(_) => {
            Response::BrokerHeartbeat(BrokerHeartbeatResponse::default().with_error_code(code))
        }
        Request::ControlledShutdown(_) => {
            Response::ControlledShutdown(ControlledShutdownResponse::default().with_error_code(code))
        }
        Request::AllocateProducerIds(_) => {
            Response::AllocateProducerIds(AllocateProducerIdsResponse::default().with_error_code(code))
        }
        Request::AssignReplicasToDirs(_) => {
            Response::AssignReplicasToDirs(AssignReplicasToDirsResponse::default().with_error_code(code))
        }
        Request::UnregisterBroker(_) => Response::UnregisterBroker(
            UnregisterBrokerResponse::default().with_error_code(code).with_error_message(message),
        ),
        Request::UpdateFeatures(_) => Response::UpdateFeatures(
            UpdateFeaturesResponse::default().with_error_code(code).with_error_message(message),
        ),
        Request::ElectLeaders(request) => {
            let topics = request.topic_partitions.iter().flatten().map(|topic| {
                use elect_leaders_response::{PartitionResult, ReplicaElectionResult};
                let partitions = topic.partitions.iter().map(|partition| {
                    PartitionResult::default()
                        .with_partition_id(*partition)
                        .with_error_code(code)
                        .with_error_message(message.clone())
                });
                ReplicaElectionResult::default()
                    .with_topic(topic.topic.clone())
                    .with_partition_result(partitions.collect())
            });
            // Version 0 has no field for an error of the whole request.
            let overall_code = if version == 0 { 0 } else { code };
            let response = ElectLeadersResponse::default().with_error_code(overall_code);
            Response::ElectLeaders(response.with_replica_election_results(topics.collect()))
        }
        Request::AlterPartitionReassignments(request) => {
            use alter_partition_reassignments_response::{ReassignablePartitionResponse, ReassignableTopicResponse};
            // Kafka's own client expects a result for each partition.
            let topics = request.topics.iter().map(|topic| {
                let partitions = topic.partitions.iter().map(|partition| {
                    ReassignablePartitionResponse::default()
                        .with_partition_index(partition.partition_index)
                        .with_error_code(code)
                        .with_error_message(message.clone())
                });
                ReassignableTopicResponse::default().with_name(topic.name.clone()).with_partitions(partitions.collect())
            });
            let response = AlterPartitionReassignmentsResponse::default().with_responses(topics.collect());
            Response::AlterPartitionReassignments(response.with_error_code(code).with_error_message(message))
        }
        Request::ListPartitionReassignments(_) => Response::ListPartitionReassignments(
            ListPartitionReassignmentsResponse::default().with_error_code(code).with_error_message(message),
        ),
        Request::CreateDelegationToken(_) => {
            Response::CreateDelegationToken(CreateDelegationTokenResponse::default().with_error_code(code))
        }
        Request::RenewDelegationToken(_) => Response::RenewDelegationToken(
            RenewDelegationTokenResponse::default().with_error_code(code).with_expiry_timestamp_ms(-1),
        ),
        Request::ExpireDelegationToken(_) => Response::ExpireDelegationToken(
            ExpireDelegationTokenResponse::default().with_error_code(code).with_expiry_timestamp_ms(-1),
        ),
        Request::CreateTopics(request) => {
            let topics = request.topics.iter().map(|topic| {
                create_topics_response::CreatableTopicResult::default()
                    .with_name(topic.name.clone())
                    .with_error_code(code)
                    .with_error_message(message.clone())
            });
            Response::CreateTopics(CreateTopicsResponse::default().with_topics(topics.collect()))
        }
        Request::DeleteTopics(request) => {
            let result = |name: Option<TopicName>| {
                delete_topics_response::DeletableTopicResult::default()
                    .with_name(name)
                    .with_error_code(code)
                    .with_error_message(message.clone())
            };
            let names = request.topic_names.iter().map(|name| result(Some(name.clone())));
            let topics = request.topics.iter().map(|topic| result(topic.name.clone()).with_topic_id(topic.topic_id));
            Response::DeleteTopics(DeleteTopicsResponse::default().with_responses(names.chain(topics).collect()))
        }
        Request::CreatePartitions(request) => {
            let results = request.topics.iter().map(|topic| {
                create_partitions_response::CreatePartitionsTopicResult::default()
                    .with_name(topic.name.clone())
                    .with_error_code(code)
                    .with_error_message(message.clone())
            });
            Response::CreatePartitions(CreatePartitionsResponse::default().with_results(results.collect()))
        }
        Request::AlterConfigs(request) => {
            let responses = request.resources.iter().map(|resource| {
                alter_configs_response::AlterConfigsResourceResponse::default()
                    .with_resource_type(resource.resource_type)
                    .with_resource_name(resource.resource_name.clone())
                    .with_error_code(code)
                    .with_error_message(message.clone())
            });
            Response::AlterConfigs(AlterConfigsResponse::default().with_responses(responses.collect()))
        }
        Request::IncrementalAlterConfigs(request) => {
            let responses = request.resources.iter().map(|resource| {
                incremental_alter_configs_response::AlterConfigsResourceResponse::default()
                    .with_resource_type(resource.resource_type)
                    .with_resource_name(resource.resource_name.clone())
                    .with_error_code(code)
                    .with_error_message(message.clone())
            });
            Response::IncrementalAlterConfigs(
                IncrementalAlterConfigsResponse::default().with_responses(responses.collect()),
            )
        }
        Request::AlterClientQuotas(request) => {
            use alter_client_quotas_response::{EntityData, EntryData};
            let entries = request.entries.iter().map(|entry| {
                let entity = entry.entity.iter().map(|component| {
                    EntityData::default()
                        .with_entity_type(component.entity_type.clone())
                        .with_entity_name(component.entity_name.clone())
                });
                EntryData::default()
                    .with_error_code(code)
                    .with_error_message(message.clone())
                    .with_entity(entity.collect())
            });
            Response::AlterClientQuotas(AlterClientQuotasResponse::default().with_entries(entries.collect()))
        }
        Request::AlterUserScramCredentials(request) => {
            let deleted = request.deletions.iter().map(|deletion| deletion.name.clone());
            let users = deleted.chain(request.upsertions.iter().map(|upsertion| upsertion.name.clone()));
            let users: std::collections::BTreeSet<StrBytes> = users.collect();
            let results = users.into_iter().map(|user| {
                alter_user_scram_credentials_response::AlterUserScramCredentialsResult::default()
                    .with_user(user)
                    .with_error_code(code)
                    .with_error_message(message.clone())
            });
            Response::AlterUserScramCredentials(
                AlterUserScramCredentialsResponse::default().with_results(results.collect()),
            )
        }
        Request::DescribeCluster(_) => Response::DescribeCluster(
            DescribeClusterResponse::default().with_error_code(code).with_error_message(message),
        ),
        Request::DescribeConfigs(request) => {
            let results = request.resources.iter().map(|resource| {
                describe_configs_response::DescribeConfigsResult::default()
                    .with_resource_type(resource.resource_type)
                    .with_resource_name(resource.resource_name.clone())
                    .with_error_code(code)
                    .with_error_message(message.clone())
            });
            Response::DescribeConfigs(DescribeConfigsResponse::default().with_results(results.collect()))
        }
        Request::DescribeAcls(_) => {
            Response::DescribeAcls(DescribeAclsResponse::default().with_error_code(code).with_error_message(message))
        }
        Request::CreateAcls(request) => {
            let result =
                create_acls_response::AclCreationResult::default().with_error_code(code).with_error_message(message);
            let results = vec![result; request.creations.len()];
            Response::CreateAcls(CreateAclsResponse::default().with_results(results))
        }
        Request::DeleteAcls(request) => {
            let result = delete_acls_response::DeleteAclsFilterResult::default()
                .with_error_code(code)
                .with_error_message(message);
            let results = vec![result; request.filters.len()];
            Response::DeleteAcls(DeleteAclsResponse::default().with_filter_results(results))
        }
    }
}
