//! What a broker's machine needs beside releases before 3.5: the Java agent, or a restart into Kafka 3.9 first.

use checks::{MachineFacts, MachineFault};

use kafka_config::kraft_mode::KafkaRelease;
use metadata_core::foreign_text::ShellCommand;
use metadata_core::shell_command;

use super::BrokerHost;
use super::inspection::{add_unloaded_classes, describe_failure, load_classes};
use super::launch::LaunchedRelease;
use crate::agent::{SOURCES, find_reason};
use crate::machine::{ScriptOutput, encode, read_release};
use crate::setup::FILE_NAME;

/// The call that builds the agent in a temporary folder, and reports why if that fails.
pub(super) fn build_agent() -> ShellCommand {
    let [java, build] = SOURCES.map(|(_, text)| encode(text));
    shell_command!("build_agent {} {}", java, build)
}

impl BrokerHost<'_> {
    /// Why the broker could not be started with the agent, by the output of a script that has called [`build_agent`].
    pub(super) fn check_agent(&self, output: &ScriptOutput) -> Option<MachineFault> {
        let why = match &self.file.brokers.agent {
            None => format!("{FILE_NAME} does not allow it, because it lacks brokers.agent"),
            Some(_) if output.has("agent-built") => return None,
            Some(_) => find_reason(&output.text("agent-refused")),
        };
        Some(MachineFault::NoAgent(why))
    }

    /// Looks for whatever would keep the broker from starting with the release in this folder, in ZooKeeper mode.
    pub async fn inspect_interim_release(&self, release: &str) -> Vec<MachineFault> {
        let mut facts = MachineFacts::new(self.host(), Some(self.id));
        let mut upgraded = self.config().written().clone();
        // The upgrade replaces the only one of Kafka's own classes that is gone.
        if upgraded.get("authorizer.class.name").is_some_and(|class| class.trim().starts_with("kafka.security.")) {
            upgraded.remove("authorizer.class.name");
        }
        let launch = match self.derive_launch(LaunchedRelease::Interim(release)).await {
            Ok(launch) => launch,
            Err(failure) => return vec![describe_failure(&failure)],
        };
        let classes = self.list_classes(&upgraded, &mut facts).await;
        let script = self
            .script()
            .with("release", release)
            .with("class_path", launch.as_ref().map_or("", |it| &it.plan.class_path))
            .then(shell_command!("inspect_machine \"$log_dir\"; find_brokers_java"));
        let output = match self.found.machine.run(&script.then(load_classes(&classes))).await {
            Ok(output) => output,
            Err(failure) => return vec![describe_failure(&failure)],
        };
        if !read_release(&output).is_some_and(|it| it.parse().is_ok_and(|it: KafkaRelease| !it.is_4())) {
            let remedy = format!("unpack it there, or correct brokers.interim_release in {FILE_NAME}");
            return vec![MachineFault::Unusable {
                cause: format!("it has no release of Kafka 3.9 in {release}"),
                remedy,
            }];
        }
        let mut faults = Vec::new();
        add_unloaded_classes(&mut faults, &output, classes);
        if let Some(launch) = &launch {
            self.try_launch(launch, &mut faults).await;
        }
        faults
    }
}
