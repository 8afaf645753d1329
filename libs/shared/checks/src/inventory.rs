//! The inventory of the clients: the software that each listener has seen, and the groups with their members' hosts.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use kafka_config::kraft_mode::TargetRelease;
use kafka_wire::client::BrokerSettings;
use metadata_core::foreign_text::{abbreviate_list, excerpt};
use serde::{Deserialize, Serialize};

use crate::{ClientLogin, ClusterFacts, Kafka4Support, predict_kafka_4_support};

/// How many brokers are named for each thing that could not be seen.
const BROKERS_NAMED_MAX: usize = 3;

/// What a broker calls a client that sends no name (KIP-511).
const NO_NAME: &str = "unknown";

/// A client's software at one listener, as the client names itself.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ClientSoftware {
    /// The name of the brokers' listener.
    pub listener: String,
    /// For example `librdkafka`.
    pub name: String,
    /// For example `2.3.0`.
    pub version: String,
}

impl ClientSoftware {
    /// Whether it has sent a name. Clients from before Kafka 2.4 send none, nor do a broker's fetchers.
    pub fn is_named(&self) -> bool {
        self.name != NO_NAME
    }

    /// Whether a broker's metric for this software, with this many connections, is evidence of a client. Every
    /// connection starts without a name, so the entry for unnamed software counts only while it has connections.
    pub fn shows_client(&self, connections: u64) -> bool {
        self.is_named() || connections > 0
    }

    /// Whether it is the Java client of this version of Kafka, which brokers of that version use too.
    pub fn is_java_of(&self, release: &str) -> bool {
        self.is_java() && self.version == release
    }

    pub(crate) fn is_java(&self) -> bool {
        self.name == "apache-kafka-java"
    }

    /// Its name and version, without the listener.
    pub fn describe(&self) -> String {
        if self.is_named() { format!("{} {}", self.name, self.version) } else { "software without a name".to_owned() }
    }
}

impl fmt::Display for ClientSoftware {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", self.describe(), self.listener)
    }
}

/// What the brokers report about their clients before a migration.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct ClientInventory {
    /// The software that has connected since the brokers' starts, by listener.
    pub software: Vec<SoftwareEntry>,
    /// The groups that have members.
    pub groups: Vec<GroupEntry>,
    /// The number of groups without members, which are not listed.
    pub empty_groups: usize,
    /// What could not be seen, each with the reason.
    pub unseen: Vec<String>,
}

/// One kind of software at one listener.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct SoftwareEntry {
    /// The software and the listener.
    #[serde(flatten)]
    pub software: ClientSoftware,
    /// How many connections it has to all brokers now. A job that has ended has none.
    pub connections: u64,
    /// What the new release will do to it, in a few words.
    pub outlook: String,
}

/// A group with members.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct GroupEntry {
    /// Its `group.id`.
    pub name: String,
    /// How many members it has; `None` if it was not described.
    pub members: Option<usize>,
    /// The addresses from which they have joined.
    pub hosts: BTreeSet<String>,
}

impl ClientInventory {
    /// The inventory of a cluster.
    pub fn of(facts: &ClusterFacts) -> Self {
        let mut inventory = Self::default();
        for (software, connections) in sum_connections(facts) {
            let outlook = describe_outlook(software, facts);
            inventory.software.push(SoftwareEntry { software: software.clone(), connections, outlook });
        }

        // The brokers for which something could not be seen, by the description of what is missing.
        let mut gaps = BTreeMap::<String, Vec<_>>::new();
        for machine in &facts.machines {
            let Some(id) = machine.broker else { continue };
            let gap = match &machine.requests {
                Some(Ok(_)) => continue,
                Some(Err(why)) if facts.brokers.census.has_answer_of(id) => {
                    format!("software beyond its agent's list, because {why}")
                }
                Some(Err(why)) => format!("software, because {why}"),
                None => "software, which is only read from brokers on ZooKeeper".to_owned(),
            };
            gaps.entry(gap).or_default().push(id);
        }
        if facts.machines.is_empty() {
            inventory.unseen.push(
                "the clients' software, because that is read on the brokers' machines: run `zk2kraft init` first"
                    .to_owned(),
            );
        }

        for (id, listed) in &facts.brokers.groups {
            if let Err(why) = listed {
                gaps.entry(format!("groups, because {why}")).or_default().push(*id);
            }
            for (group, members) in listed.iter().flatten() {
                if !group.has_members {
                    inventory.empty_groups += 1;
                    continue;
                }
                inventory.groups.push(GroupEntry {
                    name: excerpt(&group.name).to_owned(),
                    members: members.as_ref().map(|members| members.count),
                    hosts: members
                        .iter()
                        .flat_map(|members| &members.hosts)
                        .map(|host| excerpt(host).to_owned())
                        .collect(),
                });
            }
        }
        inventory.groups.sort_by(|one, other| one.name.cmp(&other.name));

        for (gap, ids) in gaps {
            inventory.unseen.push(format!("broker {}: {gap}", abbreviate_list(&ids, BROKERS_NAMED_MAX, ids.len())));
        }
        inventory
    }
}

