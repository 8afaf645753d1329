//! Settings that are changed continuously, through one broker after the other, while controllers die and brokers change
//! their mode. Acknowledged changes must take effect, in order (`docs/design/two-writers.md`).
//!
//! Each setting has its own znode and one client. The client changes it again once it has an answer, or has given up
//! waiting for one. So changes by different brokers don't conflict.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use diagnostics::Failure;
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::describe_client_quotas_request::ComponentData;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{
    AlterClientQuotasRequest, CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest, DescribeClientQuotasRequest,
    DescribeConfigsRequest, IncrementalAlterConfigsRequest,
};
use kafka_protocol::protocol::StrBytes;
use parking_lot::Mutex;
use serde::Serialize;
use stand_ins::write_order::{SettingWrite, ValueOrigin, WriteEnd, origin};
use testbed::kafka::acl::{ALLOW, LITERAL, READ, TOPIC};
use testbed::kafka::{KafkaConnection, check_code, check_codes};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval};

/// Total number of changes per second. They are costly, because for each one every broker in ZooKeeper mode lists the
/// notifications of the last 15 minutes.
const CHANGES_PER_SECOND: u64 = 10;

/// How often to check the final value, because a broker may not have received it yet.
const LOOKS_MAX: u32 = 20;
const LOOK_PAUSE: Duration = Duration::from_secs(1);

/// After this time, a change that was not acknowledged has taken effect or never will. A broker keeps forwarding it
/// for a minute, and its last try may take half a minute.
const LATEST_EFFECT: Duration = Duration::from_secs(90);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum ChurnedSetting {
    /// A quota of a client id.
    Quota(String),
    /// Whether `User:eve` may read a topic of this name.
    Right(String),
    /// A config of a topic.
    Config(String),
}

/// The key of the quota in all requests.
const QUOTA: &str = "producer_byte_rate";
const CONFIG: &str = "segment.jitter.ms";
const PRINCIPAL: &str = "User:eve";

/// Brokers before Kafka 3.3 know no later version of the requests for ACLs.
const ACLS_VERSION: i16 = 2;

/// Kafka's code for the source of a config that a client has set.
const OF_THE_TOPIC: i8 = 1;

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

impl ChurnedSetting {
    async fn set(&self, broker: &mut KafkaConnection, value: Option<u32>) -> Result<(), Failure> {
        match self {
            Self::Quota(client) => {
                let entity =
                    EntityData::default().with_entity_type(text("client-id")).with_entity_name(Some(text(client)));
                let op = OpData::default().with_key(text(QUOTA)).with_value(value.map_or(0.0, f64::from));
                let entry =
                    EntryData::default().with_entity(vec![entity]).with_ops(vec![op.with_remove(value.is_none())]);
                let answer = broker.ask(&AlterClientQuotasRequest::default().with_entries(vec![entry]), 1).await?;
                check_codes(answer.entries.iter().map(|entry| entry.error_code))
            }
            Self::Right(topic) if value.is_some() => {
                let right = AclCreation::default()
                    .with_resource_type(TOPIC)
                    .with_resource_name(text(topic))
                    .with_resource_pattern_type(LITERAL)
                    .with_principal(text(PRINCIPAL))
                    .with_host(text("*"))
                    .with_operation(READ)
                    .with_permission_type(ALLOW);
                let answer =
                    broker.ask(&CreateAclsRequest::default().with_creations(vec![right]), ACLS_VERSION).await?;
                check_codes(answer.results.iter().map(|result| result.error_code))
            }
            Self::Right(topic) => {
                let right = DeleteAclsFilter::default()
                    .with_resource_type_filter(TOPIC)
                    .with_resource_name_filter(Some(text(topic)))
                    .with_pattern_type_filter(LITERAL)
                    .with_principal_filter(Some(text(PRINCIPAL)))
                    .with_host_filter(Some(text("*")))
                    .with_operation(READ)
                    .with_permission_type(ALLOW);
                let answer = broker.ask(&DeleteAclsRequest::default().with_filters(vec![right]), ACLS_VERSION).await?;
                let filters = answer.filter_results.iter();
                let entries = filters.clone().flat_map(|filter| &filter.matching_acls).map(|entry| entry.error_code);
                check_codes(filters.map(|filter| filter.error_code).chain(entries))
            }
            Self::Config(topic) => {
                // The operations Set and Delete.
                let config = AlterableConfig::default()
                    .with_name(text(CONFIG))
                    .with_config_operation(i8::from(value.is_none()))
                    .with_value(value.map(|value| text(&value.to_string())));
                let resource = AlterConfigsResource::default()
                    .with_resource_type(TOPIC)
                    .with_resource_name(text(topic))
                    .with_configs(vec![config]);
                let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
                let answer = broker.ask(&request, 1).await?;
                check_codes(answer.responses.iter().map(|response| response.error_code))
            }
        }
    }

