//! Rolls back with a running controller, or with one that is started only for that.

use std::sync::Arc;
use std::time::Duration;

use control_protocol::{RollbackCheck, RollbackOrder, RollbackReport, explain_store_error};
use data_directory::at_rest::LogAtRest;
use data_directory::data_dir::DataDir;
use data_directory::on_disk::LogOnDisk;
use data_directory::rollback_seal::{RollbackSeal, SealKeeper};
use decisions::trigger_alter_partition::proof_topic_names;
use diagnostics::{Failure, OperatorAction, run_blocking};
use fencing::FixedQuorum;
use metadata_core::error::{Error, ErrorKind};
use metadata_core::id::NodeId;
use migration::rollback::RollbackPorts;
use store_kraft::{KraftLog, QuorumLog};
use store_zk::ZkStore;
use tokio::time::{Instant, sleep};

use super::on_disk::check_same_cluster;
use super::{Controller, explain_open_failure};
use crate::options::ControllerOptions;
use crate::rollback::report::RollbackTarget;
use crate::rollback::{RollbackJob, ShutdownReason};
use crate::zookeeper_store::zk_store;

/// How long a rollback waits until the topics with which brokers are tested (the proof) are deleted. A broker that
/// works needs a second or two.
const PROOF_ENDS_WITHIN: Duration = Duration::from_secs(10);
const PROOF_POLL: Duration = Duration::from_millis(100);

impl Controller {
    /// Rolls the migration back, or only plans that. Once it is done, the migration has stopped and [`Self::wait_for_end`]
    /// returns.
    ///
    /// # Errors
    /// Blocked, damaged or failed; the migration goes on, unless it had copied nothing yet. If it is unknown whether
    /// the role was given back, every change is refused from then on, and the rollback is finished as soon as ZooKeeper
    /// answers.
    pub async fn roll_back(&self, order: RollbackOrder) -> Result<RollbackReport, Failure> {
        self.check_running()?;
        // A broker that has just been restarted may still be tested with a proof topic. Wait for that to end, because
        // no controller would delete the topic after the rollback.
        let deadline = Instant::now() + if order.dry_run { Duration::ZERO } else { PROOF_ENDS_WITHIN };
        while proof_topic_names(&self.rollback_context.log.image()).next().is_some() && Instant::now() < deadline {
            sleep(PROOF_POLL).await;
        }

        // Keep new permits out until the rollback ends, because a broker that starts in KRaft mode afterwards would
        // find no controller.
        let _ledger = self.ledger.lock().await;
        let check_permits = || -> Result<(), Failure> {
            if order.despite_brokers || self.log.is_sealed() {
                return Ok(());
            }
            self.ledger.read()?.check_no_permits().map_err(|failure| {
                failure.next_by(
                    OperatorAction::accept_for(diagnostics::Code::BrokerLeftBehind, ['*']),
                    "or, if you are sure that the broker won't be restarted, go on",
                )
            })
        };
        check_permits()?;
        // If this controller is only being elected, it may not have applied the last permit yet. So check again once it leads.
        self.rollback_context.run(order, check_permits).await
    }

    /// Finds what would refuse a rollback, and holds nothing up meanwhile.
    pub(super) async fn check_rollback(&self) -> Result<RollbackCheck, Failure> {
        self.check_running()?;
        self.rollback_context.check().await
    }

    /// Whether a rollback has begun, so that it is no fault if a broker is the controller in ZooKeeper.
    pub fn is_rolling_back(&self) -> bool {
        self.rollback_context.may_have_rolled_back()
    }

    /// Returns once there is nothing left to control, because a rollback or a hand-over is done.
    ///
    /// # Errors
    /// One of them stopped the migration but was not finished. The client that asked for it got the full failure.
    pub async fn wait_until_over(&self) -> Result<ShutdownReason, Failure> {
        let mut outcome = self.rollback_context.outcome.subscribe();
        let outcome = outcome.wait_for(Option::is_some).await.map(|outcome| outcome.clone());
        match outcome {
            Ok(Some(Err(reason))) => {
                Err(Failure::failed("the controller was stopped by a rollback or a hand-over that failed")
                    .because(&reason)
                    .next("run the same command again to finish it"))
            }
            Ok(Some(Ok(ending))) => Ok(ending),
            Ok(None) | Err(_) => std::future::pending().await,
        }
    }
}

