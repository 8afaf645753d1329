//! In place of the service `zk2kraft-forwarding-ID`, which `migrate` installs only on a machine with systemd.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Stdio;

use deployment::forwarding::{AgentOrder, write_watcher};
use diagnostics::Failure;
use local_process::ChildProcess;
use metadata_core::id::NodeId;

use crate::{REACTION_MAX, TestBroker, TestCluster, failed, holds_within};

/// That service's own script. Until it is dropped, it gives its order to each process of one broker in ZooKeeper mode.
pub struct AgentWatcher {
    log: PathBuf,
    _process: ChildProcess,
}

impl AgentWatcher {
    fn start(broker: &TestBroker, order: &AgentOrder) -> Result<Self, Failure> {
        let config = broker.zookeeper_mode_file();
        let script = config.with_extension("watcher.sh");
        let log = config.with_extension("watcher.log");
        let text = write_watcher(NodeId(broker.id), "", &config.display().to_string(), order);
        fs::write(&script, text).map_err(Failure::unwritten(&script))?;
        let answers = File::create(&log).map_err(Failure::unwritten(&log))?;
        let process = ChildProcess::spawn("sh", &[script.display().to_string()], |command| {
            command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(answers);
        });
        Ok(Self { log, _process: process.map_err(failed("the agent's watcher does not start"))? })
    }

    async fn wait_until_obeyed(&self) -> Result<(), Failure> {
        let read = || fs::read_to_string(&self.log).unwrap_or_default();
        if holds_within(REACTION_MAX, async || read().lines().any(|line| line.ends_with(": ok"))).await {
            Ok(())
        } else {
            Err(Failure::failed("the forwarding agent has not obeyed its watcher").why(read()))
        }
    }
}

impl TestCluster<'_> {
    /// Starts a watcher for each broker, and waits until the agents in the running processes have obeyed the order.
    pub async fn start_watchers(&self, order: &AgentOrder) -> Result<Vec<AgentWatcher>, Failure> {
        let mut watchers = Vec::new();
        for broker in &self.brokers {
            watchers.push(AgentWatcher::start(broker, order)?);
        }
        for watcher in &watchers {
            watcher.wait_until_obeyed().await?;
        }
        Ok(watchers)
    }
}