    async fn get(&self, broker: &mut KafkaConnection) -> Result<Option<u32>, Failure> {
        match self {
            Self::Quota(client) => {
                let of = ComponentData::default().with_entity_type(text("client-id")).with_match(Some(text(client)));
                let answer = broker.ask(&DescribeClientQuotasRequest::default().with_components(vec![of]), 1).await?;
                check_code(answer.error_code)?;
                let values = answer.entries.iter().flatten().flat_map(|entry| &entry.values);
                Ok(values.filter(|value| &*value.key == QUOTA).map(|value| value.value as u32).next())
            }
            Self::Right(topic) => {
                let request = DescribeAclsRequest::default()
                    .with_resource_type_filter(TOPIC)
                    .with_resource_name_filter(Some(text(topic)))
                    .with_pattern_type_filter(LITERAL)
                    .with_principal_filter(Some(text(PRINCIPAL)))
                    .with_host_filter(Some(text("*")))
                    .with_operation(READ)
                    .with_permission_type(ALLOW);
                let answer = broker.ask(&request, ACLS_VERSION).await?;
                check_code(answer.error_code)?;
                Ok((!answer.resources.is_empty()).then_some(1))
            }
            Self::Config(topic) => {
                let resource = DescribeConfigsResource::default()
                    .with_resource_type(TOPIC)
                    .with_resource_name(text(topic))
                    .with_configuration_keys(Some(vec![text(CONFIG)]));
                let answer = broker.ask(&DescribeConfigsRequest::default().with_resources(vec![resource]), 4).await?;
                check_codes(answer.results.iter().map(|result| result.error_code))?;
                let configs = answer.results.iter().flat_map(|result| &result.configs);
                let set = configs.filter(|config| config.config_source == OF_THE_TOPIC);
                Ok(set.filter_map(|config| config.value.as_ref()?.parse().ok()).next())
            }
        }
    }
}

/// All writes, in order. Moments are numbered in order.
#[derive(Default)]
struct SettingsLedger {
    moment: AtomicU64,
    writes: Mutex<BTreeMap<ChurnedSetting, Vec<SettingWrite>>>,
}

impl SettingsLedger {
    fn now(&self) -> u64 {
        1 + self.moment.fetch_add(1, Ordering::SeqCst)
    }

    fn note(&self, setting: &ChurnedSetting, change: impl FnOnce(&mut Vec<SettingWrite>)) {
        change(self.writes.lock().entry(setting.clone()).or_default());
    }
}

/// Clients that change settings until they are stopped.
pub(super) struct SettingsChurn {
    brokers: Vec<String>,
    ledger: Arc<SettingsLedger>,
    over: Arc<AtomicBool>,
    clients: JoinSet<()>,
}

/// The results of these changes.
#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct ChurnResults {
    /// Number of changes that were sent, and of those that were acknowledged.
    pub(super) sent: usize,
    pub(super) acknowledged: usize,
    /// Settings whose final value is not consistent with the changes.
    pub(super) broken: Vec<String>,
}

impl SettingsChurn {
    /// Starts the clients of these brokers, which also change the configs of these topics.
    pub(super) fn change(bootstrap: &str, topics: &[String]) -> Self {
        let brokers: Vec<String> = bootstrap.split(',').map(str::to_owned).collect();
        let names = || (0..4).map(|number| format!("settled-{number}"));
        let settings: Vec<ChurnedSetting> = names()
            .map(ChurnedSetting::Quota)
            .chain(names().map(ChurnedSetting::Right))
            .chain(topics.iter().cloned().map(ChurnedSetting::Config))
            .collect();
        let every = Duration::from_millis(1000 * settings.len() as u64 / CHANGES_PER_SECOND);
        let ledger = Arc::<SettingsLedger>::default();
        let over = Arc::<AtomicBool>::default();
        let mut clients = JoinSet::new();
        for setting in settings {
            clients.spawn(keep_changing(setting, brokers.clone(), every, Arc::clone(&ledger), Arc::clone(&over)));
        }
        Self { brokers, ledger, over, clients }
    }

