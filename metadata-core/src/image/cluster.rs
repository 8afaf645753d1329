//! Registered brokers and controllers.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::OrdMap;

use super::RecordConflict;
use crate::id::{BrokerEpoch, DirectoryId, IncarnationId, NodeId};
use crate::record::{
    BrokerEndpoint, BrokerFeature, BrokerRegistrationChangeRecord, ControllerEndpoint, ControllerFeature,
    RegisterBrokerRecord, RegisterControllerRecord, UnregisterBrokerRecord,
};

/// The broker epoch that marks a registration as a controller's: see [`ClusterImage::listed_controllers`]. No real
/// broker has it, because a broker's epoch is a log offset or a ZooKeeper zxid, and so never negative.
#[doc(hidden)]
pub const LISTED_CONTROLLER_EPOCH: BrokerEpoch = BrokerEpoch(-2);

/// The address of a listener, and its security protocol.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListenerEndpoint {
    /// Host name or address.
    pub host: String,
    /// TCP port.
    pub port: u16,
    /// Kafka's code: 0 PLAINTEXT, 1 SSL, 2 SASL_PLAINTEXT, 3 SASL_SSL.
    pub security_protocol: i16,
}

/// The levels of a feature that a node supports, both inclusive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FeatureRange {
    /// Lowest level, inclusive.
    pub min: i16,
    /// Highest level, inclusive.
    pub max: i16,
}

/// A broker as registered with the KRaft controller (Kafka: `BrokerRegistration`).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct BrokerRegistration {
    /// The registration's epoch: the offset of its record.
    pub epoch: BrokerEpoch,
    /// The id of the broker's process.
    pub incarnation_id: IncarnationId,
    /// By listener name.
    pub endpoints: BTreeMap<String, ListenerEndpoint>,
    /// By feature name.
    pub features: BTreeMap<String, FeatureRange>,
    /// The broker's rack, if it has one.
    pub rack: Option<String>,
    /// Whether it is fenced: registered, but not allowed to lead.
    pub fenced: bool,
    /// Whether it is in a controlled shutdown.
    pub in_controlled_shutdown: bool,
    /// Whether it runs in ZooKeeper mode and takes part in the migration.
    pub is_migrating_zk_broker: bool,
    /// Its log directories, ascending.
    pub directories: Vec<DirectoryId>,
    /// Its log directories that get no new replicas (KIP-1066), ascending, or `None` if it never reported any.
    pub cordoned_directories: Option<Vec<DirectoryId>>,
}

/// A controller as registered with the active one (KIP-919).
#[derive(Debug, Clone, PartialEq, Eq)]
#[doc(hidden)]
pub struct ControllerRegistration {
    /// The id of the controller's process.
    pub incarnation_id: IncarnationId,
    /// Whether it was started with `zookeeper.metadata.migration.enable`.
    pub zk_migration_ready: bool,
    /// By listener name.
    pub endpoints: BTreeMap<String, ListenerEndpoint>,
    /// By feature name.
    pub features: BTreeMap<String, FeatureRange>,
}

/// All registrations.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ClusterImage {
    pub(super) brokers: OrdMap<NodeId, Arc<BrokerRegistration>>,
    pub(super) controllers: OrdMap<NodeId, Arc<ControllerRegistration>>,
    listed_controllers: OrdMap<NodeId, Arc<BrokerRegistration>>,
}

impl ClusterImage {
    /// One broker.
    pub fn broker(&self, id: NodeId) -> Option<&Arc<BrokerRegistration>> {
        self.brokers.get(&id)
    }

    /// All brokers, by id.
    pub fn brokers(&self) -> impl Iterator<Item = (NodeId, &Arc<BrokerRegistration>)> {
        self.brokers.iter().map(|(id, registration)| (*id, registration))
    }

    /// The controllers that are registered as brokers, only so that Kafka's brokers list them to their clients. They are not among
    /// [`Self::brokers`], so that no decision can take one for a broker.
    #[doc(hidden)]
    pub fn listed_controllers(&self) -> impl Iterator<Item = (NodeId, &Arc<BrokerRegistration>)> {
        self.listed_controllers.iter().map(|(id, registration)| (*id, registration))
    }

