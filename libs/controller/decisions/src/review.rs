//! The two questions that a decision leaves to the writer: where new partitions go, and whether an item of a request may
//! be written.

use std::collections::BTreeSet;

use kafka_common::{ApiError, KafkaError};
use metadata_core::hooks::{PlacementRequest, Placer as _, StripedPlacer, UsableBroker, Veto};
use metadata_core::id::NodeId;
use metadata_core::placement::check_broker_counts;
use metadata_core::record::MetadataRecord;

/// The most bytes of a veto's reason that a client gets. Older versions of the protocol can't encode a long text at all.
const REASON_BYTES_MAX: usize = 1000;

/// Answers those questions, at once.
pub trait DecisionReview {
    /// The replicas of each new partition. There are enough `brokers` for them.
    ///
    /// # Errors
    /// The topic is refused with this error.
    fn place(&self, topic: &PlacementRequest, brokers: &[UsableBroker]) -> Result<Vec<Vec<NodeId>>, ApiError>;

    /// Checks the records of one item of a request, such as a topic.
    ///
    /// # Errors
    /// That item is refused with this error.
    fn admit(&self, records: &[MetadataRecord]) -> Result<(), ApiError>;
}

/// Places with the default placer, and admits everything.
#[derive(Debug, Clone, Copy)]
pub struct NoReview;

impl DecisionReview for NoReview {
    fn place(&self, topic: &PlacementRequest, brokers: &[UsableBroker]) -> Result<Vec<Vec<NodeId>>, ApiError> {
        StripedPlacer::new().place(topic, brokers).map_err(|veto| policy_violation(&veto))
    }

    fn admit(&self, _: &[MetadataRecord]) -> Result<(), ApiError> {
        Ok(())
    }
}

/// What a client gets for a veto.
pub fn policy_violation(veto: &Veto) -> ApiError {
    let reason = veto.reason();
    let beginning = reason.get(..reason.floor_char_boundary(REASON_BYTES_MAX)).unwrap_or_default();
    ApiError::new(KafkaError::PolicyViolation, beginning)
}

/// Has `review` place the partitions, if that is possible at all.
///
/// # Errors
/// INVALID_REPLICATION_FACTOR: there are too few brokers, or all are fenced. Otherwise the error of `review`.
pub(crate) fn place(
    review: &dyn DecisionReview,
    topic: &PlacementRequest,
    brokers: &[UsableBroker],
) -> Result<Vec<Vec<NodeId>>, ApiError> {
    let fenced = brokers.iter().filter(|broker| broker.is_fenced()).count();
    check_broker_counts(topic.replicas(), brokers.len() - fenced, fenced)?;
    review.place(topic, brokers)
}

