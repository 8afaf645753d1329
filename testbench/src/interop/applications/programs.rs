//! Applications that run beside a scenario.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Stdio;

use cluster::{ClusterSetup, ScenarioRun, TestCluster, failed, wait_until};
use diagnostics::Failure;
use testbed::kafka::packages::LIBRDKAFKA;
use testbed::kafka::tail;
use tokio::process::{Child, Command};

/// Brokers of which any one can be restarted while groups and transactions go on. Each coordinates some of both.
pub(super) fn with_coordinators(brokers: i32) -> ClusterSetup {
    let count = brokers.to_string();
    ["offsets.topic", "transaction.state.log"]
        .iter()
        .fold(ClusterSetup::brokers(brokers), |setup, topic| {
            let setup = setup.broker_setting(&format!("{topic}.replication.factor"), &count);
            setup.broker_setting(&format!("{topic}.num.partitions"), &count)
        })
        .broker_setting("transaction.state.log.min.isr", "1")
        .broker_setting("group.initial.rebalance.delay.ms", "0")
}

/// A process that is killed when this is dropped. All that it prints is in a file of the run.
pub(super) struct RunningApplication {
    process: Child,
    output: PathBuf,
}

impl RunningApplication {
    pub(super) fn start(run: &ScenarioRun, name: &str, command: &mut Command) -> Result<Self, Failure> {
        Self::start_with_input(run, name, command, Stdio::null())
    }

    pub(super) fn start_with_input(
        run: &ScenarioRun,
        name: &str,
        command: &mut Command,
        input: Stdio,
    ) -> Result<Self, Failure> {
        let output = run.folder.join(format!("{name}.log"));
        let files = File::create(&output).and_then(|file| Ok((file.try_clone()?, file)));
        let (stdout, stderr) = files.map_err(Failure::unwritten(&output))?;
        let command = command.current_dir(&run.folder).stdin(input).stdout(stdout).stderr(stderr);
        let process = command.kill_on_drop(true).spawn().map_err(failed(&format!("{name} does not start")))?;
        Ok(Self { process, output })
    }

    /// Starts an action of `testbench/python/applications.py`.
    pub(super) async fn start_python(
        cluster: &TestCluster<'_>,
        action: &str,
        arguments: &[&str],
    ) -> Result<Self, Failure> {
        let run = cluster.run;
        let mut python = run.prepare_python(LIBRDKAFKA).await?;
        python.args(["-u", "-c", include_str!("../../../python/applications.py"), action, &cluster.bootstrap()]);
        Self::start(run, &[&[action], arguments].concat().join("-"), python.args(arguments))
    }

    pub(super) fn read_output(&self) -> String {
        fs::read_to_string(&self.output).unwrap_or_default()
    }

    /// How many of its lines begin with these words.
    pub(super) fn count_lines(&self, words: &str) -> usize {
        self.read_output().lines().filter(|line| line.starts_with(words)).count()
    }

    /// Waits until it has printed this many more such lines.
    pub(super) async fn wait_for_more(&self, words: &str, count: usize) -> Result<(), Failure> {
        self.wait_for_count(words, self.count_lines(words) + count).await
    }

    /// Waits until it has printed a line that begins with any of these words.
    pub(super) async fn wait_for_any(&self, words: &[&str]) -> Result<(), Failure> {
        let what = format!("{} has one of {words:?}", self.output.display());
        wait_until(&what, async || words.iter().any(|word| self.count_lines(word) > 0))
            .await
            .map_err(|failure| failure.why(tail(&self.read_output(), 5)))
    }

    /// Waits until it has printed this many such lines in all.
    pub(super) async fn wait_for_count(&self, words: &str, wanted: usize) -> Result<(), Failure> {
        let what = format!("{} has {wanted} times {words:?}", self.output.display());
        wait_until(&what, async || self.count_lines(words) >= wanted)
            .await
            .map_err(|failure| failure.why(tail(&self.read_output(), 5)))
    }

    /// Lets it run to its end, and returns its output.
    pub(super) async fn finish(mut self) -> Result<String, Failure> {
        if self.process.wait().await.map_err(Failure::from_error)?.success() {
            Ok(self.read_output())
        } else {
            Err(Failure::failed(format!("{} shows a failure", self.output.display())).why(tail(&self.read_output(), 5)))
        }
    }
}

/// The messages that a `read_committed` consumer gets from a topic, in hexadecimal, sorted, and with their duplicates.
pub(super) async fn read_committed(cluster: &TestCluster<'_>, topic: &str) -> Result<Vec<String>, Failure> {
    let output = RunningApplication::start_python(cluster, "read", &[topic]).await?.finish().await?;
    let mut messages =
        Vec::from_iter(output.lines().filter_map(|line| line.strip_prefix("message ")).map(str::to_owned));
    messages.sort();
    Ok(messages)
}
