//! [`Rollout`], the context that all stages share: the options of a run, and its ports.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use control_protocol::roll::{RollDirection, RollQuestion};
use diagnostics::{AcceptedFindings, Code, Failure};
use futures::FutureExt as _;
use futures::stream::{self, StreamExt as _};
use metadata_core::id::NodeId;
use metadata_core::message_code::MessageCode;
use tokio::time::Instant;

use crate::forwarding::AgentAttempt;
use crate::port::timed::{BULK_WORK, TimedPort};
use crate::port::{
    ActiveController, BrokerServers, CheckOutcome, ClusterInspector, ControllerServers, OperatorConsole,
};
use crate::record::{GivenAcceptance, RecordKeeper};
use crate::shown_verdicts::ShownVerdicts;
use crate::waits::WaitTracker;

/// How many machines are contacted at the same time. Each needs up to four file descriptors, and a process is usually
/// limited to 1,024.
pub const PARALLEL_MACHINES_MAX: usize = 128;
/// How many requests the active controller gets at the same time. Each is a login to the same machine.
const PARALLEL_REQUESTS_MAX: usize = 8;

/// Which cluster is migrated, to which release, and by which method.
#[derive(Debug, Clone, Default)]
pub struct MigrationRoute {
    /// The cluster's id.
    pub cluster: String,
    /// The name of the new release, for the screen.
    pub release: String,
    /// Whether the brokers get migration settings first, as KIP-866 describes it.
    pub uses_migration_mode: bool,
    /// Whether the operator changes the machines. A run then ends at each change, and the operator makes it before the
    /// next run.
    pub has_restarts_by_operator: bool,
    /// Whether another program runs the controllers. The stages then install, start and remove none. That program also starts
    /// Kafka's controllers, so a run ends with the hand-over, or when the brokers have the controller role back.
    pub has_embedded_controllers: bool,
    /// Whether the operator forbids attaching the forwarding agent to a broker.
    pub forbids_agent: bool,
}

impl MigrationRoute {
    /// Whether the brokers get the forwarding agent before the takeover.
    pub fn uses_agent(&self) -> bool {
        !self.forbids_agent && !self.uses_migration_mode && !self.has_embedded_controllers
    }
}

/// What the operator has chosen for one run.
#[derive(Debug, Clone)]
pub struct RolloutOptions {
    /// Whether every question is answered with yes.
    pub is_confirmed: bool,
    /// Which brokers are restarted, how many at the same time, and what is accepted. Its direction is ignored.
    pub restarts: RollQuestion,
    /// Where the acceptances in `restarts` come from, and their reasons.
    pub acceptances: Vec<GivenAcceptance>,
    /// How long a broker may take until it is back and everything is in sync.
    pub within: Duration,
    /// For a trial of the takeover: how many seconds the controllers stay in charge.
    pub trial_seconds: Option<u64>,
    /// The controllers whose log the operator has declared lost.
    pub lost_logs: Vec<NodeId>,
    /// Whether to go forward although a rollback has begun.
    pub cancels_rollback: bool,
    /// How long the brokers may take to elect a controller after a rollback.
    pub election_timeout: Duration,
}

impl Default for RolloutOptions {
    /// Asks every question, accepts nothing, and waits half an hour for a broker.
    fn default() -> Self {
        Self {
            is_confirmed: false,
            restarts: RollQuestion::default(),
            acceptances: Vec::new(),
            within: Duration::from_secs(1800),
            trial_seconds: None,
            lost_logs: Vec::new(),
            cancels_rollback: false,
            election_timeout: Duration::from_secs(30),
        }
    }
}

/// An implementation of each port.
#[derive(Clone, Copy)]
pub struct RolloutPorts<'a> {
    /// The brokers' machines.
    pub brokers: &'a dyn BrokerServers,
    /// The controllers' machines.
    pub controllers: &'a dyn ControllerServers,
    /// The controller that leads.
    pub leader: &'a dyn ActiveController,
    /// ZooKeeper, and the brokers' listeners.
    pub cluster: &'a dyn ClusterInspector,
    /// The operator.
    pub console: &'a dyn OperatorConsole,
}

/// One run of one command on one cluster.
pub struct Rollout<'a> {
    pub(crate) route: MigrationRoute,
    pub(crate) options: RolloutOptions,
    pub(crate) brokers: TimedPort<'a, dyn BrokerServers + 'a>,
    pub(crate) controllers: TimedPort<'a, dyn ControllerServers + 'a>,
    pub(crate) leader: TimedPort<'a, dyn ActiveController + 'a>,
    pub(crate) cluster: TimedPort<'a, dyn ClusterInspector + 'a>,
    pub(crate) console: &'a dyn OperatorConsole,
    /// Caches the last check that the cluster has passed in this run, because a check takes minutes. A restart clears
    /// it.
    passed_check: RefCell<Option<CheckOutcome>>,
    restarted: RefCell<Vec<NodeId>>,
    pub(crate) verdicts: RefCell<ShownVerdicts>,
    pub(crate) record: RecordKeeper,
    /// The last order to forward that this run has given to each broker. A restart clears its entry.
    pub(crate) agent_attempts: RefCell<BTreeMap<NodeId, AgentAttempt>>,
}

