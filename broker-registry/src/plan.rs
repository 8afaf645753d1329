//! Which registrations the active controller writes, as a pure function of what is known.

use std::collections::BTreeSet;
use std::fmt;

use metadata_core::id::{BrokerEpoch, NodeId, Offset};
use metadata_core::image::BrokerRegistration;
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::{
    BrokerRegistrationChangeRecord, FenceBrokerRecord, MetadataRecord, UnfenceBrokerRecord, VersionedRecord,
    ZkMigrationState, record_version,
};

use crate::reasons::UnreadyBroker;
use crate::settings::RegistrationMethod;
use crate::view::ClusterView;

mod restart;
mod self_registered;
mod znode_registered;

/// The epoch that a registration gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[doc(hidden)]
pub enum RegistrationEpoch {
    /// The offset of the registration's record. A new process or a new session gets this.
    Next,
    /// The given epoch, in one of two cases:
    /// - the same process has changed its registration, and keeps its epoch;
    /// - the broker has no migration settings, so it uses the czxid of its znode as its epoch, and sends that in its
    ///   Fetch requests. A leader that knows a different epoch would not let it into the ISR (KIP-903).
    Known(BrokerEpoch),
}

/// A change of one broker's registration.
#[derive(Debug, Clone, PartialEq, Eq)]
#[doc(hidden)]
pub enum RegistrationChange {
    /// The broker is registered. It starts out fenced, unless it keeps its epoch and was unfenced before.
    Register {
        /// The registration without its epoch.
        registration: BrokerRegistration,
        /// The epoch.
        epoch: RegistrationEpoch,
        /// Whether it is unfenced immediately afterwards, because it sends no heartbeats.
        unfence: bool,
    },
    /// It is fenced.
    Fence(BrokerEpoch),
    /// It is unfenced.
    Unfence(BrokerEpoch),
    /// It begins a controlled shutdown.
    ControlledShutdown(BrokerEpoch),
}

/// Why a registration changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[doc(hidden)]
pub enum ChangeReason {
    /// Its znode exists, but it is not registered.
    Appeared,
    /// Its znode was created again.
    Restarted,
    /// The content of its znode changed.
    Changed,
    /// Its znode is gone.
    Vanished,
    /// Its znode exists, but it is fenced.
    Returned,
    /// It sent a registration request.
    RegistrationRequested,
    /// It asked to be fenced.
    WantsFence,
    /// It has caught up with the log, and asked to be unfenced.
    CaughtUp,
    /// It asked to shut down.
    WantsShutdown,
    /// It is shutting down, and leads no partitions.
    ShutsDown,
    /// Its session ended.
    Expired,
    /// A broker in ZooKeeper mode with its id is alive.
    Duplicate,
    /// It may no longer be registered; the report says why.
    Unfit,
}

impl fmt::Display for ChangeReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = match self {
            Self::Appeared => "it is in /brokers/ids",
            Self::Restarted => "its entry in /brokers/ids was created again",
            Self::Changed => "its registration has changed",
            Self::Vanished => "its entry in /brokers/ids is gone",
            Self::Returned => "it is in /brokers/ids again",
            Self::RegistrationRequested => "it sent a registration request",
            Self::WantsFence => "it asked to be fenced",
            Self::CaughtUp => "it has caught up with the log",
            Self::WantsShutdown => "it asked to shut down",
            Self::ShutsDown => "it is shutting down and leads no partitions",
            Self::Expired => "its session ended",
            Self::Duplicate => "a broker with its id is alive in /brokers/ids",
            Self::Unfit => "it may no longer be registered",
        };
        f.write_str(text)
    }
}

/// A change of one broker's registration, and its reason.
#[derive(Debug, Clone, PartialEq, Eq)]
#[doc(hidden)]
pub struct PlannedChange {
    /// The broker's id.
    pub id: NodeId,
    /// The change.
    pub change: RegistrationChange,
    /// Why it is made.
    pub reason: ChangeReason,
}

/// What has to be written, and which brokers are kept out.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[doc(hidden)]
pub struct RegistrationPlan {
    /// At most one for each broker, in the order of their ids.
    pub changes: Vec<PlannedChange>,
    /// Brokers that are present but kept out of the log, or fenced in it, with every reason, in the order of their ids.
    pub kept_out: Vec<UnreadyBroker>,
}

