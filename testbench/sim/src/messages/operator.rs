//! An impatient operator, who asks again and again for any broker, and does whatever the active controller permits.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use control_protocol::roll::{MessageState, RollQuestion};
use controller_engine::{Controller, RollbackOrder, TakeoverRequest};
use diagnostics::{Acceptance, Code, Failure};
use metadata_core::id::NodeId;
use metadata_core::log::MetadataLog as _;
use metadata_core::message_code::MessageCode;
use stand_ins::seed::SeededRandom;
use store_kraft::QuorumSeal;
use tokio::time::sleep;

use super::broker::SimBrokerMode;
use super::cluster::{ROUND, SimCluster};
use super::controllers::SimControllers;
use super::faults::kills_machines;
use super::znodes::RoleHolder;
use super::{SharedState, draw_one, draw_seconds};

/// Where the operator wants to end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum OperatorGoal {
    Finalized,
    /// `takeover --trial`.
    Trial,
    /// Back to ZooKeeper, once this many brokers have run in KRaft mode.
    Rollback(usize),
}

pub(super) struct SimOperator {
    cluster: SharedState<SimCluster>,
    controllers: SharedState<SimControllers>,
    random: SeededRandom,
    goal: OperatorGoal,
    /// Whether the next permit is always asked for at once.
    is_hurried: bool,
    /// The last refusal, so that the trace has each only once.
    refusal: String,
    /// The codes of that refusal.
    refusal_codes: Vec<String>,
}

impl SimCluster {
    /// Tells a broker to shut down, and starts it again after `downtime`, in another mode if one is given.
    pub(super) fn restart(&mut self, id: i32, mode: Option<SimBrokerMode>, downtime: Duration) {
        let Some(broker) = self.brokers.get_mut(&id) else { return };
        broker.configured = mode.unwrap_or(broker.configured);
        broker.downtime = downtime;
        match &mut broker.run {
            Some(run) => run.is_stopping = true,
            None => broker.starts_at = tokio::time::Instant::now(),
        }
        self.judge.suspect(id);
    }
}

impl SimOperator {
    pub(super) fn draw(seed: u64, cluster: SharedState<SimCluster>, controllers: SharedState<SimControllers>) -> Self {
        use OperatorGoal::{Finalized, Rollback, Trial};

        let mut random = SeededRandom::of(seed, "sim operator", 0);
        let drawn = random.pick([Finalized, Finalized, Finalized, Trial, Rollback(0), Rollback(1), Rollback(2)]);
        let is_hurried = kills_machines(seed);
        let goal = if is_hurried { Finalized } else { drawn };
        Self { cluster, controllers, random, goal, is_hurried, refusal: String::new(), refusal_codes: Vec::new() }
    }

