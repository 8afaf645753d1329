//! Plans the changes for a broker that never registers itself, from its znode in `/brokers/ids`.

use std::collections::BTreeMap;

use metadata_core::brokers::{BrokerIncarnation, BrokerPresence};
use metadata_core::id::{BrokerEpoch, NodeId};
use metadata_core::image::{BrokerRegistration, FeatureRange};
use metadata_core::metadata_version::MetadataVersion;

use super::{
    ChangeReason, PlannedChange, RegistrationChange, RegistrationEpoch, RegistrationPlan, registers_zookeeper_brokers,
};
use crate::facts::BrokerRecordFacts;
use crate::incarnation::watched_incarnation;
use crate::obstacles::{convert_listeners, find_registration_obstacles};
use crate::reasons::UnreadyBroker;
use crate::view::ClusterView;

pub(super) fn plan(id: NodeId, view: &ClusterView<'_>, planned: &mut RegistrationPlan) {
    let Some(watched) = view.watched else { return };
    if !registers_zookeeper_brokers(view) {
        return;
    }

    let registered = view.registered(id);
    let fence = |reason| {
        let unfenced = registered.filter(|registration| !registration.fenced)?;
        Some(PlannedChange { id, change: RegistrationChange::Fence(unfenced.epoch), reason })
    };
    let Some(presence) = watched.get(&id) else {
        planned.changes.extend(fence(ChangeReason::Vanished));
        return;
    };

    let reasons = find_registration_obstacles(id, presence, view);
    if !reasons.is_empty() {
        // A broker whose znode can't be parsed may still be working, so don't take its partitions away by fencing it.
        if presence.malformed.is_none() {
            planned.changes.extend(fence(ChangeReason::Unfit));
        }
        planned.kept_out.extend(reasons.into_iter().map(|reason| UnreadyBroker { id, reason }));
        return;
    }

    let Some(wanted) = registration_from_znode(id, presence, view) else { return };
    let znode_epoch = RegistrationEpoch::Known(wanted.epoch);
    let changed = match registered {
        None => Some((register_and_unfence(wanted, znode_epoch), ChangeReason::Appeared)),
        Some(previous) if previous.incarnation_id != wanted.incarnation_id => {
            Some((register_and_unfence(wanted, znode_epoch), ChangeReason::Restarted))
        }
        Some(previous) if !has_same_content(previous, &wanted) => {
            let mut wanted = wanted;
            wanted.fenced = previous.fenced;
            wanted.in_controlled_shutdown = previous.in_controlled_shutdown;
            Some((register_and_unfence(wanted, RegistrationEpoch::Known(previous.epoch)), ChangeReason::Changed))
        }
        Some(previous) if previous.fenced => {
            Some((RegistrationChange::Unfence(previous.epoch), ChangeReason::Returned))
        }
        Some(_) => None,
    };
    planned.changes.extend(changed.map(|(change, reason)| PlannedChange { id, change, reason }));
}

/// Registers the broker and unfences it at once, because it sends no heartbeats. Its znode shows that it is alive.
fn register_and_unfence(registration: BrokerRegistration, epoch: RegistrationEpoch) -> RegistrationChange {
    let unfence = registration.fenced;
    RegistrationChange::Register { registration, epoch, unfence }
}

/// The registration that corresponds to the broker's znode; `None` if `presence` is not from a znode, or has a listener
/// that a registration can't hold.
fn registration_from_znode(
    id: NodeId,
    presence: &BrokerPresence,
    view: &ClusterView<'_>,
) -> Option<BrokerRegistration> {
    let BrokerIncarnation::Znode { czxid } = presence.incarnation else { return None };
    let metadata_versions = BrokerRecordFacts::gather(id, view).metadata_versions;
    let features = metadata_versions.map(|known| {
        let range = FeatureRange { min: known.value.min(), max: known.value.max() };
        (MetadataVersion::FEATURE_NAME.to_owned(), range)
    });
    let mut registration = BrokerRegistration::new(BrokerEpoch(czxid), watched_incarnation(czxid));
    registration.endpoints = convert_listeners(presence).ok()?.into_iter().collect();
    registration.features = features.into_iter().collect::<BTreeMap<_, _>>();
    registration.rack.clone_from(&presence.rack);
    registration.is_migrating_zk_broker = true;
    Some(registration)
}

fn has_same_content(one: &BrokerRegistration, other: &BrokerRegistration) -> bool {
    let has_same_addresses = one.endpoints == other.endpoints && one.rack == other.rack;
    has_same_addresses && one.features == other.features && one.is_migrating_zk_broker == other.is_migrating_zk_broker
}
