//! Reads on a broker's machine how the broker is configured. It changes nothing there.

use std::path::{Path, PathBuf};

use diagnostics::Failure;
use kafka_config::jaas::{self, JaasSections};
use kafka_config::kraft_mode::{KafkaRelease, TargetRelease};
use kafka_config::{BrokerConfig, Properties, ReferencedFiles, list_files};
use metadata_core::foreign_text::ShellCommand;
use metadata_core::shell_command;

use super::draft::CertificateStore;
use crate::machine::{RemoteMachine, ScriptOutput, ShellScript, encode, is_shell_safe, read_release};

/// Kafka's default for `log.dir`.
const DEFAULT_LOG_DIR: &str = "/tmp/kafka-logs";
const PROCESS_FUNCTIONS: &str = include_str!("../machine/process.sh");
const MAIN_CLASS: &str = "kafka.Kafka";
const JAAS_OPTION: &str = "-Djava.security.auth.login.config=";

/// A broker, as its machine shows it.
pub struct BrokerMachine {
    pub(crate) machine: RemoteMachine,
    /// Its process, if it runs.
    pub(crate) process: Option<RunningBroker>,
    /// The base directory of its relative paths.
    working_directory: Option<String>,
    /// The absolute path of its file.
    pub config_path: String,
    /// That file, with what its command line overrides.
    pub config: BrokerConfig,
    /// The files on that machine that it refers to.
    pub(crate) referenced: ReferencedFiles,
}

/// The process of a broker.
pub(crate) struct RunningBroker {
    pub(crate) pid: u32,
    /// Its words, each followed by a zero byte. They may contain passwords.
    pub(crate) command_line: String,
    /// Whether it was started with the old file, although there is one for KRaft mode.
    pub(crate) has_old_file: bool,
    /// The settings there.
    pub(crate) overrides: Vec<(String, String)>,
}

/// A broker in the output of `ps`.
#[derive(Debug, PartialEq, Eq)]
struct BrokerProcess<'a> {
    pid: u32,
    config: &'a str,
}

impl BrokerProcess<'_> {
    fn has_file(&self, path: &str) -> bool {
        path.ends_with(self.config.trim_start_matches(['.', '/']))
    }
}

/// The brokers in the output of `list_servers`.
fn find_brokers(servers: &str) -> Vec<BrokerProcess<'_>> {
    let pairs = servers.lines().filter_map(|it| it.split_once(' '));
    pairs.filter_map(|(pid, config)| Some(BrokerProcess { pid: pid.parse().ok()?, config })).collect()
}

/// What a broker's command line adds to its file.
#[derive(Debug, Default, PartialEq, Eq)]
struct BrokerOptions<'a> {
    jaas: Option<&'a str>,
    overrides: Vec<(&'a str, &'a str)>,
}

/// Reads `/proc/PID/cmdline`, in which values keep their spaces. Returns `None` if it has an argument that might set
/// something unseen.
fn parse_command_line(text: &str) -> Option<BrokerOptions<'_>> {
    let words: Vec<_> = text.split_terminator('\0').collect();
    let (java, own) = words.split_at(words.iter().position(|word| *word == MAIN_CLASS)?);
    let (mut arguments, mut overrides) = (own.iter().copied().skip(2), Vec::new());
    while let Some(argument) = arguments.next() {
        let setting = if argument == "--override" { arguments.next() } else { argument.strip_prefix("--override=") }?;
        overrides.push(setting.split_once('=').unwrap_or((setting, "")));
    }
    // With `==` Java reads only that file. The last such option wins.
    let jaas = java.iter().rev().find_map(|word| word.strip_prefix(JAAS_OPTION));
    Some(BrokerOptions { jaas: jaas.map(|it| it.trim_start_matches('=').trim_start_matches("file:")), overrides })
}

impl BrokerMachine {
    /// Finds the broker that runs on a machine, or the one with the file `config`, and reads its file.
    ///
    /// # Errors
    /// The machine can't be reached, has no such broker or several, or the file can't be read.
    pub async fn read(machine: RemoteMachine, config: Option<&str>) -> Result<Self, Failure> {
        Self::read_either(machine, config, "").await
    }

