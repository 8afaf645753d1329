//! What a roll sees of the cluster and the machines between two turns.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use control_protocol::roll::{ListenerOutcome, RollBroker, RollPlace, RollReport};
use diagnostics::{AcceptedFindings, AdvisedAct, Code, Failure, format_duration};
use metadata_core::id::NodeId;
use metadata_core::message_code::MessageCode;
use tokio::time::Instant;

use super::on_zookeeper::{self, ClusterMembers, MemberMode, list_needs};
use super::pace::RestartPace;
use super::readiness::list_unmet_conditions;
use super::starting::StartingBrokers;
use super::wait_reason::{WaitReason, describe_order};
use super::{BrokerRoll, RollAuthority, RollGoal, RollStep, forward};
use crate::pending::awaits_operator;
use crate::port::BrokerState;
use crate::port::timed::QUERY;
use crate::survey::BrokerStates;
use crate::wording::{
    advise_on_absent_broker, advise_on_leaving_behind, advise_on_replaced_file, advise_on_retirement, find_objection,
    format_accept_flag, name_brokers_with_verb, refuse_all,
};

/// How often a broker's machine is read while the broker is not back.
const MACHINE_INTERVAL: Duration = Duration::from_secs(5);
/// A start command may return before there is a process.
const LAUNCH_TIMEOUT: Duration = Duration::from_secs(60);
/// If a broker is in `/brokers/ids` this long after its launch, the znode belongs to its new process. By default
/// ZooKeeper ends the old process's session after at most 40 s.
pub(crate) const SESSION_ENDS_WITHIN: Duration = Duration::from_secs(90);
/// How many polls in a row must find no obstacle. One is not enough, because a broker that was killed stays in the ISRs
/// in ZooKeeper until the controller has reacted to the end of its session.
const CALM_POLLS_REQUIRED: u32 = 3;

/// What the [`RollAuthority`] says.
pub(super) enum ClusterView {
    /// The report of our active controller.
    Report(Box<RollReport>),
    /// ZooKeeper and the brokers were read. The whole result is in `RollWatch::members`.
    ZooKeeper,
}

/// What one roll has seen and done so far.
pub(super) struct RollWatch<'a> {
    roll: &'a BrokerRoll<'a>,
    members: ClusterMembers,
    /// How many polls in a row have found no obstacle.
    calm_polls: u32,
    pub(super) machines: BrokerStates,
    machines_read_at: Instant,
    /// Brokers that another run may be restarting, each with the reason to think so.
    busy: BTreeMap<NodeId, WaitReason>,
    starting: StartingBrokers,
    /// The brokers that this roll has restarted, and that are not back yet.
    awaited: BTreeSet<NodeId>,
    /// When the first of the `awaited` brokers was stopped.
    stopped_at: Instant,
    /// When the last of the `awaited` brokers was launched; `None` while a switch has not answered.
    launched_at: Option<Instant>,
    /// The brokers that this roll has restarted, and that are back.
    returned: BTreeSet<NodeId>,
    /// When a broker last came back. A turn is timed from here, so that the pace includes the checks between two
    /// brokers.
    last_return: Option<Instant>,
    /// The `returned` brokers whose new processes have not been compared with their old ones yet.
    uncompared: BTreeSet<NodeId>,
    left_behind: BTreeSet<NodeId>,
    pace: RestartPace,
    /// The listeners whose new certificates were announced.
    new_certificates: BTreeSet<(NodeId, String)>,
    /// The brokers whose listeners don't answer as before.
    changed_listeners: BTreeSet<NodeId>,
    /// The codes of what the active controller waits for.
    waiting_codes: Vec<String>,
}

impl<'a> RollWatch<'a> {
    pub(super) fn new(roll: &'a BrokerRoll<'a>) -> Self {
        let now = Instant::now();
        Self {
            roll,
            members: ClusterMembers::default(),
            calm_polls: 0,
            machines: BrokerStates::new(),
            machines_read_at: now,
            busy: BTreeMap::new(),
            starting: StartingBrokers::default(),
            awaited: BTreeSet::new(),
            stopped_at: now,
            launched_at: Some(now),
            returned: BTreeSet::new(),
            last_return: None,
            uncompared: BTreeSet::new(),
            left_behind: BTreeSet::new(),
            pace: RestartPace::default(),
            new_certificates: BTreeSet::new(),
            changed_listeners: BTreeSet::new(),
            waiting_codes: Vec::new(),
        }
    }

