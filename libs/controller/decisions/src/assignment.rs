//! Replicas that were assigned by hand (`ReplicationControlManager.validateManualPartitionAssignment`).

use std::collections::{BTreeMap, BTreeSet};

use kafka_common::{ApiError, KafkaError};
use metadata_core::id::{NodeId, PartitionId};
use metadata_core::image::MetadataImage;

/// The replicas of one partition, the preferred leader first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ManualAssignment {
    /// The partition's number.
    pub partition: PartitionId,
    /// Its replicas.
    pub replicas: Vec<NodeId>,
}

fn refuse<T>(why: impl Into<String>) -> Result<T, ApiError> {
    Err(ApiError::new(KafkaError::InvalidReplicaAssignment, why))
}

/// Checks that replicas can be on these brokers.
///
/// # Errors
/// INVALID_REPLICA_ASSIGNMENT: the list is empty, a broker is listed twice or not registered, or there are not `count`
/// of them.
pub fn check(image: &MetadataImage, replicas: &[NodeId], count: Option<usize>) -> Result<(), ApiError> {
    if replicas.is_empty() {
        return refuse("a partition needs at least one replica");
    }
    let mut seen = BTreeSet::new();
    for id in replicas {
        if !seen.insert(*id) {
            return refuse(format!("broker {id} is listed twice among the replicas of a partition"));
        }
        if image.cluster().broker(*id).is_none() {
            return refuse(format!("broker {id} is not registered"));
        }
    }
    match count {
        Some(count) if count != replicas.len() => {
            refuse(format!("a partition is assigned {} replicas, but others have {count}", replicas.len()))
        }
        _ => Ok(()),
    }
}

/// The replicas of consecutive partitions, beginning with `first` (inclusive). All have `count` replicas, or as many as
/// the first one if `count` is not given.
///
/// # Errors
/// As for [`check`]; a partition is listed twice, or one is missing.
pub(crate) fn check_consecutive(
    image: &MetadataImage,
    assignments: &[ManualAssignment],
    first: i32,
    count: Option<usize>,
) -> Result<Vec<Vec<NodeId>>, ApiError> {
    let mut by_partition: BTreeMap<PartitionId, &[NodeId]> = BTreeMap::new();
    let mut count = count;
    for assignment in assignments {
        check(image, &assignment.replicas, count)?;
        count = Some(assignment.replicas.len());
        if by_partition.insert(assignment.partition, &assignment.replicas).is_some() {
            return refuse(format!("partition {} is assigned twice", assignment.partition));
        }
    }

    for (expected, found) in (first..).zip(by_partition.keys()) {
        if found.0 != expected {
            return refuse(format!(
                "partition {found} is assigned, but partition {expected} is not: none may be left out"
            ));
        }
    }
    Ok(by_partition.into_values().map(<[NodeId]>::to_vec).collect())
}
