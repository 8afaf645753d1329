//! Checks configs that clients set against those of Kafka 3.9.2: names, types and allowed values.
//!
//! - [`ConfigDefs`]: the configs of topics and brokers, from `data/config-defs.tsv`, which Kafka's own classes printed;
//! - [`ConfigDefs::check`]: checks one value;
//! - [`check_topic_configs`]: checks all configs of a topic, as they would be after a change;
//! - [`InheritedConfigs`]: the values that a topic inherits where it has none of its own;
//! - [`ConfigDefs::append`] and [`ConfigDefs::subtract`]: the changes of IncrementalAlterConfigs that only lists
//!   support;
//! - [`is_sensitive`]: whether a value may be shown.
//!
//! Compared with Kafka's controller (`ConfigurationControlManager.validateAlterConfig`,
//! `ControllerConfigurationValidator`):
//!
//! | resource | Kafka's controller | here |
//! | --- | --- | --- |
//! | topic | checks every config that the topic would have, unchanged ones too: `LogConfig.validate` | the same |
//! | broker, unknown name | accepts it, because it may belong to a plugin | the same |
//! | broker, known name | accepts it: the forwarding broker has checked it (`ConfigAdminManager`) | checked again |
//!
//! Known broker configs are checked again because they are also written to ZooKeeper, where brokers read them.
//!
//! A refused config is answered with INVALID_CONFIG (40), and so is an unknown topic config. When a topic is created,
//! its configs are checked in the same way, and none of them may be null
//! (`ReplicationControlManager.computeConfigChanges`).
//!
//! Kafka accepts some values that are refused here: numbers with digits other than `0` to `9`, hexadecimal floating
//! point numbers, and anything over the limits [`NAME_BYTES_MAX`], [`VALUE_BYTES_MAX`] and [`WHOLE_BYTES_MAX`].

mod inherited;
mod list;
mod refusal;
mod size;
mod table;
#[cfg(test)]
mod tests;
mod topic;
mod validator;
mod value;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use metadata_core::image::ConfigResourceType;

pub(crate) use self::inherited::convert_to_millis;
pub use self::inherited::{ConfigSource, InheritedConfigs};
pub use self::refusal::{ConfigRefusal, ShownValue};
pub use self::size::{NAME_BYTES_MAX, VALUE_BYTES_MAX, WHOLE_BYTES_MAX, check_total_size};
pub use self::topic::{RemoteStorage, check_topic_configs, check_topic_in_zookeeper_mode};
pub use self::validator::ConfigValidator;
pub use self::value::ConfigType;
use self::value::ParsedValue;

static TOPIC: LazyLock<ConfigDefs> = LazyLock::new(|| ConfigDefs::read(ConfigResourceType::Topic));
static BROKER: LazyLock<ConfigDefs> = LazyLock::new(|| ConfigDefs::read(ConfigResourceType::Broker));

/// The prefix of a config that applies to a single listener; the listener's name and a dot follow.
const LISTENER_PREFIX: &str = "listener.name.";

/// The configs that may be set for a single SASL mechanism of a listener, with the mechanism's name as a prefix
/// (`DynamicBrokerConfig.ListenerMechanismConfigs`).
const SASL_MECHANISM_CONFIGS: [&str; 5] = [
    "connections.max.reauth.ms",
    "sasl.jaas.config",
    "sasl.login.callback.handler.class",
    "sasl.login.class",
    "sasl.server.callback.handler.class",
];

/// A config that Kafka knows.
#[derive(Debug, Clone, PartialEq)]
pub struct ConfigDef {
    /// The config's name.
    pub name: &'static str,
    /// The type of its values.
    pub config_type: ConfigType,
    /// Its value when nothing is set; `None` for null, which is not the same as an empty text.
    pub default: Option<&'static str>,
    /// Which values of its type are allowed.
    pub valid: ConfigValidator,
    /// For a topic config: the broker configs that provide its value when it is not set. The first one that is set
    /// applies. Values of names that end with `.hours` or `.minutes` must be converted (`ServerTopicConfigSynonyms`).
    pub synonyms: Vec<&'static str>,
    /// Whether Kafka leaves it out of its documentation.
    pub is_internal: bool,
}

/// All configs of a kind of resource.
#[derive(Debug)]
pub struct ConfigDefs {
    resource_type: ConfigResourceType,
    by_name: BTreeMap<&'static str, ConfigDef>,
}

