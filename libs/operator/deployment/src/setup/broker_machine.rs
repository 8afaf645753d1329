//! Reads on a broker's machine how the broker is configured. It changes nothing there.

use std::path::{Path, PathBuf};

use diagnostics::Failure;
use kafka_config::jaas::{self, JaasSections};
use kafka_config::kraft_mode::{KafkaRelease, TargetRelease};
use kafka_config::{BrokerConfig, Properties, ReferencedFiles, list_files};
use metadata_core::foreign_text::ShellCommand;
use metadata_core::shell_command;

use super::draft::CertificateStore;
use crate::machine::{InstalledRelease, RemoteMachine, ScriptOutput, ShellScript, encode, is_shell_safe};

/// Kafka's default for `log.dir`.
const DEFAULT_LOG_DIR: &str = "/tmp/kafka-logs";
const PROCESS_FUNCTIONS: &str = include_str!("../machine/process.sh");
const MAIN_CLASS: &str = "kafka.Kafka";
const JAAS_OPTION: &str = "-Djava.security.auth.login.config=";

/// How to distinguish a broker from a process that only looks like one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BrokerIdentity<'a> {
    /// It runs as this user, whom `zk2kraft.toml` names. Without a name that is the user who runs our scripts.
    User(&'a str),
    /// It holds the lock of a log directory that its configuration names. That is how `init` finds the user.
    LockHolder,
    /// It has a container to itself.
    OnlyTenant,
}

/// A broker, as its machine shows it.
pub struct BrokerMachine {
    pub(crate) machine: RemoteMachine,
    /// The name or the id of the user as which its files are read. It is empty for the one who runs our scripts.
    user: String,
    /// Its process, if it runs.
    pub(crate) process: Option<RunningBroker>,
    /// The base directory of its relative paths.
    working_directory: Option<String>,
    /// The absolute path of its file.
    pub config_path: String,
    /// The settings in that file, with the overrides from its command line.
    pub config: BrokerConfig,
    /// The files on that machine that it refers to.
    pub(crate) referenced: ReferencedFiles,
}

/// The new release, as `init` finds it on a broker's machine.
pub struct FoundRelease {
    /// `None` if the folder can't be inspected, or has no release that a cluster can be migrated to.
    pub target: Option<TargetRelease>,
    /// Whether the controllers can run it as a separate user. That requires that only root can change the release, and
    /// that every user can run it. It is assumed if the folder can't be inspected.
    pub allows_separate_user: bool,
}

/// The process of a broker.
pub(crate) struct RunningBroker {
    pub(crate) pid: u32,
    /// Its start time in clock ticks since the boot. Together with the id, which may be reused, it identifies the
    /// process.
    pub(crate) start_time: u64,
    /// Its words, each followed by a zero byte. They may contain passwords.
    pub(crate) command_line: String,
    /// Whether it was started with the old file, although there is one for KRaft mode.
    pub(crate) has_old_file: bool,
    /// The settings that its command line sets with `--override`.
    pub(crate) overrides: Vec<(String, String)>,
}

/// A line in the output of `list_servers`.
#[derive(Debug, PartialEq, Eq)]
struct BrokerProcess<'a> {
    pid: u32,
    start_time: u64,
    user_id: u32,
    config: &'a str,
}

impl<'a> BrokerProcess<'a> {
    fn parse(line: &'a str) -> Option<Self> {
        let mut fields = line.splitn(4, ' ');
        Some(Self {
            pid: fields.next()?.parse().ok()?,
            start_time: fields.next()?.parse().ok()?,
            user_id: fields.next()?.parse().ok()?,
            config: fields.next()?,
        })
    }

    /// Whether the process may have been started with the file `path`. Its working directory is not known yet, so a
    /// relative path on its command line only has to match the end of `path`.
    fn has_file(&self, path: &str) -> bool {
        if self.config.starts_with('/') {
            return path == self.config;
        }
        let mut ending = self.config;
        while let Some(rest) = ending.strip_prefix("./").or_else(|| ending.strip_prefix("../")) {
            ending = rest;
        }
        path == self.config || path.ends_with(&format!("/{ending}"))
    }
}

/// The configuration files by which a broker's process is recognized.
#[derive(Debug, Clone, Copy)]
struct WantedFiles<'a> {
    /// The operator's file; `None` matches any.
    config: Option<&'a str>,
    /// The file for KRaft mode, which takes precedence if it exists.
    kraft_config: &'a str,
    has_kraft_config: bool,
}

