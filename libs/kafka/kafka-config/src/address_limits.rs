//! Which hosts a broker bans through its connection limits (`ConnectionQuotas`).
//!
//! A limit of 0 for one host bans it, and a default of 0 admits only the hosts that have their own limit.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

/// The limit for addresses that have none of their own.
pub const PER_IP: &str = "max.connections.per.ip";
/// The limits for single hosts: `HOST:COUNT,..`.
pub const PER_IP_OVERRIDES: &str = "max.connections.per.ip.overrides";

/// The prefix under which the controllers' file has the brokers' values of both settings. Without a prefix they would
/// be passed on to Kafka's controllers at the hand-over, which would then refuse each other's connections.
pub const BROKERS_PREFIX: &str = "zk2kraft.brokers.";

/// The two settings as they are written; `None` where one is not set.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct AddressLimits {
    per_ip: Option<String>,
    overrides: Option<String>,
}

impl AddressLimits {
    /// Looks both settings up, with `prefix` before their names.
    pub fn read<'a>(prefix: &str, get: impl Fn(&str) -> Option<&'a str>) -> Self {
        let get = |key| get(&format!("{prefix}{key}")).map(|value| value.trim().to_owned());
        Self { per_ip: get(PER_IP), overrides: get(PER_IP_OVERRIDES) }
    }

    /// Fills in the missing values from `fallback`.
    #[must_use]
    pub fn or(self, fallback: &Self) -> Self {
        let Self { per_ip, overrides } = fallback.clone();
        Self { per_ip: self.per_ip.or(per_ip), overrides: self.overrides.or(overrides) }
    }

    /// Whether Kafka would accept both values.
    pub fn are_valid(&self) -> bool {
        self.per_ip.as_deref().is_none_or(|count| count.parse::<u32>().is_ok())
            && self.entries().all(|entry| entry.is_some())
    }

    /// Whether a host without a limit of its own may connect.
    pub fn admits_others(&self) -> bool {
        self.per_ip.as_deref().is_none_or(|count| count.parse() != Ok(0))
    }

    /// The names or addresses that have their own limit, each with that limit.
    pub fn hosts(&self) -> BTreeMap<&str, u32> {
        self.entries().flatten().collect()
    }

    /// The host and limit of each override; `None` for one that is malformed. A negative limit counts as 0.
    fn entries(&self) -> impl Iterator<Item = Option<(&str, u32)>> {
        let entries = self.overrides.iter().flat_map(|text| text.split(',')).filter(|entry| !entry.trim().is_empty());
        entries.map(|entry| {
            // Split at the last colon, because an IPv6 address has colons too.
            let (host, count) = entry.rsplit_once(':')?;
            let count: i32 = count.trim().parse().ok()?;
            Some((host.trim(), u32::try_from(count).unwrap_or(0)))
        })
    }

    /// The most connections that any address may have.
    pub fn highest(&self) -> u32 {
        self.hosts().into_values().fold(self.default_limit(), u32::max)
    }

    /// The limit that applies to a host with this `name` and these `addresses`. If several overrides match, the lowest
    /// is used.
    pub fn limit_of(&self, name: &str, addresses: &[IpAddr]) -> u32 {
        let hosts = self.hosts();
        let override_of = |address: &IpAddr| {
            let entry = hosts.iter().find(|(host, _)| parse_address(host) == Some(*address));
            entry.map(|(_, limit)| *limit)
        };
        // We don't know which address the host connects from. If one has an override, assume that it is that one.
        let overrides = addresses.iter().filter_map(override_of).chain(hosts.get(name).copied());
        overrides.min().unwrap_or_else(|| self.default_limit())
    }

    fn default_limit(&self) -> u32 {
        self.per_ip.as_deref().and_then(|count| count.parse().ok()).unwrap_or(u32::MAX)
    }

    /// Whether `host` may connect. Hosts are compared as text, without resolving names.
    fn admits(&self, host: &str) -> bool {
        match self.hosts().get(host) {
            Some(limit) => *limit > 0,
            None => self.admits_others(),
        }
    }

    /// The lines to add to the controllers' file so that it also bans the hosts that `broker` bans. `self` is the
    /// limits that the file has now. The result is empty if the file already bans those hosts. Otherwise the lines also
    /// keep the file's present bans, because those may have come from another broker.
    pub fn lines_to_match_broker(&self, broker: &Self) -> Vec<String> {
        let admits_others = self.admits_others() && broker.admits_others();
        let mut hosts = broker.hosts();
        hosts.extend(self.hosts());
        let is_admitted = |host: &str| self.admits(host) && broker.admits(host);
        let is_default_unchanged = admits_others == self.admits_others();
        let are_hosts_unchanged = hosts.keys().all(|host| is_admitted(host) == self.admits(host));
        if is_default_unchanged && are_hosts_unchanged {
            return Vec::new();
        }

        let is_banned_by = |limits: &Self, host: &str| limits.hosts().get(host) == Some(&0);
        let mut entries = Vec::new();
        for (host, limit) in hosts {
            if is_admitted(host) {
                if !admits_others {
                    entries.push(format!("{host}:{limit}"));
                }
            } else if is_banned_by(self, host) || is_banned_by(broker, host) {
                // Keep an explicit 0 even if the default is 0 too, because an explicit ban applies at more listeners.
                entries.push(format!("{host}:0"));
            }
        }

        let mut lines = Vec::new();
        if !admits_others {
            lines.push(format!("{BROKERS_PREFIX}{PER_IP}=0"));
        }
        lines.push(format!("{BROKERS_PREFIX}{PER_IP_OVERRIDES}={}", entries.join(",")));
        lines
    }
}

