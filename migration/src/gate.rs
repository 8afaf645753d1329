//! The gate in front of the metadata log: which writes may be made now, which wait for ZooKeeper, and which are
//! refused.
//!
//! During dual-write, ZooKeeper is slightly behind the log. When it is behind by more than a [`DivergenceBudget`],
//! *administrative* writes wait for it, so that a rollback never loses more than that. Changes of brokers, leaders and
//! in-sync replicas never wait, so an outage of ZooKeeper takes no partition offline. Before the copy, everything but
//! the brokers' own registrations is refused with an error that clients retry. `admission` is the rule, a table
//! (`as_markdown` prints it).
//!
//! A controller that embeds the migration creates one [`Gate`], feeds it, and calls it before each append:
//!
//! ```no_run
//! # async fn example(log: std::sync::Arc<dyn metadata_core::log::MetadataLog>, handle: migration::MigrationHandle)
//! # -> Result<(), Box<dyn std::error::Error>> {
//! use std::time::Duration;
//! use migration::gate::{DivergenceBudget, Gate, WriteClass};
//!
//! let gate = Gate::over(&log.image(), DivergenceBudget::default());
//! let fed = gate.clone();
//! let feeding = tokio::spawn(async move { fed.follow(handle.watch(), log).await });
//!
//! // CreateTopics: wait as long as the client does, then decide on the newest image and append.
//! gate.pass(WriteClass::Administrative, Duration::from_secs(30)).await?;
//! # feeding.abort();
//! # Ok(())
//! # }
//! ```
//!
//! - Pass the gate *before* deciding, because the image may change while the write waits. Don't hold a lock meanwhile
//!   that a write which never waits may need.
//! - Answer a [`GateError`] with its [`kafka_error_code`](GateError::kafka_error_code).
//! - [`Gate::status`] has the figures, `ZooKeeperBlockingKRaftMillis` among them.

#![expect(clippy::disallowed_methods, reason = "the gate makes writes wait, and measures for how long")]

mod admission;
mod error;
mod meter;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use metadata_core::error::{Error, ErrorKind};
use metadata_core::id::Position;
use metadata_core::image::MetadataImage;
use metadata_core::log::MetadataLog;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

pub use admission::{
    DivergenceBudget, GateDecision, GateObservation, GateRefusal, LogPhase, StoreLag, WaitReason, WriteClass,
    admission, as_markdown,
};
pub use error::GateError;
pub(crate) use meter::LagMeter;
use meter::{AlarmEvent, LagAlarm, millis};

use crate::status::MigrationStatus;

/// How often to measure the lag while ZooKeeper is behind, because its lag in time grows even without an update.
const MEASURE_EVERY: Duration = Duration::from_millis(250);

/// Permission for a write, which may have had to wait. Decide on the image as it is now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GatePass {
    class: WriteClass,
    waited: Duration,
}

impl GatePass {
    /// The class of the write.
    pub fn class(&self) -> WriteClass {
        self.class
    }

    /// How long the write waited.
    pub fn waited(&self) -> Duration {
        self.waited
    }
}

/// The gate's state and metrics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GateStatus {
    /// The phase of the migration, according to the log.
    pub phase: LogPhase,
    /// How far ZooKeeper is behind; `None` while that is unknown.
    pub lag: Option<StoreLag>,
    /// How far ZooKeeper may be behind.
    pub budget: DivergenceBudget,
    /// For how long the gate has been closed to administrative writes, in milliseconds; `None` while it is open.
    pub closed_ms: Option<u64>,
    /// Writes that are waiting now.
    pub waiting: u64,
    /// Writes that have had to wait, including those that are waiting now.
    pub waited: u64,
    /// How many of them gave up because of a timeout.
    pub timed_out: u64,
    /// Kafka's draft metric `ZooKeeperBlockingKRaftMillis`: how long any write has been waiting for ZooKeeper,
    /// including the present wait. Two writes that wait at the same time count once.
    pub zookeeper_blocking_kraft_ms: u64,
}

/// The gate. Clones are the same gate.
#[derive(Debug, Clone)]
pub struct Gate {
    shared: Arc<GateState>,
}

#[derive(Debug)]
struct GateState {
    budget: DivergenceBudget,
    observation: watch::Sender<GateObservation>,
    counters: Mutex<GateCounters>,
    /// The moment that times are counted from.
    start: Instant,
}

