//! What only the program `zk2kraft` needs. Its migration installs that very program as the controllers, so it is of no use to others.

use std::sync::Arc;

use controller_engine::{PortInterceptor, RunningController};
use deployment::change::OperatorTasks;
use deployment::controller_client::ControllerClient;
use deployment::ports::ServerPorts;
use deployment::setup::MigrationSetup;
use preflight::SetupInspector;
use rollout::port::OperatorConsole;
use rollout::{MigrationRoute, Rollout, RolloutOptions, RolloutPorts};

use crate::{Controller, ControllerConfig, RunOptions};

/// Builds a controller as `migrate` starts it. The test bench puts an `interceptor` between it and its ports.
pub fn build_controller(config: ControllerConfig, interceptor: Option<Arc<dyn PortInterceptor>>) -> RunOptions {
    let mut options = Controller::builder(config);
    options.engine.interceptor = interceptor;
    // `migrate` has checked the cluster and saved a backup, with acceptances that the controller's file lacks.
    options.engine.checks_automatic_takeover = false;
    options
}

/// For the advice that depends on the file.
pub fn has_relays(config: &ControllerConfig) -> bool {
    !config.settings.quorum.relays.is_empty()
}

/// For the progress bars and the screens, which show more than the stable reports have.
pub fn inspect(controller: &Controller) -> &RunningController {
    &controller.0.running
}

/// The migration that `zk2kraft.toml` describes. It runs the same stages as [`Controller::next_step`], on machines or pods.
pub struct FolderMigration<'a> {
    setup: &'a MigrationSetup,
    servers: ServerPorts<'a>,
    leader: ControllerClient,
    inspector: SetupInspector<'a>,
}

impl<'a> FolderMigration<'a> {
    /// Contacts no machine yet.
    pub fn new(setup: &'a MigrationSetup) -> Self {
        Self {
            setup,
            servers: ServerPorts::of(setup),
            leader: ControllerClient::new(&setup.file),
            inspector: SetupInspector::new(setup),
        }
    }

    /// What the runs have left to the operator.
    pub fn tasks(&self) -> &OperatorTasks {
        &self.servers.tasks
    }

    /// Begins a run, which accepts the findings that the setup accepts.
    pub fn begin<'b>(&'b self, mut options: RolloutOptions, console: &'b dyn OperatorConsole) -> Rollout<'b> {
        let file = &self.setup.file;
        options.restarts.accepted.clone_from(&file.accept);
        options.acceptances.clone_from(&file.acceptances);
        let release = match &file.statefulset {
            Some(statefulset) => &statefulset.image,
            None => &file.brokers.release,
        };
        let route = MigrationRoute {
            cluster: file.cluster.clone(),
            release: release.rsplit('/').next().unwrap_or_default().to_owned(),
            uses_migration_mode: file.brokers.migration_mode,
            has_restarts_by_operator: file.restarts_by_operator,
            has_embedded_controllers: false,
            forbids_agent: file.brokers.forbid_agent,
        };
        let ports = RolloutPorts {
            brokers: &*self.servers.brokers,
            controllers: &*self.servers.controllers,
            leader: &self.leader,
            cluster: &self.inspector,
            console,
        };
        Rollout::new(route, options, ports)
    }
}