/// The client software that any broker has seen, with the sum of its connections to all brokers.
pub(crate) fn sum_connections(facts: &ClusterFacts) -> BTreeMap<&ClientSoftware, u64> {
    let mut all = BTreeMap::<_, u64>::new();
    for counts in facts.machines.iter().filter_map(|machine| machine.requests.as_ref()?.as_ref().ok()) {
        for (software, connections) in &counts.connections {
            let sum = all.entry(software).or_default();
            *sum = sum.saturating_add(*connections);
        }
    }
    all.retain(|software, connections| software.shows_client(*connections));
    all
}

/// Predicts whether Kafka 4 serves this software, once for each login method that its listener offers. The login `None`
/// stands for a method that was not measured, such as Kerberos. If the listener's settings are not known, all measured
/// methods are assumed.
pub(crate) fn predict_logins(
    software: &ClientSoftware,
    facts: &ClusterFacts,
) -> Vec<(Option<ClientLogin>, Kafka4Support)> {
    let mut logins = BTreeSet::new();
    for (.., settings) in facts.brokers.known_settings() {
        logins.extend(list_logins(&settings, &software.listener));
    }
    if logins.is_empty() {
        logins.extend([ClientLogin::None, ClientLogin::Plain, ClientLogin::Scram, ClientLogin::MutualTls].map(Some));
    }

    let predict = |login: Option<ClientLogin>| {
        let measured = predict_kafka_4_support(&software.name, &software.version, login.unwrap_or(ClientLogin::None));
        match (login, measured) {
            (None, Kafka4Support::Served) => (login, Kafka4Support::NotMeasured),
            (_, measured) => (login, measured),
        }
    };
    logins.into_iter().map(predict).collect()
}

/// The first of these predictions that is a refusal.
pub(crate) fn find_refusal(predictions: &[(Option<ClientLogin>, Kafka4Support)]) -> Option<&Kafka4Support> {
    let mut outcomes = predictions.iter().map(|(_, support)| support);
    outcomes.find(|support| matches!(support, Kafka4Support::Refused { .. }))
}

fn list_logins(settings: &BrokerSettings, listener: &str) -> Vec<Option<ClientLogin>> {
    let Some(protocol) = settings.protocol_of(listener) else { return Vec::new() };
    if !protocol.sasl {
        let login = if settings.has_mtls_at(listener) { ClientLogin::MutualTls } else { ClientLogin::None };
        return vec![Some(login)];
    }
    let choose_login = |mechanism: &str| match mechanism {
        "PLAIN" => Some(ClientLogin::Plain),
        _ if mechanism.starts_with("SCRAM-") => Some(ClientLogin::Scram),
        _ => None,
    };
    settings.list_mechanisms_at(listener).into_iter().map(choose_login).collect()
}

pub(crate) fn describe_outlook(software: &ClientSoftware, facts: &ClusterFacts) -> String {
    if facts.controllers.target != TargetRelease::Kafka4 {
        return "Kafka 3.9 still supports all clients".to_owned();
    }
    if !software.is_named() {
        return "judged by its requests; this includes the brokers".to_owned();
    }

    let predictions = predict_logins(software, facts);
    if let Some(Kafka4Support::Refused { reason, .. }) = find_refusal(&predictions) {
        return format!("REFUSED: {reason}");
    }
    let served_count = predictions.iter().filter(|(_, support)| *support == Kafka4Support::Served).count();
    match served_count {
        0 => "not measured with Kafka 4".to_owned(),
        _ if served_count == predictions.len() => "Kafka 4 serves it".to_owned(),
        _ => "Kafka 4 serves it; not measured with every login of this listener".to_owned(),
    }
}
