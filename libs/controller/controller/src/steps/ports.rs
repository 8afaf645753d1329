//! What the stages of `migrate` see when a program drives them.
//!
//! The controller is asked at its socket, as the command line asks it. So its audit log has these requests too.

use std::cell::RefCell;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use async_trait::async_trait;
use control_protocol::{ControlRequest, StatusReport};
use deployment::embedded::BrokerReader;
use diagnostics::Failure;
use kafka_config::TargetRelease;
use kafka_config::kraft_mode::KafkaRelease;
use metadata_core::id::{NodeId, TimestampMs};
use rollout::port::{ControlChannel, EmbeddedControllers, OperatorConsole};
use serde::de::DeserializeOwned;

use super::Brokers;

/// The holder of the permits. It is the same on every controller, so that the next leader goes on with an open restart.
const PERMIT_HOLDER: &str = "the program that runs the controllers";

/// The controller of this process, which leads.
pub(super) struct OwnController<'a> {
    pub(super) data_dir: &'a Path,
    pub(super) status: &'a StatusReport,
    pub(super) target: TargetRelease,
}

#[async_trait(?Send)]
impl ControlChannel for OwnController<'_> {
    async fn send<T: DeserializeOwned>(&self, request: &ControlRequest) -> Result<T, Failure> {
        let answer = control_protocol::ask(self.data_dir, request, |_| {}).await?;
        answer.ok_or_else(|| Failure::failed("the controller does not answer at its socket"))
    }

    fn locate_voter(&self, _: NodeId) -> Option<String> {
        None
    }
}

#[async_trait(?Send)]
impl EmbeddedControllers for OwnController<'_> {
    fn list_members(&self) -> Vec<NodeId> {
        self.status.quorum.iter().flat_map(|quorum| &quorum.members).map(|member| NodeId(member.id)).collect()
    }

    async fn read_status(&self, id: NodeId) -> Result<Option<StatusReport>, Failure> {
        if id.0 == self.status.node_id { self.send(&ControlRequest::Status).await.map(Some) } else { Ok(None) }
    }

    fn name_successor(&self) -> KafkaRelease {
        KafkaRelease::first_of(self.target)
    }
}

pub(super) struct ProgramBrokers(pub(super) Arc<dyn Brokers>);

#[async_trait(?Send)]
impl BrokerReader for ProgramBrokers {
    fn locate_config(&self, id: NodeId) -> PathBuf {
        self.0.locate_config(id)
    }

    async fn read_file(&self, id: NodeId, path: &Path) -> io::Result<Vec<u8>> {
        self.0.read_file(id, path).await
    }

    async fn list_folder(&self, id: NodeId, path: &Path) -> io::Result<Vec<String>> {
        self.0.list_folder(id, path).await
    }

    async fn is_running(&self, id: NodeId) -> io::Result<bool> {
        self.0.is_running(id).await
    }
}

/// Logs what the stages say. A program has no folder, so only the controllers keep the record of the migration.
#[derive(Default)]
pub(super) struct ProgramConsole {
    pub(super) lines: RefCell<Vec<String>>,
}

#[async_trait(?Send)]
impl OperatorConsole for ProgramConsole {
    fn name_run(&self) -> String {
        PERMIT_HOLDER.to_owned()
    }

    fn name_operator(&self) -> String {
        PERMIT_HOLDER.to_owned()
    }

    fn read_clock(&self) -> TimestampMs {
        SystemTime::now().into()
    }

    fn print(&self, line: &str) {
        if !line.is_empty() {
            tracing::info!("{line}");
            self.lines.borrow_mut().push(line.to_owned());
        }
    }

    fn print_event(&self, line: &str) {
        tracing::info!("{line}");
    }

    /// A stage is only run once the program has confirmed it.
    async fn confirm(&self, _: &str, not_done: &'static str) -> Result<(), Failure> {
        Err(Failure::failed(not_done))
    }

    /// A run is cancelled by dropping it.
    async fn wait_for_interrupt(&self) {
        std::future::pending().await
    }

    fn save_report(&self, _: &str) -> Result<String, Failure> {
        Err(Failure::failed("a program has no folder for the report"))
    }

    fn save_audit_log(&self, _: &[u8]) -> Result<(), Failure> {
        Err(Failure::failed("a program has no folder for the audit log"))
    }
}
