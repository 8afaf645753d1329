//! The settings as one broker shows them. A client asks whichever broker it likes, so a difference that only one of them
//! has would vanish with the next attempt.

use std::collections::BTreeSet;

use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::{
    DescribeClientQuotasRequest, DescribeConfigsRequest, DescribeUserScramCredentialsRequest,
};
use kafka_protocol::protocol::StrBytes;

use crate::kafka::KafkaConnection;
use crate::kafka::acl::{TOPIC, describe_all};

/// Kafka's code for a config that the topic itself has.
const OWN_CONFIG: i8 = 1;

/// A line for each config of these topics, each access control entry, each quota and each password.
pub(super) async fn read_settings(
    mut broker: KafkaConnection,
    topics: &BTreeSet<&String>,
) -> Result<BTreeSet<String>, String> {
    let mut lines = BTreeSet::new();
    let resource = |name: &&String| {
        let resource = DescribeConfigsResource::default().with_resource_type(TOPIC).with_configuration_keys(None);
        resource.with_resource_name(StrBytes::from_string((*name).clone()))
    };
    let configs = DescribeConfigsRequest::default().with_resources(topics.iter().map(resource).collect());
    for topic in broker.ask(&configs, 2).await?.results {
        let own = topic.configs.iter().filter(|it| it.config_source == OWN_CONFIG);
        lines.extend(own.map(|it| format!("{} of {} is {:?}", it.name, topic.resource_name, it.value)));
    }
    for on in broker.ask(&describe_all(), 1).await?.resources {
        lines.extend(
            on.acls.iter().map(|it| format!("{it:?} on {:?}", (on.resource_type, on.pattern_type, &on.resource_name))),
        );
    }
    for quota in broker.ask(&DescribeClientQuotasRequest::default(), 0).await?.entries.unwrap_or_default() {
        lines.extend(quota.values.iter().map(|it| format!("{} of {:?} is {}", it.key, quota.entity, it.value)));
    }
    for user in broker.ask(&DescribeUserScramCredentialsRequest::default().with_users(None), 0).await?.results {
        lines.extend(user.credential_infos.iter().map(|it| format!("{} has {it:?}", user.user)));
    }
    Ok(lines)
}
