//! A broker's machine as `zk2kraft.toml` names it, and what can be done there with a single login.

use diagnostics::{Code, Failure};
use kafka_config::BrokerConfig;
use launch::{DROP_IN, ENVIRONMENT_FILE, JavaProcess, LAUNCHER, list_losses, redact_output};
use metadata_core::foreign_text::ShellCommand;
use metadata_core::id::NodeId;
use metadata_core::proof_topics::PROOF_TOPIC_PREFIX;
use metadata_core::shell_command;
use rollout::broker_file::ConfigFile;
use rollout::port::{BrokerState, UnusedFile};

use super::broker::FUNCTIONS;
use super::watcher::WatcherFiles;
use crate::machine::{RemoteMachine, ScriptOutput, ShellScript};
use crate::process_report::{parse_old_process, parse_process};
use crate::setup::{FILE_NAME, MigrationFile};

/// The path of the "starter", the file that makes a broker start with the new release: the drop-in for its service, or
/// a script if it has no service.
pub fn locate_starter(file: &MigrationFile, id: NodeId) -> String {
    match file.brokers.service_of(id) {
        Some(service) => locate_drop_in(&service, DROP_IN),
        None => format!("{}/{LAUNCHER}", file.brokers.directory_of(id)),
    }
}

/// The folder on a broker's machine with the copies of its files that only the migration needs.
pub(super) fn locate_copies(file: &MigrationFile, id: NodeId) -> String {
    format!("{}/migration", file.brokers.directory_of(id))
}

fn locate_drop_in(service: &str, name: &str) -> String {
    format!("/etc/systemd/system/{service}.d/{name}")
}

/// The functions for a broker's machine, with the variables that are known without reading it.
pub(super) fn begin_script(file: &MigrationFile, id: NodeId) -> ShellScript {
    let brokers = &file.brokers;
    let home = file.brokers.directory_of(id);
    ShellScript::new(FUNCTIONS)
        .for_user(brokers.user_of(id))
        .with("config", brokers.config_of(id))
        .with("kraft_config", brokers.kraft_config_of(id))
        .with("environment", format!("{home}/{ENVIRONMENT_FILE}"))
        .with("copies", locate_copies(file, id))
        .with("home", home)
        .with("starter", locate_starter(file, id))
        .with("release", &brokers.release)
        .with("named_java", brokers.java.as_deref().unwrap_or_default())
        .with("agent", brokers.agent_of(id).unwrap_or_default())
        .with("service", brokers.service_of(id).unwrap_or_default())
        .with("proof_prefix", PROOF_TOPIC_PREFIX)
}

/// A broker's machine, and the path of its file there.
pub struct BrokerPlace<'a> {
    pub(super) file: &'a MigrationFile,
    pub(super) id: NodeId,
    pub(super) machine: RemoteMachine,
    pub(super) config: String,
}

impl<'a> BrokerPlace<'a> {
    /// # Errors
    /// The file names no machine for this broker.
    pub fn find(file: &'a MigrationFile, id: NodeId) -> Result<Self, Failure> {
        let host = file.brokers.host_of(id).ok_or_else(|| {
            Failure::failed(format!("{FILE_NAME} names no machine for broker {id}"))
                .next(format!("if it is one of your brokers, add {id} = \"HOST\" under [brokers.hosts]"))
                .next(format!("if it is not, find out who has written /brokers/ids/{id} in ZooKeeper"))
        })?;
        Ok(Self { file, id, machine: RemoteMachine::new(&file.reach, host)?, config: file.brokers.config_of(id) })
    }

    /// Adds the advice that the broker may be on a different machine.
    pub(super) fn suggest_other_host(&self, failure: Failure) -> Failure {
        failure.next(format!(
            "if it is not on {}, correct its line under [brokers.hosts] in {FILE_NAME}",
            self.machine.host
        ))
    }

    pub(super) fn check_id(&self, config: &BrokerConfig) -> Result<(), Failure> {
        let Some(other) = config.id().filter(|other| *other != self.id) else { return Ok(()) };
        let failure = Failure::failed(format!("{}:{} is the file of broker {other}", self.machine.host, self.config));
        let failure = failure.next("if brokers share a machine, write {id} for their ids in brokers.config");
        Err(self.suggest_other_host(failure))
    }

    /// The failure for a broker whose service depends on ZooKeeper's. Only the operator can fix that, because a drop-in
    /// can't remove a dependency.
    pub(super) fn find_zookeeper_dependency(&self, output: &ScriptOutput) -> Option<Failure> {
        let names = output.text("zookeeper-services").replace('\n', ", ");
        let service = self.file.brokers.service_of(self.id)?;
        if names.is_empty() {
            return None;
        }
        let failure =
            Failure::blocked(format!("{service} requires {names}, so shutting ZooKeeper down would stop the broker"));
        Some(failure.next(format!("take {names} out of Requires=, Requisite=, BindsTo= and PartOf= in {service}, and run `systemctl daemon-reload`; After= may stay, and the broker need not be restarted")))
    }

