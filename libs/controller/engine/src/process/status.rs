//! Gathers the status of a running controller.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use broker_registry::ClaimReadiness;
use control_protocol::roll::RollObstacle;
use control_protocol::{
    BrokerModes, BrokerReport, ClaimReport, ControllerReport, GateReport, HealthReport, MirrorReport, ProgramBuild,
    ServedReport, StatusReport, SyncedReport, UnreadyReport,
};
use data_directory::hand_over::HandOverRecord;
use diagnostics::{NextStep, OperatorAction, list_repair_steps};
use metadata_core::id::{NodeId, TimestampMs};
use metadata_core::leadership::StoreFence;
use metadata_core::message_code::MessageCode;
use metadata_core::record::ZkMigrationState;
use migration::gate::GateStatus;
use migration::propagate::TopicCreationError;
use migration::{DriverState, LeaderAuthority, MigrationStatus, WaitReasons};
use store_kraft::QuorumSeal;
use tokio::time::Instant;
use znodes::project::ImageProjector;

use super::Controller;
use crate::compare::projection_context;
use crate::quorum::{describe_seal, explain_missing_leader, report_quorum};
use crate::report::health::{IN_DOUBT, ServiceFacts};
use crate::report::served_brokers::{list_serving_obstacles, report_served_brokers};
use crate::report::{add_held_back, report_copy};
use crate::settings::list_controller_differences;
use crate::takeover::TakeoverOutcome;
use crate::takeover_order::StoredOrder;

impl Controller {
    /// The age of the first record that ZooKeeper lacks, in milliseconds: 0 if it lacks none, `None` if that is not
    /// known.
    async fn measure_lag_ms(&self, status: &MigrationStatus) -> Option<i64> {
        let first_missing_offset = match status.lag_records()? {
            0 => return Some(0),
            _ => status.store_position?.end_offset,
        };
        let appended_at = self.log.read(first_missing_offset, 1).await.ok()?.first()?.timestamp;
        Some(age_ms(appended_at, SystemTime::now()))
    }

    /// What the operator must know if ZooKeeper went back in time. Only the leader's knowledge is current.
    pub(super) fn restore_warning(&self, status: &MigrationStatus) -> Option<String> {
        if status.leadership.is_some() && self.store.is_restored() {
            Some(store_zk::RestoredZooKeeper.to_string())
        } else {
            None
        }
    }

