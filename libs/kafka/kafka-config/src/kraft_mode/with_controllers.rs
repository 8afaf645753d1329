//! The configuration with which a broker starts in KRaft mode: its own, without ZooKeeper, plus how to reach the
//! controllers.

use metadata_core::id::NodeId;

use super::{PROTOCOL_MAP, QuorumAddresses};
use crate::{BrokerConfig, ConfigError, Properties, QuorumVoters, SecurityProtocol, jaas};

/// The configuration of broker `id` in KRaft mode. `old` is its configuration in ZooKeeper mode; `controller` is that
/// of a controller, which shows where all controllers are and how they are secured.
///
/// # Errors
/// The controller's configuration lacks one of these settings.
pub fn in_kraft_mode(id: NodeId, old: &BrokerConfig, controller: &Properties) -> Result<Properties, ConfigError> {
    let missing = |key: &str| ConfigError::new(format!("the controller's configuration has no usable {key}"));
    let get = |key: &str| controller.get(key).ok_or_else(|| missing(key));
    let voters: QuorumVoters = get("controller.quorum.voters")?.parse()?;
    let controller_listener = get("controller.listener.names")?;
    let mut protocols = get(PROTOCOL_MAP)?.split(',').filter_map(|entry| entry.split_once(':'));
    let (_, protocol) =
        protocols.find(|(name, _)| name.trim() == controller_listener).ok_or_else(|| missing(PROTOCOL_MAP))?;
    let protocol = protocol.trim();
    let uses_tls = protocol.ends_with("SSL");
    let uses_sasl = protocol.starts_with("SASL_");

    let mut new = old.as_broker(id, &QuorumAddresses { node_id: id, voters, data_dir: Default::default() });
    // The broker's name for the controllers' listener, which may differ from the controllers' own name for it.
    let name = old.controllers_listener();
    let listener_prefix = format!("listener.name.{}.", name.to_lowercase());
    let plain_login_key = format!("{listener_prefix}plain.sasl.jaas.config");

    // TLS: the broker's certificate for the controllers' listener, and the authority that it must trust there.
    let has_listener_tls_settings = new.iter().any(|(key, _)| key.starts_with(&format!("{listener_prefix}ssl.")));
    if uses_tls && !old.reaches_controllers() && !has_listener_tls_settings {
        // Until now the broker reached the controllers at the brokers' own listener, with the same certificate.
        for (setting, value) in old.inter_broker_tls_settings() {
            new.set(&format!("{listener_prefix}{setting}"), value);
        }
    }
    let authority_key = format!("listener.name.{}.ssl.truststore.certificates", controller_listener.to_lowercase());
    if uses_tls && let Some(certificates) = controller.get(&authority_key) {
        add_authority(&mut new, name, certificates)?;
    }

    if old.has_controller_listener() {
        // The operator has configured how brokers talk to the controllers; the credentials may still be missing.
        let has_login =
            new.iter().any(|(key, _)| key.starts_with(&listener_prefix) && key.ends_with("sasl.jaas.config"));
        if has_login || !uses_sasl {
            return Ok(new);
        }
    } else {
        // `as_broker` has only proposed a protocol for the listener. Replace it with the one that the controllers use.
        let entry_prefix = format!("{name}:");
        let map = new.get(PROTOCOL_MAP).unwrap_or_default();
        let map: Vec<&str> = map.split(',').filter(|entry| !entry.trim().starts_with(&entry_prefix)).collect();
        let map = format!("{},{entry_prefix}{protocol}", map.join(","));
        new.set(PROTOCOL_MAP, map);
        new.remove(&format!("{listener_prefix}sasl.enabled.mechanisms"));
    }

    // SASL: the broker's credentials for the controllers' listener.
    if uses_sasl && controller.get("sasl.mechanism.controller.protocol") == Some("GSSAPI") {
        new.remove(&plain_login_key);
        add_kerberos_login(&mut new, old, &listener_prefix, get("sasl.kerberos.service.name")?)?;
    } else if uses_sasl {
        let users_key = format!("listener.name.{}.plain.sasl.jaas.config", controller_listener.to_lowercase());
        // A user who is not a super user may lack ClusterAction, and a broker does not start without it.
        let has_authorizer = controller.get("authorizer.class.name").is_some_and(|class| !class.trim().is_empty());
        let super_users = controller.get("super.users").unwrap_or_default();
        let is_super =
            |user: &str| super_users.split(';').any(|entry| entry.trim().strip_prefix("User:") == Some(user));
        let module = build_broker_jaas_config(get(&users_key)?, |user| !has_authorizer || is_super(user))
            .map_err(|reason| ConfigError::new(format!("{users_key}: {reason}")))?;
        new.set("sasl.mechanism.controller.protocol", "PLAIN");
        new.set(&plain_login_key, module);
    } else {
        new.remove("sasl.mechanism.controller.protocol");
        new.remove(&plain_login_key);
    }
    Ok(new)
}

