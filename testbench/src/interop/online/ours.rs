//! Our controllers: three `controller` processes, and the verbs that talk to them.

use std::path::PathBuf;
use std::time::Duration;

use cluster::PASSWORD_ENCODER_SECRET;
use controller::failure::{ExitStatus, Failure};
use controller::hand_over::HandOverRecord;
use kafka_config::QuorumVoters;
use kafka_config::controller_config::keys;
use metadata_core::id::NodeId;
use testbed::kafka::{KafkaInstallation, Properties, TestedRelease};
use testbed::local_quorum::{LocalQuorum, LocalQuorumSpec, MemberProcess};
use testbed::subprocess::{self, counted, run_for_output, run_to_success, this_program};
use tokio::process::Command;
use tokio::time::{Instant, sleep};
use zk2kraft::fleet::{FleetView, MemberView};

use super::brokers::ZkModeCluster;
use super::controllers::{ControllerListeners, IDS, addresses, new_folder};
use super::kafkas::KafkaControllers;

/// How long controllers may take to resume their work after one of them was restarted.
const RESTARTED_WITHIN: Duration = Duration::from_secs(120);

/// How long it may take until a broker may be restarted, or is back. All others must be in sync for both.
const IN_SYNC_WITHIN: Duration = Duration::from_secs(300);

/// How long a trial of the takeover lasts.
const TRIAL: Duration = Duration::from_secs(10);

pub(super) struct OwnControllers {
    fleet: LocalQuorum,
    folder: PathBuf,
    config: PathBuf,
}

impl OwnControllers {
    pub(super) fn start(cluster: &ZkModeCluster, listeners: &ControllerListeners) -> Result<Self, Failure> {
        let folder = new_folder(cluster);
        let config = cluster.folder().join("controllers.properties");
        let mut settings = cluster
            .controller_settings()
            .with("zookeeper.connect", cluster.zookeeper_connect())
            .with("zookeeper.session.timeout.ms", 18_000)
            .with("password.encoder.secret", PASSWORD_ENCODER_SECRET);
        listeners.login.set_in_our_controller(&mut settings)?;
        let unwritten = |error| Failure::failed(format!("can't write {}", config.display())).because(&error);
        settings.write(&config).map_err(unwritten)?;
        let program = subprocess::find_own_program()?;
        let brokers = listeners.ports.iter().map(|(id, port)| (NodeId(*id), format!("localhost:{port}"))).collect();
        // Use the version that `status` recommends, so that KRaft-mode brokers can follow older ones.
        match cluster.brokers.first().map(|broker| broker.spec().kafka.release()) {
            Some(TestedRelease::V3_5 | TestedRelease::V3_6) => settings.set(keys::METADATA_VERSION, "3.7-IV3"),
            Some(TestedRelease::V3_7 | TestedRelease::V3_8) => settings.set(keys::METADATA_VERSION, "3.8"),
            _ => {}
        }
        for (listener, ports) in &listeners.among_brokers {
            settings.set(&keys::relay(listener), addresses(ports));
        }
        let fleet = LocalQuorum::start(LocalQuorumSpec {
            program,
            folder: folder.clone(),
            ids: IDS.map(NodeId).into(),
            settings,
            flags: Vec::new(),
            brokers: Some(QuorumVoters(brokers)),
        })?;
        Ok(Self { fleet, folder, config })
    }

    fn build_command(&self, verb: &str) -> Result<Command, Failure> {
        let mut command = this_program(verb)?;
        command.arg("--data-dir").arg(&self.folder).arg("--zookeeper-config").arg(&self.config);
        Ok(command)
    }

    pub(super) async fn is_dual_writing(&self) -> bool {
        self.fleet.poll_all().await.dual_writer().is_some()
    }

    pub(super) async fn describe_states(&self) -> Vec<String> {
        self.fleet.poll_all().await.lines()
    }

    pub(super) fn kill(&mut self, id: i32) {
        self.fleet.kill(NodeId(id));
    }

    pub(super) fn signal(&self, id: i32, signal: &str) -> Result<(), Failure> {
        self.fleet.signal(NodeId(id), signal)
    }

    /// Restarts a controller, and returns once it runs again, like the function for Kafka's.
    pub(super) async fn start_again(&mut self, id: i32) -> Result<(), Failure> {
        self.fleet.start_member(NodeId(id))?;
        let all = |view: &FleetView| view.answering().count() == IDS.len();
        self.fleet.wait("the killed one is back", RESTARTED_WITHIN, all).await.map(drop)
    }

    /// Takes over the brokers without migration settings. With `killed`, the leading controller dies after that time,
    /// and is restarted.
    pub(super) async fn go(&mut self, killed: Option<Duration>) -> Result<(), Failure> {
        let mut command = this_program("go")?;
        command.arg("--data-dir").arg(&self.folder);
        let Some(after) = killed else { return run_to_success("go", command).await.map(drop) };
        let asking = tokio::spawn(async { run_to_success("go", command).await.map(drop) });
        let killed = self.kill_leader_after(after).await?;
        let gone = asking.await.map_err(|error| Failure::failed("`go` was not waited for").because(&error))?;
        self.start_again(killed.0).await?;
        gone
    }

    /// Tries the takeover: after a while the brokers have their own controller again, and the controllers are ready for
    /// another try.
    pub(super) async fn run_trial(&mut self) -> Result<(), Failure> {
        let mut command = this_program("go")?;
        command.arg("--data-dir").arg(&self.folder).args(["--trial", &TRIAL.as_secs().to_string()]);
        run_to_success("go --trial", command).await?;
        let waits = |member: &MemberView| matches!(member, MemberView::Answers(status) if !status.on_trial);
        let leads = |view: &FleetView| view.leader().is_some() && view.members.values().all(waits);
        self.fleet.wait("one leads for another try", RESTARTED_WITHIN, leads).await.map(drop)
    }

