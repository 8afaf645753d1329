//! What the runner needs from outside. Nothing in this crate depends on an implementation.

use std::sync::Arc;

use metadata_core::brokers::{AssignedReplicas, BrokerIds};
use metadata_core::controllers::ControllerWatch;
use metadata_core::log::MetadataLog;
use metadata_core::projection::StoreProjection;
use metadata_core::store::MetadataStore;

use crate::finalization::FinalizationCheck;
use crate::propagate::BrokerChannel;

/// The implementations that carry out the orders, as a [`MigrationBuilder`](crate::MigrationBuilder) has collected them.
#[non_exhaustive]
pub struct MigrationPorts {
    /// The metadata log: the truth.
    pub log: Arc<dyn MetadataLog>,
    /// The store that the cluster leaves, usually ZooKeeper: read for the rehearsal and the copy, and then kept in step.
    pub store: Arc<dyn MetadataStore>,
    /// That store again, for the comparison with the log before the migration is finalized.
    pub projection: Arc<dyn StoreProjection>,
    /// The voters of the quorum, and what they announce.
    pub controllers: Box<dyn ControllerWatch>,
    /// The brokers that are alive; with ZooKeeper, those in `/brokers/ids`.
    pub broker_ids: Box<dyn BrokerIds>,
    /// The brokers that have replicas.
    pub assigned_replicas: Arc<dyn AssignedReplicas>,
    /// The channel to brokers in ZooKeeper mode; `None` if nothing is sent to them, so that they learn of no elections.
    pub channel: Option<Arc<dyn BrokerChannel>>,
    /// More conditions for the finalization, if the application has any.
    pub finalization_check: Option<Arc<dyn FinalizationCheck>>,
}
