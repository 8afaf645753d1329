//! The ports of [`rollout`] for the cluster of `zk2kraft.toml`, with a file for each. They only translate: the
//! decisions are in that crate, and the work on a machine is in `hosts`.

mod brokers;
mod cluster;
mod console;
mod controllers;
mod leader;
#[cfg(test)]
mod on_files;

use std::cell::OnceCell;

use rollout::{MigrationRoute, Rollout, RolloutOptions, RolloutPorts};

use crate::cli::{InterruptSignal, Shell};
use crate::fleet::{ControllerClient, ControllersArgs};
use crate::hosts::{OwnProgram, TriedBrokers};
use crate::setup::MigrationSetup;

/// Servers on machines that a command such as `ssh` reaches, and an operator at a terminal.
pub(crate) struct MachinePorts<'a> {
    setup: &'a MigrationSetup,
    tried_brokers: TriedBrokers<'a>,
    leader: ControllerClient,
    /// Read at its first use, because `status` and `rollback` don't need it.
    program: OnceCell<Result<OwnProgram, controller::failure::Failure>>,
    interrupt: InterruptSignal,
    shell: &'a Shell,
}

impl<'a> MachinePorts<'a> {
    pub(crate) fn new(setup: &'a MigrationSetup, interrupt: InterruptSignal, shell: &'a Shell) -> Self {
        Self {
            leader: ControllerClient::new(ControllersArgs::of_file(&setup.file)),
            setup,
            tried_brokers: TriedBrokers::default(),
            program: OnceCell::new(),
            interrupt,
            shell,
        }
    }

    /// Begins a run, which accepts what the setup does.
    pub(crate) fn begin(&self, mut options: RolloutOptions) -> Rollout<'_> {
        options.restarts.accepted.clone_from(&self.setup.file.accept);
        let brokers = &self.setup.file.brokers;
        let route = MigrationRoute {
            cluster: self.setup.file.cluster.clone(),
            release: brokers.release.rsplit('/').next().unwrap_or_default().to_owned(),
            has_interim_release: brokers.interim_release.is_some(),
            uses_migration_mode: brokers.migration_mode,
        };
        Rollout::new(
            route,
            options,
            RolloutPorts { brokers: self, controllers: self, leader: &self.leader, cluster: self, console: self },
        )
    }
}
