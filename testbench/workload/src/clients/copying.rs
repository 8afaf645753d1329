//! Copies in rounds, with transactions: a producer writes the input, a copier copies it and ends, and the next round
//! begins.
//!
//! Kafka's own copier stops at the position that was the end of its input when it started. It also ends if an answer
//! takes longer than its client's timeout of a minute. The next copier, with the same transactional id, fences the
//! unfinished transaction and continues. These cases are counted.

use std::sync::Arc;
use std::time::Duration;

use diagnostics::Failure;
use parking_lot::{Mutex, MutexGuard};
use serde::Serialize;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::client::{SharedLedger, WorkloadClient};
use super::message::CountedExamples;
use super::plan::WorkloadPlan;

/// No producer and no copier takes longer than this, whatever happens to the cluster.
const CLIENT_MAX: Duration = Duration::from_secs(1_800);

/// How long the last round may take.
const LAST_ROUND_MAX: Duration = Duration::from_secs(240);

/// Pause before a copier replaces one that failed, and before the next round.
const PAUSE: Duration = Duration::from_secs(1);

/// Counts of the rounds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct RoundCounts {
    /// Number of completed rounds, in which the whole input was copied.
    pub done: u32,
    /// Copiers that gave up, with the end of their output. Another one continued.
    pub copiers_failed: CountedExamples,
}

/// Rounds that continue until they are stopped. Dropping it kills the running processes.
pub(super) struct TransactionalCopy {
    task: JoinHandle<Result<(), Failure>>,
    stop: watch::Sender<bool>,
    rounds: Arc<Mutex<RoundCounts>>,
}

impl TransactionalCopy {
    pub(super) fn start(plan: &WorkloadPlan, heard: &SharedLedger) -> Self {
        let (stop, stopping) = watch::channel(false);
        let rounds = Arc::default();
        let task = tokio::spawn(copy(plan.clone(), heard.clone(), stopping, Arc::clone(&rounds)));
        Self { task, stop, rounds }
    }

    pub(super) fn rounds(&self) -> RoundCounts {
        lock(&self.rounds).clone()
    }

    /// Whether the rounds have ended without being stopped; [`stop`](Self::stop) returns the reason.
    pub(super) fn ended(&self) -> bool {
        self.task.is_finished()
    }

    /// Waits for the end of the current round.
    ///
    /// # Errors
    /// A client can't be started, a producer failed, or the round does not end.
    pub(super) async fn stop(mut self) -> Result<RoundCounts, Failure> {
        self.stop.send_replace(true);
        match timeout(LAST_ROUND_MAX, &mut self.task).await {
            Ok(Ok(ended)) => ended.map(|()| self.rounds()),
            Ok(Err(error)) => Err(Failure::failed("the rounds of copying broke off").because(&error)),
            Err(_) => {
                let limit = LAST_ROUND_MAX.as_secs();
                Err(Failure::failed(format!("the last round of copying did not end within {limit} s"))
                    .whys(self.rounds().copiers_failed.first))
            }
        }
    }
}

impl Drop for TransactionalCopy {
    fn drop(&mut self) {
        self.task.abort();
    }
}

fn lock(rounds: &Mutex<RoundCounts>) -> MutexGuard<'_, RoundCounts> {
    rounds.lock()
}

async fn copy(
    plan: WorkloadPlan,
    heard: SharedLedger,
    stopping: watch::Receiver<bool>,
    rounds: Arc<Mutex<RoundCounts>>,
) -> Result<(), Failure> {
    for run in 0.. {
        let mut feeder = WorkloadClient::start(&plan, &plan.feeder(run), &heard)?;
        let status = feeder.wait_until_finished(CLIENT_MAX).await?;
        if !status.success() {
            return Err(feeder.ended_early(status));
        }
        loop {
            let mut copier = WorkloadClient::start(&plan, &plan.copier(), &heard)?;
            let status = copier.wait_until_finished(CLIENT_MAX).await?;
            if status.success() {
                break;
            }
            lock(&rounds).copiers_failed.add(format!("{status}: {}", copier.last_words()));
            sleep(PAUSE).await;
        }
        lock(&rounds).done += 1;
        if *stopping.borrow() {
            break;
        }
        sleep(PAUSE).await;
    }
    Ok(())
}
