//! The voters of a quorum of controllers and their addresses: `controller.quorum.voters`.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use metadata_core::id::NodeId;

use crate::ConfigError;

/// Voters by id, with their addresses, in the format of Kafka's `controller.quorum.voters`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct QuorumVoters(pub BTreeMap<NodeId, String>);

impl FromStr for QuorumVoters {
    type Err = ConfigError;

    fn from_str(text: &str) -> Result<Self, ConfigError> {
        let mut voters = BTreeMap::new();
        for voter in text.split(',').map(str::trim) {
            let wrong = || ConfigError::new(format!("{voter:?} is not a voter: expected ID@HOST:PORT"));
            let (id, address) = voter.split_once('@').ok_or_else(wrong)?;
            let id = id.parse().ok().filter(|id| *id >= 0).map(NodeId).ok_or_else(wrong)?;
            if voters.insert(id, parse_host_port(address)?).is_some() {
                return Err(ConfigError::new(format!("controller {id} is named twice")));
            }
        }
        Ok(Self(voters))
    }
}

impl fmt::Display for QuorumVoters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (number, (id, address)) in self.0.iter().enumerate() {
            write!(f, "{}{id}@{address}", if number > 0 { "," } else { "" })?;
        }
        Ok(())
    }
}

/// The host, without the brackets of an IPv6 address, and the port; `None` unless the text has the form `host:port`.
pub fn split_address(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    Some((host.trim_matches(['[', ']']), port.parse().ok()?))
}

/// Checks that a text has the form `host:port`, and returns it.
///
/// # Errors
/// The text has another form.
pub fn parse_host_port(text: &str) -> Result<String, ConfigError> {
    let wrong = || ConfigError::new(format!("{text:?} is not an address: expected HOST:PORT"));
    let (host, port) = text.rsplit_once(':').ok_or_else(wrong)?;
    port.parse::<u16>().map_err(|_| wrong())?;
    // An IPv6 address must be in brackets.
    let is_unambiguous = !host.contains(':') || (host.starts_with('[') && host.ends_with(']'));
    if host.is_empty() || !is_unambiguous || host.contains(['/', ' ', '@', ',']) {
        return Err(wrong());
    }
    Ok(text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn voters_are_ids_with_addresses() {
        let voters: QuorumVoters = "3000@a:9093, 3001@[::1]:9094".parse().unwrap();
        assert_eq!(voters.to_string(), "3000@a:9093,3001@[::1]:9094");
        for wrong in
            ["", "3000", "x@a:1", "-1@a:1", "1@a", "1@:1", "1@a:70000", "1@a:1,1@b:2", "1@a:b:1", "1@a:1/x", "1@a b:1"]
        {
            assert!(wrong.parse::<QuorumVoters>().is_err(), "{wrong:?}");
        }
    }
}