    /// Kills the current leader after this time.
    async fn kill_leader_after(&mut self, after: Duration) -> Result<NodeId, Failure> {
        let leader = self.fleet.poll_all().await.leader().map(|(id, _)| id);
        let leader = leader.ok_or_else(|| Failure::failed("no controller leads"))?;
        sleep(after).await;
        self.fleet.kill(leader);
        Ok(leader)
    }

    /// Asks `next` until it allows the restart of the broker with this configuration, and returns the one for KRaft
    /// mode. Partitions with two replicas that must both be in sync don't block it, because no client writes to them.
    pub(super) async fn prepare_restart(&self, id: i32, present: &Properties) -> Result<Properties, Failure> {
        let [old, new] = ["zookeeper", "kraft"].map(|mode| self.folder.join(format!("broker-{id}.{mode}")));
        present.write(&old).map_err(Failure::unwritten(&old))?;
        let deadline = Instant::now() + IN_SYNC_WITHIN;
        loop {
            let mut next = this_program("next")?;
            next.arg("--data-dir").arg(&self.folder).arg("--broker-config").arg(&old).arg("--write").arg(&new);
            next.args(["--despite-partitions", "--despite-unknown-clients"]);
            let (status, object) = run_for_output(next).await?;
            if status.success() && object["broker"] == id {
                return Ok(Properties::read(&new)?);
            }
            if status.code() != Some(ExitStatus::Blocked.code().into()) || Instant::now() > deadline {
                return Err(Failure::failed(format!("`next` does not allow the restart of broker {id}"))
                    .why(object.to_string()));
            }
            sleep(Duration::from_millis(500)).await;
        }
    }

    /// Waits until a restarted broker is back with its listeners and messages, and everything is in sync.
    pub(super) async fn wait_for_broker(&self, id: i32) -> Result<(), Failure> {
        let mut wait = this_program("wait")?;
        wait.arg("--data-dir").arg(&self.folder);
        wait.args(["--broker", &id.to_string(), "--within", &IN_SYNC_WITHIN.as_secs().to_string()]);
        run_to_success("wait", wait).await.map(drop)
    }

    /// Finalizes the migration.
    pub(super) async fn finalize(&self) -> Result<(), Failure> {
        let mut command = self.build_command("finalize")?;
        command.arg("--yes");
        run_to_success("finalize", command).await.map(drop)
    }

    /// Follows docs/reference/cli/hand-over.md: runs `hand-over`, then starts Kafka's controllers with the files that
    /// it names.
    ///
    /// With `killed`, the leading controller dies after that time, in whatever step, and is restarted. The operator
    /// then follows the instructions.
    pub(super) async fn hand_over(
        &mut self,
        kafka: &KafkaInstallation,
        killed: Option<Duration>,
    ) -> Result<KafkaControllers, Failure> {
        let folder = self.folder.clone();
        let command = || {
            let mut command = this_program("hand-over")?;
            command.arg("--data-dir").arg(&folder).args(["--to", kafka.release().version()]);
            Ok::<_, Failure>(command)
        };
        if let Some(after) = killed {
            let asking = tokio::spawn(run_for_output(command()?));
            let leader = self.kill_leader_after(after).await?;
            // Ignore its result, because the next call reports what is to be done.
            drop(asking.await);
            self.fleet.start_member(leader)?;
        }
        let directories = IDS.map(|id| (id, self.fleet.data_dir(NodeId(id))));
        let mut kafkas = KafkaControllers::none();
        let deadline = Instant::now() + RESTARTED_WITHIN;
        while let Err(failure) = run_to_success("hand-over", command()?).await {
            let (given, left): (Vec<_>, Vec<_>) =
                directories.iter().cloned().partition(|(_, directory)| HandOverRecord::is_handed_over(directory));
            if let [(id, directory)] = &left[..] {
                kafkas.take_over(kafka, &self.folder, &given).await?;
                self.fleet.stop_member(NodeId(*id)).await?;
                let mut command = this_program("hand-over")?;
                command.arg("--left-behind").arg("--data-dir").arg(directory);
                run_to_success("hand-over --left-behind", command).await?;
                kafkas.take_over(kafka, &self.folder, &left).await?;
                return Ok(kafkas);
            }
            if killed.is_none() || Instant::now() > deadline {
                return Err(failure);
            }
            sleep(Duration::from_secs(1)).await;
        }
        kafkas.take_over(kafka, &self.folder, &directories).await?;
        Ok(kafkas)
    }

    pub(super) async fn roll_back(mut self) -> Result<(), Failure> {
        let mut command = self.build_command("rollback")?;
        command.args(["--election-seconds", "120"]);
        let rolled_back = run_to_success("rollback", command).await.map(drop);
        self.fleet.stop().await;
        rolled_back
    }

    pub(super) async fn verify(&self) -> Result<(u64, Option<String>), Failure> {
        let (status, object) = run_for_output(self.build_command("verify")?).await?;
        match counted(&object) {
            Some(counts) if status.success() && counts.divergent == 0 => Ok((counts.compared, None)),
            Some(counts) => Ok((counts.compared, Some(object.to_string()))),
            None => Err(Failure::failed(format!("verify counted nothing ({status})")).why(object.to_string())),
        }
    }

    pub(super) fn pids(&self) -> Vec<u32> {
        self.fleet.members().values().map(MemberProcess::pid).collect()
    }
}
