//! Waits before the finalization until the active controller knows of each group whether it has stalled.

use std::time::Duration;

use control_protocol::roll::{RollQuestion, RollReport};
use diagnostics::{Failure, format_duration};
use tokio::time::{Instant, sleep};

use super::usage::list_undecided;
use crate::Rollout;
use crate::waits::POLL_INTERVAL;

/// It is twice the time after which most groups count as stalled.
const ROUND_AWAITED_FOR: Duration = Duration::from_secs(180);

impl Rollout<'_> {
    /// The report once no group is undecided, apart from accepted ones, or as it stands when the time is up.
    ///
    /// # Errors
    /// The controller does not answer, or a transaction or coordinator hangs.
    pub(super) async fn await_complete_round(&self, question: &RollQuestion) -> Result<RollReport, Failure> {
        let deadline = Instant::now() + ROUND_AWAITED_FOR;
        let mut is_announced = false;
        loop {
            let report = self.assess_roll(question).await?;
            report.clients.check()?;
            let undecided = list_undecided(&report.clients.coverage);
            let mut needed = undecided.iter().flat_map(|row| &row.accept);
            let is_complete = needed.all(|acceptance| self.accepted().includes(acceptance));
            if is_complete || Instant::now() >= deadline {
                return Ok(report);
            }
            if !is_announced {
                let limit = format_duration(ROUND_AWAITED_FOR);
                self.console.print_event(&format!("waiting up to {limit} to see whether any group has stalled"));
                is_announced = true;
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}
