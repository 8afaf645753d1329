//! The format of `zk2kraft.toml`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use control_protocol::ProgramBuild;
use diagnostics::{AcceptedFindings, Failure};
use kafka_config::controller_config::keys;
use kafka_config::kraft_mode::TargetRelease;
use kafka_config::{ConfigError, Properties, SecurityProtocol};
use metadata_core::id::NodeId;
use metadata_core::message_code::MessageCode;
use rollout::record::GivenAcceptance;
use serde::{Deserialize, Serialize};
use toml::Value;

use super::SECRETS;
use super::addresses::ListenerAddresses;
use super::required_build::render_build_line;
use crate::machine::is_shell_safe;

/// The default start of a controller's port range.
pub const FIRST_PORT: u16 = 9090;
/// The default place of the controllers' files.
pub(super) const DIRECTORY: &str = "/etc/kafka-controller";
/// The default place of zk2kraft on the controllers' machines.
const INSTALLED_PROGRAM: &str = "/usr/local/libexec/zk2kraft";

/// The default folder for each broker's new files. It is not named after zk2kraft, because the files stay after the
/// migration.
pub const BROKER_DIRECTORY: &str = "/etc/kafka-broker-{id}";

/// The content of `zk2kraft.toml`.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MigrationFile {
    /// The cluster's id.
    pub cluster: String,
    /// What people call the cluster.
    pub name: Option<String>,
    /// The oldest build that may use this folder. Release 0.1.0 has not written it.
    pub build: Option<ProgramBuild>,
    /// The controllers' `zookeeper.connect`.
    pub zookeeper: String,
    /// What runs a command as root on the machine `{host}`.
    pub reach: String,
    /// Whether only the operator changes the machines. Then `reach` is used to read them, and to talk to the controllers.
    #[serde(default)]
    pub restarts_by_operator: bool,
    /// The findings that the operator accepts: those in the file, and those of `--accept`.
    #[serde(default)]
    pub accept: AcceptedFindings,
    /// Where each of those comes from, and its reason.
    #[serde(skip)]
    pub acceptances: Vec<GivenAcceptance>,
    /// The table `[controllers]`.
    pub controllers: ControllersSection,
    /// The table `[brokers]`.
    pub brokers: BrokersSection,
    /// The table `[commands]`.
    #[serde(default)]
    pub commands: CommandsSection,
    /// The table `[statefulset]`, if the brokers run in pods. The controllers then get pods too.
    pub statefulset: Option<StatefulSetSection>,
    /// More lines for each controller's file.
    #[serde(default)]
    pub settings: BTreeMap<String, Value>,
}

/// Where the controllers run, and how they are reached.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ControllersSection {
    /// Their machines, in the order of their ids.
    pub hosts: Vec<String>,
    /// The id of the first one. The others count up from it.
    pub first_id: u16,
    /// The lowest of their ports; [`ControllerPort`] has the order.
    pub first_port: u16,
    /// The host that they bind, if it differs from their name in `hosts`.
    pub listen_host: Option<String>,
    /// By the name in `hosts`, the address that a controller binds and gives to brokers and clients in place of it.
    #[serde(default)]
    pub ip_addresses: BTreeMap<String, Ipv4Addr>,
    /// The exceptions to their hosts and ports, by the name of the listener.
    #[serde(default)]
    pub addresses: BTreeMap<String, ListenerAddresses>,
    /// The name of their own listener, which brokers must have for it too.
    pub listener: String,
    /// Its protocol.
    pub(crate) protocol: String,
    /// Where their files are.
    pub directory: String,
    /// The parent of their data directories.
    pub data_directory: String,
    /// Where this program is on their machines.
    pub program: String,
    /// The user as which they run, and Kafka's controllers after them.
    pub user: String,
    /// The SHA-256 of the jar and the rules of the brokers' exporter. Without it Kafka's controllers get no exporter.
    pub(crate) exporter: Option<String>,
    /// Options for Java that Kafka's controllers get, such as those for a JMX port. `{host}` stands for each one's machine.
    #[serde(default)]
    pub add_options: Vec<String>,
}

