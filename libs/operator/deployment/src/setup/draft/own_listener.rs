//! Makes the controllers' own listener as secure as the brokers are. It stays after the migration.
//!
//! | between brokers | at the controllers |
//! | --- | --- |
//! | no login at any listener, no authorizer, and no host kept out | the same |
//! | Kerberos | Kerberos |
//! | any other login, or none but one of those protections | PLAIN, because Kafka's controllers can't use SCRAM among themselves |
//! | TLS | TLS with the same versions and suites, which asks for certificates if the brokers do |
//! | no TLS, and no password in clear text | TLS all the same, if the login is PLAIN |

use checks::{BrokerFacts, BrokerProtection};
use kafka_config::cluster_settings::SUPER_USERS;
use kafka_config::controller_config::keys;
use kafka_config::jaas::{self, LoginModule};
use kafka_config::{Properties, SecurityProtocol};
use kafka_wire::client::keys::{
    AUTHORIZER, CLIENT_AUTH, ENABLED_MECHANISMS, INTER_BROKER_MECHANISM, KERBEROS_RULES, VERIFY_HOST,
};
use kafka_wire::client::{OAUTHBEARER, key_at};
use kafka_wire::kerberos::GSSAPI;

use super::{ControllerDraft, SettingTemplate, TLS_POLICY, find_store};

/// How many hexadecimal digits a generated password has.
const PASSWORD_DIGITS: usize = 48;

/// How many hexadecimal digits follow the name of a generated user.
const NAME_SUFFIX_DIGITS: usize = 8;

