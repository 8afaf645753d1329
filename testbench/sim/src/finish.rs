//! The end of a history: the faults stop, and the migration must finish or report what prevents it.

use std::time::Duration;

use diagnostics::Failure;
use fencing::SyncState;
use metadata_core::error::ErrorKind;
use metadata_core::record::ZkMigrationState;
use migration::DriverState;
use migration::finalization::{FinalizationBlocker, FinalizationOutcome, FinalizeOptions};
use tokio::time::Instant;

use super::invariants::ComparisonCause;
use super::mistake::OperatorMistake;
use super::net::NodeLink;
use super::truth::MarkerNode;
use super::world::{SimWorld, announced};

/// Virtual time in which the migration must finish once the faults are over.
const FINISHES_WITHIN: Duration = Duration::from_secs(60);

/// Percentage of histories that are finalized, out of those that can be.
const FINALIZED_PERCENT: u32 = 40;

/// Number of elections after finalization. Each leader is watched for longer than a claim and a sync take.
const LEADERS_AFTER_THE_END: u32 = 3;
const TICKS_OF_A_LEADER: u32 = 100;

impl SimWorld {
    /// Lets the migration finish. Returns how it ended.
    pub(super) async fn finish(&mut self) -> Result<String, Failure> {
        self.net.state().trace.add_event("no more faults");
        self.heal();
        let deadline = Instant::now() + FINISHES_WITHIN;
        while Instant::now() < deadline {
            tokio::time::sleep(Duration::from_millis(10)).await;
            self.process_traffic().await?;
            self.look_at_beliefs();
            if self.broken.is_some() {
                return Ok("broken".to_owned());
            }
            if let Some(end) = self.ended() {
                self.net.state().trace.count(end, format_args!("{}", self.log.image.position()));
                if end == "finished" && self.writers.is_some() {
                    self.check_settings_explained().await?;
                    if self.broken.is_none() {
                        self.compare(self.log.image.position(), ComparisonCause::Sync).await?;
                    }
                    return Ok(if self.broken.is_some() { "broken" } else { end }.to_owned());
                }
                if end == "finished" {
                    self.compare(self.log.image.position(), ComparisonCause::Sync).await?;
                    if self.broken.is_none() && self.random.draw_chance(FINALIZED_PERCENT) {
                        return self.finalize().await;
                    }
                }
                return Ok(end.to_owned());
            }
        }
        let how = self.standstill();
        self.report_violation("MIG-11", &how);
        Ok("broken".to_owned())
    }

