//! Finishes a rollback that was begun and interrupted. This does not wait for an operator, because no broker is served
//! until the rollback is finished. An operator is needed only if we still hold the controller role and a broker was
//! restarted, because going on could then lose messages.
//!
//! | this controller | does |
//! | --- | --- |
//! | leads | runs the rollback again, which finds out whether the role was given back |
//! | follows a leader | nothing: the leader's seal reaches it |
//! | has no leader | reads ZooKeeper, and stops if the role was given back, because the others may have stopped |
//!
//! The last row also applies to a controller that has the copied metadata of a trial, and was down when the trial's
//! rollback began.

use std::time::Duration;

use control_protocol::RollbackOrder;
use metadata_core::record::ZkMigrationState;
use store_kraft::{QuorumLog, QuorumSeal};
use tokio::time::sleep;

use super::{RollbackContext, end_after_rollback, seal_keeper};

/// The pause before each attempt. It is longer than an election takes, so that a new leader has time to replicate its
/// seal to all members.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// The order for each attempt. It does not wait for the brokers to elect a controller, because no client needs the
/// result.
const ORDER: RollbackOrder = RollbackOrder { dry_run: false, election_max: Duration::ZERO, despite_brokers: false };

impl RollbackContext {
    /// Runs until this controller's work has ended.
    pub(crate) async fn finish_interrupted_rollbacks(self, is_on_trial: fn(&dyn QuorumLog) -> bool) {
        let keeper = || seal_keeper(&self.data_dir.path, &*self.log);
        loop {
            let was_interrupted = self.is_interrupted();
            sleep(RETRY_PAUSE).await;
            if self.outcome.borrow().is_some() {
                return;
            }

            // If ZooKeeper has no trace of this log, there was a rollback. That holds only after the copy, because
            // before it ZooKeeper may never have been claimed.
            let is_copied = self.log.image().zk_migration_state() == ZkMigrationState::Migration;
            let may_have_missed_end = is_copied && is_on_trial(&*self.log) && self.log.quorum().leader.is_none();
            if may_have_missed_end && matches!(self.store.has_trace_of_quorum().await, Ok(false)) {
                return end_after_rollback(keeper(), &self.outcome).await;
            }

            let is_still_interrupted = was_interrupted && self.is_interrupted();
            if !is_still_interrupted {
                continue;
            }
            if self.log.seal() == Some(QuorumSeal::RolledBack) {
                return end_after_rollback(keeper(), &self.outcome).await;
            }

            let Ok(leadership) = self.log.wait_for_leadership(None).await else { return };
            match leadership.leader {
                Some(leader) if leader == self.data_dir.node_id => {
                    if let Err(failure) = self.run_automatic(ORDER).await {
                        let code = failure.list_codes().join(",");
                        tracing::warn!(%code, %failure, reasons = ?failure.reasons(), "the rollback is not finished yet; no broker is served until it is");
                    }
                }
                Some(_) => {}
                None => match self.store.has_trace_of_quorum().await {
                    Ok(true) => {}
                    Ok(false) => return end_after_rollback(keeper(), &self.outcome).await,
                    Err(error) => tracing::warn!(%error, "it is unknown whether the rollback was finished"),
                },
            }
        }
    }

    /// Whether a rollback has begun, and no task of this controller works on it: such a task holds the write lock.
    fn is_interrupted(&self) -> bool {
        self.may_have_rolled_back() && self.turns.turn.try_lock().is_ok()
    }
}

#[cfg(test)]
mod on_the_fake_zookeeper {
    use std::collections::BTreeMap;
    use std::path::Path;
    use std::sync::Arc;

    use async_trait::async_trait;
    use data_directory::data_dir::DataDir;
    use kafka_config::Properties;
    use metadata_core::error::{Error, ErrorKind, Result};
    use metadata_core::id::{NodeId, ZkControllerEpoch};
    use metadata_core::image::MetadataImage;
    use metadata_core::metadata_version::MetadataVersion;
    use metadata_core::rollback::{ActiveZkController, ControllerRole, OwnLogState, RollbackPlan};
    use migration::DriverState;
    use migration::rollback::RollbackPorts;
    use tokio::sync::watch;
    use tokio::time::timeout;
    use zk_session::config::ZkSettings;
    use zk_session::fake::FakeZooKeeper;
    use znodes::backup::ZkBackup;

    use super::*;
    use crate::change::MetadataChange;
    use crate::{Controller, ControllerOptions, PortInterceptor, ShutdownReason};

