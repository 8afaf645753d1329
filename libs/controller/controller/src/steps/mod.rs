//! A migration that a program drives, step by step. Nothing is remembered between two steps but the program's consent: each begins with a
//! look at the cluster.

mod consent;
mod ports;
mod run;
mod step;

use std::sync::Arc;
use std::time::Duration;

use control_protocol::roll::RollDirection;
use data_directory::hand_over::KAFKA_PROPERTIES;
use deployment::embedded::refuse_migration_mode;
use futures::FutureExt as _;
use parking_lot::Mutex;
use tokio::sync::{OwnedMutexGuard, oneshot};
use tokio::time::{Instant, sleep, sleep_until};

pub use self::consent::Confirmation;
use self::consent::Consent;
use self::run::StageRun;
pub use self::step::{BrokerChange, Brokers, FileChange, Step};
use crate::{AcceptedFindings, Controller, ControllerEnd, Failure, RunOptions};

/// The least time between two runs that end with a step, so that a loop which can't do its step does not keep the cluster busy.
const RETRY_PAUSE: Duration = Duration::from_secs(3);

/// How often the leadership is looked at.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// What a controller has for its steps.
#[derive(Default)]
pub(crate) struct StepDriver {
    brokers: Option<Arc<dyn Brokers>>,
    stays: bool,
    consent: Consent,
    accepted: Mutex<diagnostics::AcceptedFindings>,
    /// When the last step was returned. A run holds the lock, so that one which was cancelled ends before the next begins.
    last_step: Arc<tokio::sync::Mutex<Option<Instant>>>,
}

impl RunOptions {
    /// Lets [`Controller::next_step`] see the brokers.
    pub fn brokers(mut self, brokers: impl Brokers) -> Self {
        self.driver.brokers = Some(Arc::new(brokers));
        self
    }

    /// Makes the steps end with the finalization, so that this controller goes on in place of Kafka's. Give it to all controllers.
    pub fn stay(mut self) -> Self {
        self.driver.stays = true;
        self
    }
}

impl Controller {
    /// Runs the stages of `zk2kraft migrate`, with their checks, the backup and the permits, until the program has to do something.
    ///
    /// Call it in a loop on every controller. Only the leader returns the steps for the brokers; the others wait until they lead, or
    /// until the migration ends. So a program can be killed at any time, and the next leader goes on.
    ///
    /// If you cancel it, a takeover, finalization, hand-over or rollback that has begun goes on, and the next call finds the result.
    ///
    /// # Errors
    /// The controller can't go on; or it was started without [`RunOptions::brokers`], or without relays. An obstacle in
    /// the cluster is not an error, but [`Step::Blocked`].
    pub async fn next_step(&self) -> Result<Step, Failure> {
        let driver = &self.0.driver;
        let config = &self.0.config.settings;
        let Some(brokers) = &driver.brokers else {
            let unseen = diagnostics::Failure::usage("there are no steps, because the brokers can't be seen");
            return Err(Failure::of(unseen.next("call `brokers` on the builder")));
        };

        loop {
            let last_step = Arc::clone(&driver.last_step).lock_owned().await;
            if let Some(returned) = *last_step {
                sleep_until(returned + RETRY_PAUSE).await;
            }
            if self.is_ending() {
                return self.conclude(self.wait_for_end().await?).await;
            }

            let is_finalized = self.engine().is_finalized();
            let has_no_migration = !is_finalized && !self.engine().names_zookeeper();
            if has_no_migration || (is_finalized && driver.stays) {
                return Ok(Step::Stay);
            }
            if !is_finalized && config.quorum.relays.is_empty() {
                return Err(Failure::of(refuse_migration_mode()));
            }

            if self.engine().leads() {
                let status = self.engine().read_status().await;
                let run = StageRun {
                    config: config.clone(),
                    accepted: self.list_accepted(),
                    status,
                    stays: driver.stays,
                    brokers: Arc::clone(brokers),
                    consent: driver.consent.clone(),
                };
                let step = tokio::select! {
                    biased;
                    () = self.wait_until_deposed() => None,
                    step = run_on_thread(run, last_step) => step?,
                };
                // A run fails if the controller ends under it, which is not worth a step. But a takeover that has undone itself has a reason.
                let is_undone = matches!(self.wait_for_end().now_or_never(), Some(Ok(ControllerEnd::RolledBack)));
                if let Some(step) = step
                    && (is_undone || !self.is_ending())
                {
                    driver.consent.note(&step);
                    return Ok(step);
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Begins a rollback. From now on [`Self::next_step`] takes the brokers back to ZooKeeper on whichever controller leads, and ends
    /// with [`Step::RolledBack`]. If you cancel it, the rollback may have begun.
    ///
    /// # Errors
    /// This controller does not lead, or the migration is finalized. If the quorum has not answered, it may have begun all the same.
    pub async fn turn_back(&self) -> Result<(), Failure> {
        self.complete(|engine| async move { engine.set_direction(RollDirection::Back).await }).await
    }

    /// Accepts these findings in the later steps of this process, beside those in the file's `zk2kraft.accept`. Use it for a person's
    /// answer to a [`Step::Blocked`]. Another leader does not know of it, and asks again.
    pub fn accept(&self, findings: &AcceptedFindings) {
        self.0.driver.accepted.lock().extend(findings.0.iter().cloned());
    }

    fn list_accepted(&self) -> diagnostics::AcceptedFindings {
        self.engine().add_accepted(&self.0.driver.accepted.lock())
    }

    fn is_ending(&self) -> bool {
        self.engine().check_running().is_err() || self.wait_for_end().now_or_never().is_some()
    }

    async fn wait_until_deposed(&self) {
        while self.engine().leads() {
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn conclude(&self, end: ControllerEnd) -> Result<Step, Failure> {
        self.stop().await?;
        match end {
            ControllerEnd::HandedOver => Ok(Step::StartKafka(self.0.config.data_dir().join(KAFKA_PROPERTIES))),
            ControllerEnd::RolledBack | ControllerEnd::TrialOver => Ok(Step::RolledBack),
            ControllerEnd::Stopped => Ok(Step::Stopped),
        }
    }
}

/// Runs the stages on a thread of their own, because their futures are not `Send`. Dropping this future ends the run.
async fn run_on_thread(
    run: StageRun,
    mut last_step: OwnedMutexGuard<Option<Instant>>,
) -> Result<Option<Step>, Failure> {
    let runtime = tokio::runtime::Handle::current();
    let (mut sender, receiver) = oneshot::channel();
    tokio::task::spawn_blocking(move || {
        let step = runtime.block_on(async {
            tokio::select! {
                biased;
                () = sender.closed() => None,
                step = run.find_step() => step,
            }
        });
        *last_step = step.as_ref().map(|_| Instant::now());
        drop(sender.send(step));
    });
    receiver.await.map_err(|_| Failure::of(diagnostics::Failure::failed("the search for the next step has panicked")))
}
