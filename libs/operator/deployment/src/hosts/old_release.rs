//! What a broker's machine needs beside releases before 3.5: the Java agent.

use checks::MachineFault;

use metadata_core::foreign_text::ShellCommand;
use metadata_core::shell_command;

use super::BrokerHost;
use crate::agent::{SOURCES, find_reason};
use crate::machine::{ScriptOutput, encode};
use crate::setup::FILE_NAME;

/// The call that builds the agent in a temporary folder, and reports why if that fails.
pub(super) fn build_agent() -> ShellCommand {
    let [java, build] = SOURCES.map(|(_, text)| encode(text));
    shell_command!("build_agent {} {} \"$(encode_supplied_agent)\"", java, build)
}

impl BrokerHost<'_> {
    /// Why the broker could not be started with the agent, by the output of a script that has called [`build_agent`].
    pub(super) fn check_agent(&self, output: &ScriptOutput) -> Option<MachineFault> {
        let why = match &self.file.brokers.agent {
            None => format!("{FILE_NAME} does not allow it, because it lacks brokers.agent"),
            Some(_) if output.has("agent-built") => return None,
            Some(_) => find_reason(&output.text("agent-refused")),
        };
        Some(MachineFault::NoAgent(why))
    }
}
