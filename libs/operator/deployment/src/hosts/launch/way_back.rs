//! Tries the old launch before a broker in KRaft mode is stopped. Its release, its Java, its service or its ZooKeeper
//! may have changed in the weeks since.

use diagnostics::{Acceptance, Code, Failure};
use launch::{JavaProcess, ServiceUnit, UnitLine};
use metadata_core::foreign_text::ShellCommand;
use metadata_core::shell_command;
use rollout::broker_file::ConfigFile;

use super::smoke_test::{SmokeTestOutcome, try_launch};
use crate::hosts::BrokerHost;
use crate::zookeeper_probe::ReturningBroker;

impl BrokerHost<'_> {
    /// Returns why ZooKeeper would not serve the broker with its `old_file`, or `None` if it would. A broker that is down
    /// has nothing to lose, so it is not tried.
    ///
    /// # Errors
    /// The machine can't be reached.
    pub(crate) async fn try_own_zookeeper(&self, old_file: &ConfigFile) -> Result<Option<Failure>, Failure> {
        if !self.is_running() || self.file.accept.covers(Code::OldLaunchFails, self.id) {
            return Ok(None);
        }
        let process = &self.read_old_process().await?.unwrap_or_default();
        let broker = ReturningBroker { id: self.id, cluster: &self.file.cluster, settings: old_file.parse()?, process };
        broker.try_zookeeper(&self.found, self.release.java_home()).await
    }

    /// Runs the smoke test of the old launch. Returns why the broker would not start, or `None` if it would.
    ///
    /// # Errors
    /// The machine can't be reached.
    pub(crate) async fn try_old_launch(&self, old: &JavaProcess) -> Result<Option<Failure>, Failure> {
        if self.file.accept.covers(Code::OldLaunchFails, self.id) {
            return Ok(None);
        }

        let (variables, start) = choose_commands(old, self.unit.as_ref());
        let mut sandbox = self.unit.as_ref().map(|unit| unit.list_sandbox_lines()).unwrap_or_default();
        sandbox.push(UnitLine::new("User", &old.context.user));
        let script = self.begin_smoke_test(&sandbox).then(try_launch(old, &variables.to_string(), &start));
        let report = self.found.machine.run("try the broker's old launch", &script).await?;

        let why = match SmokeTestOutcome::of(&report, old) {
            // Confluent Platform 8 is Kafka 4.
            SmokeTestOutcome::Launched(version) if version.starts_with(['4', '8']) => {
                format!("it starts release {version} now, which can't use ZooKeeper")
            }
            SmokeTestOutcome::Launched(_) | SmokeTestOutcome::PortInUse => return Ok(None),
            SmokeTestOutcome::Failed(why) => why,
        };
        Ok(Some(
            Failure::failed(format!("the smoke test of broker {}'s old launch failed", self.id))
                .why(why)
                .with_code(Acceptance::new(Code::OldLaunchFails, self.id))
                .next(format!("on {} put its old release, its Java and its service back as they were, then run the same command again", self.host()))
                .next(format!(
                    "if you are sure that it starts, go on with {}",
                    rollout::wording::format_accept_flag(Code::OldLaunchFails, [self.id])
                )),
        ))
    }
}

/// The commands that prepare and start the smoke test. If the service calls Kafka's start script, the test calls it
/// too. Any other script might start a real broker, so the `old` command line is replayed instead.
fn choose_commands(old: &JavaProcess, unit: Option<&ServiceUnit>) -> (ShellCommand, ShellCommand) {
    let (mut variables, mut start) = replay_command_line(old);
    if let Some(script) = unit.and_then(|unit| unit.find_start_script()) {
        // A script that chooses its own Java or goes into the background would escape the smoke test.
        let escapes = shell_command!(
            "{{ echo \"$EXTRA_ARGS\" | grep -q daemon || grep -qsE '^[^#]*JAVA_HOME=|^ *([.]|source) |^(exec|EXTRA_ARGS).*-daemon' {0} \"$(dirname {0})\"/kafka-run-class*; }}",
            script
        );
        variables = shell_command!(
            "if {}; then {}; set -- {}; else set -- {} trial --version; fi",
            escapes,
            variables,
            start,
            script
        );
        start = shell_command!("\"$@\"");
    } else if let Some(program) = unit
        .map(|unit| unit.start_program())
        .filter(|program| program.starts_with('/') && !program.contains(['$', '%']))
    {
        // The service's own program is not run, so the test only checks that it still exists.
        variables = shell_command!("! LC_ALL=C ls {} 2>&1 | grep 'No such' || exit; {}", program, variables);
    }
    (variables, start)
}

/// The commands that prepare a shell as the process had it, and the one that starts Java.
fn replay_command_line(old: &JavaProcess) -> (ShellCommand, ShellCommand) {
    let home = old.words.first().and_then(|java| java.strip_suffix("/bin/java")).unwrap_or_default();
    let needed = old
        .context
        .environment
        .iter()
        .filter(|(name, _)| ["PATH", "CLASSPATH", "LD_LIBRARY_PATH"].contains(&name.as_str()));
    let variables: ShellCommand = needed.map(|(name, value)| shell_command!(" {}={}", name, value)).collect();
    let arguments: ShellCommand = old
        .words
        .iter()
        .skip(1)
        .take_while(|word| *word != "kafka.Kafka")
        .map(|word| shell_command!(" {}", word))
        .collect();
    (
        shell_command!("cd {} 2>/dev/null; export JAVA_HOME={}{}", old.context.directory, home, variables),
        shell_command!("\"$trial/bin/java\"{} kafka.Kafka trial --version", arguments),
    )
}
