//! The settings in a Kafka controller's configuration file that affect how clients' requests are answered.

use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;
use std::time::Duration;

use decisions::authorize::AclAuthorizer;
use decisions::create_topics::TopicDefaults;
use decisions::named_users::NamedUsers;
use decisions::tokens::TokenSettings;
use kafka_common::KafkaPrincipal;
use kafka_config::address_limits::{AddressLimits, BROKERS_PREFIX, PER_IP, PER_IP_OVERRIDES};
use kafka_config::controller_config::{BROKER_SESSION_DEFAULT, find_ignored_settings, keys};
use kafka_config::definitions::{ConfigDefs, RemoteStorage, inherited_by_topics};
use kafka_config::{ConfigError, Properties};
use kafka_wire::client::BrokerSettings;
use kafka_wire::server::ListenerLimits;
use kafka_wire::settings::ListenerSettings;

use crate::serve::AdminOptions;

const AUTHORIZER_CLASS: &str = "authorizer.class.name";

/// The options for serving brokers and clients, from a file.
#[derive(Debug, Clone)]
pub struct ServingSettings {
    /// Authorization and defaults for clients' requests.
    pub admin: AdminOptions,
    /// `broker.session.timeout.ms`.
    pub broker_session: Duration,
    /// `max.connections` and `max.connections.per.ip`.
    pub limits: ListenerLimits,
    /// Whether the file sets `authorizer.class.name`, even if it is empty.
    pub names_authorizer: bool,
    /// A note for each setting in the file that Kafka's controllers use but ours ignore, with the reason.
    pub notes: Vec<String>,
}

impl Default for ServingSettings {
    fn default() -> Self {
        Self {
            admin: AdminOptions::default(),
            broker_session: BROKER_SESSION_DEFAULT,
            limits: ListenerLimits::default(),
            names_authorizer: false,
            notes: Vec::new(),
        }
    }
}

impl ServingSettings {
    /// Reads the properties of a controller; missing ones have Kafka's defaults.
    ///
    /// # Errors
    /// A key with an invalid value.
    pub fn of(properties: &Properties) -> Result<Self, ConfigError> {
        let mut settings = Self::default();
        let admin = &mut settings.admin;
        if let Some(enable) = read_value(properties, "delete.topic.enable")? {
            admin.delete_topics = enable;
        }
        if read_value(properties, "auto.leader.rebalance.enable")? == Some(false) {
            admin.leader_balance_every = None;
        } else if let Some(seconds) = positive(properties, "leader.imbalance.check.interval.seconds")? {
            admin.leader_balance_every = Some(Duration::from_secs(seconds));
        }
        if let Some(percent) = read_value(properties, "leader.imbalance.per.broker.percentage")? {
            admin.leader_imbalance_percent = percent;
        }
        if let Some(enable) = read_value(properties, "unclean.leader.election.enable")? {
            admin.unclean_elections.by_default = enable;
        }
        if let Some(every) = read_millis(properties, "unclean.leader.election.interval.ms")? {
            admin.unclean_elections.check_interval = every;
        }

        let windows: u32 = positive(properties, "controller.quota.window.num")?.unwrap_or(11);
        let seconds: u32 = positive(properties, "controller.quota.window.size.seconds")?.unwrap_or(1);
        admin.mutation_burst = Duration::from_secs(u64::from(windows) * u64::from(seconds));
        admin.topics = topics(properties)?;
        admin.authorizer = authorizer(properties)?;
        admin.named_users = named_users(properties, admin.authorizer.as_ref())?;
        settings.names_authorizer = properties.get(AUTHORIZER_CLASS).is_some();
        admin.tokens = tokens(properties)?;

        admin.brokers_address_limits = AddressLimits::read(BROKERS_PREFIX, |key| properties.get(key));
        if !admin.brokers_address_limits.are_valid() {
            let keys = format!("{BROKERS_PREFIX}{PER_IP} or {BROKERS_PREFIX}{PER_IP_OVERRIDES}");
            return Err(invalid_setting_error(
                &keys,
                "the first must be a number, and the second a list such as 10.0.0.7:0,10.0.0.8:0",
            ));
        }

        let ignored = find_ignored_settings(|key| properties.get(key)).into_iter();
        settings.notes =
            ignored.map(|(key, why)| format!("{key} has no effect while these controllers lead: {why}")).collect();

        if let Some(session) = read_millis(properties, keys::BROKER_SESSION)? {
            settings.broker_session = session;
        }
        let limits = &mut settings.limits;
        for (key, limit) in [
            ("max.connections", &mut limits.connections_max),
            ("max.connections.per.ip", &mut limits.connections_per_ip_max),
        ] {
            if let Some(max) = positive::<u32>(properties, key)? {
                *limit = usize::try_from(max).unwrap_or(usize::MAX);
            }
        }
        Ok(settings)
    }
}

