//! The configuration of the Apache Kafka controller that replaces one of ours. It is our file without our own keys and
//! ZooKeeper's, so Kafka's controller has the same address, security and directory.

use std::collections::BTreeSet;
use std::path::Path;

use diagnostics::{Failure, MissingFact};
use kafka_common::KafkaPrincipal;
use kafka_config::cluster_settings::{ACCEPT_PREFIX, SettingOwner, role_of};
pub(super) use kafka_config::controller_config::keys::VOTERS;
use kafka_config::controller_config::{ControllerConfig, QuorumConfig, keys};
use kafka_config::kraft_mode::{PROTOCOL_MAP, VoterListener};
use kafka_config::{ConfigError, Properties, QuorumVoters, SecurityProtocol, split_address};
use kafka_wire::client::BrokerSettings;
use kafka_wire::client::keys::{ADVERTISED_LISTENERS, VERIFY_HOST};
use kafka_wire::server::{ClientCertificates, certificate_names_host, certificate_principal};
use kafka_wire::settings::{ListenerSettings, listener_files};
use metadata_core::id::NodeId;

/// The name of Kafka's configuration file in the controller's directory.
pub const KAFKA_PROPERTIES: &str = "kafka.properties";

/// The Kafka controller that replaces one of ours.
#[derive(Debug, Clone)]
pub struct SuccessorConfig {
    properties: Properties,
    /// Further lines that are needed when a broker is restarted: the lines of our file with which the operator has
    /// accepted differing settings or chosen the target release, and the quorum's certificate authority if brokers
    /// don't trust it yet.
    pub for_brokers: Properties,
    /// The principal of Kafka's controllers at each other's listener, or why there is none.
    pub principal: Result<KafkaPrincipal, MissingFact>,
    /// The file from which it is derived.
    config: ControllerConfig,
    /// Settings that an operator has to add.
    pub missing: Vec<String>,
}

impl SuccessorConfig {
    /// The successor of the controller with this file, which must serve brokers.
    ///
    /// # Errors
    /// The key of a setting for its listener, and why its value can't be used.
    pub fn of(config: &ControllerConfig) -> Result<Self, ConfigError> {
        let ours = &config.quorum.properties;
        let name = &config.quorum.listener_name;
        let prefix = format!("listener.name.{}", name.to_lowercase());
        let settings = ListenerSettings::read(ours, name).map_err(ConfigError::new)?;
        let mut successor = Self {
            properties: convert_file(config, settings.protocol.unwrap_or(SecurityProtocol::PLAINTEXT)),
            for_brokers: select_keys(ours, |key| key.starts_with(ACCEPT_PREFIX) || key == keys::TARGET_RELEASE),
            principal: match find_own_principal(&config.quorum)? {
                OwnPrincipal::Known(principal) => Ok(principal),
                OwnPrincipal::Missing(why) | OwnPrincipal::Unreadable(why) => Err(MissingFact::new(why)),
            },
            config: config.clone(),
            missing: Vec::new(),
        };

        if settings.protocol.is_some_and(|protocol| protocol.tls)
            && ours.get_for_listener(name, "ssl.truststore.location").is_none()
        {
            successor.missing.push(format!(
                    "{prefix}.ssl.truststore.type=PEM and {prefix}.ssl.truststore.location with the authorities that signed the controllers' \
                     certificates: Kafka's controllers connect to each other"
                ));
        }

        // If the listener uses the quorum's own certificate authority, pass that to the brokers, because none of them
        // has it in its truststore.
        if let Some(path) = ours.get_for_listener(name, "ssl.truststore.location")
            && ours.get(keys::PEER_TRUSTSTORE) == Some(path)
        {
            let authority = std::fs::read_to_string(path).map_err(|error| {
                ConfigError::new(format!("{}: {path} can't be read: {error}", keys::PEER_TRUSTSTORE))
            })?;
            let on_one_line = Vec::from_iter(authority.split_whitespace()).join(" ");
            successor.for_brokers.set(&format!("{prefix}.ssl.truststore.certificates"), on_one_line);
        }

        if let Some(mechanism) = settings.mechanism() {
            successor.properties.set("sasl.mechanism.controller.protocol", mechanism);
            // Enable only the mechanism that our controller accepted, whatever the file lists. Kafka's OAUTHBEARER, for
            // example, accepts unsigned tokens by default.
            successor.properties.set(&format!("{prefix}.sasl.enabled.mechanisms"), mechanism);
        }
        if let Some(service) = &settings.kerberos {
            successor.properties.set("sasl.kerberos.service.name", service.name());
            successor.properties.set("sasl.kerberos.principal.to.local.rules", &service.rules);
            if let Some(file) = &service.login.krb5_conf {
                // Kafka ignores this line, but `hand-over --wait` logs in with the same file.
                successor.properties.set("java.security.krb5.conf", file.display());
            }
        }
        Ok(successor)
    }

