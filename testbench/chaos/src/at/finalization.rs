//! The end of a migration: it is either in the log or not, a retry completes it, and ZooKeeper is no longer written to.

use control_protocol::{ControlRequest, FinalizeReport};
use diagnostics::Failure;
use serde_json::Value;
use testbed::ask_leader;
use testbed::subprocess::{end, wait_for_status};

use super::life::{ClusterLife, LifeEnd};
use crate::end_state::EndState;

impl ClusterLife {
    /// Finalizes. The seed's brokers have no processes, so they are left behind.
    pub(super) async fn finalize(&self) -> Result<FinalizeReport, Failure> {
        let accepted = "BROKER_LEFT_BEHIND:*".parse().map_err(Failure::from_error)?;
        ask_leader(&self.cluster.data_dir, &ControlRequest::Finalize { accepted, is_locked_out: false }).await
    }

    /// Finalizes, whether or not a killed controller has already done so, and makes one more change.
    pub(super) async fn end_finalized(&self) -> Result<LifeEnd, Failure> {
        let config = &self.cluster.config;
        let data_dir = &self.cluster.data_dir;
        // If the controller died after the append, no write since then is allowed.
        let done = self.died && self.log_state()? == "POST_MIGRATION";
        let before = if done { Some(EndState::read(config, data_dir).await?) } else { None };
        let mut controller =
            if done { self.cluster.start_migration(&[])? } else { self.cluster.start_and_compare().await? };
        let going_on = async {
            if done {
                let finalized = |status: &Value| status.get("decision").and_then(Value::as_str) == Some("FINALIZED");
                wait_for_status(data_dir, &mut controller, "the decision FINALIZED", finalized).await?;
            }
            let said = self.finalize().await?;
            let since = match before {
                Some(before) => before,
                None => EndState::read(config, data_dir).await?,
            };
            // It must not reach ZooKeeper.
            self.cluster.set_quota("after-the-end").await?;
            Ok::<_, Failure>((said, since))
        };
        let gone_on = going_on.await;
        end(&mut controller).await;
        let (said, since) = gone_on?;
        let mut broken = Vec::new();
        if said.already != done {
            broken
                .push(format!("the controller reported {said:?}; whether the migration was already finalized: {done}"));
        }
        broken.extend(self.check_refuses_to_migrate().await?);
        let counts = self.cluster.verify().await?;
        let state = EndState::read(config, data_dir).await?;
        if self.log_state()? != "POST_MIGRATION" {
            broken.push(format!("the log's state is {}", self.log_state()?));
        }
        broken
            .extend(state.written_since(&since).into_iter().map(|path| format!("{path}: written after finalization")));
        Ok(LifeEnd { state, counts, broken })
    }
}
