//! Finds the errors in a response, at whatever depth its type has them.

use std::collections::BTreeSet;

use super::Response;

impl Response {
    /// The error codes other than 0 in the response to a client's request. The set is always empty for responses to the
    /// brokers' own requests, to Envelope, to ApiVersions, and to SASL requests.
    pub fn client_error_codes(&self) -> BTreeSet<i16> {
        self.list_client_errors().into_iter().collect()
    }

    /// The same codes, once for each topic or other item that has them. That is how a broker's metrics count them.
    pub fn list_client_errors(&self) -> Vec<i16> {
        let mut codes = Vec::new();
        match self {
            Self::CreateTopics(response) => codes.extend(response.topics.iter().map(|result| result.error_code)),
            Self::DeleteTopics(response) => codes.extend(response.responses.iter().map(|result| result.error_code)),
            Self::CreatePartitions(response) => codes.extend(response.results.iter().map(|result| result.error_code)),
            Self::DescribeConfigs(response) => codes.extend(response.results.iter().map(|result| result.error_code)),
            Self::AlterConfigs(response) => codes.extend(response.responses.iter().map(|result| result.error_code)),
            Self::IncrementalAlterConfigs(response) => {
                codes.extend(response.responses.iter().map(|result| result.error_code))
            }
            Self::AlterClientQuotas(response) => codes.extend(response.entries.iter().map(|result| result.error_code)),
            Self::AlterUserScramCredentials(response) => {
                codes.extend(response.results.iter().map(|result| result.error_code))
            }
            Self::CreateAcls(response) => codes.extend(response.results.iter().map(|result| result.error_code)),
            Self::DescribeAcls(response) => codes.extend([response.error_code]),
            Self::CreateDelegationToken(response) => codes.extend([response.error_code]),
            Self::RenewDelegationToken(response) => codes.extend([response.error_code]),
            Self::ExpireDelegationToken(response) => codes.extend([response.error_code]),
            Self::ListPartitionReassignments(response) => codes.extend([response.error_code]),
            Self::DescribeCluster(response) => codes.extend([response.error_code]),
            Self::UnregisterBroker(response) => codes.extend([response.error_code]),
            Self::DeleteAcls(response) => {
                for filter in &response.filter_results {
                    codes.push(filter.error_code);
                    codes.extend(filter.matching_acls.iter().map(|result| result.error_code));
                }
            }
            Self::ElectLeaders(response) => {
                codes.push(response.error_code);
                for topic in &response.replica_election_results {
                    codes.extend(topic.partition_result.iter().map(|result| result.error_code));
                }
            }
            Self::AlterPartitionReassignments(response) => {
                codes.push(response.error_code);
                for topic in &response.responses {
                    codes.extend(topic.partitions.iter().map(|result| result.error_code));
                }
            }
            Self::DescribeQuorum(response) => {
                codes.push(response.error_code);
                for topic in &response.topics {
                    codes.extend(topic.partitions.iter().map(|result| result.error_code));
                }
            }
            Self::UpdateFeatures(response) => {
                codes.push(response.error_code);
                codes.extend(response.results.iter().map(|result| result.error_code));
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
        codes.retain(|code| *code != 0);
        codes
    }
}
