//! Implements the stages' port to ZooKeeper and the brokers' listeners, which are read from this machine.

use async_trait::async_trait;
use checks::{CheckOccasion, ClusterFacts, ControllerRoleHolder, MarkerState, check, group_findings};
use chrono::Utc;
use control_protocol::roll::{FindingSummary, ReplicaSync};
use controller_engine::cluster_check::{self, CheckedCluster, ClusterReader, read_migration_traces};
use controller_engine::inspect_cluster;
use deployment::setup::MigrationSetup;
use diagnostics::{AcceptedFindings, Code, Failure, Severity};
use kafka_config::controller_config::ControllerConfig;
use metadata_core::id::NodeId;
use restart_control::roll::list_lagging_brokers;
use rollout::port::{BrokerHealth, CheckOutcome, ClusterInspector, HealthObstacle, ZooKeeperHealth, ZooKeeperState};
use zk_session::ZkConnector;

use crate::platform::choose_platform;
use crate::{
    CheckRequest, CheckResults, CheckSummary, ZooKeeperSource, ZooKeeperTarget, backup, check_cluster, save_remedies,
};

/// While one of these is found, a restart could take a partition offline.
const UNSAFE_TO_RESTART: [Code; 4] =
    [Code::BrokerAbsent, Code::PartitionOffline, Code::PartitionUnderReplicated, Code::ReassignmentUnderWay];

/// The [`ClusterInspector`] for the cluster of `zk2kraft.toml`.
#[derive(Debug, Clone, Copy)]
pub struct SetupInspector<'a> {
    setup: &'a MigrationSetup,
}

impl<'a> SetupInspector<'a> {
    /// Opens no connection yet.
    pub fn new(setup: &'a MigrationSetup) -> Self {
        Self { setup }
    }

    async fn open_zookeeper(&self) -> Result<ZooKeeperTarget, Failure> {
        ZooKeeperSource::of_setup(self.setup).await?.open()
    }
}

#[async_trait(?Send)]
impl ClusterInspector for SetupInspector<'_> {
    async fn read_zookeeper(&self) -> Result<ZooKeeperState, Failure> {
        read_state(self.open_zookeeper().await?.connector.as_ref()).await
    }

    async fn read_health(&self) -> Result<ZooKeeperHealth, Failure> {
        let facts = CheckRequest::of_setup(self.setup).await?.gather().await?.1.facts;
        Ok(assess_health(&facts))
    }

    async fn check(&self) -> Result<CheckOutcome, Failure> {
        let results = check_cluster(&CheckRequest::of_setup(self.setup).await?).await?;
        let mut outcome = describe_outcome(&results, CheckSummary::for_folder(&results, &self.setup.folder));
        outcome.lines.extend(save_remedies(&results.findings));
        Ok(outcome)
    }

    async fn save_installation(&self) -> Result<String, Failure> {
        choose_platform(self.setup).save_installation().await
    }

    async fn save_backup(&self) -> Result<String, Failure> {
        let name = format!("zookeeper-{}.backup", Utc::now().format("%Y%m%d-%H%M%S"));
        let (saved, _) = backup::read_until_stable(&self.open_zookeeper().await?).await?;
        self.setup.folder.write_secret(&name, &saved.to_text()).map(|()| format!("secrets/{name}"))
    }
}

/// The [`ClusterInspector`] for the cluster of a controller's file. It looks at no machine, and writes only the backup,
/// into that controller's data directory.
#[derive(Clone)]
pub struct FileInspector {
    config: ControllerConfig,
    accepted: AcceptedFindings,
}

impl FileInspector {
    /// Opens no connection yet. `accepted` is added to the file's `zk2kraft.accept`.
    pub fn new(config: ControllerConfig, accepted: AcceptedFindings) -> Self {
        Self { config, accepted }
    }
}

