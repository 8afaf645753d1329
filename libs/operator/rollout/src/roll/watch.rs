//! What a roll sees of the cluster and the machines between two turns.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use control_protocol::roll::{RollReport, RollStage};
use diagnostics::{AcceptedFindings, Code, Failure, format_duration};
use metadata_core::message_code::MessageCode;
use tokio::time::Instant;

use super::on_zookeeper::{self, ClusterMembers, list_needs};
use super::pace::RestartPace;
use super::starting::StartingBrokers;
use super::{BrokerRoll, RollAuthority, RollGoal, RollStep, forward, list_unmet_conditions};
use crate::pending::awaits_operator;
use crate::port::BrokerState;
use crate::port::timed::LOOK;
use crate::survey::BrokerStates;
use crate::wording::{
    advise_on_absent_broker, advise_on_leaving_behind, advise_on_replaced_file, advise_on_retirement, find_objection,
    format_accept_flag, name_brokers_with_verb, refuse_all,
};

/// How often the machine of a broker is read while that is not back.
const MACHINE_INTERVAL: Duration = Duration::from_secs(5);
/// A start command may return before there is a process.
const LAUNCH_TIMEOUT: Duration = Duration::from_secs(60);
/// After this time a broker in `/brokers/ids` is not the one that was stopped. ZooKeeper ends a session after at most
/// 40 s, by default.
const SESSION_ENDS_WITHIN: Duration = Duration::from_secs(90);
/// A broker that was killed stays in the ISRs in ZooKeeper until the controller has reacted to the end of its session.
const CALM_LOOKS_REQUIRED: u32 = 3;

/// What the [`RollAuthority`] says.
pub(super) enum ClusterView {
    Report(Box<RollReport>),
    /// All that it says is in the members.
    ZooKeeper,
}

/// What one roll has seen and done so far.
pub(super) struct RollWatch<'a> {
    roll: &'a BrokerRoll<'a>,
    members: ClusterMembers,
    calm_looks: u32,
    pub(super) machines: BrokerStates,
    machines_read: Instant,
    /// Brokers that another run may be restarting, each with the reason to think so.
    busy: BTreeMap<i32, String>,
    starting: StartingBrokers,
    /// The brokers that this roll has restarted, and that are not back yet.
    awaited: BTreeSet<i32>,
    /// When the first of these was stopped.
    stopped: Instant,
    /// When the last of these was launched; `None` while a switch has not answered.
    launched: Option<Instant>,
    returned: BTreeSet<i32>,
    /// A turn is timed from here, so that the pace includes the checks between two brokers.
    last_return: Option<Instant>,
    /// Those of them whose processes were not compared with their old ones yet.
    uncompared: BTreeSet<i32>,
    left_behind: BTreeSet<i32>,
    pace: RestartPace,
    warnings: BTreeSet<String>,
    /// The brokers whose listeners don't answer as before.
    changed_listeners: Vec<i32>,
    /// The codes of what the active controller waits for.
    waiting_codes: Vec<String>,
}

impl<'a> RollWatch<'a> {
    pub(super) fn new(roll: &'a BrokerRoll<'a>) -> Self {
        let now = Instant::now();
        Self {
            roll,
            members: ClusterMembers::default(),
            calm_looks: 0,
            machines: BrokerStates::new(),
            machines_read: now,
            busy: BTreeMap::new(),
            starting: StartingBrokers::default(),
            awaited: BTreeSet::new(),
            stopped: now,
            launched: Some(now),
            returned: BTreeSet::new(),
            last_return: None,
            uncompared: BTreeSet::new(),
            left_behind: BTreeSet::new(),
            pace: RestartPace::default(),
            warnings: BTreeSet::new(),
            changed_listeners: Vec::new(),
            waiting_codes: Vec::new(),
        }
    }

