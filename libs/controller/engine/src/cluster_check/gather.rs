//! Reads ZooKeeper, and asks the brokers.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error as _;
use std::sync::Arc;
use std::time::Duration;

use checks::{ClusterFacts, ControllerFacts, ControllerRoleHolder, FactSource, MarkerState, MigrationProcedure};
use control_protocol::explain_store_error;
use diagnostics::{CHECK_CREDENTIALS, Failure};
use fencing::QuorumIdentity;
use futures::future::join_all;
use kafka_config::kraft_mode::{PROTOCOL_MAP, needed_at_start};
use kafka_config::{BrokerRelease, ProtocolVersion};
use kafka_wire::client::{BrokerSettings, ChannelSecurity, SettingsDenied, ask_for_release, describe_broker};
use kafka_wire::error::ChannelError;
use metadata_core::brokers::BrokerPresence;
use metadata_core::error::{Error, ErrorKind};
use metadata_core::id::{NodeId, Position, TimestampMs};
use metadata_core::image::{MetadataDelta, MetadataImage};
use metadata_core::store::MetadataStore as _;
use store_zk::access_lists::{PARTITIONS_READ_MAX, read_all_lists};
use store_zk::{ZkStore, ZkStoreOptions};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use zk_session::ZkConnector;
use zk_session::config::{PasswordEncoderSettings, ZkSettings};
use znodes::access_lists::AccessLists;
use znodes::import::{ImportError, ImportProblem};
use znodes::znode::path;
use znodes::znode::topic::TopicZnode;

use super::{ZooKeeperTarget, read_migration_traces};
use crate::startup::inspection::{ClusterSummary, inspect_cluster};
use crate::startup::start::gather_start_facts;
use crate::takeover::deletions::find_stuck_deletions;
use crate::zookeeper_store::check_topic_config;

/// A cluster in ZooKeeper mode.
#[derive(Debug, Clone)]
pub struct ZooKeeperCluster {
    /// Its id, its ZooKeeper's address, and so on.
    pub summary: ClusterSummary,
    /// What the rules need to know.
    pub facts: ClusterFacts,
}

impl ZooKeeperCluster {
    /// Whether it takes minutes to read every znode with its access list, as a backup and a rehearsal do.
    pub fn is_large(&self) -> bool {
        self.facts.image.as_ref().is_some_and(|image| image.topics().partition_count() > PARTITIONS_READ_MAX)
    }
}

/// How long to wait for a connection to a listener.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The most times that the metadata is read, if each reading finds different problems.
const READINGS_MAX: usize = 5;

/// The time that Kafka's controller gets to complete a change before the metadata is read again.
const PAUSE_BETWEEN_READINGS: Duration = Duration::from_secs(1);

fn explain_read_error(error: Error) -> Failure {
    let step = match error.kind() {
        ErrorKind::Unauthorized => CHECK_CREDENTIALS,
        _ => "check the log of the ZooKeeper server, then run the same command again",
    };
    explain_store_error(error).while_doing("can't read ZooKeeper's metadata").next(step)
}

/// Gathers the metadata, the other znodes and the brokers' settings. `security` is for the connections to brokers.
///
/// # Errors
/// There is no ZooKeeper, no cluster in it, or it refuses a read.
pub async fn gather(
    zookeeper: &ZooKeeperTarget,
    controllers: &ControllerFacts,
    security: &ChannelSecurity,
) -> Result<ZooKeeperCluster, Failure> {
    let ZooKeeperCluster { summary, mut facts } = gather_from_brokers(zookeeper, controllers, security).await?;
    facts.zookeeper.traces = read_migration_traces(zookeeper.connector.as_ref()).await?;
    (facts.zookeeper.foreign_znodes, facts.zookeeper.old_consumers) = find_other_users(zookeeper).await?;

    let importing = import_metadata(zookeeper, &summary.cluster_id, &mut facts);
    (facts.zookeeper.access_lists, ()) = tokio::try_join!(read_access_lists(zookeeper), importing)?;

    let registrations = &facts.zookeeper.registrations;
    facts.brokers.unreachable = find_unreachable(registrations, security).await;
    if let Some(image) = &facts.image {
        let maps = registrations.keys().filter_map(|id| Some((*id, needed_at_start(image, *id).remove(PROTOCOL_MAP)?)));
        facts.brokers.dynamic_protocol_maps = maps.collect();
    }
    Ok(ZooKeeperCluster { summary, facts })
}

