//! Counts the replicas of each broker. If that fails, it reports everything that is wrong with ZooKeeper's content.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use metadata_core::brokers::AssignedReplicas;
use metadata_core::error::{ErrorKind, Result};
use metadata_core::id::NodeId;
use migration::copy::rehearse;
use store_zk::ZkStore;

/// Counts replicas. If the count fails at a topic that can't be read, everything is read once as the copy would do, so
/// that the operator sees all problems at once.
pub(crate) struct ReplicaCounter(pub(crate) Arc<ZkStore>);

#[async_trait]
impl AssignedReplicas for ReplicaCounter {
    async fn count_assigned_replicas(&self) -> Result<BTreeMap<NodeId, u64>> {
        match self.0.count_assigned_replicas().await {
            Err(first) if first.kind() == ErrorKind::Invalid => {
                rehearse(self.0.as_ref()).await?;
                // The copy would accept what the count can't read, so the count's own reason is returned.
                Err(first)
            }
            counted => counted,
        }
    }
}