    pub(super) fn note_stop(&mut self, ids: &BTreeSet<i32>) {
        if self.awaited.is_empty() {
            self.stopped = Instant::now();
        }
        self.awaited.extend(ids);
        (self.launched, self.calm_looks) = (None, 0);
    }

    pub(super) fn has_same_file(&self, id: i32, state: &BrokerState) -> bool {
        matches!(self.machines.get(&id), Some(Ok(known)) if known.file == state.file)
    }

    pub(super) fn note_untouched(&mut self, id: i32) {
        self.awaited.remove(&id);
    }

    pub(super) fn note_launch(&mut self) {
        self.launched = Some(Instant::now());
        self.machines.retain(|id, _| !self.awaited.contains(id));
    }

    /// Whether every restart of this roll is over, or shows as a broker that is out of the cluster.
    pub(super) fn are_restarts_visible(&self) -> bool {
        self.awaited.iter().all(|id| self.launched.is_some() && !self.members.is_serving(*id))
    }

    pub(super) async fn look_at_cluster(&mut self) -> Result<ClusterView, Failure> {
        let BrokerRoll { rollout, question, goal, authority, .. } = self.roll;
        // Forwards, replicas that are out of sync are always waited for.
        let accepted = if goal.is_backwards() { &question.accepted } else { &AcceptedFindings::default() };
        if *authority == RollAuthority::OurControllers {
            let report = rollout.assess_roll(question).await?;
            self.members = ClusterMembers::of_report(&report, accepted);
            return Ok(ClusterView::Report(Box::new(report)));
        }
        let health = rollout.read_health().await?;
        self.members = ClusterMembers::of_health(&health, accepted);
        self.calm_looks = if self.members.obstacles.is_empty() { self.calm_looks + 1 } else { 0 };
        if (1..CALM_LOOKS_REQUIRED).contains(&self.calm_looks) {
            self.members.obstacles.push("the replicas have only just come into sync".to_owned());
        }
        Ok(ClusterView::ZooKeeper)
    }

    /// The machines are read after the cluster, so that a switch whose permit has expired is seen there.
    async fn look_at_machines(&mut self, view: &ClusterView) {
        let BrokerRoll { rollout, holder, .. } = self.roll;
        let (mut due, mut permitted) = match view {
            ClusterView::Report(report) => (report.known(), report.permitted.clone()),
            ClusterView::ZooKeeper => Default::default(),
        };
        permitted.retain(|_, other| other != holder);
        due.extend(rollout.brokers.call_locally(|it| it.list_brokers()).iter().map(|id| id.0));
        due.retain(|id| !self.left_behind.contains(id));
        let is_time = self.machines_read.elapsed() >= MACHINE_INTERVAL;
        due.retain(|id| {
            self.machines.get(id).is_none_or(|state| {
                let is_unsettled = self.awaited.contains(id)
                    || match state {
                        Ok(state) => !state.is_running || !self.members.is_serving(*id),
                        // A machine that is off makes each look slow, so it is only tried again if the roll can't do
                        // without it.
                        Err(_) => {
                            self.roll.goal != RollGoal::KraftMode
                                && (!rollout.may_leave_behind(*id) || self.members.in_kraft_mode.contains(id))
                                && !(self.roll.goal == RollGoal::ZooKeeperMode
                                    && self.members.on_zookeeper.contains(id))
                        }
                    };
                self.busy.contains_key(id) && !permitted.contains_key(id) || is_time && is_unsettled
            })
        });
        self.machines.extend(rollout.read_brokers(due).await);
        if is_time {
            self.machines_read = Instant::now();
        }
        let switching = self.machines.iter().filter(|(_, state)| state.as_ref().is_ok_and(|it| it.is_switching));
        self.busy = switching
            .map(|(id, _)| (*id, format!("an earlier restart of broker {id} is still at work on its machine")))
            .collect();
        self.busy.extend(permitted.iter().map(|(id, other)| {
            (*id, format!("{other} restarts broker {id}; if that run was killed, its permit will expire"))
        }));
    }

