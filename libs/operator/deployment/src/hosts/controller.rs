//! A controller's machine.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::SystemTime;

use checks::{CheckOccasion, ClusterFacts, FactSource, MachineFacts, MachineFault, check_part, refuse};
use control_protocol::{ControlRequest, ProgramBuild};
use data_directory::hand_over::HandOverRecord;
use data_directory::rollback_seal::RollbackSeal;
use diagnostics::{Failure, Severity, failure_of_object};
use kafka_config::Properties;
use kafka_config::controller_config::keys;
use kafka_config::kraft_mode::{KafkaRelease, list_plugins};
use kafka_log::FoundQuorumState;
use launch::{list_sandbox_lines, render_lines};
use metadata_core::foreign_text::ShellCommand;
use metadata_core::id::NodeId;
use metadata_core::message_code::MessageCode;
use metadata_core::shell_command;
use rollout::port::{ControllerState, DataDirState, OutdatedFiles};
use serde_json::Value;

use super::inspection::{
    add_conditions, add_release, describe_failure, load_classes, try_ports, validate_config_command,
};
use super::plugin_smoke_test::{PluginSmokeTest, find_broken_plugin};
use super::units::{name_controller_service, render_controller_unit};
use crate::controller_client::RemoteController;
use crate::machine::{
    InstalledRelease, RemoteMachine, ScriptOutput, ShellScript, checksum, encode, encode_command, is_loopback_address,
};
use crate::restart::parse_storage_tool_output;
use crate::setup::{FILE_NAME, MigrationFile};

const FUNCTIONS: &str = concat!(include_str!("launch/smoke_test.sh"), include_str!("controller.sh"));
pub(super) const UNITS: &str = "/etc/systemd/system";

/// The executable of this process.
pub struct OwnProgram {
    pub(super) path: PathBuf,
    pub(super) checksum: String,
}

impl OwnProgram {
    /// # Errors
    /// It can't be read.
    pub fn read() -> Result<Self, Failure> {
        let reading =
            std::env::current_exe().and_then(|path| Ok(Self { checksum: checksum(&std::fs::read(&path)?), path }));
        reading.map_err(|error| Failure::failed("this program's file can't be read").because(&error))
    }
}

/// Whether Kafka's controllers have elected a leader since the hand-over. `place` names the data directory.
fn has_kafka_elected_leader(output: &ScriptOutput, place: &str) -> Result<bool, Failure> {
    let Some(quorum_state) = output.bytes("quorum-state") else { return Ok(false) };
    let record = output.bytes("hand-over").unwrap_or_default();
    let hand_over = HandOverRecord::parse(record, format_args!("{place}/before-hand-over/hand-over.json"), true)?;
    let quorum_state = FoundQuorumState::parse(&String::from_utf8_lossy(quorum_state)).map_err(|why| {
        Failure::failed(format!("{place}/__cluster_metadata-0/quorum-state can't be read"))
            .why(why.to_string())
            .next("see the log of Kafka's controller there, which writes that file")
    })?;
    Ok(quorum_state.leader.is_some() && quorum_state.leader_epoch.0 > hand_over.epoch)
}

fn classify_data_dir(output: &ScriptOutput, place: &str) -> Result<DataDirState, Failure> {
    let seal = output.bytes("rollback").map(|json| RollbackSeal::parse(json, format_args!("{place}/rollback.json")));
    let is_our_log_set_aside = output.has("raft-set-aside");

    Ok(if seal.transpose()?.is_some_and(|seal| seal.is_done()) {
        DataDirState::RolledBack
    } else if output.has("raft") {
        DataDirState::Ours
    } else if !output.has("kafka-file") {
        if is_our_log_set_aside { DataDirState::HandedOver } else { DataDirState::Absent }
    } else if !output.has("kafka-runs") {
        DataDirState::KafkaStopped
    } else if is_our_log_set_aside && !has_kafka_elected_leader(output, place)? {
        DataDirState::KafkaStarted
    } else {
        DataDirState::KafkaInCharge
    })
}