    pub(super) fn note_stop(&mut self, ids: &BTreeSet<NodeId>) {
        if self.awaited.is_empty() {
            self.stopped_at = Instant::now();
        }
        self.awaited.extend(ids);
        self.launched_at = None;
        self.calm_polls = 0;
    }

    pub(super) fn has_same_file(&self, id: NodeId, state: &BrokerState) -> bool {
        matches!(self.machines.get(&id), Some(Ok(known)) if known.file == state.file)
    }

    pub(super) fn note_untouched(&mut self, id: NodeId) {
        self.awaited.remove(&id);
    }

    pub(super) fn note_launch(&mut self) {
        self.launched_at = Some(Instant::now());
        self.machines.retain(|id, _| !self.awaited.contains(id));
    }

    /// Whether other runs can see every unfinished restart of this roll, because its broker is out of the cluster.
    pub(super) fn are_restarts_visible(&self) -> bool {
        self.awaited.iter().all(|id| self.launched_at.is_some() && !self.members.is_serving(*id))
    }

    pub(super) async fn poll_cluster(&mut self) -> Result<ClusterView, Failure> {
        let BrokerRoll { rollout, question, goal, authority, .. } = self.roll;
        // Only a rollback may accept replicas that are out of sync. On the way forward the roll always waits for them.
        let accepted = if goal.is_backwards() { &question.accepted } else { &AcceptedFindings::default() };
        if *authority == RollAuthority::OurControllers {
            let report = rollout.assess_roll(question).await?;
            self.members = ClusterMembers::of_report(&report, accepted);
            return Ok(ClusterView::Report(Box::new(report)));
        }

        let health = rollout.read_health().await?;
        self.members = ClusterMembers::of_health(&health, accepted);
        self.calm_polls = if self.members.obstacles.is_empty() { self.calm_polls + 1 } else { 0 };
        if (1..CALM_POLLS_REQUIRED).contains(&self.calm_polls) {
            self.members.obstacles.push(WaitReason::JustInSync);
        }
        Ok(ClusterView::ZooKeeper)
    }

    /// Reads the machines whose state is unknown or may have changed, and updates `busy`. This comes after the poll of
    /// the cluster, so that a switch whose permit has expired is still seen on its machine.
    async fn poll_machines(&mut self, view: &ClusterView) {
        let BrokerRoll { rollout, holder, .. } = self.roll;
        let mut brokers = BTreeSet::from_iter(rollout.brokers.call_locally(|port| port.list_brokers()));
        let mut permits_of_others = BTreeMap::new();
        if let ClusterView::Report(report) = view {
            brokers.extend(report.list(RollPlace::is_known));
            permits_of_others = report.list_permits();
            permits_of_others.retain(|_, other| *other != holder.as_str());
        }

        let is_interval_over = self.machines_read_at.elapsed() >= MACHINE_INTERVAL;
        let mut due = Vec::new();
        for id in brokers {
            if self.left_behind.contains(&id) {
                continue;
            }
            let is_unread = !self.machines.contains_key(&id);
            // While another run has the permit, the roll waits whatever the machine shows.
            let may_be_free_again = self.busy.contains_key(&id) && !permits_of_others.contains_key(&id);
            let is_stale = is_interval_over && self.is_unsettled(id);
            if is_unread || may_be_free_again || is_stale {
                due.push(id);
            }
        }
        self.machines.extend(rollout.read_brokers(due).await);
        if is_interval_over {
            self.machines_read_at = Instant::now();
        }

        self.busy.clear();
        for (id, state) in &self.machines {
            if state.as_ref().is_ok_and(|state| state.is_switching) {
                self.busy.insert(*id, WaitReason::Switching(*id));
            }
        }
        for (broker, other) in permits_of_others {
            self.busy.insert(broker, WaitReason::PermitHeld { broker, holder: other.to_owned() });
        }
    }

    /// Whether the roll is waiting for a change on this broker's machine.
    fn is_unsettled(&self, id: NodeId) -> bool {
        if self.awaited.contains(&id) {
            return true;
        }
        match self.machines.get(&id) {
            Some(Ok(state)) => !state.is_running || !self.members.is_serving(id),
            // A machine that is off makes each poll slow, so it is only tried again if the roll can't do without it.
            Some(Err(_)) | None => self.needs_machine(id),
        }
    }

