//! The restart of a broker with another file, by systemd or by the operator's commands. `switch.sh` has the order of
//! its steps.

use async_trait::async_trait;
use diagnostics::Failure;
use metadata_core::foreign_text::ShellCommand;
use metadata_core::shell_command;
use rollout::port::{PreparedSwitch, SwitchOrder, SwitchOutcome, SwitchTarget};
use tokio::time::Instant;

use super::BrokerHost;
use super::launch::BrokerLaunch;
use super::old_release::build_agent;
use crate::agent::JAR;
use crate::machine::{ShellScript, checksum, encode};
use crate::setup::CommandPlaceholders;

/// A switch whose launch is derived or tried, and whose agent is in place if it needs one.
pub struct BrokerSwitch<'a> {
    host: BrokerHost<'a>,
    order: SwitchOrder,
    launch: Option<BrokerLaunch>,
    /// The folder of the release to which it returns, if that is known.
    old_release: String,
    /// Why the broker would not start on ZooKeeper.
    refusal: Option<Failure>,
}

impl<'a> BrokerSwitch<'a> {
    /// # Errors
    /// The machine can't be reached, no launch can be derived, or the agent can't be built.
    pub async fn prepare(host: BrokerHost<'a>, order: SwitchOrder) -> Result<Self, Failure> {
        let (mut launch, mut old_release, mut refusal) = (None, String::new(), None);
        match order.target {
            SwitchTarget::KraftMode { with_agent, .. } => {
                launch = match host.trial.take().and_then(|trial| trial.launch.clone()) {
                    Some(tried) => Some(tried),
                    None => host.derive_launch(&order.new_file.parse()?).await?,
                };
                if with_agent {
                    let script = host.script().then(shell_command!("find_brokers_java")).then(build_agent());
                    host.found.machine.run(&script.then(shell_command!("install_agent"))).await?;
                }
            }
            SwitchTarget::ZooKeeperMode if let Some(old) = host.read_old_process().await? => {
                old_release = old.release_folder().unwrap_or_default().to_owned();
                if host.is_running() && (host.unit.is_some() || host.file.commands.uses_launcher()) {
                    refusal = host.try_old_launch(&old).await?;
                }
            }
            _ => {}
        }
        Ok(Self { host, order, launch, old_release, refusal })
    }

    fn name_agent_option(&self) -> Option<String> {
        let is_without = matches!(self.order.target, SwitchTarget::KraftMode { with_agent: false, .. });
        self.host
            .file
            .brokers
            .agent_of(self.host.id)
            .filter(|_| !is_without)
            .map(|folder| format!("-javaagent:{folder}/{JAR}"))
    }

    /// Sets the commands that stop the broker, and start it.
    fn add_commands(&self, script: ShellScript) -> ShellScript {
        let &BrokerHost { file, id, .. } = &self.host;
        let (commands, service) = (&file.commands, file.brokers.service_of(id));
        let fill = |command: &Option<String>, is_in_kraft_mode: bool| {
            let config = &if is_in_kraft_mode { file.brokers.kraft_config_of(id) } else { file.brokers.config_of(id) };
            CommandPlaceholders { file, id, config }
                .substitute(command.as_deref().unwrap_or_default())
                .replace("{agent}", &self.name_agent_option().filter(|_| is_in_kraft_mode).unwrap_or_default())
                .replace("{launcher}", &self.host.locate_starter())
        };
        let start = |is_in_kraft_mode| match &service {
            Some(service) => format!("systemctl reset-failed {service}; systemctl start {service}"),
            None => fill(
                if is_in_kraft_mode { &commands.start_broker } else { &commands.start_old_broker },
                is_in_kraft_mode,
            ),
        };
        let was_in_kraft_mode = self.order.expected_file.is_for_kraft_mode();
        let stop = service.as_ref().map(|it| format!("systemctl stop {it}"));
        script
            .with_text(
                "stop",
                stop.unwrap_or_else(|| {
                    fill(&commands.stop_broker, was_in_kraft_mode && !self.host.runs_on_zookeeper())
                }),
            )
            .with_text("start", start(self.order.new_file.is_for_kraft_mode()))
            .with_text("start_as_before", start(was_in_kraft_mode))
    }

    /// Sets the files of the launch, which are empty if it has none.
    fn add_launch(&self, script: ShellScript) -> ShellScript {
        let Some(BrokerLaunch { plan, environment_file, .. }) = &self.launch else {
            return script.with("new_starter", "");
        };
        let agent = self.name_agent_option().map(|it| format!("export KAFKA_OPTS=\"{it} $KAFKA_OPTS\"\n"));
        let mode = match (&self.host.unit, plan.repeats_command()) {
            (None, _) => "755",
            (Some(_), true) => "600",
            (Some(_), false) => "644",
        };
        script
            .with("environment", environment_file)
            .with("new_environment", encode(plan.environment.clone() + &agent.unwrap_or_default()))
            .with("new_starter", encode(&plan.starter))
            .with("starter_mode", mode)
    }

    fn choose_call(&self) -> ShellCommand {
        let host = &self.host;
        match &self.order.target {
            SwitchTarget::MigrationMode => shell_command!("switch_to_migration_mode"),
            SwitchTarget::PlainMode => shell_command!("switch_to_plain_mode {}", host.metadata_log()),
            SwitchTarget::KraftMode { replicas_to_check, .. } => {
                let replicas = Vec::from_iter(replicas_to_check.iter().map(String::as_str)).join("\n");
                shell_command!("switch_to_kraft_mode {}{}", encode(replicas), host.quote_log_dirs())
            }
            SwitchTarget::ZooKeeperMode => {
                shell_command!("switch_to_zookeeper_mode {}{}", host.metadata_log(), host.quote_log_dirs())
            }
        }
    }
}

#[async_trait(?Send)]
impl PreparedSwitch for BrokerSwitch<'_> {
    async fn run(&self, stop_by: Instant) -> Result<SwitchOutcome, Failure> {
        if let Some(refusal) = &self.refusal {
            return Ok(SwitchOutcome::Failed(refusal.clone()));
        }
        let SwitchOrder { expected_file, expected_unused_file, new_file, .. } = &self.order;
        // The deadline is in the machine's own time, so its clock need not agree with ours.
        let (second, read_at) = self.host.clock;
        let stop_by = stop_by.checked_duration_since(read_at).map_or(0, |left| second + left.as_secs());
        let expected: Vec<_> =
            expected_unused_file.iter().chain([expected_file]).flat_map(|it| it.to_bytes()).collect();
        let script = self
            .add_launch(self.add_commands(self.host.script()))
            .with("expected", checksum(&expected))
            .with("new_file", if self.order.writes_file() { encode(new_file.to_bytes()) } else { String::new() })
            .with("old_release", &self.old_release)
            .with("has_migration_settings", if new_file.has_migration_settings() { "yes" } else { "" })
            .with("metadata_log", self.host.metadata_log())
            .with("stop_by", stop_by.to_string())
            .then(shell_command!("lock; require_turn"))
            .then(self.choose_call());
        let advise =
            |failure: Failure| failure.next("fix that, then run the same command again: it goes on with this broker");
        Ok(match self.host.found.machine.deliver(&script).await.map_err(advise)? {
            Ok(_) => SwitchOutcome::Launched,
            Err(failure) => SwitchOutcome::Failed(advise(failure)),
        })
    }
}