    /// Returns where the cluster has ended.
    pub(super) async fn run(mut self) -> &'static str {
        self.cluster.lock().note(format_args!("the operator's goal: {:?}", self.goal));
        sleep(draw_seconds(&mut self.random, 3, 50)).await;
        if self.take_over().await && self.roll().await {
            while self
                .ask("finalize", async |controller| controller.finalize_locked_out(&Default::default()).await)
                .await
                .is_none()
            {
                self.accept_excused_loss().await;
            }
            return "finalized";
        }
        while !self.is_rolled_back() {
            let order = RollbackOrder { dry_run: false, election_max: Duration::from_secs(30), despite_brokers: false };
            self.ask("rollback", async |controller| controller.roll_back(order).await).await;
        }
        "given back"
    }

    /// Whether the brokers have the role again. The controllers may have stopped without recording it.
    fn is_rolled_back(&self) -> bool {
        let seal = self.controllers.lock().quorum.agreed().seal;
        seal == Some(QuorumSeal::RolledBack)
            || seal.is_some() && matches!(self.cluster.lock().read_znodes().holder, RoleHolder::Broker(_))
    }

    /// Runs a command on the leader. After a failure it pauses, and returns `None`. The repair after a restore of
    /// ZooKeeper is left until the migration is to end.
    async fn ask<T>(&mut self, verb: &str, command: impl AsyncFnOnce(&Controller) -> Result<T, Failure>) -> Option<T> {
        let leader = (self.controllers.lock().leader())
            .and_then(|(_, node)| Some((Arc::clone(&node.process), Arc::clone(node.controller()?))));
        let has_two_controllers = self.cluster.lock().has_two_controllers;
        let leader = if has_two_controllers { None } else { leader };
        let result = match leader {
            Some((process, controller)) => {
                let is_restored =
                    controller.health().unfit.is_some_and(|why| why == store_zk::RestoredZooKeeper.to_string());
                let repaired = async {
                    if is_restored && verb != "next" {
                        controller.repair().await?;
                    }
                    command(&controller).await
                };
                process.run_unless_killed(repaired).await
            }
            None => None,
        };
        match result {
            Some(Ok(answer)) => return Some(answer),
            Some(Err(failure)) => {
                let refusal = format!("{verb}: {}: {}", failure.what(), failure.reasons().join("; "));
                self.refusal_codes = failure.list_codes();
                // A refused permit has the same code, and only asks for patience.
                if matches!(verb, "rollback" | "takeover") {
                    self.kill_restarted_brokers();
                }
                if refusal != self.refusal {
                    self.cluster.lock().note(&refusal);
                    self.refusal = refusal;
                }
            }
            None => {}
        }
        sleep(draw_seconds(&mut self.random, 1, 4)).await;
        None
    }

    /// The brokers about which the last refusal has this code.
    fn list_named_brokers(&self, code: MessageCode) -> Vec<i32> {
        let ids = Vec::from_iter(self.cluster.lock().brokers.keys().copied());
        ids.into_iter().filter(|id| self.refusal_codes.contains(&code.about(id))).collect()
    }

    /// Follows the advice of a rollback that is refused over restarts.
    fn kill_restarted_brokers(&self) {
        let named = self.list_named_brokers(MessageCode::RestartUnseen);
        let mut cluster = self.cluster.lock();
        for id in named {
            cluster.net.state().trace.count("kills that a refused rollback advises", format_args!("broker {id}"));
            cluster.judge.suspect(id);
            cluster.end_run(id, false, Duration::from_secs(60));
        }
    }

    /// Returns whether the brokers are taken over for good.
    async fn take_over(&mut self) -> bool {
        while !self.is_rolled_back() {
            let down = self
                .cluster
                .lock()
                .brokers
                .values()
                .filter(|broker| broker.run.is_none())
                .map(|broker| broker.id)
                .collect();
            let without = if self.random.draw_chance(60) { down } else { BTreeSet::new() };
            self.cluster.lock().note(format_args!("takeover, without {without:?}"));
            let order = TakeoverRequest {
                within_seconds: 30,
                trial_seconds: (self.goal == OperatorGoal::Trial).then_some(15),
                without: without.into_iter().map(NodeId).collect(),
            };
            if self.ask("takeover", async |controller| controller.take_over_checked(order).await).await.is_some() {
                self.cluster.lock().note("the takeover has succeeded");
                return self.goal != OperatorGoal::Trial;
            }
            // As the refusal advises, if a broker was started by hand.
            if !self.list_named_brokers(MessageCode::BrokerInKraftMode).is_empty() {
                self.return_to_zookeeper_mode().await;
            }
        }
        false
    }

    /// The roll reports a loss that Kafka has caused too, and rightly waits for the operator.
    async fn accept_excused_loss(&mut self) -> RollQuestion {
        let accepting = |is_lost: bool| {
            let codes = [Code::TooFewReplicas].into_iter().chain(is_lost.then_some(Code::MessagesLost));
            RollQuestion { accepted: codes.map(|code| Acceptance::new(code, '*')).collect(), ..RollQuestion::default() }
        };
        let question = accepting(self.cluster.lock().judge.has_excused);
        let roll = self.ask("next", async |controller| controller.assess_roll(&question).await).await;
        let is_unmeasured =
            roll.is_some_and(|roll| roll.brokers.values().any(|broker| broker.messages == MessageState::Unmeasured));
        let question = accepting(is_unmeasured);
        if is_unmeasured {
            self.ask("next", async |controller| controller.assess_roll(&question).await).await;
        }
        question
    }

    /// Returns whether every broker is in KRaft mode; otherwise all are in ZooKeeper mode again.
    async fn roll(&mut self) -> bool {
        self.pause().await;
        loop {
            let remaining = self.in_mode(SimBrokerMode::ZooKeeper);
            let migrated = self.in_mode(SimBrokerMode::KRaft);
            if matches!(self.goal, OperatorGoal::Rollback(after) if migrated.len() >= after) {
                sleep(draw_seconds(&mut self.random, 0, 40)).await;
                self.return_to_zookeeper_mode().await;
                return false;
            }
            let Some(id) = draw_one(&mut self.random, &remaining) else { return true };
            let question = RollQuestion { among: [NodeId(id)].into(), ..self.accept_excused_loss().await };
            let permit = async |controller: &Controller| {
                controller.prepare_restart(NodeId(id)).await?;
                controller.allow_restart(question, "the operator", None).await
            };
            if self.ask("next", permit).await.is_some() && !self.cluster.lock().has_two_controllers {
                let image = self.controllers.lock().quorum.log().image();
                self.cluster.lock().check_permit(id, &image);
                self.restart(id, SimBrokerMode::KRaft).await;
                self.pause().await;
            }
        }
    }

    async fn return_to_zookeeper_mode(&mut self) {
        for id in self.in_mode(SimBrokerMode::KRaft) {
            while self.cluster.lock().unsettled().count() > 0 || self.cluster.lock().has_two_controllers {
                sleep(ROUND).await;
            }
            self.restart(id, SimBrokerMode::ZooKeeper).await;
        }
    }

    async fn pause(&mut self) {
        if !self.is_hurried && self.random.draw_chance(50) {
            sleep(draw_seconds(&mut self.random, 0, 70)).await;
        }
    }

    fn in_mode(&self, mode: SimBrokerMode) -> Vec<i32> {
        self.cluster
            .lock()
            .brokers
            .values()
            .filter(|broker| broker.configured == mode)
            .map(|broker| broker.id)
            .collect()
    }

    /// Returns once the old process has ended.
    async fn restart(&mut self, id: i32, mode: SimBrokerMode) {
        let process = |cluster: &SimCluster| {
            cluster.brokers.get(&id).filter(|broker| broker.run.is_some()).map(|broker| broker.runs)
        };
        let before = {
            let mut cluster = self.cluster.lock();
            cluster
                .net
                .state()
                .trace
                .count("restarts by the operator", format_args!("broker {id}, into {mode:?} mode"));
            cluster.restart(id, Some(mode), draw_seconds(&mut self.random, 1, 15));
            process(&cluster)
        };
        while before.is_some() && process(&self.cluster.lock()) == before {
            sleep(ROUND).await;
        }
    }
}
