//! Reads the cluster, the machines and the clock for a roll, and notes what the roll has done. It decides nothing.

use std::collections::BTreeSet;
use std::time::Duration;

use control_protocol::roll::RollPlace;
use diagnostics::Failure;
use metadata_core::id::NodeId;
use tokio::time::Instant;

use super::cluster_view::ClusterView;
use super::phase::{OpenPermit, OwnTurn, ReadingAge, WatchedMachine, has_unregistered_process};
use super::situation::{BrokerPhases, RestartOrder, RollSituation, WatchedBroker};
use super::{BrokerRoll, RollAuthority, WaitReason};
use crate::port::BrokerState;
use crate::port::timed::QUERY;

/// How often a broker's machine is read while the broker is not back.
const MACHINE_INTERVAL: Duration = Duration::from_secs(5);
/// How many polls in a row must find no obstacle. One is not enough, because a broker that was killed stays in the ISRs
/// in ZooKeeper until the controller has reacted to the end of its session.
const CALM_POLLS_REQUIRED: u32 = 3;

/// Keeps the situation of one roll up to date.
pub(super) struct RollWatch<'a> {
    roll: &'a BrokerRoll<'a>,
    situation: RollSituation,
    /// How many polls in a row have found no obstacle.
    calm_polls: u32,
    machines_reread_at: Instant,
}

impl<'a> RollWatch<'a> {
    pub(super) fn new(roll: &'a BrokerRoll<'a>) -> Self {
        let situation = RollSituation {
            stops_after_first_broker: roll.stops_after_first_broker,
            holder: Some(roll.holder.clone()),
            ..RollSituation::new(roll.goal, roll.question.clone(), ClusterView::default())
        };
        Self { roll, situation, calm_polls: 0, machines_reread_at: Instant::now() }
    }

    pub(super) fn situation(&self) -> &RollSituation {
        &self.situation
    }

    /// Asks the controller in charge. All else that was read counts as older than that.
    pub(super) async fn poll_cluster(&mut self) -> Result<(), Failure> {
        let cluster = self.read_cluster().await?;
        let situation = &mut self.situation;

        let mut ids = BTreeSet::from_iter(self.roll.rollout.brokers.call_locally(|port| port.list_brokers()));
        if self.roll.authority == RollAuthority::OurControllers {
            ids.extend(cluster.report.list(RollPlace::is_known));
        }
        ids.extend(situation.list_turns(|turn| turn != OwnTurn::NotTaken));
        situation.brokers.retain(|id, _| ids.contains(id));
        for id in ids {
            let had_foreign_permit = situation.report_on(id).permit == Some(OpenPermit::Foreign);
            situation.brokers.entry(id).or_default().machine.age =
                if had_foreign_permit { ReadingAge::BeforeForeignTurn } else { ReadingAge::BeforePoll };
        }

        situation.cluster = cluster;
        situation.order = RestartOrder::Unread;
        situation.are_clients_judged = false;
        situation.is_rereading_due = self.machines_reread_at.elapsed() >= MACHINE_INTERVAL;
        if situation.is_rereading_due {
            self.machines_reread_at = Instant::now();
        }
        Ok(())
    }

    async fn read_cluster(&mut self) -> Result<ClusterView, Failure> {
        let BrokerRoll { rollout, question, goal, authority, .. } = self.roll;
        if *authority == RollAuthority::OurControllers {
            return Ok(ClusterView::of_report(*goal, rollout.assess_roll(question).await?, &question.accepted));
        }

        let mut cluster = ClusterView::of_health(*goal, &rollout.read_health().await?, &question.accepted);
        self.calm_polls = if cluster.obstacles.is_empty() { self.calm_polls + 1 } else { 0 };
        if (1..CALM_POLLS_REQUIRED).contains(&self.calm_polls) {
            cluster.obstacles.push(WaitReason::JustInSync);
        }
        Ok(cluster)
    }

    pub(super) async fn read_machines(&mut self, ids: BTreeSet<NodeId>) {
        for (id, reading) in self.roll.rollout.read_brokers(ids).await {
            self.note_reading(id, reading);
        }
        // The interval is a pause, so that a machine that is slow to fail is not read at every poll.
        if self.situation.is_rereading_due {
            self.machines_reread_at = Instant::now();
        }
    }

    pub(super) async fn read_order(&mut self) {
        let BrokerRoll { rollout, question, .. } = self.roll;
        let answer = rollout
            .brokers
            .call("the brokers' restart order", QUERY, |port| port.find_next_in_line(question.direction))
            .await;
        self.situation.order = match answer {
            Ok(Some(next)) => RestartOrder::Next(next),
            Ok(None) => RestartOrder::Free,
            Err(failure) => RestartOrder::Unreadable(failure),
        };
    }

    /// Reads the clock and Ctrl-C, and returns each broker's phase at this moment.
    pub(super) fn read_phases(&mut self) -> BrokerPhases {
        let now = Instant::now();
        let situation = &mut self.situation;
        situation.is_interrupted = self.roll.rollout.is_interrupted();
        for id in situation.list_turns(|_| true) {
            let report = situation.report_on(id);
            let machine = &mut situation.brokers.entry(id).or_default().machine;
            if has_unregistered_process(self.roll.goal, report, machine) {
                machine.starting_since.get_or_insert(now);
            } else {
                machine.starting_since = None;
            }
        }
        situation.list_phases(now)
    }

    pub(super) fn note_reading(&mut self, id: NodeId, reading: Result<BrokerState, Failure>) {
        let is_in_kraft_mode = self.situation.place_of(id) == RollPlace::InKraftMode;
        let broker = self.situation.brokers.entry(id).or_default();
        broker.machine.reading = Some(reading);
        broker.machine.age = ReadingAge::AfterPoll;
        if broker.turn == OwnTurn::Back && is_in_kraft_mode {
            broker.turn = OwnTurn::Inspected;
        }
    }

    pub(super) fn note_judged_clients(&mut self) {
        self.situation.are_clients_judged = true;
    }

    pub(super) fn note_turn(&mut self, ids: &BTreeSet<NodeId>, turn: OwnTurn) {
        if turn == OwnTurn::Ordered {
            self.calm_polls = 0;
        }
        for id in ids {
            let broker = self.situation.brokers.entry(*id).or_default();
            match turn {
                OwnTurn::Launched(_) | OwnTurn::Abandoned => {
                    *broker = WatchedBroker { machine: WatchedMachine::default(), turn };
                }
                _ => broker.turn = turn,
            }
        }
    }
}