/// Parses the host of an override as an IP address; `None` if it is a name. IPv4 is parsed here because Java reads
/// `127.0.0.010` as decimal, whereas the system's resolver would read it as octal.
pub fn parse_address(host: &str) -> Option<IpAddr> {
    let octets: Option<Vec<u8>> = host.split('.').map(|part| part.parse().ok()).collect();
    match octets.and_then(|octets| <[u8; 4]>::try_from(octets).ok()) {
        Some(octets) => Some(Ipv4Addr::from(octets).into()),
        None => host.trim_matches(['[', ']']).parse::<IpAddr>().ok().map(|address| address.to_canonical()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Properties;

    fn limits((per_ip, overrides): (&str, &str)) -> AddressLimits {
        let lines = Properties::new().with(PER_IP, per_ip).with(PER_IP_OVERRIDES, overrides);
        AddressLimits::read("", |key| lines.get(key).filter(|value| !value.is_empty()))
    }

    #[test]
    fn only_a_limit_of_zero_keeps_a_host_out() {
        // What the controllers have, what a broker has, and the values that the controllers need then.
        for (ours, theirs, expected) in [
            (("", ""), ("10", "a:5"), &[][..]),
            (("", ""), ("10", "a:5, ::1:0"), &["::1:0"]),
            (("", "::1:0"), ("10", "a:5, ::1:0"), &[]),
            (("", "a:0"), ("", "b:0"), &["a:0,b:0"]),
            (("", "b:0"), ("0", "a:5,b:5"), &["0", "a:5,b:0"]),
            (("0", "a:9"), ("0", "a:5,b:5"), &[]),
            (("0", "a:9,c:9"), ("0", "a:5,b:5"), &["0", "a:9"]),
            (("0", "a:9"), ("", "b:0"), &[]),
        ] {
            let lines = Properties::parse(&limits(ours).lines_to_match_broker(&limits(theirs)).join("\n")).unwrap();
            assert!(
                lines.iter().map(|(_, value)| value).eq(expected.iter().copied()),
                "{ours:?}, {theirs:?}: {}",
                lines.text()
            );
            let followed = AddressLimits::read(BROKERS_PREFIX, |key| lines.get(key)).or(&limits(ours));
            assert!(
                followed.are_valid() && followed.lines_to_match_broker(&limits(theirs)).is_empty(),
                "{ours:?}, {theirs:?}"
            );
        }
        for invalid in [("none", ""), ("", "a"), ("", "a:0;b")] {
            assert!(!limits(invalid).are_valid(), "{invalid:?}");
        }
    }
}
