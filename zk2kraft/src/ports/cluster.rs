//! ZooKeeper and the brokers' listeners, as the operator's machine reaches them.

use async_trait::async_trait;
use checks::{CheckStage, Code, ControllerRoleHolder, MarkerState, check, group_findings};
use chrono::Utc;
use controller::inspect_cluster;
use diagnostics::Failure;
use restart_control::roll::list_lagging_brokers;
use rollout::port::{CheckVerdict, ClusterInspector, ZooKeeperHealth, ZooKeeperState};

use super::MachinePorts;
use crate::backup;
use crate::cli::{ZooKeeperArgs, ZooKeeperTarget};
use crate::export::check_no_migration;
use crate::preflight::{CheckArgs, CheckSummary, save_remedies};

/// While one of these is found, a restart could take a partition offline.
const UNSAFE_TO_RESTART: [Code; 4] =
    [Code::BrokerAbsent, Code::PartitionOffline, Code::PartitionUnderReplicated, Code::ReassignmentUnderWay];

impl MachinePorts<'_> {
    async fn open_zookeeper(&self) -> Result<ZooKeeperTarget, Failure> {
        ZooKeeperArgs::of_setup(self.setup).await?.open_quietly()
    }
}

#[async_trait(?Send)]
impl ClusterInspector for MachinePorts<'_> {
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
        let facts = CheckArgs::from_setup(self.setup.clone()).await?.gather(self.shell).await?.1.facts;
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
        let examined = CheckArgs::from_setup(self.setup.clone()).await?.examine(self.shell).await?;
        let verdict = CheckSummary::of(&examined);
        Ok(CheckVerdict {
            summary: verdict.refuse_blockers().map(|()| verdict.summary.clone()),
            lines: [verdict.lines, save_remedies(&examined.findings)].concat(),
            is_large: examined.is_large(),
        })
    }

    async fn save_installation(&self) -> Result<String, Failure> {
        match &self.pods {
            Some(pods) => pods.save_installation().await,
            None => crate::installation::save_installation(self.setup).await,
        }
    }

    async fn save_backup(&self) -> Result<String, Failure> {
        let name = format!("zookeeper-{}.backup", Utc::now().format("%Y%m%d-%H%M%S"));
        let (saved, _) = backup::read_until_stable(&self.open_zookeeper().await?).await?;
        self.setup.folder.write_secret(&name, &saved.to_text()).map(|()| format!("secrets/{name}"))
    }
}
