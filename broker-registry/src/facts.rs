//! What is known about one broker; each fact has a source.

use std::fmt;

use metadata_core::brokers::BrokerSource;
use metadata_core::id::{BrokerEpoch, NodeId};
use metadata_core::image::BrokerRegistration;
use metadata_core::metadata_version::MetadataVersionRange;

use crate::incarnation::watched_czxid;
use crate::registration::RegistrationRequest;
use crate::view::ClusterView;

/// A fact and where it comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SourcedFact<T> {
    /// The fact.
    pub value: T,
    /// Where it comes from.
    pub source: BrokerSource,
}

impl<T> SourcedFact<T> {
    fn of(value: T, source: BrokerSource) -> Self {
        Self { value, source }
    }
}

impl<T: fmt::Display> fmt::Display for SourcedFact<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (from {})", self.value, self.source)
    }
}

/// The mode in which a broker runs, or last ran.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum MetadataMode {
    /// ZooKeeper mode; a migration must register it.
    ZooKeeper,
    /// KRaft mode.
    KRaft,
}

/// A summary of a broker's registration in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RegistrationSummary {
    /// The broker epoch: the offset of the registration's record.
    pub epoch: BrokerEpoch,
    /// Whether it is fenced: registered, but not allowed to lead.
    pub fenced: bool,
    /// Whether it is registered as a broker in ZooKeeper mode.
    pub is_migrating_zk_broker: bool,
    /// What caused it: the watch on `/brokers/ids`, or the broker's own request.
    pub source: BrokerSource,
}

/// What is known about one broker. A broker's own registration request takes precedence over its znode, and its znode
/// over the operator's settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerRecordFacts {
    /// The broker's id.
    pub id: NodeId,
    /// Its mode; `None` if it is known only from replica assignments.
    pub mode: Option<SourcedFact<MetadataMode>>,
    /// Whether it is in `/brokers/ids`.
    pub in_zookeeper: bool,
    /// Whether it has a session with this controller.
    pub has_session: bool,
    /// Its registration in the log.
    pub registered: Option<RegistrationSummary>,
    /// Its cluster id.
    pub cluster_id: Option<SourcedFact<String>>,
    /// The `metadata.version` range that it supports; in ZooKeeper mode its `inter.broker.protocol.version`.
    pub metadata_versions: Option<SourcedFact<MetadataVersionRange>>,
    /// Whether it runs with `zookeeper.metadata.migration.enable`. Only a registration shows this.
    pub migration_flag: Option<SourcedFact<bool>>,
    /// The number of its log directories. Only a registration shows this.
    pub log_dirs: Option<SourcedFact<usize>>,
}

impl BrokerRecordFacts {
    /// Gathers what is known about broker `id`.
    pub fn gather(id: NodeId, view: &ClusterView<'_>) -> Self {
        let session = view.sessions.live(id).map(|session| &session.request);
        let refused = view.genuine_refused_request(id).map(|refused| &refused.request);
        // A request counts whether or not it was granted.
        let request = session.or(refused);

        let registered = view.registered(id).map(|registration| RegistrationSummary {
            epoch: registration.epoch,
            fenced: registration.fenced,
            is_migrating_zk_broker: registration.is_migrating_zk_broker,
            source: registration_source(registration),
        });
        Self {
            id,
            mode: mode(id, view),
            in_zookeeper: view.present(id).is_some(),
            has_session: session.is_some(),
            registered,
            cluster_id: cluster_id(id, request, view),
            metadata_versions: metadata_versions(id, request, view),
            migration_flag: migration_flag(id, request, view),
            log_dirs: log_dir_count(id, request, view),
        }
    }
}

fn registration_source(registration: &BrokerRegistration) -> BrokerSource {
    match watched_czxid(registration.incarnation_id) {
        Some(_) => BrokerSource::ZooKeeper,
        None => BrokerSource::Registration,
    }
}

fn cluster_id(
    id: NodeId,
    request: Option<&RegistrationRequest>,
    view: &ClusterView<'_>,
) -> Option<SourcedFact<String>> {
    if let Some(request) = request {
        return Some(SourcedFact::of(request.cluster_id.clone(), BrokerSource::Registration));
    }
    if let Some(presence) = view.present(id)
        && let Some(cluster_id) = &presence.cluster_id
    {
        return Some(SourcedFact::of(cluster_id.clone(), BrokerSource::ZooKeeper));
    }
    let cluster_id = view.settings.operator.cluster_id.clone()?;
    Some(SourcedFact::of(cluster_id, BrokerSource::OperatorsSettings))
}

fn metadata_versions(
    id: NodeId,
    request: Option<&RegistrationRequest>,
    view: &ClusterView<'_>,
) -> Option<SourcedFact<MetadataVersionRange>> {
    if let Some(versions) = request.and_then(RegistrationRequest::metadata_versions) {
        return Some(SourcedFact::of(versions, BrokerSource::Registration));
    }
    let presence = view.present(id)?;
    if let Some(versions) = presence.metadata_versions {
        return Some(SourcedFact::of(versions, BrokerSource::ZooKeeper));
    }
    // The operator's `inter.broker.protocol.version` says nothing about a broker in KRaft mode.
    if request.is_some_and(|request| !request.is_migrating_zk_broker) {
        return None;
    }
    let versions = view.settings.operator.inter_broker_protocol?;
    Some(SourcedFact::of(versions, BrokerSource::OperatorsSettings))
}

fn migration_flag(
    id: NodeId,
    request: Option<&RegistrationRequest>,
    view: &ClusterView<'_>,
) -> Option<SourcedFact<bool>> {
    let is_set = match request {
        Some(request) => request.is_migrating_zk_broker,
        None => view.registered_by_itself(id)?.is_migrating_zk_broker,
    };
    Some(SourcedFact::of(is_set, BrokerSource::Registration))
}

fn log_dir_count(
    id: NodeId,
    request: Option<&RegistrationRequest>,
    view: &ClusterView<'_>,
) -> Option<SourcedFact<usize>> {
    let count = match request {
        Some(request) => request.log_dirs.len(),
        None => view.registered_by_itself(id)?.directories.len(),
    };
    if count == 0 {
        return None;
    }
    Some(SourcedFact::of(count, BrokerSource::Registration))
}

fn mode(id: NodeId, view: &ClusterView<'_>) -> Option<SourcedFact<MetadataMode>> {
    let mode_for = |is_zk_broker| if is_zk_broker { MetadataMode::ZooKeeper } else { MetadataMode::KRaft };
    if let Some(session) = view.sessions.live(id) {
        return Some(SourcedFact::of(mode_for(session.request.is_migrating_zk_broker), BrokerSource::Registration));
    }
    if view.present(id).is_some() {
        return Some(SourcedFact::of(MetadataMode::ZooKeeper, BrokerSource::ZooKeeper));
    }
    let registered = view.registered(id)?;
    Some(SourcedFact::of(mode_for(registered.is_migrating_zk_broker), registration_source(registered)))
}
