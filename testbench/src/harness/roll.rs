//! `roll`, with the scenario in the place of the brokers' machines.

use std::path::PathBuf;

use controller::failure::Failure;

use super::cluster::TestCluster;
use super::operator::{CommandOutput, RunningCommand};
use super::wait::{STEP_MAX, wait_until};

/// A running `roll`. Its restart command saves the broker's new file, creates `broker-ID.requested`, and ends when that
/// is deleted.
pub(crate) struct RunningRoll<'a> {
    command: RunningCommand<'a>,
    /// That file for each broker, by id.
    requests: Vec<PathBuf>,
}

impl<'a> RunningRoll<'a> {
    /// Starts `roll` with these additional flags.
    pub(crate) fn start(cluster: &TestCluster<'a>, flags: &[&str]) -> Result<Self, Failure> {
        let files = format!("{}/broker-{{broker}}", cluster.run.folder.display());
        let config = format!("cat {files}.properties");
        let restart = format!(
            "cat > {files}.kraft.properties && touch {files}.requested && \
             while test -e {files}.requested; do sleep 0.1; done"
        );
        let within = STEP_MAX.as_secs().to_string();
        let usual = ["roll", "--config", &config, "--restart", &restart, "--within", &within];
        let requests = cluster.brokers.iter().map(|broker| broker.zookeeper_mode_file().with_extension("requested"));
        Ok(Self { command: cluster.operator.spawn(&[&usual, flags].concat())?, requests: requests.collect() })
    }

    /// The brokers whose restart command is running.
    pub(crate) fn requested(&self) -> Vec<usize> {
        (0..self.requests.len()).filter(|id| self.requests[*id].exists()).collect()
    }

    /// Waits until it asks for a restart, and returns the broker; `None` if it ends instead.
    pub(crate) async fn wait_for_request(&mut self) -> Result<Option<usize>, Failure> {
        let asks_or_ends = async || !self.requested().is_empty() || self.command.has_ended();
        wait_until("`roll` restarts a broker or ends", asks_or_ends).await?;
        Ok(self.requested().first().copied())
    }

    /// Lets the restart command of this broker end with success.
    pub(crate) fn confirm(&self, id: usize) -> Result<(), Failure> {
        std::fs::remove_file(&self.requests[id]).map_err(Failure::unwritten(&self.requests[id]))
    }

    /// Carries out every restart that it asks for, until it ends.
    pub(crate) async fn finish(mut self, cluster: &mut TestCluster<'_>) -> Result<CommandOutput, Failure> {
        while let Some(id) = self.wait_for_request().await? {
            cluster.run.step(format_args!("`roll` restarts broker {id} in KRaft mode"));
            if cluster.brokers[id].is_started() {
                cluster.brokers[id].stop().await?;
            }
            cluster.brokers[id].start_in_kraft_mode().await?;
            self.confirm(id)?;
        }
        self.command.finish().await
    }
}
