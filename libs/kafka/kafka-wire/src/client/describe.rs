//! Reads a broker's configuration.

use std::collections::BTreeMap;
use std::time::Duration;

use kafka_common::KafkaError;
use kafka_config::SecurityProtocol;
use kafka_config::address_limits::AddressLimits;
use kafka_config::cluster_settings::{ClusterSettings, SettingOrigin};
use kafka_protocol::messages::DescribeConfigsRequest;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_configs_response::DescribeConfigsResult;
use metadata_core::brokers::BrokerListener;
use metadata_core::id::NodeId;
use metadata_core::image::ListenerEndpoint;
use tokio::time::timeout;

use super::client_requests::{BrokerConnection, ask_broker};
use super::link::BrokerLink;
use super::security::ChannelSecurity;
use super::settings::BrokerSettings;
use crate::convert::text;
use crate::error::ChannelError;

/// `ConfigResource.Type.BROKER`.
const BROKER: i8 = 4;

/// Every broker from 1.1 on supports this version.
const VERSION: i16 = 1;

/// How long to wait for a broker's settings.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(5);

/// Requests all settings of broker `id`, because we can't know in advance which listeners have settings of their own.
/// Synonyms are included, because they show the static values that dynamic ones override.
fn build_request(id: NodeId) -> DescribeConfigsRequest {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(BROKER)
        .with_resource_name(text(&id.to_string()))
        .with_configuration_keys(None);
    DescribeConfigsRequest::default().with_resources(vec![resource]).with_include_synonyms(true)
}

/// The effective settings, including Kafka's defaults.
///
/// # Errors
/// The broker does not return them.
fn parse_settings(results: &[DescribeConfigsResult]) -> Result<BrokerSettings, SettingsDenied> {
    if let Some(error_code) = results.iter().map(|result| result.error_code).find(|code| *code != 0) {
        let name = match KafkaError::of_code(error_code) {
            Some(error) => error.to_string(),
            None => format!("error {error_code}"),
        };
        return Err(SettingsDenied::new(format!("the controllers may not read the settings ({name})")));
    }

    let configs = results.iter().flat_map(|result| &result.configs);
    let revealed = configs.clone().filter_map(|config| Some((&config.name[..], config.value.as_deref()?)));
    let mut settings = BrokerSettings::of(revealed);
    if settings == BrokerSettings::default() {
        return Err(SettingsDenied::new("the controllers may not read any of the settings"));
    }

    let reported = configs.flat_map(|config| {
        let synonyms = config.synonyms.iter().map(|synonym| (&synonym.name, &synonym.value, synonym.source));
        synonyms.chain([(&config.name, &config.value, config.config_source)])
    });
    let explicit =
        reported.filter_map(|(name, value, source)| Some((name.as_str(), value.as_deref(), origin_of(source)?)));
    let in_file = |key: &str| {
        let (_, value, _) =
            explicit.clone().find(|(name, _, origin)| *name == key && *origin == SettingOrigin::Static)?;
        value
    };
    settings.static_address_limits = AddressLimits::read("", in_file);
    settings.cluster = ClusterSettings::of_broker(explicit);
    Ok(settings)
}

/// The origin with this number in `DescribeConfigsResponse.ConfigSource`; `None` for Kafka's defaults.
fn origin_of(source: i8) -> Option<SettingOrigin> {
    match source {
        2 => Some(SettingOrigin::BrokerOverride),
        3 => Some(SettingOrigin::ClusterDefault),
        4 => Some(SettingOrigin::Static),
        _ => None,
    }
}

/// Reads the settings and the release of broker `id` over an existing connection. The inner result means the same as in
/// [`describe_broker`].
pub async fn read_settings(
    link: &mut BrokerLink,
    own_id: NodeId,
    id: NodeId,
) -> Result<Result<BrokerSettings, SettingsDenied>, ChannelError> {
    let release = Some(link.read_release(own_id).await?);
    let described = parse_settings(&link.ask(&build_request(id), VERSION, own_id).await?.results);
    Ok(described.map(|mut settings| {
        settings.release = release;
        settings
    }))
}

