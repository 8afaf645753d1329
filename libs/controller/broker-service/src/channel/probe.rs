//! Tests the connections to brokers before anything depends on them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use broker_registry::ProbeResult;
use kafka_config::{BrokerRelease, OldestRelease};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{InitProducerIdRequest, StopReplicaRequest};
use kafka_wire::client::keys::AUTHORIZER;
use kafka_wire::client::{BrokerLink, BrokerSettings, ChannelSecurity, SettingsDenied, read_settings};
use kafka_wire::error::{ChannelError, RetryBackoff};
use metadata_core::id::{IncarnationId, NodeId};
use metadata_core::metadata_version::MetadataVersion;
use migration::propagate::{ControllerMode, RequestReceiver};
use parking_lot::{Mutex, MutexGuard};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::connection::{PROBE_TIMEOUT, connect, send_empty_stop_replica};
use super::hosted_topics::check_describe_right;
use super::release::check_release;
use super::topic_ids::TopicIds;
use super::{INIT_PRODUCER_ID_VERSION, TcpBrokerChannel};

/// How long a successful probe stays valid.
const PASSED_PROBE_TTL: Duration = Duration::from_secs(30);

/// Decides whether a broker can be taken over with the settings that it has. The crate `controller` implements it.
pub trait SettingsRules: std::fmt::Debug + Send + Sync {
    /// The reasons against taking over this broker, each on one line and without a semicolon. `settings` is an error if
    /// the broker has refused to show them.
    fn find_objections(
        &self,
        broker: &RequestReceiver,
        settings: Result<BrokerSettings, SettingsDenied>,
    ) -> Vec<String>;
}

/// The results of the probes so far.
#[derive(Debug, Default)]
pub(super) struct ProbeCache {
    attempts: Mutex<BTreeMap<NodeId, ProbeAttempt>>,
    rules: Option<Arc<dyn SettingsRules>>,
}

impl TcpBrokerChannel {
    /// Sets the rules by which a probe judges a broker's settings. Without rules no broker passes, because some
    /// settings would cause messages to be lost.
    #[must_use]
    pub fn with_settings_rules(mut self, rules: Arc<dyn SettingsRules>) -> Self {
        self.probes.rules = Some(rules);
        self
    }

    /// Probes all brokers that are due, in parallel. Returns the last result for each of `receivers`.
    pub(super) async fn run_probes(
        &self,
        receivers: &[RequestReceiver],
        controller_id: NodeId,
    ) -> BTreeMap<NodeId, ProbeResult> {
        let probes = &self.probes;
        let ids = TopicIds::of(&self.assigned);
        let mut running_probes = JoinSet::new();
        for receiver in receivers.iter().filter(|receiver| probes.is_due(receiver)).cloned() {
            let context = ProbeContext {
                security: Arc::clone(&self.security),
                metadata_version: self.metadata_version,
                oldest_release: self.oldest_release.clone(),
                ids: Arc::clone(&ids),
                rules: probes.rules.clone(),
            };
            running_probes.spawn(async move {
                let outcome = probe_broker(&receiver, &context, controller_id).await;
                (receiver, outcome)
            });
        }
        let mut outcomes = running_probes.join_all().await;
        outcomes.sort_by_key(|(receiver, _)| receiver.id);

        // Compare topic names with ids on one broker only, because the response is large, and because all brokers got
        // their metadata from the same controller.
        if let Some((_, outcome)) = outcomes.iter_mut().find(|(_, outcome)| outcome.error().is_none())
            && let ProbeOutcome::Reached(Ok(link)) = outcome
            && let Err(error) = ids.compare_names(link, controller_id).await
        {
            *outcome = ProbeOutcome::Reached(Err(error));
        }

        for (receiver, outcome) in &outcomes {
            match outcome.error() {
                Some(error) => self.broker_errors.note(receiver.id, Err(error)),
                None => self.broker_errors.note(receiver.id, Ok(())),
            }
            probes.note(receiver, outcome);
        }

        let attempts = probes.attempts();
        receivers
            .iter()
            .filter_map(|receiver| Some((receiver.id, attempts.get(&receiver.id)?.result.clone())))
            .collect()
    }
}

/// The last probe of one run of a broker.
#[derive(Debug)]
struct ProbeAttempt {
    incarnation_id: IncarnationId,
    result: ProbeResult,
    backoff: RetryBackoff,
    /// When to ask again. After each refusal the wait is longer, so that no account gets locked.
    due: Instant,
}

