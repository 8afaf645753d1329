//! Takes a cluster through the stages of a migration, or back. It keeps no state: each run begins with a [`MachineSurvey`] of the machines.
//!
//! - `survey` is what the controllers' machines show, and the [`MigrationStage`] that follows from it; `screen` shows that;
//! - `controllers`, `takeover`, `brokers`, `finalize`, `hand_over` and `finish` are the stages; `canary` is the look at the first
//!   broker; `upgrade` is one more restart for old releases, in place of the agent; `rollback` undoes the migration.

mod brokers;
mod canary;
mod controllers;
mod finalize;
mod finish;
mod hand_over;
mod rollback;
mod screen;
mod survey;
mod takeover;
mod upgrade;

use std::cell::Cell;
use std::time::Duration;

use controller::control::ControlRequest;
use controller::failure::Failure;
use controller::roll::{RollQuestion, RollReport};
use metadata_core::id::NodeId;

pub(crate) use self::finalize::describe_finalization;
pub(crate) use self::rollback::RollbackRequest;
pub(crate) use self::survey::{MachineSurvey, MigrationStage};
use crate::cli::{InterruptSignal, Shell, confirm};
use crate::fleet::ControllersArgs;
use crate::hosts::{ControllerHost, ControllerState};
use crate::roll::RollOrder;
use crate::setup::MigrationSetup;

/// The pause between two looks at the machines.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How far to go.
pub(crate) struct MigrateOrder {
    /// The last stage to do.
    pub(crate) until: MigrationStage,
    /// For a trial: how many seconds the controllers stay in charge.
    pub(crate) trial_seconds: Option<u64>,
    pub(crate) roll: RollOrder,
    pub(crate) dry_run: bool,
}

/// The migration of the cluster in `zk2kraft.toml`.
pub(crate) struct ClusterMigration<'a> {
    setup: &'a MigrationSetup,
    hosts: Vec<ControllerHost<'a>>,
    controllers: ControllersArgs,
    interrupt: &'a InterruptSignal,
    shell: &'a Shell,
    /// Whether every question is answered with yes.
    is_confirmed: bool,
    /// Whether the finalization and the hand-over go on without the settings of brokers that don't answer.
    despite_brokers: bool,
    /// The controllers whose log the operator has declared lost.
    lost_logs: Vec<NodeId>,
    /// Whether the cluster is too large for an automatic backup before the takeover; `None` until this run has checked it.
    is_large: Cell<Option<bool>>,
    /// Whether this run has seen that the partitions have their leaders under Kafka's controllers.
    are_partitions_checked: Cell<bool>,
}

impl<'a> ClusterMigration<'a> {
    /// # Errors
    /// The name of a machine can't be used.
    pub(crate) fn new(
        setup: &'a MigrationSetup,
        is_confirmed: bool,
        interrupt: &'a InterruptSignal,
        shell: &'a Shell,
    ) -> Result<Self, Failure> {
        let (hosts, controllers) = (ControllerHost::list_all(&setup.file)?, ControllersArgs::of_file(&setup.file));
        Ok(Self {
            setup,
            hosts,
            controllers,
            interrupt,
            shell,
            is_confirmed,
            despite_brokers: false,
            lost_logs: Vec::new(),
            is_large: Cell::new(None),
            are_partitions_checked: Cell::new(false),
        })
    }

    /// The same, but brokers need not answer before the finalization and the hand-over.
    pub(crate) fn despite_brokers(self, despite_brokers: bool) -> Self {
        Self { despite_brokers, ..self }
    }

    /// The same, but these controllers begin with an empty log after the hand-over if they have none.
    pub(crate) fn with_lost_logs(self, lost_logs: Vec<NodeId>) -> Self {
        Self { lost_logs, ..self }
    }

