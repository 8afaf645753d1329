//! A missing firewall rule: one broker can't reach the controllers, while they can reach it.

use std::path::PathBuf;

use diagnostics::Failure;

use super::brokers::TestBroker;
use crate::ScenarioRun;

/// Blocks by name, which needs no privileges: only the controllers are called `localhost`, and the broker's Java gets a
/// hosts file in which that name has an address where nothing listens.
pub struct NameFirewall {
    hosts_file: PathBuf,
}

impl NameFirewall {
    /// Blocks this broker from its next start on.
    pub fn block(run: &ScenarioRun, broker: &mut TestBroker) -> Result<Self, Failure> {
        let firewall = Self { hosts_file: run.folder.join(format!("broker-{}.hosts", broker.id)) };
        broker.java.push(format!("-Djdk.net.hosts.file={}", firewall.hosts_file.display()));
        broker.java.push("-Dsun.net.inetaddr.ttl=0".to_owned());
        firewall.resolve_to("127.0.0.9").map(|()| firewall)
    }

    /// Lets the broker through, without a restart.
    pub fn open(&self) -> Result<(), Failure> {
        self.resolve_to("127.0.0.1")
    }

    fn resolve_to(&self, address: &str) -> Result<(), Failure> {
        std::fs::write(&self.hosts_file, format!("{address} localhost\n")).map_err(Failure::unwritten(&self.hosts_file))
    }
}
