//! A packet filter of the kernel that lets the scenario's clients reach only some ports, and notes which others they try.

use std::collections::BTreeSet;
use std::process::Stdio;

use cluster::{REACTION_MAX, ScenarioRun, holds_within};
use diagnostics::Failure;
use serde_json::Value;
use tokio::io::AsyncWriteExt as _;
use tokio::process::{Child, Command};

/// Far above the ids of accounts. The id of this process is added, so that two runs don't share a filter.
const FIRST_GROUP: u32 = 1 << 30;

/// It applies only to the processes from [`Self::enclose`], which it knows by a group of their own.
pub(super) struct ClientFirewall {
    group: u32,
    table: String,
    /// The table has the flag `owner`, so the kernel deletes it when this process ends. That happens at the latest when
    /// its input is closed, even if the scenario is killed.
    _owner: Child,
}

fn unavailable(why: impl ToString) -> Failure {
    let failure = Failure::failed("the clients can't be put behind a firewall").why(why.to_string());
    failure.next("run this as root, on Linux 5.13 or later, with nftables (on Debian: apt-get install nftables)")
}

impl ClientFirewall {
    /// Closes every TCP port but these.
    pub(super) async fn raise(run: &ScenarioRun, open: &[u16]) -> Result<Self, Failure> {
        let group = FIRST_GROUP + std::process::id();
        let table = format!("unnoticed_{group}");
        let open = Vec::from_iter(open.iter().map(u16::to_string)).join(", ");
        let rules = format!(
            "add table inet {table} {{ flags owner; set refused {{ type inet_service; flags dynamic; }}; \
             chain clients {{ type filter hook output priority 0; \
             meta skgid {group} tcp dport != {{ {open} }} add @refused {{ tcp dport }} reject with tcp reset; }}; }}\n"
        );
        let mut nft = Command::new("nft");
        // It keeps a history of its input in the home folder.
        nft.arg("--interactive").env("HOME", &run.folder);
        let mut owner =
            nft.stdin(Stdio::piped()).stdout(Stdio::null()).kill_on_drop(true).spawn().map_err(unavailable)?;
        let input = owner.stdin.as_mut().ok_or_else(|| unavailable("nft takes no input"))?;
        input.write_all(rules.as_bytes()).await.map_err(unavailable)?;

        let firewall = Self { group, table, _owner: owner };
        holds_within(REACTION_MAX, async || firewall.list_refused_ports(run).is_ok()).await;
        firewall.list_refused_ports(run).map_err(unavailable)?;
        Ok(firewall)
    }

    /// Puts the process of this command behind it.
    pub(super) fn enclose(&self, command: &mut Command) {
        command.gid(self.group);
    }

    /// The closed ports that the clients have tried so far.
    pub(super) fn list_refused_ports(&self, run: &ScenarioRun) -> Result<BTreeSet<u64>, Failure> {
        let printed = run.run_shell(&format!("nft --json list set inet {} refused", self.table))?;
        let listing: Value = serde_json::from_str(&printed).map_err(Failure::from_error)?;
        let ports = listing["nftables"][1]["set"]["elem"].as_array().into_iter().flatten();
        ports.map(|port| port.as_u64().ok_or_else(|| Failure::failed(format!("nft lists {port} as a port")))).collect()
    }
}
