//! A controller that kills itself at a chosen moment (`chaos --at`), so that the state after the crash can be examined.
//!
//! An environment variable names the moment. Only the code that assembles a controller reads it; without the variable,
//! the controller uses its normal ports.

mod log;
mod point;
mod rollback;
mod session;
mod store;

use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU32, Ordering};

use controller_engine::{ChangeReport, LogEntrance, PortInterceptor, ProgressReporter};
use diagnostics::Failure;
use futures::future::BoxFuture;
use migration::MigrationPorts;
use migration::rollback::RollbackPorts;
use random_changes::RandomChanges;
use zk_session::ZkConnector;

use self::log::CrashingLog;
pub use self::point::{CrashPoint, CrashStep, CrashTiming};
use self::rollback::{CrashingKeeper, CrashingRole};
use self::session::CrashingConnector;
use self::store::{CrashingProjection, CrashingReplicas, CrashingStore};

/// The environment variable that names the moment.
pub const DIE_AT: &str = "XTASK_DIE_AT";

/// The current use of the ZooKeeper session, by which multis are distinguished.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
enum SessionPhase {
    Other,
    Claim,
    Sync,
    DualWrite,
}

/// The chosen moment, and how many repetitions remain.
#[derive(Debug)]
struct CrashPlan {
    moment: CrashPoint,
    passed: AtomicU32,
    phase: AtomicU8,
    copying: AtomicBool,
}

impl CrashPlan {
    /// The moment that the environment names, if any.
    ///
    /// # Errors
    /// The variable names a moment that does not exist.
    fn from_environment() -> Result<Option<Arc<Self>>, Failure> {
        let Ok(text) = std::env::var(DIE_AT) else { return Ok(None) };
        let moment: CrashPoint = text.parse().map_err(|reason: Failure| {
            Failure::usage(format!("{DIE_AT}={text} names no moment")).because(&reason).next(format!("unset {DIE_AT}"))
        })?;
        tracing::warn!("this controller will kill itself at {moment}: {DIE_AT} is set");
        Ok(Some(Arc::new(Self {
            moment,
            passed: AtomicU32::new(0),
            phase: AtomicU8::new(SessionPhase::Other as u8),
            copying: AtomicBool::new(false),
        })))
    }

    /// Called at every moment. Dies if it is the chosen one, otherwise returns.
    fn meet(&self, step: CrashStep, when: CrashTiming) {
        if (step, when) == (self.moment.step, self.moment.when)
            && self.passed.fetch_add(1, Ordering::SeqCst) + 1 == self.moment.number
        {
            die();
        }
    }

    fn enter(&self, phase: SessionPhase) {
        self.phase.store(phase as u8, Ordering::SeqCst);
    }

    /// The step that a multi of the chain belongs to; `None` outside the phases that count.
    fn multi(&self) -> Option<CrashStep> {
        let phase = self.phase.load(Ordering::SeqCst);
        [
            (SessionPhase::Claim, CrashStep::ClaimMulti),
            (SessionPhase::Sync, CrashStep::SyncMulti),
            (SessionPhase::DualWrite, CrashStep::DualWriteMulti),
        ]
        .into_iter()
        .find_map(|(in_phase, step)| (in_phase as u8 == phase).then_some(step))
    }
}

/// The interceptor for this process. It makes random changes, and kills the process if its environment says so.
///
/// # Errors
/// The variable names a moment that does not exist.
pub fn read_interceptor() -> Result<Arc<dyn PortInterceptor>, Failure> {
    Ok(match CrashPlan::from_environment()? {
        Some(plan) => Arc::new(CrashInterceptor(plan)),
        None => Arc::new(RandomChanges),
    })
}

/// Creates a controller's ports, which die at the chosen moment.
struct CrashInterceptor(Arc<CrashPlan>);

impl PortInterceptor for CrashInterceptor {
    fn connector(&self, inner: Arc<dyn ZkConnector>) -> Arc<dyn ZkConnector> {
        Arc::new(CrashingConnector { inner, fate: Arc::clone(&self.0) })
    }

    fn ports(&self, mut ports: MigrationPorts) -> MigrationPorts {
        let fate = || Arc::clone(&self.0);
        ports.log = Arc::new(CrashingLog { inner: ports.log, fate: fate() });
        ports.store = Arc::new(CrashingStore { inner: ports.store, fate: fate() });
        ports.assigned_replicas = Arc::new(CrashingReplicas { inner: ports.assigned_replicas, fate: fate() });
        ports.projection = Arc::new(CrashingProjection { inner: ports.projection, fate: fate() });
        ports
    }

    fn make_random_changes<'a>(
        &self,
        entrance: &'a LogEntrance,
        count: u64,
        seed: u64,
        reporter: &'a ProgressReporter,
    ) -> Option<BoxFuture<'a, Result<ChangeReport, Failure>>> {
        RandomChanges.make_random_changes(entrance, count, seed, reporter)
    }

    fn rollback(&self, RollbackPorts { log, role, keeper }: RollbackPorts) -> RollbackPorts {
        let role = Arc::new(CrashingRole { inner: role, fate: Arc::clone(&self.0) });
        RollbackPorts { log, role, keeper: Arc::new(CrashingKeeper { inner: keeper, fate: Arc::clone(&self.0) }) }
    }
}

/// Sends SIGKILL to this process, like `kill -9`: nothing is flushed, and no peer is notified. The thread does not
/// continue.
fn die() -> ! {
    // This returns only if there is no `kill` program. Aborting is then the best alternative, and a caller that expects
    // SIGKILL can see the difference.
    let sent = Command::new("kill").args(["-KILL", &std::process::id().to_string()]).status();
    tracing::error!(?sent, "can't kill this process");
    std::process::abort()
}
