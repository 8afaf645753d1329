//! The values that one broker or controller has for the compared settings.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::LazyLock;

use crate::definitions::{ConfigDefs, convert_to_millis};
use crate::is_secret;
use crate::kraft_mode::STANDARD_AUTHORIZER;
use crate::kraft_mode::removed::advice;
use crate::providers::has_reference;
use crate::setting_names::{ACCEPT_PREFIX, SUPER_USERS};
use crate::setting_role::{SettingOwner, is_compared, role_of, roles};

pub(super) const AUTHORIZER: &str = "authorizer.class.name";
pub(super) const ALLOW_EVERYONE: &str = "allow.everyone.if.no.acl.found";
const TIMESTAMP_DIFFERENCE: &str = "log.message.timestamp.difference.max.ms";

/// Settings that fall back to another one, apart from the synonyms of topic configs
/// (`KafkaConfig.delegationTokenSecretKey`, `logMessageTimestampBeforeMaxMs`).
const FALLBACKS: [[&str; 2]; 3] = [
    ["delegation.token.secret.key", "delegation.token.master.key"],
    ["log.message.timestamp.after.max.ms", TIMESTAMP_DIFFERENCE],
    ["log.message.timestamp.before.max.ms", TIMESTAMP_DIFFERENCE],
];

/// Every compared setting once, under the first of its names.
pub(super) static SETTINGS: LazyLock<Vec<ComparedSetting>> = LazyLock::new(|| {
    let all = roles().filter(|row| row.role.is_compared()).map(|row| ComparedSetting::named(row.name, row.role));
    let all: Vec<ComparedSetting> = all.collect();
    let synonyms = all.iter().flat_map(|setting| setting.keys.iter().skip(1)).copied();
    // This key is a fallback for others, but remains a setting of its own, because there is a topic config for it.
    let synonyms: BTreeSet<&str> = synonyms.filter(|key| *key != TIMESTAMP_DIFFERENCE).collect();
    all.into_iter().filter(|setting| !synonyms.contains(setting.name)).collect()
});

/// A setting that brokers and controllers must agree on. It may have several keys, such as `log.retention.ms` and
/// `log.retention.hours`.
#[derive(Debug)]
pub(super) struct ComparedSetting {
    pub(super) name: &'static str,
    pub(super) role: SettingOwner,
    /// The name, then its synonyms. The first one that is set applies.
    pub(super) keys: Vec<&'static str>,
    /// The default of Kafka 3.9, normalized; empty if there is none.
    pub(super) default: String,
}

impl ComparedSetting {
    fn named(name: &'static str, role: SettingOwner) -> Self {
        let inherited = ConfigDefs::topic().iter().find(|def| def.synonyms.first() == Some(&name));
        let keys = if let Some(keys) = FALLBACKS.iter().find(|keys| keys[0] == name) {
            keys.to_vec()
        } else if let Some(def) = inherited {
            def.synonyms.clone()
        } else {
            vec![name]
        };
        let default = match inherited.or_else(|| ConfigDefs::broker().get(name)) {
            Some(def) => def.default.unwrap_or_default(),
            None if name == ALLOW_EVERYONE => "false",
            None => "",
        };

        let mut setting = Self { name, role, keys, default: String::new() };
        setting.default = setting.normalize(name, default);
        setting
    }

    /// One spelling for all values that mean the same, in the unit of the setting's name.
    fn normalize(&self, key: &str, value: &str) -> String {
        let value = ConfigDefs::broker().normalize(self.name, &convert_to_millis(key, value));
        match self.name {
            // Every negative time means "for ever" (`KafkaConfig.logRetentionTimeMillis`).
            "log.retention.ms" if value.starts_with('-') => "-1".to_owned(),
            ALLOW_EVERYONE => value.to_lowercase(),
            SUPER_USERS => Vec::from_iter(split_users(&value).collect::<BTreeSet<_>>()).join(";"),
            // Kafka's own authorizers have the same rules.
            AUTHORIZER if value == STANDARD_AUTHORIZER || advice(AUTHORIZER, &value).is_some() => {
                "an authorizer".to_owned()
            }
            _ => value,
        }
    }

