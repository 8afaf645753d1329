//! A broker's machine.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::SystemTime;

use checks::{MachineFacts, MachineFault};
use controller::PARTITION_DIR;
use controller::failure::Failure;
use kafka_config::kraft_mode::allowed_urls_option;
use kafka_config::{BrokerConfig, Properties};
use metadata_core::id::NodeId;
use metadata_core::shell_command;
use store_kraft::log::BrokerDir;

use super::broker_service::{DROP_IN, find_obstacle, find_overridden_keys, make_drop_in};
use super::inspection::{add_report, ask_kafka, describe_failure, try_ports};
use super::log_listing::read_log_directory;
use crate::machine::{Machine, Script, ScriptOutput, encode};
use crate::restart::disks::{Disks, describe_leftover_log, has_migration_settings};
use crate::setup::{BrokerMachine, FILE_NAME, MigrationFile, Placeholders};

pub(super) const FUNCTIONS: &str = include_str!("broker.sh");

/// Kafka's default for `log.dir`.
const DEFAULT_LOG_DIR: &str = "/tmp/kafka-logs";

/// A broker, as its machine showed it when it was read.
pub(crate) struct BrokerHost<'a> {
    file: &'a MigrationFile,
    pub(crate) id: NodeId,
    found: BrokerMachine,
    /// What has its service start the new release; empty without systemd.
    drop_in: String,
    /// Why its service would not start it with the new file and release.
    obstacle: Option<String>,
    /// Whether its command line or its service allows the addresses of an OAuth provider.
    has_allowed_urls: bool,
    /// The file that it had in ZooKeeper mode, from the beginning of its restart until it is returned.
    pub(crate) kept: Option<BrokerConfig>,
}

impl<'a> BrokerHost<'a> {
    /// Reads the machine that the file names for this broker. Its registration is not asked, because the machine gets passwords.
    ///
    /// # Errors
    /// The file names no machine, that can't be reached, the file there is another broker's, or it is not known how to restart the broker.
    pub(crate) async fn read(file: &'a MigrationFile, id: NodeId) -> Result<Self, Failure> {
        let host = file.brokers.host_of(id).ok_or_else(|| {
            Failure::failed(format!("{FILE_NAME} names no machine for broker {id}"))
                .next(format!("if it is one of your brokers, add {id} = \"HOST\" under [brokers.hosts]"))
                .next(format!("if it is not, find out who has written /brokers/ids/{id} in ZooKeeper"))
        })?;
        let elsewhere = format!("if it is not on {host}, correct its line under [brokers.hosts] in {FILE_NAME}");
        let path = file.brokers.config.replace("{id}", &id.to_string());
        let reading = async { BrokerMachine::read(Machine::new(&file.reach, host)?, Some(&path)).await };
        let found = reading.await.map_err(|failure| failure.next(elsewhere.clone()))?;
        if let Some(other) = found.config.id().filter(|other| *other != id) {
            let failure = Failure::failed(format!("{host}:{path} is the file of broker {other}"));
            return Err(failure
                .next("if brokers share a machine, write {id} for their ids in brokers.config")
                .next(elsewhere));
        }
        let mut broker =
            Self { file, id, found, drop_in: String::new(), obstacle: None, has_allowed_urls: false, kept: None };
        let output = broker.found.machine.run(&broker.script().then(shell_command!("read_service"))).await?;
        broker.kept = output.bytes("kept").map(Properties::from_latin1).transpose()?.map(BrokerConfig::from);
        let command_line = broker.found.process.as_ref().map_or("", |it| &it.command_line);
        broker.has_allowed_urls =
            [command_line, &output.text("unit")].iter().any(|it| it.contains("oauthbearer.allowed.urls="));
        if file.commands.start_broker.is_none() {
            broker.drop_in = broker.derive_drop_in(&output)?;
            broker.obstacle = find_obstacle(&output.text("unit"), &broker.found.config_path);
        }
        Ok(broker)
    }

    fn derive_drop_in(&self, output: &ScriptOutput) -> Result<String, Failure> {
        let refusal = |why: String| {
            Failure::failed(format!("it is not known how to restart broker {}", self.id)).why(why).next(format!(
                "name its systemd service in brokers.service of {FILE_NAME}, or add commands that stop and start it: see docs/cli/migrate.md"
            ))
        };
        let service = self.service().ok_or_else(|| refusal("no service is named".to_owned()))?;
        if !output.has("unit") {
            return Err(refusal(format!("its machine has no service {service}")));
        }
        if output.has("cgroup") && !output.text("cgroup").contains(&format!("/{service}")) {
            return Err(refusal(format!("it was not started by the service {service}")));
        }
        make_drop_in(&output.text("unit"), &self.file.brokers.release)
            .ok_or_else(|| refusal(format!("ExecStart of {service} does not name kafka-server-start.sh")))
    }