#[async_trait(?Send)]
impl ClusterInspector for FileInspector {
    async fn read_zookeeper(&self) -> Result<ZooKeeperState, Failure> {
        read_state(ClusterReader::of_file(&self.config)?.zookeeper.connector.as_ref()).await
    }

    async fn read_health(&self) -> Result<ZooKeeperHealth, Failure> {
        Ok(assess_health(&ClusterReader::of_file(&self.config)?.gather(&self.accepted).await?.facts))
    }

    async fn check(&self) -> Result<CheckOutcome, Failure> {
        let reader = ClusterReader::of_file(&self.config)?;
        let CheckedCluster { findings, cluster } = reader.check(&self.accepted).await?;
        // A program gets only the failure, and not the lines above it.
        let blockers = Vec::from_iter(findings.iter().filter(|finding| finding.severity == Severity::Blocker).cloned());
        checks::refuse(&blockers, "this cluster can't be migrated yet")?;
        let zookeeper = reader.zookeeper;
        let results = CheckResults { zookeeper, cluster, findings, changes: Vec::new(), deferred: [].into() };
        Ok(describe_outcome(&results, CheckSummary::of(&results)))
    }

    async fn save_installation(&self) -> Result<String, Failure> {
        Err(Failure::usage("the files of the installation can't be saved without access to the machines"))
    }

    async fn save_backup(&self) -> Result<String, Failure> {
        let zookeeper = ClusterReader::of_file(&self.config)?.zookeeper;
        Ok(cluster_check::backup::save(&zookeeper, &self.config.data_dir).await?.display().to_string())
    }
}

async fn read_state(connector: &dyn ZkConnector) -> Result<ZooKeeperState, Failure> {
    let (traces, summary) = tokio::try_join!(read_migration_traces(connector), inspect_cluster(connector))?;
    Ok(ZooKeeperState {
        has_migration: traces.marker != MarkerState::None
            || matches!(traces.role, Some(ControllerRoleHolder::KRaft(_))),
        controller: if let Some(ControllerRoleHolder::Broker(id)) = traces.role { Some(id) } else { None },
        registered: summary.alive.iter().filter_map(|name| name.parse().ok()).map(NodeId).collect(),
    })
}

fn assess_health(facts: &ClusterFacts) -> ZooKeeperHealth {
    let brokers = &facts.brokers;
    let findings = check(CheckOccasion::Report, facts);

    let mut health = ZooKeeperHealth::default();
    if facts.image.is_none() {
        health.obstacles.push(HealthObstacle::MetadataUnreadable);
    }
    for group in group_findings(&findings) {
        let finding = FindingSummary {
            code: group.code,
            subjects: group.describe_subjects(),
            cause: group.cause.to_owned(),
            remedy: group.remedy.to_owned(),
        };
        if UNSAFE_TO_RESTART.contains(&finding.code) {
            health.obstacles.push(HealthObstacle::Finding(finding));
        } else if finding.code == Code::TooFewReplicas {
            health.too_few_replicas.push(finding);
        }
    }

    for id in facts.image.iter().flat_map(|image| image.topics().tally().brokers()) {
        health.brokers.insert(id, BrokerHealth::Absent);
    }
    let lagging = facts.image.as_ref().map(list_lagging_brokers).unwrap_or_default();
    for id in &brokers.running {
        let sync = if lagging.contains(id) { ReplicaSync::OutOfSync } else { ReplicaSync::InSync };
        let state =
            if brokers.protocols.contains_key(id) { BrokerHealth::Answering(sync) } else { BrokerHealth::Silent };
        health.brokers.insert(*id, state);
    }
    health
}

fn describe_outcome(results: &CheckResults, report: CheckSummary) -> CheckOutcome {
    let summary = report.refuse_blockers().map(|()| report.summary.clone());
    let has_relayed_brokers = !checks::list_relayed_brokers(&results.cluster.facts).is_empty();
    CheckOutcome { summary, lines: report.lines, is_large: results.is_large(), has_relayed_brokers }
}
