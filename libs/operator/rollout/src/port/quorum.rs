//! The requests to our controllers.

use std::time::Duration;

use async_trait::async_trait;
use control_protocol::record::{RecordChange, RecordCursor, RecordPage, RecordWriteOutcome};
use control_protocol::roll::{RestartBaseline, RollDirection, RollQuestion, RollReport};
use control_protocol::{
    FinalizeReport, HandOverOptions, HandOverReport, RollbackCheck, RollbackOrder, TakeoverReport, TakeoverRequest,
};
use diagnostics::{AcceptedFindings, Failure};
use kafka_config::kraft_mode::KafkaRelease;
use metadata_core::id::NodeId;

/// The outcome of giving the controller role back to the brokers.
#[derive(Debug, Clone, Default)]
pub struct RoleReturn {
    /// What the operator should know or do, a line each.
    pub remarks: Vec<String>,
    /// Why the cluster is not healthy; empty if it is.
    pub troubles: Vec<String>,
}

/// Whichever controller leads. Each method fails if none does, or with the refusal of that controller.
#[async_trait(?Send)]
pub trait ActiveController {
    /// Checks a takeover, and writes nothing.
    async fn check_takeover(&self) -> Result<TakeoverReport, Failure>;

    /// Takes the controller role, and waits until the brokers have shown that they work with our controllers, or have
    /// been given the role back.
    async fn take_over(&self, order: TakeoverRequest) -> Result<TakeoverReport, Failure>;

    /// Reports the progress of the rolling restart, and its obstacles.
    async fn assess_roll(&self, question: &RollQuestion) -> Result<RollReport, Failure>;

    /// Notes a broker's listeners and end offsets, to compare them after its restart.
    async fn record_baseline(&self, id: NodeId) -> Result<RestartBaseline, Failure>;

    /// Asks for a permit to restart the brokers in `question.among`.
    async fn allow_restart(&self, question: &RollQuestion, holder: &str, valid_for: Duration) -> Result<(), Failure>;

    /// Asks for a permit before the takeover, which only keeps other operators out.
    async fn reserve_restart(&self, id: NodeId, holder: &str, valid_for: Duration) -> Result<(), Failure>;

    /// Keeps the open permits of `holder` from expiring.
    async fn renew_permits(&self, holder: &str) -> Result<(), Failure>;

    /// Ends the permits of `holder`.
    async fn return_permits(&self, holder: &str) -> Result<(), Failure>;

    /// Records whether the cluster is being migrated or rolled back.
    async fn set_direction(&self, direction: RollDirection) -> Result<(), Failure>;

    /// The entries of the record of the migration that were written after this cursor.
    async fn read_record(&self, after: &RecordCursor) -> Result<RecordPage, Failure>;

    /// Changes entries of that record, if they still have the revisions that were read from this log.
    async fn write_record(&self, log: &str, changes: &[RecordChange]) -> Result<RecordWriteOutcome, Failure>;

    /// Unregisters a broker that neither runs nor has replicas.
    async fn retire_broker(&self, id: NodeId) -> Result<(), Failure>;

    /// Takes a controller out of the quorum.
    async fn remove_voter(&self, id: NodeId) -> Result<(), Failure>;

    /// Sends a running controller the log, and then lets it vote.
    async fn add_voter(&self, id: NodeId) -> Result<(), Failure>;

    /// Checks the finalization, and writes nothing.
    async fn check_finalization(&self, accepted: &AcceptedFindings) -> Result<FinalizeReport, Failure>;

    /// Finalizes the migration.
    async fn finalize(&self, accepted: &AcceptedFindings) -> Result<FinalizeReport, Failure>;

    /// Makes all our controllers hand their directories over to Kafka's controllers, and stop.
    async fn hand_over(&self, release: KafkaRelease, options: HandOverOptions) -> Result<HandOverReport, Failure>;

    /// Checks whether the controller role could be given back. It writes nothing, and holds up no change or permit.
    async fn check_role_return(&self) -> Result<RollbackCheck, Failure>;

    /// Gives the controller role back to the brokers, after which the controllers stop.
    async fn give_role_back(&self, order: RollbackOrder) -> Result<RoleReturn, Failure>;
}
