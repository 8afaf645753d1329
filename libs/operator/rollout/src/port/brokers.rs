//! The port to the machines or pods on which the brokers run.

use std::collections::BTreeSet;

use async_trait::async_trait;
use control_protocol::roll::{RestartBaseline, RollDirection};
use diagnostics::Failure;
use kafka_config::Properties;
use metadata_core::id::NodeId;
use tokio::time::Instant;

use super::ClientReading;
use crate::config_file::ConfigFile;

/// What a broker's machine shows. It does not show in which mode a process runs, because any file may have been
/// replaced since its start: only the controllers and ZooKeeper know that.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BrokerState {
    /// Where its file is, for messages: `HOST:PATH`.
    pub location: String,
    /// The file that its next start will read.
    pub file: ConfigFile,
    /// The operator's own file, if the broker has been pointed at a file of ours instead.
    pub unused_file: Option<UnusedFile>,
    /// Where the two copies below are, for messages.
    pub copies: String,
    /// A copy of the file that the broker had in ZooKeeper mode. It is made before the broker is stopped for KRaft
    /// mode, and kept until the broker is back on ZooKeeper.
    pub zookeeper_file: Option<ConfigFile>,
    /// A copy of the file for KRaft mode, as we wrote it. It exists from the time that the broker has stopped for KRaft
    /// mode until it has stopped for a rollback.
    pub kraft_file: Option<ConfigFile>,
    /// Whether there is a copy of its file from before the migration settings were added.
    pub has_original_file: bool,
    /// Whether the agent or temporary files are there.
    pub has_leftovers: bool,
    /// Whether it has the *watcher*, a service that attaches the forwarding agent to each new process of the broker.
    pub has_watcher: bool,
    /// Whether it has a process.
    pub is_running: bool,
    /// Whether a switch of this run or of another one is running on the machine.
    pub is_switching: bool,
    /// Whether its service manager has given up on it, or keeps restarting it without success.
    pub has_failed: bool,
    /// The end of its output, if it has failed or does not run, and that is known.
    pub journal: Option<String>,
    /// Why its service would not keep it in KRaft mode without ZooKeeper, and the remedy.
    pub service_fault: Option<Failure>,
    /// A change that the operator has made since the migration ended, and that has no effect, with the remedy. It
    /// blocks nothing.
    pub ignored_change: Option<Failure>,
    /// What its process had in ZooKeeper mode and lacks in KRaft mode, such as "the port 7071". The list is
    /// misleadingly long while the broker is still starting.
    pub losses: Vec<String>,
}

/// A file that a broker no longer reads, and will read again after a rollback.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UnusedFile {
    /// Where it is, for messages: `HOST:PATH`.
    pub location: String,
    /// Its content, which is empty if it was deleted.
    pub file: ConfigFile,
}

impl BrokerState {
    /// Whether it may have been started in KRaft mode, or would be at its next start.
    pub fn is_switched(&self) -> bool {
        self.kraft_file.is_some() || self.unused_file.is_some() || self.file.is_for_kraft_mode()
    }

    /// Whether it has a process, and its machine is set up for ZooKeeper mode.
    pub(crate) fn runs_with_old_file(&self) -> bool {
        self.is_running && !self.is_switched()
    }

    /// Whether a rollback has anything to undo or to remove there.
    pub fn has_traces(&self) -> bool {
        let has_copies = self.zookeeper_file.is_some() || self.has_original_file;
        let has_changed_settings = self.is_switched() || self.file.has_migration_block();
        has_copies || has_changed_settings || self.has_leftovers
    }
}

/// A broker's settings for KRaft mode, which have passed every check.
#[derive(Debug, Clone, Default)]
pub struct KraftConfig {
    /// The settings. They may contain passwords.
    pub settings: Properties,
    /// The `min.insync.replicas` that it has now, if that is set.
    pub min_in_sync: Option<usize>,
    /// What the operator should know, in sentences.
    pub remarks: Vec<String>,
    /// The client metrics and log entries that were read during the checks, if the broker runs in ZooKeeper mode.
    pub clients: Option<ClientReading>,
}

