//! The Java agent for brokers in KRaft mode beside releases before 3.5 (`docs/guides/old-releases.md`).
//!
//! This program embeds the jar, because most images of Kafka have no compiler. `build-jar.sh` rebuilds it.

use metadata_core::foreign_text::ShellCommand;
use metadata_core::shell_command;

use crate::machine::{ScriptOutput, encode};

/// The content of the jar.
pub const AGENT_JAR: &[u8] = include_bytes!("../agent/agent.jar");

/// The jar's file name on a broker's machine or in its pod.
pub(crate) const JAR: &str = "agent.jar";

/// The shell call that checks whether the new release starts with the agent.
pub(crate) fn try_agent() -> ShellCommand {
    shell_command!("try_agent {}", encode(AGENT_JAR))
}

/// Why the release does not start with the agent; `None` if it does. `output` is from a script that has called
/// [`try_agent`].
pub(crate) fn find_refusal(output: &ScriptOutput) -> Option<String> {
    if output.has("agent-works") {
        return None;
    }
    let refusal = output.text("agent-refused");
    let line = refusal.lines().find(|line| line.contains("agent stops")).or(refusal.lines().last());
    Some(line.unwrap_or("it printed nothing").trim().to_owned())
}
