//! The hosts that a broker keeps out by its limits for connections (`ConnectionQuotas`).
//!
//! A limit of 0 for one host bans it, and a default of 0 admits only the hosts that have their own limit.

use std::collections::BTreeMap;

/// The limit for addresses that have none of their own.
pub const PER_IP: &str = "max.connections.per.ip";
/// The limits for single hosts: `HOST:COUNT,..`.
pub const PER_IP_OVERRIDES: &str = "max.connections.per.ip.overrides";

/// With this prefix the controllers' file has the brokers' values of both settings. Without it they would also be copied for
/// Kafka's controllers, which would then refuse each other.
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

    /// With the values of `fallback` where there are none.
    #[must_use]
    pub fn or(self, fallback: &Self) -> Self {
        let Self { per_ip, overrides } = fallback.clone();
        Self { per_ip: self.per_ip.or(per_ip), overrides: self.overrides.or(overrides) }
    }

    /// Whether Kafka would accept both values.
    pub fn are_valid(&self) -> bool {
        self.per_ip.as_deref().is_none_or(|count| count.parse::<u32>().is_ok()) && self.entries().all(|it| it.is_some())
    }

    /// Whether a host without a limit of its own may connect.
    pub fn admits_others(&self) -> bool {
        self.per_ip.as_deref().is_none_or(|count| count.parse() != Ok(0))
    }

    /// The names or addresses that have their own limit, and whether each may connect.
    pub fn hosts(&self) -> BTreeMap<&str, bool> {
        self.entries().flatten().collect()
    }

    fn entries(&self) -> impl Iterator<Item = Option<(&str, bool)>> {
        let entries = self.overrides.iter().flat_map(|text| text.split(',')).filter(|it| !it.trim().is_empty());
        // An IPv6 address has colons too.
        entries.map(|entry| {
            let (host, count) = entry.rsplit_once(':')?;
            Some((host.trim(), count.trim().parse::<i32>().ok()? > 0))
        })
    }

    /// Whether a host may connect by these limits, but not by `other`. Hosts are compared as they are written.
    pub fn admits_more_than(&self, other: &Self) -> bool {
        let (ours, theirs) = (self.hosts(), other.hosts());
        let differs = |host: &&str| {
            ours.get(host).copied().unwrap_or(self.admits_others())
                && !theirs.get(host).copied().unwrap_or(other.admits_others())
        };
        (self.admits_others() && !other.admits_others()) || ours.keys().chain(theirs.keys()).any(differs)
    }

    /// The lines that give the controllers these limits.
    pub fn lines_for_controllers(&self) -> Vec<String> {
        let per_ip = (!self.admits_others()).then(|| format!("{BROKERS_PREFIX}{PER_IP}=0"));
        let overrides = self.overrides.as_ref().map(|text| format!("{BROKERS_PREFIX}{PER_IP_OVERRIDES}={text}"));
        per_ip.into_iter().chain(overrides).collect()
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
        for (ours, theirs, admits_more) in [
            (("", ""), ("10", "a:5"), false),
            (("", ""), ("10", "a:5, ::1:0"), true),
            (("", "::1:0"), ("10", "a:5, ::1:0"), false),
            (("", "a:9"), ("0", "a:5"), true),
            (("0", "a:9"), ("0", "a:5,b:5"), false),
            (("0", "a:9,c:9"), ("0", "a:5,b:5"), true),
            (("0", "a:9"), ("", "b:0"), false),
        ] {
            assert_eq!(limits(ours).admits_more_than(&limits(theirs)), admits_more, "{ours:?}, {theirs:?}");
            let advised = Properties::parse(&limits(theirs).lines_for_controllers().join("\n")).unwrap();
            let advised = AddressLimits::read(BROKERS_PREFIX, |key| advised.get(key));
            assert!(advised.are_valid() && !advised.admits_more_than(&limits(theirs)), "{theirs:?}");
        }
        for invalid in [("none", ""), ("", "a"), ("", "a:0;b")] {
            assert!(!limits(invalid).are_valid(), "{invalid:?}");
        }
    }
}
