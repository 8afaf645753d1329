//! Runs the acts of a rehearsal, one after the other.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use control_protocol::{RollbackOrder, VerifyReport};
use controller_engine::change::MetadataChange;
use controller_engine::control::ProgressReporter;
use controller_engine::{
    ClusterSummary, ComparisonDetail, ComparisonTarget, Controller, ControllerOptions, compare, explain_stop,
    inspect_cluster, peak_resident_bytes, zk_store,
};
use data_directory::data_dir::DataDir;
use diagnostics::{Acceptance, Code, Failure};
use metadata_core::id::NodeId;
use metadata_core::image::MetadataImage;
use metadata_core::metadata_version::MetadataVersion;
use migration::DriverState;
use preflight::{CheckResults, backup};
use tokio::time::timeout;
use zk_session::config::ZkSettings;
use zk_session::fake::FakeZooKeeper;
use zk_session::{ZkConnector, ZkOp};
use znodes::backup::ZkBackup;
use znodes::znode::path;

use super::brokers::ControllerCandidate;
use super::changes::{self, RehearsalChanges};
use super::report::{ActReport, REPORT_BUG, RehearsalReport};
use crate::digest::FamilyDigest;

/// The controllers' id, unless a broker's id is at least as high.
const NODE_ID: i32 = 3000;

/// How long a migration may wait for the same reason before the rehearsal fails, because nothing in it would end the
/// wait.
const WAITING_MAX: Duration = Duration::from_secs(20);

/// How long the simulated brokers may take to elect a controller.
const ELECTION_MAX: Duration = Duration::from_secs(10);

const COMPARISON_DETAIL: ComparisonDetail = ComparisonDetail { differences_max: 100, secrets: false };

/// What a rehearsal needs besides the backup.
pub struct RehearsalContext<'a> {
    /// The settings for ZooKeeper in Kafka's configuration.
    pub settings: ZkSettings,
    /// The metadata version of the logs.
    pub metadata_version: MetadataVersion,
    /// An empty folder for the controllers' directories.
    pub folder: &'a Path,
    /// Is called with each finished act.
    pub on_act: &'a dyn Fn(&ActReport),
}

/// Copies the ZooKeeper that was checked into memory, and rehearses in a temporary folder. `on_act` is called with each
/// finished act.
///
/// # Errors
/// As [`rehearse`], or ZooKeeper can't be read.
pub async fn rehearse_checked(checked: &CheckResults, on_act: &dyn Fn(&ActReport)) -> Result<RehearsalReport, Failure> {
    let copy = backup::read_without_access_lists(&checked.zookeeper).await?;
    let folder = tempfile::Builder::new().prefix("zk2kraft-rehearsal-").tempdir().map_err(|error| {
        Failure::failed("no temporary folder can be created").because(&error).next("check the space and TMPDIR")
    })?;
    let context = RehearsalContext {
        settings: checked.zookeeper.settings.clone(),
        metadata_version: checked.cluster.facts.controllers.metadata_version,
        folder: folder.path(),
        on_act,
    };
    rehearse(&copy, context).await
}

/// Rehearses a whole migration on a copy of `backup` in memory. Dropping the future cancels the rehearsal.
///
/// # Errors
/// The cluster could not be migrated as it is, with every reason. A difference is not an error.
pub async fn rehearse(backup: &ZkBackup, context: RehearsalContext<'_>) -> Result<RehearsalReport, Failure> {
    let zookeeper = FakeZooKeeper::holding(backup);
    let connector: Arc<dyn ZkConnector> = Arc::new(zookeeper.connector().as_superuser());
    let summary = inspect_cluster(connector.as_ref()).await?;
    let alive = summary.alive_ids();
    let candidate = match alive.first() {
        Some(broker) => Some(ControllerCandidate::start_candidacy(*broker, connector.as_ref()).await?),
        None => None,
    };

    let report = RehearsalReport {
        cluster_id: summary.cluster_id.clone(),
        brokers: alive.len(),
        topics: summary.topics,
        znodes: backup.znodes.len() as u64,
        ..RehearsalReport::default()
    };
    let mut run = RehearsalRun {
        context,
        zookeeper,
        connector,
        cluster_summary: summary,
        alive,
        report,
        act_began: Instant::now(),
    };
    let result = run.run_all().await;
    drop(candidate);
    result?;
    run.report.peak_resident_bytes = peak_resident_bytes();
    Ok(run.report)
}

