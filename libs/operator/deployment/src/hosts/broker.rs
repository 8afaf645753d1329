//! A broker's machine.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::SystemTime;

use checks::{MachineFacts, MachineFault};
use data_directory::on_disk::PARTITION_DIR;
use diagnostics::Failure;
use futures::future::try_join;
use kafka_config::kraft_mode::{PluginClass, list_appenders, list_login_modules, list_plugins};
use kafka_config::{BrokerConfig, Properties};
use kafka_log::BrokerDir;
use launch::{JavaProcess, ServiceUnit};
use metadata_core::foreign_text::ShellCommand;
use metadata_core::id::NodeId;
use metadata_core::shell_command;
use rollout::port::ClientReading;
use tokio::time::Instant;

use super::broker_place::{BrokerPlace, begin_script, locate_starter};
use super::counters::{BrokerCounters, assemble_reading, read_metrics};
use super::inspection::{add_conditions, describe_failure, try_ports};
use super::log_listing::{is_volatile, read_log_directory};
use super::refusal_log::list_summaries;
use super::release_smoke_test::ReleaseSmokeTest;
use crate::change::ClockReading;
use crate::machine::{InstalledRelease, ScriptOutput, ShellScript};
use crate::monitoring::advise_on_monitoring;
use crate::restart::disks::{BrokerDisks, describe_leftover_log, has_migration_settings};
use crate::setup::{BrokerIdentity, BrokerMachine, FILE_NAME, MigrationFile};

pub(super) const FUNCTIONS: &str = concat!(
    include_str!("../machine/process.sh"),
    include_str!("launch/smoke_test.sh"),
    include_str!("broker.sh"),
    include_str!("refusal_log.sh"),
    include_str!("switch.sh")
);

/// A broker, as its machine showed it when it was read.
pub struct BrokerHost<'a> {
    pub(super) file: &'a MigrationFile,
    pub(crate) id: NodeId,
    pub(super) found: BrokerMachine,
    /// The new release on its machine.
    pub(super) release: InstalledRelease,
    /// Its service, unless the operator's commands start it.
    pub(super) unit: Option<ServiceUnit>,
    /// Whether it needs the Java agent in KRaft mode.
    pub(super) needs_agent: bool,
    /// Its latest smoke test of the new release.
    pub(super) smoke_test: RefCell<Option<Rc<ReleaseSmokeTest>>>,
    /// What the latest inspection has read about the broker's clients, if the broker ran in ZooKeeper mode.
    pub clients: RefCell<Option<ClientReading>>,
    /// Set if its service depends on ZooKeeper's, so that stopping ZooKeeper would stop the broker too.
    zookeeper_dependency: Option<Failure>,
    pub(super) clock: ClockReading,
}

impl<'a> BrokerHost<'a> {
    /// Reads the machine that `zk2kraft.toml` names for this broker. The host in the broker's registration is not
    /// trusted, because passwords are sent to the machine.
    ///
    /// # Errors
    /// `zk2kraft.toml` names no machine, the machine can't be reached, the configuration there is another broker's, or
    /// it is not known how to restart the broker.
    pub async fn read(file: &'a MigrationFile, id: NodeId) -> Result<Self, Failure> {
        let place = BrokerPlace::find(file, id)?;
        let identity = BrokerIdentity::User(file.brokers.user_of(id));
        let kraft_config = file.brokers.kraft_config_of(id);
        let found = BrokerMachine::read_either(place.machine.clone(), identity, Some(&place.config), &kraft_config)
            .await
            .map_err(|failure| place.suggest_other_host(failure))?;
        place.check_id(&found.config)?;

        let script = found.introduce_to(begin_script(file, id)).then(shell_command!("read_service"));
        let output = found.machine.run("read the broker's service, and list the Javas", &script).await?;

        let mut broker = Self {
            file,
            id,
            found,
            release: InstalledRelease::parse(&output, file.brokers.java.as_deref()),
            unit: None,
            needs_agent: false,
            smoke_test: RefCell::default(),
            clients: RefCell::default(),
            zookeeper_dependency: None,
            clock: ClockReading { unix_seconds: 0, received_at: Instant::now() },
        };
        broker.read_clock(&output);
        broker.zookeeper_dependency = place.find_zookeeper_dependency(&output);
        broker.unit = broker.read_unit(&output)?;
        Ok(broker)
    }

