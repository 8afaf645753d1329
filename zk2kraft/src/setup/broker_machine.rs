//! Reads on a broker's machine how the broker is configured. It changes nothing there.

use std::process::Stdio;
use std::time::Duration;

use controller::failure::Failure;
use kafka_config::jaas::{self, Sections};
use kafka_config::{BrokerConfig, Properties};
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;
use tokio::time::timeout;

use super::draft::CertificateStore;
use super::migration_file::is_plain;

/// A login with ssh can be slow.
const DONE_WITHIN: Duration = Duration::from_secs(60);

const MAIN_CLASS: &str = "kafka.Kafka";
const JAAS_OPTION: &str = "-Djava.security.auth.login.config=";

/// A broker, as its machine shows it.
pub(crate) struct BrokerMachine {
    /// What runs a command there.
    reach: String,
    host: String,
    /// What its relative paths begin at.
    working_directory: Option<String>,
    /// The absolute path of its file.
    pub(crate) config_path: String,
    /// That file, with what its command line overrides.
    pub(crate) config: BrokerConfig,
    /// Its JAAS file; empty if it has none, or does not run.
    pub(crate) jaas: Sections,
}

/// A broker in the output of `ps`.
#[derive(Debug, PartialEq, Eq)]
struct BrokerProcess<'a> {
    pid: u32,
    config: &'a str,
}

/// The brokers in the output of `ps`, which has the id and the arguments of a process on each line.
fn find_brokers(processes: &str) -> Vec<BrokerProcess<'_>> {
    let broker = |line| {
        let mut words = str::split_whitespace(line);
        let pid = words.next()?.parse().ok()?;
        words.next().filter(|program| program.ends_with("java"))?;
        Some(BrokerProcess { pid, config: words.skip_while(|word| *word != MAIN_CLASS).nth(1)? })
    };
    processes.lines().filter_map(broker).collect()
}

/// What a broker's command line adds to its file.
#[derive(Debug, Default, PartialEq, Eq)]
struct BrokerOptions<'a> {
    jaas: Option<&'a str>,
    overrides: Vec<(&'a str, &'a str)>,
}

/// Reads `/proc/PID/cmdline`, in which values keep their spaces. Returns `None` if it has an argument that might set something unseen.
fn parse_command_line(text: &str) -> Option<BrokerOptions<'_>> {
    let words: Vec<_> = text.split_terminator('\0').collect();
    let (java, own) = words.split_at(words.iter().position(|word| *word == MAIN_CLASS)?);
    let (mut arguments, mut overrides) = (own.iter().copied().skip(2), Vec::new());
    while let Some(argument) = arguments.next() {
        let setting = if argument == "--override" { arguments.next() } else { argument.strip_prefix("--override=") }?;
        overrides.push(setting.split_once('=').unwrap_or((setting, "")));
    }
    // With a second sign Java reads only that file. It reads the last such option.
    let jaas = java.iter().rev().find_map(|word| word.strip_prefix(JAAS_OPTION));
    Some(BrokerOptions { jaas: jaas.map(|it| it.trim_start_matches('=').trim_start_matches("file:")), overrides })
}

impl BrokerMachine {
    /// Finds the broker that runs on `host`, or the one with the file `config`, and reads its files.
    ///
    /// # Errors
    /// The machine can't be reached, has no such broker or several, or a file can't be read.
    pub(crate) async fn read(reach: &str, host: &str, config: Option<&str>) -> Result<Self, Failure> {
        if !is_plain(host, "._-@:") {
            return Err(Failure::usage(format!("{host:?} is not the name of a machine")).next("check --broker"));
        }
        let mut machine = Self {
            reach: reach.replace("{host}", host),
            host: host.to_owned(),
            working_directory: None,
            config_path: String::new(),
            config: Properties::new().into(),
            jaas: Sections::new(),
        };
        let processes = machine.run("ps -eww -o pid= -o args=", "").await?;
        let processes = String::from_utf8_lossy(&processes);
        let mut brokers = find_brokers(&processes);
        brokers.retain(|broker| config.is_none_or(|path| path.ends_with(broker.config.trim_start_matches(['.', '/']))));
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
        let mut command_line = None;
        if let Some(BrokerProcess { pid, .. }) = process {
            let bytes = machine.read_file(&format!("/proc/{pid}/cmdline")).await?;
            command_line = Some(String::from_utf8_lossy(&bytes).into_owned());
            let directory = machine.run(&format!("readlink /proc/{pid}/cwd"), "").await;
            machine.working_directory = directory.ok().map(|it| String::from_utf8_lossy(&it).trim().to_owned());
        }
        machine.config_path = machine.locate(path)?;
        let file = Properties::from_latin1(&machine.read_file(path).await?)
            .map_err(|error| machine.unusable(path, &error.to_string()))?;
        let options = command_line
            .as_deref()
            .map_or_else(|| Some(BrokerOptions::default()), parse_command_line)
            .ok_or_else(|| {
                machine.unusable("the broker's command line", "after its file it has more than `--override KEY=VALUE`")
            })?;
        machine.config = options.overrides.iter().fold(file, |file, (key, value)| file.with(key, value)).into();
        if let Some(path) = options.jaas {
            let text = machine.read_file(path).await?;
            machine.jaas =
                jaas::parse_file(&String::from_utf8_lossy(&text)).map_err(|why| machine.unusable(path, &why))?;
        }
        Ok(machine)
    }

