//! Replication throttles (KIP-73). One applies only to replicas that are out of sync, so a forgotten one goes unnoticed until a restart.

use std::collections::BTreeMap;

use metadata_core::image::{ConfigResourceType, MetadataImage};

/// For each side, the topic's config that names the replicas, and the broker's with the rate. It takes both to slow anything down.
const SIDES: [(&str, &str); 2] = [
    ("leader.replication.throttled.replicas", "leader.replication.throttled.rate"),
    ("follower.replication.throttled.replicas", "follower.replication.throttled.rate"),
];

/// The topics with a throttle, each with the names of its configs that make it one.
pub fn list_throttled_topics(image: &MetadataImage) -> BTreeMap<&str, Vec<&'static str>> {
    let having = |kind: ConfigResourceType, name: &'static str| {
        let configs = image.configs().iter().filter(move |(resource, _)| resource.resource_type == kind);
        configs.filter(move |(_, entries)| entries.0.get(name).is_some_and(|value| !value.trim().is_empty()))
    };
    let mut throttled = BTreeMap::<_, Vec<_>>::new();
    for (replicas, rate) in SIDES {
        if having(ConfigResourceType::Broker, rate).next().is_some() {
            for (topic, _) in having(ConfigResourceType::Topic, replicas) {
                throttled.entry(&*topic.name).or_default().push(replicas);
            }
        }
    }
    throttled
}