impl<'a> WantedFiles<'a> {
    /// The file to read: the one with which the broker's next start would be made. It differs from `started_with` if a
    /// switch has created or removed the file for KRaft mode since the process started.
    fn choose_file(&self, started_with: &'a str) -> &'a str {
        if self.has_kraft_config {
            return self.kraft_config;
        }
        if started_with == self.kraft_config
            && let Some(operators_file) = self.config
        {
            return operators_file;
        }
        started_with
    }

    fn matches(&self, process: &BrokerProcess<'_>) -> bool {
        process.config == self.kraft_config || self.config.is_none_or(|path| process.has_file(path))
    }
}

fn describe_ambiguity(host: &str, processes: impl Iterator<Item = (u32, String)>) -> Failure {
    let lines = Vec::from_iter(processes.map(|(pid, config)| format!("process {pid} has {config}")));
    Failure::usage(format!("{} brokers run on {host}", lines.len()))
        .whys(lines)
        .next("name one of these files in --broker-config")
}

/// What a broker's command line adds to its file.
#[derive(Debug, Default, PartialEq, Eq)]
struct BrokerOptions<'a> {
    jaas: Option<&'a str>,
    overrides: Vec<(&'a str, &'a str)>,
}

/// Parses `/proc/PID/cmdline`, in which values keep their spaces. Returns `None` if the broker has an argument other
/// than its file and `--override`, because that might change a setting without our noticing.
fn parse_command_line(text: &str) -> Option<BrokerOptions<'_>> {
    let words: Vec<_> = text.split_terminator('\0').collect();
    let (java_words, kafka_words) = words.split_at(words.iter().position(|word| *word == MAIN_CLASS)?);
    // Skip the main class and the path of the file.
    let mut arguments = kafka_words.iter().copied().skip(2);
    let mut overrides = Vec::new();
    while let Some(argument) = arguments.next() {
        let setting = if argument == "--override" { arguments.next() } else { argument.strip_prefix("--override=") }?;
        overrides.push(setting.split_once('=').unwrap_or((setting, "")));
    }
    // With `==` Java reads only that file. The last such option wins.
    let jaas = java_words.iter().rev().find_map(|word| word.strip_prefix(JAAS_OPTION));
    Some(BrokerOptions { jaas: jaas.map(|path| path.trim_start_matches('=').trim_start_matches("file:")), overrides })
}

impl BrokerMachine {
    /// Finds the broker that runs on a machine, or the one with the file `config`, and reads its file.
    ///
    /// # Errors
    /// The machine can't be reached, has no such broker or several, or the file can't be read.
    pub async fn read(
        machine: RemoteMachine,
        identity: BrokerIdentity<'_>,
        config: Option<&str>,
    ) -> Result<Self, Failure> {
        Self::read_either(machine, identity, config, "").await
    }

    /// Like [`Self::read`], but reads the file `kraft_config` instead if it exists.
    pub(crate) async fn read_either(
        machine: RemoteMachine,
        identity: BrokerIdentity<'_>,
        config: Option<&str>,
        kraft_config: &str,
    ) -> Result<Self, Failure> {
        let user = if let BrokerIdentity::User(user) = identity { user } else { "" };
        let listing = if identity == BrokerIdentity::LockHolder { "list_candidates" } else { "list_servers" };
        let search = shell_command!(
            "{} | emit servers; echo \"$user_id\" | emit user-id; emit_presence switched {}",
            listing,
            kraft_config
        );
        let output = Self::begin(&machine, user).run("find the broker's process", search).await?;

        let wanted = WantedFiles { config, kraft_config, has_kraft_config: output.has("switched") };
        let servers = output.text("servers");
        let mut processes = Vec::from_iter(servers.lines().filter_map(BrokerProcess::parse));
        processes.retain(|process| wanted.matches(process));

        match identity {
            BrokerIdentity::User(_) => {
                processes.retain(|process| process.user_id.to_string() == output.text("user-id"))
            }
            BrokerIdentity::OnlyTenant => {}
            BrokerIdentity::LockHolder => match Self::find_lock_holder(&machine, &processes, wanted).await? {
                Some(broker) => return Ok(broker),
                None => processes.clear(),
            },
        }

        match (processes.as_slice(), config) {
            ([process], _) => Self::begin(&machine, user).read_settings(Some(process), wanted).await,
            ([], Some(path)) if identity == BrokerIdentity::LockHolder => {
                // No process shows who the broker's user is, so the file is read as the user who controls its path.
                let search = shell_command!("find_controlling_user {} | emit owner", path);
                let output = Self::begin(&machine, "").run("find the owner of the broker's file", search).await?;
                Self::begin(&machine, &output.text("owner")).read_settings(None, wanted).await
            }
            ([], Some(_)) => Self::begin(&machine, user).read_settings(None, wanted).await,
            ([], None) => Err(Failure::failed(format!("no broker runs on {}", machine.host))
                .why(format!("no Java process there has the class {MAIN_CLASS}, and the lock of its log directories"))
                .next("name another machine in --broker, or the path of the broker's file in --broker-config")),
            (several, _) => Err(describe_ambiguity(
                &machine.host,
                several.iter().map(|process| (process.pid, process.config.to_owned())),
            )),
        }
    }

