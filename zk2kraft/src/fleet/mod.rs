//! Several controllers on this machine, each a process of its own that runs `migrate`.
//!
//! - [`Fleet`] starts, kills, pauses and stops them; [`FleetView`] has what they report at their sockets.
//! - [`members_in`] finds the data directories of a fleet, so that verbs can work on all of it.
//! - [`ControllersArgs`] finds the one that leads, on this machine or on others.

mod agree;
mod member;
mod place;
mod reach;
mod view;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use controller::control::{Request, ask};
use controller::failure::Failure;
use kafka_config::Voters;
use local_process::free_port;
use metadata_core::id::NodeId;
use tokio::time::{Instant, sleep, timeout};

pub use self::agree::{Agreement, logs_agree};
pub use self::member::{Ended, MemberProcess};
pub use self::place::{FleetMember, data_dir, leader_dir, look_in, members_in};
pub(crate) use self::reach::REACH;
pub use self::reach::{Asked, Controllers, ControllersArgs, Place};
pub use self::view::{FleetView, MemberView};

/// The pause between two looks at a fleet.
const LOOK_EVERY: Duration = Duration::from_millis(10);
/// How long to wait for a controller's status.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// How long a controller may take to stop before it is killed.
const STOP_WITHIN: Duration = Duration::from_secs(30);

/// What a fleet is made of.
#[derive(Debug, Clone)]
pub struct FleetSpec {
    /// The program to run: this one.
    pub program: PathBuf,
    /// The folder in which each controller gets a data directory and a log file.
    pub folder: PathBuf,
    /// The controllers' ids.
    pub ids: Vec<NodeId>,
    /// The flags of `migrate` that are the same for every controller.
    pub arguments: Vec<String>,
    /// Where each of them listens for brokers; `None` if they serve none.
    pub brokers: Option<Voters>,
}

/// Running controllers. Dropping it kills them.
pub struct Fleet {
    spec: FleetSpec,
    voters: Voters,
    members: BTreeMap<NodeId, MemberProcess>,
}

impl Fleet {
    /// Starts all of them. Their quorum is formed if their directories are new.
    ///
    /// # Errors
    /// No free port, or a process can't be started.
    pub fn start(spec: FleetSpec) -> Result<Self, Failure> {
        let mut voters = BTreeMap::new();
        for id in &spec.ids {
            // Outgoing connections never use such a port, so it stays free while a controller is down.
            let port = free_port().map_err(|error| Failure::failed("there is no free port").because(&error))?;
            voters.insert(*id, format!("127.0.0.1:{port}"));
        }
        let mut fleet = Self { spec, voters: Voters(voters), members: BTreeMap::new() };
        for id in fleet.spec.ids.clone() {
            fleet.start_member(id)?;
        }
        Ok(fleet)
    }

    /// The controllers' ids and addresses.
    pub fn voters(&self) -> &Voters {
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
        let mut arguments: Vec<String> = ["migrate", "--json", "--data-dir"].map(str::to_owned).into();
        arguments.push(self.data_dir(id).display().to_string());
        arguments.extend([
            "--node-id".to_owned(),
            id.to_string(),
            "--quorum-voters".to_owned(),
            self.voters.to_string(),
        ]);
        arguments.extend(self.spec.arguments.iter().cloned());
        if let Some(brokers) = &self.spec.brokers {
            let own = brokers.0.get(&id).cloned();
            let own = own.ok_or_else(|| Failure::usage(format!("controller {id} has no listener for brokers")))?;
            arguments.extend(["--broker-listener".to_owned(), own]);
            arguments.extend(["--broker-voters".to_owned(), brokers.to_string()]);
        }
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
    pub async fn look(&self) -> FleetView {
        let mut members = BTreeMap::new();
        for id in &self.spec.ids {
            let dir = self.data_dir(*id);
            let view = match self.members.get(id).map(MemberProcess::ended) {
                None => MemberView::Absent,
                Some(Some(ended)) => MemberView::Ended(ended),
                Some(None) => look_at(&dir).await,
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
            let view = self.look().await;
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

/// Asks the controller of a data directory for its status.
async fn look_at(data_dir: &Path) -> MemberView {
    match timeout(ANSWER_WITHIN, ask(data_dir, &Request::Status, |_| {})).await {
        Ok(Ok(Some(status))) => MemberView::Answers(Box::new(status)),
        Ok(Ok(None)) => MemberView::Silent("it is starting or stopping".to_owned()),
        Ok(Err(failure)) => MemberView::Silent(failure.to_string()),
        Err(_) => MemberView::Silent(format!("no answer within {} s", ANSWER_WITHIN.as_secs())),
    }
}