/// Rolls back without a running controller: opens the directory and, if dual-write was under way, first finishes what
/// is half written, as a controller would.
///
/// # Errors
/// As [`Controller::roll_back`]; or the directory is in use, damaged, can't be read, or belongs to another cluster.
pub async fn roll_back_on_disk(
    options: ControllerOptions,
    data_dir: DataDir,
    order: RollbackOrder,
) -> Result<RollbackReport, Failure> {
    check_same_cluster(&options, &data_dir).await?;
    let log = match KraftLog::open(options.log_options(&data_dir)).await {
        Ok(log) => Arc::new(log) as Arc<dyn QuorumLog>,
        // One of several controllers can't open its log without the others. If the rollback is done, reading the log is
        // enough.
        Err(error)
            if error.kind() == ErrorKind::Invalid
                && let Some(seal) = RollbackSeal::read(&data_dir.path)?.filter(RollbackSeal::is_done) =>
        {
            return report_finished_rollback(options, data_dir, &seal, order, error).await;
        }
        Err(error) => return Err(explain_open_failure_for_rollback(error, &data_dir)),
    };

    let version = log.image().features().metadata_version().unwrap_or(options.metadata_version);
    let connector = Arc::clone(&options.connector);
    let quorum = Arc::<dyn QuorumLog>::clone(&log);
    let store = Arc::new(zk_store(connector, &options.settings, quorum, version, options.deletions_share_max));
    let zookeeper = options.connector.describe();
    let job =
        RollbackJob::new(Arc::clone(&log), store, None, &data_dir, zookeeper, order, options.interceptor.as_ref());

    let result = job.run_without_a_controller().await;
    log.shutdown().await.map_err(|error| explain_store_error(error).while_doing("the log did not close cleanly"))?;
    match result? {
        Some(report) => Ok(report),
        None => {
            drop(log);
            roll_back_with_controller(options, data_dir, order).await
        }
    }
}

/// Reports on a rollback that is done, including whether a broker is the controller by now. The log is only read,
/// because opening it has failed with `not_opened`.
async fn report_finished_rollback(
    options: ControllerOptions,
    data_dir: DataDir,
    seal: &RollbackSeal,
    order: RollbackOrder,
    not_opened: Error,
) -> Result<RollbackReport, Failure> {
    let path = data_dir.path.clone();
    let log = run_blocking("the log was not read", move || LogOnDisk::read(&path, None)).await?;
    let version = log.image.features().metadata_version().unwrap_or(options.metadata_version);
    let target = RollbackTarget {
        cluster_id: data_dir.cluster_id.clone(),
        data_dir: Some(data_dir.path.display().to_string()),
        zookeeper: options.connector.describe(),
    };

    // Brokers may have given replicas to any controller that has led: see `late_topics`.
    let voters = || seal.voters.iter().copied().map(NodeId).collect();
    let quorum = Arc::new(FixedQuorum::new(data_dir.quorum().identity(), voters()));
    let store = Arc::new(zk_store(options.connector, &options.settings, quorum, version, None));
    let ports = RollbackPorts {
        log: Arc::new(LogAtRest::from(log)),
        role: Arc::<ZkStore>::clone(&store),
        keeper: Arc::new(SealKeeper::new(&data_dir.path, voters())),
    };

    let job = RollbackJob::at_rest(ports, store, target, order);
    if job.plan_that_needs_a_controller().await?.is_some() {
        // ZooKeeper holds the migration again, perhaps from a backup. Rolling that back takes a controller.
        return Err(explain_open_failure_for_rollback(not_opened, &data_dir));
    }
    job.run().await
}

