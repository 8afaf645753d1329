//! Derives the controllers' settings from a broker's configuration. Pure.

mod own_listener;
mod settings;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use checks::{BrokerFacts, BrokerProtection};
use kafka_common::LOGIN_PRINCIPAL_TYPE;
use kafka_config::address_limits::{AddressLimits, BROKERS_PREFIX};
use kafka_config::cluster_settings::{ClusterSettings, ConfigFix, MismatchKind, SettingOwner, compare, role_of};
use kafka_config::controller_config::keys;
use kafka_config::jaas::{self, JaasSections, LoginModule};
use kafka_config::{BrokerConfig, Properties, SecurityProtocol};
use kafka_wire::client::keys::{
    AUTHORIZER, CLIENT_AUTH, ENABLED_MECHANISMS, INTER_BROKER_MECHANISM, KERBEROS_RULES, KERBEROS_SERVICE,
    PRINCIPAL_BUILDER, PRINCIPAL_RULES, SET_ACL, VERIFY_HOST,
};
use kafka_wire::client::{BrokerSettings, OAUTHBEARER, key_at};
use kafka_wire::kerberos::GSSAPI;
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::secret::Secret;

use self::settings::{DraftSettings, Secrecy, SettingTemplate};

/// Where a broker has certificates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CertificateStore {
    /// In a setting.
    Inline(String),
    /// In a PEM file.
    Pem(String),
    /// In a JKS or PKCS12 file.
    Java { path: String, password: Secret },
}

/// What the controllers need, as far as one broker shows it.
#[derive(Clone)]
pub struct ControllerDraft<'a> {
    broker: &'a BrokerConfig,
    jaas: &'a JaasSections,
    broker_settings: BrokerSettings,
    is_any_broker_protected: bool,
    /// The lines for the controllers.
    pub settings: DraftSettings,
    /// Files for the folder of secrets, by name.
    pub files: BTreeMap<String, Properties>,
    /// The truststores to write into the folder of secrets, by name, each with the broker's stores whose certificates
    /// it gets.
    pub authorities: BTreeMap<String, Vec<CertificateStore>>,
    /// The listeners that the controllers stand in for.
    pub listeners: BTreeMap<String, SecurityProtocol>,
    /// What the operator has to know or do, in sentences.
    pub notes: Vec<String>,
    /// The same, for what matters only if a broker lacks the forwarding agent.
    pub relay_notes: Vec<String>,
}

/// How a controller logs in with Kerberos.
struct KeytabLogin {
    /// The service name of the brokers' principals.
    service: String,
    /// A login module with which a controller logs in as that service.
    module: SettingTemplate,
}

/// The settings of TLS that say what may be negotiated.
const TLS_POLICY: [&str; 3] = ["ssl.enabled.protocols", "ssl.protocol", "ssl.cipher.suites"];

impl<'a> ControllerDraft<'a> {
    /// Derives the settings for connecting to ZooKeeper and the brokers, and for serving their listeners.
    pub fn of(broker: &'a BrokerConfig, jaas: &'a JaasSections) -> Self {
        let broker_settings = BrokerSettings::of(broker.all());
        let mut draft = Self {
            broker,
            jaas,
            is_any_broker_protected: BrokerProtection::of(&broker_settings).is_some(),
            broker_settings,
            settings: DraftSettings::default(),
            files: BTreeMap::new(),
            authorities: BTreeMap::new(),
            listeners: BTreeMap::new(),
            notes: Vec::new(),
            relay_notes: Vec::new(),
        };
        draft.add_zookeeper();
        draft.add_listeners();
        draft.add_certificates();
        draft.add_keytabs();
        draft.secure_own_listener();
        draft.add_login_at_brokers();
        draft.add_plugins();
        draft
    }

    /// The name of the listener at which brokers reach each other.
    pub fn inter_broker_listener(&self) -> String {
        self.broker_settings.inter_broker_listener()
    }

    /// Whether the broker binds all addresses of its machine for every listener that the controllers stand in for.
    pub fn binds_all_addresses(&self) -> bool {
        self.listeners.keys().all(|name| self.broker_settings.bound_host(name).is_none())
    }

