//! The results of reads.

use std::fmt;

use bytes::Bytes;
use metadata_core::id::ZkVersion;
use znodes::znode::Znode;

/// ZooKeeper's metadata of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Stat {
    /// zxid of the transaction that created the node.
    pub czxid: i64,
    /// zxid of the transaction that last set its data.
    pub mzxid: i64,
    /// When the node was created, in milliseconds since 1970 by the leader's clock.
    pub ctime_ms: i64,
    /// When its data was last set, in milliseconds since 1970.
    pub mtime_ms: i64,
    /// The version of the data: 0 when the node is created.
    pub version: ZkVersion,
    /// The number of creations and deletions of children.
    pub cversion: i32,
    /// The session id of an ephemeral node's owner, 0 for any other node.
    pub ephemeral_owner: i64,
    /// The length of the data in bytes.
    pub data_length: i32,
    /// The present number of children.
    pub num_children: i32,
}

/// A node's data and stat. Null data (in nodes that Kafka creates only as parents) and empty data look the same,
/// because the underlying client doesn't distinguish them.
#[derive(Clone, PartialEq, Eq)]
pub struct NodeData {
    /// The data.
    pub data: Bytes,
    /// The node's stat.
    pub stat: Stat,
}

/// Shows only the length, because the data may contain credentials.
impl fmt::Debug for NodeData {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeData")
            .field("data", &format_args!("{} bytes", self.data.len()))
            .field("stat", &self.stat)
            .finish()
    }
}

/// The names of a node's children, and the node's own stat.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChildList {
    /// The names without the parent's path, sorted.
    pub names: Vec<String>,
    /// The parent's stat.
    pub stat: Stat,
}

impl From<NodeData> for Znode {
    fn from(NodeData { data, stat }: NodeData) -> Self {
        let data = if data.is_empty() { None } else { Some(data) };
        Self { data, version: stat.version }
    }
}
