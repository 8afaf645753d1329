//! Brokers under systemd, or under the operator's commands.

use std::collections::BTreeSet;
use std::rc::Rc;

use async_trait::async_trait;
use control_protocol::roll::RestartBaseline;
use diagnostics::Failure;
use kafka_config::Properties;
use kafka_config::kraft_mode::in_kraft_mode;
use metadata_core::id::NodeId;
use rollout::broker_file::select_migration_settings;
use rollout::port::{
    AgentOutcome, AgentStop, BrokerServers, BrokerState, ClientReading, KraftConfig, PreparedSwitch, ReturnTrial,
    SwitchOrder, SwitchOutcome, SwitchTarget,
};
use tokio::time::Instant;

use crate::change::{BrokerRestart, MachineChanger};
use crate::hosts::{BrokerHost, BrokerPlace, TriedBrokers};
use crate::restart::prepare::{PreparedConfig, prepare_on_machine};
use crate::setup::MigrationSetup;

const OWN_LAUNCH_UNTRIED: &str = "the old launch was not tried, because your own command starts the brokers";

/// The machines under `[brokers.hosts]`.
pub(super) struct BrokerMachines<'a> {
    setup: &'a MigrationSetup,
    changer: Rc<dyn MachineChanger>,
    tried_brokers: TriedBrokers<'a>,
}

impl<'a> BrokerMachines<'a> {
    pub(super) fn new(setup: &'a MigrationSetup, changer: Rc<dyn MachineChanger>) -> Self {
        Self { setup, changer, tried_brokers: TriedBrokers::default() }
    }
}

/// Plans a switch, and tries what the broker will need afterwards. The inner failure says why it would not start.
async fn plan_restart(host: &BrokerHost<'_>, order: &SwitchOrder) -> Result<Result<BrokerRestart, Failure>, Failure> {
    let restart = host.plan_switch(order).await?;
    if restart.is_ok()
        && order.target == SwitchTarget::ZooKeeperMode
        && let Some(refusal) = host.try_own_zookeeper(&order.new_file).await?
    {
        return Ok(Err(refusal));
    }
    Ok(restart)
}

struct BrokerSwitch<'a> {
    changer: &'a dyn MachineChanger,
    /// The planned restart, or why the broker would not start.
    restart: Result<BrokerRestart, Failure>,
}

#[async_trait(?Send)]
impl PreparedSwitch for BrokerSwitch<'_> {
    async fn run(&self, stop_by: Instant) -> Result<SwitchOutcome, Failure> {
        match &self.restart {
            Ok(restart) => self.changer.restart(restart, stop_by).await,
            Err(refusal) => Ok(SwitchOutcome::Failed(refusal.clone())),
        }
    }
}

#[async_trait(?Send)]
impl BrokerServers for BrokerMachines<'_> {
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
        let controller = self.setup.derive_file_for_brokers(NodeId(self.setup.file.controllers.first_id.into()))?;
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
        Ok(Box::new(BrokerSwitch { changer: &*self.changer, restart: plan_restart(&host, &order).await? }))
    }

    async fn try_return(&self, id: NodeId, order: &SwitchOrder) -> Result<ReturnTrial, Failure> {
        let host = BrokerHost::read(&self.setup.file, id).await?;
        if !host.is_running() {
            return Err(Failure::failed("it does not run"));
        }
        let checked = match plan_restart(&host, order).await? {
            Ok(restart) => restart.preparation.run_checks().await?,
            Err(refusal) => Err(refusal),
        };
        let limit = if host.has_known_launch() { None } else { Some(OWN_LAUNCH_UNTRIED) };
        match checked {
            Ok(()) => Ok(ReturnTrial::Passed { limit }),
            Err(refusal) => Ok(ReturnTrial::Refused(refusal)),
        }
    }

    async fn start_forwarding(&self, id: NodeId, controllers: &BTreeSet<NodeId>) -> Result<AgentOutcome, Failure> {
        let host = BrokerHost::read(&self.setup.file, id).await?;
        let outcome = host.reach_agent().start_forwarding(controllers).await?;
        if outcome == AgentOutcome::Obeyed
            && let Some(change) = host.plan_watcher(controllers).await?
        {
            self.changer.apply(change).await?;
        }
        Ok(outcome)
    }

    async fn stop_agent(&self, id: NodeId, extent: AgentStop) -> Result<(), Failure> {
        BrokerHost::read(&self.setup.file, id).await?.reach_agent().switch_off(extent).await
    }

    async fn remove_watcher(&self, id: NodeId) -> Result<(), Failure> {
        let change = BrokerPlace::find(&self.setup.file, id)?.plan_watcher_removal();
        self.changer.apply(change).await.map(drop)
    }

    async fn tidy_up_after_rollback(&self, id: NodeId) -> Result<(), Failure> {
        let change = BrokerPlace::find(&self.setup.file, id)?.plan_tidying_after_rollback().await?;
        self.changer.apply(change).await.map(drop)
    }

    async fn tidy_up_after_migration(&self, id: NodeId) -> Result<Vec<String>, Failure> {
        let host = BrokerHost::read(&self.setup.file, id).await?;
        let plan = host.plan_tidying_after_migration().await?;
        self.changer.apply(plan.change).await?;
        match &self.setup.file.brokers.agent {
            Some(folder) if plan.is_agent_left => Ok(vec![format!(
                "brokers no longer need the agent: take it out of whatever starts them, then delete {folder} on their machines"
            )]),
            _ => Ok(Vec::new()),
        }
    }

    async fn lock_out_zookeeper_mode(&self, id: NodeId) -> Result<(), Failure> {
        let change = BrokerHost::read(&self.setup.file, id).await?.plan_lock_out().await?;
        self.changer.apply(change).await.map(drop)
    }
}