/// What a broker runs after a switch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SwitchTarget {
    /// The same release on ZooKeeper, with migration settings.
    MigrationMode,
    /// The same release on ZooKeeper, without migration settings.
    PlainMode,
    /// The new release in KRaft mode.
    KraftMode {
        /// Whether it needs the Java agent.
        with_agent: bool,
        /// If one of these replicas has no topic id on disk after the stop, the broker stays down and keeps its old
        /// file.
        replicas_to_check: BTreeSet<String>,
    },
    /// The release that it had before KRaft mode, and no copy of the metadata log.
    ZooKeeperMode,
}

impl SwitchTarget {
    /// Completes "restart broker 1".
    pub fn describe(&self) -> &'static str {
        match self {
            Self::MigrationMode => "with migration settings",
            Self::PlainMode => "without migration settings",
            Self::KraftMode { .. } => "in KRaft mode",
            Self::ZooKeeperMode => "in ZooKeeper mode",
        }
    }
}

/// One restart of one broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SwitchOrder {
    /// What it runs afterwards.
    pub target: SwitchTarget,
    /// The file from which `new_file` was derived.
    pub expected_file: ConfigFile,
    /// The operator's own file at that time, if the broker was reading a different one.
    pub expected_unused_file: Option<ConfigFile>,
    /// The file that the broker gets. If it equals `expected_file`, no copy is made or replaced.
    pub new_file: ConfigFile,
}

impl SwitchOrder {
    /// Creates an order that is valid for as long as the files are as in `state`.
    pub fn new(target: SwitchTarget, state: &BrokerState, new_file: ConfigFile) -> Self {
        Self {
            target,
            expected_file: state.file.clone(),
            expected_unused_file: state.unused_file.clone().map(|unused| unused.file),
            new_file,
        }
    }

    /// Whether `new_file` differs from the file that it replaces. If not, the operator's file is left untouched.
    pub fn writes_file(&self) -> bool {
        let replaced = match &self.expected_unused_file {
            Some(own_file) if self.target == SwitchTarget::ZooKeeperMode => own_file,
            _ => &self.expected_file,
        };
        self.new_file != *replaced
    }
}

/// The outcome of a switch that has reached the broker's machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SwitchOutcome {
    /// The broker was launched with its new file.
    Launched,
    /// Nothing was changed: the operator gets the steps, and the next run finds out what came of them.
    LeftToOperator,
    /// The switch has failed, or the connection has broken. The machine's state shows how far it is.
    Failed(Failure),
}

/// A switch is the restart of one broker with a new file. This one is ready to run: its slow preparation is done.
#[async_trait(?Send)]
pub trait PreparedSwitch {
    /// Writes every file under another name, stops the broker, renames the files, and launches the broker. Once the
    /// stop has begun, it goes on even if this process ends.
    ///
    /// The broker is not stopped if another switch is in progress, its file is not the expected one, a file can't be
    /// written, or the switch arrives after `stop_by`, when the permit may have expired. If its file is edited during
    /// the stop, the switch is abandoned, and the broker is started again with its previous release.
    ///
    /// # Errors
    /// The machine has not answered, so the switch may still begin, until `stop_by`.
    async fn run(&self, stop_by: Instant) -> Result<SwitchOutcome, Failure>;
}

/// The result of trying a switch to ZooKeeper mode without making it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReturnTrial {
    /// Nothing was found that would refuse the switch.
    Passed {
        /// What can't be tried on this kind of server, as a sentence.
        limit: Option<&'static str>,
    },
    /// The switch would be refused before the broker is stopped.
    Refused(Failure),
}

/// What a running broker has made of the order to forward.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AgentOutcome {
    /// It has the forwarding agent, and forwards whenever one of our controllers is in charge.
    Obeyed,
    /// It can't have the agent, for this reason.
    Refused(String),
}

/// How much of the forwarding agent is switched off.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AgentStop {
    /// It goes on with its list of clients, if `check` has begun one.
    Forwarding,
    /// The broker gets its former code back.
    Everything,
}