/// Checks a placer's answer. `brokers` is sorted by id.
///
/// # Errors
/// What is wrong with it.
pub fn check_placement(
    topic: &PlacementRequest,
    brokers: &[UsableBroker],
    placed: &[Vec<NodeId>],
) -> Result<(), String> {
    if placed.len() != topic.partitions() {
        return Err(format!("it has {} partitions instead of {}", placed.len(), topic.partitions()));
    }
    for (number, replicas) in (topic.first_partition()..).zip(placed) {
        if replicas.len() != topic.replicas() {
            return Err(format!("partition {number} has {} replicas instead of {}", replicas.len(), topic.replicas()));
        }
        let mut seen = BTreeSet::new();
        let mut has_leader = false;
        for id in replicas {
            let found = brokers.binary_search_by_key(id, UsableBroker::id).ok().and_then(|index| brokers.get(index));
            let Some(broker) = found else {
                return Err(format!("partition {number} is on broker {id}, which is not usable"));
            };
            if !seen.insert(id) {
                return Err(format!("partition {number} is on broker {id} twice"));
            }
            has_leader |= !broker.is_fenced();
        }
        if !has_leader {
            return Err(format!("partition {number} is only on fenced brokers"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use metadata_core::metadata_version::{MetadataVersion, MetadataVersionRange};
    use metadata_core::record::{FeatureLevelRecord, ZkMigrationState};

    use super::*;
    use crate::ControllerResult;
    use crate::create_partitions::{NewPartitions, create_partitions};
    use crate::create_topics::{NewTopic, create_topics};
    use crate::delete_topics::delete_topics;
    use crate::elections::ClusterFitness;
    use crate::features::{FeatureUpdate, UpgradeType, update};
    use crate::testkit::{TOPIC, broker, ids, image};

    #[test]
    fn a_placement_has_the_requested_size_and_only_usable_brokers() {
        let brokers = [1, 2, 3, 4].map(|id| UsableBroker::new(NodeId(id), None).with_fenced(id > 2));
        let topic = PlacementRequest::new("orders", TOPIC, 5..7, 2);
        let table: [(&[&[i32]], Option<&str>); 9] = [
            (&[&[1, 2], &[3, 1]], None),
            (&[], Some("it has 0 partitions instead of 2")),
            (&[&[1, 2], &[1, 2], &[1, 2]], Some("it has 3 partitions instead of 2")),
            (&[&[1, 2], &[]], Some("partition 6 has 0 replicas instead of 2")),
            (&[&[1, 2, 3], &[1, 2]], Some("partition 5 has 3 replicas instead of 2")),
            (&[&[1, 1], &[1, 2]], Some("partition 5 is on broker 1 twice")),
            (&[&[1, 3000], &[1, 2]], Some("partition 5 is on broker 3000, which is not usable")),
            (&[&[1, 2], &[-1, 2]], Some("partition 6 is on broker -1, which is not usable")),
            (&[&[1, 2], &[3, 4]], Some("partition 6 is only on fenced brokers")),
        ];
        for (placed, expected) in table {
            let placed: Vec<_> = placed.iter().map(|replicas| ids(replicas)).collect();
            assert_eq!(check_placement(&topic, &brokers, &placed).err().as_deref(), expected, "{placed:?}");
        }
    }

    struct RefuseAll;

    impl DecisionReview for RefuseAll {
        fn place(&self, topic: &PlacementRequest, brokers: &[UsableBroker]) -> Result<Vec<Vec<NodeId>>, ApiError> {
            NoReview.place(topic, brokers)
        }

        fn admit(&self, _: &[MetadataRecord]) -> Result<(), ApiError> {
            Err(KafkaError::PolicyViolation.into())
        }
    }

    fn assert_refused<A>(decided: ControllerResult<Vec<Result<A, ApiError>>>) {
        assert_eq!(decided.records, []);
        let errors: Vec<_> = decided.answer.into_iter().map(Result::err).collect();
        assert_eq!(errors, [Some(KafkaError::PolicyViolation.into())]);
    }

    #[test]
    fn what_is_refused_is_not_charged_to_the_quota() {
        let image = image(ZkMigrationState::None, [broker(1).into()]);
        let fitness = ClusterFitness { image: &image, in_zookeeper: None };
        let charge = |partitions| panic!("{partitions} partitions were charged");
        let topic = NewTopic {
            name: "new".into(),
            id: Default::default(),
            partitions: 1,
            replication_factor: 1,
            assignments: Vec::new(),
            configs: Vec::new(),
        };
        let growth = NewPartitions { name: "orders".into(), total: 2, assignments: None };
        assert_refused(create_topics(&fitness, &Default::default(), &[topic], &charge, &RefuseAll));
        assert_refused(create_partitions(&fitness, &[growth], &charge, &RefuseAll));
        assert_refused(delete_topics(&image, &[TOPIC], &charge, &RefuseAll));
    }

    #[test]
    fn an_upgrade_of_the_metadata_version_is_reviewed() {
        let name = MetadataVersion::FEATURE_NAME.to_owned();
        let feature_level = MetadataVersion::V3_6_IV1.level();
        let old = FeatureLevelRecord { name: name.clone(), feature_level, ..Default::default() };
        let image = image(ZkMigrationState::None, [old.into()]);
        let wanted = FeatureUpdate { name, level: MetadataVersion::V3_9_IV0.level(), direction: Some(UpgradeType::Up) };
        assert_refused(update(&image, MetadataVersionRange::production(), &Default::default(), &[wanted], &RefuseAll));
    }

    #[test]
    fn a_long_reason_is_cut_between_two_characters() {
        assert_eq!(policy_violation(&Veto::new("€".repeat(20_000))).message, "€".repeat(333));
    }
}
