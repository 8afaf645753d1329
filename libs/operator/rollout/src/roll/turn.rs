//! The turn of one broker, or of a few of one rack: the new file, the permit and the switch.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use control_protocol::roll::{RestartBaseline, RollPlace, RollQuestion, RollReport};
use diagnostics::{Failure, counted};
use futures::future::{join, join_all, try_join_all};
use metadata_core::id::NodeId;
use metadata_core::message_code::MessageCode;
use tokio::time::{Instant, sleep};

use super::advice::no_such_broker;
use super::phase::OwnTurn;
use super::watch::RollWatch;
use super::{BrokerRoll, RollAuthority, RollGoal};
use crate::broker_file::derive_returned_file;
use crate::context::for_each_broker;
use crate::port::timed::{QUERY, TimedPort, WORK};
use crate::port::{BrokerState, KraftConfig, PreparedSwitch, SwitchOrder, SwitchOutcome, SwitchTarget};
use crate::wording::{
    advise_on_absent_broker, advise_on_retirement, name_brokers, name_brokers_with_verb, refuse_all, too_few_replicas,
};

/// How long a permit outlives a process that was killed.
const PERMIT_VALIDITY: Duration = Duration::from_secs(40);
/// How long the operator has to begin a restart. This is the longest permit that the controllers grant.
const OPERATORS_PERMIT_VALIDITY: Duration = Duration::from_secs(600);
const PERMIT_RENEWAL_INTERVAL: Duration = Duration::from_secs(10);
/// A switch begins at most this long after the request for its permit, or not at all. So a command that a network
/// delivers late can't stop a broker under a permit that has expired.
const STOP_WITHIN: Duration = Duration::from_secs(30);

/// Switches that may begin now.
pub(super) struct PermittedTurn<'a> {
    switches: BTreeMap<NodeId, Box<dyn PreparedSwitch + 'a>>,
    stop_by: Instant,
}

fn describe_operators_turn() -> Failure {
    let minutes = OPERATORS_PERMIT_VALIDITY.as_secs() / 60;
    let in_case_of_delay = format!(
        "if you can't begin within {minutes} minutes, run the same command again first, because the cluster may have changed"
    );
    Failure::awaiting_operator("take the steps above, in their order")
        .next(in_case_of_delay)
        .next("afterwards run the same command again: it waits for the broker, and checks the result")
}

impl<'a> BrokerRoll<'a> {
    /// Converts and checks the settings of every broker that is to be restarted into KRaft mode, before the first one
    /// is. Returns what the operator should know.
    ///
    /// # Errors
    /// The controllers are not ready for restarts, or some brokers would not start in KRaft mode or can't be stopped
    /// safely. The error lists all such brokers.
    pub(crate) async fn check_kraft_mode(&mut self) -> Result<Vec<String>, Failure> {
        let report = self.rollout.assess_roll(&self.rollout.options.restarts).await?;
        if let Some(unknown) = self.question.among.iter().find(|id| !report.place_of(**id).is_known()) {
            return Err(no_such_broker(*unknown, &report));
        }
        report.check_nothing_lost()?;
        report.check_topic_ids_compared(|id| self.question.is_about(id))?;

        let is_due = |id: &NodeId| self.question.is_about(*id) && report.permit_holder(*id).is_none();
        let due: Vec<NodeId> = report.list(RollPlace::is_remaining).into_iter().filter(is_due).collect();
        if due.is_empty() {
            return Ok(Vec::new());
        }

        self.rollout.console.print_event(&format!("reading the configurations of {}", counted(due.len(), "broker")));
        let mut remarks = BTreeMap::<String, Vec<NodeId>>::new();
        let mut failures = Vec::new();
        let deriving = for_each_broker(due.clone(), async |id| self.derive_kraft_config(id, &report).await);
        let (derived, others_saved) = join(deriving, self.save_other_baselines(&report, &due)).await;
        others_saved?;
        for (id, derived) in derived {
            match derived.map_err(|failure| failure.while_doing(format!("broker {id}"))) {
                Ok((config, _)) => {
                    self.question.min_in_sync = self.question.min_in_sync.max(config.min_in_sync);
                    for remark in config.remarks {
                        remarks.entry(remark).or_default().push(id);
                    }
                }
                Err(failure) if report.place_of(id).is_away() => {
                    failures.push(failure.next(advise_on_absent_broker(id, false)))
                }
                Err(failure) => failures.push(failure),
            }
        }
        refuse_all(Failure::failed("no broker was restarted, because some are not ready"), &failures)?;

        // Now the files have shown how many replicas must be in sync.
        let report = self.rollout.assess_roll(&self.question).await?;
        let unavailable = report.list_unavailable(|id| due.contains(&id));
        if !unavailable.is_empty() {
            return Err(too_few_replicas(
                "no broker was restarted, because restarting some of them would make partitions unavailable",
                unavailable,
            ));
        }

        let mut lines: Vec<_> =
            remarks.iter().map(|(remark, ids)| format!("{remark} ({})", name_brokers(ids))).collect();
        lines.extend(
            report.list_obstacles().iter().map(|reason| format!("no running broker can be restarted yet: {reason}")),
        );
        lines.push(format!("the settings of {} are fit for KRaft mode", counted(due.len(), "broker")));
        self.rollout.console.announce(MessageCode::BrokersChecked.name());
        Ok(lines)
    }

