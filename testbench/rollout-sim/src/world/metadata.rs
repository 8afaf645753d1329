//! What our controllers would report of the world. The image is made up; the rules that read it are the real ones.

use control_protocol::roll::{DualWriteState, RollDirection, RollObstacle, RollPlace, RollQuestion, RollReport};
use control_protocol::verdict::AwaitedEvidence;
use control_protocol::{BrokerModes, MemberReport, QuorumReport, ServedReport, StatusReport};
use diagnostics::Failure;
use metadata_core::id::{BrokerEpoch, NodeId, PartitionId, Position, TimestampMs, TopicId};
use metadata_core::image::{MetadataDelta, MetadataImage};
use metadata_core::record::{MetadataRecord, PartitionRecord, RegisterBrokerRecord, TopicRecord, ZkMigrationState};
use metadata_core::uuid::Uuid;
use restart_control::roll::report_roll;
use tokio::time::Instant;

use super::{LogPhase, ProcessMode, SimWorld, fail_fixably};

impl LogPhase {
    fn to_state(self) -> ZkMigrationState {
        match self {
            Self::Waiting => ZkMigrationState::PreMigration,
            Self::InCharge => ZkMigrationState::Migration,
            Self::Finalized | Self::HandedOver => ZkMigrationState::PostMigration,
        }
    }
}

impl SimWorld {
    /// The brokers, and one partition that has a replica on each.
    pub(crate) fn build_image(&self) -> Result<MetadataImage, Failure> {
        if self.quorum.phase == LogPhase::Waiting {
            return Ok(MetadataImage::empty());
        }
        let topic_id = TopicId(Uuid::from_u64_pair(1, 1));
        let replicas: Vec<_> =
            self.brokers.iter().filter(|(_, broker)| broker.has_replicas).map(|(id, _)| NodeId(*id)).collect();
        let isr: Vec<_> = replicas.iter().copied().filter(|id| self.brokers[&id.0].is_in_sync()).collect();
        let mut records: Vec<MetadataRecord> = vec![
            self.quorum.phase.to_state().to_record().into(),
            TopicRecord { name: "orders".to_owned(), topic_id, ..Default::default() }.into(),
            PartitionRecord {
                topic_id,
                partition_id: PartitionId(0),
                leader: isr.first().copied().unwrap_or(NodeId::NONE),
                replicas,
                isr,
                ..Default::default()
            }
            .into(),
        ];
        for (id, registration) in self.brokers.iter().filter_map(|(id, broker)| Some((*id, broker.registration?))) {
            records.push(
                RegisterBrokerRecord {
                    broker_id: NodeId(id),
                    broker_epoch: BrokerEpoch(registration.process.number),
                    is_migrating_zk_broker: registration.process.mode != ProcessMode::Kraft,
                    fenced: registration.heard.is_none(),
                    ..Default::default()
                }
                .into(),
            );
        }
        let mut last = self.last_image.borrow_mut();
        if last.0 != records {
            let mut delta = MetadataDelta::new(&MetadataImage::empty());
            for record in &records {
                delta.replay(record).map_err(Failure::from_error)?;
            }
            *last = (records, delta.apply(Position::START, TimestampMs(0)));
        }
        Ok(last.1.clone())
    }

    /// Begins a request to the leader: ends the permits that are over, and returns the image.
    pub(crate) fn reach_leader(&mut self) -> Result<MetadataImage, Failure> {
        if self.quorum.leader.is_none() {
            return Err(Failure::blocked("no controller leads").next("run the same command again"));
        }
        let image = self.build_image()?;
        let quorum = &mut self.quorum;
        quorum.ledger = quorum.ledger.clone().without_ended_permits(&image, &mut quorum.renewals, Instant::now());
        Ok(image)
    }

    pub(crate) fn assess_roll(&self, image: &MetadataImage, question: &RollQuestion) -> Result<RollReport, Failure> {
        let is_waiting = self.quorum.phase == LogPhase::Waiting;
        if is_waiting && question.direction == RollDirection::Forward {
            return Err(fail_fixably(RollObstacle::DualWriteStopped.to_string()));
        }
        let mut report = report_roll(image, self.list_in_zookeeper().into_iter().map(NodeId), question);
        report.direction = self.quorum.ledger.direction();
        if is_waiting {
            report.dual_write = DualWriteState::Stopped { reasons: Vec::new() };
        }
        for id in report.list(RollPlace::is_away) {
            let broker = &self.brokers[&id.0];
            if !broker.is_off && broker.process.is_none() {
                report.broker_mut(id).place = RollPlace::Down;
            }
        }
        for (id, holder) in self.quorum.ledger.holders() {
            report.broker_mut(id).permit_holder = Some(holder);
            report.clients.is_restarting = true;
            report.clients.awaited = vec![AwaitedEvidence::RestartEnd];
        }
        Ok(report)
    }

    pub(crate) fn report_status(&self, id: i32) -> Result<StatusReport, Failure> {
        let quorum = &self.quorum;
        let phase = quorum.machines[&id].log.map(|(_, phase)| phase).unwrap_or_default();
        let member = |id: &i32| MemberReport {
            id: *id,
            address: super::name_host(*id),
            voter: true,
            end_offset: None,
            lag_records: None,
            silent_ms: quorum.is_following(*id).then_some(0),
        };
        let leader = if quorum.is_following(id) { quorum.leader } else { None };
        Ok(StatusReport {
            migration_state: phase.to_state(),
            finalized: phase >= LogPhase::Finalized,
            log_end_offset: phase as i64,
            modes: BrokerModes::of(&self.build_image()?),
            direction: if quorum.has_log(id) { quorum.ledger.direction() } else { RollDirection::Forward },
            build: Some(quorum.machines[&id].build.name()),
            served: Some(
                self.list_in_zookeeper().into_iter().map(|id| ServedReport { id, ..ServedReport::default() }).collect(),
            ),
            relayed_brokers: self.list_relayed(),
            quorum: Some(QuorumReport {
                leader,
                epoch: 1,
                voter: true,
                majority: leader.is_some(),
                members: quorum.voters.iter().map(member).collect(),
            }),
            ..StatusReport::default()
        })
    }
}
