//! Finds out whether the brokers keep a client's address out. They can't do that for a client of a controller, because they see
//! the controller's address, or nothing at all.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use kafka_config::address_limits::AddressLimits;
use metadata_core::image::{ConfigResource, MetadataImage};
use tokio::sync::Mutex;

pub(super) struct BannedHosts {
    /// The brokers' static values.
    from_files: AddressLimits,
    /// As in Kafka, a name is resolved once.
    resolved: Mutex<BTreeMap<String, Vec<IpAddr>>>,
}

impl BannedHosts {
    pub(super) fn new(from_files: AddressLimits) -> Self {
        Self { from_files, resolved: Mutex::default() }
    }

    /// Whether any broker refuses connections from `address`.
    pub(super) async fn contains(&self, image: &MetadataImage, address: IpAddr) -> bool {
        for limits in self.limits_in_effect(image) {
            let mut is_admitted = limits.admits_others();
            for (host, may_connect) in limits.hosts() {
                if may_connect != limits.admits_others() && self.resolve(host).await.contains(&address.to_canonical()) {
                    is_admitted = may_connect;
                }
            }
            if !is_admitted {
                return true;
            }
        }
        false
    }

    fn limits_in_effect(&self, image: &MetadataImage) -> BTreeSet<AddressLimits> {
        let dynamic = |id| {
            let configs = image.config(&ConfigResource::broker(id));
            configs.map(|it| AddressLimits::read("", |key| it.get(key).map(String::as_str))).unwrap_or_default()
        };
        let default = dynamic(None).or(&self.from_files);
        let of_brokers: BTreeSet<_> = image.cluster().brokers().map(|(id, _)| dynamic(Some(id)).or(&default)).collect();
        if of_brokers.is_empty() { [default].into() } else { of_brokers }
    }

    async fn resolve(&self, host: &str) -> Vec<IpAddr> {
        let host = host.trim_matches(['[', ']']);
        if let Ok(address) = host.parse::<IpAddr>() {
            return vec![address.to_canonical()];
        }
        let mut resolved = self.resolved.lock().await;
        if let Some(addresses) = resolved.get(host) {
            return addresses.clone();
        }
        let found = tokio::net::lookup_host((host, 0)).await;
        let found = found.inspect_err(|error| {
            tracing::warn!(host, %error, "a host in max.connections.per.ip.overrides is unknown, so its limit has no effect here");
        });
        let addresses: Vec<_> = found.into_iter().flatten().map(|it| it.ip().to_canonical()).collect();
        resolved.insert(host.to_owned(), addresses.clone());
        addresses
    }
}

#[cfg(test)]
mod tests {
    use kafka_config::address_limits::{PER_IP, PER_IP_OVERRIDES};
    use metadata_core::id::{NodeId, Position, TimestampMs};
    use metadata_core::image::{ConfigResourceType, MetadataDelta};
    use metadata_core::record::{ConfigRecord, RegisterBrokerRecord};

    use super::*;

    #[tokio::test]
    async fn an_address_is_banned_if_the_values_in_effect_at_any_broker_keep_it_out() {
        let hosts = BannedHosts::new(AddressLimits::read("", |key| (key == PER_IP_OVERRIDES).then_some("10.0.0.1:0")));
        let addresses = ["10.0.0.1", "::ffff:10.0.0.2", "127.0.0.1"];
        for (dynamic, expected) in [
            (&[][..], [true, false, false]),
            (&[("", PER_IP_OVERRIDES, "10.0.0.2:0")], [false, true, false]),
            (&[("1", PER_IP_OVERRIDES, "localhost:0")], [true, false, true]),
            (&[("9", PER_IP_OVERRIDES, "10.0.0.2:0")], [true, false, false]),
            (&[("", PER_IP, "0"), ("", PER_IP_OVERRIDES, "10.0.0.1:5")], [false, true, true]),
        ] {
            let mut delta = MetadataDelta::new(&MetadataImage::empty());
            for id in [1, 2] {
                delta.replay(&RegisterBrokerRecord { broker_id: NodeId(id), ..Default::default() }.into()).unwrap();
            }
            for (broker, name, value) in dynamic {
                let record = ConfigRecord {
                    resource_type: ConfigResourceType::Broker.code(),
                    resource_name: (*broker).into(),
                    name: (*name).into(),
                    value: Some((*value).into()),
                    ..Default::default()
                };
                delta.replay(&record.into()).unwrap();
            }
            let image = delta.apply(Position::START, TimestampMs(0));
            for (address, is_banned) in addresses.into_iter().zip(expected) {
                assert_eq!(hosts.contains(&image, address.parse().unwrap()).await, is_banned, "{address}: {dynamic:?}");
            }
        }
    }
}
