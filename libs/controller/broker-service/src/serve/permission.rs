//! The permission that each request needs (`ControllerApis`).

use decisions::authorize::Operation;
use kafka_wire::server::Request;

/// The operation on the cluster that a request as a whole needs; `None` if it needs none, or if the topics, the configs
/// or the owner in it are checked instead.
pub(super) fn required_cluster_operation(request: &Request) -> Option<Operation> {
    match request {
        Request::Fetch(_)
        | Request::FetchSnapshot(_)
        | Request::AlterPartition(_)
        | Request::BrokerRegistration(_)
        | Request::BrokerHeartbeat(_)
        | Request::AllocateProducerIds(_)
        | Request::ControlledShutdown(_)
        | Request::AssignReplicasToDirs(_)
        | Request::Envelope(_) => Some(Operation::ClusterAction),
        Request::UnregisterBroker(_)
        | Request::ElectLeaders(_)
        | Request::AlterPartitionReassignments(_)
        | Request::AlterUserScramCredentials(_)
        | Request::CreateAcls(_)
        | Request::DescribeCluster(_)
        | Request::DeleteAcls(_)
        | Request::UpdateFeatures(_) => Some(Operation::Alter),
        Request::AlterClientQuotas(_) => Some(Operation::AlterConfigs),
        Request::ListPartitionReassignments(_) | Request::DescribeQuorum(_) | Request::DescribeAcls(_) => {
            Some(Operation::Describe)
        }
        Request::ApiVersions(_)
        | Request::SaslHandshake(_)
        | Request::SaslAuthenticate(_)
        | Request::CreateTopics(_)
        | Request::DeleteTopics(_)
        | Request::CreatePartitions(_)
        | Request::AlterConfigs(_)
        | Request::DescribeConfigs(_)
        | Request::IncrementalAlterConfigs(_)
        | Request::CreateDelegationToken(_)
        | Request::RenewDelegationToken(_)
        | Request::ExpireDelegationToken(_) => None,
    }
}