fn invalid_setting_error(key: &str, why: &str) -> ConfigError {
    ConfigError::new(format!("{key}: {why}"))
}

fn read_value<T: FromStr>(properties: &Properties, key: &str) -> Result<Option<T>, ConfigError> {
    properties
        .get_resolved(key)?
        .map(|text| text.to_lowercase().parse().map_err(|_| invalid_setting_error(key, "this is not a valid value")))
        .transpose()
}

/// Reads a number that must be at least 1.
fn positive<T: FromStr + PartialOrd + From<u8>>(properties: &Properties, key: &str) -> Result<Option<T>, ConfigError> {
    let number: Option<T> = read_value(properties, key)?;
    match number {
        Some(number) if number < T::from(1) => Err(invalid_setting_error(key, "it must be at least 1")),
        number => Ok(number),
    }
}

fn read_millis(properties: &Properties, key: &str) -> Result<Option<Duration>, ConfigError> {
    Ok(positive::<u64>(properties, key)?.map(Duration::from_millis))
}

fn topics(properties: &Properties) -> Result<TopicDefaults, ConfigError> {
    let default = TopicDefaults::default();
    let remote = read_value(properties, "remote.log.storage.system.enable")?.unwrap_or(false);
    let target = properties.get_resolved(keys::TARGET_RELEASE)?.map(str::parse).transpose();
    Ok(TopicDefaults {
        partitions: positive(properties, "num.partitions")?.unwrap_or(default.partitions),
        replication_factor: positive(properties, "default.replication.factor")?.unwrap_or(default.replication_factor),
        remote_storage: if remote { RemoteStorage::Enabled } else { RemoteStorage::Disabled },
        target: target.map_err(|why| invalid_setting_error(keys::TARGET_RELEASE, why))?.unwrap_or_default(),
        configs: read_inherited_configs(properties)?,
        ..default
    })
}

/// The brokers' configs that topics inherit.
fn read_inherited_configs(properties: &Properties) -> Result<BTreeMap<String, String>, ConfigError> {
    let mut configs = BTreeMap::new();
    for name in inherited_by_topics() {
        let Some(value) = properties.get(name) else { continue };
        ConfigDefs::broker()
            .check_value(name, value)
            .map_err(|reason| invalid_setting_error(name, &reason.to_string()))?;
        configs.insert(name.to_owned(), value.to_owned());
    }
    Ok(configs)
}

fn read_principals(properties: &Properties, key: &str) -> Result<BTreeSet<KafkaPrincipal>, ConfigError> {
    let listed = properties.get(key).unwrap_or_default().split(';').map(str::trim);
    let users = listed.filter(|user| !user.is_empty()).map(str::parse::<KafkaPrincipal>);
    users.collect::<Result<_, _>>().map_err(|error| invalid_setting_error(key, &error.to_string()))
}

fn authorizer(properties: &Properties) -> Result<Option<AclAuthorizer>, ConfigError> {
    if properties.get(AUTHORIZER_CLASS).is_none_or(|class| class.trim().is_empty()) {
        return Ok(None);
    }
    Ok(Some(AclAuthorizer {
        super_users: read_principals(properties, "super.users")?,
        allow_everyone_if_no_acl_found: read_value(properties, "allow.everyone.if.no.acl.found")?.unwrap_or(false),
    }))
}

