//! Takes an inventory of a cluster from its brokers: settings, topics, ACLs and end offsets. The inventories from
//! before and after a stop are then compared.

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_response::MetadataResponsePartition;
use kafka_protocol::messages::{
    DescribeAclsRequest, DescribeConfigsRequest, ListOffsetsRequest, MetadataRequest, TopicName,
};
use kafka_protocol::protocol::StrBytes;
use kafka_wire::client::{ChannelSecurity, ask_broker};
use kafka_wire::error::ChannelError;
use metadata_core::id::NodeId;
use metadata_core::image::{ConfigResourceType, ListenerEndpoint};
use serde::{Deserialize, Serialize};

/// The versions of the requests. Every broker from Kafka 2.0 to 4.x supports them.
const METADATA: i16 = 4;
const DESCRIBE_CONFIGS: i16 = 1;
const DESCRIBE_ACLS: i16 = 1;
const LIST_OFFSETS: i16 = 2;

/// Kafka's codes for the config sources `DEFAULT_CONFIG` and `DYNAMIC_TOPIC_CONFIG`, and for `ANY` in an ACL filter.
const DEFAULT_SOURCE: i8 = 5;
const TOPIC_SOURCE: i8 = 1;
const ANY: i8 = 1;

/// `ListOffsetsRequest.LATEST_TIMESTAMP`, which asks for the end offset.
const LATEST_TIMESTAMP: i64 = -1;
/// `ListOffsetsRequest.CONSUMER_REPLICA_ID`, which marks the sender as a client.
const CONSUMER_REPLICA_ID: i32 = -1;

/// A topic's name and partitions, from a metadata response.
type NamedTopic = (TopicName, Vec<MetadataResponsePartition>);

/// A cluster as its brokers report it. It contains no secrets, because brokers never report those.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterInventory {
    /// The configs of each broker and each topic, by a name such as `broker 1`. The value is `None` for a default or a secret.
    configs: BTreeMap<String, BTreeMap<String, Option<String>>>,
    /// Each partition's replicas, and its end offset if its leader has reported one.
    partitions: BTreeMap<String, (Vec<i32>, Option<i64>)>,
    /// Every access control entry.
    rights: BTreeSet<String>,
    /// The errors that brokers returned to `DescribeAcls`, as they do if they have no authorizer.
    refusals_of_rights: BTreeSet<String>,
}

impl ClusterInventory {
    /// Asks each of these brokers.
    ///
    /// # Errors
    /// A broker can't be reached, or does not show its settings.
    pub async fn take(
        brokers: &BTreeMap<NodeId, ListenerEndpoint>,
        security: &ChannelSecurity,
    ) -> Result<Self, ChannelError> {
        let mut inventory = Self::default();
        for (id, endpoint) in brokers {
            let metadata =
                ask_broker(endpoint, security, NodeId::NONE, &MetadataRequest::default().with_topics(None), METADATA)
                    .await?;
            let topics: Vec<NamedTopic> =
                metadata.topics.into_iter().filter_map(|topic| Some((topic.name?, topic.partitions))).collect();

            inventory.add_replicas(&topics);
            inventory.add_end_offsets(endpoint, security, *id, &topics).await?;

            let of_topics = topics.iter().map(|(name, _)| (ConfigResourceType::Topic, name.to_string()));
            inventory
                .add_configs(endpoint, security, of_topics.chain([(ConfigResourceType::Broker, id.to_string())]))
                .await?;
            inventory.add_rights(endpoint, security).await?;
        }
        Ok(inventory)
    }

    fn add_replicas(&mut self, topics: &[NamedTopic]) {
        for (topic, partitions) in topics {
            for partition in partitions {
                let name = format!("{}-{}", topic.as_str(), partition.partition_index);
                let (replicas, _) = self.partitions.entry(name).or_default();
                *replicas = partition.replica_nodes.iter().map(|broker| broker.0).collect();
            }
        }
    }

