//! Several controllers on this machine, each a process of its own, that can be killed, paused and started again.

mod directories;
mod log_comparison;
mod member;
mod view;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use diagnostics::Failure;
use kafka_config::controller_config::keys;
use kafka_config::{Properties, QuorumVoters};
use local_process::free_port;
use metadata_core::id::NodeId;
use tokio::time::{Instant, sleep, timeout};

pub use self::directories::{FleetMember, ask_leader, data_dir, find_leader_dir, members_in};
pub use self::log_comparison::{LogAgreement, compare_logs};
pub use self::member::MemberProcess;
pub use self::view::{FleetView, MemberView, query_member};

/// The pause between two looks at them.
const LOOK_EVERY: Duration = Duration::from_millis(10);
/// How long a controller may take to stop before it is killed.
const STOP_WITHIN: Duration = Duration::from_secs(30);

/// What they are started with.
#[derive(Debug, Clone)]
pub struct LocalQuorumSpec {
    /// The program to run: this one.
    pub program: PathBuf,
    /// The folder in which each controller gets a data directory and a log file.
    pub folder: PathBuf,
    /// The controllers' ids.
    pub ids: Vec<NodeId>,
    /// The settings that their files have in common.
    pub settings: Properties,
    /// The flags of `zk2kraft controller run`.
    pub flags: Vec<String>,
    /// Where each of them listens for brokers; `None` if they serve none.
    pub brokers: Option<QuorumVoters>,
}

/// Running controllers. Dropping it kills them.
pub struct LocalQuorum {
    spec: LocalQuorumSpec,
    voters: QuorumVoters,
    members: BTreeMap<NodeId, MemberProcess>,
}

impl LocalQuorum {
    /// Starts all of them. Their quorum is formed if their directories are new.
    ///
    /// # Errors
    /// No free port, or a process can't be started.
    pub fn start(spec: LocalQuorumSpec) -> Result<Self, Failure> {
        let mut voters = BTreeMap::new();
        for id in &spec.ids {
            // Outgoing connections never use such a port, so it stays free while a controller is down.
            let port = free_port().map_err(|error| Failure::failed("there is no free port").because(&error))?;
            voters.insert(*id, format!("127.0.0.1:{port}"));
        }
        let mut fleet = Self { spec, voters: QuorumVoters(voters), members: BTreeMap::new() };
        for id in fleet.spec.ids.clone() {
            fleet.start_member(id)?;
        }
        Ok(fleet)
    }

    /// The controllers' ids and addresses.
    pub fn voters(&self) -> &QuorumVoters {
        &self.voters
    }

    /// The data directory of a controller.
    pub fn data_dir(&self, id: NodeId) -> PathBuf {
        data_dir(&self.spec.folder, id)
    }

    /// The log file of a controller.
    pub fn log_file(&self, id: NodeId) -> PathBuf {
        self.spec.folder.join(format!("controller-{id}.log"))
    }

    /// Starts a controller that does not run.
    ///
    /// # Errors
    /// It can't be started.
    pub fn start_member(&mut self, id: NodeId) -> Result<(), Failure> {
        let mut settings = self.spec.settings.clone().with(keys::NODE_ID, id).with(keys::PEER_VOTERS, &self.voters);
        if let Some(brokers) = &self.spec.brokers {
            let own = brokers
                .0
                .get(&id)
                .ok_or_else(|| Failure::usage(format!("controller {id} has no listener for brokers")))?;
            settings = settings.with(keys::LISTENERS, format!("CONTROLLER://{own}")).with(keys::VOTERS, brokers);
        }
        let file = self.log_file(id).with_extension("properties");
        write_controller_file(&file, &settings, &self.data_dir(id))?;
        let arguments = ["controller".to_owned(), "run".to_owned(), file.display().to_string(), "--json".to_owned()];
        let arguments = [&arguments[..], &self.spec.flags].concat();
        let process = MemberProcess::start(&self.spec.program, &arguments, &self.log_file(id))?;
        self.members.insert(id, process);
        Ok(())
    }

