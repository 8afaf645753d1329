//! A broker's registration request.

use std::collections::BTreeMap;

use metadata_core::id::{BrokerEpoch, DirectoryId, IncarnationId, NodeId};
use metadata_core::image::{BrokerRegistration, FeatureRange, ListenerEndpoint};
use metadata_core::metadata_version::{MetadataVersion, MetadataVersionRange};

/// A registration request (Kafka: `BrokerRegistrationRequest`, API key 62), without the fields that only matter on the
/// wire.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegistrationRequest {
    /// The broker's id.
    pub id: NodeId,
    /// The id that the process chose at random when it started.
    pub incarnation_id: IncarnationId,
    /// Whether it runs in ZooKeeper mode, with the migration flag.
    pub is_migrating_zk_broker: bool,
    /// Its cluster id.
    pub cluster_id: String,
    /// Its listeners, by name.
    pub listeners: BTreeMap<String, ListenerEndpoint>,
    /// The features that it supports, by name. A broker in ZooKeeper mode supports only `metadata.version`, at its
    /// `inter.broker.protocol.version`.
    pub features: BTreeMap<String, FeatureRange>,
    /// The ids of its log directories; empty if it sent none.
    pub log_dirs: Vec<DirectoryId>,
    /// Its rack.
    pub rack: Option<String>,
}

impl RegistrationRequest {
    /// Rebuilds the request that led to a registration. The log does not have the broker's cluster id, but a registered
    /// broker has passed that check, so it must be `cluster_id`.
    pub(crate) fn from_registration(id: NodeId, registration: &BrokerRegistration, cluster_id: &str) -> Self {
        Self {
            id,
            incarnation_id: registration.incarnation_id,
            is_migrating_zk_broker: registration.is_migrating_zk_broker,
            cluster_id: cluster_id.to_owned(),
            listeners: registration.endpoints.clone(),
            features: registration.features.clone(),
            log_dirs: registration.directories.clone(),
            rack: registration.rack.clone(),
        }
    }

    /// The `metadata.version` range that the broker supports. A broker that does not send one supports only the first
    /// version (Kafka: `ClusterControlManager.registerBroker`).
    pub(crate) fn metadata_versions(&self) -> Option<MetadataVersionRange> {
        match self.features.get(MetadataVersion::FEATURE_NAME) {
            Some(range) => MetadataVersionRange::of_levels(range.min, range.max),
            None => Some(MetadataVersionRange::only(MetadataVersion::LOWEST)),
        }
    }

    /// The registration that this request leads to, with the given epoch.
    pub fn to_registration(&self, epoch: BrokerEpoch, fenced: bool) -> BrokerRegistration {
        let mut registration = BrokerRegistration::new(epoch, self.incarnation_id);
        registration.endpoints.clone_from(&self.listeners);
        registration.features.clone_from(&self.features);
        registration.rack.clone_from(&self.rack);
        registration.fenced = fenced;
        registration.is_migrating_zk_broker = self.is_migrating_zk_broker;
        registration.directories.clone_from(&self.log_dirs);
        registration.directories.sort();
        registration
    }
}
