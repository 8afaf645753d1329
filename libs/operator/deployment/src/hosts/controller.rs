//! A controller's machine.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::SystemTime;

use checks::{CheckStage, ClusterFacts, FactSource, MachineFacts, MachineFault, check_part, refuse};
use control_protocol::ControlRequest;
use data_directory::hand_over::HandOverRecord;
use data_directory::rollback_seal::RollbackSeal;
use diagnostics::{Failure, Severity, failure_of_object};
use kafka_config::Properties;
use kafka_config::controller_config::keys;
use kafka_config::kraft_mode::{KafkaRelease, list_plugins};
use kafka_log::FoundQuorumState;
use metadata_core::foreign_text::ShellCommand;
use metadata_core::id::NodeId;
use metadata_core::shell_command;
use rollout::port::{ControllerState, DataDirState, OutdatedFiles};
use serde_json::Value;

use super::inspection::{
    add_conditions, add_release, describe_failure, load_classes, try_ports, validate_config_command,
};
use super::plugin_trial::{PluginTrial, find_broken_plugin};
use super::units::controller_unit;
use crate::controller_client::RemoteController;
use crate::machine::{RemoteMachine, ScriptOutput, ShellScript, checksum, encode, read_release};
use crate::restart::parse_storage_tool_output;
use crate::setup::{FILE_NAME, MigrationFile};

const FUNCTIONS: &str = concat!(include_str!("launch/trial.sh"), include_str!("controller.sh"));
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

