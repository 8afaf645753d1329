//! Brokers that another program restarts, as a Kubernetes operator does. That program lets us read their files, and gets each
//! change as a list of files. No command runs on a broker's machine, so there is no smoke test, and its metrics are not read.
//!
//! A broker keeps the path of its `server.properties`. The folder of the same name with the suffix `.zk2kraft` has the old file, a
//! copy of the new one, and the agent.

mod plan;
mod reading;
#[cfg(test)]
mod tests;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use async_trait::async_trait;
use checks::{MachineFacts, MachineFault};
use control_protocol::roll::RestartBaseline;
use diagnostics::{AcceptedFindings, Failure, MissingFact};
use kafka_config::{Properties, TargetRelease};
use kafka_log::BrokerDir;
use metadata_core::id::NodeId;
use rollout::port::{
    BrokerServers, BrokerState, ClientReading, KraftConfig, PreparedSwitch, ReturnTrial, SwitchOrder, SwitchOutcome,
    SwitchTarget,
};
use tokio::time::Instant;

pub use self::plan::{BrokerEdit, BrokerTask, FileEdit};
use self::reading::FoundBroker;
use crate::restart::checks::check_topic_ids;
use crate::restart::prepare::{BrokerInspector, PreparedConfig, RestartGate};

const METRICS_UNREAD: &str = "a program that restarts the brokers itself gives no access to their metrics";
const NO_SMOKE_TEST: &str = "the new release was not tried with the new file, because the program starts the broker";
const ONLY_FILES_TRIED: &str = "neither the old release nor the brokers' own ZooKeeper addresses were tried";

/// The program's access to the brokers.
#[async_trait(?Send)]
pub trait BrokerReader {
    /// The file that the broker starts with.
    fn locate_config(&self, id: NodeId) -> PathBuf;

    /// The content of a file.
    async fn read_file(&self, id: NodeId, path: &Path) -> io::Result<Vec<u8>>;

    /// The names in a folder.
    async fn list_folder(&self, id: NodeId, path: &Path) -> io::Result<Vec<String>>;

    /// Whether the broker has a process.
    async fn is_running(&self, id: NodeId) -> io::Result<bool>;
}

/// The brokers of one cluster, for one run.
pub struct EmbeddedBrokers<'a> {
    reader: &'a dyn BrokerReader,
    cluster: BrokerCluster,
    tasks: RefCell<Vec<BrokerTask>>,
}

/// What the controller knows of the brokers.
#[derive(Debug, Clone, Default)]
pub struct BrokerCluster {
    /// The cluster's id.
    pub id: String,
    /// The brokers in ZooKeeper or in the log.
    pub brokers: BTreeSet<NodeId>,
    /// The release that they go to.
    pub target: TargetRelease,
    /// The findings that the program accepts.
    pub accepted: AcceptedFindings,
}

impl<'a> EmbeddedBrokers<'a> {
    /// Reads nothing yet.
    pub fn new(reader: &'a dyn BrokerReader, cluster: BrokerCluster) -> Self {
        Self { reader, cluster, tasks: RefCell::default() }
    }

    /// What the run has left to the program.
    pub fn take_tasks(&self) -> Vec<BrokerTask> {
        self.tasks.take()
    }

    async fn read(&self, id: NodeId) -> Result<FoundBroker<'a>, Failure> {
        FoundBroker::read(self.reader, id, &self.cluster.id).await
    }

    async fn plan_switch(&self, id: NodeId, order: &SwitchOrder) -> Result<BrokerTask, Failure> {
        let found = self.read(id).await?;
        if found.file != order.expected_file {
            return Err(Failure::failed(format!("the file of broker {id} has just been changed")));
        }

        match &order.target {
            SwitchTarget::KraftMode { replicas_to_check, .. } if found.is_running && !replicas_to_check.is_empty() => {
                Ok(BrokerTask::Stop(id))
            }
            SwitchTarget::KraftMode { with_agent, replicas_to_check } => {
                let dirs = found.list_log_dirs(replicas_to_check).await?;
                check_topic_ids(id, &dirs, replicas_to_check)?;
                let logs = found.find_metadata_logs().await?;
                plan::plan_kraft_mode(&found, &order.new_file, logs, *with_agent).map(BrokerTask::Restart)
            }
            SwitchTarget::ZooKeeperMode => {
                let logs = found.find_metadata_logs().await?;
                let marks = found.read_meta_properties().await?;
                Ok(BrokerTask::Restart(plan::plan_zookeeper_mode(&found, &order.new_file, logs, &marks)))
            }
            SwitchTarget::MigrationMode | SwitchTarget::PlainMode => Err(refuse_migration_mode()),
        }
    }
}

/// The refusal of controllers without relays, whose brokers need migration settings.
pub fn refuse_migration_mode() -> Failure {
    Failure::usage("a program can't take brokers through migration mode step by step")
        .next("give the controllers a relay for each of the brokers' listeners")
}

/// A broker as the checks before its restart see it.
struct InspectedFiles<'a> {
    found: &'a FoundBroker<'a>,
    replicas_to_check: &'a BTreeSet<String>,
}

