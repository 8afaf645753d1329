//! Brokers under systemd, or under the operator's commands.

use async_trait::async_trait;
use control_protocol::roll::RestartBaseline;
use deployment::hosts::{BrokerHost, BrokerPlace, BrokerSwitch};
use deployment::restart::prepare::{PreparedConfig, prepare_on_machine};
use diagnostics::Failure;
use kafka_config::Properties;
use kafka_config::kraft_mode::in_kraft_mode;
use metadata_core::id::NodeId;
use rollout::broker_file::select_migration_settings;
use rollout::port::{
    BrokerServers, BrokerState, ClientReading, KraftConfig, PreparedSwitch, SwitchOrder, SwitchTarget,
};

use super::MachinePorts;

#[async_trait(?Send)]
impl BrokerServers for MachinePorts<'_> {
    fn list_brokers(&self) -> Vec<NodeId> {
        self.setup.file.brokers.hosts.keys().copied().map(NodeId).collect()
    }

    fn unlist_broker(&self, id: NodeId) -> Result<(), Failure> {
        self.setup.folder.unlist_broker(id)
    }

    async fn read_state(&self, id: NodeId) -> Result<BrokerState, Failure> {
        BrokerPlace::find(&self.setup.file, id)?.read_state().await
    }

    async fn read_clients(&self, id: NodeId) -> Result<ClientReading, Failure> {
        BrokerHost::read(&self.setup.file, id).await?.read_clients().await
    }

    async fn derive_kraft_config(&self, id: NodeId, baseline: &RestartBaseline) -> Result<KraftConfig, Failure> {
        let file = &self.setup.file;
        let check = async |host: &BrokerHost<'_>| {
            let PreparedConfig { new, remarks } = prepare_on_machine(file, host, baseline).await?;
            Ok(KraftConfig {
                settings: new,
                min_in_sync: host.config().min_in_sync(),
                remarks,
                clients: host.clients.take(),
            })
        };
        self.tried_brokers.check(file, id, baseline.old_release.is_some(), check).await
    }

    async fn derive_migration_settings(&self, id: NodeId) -> Result<Properties, Failure> {
        let host = BrokerHost::read(&self.setup.file, id).await?;
        let controller = self.setup.derive_kafka_file(NodeId(self.setup.file.controllers.first_id.into()))?;
        let converted = in_kraft_mode(id, host.config(), &controller).map_err(Failure::from_error)?;
        Ok(select_migration_settings(id, host.config().written(), &converted))
    }

    async fn prepare_switch<'a>(
        &'a self,
        id: NodeId,
        order: SwitchOrder,
    ) -> Result<Box<dyn PreparedSwitch + 'a>, Failure> {
        let host = match self.tried_brokers.take(id) {
            Some(tried) if matches!(order.target, SwitchTarget::KraftMode { .. }) => tried,
            _ => BrokerHost::read(&self.setup.file, id).await?,
        };
        Ok(Box::new(BrokerSwitch::prepare(host, order).await?))
    }

    async fn tidy_up_after_rollback(&self, id: NodeId) -> Result<(), Failure> {
        BrokerPlace::find(&self.setup.file, id)?.tidy_up_after_rollback().await
    }

    async fn tidy_up_after_migration(&self, id: NodeId) -> Result<Vec<String>, Failure> {
        BrokerHost::read(&self.setup.file, id).await?.tidy_up_after_migration().await
    }

    async fn lock_out_zookeeper_mode(&self, id: NodeId) -> Result<(), Failure> {
        BrokerHost::read(&self.setup.file, id).await?.lock_out_zookeeper_mode().await
    }
}
