//! The operator who follows Kafka's documentation, with Kafka's own controllers.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use cluster::broker_mode::{set_kraft_mode, set_migration_mode};
use cluster::{FIRST_CONTROLLER, PASSWORD_ENCODER_SECRET, SUPER_USERS, TOKEN_SECRET, TestBroker, failed, wait_until};
use control_protocol::VerifyReport;
use controller_engine::control::ProgressReporter;
use controller_engine::{ComparisonDetail, ComparisonTarget, compare, inspect_cluster, zk_store};
use data_directory::on_disk::LogOnDisk;
use diagnostics::Failure;
use fencing::{FixedQuorum, QuorumIdentity};
use metadata_core::id::NodeId;
use preflight::ZooKeeperTarget;
use terminal::wording::describe_comparison;
use testbed::kafka::{KafkaInstallation, KafkaProgram, Properties, TestedRelease};
use tokio::time::sleep;
use zk_session::ZkOp;
use zk_session::config::ZkSettings;

use super::{BROKERS, MigrationPhase, OnlineMigration};

/// What the migration driver logs at each state change (`KRaftMigrationDriver.transitionTo`), and for the awaited
/// state.
const TRANSITION: &str = "transitioning from";
const DUAL_WRITE: &str = "to DUAL_WRITE state";

/// What a ZooKeeper-mode broker logs when it receives metadata (`state.change.logger`), followed by the controller's
/// id.
const UPDATE: &str = "in response to UpdateMetadata request sent by controller ";

const COMPARISONS_MAX: u32 = 10;
const COMPARISON_PAUSE: Duration = Duration::from_millis(500);

/// More than Kafka's controllers hold in any run.
const ELECTIONS_MAX: i32 = 1000;

/// Whether the last state in a controller's log is dual write.
pub(super) fn is_in_dual_write(log: &str) -> bool {
    log.lines().rfind(|line| line.contains(TRANSITION)).is_some_and(|line| line.contains(DUAL_WRITE))
}

/// Whether a line reports metadata from a controller that is a broker.
fn by_a_broker(line: &str) -> bool {
    let id = line.split_once(UPDATE).and_then(|(_, rest)| rest.split_whitespace().next());
    id.and_then(|id| id.parse::<i32>().ok()).is_some_and(|id| id < FIRST_CONTROLLER)
}

