//! Controllers under systemd, under the operator's commands, or in pods. A pod is a machine that has to be created first.

use std::time::Duration;

use async_trait::async_trait;
use control_protocol::{BrokerModes, HandOverOutcome, RollbackReport, StatusReport};
use deployment::hosts::{ControllerHost, OwnProgram};
use deployment::kubernetes::ControllerPods;
use deployment::machine::name_pod;
use diagnostics::Failure;
use futures::future::OptionFuture;
use kafka_config::kraft_mode::KafkaRelease;
use metadata_core::foreign_text::ShellCommand;
use metadata_core::id::NodeId;
use metadata_core::shell_command;
use rollout::port::{ControllerServers, ControllerState, DataDirState, OutdatedFiles};
use serde::de::DeserializeOwned;

use super::MachinePorts;

/// How long Kafka's controllers may take to read the log, and to elect a leader.
const KAFKA_LEADER_TIMEOUT_SECONDS: &str = "300";

impl MachinePorts<'_> {
    fn find_host(&self, id: NodeId) -> Result<ControllerHost<'_>, Failure> {
        ControllerHost::list_all(&self.setup.file)?
            .into_iter()
            .find(|it| it.id == id)
            .ok_or_else(|| Failure::usage(format!("there is no controller {id}")))
    }

    /// Whether the controllers are to have pods, and those don't exist.
    async fn lacks_pods(&self) -> Result<bool, Failure> {
        match ControllerPods::of(self.setup) {
            Some(pods) => Ok(!pods.exists().await?),
            None => Ok(false),
        }
    }

    /// The controllers' pods, if this is the last of them. What they share goes with that one.
    fn find_pods_at_last(&self, id: NodeId) -> Option<ControllerPods<'_>> {
        ControllerPods::of(self.setup).filter(|_| self.setup.file.controllers.members().all(|(other, _)| other <= id))
    }

    fn read_program(&self) -> Result<&OwnProgram, Failure> {
        self.program.get_or_init(OwnProgram::read).as_ref().map_err(Failure::clone)
    }

    async fn run_verb<T: DeserializeOwned>(&self, id: NodeId, verb: ShellCommand) -> Result<T, Failure> {
        let host = self.find_host(id)?;
        serde_json::from_value(host.run_verb(verb).await?).map_err(|error| {
            Failure::failed(format!("the answer of zk2kraft on {} can't be read", host.host()))
                .because(&error)
                .next("use the same version on both sides")
        })
    }
}

