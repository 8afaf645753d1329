//! A new run of a broker inherits nothing from the previous one.
//!
//! Kafka does not sync messages to disk, so after a power cut a broker may lack the end of its logs. If it stayed the
//! leader, its followers would cut off what it has lost. So a restart counts as a failure followed by a start, even if
//! no controller saw the broker gone (`KafkaController.processBrokerChange`, "bounced brokers").
//!
//! | the previous run in the log | instead of registering the new run |
//! | --- | --- |
//! | unfenced | it is fenced |
//! | fenced, and the copy is under way, so its partitions are not in the log yet | nothing yet |
//! | fenced, and still a leader, or in sync with one | nothing yet: the next elections take it out |
//! | fenced, and at most in the last ISR of partitions without a leader | the new run is registered |

use metadata_core::brokers::BrokerIncarnation;
use metadata_core::id::NodeId;
use metadata_core::record::ZkMigrationState;

use super::{PlannedChange, RegistrationChange};
use crate::incarnation::watched_czxid;
use crate::view::ClusterView;

/// Whether the run of a broker that the log has registered is known to be over: its session has expired, or another run
/// has registered in ZooKeeper or asked to be registered here. Such a broker must not stay a leader or in sync, even if
/// its id is in `/brokers/ids`.
pub fn has_run_ended(id: NodeId, view: &ClusterView<'_>) -> bool {
    let Some(registered) = view.registered(id) else { return false };
    let has_another_process =
        view.sessions.live(id).is_some_and(|session| session.request.incarnation_id != registered.incarnation_id);
    let znode = view.present(id).filter(|presence| presence.malformed.is_none()).map(|presence| presence.incarnation);
    let has_another_znode = watched_czxid(registered.incarnation_id)
        .is_some_and(|czxid| znode.is_some_and(|znode| znode != BrokerIncarnation::Znode { czxid }));
    view.sessions.has_expired(id) || has_another_process || has_another_znode
}

/// Whether a broker is unfenced only because its session has not expired yet: the run that the log has registered has not
/// been heard under this leadership, or not since another run asked to be registered, and may have died long ago.
pub fn is_unheard(id: NodeId, view: &ClusterView<'_>) -> bool {
    let session = view.sessions.live(id).filter(|_| !view.sessions.is_challenged(id));
    let heard = session.map(|session| session.request.incarnation_id);
    view.registered_by_itself(id).is_some_and(|it| !it.fenced && heard != Some(it.incarnation_id))
}

/// The change to write now, by the table above.
pub(super) fn retire_previous_run(planned: PlannedChange, view: &ClusterView<'_>) -> Option<PlannedChange> {
    let previous = match (&planned.change, view.registered(planned.id)) {
        (RegistrationChange::Register { registration, .. }, Some(previous))
            if view.settings.elects_leaders && registration.incarnation_id != previous.incarnation_id =>
        {
            previous
        }
        _ => return Some(planned),
    };
    if !previous.fenced {
        return Some(PlannedChange { change: RegistrationChange::Fence(previous.epoch), ..planned });
    }
    let is_copying = view.settings.holds_role && view.image.zk_migration_state() == ZkMigrationState::PreMigration;
    let tally = view.image.topics().tally();
    let has_partitions = tally.led_by(planned.id) + tally.in_sync_on(planned.id) > 0;
    (!is_copying && !has_partitions).then_some(planned)
}
