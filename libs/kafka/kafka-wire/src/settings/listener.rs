//! The security settings for a listener in a Kafka controller's configuration file: the protocol, and the users.

use std::path::PathBuf;

use kafka_config::jaas::{self, USER_OPTION_PREFIX};
use kafka_config::{ConfigError, Properties, SecurityProtocol};
use metadata_core::secret::Secret;

use super::client::{SettingsReader, unsupported_key_reason};
use super::kerberos;
use crate::kerberos::{GSSAPI, KerberosService};
use crate::server::{ClientCertificates, ListenerFiles, PLAIN, PlainUsers, TlsPolicy};

const KEY_PASSWORD: &str = "ssl.key.password";

/// The entry of `listener.security.protocol.map` for this listener.
///
/// # Errors
/// The protocol does not exist in Kafka.
fn protocol_of(properties: &Properties, listener: &str) -> Result<Option<SecurityProtocol>, ConfigError> {
    const MAP: &str = "listener.security.protocol.map";
    SecurityProtocol::in_map(properties.get(MAP), listener)
        .map_err(|reason| ConfigError::new(format!("{MAP}: {reason}")))
}

/// The settings for the listener between brokers.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct BrokersListener {
    /// Its entry in `listener.security.protocol.map`.
    pub protocol: Option<SecurityProtocol>,
    /// Whether clients authenticate with mTLS there: `ssl.client.auth`, without SASL.
    pub uses_mtls: bool,
    /// Whether clients are asked for a certificate, instead of SASL or in addition to it.
    pub asks_for_certificates: bool,
    /// Whether clients may leave out the certificate.
    pub is_certificate_optional: bool,
    /// How it accepts Kerberos tickets, if it does.
    pub kerberos: Option<KerberosService>,
}

/// The TLS settings of a controller's listener with this name: its own certificate, and whether it asks clients for
/// theirs. Returns `None` if it has no TLS. As in Kafka, a key with the listener's prefix takes precedence. The files
/// are not read.
///
/// # Errors
/// The key, and why its value can't be used.
pub fn listener_files(properties: &Properties, listener: &str) -> Result<Option<ListenerFiles>, ConfigError> {
    let settings = BrokersListener::read(properties, listener)?;
    let Some(protocol) = settings.protocol.filter(|protocol| protocol.tls) else { return Ok(None) };

    let store = |store: &str, purpose: &str| store_file(properties, listener, store, purpose);
    let at_listener = |why: ConfigError| ConfigError::new(format!("listener {listener} is {protocol}, but {why}"));
    let keystore = store("keystore", "the controller's key and certificate").map_err(at_listener)?;
    if properties.get_for_listener(listener, KEY_PASSWORD).is_some() {
        return Err(at_listener(ConfigError::new(format!("{KEY_PASSWORD} {}", unsupported_key_reason(KEY_PASSWORD)))));
    }

    let authorities = || store("truststore", "the authorities of its clients' certificates").map_err(at_listener);
    let clients = match (settings.asks_for_certificates, settings.is_certificate_optional) {
        (false, _) => ClientCertificates::NotAsked,
        (true, false) => ClientCertificates::Required(authorities()?),
        (true, true) => ClientCertificates::Requested(authorities()?),
    };

    // The mapping rules apply only without SASL, because otherwise the principal is the SASL user.
    let rules =
        if settings.uses_mtls { properties.get_for_listener(listener, "ssl.principal.mapping.rules") } else { None };
    let list = |key| {
        let names = properties.get_for_listener(listener, key).unwrap_or_default().split(',').map(str::trim);
        names.filter(|name| !name.is_empty()).map(str::to_owned).collect()
    };
    Ok(Some(ListenerFiles {
        certificate: keystore.clone(),
        key: keystore,
        clients,
        principal_rules: rules.map(str::to_owned),
        policy: TlsPolicy { protocols: list("ssl.enabled.protocols"), cipher_suites: list("ssl.cipher.suites") },
    }))
}

