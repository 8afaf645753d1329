//! The settings that the rules for registration and readiness depend on.

use std::collections::BTreeSet;

use metadata_core::id::NodeId;
use metadata_core::metadata_version::{MetadataVersion, MetadataVersionRange};

/// Kafka's default of `reserved.broker.max.id`.
pub(crate) const DEFAULT_RESERVED_BROKER_MAX_ID: NodeId = NodeId(1000);

/// How a broker in ZooKeeper mode gets its registration in the metadata log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum RegistrationMethod {
    /// The active controller registers every broker that has a znode in `/brokers/ids`, from the content of that znode.
    /// This is needed for brokers without migration settings, which never send a registration request. If a broker does
    /// send one, its request replaces the registration from the znode.
    Presence,
    /// Each broker must send a registration request, as in Kafka 3.9. A broker that is in `/brokers/ids` but sends no
    /// request was started without `zookeeper.metadata.migration.enable`, or can't reach the controllers.
    Request,
}

/// Facts about all brokers that the operator supplies. They are used where neither a broker's znode nor its
/// registration request has the fact. `None` means that the operator has not supplied it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OperatorsSettings {
    /// The brokers' cluster id: the one in `/cluster/id`, which every broker compares with its own.
    pub cluster_id: Option<String>,
    /// The brokers' `inter.broker.protocol.version`.
    pub inter_broker_protocol: Option<MetadataVersionRange>,
    /// How many broker ids Kafka has ever generated: the version of the znode `/brokers/seqid`, or 0 if it is missing.
    pub ids_generated: Option<u32>,
    /// `reserved.broker.max.id`: ids up to this one (inclusive) are never generated.
    pub reserved_broker_max_id: Option<NodeId>,
}

impl OperatorsSettings {
    /// The operator's `reserved.broker.max.id`, or Kafka's default if the operator has not given one.
    pub(crate) fn effective_reserved_max_id(&self) -> NodeId {
        self.reserved_broker_max_id.unwrap_or(DEFAULT_RESERVED_BROKER_MAX_ID)
    }
}

/// What the rules need to know about the cluster and about this controller.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegistrySettings {
    /// The id of the cluster that the quorum was formatted for.
    pub cluster_id: String,
    /// The metadata version that the log will be started with. It is ignored once the log has a metadata version.
    pub metadata_version: MetadataVersion,
    /// This controller's `zookeeper.metadata.migration.enable`. Before the copy, brokers in ZooKeeper mode are
    /// registered only if it is true. After the copy it is ignored, because the migration must continue whichever
    /// controller leads.
    #[doc(hidden)]
    pub migration_enabled: bool,
    /// The listener at which this controller reaches brokers in ZooKeeper mode: its `inter.broker.listener.name`, in
    /// upper case. `None` if it sends them no requests.
    #[doc(hidden)]
    pub inter_broker_listener: Option<String>,
    /// All voters of the quorum, this controller included.
    pub controllers: BTreeSet<NodeId>,
    /// How brokers in ZooKeeper mode are registered in the log.
    #[doc(hidden)]
    pub register_by: RegistrationMethod,
    /// Whether this controller elects partition leaders. If so, a restarted broker is registered again only after the
    /// elections have taken its partitions away (see `has_run_ended`), because it may have lost messages in the
    /// restart.
    #[doc(hidden)]
    pub elects_leaders: bool,
    /// Whether our quorum may have taken the controller role in ZooKeeper. From then on no broker acts as the
    /// controller, so only our quorum reacts when a broker restarts.
    #[doc(hidden)]
    pub holds_role: bool,
    /// The operator's settings for facts that brokers don't report themselves.
    #[doc(hidden)]
    pub operator: OperatorsSettings,
}

impl RegistrySettings {
    /// The settings for a migration with a single controller, and with no facts from the operator.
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