    /// The present status of this controller.
    pub async fn read_status(&self) -> StatusReport {
        let status = self.watch().borrow().clone();
        let lag_ms = self.measure_lag_ms(&status).await;
        let image = self.log.image();
        let end = image.position();
        let quorum = self.log.quorum();
        let leads = quorum.leader == Some(self.data_dir.node_id);

        let claim = status.claimed.and_then(|claimed| match claimed.leadership.fence {
            StoreFence::ZooKeeper(zk) => Some(ClaimReport {
                zk_epoch: zk.epoch.0,
                zk_version: zk.epoch_zk_version.0,
                kraft_epoch: claimed.leadership.kraft.epoch.0,
            }),
            _ => None,
        });
        let restore_warning = self.restore_warning(&status);
        // Only the leader writes, and knows about ZooKeeper.
        let gate = leads.then(|| gate_report(self.gate()));

        let report = StatusReport {
            driver_state: Some(status.state),
            migration_state: image.zk_migration_state(),
            reason: self
                .why_sealed()
                .or(status.reason.as_ref().map(ToString::to_string))
                .or_else(|| explain_missing_leader(&quorum)),
            remedies: match self.log.seal() {
                Some(QuorumSeal::HandOverBegun) => vec![
                    NextStep::by(OperatorAction::HandOver, "finish the hand-over"),
                    NextStep::by(OperatorAction::CallOffHandOver, "or call it off"),
                ],
                _ if status.awaits_takeover() => vec![NextStep::by(OperatorAction::TakeOver, "order the takeover")],
                _ if restore_warning.is_some() => list_repair_steps().into(),
                _ => Vec::new(),
            },
            decision: status.decision.map(|decision| decision.to_string()),
            warnings: self
                .add_own_warnings(restore_warning.into_iter().chain(status.warnings.iter().cloned()).collect()),
            warning_codes: self.list_warning_codes(&status),
            since_ms: Some(self.chronicle.since_ms()),
            waiting_ms: status.waiting.as_ref().map(|waiting| millis(waiting.since.elapsed())),
            next_attempt_ms: status
                .waiting
                .as_ref()
                .and_then(|waiting| waiting.next_attempt)
                .map(|at| millis(at.saturating_duration_since(Instant::now()))),
            finalized: image.zk_migration_state() == ZkMigrationState::PostMigration,
            finalized_in_ms: status.finalizes_at.map(|at| millis(at.saturating_duration_since(Instant::now()))),
            attempt: status.attempt,
            cluster_id: self.data_dir.cluster_id.clone(),
            node_id: self.data_dir.node_id.0,
            data_dir: self.data_dir.path.display().to_string(),
            process: Some(std::process::id()),
            build: Some(ProgramBuild::own().clone()),
            zookeeper: self.settings.names_zookeeper().then(|| self.connector.describe()),
            metadata_version: image.features().metadata_version().map(|version| version.to_string()),
            log_end_offset: end.end_offset.0,
            log_epoch: end.epoch.0,
            lag_records: status.lag_records(),
            lag_ms,
            claim,
            dual_write_records: status.dual_write.records,
            gate,
            unrepresentable: Vec::new(),
            unrepresentable_count: 0,
            held_back: Vec::new(),
            held_back_count: 0,
            ignored_requests: self.tool_requests.reports(),
            client_requests: self.client_requests.read(),
            foreign_writes: self.store.foreign_writes(),
            hold_given_up: self.log.hold_given_up(),
            copy: report_copy(
                &status,
                self.measured.times(),
                self.store.last_import(),
                self.chronicle.spent_in(DriverState::ZkMigration).as_secs_f64(),
            ),
            sync: status
                .sync
                .as_ref()
                .map(|sync| SyncedReport::of(sync, self.chronicle.spent_in(DriverState::SyncKRaftToZk).as_secs_f64())),
            topics: image.topics().len() as u64,
            partitions: image.topics().partition_count() as u64,
            brokers: report_brokers(&status),
            direction: self.ledger.read().unwrap_or_default().direction(),
            sealed: self.log.is_sealed(),
            modes: BrokerModes::of(&image),
            taking_over: !self.is_proved(),
            on_trial: StoredOrder::is_on_trial(&*self.log),
            waits_for_brokers: self.why_sealed().is_none() && waits_only_for_brokers(&status),
            served: self.served(),
            relayed_brokers: self.list_relayed_brokers(),
            unready: report_unready_brokers(&status),
            unserved_brokers: status.unserved.iter().map(|id| id.0).collect(),
            controllers: report_controllers(&status),
            quorum: Some(report_quorum(&quorum, end.end_offset.0)),
            mirrors: self.list_mirrors().into_iter().map(MirrorReport::from).collect(),
        };

        // The rest is reported only while this controller knows how much of the log ZooKeeper has.
        if report.lag_records.is_none() {
            return report;
        }
        let mut unrepresentable = ImageProjector::new(&image, &projection_context(&self.settings)).unrepresentable();
        unrepresentable.extend(self.store.oversized_entities());
        let mut report = report.with_unrepresentable(&unrepresentable);
        add_held_back(&mut report, &self.store.held_back());
        report
    }

    /// Why no controller is active on a sealed log; `None` if one may be.
    pub(super) fn why_sealed(&self) -> Option<String> {
        // The only member of a quorum records a rollback in its directory, not in the log.
        let seal = if self.rollback_context.has_begun() { QuorumSeal::RollbackBegun } else { self.log.seal()? };
        let is_taken_back =
            || HandOverRecord::read(&self.data_dir.path).ok().flatten().is_some_and(|record| record.taken_back);
        describe_seal(seal, seal == QuorumSeal::HandedOver && is_taken_back())
    }

    /// Whether this controller is the leader of the quorum.
    pub fn leads(&self) -> bool {
        self.log.quorum().leader == Some(self.data_dir.node_id)
    }

    /// Whether this controller's log says that the migration is finalized.
    pub fn is_finalized(&self) -> bool {
        self.log.image().zk_migration_state() == ZkMigrationState::PostMigration
    }

    /// Whether this controller's file has a `zookeeper.connect`.
    pub fn names_zookeeper(&self) -> bool {
        self.settings.names_zookeeper()
    }