fn classify_data_dir(output: &ScriptOutput) -> DataDirState {
    let json = |name| output.bytes(name).unwrap_or_default();
    let has_led = || {
        let (given, now) = (
            serde_json::from_slice::<HandOverRecord>(json("hand-over")).ok()?,
            FoundQuorumState::parse(&output.text("quorum-state")).ok()?,
        );
        Some(now.leader.is_some() && now.leader_epoch.0 > given.epoch)
    };
    match (output.has("raft"), output.has("raft-set-aside"), output.has("kafka-file")) {
        _ if serde_json::from_slice::<RollbackSeal>(json("rollback")).is_ok_and(|seal| seal.is_done()) => {
            DataDirState::RolledBack
        }
        (true, ..) => DataDirState::Ours,
        (false, true, false) => DataDirState::HandedOver,
        (false, _, true) if !output.has("kafka-runs") => DataDirState::KafkaStopped,
        (false, true, true) if has_led() != Some(true) => DataDirState::KafkaStarted,
        (false, _, true) => DataDirState::KafkaInCharge,
        (false, false, false) => DataDirState::Absent,
    }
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
        let service = controller_unit(file, *id).0;
        ShellScript::new(FUNCTIONS)
            .with("id", id.0)
            .with("data", file.controllers.data_dir(*id))
            .with("program", &file.controllers.program)
            .with("user", &file.controllers.user)
            .with("release", &file.brokers.release)
            .with("named_java", file.brokers.java.as_deref().unwrap_or_default())
            .with("kafka_file", file.controllers.kafka_file(*id))
            .with("own_file", self.own_file())
            .with("service", if self.uses_systemd() { service.as_str() } else { "" })
    }

    pub(super) async fn call(&self, command: ShellCommand) -> Result<ScriptOutput, Failure> {
        self.machine.run(&self.script().then(command)).await
    }

    /// # Errors
    /// The machine can't be reached, or its data directory belongs to another cluster or controller.
    pub async fn read_state(&self) -> Result<ControllerState, Failure> {
        let place = RemoteController::new(self.file, self.id, self.host());
        let (output, status) =
            tokio::join!(self.call(shell_command!("read_state")), place.ask(&ControlRequest::Status));
        let (output, data_dir) = (output?, format!("{}:{}", self.host(), self.file.controllers.data_dir(self.id)));
        if let Some(meta) = output.bytes("meta").map(Properties::from_latin1).transpose()? {
            let cluster = meta.get("cluster.id").unwrap_or_default();
            if cluster != self.file.cluster {
                return Err(self.file.wrong_cluster_failure(cluster, &data_dir));
            }
            if meta.get("node.id") != Some(self.id.to_string().as_str()) {
                return Err(Failure::failed(format!(
                    "{data_dir} belongs to another server than controller {}",
                    self.id
                ))
                .next(format!("choose another controllers.data_directory in {FILE_NAME}")));
            }
        }
        let data_dir = classify_data_dir(&output);
        Ok(ControllerState {
            data_dir,
            has_program: output.has("program"),
            has_files_set_aside: output.has("raft-set-aside"),
            has_failed: output.has("failed"),
            // A controller still answers for a moment after its work has ended.
            status: status.ok().filter(|_| data_dir == DataDirState::Ours),
        })
    }

    /// Adds the service to the files that the controller needs, each by its path there.
    pub(super) fn with_unit(&self, mut files: BTreeMap<String, Vec<u8>>) -> BTreeMap<String, Vec<u8>> {
        let (name, text) = controller_unit(self.file, self.id);
        files.extend(self.uses_systemd().then(|| (format!("{UNITS}/{name}"), text.into_bytes())));
        files
    }

    /// Compares these files, the service and the program with what is there.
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
        wanted.insert(self.file.controllers.program.clone(), program.checksum.clone());
        let output = self
            .call(shell_command!("emit_file own \"$own_file\"; read_checksums{}", as_arguments(wanted.keys())))
            .await?;
        let (found, old) =
            (output.text("checksums"), Properties::from_latin1(output.bytes("own").unwrap_or_default())?);
        wanted.retain(|path, sum| !found.lines().any(|it| it == format!("{sum}  {path}")));
        let changed = [keys::PEER_VOTERS, keys::VOTERS, keys::LISTENER_NAMES]
            .into_iter()
            .find_map(|key| Some((old.get(key)?, new.get(key)?)).filter(|(old, new)| old != new))
            .map(|(old, new)| format!("they have {old}, but the hosts, ids, ports and listener under [controllers] in {FILE_NAME} give {new}"));
        let authority = old
            .get(keys::PEER_TRUSTSTORE)
            .filter(|path| wanted.contains_key(*path) && found.contains(path))
            .map(|_| "their certificates are from another authority than those in secrets/".to_owned());
        Ok(OutdatedFiles {
            quorum_changes: changed.into_iter().chain(authority).collect(),
            paths: wanted.into_keys().collect(),
            installed_settings: output.has("own").then_some(old),
            new_settings: new,
        })
    }

    /// The end of our controller's log, as far as systemd has it.
    pub async fn read_journal(&self) -> Result<String, Failure> {
        self.call(shell_command!("read_journal \"$service\"")).await.map(|it| it.text("journal"))
    }

    /// Where the program is uploaded to. Controllers may share a machine.
    pub(super) fn locate_program_copy(&self) -> String {
        format!("{}.{}.part", self.file.controllers.program, self.id)
    }

    /// Has a copy of the program listen at the controller's ports.
    ///
    /// # Errors
    /// The program does not run there, or can't have a port.
    pub async fn listen(&self, program: &OwnProgram) -> Result<(), Failure> {
        let addresses = self.file.list_listeners().map(|(name, _)| self.file.bound_address(name, self.id));
        let copy = self.locate_program_copy();
        self.call(shell_command!("make_folder \"$(dirname \"$program\")\"")).await?;
        self.machine.upload(&program.path, &copy).await?;
        let check = shell_command!("check_program {} {}", copy, program.checksum);
        let script = self.script().then(check).then(shell_command!("listen {}{}", copy, as_arguments(addresses)));
        let output = self.machine.run(&script).await?;
        match output.has("listening") {
            false => Err(Failure::failed("a controller could not listen there")
                .why(output.text("not-listening"))
                .next(format!("in {FILE_NAME}, choose another controllers.first_port, or set controllers.listen_host if that name is not one of the machine's own addresses"))),
            true => Ok(()),
        }
    }

    /// Stops the process with which `check` has tried the ports.
    pub async fn stop_listening(&self) -> Result<(), Failure> {
        self.call(shell_command!("stop_all_listeners")).await.map(drop)
    }

    /// Looks for whatever would keep the two controllers from running, or from reaching these addresses.
    /// `kafka_properties` is the file of Kafka's controller.
    pub async fn inspect(&self, kafka_properties: Option<&Properties>, addresses: &[String]) -> MachineFacts {
        let mut facts = MachineFacts::new(self.host(), None);
        let script = self
            .script()
            .then(shell_command!("inspect_services; inspect_machine \"$data\"; find_java"))
            .then(try_ports(addresses));
        let classes = kafka_properties.map(list_plugins).unwrap_or_default();
        let script = kafka_properties
            .iter()
            .fold(script, |script, it| script.then(validate_config_command(it)).then(load_classes(&classes)));
        let began = SystemTime::now();
        match self.machine.run(&script).await {
            Ok(output) => {
                add_conditions(&mut facts, &output, began);
                add_release(&mut facts, &output, classes);
                facts.faults.extend(output.has("no-systemd").then_some(MachineFault::NoSystemd));
                let is_missing =
                    |it: &MachineFault| matches!(it, MachineFault::MissingClass(..) | MachineFault::NoRelease);
                if let Some(kafkas) = kafka_properties.filter(|_| !facts.faults.iter().any(is_missing)) {
                    facts.faults.extend(self.try_plugins(kafkas).await);
                }
                if self.uses_systemd() && facts.faults.is_empty() {
                    match self.try_service().await {
                        Ok(None) => {}
                        Ok(Some(jar)) => facts.changes.push(format!(
                            "new copy of {jar}, which Kafka's controller will run as its exporter; this check has run it there"
                        )),
                        Err(failure) => facts.faults.push(describe_failure(&failure)),
                    }
                }
                facts
            }
            Err(failure) => facts.with(describe_failure(&failure)),
        }
    }

    /// Runs Kafka's controller alone for a moment, if its file has an authorizer or a principal builder that is not
    /// Kafka's own.
    async fn try_plugins(&self, kafka_properties: &Properties) -> Option<MachineFault> {
        let trial = PluginTrial::of(kafka_properties)?;
        let fault = self.run_trial(&trial).await.map_or_else(Some, |output| trial.assess_trial(&output));
        let Some(strangers) = trial.without_super_users().filter(|_| fault.is_none()) else { return fault };
        // This time the authorizer may refuse.
        self.run_trial(&PluginTrial::of(&strangers)?).await.map_or_else(Some, |output| find_broken_plugin(&output))
    }

    async fn run_trial(&self, trial: &PluginTrial<'_>) -> Result<ScriptOutput, MachineFault> {
        self.call(trial.command()?).await.map_err(|failure| describe_failure(&failure))
    }

    /// The release that will take over there.
    ///
    /// # Errors
    /// The machine can't be reached, or has no such release.
    pub async fn read_release(&self) -> Result<KafkaRelease, Failure> {
        let missing = |why| {
            Failure::blocked(format!("{}:{} has no release that can take over", self.host(), self.file.brokers.release))
                .why(why)
                .next("unpack it there")
        };
        let version = read_release(&self.call(shell_command!("inspect_machine \"$data\"")).await?);
        version
            .ok_or_else(|| "there is no Kafka".to_owned())
            .and_then(|it| it.parse::<KafkaRelease>().map_err(|error| error.to_string()))
            .map_err(missing)
    }

    /// Checks that Kafka accepts the file that our controller has written for it.
    ///
    /// # Errors
    /// The machine can't be reached, or Kafka would not start.
    pub async fn check_kafka(&self) -> Result<(), Failure> {
        if self.uses_systemd() {
            self.try_service().await?;
        }
        let ask = shell_command!(
            "run_kafka_tool \"$user\" kafka-storage.sh \"$(base64 <\"$data/kafka.properties\")\" 'info --config'"
        );
        let refusal = parse_storage_tool_output(&self.call(ask).await?.text("kafka"));
        match refusal.unwrap_or_else(|error| Some(error.to_string())) {
            None => {
                // The rules of an authorizer may have changed since `check`.
                let file = self.call(shell_command!("emit file <\"$data/kafka.properties\"")).await?;
                let fault = self.try_plugins(&Properties::from_latin1(file.bytes("file").unwrap_or_default())?).await;
                let machines = fault.into_iter().map(|it| MachineFacts::new(self.host(), None).with(it)).collect();
                let mut found = check_part(
                    CheckStage::Restart,
                    &[FactSource::Machines],
                    &ClusterFacts { machines, ..ClusterFacts::default() },
                );
                found.retain(|it| it.severity == Severity::Blocker);
                refuse(&found, &format!("Kafka's controller would not work on {}", self.host()))
            }
            Some(why) => Err(Failure::blocked(format!("Kafka's controller would not start on {}", self.host()))
                .why(why)
                .next(format!("fix that there, or in {FILE_NAME}, then run the same command again"))),
        }
    }

    /// Runs a verb of `zk2kraft controller` there, on the controller's directory, and returns its object. `flags` may name `"$data"` and
    /// `"$kafka_file"`.
    ///
    /// # Errors
    /// The verb's own, or the machine can't be reached.
    pub async fn run_verb(&self, flags: ShellCommand) -> Result<Value, Failure> {
        let output = self
            .machine
            .run_to_end(&self.script().then(shell_command!("run_verb controller {} --data-dir \"$data\"", flags)))
            .await?;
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

    /// Who has asked this controller for what, as lines of JSON.
    pub async fn read_audit_log(&self) -> Result<Vec<u8>, Failure> {
        let output = self
            .call(shell_command!("find \"$data\" -name audit.jsonl -exec cat {{}} + 2>/dev/null | emit audit"))
            .await?;
        Ok(output.bytes("audit").unwrap_or_default().to_vec())
    }

    /// The page of `controller report` for this directory, with this audit log.
    pub async fn make_report(&self, audit_log: &[u8], name: &str) -> Result<String, Failure> {
        let report = shell_command!(
            "page=$(decode {} | \"$program\" controller report --name={}{} --data-dir \"$data\" --audit-log /dev/stdin --to -); printf %s \"$page\" | emit page",
            encode(audit_log),
            name,
            self.file.accept.iter().map(|it| shell_command!(" --accept {}", it.to_string())).collect::<ShellCommand>()
        );
        Ok(self.machine.run_to_end(&self.script().then(report)).await?.text("page"))
    }

    pub(crate) async fn read_kafka_file(&self) -> Result<Properties, Failure> {
        let output = self.call(shell_command!("emit file <\"$kafka_file\"")).await?;
        Ok(Properties::from_latin1(output.bytes("file").unwrap_or_default())?)
    }

    /// Runs `kafka-features.sh` against this machine's controller, and returns whether it has succeeded, and what it
    /// has printed.
    pub(crate) async fn run_features_tool(
        &self,
        client: &Properties,
        arguments: ShellCommand,
    ) -> Result<(bool, String), Failure> {
        let call = shell_command!(
            "run_kafka_tool \"$user\" kafka-features.sh {} --command-config --bootstrap-controller {} {}",
            encode(client.text()),
            self.file.advertised_address(&self.file.controllers.listener, self.id),
            arguments
        );
        let output = self.call(call).await?;
        Ok((output.text("kafka-status") == "0", output.text("kafka")))
    }
}