/// Reads the users that the operator has named as admins and as brokers. A user of the controllers' own listener also
/// counts as a broker if it is a super user, because that is how brokers in KRaft mode log in.
fn named_users(properties: &Properties, authorizer: Option<&AclAuthorizer>) -> Result<NamedUsers, ConfigError> {
    let names = properties.get(keys::LISTENER_NAMES).unwrap_or("CONTROLLER");
    let listener =
        ListenerSettings::read(properties, names.split(',').next().unwrap_or_default().trim()).unwrap_or_default();
    let listener_users = listener.users.iter().flat_map(|users| users.names()).map(KafkaPrincipal::user);
    let mut brokers = read_principals(properties, keys::BROKER_USERS)?;
    let is_super_user =
        |user: &KafkaPrincipal| authorizer.is_some_and(|authorizer| authorizer.super_users.contains(user));
    brokers.extend(listener_users.filter(is_super_user));
    Ok(NamedUsers {
        has_custom_authorizer: BrokerSettings::of(properties.iter()).custom_authorizer().is_some(),
        admins: read_principals(properties, keys::ADMIN_USERS)?,
        brokers,
    })
}

fn tokens(properties: &Properties) -> Result<Option<TokenSettings>, ConfigError> {
    // Up to Kafka 3.0 the setting was also called `delegation.token.master.key`.
    let secret = properties.get_resolved("delegation.token.secret.key");
    let former = properties.get_resolved("delegation.token.master.key");
    let Some(secret) = secret?.or(former?) else { return Ok(None) };
    let mut settings = TokenSettings::new(secret);
    if let Some(max) = read_millis(properties, "delegation.token.max.lifetime.ms")? {
        settings.max_lifetime = max;
    }
    if let Some(renew) = read_millis(properties, "delegation.token.expiry.time.ms")? {
        settings.renew_lifetime = renew;
    }
    if let Some(every) = read_millis(properties, "delegation.token.expiry.check.interval.ms")? {
        settings.check_expiry_every = every;
    }
    Ok(Some(settings))
}

#[cfg(test)]
mod tests {
    use kafka_config::cluster_settings::{SettingOwner, SettingRole, roles};
    use kafka_config::definitions::ConfigType;
    use kafka_wire::client::KNOWN_AUTHORIZERS;

    use super::*;
    use crate::serve::UncleanElections;

    fn read(text: &str) -> Result<ServingSettings, ConfigError> {
        ServingSettings::of(&Properties::parse(text).unwrap())
    }

    #[test]
    fn a_controllers_file_says_how_clients_are_answered() {
        let text = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
                    super.users=User:admin; User:CN=broker,O=x\nallow.everyone.if.no.acl.found=True\n\
                    delegation.token.secret.key=hidden\ndelegation.token.expiry.check.interval.ms=5000\nlog.retention.hours=2\ncreate.topic.policy.class.name=com.example.Mine\nprincipal.builder.class=\ncontroller.quota.window.num=20\ndelegation.token.max.lifetime.ms=60000\n\
                    leader.imbalance.check.interval.seconds=30\nnum.partitions=6\ndefault.replication.factor=3\ndelete.topic.enable=false\n\
                    unclean.leader.election.enable=TRUE\nunclean.leader.election.interval.ms=1000\n\
                    remote.log.storage.system.enable=true\nbroker.session.timeout.ms=18000\n\
                    max.connections=4000\nmax.connections.per.ip=2147483647\nelse=where\n";
        let ServingSettings { admin, broker_session, limits, names_authorizer, notes } = read(text).unwrap();
        assert_eq!(
            notes,
            ["create.topic.policy.class.name has no effect while these controllers lead: they can't load Java classes"]
        );
        assert_eq!((limits.connections_max, limits.connections_per_ip_max), (4_000, 2_147_483_647));
        assert!(names_authorizer);
        let authorizer = admin.authorizer.clone().unwrap();
        assert!(authorizer.allow_everyone_if_no_acl_found);
        assert!(authorizer.super_users.contains(&KafkaPrincipal::user("CN=broker,O=x")));
        assert_eq!((admin.topics.partitions, admin.topics.replication_factor, admin.delete_topics), (6, 3, false));
        assert_eq!(admin.topics.remote_storage, RemoteStorage::Enabled);
        assert_eq!(admin.mutation_burst, Duration::from_secs(20));
        assert_eq!(admin.topics.configs["log.retention.hours"], "2");
        let tokens = admin.tokens.as_ref().unwrap();
        assert_eq!((tokens.max_lifetime, tokens.check_expiry_every), (Duration::from_secs(60), Duration::from_secs(5)));
        assert_eq!(admin.leader_balance_every, Some(Duration::from_secs(30)));
        assert_eq!(broker_session, Duration::from_secs(18));
        let unclean = UncleanElections { by_default: true, check_interval: Duration::from_secs(1) };
        assert_eq!(admin.unclean_elections, unclean);
        let unbalanced = read("auto.leader.rebalance.enable=false").unwrap();
        assert_eq!(unbalanced.admin.leader_balance_every, None);
        assert!(!format!("{admin:?}").contains("hidden"));
        // A reference that can't be followed must not become the secret.
        let unknown = read("delegation.token.secret.key=${vault:kafka:token}").unwrap_err().to_string();
        assert!(unknown.contains("delegation.token.secret.key contains a reference"), "{unknown}");
        let none = read("").unwrap();
        assert_eq!((none.admin, none.broker_session), (AdminOptions::default(), BROKER_SESSION_DEFAULT));
        assert!(!none.names_authorizer);
        let declined = read("authorizer.class.name=").unwrap();
        assert!(declined.names_authorizer && declined.admin.authorizer.is_none());
    }