/// The result of one run of `kafka-features.sh`.
pub(super) struct FeaturesToolRun {
    pub(super) has_succeeded: bool,
    pub(super) output: String,
}

/// The machine of one controller in `zk2kraft.toml`.
pub struct ControllerHost<'a> {
    pub(super) file: &'a MigrationFile,
    /// The controller's `node.id`.
    pub id: NodeId,
    pub(super) machine: RemoteMachine,
}

impl<'a> ControllerHost<'a> {
    /// # Errors
    /// The name of a machine can't be used.
    pub fn list_all(file: &'a MigrationFile) -> Result<Vec<Self>, Failure> {
        file.controllers
            .members()
            .map(|(id, host)| Ok(Self { file, id, machine: RemoteMachine::new(&file.reach, host)? }))
            .collect()
    }

    /// A machine that stands in for that of controller `id`.
    pub(crate) fn on(file: &'a MigrationFile, id: NodeId, machine: RemoteMachine) -> Self {
        Self { file, id, machine }
    }

    /// The name of the controller's machine.
    pub fn host(&self) -> &str {
        &self.machine.host
    }

    pub(super) fn uses_systemd(&self) -> bool {
        self.file.commands.start_controller.is_none() && self.file.statefulset.is_none()
    }

    pub(super) fn script(&self) -> ShellScript {
        let Self { file, id, .. } = self;
        let service = if self.uses_systemd() { name_controller_service(*id) } else { String::new() };
        ShellScript::new(FUNCTIONS)
            .for_user(&file.controllers.user)
            .with("has_one_tenant", file.statefulset.is_some().to_string())
            .with("id", id.0)
            .with("data", file.controllers.data_dir(*id))
            .with("program", &file.controllers.program)
            .with("release", &file.brokers.release)
            .with("named_java", file.brokers.java.as_deref().unwrap_or_default())
            .with("kafka_file", file.controllers.kafka_file(*id))
            .with("own_file", self.own_file())
            .with("kept_files", self.locate_kept_files())
            .with("service", service)
    }

    pub(super) async fn call(&self, purpose: &str, command: ShellCommand) -> Result<ScriptOutput, Failure> {
        self.machine.run(purpose, &self.script().then(command)).await
    }

    /// The release of Kafka on this machine that will take over, with its Java.
    pub(crate) async fn find_release(&self) -> Result<InstalledRelease, Failure> {
        let output = self.call("inspect the new release, and list the Javas", shell_command!("list_installed")).await?;
        Ok(InstalledRelease::parse(&output, self.file.brokers.java.as_deref()))
    }

    /// Like [`Self::call`], but sets `java_home`, for a command that runs one of the release's tools.
    pub(super) async fn call_tool(
        &self,
        purpose: &str,
        java_home: &str,
        command: ShellCommand,
    ) -> Result<ScriptOutput, Failure> {
        self.machine.run(purpose, &self.script().with("java_home", java_home).then(command)).await
    }

