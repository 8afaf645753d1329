//! The configuration of the Apache Kafka controller that replaces one of ours: at the same address, as strictly
//! secured, on the same directory.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use broker_service::Principal;
use broker_service::settings::ListenerSettings;
use broker_service::wire::{ClientCertificates, ListenerFiles};
use kafka_config::cluster_settings::{Role, role_of};
use kafka_config::private_file::write_private;
use kafka_config::{BrokerConfig, Properties, SecurityProtocol, Voters};
use metadata_core::id::NodeId;

use crate::failure::Failure;

/// The name of Kafka's configuration file in the controller's directory.
pub const KAFKA_PROPERTIES: &str = "kafka.properties";

/// Kafka's setting for the voters.
pub(super) const VOTERS: &str = "controller.quorum.voters";

/// Key and certificates in one file, as Kafka wants them.
const KEYSTORE: &str = "kafka-keystore.pem";

/// The Kafka controller that replaces one of ours.
#[derive(Debug, Clone)]
pub struct Successor {
    properties: Properties,
    /// The files of key and certificate, if they are two.
    keystore: Option<(PathBuf, PathBuf)>,
    /// The principal of Kafka's controllers at each other's listener, or why there is none.
    pub principal: Result<Principal, String>,
    /// Settings that an operator has to add.
    pub missing: Vec<String>,
}

/// The listener at which brokers find one of our controllers, and later Kafka's in its place.
#[derive(Debug)]
pub struct OwnListener<'a> {
    /// The brokers' name for it: the first of their `controller.listener.names`.
    pub name: &'a str,
    /// The address that it listens on: `host:port`.
    pub listen: &'a str,
    /// The brokers' `controller.quorum.voters`.
    pub voters: String,
    /// Its own certificate and the client certificates that it asks for, if it uses TLS.
    pub files: Option<ListenerFiles>,
    /// The authorities that signed the certificates of brokers and controllers.
    pub authorities: Option<&'a Path>,
    /// Its settings in the configuration file.
    pub settings: ListenerSettings,
    /// The whole configuration file.
    pub file: Properties,
}