impl<'a> Rollout<'a> {
    /// Prepares a run, without contacting any machine.
    pub fn new(route: MigrationRoute, options: RolloutOptions, ports: RolloutPorts<'a>) -> Self {
        let RolloutPorts { brokers, controllers, leader, cluster, console } = ports;
        Self {
            route,
            options,
            brokers: TimedPort::new(brokers, console),
            controllers: TimedPort::new(controllers, console),
            leader: TimedPort::new(leader, console).with_calls_max(PARALLEL_REQUESTS_MAX),
            cluster: TimedPort::new(cluster, console),
            console,
            passed_check: RefCell::default(),
            restarted: RefCell::default(),
            verdicts: RefCell::default(),
            record: RecordKeeper::default(),
            agent_attempts: RefCell::default(),
        }
    }

    /// The brokers that this run has restarted, in that order.
    pub fn list_restarted(&self) -> Vec<NodeId> {
        self.restarted.borrow().clone()
    }

    /// The name under which this run holds restart permits. If the operator restarts the brokers, a restart outlasts
    /// the run. The name must then be the same in the next run, so that it recognizes the permit as its own.
    pub(crate) fn name_permit_holder(&self, direction: RollDirection) -> String {
        if !self.route.has_restarts_by_operator {
            return self.console.name_run();
        }
        match direction {
            RollDirection::Forward => format!("{} (on the way to KRaft)", self.console.name_operator()),
            RollDirection::Back => format!("{} (on the way back)", self.console.name_operator()),
        }
    }

    pub(crate) fn accepted(&self) -> &AcceptedFindings {
        &self.options.restarts.accepted
    }

    /// Whether a rollback may go on without this broker.
    pub(crate) fn may_leave_behind(&self, id: NodeId) -> bool {
        self.accepted().covers(Code::BrokerLeftBehind, id)
    }

    pub(crate) fn note_restart(&self, id: NodeId) {
        self.restarted.borrow_mut().push(id);
        self.passed_check.take();
        self.agent_attempts.borrow_mut().remove(&id);
    }

    /// Applies every rule to the cluster and its machines, unless this run has just done that.
    pub(crate) async fn check_cluster(&self) -> Result<CheckOutcome, Failure> {
        if let Some(outcome) = self.passed_check.borrow().clone() {
            return Ok(outcome);
        }
        self.console.print_event("checking the cluster and its machines");
        let outcome = self.cluster.call("the check of the cluster", BULK_WORK, |port| port.check()).await?;
        self.print_lines(&outcome.lines);
        self.console.print_event(&outcome.summary.clone()?);
        self.passed_check.replace(Some(outcome.clone()));
        Ok(outcome)
    }

    pub(crate) fn print_lines(&self, lines: &[String]) {
        for line in lines {
            self.console.print(line);
        }
    }

    pub(crate) async fn confirm(&self, question: &str, not_done: &'static str) -> Result<(), Failure> {
        if self.options.is_confirmed { Ok(()) } else { self.console.confirm(question, not_done).await }
    }

    /// Reports `obstacle` from time to time, and fails with it once the wait has lasted longer than `within`.
    pub(crate) fn keep_waiting(
        &self,
        waits: &mut WaitTracker,
        obstacle: Failure,
        within: Duration,
    ) -> Result<(), Failure> {
        let codes = obstacle.list_codes();
        if let Some(report) = waits.report_or_time_out(obstacle, within, Instant::now())? {
            for line in report.lines() {
                self.console.print_event(line);
            }
            self.console.announce(MessageCode::Waiting.name());
            for code in &codes {
                self.console.announce(code);
            }
        }
        Ok(())
    }

    pub(crate) fn is_interrupted(&self) -> bool {
        self.console.wait_for_interrupt().now_or_never().is_some()
    }

    /// Drops `work` as soon as the operator asks for a stop.
    pub(crate) async fn run_unless_interrupted<T>(
        &self,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        tokio::select! {
            biased;
            () = self.console.wait_for_interrupt() => {
                Err(Failure::failed("interrupted").next("run the same command again"))
            }
            result = work => result,
        }
    }
}

/// Runs `work` for several brokers concurrently, and returns the results in the order of `ids`.
pub(crate) async fn for_each_broker<T>(
    ids: impl IntoIterator<Item = NodeId>,
    work: impl AsyncFn(NodeId) -> T,
) -> Vec<(NodeId, T)> {
    let work = &work;
    stream::iter(ids).map(|id| async move { (id, work(id).await) }).buffered(PARALLEL_MACHINES_MAX).collect().await
}
