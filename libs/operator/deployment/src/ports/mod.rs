//! Implements the traits of [`rollout`] for brokers and controllers. These types only translate: that crate makes the
//! decisions.
//!
//! | the servers | brokers | controllers |
//! | --- | --- | --- |
//! | on machines that we change | `BrokerMachines` with [`RootShell`] | `ControllerMachines` with the same |
//! | on machines that the operator changes | the same with [`OperatorTasks`] | the same |
//! | in pods | [`BrokerPods`] | `ControllerPods` |

mod broker_machines;
mod controller_machines;
mod controller_pods;
#[cfg(test)]
mod on_files;

use std::rc::Rc;

use rollout::port::{BrokerServers, ControllerServers};

use self::broker_machines::BrokerMachines;
use self::controller_machines::ControllerMachines;
use self::controller_pods::ControllerPods;
use crate::change::{MachineChanger, OperatorTasks, RootShell};
use crate::kubernetes::{BrokerPods, ControllerSet};
use crate::setup::MigrationSetup;

/// The servers of one cluster.
pub struct ServerPorts<'a> {
    /// Where its brokers run.
    pub brokers: Box<dyn BrokerServers + 'a>,
    /// Where its controllers run.
    pub controllers: Box<dyn ControllerServers + 'a>,
    /// What is left to the operator. It stays empty without `restarts_by_operator`.
    pub tasks: Rc<OperatorTasks>,
}

impl<'a> ServerPorts<'a> {
    /// The implementations that `zk2kraft.toml` asks for.
    pub fn of(setup: &'a MigrationSetup) -> Self {
        let tasks = Rc::new(OperatorTasks::default());
        if let Some(brokers) = BrokerPods::of(setup)
            && let Some(controllers) = ControllerSet::of(setup)
        {
            return Self {
                brokers: Box::new(brokers),
                controllers: Box::new(ControllerPods::new(setup, controllers)),
                tasks,
            };
        }
        let changer: Rc<dyn MachineChanger> =
            if setup.file.restarts_by_operator { tasks.clone() } else { Rc::new(RootShell) };
        Self {
            brokers: Box::new(BrokerMachines::new(setup, Rc::clone(&changer))),
            controllers: Box::new(ControllerMachines::new(setup, changer)),
            tasks,
        }
    }
}