impl ConfigDefs {
    /// The configs of topics.
    pub fn topic() -> &'static Self {
        &TOPIC
    }

    /// The configs of brokers.
    pub fn broker() -> &'static Self {
        &BROKER
    }

    /// The configs of this kind of resource, or `None`: client metrics and groups are not supported here.
    pub fn of(resource_type: ConfigResourceType) -> Option<&'static Self> {
        match resource_type {
            ConfigResourceType::Topic => Some(Self::topic()),
            ConfigResourceType::Broker => Some(Self::broker()),
            _ => None,
        }
    }

    fn read(resource_type: ConfigResourceType) -> Self {
        // A test checks that every line parses, so no row is lost here.
        let rows = table::rows().filter_map(Result::ok);
        let defs = rows.filter(|row| row.resource_type == resource_type).map(|row| (row.def.name, row.def));
        Self { resource_type, by_name: defs.collect() }
    }

    /// The config of exactly this name.
    pub fn get(&self, name: &str) -> Option<&ConfigDef> {
        self.by_name.get(name)
    }

    /// All configs, ordered by name.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &ConfigDef> {
        self.by_name.values()
    }

    /// The definition that a name refers to: the config of this name or, if the name overrides a config for a single
    /// listener, that config (`DynamicBrokerConfig.brokerConfigSynonyms`).
    pub fn resolve_name(&self, name: &str) -> Option<&ConfigDef> {
        if let Some(def) = self.get(name) {
            return Some(def);
        }
        if !self.is_of_brokers() {
            return None;
        }

        let (_, base) = name.strip_prefix(LISTENER_PREFIX)?.split_once('.')?;
        let of_mechanism = SASL_MECHANISM_CONFIGS.into_iter().find(|config| base.ends_with(config));
        self.get(of_mechanism.unwrap_or(base))
    }

    /// Whether a client may set this config to this value, judged without the resource's other configs. For topics,
    /// [`check_topic_configs`] must check the whole change as well.
    ///
    /// # Errors
    /// The reason, for the client.
    pub fn check(&self, name: &str, value: &str) -> Result<(), ConfigRefusal> {
        size::check_entry_size(name, value)?;
        if self.resolve_name(name).is_none() && !self.is_of_brokers() {
            return Err(ConfigRefusal::unknown_topic_config(name));
        }
        self.check_value(name, value)
    }

    /// Whether brokers accept this value. A broker that finds a value that it doesn't accept exits at startup. Brokers
    /// ignore unknown names.
    ///
    /// # Errors
    /// The reason why they don't.
    pub fn check_value(&self, name: &str, value: &str) -> Result<(), ConfigRefusal> {
        let Some(def) = self.resolve_name(name) else { return Ok(()) };
        // Brokers replace `${provider:key}` before they check the type (`DynamicBrokerConfig.resolveVariableConfigs`).
        if self.is_of_brokers() && value::has_variable(value) {
            return Ok(());
        }
        match def.config_type.parse(value) {
            None => Err(ConfigRefusal::value(def, name, value, def.config_type.expected())),
            Some(parsed) if !def.valid.allows(&parsed) => {
                Err(ConfigRefusal::value(def, name, value, &def.valid.to_string()))
            }
            Some(_) => Ok(()),
        }
    }

    /// A number or a boolean without the white space around it, and any other value as it is.
    ///
    /// Kafka ignores such white space when it validates a config, but its controllers parse some values again without
    /// trimming them. They throw an exception at a `min.insync.replicas` of `"2 "`, and take `"true "` for false
    /// (`ReplicationControlManager`, `ConfigurationControlManager`).
    pub fn trim_value<'a>(&self, name: &str, value: &'a str) -> &'a str {
        match self.resolve_name(name).and_then(|def| def.config_type.parse(value)) {
            Some(ParsedValue::Boolean(_) | ParsedValue::Integer(_) | ParsedValue::Double(_)) => value::trim(value),
            Some(ParsedValue::Text(_) | ParsedValue::List(_)) | None => value,
        }
    }

    /// Whether Kafka treats two values of a config as equal.
    pub(crate) fn are_values_equivalent(&self, name: &str, one: &str, other: &str) -> bool {
        // Strings are compared as lists, because Kafka 3.9 defines some lists as strings, for example `log.dirs`.
        let config_type = match self.resolve_name(name) {
            Some(def) if def.config_type != ConfigType::String => def.config_type,
            _ => ConfigType::List,
        };
        let parsed_one = config_type.parse(one).ok_or(one);
        let parsed_other = config_type.parse(other).ok_or(other);
        parsed_one == parsed_other
    }

    /// One spelling for all values of a config that mean the same. The order of a list is ignored. A value that Kafka
    /// can't parse is only trimmed.
    pub(crate) fn normalize(&self, name: &str, value: &str) -> String {
        match self.get(name).and_then(|def| def.config_type.parse(value)) {
            Some(ParsedValue::Boolean(value)) => value.to_string(),
            Some(ParsedValue::Integer(value)) => value.to_string(),
            Some(ParsedValue::Double(value)) => value.to_string(),
            Some(ParsedValue::List(values)) => Vec::from_iter(BTreeSet::from_iter(values)).join(","),
            Some(ParsedValue::Text(_)) | None => value.trim().to_owned(),
        }
    }

    fn is_of_brokers(&self) -> bool {
        self.resource_type == ConfigResourceType::Broker
    }
}

/// The names of the broker configs that topics inherit.
pub fn inherited_by_topics() -> impl Iterator<Item = &'static str> {
    ConfigDefs::topic().iter().flat_map(|def| def.synonyms.iter().copied())
}

/// Whether a value may be a secret: either it is a password, or the config is unknown (`KafkaConfig.maybeSensitive`,
/// `KafkaConfigSchema.isSensitive`).
pub fn is_sensitive(resource_type: ConfigResourceType, name: &str) -> bool {
    let def = ConfigDefs::of(resource_type).and_then(|defs| defs.resolve_name(name));
    def.is_none_or(|def| def.config_type == ConfigType::Password)
}
