//! The rollback: if a process dies during it, running `rollback` again completes it, and a migration with a new
//! directory works as if the first had never happened.

use std::os::unix::process::ExitStatusExt as _;

use crash_points::{CrashPoint, DIE_AT};
use data_directory::rollback_seal::RollbackSeal;
use diagnostics::Failure;
use serde_json::Value;
use testbed::subprocess::{RUN_MAX, end, run_for_output};
use tokio::process::Child;
use znodes::znode::path::{CONTROLLER, MIGRATION};

use super::life::{ClusterLife, LifeEnd, SIGKILL};
use crate::ChaosCluster;
use crate::end_state::EndState;

impl ClusterLife {
    /// Tells the running controller to roll back. Fails when the controller dies.
    pub(super) async fn roll_back_running(&mut self) -> Result<(), Failure> {
        let planned = self.cluster.roll_back(&["--dry-run"]).await?;
        self.epoch_before = planned.get("epoch_before").and_then(Value::as_i64);
        self.cluster.roll_back(&[]).await.map(drop)
    }

    /// The stage of a rollback, according to ZooKeeper and the directory.
    pub(super) async fn read_rollback_stage(&self) -> Result<String, Failure> {
        let planned = self.cluster.roll_back(&["--dry-run"]).await?;
        let stage = planned.get("start_state").and_then(Value::as_str).unwrap_or_default();
        let seal = match RollbackSeal::read(&self.cluster.data_dir)? {
            None => "open",
            Some(seal) if seal.is_done() => "sealed",
            Some(_) => "begun",
        };
        Ok(format!("{stage}, {seal}"))
    }

    /// The second run may die at the same moment. This time there is no controller, and only steps that are still to be
    /// done can be reached.
    pub(super) async fn die_again(&self, moment: CrashPoint) -> Result<(), Failure> {
        let mut command = self.cluster.build_command("controller rollback", &[])?;
        command.arg("--zookeeper-config").arg(&self.cluster.config).env(DIE_AT, moment.to_string());
        let (status, object) = run_for_output(command).await?;
        if status.success() || status.signal() == Some(SIGKILL) {
            return Ok(());
        }
        Err(Failure::failed("running `rollback` again failed").why(format!("{status}, {object}")))
    }

    /// Rolls back, or completes what killed processes have begun; then migrates with another directory.
    pub(super) async fn end_rolled_back(&mut self) -> Result<LifeEnd, Failure> {
        if self.died {
            self.cluster.roll_back(&[]).await?;
        } else {
            let mut controller = self.cluster.start_and_compare().await?;
            let rolled_back = self.roll_back_running().await;
            let ended = check_ended_by_itself(&mut controller).await;
            rolled_back.and(ended)?;
        }
        let again = self.cluster.roll_back(&[]).await?;
        let mut broken = self.failed_rollback(&again);
        let stage = self.read_rollback_stage().await?;
        if stage != "ROLLED_BACK, sealed" {
            broken.push(format!("the rollback has finished, but its stage is {stage}"));
        }
        broken.extend(self.check_refuses_to_migrate().await?);
        let end_state = EndState::read(&self.cluster.config, &self.cluster.data_dir).await?;
        let still_there = [MIGRATION, CONTROLLER].into_iter().filter(|path| end_state.has(path));
        broken.extend(still_there.map(|path| format!("{path} is still there after the rollback")));

        let second = ChaosCluster {
            config: self.cluster.config.clone(),
            data_dir: self.cluster.data_dir.with_extension("second"),
        };
        let (state, counts) = second.finish().await?;
        Ok(LifeEnd { state, counts, broken })
    }

    /// What is wrong with the report of a rollback that had nothing left to do.
    fn failed_rollback(&self, report: &Value) -> Vec<String> {
        let number = |field: &str| report.get(field).and_then(Value::as_i64);
        let mut broken = Vec::new();
        let says = |field: &str, value: Value| report.get(field) == Some(&value);
        if !(says("rolled_back", true.into())
            && says("wrote", false.into())
            && says("start_state", "ROLLED_BACK".into()))
        {
            broken.push(format!("`rollback` run once more still had something to do: {report}"));
        }
        match (self.epoch_before, number("epoch"), number("partition_epoch_max")) {
            (Some(before), Some(epoch), Some(highest)) if epoch > before && epoch >= highest => {}
            (before, epoch, highest) => broken.push(format!(
                "/controller_epoch is {epoch:?} after the rollback; it was {before:?}, and partitions have {highest:?}"
            )),
        }
        broken
    }
}

/// A controller must exit by itself once it has given the role back.
async fn check_ended_by_itself(controller: &mut Child) -> Result<(), Failure> {
    let status = match tokio::time::timeout(RUN_MAX, controller.wait()).await {
        Ok(status) => status.map_err(|error| Failure::failed("can't watch migrate").because(&error))?,
        Err(_) => {
            end(controller).await;
            return Err(Failure::failed("migrate keeps running after it has given the role back"));
        }
    };
    if status.success() {
        return Ok(());
    }
    Err(Failure::failed("migrate failed after a rollback").why(status.to_string()))
}
