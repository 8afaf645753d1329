//! Metadata as it would be if every known broker had registered.

use std::collections::BTreeSet;

use metadata_core::id::NodeId;
use metadata_core::image::{MetadataDelta, MetadataImage};
use metadata_core::record::RegisterBrokerRecord;

/// The image with a registration for each unregistered broker that is alive in `/brokers/ids` or has replicas. In a
/// rehearsal no controller serves brokers, so none can register, but all rules require registered ones.
pub(crate) fn with_all_brokers(image: &MetadataImage, alive: &BTreeSet<NodeId>) -> MetadataImage {
    let mut unknown = alive.clone();
    for (_, partition) in image.topics().all_partitions() {
        unknown.extend(partition.replicas.iter().copied());
    }
    unknown.retain(|id| image.cluster().broker(*id).is_none());
    let mut delta = MetadataDelta::new(image);
    for broker_id in unknown {
        let record = RegisterBrokerRecord { broker_id, fenced: false, ..RegisterBrokerRecord::default() };
        // Replaying a registration can't fail. If it ever did, the broker would just stay unknown.
        if let Err(error) = delta.replay(&record.into()) {
            tracing::warn!(%error, %broker_id, "a broker is left out");
        }
    }
    delta.image().clone()
}