/// The StatefulSet of the brokers.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StatefulSetSection {
    /// The context of `kubectl`; empty for the current one.
    pub(crate) context: String,
    pub(crate) namespace: String,
    pub(crate) name: String,
    /// The name of the broker's container in each pod.
    pub(crate) container: String,
    /// The image that brokers and controllers will run.
    pub image: String,
    /// The size of each controller's volume.
    pub storage: String,
    pub(crate) storage_class: Option<String>,
    /// A command that prints the operator's manifests.
    pub(crate) source: Option<String>,
    /// What a test runs in place of `kubectl`.
    #[serde(skip)]
    pub(crate) stand_in: Option<String>,
}

/// The operator's commands in place of systemd. Each runs on the server's machine, and does nothing if the server is in
/// that state already.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CommandsSection {
    /// Stops a broker.
    pub stop_broker: Option<String>,
    /// Starts a broker with the new release.
    pub start_broker: Option<String>,
    /// Starts a broker with the release that it had before.
    pub start_old_broker: Option<String>,
    /// Starts one of our controllers.
    pub start_controller: Option<String>,
    /// Stops one of our controllers.
    pub stop_controller: Option<String>,
    /// Starts Kafka's controller after the hand-over.
    pub start_kafka_controller: Option<String>,
}

impl CommandsSection {
    /// Each command that is given, with its key.
    pub(super) fn list(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let all = [
            ("stop_broker", &self.stop_broker),
            ("start_broker", &self.start_broker),
            ("start_old_broker", &self.start_old_broker),
            ("start_controller", &self.start_controller),
            ("stop_controller", &self.stop_controller),
            ("start_kafka_controller", &self.start_kafka_controller),
        ];
        all.into_iter().filter_map(|(key, command)| Some((key, command.as_deref()?)))
    }

    /// Whether brokers without a service get a launch from us.
    pub(crate) fn uses_launcher(&self) -> bool {
        self.start_broker.as_ref().is_some_and(|command| command.contains("{launcher}"))
    }
}

/// Where the brokers run, and which release they will get.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BrokersSection {
    /// The path of each broker's file, in which `{id}` stands for its id.
    pub config: String,
    /// The name of their systemd service, which may contain `{id}` too.
    pub service: Option<String>,
    /// The user as which they run. A process of any other user does not count as a broker. The default is the user as
    /// which `reach` runs commands.
    pub user: Option<String>,
    /// The exceptions to `user`, by id.
    #[serde(default)]
    pub users: BTreeMap<i32, String>,
    /// The exceptions to `config`, by id.
    #[serde(default)]
    pub configs: BTreeMap<i32, String>,
    /// The exceptions to `service`. A broker without a service has an empty name here, and gets the commands.
    #[serde(default)]
    pub services: BTreeMap<i32, String>,
    /// The folder for each one's new files, with `{id}` in it.
    pub directory: String,
    /// The folder of the Java for the new release, on all machines. Without it, a Java is searched for on each machine.
    pub java: Option<String>,
    /// Options for Java that they get with the new release.
    #[serde(default)]
    pub add_options: Vec<String>,
    /// The prefixes of the Java options that they lose with the new release.
    #[serde(default)]
    pub drop_options: Vec<String>,
    /// Each one's machine, by id. No other machine is ever reached for a broker.
    pub hosts: BTreeMap<i32, String>,
    /// The folder of the release that they will run.
    pub release: String,
    /// The folder for the Java agent on their machines. Without it they never get the agent.
    pub agent: Option<String>,
    /// Whether the forwarding agent must never be attached to them. Their clients are then sent to the relays.
    #[serde(default)]
    pub forbid_agent: bool,
    /// Whether they get migration settings first. Then the controllers have no relays.
    #[serde(default)]
    pub migration_mode: bool,
    /// The name of the listener at which brokers reach each other.
    pub inter_broker_listener: String,
    /// The listeners that the controllers stand in for, with their protocols.
    pub listeners: BTreeMap<String, String>,
}

/// A controller's ports, in the order in which they count up from `first_port`.
#[derive(Debug, Clone, Copy)]
pub enum ControllerPort {
    /// For the other controllers.
    Peers,
    /// For Prometheus and health checks.
    Metrics,
    /// For brokers in ZooKeeper mode.
    InterBroker,
    /// The controllers' own listener, for brokers in KRaft mode.
    Own,
    /// The first of the ports for clients, one for each of their listeners.
    Clients,
}