    /// Whether the roll can't go on while this broker's machine is unreadable.
    fn needs_machine(&self, id: NodeId) -> bool {
        let BrokerRoll { rollout, goal, .. } = self.roll;
        let mode = self.members.mode_of(id);
        if *goal == RollGoal::Kraft {
            return false;
        }
        let has_arrived = *goal == RollGoal::ZooKeeper && mode == MemberMode::OnZooKeeper;
        let can_be_left_behind = rollout.may_leave_behind(id) && mode != MemberMode::InKraftMode;
        !has_arrived && !can_be_left_behind
    }

    /// Warns once of each listener that has another certificate than before its broker's restart.
    fn warn_of_new_certificates(&mut self, report: &RollReport) {
        for (id, broker) in &report.brokers {
            for (listener, outcome) in broker.listeners.iter().flatten() {
                if *outcome == ListenerOutcome::NewCertificate && self.new_certificates.insert((*id, listener.clone()))
                {
                    self.roll.rollout.console.print_event(&format!(
                        "WARNING: listener {listener} of broker {id} presents another certificate than before the \
                         restart: check that its clients trust it"
                    ));
                }
            }
        }
    }

    /// Looks at the machines, reports the brokers that are back, and decides.
    ///
    /// # Errors
    /// The roll must end: the cluster has changed its direction, or a restart has failed or lost messages.
    pub(super) async fn decide(&mut self, view: &ClusterView) -> Result<RollStep, Failure> {
        let BrokerRoll { rollout, question, goal, .. } = self.roll;
        if let ClusterView::Report(report) = view {
            report.direction.require(question.direction)?;
            self.changed_listeners = report.select(RollBroker::has_worse_listener);
            self.waiting_codes = report.list_obstacle_codes();
            self.warn_of_new_certificates(report);
        }

        // Clients reach a broker as soon as it is registered, long before its replicas are in sync.
        if *goal == RollGoal::ZooKeeper && matches!(view, ClusterView::Report(_)) {
            let mut registered = self.awaited.clone();
            registered.retain(|id| self.members.mode_of(*id) == MemberMode::OnZooKeeper);
            rollout.attach_after_return(registered).await;
        }

        self.poll_machines(view).await;
        if !self.awaited.is_empty() && self.are_back(view)? {
            self.announce_return(view);
            self.roll.return_permits().await;
        }
        self.check_starts()?;

        let is_interrupted = rollout.is_interrupted();
        if !self.busy.is_empty() {
            if is_interrupted {
                return Ok(RollStep::Stop);
            }
            return Ok(RollStep::Wait(self.busy.values().cloned().collect()));
        }
        if *goal == RollGoal::Kraft
            && let ClusterView::Report(report) = view
        {
            return self.decide_towards_kraft(report, is_interrupted).await;
        }

        let needs = match list_needs(*goal, &self.machines, &self.members, |id| rollout.may_leave_behind(id)) {
            Ok(needs) => needs,
            Err(_) if is_interrupted => return Ok(RollStep::Stop),
            Err(unseen) => return Ok(RollStep::Wait(vec![WaitReason::Unseen(unseen)])),
        };
        let step = on_zookeeper::decide_next_step(*goal, &needs, &self.members, &self.awaited, is_interrupted);
        let is_calm = self.members.obstacles.is_empty() && self.awaited.is_empty();
        let step = self.keep_order(step, |id| is_calm || !self.members.is_serving(id)).await?;
        let step = self.wait_for_starting(step);

        // Lost messages must not keep a broker that is down from being started, and don't concern a rollback that
        // restarts no broker.
        let must_check_for_loss = match &step {
            RollStep::Restart(ids) => ids.iter().any(|id| self.members.is_serving(*id)),
            RollStep::Done => !self.returned.is_empty(),
            _ => true,
        };
        if must_check_for_loss && let ClusterView::Report(report) = view {
            report.check_nothing_lost()?;
        }
        Ok(step)
    }