impl ProbeCache {
    fn attempts(&self) -> MutexGuard<'_, BTreeMap<NodeId, ProbeAttempt>> {
        self.attempts.lock()
    }

    /// Forgets passed probes, so that those brokers are probed again. Brokers that have failed keep their backoff.
    pub(super) fn expire(&self) {
        self.attempts().retain(|_, attempt| attempt.result != ProbeResult::Passed);
    }

    fn is_due(&self, receiver: &RequestReceiver) -> bool {
        let attempts = self.attempts();
        let Some(attempt) = attempts.get(&receiver.id) else { return true };
        let has_restarted = attempt.incarnation_id != receiver.incarnation_id;
        has_restarted || attempt.due <= Instant::now()
    }

    fn note(&self, receiver: &RequestReceiver, outcome: &ProbeOutcome) {
        let mut attempts = self.attempts();
        let mut backoff = attempts.remove(&receiver.id).map(|attempt| attempt.backoff).unwrap_or_default();
        let pause = match outcome.error() {
            None => {
                backoff.note_success();
                PASSED_PROBE_TTL
            }
            Some(error) => backoff.pause_after(error),
        };
        let result = match outcome {
            ProbeOutcome::Unreachable(error) => ProbeResult::Unreachable(error.to_string()),
            ProbeOutcome::Reached(Err(error)) => ProbeResult::Failed(error.to_string()),
            ProbeOutcome::Reached(Ok(_)) => ProbeResult::Passed,
        };
        let probed =
            ProbeAttempt { incarnation_id: receiver.incarnation_id, result, backoff, due: Instant::now() + pause };
        attempts.insert(receiver.id, probed);
    }
}

/// How the probe of one broker ended.
enum ProbeOutcome {
    Unreachable(ChannelError),
    /// The connection is kept if every check has passed.
    Reached(Result<BrokerLink, ChannelError>),
}

impl ProbeOutcome {
    fn error(&self) -> Option<&ChannelError> {
        match self {
            Self::Unreachable(error) | Self::Reached(Err(error)) => Some(error),
            Self::Reached(Ok(_)) => None,
        }
    }
}

/// What a probe needs.
struct ProbeContext {
    security: Arc<ChannelSecurity>,
    metadata_version: Option<MetadataVersion>,
    oldest_release: OldestRelease,
    ids: Arc<TopicIds>,
    rules: Option<Arc<dyn SettingsRules>>,
}

async fn probe_broker(receiver: &RequestReceiver, context: &ProbeContext, controller_id: NodeId) -> ProbeOutcome {
    let mut link = match connect_and_authorize(receiver, &context.security, controller_id).await {
        Ok(link) => link,
        Err(error) => return ProbeOutcome::Unreachable(error),
    };
    let checked = check_broker(&mut link, receiver, context, controller_id).await;
    ProbeOutcome::Reached(checked.map(|()| link))
}

/// Connects, and checks that the broker authorizes this controller's requests. The test request changes nothing,
/// because its broker epoch, 0, is outdated for every broker.
async fn connect_and_authorize(
    receiver: &RequestReceiver,
    security: &ChannelSecurity,
    controller_id: NodeId,
) -> Result<BrokerLink, ChannelError> {
    let mut link = connect(receiver, security, controller_id).await?;
    link.response_timeout = PROBE_TIMEOUT;
    // An older release would close the connection on this request, and so seem to be down.
    if link.read_release(controller_id).await? >= BrokerRelease::OLDEST_SUPPORTED {
        send_empty_stop_replica(&mut link, StopReplicaRequest::default().with_broker_epoch(0), controller_id).await?;
    }
    Ok(link)
}