    pub(super) fn read_clock(&mut self, output: &ScriptOutput) {
        let unix_seconds = output.text("clock").parse().unwrap_or_default();
        self.clock = ClockReading { unix_seconds, received_at: Instant::now() };
    }

    /// Sets whether the broker is started with the Java agent in KRaft mode.
    pub fn with_agent(self, needs_agent: bool) -> Self {
        Self { needs_agent, ..self }
    }

    fn read_unit(&self, output: &ScriptOutput) -> Result<Option<ServiceUnit>, Failure> {
        let refusal = |why: String| {
            Failure::failed(format!("it is not known how to restart broker {}", self.id))
                .why(why)
                .next(format!("name its systemd service in brokers.service of {FILE_NAME}; or name none, and add commands that stop and start it, as in docs/guides/machines.md"))
        };
        match self.file.brokers.service_of(self.id) {
            None if self.file.commands.start_broker.is_some() => Ok(None),
            None => Err(refusal("no service is named".to_owned())),
            Some(service) if !output.has("unit") => Err(refusal(format!("its machine has no service {service}"))),
            Some(service) if output.has("other-service") => {
                Err(refusal(format!("it was not started by the service {service}, or that runs other programs too")))
            }
            Some(service) => Ok(Some(ServiceUnit::parse(&service, &output.text("unit")))),
        }
    }

    /// The name of the broker's machine.
    pub fn host(&self) -> &str {
        &self.found.machine.host
    }

    /// The machine and the path of its file.
    pub fn config_location(&self) -> String {
        format!("{}:{}", self.host(), self.found.config_path)
    }

    /// The broker's configuration, including the overrides on its command line.
    pub fn config(&self) -> &BrokerConfig {
        &self.found.config
    }

    /// Whether the broker's process was running when the machine was read.
    pub fn is_running(&self) -> bool {
        self.found.process.is_some()
    }

    pub(crate) fn runs_on_zookeeper(&self) -> bool {
        self.found.runs_on_zookeeper()
    }

    pub(super) fn locate_starter(&self) -> String {
        locate_starter(self.file, self.id)
    }

    /// Its log directories as arguments, each after a space.
    pub(super) fn quote_log_dirs(&self) -> ShellCommand {
        self.found.list_log_dirs().iter().map(|dir| shell_command!(" {}", dir.join(""))).collect()
    }

    /// Where it keeps its copy of the metadata log in KRaft mode.
    pub(super) fn metadata_log(&self) -> PathBuf {
        let configured = self.config().get("metadata.log.dir").map(|dir| self.found.resolve(dir.as_ref()));
        configured.or_else(|| self.found.list_log_dirs().into_iter().next()).unwrap_or_default().join(PARTITION_DIR)
    }

    pub(super) fn script(&self) -> ShellScript {
        self.found
            .introduce_to(begin_script(self.file, self.id))
            .with("log_dir", self.found.list_log_dirs().into_iter().next().unwrap_or_default())
            .with("java_home", self.release.java_home())
    }

    pub(super) async fn call(&self, purpose: &str, command: ShellCommand) -> Result<ScriptOutput, Failure> {
        self.found.machine.run(purpose, &self.script().then(command)).await
    }

