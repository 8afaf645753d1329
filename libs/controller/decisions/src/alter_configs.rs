//! Changes of configs (KIP-339, `ConfigurationControlManager`).

use std::collections::{BTreeMap, BTreeSet};

use kafka_common::{ApiError, KafkaError};
use kafka_config::ProtocolVersion;
use kafka_config::definitions::{
    ConfigDefs, ConfigRefusal, check_topic_configs, check_topic_in_zookeeper_mode, check_total_size,
};
use kafka_config::kraft_mode::TargetRelease;
use kafka_config::kraft_mode::in_metadata::{check_for_kafka_4, clean_broker_list_value};
use metadata_core::id::NodeId;
use metadata_core::image::{ConfigResource, ConfigResourceType, MetadataImage};
use metadata_core::record::{ConfigRecord, MetadataRecord, ZkMigrationState};

use super::create_topics::TopicDefaults;
use super::review::DecisionReview;
use super::{ControllerResult, topic_name};

/// The change of one config (Kafka: `AlterConfigOp.OpType`).
#[derive(Clone, PartialEq, Eq)]
pub enum ConfigOp {
    /// Sets this value.
    Set(String),
    /// Deletes the config.
    Delete,
    /// Adds these values to its list.
    Append(String),
    /// Removes these values from its list.
    Subtract(String),
}

/// The changes of one resource.
#[derive(Clone, PartialEq, Eq)]
pub struct ConfigAlteration {
    /// The resource that has the configs.
    pub resource: ConfigResource,
    /// The changes, by config name.
    pub ops: Vec<(String, ConfigOp)>,
    /// Whether configs that are not named are deleted. AlterConfigs, which is older than IncrementalAlterConfigs,
    /// contains the full set.
    pub replaces_all: bool,
}

/// The result for each resource, in the order of the request.
pub type ConfigResults = Vec<Result<(), ApiError>>;

/// Decides about all resources of a request. A refused one does not affect the others. `controllers` are the ids of the
/// controllers, which can have dynamic configs just like brokers.
pub fn alter_configs(
    image: &MetadataImage,
    defaults: &TopicDefaults,
    controllers: &BTreeSet<NodeId>,
    wanted: &[ConfigAlteration],
    review: &dyn DecisionReview,
) -> ControllerResult<ConfigResults> {
    let decide = |alteration: &ConfigAlteration| {
        // As in `ConfigurationControlManager.validateAlterConfig`: an invalid name is reported before a missing
        // resource.
        let node = check_name(&alteration.resource)?;
        let records = alter_resource(image, defaults, alteration)?;
        check_exists(image, controllers, &alteration.resource, node)?;
        review.admit(&records)?;
        Ok((records, ()))
    };
    super::decide_each(wanted, |alteration| alteration.resource.clone(), decide)
}

fn alter_resource(
    image: &MetadataImage,
    defaults: &TopicDefaults,
    wanted: &ConfigAlteration,
) -> Result<Vec<MetadataRecord>, ApiError> {
    let invalid = |reason: ConfigRefusal| ApiError::new(KafkaError::InvalidConfig, reason.to_string());
    let no_configs = BTreeMap::new();
    let before = image.config(&wanted.resource).unwrap_or(&no_configs);
    let mut after = before.clone();
    let mut records = Vec::new();
    let mut named_keys = BTreeSet::new();

    let mut change = |key: &str, value: Option<String>, after: &mut BTreeMap<String, String>| {
        // A broker's config is written even if its value is the same, because that makes the broker reload some of its
        // settings (KAFKA-14136).
        let needs_record =
            before.get(key) != value.as_ref() || wanted.resource.resource_type == ConfigResourceType::Broker;
        match &value {
            Some(value) => after.insert(key.to_owned(), value.clone()),
            None => after.remove(key),
        };
        if needs_record {
            records.push(config_record(&wanted.resource, key, value));
        }
    };

    for (key, op) in &wanted.ops {
        if !named_keys.insert(key) {
            return Err(ApiError::new(KafkaError::InvalidRequest, format!("config {key} is in the request twice")));
        }
        let current = before.get(key).map(String::as_str);
        let config_defs = || ConfigDefs::of(wanted.resource.resource_type);
        let value = match op {
            ConfigOp::Set(value) => Some(value.clone()),
            ConfigOp::Delete => None,
            ConfigOp::Append(values) => {
                config_defs().map(|defs| defs.append(key, current, values)).transpose().map_err(invalid)?
            }
            ConfigOp::Subtract(values) => {
                config_defs().map(|defs| defs.subtract(key, current, values)).transpose().map_err(invalid)?
            }
        };
        change(key, value, &mut after);
    }

    if wanted.replaces_all {
        for key in before.keys().filter(|key| !named_keys.contains(key)) {
            change(key, None, &mut after);
        }
    }

    check_new_configs(image, defaults, wanted, before, &after).map_err(invalid)?;
    Ok(records)
}

fn check_new_configs(
    image: &MetadataImage,
    defaults: &TopicDefaults,
    wanted: &ConfigAlteration,
    before: &BTreeMap<String, String>,
    after: &BTreeMap<String, String>,
) -> Result<(), ConfigRefusal> {
    match wanted.resource.resource_type {
        ConfigResourceType::Topic => check_topic(image, defaults, before, after),
        ConfigResourceType::Broker => {
            // Configs that were not touched may be older than these rules.
            let touched = wanted.ops.iter().filter_map(|(key, _)| Some((key, after.get(key)?)));
            for (key, value) in touched {
                ConfigDefs::broker().check(key, value)?;
                if clean_broker_list_value(key, value).is_some() {
                    let conflict = format!("{key} has an empty or repeated entry, so Kafka 4 would ignore it");
                    return Err(ConfigRefusal::Conflict { conflict, remedy: "leave that entry out" });
                }
            }
            check_for_target(defaults.target, ConfigResourceType::Broker, before, after)?;
            check_total_size(after)
        }
        _ => check_total_size(after),
    }
}

