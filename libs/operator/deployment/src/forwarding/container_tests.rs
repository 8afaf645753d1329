//! Orders to a broker in a container. A shell stands in for the broker, and functions for the container's programs.

use std::fs;
use std::process::{Child, Command, Stdio};

use metadata_core::id::NodeId;
use tempfile::TempDir;

use super::{AgentHost, AgentOrder, AgentRefusal};
use crate::machine::RemoteMachine;
use crate::setup::{BrokerIdentity, BrokerMachine};

const READ_ONLY_TMP: &str = "mktemp() { return 1; }";
const NO_PERL: &str = "perl() { return 127; }";
const NO_MEMORY: &str =
    r#"cat() { if [ "${1:-}" = /sys/fs/cgroup/memory.max ]; then echo 1000; else command cat "$@"; fi; }"#;

/// Its process ends when this is dropped.
struct FakeContainer {
    process: Child,
    found: BrokerMachine,
    _folder: TempDir,
}

impl FakeContainer {
    async fn start(programs: &[&str]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let config = folder.path().join("server.properties").display().to_string();
        fs::write(&config, "broker.id=1\nzookeeper.connect=z\n").unwrap();
        let mut shell = Command::new("sh");
        shell.args(["-c", "read -r line", "kafka.Kafka", &config]);
        let process = shell.stdin(Stdio::piped()).spawn().unwrap();

        let functions = folder.path().join("functions.sh");
        let listing = format!("ps() {{ echo {} java kafka.Kafka {config}; }}", process.id());
        fs::write(&functions, format!("{listing}\n{}\n", programs.join("\n"))).unwrap();
        let machine = RemoteMachine::new(&format!("cat {} - |", functions.display()), "k-0").unwrap();
        let found = BrokerMachine::read(machine, BrokerIdentity::OnlyTenant, None).await.unwrap();
        Self { process, found, _folder: folder }
    }

    fn reach_agent(&self) -> AgentHost<'_> {
        AgentHost { found: &self.found, id: NodeId(1), is_in_container: true, java_home: "" }
    }
}

impl Drop for FakeContainer {
    fn drop(&mut self) {
        _ = self.process.kill();
        _ = self.process.wait();
    }
}

#[tokio::test]
async fn a_container_without_a_writable_tmp_or_room_for_a_second_java_gets_no_order() {
    for (programs, expected) in [(&[READ_ONLY_TMP][..], "can't write"), (&[NO_PERL, NO_MEMORY][..], "200 MiB")] {
        let container = FakeContainer::start(programs).await;
        let AgentRefusal(reason) = container.reach_agent().order(&AgentOrder::ListClients).await.unwrap().unwrap_err();
        assert!(reason.contains(expected), "{reason}");
    }
}

/// A run never repeats an order that was refused.
#[tokio::test]
async fn an_order_to_a_process_that_was_replaced_fails_and_is_not_refused() {
    let mut container = FakeContainer::start(&[READ_ONLY_TMP]).await;
    container.found.process.as_mut().unwrap().start_time += 1;
    let outcome = container.reach_agent().order(&AgentOrder::ListClients).await;
    assert!(outcome.is_err(), "{outcome:?}");
}