fn refuse_agent<T>() -> Result<T, Failure> {
    Err(Failure::usage("the forwarding agent needs access to the brokers' machines"))
}

/// The brokers' machines. Every method fails if the machine is not listed, can't be reached, or has another broker.
#[async_trait(?Send)]
pub trait BrokerServers {
    /// The brokers that the operator has listed.
    fn list_brokers(&self) -> Vec<NodeId>;

    /// Takes a broker off that list, for later runs.
    fn unlist_broker(&self, id: NodeId) -> Result<(), Failure>;

    /// Looks at a broker's machine, and changes nothing.
    async fn read_state(&self, id: NodeId) -> Result<BrokerState, Failure>;

    /// What a running broker has recorded of its clients. It takes a bounded time, however large its log is.
    async fn read_clients(&self, id: NodeId) -> Result<ClientReading, Failure>;

    /// Converts a broker's settings, and applies every rule for a restart into KRaft mode. Changes nothing.
    async fn derive_kraft_config(&self, id: NodeId, baseline: &RestartBaseline) -> Result<KraftConfig, Failure>;

    /// The settings that a broker needs beside its own for migration mode. Changes nothing.
    async fn derive_migration_settings(&self, id: NodeId) -> Result<Properties, Failure>;

    /// The only broker that can change its mode now, if the servers dictate an order, as a StatefulSet does. A broker
    /// that is already in the new mode can always be started again.
    async fn find_next_in_line(&self, _: RollDirection) -> Result<Option<NodeId>, Failure> {
        Ok(None)
    }

    /// Does the slow work that needs no permit, such as the smoke test. This affects neither the running broker nor
    /// its next start.
    async fn prepare_switch<'a>(
        &'a self,
        id: NodeId,
        order: SwitchOrder,
    ) -> Result<Box<dyn PreparedSwitch + 'a>, Failure>;

    /// Runs the checks that come before the stop in this switch to ZooKeeper mode. It changes nothing and takes no lock,
    /// so it can't disturb a switch. Fails if a check has no result, as for a broker that is down.
    async fn try_return(&self, id: NodeId, order: &SwitchOrder) -> Result<ReturnTrial, Failure>;

    /// Attaches the forwarding agent to a broker that runs in ZooKeeper mode, and names our `controllers` to it. If it
    /// obeys, it also gets the watcher where that is possible. This is never left to the operator. This method and the
    /// next two are not called for embedded controllers.
    async fn start_forwarding(&self, _id: NodeId, _controllers: &BTreeSet<NodeId>) -> Result<AgentOutcome, Failure> {
        refuse_agent()
    }

    /// Switches the forwarding agent off. A broker that is down, runs in KRaft mode or never had it is not touched.
    async fn stop_agent(&self, _id: NodeId, _extent: AgentStop) -> Result<(), Failure> {
        refuse_agent()
    }

    /// Stops and removes the watcher, if there is one. The agent stays as it is.
    async fn remove_watcher(&self, _id: NodeId) -> Result<(), Failure> {
        refuse_agent()
    }

    /// Removes all our copies and files beside a broker that is back on ZooKeeper. Refused while it [is
    /// switched](BrokerState::is_switched).
    async fn tidy_up_after_rollback(&self, id: NodeId) -> Result<(), Failure>;

    /// Fails while the source from which the operator deploys all servers, such as a Helm chart, would start the
    /// brokers in ZooKeeper mode again. Faults of a single machine are in [`BrokerState::service_fault`] instead.
    async fn check_source(&self) -> Result<(), Failure> {
        Ok(())
    }

    /// Makes the old release refuse the data of a broker in KRaft mode, in case that release is ever started by
    /// mistake. A switch to ZooKeeper mode undoes this.
    async fn lock_out_zookeeper_mode(&self, id: NodeId) -> Result<(), Failure>;

    /// Removes what only the migration has needed, and keeps the operator's old file. Returns what the operator should
    /// know.
    async fn tidy_up_after_migration(&self, id: NodeId) -> Result<Vec<String>, Failure>;
}
