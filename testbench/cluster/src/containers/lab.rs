//! The lab for containers, for one scenario.

use std::process::Stdio;

use diagnostics::Failure;
use metadata_core::shell_command;
use testbed::kafka::TestedRelease;
use testbed::repository_root;
use tokio::process::Command;
use zk_servers::find_target_folder;

use crate::command::ask_for_json;
use crate::{CommandOutput, RunningCommand, STEP_MAX, ScenarioRun, holds_within};

/// The image that brokers get.
pub const NEW_IMAGE: &str = "lab/kafka:4.4.0";

/// It is taken down when this is dropped.
pub struct ContainerLab<'a> {
    /// The scenario, in whose folder the operator works.
    pub run: &'a ScenarioRun,
    /// The operator's PATH.
    pub(super) path: String,
}

/// The beginning of a command line that calls the script.
fn name_script() -> String {
    let script = repository_root().join("testbench/containers.sh");
    shell_command!("CARGO_TARGET_DIR={} {}", find_target_folder(), script).to_string()
}

impl<'a> ContainerLab<'a> {
    /// `words` follow `containers.sh up`. The operator gets zk2kraft without its symbols, because it is copied into pods.
    /// Its calls of kubectl have only the Role that we ship.
    pub async fn start(run: &'a ScenarioRun, words: &str) -> Result<Self, Failure> {
        for release in [TestedRelease::V2_8, TestedRelease::V3_9, TestedRelease::V4] {
            run.lab.install_kafka(release).await?;
        }
        run.step("the lab starts");
        let mut lab = Self { run, path: std::env::var("PATH").unwrap_or_default() };
        let up = format!(
            "{} up {words} && mkdir bin && install --strip {} bin/program && \
             echo 'LAB_USER=migration exec \"${{0%/*}}/program\" \"$@\"' | install /dev/stdin bin/zk2kraft",
            name_script(),
            run.lab.program().display()
        );
        let programs = lab.require(&up).await?.text.lines().last().unwrap_or_default().to_owned();
        lab.path = format!("{}/bin:{programs}:{}", run.folder.display(), lab.path);
        Ok(lab)
    }

    pub(super) fn spawn(&self, line: &str) -> Result<RunningCommand<'a>, Failure> {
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
        RunningCommand::start(self.run, line.to_owned(), shell)
    }

    /// Runs a line of shell in the operator's folder. `$FILES` is the folder with the manifests.
    pub async fn attempt(&self, line: &str) -> Result<CommandOutput, Failure> {
        self.spawn(line)?.finish().await
    }

    /// The same for one without whose success the scenario can't go on.
    pub async fn require(&self, line: &str) -> Result<CommandOutput, Failure> {
        if line.starts_with("zk2kraft") {
            self.run.step(line);
        }
        self.attempt(line).await?.require_success(line)
    }

    /// Its output.
    pub async fn read(&self, line: &str) -> Result<String, Failure> {
        Ok(self.require(line).await?.text.trim().to_owned())
    }

    /// Repeats a line until it succeeds.
    pub async fn wait_for(&self, line: &str) -> Result<(), Failure> {
        let line = format!("{{ {line}; }} || {{ sleep 2; false; }}");
        if holds_within(STEP_MAX, async || self.attempt(&line).await.is_ok_and(|output| output.succeeded())).await {
            Ok(())
        } else {
            self.require(&line).await.map(drop)
        }
    }

    /// Writes a company's authority, `ca.pem`, and the stores of brokers with these names into the folder `stores`.
    pub async fn make_stores(&self, names: &[&str]) -> Result<(), Failure> {
        let names = Vec::from_iter(names.iter().map(|name| format!("DNS:{name}"))).join(",");
        let making = format!(
            "mkdir stores; openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=authority -keyout ca.key -out ca.pem
            openssl req -newkey rsa:2048 -nodes -subj /CN=kafka -addext 'subjectAltName={names}' -keyout kafka.key |
                openssl x509 -req -CA ca.pem -CAkey ca.key -copy_extensions copy -out kafka.crt
            openssl pkcs12 -export -in kafka.crt -inkey kafka.key -passout pass:store-secret -out stores/keystore.p12
            keytool -importcert -noprompt -file ca.pem -keystore stores/truststore.jks -storetype JKS -storepass store-secret"
        );
        self.require(&making).await.map(drop)
    }

    /// Puts Prometheus, its alerts and the JMX exporter into the operator's folder.
    pub(super) async fn fetch_monitoring(&self) -> Result<(), Failure> {
        let target = find_target_folder();
        let base = target.join("lab/base");
        let copying = shell_command!(
            "CARGO_TARGET_DIR={0} $FILES/../lab.sh add-monitoring; cp {1}/usr/bin/prom{{etheus,tool}} {1}/srv/lab/kafka-alerts.yml .; \
             cp {1}/srv/lab/jmx_prometheus_javaagent-0.12.0.jar exporter.jar; echo hostPort: localhost:5555 | cat {1}/srv/lab/exporter.yml - >exporter.yml",
            target,
            base
        );
        self.require(&copying).await.map(drop)
    }

    /// Runs a line of shell on the node, in the operator's folder, and returns its output. It can reach the pods from there.
    pub async fn read_on_node(&self, line: &str) -> Result<String, Failure> {
        self.read(&format!("{} run sh -c {}", name_script(), shell_command!("{}", line))).await
    }

    /// Checks that a line that ends with a command of zk2kraft is refused, for a reason with this code.
    pub async fn check_refusal(&self, line: &str, code: impl std::fmt::Display) -> Result<(), Failure> {
        let output = self.attempt(&ask_for_json(line)).await?;
        self.run.check(&format!("`{line}` is refused with {code}"), output.was_refused_with(&code), output);
        Ok(())
    }
}

impl Drop for ContainerLab<'_> {
    fn drop(&mut self) {
        let script = name_script();
        let logs = "tail -vn 300 /var/log/pods/streaming*/*/*.log; docker ps --all --quiet | xargs -r -n 1 docker logs --tail 300";
        _ = self.run.run_shell(&format!("{script} run sh -c '{logs}' >containers.log 2>&1; {script} down"));
    }
}