    /// A broker of which nothing has been read yet. Its scripts act as `user`.
    fn begin(machine: &RemoteMachine, user: &str) -> Self {
        Self {
            machine: machine.clone(),
            user: user.to_owned(),
            process: None,
            working_directory: None,
            config_path: String::new(),
            config: Properties::new().into(),
            referenced: ReferencedFiles::default(),
        }
    }

    /// Reads each of these processes as its own user, and returns the one that holds the lock of its log directories.
    /// If none does, the first failure to read a process is returned, because it may be the reason.
    async fn find_lock_holder(
        machine: &RemoteMachine,
        processes: &[BrokerProcess<'_>],
        wanted: WantedFiles<'_>,
    ) -> Result<Option<Self>, Failure> {
        let mut holders = Vec::new();
        let mut first_failure = None;
        for process in processes {
            let reading = async {
                let mut broker =
                    Self::begin(machine, &process.user_id.to_string()).read_settings(Some(process), wanted).await?;
                let holds_lock = broker.confirm_lock().await?;
                let holder = if holds_lock { Some(broker) } else { None };
                Ok(holder)
            };
            match reading.await {
                Ok(broker) => holders.extend(broker.map(|broker| (process.pid, broker))),
                Err(failure) => first_failure = first_failure.or(Some(failure)),
            }
        }

        // Prefer an exact match, because a relative path on another user's command line may happen to match the end of
        // the path that the operator has named.
        let has_named_file = |broker: &Self| Some(broker.config_path.as_str()) == wanted.config;
        if holders.iter().any(|(_, broker)| has_named_file(broker)) {
            holders.retain(|(_, broker)| has_named_file(broker));
        }
        if holders.len() > 1 {
            return Err(describe_ambiguity(
                &machine.host,
                holders.into_iter().map(|(pid, broker)| (pid, broker.config_path)),
            ));
        }

        match (holders.pop(), first_failure) {
            (Some((_, broker)), _) => Ok(Some(broker)),
            (None, Some(failure)) => Err(failure),
            (None, None) => Ok(None),
        }
    }

    /// Whether the process holds the lock of one of its log directories. Also replaces the user's id in `self` with its
    /// name.
    async fn confirm_lock(&mut self) -> Result<bool, Failure> {
        let directories: ShellCommand = self.list_log_dirs().iter().map(|dir| shell_command!(" {}", dir)).collect();
        let check = shell_command!("check_lock{}; echo \"$user\" | emit user-name", directories);
        let output = self.run("see whether the process has the broker's log directories", check).await?;
        let name = output.text("user-name");
        if is_shell_safe(&name, "._-@") {
            self.user = name;
        }
        Ok(output.has("holds-lock"))
    }

    /// Completes `self` with the broker's command line if it has a `process`, with its configuration, and with the
    /// files that the configuration refers to.
    async fn read_settings(
        mut self,
        process: Option<&BrokerProcess<'_>>,
        wanted: WantedFiles<'_>,
    ) -> Result<Self, Failure> {
        let started_with = process.map(|process| process.config).or(wanted.config).unwrap_or_default();
        if let Some(process) = process {
            self.read_process(process, wanted).await?;
        }

        self.config_path = self.resolve_and_validate_path(wanted.choose_file(started_with))?;
        let mut written = self.read_config_file().await?;

        // The overrides of a process that still runs with the old file don't apply to the file for KRaft mode.
        if let Some(running) = &self.process
            && !running.has_old_file
        {
            for (key, value) in &running.overrides {
                written.set(key, value);
            }
        }

        self.referenced = self.read_referenced(&written).await?;
        self.config = BrokerConfig::with_files(written, &self.referenced);
        Ok(self)
    }

    /// Reads the command line and the working directory of the broker's process into `self`.
    async fn read_process(&mut self, process: &BrokerProcess<'_>, wanted: WantedFiles<'_>) -> Result<(), Failure> {
        let reading = shell_command!(
            "emit words </proc/{0}/cmdline; readlink /proc/{0}/cwd | emit directory",
            process.pid.to_string()
        );
        let output = self.run("read the broker's command line", reading).await?;

        let command_line = output.text("words");
        let options = parse_command_line(&command_line).ok_or_else(|| {
            self.describe_unusable(
                "the broker's command line",
                "after its file it has more than `--override KEY=VALUE`",
            )
        })?;
        let overrides: Vec<(String, String)> =
            options.overrides.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect();

        let directory = output.text("directory");
        self.working_directory = if directory.is_empty() { None } else { Some(directory) };
        self.process = Some(RunningBroker {
            pid: process.pid,
            start_time: process.start_time,
            command_line,
            has_old_file: wanted.has_kraft_config && process.config != wanted.kraft_config,
            overrides,
        });
        Ok(())
    }

    /// Reads the broker's configuration. If the broker runs, the path comes from its command line, so the file is read
    /// as its user. Otherwise the path comes from the operator, and the user may lack the groups with which the service
    /// reads the file.
    async fn read_config_file(&self) -> Result<Properties, Failure> {
        let path = &self.config_path;
        if self.process.is_some() {
            return self.read_properties(path).await;
        }
        let reading = shell_command!("[ -e {0} ] || fail there is no {0}; emit_file file {0}", path);
        let output = self.run("read the broker's file", reading).await?;
        Properties::from_latin1(output.bytes("file").unwrap_or_default())
            .map_err(|error| self.describe_unusable(path, &error.to_string()))
    }

    /// Reads the files that config providers in `config` refer to. They are read as the broker's user, so a reference
    /// can't reveal anything that the broker could not read.
    async fn read_referenced(&self, config: &Properties) -> Result<ReferencedFiles, Failure> {
        let locate = |path: PathBuf| Some((self.resolve_and_validate_path(path.to_str()?).ok()?, path));
        let paths: Vec<_> = list_files(config).into_iter().filter_map(locate).collect();
        if paths.is_empty() {
            return Ok(ReferencedFiles::default());
        }

        let mut reading = shell_command!(":");
        for (number, (path, _)) in paths.iter().enumerate() {
            reading += shell_command!("; emit_servers_file file-{} {} || true", number, path);
        }
        let output = self.run("read the files that the broker's settings refer to", reading).await?;
        let content = |(number, (_, path))| Some((path, output.bytes(&format!("file-{number}"))?.to_vec()));
        Ok(paths.into_iter().enumerate().filter_map(content).collect())
    }

    /// The user as which it runs, if it was found as the holder of its lock.
    pub fn user(&self) -> Option<&str> {
        if self.process.is_none() || self.user.is_empty() {
            return None;
        }
        Some(&self.user)
    }

    /// Tells a script the broker's user and process. The script ignores the process if it has ended since.
    pub(crate) fn introduce_to(&self, script: ShellScript) -> ShellScript {
        let script = script.for_user(&self.user).with("pid", "");
        match &self.process {
            Some(RunningBroker { pid, start_time, .. }) => {
                script.then(shell_command!("adopt_process {} {}", pid.to_string(), start_time.to_string()))
            }
            None => script,
        }
    }

    /// Whether it has a process, and that was started in ZooKeeper mode.
    pub(crate) fn runs_on_zookeeper(&self) -> bool {
        self.process.as_ref().is_some_and(|process| process.has_old_file || self.config.get("process.roles").is_none())
    }

    /// Its JAAS file; empty if it has none, or does not run.
    ///
    /// # Errors
    /// That file can't be read.
    pub async fn read_jaas(&self) -> Result<JaasSections, Failure> {
        let Some(path) = self.process.as_ref().and_then(|process| parse_command_line(&process.command_line)?.jaas)
        else {
            return Ok(JaasSections::new());
        };
        jaas::parse_file(&String::from_utf8_lossy(&self.read_file(path).await?))
            .map_err(|why| self.describe_unusable(path, &why.to_string()))
    }

    /// Reads another properties file of the broker's.
    ///
    /// # Errors
    /// That file can't be read.
    pub(crate) async fn read_properties(&self, path: &str) -> Result<Properties, Failure> {
        Properties::from_latin1(&self.read_file(path).await?)
            .map_err(|error| self.describe_unusable(path, &error.to_string()))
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
        let mut dirs = self.config.log_dirs();
        if dirs.is_empty() {
            dirs.push(DEFAULT_LOG_DIR.into());
        }
        dirs.iter().map(|dir| self.resolve(dir)).collect()
    }

    /// The name of the systemd service that has started the broker; `None` if there is none, or if that service runs
    /// other programs too.
    pub async fn find_service(&self) -> Result<Option<String>, Failure> {
        let search = shell_command!("[ -z \"$pid\" ] || find_service");
        let name = self.run("find the broker's service", search).await?.text("service");
        if is_shell_safe(&name, "._-@") { Ok(Some(name)) } else { Ok(None) }
    }

    /// Resolves a path from the broker's file against its working directory.
    pub(crate) fn resolve(&self, path: &Path) -> PathBuf {
        Path::new(self.working_directory.as_deref().unwrap_or("/")).join(path)
    }

    fn describe_unusable(&self, path: &str, why: &str) -> Failure {
        Failure::failed(format!("{path} on {} can't be used", self.machine.host))
            .why(why)
            .next("correct that, or name another broker")
    }

    /// Resolves a path against the broker's working directory, and refuses it if it is not safe in a shell.
    fn resolve_and_validate_path(&self, path: &str) -> Result<String, Failure> {
        let absolute = match &self.working_directory {
            Some(directory) if !path.starts_with('/') => format!("{}/{path}", directory.trim_end_matches('/')),
            _ => path.to_owned(),
        };
        let is_usable = absolute.starts_with('/') && is_shell_safe(&absolute, "/._-+@");
        if !is_usable {
            return Err(self.describe_unusable(path, "it is not an absolute path of letters, digits and /._-+@"));
        }
        Ok(absolute)
    }

    /// Reads a file as the broker's user, because that user has chosen the path.
    async fn read_file(&self, path: &str) -> Result<Vec<u8>, Failure> {
        let path = self.resolve_and_validate_path(path)?;
        let reading = shell_command!("emit_servers_file file {0} || fail \"$(describe_unreadable {0})\"", path);
        let output = self.run("read a file that the broker names", reading).await?;
        Ok(output.bytes("file").unwrap_or_default().to_vec())
    }

    /// Inspects the release in a folder.
    pub async fn find_release(&self, folder: &str) -> FoundRelease {
        let listing = shell_command!(
            "release={}; list_installed; find_open_part \"$release/libs\" 0 | emit open-part; set_user unknown-user; \
             [ ! -d \"$release\" ] || as_user test -x \"$release/bin/kafka-server-start.sh\" || emit private </dev/null",
            folder
        );
        let Ok(output) = self.run("inspect the new release", listing).await else {
            return FoundRelease { target: None, allows_separate_user: true };
        };

        let release = InstalledRelease::parse(&output, None).version.and_then(|version| version.parse().ok());
        let only_root_can_change = output.text("open-part").is_empty();
        let every_user_can_run = !output.has("private");
        FoundRelease {
            target: release.map(KafkaRelease::target),
            allows_separate_user: only_root_can_change && every_user_can_run,
        }
    }

    /// The certificates in one of the broker's stores, as PEM. Private keys never leave the machine, unless the store
    /// is itself a PEM file.
    ///
    /// # Errors
    /// The store can't be read, or has no certificate.
    pub async fn read_certificates(&self, store: &CertificateStore) -> Result<String, Failure> {
        let (name, text) = match store {
            CertificateStore::Inline(text) => ("its file", text.clone().into_bytes()),
            CertificateStore::Pem(path) => (path.as_str(), self.read_file(path).await?),
            CertificateStore::Java { path, password } => {
                let password = encode(format!("{}\n", password.expose()));
                let listing =
                    shell_command!("list_certificates {} {}", self.resolve_and_validate_path(path)?, password);
                let output = self.run("list the certificates in a store of the broker", listing).await?;
                (path.as_str(), output.text("list").into_bytes())
            }
        };
        let certificates = select_certificates(&String::from_utf8_lossy(&text));
        if certificates.is_empty() {
            return Err(self.describe_unusable(name, "it has no certificate"));
        }
        Ok(certificates)
    }

    async fn run(&self, purpose: &str, command: ShellCommand) -> Result<ScriptOutput, Failure> {
        self.machine.run(purpose, &self.introduce_to(ShellScript::new(PROCESS_FUNCTIONS)).then(command)).await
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
        let pid = std::process::id();
        let processes = format!(
            " {pid} grep kafka.Kafka a\\c\n {pid} java -cp a.jar kafka.admin.ConfigCommand\n 0 java kafka.Kafka ended\n\
             {pid} /usr/bin/java -cp a.jar kafka.Kafka config/server.properties --override a=b\n"
        );
        let script = ShellScript::new(PROCESS_FUNCTIONS)
            .then(shell_command!("ps() {{ decode {}; }}; list_servers | emit all", encode(processes)));
        let servers = RemoteMachine::new("env", "b1").unwrap().run("test", &script).await.unwrap().text("all");
        let found = Vec::from_iter(
            servers
                .lines()
                .filter_map(BrokerProcess::parse)
                .map(|process| (process.pid, process.user_id, process.config)),
        );
        assert_eq!(found, [(pid, nix::unistd::getuid().as_raw(), "config/server.properties")]);
    }

    #[tokio::test]
    async fn a_process_has_a_file_only_if_whole_parts_of_the_path_agree() {
        let path = "/opt/kafka/config/b-1.properties";
        for (config, has_file) in [
            (path, true),
            ("config/b-1.properties", true),
            ("./../config/b-1.properties", true),
            ("1.properties", false),
            ("/kafka/config/b-1.properties", false),
        ] {
            let process = BrokerProcess { pid: 1, start_time: 1, user_id: 1, config };
            assert_eq!(process.has_file(path), has_file, "{config}");

            // The scripts that stop a broker look for its process again, and must agree.
            let script = ShellScript::new(PROCESS_FUNCTIONS).then(shell_command!(
                "list_servers() {{ echo 7 1 \"$user_id\" {}; }}; adopt_process() {{ echo \"$1\" | emit pid; }}; find_process {}",
                config,
                path
            ));
            let output = RemoteMachine::new("env", "b1").unwrap().run("test", &script).await.unwrap();
            assert_eq!(output.text("pid") == "7", has_file, "{config}");
        }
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
        let file = folder.path().join("server.properties");
        let place = folder.path().display();
        std::fs::write(folder.path().join("more"), "id=4").unwrap();
        let config = Properties::new()
            .with("config.providers", "f")
            .with("config.providers.f.class", "org.apache.kafka.common.config.provider.FileConfigProvider")
            .with("broker.id", format!("${{f:{place}/more:id}}"))
            .with("log.dirs", format!("${{f:{place}/absent:id}}${{f:/dev/zero:id}}"))
            .with("broker.rack", "${f:Cargo.toml:name}");
        std::fs::write(&file, config.text()).unwrap();
        let machine =
            BrokerMachine::read(RemoteMachine::new("env", "b1").unwrap(), BrokerIdentity::User(""), file.to_str())
                .await
                .unwrap();
        assert_eq!(machine.config.get("broker.id"), Some("4"));
        // This process could read the last one, in its working directory.
        assert!(["log.dirs", "broker.rack"].iter().all(|key| machine.config.get(key) == config.get(key)));
    }

    #[tokio::test]
    async fn a_path_in_a_brokers_file_is_never_shell_syntax() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("server.properties");
        let planted = folder.path().join("planted");
        std::fs::write(&file, "broker.id=4").unwrap();
        let machine = BrokerMachine::read(
            RemoteMachine::new("env HOST={host}", "b1").unwrap(),
            BrokerIdentity::User(""),
            file.to_str(),
        )
        .await
        .unwrap();
        assert_eq!(machine.config.get("broker.id"), Some("4"));
        let store = CertificateStore::Pem(format!("/a;touch {}", planted.display()));
        assert!(machine.read_certificates(&store).await.is_err() && !planted.exists());
    }
}