/// Lets a broker trust the controllers' own authority, unless the operator has given it a truststore for their listener.
///
/// # Errors
/// The broker has a truststore for all listeners. Kafka refuses inline certificates in addition to a truststore file
/// (`DefaultSslEngineFactory`).
fn add_authority(new: &mut Properties, listener: &str, certificates: &str) -> Result<(), ConfigError> {
    let prefix = format!("listener.name.{}.ssl.truststore", listener.to_lowercase());
    if new.get(&format!("{prefix}.location")).is_some() {
        return Ok(());
    }
    if new.get("ssl.truststore.location").or(new.get("ssl.truststore.password")).is_some() {
        return Err(ConfigError::new(format!(
            "it has ssl.truststore.location, so it can't be given the controllers' own authority: put secrets/quorum-ca.pem \
             into a store of the same type and with the same password, and name that in {prefix}.location"
        )));
    }
    new.set(&format!("{prefix}.type"), "PEM");
    new.set(&format!("{prefix}.certificates"), certificates);
    Ok(())
}

/// Lets a broker authenticate to the controllers with the keytab that it has. `listener_prefix` is the prefix of the
/// settings for their listener.
///
/// # Errors
/// The broker has no Kerberos login configured.
fn add_kerberos_login(
    new: &mut Properties,
    old: &BrokerConfig,
    listener_prefix: &str,
    service: &str,
) -> Result<(), ConfigError> {
    const MODULE: &str = "gssapi.sasl.jaas.config";
    let key = format!("{listener_prefix}{MODULE}");

    // Prefer the login module of the controllers' listener, then that of the inter-broker listener, then any other.
    let of_inter_broker_listener = old.inter_broker_settings(MODULE).pop().map(|(_, module)| module);
    let of_any_listener = new.iter().find(|(key, _)| key.ends_with(MODULE)).map(|(_, module)| module);
    let module = new.get(&key).or(of_inter_broker_listener).or(of_any_listener);

    let has_kerberos = |listener: &String| {
        let name = listener.split(':').next().unwrap_or_default();
        let mechanisms = new.get_for_listener(name, "sasl.enabled.mechanisms").unwrap_or("GSSAPI");
        mechanisms.contains("GSSAPI")
            && matches!(SecurityProtocol::in_map(new.get(PROTOCOL_MAP), name), Ok(Some(protocol)) if protocol.sasl)
    };
    match module.map(str::to_owned) {
        Some(module) => new.set(&key, module),
        // The section KafkaServer of its JAAS file applies to the controllers' listener too.
        None if old.listeners().iter().any(has_kerberos) => {}
        None => {
            return Err(ConfigError::new(format!(
                "the controllers ask for Kerberos, but this broker has no keytab: add {key} to its file"
            )));
        }
    }

    new.set("sasl.mechanism.controller.protocol", "GSSAPI");
    new.set(&format!("{listener_prefix}sasl.kerberos.service.name"), service);
    Ok(())
}

