//! What configs belong to.

use metadata_core::id::NodeId;
use metadata_core::image::ConfigResource;
use serde::{Deserialize, Serialize};

/// What configs belong to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ConfigTarget {
    /// A topic, by name.
    Topic(String),
    /// A broker, by id.
    Broker(i32),
    /// All brokers: the default for a broker that has no value of its own.
    AllBrokers,
}

impl ConfigTarget {
    pub(super) fn to_config_resource(&self) -> ConfigResource {
        match self {
            Self::Topic(name) => ConfigResource::topic(name.as_str()),
            Self::Broker(id) => ConfigResource::broker(Some(NodeId(*id))),
            Self::AllBrokers => ConfigResource::broker(None),
        }
    }
}

impl std::fmt::Display for ConfigTarget {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Topic(name) => write!(f, "topic {name}"),
            Self::Broker(id) => write!(f, "broker {id}"),
            Self::AllBrokers => f.write_str("all brokers"),
        }
    }
}
