//! The builder, with every extension point.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use controller_engine::{ControllerCollector, GateContext, GatedStage};
use metadata_core::projection::StoreProjection;
use metadata_core::store::MetadataStore;
use prometheus_client::registry::Registry;

use crate::{Change, Controller, ControllerConfig, Failure, NodeId, PlacementRequest, Requester, UsableBroker, Veto};

/// A stage of a migration, as `zk2kraft migrate` names it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Stage {
    /// The controller role is taken from the brokers, and the metadata is copied.
    Takeover,
    /// The brokers are restarted into KRaft mode. Its gate is asked before each running broker is stopped.
    Brokers,
    /// ZooKeeper is no longer written to. This can't be undone.
    Finalize,
    /// Kafka's own controllers take the place of these.
    HandOver,
}

type MirrorAddition = Box<dyn FnOnce(&controller_engine::Controller) -> Result<(), diagnostics::Failure> + Send>;

/// Builds a [`Controller`]. Only the leader asks its hooks, so give the same ones to every controller of a quorum.
///
/// A placer, a policy or a gate runs on a thread of its own, so it may block. If it panics, takes more than a few seconds or gives
/// an invalid answer, the one request fails, and the controller goes on. It may be asked several times about one request, and about
/// changes that are then not made. So keep it free of side effects, and learn what has happened from [`Controller::changes_from`].
#[must_use = "nothing runs until `start`"]
pub struct RunOptions {
    /// Take over although no controller will serve the brokers, so that their partitions get no new leaders. It is meant for a copy of
    /// ZooKeeper, and is refused if the file has `listeners`.
    pub unserved_brokers: bool,
    /// Go on although ZooKeeper has had another controller since this log was last written to it (state ZK_GOVERNED).
    pub overrule_zk_governed: bool,
    /// When overruling, go on even if a partition may have had two leaders, of which one then loses messages.
    pub accepts_loss: bool,
    pub(crate) config: ControllerConfig,
    pub(crate) engine: controller_engine::RunOptions,
    #[cfg(feature = "operator")]
    pub(crate) driver: crate::steps::StepDriver,
    mirrors: Vec<MirrorAddition>,
    collector: ControllerCollector,
}

impl From<ControllerConfig> for RunOptions {
    fn from(config: ControllerConfig) -> Self {
        let mut engine = controller_engine::RunOptions::from(config.settings.clone());
        engine.file.clone_from(&config.file);
        Self {
            unserved_brokers: false,
            overrule_zk_governed: false,
            accepts_loss: false,
            config,
            engine,
            #[cfg(feature = "operator")]
            driver: crate::steps::StepDriver::default(),
            mirrors: Vec::new(),
            collector: ControllerCollector::default(),
        }
    }
}

impl RunOptions {
    /// Begins with the settings in this file.
    ///
    /// # Errors
    /// As [`ControllerConfig::read`].
    pub fn read(file: &Path) -> Result<Self, Failure> {
        ControllerConfig::read(file).map(Self::from)
    }

    /// Chooses the brokers of new partitions, unless the client has assigned them. It returns the replicas of each partition, with the
    /// preferred leader first. The default is [`StripedPlacer`](metadata_core::hooks::StripedPlacer), on which yours can fall back.
    pub fn placer(
        mut self,
        placer: impl Fn(&PlacementRequest, &[UsableBroker]) -> Result<Vec<Vec<NodeId>>, Veto> + Send + Sync + 'static,
    ) -> Self {
        self.engine.hooks.set_placer(Arc::new(placer));
        self
    }

    /// Adds a policy, which can refuse a change that a client asks for. [`Policy`](metadata_core::hooks::Policy) says what it can't see:
    /// above all, what brokers in ZooKeeper mode write to ZooKeeper themselves.
    pub fn policy(mut self, policy: impl Fn(&Change, &Requester) -> Result<(), Veto> + Send + Sync + 'static) -> Self {
        self.engine.hooks.add_policy(Arc::new(policy));
        self
    }

