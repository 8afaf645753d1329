//! The stage `finish`: raises `metadata.version` and Kafka's other features. It needs nothing of ours on the machines.

use std::ops::ControlFlow;

use async_trait::async_trait;
use diagnostics::Failure;
use futures::future::try_join_all;

use super::{MigrationStage, StageName, StageResult, describe_unless_done};
use crate::port::FeatureState;
use crate::port::timed::WORK;
use crate::survey::SurveyedMachine;
use crate::{ClusterSurvey, Rollout};

const CLOSES_WAY_BACK: [&str; 2] = [
    "Raising Kafka's features closes the way back to Kafka 3.9 for good. The cluster can run without them for as long as you like.",
    "Wait until your rarest job has run, such as one at the end of the month, and `zk2kraft status` shows no harm.",
];
const CANNOT_BE_LOWERED: &str =
    "Kafka's features can't be lowered again, and an older release does not start with them.";

pub(super) struct FinishStage;

#[async_trait(?Send)]
impl MigrationStage for FinishStage {
    fn name(&self) -> StageName {
        StageName::Finish
    }

    fn is_done(&self, survey: &ClusterSurvey) -> bool {
        survey.features() == Some(FeatureState::Raised)
    }

    fn describe(&self, survey: &ClusterSurvey, is_done: bool) -> String {
        match &survey.features {
            Some(Err(failure)) => format!("not known: {}", failure.what()),
            Some(Ok(FeatureState::Raised)) => String::new(),
            _ => describe_unless_done(is_done, "asks first; raises Kafka's features"),
        }
    }

    async fn check(&self, rollout: &Rollout<'_>, survey: &ClusterSurvey) -> Result<Vec<String>, Failure> {
        survey.require_brokers_in_kraft_mode()?;
        let features = rollout.require_features(survey).await?;
        let release = rollout.find_release(&survey.controllers).await?;
        rollout.check_clients_before_raising(survey, features).await?;
        Ok(vec![format!("metadata.version can be raised to that of Kafka {release}")])
    }

    async fn run(&self, rollout: &Rollout<'_>, survey: &ClusterSurvey) -> StageResult {
        let controllers = &survey.controllers;
        let features = rollout.require_features(survey).await?;
        if features == FeatureState::Raised {
            return Ok(ControlFlow::Continue(()));
        }
        let release = rollout.find_release(controllers).await?;
        rollout.wait_for_brokers(survey).await?;
        rollout.check_clients_before_raising(survey, features).await?;

        if !rollout.options.is_confirmed {
            let consequences: &[&str] = if features.has_way_back() { &CLOSES_WAY_BACK } else { &[CANNOT_BE_LOWERED] };
            for line in consequences {
                rollout.console.print(line);
            }
            let question = "Type yes to raise them now; any other answer leaves the cluster as it is:";
            rollout.confirm(question, "the features were not raised").await?;

            // The question may have been on the screen for an hour.
            let survey = rollout.survey().await;
            survey.require_brokers_in_kraft_mode()?;
            rollout.check_clients_before_raising(&survey, features).await?;
        }

        // The first controller raises the features, and the others only have to show the new levels.
        let mut upgrades = controllers.machines.iter().map(|SurveyedMachine { id, host, .. }| {
            let what = format!("the upgrade of the features through {host}");
            rollout.controllers.call(what, WORK, move |port| port.raise_features(*id, release))
        });
        if let Some(first) = upgrades.next() {
            first.await?;
        }
        try_join_all(upgrades).await?;
        rollout.console.print_event(&format!("metadata.version and the other features are those of Kafka {release}"));
        rollout
            .console
            .print("  clients meet the new features when they reconnect, so ask `zk2kraft status` again tomorrow");
        Ok(ControlFlow::Continue(()))
    }
}

impl Rollout<'_> {
    /// The features as the survey has them. If it could not read them, Kafka is asked once more.
    async fn require_features(&self, survey: &ClusterSurvey) -> Result<FeatureState, Failure> {
        match survey.features() {
            Some(features) => Ok(features),
            None => self.read_features(&survey.controllers).await,
        }
    }

    async fn check_clients_before_raising(
        &self,
        survey: &ClusterSurvey,
        features: FeatureState,
    ) -> Result<(), Failure> {
        let checked = self.show_roll_call_before_raising(survey, features).await;
        checked.map_err(|failure| failure.why("so Kafka's features were not raised"))
    }
}