struct RehearsalRun<'a> {
    context: RehearsalContext<'a>,
    zookeeper: FakeZooKeeper,
    connector: Arc<dyn ZkConnector>,
    cluster_summary: ClusterSummary,
    alive: BTreeSet<NodeId>,
    report: RehearsalReport,
    act_began: Instant,
}

impl RehearsalRun<'_> {
    async fn run_all(&mut self) -> Result<(), Failure> {
        let result = match self.migrate_and_roll_back().await {
            Ok(before) => self.migrate_again(&before).await,
            Err(failure) => Err(failure),
        };
        result.map_err(|failure| match self.report.acts.last() {
            None => failure,
            Some(last) => failure.while_doing(format!("the rehearsal stopped after this act: {}", last.act)),
        })
    }

    /// Runs the acts from the first copy to the rollback. Returns the cluster's metadata as it was first copied.
    async fn migrate_and_roll_back(&mut self) -> Result<MetadataImage, Failure> {
        let controller = self.start("first").await?;
        let status = controller.read_status().await;
        self.report.copy = status.copy.clone().unwrap_or_default();
        self.report.partitions = status.partitions;
        self.report.metadata_version = status.metadata_version.unwrap_or_default();
        let before = controller.image();
        self.compare_and_end_act(
            "copy",
            format!("{} records in one transaction", self.report.copy.records),
            &controller,
        )
        .await?;

        let plan = RehearsalChanges::new(&before, &self.alive);
        let mut made = self.apply_changes(&controller, plan.list_creations()).await?;
        made += self.apply_changes(&controller, plan.list_leader_moves(&controller.image())).await?;
        self.compare_and_end_act("dual write", format!("{made} changes, each written to both sides"), &controller)
            .await?;

        self.corrupt_znode()?;
        let (reporter, _reports) = ProgressReporter::new();
        let divergent = controller.verify(COMPARISON_DETAIL, &reporter).await?.total.divergent;
        let repaired = controller.repair().await?;
        if divergent == 0 || repaired.written == 0 {
            return Err(Failure::damaged("a znode that was changed behind the controller's back was not found")
                .next(REPORT_BUG));
        }
        self.compare_and_end_act(
            "repair",
            "a znode was changed behind the controller's back, found, and corrected".to_owned(),
            &controller,
        )
        .await?;

        controller.stop().await?;
        let controller = self.start("first").await?;
        let undone = self.apply_changes(&controller, plan.list_undo_changes()).await?;
        self.compare_and_end_act(
            "failover",
            format!("another leader took over, and undid the changes with {undone} more"),
            &controller,
        )
        .await?;

        // Without `despite_brokers` a broker that is down would block the rollback: it would seem to keep a replica of
        // the rehearsal's topic, although no broker has ever had one.
        let order = RollbackOrder { dry_run: false, election_max: ELECTION_MAX, despite_brokers: true };
        let rollback = controller.roll_back(order).await?;
        controller.stop().await?;
        if !rollback.troubles.is_empty() {
            return Err(Failure::failed("the controller role was given back, but the cluster would not be healthy")
                .whys(rollback.troubles));
        }
        let elected = match rollback.elected {
            Some(id) => format!("broker {id} is the controller again"),
            None => "no broker is alive that could be the controller".to_owned(),
        };
        let verified = self.compare_with(&before).await?;
        self.end_act("rollback", format!("{elected}, and ZooKeeper is as it was"), verified);
        Ok(before)
    }

    async fn migrate_again(&mut self, before: &MetadataImage) -> Result<(), Failure> {
        let controller = self.start("second").await?;
        let records = controller.read_status().await.copy.unwrap_or_default().records;
        self.report.families = FamilyDigest::of(before, &controller.image());
        self.compare_and_end_act("second migration", format!("{records} records"), &controller).await?;

        let leave_all_behind = Acceptance::new(Code::BrokerLeftBehind, '*');
        controller.finalize_locked_out(&[leave_all_behind].into_iter().collect()).await?;
        let writes_before = self.zookeeper.multi_count();
        let made = self
            .apply_changes(&controller, RehearsalChanges::new(&controller.image(), &self.alive).list_creations())
            .await?;
        controller.stop().await?;

        let late_writes = self.zookeeper.multi_count() - writes_before;
        if late_writes > 0 {
            return Err(Failure::damaged(format!(
                "ZooKeeper was written {late_writes} times after the migration was finalized"
            ))
            .next(REPORT_BUG));
        }
        self.end_act("finalize", format!("{made} more changes, and ZooKeeper is no longer written to"), None);
        Ok(())
    }

    /// Empties a znode of the rehearsal's own user, behind the controller's back.
    fn corrupt_znode(&self) -> Result<(), Failure> {
        self.zookeeper.foreign(vec![ZkOp::set_data(path::user(changes::NAME), "{}", None)])?;
        Ok(())
    }

    /// Starts a controller in the directory of this name, and returns once it dual-writes.
    async fn start(&self, directory: &str) -> Result<Controller, Failure> {
        let RehearsalContext { settings, metadata_version, folder, .. } = &self.context;
        let highest_broker_id = self.alive.last().map_or(0, |id| id.0);
        let node_id = NodeId(NODE_ID.max(highest_broker_id.saturating_add(1)));
        let data_dir = folder.join(directory);
        let cluster_id = self.cluster_summary.cluster_id.clone();
        let data_dir = DataDir::prepare_async(data_dir, node_id, cluster_id, *metadata_version).await?;

        // The brokers' configuration may not enable the migration yet.
        let settings = ZkSettings { migration_enable: Some(true), ..settings.clone() };
        let mut options = ControllerOptions::new(Arc::clone(&self.connector), settings);
        options.metadata_version = *metadata_version;
        options.unserved_brokers = true;

        let controller = Controller::start(options, data_dir).await?;
        match wait_until_caught_up(&controller).await {
            Ok(()) => Ok(controller),
            Err(failure) => {
                if let Err(error) = controller.stop().await {
                    tracing::debug!(%error, "the controller did not stop");
                }
                Err(failure)
            }
        }
    }

    /// Makes the changes, and returns their number. Before the finalization it also waits until ZooKeeper has them.
    async fn apply_changes(&mut self, controller: &Controller, changes: Vec<MetadataChange>) -> Result<usize, Failure> {
        let count = changes.len();
        for change in changes {
            let made = controller.change(&change).await?;
            self.report.changes.extend(made.summary);
        }
        if !controller.read_status().await.finalized {
            wait_until_caught_up(controller).await?;
        }
        Ok(count)
    }

    /// Compares ZooKeeper with the log, and ends the act.
    async fn compare_and_end_act(
        &mut self,
        act: &'static str,
        description: String,
        controller: &Controller,
    ) -> Result<(), Failure> {
        let (reporter, _reports) = ProgressReporter::new();
        let verified = controller.verify(COMPARISON_DETAIL, &reporter).await?;
        self.end_act(act, description, verified);
        Ok(())
    }

    /// Compares ZooKeeper with what it held before.
    async fn compare_with(&self, before: &MetadataImage) -> Result<VerifyReport, Failure> {
        let settings = &self.context.settings;
        let placeholder = DataDir::placeholder(&self.cluster_summary.cluster_id);
        let version = self.context.metadata_version;
        let store = zk_store(Arc::clone(&self.connector), settings, placeholder.quorum(), version, None);
        let (reporter, _reports) = ProgressReporter::new();
        let compared = ComparisonTarget { store: &store, connector: self.connector.as_ref(), settings };
        compare(compared, before, before.position().end_offset.0, COMPARISON_DETAIL, &reporter).await
    }

    /// Ends an act, with the result of the comparison after it.
    fn end_act(&mut self, act: &'static str, description: String, verified: impl Into<Option<VerifyReport>>) {
        let seconds = self.act_began.elapsed().as_secs_f64();
        self.act_began = Instant::now();

        let mut compared = 0;
        let mut divergent = 0;
        if let Some(verified) = verified.into() {
            compared = verified.total.compared;
            divergent = verified.total.divergent;
            let room = COMPARISON_DETAIL.differences_max.saturating_sub(self.report.differences.len());
            self.report.differences.extend(verified.differences.into_iter().take(room));
        }
        self.report.divergent += divergent;

        let act = ActReport { act, description, seconds, compared, divergent };
        (self.context.on_act)(&act);
        self.report.acts.push(act);
    }
}

