//! Configs of topics and brokers.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use imbl::ordmap::DiffItem;
use metadata_core::image::{ConfigResource, ConfigResourceType, MetadataImage};
use metadata_core::store::UnrepresentableEntity;

use super::planner::{OpPlanner, unrepresentable_entity};
use super::topics::unrepresentable_topic;
use super::{ExpectedZnode, ProjectedEntity, ProjectionContext};
use crate::znode::name::DEFAULT;
use crate::znode::password;
use crate::znode::{config, path};
use kafka_config::is_password_key;

/// Where a resource's configs are stored.
pub(super) enum ConfigPlace {
    /// In the config node of this topic, which exists.
    Topic(Arc<str>),
    /// In the broker's znode with this name.
    Broker(Arc<str>),
}

/// Where a resource's configs are stored in ZooKeeper, or why they can't be.
pub(super) fn locate_znode(
    resource: &ConfigResource,
    image: &MetadataImage,
) -> Result<ConfigPlace, UnrepresentableEntity> {
    let name = &resource.name;
    match resource.resource_type {
        ConfigResourceType::Topic if image.topics().id(name).is_none() => Err(orphaned_topic_config(name)),
        ConfigResourceType::Topic => match unrepresentable_topic(name) {
            Some(lost) => Err(lost),
            None => Ok(ConfigPlace::Topic(Arc::clone(name))),
        },
        ConfigResourceType::Broker if name.is_empty() => Ok(ConfigPlace::Broker(DEFAULT.into())),
        ConfigResourceType::Broker => {
            let is_broker_id = name.parse::<i32>().is_ok_and(|id| id >= 0 && id.to_string() == **name);
            if is_broker_id {
                Ok(ConfigPlace::Broker(Arc::clone(name)))
            } else {
                Err(unrepresentable_entity(format!("config of broker {name:?}"), "the name is not a broker id"))
            }
        }
        other => {
            let kind = match other {
                ConfigResourceType::ClientMetrics => "client-metrics".to_owned(),
                ConfigResourceType::Group => "group".to_owned(),
                other => format!("resource type {}", other.code()),
            };
            Err(unrepresentable_entity(format!("config of {kind} {name:?}"), "ZooKeeper has no such configs"))
        }
    }
}

pub(super) fn orphaned_topic_config(name: &str) -> UnrepresentableEntity {
    unrepresentable_entity(format!("config of topic {name:?}"), "the topic does not exist")
}

/// Why an entity's znodes are withheld: its config contains passwords, and there is no secret to encrypt them with. A
/// config without the passwords would erase those that brokers need at startup.
pub(super) fn withholding_reason(
    image: &MetadataImage,
    entity: &ProjectedEntity,
    context: &ProjectionContext,
) -> Option<UnrepresentableEntity> {
    if context.secret.is_some() {
        return None;
    }
    let passwords = passwords(image, entity);
    if passwords.is_empty() {
        return None;
    }
    let reason = format!(
        "it holds passwords ({}) and password.encoder.secret is not set: it stays as it is in ZooKeeper",
        passwords.into_keys().collect::<Vec<_>>().join(", ")
    );
    Some(unrepresentable_entity(entity.to_string(), reason))
}

/// The passwords in an entity's configs.
pub(super) fn passwords<'a>(image: &'a MetadataImage, entity: &ProjectedEntity) -> BTreeMap<&'a str, &'a str> {
    let resource = match entity {
        ProjectedEntity::Topic(name) if image.topics().id(name).is_some() => ConfigResource::topic(Arc::clone(name)),
        ProjectedEntity::BrokerConfig(znode) => broker_resource(znode),
        _ => return BTreeMap::new(),
    };
    let configs = image.config(&resource).into_iter().flatten();
    configs.filter(|(key, _)| is_password_key(key)).map(|(key, value)| (key.as_str(), value.as_str())).collect()
}

fn broker_resource(znode_name: &str) -> ConfigResource {
    let name = if znode_name == DEFAULT { "" } else { znode_name };
    ConfigResource { resource_type: ConfigResourceType::Broker, name: name.into() }
}