/// Each word with a space before it.
fn as_arguments(words: impl IntoIterator<Item = impl AsRef<str>>) -> ShellCommand {
    words.into_iter().map(|word| shell_command!(" {}", word.as_ref())).collect()
}

#[cfg(test)]
mod on_files {
    use std::fs;
    use std::process::Stdio;

    use tokio::io::AsyncReadExt as _;

    use super::*;
    use crate::setup::example_file;

    const LED: &str = r#"{"clusterId":"","leaderId":3000,"leaderEpoch":5,"votedId":-1,"appliedOffset":0,"currentVoters":[],"data_version":0}"#;

    /// A directory with these files, and a file that has its controller run nowhere.
    fn plant(root: &std::path::Path, files: &[(&str, &str)]) -> MigrationFile {
        let mut file = example_file();
        let at = |name: &str| root.join(name).display().to_string();
        (file.reach, file.commands.start_controller, file.commands.stop_controller) =
            ("env".into(), Some("true".into()), Some("true".into()));
        (file.controllers.directory, file.controllers.data_directory, file.controllers.program) =
            (at("etc"), at(""), at("program"));
        for (name, text) in files {
            fs::create_dir_all(root.join(name).parent().unwrap()).unwrap();
            fs::write(root.join(name), text).unwrap();
        }
        file
    }