    async fn decide_towards_kraft(&mut self, report: &RollReport, is_interrupted: bool) -> Result<RollStep, Failure> {
        self.refuse_zookeeper_mode(report)?;

        let mut question = self.roll.question.clone();
        if self.roll.stops_after_first_broker {
            question.among.extend(self.awaited.union(&self.returned));
        }
        let step = forward::decide_next_step(report, &question, &self.awaited, is_interrupted)?;
        let ready = report.list_ready();
        let step = self.keep_order(step, |id| ready.contains(&id)).await?;
        let step = self.inspect_migrated(step, report).await?;
        Ok(self.wait_for_starting(step))
    }

    /// If the servers dictate an order, replaces the chosen brokers with the one that is next in line, or waits until
    /// `may_stop` allows that broker's restart.
    async fn keep_order(&self, step: RollStep, may_stop: impl Fn(NodeId) -> bool) -> Result<RollStep, Failure> {
        let RollStep::Restart(ids) = &step else { return Ok(step) };
        let BrokerRoll { rollout, question, goal, .. } = self.roll;
        let next = match rollout
            .brokers
            .call("the brokers' restart order", QUERY, |port| port.find_next_in_line(question.direction))
            .await
        {
            Ok(Some(next)) => next,
            Ok(None) => return Ok(step),
            Err(failure) => return Ok(RollStep::Wait(vec![WaitReason::Unseen(failure)])),
        };
        let has_arrived = |state: &BrokerState| {
            if goal.is_backwards() { !state.is_switched() } else { state.file.is_for_kraft_mode() }
        };
        let is_already_switched = |id: &NodeId| matches!(self.machines.get(id), Some(Ok(state)) if has_arrived(state));

        match ids.iter().copied().find(|id| *id == next || is_already_switched(id)) {
            Some(id) => Ok(RollStep::Restart([id].into())),
            None if !question.is_about(next) => Err(Failure::blocked(describe_order(next))
                .with_code(MessageCode::BrokerOutOfOrder.about(next))
                .next(format!("add {next} to --brokers"))),
            None if may_stop(next) => Ok(RollStep::Restart([next].into())),
            None => Ok(RollStep::Wait(vec![WaitReason::NextInLineNeeded(next)])),
        }
    }

    /// Before another broker is stopped, or the roll succeeds, checks that the brokers in KRaft mode run and serve
    /// their clients as they did before. Their machines are read again, because an earlier poll may have seen a broker
    /// that was still starting.
    async fn inspect_migrated(&mut self, step: RollStep, report: &RollReport) -> Result<RollStep, Failure> {
        let stops_a_broker =
            matches!(&step, RollStep::Restart(ids) if ids.iter().any(|id| self.members.is_serving(*id)));
        if step != RollStep::Done && !stops_a_broker {
            return Ok(step);
        }

        let is_cleared = |id: &NodeId| {
            !self.uncompared.contains(id)
                && matches!(self.machines.get(id), Some(Ok(state)) if find_objection(*id, state).is_none())
        };
        let due: Vec<_> = self.members.list(MemberMode::InKraftMode).into_iter().filter(|id| !is_cleared(id)).collect();
        let states = self.roll.rollout.read_brokers(due).await;
        let objections: Vec<_> =
            states.iter().filter_map(|(id, state)| find_objection(*id, state.as_ref().ok()?)).collect();
        let mut reasons = Vec::new();
        for (id, state) in &states {
            match state {
                Ok(state) if state.is_switching => reasons.push(WaitReason::Switching(*id)),
                Ok(_) => {}
                Err(failure) => reasons.push(WaitReason::Unseen(failure.clone())),
            }
        }
        self.uncompared.clear();
        self.machines.extend(states);

        refuse_all(
            Failure::blocked("the restarts have stopped, because a broker in KRaft mode needs your attention"),
            &objections,
        )?;
        if !reasons.is_empty() {
            return Ok(RollStep::Wait(reasons));
        }
        self.roll.rollout.judge_restart(report, self.last_return).await.map(|()| step)
    }

    fn wait_for_starting(&mut self, step: RollStep) -> RollStep {
        let starting: Vec<_> = self.machines.keys().copied().filter(|id| self.is_starting(*id)).collect();
        self.starting.defer_restart(starting, step, |id| self.members.is_serving(id), Instant::now())
    }

