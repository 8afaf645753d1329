//! The agent that is attached to running brokers in ZooKeeper mode (`docs/guides/forwarding-agent.md`). With it they
//! forward their clients' changes to the controllers, and hide the controllers from clients.
//!
//! This program embeds the jar, which `build-jar.sh` rebuilds. `attach.sh` gives it orders.

mod answers;
mod census;
mod census_answer;
#[cfg(test)]
mod container_tests;

use std::collections::BTreeSet;

use diagnostics::Failure;
use kafka_config::Properties;
use metadata_core::foreign_text::{ShellCommand, excerpt};
use metadata_core::id::NodeId;
use metadata_core::shell_command;

pub use self::census::take_census;
use crate::machine::{ShellScript, encode};
use crate::setup::BrokerMachine;

/// The content of the jar.
pub const FORWARDING_JAR: &[u8] = include_bytes!("../../forwarding/forwarding.jar");

const FUNCTIONS: &str = concat!(include_str!("../machine/process.sh"), include_str!("attach.sh"));

/// The first line of the agent's answer if it has obeyed.
const OBEYED: &str = "ok";

/// An order to the agent. Each can be repeated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AgentOrder {
    /// Forward whenever one of these controllers is the broker's controller. While none is, clients notice nothing.
    Forward(BTreeSet<NodeId>),
    /// Stop forwarding, and go on with the list of clients if one was begun.
    StopForwarding,
    /// Begin to remember the broker's clients unless that has begun, and list them.
    ListClients,
    /// Stop both, and give Kafka's classes their former code back.
    Stop,
}

impl AgentOrder {
    fn to_text(&self, broker: NodeId) -> String {
        let order = Properties::new().with("broker", broker);
        let order = match self {
            Self::Forward(ids) => {
                order.with("controllers", Vec::from_iter(ids.iter().map(NodeId::to_string)).join(","))
            }
            Self::StopForwarding => order.with("controllers", ""),
            Self::ListClients => order.with("census", "on"),
            Self::Stop => order.with("controllers", "").with("census", ""),
        };
        order.text()
    }

    fn encode_with_jar(&self, broker: NodeId) -> [String; 2] {
        [encode(FORWARDING_JAR), encode(self.to_text(broker))]
    }
}

/// A script for the broker's user that never ends, and gives the order to each new process with the file `config`.
/// `java_home` is as in [`AgentHost`].
pub fn write_watcher(broker: NodeId, java_home: &str, config: &str, order: &AgentOrder) -> String {
    let [jar, text] = order.encode_with_jar(broker);
    let script = ShellScript::new(FUNCTIONS).with("java_home", java_home);
    script.then(shell_command!("keep_attached {} {} {}", config, jar, text)).text()
}

/// Why a broker can't have the agent, such as "its Java forbids that with -XX:+DisableAttachMechanism".
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct AgentRefusal(pub String);

/// The agent's lines after [`OBEYED`], or the refusal.
pub type AgentAnswer = Result<Vec<String>, AgentRefusal>;

fn parse_answer(text: &str) -> AgentAnswer {
    let mut lines = text.lines();
    match lines.next() {
        Some(OBEYED) => Ok(lines.map(str::to_owned).collect()),
        first => Err(AgentRefusal(excerpt(first.unwrap_or("it has not answered")).to_owned())),
    }
}

/// A running broker in ZooKeeper mode, as the agent is reached there.
pub struct AgentHost<'a> {
    /// The broker.
    pub found: &'a BrokerMachine,
    /// Its id.
    pub id: NodeId,
    /// Whether it has a container to itself.
    pub is_in_container: bool,
    /// A Java 16 or later for a machine without Perl. If it is empty, the broker's own is tried.
    pub java_home: &'a str,
}

impl AgentHost<'_> {
    /// Finds out whether the agent would work, without touching the broker's process.
    ///
    /// # Errors
    /// The machine can't be reached, or the broker does not run.
    pub async fn try_agent(&self) -> Result<AgentAnswer, Failure> {
        let call = shell_command!("try_forwarding {} | emit agent-answer", encode(FORWARDING_JAR));
        self.ask("see whether the broker could have the forwarding agent", call).await
    }

    /// Attaches the agent unless it is there, and gives it an order. A broker that has never had it is not touched for
    /// an order to stop.
    ///
    /// # Errors
    /// As [`Self::try_agent`]. The order may have arrived all the same.
    pub async fn order(&self, order: &AgentOrder) -> Result<AgentAnswer, Failure> {
        let [jar, text] = order.encode_with_jar(self.id);
        let call = match order {
            AgentOrder::Forward(_) | AgentOrder::ListClients => {
                shell_command!("order_agent {} {} | emit agent-answer", jar, text)
            }
            AgentOrder::StopForwarding | AgentOrder::Stop => {
                shell_command!(
                    "if may_have_agent; then order_agent {} {}; else echo ok; fi | emit agent-answer",
                    jar,
                    text
                )
            }
        };
        self.ask("give an order to the forwarding agent", call).await
    }

    async fn ask(&self, purpose: &str, call: ShellCommand) -> Result<AgentAnswer, Failure> {
        let mut script = ShellScript::new(FUNCTIONS).with("java_home", self.java_home);
        script = match &self.found.process {
            Some(process) if self.is_in_container => {
                // A container that has restarted since it was read gives the same id to another process.
                let confirmation =
                    shell_command!("[ \"$(read_start_time \"$pid\")\" = {} ] || pid=", process.start_time.to_string());
                script.with("has_one_tenant", "true").with("pid", process.pid.to_string()).then(confirmation)
            }
            _ => self.found.introduce_to(script),
        };
        let script = script.then(shell_command!("become_owner")).then(call);
        Ok(parse_answer(&self.found.machine.run(purpose, &script).await?.text("agent-answer")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_answer_that_begins_with_ok_is_obedience() {
        assert_eq!(parse_answer("ok\nsince\t1"), Ok(vec!["since\t1".to_owned()]));
        for text in ["", "okay", "its Java is OpenJ9, and not HotSpot\nok"] {
            assert!(parse_answer(text).is_err(), "{text}");
        }
    }
}
