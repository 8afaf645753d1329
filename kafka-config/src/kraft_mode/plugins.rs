//! The Java classes that a server loads because its file names them.

use std::collections::BTreeSet;

use crate::definitions::{ConfigDefs, ConfigType};
use crate::{BrokerConfig, Properties, jaas};

/// The settings with classes that Kafka defines as texts or lists. So it finds out only at its start that one is missing.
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

/// A class that a file names.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PluginClass {
    /// Its full name, which has only letters, digits and `._$`.
    pub name: String,
    /// The setting that names it.
    pub setting: String,
    /// The class path that the file has for it alone, as for tiered storage; otherwise empty.
    pub class_path: String,
}

/// The classes in a server's file that a release may lack. Those behind a reference that can't be followed are left out.
pub fn list_plugins(config: &Properties) -> BTreeSet<PluginClass> {
    let (config, mut found) = (BrokerConfig::from(config.clone()), BTreeSet::new());
    for (key, value) in config.all() {
        let def = ConfigDefs::broker().meant_by(key);
        let names = match def {
            Some(def) if def.name == "sasl.jaas.config" => jaas::parse(value).map(|it| it.class).unwrap_or_default(),
            Some(def) if def.config_type == ConfigType::Class || WITH_CLASSES.contains(&def.name) => value.to_owned(),
            None if key.starts_with("config.providers.") && key.ends_with(".class") => value.to_owned(),
            _ => continue,
        };
        let class_path = key.strip_suffix(".class.name").and_then(|it| config.get(&format!("{it}.class.path")));
        // Kafka's own assignors have short names.
        let is_class =
            |name: &&str| name.contains('.') && name.chars().all(|it| it.is_ascii_alphanumeric() || "._$".contains(it));
        let names = names.split(',').map(str::trim).filter(is_class);
        found.extend(names.filter(|name| !BUILT_IN.iter().any(|it| name.starts_with(it))).map(|name| PluginClass {
            name: name.to_owned(),
            setting: key.to_owned(),
            class_path: class_path.unwrap_or_default().to_owned(),
        }));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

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
            let found: Vec<_> = found.iter().map(|it| format!("{}{}", it.name, it.class_path)).collect();
            assert_eq!(found.join(" "), expected, "{file}");
        }
    }
}