    #[test]
    fn every_setting_that_the_table_gives_to_our_controller_changes_what_it_does() {
        // Some settings apply only together with an authorizer or a key for tokens.
        let base = format!("authorizer.class.name={}\ndelegation.token.secret.key=k\n", KNOWN_AUTHORIZERS[0]);
        for SettingRole { name, role, .. } in roles().filter(|row| row.role.is_compared()) {
            let def = ConfigDefs::broker().get(name);
            let (base, value) = match (name, def.map(|def| (def.config_type, def.default))) {
                ("authorizer.class.name", _) => ("", KNOWN_AUTHORIZERS[0]),
                ("delegation.token.secret.key" | "delegation.token.master.key", _) => ("", "k"),
                ("super.users", _) => (&base[..], "User:admin"),
                (_, Some((ConfigType::Boolean, Some("true")))) => ("", "false"),
                (_, Some((ConfigType::Boolean, _)) | None) => (&base[..], "true"),
                (_, Some((ConfigType::Class, _))) => ("", "a.Class"),
                (_, Some((ConfigType::Double | ConfigType::List | ConfigType::String, Some(default)))) => ("", default),
                ("log.segment.bytes", _) => ("", "70"),
                _ => (&base[..], "7"),
            };
            let with = read(&format!("{base}{name}={value}")).unwrap();
            let acts = with.admin != read(base).unwrap().admin;
            assert_eq!(acts, !matches!(role, SettingOwner::Plugin | SettingOwner::Kafka4), "{name}");
            assert_eq!(with.notes.is_empty(), role != SettingOwner::Plugin, "{name}");
        }
    }

    #[test]
    fn with_a_custom_authorizer_the_super_users_are_not_named_users() {
        let text = "authorizer.class.name=com.example.Mine\nsuper.users=User:root;User:own\nzk2kraft.admin.users=User:a\n\
                    zk2kraft.broker.users=User:b\nlistener.security.protocol.map=CONTROLLER:SASL_SSL\nsasl.enabled.mechanisms=PLAIN\n\
                    listener.name.controller.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule \
                    required user_own=\"x\" user_guest=\"y\";";
        let admins = [KafkaPrincipal::user("a")].into();
        let brokers = ["b", "own"].map(KafkaPrincipal::user).into();
        assert_eq!(read(text).unwrap().admin.named_users, NamedUsers { has_custom_authorizer: true, admins, brokers });
    }

    #[test]
    fn what_can_not_be_used_is_named() {
        for wrong in [
            "num.partitions=0",
            "num.partitions=many",
            "default.replication.factor=-1",
            "delete.topic.enable=perhaps",
            "log.retention.ms=soon",
            "broker.session.timeout.ms=0",
            "max.connections=0",
            "zk2kraft.admin.users=admin",
            "authorizer.class.name=kafka.security.authorizer.AclAuthorizer\nsuper.users=admin",
        ] {
            let error = read(wrong).unwrap_err().to_string();
            let key = wrong.lines().last().unwrap().split('=').next().unwrap();
            assert!(error.contains(key), "{error}");
        }
    }
}