    const PATIENCE: Duration = Duration::from_secs(120);

    /// Loses the answer to the first write that gives the role back, and from then on every request, until `heal`.
    #[derive(Clone)]
    struct Outage {
        is_applied: bool,
        /// `None` before the outage, then whether it lasts.
        lasts: watch::Sender<Option<bool>>,
    }

    struct RoleWithOutage(Arc<dyn ControllerRole>, Outage);

    impl PortInterceptor for Outage {
        fn rollback(&self, ports: RollbackPorts) -> RollbackPorts {
            RollbackPorts { role: Arc::new(RoleWithOutage(ports.role, self.clone())), ..ports }
        }
    }

    #[async_trait]
    impl ControllerRole for RoleWithOutage {
        async fn plan_rollback(&self, own: &OwnLogState, image: &MetadataImage) -> Result<RollbackPlan> {
            if *self.1.lasts.borrow() == Some(true) {
                return Err(Error::not_applied(ErrorKind::Unavailable, "no connection"));
            }
            self.0.plan_rollback(own, image).await
        }

        async fn roll_back(&self, plan: &RollbackPlan) -> Result<()> {
            if self.1.lasts.borrow().is_some() {
                return self.0.roll_back(plan).await;
            }
            if self.1.is_applied {
                self.0.roll_back(plan).await?;
            }
            self.1.lasts.send_replace(Some(true));
            Err(Error::unknown(ErrorKind::Unavailable, "no answer"))
        }

        async fn read_active_controller(&self) -> Result<ActiveZkController> {
            self.0.read_active_controller().await
        }

        async fn read_partition_epoch_max(&self) -> Result<Option<ZkControllerEpoch>> {
            self.0.read_partition_epoch_max().await
        }
    }

    async fn roll_back_without_an_answer(is_applied: bool) {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../kafka/znodes/testdata/captured/kafka-3.9.2.jsonl");
        let backup = ZkBackup::parse(&std::fs::read_to_string(file).unwrap()).unwrap();
        let zookeeper = FakeZooKeeper::holding(&backup);
        let connector = zookeeper.connector().as_superuser();
        let properties = Properties::new()
            .with("zookeeper.connect", "localhost:2181")
            .with("password.encoder.secret", "encoders-secret");
        let settings = ZkSettings::from_properties(&properties, &|_| Ok(String::new())).unwrap();
        let cluster_id = crate::inspect_cluster(&connector).await.unwrap().cluster_id;
        let folder = tempfile::tempdir().unwrap();
        let version = MetadataVersion::LATEST_PRODUCTION;
        let data_dir = DataDir::prepare(&folder.path().join("c"), NodeId(3000), &cluster_id, version).unwrap();
        let outage = Outage { is_applied, lasts: watch::Sender::new(None) };
        let options = ControllerOptions {
            unserved_brokers: true,
            interceptor: Some(Arc::new(outage.clone())),
            ..ControllerOptions::new(Arc::new(connector), settings)
        };
        let controller = Controller::start(options, data_dir).await.unwrap();
        let mut status = controller.watch();
        timeout(PATIENCE, status.wait_for(|status| status.state == DriverState::DualWrite)).await.unwrap().unwrap();
        let create = |name: &str| MetadataChange::CreateTopic {
            name: name.to_owned(),
            partitions: 1,
            replication_factor: 1,
            configs: BTreeMap::new(),
        };
        controller.change(&create("before")).await.unwrap();

        let failure = controller.roll_back(ORDER).await.unwrap_err();
        assert!(failure.to_string().contains("not known whether the rollback happened"), "{failure}");
        controller.change(&create("in-doubt")).await.unwrap_err();
        controller.roll_back(RollbackOrder { dry_run: true, ..ORDER }).await.unwrap_err();
        controller.change(&create("after-a-dry-run")).await.unwrap_err();
        assert!(controller.health().unfit.is_some_and(|reason| reason.contains("a rollback was begun")));

        outage.lasts.send_replace(Some(false));
        assert_eq!(timeout(PATIENCE, controller.wait_until_over()).await.unwrap().unwrap(), ShutdownReason::RolledBack);
        assert!(zookeeper.node("/controller").is_none() && zookeeper.node("/brokers/topics/before").is_some());
        controller.stop().await.unwrap();
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn after_a_give_back_without_an_answer_nothing_is_written_and_the_rollback_finishes_by_itself() {
        tokio::join!(roll_back_without_an_answer(true), roll_back_without_an_answer(false));
    }
}
