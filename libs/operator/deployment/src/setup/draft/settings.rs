//! The settings of a draft. Most values come from a broker's file, and the controllers' settings are used on the
//! operator's machine too. So placeholders and paths of files are only allowed in a [`SettingTemplate`], which only
//! source code can make.

use kafka_config::controller_config::keys::OUR_PREFIX;
use kafka_config::jaas::{self, LoginModule};
use kafka_config::{Properties, is_secret};

use crate::machine::is_shell_safe;
use crate::setup::SECRETS;

/// The beginnings of keys that Kafka's servers don't read, but zk2kraft does.
const OWN_KEY_PREFIXES: [&str; 4] = [OUR_PREFIX, "zookeeper.auth.", "java.security.", "config.providers"];

/// Texts that make zk2kraft open a file if they appear in the value of one of its own keys.
const FILE_MARKS: [&str; 3] = ["file:", "ssl.truststore.location", jaas::KERBEROS_MODULE];

/// A value with placeholders, such as `{secrets}/{host}.pem`.
pub(super) struct SettingTemplate(String);

impl SettingTemplate {
    /// A file in the folder of secrets.
    pub(super) fn secret_file(name: &'static str) -> Self {
        Self(format!("{SECRETS}{name}"))
    }

    /// A PEM file in the folder of secrets, with a number after the `stem`.
    pub(super) fn numbered_pem_file(stem: &'static str, number: usize) -> Self {
        Self(format!("{SECRETS}{stem}{number}.pem"))
    }

    /// The login of a controller with its keytab. A service or a realm that is not a plain name is left out, and then
    /// `check` shows that the login fails.
    pub(super) fn keytab_login(service: &str, realm: Option<&str>) -> Self {
        let is_plain = |name: &&str| is_shell_safe(name, "._-");
        let service = if is_plain(&service) { service } else { "kafka" };
        let realm = realm.filter(is_plain).map(|realm| format!("@{realm}")).unwrap_or_default();
        let keytab = Self::secret_file("{host}.keytab").0;
        let principal = format!("{service}/{{host}}{realm}");
        let options = [("useKeyTab", "true"), ("storeKey", "true"), ("keyTab", &keytab), ("principal", &principal)];
        Self(LoginModule::new(jaas::KERBEROS_MODULE, options).text())
    }

    /// The name of the file, if this is one.
    pub(super) fn name_file(&self) -> &str {
        self.0.trim_start_matches(SECRETS)
    }
}

/// When a setting that is copied from a broker counts as a secret, which is kept out of `zk2kraft.toml`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Secrecy {
    /// If its key is known to be that of a secret.
    ByKey,
    /// Whatever its key is, as for the settings of a plug-in.
    Always,
}

/// The settings for the controllers. The fields are private, so that every value from a broker is checked.
#[derive(Clone, Default)]
pub struct DraftSettings {
    public: Properties,
    secret: Properties,
    refusals: Vec<String>,
}

impl DraftSettings {
    /// The lines for `zk2kraft.toml`.
    pub fn public(&self) -> &Properties {
        &self.public
    }

    /// The lines with secrets.
    pub fn secret(&self) -> &Properties {
        &self.secret
    }

    /// Why some settings of the broker were left out, in sentences.
    pub fn refusals(&self) -> &[String] {
        &self.refusals
    }

    pub(super) fn get(&self, key: &str) -> Option<&str> {
        self.public.get(key)
    }

    pub(super) fn remove(&mut self, key: &str) {
        self.public.remove(key);
    }

    pub(super) fn set_template(&mut self, key: &str, template: &SettingTemplate) {
        self.public.set(key, &template.0);
    }

    /// Sets a key that we have chosen. The value may come from a broker.
    pub fn set(&mut self, key: &str, value: impl ToString) {
        self.add(key, &value.to_string(), is_secret(key));
    }

    /// Copies a setting whose key and value both come from a broker.
    pub(super) fn copy(&mut self, key: &str, value: &str, secrecy: Secrecy) {
        let may_be_secret = secrecy == Secrecy::Always;
        let names_store = key.contains("ssl.") && key.ends_with("store.location") && !may_be_secret;
        if OWN_KEY_PREFIXES.iter().any(|prefix| key.starts_with(prefix)) || names_store {
            self.refuse(format!(
                "{key} in the broker's file was not copied, because it would change zk2kraft's own behaviour"
            ));
        } else {
            self.add(key, value, may_be_secret || is_secret(key));
        }
    }

    fn add(&mut self, key: &str, value: &str, is_secret: bool) {
        let advice = "add that line to secrets/controllers.properties";
        if Properties::new().with(key, value).get_resolved(key).is_err() {
            self.refuse(format!("the broker takes the value for {key} from a config provider: {advice}"));
        } else if key.starts_with(OUR_PREFIX) && FILE_MARKS.iter().any(|mark| value.contains(mark)) {
            self.refuse(format!(
                "the broker's value for {key} names a file on its machine, so it was not copied: {advice}, with a file that the \
                 controllers and this machine have"
            ));
        } else if is_secret {
            // No placeholder is replaced in these lines.
            self.secret.set(key, value);
        } else if value.contains("{secrets}") || value.contains("{host}") {
            self.refuse(format!("the broker's value for {key} has one of our placeholders, so it was not copied"));
        } else {
            self.public.set(key, value);
        }
    }

    fn refuse(&mut self, why: String) {
        if !self.refusals.contains(&why) {
            self.refusals.push(why);
        }
    }
}
