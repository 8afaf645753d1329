//! The settings as one broker shows them. A client asks whichever broker it likes, so a difference that only one of
//! them has would vanish with the next attempt.

use std::collections::BTreeSet;

use diagnostics::Failure;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::{
    DescribeClientQuotasRequest, DescribeConfigsRequest, DescribeUserScramCredentialsRequest,
};
use kafka_protocol::protocol::StrBytes;
use testbed::kafka::KafkaConnection;
use testbed::kafka::acl::{TOPIC, describe_all};

use super::clients::AnswerMap;

/// Kafka's code for a config that the topic itself has.
const OWN_CONFIG: i8 = 1;

/// A line for each config of these topics, each access control entry, each quota and each password.
pub(super) async fn read_settings(
    mut broker: KafkaConnection,
    topics: &BTreeSet<&String>,
) -> Result<BTreeSet<String>, Failure> {
    let mut lines = BTreeSet::new();
    let resource = |name: &&String| {
        let resource = DescribeConfigsResource::default().with_resource_type(TOPIC).with_configuration_keys(None);
        resource.with_resource_name(StrBytes::from_string((*name).clone()))
    };
    let configs = DescribeConfigsRequest::default().with_resources(topics.iter().map(resource).collect());
    for topic in broker.ask(&configs, 2).await?.results {
        let own = topic.configs.iter().filter(|config| config.config_source == OWN_CONFIG);
        lines.extend(own.map(|config| format!("{} of {} is {:?}", config.name, topic.resource_name, config.value)));
    }
    for on in broker.ask(&describe_all(), 1).await?.resources {
        lines.extend(
            on.acls
                .iter()
                .map(|acl| format!("{acl:?} on {:?}", (on.resource_type, on.pattern_type, &on.resource_name))),
        );
    }
    for quota in broker.ask(&DescribeClientQuotasRequest::default(), 0).await?.entries.unwrap_or_default() {
        lines
            .extend(quota.values.iter().map(|value| format!("{} of {:?} is {}", value.key, quota.entity, value.value)));
    }
    for user in broker.ask(&DescribeUserScramCredentialsRequest::default().with_users(None), 0).await?.results {
        lines.extend(user.credential_infos.iter().map(|credential| format!("{} has {credential:?}", user.user)));
    }
    Ok(lines)
}

/// The quotas of users and clients that a broker in ZooKeeper mode enforces, according to its log
/// (`ClientQuotaManager`).
pub(super) fn quotas_in_effect(log: &str) -> AnswerMap {
    let mut quotas = AnswerMap::new();
    for line in log.lines().filter_map(|line| Some(line.rsplit_once(" (kafka.server.")?.0)) {
        if let Some((quota, value)) = line.split_once(" Changing ").and_then(|(_, change)| change.rsplit_once(" to ")) {
            quotas.insert(format!("quota: {quota}"), value.to_owned());
        } else if let Some((_, quota)) = line.split_once(" Removing ") {
            quotas.remove(&format!("quota: {quota}"));
        }
    }
    quotas.retain(|question, _| question.contains(" quota for "));
    quotas
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_line_about_a_quota_counts() {
        let log = [
            "Changing PRODUCE quota for user bob to 100.0",
            "Changing FETCH quota for client-id way to go to 7.0",
            "Changing PRODUCE quota for default user to 1.0",
            "Changing PRODUCE quota for user bob to 200.0",
            "Removing PRODUCE quota for default user",
            "Changing the state to online",
        ];
        let log = log.map(|line| format!("[12:00:00,000] INFO {line} (kafka.server.ClientQuotaManager)\n")).concat();
        let expected = [("FETCH quota for client-id way to go", "7.0"), ("PRODUCE quota for user bob", "200.0")];
        assert_eq!(
            quotas_in_effect(&log),
            expected.map(|(quota, value)| (format!("quota: {quota}"), value.to_owned())).into()
        );
    }
}
