//! Which partitions can't do without one of their replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use metadata_core::id::PartitionId;
use metadata_core::image::{ConfigResource, ConfigResourceType, MetadataImage, PartitionRegistration};
use metadata_core::proof_topics::proof_topics;

const MIN_IN_SYNC: &str = "min.insync.replicas";

/// Partitions that need all their replicas: clients can't write to them, or perhaps not even read them, while a broker
/// with one of them is down. `min_in_sync` is the `min.insync.replicas` in the brokers' files, which applies where
/// nothing else is configured. The topics that the takeover creates for its test are left out, because they have no
/// clients.
pub fn without_spare_replica(
    image: &MetadataImage,
    min_in_sync: Option<usize>,
) -> impl Iterator<Item = (&str, PartitionId, &PartitionRegistration)> {
    let limits = MinInSync::of(image, min_in_sync);
    let mut candidates: BTreeSet<_> = image.topics().tally().topics_with_replicas(limits.highest()).collect();
    for topic in proof_topics(image) {
        candidates.remove(&topic);
    }

    let named = candidates.into_iter().filter_map(|topic| Some((topic, image.topics().name(topic)?)));
    named.flat_map(move |(topic, name)| {
        let min_in_sync = limits.of_topic(name);
        let partitions = image.topics().partitions(topic);
        let without_spare = partitions.filter(move |(_, partition)| partition.replicas.len() <= min_in_sync);
        without_spare.map(move |(number, partition)| (&**name, number, &**partition))
    })
}

/// How many replicas must be in sync for a write with `acks=all`.
#[derive(Debug)]
pub struct MinInSync<'a> {
    image: &'a MetadataImage,
    by_default: usize,
}

impl<'a> MinInSync<'a> {
    /// `in_files` is the value in the brokers' files.
    pub fn of(image: &'a MetadataImage, in_files: Option<usize>) -> Self {
        let all_brokers = ConfigResource { resource_type: ConfigResourceType::Broker, name: "".into() };
        let by_default = Self::configured(image, &all_brokers).or(in_files).unwrap_or(1);
        Self { image, by_default }
    }

    fn configured(image: &MetadataImage, resource: &ConfigResource) -> Option<usize> {
        Self::parse_from_configs(image.config(resource)?)
    }

    fn parse_from_configs(configs: &BTreeMap<String, String>) -> Option<usize> {
        configs.get(MIN_IN_SYNC)?.trim().parse().ok()
    }

    /// An upper bound for the `min.insync.replicas` of all topics.
    fn highest(&self) -> usize {
        let configured = self.image.configs().values().filter_map(|configs| Self::parse_from_configs(&configs.0));
        configured.fold(self.by_default.max(1), usize::max)
    }

    /// The `min.insync.replicas` that applies to a topic.
    pub fn of_topic(&self, name: &Arc<str>) -> usize {
        Self::configured(self.image, &ConfigResource::topic(name.clone())).unwrap_or(self.by_default).max(1)
    }
}
