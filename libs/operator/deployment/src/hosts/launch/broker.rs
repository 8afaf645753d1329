//! Derives and tries the new launch of a broker.

use checks::MachineFault;
use diagnostics::Failure;
use kafka_config::Properties;
use kafka_config::kraft_mode::allowed_urls_option;
use launch::{
    BrokerService, ENVIRONMENT_FILE, JavaProcess, LaunchConcern, LaunchFinding, LaunchPlan, LaunchTarget,
    ProcessContext, UnitLine, list_lost_options, render_lines,
};
use metadata_core::shell_command;

use super::smoke_test::{SmokeTestOutcome, try_launch};
use crate::hosts::broker_place::locate_copies;
use crate::hosts::{BrokerHost, describe_failure};
use crate::machine::{ScriptOutput, ShellScript, encode};
use crate::process_report::{parse_old_process, parse_process};
use crate::setup::FILE_NAME;

/// A launch, and the process from which it was derived.
#[derive(Clone)]
pub(crate) struct BrokerLaunch {
    pub(crate) process: JavaProcess,
    pub(crate) plan: LaunchPlan,
    pub(crate) environment_file: String,
    pub(super) release: String,
    /// The file of variables that an earlier attempt has written, if the operator has repaired it since.
    edited_environment: Option<String>,
}

