//! Wraps every call from a stage to a port, so that no call waits forever, and a long wait is reported to the operator.

use std::fmt::Display;
use std::pin::pin;
use std::time::Duration;

use diagnostics::{Failure, format_duration};
use metadata_core::message_code::MessageCode;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

use super::OperatorConsole;
use crate::waits::{FIRST_REPORT_DELAY, REPORT_INTERVAL};

/// For reading a machine's state, or for a query. A login with ssh can be slow.
pub(crate) const QUERY: Duration = Duration::from_secs(60);
/// For work on a machine, which may start Java several times or copy the program.
pub(crate) const WORK: Duration = Duration::from_secs(600);
/// For work that grows with the cluster, such as the comparison of every znode.
pub(crate) const BULK_WORK: Duration = Duration::from_secs(2 * 3600);

/// A port whose calls have a deadline.
pub(crate) struct TimedPort<'a, P: ?Sized> {
    port: &'a P,
    console: &'a dyn OperatorConsole,
    slots: Semaphore,
}

impl<'a, P: ?Sized> TimedPort<'a, P> {
    pub(crate) fn new(port: &'a P, console: &'a dyn OperatorConsole) -> Self {
        Self { port, console, slots: Semaphore::new(Semaphore::MAX_PERMITS) }
    }

    /// Limits the number of concurrent calls. The time that a call waits for its turn does not count towards its
    /// deadline.
    pub(crate) fn with_calls_max(self, count: usize) -> Self {
        Self { slots: Semaphore::new(count), ..self }
    }

    /// Calls a method that contacts no other machine, and so needs no deadline.
    pub(crate) fn call_locally<T>(&self, call: impl FnOnce(&P) -> T) -> T {
        call(self.port)
    }

    /// Makes a call. `what` names it as a noun, such as "the start of controller 3000".
    ///
    /// # Errors
    /// The call fails, or has not ended within `limit`.
    pub(crate) async fn call<T, F: Future<Output = Result<T, Failure>>>(
        &self,
        what: impl Display,
        limit: Duration,
        call: impl FnOnce(&'a P) -> F,
    ) -> Result<T, Failure> {
        let _slot = self.slots.acquire().await;
        let mut answer = pin!(call(self.port));
        let began = Instant::now();
        let mut waited = FIRST_REPORT_DELAY.min(limit);
        loop {
            if let Ok(answer) = timeout_at(began + waited, &mut answer).await {
                return answer;
            }
            let time = format_duration(waited);
            if waited >= limit {
                return Err(Failure::failed(format!("timed out after {time} while waiting for {what}"))
                    .why(
                        "the machine or the connection to it may be hanging; a change that has already begun continues",
                    )
                    .next("check the machine and the connection, then run the same command again"));
            }
            self.console.print_event(&format!("still waiting for {what} ({time})"));
            self.console.announce(MessageCode::Waiting.name());
            waited = (waited + REPORT_INTERVAL).min(limit);
        }
    }
}
