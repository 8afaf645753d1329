//! [`RunningController`]: what a program holds of a controller, and by which it stops it.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use control_protocol::StatusReport;
use diagnostics::Failure;
use tokio::sync::watch;

use super::Controller;
use super::end::stopped_failure;
use super::host::{HostedController, StopRequest};

/// A [`Controller`] on threads of its own. It answers at its control socket, serves metrics if its file says so, and has all methods
/// of the controller.
///
/// Dropping it begins the same orderly stop as [`Self::stop`], without waiting for it, and needs no runtime. A program that exits before
/// the stop is over loses nothing, as after a crash.
#[must_use = "the controller stops when this is dropped"]
pub struct RunningController {
    hosted: HostedController,
    stop: StopRequest,
}

impl Deref for RunningController {
    type Target = Controller;

    fn deref(&self) -> &Controller {
        &self.hosted.controller
    }
}

impl fmt::Debug for RunningController {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RunningController")
            .field("node_id", &self.data_dir.node_id)
            .field("cluster_id", &self.data_dir.cluster_id)
            .field("data_dir", &self.data_dir.path)
            .field("stage", &*self.stage.borrow())
            .finish_non_exhaustive()
    }
}

impl RunningController {
    pub(super) fn new(hosted: HostedController, stop: StopRequest) -> Self {
        Self { hosted, stop }
    }

    /// The controller. A clone of it does not keep it running.
    pub fn controller(&self) -> &Arc<Controller> {
        &self.hosted.controller
    }

    /// How many topics the cluster had when the controller started, which is about how many a copy will find.
    pub fn topics_at_start(&self) -> u64 {
        self.hosted.topics_at_start
    }

    /// Runs `work` on the controller's threads, from the first poll on. It goes on if the returned future is dropped, and ends with the
    /// controller: a stop waits ten seconds for it, and then drops it.
    ///
    /// # Errors
    /// Those of `work`; `CONTROLLER_STOPPED` if a stop had begun before it, or has cut it off; or it has panicked.
    pub async fn run_to_completion<T, F>(&self, work: impl FnOnce(Arc<Controller>) -> F) -> Result<T, Failure>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Failure>> + Send + 'static,
    {
        // Subscribe before the check, so that a stop either is seen here or waits for this work.
        let open_work = self.hosted.open_work.subscribe();
        if self.stop.is_made() {
            return Err(stopped_failure());
        }

        let controller = Arc::clone(self.controller());
        let working = work(Arc::clone(&controller));
        let task = self.hosted.runtime.spawn(async move {
            let result = tokio::select! {
                biased;
                () = controller.wait_until_stopping() => Err(cut_off_failure()),
                result = working => result,
            };
            drop(open_work);
            result
        });
        match task.await {
            Ok(result) => result,
            Err(error) if error.is_cancelled() => Err(cut_off_failure()),
            Err(error) => Err(Failure::damaged("the call has panicked").because_of(error).next("report this")),
        }
    }

    /// Answers the open requests, makes another voter the leader, closes the log, ends every task, and returns the last status. After a
    /// hand-over it also leaves the data directory to Kafka's controller. When it returns, the directory and the ports are free.
    ///
    /// It may be called several times and from several tasks, which all get the same result. Once it has been polled, the stop goes on
    /// even if the future is dropped.
    ///
    /// This does not give the controller role back: that takes [`Controller::roll_back`]. Without it the next [`Controller::run`] goes
    /// on where this one was, and until then the brokers depend on the other controllers.
    ///
    /// # Errors
    /// The log had stopped before, or could not be synced; or the directory can't be left to Kafka. Nothing that was acknowledged is lost.
    pub async fn stop(&self) -> Result<StatusReport, Failure> {
        let (last, stopped) = self.stop_with_status().await;
        stopped.map(|()| last)
    }

    /// [`Self::stop`], with the last status even if it fails.
    pub async fn stop_with_status(&self) -> (StatusReport, Result<(), Failure>) {
        self.stop.make();
        match wait_for_value(self.hosted.outcome.clone()).await {
            Some(outcome) => outcome,
            None => {
                let failure = Failure::damaged("the controller has panicked while it was stopping").next("report this");
                (self.read_status().await, Err(failure))
            }
        }
    }
}

/// The value of a channel, once it has one; `None` if its sender is gone before that.
async fn wait_for_value<T: Clone>(mut channel: watch::Receiver<Option<T>>) -> Option<T> {
    channel.wait_for(Option::is_some).await.ok()?.clone()
}

fn cut_off_failure() -> Failure {
    stopped_failure().why("the call was under way, and may have taken effect")
}
