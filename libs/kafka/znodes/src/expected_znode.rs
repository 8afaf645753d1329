//! A znode as it should be: what a projection returns, and what a comparison starts from.

use std::sync::Arc;

use bytes::Bytes;
use metadata_core::id::PartitionEpoch;

/// A znode as it should be.
#[derive(Clone, PartialEq, Eq)]
pub struct ExpectedZnode {
    /// The znode's path.
    pub path: Arc<str>,
    /// The znode's data, `None` for a container.
    pub data: Option<Bytes>,
    /// The partition's epoch if this is a partition's state: the znode's version should be equal to it.
    pub partition_epoch: Option<PartitionEpoch>,
}

impl ExpectedZnode {
    pub(crate) fn container(path: impl Into<Arc<str>>) -> Self {
        Self { path: path.into(), data: None, partition_epoch: None }
    }

    pub(crate) fn with_data(path: impl Into<Arc<str>>, data: Bytes) -> Self {
        Self { path: path.into(), data: Some(data), partition_epoch: None }
    }
}

/// Shows only sizes, because the data may contain credentials.
impl std::fmt::Debug for ExpectedZnode {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let size = self.data.as_ref().map_or(0, Bytes::len);
        write!(f, "{} ({size} bytes)", self.path)
    }
}
