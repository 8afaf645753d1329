//! The settings of a Kafka client that matter for connections to brokers in ZooKeeper mode.
//! The broker's listener determines which of them a connection uses. But if they call for TLS, credentials are never
//! sent to a listener without it.

use std::path::{Path, PathBuf};

use kafka_config::controller_config::{QuorumConfig, keys};
use kafka_config::{ConfigError, Properties, SecurityProtocol, jaas};
use metadata_core::secret::Secret;

use super::kerberos::{self, KRB5_CONF, SERVICE_NAME};
use super::oauth;
use crate::client::{
    BrokerFiles, ChannelSecurity, IdentityFiles, OAUTHBEARER, OAuthLogin, SaslCredentials, SaslMechanism,
};
use crate::kerberos::{GSSAPI, KeytabLogin};

/// The supported settings that begin with `sasl.` or `ssl.`. Any other is refused rather than ignored, because the
/// operator may rely on it for security.
const SUPPORTED_SECURITY_KEYS: [&str; 10] = [
    SERVICE_NAME,
    "sasl.jaas.config",
    "sasl.mechanism",
    "ssl.enabled.protocols",
    "ssl.endpoint.identification.algorithm",
    "ssl.keystore.location",
    "ssl.keystore.type",
    "ssl.protocol",
    "ssl.truststore.location",
    "ssl.truststore.type",
];

/// Reads a Kafka client's properties file, or the keys `zk2kraft.client.*` of a controller's file. Also reads the
/// certificates and other files that those settings name.
///
/// # Errors
/// A file can't be read or used, or TLS is not compiled in.
pub fn channel_security(file: &Path) -> Result<ChannelSecurity, ConfigError> {
    let mut client = kafka_config::load(file)?;
    if client.get(keys::PROCESS_ROLES).map(str::trim) == Some("controller") {
        client = QuorumConfig::of(client)?.client();
    }
    client_security(&client).map_err(|reason| ConfigError::new(format!("{}: {reason}", file.display())))
}

/// Interprets a client's settings, and reads the files that they name.
///
/// # Errors
/// The key, and why its value can't be used; or a file can't be read.
pub fn client_security(client: &Properties) -> Result<ChannelSecurity, ConfigError> {
    ClientSettings::of(client)?.into_security()
}

/// How one of Kafka's controllers connects to the others, according to its configuration file. Settings for their
/// listener take precedence over general ones.
///
/// # Errors
/// The key, and why its value can't be used.
pub fn inter_controller_security(file: &Properties) -> Result<(SecurityProtocol, ChannelSecurity), ConfigError> {
    let (protocol, client) = client_settings_among_controllers(file)?;
    Ok((protocol, client_security(&client)?))
}

/// How Kafka's controllers connect to each other, expressed as the settings of a Kafka client.
///
/// # Errors
/// The file has no protocol for the controllers' listener.
pub fn client_settings_among_controllers(file: &Properties) -> Result<(SecurityProtocol, Properties), ConfigError> {
    let names = file.get("controller.listener.names").unwrap_or_default();
    let listener = names.split(',').next().unwrap_or_default().trim();
    let protocol = SecurityProtocol::in_map(file.get("listener.security.protocol.map"), listener)?;
    let protocol = protocol.ok_or_else(|| {
        ConfigError::new(format!(
            "listener.security.protocol.map has no entry for {listener:?}, the first of controller.listener.names"
        ))
    })?;

    let listener_setting = |key: &str| file.get_for_listener(listener, key);
    let mut client = Properties::new();
    if protocol.tls {
        for key in SUPPORTED_SECURITY_KEYS.iter().filter(|key| key.starts_with("ssl.")) {
            if let Some(value) = listener_setting(key) {
                client.set(key, value);
            }
        }
    }
    if protocol.sasl {
        let mechanism = file.get("sasl.mechanism.controller.protocol").unwrap_or_default();
        client.set("sasl.mechanism", mechanism);
        for key in [KRB5_CONF, SERVICE_NAME] {
            client.set(key, listener_setting(key).unwrap_or_default());
        }
        client.set(
            "sasl.jaas.config",
            listener_setting(&format!("{}.sasl.jaas.config", mechanism.to_lowercase())).unwrap_or_default(),
        );
    }
    Ok((protocol, client))
}

/// The settings in the file.
#[derive(Debug, PartialEq, Eq)]
struct ClientSettings {
    sasl: Option<SaslSettings>,
    tls: Option<BrokerFiles>,
    logs_in_only_over_tls: bool,
}

