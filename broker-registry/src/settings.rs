//! What the rules must know apart from the brokers themselves.

use std::collections::BTreeSet;

use metadata_core::id::NodeId;
use metadata_core::metadata_version::{MetadataVersion, MetadataVersionRange};

/// Which brokers in ZooKeeper mode are registered in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum RegistrationMethod {
    /// Every broker in `/brokers/ids`: the active controller registers it until it does so itself. A broker without
    /// migration settings never does.
    Presence,
    /// Brokers that register themselves, as in Kafka 3.9. A broker that is in `/brokers/ids` but sends no request was
    /// started without the flag, or can't reach the controllers.
    Request,
}

/// What the operator specifies for all brokers, where the brokers don't show it themselves.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OperatorsSettings {
    /// The brokers' cluster id: the one in `/cluster/id`, which every broker compares with its own.
    pub cluster_id: Option<String>,
    /// Their `inter.broker.protocol.version`.
    pub inter_broker_protocol: Option<MetadataVersionRange>,
    /// The number of ids that were ever generated: the version of `/brokers/seqid`, 0 if it does not exist.
    pub ids_generated: Option<u32>,
    /// `reserved.broker.max.id`: ids up to this one (inclusive) are never generated.
    pub reserved_broker_max_id: Option<NodeId>,
}

/// Kafka's default of `reserved.broker.max.id`.
pub(crate) const RESERVED_BROKER_MAX_ID: NodeId = NodeId(1000);

impl OperatorsSettings {
    /// `reserved.broker.max.id`, or Kafka's default.
    pub(crate) fn reserved_max(&self) -> NodeId {
        self.reserved_broker_max_id.unwrap_or(RESERVED_BROKER_MAX_ID)
    }
}

/// What the rules must know apart from the brokers themselves.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegistrySettings {
    /// The id of the cluster that the quorum was formatted for.
    pub cluster_id: String,
    /// The log's metadata version, or the one that it will be started with. A level in the log takes precedence.
    pub metadata_version: MetadataVersion,
    /// This controller's `zookeeper.metadata.migration.enable`. Once everything is copied, it no longer keeps brokers
    /// out: the migration continues until it is finalized, whichever controller leads.
    pub migration_enabled: bool,
    /// The controller's `inter.broker.listener.name`, in upper case: where it reaches brokers in ZooKeeper mode. `None`
    /// if it sends them no requests.
    pub inter_broker_listener: Option<String>,
    /// All voters of the quorum, this controller included.
    pub controllers: BTreeSet<NodeId>,
    /// Which brokers in ZooKeeper mode are registered in the log.
    pub register_by: RegistrationMethod,
    /// Whether this controller elects leaders. Then a new run of a broker is not registered before the previous one has
    /// lost its partitions (`has_run_ended`), because it may have lost messages.
    pub elects_leaders: bool,
    /// Whether our quorum may have taken the controller role in ZooKeeper. From then on no broker acts as the
    /// controller, so only our quorum reacts when a broker restarts.
    pub holds_role: bool,
    /// The operator's settings for facts that brokers don't report themselves.
    pub operator: OperatorsSettings,
}

impl RegistrySettings {
    /// The settings of a migration with one controller, without any operator's settings.
    pub fn new(cluster_id: impl Into<String>, metadata_version: MetadataVersion, controller: NodeId) -> Self {
        Self {
            cluster_id: cluster_id.into(),
            metadata_version,
            migration_enabled: true,
            inter_broker_listener: None,
            controllers: [controller].into(),
            register_by: RegistrationMethod::Presence,
            elects_leaders: true,
            holds_role: false,
            operator: OperatorsSettings::default(),
        }
    }
}