/// The JAAS config with which a broker logs in at a listener whose own JAAS config is `config`. It prefers a user that
/// `may_be_a_broker` and is not the controllers' own. Failing that it takes the controllers' user, and then any user.
///
/// # Errors
/// Why `config` can't be used.
fn build_broker_jaas_config(config: &str, may_be_a_broker: impl Fn(&str) -> bool) -> Result<String, ConfigError> {
    let module = jaas::parse(config)?;
    let controllers_user = module.options.get("username");
    let users = || {
        module
            .options
            .iter()
            .filter_map(|(option, password)| Some((option.strip_prefix(jaas::USER_OPTION_PREFIX)?, password)))
    };

    let is_controllers_user = |name: &str| controllers_user.is_some_and(|user| user == name);
    let user = users()
        .find(|(name, _)| !is_controllers_user(name) && may_be_a_broker(name))
        .or_else(|| users().find(|(name, _)| is_controllers_user(name)))
        .or_else(|| users().next());
    let (name, password) =
        user.ok_or_else(|| ConfigError::new("it has no user_NAME, so no client could authenticate"))?;

    let module = jaas::PLAIN_MODULE;
    let name = jaas::escape(name);
    let password = jaas::escape(password);
    Ok(format!("{module} required username=\"{name}\" password=\"{password}\";"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: &str = "broker.id=4\nzookeeper.connect=z:1\nlog.dirs=/a\nlisteners=PLAINTEXT://b:9092\n\
                       authorizer.class.name=kafka.security.authorizer.AclAuthorizer\n";

    fn controller(protocol: &str) -> Properties {
        let users = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"controller\" \
                     password=\"one\" user_controller=\"one\" user_broker=\"t\\\"wo\";";
        Properties::new()
            .with("controller.quorum.voters", "3000@c:9093,3001@d:9093")
            .with("controller.listener.names", "CTRL")
            .with("listener.security.protocol.map", format!("CTRL:{protocol}"))
            .with("listener.name.ctrl.plain.sasl.jaas.config", users)
    }

    fn made(old: &str, protocol: &str) -> Properties {
        in_kraft_mode(NodeId(4), &BrokerConfig::parse(old).expect("a file"), &controller(protocol))
            .expect("a configuration")
    }

    #[test]
    fn a_broker_finds_the_controllers_and_logs_in_as_a_broker() {
        let new = made(OLD, "SASL_PLAINTEXT");
        let get = |key: &str| new.get(key).unwrap_or("nothing").to_owned();
        assert_eq!(get("controller.quorum.voters"), "3000@c:9093,3001@d:9093");
        assert!(get("listener.security.protocol.map").ends_with(",CONTROLLER:SASL_PLAINTEXT"));
        assert_eq!(
            get("listener.name.controller.plain.sasl.jaas.config"),
            r#"org.apache.kafka.common.security.plain.PlainLoginModule required username="broker" password="t\"wo";"#
        );
        assert_eq!((get("process.roles"), get("node.id"), get("log.dirs")), ("broker".into(), "4".into(), "/a".into()));
        assert_eq!(get("zookeeper.connect"), "nothing");
        assert!(BrokerConfig::parse(&new.text()).expect("a file").advice().is_empty());
    }

    #[test]
    fn where_there_is_an_authorizer_a_broker_is_a_super_user() {
        let secured = controller("SASL_PLAINTEXT").with("authorizer.class.name", "X");
        for (super_users, expected) in
            [("User:a;User:broker", "broker"), ("User:controller", "controller"), ("", "controller")]
        {
            let controller = secured.clone().with("super.users", super_users);
            let new = in_kraft_mode(NodeId(4), &BrokerConfig::parse(OLD).expect("a file"), &controller)
                .expect("a configuration");
            let login = new.get("listener.name.controller.plain.sasl.jaas.config").expect("a login");
            assert!(login.contains(&format!("username=\"{expected}\"")), "{super_users}");
        }
    }

    #[test]
    fn with_kerberos_a_broker_uses_the_keytab_that_it_has() {
        let controller = controller("SASL_PLAINTEXT")
            .with("sasl.mechanism.controller.protocol", "GSSAPI")
            .with("sasl.kerberos.service.name", "mq");
        let made = |more: &str| {
            in_kraft_mode(NodeId(4), &BrokerConfig::parse(&format!("{OLD}{more}")).expect("a file"), &controller)
        };
        let other = "listener.name.a.gssapi.sasl.jaas.config=other\n";
        for (more, expected) in [
            (
                &format!("{other}inter.broker.listener.name=IN\nlistener.name.in.gssapi.sasl.jaas.config=own")[..],
                Some("own"),
            ),
            (other, Some("other")),
            ("listeners=SASL_SSL://b:1", None),
        ] {
            let new = made(more).expect("a configuration");
            let get = |key: &str| new.get_for_listener("CONTROLLER", key);
            assert_eq!((get("gssapi.sasl.jaas.config"), get("plain.sasl.jaas.config")), (expected, None), "{more}");
            assert_eq!(
                (get("sasl.mechanism.controller.protocol"), get("sasl.kerberos.service.name")),
                (Some("GSSAPI"), Some("mq"))
            );
        }
        assert!(made("").expect_err("a refusal").to_string().contains("no keytab"));
    }

    #[test]
    fn who_logs_in_nowhere_gets_no_login() {
        let new = made(OLD, "SSL");
        assert!(new.get("listener.security.protocol.map").is_some_and(|map| map.ends_with(",CONTROLLER:SSL")));
        assert!(new.iter().all(|(key, _)| !key.contains("sasl")), "{new:?}");
        let theirs = made(&format!("{OLD}listener.security.protocol.map=CONTROLLER:SASL_SSL\n"), "SSL");
        assert_eq!(theirs.get("listener.security.protocol.map"), Some("CONTROLLER:SASL_SSL"));
    }

    /// Such a file configures the certificate authorities for that listener, and Kafka does not start without
    /// credentials.
    #[test]
    fn who_has_named_the_controllers_listener_still_gets_a_login() {
        const LOGIN: &str = "listener.name.controller.plain.sasl.jaas.config";
        let named = format!(
            "{OLD}listener.security.protocol.map=CONTROLLER:SASL_SSL\nlistener.name.controller.ssl.truststore.location=/t\n"
        );
        let new = made(&named, "SASL_SSL");
        assert!(new.get(LOGIN).is_some_and(|login| login.contains("username=\"broker\"")), "{new:?}");
        assert_eq!(new.get("sasl.mechanism.controller.protocol"), Some("PLAIN"));
        assert_eq!(new.get("listener.name.controller.ssl.truststore.location"), Some("/t"));
        assert_eq!(made(&format!("{named}{LOGIN}=mine\n"), "SASL_SSL").get(LOGIN), Some("mine"));
    }

    #[test]
    fn controllers_are_trusted_as_other_brokers_were() {
        const TRUSTED: &str = "listener.name.controller.ssl.truststore.location";
        let own = "listener.name.in.ssl.truststore.location=/between\nssl.truststore.location=/all\n";
        let rows = [
            ("at the listener between brokers", "inter.broker.listener.name=IN\n", "SASL_SSL", Some("/between")),
            ("everywhere alike", "inter.broker.listener.name=OUT\n", "SSL", None),
            ("no certificates", "inter.broker.listener.name=IN\n", "SASL_PLAINTEXT", None),
            (
                "the operator has said it",
                "inter.broker.listener.name=IN\nlistener.name.controller.ssl.truststore.location=/mine\n",
                "SSL",
                Some("/mine"),
            ),
            (
                "it has reached them before",
                "inter.broker.listener.name=IN\ncontroller.quorum.voters=3000@c:9093\n",
                "SSL",
                None,
            ),
        ];
        for (what, more, protocol, expected) in rows {
            assert_eq!(made(&format!("{OLD}{own}{more}"), protocol).get(TRUSTED), expected, "{what}");
        }
    }

    #[test]
    fn a_controller_of_which_nothing_is_known_is_named() {
        let old = BrokerConfig::parse(OLD).expect("a file");
        let error = in_kraft_mode(NodeId(4), &old, &Properties::new()).expect_err("no controllers are known");
        assert!(error.to_string().contains("controller.quorum.voters"));
    }
}
