//! Whether a broker in KRaft mode would start with a configuration, as far as the file alone shows.
//!
//! The rules are those of Kafka's own classes (`ConfigDef`, `KafkaConfig.validateValues`) that depend on how settings
//! fit together: a file that was right in ZooKeeper mode can break them once the controllers' listener is in it.
//! `testbench/conformance/tests/integration/startable.rs` has Kafka 3.9 and Kafka 4 judge the same files.

use std::collections::BTreeSet;

use crate::definitions::ConfigDefs;
use crate::providers::has_reference;
use crate::{BrokerConfig, Properties};

/// Why Kafka would refuse the configuration, a sentence for each reason; empty if there is none.
pub fn find_refusals(properties: &Properties) -> Vec<String> {
    let config = BrokerConfig::from(properties.clone());
    let values = config.all().filter(|(_, value)| !has_reference(value));
    let invalid = values.filter_map(|(name, value)| ConfigDefs::broker().check_value(name, value).err());
    let mut refusals: Vec<String> = invalid.map(|reason| reason.to_string()).collect();

    // The remaining rules need the listeners' names. If those come from a config provider, only the broker knows them.
    if config.get("listeners").is_some_and(has_reference_entry) {
        return refusals;
    }

    refusals.extend(check_listeners(&config));
    refusals.extend(check_inter_broker_listener(&config));
    refusals
}

fn check_listeners(config: &BrokerConfig) -> Vec<String> {
    let mut refusals = Vec::new();
    let listeners = list_listener_names(config, "listeners");
    if listeners.iter().collect::<BTreeSet<_>>().len() < listeners.len() {
        refusals.push("two of the broker's listeners have the same name".to_owned());
    }

    let controller_listeners = list_listener_names(config, "controller.listener.names");
    for name in controller_listeners.iter().filter(|name| listeners.contains(name)) {
        refusals.push(format!("{name} is both a listener of the broker and of the controllers"));
    }

    if let Some(protocols) = read_list(config, "listener.security.protocol.map") {
        let mapped: BTreeSet<_> =
            protocols.split(',').filter_map(|entry| Some(entry.split_once(':')?.0.trim().to_uppercase())).collect();
        for name in listeners.iter().filter(|name| !mapped.contains(*name)) {
            refusals.push(format!("listener.security.protocol.map lacks the listener {name}"));
        }
    }

    if !listeners.is_empty() {
        let advertised = list_listener_names(config, "advertised.listeners");
        for name in advertised.iter().filter(|name| !listeners.contains(name)) {
            refusals.push(format!("advertised.listeners has {name}, which is not in listeners"));
        }
    }
    refusals
}

fn check_inter_broker_listener(config: &BrokerConfig) -> Vec<String> {
    let Some(name) = config.get("inter.broker.listener.name").map(str::to_uppercase) else { return Vec::new() };
    let mut refusals = Vec::new();
    if config.get("security.inter.broker.protocol").is_some() {
        refusals.push("inter.broker.listener.name and security.inter.broker.protocol exclude each other".to_owned());
    }

    let key = if config.get("advertised.listeners").is_some() { "advertised.listeners" } else { "listeners" };
    let advertised = list_listener_names(config, key);
    if !advertised.is_empty() && !advertised.contains(&name) {
        refusals.push(format!("inter.broker.listener.name is {name}, which the broker does not advertise"));
    }
    refusals
}

/// The names in a list of listeners, in upper case; none if the list is absent or has a reference as an entry.
fn list_listener_names(config: &BrokerConfig, key: &str) -> Vec<String> {
    let entries =
        read_list(config, key).unwrap_or_default().split(',').map(str::trim).filter(|entry| !entry.is_empty());
    entries.map(|entry| entry.split("://").next().unwrap_or(entry).to_uppercase()).collect()
}

/// The value of `key`, unless an entry of it is a reference that only the broker can resolve.
fn read_list<'a>(config: &'a BrokerConfig, key: &str) -> Option<&'a str> {
    config.get(key).filter(|list| !has_reference_entry(list))
}

/// Whether any entry of a list begins with a reference to a config provider, so that its listener's name is unknown.
fn has_reference_entry(list: &str) -> bool {
    list.split(',').any(|entry| entry.trim().starts_with("${"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_that_only_the_broker_can_read_are_not_judged() {
        const GOOD: &str = "listeners=IN://:1\nlistener.security.protocol.map=IN:SSL,C:SSL\ncontroller.listener.names=C\n\
                            inter.broker.listener.name=IN\n";
        for line in
            ["", "listeners=${env:L}\n", "advertised.listeners=${env:A}\n", "listener.security.protocol.map=${env:M}\n"]
        {
            assert_eq!(find_refusals(&Properties::parse(&format!("{GOOD}{line}")).unwrap()), [""; 0], "{line}");
        }
    }

    #[test]
    fn a_file_that_breaks_no_rule_is_not_refused() {
        let config = "node.id=1\nlisteners=in://:1,OUT://:2\nadvertised.listeners=in://b:1,OUT://b:2\n\
                      inter.broker.listener.name=IN\ncontroller.listener.names=CTRL\nnum.io.threads=${env:THREADS}\n\
                      config.providers=env\n\
                      config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\n\
                      listener.security.protocol.map=IN:SSL,out:PLAINTEXT,CTRL:PLAINTEXT\n";
        assert_eq!(find_refusals(&Properties::parse(config).unwrap()), [""; 0]);
    }
}