    /// The same, but the file `kraft_config` counts if it exists.
    pub(crate) async fn read_either(
        machine: RemoteMachine,
        config: Option<&str>,
        kraft_config: &str,
    ) -> Result<Self, Failure> {
        let host = machine.host.clone();
        let mut machine = Self {
            machine,
            process: None,
            working_directory: None,
            config_path: String::new(),
            config: Properties::new().into(),
            referenced: ReferencedFiles::default(),
        };
        let output = machine
            .run(shell_command!(
                "all=$(list_servers); echo \"$all\" | emit servers; emit_presence switched {}",
                kraft_config
            ))
            .await?;
        let servers = output.text("servers");
        let mut brokers = find_brokers(&servers);
        brokers.retain(|broker| broker.config == kraft_config || config.is_none_or(|path| broker.has_file(path)));
        let (path, process) = match (brokers.as_slice(), config) {
            ([broker], _) => (broker.config, Some(broker)),
            ([], Some(path)) => (path, None),
            ([], None) => {
                return Err(Failure::failed(format!("no broker runs on {host}"))
                    .why(format!("`ps` shows no Java process there with the class {MAIN_CLASS}"))
                    .next("name another machine in --broker, or the path of the broker's file in --broker-config"));
            }
            (several, _) => {
                return Err(Failure::usage(format!("{} brokers run on {host}", several.len()))
                    .whys(several.iter().map(|broker| format!("process {} has {}", broker.pid, broker.config)))
                    .next("name one of these files in --broker-config"));
            }
        };
        let has_old_file = output.has("switched") && path != kraft_config;
        let path = match config {
            _ if output.has("switched") => kraft_config,
            Some(own) if path == kraft_config => own,
            _ => path,
        };
        let mut command_line = None;
        if let Some(BrokerProcess { pid, .. }) = process {
            let reading = shell_command!(
                "emit words </proc/{0}/cmdline; readlink /proc/{0}/cwd | emit directory",
                pid.to_string()
            );
            let output = machine.run(reading).await?;
            command_line = Some(output.text("words"));
            machine.working_directory = Some(output.text("directory")).filter(|it| !it.is_empty());
        }
        machine.config_path = machine.resolve_and_validate_path(path)?;
        let file = machine.read_properties(path).await?;
        let options = command_line
            .as_deref()
            .map_or_else(|| Some(BrokerOptions::default()), parse_command_line)
            .ok_or_else(|| {
                machine.unusable("the broker's command line", "after its file it has more than `--override KEY=VALUE`")
            })?;
        let written =
            options.overrides.iter().filter(|_| !has_old_file).fold(file, |file, (key, value)| file.with(key, value));
        machine.referenced = machine.read_referenced(&written, process.map(|it| it.pid)).await?;
        machine.config = BrokerConfig::with_files(written, &machine.referenced);
        let overrides = options.overrides.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect();
        machine.process = process.zip(command_line).map(|(it, command_line)| RunningBroker {
            pid: it.pid,
            command_line,
            has_old_file,
            overrides,
        });
        Ok(machine)
    }

    /// Reads as the broker's user, or else as the owner of its file, so that a reference shows nothing that its author
    /// could not read.
    async fn read_referenced(&self, config: &Properties, pid: Option<u32>) -> Result<ReferencedFiles, Failure> {
        let locate = |path: PathBuf| Some((self.resolve_and_validate_path(path.to_str()?).ok()?, path));
        let paths: Vec<_> = list_files(config).into_iter().filter_map(locate).collect();
        if paths.is_empty() {
            return Ok(ReferencedFiles::default());
        }
        let owned = pid.map_or_else(|| self.config_path.clone(), |pid| format!("/proc/{pid}"));
        let read = |(number, (path, _)): (usize, &(String, _))| {
            shell_command!("; emit_file_as \"$user\" file-{} {}", number, path)
        };
        let reading: ShellCommand = paths.iter().enumerate().map(read).collect();
        let output = self.run(shell_command!("user=$(stat -L -c %U {}){}", owned, reading)).await?;
        let content = |(number, (_, path))| Some((path, output.bytes(&format!("file-{number}"))?.to_vec()));
        Ok(paths.into_iter().enumerate().filter_map(content).collect())
    }

    /// Its JAAS file; empty if it has none, or does not run.
    ///
    /// # Errors
    /// That file can't be read.
    pub async fn read_jaas(&self) -> Result<JaasSections, Failure> {
        let Some(path) = self.process.as_ref().and_then(|it| parse_command_line(&it.command_line)?.jaas) else {
            return Ok(JaasSections::new());
        };
        jaas::parse_file(&String::from_utf8_lossy(&self.read_file(path).await?))
            .map_err(|why| self.unusable(path, &why.to_string()))
    }