fn check_topic(
    image: &MetadataImage,
    defaults: &TopicDefaults,
    before: &BTreeMap<String, String>,
    after: &BTreeMap<String, String>,
) -> Result<(), ConfigRefusal> {
    // Until the finalization any broker may go back to ZooKeeper mode.
    if image.zk_migration_state() == ZkMigrationState::Migration {
        check_topic_in_zookeeper_mode(after)?;
        let format = after.get("message.format.version").and_then(|version| ProtocolVersion::parse(version));
        if let Some(format) = format
            && let Some(newest) = defaults.newest_message_format
            && format > newest
        {
            let conflict = format!("message.format.version is {format}, with which the oldest broker would not start");
            return Err(ConfigRefusal::Conflict { conflict, remedy: "leave it out" });
        }

        // Only brokers before Kafka 3.0 still obey `message.format.version`.
        let is_obeyed = defaults.newest_message_format.is_some_and(ProtocolVersion::is_before_3_0);
        if is_obeyed
            && let Some(format) = format
            && format < ProtocolVersion::WITH_LEADER_EPOCHS
        {
            let conflict = format!(
                "message.format.version is {format}, which has no leader epochs, so new brokers could not replicate the topic"
            );
            return Err(ConfigRefusal::Conflict { conflict, remedy: "leave it out" });
        }
    }

    check_topic_configs(before, after, &defaults.inherited(image), defaults.remote_storage)?;
    check_for_target(defaults.target, ConfigResourceType::Topic, before, after)
}

/// Refuses values that the target release does not accept. Only new values are checked, so that a topic or broker that
/// already has such a value can still be changed.
fn check_for_target(
    target: TargetRelease,
    kind: ConfigResourceType,
    before: &BTreeMap<String, String>,
    after: &BTreeMap<String, String>,
) -> Result<(), ConfigRefusal> {
    match target {
        TargetRelease::Kafka3_9 => {}
        TargetRelease::Kafka4 => {
            for (name, value) in after {
                if before.get(name) != Some(value) {
                    check_for_kafka_4(kind, name, value)?;
                }
            }
        }
    }
    Ok(())
}

/// Checks that the resource's name is valid, and returns the node that it names, if any
/// (`ControllerConfigurationValidator`).
fn check_name(resource: &ConfigResource) -> Result<Option<NodeId>, ApiError> {
    let name = &resource.name;
    let invalid = |why: String| Err(ApiError::new(KafkaError::InvalidRequest, why));
    match resource.resource_type {
        // Some old scripts use an empty name to mean all topics.
        ConfigResourceType::Topic if name.is_empty() => {
            invalid("the topic name is empty: to change all topics, set the default config of all brokers".to_owned())
        }
        ConfigResourceType::Topic => topic_name::check_legal(name).map(|()| None),
        ConfigResourceType::Broker if name.is_empty() => Ok(None),
        ConfigResourceType::Broker => match name.parse() {
            Ok(id @ 0..) => Ok(Some(NodeId(id))),
            _ => invalid(format!("{name:?} is not a broker id")),
        },
        _ => {
            let code = resource.resource_type.code();
            invalid(format!(
                "configs of resource type {code} can't be changed here, because ZooKeeper does not have them"
            ))
        }
    }
}

/// Checks that the resource exists (`QuorumController.ConfigResourceExistenceChecker`).
fn check_exists(
    image: &MetadataImage,
    controllers: &BTreeSet<NodeId>,
    resource: &ConfigResource,
    node: Option<NodeId>,
) -> Result<(), ApiError> {
    let name = &resource.name;
    if resource.resource_type == ConfigResourceType::Topic && image.topics().id(name).is_none() {
        return Err(ApiError::new(KafkaError::UnknownTopicOrPartition, format!("there is no topic {name:?}")));
    }
    match node {
        Some(id) if image.cluster().broker(id).is_none() && !controllers.contains(&id) => {
            let why = format!("{id} is neither a registered broker nor a controller");
            Err(ApiError::new(KafkaError::BrokerIdNotRegistered, why))
        }
        _ => Ok(()),
    }
}

/// Checks the configs of a new topic.
///
/// # Errors
/// INVALID_CONFIG: a config has no value, an invalid value, or an unknown name.
pub(super) fn new_topic_configs(
    image: &MetadataImage,
    defaults: &TopicDefaults,
    configs: &[(String, Option<String>)],
) -> Result<BTreeMap<String, String>, ApiError> {
    if configs.is_empty() {
        // Inherited configs are not checked here.
        return Ok(BTreeMap::new());
    }
    let mut all = BTreeMap::new();
    for (key, value) in configs {
        let value = value.clone().ok_or_else(|| {
            ApiError::new(KafkaError::InvalidConfig, format!("config {key} has no value: leave it out for the default"))
        })?;
        all.insert(key.clone(), value);
    }
    check_topic(image, defaults, &BTreeMap::new(), &all)
        .map_err(|reason| ApiError::new(KafkaError::InvalidConfig, reason.to_string()))?;
    Ok(all)
}

/// The record that sets a config, or deletes it if there is no value.
pub fn config_record(resource: &ConfigResource, key: &str, value: Option<String>) -> MetadataRecord {
    ConfigRecord {
        resource_type: resource.resource_type.code(),
        resource_name: resource.name.to_string(),
        name: key.to_owned(),
        value,
        ..ConfigRecord::default()
    }
    .into()
}

#[cfg(test)]
mod tests;
