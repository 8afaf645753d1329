//! The ports of [`rollout`] for the cluster of `zk2kraft.toml`, with a file for each. They only translate: the
//! decisions are in that crate, and the work on a machine is in `hosts`.

mod brokers;
mod console;
mod controllers;
#[cfg(test)]
mod on_files;

use std::cell::OnceCell;

use deployment::controller_client::ControllerClient;
use deployment::hosts::{OwnProgram, TriedBrokers};
use deployment::kubernetes::BrokerPods;
use deployment::setup::MigrationSetup;
use preflight::SetupInspector;
use rollout::port::BrokerServers;
use rollout::{MigrationRoute, Rollout, RolloutOptions, RolloutPorts};
use terminal::{InterruptSignal, Shell};

/// Servers on machines that a command such as `ssh` reaches, or in pods, and an operator at a terminal.
pub(crate) struct MachinePorts<'a> {
    setup: &'a MigrationSetup,
    tried_brokers: TriedBrokers<'a>,
    /// The port for the brokers, if they are in a StatefulSet.
    pods: Option<BrokerPods<'a>>,
    /// Held while the controllers' pods are created.
    creating: tokio::sync::Mutex<()>,
    leader: ControllerClient,
    inspector: SetupInspector<'a>,
    /// Read at its first use, because `status` and `rollback` don't need it.
    program: OnceCell<Result<OwnProgram, diagnostics::Failure>>,
    interrupt: InterruptSignal,
    shell: &'a Shell,
}

impl<'a> MachinePorts<'a> {
    pub(crate) fn new(setup: &'a MigrationSetup, interrupt: InterruptSignal, shell: &'a Shell) -> Self {
        Self {
            leader: ControllerClient::new(&setup.file),
            setup,
            inspector: SetupInspector::new(setup),
            pods: BrokerPods::of(setup),
            creating: Default::default(),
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
        let release = self.setup.file.statefulset.as_ref().map_or(&brokers.release, |it| &it.image);
        let route = MigrationRoute {
            cluster: self.setup.file.cluster.clone(),
            release: release.rsplit('/').next().unwrap_or_default().to_owned(),
            uses_migration_mode: brokers.migration_mode,
        };
        Rollout::new(
            route,
            options,
            RolloutPorts {
                brokers: self.pods.as_ref().map_or(self as &dyn BrokerServers, |it| it),
                controllers: self,
                leader: &self.leader,
                cluster: &self.inspector,
                console: self,
            },
        )
    }
}
