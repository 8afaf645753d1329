//! When a controller has nothing left to do, can't go on, or is stopped.

use std::time::Duration;

use control_protocol::explain_store_error;
use diagnostics::{Failure, FailureCode};
use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared};
use metadata_core::error::{Error, ErrorKind};
use migration::gate::LogPhase;
use migration::{DriverState, Migration};
use store_kraft::SupervisedTask;
use tokio::time::timeout;

use super::Controller;
use crate::quorum::explain_stopped_log;
use crate::report::refusal::explain_stop;
use crate::rollback::ShutdownReason;
use crate::takeover_order::StoredOrder;
use crate::without_zookeeper::check_not_migrating;

/// How often the migration's status is checked while it does not change. A takeover can end without any change to it.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Why a controller has nothing left to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ControllerEnd {
    /// The migration was rolled back: on request, or because the brokers did not work with the controllers after the takeover.
    RolledBack,
    /// A takeover on trial was rolled back. Stop the controller and run it again, and it waits for the next takeover.
    TrialOver,
    /// Apache Kafka's controllers take over. Stop this one, and start Kafka's in its data directory.
    HandedOver,
    /// The controller was stopped, and its data directory and its ports are free.
    Stopped,
}

/// How far the stop of a controller is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum LifeStage {
    Running,
    /// Its parts are being closed, so their errors no longer mean that something is wrong.
    Stopping,
    Stopped,
}

/// The task that runs the migration. Dropping this aborts it.
pub(super) struct MigrationTask {
    end: Shared<BoxFuture<'static, Option<Failure>>>,
    _task: SupervisedTask,
}

impl MigrationTask {
    pub(super) fn spawn(migration: Migration) -> Self {
        let running = tokio::spawn(migration.run());
        let task = running.abort_handle().into();
        let end = running.map(|ended| match ended {
            Ok(Ok(())) => None,
            Ok(Err(error)) => Some(explain_stopped_log(error).while_doing("the controller has stopped")),
            Err(error) if error.is_cancelled() => Some(stopped_failure()),
            Err(error) => Some(
                Failure::damaged("the controller has stopped")
                    .because_of(error)
                    .next("report this, with the lines above it"),
            ),
        });
        Self { end: end.boxed().shared(), _task: task }
    }

    /// Waits for its end, and returns the reason unless it was asked to stop.
    pub(super) async fn wait(&self) -> Option<Failure> {
        self.end.clone().await
    }
}

/// The failure of a call to a controller that was stopped.
pub(super) fn stopped_failure() -> Failure {
    Failure::failed("the controller has stopped")
        .classify(FailureCode::ControllerStopped)
        .next("check its log, then start it again")
}

impl Controller {
    /// Returns once there is nothing left to control, or a stop is over. Temporary problems, such as an unreachable ZooKeeper, are waited
    /// out. A rollback or a hand-over is still reported after the stop that follows it. Several tasks may wait at once, and dropping the
    /// future changes nothing.
    ///
    /// # Errors
    /// The controller can't go on without an operator: for example its disk is full, or another controller has been active in ZooKeeper.
    pub async fn wait_for_end(&self) -> Result<ControllerEnd, Failure> {
        let over = tokio::select! {
            biased;
            () = self.wait_until_stopping() => Err(stopped_failure()),
            failure = self.wait_until_stuck() => Err(failure),
            over = self.wait_until_over() => over,
            failure = self.wait_until_ended() => Err(failure),
        };
        let reason = if self.check_running().is_ok() {
            Some(over?)
        } else {
            self.wait_for_stage(LifeStage::Stopped).await;
            self.read_shutdown_reason()
        };
        match reason {
            Some(ShutdownReason::RolledBack) if StoredOrder::is_on_trial(&*self.log) => Ok(ControllerEnd::TrialOver),
            Some(ShutdownReason::RolledBack) => Ok(ControllerEnd::RolledBack),
            Some(ShutdownReason::HandedOver) => Ok(ControllerEnd::HandedOver),
            None => Ok(ControllerEnd::Stopped),
        }
    }

    /// Returns when the migration has ended by itself, because the log has stopped.
    pub async fn wait_until_ended(&self) -> Failure {
        match self.migration.wait().await {
            Some(failure) => failure,
            None => std::future::pending().await,
        }
    }

    /// Checks that the controller has not begun to close.
    ///
    /// # Errors
    /// `CONTROLLER_STOPPED`.
    pub fn check_running(&self) -> Result<(), Failure> {
        if *self.stage.borrow() == LifeStage::Running { Ok(()) } else { Err(stopped_failure()) }
    }

    /// Returns once the controller has begun to close. A call that waits for one of its tasks must also wait for this.
    pub async fn wait_until_stopping(&self) {
        self.wait_for_stage(LifeStage::Stopping).await;
    }

    async fn wait_for_stage(&self, wanted: LifeStage) {
        // The channel can't close, because the controller has a sender.
        drop(self.stage.subscribe().wait_for(|stage| *stage >= wanted).await);
    }

    /// The failure for an error of a request to the migration, which says that dual-write does not run, but not whether it ever will.
    pub(super) fn explain_migration_error(&self, error: Error) -> Failure {
        let failure = explain_store_error(error);
        if self.check_running().is_err() {
            return failure.classify(FailureCode::ControllerStopped);
        }
        match LogPhase::of(&self.log.image()) {
            LogPhase::None | LogPhase::PostMigration => failure.classify(FailureCode::NoMigration),
            LogPhase::Empty | LogPhase::PreMigration => failure.classify(FailureCode::TooEarly),
            LogPhase::Migration => failure,
        }
    }

    /// Whether a rollback or a hand-over is done.
    pub(super) fn read_shutdown_reason(&self) -> Option<ShutdownReason> {
        self.rollback_context.outcome.borrow().clone()?.ok()
    }

    async fn wait_until_stuck(&self) -> Failure {
        let mut status = self.watch();
        loop {
            {
                let current = status.borrow_and_update();
                // A controller that has started with an empty directory gets its log from the others. Only a leader is sure to have all
                // of it, and not just the part up to the finalization.
                if !self.settings.names_zookeeper()
                    && current.leadership.is_some()
                    && let Err(failure) = check_not_migrating(current.log_state)
                {
                    return failure;
                }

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