    /// Saves the client baselines of the brokers that this roll does not restart. That must happen before the cluster's
    /// first restart, which affects the clients of every broker. A broker that can't be read gets no baseline, so the
    /// operator will have to accept even its usual refusals.
    async fn save_other_baselines(&self, report: &RollReport, due: &[NodeId]) -> Result<(), Failure> {
        if !report.list(RollPlace::is_migrated).is_empty() {
            return Ok(());
        }
        let others = report
            .list(RollPlace::is_remaining)
            .into_iter()
            .filter(|id| !due.contains(id) && !report.place_of(*id).is_away());
        let readings = for_each_broker(others, async |id| self.rollout.read_clients(id).await).await;
        let readings = readings.into_iter().filter_map(|(id, reading)| Some((id, reading.ok()?)));
        self.rollout.save_baselines(readings.collect(), false).await
    }

    async fn record_baseline(&self, id: NodeId) -> Result<RestartBaseline, Failure> {
        self.rollout
            .leader
            .call(format!("the controller to record the listeners and end offsets of broker {id}"), 2 * QUERY, |port| {
                port.record_baseline(id)
            })
            .await
    }

    async fn derive_kraft_config(
        &self,
        id: NodeId,
        report: &RollReport,
    ) -> Result<(KraftConfig, SwitchTarget), Failure> {
        let baseline = self.record_baseline(id).await?;
        let mut config = self
            .rollout
            .brokers
            .call(format!("the check of broker {id}"), WORK, |port| port.derive_kraft_config(id, &baseline))
            .await?;
        if let Some(reading) = config.clients.take() {
            let is_any_migrated = !report.list(RollPlace::is_migrated).is_empty();
            self.rollout.save_baselines(vec![(id, reading)], is_any_migrated).await?;
        }
        let target = SwitchTarget::KraftMode {
            with_agent: baseline.old_release.is_some(),
            replicas_to_check: baseline.replicas_to_check,
        };
        Ok((config, target))
    }