    /// Asks the broker `leader` for the end offsets of the partitions that it leads.
    async fn add_end_offsets(
        &mut self,
        endpoint: &ListenerEndpoint,
        security: &ChannelSecurity,
        leader: NodeId,
        topics: &[NamedTopic],
    ) -> Result<(), ChannelError> {
        let mut requested = Vec::new();
        for (name, partitions) in topics {
            let led = partitions.iter().filter(|partition| partition.leader_id.0 == leader.0);
            let latest = led.map(|partition| {
                ListOffsetsPartition::default()
                    .with_partition_index(partition.partition_index)
                    .with_timestamp(LATEST_TIMESTAMP)
            });
            requested.push(ListOffsetsTopic::default().with_name(name.clone()).with_partitions(latest.collect()));
        }
        let request = ListOffsetsRequest::default().with_replica_id(CONSUMER_REPLICA_ID.into()).with_topics(requested);

        for topic in ask_broker(endpoint, security, NodeId::NONE, &request, LIST_OFFSETS).await?.topics {
            for partition in topic.partitions.iter().filter(|partition| partition.error_code == 0) {
                let name = format!("{}-{}", topic.name.as_str(), partition.partition_index);
                let (_, end_offset) = self.partitions.entry(name).or_default();
                *end_offset = Some(partition.offset);
            }
        }
        Ok(())
    }

    async fn add_configs(
        &mut self,
        endpoint: &ListenerEndpoint,
        security: &ChannelSecurity,
        resources: impl Iterator<Item = (ConfigResourceType, String)>,
    ) -> Result<(), ChannelError> {
        let resources = resources.map(|(kind, name)| {
            let resource =
                DescribeConfigsResource::default().with_resource_type(kind.code()).with_configuration_keys(None);
            resource.with_resource_name(StrBytes::from_string(name))
        });
        let request = DescribeConfigsRequest::default().with_resources(resources.collect());
        for result in ask_broker(endpoint, security, NodeId::NONE, &request, DESCRIBE_CONFIGS).await?.results {
            let is_topic = result.resource_type == ConfigResourceType::Topic.code();
            let name = format!("{} {}", if is_topic { "topic" } else { "broker" }, result.resource_name);
            if result.error_code != 0 {
                return Err(kafka_wire::client::SettingsDenied::new(format!(
                    "the configs of {name} are not shown: error {}",
                    result.error_code
                ))
                .into());
            }

            let is_set = |source| if is_topic { source == TOPIC_SOURCE } else { source != DEFAULT_SOURCE };
            let configs = result.configs.iter().map(|config| {
                let value = match &config.value {
                    Some(value) if is_set(config.config_source) => Some(value.replace(' ', "")),
                    _ => None,
                };
                (config.name.to_string(), value)
            });
            self.configs.insert(name, configs.collect());
        }
        Ok(())
    }

    async fn add_rights(
        &mut self,
        endpoint: &ListenerEndpoint,
        security: &ChannelSecurity,
    ) -> Result<(), ChannelError> {
        let request = DescribeAclsRequest::default()
            .with_resource_type_filter(ANY)
            .with_pattern_type_filter(ANY)
            .with_operation(ANY)
            .with_permission_type(ANY)
            .with_resource_name_filter(None)
            .with_principal_filter(None)
            .with_host_filter(None);

        let described = ask_broker(endpoint, security, NodeId::NONE, &request, DESCRIBE_ACLS).await?;
        let refusal = kafka_protocol::ResponseError::try_from_code(described.error_code);
        self.refusals_of_rights.extend(refusal.map(|error| format!("the answer {error} to a question for rights")));
        for resource in &described.resources {
            for acl in &resource.acls {
                let numbers = [resource.resource_type, resource.pattern_type, acl.operation, acl.permission_type];
                self.rights.insert(format!(
                    "a right of {} at {} for {} {numbers:?}",
                    acl.principal, acl.host, resource.resource_name
                ));
            }
        }
        Ok(())
    }

