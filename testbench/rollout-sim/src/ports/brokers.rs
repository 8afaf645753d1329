//! The brokers' machines.

use std::collections::BTreeSet;

use async_trait::async_trait;
use control_protocol::roll::RestartBaseline;
use diagnostics::{Acceptance, AdvisedAct, Code, Failure, MissingFact};
use kafka_config::Properties;
use metadata_core::id::NodeId;
use rollout::port::{
    AgentOutcome, AgentStop, BrokerServers, BrokerState, ClientCounters, ClientReading, KraftConfig, PreparedSwitch,
    RefusalLog, ReturnTrial, SwitchOrder, SwitchOutcome, SwitchTarget,
};
use tokio::time::{Instant, sleep};

use super::operator_steps::OperatorStep;
use super::{CallFault, SimPorts};
use crate::rules::RolloutRule;
use crate::world::{OutcomeSlot, SimWorld, SwitchDelivery, TICK};

struct SimSwitch<'a> {
    ports: &'a SimPorts<'a>,
    broker: i32,
    order: SwitchOrder,
    /// Why its preparation has found that the broker would not start.
    refusal: Option<Failure>,
}

#[async_trait(?Send)]
impl PreparedSwitch for SimSwitch<'_> {
    async fn run(&self, stop_by: Instant) -> Result<SwitchOutcome, Failure> {
        if let Some(refusal) = &self.refusal {
            return Ok(SwitchOutcome::Failed(refusal.clone()));
        }
        let outcome = OutcomeSlot::default();
        let fault = self.ports.draw_fault("switch");
        let delivery =
            SwitchDelivery { broker: self.broker, order: self.order.clone(), stop_by, outcome: outcome.clone() };
        if self.ports.is_left_to_operator() {
            let state = self.ports.call_with(fault, |world| Ok(world.reach_broker(self.broker)?.read_state())).await?;
            if state.has_failed
                && state.file == self.order.new_file
                && state.is_switched() == state.file.is_for_kraft_mode()
            {
                let failure = Failure::failed(format!("broker {} has its files, and does not run", self.broker));
                return Ok(SwitchOutcome::Failed(
                    failure.next_asking_for(AdvisedAct::BringBrokerBack(self.broker), "start it"),
                ));
            }
            let deliver = OperatorStep::Change(Box::new(|world| world.deliver(delivery)));
            self.ports.operator_steps.borrow_mut().extend([deliver, OperatorStep::AwaitSwitch(outcome)]);
            return Ok(SwitchOutcome::LeftToOperator);
        }
        if fault == Some(CallFault::Delay) {
            self.ports.world.borrow_mut().late_switches.push((Instant::now() + CallFault::DELAY, delivery));
            return self.ports.die().await;
        }
        self.ports.call_with(fault, |world| world.deliver(delivery)).await?;
        loop {
            if let Some(outcome) = outcome.take() {
                return Ok(outcome);
            }
            sleep(TICK).await;
        }
    }
}

fn find_refusal(world: &mut SimWorld, id: NodeId, order: &SwitchOrder) -> Result<Option<Failure>, Failure> {
    let broker = world.reach_broker(id.0)?;
    if order.target != SwitchTarget::ZooKeeperMode || broker.process.is_none() || !broker.is_zookeeper_sick {
        return Ok(None);
    }
    let refusal = Failure::failed(format!("ZooKeeper would not serve broker {id}")).next("repair ZooKeeper");
    Ok(Some(refusal.with_code(Acceptance::new(Code::OldLaunchFails, id))))
}

fn check_agent_is_allowed(world: &mut SimWorld, id: NodeId) {
    if world.route.forbids_agent {
        world.violate(RolloutRule::AgentIsAsChosen, format!("broker {id} has got an order for the forbidden agent"));
    }
}

