//! Finds out whether the brokers ban a client's address. The brokers can't enforce that themselves for a client of a
//! controller, because they see only the controller's address, or no request at all.
//!
//! A broker must never be locked out, and it may connect from an address that it does not advertise. So a connection is
//! closed at once only for a ban in the controllers' own file, which the operator can remove again. Allow-lists don't
//! apply at the controllers' own listener, because brokers forward their clients' requests there.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use futures::future::join_all;
use kafka_config::address_limits::{AddressLimits, parse_address};
use kafka_wire::server::HostBan;
use metadata_core::image::{ConfigResource, MetadataImage};
use parking_lot::Mutex;
use tokio::net::lookup_host;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

/// How long the result of a DNS lookup is cached, even if it has failed.
const DNS_CACHE_TTL: Duration = Duration::from_secs(30);

/// How long a DNS lookup may take.
const DNS_TIMEOUT: Duration = Duration::from_secs(2);

/// The addresses of one host name; `None` until the first lookup has ended.
type ResolvedAddresses = watch::Sender<Option<Vec<IpAddr>>>;

pub(super) struct BannedHosts {
    /// The limits from the brokers' configuration files, as repeated in the controllers' file.
    from_files: AddressLimits,
    /// When each name was last looked up, and its addresses.
    names: Mutex<BTreeMap<String, (Option<Instant>, ResolvedAddresses)>>,
}

impl BannedHosts {
    pub(super) fn new(from_files: AddressLimits) -> Self {
        Self { from_files, names: Mutex::default() }
    }

    /// The ban on `address`, if any broker refuses connections from it. An address that a broker advertises is never
    /// banned.
    pub(super) async fn find_ban(&self, image: &MetadataImage, address: IpAddr, is_relay: bool) -> Option<HostBan> {
        let address = address.to_canonical();
        let mut is_refused = false;
        for limits in self.limits_in_effect(image) {
            let uses_allow_list = !limits.admits_others() && is_relay;
            let refuses = if uses_allow_list {
                !self.is_listed(&limits, address, |limit| limit > 0).await
            } else {
                self.is_listed(&limits, address, |limit| limit == 0).await
            };
            if refuses {
                is_refused = true;
            }
        }
        if !is_refused {
            return None;
        }

        let advertised = || image.cluster().brokers().flat_map(|(_, broker)| broker.endpoints.values());
        if self.is_any_of(advertised().map(|endpoint| endpoint.host.as_str()).collect(), address).await {
            return None;
        }

        let is_in_file = self.is_listed(&self.from_files, address, |limit| limit == 0).await;
        if is_in_file { Some(HostBan::Total) } else { Some(HostBan::AsClient) }
    }

    /// Whether `limits` has an entry for `address` whose limit satisfies `matches_limit`.
    async fn is_listed(&self, limits: &AddressLimits, address: IpAddr, matches_limit: fn(u32) -> bool) -> bool {
        let hosts = limits.hosts().into_iter().filter(|(_, limit)| matches_limit(*limit));
        self.is_any_of(hosts.map(|(host, _)| host).collect(), address).await
    }

    /// Whether one of `hosts` resolves to `address`.
    async fn is_any_of(&self, hosts: BTreeSet<&str>, address: IpAddr) -> bool {
        let resolved = join_all(hosts.into_iter().map(|host| self.resolve(host))).await;
        resolved.iter().any(|addresses| addresses.contains(&address))
    }

    /// The distinct limits of all brokers. A broker's dynamic config overrides the cluster's default, which overrides
    /// the files.
    fn limits_in_effect(&self, image: &MetadataImage) -> BTreeSet<AddressLimits> {
        let dynamic = |id| {
            let configs = image.config(&ConfigResource::broker(id));
            configs
                .map(|configs| AddressLimits::read("", |key| configs.get(key).map(String::as_str)))
                .unwrap_or_default()
        };
        let default = dynamic(None).or(&self.from_files);
        let of_brokers: BTreeSet<_> = image.cluster().brokers().map(|(id, _)| dynamic(Some(id)).or(&default)).collect();
        if of_brokers.is_empty() { [default].into() } else { of_brokers }
    }

    /// The addresses of `host`. Only the first use of a name waits for DNS. Later uses get the cached addresses, which
    /// are refreshed in the background.
    async fn resolve(&self, host: &str) -> Vec<IpAddr> {
        if let Some(address) = parse_address(host) {
            return vec![address];
        }
        let mut addresses = {
            let mut names = self.names.lock();
            let (looked_up_at, addresses) =
                names.entry(host.to_owned()).or_insert_with(|| (None, watch::Sender::new(None)));
            if looked_up_at.is_none_or(|at| at.elapsed() >= DNS_CACHE_TTL) {
                *looked_up_at = Some(Instant::now());
                tokio::spawn(look_up(host.to_owned(), addresses.clone()));
            }
            addresses.subscribe()
        };
        addresses.wait_for(Option::is_some).await.ok().and_then(|known| known.clone()).unwrap_or_default()
    }
}

async fn look_up(host: String, addresses: ResolvedAddresses) {
    match timeout(DNS_TIMEOUT, lookup_host((host.as_str(), 0))).await.unwrap_or_else(|late| Err(late.into())) {
        Ok(found) => drop(addresses.send_replace(Some(found.map(|socket| socket.ip().to_canonical()).collect()))),
        Err(error) => {
            tracing::warn!(host, %error, "a name can't be resolved; the limits for connections use its last addresses, if any");
            addresses.send_modify(|known| _ = known.get_or_insert_default());
        }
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
        // The last one is a broker's. Each is admitted (a), banned totally (T), or as a client: everywhere (C) or among the brokers (c).
        let addresses = ["10.0.0.1", "::ffff:10.0.0.10", "127.0.0.1", "10.0.9.9"];
        for (dynamic, expected) in [
            (&[][..], "Taaa"),
            (&[("", PER_IP_OVERRIDES, "10.0.0.010:0,10.0.9.9:0")], "aCaa"),
            (&[("1", PER_IP_OVERRIDES, "localhost:0")], "TaCa"),
            (&[("9", PER_IP_OVERRIDES, "10.0.0.10:0")], "Taaa"),
            (&[("", PER_IP, "0"), ("", PER_IP_OVERRIDES, "10.0.0.1:5,127.0.0.1:0")], "acCa"),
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
                let ban = async |is_among| hosts.find_ban(&image, address.parse().unwrap(), is_among).await;
                let found = match [ban(true).await, ban(false).await] {
                    [None, None] => 'a',
                    [Some(HostBan::Total), Some(HostBan::Total)] => 'T',
                    [Some(HostBan::AsClient), Some(HostBan::AsClient)] => 'C',
                    [Some(HostBan::AsClient), None] => 'c',
                    other => panic!("{address}: {other:?}"),
                };
                assert_eq!(found, expected, "{address}: {dynamic:?}");
            }
        }
    }
}
