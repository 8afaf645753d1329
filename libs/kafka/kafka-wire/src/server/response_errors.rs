//! Finds the errors in a response, at whatever depth its type has them.

use std::collections::BTreeSet;

use super::Response;

impl Response {
    /// The error codes other than 0 in the response to a client's request. Responses to the brokers' own requests, and
    /// to the steps before a login, have none here.
    pub fn client_error_codes(&self) -> BTreeSet<i16> {
        let mut codes = BTreeSet::new();
        match self {
            Self::CreateTopics(it) => codes.extend(it.topics.iter().map(|it| it.error_code)),
            Self::DeleteTopics(it) => codes.extend(it.responses.iter().map(|it| it.error_code)),
            Self::CreatePartitions(it) => codes.extend(it.results.iter().map(|it| it.error_code)),
            Self::DescribeConfigs(it) => codes.extend(it.results.iter().map(|it| it.error_code)),
            Self::AlterConfigs(it) => codes.extend(it.responses.iter().map(|it| it.error_code)),
            Self::IncrementalAlterConfigs(it) => codes.extend(it.responses.iter().map(|it| it.error_code)),
            Self::AlterClientQuotas(it) => codes.extend(it.entries.iter().map(|it| it.error_code)),
            Self::AlterUserScramCredentials(it) => codes.extend(it.results.iter().map(|it| it.error_code)),
            Self::CreateAcls(it) => codes.extend(it.results.iter().map(|it| it.error_code)),
            Self::DescribeAcls(it) => codes.extend([it.error_code]),
            Self::CreateDelegationToken(it) => codes.extend([it.error_code]),
            Self::RenewDelegationToken(it) => codes.extend([it.error_code]),
            Self::ExpireDelegationToken(it) => codes.extend([it.error_code]),
            Self::ListPartitionReassignments(it) => codes.extend([it.error_code]),
            Self::DescribeCluster(it) => codes.extend([it.error_code]),
            Self::UnregisterBroker(it) => codes.extend([it.error_code]),
            Self::DeleteAcls(it) => {
                for filter in &it.filter_results {
                    codes.insert(filter.error_code);
                    codes.extend(filter.matching_acls.iter().map(|it| it.error_code));
                }
            }
            Self::ElectLeaders(it) => {
                codes.insert(it.error_code);
                for topic in &it.replica_election_results {
                    codes.extend(topic.partition_result.iter().map(|it| it.error_code));
                }
            }
            Self::AlterPartitionReassignments(it) => {
                codes.insert(it.error_code);
                for topic in &it.responses {
                    codes.extend(topic.partitions.iter().map(|it| it.error_code));
                }
            }
            Self::DescribeQuorum(it) => {
                codes.insert(it.error_code);
                for topic in &it.topics {
                    codes.extend(topic.partitions.iter().map(|it| it.error_code));
                }
            }
            Self::UpdateFeatures(it) => {
                codes.insert(it.error_code);
                codes.extend(it.results.iter().map(|it| it.error_code));
            }
            Self::AllocateProducerIds(_)
            | Self::AlterPartition(_)
            | Self::ApiVersions(_)
            | Self::AssignReplicasToDirs(_)
            | Self::BrokerHeartbeat(_)
            | Self::BrokerRegistration(_)
            | Self::ControlledShutdown(_)
            | Self::Envelope(_)
            | Self::Fetch(_)
            | Self::FetchSnapshot(_)
            | Self::SaslAuthenticate(_)
            | Self::SaslHandshake(_) => {}
        }
        codes.remove(&0);
        codes
    }
}
