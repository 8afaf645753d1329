//! Controllers in a StatefulSet of their own. A pod is a machine that has to be created first.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use async_trait::async_trait;
use control_protocol::{BrokerModes, HandOverOutcome};
use diagnostics::Failure;
use kafka_config::kraft_mode::KafkaRelease;
use metadata_core::id::NodeId;
use rollout::port::{ControllerServers, ControllerState, FeatureState, OutdatedFiles};
use tokio::sync::Mutex;

use super::controller_machines::ControllerMachines;
use crate::change::RootShell;
use crate::kubernetes::ControllerSet;
use crate::machine::name_pod;
use crate::setup::MigrationSetup;

/// The controllers' pods, whether they exist or not.
pub(super) struct ControllerPods<'a> {
    setup: &'a MigrationSetup,
    pods: ControllerSet<'a>,
    /// Does the work inside the pods, as on machines.
    machines: ControllerMachines<'a>,
    /// Held while the pods are created.
    creating: Mutex<()>,
}

impl<'a> ControllerPods<'a> {
    pub(super) fn new(setup: &'a MigrationSetup, pods: ControllerSet<'a>) -> Self {
        Self { setup, pods, machines: ControllerMachines::new(setup, Rc::new(RootShell)), creating: Mutex::default() }
    }

    /// Whether this controller has the highest id. The objects that the pods share are changed or removed with that
    /// one.
    fn is_last(&self, id: NodeId) -> bool {
        self.setup.file.controllers.members().all(|(other, _)| other <= id)
    }
}

#[async_trait(?Send)]
impl ControllerServers for ControllerPods<'_> {
    fn list_controllers(&self) -> Vec<(NodeId, String)> {
        self.setup.file.controllers.members().map(|(id, host)| (id, name_pod(host).to_owned())).collect()
    }

    fn name_log_command(&self, id: NodeId) -> Option<String> {
        Some(self.pods.name_log_command(self.machines.find_host(id).ok()?.host()))
    }

    async fn read_state(&self, id: NodeId) -> Result<ControllerState, Failure> {
        match self.machines.read_state(id).await {
            Ok(state) if !state.has_program => {
                Ok(ControllerState { has_program: self.pods.has_traces().await?, ..state })
            }
            Err(_) if !self.pods.exists().await? => Ok(ControllerState::default()),
            state => state,
        }
    }

    async fn find_outdated(&self, id: NodeId) -> Result<OutdatedFiles, Failure> {
        if !self.pods.exists().await? {
            return Ok(OutdatedFiles { paths: vec!["its pod".to_owned()], ..OutdatedFiles::default() });
        }
        self.machines.find_outdated(id).await
    }

    async fn install(&self, id: NodeId, _: &OutdatedFiles) -> Result<(), Failure> {
        let turn = self.creating.lock().await;
        self.pods.create().await?;
        drop(turn);
        self.machines.install(id, &self.machines.find_outdated(id).await?).await
    }

    async fn keep_files(&self, id: NodeId) -> Result<(), Failure> {
        self.machines.keep_files(id).await
    }

    async fn restore_kept_files(&self, id: NodeId) -> Result<(), Failure> {
        self.machines.restore_kept_files(id).await
    }

    async fn discard_kept_files(&self, id: NodeId) -> Result<(), Failure> {
        self.machines.discard_kept_files(id).await
    }

    async fn audition(&self, id: NodeId, brokers: &BTreeSet<NodeId>) -> Result<(), Failure> {
        self.machines.audition(id, brokers).await
    }

    async fn replace_program(&self, id: NodeId) -> Result<(), Failure> {
        self.machines.replace_program(id).await
    }

    async fn save_setup(&self, id: NodeId) -> Result<(), Failure> {
        self.machines.save_setup(id).await
    }

    async fn start(&self, id: NodeId) -> Result<(), Failure> {
        self.machines.start(id).await
    }

    async fn stop(&self, id: NodeId) -> Result<(), Failure> {
        // Wait in case the pods are just being created for another controller.
        drop(self.creating.lock().await);
        if self.pods.exists().await? { self.machines.stop(id).await } else { Ok(()) }
    }

    async fn read_journal(&self, id: NodeId) -> Result<String, Failure> {
        self.pods.read_journal(self.machines.find_host(id)?.host()).await
    }

    async fn read_release(&self, id: NodeId) -> Result<KafkaRelease, Failure> {
        self.machines.read_release(id).await
    }

    async fn check_kafka(&self, id: NodeId) -> Result<(), Failure> {
        self.machines.check_kafka(id).await
    }

    async fn prepare_kafka(&self, id: NodeId, partitions: u64) -> Result<(), Failure> {
        self.machines.prepare_kafka(id, partitions).await
    }

    async fn start_kafka(&self, id: NodeId, within: Duration) -> Result<bool, Failure> {
        self.machines.start_kafka(id, within).await
    }

    async fn start_kafka_without_log(&self, id: NodeId) -> Result<(), Failure> {
        self.machines.start_kafka_without_log(id).await
    }

    async fn hand_over_left_behind(&self, id: NodeId) -> Result<(), Failure> {
        self.machines.hand_over_left_behind(id).await
    }

    async fn confirm_hand_over(&self, id: NodeId) -> Result<HandOverOutcome, Failure> {
        let command = self.name_log_command(id).unwrap_or_default();
        self.machines.wait_for_kafka(id).await.map_err(|failure| failure.next(format!("`{command}` has Kafka's log")))
    }

    async fn read_brokers(&self, id: NodeId) -> Result<BrokerModes, Failure> {
        self.machines.read_brokers(id).await
    }

    async fn read_features(&self, id: NodeId) -> Result<FeatureState, Failure> {
        self.machines.read_features(id).await
    }

    async fn raise_features(&self, id: NodeId, release: KafkaRelease) -> Result<(), Failure> {
        self.machines.raise_features(id, release).await
    }

    async fn complete_rollback(&self, id: NodeId) -> Result<Vec<String>, Failure> {
        self.machines.complete_rollback(id).await
    }

    async fn read_audit_log(&self, id: NodeId) -> Result<Vec<u8>, Failure> {
        if self.pods.exists().await? { self.machines.read_audit_log(id).await } else { Ok(Vec::new()) }
    }

    async fn make_report(&self, id: NodeId, audit_log: &[u8], record: &[u8]) -> Result<String, Failure> {
        self.machines.make_report(id, audit_log, record).await
    }

    async fn remove_beside_kafka(&self, id: NodeId) -> Result<(), Failure> {
        if !self.pods.is_final().await? {
            self.machines.remove_beside_kafka(id).await?;
        }
        if self.is_last(id) { self.pods.make_final().await } else { Ok(()) }
    }

    async fn remove_everything(&self, id: NodeId) -> Result<(), Failure> {
        if self.pods.exists().await? {
            self.machines.remove_everything(id).await?;
        }
        if self.is_last(id) { self.pods.remove().await } else { Ok(()) }
    }
}
