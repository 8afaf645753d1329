//! Plans the restart of a broker with other files, and the clean-up after the last restart. `switch_plan` has the
//! steps.

use diagnostics::Failure;
use launch::JavaProcess;
use metadata_core::foreign_text::ShellCommand;
use metadata_core::shell_command;
use rollout::broker_file::ConfigFile;
use rollout::port::{SwitchOrder, SwitchTarget};

use super::broker_files::BrokerFiles;
use super::broker_place::{begin_script, locate_copies};
use super::switch_plan::{
    SwitchPlanner, SwitchSteps, name_agent_option, plan_agent_removal, plan_copy_removal, render_agent_line,
};
use super::{BrokerHost, BrokerPlace};
use crate::agent::AGENT_JAR;
use crate::change::{BrokerRestart, MachineChange, MachineStep};
use crate::machine::{checksum, encode};
use crate::process_report::parse_old_process;
use crate::setup::CommandPlaceholders;

/// The clean-up on a broker's machine at the end of the migration.
pub(crate) struct TidyingPlan {
    pub(crate) change: MachineChange,
    /// Whether the agent has to stay, because we don't know which file refers to it.
    pub(crate) is_agent_left: bool,
}

/// The mode in which a broker runs, or is to be started.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RunMode {
    ZooKeeper,
    Kraft,
}

impl RunMode {
    fn of(file: &ConfigFile) -> Self {
        if file.is_for_kraft_mode() { Self::Kraft } else { Self::ZooKeeper }
    }
}

