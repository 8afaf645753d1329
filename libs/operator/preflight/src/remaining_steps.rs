//! Checks what is left to do in a migration that is under way or over. It needs only the controllers' log, so it also
//! works once ZooKeeper is gone.

use checks::{AcceptedRisk, BrokerMode, CheckOccasion, ClusterFacts, FactSource, Finding, check, list_accepted_risks};
use control_protocol::roll::{RollPlace, RollQuestion};
use diagnostics::{AcceptedFindings, Code};
use metadata_core::image::MetadataImage;
use metadata_core::record::ZkMigrationState;
use restart_control::roll::report_roll;

/// What still matters once the migration is finalized: these concern the resulting cluster, not the migration.
const CODES_AFTER_FINALIZATION: [Code; 4] =
    [Code::BrokerAbsent, Code::PartitionOffline, Code::PartitionUnderReplicated, Code::SecretReadable];

/// What the metadata shows about the rest of a migration.
pub struct RemainingSteps {
    /// The findings, in order.
    pub findings: Vec<Finding>,
    /// What the operator has accepted.
    pub accepted: Vec<AcceptedRisk>,
}

/// Applies the rules that need only the metadata.
pub fn check_remaining_steps(image: &MetadataImage, accepted: AcceptedFindings) -> RemainingSteps {
    let mut facts = ClusterFacts { accepted, image: Some(image.clone()), ..ClusterFacts::default() };
    facts.controllers.metadata_version = image.metadata_version_or_lowest();
    facts.brokers.running = image.cluster().brokers().filter(|(_, broker)| !broker.fenced).map(|(id, _)| id).collect();

    let is_finalized = image.zk_migration_state() == ZkMigrationState::PostMigration;
    if !is_finalized {
        let remaining = report_roll(image, [], &RollQuestion::default()).list(RollPlace::is_remaining);
        let restarted = image.cluster().brokers().map(|(id, _)| id).filter(|id| !remaining.contains(id));
        facts.brokers.modes = restarted.map(|id| (id, BrokerMode::KRaft)).collect();
    }
    facts.gathered.extend([FactSource::Metadata, FactSource::Settings]);

    let mut findings = check(CheckOccasion::Report, &facts);
    if is_finalized {
        findings.retain(|finding| CODES_AFTER_FINALIZATION.contains(&finding.code));
    }
    RemainingSteps { findings, accepted: list_accepted_risks(&facts) }
}

#[cfg(test)]
mod tests {
    use metadata_core::id::{NodeId, PartitionId, Position, TimestampMs, TopicId};
    use metadata_core::image::MetadataDelta;
    use metadata_core::record::{MetadataRecord, PartitionRecord, RegisterBrokerRecord, TopicRecord};
    use metadata_core::uuid::Uuid;

    use super::*;

    /// Broker 1 runs in KRaft mode, 2 in ZooKeeper mode, and 3 in neither. Each has a topic of its own.
    fn image(state: ZkMigrationState) -> MetadataImage {
        let broker = |id, is_migrating_zk_broker, fenced| -> MetadataRecord {
            let broker_id = NodeId(id);
            RegisterBrokerRecord { broker_id, is_migrating_zk_broker, fenced, ..Default::default() }.into()
        };
        let mut delta = MetadataDelta::new(&MetadataImage::empty());
        delta.replay(&state.to_record().into()).unwrap();
        for record in [broker(1, false, false), broker(2, true, false), broker(3, true, true)] {
            delta.replay(&record).unwrap();
        }
        for id in 1..4 {
            let topic_id = TopicId(Uuid::from_u64_pair(1, id));
            let on = vec![NodeId(i32::try_from(id).unwrap())];
            let topic = TopicRecord { name: format!("t{id}"), topic_id, ..Default::default() };
            delta.replay(&topic.into()).unwrap();
            let isr = on.clone();
            delta
                .replay(
                    &PartitionRecord {
                        topic_id,
                        partition_id: PartitionId(0),
                        leader: on[0],
                        replicas: on,
                        isr,
                        ..Default::default()
                    }
                    .into(),
                )
                .unwrap();
        }
        delta.apply(Position::START, TimestampMs(0))
    }

    #[test]
    fn only_what_remains_is_told() {
        let told = |state| {
            let found = check_remaining_steps(&image(state), AcceptedFindings::default()).findings;
            found.iter().map(|finding| (finding.code, finding.subject.to_string())).collect::<Vec<_>>()
        };
        let under_way = told(ZkMigrationState::Migration);
        let expected = [(Code::BrokerAbsent, "broker 3"), (Code::TooFewReplicas, "topic t2")];
        assert_eq!(under_way, expected.map(|(code, thing)| (code, thing.to_owned())));
        assert_eq!(told(ZkMigrationState::PostMigration), under_way[..1]);
    }
}
