//! The way back: ZooKeeper's controller role is returned to the brokers, and this log never claims it again.
//!
//! [`plan_rollback`] only reads. [`roll_back`] does the work:
//!
//! 1. Dual-write pauses at a batch boundary ([`MigrationHandle::hold`]). A migration that has copied nothing yet is
//!    stopped.
//! 2. The keeper saves a copy of what will be deleted, and records durably that a rollback has begun.
//! 3. One write gives the role back, or nothing happens.
//! 4. The keeper seals the log, and the migration is stopped.
//! 5. The rollback checks whether a ZooKeeper-mode controller can be elected and, if brokers are alive, waits until one
//!    is.
//!
//! If a process dies at any point, the same call does the rest, because what was written can be seen in ZooKeeper and
//! in the log. Between steps 2 and 4 no controller may start on this log, which the keeper's record prevents. In log
//! state MIGRATION none would claim anyway, because a ZooKeeper without marker and controller counts as governed by
//! another controller.
//!
//! ```no_run
//! # async fn example(
//! #     ports: migration::rollback::RollbackPorts,
//! #     handle: migration::MigrationHandle,
//! # ) -> Result<(), metadata_core::error::Error> {
//! use migration::rollback::{RollbackOptions, plan_rollback, roll_back};
//!
//! // What was found, what would be deleted, and which brokers should be restarted. Nothing is written.
//! let plan = plan_rollback(&ports).await?;
//! println!("{}: {:?}, {:?}", plan.start_state.name(), plan.deleted, plan.partitions.mismatch_examples);
//!
//! let done = roll_back(&ports, Some(&handle), RollbackOptions::default()).await?;
//! println!("controller now: {:?}, not well: {:?}", done.elected, done.describe_problems());
//! # Ok(())
//! # }
//! ```

#![expect(clippy::disallowed_methods, reason = "a rollback waits for dual-write to pause, and for an election")]

mod leftovers;
mod objections;

use std::sync::Arc;
use std::time::Duration;

use metadata_core::error::{Error, ErrorKind, Result, WriteOutcome};
use metadata_core::id::{NodeId, Position, ZkControllerEpoch};
use metadata_core::image::MetadataImage;
use metadata_core::log::MetadataLog;
use metadata_core::record::ZkMigrationState;
use metadata_core::rollback::{ControllerRole, OwnLogState, RollbackKeeper, RollbackPlan, RollbackProgress};
use tokio::time::{Instant, sleep, timeout};

pub use self::leftovers::LeftoverReplicas;
use self::leftovers::find_leftovers;
pub use self::objections::{RollbackObjections, find_objections};
use crate::driver::{DriverState, LogFinding};
use crate::runner::{DualWritePause, MigrationHandle};

/// The pause between two polls, and between two attempts.
const PAUSE: Duration = Duration::from_millis(200);

/// How many times a plan is made at most, if something keeps changing or ZooKeeper does not answer.
const ATTEMPTS_MAX: u32 = 10;

/// The implementations that a rollback needs.
#[derive(Clone)]
pub struct RollbackPorts {
    /// The metadata log.
    pub log: Arc<dyn MetadataLog>,
    /// ZooKeeper's controller role.
    pub role: Arc<dyn ControllerRole>,
    /// What the rollback keeps on the KRaft side.
    pub keeper: Arc<dyn RollbackKeeper>,
}

/// Timeouts of a rollback, and what it may ignore.
#[derive(Debug, Clone, Copy)]
pub struct RollbackOptions {
    /// How long dual-write may take to be reached and to pause. If this runs out, nothing has been given back.
    pub drain_max: Duration,
    /// How long live brokers may take to elect a controller. The role is given back even if this runs out.
    pub election_max: Duration,
    /// Overrides all [`RollbackObjections`].
    pub despite_brokers: bool,
}

impl Default for RollbackOptions {
    /// A minute for the pause, half a minute for the election, and no broker left behind.
    fn default() -> Self {
        Self { drain_max: Duration::from_secs(60), election_max: Duration::from_secs(30), despite_brokers: false }
    }
}

