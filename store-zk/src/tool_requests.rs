//! Requests that tools write into ZooKeeper for its controller, for example Kafka's scripts with `--zookeeper` (removed in
//! 3.0), CMAK, or Cruise Control before it used the admin client.
//!
//! They are not carried out, because ZooKeeper only follows the log, and these tools stop working for good with the
//! migration. They stay in ZooKeeper and are reported, so that the operator learns which tool has to be replaced.

use metadata_core::brokers::AssignedTopic;
use metadata_core::error::Result;
use metadata_core::image::MetadataImage;
use znodes::znode::path;
use znodes::znode::path::ZnodeKind;

use crate::read::BulkReader;

/// What a tool has asked the controller in ZooKeeper to do.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[doc(hidden)]
pub enum ToolRequest {
    /// Delete the topic with this name (Kafka's event `TopicDeletion`).
    DeleteTopic(String),
    /// A request to delete this topic, whose znode the active controller has renamed so that no later controller
    /// carries it out.
    IgnoredDeletion(String),
    /// Move replicas (`ZkPartitionReassignment`).
    ReassignPartitions,
    /// Elect preferred leaders (`ReplicaLeaderElection`).
    ElectPreferredLeaders,
    /// Create the partitions that were added to a topic's znode (`PartitionModifications`).
    AddPartitions {
        /// The topic's name.
        topic: String,
        /// How many partitions its znode lists now.
        partitions: usize,
    },
}

impl ToolRequest {
    /// The znode that holds the request.
    pub fn path(&self) -> String {
        match self {
            Self::DeleteTopic(topic) => path::pending_deletion(topic),
            Self::IgnoredDeletion(topic) => path::ignored_deletion(topic),
            Self::ReassignPartitions => path::REASSIGNMENTS.to_owned(),
            Self::ElectPreferredLeaders => path::PREFERRED_ELECTION.to_owned(),
            Self::AddPartitions { topic, .. } => path::topic(topic),
        }
    }
}

pub(crate) async fn read_admin_requests(reader: &BulkReader) -> Result<Vec<ToolRequest>> {
    let mut requests = read_deletions(reader).await?;
    let candidates = [ToolRequest::ReassignPartitions, ToolRequest::ElectPreferredLeaders];
    let znodes = reader.nodes(candidates.iter().map(ToolRequest::path).collect()).await?;
    for (request, znode) in candidates.into_iter().zip(znodes) {
        if znode.is_some() {
            requests.push(request);
        }
    }
    Ok(requests)
}

pub(crate) async fn read_deletions(reader: &BulkReader) -> Result<Vec<ToolRequest>> {
    let to_request = |name: String| match ZnodeKind::of(&path::pending_deletion(&name)) {
        ZnodeKind::IgnoredDeletion(topic) => ToolRequest::IgnoredDeletion(topic.to_owned()),
        _ => ToolRequest::DeleteTopic(name),
    };
    Ok(reader.children(path::PENDING_DELETIONS).await?.into_iter().map(to_request).collect())
}

/// A request for each topic whose znode lists a partition that `image` does not have.
pub(crate) fn added_partitions(topics: Vec<AssignedTopic>, image: &MetadataImage) -> Vec<ToolRequest> {
    let has_grown = |topic: &AssignedTopic| {
        let Some(id) = image.topics().id(&topic.name) else { return false };
        // A missing id is accepted, because old tools drop it. A different id belongs to a deleted topic, which
        // dual-write is about to remove from ZooKeeper.
        if topic.id.is_some_and(|id_in_znode| id_in_znode != id) {
            return false;
        }
        let Some(last) = topic.replicas.keys().next_back() else { return false };
        image.topics().partition(id, *last).is_none()
    };
    let grown = topics.into_iter().filter(has_grown);
    grown.map(|topic| ToolRequest::AddPartitions { partitions: topic.replicas.len(), topic: topic.name }).collect()
}