    /// Looks at the machines, reports the brokers that are back, and decides.
    ///
    /// # Errors
    /// The roll must end: the cluster has changed its direction, or a restart has failed or lost messages.
    pub(super) async fn decide(&mut self, view: &ClusterView) -> Result<RollStep, Failure> {
        let BrokerRoll { rollout, question, goal, .. } = self.roll;
        if let ClusterView::Report(report) = view {
            report.direction.require(question.direction)?;
            self.changed_listeners.clone_from(&report.worse_at);
            self.waiting_codes.clone_from(&report.waiting_codes);
            for warning in report.renewed.iter().filter(|it| self.warnings.insert((*it).clone())) {
                rollout.console.print_event(&format!("WARNING: {warning}"));
            }
        }
        self.look_at_machines(view).await;
        if !self.awaited.is_empty() && self.are_back(view)? {
            self.announce_return(view);
            self.roll.return_permits().await;
        }
        self.check_starts()?;
        let is_interrupted = rollout.is_interrupted();
        if !self.busy.is_empty() {
            return Ok(if is_interrupted {
                RollStep::Stop
            } else {
                RollStep::Wait(self.busy.values().cloned().collect())
            });
        }
        if let (RollGoal::KraftMode, ClusterView::Report(report)) = (goal, view) {
            self.refuse_zookeeper_mode(report)?;
            let mut meant = question.clone();
            meant.among.extend(self.awaited.union(&self.returned).filter(|_| self.roll.stops_after_first_broker));
            let step = forward::decide_next_step(report, &meant, &self.awaited, is_interrupted)?;
            let step = self.keep_order(step, |id| report.ready.contains(&id)).await?;
            let step = self.inspect_migrated(step, report).await?;
            let starting: Vec<_> = report.away.iter().copied().filter(|id| self.runs_with_kraft_file(*id)).collect();
            return Ok(self.starting.spare(starting, step, Instant::now()));
        }
        let needs = match list_needs(*goal, &self.machines, &self.members, |id| rollout.may_leave_behind(id)) {
            Ok(needs) => needs,
            Err(_) if is_interrupted => return Ok(RollStep::Stop),
            Err(unseen) => return Ok(RollStep::Wait(vec![unseen.to_string()])),
        };
        let step = on_zookeeper::decide_next_step(*goal, &needs, &self.members, &self.awaited, is_interrupted);
        let is_calm = self.members.obstacles.is_empty() && self.awaited.is_empty();
        let step = self.keep_order(step, |id| is_calm || !self.members.is_serving(id)).await?;
        // A loss keeps no broker down, and does not matter to a rollback that restarts none.
        let matters = match &step {
            RollStep::Restart(ids) => ids.iter().any(|id| self.members.is_serving(*id)),
            RollStep::Done => !self.returned.is_empty(),
            _ => true,
        };
        if let (true, ClusterView::Report(report)) = (matters, view) {
            report.check_nothing_lost()?;
        }
        Ok(step)
    }

    /// Takes the broker that is next in line in place of the chosen ones, if the servers have an order, and it `may_stop`.
    async fn keep_order(&self, step: RollStep, may_stop: impl Fn(i32) -> bool) -> Result<RollStep, Failure> {
        let (RollStep::Restart(ids), BrokerRoll { rollout, question, goal, .. }) = (&step, self.roll) else {
            return Ok(step);
        };
        let next = match rollout
            .brokers
            .call("the look at the order of the brokers", LOOK, |it| it.find_next_in_line(question.direction))
            .await
        {
            Ok(Some(next)) => next.0,
            Ok(None) => return Ok(step),
            Err(failure) => return Ok(RollStep::Wait(vec![failure.to_string()])),
        };
        let has_arrived = |state: &BrokerState| {
            if goal.is_backwards() { !state.is_switched() } else { state.file.is_for_kraft_mode() }
        };
        let is_repeated = |id: &i32| matches!(self.machines.get(id), Some(Ok(state)) if has_arrived(state));
        let order = format!("a StatefulSet changes its pods in their order, and broker {next} is next");
        match ids.iter().copied().find(|id| *id == next || is_repeated(id)) {
            Some(id) => Ok(RollStep::Restart([id].into())),
            None if !question.is_about(next) => Err(Failure::blocked(order)
                .with_code(MessageCode::BrokerOutOfOrder.about(next))
                .next(format!("add {next} to --brokers"))),
            None if may_stop(next) => Ok(RollStep::Restart([next].into())),
            None => Ok(RollStep::Wait(vec![format!("{order}, which can't be spared now")])),
        }
    }