    fn unusable(&self, path: &str, why: &str) -> Failure {
        Failure::failed(format!("{path} on {} can't be used", self.host))
            .why(why)
            .next("name another broker in --broker")
    }

    /// The absolute path for one that the broker was given.
    fn locate(&self, path: &str) -> Result<String, Failure> {
        let absolute = match &self.working_directory {
            Some(directory) if !path.starts_with('/') => format!("{}/{path}", directory.trim_end_matches('/')),
            _ => path.to_owned(),
        };
        let is_usable = absolute.starts_with('/') && is_plain(&absolute, "/._-+@");
        is_usable
            .then_some(absolute)
            .ok_or_else(|| self.unusable(path, "it is not an absolute path of letters, digits and /._-+@"))
    }

    async fn read_file(&self, path: &str) -> Result<Vec<u8>, Failure> {
        self.run(&format!("cat {}", self.locate(path)?), "").await
    }

    /// Whether the folder has a release of Kafka.
    pub(crate) async fn has_release(&self, folder: &str) -> bool {
        let Ok(script) = self.locate(&format!("{folder}/bin/kafka-server-start.sh")) else { return false };
        self.run(&format!("test -x {script}"), "").await.is_ok()
    }

    /// The certificates in one of the broker's stores, as PEM. Its keys stay where they are, unless that is a PEM file too.
    ///
    /// # Errors
    /// The store can't be read, or has no certificate.
    pub(crate) async fn read_certificates(&self, store: &CertificateStore) -> Result<String, Failure> {
        let (name, text) = match store {
            CertificateStore::Inline(text) => ("its file", text.clone().into_bytes()),
            CertificateStore::Pem(path) => (path.as_str(), self.read_file(path).await?),
            CertificateStore::Java { path, password } => {
                // The password goes through the standard input, because other users can see a command line.
                let command = format!("keytool -list -rfc -keystore {}", self.locate(path)?);
                (path.as_str(), self.run(&command, &format!("{}\n", password.expose())).await?)
            }
        };
        Some(select_certificates(&String::from_utf8_lossy(&text)))
            .filter(|it| !it.is_empty())
            .ok_or_else(|| self.unusable(name, "it has no certificate"))
    }

    /// Runs a command there, and returns its output.
    async fn run(&self, command: &str, input: &str) -> Result<Vec<u8>, Failure> {
        let command = format!("{} {command}", self.reach);
        let failed = |why: String| {
            Failure::failed(format!("a command on {} has failed", self.host))
                .why(why)
                .next(format!("make it work without a password, or change --reach: {command}"))
        };
        let running = async {
            let mut shell = Command::new("sh");
            shell
                .args(["-c", &command])
                .kill_on_drop(true)
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .stderr(Stdio::piped());
            let mut child = shell.spawn()?;
            if let Some(mut stdin) = child.stdin.take() {
                // The command may have ended without reading it.
                drop(stdin.write_all(input.as_bytes()).await);
            }
            child.wait_with_output().await
        };
        let output = timeout(DONE_WITHIN, running)
            .await
            .map_err(|_| failed(format!("it took longer than {} s", DONE_WITHIN.as_secs())))?;
        let output = output.map_err(|error| failed(error.to_string()))?;
        if output.status.success() {
            return Ok(output.stdout);
        }
        let said = String::from_utf8_lossy(&output.stderr);
        Err(failed(format!("it ended with {}", output.status)).whys(said.trim().lines().map(str::to_owned)))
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

    #[test]
    fn a_broker_is_found_by_its_class() {
        let processes = "  1 /sbin/init\n 20 grep kafka.Kafka server.properties\n 30 java -cp a.jar kafka.admin.ConfigCommand\n\
            400 /usr/bin/java -cp a.jar kafka.Kafka config/server.properties --override a=b\n";
        assert_eq!(find_brokers(processes), [BrokerProcess { pid: 400, config: "config/server.properties" }]);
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
    async fn a_path_in_a_brokers_file_is_never_shell_syntax() {
        let folder = tempfile::tempdir().unwrap();
        let (file, planted) = (folder.path().join("server.properties"), folder.path().join("planted"));
        std::fs::write(&file, "broker.id=4").unwrap();
        let machine = BrokerMachine::read("env HOST={host}", "b1", file.to_str()).await.unwrap();
        assert_eq!(machine.config.get("broker.id"), Some("4"));
        let store = CertificateStore::Pem(format!("/a;touch {}", planted.display()));
        assert!(machine.read_certificates(&store).await.is_err() && !planted.exists());
    }
}