    /// Adds a condition for a stage, which gets the brokers concerned. It holds for every caller, including the command line. It never
    /// holds back a rollback, the start of a broker that is down, or the end of a takeover or hand-over that has begun.
    pub fn gate(mut self, stage: Stage, gate: impl Fn(&[NodeId]) -> Result<(), Veto> + Send + Sync + 'static) -> Self {
        let stage = match stage {
            Stage::Takeover => GatedStage::Takeover,
            Stage::Brokers => GatedStage::Restart,
            Stage::Finalize => GatedStage::Finalize,
            Stage::HandOver => GatedStage::HandOver,
        };
        let ask = move |context: &GateContext| {
            gate(&Vec::from_iter(context.brokers.iter().copied())).map_err(|veto| veto.reason().to_owned())
        };
        self.engine.gates.add(stage, Arc::new(ask));
        self
    }

    /// Adds a store that gets every change, as [`Controller::add_mirror`] does.
    pub fn mirror<S>(mut self, name: &str, store: Arc<S>) -> Self
    where
        S: MetadataStore + StoreProjection + 'static,
    {
        let name = name.to_owned();
        self.mirrors.push(Box::new(move |engine| engine.add_mirror(&name, store)));
        self
    }

    /// Adds the metrics of `docs/reference/monitoring.md` to your registry. They are there for as long as the controller runs.
    pub fn metrics(self, registry: &mut Registry) -> Self {
        registry.register_collector(Box::new(self.collector.clone()));
        self
    }

    /// Stops the controller when `shutdown` resolves, as [`Controller::stop`] does, even while it starts.
    pub fn shutdown_on(self, shutdown: impl Future<Output = ()> + Send + 'static) -> Self {
        Self { engine: self.engine.with_shutdown(shutdown), ..self }
    }

    /// Starts a new cluster with this id, if the file has no `zookeeper.connect` and the data directory is empty. Give all controllers
    /// the same id, and format the brokers' directories with it. `kafka-storage.sh random-uuid` makes one.
    pub fn cluster_id(mut self, id: impl Into<String>) -> Self {
        self.engine.cluster_id = Some(id.into());
        self
    }

    /// Passes the notes of the start, such as the cluster that was found, to `receiver`. By default they are logged.
    pub fn with_notes(self, receiver: impl Fn(&str) + Send + Sync + 'static) -> Self {
        Self { engine: self.engine.with_notes(receiver), ..self }
    }

    /// Starts the controller on threads of its own. It checks the file against the cluster before it writes anything, and then formats
    /// the data directory, or goes on with the log in it. If the file has relays, the cluster is left alone until a takeover is
    /// ordered. Without them the controller takes over as soon as all brokers run in migration mode.
    ///
    /// If you cancel it, whatever has been started is stopped again.
    ///
    /// # Errors
    /// The file does not fit the cluster: the failure lists every reason. ZooKeeper or a port is not available. The data directory is
    /// in use, damaged, handed over, or belongs to another cluster. Two mirrors have the same name.
    pub async fn start(self) -> Result<Controller, Failure> {
        let mut engine = self.engine;
        engine.unserved_brokers = self.unserved_brokers;
        engine.overrule_zk_governed = self.overrule_zk_governed;
        engine.accepts_loss = self.accepts_loss;
        let running = controller_engine::Controller::run(engine).await.map_err(Failure::of)?;

        self.collector.bind(running.controller());
        let controller = Controller(Arc::new(crate::handle::SharedController {
            running,
            config: self.config,
            #[cfg(feature = "operator")]
            driver: self.driver,
        }));
        for add in self.mirrors {
            controller.complete(|engine| async move { add(&engine) }).await?;
        }
        Ok(controller)
    }
}

impl fmt::Debug for RunOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RunOptions").field("config", &self.config).finish_non_exhaustive()
    }
}
