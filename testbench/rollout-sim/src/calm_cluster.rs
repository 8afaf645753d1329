//! A world in which nothing goes wrong by itself.

use std::cell::RefCell;
use std::io;
use std::time::Duration;

use rollout::{MigrationRoute, Rollout, RolloutOptions, RolloutPorts};

use crate::history::run_in_world;
use crate::ports::SimPorts;

/// Four brokers, the machines of three controllers, and the terminal of an operator who answers every question with yes.
pub struct CalmCluster<'a>(SimPorts<'a>);

impl CalmCluster<'_> {
    /// Does `work` with a new cluster on ZooKeeper, in virtual time.
    ///
    /// # Errors
    /// No runtime can be made.
    pub fn run<T>(route: MigrationRoute, work: impl AsyncFnOnce(&CalmCluster<'_>) -> T) -> io::Result<T> {
        let play = async |world: &RefCell<_>| {
            work(&CalmCluster(SimPorts::new(world, "operator".to_owned(), Duration::ZERO))).await
        };
        run_in_world(route, 0, play).map(|(_, result)| result)
    }

    /// Begins the run of a command.
    pub fn begin(&self, options: RolloutOptions) -> Rollout<'_> {
        let ports = &self.0;
        let route = ports.world.borrow().route.clone();
        Rollout::new(
            route,
            options,
            RolloutPorts { brokers: ports, controllers: ports, leader: ports, cluster: ports, console: ports },
        )
    }

    /// Switches off the machine of a broker or a controller.
    pub fn cut_power(&self, id: i32) {
        self.0.world.borrow_mut().cut_power(id);
    }

    /// The lines that were printed since the last call.
    pub fn take_screen(&self) -> Vec<String> {
        self.0.screen.take()
    }
}
