//! Requests of tools that connect directly to a controller (`--bootstrap-controller`, KIP-919).

use kafka_common::KafkaError;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::*;
use kafka_protocol::protocol::StrBytes;

use super::brokers::joined;
use super::forwarded::{forward, topic, with_an_authorizer};
use super::logins::{guarded, logged_in};
use super::test_controller::OWN;

const CONTROLLERS: i8 = 2;

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

fn cluster(endpoint_type: i8) -> DescribeClusterRequest {
    DescribeClusterRequest::default().with_endpoint_type(endpoint_type).with_include_cluster_authorized_operations(true)
}

fn configs(resource_type: i8, name: &str) -> DescribeConfigsRequest {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(resource_type)
        .with_resource_name(text(name))
        .with_configuration_keys(None);
    DescribeConfigsRequest::default().with_resources(vec![resource])
}

/// Matches every entry.
fn acls() -> DescribeAclsRequest {
    DescribeAclsRequest::default()
        .with_resource_type_filter(1)
        .with_resource_name_filter(None)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_pattern_type_filter(1)
        .with_operation(1)
        .with_permission_type(1)
}

#[tokio::test(flavor = "multi_thread")]
async fn who_the_controllers_are_is_told_to_who_asks_for_them() {
    let served = with_an_authorizer().await;
    let mut tool = served.client().await;
    let told = tool.ask(&cluster(CONTROLLERS), 1).await;
    assert_eq!((told.error_code, told.controller_id.0, told.endpoint_type), (0, OWN.0, CONTROLLERS));
    assert_eq!(
        told.brokers.iter().map(|broker| (broker.broker_id.0, broker.port)).collect::<Vec<_>>(),
        [(OWN.0, 9093)]
    );
    // Create, Alter, Describe, ClusterAction, both operations on configs, IdempotentWrite.
    assert_eq!(told.cluster_authorized_operations, 0b1_1111_1010_0000 & !(1 << 6));
    for (version, endpoint_type, error) in [
        (0, 1, KafkaError::InvalidRequest),
        (1, 1, KafkaError::MismatchedEndpointType),
        (1, 9, KafkaError::UnsupportedEndpointType),
    ] {
        assert_eq!(tool.ask(&cluster(endpoint_type), version).await.error_code, error.code());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn configs_and_entries_are_shown_as_the_log_has_them() {
    let served = with_an_authorizer().await;
    let mut tool = served.client().await;
    joined(&served, &mut tool, 1).await;
    assert_eq!(tool.ask(&topic("orders", 1), 7).await.topics[0].error_code, 0);
    let shown = tool.ask(&configs(2, "orders"), 4).await;
    let retention = shown.results[0].configs.iter().find(|config| config.name.as_str() == "retention.ms").unwrap();
    assert_eq!((retention.value.as_ref().unwrap().as_str(), retention.config_source), ("604800000", 5));
    for version in 0..=4 {
        assert!(tool.ask(&configs(2, "orders"), version).await.results[0].configs.len() > 20, "{version}");
    }
    for (resource_type, name, error) in [
        (2, "nobody", KafkaError::UnknownTopicOrPartition),
        (4, "1", KafkaError::InvalidRequest),
        (8, "1", KafkaError::InvalidRequest),
        (8, "", KafkaError::InvalidRequest),
    ] {
        assert_eq!(tool.ask(&configs(resource_type, name), 4).await.results[0].error_code, error.code(), "{name}");
    }
    let loggers = tool.ask(&configs(8, "3000"), 4).await.results.remove(0);
    assert_eq!((loggers.error_code, loggers.configs.len()), (0, 0));
    let entry = AclCreation::default()
        .with_resource_type(2)
        .with_resource_name(text("ord"))
        .with_resource_pattern_type(4)
        .with_principal(text("User:alice"))
        .with_host(text("*"))
        .with_operation(3)
        .with_permission_type(3);
    assert_eq!(tool.ask(&acls(), 3).await.resources, []);
    tool.ask(&CreateAclsRequest::default().with_creations(vec![entry]), 3).await;
    let shown = tool.ask(&acls(), 3).await;
    assert_eq!(shown.resources.len(), 1);
    assert_eq!((&*shown.resources[0].resource_name, &*shown.resources[0].acls[0].principal), ("ord", "User:alice"));
    assert_eq!(tool.ask(&acls().with_operation(99), 3).await.error_code, KafkaError::InvalidRequest.code());
    assert!(forward(&mut tool, "admin", &acls(), 3).await.is_err(), "a broker answers that itself");
}

#[tokio::test(flavor = "multi_thread")]
async fn who_has_no_rights_is_shown_nothing() {
    let served = guarded().await;
    let mut mallory = logged_in(&served, "mallory").await;
    let denied = KafkaError::ClusterAuthorizationFailed.code();
    assert_eq!(mallory.ask(&cluster(CONTROLLERS), 1).await.error_code, denied);
    assert_eq!(mallory.ask(&acls(), 3).await.error_code, denied);
    assert_eq!(mallory.ask(&configs(4, ""), 4).await.results[0].error_code, denied);
    let denied = KafkaError::TopicAuthorizationFailed.code();
    assert_eq!(mallory.ask(&configs(2, "orders"), 4).await.results[0].error_code, denied);
}
