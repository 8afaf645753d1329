//! A process that can be suspended or killed at any of its calls.

use parking_lot::Mutex;
use tokio::sync::Notify;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ProcessState {
    Running,
    Paused,
    Dead,
}

/// One run of a controller. All of its calls go through here.
#[derive(Debug)]
pub(super) struct SimProcess {
    life: Mutex<ProcessState>,
    changed: Notify,
}

impl SimProcess {
    pub(super) fn new() -> Self {
        Self { life: Mutex::new(ProcessState::Running), changed: Notify::new() }
    }

    fn life(&self) -> ProcessState {
        *self.life.lock()
    }

    fn set(&self, to: ProcessState) {
        let mut life = self.life.lock();
        if *life != ProcessState::Dead {
            *life = to;
        }
        drop(life);
        self.changed.notify_waiters();
    }

    /// Suspends the process: it gets no answers or news, and does not notice that time passes.
    pub(super) fn pause(&self) {
        self.set(ProcessState::Paused);
    }

    pub(super) fn wake(&self) {
        self.set(ProcessState::Running);
    }

    /// Kills the process: none of its calls has an effect or returns anymore.
    pub(super) fn kill(&self) {
        self.set(ProcessState::Dead);
    }

    pub(super) fn is_dead(&self) -> bool {
        self.life() == ProcessState::Dead
    }

    pub(super) fn is_paused(&self) -> bool {
        self.life() == ProcessState::Paused
    }

    /// The result of `work`; `None` if the process is killed first.
    pub(super) async fn run_unless_killed<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let mut work = std::pin::pin!(work);
        loop {
            let changed = self.changed.notified();
            if self.is_dead() {
                return None;
            }
            tokio::select! {
                biased;
                () = changed => {}
                done = &mut work => return Some(done),
            }
        }
    }

    /// Returns when the process runs: immediately, later, or never.
    pub(super) async fn turn(&self) {
        loop {
            let changed = self.changed.notified();
            if self.life() == ProcessState::Running {
                return;
            }
            changed.await;
        }
    }
}