    /// # Errors
    /// The machine can't be reached, it has a newer build, its data directory belongs to another cluster or controller,
    /// or a file or the controller's answer can't be read.
    pub async fn read_state(&self) -> Result<ControllerState, Failure> {
        let controller = RemoteController::new(self.file, self.id, self.host());
        let reading = self.call("read the controller's state", shell_command!("read_state"));
        let (output, status) = tokio::join!(reading, controller.ask(&ControlRequest::Status));
        let output = output?;
        let build = self.parse_build(&output.text("version"))?;
        if let Some(build) = &build {
            build.refuse_if_newer(self.host())?;
        }

        let data_dir = format!("{}:{}", self.host(), self.file.controllers.data_dir(self.id));
        if let Some(meta) = output.bytes("meta").map(Properties::from_latin1).transpose()? {
            let cluster = meta.get("cluster.id").unwrap_or_default();
            if cluster != self.file.cluster {
                return Err(self.file.wrong_cluster_failure(cluster, &data_dir));
            }
            if meta.get("node.id") != Some(self.id.to_string().as_str()) {
                return Err(Failure::failed(format!("{data_dir} does not belong to controller {}", self.id))
                    .next(format!("choose another controllers.data_directory in {FILE_NAME}")));
            }
        }

        let data_dir = classify_data_dir(&output, &data_dir)?;
        let status = match status {
            // A controller still answers for a moment after its work has ended.
            _ if data_dir != DataDirState::Ours => None,
            Ok(status) => Some(status),
            Err(failure) if failure.has_code(MessageCode::AnswerUnreadable) => {
                return Err(failure.while_doing(format!("controller {} on {}", self.id, self.host())));
            }
            Err(_) => None,
        };
        Ok(ControllerState {
            data_dir,
            has_program: output.has("program"),
            build,
            has_kept_files: output.has("kept-files"),
            has_files_set_aside: output.has("raft-set-aside"),
            has_failed: output.has("failed"),
            is_silent: data_dir == DataDirState::Ours && status.is_none() && output.has("ours-runs"),
            status,
        })
    }

    /// Reads the output of `--version`, which is empty if the program is missing or does not run.
    fn parse_build(&self, version: &str) -> Result<Option<ProgramBuild>, Failure> {
        if version.is_empty() {
            return Ok(None);
        }
        let after_name = version.split(' ').skip_while(|word| !word.starts_with(|first: char| first.is_ascii_digit()));
        Vec::from_iter(after_name).join(" ").trim().parse().map(Some).map_err(|error| {
            Failure::failed(format!(
                "{}:{} does not say which build of zk2kraft it is",
                self.host(),
                self.file.controllers.program
            ))
            .because(&error)
            .next(format!("if it is another program, choose another controllers.program in {FILE_NAME}"))
        })
    }

    /// Has the controller take the leadership, to show that these brokers work with it.
    ///
    /// # Errors
    /// One does not, or the controller does not answer.
    pub(crate) async fn audition(&self, brokers: BTreeSet<NodeId>) -> Result<(), Failure> {
        RemoteController::new(self.file, self.id, self.host()).ask(&ControlRequest::Audition { brokers }).await
    }

    /// Adds the service to the files that the controller needs, each by its path there.
    pub(crate) fn with_unit(&self, mut files: BTreeMap<String, Vec<u8>>) -> BTreeMap<String, Vec<u8>> {
        if self.uses_systemd() {
            let name = name_controller_service(self.id);
            let text = render_controller_unit(self.file, self.id);
            files.insert(format!("{UNITS}/{name}"), text.into_bytes());
        }
        files
    }

    /// Compares these files, the service and the program with what is installed on the machine.
    ///
    /// # Errors
    /// The machine can't be reached.
    pub async fn find_outdated(
        &self,
        files: BTreeMap<String, Vec<u8>>,
        program: &OwnProgram,
    ) -> Result<OutdatedFiles, Failure> {
        let new = Properties::from_latin1(files.get(&self.own_file()).map_or(&[], Vec::as_slice))?;
        let mut wanted: BTreeMap<_, _> =
            self.with_unit(files).into_iter().map(|(path, bytes)| (path, checksum(&bytes))).collect();
        let reading = shell_command!(
            "read_checksums \"$program\"{}; emit_file own-file \"$own_file\"",
            as_arguments(wanted.keys())
        );
        wanted.insert(self.file.controllers.program.clone(), program.checksum.clone());
        let output = self.call("compare the controller's files with this folder", reading).await?;

        let checksums = output.text("checksums");
        let installed = output.bytes("own-file");
        let old = Properties::from_latin1(installed.unwrap_or_default())?;
        let mut outdated = wanted;
        outdated.retain(|path, sum| !checksums.lines().any(|line| line == format!("{sum}  {path}")));

        let mut quorum_changes = Vec::new();
        for key in [keys::PEER_VOTERS, keys::VOTERS, keys::LISTENER_NAMES] {
            if let Some(old_value) = old.get(key)
                && let Some(new_value) = new.get(key)
                && old_value != new_value
            {
                quorum_changes.push(format!(
                    "they have {old_value}, but the hosts, ids, ports and listener under [controllers] in {FILE_NAME} give {new_value}"
                ));
                break;
            }
        }
        if let Some(truststore) = old.get(keys::PEER_TRUSTSTORE)
            && outdated.contains_key(truststore)
            && checksums.contains(truststore)
        {
            quorum_changes.push("their certificates are from a different CA than those in secrets/".to_owned());
        }

        let is_installed = |path: &String| checksums.lines().any(|line| line.ends_with(&format!("  {path}")));
        Ok(OutdatedFiles {
            replaces_settings: outdated.keys().any(|path| *path != self.file.controllers.program && is_installed(path)),
            quorum_changes,
            paths: outdated.into_keys().collect(),
            installed_settings: installed.map(|_| old),
            new_settings: new,
            settings_for_brokers: None,
        })
    }