async fn read_access_lists(zookeeper: &ZooKeeperTarget) -> Result<AccessLists, Failure> {
    read_all_lists(zookeeper.connector.as_ref(), &zookeeper.settings.client).await.map_err(explain_read_error)
}

/// Gathers only the facts whose cost does not grow with the number of partitions.
///
/// # Errors
/// As [`gather`].
pub async fn gather_from_brokers(
    zookeeper: &ZooKeeperTarget,
    controllers: &ControllerFacts,
    security: &ChannelSecurity,
) -> Result<ZooKeeperCluster, Failure> {
    let summary = inspect_cluster(zookeeper.connector.as_ref()).await?;
    // The settings may come from a broker's file, in which the migration flag is off until its restart, so ignore the
    // flag.
    let settings = ZkSettings { migration_enable: None, ..zookeeper.settings.clone() };
    let mut facts = gather_start_facts(&MetadataImage::empty(), &zookeeper.connector, &settings, controllers).await?;
    facts.zookeeper.alive = summary.alive.clone();
    facts.zookeeper.ownerless = summary.ownerless.clone();

    let registrations = &facts.zookeeper.registrations;
    facts.brokers.running = registrations.keys().copied().collect();
    facts.brokers.releases = ask_releases(registrations).await.into_iter().collect();

    let chosen = controllers.inter_broker_listener.as_deref();
    let asked =
        registrations.iter().map(async |(id, broker)| (*id, ask_for_settings(*id, broker, chosen, security).await));
    for (id, answer) in join_all(asked).await {
        facts.brokers.add_answer(id, answer);
    }
    facts.gathered.insert(FactSource::Settings);
    Ok(ZooKeeperCluster { summary, facts })
}

/// Asks a broker for its settings, at the listener that the controllers will use. If none is `chosen` yet, it tries
/// each listener, because some may treat us as anonymous and deny the request.
async fn ask_for_settings(
    id: NodeId,
    broker: &BrokerPresence,
    chosen: Option<&str>,
    security: &ChannelSecurity,
) -> Result<Result<BrokerSettings, SettingsDenied>, ChannelError> {
    let chosen = chosen.filter(|name| broker.endpoints.contains_key(*name));
    let mut reasons = Vec::new();
    let mut denied = None;
    for (name, listener) in broker.endpoints.iter().filter(|(name, _)| chosen.is_none_or(|chosen| chosen == *name)) {
        match describe_broker(listener, id, security).await {
            Ok(Ok(settings)) => return Ok(Ok(settings)),
            Ok(Err(denial)) => denied = Some(denial),
            Err(reason) => reasons.push(format!("{name}: {reason}")),
        }
    }

    match denied {
        Some(denial) => Ok(Err(denial)),
        None => Err(ChannelError::transient(reasons.join(", "))),
    }
}

fn open_store(zookeeper: &ZooKeeperTarget, cluster_id: &str, facts: &ClusterFacts) -> ZkStore {
    let quorum = QuorumIdentity { cluster_id: cluster_id.to_owned(), log_id: String::new() };
    let mut options = ZkStoreOptions::new(quorum, [].into());
    // With such an old protocol the topics have no ids yet. The cluster is refused for its protocol or its release
    // anyway, but derived ids let the import go on, so that the operator learns the other findings too.
    options.derives_topic_ids =
        facts.brokers.protocols.values().any(|protocol| *protocol < ProtocolVersion::OLDEST_SUPPORTED);
    options.metadata_version = facts.controllers.metadata_version;
    options.check_topic_config = check_topic_config;
    options.delete_topics = zookeeper.settings.delete_topics;
    options.secret = zookeeper.settings.password_encoder.as_ref().map(PasswordEncoderSettings::password_secret);
    ZkStore::new(Arc::clone(&zookeeper.connector), options)
}