    /// Describes what is missing or different in the later inventory `now`. A config that the new release does not know
    /// is ignored, and so are the keys that were `changed` on purpose, by the broker's id.
    pub fn list_differences(&self, now: &Self, changed: &BTreeMap<i32, BTreeSet<String>>) -> Vec<String> {
        let mut differences = Vec::new();
        for (name, (replicas, end)) in &self.partitions {
            let Some((new_replicas, new_end)) = now.partitions.get(name) else {
                differences.push(format!("{name} is missing"));
                continue;
            };
            if new_replicas != replicas {
                differences.push(format!("{name} has the replicas {new_replicas:?}, and had {replicas:?}"));
                continue;
            }
            match (end, new_end) {
                (Some(_), None) => differences.push(format!("no leader reports the end offset of {name}")),
                (Some(end), Some(new_end)) if new_end < end => {
                    differences.push(format!("the end offset of {name} is {new_end}, but was {end}"));
                }
                _ => {}
            }
        }

        for (owner, configs) in &self.configs {
            let Some(new_configs) = now.configs.get(owner) else { continue };
            let changed_here = changed.iter().find(|(id, _)| *owner == format!("broker {id}"));
            for (key, old) in configs {
                let Some(old) = old else { continue };
                let Some(new) = new_configs.get(key) else { continue };
                let is_expected_to_change = changed_here.is_some_and(|(_, keys)| keys.contains(key));
                if new.as_ref() != Some(old) && !is_expected_to_change {
                    let new = new.as_deref().unwrap_or("its default");
                    differences.push(format!("{owner} has {key}={new}, and had {old}"));
                }
            }
        }

        for (old, new) in [(&self.rights, &now.rights), (&self.refusals_of_rights, &now.refusals_of_rights)] {
            differences.extend(old.difference(new).map(|entry| format!("gone: {entry}")));
            differences.extend(new.difference(old).map(|entry| format!("new: {entry}")));
        }
        differences
    }

    /// How many settings, ACLs and end offsets it has, in a few words.
    pub fn summarize(&self) -> String {
        let settings = self.configs.values().flat_map(BTreeMap::values).flatten().count();
        let ends = self.partitions.values().filter(|(_, end)| end.is_some()).count();
        format!(
            "{}, {}, and the end offsets of {ends} of {}",
            diagnostics::counted(settings, "setting"),
            diagnostics::counted(self.rights.len(), "ACL"),
            diagnostics::counted(self.partitions.len(), "partition")
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn make(end: Option<i64>, retention: Option<&str>, right: &str) -> ClusterInventory {
        let configs = [("log.retention.hours".to_owned(), retention.map(str::to_owned))];
        ClusterInventory {
            configs: [("broker 1".to_owned(), configs.into())].into(),
            partitions: [("t-0".to_owned(), (vec![1], end))].into(),
            rights: [right.to_owned()].into(),
            refusals_of_rights: BTreeSet::new(),
        }
    }

    #[test]
    fn a_refusal_to_show_the_rights_is_a_difference_but_not_a_right() {
        let refused =
            ClusterInventory { refusals_of_rights: ["no authorizer".to_owned()].into(), ..Default::default() };
        assert_eq!(ClusterInventory::default().list_differences(&refused, &BTreeMap::new()), ["new: no authorizer"]);
        assert!(refused.summarize().contains(" 0 ACLs"), "{}", refused.summarize());
    }

    #[test]
    fn a_key_that_was_changed_on_purpose_is_no_difference_at_that_broker() {
        let [before, now] = ["-1", "7"].map(|hours| make(None, Some(hours), "a"));
        for (id, key, expected) in
            [(1, "log.retention.hours", 0), (2, "log.retention.hours", 1), (1, "log.retention", 1)]
        {
            let changed = [(id, [key.to_owned()].into())].into();
            assert_eq!(before.list_differences(&now, &changed).len(), expected, "{id} {key}");
        }
    }

    #[test]
    fn whatever_is_lost_or_unknown_is_a_difference_and_new_messages_are_not() {
        let before = make(Some(5), Some("-1"), "a");
        for (now, expected) in [
            (make(Some(9), Some("-1"), "a"), ""),
            (make(Some(0), Some("-1"), "a"), "the end offset of t-0 is 0, but was 5"),
            (make(None, Some("-1"), "a"), "no leader reports the end offset of t-0"),
            (make(Some(5), None, "a"), "broker 1 has log.retention.hours=its default, and had -1"),
            (make(Some(5), Some("-1"), "b"), "gone: a; new: b"),
            (ClusterInventory::default(), "t-0 is missing; gone: a"),
        ] {
            assert_eq!(before.list_differences(&now, &BTreeMap::new()).join("; "), expected);
        }
    }
}