    /// The end of our controller's log, as far as systemd has it.
    pub async fn read_journal(&self) -> Result<String, Failure> {
        self.call("read the controller's log", shell_command!("read_journal \"$service\""))
            .await
            .map(|output| output.text("journal"))
    }

    /// Where the program is uploaded to. The path contains the id, because controllers may share a machine.
    pub(super) fn locate_program_copy(&self) -> String {
        format!("{}.{}.part", self.file.controllers.program, self.id)
    }

    /// Whether its machine resolves its own name to the loopback interface, as Debian's installer arranges. A
    /// controller that binds that name can't be reached from any other machine.
    ///
    /// # Errors
    /// The machine can't be reached.
    pub async fn has_name_on_loopback(&self) -> Result<bool, Failure> {
        if is_loopback_address(self.host()) {
            return Ok(false);
        }
        let output =
            self.call("resolve the machine's own name", shell_command!("resolve_name {}", self.host())).await?;
        Ok(is_loopback_address(&output.text("address")))
    }

    /// Makes a copy of the program listen at the controller's ports, in the sandbox of its service.
    ///
    /// # Errors
    /// The program does not run there, or can't bind one of the ports.
    pub async fn listen(&self, program: &OwnProgram) -> Result<(), Failure> {
        let addresses =
            Vec::from_iter(self.file.list_listeners().map(|(name, _)| self.file.bound_address(name, self.id)));
        let binds_name = addresses.iter().any(|address| address.starts_with(&format!("{}:", self.host())));
        if binds_name && self.has_name_on_loopback().await? {
            return Err(Failure::blocked(
                "its own name resolves to the loopback interface there, so no other machine would reach its controller",
            )
            .next(format!(
                "give that name the machine's address in /etc/hosts there, or in controllers.ip_addresses in {FILE_NAME}; or, if the \
                 brokers listen at all addresses, write listen_host = \"0.0.0.0\" under [controllers]"
            )));
        }

        let copy = self.locate_program_copy();
        self.call("make a folder for this program", shell_command!("prepare_upload")).await?;
        self.machine.upload(&program.path, &copy).await?;

        let sandbox =
            if self.uses_systemd() { encode_command(&render_lines(&list_sandbox_lines(&[]))) } else { String::new() };
        let command = shell_command!("{} controller listen{}", copy, as_arguments(addresses));
        let script = self
            .script()
            .with("sandbox", sandbox)
            .then(shell_command!("check_program {} {}", copy, program.checksum))
            .then(shell_command!("listen {} {}", copy, command.to_string()));
        let output = self.machine.run("try the controller's ports and its sandbox", &script).await?;

        if output.has("listening") {
            return Ok(());
        }
        Err(Failure::failed("a controller could not listen there")
            .why(output.text("not-listening"))
            .next(format!("in {FILE_NAME}, choose another controllers.first_port, or, if the machine does not have that address, name one that it has, as in docs/reference/cli/init.md#addresses")))
    }

