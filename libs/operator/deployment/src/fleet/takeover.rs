//! Asks for a takeover, whichever controller leads by its end.

use std::time::Duration;

use control_protocol::{ControlRequest, GoReport, HealthReport};
use diagnostics::{ExitStatus, Failure};
use tokio::time::{Instant, sleep};

use super::{ControllerTarget, ControllersArgs};

/// How long an election may take.
const ELECTED_WITHIN: Duration = Duration::from_secs(30);

impl ControllersArgs {
    /// Sends [`ControlRequest::Go`] or [`ControlRequest::CheckGo`].
    ///
    /// # Errors
    /// No controller leads, or the leader's own failure.
    pub async fn send_takeover_request(&self, request: &ControlRequest) -> Result<GoReport, Failure> {
        let mut leader = match self.find_leader().await {
            // An election may be under way.
            Err(none) if none.exit() == ExitStatus::Blocked => wait_for_next_leader(self, None).await.ok_or(none)?,
            leader => leader?,
        };
        loop {
            let answer = leader.ask::<GoReport>(request).await;
            // The next leader continues by itself, and has the result. A refusal is a result, too.
            let unanswered = matches!(&answer, Err(failure) if failure.exit() != ExitStatus::Blocked);
            let next = if unanswered { wait_for_next_leader(self, Some(&leader)).await } else { None };
            match (answer, next) {
                (Err(_), Some(next)) => leader = next,
                (answer, _) => return answer,
            }
        }
    }
}

/// The leader, if one other than `before` is elected in time.
async fn wait_for_next_leader(
    controllers: &ControllersArgs,
    before: Option<&ControllerTarget>,
) -> Option<ControllerTarget> {
    let deadline = Instant::now() + ELECTED_WITHIN;
    while Instant::now() < deadline {
        match controllers.find_leader().await {
            Ok(leader) if Some(&leader) != before => return Some(leader),
            // It is still the leader, and has already answered.
            Ok(leader) if leader.ask::<HealthReport>(&ControlRequest::Health).await.is_ok() => return None,
            _ => sleep(Duration::from_secs(1)).await,
        }
    }
    None
}
