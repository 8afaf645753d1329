//! The options of a controller, besides its directory.

use std::sync::Arc;

use broker_service::hooks::WriteHooks;
use broker_service::serve::{AdvertisedVoters, RelayEndpoints};
use broker_service::settings::ServingSettings;
use checks::{ControllerFacts, MigrationProcedure};
use data_directory::data_dir::DataDir;
use data_directory::hand_over::SuccessorConfig;
use diagnostics::AcceptedFindings;
use kafka_wire::client::ChannelSecurity;
use kafka_wire::server::ListenerSecurity;
use metadata_core::controllers::{ControllerAnnouncement, ZooKeeperFingerprint};
use metadata_core::id::NodeId;
use metadata_core::metadata_version::{MetadataVersion, MetadataVersionRange};
use store_kraft::{KraftLogOptions, PeerOptions};
use zk_session::ZkConnector;
use zk_session::config::ZkSettings;

use crate::interceptor::PortInterceptor;
use crate::stage_gates::StageGates;
use crate::zookeeper_store::is_migration_enabled;

/// The options of a controller, besides its directory.
#[derive(Clone)]
#[non_exhaustive]
pub struct ControllerOptions {
    /// How to reach the ZooKeeper.
    pub connector: Arc<dyn ZkConnector>,
    /// The rest of ZooKeeper's settings in the configuration.
    pub settings: ZkSettings,
    /// The metadata version for an empty log.
    pub metadata_version: MetadataVersion,
    /// Whether the operator accepts that no controller serves the brokers.
    pub unserved_brokers: bool,
    /// See [`migration::MigrationOptions::registers_brokers`].
    pub registers_brokers: bool,
    /// Whether the operator lets the controller go on from state ZK_GOVERNED.
    pub overrule_zk_governed: bool,
    /// Whether the operator accepts that one side of a partition that has had two leaders loses its messages.
    pub accepts_loss: bool,
    /// The brokers' `inter.broker.protocol.version`, as given by the operator, because `/brokers/ids` does not contain
    /// it.
    pub inter_broker_protocol: Option<MetadataVersion>,
    /// Which share of ZooKeeper's topics a full sync may delete (0 to 1); `None` for the store's own limit.
    pub deletions_share_max: Option<f64>,
    /// How to reach the other controllers; `None` for a quorum of one.
    pub peers: Option<PeerOptions>,
    /// How brokers are served; `None` if they are not.
    pub brokers: Option<BrokerServiceOptions>,
    /// How requests of brokers and their clients are answered.
    pub serving: ServingSettings,
    /// The Apache Kafka controller that would replace this one; `None` if that is not known.
    pub successor: Option<SuccessorConfig>,
    /// What stands between the controller and its ports, if anything does.
    pub interceptor: Option<Arc<dyn PortInterceptor>>,
    /// The embedding program's placement and policies.
    pub hooks: WriteHooks,
    /// The embedding program's conditions for each stage.
    pub gates: StageGates,
    /// See [`crate::Controller::accepted`].
    pub accepted: AcceptedFindings,
    /// See [`crate::RunOptions::checks_automatic_takeover`].
    pub checks_automatic_takeover: bool,
}

impl ControllerOptions {
    /// The newest metadata version for an empty log, no permissions from an operator, and the store's own limits.
    pub fn new(connector: Arc<dyn ZkConnector>, settings: ZkSettings) -> Self {
        Self {
            connector,
            settings,
            metadata_version: MetadataVersion::LATEST_PRODUCTION,
            unserved_brokers: false,
            registers_brokers: true,
            overrule_zk_governed: false,
            accepts_loss: false,
            inter_broker_protocol: None,
            deletions_share_max: None,
            peers: None,
            brokers: None,
            serving: ServingSettings::default(),
            successor: None,
            interceptor: None,
            hooks: WriteHooks::default(),
            gates: StageGates::default(),
            accepted: AcceptedFindings::default(),
            checks_automatic_takeover: false,
        }
    }

    /// What a controller with these options tells the others about itself.
    pub fn announcement(&self) -> ControllerAnnouncement {
        ControllerAnnouncement {
            migration_enabled: is_migration_enabled(&self.settings),
            metadata_versions: MetadataVersionRange::production(),
            zookeeper_fingerprint: self.zookeeper_fingerprint(),
            zookeeper_reachable: None,
            settings: self.brokers.as_ref().map(|brokers| brokers.facts.file.cluster.summary()).unwrap_or_default(),
        }
    }

    pub(crate) fn zookeeper_fingerprint(&self) -> Option<ZooKeeperFingerprint> {
        self.settings.names_zookeeper().then(|| self.settings.fingerprint())
    }

    /// What the rules need to know of controller `id` with these options.
    pub(crate) fn describe_controller(&self, id: NodeId) -> ControllerFacts {
        let mut facts = match &self.brokers {
            Some(brokers) => brokers.facts.clone(),
            None => ControllerFacts {
                procedure: MigrationProcedure::Unserved { is_accepted: self.unserved_brokers },
                ..ControllerFacts::default()
            },
        };
        facts.ids.insert(id);
        facts
    }

    /// How the log in `data_dir` is opened.
    pub(crate) fn log_options(&self, data_dir: &DataDir) -> KraftLogOptions {
        let mut options = KraftLogOptions::new(&data_dir.path, data_dir.node_id, &data_dir.cluster_id);
        options.announcement = self.announcement();
        options.peers = self.peers.clone();
        options
    }
}

/// How a controller serves brokers.
#[derive(Debug, Clone)]
pub struct BrokerServiceOptions {
    /// The address that the controller listens on: `host:port`.
    pub listen: String,
    /// All controllers, as brokers reach them.
    pub advertised: AdvertisedVoters,
    /// How that listener is secured.
    pub security: ListenerSecurity,
    /// The listener at which brokers in ZooKeeper mode get requests from the controller.
    pub inter_broker_listener: String,
    /// How connections to that listener are secured.
    pub channel: ChannelSecurity,
    /// Where brokers without migration settings find this controller, if they are to be taken over.
    pub relay_endpoints: Option<RelayEndpoints>,
    /// What the rules of the crate `checks` need to know of the controllers.
    pub facts: ControllerFacts,
}
