//! A survey reads ZooKeeper, the controllers and the brokers' machines once. Every stage, the screen and a command's
//! last line are derived from a survey.

mod controllers;
#[cfg(test)]
pub(crate) mod tests;

use std::collections::{BTreeMap, BTreeSet};

use control_protocol::roll::{RollDirection, RollQuestion, RollReport};
use control_protocol::{BrokerModes, RegisteredMode};
use diagnostics::{AcceptedFindings, AdvisedAct, Code, Failure, NextStep};
use futures::future::{OptionFuture, join, join_all, join5};
use metadata_core::id::NodeId;
use metadata_core::message_code::MessageCode;

pub use self::controllers::ControllerSurvey;
pub(crate) use self::controllers::SurveyedMachine;
use crate::context::for_each_broker;
use crate::port::timed::{QUERY, WORK};
use crate::port::{BrokerState, DataDirState, FeatureState, ZooKeeperHealth, ZooKeeperState};
use crate::wording::{
    add_retirement, advise_on_absent_broker, advise_on_replaced_file, advise_on_reverted_broker,
    describe_unreadable_broker, find_objection, refuse_all,
};
use crate::{MigrationRoute, Rollout};

/// What each broker's machine shows, or why that is not known, by the broker's id.
pub(crate) type BrokerStates = BTreeMap<NodeId, Result<BrokerState, Failure>>;

/// What was seen of a cluster. A part is `None` if it does not matter in the current stage, and an error if it could
/// not be seen.
pub struct ClusterSurvey {
    pub(crate) route: MigrationRoute,
    /// The controllers' machines.
    pub controllers: ControllerSurvey,
    pub(crate) zookeeper: Option<Result<ZooKeeperState, Failure>>,
    /// The cluster's health, for the restarts before the takeover.
    pub(crate) health: Option<Result<ZooKeeperHealth, Failure>>,
    /// The active controller's report, for the restarts after the takeover.
    pub(crate) roll: Option<Result<RollReport, Failure>>,
    /// The brokers in the metadata log, whether our controllers or Kafka's keep that log.
    pub(crate) modes: Option<Result<BrokerModes, Failure>>,
    /// Kafka's features, while all of its controllers work.
    pub(crate) features: Option<Result<FeatureState, Failure>>,
    pub(crate) brokers: BrokerStates,
    /// The running brokers in ZooKeeper mode that should have the forwarding agent, and don't.
    pub(crate) lacking_agent: BTreeSet<NodeId>,
}

impl ClusterSurvey {
    pub(crate) fn zookeeper(&self) -> Option<&ZooKeeperState> {
        self.zookeeper.as_ref()?.as_ref().ok()
    }

    /// Kafka's features, if they are known.
    pub(crate) fn features(&self) -> Option<FeatureState> {
        self.features.as_ref()?.as_ref().ok().copied()
    }

    /// The progress of the rolling restart, if our active controller has reported it.
    pub fn roll(&self) -> Option<&RollReport> {
        self.roll.as_ref()?.as_ref().ok()
    }

    /// Whether a migration has begun that brokers may depend on.
    ///
    /// # Errors
    /// The controllers don't show one, and ZooKeeper can't be asked.
    pub(crate) fn has_migration(&self) -> Result<bool, Failure> {
        match &self.zookeeper {
            Some(zookeeper) if !self.controllers.is_in_charge() => Ok(zookeeper.clone()?.has_migration),
            _ => Ok(true),
        }
    }

    /// Whether the cluster is being migrated or rolled back.
    pub fn direction(&self) -> RollDirection {
        self.controllers.newest_status().map(|status| status.direction).unwrap_or_default()
    }

    /// The brokers whose machines have answered.
    pub(crate) fn seen_brokers(&self) -> impl Iterator<Item = (NodeId, &BrokerState)> {
        self.brokers.iter().filter_map(|(id, state)| Some((*id, state.as_ref().ok()?)))
    }

    /// Whether ZooKeeper or the controllers show that a broker is alive.
    pub(crate) fn has_session(&self, id: NodeId) -> bool {
        let is_in_zookeeper = self.zookeeper().is_some_and(|zookeeper| zookeeper.registered.contains(&id));
        is_in_zookeeper || self.modes.iter().flatten().any(|modes| modes.get(id).is_some_and(|mode| !mode.is_fenced()))
    }

