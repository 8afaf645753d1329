//! The life of one cluster: what it goes through, when its controller dies, and how it ends.

use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::time::Duration;

use crash_points::{CrashPoint, CrashStep, CrashTiming, DIE_AT};
use data_directory::on_disk::LogOnDisk;
use diagnostics::Failure;
use serde_json::Value;
use stand_ins::seed::HeldBrokers;
use testbed::subprocess::{ComparisonCounts, end, run_for_output, run_to_success, wait_for_dual_write};
use tokio::process::Child;

use crate::end_state::EndState;
use crate::{ChaosArgs, ChaosCluster};

pub(super) const SIGKILL: i32 = 9;

/// A controller that did not answer is considered alive if it still runs after this time.
const DEATH_MAX: Duration = Duration::from_secs(5);

/// What a cluster goes through.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ClusterStory {
    /// From the start to dual-write, without live brokers.
    Migration,
    /// The same with live brokers, which then leave.
    Registration,
    /// To dual-write, and then finalized.
    Finalization,
    /// To dual-write, rolled back, and migrated again with another directory.
    Rollback,
}

impl ClusterStory {
    /// The story that contains a step.
    pub(super) fn of(step: CrashStep) -> Self {
        match step {
            CrashStep::Register | CrashStep::Fence => Self::Registration,
            CrashStep::FinalizeCompare | CrashStep::FinalizeAppend => Self::Finalization,
            CrashStep::RollbackKeep | CrashStep::RollbackWrite | CrashStep::RollbackSeal => Self::Rollback,
            _ => Self::Migration,
        }
    }

    /// The name of its undisturbed run.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Migration => "migration",
            Self::Registration => "registration",
            Self::Finalization => "finalization",
            Self::Rollback => "rollback",
        }
    }

    pub(super) fn end(self) -> &'static str {
        match self {
            Self::Migration => "in dual write",
            Self::Registration => "in dual write, brokers fenced",
            Self::Finalization => "finalized",
            Self::Rollback => "rolled back, migrated again",
        }
    }
}

/// What a kill must leave: the log's migration state, or the stage of the rollback and whether the directory is closed.
/// `None` where there are two valid states, because brokers are registered while the migration goes on.
pub(super) fn must_leave(CrashPoint { step, when, .. }: CrashPoint) -> Option<&'static str> {
    match (step, when) {
        (CrashStep::Survey | CrashStep::SurveyZooKeeper, _) | (CrashStep::Bootstrap, CrashTiming::Before) => {
            Some("NONE")
        }
        (CrashStep::Register, _) => None,
        (CrashStep::Bootstrap, CrashTiming::After) | (CrashStep::CopyEnd, CrashTiming::Before) => Some("PRE_MIGRATION"),
        (
            CrashStep::JudgeBrokers
            | CrashStep::Rehearse
            | CrashStep::Claim
            | CrashStep::ClaimMulti
            | CrashStep::CopyBegin
            | CrashStep::CopyRead
            | CrashStep::CopyBatch,
            _,
        ) => Some("PRE_MIGRATION"),
        (CrashStep::CopyEnd, CrashTiming::After) | (CrashStep::FinalizeAppend, CrashTiming::Before) => {
            Some("MIGRATION")
        }
        (
            CrashStep::Sync
            | CrashStep::SyncMulti
            | CrashStep::DualWriteMulti
            | CrashStep::Fence
            | CrashStep::FinalizeCompare,
            _,
        ) => Some("MIGRATION"),
        (CrashStep::FinalizeAppend, CrashTiming::After) => Some("POST_MIGRATION"),
        (CrashStep::RollbackKeep, CrashTiming::Before) => Some("MIGRATING, open"),
        (CrashStep::RollbackKeep, CrashTiming::After) | (CrashStep::RollbackWrite, CrashTiming::Before) => {
            Some("MIGRATING, begun")
        }
        (CrashStep::RollbackWrite, CrashTiming::After) | (CrashStep::RollbackSeal, CrashTiming::Before) => {
            Some("ROLLED_BACK, begun")
        }
        (CrashStep::RollbackSeal, CrashTiming::After) => Some("ROLLED_BACK, sealed"),
    }
}

/// How a life ended.
pub(super) struct LifeEnd {
    pub(super) state: EndState,
    pub(super) counts: ComparisonCounts,
    /// Violations that don't depend on the undisturbed run.
    pub(super) broken: Vec<String>,
}

/// A cluster that goes through its story.
pub(super) struct ClusterLife {
    pub(super) story: ClusterStory,
    pub(super) cluster: ChaosCluster,
    /// The brokers that are alive.
    pub(super) held: Option<HeldBrokers>,
    /// `/controller_epoch` before the rollback.
    pub(super) epoch_before: Option<i64>,
    /// Whether a controller has died.
    pub(super) died: bool,
}