#[async_trait(?Send)]
impl BrokerServers for SimPorts<'_> {
    fn list_brokers(&self) -> Vec<NodeId> {
        self.world.borrow().brokers.iter().filter(|(_, broker)| broker.is_listed).map(|(id, _)| NodeId(*id)).collect()
    }

    fn unlist_broker(&self, id: NodeId) -> Result<(), Failure> {
        self.world.borrow_mut().brokers.entry(id.0).and_modify(|broker| broker.is_listed = false);
        Ok(())
    }

    async fn read_state(&self, id: NodeId) -> Result<BrokerState, Failure> {
        self.call("read_state", |world| Ok(world.reach_broker(id.0)?.read_state())).await
    }

    async fn read_clients(&self, id: NodeId) -> Result<ClientReading, Failure> {
        self.call("read_clients", |world| {
            let process =
                world.reach_broker(id.0)?.process.map(|process| process.number.to_string()).unwrap_or_default();
            let reaches_start = !world.rotated_logs.contains(&id.0);
            let log = RefusalLog { reaches_start, refusals: world.logged_refusals.clone() };
            let has_jmx = !world.brokers_without_jmx.contains(&id.0);
            let counters =
                if has_jmx { Ok(ClientCounters::default()) } else { Err(MissingFact::new("it offers no JMX")) };
            Ok(ClientReading { process, counters, log: Ok(log) })
        })
        .await
    }

    async fn derive_kraft_config(&self, id: NodeId, _: &RestartBaseline) -> Result<KraftConfig, Failure> {
        self.call("derive_kraft_config", |world| {
            let old = world.reach_broker(id.0)?.state.file.parse()?;
            let kept = old.iter().filter(|(key, _)| !key.starts_with("zookeeper."));
            let settings =
                kept.fold(Properties::new(), |all, (key, value)| all.with(key, value)).with("process.roles", "broker");
            Ok(KraftConfig { settings, ..KraftConfig::default() })
        })
        .await
    }

    async fn derive_migration_settings(&self, id: NodeId) -> Result<Properties, Failure> {
        self.call("derive_migration_settings", |world| {
            world.reach_broker(id.0).map(|_| Properties::new().with("zookeeper.metadata.migration.enable", true))
        })
        .await
    }

    async fn prepare_switch<'a>(
        &'a self,
        id: NodeId,
        order: SwitchOrder,
    ) -> Result<Box<dyn PreparedSwitch + 'a>, Failure> {
        let refusal = self.call("prepare_switch", |world| find_refusal(world, id, &order)).await?;
        Ok(Box::new(SimSwitch { ports: self, broker: id.0, order, refusal }))
    }

    async fn try_return(&self, id: NodeId, order: &SwitchOrder) -> Result<ReturnTrial, Failure> {
        self.call("try_return", |world| {
            if world.reach_broker(id.0)?.process.is_none() {
                return Err(Failure::failed("it does not run"));
            }
            Ok(find_refusal(world, id, order)?.map_or(ReturnTrial::Passed { limit: None }, ReturnTrial::Refused))
        })
        .await
    }

    async fn start_forwarding(&self, id: NodeId, _: &BTreeSet<NodeId>) -> Result<AgentOutcome, Failure> {
        let gets_watcher = !self.is_left_to_operator();
        self.call("start_forwarding", |world| {
            check_agent_is_allowed(world, id);
            world.reach_broker(id.0)?.start_forwarding(gets_watcher)
        })
        .await
    }

    async fn stop_agent(&self, id: NodeId, _: AgentStop) -> Result<(), Failure> {
        self.call("stop_agent", |world| {
            check_agent_is_allowed(world, id);
            world.reach_broker(id.0).map(|broker| broker.set_forwarding(false))
        })
        .await
    }

    async fn remove_watcher(&self, id: NodeId) -> Result<(), Failure> {
        let is_due = |world: &mut SimWorld| Ok(world.reach_broker(id.0)?.state.has_watcher);
        let remove =
            move |world: &mut SimWorld| world.reach_broker(id.0).map(|broker| broker.state.has_watcher = false);
        self.change("remove_watcher", is_due, remove).await
    }

    async fn tidy_up_after_rollback(&self, id: NodeId) -> Result<(), Failure> {
        let is_due = |world: &mut SimWorld| Ok(world.reach_broker(id.0)?.state.has_traces());
        self.change("tidy_up_after_rollback", is_due, move |world| world.reach_broker(id.0)?.tidy_up(true)).await
    }

    async fn lock_out_zookeeper_mode(&self, id: NodeId) -> Result<(), Failure> {
        let is_due = |world: &mut SimWorld| Ok(!world.reach_broker(id.0)?.is_locked_out);
        self.change("lock_out_zookeeper_mode", is_due, move |world| world.reach_broker(id.0)?.lock_out_zookeeper_mode())
            .await
    }

    async fn tidy_up_after_migration(&self, id: NodeId) -> Result<Vec<String>, Failure> {
        let is_due = |world: &mut SimWorld| Ok(world.reach_broker(id.0)?.state.zookeeper_file.is_some());
        self.change("tidy_up_after_migration", is_due, move |world| world.reach_broker(id.0)?.tidy_up(false)).await?;
        Ok(Vec::new())
    }
}
