//! Answers the requests on the control socket.

use std::time::Duration;

use async_trait::async_trait;
use control_protocol::{ControlRequest, RollbackOrder};
use diagnostics::Failure;

use serde::Serialize;
use serde_json::Value;

use super::Controller;
use crate::compare::ComparisonDetail;
use crate::control::{ControlHandler, ProgressReporter};

/// How many differences an answer lists at most.
const DIFFERENCES_MAX: usize = 10_000;

#[async_trait]
impl ControlHandler for Controller {
    async fn handle(&self, request: ControlRequest, reporter: &ProgressReporter) -> Result<Value, Failure> {
        match request {
            ControlRequest::Status => to_value(self.read_status().await),
            ControlRequest::Health => to_value(self.health()),
            ControlRequest::TakeOver { order, is_checked: false } => to_value(self.take_over(order).await?),
            ControlRequest::TakeOver { order, is_checked: true } => to_value(self.take_over_checked(order).await?),
            ControlRequest::CheckTakeover { without } => to_value(self.check_takeover(&without).await?),
            ControlRequest::CheckFinalize { accepted } => to_value(self.check_finalize(&accepted).await?),
            ControlRequest::Roll(question) => to_value(self.assess_roll(&question).await?),
            ControlRequest::AllowRestart { question, by, valid_for } => {
                to_value(self.allow_restart(question, &by, valid_for).await?)
            }
            ControlRequest::ReserveRestart { broker, by, valid_for } => {
                to_value(self.reserve_restart(broker, &by, valid_for).await?)
            }
            ControlRequest::RenewPermits { by } => to_value(self.renew_permits(&by).await?),
            ControlRequest::ReturnPermits { by } => to_value(self.return_permits(&by).await?),
            ControlRequest::SetDirection { direction } => to_value(self.set_direction(direction).await?),
            ControlRequest::RetireBroker { broker } => to_value(self.retire_broker(broker).await?),
            ControlRequest::BeforeRestart { broker } => to_value(self.prepare_restart(broker).await?),
            ControlRequest::ReadRecord { after } => to_value(self.read_record(after).await?),
            ControlRequest::WriteRecord { log, changes } => to_value(self.write_record(&log, changes).await?),
            ControlRequest::Audition { brokers } => to_value(self.audition(&brokers).await?),
            #[cfg(feature = "test-requests")]
            ControlRequest::Change { change } => {
                // The error of the decoder is left out, because it may quote a secret.
                let change = serde_json::from_value(change.0)
                    .map_err(|_| Failure::usage("this is not a change of the metadata"))?;
                to_value(self.change(&change).await?)
            }
            #[cfg(feature = "test-requests")]
            ControlRequest::Random { count, seed } => {
                let entrance = self.open_log_entrance().await?;
                let making = self
                    .interceptor
                    .as_ref()
                    .and_then(|interceptor| interceptor.make_random_changes(&entrance, count, seed, reporter));
                to_value(making.ok_or_else(|| Failure::usage("this program makes no random changes"))?.await?)
            }
            ControlRequest::AddVoter { id, address } => to_value(self.add_voter(id, &address).await?),
            ControlRequest::RemoveVoter { id } => to_value(self.remove_voter(id).await?),
            ControlRequest::Finalize { accepted, is_locked_out: false } => to_value(self.finalize(&accepted).await?),
            ControlRequest::Finalize { accepted, is_locked_out: true } => {
                to_value(self.finalize_locked_out(&accepted).await?)
            }
            ControlRequest::HandOver { release, dry_run, accepted } => {
                let options = control_protocol::HandOverOptions { dry_run, accepted };
                to_value(self.hand_over_with_progress(release, options, reporter).await?)
            }
            ControlRequest::CallOffHandOver => to_value(self.call_off_hand_over().await?),
            ControlRequest::Verify { differences_max, show_secrets } => {
                let detail =
                    ComparisonDetail { differences_max: differences_max.min(DIFFERENCES_MAX), secrets: show_secrets };
                to_value(self.verify(detail, reporter).await?)
            }
            ControlRequest::Repair => to_value(self.repair().await?),
            ControlRequest::CheckRollback => to_value(self.check_rollback().await?),
            ControlRequest::Rollback { dry_run, election_seconds, despite_brokers } => {
                let election_max = Duration::from_secs(election_seconds);
                let order = RollbackOrder { dry_run, election_max, despite_brokers };
                to_value(self.roll_back(order).await?)
            }
        }
    }
}

fn to_value(answer: impl Serialize) -> Result<Value, Failure> {
    serde_json::to_value(answer).map_err(|error| Failure::failed("the answer can't be written as JSON").because(&error))
}
