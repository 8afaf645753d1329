//! Puts a migration together, and refuses a combination that can't work.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use metadata_core::brokers::{AssignedReplicas, BrokerIds, BrokerPresence};
use metadata_core::controllers::{ControllerAnnouncement, ControllerWatch};
use metadata_core::id::NodeId;
use metadata_core::log::MetadataLog;
use metadata_core::metadata_version::MetadataVersionRange;
use metadata_core::projection::StoreProjection;
use metadata_core::store::MetadataStore;

use crate::finalization::FinalizationCheck;
use crate::propagate::BrokerChannel;
use crate::{FixedVoters, Migration, MigrationHandle, MigrationOptions, MigrationPorts};

/// Why a migration can't be built. Nothing has been read or written.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SetupError {
    /// The named store does not support a full sync, which must follow every copy.
    #[error("the store `{0}` does not support full syncs, which follow the copy: implement `StoreWriter::full_sync`")]
    NoFullSync(&'static str),
    /// The voters were not given.
    #[error("the voters of the quorum are not known: call `sole_voter` or `voters`")]
    NoVoters,
    /// The caller did not specify whether there are brokers.
    #[error("it is not known which brokers there are: call `brokers` or `without_brokers`")]
    BrokersUnknown,
    /// Brokers register in the named store but are not watched, so a claim could leave them without a controller
    /// unnoticed.
    #[error("brokers register in the store `{0}`, and a claim would leave them without a controller: call `brokers`")]
    BrokersUnwatched(&'static str),
    /// Brokers without migration settings are to be taken over, but there is no channel to send them metadata.
    #[error("`relay_endpoints` takes brokers over, which needs a way to reach them: call `channel`")]
    NoChannel,
}

enum BrokerView {
    Unknown,
    Absent,
    Watched(Box<dyn BrokerIds>, Arc<dyn AssignedReplicas>),
}

/// The parts of a [`Migration`]. It needs the voters, and either a view of the brokers or [`Self::without_brokers`].
#[must_use]
pub struct MigrationBuilder {
    options: MigrationOptions,
    log: Arc<dyn MetadataLog>,
    store: Arc<dyn MetadataStore>,
    projection: Arc<dyn StoreProjection>,
    voters: Option<Box<dyn ControllerWatch>>,
    brokers: BrokerView,
    channel: Option<Arc<dyn BrokerChannel>>,
    finalization_check: Option<Arc<dyn FinalizationCheck>>,
}

impl Migration {
    /// Begins a migration of the metadata in `store` into `log`. The crate's documentation has an example.
    pub fn builder<S>(options: MigrationOptions, log: Arc<dyn MetadataLog>, store: Arc<S>) -> MigrationBuilder
    where
        S: MetadataStore + StoreProjection + 'static,
    {
        MigrationBuilder::new(options, log, Arc::<S>::clone(&store), store)
    }
}

impl MigrationBuilder {
    /// Like [`Migration::builder`], for a store that is compared with the log by a separate object, `projection`.
    pub fn new(
        options: MigrationOptions,
        log: Arc<dyn MetadataLog>,
        store: Arc<dyn MetadataStore>,
        projection: Arc<dyn StoreProjection>,
    ) -> Self {
        let brokers = BrokerView::Unknown;
        Self { options, log, store, projection, voters: None, brokers, channel: None, finalization_check: None }
    }

    /// The voters of the quorum, and what they announce. Nothing is claimed until all of them are ready.
    pub fn voters(self, voters: Box<dyn ControllerWatch>) -> Self {
        Self { voters: Some(voters), ..self }
    }

    /// The quorum has one voter: this process, whose node id is `id`.
    pub fn sole_voter(self, id: NodeId) -> Self {
        let announcement = ControllerAnnouncement {
            migration_enabled: self.options.migration_enable,
            metadata_versions: MetadataVersionRange::production(),
            zookeeper_fingerprint: self.options.zookeeper_fingerprint,
            zookeeper_reachable: None,
            settings: Default::default(),
        };
        self.voters(Box::new(FixedVoters::sole(id, announcement)))
    }

    /// The brokers that are alive, and those that have replicas. The claim waits for them as [`MigrationOptions::service`] says; by
    /// default any broker prevents it, because it would be left without a controller.
    pub fn brokers(self, alive: Box<dyn BrokerIds>, assigned: Arc<dyn AssignedReplicas>) -> Self {
        Self { brokers: BrokerView::Watched(alive, assigned), ..self }
    }

    /// Declares that no running broker depends on the store, so the claim waits for none, whichever brokers the topics
    /// name. The finalization still waits for those brokers, unless you set
    /// [`despite_brokers`](crate::finalization::FinalizeOptions::despite_brokers).
    pub fn without_brokers(self) -> Self {
        Self { brokers: BrokerView::Absent, ..self }
    }

    /// Sends metadata to brokers in ZooKeeper mode. Without a channel they learn of no election.
    #[doc(hidden)]
    pub fn channel(self, channel: Option<Arc<dyn BrokerChannel>>) -> Self {
        Self { channel, ..self }
    }

    /// Adds the application's own conditions for the finalization.
    #[doc(hidden)]
    pub fn finalization_check(self, finalization_check: Option<Arc<dyn FinalizationCheck>>) -> Self {
        Self { finalization_check, ..self }
    }

    /// The migration, which does nothing until [`Migration::run`], and a handle on it.
    ///
    /// # Errors
    /// See [`SetupError`].
    pub fn build(self) -> Result<(Migration, MigrationHandle), SetupError> {
        self.build_with(|ports| ports)
    }

    /// As [`Self::build`], after `wrap` has replaced ports, for example to trace them.
    ///
    /// # Errors
    /// See [`SetupError`].
    #[doc(hidden)]
    pub fn build_with(
        self,
        wrap: impl FnOnce(MigrationPorts) -> MigrationPorts,
    ) -> Result<(Migration, MigrationHandle), SetupError> {
        let Self { options, log, store, projection, voters, brokers, channel, finalization_check } = self;
        let capability = store.capability();
        if !capability.full_sync {
            return Err(SetupError::NoFullSync(capability.name));
        }
        if !options.relay_endpoints.is_empty() && channel.is_none() {
            return Err(SetupError::NoChannel);
        }

        let controllers = voters.ok_or(SetupError::NoVoters)?;
        let (broker_ids, assigned_replicas): (Box<dyn BrokerIds>, Arc<dyn AssignedReplicas>) = match brokers {
            BrokerView::Unknown => return Err(SetupError::BrokersUnknown),
            BrokerView::Absent if capability.has_brokers => return Err(SetupError::BrokersUnwatched(capability.name)),
            BrokerView::Absent => (Box::new(NoBrokers::default()), Arc::new(NoBrokers::default())),
            BrokerView::Watched(alive, assigned) => (alive, assigned),
        };

        let ports = MigrationPorts {
            log,
            store,
            projection,
            controllers,
            broker_ids,
            assigned_replicas,
            channel,
            finalization_check,
        };
        Ok(Migration::new(wrap(ports), options))
    }
}

/// Stands in for the brokers when none depends on the store: reports an empty list once, and never a change.
#[derive(Default)]
struct NoBrokers {
    has_reported: bool,
}

#[async_trait]
impl BrokerIds for NoBrokers {
    async fn next_brokers(&mut self) -> metadata_core::error::Result<BTreeMap<NodeId, BrokerPresence>> {
        if self.has_reported {
            std::future::pending::<()>().await;
        }
        self.has_reported = true;
        Ok(BTreeMap::new())
    }
}

#[async_trait]
impl AssignedReplicas for NoBrokers {
    async fn count_assigned_replicas(&self) -> metadata_core::error::Result<BTreeMap<NodeId, u64>> {
        Ok(BTreeMap::new())
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::contract::{MemLog, MemStore};
    use metadata_core::image::ListenerEndpoint;
    use metadata_core::store::StoreCapability;

    use super::*;

    #[test]
    fn what_cannot_work_is_refused() {
        let plain = StoreCapability::new("etcd");
        let complete = |builder: MigrationBuilder| builder.sole_voter(NodeId(1)).without_brokers();
        let taking_over = |mut builder: MigrationBuilder| {
            let endpoint = ListenerEndpoint { host: "c1".to_owned(), port: 9092, security_protocol: 0 };
            builder.options.relay_endpoints.insert("PLAINTEXT".to_owned(), endpoint);
            complete(builder)
        };
        let rows: [(_, &dyn Fn(MigrationBuilder) -> MigrationBuilder, _); 6] = [
            (plain.clone(), &complete, None),
            (plain.clone().with_full_sync(false), &complete, Some(SetupError::NoFullSync("etcd"))),
            (plain.clone().with_brokers(true), &complete, Some(SetupError::BrokersUnwatched("etcd"))),
            (plain.clone(), &taking_over, Some(SetupError::NoChannel)),
            (plain.clone(), &MigrationBuilder::without_brokers, Some(SetupError::NoVoters)),
            (plain, &|builder| builder.sole_voter(NodeId(1)), Some(SetupError::BrokersUnknown)),
        ];
        for (capability, add_parts, expected) in rows {
            let store = Arc::new(MemStore::new().declaring(capability));
            let builder = Migration::builder(MigrationOptions::new("cluster"), Arc::new(MemLog::new()), store);
            assert_eq!(add_parts(builder).build().err(), expected);
        }
    }
}