    /// Looks for anything that would keep the broker from starting with its `new` file, or from reaching these
    /// addresses. Changes nothing. A later call with the same file repeats everything but the `ReleaseSmokeTest`.
    pub async fn inspect(&self, new: Option<&Properties>, addresses: &[String]) -> (MachineFacts, Vec<BrokerDir>) {
        let mut facts = MachineFacts::new(self.host(), Some(self.id));
        facts.faults.extend(self.zookeeper_dependency.as_ref().map(describe_failure));

        let dirs = self.found.list_log_dirs();
        let logs: BTreeSet<_> = dirs.iter().map(|dir| dir.join(PARTITION_DIR)).chain([self.metadata_log()]).collect();
        let mut script = self
            .script()
            .then(shell_command!(
                "require_roots_folders \"$home\" ${{agent:+\"$agent\"}}; inspect_machine \"$log_dir\""
            ))
            .then(try_ports(addresses));
        for (number, dir) in dirs.iter().enumerate() {
            script = script.then(shell_command!("list_log_directory {} {}", number, dir));
        }
        for (number, log) in logs.iter().enumerate() {
            script = script.then(shell_command!("list_metadata_log records-{} {}", number, log));
        }
        let runs_on_zookeeper = self.runs_on_zookeeper();
        if runs_on_zookeeper {
            script = script.then(read_clients());
        }

        let inspecting = async {
            let began = SystemTime::now();
            let output = self.found.machine.run("inspect the broker's machine", &script).await?;
            add_conditions(&mut facts, &output, began);
            Ok(output)
        };
        let (output, smoke_test) = match try_join(inspecting, self.try_release_once(new)).await {
            Ok(results) => results,
            Err(failure) => return (facts.with(describe_failure(&failure)), Vec::new()),
        };

        smoke_test.add_to(&mut facts);
        if let Some(running) = &self.found.process
            && runs_on_zookeeper
        {
            let mut process = JavaProcess::of_command_line(&running.command_line);
            process.context.directory = self.found.resolve(Path::new("")).display().to_string();
            facts.monitoring = advise_on_monitoring(self.file, &process);
        }

        if runs_on_zookeeper && smoke_test.has_tools() {
            let counters = BrokerCounters::of(&output);
            self.clients.replace(Some(assemble_reading(&output, &counters, &list_summaries(&output), &[])));
            facts.requests = Some(counters.map(|counters| counters.requests));
        } else {
            self.clients.replace(None);
            facts.requests = None;
        }

        let listed = self.add_log_directories(&mut facts, &output, &logs);
        (facts, listed)
    }

    /// Its log directories as they are now. One that can't be used is left out.
    ///
    /// # Errors
    /// The machine can't be reached.
    pub async fn list_log_directories(&self) -> Result<Vec<BrokerDir>, Failure> {
        let dirs = self.found.list_log_dirs();
        let calls =
            dirs.iter().enumerate().map(|(number, dir)| shell_command!("list_log_directory {} {}", number, dir));
        let script = calls.fold(self.script(), ShellScript::then);
        let output = self.found.machine.run("list the log directories", &script).await?;
        Ok(dirs.iter().enumerate().filter_map(|(number, dir)| read_log_directory(&output, number, dir).ok()).collect())
    }

