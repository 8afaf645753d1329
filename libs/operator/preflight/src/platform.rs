//! Where the brokers run: on machines, or in pods.

use async_trait::async_trait;
use checks::{ClusterFacts, MachineFacts};
use deployment::hosts::BrokerHost;
use deployment::installation::{HoldSearch, find_holds, save_installation};
use deployment::kubernetes::BrokerPods;
use deployment::restart::broker_facts::InspectedBroker;
use deployment::setup::MigrationSetup;
use diagnostics::Failure;
use kafka_log::BrokerDir;
use kafka_wire::client::ChannelSecurity;
use metadata_core::id::NodeId;

use crate::machines::inspect_machines;

/// What still needs ZooKeeper or the old release.
#[derive(Debug, Clone)]
pub struct MigrationRemains {
    /// What uses ZooKeeper, or has its data there.
    pub zookeeper: HoldSearch,
    /// What uses the old release of Kafka; `None` for pods, which have none.
    pub old_release: Option<HoldSearch>,
    /// What else should be changed, each with its remedy.
    pub warnings: Vec<String>,
}

/// What a check reads from the machines or pods on which the brokers and controllers run.
#[async_trait(?Send)]
pub(crate) trait BrokerPlatform {
    /// Returns the facts about the controllers' machines or pods, and those about the brokers'.
    async fn inspect_all(
        &self,
        security: &ChannelSecurity,
        facts: &ClusterFacts,
    ) -> Result<(Vec<MachineFacts>, Vec<InspectedBroker>), Failure>;

    async fn list_log_directories(&self, id: NodeId) -> Result<Vec<BrokerDir>, Failure>;

    /// Copies what stays after the migration into the operator's folder, and returns the path of the page about it.
    async fn save_installation(&self) -> Result<String, Failure>;

    /// What still needs ZooKeeper or the old release there.
    async fn find_remains(&self) -> Result<MigrationRemains, Failure>;
}

pub(crate) fn choose_platform(setup: &MigrationSetup) -> Box<dyn BrokerPlatform + '_> {
    match BrokerPods::of(setup) {
        Some(pods) => Box::new(PodPlatform(pods)),
        None => Box::new(MachinePlatform(setup)),
    }
}

struct MachinePlatform<'a>(&'a MigrationSetup);

#[async_trait(?Send)]
impl BrokerPlatform for MachinePlatform<'_> {
    async fn inspect_all(
        &self,
        security: &ChannelSecurity,
        facts: &ClusterFacts,
    ) -> Result<(Vec<MachineFacts>, Vec<InspectedBroker>), Failure> {
        inspect_machines(self.0, security, facts).await
    }

    async fn list_log_directories(&self, id: NodeId) -> Result<Vec<BrokerDir>, Failure> {
        BrokerHost::read(&self.0.file, id).await?.list_log_directories().await
    }

    async fn save_installation(&self) -> Result<String, Failure> {
        save_installation(self.0).await
    }

    async fn find_remains(&self) -> Result<MigrationRemains, Failure> {
        let holds = find_holds(&self.0.file).await?;
        Ok(MigrationRemains {
            zookeeper: holds.on_zookeeper,
            old_release: Some(holds.on_old_release),
            warnings: Vec::new(),
        })
    }
}

struct PodPlatform<'a>(BrokerPods<'a>);

#[async_trait(?Send)]
impl BrokerPlatform for PodPlatform<'_> {
    async fn inspect_all(
        &self,
        security: &ChannelSecurity,
        facts: &ClusterFacts,
    ) -> Result<(Vec<MachineFacts>, Vec<InspectedBroker>), Failure> {
        self.0.inspect_all(security, facts).await
    }

    async fn list_log_directories(&self, id: NodeId) -> Result<Vec<BrokerDir>, Failure> {
        self.0.list_log_directories(id).await
    }

    async fn save_installation(&self) -> Result<String, Failure> {
        self.0.save_installation().await
    }

    async fn find_remains(&self) -> Result<MigrationRemains, Failure> {
        let (zookeeper, warnings) = self.0.find_remains().await?;
        Ok(MigrationRemains { zookeeper, old_release: None, warnings })
    }
}
