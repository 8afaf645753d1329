//! The ports through which the stages `takeover`, `brokers` and `finalize` work on a fleet. The active controller is
//! asked by the program's own client. A fleet has no machines, so there is nothing to check, to install or to remove.

use std::cell::{Cell, RefCell};
use std::path::Path;
use std::time::Instant;

use async_trait::async_trait;
use control_protocol::roll::RollQuestion;
use control_protocol::{ControlRequest, StatusReport, ask};
use deployment::controller_client::ControllerClient;
use deployment::setup::example_file;
use diagnostics::Failure;
use kafka_config::kraft_mode::KafkaRelease;
use metadata_core::id::{NodeId, TimestampMs};
use rollout::port::{
    CheckOutcome, ClusterInspector, EmbeddedControllers, OperatorConsole, ZooKeeperHealth, ZooKeeperState,
};
use rollout::{MigrationRoute, Rollout, RolloutOptions, RolloutPorts};
use testbed::local_quorum::data_dir;
use testbed::subprocess::find_own_program;

use crate::controllers::{FleetControllers, IDS};
use crate::journey::FleetMigration;
use crate::report::RestartFigures;

/// A fleet with our controllers, and what is measured during one stage.
pub(super) struct FleetPorts<'a> {
    pub(super) fleet: &'a FleetMigration<'a>,
    folder: &'a Path,
    pub(super) leader: ControllerClient,
    pub(super) restarts: RefCell<Vec<RestartFigures>>,
    /// When the stage had made its checks, and got the operator's yes.
    pub(super) confirmed: Cell<Option<Instant>>,
    /// From then until its last event, which reports its success.
    pub(super) work_seconds: Cell<Option<f64>>,
}

impl<'a> FleetPorts<'a> {
    /// `None` for Kafka's controllers, which know no stages.
    pub(super) fn of(fleet: &'a FleetMigration<'a>) -> Option<Self> {
        let FleetControllers::Ours { folder, .. } = &fleet.controllers else { return None };
        let mut file = example_file();
        file.cluster = fleet.brokers.cluster_id().to_owned();
        file.reach = "env".to_owned();
        file.controllers.hosts = IDS.map(|id| format!("controller-{id}")).into();
        file.controllers.program = find_own_program().ok()?.display().to_string();
        file.controllers.data_directory = folder.display().to_string();
        let leader = ControllerClient::new(&file);
        Some(Self {
            fleet,
            folder,
            leader,
            restarts: RefCell::default(),
            confirmed: Cell::default(),
            work_seconds: Cell::default(),
        })
    }

    /// Begins a run that may restart these brokers.
    pub(super) fn begin(&self, brokers: &[i32]) -> Rollout<'_> {
        let route = MigrationRoute {
            cluster: self.fleet.brokers.cluster_id().to_owned(),
            has_embedded_controllers: true,
            ..MigrationRoute::default()
        };
        // Stand-ins have no metrics, logs or groups.
        let unknown = [diagnostics::Code::ClientsUnknown, diagnostics::Code::GroupStalled];
        let accepted = unknown.map(|code| diagnostics::Acceptance::new(code, '*')).into_iter().collect();
        let restarts =
            RollQuestion { among: brokers.iter().copied().map(NodeId).collect(), accepted, ..RollQuestion::default() };
        let options = RolloutOptions { restarts, within: self.fleet.patience, ..RolloutOptions::default() };
        Rollout::new(
            route,
            options,
            RolloutPorts { brokers: self, controllers: self, leader: &self.leader, cluster: self, console: self },
        )
    }
}

/// The answer to a call that only other stages make.
pub(super) fn refuse<T>(call: &str) -> Result<T, Failure> {
    Err(Failure::failed(format!("a stage has called {call}, for which a fleet has no machines")))
}

#[async_trait(?Send)]
impl OperatorConsole for FleetPorts<'_> {
    fn name_run(&self) -> String {
        "fleet".to_owned()
    }

    fn name_operator(&self) -> String {
        self.name_run()
    }

    fn read_clock(&self) -> TimestampMs {
        std::time::SystemTime::now().into()
    }

    fn print(&self, line: &str) {
        tracing::debug!("{line}");
    }

    fn print_event(&self, line: &str) {
        self.work_seconds.set(self.confirmed.get().map(|moment| moment.elapsed().as_secs_f64()));
        self.print(line);
    }

    async fn confirm(&self, _: &str, _: &'static str) -> Result<(), Failure> {
        self.confirmed.set(Some(Instant::now()));
        Ok(())
    }

    async fn wait_for_interrupt(&self) {
        std::future::pending().await
    }

    fn save_report(&self, _: &str) -> Result<String, Failure> {
        refuse("save_report")
    }

    fn save_audit_log(&self, _: &[u8]) -> Result<(), Failure> {
        refuse("save_audit_log")
    }
}

#[async_trait(?Send)]
impl ClusterInspector for FleetPorts<'_> {
    async fn read_zookeeper(&self) -> Result<ZooKeeperState, Failure> {
        let brokers = &self.fleet.brokers;
        let registered = brokers.in_zookeeper_mode();
        let has_migration = !brokers.govern_themselves();
        let controller = registered.iter().copied().find(|id| !has_migration && !brokers.governed_by(*id).is_empty());
        Ok(ZooKeeperState {
            has_migration,
            controller: controller.map(NodeId),
            registered: registered.into_iter().map(NodeId).collect(),
        })
    }

    async fn check(&self) -> Result<CheckOutcome, Failure> {
        Ok(CheckOutcome {
            lines: Vec::new(),
            summary: Ok("there are no machines to check".to_owned()),
            is_large: true,
            has_relayed_brokers: true,
        })
    }

    async fn read_health(&self) -> Result<ZooKeeperHealth, Failure> {
        refuse("read_health")
    }

    async fn save_backup(&self) -> Result<String, Failure> {
        refuse("save_backup")
    }

    async fn save_installation(&self) -> Result<String, Failure> {
        refuse("save_installation")
    }
}

#[async_trait(?Send)]
impl EmbeddedControllers for FleetPorts<'_> {
    fn list_members(&self) -> Vec<NodeId> {
        IDS.map(NodeId).into()
    }

    async fn read_status(&self, id: NodeId) -> Result<Option<StatusReport>, Failure> {
        ask(&data_dir(self.folder, id), &ControlRequest::Status, |_| {}).await
    }

    fn name_successor(&self) -> KafkaRelease {
        KafkaRelease::V3_9
    }
}
