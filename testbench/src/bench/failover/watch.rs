//! Polls controllers in a way that takes equally long for every cluster size. `status` would distort the measurement,
//! because it goes through the whole image.

use std::collections::BTreeMap;
use std::time::Duration;

use controller::HealthReport;
use controller::control::{ControlRequest, ask};
use controller::failure::Failure;
use metadata_core::id::NodeId;
use tokio::time::{Instant, sleep, timeout};

use crate::local_quorum::LocalQuorum;

/// Pause between two polls, which is also the precision of the measurement.
const LOOK_EVERY: Duration = Duration::from_millis(10);
/// A controller that does not answer within this time counts as silent.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// No event takes longer, including the copy of a million partitions.
const PATIENCE: Duration = Duration::from_secs(900);

/// The health of the controllers that answer.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct HealthSnapshot {
    pub(crate) healths: BTreeMap<NodeId, HealthReport>,
    /// Number of running controllers, whether or not they answer.
    pub(crate) running: usize,
}

impl HealthSnapshot {
    /// The leader: if several controllers believe that they lead, the one with the newest epoch.
    pub(crate) fn leader(&self) -> Option<(NodeId, &HealthReport)> {
        let leads = |(id, health): &(&NodeId, &HealthReport)| health.leader == Some(id.0);
        let newest = self.healths.iter().filter(leads).max_by_key(|(_, health)| health.epoch);
        newest.map(|(id, health)| (*id, health))
    }

    /// The leader, once it is in dual-write, ZooKeeper is up to date, and all others run and have its whole log.
    pub(crate) fn settled(&self) -> Option<(NodeId, &HealthReport)> {
        let (id, health) = self.leader()?;
        let all_there = self.healths.len() == self.running;
        let all_follow = self.healths.values().all(|other| other.log_end_offset == health.log_end_offset);
        let dual_writes = health.driver_state == migration::DriverState::DualWrite && health.lag_records == Some(0);
        (all_there && all_follow && dual_writes).then_some((id, health))
    }

    fn lines(&self) -> Vec<String> {
        let line = |(id, health): (&NodeId, &HealthReport)| {
            let lag = health.lag_records.map_or_else(|| "?".to_owned(), |lag| lag.to_string());
            format!(
                "controller {id}: {}, epoch {}, log ends at {}, ZooKeeper is {lag} records behind",
                health.driver_state, health.epoch, health.log_end_offset
            )
        };
        self.healths.iter().map(line).collect()
    }
}

/// Polls all running controllers.
pub(crate) async fn poll(fleet: &LocalQuorum) -> HealthSnapshot {
    let mut seen = HealthSnapshot { running: fleet.members().len(), ..HealthSnapshot::default() };
    for id in fleet.members().keys() {
        if let Some(health) = look_at(fleet, *id).await {
            seen.healths.insert(*id, health);
        }
    }
    seen
}

/// Polls one controller; `None` if it does not answer.
pub(crate) async fn look_at(fleet: &LocalQuorum, id: NodeId) -> Option<HealthReport> {
    let dir = fleet.data_dir(id);
    timeout(ANSWER_WITHIN, ask(&dir, &ControlRequest::Health, |_| {})).await.ok()?.ok()?
}

/// Waits until `found` returns something; `what` describes it.
///
/// # Errors
/// This takes longer than [`PATIENCE`], or a controller ended unexpectedly.
pub(crate) async fn wait<T>(
    fleet: &LocalQuorum,
    what: &str,
    mut found: impl FnMut(&HealthSnapshot) -> Option<T>,
) -> Result<T, Failure> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let seen = poll(fleet).await;
        if let Some(found) = found(&seen) {
            return Ok(found);
        }
        for (id, process) in fleet.members() {
            if let Some(ended) = process.ended() {
                return Err(Failure::failed(format!("controller {id} ended unexpectedly"))
                    .why(ended.to_string())
                    .next(format!("see {}", fleet.log_file(*id).display())));
            }
        }
        if Instant::now() > deadline {
            return Err(Failure::failed(format!("the controllers never reached this: {what}"))
                .why(format!("not within {} s", PATIENCE.as_secs()))
                .whys(seen.lines()));
        }
        sleep(LOOK_EVERY).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn health(leader: i32, epoch: i32, end: i64, lag: Option<i64>) -> HealthReport {
        HealthReport {
            unfit: None,
            driver_state: if lag.is_some() {
                migration::DriverState::DualWrite
            } else {
                migration::DriverState::Inactive
            },
            leader: Some(leader),
            epoch,
            log_end_offset: end,
            zookeeper_end_offset: lag.map(|lag| end - lag),
            lag_records: lag,
            sync_seconds: 0.0,
        }
    }

    #[test]
    fn it_is_settled_once_all_have_everything() {
        let all = |one, two, three| {
            let healths = [one, two, three].into_iter().enumerate();
            let healths = healths.filter_map(|(n, health)| Some((NodeId(i32::try_from(n).unwrap() + 1), health?)));
            HealthSnapshot { healths: healths.collect(), running: 3 }
        };
        let follows = |end| Some(health(1, 4, end, None));
        for (name, seen, settled) in [
            ("all are there", all(Some(health(1, 4, 9, Some(0))), follows(9), follows(9)), true),
            ("one is behind", all(Some(health(1, 4, 9, Some(0))), follows(8), follows(9)), false),
            ("one is silent", all(Some(health(1, 4, 9, Some(0))), None, follows(9)), false),
            ("ZooKeeper lacks something", all(Some(health(1, 4, 9, Some(2))), follows(9), follows(9)), false),
            ("there is no leader", all(None, follows(9), follows(9)), false),
        ] {
            assert_eq!(seen.settled().is_some(), settled, "{name}");
        }
        // A controller that was cut off believes that it leads; the newer epoch counts.
        let seen = all(Some(health(1, 4, 9, Some(0))), Some(health(2, 5, 9, None)), follows(9));
        assert_eq!(seen.leader().unwrap().0, NodeId(2));
    }
}
