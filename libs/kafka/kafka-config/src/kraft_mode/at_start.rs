//! Dynamic configs that a broker in KRaft mode must also have in its file.
//!
//! A broker in ZooKeeper mode reads its dynamic configs before it opens its listeners. In KRaft mode it opens them
//! first, with what is in its file, and applies the dynamic configs afterwards, as changes. Kafka refuses some changes
//! of a running broker, and then applies none of the dynamic configs in the same group (`DynamicBrokerConfig`):
//!
//! | dynamic config | why a running broker refuses it |
//! | --- | --- |
//! | `listener.name.NAME.*` | a listener without a keystore can't get one; SASL settings can't change |
//! | `listeners`, `advertised.listeners`, `listener.security.protocol.map` | the broker has already registered with other listeners |
//! | numbers of threads | they may at most double or halve in one step |
//!
//! All others, for example `log.retention.ms`, are applied as they are, so they are not copied: a copy in the file
//! would still be there after the dynamic config is deleted.

use std::collections::BTreeMap;

use metadata_core::id::NodeId;
use metadata_core::image::{ConfigResource, ConfigResourceType, MetadataImage};

use super::PROTOCOL_MAP;
use crate::BrokerConfig;

/// The dynamic configs that broker `id` must have in its file in KRaft mode, by name. Its own take precedence over those
/// of all brokers. Values may be passwords.
pub fn needed_at_start(image: &MetadataImage, id: NodeId) -> BTreeMap<String, String> {
    let configs_of = |name: String| {
        let resource = ConfigResource { resource_type: ConfigResourceType::Broker, name: name.into() };
        image.config(&resource).into_iter().flatten()
    };
    // Kafka ignores settings of a listener that are set for all brokers (`DynamicBrokerConfig.perBrokerConfigs`).
    let of_all_brokers = configs_of(String::new()).filter(|(name, _)| sets_threads(name));
    let of_this_broker = configs_of(id.to_string()).filter(|(name, _)| sets_threads(name) || sets_listeners(name));
    of_all_brokers.chain(of_this_broker).map(|(name, value)| (name.clone(), value.clone())).collect()
}

fn sets_threads(name: &str) -> bool {
    name.rsplit('.').next().is_some_and(|last| last == "threads" || last == "fetchers")
        || name.starts_with("num.recovery.threads.")
        || name.ends_with("thread.pool.size")
}

fn sets_listeners(name: &str) -> bool {
    name.starts_with("listener.name.") || ["listeners", "advertised.listeners", PROTOCOL_MAP].contains(&name)
}

impl BrokerConfig {
    /// This configuration with these settings in addition, which replace those of the same name.
    #[must_use]
    pub fn with_settings(mut self, settings: &BTreeMap<String, String>) -> Self {
        for (name, value) in settings {
            self.written.set(name, value);
            self.properties.set(name, value);
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::id::{KRaftLeaderEpoch, Offset, Position, TimestampMs};
    use metadata_core::image::MetadataDelta;
    use metadata_core::record::ConfigRecord;

    use super::*;

    /// Metadata with these configs: of all brokers (an empty id), or of one.
    fn image(configs: &[(&str, &str, &str)]) -> MetadataImage {
        let mut delta = MetadataDelta::new(&MetadataImage::empty());
        for (id, name, value) in configs {
            let record = ConfigRecord {
                resource_type: ConfigResourceType::Broker.code(),
                resource_name: (*id).to_owned(),
                name: (*name).to_owned(),
                value: Some((*value).to_owned()),
                ..ConfigRecord::default()
            };
            delta.replay(&record.into()).unwrap();
        }
        delta.apply(Position { epoch: KRaftLeaderEpoch(1), end_offset: Offset(9) }, TimestampMs(0))
    }

    #[test]
    fn what_a_running_broker_would_refuse_is_in_its_file() {
        let rows = [
            ("num.io.threads", true, true),
            ("num.replica.fetchers", true, true),
            ("num.recovery.threads.per.data.dir", true, true),
            ("background.threads", true, true),
            ("log.cleaner.threads", true, true),
            ("remote.log.manager.copier.thread.pool.size", true, true),
            ("listener.name.ssl.ssl.keystore.location", false, true),
            ("listener.name.client.num.network.threads", true, true),
            ("listeners", false, true),
            ("listener.security.protocol.map", false, true),
            ("log.retention.ms", false, false),
            ("max.connections", false, false),
            ("ssl.keystore.location", false, false),
        ];
        for (name, if_of_all, if_own) in rows {
            let is_needed = |of: &str| needed_at_start(&image(&[(of, name, "7")]), NodeId(1)).contains_key(name);
            assert_eq!((is_needed(""), is_needed("1"), is_needed("2")), (if_of_all, if_own, false), "{name}");
        }
    }

    #[test]
    fn a_brokers_own_config_counts_more_than_that_of_all_and_both_more_than_the_file() {
        let image =
            image(&[("", "num.io.threads", "16"), ("", "background.threads", "5"), ("1", "num.io.threads", "24")]);
        let needed = needed_at_start(&image, NodeId(1));
        let file = BrokerConfig::parse("broker.id=1\nnum.io.threads=4\n").unwrap().with_settings(&needed);
        assert_eq!((file.get("num.io.threads"), file.get("background.threads")), (Some("24"), Some("5")));
        assert_eq!(file.written.get("num.io.threads"), Some("24"));
    }
}
