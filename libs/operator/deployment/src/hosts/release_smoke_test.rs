//! The slow part of the inspection of a broker's machine: the new release reads the new file, loads its classes, and is
//! launched. Each of these starts Java.

use std::collections::BTreeSet;
use std::rc::Rc;

use checks::{MachineFacts, MachineFault};
use diagnostics::Failure;
use kafka_config::{Properties, list_variables};
use metadata_core::shell_command;

use super::BrokerHost;
use super::inspection::{add_release, describe_failure, load_classes, validate_config_command};
use super::launch::{BrokerLaunch, describe_changes};
use crate::agent::try_agent;
use crate::machine::{ScriptOutput, is_shell_safe};

/// The result of the smoke test of the new release beside a broker.
pub(super) struct ReleaseSmokeTest {
    /// The file that was tried, if one could be made.
    settings: Option<Properties>,
    with_agent: bool,
    facts: MachineFacts,
    has_tools: bool,
    /// The launch that was tried; `None` if none was derived, as when the operator's command has its own launch.
    pub(super) launch: Option<BrokerLaunch>,
}

impl ReleaseSmokeTest {
    /// Whether the release's tools run. If not, the broker's counters can't be read, and a separate finding says why.
    pub(super) fn has_tools(&self) -> bool {
        self.has_tools
    }

    pub(super) fn add_to(&self, facts: &mut MachineFacts) {
        let MachineFacts { release, logging_file, changes, faults, .. } = self.facts.clone();
        facts.release = release;
        facts.logging_file = logging_file;
        facts.changes = changes;
        facts.faults.extend(faults);
    }
}

impl BrokerHost<'_> {
    /// Tries the new release with the file `new`, or returns the result of an earlier test with the same file.
    ///
    /// # Errors
    /// The machine can't be reached.
    pub(super) async fn try_release_once(&self, new: Option<&Properties>) -> Result<Rc<ReleaseSmokeTest>, Failure> {
        let earlier = self
            .smoke_test
            .take()
            .filter(|earlier| earlier.settings.as_ref() == new && earlier.with_agent == self.needs_agent);
        let smoke_test = match earlier {
            Some(smoke_test) => smoke_test,
            None => Rc::new(self.try_release(new).await?),
        };
        self.smoke_test.replace(Some(Rc::clone(&smoke_test)));
        Ok(smoke_test)
    }

    async fn try_release(&self, new: Option<&Properties>) -> Result<ReleaseSmokeTest, Failure> {
        let mut facts = MachineFacts::new(self.host(), Some(self.id));
        let launch = match new {
            Some(new) => self.derive_launch(new).await,
            None => Ok(None),
        };
        let derived = launch.as_ref().ok().and_then(Option::as_ref);
        let has_tools = self.run_tools(new, derived, &mut facts).await?;

        if let Some(new) = new
            && has_tools
        {
            match &launch {
                Err(failure) => facts.faults.push(describe_failure(failure)),
                Ok(Some(launch)) => {
                    let tried = self.try_launch(launch, &mut facts.faults).await;
                    facts.changes = describe_changes(self, new, Some(launch), tried.as_ref());
                }
                Ok(None) => {
                    facts.faults.push(MachineFault::NotChecked(
                        "its new launch, because commands.start_broker does not use {launcher}".to_owned(),
                    ));
                    facts.changes = describe_changes(self, new, None, None);
                }
            }
        }
        let launch = launch.ok().flatten();
        Ok(ReleaseSmokeTest { settings: new.cloned(), with_agent: self.needs_agent, facts, has_tools, launch })
    }

    /// Has the release read the file, load its classes and try the agent. Returns whether its tools run.
    async fn run_tools(
        &self,
        new: Option<&Properties>,
        launch: Option<&BrokerLaunch>,
        facts: &mut MachineFacts,
    ) -> Result<bool, Failure> {
        let mut script = self.script().with("class_path", launch.map_or("", |launch| &launch.plan.class_path));
        facts.logging_file = launch.and_then(|launch| launch.plan.logging_file.clone());
        let classes = match new {
            Some(new) => self.list_classes(new, facts).await,
            None => BTreeSet::new(),
        };

        let variables = new.map(list_variables).unwrap_or_default();
        // A shell can only export variables with plain names.
        let (variables, unexportable): (Vec<_>, Vec<_>) =
            variables.into_iter().partition(|name| is_shell_safe(name, "_"));
        if let Some(new) = new {
            for name in &variables {
                script = script.then(shell_command!("pass_variable {}", name));
            }
            script = script.then(validate_config_command(new)).then(load_classes(&classes));
        }
        if self.needs_agent {
            script = script.then(try_agent());
        }
        let output = if self.release.is_runnable() {
            self.found.machine.run("have the new release read the broker's new file", &script).await?
        } else {
            ScriptOutput::default()
        };

        add_release(facts, &self.release, &output, classes);
        let mut unset = variables.iter().filter(|name| output.has(&format!("unset-{name}"))).chain(&unexportable);
        if let Some(name) = unset.next() {
            facts.faults.retain(|fault| !matches!(fault, MachineFault::ConfigRefused(_)));
            let what = format!("its new file, because the variable {name} was not found in its process");
            facts.faults.push(MachineFault::NotChecked(what));
        }

        let is_broken = |fault: &MachineFault| matches!(fault, MachineFault::ReleaseDoesNotRun(_));
        let has_tools = self.release.is_runnable() && !facts.faults.iter().any(is_broken);
        if self.needs_agent && has_tools {
            facts.faults.extend(self.check_agent(&output));
        }
        Ok(has_tools)
    }
}
