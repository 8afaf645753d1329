//! Inspects and tests the new image, in a container that runs nothing else.

use checks::{MachineFacts, MachineFault};
use diagnostics::Failure;
use kafka_config::kraft_mode::KafkaRelease;
use metadata_core::foreign_text::ShellCommand;
use metadata_core::shell_command;

use super::{ContainerFiles, begin_script};
use crate::agent::{find_refusal, try_agent};
use crate::hosts::inspection::{add_release, load_classes, validate_config_command};
use crate::machine::{InstalledRelease, RemoteMachine, ScriptOutput};

/// What was found in the new image.
pub struct TriedImage {
    pub(crate) container: RemoteMachine,
    /// The folder of its Kafka.
    pub release: String,
    /// The release of Kafka in the image.
    pub version: KafkaRelease,
    pub(crate) java_version: u32,
    installed: InstalledRelease,
}

impl TriedImage {
    /// # Errors
    /// The container can't be reached, or the image has no Kafka that a cluster can be migrated to.
    pub async fn inspect(container: RemoteMachine, image: &str) -> Result<Self, Failure> {
        let script = begin_script().then(shell_command!("inspect_image"));
        let output = container.run("inspect the new image", &script).await?;
        let installed = InstalledRelease::parse(&output, None);
        let version = installed.version.as_ref().and_then(|version| version.parse().ok());
        match (version, installed.java.as_ref().map(|java| java.version)) {
            (Some(version), Ok(java_version)) => {
                Ok(Self { container, release: output.text("release"), version, java_version, installed })
            }
            _ => Err(Failure::blocked(format!("the image {image} can't be used"))
                .why("it must have Kafka 4 or 3.9 in one folder with bin/kafka-server-start.sh and libs, and a Java for that")
                .next("take apache/kafka, or an image that is built on it")),
        }
    }

    async fn call(&self, purpose: &str, class_path: &str, command: ShellCommand) -> Result<ScriptOutput, Failure> {
        let script = begin_script()
            .with("class_path", class_path)
            .with("release", &self.release)
            .with("java_home", self.installed.java_home());
        self.container.run(purpose, &script.then(command)).await
    }

    /// Checks that the release accepts a broker's new file and loads its classes, and that Java starts with its options.
    ///
    /// # Errors
    /// The container can't be reached.
    pub async fn try_files(&self, files: &ContainerFiles, facts: &mut MachineFacts) -> Result<(), Failure> {
        let variable = |name: &str| files.launch.variables.get(name).map_or("", String::as_str);
        let as_arguments =
            |words: Vec<&str>| words.iter().map(|word| shell_command!(" {}", word)).collect::<ShellCommand>();
        let flags =
            ["KAFKA_JVM_PERFORMANCE_OPTS", "KAFKA_OPTS"].into_iter().flat_map(|name| variable(name).split_whitespace());

        // The files and variables that config providers read are not in this container, so a refusal would prove
        // nothing.
        let has_references = files.settings.get("config.providers").is_some();
        let smoke_test = shell_command!(
            "list_missing{}; try_options{}; {}; {}",
            as_arguments(files.needed_in_image.iter().map(String::as_str).collect()),
            as_arguments(flags.filter(|flag| flag.starts_with("-XX:")).collect()),
            load_classes(&files.classes),
            validate_config_command(&files.settings),
        );
        let output =
            self.call("have the new image read the broker's new file", variable("CLASSPATH"), smoke_test).await?;

        add_release(facts, &self.installed, &output, files.classes.clone());
        if has_references {
            facts.faults.retain(|fault| !matches!(fault, MachineFault::ConfigRefused(_)));
            facts.faults.push(MachineFault::NotChecked("its new file, because that has config.providers".to_owned()));
        }
        for name in output.text("missing").lines() {
            facts.faults.push(MachineFault::Unusable {
                cause: format!("the new image lacks {name}, which its options, its settings or a probe name"),
                remedy:
                    "build an image that has it, or change the container's definition so that it no longer needs it"
                        .to_owned(),
            });
        }

        let mut stores = files.settings.iter().filter(|(key, _)| key.ends_with("store.location"));
        let has_copied_store = stores.any(|(_, path)| files.copies.keys().any(|copy| path.ends_with(copy)));
        if has_copied_store {
            facts.faults.push(MachineFault::LaunchChanges {
                cause: "it will read copies of its certificates, which your renewals don't reach".to_owned(),
                remedy: "before they expire, renew the copies too, or name a mounted store in the new settings"
                    .to_owned(),
            });
        }

        if output.has("refused-options") {
            facts.faults.push(MachineFault::Unusable {
                cause: format!(
                    "Java {} does not start with its options: {}",
                    self.java_version,
                    output.text("refused-options").replace('\n', " ")
                ),
                remedy: "take that option out of the container's definition".to_owned(),
            });
        }
        Ok(())
    }

    /// Why the release does not start with the Java agent, if it does not.
    ///
    /// # Errors
    /// The container can't be reached.
    pub(crate) async fn try_agent(&self) -> Result<Option<String>, Failure> {
        Ok(find_refusal(&self.call("try the Java agent", "", try_agent()).await?))
    }
}
