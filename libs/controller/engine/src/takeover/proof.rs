//! What the proof of a takeover still lacks, over all brokers. `broker_service::proof` judges a single one.

use std::collections::{BTreeMap, BTreeSet};

use broker_service::proof::BrokerEvidence;
use control_protocol::roll::RollObstacle;
use decisions::trigger_alter_partition::proof_topic_names;
use metadata_core::id::NodeId;
use metadata_core::image::MetadataImage;
use tokio::time::Instant;

use crate::report::served_brokers::{list_evidence_obstacles, report_served_brokers};

/// Describes, in sentences, all the evidence that controller `own_id` still needs. It needs some from every broker in
/// ZooKeeper mode that runs, that has replicas, or that it has `seen` since the order, except for those in `without`.
/// `evidence` covers the brokers in `/brokers/ids`; it is `None` while they are unknown.
pub(crate) fn describe_missing_proof(
    image: &MetadataImage,
    evidence: Option<&BTreeMap<NodeId, BrokerEvidence>>,
    seen: &BTreeSet<NodeId>,
    without: &BTreeSet<NodeId>,
    own_id: NodeId,
    now: Instant,
) -> Vec<String> {
    let Some(evidence) = evidence else { return vec![RollObstacle::BrokersUnknown.to_string()] };

    let is_in_kraft_mode = |id| image.cluster().broker(id).is_some_and(|broker| !broker.is_migrating_zk_broker);
    let expected: BTreeSet<NodeId> = image.topics().tally().brokers().chain(seen.iter().copied()).collect();
    let gone =
        expected.into_iter().filter(|id| !evidence.contains_key(id) && !is_in_kraft_mode(*id) && !without.contains(id));
    let unserved =
        list_evidence_obstacles(&report_served_brokers(evidence, own_id, image.position().end_offset, now), without);

    let mut lacks: Vec<_> = unserved.iter().map(ToString::to_string).collect();
    lacks.extend(gone.map(|id| format!("broker {id} has left /brokers/ids since the takeover began")));
    if lacks.is_empty() {
        lacks.extend(
            proof_topic_names(image).map(|name| RollObstacle::ProofTopicUndeleted(name.to_owned()).to_string()),
        );
    }
    lacks
}

/// Whether a broker has compared the topic ids on its disks with the log's, and found them equal. It does that for
/// every replica in a LeaderAndIsr request (`ReplicaManager.becomeLeaderOrFollower`), except on a disk that has failed.
pub(crate) fn has_compared_ids(evidence: &BrokerEvidence) -> bool {
    let has_accepted =
        evidence.delivery.as_ref().is_some_and(|delivery| delivery.answered_everything && delivery.refused.is_empty());
    has_accepted && evidence.failed_directory.is_none()
}

#[cfg(test)]
mod tests {
    use broker_service::channel::DeliveryState;
    use restart_control::roll::testkit::{broker, image, partition};

    use super::*;

    fn accepted(refused: &[&str]) -> BrokerEvidence {
        let refused = refused.iter().map(ToString::to_string).collect();
        BrokerEvidence {
            delivery: Some(DeliveryState { answered_everything: true, refused, ..DeliveryState::default() }),
            ..BrokerEvidence::default()
        }
    }

    fn not_asked() -> BrokerEvidence {
        BrokerEvidence { delivery: Some(DeliveryState::default()), ..BrokerEvidence::default() }
    }

    /// A leader that was elected a moment ago has seen no broker leave.
    #[test]
    fn nothing_is_proved_with_no_broker_there_one_missing_or_one_not_yet_asked() {
        let image = image([broker(1, true, false), broker(2, true, false), partition(0, &[1, 2], &[1, 2])]);
        type Row<'a> = (&'a str, Option<Vec<BrokerEvidence>>, &'a [i32], &'a [&'a str]);
        let rows: [Row<'_>; 6] = [
            ("both work", Some(vec![accepted(&[]), accepted(&[])]), &[], &[]),
            ("no broker is there", Some(vec![]), &[], &["broker 1 has left", "broker 2 has left"]),
            ("one is missing", Some(vec![accepted(&[])]), &[], &["broker 2 has left"]),
            ("and is left out", Some(vec![accepted(&[])]), &[2], &[]),
            ("one was not asked yet", Some(vec![accepted(&[]), not_asked()]), &[], &["broker 2 has not accepted"]),
            ("ZooKeeper was not asked yet", None, &[], &["it is unknown"]),
        ];
        for (what, evidence, without, expected) in rows {
            let evidence = evidence.map(|all| (1..).map(NodeId).zip(all).collect());
            let without = without.iter().copied().map(NodeId).collect();
            let found = describe_missing_proof(
                &image,
                evidence.as_ref(),
                &BTreeSet::new(),
                &without,
                NodeId(3000),
                Instant::now(),
            );
            assert_eq!(found.len(), expected.len(), "{what}: {found:?}");
            assert!(found.iter().zip(expected).all(|(found, start)| found.starts_with(start)), "{what}: {found:?}");
        }
    }

    #[test]
    fn ids_count_as_compared_once_a_broker_has_accepted_all_its_replicas() {
        let brokers = [
            accepted(&[]),
            accepted(&["it keeps its replicas under other ids"]),
            not_asked(),
            BrokerEvidence::default(),
        ];
        assert_eq!(brokers.map(|evidence| has_compared_ids(&evidence)), [true, false, false, false]);
        assert!(!has_compared_ids(&BrokerEvidence { failed_directory: Some(Default::default()), ..accepted(&[]) }));
    }
}
