//! When a controller has nothing left to do, or can't go on.

use std::time::Duration;

use diagnostics::Failure;
use metadata_core::error::ErrorKind;
use migration::DriverState;
use tokio::time::timeout;

use super::Controller;
use crate::report::refusal::explain_stop;
use crate::rollback::ShutdownReason;
use crate::takeover_order::StoredOrder;

/// How often the migration's status is checked while it does not change. A takeover can end without any change to it.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Why a controller has nothing left to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum ControllerEnd {
    /// The migration was rolled back: on request, or because the brokers did not work with the controllers after the takeover.
    RolledBack,
    /// A takeover on trial was rolled back. Stop the controller and run it again, and it waits for the next takeover.
    TrialOver,
    /// Apache Kafka's controllers take over. Stop this one, and start Kafka's in its data directory.
    HandedOver,
}

impl Controller {
    /// Returns once there is nothing left to control. Temporary problems, such as an unreachable ZooKeeper, are waited out. Dropping the
    /// future changes nothing.
    ///
    /// # Errors
    /// The controller can't go on without an operator: for example its disk is full, or another controller has been active in ZooKeeper.
    pub async fn wait_for_end(&self) -> Result<ControllerEnd, Failure> {
        let reason = tokio::select! {
            biased;
            failure = self.wait_until_stuck() => return Err(failure),
            over = self.wait_until_over() => over?,
            failure = self.wait_until_ended() => return Err(failure),
        };
        match reason {
            ShutdownReason::RolledBack if StoredOrder::is_on_trial(&*self.log) => Ok(ControllerEnd::TrialOver),
            ShutdownReason::RolledBack => Ok(ControllerEnd::RolledBack),
            ShutdownReason::HandedOver => Ok(ControllerEnd::HandedOver),
        }
    }

    async fn wait_until_stuck(&self) -> Failure {
        let mut status = self.watch();
        loop {
            {
                let current = status.borrow_and_update();
                // During a takeover, the controller role goes back to the brokers before the failure is reported.
                let is_giving_role_back = current.state == DriverState::Blocked
                    && current.blocked_by != Some(ErrorKind::Corrupt)
                    && self.is_taking_over();
                if !is_giving_role_back
                    && !self.is_rolling_back()
                    && let Some(failure) = explain_stop(&current)
                {
                    return failure;
                }
            }

            // Once the migration has ended, `changed` fails at once. Sleep then, so that this loop does not spin.
            let has_ended = matches!(timeout(POLL_INTERVAL, status.changed()).await, Ok(Err(_)));
            if has_ended {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
    }
}