    /// Parses the listings of the broker's log directories, and adds their faults to `facts`. `logs` are the places
    /// where a metadata log may have been left over.
    fn add_log_directories(
        &self,
        facts: &mut MachineFacts,
        output: &ScriptOutput,
        logs: &BTreeSet<PathBuf>,
    ) -> Vec<BrokerDir> {
        let mut listed = Vec::new();
        for (number, dir) in self.found.list_log_dirs().iter().enumerate() {
            if output.has(&format!("private-{number}")) {
                facts.faults.push(describe_private_directory(dir));
                return Vec::new();
            }
            if is_volatile(&output.text(&format!("place-{number}"))) {
                facts.faults.push(MachineFault::VolatileDirectory(dir.display().to_string()));
            }
            match read_log_directory(output, number, dir) {
                Ok(dir) => listed.push(dir),
                Err(cause) => facts
                    .faults
                    .push(MachineFault::LogDirectory { cause: cause.to_string(), remedy: "repair it".to_owned() }),
            }
        }

        let is_migrating = has_migration_settings(self.config());
        let is_converted = self.config().get("process.roles").is_some();
        let mut troubles = Vec::new();
        for (number, log) in logs.iter().enumerate() {
            let records = format!("records-{number}");
            // A broker in KRaft mode has a metadata log of its own, and one with migration settings has an empty one.
            let is_expected = is_converted || (is_migrating && output.text(&records).is_empty());
            if output.has(&records) && !is_expected {
                troubles.push(describe_leftover_log(log, is_migrating));
            }
        }
        troubles.extend(BrokerDisks::of(&listed).list_unformatted_dirs());

        facts.faults.extend(troubles.into_iter().map(|(cause, remedy)| MachineFault::LogDirectory { cause, remedy }));
        facts.faults.extend(self.find_other_owner(&listed));
        listed
    }

    /// The classes that the broker will load: those in its new file, and in the files on its command line.
    pub(super) async fn list_classes(&self, new: &Properties, facts: &mut MachineFacts) -> BTreeSet<PluginClass> {
        let logging = match &facts.logging_file {
            Some(path) if !path.ends_with(".xml") => self.found.read_properties(path).await,
            _ => Ok(Properties::new()),
        };
        facts.faults.extend(logging.as_ref().ok().and_then(check_logger_coverage));

        let unchecked = |file: &str, failure: Failure| {
            MachineFault::NotChecked(format!("the classes in its {file} file ({failure})"))
        };
        let mut classes = list_plugins(&self.found.referenced.resolve(new));
        match self.found.read_jaas().await {
            Ok(jaas) => classes.extend(list_login_modules(&jaas)),
            Err(failure) => facts.faults.push(unchecked("JAAS", failure)),
        }
        match logging {
            Ok(logging) => classes.extend(list_appenders(&logging)),
            Err(failure) => facts.faults.push(unchecked("logging", failure)),
        }
        classes
    }

    /// What the broker has recorded of its clients since its start.
    ///
    /// # Errors
    /// It does not run, or its machine can't be reached.
    pub async fn read_clients(&self) -> Result<ClientReading, Failure> {
        if !self.is_running() {
            return Err(Failure::failed("it does not run"));
        }
        let output = self.call("read what the broker has recorded of its clients", read_clients()).await?;
        Ok(assemble_reading(&output, &BrokerCounters::of(&output), &list_summaries(&output), &[]))
    }

    /// Checks for configuration management. In migration mode we add lines to the operator's file, which such a tool
    /// may remove, and a broker that is restarted without them would not register.
    pub async fn inspect_configuration_management(&self) -> MachineFault {
        let search = self.call("look for configuration management", shell_command!("find_configuration_management"));
        let output = match search.await {
            Ok(output) => output,
            Err(failure) => return describe_failure(&failure),
        };

        let cause = "for its extra restart on ZooKeeper, lines are added to its present file".to_owned();
        let remedy = "pause your configuration management until the broker runs in KRaft mode".to_owned();
        let managers = output.text("managers");
        let mut manager = managers.lines().next();
        if manager.is_none() && output.has("generated") {
            manager = Some("the tool that generates that file");
        }
        match manager {
            Some(manager) => {
                MachineFault::LaunchUncertain { cause: format!("{cause}, and {manager} may take them out"), remedy }
            }
            None => MachineFault::LaunchChanges { cause, remedy },
        }
    }

