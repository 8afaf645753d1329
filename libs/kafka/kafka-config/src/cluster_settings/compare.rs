//! Compares the controllers' settings with the brokers'.
//!
//! | the brokers | the controllers | result |
//! | --- | --- | --- |
//! | anything | set a value, and accept the setting by name | nothing |
//! | have a Java class | anything else | [`MismatchKind::Unloadable`] |
//! | disagree, or one overrides the cluster's dynamic default | anything else | [`MismatchKind::BrokersDisagree`] |
//! | agree | have another value | [`MismatchKind::Differs`] |
//! | hide their value | lack the setting | [`MismatchKind::Differs`] |
//! | hide their value | have a value | [`MismatchKind::Unverified`] |
//! | agree | have the same value | nothing |

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use super::values::{
    ALLOW_EVERYONE, AUTHORIZER, ClusterSettings, ComparedSetting, SETTINGS, SettingValue, display, split_users,
};
use crate::kraft_mode::removed::advice;
use crate::setting_names::{ACCEPT_PREFIX, SUPER_USERS};
use crate::setting_role::SettingOwner;
use crate::{Properties, is_secret};

/// What to do about these settings, which are [`MismatchKind::Unverified`].
pub fn how_to_verify(settings: &[&str]) -> String {
    let lines: Vec<_> = settings.iter().map(|setting| format!("{ACCEPT_PREFIX}{setting}=true")).collect();
    format!(
        "copy the server.properties of any broker to each controller, and set zk2kraft.brokers.config to that \
         file. If a value is not in it, compare it yourself, and accept it in the controllers' file: {}",
        lines.join(", ")
    )
}

/// A setting on which the controllers would not act as the brokers do, or may not. It contains no secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SettingMismatch<B> {
    /// The setting's name.
    pub setting: &'static str,
    /// What is wrong with it.
    pub kind: MismatchKind,
    /// The brokers' values for display, each with the brokers that have it; the most common one is first.
    pub brokers: Vec<(String, Vec<B>)>,
    /// The controllers' value for display.
    pub controllers: String,
    /// The changes to the controllers' file that end the mismatch; none for [`MismatchKind::Unverified`].
    pub fixes: Vec<ConfigFix>,
}

/// What is wrong with a setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MismatchKind {
    /// The controllers have another value than the brokers.
    Differs,
    /// The brokers have different values, so the controllers can't match all of them.
    BrokersDisagree,
    /// The brokers load a Java class, which has no effect while our controllers are active.
    Unloadable,
    /// Both sides have a value, but one is hidden, so it is not known whether they are the same.
    Unverified,
}

/// A change to the controllers' file.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConfigFix {
    /// Add this line at the end, where it overrides an earlier one with the same key.
    Add(String),
    /// Copy the line with this key from a broker's file, because its value is hidden or secret.
    Copy(&'static str),
    /// Remove the line with this key.
    Remove(&'static str),
}

impl ConfigFix {
    fn add(key: &str, value: &str) -> Self {
        Self::Add(Properties::new().with(key, value).text().trim_end().to_owned())
    }
}

impl fmt::Display for ConfigFix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Add(line) => write!(f, "add `{line}`"),
            Self::Copy(key) => write!(f, "copy {key} from a broker's file"),
            Self::Remove(key) => write!(f, "remove the line with {key}"),
        }
    }
}

/// Every mismatch between these brokers and the controllers, ordered by setting. `B` identifies a broker. Without
/// brokers nothing is compared, so the caller must report those that it could not ask.
pub fn compare<B: Clone>(brokers: &[(B, &ClusterSettings)], controllers: &ClusterSettings) -> Vec<SettingMismatch<B>> {
    let compared = SETTINGS.iter().filter(|setting| !controllers.accepts(setting));
    compared.filter_map(|setting| compare_setting(setting, brokers, controllers)).collect()
}

