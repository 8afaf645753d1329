//! The releases of Apache Kafka that a cluster can be migrated to.

use std::fmt;
use std::str::FromStr;

use metadata_core::metadata_version::MetadataVersion;
use serde::{Deserialize, Serialize};

use crate::ConfigError;

/// A release line: `3.9`, `4.0` and so on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct KafkaRelease {
    major: u32,
    minor: u32,
}

impl KafkaRelease {
    /// The last release line that supports ZooKeeper.
    pub const V3_9: Self = Self { major: 3, minor: 9 };

    /// The first release to which the rules of `target` apply.
    pub fn first_of(target: TargetRelease) -> Self {
        match target {
            TargetRelease::Kafka3_9 => Self::V3_9,
            TargetRelease::Kafka4 => Self { major: 4, minor: 0 },
        }
    }

    /// Whether it supports only KRaft, and none of the settings that went with ZooKeeper.
    pub fn is_4(self) -> bool {
        self.major >= 4
    }

    /// The migration target whose rules apply to this release.
    pub fn target(self) -> TargetRelease {
        if self.is_4() { TargetRelease::Kafka4 } else { TargetRelease::Kafka3_9 }
    }

    /// The lowest metadata version that it starts from (Kafka: `MetadataVersion.MINIMUM_VERSION`).
    pub fn lowest_metadata_version(self) -> MetadataVersion {
        if self.is_4() { MetadataVersion::V3_3_IV3 } else { MetadataVersion::V3_0_IV1 }
    }
}

impl FromStr for KafkaRelease {
    type Err = ConfigError;

    /// A patch release stands for its line, for example 3.9.2 for 3.9.
    fn from_str(text: &str) -> Result<Self, ConfigError> {
        let mut parts = text.trim().splitn(3, '.').map(str::parse::<u32>);
        let release = match (parts.next(), parts.next(), parts.next().transpose()) {
            (Some(Ok(major)), Some(Ok(minor)), Ok(_)) => Self { major, minor },
            _ => return Err(ConfigError::new(format!("{text:?} is not a release of Kafka: write it as 3.9 or 4.0"))),
        };
        match release.major {
            3 if release == Self::V3_9 => Ok(release),
            4 => Ok(release),
            _ => Err(ConfigError::new(format!("Kafka {release} can't take over: 3.9 can, and every 4.x"))),
        }
    }
}

impl From<KafkaRelease> for String {
    fn from(release: KafkaRelease) -> Self {
        release.to_string()
    }
}

impl TryFrom<String> for KafkaRelease {
    type Error = ConfigError;

    fn try_from(text: String) -> Result<Self, ConfigError> {
        text.parse()
    }
}

impl fmt::Display for KafkaRelease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.major, self.minor)
    }
}

/// The releases that the brokers may run in KRaft mode, as far as their rules differ.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum TargetRelease {
    /// Kafka 3.9, which supports all clients that the brokers have served in ZooKeeper mode.
    Kafka3_9,
    /// Any 4.x.
    #[default]
    Kafka4,
}

impl FromStr for TargetRelease {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        [Self::Kafka3_9, Self::Kafka4]
            .into_iter()
            .find(|release| release.to_string() == text)
            .ok_or("set it to 3.9 or 4")
    }
}

impl fmt::Display for TargetRelease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kafka3_9 => f.write_str("3.9"),
            Self::Kafka4 => f.write_str("4"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_that_can_take_over_are_known_by_their_line() {
        for (text, line) in [("3.9", "3.9"), ("3.9.2", "3.9"), ("4.0", "4.0"), (" 4.4.0", "4.4")] {
            assert_eq!(text.parse::<KafkaRelease>().unwrap().to_string(), line);
        }
        for none in ["", "4", "3.8", "2.8.2", "5.0", "4.x", "4.0.0.1", "latest"] {
            assert!(none.parse::<KafkaRelease>().is_err(), "{none}");
        }
        assert!("4.0".parse::<KafkaRelease>().unwrap().is_4() && !KafkaRelease::V3_9.is_4());
    }
}