    /// Its value among these entries.
    fn value_in<'a>(&self, entries: &'a SettingEntries) -> SettingValue<'a> {
        match self.keys.iter().find_map(|key| Some((*key, entries.get(key)?))) {
            None => SettingValue { key: None, written: None, normalized: Some(self.default.clone()) },
            Some((key, written)) => {
                let written = written.as_deref();
                SettingValue { key: Some(key), written, normalized: written.map(|value| self.normalize(key, value)) }
            }
        }
    }
}

/// The principals in a value of `super.users`.
pub(super) fn split_users(value: &str) -> impl Iterator<Item = &str> {
    value.split(';').map(str::trim).filter(|user| !user.is_empty())
}

/// The value of a setting in one process. It has no `Debug`, because it may be a secret.
#[derive(Clone)]
pub(super) struct SettingValue<'a> {
    /// The key that sets it; `None` if the default applies.
    pub(super) key: Option<&'static str>,
    /// The text after that key, if it is known.
    pub(super) written: Option<&'a str>,
    /// What it means; `None` if it is set, but hidden.
    pub(super) normalized: Option<String>,
}

/// Where a running broker has a value from (`DescribeConfigsResponse.ConfigSource`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SettingOrigin {
    /// A dynamic config of this broker alone.
    BrokerOverride,
    /// A dynamic config of all brokers.
    ClusterDefault,
    /// The configuration with which it was started.
    Static,
}

/// Values by key; `None` for one that is hidden.
type SettingEntries = BTreeMap<&'static str, Option<String>>;

/// The values that a broker or a controller has for the settings that they must share. Missing ones have the defaults
/// of Kafka 3.9.
///
/// Dynamic defaults of the cluster don't count: they are in the metadata, where they apply to brokers and controllers
/// alike, and the values below them apply again as soon as they are deleted.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct ClusterSettings {
    /// The static values, replaced by this broker's dynamic overrides for settings that a controller acts on.
    entries: SettingEntries,
    /// The keys in `entries` whose value is a dynamic override.
    overrides: BTreeSet<&'static str>,
    cluster_defaults: SettingEntries,
    /// The settings for which the operator has accepted a difference.
    accepted: BTreeSet<String>,
    pub(super) is_in_kraft_mode: bool,
}

/// Shows only the keys, because values may be secrets.
impl fmt::Debug for ClusterSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.entries.keys()).finish()
    }
}

