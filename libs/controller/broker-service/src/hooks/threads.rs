//! The threads on which hooks and gates run.
//!
//! They are not tokio's blocking threads, because the log's reads need those, and a runtime does not shut down while one
//! of them is stuck.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Weak, mpsc};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

/// The most hooks that run at a time, including those that are stuck. A thread can't be killed, so it counts until its
/// hook returns.
const THREADS_MAX: usize = 64;

/// Why a hook has given no answer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HookFailure {
    /// It has panicked.
    #[error("has panicked")]
    Panicked,
    /// It was called, and took too long.
    #[error("has not answered within {0:?}")]
    TimedOut(Duration),
    /// No thread became free in time.
    #[error("was not asked, because {THREADS_MAX} earlier calls have not returned")]
    AllStuck,
    /// The system has refused a new thread.
    #[error("was not asked, because no thread can be started: {0}")]
    NoThread(String),
}

/// Work for a thread. It gets what makes the thread available again, and releases that before it sends its answers, so
/// that the next call finds the thread idle.
struct HookJob {
    work: Box<dyn FnOnce(BusyThread) + Send>,
    thread: BusyThread,
}

/// The only way to reach a thread. If it is dropped instead of released, the thread ends.
struct BusyThread {
    jobs: mpsc::Sender<HookJob>,
    pool: Weak<HookThreads>,
    _permit: OwnedSemaphorePermit,
}

impl BusyThread {
    fn release(self) {
        if let Some(pool) = self.pool.upgrade() {
            pool.idle.lock().push(self.jobs);
        }
    }
}

/// Threads are started when they are needed, and end once this is dropped and their hooks have returned.
pub struct HookThreads {
    idle: Mutex<Vec<mpsc::Sender<HookJob>>>,
    permits: Arc<Semaphore>,
}

impl Default for HookThreads {
    fn default() -> Self {
        Self { idle: Mutex::default(), permits: Arc::new(Semaphore::new(THREADS_MAX)) }
    }
}

impl HookThreads {
    /// Calls `ask` for each question in turn, on another thread, and returns the answers in the same order. A panic fails
    /// one question. If the time runs out, all of them fail.
    pub async fn ask_each<Q: Send + Sync + 'static, A: Send + 'static>(
        self: &Arc<Self>,
        limit: Duration,
        questions: &Arc<[Q]>,
        ask: impl Fn(&Q) -> A + Send + 'static,
    ) -> Vec<Result<A, HookFailure>> {
        let (answers, answered) = oneshot::channel();
        let asked = Arc::clone(questions);
        let work = move |thread: BusyThread| {
            let awaited = asked.iter().take_while(|_| !answers.is_closed());
            let answer = |question| catch_unwind(AssertUnwindSafe(|| ask(question))).map_err(|_| HookFailure::Panicked);
            let all: Vec<_> = awaited.map(answer).collect();
            thread.release();
            // The request may have given up.
            drop(answers.send(all));
        };

        let mut timeout_failure = HookFailure::AllStuck;
        let asking = async {
            self.start(Box::new(work)).await?;
            timeout_failure = HookFailure::TimedOut(limit);
            answered.await.map_err(|_| HookFailure::Panicked)
        };
        let outcome = tokio::time::timeout(limit, asking).await;
        match outcome.unwrap_or(Err(timeout_failure)) {
            Ok(answers) => answers,
            Err(failure) => questions.iter().map(|_| Err(failure.clone())).collect(),
        }
    }

    /// Gives `work` to a thread, as soon as one is free.
    async fn start(self: &Arc<Self>, work: Box<dyn FnOnce(BusyThread) + Send>) -> Result<(), HookFailure> {
        let no_thread = |error: &dyn std::error::Error| HookFailure::NoThread(error.to_string());
        let permit = Arc::clone(&self.permits).acquire_owned().await.map_err(|error| no_thread(&error))?;
        let idle = self.idle.lock().pop();
        let jobs = match idle {
            Some(jobs) => jobs,
            None => spawn_thread().map_err(|error| no_thread(&error))?,
        };
        let thread = BusyThread { jobs: jobs.clone(), pool: Arc::downgrade(self), _permit: permit };
        jobs.send(HookJob { work, thread }).map_err(|error| no_thread(&error))
    }
}

fn spawn_thread() -> std::io::Result<mpsc::Sender<HookJob>> {
    let (jobs, received) = mpsc::channel();
    std::thread::Builder::new().name("zk2kraft-hook".to_owned()).spawn(move || {
        for HookJob { work, thread } in received {
            work(thread);
        }
    })?;
    Ok(jobs)
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;
    use parking_lot::RwLock;

    use super::*;

    const PATIENCE: Duration = Duration::from_secs(60);
    const SHORT: Duration = Duration::from_millis(20);

    #[tokio::test]
    async fn a_panic_fails_one_question_and_the_thread_is_used_again() {
        let threads = Arc::<HookThreads>::default();
        let ask = |number: &u8| {
            assert_ne!(*number, 2, "on purpose");
            std::thread::current().id()
        };
        let first = threads.ask_each(PATIENCE, &[1, 2, 3].into(), ask).await;
        let later = threads.ask_each(PATIENCE, &[4].into(), ask).await;
        let thread = later[0].clone().unwrap();
        assert_ne!(thread, std::thread::current().id());
        assert_eq!(first, [Ok(thread), Err(HookFailure::Panicked), Ok(thread)]);
    }

    #[tokio::test]
    #[expect(clippy::await_holding_lock, reason = "the lock is what keeps the hooks stuck")]
    async fn stuck_threads_are_limited_and_serve_again_once_their_hooks_return() {
        let threads = Arc::<HookThreads>::default();
        let door = Arc::new(RwLock::new(()));
        let closed = door.write();
        let question: Arc<[()]> = [()].into();
        let entered = tokio::sync::watch::Sender::new(0);
        let stuck = (0..THREADS_MAX).map(|_| {
            let door = Arc::clone(&door);
            let entered = entered.clone();
            threads.ask_each(PATIENCE, &question, move |()| {
                entered.send_modify(|count| *count += 1);
                drop(door.read());
            })
        });
        // A request must not give up before its thread runs, because its hook would then not be called.
        let mut count = entered.subscribe();
        tokio::select! {
            answers = join_all(stuck) => panic!("the hooks are not stuck: {answers:?}"),
            _ = count.wait_for(|count| *count == THREADS_MAX) => {}
        }
        assert_eq!(threads.ask_each(SHORT, &question, |()| 7).await, [Err(HookFailure::AllStuck)]);
        drop(closed);
        assert_eq!(threads.ask_each(PATIENCE, &question, |()| 7).await, [Ok(7)]);
    }
}