    /// Whether the controllers have a keytab. Its principal has a host's name, so they can't be reached by an address.
    pub fn uses_kerberos(&self) -> bool {
        self.settings.public().keys().any(|key| key.ends_with("gssapi.sasl.jaas.config"))
    }

    fn protocol_of(&self, listener: &str) -> SecurityProtocol {
        self.broker_settings.protocol_of(listener).unwrap_or(SecurityProtocol::PLAINTEXT)
    }

    fn get_for_listener(&self, listener: &str, key: &str) -> Option<&'a str> {
        self.broker.get(&key_at(listener, key)).or_else(|| self.broker.get(key))
    }

    fn copy(&mut self, key: &str) {
        if let Some(value) = self.broker.get(key) {
            self.settings.copy(key, value, Secrecy::ByKey);
        }
    }

    /// Gives the controllers' `listener` the values that these settings have at the brokers' listener `model`.
    fn copy_for_listener(&mut self, keys: &[&str], model: &str, listener: &str) {
        for key in keys {
            if let Some(value) = self.get_for_listener(model, key) {
                self.settings.set(&key_at(listener, key), value);
            }
        }
    }

    fn add_zookeeper(&mut self) {
        let is_copied = |key: &str| {
            key.starts_with("password.encoder.")
                || [SET_ACL, "zookeeper.session.timeout.ms", "zookeeper.ssl.client.enable"].contains(&key)
        };
        for (key, _) in self.broker.all() {
            if is_copied(key) {
                self.copy(key);
            }
        }
        self.settings.set(keys::BROKER_SESSION, self.broker.kraft_session().as_millis());

        let login = self.jaas.get("Client").and_then(|modules| modules.first());
        let has_keystore = self.broker.get("zookeeper.ssl.keystore.location").is_some();
        let needs_sasl = login.is_some() || (self.broker_settings.secures_znodes() && !has_keystore);
        if needs_sasl {
            // The operator supplies the file if the brokers have a keytab in place of a password, or if their JAAS file
            // is not known.
            self.settings.set_template("zookeeper.auth.sasl.file", &SettingTemplate::secret_file("zookeeper-login"));
            let option = |name: &str| login?.options.get(name);
            if let Some(user) = option("username")
                && let Some(password) = option("password")
            {
                self.files.insert(
                    "zookeeper-login".into(),
                    Properties::new().with("username", user).with("password", password),
                );
            }
        }

        if self.broker.get("zookeeper.ssl.client.enable").is_some_and(|value| value.eq_ignore_ascii_case("true")) {
            let store = find_store("truststore", |key| self.broker.get(&format!("zookeeper.{key}")));
            self.add_truststore("zookeeper.", &SettingTemplate::secret_file("zookeeper-ca.pem"), store);
            if has_keystore {
                self.set_store("zookeeper.", "keystore", &SettingTemplate::secret_file("zookeeper.pem"));
            }
        }
    }

    fn set_store(&mut self, prefix: &str, store: &str, file: &SettingTemplate) {
        self.settings.set(&format!("{prefix}ssl.{store}.type"), "PEM");
        self.settings.set_template(&format!("{prefix}ssl.{store}.location"), file);
    }

    fn add_truststore(
        &mut self,
        prefix: &str,
        file: &SettingTemplate,
        stores: impl IntoIterator<Item = CertificateStore>,
    ) {
        self.set_store(prefix, "truststore", file);
        let known = self.authorities.entry(file.name_file().to_owned()).or_default();
        for store in stores {
            if !known.contains(&store) {
                known.push(store);
            }
        }
    }

    fn add_listeners(&mut self) {
        let inter_broker = self.inter_broker_listener();
        let for_brokers: Vec<_> = self.broker_settings.listeners_for_controller().collect();
        let names: Vec<_> = self
            .broker
            .listeners()
            .iter()
            .filter_map(|listener| Some(listener.split_once("://")?.0.to_uppercase()))
            .collect();
        let has_any_login = names.iter().any(|name| self.broker_settings.has_login_at(name));
        self.listeners = for_brokers.iter().map(|name| (name.clone(), self.protocol_of(name))).collect();

        // Each listener for clients gets a relay, unless there is a reason against it, which a note then gives.
        for name in names.into_iter().filter(|name| !for_brokers.contains(name)) {
            let protocol = self.protocol_of(&name);
            let why = if self.broker_settings.has_mtls_at(&name) {
                "they authenticate with certificates, which a controller can't pass on".to_owned()
            } else if self.broker_settings.is_on_loopback(&name) && !self.broker_settings.is_on_loopback(&inter_broker)
            {
                "it is only for the broker's own machine".to_owned()
            } else if has_any_login && !self.broker_settings.has_login_at(&name) {
                format!(
                    "it has no login, so the network must be what protects it. If that protects the controllers too, add \"{name}\" = \"{protocol}\" \
                     to brokers.listeners, and {name} to {}",
                    keys::FIREWALLED_LISTENERS
                )
            } else {
                self.relay_notes.extend(self.broker_settings.translated_address(&name).map(|address| {
                    format!(
                        "clients of {name} reach this broker at {address}. Unless they can reach the controllers' hosts too, add {name} to \
                         [controllers.addresses], as in docs/reference/cli/init.md"
                    )
                }));
                self.listeners.insert(name, protocol);
                continue;
            };
            self.relay_notes.push(format!("clients at {name} can't create or delete topics from the takeover until the first broker is restarted, and may fail to until the last one is: {why}"));
        }

        if self.broker_settings.has_mtls_at(&inter_broker) && self.broker.get(AUTHORIZER).is_some() {
            self.notes.push(
                "the brokers will know each controller by its certificate: allow those users ClusterAction, Describe, DescribeConfigs and IdempotentWrite on the cluster"
                    .to_owned(),
            );
        }
    }

    /// The value of `ssl.client.auth` that is in effect at a listener with TLS.
    fn find_client_auth(&self, listener: &str, has_sasl: bool) -> String {
        if has_sasl {
            return self.broker_settings.client_auth_with_sasl(listener);
        }
        match self.broker_settings.mtls_settings(listener) {
            Some((auth, _)) => auth,
            None => "none".to_owned(),
        }
    }

    fn add_certificates(&mut self) {
        let inter_broker = self.inter_broker_listener();
        let mut with_tls: Vec<_> = self
            .listeners
            .iter()
            .filter(|(_, protocol)| protocol.tls)
            .map(|(name, protocol)| (name.clone(), protocol.sasl))
            .collect();
        // The inter-broker listener comes first, because its keystore becomes the controllers' default.
        with_tls.sort_by_key(|(name, _)| *name != inter_broker);

        let own_keystore = SettingTemplate::secret_file("{host}.pem");
        let brokers_authorities = SettingTemplate::secret_file("brokers-ca.pem");
        let mut keystores = Vec::new();
        for (number, (name, has_sasl)) in (1..).zip(with_tls) {
            let keystore = find_store("keystore", |key| self.get_for_listener(&name, key));
            let truststore = find_store("truststore", |key| self.get_for_listener(&name, key));
            let auth = self.find_client_auth(&name, has_sasl);
            if !keystores.contains(&keystore) {
                keystores.push(keystore.clone());
            }

            // The brokers' truststore usually has the CA of their own certificates. Without one, their chain shows the CA.
            let signers = truststore.clone().or_else(|| keystore.clone());
            if number == 1 {
                self.set_store("", "keystore", &own_keystore);
                self.add_truststore(keys::CLIENT_PREFIX, &brokers_authorities, signers);
            }
            self.copy_for_listener(&TLS_POLICY, &name, &name);

            // This listener has another keystore, perhaps from another CA, which the controllers must trust too. Its
            // truststore is added only if there is no client authentication, because a CA that signs clients'
            // certificates must not be able to vouch for a broker.
            if let Some(index @ 1..) = keystores.iter().position(|known| *known == keystore) {
                let file = SettingTemplate::numbered_pem_file("{host}-keystore", index + 1);
                self.set_store(&key_at(&name, ""), "keystore", &file);
                let mut signers = Vec::from_iter(keystore);
                if auth == "none" {
                    signers.extend(truststore.clone());
                }
                self.add_truststore(keys::CLIENT_PREFIX, &brokers_authorities, signers);
            }

            if auth != "none" {
                // The controllers trust exactly the CAs for clients that the broker trusts at this listener.
                self.add_truststore(
                    &key_at(&name, ""),
                    &SettingTemplate::numbered_pem_file("clients-ca-", number),
                    truststore,
                );
                self.settings.set(&key_at(&name, CLIENT_AUTH), auth);
                self.copy_for_listener(&[PRINCIPAL_RULES], &name, &name);
                self.set_store(keys::CLIENT_PREFIX, "keystore", &own_keystore);
            }
        }

        // Unlike for other keys, an empty value differs from a missing one.
        if !keystores.is_empty()
            && let Some(value) = self.broker.written().get_for_listener(&inter_broker, VERIFY_HOST)
        {
            self.settings.set(&format!("{}{VERIFY_HOST}", keys::CLIENT_PREFIX), value.trim());
        }
    }

    /// Whether a broker's dynamic config replaces a truststore in the file, whose authorities may then no longer count.
    pub fn is_truststore_replaced_by(&self, key: &str, value: &str) -> bool {
        const LOCATION: &str = "ssl.truststore.location";
        let in_file = self.broker.get(key).or_else(|| self.broker.get(LOCATION));
        key.ends_with("ssl.truststore.certificates") || (key.ends_with(LOCATION) && in_file != Some(value))
    }

    /// The broker's login module for a mechanism at a listener, from the places in which Kafka looks
    /// (`JaasContext.loadServerContext`).
    fn login_module(&self, listener: &str, mechanism: &str) -> Option<LoginModule> {
        if let Some(text) = self.get_for_listener(listener, &format!("{}.sasl.jaas.config", mechanism.to_lowercase())) {
            return jaas::parse(text).ok();
        }

        let class = match mechanism {
            GSSAPI => jaas::KERBEROS_MODULE,
            OAUTHBEARER => jaas::OAUTH_MODULE,
            "PLAIN" => jaas::PLAIN_MODULE,
            _ => jaas::SCRAM_MODULE,
        };
        let section =
            self.jaas.get(&format!("{}.KafkaServer", listener.to_lowercase())).or_else(|| self.jaas.get("KafkaServer"));
        section?
            .iter()
            .find(|module| module.class == class)
            .map(|module| LoginModule { class: module.class.clone(), options: module.options.clone() })
    }

    /// Derives a controller's Kerberos login from the broker's login at this listener.
    fn keytab_login(&self, listener: &str) -> KeytabLogin {
        let options = self.login_module(listener, GSSAPI).map(|module| module.options).unwrap_or_default();
        let principal = options.get("principal").map_or("", String::as_str);
        let service =
            self.get_for_listener(listener, KERBEROS_SERVICE).or(options.get("serviceName").map(String::as_str));
        let service = service.or(principal.split_once('/').map(|(service, _)| service)).unwrap_or("kafka");
        let realm = principal.rsplit_once('@').map(|(_, realm)| realm);
        KeytabLogin { service: service.to_owned(), module: SettingTemplate::keytab_login(service, realm) }
    }

    fn add_keytabs(&mut self) {
        let has_kerberos = |name: &String| {
            self.get_for_listener(name, ENABLED_MECHANISMS)
                .unwrap_or(GSSAPI)
                .split(',')
                .any(|mechanism| mechanism.trim() == GSSAPI)
        };
        let names: Vec<_> = self
            .listeners
            .iter()
            .filter(|(name, protocol)| protocol.sasl && has_kerberos(name))
            .map(|(name, _)| name.clone())
            .collect();
        for name in names {
            self.settings.set_template(&key_at(&name, "gssapi.sasl.jaas.config"), &self.keytab_login(&name).module);
            self.copy_for_listener(&[KERBEROS_RULES], &name, &name);
        }
    }

    /// The controllers log in at the brokers as the brokers' own user, because that user already has the rights that a
    /// controller needs.
    fn add_login_at_brokers(&mut self) {
        let inter_broker = self.inter_broker_listener();
        let protocol = self.protocol_of(&inter_broker);
        let key = |key: &str| format!("{}{key}", keys::CLIENT_PREFIX);
        if !protocol.sasl {
            return;
        }

        let mechanism = self.broker.get(INTER_BROKER_MECHANISM).unwrap_or(GSSAPI);
        self.settings.set(&key("security.protocol"), protocol);
        self.settings.set(&key("sasl.mechanism"), mechanism);
        if mechanism == GSSAPI {
            let login = self.keytab_login(&inter_broker);
            self.settings.set(&key(KERBEROS_SERVICE), login.service);
            self.settings.set_template(&key("sasl.jaas.config"), &login.module);
            return;
        }

        const TOKEN_URL: &str = "sasl.oauthbearer.token.endpoint.url";
        let token_url = self
            .get_for_listener(&inter_broker, &format!("oauthbearer.{TOKEN_URL}"))
            .or(self.get_for_listener(&inter_broker, TOKEN_URL));
        if mechanism == OAUTHBEARER
            && let Some(url) = token_url
        {
            self.settings.set(&key(TOKEN_URL), url);
        }

        match self.login_module(&inter_broker, mechanism) {
            Some(mut module) => {
                // The passwords of all other users stay with the brokers.
                module.options.retain(|name, _| !name.starts_with(jaas::USER_OPTION_PREFIX));
                self.settings.set(&key("sasl.jaas.config"), module.text());
            }
            None => self.notes.push(format!(
                "the broker's login with {mechanism} is in neither its file nor its JAAS file: add {} to secrets/controllers.properties",
                key("sasl.jaas.config")
            )),
        }
    }

    /// Our controllers can't run a custom authorizer or principal builder. But they must know about it, and pass it on
    /// with its settings to Kafka's controllers.
    fn add_plugins(&mut self) {
        let with_builder: Vec<_> = self
            .listeners
            .keys()
            .filter(|name| self.broker_settings.custom_builder_at(name).is_some())
            .cloned()
            .collect();
        if self.broker_settings.custom_authorizer().is_none() && with_builder.is_empty() {
            return;
        }

        self.copy(AUTHORIZER);
        self.copy(PRINCIPAL_BUILDER);
        for name in self.listeners.clone().keys() {
            self.copy(&key_at(name, PRINCIPAL_BUILDER));
        }
        // We can't tell which of a plug-in's settings are secret, so all are treated as secrets.
        for key in self.broker.list_plugin_keys() {
            if let Some(value) = self.broker.get(key) {
                self.settings.copy(key, value, Secrecy::Always);
            }
        }

        let user_at = |name: String| {
            let kind = if with_builder.contains(&name) { LOGIN_PRINCIPAL_TYPE } else { "User" };
            Some(format!("{kind}:{}", self.find_brokers_login(&name)?))
        };
        let users: Option<BTreeSet<_>> = self.broker_settings.listeners_for_controller().map(user_at).collect();
        self.settings.set(keys::BROKER_USERS, Vec::from_iter(users.unwrap_or_default()).join(";"));
        self.settings.set(keys::ADMIN_USERS, "");
        self.notes.push(format!(
            "the controllers can't run the brokers' authorizer or principal builder, so they serve only the users that you name in {}: \
             see docs/guides/plug-ins.md",
            keys::ADMIN_USERS
        ));
    }

    /// The user as which the broker logs in at this listener of the other brokers, if its configuration shows that.
    fn find_brokers_login(&self, listener: &str) -> Option<String> {
        if !self.protocol_of(listener).sasl {
            return None;
        }
        match self.broker.get(INTER_BROKER_MECHANISM).unwrap_or(GSSAPI) {
            // With custom mapping rules we can't tell which name the principal gets.
            GSSAPI if self.get_for_listener(listener, KERBEROS_RULES).is_some() => None,
            GSSAPI => Some(self.keytab_login(listener).service),
            mechanism => self.login_module(listener, mechanism)?.options.remove("username"),
        }
    }

    /// Adds the settings that the controllers must share with these brokers. If the brokers disagree about one, `check`
    /// asks the operator to choose.
    pub fn add_shared_settings(&mut self, brokers: &BrokerFacts, migration_mode: bool) {
        let in_file = ClusterSettings::of_file(self.broker.all());
        let mut all: Vec<_> = brokers.settings.values().cloned().collect();
        if all.is_empty() {
            all.push(self.broker_settings.clone());
        }

        self.match_cluster_settings(&all, &in_file);
        if in_file.has_hidden() {
            self.add_hidden_settings();
        }
        if !migration_mode {
            for broker in &all {
                self.match_address_limits(&broker.static_address_limits);
                if !broker.protects_requests_of_brokers() {
                    self.match_address_limits(&broker.address_limits());
                }
            }
        }

        let limits = brokers.releases.values().filter_map(|release| release.highest_metadata_version());
        if let Some(version) = limits.min() {
            self.settings.set(keys::METADATA_VERSION, version);
        }
        if migration_mode {
            self.settings.set(keys::BROKER_PROTOCOL_VERSION, MetadataVersion::LATEST_PRODUCTION);
        }
    }

    /// Gives the controllers the values on which these brokers agree.
    fn match_cluster_settings(&mut self, brokers: &[BrokerSettings], in_file: &ClusterSettings) {
        let revealed: Vec<_> = brokers.iter().map(|broker| broker.cluster.clone().revealed_by(in_file)).collect();
        let revealed: Vec<_> = revealed.iter().map(|settings| ((), settings)).collect();
        // Two rounds are needed, because a fix may make further settings relevant: an authorizer brings up
        // `super.users`.
        for _ in 0..2 {
            let ours = ClusterSettings::of_file(self.settings.public().iter().chain(self.settings.secret().iter()));
            let mut mismatches = compare(&revealed, &ours);
            mismatches.retain(|mismatch| mismatch.kind == MismatchKind::Differs);
            for fix in mismatches.into_iter().flat_map(|mismatch| mismatch.fixes) {
                self.apply_fix(fix);
            }
        }
    }

    fn apply_fix(&mut self, fix: ConfigFix) {
        match fix {
            ConfigFix::Add(line) => {
                for (key, value) in Properties::parse(&line).unwrap_or_default().iter() {
                    self.settings.copy(key, value, Secrecy::ByKey);
                }
            }
            ConfigFix::Copy(key) => self.copy(key),
            ConfigFix::Remove(key) => self.settings.remove(key),
        }
    }

    /// Gives the controllers a file with the settings that a running broker does not show.
    fn add_hidden_settings(&mut self) {
        let mut copy = Properties::new().with("broker.id", self.broker.get("broker.id").unwrap_or("0"));
        for (key, value) in self.broker.all() {
            if key == AUTHORIZER || role_of(key) == Some(SettingOwner::Hidden) {
                copy = copy.with(key, value);
            }
        }
        self.files.insert("broker.properties".into(), copy);
        self.settings.set_template(keys::BROKER_FILE, &SettingTemplate::secret_file("broker.properties"));
    }

    fn match_address_limits(&mut self, of_broker: &AddressLimits) {
        let lines = AddressLimits::read(BROKERS_PREFIX, |key| self.settings.get(key)).lines_to_match_broker(of_broker);
        for (key, value) in lines.iter().filter_map(|line| line.split_once('=')) {
            self.settings.set(key, value);
        }
    }
}

/// The `keystore` or `truststore` among settings that `get` looks up. Kafka's default type is JKS.
fn find_store<'a>(store: &str, get: impl Fn(&str) -> Option<&'a str>) -> Option<CertificateStore> {
    let get = |key: &str| get(&format!("ssl.{store}.{key}"));
    if let Some(text) = get("certificates").or_else(|| get("certificate.chain")) {
        return Some(CertificateStore::Inline(text.to_owned()));
    }
    let path = get("location")?.to_owned();
    let is_pem = match get("type") {
        Some(store_type) => store_type.eq_ignore_ascii_case("PEM"),
        None => path.ends_with(".pem"),
    };
    if is_pem {
        return Some(CertificateStore::Pem(path));
    }
    Some(CertificateStore::Java { path, password: Secret::new(get("password").unwrap_or_default()) })
}