impl BrokerHost<'_> {
    /// The broker's process in ZooKeeper mode, as it runs now or as it was recorded before the switch. `None` if the
    /// broker is down and was not switched.
    pub(crate) async fn read_old_process(&self) -> Result<Option<JavaProcess>, Failure> {
        let output = self.call("read the broker's process on ZooKeeper", shell_command!("read_old_process")).await?;
        self.parse_old_process(&output)
    }

    fn parse_old_process(&self, output: &ScriptOutput) -> Result<Option<JavaProcess>, Failure> {
        let copies = format!("{}:{}", self.host(), locate_copies(self.file, self.id));
        output.bytes("old-process").map(|report| parse_old_process(report, &copies)).transpose()
    }

    /// The Java that the new release will get.
    ///
    /// # Errors
    /// The machine has no Java that is recent enough and safe to run.
    pub fn java(&self) -> Result<launch::JavaRuntime, Failure> {
        self.release.java.clone()
    }

    /// Begins a script that makes a folder for a smoke test. The test runs in `sandbox` if the broker has a service.
    pub(super) fn begin_smoke_test(&self, sandbox: &[UnitLine]) -> ShellScript {
        let sandbox = self.unit.as_ref().map(|_| encode(render_lines(sandbox))).unwrap_or_default();
        self.script().with("sandbox", sandbox).then(shell_command!("begin_trial \"$home\""))
    }

    /// Derives the broker's new launch, and changes nothing. Returns `None` if the operator's start command does not
    /// use our launcher.
    ///
    /// # Errors
    /// The machine can't be reached or has no suitable Java, or the broker has no process to derive anything from.
    pub(crate) async fn derive_launch(&self, settings: &Properties) -> Result<Option<BrokerLaunch>, Failure> {
        if self.unit.is_none() && !self.file.commands.uses_launcher() {
            return Ok(None);
        }

        let brokers = &self.file.brokers;
        let mut added_options = Vec::from_iter(allowed_urls_option(settings));
        added_options.extend_from_slice(&brokers.add_options);

        let programs = self.unit.as_ref().map(|unit| unit.list_programs()).unwrap_or_default();
        let script =
            self.begin_smoke_test(&self.unit.as_ref().map(|unit| unit.list_sandbox_lines()).unwrap_or_default());
        let mut script = script.then(shell_command!("read_launch"));
        for (number, program) in programs.iter().enumerate() {
            script = script.then(shell_command!("emit_script script-{} {}", number, program));
        }
        let output = self.found.machine.run("read how the broker is launched", &script).await?;
        let process = self.parse_old_process(&output)?.ok_or_else(|| {
            Failure::failed("its new launch is derived from its running process, and it has none")
                .next(format!("start broker {} as it was", self.id))
        })?;

        // If the broker already sets the option for allowed URLs, its value is kept, because its list may be longer
        // than ours.
        added_options.retain(|option| {
            brokers.add_options.contains(option)
                || option.split('=').next().and_then(|name| process.find_option(name)).is_none()
        });

        let environment_file = format!("{}/{ENVIRONMENT_FILE}", brokers.directory_of(self.id));
        let target = LaunchTarget {
            release: &brokers.release,
            jars: &Vec::from_iter(output.text("jars").lines().map(str::to_owned)),
            java: self.java()?,
            config: &brokers.kraft_config_of(self.id),
            old_config: &brokers.config_of(self.id),
            environment_file: &environment_file,
            added_options: &added_options,
            dropped_options: &brokers.drop_options,
        };
        let plan = LaunchPlan::derive(&process, self.describe_service(programs, &output).as_ref(), &target);
        let edited_environment =
            if output.has("edited-environment") { Some(output.text("edited-environment")) } else { None };
        Ok(Some(BrokerLaunch { process, plan, environment_file, release: brokers.release.clone(), edited_environment }))
    }

    fn describe_service(&self, programs: Vec<String>, output: &ScriptOutput) -> Option<BrokerService> {
        let supplied = ProcessContext::parse(&output.text("environ"), &output.text("status"));
        // Another Kafka server on the machine only counts if this service could stop it, because both have the same
        // user, or because this service runs as root.
        let has_neighbours =
            output.text("neighbours").lines().any(|neighbour| neighbour == "same-user" || supplied.user == "root");
        Some(BrokerService {
            unit: self.unit.clone()?,
            supplied,
            scripts: programs
                .into_iter()
                .enumerate()
                .map(|(number, program)| (program, output.text(&format!("script-{number}"))))
                .collect(),
            stop_timeout_seconds: output
                .text("stop-timeout")
                .strip_suffix('s')
                .and_then(|seconds| seconds.parse().ok()),
            has_neighbours,
        })
    }

    /// Runs the smoke test of a launch, and adds the findings of the launch's plan and of the test to `faults`. Returns
    /// the command line that the start script has built.
    pub(crate) async fn try_launch(
        &self,
        launch: &BrokerLaunch,
        faults: &mut Vec<MachineFault>,
    ) -> Option<JavaProcess> {
        let BrokerLaunch { process, plan, release, edited_environment, .. } = launch;
        faults.extend(plan.findings.iter().cloned().map(|LaunchFinding { concern, cause, remedy }| match concern {
            LaunchConcern::Obstacle => MachineFault::Unusable { cause, remedy },
            LaunchConcern::Doubt => MachineFault::LaunchUncertain { cause, remedy },
            LaunchConcern::Change => MachineFault::LaunchChanges { cause, remedy },
        }));

        let start = shell_command!("{}/bin/kafka-server-start.sh trial --version", release);
        let call = try_launch(process, edited_environment.as_ref().unwrap_or(&plan.environment), &start);
        let script = self.begin_smoke_test(&plan.sandbox).then(call);
        let report = match self.found.machine.run("try the broker's new launch", &script).await {
            Ok(report) => report,
            Err(failure) => {
                faults.push(describe_failure(&failure));
                return None;
            }
        };

        match SmokeTestOutcome::of(&report, process) {
            SmokeTestOutcome::Launched(_) => {}
            SmokeTestOutcome::PortInUse => faults.push(MachineFault::NotChecked(
                "the end of its new launch, because that needs a port which the broker has".to_owned(),
            )),
            SmokeTestOutcome::Failed(why) => faults.push(MachineFault::Unusable {
                cause: format!("the smoke test of its new launch failed as user {}: {why}", process.context.user),
                remedy: format!("that user must be able to read {release}, and to write its logs. To replace an option, use brokers.drop_options and brokers.add_options in {FILE_NAME}; the broker need not be restarted"),
            }),
        }

        let tried = parse_process(&report);
        if tried.words.is_empty() {
            return None;
        }
        for option in list_lost_options(process, &tried, &self.file.brokers.drop_options) {
            faults.push(MachineFault::LaunchLacks(option));
        }
        Some(tried)
    }
}