impl OnlineMigration<'_> {
    pub(super) async fn enter_as_documented(&mut self, phase: MigrationPhase) -> Result<(), Failure> {
        match phase {
            MigrationPhase::MigrationMode => {
                if self.cluster.brokers[0].last_release().release().needs_agent() {
                    self.upgrade_on_zookeeper().await?;
                }
                self.start_kafkas_controllers().await?;
                for id in BROKERS {
                    // The controllers wait for the last broker, and copy as soon as it is there.
                    if self.options.kill_leaders && BROKERS.last() == Some(&id) {
                        self.survive_killed_leader(phase).await?;
                        self.begin_part(format!("{phase}, the last broker"));
                    }
                    self.restart_with(id, self.add_migration_settings(id), None, false).await?;
                }
            }
            MigrationPhase::Rolling | MigrationPhase::KraftBrokers => {
                for &id in if phase == MigrationPhase::Rolling { &BROKERS[..1] } else { &BROKERS[1..] } {
                    let mut settings = self.add_migration_settings(id);
                    set_kraft_mode(&mut settings, self.cluster.brokers[id].id);
                    self.restart_with(id, settings, None, false).await?;
                }
            }
            MigrationPhase::Finalized => {
                for id in Vec::from_iter(self.cluster.controllers.ids()) {
                    let mut settings = self.describe_controller(id);
                    for key in ["metadata.migration.enable", "connect", "session.timeout.ms"] {
                        settings.remove(&format!("zookeeper.{key}"));
                    }
                    let file = self.cluster.controllers.kafkas_file_of(id);
                    settings.write(&file).map_err(Failure::unwritten(&file))?;
                    self.restart_kafkas_controllers(|node| node == id).await?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// On the way back a broker must lose its copy of the controllers' log. Releases before Kafka 3.7.1 would look
    /// there for the leader, even in a second migration.
    async fn restart_with(
        &mut self,
        id: usize,
        settings: Properties,
        upgrade: Option<&KafkaInstallation>,
        goes_back: bool,
    ) -> Result<(), Failure> {
        let edit = |broker: &mut TestBroker| {
            let file = broker.zookeeper_mode_file();
            settings.write(&file).map_err(Failure::unwritten(&file))?;
            if goes_back { broker.forget_metadata() } else { Ok(()) }
        };
        self.restart_broker(id, upgrade, edit).await
    }

    fn add_migration_settings(&self, id: usize) -> Properties {
        let mut settings = self.before[id].clone();
        set_migration_mode(&mut settings, &self.cluster.controllers.voters.to_string());
        self.login.set_in(&mut settings);
        settings
    }

    /// A cluster before 3.5 needs a rolling restart into 3.9, and another for its protocol.
    async fn upgrade_on_zookeeper(&mut self) -> Result<(), Failure> {
        let kafka = self.cluster.run.lab.install_kafka(TestedRelease::V3_9).await?;
        for protocol in [self.options.protocol, TestedRelease::V3_9] {
            for id in BROKERS {
                self.before[id].set("inter.broker.protocol.version", protocol.line());
                self.restart_with(id, self.before[id].clone(), Some(&kafka), false).await?;
            }
        }
        Ok(())
    }

    fn describe_controller(&self, id: NodeId) -> Properties {
        let controllers = &self.cluster.controllers;
        let mut properties = Properties::new()
            .with("process.roles", "controller")
            .with("node.id", id)
            .with("log.dirs", controllers.data_dir(id).display())
            .with("controller.quorum.voters", &controllers.voters)
            .with("controller.listener.names", "CONTROLLER")
            .with("listeners", format!("CONTROLLER://{}", controllers.voters.0[&id]))
            .with("inter.broker.listener.name", "PLAINTEXT")
            .with("zookeeper.connect", self.cluster.zookeeper.connect_string())
            .with("zookeeper.session.timeout.ms", 18_000)
            .with("zookeeper.metadata.migration.enable", true)
            .with("password.encoder.secret", PASSWORD_ENCODER_SECRET)
            .with("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
            .with("super.users", SUPER_USERS)
            .with("delegation.token.secret.key", TOKEN_SECRET);
        self.login.set_in_controller(&mut properties);
        properties
    }

    /// They have the brokers' release, and new directories.
    async fn start_kafkas_controllers(&mut self) -> Result<(), Failure> {
        let connector = self.cluster.zookeeper.client_config()?.connector()?;
        let cluster_id = format!("--cluster-id={}", inspect_cluster(connector.as_ref()).await?.cluster_id);
        let kafka = self.cluster.brokers[0].last_release();
        for id in self.cluster.controllers.ids() {
            let file = self.cluster.controllers.kafkas_file_of(id);
            self.controllers_file = self.describe_controller(id);
            let folder = file.parent().map_or(Ok(()), fs::create_dir_all);
            folder.and_then(|()| self.controllers_file.write(&file)).map_err(Failure::unwritten(&file))?;
            let arguments = ["format", &cluster_id, "--config", &file.display().to_string()];
            let formatted = kafka.run(KafkaProgram::Storage, &arguments, "").await;
            formatted.map_err(failed("Kafka does not format a controller's directory"))?;
        }
        self.cluster.controllers.kafka = kafka.clone();
        self.restart_kafkas_controllers(|_| true).await?;
        self.wait_for_leader(None).await?;
        if kafka.release() == TestedRelease::V3_6 {
            // These don't register, so one that was started late would never be asked whether it is ready.
            self.pause_leader(false).await?;
        }
        Ok(())
    }

    fn open_zookeeper(&self) -> Result<ZooKeeperTarget, Failure> {
        ZooKeeperTarget::new(ZkSettings::from_properties(&self.controllers_file, &|_| Ok(String::new()))?)
    }

    /// Compares every znode with the leader's log while the controllers run. Returns how many were compared, and what
    /// still differs after [`COMPARISONS_MAX`] tries.
    pub(super) async fn verify_kafkas_log(&self) -> Result<(u64, Option<String>), Failure> {
        let data_dir = self.cluster.controllers.data_dir(self.wait_for_leader(None).await?);
        let mut tries = 1;
        let mut report = self.compare_with_log(&data_dir).await;
        // Kafka writes to ZooKeeper after the log, and may delete a segment while it is read.
        while tries < COMPARISONS_MAX && !report.as_ref().is_ok_and(|report| report.total.divergent == 0) {
            sleep(COMPARISON_PAUSE).await;
            report = self.compare_with_log(&data_dir).await;
            tries += 1;
        }
        let report = report?;
        let differences = (report.total.divergent > 0).then(|| describe_comparison(&report).join("; "));
        Ok((report.total.compared, differences))
    }

    async fn compare_with_log(&self, data_dir: &Path) -> Result<VerifyReport, Failure> {
        let ZooKeeperTarget { settings, connector } = self.open_zookeeper()?;
        let cluster_id = inspect_cluster(connector.as_ref()).await?.cluster_id;
        let log = LogOnDisk::read_async(data_dir, None).await?;
        let voters = self.cluster.controllers.ids().collect();
        let quorum = Arc::new(FixedQuorum::new(QuorumIdentity::for_apache_kafka(&cluster_id), voters));
        let store = zk_store(Arc::clone(&connector), &settings, quorum, log.image.metadata_version_or_lowest(), None);
        let target = ComparisonTarget { store: &store, connector: connector.as_ref(), settings: &settings };
        let detail = ComparisonDetail { differences_max: 20, secrets: false };
        let (reporter, _reports) = ProgressReporter::new();
        compare(target, &log.image, log.end.end_offset.0, detail, &reporter).await
    }

    /// Brokers in KRaft mode return to migration mode, the role is given back, and the migration settings are removed.
    pub(super) async fn roll_back_as_documented(&mut self) -> Result<(), Failure> {
        for id in BROKERS {
            if self.cluster.brokers[id].log().contains("KafkaRaftServer") {
                self.restart_with(id, self.add_migration_settings(id), None, true).await?;
            }
        }
        self.give_role_back().await?;
        // A broker that is stopped earlier would wait five minutes for permission from a KRaft controller
        // (`KafkaServer.shutdown`).
        let has_heard =
            |broker: &TestBroker| broker.log().lines().rfind(|line| line.contains(UPDATE)).is_some_and(by_a_broker);
        let have_heard = async || self.cluster.brokers.iter().all(has_heard);
        wait_until("every broker hears from a controller that is a broker", have_heard).await?;
        for id in BROKERS {
            self.restart_with(id, self.before[id].clone(), None, true).await?;
        }
        let folder = &self.cluster.controllers.folder;
        fs::remove_dir_all(folder).map_err(Failure::unwritten(folder))
    }

    /// Stops the controllers, and deletes their znodes. Kafka's documentation does not raise the controller's epoch,
    /// but a broker ignores the partitions that were written in a higher one.
    async fn give_role_back(&mut self) -> Result<(), Failure> {
        self.cluster.controllers.stop_kafkas(|_| true).await?;
        let session = self.open_zookeeper()?.connector.connect().await.map_err(failed("there is no session"))?;
        let epoch = session.get_data("/controller_epoch").await.map_err(failed("the epoch can't be read"))?;
        let epoch: i32 = String::from_utf8_lossy(&epoch.data).parse().map_err(failed("the epoch is not a number"))?;
        let operations = vec![
            ZkOp::set_data("/controller_epoch", (epoch + ELECTIONS_MAX).to_string(), None),
            ZkOp::delete("/migration", None),
            ZkOp::delete("/controller", None),
        ];
        session.multi(operations).await.map(drop).map_err(failed("the role can't be given back"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_governs_is_read_from_what_a_broker_says() {
        let line = |id: &str| {
            format!(
                "[2026-11-27 10:00:00,000] INFO [Broker id=0] Add 3 partitions and deleted 0 partitions from metadata cache \
                 {UPDATE}{id} epoch 7 with correlation id 2 (state.change.logger)"
            )
        };
        assert!(by_a_broker(&line("1")));
        for other in ["3001", "", "x"] {
            assert!(!by_a_broker(&line(other)), "{other}");
        }
    }
}
