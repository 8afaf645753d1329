//! The NetworkPolicy that protects the controllers as the operator's policies protect the brokers. Pure.
//!
//! | who | may reach at the controllers |
//! | --- | --- |
//! | brokers and controllers | every port |
//! | the peers of a rule without ports | every port, as at the brokers |
//! | the peers of a rule for a listener's port | the relay of that listener |
//! | the peers of a rule for another port, such as an exporter's | that port, and our metrics |

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use serde_json::{Value, json};

use super::manifests::mark_like_brokers;
use super::selectors::is_selected;
use super::{StatefulSetSection, list};
use crate::setup::{ControllerPort, MigrationFile};

/// The policies that limit who may connect to pods of this template.
pub(super) fn list_protecting<'a>(policies: &'a [Value], template: &'a Value) -> impl Iterator<Item = &'a Value> {
    policies.iter().filter(|policy| {
        // Policies don't apply to pods on the network of their node.
        template["spec"]["hostNetwork"] != true
            && list(&policy["spec"]["policyTypes"]).any(|kind| kind == "Ingress")
            && is_selected(&template["metadata"]["labels"], &policy["spec"]["podSelector"])
    })
}

/// A policy that protects the brokers, if none protects the controllers. Policies add up, so one more could only open
/// controllers that have one.
pub(super) fn find_unmatched<'a>(policies: &'a [Value], brokers: &'a Value, controllers: &Value) -> Option<&'a Value> {
    if list_protecting(policies, controllers).next().is_some() {
        return None;
    }
    list_protecting(policies, brokers).next()
}

/// The TCP ports that an entry of a rule's `ports` opens at pods of this template.
fn resolve_ports(entry: &Value, template: &Value) -> Option<RangeInclusive<u64>> {
    if entry["protocol"].as_str().is_some_and(|protocol| protocol != "TCP") {
        return None;
    }
    let first = match &entry["port"] {
        Value::Null => return Some(1..=u16::MAX.into()),
        Value::Number(number) => number.as_u64()?,
        name => {
            let mut declared = list(&template["spec"]["containers"]).flat_map(|container| list(&container["ports"]));
            declared.find(|port| port["name"] == *name)?["containerPort"].as_u64()?
        }
    };
    Some(first..=entry["endPort"].as_u64().unwrap_or(first))
}

/// The port of each of a broker's `listeners`, by its name in upper case.
fn parse_listeners(listeners: &[String]) -> BTreeMap<String, u64> {
    let parse = |listener: &String| {
        let (name, address) = listener.split_once("://")?;
        Some((name.to_uppercase(), address.rsplit_once(':')?.1.parse().ok()?))
    };
    let ports = BTreeMap::from_iter(listeners.iter().filter_map(parse));
    // This is Kafka's default.
    if ports.is_empty() { [("PLAINTEXT".to_owned(), 9092)].into() } else { ports }
}

/// The rule for the controllers that corresponds to one for the brokers; `None` if it would admit nothing.
fn translate_rule(
    rule: &Value,
    file: &MigrationFile,
    template: &Value,
    listeners: &BTreeMap<String, u64>,
) -> Option<Value> {
    if list(&rule["ports"]).next().is_none() {
        return Some(rule.clone());
    }

    let mut ports = BTreeMap::new();
    let mut open = |first: u64, last: u64| {
        let entry = if first == last { json!({"port": first}) } else { json!({"port": first, "endPort": last}) };
        ports.insert((first, last), entry);
    };
    for range in list(&rule["ports"]).filter_map(|entry| resolve_ports(entry, template)) {
        for (name, port) in file.relays() {
            if listeners.get(name).is_some_and(|port| range.contains(port)) {
                open(port.into(), port.into());
            }
        }
        if !listeners.values().any(|port| range.contains(port)) {
            let metrics = file.controllers.port(ControllerPort::Metrics).into();
            open(metrics, metrics);
            // The controllers may use the same number for something else.
            if !file.list_listeners().any(|(_, port)| range.contains(&port.into())) {
                open(*range.start(), *range.end());
            }
        }
    }

    // A rule without ports would admit its peers to all of them.
    if ports.is_empty() {
        return None;
    }
    let mut translated = rule.clone();
    translated["ports"] = ports.into_values().collect();
    Some(translated)
}

impl StatefulSetSection {
    /// It differs from the name of the controllers' other objects, which the operator's own policy is likely to have.
    pub(super) fn name_policy(&self) -> String {
        format!("{}-ingress", self.name_controllers())
    }

