//! How a listener is secured: `listener.security.protocol.map`.

use std::fmt;
use std::str::FromStr;

use crate::ConfigError;

/// One of Kafka's security protocols (`SecurityProtocol`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SecurityProtocol {
    /// Whether connections are encrypted.
    pub tls: bool,
    /// Whether clients authenticate with SASL.
    pub sasl: bool,
}

impl SecurityProtocol {
    /// `PLAINTEXT`, which is also Kafka's default.
    pub const PLAINTEXT: Self = Self { tls: false, sasl: false };

    /// The protocols in the order of Kafka's numbers, starting from 0.
    const ALL: [(&'static str, Self); 4] = [
        ("PLAINTEXT", Self::PLAINTEXT),
        ("SSL", Self { tls: true, sasl: false }),
        ("SASL_PLAINTEXT", Self { tls: false, sasl: true }),
        ("SASL_SSL", Self { tls: true, sasl: true }),
    ];

    /// Kafka's name of the protocol.
    pub fn name(self) -> &'static str {
        Self::ALL.iter().find(|(_, protocol)| *protocol == self).map_or("PLAINTEXT", |(name, _)| name)
    }

    /// Whether a listener with this protocol and this `ssl.client.auth` asks clients who they are, with SASL or mTLS.
    pub fn has_login(self, client_auth: Option<&str>) -> bool {
        let asks_for_certificate = self.tls && client_auth.is_some_and(|auth| !auth.eq_ignore_ascii_case("none"));
        self.sasl || asks_for_certificate
    }

    /// Kafka's number of the protocol.
    pub fn number(self) -> i16 {
        i16::from(self.tls) + 2 * i16::from(self.sasl)
    }

    /// The protocol with this number, if it exists.
    pub fn of_number(number: i16) -> Option<Self> {
        Self::ALL.get(usize::try_from(number).ok()?).map(|(_, protocol)| *protocol)
    }

    /// The protocol of the listener with this name in a `listener.security.protocol.map`. As in Kafka, without a map a
    /// listener's name is its protocol. `None` if the map does not contain the listener.
    ///
    /// # Errors
    /// The value in the map, if it is not one of Kafka's protocols.
    pub fn in_map(map: Option<&str>, listener: &str) -> Result<Option<Self>, ConfigError> {
        let Some(map) = map else { return Ok(listener.parse().ok()) };
        let mut entries = map.split(',').filter_map(|entry| entry.split_once(':'));
        let entry = entries.rfind(|(name, _)| name.trim().eq_ignore_ascii_case(listener));
        entry.map(|(_, name)| name.trim().parse()).transpose()
    }
}

impl fmt::Display for SecurityProtocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for SecurityProtocol {
    type Err = ConfigError;

    /// Parses Kafka's name of a protocol, in upper or lower case.
    fn from_str(name: &str) -> Result<Self, ConfigError> {
        let found = Self::ALL.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
        found
            .map(|(_, protocol)| *protocol)
            .ok_or_else(|| ConfigError::new(format!("{name:?} is not a security protocol")))
    }
}