/// The effective value of one setting; `None` if the broker does not return it.
pub(super) async fn read_setting(
    link: &mut BrokerLink,
    own_id: NodeId,
    id: NodeId,
    name: &str,
) -> Result<Option<String>, ChannelError> {
    let mut request = build_request(id);
    for resource in &mut request.resources {
        resource.configuration_keys = Some(vec![text(name)]);
    }
    let answer = link.ask(&request, VERSION, own_id).await?;
    let mut configs = answer.results.iter().flat_map(|result| &result.configs);
    let config = configs.find(|config| config.name.as_str() == name);
    Ok(config.and_then(|config| Some(config.value.as_ref()?.to_string())))
}

/// Verifies that the broker at `endpoint` is broker `id`. It logs in and asks for a setting of that broker, which any
/// other broker would answer with an error.
///
/// # Errors
/// The login has failed, or the response is not that broker's.
pub async fn verify_broker_id(
    endpoint: &ListenerEndpoint,
    id: NodeId,
    security: &ChannelSecurity,
) -> Result<(), ChannelError> {
    let mut link = security.for_endpoint(endpoint).map_err(ChannelError::refused)?.connect(NodeId::NONE).await?;
    link.response_timeout = DESCRIBE_TIMEOUT;
    match read_setting(&mut link, NodeId::NONE, id, "inter.broker.protocol.version").await? {
        Some(_) => Ok(()),
        None => Err(ChannelError::Refused(format!(
            "{}:{} does not return the settings of that broker id",
            endpoint.host, endpoint.port
        ))),
    }
}

/// Reads the configuration of broker `id`, which listens at this address, and nothing else. The inner result is the
/// broker's response, which may be that the controller may not read it.
///
/// # Errors
/// The broker can't be reached at this address: the reason.
pub async fn describe_broker(
    address: &BrokerListener,
    id: NodeId,
    security: &ChannelSecurity,
) -> Result<Result<BrokerSettings, SettingsDenied>, ChannelError> {
    describe_broker_at(&resolve_endpoint(address)?, id, security).await
}

/// Where and how to connect to a listener that a broker has registered in ZooKeeper.
///
/// # Errors
/// It has no host, an invalid port, or an unknown protocol.
pub fn resolve_endpoint(address: &BrokerListener) -> Result<ListenerEndpoint, ChannelError> {
    let unusable = || format!("its listener {address} has no usable host or port");
    let port = u16::try_from(address.port).map_err(|_| unusable())?;
    let host = address.host.clone().ok_or_else(unusable)?;
    let protocol: SecurityProtocol = address.security_protocol.parse()?;
    Ok(ListenerEndpoint { host, port, security_protocol: protocol.number() })
}

/// As [`describe_broker`], for a broker that is registered in the log.
///
/// # Errors
/// As [`describe_broker`].
pub async fn describe_broker_at(
    endpoint: &ListenerEndpoint,
    id: NodeId,
    security: &ChannelSecurity,
) -> Result<Result<BrokerSettings, SettingsDenied>, ChannelError> {
    limit_time(async { BrokerConnection::open(endpoint, security, NodeId::NONE).await?.read_settings(id).await }).await
}

/// Fails if `asking` takes longer than [`DESCRIBE_TIMEOUT`].
async fn limit_time<T>(asking: impl Future<Output = Result<T, ChannelError>>) -> Result<T, ChannelError> {
    let late = |_| format!("it did not respond within {} s", DESCRIBE_TIMEOUT.as_secs());
    timeout(DESCRIBE_TIMEOUT, asking).await.map_err(late)?
}