/// The data of a config node, with encrypted passwords. Without a secret the passwords are missing, so the data may
/// only be used to compare the rest: see [`withholding_reason`].
fn encode_config(znode_path: &str, entries: &BTreeMap<String, String>, context: &ProjectionContext) -> Bytes {
    let properties: Vec<(&str, Cow<'_, str>)> = entries
        .iter()
        .filter_map(|(key, value)| {
            let text = if is_password_key(key) {
                Cow::Owned(password::encode(value, znode_path, key, context.secret.as_ref()?))
            } else {
                Cow::Borrowed(value.as_str())
            };
            Some((key.as_str(), text))
        })
        .collect();
    config::encode(properties.iter().map(|(key, value)| (*key, value.as_ref())))
}

fn topic_data(image: &MetadataImage, name: &str, context: &ProjectionContext) -> Bytes {
    let no_configs = BTreeMap::new();
    let entries = image.config(&ConfigResource::topic(name)).unwrap_or(&no_configs);
    encode_config(&path::topic_config(name), entries, context)
}

/// The config node of an existing topic. Each topic has one, even if it is empty (KAFKA-16003).
pub(super) fn topic_node(image: &MetadataImage, name: &str, context: &ProjectionContext) -> Option<ExpectedZnode> {
    if unrepresentable_topic(name).is_some() {
        return None;
    }
    Some(ExpectedZnode::with_data(path::topic_config(name), topic_data(image, name, context)))
}

/// The config node of a broker, by the node's name. It exists if the broker has configs, even if all of them are
/// passwords that can't be encrypted, because the existence of nodes must not depend on the secret.
pub(super) fn broker_node(
    image: &MetadataImage,
    znode_name: &str,
    context: &ProjectionContext,
) -> Option<ExpectedZnode> {
    let resource = broker_resource(znode_name);
    let entries = image.config(&resource).filter(|entries| !entries.is_empty())?;
    locate_znode(&resource, image).ok()?;
    let znode_path = path::broker_config(znode_name);
    let data = encode_config(&znode_path, entries, context);
    Some(ExpectedZnode::with_data(znode_path, data))
}

pub(super) fn create_topic_config(
    image: &MetadataImage,
    name: &str,
    entity: &ProjectedEntity,
    planner: &mut OpPlanner<'_>,
) {
    let znode_path = path::topic_config(name);
    planner.create(entity, znode_path.as_str(), Some(topic_data(image, name, planner.context)));
    if image.config(&ConfigResource::topic(name)).is_some() {
        planner.notify(entity, &znode_path);
    }
}

/// Plans the configs of brokers, and of topics that exist in both images. The configs of created and deleted topics are
/// planned with the topic.
pub(super) fn project(before: &MetadataImage, after: &MetadataImage, planner: &mut OpPlanner<'_>) {
    for item in before.configs().diff(after.configs()) {
        let (resource, old, new) = match item {
            DiffItem::Add(resource, new) => (resource, None, Some(new)),
            DiffItem::Remove(resource, old) => (resource, Some(old), None),
            DiffItem::Update { old: (resource, old), new: (_, new) } => (resource, Some(old), Some(new)),
        };
        match locate_znode(resource, after) {
            Ok(ConfigPlace::Topic(name)) => {
                if before.topics().id(&name) == after.topics().id(&name) {
                    let entity = ProjectedEntity::Topic(Arc::clone(&name));
                    let znode_path = path::topic_config(&name);
                    planner.set(&entity, znode_path.as_str(), Some(topic_data(after, &name, planner.context)));
                    planner.notify(&entity, &znode_path);
                }
            }
            Ok(ConfigPlace::Broker(znode)) => {
                let znode_path = path::broker_config(&znode);
                let entity = ProjectedEntity::BrokerConfig(znode);
                let context = planner.context;
                planner
                    .replace(&entity, &znode_path, old, new, |entries| encode_config(&znode_path, &entries.0, context));
            }
            // A config that ZooKeeper can't hold is reported only if it is being set, not if it is being removed.
            Err(lost) => planner.note_unrepresentable(new.map(|_| lost)),
        }
    }
}
