//! Configs of topics and brokers. Passwords are decrypted, because the metadata log contains them in clear text, as
//! Kafka's does.
//!
//! A value in ZooKeeper can be too long for a record of the log. Such values grow by appending, as the lists of
//! throttled replicas do (KAFKA-18908).

use metadata_core::id::NodeId;
use metadata_core::image::ConfigResourceType;
use metadata_core::record::{ConfigRecord, MetadataRecord};

use super::findings::ImportFault;
use super::{ImportRemedy, NO_CONFIG, StepResult, ZnodeImporter, check_size};
use crate::znode::config::ConfigZnode;
use crate::znode::name::DEFAULT;
use crate::znode::{MalformedData, Znode, password};
use kafka_config::is_password_key;
use kafka_config::kraft_mode::in_metadata::clean_broker_list_value;

/// The kind of entity that configs belong to.
#[derive(Debug, Clone, Copy)]
enum ConfigOwner<'a> {
    Topic(&'a str),
    /// `None` stands for the default of all brokers.
    Broker(Option<NodeId>),
}

/// The topic configs that list throttled replicas. A reassignment appends to them, and removes them when it is
/// complete.
const THROTTLED_REPLICAS: [&str; 2] =
    ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];

impl ZnodeImporter {
    pub(super) fn import_broker_config(&mut self, name: &str, znode_path: &str, znode: &Znode) -> StepResult {
        let broker = if name == DEFAULT {
            None
        } else {
            let id = name.parse().ok().filter(|id: &i32| *id >= 0 && id.to_string() == name);
            let misnamed = || MalformedData::new(format!("the znode's name is neither a broker id nor {DEFAULT}"));
            Some(NodeId(id.ok_or_else(|| misnamed().with_remedy(ImportRemedy::Delete))?))
        };
        self.import_configs(ConfigOwner::Broker(broker), znode_path, znode)
    }

    pub(super) fn import_topic_config(&mut self, topic: &str, znode_path: &str, znode: &Znode) -> StepResult {
        self.import_configs(ConfigOwner::Topic(topic), znode_path, znode)
    }

    /// Returns one record per property, sorted by name. Each password that can't be decrypted is a problem of its own,
    /// and so is each value that brokers refuse.
    fn import_configs(&mut self, resource: ConfigOwner<'_>, znode_path: &str, znode: &Znode) -> StepResult {
        let properties =
            ConfigZnode::decode(znode.content()).map_err(|error| error.with_remedy(ImportRemedy::Reset(NO_CONFIG)))?;
        let mut records = Vec::with_capacity(properties.0.len());
        for (name, text) in properties.0 {
            match self.import_property(resource, znode_path, name, text) {
                Ok(record) => records.push(record),
                Err(fault) => self.findings.add_problem(znode_path, fault),
            }
        }
        Ok(records)
    }

    fn import_property(
        &mut self,
        resource: ConfigOwner<'_>,
        znode_path: &str,
        name: String,
        text: String,
    ) -> Result<MetadataRecord, ImportFault> {
        let (resource_type, resource_name) = match resource {
            ConfigOwner::Topic(topic) => (ConfigResourceType::Topic, topic.to_owned()),
            ConfigOwner::Broker(id) => (ConfigResourceType::Broker, id.map(|id| id.to_string()).unwrap_or_default()),
        };

        if resource_type == ConfigResourceType::Topic
            && let Err(reason) = (self.check_topic_config)(&name, &text)
        {
            return Err(ImportFault { reason: reason.to_string(), remedy: ImportRemedy::DeleteProperty(name) });
        }
        if resource_type == ConfigResourceType::Broker
            && let Some(value) = clean_broker_list_value(&name, &text)
        {
            let reason = format!("`{name}` has an empty or repeated entry, so Kafka 4 would ignore it");
            return Err(ImportFault { reason, remedy: ImportRemedy::SetProperty { name, value } });
        }
        if let Some(vendors) = &mut self.vendors {
            vendors.check_config(resource_type, znode_path, &name, &text);
        }

        let value = match self.decrypt_if_password(&name, text) {
            Ok(value) => value,
            Err(reason) => {
                let reason = format!("`{name}`: {reason}");
                return Err(ImportFault { reason, remedy: ImportRemedy::ProvideSecret(name) });
            }
        };
        let record = MetadataRecord::from(ConfigRecord {
            resource_type: resource_type.code(),
            resource_name,
            name: name.clone(),
            value: Some(value),
            ..Default::default()
        });

        if let Err(reason) = check_size(&record) {
            let reason = format!("`{name}`: {reason}");
            let remedy = match resource {
                ConfigOwner::Topic(topic) if THROTTLED_REPLICAS.contains(&&*name) => {
                    ImportRemedy::ClearThrottles(topic.to_owned())
                }
                _ => ImportRemedy::DeleteProperty(name),
            };
            return Err(ImportFault { reason, remedy });
        }
        Ok(record)
    }

    fn decrypt_if_password(&self, name: &str, text: String) -> Result<String, MalformedData> {
        if !is_password_key(name) {
            return Ok(text);
        }
        let secret = self.context.secret.as_ref().ok_or_else(password::no_secret)?;
        password::decode(&text, secret)
    }
}