    /// Another file in Java's format that it reads.
    ///
    /// # Errors
    /// That file can't be read.
    pub(crate) async fn read_properties(&self, path: &str) -> Result<Properties, Failure> {
        Properties::from_latin1(&self.read_file(path).await?).map_err(|error| self.unusable(path, &error.to_string()))
    }

    /// The id of its cluster, from the first of its log directories that has one.
    pub async fn read_cluster_id(&self) -> Option<String> {
        for dir in self.list_log_dirs() {
            if let Ok(meta) = self.read_properties(dir.join("meta.properties").to_str()?).await {
                return meta.get("cluster.id").map(str::to_owned);
            }
        }
        None
    }

    /// The absolute paths of its log directories.
    pub fn list_log_dirs(&self) -> Vec<PathBuf> {
        let named = Some(self.config.log_dirs()).filter(|it| !it.is_empty());
        named.unwrap_or_else(|| vec![DEFAULT_LOG_DIR.into()]).iter().map(|dir| self.resolve(dir)).collect()
    }

    /// The name of the service that has started it, and runs nothing else.
    pub async fn find_service(&self) -> Result<Option<String>, Failure> {
        let Some(process) = &self.process else { return Ok(None) };
        let name = self.run(shell_command!("pid={}; find_service", process.pid.to_string())).await?.text("service");
        Ok(Some(name).filter(|it| is_shell_safe(it, "._-@")))
    }

    /// The absolute path for one in its file.
    pub(crate) fn resolve(&self, path: &Path) -> PathBuf {
        Path::new(self.working_directory.as_deref().unwrap_or("/")).join(path)
    }

    fn unusable(&self, path: &str, why: &str) -> Failure {
        Failure::failed(format!("{path} on {} can't be used", self.machine.host))
            .why(why)
            .next("correct that, or name another broker")
    }

    /// The absolute path for one that the broker was given.
    fn resolve_and_validate_path(&self, path: &str) -> Result<String, Failure> {
        let absolute = match &self.working_directory {
            Some(directory) if !path.starts_with('/') => format!("{}/{path}", directory.trim_end_matches('/')),
            _ => path.to_owned(),
        };
        let is_usable = absolute.starts_with('/') && is_shell_safe(&absolute, "/._-+@");
        is_usable
            .then_some(absolute)
            .ok_or_else(|| self.unusable(path, "it is not an absolute path of letters, digits and /._-+@"))
    }

    async fn read_file(&self, path: &str) -> Result<Vec<u8>, Failure> {
        Ok(self
            .run(shell_command!("emit file <{}", self.resolve_and_validate_path(path)?))
            .await?
            .bytes("file")
            .unwrap_or_default()
            .to_vec())
    }

    /// The release in a folder; `None` if it has none that a cluster can be migrated to.
    pub async fn find_release(&self, folder: &str) -> Option<TargetRelease> {
        let output = self.run(shell_command!("release={}; inspect_machine /", folder)).await.ok()?;
        read_release(&output)?.parse().ok().map(KafkaRelease::target)
    }

    /// The certificates in one of the broker's stores, as PEM. Its keys stay where they are, unless that is a PEM file
    /// too.
    ///
    /// # Errors
    /// The store can't be read, or has no certificate.
    pub async fn read_certificates(&self, store: &CertificateStore) -> Result<String, Failure> {
        let (name, text) = match store {
            CertificateStore::Inline(text) => ("its file", text.clone().into_bytes()),
            CertificateStore::Pem(path) => (path.as_str(), self.read_file(path).await?),
            CertificateStore::Java { path, password } => {
                // The password goes through the standard input, because other users can see a command line.
                let password = encode(format!("{}\n", password.expose()));
                let listing = shell_command!(
                    "all=$(decode {} | keytool -list -rfc -keystore {}); echo \"$all\" | emit list",
                    password,
                    self.resolve_and_validate_path(path)?
                );
                (path.as_str(), self.run(listing).await?.text("list").into_bytes())
            }
        };
        Some(select_certificates(&String::from_utf8_lossy(&text)))
            .filter(|it| !it.is_empty())
            .ok_or_else(|| self.unusable(name, "it has no certificate"))
    }

    async fn run(&self, command: ShellCommand) -> Result<ScriptOutput, Failure> {
        self.machine.run(&ShellScript::new(PROCESS_FUNCTIONS).then(command)).await
    }
}

