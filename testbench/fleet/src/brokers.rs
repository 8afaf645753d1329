//! Stand-ins as the brokers that `rollout` restarts.

use std::time::Instant;

use async_trait::async_trait;
use control_protocol::roll::RestartBaseline;
use diagnostics::Failure;
use kafka_config::Properties;
use metadata_core::id::NodeId;
use rollout::broker_file::ConfigFile;
use rollout::port::{
    BrokerServers, BrokerState, ClientReading, KraftConfig, PreparedSwitch, ReturnTrial, SwitchOrder, SwitchOutcome,
};
use tokio::time::timeout;

use crate::journey::FleetMigration;
use crate::ports::{FleetPorts, refuse};
use crate::report::RestartFigures;

const KRAFT_FILE: &str = "process.roles=broker";

impl FleetMigration<'_> {
    /// Restarts a broker in KRaft mode, and checks after each part that all brokers have the state of the log.
    pub(super) async fn restart(&self, broker: i32) -> Result<RestartFigures, Failure> {
        let mut leaves_seconds = 0.0;
        if self.brokers.alive().contains(&broker) {
            let began = Instant::now();
            self.brokers.shut_down(broker).await?;
            let known = self.wait_for_full_state("others lead the partitions of a broker that has shut down").await?;
            leaves_seconds = known.duration_since(began).as_secs_f64();
        }
        let started = Instant::now();
        let let_in = timeout(self.patience, self.brokers.start_in_kraft_mode(broker)).await;
        let_in.map_err(|_| Failure::failed(format!("broker {broker} was not let in")))??;
        let let_in = Instant::now();
        self.wait_until("every replica is in sync", || self.brokers.out_of_sync() == 0).await?;
        let known = self.wait_for_full_state("a broker is back").await?;
        self.shell.note(format_args!("broker {broker} is back in KRaft mode"));
        Ok(RestartFigures {
            broker,
            leaves_seconds,
            let_in_seconds: let_in.duration_since(started).as_secs_f64(),
            in_sync_seconds: known.duration_since(let_in).as_secs_f64(),
        })
    }
}

struct StandInSwitch<'a> {
    ports: &'a FleetPorts<'a>,
    id: NodeId,
}

#[async_trait(?Send)]
impl PreparedSwitch for StandInSwitch<'_> {
    async fn run(&self, _: tokio::time::Instant) -> Result<SwitchOutcome, Failure> {
        let figures = self.ports.fleet.restart(self.id.0).await?;
        self.ports.restarts.borrow_mut().push(figures);
        Ok(SwitchOutcome::Launched)
    }
}

#[async_trait(?Send)]
impl BrokerServers for FleetPorts<'_> {
    fn list_brokers(&self) -> Vec<NodeId> {
        (1..=self.fleet.report.brokers.cast_signed()).map(NodeId).collect()
    }

    async fn read_state(&self, id: NodeId) -> Result<BrokerState, Failure> {
        let is_running = self.fleet.brokers.alive().contains(&id.0);
        let is_switched = is_running && !self.fleet.brokers.in_zookeeper_mode().contains(&id.0);
        let file = ConfigFile::new(if is_switched { KRAFT_FILE } else { "" });
        Ok(BrokerState { file, is_running, ..BrokerState::default() })
    }

    async fn derive_kraft_config(&self, _: NodeId, _: &RestartBaseline) -> Result<KraftConfig, Failure> {
        Ok(KraftConfig { settings: Properties::parse(KRAFT_FILE)?, ..KraftConfig::default() })
    }

    async fn prepare_switch<'a>(&'a self, id: NodeId, _: SwitchOrder) -> Result<Box<dyn PreparedSwitch + 'a>, Failure> {
        Ok(Box::new(StandInSwitch { ports: self, id }))
    }

    async fn lock_out_zookeeper_mode(&self, _: NodeId) -> Result<(), Failure> {
        Ok(())
    }

    fn unlist_broker(&self, _: NodeId) -> Result<(), Failure> {
        refuse("unlist_broker")
    }

    async fn read_clients(&self, _: NodeId) -> Result<ClientReading, Failure> {
        refuse("read_clients")
    }

    async fn try_return(&self, _: NodeId, _: &SwitchOrder) -> Result<ReturnTrial, Failure> {
        refuse("try_return")
    }

    async fn derive_migration_settings(&self, _: NodeId) -> Result<Properties, Failure> {
        refuse("derive_migration_settings")
    }

    async fn tidy_up_after_rollback(&self, _: NodeId) -> Result<(), Failure> {
        refuse("tidy_up_after_rollback")
    }

    async fn tidy_up_after_migration(&self, _: NodeId) -> Result<Vec<String>, Failure> {
        refuse("tidy_up_after_migration")
    }
}
