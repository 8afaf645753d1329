//! Plans the changes for a broker that registers itself, from its requests and heartbeats.

use metadata_core::id::{BrokerEpoch, NodeId};
use metadata_core::image::BrokerRegistration;
use metadata_core::metadata_version::MetadataVersion;

use super::{ChangeReason, PlannedChange, RegistrationChange, RegistrationEpoch, RegistrationPlan};
use crate::obstacles::find_registration_obstacles;
use crate::reasons::{UnreadyBroker, UnreadyReason};
use crate::registration::check_registration;
use crate::sessions::BrokerSession;
use crate::shutdown::ShutdownProgress;
use crate::view::ClusterView;

pub(super) fn plan(id: NodeId, view: &ClusterView<'_>, planned: &mut RegistrationPlan) {
    let registered = view.registered(id).map(AsRef::as_ref);
    let decided = match view.sessions.live(id) {
        Some(session) => decide_with_session(id, session, registered, view, planned),
        None => decide_without_session(id, registered, view),
    };
    planned.changes.extend(decided.map(|(change, reason)| PlannedChange { id, change, reason }));

    if let Some(presence) = view.present(id) {
        let reasons = find_registration_obstacles(id, presence, view).into_iter();
        planned.kept_out.extend(reasons.map(|reason| UnreadyBroker { id, reason }));
    }
}

/// The change to write for one broker, and its reason; `None` if nothing changes.
type RegistrationDecision = Option<(RegistrationChange, ChangeReason)>;

/// Whether two live brokers have the same id, this KRaft one and one in ZooKeeper mode.
fn is_duplicate(id: NodeId, registered: &BrokerRegistration, view: &ClusterView<'_>) -> bool {
    !registered.is_migrating_zk_broker && view.present(id).is_some()
}

/// Fences the broker, unless it is fenced already.
fn fence(registered: &BrokerRegistration, reason: ChangeReason) -> RegistrationDecision {
    if registered.fenced {
        return None;
    }
    Some((RegistrationChange::Fence(registered.epoch), reason))
}

fn decide_without_session(
    id: NodeId,
    registered: Option<&BrokerRegistration>,
    view: &ClusterView<'_>,
) -> RegistrationDecision {
    let registered = registered?;
    if is_duplicate(id, registered, view) {
        return fence(registered, ChangeReason::Duplicate);
    }
    // A broker counts as alive until its session expires, because this controller may only just have become active.
    if view.sessions.has_expired(id) { fence(registered, ChangeReason::Expired) } else { None }
}

fn decide_with_session(
    id: NodeId,
    session: &BrokerSession,
    registered: Option<&BrokerRegistration>,
    view: &ClusterView<'_>,
    planned: &mut RegistrationPlan,
) -> RegistrationDecision {
    let request = &session.request;
    let registered = match registered {
        Some(registered) if registered.incarnation_id == request.incarnation_id => registered,
        // It sent heartbeats, so it was registered, and has been unregistered since.
        None if session.heartbeat.is_some() => return None,
        previous_run => {
            // The request may have been valid when it was sent, and no longer be.
            return match check_registration(request, view) {
                Ok(()) => {
                    // The epoch is a placeholder, because the real one is the offset at which the record is written.
                    let registration = request.to_registration(BrokerEpoch(-1), true);
                    Some((register(registration, RegistrationEpoch::Next), ChangeReason::RegistrationRequested))
                }
                Err(refusal) => {
                    planned.kept_out.push(UnreadyBroker { id, reason: UnreadyReason::Refused(refusal) });
                    previous_run.and_then(|previous| fence(previous, ChangeReason::Unfit))
                }
            };
        }
    };

    if is_duplicate(id, registered, view) {
        return fence(registered, ChangeReason::Duplicate);
    }

    let mut wanted = request.to_registration(registered.epoch, registered.fenced);
    wanted.in_controlled_shutdown = registered.in_controlled_shutdown;
    wanted.cordoned_directories.clone_from(&registered.cordoned_directories);
    // Compare only what the log can hold. Otherwise a broker that reports more would be registered again and again.
    let record_version = view.metadata_version().register_broker_record_version();
    let wanted = BrokerRegistration::from(&wanted.to_record(id, record_version));
    if wanted != *registered && check_registration(request, view).is_ok() {
        return Some((register(wanted, RegistrationEpoch::Known(registered.epoch)), ChangeReason::Changed));
    }

    let (change, reason) = decide_from_heartbeat(session, registered, view.metadata_version())?;
    if reason == ChangeReason::CaughtUp && has_lost_zookeeper_session(id, registered, view) {
        return None;
    }
    Some((change, reason))
}

/// Whether a broker in ZooKeeper mode is known to have lost its ZooKeeper session, for example after a long pause. Such
/// a broker stays fenced, because it reads ZooKeeper while it handles LeaderAndIsr. If that read fails, it follows no
/// leader until the next election.
fn has_lost_zookeeper_session(id: NodeId, registered: &BrokerRegistration, view: &ClusterView<'_>) -> bool {
    registered.is_migrating_zk_broker && view.watched.is_some_and(|brokers| !brokers.contains_key(&id))
}

fn register(registration: BrokerRegistration, epoch: RegistrationEpoch) -> RegistrationChange {
    RegistrationChange::Register { registration, epoch, unfence: false }
}

/// The change that a heartbeat of this registration asks for (Kafka:
/// `BrokerHeartbeatManager.calculateNextBrokerState`).
fn decide_from_heartbeat(
    session: &BrokerSession,
    registered: &BrokerRegistration,
    version: MetadataVersion,
) -> RegistrationDecision {
    let heartbeat = session.heartbeat.filter(|heartbeat| heartbeat.epoch == registered.epoch)?;
    let epoch = registered.epoch;
    if heartbeat.want_shutdown {
        // Fence it as it leaves: clients are no longer sent there, and the next process with its id need not wait for
        // the session to end.
        let supports_controlled_shutdown = version >= MetadataVersion::V3_3_IV3;
        if session.shutdown_progress == Some(ShutdownProgress::MayStop) || !supports_controlled_shutdown {
            return fence(registered, ChangeReason::ShutsDown);
        }
        if registered.fenced || registered.in_controlled_shutdown {
            return None;
        }
        return Some((RegistrationChange::ControlledShutdown(epoch), ChangeReason::WantsShutdown));
    }
    if heartbeat.want_fence {
        return fence(registered, ChangeReason::WantsFence);
    }
    if registered.fenced && heartbeat.has_caught_up(registered) {
        return Some((RegistrationChange::Unfence(epoch), ChangeReason::CaughtUp));
    }
    None
}