impl BrokersSection {
    /// The path of the operator's file.
    pub(crate) fn config_of(&self, id: NodeId) -> String {
        self.configs.get(&id.0).unwrap_or(&self.config).replace("{id}", &id.to_string())
    }

    /// The user as which it runs; empty for the one who runs our scripts.
    pub fn user_of(&self, id: NodeId) -> &str {
        self.users.get(&id.0).or(self.user.as_ref()).map_or("", String::as_str)
    }

    /// The name of its service, with `.service`.
    pub fn service_of(&self, id: NodeId) -> Option<String> {
        let name = self.services.get(&id.0).or(self.service.as_ref()).filter(|name| !name.is_empty())?;
        Some(format!("{}.service", name.trim_end_matches(".service").replace("{id}", &id.to_string())))
    }

    /// The folder for this broker's new files, on its machine.
    pub fn directory_of(&self, id: NodeId) -> String {
        self.directory.replace("{id}", &id.to_string())
    }

    pub(crate) fn kraft_config_of(&self, id: NodeId) -> String {
        format!("{}/{}", self.directory_of(id), launch::CONFIG_FILE)
    }

    /// Validates the settings for the brokers' new launch. Files in `directory` are replaced and deleted, so it must
    /// not be shared between brokers, nor contain the operator's file.
    fn validate_launch(&self, commands: &CommandsSection) -> Result<(), ConfigError> {
        let contains_operators_file =
            |id: &i32| self.config_of(NodeId(*id)).starts_with(&(self.directory_of(NodeId(*id)) + "/"));
        if !self.directory.ends_with("{id}") || self.hosts.keys().any(contains_operators_file) {
            return Err(ConfigError::new("brokers.directory: name a new folder whose name ends with {id}"));
        }

        let mut options = self.add_options.iter().chain(&self.drop_options);
        if options.any(|option| option.len() < 2 || option.contains(char::is_whitespace)) {
            return Err(ConfigError::new(
                "brokers.add_options and brokers.drop_options: write each option as one word",
            ));
        }

        if !commands.uses_launcher()
            && commands.start_broker.as_ref().is_some_and(|command| !command.contains("{config}"))
        {
            return Err(ConfigError::new(
                "commands.start_broker: it must contain {launcher}, as in docs/guides/machines.md, or {config}",
            ));
        }
        Ok(())
    }

    /// The folder of one broker's agent, because brokers may share a machine.
    pub(crate) fn agent_of(&self, id: NodeId) -> Option<String> {
        self.agent.as_ref().map(|folder| format!("{folder}/{id}"))
    }

    /// Whether they get the forwarding agent before the takeover.
    pub fn uses_forwarding_agent(&self) -> bool {
        !self.forbid_agent && !self.migration_mode
    }

    /// The machine of this broker, if the file has it.
    pub fn host_of(&self, id: NodeId) -> Option<&str> {
        self.hosts.get(&id.0).map(String::as_str)
    }
}

impl ControllersSection {
    /// The usual places, and ids from `first_id` on.
    pub fn with_defaults(
        hosts: Vec<String>,
        first_id: u16,
        first_port: u16,
        listener: &str,
        protocol: SecurityProtocol,
    ) -> Self {
        Self {
            hosts,
            first_id,
            first_port,
            listen_host: None,
            ip_addresses: BTreeMap::new(),
            addresses: BTreeMap::new(),
            listener: listener.to_owned(),
            protocol: protocol.to_string(),
            // Kafka's controllers stay in these places, so they are not named after us.
            directory: DIRECTORY.to_owned(),
            data_directory: "/var/lib/kafka-controller".to_owned(),
            program: INSTALLED_PROGRAM.to_owned(),
            user: "kafka-controller".to_owned(),
            exporter: None,
            add_options: Vec::new(),
        }
    }

    /// Each controller's id and host.
    pub fn members(&self) -> impl Iterator<Item = (NodeId, &str)> {
        (i32::from(self.first_id)..).map(NodeId).zip(self.hosts.iter().map(String::as_str))
    }

    /// Sets the protocol of their own listener.
    pub fn set_protocol(&mut self, protocol: SecurityProtocol) {
        self.protocol = protocol.to_string();
    }

