//! A new run of a broker inherits nothing from the previous one.
//!
//! Kafka does not sync messages to disk, so after a power cut a broker may lack the end of its logs. If it stayed the
//! leader, its followers would truncate what it has lost. So a restart counts as a failure followed by a start, even if
//! no controller saw the broker gone (`KafkaController.processBrokerChange`, "bounced brokers").
//!
//! | the previous run in the log | what is written for the new run |
//! | --- | --- |
//! | unfenced | nothing yet: the previous run is fenced first |
//! | fenced, and the copy is under way, so its partitions are not in the log yet | nothing yet |
//! | fenced, and still a leader, or in the ISR of a partition with a leader | nothing yet: the next elections remove it |
//! | fenced, and at most in the last ISR of partitions without a leader | the new run is registered |

use metadata_core::record::ZkMigrationState;

use super::{PlannedChange, RegistrationChange};
use crate::view::ClusterView;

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
    let has_partitions = tally.leader_count(planned.id) + tally.in_sync_count(planned.id) > 0;
    if is_copying || has_partitions {
        return None;
    }
    Some(planned)
}
