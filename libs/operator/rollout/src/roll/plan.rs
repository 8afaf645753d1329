//! Chooses the next step of a roll, for every goal and under either controller. It does no IO, and the roll takes the
//! step as it is.

use std::collections::{BTreeMap, BTreeSet};

use control_protocol::roll::{RollObstacle, RollPlace};
use diagnostics::Failure;
use metadata_core::id::NodeId;
use metadata_core::message_code::MessageCode;

use super::advice::{describe_old_mode, no_such_broker};
use super::phase::{BrokerPhase, OpenPermit, OwnTurn, ReadingAge};
use super::situation::{BrokerPhases, RestartOrder, RollSituation, WatchedBroker};
use super::wait_reason::describe_order;
use super::{RollGoal, WaitReason};
use crate::port::BrokerState;
use crate::wording::{find_objection, refuse_all, too_few_replicas};

/// The next step of a roll. After each of the first five, the roll plans again without another poll of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum RollStep {
    /// Read the machines of these brokers.
    ReadMachines(BTreeSet<NodeId>),
    /// Ask the servers whether they dictate the next broker.
    ReadOrder,
    /// Take the roll call of the clients, which ends the roll if they are harmed.
    JudgeClients,
    /// These brokers are back from this roll's restart, and everything is in sync.
    EndTurn(BTreeSet<NodeId>),
    /// Go on without this broker, whose restart has failed like this.
    LeaveBehind(NodeId, Failure),
    /// Restart these brokers, all at the same time, or start them if they are down.
    Restart(BTreeSet<NodeId>),
    /// Wait until none of these reasons applies any more.
    Wait(Vec<WaitReason>),
    /// End the roll, as the operator has asked.
    Stop,
    /// Every selected broker runs in its new mode, and everything is in sync.
    Done,
}

/// The next step. `phases` are those of `situation`.
///
/// # Errors
/// The roll must end, because waiting would not help: a restart has failed or lost messages, brokers have vanished, one
/// needs the operator's attention or can't be spared, or clients are held up.
pub(crate) fn plan_next_step(situation: &RollSituation, phases: &BrokerPhases) -> Result<RollStep, Failure> {
    let planner = StepPlanner { situation, phases, restarted: situation.list_turns(OwnTurn::is_open) };

    let unread = planner.select(|id, broker| planner.needs_reading(id, broker));
    if !unread.is_empty() {
        return Ok(RollStep::ReadMachines(unread));
    }
    if let Some(step) = planner.end_own_turn()? {
        return Ok(step);
    }
    let switches = planner.list_foreign_switches();
    if !switches.is_empty() {
        return Ok(planner.wait_unless_interrupted(switches));
    }
    if situation.goal == RollGoal::Kraft { planner.plan_towards_kraft() } else { planner.plan_towards_zookeeper() }
}

struct StepPlanner<'a> {
    situation: &'a RollSituation,
    phases: &'a BrokerPhases,
    /// The brokers that this roll has restarted, and that are not back yet.
    restarted: BTreeSet<NodeId>,
}