    /// Ends a controller at once (SIGKILL).
    pub fn kill(&mut self, id: NodeId) {
        self.members.remove(&id);
    }

    /// Stops a controller cleanly, and waits for its end. One that does not end in time is killed.
    ///
    /// # Errors
    /// It does not run.
    pub async fn stop_member(&mut self, id: NodeId) -> Result<(), Failure> {
        self.signal(id, "TERM")?;
        let ended = async {
            while self.members.get(&id).is_some_and(|process| process.ended().is_none()) {
                sleep(LOOK_EVERY).await;
            }
        };
        if timeout(STOP_WITHIN, ended).await.is_err() {
            tracing::warn!("controller {id} did not stop within {} s, and is killed", STOP_WITHIN.as_secs());
        }
        self.kill(id);
        Ok(())
    }

    /// The processes, by id.
    pub fn members(&self) -> &BTreeMap<NodeId, MemberProcess> {
        &self.members
    }

    /// Sends a signal by name, for example `STOP`.
    ///
    /// # Errors
    /// It does not run.
    pub fn signal(&self, id: NodeId, signal: &str) -> Result<(), Failure> {
        match self.members.get(&id) {
            Some(process) => process.signal(signal),
            None => Err(Failure::failed(format!("controller {id} does not run"))),
        }
    }

    /// Asks all controllers for their status.
    pub async fn poll_all(&self) -> FleetView {
        let mut members = BTreeMap::new();
        for id in &self.spec.ids {
            let dir = self.data_dir(*id);
            let view = match self.members.get(id).map(MemberProcess::ended) {
                None | Some(Some(_)) => MemberView::Absent,
                Some(None) => query_member(&dir).await,
            };
            members.insert(*id, view);
        }
        FleetView { members }
    }

    /// Waits until the controllers are in a state that `fits`; `what` describes it.
    ///
    /// # Errors
    /// They don't reach it within `within`; the reasons have their last state.
    pub async fn wait(
        &self,
        what: &str,
        within: Duration,
        fits: impl Fn(&FleetView) -> bool,
    ) -> Result<FleetView, Failure> {
        let deadline = Instant::now() + within;
        loop {
            let view = self.poll_all().await;
            if fits(&view) {
                return Ok(view);
            }
            if Instant::now() > deadline {
                return Err(Failure::failed(format!("the controllers did not reach this state: {what}"))
                    .why(format!("not within {} s", within.as_secs()))
                    .whys(view.lines())
                    .next(format!("their logs are in {}", self.spec.folder.display())));
            }
            sleep(LOOK_EVERY).await;
        }
    }

    /// Stops all of them, and waits for their end.
    pub async fn stop(&mut self) {
        for process in self.members.values().filter(|process| process.ended().is_none()) {
            // It may have ended just now.
            let _ = process.signal("TERM");
        }
        let ended = async {
            while self.members.values().any(|process| process.ended().is_none()) {
                sleep(LOOK_EVERY).await;
            }
        };
        if timeout(STOP_WITHIN, ended).await.is_err() {
            tracing::warn!("a controller did not stop within {} s, and is killed", STOP_WITHIN.as_secs());
        }
        self.members.clear();
    }
}

/// Writes the file of a controller with these settings and this data directory. Its id is 3000 unless they have another.
///
/// # Errors
/// It can't be written.
pub fn write_controller_file(file: &Path, settings: &Properties, data_dir: &Path) -> Result<(), Failure> {
    let own = settings.clone().with(keys::PROCESS_ROLES, "controller").with(keys::LOG_DIRS, data_dir.display());
    let own = own.with(keys::NODE_ID, settings.get(keys::NODE_ID).unwrap_or("3000"));
    file.parent()
        .map_or(Ok(()), std::fs::create_dir_all)
        .and_then(|()| own.write(file))
        .map_err(Failure::unwritten(file))
}
