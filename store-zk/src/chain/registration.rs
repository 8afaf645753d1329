//! The active controller's entry in `/brokers/ids`, for brokers of Kafka 2.8. They look up the controller's address
//! there when they shut down. Without the entry they stop while they still lead partitions
//! (`KafkaServer.controlledShutdown`).
//!
//! A claim creates the entry as an ephemeral znode of the chain's session, so it disappears with the chain. A rollback
//! deletes it, because the brokers' own controller would take it for a broker.

use std::collections::BTreeMap;
use std::sync::Arc;

use kafka_config::{BrokerRelease, OldestRelease};
use metadata_core::error::Result;
use metadata_core::id::NodeId;
use metadata_core::image::ListenerEndpoint;
use zk_session::{CreateMode, ZkCode, ZkError, ZkOp, ZkSession};
use znodes::znode::broker::{encode_controller, is_controller};
use znodes::znode::path;

use crate::error::zk_error;

/// Whether and how a controller registers in `/brokers/ids` while it holds the role. By default it doesn't.
#[derive(Debug, Clone, Default)]
pub struct ControllerZnodeRegistration {
    /// Its addresses, by the name of the brokers' listener.
    pub relays: BTreeMap<String, ListenerEndpoint>,
    /// The oldest release among the brokers. The controller registers only if that is Kafka 2.8, because tools that
    /// read `/brokers/ids` then see one more broker.
    pub oldest_release: OldestRelease,
}

impl ControllerZnodeRegistration {
    /// The operations for the claim of controller `id`. They replace an entry from the controller's earlier session,
    /// but never the entry of a broker.
    pub(super) async fn plan(&self, session: &Arc<dyn ZkSession>, id: NodeId, secure: bool) -> Result<Vec<ZkOp>> {
        if self.relays.is_empty() || self.oldest_release.get() > BrokerRelease::V2_8 {
            return Ok(Vec::new());
        }
        let path = path::broker(id);
        let data = encode_controller(&self.relays);
        let acl = super::acl_of(&path, secure);
        let create = ZkOp::Create { path: path.clone(), data, acl, mode: CreateMode::Ephemeral };
        match session.get_data(&path).await {
            Ok(node) if is_controller(&node.data) => Ok(vec![ZkOp::delete(path, node.stat.version), create]),
            Ok(_) => Ok(Vec::new()),
            Err(ZkError::Definite { code: ZkCode::NoNode, .. }) => Ok(vec![create]),
            Err(error) => Err(zk_error("read of the controller's entry in /brokers/ids", error)),
        }
    }
}
