//! Finds out whether the brokers keep a client's address out. They can't do that for a client of a controller, because they see
//! the controller's address, or nothing at all.
//!
//! A broker must never be locked out, so the addresses of the brokers' listeners are exempt. Lists of admitted hosts don't apply at
//! the controllers' own listener, because brokers may reach it from another network.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use kafka_config::address_limits::AddressLimits;
use metadata_core::image::{ConfigResource, MetadataImage};
use tokio::sync::Mutex;
use tokio::time::Instant;

/// How long the addresses of a name are kept, or the fact that it has none.
const RESOLVED_FOR: Duration = Duration::from_secs(30);

pub(super) struct BannedHosts {
    /// The brokers' static values.
    from_files: AddressLimits,
    resolved: Mutex<BTreeMap<String, (Instant, Vec<IpAddr>)>>,
}

impl BannedHosts {
    pub(super) fn new(from_files: AddressLimits) -> Self {
        Self { from_files, resolved: Mutex::default() }
    }

    /// Whether any broker refuses connections from `address`, and it is not a broker's own.
    pub(super) async fn contains(&self, image: &MetadataImage, address: IpAddr, is_among_brokers: bool) -> bool {
        let address = address.to_canonical();
        for limits in self.limits_in_effect(image) {
            let by_default = limits.admits_others() || !is_among_brokers;
            let exceptions = limits.hosts().into_iter().filter(|(_, limit)| (*limit > 0) != by_default);
            let is_exception = self.is_any_of(exceptions.map(|(host, _)| host).collect(), address).await;
            if by_default == is_exception {
                let endpoints = image.cluster().brokers().flat_map(|(_, broker)| broker.endpoints.values());
                return !self.is_any_of(endpoints.map(|it| it.host.as_str()).collect(), address).await;
            }
        }
        false
    }

    async fn is_any_of(&self, hosts: BTreeSet<&str>, address: IpAddr) -> bool {
        for host in hosts {
            if self.resolve(host).await.contains(&address) {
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
        if let Some(address) = parse_address(host) {
            return vec![address];
        }
        let mut resolved = self.resolved.lock().await;
        if let Some((_, addresses)) = resolved.get(host).filter(|(since, _)| since.elapsed() < RESOLVED_FOR) {
            return addresses.clone();
        }
        let addresses = match tokio::net::lookup_host((host, 0)).await {
            Ok(found) => found.map(|it| it.ip().to_canonical()).collect(),
            Err(error) => {
                tracing::warn!(host, %error, "a name can't be resolved; the limits for connections use its last addresses, if any");
                resolved.remove(host).map(|(_, addresses)| addresses).unwrap_or_default()
            }
        };
        resolved.insert(host.to_owned(), (Instant::now(), addresses.clone()));
        addresses
    }
}

/// Java reads `127.0.0.010` as decimal, and the system's resolver would read it as octal.
fn parse_address(host: &str) -> Option<IpAddr> {
    let octets: Option<Vec<u8>> = host.split('.').map(|part| part.parse().ok()).collect();
    match octets.and_then(|octets| <[u8; 4]>::try_from(octets).ok()) {
        Some(octets) => Some(Ipv4Addr::from(octets).into()),
        None => host.trim_matches(['[', ']']).parse::<IpAddr>().ok().map(|it| it.to_canonical()),
    }
}

#[cfg(test)]
mod tests {
    use kafka_config::address_limits::{PER_IP, PER_IP_OVERRIDES};
    use metadata_core::id::{NodeId, Position, TimestampMs};
    use metadata_core::image::{ConfigResourceType, MetadataDelta};
    use metadata_core::record::{BrokerEndpoint, ConfigRecord, RegisterBrokerRecord};

    use super::*;

    #[tokio::test]
    async fn an_address_is_banned_if_the_values_in_effect_at_any_broker_keep_it_out() {
        let hosts = BannedHosts::new(AddressLimits::read("", |key| (key == PER_IP_OVERRIDES).then_some("10.0.0.1:0")));
        // The last one is a broker's. Each is expected to be admitted (a), banned among the brokers (b), or banned everywhere (B).
        let addresses = ["10.0.0.1", "::ffff:10.0.0.10", "127.0.0.1", "10.0.9.9"];
        for (dynamic, expected) in [
            (&[][..], "Baaa"),
            (&[("", PER_IP_OVERRIDES, "10.0.0.010:0,10.0.9.9:0")], "aBaa"),
            (&[("1", PER_IP_OVERRIDES, "localhost:0")], "BaBa"),
            (&[("9", PER_IP_OVERRIDES, "10.0.0.10:0")], "Baaa"),
            (&[("", PER_IP, "0"), ("", PER_IP_OVERRIDES, "10.0.0.1:5,127.0.0.1:0")], "abBa"),
        ] {
            let mut delta = MetadataDelta::new(&MetadataImage::empty());
            for id in [1, 2] {
                let end_points = vec![BrokerEndpoint { host: "10.0.9.9".into(), ..Default::default() }];
                delta
                    .replay(&RegisterBrokerRecord { broker_id: NodeId(id), end_points, ..Default::default() }.into())
                    .unwrap();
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
            for (address, expected) in addresses.into_iter().zip(expected.chars()) {
                let is_banned = async |is_among| hosts.contains(&image, address.parse().unwrap(), is_among).await;
                let found = [is_banned(true).await, is_banned(false).await];
                assert_eq!(found, [expected != 'a', expected == 'B'], "{address}: {dynamic:?}");
            }
        }
    }
}
