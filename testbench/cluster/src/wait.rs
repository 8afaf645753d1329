//! Waits for conditions.

use std::time::Duration;

use diagnostics::Failure;
use tokio::time::{Instant, sleep};

/// How long the controllers may take to react to a fault. They need a second or two; the rest is for a busy machine.
pub const REACTION_MAX: Duration = Duration::from_secs(45);

/// How long a step may take that only prepares a check, for example the start of a broker.
pub const STEP_MAX: Duration = Duration::from_secs(180);

pub(crate) const POLL: Duration = Duration::from_millis(250);

/// Whether the condition is met at some moment within this time. Use it for what a scenario checks.
pub async fn holds_within(within: Duration, mut is_met: impl AsyncFnMut() -> bool) -> bool {
    let deadline = Instant::now() + within;
    while !is_met().await {
        if Instant::now() > deadline {
            return false;
        }
        sleep(POLL).await;
    }
    true
}

/// Waits for a condition without which a scenario can't go on. `what` states it, as in "broker 1 is back".
///
/// # Errors
/// It is not met within three minutes.
pub async fn wait_until(what: &str, is_met: impl AsyncFnMut() -> bool) -> Result<(), Failure> {
    if holds_within(STEP_MAX, is_met).await {
        Ok(())
    } else {
        Err(Failure::failed(format!("this did not happen within {} s: {what}", STEP_MAX.as_secs())))
    }
}
