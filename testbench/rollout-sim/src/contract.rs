//! The contract of the ports, for the simulated machines.

use std::time::Duration;

use diagnostics::Failure;
use rollout::MigrationRoute;
use rollout::broker_file::ConfigFile;
use rollout::contract::{BROKER, BrokerProbe, CONTROLLER, MachineProbe};
use rollout::port::{BrokerServers, ControllerServers, DataDirState};

use crate::history::run_in_world;
use crate::ports::SimPorts;
use crate::world::{SimBroker, SimController};

impl SimPorts<'_> {
    fn with_broker<T>(&self, work: impl FnOnce(&mut SimBroker) -> T) -> T {
        work(self.world.borrow_mut().reach_broker(BROKER.0).unwrap())
    }
}

impl BrokerProbe for SimPorts<'_> {
    fn brokers(&self) -> &dyn BrokerServers {
        self
    }

    fn write_file(&self, file: &ConfigFile) {
        self.with_broker(|broker| broker.state.file = file.clone());
    }

    fn fill_disk(&self) {
        self.with_broker(|broker| broker.is_disk_full = true);
    }

    fn hold_stop(&self, is_held: bool) {
        self.with_broker(|broker| broker.is_stop_held = is_held);
    }

    fn count_stops(&self) -> usize {
        self.with_broker(|broker| broker.stops)
    }

    fn runs_new_release(&self) -> bool {
        self.with_broker(|broker| broker.has_new_release)
    }
}

impl MachineProbe for SimPorts<'_> {
    fn controllers(&self) -> &dyn ControllerServers {
        self
    }

    fn hand_over(&self) {
        self.world.borrow_mut().reach_controller(CONTROLLER.0).unwrap().hand_over();
    }

    fn sicken_zookeeper(&self) {
        self.with_broker(|broker| broker.is_zookeeper_sick = true);
    }
}

fn run(case: impl AsyncFn(&dyn MachineProbe) -> Result<(), Failure>) -> Result<(), Failure> {
    let ran = run_in_world(MigrationRoute::default(), 0, async |world| {
        world.borrow_mut().quorum.machines.insert(
            CONTROLLER.0,
            SimController { data_dir: DataDirState::Ours, has_program: true, ..SimController::EMPTY },
        );
        case(&SimPorts::new(world, String::new(), Duration::ZERO)).await
    });
    ran.unwrap().1
}

rollout::contract_tests!(run);
