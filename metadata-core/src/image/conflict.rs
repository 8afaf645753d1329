//! The ways in which a record can contradict an image.

use crate::id::{AclId, BrokerEpoch, NodeId, PartitionId, TopicId};

/// Why a record can't be applied to an image.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[doc(hidden)]
pub enum RecordConflict {
    /// A field has a code that this version does not know: the field's name, and the code.
    #[error("{0} {1} is unknown")]
    UnknownCode(&'static str, i16),
    /// The record changes a broker that is not registered.
    #[error("broker {0} is not registered")]
    UnknownBroker(NodeId),
    /// The record is for another registration of the broker.
    #[error("broker {broker} is registered with epoch {present}, not {given}")]
    BrokerEpoch {
        /// The broker.
        broker: NodeId,
        /// Its epoch in the image.
        present: BrokerEpoch,
        /// The epoch in the record.
        given: BrokerEpoch,
    },
    /// No topic has this id.
    #[error("there is no topic with id {0}")]
    UnknownTopicId(TopicId),
    /// No topic has this name.
    #[error("there is no topic {0:?}")]
    UnknownTopicName(String),
    /// The name belongs to the topic with this other id.
    #[error("topic {0:?} already exists with id {1}")]
    TopicExists(String, TopicId),
    /// The topic lacks this partition.
    #[error("there is no partition {1} of topic id {0}")]
    UnknownPartition(TopicId, PartitionId),
    /// The record removes an access control entry that does not exist.
    #[error("there is no entry with id {0}")]
    UnknownAcl(AclId),
    /// A partition would have this many directories for that many replicas.
    #[error("{0} directories for {1} replicas")]
    DirectoryCount(usize, usize),
    /// A partition that has directories gains or loses replicas, and the record has no directories.
    #[error("the number of replicas changes without their directories")]
    DirectoriesMissing,
    /// The record begins, ends or aborts a transaction, which only [`ImageLoader`](super::ImageLoader) handles.
    #[error("a transaction has no place here, only in a log")]
    Transaction,
    /// The record breaks this rule for the transactions of a log.
    #[error("{0}")]
    TransactionOrder(&'static str),
}