/// A finished rollback: nothing of this log is left in ZooKeeper, and the log is sealed.
#[derive(Debug, Clone)]
pub struct RollbackOutcome {
    /// The plan that was carried out. Its start state is `RolledBack` if everything was done before, and `NothingTaken` if
    /// there was nothing to do.
    pub plan: RollbackPlan,
    /// Whether this call wrote to ZooKeeper.
    pub wrote: bool,
    /// What `/controller_epoch` holds now.
    pub epoch: Option<ZkControllerEpoch>,
    /// The highest controller epoch in a partition state now. If it is above `epoch`, the partition can't be served.
    pub partition_epoch_max: Option<ZkControllerEpoch>,
    /// The brokers in `/brokers/ids` at the end.
    pub brokers: Vec<NodeId>,
    /// The present controller, if it runs in ZooKeeper mode.
    pub elected: Option<NodeId>,
    /// The present controller, if it is the KRaft controller of another log: a new migration has begun.
    pub other_kraft_controller: Option<NodeId>,
    /// How long it took from the write until the new controller was seen, or how long none was.
    pub waited: Duration,
    /// Whether an earlier call had begun or finished this rollback. It is not known whether that call overrode
    /// objections.
    pub was_begun_before: bool,
    /// The replicas of deleted topics that the rollback may have left behind. Only an operator can remove them now.
    pub leftover_replicas: LeftoverReplicas,
}

impl RollbackOutcome {
    /// What keeps partitions from being served, a sentence each; empty if all is well. With brokers alive and no
    /// controller elected, the cluster has no controller.
    pub fn describe_problems(&self) -> Vec<String> {
        let mut problems = Vec::new();
        if self.elected.is_none() && self.other_kraft_controller.is_none() && !self.brokers.is_empty() {
            problems.push(format!(
                "no broker became the controller within {:.1} s, though {} are alive",
                self.waited.as_secs_f64(),
                self.brokers.len()
            ));
        }
        if let Some(highest) = self.partition_epoch_max
            && let Some(epoch) = self.epoch
            && highest > epoch
        {
            problems.push(format!(
                "a partition's state has controller epoch {highest}, above {epoch} in /controller_epoch: the controller will \
                 not touch it"
            ));
        }
        problems
    }
}

/// Plans a rollback. Nothing is written, and dual-write goes on, so the plan may be unfinished; [`roll_back`] completes
/// it.
///
/// # Errors
/// Those of [`ControllerRole::plan_rollback`] and of the log.
pub async fn plan_rollback(ports: &RollbackPorts) -> Result<RollbackPlan> {
    ports.log.end().await?;
    plan_with_retries(ports, &ports.log.image(), None).await
}

/// Checks that a plan would harm no broker, unless `options` override that. Writes nothing.
///
/// # Errors
/// `Unsupported`, with [`RollbackObjections`] as its source. Those of [`find_objections`].
pub async fn check_rollback(
    ports: &RollbackPorts,
    handle: Option<&MigrationHandle>,
    plan: &RollbackPlan,
    options: RollbackOptions,
) -> Result<()> {
    if options.despite_brokers {
        return Ok(());
    }
    let objections = find_objections(ports, handle, plan).await?;
    if objections == RollbackObjections::default() {
        return Ok(());
    }
    Err(Error::not_applied(ErrorKind::Unsupported, "rolling back now could lose messages").with_source(objections))
}

/// Gives the role back. `handle` belongs to the migration that runs over the same log and ZooKeeper. Without one,
/// dual-write can't be paused, and a ZooKeeper in the middle of a batch is refused. On return the migration is stopped.
///
/// # Errors
/// Those of [`ControllerRole::plan_rollback`] and [`ControllerRole::roll_back`]. If the outcome is `NotApplied`,
/// nothing was given back, and the migration goes on unless it had copied nothing yet. If the outcome is unknown, or
/// the keeper failed, call this again. `Unavailable`: dual-write was not reached within the limit. `Unsupported`: there
/// are [`RollbackObjections`], or the migration is finalized.
pub async fn roll_back(
    ports: &RollbackPorts,
    handle: Option<&MigrationHandle>,
    options: RollbackOptions,
) -> Result<RollbackOutcome> {
    ports.log.end().await?;
    let state_before = ports.log.image().zk_migration_state();
    if state_before != ZkMigrationState::Migration
        && let Some(handle) = handle
    {
        // A rollback that will be refused must not stop anything.
        check_rollback(ports, Some(handle), &plan_rollback(ports).await?, options).await?;
        stop(handle).await;
        ports.log.end().await?;
    }
    let image = ports.log.image();
    if image.zk_migration_state() != state_before {
        return Err(Error::not_applied(
            ErrorKind::Conflict,
            format!(
                "the copy ended just now: the log went from {state_before} to {}; run the rollback again",
                image.zk_migration_state()
            ),
        ));
    }

    let was_begun_before = ports.keeper.read_progress().await? != RollbackProgress::NotBegun;
    let may_leave_replicas = options.despite_brokers || was_begun_before;
    let ReturnedRole { plan, pause, wrote, leftover_replicas } =
        return_role(ports, handle, options, &image, may_leave_replicas).await?;

    let returned_at = Instant::now();
    ports.keeper.seal(&plan).await?;
    if let Some(handle) = handle {
        stop(handle).await;
    }
    drop(pause);
    Ok(RollbackOutcome {
        was_begun_before,
        leftover_replicas,
        ..verify_election(ports, plan, wrote, returned_at, options).await?
    })
}