/// The settings for SASL.
#[derive(Debug, PartialEq, Eq)]
enum SaslSettings {
    Password(SaslCredentials),
    Kerberos { login: KeytabLogin, service: String },
    OAuth(OAuthLogin),
}

impl ClientSettings {
    fn of(properties: &Properties) -> Result<Self, ConfigError> {
        let is_oauth = properties.get("sasl.mechanism").map(str::trim) == Some(OAUTHBEARER);
        for key in properties.keys().filter(|key| key.starts_with("sasl.") || key.starts_with("ssl.")) {
            let is_supported =
                SUPPORTED_SECURITY_KEYS.contains(&key) || (is_oauth && oauth::SUPPORTED_KEYS.contains(&key));
            if !is_supported {
                return Err(ConfigError::new(format!("{key} {}", unsupported_key_reason(key))));
            }
        }

        let keys = SettingsReader(properties);
        let sasl = read_sasl_settings(&keys)?;
        let tls = read_tls_settings(&keys)?;
        let protocol = keys.get_resolved("security.protocol")?.map(str::parse::<SecurityProtocol>);
        // The value is not shown: see `SettingsReader`.
        let protocol = protocol
            .transpose()
            .map_err(|_| ConfigError::new("security.protocol must be PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL"))?;

        let logs_in_only_over_tls = match protocol {
            // SSL or SASL_SSL requires TLS.
            Some(SecurityProtocol { tls: true, .. }) => true,
            // SASL_PLAINTEXT explicitly allows logins without TLS.
            Some(SecurityProtocol { tls: false, sasl: true }) => false,
            // Otherwise a truststore shows that the operator expects TLS.
            Some(SecurityProtocol { tls: false, sasl: false }) | None => tls.is_some(),
        };
        Ok(Self { sasl, tls, logs_in_only_over_tls })
    }

    /// Reads the files that the settings name.
    fn into_security(self) -> Result<ChannelSecurity, ConfigError> {
        let security = match self.tls {
            Some(files) => ChannelSecurity::default().with_tls(&files).map_err(ConfigError::new)?,
            None => ChannelSecurity::default(),
        };
        let security = if self.logs_in_only_over_tls { security.logging_in_only_over_tls() } else { security };
        match self.sasl {
            Some(SaslSettings::Password(credentials)) => Ok(security.with_sasl(credentials)),
            Some(SaslSettings::Kerberos { login, service }) => security.with_kerberos(&login, &service),
            Some(SaslSettings::OAuth(login)) => security.with_oauth(login),
            None => Ok(security),
        }
    }
}

/// The reason why a key is refused.
pub(super) fn unsupported_key_reason(key: &str) -> &'static str {
    match key {
        "ssl.truststore.password" | "ssl.keystore.password" => "has no effect on PEM files: remove it",
        "ssl.key.password" => {
            "is for encrypted keys, which are not supported: decrypt the key with `openssl pkey -in KEY -out PLAIN`, \
             restrict that file's permissions, and remove the setting"
        }
        "ssl.truststore.certificates" => {
            "is not supported: write the certificates to a file, and set ssl.truststore.location to its path"
        }
        "ssl.keystore.certificate.chain" | "ssl.keystore.key" => {
            "is not supported: write chain and key to one file, and set ssl.keystore.location to its path"
        }
        _ => "is not supported and would have no effect: remove it",
    }
}

/// Reads settings, and names the key in every error. Errors never show a value, because it may be a misplaced password.
pub(super) struct SettingsReader<'a>(pub(super) &'a Properties);

impl<'a> SettingsReader<'a> {
    /// The value, trimmed; `None` if it is missing or empty.
    fn get_resolved(&self, key: &str) -> Result<Option<&'a str>, ConfigError> {
        self.0.get_resolved(key).map_err(ConfigError::new)
    }

    /// The location of a store. Its type must be set, because Kafka's default is JKS.
    pub(super) fn pem_location(&self, store: &str) -> Result<Option<PathBuf>, ConfigError> {
        let Some(location) = self.get_resolved(&format!("ssl.{store}.location"))? else { return Ok(None) };
        match self.get_resolved(&format!("ssl.{store}.type"))? {
            Some(kind) if kind.eq_ignore_ascii_case("PEM") => Ok(Some(location.into())),
            _ => Err(ConfigError::new(format!(
                "ssl.{store}.type is not PEM, the only supported type: convert it with `openssl pkcs12` (a JKS \
                 store with `keytool -importkeystore -deststoretype PKCS12` first), and set the type to PEM"
            ))),
        }
    }
}