#[async_trait(?Send)]
impl BrokerInspector for InspectedFiles<'_> {
    async fn inspect(&self, _: Option<&Properties>, _: &[String]) -> (MachineFacts, Vec<BrokerDir>) {
        let found = self.found;
        let mut facts = MachineFacts::new(&self.config_location(), Some(found.id));
        if !found.file.is_for_kraft_mode() {
            facts.requests = Some(Err(MissingFact::new(METRICS_UNREAD)));
        }

        let inspection = async {
            let dirs = self.list_log_directories().await?;
            Ok((found.find_disk_troubles(&dirs).await?, dirs))
        };
        let (troubles, dirs) = inspection.await.unwrap_or_else(|failure: Failure| {
            (vec![(failure.to_string(), "let the program read it".to_owned())], Vec::new())
        });
        facts.faults.extend(troubles.into_iter().map(|(cause, remedy)| MachineFault::LogDirectory { cause, remedy }));
        (facts, dirs)
    }

    async fn list_log_directories(&self) -> Result<Vec<BrokerDir>, Failure> {
        self.found.list_log_dirs(self.replicas_to_check).await
    }

    fn runs_on_zookeeper(&self) -> bool {
        self.found.is_running && !self.found.file.is_for_kraft_mode()
    }

    fn config_location(&self) -> String {
        self.found.path.display().to_string()
    }
}

/// A switch that is left to the program once it is permitted.
struct PlannedSwitch<'a> {
    brokers: &'a EmbeddedBrokers<'a>,
    id: NodeId,
    order: SwitchOrder,
}

#[async_trait(?Send)]
impl PreparedSwitch for PlannedSwitch<'_> {
    async fn run(&self, stop_by: Instant) -> Result<SwitchOutcome, Failure> {
        let task = match self.brokers.plan_switch(self.id, &self.order).await {
            Ok(task) => task,
            Err(failure) => return Ok(SwitchOutcome::Failed(failure)),
        };
        if Instant::now() > stop_by {
            let late = format!("the files of broker {} were read only after its permit had expired", self.id);
            return Ok(SwitchOutcome::Failed(Failure::failed(late)));
        }
        self.brokers.tasks.borrow_mut().push(task);
        Ok(SwitchOutcome::LeftToOperator)
    }
}

#[async_trait(?Send)]
impl BrokerServers for EmbeddedBrokers<'_> {
    fn list_brokers(&self) -> Vec<NodeId> {
        self.cluster.brokers.iter().copied().collect()
    }

    /// The list comes from the cluster, so a retired broker leaves it by itself.
    fn unlist_broker(&self, _: NodeId) -> Result<(), Failure> {
        Ok(())
    }

    async fn read_state(&self, id: NodeId) -> Result<BrokerState, Failure> {
        Ok(self.read(id).await?.to_state())
    }

    async fn read_clients(&self, _: NodeId) -> Result<ClientReading, Failure> {
        Err(Failure::failed(METRICS_UNREAD))
    }

    async fn derive_kraft_config(&self, id: NodeId, baseline: &RestartBaseline) -> Result<KraftConfig, Failure> {
        let found = self.read(id).await?;
        let files = InspectedFiles { found: &found, replicas_to_check: &baseline.replicas_to_check };
        let gate = RestartGate::new(id, baseline, &self.cluster.accepted);
        let PreparedConfig { new, mut remarks } = gate.pass(&files, &found.config, &[], self.cluster.target).await?;
        remarks.push(NO_SMOKE_TEST.to_owned());
        Ok(KraftConfig { settings: new, min_in_sync: found.config.min_in_sync(), remarks, clients: None })
    }

    async fn derive_migration_settings(&self, _: NodeId) -> Result<Properties, Failure> {
        Err(refuse_migration_mode())
    }

    async fn prepare_switch<'a>(
        &'a self,
        id: NodeId,
        order: SwitchOrder,
    ) -> Result<Box<dyn PreparedSwitch + 'a>, Failure> {
        Ok(Box::new(PlannedSwitch { brokers: self, id, order }))
    }

    async fn try_return(&self, id: NodeId, order: &SwitchOrder) -> Result<ReturnTrial, Failure> {
        self.plan_switch(id, order).await?;
        Ok(ReturnTrial::Passed { limit: Some(ONLY_FILES_TRIED) })
    }

    async fn lock_out_zookeeper_mode(&self, id: NodeId) -> Result<(), Failure> {
        let edit = plan::plan_lock_out(id, &self.read(id).await?.read_meta_properties().await?);
        if edit.files.is_empty() {
            return Ok(());
        }
        self.tasks.borrow_mut().push(BrokerTask::Edit(edit));
        Err(Failure::awaiting_operator(format!("the log directories of broker {id} are not marked yet")))
    }

    /// The restart into ZooKeeper mode has removed our copies.
    async fn tidy_up_after_rollback(&self, _: NodeId) -> Result<(), Failure> {
        Ok(())
    }

    /// The copies stay, because the broker may still be started with the agent among them.
    async fn tidy_up_after_migration(&self, _: NodeId) -> Result<Vec<String>, Failure> {
        Ok(Vec::new())
    }
}