    /// Derives a broker's new file and mode. A file that an interrupted turn has already written is used as it is,
    /// because the operator may have repaired it since.
    async fn derive_order(&self, id: NodeId, state: &BrokerState, report: &RollReport) -> Result<SwitchOrder, Failure> {
        let file = &state.file;
        let (target, new_file) = match (self.goal, self.authority) {
            (RollGoal::Migration, _) if file.has_migration_settings() => (SwitchTarget::MigrationMode, file.clone()),
            (RollGoal::Migration, _) => {
                let settings = self
                    .rollout
                    .brokers
                    .call(format!("the check of broker {id}"), WORK, |port| port.derive_migration_settings(id))
                    .await?;
                (
                    SwitchTarget::MigrationMode,
                    file.without_migration_block(&state.location)?.with_migration_block(&settings),
                )
            }
            (RollGoal::Kraft, RollAuthority::ZooKeeper) => {
                return Err(Failure::failed("no broker is restarted into KRaft mode before the takeover"));
            }
            (RollGoal::Kraft, RollAuthority::OurControllers) => {
                let (config, target) = self.derive_kraft_config(id, report).await?;
                if file.is_for_kraft_mode() {
                    (target, file.clone())
                } else {
                    // An embedding program replaces the file, so the old one is only left among our copies.
                    let copy = format!("{}/old.properties", state.copies);
                    let source = if self.rollout.route.has_embedded_controllers { &copy } else { &state.location };
                    (target, file.convert(&config.settings, source))
                }
            }
            (RollGoal::ZooKeeper, RollAuthority::OurControllers) => {
                self.record_baseline(id).await?;
                (SwitchTarget::ZooKeeperMode, derive_returned_file(state)?.file)
            }
            // An earlier rollback left this broker behind. With migration settings it would wait for controllers that
            // are gone.
            (RollGoal::ZooKeeper, RollAuthority::ZooKeeper) => (
                SwitchTarget::ZooKeeperMode,
                derive_returned_file(state)?.file.without_migration_block(&state.location)?,
            ),
            (RollGoal::Plain, _) => (SwitchTarget::PlainMode, file.without_migration_block(&state.location)?),
        };
        Ok(SwitchOrder::new(target, state, new_file))
    }

    /// Makes everything ready for the restart of these brokers, and gets the permit last. Returns `None` if the roll
    /// has to decide again, because a machine has changed, or the operator has asked for a stop.
    pub(super) async fn prepare_turn(
        &self,
        ids: &BTreeSet<NodeId>,
        watch: &mut RollWatch<'_>,
    ) -> Result<Option<PermittedTurn<'a>>, Failure> {
        let states =
            try_join_all(ids.iter().map(async |id| self.rollout.read_broker(*id).await.map(|state| (*id, state))))
                .await?;
        for (id, state) in &states {
            let is_unchanged = watch.situation().state_of(*id).is_some_and(|known| {
                known.file == state.file
                    && known.is_switched() == state.is_switched()
                    && known.is_running == state.is_running
            });
            watch.note_reading(*id, Ok(state.clone()));
            if state.is_switching || !is_unchanged {
                return Ok(None);
            }
        }

        let report = &watch.situation().cluster.report;
        let prepare = async |(id, state): &(NodeId, BrokerState)| {
            let id = *id;
            let order = self.derive_order(id, state, report).await?;
            self.rollout
                .brokers
                .call(format!("the preparation of broker {id}"), WORK, |port| port.prepare_switch(id, order))
                .await
                .map(|switch| (id, switch))
        };
        let switches = try_join_all(states.iter().map(prepare)).await?.into_iter().collect();
        if self.rollout.is_interrupted() {
            return Ok(None);
        }

