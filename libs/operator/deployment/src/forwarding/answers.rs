//! Turns the agent's answers into what `checks` and `rollout` need.

use std::collections::BTreeSet;

use diagnostics::{Failure, MissingFact};
use metadata_core::id::NodeId;
use metadata_core::shell_command;
use rollout::port::{AgentOutcome, AgentStop};

use super::{AgentHost, AgentOrder, AgentRefusal};
use crate::containers::begin_script;

impl AgentHost<'_> {
    /// The result of [`Self::try_agent`], as a fact for `check`.
    ///
    /// # Errors
    /// The agent would not work, or that could not be found out.
    pub async fn run_trial(&self) -> Result<(), MissingFact> {
        // The trial starts a second Java, for which the kernel might kill the broker.
        if self.is_in_container {
            let script = begin_script().then(shell_command!("has_spare_memory || emit no-memory </dev/null"));
            let measuring = self.found.machine.run("see whether a second Java fits into the container", &script);
            let output = measuring.await.map_err(MissingFact::new)?;
            if output.has("no-memory") {
                return Err(MissingFact::new("its container has less than 200 MiB to spare for a trial of it"));
            }
        }
        self.try_agent().await.map_err(MissingFact::new)?.map(drop).map_err(MissingFact::new)
    }

    pub(crate) async fn start_forwarding(&self, controllers: &BTreeSet<NodeId>) -> Result<AgentOutcome, Failure> {
        if !self.found.runs_on_zookeeper() {
            return Err(Failure::failed("it does not run in ZooKeeper mode")
                .next("wait until it has started, then run the same command again"));
        }
        match self.order(&AgentOrder::Forward(controllers.clone())).await? {
            Ok(_) => Ok(AgentOutcome::Obeyed),
            Err(AgentRefusal(reason)) => Ok(AgentOutcome::Refused(reason)),
        }
    }

    pub(crate) async fn switch_off(&self, extent: AgentStop) -> Result<(), Failure> {
        if !self.found.runs_on_zookeeper() {
            return Ok(());
        }
        let order = match extent {
            AgentStop::Forwarding => AgentOrder::StopForwarding,
            AgentStop::Everything => AgentOrder::Stop,
        };
        self.order(&order).await?.map(drop).map_err(|AgentRefusal(reason)| Failure::failed(reason))
    }
}