/// Returns once the controller dual-writes and ZooKeeper has caught up with the log.
async fn wait_until_caught_up(controller: &Controller) -> Result<(), Failure> {
    let mut status = controller.watch();
    loop {
        let reason = {
            let current = status.borrow_and_update();
            if let Some(failure) = explain_stop(&current) {
                return Err(failure);
            }
            if current.state == DriverState::DualWrite && current.lag_records() == Some(0) {
                return Ok(());
            }
            current.reason.clone()
        };

        let changed = match &reason {
            None => status.changed().await,
            // A waiting controller reports the same reason again and again, so wait for a different one.
            Some(reason) => {
                let another = status.wait_for(|current| current.reason.as_ref() != Some(reason));
                let Ok(changed) = timeout(WAITING_MAX, another).await else {
                    return Err(Failure::blocked(
                        "the migration would wait, and nothing in the rehearsal would end that",
                    )
                    .whys(reason.each().iter().cloned())
                    .next("`zk2kraft check` shows what to do about it"));
                };
                changed.map(drop)
            }
        };
        if changed.is_err() {
            return Err(controller.wait_until_ended().await);
        }
    }
}

#[cfg(test)]
mod on_files {
    use kafka_config::Properties;
    use zk_session::config::PasswordEncoderSettings;

    use super::*;

