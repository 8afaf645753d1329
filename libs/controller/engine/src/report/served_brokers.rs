//! How the brokers in ZooKeeper mode are served, as measured: the basis of `status`, `/metrics`, `/health`, the takeover
//! and the restarts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use broker_service::channel::DeliveryState;
use broker_service::proof::BrokerEvidence;
use control_protocol::ServedReport;
use control_protocol::roll::RollObstacle;
use metadata_core::id::{NodeId, Offset};
use tokio::time::Instant;

fn report_served_broker(
    id: NodeId,
    evidence: &BrokerEvidence,
    own_id: NodeId,
    log_end: Offset,
    now: Instant,
) -> ServedReport {
    let DeliveryState { delivered_end, unanswered, .. } = evidence.delivery.clone().unwrap_or_default();
    let delivered_offset = delivered_end.map(|end| end.0);
    let behind_records = if unanswered.is_some() { log_end.0 - delivered_offset.unwrap_or(0) } else { 0 };
    let millis = |duration: Duration| i64::try_from(duration.as_millis()).unwrap_or(i64::MAX);
    ServedReport {
        id: id.0,
        accepted_offset: delivered_offset,
        behind_records,
        unanswered_ms: unanswered.map(|request| millis(now.saturating_duration_since(request.since))),
        lacks: evidence.missing_evidence(own_id, now).iter().map(ToString::to_string).collect(),
    }
}

/// The reports of all brokers, as controller `own_id` sees them.
pub(crate) fn report_served_brokers(
    evidence: &BTreeMap<NodeId, BrokerEvidence>,
    own_id: NodeId,
    log_end: Offset,
    now: Instant,
) -> Vec<ServedReport> {
    evidence.iter().map(|(id, evidence)| report_served_broker(*id, evidence, own_id, log_end, now)).collect()
}

/// Like [`list_evidence_obstacles`], but if the brokers are unknown (`all` is `None`), that is the obstacle.
pub(crate) fn list_serving_obstacles(all: Option<&[ServedReport]>, without: &BTreeSet<NodeId>) -> Vec<RollObstacle> {
    match all {
        Some(all) => list_evidence_obstacles(all, without),
        None => vec![RollObstacle::BrokersUnknown],
    }
}

/// An obstacle for each piece of evidence that a broker has not given yet, except for the brokers in `without`.
pub(crate) fn list_evidence_obstacles(all: &[ServedReport], without: &BTreeSet<NodeId>) -> Vec<RollObstacle> {
    all.iter().filter(|broker| !without.contains(&NodeId(broker.id))).flat_map(ServedReport::list_obstacles).collect()
}

#[cfg(test)]
mod tests {
    use broker_service::channel::UnansweredRequest;

    use super::*;

    /// A broker that is down is not a fault of the controller: the restarts wait for it by the log.
    #[test]
    fn health_is_bad_while_the_brokers_are_unknown_or_a_live_one_was_not_yet_asked() {
        let not_asked = report_served_brokers(
            &[(NodeId(1), BrokerEvidence::default())].into(),
            NodeId(3000),
            Offset(1),
            Instant::now(),
        );
        let lacks = |all: Option<&[ServedReport]>| list_serving_obstacles(all, &BTreeSet::new()).len();
        assert_eq!([lacks(None), lacks(Some(&not_asked)), lacks(Some(&[]))], [1, 1, 0]);
    }

    #[test]
    fn a_broker_is_as_far_behind_as_the_first_thing_that_it_has_not_answered() {
        let now = Instant::now() + Duration::from_secs(60);
        let report = |told: Option<i64>, waits: Option<u64>| {
            let unanswered =
                waits.map(|seconds| UnansweredRequest { since: now - Duration::from_secs(seconds), end: Offset(90) });
            let delivery = DeliveryState { delivered_end: told.map(Offset), unanswered, ..DeliveryState::default() };
            let evidence = BrokerEvidence { delivery: Some(delivery), ..BrokerEvidence::default() };
            let all = report_served_brokers(&[(NodeId(1), evidence)].into(), NodeId(3000), Offset(100), now);
            (all[0].accepted_offset, all[0].behind_records, all[0].unanswered_ms)
        };
        assert_eq!(report(Some(40), None), (Some(40), 0, None), "nothing since concerned it");
        assert_eq!(report(Some(40), Some(2)), (Some(40), 60, Some(2_000)));
        assert_eq!(report(None, Some(2)), (None, 100, Some(2_000)));
    }
}
