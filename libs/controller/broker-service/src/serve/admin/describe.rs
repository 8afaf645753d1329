//! Requests of tools that connect directly to a controller (`--bootstrap-controller`, KIP-919): configs, and access
//! control entries. Brokers don't forward them, because they read both in the log.

use std::collections::BTreeMap;

use decisions::acls::{AclFilter, find};
use decisions::authorize::{AclAction, Operation};
use kafka_common::{ApiError, KafkaError};
use kafka_config::definitions::{ConfigDefs, ConfigSource, InheritedConfigs, is_sensitive};
use kafka_protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
};
use kafka_protocol::messages::{
    DescribeAclsRequest, DescribeAclsResponse, DescribeConfigsRequest, DescribeConfigsResponse,
};
use kafka_wire::convert::text;
use kafka_wire::server::{BROKER_LOGGER_RESOURCE, RequestCaller};
use metadata_core::id::NodeId;
use metadata_core::image::{ConfigResource, ConfigResourceType, MetadataImage};

use super::{AdminService, code_and_message, topic_denied};

/// A config that is set, as it is shown.
#[derive(Debug, Clone, PartialEq, Eq)]
struct DescribedConfig {
    name: String,
    value: Option<String>,
    source: ConfigSource,
}

impl AdminService {
    pub(in crate::serve) fn describe_acls(
        &self,
        request: &DescribeAclsRequest,
    ) -> Result<DescribeAclsResponse, KafkaError> {
        self.require_authorizer()?;
        let filter = AclFilter {
            resource_type: request.resource_type_filter,
            resource_name: request.resource_name_filter.as_ref().map(ToString::to_string),
            pattern_type: request.pattern_type_filter,
            principal: request.principal_filter.as_ref().map(ToString::to_string),
            host: request.host_filter.as_ref().map(ToString::to_string),
            operation: request.operation,
            permission_type: request.permission_type,
        };

        let image = self.log.image();
        let found = match find(&image, &filter) {
            Ok(found) => found,
            Err(refused) => {
                let (code, message) = code_and_message::<()>(&Err(refused));
                return Ok(DescribeAclsResponse::default().with_error_code(code).with_error_message(message));
            }
        };

        let mut resources: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (_, entry) in found {
            let description = AclDescription::default()
                .with_principal(text(&entry.principal))
                .with_host(text(&entry.host))
                .with_operation(entry.operation)
                .with_permission_type(entry.permission_type);
            resources.entry(&entry.pattern).or_default().push(description);
        }
        let resources = resources.into_iter().map(|(pattern, acls)| {
            DescribeAclsResource::default()
                .with_resource_type(pattern.resource_type)
                .with_resource_name(text(&pattern.name))
                .with_pattern_type(pattern.pattern_type)
                .with_acls(acls)
        });
        Ok(DescribeAclsResponse::default().with_error_message(None).with_resources(resources.collect()))
    }

    /// Describes the configs of each resource. A topic is shown with all its configs, including inherited ones. For the
    /// brokers' defaults and for this controller, only the configs that are set are shown.
    pub(in crate::serve) fn describe_configs(
        &self,
        caller: &RequestCaller,
        request: &DescribeConfigsRequest,
        version: i16,
        controller_id: NodeId,
    ) -> DescribeConfigsResponse {
        let image = self.log.image();
        let results = request.resources.iter().map(|resource| {
            let described = self.describe_resource(caller, &image, resource, controller_id);
            let (code, message) = code_and_message(&described);
            let resource_type = ConfigResourceType::from_code(resource.resource_type);
            let wanted = resource.configuration_keys.as_ref().filter(|keys| !keys.is_empty());
            let mut configs = described.unwrap_or_default();
            configs.retain(|config| wanted.is_none_or(|keys| keys.iter().any(|key| key.as_str() == config.name)));
            let configs = configs.into_iter().map(|config| {
                let entry = build_config_result(resource_type, &config, request.include_synonyms);
                // Only version 0 has this flag. Later versions report the config's source instead.
                entry.with_is_default(version == 0 && config.source == ConfigSource::Default)
            });
            DescribeConfigsResult::default()
                .with_error_code(code)
                .with_error_message(message)
                .with_resource_type(resource.resource_type)
                .with_resource_name(resource.resource_name.clone())
                .with_configs(configs.collect())
        });
        DescribeConfigsResponse::default().with_results(results.collect())
    }

    fn describe_resource(
        &self,
        caller: &RequestCaller,
        image: &MetadataImage,
        asked: &DescribeConfigsResource,
        controller_id: NodeId,
    ) -> Result<Vec<DescribedConfig>, ApiError> {
        let invalid = |why: String| Err(ApiError::new(KafkaError::InvalidRequest, why));
        let name = asked.resource_name.as_str();
        let resource_type = ConfigResourceType::from_code(asked.resource_type);
        match resource_type {
            ConfigResourceType::Topic => {
                if !self.authorize(caller, AclAction::on_topic(Operation::DescribeConfigs, name)) {
                    return Err(topic_denied(Operation::DescribeConfigs, name));
                }
                if image.topics().id(name).is_none() {
                    let why = format!("there is no topic {name}");
                    return Err(ApiError::new(KafkaError::UnknownTopicOrPartition, why));
                }
                Ok(topic_configs(image, name, controller_id, &self.options.topics.configs))
            }
            ConfigResourceType::Broker | ConfigResourceType::Unknown(BROKER_LOGGER_RESOURCE) => {
                if !self.authorize(caller, AclAction::on_cluster(Operation::DescribeConfigs)) {
                    let why = "not allowed: DescribeConfigs on the cluster";
                    return Err(ApiError::new(KafkaError::ClusterAuthorizationFailed, why));
                }
                let asks_for_loggers = asked.resource_type == BROKER_LOGGER_RESOURCE;
                match name.parse() {
                    // We have none of Kafka's loggers.
                    Ok(id) if NodeId(id) == controller_id && asks_for_loggers => Ok(Vec::new()),
                    _ if name.is_empty() && !asks_for_loggers => {
                        Ok(dynamic_broker_configs(image, None, ConfigSource::AllBrokers))
                    }
                    Ok(id) if NodeId(id) == controller_id => {
                        Ok(controller_configs(image, controller_id, &self.options.topics.configs))
                    }
                    Ok(id) => invalid(format!("this is node {controller_id}: ask node {id} for its configs")),
                    Err(_) => invalid(format!("{name:?} is not the id of a node")),
                }
            }
            other => invalid(format!("this controller has no configs of {other:?}")),
        }
    }
}