impl ClusterSettings {
    /// Picks the compared settings from those in a file. A reference that was not resolved counts as a hidden value.
    pub fn of_file<'a>(file: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        let entry = |(key, value): (&'a str, &'a str)| {
            let known_value = if has_reference(value) { None } else { Some(value) };
            (key, known_value, SettingOrigin::Static)
        };
        Self::of_broker(file.into_iter().map(entry))
    }

    /// Picks the compared settings from what a running broker reports: each key, its value unless that is hidden, and
    /// its origin.
    pub fn of_broker<'a>(reported: impl IntoIterator<Item = (&'a str, Option<&'a str>, SettingOrigin)>) -> Self {
        let mut settings = Self::default();
        for (key, value, origin) in reported {
            let value = value.map(str::trim);
            if let Some(name) = key.strip_prefix(ACCEPT_PREFIX)
                && is_compared(name)
                && value.is_some_and(|value| value.eq_ignore_ascii_case("true"))
            {
                settings.accepted.insert(name.to_owned());
            }
            if key == "process.roles" && value.is_some_and(|roles| !roles.is_empty()) {
                settings.is_in_kraft_mode = true;
            }

            let mut compared_keys = SETTINGS.iter().flat_map(|setting| &setting.keys).copied();
            let Some(key) = compared_keys.find(|compared| *compared == key) else { continue };
            let value = value.map(str::to_owned);
            match origin {
                // A dynamic override takes precedence over the static value.
                SettingOrigin::Static if settings.overrides.contains(key) => {}
                SettingOrigin::Static => drop(settings.entries.insert(key, value)),
                SettingOrigin::ClusterDefault => drop(settings.cluster_defaults.insert(key, value)),
                // An override of a default for topics is ignored, because it stays in the metadata and the broker keeps
                // applying it.
                SettingOrigin::BrokerOverride if role_of(key) == Some(SettingOwner::TopicDefault) => {}
                SettingOrigin::BrokerOverride => {
                    settings.overrides.insert(key);
                    settings.entries.insert(key, value);
                }
            }
        }
        settings
    }

    /// Fills in the values that a running broker hides, by looking them up in its `file`.
    #[must_use]
    pub fn revealed_by(mut self, file: &Self) -> Self {
        for (key, value) in self.entries.iter_mut().filter(|(_, value)| value.is_none()) {
            *value = file.entries.get(key).cloned().flatten();
        }
        self
    }

    /// Whether it has a setting whose value a running broker hides.
    pub fn has_hidden(&self) -> bool {
        self.entries.keys().any(|key| role_of(key) == Some(SettingOwner::Hidden))
    }

    /// Whether `super.users` is known to have this principal, for example `User:admin`.
    pub fn has_super_user(&self, principal: &str) -> bool {
        self.summary().get(SUPER_USERS).is_some_and(|all| split_users(all).any(|user| user == principal))
    }

    /// Whether the operator has accepted `super.users` by name, so that it is not compared.
    pub fn accepts_super_users(&self) -> bool {
        self.accepted.contains(SUPER_USERS)
    }

    /// Only the settings whose values a running broker hides, and the authorizer that they belong to.
    #[must_use]
    pub fn hidden_part(mut self) -> Self {
        self.entries.retain(|key, _| *key == AUTHORIZER || role_of(key) == Some(SettingOwner::Hidden));
        self
    }

    /// The normalized values that differ from the default, by name, for the comparison between controllers. For a
    /// secret, the summary only shows that it is set.
    pub fn summary(&self) -> BTreeMap<String, String> {
        let mut summary = BTreeMap::new();
        for setting in SETTINGS.iter() {
            let value = self.value(setting).normalized;
            if value.as_ref() != Some(&setting.default) {
                summary.insert(setting.name.to_owned(), display(setting, value));
            }
        }
        for name in &self.accepted {
            summary.insert(format!("{ACCEPT_PREFIX}{name}"), "true".to_owned());
        }
        summary
    }

    pub(super) fn value(&self, setting: &ComparedSetting) -> SettingValue<'_> {
        setting.value_in(&self.entries)
    }

    /// Whether this broker overrides a dynamic default of the cluster with another value. Controllers follow that
    /// default, whatever their file says.
    pub(super) fn overrides_cluster_default(&self, setting: &ComparedSetting) -> bool {
        let default = setting.value_in(&self.cluster_defaults);
        self.overrides.contains(setting.name)
            && default.key.is_some()
            && default.normalized != self.value(setting).normalized
    }

    /// Whether the file sets a value, and accepts that brokers have another one.
    pub(super) fn accepts(&self, setting: &ComparedSetting) -> bool {
        let is_set = self.value(setting).written.is_some_and(|value| !value.is_empty());
        is_set && setting.keys.iter().any(|key| self.accepted.contains(*key))
    }
}

/// A normalized value for messages.
pub(super) fn display(setting: &ComparedSetting, normalized: Option<String>) -> String {
    match normalized {
        Some(value) if value.is_empty() => "none".to_owned(),
        Some(value) if !is_secret(setting.name) => value,
        _ => "a hidden value".to_owned(),
    }
}
