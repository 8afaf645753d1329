//! A broker's machine. The contract suite holds it to `switch.sh`.

use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use diagnostics::Failure;
use rollout::broker_file::ConfigFile;
use rollout::port::{AgentOutcome, BrokerState, SwitchOrder, SwitchOutcome, SwitchTarget, UnusedFile};
use tokio::time::Instant;

use super::{MachineFault, fail_fixably};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProcessMode {
    Plain,
    Migration,
    Kraft,
}

/// One run of a broker.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BrokerProcess {
    pub(crate) mode: ProcessMode,
    pub(crate) number: i64,
    pub(crate) started: Instant,
    /// Whether it has the forwarding agent, and that is on.
    pub(crate) is_forwarding: bool,
}

/// The run that the cluster knows.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BrokerRegistration {
    pub(crate) process: BrokerProcess,
    /// Its last heartbeat; `None` once it is fenced.
    pub(crate) heard: Option<Instant>,
    pub(crate) is_in_sync: bool,
}

/// A second passes between two of these, so that the power can fail there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SwitchStep {
    Stop,
    KeepWrittenFile,
    AddKraftFile,
    RemoveKraftFile,
    ChangeRelease,
    ReplaceFile,
    ForgetWrittenFile,
    Start,
}

/// Where a switch leaves its result, whether or not its caller still waits.
pub(crate) type OutcomeSlot = Rc<RefCell<Option<SwitchOutcome>>>;

struct RunningSwitch {
    order: SwitchOrder,
    steps: VecDeque<SwitchStep>,
    stopped_at: Instant,
    outcome: OutcomeSlot,
}

#[derive(Default)]
pub(crate) struct SimBroker {
    /// Its files. The fields about its process are filled in when it is read.
    pub(crate) state: BrokerState,
    pub(crate) is_off: bool,
    /// Whether it never runs again. Its machine may.
    pub(crate) is_dead: bool,
    pub(crate) is_listed: bool,
    pub(crate) has_replicas: bool,
    pub(crate) is_disk_full: bool,
    /// Whether a firewall keeps it from the controllers.
    pub(crate) is_shut_out: bool,
    /// Whether its Java lets no agent be attached.
    pub(crate) refuses_agent: bool,
    /// Whether the ZooKeeper at its own address gives no session.
    pub(crate) is_zookeeper_sick: bool,
    pub(crate) has_new_release: bool,
    /// Whether the old release refuses its data.
    pub(crate) is_locked_out: bool,
    /// Whether its service ends it without a controlled shutdown, so that it seems to serve until its session ends.
    pub(crate) is_killed_to_stop: bool,
    pub(crate) stop_time: Duration,
    pub(crate) is_stop_held: bool,
    pub(crate) stops: usize,
    /// Whether a switch has taken it out of the cluster, and it is not in sync again.
    pub(crate) is_down_by_us: bool,
    /// The keys that the operator has written into its file.
    pub(crate) edits: BTreeSet<String>,
    pub(crate) process: Option<BrokerProcess>,
    pub(crate) registration: Option<BrokerRegistration>,
    id: i32,
    runs: i64,
    switch: Option<RunningSwitch>,
}

impl SimBroker {
    /// One that serves on ZooKeeper.
    pub(crate) fn new(id: i32) -> Self {
        let file = ConfigFile::new(format!("# by hand\nbroker.id={id}\nzookeeper.connect=zk\nlog.dirs=/data\n"));
        let state = BrokerState {
            location: format!("b{id}:/file"),
            copies: format!("b{id}:/copies"),
            file,
            ..BrokerState::default()
        };
        let mut broker = Self {
            id,
            state,
            is_listed: true,
            has_replicas: true,
            edits: ["log.dirs".to_owned()].into(),
            ..Self::default()
        };
        broker.start();
        broker.registration =
            broker.process.map(|process| BrokerRegistration { process, heard: Some(Instant::now()), is_in_sync: true });
        broker
    }

    pub(crate) fn mode(&self) -> Option<ProcessMode> {
        self.process.map(|process| process.mode)
    }

    /// The mode in which the cluster takes it to serve.
    pub(crate) fn registered_mode(&self) -> Option<ProcessMode> {
        self.registration
            .filter(|registration| registration.heard.is_some())
            .map(|registration| registration.process.mode)
    }