/// All configs of a topic: its own, and those that it inherits. `file` has the defaults in the controller's file.
fn topic_configs(
    image: &MetadataImage,
    name: &str,
    controller_id: NodeId,
    file: &BTreeMap<String, String>,
) -> Vec<DescribedConfig> {
    let overrides = image.config(&ConfigResource { resource_type: ConfigResourceType::Topic, name: name.into() });
    let all = InheritedConfigs::of(image, Some(controller_id), file).with_own(overrides);
    let shown = all.map(|(def, value, source)| DescribedConfig {
        name: def.name.to_owned(),
        value: value.map(|value| value.into_owned()),
        source,
    });
    shown.collect()
}

/// The configs that are set for a node, or for all of them.
fn dynamic_broker_configs(image: &MetadataImage, id: Option<NodeId>, source: ConfigSource) -> Vec<DescribedConfig> {
    let configs = image.config(&ConfigResource::broker(id)).into_iter().flatten();
    configs.map(|(name, value)| DescribedConfig { name: name.clone(), value: Some(value.clone()), source }).collect()
}

/// The configs that are set for this controller, the most specific source first, each once.
fn controller_configs(
    image: &MetadataImage,
    controller_id: NodeId,
    file: &BTreeMap<String, String>,
) -> Vec<DescribedConfig> {
    let file = file.iter().map(|(name, value)| DescribedConfig {
        name: name.clone(),
        value: Some(value.clone()),
        source: ConfigSource::File,
    });
    let mut all = dynamic_broker_configs(image, Some(controller_id), ConfigSource::Controller);
    all.extend(dynamic_broker_configs(image, None, ConfigSource::AllBrokers));
    all.extend(file);
    let mut seen = std::collections::BTreeSet::new();
    all.retain(|config| seen.insert(config.name.clone()));
    all
}

fn build_config_result(
    resource_type: ConfigResourceType,
    config: &DescribedConfig,
    with_synonyms: bool,
) -> DescribeConfigsResourceResult {
    let DescribedConfig { name, value, source } = config;
    let is_sensitive = is_sensitive(resource_type, name);
    let value = if is_sensitive { None } else { value.as_deref().map(text) };
    let synonym =
        DescribeConfigsSynonym::default().with_name(text(name)).with_value(value.clone()).with_source(*source as i8);
    let synonyms = if with_synonyms { vec![synonym] } else { Vec::new() };
    let def = ConfigDefs::of(resource_type).and_then(|defs| defs.resolve_name(name));
    DescribeConfigsResourceResult::default()
        .with_name(text(name))
        .with_value(value)
        .with_is_sensitive(is_sensitive)
        .with_config_source(*source as i8)
        .with_config_type(def.map_or(0, |def| def.config_type.code()))
        .with_synonyms(synonyms)
}

#[cfg(test)]
mod tests {
    use decisions::alter_configs::config_record;
    use decisions::testkit::image;
    use metadata_core::record::ZkMigrationState;

    use super::*;

    #[test]
    fn a_controller_shows_what_is_set_for_it_and_no_password() {
        let broker = ConfigResource::broker;
        let own = NodeId(3000);
        let image = image(
            ZkMigrationState::Migration,
            [
                config_record(&broker(Some(own)), "log.cleaner.threads", Some("2".to_owned())),
                config_record(&broker(None), "log.cleaner.threads", Some("3".to_owned())),
                config_record(&broker(None), "ssl.key.password", Some("hush".to_owned())),
            ],
        );
        let file = BTreeMap::from([("log.retention.ms".to_owned(), "4".to_owned())]);
        let shown = controller_configs(&image, own, &file);
        let entries: Vec<_> =
            shown.iter().map(|config| build_config_result(ConfigResourceType::Broker, config, true)).collect();
        let brief = |config: &DescribeConfigsResourceResult| {
            (config.name.to_string(), config.value.as_ref().map(ToString::to_string), config.config_source)
        };
        let expected =
            [("log.cleaner.threads", Some("2"), 2), ("ssl.key.password", None, 3), ("log.retention.ms", Some("4"), 4)];
        let expected = expected.map(|(name, value, source)| (name.to_owned(), value.map(str::to_owned), source));
        assert_eq!(entries.iter().map(brief).collect::<Vec<_>>(), expected);
        assert!(entries[1].is_sensitive && !format!("{entries:?}").contains("hush"));
        assert_eq!(entries[0].config_type, 3, "INT");
        assert_eq!(dynamic_broker_configs(&image, None, ConfigSource::AllBrokers).len(), 2);
    }
}