    /// A short health report.
    pub fn health(&self) -> HealthReport {
        let quorum = self.log.quorum();
        let log_end = self.log.image().position();
        let sync = self.chronicle.spent_in(DriverState::SyncKRaftToZk);
        let lacks = Vec::from_iter(self.list_unserved_brokers(&BTreeSet::new()).iter().map(ToString::to_string));
        // The values that differ are shown only by `status`, because anyone can read the health report.
        let other_settings = if self.setting_differences().is_empty() {
            None
        } else {
            Some("the brokers and the controllers don't have the same settings".to_owned())
        };

        let watch = self.watch();
        let status = watch.borrow();
        let inactive = self.why_sealed().or_else(|| explain_missing_leader(&quorum));
        let in_doubt = if status.authority == LeaderAuthority::InDoubt { Some(IN_DOUBT.to_owned()) } else { None };

        let service = ServiceFacts {
            state: status.state,
            is_copied: status.log_state != ZkMigrationState::PreMigration,
            is_held_up: status.reason.is_some(),
            cannot_read_broker_ids: status.leadership.is_some() && self.handle.watch_live_brokers().borrow().is_none(),
            holds_role: status.holds_role,
            has_order: self.log.standing_order().is_some(),
        };

        HealthReport {
            unfit: inactive
                .or(in_doubt)
                .or_else(|| self.restore_warning(&status))
                .or_else(|| service.why_unserved(lacks))
                .or(other_settings),
            driver_state: status.state,
            leader: quorum.leader.map(|leader| leader.0),
            epoch: quorum.epoch.0,
            log_end_offset: log_end.end_offset.0,
            zookeeper_end_offset: status.store_position.map(|position| position.end_offset.0),
            lag_records: status.lag_records(),
            sync_seconds: sync.as_secs_f64(),
        }
    }

    /// How the live brokers in ZooKeeper mode are served; `None` if this controller does not lead, before everything is
    /// copied, and while it is unknown which brokers are alive.
    pub fn served(&self) -> Option<Vec<ServedReport>> {
        self.watch().borrow().leadership?;
        let service = self.service()?;
        let end = self.log.image().position().end_offset;
        Some(report_served_brokers(&service.evidence()?, self.data_dir.node_id, end, Instant::now()))
    }

    fn list_relayed_brokers(&self) -> BTreeSet<i32> {
        let mut brokers = self.service().and_then(|service| service.evidence()).unwrap_or_default();
        brokers.retain(|_, broker| broker.observed_requests.is_some_and(|seen| seen.is_relayed(self.data_dir.node_id)));
        brokers.into_keys().map(|id| id.0).collect()
    }

    /// An obstacle for each piece of evidence that a live broker in ZooKeeper mode has not yet given that it works with
    /// this controller. The brokers in `without` are skipped. Empty if no broker can depend on this controller, because
    /// it serves none, or because the migration is not between the copy and the finalization.
    pub(super) fn list_unserved_brokers(&self, without: &BTreeSet<NodeId>) -> Vec<RollObstacle> {
        if !self.rules.serves || self.log.image().zk_migration_state() != ZkMigrationState::Migration {
            return Vec::new();
        }
        list_serving_obstacles(self.served().as_deref(), without)
    }

    /// The settings that differ between this controller and the brokers or the other controllers, as of the last
    /// comparison. No broker is asked.
    pub(super) fn setting_differences(&self) -> Vec<String> {
        let mut differences = Vec::new();
        if let Some(settings) = &self.settings_check {
            differences.extend(settings.differences());
        }
        differences.extend(list_controller_differences(&*self.log));
        differences
    }

    fn takeover_outcome(&self) -> Option<TakeoverOutcome> {
        self.takeover.as_ref()?.borrow().clone()
    }

    fn list_warning_codes(&self, status: &MigrationStatus) -> Vec<String> {
        let mut codes = Vec::new();
        if self.restore_warning(status).is_some() {
            codes.push(MessageCode::ZookeeperRestored.to_string());
        }
        if self.log.quorum().leader != Some(self.data_dir.node_id) {
            return codes;
        }
        if let Some(TopicCreationError::TopicsUnknown { broker, .. } | TopicCreationError::BrokerAbsent(broker)) =
            self.handle.deleted_topics().find_creation_blocker()
        {
            codes.push(MessageCode::TopicCreationBlocked.about(broker));
        }
        if let Some(TakeoverOutcome::RollbackFailed { codes: of_rollback, .. }) = self.takeover_outcome() {
            codes.extend(of_rollback);
        }
        codes
    }

    /// Adds to `warnings` the settings that differ, and whatever blocks a restart, the creation of topics or the end of
    /// a takeover. A difference that is already in `warnings` is not repeated. That can happen because the driver also
    /// reports differences between controllers during dual-write.
    pub(super) fn add_own_warnings(&self, mut warnings: Vec<String>) -> Vec<String> {
        // The driver advises to remove the ZooKeeper settings, without knowing whether there are any.
        if !self.settings.names_zookeeper() {
            warnings.clear();
        }
        let mut differences = self.setting_differences();
        differences.retain(|difference| !warnings.iter().any(|warning| warning.contains(difference)));
        warnings.extend(differences);

        if let Some(settings) = &self.settings_check {
            warnings.extend(settings.objections());
        }
        warnings.extend(self.list_restart_blockers(self.accepted()).iter().map(ToString::to_string));
        warnings.extend(self.describe_unreadable_data());

        if self.log.quorum().leader == Some(self.data_dir.node_id) {
            let blocker = self.handle.deleted_topics().find_creation_blocker();
            warnings.extend(blocker.map(|blocker| format!("no topic can be created: {blocker}")));
            if let Some(TakeoverOutcome::RollbackFailed { why, .. }) = self.takeover_outcome() {
                warnings
                    .push(format!("can't give the controller role back to the brokers; retrying: {}", why.join("; ")));
            }
        }
        warnings
    }