/// Explains why the log could not be opened for a rollback without a running controller. `Invalid` is the error of a
/// log that belongs to a quorum of several controllers.
fn explain_open_failure_for_rollback(error: Error, data_dir: &DataDir) -> Failure {
    let is_invalid = error.kind() == ErrorKind::Invalid;
    let failure = explain_open_failure(error, &data_dir.path, false);
    if !is_invalid {
        return failure;
    }
    failure.next_by(
        OperatorAction::RollBack,
        "one of several controllers can't decide this alone: start all of them again, including those \
         in which a rollback was begun, and roll back on the one that leads",
    )
}

async fn roll_back_with_controller(
    options: ControllerOptions,
    data_dir: DataDir,
    order: RollbackOrder,
) -> Result<RollbackReport, Failure> {
    // No broker is served meanwhile. Afterwards a broker is the controller again.
    let options = ControllerOptions { unserved_brokers: true, registers_brokers: false, ..options };
    let controller = Controller::open(options, data_dir).await?;
    let result = controller.roll_back(order).await;
    let stopped = controller.stop().await;
    let report = result?;
    stopped?;
    Ok(report)
}

#[cfg(test)]
mod on_the_fake_zookeeper {
    use std::collections::BTreeMap;
    use std::path::Path;

    use data_directory::rollback_seal::ROLLBACK_FILE;
    use kafka_config::Properties;
    use metadata_core::id::NodeId;
    use metadata_core::metadata_version::MetadataVersion;
    use store_kraft::PeerOptions;
    use zk_session::config::ZkSettings;
    use zk_session::fake::FakeZooKeeper;
    use znodes::backup::ZkBackup;

    use super::*;

    /// An operator who is told to start a broker and to check again has only this directory.
    #[tokio::test]
    async fn one_of_several_tells_by_itself_what_became_of_a_rollback() {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../kafka/znodes/testdata/captured/kafka-3.9.2.jsonl");
        let backup = ZkBackup::parse(&std::fs::read_to_string(file).unwrap()).unwrap();
        let connector = FakeZooKeeper::holding(&backup).connector().as_superuser();
        let properties = Properties::new().with("zookeeper.connect", "localhost:2181");
        let settings = ZkSettings::from_properties(&properties, &|_| Ok(String::new())).unwrap();
        let cluster_id = crate::inspect_cluster(&connector).await.unwrap().cluster_id;
        let outer = tempfile::tempdir().unwrap();
        let path = outer.path().join("controller-3000");
        let version = MetadataVersion::LATEST_PRODUCTION;
        let data_dir = DataDir::prepare(&path, NodeId(3000), &cluster_id, version).unwrap();
        let options = ControllerOptions::new(Arc::new(connector), settings);
        let several = BTreeMap::from([3000, 3001, 3002].map(|id| (NodeId(id), format!("127.0.0.1:{}", id - 2999))));
        let mut log_options = options.log_options(&data_dir);
        log_options.peers = Some(PeerOptions::new("127.0.0.1:0", several));
        KraftLog::open(log_options).await.unwrap().shutdown().await.unwrap();

        let order = RollbackOrder { dry_run: false, election_max: Duration::ZERO, despite_brokers: false };
        let begun = roll_back_on_disk(options.clone(), data_dir.clone(), order).await.unwrap_err();
        assert!(format!("{begun:#}").contains("one of several controllers can't decide this alone"), "{begun}");
        let seal = r#"{"version":1,"begun_ms":1,"done_ms":2,"start_state":"MIGRATING","raised_to":8,"voters":[3000,3001,3002],"kept":[]}"#;
        std::fs::write(path.join(ROLLBACK_FILE), seal).unwrap();
        let report = roll_back_on_disk(options, data_dir, order).await.unwrap();
        assert_eq!(
            (report.rolled_back, report.wrote, report.start_state.name()),
            (true, false, "ROLLED_BACK"),
            "{report:?}"
        );
    }
}
