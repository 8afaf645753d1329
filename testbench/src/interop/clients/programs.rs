//! The programs in `testbench/python/clients.py` and `testbench/go`, which use a cluster with one of four libraries.

use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use cluster::{ScenarioRun, TestCluster};
use diagnostics::Failure;
use testbed::kafka::packages::{FRANZ_GO_VERSION, LIBRDKAFKA, PythonPackage, run_go};
use testbed::kafka::tail;
use tokio::process::Command;
use tokio::sync::OnceCell;
use tokio::time::timeout;

/// The releases that most installations from before Kafka 4 have.
const KAFKA_PYTHON: PythonPackage = PythonPackage::old("kafka-python==2.0.2");
const SARAMA: &str = "github.com/Shopify/sarama@v1.30.0";

/// Each program gives up on a topic within half a minute, and few topics take that long.
const RUN_MAX: Duration = Duration::from_secs(600);

pub(super) struct ClientPrograms<'a> {
    run: &'a ScenarioRun,
    bootstrap: String,
    /// It is compiled when it is first needed.
    go_program: OnceCell<PathBuf>,
}

impl<'a> ClientPrograms<'a> {
    pub(super) fn new(cluster: &TestCluster<'a>) -> Self {
        Self { run: cluster.run, bootstrap: cluster.bootstrap(), go_program: OnceCell::new() }
    }

    async fn compile_go_program(&self) -> Result<PathBuf, Failure> {
        let folder = self.run.lab.create_folder("go-clients")?;
        let source = folder.join("main.go");
        std::fs::write(&source, include_str!("../../../go/main.go")).map_err(Failure::unwritten(&source))?;
        let franz_go = format!("github.com/twmb/franz-go@{FRANZ_GO_VERSION}");
        for arguments in [&["mod", "init", "clients"][..], &["get", SARAMA, &franz_go], &["build", "-mod=mod"]] {
            run_go(&folder, arguments).await?;
        }
        Ok(folder.join("clients"))
    }

    /// Has one process of a client act on each topic in turn, and returns its error for each, if any. `client` is a
    /// library, perhaps with the version of Kafka that it is set to, as in `sarama@2.1.0`.
    pub(super) async fn act(
        &self,
        client: &str,
        action: &str,
        topics: &[String],
    ) -> Result<Vec<Option<String>>, Failure> {
        let mut command = if client.starts_with("sarama") || client == "franz-go" {
            Command::new(self.go_program.get_or_try_init(|| self.compile_go_program()).await?)
        } else {
            let package = if client.starts_with("kafka-python") { KAFKA_PYTHON } else { LIBRDKAFKA };
            let mut python = self.run.prepare_python(package).await?;
            python.args(["-c", include_str!("../../../python/clients.py")]);
            python
        };
        command
            .args([client, action, &self.bootstrap])
            .args(topics)
            .current_dir(&self.run.folder)
            .stdin(Stdio::null())
            .kill_on_drop(true);
        let broken = |why: String| Failure::failed(format!("{client} did not get through `{action}`")).why(why);
        let output = timeout(RUN_MAX, command.output()).await.map_err(|_| broken("it hangs".to_owned()))?;
        let output = output.map_err(|error| broken(error.to_string()))?;
        let printed = String::from_utf8_lossy(&output.stdout);
        let error_of = |topic: &String| {
            let result = printed.lines().find_map(|line| line.strip_prefix(topic.as_str())?.strip_prefix(' '));
            let result = result.ok_or_else(|| broken(tail(&String::from_utf8_lossy(&output.stderr), 5)))?;
            Ok((result != "ok").then(|| result.to_owned()))
        };
        topics.iter().map(error_of).collect()
    }

    /// The same for the topic `clients`.
    pub(super) async fn act_once(&self, client: &str, action: &str) -> Result<Option<String>, Failure> {
        Ok(self.act(client, action, &["clients".to_owned()]).await?.pop().flatten())
    }
}