    /// Stops the process with which `check` has tried the ports.
    pub async fn stop_listening(&self) -> Result<(), Failure> {
        self.call("end the smoke test of the controller's ports", shell_command!("stop_all_listeners")).await.map(drop)
    }

    /// Looks for anything that would keep our controller or Kafka's from running, or from reaching these addresses.
    /// `kafka_properties` is the configuration of Kafka's controller.
    pub async fn inspect(&self, kafka_properties: Option<&Properties>, addresses: &[String]) -> MachineFacts {
        let mut facts = MachineFacts::new(self.host(), None);
        if let Err(failure) = self.add_facts(&mut facts, kafka_properties, addresses).await {
            facts.faults.push(describe_failure(&failure));
        }
        facts
    }

    async fn add_facts(
        &self,
        facts: &mut MachineFacts,
        kafka_properties: Option<&Properties>,
        addresses: &[String],
    ) -> Result<(), Failure> {
        let release = self.find_release().await?;
        let classes = kafka_properties.map(list_plugins).unwrap_or_default();
        let mut inspection = shell_command!("inspect_services; inspect_machine \"$data\"; {}", try_ports(addresses));
        if let Some(properties) = kafka_properties
            && release.is_runnable()
        {
            inspection += shell_command!("; {}; {}", validate_config_command(properties), load_classes(&classes));
        }

        let began = SystemTime::now();
        let output = self.call_tool("inspect the controller's machine", release.java_home(), inspection).await?;
        add_conditions(facts, &output, began);
        add_release(facts, &release, &output, classes);
        if output.has("no-systemd") {
            facts.faults.push(MachineFault::NoSystemd);
        }

        let lacks_class = facts.faults.iter().any(|fault| matches!(fault, MachineFault::MissingClass(..)));
        if let Some(properties) = kafka_properties
            && release.is_runnable()
            && !lacks_class
        {
            facts.faults.extend(self.try_plugins(properties, release.java_home()).await);
        }
        if self.uses_systemd() && facts.faults.is_empty() {
            self.try_service(&release, facts).await?;
        }
        Ok(())
    }

    /// Runs Kafka's controller alone for a moment, if its file has an authorizer or a principal builder that is not
    /// Kafka's own.
    async fn try_plugins(&self, kafka_properties: &Properties, java_home: &str) -> Option<MachineFault> {
        let smoke_test = PluginSmokeTest::of(kafka_properties)?;
        let fault = match self.run_smoke_test(&smoke_test, java_home).await {
            Ok(output) => smoke_test.assess(&output),
            Err(fault) => Some(fault),
        };
        if fault.is_some() {
            return fault;
        }

        // Try again without `super.users`, so that the authorizer has to decide. A refusal is fine then, and only a
        // crash counts.
        let without_super_users = smoke_test.without_super_users()?;
        match self.run_smoke_test(&PluginSmokeTest::of(&without_super_users)?, java_home).await {
            Ok(output) => find_broken_plugin(&output),
            Err(fault) => Some(fault),
        }
    }

    async fn run_smoke_test(
        &self,
        smoke_test: &PluginSmokeTest<'_>,
        java_home: &str,
    ) -> Result<ScriptOutput, MachineFault> {
        let running = self.call_tool("try Kafka's controller with the plug-ins", java_home, smoke_test.command()?);
        running.await.map_err(|failure| describe_failure(&failure))
    }

    /// The version of the Kafka release on this machine that will take over.
    ///
    /// # Errors
    /// The machine can't be reached, or has no such release.
    pub async fn read_release(&self) -> Result<KafkaRelease, Failure> {
        let missing = |why| {
            Failure::blocked(format!("{}:{} has no release that can take over", self.host(), self.file.brokers.release))
                .why(why)
                .next("unpack it there")
        };
        self.find_release()
            .await?
            .version
            .ok_or_else(|| "there is no Kafka".to_owned())
            .and_then(|version| version.parse::<KafkaRelease>().map_err(|error| error.to_string()))
            .map_err(missing)
    }