    /// The policy with this `spec`, as it stands in a manifest. `brokers` is the brokers' StatefulSet.
    pub(super) fn wrap_policy(&self, spec: &Value, brokers: &Value) -> Value {
        let metadata = mark_like_brokers(&self.name_policy(), &self.select_controllers(), brokers);
        json!({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": metadata, "spec": spec})
    }

    /// The controllers' policy, from the namespace's `policies`, the brokers' StatefulSet, and a broker's `listeners`.
    pub(super) fn derive_policy(
        &self,
        file: &MigrationFile,
        policies: &[Value],
        brokers: &Value,
        listeners: &[String],
    ) -> Value {
        // These labels also select the pod that stands in for the controllers in a check.
        let controllers = json!({"matchLabels": self.label_controllers()});
        let servers = json!({"from": [{"podSelector": controllers}, {"podSelector": brokers["spec"]["selector"]}]});

        let template = &brokers["spec"]["template"];
        let listeners = parse_listeners(listeners);
        let rules = list_protecting(policies, template).flat_map(|policy| list(&policy["spec"]["ingress"]));
        let mut ingress = vec![servers];
        ingress.extend(rules.filter_map(|rule| translate_rule(rule, file, template, &listeners)));
        self.wrap_policy(&json!({"podSelector": controllers, "policyTypes": ["Ingress"], "ingress": ingress}), brokers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policy(app: &str, ingress: &Value) -> Value {
        json!({"spec": {"policyTypes": ["Ingress"], "podSelector": {"matchLabels": {"app": app}}, "ingress": ingress}})
    }

    fn template(app: &str) -> Value {
        let ports = json!([{"name": "client", "containerPort": 9093}]);
        json!({"metadata": {"labels": {"app": app}}, "spec": {"containers": [{"ports": ports}]}})
    }

    /// The controllers have their metrics at 9091, INTERNAL at 9092, their own listener at 9093, and CLIENTS at 9094.
    #[test]
    fn each_peer_reaches_only_what_stands_in_for_the_ports_that_it_reaches_at_the_brokers() {
        let (section, _) = super::super::manifests::tests::example();
        let file = crate::setup::example_file();
        let selector = json!({"matchLabels": {"app": "kafka"}});
        let brokers = json!({"spec": {"selector": selector, "template": template("kafka")}});
        let listeners = ["INTERNAL://:9094", "clients://0.0.0.0:9093", "UNRELAYED://:9092"].map(str::to_owned);
        let from = json!([{"namespaceSelector": {"matchLabels": {"team": "a"}}}]);
        for (ports, expected) in [
            (Value::Null, Some(Value::Null)),
            (json!([{"port": 9093, "protocol": "TCP"}]), Some(json!([{"port": 9094}]))),
            (json!([{"port": "client"}]), Some(json!([{"port": 9094}]))),
            (json!([{"port": 9094}]), Some(json!([{"port": 9092}]))),
            (json!([{"port": 9000, "endPort": 9093}]), Some(json!([{"port": 9094}]))),
            (json!([{"protocol": "TCP"}]), Some(json!([{"port": 9092}, {"port": 9094}]))),
            (json!([{"port": 5556}]), Some(json!([{"port": 5556}, {"port": 9091}]))),
            (json!([{"port": 9090}]), Some(json!([{"port": 9091}]))),
            (json!([{"port": 9092}]), None),
            (json!([{"port": "unknown"}]), None),
            (json!([{"port": 9093, "protocol": "UDP"}]), None),
        ] {
            let policies = [policy("kafka", &json!([{"from": from, "ports": ports}])), policy("web", &json!([{}]))];
            let derived = section.derive_policy(&file, &policies, &brokers, &listeners);
            let (servers, others) = derived["spec"]["ingress"].as_array().unwrap().split_first().unwrap();
            let own = &derived["spec"]["podSelector"];
            assert_eq!(*servers, json!({"from": [{"podSelector": own}, {"podSelector": selector}]}));
            assert!(is_selected(&section.select_controllers(), own) && !derived.to_string().contains("zk2kraft"));
            assert_eq!(others, Vec::from_iter(expected.map(|ports| json!({"from": from, "ports": ports}))), "{ports}");
        }
    }

    #[test]
    fn a_policy_is_needed_only_if_the_brokers_have_one_and_the_controllers_have_none() {
        let is_needed = |apps: &[&str], brokers: &Value| {
            let policies = Vec::from_iter(apps.iter().map(|app| policy(app, &Value::Null)));
            find_unmatched(&policies, brokers, &template("controller")).is_some()
        };
        let mut brokers = template("kafka");
        assert!(is_needed(&["kafka"], &brokers));
        assert!(!is_needed(&["web"], &brokers) && !is_needed(&["kafka", "controller"], &brokers));
        brokers["spec"]["hostNetwork"] = json!(true);
        assert!(!is_needed(&["kafka"], &brokers));
    }
}