/// Only the certificates in a text, each with line breaks as PEM needs them. A setting may have them on one line.
fn select_certificates(text: &str) -> String {
    const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
    const END: &str = "-----END CERTIFICATE-----";
    let bodies = text.split(BEGIN).skip(1).filter_map(|rest| Some(rest.split_once(END)?.0));
    bodies.map(|body| format!("{BEGIN}\n{}\n{END}\n", body.split_whitespace().collect::<Vec<_>>().join("\n"))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_broker_is_found_by_its_class() {
        let processes = " 20 grep kafka.Kafka a\\c\n 30 java -cp a.jar kafka.admin.ConfigCommand\n\
            400 /usr/bin/java -cp a.jar kafka.Kafka config/server.properties --override a=b\n";
        let script = ShellScript::new(PROCESS_FUNCTIONS)
            .then(shell_command!("ps() {{ decode {}; }}; list_servers | emit all", encode(processes)));
        let servers = RemoteMachine::new("env", "b1").unwrap().run(&script).await.unwrap().text("all");
        assert_eq!(find_brokers(&servers), [BrokerProcess { pid: 400, config: "config/server.properties" }]);
    }

    #[test]
    fn every_override_is_read_or_the_command_line_is_refused() {
        for (arguments, overrides) in [
            ("", Some(vec![])),
            ("--override|a=r=1|--override=b=false|", Some(vec![("a", "r=1"), ("b", "false")])),
            (
                "--override|super.users=User:CN=Kafka Admin|--override|c|",
                Some(vec![("super.users", "User:CN=Kafka Admin"), ("c", "")]),
            ),
            // Kafka takes this abbreviation.
            ("--over|a=1|", None),
        ] {
            let line =
                format!("java|{JAAS_OPTION}/old|{JAAS_OPTION}=/jaas|kafka.Kafka|file|{arguments}").replace('|', "\0");
            assert_eq!(
                parse_command_line(&line),
                overrides.map(|overrides| BrokerOptions { jaas: Some("/jaas"), overrides })
            );
        }
    }

    #[test]
    fn no_key_is_taken_from_a_store() {
        let text = "Alias: a\n-----BEGIN PRIVATE KEY-----\nsecret\n-----END PRIVATE KEY-----\n-----BEGIN CERTIFICATE----- AA\r\nBB -----END CERTIFICATE-----";
        assert_eq!(select_certificates(text), "-----BEGIN CERTIFICATE-----\nAA\nBB\n-----END CERTIFICATE-----\n");
    }

    #[tokio::test]
    async fn references_are_followed_on_the_brokers_machine() {
        let folder = tempfile::tempdir().unwrap();
        let (file, place) = (folder.path().join("server.properties"), folder.path().display());
        std::fs::write(folder.path().join("more"), "id=4").unwrap();
        let config = Properties::new()
            .with("config.providers", "f")
            .with("config.providers.f.class", "org.apache.kafka.common.config.provider.FileConfigProvider")
            .with("broker.id", format!("${{f:{place}/more:id}}"))
            .with("log.dirs", format!("${{f:{place}/absent:id}}${{f:/dev/zero:id}}"))
            .with("broker.rack", "${f:Cargo.toml:name}");
        std::fs::write(&file, config.text()).unwrap();
        let machine = BrokerMachine::read(RemoteMachine::new("env", "b1").unwrap(), file.to_str()).await.unwrap();
        assert_eq!(machine.config.get("broker.id"), Some("4"));
        // This process could read the last one, in its working directory.
        assert!(["log.dirs", "broker.rack"].iter().all(|key| machine.config.get(key) == config.get(key)));
    }

    #[tokio::test]
    async fn a_path_in_a_brokers_file_is_never_shell_syntax() {
        let folder = tempfile::tempdir().unwrap();
        let (file, planted) = (folder.path().join("server.properties"), folder.path().join("planted"));
        std::fs::write(&file, "broker.id=4").unwrap();
        let machine =
            BrokerMachine::read(RemoteMachine::new("env HOST={host}", "b1").unwrap(), file.to_str()).await.unwrap();
        assert_eq!(machine.config.get("broker.id"), Some("4"));
        let store = CertificateStore::Pem(format!("/a;touch {}", planted.display()));
        assert!(machine.read_certificates(&store).await.is_err() && !planted.exists());
    }
}
