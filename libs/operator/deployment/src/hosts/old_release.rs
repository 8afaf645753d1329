//! What a broker's machine needs beside releases before 3.5: the Java agent.

use checks::MachineFault;

use super::BrokerHost;
use crate::agent::find_refusal;
use crate::machine::ScriptOutput;
use crate::setup::FILE_NAME;

impl BrokerHost<'_> {
    /// Why the broker could not be started with the agent. `output` is from a script that has tried it.
    pub(super) fn check_agent(&self, output: &ScriptOutput) -> Option<MachineFault> {
        let why = match &self.file.brokers.agent {
            None => format!("{FILE_NAME} does not allow it, because it lacks brokers.agent"),
            Some(_) => find_refusal(output)?,
        };
        Some(MachineFault::NoAgent(why))
    }
}