    /// Lets no further broker be stopped, and the roll not succeed, unless those in KRaft mode run and serve as they did. An
    /// earlier look may have seen one while it was starting, so only a new one counts.
    async fn inspect_migrated(&mut self, step: RollStep, report: &RollReport) -> Result<RollStep, Failure> {
        if step != RollStep::Done
            && !matches!(&step, RollStep::Restart(ids) if ids.iter().any(|id| self.members.is_serving(*id)))
        {
            return Ok(step);
        }
        let is_cleared = |id: &i32| {
            !self.uncompared.contains(id)
                && matches!(self.machines.get(id), Some(Ok(it)) if find_objection(*id, it).is_none())
        };
        let due: Vec<_> = self.members.in_kraft_mode.iter().copied().filter(|id| !is_cleared(id)).collect();
        let states = self.roll.rollout.read_brokers(due).await;
        let objections: Vec<_> = states.iter().filter_map(|(id, it)| find_objection(*id, it.as_ref().ok()?)).collect();
        let unseen: Vec<_> = states.values().filter_map(|it| Some(it.as_ref().err()?.to_string())).collect();
        self.uncompared.clear();
        self.machines.extend(states);
        refuse_all(
            Failure::blocked("the restarts have stopped, because a broker in KRaft mode needs your attention"),
            &objections,
        )?;
        if !unseen.is_empty() {
            return Ok(RollStep::Wait(unseen));
        }
        self.roll.rollout.judge_restart(report, self.last_return).await.map(|()| step)
    }

    fn runs_with_kraft_file(&self, id: i32) -> bool {
        matches!(self.machines.get(&id), Some(Ok(it)) if it.is_running && !it.has_failed && it.file.is_for_kraft_mode())
    }

    fn are_back(&self, view: &ClusterView) -> Result<bool, Failure> {
        Ok(match (self.roll.goal, view) {
            (RollGoal::KraftMode, ClusterView::Report(report)) => {
                let unmet: Result<Vec<_>, _> =
                    self.awaited.iter().map(|id| list_unmet_conditions(report, *id)).collect();
                unmet?.iter().all(Vec::is_empty)
            }
            _ => self.members.obstacles.is_empty() && self.awaited.iter().all(|id| self.members.has_arrived(*id)),
        })
    }

    fn announce_return(&mut self, view: &ClusterView) {
        let (BrokerRoll { rollout, goal, .. }, ids) = (self.roll, std::mem::take(&mut self.awaited));
        self.pace.add(ids.len(), self.last_return.replace(Instant::now()).unwrap_or(self.stopped).elapsed());
        let (left, is_compared) = match (goal, view) {
            (RollGoal::KraftMode, ClusterView::Report(report)) => {
                (report.remaining.len(), ids.iter().all(|id| report.as_before.contains_key(id)))
            }
            _ => (
                list_needs(*goal, &self.machines, &self.members, |_| true)
                    .iter()
                    .flatten()
                    .filter(|(_, it)| it.takes_a_switch())
                    .count(),
                true,
            ),
        };
        let rest = self
            .pace
            .estimate_time_left(left)
            .map(|time| format!("; {left} to go, in {} at this pace", format_duration(time)));
        let time = format_duration(self.stopped.elapsed());
        rollout.console.print_event(&format!(
            "{} back after {time}{}",
            name_brokers_with_verb(&ids),
            rest.unwrap_or_default()
        ));
        for id in &ids {
            rollout.console.announce(&MessageCode::BrokerBack.about(id));
        }
        if !is_compared {
            rollout.console.print_event(
                "their listeners were not compared, because the active controller has not seen them before",
            );
        }
        self.uncompared.extend(&ids);
        self.returned.extend(ids);
    }

