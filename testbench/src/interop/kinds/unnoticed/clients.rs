//! The programs in `testbench/go/admin`, `python/admin.py` and `javascript/admin.js`, and Kafka's own tool for topics.

use std::cell::Cell;
use std::path::PathBuf;
use std::process::Stdio;

use cluster::{SASL_LISTENER, STEP_MAX};
use diagnostics::Failure;
use futures::future::join_all;
use testbed::kafka::packages::{KAFKAJS, LIBRDKAFKA, run_go};
use testbed::kafka::{KafkaInstallation, KafkaProgram, TestedRelease, tail};
use testbed::repository_root;
use tokio::process::Command;
use tokio::time::timeout;

use super::secured::{KERBEROS_LISTENER, MTLS_LISTENER, SecuredBrokers, TOPIC_PREFIX};
use crate::interop::issuer::WORKER;

/// The line of an attempt that has succeeded.
pub(super) const OK: &str = "ok";

/// Each client, and its login.
const CLIENTS: [(&str, &str); 11] = [
    ("terraform", "scram"),
    ("terraform", "mtls"),
    ("kafka-go", "scram"),
    ("kafka-go", "mtls"),
    ("librdkafka", "scram"),
    ("librdkafka", "mtls"),
    ("kafkajs", "scram"),
    ("kafkajs", "mtls"),
    ("canary", "scram"),
    ("scaler", "scram"),
    ("old-login", "scram"),
];

pub(super) struct AdminClients<'a> {
    pub(super) brokers: &'a SecuredBrokers<'a>,
    go_program: PathBuf,
    java_tools: KafkaInstallation,
    /// The settings of these tools.
    kerberos_file: PathBuf,
    /// The number in the name of the next topics.
    round: Cell<u32>,
}

impl<'a> AdminClients<'a> {
    /// Fetches and compiles them.
    pub(super) async fn prepare(brokers: &'a SecuredBrokers<'a>) -> Result<Self, Failure> {
        let run = brokers.cluster.run;
        let go_program = run.folder.join("admin");
        let output = go_program.display().to_string();
        run_go(&repository_root().join("testbench/go/admin"), &["build", "-buildvcs=false", "-o", &output]).await?;
        run.run_shell(&format!("npm install --no-audit --no-fund --prefix . {KAFKAJS}"))?;
        run.prepare_python(LIBRDKAFKA).await?;

        let kerberos_file = run.folder.join("kerberos.properties");
        let login = brokers.kdc.client(WORKER).with("security.protocol", "SASL_PLAINTEXT");
        login.with("sasl.mechanism", "GSSAPI").write(&kerberos_file).map_err(Failure::unwritten(&kerberos_file))?;
        let java_tools = run.lab.install_kafka(TestedRelease::V3_9).await?.with_options(&[brokers.kdc.java_option()]);
        Ok(Self { brokers, go_program, java_tools, kerberos_file, round: Cell::new(0) })
    }

    /// Makes one attempt through each of these brokers, and returns a line for each.
    pub(super) async fn attempt(
        &self,
        (client, login): (&str, &str),
        through: &[usize],
        topic: &str,
    ) -> Result<Vec<String>, Failure> {
        let cluster = &self.brokers.cluster;
        let listener = if login == "mtls" { MTLS_LISTENER } else { SASL_LISTENER };
        let bootstraps = Vec::from_iter(through.iter().filter_map(|id| cluster.brokers[*id].address_at(listener)));
        let mut command = match client {
            "librdkafka" => {
                let mut python = cluster.run.prepare_python(LIBRDKAFKA).await?;
                python.args(["-c", include_str!("../../../../python/admin.py")]);
                python
            }
            "kafkajs" => {
                let mut node = Command::new("node");
                node.args(["-e", include_str!("../../../../javascript/admin.js"), "--", "-"]);
                node
            }
            _ => Command::new(&self.go_program),
        };
        command.args([client, login, &cluster.bootstrap_at(listener), &bootstraps.join(","), topic]);
        command.current_dir(&cluster.run.folder).stdin(Stdio::null()).kill_on_drop(true);

        let broken = |why: String| Failure::failed(format!("{client} did not get through its attempts: {why}"));
        let output = timeout(STEP_MAX, command.output()).await.map_err(|_| broken("it hangs".to_owned()))?;
        let output = output.map_err(|error| broken(error.to_string()))?;
        let lines = Vec::from_iter(String::from_utf8_lossy(&output.stdout).lines().map(str::to_owned));
        if lines.len() == through.len() {
            Ok(lines)
        } else {
            Err(broken(tail(&String::from_utf8_lossy(&output.stderr), 5)))
        }
    }

    /// librdkafka's packages for Python lack Kerberos.
    async fn create_with_kerberos(&self, topic: &str) -> Result<String, Failure> {
        let bootstrap = self.brokers.cluster.bootstrap_at(KERBEROS_LISTENER);
        let file = self.kerberos_file.display().to_string();
        let arguments = ["--bootstrap-server", &bootstrap, "--command-config", &file, "--create", "--topic", topic];
        self.java_tools.run(KafkaProgram::Topics, &arguments, "").await
    }

    /// Checks that every client succeeds through every broker, and that no other node is shown to them.
    pub(super) async fn check_all(&self, stage: &str) -> Result<(), Failure> {
        let prefix = format!("{TOPIC_PREFIX}{}", self.round.replace(self.round.get() + 1));
        let topics = CLIENTS.map(|(client, login)| format!("{prefix}-{client}-{login}"));
        let of_java = format!("{prefix}-java");
        let attempts = CLIENTS.into_iter().zip(&topics).map(|(client, topic)| self.attempt(client, &[0, 1, 2], topic));
        let (ends, with_kerberos) = tokio::join!(join_all(attempts), self.create_with_kerberos(&of_java));

        let mut failures = Vec::from_iter(with_kerberos.err().map(|failure| format!("Java with Kerberos: {failure}")));
        for ((client, login), lines) in CLIENTS.into_iter().zip(ends) {
            let lines = lines.unwrap_or_else(|failure| vec![failure.to_string()]);
            failures.extend(lines.iter().filter(|line| *line != OK).map(|line| format!("{client}, {login}: {line}")));
        }
        let promise = format!("{stage}: every attempt of every client succeeds");
        self.brokers.cluster.run.check(&promise, failures.is_empty(), format_args!("failures: {failures:?}"));
        self.brokers.check_only_brokers_are_shown(stage).await
    }
}
