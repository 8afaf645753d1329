//! The lab for containers, for one scenario.

use std::path::PathBuf;
use std::process::Stdio;

use cluster::{CommandOutput, RunningCommand, STEP_MAX, ScenarioRun, holds_within};
use controller::failure::Failure;
use testbed::kafka::TestedRelease;
use testbed::repository_root;
use tokio::process::Command;

/// The image that brokers get.
pub(super) const NEW_IMAGE: &str = "lab/kafka:4.4.0";

/// It is taken down when this is dropped.
pub(super) struct ContainerLab<'a> {
    pub(super) run: &'a ScenarioRun,
    /// The operator's PATH.
    path: String,
}

fn locate_script() -> PathBuf {
    repository_root().join("testbench/containers.sh")
}

impl<'a> ContainerLab<'a> {
    /// `words` follow `containers.sh up`. The operator gets zk2kraft without its symbols, because it is copied into pods.
    pub(super) async fn start(run: &'a ScenarioRun, words: &str) -> Result<Self, Failure> {
        for release in [TestedRelease::V2_8, TestedRelease::V3_9, TestedRelease::V4] {
            run.lab.install_kafka(release).await?;
        }
        run.step("the lab starts");
        let mut lab = Self { run, path: std::env::var("PATH").unwrap_or_default() };
        let up = format!(
            "{} up {words} && mkdir bin && install --strip {} bin/zk2kraft",
            locate_script().display(),
            run.program.display()
        );
        let programs = lab.require(&up).await?.text.lines().last().unwrap_or_default().to_owned();
        lab.path = format!("{}/bin:{programs}:{}", run.folder.display(), lab.path);
        Ok(lab)
    }

    /// Runs a line of shell in the operator's folder. `$FILES` is the folder with the manifests.
    pub(super) async fn attempt(&self, line: &str) -> Result<CommandOutput, Failure> {
        let mut shell = Command::new("bash");
        shell
            .args(["-eo", "pipefail", "-c", line])
            .current_dir(&self.run.folder)
            .stdin(Stdio::null())
            .kill_on_drop(true);
        shell
            .env("PATH", &self.path)
            .env("FILES", repository_root().join("testbench/containers"))
            .env("HELM_CACHE_HOME", &self.run.folder);
        RunningCommand::start(self.run, line.to_owned(), shell)?.finish().await
    }

    /// The same for one without whose success the scenario can't go on.
    pub(super) async fn require(&self, line: &str) -> Result<CommandOutput, Failure> {
        if line.starts_with("zk2kraft") {
            self.run.step(line);
        }
        self.attempt(line).await?.require_success(line)
    }

    /// Its output.
    pub(super) async fn read(&self, line: &str) -> Result<String, Failure> {
        Ok(self.require(line).await?.text.trim().to_owned())
    }

    /// Repeats a line until it succeeds.
    pub(super) async fn wait_for(&self, line: &str) -> Result<(), Failure> {
        let line = format!("{{ {line}; }} || {{ sleep 2; false; }}");
        match holds_within(STEP_MAX, async || self.attempt(&line).await.is_ok_and(|it| it.succeeded())).await {
            true => Ok(()),
            false => self.require(&line).await.map(drop),
        }
    }

    pub(super) async fn check_refusal(&self, line: &str, text: &str) -> Result<(), Failure> {
        let output = self.attempt(line).await?;
        self.run.check(
            &format!("`{line}` is refused, and names {text}"),
            output.was_refused() && output.text.contains(text),
            output,
        );
        Ok(())
    }
}

impl Drop for ContainerLab<'_> {
    fn drop(&mut self) {
        let script = locate_script().display().to_string();
        let logs = "tail -vn 300 /var/log/pods/streaming*/*/*.log; docker ps --all --quiet | xargs -r -n 1 docker logs --tail 300";
        _ = self.run.run_shell(&format!("{script} run sh -c '{logs}' >containers.log 2>&1; {script} down"));
    }
}
