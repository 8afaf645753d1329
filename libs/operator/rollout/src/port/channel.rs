//! Implements [`rollout`]'s trait for the active controller, by sending it requests. Only the stages use it, so the
//! controller need not repeat their check and backup, or ask for their marks.

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use control_protocol::record::{RecordChange, RecordCursor, RecordPage, RecordWriteOutcome};
use control_protocol::roll::{RestartBaseline, RollDirection, RollQuestion, RollReport};
use control_protocol::{
    ControlRequest, FinalizeReport, HandOverOptions, HandOverReport, QuorumReport, RollbackCheck, RollbackOrder,
    RollbackReport, TakeoverReport, TakeoverRequest, describe_rollback,
};
use diagnostics::{AcceptedFindings, Failure};
use kafka_config::kraft_mode::KafkaRelease;
use metadata_core::id::NodeId;
use serde::de::DeserializeOwned;

use super::{ActiveController, RoleReturn};

/// A way to the socket of the controller that leads.
#[async_trait(?Send)]
pub trait ControlChannel {
    /// Sends a request, and returns the answer.
    async fn send<T: DeserializeOwned>(&self, request: &ControlRequest) -> Result<T, Failure>;

    /// The `host:port` at which the other controllers reach this one, if that is known.
    fn locate_voter(&self, id: NodeId) -> Option<String>;
}

#[async_trait(?Send)]
impl<C: ControlChannel> ActiveController for C {
    async fn check_takeover(&self) -> Result<TakeoverReport, Failure> {
        self.send(&ControlRequest::CheckTakeover { without: BTreeSet::new() }).await
    }

    async fn take_over(&self, order: TakeoverRequest) -> Result<TakeoverReport, Failure> {
        self.send(&ControlRequest::TakeOver { order, is_checked: true }).await
    }

    async fn assess_roll(&self, question: &RollQuestion) -> Result<RollReport, Failure> {
        self.send(&ControlRequest::Roll(question.clone())).await
    }

    async fn record_baseline(&self, id: NodeId) -> Result<RestartBaseline, Failure> {
        self.send(&ControlRequest::BeforeRestart { broker: id }).await
    }

    async fn allow_restart(&self, question: &RollQuestion, holder: &str, valid_for: Duration) -> Result<(), Failure> {
        self.send(&ControlRequest::AllowRestart {
            question: question.clone(),
            by: holder.to_owned(),
            valid_for: Some(valid_for),
        })
        .await
    }

    async fn reserve_restart(&self, id: NodeId, holder: &str, valid_for: Duration) -> Result<(), Failure> {
        self.send(&ControlRequest::ReserveRestart { broker: id, by: holder.to_owned(), valid_for }).await
    }

    async fn renew_permits(&self, holder: &str) -> Result<(), Failure> {
        self.send(&ControlRequest::RenewPermits { by: holder.to_owned() }).await
    }

    async fn return_permits(&self, holder: &str) -> Result<(), Failure> {
        self.send(&ControlRequest::ReturnPermits { by: holder.to_owned() }).await
    }

    async fn set_direction(&self, direction: RollDirection) -> Result<(), Failure> {
        self.send(&ControlRequest::SetDirection { direction }).await
    }

    async fn read_record(&self, after: &RecordCursor) -> Result<RecordPage, Failure> {
        self.send(&ControlRequest::ReadRecord { after: after.clone() }).await
    }

    async fn write_record(&self, log: &str, changes: &[RecordChange]) -> Result<RecordWriteOutcome, Failure> {
        self.send(&ControlRequest::WriteRecord { log: log.to_owned(), changes: changes.to_vec() }).await
    }

    async fn retire_broker(&self, id: NodeId) -> Result<(), Failure> {
        self.send(&ControlRequest::RetireBroker { broker: id }).await
    }

    async fn remove_voter(&self, id: NodeId) -> Result<(), Failure> {
        self.send::<QuorumReport>(&ControlRequest::RemoveVoter { id }).await.map(drop)
    }

    async fn add_voter(&self, id: NodeId) -> Result<(), Failure> {
        let address =
            self.locate_voter(id).ok_or_else(|| Failure::failed(format!("controller {id} has no address")))?;
        self.send::<QuorumReport>(&ControlRequest::AddVoter { id, address }).await.map(drop)
    }

    async fn check_finalization(&self, accepted: &AcceptedFindings) -> Result<FinalizeReport, Failure> {
        self.send(&ControlRequest::CheckFinalize { accepted: accepted.clone() }).await
    }

    async fn finalize(&self, accepted: &AcceptedFindings) -> Result<FinalizeReport, Failure> {
        self.send(&ControlRequest::Finalize { accepted: accepted.clone(), is_locked_out: true }).await
    }

    async fn hand_over(&self, release: KafkaRelease, options: HandOverOptions) -> Result<HandOverReport, Failure> {
        let HandOverOptions { dry_run, accepted } = options;
        self.send(&ControlRequest::HandOver { release, dry_run, accepted }).await
    }

    async fn check_role_return(&self) -> Result<RollbackCheck, Failure> {
        self.send(&ControlRequest::CheckRollback).await
    }

    async fn give_role_back(&self, order: RollbackOrder) -> Result<RoleReturn, Failure> {
        let RollbackOrder { dry_run, election_max, despite_brokers } = order;
        let report: RollbackReport = self
            .send(&ControlRequest::Rollback { dry_run, election_seconds: election_max.as_secs(), despite_brokers })
            .await?;
        let has_leftovers = !report.leftover_topics.is_empty()
            || !report.marked_for_deletion.is_empty()
            || !report.leftover_replicas.is_empty();
        let names_brokers = !report.restart.is_empty() || !report.absent.is_empty();
        let remarks = if has_leftovers || names_brokers {
            describe_rollback(&RollbackReport { steps: Vec::new(), ..report.clone() })
        } else {
            Vec::new()
        };
        Ok(RoleReturn { remarks, troubles: report.troubles })
    }
}