    /// Checks that a broker, one of our controllers or one of Kafka's was seen in charge.
    ///
    /// # Errors
    /// No controller was seen. The error has the reason and the next step.
    pub fn require_controller(&self) -> Result<(), Failure> {
        let controllers = &self.controllers;
        let outage = Failure::failed("the cluster has no controller, so no partition gets a new leader");
        let advice = NextStep::asking_for(
            [AdvisedAct::StartMachines],
            "start the machines that are down, then run `zk2kraft migrate`",
        );

        if controllers.is_any_handed_over() {
            let do_most_run =
                controllers.has_majority(|dir| matches!(dir, DataDirState::KafkaStarted | DataDirState::KafkaInCharge));
            let has_leader = controllers.count_data_dirs(|dir| dir == DataDirState::KafkaInCharge) > 0;
            if do_most_run && has_leader {
                return Ok(());
            }
            return Err(outage.why("no majority of Kafka's controllers was seen with a leader").next(advice));
        }

        if self.zookeeper().is_some_and(|zookeeper| zookeeper.controller.is_some()) {
            return Ok(());
        }
        let has_migration = self
            .has_migration()
            .map_err(|failure| failure.while_doing("it is not known whether the cluster has a controller"))?;
        if !has_migration {
            return Err(outage
                .why("no broker has that role in ZooKeeper")
                .next_asking_for(AdvisedAct::StartBrokers, "start a broker"));
        }

        match controllers.leader() {
            Some(status) if !status.sealed => Ok(()),
            Some(status) => Err(outage.whys(status.reason.clone()).next(advice)),
            None if controllers.is_finalized() => {
                Err(outage.why("none of zk2kraft's controllers is known to be active").next(advice))
            }
            None => Err(outage.why("none of zk2kraft's controllers is known to be active").next(NextStep::asking_for(
                [AdvisedAct::StartMachines, AdvisedAct::StartControllers],
                "start the machines that are down, then run `zk2kraft migrate --until controllers`",
            ))),
        }
    }

    /// Checks that every broker runs in KRaft mode, and would again after a restart and without ZooKeeper.
    ///
    /// # Errors
    /// Blocked, with a list of the brokers for which that could not be confirmed.
    pub fn require_brokers_in_kraft_mode(&self) -> Result<(), Failure> {
        let modes = self.modes.clone().transpose()?;
        let mut failures = Vec::new();
        for (id, state) in &self.brokers {
            if let Some(failure) = explain_unfit_broker(*id, state, modes.as_ref(), self.has_session(*id)) {
                failures.push(failure.with_code(MessageCode::BrokerUnfit.about(id)));
            }
        }
        refuse_all(Failure::blocked("not every broker is fit to run without ZooKeeper"), &failures)
    }
}

/// Why this broker is not fit to run without ZooKeeper; `None` if it is fit.
fn explain_unfit_broker(
    id: NodeId,
    state: &Result<BrokerState, Failure>,
    modes: Option<&BrokerModes>,
    has_session: bool,
) -> Option<Failure> {
    let state = match state {
        Ok(state) => state,
        Err(failure) => return Some(describe_unreadable_broker(id, failure, has_session)),
    };

    if !state.file.is_for_kraft_mode() {
        let repair = NextStep::from("put its file for KRaft mode there, or correct brokers.config in zk2kraft.toml");
        let advice = match advise_on_replaced_file(state).or_else(|| advise_on_reverted_broker(id, state)) {
            Some(advice) => advice.into(),
            None if state.is_running || has_session => repair,
            None => add_retirement(&repair, id),
        };
        let failure = Failure::blocked(format!("broker {id} can't start in KRaft mode with {}", state.location));
        return Some(failure.next(advice));
    }

    if !state.is_running {
        let down = Failure::blocked(format!("broker {id} is down: no process has {}", state.location));
        let failure = state.service_fault.clone().unwrap_or(down);
        return Some(failure.whys(state.journal.clone()).next(advise_on_absent_broker(id, false)));
    }

    let is_in_cluster = modes.is_none_or(|modes| modes.get(id) == Some(RegisteredMode::InKraftMode));
    if !is_in_cluster {
        let absent = Failure::blocked(format!("broker {id} has a process, but is not in the cluster"));
        let failure = state.service_fault.clone().unwrap_or(absent);
        return Some(failure.next(advise_on_absent_broker(id, true)));
    }

    find_objection(id, state)
}

async fn run_if<T>(is_needed: bool, work: impl Future<Output = T>) -> Option<T> {
    if is_needed { Some(work.await) } else { None }
}

