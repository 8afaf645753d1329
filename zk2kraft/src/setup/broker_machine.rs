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

/// The command line of a broker.
#[derive(Debug, PartialEq, Eq)]
struct BrokerProcess<'a> {
    pid: u32,
    config: &'a str,
    jaas: Option<&'a str>,
    overrides: Vec<(&'a str, &'a str)>,
}

/// The brokers in the output of `ps`, which has the id and the arguments of a process on each line.
fn find_brokers(processes: &str) -> Vec<BrokerProcess<'_>> {
    let broker = |line| {
        let words: Vec<_> = str::split_whitespace(line).collect();
        let (java, own) = words.split_at(words.iter().position(|word| *word == MAIN_CLASS)?);
        let overrides =
            own.windows(2).filter(|pair| pair[0] == "--override").filter_map(|pair| pair[1].split_once('='));
        Some(BrokerProcess {
            pid: java.first().filter(|_| java.get(1).is_some_and(|program| program.ends_with("java")))?.parse().ok()?,
            config: own.get(1)?,
            // With a second sign Java reads only that file. It reads the last such option.
            jaas: java
                .iter()
                .rev()
                .find_map(|word| word.strip_prefix(JAAS_OPTION))
                .map(|it| it.trim_start_matches('=').trim_start_matches("file:")),
            overrides: overrides.collect(),
        })
    };
    processes.lines().filter_map(broker).collect()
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
        if let Some(BrokerProcess { pid, .. }) = process {
            let directory = machine.run(&format!("readlink /proc/{pid}/cwd"), "").await;
            machine.working_directory = directory.ok().map(|it| String::from_utf8_lossy(&it).trim().to_owned());
        }
        machine.config_path = machine.locate(path)?;
        let file = Properties::from_latin1(&machine.read_file(path).await?)
            .map_err(|error| machine.unusable(path, &error.to_string()))?;
        let overrides = process.iter().flat_map(|it| &it.overrides);
        machine.config = overrides.fold(file, |file, (key, value)| file.with(key, value)).into();
        if let Some(path) = process.and_then(|it| it.jaas) {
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
    fn a_broker_is_found_by_its_class_with_its_files_and_overrides() {
        let processes = "  1 /sbin/init\n 20 grep kafka.Kafka server.properties\n 30 java -cp a.jar kafka.admin.ConfigCommand\n\
            400 /usr/bin/java -Djava.security.auth.login.config=/old -Djava.security.auth.login.config==/etc/jaas.conf -cp a.jar \
            kafka.Kafka config/server.properties --override broker.rack=r=1\n";
        let expected = BrokerProcess {
            pid: 400,
            config: "config/server.properties",
            jaas: Some("/etc/jaas.conf"),
            overrides: vec![("broker.rack", "r=1")],
        };
        assert_eq!(find_brokers(processes), [expected]);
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
