//! Finds replication throttles (KIP-73). A throttle applies only to replicas that are out of sync, so a forgotten one
//! goes unnoticed until a broker is restarted.

use std::collections::BTreeMap;

use metadata_core::image::{ConfigResourceType, MetadataImage};

/// For the leader's and the follower's side: the topic config that lists the throttled replicas, and the broker config
/// with the rate. A throttle takes effect only if both are set.
const SIDES: [(&str, &str); 2] = [
    ("leader.replication.throttled.replicas", "leader.replication.throttled.rate"),
    ("follower.replication.throttled.replicas", "follower.replication.throttled.rate"),
];

/// The topics with an effective throttle, each with the names of the topic configs that cause it.
pub fn list_throttled_topics(image: &MetadataImage) -> BTreeMap<&str, Vec<&'static str>> {
    let resources_with = |kind: ConfigResourceType, name: &'static str| {
        let configs = image.configs().iter().filter(move |(resource, _)| resource.resource_type == kind);
        configs.filter(move |(_, entries)| entries.0.get(name).is_some_and(|value| !value.trim().is_empty()))
    };
    let mut throttled = BTreeMap::<_, Vec<_>>::new();
    for (replicas, rate) in SIDES {
        if resources_with(ConfigResourceType::Broker, rate).next().is_some() {
            for (topic, _) in resources_with(ConfigResourceType::Topic, replicas) {
                throttled.entry(&*topic.name).or_default().push(replicas);
            }
        }
    }
    throttled
}