impl Rollout<'_> {
    /// Looks at everything, and changes nothing.
    pub async fn survey(&self) -> ClusterSurvey {
        let listed = self.brokers.call_locally(|port| port.list_brokers());
        let (mut controllers, mut brokers) = join(self.survey_controllers(), self.read_brokers(listed)).await;

        let is_before_finalization = !controllers.is_finalized();
        let has_taken_over = controllers.has_taken_over();
        let direction = match controllers.leader() {
            Some(leader) if is_before_finalization && has_taken_over && !leader.sealed => Some(leader.direction),
            _ => None,
        };
        let accepted = self.list_accepted_for_queries();
        let question = direction.map(|direction| RollQuestion { direction, accepted, ..RollQuestion::default() });
        let needs_health = self.route.uses_migration_mode && !has_taken_over;
        let is_kafka_in_charge =
            controllers.machines.iter().all(|machine| machine.data_dir() == Some(DataDirState::KafkaInCharge));

        let (zookeeper, health, roll, mut modes, features) = join5(
            run_if(is_before_finalization, self.read_zookeeper()),
            run_if(needs_health, self.read_health()),
            OptionFuture::from(question.as_ref().map(|question| self.assess_roll(question))),
            self.read_modes(&controllers),
            run_if(is_kafka_in_charge, self.read_features(&controllers)),
        )
        .await;
        if matches!(zookeeper, Some(Ok(ZooKeeperState { has_migration: false, .. }))) {
            controllers.mark_outdated_logs();
        }
        if !controllers.has_taken_over() {
            modes = None;
        }

        // A broker that has joined since `init` must not be overlooked.
        let in_log = modes.iter().flatten().flat_map(|modes| modes.list(|_| true));
        let unlisted: BTreeSet<_> = in_log.filter(|id| !brokers.contains_key(id)).collect();
        brokers.extend(self.read_brokers(unlisted).await);
        let lacking_agent = self.list_lacking_agent(&controllers);
        ClusterSurvey {
            route: self.route.clone(),
            controllers,
            zookeeper,
            health,
            roll,
            modes,
            features,
            brokers,
            lacking_agent,
        }
    }

    /// The accepted findings without `MESSAGES_LOST` and `LISTENER_CHANGED`. The controller would remember those two,
    /// and a query must change nothing.
    pub(crate) fn list_accepted_for_queries(&self) -> AcceptedFindings {
        self.accepted().without(Code::MessagesLost).without(Code::ListenerChanged)
    }

    /// The part of a survey that is cheap enough to be polled.
    pub async fn survey_controllers(&self) -> ControllerSurvey {
        let read = async |(id, host): (NodeId, String)| {
            let state = self
                .controllers
                .call(format!("controller {id}'s host {host}"), QUERY, |port| port.read_state(id))
                .await;
            SurveyedMachine { id, host, state }
        };
        let listed = self.controllers.call_locally(|port| port.list_controllers());
        let survey = ControllerSurvey { machines: join_all(listed.into_iter().map(read)).await };
        self.record.reach.replace(Some(crate::record::RecordReach::of(&survey)));
        survey
    }

    async fn read_modes(&self, controllers: &ControllerSurvey) -> Option<Result<BrokerModes, Failure>> {
        if !controllers.is_any_handed_over() {
            return controllers.newest_status().map(|status| Ok(status.modes.clone()));
        }
        let readable = controllers.select(|state| {
            state.data_dir == DataDirState::KafkaInCharge && state.has_program && state.has_files_set_aside
        });
        let SurveyedMachine { id, host, .. } = readable.first()?;
        Some(self.controllers.call(format!("the metadata log on {host}"), WORK, |port| port.read_brokers(*id)).await)
    }

    /// One machine is enough, because Kafka's tool asks the leader.
    pub(crate) async fn read_features(&self, controllers: &ControllerSurvey) -> Result<FeatureState, Failure> {
        let Some(SurveyedMachine { id, host, .. }) = controllers.machines.first() else {
            return Err(Failure::usage("there is no controller"));
        };
        self.controllers.call(format!("Kafka's features on {host}"), QUERY, |port| port.read_features(*id)).await
    }

    pub(crate) async fn read_broker(&self, id: NodeId) -> Result<BrokerState, Failure> {
        self.brokers.call(format!("broker {id}'s host"), QUERY, |port| port.read_state(id)).await
    }

    pub(crate) async fn read_brokers(&self, ids: impl IntoIterator<Item = NodeId>) -> BrokerStates {
        for_each_broker(ids, async |id| self.read_broker(id).await).await.into_iter().collect()
    }

    pub(crate) async fn read_zookeeper(&self) -> Result<ZooKeeperState, Failure> {
        self.cluster.call("ZooKeeper", QUERY, |port| port.read_zookeeper()).await
    }

    pub(crate) async fn read_health(&self) -> Result<ZooKeeperHealth, Failure> {
        self.cluster.call("the state of the partitions", WORK, |port| port.read_health()).await
    }

    pub(crate) async fn assess_roll(&self, question: &RollQuestion) -> Result<RollReport, Failure> {
        self.leader.call("the active controller", 2 * QUERY, |port| port.assess_roll(question)).await
    }
}