    /// Whether a broker has a new process that the cluster does not know yet.
    fn is_starting(&self, id: NodeId) -> bool {
        let Some(Ok(state)) = self.machines.get(&id) else { return false };
        let runs_with_kraft_file = state.is_running && !state.has_failed && state.file.is_for_kraft_mode();
        match self.members.mode_of(id) {
            // A rollback does not wait for such a broker, because it may be the very reason for the rollback.
            MemberMode::Absent => runs_with_kraft_file && self.roll.goal == RollGoal::Kraft,
            // In the next two cases the registration is that of a killed process. Our copies, or a permit, show that
            // the broker was stopped, and that its file was not merely replaced.
            MemberMode::OnZooKeeper => runs_with_kraft_file && state.kraft_file.is_some(),
            MemberMode::InKraftMode => {
                let was_stopped = state.zookeeper_file.is_some() || self.members.has_open_permit(id);
                was_stopped && state.runs_with_old_file()
            }
            MemberMode::FencedInKraftMode => false,
        }
    }

    fn are_back(&self, view: &ClusterView) -> Result<bool, Failure> {
        if self.roll.goal == RollGoal::Kraft
            && let ClusterView::Report(report) = view
        {
            let mut unmet = Vec::new();
            for id in &self.awaited {
                unmet.extend(list_unmet_conditions(report, *id)?);
            }
            return Ok(unmet.is_empty());
        }
        Ok(self.members.obstacles.is_empty() && self.awaited.iter().all(|id| self.members.has_arrived(*id)))
    }

    fn announce_return(&mut self, view: &ClusterView) {
        let BrokerRoll { rollout, goal, .. } = self.roll;
        let ids = std::mem::take(&mut self.awaited);
        let turn_began = self.last_return.replace(Instant::now()).unwrap_or(self.stopped_at);
        self.pace.add(ids.len(), turn_began.elapsed());

        let (remaining, are_listeners_compared) = match (goal, view) {
            (RollGoal::Kraft, ClusterView::Report(report)) => {
                let as_before = report.select(|broker| broker.listeners.is_some() && !broker.has_worse_listener());
                (report.list(RollPlace::is_remaining).len(), ids.is_subset(&as_before))
            }
            _ => {
                let needs = list_needs(*goal, &self.machines, &self.members, |_| true).unwrap_or_default();
                (needs.iter().filter(|(_, need)| need.requires_switch()).count(), true)
            }
        };

        let estimate = self
            .pace
            .estimate_time_left(remaining)
            .map(|time| format!("; {remaining} to go, in {} at this pace", format_duration(time)));
        let time = format_duration(self.stopped_at.elapsed());
        rollout.console.print_event(&format!(
            "{} back after {time}{}",
            name_brokers_with_verb(&ids),
            estimate.unwrap_or_default()
        ));
        for id in &ids {
            rollout.console.announce(&MessageCode::BrokerBack.about(id));
        }
        if !are_listeners_compared {
            rollout.console.print_event(
                "the listeners were not compared, because the active controller did not see them before the restart",
            );
        }

        self.uncompared.extend(&ids);
        self.returned.extend(ids);
    }

    /// Fails if a restarted broker has exited. An unreadable machine is not a failure, because the broker may be
    /// running.
    fn check_starts(&mut self) -> Result<(), Failure> {
        let is_overdue = self.launched_at.is_some_and(|launched| launched.elapsed() > LAUNCH_TIMEOUT);
        for id in &self.awaited.clone() {
            let Some(Ok(BrokerState { has_failed, is_running, journal, location, .. })) = self.machines.get(id) else {
                continue;
            };
            let has_not_come_up = is_overdue && !is_running && !self.members.is_serving(*id);
            if *has_failed || has_not_come_up {
                let failure = Failure::failed(format!("broker {id} exited after its restart"))
                    .why(journal.as_deref().unwrap_or("it has no process; its own log has the reason"))
                    .next(format!("fix that, in {location} if it is about a setting, then run the same command again"))
                    .next(advise_on_retirement(*id));
                if !self.roll.goal.is_backwards() {
                    return Err(failure.next("or go back with `zk2kraft rollback`"));
                }
                self.leave_behind(&[*id].into(), failure)?;
            }
        }
        Ok(())
    }