    /// The configuration that our controller has written for Kafka's controller.
    ///
    /// # Errors
    /// The machine can't be reached.
    pub async fn read_kafka_draft(&self) -> Result<Properties, Failure> {
        let reading = shell_command!("emit_file file \"$data/kafka.properties\"");
        let output = self.call("read the file for Kafka's controller", reading).await?;
        Ok(Properties::from_latin1(output.bytes("file").unwrap_or_default())?)
    }

    /// Checks that Kafka's controller would start and work with this configuration.
    ///
    /// # Errors
    /// The machine can't be reached, or Kafka would not start.
    pub async fn check_kafka(&self, file: &Properties) -> Result<(), Failure> {
        let release = self.find_release().await?;
        let java_home =
            release.java.clone().map_err(|failure| failure.while_doing(format!("on {}", self.host())))?.home;
        let validating = self.call_tool("have Kafka read its file", &java_home, validate_config_command(file));
        let launching = async {
            let mut facts = MachineFacts::default();
            if self.uses_systemd() { self.try_service(&release, &mut facts).await } else { Ok(()) }
        };
        let (output, ()) = tokio::try_join!(validating, launching)?;

        let refusal = parse_storage_tool_output(&output.text("kafka")).unwrap_or_else(|error| Some(error.to_string()));
        if let Some(why) = refusal {
            return Err(Failure::blocked(format!("Kafka's controller would not start on {}", self.host()))
                .why(why)
                .next(format!("fix that there, or in {FILE_NAME}, then run the same command again")));
        }

        // The plug-ins are tested again, because the rules of an authorizer may have changed since `check`.
        let mut machines = Vec::new();
        if let Some(fault) = self.try_plugins(file, &java_home).await {
            machines.push(MachineFacts::new(self.host(), None).with(fault));
        }
        let mut findings = check_part(
            CheckOccasion::Restart,
            &[FactSource::Machines],
            &ClusterFacts { machines, ..ClusterFacts::default() },
        );
        findings.retain(|finding| finding.severity == Severity::Blocker);
        refuse(&findings, &format!("Kafka's controller would not work on {}", self.host()))
    }

    /// Runs a verb of `zk2kraft controller` on this machine, for the controller's data directory, and returns the JSON
    /// object that it prints. `flags` may refer to `"$data"` and `"$kafka_file"`.
    ///
    /// # Errors
    /// The verb has failed, or the machine can't be reached.
    pub async fn run_verb(&self, flags: ShellCommand) -> Result<Value, Failure> {
        let purpose = format!("run `controller {}`", flags.split(' ').next().unwrap_or_default());
        let script = self.script().then(shell_command!("run_verb controller {} --data-dir \"$data\"", flags));
        let output = self.machine.run_to_end(&purpose, &script).await?;
        match serde_json::from_str::<Value>(&output.text("object")) {
            Ok(Value::Object(fields)) if fields.get("ok") != Some(&Value::Bool(true)) => {
                Err(failure_of_object(&fields).while_doing(format!("on {}", self.host())))
            }
            Ok(object) => Ok(object),
            Err(_) => {
                Err(Failure::failed(format!("{} did not answer on {}", self.file.controllers.program, self.host())))
            }
        }
    }

    /// The file from which our controller is started.
    pub(crate) fn own_file(&self) -> String {
        self.file.controllers.own_file(self.id)
    }

    /// This controller's audit log, as lines of JSON: the requests that it has received, and who sent them.
    pub async fn read_audit_log(&self) -> Result<Vec<u8>, Failure> {
        let output = self.call("read the controller's audit log", shell_command!("read_audit_logs")).await?;
        Ok(output.bytes("audit").unwrap_or_default().to_vec())
    }