    /// What this controller has stored and can't read. None of it is needed to serve the brokers.
    fn describe_unreadable_data(&self) -> Vec<String> {
        let in_quorum = [self.ledger.read().err(), StoredOrder::check_readable(&*self.log).err()];
        let mut warnings = Vec::from_iter(in_quorum.into_iter().flatten().map(|failure| format!("{failure:#}")));
        warnings.extend(self.client_requests.describe_unreadable_file());
        if let Some(observers) = &self.observers {
            warnings.extend(observers.restarts.describe_unreadable_files());
        }
        warnings
    }
}

fn report_brokers(status: &MigrationStatus) -> Vec<BrokerReport> {
    let mut reports = Vec::new();
    for (id, broker) in &status.brokers {
        reports.push(BrokerReport {
            id: id.0,
            endpoints: broker.endpoints.iter().map(|(name, at)| (name.clone(), at.to_string())).collect(),
            rack: broker.rack.clone(),
            malformed: broker.malformed.clone(),
        });
    }
    reports
}

fn report_controllers(status: &MigrationStatus) -> Vec<ControllerReport> {
    let mut reports = Vec::new();
    for (id, announcement) in &status.voters {
        let announcement = announcement.as_ref();
        let fingerprint = announcement.and_then(|announced| announced.zookeeper_fingerprint);
        reports.push(ControllerReport {
            id: id.0,
            migration_enabled: announcement.map(|announced| announced.migration_enabled),
            metadata_versions: announcement.map(|announced| announced.metadata_versions.to_string()),
            zookeeper_fingerprint: fingerprint.map(|fingerprint| fingerprint.to_string()),
        });
    }
    reports
}

fn waits_only_for_brokers(status: &MigrationStatus) -> bool {
    let Some(assessment) = &status.assessment else { return false };
    let ClaimReadiness::Waiting(brokers) = &assessment.readiness else { return false };
    status.reason == WaitReasons::of(brokers.iter().map(ToString::to_string))
}

/// Every broker that keeps the migration waiting or has warnings, by id. Only the leader knows about all brokers.
fn report_unready_brokers(status: &MigrationStatus) -> Vec<UnreadyReport> {
    if status.leadership.is_none() {
        return Vec::new();
    }
    let Some(assessment) = &status.assessment else { return Vec::new() };

    let unready_or_warned =
        assessment.brokers.iter().filter(|broker| !broker.unready.is_empty() || !broker.warnings.is_empty());
    unready_or_warned
        .map(|broker| UnreadyReport {
            id: broker.facts.id.0,
            registered: broker.facts.registered.map(|registered| registered.epoch.0),
            fenced: broker.facts.registered.map(|registered| registered.fenced),
            replicas: broker.replicas,
            reasons: broker.unready.iter().map(ToString::to_string).collect(),
            warnings: broker.warnings.iter().map(ToString::to_string).collect(),
        })
        .collect()
}

fn gate_report(gate: GateStatus) -> GateReport {
    GateReport {
        lag_records_max: gate.budget.lag_records_max,
        lag_ms_max: gate.budget.lag_ms_max,
        closed_ms: gate.closed_ms,
        waiting: gate.waiting,
        waited: gate.waited,
        timed_out: gate.timed_out,
        zookeeper_blocking_kraft_ms: gate.zookeeper_blocking_kraft_ms,
    }
}

fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

fn age_ms(timestamp: TimestampMs, now: SystemTime) -> i64 {
    TimestampMs::from(now).0.saturating_sub(timestamp.0).max(0)
}

#[cfg(test)]
mod tests {
    use std::time::UNIX_EPOCH;

    use super::*;

    #[test]
    fn a_record_is_as_old_as_the_time_since_it_was_written() {
        let now = UNIX_EPOCH + Duration::from_millis(86_400_000);
        assert_eq!(age_ms(TimestampMs(86_399_950), now), 50);
        assert_eq!(age_ms(TimestampMs(0), now), 86_400_000);
        assert_eq!(age_ms(TimestampMs(86_400_001), now), 0, "clocks differ");
    }
}
