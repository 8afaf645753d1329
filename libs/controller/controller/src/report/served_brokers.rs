//! How the brokers in ZooKeeper mode are served, as measured: the basis of `status`, `/metrics`, `/health`, `takeover`,
//! `next` and `wait`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use broker_service::channel::DeliveryState;
use broker_service::proof::BrokerEvidence;
use metadata_core::id::{NodeId, Offset};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

/// The reason while `/brokers/ids` can't be read.
pub(crate) const BROKERS_UNKNOWN: &str = "it is unknown which brokers are alive, because ZooKeeper does not answer";

/// How the leader serves one broker in ZooKeeper mode.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServedReport {
    /// The broker's id.
    pub id: i32,
    /// Up to which offset the broker has acknowledged the log (exclusive); `None` before its first answer.
    pub told_offset: Option<i64>,
    /// How many records the log has after `told_offset`, while a request is unanswered; 0 if the broker has answered
    /// everything.
    pub behind_records: i64,
    /// How long the oldest unanswered request has waited, in milliseconds; `None` if there is none.
    pub unanswered_ms: Option<i64>,
    /// For which tasks the broker has not yet shown that it works with this controller, each as the rest of a sentence
    /// that begins with "broker 1". Empty if it works with this controller.
    pub lacks: Vec<String>,
}

impl ServedReport {
    fn of(id: NodeId, evidence: &BrokerEvidence, own: NodeId, log_end: Offset, now: Instant) -> Self {
        let DeliveryState { delivered_end: told, unanswered, .. } = evidence.delivery.clone().unwrap_or_default();
        let millis = |waits: Duration| i64::try_from(waits.as_millis()).unwrap_or(i64::MAX);
        Self {
            id: id.0,
            told_offset: told.map(|end| end.0),
            behind_records: unanswered.map_or(0, |_| log_end.0 - told.map_or(0, |end| end.0)),
            unanswered_ms: unanswered.map(|request| millis(now.saturating_duration_since(request.since))),
            lacks: evidence.missing_evidence(own, now).iter().map(ToString::to_string).collect(),
        }
    }

    /// The reports of all brokers, as controller `own` sees them.
    pub(crate) fn of_all(
        evidence: &BTreeMap<NodeId, BrokerEvidence>,
        own: NodeId,
        log_end: Offset,
        now: Instant,
    ) -> Vec<Self> {
        evidence.iter().map(|(id, evidence)| Self::of(*id, evidence, own, log_end, now)).collect()
    }

    /// What the broker has not shown yet, as sentences.
    pub fn sentences(&self) -> impl Iterator<Item = String> {
        self.lacks.iter().map(|lack| format!("broker {} {lack}", self.id))
    }

    /// As [`Self::describe_missing_proof`]; it is a lack too if the brokers are unknown.
    pub(crate) fn lacks_if_known(all: Option<&[Self]>, without: &BTreeSet<i32>) -> Vec<String> {
        all.map_or_else(|| vec![BROKERS_UNKNOWN.to_owned()], |all| Self::describe_missing_proof(all, without))
    }

    /// What all brokers have not shown yet, as sentences, except for the brokers in `without`.
    pub(crate) fn describe_missing_proof(all: &[Self], without: &BTreeSet<i32>) -> Vec<String> {
        all.iter().filter(|broker| !without.contains(&broker.id)).flat_map(Self::sentences).collect()
    }
}

#[cfg(test)]
mod tests {
    use broker_service::channel::UnansweredRequest;

    use super::*;

    /// A broker that is down is not a fault of the controller: `next` waits for it by the log.
    #[test]
    fn health_is_bad_while_the_brokers_are_unknown_or_a_live_one_was_not_yet_asked() {
        let not_asked = ServedReport::of_all(
            &[(NodeId(1), BrokerEvidence::default())].into(),
            NodeId(3000),
            Offset(1),
            Instant::now(),
        );
        let lacks = |all: Option<&[ServedReport]>| ServedReport::lacks_if_known(all, &BTreeSet::new()).len();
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
            let all = ServedReport::of_all(&[(NodeId(1), evidence)].into(), NodeId(3000), Offset(100), now);
            (all[0].told_offset, all[0].behind_records, all[0].unanswered_ms)
        };
        assert_eq!(report(Some(40), None), (Some(40), 0, None), "nothing since concerned it");
        assert_eq!(report(Some(40), Some(2)), (Some(40), 60, Some(2_000)));
        assert_eq!(report(None, Some(2)), (None, 100, Some(2_000)));
    }
}