/// Decides what the active controller writes about brokers.
///
/// | the broker | its registration in the log | result |
/// | --- | --- | --- |
/// | is in `/brokers/ids` | none, or from an earlier znode | registered as a migrating ZooKeeper broker, and unfenced |
/// | is in `/brokers/ids`, and its znode has changed | from this znode | registered again with the same epoch |
/// | is in `/brokers/ids`, and may not be registered | from a znode, unfenced | fenced |
/// | is in `/brokers/ids`, and may not be registered | none | kept out |
/// | is not in `/brokers/ids` | from a znode, unfenced | fenced |
/// | has sent a request, and may be registered | none, or for another process | registered, fenced |
/// | has sent a request and heartbeats | none, because it was unregistered | nothing, until it asks again |
/// | has sent a request that differs from the log | for this process | registered again with the same epoch |
/// | has caught up, or asks to be fenced | for this process | unfenced, or fenced |
/// | has caught up, but is in ZooKeeper mode and not in `/brokers/ids` | for this process, fenced | nothing |
/// | asks to shut down | for this process, unfenced | in controlled shutdown |
/// | may shut down ([`ShutdownProgress::MayStop`](crate::ShutdownProgress)) | for this process, unfenced | fenced |
/// | has lost its session | from its own request, unfenced | fenced |
/// | is a KRaft broker whose id is in `/brokers/ids` | from its own request, unfenced | fenced |
///
/// Nothing is written before the log has a metadata version, and nothing because of `/brokers/ids` unless a migration
/// is under way. A registration that a broker asked for is never replaced because of its znode. While `/brokers/ids`
/// can't be read, no broker counts as new or as gone. An entry that can't be parsed changes nothing. Leaders are not
/// moved here, but a new run of a broker is only registered once the previous one is fenced and has lost its partitions
/// ([`RegistrySettings::elects_leaders`](crate::RegistrySettings::elects_leaders)).
///
/// With [`RegistrationMethod::Presence`], a broker that has gone back from KRaft mode to ZooKeeper mode is registered
/// from its znode again, once its KRaft registration is fenced and its session has expired.
///
/// Once the changes are applied, a second call plans nothing more. The exceptions are a broker that has just been
/// registered and has already caught up, and a broker whose previous run has just been fenced.
#[doc(hidden)]
pub fn plan_registrations(view: &ClusterView<'_>) -> RegistrationPlan {
    let mut planned = RegistrationPlan::default();
    if view.image.features().metadata_version().is_none() {
        return planned;
    }

    let watched = view.watched.into_iter().flat_map(|brokers| brokers.keys().copied());
    let registered = view.image.cluster().brokers().map(|(id, _)| id);
    let ids: BTreeSet<NodeId> = watched.chain(registered).chain(view.sessions.ids()).collect();
    for id in ids {
        let is_self_registered =
            view.registered_by_itself(id).is_some_and(|registered| !has_reverted_to_zookeeper(id, registered, view));
        if is_self_registered || view.sessions.live(id).is_some() {
            self_registered::plan(id, view, &mut planned);
        } else {
            znode_registered::plan(id, view, &mut planned);
        }
    }

    let changes = planned.changes.into_iter().filter_map(|change| restart::retire_previous_run(change, view));
    RegistrationPlan { changes: changes.collect(), ..planned }
}

/// Whether a broker was in KRaft mode and now runs in ZooKeeper mode without migration settings, so that it will never
/// send a registration request. Its znode alone does not prove that, because after an outage of ZooKeeper the znode may
/// be left over from before the restart into KRaft mode.
fn has_reverted_to_zookeeper(id: NodeId, registered: &BrokerRegistration, view: &ClusterView<'_>) -> bool {
    let was_in_kraft_mode = registered.fenced && !registered.is_migrating_zk_broker && view.sessions.has_expired(id);
    was_in_kraft_mode && view.settings.register_by == RegistrationMethod::Presence && view.present(id).is_some()
}

/// Whether brokers in ZooKeeper mode are registered at all.
fn registers_zookeeper_brokers(view: &ClusterView<'_>) -> bool {
    let state = view.image.zk_migration_state();
    view.takes_part_in_migration(state)
        && view.metadata_version().supports_zk_migration_state()
        && matches!(state, ZkMigrationState::PreMigration | ZkMigrationState::Migration)
}

impl PlannedChange {
    /// The number of records that this change takes.
    pub fn len(&self) -> usize {
        match &self.change {
            RegistrationChange::Register { unfence: true, .. } => 2,
            _ => 1,
        }
    }

    /// Always false: every change takes at least one record.
    pub fn is_empty(&self) -> bool {
        false
    }

    /// The records of this change. The first one is written at `base` (inclusive), which becomes the epoch of a new
    /// registration.
    fn records(&self, base: Offset, version: MetadataVersion) -> Vec<MetadataRecord> {
        let id = self.id;
        match &self.change {
            RegistrationChange::Register { registration, epoch, unfence } => {
                let epoch = match epoch {
                    RegistrationEpoch::Next => BrokerEpoch(base.0),
                    RegistrationEpoch::Known(epoch) => *epoch,
                };
                let mut registration = registration.clone();
                registration.epoch = epoch;
                let record = registration.to_record(id, version.register_broker_record_version());
                let mut records = vec![record.into()];
                if *unfence {
                    records.push(build_fencing_record(id, epoch, false, version));
                }
                records
            }
            RegistrationChange::Fence(epoch) => vec![build_fencing_record(id, *epoch, true, version)],
            RegistrationChange::Unfence(epoch) => vec![build_fencing_record(id, *epoch, false, version)],
            RegistrationChange::ControlledShutdown(epoch) => vec![
                BrokerRegistrationChangeRecord {
                    broker_id: id,
                    broker_epoch: *epoch,
                    in_controlled_shutdown: 1,
                    ..Default::default()
                }
                .into(),
            ],
        }
    }
}

fn build_fencing_record(id: NodeId, epoch: BrokerEpoch, fence: bool, version: MetadataVersion) -> MetadataRecord {
    if version.supports_broker_registration_change() {
        // Kafka's `BrokerRegistrationFencingChange`: 1 fences the broker, and -1 unfences it.
        let fenced = if fence { 1 } else { -1 };
        return BrokerRegistrationChangeRecord { broker_id: id, broker_epoch: epoch, fenced, ..Default::default() }
            .into();
    }
    if fence {
        FenceBrokerRecord { id, epoch, ..Default::default() }.into()
    } else {
        UnfenceBrokerRecord { id, epoch, ..Default::default() }.into()
    }
}

/// The records of these changes, as one append whose first record is written at `base` (inclusive). Kafka writes the
/// same for a broker that registers and sends its first heartbeat (`ClusterControlManager`).
#[doc(hidden)]
pub fn records(changes: &[PlannedChange], base: Offset, version: MetadataVersion) -> Vec<VersionedRecord> {
    let mut records = Vec::new();
    for change in changes {
        let next = base.plus(i64::try_from(records.len()).unwrap_or(i64::MAX));
        records.extend(change.records(next, version).into_iter().map(|record| {
            let version = record_version(&record, version);
            VersionedRecord::new(record, version)
        }));
    }
    records
}
