//! `roll` as an operator runs it, with this program in the place of the brokers' machines.

use std::path::{Path, PathBuf};
use std::time::Duration;

use controller::failure::Failure;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use crate::kafka::Properties;
use crate::subprocess::{run_to_success, this_program};

/// How long `roll` may take until it asks for a restart. Other brokers must be back and in sync before it.
const ASKED_WITHIN: Duration = Duration::from_secs(300);

/// A `roll` that is running. Its commands exchange files with us: for broker 1 `1.zookeeper` has its present
/// configuration, `1.kraft` is the new one, and `1.started` says that the broker was started with it.
pub(super) struct DrivenRoll {
    folder: PathBuf,
    roll: JoinHandle<Result<(), Failure>>,
}

impl DrivenRoll {
    /// Begins to restart these brokers; each comes with its present configuration. Partitions with two replicas that must
    /// both be in sync don't block it, because no client writes to them.
    pub(super) fn begin(data_dir: &Path, folder: PathBuf, brokers: &[(i32, Properties)]) -> Result<Self, Failure> {
        let unwritten = |error| Failure::failed(format!("can't write to {}", folder.display())).because(&error);
        std::fs::create_dir_all(&folder).map_err(unwritten)?;
        for (id, config) in brokers {
            config.write(&folder.join(format!("{id}.zookeeper"))).map_err(unwritten)?;
        }
        let there = folder.display();
        let mut roll = this_program("roll")?;
        roll.arg("--data-dir").arg(data_dir).arg("--despite-partitions");
        roll.args(["--config", &format!("cat {there}/{{broker}}.zookeeper")]);
        let restart = format!(
            "cat > {there}/{{broker}}.new && mv {there}/{{broker}}.new {there}/{{broker}}.kraft && \
             until test -e {there}/{{broker}}.started; do sleep 0.1; done"
        );
        roll.args(["--restart", &restart]);
        let ids: Vec<_> = brokers.iter().map(|(id, _)| id.to_string()).collect();
        roll.args(["--brokers", &ids.join(",")]);
        let roll = tokio::spawn(async { run_to_success("roll", roll).await.map(drop) });
        Ok(Self { folder, roll })
    }

    /// Waits until it restarts this broker, and returns the new configuration.
    pub(super) async fn wait_for_request(&mut self, id: i32) -> Result<Properties, Failure> {
        let file = self.folder.join(format!("{id}.kraft"));
        let deadline = Instant::now() + ASKED_WITHIN;
        while !file.exists() {
            if self.roll.is_finished() {
                self.wait_for_result().await?;
                return Err(Failure::failed(format!("`roll` has ended, and did not restart broker {id}")));
            }
            if Instant::now() > deadline {
                return Err(Failure::failed(format!("`roll` did not restart broker {id} in time")));
            }
            sleep(Duration::from_millis(100)).await;
        }
        Ok(Properties::read(&file)?)
    }

    /// Tells it that the broker was started.
    pub(super) fn confirm_start(&self, id: i32) -> Result<(), Failure> {
        let file = self.folder.join(format!("{id}.started"));
        std::fs::write(&file, "").map_err(Failure::unwritten(&file))
    }

    /// Waits until every broker is back and everything is in sync.
    pub(super) async fn finish(mut self) -> Result<(), Failure> {
        self.wait_for_result().await
    }

    async fn wait_for_result(&mut self) -> Result<(), Failure> {
        let ended = (&mut self.roll).await;
        ended.map_err(|error| Failure::failed("`roll` was not waited for").because(&error))?
    }
}