impl BrokerHost<'_> {
    fn begin_plan<'a>(&'a self, found: &'a BrokerFiles) -> SwitchPlanner<'a> {
        SwitchPlanner { file: self.file, id: self.id, found }
    }

    fn plan(&self, purpose: String, checks: Vec<ShellCommand>, steps: Vec<MachineStep>) -> MachineChange {
        let lock = Some(shell_command!("lock"));
        MachineChange { machine: self.found.machine.clone(), script: self.script(), purpose, lock, checks, steps }
    }

    /// Whether its service or our launcher starts it, so that a launch can be tried.
    pub(crate) fn has_known_launch(&self) -> bool {
        self.unit.is_some() || self.file.commands.uses_launcher()
    }

    /// Does the slow work of a switch, and changes nothing. The inner failure says why the broker would not start.
    ///
    /// # Errors
    /// The machine can't be reached, or no launch can be derived.
    pub(crate) async fn plan_switch(&self, order: &SwitchOrder) -> Result<Result<BrokerRestart, Failure>, Failure> {
        let found = self.read_files().await?;
        let planner = self.begin_plan(&found);

        let copies = format!("{}:{}", self.host(), locate_copies(self.file, self.id));
        let read_old_process =
            || found.old_process.as_deref().map(|report| parse_old_process(report, &copies)).transpose();

        let mut checks = Vec::new();
        let mut check_after_stop = None;
        let steps = match &order.target {
            SwitchTarget::MigrationMode => planner.plan_migration_mode(order),
            SwitchTarget::PlainMode => planner.plan_plain_mode(order),
            SwitchTarget::KraftMode { with_agent, replicas_to_check } => {
                // The new launch is derived from the report, and the switch saves it.
                read_old_process()?;
                if !order.writes_file() {
                    checks.push(shell_command!("require_way_back"));
                }
                if !replicas_to_check.is_empty() && self.found.list_log_dirs().len() > 1 {
                    let replicas = Vec::from_iter(replicas_to_check.iter().map(String::as_str)).join("\n");
                    check_after_stop =
                        Some(shell_command!("require_topic_ids {}{}", encode(replicas), self.quote_log_dirs()));
                }
                self.plan_kraft_mode(&planner, order, *with_agent).await?
            }
            SwitchTarget::ZooKeeperMode => {
                let old = read_old_process()?;
                let must_try_old_launch = self.is_running() && self.has_known_launch();
                if let Some(old) = &old
                    && must_try_old_launch
                    && let Some(refusal) = self.try_old_launch(old).await?
                {
                    return Ok(Err(refusal));
                }
                if !old.as_ref().is_some_and(JavaProcess::starts_beside_stray_replicas) {
                    checks.push(shell_command!("refuse_strays{}", self.quote_log_dirs()));
                }
                checks.push(shell_command!("refuse_edited_launch"));
                planner.plan_zookeeper_mode(order)
            }
        };

        let files = order.expected_unused_file.iter().chain([&order.expected_file]);
        let expected = checksum(&Vec::from_iter(files.flat_map(|file| file.to_bytes())));
        let configured_mode = RunMode::of(&order.expected_file);
        let running_mode = if self.runs_on_zookeeper() { RunMode::ZooKeeper } else { configured_mode };

        let purpose = format!("restart broker {} {}", self.id, order.target.describe());
        let mut preparation = self.plan(purpose, checks, steps.before_stop);
        preparation.script = preparation
            .script
            .with("expected", expected)
            .with_command("start_as_before", &self.render_start(order, configured_mode));
        Ok(Ok(BrokerRestart {
            preparation,
            stop: self.render_stop(order, running_mode),
            check_after_stop,
            steps_after_stop: steps.after_stop,
            start: self.render_start(order, RunMode::of(&order.new_file)),
            clock: self.clock,
        }))
    }

    async fn plan_kraft_mode(
        &self,
        planner: &SwitchPlanner<'_>,
        order: &SwitchOrder,
        with_agent: bool,
    ) -> Result<SwitchSteps, Failure> {
        let launch = match self.smoke_test.take().and_then(|smoke_test| smoke_test.launch.clone()) {
            Some(tried) => Some(tried),
            None => self.derive_launch(&order.new_file.parse()?).await?,
        };
        let agent = if with_agent { Some(AGENT_JAR) } else { None };
        Ok(planner.plan_kraft_mode(order, launch.as_ref().map(|launch| &launch.plan), agent))
    }

    fn render_stop(&self, order: &SwitchOrder, mode: RunMode) -> String {
        match self.file.brokers.service_of(self.id) {
            Some(service) => format!("systemctl stop {service}"),
            None => self.fill_command(&self.file.commands.stop_broker, order, mode),
        }
    }

    fn render_start(&self, order: &SwitchOrder, mode: RunMode) -> String {
        let operators_command = match mode {
            RunMode::Kraft => &self.file.commands.start_broker,
            RunMode::ZooKeeper => &self.file.commands.start_old_broker,
        };
        match self.file.brokers.service_of(self.id) {
            Some(service) => format!("systemctl reset-failed {service}; systemctl start {service}"),
            None => self.fill_command(operators_command, order, mode),
        }
    }

    /// Fills in the placeholders of one of the operator's commands, for the broker in this mode.
    fn fill_command(&self, command: &Option<String>, order: &SwitchOrder, mode: RunMode) -> String {
        let Self { file, id, .. } = *self;
        let config = match mode {
            RunMode::Kraft => file.brokers.kraft_config_of(id),
            RunMode::ZooKeeper => file.brokers.config_of(id),
        };
        let omits_agent =
            mode == RunMode::ZooKeeper || matches!(order.target, SwitchTarget::KraftMode { with_agent: false, .. });
        let agent = if omits_agent { None } else { name_agent_option(file, id) };

        CommandPlaceholders { file, id, config: &config }
            .substitute(command.as_deref().unwrap_or_default())
            .replace("{agent}", &agent.unwrap_or_default())
            .replace("{launcher}", &self.locate_starter())
    }

    /// Changes `meta.properties` in each log directory, so that the broker can no longer start in ZooKeeper mode.
    pub(crate) async fn plan_lock_out(&self) -> Result<MachineChange, Failure> {
        let steps = self.read_files().await?.logs.plan_lock_out();
        let purpose = format!("keep the old release from starting on the data of broker {}", self.id);
        Ok(self.plan(purpose, vec![shell_command!("require_kraft_mode")], steps))
    }

    /// Removes what only the migration has needed, and leaves the running process alone.
    pub(crate) async fn plan_tidying_after_migration(&self) -> Result<TidyingPlan, Failure> {
        let found = self.read_files().await?;
        let planner = self.begin_plan(&found);
        let mut checks = vec![shell_command!("require_kraft_mode")];
        let mut steps = found.logs.plan_lock_out();
        steps.extend(found.logs.remove_proof_strays());

        let unloading = planner.plan_agent_unloading();
        let is_agent_left = found.has_agent && unloading.is_none();
        if let Some(unloading) = unloading {
            let line = render_agent_line(self.file, self.id).unwrap_or_default();
            checks.push(shell_command!("refuse_other_use_of_agent {}", line.trim_end()));
            steps.push(unloading);
            steps.extend(plan_agent_removal(self.file, self.id));
        }

        steps.extend(planner.plan_settings_removal());
        steps.extend(plan_copy_removal(self.file, self.id, &found.config_path));
        let purpose = format!("remove what broker {} has needed only for the migration", self.id);
        Ok(TidyingPlan { change: self.plan(purpose, checks, steps), is_agent_left })
    }
}

impl BrokerPlace<'_> {
    /// Removes what the migration has put on the machine of a broker that is back on ZooKeeper.
    pub(crate) async fn plan_tidying_after_rollback(&self) -> Result<MachineChange, Failure> {
        let output =
            self.call("find the broker's file", shell_command!("readlink -m \"$config\" | emit own-path")).await?;
        let mut steps = plan_agent_removal(self.file, self.id);
        steps.extend(plan_copy_removal(self.file, self.id, &output.text("own-path")));
        Ok(MachineChange {
            machine: self.machine.clone(),
            script: begin_script(self.file, self.id),
            purpose: format!("remove our files beside broker {}", self.id),
            lock: Some(shell_command!("lock")),
            checks: vec![shell_command!("refuse_kraft_mode")],
            steps,
        })
    }
}