impl ControllerDraft<'_> {
    /// The protocol of the controllers' own listener. It uses SASL if the brokers protect themselves in any way that
    /// their settings show.
    pub fn own_protocol(&self) -> SecurityProtocol {
        let inter_broker = self.inter_broker_listener();
        let protocol = self.protocol_of(&inter_broker);
        let sasl = self.is_any_broker_protected
            || self.broker_settings.has_login_at(&inter_broker)
            || self.broker.get(AUTHORIZER).is_some();

        // PLAIN sends the password itself, so it gets TLS, unless the brokers already send theirs in the same way.
        let uses_plain = sasl && !self.uses_kerberos_between_brokers();
        let brokers_send_passwords =
            protocol.sasl && matches!(self.broker.get(INTER_BROKER_MECHANISM), Some("PLAIN" | OAUTHBEARER));
        let needs_tls_for_passwords = uses_plain && !brokers_send_passwords;
        SecurityProtocol { tls: protocol.tls || needs_tls_for_passwords, sasl }
    }

    /// Gives the controllers' own listener a login for a protection that only the running brokers show, such as a
    /// dynamic config. Returns whether its protocol has changed.
    pub fn match_protection(&mut self, brokers: &BrokerFacts) -> bool {
        let before = self.own_protocol();
        self.is_any_broker_protected |= brokers.settings.values().any(|broker| BrokerProtection::of(broker).is_some());
        let has_changed = self.own_protocol() != before;
        if has_changed {
            self.secure_own_listener();
        }
        has_changed
    }

    fn uses_kerberos_between_brokers(&self) -> bool {
        self.protocol_of(&self.inter_broker_listener()).sasl
            && self.broker.get(INTER_BROKER_MECHANISM).unwrap_or(GSSAPI) == GSSAPI
    }

    /// The key of a setting for the controllers' own listener.
    fn own_key(&self, setting: &str) -> String {
        key_at(self.broker.controllers_listener(), setting)
    }

    pub(super) fn secure_own_listener(&mut self) {
        let inter_broker = self.inter_broker_listener();
        let own_listener = self.broker.controllers_listener();
        if self.uses_kerberos_between_brokers() {
            self.settings.set(&self.own_key(ENABLED_MECHANISMS), GSSAPI);
            self.settings
                .set_template(&self.own_key("gssapi.sasl.jaas.config"), &self.keytab_login(&inter_broker).module);
            self.copy_for_listener(&[KERBEROS_RULES], &inter_broker, own_listener);
        }
        if self.protocol_of(&inter_broker).tls {
            self.add_tls_like_brokers(&inter_broker);
        } else if self.own_protocol().tls {
            self.add_tls_for_passwords();
        }
    }

    fn add_tls_like_brokers(&mut self, inter_broker: &str) {
        // The brokers' truststore usually has the CA of their own certificates. Without one, their chain shows the CA.
        let find = |store| find_store(store, |key| self.get_for_listener(inter_broker, key));
        let signers = find("truststore").or_else(|| find("keystore"));
        self.add_truststore(&self.own_key(""), &SettingTemplate::secret_file("controllers-ca.pem"), signers);
        self.copy_for_listener(&TLS_POLICY, inter_broker, self.broker.controllers_listener());

        let auth = self.find_client_auth(inter_broker, self.protocol_of(inter_broker).sasl);
        if auth != "none" {
            self.settings.set(&self.own_key(CLIENT_AUTH), auth);
        }
        // Unlike for other keys, an empty value differs from a missing one.
        if let Some(value) = self.broker.written().get_for_listener(inter_broker, VERIFY_HOST) {
            self.settings.set(&self.own_key(VERIFY_HOST), value.trim());
        }
    }

    /// Adds TLS to protect the passwords, although the brokers have none between them. If they have a truststore, our
    /// own CA can't be added beside it, so the certificates must then come from a CA that they trust.
    fn add_tls_for_passwords(&mut self) {
        let prefix = self.own_key("");
        let why = "brokers log in at the controllers with a password, so that listener gets TLS";
        match find_store("truststore", |key| self.broker.get(key)) {
            Some(store) => {
                self.set_store(&prefix, "keystore", &SettingTemplate::secret_file("{host}.pem"));
                self.add_truststore(&prefix, &SettingTemplate::secret_file("controllers-ca.pem"), [store]);
                self.notes.push(format!("{why}. An authority in the brokers' truststore must sign its certificates"));
            }
            None => {
                self.set_store(&prefix, "keystore", &SettingTemplate::secret_file("{host}-quorum.pem"));
                self.set_store(&prefix, "truststore", &SettingTemplate::secret_file("quorum-ca.pem"));
                self.notes.push(format!("{why}, with certificates from an authority that was made for this cluster"));
            }
        }
    }

    /// Makes the controllers' Kerberos user a super user. With custom mapping rules we can't tell its name, and `check`
    /// reports if it is not a super user.
    fn add_kerberos_user(&mut self) {
        let inter_broker = self.inter_broker_listener();
        if self.get_for_listener(&inter_broker, KERBEROS_RULES).is_none() {
            self.add_super_users([self.keytab_login(&inter_broker).service.as_str()]);
        }
    }

    fn add_super_users<'b>(&mut self, names: impl IntoIterator<Item = &'b str>) {
        if self.settings.get(AUTHORIZER).is_none() {
            return;
        }
        let mut users = Vec::from_iter(
            self.settings.get(SUPER_USERS).into_iter().flat_map(|users| users.split(';')).map(str::to_owned),
        );
        for user in names.into_iter().map(|name| format!("User:{name}")) {
            if !users.iter().any(|present| present.trim() == user) {
                users.push(user);
            }
        }
        self.settings.set(SUPER_USERS, users.join(";"));
    }

    /// Adds the users of the controllers' own listener, and makes them super users. With PLAIN there is one user for
    /// controllers and one for brokers. Users in the `earlier` secrets are kept, because controllers may be running
    /// with them. `generate_hex` returns random hexadecimal digits.
    ///
    /// # Errors
    /// Those of `generate_hex`.
    pub fn add_own_users<E>(
        &mut self,
        earlier: &Properties,
        mut generate_hex: impl FnMut(usize) -> Result<String, E>,
    ) -> Result<(), E> {
        if !self.own_protocol().sasl {
            return Ok(());
        }
        if self.uses_kerberos_between_brokers() {
            self.add_kerberos_user();
            return Ok(());
        }

        let key = self.own_key("plain.sasl.jaas.config");
        let module = match earlier.get(&key).and_then(|text| jaas::parse(text).ok()) {
            Some(module) => module,
            None => {
                // The names get a random suffix, because a client with the same name would be a super user at the
                // controllers.
                let suffix = generate_hex(NAME_SUFFIX_DIGITS)?;
                let controller_password = generate_hex(PASSWORD_DIGITS)?;
                let broker_password = generate_hex(PASSWORD_DIGITS)?;
                let controller = format!("controller-{suffix}");
                let as_controller = format!("{}{controller}", jaas::USER_OPTION_PREFIX);
                let as_broker = format!("{}broker-{suffix}", jaas::USER_OPTION_PREFIX);
                let options = [
                    ("username", &controller),
                    ("password", &controller_password),
                    (&as_controller, &controller_password),
                    (&as_broker, &broker_password),
                ];

                // With a custom authorizer or principal builder, the brokers' user (the last option) is left out. The
                // plug-in would have to know it, and our smoke test can only try the controllers' user.
                let has_plugins = self.settings.get(keys::ADMIN_USERS).is_some();
                let count = if has_plugins { options.len() - 1 } else { options.len() };
                LoginModule::new(
                    jaas::PLAIN_MODULE,
                    options.map(|(name, value)| (name, value.as_str())).into_iter().take(count),
                )
            }
        };

        self.settings.set(&self.own_key(ENABLED_MECHANISMS), "PLAIN");
        self.settings.set(&key, module.text());
        let names = module.options.keys().filter_map(|option| option.strip_prefix(jaas::USER_OPTION_PREFIX));
        self.add_super_users(names);
        Ok(())
    }
}
