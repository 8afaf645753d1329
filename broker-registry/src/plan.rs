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
    /// The offset of its record, for another process or another session.
    Next,
    /// This one. Either it has it already, because the same process changed its registration, or it uses that epoch
    /// itself: a broker without migration settings takes the transaction that created its znode as its epoch, and sends
    /// it when it fetches. A leader that knows a different one does not let it into the ISR (KIP-903).
    Known(BrokerEpoch),
}

/// A change of one broker's registration.
#[derive(Debug, Clone, PartialEq, Eq)]
#[doc(hidden)]
pub enum RegistrationChange {
    /// It is registered; fenced, unless it keeps its epoch and is unfenced.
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
/// | broker | in the log | then |
/// | --- | --- | --- |
/// | in `/brokers/ids` | not, or of another znode | registered as a migrating ZooKeeper broker, and unfenced |
/// | in `/brokers/ids`, says something else | of this znode | registered again with the same epoch |
/// | in `/brokers/ids`, and may not be registered | of a znode, unfenced | fenced |
/// | in `/brokers/ids`, and may not be registered | not | kept out |
/// | not in `/brokers/ids` | of a znode, unfenced | fenced |
/// | asked, and may be registered | not, or another process | registered, fenced |
/// | asked, and has sent heartbeats | not: it was unregistered | nothing, until it asks again |
/// | asked, says something else | this process | registered again with the same epoch |
/// | heartbeats: caught up, or wants to be fenced | this process | unfenced, or fenced |
/// | heartbeats: caught up, but in ZooKeeper mode and not in `/brokers/ids` | this process, fenced | nothing |
/// | heartbeats: wants to shut down | this process, unfenced | in controlled shutdown |
/// | may shut down ([`ShutdownProgress::MayStop`](crate::ShutdownProgress)) | this process, unfenced | fenced |
/// | its session ended | by itself, unfenced | fenced |
/// | KRaft broker whose id is in `/brokers/ids` | by itself, unfenced | fenced |
///
/// Nothing is written before the log has a metadata version, and nothing because of `/brokers/ids` unless a migration
/// is under way. A registration that a broker asked for is never replaced because of its znode. While `/brokers/ids`
/// can't be read, no broker counts as new or as gone. An entry that can't be parsed changes nothing. Leaders are not
/// moved here, but a new run of a broker is only registered once the previous one is fenced and has lost its partitions
/// ([`RegistrySettings::elects_leaders`](crate::RegistrySettings::elects_leaders)).
///
/// A broker that has gone back from KRaft mode is registered by its znode again once its own registration is fenced and
/// its session has expired, if that is how brokers are registered ([`RegistrationMethod::Presence`]).
///
/// Applied to its own result it plans nothing more, except for a broker that is both registered and already caught up,
/// and for one whose previous run it has just fenced.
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
        let by_itself =
            view.registered_by_itself(id).is_some_and(|registered| !has_reverted_to_zookeeper(id, registered, view));
        if by_itself || view.sessions.live(id).is_some() {
            self_registered::plan(id, view, &mut planned);
        } else {
            znode_registered::plan(id, view, &mut planned);
        }
    }
    let changes = planned.changes.into_iter().filter_map(|change| restart::retire_previous_run(change, view));
    RegistrationPlan { changes: changes.collect(), ..planned }
}

/// Whether a broker was in KRaft mode and now runs without migration settings, so that it never sends a request. The znode
/// alone does not show that, because after an outage of ZooKeeper it may be left from before the restart into KRaft mode.
fn has_reverted_to_zookeeper(id: NodeId, registered: &BrokerRegistration, view: &ClusterView<'_>) -> bool {
    let was_in_kraft_mode = registered.fenced && !registered.is_migrating_zk_broker && view.sessions.has_expired(id);
    was_in_kraft_mode && view.settings.register_by == RegistrationMethod::Presence && view.present(id).is_some()
}

/// Whether brokers in ZooKeeper mode are registered at all.
fn registers_zookeeper_brokers(view: &ClusterView<'_>) -> bool {
    let state = view.image.zk_migration_state();
    view.takes_part(state)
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
                let registration = BrokerRegistration { epoch, ..registration.clone() };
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
