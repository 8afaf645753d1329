//! Why a config is refused, for the client that tried to set it.

use std::fmt;

use thiserror::Error;

use super::value::ConfigType;
use super::{ConfigDef, NAME_BYTES_MAX, VALUE_BYTES_MAX, WHOLE_BYTES_MAX};

/// How many characters of a value or name are shown.
const SHOWN_CHARS_MAX: usize = 100;

/// Why a client can't set a config.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ConfigRefusal {
    /// Topics have no such config.
    #[error("topics have no config {0}: kafka-configs --describe --all lists the valid ones")]
    UnknownTopicConfig(ShownValue),
    /// The name is empty.
    #[error("the config has no name: name the config to change")]
    NoName,
    /// The name is too long.
    #[error("the name of a config has {bytes} bytes, but at most {NAME_BYTES_MAX} are allowed: use a shorter one")]
    NameTooLong {
        /// Its length in bytes.
        bytes: usize,
    },
    /// The value is too long.
    #[error("the value of {name} has {bytes} bytes, but at most {VALUE_BYTES_MAX} are allowed: set a shorter one")]
    ValueTooLong {
        /// The config's name.
        name: ShownValue,
        /// The value's length in bytes.
        bytes: usize,
    },
    /// All configs of the resource together are too large.
    #[error(
        "all its configs together would have {bytes} bytes, but at most {WHOLE_BYTES_MAX} are allowed, because they must fit into \
         one znode: delete some, or set shorter values"
    )]
    TotalTooLarge {
        /// Their total size in bytes.
        bytes: usize,
    },
    /// The config can't have this value.
    #[error("{name} can't be {value}: set it to {wanted}")]
    Value {
        /// The config's name.
        name: ShownValue,
        /// The value that was refused.
        value: ShownValue,
        /// What the value may be.
        wanted: String,
    },
    /// The config is not a list, so nothing can be appended or subtracted.
    #[error("{name} is not a list, so nothing can be appended to it or subtracted from it: set it instead")]
    NotAList {
        /// The config's name.
        name: ShownValue,
    },
    /// Configs of a topic that contradict each other.
    #[error("{conflict}: {remedy}")]
    Conflict {
        /// The contradiction.
        conflict: String,
        /// What to do instead.
        remedy: &'static str,
    },
}

impl ConfigRefusal {
    pub(super) fn unknown_topic_config(name: &str) -> Self {
        Self::UnknownTopicConfig(ShownValue::name(name))
    }

    pub(super) fn value(def: &ConfigDef, name: &str, value: &str, wanted: &str) -> Self {
        Self::Value { name: ShownValue::name(name), value: ShownValue::of(def, value), wanted: wanted.to_owned() }
    }
}

/// The part of a value or name that a client or a log may see: its beginning, without control characters, and nothing
/// of a password.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShownValue(String);

impl ShownValue {
    /// A value of this config.
    pub fn of(def: &ConfigDef, value: &str) -> Self {
        if def.config_type == ConfigType::Password {
            // Kafka's own placeholder (`Password.HIDDEN`).
            return Self("[hidden]".to_owned());
        }
        Self(format!("\"{}\"", truncate_and_escape(value)))
    }

    /// The name of a config.
    pub fn name(name: &str) -> Self {
        Self(truncate_and_escape(name))
    }
}

impl fmt::Display for ShownValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

fn truncate_and_escape(text: &str) -> String {
    let mut chars = text.chars();
    let mut shown: String = chars.by_ref().take(SHOWN_CHARS_MAX).flat_map(char::escape_debug).collect();
    if chars.next().is_some() {
        shown.push_str("...");
    }
    shown
}
