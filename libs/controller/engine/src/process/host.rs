//! The threads of a controller, from its start to its stop.
//!
//! A controller has a tokio runtime of its own, and a thread that owns that runtime. So its stop does not depend on the program's
//! runtime, which may be idle or gone when the last handle is dropped. And shutting the runtime down ends every task, including those
//! that no part of the controller keeps a handle to.

use std::sync::Arc;
use std::time::Duration;

use control_protocol::StatusReport;
use data_directory::hand_over::HandOverRecord;
use diagnostics::Failure;
use futures::future::BoxFuture;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::{oneshot, watch};
use tokio::time::timeout;

use super::end::LifeStage;
use super::run::{RunOptions, StartedController, start};
use super::tenancy::Tenancy;
use super::{Controller, RunningController};
use crate::control::FINISH_MAX;
use crate::rollback::ShutdownReason;

/// How long the end of the runtime waits for code that blocks a thread. A thread that takes longer is left behind.
const BLOCKING_MAX: Duration = Duration::from_secs(5);

/// The last status of a controller, and whether it has stopped cleanly.
type StopOutcome = (StatusReport, Result<(), Failure>);

/// The right to stop a controller. Dropping it makes the request.
pub(super) struct StopRequest(watch::Sender<bool>);

impl StopRequest {
    pub(super) fn make(&self) {
        self.0.send_replace(true);
    }

    pub(super) fn is_made(&self) -> bool {
        *self.0.borrow()
    }

    async fn wait_until_made(&self) {
        // The channel can't close, because this is a sender.
        drop(self.0.subscribe().wait_for(|is_made| *is_made).await);
    }

    fn share(&self) -> Self {
        Self(self.0.clone())
    }
}

impl Drop for StopRequest {
    fn drop(&mut self) {
        self.make();
    }
}

/// What the thread of a controller passes to the program once the controller runs.
pub(super) struct HostedController {
    pub(super) controller: Arc<Controller>,
    pub(super) topics_at_start: u64,
    pub(super) runtime: Handle,
    /// Has a receiver for each piece of work that a stop waits for.
    pub(super) open_work: watch::Sender<()>,
    pub(super) outcome: watch::Receiver<Option<StopOutcome>>,
}

/// Starts a controller on threads of its own. It stops when `shutdown` resolves, or when this future or its result is dropped.
pub(super) async fn host(
    options: RunOptions,
    shutdown: Option<BoxFuture<'static, ()>>,
) -> Result<RunningController, Failure> {
    let stop = StopRequest(watch::Sender::new(false));
    let tenancy = Tenancy::begin(&options.config, stop.0.subscribe()).await?;

    let (started, starting) = oneshot::channel();
    let name = format!("controller-{}", options.config.node_id);
    let thread = ControllerThread { name: name.clone(), stop: stop.share(), _tenancy: tenancy };
    let spawned = std::thread::Builder::new().name(name).spawn(move || thread.run(options, shutdown, started));
    spawned.map_err(explain_missing_threads)?;

    let panicked = |_| Failure::damaged("the controller has panicked while it was starting").next("report this");
    let hosted = starting.await.map_err(panicked)??;
    Ok(RunningController::new(hosted, stop))
}

fn explain_missing_threads(error: std::io::Error) -> Failure {
    Failure::failed("can't start the controller's threads")
        .because_of(error)
        .next("raise this process's limits of threads and open files")
}

/// The thread that owns a controller's runtime.
struct ControllerThread {
    name: String,
    stop: StopRequest,
    _tenancy: Tenancy,
}

impl ControllerThread {
    /// Reports a failed start or the end only once everything is released, because the program may start again at once.
    fn run(
        self,
        options: RunOptions,
        shutdown: Option<BoxFuture<'static, ()>>,
        started: oneshot::Sender<Result<HostedController, Failure>>,
    ) {
        let (runtime, parts) = match self.start(options, shutdown) {
            Ok(running) => running,
            Err(failure) => {
                drop(self);
                // The caller may be gone.
                drop(started.send(Err(failure)));
                return;
            }
        };

        let controller = Arc::clone(&parts.controller);
        let stop_notice = StopNotice(controller.stage.clone());
        let outcome = watch::Sender::new(None);
        let open_work = watch::Sender::new(());
        // If the caller is gone, it has requested the stop.
        drop(started.send(Ok(HostedController {
            controller: Arc::clone(&controller),
            topics_at_start: parts.topics_at_start,
            runtime: runtime.handle().clone(),
            open_work: open_work.clone(),
            outcome: outcome.subscribe(),
        })));

        let (last, mut stopped) = runtime.block_on(self.serve_until_stopped(parts, &open_work));
        runtime.shutdown_timeout(BLOCKING_MAX);
        if stopped.is_ok() && controller.read_shutdown_reason() == Some(ShutdownReason::HandedOver) {
            stopped = HandOverRecord::hand_over(&controller.data_dir.path).map(drop);
        }
        if let Err(failure) = &stopped
            && outcome.is_closed()
        {
            tracing::warn!("a controller that was dropped has not stopped cleanly: {failure}");
        }

        drop(controller);
        drop(self);
        drop(stop_notice);
        outcome.send_replace(Some((last, stopped)));
    }

    fn start(
        &self,
        options: RunOptions,
        shutdown: Option<BoxFuture<'static, ()>>,
    ) -> Result<(Runtime, StartedController), Failure> {
        let runtime = Builder::new_multi_thread().thread_name(&self.name).enable_all().build();
        let runtime = runtime.map_err(explain_missing_threads)?;
        if let Some(shutdown) = shutdown {
            // The request is also made if the program's future panics, because nothing would stop the controller afterwards.
            let stop = self.stop.share();
            runtime.spawn(async move {
                shutdown.await;
                drop(stop);
            });
        }

        match runtime.block_on(Box::pin(start(options, self.stop.wait_until_made()))) {
            Ok(parts) => Ok((runtime, parts)),
            Err(failure) => {
                runtime.shutdown_timeout(BLOCKING_MAX);
                Err(failure)
            }
        }
    }

    async fn serve_until_stopped(&self, parts: StartedController, open_work: &watch::Sender<()>) -> StopOutcome {
        let StartedController { controller, control, monitoring, .. } = parts;
        tokio::select! {
            () = self.stop.wait_until_made() => {}
            () = controller.wait_until_stopping() => self.stop.make(),
        }

        // A client that requested a rollback still waits for the answer.
        let ((), finished) = tokio::join!(control.finish(), timeout(FINISH_MAX, open_work.closed()));
        if finished.is_err() {
            tracing::warn!("the controller stopped before it had finished every call");
        }
        drop(monitoring);

        let last = controller.read_status().await;
        (last, controller.close().await)
    }
}

/// Marks a controller as stopped when it is dropped, so that no task waits for ever if the thread panics.
struct StopNotice(watch::Sender<LifeStage>);

impl Drop for StopNotice {
    fn drop(&mut self) {
        self.0.send_replace(LifeStage::Stopped);
    }
}
