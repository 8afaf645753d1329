//! A broker's description of itself: the requests that it supports, and its settings.

use kafka_common::KafkaError;
use kafka_config::{Properties, is_secret};
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
};
use kafka_protocol::messages::{
    AllocateProducerIdsRequest, AlterPartitionRequest, ApiVersionsRequest, ApiVersionsResponse, BrokerId,
    DescribeConfigsRequest, DescribeConfigsResponse, DescribeLogDirsRequest, FetchRequest, InitProducerIdRequest,
    LeaderAndIsrRequest, MetadataRequest, StopReplicaRequest, UpdateMetadataRequest,
};
use kafka_protocol::protocol::{Request, StrBytes};

/// `ConfigResource.Type.BROKER`.
const BROKER: i8 = 4;

/// `DescribeConfigsResponse.ConfigSource.STATIC_BROKER_CONFIG`.
const FROM_FILE: i8 = 4;

/// The settings of a Kafka 3.9 broker without migration settings, all defaults except for the first. Settings without a
/// value are described as well (`ConfigHelper`).
const SETTINGS: [(&str, Option<&str>); 8] = [
    ("inter.broker.protocol.version", Some("3.9-IV0")),
    ("control.plane.listener.name", None),
    ("inter.broker.listener.name", None),
    ("log.message.format.version", Some("3.0-IV1")),
    ("min.insync.replicas", Some("1")),
    ("sasl.mechanism.inter.broker.protocol", Some("GSSAPI")),
    ("security.inter.broker.protocol", Some("PLAINTEXT")),
    ("zookeeper.metadata.migration.enable", Some("false")),
];

/// The requests that a stand-in supports, in the versions of Kafka 3.9.
pub fn api_versions() -> ApiVersionsResponse {
    fn known<R: Request>() -> ApiVersion {
        ApiVersion::default().with_api_key(R::KEY).with_min_version(R::VERSIONS.min).with_max_version(R::VERSIONS.max)
    }
    ApiVersionsResponse::default().with_api_keys(vec![
        known::<FetchRequest>(),
        known::<MetadataRequest>(),
        known::<LeaderAndIsrRequest>(),
        known::<StopReplicaRequest>(),
        known::<UpdateMetadataRequest>(),
        known::<ApiVersionsRequest>(),
        known::<InitProducerIdRequest>(),
        known::<DescribeConfigsRequest>(),
        known::<DescribeLogDirsRequest>(),
        known::<AlterPartitionRequest>(),
        known::<AllocateProducerIdsRequest>(),
    ])
}

/// The requested settings, without unknown ones. A broker only describes itself.
pub fn describe(own: BrokerId, request: &DescribeConfigsRequest) -> DescribeConfigsResponse {
    let one = |asked: &DescribeConfigsResource| {
        let result = DescribeConfigsResult::default()
            .with_resource_type(asked.resource_type)
            .with_resource_name(asked.resource_name.clone());
        if asked.resource_type != BROKER || asked.resource_name.as_str() != own.0.to_string() {
            return result.with_error_code(KafkaError::InvalidRequest.code());
        }
        let keys = asked.configuration_keys.as_ref();
        let wanted = |name: &str| keys.is_none_or(|keys| keys.iter().any(|key| key.as_str() == name));
        let settings = SETTINGS.iter().filter(|(name, _)| wanted(name)).map(|(name, value)| {
            let name = StrBytes::from_static_str(name);
            let value = value.map(StrBytes::from_static_str);
            DescribeConfigsResourceResult::default().with_name(name).with_value(value).with_read_only(true)
        });
        result.with_configs(settings.collect())
    };
    DescribeConfigsResponse::default().with_results(request.resources.iter().map(one).collect())
}

/// What a test has changed in a broker's description of itself. It does not change how the broker behaves.
#[derive(Debug, Clone, Default)]
pub(super) struct SelfDescription {
    pub(super) file: Properties,
    pub(super) version_max_inclusive: Option<i16>,
}

impl SelfDescription {
    pub(super) fn list_versions(&self) -> ApiVersionsResponse {
        let mut answer = api_versions();
        let limit = self.version_max_inclusive.unwrap_or(i16::MAX);
        for api in &mut answer.api_keys {
            api.max_version = api.max_version.min(limit);
        }
        answer
    }

    /// Like [`describe`], with the settings of the file in place of the defaults. Secrets have no value.
    pub(super) fn list_settings(&self, own: BrokerId, request: &DescribeConfigsRequest) -> DescribeConfigsResponse {
        let mut answer = describe(own, request);
        let text = |text: &str| StrBytes::from_string(text.to_owned());
        for (result, asked) in
            answer.results.iter_mut().zip(&request.resources).filter(|(result, _)| result.error_code == 0)
        {
            let is_wanted =
                |name: &str| asked.configuration_keys.as_ref().is_none_or(|keys| keys.contains(&text(name)));
            for (name, value) in self.file.iter().filter(|(name, _)| is_wanted(name)) {
                let value = (!is_secret(name)).then(|| text(value));
                let origin = DescribeConfigsSynonym::default().with_name(text(name)).with_value(value.clone());
                let setting = DescribeConfigsResourceResult::default().with_name(text(name)).with_value(value);
                let setting = setting.with_config_source(FROM_FILE).with_synonyms(vec![origin.with_source(FROM_FILE)]);
                result.configs.retain(|config| config.name != setting.name);
                result.configs.push(setting);
            }
        }
        answer
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_describes_its_own_settings_and_those_alone_that_are_asked_for() {
        let text = StrBytes::from_static_str;
        let asked = |id| {
            let keys = ["inter.broker.protocol.version", "control.plane.listener.name", "no.such.setting"];
            DescribeConfigsResource::default()
                .with_resource_type(BROKER)
                .with_resource_name(text(id))
                .with_configuration_keys(Some(keys.map(text).to_vec()))
        };
        let request = DescribeConfigsRequest::default().with_resources(vec![asked("1"), asked("2")]);
        let answer = describe(BrokerId(1), &request);
        let [own, other] = &answer.results[..] else { panic!("{answer:?}") };
        let settings: Vec<_> =
            own.configs.iter().map(|config| (config.name.as_str(), config.value.as_deref())).collect();
        assert_eq!(
            settings,
            [("inter.broker.protocol.version", Some("3.9-IV0")), ("control.plane.listener.name", None)]
        );
        assert_eq!((other.error_code, other.configs.len()), (KafkaError::InvalidRequest.code(), 0));
    }
}