/// The PEM file that is a listener's `keystore` or `truststore`. `purpose` is what it must contain, for the error.
fn store_file(properties: &Properties, listener: &str, store: &str, purpose: &str) -> Result<PathBuf, ConfigError> {
    let location_key = format!("ssl.{store}.location");
    let type_key = format!("ssl.{store}.type");
    let password_key = format!("ssl.{store}.password");
    let mut found = Properties::new();
    for key in [&location_key, &type_key, &password_key] {
        if let Some(value) = properties.get_for_listener(listener, key) {
            found = found.with(key, value);
        }
    }

    let Some(file) = SettingsReader(&found).pem_location(store)? else {
        return Err(ConfigError::new(format!("{location_key} is missing: set it to a PEM file with {purpose}")));
    };
    // Kafka's controller refuses a password for a PEM store, so it would not start after the hand-over.
    if found.get(&password_key).is_some() {
        return Err(ConfigError::new(format!("{password_key} {}", unsupported_key_reason(&password_key))));
    }
    Ok(file)
}

impl BrokersListener {
    /// Reads the settings for the listener with this name.
    ///
    /// # Errors
    /// As [`ListenerSettings::read`].
    pub fn read(properties: &Properties, listener: &str) -> Result<Self, ConfigError> {
        let protocol = protocol_of(properties, listener)?;
        let SecurityProtocol { tls, sasl } = protocol.unwrap_or(SecurityProtocol::PLAINTEXT);
        // At a SASL listener, only the `ssl.client.auth` with the listener's prefix counts (KIP-684).
        let auth = if sasl {
            properties.get(&format!("listener.name.{}.ssl.client.auth", listener.to_lowercase()))
        } else {
            properties.get_for_listener(listener, "ssl.client.auth")
        };
        let auth = auth.unwrap_or("none").trim().to_lowercase();
        let asks_for_certificates = tls && auth != "none";

        let service = kerberos::service(properties, listener)?;
        Ok(Self {
            protocol,
            uses_mtls: asks_for_certificates && !sasl,
            asks_for_certificates,
            is_certificate_optional: auth == "requested",
            kerberos: if sasl { service } else { None },
        })
    }
}

/// The settings for one listener.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ListenerSettings {
    /// Its entry in `listener.security.protocol.map`.
    pub protocol: Option<SecurityProtocol>,
    /// The users that may authenticate with PLAIN, if that is its mechanism.
    pub users: Option<PlainUsers>,
    /// The user as which controllers authenticate to each other, if it is set.
    pub login: Option<String>,
    /// How it accepts tickets, if its mechanism is GSSAPI.
    pub kerberos: Option<KerberosService>,
}

impl ListenerSettings {
    /// Reads the settings for the listener with this name.
    ///
    /// # Errors
    /// The key, and why its value can't be used.
    pub fn read(properties: &Properties, listener: &str) -> Result<Self, ConfigError> {
        let protocol = protocol_of(properties, listener)?;
        if !protocol.is_some_and(|protocol| protocol.sasl) {
            return Ok(Self { protocol, ..Self::default() });
        }

        let is_plain = properties.get("sasl.mechanism.controller.protocol").map(str::trim) == Some(PLAIN);
        if !is_plain && let Some(service) = kerberos::service(properties, listener)? {
            return Ok(Self { protocol, kerberos: Some(service), ..Self::default() });
        }

        let (users, login) = read_plain_users(properties, listener)?;
        Ok(Self { protocol, users: Some(users), login, kerberos: None })
    }

    /// The one SASL mechanism of the listener; `None` without SASL.
    pub fn mechanism(&self) -> Option<&'static str> {
        if self.kerberos.is_some() {
            Some(GSSAPI)
        } else if self.users.is_some() {
            Some(PLAIN)
        } else {
            None
        }
    }
}

