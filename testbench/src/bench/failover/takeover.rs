//! A kill of the leader, and the time until another controller is in dual-write.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use controller::StatusReport;
use controller::change::{ConfigTarget, MetadataChange, Secret};
use controller::control::{ChangeReport, ControlRequest, ask};
use controller::failure::Failure;
use metadata_core::id::NodeId;
use serde::Serialize;

use super::CHANGES;
use super::watch::{HealthSnapshot, look_at, poll, wait};
use crate::local_quorum::LocalQuorum;

/// A config that every broker has. Changing it is a small change, and the same in every round.
const CONFIG: &str = "log.cleaner.threads";

/// A kill of the leader, and the failover.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(crate) struct MeasuredFailover {
    pub(crate) killed: i32,
    pub(crate) next: i32,
    pub(crate) epoch: i32,
    /// How many records ZooKeeper was behind just before the kill.
    pub(crate) records_behind: i64,
    /// From the kill until another controller reported that it leads, in milliseconds. Election timeouts dominate this.
    pub(crate) elected_ms: u64,
    /// From a SIGTERM until the leader has ended and another one leads, in milliseconds.
    pub(crate) passed_on_ms: u64,
    /// From the election until ZooKeeper had a change that was made at the next leader, in milliseconds.
    pub(crate) takeover_ms: u64,
    /// Whether the next leader rewrote all of ZooKeeper. It should not, because it continues where the other had
    /// stopped.
    pub(crate) full_sync: bool,
    /// How long the leader took to answer a status request before it was killed, in milliseconds.
    pub(crate) status_ms: u64,
}

/// Stops the leader once, for comparison. Then it makes some changes, kills the next leader right after them, and restarts it once
/// another has taken over. `round` determines the changes.
///
/// # Errors
/// The controllers don't reach this state, or there was a second election meanwhile.
pub(super) async fn kill_leader(fleet: &mut LocalQuorum, round: u32) -> Result<MeasuredFailover, Failure> {
    let passed_on_ms = time_stop(fleet).await?;
    let (killed, epoch) = wait_for_calm(fleet).await?;
    let status_ms = time_status(fleet, killed).await?;
    let synced: BTreeMap<_, _> =
        poll(fleet).await.healths.into_iter().map(|(id, health)| (id, health.sync_seconds)).collect();
    let random = ControlRequest::Random { count: CHANGES, seed: u64::from(round) };
    let made: ChangeReport = ask_controller(fleet, killed, &random).await?;
    let store_position = look_at(fleet, killed).await.and_then(|health| health.zookeeper_end_offset);
    let records_behind = store_position.map_or(0, |at| (made.last_offset + 1 - at).max(0));

    let at = Instant::now();
    fleet.kill(killed);
    let (next, epoch) = wait_for_successor(fleet, epoch).await?;
    let elected = at.elapsed();

    let made = change(fleet, next, round).await?;
    let arrived = move |seen: &HealthSnapshot| {
        let (id, now) = seen.leader()?;
        if (id, now.epoch) != (next, epoch) {
            return Some(Err(moved_on(next, epoch, id, now.epoch)));
        }
        let has_it = now.zookeeper_end_offset.is_some_and(|end| end > made.last_offset);
        (has_it && now.driver_state == migration::DriverState::DualWrite).then_some(Ok(now.sync_seconds))
    };
    let sync_seconds = wait(fleet, "the next leader is in dual-write", arrived).await??;
    let takeover = at.elapsed() - elected;
    fleet.start_member(killed)?;
    Ok(MeasuredFailover {
        killed: killed.0,
        next: next.0,
        epoch,
        records_behind,
        elected_ms: millis(elected),
        passed_on_ms,
        takeover_ms: millis(takeover),
        full_sync: sync_seconds > synced.get(&next).copied().unwrap_or_default(),
        status_ms,
    })
}

/// Stops the leader, and restarts it once another leads. Returns how long that one took, in milliseconds.
async fn time_stop(fleet: &mut LocalQuorum) -> Result<u64, Failure> {
    let (stopped, epoch) = wait_for_calm(fleet).await?;
    let at = Instant::now();
    fleet.stop_member(stopped).await?;
    wait_for_successor(fleet, epoch).await?;
    let passed_on = at.elapsed();
    fleet.start_member(stopped)?;
    Ok(millis(passed_on))
}

/// The leader and its epoch, once no change is on its way.
async fn wait_for_calm(fleet: &mut LocalQuorum) -> Result<(NodeId, i32), Failure> {
    let leads = |seen: &HealthSnapshot| seen.settled().map(|(id, health)| (id, health.epoch));
    wait(fleet, "a leader is in dual-write, and all have the whole log", leads).await
}

async fn wait_for_successor(fleet: &mut LocalQuorum, epoch: i32) -> Result<(NodeId, i32), Failure> {
    let leads_anew =
        |seen: &HealthSnapshot| seen.leader().filter(|(_, now)| now.epoch > epoch).map(|(id, now)| (id, now.epoch));
    wait(fleet, "another leads", leads_anew).await
}

fn moved_on(next: NodeId, epoch: i32, id: NodeId, now: i32) -> Failure {
    Failure::failed("the leadership moved on before the takeover was done")
        .why(format!("controller {next} led in epoch {epoch}, controller {id} leads in epoch {now}"))
        .next("run it again on a less busy machine: an election takes 1 to 2 s of silence")
}

/// Makes a small change, which waits at the gate until the leader has claimed ZooKeeper.
async fn change(fleet: &LocalQuorum, leader: NodeId, round: u32) -> Result<ChangeReport, Failure> {
    let values = BTreeMap::from([(CONFIG.to_owned(), Secret::new(round.to_string()))]);
    let change = MetadataChange::SetConfigs { resource: ConfigTarget::AllBrokers, values };
    ask_controller(fleet, leader, &ControlRequest::Change { change }).await
}

async fn time_status(fleet: &LocalQuorum, id: NodeId) -> Result<u64, Failure> {
    let start = Instant::now();
    let _: StatusReport = ask_controller(fleet, id, &ControlRequest::Status).await?;
    Ok(millis(start.elapsed()))
}

async fn ask_controller<T: serde::de::DeserializeOwned>(
    fleet: &LocalQuorum,
    id: NodeId,
    request: &ControlRequest,
) -> Result<T, Failure> {
    let answer = ask(&fleet.data_dir(id), request, |_| {}).await?;
    answer.ok_or_else(|| Failure::failed(format!("controller {id} does not listen")))
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
