//! All that the next step of a roll depends on. `watch` keeps it up to date during a roll, and a survey shows it at one
//! moment. It does no IO.

use std::collections::{BTreeMap, BTreeSet};

use control_protocol::roll::{ReplicaSync, RollPlace, RollQuestion};
use diagnostics::{AcceptedFindings, Code, Failure};
use metadata_core::id::NodeId;
use tokio::time::Instant;

use super::RollGoal;
use super::cluster_view::ClusterView;
use super::phase::{BrokerPhase, BrokerReport, OpenPermit, OwnTurn, WatchedMachine};
use crate::ClusterSurvey;
use crate::port::BrokerState;

/// The phase of each broker, by its id.
pub(crate) type BrokerPhases = BTreeMap<NodeId, BrokerPhase>;

/// One broker's machine, and what this run has done with it.
#[derive(Debug, Clone, Default)]
pub(super) struct WatchedBroker {
    pub(super) machine: WatchedMachine,
    pub(super) turn: OwnTurn,
}

/// Whether the servers dictate which broker changes its mode next, as a StatefulSet does.
#[derive(Debug, Clone)]
pub(super) enum RestartOrder {
    /// They have not been asked since the latest poll of the cluster.
    Unread,
    Unreadable(Failure),
    Free,
    Next(NodeId),
}

/// What a roll is to do, and what it has seen.
#[derive(Debug, Clone)]
pub(crate) struct RollSituation {
    pub(super) goal: RollGoal,
    pub(super) question: RollQuestion,
    pub(super) stops_after_first_broker: bool,
    /// The name under which this roll holds its permits; `None` for a survey.
    pub(super) holder: Option<String>,
    pub(super) cluster: ClusterView,
    pub(super) brokers: BTreeMap<NodeId, WatchedBroker>,
    pub(super) order: RestartOrder,
    /// Whether it is time to read the machines again on which the roll waits for a change.
    pub(super) is_rereading_due: bool,
    /// Whether the clients have been judged since the latest poll of the cluster.
    pub(super) are_clients_judged: bool,
    pub(super) is_interrupted: bool,
}

impl RollSituation {
    /// A situation without brokers, in which nothing is left to read.
    pub(super) fn new(goal: RollGoal, question: RollQuestion, cluster: ClusterView) -> Self {
        Self {
            goal,
            question,
            stops_after_first_broker: false,
            holder: None,
            cluster,
            brokers: BTreeMap::new(),
            order: RestartOrder::Free,
            is_rereading_due: false,
            are_clients_judged: true,
            is_interrupted: false,
        }
    }

    /// What a roll that began now would find. A survey asks neither for the order of the restarts nor about the clients.
    pub(crate) fn of_survey(goal: RollGoal, survey: &ClusterSurvey, accepted: &AcceptedFindings) -> Self {
        let cluster = match (survey.roll(), &survey.health) {
            (Some(report), _) => ClusterView::of_report(goal, report.clone(), accepted),
            (None, Some(Ok(health))) => ClusterView::of_health(goal, health, accepted),
            (None, _) => ClusterView::of_registered(
                survey.zookeeper().into_iter().flat_map(|zookeeper| zookeeper.registered.clone()),
            ),
        };
        let mut situation =
            Self::new(goal, RollQuestion { accepted: accepted.clone(), ..RollQuestion::default() }, cluster);
        for (id, reading) in &survey.brokers {
            situation.brokers.entry(*id).or_default().machine.reading = Some(reading.clone());
        }
        situation
    }

    pub(crate) fn list_phases(&self, now: Instant) -> BrokerPhases {
        let mut phases = BrokerPhases::new();
        for (id, broker) in &self.brokers {
            phases.insert(*id, BrokerPhase::of(self.goal, self.report_on(*id), &broker.machine, broker.turn, now));
        }
        phases
    }

    /// The brokers that this run has yet to start or restart, each with the phase that calls for it.
    pub(crate) fn list_remaining(&self) -> BrokerPhases {
        let mut remaining = BrokerPhases::new();
        for (id, broker) in &self.brokers {
            let phase = BrokerPhase::at_rest(self.goal, self.report_on(*id), &broker.machine);
            // A broker that is away can be started as soon as it is known to be down.
            let is_away = self.goal == RollGoal::Kraft && self.place_of(*id).is_away();
            if (phase.requires_switch() || is_away) && self.is_selected(*id) && broker.turn != OwnTurn::Abandoned {
                remaining.insert(*id, phase);
            }
        }
        remaining
    }

    pub(super) fn report_on(&self, id: NodeId) -> BrokerReport {
        let report = &self.cluster.report;
        let permit = match report.permit_holder(id) {
            None => None,
            holder if holder == self.holder.as_deref() => Some(OpenPermit::Own),
            Some(_) => Some(OpenPermit::Foreign),
        };
        let is_out_of_sync = report.brokers.get(&id).is_some_and(|broker| broker.sync == ReplicaSync::OutOfSync);
        BrokerReport {
            place: report.place_of(id),
            permit,
            is_lagging: is_out_of_sync && self.has_obstacles(),
            may_be_left: self.goal.is_backwards() && self.question.accepted.covers(Code::BrokerLeftBehind, id),
        }
    }

    pub(crate) fn has_obstacles(&self) -> bool {
        !self.cluster.obstacles.is_empty()
    }

    pub(crate) fn is_any_on_zookeeper(&self) -> bool {
        !self.cluster.report.list(RollPlace::is_on_zookeeper).is_empty()
    }

    pub(super) fn place_of(&self, id: NodeId) -> RollPlace {
        self.cluster.report.place_of(id)
    }

    pub(super) fn state_of(&self, id: NodeId) -> Option<&BrokerState> {
        self.brokers.get(&id)?.machine.state()
    }

    /// Whether restarting these brokers would stop one that may have clients.
    pub(super) fn would_stop_any(&self, ids: &BTreeSet<NodeId>) -> bool {
        ids.iter().any(|id| self.place_of(*id).may_have_clients())
    }

    pub(super) fn list_turns(&self, is_selected: impl Fn(OwnTurn) -> bool) -> BTreeSet<NodeId> {
        self.brokers.iter().filter(|(_, broker)| is_selected(broker.turn)).map(|(id, _)| *id).collect()
    }

    /// Whether this run is meant to restart the broker. Only a roll into KRaft mode can be limited to some.
    pub(super) fn is_selected(&self, id: NodeId) -> bool {
        if self.goal != RollGoal::Kraft {
            return true;
        }
        if !self.stops_after_first_broker {
            return self.question.is_about(id);
        }
        let taken = self.list_turns(|turn| turn != OwnTurn::NotTaken);
        if taken.is_empty() { self.question.is_about(id) } else { taken.contains(&id) }
    }

    /// Whether other runs can see every unfinished restart of this roll, because its broker is out of the cluster.
    pub(super) fn are_restarts_visible(&self) -> bool {
        let is_any_unanswered = !self.list_turns(|turn| turn == OwnTurn::Ordered).is_empty();
        !is_any_unanswered && !self.would_stop_any(&self.list_turns(OwnTurn::is_open))
    }
}
