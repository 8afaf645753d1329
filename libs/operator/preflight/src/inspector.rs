//! ZooKeeper and the brokers' listeners, as the operator's machine reaches them.

use async_trait::async_trait;
use checks::{CheckStage, ControllerRoleHolder, MarkerState, check, group_findings};
use chrono::Utc;
use controller::inspect_cluster;
use deployment::setup::MigrationSetup;
use diagnostics::{Code, Failure};
use restart_control::roll::list_lagging_brokers;
use rollout::port::{CheckVerdict, ClusterInspector, ZooKeeperHealth, ZooKeeperState};

use crate::activity::check_no_migration;
use crate::platform::choose_platform;
use crate::{CheckRequest, CheckSummary, ZooKeeperSource, ZooKeeperTarget, backup, check_cluster, save_remedies};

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
        let connector = self.open_zookeeper().await?.connector;
        let (traces, summary) =
            tokio::try_join!(check_no_migration(connector.as_ref()), inspect_cluster(connector.as_ref()))?;
        Ok(ZooKeeperState {
            has_migration: traces.marker != MarkerState::None
                || matches!(traces.role, Some(ControllerRoleHolder::KRaft(_))),
            controller: if let Some(ControllerRoleHolder::Broker(id)) = traces.role { Some(id.0) } else { None },
            registered: summary.alive.iter().filter_map(|name| name.parse().ok()).collect(),
        })
    }

    async fn read_health(&self) -> Result<ZooKeeperHealth, Failure> {
        let facts = CheckRequest::of_setup(self.setup).await?.gather().await?.1.facts;
        let (brokers, found) = (&facts.brokers, check(CheckStage::Report, &facts));
        let describe = |codes: &[Code]| -> Vec<_> {
            let meant: Vec<_> = found.iter().filter(|it| codes.contains(&it.code)).cloned().collect();
            group_findings(&meant).iter().map(|it| format!("{}: {}", it.describe_subjects(), it.cause)).collect()
        };
        let unreadable =
            facts.image.is_none().then(|| "the metadata in ZooKeeper can't be read: run `zk2kraft check`".to_owned());
        let absent =
            facts.image.iter().flat_map(|it| it.topics().tally().brokers()).filter(|id| !brokers.running.contains(id));
        Ok(ZooKeeperHealth {
            registered: brokers.running.iter().map(|id| id.0).collect(),
            answering: brokers.protocols.keys().map(|id| id.0).collect(),

            obstacles: unreadable.into_iter().chain(describe(&UNSAFE_TO_RESTART)).collect(),
            out_of_sync: facts.image.iter().flat_map(list_lagging_brokers).chain(absent).map(|id| id.0).collect(),
            too_few_replicas: describe(&[Code::TooFewReplicas]),
        })
    }

    async fn check(&self) -> Result<CheckVerdict, Failure> {
        let examined = check_cluster(&CheckRequest::of_setup(self.setup).await?).await?;
        let verdict = CheckSummary::of(&examined);
        Ok(CheckVerdict {
            summary: verdict.refuse_blockers().map(|()| verdict.summary.clone()),
            lines: [verdict.lines, save_remedies(&examined.findings)].concat(),
            is_large: examined.is_large(),
        })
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
