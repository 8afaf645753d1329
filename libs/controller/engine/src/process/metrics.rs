//! A controller's values for monitoring.

use std::net::IpAddr;
use std::sync::atomic::Ordering;
use std::time::SystemTime;

use control_protocol::record::{WATCH_KEY, WatchReport};
use metadata_core::id::TimestampMs;
use metadata_core::record::ZkMigrationState;
use migration::{MetadataType, NodeKind};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::Controller;
use crate::monitoring::{
    AgedAnswer, MemberReading, MetadataCensus, MetricFamily, MetricsReading, RaftRole, RateSample, RateWindow,
};
use crate::takeover_order::StoredOrder;

/// What decides whether a controller governs the brokers.
#[derive(Debug)]
struct ClusterRole {
    leads: bool,
    holds_role_in_zookeeper: bool,
    metadata_type: Option<MetadataType>,
    is_sealed: bool,
}

impl ClusterRole {
    /// Alerts expect one active controller among brokers and controllers together. Before the takeover that is a broker,
    /// and it is again after a rollback. On a sealed log no controller serves brokers.
    fn is_active_controller(&self) -> bool {
        let needs_no_zookeeper = self.metadata_type == Some(MetadataType::KRaft);
        let governs_brokers = self.holds_role_in_zookeeper || needs_no_zookeeper;
        self.leads && !self.is_sealed && governs_brokers
    }
}

/// Reads a controller's metrics, and keeps the samples from which rates are calculated.
#[derive(Debug)]
pub(super) struct MetricsReader {
    started: Instant,
    rates: Mutex<RateWindow>,
}

impl MetricsReader {
    /// A reader with a first sample.
    pub(super) fn new(controller: &Controller) -> Self {
        let reader = Self { started: Instant::now(), rates: Mutex::default() };
        reader.sample(controller);
        reader
    }

    /// Records the present totals.
    pub(super) fn sample(&self, controller: &Controller) {
        // Locked first, so that concurrent samples stay in order.
        let mut rates = self.rates.lock();
        rates.observe(self.started.elapsed(), controller.rate_sample());
    }

    /// The present metrics. A hand-over waits until `client` has seen the finalization.
    pub(super) fn scrape(&self, controller: &Controller, client: IpAddr) -> Vec<MetricFamily> {
        let rates = self.rates.lock().clone();
        let reading = controller.read_metrics(&rates);
        let is_finalized = reading.migration_state == ZkMigrationState::PostMigration.code();
        controller.scrapers.record(client, is_finalized, Instant::now());
        reading.families()
    }
}

impl Controller {
    /// The totals so far, from which rates are calculated.
    fn rate_sample(&self) -> RateSample {
        let log_end = self.log.extent().end_offset.0;
        RateSample { leads: self.watch().borrow().leadership.is_some(), log_end, commits: self.log.commits() }
    }