    /// The added options of Kafka's controller on this machine.
    pub(crate) fn options_for(&self, host: &str) -> Vec<String> {
        self.add_options.iter().map(|option| option.replace("{host}", host)).collect()
    }

    pub(crate) fn data_dir(&self, id: NodeId) -> String {
        format!("{}/{id}", self.data_directory)
    }

    /// The file from which our controller is started.
    pub(crate) fn own_file(&self, id: NodeId) -> String {
        format!("{}/zk2kraft-{id}.properties", self.directory)
    }

    /// The file from which Kafka's controller is started.
    pub fn kafka_file(&self, id: NodeId) -> String {
        format!("{}/controller-{id}.properties", self.directory)
    }

    pub(crate) fn port(&self, port: ControllerPort) -> u16 {
        self.first_port.saturating_add(port as u16)
    }
}

/// The values of `{id}`, `{config}`, `{release}`, `{program}` and `{user}` in a command or a service.
pub(crate) struct CommandPlaceholders<'a> {
    pub(crate) file: &'a MigrationFile,
    pub(crate) id: NodeId,
    /// The path of the server's file.
    pub(crate) config: &'a str,
}

impl CommandPlaceholders<'_> {
    /// Replaces the placeholders in `text`. No value is quoted, because all have been validated as safe for a shell.
    pub(crate) fn substitute(&self, text: &str) -> String {
        let Self { file: MigrationFile { controllers, brokers, .. }, id, config } = self;
        let values = [
            ("{config}", *config),
            ("{release}", &brokers.release),
            ("{program}", &controllers.program),
            ("{user}", &controllers.user),
        ];
        values.iter().fold(text.replace("{id}", &id.to_string()), |text, (name, value)| text.replace(name, value))
    }
}

impl MigrationFile {
    /// What the plan and the report call the cluster; `None` if only its id is known.
    pub fn name_cluster(&self) -> Option<String> {
        let of_pods = self.statefulset.as_ref().map(|section| format!("{}/{}", section.namespace, section.name));
        self.name.clone().or(of_pods)
    }

    /// Reads the text of a file.
    ///
    /// # Errors
    /// The line or the key, and what is wrong there.
    pub(crate) fn parse(text: &str) -> Result<Self, ConfigError> {
        let file = toml::from_str(text)
            .and_then(|file| Ok(Self { acceptances: super::reasons::list_given_acceptances(text)?, ..file }))
            .map_err(|error| {
                let line = match error.span() {
                    Some(span) => text[..span.start].matches('\n').count() + 1,
                    None => 0,
                };
                format!("line {line}: {}", error.message())
            })
            .map_err(ConfigError::new)?;
        file.validate().map(|()| file)
    }

    /// Refuses values that can't work. The error names the key of the first one.
    pub fn validate(&self) -> Result<(), ConfigError> {
        self.validate_controllers()?;
        self.validate_paths()?;
        self.validate_names()?;
        self.validate_commands()?;
        self.validate_listeners()?;
        if self.restarts_by_operator && self.statefulset.is_some() {
            return Err(ConfigError::new("restarts_by_operator: it is for machines, and these brokers are in pods"));
        }
        self.validate_addresses()?;
        self.brokers.validate_launch(&self.commands)?;
        self.validate_settings()
    }

    fn validate_controllers(&self) -> Result<(), ConfigError> {
        let controllers = &self.controllers;
        let hosts = &controllers.hosts;
        if let Some(invalid) = hosts.iter().find(|host| !is_shell_safe(host, "._-")) {
            return Err(ConfigError::new(format!(
                "controllers.hosts: {invalid:?} is not a host name or an IPv4 address"
            )));
        }
        if hosts.len().is_multiple_of(2) || hosts.iter().collect::<BTreeSet<_>>().len() < hosts.len() {
            return Err(ConfigError::new("controllers.hosts: name an odd number of different machines, usually three"));
        }

        let is_plain_option =
            |option: &String| option.starts_with('-') && is_shell_safe(option.trim_start_matches('-'), "/._-+@=:,");
        if !controllers.options_for("host").iter().all(is_plain_option) {
            return Err(ConfigError::new(
                "controllers.add_options: write each option as one word of letters, digits and /._-+@=:,",
            ));
        }
        Ok(())
    }