/// Makes a plan. While a migration runs, ZooKeeper may get records between the read of the log and the read of the
/// marker, and then seems to be ahead of the log. So after that error the plan is made again if the log has grown.
async fn plan_with_retries(
    ports: &RollbackPorts,
    image: &MetadataImage,
    drained: Option<Position>,
) -> Result<RollbackPlan> {
    for _ in 1..ATTEMPTS_MAX {
        let end = ports.log.extent().end_offset;
        match plan_once(ports, image, drained).await {
            Err(error) if error.kind() == ErrorKind::Corrupt && ports.log.extent().end_offset > end => {}
            planned => return planned,
        }
    }
    plan_once(ports, image, drained).await
}

async fn plan_once(ports: &RollbackPorts, image: &MetadataImage, drained: Option<Position>) -> Result<RollbackPlan> {
    let extent = ports.log.extent();
    let leader_epoch = ports.log.wait_for_leadership(None).await?.epoch;
    let epoch = match extent.epochs.last() {
        Some((newest, _)) => leader_epoch.max(*newest),
        None => leader_epoch,
    };
    let own = OwnLogState {
        state: image.zk_migration_state(),
        empty: LogFinding::of(image) == LogFinding::Empty,
        epoch,
        extent,
        drained,
        sealed: ports.keeper.read_progress().await? == RollbackProgress::Sealed,
    };
    ports.role.plan_rollback(&own, image).await
}

/// The result of [`return_role`]: the role is with the brokers, and the log is not sealed yet.
struct ReturnedRole {
    plan: RollbackPlan,
    /// Pauses dual-write until the migration is stopped.
    pause: Option<DualWritePause>,
    /// Whether this call wrote to ZooKeeper.
    wrote: bool,
    leftover_replicas: LeftoverReplicas,
}

/// Pauses dual-write, plans and writes, and repeats that until the role is given back. Leftover replicas are searched
/// for only with `may_leave_replicas`, because otherwise [`check_rollback`] refuses a rollback that would leave any.
async fn return_role(
    ports: &RollbackPorts,
    handle: Option<&MigrationHandle>,
    options: RollbackOptions,
    image: &MetadataImage,
    may_leave_replicas: bool,
) -> Result<ReturnedRole> {
    // Once the outcome of any write is unknown, this has the plan and the error of the last write.
    let mut uncertain_write: Option<(RollbackPlan, Error)> = None;
    let mut leftover_replicas = LeftoverReplicas::new();
    for attempt in 0..ATTEMPTS_MAX {
        if attempt > 0 {
            sleep(PAUSE).await;
        }
        let (plan, pause) = match drain_and_plan(ports, handle, options, image).await {
            Ok(planned) => planned,
            // No new plan could be made yet, so the outcome of the last write is still unknown.
            Err(error) if uncertain_write.is_some() && error.kind() == ErrorKind::Unavailable => continue,
            Err(error) => {
                // A previous attempt began the rollback, and certainly wrote nothing.
                if attempt > 0 && uncertain_write.is_none() {
                    ports.keeper.abandon().await?;
                }
                return Err(error);
            }
        };
        if attempt == 0 && may_leave_replicas {
            leftover_replicas = find_leftovers(ports, handle).await.leftover_replicas;
        }
        if !plan.has_writes() {
            // A write without an answer was applied, or everything was done before.
            let (plan, wrote) = match uncertain_write {
                Some((tried, _)) => (tried, true),
                None => (plan, false),
            };
            return Ok(ReturnedRole { plan, pause, wrote, leftover_replicas });
        }

        ports.keeper.begin(&plan).await?;
        let error = match ports.role.roll_back(&plan).await {
            Ok(()) => return Ok(ReturnedRole { plan, pause, wrote: true, leftover_replicas }),
            Err(error) => error,
        };
        drop(pause);
        let may_have_happened = error.outcome() == WriteOutcome::Unknown || uncertain_write.is_some();
        if may_have_happened {
            uncertain_write = Some((plan, error));
        } else if error.kind() != ErrorKind::Conflict {
            ports.keeper.abandon().await?;
            return Err(error);
        }
    }

    if let Some((_, error)) = uncertain_write {
        let message = format!("it is unknown whether the role was given back; run the rollback again ({error})");
        return Err(Error::unknown(error.kind(), message));
    }
    ports.keeper.abandon().await?;
    let message =
        format!("the controller znodes kept changing during {ATTEMPTS_MAX} attempts; find out who writes them");
    Err(Error::not_applied(ErrorKind::Unavailable, message))
}