#[derive(Debug, Default)]
struct GateCounters {
    alarm: LagAlarm,
    /// The number of writes that are waiting now.
    waiting: u64,
    /// When `waiting` last rose from zero.
    waiting_since: Duration,
    /// The total length of the past periods in which any write was waiting.
    blocked: Duration,
    waited: u64,
    timed_out: u64,
}

impl GateState {
    fn lock_counters(&self) -> MutexGuard<'_, GateCounters> {
        self.counters.lock()
    }

    fn now(&self) -> Duration {
        self.start.elapsed()
    }
}

impl Gate {
    /// Creates a gate whose first observation is `first`.
    pub fn new(first: GateObservation, budget: DivergenceBudget) -> Self {
        let (observation, _) = watch::channel(first);
        let shared = GateState { budget, observation, counters: Mutex::default(), start: Instant::now() };
        let gate = Self { shared: Arc::new(shared) };
        gate.update(first);
        gate
    }

    /// A gate over a log that ends with this image, before ZooKeeper's position is known.
    pub fn over(image: &MetadataImage, budget: DivergenceBudget) -> Self {
        Self::new(GateObservation { phase: LogPhase::of(image), lag: None }, budget)
    }

    /// Takes a new observation, and lets through the writes that waited for it. Call it when the log or ZooKeeper's
    /// position has moved, and at intervals while ZooKeeper is behind; [`Self::follow`] does both.
    pub fn update(&self, observation: GateObservation) {
        let budget = self.shared.budget;
        let now = self.shared.now();
        let alarm_event = {
            let mut counters = self.shared.lock_counters();
            let decision =
                |observation| std::mem::discriminant(&admission(observation, WriteClass::Administrative, budget));
            self.shared.observation.send_if_modified(|present| {
                // Waiting writes are woken only by changes that may affect the decision, not by every step of the lag.
                let before = std::mem::replace(present, observation);
                before.phase != observation.phase || decision(before) != decision(observation)
            });
            let has_waiting_writes = counters.waiting > 0;
            counters.alarm.observe(observation, budget, has_waiting_writes, now)
        };
        match alarm_event {
            Some(AlarmEvent::Exceeded(lag)) => {
                tracing::warn!(
                    "ZooKeeper is {lag} behind the metadata log, more than {budget}: administrative writes wait"
                );
            }
            Some(AlarmEvent::LagUnknown(lasted)) => tracing::warn!(
                "ZooKeeper's position has been unknown for {} ms: administrative writes wait",
                millis(lasted)
            ),
            Some(AlarmEvent::Reopened { after, worst }) => tracing::warn!(
                "ZooKeeper is within {budget} of the metadata log again, after {} ms; it was up to {worst} behind",
                millis(after)
            ),
            None => {}
        }
    }

    /// Waits until a write of this class may be made, for at most `wait_max`. A class that never waits is answered at
    /// once, whatever else is waiting. Dropping the future just ends the wait.
    ///
    /// # Errors
    /// `Refused` in a phase that does not allow the write, even if the phase begins while it waits. `TimedOut` after
    /// `wait_max`.
    pub async fn pass(&self, class: WriteClass, wait_max: Duration) -> Result<GatePass, GateError> {
        let mut updates = self.shared.observation.subscribe();
        // `borrow_and_update` holds a lock, so the value is copied out at once.
        let observation = *updates.borrow_and_update();
        if let Some(answer) = self.answer(observation, class, Duration::ZERO) {
            return answer;
        }

        let ticket = WaitTicket::take(&self.shared);
        let deadline = sleep(wait_max);
        tokio::pin!(deadline);
        loop {
            let out_of_time = tokio::select! {
                biased;
                // An update since the last read counts as unseen, so none is missed in between.
                _ = updates.changed() => false,
                () = &mut deadline => true,
            };
            let observation = *updates.borrow_and_update();
            if let Some(answer) = self.answer(observation, class, ticket.waited()) {
                return answer;
            }
            if out_of_time {
                return Err(self.record_timeout(observation, class, &ticket));
            }
        }
    }

    /// Like [`Self::pass`], but returns `None` if the write would have to wait. It does not count as a waiting write.
    ///
    /// # Errors
    /// `Refused`, as [`Self::pass`].
    pub fn try_pass(&self, class: WriteClass) -> Result<Option<GatePass>, GateError> {
        let observation = *self.shared.observation.borrow();
        self.answer(observation, class, Duration::ZERO).transpose()
    }