    /// The page of `controller report` for this directory, with this audit log and this copy of the record.
    pub async fn make_report(&self, audit_log: &[u8], record: &[u8]) -> Result<String, Failure> {
        let accept_flags: ShellCommand =
            self.file.accept.iter().map(|acceptance| shell_command!(" --accept {}", acceptance.to_string())).collect();
        let mut report = shell_command!("make_report {} {}{}", encode(audit_log), encode(record), accept_flags);
        if let Some(name) = self.file.name_cluster() {
            report += shell_command!(" --name={}", name);
        }
        Ok(self.machine.run_to_end("make the report", &self.script().then(report)).await?.text("page"))
    }

    pub(crate) async fn read_kafka_file(&self) -> Result<Properties, Failure> {
        let output =
            self.call("read the file of Kafka's controller", shell_command!("emit_file file \"$kafka_file\"")).await?;
        Ok(Properties::from_latin1(output.bytes("file").unwrap_or_default())?)
    }

    /// Runs `kafka-features.sh` against this machine's controller.
    pub(super) async fn run_features_tool(
        &self,
        java_home: &str,
        client: &Properties,
        arguments: ShellCommand,
    ) -> Result<FeaturesToolRun, Failure> {
        let call = shell_command!(
            "run_kafka_tool kafka-features.sh {} --command-config --bootstrap-controller {} {}",
            encode(client.text()),
            self.file.advertised_address(&self.file.controllers.listener, self.id),
            arguments
        );
        let output = self.call_tool("run kafka-features.sh", java_home, call).await?;
        Ok(FeaturesToolRun { has_succeeded: output.text("kafka-status") == "0", output: output.text("kafka") })
    }
}

/// Each word with a space before it.
fn as_arguments(words: impl IntoIterator<Item = impl AsRef<str>>) -> ShellCommand {
    words.into_iter().map(|word| shell_command!(" {}", word.as_ref())).collect()
}

#[cfg(test)]
pub(super) mod on_files {
    use std::fs;
    use std::process::Stdio;

    use tokio::io::AsyncReadExt as _;

    use super::*;
    use crate::setup::example_file;

    const LED: &str = r#"{"clusterId":"","leaderId":3000,"leaderEpoch":5,"votedId":-1,"appliedOffset":0,"currentVoters":[],"data_version":0}"#;

    /// A directory with these files, and a file that has its controller run nowhere.
    pub(in crate::hosts) fn plant(root: &std::path::Path, files: &[(&str, &str)]) -> MigrationFile {
        let mut file = example_file();
        let at = |name: &str| root.join(name).display().to_string();
        file.controllers.user = nix::unistd::geteuid().to_string();
        file.reach = "env".into();
        file.commands.start_controller = Some("true".into());
        file.commands.stop_controller = Some("true".into());
        file.commands.start_kafka_controller = Some("true".into());
        file.controllers.directory = at("etc");
        file.controllers.data_directory = at("");
        file.controllers.program = at("program");
        for (name, text) in files {
            fs::create_dir_all(root.join(name).parent().unwrap()).unwrap();
            fs::write(root.join(name), text).unwrap();
        }
        file
    }

