//! Retries an ssh login that sshd has dropped because too many were in progress.
//!
//! All machines are asked at the same time. If the logins pass through one jump host, its sshd drops some as soon as
//! ten are not authenticated yet (`MaxStartups`). From the first such refusal on, this process spaces out its logins.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep, sleep_until};

/// The time between two logins. It keeps us within sshd's default limit if an authentication takes less than a second.
const LOGIN_INTERVAL: Duration = Duration::from_millis(100);
const RETRY_DELAY: Duration = Duration::from_secs(1);
const ATTEMPTS_MAX: u32 = 8;

/// The pace of all logins of this process.
pub(crate) static LOGINS: LoginPacer = LoginPacer::new();

/// Whether ssh has said that the server hung up before the authentication, so that nothing has run. Only the first
/// line counts, because the same words follow when a jump host denies the login, or can't reach the machine.
fn is_turned_away(stderr: &str) -> bool {
    ["kex_exchange_identification: ", "ssh_exchange_identification: ", "Connection closed by "]
        .iter()
        .any(|prefix| stderr.starts_with(prefix))
}

/// Decides when a login may begin.
pub(crate) struct LoginPacer {
    /// When the latest login was allowed to begin; `None` until sshd has dropped one.
    last_turn: Mutex<Option<Instant>>,
}

impl LoginPacer {
    const fn new() -> Self {
        Self { last_turn: Mutex::new(None) }
    }

    /// Waits until a login may begin.
    pub(crate) async fn wait_for_turn(&self) {
        let turn = self.last_turn.lock().as_mut().map(|last| {
            *last = (*last + LOGIN_INTERVAL).max(Instant::now());
            *last
        });
        if let Some(turn) = turn {
            sleep_until(turn).await;
        }
    }

    /// Returns whether to retry a login that has failed with `stderr`. If so, it waits for the retry's delay first.
    pub(crate) async fn wait_for_retry(&self, stderr: &str, failures: &mut u32) -> bool {
        *failures += 1;
        if *failures >= ATTEMPTS_MAX || !is_turned_away(stderr) {
            return false;
        }
        self.last_turn.lock().get_or_insert_with(Instant::now);
        sleep(RETRY_DELAY).await;
        true
    }
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;
    use rollout::PARALLEL_MACHINES_MAX;
    use tokio::sync::Semaphore;

    use super::*;

    const DROPPED: &str = "kex_exchange_identification: read: Connection reset by peer";

    #[tokio::test(start_paused = true)]
    async fn every_login_gets_through_a_jump_host_that_takes_ten_at_a_time() {
        let pacer = LoginPacer::new();
        let jump_host = Semaphore::new(10);
        let log_in = async |_| {
            let mut failures = 0;
            loop {
                pacer.wait_for_turn().await;
                if let Ok(_startup) = jump_host.try_acquire() {
                    sleep(Duration::from_millis(900)).await;
                    return failures;
                }
                assert!(pacer.wait_for_retry(DROPPED, &mut failures).await);
            }
        };
        for failures_max in [1, 0] {
            assert_eq!(join_all((0..PARALLEL_MACHINES_MAX).map(log_in)).await.into_iter().max(), Some(failures_max));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_login_that_was_turned_away_is_repeated_and_not_for_ever() {
        for (stderr, attempts) in [
            (DROPPED, ATTEMPTS_MAX),
            ("Connection closed by 10.0.0.1 port 22", ATTEMPTS_MAX),
            ("Connection to b1 closed by remote host.", 1),
            (&format!("me@jump: Permission denied (publickey).\n{DROPPED}"), 1),
            (&format!("channel 0: open failed: connect failed\n{DROPPED}"), 1),
        ] {
            let mut failures = 0;
            while LoginPacer::new().wait_for_retry(stderr, &mut failures).await {}
            assert_eq!(failures, attempts, "{stderr}");
        }
    }
}