    /// The machines that answer, and show such a state.
    fn hosts_where(
        &self,
        survey: &MachineSurvey,
        is_meant: impl Fn(&ControllerState) -> bool,
    ) -> Vec<&ControllerHost<'a>> {
        let meant = self.hosts.iter().zip(&survey.machines).filter(|(_, it)| it.state.as_ref().is_ok_and(&is_meant));
        meant.map(|(host, _)| host).collect()
    }

    pub(crate) async fn survey(&self) -> MachineSurvey {
        MachineSurvey::take(&self.hosts).await
    }

    /// The screen of `status`.
    pub(crate) async fn describe(&self, survey: &MachineSurvey) -> Vec<String> {
        screen::render_status_screen(&self.setup.file, survey, self.fetch_roll_report(survey).await.as_ref())
    }

    /// How far the restarts are, while that matters and a controller can say it.
    async fn fetch_roll_report(&self, survey: &MachineSurvey) -> Option<RollReport> {
        survey
            .leader()
            .filter(|_| matches!(survey.stage(), Some(MigrationStage::Brokers | MigrationStage::Finalize)))?;
        self.controllers.find_leader().await.ok()?.ask(&ControlRequest::Roll(RollQuestion::default())).await.ok()
    }

    /// Prints the status screen, and returns the survey behind it.
    pub(crate) async fn show(&self) -> MachineSurvey {
        let survey = self.survey().await;
        self.shell.print_line("");
        self.describe(&survey).await.iter().for_each(|line| self.shell.print_line(line));
        self.shell.print_line("");
        survey
    }

    /// Shows these lines, and asks.
    async fn show_and_confirm(&self, lines: &[String], question: &str, not_done: &'static str) -> Result<(), Failure> {
        lines.iter().for_each(|line| self.shell.print_line(line));
        if self.is_confirmed { Ok(()) } else { confirm(question, not_done, self.shell).await }
    }

    /// Goes on from wherever the cluster is.
    ///
    /// # Errors
    /// A stage fails or is refused, the operator does not confirm one, or a stop is requested.
    pub(crate) async fn run(&self, order: MigrateOrder) -> Result<(), Failure> {
        let mut survey = self.interrupt.run_unless_requested(async { Ok(self.show().await) }).await?;
        if order.trial_seconds.is_some() && survey.stage().is_none_or(|stage| stage > MigrationStage::Takeover) {
            return Err(Failure::blocked("this can't be a trial: the brokers have already been taken over")
                .next("leave out --trial"));
        }
        // Without this machine the others may still be a majority, and the cluster has no controller until they are started.
        if survey.stage() != Some(MigrationStage::HandOver) || !survey.is_any_handed_over() {
            survey.require_all_machines()?;
        }
        if order.dry_run {
            return self.interrupt.run_unless_requested(self.check_next_stage(&survey, order)).await;
        }
        if !survey.is_any_handed_over() {
            survey = self.interrupt.run_unless_requested(self.bring_up(survey)).await?;
        }
        let Some(first) = survey.stage() else { return Ok(()) };
        // The last broker may be back, and not in sync yet.
        let first = if first == MigrationStage::Finalize { MigrationStage::Brokers } else { first };
        for stage in MigrationStage::ALL.into_iter().filter(|stage| (first..=order.until).contains(stage)) {
            let goes_on = match stage {
                MigrationStage::Controllers => true,
                MigrationStage::Takeover => {
                    if order.trial_seconds.is_none() {
                        self.interrupt.run_unless_requested(self.upgrade_old_brokers(&order.roll)).await?;
                    }
                    self.interrupt.run_unless_requested(self.take_over(order.trial_seconds)).await?
                }
                MigrationStage::Brokers => self.restart_brokers(order.roll.clone()).await?,
                MigrationStage::Finalize => {
                    self.interrupt.run_unless_requested(self.finalize()).await.map(|()| true)?
                }
                // It is not interrupted, because the cluster has no controller meanwhile.
                MigrationStage::HandOver => self.hand_over().await.map(|()| true)?,
                MigrationStage::Finish => self.interrupt.run_unless_requested(self.finish()).await.map(|()| true)?,
            };
            if !goes_on {
                break;
            }
        }
        Ok(())
    }

    /// Deploys and starts the controllers. Nothing is copied to a machine before the cluster has passed the checks.
    async fn bring_up(&self, mut survey: MachineSurvey) -> Result<MachineSurvey, Failure> {
        if !survey.has_log_of_ours() {
            self.check().await?;
        }
        self.deploy_controllers(&survey).await?;
        loop {
            survey = self.survey().await;
            if !survey.leader().is_some_and(|status| status.taking_over) {
                break;
            }
            self.shell.print_with_time("waiting for the end of a takeover or a trial that is under way");
            tokio::time::sleep(10 * POLL_INTERVAL).await;
        }
        // The controllers stop if a takeover fails.
        self.start_controllers().await
    }

    /// Checks the next stage, and changes nothing.
    async fn check_next_stage(&self, survey: &MachineSurvey, order: MigrateOrder) -> Result<(), Failure> {
        match survey.stage() {
            Some(MigrationStage::Controllers) => self.check().await,
            Some(MigrationStage::Takeover) => {
                self.check_takeover().await.map(|lines| lines.iter().for_each(|line| self.shell.print_line(line)))
            }
            Some(MigrationStage::Brokers) => self.check_brokers(order.roll).await,
            Some(MigrationStage::Finalize) => {
                self.check_finalization().await.map(|lines| lines.iter().for_each(|line| self.shell.print_line(line)))
            }
            Some(MigrationStage::HandOver) if !survey.is_any_handed_over() => {
                self.check_hand_over(survey).await.map(drop)
            }
            Some(MigrationStage::HandOver | MigrationStage::Finish) | None => Ok(()),
        }
    }
}
