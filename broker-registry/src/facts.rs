//! What is known about one broker; each fact has a source.

use std::fmt;

use metadata_core::brokers::BrokerSource;
use metadata_core::id::{BrokerEpoch, NodeId};
use metadata_core::metadata_version::MetadataVersionRange;

use crate::incarnation::watched_czxid;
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
        let present = view.present(id);
        let registered = view.registered(id);
        let session = view.sessions.live(id).map(|session| &session.request);
        let refused = view.own_refused_request(id).map(|refused| &refused.request);
        // A request counts whether or not it was granted.
        let asked = session.or(refused);
        let operator = &view.settings.operator;
        let in_zookeeper_mode = asked.is_none_or(|it| it.is_migrating_zk_broker) && present.is_some();
        let by_itself = view.registered_by_itself(id);
        Self {
            id,
            mode: mode(id, view),
            in_zookeeper: present.is_some(),
            has_session: session.is_some(),
            registered: registered.map(|it| RegistrationSummary {
                epoch: it.epoch,
                fenced: it.fenced,
                is_migrating_zk_broker: it.is_migrating_zk_broker,
                source: match watched_czxid(it.incarnation_id) {
                    Some(_) => BrokerSource::ZooKeeper,
                    None => BrokerSource::Registration,
                },
            }),
            cluster_id: asked
                .map(|it| SourcedFact::of(it.cluster_id.clone(), BrokerSource::Registration))
                .or_else(|| present?.cluster_id.clone().map(|it| SourcedFact::of(it, BrokerSource::ZooKeeper)))
                .or_else(|| operator.cluster_id.clone().map(|it| SourcedFact::of(it, BrokerSource::OperatorsSettings))),
            metadata_versions: asked
                .and_then(|it| it.metadata_versions())
                .map(|it| SourcedFact::of(it, BrokerSource::Registration))
                .or_else(|| Some(SourcedFact::of(present?.metadata_versions?, BrokerSource::ZooKeeper)))
                .or_else(|| {
                    let settings = operator.inter_broker_protocol.filter(|_| in_zookeeper_mode)?;
                    Some(SourcedFact::of(settings, BrokerSource::OperatorsSettings))
                }),
            migration_flag: asked
                .map(|it| it.is_migrating_zk_broker)
                .or_else(|| by_itself.map(|it| it.is_migrating_zk_broker))
                .map(|it| SourcedFact::of(it, BrokerSource::Registration)),
            log_dirs: asked
                .map(|it| it.log_dirs.len())
                .or_else(|| by_itself.map(|it| it.directories.len()))
                .filter(|count| *count > 0)
                .map(|it| SourcedFact::of(it, BrokerSource::Registration)),
        }
    }
}

fn mode(id: NodeId, view: &ClusterView<'_>) -> Option<SourcedFact<MetadataMode>> {
    let of = |migrating| if migrating { MetadataMode::ZooKeeper } else { MetadataMode::KRaft };
    if let Some(session) = view.sessions.live(id) {
        return Some(SourcedFact::of(of(session.request.is_migrating_zk_broker), BrokerSource::Registration));
    }
    if view.present(id).is_some() {
        return Some(SourcedFact::of(MetadataMode::ZooKeeper, BrokerSource::ZooKeeper));
    }
    let registered = view.registered(id)?;
    let source = match watched_czxid(registered.incarnation_id) {
        Some(_) => BrokerSource::ZooKeeper,
        None => BrokerSource::Registration,
    };
    Some(SourcedFact::of(of(registered.is_migrating_zk_broker), source))
}