fn read_sasl_settings(keys: &SettingsReader<'_>) -> Result<Option<SaslSettings>, ConfigError> {
    let mechanism = keys.get_resolved("sasl.mechanism")?;
    let Some(config) = keys.get_resolved("sasl.jaas.config")? else {
        return match mechanism {
            Some(_) => Err(ConfigError::new(
                "sasl.jaas.config is missing: it must contain the login module with the credentials",
            )),
            None => Ok(None),
        };
    };
    let module = jaas::parse(config).map_err(jaas_config_error)?;
    let known = format!("{}, {GSSAPI}, {OAUTHBEARER}", SaslMechanism::ALL.map(SaslMechanism::name).join(", "));

    // GSSAPI is Kafka's default.
    let default_mechanism = (module.class == jaas::KERBEROS_MODULE).then_some(GSSAPI);
    let settings = match mechanism.or(default_mechanism) {
        None => return Err(ConfigError::new(format!("sasl.mechanism is missing: set it to one of {known}"))),
        Some(GSSAPI) => {
            let login = kerberos::login(&module, keys.0).map_err(jaas_config_error)?;
            let service = keys.get_resolved(SERVICE_NAME)?.or(module.options.get("serviceName").map(String::as_str));
            let service = service.ok_or_else(|| {
                ConfigError::new(format!(
                    "{SERVICE_NAME} is missing: set it to the first part of the brokers' principals"
                ))
            })?;
            SaslSettings::Kerberos { login, service: service.to_owned() }
        }
        Some(OAUTHBEARER) => SaslSettings::OAuth(oauth::login(&module, keys.0)?),
        Some(other) => {
            let unknown = |_| ConfigError::new(format!("sasl.mechanism is {other:?}: use one of {known}"));
            SaslSettings::Password(read_credentials(other.parse().map_err(unknown)?, &module)?)
        }
    };
    Ok(Some(settings))
}

fn jaas_config_error(reason: impl std::fmt::Display) -> ConfigError {
    ConfigError::new(format!("sasl.jaas.config: {reason}"))
}

fn read_credentials(mechanism: SaslMechanism, module: &jaas::LoginModule) -> Result<SaslCredentials, ConfigError> {
    let wanted = match mechanism {
        SaslMechanism::Plain => jaas::PLAIN_MODULE,
        SaslMechanism::ScramSha256 | SaslMechanism::ScramSha512 => jaas::SCRAM_MODULE,
    };
    if module.class != wanted {
        return Err(jaas_config_error(format!("{mechanism} needs the login module {wanted}")));
    }
    if module.options.get("tokenauth").is_some_and(|value| value.eq_ignore_ascii_case("true")) {
        return Err(jaas_config_error("delegation tokens (tokenauth) are for clients, not for a controller"));
    }

    let option = |name: &str| {
        let given = module.options.get(name).filter(|value| !value.is_empty());
        given.cloned().ok_or_else(|| jaas_config_error(format!("{name} is missing")))
    };
    Ok(SaslCredentials {
        mechanism,
        user: option("username").map_err(ConfigError::new)?,
        password: Secret::new(option("password").map_err(ConfigError::new)?),
    })
}