#[async_trait(?Send)]
impl ControllerServers for MachinePorts<'_> {
    fn list_controllers(&self) -> Vec<(NodeId, String)> {
        self.setup
            .file
            .controllers
            .members()
            .map(|(id, host)| (id, if self.pods.is_some() { name_pod(host) } else { host }.to_owned()))
            .collect()
    }

    fn name_log_command(&self, id: NodeId) -> Option<String> {
        if let Some(pods) = ControllerPods::of(self.setup) {
            return Some(pods.name_log_command(self.find_host(id).ok()?.host()));
        }
        self.setup.file.commands.start_controller.is_none().then(|| format!("journalctl --unit zk2kraft-{id}"))
    }

    async fn read_state(&self, id: NodeId) -> Result<ControllerState, Failure> {
        match (self.find_host(id)?.read_state().await, ControllerPods::of(self.setup)) {
            (Ok(state), Some(pods)) if !state.has_program => {
                Ok(ControllerState { has_program: pods.has_traces().await?, ..state })
            }
            (Err(_), Some(pods)) if !pods.exists().await? => Ok(ControllerState {
                data_dir: DataDirState::Absent,
                has_program: false,
                has_files_set_aside: false,
                has_failed: false,
                status: None,
            }),
            (state, _) => state,
        }
    }

    async fn find_outdated(&self, id: NodeId) -> Result<OutdatedFiles, Failure> {
        if self.lacks_pods().await? {
            return Ok(OutdatedFiles { paths: vec!["its pod".to_owned()], ..OutdatedFiles::default() });
        }
        self.find_host(id)?.find_outdated(self.setup.collect_files_for(id)?, self.read_program()?).await
    }

    async fn install(&self, id: NodeId, outdated: &OutdatedFiles) -> Result<(), Failure> {
        let mut outdated = outdated.clone();
        if let Some(pods) = ControllerPods::of(self.setup) {
            let turn = self.creating.lock().await;
            pods.create().await?;
            drop(turn);
            outdated = self.find_outdated(id).await?;
        }
        self.find_host(id)?.install(self.setup.collect_files_for(id)?, self.read_program()?, &outdated.paths).await
    }

    async fn save_setup(&self, id: NodeId) -> Result<(), Failure> {
        self.find_host(id)?.write_private(self.setup.collect_copies_for(id)?).await
    }

    async fn start(&self, id: NodeId) -> Result<(), Failure> {
        self.find_host(id)?.start().await
    }

    async fn stop(&self, id: NodeId) -> Result<(), Failure> {
        // They may be being created for another controller.
        drop(self.creating.lock().await);
        if self.lacks_pods().await? { Ok(()) } else { self.find_host(id)?.stop().await }
    }

    async fn read_journal(&self, id: NodeId) -> Result<String, Failure> {
        match (self.find_host(id)?, ControllerPods::of(self.setup)) {
            (host, Some(pods)) => pods.read_journal(host.host()).await,
            (host, None) => host.read_journal().await,
        }
    }

    async fn read_release(&self, id: NodeId) -> Result<KafkaRelease, Failure> {
        self.find_host(id)?.read_release().await
    }

    async fn check_kafka(&self, id: NodeId) -> Result<(), Failure> {
        self.find_host(id)?.check_kafka().await
    }

    async fn prepare_kafka(&self, id: NodeId, partitions: u64) -> Result<(), Failure> {
        self.find_host(id)?.prepare_kafka(partitions).await
    }

    async fn start_kafka(&self, id: NodeId, within: Duration) -> Result<bool, Failure> {
        self.find_host(id)?.start_kafka(within).await
    }

    async fn start_kafka_without_log(&self, id: NodeId) -> Result<(), Failure> {
        self.find_host(id)?.start_kafka_without_log(&self.setup.derive_remote_kafka_file(id)?).await
    }

    async fn hand_over_left_behind(&self, id: NodeId) -> Result<(), Failure> {
        self.find_host(id)?.run_verb(shell_command!("hand-over --left-behind")).await.map(drop)
    }

    async fn confirm_hand_over(&self, id: NodeId) -> Result<HandOverOutcome, Failure> {
        let flags = shell_command!("--wait {} --broker-client-config \"$own_file\"", KAFKA_LEADER_TIMEOUT_SECONDS);
        self.run_verb(id, shell_command!("hand-over {}", flags)).await.map_err(|failure| {
            match self.setup.file.statefulset.as_ref().and_then(|_| self.name_log_command(id)) {
                Some(command) => failure.next(format!("`{command}` has Kafka's log")),
                None => {
                    failure.next("on a controller's machine `journalctl --unit 'kafka-controller-*'` has Kafka's log")
                }
            }
        })
    }

    async fn read_brokers(&self, id: NodeId) -> Result<BrokerModes, Failure> {
        Ok(self.run_verb::<StatusReport>(id, shell_command!("status")).await?.modes)
    }

    async fn raise_features(&self, id: NodeId, release: KafkaRelease) -> Result<(), Failure> {
        self.find_host(id)?.raise_metadata_version(release).await
    }

    async fn complete_rollback(&self, id: NodeId) -> Result<Vec<String>, Failure> {
        let report: RollbackReport =
            self.run_verb(id, shell_command!("rollback --zookeeper-config \"$own_file\"")).await?;
        Ok(Vec::from_iter(report.describe_leftovers()))
    }

    async fn read_audit_log(&self, id: NodeId) -> Result<Vec<u8>, Failure> {
        if self.lacks_pods().await? { Ok(Vec::new()) } else { self.find_host(id)?.read_audit_log().await }
    }

    async fn make_report(&self, id: NodeId, audit_log: &[u8], name: &str) -> Result<String, Failure> {
        self.find_host(id)?.make_report(audit_log, name).await
    }

    async fn remove_beside_kafka(&self, id: NodeId) -> Result<(), Failure> {
        if !OptionFuture::from(ControllerPods::of(self.setup).as_ref().map(ControllerPods::is_final))
            .await
            .unwrap_or(Ok(false))?
        {
            self.find_host(id)?.remove_ours_beside_kafka(&self.setup.paths_for(id)).await?;
        }
        OptionFuture::from(self.find_pods_at_last(id).as_ref().map(ControllerPods::make_final)).await.unwrap_or(Ok(()))
    }

    async fn remove_everything(&self, id: NodeId) -> Result<(), Failure> {
        if !self.lacks_pods().await? {
            self.find_host(id)?.remove_everything(&self.setup.paths_for(id)).await?;
        }
        OptionFuture::from(self.find_pods_at_last(id).as_ref().map(ControllerPods::remove)).await.unwrap_or(Ok(()))
    }
}
