//! A client that changes metadata as fast as the controller answers.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{CreateTopicsRequest, DeleteTopicsRequest, IncrementalAlterConfigsRequest};
use testbed::kafka::{KafkaConnection, check_codes, topic_name};

use crate::Result;

/// Kafka's `ConfigResource.Type.TOPIC`.
const TOPIC_RESOURCE: i8 = 2;
const TIMEOUT_MS: i32 = 30_000;

/// Creates a topic, changes a config, and deletes the topic, over and over. Returns the number of changes.
pub(crate) async fn change_until(connection: &mut KafkaConnection, end: Instant) -> Result<usize> {
    static TOPICS: AtomicU64 = AtomicU64::new(1);
    let mut changes = 0;
    while Instant::now() < end {
        let name = topic_name(&format!("topic-{}", TOPICS.fetch_add(1, Ordering::Relaxed)));

        let topic = CreatableTopic::default().with_name(name.clone()).with_num_partitions(3).with_replication_factor(3);
        let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(TIMEOUT_MS);
        check_codes(connection.ask(&request, 7).await?.topics.iter().map(|topic| topic.error_code))?;

        let config = AlterableConfig::default().with_name("retention.ms".into()).with_value(Some("60000".into()));
        let resource = AlterConfigsResource::default()
            .with_resource_type(TOPIC_RESOURCE)
            .with_resource_name(name.0.clone())
            .with_configs(vec![config]);
        let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
        check_codes(connection.ask(&request, 1).await?.responses.iter().map(|resource| resource.error_code))?;

        let request = DeleteTopicsRequest::default().with_topic_names(vec![name]).with_timeout_ms(TIMEOUT_MS);
        check_codes(connection.ask(&request, 5).await?.responses.iter().map(|topic| topic.error_code))?;
        changes += 3;
    }
    Ok(changes)
}
