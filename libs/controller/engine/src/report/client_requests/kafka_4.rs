//! The requests that our controllers allow, as Kafka 3.9 does, and that Kafka 4 refuses. (Tried with 4.4.0.)
//!
//! A config that Kafka 4 has dropped counts only when it is set for a topic, because Kafka 4 accepts unknown names for
//! a broker, and the deletion of any name.

use std::collections::BTreeSet;

use checks::OLDEST_VERSIONS;
use kafka_config::kraft_mode::in_metadata::{DROPPED_TOPIC_CONFIGS, check_for_kafka_4};
use kafka_protocol::messages::alter_configs_request::AlterConfigsResource;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::incremental_alter_configs_request::AlterConfigsResource as IncrementalResource;
use kafka_wire::server::{Request, Response};
use metadata_core::image::ConfigResourceType;

/// Once its features are raised, Kafka 4 needs this as a default of the cluster, and not for single brokers (KIP-966).
const MIN_ISR: &str = "min.insync.replicas";

/// `AlterConfigOp.OpType.DELETE`
const DELETE: i8 = 1;

/// Why Kafka 4 would refuse a request that we have answered with `response`. Each reason is the name of a config,
/// `host` for the host of an ACL, or an API version such as `v1`.
pub(super) fn find_reasons_to_refuse(request: &Request, version: i16, response: &Response) -> BTreeSet<String> {
    let mut reasons = BTreeSet::new();
    // An old version counts even if our response is an error. Kafka 4 would close the connection instead, and a client
    // that expects TOPIC_ALREADY_EXISTS does not expect that.
    if OLDEST_VERSIONS.iter().any(|(name, oldest)| *name == request.name() && version < *oldest) {
        reasons.insert(format!("v{version}"));
    }
    match (request, response) {
        (Request::CreateTopics(request), Response::CreateTopics(response)) => {
            // The results are in another order than the topics.
            let created: BTreeSet<_> =
                response.topics.iter().filter(|topic| topic.error_code == 0).map(|topic| &topic.name).collect();
            for topic in request.topics.iter().filter(|topic| created.contains(&topic.name)) {
                check_new_topic(topic, &mut reasons);
            }
        }
        (Request::AlterConfigs(request), Response::AlterConfigs(response)) => {
            for (resource, result) in request.resources.iter().zip(&response.responses) {
                if result.error_code == 0 {
                    check_replaced_configs(resource, &mut reasons);
                }
            }
        }
        (Request::IncrementalAlterConfigs(request), Response::IncrementalAlterConfigs(response)) => {
            for (resource, result) in request.resources.iter().zip(&response.responses) {
                if result.error_code == 0 {
                    check_altered_configs(resource, &mut reasons);
                }
            }
        }
        (Request::CreateAcls(request), Response::CreateAcls(response)) => {
            // Kafka 4.4 reads a host with a slash as an address range, which needs a newer metadata version than ours.
            let mut creations = request.creations.iter().zip(&response.results);
            if creations.any(|(acl, result)| result.error_code == 0 && acl.host.contains('/')) {
                reasons.insert("host".to_owned());
            }
        }
        _ => {}
    }
    reasons
}

fn check_new_topic(topic: &CreatableTopic, reasons: &mut BTreeSet<String>) {
    for config in &topic.configs {
        if is_refused(ConfigResourceType::Topic, &topic.name, &config.name, config.value.as_deref()) {
            reasons.insert(config.name.to_string());
        }
    }
}

fn check_replaced_configs(resource: &AlterConfigsResource, reasons: &mut BTreeSet<String>) {
    let kind = ConfigResourceType::from_code(resource.resource_type);
    for config in &resource.configs {
        if is_refused(kind, &resource.resource_name, &config.name, config.value.as_deref()) {
            reasons.insert(config.name.to_string());
        }
    }

    // This request deletes every config that it does not name.
    let is_cluster_default = kind == ConfigResourceType::Broker && resource.resource_name.is_empty();
    if is_cluster_default && !resource.configs.iter().any(|config| *config.name == *MIN_ISR) {
        reasons.insert(MIN_ISR.to_owned());
    }
}

fn check_altered_configs(resource: &IncrementalResource, reasons: &mut BTreeSet<String>) {
    let kind = ConfigResourceType::from_code(resource.resource_type);
    for config in &resource.configs {
        let value = if config.config_operation == DELETE { None } else { config.value.as_deref() };
        if is_refused(kind, &resource.resource_name, &config.name, value) {
            reasons.insert(config.name.to_string());
        }
    }
}