    fn validate_paths(&self) -> Result<(), ConfigError> {
        let Self { controllers, brokers, .. } = self;
        let paths = [
            ("controllers.directory", &controllers.directory),
            ("controllers.data_directory", &controllers.data_directory),
            ("controllers.program", &controllers.program),
            ("brokers.config", &brokers.config.replace("{id}", "0")),
            ("brokers.release", &brokers.release),
            ("brokers.directory", &brokers.directory.replace("{id}", "0")),
        ];
        let paths = paths.into_iter().chain(brokers.configs.values().map(|path| ("brokers.configs", path)));
        let optional = [("brokers.java", &brokers.java), ("brokers.agent", &brokers.agent)];
        let mut paths = paths.chain(optional.into_iter().filter_map(|(key, path)| Some((key, path.as_ref()?))));
        if let Some((key, _)) = paths.find(|(_, path)| !path.starts_with('/') || !is_shell_safe(path, "/._-+@")) {
            return Err(ConfigError::new(format!("{key}: write an absolute path of letters, digits and /._-+@")));
        }
        Ok(())
    }

    /// Validates the names of services and users.
    fn validate_names(&self) -> Result<(), ConfigError> {
        let Self { controllers, brokers, .. } = self;
        let mut names = Vec::new();
        if let Some(service) = &brokers.service {
            names.push(("brokers.service", service.replace("{id}", "0")));
        }
        for service in brokers.services.values().filter(|service| !service.is_empty()) {
            names.push(("brokers.services", service.clone()));
        }
        names.push(("controllers.user", controllers.user.clone()));
        if let Some(user) = &brokers.user {
            names.push(("brokers.user", user.clone()));
        }
        for user in brokers.users.values() {
            names.push(("brokers.users", user.clone()));
        }

        if let Some((key, _)) = names.iter().find(|(_, name)| !is_shell_safe(name, "._-@")) {
            return Err(ConfigError::new(format!("{key}: write a name of letters, digits and ._-@")));
        }
        Ok(())
    }

    /// Validates `[commands]` and `reach`.
    fn validate_commands(&self) -> Result<(), ConfigError> {
        let CommandsSection {
            stop_broker,
            start_broker,
            start_old_broker,
            start_controller,
            stop_controller,
            start_kafka_controller,
        } = &self.commands;
        for (names, group) in [
            ("stop_broker, start_broker and start_old_broker", [stop_broker, start_broker, start_old_broker]),
            (
                "start_controller, stop_controller and start_kafka_controller",
                [start_controller, stop_controller, start_kafka_controller],
            ),
        ] {
            if group.iter().any(|command| command.is_some()) && !group.iter().all(|command| command.is_some()) {
                return Err(ConfigError::new(format!("commands: give all of {names} or none")));
            }
        }

        let needs_agent = self.brokers.agent.is_some() && !self.commands.uses_launcher();
        if needs_agent && start_broker.as_ref().is_some_and(|command| !command.contains("{agent}")) {
            return Err(ConfigError::new(
                "commands.start_broker: it must contain {agent}, as in docs/guides/old-releases.md",
            ));
        }

        if !self.reach.contains("{host}") && !self.reach.contains("{pod}") {
            return Err(ConfigError::new("reach: it must contain {host}, as in \"ssh {host} sudo\""));
        }
        Ok(())
    }

    fn validate_listeners(&self) -> Result<(), ConfigError> {
        let Self { controllers, brokers, .. } = self;
        if usize::from(controllers.port(ControllerPort::Clients)) + brokers.listeners.len() > usize::from(u16::MAX) {
            return Err(ConfigError::new("controllers.first_port: there are not enough ports after it"));
        }
        if !brokers.listeners.contains_key(&brokers.inter_broker_listener) {
            return Err(ConfigError::new(format!(
                "brokers.listeners: it lacks {}, the listener between brokers",
                brokers.inter_broker_listener
            )));
        }

        let brokers_protocols = brokers.listeners.values().map(|protocol| ("brokers.listeners", protocol));
        for (key, protocol) in brokers_protocols.chain([("controllers.protocol", &controllers.protocol)]) {
            protocol.parse::<SecurityProtocol>().map_err(|why| ConfigError::new(format!("{key}: {why}")))?;
        }
        Ok(())
    }

