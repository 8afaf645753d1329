//! Answers the requests on the control socket.

use std::time::Duration;

use async_trait::async_trait;
use metadata_core::id::NodeId;
use serde::Serialize;
use serde_json::Value;

use super::Controller;
use crate::compare::Showing;
use crate::control::{Handler, Reporter, Request};
use crate::failure::Failure;
use crate::rollback::RollbackOrder;

/// How many differences an answer lists at most.
const DIFFERENCES_MAX: usize = 10_000;

#[async_trait]
impl Handler for Controller {
    async fn handle(&self, request: Request, reporter: &Reporter) -> Result<Value, Failure> {
        match request {
            Request::Status => to_value(self.status().await),
            Request::Health => to_value(self.health()),
            Request::Go { order } => to_value(self.go(order).await?),
            Request::CheckGo { without } => to_value(self.check_go(&without).await?),
            Request::CheckFinalize { despite_brokers } => to_value(self.check_finalize(despite_brokers).await?),
            Request::Roll(question) => to_value(self.roll(&question).await?),
            Request::AllowRestart { question, by, valid_for } => {
                to_value(self.allow_restart(question, &by, valid_for).await?)
            }
            Request::ReturnPermits { by } => {
                self.permits.take_back(&by);
                Ok(Value::Null)
            }
            Request::BeforeRestart { broker } => to_value(self.before_restart(NodeId(broker)).await?),
            #[cfg(feature = "test-requests")]
            Request::Change { change } => to_value(self.change(&change).await?),
            #[cfg(feature = "test-requests")]
            Request::Random { count, seed } => to_value(self.random_changes(count, seed, reporter).await?),
            Request::AddVoter { id, address } => to_value(self.add_voter(NodeId(id), &address).await?),
            Request::RemoveVoter { id } => to_value(self.remove_voter(NodeId(id)).await?),
            Request::Finalize { despite_brokers } => to_value(self.finalize(despite_brokers).await?),
            Request::HandOver { release, dry_run, despite_brokers } => {
                if !dry_run {
                    self.await_scrapes(reporter).await?;
                }
                to_value(self.hand_over(release, crate::HandOverOptions { dry_run, despite_brokers }).await?)
            }
            Request::CallOffHandOver => to_value(self.call_off_hand_over().await?),
            Request::Verify { differences_max, show_secrets } => {
                let showing = Showing { differences_max: differences_max.min(DIFFERENCES_MAX), secrets: show_secrets };
                to_value(self.verify(showing, reporter).await?)
            }
            Request::Mend => to_value(self.mend().await?),
            Request::Rollback { dry_run, election_seconds, despite_brokers } => {
                let election_max = Duration::from_secs(election_seconds);
                let order = RollbackOrder { dry_run, election_max, despite_brokers };
                to_value(self.rollback(order).await?)
            }
        }
    }
}

fn to_value(answer: impl Serialize) -> Result<Value, Failure> {
    serde_json::to_value(answer).map_err(|error| Failure::failed("the answer can't be written as JSON").because(&error))
}
