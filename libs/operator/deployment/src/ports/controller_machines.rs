//! Controllers under systemd, or under the operator's commands.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use async_trait::async_trait;
use control_protocol::{BrokerModes, HandOverOutcome, RollbackReport, StatusReport};
use diagnostics::Failure;
use kafka_config::Properties;
use kafka_config::kraft_mode::KafkaRelease;
use metadata_core::foreign_text::ShellCommand;
use metadata_core::id::NodeId;
use metadata_core::shell_command;
use rollout::port::{ControllerServers, ControllerState, FeatureState, OutdatedFiles, RecordCopy};
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use crate::change::{MachineChange, MachineChanger};
use crate::hosts::{ControllerHost, OwnProgram};
use crate::setup::MigrationSetup;

/// How long Kafka's controllers may take to read the log, and to elect a leader.
const KAFKA_LEADER_TIMEOUT_SECONDS: &str = "300";

/// How long a smoke test of Kafka's controller stays valid. The hand-over usually follows the finalization within
/// seconds, and then need not repeat the test.
const KAFKA_CHECK_VALIDITY: Duration = Duration::from_secs(60);

/// The machines in `controllers.hosts`.
pub(super) struct ControllerMachines<'a> {
    setup: &'a MigrationSetup,
    changer: Rc<dyn MachineChanger>,
    /// Read at its first use, because `status` and `rollback` don't need it.
    program: OnceCell<Result<OwnProgram, Failure>>,
    /// The file with which each of Kafka's controllers has passed its smoke test, and when.
    passed_checks: RefCell<BTreeMap<NodeId, (Properties, Instant)>>,
}

impl<'a> ControllerMachines<'a> {
    pub(super) fn new(setup: &'a MigrationSetup, changer: Rc<dyn MachineChanger>) -> Self {
        Self { setup, changer, program: OnceCell::new(), passed_checks: RefCell::default() }
    }

    async fn apply(&self, change: MachineChange) -> Result<(), Failure> {
        self.changer.apply(change).await.map(drop)
    }

    pub(super) fn find_host(&self, id: NodeId) -> Result<ControllerHost<'_>, Failure> {
        ControllerHost::list_all(&self.setup.file)?
            .into_iter()
            .find(|host| host.id == id)
            .ok_or_else(|| Failure::usage(format!("there is no controller {id}")))
    }

    /// Waits for Kafka's controllers, as [`ControllerServers::confirm_hand_over`] describes it.
    pub(super) async fn wait_for_kafka(&self, id: NodeId) -> Result<HandOverOutcome, Failure> {
        let flags = shell_command!("--wait {} --broker-client-config \"$own_file\"", KAFKA_LEADER_TIMEOUT_SECONDS);
        self.run_verb(id, shell_command!("hand-over {}", flags)).await
    }

    /// The files that an installation writes, apart from the program.
    fn list_installed_paths(&self, id: NodeId) -> Result<Vec<String>, Failure> {
        Ok(self.find_host(id)?.with_unit(self.setup.collect_files_for(id)?).into_keys().collect())
    }

    fn read_program(&self) -> Result<&OwnProgram, Failure> {
        self.program.get_or_init(OwnProgram::read).as_ref().map_err(Failure::clone)
    }

    async fn run_verb<T: DeserializeOwned>(&self, id: NodeId, verb: ShellCommand) -> Result<T, Failure> {
        let host = self.find_host(id)?;
        serde_json::from_value(host.run_verb(verb).await?).map_err(|error| {
            Failure::failed(format!("the answer of zk2kraft on {} can't be read", host.host()))
                .because(&error)
                .next("`zk2kraft migrate --until controllers` gives it this build")
        })
    }
}

