//! The commands of a runbook, and the ports that they open.

use std::path::Path;

use metadata_core::foreign_text::ShellCommand;
use metadata_core::shell_command;

use super::Known;
use crate::setup::{FIRST_PORT, Port};

/// Where the release is that brokers are restarted with, until the operator has named it.
const RELEASE: &str = "/opt/kafka_2.13-4.4.0";

impl Known {
    pub(super) fn release(&self) -> &str {
        self.choices.file.as_ref().map_or(RELEASE, |file| &file.brokers.release)
    }

    /// The data directory of a controller.
    pub(super) fn data_dir(&self, id: i32) -> String {
        format!(
            "{}/{id}",
            self.choices.file.as_ref().map_or("/var/lib/zk2kraft", |file| &file.controllers.data_directory)
        )
    }

    /// The file from which a controller is started.
    pub(super) fn controller_file(&self, id: i32) -> String {
        format!(
            "{}/{id}.properties",
            self.choices.file.as_ref().map_or("/etc/zk2kraft", |file| &file.controllers.directory)
        )
    }

    /// A verb, with its own flags, that asks the controllers.
    pub(super) fn asking(&self, verb: &ShellCommand) -> ShellCommand {
        shell_command!("zk2kraft {}{}", verb, self.choices.controllers_flags)
    }

    /// The check of the cluster. It needs `zk2kraft.toml` first, as all later commands do.
    pub(super) fn preflight(&self) -> Vec<ShellCommand> {
        let broker = self.addresses.values().find_map(|address| Some(address.rsplit_once(':')?.0)).unwrap_or("BROKER");
        let hosts: Vec<_> = self.choices.controllers.iter().map(|(_, host)| host.as_str()).collect();
        let mut init =
            shell_command!("zk2kraft init --broker {} --controllers {} --kafka {}", broker, hosts.join(","), RELEASE);
        if self.choices.migration_mode {
            init += shell_command!(" --migration-mode");
        }
        let check = shell_command!("zk2kraft preflight{}", self.choices.files_flags);
        Some(init).filter(|_| self.choices.file.is_none()).into_iter().chain([check]).collect()
    }

    /// It prints the commands for each machine.
    pub(super) fn render() -> ShellCommand {
        shell_command!("zk2kraft init --render {}", Path::new("machines"))
    }

    /// The listeners at which only clients are, and the controllers stand in. They can't pass a client's certificate on.
    fn client_listeners(&self) -> Vec<&String> {
        let between = self.inter_broker_listener.as_ref().filter(|_| !self.choices.migration_mode);
        let served: Vec<_> = match &self.choices.file {
            Some(file) => file.brokers.listeners.keys().collect(),
            None => self.listeners.keys().filter(|name| !self.with_mtls.contains(*name)).collect(),
        };
        served.into_iter().filter(|name| between.is_some_and(|between| between != *name)).collect()
    }

    pub(super) fn has_tls(&self) -> bool {
        self.listeners.values().any(|protocol| protocol.tls)
    }

    pub(super) fn roll(&self) -> ShellCommand {
        let file = self.choices.file.as_ref();
        let reach = file.map_or("ssh {host} sudo", |file| &file.reach);
        shell_command!(
            "{} --at-once {} --config {} --restart {}",
            self.asking(&shell_command!("roll")),
            self.choices.at_once.max(1),
            format!("{reach} cat {}", file.map_or("/etc/kafka/server.properties", |file| &file.brokers.config)),
            format!("{reach} restart-in-kraft-mode {}", self.release())
        )
    }

    /// What firewalls must allow.
    pub(super) fn ports(&self) -> String {
        let first = self.choices.file.as_ref().map_or(FIRST_PORT, |file| file.controllers.first_port);
        let port = |port: Port| first.saturating_add(port as u16);
        let between = self.inter_broker_listener.as_deref().unwrap_or("the inter-broker listener");
        let mut ports = vec![
            format!("{} for each other", port(Port::Peers)),
            format!("{} for each other and for brokers", port(Port::Own)),
        ];
        if !self.choices.migration_mode {
            ports.push(format!("{} for brokers and for clients of {between}", port(Port::InterBroker)));
        }
        ports.extend(
            self.client_listeners()
                .into_iter()
                .zip(port(Port::Clients)..)
                .map(|(name, port)| format!("{port} for clients of {name}")),
        );
        format!(
            "on the controllers {}, {} for Prometheus. They connect to ZooKeeper, and to every listener of the brokers",
            ports.join(", "),
            port(Port::Metrics)
        )
    }
}