/// The brokers that have the same value.
struct BrokerGroup<'a, B> {
    value: SettingValue<'a>,
    brokers: Vec<B>,
}

fn compare_setting<B: Clone>(
    setting: &ComparedSetting,
    brokers: &[(B, &ClusterSettings)],
    controllers: &ClusterSettings,
) -> Option<SettingMismatch<B>> {
    let ours = controllers.value(setting);
    let brokers: Vec<_> = brokers.iter().filter(|(_, broker)| applies(setting, broker, controllers)).collect();
    let groups = group_by_value(setting, &brokers);
    // Where some brokers' files reveal a value that the others hide, that value is the best guess.
    let revealed_group = groups.iter().find(|group| group.value.normalized.is_some());
    let theirs = &revealed_group.or(groups.first())?.value;

    let is_overridden = brokers.iter().any(|(_, broker)| broker.overrides_cluster_default(setting));
    let any_hidden = groups.iter().any(|group| group.value.normalized.is_none()) || ours.normalized.is_none();
    // The fix for a mismatch that can't be removed: set `value`, and accept the difference by name.
    let with_acceptance = |value: &SettingValue<'_>| {
        vec![choose_fix(setting, value, &ours), ConfigFix::add(&format!("{ACCEPT_PREFIX}{}", setting.name), "true")]
    };

    let explicit = groups.iter().map(|group| &group.value).find(|value| value.key.is_some());
    let (kind, fixes) = if setting.role == SettingOwner::Plugin
        && let Some(class) = explicit
    {
        (MismatchKind::Unloadable, with_acceptance(class))
    } else if setting.name == SUPER_USERS {
        match fix_super_users(&groups, &ours) {
            Some(fix) => (MismatchKind::Differs, vec![fix]),
            None if any_hidden => (MismatchKind::Unverified, Vec::new()),
            None => return None,
        }
    } else if let Some(explicit) = explicit
        && (is_overridden || disagree(&groups))
    {
        let proposed = if setting.default.is_empty() { explicit } else { theirs };
        (MismatchKind::BrokersDisagree, with_acceptance(proposed))
    } else if differs(setting, theirs, &ours) {
        (MismatchKind::Differs, vec![choose_fix(setting, theirs, &ours)])
    } else if any_hidden {
        (MismatchKind::Unverified, Vec::new())
    } else {
        return None;
    };

    let shown = |value: &SettingValue<'_>| display(setting, value.normalized.clone());
    let brokers = groups.iter().map(|group| (shown(&group.value), group.brokers.clone())).collect();
    Some(SettingMismatch { setting: setting.name, kind, brokers, controllers: shown(&ours), fixes })
}

/// Whether this broker's value of the setting is to be compared at all.
fn applies(setting: &ComparedSetting, broker: &ClusterSettings, controllers: &ClusterSettings) -> bool {
    if [AUTHORIZER, SUPER_USERS, ALLOW_EVERYONE].contains(&setting.name) {
        let Some(authorizer) = SETTINGS.iter().find(|other| other.name == AUTHORIZER) else { return true };
        // An empty `authorizer.class.name` in the controllers' file switches authorization off on purpose.
        if controllers.value(authorizer).written == Some("") {
            return false;
        }
        let has_authorizer = broker.value(authorizer).normalized.is_none_or(|class| !class.is_empty());
        return has_authorizer || setting.name == AUTHORIZER;
    }

    // If Kafka 4 refuses the controllers' value, a broker in KRaft mode is expected to differ: its restart has removed
    // or raised that value, and the hand-over will do the same for the controllers.
    let ours = controllers.value(setting).normalized.unwrap_or_default();
    let is_expected_to_differ = broker.is_in_kraft_mode && advice(setting.name, &ours).is_some();
    !is_expected_to_differ
}