    /// The file of Kafka's controller. It may contain passwords.
    pub fn properties(&self) -> &Properties {
        &self.properties
    }

    /// The voters with which Kafka's controller will be configured.
    pub(super) fn voters(&self) -> BTreeSet<NodeId> {
        let voters = self.properties.get(VOTERS).and_then(|voters| voters.parse::<QuorumVoters>().ok());
        voters.unwrap_or_default().0.into_keys().collect()
    }

    /// This controller's host, if its certificate does not name it. The certificate is read now, because it may have
    /// been replaced since the start.
    pub(super) fn find_uncertified_host(&self) -> Option<String> {
        find_uncertified_host(&self.config.quorum, Some(self.config.node_id))
    }

    pub(super) fn listener_name(&self) -> &str {
        self.properties.get(keys::LISTENER_NAMES).unwrap_or_default()
    }

    /// Those of its settings that the rules read.
    pub(super) fn settings(&self) -> BrokerSettings {
        BrokerSettings::of(self.properties.iter())
    }

    /// The settings that name Java classes which Kafka's controller will load, each with its class.
    pub(super) fn plugins(&self) -> impl Iterator<Item = (&str, &str)> {
        self.properties.iter().filter(|(key, _)| role_of(key) == Some(SettingOwner::Plugin))
    }

    /// Writes the configuration into the directory. Only its owner can read it.
    ///
    /// # Errors
    /// The file can't be written.
    pub fn write(&self, data_dir: &Path) -> Result<(), Failure> {
        let path = data_dir.join(KAFKA_PROPERTIES);
        self.properties.write(&path).map_err(Failure::unwritten(&path))
    }
}

/// The user as which Kafka's controllers will log in at each other's listener.
pub enum OwnPrincipal {
    /// The principal follows from the controller's file.
    Known(KafkaPrincipal),
    /// The file names none.
    Missing(String),
    /// It depends on a certificate or a `krb5.conf` that can't be read here.
    Unreadable(String),
}

/// The principal as which Kafka's controller will log in at the other controllers.
pub fn find_own_principal(quorum: &QuorumConfig) -> Result<OwnPrincipal, ConfigError> {
    let name = &quorum.listener_name;
    let settings = ListenerSettings::read(&quorum.properties, name).map_err(ConfigError::new)?;
    let files = listener_files(&quorum.properties, name).map_err(ConfigError::new)?;

    let known_if_readable = |principal: Result<_, ConfigError>| match principal {
        Ok(principal) => OwnPrincipal::Known(principal),
        Err(error) => OwnPrincipal::Unreadable(error.to_string()),
    };
    let principal = match (settings, files.filter(|files| files.clients != ClientCertificates::NotAsked)) {
        (ListenerSettings { kerberos: Some(service), .. }, _) => {
            known_if_readable(service.own_user().map_err(ConfigError::new))
        }
        (ListenerSettings { login: Some(user), .. }, _) => OwnPrincipal::Known(KafkaPrincipal::user(user)),
        (ListenerSettings { users: Some(_), .. }, _) => OwnPrincipal::Missing(format!(
            "listener.name.{}.plain.sasl.jaas.config has no username and password of one of its users: Kafka's controllers \
             authenticate to each other with them",
            name.to_lowercase()
        )),
        (_, Some(files)) => known_if_readable(certificate_principal(&files).map_err(ConfigError::new)),
        (_, None) => OwnPrincipal::Known(KafkaPrincipal::anonymous()),
    };
    Ok(principal)
}