    pub(crate) fn host(&self) -> &str {
        &self.found.machine.host
    }

    /// The machine and the path of its file.
    pub(crate) fn place(&self) -> String {
        format!("{}:{}", self.host(), self.found.config_path)
    }

    /// Its file, with what its command line overrides.
    pub(crate) fn config(&self) -> &BrokerConfig {
        &self.found.config
    }

    pub(crate) fn is_running(&self) -> bool {
        self.found.process.is_some()
    }

    /// The name of its systemd service, unless the operator has commands.
    fn service(&self) -> Option<String> {
        let name = self.file.brokers.service.as_ref().filter(|_| self.file.commands.start_broker.is_none())?;
        Some(format!("{}.service", name.trim_end_matches(".service").replace("{id}", &self.id.to_string())))
    }

    fn log_dirs(&self) -> Vec<PathBuf> {
        let named = Some(self.config().log_dirs()).filter(|it| !it.is_empty());
        named.unwrap_or_else(|| vec![DEFAULT_LOG_DIR.into()]).iter().map(|dir| self.found.resolve(dir)).collect()
    }

    /// Where it keeps its copy of the metadata log in KRaft mode.
    fn metadata_log(&self) -> PathBuf {
        let own = self.config().get("metadata.log.dir").map(|dir| self.found.resolve(dir.as_ref()));
        own.or_else(|| self.log_dirs().into_iter().next()).unwrap_or_default().join(PARTITION_DIR)
    }

    fn script(&self) -> Script {
        let service = self.service().unwrap_or_default();
        Script::new(FUNCTIONS)
            .with("config", &self.found.config_path)
            .with("release", &self.file.brokers.release)
            .with("log_dir", self.log_dirs().into_iter().next().unwrap_or_default())
            .with("pid", self.found.process.as_ref().map(|it| it.pid.to_string()).unwrap_or_default())
            .with("drop_in", format!("/etc/systemd/system/{service}.d/{DROP_IN}"))
            .with("service", service)
    }

    /// With the commands that stop the broker, and start it: by `start`, or else by systemd.
    fn script_with_commands(&self, start: Option<&String>) -> Script {
        let values = Placeholders { file: self.file, id: self.id, config: &self.found.config_path };
        let service = self.service().unwrap_or_default();
        let stop = self.file.commands.stop_broker.as_ref();
        self.script()
            .with("stop", stop.map_or_else(|| format!("systemctl stop {service}"), |it| values.insert(it)))
            .with(
                "start",
                start.map_or_else(
                    || format!("systemctl reset-failed {service}; systemctl start {service}"),
                    |it| values.insert(it),
                ),
            )
    }

    /// Looks for whatever would keep the broker from starting with its `new` file, and from reaching these addresses. Changes nothing,
    /// and sends no password.
    pub(crate) async fn inspect(
        &self,
        new: Option<&Properties>,
        addresses: &[String],
    ) -> (MachineFacts, Vec<BrokerDir>) {
        let mut facts = MachineFacts::new(self.host(), Some(self.id));
        facts.faults.extend(self.obstacle.iter().map(|why| MachineFault::Unusable {
            cause: format!("its service would not start it with the new file and release: {why}"),
            remedy: "change that in the service, then run `systemctl daemon-reload` there; the broker need not be restarted".to_owned(),
        }));
        let dirs = self.log_dirs();
        let logs: BTreeSet<_> = dirs.iter().map(|dir| dir.join(PARTITION_DIR)).chain([self.metadata_log()]).collect();
        let mut script = self.script().then(shell_command!("inspect_machine \"$log_dir\"")).then(try_ports(addresses));
        for (number, dir) in dirs.iter().enumerate() {
            script = script.then(shell_command!("list_log_directory {} {}", number, dir));
        }
        for (number, log) in logs.iter().enumerate() {
            script = script.then(shell_command!("list_metadata_log records-{} {}", number, log));
        }
        // Kafka's tool would not have the variables of the broker's service.
        match new {
            Some(new) if new.iter().any(|(_, value)| value.contains("${env:")) => {
                facts.faults.push(MachineFault::NotChecked(
                    "its new file, because that refers to environment variables".to_owned(),
                ));
            }
            Some(new) => {
                script = script
                    .then(shell_command!("find_user; find_java"))
                    .then(ask_kafka(&shell_command!("\"$user\""), &self.config().without_new_secrets(new)))
            }
            None => {}
        }
        let began = SystemTime::now();
        let output = match self.found.machine.run(&script).await {
            Ok(output) => output,
            Err(failure) => return (facts.with(describe_failure(&failure)), Vec::new()),
        };
        add_report(&mut facts, &output, began);
        let is_4 = facts.release.as_ref().is_some_and(|it| it.starts_with("4."));
        facts.faults.extend(new.into_iter().flat_map(|new| self.judge_command_line(new, is_4)));
        let mut listed = Vec::new();
        for (number, dir) in dirs.iter().enumerate() {
            match read_log_directory(&output, number, dir) {
                Ok(dir) => listed.push(dir),
                Err(cause) => facts.faults.push(MachineFault::LogDirectory { cause, remedy: "repair it".to_owned() }),
            }
        }
        let is_migrating = has_migration_settings(self.config());
        let is_leftover = |name: String| output.has(&name) && !(is_migrating && output.text(&name).is_empty());
        let is_converted = self.config().get("process.roles").is_some();
        let leftover =
            logs.iter().enumerate().filter(|(number, _)| !is_converted && is_leftover(format!("records-{number}")));
        let troubles =
            leftover.map(|(_, log)| describe_leftover_log(log, is_migrating)).chain(Disks::of(&listed).to_prepare());
        facts.faults.extend(troubles.map(|(cause, remedy)| MachineFault::LogDirectory { cause, remedy }));
        facts.faults.extend(self.find_other_owner(&listed));
        (facts, listed)
    }