#[async_trait(?Send)]
impl ControllerServers for ControllerMachines<'_> {
    fn list_controllers(&self) -> Vec<(NodeId, String)> {
        self.setup.file.controllers.members().map(|(id, host)| (id, host.to_owned())).collect()
    }

    fn name_log_command(&self, id: NodeId) -> Option<String> {
        if self.setup.file.commands.start_controller.is_some() {
            return None;
        }
        Some(format!("journalctl --unit zk2kraft-{id}"))
    }

    async fn read_state(&self, id: NodeId) -> Result<ControllerState, Failure> {
        self.find_host(id)?.read_state().await
    }

    async fn find_outdated(&self, id: NodeId) -> Result<OutdatedFiles, Failure> {
        let outdated =
            self.find_host(id)?.find_outdated(self.setup.collect_files_for(id)?, self.read_program()?).await?;
        Ok(OutdatedFiles { settings_for_brokers: self.setup.derive_file_for_brokers(id).ok(), ..outdated })
    }

    async fn install(&self, id: NodeId, outdated: &OutdatedFiles) -> Result<(), Failure> {
        let files = self.setup.collect_files_for(id)?;
        self.apply(self.find_host(id)?.plan_installation(files, self.read_program()?, &outdated.paths)).await
    }

    async fn keep_files(&self, id: NodeId) -> Result<(), Failure> {
        self.apply(self.find_host(id)?.plan_keeping(&self.list_installed_paths(id)?)).await
    }

    async fn restore_kept_files(&self, id: NodeId) -> Result<(), Failure> {
        self.apply(self.find_host(id)?.plan_restoration(&self.list_installed_paths(id)?)).await
    }

    async fn discard_kept_files(&self, id: NodeId) -> Result<(), Failure> {
        self.apply(self.find_host(id)?.plan_discarding()).await
    }

    async fn audition(&self, id: NodeId, brokers: &BTreeSet<NodeId>) -> Result<(), Failure> {
        self.find_host(id)?.audition(brokers.clone()).await
    }

    async fn replace_program(&self, id: NodeId) -> Result<(), Failure> {
        self.apply(self.find_host(id)?.plan_program_update(self.read_program()?)).await
    }

    async fn save_setup(&self, id: NodeId) -> Result<(), Failure> {
        self.apply(self.find_host(id)?.plan_setup_copy(self.setup.collect_copies_for(id)?)).await
    }

    fn keeps_record_copies(&self) -> bool {
        !self.setup.file.restarts_by_operator
    }

    async fn read_record_copy(&self, id: NodeId) -> Result<Option<RecordCopy>, Failure> {
        self.find_host(id)?.read_record_copy().await
    }

    async fn save_record_copy(
        &self,
        id: NodeId,
        json: &[u8],
        replaces: Option<&RecordCopy>,
    ) -> Result<Option<RecordCopy>, Failure> {
        self.find_host(id)?.save_record_copy(json, replaces).await
    }

    async fn remove_record_copy(&self, id: NodeId) -> Result<(), Failure> {
        self.find_host(id)?.remove_record_copy().await
    }

    async fn start(&self, id: NodeId) -> Result<(), Failure> {
        self.apply(self.find_host(id)?.plan_start()).await
    }

    async fn stop(&self, id: NodeId) -> Result<(), Failure> {
        self.apply(self.find_host(id)?.plan_stop()).await
    }

    async fn read_journal(&self, id: NodeId) -> Result<String, Failure> {
        self.find_host(id)?.read_journal().await
    }

    async fn read_release(&self, id: NodeId) -> Result<KafkaRelease, Failure> {
        self.find_host(id)?.read_release().await
    }

    async fn check_kafka(&self, id: NodeId) -> Result<(), Failure> {
        let host = self.find_host(id)?;
        let file = host.read_kafka_draft().await?;
        let passed = self.passed_checks.borrow_mut().remove(&id);
        if passed.is_some_and(|(checked, checked_at)| checked == file && checked_at.elapsed() < KAFKA_CHECK_VALIDITY) {
            return Ok(());
        }
        host.check_kafka(&file).await?;
        self.passed_checks.borrow_mut().insert(id, (file, Instant::now()));
        Ok(())
    }

    async fn prepare_kafka(&self, id: NodeId, partitions: u64) -> Result<(), Failure> {
        let host = self.find_host(id)?;
        let mut service = host.plan_service(partitions).await?;
        service.extend(host.plan_retry_jar().await?);
        self.apply(host.plan_kafka_preparation(service)).await
    }

    async fn start_kafka(&self, id: NodeId, within: Duration) -> Result<bool, Failure> {
        let output = self.changer.apply(self.find_host(id)?.plan_kafka_start(within)).await?;
        Ok(output.has("handed-over"))
    }

    async fn start_kafka_without_log(&self, id: NodeId) -> Result<(), Failure> {
        let file = self.setup.derive_remote_kafka_file(id)?;
        let host = self.find_host(id)?;
        self.apply(host.plan_kafka_start_without_log(&file, host.find_release().await?.java_home())).await
    }

    async fn hand_over_left_behind(&self, id: NodeId) -> Result<(), Failure> {
        self.find_host(id)?.run_verb(shell_command!("hand-over --left-behind")).await.map(drop)
    }

    async fn confirm_hand_over(&self, id: NodeId) -> Result<HandOverOutcome, Failure> {
        let advice = "on a controller's machine `journalctl --unit 'kafka-controller-*'` has Kafka's log";
        self.wait_for_kafka(id).await.map_err(|failure| failure.next(advice))
    }

    async fn read_brokers(&self, id: NodeId) -> Result<BrokerModes, Failure> {
        Ok(self.run_verb::<StatusReport>(id, shell_command!("status")).await?.modes)
    }

    async fn read_features(&self, id: NodeId) -> Result<FeatureState, Failure> {
        self.find_host(id)?.read_features().await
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
        self.find_host(id)?.read_audit_log().await
    }

    async fn make_report(&self, id: NodeId, audit_log: &[u8], record: &[u8]) -> Result<String, Failure> {
        self.find_host(id)?.make_report(audit_log, record).await
    }

    async fn remove_beside_kafka(&self, id: NodeId) -> Result<(), Failure> {
        self.apply(self.find_host(id)?.plan_removal_beside_kafka(&self.setup.paths_for(id))).await
    }

    async fn remove_everything(&self, id: NodeId) -> Result<(), Failure> {
        self.apply(self.find_host(id)?.plan_removal(&self.setup.paths_for(id))).await
    }
}