/// Whether Kafka 4 refuses to set a config to this value, or to delete it if there is none.
fn is_refused(kind: ConfigResourceType, resource_name: &str, name: &str, value: Option<&str>) -> bool {
    if kind == ConfigResourceType::Broker && name == MIN_ISR {
        return !resource_name.is_empty() || value.is_none();
    }
    let Some(value) = value else { return false };
    let is_dropped = kind == ConfigResourceType::Topic && DROPPED_TOPIC_CONFIGS.contains(&name);
    is_dropped || check_for_kafka_4(kind, name, value).is_err()
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::*;
    use kafka_wire::convert::{text, topic_name};

    use super::*;

    const TOPIC: i8 = 2;
    const BROKER: i8 = 4;
    const FORMAT: &str = "message.format.version";

    fn find(request: &Request, version: i16, response: &Response) -> Vec<String> {
        find_reasons_to_refuse(request, version, response).into_iter().collect()
    }

    #[test]
    fn a_change_counts_if_it_was_allowed_and_kafka_4_refuses_it() {
        use incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
        use incremental_alter_configs_response::AlterConfigsResourceResponse;
        let rows = [
            (TOPIC, "t", FORMAT, Some("3.0"), true),
            (TOPIC, "t", "message.downconversion.enable", Some("true"), true),
            (TOPIC, "t", "message.timestamp.difference.max.ms", Some("5"), true),
            (TOPIC, "t", FORMAT, None, false),
            (TOPIC, "t", "segment.bytes", Some("1000"), true),
            (TOPIC, "t", "segment.bytes", Some("1048576"), false),
            (TOPIC, "t", MIN_ISR, None, false),
            (BROKER, "", "log.message.downconversion.enable", Some("true"), false),
            (BROKER, "1", "log.segment.bytes", Some("1000"), true),
            (BROKER, "", MIN_ISR, Some("1"), false),
            (BROKER, "", MIN_ISR, None, true),
            (BROKER, "1", MIN_ISR, Some("1"), true),
            (BROKER, "1", MIN_ISR, None, true),
        ];
        for (kind, resource, name, value, is_counted) in rows {
            let config = AlterableConfig::default()
                .with_name(text(name))
                .with_config_operation(if value.is_some() { 0 } else { DELETE })
                .with_value(Some(text(value.unwrap_or_default())));
            let resource = AlterConfigsResource::default()
                .with_resource_type(kind)
                .with_resource_name(text(resource))
                .with_configs(vec![config]);
            let request = Request::IncrementalAlterConfigs(
                IncrementalAlterConfigsRequest::default().with_resources(vec![resource]),
            );
            for code in [0, 29] {
                let result = AlterConfigsResourceResponse::default().with_error_code(code);
                let response = IncrementalAlterConfigsResponse::default().with_responses(vec![result]);
                let expected = Vec::from_iter((is_counted && code == 0).then_some(name));
                assert_eq!(find(&request, 1, &Response::IncrementalAlterConfigs(response)), expected, "{request:?}");
            }
        }
    }

    #[test]
    fn a_whole_config_counts_for_what_it_sets_and_for_the_default_that_it_deletes() {
        use alter_configs_request::{AlterConfigsResource, AlterableConfig};
        let rows = [
            (TOPIC, "t", FORMAT, Some(FORMAT)),
            (TOPIC, "t", "retention.ms", None),
            (BROKER, "", "log.retention.ms", Some(MIN_ISR)),
            (BROKER, "", MIN_ISR, None),
            (BROKER, "1", "log.retention.ms", None),
        ];
        for (kind, resource, name, expected) in rows {
            let resource = AlterConfigsResource::default()
                .with_resource_type(kind)
                .with_resource_name(text(resource))
                .with_configs(vec![AlterableConfig::default().with_name(text(name)).with_value(Some(text("1")))]);
            let request = Request::AlterConfigs(AlterConfigsRequest::default().with_resources(vec![resource]));
            let response = AlterConfigsResponse::default().with_responses(vec![Default::default()]);
            assert_eq!(find(&request, 2, &Response::AlterConfigs(response)), Vec::from_iter(expected), "{request:?}");
        }
    }

    #[test]
    fn a_new_topic_counts_for_its_own_configs_and_an_old_version_in_any_case() {
        use create_topics_request::{CreatableTopic, CreatableTopicConfig};
        let config = CreatableTopicConfig::default().with_name(text(FORMAT)).with_value(Some(text("3.0")));
        let request = Request::CreateTopics(CreateTopicsRequest::default().with_topics(vec![
            CreatableTopic::default().with_name(topic_name("old")).with_configs(vec![config]),
            CreatableTopic::default().with_name(topic_name("plain")),
        ]));
        for (created, version, expected) in [("old", 2, &[FORMAT][..]), ("plain", 2, &[]), ("neither", 1, &["v1"])] {
            let results = ["plain", "old"].map(|name| {
                create_topics_response::CreatableTopicResult::default()
                    .with_name(topic_name(name))
                    .with_error_code(if name == created { 0 } else { 36 })
            });
            let response = Response::CreateTopics(CreateTopicsResponse::default().with_topics(results.into()));
            assert_eq!(find(&request, version, &response), expected, "{created}");
        }
    }

    #[test]
    fn an_acl_counts_if_its_host_looks_like_a_range() {
        for (host, expected) in [("10.0.0.0/8", &["host"][..]), ("10.0.0.7", &[]), ("*", &[])] {
            let acl = create_acls_request::AclCreation::default().with_host(text(host));
            let request = Request::CreateAcls(CreateAclsRequest::default().with_creations(vec![acl]));
            let response = Response::CreateAcls(CreateAclsResponse::default().with_results(vec![Default::default()]));
            assert_eq!(find(&request, 3, &response), expected, "{host}");
        }
    }
}
