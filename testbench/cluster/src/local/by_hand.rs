//! What an operator does without `migrate`: on a controller's machine, or against the advice of the guides.

use std::path::Path;

use diagnostics::Failure;
use metadata_core::id::NodeId;
use metadata_core::shell_command;
use testbed::kafka::Properties;
use testbed::local_quorum::find_leader_dir;

use crate::broker_mode::set_migration_mode;
use crate::manual_restart::can_spare;
use crate::{
    ClusterFixture as _, CommandOutput, LeaderAnswer, ManualRestart, MessageCode, RunningCommand, TestCluster,
};

/// How long a broker that is expected to be turned away tries to register; Kafka's default is a minute.
const REGISTRATION_TIMEOUT_MS: u32 = 10_000;

impl<'a> TestCluster<'a> {
    fn spawn_in(&self, data_dir: &Path, words: &str) -> Result<RunningCommand<'a>, Failure> {
        self.spawn(&format!("{words} {}", shell_command!("--data-dir {}", data_dir)))
    }

    /// Runs a command such as `controller report` with the `--data-dir` of this controller, whatever its exit code.
    pub async fn attempt_at(&self, id: NodeId, words: &str) -> Result<CommandOutput, Failure> {
        self.spawn_in(&self.controllers.data_dir(id), words)?.finish().await
    }

    /// Types such a command for the leader, or for the longest log if no controller runs, and leaves it running.
    pub async fn spawn_at_leader(&self, words: &str) -> Result<RunningCommand<'a>, Failure> {
        self.spawn_in(&find_leader_dir(&self.controllers.folder).await?, words)
    }

    /// Runs it to its end, whatever its exit code.
    pub async fn attempt_at_leader(&self, words: &str) -> Result<CommandOutput, Failure> {
        self.spawn_at_leader(words).await?.finish().await
    }

    /// Runs one without whose success the scenario can't go on.
    pub async fn require_at_leader(&self, words: &str) -> Result<CommandOutput, Failure> {
        self.attempt_at_leader(words).await?.require_success(words)
    }

    /// Gives the brokers Kafka's migration settings for their next start. The controllers then take over without an order.
    pub fn use_migration_settings(&mut self) {
        self.controllers.has_relay = false;
        let voters = self.controllers.voters.to_string();
        for broker in &mut self.brokers {
            set_migration_mode(&mut broker.settings, &voters);
        }
    }

    /// Starts or restarts the controllers by hand, and waits until one of them leads.
    pub async fn start_controllers(&self) -> Result<(), Failure> {
        self.run.step("the controllers start");
        self.controllers.launch(&[])?;
        self.wait_for_leader().await
    }

    /// The same, then the takeover. It waits until the ISRs are complete again.
    pub async fn take_over_by_hand(&self) -> Result<(), Failure> {
        self.start_controllers().await?;
        self.order_takeover().await.require_success()?;
        self.wait_until_in_sync().await
    }

    /// The restart of a broker into KRaft mode, of which nothing is done yet.
    pub fn plan_restart_by_hand(&self, id: usize) -> Result<ManualRestart, Failure> {
        ManualRestart::new(&self.controllers.folder, &self.brokers[id].zookeeper_mode_file())
    }

    /// Asks the leader once for the permit to restart this broker into KRaft mode.
    pub async fn ask_for_permit(&self, id: usize) -> Result<LeaderAnswer<()>, Failure> {
        self.run.transcribe(format_args!("the leader is asked for a permit to restart broker {id}"));
        Ok(LeaderAnswer::record(self.run, self.plan_restart_by_hand(id)?.ask_for_permit().await))
    }

    /// Waits for that permit, and writes the broker's file for KRaft mode.
    pub async fn prepare_restart_by_hand(&self, id: usize) -> Result<ManualRestart, Failure> {
        let restart = self.plan_restart_by_hand(id)?;
        let file = self.brokers[id].kraft_mode_file();
        restart.prepare().await?.write(&file).map_err(Failure::unwritten(&file))?;
        self.run.transcribe(format_args!("the leader has permitted the restart of broker {id}"));
        Ok(restart)
    }

    /// Restarts a broker in KRaft mode with a permit, and waits until it is back. `migrate` finds no trace of that.
    pub async fn migrate_broker_by_hand(&mut self, id: usize) -> Result<(), Failure> {
        self.run.step(format_args!("broker {id} is restarted in KRaft mode by hand"));
        let restart = self.prepare_restart_by_hand(id).await?;
        self.brokers[id].stop().await?;
        self.brokers[id].start_in_kraft_mode().await?;
        restart.wait_until_back().await.map(drop)
    }

    /// Whether the leader reports that this broker could be restarted now. It takes no permit.
    pub async fn can_spare_broker(&self, id: i32) -> bool {
        can_spare(&self.controllers.folder, NodeId(id)).await
    }

    /// Launches a broker that is down in KRaft mode, with a file that an operator has written, and without a permit.
    pub fn launch_by_hand(&mut self, id: usize) -> Result<(), Failure> {
        let broker = &mut self.brokers[id];
        let mut file = Properties::new()
            .with("process.roles", "broker")
            .with("controller.listener.names", "CONTROLLER")
            .with("controller.quorum.voters", &self.controllers.voters)
            .with("initial.broker.registration.timeout.ms", REGISTRATION_TIMEOUT_MS);
        for (key, value) in broker.settings.iter().filter(|(key, _)| !key.starts_with("zookeeper.")) {
            file.set(key, value);
        }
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