    /// Whether the process that runs is the one that is registered.
    pub(crate) fn is_serving(&self) -> bool {
        self.registration.zip(self.process).is_some_and(|(registration, process)| {
            registration.heard.is_some() && registration.process.number == process.number
        })
    }

    pub(crate) fn is_in_sync(&self) -> bool {
        self.registration.is_some_and(|registration| registration.is_in_sync)
    }

    pub(crate) fn is_switching(&self) -> bool {
        self.switch.is_some()
    }

    pub(crate) fn read_state(&self) -> BrokerState {
        let lost = || Failure::blocked(MachineFault::DropInLost(self.id).to_string()).next("put it back");
        BrokerState {
            service_fault: (self.state.unused_file.is_some() && !self.has_new_release).then(lost),
            is_running: self.process.is_some(),
            is_switching: self.is_switching(),
            ..self.state.clone()
        }
    }

    pub(crate) fn append_line(&mut self, line: &str) {
        self.state.file = ConfigFile::new([self.state.file.to_bytes(), format!("{line}\n").into_bytes()].concat());
    }

    /// The file that the old release reads.
    pub(crate) fn own_file(&mut self) -> &mut ConfigFile {
        self.state.unused_file.as_mut().map_or(&mut self.state.file, |unused| &mut unused.file)
    }

    fn has_files_of(&self, order: &SwitchOrder) -> bool {
        *order == SwitchOrder::new(order.target.clone(), &self.state, order.new_file.clone())
    }

    pub(crate) fn start(&mut self) {
        if self.process.is_some() || self.is_off {
            return;
        }
        let mode = match (self.has_new_release, self.own_file().has_migration_settings()) {
            (true, _) => ProcessMode::Kraft,
            (false, true) => ProcessMode::Migration,
            (false, false) => ProcessMode::Plain,
        };
        self.state.has_failed =
            self.is_dead || if self.has_new_release { self.state.unused_file.is_none() } else { self.is_locked_out };
        self.runs += 1;
        let is_forwarding = self.state.has_watcher && mode != ProcessMode::Kraft && !self.refuses_agent;
        let process = BrokerProcess { mode, number: self.runs, started: Instant::now(), is_forwarding };
        self.process = if self.state.has_failed { None } else { Some(process) };
    }

    pub(crate) fn is_forwarding(&self) -> bool {
        self.process.is_some_and(|process| process.is_forwarding)
    }

    pub(crate) fn start_forwarding(&mut self, gets_watcher: bool) -> Result<AgentOutcome, Failure> {
        if self.mode().is_none_or(|mode| mode == ProcessMode::Kraft) {
            return Err(self.fail("the broker does not run in ZooKeeper mode"));
        }
        if self.refuses_agent {
            return Ok(AgentOutcome::Refused("its Java forbids that".to_owned()));
        }
        self.set_forwarding(true);
        self.state.has_watcher |= gets_watcher;
        Ok(AgentOutcome::Obeyed)
    }

    pub(crate) fn set_forwarding(&mut self, is_forwarding: bool) {
        if let Some(process) = &mut self.process {
            process.is_forwarding = is_forwarding;
        }
    }

    pub(crate) fn fence(&mut self) {
        self.registration =
            self.registration.map(|registration| BrokerRegistration { heard: None, is_in_sync: false, ..registration });
    }

    pub(crate) fn cut_power(&mut self) {
        self.is_off = true;
        self.process = None;
        if let Some(switch) = self.switch.take() {
            self.state.has_leftovers = true;
            switch.outcome.replace(Some(SwitchOutcome::Failed(self.fail("the connection has broken"))));
        }
    }

    fn fail(&self, why: &str) -> Failure {
        fail_fixably(format!("{}: {why}", self.state.location))
    }

    fn lock(&self) -> Result<(), Failure> {
        if self.is_switching() { Err(self.fail("another restart is still running")) } else { Ok(()) }
    }