    /// Goes on without brokers whose turn has failed, so that one broken machine can't keep all others from going back.
    ///
    /// # Errors
    /// Returns `failure`, unless this is a rollback, these brokers serve no clients, and the operator has allowed
    /// leaving them behind.
    pub(super) fn leave_behind(&mut self, ids: &BTreeSet<NodeId>, failure: Failure) -> Result<(), Failure> {
        let BrokerRoll { rollout, goal, .. } = self.roll;
        if awaits_operator(&failure) || !goal.is_backwards() || ids.iter().any(|id| self.members.is_serving(*id)) {
            return Err(failure);
        }
        if !ids.iter().all(|id| rollout.may_leave_behind(*id)) {
            return Err(failure.next(advise_on_leaving_behind(ids)));
        }
        rollout.console.print_event(&format!("WARNING: {} left behind: {failure}", name_brokers_with_verb(ids)));
        self.awaited.retain(|id| !ids.contains(id));
        self.machines.retain(|id, _| !ids.contains(id));
        self.left_behind.extend(ids);
        self.launched_at.get_or_insert_with(Instant::now);
        Ok(())
    }

    /// Fails if a restarted broker has come back in ZooKeeper mode, because waiting would not change that.
    fn refuse_zookeeper_mode(&self, report: &RollReport) -> Result<(), Failure> {
        let is_overdue = self.launched_at.is_some_and(|launched| launched.elapsed() > SESSION_ENDS_WITHIN);
        if !is_overdue {
            return Ok(());
        }

        let is_on_zookeeper = |id| matches!(report.place_of(id), RollPlace::OnZooKeeper | RollPlace::FencedOnZooKeeper);
        match self.awaited.iter().find(|id| is_on_zookeeper(**id)) {
            None => Ok(()),
            Some(id) => Err(Failure::failed(format!("broker {id} runs in ZooKeeper mode after its restart"))
                .why("it was not stopped, or was started with its old file")
                .next("correct its service, or the commands in zk2kraft.toml; then run the same command again")),
        }
    }

    fn list_absent(&self) -> Vec<NodeId> {
        self.machines.keys().copied().filter(|id| !self.members.is_serving(*id)).collect()
    }

    /// The reasons of a wait, with the next steps if it does not end.
    pub(super) fn explain_wait(&self, reasons: &[WaitReason]) -> Failure {
        let mut sentences: Vec<_> = reasons.iter().map(ToString::to_string).collect();
        if self.roll.goal == RollGoal::Kraft {
            // This puts the sentences about one broker side by side.
            sentences.sort();
        }

        let is_backwards = self.roll.goal.is_backwards();
        let mut failure = Failure::blocked(sentences.join("; "));
        if !is_backwards {
            for advice in self.machines.values().flatten().filter_map(advise_on_replaced_file) {
                failure = failure.next(advice);
            }
        }
        for id in self.list_absent() {
            if !is_backwards
                && let Some(Ok(state)) = self.machines.get(&id)
                && let Some(fault) = &state.service_fault
            {
                failure = failure.next(format!("{fault:#}"));
            }
            failure = failure.next(advise_on_absent_broker(id));
        }
        failure = failure.with_codes(&self.waiting_codes).next("run the same command again to go on");

        if !is_backwards {
            for id in &self.changed_listeners {
                let flag = format_accept_flag(Code::ListenerChanged, [id]);
                failure = failure.next(format!("if its listeners are meant to be like that, go on with {flag}"));
            }
            return failure;
        }

        let flag = match self.members.list_out_of_sync() {
            ids if ids.is_empty() => format_accept_flag(Code::ReplicaOutOfSync, ['*']),
            ids => format_accept_flag(Code::ReplicaOutOfSync, ids),
        };
        failure = failure.next(format!("or go on without all replicas in sync, with {flag}"));
        for id in self.list_absent() {
            let flag = format_accept_flag(Code::BrokerLeftBehind, [id]);
            failure = failure.next_asking_for(
                AdvisedAct::LeaveBrokerBehind(id.0),
                format!("if broker {id} can't be returned, leave it behind, with {flag}"),
            );
        }
        failure
    }

    pub(super) fn describe_interruption(&self) -> Failure {
        match self.list_absent().as_slice() {
            [] => Failure::failed("interrupted")
                .next("run the same command again to go on; the cluster can stay like this for days"),
            absent => Failure::failed("interrupted")
                .why(format!("{} missing", name_brokers_with_verb(absent)))
                .next("run the same command again: it first starts the brokers that are down"),
        }
    }
}
