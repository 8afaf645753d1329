//! The operator's own commands, which read a broker's configuration and restart the broker.

use std::io;
use std::process::Stdio;
use std::time::Duration;

use controller::failure::Failure;
use kafka_config::{BrokerConfig, Properties};
use metadata_core::id::NodeId;
use tokio::io::AsyncWriteExt as _;
use tokio::time::timeout;

use crate::machine::detached_shell;

/// How long it may take to read a configuration. A command that asks for a password would wait for ever.
const READ_WITHIN: Duration = Duration::from_secs(60);

/// The last line of a new configuration. Without it a connection has broken, and the rest is missing.
const END: &str = "# end of the configuration";

/// The operator's two commands for one broker.
pub(super) struct BrokerCommands {
    id: NodeId,
    config: String,
    restart: String,
}

impl BrokerCommands {
    /// `{broker}` in a command stands for the id. Nothing else of a registration is inserted, because a client of ZooKeeper
    /// would then choose the machine that gets the new configuration, with its passwords.
    pub(super) fn new(id: NodeId, config: &str, restart: &str) -> Self {
        let [config, restart] = [config, restart].map(|command| command.replace("{broker}", &id.to_string()));
        Self { id, config, restart }
    }

    /// Reads the broker's present configuration from what the first command prints.
    ///
    /// # Errors
    /// The command fails, takes too long, or does not print the configuration of this broker.
    pub(super) async fn read_config(&self) -> Result<BrokerConfig, Failure> {
        let command = &self.config;
        let failed = |why: String| {
            Failure::failed(format!("the configuration of broker {} can't be read", self.id))
                .why(why)
                .next(format!("make this command print it: {command}"))
        };
        let running = detached_shell(command).stdin(Stdio::null()).kill_on_drop(true).output();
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

    /// Restarts the broker: runs the second command with the new configuration as its standard input, which ends with [`END`].
    /// What it prints goes to our stderr.
    ///
    /// The command is never killed, because a restart that ends half-way leaves a broker down.
    ///
    /// # Errors
    /// The command can't be run, or fails.
    pub(super) async fn restart(&self, new: &Properties) -> Result<(), Failure> {
        let command = &self.restart;
        let failed = |why: String| {
            Failure::failed(format!("broker {} was not restarted", self.id))
                .why(why)
                .next(format!("find out whether the broker runs, and why this command failed: {command}"))
                .next("then run the same `step roll` again: it goes on with this broker")
        };
        let run = async {
            let mut child = detached_shell(command).stdin(Stdio::piped()).stdout(io::stderr()).spawn()?;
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

    fn commands(command: &str) -> BrokerCommands {
        BrokerCommands::new(NodeId(7), command, command)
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
            let read = commands(command).read_config().await;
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
        commands(&command).restart(&new).await.unwrap();
        assert_eq!(std::fs::read_to_string(file).unwrap(), format!("{}# end of the configuration\n", new.text()));
        commands("true").restart(&new).await.unwrap();
        let failure = commands("exit 5").restart(&new).await.unwrap_err();
        assert_eq!(failure.reasons(), ["the command ended with exit status: 5"]);
    }
}