    async fn rehearsed(backup: &ZkBackup) -> Result<RehearsalReport, Failure> {
        let nowhere = Properties::parse("zookeeper.connect=localhost:1").unwrap();
        let mut settings = ZkSettings::from_properties(&nowhere, &|_| Ok(String::new())).unwrap();
        let secret = backup.origin.password_encoder_secret.as_str();
        settings.password_encoder = Some(PasswordEncoderSettings::new(secret));
        let folder = tempfile::tempdir().unwrap();
        let metadata_version = MetadataVersion::LATEST_PRODUCTION;
        let context = RehearsalContext { settings, metadata_version, folder: folder.path(), on_act: &|_| {} };
        rehearse(backup, context).await
    }

    #[tokio::test]
    async fn clusters_that_kafka_made_go_there_and_back_and_nothing_differs() {
        for text in [
            include_str!("../../../../kafka/znodes/testdata/captured/kafka-3.9.2.jsonl"),
            include_str!("../../../../kafka/znodes/testdata/captured/kafka-3.9.2-secure.jsonl"),
            include_str!("../../../../kafka/znodes/testdata/captured/kafka-3.9.2-half-done.jsonl"),
        ] {
            let backup = ZkBackup::parse(text).unwrap();
            for backup in [backup.clone(), backup.without_secrets()] {
                let report = rehearsed(&backup).await.unwrap();
                assert_eq!(report.divergent, 0, "{report:#?}");
                let acts: Vec<_> = report.acts.iter().map(|act| act.act).collect();
                assert_eq!(
                    acts,
                    ["copy", "dual write", "repair", "failover", "rollback", "second migration", "finalize"]
                );
                assert!(report.changes.len() > 20, "{:#?}", report.changes);
                assert!(
                    report.families.len() > 4 && report.families.iter().all(FamilyDigest::same),
                    "{:#?}",
                    report.families
                );
            }
        }
    }

    #[tokio::test]
    async fn a_cluster_that_cannot_be_migrated_is_told_with_the_reason() {
        let mut backup =
            ZkBackup::parse(include_str!("../../../../kafka/znodes/testdata/captured/kafka-3.9.2.jsonl")).unwrap();
        let topic = backup.znodes.keys().find(|path| path.starts_with("/brokers/topics/")).unwrap().clone();
        backup.znodes.get_mut(&topic).unwrap().data = "odd".into();
        let failure = rehearsed(&backup).await.unwrap_err();
        assert!(failure.to_string().contains(&topic), "{failure}");
    }
}
