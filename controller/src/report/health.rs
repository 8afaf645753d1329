//! The few figures that monitoring polls again and again.

use std::collections::BTreeSet;

use metadata_core::record::ZkMigrationState;
use migration::{Authority, State};
use serde::{Deserialize, Serialize};

use crate::process::Controller;
use crate::quorum::why_nobody_leads;

const IN_DOUBT: &str = "another controller may be active in ZooKeeper, so no broker is served until that is settled";

const UNCOPIED: &str = "the copy is not finished, and until then the brokers may have no controller: see `status`";

/// The health of a controller, in figures that cost the same however large the cluster is. A status contains more, but
/// needs a look through the whole image.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct HealthReport {
    /// Why this controller can't do its part now, or, on the leader, which broker does not work with it, or which
    /// settings differ; `None` while all is well. Waiting for a broker or an operator is not such a reason, while the
    /// brokers have a controller.
    pub unfit: Option<String>,
    /// The driver's state, as Kafka spells it.
    pub driver_state: String,
    /// The quorum's leader, as far as this controller knows.
    pub leader: Option<i32>,
    /// The quorum's epoch, also while there is no leader.
    pub epoch: i32,
    /// End of the log (exclusive).
    pub log_end_offset: i64,
    /// Up to which offset ZooKeeper has the log (exclusive), as far as this controller knows.
    pub zookeeper_end_offset: Option<i64>,
    /// How many records ZooKeeper is behind, once everything is copied and while its position is known.
    pub lag_records: Option<i64>,
    /// Seconds that this process has spent in full syncs of ZooKeeper.
    pub sync_seconds: f64,
}

impl Controller {
    /// A short health report.
    pub fn health(&self) -> HealthReport {
        let quorum = self.log.quorum();
        let (log_end, sync) = (self.log.image().position(), self.chronicle.spent_in(State::SyncKRaftToZk));
        let lacks = self.lacks(&BTreeSet::new());
        // The values stay in `status`, because any client can read the health.
        let other_settings = (!self.setting_differences().is_empty())
            .then(|| "the brokers and the controllers don't have the same settings: see `status`".to_owned());
        let watch = self.watch();
        let status = watch.borrow();
        let inactive = self.why_sealed().or_else(|| why_nobody_leads(&quorum));
        let in_doubt = || (status.authority == Authority::InDoubt).then(|| IN_DOUBT.to_owned());
        // During the first requests to the brokers the migration is still at work, so a lack is not a fault. But a leader
        // that can't go on, or can't read `/brokers/ids`, elects no leaders for those brokers.
        let is_blind = status.leadership.is_some() && self.handle.brokers_in_zookeeper().borrow().is_none();
        let is_stalled = is_blind || status.reason.is_some();
        let lack = || lacks.into_iter().next().filter(|_| status.state == State::DualWrite || is_stalled);
        let uncopied = || {
            let may_hold_role = status.holds_role || is_blind && self.log.standing_order().is_some();
            (status.log_state == ZkMigrationState::PreMigration && may_hold_role).then(|| UNCOPIED.to_owned())
        };
        HealthReport {
            unfit: inactive
                .or_else(in_doubt)
                .or_else(|| self.restore_warning(&status))
                .or_else(uncopied)
                .or_else(lack)
                .or(other_settings),
            driver_state: status.state.to_string(),
            leader: quorum.leader.map(|leader| leader.0),
            epoch: quorum.epoch.0,
            log_end_offset: log_end.end_offset.0,
            zookeeper_end_offset: status.zookeeper_at.map(|position| position.end_offset.0),
            lag_records: status.lag_records(),
            sync_seconds: sync.as_secs_f64(),
        }
    }
}
