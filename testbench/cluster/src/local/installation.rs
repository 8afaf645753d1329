//! What the operator has on this machine: an unpacked release of Kafka, and `zk2kraft.toml`.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use diagnostics::Failure;
use metadata_core::shell_command;
use serde_json::Value;
use testbed::kafka::{KafkaInstallation, KafkaProgram};

use crate::TestCluster;

const ERRORS_ONLY: &str = "log4j.rootLogger=ERROR, out\nlog4j.appender.out=org.apache.log4j.ConsoleAppender\nlog4j.appender.out.layout=org.apache.log4j.SimpleLayout\n";

/// The folders that `init` chooses, and those in the run's folder that take their places.
const FOLDERS: [(&str, &str); 5] = [
    ("/etc/kafka-controller", "etc"),
    ("/etc/kafka-broker", "new-files"),
    ("/var/lib/kafka-controller", "data"),
    ("/usr/local/libexec/zk2kraft", "program"),
    ("/opt/zk2kraft-agent", "agent"),
];

/// Makes a folder like that of Kafka's archive, because Maven has its jars but not its scripts.
pub fn lay_out_release(kafka: &KafkaInstallation, release: &Path) -> Result<(), Failure> {
    let unwritten = || Failure::unwritten(release);
    fs::create_dir_all(release.join("bin")).and(fs::create_dir_all(release.join("libs"))).map_err(unwritten())?;
    for jar in kafka.class_path().split(':').map(Path::new) {
        // With links, zk2kraft would check who can change the way to each jar, which takes hundreds of processes.
        fs::copy(jar, release.join("libs").join(jar.file_name().unwrap_or_default())).map_err(unwritten())?;
    }
    fs::write(release.join("log4j"), ERRORS_ONLY).map_err(unwritten())?;
    let logging = format!("-Dlog4j.configuration=file:{}", release.join("log4j").display());
    for (name, program) in [
        ("server-start", KafkaProgram::Server),
        ("storage", KafkaProgram::Storage),
        ("features", KafkaProgram::Features),
        ("topics", KafkaProgram::Topics),
        ("configs", KafkaProgram::Configs),
        ("reassign-partitions", KafkaProgram::Reassign),
        ("leader-election", KafkaProgram::LeaderElection),
        ("console-producer", KafkaProgram::ConsoleProducer),
        ("console-consumer", KafkaProgram::ConsoleConsumer),
    ] {
        let options = Vec::from_iter((program == KafkaProgram::Server).then_some(logging.as_str()));
        let arguments = kafka.arguments(program, &options)?;
        let arguments: String = arguments.iter().map(|argument| shell_command!(" {}", argument).to_string()).collect();
        let script = release.join(format!("bin/kafka-{name}.sh"));
        fs::write(&script, format!("#!/bin/sh\nexec java{arguments} \"$@\"\n")).map_err(unwritten())?;
        fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).map_err(unwritten())?;
    }
    Ok(())
}

impl TestCluster<'_> {
    /// The folder with the release that the brokers will run.
    pub fn release_folder(&self) -> PathBuf {
        self.run.folder.join("new-release")
    }

    pub(super) fn migration_file(&self) -> PathBuf {
        self.run.folder.join("zk2kraft.toml")
    }

    /// Whether its setup is [`crate::ClusterSetup::relaying_clients`].
    pub fn relays_clients(&self) -> bool {
        self.setup.forbids_agent
    }

    /// The words of `init` for this cluster, without `--yes`.
    pub fn init_words(&self) -> String {
        let words = shell_command!(
            "init --broker 127.0.0.1 --controllers {} --kafka {} --reach {} --broker-config {} --zookeeper {}",
            self.controllers.hosts.join(","),
            self.release_folder(),
            "env HOST={host}",
            self.brokers[0].zookeeper_mode_file(),
            self.controllers.link.connect_string
        );
        format!("{words}{}", if self.setup.uses_migration_mode { " --migration-mode" } else { "" })
    }

    /// Gives the file that `init` has written the places, ports and commands of this run, and the operator's settings.
    pub(super) fn adapt_migration_file(&self) -> Result<(), Failure> {
        let Self { run, controllers, .. } = self;
        let first = &self.brokers[0];
        self.rewrite_file(|text| {
            let place = |name| run.folder.join(name).display().to_string();
            FOLDERS.iter().fold(text.to_owned(), |text, (usual, name)| text.replace(usual, &place(name)))
        })?;
        self.set_in_file("first_port", controllers.first_port.into())?;
        self.set_in_file("user", run.run_shell("id -un")?.trim().into())?;
        self.edit_file(&format!("broker-{}.properties", first.id), "broker-{id}.properties")?;
        self.edit_file("\n[settings]", &format!("\n{}[settings]", self.describe_commands()))?;
        for (key, value) in controllers.settings.iter().filter(|(key, value)| first.settings.get(key) != Some(value)) {
            self.set_in_file(&format!("\"{key}\""), value.into())?;
        }
        if self.relays_clients() {
            self.edit_file("\n[brokers]\n", "\n[brokers]\nforbid_agent = true\n")?;
            self.accept("CLIENTS_RELAYED:*")?;
        }
        // Most scenarios have too few brokers for a replica to spare.
        if !self.setup.demands_spare_replicas {
            self.accept("TOO_FEW_REPLICAS:*")?;
        }
        // An extra restart is a blocker on a machine with configuration management, which a developer's may have.
        if self.setup.uses_migration_mode {
            self.accept("LAUNCH_UNCERTAIN:*")?;
        }
        // Only scenarios with JMX are about the clients. Many others have requests refused on purpose.
        if !self.setup.has_jmx {
            for finding in ["CLIENTS_UNKNOWN:*", "CLIENT_UNSUPPORTED:*", "CLIENTS_REFUSED:*", "KAFKA_WILL_REFUSE:*"] {
                self.accept(finding)?;
            }
        }
        Ok(())
    }

    /// Accepts a finding such as `OLD_CLIENTS:Fetch` in `zk2kraft.toml`.
    pub fn accept(&self, code: &str) -> Result<(), Failure> {
        let edit = |text: &str| {
            if text.contains("accept = [") {
                text.replace("accept = [", &format!("accept = [\"{code}\", "))
            } else {
                format!("accept = [\"{code}\"]\n{text}")
            }
        };
        self.rewrite_file(edit).map(drop)
    }

    /// Replaces the line with this key, or adds one to the last table, which is `[settings]`.
    fn set_in_file(&self, key: &str, value: Value) -> Result<(), Failure> {
        let edit = |text: &str| match text.lines().find(|line| line.starts_with(&format!("{key} = "))) {
            Some(line) => text.replace(line, &format!("{key} = {value}")),
            None => format!("{text}{key} = {value}\n"),
        };
        self.rewrite_file(edit).map(drop)
    }

    /// Replaces a text in `zk2kraft.toml`, and returns what the file had before.
    pub fn edit_file(&self, old: &str, new: &str) -> Result<String, Failure> {
        let before = self.rewrite_file(|text| text.replace(old, new))?;
        if before.contains(old) { Ok(before) } else { Err(Failure::failed(format!("zk2kraft.toml lacks {old:?}"))) }
    }

    fn rewrite_file(&self, edit: impl FnOnce(&str) -> String) -> Result<String, Failure> {
        let path = self.migration_file();
        let rewritten = fs::read_to_string(&path).and_then(|text| fs::write(&path, edit(&text)).map(|()| text));
        rewritten.map_err(Failure::unwritten(&path))
    }
}