/// The users that may authenticate with PLAIN, and the user as which controllers log in to each other. The latter is
/// `None` unless the module's `username` and `password` match one of the users.
fn read_plain_users(properties: &Properties, listener: &str) -> Result<(PlainUsers, Option<String>), ConfigError> {
    let prefix = format!("listener.name.{}", listener.to_lowercase());
    let mechanisms = properties.get_for_listener(listener, "sasl.enabled.mechanisms").unwrap_or_default();
    let has_plain = mechanisms.split(',').any(|name| name.trim() == PLAIN);
    if !has_plain {
        let listener_key = format!("{prefix}.sasl.enabled.mechanisms");
        return Err(ConfigError::new(format!(
            "{listener_key} has no {PLAIN}, and there is no {} for Kerberos: set one of them. These controllers can't use \
             another mechanism at their own listener, because SCRAM and OAUTHBEARER would need a running cluster",
            kerberos::module_key(listener)
        )));
    }

    let key = format!("{prefix}.plain.sasl.jaas.config");
    let config = properties.get_resolved(&key).map_err(ConfigError::new)?.ok_or_else(|| {
        ConfigError::new(format!("{key} is missing: it must contain the users, as user_NAME=\"PASSWORD\""))
    })?;
    let module = jaas::parse(config).map_err(|reason| ConfigError::new(format!("{key}: {reason}")))?;
    if module.class != jaas::PLAIN_MODULE {
        return Err(ConfigError::new(format!("{key}: {PLAIN} needs the login module {}", jaas::PLAIN_MODULE)));
    }

    let option = |name: &str| module.options.get(name);
    let login = option("username").filter(|name| {
        option("password").is_some_and(|password| option(&format!("{USER_OPTION_PREFIX}{name}")) == Some(password))
    });
    let login = login.cloned();

    let users = module.options.into_iter().filter_map(|(option, password)| {
        let name = option.strip_prefix(USER_OPTION_PREFIX).filter(|name| !name.is_empty())?;
        Some((name.to_owned(), Secret::new(password)))
    });
    let users = PlainUsers::from_iter(users);
    if users.names().next().is_none() {
        return Err(ConfigError::new(format!("{key} contains no user_NAME, so no client could authenticate")));
    }
    Ok((users, login))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listener_with_tls_has_the_certificates_that_kafka_would_give_it() {
        use ClientCertificates::{NotAsked, Requested, Required};
        const OWN: &str = "ssl.keystore.type=PEM\nssl.keystore.location=own\n";
        const BOTH: &str =
            "ssl.keystore.type=PEM\nssl.keystore.location=own\nssl.truststore.type=PEM\nssl.truststore.location=ca\n";
        for (protocol, stores, more, expected) in [
            ("SSL", BOTH, "", Ok(("own", NotAsked))),
            ("SSL", OWN, "listener.name.a.ssl.keystore.location=other", Ok(("other", NotAsked))),
            ("SSL", BOTH, "ssl.client.auth=required", Ok(("own", Required("ca".into())))),
            ("SASL_SSL", BOTH, "ssl.client.auth=required", Ok(("own", NotAsked))),
            ("SASL_SSL", BOTH, "listener.name.a.ssl.client.auth=requested", Ok(("own", Requested("ca".into())))),
            ("SSL", "", "", Err("ssl.keystore.location is missing")),
            ("SSL", OWN, "ssl.keystore.type=JKS", Err("ssl.keystore.type is not PEM")),
            ("SSL", OWN, "ssl.keystore.password=x", Err("ssl.keystore.password has no effect")),
            ("SSL", OWN, "ssl.key.password=x", Err("encrypted keys")),
            ("SSL", OWN, "ssl.client.auth=required", Err("ssl.truststore.location is missing")),
        ] {
            let text = format!("listener.security.protocol.map=A:{protocol},B:PLAINTEXT\n{stores}{more}");
            let properties = Properties::parse(&text).unwrap();
            match (listener_files(&properties, "A").map(Option::unwrap), expected) {
                (Ok(files), Ok((own, clients))) => {
                    assert_eq!((files.key, files.clients), (own.into(), clients), "{text}")
                }
                (Err(why), Err(part)) => assert!(why.to_string().contains(part), "{text}: {why}"),
                other => panic!("{text}: {other:?}"),
            }
            assert!(listener_files(&properties, "B").unwrap().is_none());
        }
    }

    const LOGINS: &str = "listener.name.ctrl.sasl.enabled.mechanisms=PLAIN\nlistener.name.ctrl.plain.sasl.jaas.config=\
                          org.apache.kafka.common.security.plain.PlainLoginModule required username=\"controller\" \
                          password=\"hunter2\" user_controller=\"hunter2\" user_broker=\"hunter3\";\n";

    fn words(text: &str) -> Result<ListenerSettings, ConfigError> {
        ListenerSettings::read(&Properties::parse(text).unwrap(), "CTRL")
    }

    #[test]
    fn brokers_go_by_their_certificates_on_a_listener_without_sasl() {
        let read = |text: &str| BrokersListener::read(&Properties::parse(text).unwrap(), "IN").unwrap();
        for (text, protocol, by_certificate) in [
            ("", None, false),
            ("ssl.client.auth=required\n", None, false),
            ("listener.security.protocol.map=IN:SSL\n", Some("SSL"), false),
            ("listener.security.protocol.map=in:ssl\nssl.client.auth=required\n", Some("SSL"), true),
            (
                "listener.security.protocol.map=IN:SSL\nssl.client.auth=required\nlistener.name.in.ssl.client.auth=none\n",
                Some("SSL"),
                false,
            ),
            ("listener.security.protocol.map=IN:SASL_SSL\nssl.client.auth=required\n", Some("SASL_SSL"), false),
        ] {
            let listener = read(text);
            assert_eq!(
                (listener.protocol.map(SecurityProtocol::name), listener.uses_mtls),
                (protocol, by_certificate),
                "{text}"
            );
        }
    }

    #[test]
    fn a_kafka_controllers_file_says_who_may_log_in() {
        let map = "listener.security.protocol.map=A:SSL, ctrl:sasl_ssl\n";
        let read = words(&format!("{map}{LOGINS}")).unwrap();
        assert_eq!(read.protocol.map(SecurityProtocol::name), Some("SASL_SSL"));
        assert_eq!(read.users.as_ref().unwrap().names().collect::<Vec<_>>(), ["broker", "controller"]);
        assert_eq!(read.login.as_deref(), Some("controller"));
        assert!(!format!("{read:?}").contains("hunter"));
        let another =
            words(&format!("{map}{}", LOGINS.replace("password=\"hunter2\" user_c", "password=\"other\" user_c")));
        assert_eq!(another.unwrap().login, None, "it can't be used to authenticate");
        // Without SASL no authentication takes place, whatever else is set.
        let open = words(&format!("listener.security.protocol.map=CTRL:SSL\n{LOGINS}")).unwrap();
        assert_eq!((open.protocol.map(SecurityProtocol::name), open.users), (Some("SSL"), None));
        assert_eq!(words(LOGINS), Ok(ListenerSettings::default()));
        let named_so = BrokersListener::read(&Properties::parse("").unwrap(), "SASL_SSL").unwrap();
        assert_eq!(named_so.protocol.map(SecurityProtocol::name), Some("SASL_SSL"));
    }

    #[test]
    fn what_can_not_be_done_is_named_by_its_key() {
        let sasl = "listener.security.protocol.map=CTRL:SASL_PLAINTEXT\n";
        let other = LOGINS.replace("plain.Plain", "scram.Scram");
        let nobody = LOGINS.replace("user_", "other_");
        let scram = LOGINS.replace("mechanisms=PLAIN", "mechanisms=SCRAM-SHA-512");
        for (text, parts) in [
            ("listener.security.protocol.map=CTRL:TLS", &["listener.security.protocol.map", "TLS"][..]),
            (sasl, &["listener.name.ctrl.sasl.enabled.mechanisms", "PLAIN", "SCRAM"]),
            (&format!("{sasl}{scram}"), &["can't use another mechanism"]),
            (
                &format!("{sasl}sasl.enabled.mechanisms=GSSAPI,PLAIN"),
                &["listener.name.ctrl.plain.sasl.jaas.config is missing"],
            ),
            (&format!("{sasl}{other}"), &["PlainLoginModule"]),
            (&format!("{sasl}{nobody}"), &["contains no user_NAME"]),
            (&format!("{sasl}{}", LOGINS.replace(';', "")), &["jaas.config", "no ; at its end"]),
        ] {
            let reason = words(text).unwrap_err();
            assert!(!reason.to_string().contains("hunter"), "{reason}");
            for part in parts {
                assert!(reason.to_string().contains(part), "{text}: {reason}");
            }
        }
    }
}