    /// Does all that comes before the stop, and begins that.
    pub(crate) fn begin_switch(
        &mut self,
        order: SwitchOrder,
        stop_by: Instant,
        outcome: OutcomeSlot,
    ) -> Result<(), Failure> {
        use SwitchStep::{
            AddKraftFile, ChangeRelease, ForgetWrittenFile, KeepWrittenFile, RemoveKraftFile, ReplaceFile, Start, Stop,
        };
        self.lock()?;
        let is_new = order.writes_file();
        let refusals =
            [(!self.has_files_of(&order), "it has just been edited"), (Instant::now() > stop_by, "too late")];
        if let Some((_, why)) = refusals.iter().find(|(applies, _)| *applies) {
            return Err(self.fail(why));
        }
        if self.is_disk_full && is_new {
            return Err(fail_fixably(MachineFault::DiskFull(self.id).to_string()));
        }
        let steps: &[_] = match order.target {
            SwitchTarget::MigrationMode | SwitchTarget::PlainMode => {
                self.state.has_original_file = true;
                &[ReplaceFile]
            }
            SwitchTarget::KraftMode { .. } if is_new => {
                self.state.zookeeper_file = Some(self.state.file.clone());
                &[KeepWrittenFile, AddKraftFile, ChangeRelease]
            }
            SwitchTarget::KraftMode { .. } => &[ChangeRelease],
            SwitchTarget::ZooKeeperMode => &[ReplaceFile, ChangeRelease, RemoveKraftFile, ForgetWrittenFile],
        };
        self.stops += 1;
        self.is_down_by_us |= self.is_serving() && self.is_in_sync();
        self.switch = Some(RunningSwitch {
            order,
            steps: [&[Stop], steps, &[Start]].concat().into(),
            stopped_at: Instant::now() + self.stop_time,
            outcome,
        });
        Ok(())
    }

    /// Whether a switch is renaming files. On a real machine that takes milliseconds, and no lock could keep an editor
    /// out.
    pub(crate) fn is_renaming(&self) -> bool {
        self.switch.as_ref().is_some_and(|switch| switch.steps.front() != Some(&SwitchStep::Stop))
    }

    pub(crate) fn advance_switch(&mut self) {
        let Some(mut switch) = self.switch.take_if(|switch| !self.is_stop_held && Instant::now() >= switch.stopped_at)
        else {
            return;
        };
        match switch.steps.pop_front() {
            Some(SwitchStep::Stop) => {
                if self.is_serving() && !self.is_killed_to_stop {
                    self.fence();
                }
                self.process = None;
                if !self.has_files_of(&switch.order) {
                    self.start();
                    switch.outcome.replace(Some(SwitchOutcome::Failed(self.fail("it was edited during the stop"))));
                    return;
                }
            }
            Some(SwitchStep::KeepWrittenFile) => self.state.kraft_file = Some(switch.order.new_file.clone()),
            Some(SwitchStep::ChangeRelease) => {
                self.has_new_release = switch.order.target != SwitchTarget::ZooKeeperMode
            }
            Some(SwitchStep::ReplaceFile) => {
                *self.own_file() = switch.order.new_file.clone();
                self.is_locked_out = false;
            }
            Some(SwitchStep::AddKraftFile) => {
                let file = std::mem::replace(&mut self.state.file, switch.order.new_file.clone());
                self.state.unused_file = Some(UnusedFile { location: format!("{}.own", self.state.location), file });
            }
            Some(SwitchStep::RemoveKraftFile) => {
                self.state.file = self.own_file().clone();
                self.state.unused_file = None;
            }
            Some(SwitchStep::ForgetWrittenFile) => self.state.kraft_file = None,
            Some(SwitchStep::Start) | None => {
                self.start();
                switch.outcome.replace(Some(SwitchOutcome::Launched));
                return;
            }
        }
        self.switch = Some(switch);
    }

    pub(crate) fn lock_out_zookeeper_mode(&mut self) -> Result<(), Failure> {
        self.lock()?;
        self.is_locked_out = self.state.unused_file.is_some();
        if self.is_locked_out { Ok(()) } else { Err(self.fail("the broker is not set up for KRaft mode")) }
    }

    pub(crate) fn tidy_up(&mut self, is_rolled_back: bool) -> Result<(), Failure> {
        self.lock()?;
        if is_rolled_back && self.state.is_switched() {
            return Err(self.fail("the broker is set up for KRaft mode"));
        }
        self.state.zookeeper_file = None;
        self.state.kraft_file = None;
        self.state.has_original_file = false;
        self.state.has_leftovers = false;
        Ok(())
    }
}