    #[tokio::test]
    async fn a_directory_is_kafkas_only_on_evidence_and_is_then_never_removed() {
        use DataDirState::{Absent, HandedOver, KafkaInCharge, KafkaStarted, KafkaStopped, Ours, RolledBack};
        let raft = ("3000/raft/x", "");
        let aside = ("3000/before-hand-over/raft/x", "");
        let kafkas = ("etc/controller-3000.properties", "");
        let led = ("3000/__cluster_metadata-0/quorum-state", LED);
        let given_in = |text| ("3000/before-hand-over/hand-over.json", text);
        let before = r#"{"end_offset":1,"epoch":4,"taken_back":false}"#;
        let since = r#"{"end_offset":1,"epoch":5,"taken_back":false}"#;
        let seal = r#"{"version":1,"begun_ms":1,"done_ms":2,"start_state":"MIGRATING","raised_to":8,"voters":[3000],"kept":[]}"#;
        for (files, expected) in [
            (&[][..], Absent),
            (&[("3000/kafka.properties", ""), led], Absent),
            (&[raft], Ours),
            (&[raft, ("3000/rollback.json", &seal.replace("\"done_ms\":2", "\"done_ms\":null"))], Ours),
            (&[raft, ("3000/rollback.json", seal)], RolledBack),
            (&[aside, led], HandedOver),
            (&[aside, kafkas, led, given_in(since)], KafkaStarted),
            (&[aside, kafkas, led, given_in(before)], KafkaInCharge),
            (&[kafkas, led], KafkaInCharge),
            (&[kafkas, led], KafkaStopped),
            (&[aside, kafkas, led, given_in(before)], KafkaStopped),
        ] {
            let root = tempfile::tempdir().unwrap();
            let file = plant(root.path(), files);
            let host = ControllerHost::list_all(&file).unwrap().remove(0);
            let (program, config) = match (expected, files.contains(&aside)) {
                (KafkaStopped, true) => ("editor", file.controllers.kafka_file(host.id)),
                (KafkaStopped, false) => ("kafka.Kafka", "another".to_owned()),
                _ => ("kafka.Kafka", file.controllers.kafka_file(host.id)),
            };
            let mut process = tokio::process::Command::new("sh");
            process.args(["-c", "echo; read line", program, &config]);
            let mut process = process.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
            // `spawn` can return before Linux shows the command line.
            process.stdout.as_mut().unwrap().read_u8().await.unwrap();
            assert_eq!(host.read_state().await.unwrap().data_dir, expected, "{files:?}");
            let removal = host.machine.run("test", &host.plan_removal(&[]).render()).await;
            assert_eq!(removal.is_err(), expected.is_handed_over(), "{files:?}");
            assert_eq!(root.path().join("3000").exists(), expected.is_handed_over(), "{files:?}");
        }
    }

    #[test]
    fn a_process_that_ends_while_it_is_read_hides_no_other_and_that_of_another_user_does_not_count() {
        let root = tempfile::tempdir().unwrap();
        // Like the file of such a process, a folder can be opened, but not read.
        let [own, other] = ["Uid:\t7\t7\t7\t7\n", "Uid:\t70\t7\t7\t7\n"];
        plant(root.path(), &[("1/status", own), ("1/cmdline/x", "")]);
        plant(root.path(), &[("2/status", own), ("2/cmdline", "java\0kafka.Kafka\0/etc/its-file\0")]);
        plant(root.path(), &[("3/status", other), ("3/cmdline", "java\0kafka.Kafka\0/etc/imitated\0")]);
        let functions = include_str!("controller.sh").replace("/proc/", "./");
        for (file, expected) in [("/etc/its-file", true), ("/etc/another", false), ("/etc/imitated", false)] {
            let script = format!("{functions}\nuser_id=7; is_running {file} kafka.Kafka");
            let status = std::process::Command::new("sh").args(["-c", &script]).current_dir(root.path()).status();
            assert_eq!(status.unwrap().success(), expected, "{file}");
        }
    }

    #[tokio::test]
    async fn the_directory_of_another_cluster_or_server_is_refused() {
        for (meta, is_refused) in [
            ("cluster.id=id\nnode.id=3000", false),
            ("cluster.id=x\nnode.id=3000", true),
            ("cluster.id=id\nbroker.id=1", true),
        ] {
            let root = tempfile::tempdir().unwrap();
            let file = plant(root.path(), &[("3000/meta.properties", meta)]);
            assert_eq!(ControllerHost::list_all(&file).unwrap()[0].read_state().await.is_err(), is_refused, "{meta}");
        }
    }
}