    /// The failure for a broker whose drop-in is missing or overridden. Configuration management may purge drop-ins
    /// that it does not know.
    fn explain_lost_drop_in(&self, is_migrating: bool) -> Failure {
        let host = &self.machine.host;
        let starter = locate_starter(self.file, self.id);
        let step = if is_migrating {
            format!(
                "if the broker runs on ZooKeeper again, run `zk2kraft migrate`. Otherwise put it back there with `install -D -m 600 {}/{DROP_IN} {starter}`",
                locate_copies(self.file, self.id)
            )
        } else {
            format!("put it back from installation/{host} in this folder")
        };
        Failure::blocked(format!(
            "the next start of broker {} would not be in KRaft mode, because {host}:{starter} is missing or overridden",
            self.id
        ))
        .next(format!("{step}, run `systemctl daemon-reload`, and have your configuration management leave it alone"))
    }

    pub(super) async fn call(&self, purpose: &str, command: ShellCommand) -> Result<ScriptOutput, Failure> {
        self.machine.run(purpose, &begin_script(self.file, self.id).then(command)).await
    }

    /// Reads whether the broker runs, and in which mode.
    pub async fn read_state(&self) -> Result<BrokerState, Failure> {
        let WatcherFiles { unit, script, .. } = WatcherFiles::locate(self.file, self.id);
        let reading = shell_command!("read_state; emit_presence watcher {}; emit_presence watcher {}", unit, script);
        let output =
            self.call("read the broker's state", reading).await.map_err(|failure| self.suggest_other_host(failure))?;

        let read = |name| output.bytes(name).map(ConfigFile::new);
        let locate = |path: &str| format!("{}:{path}", self.machine.host);
        let (location, file, unused_file) = match (read("kraft-config"), read("own-file")) {
            (Some(file), operators_file) => (
                locate(&self.file.brokers.kraft_config_of(self.id)),
                file,
                Some(UnusedFile { location: locate(&self.config), file: operators_file.unwrap_or_default() }),
            ),
            (None, operators_file) => (locate(&self.config), operators_file.unwrap_or_default(), None),
        };
        if let Ok(settings) = file.parse() {
            self.check_id(&settings.into())?;
        }

        // The drop-in is not needed if the operator has put a file for KRaft mode in the old place, with a launch of
        // their own.
        let has_lost_drop_in =
            output.has("other-launch") && unused_file.as_ref().is_some_and(|unused| !unused.file.is_for_kraft_mode());
        let service_fault = if has_lost_drop_in {
            Some(self.explain_lost_drop_in(output.has("kraft-file")))
        } else if let Some(dependency) = self.find_zookeeper_dependency(&output) {
            Some(dependency.while_doing(format!("broker {}", self.id)))
        } else {
            self.judge_next_start(&output, &file).await
        };

        let ignored_change = self.find_ignored_change(&output, &file, unused_file.as_ref()).await;

        // A report that can't be read is a fault of the service, so that the state is still known to a rollback.
        let copies = locate(&locate_copies(self.file, self.id));
        let (old_process, report_fault) =
            match output.bytes("old-process").map(|report| parse_old_process(report, &copies)) {
                Some(Ok(process)) => (process, None),
                Some(Err(failure)) => (JavaProcess::default(), Some(failure)),
                None => (JavaProcess::default(), None),
            };
        let new_process = parse_process(&output.nested("activity").unwrap_or_default());
        let must_compare_launches =
            !new_process.words.is_empty() && !self.file.accept.covers(Code::LaunchDiffers, self.id);
        let old_settings = read("zookeeper-file").and_then(|old_file| old_file.parse().ok()).unwrap_or_default();
        let overridden_listeners = old_process.words.iter().rev().find_map(|word| word.strip_prefix("listeners="));
        let listeners = overridden_listeners.or(old_settings.get("listeners"));
        let losses = if must_compare_launches {
            list_losses(&old_process, &new_process, &self.file.brokers.drop_options, listeners.unwrap_or_default())
        } else {
            Vec::new()
        };
        // Without the old process, it is not known which words of the journal are passwords.
        let journal =
            if report_fault.is_none() { redact_output(&output.text("journal"), &old_process) } else { String::new() };

        Ok(BrokerState {
            location,
            file,
            unused_file,
            copies,
            losses,
            zookeeper_file: read("zookeeper-file"),
            kraft_file: read("kraft-file"),
            has_original_file: output.has("original-file"),
            has_leftovers: output.has("leftovers"),
            has_watcher: output.has("watcher"),
            is_running: output.has("running"),
            is_switching: output.has("switching"),
            has_failed: output.has("failed"),
            journal: if journal.is_empty() { None } else { Some(journal) },
            service_fault: service_fault.or(report_fault),
            ignored_change,
        })
    }
}
