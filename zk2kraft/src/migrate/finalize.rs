//! The stage `finalize`.

use controller::control::ControlRequest;
use controller::failure::Failure;
use controller::{FinalizeChecks, FinalizeReport};
use futures::future::try_join_all;

use super::ClusterMigration;
use crate::hosts::ControllerHost;
use crate::wording::describe_modes;

/// What an operator should see before the point of no return.
pub(crate) fn describe_finalization(checked: &FinalizeChecks) -> Vec<String> {
    let FinalizeChecks { cluster_id, zookeeper, compared, modes, silent_controllers } = checked;
    let mut lines = vec![format!("The migration of cluster {cluster_id} can be finalized:")];
    lines.extend(describe_modes(modes).map(|brokers| format!("  {brokers}")));
    lines.push(format!("  {compared} znodes were compared with the log, and none differs"));
    lines.extend(silent_controllers.iter().map(|why| format!("  WARNING: {why}")));
    lines.push(format!("Afterwards ZooKeeper at {zookeeper} is no longer written to, and you can't roll back."));
    lines
}

impl ClusterMigration<'_> {
    /// Rollback must stay possible until the hand-over is known to work, so Kafka reads its file on each machine first.
    pub(super) async fn check_finalization(&self) -> Result<Vec<String>, Failure> {
        self.find_release().await?;
        try_join_all(self.hosts.iter().map(ControllerHost::check_kafka)).await?;
        let report: FinalizeReport = self
            .controllers
            .find_leader()
            .await?
            .ask(&ControlRequest::CheckFinalize { despite_brokers: self.despite_brokers })
            .await?;
        let unasked = "WARNING: with --despite-brokers, the settings and end offsets of a broker that does not answer are not compared";
        let warning = self.despite_brokers.then(|| unasked.to_owned());
        Ok(warning.into_iter().chain(report.checked.iter().flat_map(describe_finalization)).collect())
    }

    pub(super) async fn finalize(&self) -> Result<(), Failure> {
        let lines = self.check_finalization().await?;
        self.show_and_confirm(
            &lines,
            "Type yes to finalize it; any other answer leaves the cluster as it is:",
            "nothing was finalized",
        )
        .await?;
        self.controllers
            .find_leader()
            .await?
            .ask::<FinalizeReport>(&ControlRequest::Finalize { despite_brokers: self.despite_brokers })
            .await?;
        self.shell.print_with_time("finalized: ZooKeeper is no longer written to, and can be shut down");
        Ok(())
    }
}