    #[tokio::test]
    async fn a_directory_is_kafkas_only_on_evidence_and_is_then_never_removed() {
        use DataDirState::{Absent, HandedOver, KafkaInCharge, KafkaStarted, KafkaStopped, Ours, RolledBack};
        let (raft, aside, kafkas) =
            (("3000/raft/x", ""), ("3000/before-hand-over/raft/x", ""), ("etc/controller-3000.properties", ""));
        let led = ("3000/__cluster_metadata-0/quorum-state", LED);
        let given_in = |text| ("3000/before-hand-over/hand-over.json", text);
        let (before, since) =
            (r#"{"end_offset":1,"epoch":4,"taken_back":false}"#, r#"{"end_offset":1,"epoch":5,"taken_back":false}"#);
        let seal =
            r#"{"version":1,"begun_ms":1,"done_ms":2,"stage":"MIGRATING","raised_to":8,"voters":[3000],"kept":[]}"#;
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
            let removal = host.machine.run(&host.plan_removal(&[]).render()).await;
            assert_eq!(removal.is_err(), expected.is_handed_over(), "{files:?}");
            assert_eq!(root.path().join("3000").exists(), expected.is_handed_over(), "{files:?}");
        }
    }

    #[test]
    fn a_process_that_ends_while_it_is_read_hides_no_other() {
        let root = tempfile::tempdir().unwrap();
        // Like the file of such a process, a folder can be opened, but not read.
        plant(root.path(), &[("1/cmdline/x", ""), ("2/cmdline", "java\0kafka.Kafka\0/etc/its-file\0")]);
        let functions = include_str!("controller.sh").replace("/proc/", "./");
        for (file, expected) in [("/etc/its-file", true), ("/etc/another", false)] {
            let script = format!("{functions}\nis_running {file} kafka.Kafka");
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