/// The static settings with which a running broker was started, even if dynamic ones have overridden them since. A
/// value is `None` if the broker keeps it secret.
///
/// # Errors
/// The broker can't be reached, or does not return them: the reason.
pub async fn read_start_settings(
    endpoint: &ListenerEndpoint,
    id: NodeId,
    security: &ChannelSecurity,
) -> Result<BTreeMap<String, Option<String>>, ChannelError> {
    let results = limit_time(ask_broker(endpoint, security, NodeId::NONE, &build_request(id), VERSION)).await?.results;
    // Only checks that the broker has not denied the request.
    parse_settings(&results)?;

    let configs = results.into_iter().flat_map(|result| result.configs);
    let synonyms = configs.flat_map(|config| config.synonyms);
    let from_file = synonyms.filter(|synonym| origin_of(synonym.source) == Some(SettingOrigin::Static));
    Ok(from_file.map(|synonym| (synonym.name.to_string(), synonym.value.map(|value| value.to_string()))).collect())
}

/// A broker has answered, and does not show its settings to this user.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct SettingsDenied(String);

impl SettingsDenied {
    /// An error with this reason.
    pub fn new(reason: impl std::fmt::Display) -> Self {
        Self(reason.to_string())
    }
}

impl From<SettingsDenied> for ChannelError {
    fn from(error: SettingsDenied) -> Self {
        Self::transient(error)
    }
}

impl BrokerConnection {
    /// The effective value of a setting of broker `id`, which is the one at the other end; `None` if the broker does
    /// not return it.
    ///
    /// # Errors
    /// As [`Self::ask`].
    pub async fn read_setting(&mut self, id: NodeId, name: &str) -> Result<Option<String>, ChannelError> {
        read_setting(&mut self.link, self.own_id, id, name).await
    }

    /// The settings of broker `id`, or the reason why it does not show them.
    async fn read_settings(&mut self, id: NodeId) -> Result<Result<BrokerSettings, SettingsDenied>, ChannelError> {
        read_settings(&mut self.link, self.own_id, id).await
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::describe_configs_response::{DescribeConfigsResourceResult, DescribeConfigsSynonym};

    use super::*;

    #[test]
    fn shared_settings_are_read_with_their_origin_and_hidden_ones_count_as_set() {
        let config = |name: &str, value: Option<&str>, source| {
            let config = DescribeConfigsResourceResult::default().with_name(text(name));
            config.with_value(value.map(text)).with_config_source(source)
        };
        let in_file = DescribeConfigsSynonym::default().with_name(text("min.insync.replicas")).with_source(4);
        let configs = vec![
            config("min.insync.replicas", Some("3"), 3).with_synonyms(vec![in_file.with_value(Some(text("2")))]),
            config("super.users", None, 4),
            config("delegation.token.secret.key", None, 5),
            // The default of Kafka 4 is not that of 3.9.
            config("log.message.timestamp.after.max.ms", Some("3600000"), 5),
        ];
        let settings = parse_settings(&[DescribeConfigsResult::default().with_configs(configs)]).unwrap();
        let expected = [("min.insync.replicas", "2"), ("super.users", "a hidden value")];
        assert_eq!(settings.cluster.summary(), expected.map(|(key, value)| (key.to_owned(), value.to_owned())).into());
    }

    #[test]
    fn a_broker_that_does_not_describe_itself_is_not_taken_for_good() {
        let config = DescribeConfigsResourceResult::default()
            .with_name(text("control.plane.listener.name"))
            .with_value(Some(text("CTL")));
        let secret = DescribeConfigsResourceResult::default().with_name(text("ssl.key.password")).with_value(None);
        let known = DescribeConfigsResult::default().with_configs(vec![secret, config]);
        assert_eq!(parse_settings(&[known]), Ok(BrokerSettings::of([("control.plane.listener.name", "CTL")])));
        let denied = DescribeConfigsResult::default().with_error_code(KafkaError::ClusterAuthorizationFailed.code());
        assert!(parse_settings(&[denied]).unwrap_err().to_string().contains("may not read"));
        assert!(parse_settings(&[DescribeConfigsResult::default()]).is_err());
    }
}
