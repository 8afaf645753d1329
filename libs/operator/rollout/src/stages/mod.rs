//! The one list of stages. `migrate` walks it forwards and `rollback` backwards; a dry run, the screen and the plan
//! read it too.

mod brokers;
mod clean_up;
mod controllers;
mod finalize;
mod finish;
mod hand_over;
mod migration_mode;
mod report;
mod takeover;

use std::fmt;
use std::ops::ControlFlow;

use async_trait::async_trait;
use diagnostics::Failure;
use serde::Serialize;

pub use self::takeover::give_role_back_as_accepted;
use crate::{ClusterSurvey, MigrationRoute, Rollout};

const STAGES: [&dyn MigrationStage; 8] = [
    &controllers::ControllersStage,
    &migration_mode::MigrationModeStage,
    &takeover::TakeoverStage,
    &brokers::BrokersStage,
    &finalize::FinalizeStage,
    &hand_over::HandOverStage,
    &clean_up::CleanUpStage,
    &finish::FinishStage,
];

/// The stages of one cluster, in their order.
pub(crate) fn list_stages(route: &MigrationRoute) -> impl DoubleEndedIterator<Item = &'static dyn MigrationStage> {
    STAGES.into_iter().filter(|stage| stage.is_on(route))
}

/// How the work of a stage has ended. `Break` ends the run with success although the stage is not done, as after a
/// trial.
pub(crate) type StageResult = Result<ControlFlow<()>, Failure>;

/// One stage. Its work and its undoing can be interrupted anywhere, and repeated.
#[async_trait(?Send)]
pub(crate) trait MigrationStage {
    fn name(&self) -> StageName;

    /// Whether a cluster on this route has this stage.
    fn is_on(&self, _: &MigrationRoute) -> bool {
        true
    }

    /// Whether the survey shows that it is done, given that the stages before it are.
    fn is_done(&self, survey: &ClusterSurvey) -> bool;

    /// The rest of its line on the screen.
    fn describe(&self, survey: &ClusterSurvey, is_done: bool) -> String;

    /// Applies every check with which the stage begins, changes nothing, and returns what the operator should know.
    async fn check(&self, rollout: &Rollout<'_>, survey: &ClusterSurvey) -> Result<Vec<String>, Failure>;

    /// Applies the checks, asks the operator if the stage needs a confirmation, and does the work.
    async fn run(&self, rollout: &Rollout<'_>, survey: &ClusterSurvey) -> StageResult;

    /// Whether Ctrl-C may end [`Self::run`] and [`Self::undo`] at any point. If not, they stop by themselves at a safe
    /// one.
    fn is_interruptible(&self) -> bool {
        true
    }

    /// What undoing it would change for clients, in sentences; none if they would notice nothing.
    ///
    /// # Errors
    /// It can't be undone.
    fn plan_undoing(&self, _: &Rollout<'_>, _: &ClusterSurvey) -> Result<Vec<String>, Failure> {
        Ok(Vec::new())
    }

    /// Whether the survey shows anything that [`Self::undo`] would take back.
    fn needs_undoing(&self, _: &ClusterSurvey) -> bool {
        false
    }

    /// Undoes whatever part of this stage was done. The later stages have been undone already.
    async fn undo(&self, _: &Rollout<'_>, _: &ClusterSurvey) -> Result<(), Failure> {
        Ok(())
    }
}

/// A stage of a migration, in their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum StageName {
    /// Our controllers are installed and started. They only read.
    Controllers,
    /// Each broker is restarted with migration settings, if the route has them.
    MigrationMode,
    /// The controllers copy the metadata, and take the brokers over.
    Takeover,
    /// Each broker is restarted into KRaft mode, with the new release.
    Brokers,
    /// ZooKeeper is no longer written to. This can't be undone.
    Finalize,
    /// Kafka's own controllers take the place of ours.
    HandOver,
    /// The report and the runbook are written, and zk2kraft is removed.
    CleanUp,
    /// Kafka's features are raised. This closes the way back to Kafka 3.9.
    Finish,
}

impl StageName {
    /// Every stage, whatever the route.
    pub fn list_all() -> impl Iterator<Item = Self> {
        STAGES.into_iter().map(MigrationStage::name)
    }

    /// The stages of this route.
    pub fn list_on(route: &MigrationRoute) -> impl Iterator<Item = Self> {
        list_stages(route).map(MigrationStage::name)
    }

    /// As on the command line.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Controllers => "controllers",
            Self::MigrationMode => "migration-mode",
            Self::Takeover => "takeover",
            Self::Brokers => "brokers",
            Self::Finalize => "finalize",
            Self::HandOver => "hand-over",
            Self::CleanUp => "clean-up",
            Self::Finish => "finish",
        }
    }
}

impl fmt::Display for StageName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl ClusterSurvey {
    /// The first stage that is not known to be done; `None` if all are.
    pub fn stage(&self) -> Option<StageName> {
        list_stages(&self.route).find(|stage| !stage.is_done(self)).map(MigrationStage::name)
    }
}

/// For [`MigrationStage::describe`]: what lies ahead, and nothing once it is done.
fn describe_unless_done(is_done: bool, text: &str) -> String {
    if is_done { String::new() } else { text.to_owned() }
}