    /// Stops the clients, and checks the final values.
    pub(super) async fn stop(mut self) -> ChurnResults {
        self.over.store(true, Ordering::SeqCst);
        while self.clients.join_next().await.is_some() {}
        let writes = std::mem::take(&mut *self.ledger.writes.lock());
        let mut changed = ChurnResults::default();
        for (setting, writes) in writes {
            // The first write stands for the initial state.
            let acknowledged = writes.iter().skip(1).filter(|write| write.is_acknowledged()).count();
            changed.sent += writes.len() - 1;
            changed.acknowledged += acknowledged;
            if acknowledged == 0 {
                changed.broken.push(format!("{setting:?} was never changed"));
            }
            changed
                .broken
                .extend(self.wait_until_consistent(&setting, &writes).await.err().map(|failure| failure.to_string()));
        }
        changed
    }

    /// Waits until each broker reports a value that is consistent with the writes.
    async fn wait_until_consistent(&self, setting: &ChurnedSetting, writes: &[SettingWrite]) -> Result<(), Failure> {
        for broker in &self.brokers {
            let mut seen = Err(Failure::failed("it was never read"));
            for _ in 0..LOOKS_MAX {
                seen = match KafkaConnection::open(broker).await {
                    Ok(mut broker) => setting.get(&mut broker).await,
                    Err(reason) => Err(reason),
                };
                if seen.as_ref().is_ok_and(|found| origin(writes, *found) == ValueOrigin::LastWrite) {
                    break;
                }
                tokio::time::sleep(LOOK_PAUSE).await;
            }
            let found =
                seen.map_err(|reason| Failure::failed(format!("{setting:?} can't be read at {broker}: {reason}")))?;
            if origin(writes, found) != ValueOrigin::LastWrite {
                let last = writes.get(writes.len().saturating_sub(3)..).unwrap_or_default();
                return Err(Failure::failed(format!(
                    "{setting:?} is {found:?} at {broker}, but the last writes were {last:?}"
                )));
            }
        }
        Ok(())
    }
}

async fn keep_changing(
    setting: ChurnedSetting,
    brokers: Vec<String>,
    every: Duration,
    ledger: Arc<SettingsLedger>,
    over: Arc<AtomicBool>,
) {
    ledger.note(&setting, |writes| writes.push(SettingWrite::FIRST));
    // Writes without an answer: their index, and when they were sent.
    let mut unanswered: VecDeque<(usize, Instant)> = VecDeque::new();
    let mut tick = interval(every);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    for (number, broker) in (1..).zip(brokers.iter().cycle()) {
        tick.tick().await;
        if over.load(Ordering::SeqCst) {
            return;
        }
        while let Some((place, _)) = unanswered.pop_front_if(|(_, sent)| sent.elapsed() > LATEST_EFFECT) {
            let now = ledger.now();
            ledger.note(&setting, |writes| end(writes, place, WriteEnd::Unanswered(now)));
        }
        // Skip a broker that is being restarted.
        let Ok(mut broker) = KafkaConnection::open(broker).await else { continue };
        let value = match setting {
            ChurnedSetting::Right(_) => (number % 2 == 1).then_some(1),
            _ => (number % 7 != 0).then_some(1000 + number),
        };
        let began = ledger.now();
        let sent = Instant::now();
        let mut place = 0;
        ledger.note(&setting, |writes| {
            place = writes.len();
            writes.push(SettingWrite::begun(value, began));
        });
        if setting.set(&mut broker, value).await.is_ok() {
            let now = ledger.now();
            ledger.note(&setting, |writes| end(writes, place, WriteEnd::Answered(now)));
        } else {
            unanswered.push_back((place, sent));
        }
    }
}

fn end(writes: &mut [SettingWrite], place: usize, end: WriteEnd) {
    if let Some(write) = writes.get_mut(place) {
        write.end = end;
    }
}