/// Returns the host of controller `id` if the certificate of the controllers' listener does not name it, so that
/// Kafka's controllers would reject it. Without an id, the certificate only has to name the host of any one voter. A
/// certificate that can't be read is not reported here, because a controller refuses it when it starts.
pub fn find_uncertified_host(quorum: &QuorumConfig, id: Option<NodeId>) -> Option<String> {
    let properties = &quorum.properties;
    let name = &quorum.listener_name;
    // An empty value of this setting turns the verification of host names off.
    let is_verified =
        properties.get_for_listener(name, VERIFY_HOST).is_none_or(|algorithm| !algorithm.trim().is_empty());
    if !is_verified {
        return None;
    }

    let files = listener_files(properties, name).ok().flatten()?;
    let voters = quorum.voters.as_ref()?.0.iter().filter(|(voter, _)| id.is_none_or(|id| id == **voter));
    let hosts: Vec<_> = voters.filter_map(|(_, address)| Some(split_address(address)?.0)).collect();
    let lacks_every_host = hosts.iter().all(|host| matches!(certificate_names_host(&files, host), Ok(false)));
    if lacks_every_host { hosts.first().map(|&host| host.to_owned()) } else { None }
}

fn select_keys(all: &Properties, is_kept: impl Fn(&str) -> bool) -> Properties {
    all.iter().filter(|(key, _)| is_kept(key)).fold(Properties::new(), |kept, (key, value)| kept.with(key, value))
}

