//! The commands of a runbook, and the ports that they open.

use kafka_config::SecurityProtocol;
use kafka_config::kraft_mode::PROTOCOL_MAP;
use metadata_core::foreign_text::ShellCommand;
use metadata_core::shell_command;

use super::{Choices, Known};
use crate::cli::CONTROLLER;

/// The controllers' ports: for each other, for brokers in ZooKeeper mode, and for brokers in KRaft mode. Those for the
/// listeners of clients follow the last one.
const QUORUM: u16 = 9090;
const ONE_RESTART: u16 = 9092;
const KRAFT: u16 = 9093;
const METRICS: u16 = 9404;

/// The controllers' file, if the operator has named none.
const FILE: &str = "/etc/zk2kraft/kafka.properties";

/// Where the release is that brokers are restarted with.
pub(super) const RELEASE: &str = "/opt/kafka_2.13-4.4.0";

impl Known {
    /// A verb, with its own flags, that asks the controllers.
    pub(super) fn asking(&self, verb: &ShellCommand) -> ShellCommand {
        shell_command!("zk2kraft {}{}", verb, self.choices.controllers_flags)
    }

    /// A verb that checks ZooKeeper and the brokers.
    pub(super) fn checking(&self, verb: &str) -> ShellCommand {
        let mut command = shell_command!("zk2kraft {}{}", verb, self.cluster_flags());
        if self.choices.migration_mode {
            command += shell_command!(" --migration-mode");
        }
        command
    }

    /// The check that was made for this runbook.
    pub(super) fn preflight(&self) -> ShellCommand {
        let ids: Vec<_> = self.choices.controllers.iter().map(|(id, _)| id.to_string()).collect();
        shell_command!("{} --node-ids {}{}", self.checking("preflight"), ids.join(","), self.choices.files_flags)
    }

    fn cluster_flags(&self) -> ShellCommand {
        let Choices { zookeeper_flags, client_flag, version_flag, .. } = &self.choices;
        let between = self.inter_broker_listener.as_ref().filter(|name| *name != "PLAINTEXT");
        let between = between.map(|name| shell_command!(" --inter-broker-listener {}", name)).unwrap_or_default();
        shell_command!("{}{}{}{}", zookeeper_flags, client_flag, version_flag, between)
    }

    /// The listeners at which only clients are, each with the controllers' port for it. A controller can't pass a
    /// client's certificate on to a broker, so it has no port for listeners with mTLS.
    fn client_listeners(&self) -> impl Iterator<Item = (&String, u16)> {
        let between = self.inter_broker_listener.as_ref().filter(|_| !self.choices.migration_mode);
        let served = self.listeners.keys().filter(|name| !self.with_mtls.contains(*name));
        served.filter(move |name| between.is_some_and(|between| between != *name)).zip(KRAFT + 1..)
    }

    pub(super) fn is_secured(&self) -> bool {
        self.own_protocol().sasl || self.listeners.values().any(|protocol| protocol.sasl || protocol.tls)
    }

    fn has_tls(&self) -> bool {
        self.listeners.values().copied().chain(self.written(CONTROLLER)).any(|protocol| protocol.tls)
    }

    /// The protocol of a listener in the controllers' file, if it has one.
    fn written(&self, listener: &str) -> Option<SecurityProtocol> {
        SecurityProtocol::in_map(self.choices.protocol_map.as_deref(), listener).ok().flatten()
    }

    /// The controllers' own listener has TLS whenever they have a certificate.
    fn own_protocol(&self) -> SecurityProtocol {
        SecurityProtocol { tls: self.has_tls(), sasl: self.written(CONTROLLER).is_some_and(|it| it.sasl) }
    }