    /// The present values. This goes through every partition.
    fn read_metrics(&self, rates: &RateWindow) -> MetricsReading {
        let quorum = self.log.quorum();
        let status = self.watch().borrow().clone();
        let image = self.log.image();
        let copied =
            matches!(image.zk_migration_state(), ZkMigrationState::Migration | ZkMigrationState::PostMigration);

        let leads = quorum.leader == Some(self.data_dir.node_id);
        let role = if !quorum.is_voter() {
            RaftRole::Observer
        } else if leads {
            RaftRole::Leader
        } else if quorum.leader.is_some() {
            RaftRole::Follower
        } else {
            RaftRole::Unattached
        };

        let log_end = image.position().end_offset.0;
        let served = self.served();
        let lacking = served.iter().flatten().filter(|broker| !broker.lacks.is_empty()).count();
        let others = quorum.members.iter().filter(|member| member.id != self.data_dir.node_id);

        let metadata_type =
            if log_end > 0 { Some(MetadataType::of(NodeKind::Controller, image.zk_migration_state())) } else { None };
        let cluster_role = ClusterRole {
            leads: status.leadership.is_some(),
            holds_role_in_zookeeper: status.holds_role,
            metadata_type,
            is_sealed: self.why_sealed().is_some(),
        };
        let census = copied.then(|| MetadataCensus::of(&image));

        let watched = self.read_watch_report().unwrap_or_default();
        let now_ms = TimestampMs::from(SystemTime::now()).0;
        let is_finalized = image.zk_migration_state() == ZkMigrationState::PostMigration;
        let rollback_would_work = if is_finalized { None } else { watched.rollback_would_work };

        // Only the leader knows these.
        let mut unready_brokers = None;
        let mut unserved_brokers = None;
        let mut held_back = None;
        if leads {
            if let Some(assessment) = &status.assessment {
                unready_brokers = Some(assessment.brokers.iter().filter(|broker| !broker.unready.is_empty()).count());
            }
            unserved_brokers = Some(status.unserved.len() + lacking);
            held_back = Some(self.gate().waiting);
        }

        MetricsReading {
            is_active: cluster_role.is_active_controller(),
            role,
            leader: quorum.leader.map(|leader| leader.0),
            epoch: quorum.epoch.0,
            voted_for: quorum.voted_for.map(|id| id.0),
            log_end,
            append_rate: rates.append_rate(),
            fetch_rate: rates.fetch_rate(),
            commit_latency: rates.commit_latency(),
            migration_state: image.zk_migration_state().code(),
            metadata_type: metadata_type.map(MetadataType::code),
            on_trial: StoredOrder::is_on_trial(&*self.log),
            driver_state: status.state.to_string(),
            census,
            lag_records: status.lag_records(),
            full_syncs: self.measured.full_syncs(),
            deltas: self.measured.deltas(),
            waiting: status.waiting.as_ref().map(|waiting| waiting.since.elapsed()).unwrap_or_default(),
            unready_brokers,
            unserved_brokers,
            unanswered: served.iter().flatten().filter_map(|broker| Some((broker.id, broker.unanswered_ms?))).collect(),
            held_back,
            foreign_writes: self.store.foreign_writes(),
            unclean_elections: self.write_locks.unclean_elections.load(Ordering::Relaxed),
            members: others
                .map(|member| MemberReading {
                    id: member.id.0,
                    lag_records: member.end_offset.map(|end| (log_end - end.0).max(0)),
                    silent: member.silent,
                })
                .collect(),
            clients_harmed: watched.clients_harmed.map(|answer| AgedAnswer::of(answer, now_ms)),
            rollback_would_work: rollback_would_work.map(|answer| AgedAnswer::of(answer, now_ms)),
        }
    }

    /// An entry that can't be read gives no metrics, which the alerts treat like an answer that is too old.
    fn read_watch_report(&self) -> Option<WatchReport> {
        serde_json::from_slice(&self.log.read_record_entry(WATCH_KEY)?).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_leader_is_the_active_controller_only_while_no_broker_can_be() {
        use MetadataType::{Dual, KRaft, ZooKeeper};
        for (when, holds_role_in_zookeeper, metadata_type, is_sealed, expected) in [
            ("with an empty log", false, None, false, false),
            ("before the takeover", false, Some(ZooKeeper), false, false),
            ("during the copy", true, Some(ZooKeeper), false, true),
            ("after the takeover", true, Some(Dual), false, true),
            ("after a broker has taken the role", false, Some(Dual), false, false),
            ("after a trial or a rollback", true, Some(Dual), true, false),
            ("after the finalization", false, Some(KRaft), false, true),
        ] {
            let leader = ClusterRole { leads: true, holds_role_in_zookeeper, metadata_type, is_sealed };
            assert_eq!(leader.is_active_controller(), expected, "{when}");
            assert!(!ClusterRole { leads: false, ..leader }.is_active_controller(), "{when}");
        }
    }
}
