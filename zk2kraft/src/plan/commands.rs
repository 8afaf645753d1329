//! The commands of a runbook, and the ports that they open.

use kafka_config::controller_config::keys;
use kafka_config::kraft_mode::PROTOCOL_MAP;
use kafka_config::{Properties, SecurityProtocol};
use metadata_core::foreign_text::ShellCommand;
use metadata_core::shell_command;

use super::{Choices, Known};

const CONTROLLER: &str = "CONTROLLER";

/// The controllers' ports: for each other, for brokers in ZooKeeper mode, and for brokers in KRaft mode. Those for the
/// listeners of clients follow the last one.
const QUORUM: u16 = 9090;
const ONE_RESTART: u16 = 9092;
const KRAFT: u16 = 9093;
const METRICS: u16 = 9404;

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

    /// What the operator has chosen for the controllers' own listener, or else TLS and a login if the brokers have them.
    fn own_protocol(&self) -> SecurityProtocol {
        self.written(CONTROLLER).unwrap_or(SecurityProtocol {
            tls: self.has_tls(),
            sasl: !self.with_mtls.is_empty() || self.listeners.values().any(|it| it.sasl),
        })
    }

    /// The settings that place controller `id` in this cluster.
    pub(super) fn placement(&self, id: i32, host: &str) -> Properties {
        let Choices { controllers, zookeeper, metadata_version, .. } = &self.choices;
        let at =
            |port| controllers.iter().map(|(id, host)| format!("{id}@{host}:{port}")).collect::<Vec<_>>().join(",");
        let between = self.inter_broker_listener.as_deref().unwrap_or(SecurityProtocol::PLAINTEXT.name());
        let mut file = Properties::new()
            .with(keys::PROCESS_ROLES, "controller")
            .with(keys::NODE_ID, id)
            .with(keys::LOG_DIRS, format!("/var/lib/zk2kraft/{id}"))
            .with(keys::LISTENERS, format!("{CONTROLLER}://{host}:{KRAFT}"))
            .with(keys::VOTERS, at(KRAFT))
            .with(keys::INTER_BROKER_LISTENER, between)
            .with(keys::PEER_VOTERS, at(QUORUM))
            .with(keys::METRICS_LISTENER, format!("{host}:{METRICS}"));
        let mut protocols = vec![format!("{CONTROLLER}:{}", self.own_protocol())];
        let own_relay = Some((between, ONE_RESTART)).filter(|_| !self.choices.migration_mode);
        for (name, port) in
            own_relay.into_iter().chain(self.client_listeners().map(|(name, port)| (name.as_str(), port)))
        {
            file.set(&keys::relay(name), at(port));
            protocols.extend(self.listeners.get(name).map(|protocol| format!("{name}:{protocol}")));
        }
        file.set(PROTOCOL_MAP, protocols.join(","));
        zookeeper.iter().for_each(|connect| file.set("zookeeper.connect", connect));
        metadata_version.iter().for_each(|version| file.set(keys::METADATA_VERSION, version));
        if self.choices.has_hidden_settings {
            file.set(keys::BROKER_FILE, "/etc/zk2kraft/copy-of-a-brokers-server.properties");
        }
        if self.has_tls() {
            for (store, location) in [("keystore", "controller.pem"), ("truststore", "ca.pem")] {
                file.set(&format!("ssl.{store}.type"), "PEM");
                file.set(&format!("ssl.{store}.location"), format!("/etc/kafka/{location}"));
            }
        }
        // The log that controllers send each other has the credentials of the cluster's users. It has its own authority,
        // so that no certificate of a broker or a client counts there.
        if self.is_secured() {
            file.set(keys::PEER_KEYSTORE, "/etc/zk2kraft/quorum.pem");
            file.set(keys::PEER_TRUSTSTORE, "/etc/zk2kraft/quorum-ca.pem");
        }
        file
    }

    /// The line that the operator's file needs, if its map of protocols would replace the one of [`Self::placement`] with a wrong one.
    pub(super) fn lacking_in_file(&self) -> Option<String> {
        let (written, needed) = (self.choices.protocol_map.as_deref()?, self.placement(0, ""));
        let needed = needed.get(PROTOCOL_MAP)?;
        let in_map =
            |map, name| SecurityProtocol::in_map(Some(map), name).ok().flatten().unwrap_or(SecurityProtocol::PLAINTEXT);
        let mut names = needed.split(',').filter_map(|entry| Some(entry.split_once(':')?.0));
        names
            .any(|name| in_map(written, name) != in_map(needed, name))
            .then(|| format!("the file of `--zookeeper-config` has `{PROTOCOL_MAP}={needed}`"))
    }

    /// For each controller, the commands that write its file and start it. The operator's own lines come last, so that they count.
    pub(super) fn start_controllers(&self) -> Vec<ShellCommand> {
        let commands = |(id, host): &(i32, String)| {
            let path = format!("/etc/zk2kraft/{id}.properties");
            let lines: ShellCommand =
                self.placement(*id, host).text().lines().map(|line| shell_command!(" {}", line)).collect();
            let client = self
                .choices
                .client_file
                .iter()
                .map(|file| shell_command!("sed 's/^[a-z]/zk2kraft.client.&/' {} >> {}", file, path));
            let shared = self.choices.file.iter().map(|file| shell_command!("(echo; cat {}) >> {}", file, path));
            [shell_command!("(umask 077; printf '%s\\n'{} > {})", lines, path)]
                .into_iter()
                .chain(client)
                .chain(shared)
                .chain([shell_command!("zk2kraft controller {}", path)])
                .collect::<Vec<_>>()
        };
        self.choices.controllers.iter().flat_map(commands).collect()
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