/// Makes a plan and checks it. If ZooKeeper holds what was copied, dual-write is then paused, and the plan made again.
/// The brokers are checked before the pause, so that a refusal pauses nothing, and again afterwards, because a topic
/// may have been deleted in between.
async fn drain_and_plan(
    ports: &RollbackPorts,
    handle: Option<&MigrationHandle>,
    options: RollbackOptions,
    image: &MetadataImage,
) -> Result<(RollbackPlan, Option<DualWritePause>)> {
    let plan = plan_with_retries(ports, image, None).await?;
    check_rollback(ports, handle, &plan, options).await?;
    let Some(handle) = handle else { return Ok((plan, None)) };
    if !plan.must_drain(image.zk_migration_state()) {
        return Ok((plan, None));
    }
    let pause = pause_dual_write(ports, handle, options.drain_max).await?;
    let plan = plan_with_retries(ports, &pause.image, Some(pause.image.position())).await?;
    check_rollback(ports, Some(handle), &plan, options).await?;
    Ok((plan, Some(pause)))
}

/// Pauses dual-write. If it is not running yet, this retries for up to `drain_max`.
async fn pause_dual_write(
    ports: &RollbackPorts,
    handle: &MigrationHandle,
    drain_max: Duration,
) -> Result<DualWritePause> {
    let began = Instant::now();
    let deadline = began + drain_max;
    loop {
        let time_left = deadline.saturating_duration_since(Instant::now());
        let failure = match timeout(time_left, handle.hold()).await {
            Ok(Ok(pause)) => return Ok(pause),
            Ok(Err(error)) if error.kind() == ErrorKind::Unavailable => error.to_string(),
            Ok(Err(error)) => return Err(error),
            Err(_) => "dual-write did not pause in time".to_owned(),
        };

        // If the migration was finalized in the meantime, dual-write never comes back, and the plan returns that error.
        let image = ports.log.image();
        if image.zk_migration_state() == ZkMigrationState::PostMigration {
            plan_with_retries(ports, &image, None).await?;
        }

        let status = handle.watch().borrow().clone();
        let needs_operator = matches!(status.state, DriverState::Blocked | DriverState::ZkGoverned);
        if needs_operator || Instant::now() >= deadline {
            let reason = match status.reason {
                Some(reason) => reason.to_string(),
                None => failure,
            };
            return Err(Error::not_applied(
                ErrorKind::Unavailable,
                format!(
                    "dual-write could not be paused at a batch boundary: after {:.0} s the migration is in state {} \
                     ({reason}). Nothing was given back",
                    began.elapsed().as_secs_f64(),
                    status.state
                ),
            ));
        }
        sleep(PAUSE).await;
    }
}

/// Stops a migration, and waits until it has stopped.
async fn stop(handle: &MigrationHandle) {
    handle.stop();
    let mut status = handle.watch();
    // The status channel closes when the migration ends.
    while status.changed().await.is_ok() {}
}

/// Checks whether a controller can be elected and, if brokers are alive, waits until one is.
async fn verify_election(
    ports: &RollbackPorts,
    plan: RollbackPlan,
    wrote: bool,
    returned_at: Instant,
    options: RollbackOptions,
) -> Result<RollbackOutcome> {
    loop {
        let active_controller = ports.role.read_active_controller().await;
        let waited = returned_at.elapsed();
        let has_timed_out = waited >= options.election_max;
        match active_controller {
            Ok(current) if has_timed_out || current.brokers.is_empty() || current.controller.is_some() => {
                let partition_epoch_max = ports.role.read_partition_epoch_max().await?;
                return Ok(RollbackOutcome {
                    elected: current.elected_broker(),
                    other_kraft_controller: current.controller.and_then(|(id, kraft)| kraft.map(|_| id)),
                    epoch: current.epoch,
                    brokers: current.brokers,
                    plan,
                    wrote,
                    partition_epoch_max,
                    waited,
                    was_begun_before: false,
                    leftover_replicas: LeftoverReplicas::new(),
                });
            }
            Err(error) if has_timed_out || error.kind() != ErrorKind::Unavailable => return Err(error),
            Ok(_) | Err(_) => sleep(PAUSE).await,
        }
    }
}
