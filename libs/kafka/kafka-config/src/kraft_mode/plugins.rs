//! The Java classes that a server loads because its file names them.

use std::collections::BTreeSet;

use crate::definitions::{ConfigDefs, ConfigType};
use crate::{BrokerConfig, Properties, jaas};

/// The settings with classes that Kafka defines as strings or lists, so that it notices a missing class only at startup.
const WITH_CLASSES: [&str; 8] = [
    "authorizer.class.name",
    "group.consumer.assignors",
    "kafka.metrics.reporters",
    "metric.reporters",
    "remote.log.metadata.manager.class.name",
    "remote.log.storage.manager.class.name",
    "replica.selector.class",
    "security.providers",
];

/// The packages that every release, or Java, has.
const BUILT_IN: [&str; 3] = ["org.apache.kafka.common.", "org.apache.kafka.metadata.", "com.sun.security."];

/// The appenders and layouts of Log4j 1 that Log4j 2's bridge emulates, although it does not have their classes.
/// The prefix `org.apache.log4j.` is left out.
const BRIDGED: [&str; 14] = [
    "AsyncAppender",
    "ConsoleAppender",
    "DailyRollingFileAppender",
    "EnhancedPatternLayout",
    "FileAppender",
    "HTMLLayout",
    "PatternLayout",
    "RollingFileAppender",
    "SimpleLayout",
    "TTCCLayout",
    "net.SocketAppender",
    "net.SyslogAppender",
    "varia.NullAppender",
    "xml.XMLLayout",
];

/// A class that a file names.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PluginClass {
    /// Its full name, which has only letters, digits and `._$`.
    pub name: String,
    /// The setting that names it.
    pub setting: String,
    /// The plugin's own class path, if the file sets one, as it can for tiered storage; otherwise empty.
    pub class_path: String,
}

impl PluginClass {
    /// The class that `setting` names. `None` if every release has that class, or if `name` is not a class name:
    /// Kafka's own assignors, for example, have short names.
    fn named(name: &str, setting: &str) -> Option<Self> {
        let name = name.trim();
        let is_class = name.contains('.')
            && name.chars().all(|character| character.is_ascii_alphanumeric() || "._$".contains(character));
        if !is_class || BUILT_IN.iter().any(|package| name.starts_with(package)) {
            return None;
        }
        Some(Self { name: name.to_owned(), setting: setting.to_owned(), class_path: String::new() })
    }
}

/// The classes in a server's file that a release may lack. Those behind a reference to a config provider are left out.
pub fn list_plugins(config: &Properties) -> BTreeSet<PluginClass> {
    let config = BrokerConfig::from(config.clone());
    let mut found = BTreeSet::new();
    for (key, value) in config.all() {
        let def = ConfigDefs::broker().resolve_name(key);
        let names = match def {
            Some(def) if def.name == "sasl.jaas.config" => {
                jaas::parse(value).map(|module| module.class).unwrap_or_default()
            }
            Some(def) if def.config_type == ConfigType::Class || WITH_CLASSES.contains(&def.name) => value.to_owned(),
            None if key.starts_with("config.providers.") && key.ends_with(".class") => value.to_owned(),
            _ => continue,
        };

        let class_path = key.strip_suffix(".class.name").and_then(|prefix| config.get(&format!("{prefix}.class.path")));
        for name in names.split(',') {
            if let Some(mut class) = PluginClass::named(name, key) {
                class.class_path = class_path.unwrap_or_default().to_owned();
                found.insert(class);
            }
        }
    }
    found
}

/// The login modules that a release may lack, from the `KafkaServer` sections of a JAAS file. The section for ZooKeeper is
/// not read in KRaft mode.
pub fn list_login_modules(sections: &jaas::JaasSections) -> impl Iterator<Item = PluginClass> {
    let used = sections.iter().filter(|(name, _)| name.ends_with("KafkaServer"));
    used.flat_map(|(name, modules)| {
        modules.iter().filter_map(move |module| PluginClass::named(&module.class, &format!("{name} in its JAAS file")))
    })
}

/// The appenders and layouts that a release may lack, from a file for Log4j 1. A server that can't load one still starts,
/// but does not write that log.
pub fn list_appenders(logging: &Properties) -> impl Iterator<Item = PluginClass> {
    let is_class = |key: &str| {
        key.strip_prefix("log4j.appender.").is_some_and(|rest| !rest.trim_end_matches(".layout").contains('.'))
    };
    let is_bridged =
        |name: &str| name.trim().strip_prefix("org.apache.log4j.").is_some_and(|class| BRIDGED.contains(&class));
    let named = logging.iter().filter(move |(key, name)| is_class(key) && !is_bridged(name));
    named.filter_map(|(key, name)| PluginClass::named(name, &format!("{key} in its logging file")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn classes_are_found_in_the_files_for_logins_and_logging_too() {
        let logins =
            jaas::parse_file("in.KafkaServer { a.Login required; }; Client { a.ForZooKeeper required; };").unwrap();
        let logging = "log4j.appender.a=org.apache.log4j.FileAppender\nlog4j.appender.a.File=server.log\n\
            log4j.appender.a.layout=a.Json\nlog4j.appender.b=org.apache.log4j.net.SMTPAppender\nlog4j.logger.kafka=a.b";
        let logging = Properties::parse(logging).unwrap();
        let found: Vec<_> =
            list_login_modules(&logins).chain(list_appenders(&logging)).map(|plugin| plugin.name).collect();
        assert_eq!(found, ["a.Login", "a.Json", "org.apache.log4j.net.SMTPAppender"]);
    }

    #[test]
    fn every_class_outside_kafka_is_found_wherever_it_is_named() {
        for (file, expected) in [
            ("metric.reporters=a.One, org.apache.kafka.common.metrics.JmxReporter,b.Two", "a.One b.Two"),
            ("replica.selector.class=a.One", "a.One"),
            ("listener.name.in.plain.sasl.server.callback.handler.class=a.One$Two", "a.One$Two"),
            ("listener.name.in.plain.sasl.jaas.config=a.Module required password=\"b.c\";", "a.Module"),
            ("config.providers.vault.class=a.Vault", "a.Vault"),
            ("remote.log.storage.manager.class.name=a.S3\nremote.log.storage.manager.class.path=/s3/*", "a.S3/s3/*"),
            ("group.consumer.assignors=uniform,range", ""),
            ("metric.reporters=${env:R.x},-Da.b\nbroker.rack=a.b", ""),
        ] {
            let found = list_plugins(&Properties::parse(file).unwrap());
            let found: Vec<_> = found.iter().map(|plugin| format!("{}{}", plugin.name, plugin.class_path)).collect();
            assert_eq!(found.join(" "), expected, "{file}");
        }
    }
}
