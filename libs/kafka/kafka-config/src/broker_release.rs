//! The releases that brokers on ZooKeeper run, as far as a migration has to tell them apart (`docs/guides/old-releases.md`).

use std::fmt;
use std::sync::Arc;

use metadata_core::metadata_version::MetadataVersion;
use serde::{Deserialize, Serialize};

/// The release of a running broker. Brokers don't report it, so it is inferred from the request versions that they
/// support. Each variant covers all releases up to the next variant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names are Kafka's")]
pub enum BrokerRelease {
    #[serde(rename = "0")]
    Before2_1,
    #[serde(rename = "2.1")]
    V2_1,
    #[serde(rename = "2.8")]
    V2_8,
    #[serde(rename = "3.0")]
    V3_0,
    #[serde(rename = "3.1")]
    V3_1,
    #[serde(rename = "3.2")]
    V3_2,
    #[serde(rename = "3.3")]
    V3_3,
    #[serde(rename = "3.4")]
    V3_4,
    #[serde(rename = "3.5")]
    V3_5,
    #[serde(rename = "3.7")]
    V3_7,
    #[serde(rename = "3.9")]
    V3_9,
}

impl BrokerRelease {
    /// The oldest release that can be taken over. Older ones have no topic ids, and their transactions hang at Kafka 4.
    pub const OLDEST_SUPPORTED: Self = Self::V2_8;

    /// The oldest release from which an unchanged broker in KRaft mode can replicate.
    pub const OLDEST_WITHOUT_AGENT: Self = Self::V3_5;

    /// Whether brokers in KRaft mode need the Java agent in a cluster with this release.
    pub fn needs_agent(self) -> bool {
        self < Self::OLDEST_WITHOUT_AGENT
    }

    /// Whether it needs the agent, and can be taken over with it: Kafka 2.8 to 3.4.
    pub fn is_migratable_with_agent(self) -> bool {
        self >= Self::OLDEST_SUPPORTED && self.needs_agent()
    }

    /// The newest `message.format.version` that this release knows, if it needs the agent. A broker does not start if a
    /// topic has a newer one.
    pub fn newest_message_format(self) -> Option<ProtocolVersion> {
        if !self.needs_agent() {
            return None;
        }
        let format = match self {
            Self::V3_0 => ProtocolVersion(3, 0),
            Self::V3_1 => ProtocolVersion(3, 1),
            Self::V3_2 => ProtocolVersion(3, 2),
            Self::V3_3 => ProtocolVersion(3, 3),
            Self::V3_4 => ProtocolVersion(3, 4),
            _ => ProtocolVersion(2, 8),
        };
        Some(format)
    }

    /// The highest metadata version at which this release still understands Fetch requests from brokers in KRaft mode.
    /// Those derive the request version from the metadata version, without asking the leader
    /// (`MetadataVersion.fetchRequestVersion`). `None` if there is no limit, or if the agent makes them ask.
    pub fn highest_metadata_version(self) -> Option<MetadataVersion> {
        match self {
            Self::V3_5 => "3.7-IV3".parse().ok(),
            Self::V3_7 => "3.8-IV0".parse().ok(),
            _ => None,
        }
    }
}

impl fmt::Display for BrokerRelease {
    /// For example `Kafka 3.3`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self {
            Self::Before2_1 => "Kafka 2.0 or older",
            Self::V2_1 => "Kafka 2.1 to 2.7",
            Self::V2_8 => "Kafka 2.8",
            Self::V3_0 => "Kafka 3.0",
            Self::V3_1 => "Kafka 3.1",
            Self::V3_2 => "Kafka 3.2",
            Self::V3_3 => "Kafka 3.3",
            Self::V3_4 => "Kafka 3.4",
            Self::V3_5 => "Kafka 3.5 or 3.6",
            Self::V3_7 => "Kafka 3.7 or 3.8",
            Self::V3_9 => "Kafka 3.9",
        };
        f.write_str(name)
    }
}

/// Provides the oldest release that a broker in ZooKeeper mode may run during a migration, now or after it is rolled
/// back. The value is fixed when the takeover is ordered. By default it is [`BrokerRelease::OLDEST_WITHOUT_AGENT`].
#[derive(Clone)]
pub struct OldestRelease(Arc<dyn Fn() -> BrokerRelease + Send + Sync>);

impl OldestRelease {
    /// Creates a provider that calls `read` each time. `read` must not block.
    pub fn new(read: impl Fn() -> BrokerRelease + Send + Sync + 'static) -> Self {
        Self(Arc::new(read))
    }

    /// The current value.
    pub fn get(&self) -> BrokerRelease {
        self.0()
    }
}

impl From<BrokerRelease> for OldestRelease {
    fn from(release: BrokerRelease) -> Self {
        Self::new(move || release)
    }
}

impl Default for OldestRelease {
    fn default() -> Self {
        BrokerRelease::OLDEST_WITHOUT_AGENT.into()
    }
}

impl fmt::Debug for OldestRelease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.get().fmt(f)
    }
}

/// The first two numbers of `inter.broker.protocol.version` or of `message.format.version`: major, then minor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ProtocolVersion(pub u32, pub u32);

impl ProtocolVersion {
    /// The oldest protocol that can be taken over. Below it brokers delete the files with their topic ids.
    pub const OLDEST_SUPPORTED: Self = Self(2, 8);

    /// The first message format with leader epochs (KIP-101).
    pub const WITH_LEADER_EPOCHS: Self = Self(0, 11);

    /// Reads `2.8`, `2.8.1`, `2.8-IV1` or `0.10.2-IV0`; `None` for any other text.
    pub fn parse(text: &str) -> Option<Self> {
        let mut numbers = text.trim().split(['.', '-']).map(str::parse);
        Some(Self(numbers.next()?.ok()?, numbers.next()?.ok()?))
    }

    /// Whether brokers take producer ids from ZooKeeper themselves (KIP-730), and obey `message.format.version` (KIP-724).
    pub fn is_before_3_0(self) -> bool {
        self.0 < 3
    }
}

impl fmt::Display for ProtocolVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.0, self.1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_protocol_is_read_in_each_spelling_and_compared_by_its_numbers() {
        for (text, expected) in [
            ("2.8", Some((2, 8))),
            (" 2.8.1", Some((2, 8))),
            ("3.0-IV1", Some((3, 0))),
            ("0.10.2-IV0", Some((0, 10))),
            ("3", None),
            ("new.est", None),
        ] {
            assert_eq!(ProtocolVersion::parse(text).map(|version| (version.0, version.1)), expected, "{text}");
        }
        assert!(ProtocolVersion(0, 9) < ProtocolVersion::WITH_LEADER_EPOCHS);
    }

    #[test]
    fn only_releases_between_the_agent_and_3_9_limit_the_metadata_version() {
        use BrokerRelease::{V3_4, V3_5, V3_7, V3_9};
        let limits = [V3_4, V3_5, V3_7, V3_9]
            .map(|release| release.highest_metadata_version().map(|version| version.to_string()));
        assert_eq!(limits.each_ref().map(Option::as_deref), [None, Some("3.7-IV3"), Some("3.8-IV0"), None]);
    }
}