/// Reads the metadata again. Returns its image, or else the znodes that can't be copied.
///
/// # Errors
/// As [`gather`].
pub async fn read_image(
    zookeeper: &ZooKeeperTarget,
    cluster_id: &str,
    facts: &ClusterFacts,
) -> Result<(Option<MetadataImage>, Vec<ImportProblem>), Failure> {
    load_image(&open_store(zookeeper, cluster_id, facts), facts).await
}

/// Reads the metadata in the same way as the takeover's copy will, and adds the result to `facts`.
async fn import_metadata(
    zookeeper: &ZooKeeperTarget,
    cluster_id: &str,
    facts: &mut ClusterFacts,
) -> Result<(), Failure> {
    let store = open_store(zookeeper, cluster_id, facts);
    let is_before_takeover = !matches!(facts.controllers.procedure, MigrationProcedure::Unserved { .. })
        && matches!(facts.zookeeper.traces.role, None | Some(ControllerRoleHolder::Broker(_)));
    if is_before_takeover && zookeeper.settings.delete_topics {
        facts.zookeeper.stuck_deletions = find_stuck_deletions(&store).await.map_err(explain_read_error)?;
        facts.zookeeper.replicas_of_deletions = read_replicas(zookeeper, &facts.zookeeper.stuck_deletions).await?;
    }

    (facts.image, facts.zookeeper.problems) = load_image(&store, facts).await?;
    facts.gathered.extend([FactSource::Deletions, FactSource::Metadata]);
    facts.zookeeper.warnings = store.last_import().map(|imported| imported.warnings).unwrap_or_default();
    Ok(())
}

/// The brokers that have replicas of each topic. A topic whose znode can't be read is left out.
async fn read_replicas(
    zookeeper: &ZooKeeperTarget,
    topics: &BTreeSet<String>,
) -> Result<BTreeMap<String, BTreeSet<NodeId>>, Failure> {
    let mut replicas = BTreeMap::new();
    if topics.is_empty() {
        return Ok(replicas);
    }
    let session = zookeeper.connector.connect().await?;
    for topic in topics {
        let Ok(node) = session.get_data(&path::topic(topic)).await else { continue };
        let Ok(znode) = TopicZnode::decode(&node.data) else { continue };
        let brokers = znode.partitions.into_values().flat_map(|partition| partition.replicas).collect();
        replicas.insert(topic.clone(), brokers);
    }
    if let Err(error) = session.close().await {
        tracing::debug!("can't close the ZooKeeper session: {error}");
    }
    Ok(replicas)
}

/// Returns the image of the metadata, or else the znodes that can't be copied.
///
/// Kafka's controller needs several writes for one change. For example, a new partition has no state znode for a
/// moment, and looks like one that has lost it. So a problem only counts if two readings in a row find it.
async fn load_image(
    store: &ZkStore,
    facts: &ClusterFacts,
) -> Result<(Option<MetadataImage>, Vec<ImportProblem>), Failure> {
    let (mut image, mut problems) = load_image_once(store, facts).await?;
    for _ in 1..READINGS_MAX {
        if problems.is_empty() {
            break;
        }
        sleep(PAUSE_BETWEEN_READINGS).await;
        let earlier = problems;
        (image, problems) = load_image_once(store, facts).await?;
        let lasting: Vec<_> = problems.iter().filter(|problem| earlier.contains(problem)).cloned().collect();
        if !lasting.is_empty() {
            return Ok((None, lasting));
        }
    }
    Ok((image, problems))
}

async fn load_image_once(
    store: &ZkStore,
    facts: &ClusterFacts,
) -> Result<(Option<MetadataImage>, Vec<ImportProblem>), Failure> {
    let mut records = Vec::new();
    if let Err(error) = store.load(&mut records).await {
        // Nothing can be loaded without the position in `/migration`, and there is a finding on that already.
        if matches!(facts.zookeeper.traces.marker, MarkerState::Unreadable(_)) {
            return Ok((None, Vec::new()));
        }
        return match error.source().and_then(|source| source.downcast_ref::<ImportError>()) {
            Some(unreadable) => Ok((None, unreadable.problems.clone())),
            None => Err(explain_read_error(error)),
        };
    }

    let mut delta = MetadataDelta::new(&MetadataImage::empty());
    for record in &records {
        delta
            .replay(&record.record)
            .map_err(|error| Failure::damaged("the metadata in ZooKeeper contradicts itself").because(&error))?;
    }
    Ok((Some(delta.apply(Position::START, TimestampMs(0))), Vec::new()))
}

