//! Everything that is known about the brokers at one moment, from both sources and the log.

use std::collections::BTreeMap;
use std::sync::Arc;

use metadata_core::brokers::BrokerPresence;
use metadata_core::id::NodeId;
use metadata_core::image::{BrokerRegistration, MetadataImage};
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::ZkMigrationState;

use crate::incarnation::watched_czxid;
use crate::registration::{RegistrationRequest, ResponseError};
use crate::sessions::{BrokerSessions, RefusedRequest};
use crate::settings::RegistrySettings;

/// Everything that is known about the brokers at one moment.
#[derive(Debug, Clone, Copy)]
pub struct ClusterView<'a> {
    /// The log's image: the registered brokers.
    pub image: &'a MetadataImage,
    /// The brokers in `/brokers/ids`; `None` while that can't be read.
    pub watched: Option<&'a BTreeMap<NodeId, BrokerPresence>>,
    /// The sessions of brokers that sent a registration request.
    pub sessions: &'a BrokerSessions,
    /// The settings of the rules.
    pub settings: &'a RegistrySettings,
}

/// A [`ClusterView`] without the sessions, for code that changes the sessions.
#[derive(Debug, Clone, Copy)]
pub struct ClusterContext<'a> {
    /// The log's image: the registered brokers.
    pub image: &'a MetadataImage,
    /// The brokers in `/brokers/ids`; `None` while that can't be read.
    pub watched: Option<&'a BTreeMap<NodeId, BrokerPresence>>,
    /// The settings of the rules.
    pub settings: &'a RegistrySettings,
}

impl<'a> ClusterContext<'a> {
    /// The full view, with these sessions.
    pub(crate) fn with_sessions(self, sessions: &'a BrokerSessions) -> ClusterView<'a> {
        let Self { image, watched, settings } = self;
        ClusterView { image, watched, sessions, settings }
    }
}

impl<'a> ClusterView<'a> {
    /// The log's metadata version, or the one that it will be started with.
    #[doc(hidden)]
    pub fn metadata_version(&self) -> MetadataVersion {
        self.image.features().metadata_version().unwrap_or(self.settings.metadata_version)
    }

    /// Whether this controller takes part in a migration whose log is in `state`. It needs
    /// `zookeeper.metadata.migration.enable` to begin a migration, but not to continue one.
    pub(crate) fn takes_part_in_migration(&self, state: ZkMigrationState) -> bool {
        self.settings.migration_enabled || state == ZkMigrationState::Migration
    }

    /// The broker's entry in `/brokers/ids`.
    #[doc(hidden)]
    pub fn present(&self, id: NodeId) -> Option<&'a BrokerPresence> {
        self.watched?.get(&id)
    }

    /// The broker's registration in the log.
    #[doc(hidden)]
    pub fn registered(&self, id: NodeId) -> Option<&'a Arc<BrokerRegistration>> {
        self.image.cluster().broker(id)
    }

    /// The broker's registration, if the broker requested it itself. Such a registration follows the broker's requests
    /// and heartbeats, and is not replaced because of its znode.
    pub(crate) fn registered_by_itself(&self, id: NodeId) -> Option<&'a Arc<BrokerRegistration>> {
        self.registered(id).filter(|registration| watched_czxid(registration.incarnation_id).is_none())
    }

    /// The broker's last request, if it was refused and really came from that broker: in ZooKeeper mode, without a
    /// valid session, and with the listeners of its entry in `/brokers/ids`. A request from another process with the
    /// same id must not count against the broker. That process may be a broker of another cluster, for example, which
    /// was configured with our controllers' addresses.
    pub(crate) fn genuine_refused_request(&self, id: NodeId) -> Option<&'a RefusedRequest> {
        let refused = self.sessions.refused(id)?;
        let is_other_process = refused.refusal.error() == ResponseError::DuplicateBrokerRegistration;
        let request = &refused.request;
        if !request.is_migrating_zk_broker || is_other_process || self.sessions.live(id).is_some() {
            return None;
        }
        if self.present(id).is_some_and(|presence| !has_same_listeners(request, presence)) {
            return None;
        }
        Some(refused)
    }

    /// Whether a KRaft broker with this id counts as live: it has a session, or it is registered, unfenced, and its
    /// session was not reported as expired.
    pub(crate) fn is_live_kraft_broker(&self, id: NodeId) -> bool {
        match self.sessions.live(id) {
            Some(session) => !session.request.is_migrating_zk_broker,
            None => {
                let Some(broker) = self.registered_by_itself(id) else { return false };
                !self.sessions.has_expired(id) && !broker.fenced && !broker.is_migrating_zk_broker
            }
        }
    }
}

/// Whether the request has the same listeners as this entry in `/brokers/ids`.
fn has_same_listeners(request: &RegistrationRequest, presence: &BrokerPresence) -> bool {
    request.listeners.iter().all(|(name, endpoint)| {
        presence.endpoints.get(name).is_some_and(|listener| {
            listener.host.as_deref() == Some(&endpoint.host) && listener.port == i32::from(endpoint.port)
        })
    })
}