/// Checks a broker's topic ids and its settings.
async fn check_broker(
    link: &mut BrokerLink,
    receiver: &RequestReceiver,
    ProbeContext { metadata_version, oldest_release, ids, rules, .. }: &ProbeContext,
    controller_id: NodeId,
) -> Result<(), ChannelError> {
    let release = link.read_release(controller_id).await?;
    check_release(release, oldest_release)?;
    ids.check_replicas(link, controller_id, receiver.id).await?;

    let in_migration_mode = receiver.mode != ControllerMode::ZooKeeper;
    let rules = rules.as_ref().ok_or_else(|| "this controller has no rules for the settings of brokers".to_owned())?;
    let settings = read_settings(link, controller_id, receiver.id).await?;
    let has_authorizer = settings.as_ref().is_ok_and(|settings| settings.get(AUTHORIZER).is_some());
    let asks_for_producer_ids = settings.as_ref().is_ok_and(|settings| !settings.takes_producer_ids_itself());
    let reasons = rules.find_objections(receiver, settings);
    if !reasons.is_empty() {
        // The login has succeeded, so retrying soon is safe. The broker may be restarted with other settings at any
        // time.
        return Err(ChannelError::Transient(reasons.join(", and ")));
    }

    if has_authorizer {
        check_describe_right(link, controller_id).await?;
    }
    if in_migration_mode {
        return Ok(());
    }
    if has_authorizer && asks_for_producer_ids {
        check_idempotent_write(link, controller_id).await?;
    }

    if let Some(highest) = release.highest_metadata_version()
        && let Some(metadata_version) = *metadata_version
        && metadata_version > highest
    {
        return Err(ChannelError::Refused(format!(
            "it runs {release}, from which brokers in KRaft mode can't replicate at metadata version {metadata_version}: start the \
             controllers on new directories, with zk2kraft.metadata.version={highest}"
        )));
    }
    Ok(())
}

