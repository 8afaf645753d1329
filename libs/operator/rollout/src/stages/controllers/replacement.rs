//! Replaces the files of controllers that are in charge, and restores the old files if brokers then lose contact.

use std::collections::BTreeSet;
use std::time::Duration;

use control_protocol::roll::{RollDirection, RollObstacle, RollQuestion};
use diagnostics::Failure;
use metadata_core::id::NodeId;
use tokio::time::{Instant, sleep};

use crate::port::OutdatedFiles;
use crate::port::timed::WORK;
use crate::survey::SurveyedMachine;
use crate::waits::POLL_INTERVAL;
use crate::wording::name_brokers;
use crate::{ClusterSurvey, Rollout};

/// How long the brokers have to reach a new leader, counted from that leader's first answer to us. Brokers send a
/// heartbeat every 2 s, and lose their partitions after 18 s without one.
const BROKERS_HEARD_WITHIN: Duration = Duration::from_secs(12);

/// A new leader first reads ZooKeeper, which takes a while in a large cluster.
const LEADER_ANSWERS_WITHIN: Duration = Duration::from_secs(180);

impl Rollout<'_> {
    /// Restarts these controllers one by one with their new files.
    ///
    /// # Errors
    /// A controller does not start, or a broker that worked with the controllers no longer does. In the second case the
    /// old files have been restored.
    pub(super) async fn replace_in_turn(
        &self,
        survey: &ClusterSurvey,
        machines: &[(&SurveyedMachine, &OutdatedFiles)],
    ) -> Result<(), Failure> {
        if machines.is_empty() {
            return Ok(());
        }

        let direction = survey.direction();
        // If the controllers don't work now, there are no brokers to compare, and the new files may well be the cure.
        let working = self.list_working_brokers(direction).await.unwrap_or_default();
        for (machine, files) in machines {
            self.install_controller(machine, files).await?;
            self.start_controllers().await?;
        }
        let Err(silence) = self.wait_for_brokers_again(direction, &working).await else { return Ok(()) };
        if machines.iter().all(|(_, files)| files.replaced.0.is_empty()) {
            return Err(silence.next("if this began with another version of zk2kraft, run `migrate` with the old one"));
        }

        self.console.print_event(&format!("{}, so the controllers get their old files back", silence.what()));
        let controllers = self.survey_controllers().await;
        let leads = |id: NodeId| controllers.machines.iter().any(|machine| machine.id == id && machine.leads());
        let mut machines = machines.to_vec();
        // Only the leader serves brokers. It comes last, so that its successor already has the old files back.
        machines.sort_by_key(|(machine, _)| leads(machine.id));
        for (machine, files) in machines {
            let SurveyedMachine { id, host, .. } = machine;
            self.stop_controller(machine).await?;
            self.controllers
                .call(format!("the old files to be restored on {host}"), WORK, |port| {
                    port.restore(*id, &files.replaced)
                })
                .await?;
            self.start_controllers().await?;
        }

        let failure =
            Failure::blocked("this folder locks brokers out of the controllers, so their old files were put back")
                .why(format!("with the new files, {silence}"));
        match self.wait_for_brokers_again(direction, &working).await {
            Ok(()) => Err(failure
                .why("with the old ones all brokers work again")
                .next("undo your change in zk2kraft.toml or in secrets/")),
            Err(silence) => Err(failure
                .why(format!("with the old ones too, {silence}"))
                .next("so the files may not be the cause: see `zk2kraft status`, and the log of such a broker")),
        }
    }

    /// The brokers that are not fenced, and that are in contact with the active controller in both directions.
    async fn list_working_brokers(&self, direction: RollDirection) -> Result<BTreeSet<NodeId>, Failure> {
        let question =
            RollQuestion { direction, accepted: self.list_accepted_for_queries(), ..RollQuestion::default() };
        let report = self.assess_roll(&question).await?;
        let controllers = self.survey_controllers().await;
        let leader = controllers.leader().ok_or_else(|| Failure::failed("no controller leads"))?;
        let mut working = BTreeSet::from_iter(leader.modes.list(|mode| !mode.is_fenced()));
        for obstacle in &report.cluster_obstacles {
            if let RollObstacle::RestartUnseen(broker) | RollObstacle::BrokerUnserved { broker, .. } = obstacle {
                working.remove(broker);
            }
        }
        Ok(working)
    }

    /// Waits until all of `brokers` work with the active controller again.
    async fn wait_for_brokers_again(
        &self,
        direction: RollDirection,
        brokers: &BTreeSet<NodeId>,
    ) -> Result<(), Failure> {
        if brokers.is_empty() {
            return Ok(());
        }
        let mut deadline = Instant::now() + LEADER_ANSWERS_WITHIN;
        loop {
            let silence = match self.list_working_brokers(direction).await {
                Ok(working) if working.is_superset(brokers) => return Ok(()),
                Ok(working) => {
                    deadline = deadline.min(Instant::now() + BROKERS_HEARD_WITHIN);
                    let silent = Vec::from_iter(brokers.difference(&working).copied());
                    Failure::failed(format!("the active controller has lost contact with {}", name_brokers(&silent)))
                }
                Err(failure) => failure,
            };
            if Instant::now() > deadline {
                return Err(silence);
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}
