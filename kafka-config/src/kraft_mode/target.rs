//! The release that a cluster is migrated to.

use std::fmt;
use std::str::FromStr;

/// The releases that the brokers may run in KRaft mode, as far as their rules differ.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum TargetRelease {
    /// It serves all clients that the brokers have served on ZooKeeper.
    Kafka3_9,
    /// Any 4.x.
    #[default]
    Kafka4,
}

impl TargetRelease {
    /// That of a version such as `4.4.0`; `None` if no cluster can be migrated to it.
    pub fn of_version(version: &str) -> Option<Self> {
        let mut numbers = version.split('.');
        match (numbers.next()?, numbers.next()?) {
            ("3", "9") => Some(Self::Kafka3_9),
            ("4", _) => Some(Self::Kafka4),
            _ => None,
        }
    }
}

impl FromStr for TargetRelease {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        [Self::Kafka3_9, Self::Kafka4].into_iter().find(|it| it.to_string() == text).ok_or("set it to 3.9 or 4")
    }
}

impl fmt::Display for TargetRelease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Kafka3_9 => "3.9",
            Self::Kafka4 => "4",
        })
    }
}