impl Successor {
    /// The successor of controller `own` with the directory `data_dir`.
    pub fn of(own: NodeId, data_dir: &Path, listener: OwnListener<'_>) -> Self {
        let OwnListener { name, listen, voters, files, authorities, settings, file } = listener;
        let prefix = format!("listener.name.{}", name.to_lowercase());
        let data_dir = std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.to_owned());
        let protocol = SecurityProtocol { tls: files.is_some(), sasl: settings.mechanism().is_some() };
        let mut properties = Properties::new()
            .with("process.roles", "controller")
            .with("node.id", own)
            .with(VOTERS, voters)
            .with("controller.listener.names", name)
            .with("listeners", format!("{name}://{listen}"))
            .with("listener.security.protocol.map", format!("{name}:{protocol}"))
            .with("log.dirs", data_dir.display());
        for (key, value) in BrokerConfig::from(file).of_controller(name).iter() {
            properties.set(key, value);
        }
        let mut successor =
            Self { properties, keystore: None, principal: Ok(Principal::anonymous()), missing: Vec::new() };
        if let Some(files) = files {
            successor.certificates(&files, authorities, &prefix, &data_dir);
        }
        if let Some(mechanism) = settings.mechanism() {
            successor.properties.set("sasl.mechanism.controller.protocol", mechanism);
            // Ours accepted no other, whatever the file lists. By default Kafka's OAUTHBEARER accepts unsigned tokens.
            successor.properties.set(&format!("{prefix}.sasl.enabled.mechanisms"), mechanism);
        }
        if let Some(service) = &settings.kerberos {
            successor.properties.set("sasl.kerberos.service.name", service.name());
            successor.properties.set("sasl.kerberos.principal.to.local.rules", &service.rules);
            if let Some(file) = &service.login.krb5_conf {
                // Kafka ignores this line, but `hand-over --wait` logs in with the same file.
                successor.properties.set("java.security.krb5.conf", file.display());
            }
            successor.principal = service.own_user();
        } else if settings.users.is_some() {
            successor.principal = settings.login.map(Principal::user).ok_or_else(|| {
                format!(
                    "{prefix}.plain.sasl.jaas.config has no username and password of one of its users: Kafka's \
                     controllers authenticate to each other with them"
                )
            });
        }
        successor
    }

    /// The voters with which Kafka's controller will be configured.
    pub(super) fn voters(&self) -> BTreeSet<NodeId> {
        let voters = self.properties.get(VOTERS).and_then(|voters| voters.parse::<Voters>().ok());
        voters.unwrap_or_default().0.into_keys().collect()
    }

    /// The settings that name Java classes which Kafka's controller will load, each with its class.
    pub(super) fn plugins(&self) -> impl Iterator<Item = (&str, &str)> {
        self.properties.iter().filter(|(key, _)| role_of(key) == Some(Role::Plugin))
    }

    fn certificates(&mut self, files: &ListenerFiles, authorities: Option<&Path>, prefix: &str, data_dir: &Path) {
        let ListenerFiles { certificate, key, clients, .. } = files;
        let keystore = if certificate == key {
            certificate.clone()
        } else {
            self.keystore = Some((key.clone(), certificate.clone()));
            data_dir.join(KEYSTORE)
        };
        let mut set =
            |key: &str, value: &dyn std::fmt::Display| self.properties.set(&format!("{prefix}.ssl.{key}"), value);
        set("keystore.type", &"PEM");
        set("keystore.location", &keystore.display());
        let auth = match clients {
            ClientCertificates::Required(_) => "required",
            ClientCertificates::Requested(_) => "requested",
            ClientCertificates::NotAsked => "none",
        };
        set("client.auth", &auth);
        // Kafka refuses passwords for PEM files, and those of a broker's own stores may be in the copied settings.
        let mut protected = vec!["keystore.password", "key.password"];
        match authorities {
            Some(authorities) => {
                set("truststore.type", &"PEM");
                set("truststore.location", &authorities.display());
                protected.push("truststore.password");
            }
            None => self.missing.push(format!(
                "{prefix}.ssl.truststore.type=PEM and {prefix}.ssl.truststore.location with the authorities that signed the controllers' \
                 certificates: Kafka's controllers connect to each other"
            )),
        }
        for key in protected {
            self.properties.remove(&format!("ssl.{key}"));
            self.properties.remove(&format!("{prefix}.ssl.{key}"));
        }
        if *clients != ClientCertificates::NotAsked {
            self.principal = broker_service::wire::certificate_principal(files).map_err(|error| error.to_string());
        }
    }

    /// Writes the configuration into the directory. Only its owner can read it.
    ///
    /// # Errors
    /// A file can't be read or written.
    pub fn write(&self, data_dir: &Path) -> Result<(), Failure> {
        if let Some((key, certificate)) = &self.keystore {
            let text = |file: &Path| {
                fs::read_to_string(file)
                    .map_err(|error| Failure::failed(format!("can't read {}", file.display())).because(&error))
            };
            let (path, both) = (data_dir.join(KEYSTORE), format!("{}\n{}", text(key)?, text(certificate)?));
            write_private(&path, &both).map_err(Failure::unwritten(&path))?;
        }
        let path = data_dir.join(KAFKA_PROPERTIES);
        self.properties.write(&path).map_err(Failure::unwritten(&path))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: NodeId = NodeId(3000);

    fn successor(text: &str) -> (Successor, tempfile::TempDir) {
        let folder = tempfile::tempdir().unwrap();
        let file =
            Properties::parse(&format!("zookeeper.connect=z:1\npassword.encoder.secret=hidden\n{text}")).unwrap();
        let listener = OwnListener {
            name: "CTRL",
            listen: "c:9093",
            voters: "3000@c:9093,3001@d:9093".to_owned(),
            files: None,
            authorities: None,
            settings: ListenerSettings::read(&file, "CTRL").unwrap(),
            file,
        };
        (Successor::of(OWN, folder.path(), listener), folder)
    }

    #[test]
    fn kafka_starts_at_the_same_address_on_the_same_directory() {
        let (successor, folder) =
            successor("num.partitions=6\ndelete.topic.enable=false\nlog.retention.hours=7\nlog.cleaner.threads=3\n");
        let get = |key: &str| successor.properties.get(key).map(str::to_owned);
        assert_eq!(get("controller.quorum.voters").as_deref(), Some("3000@c:9093,3001@d:9093"));
        assert_eq!(get("listeners").as_deref(), Some("CTRL://c:9093"));
        assert_eq!(get("listener.security.protocol.map").as_deref(), Some("CTRL:PLAINTEXT"));
        assert_eq!(get("log.dirs"), Some(folder.path().display().to_string()));
        assert_eq!(get("num.partitions").as_deref(), Some("6"));
        assert_eq!(
            get("delete.topic.enable").as_deref(),
            Some("false"),
            "topics that could not be deleted before are safe afterwards, too"
        );
        assert_eq!(get("log.retention.hours").as_deref(), Some("7"), "topics inherit it");
        for not_its in ["zookeeper.connect", "password.encoder.secret", "log.cleaner.threads", "authorizer.class.name"]
        {
            assert_eq!(get(not_its), None, "{not_its}");
        }
        assert_eq!(successor.principal, Ok(Principal::anonymous()));
        successor.write(folder.path()).unwrap();
        use std::os::unix::fs::PermissionsExt as _;
        let written = fs::metadata(folder.path().join(KAFKA_PROPERTIES)).unwrap();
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
        let (guarded, _folder) = successor(&text);
        let get = |key: &str| guarded.properties.get(key).unwrap_or_else(|| panic!("{key}"));
        assert_eq!(get("authorizer.class.name"), kafka_config::kraft_mode::STANDARD_AUTHORIZER);
        assert_eq!(get("super.users"), "User:controller");
        assert_eq!(get("listener.security.protocol.map"), "CTRL:SASL_PLAINTEXT");
        assert_eq!(get("sasl.mechanism.controller.protocol"), "PLAIN");
        assert!(get("listener.name.ctrl.plain.sasl.jaas.config").contains("user_broker"));
        assert_eq!(guarded.principal, Ok(Principal::user("controller")));
        assert!(!format!("{guarded:?}").contains("hunter"));
        let (without, _folder) = successor(&text.replace(" username=\"controller\"", ""));
        assert!(without.principal.unwrap_err().contains("no username and password"));
    }

    #[test]
    fn it_accepts_only_the_mechanism_that_ours_did_and_gives_users_the_same_names() {
        let (successor, _folder) = successor(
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
    fn passwords_of_other_stores_are_left_out_beside_pem_files() {
        let file = Properties::new()
            .with("ssl.keystore.password", "hunter2")
            .with("ssl.truststore.password", "hunter2")
            .with("config.providers", "file");
        let listener = OwnListener {
            name: "CTRL",
            listen: "c:9093",
            voters: "3000@c:9093".to_owned(),
            files: Some(ListenerFiles {
                certificate: "/c.pem".into(),
                key: "/c.pem".into(),
                clients: ClientCertificates::NotAsked,
                principal_rules: None,
            }),
            authorities: None,
            settings: ListenerSettings::default(),
            file,
        };
        let successor = Successor::of(OWN, Path::new("/data"), listener);
        let get = |key: &str| successor.properties.get(key);
        assert_eq!(get("listener.name.ctrl.ssl.keystore.type"), Some("PEM"));
        assert_eq!((get("ssl.keystore.password"), get("ssl.truststore.password")), (None, Some("hunter2")));
        assert_eq!(get("config.providers"), Some("file"), "copied values may refer to it");
    }
}
