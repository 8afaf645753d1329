//! One run of the stages of `migrate` or `rollback`, up to the next thing that the program has to do.

use std::sync::Arc;
use std::time::Duration;

use control_protocol::StatusReport;
use control_protocol::roll::{RollDirection, RollQuestion};
use deployment::embedded::{BrokerCluster, BrokerTask, EmbeddedBrokers};
use deployment::restart::prepare::find_target;
use diagnostics::{AcceptedFindings, ExitStatus, Failure};
use kafka_config::controller_config::ControllerConfig;
use metadata_core::id::NodeId;
use preflight::FileInspector;
use rollout::{MigrationRoute, Rollout, RolloutOptions, RolloutPorts, StageName};

use super::consent::Consent;
use super::ports::{OwnController, ProgramBrokers, ProgramConsole};
use super::{BrokerChange, Brokers, Step};
use crate::Stage;

/// How long a run waits for an obstacle to go, before the program is told of it. It must be more than the 90 s for which a roll leaves a
/// broker alone that may be starting.
const PATIENCE: Duration = Duration::from_secs(100);

/// All that a run needs. It has no handle, so that it never keeps a controller alive.
pub(super) struct StageRun {
    pub(super) config: ControllerConfig,
    pub(super) accepted: AcceptedFindings,
    pub(super) status: StatusReport,
    pub(super) stays: bool,
    pub(super) brokers: Arc<dyn Brokers>,
    pub(super) consent: Consent,
}

impl StageRun {
    /// `None` if a stage has been done, and the next run has to find out what follows.
    pub(super) async fn find_step(&self) -> Option<Step> {
        let status = &self.status;
        let target = find_target(&self.config.quorum.properties);
        let in_zookeeper = status.brokers.iter().map(|broker| NodeId(broker.id));
        let cluster = BrokerCluster {
            id: status.cluster_id.clone(),
            brokers: in_zookeeper.chain(status.modes.list(|_| true)).collect(),
            target,
            accepted: self.accepted.clone(),
        };

        let reader = ProgramBrokers(Arc::clone(&self.brokers));
        let brokers = EmbeddedBrokers::new(&reader, cluster);
        let controller = OwnController { data_dir: &self.config.data_dir, status, target };
        let inspector = FileInspector::new(self.config.clone(), self.accepted.clone());
        let console = ProgramConsole::default();
        let ports = RolloutPorts {
            brokers: &brokers,
            controllers: &controller,
            leader: &controller,
            cluster: &inspector,
            console: &console,
        };
        let route = MigrationRoute {
            cluster: status.cluster_id.clone(),
            has_restarts_by_operator: true,
            has_embedded_controllers: true,
            ..MigrationRoute::default()
        };
        let restarts = RollQuestion { accepted: self.accepted.clone(), ..RollQuestion::default() };
        let options = RolloutOptions { is_confirmed: true, restarts, within: PATIENCE, ..RolloutOptions::default() };

        let outcome = self.run_due_stage(&Rollout::new(route, options, ports), &console).await;
        match outcome {
            Ok(step) => step,
            Err(failure) if failure.exit() == ExitStatus::AwaitsOperator => to_step(brokers.take_tasks()),
            Err(failure) => Some(Step::Blocked(crate::Failure::of(failure))),
        }
    }

    async fn run_due_stage(&self, rollout: &Rollout<'_>, console: &ProgramConsole) -> Result<Option<Step>, Failure> {
        if self.status.direction == RollDirection::Back {
            return rollout.roll_back().await.map(|_| None);
        }

        let Some(due) = rollout.survey().await.stage() else { return Ok(None) };
        // The finalization of a cancelled call may have ended since this run began.
        if self.stays && due > StageName::Finalize {
            return Ok(None);
        }
        let question = match due {
            StageName::Takeover if !self.status.taking_over => Some(Stage::Takeover),
            StageName::Finalize => Some(Stage::Finalize),
            _ => None,
        };
        if question == Some(Stage::Takeover) {
            let remarks = rollout.check_broker_files().await?;
            console.lines.borrow_mut().extend(remarks);
        }
        if let Some(stage) = question
            && !self.consent.covers(stage)
        {
            rollout.check_next_stage().await?;
            return Ok(Some(Step::Confirm(self.consent.ask(stage, console.lines.take()))));
        }
        rollout.migrate(due).await.map(|_| None)
    }
}

fn to_step(tasks: Vec<BrokerTask>) -> Option<Step> {
    let mut edits = Vec::new();
    for task in tasks {
        match task {
            BrokerTask::Stop(id) => return Some(Step::Stop(id)),
            BrokerTask::Restart(edit) => return Some(Step::Restart(BrokerChange::of(edit))),
            BrokerTask::Edit(edit) => edits.push(BrokerChange::of(edit)),
        }
    }
    if edits.is_empty() { None } else { Some(Step::Edit(edits)) }
}