    /// What the controllers' file lacks, if [`Self::migrate`] would be refused with it.
    pub(super) fn lacking_in_file(&self) -> Option<String> {
        let between = self.inter_broker_listener.iter().filter(|_| !self.choices.migration_mode);
        let theirs = between.chain(self.client_listeners().map(|(name, _)| name));
        let theirs = theirs.filter_map(|name| Some((name.as_str(), *self.listeners.get(name)?)));
        let needed: Vec<_> = [(CONTROLLER, self.own_protocol())].into_iter().chain(theirs).collect();
        let is_wrong = |(name, protocol): &(&str, SecurityProtocol)| match self.written(name) {
            Some(written) => written != *protocol,
            None => *name != CONTROLLER && *protocol != SecurityProtocol::PLAINTEXT,
        };
        let map: Vec<_> = needed.iter().map(|(name, protocol)| format!("{name}:{protocol}")).collect();
        let file =
            if self.choices.has_file { "the file of `--zookeeper-config`".to_owned() } else { format!("`{FILE}`") };
        needed.iter().any(is_wrong).then(|| format!("{file} has `{PROTOCOL_MAP}={}`", map.join(",")))
    }

    /// The command of each controller.
    pub(super) fn migrate(&self) -> Vec<ShellCommand> {
        let controllers = &self.choices.controllers;
        let at =
            |port| controllers.iter().map(|(id, host)| format!("{id}@{host}:{port}")).collect::<Vec<_>>().join(",");
        let mut shared =
            shell_command!("{} --quorum-voters {} --broker-voters {}", self.cluster_flags(), at(QUORUM), at(KRAFT));
        if !self.choices.has_file && self.lacking_in_file().is_some() {
            shared += shell_command!(" --zookeeper-config {}", FILE);
        }
        if self.choices.has_hidden_settings {
            shared += shell_command!(" --broker-config /etc/kafka/copy-of-a-brokers-server.properties");
        }
        if !self.choices.migration_mode {
            shared += shell_command!(" --one-restart {}", at(ONE_RESTART));
        }
        for (name, port) in self.client_listeners() {
            shared += shell_command!(" --client-listener {}={}", name, at(port));
        }
        if self.has_tls() {
            shared += shell_command!(
                " --broker-listener-cert /etc/kafka/controller.pem --broker-listener-key /etc/kafka/controller.key \
                 --broker-listener-ca /etc/kafka/ca.pem"
            );
        }
        // The log that controllers send each other has the credentials of the cluster's users. It has its own authority,
        // so that no certificate of a broker or a client counts there.
        if self.is_secured() {
            shared += shell_command!(
                " --quorum-certificate /etc/zk2kraft/quorum.pem --quorum-key /etc/zk2kraft/quorum.key \
                 --quorum-authorities /etc/zk2kraft/quorum-ca.pem"
            );
        }
        // This verb first prints the settings that brokers need for the migration mode.
        let verb = if self.choices.migration_mode { "controller" } else { "migrate" };
        let command = |(id, host): &(i32, String)| {
            shell_command!(
                "zk2kraft {0} --data-dir /var/lib/zk2kraft/{1} --node-id {1} --broker-listener {2}:{3} \
                 --listen-metrics {2}:{4}{5}",
                verb,
                id,
                host,
                KRAFT,
                METRICS,
                shared
            )
        };
        controllers.iter().map(command).collect()
    }

    pub(super) fn roll(&self) -> ShellCommand {
        shell_command!(
            "{} --at-once {} --config 'ssh {{host}} sudo cat /etc/kafka/server.properties' --restart {}",
            self.asking(&shell_command!("roll")),
            self.choices.at_once.max(1),
            format!("ssh {{host}} sudo restart-in-kraft-mode {RELEASE}")
        )
    }

    /// What firewalls must allow.
    pub(super) fn ports(&self) -> String {
        let between = self.inter_broker_listener.as_deref().unwrap_or("the inter-broker listener");
        let mut ports = vec![format!("{QUORUM} for each other"), format!("{KRAFT} for each other and for brokers")];
        if !self.choices.migration_mode {
            ports.push(format!("{ONE_RESTART} for brokers and for clients of {between}"));
        }
        ports.extend(self.client_listeners().map(|(name, port)| format!("{port} for clients of {name}")));
        format!(
            "on the controllers {}, {METRICS} for Prometheus. They connect to ZooKeeper, and to every listener of the brokers",
            ports.join(", ")
        )
    }
}