        match self.request_permit(ids).await {
            Ok(requested_at) => Ok(Some(PermittedTurn { switches, stop_by: requested_at + STOP_WITHIN })),
            Err(failure) => {
                // The permit may have been granted despite the failure. It would then be renewed without another check
                // of the cluster.
                if watch.situation().are_restarts_visible() {
                    self.return_permits().await;
                }
                Err(failure)
            }
        }
    }

    /// Requests the permit for these brokers, and returns a time that is no later than the start of its validity.
    async fn request_permit(&self, ids: &BTreeSet<NodeId>) -> Result<Instant, Failure> {
        let requested_at = Instant::now();
        let leader = &self.rollout.leader;
        let what = "the request for a permit";
        if self.authority == RollAuthority::OurControllers {
            self.has_permit.set(true);
            let question = RollQuestion { among: ids.clone(), ..self.question.clone() };
            let validity =
                if self.rollout.route.has_restarts_by_operator { OPERATORS_PERMIT_VALIDITY } else { PERMIT_VALIDITY };
            leader.call(what, STOP_WITHIN, |port| port.allow_restart(&question, &self.holder, validity)).await?;
            return Ok(requested_at);
        }

        // Once the brokers have the controller role back, there are no permits. But if one of our controllers leads, it
        // may belong to a new migration, which this rollback must not disturb.
        if self.goal.is_backwards() {
            let controllers = self.rollout.survey_controllers().await;
            if let Some(new_leader) = controllers.leader() {
                new_leader.direction.require(self.question.direction)?;
            }
            return Ok(Instant::now());
        }

        // Before the takeover a permit only keeps other operators out.
        if let Some(id) = ids.first() {
            self.return_permits().await;
            self.has_permit.set(true);
            leader.call(what, STOP_WITHIN, |port| port.reserve_restart(*id, &self.holder, PERMIT_VALIDITY)).await?;
        }
        Ok(requested_at)
    }

    /// Switches these brokers at the same time, and waits until they are launched.
    pub(super) async fn take_turn(
        &self,
        PermittedTurn { switches, stop_by }: PermittedTurn<'_>,
        watch: &mut RollWatch<'_>,
    ) -> Result<(), Failure> {
        let rollout = self.rollout;
        let ids: BTreeSet<NodeId> = switches.keys().copied().collect();
        if !rollout.route.has_restarts_by_operator {
            rollout.console.print_event(&format!(
                "{} being restarted {}",
                name_brokers_with_verb(&ids),
                self.goal.describe()
            ));
            for id in &ids {
                rollout.console.announce(&MessageCode::RestartBegun.about(id));
            }
        }

        watch.note_turn(&ids, OwnTurn::Ordered);
        let run = async |id: NodeId, switch: &dyn PreparedSwitch| {
            let switch = TimedPort::new(switch, rollout.console);
            let what = format!("the restart of broker {id}");
            (id, switch.call(what, rollout.options.within, |switch| switch.run(stop_by)).await)
        };
        let mut failures = Vec::new();
        let mut is_left_to_operator = false;

        for (id, outcome) in join_all(switches.iter().map(|(id, switch)| run(*id, switch.as_ref()))).await {
            match outcome {
                Ok(SwitchOutcome::Launched) => rollout.note_restart(id),
                Ok(SwitchOutcome::LeftToOperator) => is_left_to_operator = true,
                Ok(SwitchOutcome::Failed(failure)) if self.runs_as_before(id, watch).await => {
                    watch.note_turn(&[id].into(), OwnTurn::NotTaken);
                    failures.push(failure.why(format!("broker {id} runs as before")));
                }
                // No run is watching when the operator starts a broker, so a broker that has exited is only noticed
                // here.
                Ok(SwitchOutcome::Failed(failure))
                    if rollout.route.has_restarts_by_operator && !watch.situation().place_of(id).is_alive() =>
                {
                    failures.push(failure.next(advise_on_retirement(id)));
                }
                Ok(SwitchOutcome::Failed(failure)) | Err(failure) => failures.push(failure),
            }
        }

        refuse_all(Failure::failed(format!("the restart of {} did not complete", name_brokers(&ids))), &failures)?;
        if is_left_to_operator {
            return Err(describe_operators_turn());
        }
        watch.note_turn(&ids, OwnTurn::Launched(Instant::now()));
        Ok(())
    }

    /// Reads a broker's machine, and returns whether a failed switch has left the broker running with the same file.
    async fn runs_as_before(&self, id: NodeId, watch: &RollWatch<'_>) -> bool {
        let Ok(state) = self.rollout.read_broker(id).await else { return false };
        let has_same_file = watch.situation().state_of(id).is_some_and(|known| known.file == state.file);
        state.is_running && !state.is_switching && has_same_file
    }

    /// Renews the permits periodically. The roll goes on if a renewal fails, because other runs can also see a restart
    /// that has begun on its machine and in the ISRs.
    pub(super) async fn keep_permits(&self) -> Infallible {
        loop {
            sleep(PERMIT_RENEWAL_INTERVAL).await;
            if self.has_permit.get() {
                _ = self
                    .rollout
                    .leader
                    .call("the renewal of the permit", PERMIT_RENEWAL_INTERVAL, |port| port.renew_permits(&self.holder))
                    .await;
            }
        }
    }

    /// Gives the permits back. A failure is ignored, because they also expire by themselves.
    pub(super) async fn return_permits(&self) {
        if self.has_permit.replace(false) {
            _ = self
                .rollout
                .leader
                .call("the return of the permit", PERMIT_VALIDITY, |port| port.return_permits(&self.holder))
                .await;
        }
    }
}
