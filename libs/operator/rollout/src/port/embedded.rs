//! Controllers that another program runs. A rollout can look at them, but it installs, starts and removes nothing.

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use control_protocol::{BrokerModes, HandOverOutcome, StatusReport};
use diagnostics::Failure;
use kafka_config::kraft_mode::KafkaRelease;
use metadata_core::id::NodeId;

use super::{ControllerServers, ControllerState, DataDirState, FeatureState, OutdatedFiles};

/// What can be seen of such controllers. It serves as [`ControllerServers`] on a route with
/// [`has_embedded_controllers`](crate::MigrationRoute::has_embedded_controllers).
#[async_trait(?Send)]
pub trait EmbeddedControllers {
    /// The members of the quorum.
    fn list_members(&self) -> Vec<NodeId>;

    /// The answer of a controller; `None` if it does not run, or can't be asked from here.
    async fn read_status(&self, id: NodeId) -> Result<Option<StatusReport>, Failure>;

    /// The release of Kafka that will take over.
    fn name_successor(&self) -> KafkaRelease;
}

fn refuse<T>() -> Result<T, Failure> {
    Err(Failure::failed("the controllers belong to the program that runs them, so their machines can't be changed"))
}

#[async_trait(?Send)]
impl<T: EmbeddedControllers> ControllerServers for T {
    fn list_controllers(&self) -> Vec<(NodeId, String)> {
        self.list_members().into_iter().map(|id| (id, id.to_string())).collect()
    }

    fn name_log_command(&self, _: NodeId) -> Option<String> {
        None
    }

    async fn read_state(&self, id: NodeId) -> Result<ControllerState, Failure> {
        let status = self.read_status(id).await?.map(Box::new);
        Ok(ControllerState { data_dir: DataDirState::Ours, has_program: true, status, ..ControllerState::default() })
    }

    async fn read_release(&self, _: NodeId) -> Result<KafkaRelease, Failure> {
        Ok(self.name_successor())
    }

    /// There is no machine on which Kafka could be tried. The controllers check the log and their settings themselves.
    async fn check_kafka(&self, _: NodeId) -> Result<(), Failure> {
        Ok(())
    }

    async fn find_outdated(&self, _: NodeId) -> Result<OutdatedFiles, Failure> {
        refuse()
    }

    async fn install(&self, _: NodeId, _: &OutdatedFiles) -> Result<(), Failure> {
        refuse()
    }

    async fn keep_files(&self, _: NodeId) -> Result<(), Failure> {
        refuse()
    }

    async fn restore_kept_files(&self, _: NodeId) -> Result<(), Failure> {
        refuse()
    }

    async fn discard_kept_files(&self, _: NodeId) -> Result<(), Failure> {
        refuse()
    }

    async fn audition(&self, _: NodeId, _: &BTreeSet<NodeId>) -> Result<(), Failure> {
        refuse()
    }

    async fn replace_program(&self, _: NodeId) -> Result<(), Failure> {
        refuse()
    }

    async fn save_setup(&self, _: NodeId) -> Result<(), Failure> {
        refuse()
    }

    async fn start(&self, _: NodeId) -> Result<(), Failure> {
        refuse()
    }

    async fn stop(&self, _: NodeId) -> Result<(), Failure> {
        refuse()
    }

    async fn read_journal(&self, _: NodeId) -> Result<String, Failure> {
        refuse()
    }

    async fn prepare_kafka(&self, _: NodeId, _: u64) -> Result<(), Failure> {
        refuse()
    }

    async fn start_kafka(&self, _: NodeId, _: Duration) -> Result<bool, Failure> {
        refuse()
    }

    async fn start_kafka_without_log(&self, _: NodeId) -> Result<(), Failure> {
        refuse()
    }

    async fn hand_over_left_behind(&self, _: NodeId) -> Result<(), Failure> {
        refuse()
    }

    async fn confirm_hand_over(&self, _: NodeId) -> Result<HandOverOutcome, Failure> {
        refuse()
    }

    async fn read_brokers(&self, _: NodeId) -> Result<BrokerModes, Failure> {
        refuse()
    }

    async fn read_features(&self, _: NodeId) -> Result<FeatureState, Failure> {
        refuse()
    }

    async fn raise_features(&self, _: NodeId, _: KafkaRelease) -> Result<(), Failure> {
        refuse()
    }

    async fn complete_rollback(&self, _: NodeId) -> Result<Vec<String>, Failure> {
        refuse()
    }

    async fn read_audit_log(&self, _: NodeId) -> Result<Vec<u8>, Failure> {
        refuse()
    }

    async fn make_report(&self, _: NodeId, _: &[u8], _: &[u8]) -> Result<String, Failure> {
        refuse()
    }

    async fn remove_beside_kafka(&self, _: NodeId) -> Result<(), Failure> {
        refuse()
    }

    async fn remove_everything(&self, _: NodeId) -> Result<(), Failure> {
        refuse()
    }
}
