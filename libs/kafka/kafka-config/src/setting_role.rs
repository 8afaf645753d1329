//! Which process acts on each setting: `data/setting-roles.tsv`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

pub(crate) const TABLE: &str = include_str!("../data/setting-roles.tsv");

/// A test checks that every line parses, so no row is lost here.
static ROLES: LazyLock<BTreeMap<&'static str, SettingRole>> =
    LazyLock::new(|| TABLE.lines().skip(1).filter_map(parse_row).map(|row| (row.name, row)).collect());

/// Which process acts on a broker setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SettingOwner {
    /// The controller acts on it: first ours, and later Kafka's.
    Controller,
    /// Like [`Self::Controller`], but brokers report only that it is set, and hide its value
    /// (`KafkaConfig.maybeSensitive`).
    Hidden,
    /// Topics inherit it. Brokers apply their own value; the controller validates a topic's configs against its value,
    /// and returns that in the response to CreateTopics (`ControllerConfigurationValidator`).
    TopicDefault,
    /// A Java class that Kafka's controllers load, and ours can't.
    Plugin,
    /// Only Kafka 4's controllers act on it: they validate the configs of groups against it (`GroupConfig.validate`).
    Kafka4,
    /// A controller may have another value than the brokers. Kafka's controllers get the value from our file.
    Own,
    /// It configures the process that has it, such as its addresses, threads and connections.
    Process,
    /// Only brokers use it.
    Broker,
}

impl SettingOwner {
    /// Whether the controllers must have the brokers' value.
    pub fn is_compared(self) -> bool {
        !matches!(self, Self::Own | Self::Process | Self::Broker)
    }

    /// Whether it is copied into the configuration of Kafka's controllers.
    pub(crate) fn is_handed_over(self) -> bool {
        !matches!(self, Self::Process | Self::Broker)
    }
}

/// A row of the table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SettingRole {
    /// The setting's name.
    pub name: &'static str,
    /// Which process acts on it.
    pub role: SettingOwner,
    /// What a controller uses it for, in Markdown; empty if the role says it all.
    pub decides: &'static str,
}

/// Every broker setting of Kafka 3.9, and those of its authorizers, ordered by name.
pub fn roles() -> impl Iterator<Item = SettingRole> {
    ROLES.values().copied()
}

/// The role of the setting with exactly this name; `None` if Kafka 3.9 has no such setting.
pub fn role_of(name: &str) -> Option<SettingOwner> {
    ROLES.get(name).map(|row| row.role)
}

/// Whether the controllers must have the brokers' value of this setting.
pub fn is_compared(name: &str) -> bool {
    role_of(name).is_some_and(SettingOwner::is_compared)
}

fn parse_row(line: &'static str) -> Option<SettingRole> {
    let mut columns = line.split('\t');
    let name = columns.next()?;
    let role = match columns.next()? {
        "controller" => SettingOwner::Controller,
        "hidden" => SettingOwner::Hidden,
        "topic-default" => SettingOwner::TopicDefault,
        "plugin" => SettingOwner::Plugin,
        "kafka-4" => SettingOwner::Kafka4,
        "own" => SettingOwner::Own,
        "process" => SettingOwner::Process,
        "broker" => SettingOwner::Broker,
        _ => return None,
    };
    Some(SettingRole { name, role, decides: columns.next().unwrap_or_default() })
}