    /// The records that unregister [`Self::listed_controllers`]. Kafka's controllers must never find such a registration,
    /// because they would assign replicas to it.
    #[doc(hidden)]
    pub fn unlist_controllers(&self) -> impl Iterator<Item = UnregisterBrokerRecord> {
        self.listed_controllers.keys().map(|id| UnregisterBrokerRecord {
            broker_id: *id,
            broker_epoch: LISTED_CONTROLLER_EPOCH,
            ..UnregisterBrokerRecord::default()
        })
    }

    /// One controller.
    #[doc(hidden)]
    pub fn controller(&self, id: NodeId) -> Option<&Arc<ControllerRegistration>> {
        self.controllers.get(&id)
    }

    /// All controllers, by id.
    #[doc(hidden)]
    pub fn controllers(&self) -> impl Iterator<Item = (NodeId, &Arc<ControllerRegistration>)> {
        self.controllers.iter().map(|(id, registration)| (*id, registration))
    }

    pub(super) fn register_broker(&mut self, record: &RegisterBrokerRecord) {
        let (target, other) = match record.broker_epoch {
            LISTED_CONTROLLER_EPOCH => (&mut self.listed_controllers, &mut self.brokers),
            _ => (&mut self.brokers, &mut self.listed_controllers),
        };
        target.insert(record.broker_id, Arc::new(BrokerRegistration::from(record)));
        other.remove(&record.broker_id);
    }

    /// An unknown id is ignored, and the epoch is not compared, as in Kafka's loader.
    pub(super) fn unregister_broker(&mut self, id: NodeId) {
        self.brokers.remove(&id);
        self.listed_controllers.remove(&id);
    }

    pub(super) fn change_broker(&mut self, change: &BrokerRegistrationChangeRecord) -> Result<(), RecordConflict> {
        // These are Kafka's codes. In both fields 0 means "no change".
        let fenced = match change.fenced {
            -1 => Some(false),
            0 => None,
            1 => Some(true),
            other => return Err(RecordConflict::UnknownCode("fencing change", other.into())),
        };
        let shutdown = match change.in_controlled_shutdown {
            0 => false,
            1 => true,
            other => return Err(RecordConflict::UnknownCode("controlled shutdown change", other.into())),
        };
        self.update_broker(change.broker_id, change.broker_epoch, |broker| {
            broker.fenced = fenced.unwrap_or(broker.fenced);
            if shutdown {
                broker.in_controlled_shutdown = true;
            }
            if !change.log_dirs.is_empty() {
                broker.directories = sorted(&change.log_dirs);
            }
            if let Some(cordoned) = &change.cordoned_log_dirs {
                broker.cordoned_directories = Some(sorted(cordoned));
            }
        })
    }

    pub(super) fn update_broker(
        &mut self,
        id: NodeId,
        epoch: BrokerEpoch,
        update: impl FnOnce(&mut BrokerRegistration),
    ) -> Result<(), RecordConflict> {
        let present = self.brokers.get(&id).ok_or(RecordConflict::UnknownBroker(id))?;
        if present.epoch != epoch {
            return Err(RecordConflict::BrokerEpoch { broker: id, present: present.epoch, given: epoch });
        }
        let mut changed = BrokerRegistration::clone(present);
        update(&mut changed);
        self.brokers.insert(id, Arc::new(changed));
        Ok(())
    }
}

fn sorted(directories: &[DirectoryId]) -> Vec<DirectoryId> {
    let mut directories = directories.to_vec();
    directories.sort();
    directories
}

impl From<&RegisterBrokerRecord> for BrokerRegistration {
    fn from(record: &RegisterBrokerRecord) -> Self {
        Self {
            epoch: record.broker_epoch,
            incarnation_id: record.incarnation_id,
            endpoints: record
                .end_points
                .iter()
                .map(|listener| {
                    let endpoint = ListenerEndpoint {
                        host: listener.host.clone(),
                        port: listener.port,
                        security_protocol: listener.security_protocol,
                    };
                    (listener.name.clone(), endpoint)
                })
                .collect(),
            features: record
                .features
                .iter()
                .map(|feature| {
                    (
                        feature.name.clone(),
                        FeatureRange { min: feature.min_supported_version, max: feature.max_supported_version },
                    )
                })
                .collect(),
            rack: record.rack.clone(),
            fenced: record.fenced,
            in_controlled_shutdown: record.in_controlled_shutdown,
            is_migrating_zk_broker: record.is_migrating_zk_broker,
            directories: sorted(&record.log_dirs),
            cordoned_directories: record.cordoned_log_dirs.as_deref().map(sorted),
        }
    }
}

