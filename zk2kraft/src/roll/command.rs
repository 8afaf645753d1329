//! The operator's own commands, which read a broker's configuration and restart the broker.

use std::io;
use std::process::Stdio;
use std::time::Duration;

use controller::failure::Failure;
use controller::roll::BeforeRestart;
use kafka_config::{BrokerConfig, Properties};
use metadata_core::id::NodeId;
use tokio::io::AsyncWriteExt as _;
use tokio::time::timeout;

use crate::machine::{detached_shell, is_plain};

/// How long it may take to read a configuration. A command that asks for a password would wait for ever.
const READ_WITHIN: Duration = Duration::from_secs(60);

/// The last line of a new configuration. Without it a connection has broken, and the rest is missing.
const END: &str = "# end of the configuration";

/// What a command may name: `{broker}`, `{host}` and `{rack}`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Target {
    pub(crate) id: NodeId,
    host: Option<String>,
    rack: Option<String>,
}

impl Target {
    pub(crate) fn new(id: NodeId, before: &BeforeRestart) -> Self {
        Self { id, host: before.host.clone(), rack: before.rack.clone() }
    }

    /// The command for this broker.
    ///
    /// # Errors
    /// It names something that is not known of the broker, or that a shell would not take as a word.
    pub(super) fn insert(&self, command: &str) -> Result<String, Failure> {
        let values =
            [("{broker}", Some(self.id.to_string())), ("{host}", self.host.clone()), ("{rack}", self.rack.clone())];
        let mut inserted = command.to_owned();
        for (name, value) in values.into_iter().filter(|(name, _)| command.contains(name)) {
            let value = value.filter(|value| is_plain(value, "._-:")).ok_or_else(|| {
                Failure::failed(format!("{name} can't be used for broker {}", self.id))
                    .why("ZooKeeper has no such value of this broker, or one that a shell would not take as one word")
                    .next("use {broker} in the command, and have a script find the rest")
            })?;
            inserted = inserted.replace(name, &value);
        }
        Ok(inserted)
    }

    /// Reads the broker's present configuration from what `command` prints.
    ///
    /// # Errors
    /// The command fails, takes too long, or does not print the configuration of this broker.
    pub(crate) async fn read_config(&self, command: &str) -> Result<BrokerConfig, Failure> {
        let command = self.insert(command)?;
        let failed = |why: String| {
            Failure::failed(format!("the configuration of broker {} can't be read", self.id))
                .why(why)
                .next(format!("make this command print it: {command}"))
        };
        let running = detached_shell(&command).stdin(Stdio::null()).kill_on_drop(true).output();
        let output = timeout(READ_WITHIN, running)
            .await
            .map_err(|_| {
                failed(format!("the command took longer than {} s: does it ask for a password?", READ_WITHIN.as_secs()))
            })?
            .map_err(|error| failed(error.to_string()))?;
        if !output.status.success() {
            let said = String::from_utf8_lossy(&output.stderr).trim().to_owned();
            return Err(
                failed(format!("the command ended with {}", output.status)).whys(said.lines().map(str::to_owned))
            );
        }
        let written = Properties::from_latin1(&output.stdout).map_err(|error| failed(error.to_string()))?;
        let config = BrokerConfig::from(written);
        match config.id() {
            Some(id) if id != self.id => Err(failed(format!("the command printed the configuration of broker {id}"))),
            None if config.all().next().is_none() => Err(failed("the command printed no settings".to_owned())),
            _ => Ok(config),
        }
    }

    /// Restarts the broker: runs `command` with the new configuration as its standard input, which ends with [`END`].
    /// What it prints goes to our stderr.
    ///
    /// The command is never killed, because a restart that ends half-way leaves a broker down.
    ///
    /// # Errors
    /// The command can't be run, or fails.
    pub(crate) async fn restart(&self, command: &str, new: &Properties) -> Result<(), Failure> {
        let command = self.insert(command)?;
        let failed = |why: String| {
            Failure::failed(format!("broker {} was not restarted", self.id))
                .why(why)
                .next(format!("find out whether the broker runs, and why this command failed: {command}"))
                .next("then run the same `step roll` again: it goes on with this broker")
        };
        let run = async {
            let mut child = detached_shell(&command).stdin(Stdio::piped()).stdout(io::stderr()).spawn()?;
            if let Some(mut input) = child.stdin.take() {
                match input.write_all(format!("{}{END}\n", new.text()).as_bytes()).await {
                    // A command need not read the configuration.
                    Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {}
                    written => written?,
                }
            }
            child.wait().await
        };
        let status = run.await.map_err(|error| failed(error.to_string()))?;
        if status.success() { Ok(()) } else { Err(failed(format!("the command ended with {status}"))) }
    }
}

#[cfg(test)]
mod on_files {
    use super::*;

    fn target(host: &str) -> Target {
        Target { id: NodeId(7), host: Some(host.to_owned()), rack: None }
    }

    #[test]
    fn a_command_names_the_broker_by_words_only() {
        let rows = [
            ("b7.example", "ssh {host} x {broker}", Some("ssh b7.example x 7")),
            ("::1", "ssh {host}", Some("ssh ::1")),
            ("b7", "x {rack}", None),
            ("b7; rm -r /", "ssh {host}", None),
            ("-oProxyCommand=x", "ssh {host}", None),
            ("b7; rm -r /", "x {broker}", Some("x 7")),
        ];
        for (host, command, expected) in rows {
            assert_eq!(target(host).insert(command).ok().as_deref(), expected, "{host} {command}");
        }
    }

    #[tokio::test]
    async fn only_the_configuration_of_this_broker_will_do() {
        for (command, expected) in [
            ("printf 'broker.id={broker}\\nlog.dirs=/a'", ""),
            ("echo log.dirs=/generated", ""),
            ("echo broker.id=8", "the command printed the configuration of broker 8"),
            ("true", "the command printed no settings"),
            ("echo why >&2; exit 3", "the command ended with exit status: 3; why"),
        ] {
            let read = target("b7").read_config(command).await;
            let why = read.err().map(|failure| failure.reasons().join("; ")).unwrap_or_default();
            assert_eq!(why, expected, "{command}");
        }
    }

    #[tokio::test]
    async fn a_restart_gets_the_new_configuration_and_must_succeed() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("7.properties");
        let new = Properties::new().with("node.id", 7);
        let command = format!("cat > {}/{{broker}}.properties", folder.path().display());
        target("b7").restart(&command, &new).await.unwrap();
        assert_eq!(std::fs::read_to_string(file).unwrap(), format!("{}# end of the configuration\n", new.text()));
        target("b7").restart("true", &new).await.unwrap();
        let failure = target("b7").restart("exit 5", &new).await.unwrap_err();
        assert_eq!(failure.reasons(), ["the command ended with exit status: 5"]);
    }
}