    /// Also finalizes the migration once no controller has the flag, and then elects other leaders.
    async fn finalize(&mut self) -> Result<String, Failure> {
        self.net.state().trace.add_event("every flag goes");
        self.flags.send_replace(announced(false));
        let deadline = Instant::now() + FINISHES_WITHIN;
        let mut why = String::new();
        while self.log.state() != ZkMigrationState::PostMigration {
            if Instant::now() >= deadline {
                self.report_violation("MIG-11", &format!("the migration is not finalized: {why}"));
                return Ok("broken".to_owned());
            }
            let Some(node) = self.quorum.leader().leader.and_then(|leader| self.nodes.get(&leader)) else { continue };
            let handle = node.handle.clone();
            let despite_brokers = FinalizeOptions { despite_brokers: true, dry_run: false };
            let asked = tokio::spawn(async move { handle.finalize(despite_brokers).await });
            while !asked.is_finished() && Instant::now() < deadline && self.broken.is_none() {
                tokio::time::sleep(Duration::from_millis(10)).await;
                self.process_traffic().await?;
            }
            if self.broken.is_some() {
                return Ok("broken".to_owned());
            }
            match asked.await.map_err(Failure::from_error)? {
                Ok(FinalizationOutcome::Done(_)) => {}
                Ok(FinalizationOutcome::Possible { .. }) => {
                    return Err(Failure::failed("a finalization was taken for a dry run"));
                }
                Ok(FinalizationOutcome::Refused(blockers)) => {
                    let strangers = self.disturbed || !self.foreign.is_empty();
                    if strangers
                        && blockers.iter().all(|blocker| matches!(blocker, FinalizationBlocker::Divergent { .. }))
                    {
                        return Ok("finished, but not finalized because of foreign writes".to_owned());
                    }
                    why = blockers.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ");
                }
                Err(error) => why = error.to_string(),
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        self.net.state().trace.count("finalized", format_args!("{}", self.log.image.position()));
        for _ in 0..LEADERS_AFTER_THE_END {
            self.elect_one();
            for _ in 0..TICKS_OF_A_LEADER {
                tokio::time::sleep(Duration::from_millis(50)).await;
                self.process_traffic().await?;
            }
        }
        Ok(if self.broken.is_some() { "broken" } else { "finalized" }.to_owned())
    }

    fn heal(&mut self) {
        self.chances.over = true;
        self.quorum.set_images_gone(0);
        {
            let mut state = self.net.state();
            state.slow = false;
            for link in state.links.values_mut() {
                *link = NodeLink::Up;
            }
        }
        let down: Vec<_> = self.down.iter().map(|(id, down)| (*id, down.run)).collect();
        for (id, run) in down {
            self.down.remove(&id);
            self.start(id, run + 1);
        }
        for id in self.voters.clone() {
            self.wake(id);
        }
        if self.quorum.leader().leader.is_none() {
            self.elect_one();
        }
    }

    /// How the migration ended, if it has.
    fn ended(&self) -> Option<&'static str> {
        let leader = self.quorum.leader().leader?;
        let status = self.nodes.get(&leader)?.handle.watch().borrow().clone();
        if self.log.state() == ZkMigrationState::Migration && self.decisive.is_governed_elsewhere(&self.voters) {
            return (status.state == DriverState::ZkGoverned).then_some("ZK_GOVERNED, as it must be");
        }
        let mistake = self.mistake.map(|(_, mistake)| mistake);
        let is_refused = status.state == DriverState::Blocked && status.blocked_by == Some(ErrorKind::Invalid);
        if self.decisive.marker == MarkerNode::Unreadable {
            return is_refused.then_some("BLOCKED over an unreadable marker");
        }
        // Before the copy, only the marker shows that `/controller` is of this log, and which restarts it has seen.
        if self.log.state() == ZkMigrationState::PreMigration && self.decisive.is_claimed_without_marker() && is_refused
        {
            return Some("BLOCKED over a claim whose marker was deleted");
        }
        if mistake == Some(OperatorMistake::OldCopy) {
            if status.state == DriverState::Blocked && status.blocked_by == Some(ErrorKind::Corrupt) {
                return Some("BLOCKED over an old copy");
            }
            // The check whether ZooKeeper can be copied comes before the claim is judged, and a partial sync can't be
            // copied.
            if status.state == DriverState::Blocked && self.log.state() == ZkMigrationState::PreMigration {
                return Some("BLOCKED over an old copy, for what it finds in ZooKeeper");
            }
            // Another voter made a claim in an epoch that this log has not reached: this one stays deposed until then.
            if status.blocked_by == Some(ErrorKind::ControllerFenced) {
                return Some("kept out as an old copy");
            }
        }
        let whole = self.decisive.marker().is_some_and(|marker| {
            let step =
                marker.chain.as_ref().is_some_and(|chain| chain.sync == SyncState::Done && chain.batch_end.is_none());
            step && marker.position == self.log.image.position()
        });
        let done = status.state == DriverState::DualWrite && status.lag_records() == Some(0) && whole;
        done.then_some("finished")
    }

    fn standstill(&self) -> String {
        let leader = self.quorum.leader().leader;
        let states: Vec<String> = self
            .nodes
            .iter()
            .map(|(id, node)| {
                let status = node.handle.watch().borrow().clone();
                let leads = if Some(*id) == leader { " (leader)" } else { "" };
                let reason = match status.reason {
                    Some(reason) => reason.to_string(),
                    None => "no reason".to_owned(),
                };
                format!("node {id}{leads} in {}, attempt {}, {reason}", status.state, status.attempt)
            })
            .collect();
        format!(
            "{} s after the last fault the log is at {} in state {}, and {}",
            FINISHES_WITHIN.as_secs(),
            self.log.image.position(),
            self.log.state(),
            states.join("; ")
        )
    }
}
