//! What the controllers report. It is polled, so it is left out of the transcript.

use std::fmt::Display;

use diagnostics::Failure;
use futures::future::join_all;
use metadata_core::id::NodeId;
use serde_json::Value;
use testbed::local_quorum::{FleetView, query_member};
use testbed::subprocess::run_for_output;
use tokio::time::timeout;

use crate::{FIRST_CONTROLLER, REACTION_MAX, TestCluster, holds_within, includes_code, list_texts, wait_until};

impl TestCluster<'_> {
    /// The leading controller's status, as `--json` prints it, or null.
    pub async fn read_status(&self) -> Value {
        let ask = async |id| (id, query_member(&self.controllers.data_dir(id)).await);
        let members = join_all(self.controllers.ids().map(ask)).await.into_iter().collect();
        FleetView { members }.leader().and_then(|(_, status)| serde_json::to_value(status).ok()).unwrap_or_default()
    }

    /// What `controller status` prints for one of them, or null.
    pub async fn read_status_of(&self, id: i32) -> Value {
        let mut command = self.command();
        command.args(["controller", "status", "--json", "--data-dir"]).arg(self.controllers.data_dir(NodeId(id)));
        run_for_output(command).await.map(|(_, object)| object).unwrap_or_default()
    }

    /// Whether the leading controller has a warning with this code.
    pub async fn warns_of(&self, code: impl Display) -> bool {
        includes_code(&list_texts(&self.read_status().await["warning_codes"]), code)
    }

    /// The controller that leads, according to `status`.
    pub async fn find_leading_controller(&self) -> Option<NodeId> {
        self.read_status().await["quorum"]["leader"].as_i64()?.try_into().ok().map(NodeId)
    }

    /// The same, where there must be one.
    pub async fn require_leader(&self) -> Result<NodeId, Failure> {
        self.find_leading_controller().await.ok_or_else(|| Failure::failed("no controller leads"))
    }

    /// Waits until there is one.
    pub async fn wait_for_leader(&self) -> Result<(), Failure> {
        wait_until("a controller leads", async || self.find_leading_controller().await.is_some()).await
    }

    /// Whether `status` says that the controllers write every change to ZooKeeper.
    pub async fn is_dual_writing(&self) -> bool {
        self.read_status().await["driver_state"] == "DUAL_WRITE"
    }

    /// Waits until they do.
    pub async fn wait_for_dual_write(&self) -> Result<(), Failure> {
        wait_until("the controllers write to ZooKeeper", async || self.is_dual_writing().await).await
    }

    /// Whether one of the brokers is the controller.
    pub async fn is_governed_by_broker(&self) -> bool {
        self.zookeeper.read_controller().await.is_some_and(|id| id < FIRST_CONTROLLER)
    }

    /// Waits until the controllers have begun with new logs after a trial.
    pub async fn wait_until_controllers_wait_again(&self) -> Result<(), Failure> {
        wait_until("the controllers wait again", async || {
            let status = self.read_status().await;
            status["driver_state"] == "WAIT_FOR_BROKERS" && status["on_trial"] == false
        })
        .await
    }

    /// The HTTP status of `/health` at the leading controller, and the body.
    pub async fn read_health(&self) -> Option<(u16, String)> {
        timeout(REACTION_MAX, self.controllers.read_health(self.find_leading_controller().await?)).await.ok()?
    }

    /// Checks that `/health` becomes 200.
    pub async fn check_health(&self) {
        let mut health = None;
        let is_healthy = holds_within(REACTION_MAX, async || {
            health = self.read_health().await;
            matches!(health, Some((200, _)))
        })
        .await;
        let seen = match health {
            Some((200, _)) => "200".to_owned(),
            Some((status, body)) => format!("{status} {body}"),
            None => "no answer".to_owned(),
        };
        self.run.check("/health is 200", is_healthy, seen);
    }
}