/// Checks that the controller may send InitProducerId. After the takeover it uses up a broker's producer ids that way,
/// so that the broker has to ask for more. This test request uses up no id: it has a producer id without an epoch,
/// which Kafka rejects after the authorization check (`KafkaApis.handleInitProducerIdRequest`).
async fn check_idempotent_write(link: &mut BrokerLink, controller_id: NodeId) -> Result<(), ChannelError> {
    let request =
        InitProducerIdRequest::default().with_transactional_id(None).with_producer_id(0.into()).with_producer_epoch(-1);
    let response = link.ask(&request, INIT_PRODUCER_ID_VERSION, controller_id).await?;
    if response.error_code == ResponseError::ClusterAuthorizationFailed.code() {
        return Err(ChannelError::Transient(
            "the controllers' user lacks IdempotentWrite on the cluster: with kafka-acls.sh, allow that, and remove any ACL that denies it".to_owned(),
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use bytes::{Bytes, BytesMut};
    use kafka_protocol::messages::describe_configs_response::{DescribeConfigsResourceResult, DescribeConfigsResult};
    use kafka_protocol::messages::{
        DescribeConfigsResponse, DescribeLogDirsResponse, InitProducerIdResponse, RequestHeader, ResponseHeader,
        StopReplicaResponse,
    };
    use kafka_protocol::protocol::{Decodable as _, Encodable as _};
    use kafka_wire::client::keys::PROTOCOL_VERSION;
    use kafka_wire::convert::text;
    use metadata_core::image::ListenerEndpoint;
    use metadata_core::uuid::Uuid;
    use migration::propagate::BrokerChannel as _;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;
    use crate::channel::release::tests::api_versions_of;

    async fn broker(described: DescribeConfigsResult) -> RequestReceiver {
        start_broker(described, true).await
    }

    /// A broker that accepts StopReplica, refuses InitProducerId, and responds to DescribeConfigs like this.
    async fn start_broker(described: DescribeConfigsResult, lists_directories: bool) -> RequestReceiver {
        const DESCRIBE_LOG_DIRS: i16 = 35;
        const STOP_REPLICA: i16 = 5;
        const API_VERSIONS: i16 = 18;
        const INIT_PRODUCER_ID: i16 = 22;
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            while let Ok(length) = stream.read_i32().await {
                let mut bytes = vec![0; usize::try_from(length).unwrap()];
                stream.read_exact(&mut bytes).await.unwrap();
                let header = RequestHeader::decode(&mut Bytes::from(bytes), 1).unwrap();
                let mut body = BytesMut::new();
                let key = header.request_api_key;
                let answer = ResponseHeader::default().with_correlation_id(header.correlation_id);
                answer
                    .encode(&mut body, i16::from([STOP_REPLICA, INIT_PRODUCER_ID, DESCRIBE_LOG_DIRS].contains(&key)))
                    .unwrap();
                if key == STOP_REPLICA {
                    StopReplicaResponse::default().encode(&mut body, header.request_api_version).unwrap();
                } else if key == INIT_PRODUCER_ID {
                    let refusal = InitProducerIdResponse::default()
                        .with_error_code(ResponseError::ClusterAuthorizationFailed.code());
                    refusal.encode(&mut body, header.request_api_version).unwrap();
                } else if key == DESCRIBE_LOG_DIRS {
                    let directories = vec![Default::default(); usize::from(lists_directories)];
                    let answer = DescribeLogDirsResponse::default().with_results(directories);
                    answer.encode(&mut body, header.request_api_version).unwrap();
                } else if key == API_VERSIONS {
                    api_versions_of(BrokerRelease::V3_7).encode(&mut body, 0).unwrap();
                } else {
                    let answer = DescribeConfigsResponse::default().with_results(vec![described.clone()]);
                    answer.encode(&mut body, header.request_api_version).unwrap();
                }
                stream.write_i32(i32::try_from(body.len()).unwrap()).await.unwrap();
                stream.write_all(&body).await.unwrap();
            }
        });
        RequestReceiver {
            id: NodeId(1),
            epoch: None,
            mode: ControllerMode::ZooKeeper,
            incarnation_id: IncarnationId(Uuid::from_u64_pair(0, 1)),
            endpoint: Some(ListenerEndpoint { host: "127.0.0.1".into(), port, security_protocol: 0 }),
        }
    }

    #[tokio::test]
    async fn a_broker_that_cannot_be_asked_is_told_apart_from_one_that_fails_a_check() {
        let nowhere = RequestReceiver { endpoint: None, ..broker(DescribeConfigsResult::default()).await };
        let results = TcpBrokerChannel::new(ChannelSecurity::default()).probe(&[nowhere], NodeId(3000)).await;
        assert_matches!(results[&NodeId(1)], ProbeResult::Unreachable(_), "{results:?}");
    }

    #[tokio::test]
    async fn a_broker_passes_only_at_a_metadata_version_at_which_others_can_replicate_from_it() {
        for (version, passes) in [("3.8-IV0", true), ("3.9-IV0", false)] {
            let channel =
                TcpBrokerChannel::new(ChannelSecurity::default()).with_metadata_version(version.parse().unwrap());
            let channel = channel.with_settings_rules(Arc::new(OnlyVersion("3.7")));
            let result = &channel.probe(&[broker(with("3.7")).await], NodeId(3000)).await[&NodeId(1)];
            let names_fitting = matches!(result, ProbeResult::Failed(why) if why.ends_with("metadata.version=3.8-IV0"));
            assert_eq!((*result == ProbeResult::Passed, names_fitting), (passes, !passes), "{result:?}");
        }
    }

    /// The settings of a broker with this protocol.
    fn with(version: &str) -> DescribeConfigsResult {
        let setting = DescribeConfigsResourceResult::default().with_name(text(PROTOCOL_VERSION));
        DescribeConfigsResult::default().with_configs(vec![setting.with_value(Some(text(version)))])
    }

    #[derive(Debug)]
    struct OnlyVersion(&'static str);

    impl SettingsRules for OnlyVersion {
        fn find_objections(
            &self,
            _: &RequestReceiver,
            settings: Result<BrokerSettings, SettingsDenied>,
        ) -> Vec<String> {
            let version = settings
                .map(|settings| settings.get(PROTOCOL_VERSION).unwrap().to_owned())
                .unwrap_or_else(|denial| denial.to_string());
            if version == self.0 { Vec::new() } else { vec![version] }
        }
    }

    #[tokio::test]
    async fn a_broker_passes_only_if_there_are_rules_and_they_have_nothing_against_it() {
        let mut guarded = with("3.9-IV0");
        guarded
            .configs
            .push(DescribeConfigsResourceResult::default().with_name(text(AUTHORIZER)).with_value(Some(text("a.B"))));
        for (described, has_rules, why) in [
            (guarded.clone(), true, Some("lacks Describe on")),
            (guarded, true, Some("IdempotentWrite")),
            (with("3.9-IV0"), true, None),
            (with("3.9-IV0"), false, Some("no rules")),
            (with("2.8-IV1"), true, Some("2.8-IV1")),
            (DescribeConfigsResult::default().with_error_code(31), true, Some("may not read")),
        ] {
            let channel = TcpBrokerChannel::new(ChannelSecurity::default());
            let channel =
                if has_rules { channel.with_settings_rules(Arc::new(OnlyVersion("3.9-IV0"))) } else { channel };
            let broker = start_broker(described, why == Some("IdempotentWrite")).await;
            let results = channel.probe(&[broker], NodeId(3000)).await;
            match (&results[&NodeId(1)], why) {
                (ProbeResult::Passed, None) => {}
                (ProbeResult::Failed(reason), Some(why)) if reason.contains(why) => {}
                other => panic!("{other:?}"),
            }
        }
    }
}