    /// Fails if a restarted broker has ended. A machine that can't be seen is not a failure, because the broker may
    /// run.
    fn check_starts(&mut self) -> Result<(), Failure> {
        let is_overdue = self.launched.is_some_and(|it| it.elapsed() > LAUNCH_TIMEOUT);
        for id in &self.awaited.clone() {
            let Some(Ok(BrokerState { has_failed, is_running, journal, location, .. })) = self.machines.get(id) else {
                continue;
            };
            if *has_failed || is_overdue && !is_running && !self.members.is_serving(*id) {
                let failure = Failure::failed(format!("broker {id} has ended after its restart"))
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
    /// That failure, unless they serve no clients, and the operator has allowed this.
    pub(super) fn leave_behind(&mut self, ids: &BTreeSet<i32>, failure: Failure) -> Result<(), Failure> {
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
        self.launched.get_or_insert_with(Instant::now);
        Ok(())
    }

    /// Refuses to wait for a broker that has come back as it was, because it would stay so.
    fn refuse_zookeeper_mode(&self, report: &RollReport) -> Result<(), Failure> {
        let is_overdue = self.launched.is_some_and(|it| it.elapsed() > SESSION_ENDS_WITHIN);
        match self.awaited.iter().find(|id| is_overdue && report.stage_of(**id) == RollStage::InZooKeeperMode) {
            None => Ok(()),
            Some(id) => Err(Failure::failed(format!("broker {id} runs in ZooKeeper mode after its restart"))
                .why("it was not stopped, or was started with its old file")
                .next("correct its service, or the commands in zk2kraft.toml; then run the same command again")),
        }
    }

    fn list_absent(&self) -> Vec<i32> {
        self.machines.keys().copied().filter(|id| !self.members.is_serving(*id)).collect()
    }

    /// The reasons of a wait, with the ways on if it does not end.
    pub(super) fn explain_wait(&self, reasons: Vec<String>) -> Failure {
        let replaced = self
            .machines
            .values()
            .flatten()
            .filter(|_| !self.roll.goal.is_backwards())
            .filter_map(advise_on_replaced_file);
        let advice = replaced.chain(self.list_absent().into_iter().map(advise_on_absent_broker));
        let failure = advice
            .fold(Failure::blocked(reasons.join("; ")), Failure::next)
            .with_codes(&self.waiting_codes)
            .next("run the same command again to go on");
        if !self.roll.goal.is_backwards() {
            return self.changed_listeners.iter().fold(failure, |failure, id| {
                failure.next(format!(
                    "if its listeners are meant to be like that, go on with {}",
                    format_accept_flag(Code::ListenerChanged, [id])
                ))
            });
        }
        let flag = match &self.members.out_of_sync {
            ids if ids.is_empty() => format_accept_flag(Code::ReplicaOutOfSync, ['*']),
            ids => format_accept_flag(Code::ReplicaOutOfSync, ids),
        };
        let failure = failure.next(format!("or go on without all replicas in sync, with {flag}"));
        let absent = self.list_absent().into_iter().map(|id| {
            format!(
                "if broker {id} can't be returned, leave it behind, with {}",
                format_accept_flag(Code::BrokerLeftBehind, [id])
            )
        });
        absent.fold(failure, Failure::next)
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