    /// The command line stays as it is.
    fn judge_command_line(&self, new: &Properties, is_4: bool) -> Vec<MachineFault> {
        let Some(process) = &self.found.process else { return Vec::new() };
        let overridden = process.overrides.iter().filter(|(key, value)| new.get(key) != Some(value.as_str()));
        // The service may have been changed since the broker was started.
        let added = find_overridden_keys(&self.drop_in).filter(|key| process.overrides.iter().all(|(it, _)| it != key));
        let option =
            allowed_urls_option(new).filter(|_| is_4 && !self.has_allowed_urls).map(MachineFault::MissingOption);
        let keys = overridden.map(|(key, _)| key.as_str()).chain(added);
        keys.map(|key| MachineFault::Overridden(key.to_owned())).chain(option).collect()
    }

    /// A file without an id shows nothing of whose it is.
    fn find_other_owner(&self, dirs: &[BrokerDir]) -> Option<MachineFault> {
        let owners: Vec<_> = dirs.iter().filter_map(|dir| Some(&dir.properties.as_ref()?.1)).collect();
        let is_own =
            !owners.is_empty() && owners.iter().all(|it| it.node_id == self.id && it.cluster_id == self.file.cluster);
        (!is_own).then(|| MachineFault::Unusable {
            cause: format!("the log directories in {} are not those of this broker", self.found.config_path),
            remedy: format!("correct brokers.config or brokers.hosts in {FILE_NAME}"),
        })
    }

    /// Keeps the old file, and restarts the broker with the new one and the new release.
    ///
    /// # Errors
    /// The machine can't be reached, or a command fails.
    pub(crate) async fn restart_in_kraft_mode(&self, new: &Properties) -> Result<(), Failure> {
        let call = shell_command!("restart_in_kraft_mode {} {}", encode(new.text()), encode(&self.drop_in));
        let script = self.script_with_commands(self.file.commands.start_broker.as_ref()).then(call);
        self.found.machine.run_to_end(&script).await.map(drop).map_err(|failure| {
            failure
                .while_doing(format!("broker {} was not restarted", self.id))
                .next("fix that, then run the same command again: it goes on with this broker")
        })
    }

    /// # Errors
    /// systemd shows that the broker has ended since its restart. A machine that can't be asked is no error, because the broker may run.
    pub(crate) async fn check_still_runs(&self) -> Result<(), Failure> {
        match self.found.machine.run(&self.script().then(shell_command!("read_failure"))).await {
            Ok(output) if output.has("journal") => {
                Err(Failure::failed(format!("broker {} has ended after its restart, on {}", self.id, self.host()))
                    .why(output.text("journal"))
                    .next(format!(
                        "fix that, in {} if it is about a setting, then run the same command again",
                        self.place()
                    ))
                    .next("or go back with `zk2kraft rollback`"))
            }
            _ => Ok(()),
        }
    }

    /// Restarts the broker with the file and the release that it had before, and without its copy of the metadata log.
    ///
    /// # Errors
    /// The machine can't be reached, or a command fails.
    pub(crate) async fn return_to_zookeeper_mode(&self) -> Result<(), Failure> {
        let call = shell_command!("return_to_zookeeper_mode {}", self.metadata_log());
        let script = self.script_with_commands(self.file.commands.start_old_broker.as_ref()).then(call);
        self.found.machine.run_to_end(&script).await.map(drop).map_err(|failure| {
            failure
                .while_doing(format!("broker {} was not returned to ZooKeeper mode", self.id))
                .next("fix that, then run the same command again")
        })
    }

    /// Removes what an interrupted restart has left beside a broker that runs in ZooKeeper mode.
    ///
    /// # Errors
    /// The machine can't be reached, or that restart is still running.
    pub(crate) async fn forget_restart(&self) -> Result<(), Failure> {
        self.found.machine.run(&self.script().then(shell_command!("forget_restart"))).await.map(drop)
    }
}