    /// The result of [`Self::pass`] for this observation; `None` if the write must wait.
    fn answer(
        &self,
        observation: GateObservation,
        class: WriteClass,
        waited: Duration,
    ) -> Option<Result<GatePass, GateError>> {
        match admission(observation, class, self.shared.budget) {
            GateDecision::Pass => Some(Ok(GatePass { class, waited })),
            GateDecision::Refuse(refusal) => Some(Err(GateError::Refused { class, phase: observation.phase, refusal })),
            GateDecision::Wait(_) => None,
        }
    }

    /// Counts a write that has waited in vain, and returns its error.
    fn record_timeout(&self, observation: GateObservation, class: WriteClass, ticket: &WaitTicket<'_>) -> GateError {
        let now = self.shared.now();
        let mut counters = self.shared.lock_counters();
        counters.timed_out += 1;
        let closed = match counters.alarm.closed_since() {
            Some(since) => now.saturating_sub(since),
            None => Duration::ZERO,
        };
        let reason = match observation.lag {
            Some(lag) => WaitReason::OverBudget(lag),
            None => WaitReason::LagUnknown,
        };
        GateError::TimedOut {
            class,
            reason,
            budget: self.shared.budget,
            waited_ms: millis(ticket.waited()),
            closed_ms: millis(closed),
        }
    }

    /// The gate's present state and metrics.
    pub fn status(&self) -> GateStatus {
        let GateObservation { phase, lag } = *self.shared.observation.borrow();
        let now = self.shared.now();
        let counters = self.shared.lock_counters();
        let current_wait =
            if counters.waiting > 0 { now.saturating_sub(counters.waiting_since) } else { Duration::ZERO };
        GateStatus {
            phase,
            lag,
            budget: self.shared.budget,
            closed_ms: counters.alarm.closed_since().map(|since| millis(now.saturating_sub(since))),
            waiting: counters.waiting,
            waited: counters.waited,
            timed_out: counters.timed_out,
            zookeeper_blocking_kraft_ms: millis(counters.blocked + current_wait),
        }
    }

    /// Feeds the gate from a migration and its log, until one of them has ended.
    ///
    /// # Errors
    /// The log's error, or `Unavailable` when the migration is gone. The gate keeps its last decision.
    pub async fn follow(&self, status: watch::Receiver<MigrationStatus>, log: Arc<dyn MetadataLog>) -> Error {
        self.follow_position(status, |status| status.store_position, log).await
    }

    async fn follow_position<S>(
        &self,
        mut status: watch::Receiver<S>,
        store_position: impl Fn(&S) -> Option<Position>,
        log: Arc<dyn MetadataLog>,
    ) -> Error {
        let mut meter = LagMeter::default();
        loop {
            // ZooKeeper's position is read first, so the lag may come out slightly too large, but never too small.
            let store_end = store_position(&status.borrow_and_update()).map(|position| position.end_offset);
            let image = log.image();
            let log_end = image.position().end_offset;
            let lag = meter.observe(log_end, store_end, self.shared.now());
            self.update(GateObservation { phase: LogPhase::of(&image), lag });
            tokio::select! {
                changed = status.changed() => if changed.is_err() {
                    return Error::not_applied(ErrorKind::Unavailable, "the migration has ended");
                },
                grown = log.wait_for_commit(log_end) => if let Err(error) = grown {
                    return error;
                },
                () = sleep(MEASURE_EVERY), if lag.is_none_or(|lag| lag.records > 0) => {}
            }
        }
    }
}

/// Counts a write as waiting, until it is dropped.
struct WaitTicket<'a> {
    shared: &'a GateState,
    since: Duration,
}

impl<'a> WaitTicket<'a> {
    fn take(shared: &'a GateState) -> Self {
        let since = shared.now();
        let mut counters = shared.lock_counters();
        if counters.waiting == 0 {
            counters.waiting_since = since;
        }
        counters.waiting += 1;
        counters.waited += 1;
        Self { shared, since }
    }

    fn waited(&self) -> Duration {
        self.shared.now().saturating_sub(self.since)
    }
}

impl Drop for WaitTicket<'_> {
    fn drop(&mut self) {
        let now = self.shared.now();
        let mut counters = self.shared.lock_counters();
        counters.waiting = counters.waiting.saturating_sub(1);
        if counters.waiting == 0 {
            let lasted = now.saturating_sub(counters.waiting_since);
            counters.blocked += lasted;
        }
    }
}