    /// Checks that `meta.properties` names this broker and this cluster, because the config file may have no broker id.
    fn find_other_owner(&self, dirs: &[BrokerDir]) -> Option<MachineFault> {
        let owners: Vec<_> = dirs.iter().filter_map(|dir| Some(&dir.properties.as_ref()?.1)).collect();
        let belong_to_broker = !owners.is_empty()
            && owners.iter().all(|owner| owner.node_id == self.id && owner.cluster_id == self.file.cluster);
        if belong_to_broker {
            return None;
        }
        Some(MachineFault::Unusable {
            cause: format!("the log directories in {} are not those of this broker", self.found.config_path),
            remedy: format!("correct brokers.config or brokers.hosts in {FILE_NAME}"),
        })
    }
}

/// The log is read last, so that it has the client of every refusal that the metrics have counted.
fn read_clients() -> ShellCommand {
    shell_command!("{}; read_refusals", read_metrics())
}

fn describe_private_directory(dir: &Path) -> MachineFault {
    MachineFault::LogDirectory {
        cause: format!(
            "only its service sees {}, as with PrivateTmp, so its messages may be deleted when it stops",
            dir.display()
        ),
        remedy:
            "name a lasting folder in log.dirs, and restart it, so that it copies its replicas from the others. First \
            reassign any partition that has no other replica in sync"
                .to_owned(),
    }
}

/// Warns if only the logger `kafka` has an appender, because each release moves more classes from that package to
/// `org.apache.kafka`.
fn check_logger_coverage(logging: &Properties) -> Option<MachineFault> {
    let with_appender = |logger| logging.get(logger).filter(|value| value.contains(','));
    let value = with_appender("log4j.logger.kafka")?;
    if with_appender("log4j.logger.org.apache.kafka").is_some() {
        return None;
    }
    Some(MachineFault::LaunchChanges {
        cause: "its Log4j file has an appender only for the logger kafka, but much of the new release logs under org.apache.kafka".to_owned(),
        remedy: format!("add log4j.logger.org.apache.kafka={value} to that file; the broker need not be restarted"),
    })
}

#[cfg(test)]
mod on_files {
    use std::fs;
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;
    use crate::hosts::inspection::validate_config_command;
    use crate::machine::RemoteMachine;

    #[tokio::test]
    async fn kafkas_tool_gets_the_brokers_variables() {
        let folder = tempfile::tempdir().unwrap();
        let tool = folder.path().join("bin/kafka-storage.sh");
        fs::create_dir(folder.path().join("bin")).unwrap();
        fs::write(&tool, "#!/bin/sh\necho \"$RACK\"").unwrap();
        fs::set_permissions(&tool, fs::Permissions::from_mode(0o755)).unwrap();
        let variables = [("RACK", "it's $(a) \"b\"")];
        let broker =
            tokio::process::Command::new("sleep").arg("60").envs(variables).kill_on_drop(true).spawn().unwrap();
        let script = ShellScript::new(FUNCTIONS)
            .with("release", folder.path())
            .with("pid", broker.id().unwrap().to_string())
            .then(shell_command!("service= java_home=/jdk; pass_variable RACK; pass_variable OTHER"))
            .then(validate_config_command(&Properties::new()));
        let output = RemoteMachine::new("env", "b1").unwrap().run("test", &script).await.unwrap();
        assert_eq!(output.text("kafka"), variables[0].1);
        assert!(output.has("unset-OTHER") && !output.has("unset-RACK"));
    }

    #[tokio::test]
    async fn only_a_replica_that_was_set_aside_keeps_an_old_release_from_returning() {
        for (replica, is_refused) in [("a-0.ID-stray", true), ("proof-0.ID-stray", false), ("stray-0", false)] {
            let folder = tempfile::tempdir().unwrap();
            fs::create_dir(folder.path().join(replica)).unwrap();
            let script = ShellScript::new(FUNCTIONS).with("proof_prefix", "proof");
            let script = script.then(shell_command!("refuse_strays {}", folder.path()));
            let ran = RemoteMachine::new("env", "b1").unwrap().run("test", &script).await;
            assert_eq!(ran.is_err_and(|failure| failure.reasons().concat().contains(replica)), is_refused, "{replica}");
        }
    }
}
