//! Implements [`rollout`]'s trait for the active controller, by sending it requests. Only the stages use it, so the
//! controller need not repeat their check and backup, or ask for their marks.

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use control_protocol::roll::{RestartBaseline, RollDirection, RollQuestion, RollReport};
use control_protocol::{
    ControlRequest, FinalizeReport, HandOverOptions, HandOverReport, QuorumReport, RollbackOrder, RollbackReport,
    TakeoverReport, TakeoverRequest, describe_rollback,
};
use diagnostics::{AcceptedFindings, Failure};
use kafka_config::kraft_mode::KafkaRelease;
use metadata_core::id::NodeId;
use rollout::port::{ActiveController, RoleReturn};

use super::ControllerClient;
use crate::setup::QUORUM;

#[async_trait(?Send)]
impl ActiveController for ControllerClient {
    async fn check_takeover(&self) -> Result<TakeoverReport, Failure> {
        self.send_takeover_request(&ControlRequest::CheckTakeover { without: BTreeSet::new() }).await
    }

    async fn take_over(&self, order: TakeoverRequest) -> Result<TakeoverReport, Failure> {
        self.send_takeover_request(&ControlRequest::TakeOver { order, is_checked: true }).await
    }

    async fn assess_roll(&self, question: &RollQuestion) -> Result<RollReport, Failure> {
        self.ask(&ControlRequest::Roll(question.clone())).await
    }

    async fn record_baseline(&self, id: NodeId) -> Result<RestartBaseline, Failure> {
        self.ask(&ControlRequest::BeforeRestart { broker: id }).await
    }

    async fn allow_restart(&self, question: &RollQuestion, holder: &str, valid_for: Duration) -> Result<(), Failure> {
        self.ask(&ControlRequest::AllowRestart {
            question: question.clone(),
            by: holder.to_owned(),
            valid_for: Some(valid_for),
        })
        .await
    }

    async fn reserve_restart(&self, id: NodeId, holder: &str, valid_for: Duration) -> Result<(), Failure> {
        self.ask(&ControlRequest::ReserveRestart { broker: id, by: holder.to_owned(), valid_for }).await
    }

    async fn renew_permits(&self, holder: &str) -> Result<(), Failure> {
        self.ask(&ControlRequest::RenewPermits { by: holder.to_owned() }).await
    }

    async fn return_permits(&self, holder: &str) -> Result<(), Failure> {
        self.ask(&ControlRequest::ReturnPermits { by: holder.to_owned() }).await
    }

    async fn set_direction(&self, direction: RollDirection) -> Result<(), Failure> {
        self.ask(&ControlRequest::SetDirection { direction }).await
    }

    async fn retire_broker(&self, id: NodeId) -> Result<(), Failure> {
        self.ask(&ControlRequest::RetireBroker { broker: id }).await
    }

    async fn remove_voter(&self, id: NodeId) -> Result<(), Failure> {
        self.ask::<QuorumReport>(&ControlRequest::RemoveVoter { id }).await.map(drop)
    }

    async fn add_voter(&self, id: NodeId) -> Result<(), Failure> {
        self.ask::<QuorumReport>(&ControlRequest::AddVoter { id, address: self.file.advertised_address(QUORUM, id) })
            .await
            .map(drop)
    }

    async fn check_finalization(&self, accepted: &AcceptedFindings) -> Result<FinalizeReport, Failure> {
        self.ask(&ControlRequest::CheckFinalize { accepted: accepted.clone() }).await
    }

    async fn finalize(&self, accepted: &AcceptedFindings) -> Result<FinalizeReport, Failure> {
        self.ask(&ControlRequest::Finalize { accepted: accepted.clone(), is_locked_out: true }).await
    }

    async fn hand_over(&self, release: KafkaRelease, options: HandOverOptions) -> Result<HandOverReport, Failure> {
        let HandOverOptions { dry_run, accepted } = options;
        self.ask(&ControlRequest::HandOver { release, dry_run, accepted }).await
    }

    async fn give_role_back(&self, order: RollbackOrder) -> Result<RoleReturn, Failure> {
        let RollbackOrder { dry_run, election_max, despite_brokers } = order;
        let report: RollbackReport = self
            .ask(&ControlRequest::Rollback { dry_run, election_seconds: election_max.as_secs(), despite_brokers })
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
