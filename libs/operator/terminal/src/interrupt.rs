//! Stops the program cleanly, for example on Ctrl-C.

use std::time::Duration;

use diagnostics::Failure;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tokio::time::Instant;

/// Exit code of a process that a second Ctrl-C ended: 128 plus the number of SIGINT, as in shells.
const FORCED_EXIT_CODE: i32 = 130;

/// Signals this soon after the first count as the same one, because `timeout` sends its signal to the process and to
/// its group.
const SIGNAL_DEBOUNCE: Duration = Duration::from_millis(500);

/// Whether the program was asked to stop: by Ctrl-C, by SIGTERM, or because the terminal was closed. Cheap to clone.
///
/// The first signal stops it cleanly; another one, half a second later or more, ends the process at once.
#[derive(Debug, Clone)]
pub struct InterruptSignal(watch::Receiver<bool>);

impl InterruptSignal {
    /// Listens from now on. To be called once, on a tokio runtime.
    ///
    /// # Errors
    /// The operating system refuses to deliver signals.
    pub fn listen() -> Result<Self, Failure> {
        let listen_for =
            |kind| signal(kind).map_err(|error| Failure::failed("can't listen for Ctrl-C").because(&error));
        let mut interrupt = listen_for(SignalKind::interrupt())?;
        let mut terminate = listen_for(SignalKind::terminate())?;
        let mut hangup = listen_for(SignalKind::hangup())?;

        let (sender, receiver) = watch::channel(false);
        tokio::spawn(async move {
            let mut first_signal_at: Option<Instant> = None;
            loop {
                tokio::select! {
                    _ = interrupt.recv() => {}
                    _ = terminate.recv() => {}
                    _ = hangup.recv() => {}
                }
                sender.send_replace(true);
                if first_signal_at.get_or_insert_with(Instant::now).elapsed() >= SIGNAL_DEBOUNCE {
                    std::process::exit(FORCED_EXIT_CODE);
                }
            }
        });
        Ok(Self(receiver))
    }

    /// A signal that is never requested: for tests, and for callers that stop in another way.
    pub fn never() -> Self {
        Self(watch::channel(false).1)
    }

    /// Whether a stop was requested.
    pub fn is_requested(&self) -> bool {
        *self.0.borrow()
    }

    /// A signal that is already requested: for tests.
    pub fn already_requested() -> Self {
        Self(watch::channel(true).1)
    }

    /// Runs `work` unless a stop is requested before it is done. `work` is dropped then, so it must be safe to cancel
    /// at any of its awaits.
    ///
    /// # Errors
    /// Those of `work`, and a failure that says "interrupted".
    pub async fn run_unless_requested<T>(&self, work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
        tokio::select! {
            biased;
            () = self.wait_until_requested() => Err(Failure::failed("interrupted").next("run the same command again")),
            result = work => result,
        }
    }

    /// Returns when a stop is requested, at once if it was requested before.
    pub async fn wait_until_requested(&self) {
        let mut receiver = self.0.clone();
        if receiver.wait_for(|is_requested| *is_requested).await.is_err() {
            // The sender is gone, so no request can come any longer.
            std::future::pending::<()>().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn who_is_never_asked_waits() {
        let interrupt = InterruptSignal::never();
        assert!(!interrupt.is_requested());
        tokio::select! {
            biased;
            () = interrupt.wait_until_requested() => panic!("no stop was requested"),
            () = std::future::ready(()) => {}
        }
    }

    #[tokio::test]
    async fn who_is_asked_stays_asked() {
        let (ask, asked) = watch::channel(false);
        let interrupt = InterruptSignal(asked);
        assert!(interrupt.run_unless_requested(async { Ok(7) }).await.is_ok());
        ask.send_replace(true);
        interrupt.wait_until_requested().await;
        interrupt.clone().wait_until_requested().await;
        assert!(interrupt.is_requested());
        assert_eq!(interrupt.run_unless_requested(async { Ok(7) }).await.unwrap_err().what(), "interrupted");
    }
}