    fn validate_settings(&self) -> Result<(), ConfigError> {
        match self.settings.iter().find(|(_, value)| value.is_table() || value.is_array()) {
            Some((key, _)) => Err(ConfigError::new(format!(
                "settings: put the whole key in quotation marks, and give it one value: \"{key}...\" = \"VALUE\""
            ))),
            None => Ok(()),
        }
    }

    /// The target release in `[settings]`. It needs no validation here, because the controllers refuse an invalid
    /// value.
    pub(crate) fn target_release(&self) -> TargetRelease {
        let named = self.settings().find(|(key, _)| *key == keys::TARGET_RELEASE);
        named.and_then(|(_, value)| value.parse().ok()).unwrap_or_default()
    }

    /// The path of the controllers' own `krb5.conf` on their machines, if they have one.
    pub(crate) fn locate_kerberos_config(&self) -> Option<String> {
        let (_, path) = self.settings().find(|(key, _)| *key == "java.security.krb5.conf")?;
        let path = path.replace(SECRETS, &format!("{}/", self.controllers.directory));
        if is_shell_safe(&path, "/._-+@") { Some(path) } else { None }
    }

    /// The `host:port` of each of ZooKeeper's servers.
    pub fn zookeeper_servers(&self) -> Vec<String> {
        let servers = self.zookeeper.split('/').next().unwrap_or_default().split(',').map(str::trim);
        servers.map(|server| if server.contains(':') { server.to_owned() } else { format!("{server}:2181") }).collect()
    }

    /// The failure if `who` belongs to the cluster `other`.
    pub fn wrong_cluster_failure(&self, other: &str, who: &str) -> Failure {
        Failure::failed(format!("zk2kraft.toml is for cluster {}, but {who} belongs to cluster {other}", self.cluster))
            .with_code(MessageCode::OtherCluster)
            .next("check the addresses in it, or change into the folder of that cluster")
    }

    /// Replaces the settings.
    pub fn set_settings(&mut self, settings: &Properties) {
        self.settings = settings.iter().map(|(key, value)| (key.to_owned(), value.into())).collect();
    }

    /// The settings, each value as a text.
    pub(super) fn settings(&self) -> impl Iterator<Item = (&str, String)> {
        self.settings.iter().map(|(key, value)| match value.as_str() {
            Some(text) => (key.as_str(), text.to_owned()),
            None => (key.as_str(), value.to_string()),
        })
    }