/// Drops our keys, ZooKeeper's and those of the brokers' listeners, and writes out the settings for which only we have a default.
fn convert_file(config: &ControllerConfig, protocol: SecurityProtocol) -> Properties {
    let quorum = &config.quorum;
    let name = &config.quorum.listener_name;
    let own_prefix = format!("listener.name.{}.", name.to_lowercase());
    let is_kept = |key: &str| match key {
        keys::INTER_BROKER_LISTENER | keys::INTER_BROKER_PROTOCOL | keys::METADATA_LOG_DIR => false,
        _ if key.starts_with("listener.name.") => key.starts_with(&own_prefix),
        _ => !key.starts_with(keys::OUR_PREFIX),
    };
    let data_dir = std::path::absolute(&config.data_dir).unwrap_or_else(|_| config.data_dir.clone());
    let mut file = select_keys(&quorum.as_broker_config().without_zookeeper(), is_kept);

    let voter_address = quorum.voters.as_ref().and_then(|voters| voters.0.get(&config.node_id));
    if let Some(bound) = &config.listener
        && let Some(voter_address) = voter_address
    {
        // Our file also lists the relays among the listeners, while Kafka's controller gets only its own.
        file.remove(keys::LISTENERS);
        file.remove(ADVERTISED_LISTENERS);
        VoterListener { name, bound, voter_address }.add_to(&mut file);
    }

    file.with(VOTERS, quorum.voters.clone().unwrap_or_default())
        .with(keys::LISTENER_NAMES, name)
        .with(PROTOCOL_MAP, format!("{name}:{protocol}"))
        .with(keys::LOG_DIRS, data_dir.display())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    const FILE: &str = "process.roles=controller\nnode.id=3000\nlog.dirs=/d\ncontroller.listener.names=CTRL\nlisteners=CTRL://c:9093\n\
        controller.quorum.voters=3000@c:9093\n";

    fn successor(text: &str) -> SuccessorConfig {
        SuccessorConfig::of(&ControllerConfig::of(Properties::parse(&[FILE, text].concat()).unwrap()).unwrap()).unwrap()
    }

    #[test]
    fn kafkas_controller_listens_and_advertises_as_ours_did_without_the_relays() {
        let successor = successor("listeners=CTRL://:1,PLAINTEXT://:2\nzk2kraft.relay.plaintext=3000@c:9092");
        let addresses = [keys::LISTENERS, ADVERTISED_LISTENERS].map(|key| successor.properties().get(key));
        assert_eq!(addresses, [Some("CTRL://0.0.0.0:1"), Some("CTRL://c:9093")]);
    }

    #[test]
    fn kafkas_file_is_ours_without_our_keys_and_zookeepers() {
        let kept = "delete.topic.enable=false\nlog.retention.hours=7\nnum.io.threads=3\nconfig.providers=file\nplugin.setting=${file:/f:k}\n";
        let dropped = "zookeeper.connect=z:1\nzookeeper.auth.sasl.file=/login\npassword.encoder.secret=hidden\n\
            inter.broker.listener.name=IN\nlistener.name.in.ssl.client.auth=none\nzk2kraft.relay.in=3000@c:1\n\
            zk2kraft.client.sasl.jaas.config=hidden\nzk2kraft.accept.super.users=true\n";
        let successor = successor(&[kept, dropped].concat());
        let expected = Properties::parse(&[FILE, kept].concat()).unwrap().with(PROTOCOL_MAP, "CTRL:PLAINTEXT");
        assert_eq!(successor.properties.iter().collect::<BTreeSet<_>>(), expected.iter().collect());
        assert_eq!(successor.for_brokers.keys().collect::<Vec<_>>(), ["zk2kraft.accept.super.users"]);
        assert_eq!(successor.principal, Ok(KafkaPrincipal::anonymous()));
        let folder = tempfile::tempdir().unwrap();
        successor.write(folder.path()).unwrap();
        let written = std::fs::metadata(folder.path().join(KAFKA_PROPERTIES)).unwrap();
        assert_eq!(written.permissions().mode() & 0o777, 0o600);
    }

    /// What was protected stays protected: without these lines any client that reaches the port could change everything
    /// unnoticed.
    #[test]
    fn it_is_as_strict_as_ours_was() {
        let login = "listener.name.ctrl.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
                     username=\"controller\" password=\"hunter2\" user_controller=\"hunter2\" user_broker=\"hunter3\";\n";
        let text = format!(
            "authorizer.class.name=kafka.security.authorizer.AclAuthorizer\nsuper.users=User:controller\n\
             listener.security.protocol.map=CTRL:SASL_PLAINTEXT\nlistener.name.ctrl.sasl.enabled.mechanisms=PLAIN\n{login}"
        );
        let guarded = successor(&text);
        let get = |key: &str| guarded.properties.get(key).unwrap_or_else(|| panic!("{key}"));
        assert_eq!(get("authorizer.class.name"), kafka_config::kraft_mode::STANDARD_AUTHORIZER);
        assert_eq!(get("super.users"), "User:controller");
        assert_eq!(get("listener.security.protocol.map"), "CTRL:SASL_PLAINTEXT");
        assert_eq!(get("sasl.mechanism.controller.protocol"), "PLAIN");
        assert!(get("listener.name.ctrl.plain.sasl.jaas.config").contains("user_broker"));
        assert_eq!(guarded.principal, Ok(KafkaPrincipal::user("controller")));
        assert!(!format!("{guarded:?}").contains("hunter"));
        let without = successor(&text.replace(" username=\"controller\"", ""));
        assert!(without.principal.unwrap_err().to_string().contains("no username and password"));
    }

    #[test]
    fn it_accepts_only_the_mechanism_that_ours_did_and_gives_users_the_same_names() {
        let successor = successor(
            "listener.security.protocol.map=CTRL:SASL_PLAINTEXT\nlistener.name.ctrl.sasl.enabled.mechanisms=GSSAPI,OAUTHBEARER\n\
             sasl.kerberos.principal.to.local.rules=RULE:[2:$2]\nlistener.name.ctrl.gssapi.sasl.jaas.config=\
             com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true keyTab=\"/k\" principal=\"mq/c\";",
        );
        for (key, value) in [
            ("listener.security.protocol.map", "CTRL:SASL_PLAINTEXT"),
            ("listener.name.ctrl.sasl.enabled.mechanisms", "GSSAPI"),
            ("sasl.mechanism.controller.protocol", "GSSAPI"),
            ("sasl.kerberos.service.name", "mq"),
            ("sasl.kerberos.principal.to.local.rules", "RULE:[2:$2]"),
        ] {
            assert_eq!(successor.properties.get(key), Some(value), "{key}");
        }
    }

    #[test]
    fn authorities_are_asked_for_because_kafkas_controllers_connect_to_each_others_listener() {
        let tls = "listener.security.protocol.map=CTRL:SSL\nssl.keystore.type=PEM\nssl.keystore.location=/c.pem\n";
        assert_eq!(successor(tls).missing.len(), 1);
        assert_eq!(successor(&format!("{tls}ssl.truststore.location=/ca.pem")).missing.len(), 0);
    }
}