/// Groups the brokers by their value of the setting. The largest group is first.
fn group_by_value<'a, B: Clone>(
    setting: &ComparedSetting,
    brokers: &[&(B, &'a ClusterSettings)],
) -> Vec<BrokerGroup<'a, B>> {
    let mut groups = BTreeMap::new();
    for (id, broker) in brokers {
        let value = broker.value(setting);
        // A hidden setting that is set to its default value gets a group of its own. The controllers can't see that it
        // equals the default, so `check` must not rely on that either.
        let is_explicit = setting.role == SettingOwner::Hidden && value.key.is_some();
        let group = groups.entry((value.normalized.clone(), is_explicit));
        group.or_insert_with(|| BrokerGroup { value, brokers: Vec::new() }).brokers.push(id.clone());
    }

    let mut groups: Vec<_> = groups.into_values().collect();
    groups.sort_by_key(|group| Reverse(group.brokers.len()));
    groups
}

/// Whether the brokers certainly have different values. A hidden value may equal any other value that is set
/// explicitly.
fn disagree<B>(groups: &[BrokerGroup<'_, B>]) -> bool {
    let known_values = groups.iter().filter(|group| group.value.normalized.is_some()).count();
    let some_use_the_default = groups.iter().any(|group| group.value.key.is_none());
    known_values > 1 || (groups.len() > 1 && some_use_the_default)
}

/// Whether the controllers' value certainly differs from the brokers', or they lack a setting that the brokers hide.
fn differs(setting: &ComparedSetting, theirs: &SettingValue<'_>, ours: &SettingValue<'_>) -> bool {
    let may_be_hidden = setting.role == SettingOwner::Hidden || theirs.normalized.is_none();
    let is_missing = may_be_hidden && theirs.key.is_some() && ours.key.is_none();
    is_missing || matches!((&theirs.normalized, &ours.normalized), (Some(theirs), Some(ours)) if theirs != ours)
}

/// The change that gives the controllers the brokers' value, `theirs`. The line is spelled as in the brokers' files,
/// unless the controllers' file has a synonym that would take precedence over it.
fn choose_fix(setting: &ComparedSetting, theirs: &SettingValue<'_>, ours: &SettingValue<'_>) -> ConfigFix {
    let rank =
        |key: Option<&str>| setting.keys.iter().position(|candidate| Some(*candidate) == key).unwrap_or(usize::MAX);
    match (theirs.key, theirs.written, theirs.normalized.as_deref()) {
        // The brokers have no value, but the controllers have one.
        (None, _, Some("")) | (Some(_), Some(""), _) if ours.key.is_some() => {
            ConfigFix::Remove(ours.key.unwrap_or(setting.name))
        }
        (Some(key), ..) if is_secret(key) => ConfigFix::Copy(key),
        (Some(key), Some(written), _) if rank(theirs.key) <= rank(ours.key) => ConfigFix::add(key, written),
        (_, _, Some(normalized)) => ConfigFix::add(setting.name, normalized),
        (key, _, None) => ConfigFix::Copy(key.unwrap_or(setting.name)),
    }
}

/// The controllers need the super users of every broker. They may have more, such as their own user.
fn fix_super_users<B>(groups: &[BrokerGroup<'_, B>], ours: &SettingValue<'_>) -> Option<ConfigFix> {
    if ours.key.is_none() && groups.iter().any(|group| group.value.normalized.is_none()) {
        return Some(ConfigFix::Copy(SUPER_USERS));
    }

    let present: BTreeSet<&str> = split_users(ours.normalized.as_deref()?).collect();
    let theirs = groups.iter().filter_map(|group| group.value.normalized.as_deref()).flat_map(split_users);
    let all: BTreeSet<&str> = theirs.chain(present.iter().copied()).collect();
    let is_missing = ours.key.is_none() && groups.iter().any(|group| group.value.key.is_some());
    if !is_missing && all == present {
        return None;
    }
    Some(ConfigFix::add(SUPER_USERS, &Vec::from_iter(all).join(";")))
}