impl ClusterLife {
    pub(super) async fn begin(
        story: ClusterStory,
        args: &ChaosArgs,
        servers: &str,
        folder: &Path,
        name: &str,
    ) -> Result<Self, Failure> {
        let cluster = ChaosCluster::seed(args, servers, folder, name).await?;
        let mut life = Self { story, cluster, held: None, epoch_before: None, died: false };
        if story == ClusterStory::Registration {
            life.hold_brokers(args).await?;
        }
        Ok(life)
    }

    /// Runs a controller that kills itself at `moment`. Returns the state that it left, or `None` if it never reached
    /// that moment.
    pub(super) async fn die_at(&mut self, moment: CrashPoint) -> Result<Option<String>, Failure> {
        let mut command = self.cluster.build_silent_command(&[])?;
        command.env(DIE_AT, moment.to_string());
        let mut controller =
            command.spawn().map_err(|error| Failure::failed("can't start the controller").because(&error))?;
        let lived = self.live(&mut controller).await;
        if lived.is_err() {
            // The client notices the death before the exit status is available.
            drop(tokio::time::timeout(DEATH_MAX, controller.wait()).await);
        }
        let status = match controller.try_wait() {
            Ok(Some(status)) => status,
            // It is alive, so it never reached the moment; report what failed instead.
            Ok(None) => {
                end(&mut controller).await;
                return lived.map(|()| None);
            }
            Err(error) => return Err(Failure::failed("can't watch migrate").because(&error)),
        };
        if status.signal() != Some(SIGKILL) {
            return Err(Failure::failed("migrate ended unexpectedly").why(status.to_string()));
        }
        self.died = true;
        let left = match self.story {
            ClusterStory::Rollback => self.read_rollback_stage().await?,
            _ => self.log_state()?,
        };
        if self.story == ClusterStory::Rollback {
            self.die_again(moment).await?;
        }
        Ok(Some(left))
    }

    /// The part of the story in which a controller may die. Fails when the controller dies.
    async fn live(&mut self, controller: &mut Child) -> Result<(), Failure> {
        self.cluster.run_to_comparison(controller).await?;
        match self.story {
            ClusterStory::Migration => Ok(()),
            ClusterStory::Registration => self.fence(controller).await,
            ClusterStory::Finalization => self.finalize().await.map(drop),
            ClusterStory::Rollback => self.roll_back_running().await,
        }
    }

    /// Runs a normal controller through the rest of the story, and returns the final state.
    pub(super) async fn finish(mut self) -> Result<LifeEnd, Failure> {
        match self.story {
            ClusterStory::Migration => {
                let (state, counts) = self.cluster.finish().await?;
                Ok(LifeEnd { state, counts, broken: Vec::new() })
            }
            ClusterStory::Registration => self.end_fenced().await,
            ClusterStory::Finalization => self.end_finalized().await,
            ClusterStory::Rollback => self.end_rolled_back().await,
        }
    }

    /// The migration state in the log on disk.
    pub(super) fn log_state(&self) -> Result<String, Failure> {
        Ok(LogOnDisk::read(&self.cluster.data_dir, None)?.image.zk_migration_state().to_string())
    }

    /// Checks that a controller refuses to dual-write here. Returns what is wrong, if anything.
    pub(super) async fn check_refuses_to_migrate(&self) -> Result<Option<String>, Failure> {
        let (status, object) =
            run_for_output(self.cluster.build_controller_command(&["--until", "dual-write"])?).await?;
        Ok((status.code() != Some(3)).then(|| format!("the controller was not refused: {status}, {object}")))
    }
}

impl ChaosCluster {
    /// A controller's work up to the comparison after a change. Fails when the controller dies.
    async fn run_to_comparison(&self, controller: &mut Child) -> Result<(), Failure> {
        wait_for_dual_write(&self.data_dir, controller).await?;
        self.set_quota("chaos").await?;
        self.verify().await.map(drop)
    }

    /// Starts a controller and takes it up to the comparison after a change.
    pub(super) async fn start_and_compare(&self) -> Result<Child, Failure> {
        let mut controller = self.start_migration(&[])?;
        if let Err(failure) = self.run_to_comparison(&mut controller).await {
            end(&mut controller).await;
            return Err(failure);
        }
        Ok(controller)
    }

    /// Runs a normal controller through the migration and the change, and returns the final state.
    pub(super) async fn finish(&self) -> Result<(EndState, ComparisonCounts), Failure> {
        let mut controller = self.start_and_compare().await?;
        let counts = self.verify().await;
        end(&mut controller).await;
        Ok((EndState::read(&self.config, &self.data_dir).await?, counts?))
    }

    /// Runs `controller rollback`, which connects to ZooKeeper itself if no controller answers.
    pub(super) async fn roll_back(&self, arguments: &[&str]) -> Result<Value, Failure> {
        let mut command = self.build_command("controller rollback", arguments)?;
        command.arg("--zookeeper-config").arg(&self.config);
        run_to_success("rollback", command).await
    }
}