    /// The file, with comments.
    pub fn text(&self) -> String {
        let Self { controllers, brokers, .. } = self;
        // Strings are written as JSON, which is valid TOML too, because `toml::Value` may spread one over several
        // lines.
        let quoted = |text: &str| serde_json::Value::from(text).to_string().replace('\u{7f}', "\\u007f");
        let hosts: Vec<_> = controllers.hosts.iter().map(|host| quoted(host)).collect();
        let listeners: Vec<_> = brokers
            .listeners
            .iter()
            .map(|(name, protocol)| format!("{} = {}", quoted(name), quoted(protocol)))
            .collect();
        let machines: String = brokers.hosts.iter().map(|(id, host)| format!("{id} = {}\n", quoted(host))).collect();

        let line = |comment: &str, key: &str, value: &Option<String>| {
            value.as_ref().map(|text| format!("{comment}{key} = {}\n", quoted(text))).unwrap_or_default()
        };
        let exceptions = |key: &str, values: &BTreeMap<i32, String>| {
            let pairs = Vec::from_iter(values.iter().map(|(id, value)| format!("{id} = {}", quoted(value)))).join(", ");
            if pairs.is_empty() { pairs } else { format!("{key} = {{ {pairs} }}\n") }
        };

        let services = line("", "service", &brokers.service)
            + &line("# Only a process of this user counts as a broker.\n", "user", &brokers.user)
            + &exceptions("users", &brokers.users)
            + &exceptions("configs", &brokers.configs)
            + &exceptions("services", &brokers.services);
        let about_agent = "# Beside Kafka 2.8 to 3.4 they need a Java agent, which is removed at the end: see docs/guides/old-releases.md.\n";
        let for_old_releases = line(about_agent, "agent", &brokers.agent);
        let by_operator = if self.restarts_by_operator {
            "# Only you change the machines, as docs/guides/ansible.md describes.\nrestarts_by_operator = true\n"
        } else {
            ""
        };
        let listen_host = line("", "listen_host", &controllers.listen_host);
        let pairs = controllers.ip_addresses.iter().map(|(host, address)| format!("{} = \"{address}\"", quoted(host)));
        let ip_addresses = match Vec::from_iter(pairs).join(", ").as_str() {
            "" => String::new(),
            pairs => format!(
                "# They listen at these addresses, and brokers and clients connect to them.\nip_addresses = {{ {pairs} }}\n"
            ),
        };

        let render_statefulset = |section: &StatefulSetSection| {
            let StatefulSetSection { context, namespace, name, container, image, storage, .. } = section;
            let names = [
                ("context", context),
                ("namespace", namespace),
                ("name", name),
                ("container", container),
                ("image", image),
            ];
            let names = String::from_iter(names.iter().map(|(key, value)| format!("{key} = {}\n", quoted(value))));
            let size = format!("storage = {}\n", quoted(storage));
            format!(
                "\n[statefulset]\n{names}# The volume of each controller. controller-pod.yaml has the rest of their pods.\n{size}{}# `finalize` needs a command that prints your own manifests, as in source = \"helm template kafka ./chart\".\n{}",
                line("", "storage_class", &section.storage_class),
                line("", "source", &section.source)
            )
        };
        let statefulset = self.statefulset.as_ref().map(render_statefulset).unwrap_or_default();

        let name = line("", "name", &self.name);
        let build = self.build.as_ref().map(render_build_line).unwrap_or_default();
        let settings: String =
            self.settings().map(|(key, value)| format!("{} = {}\n", quoted(key), quoted(&value))).collect();
        format!(
            "# The migration of one Kafka cluster from ZooKeeper to KRaft. docs/reference/cli/init.md describes this file.
# It has no secrets: those are in the folder beside it.

# Any other cluster is refused.
cluster = {}
{name}{build}zookeeper = {}
# Runs a command as root on the machine {{host}}.
reach = {}
{by_operator}
[controllers]
# Brokers and clients must reach them by these names.
hosts = [{}]
first_id = {}
# This port is for each other. The next are for metrics, for brokers on ZooKeeper, for brokers in KRaft mode, and for each listener of clients.
first_port = {}
{listen_host}{ip_addresses}listener = {}
protocol = {}
directory = {}
data_directory = {}
# zk2kraft is copied there, and removed at the end.
program = {}
# It is created if it does not exist.
user = {}

[brokers]
config = {}
{}# Each broker's new files go there. The present ones stay as they are.
directory = {}
{}release = {}
{for_old_releases}{}{}inter_broker_listener = {}
# The controllers relay admin requests for these.
listeners = {{ {} }}

# Each broker's machine, as `reach` finds it. Passwords are sent there, so all of these must be yours.
[brokers.hosts]
{machines}{statefulset}
# Each controller gets these too. {{host}} stands for its machine, and {{secrets}}/NAME for its copy of that file.
[settings]
{settings}",
            quoted(&self.cluster),
            quoted(&self.zookeeper),
            quoted(&self.reach),
            hosts.join(", "),
            controllers.first_id,
            controllers.first_port,
            quoted(&controllers.listener),
            quoted(&controllers.protocol),
            quoted(&controllers.directory),
            quoted(&controllers.data_directory),
            quoted(&controllers.program),
            quoted(&controllers.user),
            quoted(&brokers.config),
            services,
            quoted(&brokers.directory),
            line("", "java", &brokers.java),
            quoted(&brokers.release),
            if brokers.forbid_agent { "forbid_agent = true\n" } else { "" },
            if brokers.migration_mode { "migration_mode = true\n" } else { "" },
            quoted(&brokers.inter_broker_listener),
            listeners.join(", "),
        )
    }
}