/// The other users of this ZooKeeper: znodes that are not Kafka's, and groups of consumers before 0.9.
async fn find_other_users(zookeeper: &ZooKeeperTarget) -> Result<(Vec<String>, Vec<String>), Failure> {
    let [at_root, old_consumers] = list_children(zookeeper.connector.as_ref(), ["/", "/consumers"]).await?;
    let is_expected =
        |name: &String| name == "zookeeper" || path::ROOTS.iter().any(|root| root.trim_start_matches('/') == name);
    let foreign_znodes = at_root.into_iter().filter(|name| !is_expected(name)).map(|name| format!("/{name}")).collect();
    Ok((foreign_znodes, old_consumers))
}

/// The children of each path. A znode that is missing counts as empty, and so does one that the cluster's user may not
/// read.
async fn list_children<const N: usize>(
    connector: &dyn ZkConnector,
    paths: [&str; N],
) -> Result<[Vec<String>; N], Failure> {
    let session = connector.connect().await?;
    let mut all = paths.map(|_| Vec::new());
    for (names, path) in all.iter_mut().zip(paths) {
        *names = session.get_children(path).await.map(|children| children.names).unwrap_or_default();
    }
    if let Err(error) = session.close().await {
        tracing::debug!("can't close the ZooKeeper session: {error}");
    }
    Ok(all)
}

/// The names of the znodes at ZooKeeper's root, if the cluster has a chroot. Tools keep their own znodes there.
///
/// # Errors
/// ZooKeeper can't be reached.
pub async fn list_znodes_outside_chroot(zookeeper: &ZooKeeperTarget) -> Result<Vec<String>, Failure> {
    let mut client = zookeeper.settings.client.clone();
    let chroot = zookeeper.settings.client.connect.chroot();
    if chroot.is_empty() {
        return Ok(Vec::new());
    }
    client.connect = client.connect.with_chroot("")?;
    let [names] = list_children(&*client.connector()?, ["/"]).await?;
    // Leave out `/zookeeper`, which every ZooKeeper has, and the first component of the chroot.
    Ok(names.into_iter().filter(|name| name != "zookeeper" && chroot.split('/').nth(1) != Some(name)).collect())
}

/// Asks each broker for its release, at the first of its listeners that answers.
async fn ask_releases(brokers: &BTreeMap<NodeId, BrokerPresence>) -> Vec<(NodeId, BrokerRelease)> {
    let mut asking = JoinSet::new();
    for (id, broker) in brokers {
        let id = *id;
        let listeners = broker.endpoints.clone();
        asking.spawn(async move {
            for listener in listeners.values() {
                if let Some(answer) = ask_for_release(listener).await {
                    return Some((id, answer));
                }
            }
            None
        });
    }
    asking.join_all().await.into_iter().flatten().collect()
}

/// The listeners that can't be connected to, each as its broker, its address and the reason.
async fn find_unreachable(
    brokers: &BTreeMap<NodeId, BrokerPresence>,
    security: &ChannelSecurity,
) -> Vec<(NodeId, String, String)> {
    let mut trying = JoinSet::new();
    let listeners =
        brokers.iter().flat_map(|(id, broker)| broker.endpoints.values().map(move |listener| (*id, listener)));
    for (id, listener) in listeners {
        let address = listener.to_string();
        let network = security.network();
        let host = listener.host.clone().unwrap_or_default();
        let port = listener.port.try_into().unwrap_or_default();
        trying.spawn(async move {
            let why = match timeout(CONNECT_TIMEOUT, network.connect(&host, port)).await {
                Ok(Ok(_)) => return None,
                Ok(Err(error)) => error.to_string(),
                Err(_) => format!("no answer within {} s", CONNECT_TIMEOUT.as_secs()),
            };
            Some((id, address, why))
        });
    }
    trying.join_all().await.into_iter().flatten().collect()
}
