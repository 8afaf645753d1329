//! The programs in `testbench/go/admin`, `python/admin.py` and `javascript/admin.js`, and Kafka's own tool for topics.
//! Each runs behind the firewall.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::net::TcpListener;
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

use super::firewall::ClientFirewall;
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
    firewall: ClientFirewall,
    /// A closed port at which something listens, to show that the firewall works.
    decoy: TcpListener,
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
        let firewall = ClientFirewall::raise(run, &brokers.list_clients_ports()?).await?;
        let decoy = TcpListener::bind("127.0.0.1:0").map_err(Failure::from_error)?;
        Ok(Self { brokers, firewall, decoy, go_program, java_tools, kerberos_file, round: Cell::new(0) })
    }

    /// Runs a client to its end, and returns the lines that it has printed.
    async fn run_behind_firewall(&self, mut command: Command) -> Result<Vec<String>, Failure> {
        self.firewall.enclose(&mut command);
        command.current_dir(&self.brokers.cluster.run.folder).stdin(Stdio::null()).kill_on_drop(true);
        let output = timeout(STEP_MAX, command.output()).await.map_err(|_| Failure::failed("the client hangs"))?;
        let output = output.map_err(Failure::from_error)?;
        let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        if output.status.success() {
            Ok(stdout.lines().map(str::to_owned).collect())
        } else {
            Err(Failure::failed(format!("{}: {} {}", output.status, tail(&stdout, 3), tail(&stderr, 5))))
        }
    }

    /// Makes one attempt through each of these addresses, which are separated by commas, and returns a line for each.
    pub(super) async fn attempt(
        &self,
        (client, login): (&str, &str),
        bootstraps: &str,
        topic: &str,
    ) -> Result<Vec<String>, Failure> {
        let mut command = match client {
            "librdkafka" => {
                let mut python = self.brokers.cluster.run.prepare_python(LIBRDKAFKA).await?;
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
        command.args([client, login, bootstraps, topic]);
        let lines = self.run_behind_firewall(command).await?;
        if lines.len() == bootstraps.split(',').count() {
            Ok(lines)
        } else {
            Err(Failure::failed(format!("{client} did not get through its attempts: {lines:?}")))
        }
    }

    async fn attempt_through_each_broker(&self, client: (&str, &str), topic: &str) -> Result<Vec<String>, Failure> {
        let listener = if client.1 == "mtls" { MTLS_LISTENER } else { SASL_LISTENER };
        self.attempt(client, &self.brokers.cluster.bootstrap_at(listener), topic).await
    }

    /// librdkafka's packages for Python lack Kerberos.
    async fn create_with_kerberos(&self, topic: &str) -> Result<Vec<String>, Failure> {
        let bootstrap = self.brokers.cluster.bootstrap_at(KERBEROS_LISTENER);
        let mut java = Command::new(self.java_tools.java());
        java.args(self.java_tools.arguments(KafkaProgram::Topics, &["-Xmx256m"])?);
        java.args(["--bootstrap-server", bootstrap.as_str(), "--create", "--topic", topic]);
        java.arg("--command-config").arg(&self.kerberos_file);
        self.run_behind_firewall(java).await
    }

    /// Checks that no client has tried a closed port so far. A library may hide that from its user, and try another node.
    pub(super) async fn check_firewall(&self) -> Result<(), Failure> {
        let run = self.brokers.cluster.run;
        let tried = self.firewall.list_refused_ports(run)?;
        run.check("no client has tried a closed port", tried.is_empty(), format_args!("exceptions: {tried:?}"));

        let decoy = self.decoy.local_addr().map_err(Failure::from_error)?;
        let line = self.attempt(("find-controller", "scram"), &decoy.to_string(), "orders").await?.concat();
        let noted = &self.firewall.list_refused_ports(run)? - &tried;
        let is_refused = line.starts_with("unavailable") && noted == BTreeSet::from([u64::from(decoy.port())]);
        run.check("the firewall refuses and notes such an attempt", is_refused, format_args!("{noted:?}, {line}"));
        Ok(())
    }

    /// Checks that every client succeeds through every broker, and that no other node is shown to them.
    pub(super) async fn check_all(&self, stage: &str) -> Result<(), Failure> {
        let prefix = format!("{TOPIC_PREFIX}{}", self.round.replace(self.round.get() + 1));
        let topics = CLIENTS.map(|(client, login)| format!("{prefix}-{client}-{login}"));
        let of_java = format!("{prefix}-java");
        let attempts =
            CLIENTS.into_iter().zip(&topics).map(|(client, topic)| self.attempt_through_each_broker(client, topic));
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