impl BrokerRegistration {
    /// A fenced broker in KRaft mode, without listeners, features, a rack or directories.
    #[doc(hidden)]
    pub fn new(epoch: BrokerEpoch, incarnation_id: IncarnationId) -> Self {
        Self {
            epoch,
            incarnation_id,
            endpoints: BTreeMap::new(),
            features: BTreeMap::new(),
            rack: None,
            fenced: true,
            in_controlled_shutdown: false,
            is_migrating_zk_broker: false,
            directories: Vec::new(),
            cordoned_directories: None,
        }
    }

    /// The record that recreates this registration. Fields that `version` lacks are left out: controlled shutdown below
    /// 1, the migrating mark below 2, directories below 3, cordoned directories below 4.
    #[doc(hidden)]
    pub fn to_record(&self, id: NodeId, version: i16) -> RegisterBrokerRecord {
        RegisterBrokerRecord {
            unknown_tags: Default::default(),
            broker_id: id,
            is_migrating_zk_broker: version >= 2 && self.is_migrating_zk_broker,
            incarnation_id: self.incarnation_id,
            broker_epoch: self.epoch,
            end_points: self
                .endpoints
                .iter()
                .map(|(name, listener)| BrokerEndpoint {
                    unknown_tags: Default::default(),
                    name: name.clone(),
                    host: listener.host.clone(),
                    port: listener.port,
                    security_protocol: listener.security_protocol,
                })
                .collect(),
            features: self
                .features
                .iter()
                .map(|(name, range)| BrokerFeature {
                    unknown_tags: Default::default(),
                    name: name.clone(),
                    min_supported_version: range.min,
                    max_supported_version: range.max,
                })
                .collect(),
            rack: self.rack.clone(),
            fenced: self.fenced,
            in_controlled_shutdown: version >= 1 && self.in_controlled_shutdown,
            log_dirs: if version >= 3 { self.directories.clone() } else { Vec::new() },
            cordoned_log_dirs: if version >= 4 { self.cordoned_directories.clone() } else { None },
        }
    }
}

impl From<&RegisterControllerRecord> for ControllerRegistration {
    fn from(record: &RegisterControllerRecord) -> Self {
        Self {
            incarnation_id: record.incarnation_id,
            zk_migration_ready: record.zk_migration_ready,
            endpoints: record
                .end_points
                .iter()
                .map(|listener| {
                    let endpoint = ListenerEndpoint {
                        host: listener.host.clone(),
                        port: listener.port,
                        security_protocol: listener.security_protocol,
                    };
                    (listener.name.clone(), endpoint)
                })
                .collect(),
            features: record
                .features
                .iter()
                .map(|feature| {
                    (
                        feature.name.clone(),
                        FeatureRange { min: feature.min_supported_version, max: feature.max_supported_version },
                    )
                })
                .collect(),
        }
    }
}

impl ControllerRegistration {
    /// The record that recreates this registration.
    pub fn to_record(&self, id: NodeId) -> RegisterControllerRecord {
        RegisterControllerRecord {
            unknown_tags: Default::default(),
            controller_id: id,
            incarnation_id: self.incarnation_id,
            zk_migration_ready: self.zk_migration_ready,
            end_points: self
                .endpoints
                .iter()
                .map(|(name, listener)| ControllerEndpoint {
                    unknown_tags: Default::default(),
                    name: name.clone(),
                    host: listener.host.clone(),
                    port: listener.port,
                    security_protocol: listener.security_protocol,
                })
                .collect(),
            features: self
                .features
                .iter()
                .map(|(name, range)| ControllerFeature {
                    unknown_tags: Default::default(),
                    name: name.clone(),
                    min_supported_version: range.min,
                    max_supported_version: range.max,
                })
                .collect(),
        }
    }
}