fn read_tls_settings(keys: &SettingsReader<'_>) -> Result<Option<BrokerFiles>, ConfigError> {
    for key in ["ssl.protocol", "ssl.enabled.protocols"] {
        let versions = keys.get_resolved(key)?.unwrap_or("TLSv1.2");
        if !versions.split(',').any(|version| matches!(version.trim(), "TLS" | "TLSv1.2" | "TLSv1.3")) {
            return Err(ConfigError::new(format!("{key}: only TLSv1.2 and TLSv1.3 are supported")));
        }
    }

    let algorithm = "ssl.endpoint.identification.algorithm";
    // Unlike for other keys, an empty value differs from a missing one.
    let verify_host = match keys.0.get(algorithm).map(str::trim) {
        None => true,
        Some("") => false,
        Some(given) if given.eq_ignore_ascii_case("https") => true,
        Some(_) => return Err(ConfigError::new(format!("{algorithm} must be https, or empty to accept any host"))),
    };

    let identity = keys.pem_location("keystore")?.map(|file| IdentityFiles { certificate: file.clone(), key: file });
    match (keys.pem_location("truststore")?, identity) {
        (Some(authorities), identity) => Ok(Some(BrokerFiles { authorities, identity, verify_host })),
        (None, None) => Ok(None),
        (None, Some(_)) => Err(ConfigError::new(
            "ssl.truststore.location is missing: set it to a PEM file with the certificates of the \
             authorities that signed the brokers' certificates",
        )),
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    const SCRAM: &str = "sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \\\n  \
                         username=\"admin\" password=\"hunter2\";\n";
    const PLAIN: &str = "sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
                         username=\"admin\" password=\"hunter2\";\n";
    const KERBEROS: &str = "sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required keyTab=\"/k\" \
                            principal=\"a@B\";\n";

    fn settings(text: &str) -> Result<ClientSettings, ConfigError> {
        ClientSettings::of(&Properties::parse(text).unwrap())
    }

    #[test]
    fn kafkas_settings_of_a_client_are_taken_over() {
        let text = format!(
            "security.protocol=SASL_SSL\nbootstrap.servers=b:9092\nsasl.mechanism=SCRAM-SHA-512\n{SCRAM}\
             ssl.truststore.type=PEM\nssl.truststore.location=/ca.pem\nssl.keystore.type=pem\n\
             ssl.keystore.location=/own.pem\nssl.protocol=TLSv1.3\nssl.endpoint.identification.algorithm=\n"
        );
        let read = settings(&text).unwrap();
        let sasl = SaslCredentials {
            mechanism: SaslMechanism::ScramSha512,
            user: "admin".into(),
            password: Secret::new("hunter2"),
        };
        let own = PathBuf::from("/own.pem");
        let identity = Some(IdentityFiles { certificate: own.clone(), key: own });
        let tls = BrokerFiles { authorities: "/ca.pem".into(), identity, verify_host: false };
        assert_eq!(
            read,
            ClientSettings { sasl: Some(SaslSettings::Password(sasl)), tls: Some(tls), logs_in_only_over_tls: true }
        );
        assert!(!format!("{read:?}").contains("hunter2"));

        let plain = settings(&format!("sasl.mechanism=PLAIN\n{PLAIN}")).unwrap();
        assert_matches!(plain, ClientSettings { sasl: Some(SaslSettings::Password(login)), tls: None, .. } if login.mechanism == SaslMechanism::Plain);
        let kerberos = settings(&format!("{KERBEROS}{SERVICE_NAME}=kafka")).unwrap();
        let login = KeytabLogin { principal: "a@B".into(), keytab: "/k".into(), krb5_conf: None };
        assert_eq!(kerberos.sasl, Some(SaslSettings::Kerberos { login, service: "kafka".into() }));
        let tls = settings("ssl.truststore.type=PEM\nssl.truststore.location=/ca.pem").unwrap();
        assert!(tls.sasl.is_none() && tls.tls.unwrap().verify_host);
    }

    #[test]
    fn a_login_needs_tls_unless_the_file_has_none_or_says_otherwise() {
        const AUTHORITIES: &str = "ssl.truststore.type=PEM\nssl.truststore.location=/ca.pem\n";
        for (protocol, authorities, needs_tls) in [
            ("", "", false),
            ("", AUTHORITIES, true),
            ("SASL_SSL", "", true),
            ("sasl_ssl", AUTHORITIES, true),
            ("PLAINTEXT", AUTHORITIES, true),
            ("SASL_PLAINTEXT", AUTHORITIES, false),
        ] {
            let read = settings(&format!("security.protocol={protocol}\nsasl.mechanism=PLAIN\n{PLAIN}\n{authorities}"));
            let security = ClientSettings { tls: None, ..read.unwrap() }.into_security().unwrap();
            let unencrypted =
                metadata_core::image::ListenerEndpoint { host: "b".into(), port: 1, security_protocol: 2 };
            assert_eq!(security.for_endpoint(&unencrypted).is_err(), needs_tls, "{protocol} {authorities}");
        }
    }

    #[test]
    fn what_cannot_be_honoured_is_refused_by_its_key() {
        let other = "sasl.mechanism=PLAIN\nsasl.jaas.config=com.example.Login required password=\"hunter2\";";
        let unnamed = "sasl.mechanism=PLAIN\nsasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule \
                       required password=\"hunter2\";";
        let token = format!("sasl.mechanism=SCRAM-SHA-256\n{}", SCRAM.replace(';', " tokenauth=true;"));
        for (text, parts) in [
            (SCRAM, &["sasl.mechanism is missing", "SCRAM-SHA-256"][..]),
            ("sasl.mechanism=PLAIN", &["sasl.jaas.config is missing"]),
            (&format!("sasl.mechanism=GSSAPI\n{PLAIN}"), &["sasl.jaas.config", "Krb5LoginModule"]),
            (&format!("sasl.mechanism=AWS_MSK_IAM\n{PLAIN}"), &["AWS_MSK_IAM", "GSSAPI"]),
            (KERBEROS, &["sasl.kerberos.service.name is missing"]),
            (&KERBEROS.replace("keyTab", "ticketCache"), &["keyTab is missing", "no ticket cache"]),
            (&format!("sasl.mechanism=PLAIN\n{SCRAM}"), &["sasl.jaas.config", "PlainLoginModule"]),
            (&format!("sasl.mechanism=SCRAM-SHA-256\n{PLAIN}"), &["sasl.jaas.config", "ScramLoginModule"]),
            (other, &["needs the login module"]),
            (unnamed, &["username is missing"]),
            (&token, &["delegation tokens"]),
            ("sasl.mechanism=PLAIN\nsasl.jaas.config=${file:/a:b}", &["sasl.jaas.config", "config provider"]),
            ("security.protocol=hunter2", &["security.protocol must be"]),
            ("sasl.login.class=x", &["sasl.login.class is not supported"]),
            ("ssl.truststore.location=/ca.jks", &["ssl.truststore.type is not PEM", "keytool"]),
            ("ssl.truststore.type=PKCS12\nssl.truststore.location=/ca.p12", &["ssl.truststore.type", "openssl pkcs12"]),
            ("ssl.keystore.type=PEM\nssl.keystore.location=/own.pem", &["ssl.truststore.location is missing"]),
            ("ssl.truststore.password=hunter2", &["ssl.truststore.password", "no effect on PEM"]),
            ("ssl.key.password=hunter2", &["ssl.key.password", "openssl pkey"]),
            ("ssl.keystore.key=hunter2", &["ssl.keystore.key", "one file"]),
            ("ssl.enabled.protocols=TLSv1.1", &["only TLSv1.2"]),
            ("ssl.endpoint.identification.algorithm=none", &["https, or empty"]),
        ] {
            let reason = settings(text).unwrap_err();
            for part in parts {
                assert!(reason.to_string().contains(part), "{text}: {reason}");
            }
            assert!(!reason.to_string().contains("hunter2"), "{reason}");
        }
    }

    /// As `hand_over::SuccessorConfig` writes it, and as an operator may have extended it.
    #[test]
    fn controllers_speak_with_each_other_as_their_file_says() {
        let file = |security: &str| {
            Properties::new()
                .with("controller.listener.names", "CTRL")
                .with("listener.security.protocol.map", format!("PLAINTEXT:PLAINTEXT,CTRL:{security}"))
        };
        assert_eq!(inter_controller_security(&file("PLAINTEXT")).unwrap().0, SecurityProtocol::PLAINTEXT);
        let login = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"controller\" \
                     password=\"hunter2\" user_controller=\"hunter2\";";
        let sasl = file("SASL_PLAINTEXT").with("sasl.mechanism.controller.protocol", "PLAIN");
        let (protocol, security) =
            inter_controller_security(&sasl.clone().with("listener.name.ctrl.plain.sasl.jaas.config", login)).unwrap();
        assert!(protocol.sasl && !protocol.tls);
        assert!(format!("{security:?}").contains("controller") && !format!("{security:?}").contains("hunter2"));
        let tls = file("SSL")
            .with("listener.name.ctrl.ssl.keystore.type", "PEM")
            .with("listener.name.ctrl.ssl.keystore.location", "/own.pem");
        for (file, part) in [
            (Properties::new(), "listener.security.protocol.map has no entry"),
            (sasl, "sasl.jaas.config is missing"),
            (tls, "ssl.truststore.location is missing"),
        ] {
            let reason = inter_controller_security(&file).unwrap_err();
            assert!(reason.to_string().contains(part), "{reason}");
        }
    }

    #[test]
    fn a_file_that_cannot_be_used_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("client.properties");
        let absent = channel_security(&file).unwrap_err().to_string();
        assert!(absent.contains("client.properties: No such file"), "{absent}");
        std::fs::write(&file, format!("sasl.mechanism=PLAIN\n{PLAIN}")).unwrap();
        assert!(!format!("{:?}", channel_security(&file).unwrap()).contains("hunter2"));
        std::fs::write(&file, "ssl.truststore.type=PEM\nssl.truststore.location=/not/there.pem").unwrap();
        let wrong = channel_security(&file).unwrap_err().to_string();
        let reason = if cfg!(feature = "tls") { "/not/there.pem" } else { "feature \"tls\"" };
        assert!(wrong.contains("client.properties") && wrong.contains(reason), "{wrong}");
    }
}