impl StepPlanner<'_> {
    fn select(&self, is_selected: impl Fn(NodeId, &WatchedBroker) -> bool) -> BTreeSet<NodeId> {
        self.situation.brokers.iter().filter(|(id, broker)| is_selected(**id, broker)).map(|(id, _)| *id).collect()
    }

    fn is_in(&self, id: NodeId, phase: BrokerPhase) -> bool {
        self.phases.get(&id) == Some(&phase)
    }

    fn list_in(&self, phase: BrokerPhase) -> BTreeSet<NodeId> {
        self.select(|id, _| self.is_in(id, phase))
    }

    fn wait_unless_interrupted(&self, reasons: Vec<WaitReason>) -> RollStep {
        if self.situation.is_interrupted { RollStep::Stop } else { RollStep::Wait(reasons) }
    }

    /// Machines are read after the poll of the cluster, so that a switch whose permit has expired is still seen.
    fn needs_reading(&self, id: NodeId, WatchedBroker { machine, turn }: &WatchedBroker) -> bool {
        if *turn == OwnTurn::Abandoned {
            return false;
        }
        let Some(reading) = &machine.reading else { return true };
        if machine.age == ReadingAge::AfterPoll {
            return false;
        }

        let report = self.situation.report_on(id);
        let was_switched =
            machine.age == ReadingAge::BeforeForeignTurn || reading.as_ref().is_ok_and(|state| state.is_switching);
        // While another run has the permit, the roll waits whatever the machine shows.
        if was_switched && report.permit != Some(OpenPermit::Foreign) {
            return true;
        }
        let awaits_change = match reading {
            Ok(state) => !state.is_running || !report.place.may_have_clients(),
            // A machine that is off makes each poll slow, so it is only tried again if the roll can't do without it.
            Err(_) => {
                let has_arrived = self.situation.goal == RollGoal::ZooKeeper && report.place.is_on_zookeeper();
                let is_dispensable = report.may_be_left && report.place != RollPlace::InKraftMode;
                self.situation.goal != RollGoal::Kraft && !has_arrived && !is_dispensable
            }
        };
        self.situation.is_rereading_due && (turn.is_open() || awaits_change)
    }

    /// The step that ends this roll's turn, for better or worse; `None` if it has none, or that goes on.
    fn end_own_turn(&self) -> Result<Option<RollStep>, Failure> {
        let situation = self.situation;
        let report = &situation.cluster.report;
        if self.restarted.is_empty() {
            return Ok(None);
        }
        if situation.goal == RollGoal::Kraft {
            report.check_nothing_lost()?;
            if let Some(unknown) = self.restarted.iter().find(|id| !report.place_of(**id).is_known()) {
                return Err(no_such_broker(*unknown, report));
            }
        }

        if let Some(id) = self.list_in(BrokerPhase::Exited).pop_first() {
            let failure = situation.allow_leaving_behind(&[id].into(), situation.describe_exit(id))?;
            return Ok(Some(RollStep::LeaveBehind(id, failure)));
        }
        let have_all_registered = self.restarted.iter().all(|id| self.is_in(*id, BrokerPhase::CatchingUp));
        if have_all_registered && !situation.has_obstacles() {
            return Ok(Some(RollStep::EndTurn(self.restarted.clone())));
        }
        Ok(None)
    }

    /// The restarts that other runs may be making. A permit counts even if its broker has been retired.
    fn list_foreign_switches(&self) -> Vec<WaitReason> {
        let mut reasons = BTreeMap::new();
        for id in self.list_in(BrokerPhase::Switching) {
            reasons.insert(id, WaitReason::Switching(id));
        }
        for (broker, holder) in self.situation.cluster.report.list_permits() {
            if self.situation.report_on(broker).permit == Some(OpenPermit::Foreign) {
                reasons.insert(broker, WaitReason::PermitHeld { broker, holder: holder.to_owned() });
            }
        }
        reasons.into_values().collect()
    }

    fn plan_towards_kraft(&self) -> Result<RollStep, Failure> {
        let situation = self.situation;
        let report = &situation.cluster.report;
        if let Some(id) = self.list_in(BrokerPhase::InOldMode).pop_first() {
            return Err(describe_old_mode(id));
        }

        // After an interrupt the roll still waits for its own brokers, unless another one is down too, because they
        // can't get in sync without it.
        let away = &self.keep_selected(report.list(RollPlace::is_away)) - &self.restarted;
        if situation.is_interrupted && (self.restarted.is_empty() || !away.is_empty()) {
            return Ok(RollStep::Stop);
        }
        report.check_nothing_lost()?;
        if let Err(mut failure) = report.check_none_vanished(&self.restarted, situation.question.at_once) {
            // Starting them is not always possible: one may be dead, or already run in KRaft mode without registering.
            for id in report.list(RollPlace::is_away) {
                failure = failure.next(situation.advise_on_absent(id));
            }
            return Err(failure);
        }

        // A broker that is down, perhaps because an earlier roll was interrupted, can be started even while partitions
        // are under-replicated, because starting it takes no partition offline.
        let starting = self.list_in(BrokerPhase::Starting);
        let free_slots = situation.question.at_once.max(1).saturating_sub((&starting & &self.restarted).len());
        let can_be_started = |id: &NodeId| self.is_in(*id, BrokerPhase::Down) && !report.is_uncompared(*id);
        let startable: BTreeSet<NodeId> = away.iter().copied().filter(can_be_started).take(free_slots).collect();
        if !startable.is_empty() {
            return self.plan_restart(startable);
        }
        if let Some(id) = (&starting & &away).pop_first() {
            return Ok(RollStep::Wait(vec![WaitReason::Starting(id)]));
        }

        report.clients.check()?;
        let remaining = self.keep_selected(report.list(RollPlace::is_remaining));
        let reasons = self.list_reasons_towards_kraft(&away, &remaining);
        if !reasons.is_empty() {
            return Ok(RollStep::Wait(reasons));
        }
        if remaining.is_empty() {
            return Ok(self.inspect_migrated_brokers()?.unwrap_or(RollStep::Done));
        }
        let next_group = self.keep_selected(report.next_group.clone());
        if next_group.is_empty() {
            return Err(too_few_replicas(
                "restarting any remaining broker would make partitions unavailable",
                report.list_unavailable(|id| remaining.contains(&id)),
            ));
        }
        self.plan_restart(next_group)
    }

    fn keep_selected(&self, mut ids: BTreeSet<NodeId>) -> BTreeSet<NodeId> {
        ids.retain(|id| self.situation.is_selected(*id));
        ids
    }

    fn list_reasons_towards_kraft(&self, away: &BTreeSet<NodeId>, remaining: &BTreeSet<NodeId>) -> Vec<WaitReason> {
        let report = &self.situation.cluster.report;
        let mut reasons = Vec::new();
        for id in &self.list_in(BrokerPhase::Starting) & &self.restarted {
            reasons.push(match report.place_of(id) {
                RollPlace::OnZooKeeper | RollPlace::FencedOnZooKeeper => WaitReason::StillOnZooKeeper(id),
                RollPlace::NotRegistered => WaitReason::NotRegistered(id),
                _ => WaitReason::NotInKraftMode(id),
            });
        }
        reasons.extend(self.situation.cluster.obstacles.iter().cloned());
        for id in away {
            if report.is_uncompared(*id) {
                reasons.push(WaitReason::StartUnsafe);
            } else if self.is_in(*id, BrokerPhase::Absent) {
                reasons.push(WaitReason::Cluster(RollObstacle::BrokerMayStillRun(*id)));
            }
        }
        if remaining.is_empty() {
            let not_registered = self.keep_selected(report.list(|place| place == RollPlace::NotRegistered));
            reasons.extend(not_registered.into_iter().map(WaitReason::NotRegistered));
        }
        if reasons.is_empty() {
            reasons.extend(report.clients.awaited.iter().cloned().map(WaitReason::Clients));
        }

        let mut distinct = Vec::new();
        for reason in reasons {
            if !distinct.contains(&reason) {
                distinct.push(reason);
            }
        }
        distinct
    }

    /// Before another broker is stopped, or the roll succeeds, the brokers in KRaft mode must run and serve their clients
    /// as they did before. Returns the step that comes first; `None` once that is certain.
    fn inspect_migrated_brokers(&self) -> Result<Option<RollStep>, Failure> {
        let mut unread = BTreeSet::new();
        let mut objections = Vec::new();
        let mut unseen = Vec::new();
        for (id, WatchedBroker { machine, turn }) in &self.situation.brokers {
            if self.situation.place_of(*id) != RollPlace::InKraftMode {
                continue;
            }
            let objection = machine.state().and_then(|state| find_objection(*id, state));
            let is_in_doubt = objection.is_some() || machine.state().is_none();
            // An earlier reading may show a broker that was still starting.
            if *turn == OwnTurn::Back || is_in_doubt && machine.age != ReadingAge::AfterPoll {
                unread.insert(*id);
            }
            objections.extend(objection);
            unseen.extend(machine.failure().cloned().map(WaitReason::Unseen));
        }

        if !unread.is_empty() {
            return Ok(Some(RollStep::ReadMachines(unread)));
        }
        refuse_all(
            Failure::blocked("the restarts have stopped, because a broker in KRaft mode needs your attention"),
            &objections,
        )?;
        if !unseen.is_empty() {
            return Ok(Some(RollStep::Wait(unseen)));
        }
        Ok(if self.situation.are_clients_judged { None } else { Some(RollStep::JudgeClients) })
    }

    /// For a rollback, and for the restarts before the takeover.
    fn plan_towards_zookeeper(&self) -> Result<RollStep, Failure> {
        let situation = self.situation;
        if let Err(unseen) = situation.require_machines() {
            return Ok(self.wait_unless_interrupted(vec![WaitReason::Unseen(unseen)]));
        }

        let starting = self.list_in(BrokerPhase::Starting);
        let unregistered = &starting & &self.restarted;
        let mut out_of_turn = self.list_in(BrokerPhase::Down).pop_first();
        // Clients may still be using a broker that only the controllers can't reach, so such brokers are also restarted
        // one at a time.
        if out_of_turn.is_none() && unregistered.is_empty() {
            out_of_turn = self.list_in(BrokerPhase::Stranded).pop_first();
        }
        if let Some(id) = out_of_turn
            && !situation.is_interrupted
        {
            return self.plan_restart([id].into());
        }

        // Lost messages must not keep a broker that is down from being started, and don't concern a rollback that has
        // nothing to do. Such a rollback also ignores the obstacles. On the way forward they always count, because a
        // broker that does not answer may still need its restart.
        let has_work =
            self.phases.values().any(|phase| !matches!(phase, BrokerPhase::Untouched | BrokerPhase::LeftBehind));
        let not_back = unregistered.into_iter().chain(self.list_in(BrokerPhase::Rejoining));
        let mut reasons: Vec<_> = not_back.map(WaitReason::NotBackOnZooKeeper).collect();
        if has_work || !situation.goal.is_backwards() {
            reasons.extend(situation.cluster.obstacles.iter().cloned());
        }
        // Once it has registered, a broker that another run has launched may have to be returned.
        if situation.goal.is_backwards() {
            reasons.extend((&starting - &self.restarted).into_iter().map(WaitReason::Starting));
        }
        let next = self.list_in(BrokerPhase::Due).pop_first();
        let has_restarted = !situation.list_turns(OwnTurn::is_completed).is_empty();
        if has_restarted || next.is_some() || !reasons.is_empty() {
            situation.cluster.report.check_nothing_lost()?;
        }

        if situation.is_interrupted && (self.restarted.is_empty() || out_of_turn.is_some()) {
            return Ok(RollStep::Stop);
        }
        if !reasons.is_empty() {
            return Ok(RollStep::Wait(reasons));
        }
        match next {
            Some(id) => self.plan_restart([id].into()),
            None => Ok(RollStep::Done),
        }
    }

    /// The only source of [`RollStep::Restart`]. It restarts the `candidates`, or the broker that the servers dictate.
    fn plan_restart(&self, candidates: BTreeSet<NodeId>) -> Result<RollStep, Failure> {
        let situation = self.situation;
        let ids = match &situation.order {
            RestartOrder::Unread => return Ok(RollStep::ReadOrder),
            RestartOrder::Unreadable(failure) => return Ok(RollStep::Wait(vec![WaitReason::Unseen(failure.clone())])),
            RestartOrder::Free => candidates,
            RestartOrder::Next(next) => match self.choose_in_line(&candidates, *next)? {
                Some(id) => BTreeSet::from([id]),
                None => return Ok(RollStep::Wait(vec![WaitReason::NextInLineNeeded(*next)])),
            },
        };

        let stops_a_broker = situation.would_stop_any(&ids);
        if stops_a_broker {
            situation.cluster.report.check_nothing_lost()?;
            if situation.goal == RollGoal::Kraft
                && let Some(step) = self.inspect_migrated_brokers()?
            {
                return Ok(step);
            }
        }

        // The controller may not know of such a broker: a killed one seems to be in sync until its session ends.
        for (id, phase) in self.phases {
            if phase.is_on_its_way_back() && (stops_a_broker || ids.contains(id)) {
                let reason = match phase {
                    BrokerPhase::Starting => WaitReason::Starting(*id),
                    _ => WaitReason::Cluster(RollObstacle::BrokerFenced(*id)),
                };
                return Ok(RollStep::Wait(vec![reason]));
            }
        }
        Ok(RollStep::Restart(ids))
    }

    /// The broker to restart if the servers only let `next` change its mode; `None` while that one is needed.
    fn choose_in_line(&self, candidates: &BTreeSet<NodeId>, next: NodeId) -> Result<Option<NodeId>, Failure> {
        let situation = self.situation;
        let has_new_file = |state: &BrokerState| {
            if situation.goal.is_backwards() { !state.is_switched() } else { state.file.is_for_kraft_mode() }
        };
        let keeps_order = |id: &NodeId| *id == next || situation.state_of(*id).is_some_and(has_new_file);
        if let Some(id) = candidates.iter().copied().find(keeps_order) {
            return Ok(Some(id));
        }
        if !situation.question.is_about(next) {
            return Err(Failure::blocked(describe_order(next))
                .with_code(MessageCode::BrokerOutOfOrder.about(next))
                .next(format!("add {next} to --brokers")));
        }

        let can_be_spared = if situation.goal == RollGoal::Kraft {
            situation.cluster.report.list_ready().contains(&next)
        } else {
            let is_calm = !situation.has_obstacles() && self.restarted.is_empty();
            is_calm || !situation.place_of(next).may_have_clients()
        };
        Ok(if can_be_spared { Some(next) } else { None })
    }
}
