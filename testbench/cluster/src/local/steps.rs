//! Single steps, for scenarios that are about one of them, or about a cluster that `migrate` would not even begin with.

use diagnostics::Failure;
use metadata_core::shell_command;
use testbed::kafka::Properties;

use crate::broker_mode::set_migration_mode;
use crate::{
    ClusterFixture as _, CommandOutput, FIRST_CONTROLLER, MessageCode, REACTION_MAX, RunningCommand, STEP_MAX,
    TestCluster, holds_within, wait_until,
};

/// How long a broker that is expected to be turned away tries to register; Kafka's default is a minute.
const REGISTRATION_TIMEOUT_MS: u32 = 10_000;

impl<'a> TestCluster<'a> {
    /// Types a verb such as `takeover --trial 5` with the controllers' `--data-dir`, and leaves it running. With that flag
    /// `rollback` only gives the controller role back.
    pub fn spawn_step(&self, words: &str) -> Result<RunningCommand<'a>, Failure> {
        let words = testbed::typed(&words.split(' ').collect::<Vec<_>>()).join(" ");
        self.spawn(&format!("{words} {}", shell_command!("--data-dir {}", self.controllers.folder)))
    }

    /// Runs such a verb to its end, whatever its exit code.
    pub async fn attempt_step(&self, words: &str) -> Result<CommandOutput, Failure> {
        self.spawn_step(words)?.finish().await
    }

    /// Runs one without whose success the scenario can't go on.
    pub async fn require_step(&self, words: &str) -> Result<CommandOutput, Failure> {
        self.attempt_step(words).await?.require_success(words)
    }

    /// Gives the brokers Kafka's migration settings for their next start. The controllers then take over without `takeover`.
    pub fn use_migration_settings(&mut self) {
        self.controllers.has_relay = false;
        let voters = self.controllers.voters.to_string();
        self.brokers.iter_mut().for_each(|broker| set_migration_mode(&mut broker.settings, &voters));
    }

    /// Starts or restarts the controllers by hand, and waits until one of them leads.
    pub async fn start_controllers(&self) -> Result<(), Failure> {
        self.run.step("the controllers start");
        self.controllers.launch(&[])?;
        self.wait_for_leader().await
    }

    /// The same, then `takeover`. It waits until the ISRs are complete again.
    pub async fn take_over_by_steps(&self) -> Result<(), Failure> {
        self.start_controllers().await?;
        self.require_step("takeover").await?;
        self.wait_until_in_sync().await
    }

    /// Starts `takeover`, and cuts the controllers off from ZooKeeper at the moment of their claim, before its answer.
    pub async fn go_until_claimed(&self) -> Result<RunningCommand<'a>, Failure> {
        self.run.step("takeover, and the controller loses ZooKeeper at the moment of its claim");
        self.controllers.link.proxy.isolate_after_deletion("/controller");
        let go = self.spawn_step("takeover")?;
        let is_claimed = async || self.zookeeper.read_controller().await.is_some_and(|id| id >= FIRST_CONTROLLER);
        wait_until("the role is claimed", is_claimed).await?;
        self.controllers.link.cut();
        Ok(go)
    }

    /// Asks `next` whether this broker may be restarted, and has it write the broker's file for KRaft mode.
    pub async fn run_next(&self, id: usize, flags: &str) -> Result<CommandOutput, Failure> {
        let (old, new) = (self.brokers[id].zookeeper_mode_file(), self.brokers[id].kraft_mode_file());
        // `next` overwrites no file.
        if new.exists() {
            std::fs::remove_file(&new).map_err(Failure::unwritten(&new))?;
        }
        let files = shell_command!("--broker-config {} --write {}", old, new);
        self.attempt_step(&format!("next {files} --accept=CLIENTS_UNKNOWN:* {flags}")).await
    }

    /// As [`Self::run_next`], repeated while it refuses, because the controllers need a moment to see a change.
    pub async fn run_next_with_patience(&self, id: usize, flags: &str) -> Result<CommandOutput, Failure> {
        let mut next = self.run_next(id, flags).await;
        holds_within(REACTION_MAX, async || {
            if next.as_ref().is_ok_and(CommandOutput::was_refused) {
                next = self.run_next(id, flags).await;
            }
            !next.as_ref().is_ok_and(CommandOutput::was_refused)
        })
        .await;
        next
    }

    /// Restarts a broker in KRaft mode: `next` with these flags, the restart, and `wait`.
    pub async fn migrate_broker_by_steps(&mut self, id: usize, flags: &str) -> Result<(), Failure> {
        self.run.step(format_args!("broker {id} is restarted in KRaft mode"));
        self.run_next_with_patience(id, flags).await?.require_success("next")?;
        self.brokers[id].stop().await?;
        self.brokers[id].start_in_kraft_mode().await?;
        self.wait_for_broker(id).await
    }

    /// Runs `wait` for a broker that was restarted in KRaft mode.
    pub async fn wait_for_broker(&self, id: usize) -> Result<(), Failure> {
        self.require_step(&format!("wait --broker {id} --within {}", STEP_MAX.as_secs())).await.map(drop)
    }

    /// Launches a broker that is down in KRaft mode, with a file that an operator has written without `next`.
    pub fn launch_by_hand(&mut self, id: usize) -> Result<(), Failure> {
        let broker = &mut self.brokers[id];
        let mut file = Properties::new()
            .with("process.roles", "broker")
            .with("controller.listener.names", "CONTROLLER")
            .with("controller.quorum.voters", &self.controllers.voters)
            .with("initial.broker.registration.timeout.ms", REGISTRATION_TIMEOUT_MS);
        broker
            .settings
            .iter()
            .filter(|(key, _)| !key.starts_with("zookeeper."))
            .for_each(|(key, it)| file.set(key, it));
        file.write(&broker.kraft_mode_file()).map_err(Failure::unwritten(&broker.kraft_mode_file()))?;
        broker.launch_in_kraft_mode()
    }

    /// Checks that a broker from [`Self::launch_by_hand`] gives up with all its replicas, and that a controller logs
    /// the `reason` for it. Returns whether that was so.
    pub async fn check_turned_away(&mut self, id: usize, reason: MessageCode) -> Result<bool, Failure> {
        let broker = &mut self.brokers[id];
        let has_started = broker.wait_until_started().await.is_ok();
        let strays = broker.list_strays()?;
        let is_named = self.controllers.has_logged_code(reason.about(id));
        let seen = format!("it {}; set aside: {strays:?}", if has_started { "runs" } else { "has given up" });
        let promise = "it is turned away, with a reason, and has set no replica aside";
        Ok(self.run.check(promise, !has_started && strays.is_empty() && is_named, seen))
    }
}