/// A file with two brokers and three controllers, for tests.
#[cfg(any(test, feature = "testkit"))]
pub fn example_file() -> MigrationFile {
    let listeners = [("CLIENTS", "SASL_SSL"), ("INTERNAL", "PLAINTEXT")]
        .map(|(name, protocol)| (name.to_owned(), protocol.to_owned()));
    MigrationFile {
        name: None,
        build: None,
        cluster: "id".into(),
        zookeeper: "zk:2181/kafka".into(),
        reach: "ssh {host} sudo".into(),
        restarts_by_operator: false,
        accept: AcceptedFindings::default(),
        acceptances: Vec::new(),
        controllers: ControllersSection::with_defaults(
            ["a", "b", "c"].map(str::to_owned).into(),
            3000,
            9090,
            "CONTROLLER",
            SecurityProtocol::PLAINTEXT,
        ),
        brokers: BrokersSection {
            config: "/etc/kafka/server.properties".into(),
            service: Some("kafka".into()),
            hosts: [(2, "b2".into()), (10, "b10".into())].into(),
            release: "/opt/kafka_2.13-4.4.0".into(),
            directory: BROKER_DIRECTORY.into(),
            inter_broker_listener: "INTERNAL".into(),
            listeners: listeners.into(),
            ..BrokersSection::default()
        },
        commands: CommandsSection::default(),
        statefulset: None,
        settings: [("num.partitions".to_owned(), "4".into())].into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_written_is_read_back_whatever_the_brokers_names_contain() {
        let mut file = example_file();
        let odd = "a\"\n[controllers]\\\u{1b}\u{7f}é";
        file.brokers.migration_mode = true;
        file.brokers.forbid_agent = true;
        file.brokers.configs = [(2, "/a".into())].into();
        file.brokers.services = [(10, String::new())].into();
        file.brokers.agent = Some("/opt/agent".into());
        file.brokers.listeners.insert(odd.into(), "SSL".into());
        file.settings.insert(odd.into(), odd.into());
        file.cluster = odd.into();
        assert_eq!(MigrationFile::parse(&file.text()), Ok(file));
    }

    #[test]
    fn a_mistake_is_named_by_its_key_or_line() {
        for (right, wrong, expected) in [
            ("\"a\", \"b\", \"c\"", "\"a\", \"b\"", "controllers.hosts: name an odd number"),
            ("\"a\", \"b\", \"c\"", "\"a\", \"b\", \"a\"", "controllers.hosts: name an odd number"),
            ("\"a\", ", "\"-oProxyCommand\", ", "is not a host name"),
            ("\"a\", ", "\"../a\", ", "is not a host name"),
            ("/var/lib/kafka-controller", "/var/lib/my log", "controllers.data_directory"),
            ("\"ssh {host} sudo", "\"ssh sudo", "reach"),
            ("service = \"kafka", "service = \"a; b", "brokers.service"),
            ("[settings]", "[commands]\nstop_broker = \"x\"\n[settings]", "give all of stop_broker"),
            ("inter_broker_l", "agent = \"a b\"\ninter_broker_l", "brokers.agent: write an absolute path"),
            (
                "\n# Each broker's machine",
                "agent = \"/a\"\n[commands]\nstop_broker = \"a\"\nstart_broker = \"b\"\nstart_old_broker = \"c\"\n#",
                "it must contain {agent}",
            ),
            ("\n10 = ", "\nten = ", "line 38"),
            ("/etc/kafka-broker-{id}", "/etc/kafka", "brokers.directory"),
            (
                "[settings]",
                "[commands]\nstop_broker = \"a\"\nstart_broker = \"ln {release}\"\nstart_old_broker = \"c\"\n[settings]",
                "{launcher}",
            ),
            ("[controllers]", "accept = [\"BROKER_ABSENT\"]\n[controllers]", "BROKER_ABSENT can't be accepted"),
            ("9090", "65533", "controllers.first_port"),
            ("first_id", "frist_id", "line 13: unknown field `frist_id`"),
            ("\"INTERNAL\" = ", "\"OTHER\" = ", "it lacks INTERNAL"),
            ("SASL_SSL", "SASL", "brokers.listeners"),
            ("\"num.partitions\"", "num.partitions", "quotation marks"),
        ] {
            let error = MigrationFile::parse(&example_file().text().replace(right, wrong)).unwrap_err();
            assert!(error.to_string().contains(expected), "{wrong}: {error}");
        }
        let number = MigrationFile::parse(&example_file().text().replace("\"4\"", "4")).unwrap();
        assert!(number.settings().eq(example_file().settings()));
    }
}
