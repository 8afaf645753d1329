//! The replicas that a client has assigned itself.

use kafka_wire::server::Request;
use metadata_core::id::NodeId;

/// Every node on which the request puts a replica.
pub(super) fn list_assigned_nodes(request: &Request) -> Vec<NodeId> {
    let mut ids = Vec::new();
    match request {
        Request::CreateTopics(request) => {
            for assignment in request.topics.iter().flat_map(|topic| &topic.assignments) {
                ids.extend_from_slice(&assignment.broker_ids);
            }
        }
        Request::CreatePartitions(request) => {
            for assignment in request.topics.iter().flat_map(|topic| topic.assignments.iter().flatten()) {
                ids.extend_from_slice(&assignment.broker_ids);
            }
        }
        Request::AlterPartitionReassignments(request) => {
            for partition in request.topics.iter().flat_map(|topic| &topic.partitions) {
                ids.extend_from_slice(partition.replicas.as_deref().unwrap_or_default());
            }
        }
        _ => {}
    }
    ids.into_iter().map(|id| NodeId(id.0)).collect()
}
